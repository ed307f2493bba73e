// accounts.mjs: operator mode with real clients and the files of `midge creds`: accounts from an account server, and
// accounts that servers of a cluster tell each other (docs/spec/accounts-auth.md, section 14).
//
// covers: AA-13 AA-132 AA-136 AA-141 AA-142 MO-152 MO-153
import assert from 'node:assert/strict';
import { createHash, X509Certificate } from 'node:crypto';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { createServer as createHttpsServer } from 'node:https';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { certs, freePort, isMidge, load, Peer, runAll, sleep, WAIT_MS } from './peer.mjs';
import { accountToken, creds, FREE, sign } from './tokens.mjs';
import { expectWarnings, LOGIN_REFUSED } from './warnings.mjs';

const { credsAuthenticator } = load('@nats-io/transport-node');
const { createAccount, createOperator, createUser } = load('@nats-io/nkeys');
const tool = process.env.MIDGE_CREDS ?? join(dirname(process.env.SERVER_UNDER_TEST), 'midge-creds');

// An operator in a folder of its own.
class Operator {
    constructor() {
        this.folder = mkdtempSync(join(tmpdir(), 'creds-'));
        this.run('operator', 'Acme');
        for (const name of ['red', 'blue']) {
            this.run('account', name);
            this.run('user', name, 'ada');
        }
    }

    run(...args) {
        return execFileSync(tool, ['-d', this.folder, ...args], { encoding: 'utf8' });
    }

    token(name) {
        return readFileSync(join(this.folder, name), 'utf8').trim();
    }

    key(account) {
        return JSON.parse(Buffer.from(this.token(`${account}/account.jwt`).split('.')[1], 'base64url')).sub;
    }

    creds(account, user = 'ada') {
        return { authenticator: credsAuthenticator(readFileSync(join(this.folder, account, `${user}.creds`))) };
    }

    close() {
        rmSync(this.folder, { recursive: true });
    }
}

const refused = (peer, options) => assert.rejects(peer.connect(options), /Authorization Violation/);

async function anAccountServerIsAsked() {
    const operator = new Operator();
    const asked = [];
    const tokens = Object.fromEntries(['SYS', 'red'].map((name) => [operator.key(name), operator.token(`${name}/account.jwt`)]));
    const server = createServer((request, response) => {
        const key = request.url.split('/').at(-1);
        asked.push(key);
        response.statusCode = key === '' || tokens[key] ? 200 : 404;
        response.end(tokens[key] ?? '');
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const url = `http://127.0.0.1:${server.address().port}/jwt/v1/accounts`;
    const peer = await Peer.start(`operator: ${operator.token('operator.jwt')}\nresolver: URL("${url}")`);
    for (let i = 0; i < 2; i++)
        await (await peer.connect(operator.creds('red'))).close();
    assert.equal(asked.filter((key) => key === operator.key('red')).length, 1);
    await refused(peer, operator.creds('blue'));
    await peer.logs(/could not fetch <.*>: 404 Not Found/);
    await peer.close();
    server.close();
    operator.close();
}

// Serves the operator's account JWTs over HTTPS, in chunks. `hold` names an account whose requests get no response.
async function httpsAccountServer(operator, names, options = {}, hold = null) {
    const jwts = Object.fromEntries(names.map((name) => [operator.key(name), operator.token(`${name}/account.jwt`)]));
    const pair = { cert: readFileSync(join(certs, 'server.pem')), key: readFileSync(join(certs, 'server-key.pem')) };
    const server = createHttpsServer({ ...pair, ...options }, (request, response) => {
        const key = request.url.split('/').at(-1);
        if (hold !== null && key === operator.key(hold))
            return server.emit('held');
        if (request.url.startsWith('/plain/'))
            return response.writeHead(307, { location: `http://127.0.0.1:${server.address().port}/` }).end();
        response.statusCode = key === '' || jwts[key] ? 200 : 404;
        response.write(jwts[key] ?? '');
        response.end();
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    server.config = (tls = `ca_file: "${certs}/ca.pem"`, path = 'jwt') => `operator: ${operator.token('operator.jwt')}
        resolver: URL("https://me:secret@127.0.0.1:${server.address().port}/${path}")
        resolver_tls { ${tls} }`;
    return server;
}

async function resolverTlsIsAnOrdinaryTlsBlock() {
    const operator = new Operator();
    const demands = { maxVersion: 'TLSv1.2', requestCert: true, ca: readFileSync(join(certs, 'ca.pem')) };
    const server = await httpsAccountServer(operator, ['SYS', 'red'], demands);
    const login = `cert_file: "${certs}/client.pem", key_file: "${certs}/client-key.pem"`;
    const trusted = `${login}, ca_file: "${certs}/ca.pem"`;
    const fails = (config, pattern) =>
        assert.rejects(Peer.start(config), (e) => /does not start/.test(e.message) && pattern.test(e.message) && !/secret/.test(e.message));
    await fails(server.config(`${login}, ca_file: "${certs}/other-ca.pem"`), /signed by unknown authority/);
    await fails(server.config(`${trusted}, min_version: "1.3"`), /protocol version/);
    await fails(server.config(trusted, 'plain'), onMidge ? /from https to http/ : /EOF/); // The Go server follows it.
    if (onMidge) { // The Go server ignores these pins.
        const key = new X509Certificate(readFileSync(join(certs, 'server.pem'))).publicKey.export({ type: 'spki', format: 'der' });
        for (const trust of [trusted, `${login}, insecure: true`]) {
            await fails(server.config(`${trust}, pinned_certs: ["${'a'.repeat(64)}"]`), /not pinned/);
            await (await Peer.start(server.config(`${trust}, pinned_certs: ["${createHash('sha256').update(key).digest('hex')}"]`))).close();
        }
    }
    const peer = await Peer.start(server.config(trusted));
    await (await peer.connect(operator.creds('red'))).close();
    await peer.close();
    server.close();
    operator.close();
}

async function aSilentAccountServerDelaysOnlyItsLoginAndAReloadReplacesIt() {
    const operator = new Operator();
    operator.run('account', 'green');
    operator.run('user', 'green', 'ada');
    const first = await httpsAccountServer(operator, ['SYS', 'red'], {}, 'blue');
    const second = await httpsAccountServer(operator, ['SYS', 'red', 'green']);
    const peer = await Peer.start(first.config());
    const red = await peer.connect(operator.creds('red'));
    const held = once(first, 'held');
    const blue = assert.rejects(peer.connect(operator.creds('blue')));
    await held;
    await red.flush();
    writeFileSync(peer.config, readFileSync(peer.config, 'utf8').replace(first.config(), second.config()));
    peer.child.kill('SIGHUP'); // while the fetch is waiting
    await peer.logs(/Reloaded server configuration/);
    await blue;
    await peer.logs(/could not fetch <.*>: .*timeout/i);
    await (await peer.connect(operator.creds('green'))).close();
    await red.close();
    await peer.close();
    first.closeAllConnections();
    first.close();
    second.close();
    operator.close();
}

async function reload(peer, config) {
    writeFileSync(peer.config, config);
    peer.output = '';
    peer.child.kill('SIGHUP');
    await peer.logs(/Reloaded server configuration/);
}

// The walk contains each of the twelve changes from one kind to another once. Each step logs in to a new account that only
// the new resolver has.
async function aReloadChangesTheKindOfResolver() {
    const walk = 'memory url memory full memory cache url full url cache full cache memory'.split(' ');
    const [operator, system, user] = [createOperator(), createAccount(), createUser()];
    const login = (account) => ({ authenticator: creds(user, sign(account, { sub: user.getPublicKey(), nats: FREE })) });
    const dir = mkdtempSync(join(tmpdir(), 'resolvers-'));
    const served = {};
    const server = createServer((request, response) => response.end(served[request.url.slice(1)] ?? '')).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const head = `operator: ${sign(operator, { sub: operator.getPublicKey(), nats: { type: 'operator', version: 2 } })}
        system_account: ${system.getPublicKey()}\n`;
    const preload = (...all) => `resolver_preload { ${all.map((a) => `${a.getPublicKey()}: ${accountToken(operator, a)}`)} }`;
    const ask = (nc, subject, body) => nc.request(`$SYS.REQ.${subject}`, body, { timeout: WAIT_MS });
    let peer, previous;
    for (const [step, kind] of walk.entries()) {
        const account = createAccount();
        const [key, jwt] = [account.getPublicKey(), accountToken(operator, account)];
        const config = head + {
            memory: `resolver: MEMORY\n${preload(system, account)}`,
            url: `resolver: URL("http://127.0.0.1:${server.address().port}/")`,
            full: `resolver { type: full, dir: "${dir}/${step}" }\n${preload(system)}`,
            cache: `resolver { type: cache, dir: "${dir}/${step}", timeout: "${WAIT_MS}ms" }`,
        }[kind];
        if (peer)
            await reload(peer, config);
        else
            peer = await Peer.start(config);
        if (kind === 'url' || kind === 'cache') {
            await previous.flush();
            await previous.close();
        } else {
            await previous?.closed();
        }
        const admin = await peer.connect(login(system));
        if (kind === 'full' || kind === 'cache')
            assert.ok((await ask(admin, 'CLAIMS.LIST')).json().server);
        else
            await assert.rejects(ask(admin, 'CLAIMS.LIST'), /no responders/i);
        if (kind === 'full')
            assert.equal((await ask(admin, 'CLAIMS.UPDATE', jwt)).json().data.code, 200);
        else
            await assert.rejects(ask(admin, `ACCOUNT.${key}.CLAIMS.LOOKUP`), /no responders/i);
        if (kind === 'url')
            served[key] = jwt;
        if (kind === 'cache')
            admin.subscribe(`$SYS.REQ.ACCOUNT.${key}.CLAIMS.LOOKUP`, { callback: (_, request) => request.respond(jwt) });
        await admin.flush();
        previous = await peer.connect(login(account));
        await admin.close();
    }
    await previous.close();
    await peer.close();
    server.close();
    rmSync(dir, { recursive: true });
}

async function aReloadChangesTheSyncInterval() {
    const operator = new Operator();
    const config = (interval) => `operator: ${operator.token('operator.jwt')}
        resolver: { type: full, dir: "${operator.folder}/jwt", interval: "${interval}" }
        resolver_preload: { ${operator.key('SYS')}: ${operator.token('SYS/account.jwt')} }`;
    const peer = await Peer.start(config('1h'));
    const admin = await peer.connect(operator.creds('SYS', 'admin'));
    const syncs = admin.subscribe('$SYS.REQ.CLAIMS.PACK', { max: 2 });
    await admin.flush();
    await reload(peer, config('100ms'));
    for await (const request of syncs)
        assert.equal(request.data.length, 32);
    assert.equal(syncs.getReceived(), 2);
    await admin.close();
    await peer.close();
    operator.close();
}

async function whoHasAllAccountsIsSentNone() {
    const operator = new Operator();
    const peer = await Peer.start(`operator: ${operator.token('operator.jwt')}
        resolver: { type: full, dir: "${operator.folder}/jwt" }
        resolver_preload: { ${operator.key('SYS')}: ${operator.token('SYS/account.jwt')} }`);
    const admin = await peer.connect(operator.creds('SYS', 'admin'));
    const ask = (what, body) => admin.request(`$SYS.REQ.CLAIMS.${what}`, body, { timeout: WAIT_MS });
    const tokens = ['SYS', 'red'].map((name) => operator.token(`${name}/account.jwt`));
    assert.equal((await ask('UPDATE', tokens[1])).json().data.code, 200);
    const [one, two] = tokens.map((token) => createHash('sha256').update(token).digest());
    assert.equal((await ask('PACK', one.map((byte, i) => byte ^ two[i]))).string(), '');
    assert.match((await ask('PACK', one)).string(), /^A[A-Z0-9]+\|ey/);
    assert.match((await ask('DELETE', tokens[1])).json().error.description, / - delete must be enabled in server config$/);
    await admin.close();
    await peer.close();
    operator.close();
}

async function theOperatorNamesTheAccountServer() {
    const [operator, account, user] = [createOperator(), createAccount(), createUser()];
    const asked = [];
    const server = createServer((request, response) => {
        asked.push(request.url);
        response.end(request.url.endsWith(account.getPublicKey()) ? accountToken(operator, account) : '');
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const nats = { account_server_url: `http://127.0.0.1:${server.address().port}/jwt/v1`, type: 'operator', version: 2 };
    const peer = await Peer.start(`operator: ${sign(operator, { sub: operator.getPublicKey(), nats })}`);
    await (await peer.connect({ authenticator: creds(user, sign(account, { sub: user.getPublicKey(), nats: FREE })) })).close();
    assert.deepEqual([...new Set(asked)], ['/jwt/v1/accounts/', `/jwt/v1/accounts/${account.getPublicKey()}`]);
    await peer.close();
    server.close();
}

// One has an account that the other is asked for; then each has what was brought to either.
async function serversOfAClusterAgree() {
    const operator = new Operator();
    const ports = { 1: await freePort(), 2: await freePort() };
    const start = (n, others) =>
        Peer.start(`server_name: s${n}
            operator: ${operator.token('operator.jwt')}
            resolver: { type: full, dir: "${operator.folder}/jwt${n}", interval: "500ms" }
            resolver_preload: { ${operator.key('SYS')}: ${operator.token('SYS/account.jwt')} }
            cluster { name: c, listen: "127.0.0.1:${ports[n]}", routes: [${others.map((o) => `"nats://127.0.0.1:${ports[o]}"`)}] }`);
    const one = await start(1, []);
    const two = await start(2, [1]);
    const admin = await one.connect(operator.creds('SYS', 'admin'));
    const bring = async (nc, name) => {
        const answer = (await nc.request('$SYS.REQ.CLAIMS.UPDATE', operator.token(`${name}/account.jwt`), { timeout: WAIT_MS })).json();
        assert.equal(answer.data?.code, 200);
    };
    await bring(admin, 'red');
    for (const until = Date.now() + WAIT_MS; ; await sleep(50)) {
        assert(Date.now() < until, `the other one has no such account:\n${two.output}`);
        try {
            await (await two.connect(operator.creds('red'))).close();
            break;
        } catch {
            // not yet
        }
    }
    await admin.close();
    await two.close();
    await one.close();
    operator.close();
}

// The Go server never starts a directory resolver that a reload brings.
const probe = await Peer.start();
const onMidge = await isMidge(probe.port);
await probe.close();

expectWarnings({
    anAccountServerIsAsked: [/Account fetch failed/, LOGIN_REFUSED],
    aSilentAccountServerDelaysOnlyItsLoginAndAReloadReplacesIt: [/Account fetch failed/],
    whoHasAllAccountsIsSentNone: [/delete must be enabled/],
    theOperatorNamesTheAccountServer: [/Trusted Operators should utilize a System Account/],
});

await runAll({
    whoHasAllAccountsIsSentNone, anAccountServerIsAsked, theOperatorNamesTheAccountServer, serversOfAClusterAgree,
    resolverTlsIsAnOrdinaryTlsBlock, aSilentAccountServerDelaysOnlyItsLoginAndAReloadReplacesIt,
    ...(onMidge && { aReloadChangesTheKindOfResolver, aReloadChangesTheSyncInterval }),
});
