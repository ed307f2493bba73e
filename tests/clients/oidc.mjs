// oidc.mjs: logins with OIDC tokens (docs/oidc.md), by nats.js and MQTT.js. All issuers run on loopback.
import assert from 'node:assert/strict';
import { execFile, spawn, spawnSync } from 'node:child_process';
import { createHmac } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { createConnection } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ALGORITHMS, Key, LONGER_ALGORITHMS, Provider, Site, connectLine, converse, encode, keySet, login, now } from './oidc_issuer.mjs';
import { Peer, WAIT_MS, certs, load, nats, next, runAll, sleep, startThings, status, within } from './peer.mjs';
import { expectWarnings, LOGIN_REFUSED, PLAINTEXT, PLAIN_WEBSOCKET, TLS_PROBE, VIOLATION } from './warnings.mjs';

const mqtt = load('mqtt');
const WebSocket = load('ws');
const midge = process.env.SERVER_UNDER_TEST;
const REFUSED = 'Authorization Violation';
const EXPIRED = 'Token Expired';
const RETRY = 'Issuer Keys Unavailable';

// ---- an issuer whose keys are in a file ----

const directory = mkdtempSync(join(tmpdir(), 'oidc-test-'));
process.on('exit', () => rmSync(directory, { recursive: true }));

function file(name, text) {
    writeFileSync(join(directory, name), text);
    return join(directory, name);
}

const ISSUER = 'https://issuer.invalid';
const key = new Key('ES256', 'main');
const claims = (more) => ({ iss: ISSUER, aud: 'nats', sub: 'ada', exp: now() + 600, ...more });
const token = (more) => key.token(claims(more));
const ACCOUNTS = 'accounts { APP { jetstream: enabled, users: [{user: admin, password: admin}] }, OTHER { jetstream: enabled } }';
const issuer = (rules, more = '') => `{ issuer: "${ISSUER}", audience: nats, jwks_file: "${file('keys.json', keySet(key))}"\n ${more}\n rules: [${rules}] }`;
const oidc = (rules = '{account: APP}', more = '') => `${ACCOUNTS}\noidc { issuers: [${issuer(rules, more)}] }\n`;
const remote = (url, more = '') => `${ACCOUNTS}\noidc { issuers: [{ issuer: "${url}", audience: nats\n ${more}\n rules: [{account: APP}] }] }\n`;
const MONITOR = 'http: "127.0.0.1:-1"\n';
const admin = (peer) => peer.connect({ user: 'admin', pass: 'admin' });

// ---- helpers ----

async function until(condition, what) {
    for (const end = Date.now() + 2 * WAIT_MS; !(await condition()); await sleep(20))
        assert(Date.now() < end, `timed out waiting for ${what}`);
}

async function page(peer, path) {
    const address = /Starting http monitor on (\S+)/;
    await peer.logs(address);
    return (await fetch(`http://${address.exec(peer.output)[1]}/${path}`)).text();
}

async function reload(peer, from, to) {
    const done = () => peer.output.split('Reloaded server configuration').length;
    const before = done();
    const text = readFileSync(peer.config, 'utf8');
    assert.ok(from === '' || text.replace(from, to) !== text);
    writeFileSync(peer.config, text.replace(from, () => to));
    peer.child.kill('SIGHUP');
    await until(() => done() > before, `the reload:\n${peer.output}`);
}

async function userInfo(nc) {
    return (await nc.request('$SYS.REQ.USER.INFO', '', { timeout: WAIT_MS })).json().data;
}

async function device(url, options) {
    const client = mqtt.connect(url, { reconnectPeriod: 0, connectTimeout: WAIT_MS, username: 'any', ...options });
    try {
        await within(once(client, 'connect'), 'CONNACK');
    } catch (error) {
        client.end(true);
        throw error;
    }
    return client.on('error', () => {});
}

function websocket(peer, options, headers = {}) {
    const wsFactory = async (url) => ({ socket: new WebSocket(url, { headers }), encrypted: false });
    return nats.wsconnect({ servers: `ws://${peer.websocket}`, reconnect: false, timeout: WAIT_MS, wsFactory, ...options });
}

// Asserts that the token is refused, and that the log gives this reason.
let logins = 0;
async function refuses(peer, text, reason) {
    const from = peer.output.length;
    assert.equal(await login(peer.port, { auth_token: text, user: `${++logins}` }), /expired/.test(reason.source) ? EXPIRED : REFUSED, `${reason}`);
    await until(() => /OIDC token refused.*\n/.test(peer.output.slice(from)), `the reason ${reason}`);
    assert.match(peer.output.slice(from), reason);
}

function command(args, input = '', env = {}) {
    return new Promise((done) => {
        const child = execFile(midge, args, { env: { ...process.env, ...env } }, (error, out, err) => done({ code: error?.code ?? 0, text: out + err }));
        child.stdin.on('error', () => {}).end(input);
    });
}

// ---- tests ----

const tests = {
    async 'a user cannot answer its own request on a subject of others'() {
        const peer = await Peer.start(oidc('{account: APP, permissions { publish: "orders.{{sub}}.>", ' +
            'subscribe: ["orders.{{sub}}.>", "_INBOX.{{sub}}.>"], allow_responses: true }}'));
        const request = (reply) => converse(peer.port, `${connectLine({ auth_token: token() })}SUB orders.ada.x 1\r\nPUB orders.ada.x ${reply} 0\r\n\r\n`);
        assert.match(await request('orders.bob.new'), /Permissions Violation for Publish/);
        assert.equal(await request('_INBOX.ada.1'), 'PONG');
        await peer.stop();
    },

    async 'oidc-provider admits nats.js and MQTT.js, through a rotation and an outage'() {
        const first = new Key('RS256', 'first');
        const provider = await Provider.start({ key: first });
        const rules = `{ match { scope: write }, account: APP, permissions { publish: "teams.{{team}}.>", subscribe: "teams.{{team}}.>" } }`;
        const more = `${MONITOR}${ACCOUNTS}
            oidc { issuers: [{ issuer: "${provider.url}", audience: nats, token_type: "at+jwt", rules: [${rules}] }] }`;
        const peer = await startThings({ more });
        const old = await provider.token();
        const nc = await peer.connect({ token: old });
        const sub = nc.subscribe('teams.blue.>');
        await nc.flush();
        const talk = async (text) => {
            const clients = [await peer.connect({ user: 'any', pass: text }), await websocket(peer, { token: text })];
            for (const client of clients) {
                client.publish('teams.red.x');
                client.publish('teams.blue.nats');
                assert.equal((await next(sub)).subject, 'teams.blue.nats');
                await client.close();
            }
            for (const [url, protocolVersion] of [[`mqtt://${peer.mqtt}`, 4], [`ws://${peer.websocket}/mqtt`, 5]]) {
                const client = await device(url, { password: text, protocolVersion });
                await client.publishAsync('teams/blue/mqtt', '', { qos: 1 });
                assert.equal((await next(sub)).subject, 'teams.blue.mqtt');
                await client.endAsync();
            }
        };
        await talk(old);
        await refuses(peer, await provider.token('read'), /no rule matches/);

        provider.useKeys(new Key('ES256', 'second'), first);
        const fresh = await provider.token();
        await talk(fresh);
        await talk(old);
        assert.equal(provider.requests.filter((path) => path === '/jwks').length, 2);

        await provider.stop();
        await reload(peer, '', '');
        await peer.logs(/\[INF\] Cannot get the keys of the OIDC issuer .* Its known keys stay in use/);
        assert.match(await page(peer, 'healthz'), /"status":"ok".*"midge_warning":".*OIDC issuer/);
        assert.match(await page(peer, 'metrics'), /^gnatsd_oidc_issuer_failing\{.*\} 1$/m);
        await peer.logs(/\[WRN\] Problem oidc_issuer_failing: /);
        await talk(fresh);
        await nc.close();

        const patient = await peer.connect({ token: fresh, reconnect: true, reconnectTimeWait: 50, maxReconnectAttempts: -1, timeout: 2000, waitOnFirstConnect: true });
        const back = status(patient, 'reconnect');
        await peer.stop();
        rmSync(join(peer.folder, 'midge.oidc'), { recursive: true }); // It starts without saved keys.
        await peer.restart();
        await until(() => /(OIDC token cannot be checked now[^]*){2}/.test(peer.output), 'two attempts');
        await peer.logs(/Its users cannot log in/);
        assert.equal(await login(peer.port, { auth_token: fresh }), RETRY);
        assert.equal(await login(peer.port, { user: 'admin', pass: 'admin' }), 'PONG');
        await provider.resume();
        await until(() => /\[INF\] Got the keys of the OIDC issuer/.test(peer.output), 'the end of the outage');
        await within(back, 'the reconnect after the outage');
        await patient.close();
        assert.doesNotMatch(await page(peer, 'healthz'), /midge_warning|oidc_issuer_failing/);
        assert.match(await page(peer, 'metrics'), /^gnatsd_oidc_issuer_failing\{.*\} 0$/m);
        await provider.stop();
        return peer;
    },

    async 'clients reconnect with a new token when theirs expires'() {
        const peer = await startThings({ more: oidc() });
        const short = token({ exp: now() + 3 });
        let current = short;
        const nc = await peer.connect({ authenticator: nats.tokenAuthenticator(() => current), reconnect: true, reconnectTimeWait: 10 });
        const client = await device(`mqtt://${peer.mqtt}`, { password: current, reconnectPeriod: 10, protocolVersion: 5 });
        client.on('reconnect', () => (client.options.password = current));
        current = token({ sub: 'renewed' });
        const back = new Promise((done) => client.once('connect', done));
        const [error, [packet]] = await within(Promise.all([status(nc, 'error'), once(client, 'disconnect'), status(nc, 'reconnect'), back]), 'the reconnects');
        assert.match(`${error.error}`, /User Authentication Expired/i);
        assert.equal(packet.reasonCode, 0x87);
        assert.equal((await userInfo(nc)).user, 'renewed');
        await refuses(peer, short, /it expired/);
        await Promise.all([nc.close(), client.endAsync()]);
        return peer;
    },

    async 'the first rule that matches decides'() {
        const peer = await Peer.start(`accounts { APP {}, OTHER { default_permissions { publish: ["own.{{sub}}", "$SYS.REQ.USER.INFO"] } } }
            oidc { issuers: [${issuer(`
                { match { roles: [admin, root], verified: true }, account: APP }
                { match { email: "*@example.com", level: 3 }, account: OTHER }
                { match { ns: "*" }, account: APP, permissions {
                    publish { allow: ["$SYS.REQ.USER.INFO", "t.{{groups}}.{{ns}}.{{groups}}"], deny: "t.x-{{ns}}" }
                    subscribe: ["_INBOX.>", "jobs {{ns}}"] } }
                { match { device: "*" }, account: APP, allowed_connection_types: MQTT }
                { match { far: "*" }, account: APP, proxy_required: true }`,
            'claims { roles: [realm_access, roles], ns: ["kubernetes.io", namespace] }')}] }`);
        const who = async (more) => {
            const nc = await peer.connect({ token: token(more) });
            const info = await userInfo(nc);
            await nc.close();
            return info;
        };
        const pod = { 'kubernetes.io': { namespace: 'shop' }, groups: ['a', 7] };
        const boss = await who({ realm_access: { roles: ['x', 'root'] }, verified: true, ...pod });
        assert.deepEqual([boss.user, boss.account, boss.permissions], ['ada', 'APP', undefined]);
        assert.ok(boss.expires > 0 && boss.expires <= 600e9);
        const employee = await who({ email: 'ada@example.com', level: 3 });
        assert.deepEqual([employee.account, employee.permissions.publish.allow[0]], ['OTHER', 'own.ada']);
        assert.deepEqual((await who(pod)).permissions, {
            publish: { allow: ['$SYS.REQ.USER.INFO', 't.a.shop.a', 't.7.shop.7'], deny: ['t.x-shop'] },
            subscribe: { allow: ['_INBOX.>', 'jobs shop'] },
        });
        for (const more of [{}, { roles: ['admin'], verified: true }, { realm_access: { roles: ['admin'] } }, { ns: 'shop' }, { device: null },
            { device: '' }, { device: [] }, { device: { a: 1 } }, { email: 'ada@example.com.evil', level: 3 }, { Email: 'ada@example.com', level: 3 }])
            await refuses(peer, token(more), /no rule matches/);
        await refuses(peer, token({ device: 'a' }), /connection type/);
        await refuses(peer, token({ far: 'a' }), /requires a proxy/);
        await refuses(peer, token({ ...pod, 'kubernetes.io': { namespace: ['a', 'b'] } }), /second list/);
        await refuses(peer, token({ ...pod, groups: Array(5000).fill(1) }), /more than 4,096/);
        return peer;
    },

    async 'an unsafe claim in a subject refuses the login, also in a deny list'() {
        const peer = await Peer.start(oidc(`
            { match { list: deny }, account: APP, permissions { subscribe { deny: "secret.{{v}}" } } }
            { match { list: allow }, account: APP, permissions { publish: "own.{{v}}.>" } }
            { account: APP }`));
        const unsafe = [undefined, null, '', [], {}, true, 1.5, 'a.b', '*', 'a>', 'a b', 'a\tb', 'a\r\n', 'a\0', '\x7f', 'a\u0085', 'a\u00a0b', 'a\u2028',
            '\ud800', '$SYS', '_INBOX', ['a.b', '>'], [['a']], 'x'.repeat(256)];
        for (const list of ['allow', 'deny']) {
            for (const v of unsafe)
                await refuses(peer, token({ list, v, sub: `user-${logins}` }), /the claim "v", which a subject needs/); // The log delays equal lines.
            assert.equal(await login(peer.port, { auth_token: token({ list, v: ['a', '>'] }) }), list === 'allow' ? 'PONG' : REFUSED);
            for (const v of ['a', 'a_$', 'Zoë', '{{sub}}', 42, 'x'.repeat(255)])
                assert.equal(await login(peer.port, { auth_token: token({ list, v }) }), 'PONG');
        }
        return peer;
    },

    async 'grants take claims, rules add up, and the commands find their inbox'() {
        const peer = await Peer.start(`jetstream {}\n${MONITOR}` + oidc(`
            { match { sub: nobody }, account: OTHER }
            { select { groups: "nats-*" }, add_up: true, account: APP, permissions { manage_bucket: "{{groups}}" } }
            { match { groups: billing }, add_up: true, account: APP, permissions { call_service: billing, reply_subjects: "resp.a", subscribe: "resp.*" } }
            { add_up: true, account: APP, permissions { inbox: "_INBOX_{{escape(sub)}}" } }`));
        const ada = token({ sub: 'ada.l@example.com', groups: ['All Staff', 'nats-blue', 'billing'], exp: 4102444800 });
        const run = (...args) => command([...args, '-s', `127.0.0.1:${peer.port}`, '--token', ada, '--timeout', '30s']);
        assert.equal((await run('kv', 'add', 'nats-blue')).code, 0);
        assert.match((await run('kv', 'add', 'billing')).text, /Permissions Violation/);
        assert.match((await command(['token', 'check', '-c', peer.config], ada)).text, /Rule 2: +matches\n.*Rule 3: +matches, and adds/);
        const inFile = { NATS_TOKEN_FILE: file('ada.token', ada) };
        assert.equal((await command(['token', 'check', '-c', peer.config], '', inFile)).code, 0);
        assert.equal((await command(['token', 'check', '-c', peer.config], 'piped', inFile)).code, 1);
        const nc = await peer.connect({ token: ada, inboxPrefix: '_INBOX_ada_2El_40example_2Ecom' });
        assert.deepEqual((await userInfo(nc)).permissions.subscribe.allow, ['resp.*', '_INBOX_ada_2El_40example_2Ecom.>']);
        const [{ midge_oidc: why }] = JSON.parse(await page(peer, `connz?auth=1&cid=${nc.info.client_id}`)).connections;
        assert.deepEqual({ ...why, expires: Date.parse(why.expires) }, { issuer: ISSUER, rule: 2, expires: 4102444800000 });
        await nc.close();
        const request = (reply) => converse(peer.port, `${connectLine({ auth_token: ada })}PUB billing ${reply} 0\r\n\r\n`);
        assert.equal(await request('resp.a'), 'PONG');
        assert.equal(await request('resp.b'), 'Permissions Violation for Publish to "billing" (reply "resp.b"): hardening.check_targets: it needs an entry in publish or reply_subjects');
        return peer;
    },

    async 'the longer algorithms, SPIFFE bundles and access tokens without an audience work'() {
        const keys = LONGER_ALGORITHMS.map((alg) => new Key(alg, alg)), edwards = new Key('EdDSA', 'ed');
        const bundle = file('bundle.json', keySet({ ...key.jwk, alg: undefined, use: 'jwt-svid' }, { ...edwards.jwk, alg: undefined, use: 'x509-svid' }));
        const all = file('all.json', keySet(key, edwards, ...keys, { ...keys[0].jwk, kid: 'bare', alg: undefined }));
        const peer = await Peer.start(`oidc { issuers: [
            { issuer: "${ISSUER}", audience: nats, jwks_file: "${all}", claims { aud: [client_id] }, rules: [{}] }
            { issuer: cognito, audience: nats, audience_claim: client_id, jwks_file: "${all}", rules: [{}] }
            { issuer: "spiffe://example.org", audience: nats, jwks_file: "${bundle}", rules: [{ permissions { publish: "s.{{escape(sub)}}" } }] }] }`);
        const svid = (more) => claims({ iss: undefined, sub: 'spiffe://example.org/web', ...more });
        const good = [...keys.map((k) => k.token(claims())), keys[0].token(claims(), { kid: 'bare' }, 'RS512'), edwards.token(claims(), {}, 'Ed25519'),
            token({ aud: undefined, client_id: 'nats' }), token({ client_id: 'other' }), token({ iss: 'cognito', aud: 'x', client_id: 'nats' }), key.token(svid())];
        const bad = [keys[0].token(claims(), {}, 'RS512'), keys[4].token(claims(), {}, 'ES512'), token({ aud: 'x', client_id: 'nats' }),
            token({ aud: undefined, client_id: 'other' }), token({ iss: 'cognito' }), edwards.token(svid()), key.token(svid({ iss: 'other' })),
            key.token(svid({ sub: 'spiffe://example.org.evil/web' }))];
        for (const [i, text] of [...good, ...bad].entries())
            assert.equal(await login(peer.port, { auth_token: text }), i < good.length ? 'PONG' : REFUSED, `token ${i}`);
        return peer;
    },

    async 'a match compares unquoted values as they are written'() {
        const peer = await Peer.start(oidc('{ match { v: [0042, NO, 5g, 7, true] }, account: APP }'));
        for (const [values, verdict] of [[['0042', 'NO', false, '5g', 7, '7', true, 'true'], 'PONG'], [['42', 42, 'false', 5000000000], REFUSED]]) {
            for (const v of values)
                assert.equal(await login(peer.port, { auth_token: token({ v }) }), verdict, `${v}`);
        }
        return peer;
    },

    async 'an expired token is retried, named and counted, and overrides no password'() {
        const peer = await startThings({ more: MONITOR + oidc('{ match { sub: ada }, account: APP }'), websocket: 'token_cookie: access, ' });
        const stale = token({ exp: 1 }), late = [token(), stale, stale, stale, stale, token()];
        for (let i = 0; i < 25; i++)
            assert.equal(await login(peer.port, { auth_token: stale }), EXPIRED);
        await peer.logs(/it expired .* \(issuer "https:\/\/issuer.invalid", user "ada"\)/);
        for (const more of [{ sub: 'bob' }, { aud: 'x' }])
            assert.equal(await login(peer.port, { auth_token: token({ exp: 1, ...more }) }), REFUSED);
        assert.equal(await login(peer.port, { user: 'admin', pass: 'wrong' }), REFUSED);
        const counts = [...(await page(peer, 'metrics')).matchAll(/^gnatsd_refused_logins.*reason="(\w+)".* ([1-9]\d*)$/gm)].map((m) => `${m[1]} ${m[2]}`);
        assert.deepEqual(counts, ['credentials 1', 'token_claims 1', 'token_no_rule 1', 'token_expired 25']);
        const nc = await peer.connect({ authenticator: nats.tokenAuthenticator(() => late.shift()), reconnect: true, reconnectTimeWait: 1,
            timeout: 60 * WAIT_MS, maxReconnectAttempts: -1 }); // No attempt may end by its timeout.
        await assert.rejects(peer.connect({ token: stale }), /User Authentication Expired/);
        const back = status(nc, 'reconnect');
        await nc.reconnect();
        await within(back, 'the reconnect', 6 * WAIT_MS);
        await nc.close();
        const url = `mqtt://${peer.mqtt}`, passwords = [stale, token()];
        const thing = mqtt.connect(url, { username: 'any', password: stale, reconnectPeriod: 10, connectTimeout: WAIT_MS }).on('error', () => {});
        thing.on('reconnect', () => (thing.options.password = passwords.shift() ?? token()));
        await within(new Promise((done) => thing.once('connect', done)), 'the device', 3 * WAIT_MS);
        await thing.endAsync();
        for (const cookie of [stale, token()]) {
            const page = await websocket(peer, { user: 'admin', pass: 'admin' }, { cookie: `access=${cookie}` });
            assert.equal((await userInfo(page)).user, 'admin');
            await page.close();
        }
        return peer;
    },

    async 'saved keys serve after a restart while the same source fails, for a day'() {
        let published = keySet(key);
        const site = await Site.start((_, response) => response.writeHead(published ? 200 : 503).end(published));
        const peer = await Peer.start(remote(ISSUER, `jwks_url: "${site.url}/keys", refresh: "1s"`));
        const verdict = () => login(peer.port, { auth_token: token() });
        const restart = async (text, change = () => {}) => {
            await peer.stop();
            published = text;
            change();
            await peer.restart();
            await peer.logs(text ? /Got the keys/ : /Cannot get the keys/);
        };
        await peer.logs(/Got the keys/);
        const [name] = readdirSync(join(peer.folder, 'midge.oidc')).filter((one) => one.endsWith('.keys')), path = join(peer.folder, 'midge.oidc', name);
        const edit = (where, from, to) => writeFileSync(where, readFileSync(where, 'utf8').replace(from, to));
        await restart('');
        assert.equal(await verdict(), 'PONG');
        await restart('', () => edit(peer.config, '/keys', '/other'));
        assert.equal(await verdict(), RETRY);
        await restart('', () => (edit(peer.config, '/other', '/keys'), edit(path, /\d+\n/, `${now() - 86400 + 2}\n`)));
        await until(async () => await verdict() === RETRY, 'the end of the day');
        await restart('', () => edit(path, /\d+\n/, `${now()}\n`));
        const nc = await peer.connect({ token: token() });
        published = keySet(new Key('ES256', 'main')); // The issuer is back, and has withdrawn the key.
        await within(nc.closed(), 'the close', 4 * WAIT_MS);
        await restart('');
        assert.notEqual(await verdict(), 'PONG');
        await site.stop();
        return peer;
    },

    async 'the log does not show the token in a leaf node\'s URL'() {
        const hub = await Peer.start(`leafnodes { listen: "127.0.0.1:-1" }\n${oidc()}`), text = token();
        const leaf = await Peer.start(`leafnodes { remotes: [{ url: "nats://${text}@${await hub.addressOf('leafnode connections')}" }] }`);
        await hub.logs(/authentication error - Token "\[REDACTED\]"/);
        await leaf.close();
        assert.ok(!hub.output.includes(text.slice(0, 40)), hub.output);
        return hub;
    },

    async 'token_file goes only to the configured origin'() {
        const seen = [];
        const far = await Site.start((request, response) => (seen.push(request.headers.authorization), response.writeHead(401).end()));
        const home = await Site.start((request, response) => response.writeHead(request.headers.authorization === 'Bearer secret' ? 200 : 401)
            .end(request.url === '/jwks' ? keySet(key) : JSON.stringify({ issuer: home.url, jwks_uri: `${far.url}/jwks` })));
        const peer = await Peer.start(remote(home.url, `token_file: "${file('bearer', 'secret')}"`));
        await peer.logs(/Got the keys/);
        assert.deepEqual(seen, [undefined]);
        await Promise.all([far.stop(), home.stop()]);
        return peer;
    },

    async 'bad tokens are refused'() {
        const keys = ALGORITHMS.map((alg) => new Key(alg, alg));
        const [rsa] = keys;
        const [foreign, weak, leaked] = [new Key('ES256', 'main'), new Key('RS256', 'weak', 1024), new Key('EdDSA', 'leaked')];
        const bait = await Site.start((_, response) => response.end(keySet(foreign)));
        const set = keySet(key, ...keys, weak, leaked.privateJwk, { ...rsa.jwk, kid: 'enc', use: 'enc' }, { ...rsa.jwk, kid: 'bare', alg: undefined },
            { kty: 'oct', kid: 'oct', k: 'c2VjcmV0' }, 7);
        const peer = await Peer.start(`oidc { issuers: [
            { issuer: "${ISSUER}", audience: [nats, second], jwks_file: "${file('all.json', set)}", rules: [{}] }
            { issuer: other, audience: nats, jwks_file: "${file('other.json', keySet(foreign, rsa))}", algorithms: ES256, clock_skew: "0s"
              token_type: "at+jwt", user_claim: client_id, rules: [{}] } ] }`);
        const other = (more, header = { typ: 'application/AT+JWT' }) => foreign.token(claims({ iss: 'other', client_id: 'c', ...more }), header);
        for (const text of [...keys.map((k) => k.token(claims())), rsa.token(claims(), { kid: 'bare' }), token({ aud: ['x', 'second'] }),
            token({ nbf: now() + 20 }), token({ exp: 1e300 }), keys[3].token(claims(), { kid: undefined }), other()])
            assert.equal(await login(peer.port, { auth_token: text }), 'PONG');
        const unsigned = (header) => `${encode(header)}.${encode(claims())}`;
        const signed = (input) => `${input}.${encode(key.signature(input))}`;
        const hmac = (input) => `${input}.${createHmac('sha256', rsa.publicKey.export({ type: 'spki', format: 'pem' })).update(input).digest('base64url')}`;
        const cases = [
            [`${unsigned({ alg: 'none' })}.`, /algorithm "none"/],
            [unsigned({ alg: 'none' }), /three parts/],
            [`${unsigned({ alg: 'ES256', kid: 'main' })}.${encode(Buffer.alloc(64))}`, /signature is wrong/],
            [hmac(unsigned({ alg: 'HS256', kid: 'RS256' })), /algorithm "HS256"/],
            [foreign.token(claims(), { jwk: foreign.jwk, jku: bait.url, x5u: bait.url }), /signature is wrong/],
            [key.token(claims({ iss: 'other' })), /signature is wrong/],
            [rsa.token(claims({ iss: 'other' })), /algorithm "RS256"/],
            [rsa.token(claims(), {}, 'PS256'), /another algorithm/],
            [rsa.token(claims(), { kid: 'bare' }, 'PS256'), /another algorithm/],
            [rsa.token(claims(), { kid: 'enc' }), /no usable key "enc"/],
            [weak.token(claims()), /no usable key "weak"/],
            [leaked.token(claims()), /no usable key "leaked"/],
            [key.token(claims(), { kid: undefined }), /several keys/],
            [key.token(claims(), { kid: 1 }), /key ID is no string/],
            [key.token(claims(), { crit: ['b64'], b64: true }), /crit/],
            [key.token(`${JSON.stringify(claims()).slice(0, -1)},"iss":"third"}`), /its issuer is "third"/],
            [key.token(`${JSON.stringify(claims())}x`), /no JSON object/],
            [key.token(Buffer.from(JSON.stringify(claims({ name: 'Zoë' })), 'latin1')), /claims are not UTF-8/],
            [signed(`${encode(Buffer.from(JSON.stringify({ alg: key.alg, kid: key.kid, x: 'ë' }), 'latin1'))}.${encode(claims())}`), /header is not UTF-8/],
            [token({ aud: 'account' }), /audience is "account"/],
            [token({ aud: undefined }), /no audience/],
            [token({ exp: undefined }), /no expiry/],
            [token({ exp: `${now() + 600}` }), /exp is no time/],
            [token({ exp: now() }), /expired/],
            [token({ exp: 0 }), /expired/],
            [token({ nbf: now() + 120 }), /becomes valid/],
            [other({ nbf: now() + 20 }), /becomes valid/],
            [other({}, { typ: 'JWT' }), /its type is "JWT"/],
            [other({ client_id: undefined }), /names no user/],
            [token({ sub: 'a\r\nb' }), /control character/],
            [`Bearer ${token()}`, /three parts/],
            [`${token()}\n`, /three parts/],
        ];
        for (const [text, reason] of cases)
            await refuses(peer, text, reason);
        assert.deepEqual(bait.requests, []);
        await bait.stop();
        return peer;
    },

    async 'a token may have 32 KiB, and only CONNECT gets the longer line'() {
        const peer = await startThings({ more: `max_payload: 2KB, no_auth_user: admin\n${oidc()}`, websocket: 'token_cookie: access,' });
        const sized = (size) => {
            for (let pad = Math.floor(size * 3 / 4) - 250; ; pad++) {
                const text = [{}, { a: 1 }].map((header) => key.token(claims({ pad: 'x'.repeat(pad) }), header)).find((t) => t.length === size);
                if (text)
                    return text;
            }
        };
        const [largest, larger] = [sized(32768), sized(32769)];
        for (const nc of [await peer.connect({ token: largest }), await websocket(peer, { token: largest }), await websocket(peer, {}, { cookie: `access=${largest}` })]) {
            assert.equal((await userInfo(nc)).user, 'ada');
            await nc.close();
        }
        await (await device(`mqtt://${peer.mqtt}`, { password: largest })).endAsync();
        await refuses(peer, larger, /longer than 32 KiB/);
        await assert.rejects(device(`mqtt://${peer.mqtt}`, { password: larger }), /Not authorized/);
        await assert.rejects(websocket(peer, {}, { cookie: `access=${token({ aud: 'x' })}` }), /Authorization Violation/);
        const long = `SUB ${'x'.repeat(5000)} 1\r\n`;
        for (const text of [connectLine({ auth_token: sized(40000) }), connectLine({ auth_token: largest }) + long, connectLine({}) + long, long])
            assert.equal(await converse(peer.port, text), 'maximum control line exceeded');
        return peer;
    },

    async 'no listener admits anonymous clients, and none of the other ports takes a token'() {
        const peer = await startThings({ more: `accounts { SYS { users: [{user: sys, password: sys}] } }, system_account: SYS
            leafnodes { listen: "127.0.0.1:-1" }\n${MONITOR}http_user: m, http_password: m\noidc { issuers: [${issuer('{}')}] }` });
        assert.equal(await login(peer.port, {}), REFUSED);
        assert.equal(await converse(peer.port, ''), REFUSED);
        await assert.rejects(websocket(peer, {}, { authorization: `Bearer ${token()}` }), /Authorization Violation/);
        await assert.rejects(device(`mqtt://${peer.mqtt}`, { username: undefined }), /Not authorized/);
        await (await device(`mqtt://${peer.mqtt}`, { password: token() })).endAsync();
        const leaf = Number((await peer.addressOf('leafnode connections')).split(':')[1]);
        for (const said of [{}, { auth_token: token() }, { user: 'ada', pass: token() }])
            assert.equal(await login(leaf, { name: 'leaf', ...said }), REFUSED);
        const monitor = `http://${/Starting http monitor on (\S+)/.exec(peer.output)[1]}/varz`;
        assert.equal((await fetch(monitor, { headers: { authorization: `Bearer ${token()}` } })).status, 401);
        return peer;
    },

    async 'a failed token reaches neither the callout, nor no_auth_user, nor a user without a password'() {
        const callout = load('@nats-io/nkeys').createAccount().getPublicKey();
        const peer = await Peer.start(`accounts { APP { users: [{user: auth, password: auth}, {user: open}] } }, no_auth_user: open
            authorization { timeout: 0.3, auth_callout { issuer: ${callout}, account: APP, auth_users: [auth, open] } }
            oidc { issuers: [${issuer('{ match { sub: ada }, account: APP }')}] }`);
        const service = await peer.connect({ user: 'auth', pass: 'auth' });
        const requests = service.subscribe('$SYS.REQ.USER.AUTH');
        await service.flush();
        const nc = await peer.connect({ token: token() });
        const denied = status(nc, 'error');
        nc.publish('$SYS.REQ.USER.AUTH');
        assert.match(`${(await within(denied, 'the violation')).error}`, /Permissions Violation/);
        const cut = token().split('.').slice(0, 2).join('.');
        const stale = token({ exp: 1 });
        for (const bad of [token({ sub: 'eve' }), stale, `${token()}A`, cut.slice(0, -3), `${cut}==.`]) {
            for (const said of [{ auth_token: bad }, { user: 'x', pass: bad }, { user: 'open', auth_token: bad }, { jwt: bad }, { user: bad },
                { user: 'auth', pass: 'auth', auth_token: bad }])
                assert.equal(await login(peer.port, said), bad === stale ? EXPIRED : REFUSED, JSON.stringify(said));
        }
        assert.equal(await login(peer.port, {}), 'PONG');
        const foreign = token({ iss: 'https://elsewhere.invalid' });
        assert.equal(await login(peer.port, { auth_token: foreign }), REFUSED);
        const first = JSON.parse(Buffer.from((await next(requests)).string().split('.')[1], 'base64url'));
        assert.equal(first.nats.connect_opts.auth_token, foreign);
        await Promise.all([nc.close(), service.close()]);
        return peer;
    },

    async 'a listener with verify_and_map takes no token'() {
        const peer = await Peer.start(`tls { cert_file: "${certs}/server.pem", key_file: "${certs}/server-key.pem", ca_file: "${certs}/ca.pem", verify_and_map: true }\n${oidc()}`);
        const tls = { caFile: `${certs}/ca.pem`, certFile: `${certs}/client.pem`, keyFile: `${certs}/client-key.pem` };
        await assert.rejects(peer.connect({ tls, token: token() }), /Authorization Violation/);
        await peer.logs(/OIDC token refused: this listener has verify_and_map/);
        return peer;
    },

    async 'a reload to a silent source of keys ends connections at once, and lets them retry'() {
        const site = await Site.start((request, response) => request.url === '/keys' && response.end(keySet(key)));
        const peer = await Peer.start(remote(ISSUER, `jwks_url: "${site.url}/keys"`));
        await until(async () => await login(peer.port, { auth_token: token() }) === 'PONG', 'the keys');
        const nc = await peer.connect({ token: token(), reconnect: false });
        const raw = createConnection(peer.port, '127.0.0.1');
        const rawClosed = once(raw, 'close');
        let received = '';
        raw.on('data', (bytes) => received += bytes).write(`CONNECT ${JSON.stringify({ auth_token: token() })}\r\nPING\r\n`);
        await until(() => received.includes('PONG'), 'the raw login');
        await reload(peer, '/keys', '/silent');
        await within(nc.closed(), 'the end of the connection');
        await within(rawClosed, 'the end of the raw connection');
        // nats.go and libnats never reconnect after an error that they do not know, once they are logged in.
        assert.doesNotMatch(received, /-ERR/);
        await peer.logs(/OIDC token cannot be checked now/);
        assert.doesNotMatch(peer.output, /OIDC token refused/);
        await site.stop();
        await peer.stop();
    },

    async 'a reload applies changed rules, keys and issuers to open connections'() {
        const peer = await startThings({ more: oidc(`
            { match { sub: mover }, account: APP }
            { match { sub: leaver }, account: APP }
            { account: APP, permissions { subscribe: [a, b] } }`).replace('{user: admin', '{user: ada, password: unused}, {user: admin') });
        const [stays, mover, leaver] = await Promise.all(['ada', 'mover', 'leaver'].map((sub) => peer.connect({ token: token({ sub }) })));
        const client = await device(`mqtt://${peer.mqtt}`, { password: token() });
        const kept = stays.subscribe('a');
        const lost = new Promise((done) => stays.subscribe('b', { callback: done }));
        await stays.flush();
        await reload(peer, '[a, b]', 'a');
        assert.match(`${await within(lost, 'the violation')}`, /Permissions Violation for Subscription to "b"/);
        await reload(peer, 'mover }, account: APP', 'mover }, account: OTHER');
        await within(mover.closed(), 'the close of a user of another account');
        await reload(peer, '{ match { sub: leaver }, account: APP }\n            { account', '{ match { sub: ada }, account');
        assert.match(`${await within(leaver.closed(), 'the close of a user without a rule')}`, /Authorization Violation/);
        const publisher = await admin(peer);
        publisher.publish('a');
        await next(kept);
        assert.ok(client.connected);

        const second = new Key('EdDSA', 'second');
        file('keys.json', keySet(key, second));
        await until(async () => await login(peer.port, { auth_token: second.token(claims()) }) === 'PONG', 'the new key');
        const last = await peer.connect({ token: second.token(claims()) });
        const closed = new Promise((done) => client.once('close', done));
        file('keys.json', keySet(second));
        await reload(peer, '', '');
        await within(Promise.all([stays.closed(), closed]), 'the close of the users of a withdrawn key');
        await last.flush();
        await reload(peer, /oidc \{[^]*\] \}\] \}\n/, '');
        await within(last.closed(), 'the close of a user whose name a configured user has too');
        await peer.logs(/its issuer is no longer configured/);
        await publisher.close();
        return peer;
    },

    async 'a reload keeps the retained message of a token\'s user who has the name of a configured one'() {
        const peer = await startThings({ more: oidc('{ account: APP }')
            .replace('{user: admin', '{user: ada, password: unused, permissions { publish: a }}, {user: admin') });
        const login = { username: 'ada', password: token() };
        const client = await device(`mqtt://${peer.mqtt}`, login);
        await client.publishAsync('state', 'kept', { qos: 1, retain: true });
        await reload(peer, 'publish: a', 'publish: b');
        const first = once(client, 'message');
        await client.subscribeAsync('state');
        await client.publishAsync('state', 'later');
        assert.equal(`${(await within(first, 'a message'))[1]}`, 'kept');
        await client.endAsync();
        return peer;
    },

    async 'a delayed will is discarded after its rule has changed'() {
        const peer = await startThings({ more: oidc('{ match { sub: kept }, account: APP }, { account: APP, permissions { publish: "will.*" } }') });
        const nc = await admin(peer);
        const wills = nc.subscribe('will.*');
        await nc.flush();
        const clients = await Promise.all(['kept', 'dropped'].map((sub) => device(`mqtt://${peer.mqtt}`, {
            clientId: sub, password: token({ sub }), protocolVersion: 5, properties: { sessionExpiryInterval: 60 },
            will: { topic: `will/${sub}`, payload: 'x', properties: { willDelayInterval: 3 } } })));
        clients.forEach((client) => client.stream.destroy());
        await peer.logs(/Client connection closed[^]*mid:.*Client connection closed[^]*mid:.*Client connection closed/);
        await reload(peer, '"will.*"', 'other');
        assert.equal((await next(wills)).subject, 'will.kept');
        await peer.logs(/a will is discarded: the OIDC rule/);
        await nc.close();
        return peer;
    },

    async 'the connections of one user share its rate limit'() {
        const peer = await Peer.start(MONITOR + oidc('{ account: APP, rate_limit { msgs: 1, burst: 2 } }'));
        const clients = await Promise.all(['ada', 'ada', 'bob'].map((sub) => peer.connect({ token: token({ sub }), name: sub })));
        for (const nc of clients) {
            nc.publish('a');
            nc.publish('a');
            await nc.flush();
        }
        assert.match(await page(peer, 'metrics'), /^gnatsd_accstatz_rate_limit_waits\{.*account="APP".*\} [12]$/m);
        await Promise.all(clients.map((nc) => nc.close()));
        return peer;
    },

    async 'no log, trace, endpoint or event shows a token'() {
        const peer = await startThings({ more: `trace: true\n${MONITOR}system_account: SYS\n${oidc().replace('OTHER {', 'SYS { users: [{user: sys, password: sys}] }, OTHER {')}` });
        const system = await peer.connect({ user: 'sys', pass: 'sys' });
        let shown = '';
        system.subscribe('$SYS.>', { callback: (_, message) => (shown += message.string()) });
        await system.flush();
        const texts = [token(), token({ aud: 'x' })];
        for (const [i, text] of texts.entries()) {
            for (const said of [{ auth_token: text }, { user: 'admin', pass: text }, { jwt: text }, { user: text }])
                assert.equal(await login(peer.port, said), ['PONG', REFUSED][i]);
            await converse(peer.port, `CONNECT {"auth_\\u0074oken":"${text}"}\r\n`);
            for (const options of [{ password: text }, { username: text }])
                await device(`mqtt://${peer.mqtt}`, options).then((client) => client.endAsync(), (error) => assert.ok(i === 1, error));
        }
        const nc = await peer.connect({ user: 'admin', pass: texts[0] });
        const connz = await page(peer, 'connz?auth=1');
        assert.deepEqual(JSON.parse(connz).connections.map((c) => c.authorized_user).filter((user) => user === 'admin'), []);
        assert.match(connz, /"authorized_user": "ada"/);
        await system.flush();
        assert.match(shown, /client_connect.*"user":"ada"/);
        shown += connz + await page(peer, 'connz?auth=1&state=closed') + await page(peer, 'varz') + JSON.stringify(await userInfo(nc));
        await Promise.all([nc.close(), system.close()]);
        await peer.stop();
        assert.match(peer.output, /\[TRC\].*CONNECT/);
        for (const part of texts.flatMap((text) => text.split('.').slice(1)))
            assert.ok(!`${shown}${peer.output}`.includes(part.slice(0, 24)));
        return peer;
    },

    async 'unknown key IDs cause a bounded number of fetches, and hold up no other login'() {
        const site = await Site.start((_, response) => response.end(keySet(key)));
        const peer = await Peer.start(remote(ISSUER, `jwks_url: "${site.url}/keys"`));
        assert.equal(await login(peer.port, { auth_token: token() }), 'PONG');
        const began = Date.now();
        const unknown = (i) => login(peer.port, { user: `${i}`, auth_token: key.token(claims(), { kid: `${i}` }) });
        assert.equal(await unknown(0), REFUSED);
        for (const reply of await Promise.all(Array.from({ length: 200 }, (_, i) => unknown(i))))
            assert.ok(reply === RETRY || reply === REFUSED);
        assert.ok(site.requests.length <= 2 + (Date.now() - began) / 10000, `${site.requests.length} fetches`);
        site.handle = () => {}; // The issuer hangs.
        const asked = site.requests.length;
        await reload(peer, '', '');
        await until(() => site.requests.length > asked, 'a fetch');
        assert.deepEqual(await Promise.all([unknown(1), login(peer.port, { auth_token: token() })]), [RETRY, 'PONG']);
        await peer.close(); // The stop cancels the fetch.
        await site.stop();
    },

    async 'keys come only over verified HTTPS from the configured issuer'() {
        let document;
        let keys = keySet(key);
        const site = await Site.start((request, response) => {
            if (request.headers.authorization !== 'Bearer reader')
                response.writeHead(403).end();
            else if (request.url === '/moved')
                response.writeHead(302, { location: '/keys' }).end();
            else
                response.end(request.url === '/keys' ? keys : JSON.stringify({ issuer: `${site.url}/`, jwks_uri: `${site.url}/keys`, ...document }));
        }, true);
        const plain = await Site.start((_, response) => response.end(keys));
        const good = `ca_file: "${certs}/ca.pem", token_file: "${file('reader', 'reader\n')}"`;
        const text = token({ iss: `${site.url}/` });
        const check = async (more, reason) => {
            const result = await command(['token', 'check', '-c', file('check.conf', remote(`${site.url}/`, more))], text);
            assert.match(result.text, reason);
            assert.equal(result.code, 3);
        };
        await check(good.replace('ca.pem', 'other-ca.pem'), /certificate/);
        await check(good.replace(/ca_file.*?,/, ''), /certificate/);
        await check(good.replace(/, token_file.*/, ''), /403/);
        await check(`${good}, jwks_url: "${site.url}/moved"`, /redirects/);
        document = { issuer: site.url };
        await check(`${good}, discovery_url: "${site.url}/elsewhere?appid=1"`, /names the issuer/);
        document = { jwks_uri: plain.url };
        await check(good, /no https URL/);
        document = {};
        keys = keySet(key).padEnd((1 << 20) + 1);
        await check(good, /too long/);
        assert.deepEqual(plain.requests, []);

        keys = keySet(key).padEnd(1 << 20);
        const peer = await Peer.start(remote(`${site.url}/`, `${good}, refresh: "1s"`));
        await peer.logs(/Got the keys/);
        assert.deepEqual(site.requests.slice(-2), ['/.well-known/openid-configuration', '/keys']);
        keys = '<html>';
        await peer.logs(/no JSON object with a list "keys". Its known keys stay in use/);
        assert.equal(await login(peer.port, { auth_token: text }), 'PONG');
        keys = keySet();
        await until(async () => await login(peer.port, { auth_token: text }) !== 'PONG', 'the withdrawal of the key');
        await Promise.all([site.stop(), plain.stop()]);
        return peer;
    },

    async 'token check prints the rule and the rights, or the reason'() {
        const config = file('check.conf', oidc(`{ match { groups: admins }, account: OTHER }
            { match { ns: "*" }, account: APP, permissions { publish { allow: "orders.{{ns}}.>", deny: x } } }`,
        'console { client_id: console, scopes: [openid] }'));
        const check = (text) => command(['token', 'check', '-c', config], `${text}\n`);
        const accepted = await check(token({ ns: 'shop', groups: ['dev'] }));
        assert.equal(accepted.code, 0, accepted.text);
        for (const line of [/User: +ada/, /Rule 1: +needs groups to be "admins", but it is "dev"/, /Rule 2: +matches/, /Account: +APP/,
            /May publish: +orders\.shop\.>/, /May not publish: +x/, /May subscribe: +everything/])
            assert.match(accepted.text, line);
        for (const [text, reason] of [[token(), /Rule 2: +needs ns to be "\*", but it is missing[^]*no rule matches/], [token({ ns: 'a.b' }), /has a dot/],
            [token({ iss: `${ISSUER}/` }), /its issuer is "https:\/\/issuer.invalid\/"/], [token({ exp: 1 }), /expired/], ['opaque', /no JWT/]]) {
            const refused = await check(text);
            assert.equal(refused.code, 1);
            assert.match(refused.text, reason);
        }
    },

    async 'the commands read --token-file at each connect'() {
        const peer = await Peer.start(oidc());
        const path = file('token', `${token({ exp: now() + 3 })}\n`);
        const args = ['--server', `127.0.0.1:${peer.port}`, '--no-context', '--token-file', path];
        const child = spawn(midge, ['sub', 'news', '--count', '1', ...args]);
        Peer.alive.add(child);
        let output = '';
        child.stdout.on('data', (bytes) => (output += bytes));
        const ended = once(child, 'close');
        await once(child.stderr, 'data');
        file('token', token());
        await peer.logs(/User Authentication Expired/);
        await until(async () => (await command(['pub', 'news', 'again', ...args])).code === 0 && output.includes('again'), 'the message');
        assert.deepEqual(await within(ended, 'the end of the command'), [0, null]);
        return peer;
    },

    async 'a wrong configuration is refused'() {
        const subjects = (text) => oidc(`{ account: APP, permissions { ${text} } }`);
        const operator = load('@nats-io/nkeys').createOperator().getPublicKey();
        const cases = [
            [`trusted: ${operator}\noidc { issuers: [${issuer('{}')}] }`, /operator mode/],
            ['oidc {}', /a list `issuers`/],
            ['oidc { issuers: [] }', /at least one/],
            [oidc().replace('audience: nats,', ''), /needs an audience/],
            [oidc().replace('audience: nats', 'audience: ""'), /not empty/],
            [oidc(''), /at least one/],
            [oidc('{}'), /needs an account/],
            [oidc('{account: NONE}'), /not defined/],
            [oidc('{account: APP, permisions {}}'), /unknown field/],
            [oidc('{account: APP, match { groups: [] }}'), /is empty/],
            [oidc('{account: APP, match { groups: staff, groups: oncall }}'), /groups is given twice/],
            [oidc('{account: APP, match { groups: staff }, match { team: a }}'), /match is given twice/],
            [oidc('{account: APP, Match { groups: staff }, match { team: a }}'), /match is given twice/],
            [subjects('publish { Deny: a, deny: b }'), /deny is given twice/],
            [subjects('publish { deny: a, deny: b }'), /deny is given twice/],
            [subjects('publish { deny: a }, pub: b'), /pub is given twice in one block, also as publish/],
            [oidc('{account: APP, connection_types: MQTT, allowed_connection_types: STANDARD}'), /given twice/],
            [oidc('{account: APP, connection_types: LEAFNODE}'), /no leaf nodes/],
            [oidc('{account: APP, connection_types: []}'), /needs a connection type/],
            [oidc(undefined, 'algorithms: HS256'), /not "HS256"/],
            [oidc(undefined, 'refresh: "0s"'), /refresh must be/],
            [oidc(undefined, 'console {}'), /client_id/],
            [oidc().replace('keys.json', 'none.json'), /jwks_file/],
            [oidc().replace(/"[^"]*keys.json"/, `"${file('big.json', keySet(key).padEnd((1 << 20) + 1))}"`), /jwks_file/],
            [`oidc { issuers: [${issuer('{}')}, ${issuer('{}')}] }`, /listed twice/],
            [subjects('publish: "a.{{x}}-{{y}}"'), /only one claim/],
            [subjects('subscribe { deny: "a.{{ x}}" }'), /without spaces/],
            [subjects('publish { deny: "a.{{x}" }'), /without spaces/],
            [remote('http://issuer.invalid'), /https URL/],
            [remote(ISSUER, 'jwks_url: "http://127.0.0.1.invalid/keys"'), /only to a loopback/],
        ];
        const test = (text) => spawnSync(midge, ['-t', '-c', file('test.conf', text)], { encoding: 'utf8' });
        for (const [text, reason] of cases) {
            const result = test(text);
            assert.equal(result.status, 1, text);
            assert.match(result.stderr, reason);
        }
        assert.equal(test('oidc: name\nserver_name: $oidc').status, 0);
    },
};

expectWarnings({
    '*': [PLAINTEXT, PLAIN_WEBSOCKET, TLS_PROBE],
    'a user cannot answer its own request on a subject of others': [VIOLATION],
    'oidc-provider admits nats.js and MQTT.js, through a rotation and an outage': [VIOLATION, /OIDC token refused/, LOGIN_REFUSED,
        /Cannot get the keys of the OIDC issuer/, /OIDC token cannot be checked now/, /^Problem oidc_issuer_failing:/],
    'clients reconnect with a new token when theirs expires': [/OIDC token refused/, LOGIN_REFUSED],
    'the first rule that matches decides': [/OIDC token refused/, LOGIN_REFUSED],
    'an unsafe claim in a subject refuses the login, also in a deny list': [/OIDC token refused/, LOGIN_REFUSED],
    'grants take claims, rules add up, and the commands find their inbox': [VIOLATION],
    'the longer algorithms, SPIFFE bundles and access tokens without an audience work': [/OIDC token refused/, LOGIN_REFUSED],
    'a match compares unquoted values as they are written': [/OIDC token refused/, LOGIN_REFUSED],
    'an expired token is retried, named and counted, and overrides no password': [/OIDC token refused/, LOGIN_REFUSED, /Too many errors/],
    'saved keys serve after a restart while the same source fails, for a day': [/OIDC token (refused|cannot be checked now)/, LOGIN_REFUSED,
        /^Problem oidc_issuer_failing:/, /The saved keys .* are a day old/, /Too many errors/],
    'the log does not show the token in a leaf node\'s URL': [LOGIN_REFUSED, /Authorization Violation/],
    'bad tokens are refused': [/OIDC token refused/, LOGIN_REFUSED],
    'a token may have 32 KiB, and only CONNECT gets the longer line': [/OIDC token refused/, LOGIN_REFUSED,
        /maximum control line exceeded/],
    'no listener admits anonymous clients, and none of the other ports takes a token': [LOGIN_REFUSED,
        /Monitoring refused a request with a wrong user or password/],
    'a failed token reaches neither the callout, nor no_auth_user, nor a user without a password': [VIOLATION, /OIDC token refused/,
        LOGIN_REFUSED],
    'a listener with verify_and_map takes no token': [/OIDC token refused/, LOGIN_REFUSED],
    'a reload to a silent source of keys ends connections at once, and lets them retry': [/OIDC token cannot be checked now/,
        /Cannot get the keys of the OIDC issuer/, /^Problem oidc_issuer_failing:/],
    'a reload applies changed rules, keys and issuers to open connections': [/OIDC token refused/, LOGIN_REFUSED],
    'a delayed will is discarded after its rule has changed': [/a will is discarded/],
    'no log, trace, endpoint or event shows a token': [/OIDC token refused/, LOGIN_REFUSED],
    'unknown key IDs cause a bounded number of fetches, and hold up no other login': [/OIDC token refused/, LOGIN_REFUSED,
        /OIDC token cannot be checked now/],
    'keys come only over verified HTTPS from the configured issuer': [/Cannot get the keys of the OIDC issuer/, /OIDC token refused/,
        LOGIN_REFUSED, /^Problem oidc_issuer_failing:/],
});

await runAll(Object.fromEntries(Object.entries(tests).filter(([name]) => name.includes(process.argv[2] ?? ''))));
