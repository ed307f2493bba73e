// operations.mjs: repairs, moves, restores and recoveries of streams whose tier is a directory.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, cpSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { until } from '../clients/cluster.mjs';
import { load, Peer, runAll, sleep } from '../clients/peer.mjs';
import { libnats, MB, midge, scratch, settled, succeeds, tiers } from './servers.mjs';

const { Objm } = load('@nats-io/obj');

const [COUNT, SIZE] = [100, 20000];
const FLAGS = ['--tier-local-bytes', '0', '--tier-upload-interval', '100ms'];
const ACCOUNTS = 'accounts { APP { jetstream: on, users: [{ user: app, password: app }] } }\nno_auth_user: app';

const command = (peer, ...args) => succeeds(midge(peer, ...args));
const offline = (...args) => spawnSync(process.env.SERVER_UNDER_TEST, ['store', ...args], { encoding: 'utf8' });
const stateOf = async (peer) => JSON.parse(await command(peer, 'stream', 'info', 'S', '--json')).state;
const listed = async (peer, stream) => JSON.parse(await command(peer, 'tier', 'ls', stream, '-c', peer.config, '--json'))[0];
const recover = (peer, stream, ...more) => midge(peer, 'tier', 'recover', stream, '-c', peer.config, '--force', ...more);
const files = (folder, end = '') => readdirSync(folder, { recursive: true }).filter((name) => name.endsWith(end)).sort();
const configure = (peer, change) => writeFileSync(peer.config, change(`${readFileSync(peer.config)}`));

async function start(more = '', settings = {}) {
    const tier = await tiers.directory();
    const block = tier.block(settings);
    const peer = await Peer.start(`jetstream { ${block}\n${more} }\n`);
    await command(peer, 'stream', 'add', 'S', '--subjects', 'S.*', ...FLAGS);
    await succeeds(libnats([peer], 'S', 'publish', COUNT, SIZE));
    await settled(peer, 'S', 0);
    return { peer, block, tier };
}

async function hasEverything(peer) {
    assert.equal((await stateOf(peer)).messages, COUNT);
    await succeeds(libnats([peer], 'S', 'replay', COUNT, SIZE));
}

async function publish(peer, text) {
    const nc = await peer.connect();
    await nc.request('S.0', text, { timeout: 10000 });
    await nc.close();
}

const NO_SUCH_KEY = '<Error><Code>NoSuchKey</Code></Error>';

async function blockOf(server) {
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return `tier { url: "s3://bucket", endpoint: "http://127.0.0.1:${server.address().port}", access_key: a, secret_key: b }`;
}

// Returns a configuration with which a command reads the directory through S3. The first download of a key with that
// ending gets the reply that `delay` returns.
async function slowView(folder, ending, delay) {
    const read = (key) => (existsSync(join(folder, key)) ? readFileSync(join(folder, key)) : undefined);
    const server = createServer(async ({ url, headers }, response) => {
        const key = decodeURIComponent(url.slice('/bucket/'.length));
        if (key.startsWith('?')) {
            const entries = files(folder).map((name) => `<Contents><Key>${name}</Key><Size>1</Size></Contents>`);
            return response.end(`<ListBucketResult><IsTruncated>false</IsTruncated>${entries.join('')}</ListBucketResult>`);
        }
        const isFirst = key.endsWith(ending);
        ending = isFirst ? '\n' : ending;
        const bytes = isFirst ? await delay(read(key), () => until('the object goes', async () => !read(key))) : read(key);
        response.writeHead(bytes ? 206 : 404).end(bytes?.subarray(/\d+/.exec(headers.range)[0]) ?? NO_SUCH_KEY);
    });
    writeFileSync(`${folder}.conf`, `jetstream { ${await blockOf(server)} }`);
    return `${folder}.conf`;
}

// tests/golden/store/README.md describes the stream.
async function hasOldMessages(peer) {
    const nc = await peer.connect();
    const request = async (subject, body) => (await nc.request(`$JS.API.STREAM.${subject}.S`, JSON.stringify(body), { timeout: 10000 })).json();
    for (let seq = 1; seq <= 60; seq++) {
        const { message, error } = await request('MSG.GET', { seq });
        const gone = seq < 3 || seq === 30 || (seq % 4 === 1 && seq < 35);
        assert.equal(gone ? error?.err_code : atob(message.data), gone ? 10037 : `message ${seq}`);
    }
    assert.deepEqual((await request('INFO', { subjects_filter: '*.1' })).state.subjects, { 'S.1': 6 });
    await nc.close();
}

await runAll({
    async 'the store and the bucket of release 0.3.0 open whole'() {
        const golden = 'tests/golden/store/midge-2a4934df/tier';
        for (const [hasStore, cache] of [[true, 0], [true, 4 * MB], [false, 0]]) {
            const tier = await tiers.directory();
            cpSync(`${golden}/bucket`, tier.folder, { recursive: true });
            const peer = await Peer.start(`jetstream { key: secret, ${tier.block({ subject_cache: cache })} }`);
            assert.match(await command(peer, 'tier', 'verify', '-c', peer.config), /3 of 3 segments are intact/);
            if (hasStore) {
                await peer.stop();
                rmSync(join(peer.folder, 'jetstream'), { recursive: true });
                cpSync(`${golden}/store`, peer.folder, { recursive: true });
                await peer.restart();
            } else {
                await succeeds(recover(peer, 'S'));
            }
            await hasOldMessages(peer);
            await publish(peer, 'new');
            await settled(peer, 'S', 0);
            await peer.stop();
            await peer.restart();
            await hasOldMessages(peer);
            await command(peer, 'tier', 'verify', '-c', peer.config);
            await peer.close();
        }
    },

    async 'a purge is undone from an older checkpoint, and a deleted stream is pruned'() {
        const { peer, tier } = await start();
        await command(peer, 'stream', 'purge', 'S', '--force');
        await until('a checkpoint has the purge', async () => (await listed(peer, 'S')).messages === 0);
        const all = JSON.parse(await command(peer, 'tier', 'ls', '-c', peer.config, '--checkpoints', '--json'));
        await command(peer, 'stream', 'rm', 'S', '--force');
        await succeeds(recover(peer, 'S', '--checkpoint', all.find((c) => c.messages === COUNT).checkpoint_name));
        await command(peer, 'tier', 'take-over', 'S', '--force');
        assert.match(await command(peer, 'tier', 'prune', '-c', peer.config, '--force'), /Deleted [1-9]/);
        await command(peer, 'tier', 'reclaim', 'S', '--force');
        await hasEverything(peer);
        await command(peer, 'stream', 'rm', 'S', '--force');
        await until('the tier shows the deletion', async () => (await listed(peer, 'S')).state === 'deleted');
        await command(peer, 'tier', 'prune', '-c', peer.config, '--force');
        assert.deepEqual(files(tier.folder, '.seg'), []);
        return peer;
    },

    async 'a deleted recovery with messages of its own needs a choice'() {
        const { peer, block } = await start();
        await peer.stop();
        const other = await Peer.start(`jetstream { ${block} }`);
        await succeeds(recover(other, 'S'));
        await publish(other, 'later');
        await settled(other, 'S', 0);
        await command(other, 'stream', 'rm', 'S', '--force');
        const heads = async () => JSON.parse(await command(other, 'tier', 'ls', '-c', other.config, '--json'));
        await until('the tier shows the deletion', async () => (await heads()).some((c) => c.state === 'deleted'));
        assert.match((await recover(other, 'S')).text, /choose with --checkpoint/);
        await succeeds(recover(other, 'S', '--checkpoint', (await heads()).find((c) => c.state === 'deleted').checkpoint_name));
        assert.equal((await stateOf(other)).messages, COUNT + 1);
        await peer.close();
        return other;
    },

    async 'a read-only recovery changes nothing, and two histories need a choice'() {
        const { peer, block, tier } = await start();
        const other = await Peer.start(`jetstream { ${block} }`);
        await succeeds(recover(other, 'S', '--read-only'));
        await hasEverything(other);
        await command(other, 'stream', 'rm', 'S', '--force');
        assert.deepEqual(files(tier.folder, '.owner'), []);
        await succeeds(recover(other, 'S'));
        await publish(other, 'test');
        await settled(other, 'S', 0);
        await other.stop('SIGKILL');
        rmSync(join(tier.folder, files(tier.folder, '.owner')[0]));
        for (const { code, text } of [await recover(peer, 'S'), await midge(peer, 'tier', 'verify', '-c', peer.config)])
            assert(code !== 0 && /two histories/.test(text), text);
        await command(peer, 'tier', 'take-over', 'S', '--force');
        assert.match(await command(peer, 'tier', 'verify', '-c', peer.config), /abandoned/);
        return peer;
    },

    async 'a recovery names missing segments, and can give them up'() {
        const { peer, block, tier } = await start();
        await publish(peer, 'lost');
        await settled(peer, 'S', 0);
        await peer.close();
        rmSync(join(tier.folder, files(tier.folder, '.seg').at(-1)));
        const next = await Peer.start(`jetstream { ${block} }`);
        assert.match((await recover(next, 'S')).text, /segments of stream S are missing/);
        await succeeds(recover(next, 'S', '--incomplete'));
        await hasEverything(next);
        return next;
    },

    async 'prune deletes a segment that was uploaded after the last checkpoint'() {
        const { peer, block, tier } = await start();
        await peer.stop();
        const earlier = `${tier.folder}.earlier`;
        cpSync(tier.folder, earlier, { recursive: true });
        await peer.restart();
        await publish(peer, 'late');
        await settled(peer, 'S', 0);
        await peer.close();
        const late = files(tier.folder, '.seg').find((name) => !existsSync(join(earlier, name)));
        cpSync(join(tier.folder, late), join(earlier, late));
        rmSync(tier.folder, { recursive: true });
        renameSync(earlier, tier.folder);

        const next = await Peer.start(`jetstream { ${block} }`);
        await succeeds(recover(next, 'S'));
        await command(next, 'tier', 'take-over', 'S', '--force');
        assert((await command(next, 'tier', 'verify', '-c', next.config)).includes(`${late} is not part of the stream`));
        await command(next, 'tier', 'prune', '-c', next.config, '--force');
        assert(!existsSync(join(tier.folder, late)));
        await hasEverything(next);
        return next;
    },

    async 'a stream with a damaged manifest is recovered by commands'() {
        const { peer } = await start();
        await peer.stop();
        writeFileSync(join(peer.folder, 'jetstream/$G/streams/S/tier.db'), 'damaged');
        await peer.restart();
        assert.match(await succeeds(recover(peer, 'S', '--replace')), /set the files of the damaged stream S aside/);
        assert(existsSync(join(peer.folder, 'jetstream/$G/set-aside')));
        await hasEverything(peer);
        return peer;
    },

    async 'a directory that is not mounted is left alone'() {
        const { peer, tier } = await start();
        await peer.logs(/WRN.*check that this is on the right volume/);
        await peer.stop();
        renameSync(tier.folder, `${tier.folder}.away`);
        mkdirSync(tier.folder);
        await peer.restart();
        await command(peer, 'stream', 'add', 'N', ...FLAGS);
        await peer.logs(/> N' cannot .*is not mounted/);
        assert.deepEqual(files(tier.folder), []);
        await command(peer, 'tier', 'init', '-c', peer.config);
        await settled(peer, 'N', 0);
        return peer;
    },

    async 'a restore uploads what does not fit the disk'() {
        const { peer, block } = await start();
        await command(peer, 'stream', 'backup', 'S', join(scratch, 'large'));
        const small = await Peer.start(`jetstream { max_file_store: 1MB, key: secret, ${block} }`);
        await command(small, 'stream', 'restore', join(scratch, 'large'));
        await small.stop('SIGKILL');
        await small.restart();
        await settled(small, 'S', 0);
        await hasEverything(small);
        await small.close();
        return peer;
    },

    async 'an uploading restore takes the removals that happened during its backup'() {
        const { peer, block } = await start();
        const small = await Peer.start(`jetstream { max_file_store: 4MB, ${block} }`);
        const [from, to, chunks] = [await peer.connect(), await small.connect(), []];
        const request = (nc, subject, body) => nc.request(subject, body, { timeout: 30000 });
        const api = async (nc, verb, body) => (await request(nc, `$JS.API.STREAM.${verb}.S`, JSON.stringify(body))).json();
        await succeeds(libnats([peer], 'S', 'publish', 9 * COUNT, SIZE));
        const inbox = from.subscribe('chunks');
        const { config, state } = await api(from, 'SNAPSHOT', { deliver_subject: 'chunks', window_size: MB });
        for await (const chunk of inbox) {
            if (chunk.data.length === 0)
                break;
            if (chunks.push(chunk.data) === 8) {
                for (const [verb, body] of [['PURGE', { seq: 4 }], ['MSG.DELETE', { seq: 9 }], ['PURGE', { filter: 'S.5' }]])
                    assert((await api(from, verb, body)).success);
            }
            chunk.respond();
        }
        const { deliver_subject: subject } = await api(to, 'RESTORE', { config, state });
        for (const chunk of [...chunks, ''])
            assert.doesNotMatch((await request(to, subject, chunk)).string(), /"error"|\bERR\b/);
        const contents = async (nc) => {
            const { messages, bytes, deleted, subjects } = (await api(nc, 'INFO', { deleted_details: true, subjects_filter: '>' })).state;
            return JSON.stringify([messages, bytes, deleted, subjects]);
        };
        for (const seq of [3, 5, 9])
            assert.equal((await api(to, 'MSG.GET', { seq })).error?.err_code, 10037);
        await until('the counts are exact', async () => (await contents(to)) === (await contents(from)));
        await Promise.all([from.close(), to.close()]);
        await small.close();
        return peer;
    },

    async 'verify and recover follow a stream that changes under them'() {
        const { peer, block, tier } = await start('', { deletion_grace: '0s' });
        const purging = await slowView(tier.folder, '.seg', async () => {
            await command(peer, 'stream', 'purge', 'S', '--force');
            await until('all segments are deleted', async () => files(tier.folder, '.seg').length === 0);
        });
        assert.match(await command(peer, 'tier', 'verify', '-c', purging), /0 of 0 segments/);
        await settled(peer, 'S', 0);
        const publishing = await slowView(tier.folder, '.ckpt', async (bytes, gone) => {
            await publish(peer, 'later');
            await gone();
            return bytes;
        });
        const other = await Peer.start(`jetstream { ${block} }`);
        assert.match(await command(other, 'tier', 'recover', 'S', '-c', publishing, '--force'), /up to sequence 101/);
        await other.close();
        return peer;
    },

    async 'verify passes over a stream whose objects are being deleted'() {
        const { peer, tier } = await start('', { deletion_grace: '0s' });
        const verify = () => midge(peer, 'tier', 'verify', '-c', peer.config);
        // A directory in the place of a segment stops the deletion there, and the renamed segment stays.
        const segment = join(tier.folder, files(tier.folder, '.seg')[0]);
        renameSync(segment, segment.replace(/\w{16}\.seg$/, `${'0'.repeat(16)}.seg`));
        mkdirSync(join(segment, 'obstacle'), { recursive: true });
        await command(peer, 'stream', 'rm', 'S', '--force');
        await until('the checkpoints are deleted', async () => files(tier.folder, '.ckpt').length === 0);
        assert.match(await command(peer, 'tier', 'verify', '-c', peer.config), /its objects are being deleted/);
        assert.equal((await listed(peer, 'S')).problem, 'its objects are being deleted');
        await peer.stop();
        files(tier.folder, '.deleted').forEach((name) => rmSync(join(tier.folder, name)));
        assert.match((await verify()).text, /it has no checkpoint.*1 object cannot be read/s);
        return peer;
    },

    async 'prune spares a stream while a running copy can object, or has objected'() {
        const { peer, tier } = await start();
        const prune = () => midge(peer, 'tier', 'prune', '-c', peer.config, '--force');
        const dispute = join(tier.folder, (await stateOf(peer)).midge_tier.prefix, '0000000000000000.disputed');
        writeFileSync(dispute, 'midge\n');
        assert.match((await prune()).text, /stays, because another copy.*1 stream was not pruned/s);
        rmSync(dispute);
        await peer.stop();
        await peer.restart();
        await command(peer, 'stream', 'rm', 'S', '--force');
        await until('the tier shows the deletion', async () => (await listed(peer, 'S')).state === 'deleted');
        const { code, text } = await prune();
        assert(code === 1 && /can still object; repeat this/.test(text), text);
        assert.notDeepEqual(files(tier.folder, '.seg'), []);
        assert.equal((await midge(peer, 'tier', 'verify', '-c', peer.config, '--id', 'mistyped')).code, 4);
        files(tier.folder, '.unsure').forEach((name) => rmSync(join(tier.folder, name)));
        await succeeds(prune());
        assert.deepEqual(files(tier.folder, '.seg'), []);
        return peer;
    },

    async 'the consumers of a backup are combined with the later messages of the tier'() {
        for (const way of ['restore first', 'recover first', 'restore and publish']) {
            const { peer, block } = await start();
            const backup = join(scratch, way);
            await command(peer, 'consumer', 'add', 'S', 'worker', '--deliver', 'all');
            await command(peer, 'consumer', 'next', 'S', 'worker', '--count', 7);
            await command(peer, 'consumer', 'next', 'S', 'worker', '--no-ack');
            await command(peer, 'consumer', 'add', 'S', 'late', '--deliver', 'new');
            await command(peer, 'consumer', 'add', 'S', 'paused', '--deliver', 'all');
            await command(peer, 'consumer', 'pause', 'S', 'paused', '1h');
            await command(peer, 'account', 'backup', backup);
            await publish(peer, 'later');
            await settled(peer, 'S', 0);
            await peer.close();

            const next = await Peer.start(`jetstream { ${block} }`);
            const info = async (name) => JSON.parse(await command(next, 'consumer', 'info', 'S', name, '--json'));
            if (way !== 'recover first') {
                assert.match(await command(next, 'account', 'restore', backup), /after sequence 100.*midge tier recover S --replace --id \w{16} /);
                await settled(next, 'S', 0);
            }
            if (way === 'restore and publish') {
                await publish(next, 'only here');
                assert.notEqual((await recover(next, 'S', '--replace')).code, 0);
                for (const { id } of JSON.parse(await command(next, 'tier', 'ls', '-c', next.config, '--json'))) {
                    if (!(await stateOf(next)).midge_tier.prefix.endsWith(id))
                        assert.match((await recover(next, 'S', '--replace', '--id', id)).text, /is not the one of this checkpoint/);
                }
            } else {
                assert.match(await succeeds(recover(next, 'S', ...(way === 'recover first' ? ['--consumers', backup] : ['--replace']))),
                    /^(?=.*late gets the deliver policy).*101 messages.*3 consumers continue/s);
                const [worker, late, paused] = [await info('worker'), await info('late'), await info('paused')];
                assert.deepEqual([worker.num_pending, worker.config.deliver_policy, Boolean(worker.paused)], [COUNT + 1 - 7, 'all', false]);
                assert.deepEqual([late.num_pending, paused.num_pending, paused.pause_remaining <= 3600e9], [1, COUNT + 1, true]);
                assert.match(await command(next, 'consumer', 'next', 'S', 'late'), /later/);
            }
            await next.close();
        }
    },

    async 'a recovery replaces a stream without a grace period'() {
        const { peer, tier } = await start('', { deletion_grace: '0s' });
        assert.match((await recover(peer, 'S')).text, /exists already/);
        if (process.getuid() === 0) { // Only root can give the files to another user.
            const giveTo = (user) => files(tier.folder, '.ckpt').forEach((name) => chownSync(join(tier.folder, name), user, -1));
            giveTo(65534);
            assert.match((await recover(peer, 'S', '--replace')).text, /belongs to another user/);
            assert.deepEqual(files(tier.folder, '.owner'), []);
            await hasEverything(peer);
            giveTo(0);
        }
        await succeeds(recover(peer, 'S', '--replace'));
        assert.equal(files(tier.folder, '.owner').length, 2); // The first has ended the old stream's claim.
        await command(peer, 'tier', 'take-over', 'S', '--force');
        await command(peer, 'tier', 'verify', '-c', peer.config);
        await hasEverything(peer);
        return peer;
    },

    async 'a recovery does not prefer the replacement of a deleted stream, and prune names what it deletes'() {
        const { peer } = await start();
        const { id } = await listed(peer, 'S');
        await command(peer, 'stream', 'rm', 'S', '--force');
        await command(peer, 'stream', 'add', 'S', '--subjects', 'S.*', ...FLAGS);
        await settled(peer, 'S', 0);
        await until('the deletion is in the tier', async () => /deleted/.test(await command(peer, 'tier', 'ls', '-c', peer.config)));
        assert.match((await recover(peer, 'S', '--replace')).text, /choose with --account or --id/);
        assert.match((await midge(peer, 'tier', 'prune', '-c', peer.config)).text, new RegExp(`S/${id} .*100 messages`));
        assert.match((await recover(peer, 'S', '--replace', '--id', id, '--replicas', 3)).text, /needs a cluster.*not deleted/);
        await succeeds(recover(peer, 'S', '--replace', '--id', id));
        await hasEverything(peer);
        return peer;
    },

    async 'a recovery replaces neither another stream with messages nor one that it cannot check'() {
        const { peer } = await start();
        const replace = ['--replace', '--id', (await listed(peer, 'S')).id];
        await command(peer, 'stream', 'rm', 'S', '--force');
        await command(peer, 'stream', 'add', 'S', '--subjects', 'S.*');
        await publish(peer, 'new');
        assert.match((await recover(peer, 'S', ...replace)).text, /is not the one of this checkpoint/);
        await peer.stop();
        configure(peer, (text) => `${text}\nmappings { '$JS.API.STREAM.INFO.S': failing }`);
        await peer.restart();
        const nc = await peer.connect();
        let error = { code: 503, err_code: 10023, description: 'insufficient resources' };
        nc.subscribe('failing', { callback: (_, request) => request.respond(JSON.stringify({ error })) });
        await nc.flush();
        assert.match((await recover(peer, 'S', ...replace)).text, /insufficient resources/);
        error = { code: 500, err_code: 10118, description: 'stream is offline' };
        assert.match((await recover(peer, 'S', ...replace)).text, /may not be the one.*--no-keep/s);
        assert.equal((await nc.request('S.0', 'newer', { timeout: 10000 })).json().seq, 2);
        await nc.close();
        return peer;
    },

    async 'a recovery can lift the limit that has removed its messages, and passes over a tier that was turned off'() {
        const { peer } = await start();
        const older = ['--replace', '--checkpoint', (await listed(peer, 'S')).checkpoint_name];
        await command(peer, 'stream', 'edit', 'S', '--force', '--no-tier');
        await until('the recall has its checkpoint', async () => (await listed(peer, 'S')).messages === 0);
        assert.match((await recover(peer, 'S', '--replace')).text, /^(?=.*turned off).* 100 messages/s);
        await succeeds(recover(peer, 'S', ...older, '--max-msgs', 1));
        await until('the limit holds', async () => (await stateOf(peer)).messages === 1);
        await succeeds(recover(peer, 'S', ...older, '--max-age', '1h'));
        assert.equal(JSON.parse(await command(peer, 'stream', 'info', 'S', '--json')).config.max_age, 3600e9);
        await hasEverything(peer);
        return peer;
    },

    async 'an interrupted recovery outlasts updates, and leaves no trace in a backup or after a take-over'() {
        const { peer, block } = await start('key: old');
        await peer.stop();
        const next = await Peer.start(`jetstream { ${block}\nkey: other }`);
        assert.match((await midge(next, 'tier', 'recover', 'S', '-c', peer.config, '--force')).text, /keeps trying/);
        const nc = await next.connect();
        for (const pin of [undefined, 'true']) {
            const config = { name: 'S', subjects: ['S.*'], metadata: { 'midge.tier.local_bytes': '0', 'midge.pin': pin } };
            assert.match((await nc.request('$JS.API.STREAM.UPDATE.S', JSON.stringify(config), { timeout: 10000 })).string(), /"recovering"/);
        }
        await nc.close();
        await next.stop();
        configure(next, (text) => text.replace('key: other', 'key: other, prev_key: old'));
        await next.restart();
        await settled(next, 'S', 0);
        await command(next, 'stream', 'backup', 'S', join(scratch, 'interrupted'));
        await command(next, 'tier', 'take-over', 'S', '--force');
        assert.doesNotMatch(await command(next, 'stream', 'info', 'S', '--json'), /tier\.recover/);
        await command(next, 'stream', 'rm', 'S', '--force');
        await command(next, 'stream', 'restore', join(scratch, 'interrupted'));
        await hasEverything(next);
        return next;
    },

    async 'a restore waits for an upload that takes longer than its timeout'() {
        const { peer } = await start();
        await succeeds(libnats([peer], 'S', 'publish', 5 * COUNT, SIZE));
        await command(peer, 'stream', 'backup', 'S', join(scratch, 'slow'));
        const objects = new Map();
        const server = createServer(async (request, response) => {
            const body = Buffer.concat(await request.toArray());
            const [first, last] = request.headers.range?.match(/\d+/g).map(Number) ?? [];
            await sleep(body.length > 7 * MB ? 4000 : 0);
            if (request.method === 'PUT')
                objects.set(request.url, body);
            const bytes = request.method === 'GET' ? objects.get(request.url)?.subarray(first, last + 1) : '';
            response.writeHead(bytes === undefined ? 404 : 206).end(bytes ?? NO_SUCH_KEY);
        });
        const small = await Peer.start(`jetstream { max_file_store: 4MB, ${await blockOf(server)} }`);
        assert.match(await command(small, 'stream', 'restore', join(scratch, 'slow'), '--timeout', '3s'), /600 messages/);
        await small.close();
        return peer;
    },

    async 'a repair keeps the messages in the tier'() {
        const { peer } = await start('key: secret');
        await until('the store has an identity', async () => existsSync(join(peer.folder, 'jetstream-tier/identity')));
        await peer.stop();
        const copy = join(scratch, 'repaired');
        assert.equal(offline('repair', peer.folder, copy, '--key', 'secret').status, 0);
        writeFileSync(join(peer.folder, 'jetstream/$G/streams/S/tier.db'), 'damaged');
        for (const args of [['verify', peer.folder], ['repair', peer.folder, `${copy}-again`]]) {
            const { status, stdout, stderr } = offline(...args, '--key', 'secret');
            assert(status === 2 && /tier\.db.*it is damaged/.test(stdout + stderr), stdout + stderr);
        }
        for (const name of ['jetstream', 'jetstream-tier/identity']) {
            rmSync(join(peer.folder, name), { recursive: true });
            renameSync(join(copy, name), join(peer.folder, name));
        }
        await peer.restart();
        await hasEverything(peer);
        await command(peer, 'stream', 'edit', 'S', '--force', '--no-tier');
        await until('the recall ends', async () => {
            const tier = (await stateOf(peer)).midge_tier;
            return tier?.state !== 'recalling' || tier;
        });
        await hasEverything(peer);
        return peer;
    },

    async 'a replaced object is recovered'() {
        const { peer, block } = await start();
        const nc = await peer.connect();
        const store = await new Objm(nc).create('O', { metadata: { 'midge.tier.upload_interval': '100ms' } });
        await store.putBlob({ name: 'a' }, Buffer.from('old'));
        await settled(peer, 'OBJ_O', MB);
        await command(peer, 'stream', 'edit', 'OBJ_O', '--force', '--tier-upload-interval', '1h');
        await store.putBlob({ name: 'a' }, Buffer.from('new'));
        await until('a checkpoint has the removal', async () => {
            const { messages, last_seq: last } = await listed(peer, 'OBJ_O');
            return messages < last;
        });
        await nc.close();
        await peer.stop('SIGKILL');
        const next = await Peer.start(`jetstream { ${block} }`);
        await succeeds(recover(next, 'OBJ_O'));
        const again = await next.connect();
        assert.equal(`${Buffer.from((await (await new Objm(again).open('O')).getBlob('a')) ?? 'nothing')}`, 'new');
        await again.close();
        return next;
    },

    async 'a moved stream is recovered in its new account, and only there'() {
        const { peer, block } = await start();
        await peer.stop();
        assert.equal(offline('move-account', peer.folder, '$G', 'APP').status, 0);
        configure(peer, (text) => text + ACCOUNTS);
        await peer.restart();
        await until('the checkpoint has the new account', async () => (await listed(peer, 'S')).account === 'APP');
        await peer.stop();
        const former = await Peer.start(`jetstream { ${block} }`);
        assert.match((await recover(former, 'S')).text, /belongs to another account/);
        assert.equal((await midge(former, 'stream', 'info', 'S')).code, 4);
        const next = await Peer.start(`jetstream { ${block} }\n${ACCOUNTS}`);
        await succeeds(recover(next, 'S'));
        await hasEverything(next);
        await former.close();
        return next;
    },

    async 'a recovering stream refuses publishes that depend on its old messages'() {
        const { peer, block } = await start('key: old');
        await command(peer, 'stream', 'edit', 'S', '--force', '--allow-rollup');
        await settled(peer, 'S', 0);
        await peer.stop();
        const next = await Peer.start(`jetstream { ${block}\nkey: other }`);
        assert.match((await midge(next, 'tier', 'recover', 'S', '-c', peer.config, '--force')).text, /another key/);
        const nc = await next.connect();
        for (const header of [['Nats-Rollup', 'sub'], ['Nats-Expected-Last-Subject-Sequence', '0']]) {
            const headers = load('@nats-io/nats-core').headers();
            headers.set(...header);
            assert.match((await nc.request('S.1', '', { headers, timeout: 10000 })).string(), /tier is unavailable/);
        }
        await nc.close();
        return next;
    },

    async 'servers without a tier restore a backup'() {
        const { peer } = await start();
        const backup = join(scratch, 'backup');
        await command(peer, 'stream', 'backup', 'S', backup);
        for (const program of [process.env.SERVER_UNDER_TEST, process.env.NATS_SERVER].filter(Boolean)) {
            const other = await Peer.start('jetstream {}', program);
            await command(other, 'stream', 'restore', backup, '--no-tier');
            await other.stop();
            await other.restart();
            await hasEverything(other);
            assert.equal((await stateOf(other)).midge_tier, undefined);
            await other.close();
        }
        return peer;
    },

    async 'a cancelled recall is no problem, and a missing tier block is one'() {
        const { peer, block } = await start();
        const problem = async () => (await stateOf(peer)).midge_tier.problem ?? '';
        await peer.stop();
        configure(peer, (text) => text.replace(block, `${block}\nmax_file_store: 1MB`));
        await peer.restart();
        await command(peer, 'stream', 'edit', 'S', '--force', '--no-tier');
        await until('the recall waits', async () => /max_file_store/.test(await problem()));
        await command(peer, 'stream', 'edit', 'S', '--force', ...FLAGS);
        assert.equal(await problem(), '');
        await peer.stop();
        configure(peer, (text) => text.replace(block, ''));
        await peer.restart();
        assert.match(await problem(), /has no tier/);
        return peer;
    },
});
