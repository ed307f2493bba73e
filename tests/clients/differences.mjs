// differences.mjs: small behaviours that have no other test. The first group also passes on the Go server, and
// docs/differences/ lists the second.
import assert from 'node:assert/strict';
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { createConnection, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect as connectTls, TLSSocket } from 'node:tls';
import { until as untilWithin } from './cluster.mjs';
import { certs, freePort, isMidge, load, nats, next, Peer, rejects, runAll, startThings, WAIT_MS, within } from './peer.mjs';
import { accountToken, FREE, keyPair, sign } from './tokens.mjs';
import { expectWarnings, PLAINTEXT, PLAIN_WEBSOCKET, TLS_PROBE, VIOLATION } from './warnings.mjs';

const { createUser } = load('@nats-io/nkeys');
const mqtt = load('mqtt');

const folder = mkdtempSync(join(tmpdir(), 'differences-'));
const until = (what, holds) => untilWithin(what, holds, 3 * WAIT_MS);
const ask = async (nc, subject, body = {}) => (await nc.request(subject, JSON.stringify(body), { timeout: WAIT_MS })).json();
const api = (nc, what, body) => ask(nc, `$JS.API.${what}`, body);
const pem = (name) => readFileSync(`${certs}/${name}.pem`);
const serverTls = (more = '') => `tls { cert_file: "${certs}/server.pem", key_file: "${certs}/server-key.pem", ca_file: "${certs}/ca.pem", ${more} }`;

async function monitored(config) {
    const port = await freePort();
    const peer = await Peer.start(`http: "127.0.0.1:${port}"\n${config}`);
    return Object.assign(peer, { get: async (path) => (await fetch(`http://127.0.0.1:${port}/${path}`)).json() });
}

function reload(peer, from, to) {
    writeFileSync(peer.config, `${readFileSync(peer.config)}`.replace(from, () => to));
    peer.output = '';
    peer.child.kill('SIGHUP');
    return peer.logs(/Reloaded server configuration/);
}

// Returns what `-t` prints.
function check(config, env = {}) {
    writeFileSync(`${folder}/check.conf`, config);
    const { stdout, stderr } = spawnSync(process.env.SERVER_UNDER_TEST, ['-t', '-c', `${folder}/check.conf`], { env: { ...process.env, ...env } });
    return `${stdout}${stderr}`;
}

// Returns all that a server sends until it closes the connection or `end` appears.
function exchange(port, bytes, end = /$./) {
    let text = '';
    const socket = createConnection(port, '127.0.0.1').on('error', () => {});
    socket.on('data', (data) => end.test((text += data)) && socket.destroy()).write(bytes);
    return within(new Promise((done) => socket.on('close', () => done(text))), 'the end of the exchange');
}

async function operatorMode(claims = {}, more = '') {
    const [operator, system, app] = ['O', 'A', 'A'].map(keyPair);
    const bearer = (key) => ({ authenticator: nats.jwtAuthenticator(sign(key, { sub: keyPair('U').getPublicKey(), nats: { ...FREE, bearer_token: true } })) });
    const [key, jwt] = [app.getPublicKey(), accountToken(operator, app, claims)];
    const peer = await monitored(`${more}
        operator: ${sign(operator, { sub: operator.getPublicKey(), nats: { system_account: system.getPublicKey(), type: 'operator', version: 2 } })}
        resolver { type: full, dir: "${folder}/${key}" }
        resolver_preload { ${system.getPublicKey()}: ${accountToken(operator, system)}, ${key}: ${jwt} }`);
    return { peer, app, key, jwt, asUser: bearer(app), asAdmin: bearer(system) };
}

async function twoMembers() {
    const [ports, peers] = [[await freePort(), await freePort()], []];
    for (const [i, port] of ports.entries()) {
        peers.push(await monitored(`server_name: s${i}, jetstream: enabled
            cluster { name: C, listen: "127.0.0.1:${port}", routes: ${JSON.stringify(ports.map((p) => `nats://127.0.0.1:${p}`))} }`));
    }
    const nc = await peers[0].connect();
    await until('a stream', async () => (await api(nc, 'STREAM.CREATE.S', { name: 'S', num_replicas: 2 })).error ?? true);
    return { peers, nc };
}

const likeGo = {
    async 'monitoring shows leaf nodes and JWTs, except bearer tokens'() {
        const { peer, app, key, jwt, asUser } = await operatorMode({}, 'leafnodes { listen: "127.0.0.1:-1" }');
        const user = createUser();
        const token = sign(app, { sub: user.getPublicKey(), nats: FREE });
        writeFileSync(`${folder}/user.creds`, `-----BEGIN NATS USER JWT-----\n${token}\n------END NATS USER JWT------\n\n` +
            `-----BEGIN USER NKEY SEED-----\n${Buffer.from(user.getSeed())}\n------END USER NKEY SEED------\n`);
        const leaf = await Peer.start(`leafnodes { remotes: [{ url: "nats://${await peer.addressOf('leafnode connections')}", credentials: "${folder}/user.creds" }] }`);
        for (const filter of ['', `&acc=${key}`])
            await until('the leaf node', async () => (await peer.get(`connz?auth=1${filter}`)).connections.some((c) => c.kind === 'Leafnode' && c.jwt === token));
        for (const [login, shown] of [[{ authenticator: nats.jwtAuthenticator(token, user.getSeed()) }, token], [asUser, undefined]]) {
            const nc = await peer.connect(login);
            const cid = nc.info.client_id;
            const shows = (state) => until(state, async () => (await peer.get(`connz?auth=1&state=${state}&cid=${cid}`)).connections[0].jwt === shown);
            await shows('open');
            assert.equal((await peer.get(`connz?cid=${cid}`)).connections[0].jwt, undefined, 'only auth=1 shows it');
            await nc.close();
            await shows('closed');
            assert.equal((await peer.get(`connz?state=closed&cid=${cid}`)).connections[0].jwt, shown);
        }
        const detail = (await peer.get(`accountz?acc=${key}`)).account_detail;
        assert.deepEqual([detail.jwt, detail.decoded_jwt.sub], [jwt, key]);
        await leaf.close();
        return peer;
    },
    async 'monitoring shows a chain, and does not count "no responders"'() {
        const peer = await monitored(serverTls('verify: true'));
        const nc = await peer.connect({ tls: { caFile: `${certs}/ca.pem`, certFile: `${certs}/chain.pem`, keyFile: `${certs}/chain-key.pem` } });
        await rejects(nc.request('nobody'), /no responders/);
        const [shown] = (await peer.get(`connz?auth=1&cid=${nc.info.client_id}`)).connections;
        assert.deepEqual([new Set(shown.tls_peer_certs.map((c) => c.cert_sha256)).size, shown.out_msgs, shown.out_bytes], [2, 0, 0]);
        return peer;
    },
    async 'a server of an unknown authority gets the alert bad_certificate'() {
        const hub = createServer().listen(0, '127.0.0.1');
        await once(hub, 'listening');
        const alert = once(hub, 'connection').then(([socket]) => once(new TLSSocket(socket, { isServer: true, cert: pem('other'), key: pem('other-key') }), '_tlsError'));
        const peer = await Peer.start(`leafnodes { remotes: [{ url: "tls://127.0.0.1:${hub.address().port}", ${serverTls('handshake_first: true')} }] }`);
        assert.match(`${await within(alert, 'the alert').catch((error) => error)}`, /bad certificate/);
        hub.close();
        return peer;
    },
    async 'monitoring of a cluster has replication, times and positions'() {
        const { peers, nc } = await twoMembers();
        const routed = async () => (await Promise.all(peers.map((p) => p.get('accstatz?unused=1'))))
            .reduce((sum, z) => sum + z.account_statz.find((a) => a.acc === '$G').sent.routes.msgs, 0);
        const local = await peers[(await api(nc, 'STREAM.UPDATE.S', { name: 'S', subjects: ['S', 'T'], num_replicas: 2 })).cluster.leader[1]].connect();
        await api(local, 'CONSUMER.CREATE.S.C', { stream_name: 'S', config: { durable_name: 'C', filter_subject: 'T' } });
        const before = await routed();
        for (let i = 0; i < 5; i++)
            await ask(local, 'S');
        assert.equal(await routed(), before + 5);
        await nc.request('$JS.API.CONSUMER.MSG.NEXT.S.C', '{"expires":200000000}', { timeout: WAIT_MS });
        for (const peer of peers)
            await until('the position', async () => (await peer.get('jsz?consumers=1')).account_details[0].stream_detail[0].consumer_detail[0].delivered.stream_seq === 5);
        const { wal } = (await peers[0].get('raftz')).$SYS._meta_;
        assert(Date.parse(wal.first_ts) > 0 && Date.parse(wal.last_ts) >= Date.parse(wal.first_ts), JSON.stringify(wal));
        await peers[1].close();
        return peers[0];
    },
};

const unlikeGo = {
    async 'a HUP during the start waits'() {
        const [pipe, text] = [`${folder}/pipe.conf`, `listen: "127.0.0.1:-1", jetstream { store_dir: "${folder}/hup" }`];
        execFileSync('mkfifo', [pipe]);
        const peer = Object.assign(new Peer(), { output: '', child: spawn(process.env.SERVER_UNDER_TEST, ['-c', pipe]) });
        Peer.alive.add(peer.child);
        peer.child.stderr.on('data', (bytes) => (peer.output += bytes));
        const writer = await open(pipe, 'w'); // The server is reading its configuration now.
        peer.child.kill('SIGHUP');
        rmSync(pipe);
        writeFileSync(pipe, text);
        await writer.write(text);
        await writer.close();
        await peer.logs(/Reloaded server configuration/);
        assert.match(peer.output, /Server is ready.*Trapped "hangup"/s);
    },
    async 'configurations'() {
        assert.match(check('authorization { users: { a: b } }'), /map\[\.\.\.\]/);
        assert.match(check('authorization { users: $USERS }', { USERS: '[{ user: a, password: b }]' }), /is valid/);
        assert.match(check('server_name: 1\u0663'), /is valid/);
    },
    async 'a permission has at most 4,096 tokens'() {
        const user = (tokens) => `authorization { users: [{ user: a, password: b, permissions: { publish: "${'a.'.repeat(tokens - 1)}*" } }] }`;
        await assert.rejects(Peer.start(user(4097)));
        return Peer.start(user(4096));
    },
    async 'a short write deadline closes no reader, and a closed connection keeps 1,024 subscriptions'() {
        const peer = await monitored('write_deadline: "1ns"');
        const nc = await peer.connect();
        const query = `connz?subs=1&acc=$G&cid=${nc.info.client_id}`;
        for (let i = 0; i < 2000; i++)
            nc.subscribe(`s${i}`);
        await nc.flush();
        assert.equal(new Set((await peer.get(query)).connections[0].subscriptions_list).size, 2000);
        await nc.close();
        await until('its list', async () => (await peer.get(`${query}&state=closed`)).connections[0].subscriptions_list.length === 1024);
        return peer;
    },
    async 'a handshake that OCSP checks issues no ticket'() {
        const peer = await Peer.start(serverTls('verify: true, handshake_first: true, ocsp_peer: true'));
        const login = async (session) => {
            const socket = connectTls({ host: '127.0.0.1', port: peer.port, ca: pem('ca'), cert: pem('client'), key: pem('client-key'), session });
            socket.on('session', (ticket) => (socket.ticket = ticket));
            await within(once(socket, 'data'), 'INFO');
            assert(!socket.isSessionReused());
            return socket.destroy().ticket;
        };
        await login(await login());
        return peer;
    },
    async 'operator mode'() {
        const limits = { subs: -1, data: -1, payload: -1, conn: -1, disk_storage: 2 ** 40, mem_storage: -1, streams: -1, consumer: -1 };
        const { peer, key, jwt, asUser, asAdmin } = await operatorMode({ limits }, 'jetstream { max_file_store: 1GB }');
        const [nc, admin] = [await peer.connect(asUser), await peer.connect(asAdmin)];
        assert.equal((await api(nc, 'INFO')).limits.max_storage, 2 ** 40);
        const headers = nats.headers();
        headers.set('Any', 'header');
        assert.equal((await admin.request(`$SYS.REQ.ACCOUNT.${key}.CLAIMS.UPDATE`, jwt, { headers, timeout: WAIT_MS })).json().data.code, 200);
        await nc.close();
        await peer.logs(/Disk sync:/);
        return peer;
    },
    async 'streams'() {
        const peer = await Peer.start('jetstream: enabled');
        const nc = await peer.connect();
        await api(nc, 'STREAM.CREATE.M', { name: 'M', subjects: ['m.>'], max_age: 1e8, allow_msg_ttl: true, subject_delete_marker_ttl: 6e10, subject_transform: { src: 'm.>', dest: 'm.x.>' } });
        await ask(nc, 'm.a');
        await until('the marker', async () => (await api(nc, 'STREAM.MSG.GET.M', { seq: 2 })).message.subject === 'm.x.a');
        await api(nc, 'STREAM.CREATE.I', { name: 'I', subjects: ['i.*'], retention: 'interest' });
        for (const name of ['a', 'b']) {
            await api(nc, `CONSUMER.CREATE.I.${name}`, { stream_name: 'I', config: { durable_name: name, filter_subject: `i.${name}`, ack_policy: 'explicit' } });
            await ask(nc, `i.${name}`);
        }
        await api(nc, 'CONSUMER.DELETE.I.a');
        await until('the removal', async () => (await api(nc, 'STREAM.INFO.I')).state.first_seq === 2);
        nc.subscribe('push.>');
        await api(nc, 'CONSUMER.CREATE.M.p', { stream_name: 'M', config: { durable_name: 'p', deliver_subject: 'push.p' } });
        assert.equal((await api(nc, 'CONSUMER.INFO.M.p')).push_bound, undefined);
        await api(nc, 'STREAM.CREATE.C', { name: 'C', sources: [{ name: 'M' }] });
        await until('the copy', async () => (await api(nc, 'STREAM.INFO.C')).state.messages === 1);
        await api(nc, 'STREAM.PURGE.C');
        await peer.stop('SIGKILL');
        await peer.restart();
        const again = await peer.connect();
        await api(again, 'STREAM.UPDATE.M', { ...(await api(again, 'STREAM.INFO.M')).config, max_age: 0 });
        await ask(again, 'm.b');
        await until('only the new message', async () => (await api(again, 'STREAM.MSG.GET.C', { seq: 2 })).message.subject === 'm.x.b');
        return peer;
    },
    async 'a member keeps its meta log while JetStream is off'() {
        const { peers, nc } = await twoMembers();
        await reload(peers[1], 'jetstream: enabled', 'jetstream: disabled');
        assert(readFileSync(`${peers[1].folder}/jetstream/$SYS/_js_/_meta_/tav.idx`).length > 0);
        await reload(peers[1], 'jetstream: disabled', 'jetstream: enabled');
        await until('a quorum', async () => (await api(nc, 'STREAM.CREATE.T', { name: 'T' })).error ?? true);
        await peers[1].close();
        return peers[0];
    },
    async 'open batches have a bound'() {
        const peer = await Peer.start('jetstream: enabled');
        const [nc, body] = [await peer.connect(), Buffer.alloc(1e6)];
        await api(nc, 'STREAM.CREATE.S', { name: 'S', allow_atomic: true });
        let [reply, count] = ['', 0];
        while (reply === '') {
            const headers = nats.MsgHdrsImpl.fromRecord({ 'Nats-Batch-Id': ['b'], 'Nats-Batch-Sequence': [`${++count}`] });
            reply = (await nc.request('S', body, { headers, timeout: WAIT_MS })).string();
        }
        assert.deepEqual([JSON.parse(reply).error.err_code, count], [10199, 269]);
        return peer;
    },
    async 'a restore goes by its backup, and leaves nothing if it fails'() {
        const { peers, nc } = await twoMembers();
        const [sub, chunks] = [nc.subscribe('backup'), []];
        await until('a message', async () => (await ask(nc, 'S')).seq > 0);
        const { config, state } = await api(nc, 'STREAM.SNAPSHOT.S', { deliver_subject: 'backup' });
        for (let m; (m = await next(sub)).data.length > 0; m.respond())
            chunks.push(m.data);
        await api(nc, 'STREAM.DELETE.S');
        const restore = async (data) => {
            const to = (await api(nc, 'STREAM.RESTORE.S', { config: { ...config, first_seq: 100 }, state })).deliver_subject;
            await until('the chunk', () => nc.request(to, data, { timeout: WAIT_MS }).then(() => true));
            return (await nc.request(to, '', { timeout: WAIT_MS })).json();
        };
        assert((await restore(Buffer.concat(chunks).subarray(0, 40))).error);
        await until('the name is free', async () => (await api(nc, 'STREAM.DELETE.S')).error?.err_code === 10059);
        assert.equal((await restore(Buffer.concat(chunks))).state.first_seq, 1);
        await peers[1].close();
        return peers[0];
    },
    async 'a reload reaches the connections between servers'() {
        const [route, gateway, hub] = [await freePort(), await freePort(), createServer().listen(0, '127.0.0.1')];
        await once(hub, 'listening');
        const peer = await Peer.start(`cluster { name: C, listen: "127.0.0.1:${route}", authorization { user: u, password: "secret" } }
            gateway { name: C, listen: "127.0.0.1:${gateway}", gateways: [{ name: D, url: "nats://127.0.0.1:${hub.address().port}", ${serverTls()} }] }`);
        const greetings = [];
        hub.on('connection', (socket) => socket.on('error', () => {}).once('data', (data) => (greetings.push(`${data}`), socket.destroy()))
            .write('INFO {"server_id":"D1","gateway":"D"}\r\n'));
        await peer.logs(/Server is ready/);
        const inbound = exchange(route, 'CONNECT {"user":"u","pass":"secret","name":"N","cluster":"C"}\r\nINFO {"server_id":"N","cluster":"C"}\r\n');
        await reload(peer, serverTls(), '');
        await until('a plain CONNECT', async () => greetings.some((text) => text.startsWith('CONNECT')));
        await reload(peer, 'secret', '$2a$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW');
        await inbound;
        assert.doesNotMatch(await exchange(gateway, 'CONNECT {"gateway":"E"}\r\nINFO {"server_id":"E1","gateway":"E"}\r\nRMSG $G nobody 0\r\n\r\nPING\r\n', /PONG/), /RS- /);
        hub.close();
        return peer;
    },
    async 'MQTT and WebSocket'() {
        const peer = await startThings({ more: `jetstream { domain: site7 }, mappings { lost: [{ destination: lost, weight: 0% }] }
            authorization { users: [{ user: "a\\r\\nForged: b", password: x }] }` });
        const [device, nc] = [await mqtt.connectAsync(`mqtt://${peer.mqtt}`, { username: 'a\r\nForged: b', password: 'x', reconnectPeriod: 0 }),
            await peer.connect({ user: 'a\r\nForged: b', pass: 'x' })];
        await within(device.publishAsync('lost', 'x', { qos: 1 }), 'the PUBACK');
        await within(device.publishAsync('kept', 'x', { qos: 1, retain: true }), 'the PUBACK');
        assert.doesNotMatch(`${Buffer.from((await api(nc, 'STREAM.MSG.GET.$MQTT_rmsgs', { seq: 1 })).message.hdrs, 'base64')}`, /Forged/);
        const staged = nc.subscribe('$MQTT.>');
        await nc.flush();
        await within(device.publishAsync('once', 'x', { qos: 2 }), 'the PUBCOMP');
        await until('an ID with the domain', async () => /site7/.test((await next(staged)).headers?.get('Nats-Msg-Id')));
        device.publish('$MQTT/msgs/a', 'x');
        await peer.logs(/Publish Violation/);
        device.end(true);
        await exchange(peer.mqtt.split(':')[1], Buffer.from([0x10, 0x81, 0x80, 0x20])); // A CONNECT of 512 KiB and a byte.
        const upgrade = (path, more = '') => exchange(peer.websocket.split(':')[1], `GET ${path} HTTP/1.1\r\nHost: h\r\nUpgrade: websocket\r\n` +
            `Connection: Upgrade\r\nSec-WebSocket-Key: ${'A'.repeat(22)}==\r\nSec-WebSocket-Version: 13\r\n${more}\r\n`, /\r\n/);
        assert.match(await upgrade('//a/../b'), / 101 /);
        assert.doesNotMatch(await upgrade('/', `Long: ${'x'.repeat(70000)}\r\n`), / 101 /);
        return peer;
    },
};

process.on('exit', () => rmSync(folder, { recursive: true }));
const probe = await Peer.start();
const onMidge = await isMidge(probe.port);
await probe.close();

expectWarnings({
    '*': [TLS_PROBE, PLAINTEXT, PLAIN_WEBSOCKET],
    'a server of an unknown authority gets the alert bad_certificate': [/TLS leafnode handshake error/],
    'a handshake that OCSP checks issues no ticket': [/Clients that are not using "TLS Handshake First"/],
    'a restore goes by its backup, and leaves nothing if it fails': [/Restore for stream '\$G > S' failed/,
        /Stream restore failed for '\$G > S'/, /JetStream removes stream '\$G > S', because its restore was not completed/],
    'a reload reaches the connections between servers': [/Authorization Violation/],
    'MQTT and WebSocket': [VIOLATION, /maximum payload exceeded/, /websocket handshake error: HTTP request is too long/],
});

await runAll({ ...likeGo, ...(onMidge ? unlikeGo : {}) });
