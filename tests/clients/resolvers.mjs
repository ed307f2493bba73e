// resolvers.mjs: account JWTs that expire, are revoked or are deleted while a server does not look, and logins that wait
// for a resolver that is slow or overloaded.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { createConnection } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePort, isMidge, nats, next, Peer, runAll, skip, sleep, WAIT_MS, within } from './peer.mjs';
import { FREE, keyPair, LIMITS, now, sign } from './tokens.mjs';
import { expectWarnings, LOGIN_REFUSED } from './warnings.mjs';

const PONG = 'PONG';
const VIOLATION = "-ERR 'Authorization Violation'";
const TIMEOUT = "-ERR 'Authentication Timeout'";

const operator = keyPair('O');
const folder = mkdtempSync(join(tmpdir(), 'resolvers-'));
let issued = now() - 1000;

// An account with one bearer user.
class Account {
    constructor(claims = {}, top = {}) {
        this.pair = keyPair('A');
        this.key = this.pair.getPublicKey();
        this.userKey = keyPair('U').getPublicKey();
        this.user = sign(this.pair, { sub: this.userKey, iat: issued, nats: { ...FREE, bearer_token: true } });
        this.issue(claims, top);
    }

    // Replaces its JWT by a newer one.
    issue(claims = {}, top = {}) {
        this.jwt = sign(operator, { sub: this.key, iat: ++issued, ...top, nats: { limits: LIMITS, type: 'account', version: 2, ...claims } });
        return this.jwt;
    }

    connect(peer) {
        return peer.connect({ authenticator: nats.jwtAuthenticator(this.user) });
    }

    // Sends a CONNECT, and resolves when it is written. `verdict` then resolves to the first line after INFO.
    async beginLogin(peer) {
        const socket = createConnection(peer.port, '127.0.0.1').on('error', () => {});
        await within(once(socket, 'data'), 'INFO');
        const verdict = once(socket, 'data').then(([data]) => (socket.destroy(), `${data}`.split('\r\n')[0]));
        await new Promise((done) => socket.write(`CONNECT {"verbose":false,"jwt":"${this.user}"}\r\nPING\r\n`, done));
        return { verdict };
    }

    async login(peer) {
        return within((await this.beginLogin(peer)).verdict, 'a verdict');
    }
}

const system = new Account();
const trust = `operator: ${sign(operator, { sub: operator.getPublicKey(), nats: { system_account: system.key, type: 'operator', version: 2 } })}\n`;
const preload = (...accounts) => `resolver_preload { ${[system, ...accounts].map((a) => `${a.key}: ${a.jwt}`).join(', ')} }\n`;

async function until(what, holds) {
    for (const end = Date.now() + 2 * WAIT_MS; !(await holds()); await sleep(50))
        assert(Date.now() < end, `timed out waiting until ${what}`);
}

// ---- an account server ----

// Serves the accounts' current JWTs. `held` collects the responses for the keys in `hold` instead of sending them.
async function accountServer(...accounts) {
    const web = { asked: [], hold: new Set(), held: [], status: 404 };
    const server = createServer((request, response) => {
        const key = request.url.split('/').at(-1);
        const reply = () => {
            const jwt = [system, ...accounts].find((a) => a.key === key)?.jwt;
            response.writeHead(key === '' || jwt ? 200 : web.status).end(jwt ?? '');
        };
        web.asked.push(key);
        return web.hold.has(key) ? web.held.push(reply) : reply();
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    web.count = (account) => web.asked.filter((key) => key === account.key).length;
    web.release = () => (web.hold.clear(), web.held.splice(0).forEach((reply) => reply()));
    web.peer = await Peer.start(`${trust}resolver: URL("http://127.0.0.1:${server.address().port}/")`);
    web.close = async () => (await web.peer.close(), server.close());
    return web;
}

async function loginsShareOneFetchAndAccountsAreFetchedSideBySide() {
    const [slow, other] = [Array.from({ length: 8 }, () => new Account()), new Account()];
    const web = await accountServer(...slow, other);
    slow.forEach((a) => web.hold.add(a.key));
    const logins = await Promise.all([...slow, ...Array(20).fill(slow[0])].map((a) => a.beginLogin(web.peer)));
    await until('all accounts are requested', () => slow.every((a) => web.count(a) > 0));
    assert.equal(await other.login(web.peer), PONG);
    web.release();
    for (const { verdict } of logins) // On a very slow machine a held fetch times out.
        assert.notEqual(await verdict, VIOLATION);
    assert.equal(web.count(slow[0]), 1);
    await web.close();
}

async function anOverloadedAccountServerIsNoVerdictOnTheUser() {
    const web = await accountServer();
    assert.equal(await new Account().login(web.peer), VIOLATION);
    web.status = 503;
    assert.equal(await new Account().login(web.peer), TIMEOUT);
    await web.close();
}

async function aLoginFetchesAgainWhatAnImportHasMissed() {
    const exporter = new Account({ exports: [{ subject: 'news', type: 'stream' }] });
    const importer = new Account({ imports: [{ account: exporter.key, subject: 'news', type: 'stream' }] });
    const web = await accountServer(exporter, importer);
    exporter.jwt = undefined;
    assert.equal(await importer.login(web.peer), PONG);
    exporter.issue();
    assert.equal(await exporter.login(web.peer), PONG);
    await web.close();
}

async function anExpiredAccountIsFetchedAgain() {
    const account = new Account();
    const web = await accountServer(account);
    await until('the user is in', async () => (account.issue({}, { exp: now() + 2 }), (await account.login(web.peer)) === PONG));
    await until('the account has expired', async () => (await account.login(web.peer)) === VIOLATION);
    account.issue();
    await until('the user is in again', async () => (await account.login(web.peer)) === PONG);
    await web.close();
}

async function noClientSeesItsAccountBeforeItsExporters() {
    const [far, near, account] = [new Account(), new Account(), new Account()];
    const exports = [{ subject: 'svc.>', type: 'service' }];
    const from = (a, subject) => ({ account: a.key, subject, type: 'service' });
    far.issue({ exports, imports: [from(near, 'svc.back')] }); // The two import from each other.
    near.issue({ exports, imports: [from(far, 'svc.far')] });
    account.issue({ imports: [from(near, 'svc.near'), from(new Account(), 'gone')] });
    const web = await accountServer(far, near, account);
    web.hold.add(far.key);
    const order = [];
    const first = (await account.beginLogin(web.peer)).verdict.then((v) => order.push(v));
    await until('the far exporter is requested', () => web.count(far) > 0);
    const second = (await account.beginLogin(web.peer)).verdict.then((v) => order.push(v));
    assert.equal(await system.login(web.peer), PONG);
    order.push('released');
    web.release();
    await within(Promise.all([first, second]), 'both logins');
    assert.deepEqual(order, ['released', PONG, PONG]);
    await web.close();
}

// ---- directories ----

// Starts one server for each resolver, all in one cluster. Each has `dir` and an `admin` request function.
async function cluster(resolvers, ...preloaded) {
    const ports = await Promise.all(resolvers.map(() => freePort()));
    const routes = ports.map((port) => `"nats://127.0.0.1:${port}"`).join(', ');
    const peers = [];
    for (const [i, resolver] of resolvers.entries()) {
        const dir = mkdtempSync(join(folder, 'jwt-'));
        const peer = await Peer.start(`${trust}resolver { ${resolver}, dir: "${dir}" }\n${preload(...preloaded)}
            cluster { name: c, listen: "127.0.0.1:${ports[i]}", routes: [${routes}], pool_size: -1 }`);
        peer.dir = dir;
        peer.has = (account) => existsSync(join(dir, `${account.key}.jwt`));
        peer.admin = async (subject, data) => {
            const nc = await system.connect(peer);
            const reply = await nc.request(subject, data, { timeout: WAIT_MS });
            await nc.close();
            assert(!reply.json().error, reply.json().error?.description);
        };
        peers.push(peer);
    }
    return peers;
}

const FULL = 'type: full, allow_delete: true, interval: "200ms"';
const deletionOf = (account) => sign(operator, { sub: operator.getPublicKey(), iat: ++issued, nats: { accounts: [account.key] } });
const closeAll = (peers) => Promise.all(peers.map((peer) => peer.close()));
const verdictBecomes = (account, peer, wanted) => until(wanted, async () => (await account.login(peer)) === wanted);

async function aCacheWithoutAFullResolverIsNoVerdictOnTheUser() {
    const [full, cache] = await cluster([FULL, 'type: cache']);
    await verdictBecomes(new Account(), cache, VIOLATION);
    await full.close();
    await verdictBecomes(new Account(), cache, TIMEOUT);
    await cache.close();
}

async function aCacheLearnsWhatItMissed() {
    const [revoked, deleted, pushed] = [new Account(), new Account(), new Account()];
    const [full, cache] = await cluster([FULL, 'type: cache']);
    for (const account of [revoked, deleted, pushed]) {
        await full.admin('$SYS.REQ.CLAIMS.UPDATE', account.jwt);
        await verdictBecomes(account, cache, PONG);
    }
    await cache.stop();
    await full.admin('$SYS.REQ.CLAIMS.UPDATE', revoked.issue({ revocations: { [revoked.userKey]: now() } }));
    await full.admin('$SYS.REQ.CLAIMS.DELETE', deletionOf(deleted));
    await cache.restart();
    await until('the cache has dropped the deleted account', () => !cache.has(deleted));
    assert.equal(await revoked.login(cache), VIOLATION);
    assert.equal(await deleted.login(cache), VIOLATION);

    // A push replaces the file of an account that is not loaded, and the file counts when no server answers.
    await full.stop();
    await cache.admin('$SYS.REQ.CLAIMS.UPDATE', pushed.issue({ revocations: { [pushed.userKey]: now() } }));
    assert.equal(await pushed.login(cache), VIOLATION);
    await cache.admin('$SYS.REQ.CLAIMS.UPDATE', pushed.issue());
    assert.equal(await pushed.login(cache), PONG);

    // It also refreshes an account that it has loaded from its file while it was alone.
    await cache.stop();
    await full.restart();
    await full.admin('$SYS.REQ.CLAIMS.UPDATE', pushed.issue({ revocations: { [pushed.userKey]: now() } }));
    await full.stop();
    await cache.restart();
    assert.equal(await pushed.login(cache), PONG);
    await full.restart();
    await verdictBecomes(pushed, cache, VIOLATION);
    await closeAll([full, cache]);
}

async function aLookupWaitsForALaterServerThatHasTheAccount() {
    const account = new Account();
    const [cache] = await cluster(['type: cache']);
    const hub = await system.connect(cache); // One connection answers for two servers.
    const lookups = hub.subscribe(`$SYS.REQ.ACCOUNT.${account.key}.CLAIMS.LOOKUP`);
    await hub.flush();
    const { verdict } = await account.beginLogin(cache);
    const lookup = await next(lookups);
    lookup.respond('');
    await hub.flush();
    lookup.respond(account.jwt);
    assert.equal(await verdict, PONG);
    await hub.close();
    await cache.close();
}

async function aDeletedAccountStaysDeletedUntilItIsPushed() {
    const account = new Account();
    const [one, two] = await cluster([FULL, FULL], account);
    await two.stop();
    await one.admin('$SYS.REQ.CLAIMS.DELETE', deletionOf(account));
    one.child.kill('SIGHUP');
    await one.logs(/Reloaded server configuration/);
    assert.equal(await account.login(one), VIOLATION);
    await one.stop();
    await one.restart();
    await two.restart();
    await until('the second server has dropped it', () => !two.has(account));
    assert.deepEqual([await account.login(one), await account.login(two)], [VIOLATION, VIOLATION]);

    // Only a newer JWT restores it, also on the server that still has the deletion.
    await two.stop();
    await assert.rejects(one.admin('$SYS.REQ.CLAIMS.UPDATE', account.jwt), /must be re-issued/);
    await one.admin('$SYS.REQ.CLAIMS.UPDATE', account.issue());
    await two.restart();
    await until('the second server has it again', () => two.has(account));
    await verdictBecomes(account, two, PONG);
    assert.equal(await account.login(one), PONG);
    await closeAll([one, two]);
}

async function aDeletionFromAnotherServerNeedsTheOperatorsSignature() {
    const [kept, named, deleted] = [new Account(), new Account(), new Account()];
    const [full] = await cluster([FULL], kept, named, deleted);
    const other = await system.connect(full);
    const request = await next(other.subscribe('$SYS.REQ.CLAIMS.PACK'));
    const stranger = keyPair('O');
    request.respond(`-${kept.key}|${sign(stranger, { sub: stranger.getPublicKey(), nats: { accounts: [kept.key] } })}`);
    request.respond(`-${kept.key}|${deletionOf(named)}`);
    request.respond(`-${named.key}|x`);
    request.respond(`-${deleted.key}|${deletionOf(deleted)}`);
    await until('the last one has taken effect', () => !full.has(deleted));
    assert(full.has(kept) && full.has(named));
    await other.close();
    await full.close();
}

async function aStaleDeleteRequestSparesTheAccount() {
    const account = new Account();
    const request = (top) => sign(operator, { sub: operator.getPublicKey(), ...top, nats: { accounts: [account.key] } });
    const [full] = await cluster([FULL], account);
    for (const top of [{ iat: issued - 1 }, { exp: now() - 10 }, { nbf: now() + 1000 }]) {
        await assert.rejects(full.admin('$SYS.REQ.CLAIMS.DELETE', request(top)));
        assert(full.has(account));
    }
    await full.close();
}

// As on a Go server, so that both choose the same one.
async function theGreaterTextOfOneSecondWins() {
    const accounts = Array.from({ length: 16 }, () => new Account());
    const [full] = await cluster([FULL]);
    const other = await system.connect(full);
    const request = await next(other.subscribe('$SYS.REQ.CLAIMS.PACK'));
    const last = new Account();
    for (const a of accounts) {
        a.jwts = ['a', 'b'].map((name) => a.issue({}, { name, iat: 1000 }));
        a.jwts.forEach((jwt) => request.respond(`${a.key}|${jwt}`));
    }
    request.respond(`${last.key}|${last.jwt}`);
    await until('all have arrived', () => full.has(last));
    for (const a of accounts)
        assert.equal(readFileSync(join(full.dir, `${a.key}.jwt`), 'utf8'), a.jwts.sort()[1]);
    await other.close();
    await full.close();
}

// Release 0.7.0 listed deletions in one file, and a push of the same JWT restored an account.
async function theDeletionsOfAnEarlierReleaseAreTakenOver() {
    const [deleted, restored] = [new Account(), new Account()];
    const [one, two] = await cluster([FULL, FULL]);
    const requests = [deletionOf(deleted), deletionOf(restored)];
    await Promise.all([one.stop(), two.stop()]);
    const put = (peer, name, text) => writeFileSync(join(peer.dir, name), text);
    put(one, 'deletions', `${requests[0]} ${deleted.key}:${issued}:1\n${requests[1]} ${restored.key}:${issued}:2\n`);
    [deleted, restored].forEach((a) => put(one, `${a.key}.jwt.deleted`, a.jwt));
    put(one, `${restored.key}.jwt`, restored.jwt);
    put(two, `${deleted.key}.jwt`, deleted.jwt);
    await Promise.all([one.restart(), two.restart()]);
    await until('the second server has caught up', () => !two.has(deleted) && two.has(restored));
    for (const peer of [one, two])
        assert.deepEqual([await deleted.login(peer), await restored.login(peer)], [VIOLATION, PONG]);
    assert.equal(readFileSync(join(one.dir, `${deleted.key}.jwt.deleted`), 'utf8'), requests[0]);
    await closeAll([one, two]);
}

async function aClusterCatchesUpOverAGateway() {
    const account = new Account();
    const ports = [await freePort(), await freePort()];
    const dirs = ports.map(() => mkdtempSync(join(folder, 'jwt-')));
    const config = (i) => `${trust}resolver { ${FULL}, dir: "${dirs[i]}" }\n${preload(account)}
        gateway { name: g${i}, listen: "127.0.0.1:${ports[i]}", gateways: [{ name: g${1 - i}, url: "nats://127.0.0.1:${ports[1 - i]}" }] }`;
    const behind = await Peer.start(config(0));
    assert.equal(await account.login(behind), PONG);
    account.issue({ revocations: { [account.userKey]: now() } });
    const ahead = await Peer.start(config(1));
    await verdictBecomes(account, behind, VIOLATION);
    await closeAll([behind, ahead]);
}

// A push that changes no import keeps those of the previous table, and a later one still replaces them.
async function importsOutliveThePushesThatDoNotChangeThem() {
    const [exporter, importer] = [new Account(), new Account()];
    const exports = [{ subject: 'svc', type: 'service' }, { subject: 'ev', type: 'stream' }];
    exporter.issue({ exports });
    importer.issue({ imports: exports.map((e) => ({ ...e, account: exporter.key })) });
    const [full] = await cluster([FULL], exporter, importer);
    const [service, client] = [await exporter.connect(full), await importer.connect(full)];
    const requests = service.subscribe('svc', { callback: (_, m) => (service.publish('ev'), m.respond()) });
    const events = client.subscribe('ev', { callback: () => {} });
    await service.flush();
    for (let i = 1; i <= 3; i++) {
        await full.admin('$SYS.REQ.CLAIMS.UPDATE', exporter.issue({ exports, limits: { ...LIMITS, conn: 10 + i } }));
        await client.request('svc', '', { timeout: WAIT_MS });
        assert.deepEqual([requests.getReceived(), events.getReceived()], [i, i]);
    }
    await full.admin('$SYS.REQ.CLAIMS.UPDATE', exporter.issue());
    await assert.rejects(client.request('svc', '', { timeout: WAIT_MS }), /no responders/);
    await Promise.all([service.close(), client.close()]);
    await full.close();
}

// Neither a login nor the periodic search for problems makes the server look for the account.
async function aReturningAccountStartsItsStreamsWithThePush() {
    const limits = { ...LIMITS, disk_storage: 1e6, mem_storage: 0, streams: -1, consumer: -1 };
    const account = new Account({ limits });
    const dir = mkdtempSync(join(folder, 'returning-'));
    const peer = await Peer.start(`${trust}resolver { ${FULL}, dir: "${dir}/jwt" }\n${preload(account)}jetstream: true`);
    const [user, admin] = [await account.connect(peer), await system.connect(peer)];
    const ask = async (subject, data) => (await admin.request(`$SYS.REQ.${subject}`, data, { timeout: WAIT_MS })).json();
    assert((await user.request('$JS.API.STREAM.CREATE.S', '{"name":"S"}', { timeout: WAIT_MS })).json().did_create);
    await user.close();
    const streams = async () => (await ask('SERVER.PING.JSZ', '')).data.streams;
    await ask('CLAIMS.DELETE', deletionOf(account));
    await until('the stream has stopped', async () => (await streams()) === 0);
    await ask('CLAIMS.UPDATE', account.issue({ limits }));
    assert((await ask('SERVER.PING.ACCOUNTZ', '')).data.accounts.includes(account.key), 'the push has loaded the account');
    await until('the stream runs', async () => (await streams()) === 1);
    await admin.close();
    await peer.close();
}

const probe = await Peer.start();
const onMidge = await isMidge(probe.port);
await probe.close();
process.on('exit', () => rmSync(folder, { recursive: true }));
if (!onMidge)
    skip('most of this differs from the Go server on purpose');

expectWarnings({
    anOverloadedAccountServerIsNoVerdictOnTheUser: [/Account fetch failed/, LOGIN_REFUSED],
    anExpiredAccountIsFetchedAgain: [LOGIN_REFUSED],
    noClientSeesItsAccountBeforeItsExporters: [/Account fetch failed/],
    aCacheWithoutAFullResolverIsNoVerdictOnTheUser: [LOGIN_REFUSED, /Account fetch failed/, /fetching jwt timed out/],
    aCacheLearnsWhatItMissed: [LOGIN_REFUSED, /Account fetch failed/],
    aDeletedAccountStaysDeletedUntilItIsPushed: [/Account fetch failed/, /jwt was deleted/, LOGIN_REFUSED],
    aReturningAccountStartsItsStreamsWithThePush: [/Account fetch failed/, /^Problem account_withdrawn/],
    aLoginFetchesAgainWhatAnImportHasMissed: [/Account fetch failed/],
    aStaleDeleteRequestSparesTheAccount: [/delete accounts request by/, /re-issued after the delete/],
    theDeletionsOfAnEarlierReleaseAreTakenOver: [/Account fetch failed/, LOGIN_REFUSED],
    aClusterCatchesUpOverAGateway: [LOGIN_REFUSED],
});

await runAll({
    loginsShareOneFetchAndAccountsAreFetchedSideBySide, anOverloadedAccountServerIsNoVerdictOnTheUser,
    anExpiredAccountIsFetchedAgain, noClientSeesItsAccountBeforeItsExporters, aCacheLearnsWhatItMissed,
    aLookupWaitsForALaterServerThatHasTheAccount, aDeletedAccountStaysDeletedUntilItIsPushed,
    aLoginFetchesAgainWhatAnImportHasMissed, aCacheWithoutAFullResolverIsNoVerdictOnTheUser,
    aDeletionFromAnotherServerNeedsTheOperatorsSignature, importsOutliveThePushesThatDoNotChangeThem,
    aReturningAccountStartsItsStreamsWithThePush, aStaleDeleteRequestSparesTheAccount, theGreaterTextOfOneSecondWins,
    theDeletionsOfAnEarlierReleaseAreTakenOver, aClusterCatchesUpOverAGateway,
});
