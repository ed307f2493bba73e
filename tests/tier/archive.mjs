// archive.mjs: a server continues archives of 5,000 devices that no test could fill. Their old segments exist only in the
// checkpoint that it recovers. docs/performance.md has the results.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { until } from '../clients/cluster.mjs';
import { Peer, runAll } from '../clients/peer.mjs';
import { libnats, MB, memory, settled, succeeds, tiers } from './servers.mjs';

const [DEVICES, WAIT_MS] = [5000, 300000];
const hex = (n) => n.toString(16).padStart(16, '0');
const api = async (nc, verb, body = {}) => (await nc.request(`$JS.API.STREAM.${verb}.S`, JSON.stringify(body), { timeout: WAIT_MS })).json();
const reaches = (nc, what, holds) => until(what, async () => {
    const { midge_tier: tier } = (await api(nc, 'INFO')).state;
    return holds(tier) || tier;
}, WAIT_MS);

// Returns a server that has just started with the archive, a connection, and the last sequence.
async function open(segments, each, interval) {
    const [tier, last, name] = [await tiers.directory(), segments * each * DEVICES, `${hex(1)}/${hex(2 * segments)}-${hex(1)}.ckpt`];
    mkdirSync(join(tier.folder, 'A/S', hex(1)), { recursive: true });
    writeFileSync(join(tier.folder, 'A/S', name),
        execFileSync(join(dirname(process.env.SERVER_UNDER_TEST), 'tier-checkpoint'), [segments, DEVICES, each], { maxBuffer: 32 * MB }));
    const peer = await Peer.start(`jetstream { ${tier.block()} }\naccounts { A { jetstream: on, users: [{ user: a, password: a }] } }\nno_auth_user: a`);
    const nc = await peer.connect();
    await api(nc, 'CREATE', { name: 'S', subjects: ['S.*', 'device.>'], metadata: { 'midge.tier.local_bytes': '0',
        'midge.tier.upload_interval': interval, 'midge.tier.take_over': 'true', 'midge.tier.recover': `${name}/${hex(last)}` } });
    await reaches(nc, 'the stream is recovered', ({ state }) => state === 'on');
    await nc.close();
    await peer.stop();
    await peer.restart();
    console.log(`  memory after a start: ${memory(peer, 'VmRSS') >> 20} MiB`);
    return { peer, nc: await peer.connect(), last };
}

async function hasUploaded(peer, messages) {
    const tier = await settled(peer, 'S', 0);
    console.log(`  ${tier.remote_messages} messages, ${tier.segments} segments, ${Math.round(tier.object_bytes / 1e9)} GB, ` +
        `a manifest of ${tier.manifest_bytes >> 10} KiB, peak memory ${memory(peer, 'VmHWM') >> 20} MiB`);
    assert.equal(tier.remote_messages, messages);
}

await runAll({
    // Each device reports every five minutes, and merges leave segments of at least eight reports.
    async 'the last day of a year is uploaded in under 256 MiB'() {
        const [ROUNDS, report] = [288, Buffer.alloc(74)];
        const { peer, nc, last } = await open((364 * ROUNDS) / 8, 8, '100ms');
        const subjects = Array.from({ length: DEVICES }, (_, i) => `device.${`${i}`.padStart(5, '0')}.temperature`);
        for (let round = 1; round <= ROUNDS; round++) {
            subjects.forEach((subject) => nc.publish(subject, report));
            await reaches(nc, 'the round is uploaded', (tier) => tier.uploaded_seq === last + round * DEVICES);
        }
        await hasUploaded(peer, 365 * ROUNDS * DEVICES);
        assert(memory(peer, 'VmHWM') < 256 * MB);
        await nc.close();
        return peer;
    },

    async 'a crowded manifest merges full segments in pairs'() {
        const [SEGMENTS, COUNT, SIZE, WINDOW] = [200000, 16000, 16384, 32];
        // Partial segments would make other pairs. So no interval ends during the publishes, and the window is small,
        // because a segment leaves out the messages that still wait for their fsync.
        const { peer, nc, last } = await open(SEGMENTS, 52, '1h');
        await succeeds(libnats([peer], 'S', 'publish', COUNT, SIZE, WINDOW));
        const { config } = await api(nc, 'INFO');
        config.metadata['midge.tier.upload_interval'] = '5s';
        assert.equal((await api(nc, 'UPDATE', config)).error, undefined);
        await reaches(nc, 'eight segments are merged', (tier) => tier.local_bytes === 0 && tier.segments <= SEGMENTS + 5);
        await hasUploaded(peer, last + COUNT);
        for (let n = 1; n <= COUNT; n += 61) { // libnats_load.c makes these bytes.
            const data = Buffer.from((await api(nc, 'MSG.GET', { seq: last + n })).message.data, 'base64');
            assert.equal(data.readBigUInt64LE(), BigInt.asUintN(64, (BigInt(n) << 24n) * 0x9e3779b97f4a7c15n));
        }
        await nc.close();
        return peer;
    },
}, 2 * WAIT_MS);
