// rolling.mjs: an operator-mode cluster with pushed accounts, an auth callout service and a leaf node goes through a
// rolling restart under load. After each restart every subscription must be served from every server, every server must
// find the callout service, and at the end the stream must hold every acknowledged message.
//
// With NATS_SERVER naming the Go server it is played once more with one of the three being that. With EARLIER_RELEASE
// naming the program of an earlier release of midge, each restart upgrades a server. An account that was deleted before
// must stay deleted, and one that was restored must stay.
import assert from 'node:assert/strict';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { until } from './cluster.mjs';
import { freePort, load, nats, Peer, runAll, sleep } from './peer.mjs';
import { claimsOf, FREE, keyPair, LIMITS, now, sign } from './tokens.mjs';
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
            resolver { type: full, dir: "${directory}/${i}", allow_delete: true, interval: "500ms" }
            resolver_preload { ${system.getPublicKey()}: ${account(system)} }`, programs[i]), { leafPort }));
    }
    return hubs;
}

async function push(hub, directory, key, more, jwt = account(key, more)) {
    const admin = await hub.connect(as(bearer(system)));
    await until('every resolver has the account', async () => {
        await admin.request('$SYS.REQ.CLAIMS.UPDATE', jwt);
        return [0, 1, 2].every((i) => existsSync(`${directory}/${i}/${key.getPublicKey()}.jwt`));
    });
    await admin.close();
}

// Returns the keys of a deleted and a restored account. Release 0.7.0 took the deleted JWT itself for that.
async function deleteAndRestore(hub, directory, bySameJwt) {
    const keys = [keyPair('A'), keyPair('A')];
    const jwt = (key, age) => sign(operator, { sub: key.getPublicKey(), iat: now() - age, nats: { limits: LIMITS, type: 'account', version: 2 } });
    const jwts = keys.map((key) => jwt(key, 100));
    const accounts = keys.map((key) => key.getPublicKey());
    for (const [i, key] of keys.entries())
        await push(hub, directory, key, {}, jwts[i]);
    const admin = await hub.connect(as(bearer(system)));
    await admin.request('$SYS.REQ.CLAIMS.DELETE', sign(operator, { sub: operator.getPublicKey(), iat: now() - 50, nats: { accounts } }));
    await admin.close();
    await until('all have deleted them', async () => accounts.every((a) => [0, 1, 2].every((i) => !existsSync(`${directory}/${i}/${a}.jwt`))));
    await push(hub, directory, keys[1], {}, bySameJwt ? jwts[1] : jwt(keys[1], 0));
    return keys;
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

async function rollingRestart(programs, upgrade) {
    const directory = mkdtempSync(join(tmpdir(), 'rolling-'));
    const hubs = await startHubs(programs, directory);
    await push(hubs[0], directory, gate, { authorization: { auth_users: [service.getPublicKey()], allowed_accounts: ['*'] } });
    await push(hubs[0], directory, app, { limits: { ...LIMITS, disk_storage: -1, mem_storage: -1, streams: -1, consumer: -1 } });
    const [deleted, restored] = programs.includes(go) ? [] : await deleteAndRestore(hubs[0], directory, upgrade !== undefined);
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
        hub.program = upgrade ?? hub.program;
        await hub.restart();
        await everyoneIsReached(hubs, edge, subscribers);
        const before = state.acked.size;
        await until('the stream takes messages', async () => state.acked.size > before);
        for (const peer of deleted ? hubs : []) {
            await (await peer.connect(as(bearer(restored)))).close();
            assert(!existsSync(`${directory}/${hubs.indexOf(peer)}/${deleted.getPublicKey()}.jwt`));
        }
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

const { NATS_SERVER: go, EARLIER_RELEASE: earlier, SERVER_UNDER_TEST: current } = process.env;

expectWarnings({
    '*': [LOGIN_REFUSED],
    besideTheGoServer: [/is a Go server/],
});

await runAll({
    threeOfAKind: () => rollingRestart([]),
    ...(earlier ? { fromAnEarlierRelease: () => rollingRestart([earlier, earlier, earlier], current) } : {}),
    ...(go && existsSync(go) ? { besideTheGoServer: () => rollingRestart([undefined, go, undefined]) } : {}),
}, 280000);
