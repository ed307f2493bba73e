// dashboard.mjs: /dashboard in Chromium, at the width of a desktop and of a phone, while the servers of a cluster fail.
//
// If SCREENSHOTS names a directory, a picture of each page is written there.
// The functions that tab.run gets are evaluated in the page, which defines these names:
/* global addEventListener, document, location, update, window */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Tab } from './chromium.mjs';
import { ACCOUNTS, addConsumer, addExamples, addStream, api, closeCluster, eventually, HOSTILE, jetstreamOn, startCluster } from './monitored.mjs';
import { load, nats, runAll } from './peer.mjs';
import { expectWarnings, PLAINTEXT } from './warnings.mjs';

const NODE = 'production-messaging-eu-central-1-availability-zone-a-node-'; // wider than a phone's screen
const SIZES = { desktop: [1360, 800], phone: [375, 700] };
const LONG = 'L'.repeat(200);

const text = (tab, selector) => tab.run((s) => document.querySelector(s)?.textContent ?? '', selector);
const sees = (tab, selector, pattern) => eventually(`${pattern} in ${selector}`, async () => assert.match(await text(tab, selector), pattern));
const click = (tab, label, within = 'body') => eventually(`a click on ${label}`, () => tab.run(async (l, w) => {
    const target = [...document.querySelectorAll(`${w} :is(a, button)`)].find((e) => e.textContent === l);
    const leaves = target.href !== undefined && target.hash !== location.hash;
    const arrived = leaves && new Promise((done) => addEventListener('hashchange', done, { once: true }));
    target.click();
    await arrived;
}, label, within));

// Waits until the first table's rows, as objects with the titles of their columns as keys, pass the check.
const rows = (tab, check) => eventually('the rows', async () => check(await tab.run(() => [...document.querySelector('tbody').rows]
    .map((row) => Object.fromEntries([...row.cells].map((cell) => [cell.dataset.title, cell.textContent]))))));

// Checks at each size that nothing is cut off, and that no name has become an element or has run.
async function inspect(tab, name) {
    for (const [size, [width, height]] of Object.entries(SIZES).reverse()) {
        await tab.resize(width, height);
        await tab.run(() => update());
        const cut = await tab.run(() => [document.documentElement, ...document.querySelectorAll('.rows, .card')]
            .filter((e) => e.scrollWidth > e.clientWidth + 1).map((e) => e.textContent.slice(0, 80)));
        if (process.env.SCREENSHOTS)
            writeFileSync(join(process.env.SCREENSHOTS, `${name}-${size}.png`), await tab.screenshot());
        assert.deepEqual(cut, [], `${name} on a ${size}`);
    }
    assert.deepEqual(await tab.run(() => [document.querySelectorAll('img, u').length, window.hit ?? 0]), [0, 0]);
    assert.doesNotMatch((await text(tab, 'main')).replace(/_INBOX\.\w+/g, ''), /undefined|NaN|\[object/);
    assert.deepEqual(tab.errors, []);
}

async function browse(tab) {
    await rows(tab, (r) => assert.deepEqual(r.map((s) => [s.Server, s.State]), [0, 1, 2].map((i) => [NODE + i, 'ok'])));
    await eventually('a chart', async () => assert(await tab.run(() => document.querySelector('polyline').points.length > 1)));
    await sees(tab, '.charts svg', /now.*−5 min/);
    await inspect(tab, 'overview');

    await click(tab, 'Streams', 'nav');
    await rows(tab, (r) => assert.deepEqual(r.map((s) => [s.Stream, s.State, s.Backlog]),
        [[HOSTILE, 'ok', '0'], [LONG, 'ok', '–'], ['ORDERS', 'ok', '30'], ['SOLO', 'ok', '0']]));
    await inspect(tab, 'streams');
    await click(tab, HOSTILE);
    await sees(tab, 'pre', /"description": "<\/pre><u>"/);
    await click(tab, 'Next');
    await sees(tab, '.pager', /26–30 of 30/);
    await tab.run(() => {
        document.querySelector('input').value = 'WORKER-1';
        document.querySelector('input').dispatchEvent(new Event('input'));
    });
    await rows(tab, (r) => assert.equal(r.length, 10));
    await tab.run(() => (window.old = true));
    await tab.send('Page.reload'); // the address holds the search
    await eventually('the reload', async () => assert(await tab.run(() => !window.old)));
    await rows(tab, (r) => assert.equal(r.length, 10));
    await inspect(tab, 'stream');

    await click(tab, 'Consumers', 'nav');
    await click(tab, 'Next');
    await click(tab, 'billing');
    await sees(tab, '.tiles', /^Pending30Unacknowledged10 \/ 1,000Redelivered0/);
    await inspect(tab, 'consumer');

    await click(tab, 'Accounts', 'nav');
    await rows(tab, ([app]) => assert.match(app['File storage'], /KiB \/ 100 MiB$/));
    await inspect(tab, 'accounts');

    await click(tab, 'Connections', 'nav');
    await sees(tab, '#view', /route/);
    await inspect(tab, 'connections');
    await click(tab, `<u>${HOSTILE}`);
    await rows(tab, (r) => assert(r.some((s) => s.Subject === '<u>.watched')));
    await inspect(tab, 'connection');

    for (const fragment of ['#stream?acc=APP&stream=%3Cu%3E', '#consumer', '#server?name=constructor']) {
        await tab.run((f) => (location.hash = f), fragment);
        await sees(tab, '#view', new RegExp(`There is no such ${/\w+/.exec(fragment)}`));
    }
}

async function watchFailures(tab, peers) {
    await click(tab, 'Overview', 'nav');
    await peers[2].stop('SIGKILL');
    await sees(tab, '#banner.error', /Server \S+-2 is offline.*1 stream is offline: APP > SOLO.*1 stream has a replica that is offline or behind: APP > ORDERS/);
    await rows(tab, (r) => assert.deepEqual(r.map((s) => s.State), ['ok', 'ok', 'offline']));
    await sees(tab, '#view', /Messagesat least \d/);
    await tab.resize(1280, 300);
    assert(await tab.run(() => [document.querySelector('#banner ul')].every((list) => list.scrollHeight <= list.clientHeight)), 'the banner hides a problem');
    await inspect(tab, 'dead-server');
    await click(tab, `${NODE}1`);
    await sees(tab, '#view', /Streams on this server.*ORDERS/);
    await inspect(tab, 'server');

    await peers[1].stop('SIGKILL');
    await click(tab, 'Streams', 'nav');
    await sees(tab, '#banner.error', /lost its quorum: 1 of 3 servers/);
    await rows(tab, (r) => assert.deepEqual(r.slice(0, 2).map((s) => [s.Stream, s.State]), [['SOLO', 'offline'], ['ORDERS', 'no leader']]));
    await inspect(tab, 'no-quorum');

    await peers[0].stop();
    await sees(tab, '.stale #banner.error', /No reply from this server/);
    await inspect(tab, 'no-server');
}

expectWarnings({
    '*': [PLAINTEXT, /^Problem /, /^Healthcheck failed/, /no stream listens/],
});

// Two consumers share a subject, and the letters of a third lie in two streams.
async function countDeadLetters(tab, peers, nc) {
    const counts = (expected) => rows(tab, (r) => assert.deepEqual(Object.fromEntries(r.map((c) => [c.Consumer, c['Dead letters']])), expected));
    await addStream(nc, { name: 'DEAD', subjects: ['dead.shared', 'dead.jobs.keyed.a'], num_replicas: 3 });
    await addStream(nc, { name: 'JOBS', subjects: ['jobs.>'], retention: 'workqueue', num_replicas: 3 });
    await addStream(nc, { name: 'MORE', subjects: ['dead.jobs.keyed.b'], num_replicas: 3 });
    const js = load('@nats-io/jetstream').jetstream(nc, { timeout: 60000 });
    for (const [name, subject, failures] of [['w', 'dead.shared', 10], ['other', 'dead.shared', 2], ['keyed', 'dead.jobs.keyed.{{key}}', 2]]) {
        await addConsumer(nc, 'JOBS', name, { filter_subject: `jobs.${name}.*`, metadata: { 'midge.dead_letter': subject, 'midge.order_by': 'token:3' } });
        for (let i = 0; i < failures; i++) {
            await js.publish(`jobs.${name}.${'ab'[i % 2]}`, 'job');
            (await (await js.consumers.get('JOBS', name)).next({ expires: 60000 })).term();
        }
    }
    await tab.visit(`${peers[0].url}/dashboard#consumers`);
    await counts({ keyed: '2', other: '2', w: '10' });
    assert.equal((await nc.request('$JS.API.CONSUMER.REDRIVE.JOBS.w', '{"max":5}', { timeout: 60000 })).json().redriven, 5);
    await counts({ keyed: '2', other: '2', w: '5' });
    let leader;
    while ((leader = (await api(nc, 'CONSUMER.INFO.JOBS.w')).cluster.leader) === 's0')
        await api(nc, 'CONSUMER.LEADER.STEPDOWN.JOBS.w');
    await peers[leader.at(-1)].stop('SIGKILL');
    await rows(tab, (r) => assert.deepEqual(r.map((c) => [c.State, c['Dead letters']]).sort(), [['degraded', '2'], ['degraded', '2'], ['degraded', '5']]));
    await api(nc, 'STREAM.DELETE.DEAD');
    await counts({ keyed: '1', other: 'unknown', w: 'unknown' });
}

await runAll({
    async 'the dashboard counts the dead letters that exist, after a redrive and the loss of a leader'() {
        const peers = await startCluster((i) => `${jetstreamOn(i)}${ACCOUNTS}`), nc = await peers[0].connect({ user: 'app', pass: 'p' });
        const tab = await Tab.open();
        try {
            await countDeadLetters(tab, peers, nc);
        } finally {
            await tab.close();
        }
        await nc.close();
        return closeCluster(peers);
    },

    async 'the dashboard follows a cluster through failures, behind a password and a base path'() {
        const peers = await startCluster((i) => `${jetstreamOn(i)}${ACCOUNTS}\nhttp_base_path: /ops\nhttp_user: ops\nhttp_password: secret`, undefined, NODE);
        const nc = await peers[0].connect({ user: 'app', pass: 'p', name: `<u>${HOSTILE}` });
        nc.subscribe('<u>.watched');
        await addExamples(nc, nats.headers);
        for (const [i, name] of [HOSTILE, LONG].entries())
            await addStream(nc, { name, subjects: [`other.${i}`], description: '</pre><u>', storage: 'memory', placement: { tags: ['s0'] } });
        for (let i = 0; i < 30; i++)
            await addConsumer(nc, HOSTILE, `worker-${String(i).padStart(2, '0')}`);
        const tab = await Tab.open();
        try {
            await tab.resize(...SIZES.desktop);
            await tab.visit(`${peers[0].url.replace('//', '//ops:secret@')}/ops/dashboard`);
            await browse(tab);
            await nc.close();
            await watchFailures(tab, peers);
        } finally {
            await tab.close();
        }
        return closeCluster(peers);
    },
}, 280000);
