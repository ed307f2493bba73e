// A consumer's unfinished messages: the one that it waits for, their list, and the dialog that frees it of one.
import { PermissionError } from '../nats/connection.js';
import { AWAITED, awaitedJob, jobAt, jobsOf, workerNames } from '../nats/unfinished.js';
import { encode } from '../text/bytes.js';
import { exact, localTime, plural } from '../text/units.js';
import { link } from '../ui/address.js';
import { confirm } from '../ui/dialog.js';
import { h } from '../ui/dom.js';
import { drawnOnce, messageBody } from '../ui/message.js';
import { panel } from '../ui/panel.js';
import { table } from '../ui/table.js';
import { actions, badge, button, card, head, name, PAGE, toast, when } from '../ui/widgets.js';
import { deadLetterSubject, filtersOf } from './consumers.js';

const FILTERS_MAX = 32;
const REASON = 'given up in the console';
/** How long a dialog waits for a dead letter to be stored. */
const STORE_POLLS = 30;
const POLL_MS = 100;
/** The start of a warning in a consumer's info (runtime/jetstream/consumer/warnings.c). */
const NO_STREAM = /^no stream listens/;

/** @type {Record<Job['state'], string>} */
const STATES = {
    with_worker: 'with a worker',
    due: 'waits for a worker',
    delayed: 'delayed',
    exhausted: 'given up',
    awaits_key: 'waits for its key',
    awaits_dead_letter: 'becoming a dead letter',
    held: 'held for a redrive',
    withheld: 'withheld by a deny entry',
};

/** @type {(job: { worker?: JobWorker }) => string | undefined} */
export const workerOf = ({ worker }) =>
    worker && `${worker.name ? `${worker.name}, ` : ''}connection ${worker.cid} at ${worker.server}`;

/** @type {(consumer: ConsumerInfo, seq: Int) => string} A count of 0 deliveries means the present delivery. */
const ackSubject = ({ stream_name: stream, name: consumer }, seq) => `$JS.ACK.${stream}.${consumer}.0.${seq}.0.0.0`;

/** @type {(c: ConsumerInfo) => string} */
const stuckLetterAdvice = (c) =>
    `No stream has stored its dead letter yet${c.midge_dead_letter?.error ? ` (${c.midge_dead_letter.error})` : ''}, so it stays. ` +
    'Make room in the dead-letter stream, or open the message and delete it from its stream.';

/**
 * Skips a message in the worker's place, or makes it a dead letter, and reports what the server has done.
 * @type {(context: Context, consumer: ConsumerInfo, job: Job, terminates: boolean) => void}
 */
function settle(context, c, job, terminates) {
    const { js } = context,
        seq = BigInt(job.stream_seq),
        now = () => js.consumerInfo(c.stream_name, c.name);
    const look = async () => {
        const [info, latest] = await Promise.all([now(), jobAt(context, c, seq)]);
        if (info.created !== c.created || latest === undefined || latest.stored !== job.stored)
            throw new Error('The consumer no longer waits for this message, so nothing was changed.');
        if (latest.state === 'awaits_dead_letter') throw new Error(`Nothing was changed. ${stuckLetterAdvice(info)}`);
        // The server's warning also considers mappings and imports, which the page cannot see.
        if (terminates && info.midge_warnings?.some((text) => NO_STREAM.test(text)))
            throw new Error(
                `No stream takes ${deadLetterSubject(info)}, so nothing was changed. Create a stream for that subject first.`,
            );
    };
    const run = async () => {
        const reply = await js.request(ackSubject(c, seq), encode(terminates ? `+DEAD ${REASON}` : '+SKIP'));
        if (!reply.changed) throw new Error(`Nothing was changed: ${reply.description}.`);
        if (!terminates) return `Message ${seq} was skipped`;
        for (let polls = 0; (await jobAt(context, c, seq))?.state === 'awaits_dead_letter'; polls++) {
            const info = await now();
            if (polls === STORE_POLLS) throw new Error(`Message ${seq} is given up. ${stuckLetterAdvice(info)}`);
            await new Promise((done) => setTimeout(done, POLL_MS));
        }
        return `Message ${seq} is a dead letter now`;
    };
    const operands = [c.stream_name, c.name, seq];
    if (terminates) {
        const preview = h(
            'p',
            '',
            `${c.name} gives the message up, and goes on. You can redrive it from the dead letters later.`,
            c.config.metadata?.['midge.stop_key'] === 'true' && ' Its key stays stopped until then.',
        );
        const command = js.command('consumer dead-letter', operands, { reason: REASON, force: true });
        return confirm(`Send message ${seq} to the dead letters`, 'Send', { preview, command, run }, look);
    }
    const warning =
        `${c.name} counts message ${seq}${job.subject ? ` on ${job.subject}` : ''} as done, although no worker has finished it. ` +
        'A work queue or an interest stream may then remove it for good.';
    const preview =
        deadLetterSubject(c) === undefined &&
        AWAITED.includes(job.state) &&
        h('p', '', 'To keep a copy instead, cancel, and give the consumer a dead-letter subject under Edit.');
    const command = js.command('consumer skip', operands, { force: true });
    confirm(`Skip message ${seq}`, 'Skip', { preview, destroys: { warning }, command, run }, look);
}

/**
 * Returns the buttons that free a consumer of a message. They read its state when they are pressed.
 * @type {(context: Context, consumer: ConsumerInfo, seq: Int, options?: { skip?: string, isAwaited?: boolean }) => Child}
 */
export function settleButtons(context, c, seq, { skip = 'Skip', isAwaited = true } = {}) {
    const { nc, js } = context;
    const open = (/** @type {boolean} */ terminates) =>
        jobAt(context, c, BigInt(seq)).then(
            (job) => (job ? settle(context, c, job, terminates) : toast(`Message ${seq} is finished.`, 'warning')),
            (error) => toast(error.message, 'warning'),
        );
    return (
        js.isLocal &&
        nc.may(ackSubject(c, seq)) &&
        actions(
            button(skip, () => open(false)),
            isAwaited && deadLetterSubject(c) !== undefined && button('Send to dead letters', () => open(true)),
        )
    );
}

/** @type {(js: Context['js'], info: StreamInfo, c: ConsumerInfo) => Promise<StoredMessage | undefined>} */
async function nextMessage(js, info, c) {
    const filters = (filtersOf(c).length > 0 ? filtersOf(c) : ['>']).slice(0, FILTERS_MAX),
        seq = BigInt(c.delivered.stream_seq) + 1n;
    return (await Promise.all(filters.map((filter) => js.message(info, { seq, next_by_subj: filter }))))
        .filter((m) => m !== undefined)
        .sort((a, b) => Number(a.seq - b.seq))
        .at(0);
}

/** @type {(consumer: ConsumerInfo, seq: bigint, job: Job | undefined) => Child} */
function deliveryText({ midge_stuck: stuck }, seq, job) {
    const isStuck = stuck !== undefined && BigInt(stuck.stream_seq) === seq;
    return [
        h('b', '', `Delivered ${plural(job?.deliveries ?? stuck?.deliveries ?? 0, 'time')}`),
        ' without an ack.',
        isStuck && [' It has been redelivered since ', localTime(stuck.since), ' (', when(stuck.since), ').'],
        job?.worker && ` Its last delivery went to ${workerOf(job)}.`,
    ];
}

/** @type {(context: Context, consumer: ConsumerInfo, jobs: Job[]) => Child} */
const jobTable = (context, c, jobs) =>
    card(
        head(
            'Unfinished messages',
            jobs.length > PAGE && h('span', 'soft', `The oldest ${PAGE}. midge consumer pending lists all.`),
        ),
        table(
            [
                [
                    'Message',
                    (job) => link(`${job.stream_seq}`, 'message', { stream: c.stream_name, seq: `${job.stream_seq}` }),
                ],
                [
                    'State',
                    (job) => badge(STATES[job.state] ?? job.state, AWAITED.includes(job.state) ? 'note' : 'warning'),
                    'state',
                ],
                ['Subject', (job) => job.subject && name(job.subject, job.subject)],
                ['Stored', (job) => when(job.stored), 'n'],
                ['Deliveries', (job) => exact(job.deliveries), 'n'],
                ['Worker', (job) => job.worker && name(workerOf(job), workerOf(job)), 'wide'],
                [
                    '',
                    (job) =>
                        job.state !== 'held' &&
                        settleButtons(context, c, job.stream_seq, { isAwaited: AWAITED.includes(job.state) }),
                    'do',
                ],
            ],
            jobs.slice(0, PAGE),
        ),
    );

/**
 * Shows the message whose ack the consumer waits for, or else one that it has given up, or else the next. Without the
 * server's list, only a message that the consumer's info names as stuck is known.
 * @type {(context: Context, stream: string, consumer: string) => Child}
 */
export function unfinishedMessages(context, stream, consumer) {
    const { js } = context,
        body = drawnOnce(messageBody),
        withName = workerNames(context);
    const load = async () => {
        const [c, info] = await Promise.all([js.consumerInfo(stream, consumer), js.streamInfo(stream)]);
        /** @type {Error | undefined} */
        let failure;
        const listed = await jobsOf(context, c, { most: PAGE + 1 }).catch((error) => ((failure = error), []));
        const jobs = await Promise.all(listed.map((job) => withName(job)));
        const awaited =
            jobs.find(({ state }) => AWAITED.includes(state)) ??
            (jobs.length > PAGE ? await awaitedJob(context, c).then((job) => job && withName(job)) : undefined);
        const seq = failure ? c.midge_stuck?.stream_seq : awaited?.stream_seq,
            givenUp = jobs.find(({ state }) => state === 'exhausted');
        const read = (/** @type {Int} */ at) => js.message(info, { seq: BigInt(at) });
        const [title, message] = seq
            ? ['Oldest unacknowledged message', await read(seq)]
            : givenUp
              ? ['Oldest message that it has given up', await read(givenUp.stream_seq)]
              : [
                    'Next message',
                    c.num_pending > 0 && c.num_ack_pending === 0 ? await nextMessage(js, info, c) : undefined,
                ];
        return { c, jobs, awaited, isAwaited: Boolean(seq), title, message, failure };
    };
    return panel(context, load, ({ c, jobs, awaited, isAwaited, title, message: m, failure }) => [
        m &&
            card(
                head(
                    title,
                    h(
                        'span',
                        'soft',
                        link(`Message ${m.seq}`, 'message', { stream, seq: `${m.seq}` }),
                        ' on ',
                        h('code', 'plain', m.subject),
                        ', stored ',
                        when(m.time),
                    ),
                ),
                isAwaited &&
                    h(
                        'div',
                        'toolbar',
                        h('span', '', deliveryText(c, m.seq, awaited)),
                        awaited && settleButtons(context, c, m.seq, { skip: 'Skip this message' }),
                    ),
                body(m),
            ),
        jobs.length > 0 && jobTable(context, c, jobs),
        failure &&
            c.num_ack_pending + c.num_redelivered > 0 &&
            h(
                'p',
                'soft',
                `Its unfinished messages are unknown. ${failure.message}${failure instanceof PermissionError ? '.' : ''}`,
            ),
    ]);
}
