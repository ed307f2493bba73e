// reloads.mjs [SEEDS [FIRST]]: a reload must equal a restart. Each seed makes every change of reload_changes.mjs, a few at a
// time. New connections must then meet what they meet after a restart. An open connection must have the rights of a new
// one, and must be closed if and only if its login is now refused.
import assert from 'node:assert/strict';
import { cpSync, rmSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { WAIT_MS, runAll, sleep } from '../peer.mjs';
import { expectWarnings } from '../warnings.mjs';
import { apply, changesOf, isExcused } from './reload_changes.mjs';
import { loginTests } from './reload_logins.mjs';
import { observe, openAll, page, rightsOf } from './reload_probes.mjs';
import { Site } from './reload_site.mjs';
import { Random, referenceRows, seeds, until } from './world.mjs';

const CHANGES_AT_ONCE = 12;
const label = (change) => `${change.block} ${change.key}`;

async function start(site, configs) {
    for (const name of ['hub', 'member', 'leaf'])
        await site[name].run(configs[name]);
    await settle(site, configs);
}

async function settle(site, configs) {
    const links = configs.leaf.leafnodes.remotes.filter((remote) => !remote.disabled).length;
    const routes = (configs.hub.cluster.pool_size ?? 3) + 1 + (configs.hub.cluster.accounts?.length ?? 0);
    await until(async () => (await page(site.hub, 'leafz')).leafnodes === links, 'the leaf connection');
    await until(async () => (await page(site.member, 'routez')).num_routes === routes, 'the routes');
}

const stop = (site) => Promise.all(site.servers.map(async (server) => assert.equal(await server.stop(), 0, server.output)));

// Returns the result as soon as it equals `wanted`, or the last one. Other servers learn of a reload a moment later.
async function eventually(probe, wanted) {
    let seen = await probe();
    for (const end = Date.now() + WAIT_MS; differences(seen, wanted).length > 0 && Date.now() < end; seen = await probe())
        await sleep(200);
    return seen;
}

function differences(seen, wanted, path = '') {
    if (isDeepStrictEqual(seen, wanted))
        return [];
    if ([seen, wanted].some((value) => typeof value !== 'object' || value === null || Array.isArray(value)))
        return [`${path}: ${JSON.stringify(seen)}, but after a restart ${JSON.stringify(wanted)}`];
    return [...new Set([...Object.keys(seen), ...Object.keys(wanted)])].flatMap((key) => differences(seen[key], wanted[key], `${path}/${key}`));
}

// The reference says that open connections keep an old verdict of OCSP. A token's connection also ends if its account or
// the source of its keys changes.
function expectedRights(before, after, changes) {
    const has = (name) => changes.some((change) => label(change) === name), wanted = { ...after };
    const moves = has('oidc.issuers.rules account') || changes.some((change) => change.block === 'oidc.issuers' && change.group === 'keys');
    for (const name of Object.keys(wanted)) {
        if (before[name] === 'closed' || (moves && name.startsWith('token')))
            delete wanted[name];
        else if (has('tls.ocsp_peer verify') && name.endsWith(' lost'))
            delete wanted[name];
    }
    return wanted;
}

async function rightsOfAll(connections, names = Object.keys(connections)) {
    return Object.fromEntries(await Promise.all(names.map(async (name) => [name, await rightsOf(connections[name])])));
}

async function compare(site, changes) {
    const what = changes.map(label).join(', ');
    const fresh = () => {
        rmSync(site.leaf.store, { recursive: true });
        cpSync(site.path('first-store'), site.leaf.store, { recursive: true });
    };
    const changed = () => {
        const configs = site.configs();
        changes.forEach((change) => apply(configs, change));
        return configs;
    };
    fresh();
    let configs = changed();
    await start(site, configs);
    const restarted = await observe(site, configs);
    await stop(site);

    fresh();
    await start(site, site.configs());
    const open = await openAll(site), before = await rightsOfAll(open);
    assert.ok(Object.values(before).every((rights) => rights !== 'closed'), JSON.stringify(before));
    configs = changed();
    for (const name of ['hub', 'member', 'leaf']) {
        const system = await site[name].connect({ user: 'sys', pass: 'p', tls: null });
        await site[name].reload(configs[name], system);
        await system.close();
    }
    await settle(site, configs);
    const wanted = expectedRights(before, restarted.logins, changes);
    const rights = await eventually(() => rightsOfAll(open, Object.keys(wanted)), wanted);
    assert.deepEqual(differences(rights, wanted), [], `open connections after a reload of ${what}:\n${differences(rights, wanted).join('\n')}`);
    const found = differences(await eventually(() => observe(site, configs), restarted), restarted);
    assert.deepEqual(found, [], `a reload of ${what}:\n${found.join('\n')}`);
    Object.values(open).forEach((c) => c.end());
    await stop(site);
}

// Splits the changes into lists in which no group occurs twice.
function batches(changes) {
    const all = Array.from({ length: Math.ceil(changes.length / CHANGES_AT_ONCE) }, () => []);
    for (const change of changes) {
        const fitting = all.filter((batch) => change.group === undefined || batch.every((other) => other.group !== change.group));
        fitting.reduce((a, b) => (b.length < a.length ? b : a)).push(change);
    }
    return all;
}

async function withSite(work) {
    const site = await Site.make();
    await work(site);
    await site.close();
}

const tests = {
    ...loginTests,
    'every key that reloads has a change': () => withSite(async (site) => {
        const drawn = new Set(changesOf(site).map(label));
        const missing = referenceRows().filter((row) => ['yes', 'partly'].includes(row.reload) && !row.type.startsWith('['))
            .filter((row) => !drawn.has(label(row)) && !isExcused(row));
        assert.deepEqual(missing.map(label), []);
        await start(site, site.configs());
    }),
};
for (const seed of seeds(1)) {
    tests[`seed ${seed}`] = () => withSite(async (site) => {
        await start(site, site.configs()); // Both sides of each comparison begin with the streams of MQTT.
        await openAll(site);
        await stop(site);
        cpSync(site.leaf.store, site.path('first-store'), { recursive: true });
        for (const changes of batches(new Random(seed).shuffled(changesOf(site))))
            await compare(site, changes);
    });
}

expectWarnings({ '*': [/./] }); // The probes provoke refusals of every kind.
await runAll(tests, 500000);
