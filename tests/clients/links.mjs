// links.mjs: what must not cross a leaf connection, and what probes, older peers and late clients see of a server.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createConnection } from 'node:net';
import { until } from './cluster.mjs';
import { certs, checkConfig, freePort, isMidge, next, Peer, runAll, skip, startThings, WAIT_MS, within } from './peer.mjs';
import { expectWarnings, PLAIN_WEBSOCKET, PLAINTEXT, TLS_PROBE, VIOLATION } from './warnings.mjs';

const DIGITS = '0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz';
const hashOf = (name) => [...createHash('sha256').update(name).digest().subarray(0, 8)].map((byte) => DIGITS[byte % 62]).join('');
const closeAll = async (...groups) => {
    for (const group of groups)
        await Promise.all(group.map((one) => one.close()));
};
const remote = async (hub, more = '') => `leafnodes { remotes: [{url: "nats://${await hub.addressOf('leafnode connections')}", ${more}}] }`;

// Subscribes, and returns the list that gets the subjects of the messages.
function hear(nc, subject) {
    const subjects = [];
    nc.subscribe(subject, { callback: (_, m) => subjects.push(m.subject) });
    return subjects;
}

const reach = (from, subject, heard) => until(`${subject} arrives`, async () => (from.publish(subject), heard.includes(subject)), WAIT_MS);

async function dial(address) {
    const socket = createConnection(Number(address.split(':')[1]), '127.0.0.1').on('error', () => {});
    socket.text = '';
    socket.on('data', (data) => (socket.text += data));
    await within(once(socket, 'data'), 'INFO');
    return socket;
}

// A subscriber at each hub makes the first site send its messages.
async function anIsolatedSiteGetsNothingFromAnother() {
    const route = await freePort();
    const hubConfig = (more) => `leafnodes { listen: "127.0.0.1:-1", isolate_leafnode_interest: true }\ncluster { name: c, pool_size: -1, ${more} }`;
    const hubs = [await Peer.start(hubConfig(`listen: "127.0.0.1:${route}"`)),
        await Peer.start(hubConfig(`listen: "127.0.0.1:-1", routes: ["nats://127.0.0.1:${route}"]`))];
    const sites = await Promise.all([0, 0, 1].map(async (i) => Peer.start(await remote(hubs[i]))));
    const clients = await Promise.all([...hubs, ...sites].map((peer) => peer.connect()));
    const heard = clients.map((nc) => hear(nc, 'm.*'));
    for (const to of [3, 4])
        await reach(clients[0], 'm.before', heard[to]);
    for (const hub of [0, 1])
        await reach(clients[2], 'm.secret', heard[hub]);
    for (const hub of [0, 1])
        await reach(clients[hub], `m.after${hub}`, heard[3 + hub]);
    assert(!heard[3].includes('m.secret') && !heard[4].includes('m.secret'));
    await closeAll(clients, sites, hubs);
}

async function accountHashesAreResolved() {
    const own = hashOf('$G');
    const hub = await Peer.start('leafnodes { listen: "127.0.0.1:-1" }\nmappings { in: "out.{{account-hash()}}" }');
    const site = await Peer.start(await remote(hub, 'deny_exports: ["p.{{account-hash()}}"]'));
    const [up, down] = [await hub.connect(), await site.connect()];
    const heard = hear(up, '>');
    await reach(down, 'p.first', heard);
    down.publish(`p.${own}`);
    await reach(down, 'p.last', heard);
    up.publish('in');
    await up.flush();
    assert(!heard.includes(`p.${own}`) && heard.includes(`out.${own}`));
    assert.match(checkConfig(await remote(hub, 'deny_exports: ["p.{{unknown()}}"]')).stderr, /not a valid subject/);
    await closeAll([up, down], [site, hub]);
}

async function anImportNamesItsAccountByHash() {
    const peer = await Peer.start(`accounts {
        A { users: [{user: a, password: p}], exports: [{stream: "e.{{account-hash()}}"}] }
        B { users: [{user: b, password: p}], imports: [{stream: {account: A, subject: "e.{{account-hash-import()}}"}, to: "i.{{account-hash()}}"}] } }`);
    const [a, b] = await Promise.all(['a', 'b'].map((user) => peer.connect({ user, pass: 'p' })));
    const sub = b.subscribe('i.*');
    await b.flush();
    a.publish(`e.${hashOf('A')}`);
    assert.equal((await next(sub)).subject, `i.${hashOf('B')}`);
    await closeAll([a, b]);
    return peer;
}

async function aHubSuitsOlderLeafNodesAndPingsThem() {
    const hub = await Peer.start('leafnodes { listen: "127.0.0.1:-1", no_advertise: true, compression: off, ping_interval: "100ms", ping_max: 2 }');
    const socket = await dial(await hub.addressOf('leafnode connections'));
    assert.deepEqual(JSON.parse(socket.text.slice(5)).leafnode_urls, []);
    socket.write('CONNECT {"name":"site"}\r\n');
    await within(once(socket, 'close'), 'the end of the silent connection');
    assert.match(socket.text, /Stale Connection/);
    return hub;
}

async function aProbeSeesAMissingHub() {
    const [leafPort, port] = [await freePort(), await freePort()];
    const site = await Peer.start(`http: "127.0.0.1:${port}"\nleafnodes { reconnect: 1, remotes: [{url: "nats://127.0.0.1:${leafPort}"}] }`);
    const health = async (query) => (await fetch(`http://127.0.0.1:${port}/healthz?${query}`)).status;
    await until('it is ready', async () => (await health('')) === 200);
    assert.deepEqual([await health('leaf-remotes-connected=true'), await health('leaf-remotes=true&js-server-only=true')], [503, 503]);
    const hub = await Peer.start(`leafnodes { listen: "127.0.0.1:${leafPort}" }`);
    await until('the probe passes', async () => (await health('leaf-remotes-connected=true')) === 200);
    await closeAll([site], [hub]);
}

// The test plays a Go server that has imported a pull: it names the worker's reply subject, and sends no cancellation.
async function anImportedPullEndsWithItsWorker() {
    const port = await freePort();
    const config = (name, more) => `server_name: ${name}\ncluster { name: c, pool_size: -1, ${more} }
        accounts { J { jetstream: true, users: [{user: j, password: p}] }, I {} }\njetstream: true`;
    const peers = [await Peer.start(config('a', `listen: "127.0.0.1:${port}", routes: ["nats://127.0.0.1:${port}"]`)),
        await Peer.start(config('b', `listen: "127.0.0.1:-1", routes: ["nats://127.0.0.1:${port}"]`))];
    const owner = await peers[0].connect({ user: 'j', pass: 'p' });
    const api = async (call, body = {}) => (await owner.request(`$JS.API.${call}`, JSON.stringify(body), { timeout: 2000 })).json();
    const placed = async (name) => (await api(`STREAM.CREATE.${name}`, { name })).cluster.leader === 'a';
    let count = 0;
    await until('a stream is on the first server', () => placed(`S${++count}`));
    const stream = `S${count}`;
    await api(`CONSUMER.CREATE.${stream}.c`, { stream_name: stream, config: { durable_name: 'c', ack_policy: 'explicit' } });

    const route = await dial(`127.0.0.1:${port}`);
    const send = async (text) => {
        const pongs = route.text.split('PONG').length;
        route.write(`${text}PING\r\n`);
        await until('a PONG', async () => route.text.split('PONG').length > pongs);
    };
    const header = 'NATS/1.0\r\nNats-Request-Info: {"acc":"I","reply":"worker"}\r\n\r\n';
    const body = '{"batch":1}';
    await send('CONNECT {"name":"go","cluster":"c","headers":true}\r\nINFO {"server_id":"go","server_name":"go","cluster":"c","proto":1,"headers":true}\r\n' +
        `RS+ J _R_.abc.>\r\nRS+ I worker\r\nHMSG J $JS.API.CONSUMER.MSG.NEXT.${stream}.c _R_.abc.1 ${header.length} ${header.length + body.length}\r\n${header}${body}\r\n`);
    await until('the pull waits', async () => (await api(`CONSUMER.INFO.${stream}.c`)).num_waiting === 1);
    await send('RS- I worker\r\n');
    await owner.request(stream, 'job', { timeout: WAIT_MS });
    const jobs = owner.subscribe('jobs');
    owner.publish(`$JS.API.CONSUMER.MSG.NEXT.${stream}.c`, body, { reply: 'jobs' });
    assert.equal((await next(jobs)).string(), 'job');
    route.destroy();
    await closeAll([owner], peers);
}

async function anImportedPullNamesItsReply() {
    const peer = await Peer.start(`accounts {
        J { users: [{user: j, password: p}], exports: [{service: "$JS.API.CONSUMER.MSG.NEXT.S.c"}] }
        I { users: [{user: i, password: p}], imports: [{service: {account: J, subject: "$JS.API.CONSUMER.MSG.NEXT.S.c"}, to: next}] } }`);
    const [j, i] = await Promise.all(['j', 'i'].map((user) => peer.connect({ user, pass: 'p' })));
    const pulls = j.subscribe('$JS.API.CONSUMER.MSG.NEXT.S.c');
    await j.flush();
    i.publish('next', '1', { reply: 'worker' });
    assert.equal(JSON.parse((await next(pulls)).headers.get('Nats-Request-Info')).reply, 'worker');
    await closeAll([j, i]);
    return peer;
}

async function lameDuckModeClosesTheMqttPort() {
    const peer = await startThings();
    const nc = await peer.connect();
    peer.child.kill('SIGUSR2');
    await peer.logs(/Entering lame duck mode/);
    await assert.rejects(once(createConnection(Number(peer.mqtt.split(':')[1]), '127.0.0.1'), 'connect'), /ECONNREFUSED/);
    await nc.close();
    return peer;
}

async function aCertificateMayBeOptional() {
    const peer = await Peer.start(`tls { cert_file: "${certs}/server.pem", key_file: "${certs}/server-key.pem", ca_file: "${certs}/ca.pem", verify: optional }`);
    const showing = (name) => ({ tls: { caFile: `${certs}/ca.pem`, ...(name && { certFile: `${certs}/${name}.pem`, keyFile: `${certs}/${name}-key.pem` }) } });
    await closeAll([await peer.connect(showing()), await peer.connect(showing('client'))]);
    await assert.rejects(peer.connect(showing('false')), (error) => error.code !== 'ENOENT');
    return peer;
}

async function filtersAndRepliesOfClients() {
    const port = await freePort();
    const peer = await Peer.start(`http: "127.0.0.1:${port}"
        authorization { users: [{user: a, password: p}, {user: b, password: p, permissions { subscribe { deny: ["foo.*"] } }}] }`);
    const [a, b] = await Promise.all(['a', 'b'].map((user) => peer.connect({ user, pass: 'p' })));
    assert.equal((await (await fetch(`http://127.0.0.1:${port}/connz?user=a`)).json()).total, 1);
    const deep = b.subscribe('foo.>');
    await b.flush();
    a.publish('foo.denied');
    a.publish('foo.reserved.reply', '', { reply: '$JS.EVENT.x' });
    a.publish('foo.a.b');
    assert.equal((await next(deep)).subject, 'foo.a.b');
    await closeAll([a, b]);
    return peer;
}

const probe = await Peer.start();
const onMidge = await isMidge(probe.port);
await probe.close();
if (!onMidge)
    skip('the Go server 2.15.1 behaves otherwise');

expectWarnings({
    '*': [PLAINTEXT, PLAIN_WEBSOCKET, TLS_PROBE],
    accountHashesAreResolved: [/Withheld a message/],
    aHubSuitsOlderLeafNodesAndPingsThem: [/Stale Connection/],
    aProbeSeesAMissingHub: [/Healthcheck failed/],
    aCertificateMayBeOptional: [/TLS handshake error/],
    filtersAndRepliesOfClients: [VIOLATION, /Withheld a message/],
});

await runAll({
    anIsolatedSiteGetsNothingFromAnother, accountHashesAreResolved, anImportNamesItsAccountByHash, aHubSuitsOlderLeafNodesAndPingsThem,
    aProbeSeesAMissingHub, anImportedPullEndsWithItsWorker, anImportedPullNamesItsReply, lameDuckModeClosesTheMqttPort,
    aCertificateMayBeOptional, filtersAndRepliesOfClients,
});
