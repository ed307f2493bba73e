// A consumer's unfinished messages: the one that it waits for, their list, and the dialog that frees it of one.
import { PermissionError } from '../nats/connection.js';
import { AWAITED, awaitedJob, hungJob, jobAt, jobsOf, workerNames } from '../nats/unfinished.js';
import { encode } from '../text/bytes.js';
import { exact, localTime, plural, writeDuration } from '../text/units.js';
import { link, setParams } from '../ui/address.js';
import { ask } from '../ui/dialog.js';
import { h } from '../ui/dom.js';
import { drawnOnce, messageBody } from '../ui/message.js';
import { panel, refresh } from '../ui/panel.js';
import { table } from '../ui/table.js';
import { actions, badge, button, card, head, name, PAGE, toast, when } from '../ui/widgets.js';
import { deadLetterSubject, filtersOf } from './consumers.js';
import { sequenceOf } from './messages.js';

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
    worker &&
    `${worker.name ? `${worker.name}, ` : ''}connection ${worker.cid} at ${worker.server}${worker.isClosed ? ', closed' : ''}`;

/** @type {(consumer: ConsumerInfo, seq: Int, deliveries?: number) => string} A count of 0 means the present delivery. */
const ackSubject = ({ stream_name: stream, name: consumer }, seq, deliveries = 0) =>
    `$JS.ACK.${stream}.${consumer}.${deliveries}.${seq}.0.0.0`;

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
    // A job that a worker has got again needs a consent, which then covers any later delivery.
    let isTaken = false;
    const look = async () => {
        const [info, latest] = await Promise.all([now(), jobAt(context, c, seq)]);
        if (info.created !== c.created || latest === undefined || latest.stored !== job.stored)
            throw new Error('The consumer no longer waits for this message, so nothing was changed.');
        isTaken ||= latest.deliveries > job.deliveries;
        if (latest.state === 'awaits_dead_letter') throw new Error(`Nothing was changed. ${stuckLetterAdvice(info)}`);
        // The server's warning also considers mappings and imports, which the page cannot see.
        if (terminates && info.midge_warnings?.some((text) => NO_STREAM.test(text)))
            throw new Error(
                `No stream takes ${deadLetterSubject(info)}, so nothing was changed. Create a stream for that subject first.`,
            );
    };
    const run = async () => {
        const subject = ackSubject(c, seq, isTaken || !AWAITED.includes(job.state) ? 0 : job.deliveries),
            reply = await js.request(subject, encode(terminates ? `+DEAD ${REASON}` : '+SKIP'));
        isTaken ||= reply.result === 'delivered_again';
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
    /** @type {(title: string, verb: string, plan: import('../ui/dialog.js').Plan) => void} */
    const confirm = (title, verb, plan) => {
        const warning = `A worker has got this message again meanwhile, and may still finish it. ${plan.destroys?.warning ?? 'A redrive would then run it a second time.'}`,
            destroys = { warning, consent: `${verb} it anyway`, amounts: { taken: 1 } };
        ask(title, { verb, look, plan: () => (isTaken ? { ...plan, destroys } : plan) });
    };
    if (terminates) {
        const preview = h(
            'p',
            '',
            `${c.name} gives the message up, and goes on. You can redrive it from the dead letters later.`,
            c.config.metadata?.['midge.stop_key'] === 'true' && ' Its key stays stopped until then.',
        );
        const command = js.command('consumer dead-letter', operands, { reason: REASON, force: true });
        return confirm(`Send message ${seq} to the dead letters`, 'Send', { preview, command, run });
    }
    const warning =
        `${c.name} counts message ${seq}${job.subject ? ` on ${job.subject}` : ''} as done, although no worker has finished it. ` +
        'A work queue or an interest stream may then remove it for good.';
    const preview =
        deadLetterSubject(c) === undefined &&
        AWAITED.includes(job.state) &&
        h('p', '', 'To keep a copy instead, cancel, and give the consumer a dead-letter subject under Edit.');
    const command = js.command('consumer skip', operands, { force: true });
    confirm(`Skip message ${seq}`, 'Skip', { preview, destroys: { warning }, command, run });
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
        job?.state === 'delayed' && ` It waits for its retry at ${localTime(job.until ?? '')}.`,
    ];
}

/** @type {(from?: string, to?: string) => string | undefined} */
const timeBetween = (from, to) =>
    from &&
    to &&
    writeDuration(BigInt(Math.max(0, Math.round((Date.parse(to) - Date.parse(from)) / 1000))) * 1000_000_000n);

/** @type {(context: Context, label: string, seq?: Int) => Child} a button that lets the list begin at a sequence */
const turnButton = ({ params }, label, seq) =>
    button(label, () => {
        setParams(params, { jobs: seq?.toString() });
        refresh();
    });

/** @type {(context: Context, consumer: ConsumerInfo, jobs: Job[]) => Child} `jobs` has one more if a page follows */
const jobTable = (context, c, jobs) =>
    card(
        head(
            'Unfinished messages',
            actions(
                context.params.jobs && turnButton(context, 'Oldest'),
                jobs.length > PAGE && turnButton(context, 'Newer', jobs[PAGE].stream_seq),
            ),
        ),
        table(
            [
                [
                    'Message',
                    (job) => link(`${job.stream_seq}`, 'message', { stream: c.stream_name, seq: `${job.stream_seq}` }),
                ],
                [
                    'State',
                    ({ state, worker }) =>
                        state === 'with_worker' && worker?.isClosed
                            ? badge('worker closed', 'warning')
                            : badge(STATES[state] ?? state, AWAITED.includes(state) ? 'note' : 'warning'),
                    'state',
                ],
                ['For', (job) => timeBetween(job.since, c.ts), 'n'],
                ['Due in', (job) => timeBetween(c.ts, job.until), 'n'],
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
 * Shows the message that the server names as hung, or else the oldest whose ack the consumer waits for, or else one
 * that it has given up, or else the next. Without the server's list,
 * only a message that the consumer's info names as stuck is known.
 * @type {(context: Context, stream: string, consumer: string) => Child}
 */
export function unfinishedMessages(context, stream, consumer) {
    const { js, params } = context,
        body = drawnOnce(messageBody);
    const load = async () => {
        const [c, info] = await Promise.all([js.consumerInfo(stream, consumer), js.streamInfo(stream)]);
        /** @type {Error | undefined} */
        let failure;
        const [listed, hung, oldest] = await Promise.all([
            jobsOf(context, c, { start_seq: sequenceOf(params.jobs) || 1, most: PAGE + 1 }),
            hungJob(context, c),
            awaitedJob(context, c),
        ]).catch((error) => ((failure = error), /** @type {const} */ ([[], undefined, undefined])));
        const withName = workerNames(context),
            jobs = await Promise.all(listed.map((job) => withName(job))),
            first = hung ?? oldest,
            awaited = first && (await withName(first));
        const seq = failure ? c.midge_stuck?.stream_seq : awaited?.stream_seq,
            givenUp = jobs.find(({ state }) => state === 'exhausted');
        const read = (/** @type {Int} */ at) => js.message(info, { seq: BigInt(at) });
        const [title, message] = seq
            ? [hung ? 'Oldest message whose ack wait has run out' : 'Oldest unacknowledged message', await read(seq)]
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
        (jobs.length > 0 || params.jobs) && jobTable(context, c, jobs),
        failure &&
            c.num_ack_pending + c.num_redelivered > 0 &&
            h(
                'p',
                'soft',
                `Its unfinished messages are unknown. ${failure.message}${failure instanceof PermissionError ? '.' : ''}`,
            ),
    ]);
}
