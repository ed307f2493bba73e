// cluster.mjs: what tests of three servers share: a stream with three replicas, clients that use it all the time, and who
// judges in the end that nothing was lost.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { freePort, load, Peer, sleep } from './peer.mjs';

const { connect } = load('@nats-io/transport-node');
const { jetstream, jetstreamManager, AckPolicy } = load('@nats-io/jetstream');

const PUBLISHERS = 8;

export async function until(what, ready, ms = 90000) {
    let last;
    // The timeout of the whole test can come first, and does not say what it has interrupted.
    const notice = setInterval(() => console.log(`still waiting for ${what}: ${JSON.stringify(last)}`), 20000).unref();
    try {
        for (const end = Date.now() + ms; Date.now() < end; await sleep(250)) {
            last = await ready().catch((error) => error.message);
            if (last === true)
                return;
        }
    } finally {
        clearInterval(notice);
    }
    assert.fail(`${what}: ${JSON.stringify(last)}`);
}

// `programs`: of each server; undefined: the one under test.
async function startCluster(programs) {
    const routes = [await freePort(), await freePort(), await freePort()];
    const urls = JSON.stringify(routes.map((r) => `nats://127.0.0.1:${r}`));
    const peers = [];
    for (const [i, port] of routes.entries())
        peers.push(await Peer.start(`server_name: s${i}\njetstream {}\ncluster { name: C, listen: "127.0.0.1:${port}", routes: ${urls} }`,
            programs[i]));
    return peers;
}

// ---- clients ----

// A message is its id, a blank, and bytes that can not be packed.
const idOf = (data) => Buffer.from(data.subarray(0, data.indexOf(0x20))).toString();

// `acked` is where each message is, by its id.
async function publish(js, name, acked, state) {
    for (let n = 1; !state.ends; n++) {
        const msgID = `${name}-${n}`;
        const data = Buffer.concat([Buffer.from(`${msgID} `), state.padding]);
        while (acked.get(msgID) === undefined) {
            const ack = await js.publish('orders', data, { msgID, timeout: 2000 }).catch(() => undefined);
            if (ack !== undefined)
                acked.set(msgID, ack.seq);
            await sleep(10);
        }
    }
}

async function consume(js, seen, state) {
    while (!state.read) {
        try {
            const worker = await js.consumers.get('S', 'worker');
            for await (const m of await worker.fetch({ max_messages: 200, expires: 1000 })) {
                seen.add(idOf(m.data));
                m.ack();
            }
        } catch {
            await sleep(100);
        }
    }
}

// ---- judgement ----

// All three have everything: one more may fail.
export const isWhole = (jsm) => async () => {
    const { cluster, state } = await jsm.streams.info('S');
    const { cluster: worker } = await jsm.consumers.info('S', 'worker');
    const whole = [cluster, worker].every(({ leader, replicas }) =>
        leader && replicas?.length === 2 && replicas.every((r) => r.current && !(r.lag > 0)));
    return whole || { cluster, worker, state };
};

async function checkLeader(nc, jsm, leader, acked) {
    await until(`s${leader} leads`, async () => {
        const { cluster } = await jsm.streams.info('S');
        if (cluster.leader !== `s${leader}`) {
            await nc.request('$JS.API.STREAM.LEADER.STEPDOWN.S', JSON.stringify({ placement: { preferred: `s${leader}` } }));
            await sleep(1000);
        }
        return cluster.leader === `s${leader}` || cluster.leader;
    });
    const found = new Map();
    const { state } = await jsm.streams.info('S');
    for (let first = state.first_seq; first <= state.last_seq; first += 100) {
        const seqs = Array.from({ length: Math.min(100, state.last_seq - first + 1) }, (_, i) => first + i);
        for (const m of await Promise.all(seqs.map((seq) => jsm.streams.getMessage('S', { seq })))) {
            const id = idOf(m.data);
            assert.equal(found.get(id), undefined, `s${leader} has ${id} twice`);
            found.set(id, m.seq);
        }
    }
    for (const [id, seq] of acked)
        assert.equal(found.get(id), seq, `s${leader} has ${id} elsewhere`);
    return found.size;
}

// Clients publish, each message again until it is acknowledged, and a consumer reads, while `trouble(jsm)` lasts. In the
// end each server leads once: it must have every acknowledged message at its place, once, and the consumer must have seen
// all of them. Messages have `padding` bytes beside their ids.
export async function loseNothing(peers, trouble, padding = 0) {
    const servers = peers.map((p) => `127.0.0.1:${p.port}`);
    const nc = await connect({ servers, maxReconnectAttempts: -1, reconnectTimeWait: 200, timeout: 5000 });
    await until('a leader', async () => {
        const { error } = (await nc.request('$JS.API.INFO', '', { timeout: 500 })).json();
        return error === undefined || error;
    });
    const [js, jsm] = [jetstream(nc), await jetstreamManager(nc)];
    await until('a stream', async () =>
        (await jsm.streams.add({ name: 'S', subjects: ['orders'], num_replicas: 3 })) !== undefined);
    await jsm.consumers.add('S', { durable_name: 'worker', ack_policy: AckPolicy.Explicit, ack_wait: 5e9 });
    await until('it begins', isWhole(jsm));
    const [acked, seen, state] = [new Map(), new Set(), { padding: randomBytes(padding) }];
    const publishers = Array.from({ length: PUBLISHERS }, (_, i) => publish(js, `p${i}`, acked, state));
    const reader = consume(js, seen, state);
    try {
        await trouble(jsm);
    } finally {
        state.ends = true;
    }
    await Promise.all(publishers);
    await until('the consumer has seen all', async () => [...acked.keys()].every((id) => seen.has(id)) || seen.size);
    state.read = true;
    await reader;
    const sizes = [];
    for (const leader of [0, 1, 2])
        sizes.push(await checkLeader(nc, jsm, leader, acked));
    assert.equal(new Set(sizes).size, 1, `the servers have ${sizes} messages`);
    console.log(`  ${acked.size} acknowledged, ${sizes[0]} stored`);
    await nc.close();
}

// A test's body, with the ends of the servers' logs when it fails.
export async function withCluster(programs, body) {
    const peers = await startCluster(programs);
    try {
        await body(peers);
    } catch (error) {
        peers.forEach((p, i) => console.log(`---- the log of s${i} ends:\n${p.output.slice(-5000)}`));
        throw error;
    }
    await peers[1].close();
    await peers[2].close();
    return peers[0];
}
