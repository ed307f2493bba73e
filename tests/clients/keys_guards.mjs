// keys_guards.mjs: who may create a consumer with dead letters, by every way into a server, and where consumers with midge.*
// settings may run. The tests with a Go server need NATS_SERVER.
import assert from 'node:assert/strict';
import { until } from './cluster.mjs';
import { Admin, dead, headersOf } from './keys_admin.mjs';
import { freePort, Peer, rejects, runAll } from './peer.mjs';
import { FREE, keyPair, LIMITS, sign } from './tokens.mjs';
import { expectWarnings, PLAINTEXT } from './warnings.mjs';

const go = process.env.NATS_SERVER;
const ORDERED = { 'midge.order_by': 'subject' };
const DENIED = /no permission to publish to "secret\./;
const UNCHECKED = /cannot check the requester's permission/;
const NOT_MIDGE = /would ignore the midge\.\* settings/;

const ACCOUNTS = `accounts {
    A {
        jetstream: enabled
        users: [{ user: admin, password: p }, { user: worker, password: p, permissions: { publish: { deny: "secret.>" } } },
                { user: link, password: p, permissions: { publish: { deny: "secret.link" } } }]
        exports: [{ service: "$JS.API.>", response_type: stream }]
        imports: [{ service: { account: VAULT, subject: vault } }]
        mappings { alias: "secret.mapped", moved: "dead.moved", back: "s.back" }
    }
    B { users: [{ user: guest, password: p }], imports: [{ service: { account: A, subject: "$JS.API.>" }, to: "A.API.>" }] }
    VAULT { jetstream: enabled, users: [{ user: keeper, password: p }], exports: [{ service: vault }] }
    SYS { users: [{ user: sys, password: p }] }
}
system_account: SYS`;
const as = (user) => ({ user, pass: 'p' });

async function startServers(programs, more) {
    const routes = await Promise.all(programs.map(freePort));
    const urls = JSON.stringify(routes.map((r) => `nats://127.0.0.1:${r}`));
    const peers = [];
    for (const [i, port] of routes.entries()) {
        const cluster = routes.length > 1 ? `cluster { name: C, listen: "127.0.0.1:${port}", routes: ${urls} }` : '';
        peers.push(await Peer.start(`server_name: s${i}\nserver_tags: [s${i}]\njetstream { domain: hub }\nleafnodes { listen: "127.0.0.1:-1" }\n${cluster}\n${more}`, programs[i]));
    }
    return peers;
}

async function finish(peers, clients) {
    await Promise.all(clients.map((c) => c.nc.close()));
    for (const peer of peers.slice(1))
        await peer.close();
    return peers[0];
}

async function forgedHeadersDoNotHelp(worker) {
    const body = { stream_name: 'S', config: { durable_name: 'f', ack_policy: 'explicit', metadata: dead('secret.x') } };
    for (const fields of [{ 'Midge-Checked': 'secret.x' }, { 'Nats-Request-Info': '{"acc":"A","midge_checked":"secret.x"}' }])
        assert.match((await worker.api('CONSUMER.CREATE.S.f', body, { headers: headersOf(fields) })).error.description, DENIED);
}

async function restoringIsCreating(admin, worker) {
    await admin.stream({ name: 'SAVED', subjects: ['saved'] });
    await admin.consumer('SAVED', 'c', { ...ORDERED, ...dead('secret.saved') });
    for (const body of 'abc')
        await admin.publish('saved', body);
    await admin.ack((await admin.take('SAVED', 'c', 1))[0], '+ACK');
    // In a cluster the backup then knows only the consumer's info, in which nothing is unacknowledged.
    const { leader } = (await admin.jsm.streams.info('SAVED')).cluster;
    if (admin.replicas > 1 && (await admin.jsm.consumers.info('SAVED', 'c')).cluster.leader === leader)
        await admin.changeLeader('SAVED', 'c');
    await admin.info('SAVED', 'c', (i) => i.midge_ordering.waiting_messages === 2 && i.num_ack_pending === 0);
    const backup = await admin.backup('SAVED');
    await admin.jsm.streams.delete('SAVED');
    assert.match(await worker.restore(backup), DENIED);
    assert.equal(await admin.restore(backup), undefined);
    await admin.info('SAVED', 'c', (i) => i.num_pending === 2);
    assert.equal((await admin.take('SAVED', 'c', 1))[0].string(), 'b');
}

async function anotherAccountTakesThem(admin, keeper) {
    await keeper.stream({ name: 'VAULT', subjects: ['vault'] });
    await admin.consumer('S', 'v', dead('vault'));
    await admin.ack((await admin.take('S', 'v', 1))[0], '+TERM');
    await admin.info('S', 'v', (i) => i.num_ack_pending === 0);
    assert.equal((await keeper.jsm.streams.getMessage('VAULT', { seq: 1 })).header.get('Midge-Dead-Letter-Consumer'), 'v');
    await keeper.nc.close();
}

async function everyWayIn(programs) {
    const peers = await startServers(programs, ACCOUNTS);
    const [hub, replicas] = [peers.at(-1), programs.length];
    const edge = await Peer.start(`server_name: edge
        authorization { users: [{ user: admin, password: p }, { user: worker, password: p, permissions: { publish: { deny: "secret.edge" } } }] }
        leafnodes { remotes: [{ url: "nats://link:p@${await hub.addressOf('leafnode connections')}" }] }`);
    const clients = [await Admin.connect(peers[0], replicas, as('admin')), await Admin.connect(hub, replicas, as('worker')),
        await Admin.connect(hub, replicas, as('guest'), { apiPrefix: 'A.API' }), await Admin.connect(edge, replicas, as('worker'), { domain: 'hub' })];
    const [admin, worker, guest, remote] = clients;
    await admin.stream({ name: 'S', subjects: ['s.>'] });
    await admin.stream({ name: 'DEAD', subjects: ['dead.>'] });

    await admin.consumer('S', 'a', dead('secret.x'));
    await rejects(worker.consumer('S', 'w', dead('secret.x')), DENIED);
    await rejects(worker.consumer('S', 'w', dead('alias')), /no permission to publish to "alias"/);
    await rejects(worker.consumer('S', 'w', dead('back')), /leads back/);
    await worker.consumer('S', 'w', dead('moved'));
    await rejects(worker.jsm.consumers.update('S', 'w', { metadata: dead('secret.x') }), DENIED);
    await rejects(worker.jsm.consumers.update('S', 'a', { max_deliver: 1 }), DENIED);
    await forgedHeadersDoNotHelp(worker);
    await admin.publish('s.x');
    await worker.ack((await worker.take('S', 'w', 1))[0], '+TERM');
    await worker.info('S', 'w', (i) => i.num_ack_pending === 0);
    assert.equal((await admin.jsm.streams.getMessage('DEAD', { seq: 1 })).subject, 'dead.moved');

    await rejects(guest.consumer('S', 'g', dead('dead.x')), UNCHECKED);
    await guest.consumer('S', 'g', ORDERED);
    await rejects(remote.consumer('S', 'r', dead('secret.edge')), DENIED);
    await rejects(remote.consumer('S', 'r', dead('secret.link')), DENIED);
    await remote.consumer('S', 'r', dead('dead.x'));

    await anotherAccountTakesThem(admin, await Admin.connect(hub, replicas, as('keeper')));
    await restoringIsCreating(admin, worker);
    return finish([...peers, edge], clients);
}

async function inOperatorMode() {
    const [operator, system, app] = ['O', 'A', 'A'].map(keyPair);
    const account = (key, limits) => `${key.getPublicKey()}: ${sign(operator, { sub: key.getPublicKey(), nats: { limits, type: 'account', version: 2 } })}`;
    const peer = await Peer.start(`jetstream {}
        operator: ${sign(operator, { sub: operator.getPublicKey(), nats: { system_account: system.getPublicKey(), type: 'operator', version: 2 } })}
        resolver: MEMORY
        resolver_preload { ${account(system, LIMITS)}, ${account(app, { ...LIMITS, disk_storage: 1e6, mem_storage: 100 })} }`);
    const jwt = sign(app, { sub: keyPair('U').getPublicKey(), nats: { ...FREE, bearer_token: true, pub: { deny: ['secret.>'] } } });
    const a = await Admin.connect(peer, 1, { authenticator: () => ({ jwt }) });
    await a.stream({ name: 'S', subjects: ['s'] });
    await a.stream({ name: 'DEAD', subjects: ['dead'], storage: 'memory' });
    await rejects(a.consumer('S', 'c', dead('secret.x')), DENIED);
    await a.consumer('S', 'c', dead('dead'));
    await a.publish('s', 'more than the quota of the account allows in memory, with its headers');
    await a.ack((await a.take('S', 'c', 1))[0], '+TERM');
    await a.info('S', 'c', (i) => /resource limits exceeded/.test(i.midge_dead_letter.error) && i.num_ack_pending === 1);
    return finish([peer], [a]);
}

// s0 and s1 are midge, and s2 is the Go server.
async function besideTheGoServer() {
    const peers = await startServers([undefined, undefined, go], ACCOUNTS);
    const [a, onGo] = [await Admin.connect(peers[0], 3, as('admin')), await Admin.connect(peers[2], 3, as('admin'))];
    const sys = Object.assign(new Admin(), { nc: await peers[0].connect(as('sys')) });
    const lead = (name) => until(`${name} is the meta leader`, async () => {
        const { error } = await sys.api('META.LEADER.STEPDOWN', { placement: { preferred: name } }, { timeout: 1000 });
        return /is already leader/.test(error?.description) || error;
    });
    const servers = ({ cluster }) => [cluster.leader, ...(cluster.replicas ?? []).map((r) => r.name)].sort().join();
    await a.stream({ name: 'S', subjects: ['s'] });
    await lead('s2');
    await rejects(a.consumer('S', 'c', ORDERED), /api level/);
    await lead('s0');
    await rejects(a.consumer('S', 'c', ORDERED), NOT_MIDGE);
    await a.consumer('S', 'plain', {});
    await rejects(a.jsm.consumers.update('S', 'plain', { metadata: ORDERED }), NOT_MIDGE);
    await rejects(onGo.consumer('S', 'c', dead('dead'), { num_replicas: 1 }), UNCHECKED);
    await a.consumer('S', 'c', ORDERED, { num_replicas: 2 });
    await a.info('S', 'c', (i) => servers(i) === 's0,s1');
    await rejects(a.jsm.consumers.update('S', 'c', { num_replicas: 3 }), NOT_MIDGE);
    await rejects(a.jsm.streams.update('S', { num_replicas: 1 }), NOT_MIDGE);

    await a.stream({ name: 'ONE', subjects: ['one'], num_replicas: 1, placement: { tags: ['s0'] } });
    await a.jsm.streams.update('ONE', { placement: undefined });
    await a.consumer('ONE', 'c', ORDERED);
    await rejects(a.jsm.streams.update('ONE', { num_replicas: 3 }), NOT_MIDGE);
    await a.jsm.streams.update('ONE', { num_replicas: 2 });
    await a.info('ONE', 'c', (i) => servers(i) === 's0,s1');
    return finish(peers, [a, onGo, sys]);
}

// The Go server finds waiting and terminated messages overdue, and delivers them.
async function aMoveBackLosesNothing() {
    const peer = await Peer.start('jetstream {}');
    let a = await Admin.connect(peer, 1);
    await a.stream({ name: 'S', subjects: ['s'], retention: 'workqueue' });
    await a.consumer('S', 'c', { ...ORDERED, ...dead('dead') });
    for (const body of 'abc')
        await a.publish('s', body);
    await a.ack((await a.take('S', 'c', 1))[0], '+TERM');
    await a.info('S', 'c', (i) => i.midge_ordering.waiting_messages === 2);
    await a.nc.close();
    await peer.stop();
    peer.program = go;
    await peer.restart();
    a = await Admin.connect(peer, 1);
    assert.deepEqual((await a.take('S', 'c', 3)).map((m) => m.string()), ['a', 'b', 'c']);
    return finish([peer], [a]);
}

expectWarnings({
    '*': [PLAINTEXT],
    'beside the Go server': [/is a Go server/],
    'a move back loses nothing': [/has a setting that cannot work/],
    'every way into one server': [/has a setting that cannot work/,
        /Restore for stream 'A > SAVED' failed/],
    'every way into three servers': [/has a setting that cannot work/,
        /Restore for stream 'A > SAVED' failed/, /Stream restore failed for 'A > SAVED'/,
        /JetStream removes stream 'A > SAVED', because its restore was not completed/],
    'in operator mode, with a quota': [/resource limits exceeded for account/, /its dead letter to 'dead/,
        /^Problem (account_near_limit|dead_letters_failing):/],
});

await runAll({
    'every way into one server': () => everyWayIn([undefined]),
    'every way into three servers': () => everyWayIn([undefined, undefined, undefined]),
    'in operator mode, with a quota': inOperatorMode,
    ...(go ? { 'beside the Go server': besideTheGoServer, 'a move back loses nothing': aMoveBackLosesNothing } : {}),
});
