// values.mjs [SEEDS [FIRST]]: gives every number and duration of the configuration zero, negative and huge values. Each seed
// also draws a mixture of them. A server may refuse a value, but it must not crash, hang or lose an acknowledged message.
import assert from 'node:assert/strict';
import { rmSync } from 'node:fs';
import { WAIT_MS, nats, next, runAll } from '../peer.mjs';
import { accountToken, FREE, keyPair, LIMITS, sign } from '../tokens.mjs';
import { expectWarnings } from '../warnings.mjs';
import { Random, Server, api, must, referenceRows, seeds, setAt } from './world.mjs';

const LONGEST = `${2n ** 63n - 1n}ns`;
const NUMBERS = [0, -1, 2 ** 31 - 1, 2n ** 32n, 2n ** 63n - 1n];
const VALUES = { integer: NUMBERS, size: NUMBERS, seconds: [0, -1, 2n ** 63n - 1n], duration: ['0s', '-1s', LONGEST] };

// Where the blocks of the reference stand in the configuration below.
const PLACES = {
    'Top level': '', rate_limit: 'rate_limit.', authorization: 'authorization.', ocsp_cache: 'ocsp_cache.',
    'accounts.NAME.limits': 'accounts.A.limits.', 'accounts.NAME.jetstream': 'accounts.A.jetstream.',
    'accounts.NAME.exports': 'accounts.B.exports.0.', 'Response permissions': 'accounts.B.users.0.permissions.allow_responses.',
    jetstream: 'jetstream.', 'jetstream.limits': 'jetstream.limits.', 'jetstream.limits.batch': 'jetstream.limits.batch.',
    leafnodes: 'leafnodes.', 'leafnodes.authorization': 'leafnodes.authorization.', mqtt: 'mqtt.', websocket: 'websocket.',
    cluster: 'cluster.', 'cluster.authorization': 'cluster.authorization.',
};

const settings = referenceRows().filter((row) => row.block in PLACES && !/port$/.test(row.key))
    .flatMap((row) => (VALUES[row.type] ?? []).map((value) => [PLACES[row.block] + row.key, value]));

function configOf(server, chosen) {
    const config = {
        server_name: 'S', jetstream: {}, leafnodes: { listen: server.address('leaf') }, mqtt: { listen: server.address('mqtt') },
        websocket: { listen: server.address('websocket'), no_tls: true },
        accounts: {
            A: { jetstream: {}, users: [{ user: 'a', password: 'p' }], imports: [{ service: { account: 'B', subject: 'echo' } }] },
            B: { users: [{ user: 'b', password: 'p' }], exports: [{ service: 'echo' }] },
        },
    };
    // The server has a route only to itself, so JetStream would find no leader.
    if (chosen.some(([path]) => path.startsWith('cluster.')))
        Object.assign(config, { jetstream: undefined, mqtt: undefined, cluster: { name: 'c', listen: server.address('route'), routes: [`nats://${server.address('route')}`] } });
    chosen.forEach(([path, value]) => setAt(config, path, value));
    return config;
}

// Returns how far a client gets. Any step may be refused.
async function tour(server) {
    const done = { echoed: false, stored: false };
    const open = await Promise.all(['a', 'b'].map((user) => server.connect({ user, pass: 'p' }).catch(() => undefined)));
    const [a, b] = open, request = (subject, body) => Promise.race([a.request(subject, body, { timeout: 3000 }), a.closed()]);
    try {
        b.subscribe('echo', { callback: (_, m) => m?.respond('') });
        await Promise.race([b.flush(), b.closed()]);
        for (const nc of open) // nats.js takes -1 for a limit.
            nc.info.max_payload = Math.abs(nc.info.max_payload) * 1000;
        done.echoed = (await request('echo', '')).data.length === 0;
        await request('$JS.API.STREAM.CREATE.S', '{"name":"S","max_msgs":10}');
        done.stored = (await request('S', 'x')).json().seq === 1;
    } catch {
        // `done` says which step has failed.
    }
    await Promise.all(open.map((nc) => nc?.close()));
    return done;
}

// Returns the result of the tour, or undefined if the server has refused the configuration.
async function play(server, chosen) {
    const label = chosen.map(([path, value]) => `${path}: ${value}`).join(', ');
    rmSync(server.store, { recursive: true, force: true });
    if (!await server.run(configOf(server, chosen)).then(() => true, () => false)) {
        assert.equal(await server.ended, 1, `${label}:\n${server.output}`);
        return undefined;
    }
    const done = await tour(server);
    assert.equal(await server.stop(), 0, `${label}:\n${server.output}`);
    if (done.stored) {
        await server.run(configOf(server, chosen));
        assert.equal((await server.page('jsz')).json.messages, 1, label);
        assert.equal(await server.stop(), 0, `${label}:\n${server.output}`);
    }
    return done;
}

// Plays the lists of settings on four servers at a time.
async function playAll(lists, check = () => {}) {
    const left = [...lists];
    await Promise.all([0, 1, 2, 3].map(async () => {
        const server = await Server.make();
        for (let chosen; (chosen = left.pop()) !== undefined;)
            check(chosen, await play(server, chosen));
        rmSync(server.folder, { recursive: true });
    }));
}

// A limit or a timeout that is huge must not stop anything.
function checkHuge([[path, value]], done) {
    const isHuge = value === LONGEST || value >= 2 ** 31 - 1;
    if (done !== undefined && (isHuge || (path === 'max_payload' && value === -1)))
        assert.deepEqual(done, { echoed: true, stored: !path.startsWith('cluster.') }, `${path}: ${value}`);
}

async function withConsumer(work) {
    const server = await Server.make();
    await server.run({ jetstream: {} });
    const nc = await server.connect();
    await must(nc, 'STREAM.CREATE.S', { name: 'S', allow_direct: true });
    await must(nc, 'CONSUMER.CREATE.S.C', { stream_name: 'S', config: { durable_name: 'C', ack_policy: 'explicit' } });
    await work(nc, (subject, body) => {
        const sub = nc.subscribe(nats.createInbox());
        nc.publish(`$JS.API.${subject}`, JSON.stringify(body), { reply: sub.getSubject() });
        return sub;
    });
    await nc.close();
    return server;
}

// Returns whether a user with these claims can log in and subscribe.
async function admits(userClaims, limits = {}) {
    const [operator, account, user] = ['O', 'A', 'U'].map(keyPair), server = await Server.make();
    await server.run({
        operator: sign(operator, { sub: operator.getPublicKey(), nats: { type: 'operator', version: 2 } }), resolver: 'MEMORY',
        resolver_preload: { [account.getPublicKey()]: accountToken(operator, account, { limits: { ...LIMITS, ...limits } }) },
    });
    const jwt = sign(account, { sub: user.getPublicKey(), nats: { ...FREE, bearer_token: true, ...userClaims } });
    const nc = await server.connect({ authenticator: nats.jwtAuthenticator(jwt) }).catch(() => undefined);
    nc?.subscribe('own', { callback: (_, m) => m?.respond('') });
    const works = await Promise.race([nc?.request('own', 'x', { timeout: WAIT_MS }), nc?.closed().then(() => undefined)]).catch(() => undefined);
    await nc?.close();
    await server.close();
    return works !== undefined;
}

const tests = {
    async 'each key with each extreme value'() {
        assert.ok(settings.length > 250);
        await playAll(settings.map((setting) => [setting]), checkHuge);
    },

    'a pull whose expiry has passed takes no message': () => withConsumer(async (nc, send) => {
        await nc.request('S', 'job');
        for (const expires of [-1, -(2 ** 62)])
            assert.equal((await next(send('CONSUMER.MSG.NEXT.S.C', { batch: 1, expires }))).headers?.code, 408);
        assert.equal((await next(send('CONSUMER.MSG.NEXT.S.C', { batch: 1, expires: 2 ** 62 }))).string(), 'job');
    }),

    'a pull gets at most one heartbeat in a millisecond': () => withConsumer(async (nc, send) => {
        const sub = send('CONSUMER.MSG.NEXT.S.C', { batch: 1, expires: 100e6, idle_heartbeat: 5 });
        let heartbeats = 0;
        while ((await next(sub)).headers.code === 100)
            heartbeats++;
        assert.ok(heartbeats <= 100, `${heartbeats}`);
    }),

    'an empty subject in multi_last matches nothing': () => withConsumer(async (nc, send) => {
        await nc.request('S', 'value');
        assert.equal((await next(send('DIRECT.GET.S', { multi_last: [''] }))).headers.code, 404);
        assert.equal((await next(send('DIRECT.GET.S', { multi_last: ['', 'S'] }))).string(), 'value');
        assert.equal((await api(nc, 'STREAM.INFO.S')).state.messages, 1);
    }),

    async 'the hours and limits of a JWT mean what they mean to the Go server'() {
        const allDay = [{ start: '0:00:00', end: '9:00:00.5' }, { start: '9:00:00', end: '0:00:00' }];
        assert.equal(await admits({ times: allDay }), true);
        for (const limit of ['conn', 'subs', 'payload'])
            assert.equal(await admits({}, { [limit]: -2 }), false, limit);
        assert.equal(await admits({ payload: -2 }), false);
    },
};
for (const seed of seeds(1)) {
    const random = new Random(seed), plain = settings.filter(([path]) => !path.startsWith('cluster.'));
    tests[`mixtures, seed ${seed}`] = () => playAll(Array.from({ length: 20 }, () => [0, 1, 2, 3].map(() => random.pick(plain))));
}

expectWarnings({ '*': [/./] }); // Most of these values deserve a warning.
await runAll(tests, 500000);
