// risks.mjs: the console, `midge apply` and `midge stream add` or `edit` judge the examples of tests/programs/risks.json alike.
//
// An example runs its `setup` commands, and waits until stream S has `messages` and, with `lags`, an origin that is ahead.
// Then S gets the fields of `change`, or is created with them. Each judge must find the `kinds` of risk, and a text with `says`.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { JetStream, mapSome } from '../../../server/console/page/nats/jetstream.js';
import { ObjectStore } from '../../../server/console/page/nats/objects.js';
import { consumerRisks, leavesJobsBehind, loadOrigins, releaseEffects, resetEffects, streamRisks, withInheritedSettings, withKeptSettings } from '../../../server/console/page/nats/risks.js';
import { Peer, runAll } from '../peer.mjs';
import { expectWarnings } from '../warnings.mjs';

const EXAMPLES = JSON.parse(readFileSync(new URL('../../programs/risks.json', import.meta.url)));
const USAGE = 2;

// Some examples fill a stream, leave a mirror without room, or stop a key. The server's periodic scan may come at that moment.
expectWarnings({ 'the console and the commands judge the examples alike': [/^Problem (stream_full|copy_stopped|key_stopped|dead_letters_failing):/, /no stream listens/] });

async function judgeExample({ name, setup, messages, lags, change, kinds, says = '' }, js, midge) {
    for (const stream of await js.streamNames())
        await js.call(`STREAM.DELETE.${stream}`);
    for (const line of setup)
        assert.equal(midge(line.split(' ')).status, 0, line);
    const infoOf = () => js.streamInfo('S').catch(() => undefined);
    let info = await infoOf();
    for (; messages && (info.state.messages !== messages || (info.mirror ?? info.sources[0]).lag > 0 !== Boolean(lags)); info = await infoOf())
        await sleep(20);
    const after = Object.fromEntries(Object.entries({ name: 'S', ...info?.config, ...change }).filter(([, value]) => value !== null));
    const check = (judge, found) => {
        assert.deepEqual([...new Set(found.map(({ kind }) => kind))].sort(), kinds, `${name}: ${judge}`);
        assert(found.map(({ text }) => text).join().includes(says), `${name}: ${judge} says ${JSON.stringify(found)}`);
    };

    const origins = new Map();
    await loadOrigins(js, info, after, origins);
    check('the console', streamRisks(info, after, origins));
    const file = JSON.stringify({ streams: { S: change } }, (_, value) => value ?? {});
    const { effects = [] } = JSON.parse(midge(['apply', '-', '--dry-run', '--json'], file).stdout);
    check('apply', effects);
    if (kinds.some((kind) => ['removes', 'moves', 'seals'].includes(kind)))
        assert.equal(midge(['apply', '-'], file).status, USAGE, name);
    const { status, stderr } = midge(['stream', info ? 'edit' : 'add', 'S', '--config', '-'], JSON.stringify(after));
    assert.equal(status, kinds.includes('removes') || (kinds.includes('moves') && info) ? USAGE : 0, `${name}: ${stderr}`);
    assert(effects.every(({ text }) => stderr.includes(text)) && /warning|--force/.test(stderr) === kinds.length > 0, `${name}: ${stderr}`);
}

/** The console's sentences must be the effects that the command names, apart from their punctuation and plurals. */
async function judgeConsumers(js, midge) {
    const words = (text) => text.toLowerCase().replace(/s\b/g, '').match(/\w+/g)?.join(' ');
    const agree = (sentences, count, args, input) => {
        const effects = midge(args, input).stderr.match(/(?<=(?:warning: consumer \w+ > C|--force is needed[^:\n]*): ).*/g) ?? [];
        assert.deepEqual([sentences.length, words(sentences.join(' '))], [count, words(effects.join(' '))], args.join(' '));
    };
    await js.call('STREAM.CREATE.LETTERS', { name: 'LETTERS', subjects: ['letters.*.a'] });
    for (const retention of ['limits', 'workqueue', 'interest']) {
        // The dead letter of key a is stored, so its message is held. No stream takes that of key b.
        const S = retention, isQueue = retention !== 'limits';
        for (const line of [`stream add ${S} --subjects ${S}.* --retention ${retention}`,
            `consumer add ${S} C --order-by token:2 --stop-key true --dead-letter letters.${S}.{{key}}`,
            `pub -Jq ${S}.a m`, `pub -Jq ${S}.b m --count 4`, `consumer next ${S} C --term --count 2`])
            assert.equal(midge(line.split(' ')).status, 0, line);
        let info;
        while (!(info = await js.consumerInfo(S, 'C')).midge_dead_letter.held)
            await sleep(20);
        const stream = await js.streamInfo(S), { metadata } = info.config;
        for (const [change, kinds] of [
            [{ 'midge.pin': 'true' }, [isQueue ? 'removes' : 'final', 'final']],
            [{}, []],
            [{ 'midge.stop_key': '' }, ['final']],
            [{ ...metadata, 'midge.stop_key': 'false' }, ['final']],
            [{ ...metadata, 'midge.order_by': 'subject' }, ['final']],
            [{ ...metadata, 'midge.expire_after': '5s' }, ['final']],
            [{ ...metadata, 'midge.look_ahead': '1' }, []]]) {
            const after = { ...info.config, metadata: change };
            const risks = consumerRisks(info, withInheritedSettings(stream.config, withKeptSettings(info.config, after)), retention);
            assert.deepEqual(risks.map(({ kind }) => kind), kinds);
            agree(risks.map(({ text }) => text), kinds.length, ['consumer', 'edit', S, 'C', '--config', '-', '--dry-run'], JSON.stringify(after));
        }
        for (const [seq, count] of [[0, 0], [1, 0], [3, 1], [6, 1], [9, 2]])
            agree(resetEffects(info, stream, seq), count, ['consumer', 'reset', S, 'C', ...seq ? ['--sequence', `${seq}`] : []]);
        agree(releaseEffects(info, retention), Number(isQueue), ['consumer', 'release', S, 'C']);
    }
}

await runAll({
    async 'the console and the commands judge the examples alike'() {
        const peer = await Peer.start('', undefined, ['-js']), nc = await peer.connect();
        const js = new JetStream({ info: nc.info, request: (subject, data) => nc.request(subject, data, { timeout: 60000 }) }, {});
        const midge = (args, input = '') =>
            spawnSync(process.env.MIDGE, [...args, '--no-context', '--timeout', '60s', '-s', `127.0.0.1:${peer.port}`], { input, encoding: 'utf8' });
        for (const example of EXAMPLES)
            await judgeExample(example, js, midge);
        await js.call('STREAM.CREATE.DEAD', { name: 'DEAD', subjects: ['dead'] });
        const metadata = { 'midge.dead_letter': 'dead' };
        const { stdout } = midge(['consumer', 'add', 'S', 'C', '--config', '-', '--json'], JSON.stringify({ ack_policy: 'explicit', metadata }));
        assert.deepEqual(Object.fromEntries(Object.entries(JSON.parse(stdout).config.metadata).filter(([key]) => key.startsWith('midge.'))),
            metadata);
        await js.call('STREAM.CREATE.I', { name: 'I', subjects: ['i.>'], retention: 'interest' });
        const info = await js.call('CONSUMER.CREATE.I.C', { stream_name: 'I', config: { durable_name: 'C', ack_policy: 'explicit', filter_subject: 'i.a.*' } });
        for (const [change, risks] of [[{ filter_subject: 'i.a.b' }, 1], [{ filter_subject: 'i.>' }, 0], [{ inactive_threshold: 1e12 }, 1], [{ max_deliver: 3 }, 0]]) {
            const after = { ...info.config, ...change };
            const { stderr } = midge(['consumer', 'edit', 'I', 'C', '--config', '-', '--dry-run'], JSON.stringify(after));
            assert.deepEqual([consumerRisks(info, after, 'interest').length, stderr.split('warning:').length - 1], [risks, risks], stderr);
        }
        await js.call('STREAM.CREATE.Q', { name: 'Q', subjects: ['q.*'], retention: 'workqueue' });
        await js.call('CONSUMER.CREATE.Q.C', { stream_name: 'Q', config: { durable_name: 'C', ack_policy: 'explicit', filter_subject: 'q.a' } });
        for (const subject of ['q.before', 'q.a', 'q.after'])
            await nc.request(subject, '', { timeout: 60000 });
        assert.equal(midge(['consumer', 'next', 'Q', 'C']).status, 0);
        const worker = await js.consumerInfo('Q', 'C');
        for (const filter of ['q.before', 'q.after'])
            assert.equal(await leavesJobsBehind(js, worker, { filter_subjects: ['q.a', filter] }), filter === 'q.before');
        await judgeConsumers(js, midge);
        await nc.close();
        return peer;
    },

    async 'an object keeps its record if its chunks cannot be purged'() {
        const written = [], js = { call: () => Promise.reject(new Error('denied')), store: (subject) => written.push(subject),
            streamInfo: async () => ({}), message: async () => undefined };
        const record = { subject: '$O.B.M.bw==', name: 'o', seq: 2n, data: new TextEncoder().encode('{"name":"o","nuid":"n"}') };
        await assert.rejects(new ObjectStore({ js }, 'B').delete(record), /denied/);
        assert.deepEqual(written, []);
    },

    async 'an upload begins no chunk after a failure, and waits for those in flight'() {
        let begun = 0, ended = 0;
        await assert.rejects(mapSome(Array.from({ length: 1000 }, (_, i) => i), async (i) => {
            begun++;
            await (i === 3 ? undefined : sleep(1));
            ended++;
            assert.notEqual(i, 3);
        }));
        assert.deepEqual([begun, ended], [32, 32]);
    },
});
