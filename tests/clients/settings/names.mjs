// names.mjs [SEEDS [FIRST]]: draws the names that people choose (docs/errors.md), and takes them through system requests, a
// crash, a repair, a purge, a cluster and MQTT.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { WAIT_MS, load, next, runAll, within } from '../peer.mjs';
import { expectWarnings, PLAINTEXT } from '../warnings.mjs';
import { Random, Server, api, must, seeds, until } from './world.mjs';

const mqtt = load('mqtt');

const NAMES = [
    'shop.example.org', 'db-2.db.staging.svc', '192.0.2.9', 'first.last+tag@example.org', 'end.', 'two..dots', '.profile',
    'Ström', 'P&L', 'x<y', '大阪', '🐝', 'no\u00a0break', '"inch"', "d'Arc", 'DOMAIN\\user', 'urn:site:7', 'a=b,c', '50%', '%d%s', '%2A.',
    '$price', '{{x}}', '[b]', '#1?', '-x', '42', 'false', '*', '>', 'a.*', 'a*', 'PING', 'API',
    'org', 'org/eu', 'org/eu/north', 'lone/child', 'slash/', '/rooted', './here', '../beside', 'dept/streams', 'a/b/c/d/e/f/g/h/i',
    'adopt', 'msgs', '_js_', 'jetstream', 'Big Corp', 'tab\there', 'w'.repeat(255), 'ü'.repeat(127),
];
const LONG = ['d'.repeat(63), 'd'.repeat(64), 'l'.repeat(1000)];
const hasWhitespace = (name) => /[ \t]/.test(name);
const isToken = (name) => !/[ \t.*>]/.test(name);
const fitsStream = (name) => isToken(name) && !/[/\\]/.test(name);

// Returns the name as it stands in a subject of the system account.
function inSubject(name) {
    const fits = name !== 'PING' && !hasWhitespace(name) && name.split('.').every((token) => !['', '*', '>'].includes(token));
    return fits ? name : name.replace(/[ \t.*>%]|^P(?=ING$)/g, (c) => `%${c.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`);
}

// Each tenant has its own number of messages, so that a mix-up shows.
function tenantsOf(random, names) {
    return names.map((account, i) => ({
        account, user: `${i}${random.pick(NAMES)}`, messages: i + 1,
        stream: random.pick(NAMES.filter(fitsStream)), consumer: random.pick(NAMES.filter(fitsStream)),
    }));
}

function configOf(system, tenants, limits) {
    const accounts = Object.fromEntries(tenants.map((t) => [t.account, { jetstream: true, limits, users: [{ user: t.user, password: 'p' }] }]));
    return { jetstream: {}, system_account: system, accounts: { ...accounts, [system]: { users: [{ user: 'sys', password: 'p' }] } } };
}

// After a refusal, nats.js 3.5 would try the other members for ever, because each INFO names them again.
async function as(server, user, work) {
    const nc = await server.connect({ user, pass: 'p', ignoreClusterUpdates: true });
    try {
        return await work(nc);
    } finally {
        await nc.close();
    }
}

const ask = async (nc, subject, body = '') => (await nc.request(subject, body, { timeout: WAIT_MS })).json();

async function fill(nc, t) {
    await must(nc, `STREAM.CREATE.${t.stream}`, { name: t.stream, subjects: ['in'] });
    await must(nc, `CONSUMER.CREATE.${t.stream}.${t.consumer}`, { stream_name: t.stream, config: { durable_name: t.consumer, ack_policy: 'explicit' } });
    for (let i = 0; i < t.messages; i++)
        assert.equal((await ask(nc, 'in', 'x')).seq, i + 1);
}

async function checkStreams(server, tenants) {
    await server.healthy();
    for (const t of tenants) {
        const info = await as(server, t.user, (nc) => api(nc, `CONSUMER.INFO.${t.stream}.${t.consumer}`));
        assert.equal(info.num_pending, t.messages, `${t.account}: ${JSON.stringify(info)}`);
    }
}

async function checkSystemRequests(server, system, t) {
    const events = system.subscribe(`$SYS.ACCOUNT.${inSubject(t.account)}.CONNECT`, { max: 1 });
    await system.flush();
    await as(server, t.user, async (nc) => {
        assert.equal((await next(events)).json().client.acc, t.account);
        assert.equal((await ask(nc, '$SYS.REQ.USER.INFO')).data.account, t.account);
        assert.deepEqual((await ask(nc, '$SYS.REQ.ACCOUNT.PING.STATZ')).data.account_statz.map((row) => row.acc), [t.account]);
        for (const [from, subject] of [[nc, 'PING'], [system, inSubject(t.account)]]) {
            const { connections } = (await ask(from, `$SYS.REQ.ACCOUNT.${subject}.CONNZ`)).data;
            assert.deepEqual(connections.map((c) => c.cid), [nc.info.client_id], t.account);
        }
        await fill(nc, t);
    });
}

async function oneServer(seed) {
    const random = new Random(seed), [system, ...names] = random.shuffled(NAMES), server = await Server.make();
    let tenants = tenantsOf(random, names);
    const config = configOf(system, tenants);
    await server.run(config);
    await as(server, 'sys', async (nc) => {
        for (const t of tenants)
            await checkSystemRequests(server, nc, t);
    });
    for (const path of ['metrics', 'jsz?accounts=1&consumers=1', 'accstatz?unused=1', 'connz?state=all&auth=1'])
        assert.equal((await server.page(path)).status, 200);
    await server.stop('SIGKILL');

    // The rest runs on a repaired copy, which must have everything.
    const listing = server.command('store', 'ls', server.store), copy = join(server.folder, 'copy');
    assert.deepEqual(names.filter((name) => !hasWhitespace(name) && /^[ -~]+$/.test(name) && !listing.text.includes(name)), []);
    const repair = server.command('store', 'repair', server.store, copy);
    assert.equal(repair.status, 0, repair.text);
    server.store = copy;
    await server.run(config);
    await checkStreams(server, tenants);

    const purged = random.shuffled(tenants).filter((t, i) => fitsStream(t.account) && (i % 2 === 0 || t.account === 'org'));
    await as(server, 'sys', async (nc) => {
        for (const t of purged)
            await must(nc, `ACCOUNT.PURGE.${t.account}`);
    });
    await server.stop();
    await server.run(config);
    for (const t of purged)
        assert.equal((await as(server, t.user, (nc) => must(nc, 'STREAM.NAMES'))).total, 0);
    tenants = tenants.filter((t) => !purged.includes(t));
    await checkStreams(server, tenants);

    // The health check names an account that has left the configuration and still has streams.
    for (const gone of tenants.filter((t) => t.account.includes('/')).slice(0, 3)) {
        await server.stop();
        await server.run(configOf(system, tenants.filter((t) => t !== gone)));
        const health = await server.page('healthz');
        assert.ok(health.status !== 200 && health.json.error.includes(gone.account), `${gone.account}: ${health.text}`);
    }
    return server;
}

async function checkConnectionLimit(servers, t) {
    const open = await Promise.all(servers.slice(0, 2).map((server) => server.connect({ user: t.user, pass: 'p' })));
    const isRefused = () => as(servers[2], t.user, (nc) => nc.flush()).then(() => false, () => true);
    await until(isRefused, `the connection limit of ${t.account}`);
    await Promise.all(open.map((nc) => nc.close()));
}

// A single server grows into a cluster. The first seed takes every account name, and the others a few.
async function cluster(seed) {
    const random = new Random(seed), usable = NAMES.filter((name) => !hasWhitespace(name));
    const [system, ...names] = random.shuffled(usable).slice(0, seed === 1 ? undefined : 8), tenants = tenantsOf(random, names);
    const servers = await Promise.all([0, 1, 2].map(() => Server.make()));
    const name = random.pick([...usable, ...LONG]), prefix = random.pick([...usable, ...LONG]), domain = random.pick(NAMES.filter(isToken));
    const configFor = (i, clustered, limits) => ({
        ...configOf(system, tenants, limits), server_name: `${prefix}${i}`, server_tags: [`Zone:Ö${i}`], jetstream: { domain },
        cluster: clustered ? { name, listen: servers[i].address('route'), routes: servers.map((s) => `nats://${s.address('route')}`) } : undefined,
    });
    await servers[0].run(configFor(0, false));
    for (const t of tenants)
        await as(servers[0], t.user, (nc) => fill(nc, t));
    await servers[0].stop();
    await Promise.all(servers.map((server, i) => server.run(configFor(i, true))));
    await Promise.all(servers.map((server) => server.healthy()));
    await checkStreams(servers[1], tenants);
    for (const t of tenants) {
        for (const server of servers)
            assert.deepEqual((await as(server, t.user, (nc) => must(nc, 'STREAM.LIST'))).streams.map((s) => s.state.messages), [t.messages], t.account);
    }

    await as(servers[0], tenants[0].user, async (nc) => {
        const placed = await must(nc, 'STREAM.CREATE.placed', { name: 'placed', placement: { tags: ['zONE:ö2'] } });
        assert.equal(placed.cluster.leader, `${prefix}2`);
    });
    for (const [i, server] of servers.entries()) {
        await as(server, 'sys', async (nc) => {
            assert.equal((await ask(nc, '$SYS.REQ.SERVER.PING.VARZ', '{"tags":["ZONE:Ö1"]}')).server.name, `${prefix}1`);
            await server.reload(configFor(i, true, { max_connections: 2 }), nc);
        });
    }
    for (const t of tenants)
        await checkConnectionLimit(servers, t);
    await Promise.all(servers.map((server) => server.close()));
}

async function device(server, clientId) {
    const client = mqtt.connect(`mqtt://${server.address('mqtt')}`, { clientId, clean: false, reconnectPeriod: 0 });
    await within(once(client, 'connect'), 'CONNACK');
    return client;
}

async function mqttDomains(seed) {
    const random = new Random(seed);
    for (const domain of [...LONG, '"inch"', 'DOMAIN\\user', random.pick(NAMES.filter(isToken))]) {
        const server = await Server.make(), id = random.pick(NAMES.filter((name) => !hasWhitespace(name)));
        const config = { server_name: 'broker', jetstream: { domain }, mqtt: { listen: server.address('mqtt') } };
        await server.run(config);
        await server.logs(/Server is ready/);
        const reader = await device(server, id), writer = await device(server, 'writer');
        await reader.subscribeAsync('t', { qos: 2 });
        await reader.endAsync();
        for (const payload of ['one', 'two'])
            await within(writer.publishAsync('t', payload, { qos: 2 }), 'PUBCOMP');
        await writer.endAsync();
        await server.stop();
        await server.run(config);
        await server.logs(/Server is ready/);
        const got = [], again = mqtt.connect(`mqtt://${server.address('mqtt')}`, { clientId: id, clean: false, reconnectPeriod: 0 });
        again.on('message', (topic, payload) => got.push(`${payload}`));
        await until(() => got.length === 2, `the messages in the domain ${domain}`);
        assert.deepEqual(got, ['one', 'two']);
        await again.endAsync();
        await server.close();
    }
}

const withStreams = (...names) => ({ jetstream: {}, accounts: Object.fromEntries(names.map((name) => [name, { jetstream: true }])) });

const tests = {
    async '-t refuses the names that would lose data, and warns of those that need a single server'() {
        const server = await Server.make();
        for (const names of [['a', 'a/'], ['a/b', 'a//b'], ['a', 'a/streams'], ['x', '../jetstream/x'], ['.', 'streams'], ['.snap-staging'], ['midge.lock']]) {
            const { status, text } = server.check(withStreams(...names));
            assert.ok(status === 1 && text.includes(`"${names.at(-1)}"`), text);
        }
        assert.equal(server.check({ jetstream: {}, accounts: { a: { jetstream: true }, 'a/': {} } }).status, 0);
        for (const [config, warning] of [[withStreams('Big Corp'), /"Big Corp" has whitespace/], [{ server_name: 'n'.repeat(1024) }, /longer than 1,023/]]) {
            const { status, text } = server.check(config);
            assert.ok(status === 0 && warning.test(text), text);
        }
        assert.doesNotMatch(server.check(withStreams(...NAMES.filter((name) => !hasWhitespace(name)))).text, /name of/);
        rmSync(server.folder, { recursive: true });
    },

    async 'an account never gets the replies of the one that has its escaped name'() {
        const server = await Server.make();
        await server.run(configOf('SYS', [{ account: 'a.b', user: 'dotted' }, { account: 'a%2Eb', user: 'literal' }]));
        await as(server, 'literal', async (literal) => {
            assert.equal((await ask(literal, '$SYS.REQ.ACCOUNT.PING.CONNZ')).data.connections[0].cid, literal.info.client_id);
            await as(server, 'dotted', (nc) => assert.rejects(ask(nc, '$SYS.REQ.ACCOUNT.PING.CONNZ'), /no responders/));
        });
        return server;
    },

    async 'an account with a space disturbs neither its routes nor the account of its first word'() {
        const servers = [await Server.make(), await Server.make()];
        const { accounts } = configOf('SYS', [{ account: 'Big Corp', user: 'spaced' }, { account: 'Big', user: 'plain' }]);
        for (const server of servers)
            await server.run({ accounts, cluster: { name: 'c', listen: server.address('route'), routes: [`nats://${servers[0].address('route')}`] } });
        const [spacedHere, spacedThere, here, there] = await Promise.all(['spaced', 'plain'].flatMap((user) => servers.map((s) => s.connect({ user, pass: 'p' }))));
        const all = there.subscribe('>');
        there.subscribe('ready', { callback: (_, m) => m.respond('') });
        await until(() => here.request('ready').then(() => true, () => false), 'the route');
        const routes = async () => (await servers[0].page('routez')).json.routes.filter((route) => !route.account).map((route) => route.rid);
        await until(async () => (await routes()).length === 3, 'the pool');
        const before = await routes();
        spacedThere.subscribe('Corp');
        spacedThere.subscribe('work', { queue: 'q' });
        spacedThere.subscribe('gone').unsubscribe();
        await spacedThere.flush();
        await here.request('ready');
        for (const subject of ['Corp', 'work'])
            spacedHere.publish(subject, 'secret');
        await spacedHere.flush();
        here.publish('last');
        for (let m; m?.subject !== 'last';)
            assert.notEqual((m = await next(all)).string(), 'secret');
        assert.deepEqual(await routes(), before);
        await Promise.all([spacedHere, spacedThere, here, there].map((nc) => nc.close()));
        await Promise.all(servers.map((server) => server.close()));
    },

    async 'a configuration in Latin-1 leaves the metrics valid'() {
        const server = await Server.make();
        server.configure({ server_name: 'Köln', ...withStreams('Müller', 'Möller') });
        writeFileSync(server.config, readFileSync(server.config, 'utf8'), 'latin1');
        await server.restart();
        const { text } = await server.page('metrics');
        assert.ok(text.includes('M\\\\xfcller') && text.includes('M\\\\xf6ller'));
        return server;
    },

    async 'with JetStream, no_sys_acc leaves users their system requests'() {
        const server = await Server.make(), accounts = { A: { jetstream: true, users: [{ user: 'a', password: 'p' }] } };
        await server.run({ no_sys_acc: true, jetstream: {}, accounts });
        assert.equal((await as(server, 'a', (nc) => ask(nc, '$SYS.REQ.USER.INFO'))).data.account, 'A');
        return server;
    },
};
for (const seed of seeds(2)) {
    tests[`one server, seed ${seed}`] = () => oneServer(seed);
    tests[`a cluster, seed ${seed}`] = () => cluster(seed);
    tests[`MQTT, seed ${seed}`] = () => mqttDomains(seed);
}

expectWarnings({
    '*': [PLAINTEXT, /does not work across routes and gateways/, /maximum account active connections exceeded/,
        /can not lookup account/, /does not run the stored streams/, /^Problem (account_missing|streams_unserved)/],
});
await runAll(tests);
