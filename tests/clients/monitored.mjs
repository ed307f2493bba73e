// monitored.mjs: what the tests of monitoring share: servers with a monitoring port, and a cluster with streams to show.
import assert from 'node:assert/strict';
import { rmSync } from 'node:fs';
import { until } from './cluster.mjs';
import { certs, freePort, Peer } from './peer.mjs';

export const HOSTILE = '<img\u00a0src=x\u00a0onerror=window[\'hit\']=1"&amp;#?%41é';
export const ACCOUNTS = `accounts {
    APP { users: [{ user: app, password: p }], jetstream { max_file: 100MB, max_mem: 10MB } }
    SYS { users: [{ user: sys, password: p }] }
}
system_account: SYS`;

export async function startMonitored(config, program) {
    const port = await freePort();
    const peer = await Peer.start(`http: "127.0.0.1:${port}"\n${config}`, program);
    peer.url = `http://127.0.0.1:${port}`;
    peer.get = async (path, params = {}) => {
        const reply = await fetch(`${peer.url}${path}?${new URLSearchParams(params)}`);
        const text = await reply.text();
        assert.equal(reply.status, 200, text);
        return path === '/metrics' ? text : JSON.parse(text);
    };
    return peer;
}

// Starts a server for each of `programs`; undefined is the one under test. `config` is a text, or a function of the index.
// A server's name is `prefix` and its index.
export async function startCluster(config, programs = [undefined, undefined, undefined], prefix = 's') {
    const routes = [];
    while (routes.length < programs.length)
        routes.push(await freePort());
    const urls = JSON.stringify(routes.map((port) => `nats://127.0.0.1:${port}`));
    const tls = `tls { cert_file: "${certs}/peer.pem", key_file: "${certs}/peer-key.pem", ca_file: "${certs}/ca.pem", timeout: 10 }`;
    const peers = [];
    for (const [i, port] of routes.entries())
        peers.push(await startMonitored(`server_name: ${prefix}${i}\ncluster { name: east, listen: "127.0.0.1:${port}", routes: ${urls}, ${tls} }
            ${typeof config === 'function' ? config(i) : config}`, programs[i]));
    return peers;
}

export const jetstreamOn = (i) => `jetstream { max_file_store: 1GB, max_memory_store: 64MB }\nserver_tags: [s${i}]\n`;

// Repeats a JetStream API request until it succeeds.
export async function api(nc, subject, body) {
    let reply;
    await until(subject, async () => {
        reply = (await nc.request(`$JS.API.${subject}`, JSON.stringify(body), { timeout: 5000 })).json();
        return reply.error === undefined || reply.error;
    });
    return reply;
}

export const addStream = (nc, config) => api(nc, `STREAM.CREATE.${config.name}`, config);
export const addConsumer = (nc, stream, name, config = {}) =>
    api(nc, `CONSUMER.CREATE.${stream}.${name}`, { stream_name: stream, config: { durable_name: name, ack_policy: 'explicit', ...config } });

// Publishes so that each message is stored once, whatever elections happen meanwhile.
export async function store(nc, headers, subject, count) {
    await Promise.all(Array.from({ length: count }, (_, i) => until(`a PubAck for ${subject}`, async () => {
        const h = headers();
        h.set('Nats-Msg-Id', `${subject}-${i}`);
        return (await nc.request(subject, 'x'.repeat(100), { headers: h, timeout: 5000 })).json().seq > 0;
    })));
}

// ORDERS has three replicas and 40 messages, of which its consumer "billing" has 10 unacknowledged. SOLO lives on s2 alone.
export async function addExamples(nc, headers) {
    await addStream(nc, { name: 'ORDERS', subjects: ['orders.*'], num_replicas: 3, max_bytes: 1 << 20 });
    await addStream(nc, { name: 'SOLO', subjects: ['solo'], placement: { tags: ['s2'] } });
    await addConsumer(nc, 'ORDERS', 'billing', { ack_wait: 3600e9, description: `a "quoted"\n${'é'.repeat(200)}` });
    await addConsumer(nc, 'SOLO', 'reader');
    await store(nc, headers, 'orders.new', 40);
    await until('10 deliveries', async () => {
        const { num_ack_pending: delivered } = await api(nc, 'CONSUMER.INFO.ORDERS.billing');
        if (delivered < 10)
            await nc.request('$JS.API.CONSUMER.MSG.NEXT.ORDERS.billing', '{"batch":1,"no_wait":true}', { timeout: 10000, noMux: true });
        return delivered >= 10;
    });
}

// Waits until `check` passes, and fails with its last error.
export const eventually = (what, check) => until(what, async () => (await check(), true));

// The disk of the machine that runs the tests may really be full.
export const problemsOf = (z) => z.problems.filter((p) => p.name !== 'disk_almost_full');

// Closes the servers that still run, and returns the first for runAll.
export async function closeCluster(peers) {
    for (const peer of peers.slice(1)) {
        if (peer.child.signalCode === 'SIGKILL')
            rmSync(peer.folder, { recursive: true });
        else
            await peer.close();
    }
    return peers[0];
}
