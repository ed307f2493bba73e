// judge.mjs [ROUNDS [SEED]]: random changes of a stream's limits remove what the console's judge has announced.
//
// Messages arrive between the choice of a change and its judgement, as they do while a dialog is open.
import assert from 'node:assert/strict';
import { JetStream } from '../../../server/console/page/nats/jetstream.js';
import { countAged, streamRisks } from '../../../server/console/page/nats/risks.js';
import { Peer, runAll, sleep } from '../peer.mjs';
import { expectWarnings, PLAIN_ERASE } from '../warnings.mjs';
import { shell } from './shell.mjs';

const [ROUNDS = 150, SEED = 1] = process.argv.slice(2).map(Number);
const HOUR = 3600e9, LARGEST = 400;
let state = SEED;
const below = (n) => Math.floor(((state = (state * 48271) % 2147483647) / 2147483647) * n);
const pick = (...choices) => choices[below(choices.length)];

const CHANGES = [
    () => ({ max_msgs: pick(-1, 1 + below(60)) }), () => ({ max_bytes: pick(-1, 300 + below(5000)) }), () => ({ discard: pick('old', 'new') }),
    () => ({ max_msgs_per_subject: pick(-1, 1 + below(15)) }), () => ({ max_age: pick(0, HOUR, 2 * HOUR) }),
];

async function round(js, nc, name) {
    const publish = (most = 100) => nc.request(`${name}.${below(4)}`, 'x'.repeat(below(most)), { timeout: 60000 });
    const arrive = (most = pick(1, 100, LARGEST)) => Promise.all(Array.from({ length: below(30) }, () => publish(most)));
    await js.call(`STREAM.CREATE.${name}`, { name, subjects: [`${name}.*`], storage: pick('file', 'memory'), discard: pick('old', 'new') });
    for (let step = 0; step < 4; step++) {
        await arrive();
        const { config } = await js.streamInfo(name), after = { ...config, ...pick(...CHANGES)(), ...pick(...CHANGES)() };
        await arrive();
        const info = await js.streamInfo(name), risks = streamRisks(info, after, new Map(), await countAged(js, info, after));
        await js.call(`STREAM.UPDATE.${name}`, after);
        const { state: left } = await js.streamInfo(name), removed = info.state.messages - left.messages;
        const what = JSON.stringify({ SEED, name, config, after, before: info.state, left, risks });
        const amounts = Object.fromEntries(risks.filter(({ kind, amount }) => kind === 'removes' && amount > 0).map(({ of, amount }) => [of, amount]));
        const causes = `${Object.keys(amounts)}`;
        if (causes === '' || causes === 'max_msgs')
            assert.equal(removed, amounts.max_msgs ?? 0, what);
        else if (causes === 'max_bytes') // The last message that goes can be larger than the rest of the excess.
            assert(info.state.bytes - left.bytes >= amounts.max_bytes && info.state.bytes - left.bytes < amounts.max_bytes + LARGEST + 100, what);
        else if (amounts.max_bytes === undefined)
            assert(removed >= (amounts.max_msgs ?? 0) && removed <= (amounts.max_msgs ?? 0) + amounts.max_msgs_per_subject, what);
        if (causes === 'max_bytes')
            assert(removed <= Number(/([\d,]+) of its [\d,]+ message/.exec(risks.find(({ of }) => of === 'max_bytes').text)[1].replaceAll(',', '')), what);
        if (removed === 0 && after.max_msgs_per_subject <= 0 && risks.some(({ kind }) => kind === 'refuses'))
            assert.notEqual((await publish()).json().error, undefined, what);
    }
    await js.call(`STREAM.DELETE.${name}`);
}

// The limit is taken from the server's timestamps, so that it lies between the two groups of messages.
async function ages(js, nc) {
    await js.call('STREAM.CREATE.AGED', { name: 'AGED' });
    const add = (count) => Promise.all(Array.from({ length: count }, () => nc.request('AGED', 'x', { timeout: 60000 })));
    await add(7);
    await sleep(20);
    await add(5);
    const info = await js.streamInfo('AGED'), { time } = await js.message(info, { seq: 8n });
    const limit = (Date.parse(info.ts) - Date.parse(time) + 10) * 1e6;
    assert.equal(await countAged(js, info, { max_age: limit }), 7);
    assert.match(streamRisks(info, { max_age: limit }, new Map(), 7)[0].text, /That is 7 of its 12 messages now/);
}

async function aRestartKeepsTheExcess(js, nc, peer) {
    const { config } = await js.call('STREAM.CREATE.FULL', { name: 'FULL', discard: 'new' });
    await Promise.all(Array.from({ length: 9 }, () => nc.request('FULL', 'x', { timeout: 60000 })));
    await js.call('STREAM.UPDATE.FULL', { ...config, max_msgs: 3, max_bytes: 100 });
    await nc.close();
    await peer.stop();
    await peer.restart();
    assert.equal(JSON.parse(await shell(peer, 'midge health --wait 60s >/dev/null; midge stream info FULL --json')).state.messages, 9);
}

expectWarnings({ '*': [PLAIN_ERASE, /^Problem (stream_full|publishes_refused):/] });

await runAll({
    async 'a change removes what the judge announces'() {
        const peer = await Peer.start('', undefined, ['-js']), nc = await peer.connect();
        const js = new JetStream({ info: nc.info, may: () => true, request: (subject, data) => nc.request(subject, data, { timeout: 60000 }) }, {});
        for (let i = 0; i < ROUNDS; i++)
            await round(js, nc, `S${i}`);
        await ages(js, nc);
        await aRestartKeepsTheExcess(js, nc, peer);
        return peer;
    },
}, 500000);
