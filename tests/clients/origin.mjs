// origin.mjs: mirrors and sources whose origin is this test. It answers by hand, and says what no real origin would
// (docs/spec/jetstream-semantics.md 14.1 to 14.4 and 14.8).
//
// covers: JS-206 JS-208 JS-216 JS-218
import assert from 'node:assert/strict';
import { load, next, Peer, runAll, sleep } from './peer.mjs';
import { expectWarnings } from './warnings.mjs';

const { headers } = load('@nats-io/transport-node');
const { jetstreamManager } = load('@nats-io/jetstream');

const external = { api: 'away', deliver: 'back' };

async function start() {
    const peer = await Peer.start('jetstream {}');
    const nc = await peer.connect();
    return { peer, nc, jsm: await jetstreamManager(nc), requests: nc.subscribe('away.>') };
}

async function until(check, what) {
    let last;
    for (const end = Date.now() + 30000; Date.now() < end; await sleep(50)) {
        last = await check();
        if (last === true)
            return;
    }
    assert.fail(`${what}: ${JSON.stringify(last)}`);
}

// A request without what is random in it.
function told(m) {
    const lines = m.headers ? [...m.headers].map(([name, [value]]) => `${name}: ${value}`) : [];
    const body = m.string().replace(/\.([MS])\.\w{8}/, '.$1.x').replace(/,"_nats\.owner":"\w{8}"/, '');
    return [m.subject, lines.join(', '), body];
}

const asked = (name, kind, stream, middle) =>
    `{"stream_name":"O","config":{"name":"${name}",${middle[0]}"ack_policy":"none","ack_wait":79200000000000,` +
    `"max_deliver":1,${middle[1] ?? ''}"replay_policy":"instant","flow_control":true,"deliver_subject":"back.` +
    `${kind === 'src' ? 'S' : 'M'}.x","idle_heartbeat":1000000000,"inactive_threshold":10000000000,"num_replicas":0,` +
    `"direct":true,"sourcing":true,"metadata":{"_nats.${kind}.acc":"$G","_nats.${kind}.stream":"${stream}"` +
    `${middle[2] ?? ''}}},"action":""}`;

const FLOW = '$JS.FC.O.one.id';
const LEVEL_4 = 'Nats-Required-Api-Level: 4';
const LEVEL_5 = 'Nats-Required-Api-Level: 5, Nats-Stream-Identity: ';
const ALL = '"deliver_policy":"all",';

// The consumer that a request asks for is there.
function grant(request, name, delivered = 0) {
    const { config } = request.json();
    const h = headers();
    h.set('Nats-Stream-Identity', 'identity');
    const answer = {
        type: 'io.nats.jetstream.api.v1.consumer_create_response',
        stream_name: 'O',
        name,
        created: '2026-01-01T00:00:00Z',
        config: { ...config, name },
        delivered: { consumer_seq: 0, stream_seq: delivered },
        ack_floor: { consumer_seq: 0, stream_seq: 0 },
    };
    request.respond(JSON.stringify(answer), { headers: h });
    return config.deliver_subject;
}

function refuse(request, err_code, description) {
    const error = { code: 400, err_code, description };
    request.respond(JSON.stringify({ type: 'io.nats.jetstream.api.v1.consumer_create_response', error }));
}

function control(nc, subject, description, fields) {
    const h = headers(100, description);
    Object.entries(fields).forEach(([name, value]) => h.set(name, `${value}`));
    nc.publish(subject, '', { headers: h });
}

const heartbeat = (nc, subject, last, more = {}) =>
    control(nc, subject, 'Idle Heartbeat', { 'Nats-Last-Consumer': last, 'Nats-Last-Stream': 0, ...more });

const tests = {
    async 'what is asked of an origin'() {
        const { peer, nc, jsm, requests } = await start();
        const transforms = [
            { src: 'f.>', dest: 'g.>' },
            { src: 'h.>', dest: '' },
        ];
        const cases = [
            ['M', {}, '', LEVEL_4, asked('JS_MIRROR_ih8eMwqr', 'mirror', 'M', [ALL])],
            [
                'N',
                { filter_subject: 'f.>', opt_start_seq: 5 },
                '.JS_MIRROR_QDuvFS12.f.>',
                LEVEL_4,
                asked('JS_MIRROR_QDuvFS12', 'mirror', 'N', [
                    '"deliver_policy":"by_start_sequence","opt_start_seq":5,',
                    '"filter_subject":"f.\\u003e",',
                    nc.info.go === 'midge' ? ',"_nats.unread_from":"5"' : '',
                ]),
            ],
            [
                'P',
                { subject_transforms: transforms, opt_start_time: '2024-02-29T12:00:00.25Z' },
                '',
                LEVEL_4,
                asked('JS_MIRROR_whzQPgSn', 'mirror', 'P', [
                    '"deliver_policy":"by_start_time","opt_start_time":"2024-02-29T12:00:00.25Z",',
                    '"filter_subjects":["f.\\u003e","h.\\u003e"],',
                ]),
            ],
        ];
        for (const [name, more, behind, level, body] of cases) {
            await jsm.streams.add({ name, mirror: { name: 'O', external, ...more } });
            assert.deepEqual(told(await next(requests)), [`away.CONSUMER.CREATE.O${behind}`, level, body]);
        }
        await jsm.streams.add({ name: 'S', sources: [{ name: 'O', external }] });
        const plain = asked('JS_SRC_N6lXlrSF', 'src', 'S', [ALL]);
        assert.deepEqual(told(await next(requests)), ['away.CONSUMER.CREATE.O', LEVEL_5, plain]);
        const sources = ['x', 'y'].map((filter_subject) => ({ name: 'O', external, filter_subject }));
        await jsm.streams.add({ name: 'U', sources }); // twice the same stream: each gets a consumer of its own
        const two = [told(await next(requests))[0], told(await next(requests))[0]].sort();
        assert.deepEqual(two, ['away.CONSUMER.CREATE.O.JS_SRC_8XiV6OB4.y', 'away.CONSUMER.CREATE.O.JS_SRC_R42vnhB4.x']);
        await nc.close();
        return peer;
    },

    // No client may name a flow control request's reply subject, so test_source_engine has the answer to one.
    async 'a gap is noticed'() {
        const { peer, nc, jsm, requests } = await start();
        await jsm.streams.add({ name: 'M', mirror: { name: 'O', external } });
        const to = grant(await next(requests), 'one', 6);
        await until(async () => (await jsm.streams.info('M')).state.first_seq === 7, 'the mirror begins where it may');
        heartbeat(nc, to, 4); // four messages were lost
        assert.equal((await next(requests)).json().config.opt_start_seq, 7);
        await nc.close();
        return peer;
    },

    async 'answers that do not reach the origin are told'() {
        const { peer, nc, jsm, requests } = await start();
        await jsm.streams.add({ name: 'S', sources: [{ name: 'O', external }] });
        const to = grant(await next(requests), 'one');
        const error = async () => (await jsm.streams.info('S')).sources[0].error?.err_code;
        const flow = nc.subscribe(FLOW);
        await until(async () => {
            heartbeat(nc, to, 0, { 'Nats-Consumer-Stalled': FLOW });
            return (await error()) === 10228;
        }, 'the error');
        assert.equal((await next(flow)).data.length, 0);
        await until(async () => {
            heartbeat(nc, to, 0);
            return (await error()) === undefined;
        }, 'the end of the error');
        await nc.close();
        return peer;
    },

    async 'an older origin is asked for less, and one that was made anew for all'() {
        const { peer, nc, jsm, requests } = await start();
        await jsm.streams.add({ name: 'S', sources: [{ name: 'O', external }] });
        refuse(await next(requests), 10185, 'JetStream minimum api level required');
        const second = await next(requests);
        assert.equal(told(second)[1], LEVEL_4);
        refuse(second, 10025, 'invalid JSON');
        const third = await next(requests);
        assert.equal(told(third)[1], '');
        assert.equal(third.json().config.sourcing, undefined);
        assert.match(third.json().config.name, /^JS_SRC_N6lXlrSF_\w{8}$/);
        const to = grant(third, 'one', 5);
        const lost = setInterval(() => heartbeat(nc, to, 9), 50); // until it listens
        const fourth = await next(requests);
        clearInterval(lost);
        const { opt_start_seq } = fourth.json().config;
        assert.deepEqual([opt_start_seq, told(fourth)[1]], [6, `${LEVEL_5}identity`]);
        refuse(fourth, 10225, "consumer's stream identity does not match");
        const fifth = await next(requests);
        assert.deepEqual([fifth.json().config.deliver_policy, told(fifth)[1]], ['all', LEVEL_5]);
        await nc.close();
        return peer;
    },

    async 'a consumer that was made beforehand must wait for flow control'() {
        const { peer, nc, jsm, requests } = await start();
        const consumer = { name: 'C', deliver_subject: 'd' };
        const config = { durable_name: 'C', deliver_subject: 'd', ack_policy: 'explicit' };
        const type = 'io.nats.jetstream.api.v1.consumer_reset_response';
        const answer = JSON.stringify({ type, stream_name: 'O', name: 'C', config, reset_seq: 1 });
        await jsm.streams.add({ name: 'S', sources: [{ name: 'O', external, consumer }] });
        await jsm.streams.add({ name: 'M', mirror: { name: 'O', external, consumer } });
        for (let i = 0; i < 2; i++) {
            const request = await next(requests);
            assert.equal(request.subject, 'away.CONSUMER.RESET.O.C');
            request.respond(answer);
        }
        await until(async () => {
            const [s, m] = [await jsm.streams.info('S'), await jsm.streams.info('M')];
            return s.sources[0].error?.err_code === 10217 && m.mirror.error?.err_code === 10214;
        }, 'the errors');
        await nc.close();
        return peer;
    },
};

expectWarnings({
    'answers that do not reach the origin are told': [/is stalled on flow control/, /^Problem copy_stopped:/],
    'an older origin is asked for less, and one that was made anew for all': [/was recreated, resetting source state/,
        /^Problem copy_stopped:/],
});

await runAll(tests);
