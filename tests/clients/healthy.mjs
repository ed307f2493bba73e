// healthy.mjs [SECONDS]: healthy use raises no alarm. nats.js and MQTT.js use three servers at a modest rate, with queues,
// buckets, key listings, sources and a rolling restart. No server may log a warning, apart from the Go server's lines about
// a peer that is away, and no problem may be shown at the end.
//
// The clients run for SECONDS beside the time that the restarts take. From two minutes on, a second rolling restart uses lame
// duck mode, and the lines that a busy machine can cause fail the test too.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { until } from './cluster.mjs';
import { addConsumer, addStream, closeCluster, startMonitored } from './monitored.mjs';
import { freePort, load, nats, runAll, sleep, within } from './peer.mjs';
import { takeUnexpected, tolerateNothing } from './warnings.mjs';

const { jetstream } = load('@nats-io/jetstream');
const { Kvm } = load('@nats-io/kv');
const mqtt = load('mqtt');

const MIDGE = resolve(process.env.MIDGE ?? 'build/release/midge');
const seconds = Number(process.argv[2] ?? 3);
assert(seconds > 0, 'usage: healthy.mjs [SECONDS]');
const isLong = seconds >= 120;

async function startServers() {
    const routes = [await freePort(), await freePort(), await freePort()];
    const urls = JSON.stringify(routes.map((port) => `nats://127.0.0.1:${port}`));
    const peers = [];
    for (const [i, port] of routes.entries()) {
        const mqttPort = await freePort();
        peers.push(Object.assign(await startMonitored(`server_name: s${i}
            safe_defaults: "0.6.0"
            log_format: json
            jetstream { max_file_store: 1GB, max_memory_store: 64MB }
            cluster { name: C, listen: "127.0.0.1:${port}", routes: ${urls} }
            mqtt { listen: "127.0.0.1:${mqttPort}" }
            lame_duck_grace_period: 1s, lame_duck_duration: 30s`), { mqttPort }));
    }
    return peers;
}

const areHealthy = (peers) => until('every server is healthy', async () => {
    const replies = await Promise.all(peers.map(async (peer) => (await fetch(`${peer.url}/healthz`)).json()));
    return replies.every((r) => r.status === 'ok') || replies;
});

// ---- the clients ----

// Repeats steps until it ends. A step may fail while its server restarts.
class Workload {
    done = {};
    failed = {};
    #loops = [];
    #ends = false;

    // Returns the function that counts one piece of work of that name.
    counter(name) {
        this.done[name] = 0;
        return () => this.done[name]++;
    }

    repeat(name, pauseMs, step) {
        const count = this.counter(name);
        this.#loops.push((async () => {
            for (let n = 0; !this.#ends; await sleep(pauseMs))
                await within(step(n++), name).then(count, () => (this.failed[name] = (this.failed[name] ?? 0) + 1));
        })());
    }

    async advances() {
        const before = { ...this.done };
        const idle = () => Object.keys(before).filter((name) => this.done[name] <= before[name] + 1);
        await until('every client makes progress', async () => idle().length === 0 || idle());
    }

    async end() {
        this.#ends = true;
        await Promise.all(this.#loops);
    }
}

async function addStreams(nc) {
    const add = (name, config) => addStream(nc, { name, num_replicas: 3, ...config });
    await add('JOBS', { subjects: ['jobs.*'], retention: 'workqueue' });
    await add('OUTBOX', { subjects: ['outbox'], retention: 'workqueue' });
    await add('EVENTS', { subjects: ['events.*'], max_msgs: 2000 });
    await add('ALL', { sources: [{ name: 'EVENTS' }, { name: 'OUTBOX' }], max_age: 300e9 });
    await add('COPY', { mirror: { name: 'EVENTS' }, num_replicas: 1, max_msgs: 2000 });
    await addConsumer(nc, 'JOBS', 'worker');
    await addConsumer(nc, 'ALL', 'reader');
    await addConsumer(nc, 'COPY', 'reader');
}

async function useStreams(work, nc) {
    const js = jetstream(nc, { timeout: 2000 });
    work.repeat('jobs sent', 50, (n) => js.publish(`jobs.${n % 5}`, `${n}`, { msgID: `${n}` }));
    work.repeat('events sent', 50, (n) => js.publish(`events.${n % 5}`, `${n}`));
    work.repeat('outbox', 200, (n) => js.publish('outbox', `${n}`));
    for (const [stream, name] of [['JOBS', 'worker'], ['ALL', 'reader'], ['COPY', 'reader']]) {
        const count = work.counter(`${stream} read`);
        work.repeat(`${stream} fetches`, 10, async () => {
            for await (const m of await (await js.consumers.get(stream, name)).fetch({ max_messages: 10, expires: 1000 })) {
                m.ack();
                count();
            }
        });
    }
    nc.subscribe('echo', { queue: 'q', callback: (_, m) => m.respond(m.data) });
}

async function useBucket(work, nc) {
    let kv;
    await until('the bucket', async () => Boolean(kv = await new Kvm(nc).create('settings', { replicas: 3, history: 3 })));
    await kv.put('k0', 'first');
    work.repeat('puts', 100, (n) => (n % 10 === 9 ? kv.delete(`k${1 + n % 49}`) : kv.put(`k${n % 50}`, `${n}`)));
    work.repeat('gets', 100, async () => assert(await kv.get('k0')));
    work.repeat('key listings', 500, async () => {
        const keys = [];
        for await (const key of await kv.keys())
            keys.push(key);
        assert(keys.includes('k0'));
    });
    work.repeat('watches', 1000, async () => {
        const watcher = await kv.watch({ include: 'updates' });
        try {
            await within(watcher[Symbol.asyncIterator]().next(), 'an update', 3000);
        } finally {
            watcher.stop();
        }
    });
    work.repeat('requests', 100, () => nc.request('echo', 'hello'));
}

// Returns a client that moves to the next server when its own stops.
async function device(peers, first, options) {
    const servers = [...peers.slice(first), ...peers.slice(0, first)].map((p) => ({ host: '127.0.0.1', port: p.mqttPort }));
    const client = mqtt.connect({ servers, reconnectPeriod: 200, reconnectOnConnackError: true, ...options });
    client.on('error', () => {}); // It reconnects, and `advances` notices if that does not help.
    await until(`${options.clientId} connects`, async () => client.connected);
    return client;
}

async function useMqtt(work, peers) {
    const panel = await device(peers, 0, { clientId: 'panel', clean: false, protocolVersion: 4 });
    const store = await device(peers, 1, { clientId: 'store', clean: false, protocolVersion: 5, properties: { sessionExpiryInterval: 3600 } });
    const sensor = await device(peers, 2, { clientId: 'sensor', protocolVersion: 5, will: { topic: 'state/sensor', payload: 'gone', qos: 1 } });
    panel.on('message', work.counter('MQTT 3.1.1 read'));
    store.on('message', work.counter('MQTT 5 read'));
    await panel.subscribeAsync(['readings/#', 'state/#'], { qos: 1 });
    await store.subscribeAsync('readings/+', { qos: 2 });
    work.repeat('readings', 100, (n) => sensor.publishAsync(`readings/${n % 5}`, `${n}`, { qos: n % 3 }));
    work.repeat('retained', 500, (n) => sensor.publishAsync(`state/${n % 5}`, `${n}`, { qos: 1, retain: true }));
    return [panel, store, sensor];
}

// ---- the run ----

async function restartEach(peers, work, signal) {
    for (const peer of peers) {
        assert.equal(await peer.stop(signal), 0);
        await sleep(isLong ? 2000 : 0);
        await peer.restart();
        await areHealthy(peers);
        await work.advances();
    }
}

async function showNoProblem(peers) {
    for (const peer of peers) {
        const z = await peer.get('/clusterz');
        assert.equal(z.servers.length, peers.length);
        assert.deepEqual(z.problems.filter((p) => isLong || !p.name.startsWith('disk')), []);
        for (const target of [['-s', `127.0.0.1:${peer.port}`], [peer.url]]) {
            const { stdout, stderr } = await promisify(execFile)(MIDGE, ['health', '--no-context', '--timeout', '30s', ...target]);
            const lines = `${stdout}${stderr}`.trim().split('\n');
            assert.deepEqual(lines.filter((line) => isLong || !/disk/.test(line)), ['ok']);
        }
    }
}

async function healthyUseIsSilent() {
    const peers = await startServers();
    await areHealthy(peers);
    const servers = peers.map((peer) => `127.0.0.1:${peer.port}`);
    const connect = () => nats.connect({ servers, maxReconnectAttempts: -1, reconnectTimeWait: 100 });
    const [one, two, work] = [await connect(), await connect(), new Workload()];
    await addStreams(one);
    await useStreams(work, one);
    await useBucket(work, two);
    const devices = await useMqtt(work, peers);
    const signals = isLong ? ['SIGTERM', 'SIGUSR2'] : ['SIGTERM'];
    const phase = () => Promise.all([sleep(seconds * 1000 / (signals.length + 1)), work.advances()]);
    for (const signal of signals) {
        await phase();
        await restartEach(peers, work, signal);
    }
    await phase();
    await showNoProblem(peers);
    await work.end();
    console.log(`  done: ${JSON.stringify(work.done)}\n  failed: ${JSON.stringify(work.failed)}`);
    await Promise.all([one.close(), two.close(), ...devices.map((client) => client.endAsync())]);
    // The last server to stop really loses its quorum, so the logs count only up to here.
    assert.deepEqual(takeUnexpected('healthyUseIsSilent'), []);
    return closeCluster(peers);
}

if (isLong)
    tolerateNothing();
await runAll({ healthyUseIsSilent }, (seconds + 600) * 1000);
