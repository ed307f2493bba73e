// rolling.mjs: what applications notice of rolling restarts. It prints the table of docs/performance.md.
//
//     SERVER_UNDER_TEST=build/release/midge node tests/bench/rolling.mjs [ROUNDS]
//
// A round restarts each of three servers, by TERM in even rounds and by lame duck mode in odd ones. For each restart, the two
// servers that stay get new clients of libnats, nats.js and MQTT.js with their defaults. Each writer sends rising numbers.
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { until } from '../clients/cluster.mjs';
import { freePort, load, nats, Peer, sleep, within } from '../clients/peer.mjs';

const { jetstream, jetstreamManager } = load('@nats-io/jetstream');
const { Kvm } = load('@nats-io/kv');
const mqtt = load('mqtt');

const ROUNDS = Number(process.argv[2] ?? 10);
const LIBNATS = process.env.ROLLING_LIBNATS ?? 'build/release/bench/rolling-libnats';
const PERIOD_MS = 10;
const RECOVERY_MS = 6000; // Longer than the libraries' timeouts. A client that is still silent then counts as stalled.
const now = () => Number(process.hrtime.bigint() / 1000000n);
const totals = new Map();

// The clients of one restart.
class Run {
    probes = [];
    closers = [];
    measures = false;
    ended = false;

    // Returns the function to which a client reports each number or error.
    probe(role) {
        if (!totals.has(role))
            totals.set(role, { operations: 0, errors: 0, disordered: 0, disconnects: 0, stalled: 0, pause: 0 });
        const probe = { total: totals.get(role), at: 0, last: undefined };
        this.probes.push(probe);
        return (value, at = now()) => {
            const total = this.measures ? probe.total : { ...probe.total };
            if (!/^\d+$/.test(value)) {
                total[value === 'disconnected' ? 'disconnects' : 'errors']++;
                if (this.measures && process.env.VERBOSE)
                    console.error(`${role}: ${value}`);
                return;
            }
            total.operations++;
            total.disordered += Number(value) !== probe.last + 1;
            total.pause = Math.max(total.pause, at - probe.at);
            Object.assign(probe, { at, last: Number(value) });
        };
    }

    async repeat(report, step) {
        for (; !this.ended; await sleep(PERIOD_MS))
            report(await step().catch((error) => `error ${error.message}`));
    }

    // Returns the clients that make no progress in time.
    async silent() {
        const since = now();
        while (this.probes.some((p) => p.at <= since) && now() < since + RECOVERY_MS)
            await sleep(50);
        return this.probes.filter((p) => p.at <= since);
    }

    async end() {
        Object.assign(this, { measures: false, ended: true });
        await Promise.all(this.closers.map((close) => close()));
    }
}

// ---- the applications ----

function startLibnats(run, peer, name) {
    const roles = new Map(['publisher', 'worker', 'compare-and-set', 'watcher'].map((r) => [r, run.probe(`libnats ${r}`)]));
    const child = spawn(LIBNATS, [`nats://127.0.0.1:${peer.port}`, name], { stdio: ['pipe', 'pipe', 'inherit'] });
    createInterface({ input: child.stdout }).on('line', (line) => {
        const [role, at, ...value] = line.split(' ');
        roles.get(role)(value.join(' '), Number(at));
    });
    run.closers.push(() => child.kill());
}

async function read(report, messages, acks = false) {
    try {
        for await (const m of messages) {
            report(m.string());
            if (acks)
                m.ack();
        }
        report('error: the iterator has ended');
    } catch (error) {
        report(`error ${error.message}`);
    }
}

async function startNatsJs(run, peer, name) {
    const nc = await nats.connect({ servers: `127.0.0.1:${peer.port}` });
    run.closers.push(() => nc.close());
    const [js, bucket, subject] = [jetstream(nc), await new Kvm(nc).open('state'), `jobs.${name}`];
    await (await jetstreamManager(nc)).consumers.add('JOBS', { durable_name: name, filter_subject: subject, ack_policy: 'explicit' });
    await bucket.put(name, '0');
    const published = run.probe('nats.js publisher');
    read(run.probe('nats.js worker'), await (await js.consumers.get('JOBS', name)).consume(), true);
    read(run.probe('nats.js ordered consumer'), await (await js.consumers.get('JOBS', { filter_subjects: subject })).consume());
    read(run.probe('nats.js watcher'), await bucket.watch({ key: name }));
    let n = 0;
    run.repeat(published, () => js.publish(subject, `${n + 1}`).then(() => ++n));
    run.repeat(run.probe('nats.js compare-and-set'), async () => {
        const entry = await bucket.get(name);
        await bucket.update(name, `${entry.json() + 1}`, entry.revision);
        return entry.json() + 1;
    });
    (async () => {
        for await (const { type } of nc.status()) {
            if (type === 'disconnect')
                published('disconnected');
        }
    })();
}

// The device does not wait for its PUBACKs.
async function startDevice(run, peer, other, name) {
    const connect = async (to, report) => {
        const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${to.mqttPort}`);
        run.closers.push(() => client.end(true));
        return client.on('close', () => report('disconnected')).on('error', (error) => report(`error ${error.message}`));
    };
    const [sent, received] = [run.probe('MQTT.js device, QoS 1'), run.probe('MQTT.js subscriber, QoS 1')];
    const [device, subscriber] = [await connect(peer, sent), await connect(other, received)];
    await subscriber.on('message', (_, body) => received(`${body}`)).subscribeAsync(name, { qos: 1 });
    let n = 0;
    const timer = setInterval(() => {
        const body = `${++n}`;
        device.publish(name, body, { qos: 1 }, (error) => sent(error ? `error ${error.message}` : body));
    }, PERIOD_MS);
    run.closers.push(() => clearInterval(timer));
}

// ---- the servers ----

const healthy = (peer) => until('health', async () => (await fetch(`http://127.0.0.1:${peer.httpPort}/healthz`)).ok);

async function administer(peer, step) {
    const nc = await peer.connect();
    await until('an API request', async () => step(await jetstreamManager(nc), nc).then(() => true));
    await nc.close();
}

async function startCluster() {
    const [routes, peers] = [[await freePort(), await freePort(), await freePort()], []];
    for (const [i, port] of routes.entries()) {
        const ports = { httpPort: await freePort(), mqttPort: await freePort() };
        peers.push(Object.assign(await Peer.start(`server_name: s${i}, jetstream {}, http: "127.0.0.1:${ports.httpPort}"
            mqtt { listen: "127.0.0.1:${ports.mqttPort}", stream_replicas: 3 }
            cluster { name: C, listen: "127.0.0.1:${port}", routes: ${JSON.stringify(routes.map((r) => `nats://127.0.0.1:${r}`))} }`), ports));
    }
    await Promise.all(peers.map(healthy));
    await administer(peers[0], async (jsm, nc) => {
        await jsm.streams.add({ name: 'JOBS', subjects: ['jobs.*'], num_replicas: 3 });
        await new Kvm(nc).create('state', { replicas: 3, history: 64 });
    });
    return peers;
}

// The measurement begins only when every client works.
async function startClients(staying) {
    let run;
    await until('the clients work', async () => {
        await run?.end();
        run = new Run();
        for (const [i, peer] of staying.entries()) {
            startLibnats(run, peer, `c${i}-${now()}`);
            await startNatsJs(run, peer, `js${i}-${now()}`);
            await within(startDevice(run, peer, staying[1 - i], `device${i}-${now()}`), 'the MQTT clients');
        }
        return (await run.silent()).length === 0;
    });
    await sleep(300);
    return run;
}

async function restart(peers, peer, signal) {
    const run = await startClients(peers.filter((p) => p !== peer));
    run.measures = true;
    await peer.stop(signal);
    await peer.restart();
    await healthy(peer);
    for (const { total, at } of await run.silent())
        Object.assign(total, { stalled: total.stalled + 1, pause: Math.max(total.pause, now() - at) });
    await run.end();
    await administer(peer, async (jsm) => {
        for await (const { name } of jsm.consumers.list('JOBS'))
            await jsm.consumers.delete('JOBS', name);
    });
}

process.on('exit', Peer.killAll);
const peers = await startCluster();
for (let round = 0; round < ROUNDS; round++) {
    for (const peer of peers)
        await restart(peers, peer, round % 2 === 0 ? 'SIGTERM' : 'SIGUSR2');
}
console.log('| Client | Operations | Errors and timeouts | Out of order | Disconnects | Stalled | Longest pause, ms |');
console.log(`| --- |${' ---: |'.repeat(6)}`);
for (const [role, total] of totals)
    console.log(`| ${[role, ...Object.values(total)].join(' | ')} |`);
await Promise.all(peers.map((peer) => peer.close()));
process.exit(0);
