// pipeline.mjs: dead letters in daily use (docs/workers.md): redrives, stopped keys, expiry, settings on the stream,
// large messages and warnings. The same walk runs on one server and on three.
import assert from 'node:assert/strict';
import { until, withCluster } from './cluster.mjs';
import { Admin, dead, headersOf } from './keys_admin.mjs';
import { Peer, rejects, runAll } from './peer.mjs';
import { expectWarnings, PLAINTEXT } from './warnings.mjs';

const ordered = { 'midge.order_by': 'token:2' };

async function holds(a, stream, count) {
    await until(`${count} messages in ${stream}`, async () => {
        const { state } = await a.jsm.streams.info(stream);
        return state.messages === count || state;
    });
}

// Repeats the request as the manual says, and returns the sum of its replies.
async function redrive(a, names, body = {}, call = 'REDRIVE') {
    const sum = { done: 0, left: 0 };
    await until(`the ${call} of ${names}`, async () => {
        const reply = await a.api(`CONSUMER.${call}.${names}`, body);
        sum.done += reply.redriven ?? reply.released ?? 0;
        sum.left = reply.left ?? 0;
        return (!reply.error && !reply.more) || reply;
    });
    return sum;
}

async function terminate(a, stream, name, count) {
    for (const m of await a.take(stream, name, count))
        await a.ack(m, '+TERM');
}

const idle = (a, stream, name) => a.info(stream, name, (i) => i.num_pending === 0 && i.num_ack_pending === 0);

async function aRedriveReachesOneConsumerOnce(a, disturb) {
    for (const retention of ['limits', 'interest', 'workqueue']) {
        const S = retention.toUpperCase();
        await a.stream({ name: S, subjects: [`${retention}.*`], retention,
            subject_transform: { src: `${retention}.*`, dest: 'job.{{wildcard(1)}}' } });
        await a.consumer(S, 'w', { ...ordered, ...dead(`dead.${retention}.{{key}}`) });
        if (retention !== 'workqueue')
            await a.consumer(S, 'other', {});
        await a.publish(`${retention}.a`, 'one', { headers: headersOf({ 'KV-Operation': 'DEL', Trace: 't' }), msgID: 'id' });
        await a.publish(`${retention}.b`, 'two');
        if (retention !== 'workqueue')
            await Promise.all((await a.take(S, 'other', 2)).map((m) => a.ack(m, '+ACK')));
        await terminate(a, S, 'w', 2);
        await holds(a, 'DEAD', 2);
        assert.equal((await a.jsm.streams.getMessage('DEAD', { last_by_subj: `dead.${retention}.b` })).string(), 'two');
        await idle(a, S, 'w');

        assert.equal((await redrive(a, `${S}.w`, { key: 'a' })).done, 1);
        await disturb(S, 'w');
        const [one] = await a.take(S, 'w', 1);
        assert.deepEqual([one.subject, one.string(), one.info.deliveryCount], ['job.a', 'one', 1]);
        assert.deepEqual(Object.fromEntries(one.headers), { 'KV-Operation': ['DEL'], Trace: ['t'], 'Nats-Msg-Id': ['id'] });
        await a.ack(one, '+TERM'); // a second failure is a dead letter again
        await holds(a, 'DEAD', 2);
        await idle(a, S, 'w');
        assert.equal((await redrive(a, `${S}.w`)).done, 2);
        assert.equal((await redrive(a, `${S}.w`)).done, 0);
        const both = await a.take(S, 'w', 2);
        assert.deepEqual(both.map((m) => m.string()).sort(), ['one', 'two']);
        await Promise.all(both.map((m) => a.ack(m, '+ACK')));
        await idle(a, S, 'w');
        if (retention !== 'workqueue') {
            await a.publish(`${retention}.c`, 'three');
            assert.equal((await a.take(S, 'other', 1))[0].string(), 'three');
        }
    }
    assert.match((await a.api('CONSUMER.REDRIVE.LIMITS.other')).error.description, /no midge.dead_letter/);
    assert.equal((await a.api('CONSUMER.REDRIVE.LIMITS.none')).error.err_code, 10014);
    for (const body of [{ stream: 'a.>' }, { domain: 'a b' }, { keys: 'a' }])
        assert.equal((await a.api('CONSUMER.REDRIVE.LIMITS.w', body)).error.code, 400);
}

async function aKeyStopsAtItsDeadLetter(a, disturb) {
    const metadata = { ...ordered, ...dead('dead.stop'), 'midge.stop_key': 'true' };
    await a.stream({ name: 'STOP', subjects: ['stop.>'], retention: 'workqueue', metadata });
    await a.consumer('STOP', 'w');
    await a.api('CONSUMER.CREATE.STOP.w', // a worker's "create or update" names no metadata
        { stream_name: 'STOP', config: { durable_name: 'w', ack_policy: 'explicit', ack_wait: 600e9, max_ack_pending: 2 } });
    for (const subject of ['a.paid', 'b.paid', 'a.shipped', 'b.shipped', 'c.paid'])
        await a.publish(`stop.${subject}`);
    await terminate(a, 'STOP', 'w', 2);
    await a.info('STOP', 'w', (i) => i.midge_dead_letter.held === 2);
    await disturb('STOP', 'w');
    const [c] = await a.take('STOP', 'w', 1);
    assert.equal(c.subject, 'stop.c.paid');
    await a.ack(c, '+ACK');
    assert.deepEqual((await a.jsm.consumers.info('STOP', 'w')).midge_blocked_keys, [
        { key: 'a', stream_seq: 1, state: 'stopped', waiting_seq: 3 },
        { key: 'b', stream_seq: 2, state: 'stopped', waiting_seq: 4 }]);
    assert.equal((await redrive(a, 'STOP.w', { key: 'a' })).done, 1);
    assert.equal((await redrive(a, 'STOP.w', { key: 'b' }, 'RELEASE')).done, 1);
    for (const subjects of [['stop.a.paid', 'stop.b.shipped'], ['stop.a.shipped']]) {
        const taken = await a.take('STOP', 'w', subjects.length);
        assert.deepEqual(taken.map((m) => m.subject), subjects);
        await Promise.all(taken.map((m) => a.ack(m, '+ACK')));
    }
    await holds(a, 'STOP', 0);
    await holds(a, 'DEAD', 1); // a release leaves the dead letter
    await a.jsm.streams.purge('DEAD');
}

async function anUndeliveredMessageExpires(a) {
    await a.stream({ name: 'OLD', subjects: ['old.*'], retention: 'workqueue' });
    await a.consumer('OLD', 'w', { ...ordered, ...dead('dead.old'), 'midge.expire_after': '200ms' });
    await a.publish('old.a', '1');
    await a.publish('old.a', '2');
    await holds(a, 'DEAD', 2);
    await holds(a, 'OLD', 0);
    const { header } = await a.jsm.streams.getMessage('DEAD', { last_by_subj: 'dead.old' });
    assert.deepEqual(['Reason', 'Deliveries'].map((name) => header.get(`Midge-Dead-Letter-${name}`)), ['expired', '0']);
    await a.jsm.streams.purge('DEAD');
}

async function aLargeDeadLetterNamesItsOriginal(a) {
    const body = Buffer.alloc(a.nc.info.max_payload, 'x');
    await a.stream({ name: 'BIG', subjects: ['big.*'], retention: 'workqueue' });
    await a.consumer('BIG', 'w', { ...ordered, ...dead('dead.big') });
    await a.publish('big.a', body);
    await a.publish('big.a', 'next');
    await terminate(a, 'BIG', 'w', 1);
    await a.ack((await a.take('BIG', 'w', 1))[0], '+ACK');
    const letter = await a.jsm.streams.getMessage('DEAD', { last_by_subj: 'dead.big' });
    assert.deepEqual([letter.data.length, letter.header.get('Midge-Dead-Letter-Omitted')], [0, `${body.length}`]);
    await holds(a, 'BIG', 1);
    assert.equal((await redrive(a, 'BIG.w')).done, 1);
    assert.equal((await a.take('BIG', 'w', 1))[0].data.length, body.length);
}

async function aSourcedMessageOfTheLargestSizeIsRestored(a) {
    await a.stream({ name: 'FULL', subjects: ['full'] });
    await a.stream({ name: 'COPY', sources: [{ name: 'FULL' }] });
    await a.publish('full', Buffer.alloc(a.nc.info.max_payload, 'x'));
    await holds(a, 'COPY', 1);
    const backup = await a.backup('COPY');
    await a.jsm.streams.delete('COPY');
    assert.equal(await a.restore(backup), undefined);
}

async function aRestoredQueueRepeatsNoFinishedJob(a) {
    await a.stream({ name: 'ORDERS', subjects: ['order.*'] });
    let last = 0;
    for (const storage of ['file', 'memory']) {
        const Q = `WORK_${storage}`;
        await a.stream({ name: Q, storage, retention: 'workqueue', sources: [{ name: 'ORDERS' }] });
        await a.consumer(Q, 'w', {});
        await a.publish(`order.${++last}`);
        await Promise.all((await a.take(Q, 'w', last)).map((m) => a.ack(m, '+ACK')));
        await holds(a, Q, 0);
        const backup = await a.backup(Q);
        await a.jsm.streams.delete(Q);
        assert.equal(await a.restore(backup), undefined);
        if (a.replicas > 1)
            await until('a follower leads', async () => (await a.api(`STREAM.LEADER.STEPDOWN.${Q}`)).success === true);
        await a.publish(`order.${++last}`);
        await a.info(Q, 'w', (i) => i.num_pending > 0);
        assert.equal((await a.take(Q, 'w', 1))[0].subject, `order.${last}`);
    }
}

async function aRestoredConsumerKeepsItsLastPerSubject(a) {
    await a.stream({ name: 'LASTS', subjects: ['last.*'] });
    for (const subject of ['last.a', 'last.b', 'last.b'])
        await a.publish(subject);
    await a.consumer('LASTS', 'w', {}, { deliver_policy: 'last_per_subject', filter_subject: 'last.*' });
    const backup = await a.backup('LASTS');
    await a.jsm.streams.delete('LASTS');
    assert.equal(await a.restore(backup), undefined);
    assert.deepEqual((await a.take('LASTS', 'w', 2)).map((m) => m.seq), [1, 3]);
}

async function aLateAnswerSparesTheNextWorker(a) {
    await a.stream({ name: 'LATE', subjects: ['late.*'] });
    await a.consumer('LATE', 'w', { ...ordered, ...dead('dead.late') }, { max_deliver: 2 });
    await a.publish('late.a');
    const [first] = await a.take('LATE', 'w', 1);
    await a.ack(first, '-NAK');
    await a.take('LATE', 'w', 1);
    await a.ack(first, '-NAK');
    await a.ack(first, '+TERM');
    const info = await a.jsm.consumers.info('LATE', 'w');
    assert.deepEqual([info.num_ack_pending, info.midge_dead_letter.pending, info.midge_dead_letter.stored], [1, 0, 0]);
}

async function aNewFilterKeepsADeadLetter(a) {
    await a.stream({ name: 'KEPT', subjects: ['kept.*'], retention: 'interest' });
    await a.consumer('KEPT', 'w', dead('later'), { filter_subject: 'kept.a' });
    await a.publish('kept.a');
    await terminate(a, 'KEPT', 'w', 1);
    await a.jsm.consumers.update('KEPT', 'w', { filter_subject: 'kept.b' });
    await a.stream({ name: 'LATER', subjects: ['later'] });
    await holds(a, 'LATER', 1);
    await holds(a, 'KEPT', 0);
}

const stopping = { ...ordered, 'midge.stop_key': 'true' };

// Creates the work queue Q with its consumer w and its dead-letter stream Q_DEAD, and fails one job for each key.
async function failedJobs(a, Q, keys, { queue = {}, letters = {}, metadata = ordered } = {}) {
    await a.stream({ name: `${Q}_DEAD`, ...letters });
    await a.stream({ name: Q, subjects: [`${Q}.*`], retention: 'workqueue', ...queue });
    await a.consumer(Q, 'w', { ...metadata, ...dead(`${Q}_DEAD`) });
    const failed = [];
    for (const key of keys) {
        await a.publish(`${Q}.${key}`);
        failed.push(...await a.take(Q, 'w', 1));
        await a.ack(failed.at(-1), '+TERM');
        await idle(a, Q, 'w');
    }
    await holds(a, Q, metadata['midge.stop_key'] ? keys.length : 0);
    return failed;
}

async function aRedriveEvictsNothing(a) {
    for (const [Q, queue] of [['MSGS', { max_msgs: 2 }], ['BYTES', { max_bytes: 300 }]]) {
        await failedJobs(a, Q, ['a', 'b', 'c'], { queue });
        await a.publish(`${Q}.live`);
        const reply = await a.api(`CONSUMER.REDRIVE.${Q}.w`);
        assert.match(reply.error.description, /maximum (messages|bytes) exceeded/);
        assert.deepEqual((await a.take(Q, 'w', 2)).map((m) => m.subject), [`${Q}.live`, `${Q}.a`]);
        await holds(a, `${Q}_DEAD`, 2);
    }
}

async function aDeadLetterStaysWhileALimitCanTakeItsMessage(a) {
    await failedJobs(a, 'RISK', ['a', 'b', 'c'], { queue: { max_msgs: 3 }, metadata: stopping });
    assert.equal((await redrive(a, 'RISK.w')).done, 3);
    assert.equal((await redrive(a, 'RISK.w')).done, 0);
    await a.publish('RISK.d'); // evicts a
    await a.info('RISK', 'w', (i) => i.ack_floor.stream_seq === 1);
    const [b, c, d] = await a.take('RISK', 'w', 3);
    await a.ack(c, '+TERM');
    await a.info('RISK', 'w', (i) => i.midge_dead_letter.held === 1);
    await Promise.all([b, d].map((m) => a.ack(m, '+ACK')));
    await holds(a, 'RISK_DEAD', 2);
    await holds(a, 'RISK', 1);
    assert.equal((await redrive(a, 'RISK.w')).done, 2);
    assert.deepEqual((await a.take('RISK', 'w', 2)).map((m) => m.subject), ['RISK.c', 'RISK.a']);
}

async function aRedriveEndsAlthoughItsJobsFailAgain(a) {
    await failedJobs(a, 'AGAIN', ['a', 'b'], { metadata: stopping });
    const { next_seq, end_seq } = await a.api('CONSUMER.REDRIVE.AGAIN.w', { max: 1 });
    await terminate(a, 'AGAIN', 'w', 1);
    await idle(a, 'AGAIN', 'w');
    const reply = await a.api('CONSUMER.REDRIVE.AGAIN.w', { start_seq: next_seq, end_seq });
    assert.deepEqual([end_seq, reply.redriven, reply.more], [2, 1, false]);
}

async function aFailedRedriveIsRepeatedOrReleased(a, disturb) {
    const letters = { deny_delete: true };
    await a.stream({ name: 'EMPTY' });
    await failedJobs(a, 'TWICE', ['a'], { letters, queue: { sources: [{ name: 'EMPTY' }] } });
    await failedJobs(a, 'STUCK', ['a'], { letters, metadata: stopping });
    await until('the redrive is refused', async () => /nothing was redriven/.test((await a.api('CONSUMER.REDRIVE.TWICE.w')).error.description));
    await holds(a, 'TWICE', 0);
    // This domain hides deny_delete, so a redrive fails only at the deletion.
    const relay = a.nc.subscribe('$JS.relay.API.>', {
        callback: (_, m) => void a.nc.request(m.subject.replace('.relay', ''), m.data).then(
            (reply) => m.respond(reply.string().replace('"deny_delete":true', '"deny_delete":false')), () => m.respond('')),
    });
    const fail = (Q) => until('the deletion is refused', async () =>
        /could not delete/.test((await a.api(`CONSUMER.REDRIVE.${Q}.w`, { domain: 'relay', stream: `${Q}_DEAD` })).error.description));
    await fail('TWICE');
    await disturb('TWICE', 'w');
    await fail('TWICE');
    await holds(a, 'TWICE', 1);
    await fail('STUCK');
    relay.unsubscribe();
    assert.equal((await redrive(a, 'STUCK.w', {}, 'RELEASE')).done, 1);
}

async function aStoppedKeyNeedsNoDeadLetter(a, disturb) {
    const [x, y] = ['x', 'y'].map((end) => 'k'.repeat(256) + end);
    const [old] = await failedJobs(a, 'WIDE', [x, y], { metadata: { ...stopping, 'midge.max_pending_per_key': '3' } });
    await a.publish(`WIDE.${x}`);
    await a.info('WIDE', 'w', (i) => i.midge_ordering.blocked_keys === 1);
    await disturb('WIDE', 'w');
    await a.info('WIDE', 'w', (i) => i.midge_ordering.blocked_keys === 1);
    await a.jsm.streams.purge('WIDE_DEAD');
    assert.equal((await redrive(a, 'WIDE.w', { key: x })).done, 0);
    assert.equal((await redrive(a, 'WIDE.w', { key: x, without_letter: true })).done, 1);
    assert.deepEqual((await a.take('WIDE', 'w', 2)).map((m) => m.seq), [1, 3]);
    await a.ack(old, '+TERM'); // is for the delivery before the redrive
    const info = await a.jsm.consumers.info('WIDE', 'w');
    assert.deepEqual([info.num_ack_pending, info.midge_dead_letter.pending], [2, 0]);
}

async function aMessageExpiresBetweenDeliveries(a) {
    await failedJobs(a, 'RETRY', []);
    await a.publish('RETRY.a');
    await a.ack((await a.take('RETRY', 'w', 1))[0], '-NAK');
    await a.jsm.consumers.update('RETRY', 'w', { metadata: { ...dead('RETRY_DEAD'), 'midge.expire_after': '100ms' } });
    await holds(a, 'RETRY_DEAD', 1);
    const { header } = await a.jsm.streams.getMessage('RETRY_DEAD', { seq: 1 });
    assert.deepEqual(['Reason', 'Deliveries'].map((name) => header.get(`Midge-Dead-Letter-${name}`)), ['expired', '1']);
}

async function aFirstRedriveGetsItsReplies(a) {
    await failedJobs(a, 'FIRST', [], { queue: { retention: 'limits' } });
    for (let i = 0; i < 12; i++) {
        await a.consumer('FIRST', `c${i}`, dead('FIRST_DEAD'));
        await idle(a, 'FIRST', `c${i}`);
        assert.equal((await a.api(`CONSUMER.REDRIVE.FIRST.c${i}`)).error, undefined);
    }
}

async function mistakesAreReported(a) {
    await a.stream({ name: 'TWO', subjects: ['two.*'] });
    const info = await a.consumer('TWO', 'w', { 'midge.order_by': 'token:3', 'Midge.look_ahead': '1', ...dead('x.{{wildcard(1)}}') });
    assert.deepEqual(info.midge_warnings.map((text) => /token that|lower case|placeholder|no stream/.exec(text)[0]),
        ['token that', 'lower case', 'placeholder', 'no stream']);
    assert.equal((await a.consumer('TWO', 'good', { ...ordered, ...dead('dead.two') })).midge_warnings, undefined);
    await rejects(a.jsm.streams.update('TWO', { metadata: { 'midge.stop_key': 'true' } }), /requires midge.order_by/);
}

// The copy is full after one message, so the origin has a backlog when the source changes.
async function aChangedSourceKeepsItsBacklog(a) {
    const changes = { widen: [['a'], ['*']], split: [['*'], ['a', 'b']], merge: [['a', 'b'], ['*']] };
    const change = async (retention, how) => {
        const name = `${how}_${retention}`, copy = `${name}_copy`;
        const [before, after] = changes[how].map((all) => all.map((f) => ({ name, filter_subject: `${name}.${f}` })));
        await a.stream({ name, subjects: [`${name}.*`], retention });
        await a.stream({ name: copy, sources: before, max_msgs: 1, discard: 'new' });
        const attached = (count) => until(`the consumers of ${name}`, async () => {
            const { consumers } = await a.api(`CONSUMER.NAMES.${name}`, {});
            return retention === 'limits' || consumers.length === count || consumers;
        });
        await attached(before.length);
        for (const data of '1234')
            await a.publish(`${name}.a`, data);
        await holds(a, copy, 1);
        await a.jsm.streams.deleteMessage(copy, 1, false);
        await holds(a, copy, 1);
        await a.jsm.streams.update(copy, { sources: after, max_msgs: -1 });
        await holds(a, copy, 3);
        for (const seq of [2, 3, 4])
            assert.equal((await a.jsm.streams.getMessage(copy, { seq })).string(), `${seq}`);
        await attached(after.length);
        await holds(a, name, retention === 'limits' ? 4 : 0);
    };
    await Promise.all(['interest', 'workqueue', 'limits'].flatMap((r) => Object.keys(changes).map((how) => change(r, how))));
}

async function aSourceDrainsEveryJobOfAQueue(a) {
    await a.stream({ name: 'DRAINED', subjects: ['drained.*'], retention: 'workqueue' });
    await a.stream({ name: 'DRAINED_DEAD', subjects: ['drained_dead'] });
    await a.consumer('DRAINED', 'w', dead('drained_dead'));
    await a.publish('drained.a', 'redriven');
    await terminate(a, 'DRAINED', 'w', 1);
    await holds(a, 'DRAINED', 0);
    await redrive(a, 'DRAINED.w');
    await a.jsm.consumers.delete('DRAINED', 'w');
    await a.publish('drained.b', 'later');
    await a.stream({ name: 'DRAIN', sources: [{ name: 'DRAINED', filter_subject: 'drained.b' }] });
    await holds(a, 'DRAINED', 1);
    await a.jsm.streams.update('DRAIN', { sources: [{ name: 'DRAINED' }] });
    await holds(a, 'DRAIN', 2);
    assert.equal((await a.jsm.streams.getMessage('DRAIN', { seq: 2 })).string(), 'redriven');
    await holds(a, 'DRAINED', 0);
}

const DAILY_USE = [aRedriveReachesOneConsumerOnce, aKeyStopsAtItsDeadLetter, anUndeliveredMessageExpires,
    aLargeDeadLetterNamesItsOriginal, aSourcedMessageOfTheLargestSizeIsRestored, aLateAnswerSparesTheNextWorker,
    aRestoredQueueRepeatsNoFinishedJob, aRestoredConsumerKeepsItsLastPerSubject, aNewFilterKeepsADeadLetter];
const OBSTACLES = [aRedriveEvictsNothing, aDeadLetterStaysWhileALimitCanTakeItsMessage, aRedriveEndsAlthoughItsJobsFailAgain,
    aFailedRedriveIsRepeatedOrReleased, aStoppedKeyNeedsNoDeadLetter, aMessageExpiresBetweenDeliveries,
    aFirstRedriveGetsItsReplies, aChangedSourceKeepsItsBacklog, aSourceDrainsEveryJobOfAQueue, mistakesAreReported];

async function walk(a, steps, disturb) {
    await a.stream({ name: 'DEAD', subjects: ['dead.>'], duplicate_window: 3600e9 });
    for (const step of steps)
        await step(a, disturb);
}

const walkInCluster = (steps) => withCluster([], async (peers) => {
    const a = await Admin.connect(peers[0], 3);
    await walk(a, steps, (stream, name) => a.changeLeader(stream, name));
    await a.nc.close();
});

expectWarnings({
    '*': [PLAINTEXT],
    'on one server that restarts': [/has a setting that cannot work/, /its dead letter to 'later/, /an update has removed midge\./,
        /^Problem (copy_stopped|dead_letters_failing|key_stopped|stream_full):/],
    'daily use on three servers whose leaders change': [/has a setting that cannot work/, /its dead letter to 'later/,
        /^Problem (dead_letters_failing|key_stopped):/],
    'obstacles on three servers whose leaders change': [/an update has removed midge\./, /has a setting that cannot work/,
        /^Problem (copy_stopped|key_stopped|stream_full):/],
    'permissions hold for settings on a stream, for every key, and for a redrive': [/has a setting that cannot work/],
    'a full account moves its jobs to the dead-letter stream': [/resource limits exceeded for account/, /its dead letter to 'dead/,
        /^Problem (account_near_limit|dead_letters_failing):/],
});

await runAll({
    async 'on one server that restarts'() {
        const peer = await Peer.start('jetstream {}');
        const a = await Admin.connect(peer, 1, { reconnect: true, maxReconnectAttempts: -1, reconnectTimeWait: 50 });
        await walk(a, [...DAILY_USE, ...OBSTACLES], async (stream, name) => {
            await peer.stop();
            await peer.restart();
            await until('the client has reconnected', async () => Boolean(await a.api('INFO', {}, { timeout: 200 })));
            await a.info(stream, name, () => true);
        });
        await a.api('CONSUMER.CREATE.TWO.good', { stream_name: 'TWO',
            config: { durable_name: 'good', ack_policy: 'explicit', metadata: { 'midge.order_by': '' } } });
        await peer.logs(/TWO > good' no longer orders by key/);
        await a.nc.close();
        return peer;
    },

    'daily use on three servers whose leaders change': () => walkInCluster(DAILY_USE),
    'obstacles on three servers whose leaders change': () => walkInCluster(OBSTACLES),

    async 'permissions hold for settings on a stream, for every key, and for a redrive'() {
        const peer = await Peer.start(`jetstream {}
            authorization { users: [ { user: admin, password: a },
                { user: app, password: a, permissions: { publish: { deny: [ "dead.secret", "$JS.API.CONSUMER.MSG.NEXT.S.w" ] } } } ] }`);
        const [admin, app] = await Promise.all(['admin', 'app'].map((user) => Admin.connect(peer, 1, { user, pass: 'a' })));
        for (const subject of ['dead.secret', 'dead.{{key}}'])
            await rejects(app.jsm.streams.add({ name: 'S', metadata: dead(subject) }), /no permission to publish/);
        await admin.stream({ name: 'S', metadata: dead('dead.secret') });
        await rejects(app.consumer('S', 'w', dead('dead.{{key}}')), /no permission to publish/);
        assert.equal((await app.consumer('S', 'w')).config.metadata['midge.dead_letter'], 'dead.secret');
        for (const call of ['REDRIVE', 'RELEASE'])
            await rejects(app.api(`CONSUMER.${call}.S.w`), /no responders/);
        assert.equal((await admin.api('CONSUMER.RELEASE.S.w')).released, 0);
        await Promise.all([admin.nc.close(), app.nc.close()]);
        return peer;
    },

    async 'a full account moves its jobs to the dead-letter stream'() {
        const peer = await Peer.start('jetstream {}\naccounts { A { jetstream { max_store: 10000 }, users: [ { user: a } ] } }\nno_auth_user: a');
        const a = await Admin.connect(peer, 1);
        await a.stream({ name: 'DEAD', subjects: ['dead'] });
        await a.stream({ name: 'Q', subjects: ['q'], retention: 'workqueue' });
        await a.consumer('Q', 'w', dead('dead'));
        for (let i = 0; i < 9; i++)
            await a.publish('q', Buffer.alloc(1070));
        await rejects(a.publish('q', Buffer.alloc(1070)), /resource limits/);
        await terminate(a, 'Q', 'w', 9);
        await holds(a, 'DEAD', 9);
        await holds(a, 'Q', 0);
        await rejects(a.publish('dead', '', { headers: headersOf({ 'Midge-Dead-Letter-Stream': 'Q' }) }), /resource limits/);
        await a.nc.close();
        return peer;
    },
});
