// crowded.mjs SEGMENTS: a server continues an archive of so many full segments, and merges new ones in pairs.
// The old segments exist only in the checkpoint that it recovers. docs/performance.md has the results.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { until } from '../clients/cluster.mjs';
import { Peer } from '../clients/peer.mjs';
import { libnats, MB, memory, settled, succeeds, tiers } from './servers.mjs';

const [segments, COUNT, SIZE] = [Number(process.argv[2]), 16000, 16384];
const hex = (n) => n.toString(16).padStart(16, '0');
const [last, name] = [segments * 2 ** 18, `${hex(1)}/${hex(2 * segments)}-${hex(1)}.ckpt`];
const tier = await tiers.directory();
mkdirSync(join(tier.folder, 'A/S', hex(1)), { recursive: true });
writeFileSync(join(tier.folder, 'A/S', name),
    execFileSync(join(dirname(process.env.SERVER_UNDER_TEST), 'tier-checkpoint'), [segments], { maxBuffer: 32 * MB }));

const peer = await Peer.start(`jetstream { ${tier.block()} }\naccounts { A { jetstream: on, users: [{ user: a, password: a }] } }\nno_auth_user: a`);
let nc = await peer.connect();
const api = async (verb, body = {}) => (await nc.request(`$JS.API.STREAM.${verb}.S`, JSON.stringify(body), { timeout: 60000 })).json();
const hasAtMost = (most) => until(`the tier has at most ${most} segments`, async () => {
    const { midge_tier: t } = (await api('INFO')).state;
    return (t.state === 'on' && t.local_bytes === 0 && t.segments <= most) || t;
}, 120000);
await api('CREATE', { name: 'S', subjects: ['S.*'], metadata: { 'midge.tier.local_bytes': '0', 'midge.tier.upload_interval': '5s',
    'midge.tier.take_over': 'true', 'midge.tier.recover': `${name}/${hex(last)}` } });
await hasAtMost(segments);
console.log(`peak memory of the recovery: ${memory(peer, 'VmHWM') >> 20} MiB`);
await peer.stop();
await peer.restart();
nc = await peer.connect();
console.log(`memory after a start: ${memory(peer, 'VmRSS') >> 20} MiB`);

console.log(`seconds to publish ${COUNT * SIZE / MB} MiB: ${(await succeeds(libnats([peer], 'S', 'publish', COUNT, SIZE))).trim()}`);
await hasAtMost(segments + 5); // It takes eight without merges.
const state = await settled(peer, 'S', 0);
console.log(`${state.segments} segments, ${(state.object_bytes / 1e12).toFixed(1)} TB, a manifest of ${state.manifest_bytes >> 10} KiB, ` +
    `peak memory ${memory(peer, 'VmHWM') >> 20} MiB`);
assert.equal(state.remote_messages, last + COUNT);
for (let n = 1; n <= COUNT; n += 61) { // libnats_load.c makes these bytes.
    const data = Buffer.from((await api('MSG.GET', { seq: last + n })).message.data, 'base64');
    assert.equal(data.readBigUInt64LE(), BigInt.asUintN(64, (BigInt(n) << 24n) * 0x9e3779b97f4a7c15n));
}
await nc.close();
await peer.close();
process.exit(0);
