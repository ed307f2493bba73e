// subjects.mjs SUBJECTS ROUNDS: each subject gets one message in each round, on one server with a tier on MinIO.
// The uploads must go on, in under 256 MiB. docs/performance.md has the results.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { freePort, Peer, sleep } from '../clients/peer.mjs';
import { MB, memory, midge, settled, succeeds, tiers } from './servers.mjs';

const [subjects, rounds] = process.argv.slice(2).map(Number);
const [total, WINDOW, BACKLOG] = [subjects * rounds, 5000, 24 * MB];
const [s3, port] = [await tiers.minio(), await freePort()];
const peer = await Peer.start(`http: "127.0.0.1:${port}"\njetstream { ${s3.block({ cache: 0 })} }`);
await succeeds(midge(peer, 'stream', 'add', 'S', '--subjects', 'device.>', '--tier-local-bytes', 0, '--tier-upload-interval', '1s'));

let nc = await peer.connect();
const api = async (subject, body = {}) => (await nc.request(`$JS.API.${subject}`, JSON.stringify(body), { timeout: 60000 })).json();
const metric = async (name) =>
    Number(new RegExp(`^jetstream_${name}.* (\\S+)$`, 'm').exec(await (await fetch(`http://127.0.0.1:${port}/metrics`)).text())[1]);

const socket = connect(peer.port, '127.0.0.1');
socket.write('CONNECT {"verbose":false}\r\nSUB ack 1\r\n');
for (let sent = 0, bytes; sent < total; sent += WINDOW) {
    if (sent === 0 || subjects !== WINDOW) {
        const line = (_, i) => `PUB device.${(sent + i) % subjects}.temperature ${i === WINDOW - 1 ? 'ack ' : ''}20\r\n${'x'.repeat(20)}\r\n`;
        bytes = Buffer.from(`PONG\r\n${Array.from({ length: WINDOW }, line).join('')}`);
    }
    socket.write(bytes);
    while (!`${await once(socket, 'data')}`.includes('"seq"'));
    // The disk's own index grows with a backlog, and the publisher shares the processors with MinIO.
    while (sent % (20 * WINDOW) === 0 && (await api('STREAM.INFO.S')).state.midge_tier.local_bytes > BACKLOG)
        await sleep(100);
}
socket.destroy();
const tier = await settled(peer, 'S', 0);
const peak = memory(peer, 'VmHWM');
console.log(`${tier.remote_messages} messages, ${tier.segments} segments, ${tier.object_bytes / MB | 0} MiB of objects, ` +
    `a manifest of ${tier.manifest_bytes >> 10} KiB, peak memory ${peak >> 20} MiB`);
await peer.stop();
await peer.restart();
nc = await peer.connect();

async function measure(name, subject, body, result) {
    const [before, began] = [await metric('server_tier_downloaded_bytes'), performance.now()];
    const value = result(await api(subject, body));
    const ms = Math.round(performance.now() - began);
    console.log(`${name}: ${value}, ${ms} ms, ${(await metric('server_tier_downloaded_bytes') - before) >> 10} KiB downloaded`);
    return value;
}

const one = 'device.77.temperature';
const counted = await measure('subjects', 'STREAM.INFO.S', {}, ({ state }) => state.num_subjects);
console.log(`memory after a start: ${memory(peer, 'VmRSS') >> 20} MiB`);
assert.equal(await measure('last of one', 'STREAM.MSG.GET.S', { last_by_subj: one }, ({ message }) => message.seq), total - subjects + 78);
for (const [filter, pending] of [['device.78.>', rounds], ['device.>', total]])
    assert.equal(await measure(`count of ${filter}`, 'CONSUMER.CREATE.S', { stream_name: 'S', config: { filter_subject: filter } }, (c) => c.num_pending), pending);
assert.equal(await measure('purge of one', 'STREAM.PURGE.S', { filter: one }, ({ purged }) => purged), rounds);
assert(tier.remote_messages === total && Math.abs(counted / subjects - 1) < 0.02 && peak < 256 * MB);
await nc.close();
await peer.close();
process.exit(0);
