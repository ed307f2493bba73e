// rolling.mjs: an operator-mode cluster with pushed accounts, an auth callout service and a leaf node goes through a
// rolling restart under load. After each restart every subscription must be served from every server, every server must
// find the callout service, and at the end the stream must hold every acknowledged message.
//
// With NATS_SERVER naming the Go server it is played once more with one of the three being that.
import assert from 'node:assert/strict';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { until } from './cluster.mjs';
import { freePort, load, nats, Peer, runAll, sleep } from './peer.mjs';
import { claimsOf, FREE, keyPair, LIMITS, sign } from './tokens.mjs';
import { expectWarnings, LOGIN_REFUSED } from './warnings.mjs';

const { createUser } = load('@nats-io/nkeys');
const { jetstream, jetstreamManager } = load('@nats-io/jetstream');

const [operator, system, gate, app, service] = ['O', 'A', 'A', 'A', 'U'].map(keyPair);
const account = (key, more) => sign(operator, { sub: key.getPublicKey(), nats: { limits: LIMITS, type: 'account', version: 2, ...more } });
const bearer = (key, user = keyPair('U')) => sign(key, { sub: user.getPublicKey(), nats: { ...FREE, bearer_token: true } });
const as = (jwt) => ({ authenticator: () => ({ jwt }) });

async function startHubs(programs, directory) {
    const routes = [await freePort(), await freePort(), await freePort()];
    const hubs = [];
    for (const [i, port] of routes.entries()) {
        const leafPort = await freePort();
        hubs.push(Object.assign(await Peer.start(`server_name: s${i}
            jetstream { domain: hub }
            cluster { name: C, listen: "127.0.0.1:${port}", routes: ${JSON.stringify(routes.map((r) => `nats://127.0.0.1:${r}`))} }
            leafnodes { listen: "127.0.0.1:${leafPort}" }
            operator: ${sign(operator, { sub: operator.getPublicKey(), nats: { system_account: system.getPublicKey(), type: 'operator', version: 2 } })}
            resolver { type: full, dir: "${directory}/${i}" }
            resolver_preload { ${system.getPublicKey()}: ${account(system)} }`, programs[i]), { leafPort }));
    }
    return hubs;
}

async function push(hub, directory, key, more) {
    const admin = await hub.connect(as(bearer(system)));
    const jwt = account(key, more);
    await until('every resolver has the account', async () => {
        await admin.request('$SYS.REQ.CLAIMS.UPDATE', jwt);
        return [0, 1, 2].every((i) => existsSync(`${directory}/${i}/${key.getPublicKey()}.jwt`));
    });
    await admin.close();
}

function startEdge(hubs, directory) {
    const user = createUser();
    const jwt = sign(app, { sub: user.getPublicKey(), nats: FREE });
    writeFileSync(`${directory}/edge.creds`, `-----BEGIN NATS USER JWT-----\n${jwt}\n------END NATS USER JWT------\n\n` +
        `-----BEGIN USER NKEY SEED-----\n${Buffer.from(user.getSeed())}\n------END USER NKEY SEED------\n`);
    const urls = JSON.stringify(hubs.map((hub) => `nats://127.0.0.1:${hub.leafPort}`));
    return Peer.start(`server_name: edge\nleafnodes { remotes: [{ urls: ${urls}, credentials: "${directory}/edge.creds" }] }`);
}

// A client that moves to another server when its own stops.
const resident = (peers, first, options) => nats.connect({
    servers: [...peers.slice(first), ...peers.slice(0, first)].map((peer) => `127.0.0.1:${peer.port}`),
    noRandomize: true, maxReconnectAttempts: -1, reconnectTimeWait: 100, ignoreAuthErrorAbort: true, ...options,
});

function serveLogins(nc) {
    nc.subscribe('$SYS.REQ.USER.AUTH', {
        callback: (_, msg) => {
            const { iss, nats: { user_nkey: sub } } = claimsOf(msg.string());
            const jwt = sign(app, { sub, nats: FREE });
            msg.respond(sign(gate, { sub, aud: iss, nats: { type: 'authorization_response', version: 2, jwt } }));
        },
    });
}

// A new client of each server, let in by the callout service, gets a reply from each subscriber.
async function everyoneIsReached(hubs, edge, subscribers) {
    for (const peer of [...hubs, edge]) {
        let nc;
        await until('a login', async () => Boolean((nc = await peer.connect(peer === edge ? {} : as(bearer(gate))))));
        for (const i of subscribers.keys())
            await until(`subscriber ${i} is reached`, async () => (await nc.request(`echo.${i}`, 'hi')).string() === 'hi');
        await nc.close();
    }
}

async function publishUntil(js, state) {
    for (let n = 1; !state.ends; await sleep(20)) {
        const ack = await js.publish('orders', `${n}`, { msgID: `${n}`, timeout: 1000 }).catch(() => undefined);
        if (ack !== undefined)
            state.acked.set(ack.seq, `${n++}`);
    }
}

async function rollingRestart(programs) {
    const directory = mkdtempSync(join(tmpdir(), 'rolling-'));
    const hubs = await startHubs(programs, directory);
    await push(hubs[0], directory, gate, { authorization: { auth_users: [service.getPublicKey()], allowed_accounts: ['*'] } });
    await push(hubs[0], directory, app, { limits: { ...LIMITS, disk_storage: -1, mem_storage: -1, streams: -1, consumer: -1 } });
    const edge = await startEdge(hubs, directory);
    const authenticator = await resident(hubs, 0, as(bearer(gate, service)));
    serveLogins(authenticator);
    const subscribers = [await resident(hubs, 0, as(bearer(app))), await resident(hubs, 2, as(bearer(app))), await resident([edge], 0)];
    subscribers.forEach((nc, i) => nc.subscribe(`echo.${i}`, { callback: (_, msg) => msg.respond(msg.data) }));

    const publisher = await resident(hubs, 0, as(bearer(app)));
    const manager = await jetstreamManager(publisher, { checkAPI: false, timeout: 2000 });
    await until('the stream', async () => Boolean(await manager.streams.add({ name: 'S', subjects: ['orders'], num_replicas: 3 })));
    const state = { acked: new Map(), ends: false };
    const publishing = publishUntil(jetstream(publisher), state);
    const isWhole = async () => (await manager.streams.info('S')).cluster.replicas?.filter((r) => r.current && !r.offline).length === 2;

    await everyoneIsReached(hubs, edge, subscribers);
    for (const hub of hubs) {
        await until('all replicas are current', isWhole);
        assert.equal(await hub.stop(), 0);
        await hub.restart();
        await everyoneIsReached(hubs, edge, subscribers);
        const before = state.acked.size;
        await until('the stream takes messages', async () => state.acked.size > before);
    }
    state.ends = true;
    await publishing;
    for (const [seq, text] of state.acked)
        await until(`message ${seq}`, async () => (await manager.streams.getMessage('S', { seq })).string() === text);

    await Promise.all([authenticator, publisher, ...subscribers].map((nc) => nc.close()));
    for (const peer of [edge, ...hubs])
        await peer.close();
    rmSync(directory, { recursive: true });
}

const go = process.env.NATS_SERVER;

expectWarnings({
    '*': [LOGIN_REFUSED],
    besideTheGoServer: [/is a Go server/],
});

await runAll({
    threeOfAKind: () => rollingRestart([]),
    ...(go && existsSync(go) ? { besideTheGoServer: () => rollingRestart([undefined, go, undefined]) } : {}),
}, 280000);
