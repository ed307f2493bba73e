// mqtt.mjs: midge as mqtt.js, the MQTT client of node and browsers, sees it: over TCP, TLS and WebSocket, in 3.1.1 and 5.
// On the Go server the tests of MQTT 5 have nothing to do.
//
// covers: MQ-25 MQ-32 MQ-109 MQ-121 MQ-148 MQ-155 MQ-187 MQ-189
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { WAIT_MS, certs, load, next, runAll, sleep, startThings, within } from './peer.mjs';
import { FREE, LIMITS, accountToken, keyPair, sign } from './tokens.mjs';
import { expectWarnings, LOGIN_REFUSED, PLAINTEXT, PLAIN_WEBSOCKET } from './warnings.mjs';

const mqtt = load('mqtt');
const nkeys = load('@nats-io/nkeys');

// ---- clients ----

function addresses(peer, secure) {
    return {
        tcp: `${secure ? 'mqtts' : 'mqtt'}://${peer.mqtt}`,
        ws: `${secure ? 'wss' : 'ws'}://${peer.websocket}/mqtt`,
    };
}

// A client that keeps what it gets until somebody asks.
class Device {
    static async connect(url, options = {}) {
        const device = new Device();
        device.got = [];
        device.waiting = [];
        const all = { reconnectPeriod: 0, connectTimeout: WAIT_MS, protocolVersion: 4, ...options };
        if (url.includes('s://'))
            all.ca = readFileSync(join(certs, 'ca.pem'));
        device.client = mqtt.connect(url, all);
        device.client.on('message', (topic, payload, packet) => {
            const message = { topic, text: `${payload}`, ...packet };
            const asks = device.waiting.shift();
            if (asks)
                asks(message);
            else
                device.got.push(message);
        });
        options.prepare?.(device.client);
        [device.connack] = await within(once(device.client, 'connect'), `CONNACK from ${url}`);
        return device;
    }

    next() {
        const message = this.got.length > 0 ? this.got.shift() : new Promise((done) => this.waiting.push(done));
        return within(Promise.resolve(message), 'a message');
    }

    subscribe(topic, options = { qos: 0 }) {
        return within(this.client.subscribeAsync(topic, options), `SUBACK for ${topic}`);
    }

    publish(topic, text, options = {}) {
        return within(this.client.publishAsync(topic, text, options), `the end of PUBLISH to ${topic}`);
    }

    end(force = false) {
        return within(this.client.endAsync(force), 'the end');
    }

    // Goes without a word.
    async vanish() {
        this.client.stream.destroy();
        await within(once(this.client, 'close'), 'the close');
        await this.end(true);
    }
}

// ---- what holds for both versions and all transports ----

async function everyday(url, protocolVersion) {
    const a = await Device.connect(url, { protocolVersion, clientId: 'a' });
    const b = await Device.connect(url, { protocolVersion, clientId: 'b', will: { topic: 'gone/b', payload: 'bye', qos: 1 } });
    for (const qos of [0, 1, 2]) {
        const [granted] = await a.subscribe(`room/${qos}/+`, { qos });
        assert.equal(granted.qos, qos);
        await b.publish(`room/${qos}/temp`, `${qos}`, { qos });
        const message = await a.next();
        assert.deepEqual([message.topic, message.text, message.qos], [`room/${qos}/temp`, `${qos}`, qos]);
    }
    const large = 'x'.repeat(300000);
    await b.publish('room/2/large', large, { qos: 2 });
    assert.equal((await a.next()).text, large);
    await b.publish('kept/one', 'still here', { qos: 1, retain: true });
    await a.subscribe('kept/#', { qos: 1 });
    const kept = await a.next();
    assert.deepEqual([kept.text, kept.retain], ['still here', true]);
    await b.publish('kept/one', '', { qos: 1, retain: true });
    assert.equal((await a.next()).text, '');
    await a.subscribe('gone/+', { qos: 1 });
    await b.vanish();
    assert.equal((await a.next()).text, 'bye');
    await a.end();
}

// A session that stays gets what was published while its client was away.
async function away(url, protocolVersion) {
    const properties = protocolVersion === 5 ? { sessionExpiryInterval: 3600 } : undefined;
    const options = { protocolVersion, clean: false, clientId: 'sleepy', properties };
    const first = await Device.connect(url, options);
    assert.equal(first.connack.sessionPresent, false);
    await first.subscribe('mail', { qos: 1 });
    await first.end();
    const sender = await Device.connect(url, { protocolVersion });
    for (const text of ['one', 'two', 'three'])
        await sender.publish('mail', text, { qos: 1 });
    const again = await Device.connect(url, options);
    assert.equal(again.connack.sessionPresent, true);
    for (const text of ['one', 'two', 'three'])
        assert.equal((await again.next()).text, text);
    await again.end();
    await sender.end();
}

const tests = {};
for (const secure of [false, true]) {
    for (const kind of ['tcp', 'ws']) {
        for (const version of [4, 5]) {
            const how = `${version === 4 ? '3.1.1' : '5'} over ${kind === 'tcp' ? 'TCP' : 'WebSocket'}${secure ? ' and TLS' : ''}`;
            tests[`MQTT ${how}`] = async () => {
                const peer = await startThings({ secure });
                const url = addresses(peer, secure)[kind];
                if (version === 4 || peer.isMidge) {
                    await everyday(url, version);
                    await away(url, version);
                }
                return peer;
            };
        }
    }
}

// ---- MQTT 5 ----

function only5(test, how) {
    return async () => {
        const peer = await startThings(how);
        if (peer.isMidge)
            await test(peer);
        return peer;
    };
}

function connect5(peer, options = {}) {
    return Device.connect(addresses(peer).tcp, { protocolVersion: 5, ...options });
}

tests['requests and responses, between MQTT and NATS'] = only5(async (peer) => {
    const nc = await peer.connect();
    const service = nc.subscribe('svc.echo');
    await nc.flush();
    const device = await connect5(peer);
    await device.subscribe('replies/me');
    const properties = {
        responseTopic: 'replies/me',
        correlationData: Buffer.from([0, 255, 7]),
        contentType: 'text/plain',
        payloadFormatIndicator: true,
        messageExpiryInterval: 60,
        userProperties: { room: 'kitchen' },
    };
    await device.publish('svc/echo', 'ping', { properties });
    const request = await next(service);
    assert.equal(request.reply, 'replies.me');
    assert.equal(request.headers.get('room'), 'kitchen');
    assert.equal(request.headers.get('Nmqtt-Content-Type'), 'text/plain');
    request.respond('pong', { headers: request.headers });
    const answer = await device.next();
    assert.equal(answer.text, 'pong');
    assert.deepEqual([...answer.properties.correlationData], [0, 255, 7]);
    assert.equal(answer.properties.contentType, 'text/plain');
    assert.equal(answer.properties.payloadFormatIndicator, true);
    assert.equal(answer.properties.userProperties.room, 'kitchen');
    await device.end();
    await nc.close();
});

tests['topic aliases in both directions'] = only5(async (peer) => {
    const device = await connect5(peer, { properties: { topicAliasMaximum: 5 }, autoAssignTopicAlias: true });
    assert.ok(device.connack.properties.topicAliasMaximum > 0);
    await device.subscribe('a/rather/long/topic/+');
    for (let i = 0; i < 200; i++) {
        await device.publish(`a/rather/long/topic/${i % 30}`, `${i}`);
        const message = await device.next();
        assert.deepEqual([message.topic, message.text], [`a/rather/long/topic/${i % 30}`, `${i}`]);
    }
    await device.end();
});

tests['a shared subscription keeps what one member cannot have for another'] = only5(async (peer) => {
    const as = (username, more) => connect5(peer, { username, password: 'p', ...more });
    const [denied, small, boss] = [await as('few'), await as('all', { properties: { maximumPacketSize: 100 } }), await as('all')];
    for (const device of [denied, small])
        await device.subscribe('$share/team/jobs/+', { qos: 1 });
    for (let i = 0; i < 10; i++)
        await boss.publish('jobs/pay', `${i}`.repeat(200), { qos: 1 });
    await boss.publish('jobs/ship', 'x'.repeat(200), { qos: 1 });
    assert.equal((await denied.next()).topic, 'jobs/ship');
    const full = await as('all');
    await full.subscribe('$share/team/jobs/+', { qos: 1 });
    await Promise.all([denied, small].map((device) => device.end()));
    const jobs = new Set();
    while (jobs.size < 10) {
        const job = await full.next();
        if (job.topic === 'jobs/pay')
            jobs.add(job.text);
    }
    assert.deepEqual([denied.got, small.got], [[], []]);
    await Promise.all([full, boss].map((device) => device.end()));
}, { more: 'authorization { users: [{user: all, password: p}, {user: few, password: p, permissions: {subscribe: {deny: "jobs.pay"}}}] }' });

tests['subscription identifiers, shared subscriptions, reason codes'] = only5(async (peer) => {
    const devices = await Promise.all([1, 2].map(() => connect5(peer)));
    for (const device of devices)
        await device.subscribe('$share/team/jobs/+');
    const boss = await connect5(peer);
    for (let i = 0; i < 40; i++)
        await boss.publish(`jobs/${i}`, 'do');
    await boss.subscribe('jobs/done', { qos: 1, properties: { subscriptionIdentifier: 77 } });
    await boss.publish('jobs/done', 'yes', { qos: 1 });
    const done = await boss.next();
    assert.equal(done.properties.subscriptionIdentifier, 77);
    while (devices[0].got.length + devices[1].got.length < 41)
        await sleep(10);
    const topics = devices.flatMap((device) => device.got.map((message) => message.topic));
    assert.equal(new Set(topics).size, 41, 'each job once');
    assert.ok(devices.every((device) => device.got.length > 0), 'both work');
    await Promise.all([...devices, boss].map((device) => device.end()));
});

// Enhanced authentication: the key of a user signs what the server sends.
const key = nkeys.createUser();
function prover(pair, who = pair.getPublicKey()) {
    const told = (data) => ({ authenticationMethod: 'nkey', authenticationData: Buffer.from(data) });
    return {
        properties: told(who),
        prepare(client) {
            client.handleAuth = (packet, answer) => {
                if (packet.reasonCode === 0) {
                    client.emit('proved', packet);
                    answer();
                    return;
                }
                const proof = Buffer.from(pair.sign(packet.properties.authenticationData)).toString('base64url');
                answer(undefined, { cmd: 'auth', reasonCode: 0x18, properties: told(proof) });
            };
            client.proveAgain = (as = who) => client._sendPacket({ cmd: 'auth', reasonCode: 0x19, properties: told(as) });
        },
    };
}

const another = nkeys.createUser();
const byKey = `accounts {
    A { jetstream: enabled, users: [ { nkey: ${key.getPublicKey()}, permissions: { publish: "mine.>", subscribe: "mine.>" } } ] }
    B { jetstream: enabled, users: [ { nkey: ${another.getPublicKey()} } ] }
}`;

tests['a login by key'] = only5(async (peer) => {
    const device = await connect5(peer, prover(key));
    assert.equal(device.connack.properties.authenticationMethod, 'nkey');
    await device.subscribe('mine/x');
    await device.publish('mine/x', 'hello');
    assert.equal((await device.next()).text, 'hello');
    await device.end();
    for (const other of [prover(nkeys.createUser()), prover(nkeys.createUser(), key.getPublicKey())])
        await assert.rejects(connect5(peer, other), { code: 0x87 });
}, { more: byKey });

tests['who came by key proves it again, and stays who it is'] = only5(async (peer) => {
    const device = await connect5(peer, prover(key));
    await device.subscribe('mine/x', { qos: 1 });
    for (let i = 0; i < 3; i++) {
        const proved = once(device.client, 'proved');
        device.client.proveAgain();
        await device.publish('mine/x', `${i}`, { qos: 1 });
        const [packet] = await within(proved, 'AUTH');
        assert.equal(packet.properties.authenticationMethod, 'nkey');
        assert.equal((await device.next()).text, `${i}`);
    }
    await device.end();
    const liar = await connect5(peer, prover(key));
    let told = once(liar.client, 'disconnect');
    liar.client.proveAgain(another.getPublicKey()); // whose key it does not have
    assert.equal((await within(told, 'DISCONNECT'))[0].reasonCode, 0x87);
    await liar.end(true);
    // a session does not move to another account
    const mover = await connect5(peer, prover(another));
    told = once(mover.client, 'disconnect');
    mover.client.handleAuth = (packet, answer) => {
        const proof = Buffer.from(key.sign(packet.properties.authenticationData)).toString('base64url');
        const properties = { authenticationMethod: 'nkey', authenticationData: Buffer.from(proof) };
        answer(undefined, { cmd: 'auth', reasonCode: 0x18, properties });
    };
    mover.client.proveAgain(key.getPublicKey());
    assert.equal((await within(told, 'DISCONNECT'))[0].reasonCode, 0x87);
    await mover.end(true);
}, { more: byKey });

const [operator, system, fleet] = ['O', 'A', 'A'].map(keyPair);
const byJwt = `operator: ${sign(operator, { sub: operator.getPublicKey(), nats: { type: 'operator', version: 2 } })}
    system_account: ${system.getPublicKey()}
    resolver: MEMORY
    resolver_preload {
        ${system.getPublicKey()}: ${accountToken(operator, system)}
        ${fleet.getPublicKey()}: ${accountToken(operator, fleet, { limits: { ...LIMITS, disk_storage: -1, streams: -1, consumer: -1 } })}
    }`;

tests['a renewed JWT with too few subscriptions closes only its client'] = only5(async (peer) => {
    const jwt = (subs) => sign(fleet, { sub: key.getPublicKey(), nats: { ...FREE, subs } });
    const [device, other] = [await connect5(peer, prover(key, jwt(-1))), await connect5(peer, prover(key, jwt(-1)))];
    await device.subscribe(['a', 'b']);
    const proved = once(device.client, 'proved');
    device.client.proveAgain(jwt(2));
    await within(proved, 'AUTH');
    const closed = new Promise((done) => device.client.once('close', done));
    device.client.proveAgain(jwt(1));
    await within(closed, 'the close');
    await device.end(true);
    await other.subscribe('a', { qos: 1 });
    await other.publish('a', 'still served', { qos: 1 });
    assert.equal((await other.next()).text, 'still served');
    await other.end();
}, { more: byJwt });

tests['a refused client ID with the same hash does not keep the owner out of its session'] = only5(async (peer) => {
    const connect = (clientId) => Device.connect(`mqtt://${peer.mqtt}`, { clientId, clean: false });
    const owner = () => connect('cid-03579431');
    const other = () => assert.rejects(connect('cid-09191235'), { code: 2 });
    await (await owner()).end();
    for (let i = 0; i < 50; i++) {
        const [, device] = await Promise.all([other(), owner()]);
        assert.equal(device.connack.sessionPresent, true);
        await other();
        await device.subscribe('still/connected');
        await device.end();
    }
});

// Node-RED's MQTT nodes use this library. They number their filters, subscribe to each by itself, and give a message to a
// filter only if it has no identifier or exactly that one.
tests['overlapping flows of Node-RED each get a message once'] = only5(async (peer) => {
    const flows = [['home/#', 2], ['home/+/alarm', 1], ['+/kitchen/+', 0]].map(([topic, qos], i) => ({ topic, qos, id: i + 1 }));
    const editor = await Device.connect(`mqtt://${peer.mqtt}`, { protocolVersion: 5, clientId: 'nodered', clean: true,
        keepalive: 60, resubscribe: false, properties: { requestResponseInformation: true, requestProblemInformation: true } });
    const sensor = await Device.connect(`mqtt://${peer.mqtt}`, { clientId: 'sensor' });
    for (const { topic, qos, id } of flows)
        await editor.subscribe(topic, { qos, nl: false, rap: true, rh: 0, properties: { subscriptionIdentifier: id } });
    for (const published of [0, 1, 2]) {
        await sensor.publish('home/kitchen/alarm', `smoke ${published}`, { qos: published });
        const got = [await editor.next(), await editor.next(), await editor.next()];
        for (const { qos, id } of flows) {
            const own = got.filter((m) => m.properties.subscriptionIdentifier === id);
            assert.deepEqual(own.map((m) => [m.text, m.qos]), [[`smoke ${published}`, Math.min(qos, published)]]);
        }
    }
    await sensor.publish('home', 'end', { qos: 2 });
    assert.equal((await editor.next()).text, 'end');
    await Promise.all([editor.end(), sensor.end()]);
});

expectWarnings({
    '*': [PLAIN_WEBSOCKET, PLAINTEXT],
    'a shared subscription keeps what one member cannot have for another': [/A member of a shared subscription may not read/,
        /Withheld a message on "jobs\.pay"/],
    'a login by key': [LOGIN_REFUSED],
    'who came by key proves it again, and stays who it is': [LOGIN_REFUSED],
    'a renewed JWT with too few subscriptions closes only its client': [/maximum subscriptions exceeded/],
    'a refused client ID with the same hash does not keep the owner out of its session': [/stored session does not match client ID/],
});

await runAll(tests);
