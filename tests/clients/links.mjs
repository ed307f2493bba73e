// links.mjs: what must not cross a leaf connection, and what probes, older peers and late clients see of a server.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createConnection, createServer } from 'node:net';
import { until } from './cluster.mjs';
import { certs, checkConfig, freePort, isMidge, nats, next, Peer, runAll, skip, startThings, WAIT_MS, within } from './peer.mjs';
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

// Collects what arrives in `text`. `tell` returns when the server has read the operations.
function record(socket) {
    socket.text = '';
    socket.on('error', () => {}).on('data', (data) => (socket.text += data));
    socket.tell = async (text) => {
        const pongs = socket.text.split('PONG').length;
        socket.write(`${text}PING\r\n`);
        await until('a PONG', async () => socket.text.split('PONG').length > pongs);
    };
    return socket;
}

async function dial(address) {
    const socket = record(createConnection(Number(address.split(':')[1]), '127.0.0.1'));
    await within(once(socket, 'data'), 'INFO');
    return socket;
}

// Plays the only server of the cluster "far". Returns the gateway connection for its messages, and that for its interest.
async function joinByGateway(peer) {
    const listener = createServer().listen(0, '127.0.0.1');
    await once(listener, 'listening');
    const url = `127.0.0.1:${listener.address().port}`;
    const info = `INFO {"server_id":"go","server_name":"go","gateway":"far","gateway_url":"${url}","gateway_urls":["${url}"],"gateway_nrp":true,"gateway_iom":true,"headers":true}\r\n`;
    const accepted = once(listener, 'connection');
    const messages = await dial(await peer.addressOf('gateways connections'));
    messages.write(`CONNECT {"name":"go","gateway":"far"}\r\n${info}`);
    const interest = record((await within(accepted, 'the outbound gateway'))[0]);
    listener.close();
    // These commands begin and end the list of an account's interest.
    const commands = ['I', 'J'].flatMap((account) => [2, 3].map((command) => `INFO {"gateway":"far","gateway_cmd":${command},"gateway_cmd_payload":"${btoa(account)}"}\r\n`));
    await interest.tell(info + commands.join(''));
    return { messages, interest };
}

async function joinByRoute(peer) {
    const route = await dial(await peer.addressOf('route connections'));
    await route.tell('CONNECT {"name":"go","cluster":"c","headers":true}\r\nINFO {"server_id":"go","server_name":"go","cluster":"c","proto":1,"headers":true}\r\n');
    return { messages: route, interest: route };
}

// A subscriber at each hub makes the first site send its messages. `joined` gives a hub's link to the port of the first.
const anIsolatedSiteGetsNothing = (joined) => async () => {
    const port = await freePort();
    const hubs = [];
    for (const isFirst of [true, false])
        hubs.push(await Peer.start(`leafnodes { listen: "127.0.0.1:-1", isolate_leafnode_interest: true }\naccounts { SYS {} }, system_account: SYS\n${joined(isFirst, port)}`));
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
};

const isolationCrossesRoutes = anIsolatedSiteGetsNothing((isFirst, port) => `cluster { name: c, pool_size: -1,
    ${isFirst ? `listen: "127.0.0.1:${port}"` : `listen: "127.0.0.1:-1", routes: ["nats://127.0.0.1:${port}"]`} }`);
const isolationCrossesGateways = anIsolatedSiteGetsNothing((isFirst, port) => (isFirst
    ? `gateway { name: east, listen: "127.0.0.1:${port}" }`
    : `gateway { name: west, listen: "127.0.0.1:-1", gateways: [{name: east, url: "nats://127.0.0.1:${port}"}] }`));

async function aLeafNodeSpeaksOnlyForItsAccount() {
    const hub = await Peer.start('leafnodes { listen: "127.0.0.1:-1", compression: off }');
    const nc = await hub.connect();
    const requests = nc.subscribe('svc');
    await nc.flush();
    const site = await dial(await hub.addressOf('leafnode connections'));
    const header = 'NATS/1.0\r\nA: b\r\nNats-Request-Info: {"acc":"ANOTHER","user":"u"}\r\n\r\n';
    // A burst and a large message each take another path.
    const bodies = [...Array(40).fill('hi'), 'x'.repeat(300000)];
    await site.tell(`CONNECT {"name":"site","headers":true}\r\n${bodies.map((body) => `HMSG svc r ${header.length} ${header.length + body.length}\r\n${header}${body}\r\n`).join('')}`);
    for await (const m of requests) {
        assert.deepEqual([JSON.parse(m.headers.get('Nats-Request-Info')), m.headers.get('A'), m.string()], [{ acc: '$G', user: 'u' }, 'b', bodies.shift()]);
        if (bodies.length === 0)
            break;
    }
    site.destroy();
    await nc.close();
    return hub;
}

// A server that judged each of the members would need minutes.
async function aHugeQueueWeightStallsNobody() {
    const hub = await Peer.start('leafnodes { listen: "127.0.0.1:-1", compression: off }');
    const sites = await Promise.all([0, 1, 2].map(async (i) => {
        const site = await dial(await hub.addressOf('leafnode connections'));
        await site.tell(`CONNECT {"name":"site${i}"}\r\nLS+ job q 999999999\r\n`);
        return site;
    }));
    const nc = await hub.connect();
    for (let i = 0; i < 6000; i++)
        nc.publish('job', '', { reply: 'r' });
    await within(nc.flush(), 'the flush');
    await Promise.all(sites.map((site) => site.tell('')));
    const counts = sites.map((site) => site.text.split('MSG job').length - 1);
    assert(counts[0] + counts[1] + counts[2] === 6000 && Math.min(...counts) > 0, `${counts}`);
    sites.forEach((site) => site.destroy());
    await nc.close();
    return hub;
}

async function aLeafClusterHasNoWhiteSpaceInItsName() {
    const hub = await Peer.start('leafnodes { listen: "127.0.0.1:-1", compression: s2_fast }');
    for (const cluster of ['a b', 'a\tb', 'a\rb', 'a\nb']) {
        for (const verb of ['CONNECT', 'INFO']) {
            const site = await dial(await hub.addressOf('leafnode connections'));
            site.write(`${verb} ${JSON.stringify({ name: 'site', cluster })}\r\n`);
            await within(once(site, 'close'), 'the refusal');
            assert.match(site.text, /cluster name cannot contain spaces/);
        }
    }
    return hub;
}

// Without the two keys, the second PING would come after 15 seconds, and the close after 45.
async function aGatewayHasItsOwnPings() {
    const peer = await Peer.start('gateway { name: c, listen: "127.0.0.1:-1", ping_interval: "200ms", ping_max: 4 }');
    const { messages, interest } = await joinByGateway(peer);
    await until('the silent connection ends', async () => interest.closed);
    assert.match(interest.text, /Stale Connection/);
    assert.equal(interest.text.match(/PING/g).length, 4);
    messages.destroy();
    return peer;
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
    await site.logs(new RegExp(`connection created for account: \\$G \\(127.0.0.1:${leafPort}\\)`));
    await hub.close();
    await site.logs(new RegExp(`connection closed: .*, Host: 127.0.0.1:${leafPort}`));
    await site.close();
}

async function aProbeCannotAskForAnUnknownCheck() {
    const port = await freePort();
    const peer = await Peer.start(`http: "127.0.0.1:${port}"\naccounts { SYS { users: [{user: sys, password: p}] } }\nsystem_account: SYS`);
    const health = async (query) => (await fetch(`http://127.0.0.1:${port}/healthz?${query}`)).status;
    await until('it is ready', async () => (await health('')) === 200);
    for (const query of ['routes-connected=true', 'details=true&routes-connected=1', 'strict=True'])
        assert.equal(await health(query), 400, query);
    for (const query of ['routes-connected=false', 'v=1', '_=1700000000&probe=ready&x', 'js%2Dserver-only=true', 'details=true', '=&&'])
        assert.equal(await health(query), 200, query);
    const admin = await peer.connect({ user: 'sys', pass: 'p' });
    const ask = async (body) => (await admin.request('$SYS.REQ.SERVER.PING.HEALTHZ', JSON.stringify(body), { timeout: WAIT_MS })).json();
    assert.match((await ask({ tags: [], 'routes-connected': true })).error.description, /unknown health check option: routes-connected$/);
    assert.equal((await ask({ exact_match: true, Details: true, later: { on: true }, other: false })).data.status, 'ok');
    await admin.close();
    return peer;
}

async function aTraceOnlyMessageJoinsNoBatch() {
    const peer = await Peer.start('jetstream: true');
    const nc = await peer.connect();
    const api = async (call, body) => (await nc.request(`$JS.API.STREAM.${call}.S`, body, { timeout: WAIT_MS })).json();
    await api('CREATE', '{"name":"S","allow_atomic":true}');
    const [traces, headers] = [nc.subscribe('trace'), nats.headers()];
    Object.entries({ 'Batch-Id': 'b', 'Batch-Sequence': '1', 'Batch-Commit': '1', 'Trace-Dest': 'trace', 'Trace-Only': 'true' })
        .forEach(([name, value]) => headers.set(`Nats-${name}`, value));
    nc.publish('S', '', { headers });
    assert.equal((await next(traces)).json().events.find((e) => e.type === 'js').error, 'batch publish does not support trace-only messages');
    assert.equal((await api('INFO', '')).state.messages, 0);
    const transformed = '{"name":"S","subjects":["s"],"subject_transform":{"src":"s","dest":"{{account-hash()}}"},"allow_atomic":true}';
    assert.match((await api('UPDATE', transformed)).error.description, /function is not available in this context/);
    await nc.close();
    return peer;
}

// The test plays a Go server that has imported a pull: it names the worker's reply subject, and sends no cancellation.
const anImportedPullEndsWithItsWorker = (join, isAck) => async () => {
    const port = await freePort();
    const config = (name, more) => `server_name: ${name}\ncluster { name: c, pool_size: -1, ${more} }\ngateway { name: c, listen: "127.0.0.1:-1" }
        accounts { SYS {}, J { jetstream: true, users: [{user: j, password: p}] }, I {} }\njetstream: true, system_account: SYS`;
    const peers = [await Peer.start(config('a', `listen: "127.0.0.1:${port}", routes: ["nats://127.0.0.1:${port}"]`)),
        await Peer.start(config('b', `listen: "127.0.0.1:-1", routes: ["nats://127.0.0.1:${port}"]`))];
    const owner = await peers[0].connect({ user: 'j', pass: 'p' });
    const api = async (call, body = {}) => (await owner.request(`$JS.API.${call}`, JSON.stringify(body), { timeout: 2000 })).json();
    const placed = async (name) => (await api(`STREAM.CREATE.${name}`, { name })).cluster.leader === 'a';
    let count = 0;
    await until('a stream is on the first server', () => placed(`S${++count}`));
    const stream = `S${count}`;
    await api(`CONSUMER.CREATE.${stream}.c`, { stream_name: stream, config: { durable_name: 'c', ack_policy: 'explicit' } });

    const { messages, interest } = await join(peers[0]);
    const header = 'NATS/1.0\r\nNats-Request-Info: {"acc":"I","reply":"worker"}\r\n\r\n';
    const body = '{"batch":1}';
    const [subject, request] = isAck ? [`$JS.ACK.${stream}.c.1.1.1.0.0`, `+NXT ${body}`] : [`$JS.API.CONSUMER.MSG.NEXT.${stream}.c`, body];
    await interest.tell('RS+ J _R_.abc.>\r\nRS+ I worker\r\n');
    await messages.tell(`HMSG J ${subject} _R_.abc.1 ${header.length} ${header.length + request.length}\r\n${header}${request}\r\n`);
    await until('the pull waits', async () => (await api(`CONSUMER.INFO.${stream}.c`)).num_waiting === 1);
    await interest.tell('RS- I worker\r\n');
    await owner.request(stream, 'job', { timeout: WAIT_MS });
    const jobs = owner.subscribe('jobs');
    owner.publish(`$JS.API.CONSUMER.MSG.NEXT.${stream}.c`, body, { reply: 'jobs' });
    assert.equal((await next(jobs)).string(), 'job');
    [messages, interest].forEach((socket) => socket.destroy());
    await closeAll([owner], peers);
};

async function anImportedPullNamesItsReply() {
    const peer = await Peer.start(`accounts {
        J { users: [{user: j, password: p}], exports: [{service: "$JS.API.CONSUMER.MSG.NEXT.S.c"}, {service: "$JS.ACK.>"}] }
        I { users: [{user: i, password: p}], imports: [{service: {account: J, subject: "$JS.API.CONSUMER.MSG.NEXT.S.c"}, to: next},
            {service: {account: J, subject: "$JS.ACK.>"}}] } }`);
    const [j, i] = await Promise.all(['j', 'i'].map((user) => peer.connect({ user, pass: 'p' })));
    const pulls = j.subscribe('$JS.>');
    await j.flush();
    i.publish('next', '1', { reply: 'worker' });
    for (const ack of ['+NXT', '+ACK'])
        i.publish('$JS.ACK.S.c.1.1.1.0.0', ack, { reply: 'worker' });
    const named = [];
    for await (const m of pulls) {
        if (named.push(JSON.parse(m.headers.get('Nats-Request-Info')).reply) === 3)
            break;
    }
    assert.deepEqual(named, ['worker', 'worker', undefined]);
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
    aGatewayHasItsOwnPings: [/Stale Connection/],
    aLeafClusterHasNoWhiteSpaceInItsName: [/cannot contain spaces/],
    aProbeSeesAMissingHub: [/Healthcheck failed/],
    aCertificateMayBeOptional: [/TLS handshake error/],
    filtersAndRepliesOfClients: [VIOLATION, /Withheld a message/],
});

await runAll({
    isolationCrossesRoutes, isolationCrossesGateways, aLeafNodeSpeaksOnlyForItsAccount, aLeafClusterHasNoWhiteSpaceInItsName, aGatewayHasItsOwnPings,
    aPullEndsBeyondARoute: anImportedPullEndsWithItsWorker(joinByRoute, false),
    aPullEndsBeyondAGateway: anImportedPullEndsWithItsWorker(joinByGateway, false),
    aNextAckEndsBeyondARoute: anImportedPullEndsWithItsWorker(joinByRoute, true),
    aHugeQueueWeightStallsNobody, aProbeCannotAskForAnUnknownCheck, aTraceOnlyMessageJoinsNoBatch, accountHashesAreResolved, anImportNamesItsAccountByHash, aHubSuitsOlderLeafNodesAndPingsThem,
    aProbeSeesAMissingHub, anImportedPullNamesItsReply, lameDuckModeClosesTheMqttPort,
    aCertificateMayBeOptional, filtersAndRepliesOfClients,
});
