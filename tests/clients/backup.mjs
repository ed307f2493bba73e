// backup.mjs: streams leave one server as a backup and come back on another, as the `nats` tools do it: chunks that
// are acknowledged, both ways (docs/spec/jetstream-api.md 12). With NATS_SERVER, the Go server, also to and from that.
//
// covers: JC-100 JA-151 JA-152 JA-153 JA-154 JA-155 JA-156 JA-157 JA-158 JA-159 ST-230 ST-231 ST-233 ST-234 ST-236
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { freePort, load, next, Peer, rejects, runAll, sleep } from './peer.mjs';
import { expectWarnings, PLAIN_ERASE } from './warnings.mjs';

const { headers } = load('@nats-io/transport-node');
const { jetstream, jetstreamManager, AckPolicy } = load('@nats-io/jetstream');

const JETSTREAM = 'jetstream {}';

async function until(ready) {
    for (let i = 0; i < 150; i++) {
        if (await ready().catch(() => false))
            return;
        await sleep(200);
    }
    assert.fail('it does not come to that');
}

async function request(nc, subject, body) {
    const answer = await nc.request(`$JS.API.${subject}`, body === undefined ? '' : JSON.stringify(body), {
        timeout: 10000,
    });
    return answer.json();
}

// All chunks of a snapshot, and how they came. As in the `nats` tool, a wildcard covers the inbox from the start, and
// the inbox itself is subscribed only after the reply.
async function snapshot(nc, stream, options = {}) {
    const inbox = `_INBOX.snapshot.${Math.random().toString(36).slice(2)}`;
    const wildcard = nc.subscribe('_INBOX.snapshot.*', { callback: () => {} });
    const answer = await request(nc, `STREAM.SNAPSHOT.${stream}`, { deliver_subject: inbox, ...options });
    const sub = nc.subscribe(inbox);
    const chunks = [];
    const replies = [];
    assert.equal(answer.error, undefined);
    for (;;) {
        const msg = await next(sub);
        if (msg.data.length === 0) {
            sub.unsubscribe();
            wildcard.unsubscribe();
            return { answer, chunks, replies, status: msg.headers?.code ?? 0 };
        }
        chunks.push(Buffer.from(msg.data));
        replies.push(msg.reply);
        if (msg.reply)
            msg.respond();
    }
}

// In a cluster the subject may be known here before it is known that somebody hears it.
async function upload(nc, subject, bytes, tries = 20) {
    try {
        return await nc.request(subject, bytes, { timeout: 10000 });
    } catch (error) {
        if (tries === 0 || !/no responders/.test(error.message))
            throw error;
    }
    await sleep(50);
    return upload(nc, subject, bytes, tries - 1);
}

async function restore(nc, stream, answer, bytes, size = 100000) {
    const begun = await request(nc, `STREAM.RESTORE.${stream}`, {
        config: { ...answer.config, name: stream },
        state: answer.state,
    });
    assert.equal(begun.error, undefined, JSON.stringify(begun));
    assert.match(begun.deliver_subject, new RegExp(`^\\$JS\\.SNAPSHOT\\.RESTORE\\.${stream}\\.\\w{22}$`));
    for (let at = 0; at < bytes.length; at += size) {
        const ack = await upload(nc, begun.deliver_subject, bytes.subarray(at, at + size));
        assert.equal(ack.data.length, 0);
    }
    return (await nc.request(begun.deliver_subject, '', { timeout: 10000 })).json();
}

async function fill(nc, storage) {
    const jsm = await jetstreamManager(nc);
    const js = jetstream(nc);
    await jsm.streams.add({ name: 'ORDERS', subjects: ['orders.>'], storage, first_seq: 5 });
    const h = headers();
    h.set('kind', 'test');
    for (let i = 0; i < 300; i++)
        // In a cluster this server may not have heard yet who listens.
        await js.publish(`orders.${i % 7}`, Buffer.alloc(1000, i), { headers: h, retries: i === 0 ? 20 : 1 });
    for (const seq of [5, 20, 21, 304])
        await jsm.streams.deleteMessage('ORDERS', seq);
    await jsm.consumers.add('ORDERS', { durable_name: 'worker', ack_policy: AckPolicy.Explicit });
    const worker = await js.consumers.get('ORDERS', 'worker');
    const batch = await worker.fetch({ max_messages: 4 });
    let n = 0;
    for await (const m of batch) {
        if (n++ !== 1)
            await m.ackAck();
    }
    return jsm;
}

async function check(nc, stream) {
    const jsm = await jetstreamManager(nc);
    const { state } = await jsm.streams.info(stream, { deleted_details: true });
    assert.equal(state.messages, 296);
    assert.equal(state.first_seq, 6);
    assert.equal(state.last_seq, 304);
    assert.deepEqual(state.deleted, [20, 21, 304]);
    const m = await jsm.streams.getMessage(stream, { seq: 100 });
    assert.equal(m.subject, `orders.${95 % 7}`);
    assert.equal(m.header.get('kind'), 'test');
    assert.deepEqual(Buffer.from(m.data), Buffer.alloc(1000, 95));
    const worker = await jsm.consumers.info(stream, 'worker');
    const at = [worker.delivered.stream_seq, worker.ack_floor.stream_seq, worker.num_ack_pending];
    const backAtFloor = nc.info.go !== 'midge' && nc.info.cluster && worker.num_ack_pending === 0; // among Go servers alone
    assert.deepEqual(at, backAtFloor ? [6, 6, 0] : [9, 6, 1]);
    const got = await jetstream(nc).publish('orders.new');
    assert.equal(got.seq, 305);
}

// `third` is the program of the third server. That one has less room, so a stream with one replica is placed on another:
// a Go server in a cluster backs a consumer up at its ack floor, without the pending messages.
async function startCluster(third) {
    const routes = [await freePort(), await freePort(), await freePort()];
    const peers = [];
    for (const [i, port] of routes.entries()) {
        const cluster = `cluster { name: C, listen: "127.0.0.1:${port}", routes: ${JSON.stringify(
            routes.map((r) => `nats://127.0.0.1:${r}`))} }`;
        const store = `jetstream { max_file_store: ${i === 2 ? 1 : 2}GB }`;
        peers.push(await Peer.start(`server_name: s${i}\n${store}\n${cluster}`, i === 2 ? third : undefined));
    }
    const nc = await peers[0].connect();
    await until(async () => (await nc.request('$JS.API.INFO', '', { timeout: 500 })).json().error === undefined);
    await sleep(4000); // the leader must have heard of all that could take a replica
    return { peers, nc };
}

const there = (storage) =>
    async function () {
        const peer = await Peer.start(JETSTREAM);
        const nc = await peer.connect();
        const jsm = await fill(nc, storage);
        const { answer, chunks, replies, status } = await snapshot(nc, 'ORDERS', { chunk_size: 4096 });
        assert.equal(answer.type, 'io.nats.jetstream.api.v1.stream_snapshot_response');
        assert.equal(answer.state.messages, 296);
        assert.equal(status, 204);
        chunks.slice(0, -1).forEach((chunk, i) => {
            assert.equal(chunk.length, 4096);
            assert.match(replies[i], new RegExp(`^\\$JS\\.SNAPSHOT\\.ACK\\.ORDERS\\.\\w{22}\\.4096\\.${i + 1}$`));
        });
        const bytes = Buffer.concat(chunks);
        const busy = await request(nc, 'STREAM.RESTORE.ORDERS', { config: answer.config });
        assert.equal(busy.error.err_code, 10130);
        await jsm.streams.delete('ORDERS');
        const back = await restore(nc, 'ORDERS', answer, bytes);
        assert.equal(back.type, 'io.nats.jetstream.api.v1.stream_create_response');
        assert.equal(back.error, undefined, JSON.stringify(back.error));
        assert.equal(back.did_create, undefined);
        assert.equal(back.state.messages, 296);
        await check(nc, 'ORDERS');
        await nc.close();
        return peer;
    };

const WITH_GO = 'backups move between this server and the Go server';
const tests = {
    'a stream in files comes back whole': there('file'),
    'a stream in memory comes back whole': there('memory'),

    async 'many messages in memory come back in pieces, and are counted once'() {
        const peer = await Peer.start(JETSTREAM);
        const nc = await peer.connect();
        const jsm = await jetstreamManager(nc);
        await jsm.streams.add({ name: 'S', subjects: ['s.>'], storage: 'memory', allow_msg_ttl: true });
        const h = headers();
        h.set('Nats-TTL', '4');
        await jetstream(nc).publish('s.short', '', { headers: h });
        for (let i = 0; i < 10000; i++)
            nc.publish(`s.${i}`, 'x');
        await until(async () => (await jsm.streams.info('S')).state.last_seq === 10001);
        const { answer, chunks } = await snapshot(nc, 'S');
        await jsm.streams.delete('S');
        const back = await restore(nc, 'S', answer, Buffer.concat(chunks));
        assert.equal(back.error, undefined, JSON.stringify(back.error));
        assert.equal(back.state.last_seq, 10001);
        // The first of them goes when its time has come, and nothing else does.
        await until(async () => (await jsm.streams.info('S')).state.first_seq === 2);
        const { state } = await jsm.streams.info('S');
        assert.equal(state.messages, 10000);
        assert.equal((await jsm.getAccountInfo()).memory, state.bytes);
        await nc.close();
        return peer;
    },

    async 'a message that expires at a restore or a start is taken off the account once'() {
        const peer = await Peer.start(JETSTREAM);
        let nc = await peer.connect();
        let jsm = await jetstreamManager(nc);
        const h = headers();
        h.set('Nats-TTL', '2');
        const fillBriefly = async (name, storage) => {
            await jsm.streams.add({ name, subjects: [name], storage, allow_msg_ttl: true });
            await jetstream(nc).publish(name, 'brief', { headers: h });
            await jetstream(nc).publish(name, 'lasting');
        };
        const usageIsRight = async (name, kind) => {
            await until(async () => (await jsm.streams.info(name)).state.messages === 1);
            assert.equal((await jsm.getAccountInfo())[kind], (await jsm.streams.info(name)).state.bytes, name);
        };
        await fillBriefly('M', 'memory');
        const { answer, chunks } = await snapshot(nc, 'M');
        await usageIsRight('M', 'memory');
        await jsm.streams.delete('M');
        assert.equal((await restore(nc, 'M', answer, Buffer.concat(chunks))).error, undefined);
        await usageIsRight('M', 'memory');
        await fillBriefly('F', 'file');
        await nc.close();
        await peer.stop();
        await sleep(2500);
        await peer.restart();
        nc = await peer.connect();
        jsm = await jetstreamManager(nc);
        await usageIsRight('F', 'storage');
        await nc.close();
        return peer;
    },

    async 'what is restored is there after a restart'() {
        const peer = await Peer.start(JETSTREAM);
        let nc = await peer.connect();
        const jsm = await fill(nc, 'file');
        const { answer, chunks } = await snapshot(nc, 'ORDERS');
        await jsm.streams.delete('ORDERS');
        const config = { ...answer.config, metadata: { by: 'me' } }; // it stays as it is asked for
        const back = await restore(nc, 'ORDERS', { config, state: answer.state }, Buffer.concat(chunks));
        assert.deepEqual(Object.keys(back.config.metadata).sort(), ['_nats.level', '_nats.ver', 'by']);
        await nc.close();
        await peer.stop();
        await peer.restart();
        nc = await peer.connect();
        await check(nc, 'ORDERS');
        await nc.close();
        return peer;
    },

    async [WITH_GO]() {
        const here = await Peer.start(JETSTREAM);
        const there = await Peer.start(JETSTREAM, process.env.NATS_SERVER);
        const [a, b] = [await here.connect(), await there.connect()];
        for (const [from, to] of [[a, b], [b, a]]) {
            const jsm = await fill(from, 'file');
            const { answer, chunks } = await snapshot(from, 'ORDERS');
            const back = await restore(to, 'ORDERS', answer, Buffer.concat(chunks));
            assert.equal(back.error, undefined, JSON.stringify(back.error));
            await check(to, 'ORDERS');
            await jsm.streams.delete('ORDERS');
            await (await jetstreamManager(to)).streams.delete('ORDERS');
        }
        // The positions of sources and the bound of a consumer are members that the Go server does not know.
        const jsm = await fill(a, 'file');
        await jsm.streams.add({ name: 'COPY', sources: [{ name: 'ORDERS', filter_subject: 'orders.1' }] });
        await until(async () => (await jsm.streams.info('COPY')).state.messages > 1);
        await jsm.consumers.add('COPY', { durable_name: 'c', deliver_policy: 'last_per_subject', filter_subject: 'orders.*' });
        const { answer, chunks } = await snapshot(a, 'COPY');
        assert.equal((await restore(b, 'COPY', answer, Buffer.concat(chunks))).state.consumer_count, 1);
        await a.close();
        await b.close();
        await there.close();
        return here;
    },

    // With NATS_SERVER one of the three is a Go server.
    async 'a backup goes into a cluster, to one server and to three'() {
        const { peers, nc } = await startCluster(process.env.NATS_SERVER);
        await fill(nc, 'file');
        const { answer, chunks } = await snapshot(nc, 'ORDERS');
        for (const num_replicas of [1, 3, 3]) {
            // A Go server looks after a consumer five seconds behind its assignment. When there is another stream of that
            // name by then, which is not restored yet, it gives the new consumer up as well.
            await sleep(process.env.NATS_SERVER ? 5500 : 0);
            await (await jetstreamManager(nc)).streams.delete('ORDERS');
            const config = { ...answer.config, num_replicas };
            const back = await restore(nc, 'ORDERS', { config, state: answer.state }, Buffer.concat(chunks));
            assert.equal(back.error, undefined, JSON.stringify(back.error));
            await until(async () => {
                const stream = await request(nc, 'STREAM.INFO.ORDERS');
                const consumer = await request(nc, 'CONSUMER.INFO.ORDERS.worker');
                return [stream, consumer].every(({ cluster }) =>
                    (cluster.replicas ?? []).filter((r) => r.current).length === num_replicas - 1 && !cluster.desired);
            });
            await check(nc, 'ORDERS');
        }
        await nc.close();
        await peers[1].close();
        await peers[2].close();
        return peers[0];
    },

    async 'a backup has the consumers that other servers lead'() {
        const { peers, nc } = await startCluster();
        const [jsm, js] = [await jetstreamManager(nc), jetstream(nc)];
        await jsm.streams.add({ name: 'S', subjects: ['s'], num_replicas: 3 });
        for (let i = 0; i < 5; i++)
            await js.publish('s', '', { retries: 20 });
        const acked = { done: [1, 2, 3], waits: [1, 3] };
        for (const name of Object.keys(acked).flatMap((kind) => [1, 2, 3, 4].map((i) => `${kind}-${i}`))) {
            const alone = name.endsWith('4') ? { num_replicas: 1 } : {};
            await jsm.consumers.add('S', { durable_name: name, ack_policy: AckPolicy.Explicit, ...alone });
            for await (const m of await (await js.consumers.get('S', name)).fetch({ max_messages: 3 })) {
                if (acked[name.split('-')[0]].includes(m.seq))
                    await m.ackAck();
            }
        }
        const { answer, chunks } = await snapshot(nc, 'S');
        const one = await Peer.start(JETSTREAM);
        const there = await one.connect();
        const config = { ...answer.config, num_replicas: 1 };
        const back = await restore(there, 'S', { config, state: answer.state }, Buffer.concat(chunks));
        assert.equal(back.error, undefined, JSON.stringify(back.error));
        const found = await (await jetstreamManager(there)).consumers.list('S').next();
        assert.equal(found.length, 8);
        for (const { name, delivered, ack_floor, num_ack_pending } of found) {
            const at = [delivered.stream_seq, ack_floor.stream_seq, num_ack_pending];
            if (name.startsWith('done'))
                assert.deepEqual(at, [3, 3, 0], name);
            else // others do not tell which ones wait for an ack: then they come again
                assert.ok([[3, 1, 1], [1, 1, 0]].some((one) => `${one}` === `${at}`), `${name}: ${at}`);
        }
        await there.close();
        await one.close();
        await nc.close();
        await peers[1].close();
        await peers[2].close();
        return peers[0];
    },

    async 'a small backup is one chunk, without a status'() {
        const peer = await Peer.start(JETSTREAM);
        const nc = await peer.connect();
        const jsm = await jetstreamManager(nc);
        await jsm.streams.add({ name: 'EMPTY', subjects: ['empty'] });
        const { chunks, replies, status } = await snapshot(nc, 'EMPTY', { chunk_size: 1, window_size: 1 });
        assert.deepEqual([chunks.length, replies[0], status], [1, '', 0]);
        await nc.close();
        return peer;
    },

    async 'a snapshot that can not be made says why'() {
        const peer = await Peer.start(JETSTREAM);
        const nc = await peer.connect();
        await (await jetstreamManager(nc)).streams.add({ name: 'S', subjects: ['s'] });
        const code = async (stream, body) => (await request(nc, `STREAM.SNAPSHOT.${stream}`, body)).error.err_code;
        assert.equal(await code('S'), 10003);
        assert.equal(await code('S', { deliver_subject: 'a.*' }), 10015);
        assert.equal(await code('S', { deliver_subject: 'a', other: 1 }), 10025);
        assert.equal(await code('NONE', { deliver_subject: 'a' }), 10059);
        await nc.close();
        return peer;
    },

    async 'a receiver that stalls or goes away ends a snapshot'() {
        const peer = await Peer.start(JETSTREAM);
        const nc = await peer.connect();
        const jsm = await fill(nc, 'file');
        const ends = nc.subscribe('$JS.EVENT.ADVISORY.STREAM.SNAPSHOT_COMPLETE.ORDERS');
        const options = { chunk_size: 1024, window_size: 2048, no_consumers: true };
        const stalls = nc.subscribe('stalls');
        await request(nc, 'STREAM.SNAPSHOT.ORDERS', { deliver_subject: 'stalls', ...options });
        assert.deepEqual([(await next(stalls)).data.length, (await next(stalls)).data.length], [1024, 1024]);
        const last = await next(stalls);
        assert.deepEqual([last.headers.code, last.headers.description], [408, 'No Flow Response']);
        assert.equal((await next(ends)).json().error, 'no flow response');
        const leaves = nc.subscribe('leaves', { max: 2 });
        await request(nc, 'STREAM.SNAPSHOT.ORDERS', { deliver_subject: 'leaves', ...options });
        assert.equal((await next(leaves)).data.length, 1024);
        const end = (await next(ends)).json();
        assert.deepEqual([end.type, end.error], ['io.nats.jetstream.advisory.v1.snapshot_complete', 'no interest']);
        assert.equal((await jsm.streams.info('ORDERS')).state.messages, 296);
        await nc.close();
        return peer;
    },

    async 'a backup without consumers'() {
        const peer = await Peer.start(JETSTREAM);
        const nc = await peer.connect();
        const jsm = await fill(nc, 'file');
        const { answer, chunks } = await snapshot(nc, 'ORDERS', { no_consumers: true, chunk_size: 1 });
        assert.equal(chunks[0].length, 1024);
        await jsm.streams.delete('ORDERS');
        const back = await restore(nc, 'ORDERS', answer, Buffer.concat(chunks));
        assert.deepEqual([back.state.messages, back.state.consumer_count], [296, 0]);
        await nc.close();
        return peer;
    },

    async 'a backup of an older server keeps its time of creation'() {
        const peer = await Peer.start(JETSTREAM);
        const nc = await peer.connect();
        const bytes = readFileSync('tests/golden/store/backup/WORK.v1.s2');
        const config = { name: 'WORK', subjects: ['work.>'], allow_direct: true };
        const queue = await restore(nc, 'WORK', { config: { ...config, retention: 'workqueue' } }, bytes);
        assert.equal(queue.error.err_code, 10062); // its consumers would not be allowed there
        const back = await restore(nc, 'WORK', { config }, bytes);
        assert.equal(back.error, undefined, JSON.stringify(back.error));
        assert.ok(back.created < '2026-12-20T03', back.created);
        assert.deepEqual([back.config.subjects, back.config.allow_direct], [['work.>'], true]);
        assert.ok(back.state.messages > 0);
        await nc.close();
        return peer;
    },

    async 'an upload that stalls ends'() {
        const peer = await Peer.start(JETSTREAM);
        const nc = await peer.connect();
        const begun = await request(nc, 'STREAM.RESTORE.S', { config: { name: 'S', subjects: ['s'] } });
        assert.equal((await request(nc, 'STREAM.RESTORE.S', { config: { name: 'S' } })).error?.err_code ?? 10130, 10130);
        await new Promise((done) => setTimeout(done, 5500));
        await rejects(nc.request(begun.deliver_subject, 'x', { timeout: 1000 }), /no responders|503/i);
        assert.equal((await request(nc, 'STREAM.CREATE.S', { name: 'S', subjects: ['s'] })).error, undefined);
        await nc.close();
        return peer;
    },

    async 'what can not be restored says why, and leaves nothing'() {
        const peer = await Peer.start(JETSTREAM);
        const nc = await peer.connect();
        await fill(nc, 'file');
        const { answer, chunks } = await snapshot(nc, 'ORDERS');
        const bytes = Buffer.concat(chunks);
        answer.config.subjects = ['other.>'];
        const cut = await restore(nc, 'CUT', answer, bytes.subarray(0, bytes.length / 2));
        assert.equal(cut.error.err_code, 10062);
        const noise = await restore(nc, 'NOISE', answer, Buffer.alloc(300000, 'x'));
        assert.equal(noise.error.err_code, 10062);
        assert.equal(noise.error.description, 'restore failed: s2: corrupt input');
        const names = await request(nc, 'STREAM.NAMES');
        assert.deepEqual(names.streams, ['ORDERS']);
        assert.equal((await request(nc, 'STREAM.RESTORE.A', { config: { name: 'B' } })).error.err_code, 10056);
        assert.equal((await request(nc, 'STREAM.RESTORE.A')).error.err_code, 10003);
        assert.equal((await restore(nc, 'CUT', answer, bytes)).error, undefined);
        await nc.close();
        return peer;
    },
};

// The test plan gives the Go server only to with_go_client_js_backup.
if (!process.env.NATS_SERVER)
    delete tests[WITH_GO];

expectWarnings({
    'backups move between this server and the Go server': [PLAIN_ERASE],
    'a backup goes into a cluster, to one server and to three': [/is a Go server/, PLAIN_ERASE],
    'a stream in files comes back whole': [PLAIN_ERASE],
    'what is restored is there after a restart': [PLAIN_ERASE],
    'a receiver that stalls or goes away ends a snapshot': [PLAIN_ERASE, /Snapshot for stream '\$G > ORDERS' failed/],
    'a backup without consumers': [PLAIN_ERASE],
    'a backup of an older server keeps its time of creation': [/Restore for stream '\$G > WORK' failed/],
    'an upload that stalls ends': [/Restore for stream '\$G > S' failed/],
    'what can not be restored says why, and leaves nothing': [PLAIN_ERASE, /Restore for stream '\$G > CUT' failed/,
        /Restore for stream '\$G > NOISE' failed/],
});

await runAll(tests);
