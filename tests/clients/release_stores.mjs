// release_stores.mjs: what midge 0.6.0 and 0.7.0 have stored opens whole, and goes on. tests/golden/store/README.md lists the archives.
//
//     SERVER_UNDER_TEST=build/release/midge node tests/clients/release_stores.mjs [--record] [RELEASE/NAME...]
//
// The server takes an unpacked store for a copy. If EARLIER_RELEASE names the program of 0.7.0, that one fills each of its stores
// instead, and the upgrade happens in place. With --record, it also writes their archives again.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { on, once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { createConnection } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { isDeepStrictEqual, parseArgs, promisify } from 'node:util';
import { until } from './cluster.mjs';
import { freePort, load, nats, Peer, runAll, within } from './peer.mjs';
import { AFTER_A_KILL, expectWarnings } from './warnings.mjs';

const { jetstream } = load('@nats-io/jetstream');
const packets = load('mqtt-packet');

const ENCRYPTED = { jetstream: 'key: secret', mqtt: 'session_form: consumers' };
const STORES = {
    stopped: { servers: 1, signal: 'SIGTERM' },
    killed: { servers: 1, signal: 'SIGKILL' },
    'encrypted-stopped': { servers: 1, signal: 'SIGTERM', ...ENCRYPTED },
    'encrypted-killed': { servers: 1, signal: 'SIGKILL', ...ENCRYPTED },
    'cluster-stopped': { servers: 3, signal: 'SIGTERM' },
    'cluster-killed': { servers: 3, signal: 'SIGKILL' },
    backup: { servers: 1, signal: 'SIGTERM', isBackup: true },
};
const RELEASES = {
    '0.6.0': { commit: 'f66b2f1d', stores: STORES },
    '0.7.0': { commit: '5d63337d', stores: {
        ...STORES,
        'encrypted-cluster-stopped': { servers: 3, signal: 'SIGTERM', ...ENCRYPTED },
        'edge-stopped': { servers: 1, signal: 'SIGTERM', isEdge: true },
        'edge-killed': { servers: 1, signal: 'SIGKILL', isEdge: true },
    } },
};
const EARLIER = '0.7.0'; // the release that EARLIER_RELEASE names
const CENTURY = 100 * 365 * 86400 * 1e9; // Nothing in an archive may expire.
const WAIT_MS = 60000;
const PAGE = 4096;

const { SERVER_UNDER_TEST: midge, EARLIER_RELEASE: earlier } = process.env;
const { values: { record }, positionals: names } = parseArgs({ options: { record: { type: 'boolean' } }, allowPositionals: true });
const run = promisify(execFile);
const numbered = (word, first, last) => Array.from({ length: last - first + 1 }, (_, i) => `${word} ${first + i}`);

// ---- servers ----

// The servers of one store. Its directory has `s1` to `s3`, `bucket`, `backup`, and the file `reply`. An edge server's also has `hub`.
class Site {
    constructor(root, store) {
        Object.assign(this, { root, store, peers: [], prefix: 's', domain: '', leafnodes: '' });
    }

    async start(program) {
        const { root, store } = this;
        const routes = [await freePort(), await freePort(), await freePort()];
        const urls = JSON.stringify(routes.map((port) => `nats://127.0.0.1:${port}`));
        mkdirSync(join(root, 'bucket'), { recursive: true });
        this.peers = [];
        for (let i = 0; i < store.servers; i++) {
            const name = `${this.prefix}${i + 1}`;
            const peer = Object.assign(new Peer(), { name, program, config: join(root, `${name}.conf`), port: await freePort() });
            writeFileSync(peer.config, `server_name: ${name}
                jetstream { store_dir: "${root}/${name}", tier { url: "file://${root}/bucket" }, ${this.domain}${store.jetstream ?? ''} }
                ${this.leafnodes}
                mqtt { listen: "127.0.0.1:-1", ${store.mqtt ?? ''} }
                ${store.servers > 1 ? `cluster { name: C, listen: "127.0.0.1:${routes[i]}", routes: ${urls} }` : ''}`);
            this.peers.push(peer);
            await peer.restart();
        }
        for (const peer of this.peers)
            await run(resolve(program), ['health', '--wait', '90s', '--server', `127.0.0.1:${peer.port}`]);
        this.nc = await this.peers[0].connect();
    }

    async stop(signal = 'SIGTERM') {
        await this.nc.close();
        for (const code of await Promise.all(this.peers.map((peer) => peer.stop(signal))))
            assert.equal(code, signal === 'SIGKILL' ? null : 0);
    }

    async restart() {
        await this.stop();
        await this.start(this.peers[0].program);
    }

    async command(...args) {
        const [{ program, port }] = this.peers;
        return (await run(resolve(program), [...args, '--server', `127.0.0.1:${port}`, '--timeout', '60s'])).stdout;
    }

    async request(subject, body) {
        const reply = (await this.nc.request(`$JS.API.${subject}`, body ? JSON.stringify(body) : '', { timeout: WAIT_MS })).json();
        assert.equal(reply.error, undefined, `${subject}: ${JSON.stringify(reply.error)}`);
        return reply;
    }

    addStream(name, config) {
        return this.request(`STREAM.CREATE.${name}`, { name, num_replicas: this.store.servers, ...config });
    }

    addConsumer(stream, config) {
        return this.request(`CONSUMER.CREATE.${stream}.C`,
            { stream_name: stream, config: { durable_name: 'C', ack_policy: 'explicit', ack_wait: CENTURY, ...config } });
    }

    publish(subject, text, fields = {}) {
        const headers = nats.headers();
        Object.entries(fields).forEach(([name, value]) => headers.set(name, value));
        return jetstream(this.nc).publish(subject, text, { headers, msgID: text, timeout: WAIT_MS, retries: 20 });
    }

    // Returns the next message of the stream's consumer, which must be this one.
    async take(stream, text) {
        const consumer = await jetstream(this.nc, { timeout: WAIT_MS }).consumers.get(stream, 'C');
        const message = await consumer.next({ expires: WAIT_MS });
        assert.equal(message?.string(), text, `${stream} delivers ${message?.string()} instead of ${text}`);
        return message;
    }

    async finish(stream, ...texts) {
        for (const text of texts)
            assert(await (await this.take(stream, text)).ackAck({ timeout: WAIT_MS }));
    }

    async state(stream) {
        return (await this.request(`STREAM.INFO.${stream}`)).state;
    }

    // Waits for the number of messages, and returns their texts.
    async read(stream, count) {
        await until(`${stream} has ${count} messages`, async () => {
            const state = await this.state(stream);
            return state.messages === count || state;
        }, WAIT_MS);
        const texts = [];
        for (let seq = 1; texts.length < count;) {
            const { message } = await this.request(`STREAM.MSG.GET.${stream}`, { seq, next_by_subj: '>' });
            texts.push(atob(message.data));
            seq = message.seq + 1;
        }
        return texts;
    }

    async holds(stream, texts) {
        assert.deepEqual(await this.read(stream, texts.length), texts, stream);
    }
}

// ---- ordering by key, and dead letters ----

// The text of a job is its key and its number.
async function submit(site, prefix, ...jobs) {
    for (const job of jobs)
        await site.publish(`${prefix}.${job[0]}`, job);
}

async function fillJobs(site) {
    const metadata = { 'midge.order_by': 'token:2', 'midge.dead_letter': 'dead.{{key}}' };
    await site.addStream('DEAD', { subjects: ['dead.*'] });
    await site.addStream('JOBS', { subjects: ['jobs.*'], retention: 'workqueue' });
    await site.addStream('EVENTS', { subjects: ['events.*'] });
    await site.addConsumer('JOBS', { metadata });
    await site.addConsumer('EVENTS', { metadata: { ...metadata, 'midge.stop_key': 'true' } });

    await submit(site, 'jobs', 'a1', 'a2', 'a3', 'b1', 'b2');
    await site.finish('JOBS', 'a1');
    writeFileSync(join(site.root, 'reply'), (await site.take('JOBS', 'a2')).msg.reply);
    (await site.take('JOBS', 'b1')).term();
    await site.finish('JOBS', 'b2');
    await submit(site, 'jobs', 'c1');

    await submit(site, 'events', 'x1', 'x2', 'y1');
    (await site.take('EVENTS', 'x1')).term();
    await site.holds('DEAD', ['b1', 'x1']);
    await site.finish('EVENTS', 'y1');
}

async function checkJobs(site) {
    await site.holds('JOBS', ['a2', 'a3', 'c1']);
    await site.holds('DEAD', ['b1', 'x1']);
    await site.finish('JOBS', 'c1'); // A worker still has a2, which holds up a3.
    await site.nc.request(`${readFileSync(join(site.root, 'reply'))}`, '+ACK', { timeout: WAIT_MS });
    await site.finish('JOBS', 'a3');
    assert.equal((await site.request('CONSUMER.REDRIVE.JOBS.C', {})).redriven, 1);
    await site.finish('JOBS', 'b1');
    await site.holds('JOBS', []);

    await submit(site, 'events', 'y2');
    await site.finish('EVENTS', 'y2'); // The key x has stopped at its dead letter.
    assert.equal((await site.request('CONSUMER.REDRIVE.EVENTS.C', {})).redriven, 1);
    await site.finish('EVENTS', 'x1', 'x2');
    await site.holds('DEAD', []);
}

// A redrive demands the consumer's signature on a dead letter that has come through a source.
async function fillSignedLetter(site) {
    await site.addStream('LETTERS', { subjects: ['letters'] });
    await site.addStream('COLLECTED', { sources: [{ name: 'LETTERS' }] });
    await site.addStream('SIGNED', { subjects: ['signed'], retention: 'workqueue' });
    await site.addConsumer('SIGNED', { metadata: { 'midge.dead_letter': 'letters' } });
    await site.publish('signed', 'failed');
    (await site.take('SIGNED', 'failed')).term();
    await site.holds('COLLECTED', ['failed']);
    await site.holds('SIGNED', []);
}

async function checkSignedLetter(site) {
    const reply = await site.request('CONSUMER.REDRIVE.SIGNED.C', { stream: 'COLLECTED' });
    assert.equal(reply.redriven, 1, JSON.stringify(reply));
    await site.finish('SIGNED', 'failed');
}

// ---- TTLs, schedules and the IDs of removed messages ----

const DUE_SECONDS = 10;

async function publishAndDelete(site, text) {
    const { seq } = await site.publish('timed.deleted', text);
    await site.request('STREAM.MSG.DELETE.TIMED', { seq, no_erase: true });
}

async function addTimers(site) {
    await site.addStream('TIMED', { subjects: ['timed.*'], allow_msg_ttl: true, allow_msg_schedules: true, duplicate_window: CENTURY });
    await site.publish('timed.lasting', 'lasting', { 'Nats-TTL': '876000h' });
    await site.publish('timed.distant', 'distant', { 'Nats-Schedule': '@every 876000h', 'Nats-Schedule-Target': 'timed.early' });
    await publishAndDelete(site, 'deleted 1');
}

// Leaves a TTL and a schedule for the next release. Returns the time before which neither is due.
async function fillTimers(site) {
    await publishAndDelete(site, 'deleted 2');
    const due = new Date(Date.now() + DUE_SECONDS * 1000);
    await site.publish('timed.brief', 'brief', { 'Nats-TTL': `${DUE_SECONDS}s` });
    await site.publish('timed.soon', 'reminder', { 'Nats-Schedule': `@at ${due.toISOString()}`, 'Nats-Schedule-Target': 'timed.fired' });
    return due;
}

async function checkTimers(site) {
    await until('TIMED has expired one message and fired one schedule', async () => {
        const { subjects } = (await site.request('STREAM.INFO.TIMED', { subjects_filter: '>' })).state;
        return isDeepStrictEqual(subjects, { 'timed.lasting': 1, 'timed.distant': 1, 'timed.fired': 1 }) || subjects;
    }, WAIT_MS);
    await site.holds('TIMED', ['lasting', 'distant', 'reminder']);
    for (const text of numbered('deleted', 1, 2))
        assert((await site.publish('timed.deleted', text)).duplicate, `TIMED has forgotten the ID "${text}"`);
}

// A server that cannot decrypt one of these files logs a warning, which fails the test.
function assertSealed(site) {
    for (const file of ['TIMED/msgs/thw.db', 'TIMED/msgs/sched.db', 'TIMED/ids.db', 'DRAINED/sources.db'])
        assert(readFileSync(join(site.root, 's1/jetstream/$G/streams', file), 'latin1').startsWith('\xffMIDGE-SEALED-1'), `${file} is not sealed`);
}

// ---- the meta group's restarts and meetings ----

// Returns the entries of both lists in the files of s1 (runtime/jetstream/raft_groups/list_file.c).
function readStarts(site) {
    const entries = (name, size) => {
        const list = readFileSync(join(site.root, 's1/jetstream/$SYS/_js_/_meta_', name)).subarray(12);
        assert(list.length > 0, `${name} is empty`);
        return Array.from({ length: list.length / size }, (_, i) => list.subarray(i * size, (i + 1) * size));
    };
    const meeting = (bytes) => ({ server: bytes.toString('latin1', 0, 8), random: bytes.readUInt32LE(8), count: bytes.readUInt32LE(12) });
    return { restarts: entries('restarts', 32), meetings: entries('meetings', 24).map(meeting) };
}

// A server silently ignores a list that it cannot read, so only the lists that it writes show what it has read.
function checkStarts(site, before) {
    const { restarts, meetings } = readStarts(site);
    assert.deepEqual(restarts.slice(0, before.restarts.length), before.restarts, 'the earlier restarts are gone');
    for (const old of before.meetings) {
        const last = meetings.find(({ server }) => server === old.server);
        assert(isDeepStrictEqual(last, old) || last?.count > old.count, `the meetings of ${old.server} do not continue`);
    }
}

// ---- mirrors and sources ----

async function addCopies(site) {
    await site.addStream('ORIGIN', { subjects: ['origin'], duplicate_window: CENTURY });
    await site.addStream('FEED', { subjects: ['feed'], retention: 'workqueue' });
    await site.addStream('MIRROR', { mirror: { name: 'ORIGIN' } });
    await site.addStream('BOTH', { sources: [{ name: 'ORIGIN' }, { name: 'FEED' }] });
    // No message is left in this one that shows how far its source has come.
    await site.addStream('DRAINED', { sources: [{ name: 'ORIGIN' }], retention: 'workqueue' });
    await site.addConsumer('DRAINED');
}

// Publishes the round's message to each origin. Every copy must then have those of all rounds, once.
async function copyRound(site, round) {
    const [origin, feed] = [numbered('origin', 1, round), numbered('feed', 1, round)];
    assert.equal((await site.publish('origin', origin.at(-1))).seq, round);
    assert.equal((await site.publish('feed', feed.at(-1))).seq, round);
    assert((await site.publish('origin', origin[0])).duplicate);
    await site.holds('MIRROR', origin);
    await site.finish('DRAINED', origin.at(-1));
    await site.holds('FEED', []);
    const both = await site.read('BOTH', 2 * round);
    assert.deepEqual(['origin', 'feed'].flatMap((word) => both.filter((text) => text.startsWith(word))), [...origin, ...feed]);
}

// A source without a position goes on from the time of its last copy, so copyRound would not notice the loss.
const checkPosition = (site, seq) => until(`the source of DRAINED is at ${seq}`, async () => {
    const { sources } = await site.request('STREAM.INFO.DRAINED');
    return sources[0].seq === seq || sources;
}, WAIT_MS);

// ---- the tier ----

const archived = (last) => numbered('archive', 1, last).filter((text) => text !== 'archive 3');
const uploadEvery = (site, interval) => site.command('stream', 'edit', 'ARCHIVE', '--tier-upload-interval', interval);

async function archive(site, first, last) {
    for (const text of numbered('archive', first, last))
        await site.publish('archive', text);
}

const leavesTheDisk = (site) => until('ARCHIVE is only in the tier', async () => {
    const tier = (await site.state('ARCHIVE')).midge_tier;
    return (tier.pending_bytes === 0 && tier.local_bytes === 0 && tier.checkpointed) || tier;
}, WAIT_MS);

async function addTier(site) {
    await site.addStream('ARCHIVE',
        { subjects: ['archive'], metadata: { 'midge.tier.local_bytes': '0', 'midge.tier.upload_interval': '100ms' } });
    await site.addConsumer('ARCHIVE');
    await archive(site, 1, 4);
    await leavesTheDisk(site);
}

// Only a clean stop uploads the last two messages.
async function fillTier(site) {
    await site.finish('ARCHIVE', 'archive 1');
    await site.request('STREAM.MSG.DELETE.ARCHIVE', { seq: 3, no_erase: true });
    await archive(site, 5, 6);
    await leavesTheDisk(site);
    await uploadEvery(site, '1h');
    await archive(site, 7, 8);
}

async function checkTier(site, isCopy) {
    await site.holds('ARCHIVE', archived(8));
    await site.finish('ARCHIVE', ...archived(8).slice(1));
    if (isCopy)
        await site.command('tier', 'take-over', 'ARCHIVE', '--force');
    await uploadEvery(site, '100ms');
    await archive(site, 9, 9);
    await leavesTheDisk(site);
    await site.command('tier', 'verify', 'ARCHIVE', '-c', site.peers[0].config);
}

// ---- MQTT ----

// An MQTT client that sends only what it is told to, so that an exchange can stop halfway.
class Device {
    static async connect(site, clientId, protocolVersion, more = {}) {
        const [host, port] = (await site.peers[0].addressOf('MQTT clients')).split(':');
        const parser = packets.parser({ protocolVersion });
        const device = Object.assign(new Device(), { clientId, protocolVersion, packets: on(parser, 'packet'), lastId: 100 });
        device.socket = createConnection(port, host).on('data', (bytes) => parser.parse(bytes));
        device.socket.on('error', (error) => (device.error = error)); // A server may be killed under it.
        device.send('connect', { clientId, protocolVersion, clean: false, properties: { sessionExpiryInterval: 0xffffffff }, ...more });
        const connack = await device.expect('connack');
        assert.equal(connack.returnCode ?? connack.reasonCode, 0);
        return Object.assign(device, { isResumed: connack.sessionPresent });
    }

    static async resume(site, clientId, protocolVersion) {
        const device = await Device.connect(site, clientId, protocolVersion);
        assert(device.isResumed, `the session ${clientId} is gone`);
        return device;
    }

    send(cmd, fields) {
        this.socket.write(packets.generate({ cmd, ...fields }, { protocolVersion: this.protocolVersion }));
    }

    async expect(cmd, text) {
        const what = `${cmd} ${text ?? ''} for ${this.clientId}`;
        const { value: [packet] } = await within(this.packets.next(), what, WAIT_MS).catch((error) => Promise.reject(this.error ?? error));
        assert.deepEqual([this.clientId, packet.cmd, packet.payload?.toString()], [this.clientId, cmd, text]);
        return packet;
    }

    async subscribe(topic, qos) {
        this.send('subscribe', { messageId: ++this.lastId, subscriptions: [{ topic, qos }] });
        assert.deepEqual((await this.expect('suback')).granted, [qos]);
        return this;
    }

    async release(messageId) {
        this.send('pubrel', { messageId });
        await this.expect('pubcomp');
    }

    async publish(topic, payload, qos, more = {}) {
        this.send('publish', { topic, payload, qos, messageId: ++this.lastId, ...more });
        await this.expect(qos === 1 ? 'puback' : 'pubrec');
        if (qos === 2)
            await this.release(this.lastId);
    }

    // Receives and acknowledges exactly these messages, and returns their packets.
    async receive(...texts) {
        const got = [];
        for (const text of texts)
            got.push(await this.expect('publish', text));
        for (const { qos, messageId } of got) {
            this.send(qos === 1 ? 'puback' : 'pubrec', { messageId });
            if (qos === 2)
                this.send('pubcomp', { messageId: (await this.expect('pubrel')).messageId });
        }
        return got;
    }

    async leave() {
        this.send('disconnect');
        await within(once(this.socket.end(), 'close'), `the end of ${this.clientId}`, WAIT_MS);
    }
}

const PROPERTIES = { contentType: 'text/plain', userProperties: { unit: 'bar' } };
const UNRELEASED_ID = 7;

function assertProperties({ properties }) {
    assert.deepEqual({ contentType: properties.contentType, userProperties: { ...properties.userProperties } }, PROPERTIES);
}

async function addSessions(site) {
    const sender = await Device.connect(site, 'sender', 5);
    const plain = await (await Device.connect(site, 'plain', 4)).subscribe('plain/#', 1);
    await sender.publish('plain/a', 'acknowledged', 1);
    await plain.receive('acknowledged');
    await sender.publish('plain/a', 'unacknowledged', 1);
    await plain.expect('publish', 'unacknowledged');
    await plain.leave();
    for (const [name, version, filter, qos] of [['exact', 5, 'exact', 2], ['member', 5, '$share/group/shared', 1], ['heir', 4, 'will', 1]])
        await (await (await Device.connect(site, name, version)).subscribe(filter, qos)).leave();
    await sender.publish('state', 'replaced', 1, { retain: true });
    await sender.leave();
}

async function fillSessions(site) {
    const [sender, exact] = [await Device.resume(site, 'sender', 5), await Device.resume(site, 'exact', 5)];
    await sender.publish('exact', 'uncompleted', 2);
    exact.send('pubrec', { messageId: (await exact.expect('publish', 'uncompleted')).messageId });
    await exact.expect('pubrel');
    await exact.leave();
    await sender.publish('exact', 'waiting', 2, { properties: PROPERTIES });
    await sender.publish('plain/b', 'waiting', 1);
    await sender.publish('shared', 'waiting', 1);
    await sender.publish('state', 'retained', 1, { retain: true });
    sender.send('publish', { topic: 'exact', payload: 'unreleased', qos: 2, messageId: UNRELEASED_ID });
    await sender.expect('pubrec');
    await sender.leave();
}

// The message "new" follows all others of a session, so a repeat would come before it.
async function checkSessions(site) {
    const sender = await Device.resume(site, 'sender', 5);
    await sender.release(UNRELEASED_ID);
    for (const [topic, qos] of [['plain/c', 1], ['exact', 2], ['shared', 1]])
        await sender.publish(topic, 'new', qos);

    const plain = await Device.resume(site, 'plain', 4);
    await plain.receive('unacknowledged', 'waiting', 'new');
    const exact = await Device.resume(site, 'exact', 5);
    exact.send('pubcomp', { messageId: (await exact.expect('pubrel')).messageId });
    assertProperties((await exact.receive('waiting', 'unreleased', 'new'))[0]);
    const member = await Device.resume(site, 'member', 5);
    await member.receive('waiting', 'new');
    await sender.subscribe('state', 1);
    assert((await sender.receive('retained'))[0].retain);
    await Promise.all([sender, plain, exact, member].map((device) => device.leave()));
}

// ---- forwarding queues ----

// Makes the site a leaf node, and returns its hub.
async function addHub(edge) {
    const address = `127.0.0.1:${await freePort()}`;
    Object.assign(edge, { domain: 'domain: edge, ', leafnodes: `leafnodes { remotes: [{ url: "nats-leaf://${address}" }] }` });
    const hub = new Site(join(edge.root, 'hub'), edge.store);
    return Object.assign(hub, { prefix: 'h', domain: 'domain: hub, ', leafnodes: `leafnodes { listen: "${address}" }` });
}

async function publishOnce(site, topic, text, qos, more) {
    const sender = await Device.connect(site, 'sender', 5);
    await sender.publish(topic, text, qos, more);
    await sender.leave();
}

async function collect(site, ...texts) {
    const collector = await Device.resume(site, 'collector', 5);
    const got = await collector.receive(...texts);
    await collector.leave();
    return got;
}

const hasEmptyForwardingQueue = (site) => until('the forwarding queue exists and is empty', async () => {
    const sessions = JSON.parse(await site.command('mqtt', 'ls', '--json'));
    return sessions.some(({ form, queued }) => form === 'forwarding' && queued === 0) || sessions;
}, WAIT_MS);

// After their first contact, each of the two servers acknowledges messages while the other is away.
async function fillEdge(edge, hub) {
    for (const [site, filter] of [[hub, 'up'], [edge, 'down']]) {
        await site.start(earlier);
        await (await (await Device.connect(site, 'collector', 5)).subscribe(filter, 2)).leave();
    }
    await Promise.all([edge, hub].map(hasEmptyForwardingQueue));
    await publishOnce(edge, 'up', 'forwarded', 1);
    await collect(hub, 'forwarded');
    await hasEmptyForwardingQueue(edge);
    await hub.stop();
    await publishOnce(edge, 'up', 'up 1', 1);
    await edge.restart();
    await publishOnce(edge, 'up', 'up 2', 2, { properties: PROPERTIES });
    await publishOnce(edge, 'up', 'up 3', 1);
    await edge.stop(edge.store.signal);
    await hub.start(earlier);
    await publishOnce(hub, 'down', 'down 1', 1);
    await hub.stop(hub.store.signal);
}

// The last message of each direction follows all others, so a repeat would come before it.
async function checkEdge(edge, hub) {
    await edge.start(midge);
    await publishOnce(edge, 'up', 'up 4', 1);
    await hub.start(midge);
    await publishOnce(hub, 'down', 'down 2', 1);
    const got = await collect(hub, ...numbered('up', 1, 4));
    assert.deepEqual(got.map(({ qos }) => qos), [1, 2, 1, 1]);
    assertProperties(got[1]);
    await collect(edge, ...numbered('down', 1, 2));
    await Promise.all([edge, hub].map(hasEmptyForwardingQueue));
    await edge.stop();
    await hub.stop();
}

// ---- the stores ----

// The earlier release runs twice, so that a killed store also has the outdated files of a clean stop.
async function fill(site) {
    await site.start(earlier);
    await addCopies(site);
    await copyRound(site, 1);
    await addTier(site);
    await addSessions(site);
    await addTimers(site);
    await site.restart();
    await fillTier(site);
    await fillSessions(site);
    await fillJobs(site);
    await fillSignedLetter(site);
    await copyRound(site, 2);
    const due = await fillTimers(site);
    if (site.store.isBackup)
        await site.command('account', 'backup', join(site.root, 'backup'));
    const mortal = await Device.connect(site, 'mortal', 4, { will: { topic: 'will', payload: 'gone', qos: 1 } });
    await mortal.subscribe('nothing', 1);
    await site.stop(site.store.signal);
    assert(!record || Date.now() < due, 'the timers of TIMED were due before the stop, so record this store again');
    if (site.store.isBackup)
        ['s1', 'bucket'].forEach((name) => rmSync(join(site.root, name), { recursive: true }));
}

async function pack(root, file) {
    for (const path of readdirSync(root, { recursive: true }).map((name) => join(root, name)).filter((path) => statSync(path).isFile())) {
        const bytes = readFileSync(path);
        assert(!bytes.includes(root), `${path} names its directory`);
        if (path.includes('midge.journal'))
            truncateSync(path, Math.min(bytes.length, (Math.ceil(bytes.findLastIndex((byte) => byte !== 0) / PAGE) + 1) * PAGE));
    }
    mkdirSync(dirname(file), { recursive: true });
    await run('tar', ['--sort=name', '--owner=0', '--group=0', '--numeric-owner', '-I', 'gzip -9n', '-cf', file, '-C', root, '.']);
}

async function check(site) {
    const { isBackup, jetstream: isEncrypted, servers, release } = site.store;
    const isSince070 = release !== '0.6.0';
    if (isSince070 && isEncrypted)
        assertSealed(site);
    const starts = isSince070 && servers > 1 && readStarts(site);
    await site.start(midge);
    if (isBackup)
        await site.command('account', 'restore', join(site.root, 'backup'));
    await checkPosition(site, 2);
    await checkJobs(site);
    await copyRound(site, 3);
    await checkTier(site, !earlier && !isBackup);
    await checkSessions(site);
    if (!isBackup) {
        const heir = await Device.resume(site, 'heir', 4);
        await heir.receive('gone');
        await heir.leave();
    }
    if (isSince070) {
        await checkSignedLetter(site);
        await checkTimers(site);
    }
    await site.stop();
    if (starts)
        checkStarts(site, starts);
    await site.start(midge);
    await copyRound(site, 4);
    if (isSince070)
        await checkTimers(site);
    await site.holds('ARCHIVE', archived(9));
    await site.stop();
}

async function play(store) {
    const site = new Site(mkdtempSync(join(tmpdir(), 'release-stores-')), store);
    const sites = store.isEdge ? [site, await addHub(site)] : [site];
    const peers = () => sites.flatMap((each) => each.peers);
    try {
        if (earlier)
            await (store.isEdge ? fillEdge : fill)(...sites);
        else
            await run('tar', ['-xzf', store.file, '--no-same-owner', '-C', site.root]);
        if (record) {
            peers().forEach((peer) => rmSync(peer.config));
            await pack(site.root, store.file);
        }
        await (store.isEdge ? checkEdge : check)(...sites);
    } catch (error) {
        peers().forEach((peer) => console.log(`---- the log of ${peer.name} ends:\n${peer.output.slice(-5000)}`));
        await Promise.all(peers().map((peer) => peer.stop('SIGKILL')));
        throw error;
    } finally {
        rmSync(site.root, { recursive: true });
    }
}

const tests = {};
expectWarnings({ '*': [/^JetStream has marked .* as its tier/, /^Problem key_stopped:/] });
for (const [release, { commit, stores }] of Object.entries(earlier ? { [EARLIER]: RELEASES[EARLIER] } : RELEASES)) {
    for (const [name, store] of Object.entries(stores)) {
        tests[`${release}/${name}`] = () => play({ ...store, release, file: `tests/golden/store/midge-${commit}/${name}.tar.gz` });
        expectWarnings({ [`${release}/${name}`]: [
            ...(store.signal === 'SIGKILL' ? [AFTER_A_KILL] : []),
            // The sched.db of a killed server covers the three messages of its first run. A backup has none.
            ...(store.signal === 'SIGKILL' ? [/^Message scheduling state is outdated; .*\(seq 4 to/] : []),
            ...(store.isBackup ? [/^Message scheduling state is outdated; .*\(seq 1 to/] : []),
            ...(store.servers > 1 ? [/failed, because no new leader has taken/] : []), // All servers stop at once.
            ...(earlier || store.isBackup ? [] : [/has a read-only tier, because its files are a copy/]),
        ] });
    }
}

assert(earlier || !record, '--record needs EARLIER_RELEASE');
const chosen = names.map((name) => [name, tests[name] ?? assert.fail(`${name} is none of ${Object.keys(tests).join(', ')}`)]);
await runAll(names.length > 0 ? Object.fromEntries(chosen) : tests, 280000);
