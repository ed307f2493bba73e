// bench.mjs [MB [SIZE]]: what a tier on MinIO costs one server. docs/performance.md has the method and the results.
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePort, Peer, sleep } from '../clients/peer.mjs';
import { ACCESS_KEY, libnats, MB, memory, midge, SECRET_KEY, settled, succeeds, tiers } from './servers.mjs';

const [total, size, LOCAL, ROUNDS] = [(process.argv[2] ?? 1024) * MB, Number(process.argv[3] ?? 16384), 128 * MB, 3];
const [s3, port] = [await tiers.minio(), await freePort()];
const peer = await Peer.start(`http: "127.0.0.1:${port}"\njetstream { ${s3.block({ cache: 0 })} }`);
const results = {};

const note = (name, value) => (results[name] ??= []).push(Number(value.toPrecision(3)));
const cpu = () => `${readFileSync(`/proc/${peer.child.pid}/stat`)}`.split(' ').slice(13, 15).reduce((a, b) => a + b / 100, 0);

async function measure(name, stream, verb, afterwards) {
    const before = cpu();
    const text = await succeeds(libnats([peer], stream, verb, Math.floor(total / size), size));
    const result = await afterwards?.();
    note(`${name}, MiB/s`, total / MB / text.trim().split('\n').at(-1));
    note(`${name}, server CPU seconds`, cpu() - before);
    return result;
}

function download({ prefix, object_bytes: bytes }) {
    const keys = readdirSync(join(s3.folder, 'bucket/pre/fix', prefix)).filter((name) => name.endsWith('.seg'));
    const targets = keys.flatMap((key) => ['-o', '/dev/null', `http://${s3.address}/bucket/pre/fix/${prefix.replaceAll('=', '%3D')}/${key}`]);
    const began = performance.now();
    execFileSync('curl', ['-sf', '--fail-early', '--aws-sigv4', 'aws:amz:here:s3', '--user', `${ACCESS_KEY}:${SECRET_KEY}`, ...targets]);
    note('download with curl, MiB/s', bytes / MB / ((performance.now() - began) / 1000));
}

for (let round = 1; round <= ROUNDS; round++) {
    const name = `T${round}`;
    await succeeds(midge(peer, 'stream', 'add', 'P', '--subjects', 'P.*'));
    await measure('publish without a tier', 'P', 'publish');
    await measure('replay without a tier', 'P', 'replay');
    await succeeds(midge(peer, 'stream', 'rm', 'P', '--force'));
    await succeeds(midge(peer, 'stream', 'add', name, '--subjects', `${name}.*`, '--tier-local-bytes', LOCAL, '--tier-upload-interval', '2s'));
    await measure('publish with a tier', name, 'publish', () => settled(peer, name, LOCAL));
    note('peak memory while publishing, MiB', memory(peer, 'VmHWM') / MB);
    await succeeds(midge(peer, 'stream', 'edit', name, '--force', '--tier-local-bytes', 0));
    const tier = await settled(peer, name, 0);
    await peer.stop();
    await peer.restart();
    await sleep(1500);
    const metrics = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
    note('MiB in the tier', (round * total) / MB);
    note('bytes that a start downloads', Number(/^jetstream_server_tier_downloaded_bytes.* (\S+)$/m.exec(metrics)[1]));
    note('memory after a start, MiB', memory(peer, 'VmRSS') / MB);
    await measure('cold replay', name, 'replay');
    note('peak memory while replaying, MiB', memory(peer, 'VmHWM') / MB);
    download(tier);
}
Object.entries(results).forEach(([name, values]) => console.log(`${name.padEnd(48)}${values.join('\t')}`));
await peer.close();
process.exit(0);
