// faults.mjs: three real servers, while one after the other is killed, paused, restarted or loses its disk.
//
//     SERVER_UNDER_TEST=build/release/midge node tests/clients/faults.mjs [SECONDS [SEED [BYTES]]]
//
// Nothing is lost (cluster.mjs). With NATS_SERVER one of the three is a Go server. With messages of some thousand BYTES
// snapshots take the place of the log every few seconds: who was away misses more than the log has.
//
// covers: JC-117
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { isWhole, loseNothing, until, withCluster } from './cluster.mjs';
import { runAll, sleep } from './peer.mjs';
import { expectWarnings } from './warnings.mjs';

const seconds = Number(process.argv[2] ?? 25);
let seed = Number(process.argv[3] ?? Date.now() % 1e6);
const bytes = Number(process.argv[4] ?? 0);

// Below n; the same for the same seed.
function chance(n) {
    seed = (seed * 48271 + 11) % 2147483647;
    return seed % n;
}

const faults = {
    async kill(peer) {
        await peer.stop('SIGKILL');
        await sleep(chance(3000));
        await peer.restart();
    },
    async pause(peer) {
        peer.child.kill('SIGSTOP');
        await sleep(500 + chance(12000));
        peer.child.kill('SIGCONT');
    },
    async restart(peer) {
        await peer.stop();
        await sleep(chance(1000));
        await peer.restart();
    },
    async wipe(peer) {
        await peer.stop('SIGKILL');
        rmSync(join(peer.folder, 'jetstream'), { recursive: true });
        await peer.restart();
    },
};

async function breakThings(peers, jsm) {
    const counts = {};
    for (const end = Date.now() + seconds * 1000; Date.now() < end;) {
        const [kind, victim] = [Object.keys(faults)[chance(4)], chance(3)];
        console.log(`  ${kind} s${victim}`);
        await faults[kind](peers[victim]);
        counts[kind] = (counts[kind] ?? 0) + 1;
        await until(`it heals after: ${kind} s${victim}`, isWhole(jsm));
    }
    console.log(`  ${JSON.stringify(counts)}`);
}

const tests = {
    [`nothing is lost in ${seconds} s of faults, seed ${seed}`]: () =>
        withCluster([undefined, undefined, process.env.NATS_SERVER], (peers) =>
            loseNothing(peers, (jsm) => breakThings(peers, jsm), bytes)),
};

expectWarnings({ '*': [/./] }); // What the servers report depends on the faults that the seed draws.
await runAll(tests, (2 * seconds + 300) * 1000); // what an hour has brought is read from each server
