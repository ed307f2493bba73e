// keys.mjs: ordering by key and dead letters (docs/workers.md) through the official JavaScript client, unchanged. The same
// walk runs on one server and on three.
import assert from 'node:assert/strict';
import { until, withCluster } from './cluster.mjs';
import { Admin, dead, headersOf } from './keys_admin.mjs';
import { next, Peer, rejects, runAll, sleep } from './peer.mjs';
import { expectWarnings, PLAIN_ERASE } from './warnings.mjs';

// Four workers take messages of five customers. One rejects some, and the consumer changes its leader or restarts.
async function workersKeepOrder(a, disturb) {
    const [customers, each] = [5, 20];
    const [busy, done, rejected, faults] = [new Map(), new Map(), new Set(), []];
    await a.stream({ name: 'WORK', subjects: ['work.>'], retention: 'workqueue' });
    await a.consumer('WORK', 'w', { 'midge.order_by': 'token:2' }, { ack_wait: 60e9 });
    const publish = async (from, to) => {
        for (let n = from; n < to; n++)
            await Promise.all(Array.from({ length: customers }, (_, c) => a.publish(`work.${c}.${n}`, `${n}`)));
    };
    const handle = async (m) => {
        const [, key, n] = m.subject.split('.');
        if (busy.get(key) || Number(n) !== (done.get(key) ?? 0))
            faults.push(`${m.subject} after ${done.get(key)}, busy: ${busy.get(key)}`);
        busy.set(key, true);
        await sleep(1);
        busy.set(key, false);
        if (m.seq % 7 === 0 && !rejected.has(m.seq)) {
            rejected.add(m.seq);
            return m.nak(m.seq % 2 === 0 ? 20 : undefined);
        }
        done.set(key, Number(n) + 1);
        return m.ack();
    };
    const work = async (upTo) => {
        const consumer = await a.js.consumers.get('WORK', 'w');
        const workers = await Promise.all([1, 2, 3, 4].map(() => consumer.consume({ max_messages: 3, callback: (m) => void handle(m) })));
        await a.info('WORK', 'w', (i) => i.ack_floor.stream_seq === upTo * customers);
        await Promise.all(workers.map((w) => w.close()));
    };
    await publish(0, each / 2);
    await work(each / 2);
    await publish(each / 2, each);
    await disturb('WORK', 'w');
    await work(each);
    assert.deepEqual(faults, []);
    assert.deepEqual([...done.values()], Array(customers).fill(each));
}

async function aBlockedKeyHoldsUpNoOther(a, disturb) {
    await a.stream({ name: 'KEYS', subjects: ['keys'] });
    await a.consumer('KEYS', 'c', { 'midge.order_by': 'header:Customer', 'midge.look_ahead': '3' });
    for (const key of ['a', 'a', 'b', 'a', undefined, undefined, 'c', 'a', 'd'])
        await a.publish('keys', '', { headers: headersOf(key === undefined ? { Other: 'x' } : { Customer: key }) });
    const first = await a.take('KEYS', 'c', 4);
    assert.deepEqual(first.map((m) => m.seq), [1, 3, 5, 7]); // those without the header share one key
    await disturb('KEYS', 'c');
    const info = await a.info('KEYS', 'c', (i) => i.midge_ordering.look_ahead_full);
    assert.deepEqual(info.midge_ordering,
        { active_keys: 4, blocked_keys: 2, waiting_messages: 3, look_ahead: 3, look_ahead_full: true });
    assert.deepEqual([info.num_ack_pending, info.num_pending, info.num_redelivered], [4, 5, 0]);
    await a.jsm.streams.deleteMessage('KEYS', 2);
    assert.deepEqual((await a.take('KEYS', 'c', 1)).map((m) => m.seq), [9]);
    await a.ack(first[0], '+ACK');
    const [second] = await a.take('KEYS', 'c', 1);
    assert.deepEqual([second.seq, second.info.deliveryCount], [4, 1]);
}

async function pushConsumersAreOrdered(a) {
    const sub = a.nc.subscribe('pushed', { queue: 'q' });
    await a.stream({ name: 'PUSH', subjects: ['push.*'] });
    for (const key of 'aaab')
        await a.publish(`push.${key}`);
    await a.consumer('PUSH', 'p', { 'midge.order_by': 'subject', 'midge.max_pending_per_key': '2' },
        { deliver_subject: 'pushed', deliver_group: 'q' });
    const got = [await next(sub), await next(sub), await next(sub)];
    assert.deepEqual(got.map((m) => m.subject), ['push.a', 'push.a', 'push.b']);
    got[1].respond();
    assert.equal((await next(sub)).subject, 'push.a');
}

async function deadLettersAreKeptUntilStored(a, disturb) {
    const advisories = a.nc.subscribe('$JS.EVENT.ADVISORY.CONSUMER.DEAD_LETTER_FAILED.JOBS.c');
    await a.stream({ name: 'JOBS', subjects: ['jobs.*'], retention: 'workqueue', allow_rollup_hdrs: true });
    await a.consumer('JOBS', 'c', { ...dead('dead.jobs'), 'midge.order_by': 'subject' }, { max_deliver: 2 });
    const headers = headersOf({ Trace: 't1', 'Nats-Rollup': 'sub', 'Midge-Dead-Letter-Stream': 'forged' });
    await a.publish('jobs.a', 'one', { headers, msgID: 'id1', expect: { streamName: 'JOBS' } });
    await a.publish('jobs.a', 'two');
    const [one] = await a.take('JOBS', 'c', 1);
    await a.ack(one, '+TERM no such\r\ncustomer');
    assert.match((await next(advisories)).json().error, /no stream/);
    await a.info('JOBS', 'c', (i) => /no stream/.test(i.midge_dead_letter.error) && i.midge_ordering.blocked_keys === 1);
    assert.equal((await a.jsm.streams.info('JOBS')).state.messages, 2);

    await a.stream({ name: 'DEAD', subjects: ['dead.>'], max_msgs: 1, discard: 'new' });
    for (const count of [1, 2]) {
        const [two] = await a.take('JOBS', 'c', 1);
        assert.deepEqual([two.string(), two.info.deliveryCount], ['two', count]);
        await a.ack(two, '-NAK');
    }
    await disturb('JOBS', 'c');
    await a.info('JOBS', 'c', (i) => /DEAD refused the copy: maximum messages/.test(i.midge_dead_letter.error));
    await a.jsm.streams.update('DEAD', { max_msgs: -1 });
    await a.info('JOBS', 'c', (i) => i.num_ack_pending === 0 && i.midge_dead_letter.error === undefined);
    await until('the work queue is empty', async () => (await a.jsm.streams.info('JOBS')).state.messages === 0);

    const copies = await Promise.all([1, 2].map((seq) => a.jsm.streams.getMessage('DEAD', { seq })));
    const origin = (m) => ['Stream', 'Consumer', 'Subject', 'Sequence', 'Deliveries', 'Reason', 'Detail']
        .map((name) => m.header.values(`Midge-Dead-Letter-${name}`).join());
    assert.equal((await a.jsm.streams.info('DEAD')).state.messages, 2);
    assert.deepEqual(copies.map((m) => m.string()), ['one', 'two']);
    assert.deepEqual(origin(copies[0]), ['JOBS', 'c', 'jobs.a', '1', '1', 'terminated', 'no such  customer']);
    assert.deepEqual(origin(copies[1]), ['JOBS', 'c', 'jobs.a', '2', '2', 'max_deliver', '']);
    assert.deepEqual(['Trace', 'Nats-Rollup', 'Midge-Original-Nats-Rollup', 'Midge-Original-Nats-Msg-Id']
        .map((name) => copies[0].header.get(name)), ['t1', '', 'sub', 'id1']);
}

// As the manual does it.
async function deadLettersAreReplayed(a) {
    await a.jsm.consumers.add('DEAD', { durable_name: 'replay', ack_policy: 'explicit' });
    for (const m of await a.take('DEAD', 'replay', 2)) {
        await a.js.publish(m.headers.get('Midge-Dead-Letter-Subject'), m.data, { headers: m.headers });
        await m.ackAck();
    }
    assert.equal((await a.take('JOBS', 'c', 1))[0].string(), 'one');
}

async function badSettingsAreRefused(a) {
    await a.stream({ name: 'IN', subjects: ['in.>'] });
    await a.stream({ name: 'ECHO', subjects: ['echo.*'], republish: { src: 'echo.*', dest: 'in.{{wildcard(1)}}' } });
    await a.stream({ name: 'SIDE', subjects: ['side.*'] });
    await a.jsm.streams.update('IN', { sources: [{ name: 'SIDE', subject_transforms: [{ src: 'side.*', dest: 'in.$1' }] }] });
    const add = (metadata, more) => a.jsm.consumers.add('IN', { durable_name: 'c', ack_policy: 'explicit', metadata, ...more });
    for (const value of ['Subject', 'token:', 'token:0', 'token:1,', 'token:2,2', 'token:65', 'token:-1', 'header:', 'header:a b'])
        await rejects(add({ 'midge.order_by': value }), /"midge.order_by": ".*" must/);
    for (const value of ['0', '1.5', '1000001', '99999999999'])
        await rejects(add({ 'midge.order_by': 'subject', 'midge.max_pending_per_key': value }), /must be a number/);
    for (const value of ['a.*', 'a.>', 'a..b', 'a b', 'a\r\nb', '$JS.API.STREAM.PURGE.IN', '$SYS.x', 'x'.repeat(1025)])
        await rejects(add(dead(value)), /"midge.dead_letter": ".*" must/);
    await rejects(add({ 'midge.orderby': 'subject' }), /"midge.orderby".* is unknown/);
    await rejects(add({ 'midge.max_pending_per_key': '2' }), /requires midge.order_by/);
    for (const ack_policy of ['all', 'none'])
        await rejects(add({ 'midge.order_by': 'subject' }, { ack_policy }), /requires the ack policy explicit/);
    for (const subject of ['in.x', 'echo.x', 'side.x'])
        await rejects(add(dead(subject), { filter_subject: 'in.x' }), /leads back into this consumer/);
    await add(dead('echo.dead'), { filter_subject: 'in.x' });
    await rejects(a.jsm.consumers.update('IN', 'c', { filter_subject: 'in.*' }), /leads back into this consumer/);
}

// Two consumers that pass a message to each other, which no check at creation refuses.
async function aLoopEnds(a) {
    await a.stream({ name: 'LOOP', subjects: ['loop.*'] });
    await a.consumer('LOOP', 'c0', dead('loop.1'), { filter_subject: 'loop.0' });
    await a.consumer('LOOP', 'c1', dead('loop.0'), { filter_subject: 'loop.1' });
    await a.publish('loop.0');
    for (let hop = 0; hop <= 16; hop++)
        await a.ack((await a.take('LOOP', `c${hop % 2}`, 1))[0], '+TERM');
    await a.info('LOOP', 'c0', (i) => /loop/.test(i.midge_dead_letter.error));
    assert.equal((await a.jsm.streams.info('LOOP')).state.messages, 17);
}

async function walk(a, disturb) {
    for (const step of [workersKeepOrder, aBlockedKeyHoldsUpNoOther, pushConsumersAreOrdered, deadLettersAreKeptUntilStored,
        deadLettersAreReplayed, badSettingsAreRefused, aLoopEnds])
        await step(a, disturb);
    await a.nc.close();
}

expectWarnings({
    'on one server that restarts': [PLAIN_ERASE, /has a setting that cannot work/, /its dead letter to 'dead\.jobs/,
        /its dead letter to 'loop\./, /^Problem (dead_letters_failing|stream_full):/],
    'on three servers whose leaders change': [PLAIN_ERASE, /has a setting that cannot work/, /its dead letter to 'dead\.jobs/,
        /its dead letter to 'loop\./, /^Problem (dead_letters_failing|stream_full):/],
});

await runAll({
    async 'on one server that restarts'() {
        const peer = await Peer.start('jetstream {}');
        const a = await Admin.connect(peer, 1, { reconnect: true, maxReconnectAttempts: -1, reconnectTimeWait: 50 });
        await walk(a, async (stream, name) => {
            await peer.stop();
            await peer.restart();
            await a.info(stream, name, () => true);
        });
        return peer;
    },

    'on three servers whose leaders change': () => withCluster([], async (peers) => {
        const a = await Admin.connect(peers[0], 3);
        await walk(a, (stream, name) => a.changeLeader(stream, name));
    }),
});
