// guards.mjs: the guard matrix. Every guard below is tried on every way in (guards/ways.mjs) with a login from every
// source (guards/realms.mjs). Each cell shows that allowed traffic passes and that forbidden traffic does not.
//
//     node tests/clients/guards.mjs [PATTERN]     only the guards whose names match
//
// A guard is `run(cell)`, and perhaps `where(way, realm)` if it cannot be expressed everywhere and `accounts(own, other)`
// if it needs accounts of its own. The Go server fails cells that docs/differences lists, so only midge is tested.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Cell, eventually, Row } from './guards/checks.mjs';
import { realms, staff } from './guards/realms.mjs';
import { WAYS } from './guards/ways.mjs';
import { isMidge, Peer, skip } from './peer.mjs';
import { now } from './tokens.mjs';

const withJwts = (_, realm) => realm.jwts;
const withOperator = (_, realm) => realm.operator;
const withUsers = (_, realm) => !realm.jwts;
const separate = () => {};
const SMALL = { data: 's'.repeat(500) }, LARGE = { data: 'l'.repeat(3000) };

const publishing = (rights) => ({
    async run(c) {
        const [user] = await c.users({ pub: rights(c) });
        await c.publishes(await c.login(user), 'yes');
        await c.cannotPublish(await c.login(user), 'no');
    },
});

// `allowed` are the subscriptions that bring 'yes'; `forbidden` would bring 'no'.
const subscribing = (rights, allowed, forbidden) => ({
    async run(c) {
        const [user] = await c.users({ sub: rights(c) });
        await c.receives(await c.subscriber(user, allowed), 'yes');
        await c.cannotReceive(await c.subscriber(user, [...allowed, ...forbidden]), 'no', 'yes');
    },
});

const queueing = (rights, forbidden) => ({
    where: (way) => way.queues,
    async run(c) {
        const [user] = await c.users({ sub: rights(c) });
        const endpoint = await c.subscriber(user, ['end']);
        await endpoint.subscribe(c.at('jobs.yes'), 'workers');
        await c.receives(endpoint, 'jobs.yes');
        await endpoint.subscribe(c.at(forbidden), 'audit');
        await c.cannotReceive(endpoint, 'jobs.no', 'end');
    },
});

async function payloadLimit(c, rights) {
    const [user] = await c.users(rights);
    await c.publishes(await c.login(user), 'small', SMALL);
    await c.cannotPublish(await c.login(user), 'large', LARGE);
}

async function subscriptionLimit(c, rights) {
    const [user] = await c.users(rights);
    const endpoint = await c.subscriber(user, ['1', '2', '3', '4']);
    await c.receives(endpoint, '3');
    await c.cannotReceive(endpoint, '4', '1');
}

// A change ends the connection, and the user cannot come back.
const ending = (where, edit) => ({
    where,
    accounts: separate,
    async run(c) {
        const [user] = await c.users({});
        const endpoint = await c.working(user);
        edit(user, c.account);
        await c.change();
        await c.isClosed(endpoint);
        await c.isRefused(user);
    },
});

const GUARDS = {
    'publish allow': publishing((c) => ({ allow: [c.at('yes')] })),
    'publish deny': publishing((c) => ({ deny: [c.at('no')] })),
    'subscribe allow': subscribing((c) => ({ allow: [c.at('yes')] }), ['yes'], ['no']),
    'subscribe allow against a wildcard': subscribing((c) => ({ allow: [c.at('yes')] }), ['yes'], ['*']),
    'subscribe deny': subscribing((c) => ({ deny: [c.at('no')] }), ['yes'], ['no']),
    'subscribe deny inside a wildcard': subscribing((c) => ({ deny: [c.at('no')] }), ['*'], []),
    'queue allow': queueing((c) => ({ allow: [c.at('end'), `${c.at('jobs.*')} workers`] }), 'jobs.no'),
    'queue deny': queueing((c) => ({ deny: [`${c.at('jobs.no')} audit`] }), 'jobs.no'),
    'queue deny inside a wildcard': queueing((c) => ({ deny: [`${c.at('jobs.no')} audit`] }), 'jobs.*'),
    'plain deny against a queue': queueing((c) => ({ deny: [c.at('jobs.no')] }), 'jobs.*'),

    'allow_responses': {
        where: (way) => way.replies,
        async run(c) {
            const [user] = await c.users({ responses: true });
            const endpoint = await c.subscriber(user, ['ask']);
            await c.account.clients.nats.publish(c.at('ask'), { reply: c.at('reply') });
            await eventually('the request', () => endpoint.got.some((m) => m.reply === c.at('reply')));
            await c.publishes(endpoint, 'reply');
            await c.cannotPublish(endpoint, 'reply');
        },
    },

    'lists cover the topics that MQTT stores': {
        where: (way) => way.leaf,
        async run(c) {
            const [user] = await c.users({ sub: { allow: [c.at('yes')] }, pub: { allow: [c.at('yes')] } });
            const [endpoint, spy] = [await c.login(user), await c.realm.open(WAYS.NATS, c.account.staff)];
            const stored = (name) => `$MQTT.msgs.${c.at(name)}`;
            await endpoint.subscribe(stored('*'));
            await spy.subscribe(stored('*'));
            for (const name of ['no', 'yes'])
                await endpoint.publish(stored(name));
            await spy.send('');
            spy.close();
            for (const name of ['no', 'yes'])
                await c.account.clients.mqtt.publish(c.at(name));
            await endpoint.send('');
            for (const { got } of [spy, endpoint])
                assert.deepEqual(got.map((m) => m.subject), [stored('yes')]);
        },
    },

    'account isolation': {
        async run(c) {
            const [user] = await c.users({});
            const endpoint = await c.working(user);
            await endpoint.subscribe(c.at('foreign'));
            await c.cannotReceive(endpoint, 'foreign', 'in', c.other);
            await c.cannotPublish(endpoint, 'out', {}, c.other);
        },
    },

    'identity across an import': {
        accounts(own, other) {
            other.exports = [{ type: 'service', subject: 'cell.*.service' }];
            own.imports = [{ type: 'service', subject: 'cell.*.service', account: other }];
        },
        async run(c) {
            const [user] = await c.users({});
            const headers = { 'Nats-Request-Info': JSON.stringify({ acc: c.other.name }) };
            const { text } = await c.publishes(await c.login(user), 'service', { headers }, c.other);
            const named = [...text.matchAll(/^Nats-Request-Info: ?(.*)\r$/gm)].map((line) => JSON.parse(line[1]).acc);
            assert.deepEqual(named, [c.account.name]);
        },
    },

    'stream import removed': {
        accounts(own, other) {
            other.exports = [{ type: 'stream', subject: 'cell.*.news' }];
            own.imports = [{ type: 'stream', subject: 'cell.*.news', account: other }];
        },
        async run(c) {
            const [user] = await c.users({});
            const endpoint = await c.subscriber(user, ['news', 'end']);
            await c.receives(endpoint, 'news', c.other);
            await c.change(() => (c.realm.operator ? (c.other.exports = []) : (c.account.imports = [])));
            await eventually('the import to end', async () => !(await c.isDelivered(endpoint, 'news', 'end', c.other)));
            assert(!endpoint.isClosed);
        },
    },

    'connection types': {
        async run(c) {
            const others = Object.values(WAYS).map((way) => way.type).filter((type) => type !== c.way.type);
            const [allowed, forbidden] = await c.users({ types: [c.way.type] }, { types: [...new Set(others)] });
            await c.working(allowed);
            await c.isRefused(forbidden);
        },
    },

    'source addresses': {
        where: withJwts,
        async run(c) {
            const [allowed, forbidden] = await c.users({ src: ['127.0.0.0/8'] }, { src: ['192.0.2.0/24'] });
            await c.working(allowed);
            await c.isRefused(forbidden);
        },
    },

    'account payload limit': { accounts: (own) => (own.limits = { payload: 2000 }), run: (c) => payloadLimit(c, {}) },
    'user payload limit': { where: withJwts, run: (c) => payloadLimit(c, { payload: 2000 }) },
    // A filter at QoS 1 or 2 takes more than one subscription.
    'account subscription limit': { where: (way) => !way.qos, accounts: (own) => (own.limits = { subs: 3 }), run: (c) => subscriptionLimit(c, {}) },
    'user subscription limit': { where: (way, realm) => !way.qos && realm.jwts, run: (c) => subscriptionLimit(c, { subs: 3 }) },

    'user expires': {
        where: withJwts,
        async run(c) {
            const [user] = await c.users({});
            let endpoint;
            for (let seconds = 2; !endpoint; seconds *= 2) { // a slow machine needs a longer life
                user.expires = now() + seconds;
                endpoint = await c.working(user).catch((error) => assert(now() >= user.expires - 1, error));
            }
            await c.isClosed(endpoint);
            await eventually('the second to end', () => now() > user.expires);
            await c.isRefused(user);
        },
    },

    'account expires': {
        where: withOperator,
        accounts: separate,
        async run(c) {
            const [user] = await c.users({});
            const endpoint = await c.working(user);
            await c.row.together(async () => { // the server does not take a JWT that has expired on its way
                for (let seconds = 2; !(now() < c.account.expires); seconds *= 2) {
                    c.account.expires = now() + seconds;
                    await c.realm.commit();
                }
            });
            await c.isClosed(endpoint);
            await eventually('the second to end', () => now() > c.account.expires);
            await c.isRefused(user);
        },
    },

    'user revoked': ending(withOperator, (_, account) => (account.revoked = true)),
    'account deleted': ending(withOperator, (_, account) => (account.deleted = true)),
    // The account's staff came first, and keeps its two connections.
    'connection limits lowered': ending(withOperator, (_, account) => (account.limits = { conn: 2, leaf: 0 })),
    'user removed': ending(withUsers, (user) => (user.removed = true)),
    'password changed': ending(withUsers, (user) => (user.pass = 'another')),

    'subscribe permissions narrowed': {
        where: withUsers,
        async run(c) {
            const [user] = await c.users({});
            const endpoint = await c.subscriber(user, ['yes', 'no']);
            await c.receives(endpoint, 'no');
            user.sub = { allow: [c.at('yes')] };
            await c.change();
            await eventually('the subscription to end', async () => !(await c.isDelivered(endpoint, 'no', 'yes')));
            await c.receives(endpoint, 'yes');
        },
    },

    'publish permissions narrowed': {
        where: withUsers,
        async run(c) {
            const [user] = await c.users({});
            const endpoint = await c.login(user);
            await c.publishes(endpoint, 'no');
            user.pub = { allow: [c.at('yes')] };
            await c.change();
            await c.publishes(endpoint, 'yes');
            await eventually('the permission to end', async () => !(await c.gotThrough(endpoint, 'no')));
        },
    },

    'an unrelated change keeps the connection': {
        async run(c) {
            const [user] = await c.users({});
            const endpoint = await c.working(user);
            await c.change(() => (c.account.tags = ['changed']));
            await c.working(user);
            await c.receives(endpoint, 'in');
            await c.publishes(endpoint, 'out');
        },
    },
};

// ---- the matrix ----

const results = { passed: 0, failed: 0 };

async function makeAccounts(realm, prepare) {
    const pair = [realm.addAccount({}), realm.addAccount({})];
    prepare(...pair);
    pair.forEach((account) => (account.staff = realm.addUser({ account })));
    await realm.commit();
    for (const account of pair)
        account.clients = await staff(realm, account);
    return pair;
}

const dismiss = (pair) => pair.forEach((account) => Object.values(account.clients).forEach((client) => client.close()));

async function playCell(row, way, guard, title) {
    const cell = new Cell(row, way);
    try {
        await guard.run(cell);
        results.passed++;
    } catch (error) {
        results.failed++;
        console.log(`FAIL ${title}\n${error.stack}`);
    }
    cell.close();
    row.leave();
}

async function playRealm(realm, realmName, only) {
    const shared = await makeAccounts(realm, separate);
    for (const [name, guard] of Object.entries(GUARDS).filter(([name]) => only.test(name))) {
        const ways = Object.entries(WAYS).filter(([, way]) => !guard.where || guard.where(way, realm));
        if (ways.length === 0)
            continue;
        const row = new Row(realm, ways.length);
        const pair = guard.accounts ? await makeAccounts(realm, guard.accounts) : shared;
        [row.account, row.other] = pair;
        await Promise.all(ways.map(([wayName, way]) => playCell(row, way, guard, `${name} | ${wayName} | ${realmName}`)));
        if (pair !== shared)
            dismiss(pair);
    }
    dismiss(shared);
    await realm.close();
}

const directory = mkdtempSync(join(tmpdir(), 'guards-'));
process.on('exit', () => {
    Peer.killAll();
    rmSync(directory, { recursive: true });
});
const all = Object.entries(realms(directory));
for (const [, realm] of all) {
    await realm.start();
    if (!(await isMidge(realm.ports.client)))
        skip('the matrix is for midge');
}
await Promise.all(all.map(([name, realm]) => playRealm(realm, name, new RegExp(process.argv[2] ?? ''))));
console.log(`${results.passed} passed, ${results.failed} failed`);
process.exit(results.failed === 0 && results.passed > 0 ? 0 : 1);
