// sourcing.mjs: mirrors and sources, as a client meets them (docs/spec/jetstream-semantics.md 14).
//
// covers: JS-203 JS-204 JS-205 JS-207 JS-209 JS-210 JS-211 JS-212 JS-213 JS-214 JS-215 JS-217 JS-219 JA-99 JA-150 JA-221
import assert from 'node:assert/strict';
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isMidge, load, Peer, runAll, sleep } from './peer.mjs';
import { expectWarnings, PLAINTEXT, PLAIN_ERASE } from './warnings.mjs';

const { headers } = load('@nats-io/transport-node');
const { jetstream, jetstreamManager } = load('@nats-io/jetstream');

const WAIT_MS = 30000;

async function start(config = 'jetstream {}') {
    const peer = await Peer.start(config);
    return { peer, ...(await open(peer)) };
}

async function open(peer, options) {
    const nc = await peer.connect(options);
    return { nc, js: jetstream(nc), jsm: await jetstreamManager(nc) };
}

// Mirrors and sources take their time: ask until it is so.
async function until(check, what) {
    let last;
    for (const end = Date.now() + WAIT_MS; Date.now() < end; await sleep(50)) {
        last = await check();
        if (last === true)
            return;
    }
    assert.fail(`${what}: ${JSON.stringify(last)}`);
}

const has = (jsm, stream, wanted) =>
    until(async () => {
        const { state } = await jsm.streams.info(stream);
        return Object.entries(wanted).every(([key, value]) => state[key] === value) || state;
    }, `${stream} has ${JSON.stringify(wanted)}`);

async function publish(js, subject, count, from = 0) {
    for (let i = from; i < from + count; i++)
        await js.publish(subject, `${i}`);
}

async function texts(jsm, stream, first, last) {
    const all = [];
    for (let seq = first; seq <= last; seq++)
        all.push((await jsm.streams.getMessage(stream, { seq })).string());
    return all;
}

const tests = {
    async 'a mirror is its origin, with its sequences, times and gaps'() {
        const { peer, nc, js, jsm } = await start();
        await jsm.streams.add({ name: 'O', subjects: ['o.>'], first_seq: 10 });
        const h = headers();
        h.set('a', 'b');
        h.set('Nats-Expected-Stream', 'O');
        await js.publish('o.first', 'x', { headers: h });
        await publish(js, 'o.x', 20);
        await jsm.streams.deleteMessage('O', 15);
        await jsm.streams.add({ name: 'M', mirror: { name: 'O' } });
        await has(jsm, 'M', { messages: 20, first_seq: 10, last_seq: 30, num_deleted: 1 });
        const [o, m] = [await jsm.streams.getMessage('O', { seq: 10 }), await jsm.streams.getMessage('M', { seq: 10 })];
        assert.deepEqual([m.subject, m.string(), m.timestamp], ['o.first', 'x', o.timestamp]);
        assert.deepEqual([m.header.get('a'), m.header.get('Nats-Expected-Stream')], ['b', '']);
        await publish(js, 'o.x', 5);
        await has(jsm, 'M', { last_seq: 35 });
        const { mirror } = await jsm.streams.info('M');
        assert.deepEqual([mirror.name, mirror.lag, mirror.error], ['O', 0, undefined]);
        assert.ok(mirror.active >= 0);
        await nc.close();
        return peer;
    },

    async 'a mirror goes on after a restart, and is promoted'() {
        const { peer, nc, js, jsm } = await start();
        await jsm.streams.add({ name: 'O', subjects: ['o'] });
        await jsm.streams.add({ name: 'M', mirror: { name: 'O' } });
        await publish(js, 'o', 10);
        await has(jsm, 'M', { last_seq: 10 });
        await nc.close();
        await peer.stop();
        await peer.restart();
        const again = await open(peer);
        await publish(again.js, 'o', 10, 10);
        await has(again.jsm, 'M', { messages: 20, last_seq: 20 });
        await again.jsm.streams.delete('O');
        const { config } = await again.jsm.streams.info('M');
        delete config.mirror;
        const update = JSON.stringify({ ...config, subjects: ['o'] }); /* the client would keep the mirror */
        const answer = (await again.nc.request('$JS.API.STREAM.UPDATE.M', update)).json();
        assert.equal(answer.error, undefined, JSON.stringify(answer));
        assert.equal((await again.js.publish('o', 'own')).seq, 21);
        assert.equal((await again.jsm.streams.info('M')).mirror, undefined);
        await again.nc.close();
        return peer;
    },

    async 'sources say where each message comes from, and go on where they were'() {
        const { peer, nc, js, jsm } = await start();
        await jsm.streams.add({ name: 'A', subjects: ['a.>'] });
        await jsm.streams.add({ name: 'B', subjects: ['b.>'] });
        await publish(js, 'a.x', 5);
        await publish(js, 'a.y', 5);
        await publish(js, 'b.x', 5);
        const sources = [
            { name: 'A', subject_transforms: [{ src: 'a.*', dest: 'from.{{wildcard(1)}}' }] },
            { name: 'B', filter_subject: 'b.x' },
        ];
        await jsm.streams.add({ name: 'S', subjects: ['own'], sources });
        await jsm.streams.add({ name: 'T', sources: [{ name: 'S' }] });
        await has(jsm, 'S', { messages: 15 });
        await has(jsm, 'T', { messages: 15 });
        const one = await jsm.streams.getMessage('S', { next_by_subj: 'from.y' });
        assert.match(one.header.get('Nats-Stream-Source'), /^A 6 a\.\* from\.\{\{wildcard\(1\)\}\} a\.y \w{8}$/);
        const chained = await jsm.streams.getMessage('T', { next_by_subj: 'b.x' });
        assert.match(chained.header.get('Nats-Stream-Source'), /^S \d+ > > b\.x \w{8}$/);
        await nc.close();
        await peer.stop();
        await peer.restart();
        const again = await open(peer);
        await publish(again.js, 'a.x', 1);
        await has(again.jsm, 'S', { messages: 16 });
        await has(again.jsm, 'T', { messages: 16 });
        const info = await again.jsm.streams.info('S');
        assert.deepEqual(info.sources.map((s) => [s.name, s.lag]).sort(), [['A', 0], ['B', 0]]);
        await again.nc.close();
        return peer;
    },

    async 'what was purged does not come again'() {
        const { peer, nc, js, jsm } = await start();
        await jsm.streams.add({ name: 'O', subjects: ['o'] });
        await publish(js, 'o', 5);
        await jsm.streams.add({ name: 'S', sources: [{ name: 'O' }] });
        await has(jsm, 'S', { messages: 5 });
        await jsm.streams.purge('S');
        await nc.close();
        await peer.stop('SIGKILL');
        await peer.restart();
        const again = await open(peer);
        await publish(again.js, 'o', 1, 5);
        await has(again.jsm, 'S', { messages: 1, last_seq: 6 });
        assert.deepEqual(await texts(again.jsm, 'S', 6, 6), ['5']);
        await again.nc.close();
        return peer;
    },

    async 'a work queue gives its messages away when they are stored'() {
        const { peer, nc, js, jsm } = await start();
        await jsm.streams.add({ name: 'Q', subjects: ['q'], retention: 'workqueue' });
        await publish(js, 'q', 50);
        await jsm.streams.add({ name: 'S', sources: [{ name: 'Q' }] });
        await has(jsm, 'S', { messages: 50 });
        await has(jsm, 'Q', { messages: 0, last_seq: 50 });
        await publish(js, 'q', 10, 50);
        await has(jsm, 'S', { messages: 60 });
        await has(jsm, 'Q', { messages: 0 });
        assert.deepEqual(await texts(jsm, 'S', 1, 60), Array.from({ length: 60 }, (_, i) => `${i}`));
        await nc.close();
        return peer;
    },

    async 'an origin that comes later, and one that is made anew'() {
        const { peer, nc, js, jsm } = await start();
        await jsm.streams.add({ name: 'S', sources: [{ name: 'O' }] });
        await until(async () => {
            const { sources } = await jsm.streams.info('S');
            return sources[0].error?.err_code === 10059 || sources;
        }, 'the error of a missing origin');
        assert.equal((await jsm.streams.info('S')).sources[0].active, -1);
        await jsm.streams.add({ name: 'O', subjects: ['o'] });
        await publish(js, 'o', 5);
        await has(jsm, 'S', { messages: 5 });
        await jsm.streams.delete('O');
        await jsm.streams.add({ name: 'O', subjects: ['o'] });
        await publish(js, 'o', 3);
        await has(jsm, 'S', { messages: 8 });
        await nc.close();
        return peer;
    },

    async 'a stream that is full takes the rest when there is room'() {
        const { peer, nc, js, jsm } = await start();
        await jsm.streams.add({ name: 'O', subjects: ['o'] });
        await publish(js, 'o', 10);
        await jsm.streams.add({ name: 'S', max_msgs: 4, discard: 'new', sources: [{ name: 'O' }] });
        await has(jsm, 'S', { messages: 4 });
        await jsm.streams.purge('S');
        await has(jsm, 'S', { messages: 4, last_seq: 8 });
        assert.deepEqual(await texts(jsm, 'S', 5, 8), ['4', '5', '6', '7']);
        await nc.close();
        return peer;
    },

    async 'a mirror of another account'() {
        const { peer, nc, jsm } = await start(`
            jetstream {}
            accounts {
                A { jetstream: enabled, users: [ { user: a, password: a } ]
                    exports: [ { service: "$JS.API.>" }, { service: "$JS.FC.>" }, { stream: "to.b.>" } ] }
                B { jetstream: enabled, users: [ { user: b, password: b } ]
                    imports: [ { service: { account: A, subject: "$JS.API.>" }, to: "js.a.>" },
                               { service: { account: A, subject: "$JS.FC.>" } },
                               { stream: { account: A, subject: "to.b.>" } } ] }
            }
            no_auth_user: b`);
        const a = await open(peer, { user: 'a', pass: 'a' });
        await a.jsm.streams.add({ name: 'O', subjects: ['o'] });
        await publish(a.js, 'o', 10);
        await jsm.streams.add({ name: 'M', mirror: { name: 'O', external: { api: 'js.a', deliver: 'to.b' } } });
        await has(jsm, 'M', { messages: 10, last_seq: 10 });
        peer.child.kill('SIGHUP');
        await until(() => /Reloaded server configuration/.test(peer.output), 'the configuration is read again');
        await publish(a.js, 'o', 10, 10);
        await has(jsm, 'M', { messages: 20, last_seq: 20 });
        await nc.close();
        await a.nc.close();
        return peer;
    },

    async 'a mirror answers direct gets of its origin'() {
        const { peer, nc, js, jsm } = await start();
        await jsm.streams.add({ name: 'O', subjects: ['o'], allow_direct: true });
        await publish(js, 'o', 10);
        await jsm.streams.add({ name: 'M', mirror: { name: 'O' }, mirror_direct: true });
        await has(jsm, 'M', { messages: 10 });
        await jsm.streams.delete('O');
        await until(async () => {
            const m = await nc.request('$JS.API.DIRECT.GET.O.o', '', { timeout: 5000 }).catch((e) => e);
            return (m.headers?.get('Nats-Sequence') === '10' && m.headers.get('Nats-Stream') === 'M') || `${m}`;
        }, 'the mirror answers');
        await nc.close();
        return peer;
    },

    // Releases up to 0.3.0 kept the origin's identity in that file, and had no notes. The identity decides if the origin has
    // no message in common with the mirror, and does not continue at its next sequence.
    async 'a mirror follows only the origin that origin.db names'() {
        const { peer, nc, js, jsm } = await start();
        if (!(await isMidge(peer.port)))
            return nc.close().then(() => peer);
        const mirrors = ['KNOWS_FORMER', 'KNOWS_PRESENT'];
        await jsm.streams.add({ name: 'O', subjects: ['o'] });
        await jsm.streams.add({ name: 'S', sources: [{ name: 'O' }] });
        for (const name of mirrors)
            await jsm.streams.add({ name, mirror: { name: 'O' } });
        await publish(js, 'o', 1);
        for (const name of ['S', ...mirrors])
            await has(jsm, name, { messages: 1 });
        await jsm.streams.delete('O');
        await jsm.streams.add({ name: 'O', subjects: ['o'], first_seq: 10 });
        await publish(js, 'o', 1, 1);
        await has(jsm, 'S', { messages: 2 });
        const copies = await Promise.all([1, 2].map((seq) => jsm.streams.getMessage('S', { seq })));
        await nc.close();
        await peer.stop();
        for (const [i, name] of mirrors.entries()) {
            const folder = join(peer.folder, 'jetstream/$G/streams', name);
            readdirSync(folder).filter((file) => file.startsWith('notes.')).forEach((file) => rmSync(join(folder, file)));
            writeFileSync(join(folder, 'origin.db'), copies[i].header.get('Nats-Stream-Source').split(' ')[5]);
        }
        await peer.restart();
        const again = await open(peer);
        await has(again.jsm, 'KNOWS_PRESENT', { messages: 2, last_seq: 10 });
        await until(async () => {
            const { mirror } = await again.jsm.streams.info('KNOWS_FORMER');
            return mirror.error?.err_code === 10225 || mirror;
        }, 'the mirror of the former origin stops');
        await has(again.jsm, 'KNOWS_FORMER', { messages: 1 });
        await again.nc.close();
        return peer;
    },
};

expectWarnings({
    '*': [PLAINTEXT],
    'a mirror is its origin, with its sequences, times and gaps': [PLAIN_ERASE],
    'an origin that comes later, and one that is made anew': [/cannot create a consumer for its source 'O'/,
        /was recreated, resetting source state/, /^Problem copy_stopped:/],
    'a mirror follows only the origin that origin.db names': [/stream identity does not match/, /source 'O' skipped sequences 2 to 9/,
        /cannot create a consumer for its (source|mirror) 'O'/, /was recreated, resetting source state/, /^Problem copy_stopped:/],
    'a stream that is full takes the rest when there is room': [/^Problem (copy_stopped|stream_full):/],
});

await runAll(tests);
