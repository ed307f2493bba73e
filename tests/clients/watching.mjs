// watching.mjs: what is told while a server starts, and events that need more than a connection
// (docs/spec/monitoring-events.md).
//
// covers: MO-13 MO-18 MO-30 MO-51 MO-58 MO-74 MO-75 MO-78 MO-83 MO-84 MO-140 MO-141 MO-142 MO-143
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { closeSync, openSync, rmSync } from 'node:fs';
import { createConnection } from 'node:net';
import { once } from 'node:events';
import { freePort, next, Peer, runAll, sleep, WAIT_MS } from './peer.mjs';
import { expectWarnings, PLAINTEXT } from './warnings.mjs';

async function accepts(port) {
    for (const until = Date.now() + WAIT_MS; ; await sleep(20)) {
        const socket = createConnection(port, '127.0.0.1');
        try {
            return await once(socket, 'connect');
        } catch (error) {
            assert(Date.now() < until, `nobody answers: ${error}`);
        } finally {
            socket.destroy();
        }
    }
}

// The stream's description is a pipe that says nothing yet: who reads it waits.
async function monitoringIsThereBeforeStreamsAreRead() {
    const port = await freePort();
    const peer = await Peer.start(`http: "127.0.0.1:${port}"\njetstream {}`);
    const nc = await peer.connect();
    await nc.request('$JS.API.STREAM.CREATE.S', JSON.stringify({ name: 'S', subjects: ['s'] }));
    await nc.close();
    await peer.stop();
    const description = `${peer.folder}/jetstream/$G/streams/S/meta.inf`;
    rmSync(description);
    execFileSync('mkfifo', [description]);
    const ready = peer.restart();
    await accepts(port);
    assert.doesNotMatch(peer.output, /Listening for client connections/);
    closeSync(openSync(description, 'w'));
    await ready;
    await peer.close();
}

async function onlyTheEndOfAConnectionIsToldInTheZoneOfTheServer() {
    process.env.TZ = 'Asia/Tokyo';
    const peer = await Peer.start(`accounts { A { users: [{user: a, password: a}] }, $SYS { users: [{user: admin, password: p}] } }`);
    const admin = await peer.connect({ user: 'admin', pass: 'p' });
    const sub = admin.subscribe('$SYS.ACCOUNT.A.*');
    await admin.flush();
    await (await peer.connect({ user: 'a', pass: 'a' })).close();
    const events = [];
    while (events.length < 2) {
        const event = (await next(sub)).json();
        if (event.type.includes('.client_'))
            events.push(event);
    }
    assert.match(events[0].timestamp, /Z$/);
    assert.match(events[0].client.start, /\+09:00$/);
    assert.match(events[1].timestamp, /\+09:00$/);
    assert.equal(events[1].client.stop, events[1].timestamp);
    await admin.close();
    await peer.close();
    delete process.env.TZ;
}

async function backupsAreToldWhenTheyBeginAndEnd() {
    const peer = await Peer.start('jetstream {}');
    const nc = await peer.connect();
    const ask = async (what, body) => (await nc.request(`$JS.API.STREAM.${what}`, JSON.stringify(body))).json();
    await ask('CREATE.S', { name: 'S', subjects: ['s'] });
    const told = nc.subscribe('$JS.EVENT.ADVISORY.STREAM.*.>');
    const chunks = nc.subscribe('chunks');
    const { config, state } = await ask('SNAPSHOT.S', { deliver_subject: 'chunks' });
    const bytes = [];
    for (let msg = await next(chunks); msg.data.length > 0; msg = await next(chunks)) {
        bytes.push(msg.data);
        msg.respond();
    }
    const expect = async (what) => assert.equal((await next(told)).subject, `$JS.EVENT.ADVISORY.STREAM.${what}`);
    await expect('SNAPSHOT_CREATE.S');
    await expect('SNAPSHOT_COMPLETE.S');
    const { deliver_subject: to } = await ask('RESTORE.T', { config: { ...config, name: 'T', subjects: ['t'] }, state });
    for (const chunk of [...bytes, ''])
        await nc.request(to, chunk);
    await expect('RESTORE_CREATE.T');
    const events = [await next(told), await next(told)].map((msg) => msg.subject.split('.')[4]);
    assert.deepEqual(events.sort(), ['CREATED', 'RESTORE_COMPLETE']);
    await nc.close();
    await peer.close();
}

// Two servers: what each says of the other, and which of them has a stream.
async function eachServerOfAClusterSpeaksForItself() {
    const ports = [];
    while (ports.length < 4)
        ports.push(await freePort());
    const member = (name, port, more) => Peer.start(`server_name: ${name}\nhttp: "127.0.0.1:${port}"\njetstream {}
        cluster { name: c, listen: "127.0.0.1:${port === ports[0] ? ports[2] : ports[3]}", pool_size: -1, ${more}
            routes: [ "nats://127.0.0.1:${ports[2]}", "nats://127.0.0.1:${ports[3]}" ] }`);
    const rules = 'permissions { import: ">", export { allow: ">", deny: "bar" } }';
    const [a, b] = await Promise.all([member('a', ports[0], rules), member('b', ports[1], '')]);
    const ask = async (port, path) => (await fetch(`http://127.0.0.1:${port}${path}`)).json();
    const until = async (what, look) => {
        for (const end = Date.now() + 3 * WAIT_MS; !(await look().catch(() => false)); await sleep(100))
            assert(Date.now() < end, `timed out waiting for ${what}:\n${a.output}`);
    };
    let others; // Both servers dial, so the route that was seen first may close as a duplicate.
    await until('the route', async () => (others = await ask(ports[1], '/routez')).num_routes === 1);
    const rights = { import: { allow: ['>'] }, export: { allow: ['>'], deny: ['bar'] } };
    const own = await ask(ports[0], '/routez');
    assert.deepEqual({ import: own.import, export: own.export }, rights);
    assert.equal(others.import, undefined);
    assert.deepEqual({ import: others.routes[0].import, export: others.routes[0].export }, rights);
    const nc = await b.connect();
    await until('the stream', async () => {
        const { error } = (await nc.request('$JS.API.STREAM.CREATE.S', JSON.stringify({ name: 'S', subjects: ['s.x'] }))).json();
        return !error;
    });
    const states = [];
    for (const port of ports.slice(0, 2))
        states.push(await ask(port, '/healthz?account=$G&stream=S'));
    states.sort((x, y) => x.status.length - y.status.length);
    assert.deepEqual(states, [{ status: 'ok' }, { status: 'unavailable', error: 'JetStream stream "S" not found on account "$G"' }]);
    await nc.close();
    await a.close();
    await b.close();
}

// No leader yet, one leader, half of the cluster gone: what probes, /jsz and advisories tell of it.
async function aClusterNeedsALeader() {
    const ports = [];
    while (ports.length < 4)
        ports.push(await freePort());
    const member = (name, http, port) => Peer.start(`server_name: ${name}\nhttp: "127.0.0.1:${http}"\njetstream {}
        system_account: SYS
        accounts { SYS { users: [{ user: sys, password: sys }] }, A { jetstream: enabled, users: [{ user: a, password: a }] } }
        cluster { name: c, listen: "127.0.0.1:${port}", routes: [ "nats://127.0.0.1:${ports[2]}", "nats://127.0.0.1:${ports[3]}" ] }`);
    const ask = async (i, path) => {
        const answer = await fetch(`http://127.0.0.1:${ports[i]}${path}`);
        return [answer.status, await answer.json()];
    };
    const healthy = async (i, status, error, end = Date.now() + 6 * WAIT_MS) => {
        for (let got; (got = await ask(i, '/healthz'))[0] !== status || !error.test(got[1].error ?? ''); await sleep(100))
            assert(Date.now() < end, `${i}: ${JSON.stringify(got)}, wanted ${status} ${error}`);
    };
    const both = [await member('a', ports[0], ports[2])];
    await healthy(0, 503, /^JetStream (is still recovering meta layer|has not established contact with a meta leader(: 1 of .*)?)$/);
    assert.deepEqual(await ask(0, '/healthz?js-enabled-only=true'), [200, { status: 'ok' }]);
    const meta = (await ask(0, '/varz'))[1].jetstream.meta;
    assert.deepEqual([meta.name, meta.leader, meta.snapshot.last_time], ['c', undefined, '0001-01-01T00:00:00Z']);
    const ofSystem = [await both[0].connect({ user: 'sys', pass: 'sys' })];
    const elected = ofSystem[0].subscribe('$JS.EVENT.ADVISORY.*.LEADER_ELECTED.>');
    const domain = ofSystem[0].subscribe('$JS.EVENT.ADVISORY.DOMAIN.LEADER_ELECTED');
    const ofAccount = [await both[0].connect({ user: 'a', pass: 'a' })];
    const seen = ofAccount[0].subscribe('$JS.EVENT.ADVISORY.*.LEADER_ELECTED.>');
    const unseen = ofAccount[0].subscribe('$JS.EVENT.ADVISORY.DOMAIN.LEADER_ELECTED');
    await Promise.all([ofSystem[0].flush(), ofAccount[0].flush()]);
    both.push(await member('b', ports[1], ports[3]));
    const first = (await next(domain, 3 * WAIT_MS)).json();
    assert.equal(first.type, 'io.nats.jetstream.advisory.v1.domain_leader_elected');
    assert.match(first.leader, /^[0-9A-Za-z]{8}$/);
    assert.equal(first.cluster, 'c');
    // The election can end before the leader has learned the other server's name.
    const isNamed = ({ name, peer }) => ['a', 'b', `Server name unknown at this time (peerID: ${peer})`].includes(name);
    assert.equal(new Set(first.replicas.filter(isNamed).map(({ name }) => name)).size, 2, JSON.stringify(first));
    assert.equal(first.replicas.length, 2);
    await healthy(0, 200, /^$/);
    await healthy(1, 200, /^$/);
    const leader = (await ask(0, '/varz'))[1].jetstream.meta.leader;
    assert.equal(first.replicas.find(({ peer }) => peer === first.leader).name, leader);
    for (const i of [0, 1]) {
        const answer = await fetch(`http://127.0.0.1:${ports[i]}/jsz?leader-only=1`), text = await answer.text();
        assert.deepEqual([answer.status, text.startsWith('{')], 'ab'[i] === leader ? [200, true] : [400, false]);
        assert(text.startsWith('{') || text === 'filtered response: not leader', text);
    }

    const request = async (what, body) => (await ofAccount[0].request(`$JS.API.${what}`, JSON.stringify(body), { timeout: WAIT_MS })).json();
    const { error } = await request('STREAM.CREATE.S', { name: 'S', subjects: ['s'], num_replicas: 2 });
    assert.equal(error, undefined);
    const [own, system] = [(await next(seen)).json(), (await next(elected)).json()];
    assert.deepEqual(system, { ...own, account: 'A' });
    assert.deepEqual([own.stream, own.replicas.map(({ name }) => name).sort()], ['S', ['a', 'b']]);
    assert.equal((await request('CONSUMER.CREATE.S.C', { stream_name: 'S', config: { durable_name: 'C', ack_policy: 'explicit' } })).error, undefined);
    const [ownC, systemC] = [(await next(seen)).json(), (await next(elected)).json()];
    assert.deepEqual(systemC, { ...ownC, account: 'A' });
    assert.deepEqual([ownC.stream, ownC.consumer], ['S', 'C']);

    await healthy(0, 200, /^$/);
    await healthy(1, 200, /^$/);

    const details = async (i, more) => {
        const [, { streams_leader: led, account_details: accounts = [] }] = await ask(i, `/jsz?consumers=1${more}`);
        return { led, streams: accounts.find(({ name }) => name === 'A')?.stream_detail ?? [] };
    };
    const leaders = [];
    for (const i of [0, 1]) {
        for (const end = Date.now() + WAIT_MS; !(await details(i, '&raft=1')).streams[0]?.consumer_raft_groups?.length; await sleep(50))
            assert(Date.now() < end);
        assert.equal((await details(i, '')).streams[0].stream_raft_group, undefined);
        const { led, streams: [stream] } = await details(i, '&raft=1');
        assert.match(stream.stream_raft_group, /^S-R2F-/);
        assert.match(stream.consumer_raft_groups[0].raft_group, /^C-R2F-/);
        assert.equal(led, own.leader === 'ab'[i] ? 1 : undefined);
        leaders.push((await details(i, '&stream-leader-only=1')).streams.length);
    }
    assert.deepEqual(leaders, own.leader === 'a' ? [1, 0] : [0, 1]);
    const group = (await ask(0, '/raftz'))[1].SYS._meta_;
    assert.deepEqual([group.size, group.quorum_needed, Object.values(group.peers).map(({ name }) => name)], [2, 2, ['b']]);
    const groups = Object.values((await ask(0, '/raftz?acc=A'))[1].A);
    assert.deepEqual(groups.map(({ state }) => state === 'LEADER'), [ownC.leader === 'a', own.leader === 'a']);
    assert.equal((await ask(0, '/jsz'))[1].ha_assets, 3);

    // who leads the stream stays, alone
    const left = own.leader === 'a' ? 0 : 1;
    ofSystem.push(await both[left].connect({ user: 'sys', pass: 'sys' }));
    ofAccount.push(await both[left].connect({ user: 'a', pass: 'a' }));
    const lost = [ofSystem[1], ofAccount[1]].map((nc) => nc.subscribe('$JS.EVENT.ADVISORY.STREAM.QUORUM_LOST.S'));
    await Promise.all([ofSystem[1].flush(), ofAccount[1].flush()]);
    await Promise.all([...(left === 1 ? [ofSystem[0], ofAccount[0]] : [])].map((nc) => nc.close()));
    await both[1 - left].close();
    const [there, here] = [(await next(lost[0], 6 * WAIT_MS)).json(), (await next(lost[1])).json()];
    assert.deepEqual(there, { ...here, account: 'A' });
    assert.deepEqual([here.type, here.stream, here.replicas.length], ['io.nats.jetstream.advisory.v1.stream_quorum_lost', 'S', 2]);
    await healthy(left, 503, /^JetStream (is not current with the|has not established contact with a) meta leader$/);
    assert.equal(unseen.getReceived(), 0);
    await Promise.all([...ofSystem, ...ofAccount].map((nc) => nc.close()));
    await both[left].close();
}

// Leaf nodes stand among the connections, and requests find the servers of one cluster.
async function leafNodesAreConnections() {
    const http = await freePort(), port = await freePort();
    const hub = await Peer.start(`http: "127.0.0.1:${http}"\nsystem_account: SYS\ncluster { name: hubs, listen: "127.0.0.1:-1" }
        accounts { SYS { users: [{ user: sys, password: sys }] }, A { users: [{ user: leaf, password: leaf }] } }
        leafnodes { listen: "127.0.0.1:${port}" }`);
    const leaf = await Peer.start(`leafnodes { remotes: [ { url: "nats-leaf://leaf:leaf@127.0.0.1:${port}" } ] }`);
    const ask = async () => (await fetch(`http://127.0.0.1:${http}/connz?auth=1`)).json();
    for (const end = Date.now() + WAIT_MS; (await ask()).num_connections === 0; await sleep(20))
        assert(Date.now() < end, hub.output);
    const { num_connections: count, connections: [c] } = await ask();
    assert.deepEqual([count, c.kind, c.type, c.account, c.ip], [1, 'Leafnode', undefined, 'A', '127.0.0.1']);
    const nc = await hub.connect({ user: 'sys', pass: 'sys' });
    assert.equal((await nc.request('$SYS.REQ.SERVER.PING.LEAFZ', '{"cluster":"hub"}')).json().data.leafnodes, 1);
    await assert.rejects(nc.request('$SYS.REQ.SERVER.PING.LEAFZ', '{"cluster":"others"}', { timeout: 300 }));
    await nc.close();
    await leaf.close();
    await hub.close();
}

expectWarnings({
    '*': [PLAINTEXT],
    eachServerOfAClusterSpeaksForItself: [/Healthcheck failed/],
    monitoringIsThereBeforeStreamsAreRead: [/checksums do not match/, /^Problem stream_(offline|failed):/],
});

await runAll({
    aClusterNeedsALeader,
    leafNodesAreConnections,
    eachServerOfAClusterSpeaksForItself,
    monitoringIsThereBeforeStreamsAreRead,
    onlyTheEndOfAConnectionIsToldInTheZoneOfTheServer,
    backupsAreToldWhenTheyBeginAndEnd,
});
