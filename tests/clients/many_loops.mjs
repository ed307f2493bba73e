// many_loops.mjs: a server with 64 loops keeps to its memory limit, because idle threads give their memory back.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { until } from './cluster.mjs';
import { isMidge, load, Peer, runAll, skip, WAIT_MS } from './peer.mjs';

const { jetstream, jetstreamManager } = load('@nats-io/jetstream');
const LOOPS = 64, LIMIT_MIB = 128, MESSAGES = 200;
process.env.LOOPS = `${LOOPS}`;
process.env.GOMEMLIMIT = `${LIMIT_MIB}MiB`;

const inProc = (peer, file) => readFileSync(`/proc/${peer.child.pid}/${file}`, 'utf8');
const anonymousMib = (peer) => Number(/RssAnon:\s*(\d+)/.exec(inProc(peer, 'status'))[1]) / 1024;

const probe = await Peer.start();
const onMidge = await isMidge(probe.port);
const isSanitized = /__[at]san_init/.test(readFileSync(`/proc/${probe.child.pid}/exe`, 'latin1'));
await probe.close();
if (!onMidge || isSanitized)
    skip('this measures the allocator of midge, which a sanitizer replaces');

await runAll({
    '64 clients each fill a stream on a loop of their own': async () => {
        const peer = await Peer.start('jetstream {}');
        const clients = await Promise.all(Array.from({ length: LOOPS }, () => peer.connect()));
        const manager = await jetstreamManager(clients[0]);
        for (const [i, nc] of clients.entries()) {
            await manager.streams.add({ name: `S${i}`, subjects: [`s${i}`] });
            const js = jetstream(nc, { timeout: WAIT_MS });
            const acks = await Promise.all(Array.from({ length: MESSAGES }, () => js.publish(`s${i}`, new Uint8Array(5000))));
            assert.equal(acks.at(-1).seq, MESSAGES);
        }
        await until('the idle server uses less than two thirds of its limit', async () => anonymousMib(peer) < LIMIT_MIB * 2 / 3, WAIT_MS);
        await manager.streams.add({ name: 'M', subjects: ['m'], storage: 'memory' });
        assert.equal((await jetstream(clients[0]).publish('m', 'x')).seq, 1);
        await Promise.all(clients.map((nc) => nc.close()));
        return peer;
    },
});
