// oidc_logins.mjs [CLIENTS [ROUNDS]]: the server's processor time for clients that all log in at once, with nkeys and with
// OIDC tokens of each algorithm. Each client is another user with permissions of its own. It fails if one is refused.
//
//     ulimit -n 20000; SERVER_UNDER_TEST=build/release/midge node tests/bench/oidc_logins.mjs
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { randomUUID, sign } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { createConnection } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ALGORITHMS, Key, connectLine, keySet, now } from '../clients/oidc_issuer.mjs';
import { freePort, load, within } from '../clients/peer.mjs';

const CLIENTS = Number(process.argv[2] ?? 5000);
const ROUNDS = Number(process.argv[3] ?? 3);
const ISSUER = 'https://kubernetes.default.svc.cluster.local';
// All clients connect before the first sends its CONNECT. This timeout covers only that wait, and not the server's check.
const TIMEOUT = 'timeout: 60';
const directory = mkdtempSync(join(tmpdir(), 'oidc-bench-'));
process.on('exit', () => rmSync(directory, { recursive: true }));

const permissions = (name) => `permissions { publish: "orders.${name}.>", subscribe: ["orders.${name}.>", "_INBOX.>"] }`;
const each = (make) => Array.from({ length: CLIENTS }, (_, i) => make(i));

// A load has a configuration, and for each client a function from the nonce to its credentials.
function nkeyLoad() {
    const nkeys = load('@nats-io/nkeys');
    const { Codec } = load(`${process.env.NODE_PATH}/@nats-io/nkeys/lib/codec.js`); // The package does not export it.
    const users = each(() => {
        const { jwk, privateKey } = new Key('EdDSA', '');
        const nkey = Buffer.from(Codec.encode(nkeys.Prefix.User, Buffer.from(jwk.x, 'base64url'))).toString();
        return { nkey, key: privateKey };
    });
    return {
        name: 'nkey',
        config: `authorization { ${TIMEOUT}, users: [${users.map(({ nkey }, i) => `{ nkey: ${nkey}, ${permissions(`n${i}`)} }`).join('\n')}] }`,
        clients: users.map(({ nkey, key }) => (nonce) => ({ nkey, sig: sign(null, Buffer.from(nonce), key).toString('base64url') })),
    };
}

// The tokens have the claims of a pod's.
function tokenLoad(alg) {
    const key = new Key(alg, randomUUID());
    writeFileSync(join(directory, alg), keySet(key));
    const object = (name) => ({ name, uid: randomUUID() });
    const tokens = each((i) => key.token({
        iss: ISSUER, aud: ['nats'], exp: now() + 3600, iat: now(), nbf: now(), jti: randomUUID(), sub: `system:serviceaccount:n${i}:worker`,
        'kubernetes.io': { namespace: `n${i}`, node: object('node-1'), pod: object('worker-5d8f7c9b6-x2k4p'), serviceaccount: object('worker') },
    }));
    return {
        name: alg,
        config: `authorization { ${TIMEOUT} }, oidc { issuers: [{ issuer: "${ISSUER}", audience: nats, jwks_file: "${join(directory, alg)}"
            claims { namespace: ["kubernetes.io", namespace] }, rules: [{ ${permissions('{{namespace}}')} }] }] }`,
        clients: tokens.map((token) => () => ({ auth_token: token })),
    };
}

function processorNs(pid) {
    return readdirSync(`/proc/${pid}/task`).reduce((sum, task) => sum + parseInt(readFileSync(`/proc/${pid}/task/${task}/schedstat`, 'utf8')), 0);
}

// Returns the next line that is no PING, or how the connection ended.
function nextLine(socket) {
    return new Promise((done) => {
        socket.on('error', (error) => done(`${error}`)).once('close', () => done('closed'));
        socket.on('data', (bytes) => `${bytes}`.split('\r\n').filter((line) => line !== '' && line !== 'PING').forEach((line) => done(line)));
    });
}

async function logIn(sockets, clients) {
    const infos = await Promise.all(sockets.map(nextLine));
    const lines = infos.map((info, i) => `${connectLine(clients[i](JSON.parse(info.slice(5)).nonce))}PING\r\n`);
    const replies = sockets.map(nextLine);
    sockets.forEach((socket, i) => socket.write(lines[i]));
    return Promise.all(replies);
}

async function measure({ config, clients }) {
    const port = await freePort();
    writeFileSync(join(directory, 'server.conf'), `listen: "127.0.0.1:${port}"\n${config}`);
    const server = spawn(process.env.SERVER_UNDER_TEST, ['-c', join(directory, 'server.conf')]);
    try {
        await within(new Promise((done) => server.stderr.on('data', (text) => text.includes('Server is ready') && done())), 'the start');
        const before = processorNs(server.pid);
        const sockets = clients.map(() => createConnection(port, '127.0.0.1'));
        const replies = await within(logIn(sockets, clients), 'the logins', 120000);
        const ms = (processorNs(server.pid) - before) / 1e6;
        sockets.forEach((socket) => socket.resetAndDestroy());
        return { ms, refusals: replies.filter((reply) => reply !== 'PONG') };
    } finally {
        server.kill();
        await once(server, 'close');
    }
}

const loads = [nkeyLoad(), ...ALGORITHMS.map(tokenLoad)].map((one) => ({ ...one, times: [], refusals: [] }));
for (let round = 0; round < ROUNDS; round++) {
    for (const one of loads) {
        const { ms, refusals } = await measure(one);
        one.times.push(ms);
        one.refusals.push(...refusals);
    }
}
const median = (times) => [...times].sort((a, b) => a - b)[times.length >> 1];
for (const { name, times, refusals } of loads) {
    console.log(`${name.padEnd(6)} ${CLIENTS} logins: ${median(times).toFixed(0)} ms of processor time (${times.map(Math.round).join(', ')}), ` +
        `${(median(times) / median(loads[0].times)).toFixed(2)} times that of nkeys, ${refusals.length} refused`);
}
assert.deepEqual([...new Set(loads.flatMap((one) => one.refusals))], []);
