// replace.mjs: a loaded cluster of Go servers becomes one of midges, one server at a time, and back again.
//
//     SERVER_UNDER_TEST=build/release/midge NATS_SERVER=build/peer/nats-server node tests/clients/replace.mjs
//
// If EARLIER_RELEASE names the program of an earlier release of midge, a cluster of those is upgraded in the same way,
// and then goes to the Go server.
//
// Each server goes on with the folder, the configuration and the ports of the one before. No acknowledged message of a
// stream with three replicas is lost (cluster.mjs), and none at all between clients of the two other servers.
import assert from 'node:assert/strict';
import { isWhole, loseNothing, until, withCluster } from './cluster.mjs';
import { isMidge, runAll, skip, sleep } from './peer.mjs';
import { expectWarnings } from './warnings.mjs';

const go = process.env.NATS_SERVER ?? skip('NATS_SERVER names no Go server');

// Clients of the two servers talk until stop() is called, which says how many messages were sent.
async function talkAcross(from, to) {
    const [here, there] = [await from.connect(), await to.connect()];
    const got = [];
    let sent = 0;
    there.subscribe('talk', { callback: (_, m) => got.push(Number(m.string())) });
    await there.flush();
    await until('they hear each other', async () => {
        here.publish('talk', '0');
        await sleep(50);
        return got.length > 0;
    });
    const timer = setInterval(() => here.publish('talk', `${++sent}`), 1);
    return async () => {
        clearInterval(timer);
        await here.flush();
        await until('the last one comes', async () => got.at(-1) === sent || got.at(-1));
        assert.deepEqual(got.filter((n) => n > 0), Array.from({ length: sent }, (_, i) => i + 1), 'in order, each once');
        await here.close();
        await there.close();
        return sent;
    };
}

async function replace(peers, i, program, jsm) {
    const others = peers.filter((_, k) => k !== i);
    const stop = await talkAcross(...others);
    await peers[i].stop();
    peers[i].program = program;
    await peers[i].restart();
    assert.equal(await isMidge(peers[i].port), program !== go);
    await until(`s${i} has everything again`, isWhole(jsm));
    if (program === midge && others.some((peer) => peer.program === go))
        await peers[i].logs(/is a Go server/);
    console.log(`  s${i} is ${program === go ? 'a Go server' : program} now; ${await stop()} messages went between the others`);
}

// The cluster begins with the first program, and takes on each of the others.
const moves = (first, ...later) => () =>
    withCluster([first, first, first], (peers) =>
        loseNothing(peers, async (jsm) => {
            for (const program of later) {
                for (const i of [0, 1, 2])
                    await replace(peers, i, program, jsm);
            }
        }));

const { SERVER_UNDER_TEST: midge, EARLIER_RELEASE: earlier } = process.env;

expectWarnings({
    '*': [/is a Go server/],
});

await runAll({
    'a loaded cluster moves from the Go server to midge and back': moves(go, midge, go),
    ...(earlier ? { 'a loaded cluster of an earlier release is upgraded, and moves to the Go server': moves(earlier, midge, go) } : {}),
}, 280000);
