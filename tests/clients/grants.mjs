// grants.mjs [PART [SEED]]: grants (docs/grants.md). Each one suffices for its job with nats.js and with midge's commands, on one
// server and on three, and none reaches a neighbour.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { until } from './cluster.mjs';
import { Peer, WAIT_MS, freePort, load, nats, next, runAll, within } from './peer.mjs';
import { expectWarnings, PLAINTEXT, VIOLATION } from './warnings.mjs';

const { jetstream, jetstreamManager } = load('@nats-io/jetstream');
const { Kvm } = load('@nats-io/kv');
const { Objm } = load('@nats-io/obj');
const PATIENT = { timeout: 3 * WAIT_MS }; // The JetStream client writes into its options, so it gets a copy.

const directory = mkdtempSync(join(tmpdir(), 'grants-test-'));
process.on('exit', () => rmSync(directory, { recursive: true }));

let state = Number(process.argv[3] ?? 1);
function pick(list) {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return list[Math.floor(state / 2 ** 32 * list.length)];
}

// ---- one user for each grant ----

const GRANTS = {
    read_stream: 'ORDERS', use_consumer: 'ORDERS.packer', create_consumers: 'ORDERS', manage_stream: 'OWN',
    read_bucket: 'prices', write_bucket: 'prices', manage_bucket: 'own', read_objects: 'files', write_objects: 'files', manage_objects: 'own',
    offer_service: 'billing', call_service: 'billing',
};
const line = ([key, name]) => `${key}: "${name}"`;
const user = (name, permissions) => `{ user: ${name}, password: p, permissions { ${permissions}, inbox: "_INBOX_${name}" } }`;
const USERS = `authorization { timeout: 30, users: [{ user: admin, password: p }
    ${Object.entries(GRANTS).map((grant) => user(grant[0], line(grant) + (grant[0] === 'manage_stream' ? ', subscribe: "own.>"' : ''))).join('\n')}
    ${user('all', `${Object.entries(GRANTS).map(line).join(', ')}, subscribe: "own.>"`)}
    ${user('copier', 'manage_stream: COPY, read_stream: ORDERS, read_bucket: prices, publish: "$KV.prices.mine"')}
    ${user('ops', 'manage_stream: OPS, read_bucket: prices, use_consumer: "JOBS.ops", publish: ["ops.>", "$KV.prices.ops", "$O.files.M.ops"], subscribe: "ops.>", allow_responses: true')}
    ${user('denied', 'write_bucket: prices, publish { deny: "$KV.prices.fixed" }')}
] }`;

const connect = (peer, name) => peer.connect({ user: name, pass: 'p', inboxPrefix: `_INBOX_${name}` });

function midge(args, input = '') {
    return new Promise((done) => {
        const child = execFile(process.env.SERVER_UNDER_TEST, args, { cwd: directory }, (error, out, err) => done({ code: error?.code ?? 0, out, err }));
        child.stdin.on('error', () => {}).end(input);
    });
}

async function succeeds(args, input) {
    const { code, out, err } = await midge(args, input);
    assert.equal(code, 0, `${args.join(' ')}: ${err}`);
    return out;
}

async function start(count, more = '') {
    const routes = [await freePort(), await freePort(), await freePort()];
    const cluster = (i) => `cluster { name: C, listen: "127.0.0.1:${routes[i]}", routes: ${JSON.stringify(routes.map((r) => `nats://127.0.0.1:${r}`))} }`;
    const peers = [];
    for (let i = 0; i < count; i++)
        peers.push(await Peer.start(`server_name: s${i}\njetstream {}\n${USERS}\n${count > 1 ? cluster(i) : ''}\n${more}`));
    const admin = await connect(peers[0], 'admin');
    const [jsm, js] = [await jetstreamManager(admin, { checkAPI: false }), jetstream(admin, { ...PATIENT })];
    const create = (what, make) => until(what, () => make().then(() => true));
    for (const [name, consumer] of [['ORDERS', 'packer'], ['ORDERS', 'other'], ['HR', 'packer']]) {
        await create(name, () => jsm.streams.add({ name, subjects: [name.toLowerCase()], num_replicas: count, allow_direct: true }));
        await create(consumer, () => jsm.consumers.add(name, { durable_name: consumer, ack_policy: 'explicit' }));
    }
    for (let i = 1; i <= 4; i++)
        await Promise.all([js.publish('orders', `order ${i}`), js.publish('hr', 'secret')]);
    for (const [bucket, store, value] of [['prices', 'files', 'one'], ['hr', 'hr', 'secret']]) {
        await create(bucket, async () => (await new Kvm(js).create(bucket, { replicas: count, history: 5 })).put('a', value));
        await create(store, async () => (await new Objm(js).create(store, { replicas: count })).putBlob({ name: 'a' }, Buffer.from(value)));
    }
    const close = async () => {
        await admin.close();
        for (const peer of peers.slice(1))
            await peer.close();
        return peers[0];
    };
    return { peers, admin, jsm, close };
}

// ---- the jobs ----

async function first(iterable) {
    for await (const item of await iterable)
        return item;
}

const text = (bytes) => Buffer.from(bytes).toString();

// Each gets its user's JetStream client and manager, a function that runs a command as that user, and the number of servers.
const jobs = {
    async read_stream({ jsm, run }) {
        assert.equal((await jsm.streams.getMessage('ORDERS', { seq: 1 })).string(), 'order 1');
        await until('a direct get', async () => (await jsm.direct.getMessage('ORDERS', { last_by_subj: 'orders' }))?.string() === 'order 4');
        assert.match(await run('stream', 'get', 'ORDERS', '2'), /order 2/);
        assert.match(await run('stream', 'info', 'ORDERS'), /orders/);
        assert.deepEqual((await run('stream', 'ls')).match(/^(ORDERS|HR)/gm), ['ORDERS']);
    },
    async use_consumer({ js, run }) {
        const message = await (await js.consumers.get('ORDERS', 'packer')).next();
        assert.equal(message.string(), 'order 1');
        assert.ok(await message.ackAck(PATIENT));
        assert.match(await run('consumer', 'next', 'ORDERS', 'packer'), /order 2/);
        await run('consumer', 'info', 'ORDERS', 'packer');
    },
    async create_consumers({ js, jsm, run }) {
        assert.equal((await (await js.consumers.get('ORDERS')).next()).string(), 'order 1');
        await jsm.consumers.add('ORDERS', { durable_name: 'mine', filter_subject: 'orders', ack_policy: 'explicit' });
        assert.ok(await (await (await js.consumers.get('ORDERS', 'mine')).next()).ackAck(PATIENT));
        await jsm.consumers.delete('ORDERS', 'mine');
        await run('consumer', 'add', 'ORDERS', 'second', '--pull');
        assert.match(await run('consumer', 'ls', 'ORDERS'), /second/);
        await run('consumer', 'rm', 'ORDERS', 'second', '--force');
        assert.match(await run('sub', '--stream', 'ORDERS', '--all', '--count', '1'), /order 1/);
    },
    async manage_stream({ jsm, run, count }) {
        await jsm.streams.add({ name: 'OWN', subjects: ['own.a'], num_replicas: count });
        await jsm.streams.update('OWN', { subjects: ['own.>'] });
        await jsm.streams.purge('OWN');
        await jsm.streams.delete('OWN');
        await run('stream', 'add', 'OWN', '--subjects', 'own.>', '--replicas', `${count}`);
        await run('stream', 'edit', 'OWN', '--description', 'mine', '--force');
        await run('stream', 'backup', 'OWN', `backup-${count}`);
        await run('stream', 'purge', 'OWN', '--force');
        await run('stream', 'rm', 'OWN', '--force');
    },
    async read_bucket({ js, run }) {
        const kv = await new Kvm(js).open('prices');
        await until('the value', async () => (await kv.get('a'))?.string() === 'one');
        assert.equal(await first(kv.keys()), 'a');
        assert.equal((await first(kv.watch())).key, 'a');
        assert.match(await run('kv', 'get', 'prices', 'a'), /one/);
        assert.match(await run('kv', 'ls', 'prices'), /a/);
        assert.match(await run('kv', 'history', 'prices', 'a'), /one/);
        assert.equal(await run('kv', 'ls', '--names'), 'prices\n');
    },
    async write_bucket({ js, run }) {
        const kv = await new Kvm(js).open('prices');
        await kv.update('b', 'three', await kv.create('b', 'two'));
        await kv.delete('b');
        await kv.purge('b');
        await run('kv', 'put', 'prices', 'c', 'four');
        await run('kv', 'del', 'prices', 'c', '--force');
    },
    async manage_bucket({ js, run, count }) {
        const kv = await new Kvm(js).create('own', { replicas: count });
        await kv.put('a', 'one');
        await kv.destroy();
        await run('kv', 'add', 'own', '--replicas', `${count}`);
        await run('kv', 'put', 'own', 'a', 'one');
        await run('kv', 'del', 'own', '--force');
    },
    async read_objects({ js, run }) {
        const store = await new Objm(js).open('files');
        assert.equal(text(await store.getBlob('a')), 'one');
        assert.deepEqual((await store.list()).map(({ name }) => name), ['a']);
        await run('object', 'get', 'files', 'a', '--output', 'got', '--force');
        assert.equal(readFileSync(join(directory, 'got'), 'utf8'), 'one');
        assert.match(await run('object', 'ls', 'files'), /a/);
        assert.equal(await run('object', 'ls', '--names'), 'files\n');
    },
    async write_objects({ js, run }) {
        const store = await new Objm(js).open('files');
        for (const size of [10, 3 << 20]) // The second replaces the first, and needs flow control.
            await store.putBlob({ name: 'b' }, Buffer.alloc(size));
        assert.equal((await store.getBlob('b')).length, 3 << 20);
        await store.delete('b');
        await run('object', 'put', 'files', 'got');
        await run('object', 'del', 'files', 'got', '--force');
    },
    async manage_objects({ js, run, count }) {
        const store = await new Objm(js).create('own', { replicas: count });
        await store.putBlob({ name: 'a' }, Buffer.from('one'));
        await store.destroy();
        await run('object', 'add', 'own', '--replicas', `${count}`);
        await run('object', 'del', 'own', '--force');
    },
};

async function services(peers, runAs) {
    const [offerer, caller] = [await connect(peers[0], 'offer_service'), await connect(peers.at(-1), 'call_service')];
    for (const subject of ['billing', 'billing.*', '$SRV.PING', '$SRV.INFO.billing', '$SRV.STATS.billing.id'])
        offerer.subscribe(subject, { queue: 'q', callback: (_, m) => m?.respond('paid') });
    for (const subject of ['billing', 'billing.pay', '$SRV.INFO.billing', '$SRV.STATS.billing.id'])
        await until(subject, async () => (await caller.request(subject)).string() === 'paid');
    assert.match(await runAs('call_service', 'request', 'billing.pay', 'x'), /paid/);
    const replier = runAs('offer_service', 'reply', 'billing.refund.now', 'refunded', '--count', '1');
    await until('the replier', async () => (await caller.request('billing.refund.now', '', PATIENT)).string() === 'refunded');
    await replier;
    await Promise.all([offerer.close(), caller.close()]);
}

async function doJobs(count) {
    const { peers, close } = await start(count);
    const runAs = (name, ...args) => succeeds([...args, '-s', `127.0.0.1:${pick(peers).port}`, '--user', name, '--password', 'p', '--timeout', '30s']);
    for (const [name, job] of Object.entries(jobs)) {
        const nc = await connect(pick(peers), name);
        await job({ js: jetstream(nc, { ...PATIENT }), jsm: await jetstreamManager(nc, { ...PATIENT }), run: (...args) => runAs(name, ...args), count });
        await nc.close();
    }
    await services(peers, runAs);
    return close(); // No violation may be in a log.
}

// ---- the neighbours ----

// Returns the subjects of the server's own table of requests, and of those that streams and consumers serve themselves.
function apiPatterns() {
    const table = readFileSync('runtime/jetstream/api/routes.c', 'utf8').match(/(?<=")[A-Z][A-Z_]+(\.[A-Z_*>]+)+(?=")/g);
    assert.ok(table.length > 30);
    return [...new Set([...table, 'DIRECT.GET.*', 'DIRECT.GET.*.>', 'CONSUMER.MSG.NEXT.*.*', 'CONSUMER.RESET.*.*'])];
}

const NEIGHBOURS = { HR: 'hr', KV_hr: '$KV.hr.a', OBJ_hr: '$O.hr.>' };

async function snapshot(jsm) {
    const streams = await Promise.all(Object.keys(NEIGHBOURS).map((name) => jsm.streams.info(name)));
    const consumers = await Promise.all([['HR', 'packer'], ['ORDERS', 'other']].map((names) => jsm.consumers.info(...names)));
    return [...streams, ...consumers].map(({ created, config, state, delivered, ack_floor, num_waiting, paused }) =>
        ({ created, config, state, delivered, ack_floor, num_waiting, paused }));
}

// Sends requests, and collects the refusals and whatever reaches the user's inboxes.
async function prober(peer, name) {
    const nc = await connect(peer, name), inbox = `_INBOX_${name}.probe`, errors = [], got = [];
    nc.subscribe(`_INBOX_${name}.>`, { callback: (_, m) => m?.headers?.code === 403 || got.push(m?.string()) });
    (async () => {
        for await (const event of nc.status())
            errors.push(`${event.error?.message}`);
    })();
    let expected = 0;
    return {
        nc, inbox, errors, got,
        refused(subject, body = '', options = { reply: inbox }) {
            nc.publish(subject, typeof body === 'string' ? body : JSON.stringify(body), options);
            expected++;
        },
        async finish(more = 0) {
            await nc.flush();
            await until(`the refusals of ${name}`, async () => errors.length >= expected + more || `${errors.length} of ${expected + more}`, WAIT_MS);
            assert.deepEqual(errors.filter((error) => !/^Permissions Violation/.test(error)), []);
            assert.deepEqual(got.filter((text) => !text?.includes('"code":403,"err_code":10003,"description":"Permissions Violation')), []);
            await nc.close();
        },
    };
}

function bodyFor(stream, inbox) {
    return pick(['', { seq: 1 }, { batch: 1 }, { name: stream, subjects: [NEIGHBOURS[stream]] }, { deliver_subject: inbox },
        { stream_name: stream, config: { durable_name: 'packer', deliver_subject: inbox } }]);
}

async function neighbours() {
    const { peers: [peer], admin, jsm, close } = await start(1);
    const before = await snapshot(jsm), patterns = apiPatterns();
    for (const name of [...Object.keys(GRANTS), 'all']) {
        const p = await prober(peer, name);
        for (const pattern of patterns) {
            for (const stream of [...Object.keys(NEIGHBOURS), '*', '>']) {
                const names = pattern.startsWith('ACCOUNT') ? ['$G', stream] : [stream, pick(['packer', 'ORDERS', 'OWN', '*'])];
                const subject = `$JS.API.${pattern.replace(/[*>]/g, () => names.shift() ?? 'x')}`;
                if (pattern !== 'STREAM.NAMES' && !subject.includes('>.'))
                    p.refused(subject, bodyFor(stream, p.inbox));
            }
        }
        for (const subject of ['hr', '$KV.hr.a', '$O.hr.M.a', '$JS.ACK.HR.packer.1.1.1.1.0', '$JS.ACK.HR.packer.ORDERS.packer.1.1.1',
            '$JS.ACK._.hash.HR.packer.1.1.1.1.0', '$JS.FC.HR.packer.x', '$SYS.REQ.ACCOUNT.PING.CONNZ', '$SRV.INFO', '_INBOX_admin.x'])
            p.refused(subject, '+TERM');
        if (name === 'use_consumer') {
            for (const pattern of patterns.filter((one) => /^CONSUMER.*\*\.[*>]$/.test(one)))
                p.refused(`$JS.API.${pattern.replace(/\*\.[*>]/, 'ORDERS.other')}`, bodyFor('ORDERS', p.inbox));
            p.refused('$JS.ACK.ORDERS.other.1.1.1.1.0', '+TERM');
        }
        const hidden = ['>', '*', 'hr', '$KV.>', '_INBOX.>', '_INBOX_admin.>', '$JS.EVENT.>', '$JS.API.>'];
        hidden.forEach((subject) => p.nc.subscribe(subject, { callback: (error, m) => error || p.got.push(m.subject) }));
        await p.finish(hidden.length);
    }

    // Requests that the user may send, but whose reply subject, header or body names the neighbour.
    const p = await prober(peer, 'all'), spied = [];
    admin.subscribe('hr', { callback: (_, m) => spied.push(m?.string()) });
    await admin.flush();
    for (const reply of ['hr', '$KV.hr.a', '$JS.API.STREAM.DELETE.HR', '$JS.ACK.HR.packer.1.1.1.1.0', '_INBOX_admin.x'])
        ['$JS.API.DIRECT.GET.ORDERS', 'billing'].forEach((subject) => p.refused(subject, { seq: 1 }, { reply }));
    for (const [own, [other, subject]] of ['OWN', 'KV_own', 'OBJ_own'].flatMap((a) => Object.entries(NEIGHBOURS).map((b) => [a, b]))) {
        const subjects = [own === 'OWN' ? 'own.a' : own === 'KV_own' ? '$KV.own.>' : '$O.own.>'];
        for (const config of [{ subjects: [subject] }, { subjects: ['>'] }, { mirror: { name: other } }, { subjects, sources: [{ name: other }] },
            { subjects, republish: { src: '>', dest: subject } }, { subjects, sources: [{ name: other, external: { api: '$JS.API' } }] }])
            p.refused(`$JS.API.STREAM.${pick(['CREATE', 'UPDATE'])}.${own}`, { name: own, ...config });
        p.refused(`$JS.API.STREAM.SNAPSHOT.${own}`, { deliver_subject: subject });
        p.refused('$JS.API.CONSUMER.CREATE.KV_prices', { stream_name: 'KV_prices', config: { deliver_subject: subject } });
    }
    for (const header of ['Nats-Schedule-Target', 'Nats-Trace-Dest']) {
        const headers = nats.headers();
        headers.set(header, 'hr');
        p.refused('$KV.prices.a', 'x', { headers });
    }
    await p.finish();
    assert.ok(p.errors.some((error) => error.includes('"billing" (reply "hr")')), p.errors.join('\n'));

    // The body cannot name another stream than the subject.
    const all = await connect(peer, 'all');
    for (const [call, body] of [['STREAM.UPDATE.OWN', { name: 'HR', subjects: ['own.a'] }], ['STREAM.CREATE.OWN', { name: 'KV_hr', subjects: ['$KV.hr.>'] }],
        ['CONSUMER.CREATE.ORDERS', { stream_name: 'HR', config: {} }], ['CONSUMER.CREATE.KV_prices.x', { stream_name: 'KV_hr', config: {} }]])
        assert.ok((await all.request(`$JS.API.${call}`, JSON.stringify(body), PATIENT)).json().error, call);
    await all.close();
    assert.deepEqual(await snapshot(jsm), before);
    assert.deepEqual(spied, []);
    return close();
}

// ---- indirect ways ----

function withHeader(name, value, headers = nats.headers()) {
    headers.set(name, value);
    return { headers };
}

// The user poses as the origin of its own source, and names the neighbour's subjects in its replies.
async function posesAsOrigin(nc, admin, jsm) {
    const requests = nc.subscribe('ops.api.CONSUMER.CREATE.>'), flow = admin.subscribe('$JS.FC.>');
    await admin.flush();
    const mine = await jetstreamManager(nc, { ...PATIENT });
    await mine.streams.add({ name: 'OPS', sources: [{ name: 'R', external: { api: 'ops.api', deliver: 'ops.to' } }] });
    const answer = async (more) => {
        const request = await next(requests), config = { ...request.json().config, ...more };
        request.respond(JSON.stringify({ stream_name: 'R', name: 'c', config, delivered: { consumer_seq: 0, stream_seq: 0 } }));
        return config.deliver_subject;
    };
    await answer({ deliver_subject: '_INBOX_admin.>' });
    await until('the refusal', async () => /wrong deliver subject/.test((await jsm.streams.info('OPS')).sources[0].error?.description));
    const to = await answer({});
    await until('the flow control reply', async () => {
        for (const subject of ['$KV.hr.a', 'hr', '$JS.FC.HR.packer.id', '$JS.FC.R.other.id', '$JS.FC.R.c.*', '$JS.FC.R.c.id']) {
            nc.publish(to, '', withHeader('Nats-Consumer-Stalled', subject, nats.headers(100, 'Idle Heartbeat')));
            nc.publish(to, '', { headers: nats.headers(100, 'FlowControl Request'), reply: subject });
        }
        await nc.flush();
        return flow.getReceived() > 0;
    });
    assert.equal((await next(flow)).subject, '$JS.FC.R.c.id');
    await mine.streams.delete('OPS');
}

// A stored message can have Nats-Rollup, so the writer of one key may not have anything forwarded to it.
async function forwardsRollup(peer) {
    const p = await prober(peer, 'ops');
    for (const key of ['$KV.prices.ops', '$O.files.M.ops']) {
        p.refused('$JS.API.STREAM.CREATE.OPS', { name: 'OPS', subjects: ['ops.a'], republish: { src: 'ops.a', dest: key } });
        p.refused('$JS.API.CONSUMER.CREATE.OPS.c', { stream_name: 'OPS', config: { name: 'c', deliver_subject: key } });
        for (const subject of ['$JS.API.DIRECT.GET.OPS', '$JS.API.CONSUMER.MSG.NEXT.OPS.c'])
            p.refused(subject, { seq: 1 }, { reply: key });
    }
    await p.finish();
}

async function acksForeignJobs(nc, admin, jsm, replicas) {
    await jsm.streams.add({ name: 'JOBS', subjects: ['jobs.*'], retention: 'workqueue', num_replicas: replicas });
    await jsm.consumers.add('JOBS', { durable_name: 'ops', filter_subject: 'jobs.ops', ack_policy: 'explicit' });
    for (const team of ['hr', 'hr', 'hr', 'ops'])
        await jetstream(admin, { ...PATIENT }).publish(`jobs.${team}`);
    const own = await (await jetstream(nc, { ...PATIENT }).consumers.get('JOBS', 'ops')).next();
    ['+ACK', '+TERM', '+NXT'].forEach((ack, i) => nc.publish(`$JS.ACK.JOBS.ops.1.${i + 1}.1.1.0`, ack));
    assert.ok(await own.ackAck(PATIENT));
    const left = async () => (await jsm.streams.info('JOBS', { subjects_filter: '>' })).state.subjects ?? {};
    await until('the removal of its own job', async () => !('jobs.ops' in await left()));
    assert.deepEqual(await left(), { 'jobs.hr': 3 });
    await jsm.streams.delete('JOBS');
}

async function indirectWays(count) {
    const { peers, admin, jsm, close } = await start(count);
    const before = await snapshot(jsm), nc = await connect(peers.at(-1), 'ops');
    await posesAsOrigin(nc, admin, jsm);
    await forwardsRollup(peers.at(-1));
    for (const replicas of new Set([1, count]))
        await acksForeignJobs(nc, admin, jsm, replicas);
    await nc.close();
    assert.deepEqual(await snapshot(jsm), before);

    // A reload withdraws the grants of an open pull and of a push consumer.
    const [peer] = peers.slice(-1), users = [await connect(peer, 'use_consumer'), await connect(peer, 'read_bucket')];
    const inboxes = [users[0].subscribe('_INBOX_use_consumer.pull'), users[1].subscribe('_INBOX_read_bucket.push')];
    users[0].publish('$JS.API.CONSUMER.MSG.NEXT.ORDERS.packer', '100', { reply: inboxes[0].getSubject() });
    await (await jetstreamManager(users[1], { ...PATIENT })).consumers.add('KV_prices',
        { durable_name: 'kept', ack_policy: 'none', deliver_subject: inboxes[1].getSubject() });
    const received = () => inboxes.map((inbox) => inbox.getReceived());
    await until('the deliveries', async () => `${received()}` === '4,1');
    writeFileSync(peer.config, readFileSync(peer.config, 'utf8').replace('use_consumer: "ORDERS.packer", inbox', 'inbox').replace('read_bucket: "prices", inbox', 'inbox'));
    peer.child.kill('SIGHUP');
    for (const one of users)
        await until('the reload', async () => (await one.request('$SYS.REQ.USER.INFO')).json().data.permissions.publish.allow.length === 1);
    for (const [subject, stream] of [['orders', 'ORDERS'], ['$KV.prices.a', 'KV_prices']]) {
        await admin.request(subject, 'later', PATIENT);
        await peer.logs(new RegExp(`may not publish its ack "\\$JS.ACK.*${stream}`));
    }
    await Promise.all(users.map((one) => one.flush()));
    assert.deepEqual(received(), [4, 1]);
    await Promise.all(users.map((one) => one.close()));
    return close();
}

// ---- withdrawn grants, and leaf nodes ----

const ADMIN = '{ user: admin, password: p }';
const plain = (name, publish) => `{ user: ${name}, password: p, permissions { publish: ${JSON.stringify(publish)}, subscribe: "_INBOX_${name}.>" } }`;

async function reload(peer, from, to) {
    writeFileSync(peer.config, readFileSync(peer.config, 'utf8').replace(from, to));
    peer.child.kill('SIGHUP');
    await peer.logs(/Reloaded server configuration/);
}

// Returns a subscription that receives the bucket's values from a consumer without acks.
async function watch(nc, name, bucket, api = '$JS.API') {
    const sub = nc.subscribe(`_INBOX_${name}.${bucket}`);
    const config = { durable_name: name, ack_policy: 'none', filter_subject: `$KV.${bucket}.>`, deliver_subject: sub.getSubject() };
    const reply = await nc.request(`${api}.CONSUMER.CREATE.KV_${bucket}.${name}.${config.filter_subject}`,
        JSON.stringify({ stream_name: `KV_${bucket}`, config }), PATIENT);
    assert.equal(reply.json().error, undefined);
    return sub;
}

const countWithheld = (peer) => peer.output.split("Withheld a consumer's message").length - 1;

async function lastGrant() {
    const [granted, left] = [user('ada', 'read_bucket: hr'), plain('ada', ['orders.>', '$JS.API.CONSUMER.CREATE.KV_prices.>'])];
    const peer = await Peer.start(`jetstream {}
        authorization { timeout: 30, users: [${ADMIN}, ${granted}, ${plain('old', '$JS.API.CONSUMER.CREATE.KV_hr.*.$KV.hr.>')}] }`);
    const [admin, old] = [await connect(peer, 'admin'), await connect(peer, 'old')];
    const kv = await new Kvm(jetstream(admin, { ...PATIENT })).create('hr');
    let ada = await connect(peer, 'ada');
    const [kept, lost] = [await watch(old, 'old', 'hr'), await watch(ada, 'ada', 'hr')];
    const put = async (value, sub, events) => {
        await kv.put('a', value);
        assert.equal((await next(kept)).string(), value); // Plain lists need no right to ack.
        await until('the delivery or its refusal', async () => sub.getReceived() + countWithheld(peer) >= events);
    };
    await put('before', lost, 1);
    await reload(peer, granted, left);
    await put('after the reload', lost, 2);
    assert.equal(lost.getReceived(), 1);
    await ada.close();
    ada = await connect(peer, 'ada');
    const again = ada.subscribe(lost.getSubject());
    await ada.flush();
    await put('after a new login', again, 2);
    assert.equal(again.getReceived(), 0);
    await Promise.all([admin, old, ada].map((nc) => nc.close()));
    return peer;
}

// The hub has a domain and the buckets hr and prices. The leaf node has no JetStream, and a user with grants of its own.
async function startLeaf() {
    const port = await freePort();
    const hub = await Peer.start(`jetstream { domain: hub }, leafnodes { listen: "127.0.0.1:${port}" }
        accounts { A { jetstream: on, users: [${ADMIN},
            ${user('site', 'read_bucket: hr, write_bucket: prices, call_service: pay, publish { deny: "$KV.prices.fixed" }')}] } }`);
    const local = `{ user: local, password: p, permissions { read_bucket: prices, publish: "$KV.prices.mine", inbox: _INBOX_site } }`;
    const leaf = await Peer.start(`default_js_domain { A: hub }
        accounts { A { users: [{ user: site, password: p }, ${local}] } }
        leafnodes { remotes: [{ url: "nats-leaf://site:p@127.0.0.1:${port}", account: A }] }`);
    const [admin, site] = [await connect(hub, 'admin'), await connect(leaf, 'site')];
    const buckets = new Kvm(jetstream(admin, { ...PATIENT }));
    const [hr, prices] = [await buckets.create('hr'), await buckets.create('prices')];
    await until('the link', () => site.request('$JS.hub.API.INFO').then(() => true), WAIT_MS);
    const close = async () => {
        await Promise.all([admin.close(), site.close()]);
        await leaf.close();
        return hub;
    };
    return { hub, leaf, site, hr, prices, close };
}

async function leafDomain() {
    const { hub, leaf, site, prices, close } = await startLeaf();
    const kv = await new Kvm(jetstream(site, { domain: 'hub', ...PATIENT })).open('prices');
    for (const subject of ['STREAM.DELETE.KV_prices', '$KV.hr.a', '$KV.prices.fixed'])
        site.publish(`$JS.hub.API.${subject}`, '');
    await kv.put('a', 'one');
    assert.equal((await kv.get('a')).string(), 'one');
    await hub.logs(/no grant for it/);
    assert.equal(await prices.get('fixed'), null);

    const local = await leaf.connect({ user: 'local', pass: 'p', inboxPrefix: '_INBOX_site' });
    const own = await new Kvm(jetstream(local, { ...PATIENT })).open('prices');
    await own.put('mine', 'two');
    assert.equal((await own.get('a')).string(), 'one');
    for (const subject of ['$JS.API.STREAM.INFO.KV_hr', '$JS.hub.API.$KV.prices.a', '$JS.other.API.STREAM.INFO.KV_prices']) {
        local.publish(subject);
        await leaf.logs(new RegExp(`Publish Violation - Subject ".*${subject.split('API')[1].replace('$', '.')}"`));
    }
    local.publish('$KV.prices.mine', '', withHeader('Nats-Rollup', 'all'));
    await leaf.logs(/rollup of/);
    await local.close();
    return close();
}

async function leafWatcher() {
    const { hub, site, hr, prices, close } = await startLeaf();
    const [lost, kept] = [await watch(site, 'site', 'hr', '$JS.hub.API'), await watch(site, 'site', 'prices', '$JS.hub.API')];
    await hr.put('a', 'before');
    await next(lost);
    await reload(hub, 'read_bucket: hr, ', '');
    await hr.put('a', 'after');
    await until('the delivery or its refusal', async () => lost.getReceived() + countWithheld(hub) >= 2);
    await prices.put('a', 'after');
    await next(kept);
    assert.equal(lost.getReceived(), 1);
    return close();
}

// A consumer shows its subscribers the stored subject, whichever subject it delivers to.
async function storedSubjects() {
    const port = await freePort();
    const peer = await Peer.start(`jetstream {}, leafnodes { listen: "127.0.0.1:${port}" }, authorization { timeout: 30, users: [${ADMIN},
        ${user('blue', 'manage_stream: [BLUE, COPY], call_service: "pay.quote", publish: "blue.>", subscribe: ["blue.>", push], reply_subjects: push')}] }`);
    const p = await prober(peer, 'blue');
    for (const dest of ['>', 'pay.>', '{{wildcard(1)}}.x']) {
        p.refused('$JS.API.STREAM.CREATE.BLUE', { name: 'BLUE', subjects: ['blue.>'], subject_transform: { src: 'blue.>', dest } });
        const origin = { name: 'BLUE', subject_transforms: [{ src: 'blue.>', dest }] };
        for (const config of [{ mirror: origin }, { sources: [origin] }])
            p.refused('$JS.API.STREAM.CREATE.COPY', { name: 'COPY', ...config });
    }
    for (const target of ['pay.quote', 'blue.shared']) {
        p.refused('$JS.API.CONSUMER.CREATE.BLUE.c', { stream_name: 'BLUE', config: { name: 'c', deliver_subject: target } });
        p.refused('$JS.API.CONSUMER.MSG.NEXT.BLUE.c', '1', { reply: target });
        p.refused('$JS.ACK.BLUE.c.1.1.1.1.0', '+NXT', { reply: target });
    }
    await p.finish();
    const [blue, admin] = [await connect(peer, 'blue'), await connect(peer, 'admin')];
    const jsm = await jetstreamManager(blue, { ...PATIENT });
    await jsm.streams.add({ name: 'BLUE', subjects: ['blue.*'], subject_transform: { src: 'blue.*', dest: 'blue.kept.{{wildcard(1)}}' } });
    await jsm.streams.add({ name: 'COPY', sources: [{ name: 'BLUE', subject_transforms: [{ src: 'blue.kept.a', dest: '' }] }] });
    await jsm.consumers.add('BLUE', { durable_name: 'c', deliver_subject: 'push', ack_policy: 'none' });

    // The user connects as a leaf node, whose own JetStream has stored the subjects.
    const service = admin.subscribe('pay.>');
    const leaf = await Peer.start(`jetstream { domain: leaf }, leafnodes { remotes: [{ url: "nats-leaf://blue:p@127.0.0.1:${port}" }] }`);
    const far = await leaf.connect(), farJsm = await jetstreamManager(far, { ...PATIENT });
    await farJsm.streams.add({ name: 'FAR', subjects: ['far.>'], subject_transform: { src: 'far.>', dest: '>' } });
    for (const subject of ['far.pay.refund', 'far.blue.own'])
        await far.request(subject, '', PATIENT);
    await until('the interest', async () => far.publish('pay.quote') ?? service.getReceived() > 0);
    await farJsm.consumers.add('FAR', { durable_name: 'pull', ack_policy: 'none' });
    far.publish('$JS.API.CONSUMER.MSG.NEXT.FAR.pull', '2', { reply: 'pay.quote' });
    let subject;
    while ((subject = (await next(service)).subject) === 'pay.quote');
    assert.equal(subject, 'blue.own');
    await Promise.all([blue, admin, far].map((nc) => nc.close()));
    await leaf.close();
    return peer;
}

function check(config) {
    writeFileSync(join(directory, 'check.conf'), config);
    return midge(['-t', '-c', 'check.conf']);
}

// ---- tests ----

const tests = {
    'each grant does its job on one server': () => doJobs(1),
    'each grant does its job on three servers': () => doJobs(3),
    'no request reaches a neighbour': neighbours,
    'no indirect way passes a grant on one server': () => indirectWays(1),
    'no indirect way passes a grant on three servers': () => indirectWays(3),
    'a watcher ends with the last grant': lastGrant,
    'a watcher on a leaf node ends with its grant': leafWatcher,
    'grants hold across a leaf connection to a domain': leafDomain,
    'no consumer shows a subject that its user may not publish to': storedSubjects,

    async 'a deny list wins, and a reader neither drains, mirrors nor rolls up'() {
        const { peers: [peer], close } = await start(1);
        const [denied, copier] = [await prober(peer, 'denied'), await prober(peer, 'copier')];
        await (await new Kvm(copier.nc).open('prices')).purge('mine');
        copier.got.length = 0; // The reply to that purge is no leak.
        denied.refused('$KV.prices.fixed', 'x');
        copier.refused('$JS.API.STREAM.CREATE.COPY', { name: 'COPY', sources: [{ name: 'ORDERS' }] });
        copier.refused('$JS.API.STREAM.CREATE.COPY', { name: 'COPY', mirror: { name: 'KV_prices' } });
        const headers = nats.headers();
        headers.set('Nats-Rollup', 'all');
        copier.refused('$KV.prices.mine', 'x', { headers });
        await Promise.all([denied.finish(), copier.finish()]);
        const all = await connect(peer, 'all');
        await (await jetstreamManager(all, { ...PATIENT })).streams.add({ name: 'OWN', sources: [{ name: 'ORDERS' }] });
        await all.close();
        return close();
    },

    async 'default permissions take grants, and the printed lists are the same'() {
        const flags = Object.entries(GRANTS).flatMap(([key, name]) => [`--${key.replace('_', '-')}`, name]);
        const printed = await succeeds(['server', 'permissions', ...flags]);
        const peer = await Peer.start(`authorization { default_permissions { ${Object.entries(GRANTS).map(line)} }
            users: [{ user: a, password: p }, { user: b, password: p, ${printed} }] }`);
        const lists = [];
        for (const name of ['a', 'b']) {
            const nc = await peer.connect({ user: name, pass: 'p' });
            lists.push((await nc.request('$SYS.REQ.USER.INFO', '', PATIENT)).json().data.permissions);
            await nc.close();
            assert.equal(await succeeds(['server', 'permissions', '-c', peer.config, name]), printed);
        }
        assert.deepEqual(lists[0], lists[1]);
        assert.ok(lists[0].subscribe.allow.includes('_INBOX.>') && lists[0].responses.max === 1);
        return peer;
    },

    async 'a wrong grant is an error, and a variable of its name is none'() {
        const ofUser = (permissions) => `authorization { users: [{ user: a, password: p, permissions { ${permissions} } }] }`;
        for (const wrong of ['read_stream: "a.b"', 'read_stream: ">"', 'read_stream: "T_*"', 'read_bucket: "*"', 'read_bucket: []', 'read_bucket: ""',
            'read_bucket: 7', 'use_consumer: ORDERS', 'use_consumer: "a.b.c"', 'call_service: "$JS.API"', 'offer_service: "a.*"', 'inbox: replies',
            'read_stream: a, read_stream: b', 'read_stream: "a b"']) {
            const { code, out, err } = await check(ofUser(wrong));
            assert.ok(code !== 0 && (out + err).includes(wrong.split(':')[0]), `${wrong}: ${out}${err}`);
        }
        for (const config of [ofUser('inbox: "_INBOX_{{sub}}"'), ofUser('read_bucket: a, publish: "a.{{sub}}"'),
            'authorization { default_permissions { read_bucket: "{{sub}}" }, users: [{ user: a, password: p }] }']) {
            const { code, out, err } = await check(config);
            assert.ok(code !== 0 && /placeholder/.test(out + err), config);
        }
        assert.equal((await check(ofUser('publish: "a.{{sub}}"'))).code, 0);
        assert.match((await midge(['server', 'permissions', '--inbox', '_INBOX_{{sub}}'])).err, /placeholder/);
        assert.notEqual((await check('cluster { name: C, port: -1, permissions { read_stream: a } }')).code, 0);
        assert.equal((await check(ofUser('inbox: "replies.>", subscribe: $inbox'))).code, 0);
        assert.doesNotMatch(await succeeds(['server', 'permissions', '-c', 'check.conf', 'a']), /publish/);
    },

    async 'grants that restrict no login are an error'() {
        const ada = '{ user: ada, password: p }';
        const configs = (block) => [
            `authorization { user: ada, password: p, permissions ${block} }`,
            `authorization { token: t, permissions ${block} }`,
            `authorization { default_permissions ${block} }`,
            `authorization { default_permissions ${block}, users: [${ADMIN}] }, accounts { A { users: [${ada}] } }`,
            `authorization { users: [{ user: ada, password: p, permissions ${block}, authorization { } }] }`,
            `accounts { A { default_permissions ${block} } }, leafnodes { port: -1, authorization { user: ada, password: p, account: A } }`,
            `gateway { name: G, port: -1, authorization { user: ada, password: p, permissions ${block} } }`];
        for (const config of configs('{ read_bucket: a, inbox: _INBOX_a }')) {
            const { code, out, err } = await check(config);
            assert.ok(code !== 0 && /grants/.test((out + err).replaceAll(directory, '')), config);
        }
        for (const config of [...configs('{ publish: a }'),
            `authorization { default_permissions { read_bucket: a }, users: [${ada}] }, accounts { S { users: [${ADMIN}] } }, system_account: S`,
            `authorization { default_permissions { read_bucket: a }, users: [${ada}] }, accounts { A { default_permissions { }, users: [${ADMIN}] } }`,
            `authorization { default_permissions { read_bucket: a }, users: [${user('ada', 'read_bucket: b')}] }`])
            assert.equal((await check(config)).code, 0, config);
    },

    async 'midge -t warns of nested inboxes, and of lists that no leaf node can receive'() {
        const warnings = async (config) => Object.values(await check(config)).join('');
        const [jane, doe] = [user('jane', 'read_stream: A'), user('jane.doe', 'read_stream: A')];
        assert.match(await warnings(`authorization { users: [${doe}, ${jane}] }`), /user "jane" can read the replies to user "jane.doe"/);
        assert.doesNotMatch(await warnings(`accounts { A { users: [${jane}, ${user('jane_doe', 'read_stream: A')}] }, B { users: [${doe}] } }`), /replies/);
        const hub = (count) => `leafnodes { port: -1 }
            authorization { users: [${user('site', `manage_bucket: [${Array.from({ length: count }, (_, i) => `bucket-number-${i}`)}]`)}] }`;
        const [setting] = /max_control_line: \d+KB/.exec(await warnings(hub(50))) ?? assert.fail('no warning');
        for (const config of [hub(30), `${setting}\n${hub(50)}`])
            assert.doesNotMatch(await warnings(config), /max_control_line/);
    },

    async 'a JWT with many grants logs in, up to max_connect_line'() {
        const creds = (...args) => midge(['creds', '-d', 'long', ...args]);
        await creds('operator', 'Acme');
        await creds('account', 'shop', '--disk', '1G');
        const warning = async (name, count) =>
            (await creds('user', 'shop', name, '--inbox', '_INBOX_a', '--manage-bucket', `${Array.from({ length: count }, (_, i) => `b${i}`)}`)).err;
        const warnings = [await warning('one', 1), await warning('ten', 10), await warning('eighty', 80)];
        const peer = await Peer.start(`jetstream {}\n${(await creds('config')).out}`);
        const run = (name, ...args) => [...args, '-s', `127.0.0.1:${peer.port}`, '--creds', `long/shop/${name}.creds`, '--timeout', '30s'];
        await succeeds(run('ten', 'kv', 'add', 'b9'));
        assert.match((await midge(run('ten', 'pub', `$KV.b9.${'k'.repeat(5000)}`, 'x'))).err, /control line/);
        assert.match((await midge(run('eighty', 'rtt'))).err, /control line/);
        await reload(peer, 'jetstream', 'max_connect_line: 4096\njetstream');
        assert.match((await midge(run('ten', 'rtt'))).err, /control line/);
        [/^$/, /a Go server.* needs max_control_line/, /every server needs max_connect_line/].forEach((text, i) => assert.match(warnings[i], text));
        return peer;
    },

    async 'midge creds user takes grants'() {
        const creds = (...args) => succeeds(['creds', '-d', 'operator', ...args]);
        await creds('operator', 'Acme');
        await creds('account', 'shop', '--disk', '1G');
        await creds('user', 'shop', 'ada', '--manage-bucket', 'own,more', '--offer-service', 'billing', '--inbox', '_INBOX_ada');
        assert.match((await midge(['creds', '-d', 'operator', 'user', 'shop', 'bob', '--inbox', '_INBOX_{{sub}}'])).err, /placeholder/);
        const peer = await Peer.start(`jetstream {}\n${await creds('config')}`);
        const login = ['-s', `127.0.0.1:${peer.port}`, '--creds', 'operator/shop/ada.creds', '--timeout', '30s'];
        await succeeds(['kv', 'add', 'more', ...login]);
        await succeeds(['kv', 'put', 'more', 'a', 'one', ...login]);
        assert.match((await midge(['kv', 'add', 'hr', ...login])).err, /Permissions Violation/);
        assert.match((await midge(['stream', 'add', 'KV_own', '--subjects', 'hr', ...login])).err, /stream subject "hr"/);
        const nc = await peer.connect({ authenticator: nats.credsAuthenticator(readFileSync(join(directory, 'operator/shop/ada.creds'))) });
        await assert.rejects(within(next(nc.subscribe('_INBOX.>')), 'the refusal'), /Permissions Violation/);
        await nc.close();
        return peer;
    },
};

const DEFAULT_DOMAIN = /default_js_domain. is a temporary/;
const REFUSALS = [VIOLATION, /Too many errors, some are not logged/];
const INDIRECT = [...REFUSALS, /Withheld a consumer's message/, /stalled on flow control/, /wrong deliver subject/, /Problem copy_stopped/];
expectWarnings({
    'no indirect way passes a grant on one server': INDIRECT,
    'no indirect way passes a grant on three servers': INDIRECT,
    'a watcher ends with the last grant': [/Withheld a consumer's message/, /can make the server publish/],
    'a watcher on a leaf node ends with its grant': [/Withheld a consumer's message/, DEFAULT_DOMAIN],
    'grants hold across a leaf connection to a domain': [...REFUSALS, DEFAULT_DOMAIN],
    'no consumer shows a subject that its user may not publish to': REFUSALS,
    'a JWT with many grants logs in, up to max_connect_line': [/maximum control line exceeded/],
    '*': [PLAINTEXT],
    'no request reaches a neighbour': REFUSALS,
    'a deny list wins, and a reader neither drains, mirrors nor rolls up': REFUSALS,
    'midge creds user takes grants': REFUSALS,
});

await runAll(Object.fromEntries(Object.entries(tests).filter(([name]) => name.includes(process.argv[2] ?? ''))), 300000);
