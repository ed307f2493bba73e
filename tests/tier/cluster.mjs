// cluster.mjs minio|garage MB LOCAL_MB: a stream of that size on three servers, of which each keeps LOCAL_MB.
//
// libnats replays it through a kill of the leader and an outage of the S3 server. Then all servers are wiped, and the
// stream is recovered and replayed again.
import assert from 'node:assert/strict';
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { until } from '../clients/cluster.mjs';
import { freePort, Peer, runAll, sleep } from '../clients/peer.mjs';
import { diskUse, libnats, MB, memory, midge, settled, succeeds, tiers } from './servers.mjs';

const SIZE = 32768;
const BLOCKS = 2 * 8 * MB; // A file goes only with its last message.
const [kind, total, local] = [process.argv[2], process.argv[3] * MB, process.argv[4] * MB];
const count = total / SIZE;
const inMB = (sizes) => `${sizes.map((bytes) => Math.round(bytes / MB)).join(', ')} MiB`;

async function startCluster(block) {
    const routes = [await freePort(), await freePort(), await freePort()];
    const urls = JSON.stringify(routes.map((port) => `nats://127.0.0.1:${port}`));
    return Promise.all(routes.map((port, i) => Peer.start(`server_name: s${i}\njetstream { ${block} }
        cluster { name: C, listen: "127.0.0.1:${port}", routes: ${urls} }`)));
}

const eventually = (peer, ...args) => until(args.join(' '), async () => (await succeeds(midge(peer, ...args))) !== undefined);

async function fill(peers) {
    const onDisk = () => peers.map((peer) => diskUse(join(peer.folder, 'jetstream/$G/streams/S')));
    await eventually(peers[0], 'stream', 'add', 'S', '--subjects', 'S.*', '--replicas', 3, '--tier-local-bytes', local,
        '--tier-upload-interval', '2s');
    const seconds = Number(await succeeds(libnats(peers, 'S', 'publish', count, SIZE)));
    const published = performance.now();
    const tier = await settled(peers[0], 'S', local);
    console.log(`  publishing took ${seconds.toFixed(1)} s, and the uploads ${((performance.now() - published) / 1000).toFixed(1)} s more`);
    await until('the disks are relieved', async () => onDisk().every((bytes) => bytes <= local + BLOCKS) || onDisk());
    const [listed] = JSON.parse(await succeeds(midge(peers[0], 'tier', 'ls', '-c', peers[0].config, '--json')));
    assert.equal(listed.messages, count);
    assert(tier.object_bytes >= total && tier.object_bytes < 1.01 * total);
    console.log(`  ${inMB([tier.object_bytes])} in ${tier.segments} segments; the stream's directories have ${inMB(onDisk())}`);
}

async function replayThroughFaults(peers, s3) {
    const { leader } = JSON.parse(await succeeds(midge(peers[0], 'stream', 'info', 'S', '--json'))).cluster;
    const replay = libnats(peers, 'S', 'replay', count, SIZE);
    const position = () => Number(replay.progress.text.match(/(?<=at )\d+/g)?.at(-1) ?? 0);
    const reaches = async (seq) => {
        while (position() < seq && (await Promise.race([replay, sleep(1)])) === undefined);
    };
    await reaches(count / 10);
    await peers[leader.slice(1)].stop('SIGKILL');
    console.log(`  the leader was killed at message ${position()} of ${count}`);
    await reaches(count / 5);
    await s3.stop();
    await peers[leader.slice(1)].restart();
    await until('a reader waits for the tier', async () => peers.some((peer) => /cannot read from its tier/.test(peer.output)));
    await sleep(3000);
    console.log(`  the replay waited for ${kind} after message ${position()}`);
    await s3.start();
    await succeeds(replay);
    console.log(`  every byte was replayed; peak memory ${inMB(peers.map((peer) => memory(peer, 'VmHWM')))}`);
}

async function wipeAndRecover(peers) {
    await Promise.all(peers.map((peer) => peer.stop('SIGKILL')));
    console.log(`  the whole store directories have ${inMB(peers.map((peer) => diskUse(peer.folder)))}`);
    for (const [name, pattern] of [['journal', /midge\.journal[^/]*$/], ['Raft logs', /^jetstream\/\$SYS$/], ['cache', /^jetstream-tier$/]]) {
        const size = ({ folder }) => readdirSync(folder, { recursive: true }).filter((path) => pattern.test(path))
            .reduce((sum, path) => sum + diskUse(join(folder, path)), 0);
        console.log(`    ${name}: ${inMB(peers.map(size))}`);
    }
    for (const peer of peers) {
        readdirSync(peer.folder).filter((name) => name !== 'server.conf')
            .forEach((name) => rmSync(join(peer.folder, name), { recursive: true }));
        await peer.restart();
    }
    await eventually(peers[0], 'tier', 'recover', 'S', '-c', peers[0].config, '--force');
    const tier = await settled(peers[0], 'S', 0);
    assert.equal(tier.remote_messages, count);
    await succeeds(libnats(peers, 'S', 'replay', count, SIZE));
    console.log(`  ${count} messages were recovered and replayed`);
}

await runAll({
    async [`a stream outlives its cluster on ${kind}`]() {
        const s3 = await tiers[kind]();
        const peers = await startCluster(s3.block({ cache: local / 8, deletion_grace: '0s' }));
        try {
            await fill(peers);
            await replayThroughFaults(peers, s3);
            await wipeAndRecover(peers);
            await succeeds(midge(peers[0], 'tier', 'take-over', 'S', '--force'));
            await succeeds(midge(peers[0], 'stream', 'rm', 'S', '--force'));
            await until('the bucket is empty', async () => /no streams/.test((await midge(peers[0], 'tier', 'ls', '-c', peers[0].config)).text));
        } catch (error) {
            peers.forEach((peer, i) => console.log(`---- the log of s${i} ends:\n${peer.output.slice(-3000)}`));
            throw error;
        }
        await Promise.all(peers.map((peer) => peer.close()));
    },
}, 1800000);
