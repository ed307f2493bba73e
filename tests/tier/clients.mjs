// clients.mjs directory|minio|garage: libnats, the JavaScript client and the commands use a tier on one server.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { until } from '../clients/cluster.mjs';
import { freePort, load, Peer, runAll } from '../clients/peer.mjs';
import { ACCESS_KEY, libnats, MB, midge, scratch, SECRET_KEY, settled, succeeds, tiers } from './servers.mjs';

const { jetstream, jetstreamManager } = load('@nats-io/jetstream');
const { Objm } = load('@nats-io/obj');

const kind = process.argv[2];
const [COUNT, SIZE] = [3000, 7000];
const FLAGS = ['--tier-local-bytes', '1MB', '--tier-upload-interval', '200ms'];

async function start(more = '') {
    const [tier, port] = [await tiers[kind](), await freePort()];
    const peer = await Peer.start(`http: "127.0.0.1:${port}"\njetstream { ${tier.block()}\n${more} }`);
    await peer.logs(/tier is ready/);
    assert.equal(/no conditional writes/.test(peer.output), kind === 'garage');
    return { tier, peer, page: async (path) => (await fetch(`http://127.0.0.1:${port}/${path}`)).text(),
        command: (...args) => succeeds(midge(peer, ...args)) };
}

async function readWithJavaScript(peer) {
    const nc = await peer.connect();
    const { timestamp } = await (await jetstreamManager(nc)).streams.getMessage('S', { seq: 1 });
    const consumer = await jetstream(nc).consumers.get('S', { filter_subjects: ['S.3'], opt_start_time: timestamp });
    let next = 3;
    for await (const m of await consumer.fetch({ max_messages: COUNT / 8 })) {
        assert.deepEqual([m.seq, m.data.length, m.info.pending], [next, SIZE, Math.floor((COUNT - next) / 8)]);
        next += 8;
    }
    assert(next > COUNT);
    await nc.close();
}

async function useObjectStore(peer) {
    const nc = await peer.connect();
    const metadata = { 'midge.tier.local_bytes': '0', 'midge.tier.upload_interval': '100ms' };
    const store = await new Objm(nc).create('O', { metadata });
    const files = { a: randomBytes(2 * MB), b: randomBytes(MB), c: randomBytes(10) };
    for (const name of ['a', 'b', 'c'])
        await store.putBlob({ name }, files[name]);
    await settled(peer, 'OBJ_O', 0);
    await store.putBlob({ name: 'c' }, (files.c = randomBytes(20)));
    await store.delete('a');
    await until('the deleted object leaves the tier', async () => (await settled(peer, 'OBJ_O', 0)).object_bytes < 2 * MB);
    assert.deepEqual((await store.list()).map(({ name }) => name).sort(), ['b', 'c']);
    for (const name of ['b', 'c'])
        assert(files[name].equals(await store.getBlob(name)));
    await store.destroy();
    await nc.close();
}

async function namesWrongSettings({ tier, peer, page }) {
    const good = `${readFileSync(peer.config)}`;
    const wrong = kind === 'directory' ? [[{ url: `file://${scratch}/not/mounted` }, /no such file/]] : [
        [{ endpoint: `http://127.0.0.1:${await freePort()}` }, /connection refused/], [{ url: 's3://other' }, /NoSuchBucket/],
        [{ region: 'elsewhere' }, /region here/], [{ secret_key: 'wrong' }, /check the (secret )?key/]];
    for (const [change, reason] of [...wrong, [{}, /tier is ready/]]) {
        assert(![SECRET_KEY, ACCESS_KEY].some((secret) => peer.output.includes(secret)));
        peer.output = '';
        writeFileSync(peer.config, good.replace(tier.block(), tier.block(change)));
        peer.child.kill('SIGHUP');
        await peer.logs(reason);
        await peer.logs(/JetStream tier (is ready|cannot be used)/); // A deletion can log the reason before the check ends.
        assert.match(await page('healthz'), Object.keys(change).length > 0 ? /"ok".*midge_warning/ : /"ok"/);
    }
    for (const path of ['varz', 'jsz?streams=1&config=1', 'metrics'])
        assert(!(await page(path)).includes(SECRET_KEY));
}

async function findsDamage({ tier, peer }) {
    const stream = join(tier.folder, '=24G/S');
    const folder = join(stream, readdirSync(stream)[0]);
    const files = readdirSync(folder).filter((name) => name.endsWith('.seg')).map((name) => join(folder, name));
    const flip = () => files.forEach((file) => {
        const bytes = readFileSync(file);
        bytes[100] ^= 1;
        writeFileSync(file, bytes);
    });
    flip();
    const { code, text } = await midge(peer, 'tier', 'verify', 'S', '-c', peer.config);
    assert(code === 1 && /sequences 1 to \d+: its messages are damaged/.test(text), text);
    flip();
}

await runAll({
    async 'a stream goes to the tier, is recovered, and comes back'() {
        const s = await start(kind === 'directory' ? 'key: "the first key"' : '');
        const { peer, command } = s;
        const replay = () => succeeds(libnats([peer], 'S', 'replay', COUNT, SIZE));
        await command('stream', 'add', 'S', '--subjects', 'S.*');
        await succeeds(libnats([peer], 'S', 'publish', COUNT, SIZE));
        await command('stream', 'edit', 'S', '--force', ...FLAGS);
        await settled(peer, 'S', MB);
        await replay();
        await readWithJavaScript(peer);
        await command('stream', 'backup', 'S', join(scratch, 'backup'));
        assert.match(await s.page('metrics'), /jetstream_stream_tier_remote_bytes{.*} [1-9]/);
        await peer.stop();
        assert.match(await command('tier', 'verify', '-c', peer.config), /(\d+) of \1 segments are intact, up to sequence 3000/);
        if (kind === 'directory')
            await findsDamage(s);

        ['jetstream', 'jetstream-tier'].forEach((name) => rmSync(join(peer.folder, name), { recursive: true }));
        await peer.restart();
        assert.match(await command('tier', 'recover', 'S', '-c', peer.config, '--force'), /with 3000 messages/);
        assert.match((await midge(peer, 'tier', 'recover', 'S', '-c', peer.config, '--force')).text, /exists already/);
        assert.match(await s.page('healthz'), /midge tier take-over/);
        await command('tier', 'take-over', 'S', '--force');
        await command('stream', 'edit', 'S', '--force', '--no-tier');
        await until('the recall ends', async () => /Tier: +off/.test(await command('stream', 'info', 'S')));
        await command('tier', 'reclaim', 'S', '--force');
        await until('the tier is empty', async () => /no streams/.test(await command('tier', 'ls', '-c', peer.config)));
        await peer.stop('SIGKILL');
        await peer.restart();
        await replay();

        await command('stream', 'rm', 'S', '--force');
        await command('stream', 'restore', join(scratch, 'backup'));
        await settled(peer, 'S', MB);
        await replay();
        return peer;
    },

    async 'a pull consumer and an object store work, and wrong settings are named'() {
        const s = await start();
        await s.command('stream', 'add', 'P', '--subjects', 'P.*', ...FLAGS);
        await succeeds(libnats([s.peer], 'P', 'publish', 100, 5 * SIZE));
        await settled(s.peer, 'P', MB);
        await succeeds(libnats([s.peer], 'P', 'pull', 100, 5 * SIZE));
        await useObjectStore(s.peer);
        await namesWrongSettings(s);
        return s.peer;
    },
});
