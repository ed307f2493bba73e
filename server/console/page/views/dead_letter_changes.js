// Reads a dead letter's headers, and has the dialogs that redrive and discard dead letters and release keys.
import { NoReplyError, NoRespondersError, PermissionError } from '../nats/connection.js';
import { ERRORS, hasCode, isName, mapSome, token } from '../nats/jetstream.js';
import { header } from '../nats/protocol.js';
import { releaseEffects } from '../nats/risks.js';
import { AWAITED, jobsOf } from '../nats/unfinished.js';
import { stringify } from '../text/json.js';
import { commandLines } from '../text/shell.js';
import { exact, plural } from '../text/units.js';
import { link } from '../ui/address.js';
import { ask, confirm } from '../ui/dialog.js';
import { h } from '../ui/dom.js';
import { table } from '../ui/table.js';
import { actions, badge, button, facts, name, notice } from '../ui/widgets.js';
import { consumerLink, countDeadLetters, idOf, lettersText } from './consumers.js';
import { settleButtons } from './jobs.js';

const REDRIVE_TIMEOUT_MS = 15000;
/** No stream reaches this sequence, so deleting it only tests the right to delete. */
const NO_SEQUENCE = 1n << 62n;
const REASONS_MAX = 5;
const CHECKED_TOGETHER = 32;
const STAYS =
    'If its stream has a limit such as a maximum age, a redriven message stays listed until a worker acknowledges it.';

/**
 * @typedef {object} DeadLetter
 * @property {string} storedIn the dead-letter stream
 * @property {bigint} seq its sequence there
 * @property {string} time when it was stored there
 * @property {string} stream
 * @property {string} consumer
 * @property {string} subject
 * @property {string} reason
 * @property {string} [detail]
 * @property {string} [deliveries]
 * @property {boolean} isCopy its stream has sourced it, or another has republished it. The server renames such headers of a job.
 * @property {string} [sequence] that of the original
 * @property {string} [stored] when the original was stored
 */

/** @type {(storedIn: string, message: StoredMessage) => DeadLetter | undefined} */
export function deadLetterOf(storedIn, message) {
    const [stream, consumer, subject = message.subject, reason = '', detail, deliveries, sequence, stored] = [
        'Stream',
        'Consumer',
        'Subject',
        'Reason',
        'Detail',
        'Deliveries',
        'Sequence',
        'Time-Stamp',
    ].map((part) => header(message, `Midge-Dead-Letter-${part}`));
    return stream && consumer
        ? {
              storedIn,
              seq: message.seq,
              time: message.time,
              stream,
              consumer,
              subject,
              reason,
              detail,
              deliveries,
              isCopy: ['Nats-Stream-Source', 'Nats-Stream'].some((key) => header(message, key) !== undefined),
              sequence,
              stored,
          }
        : undefined;
}

/** @type {(letter: DeadLetter) => string} */
export const reasonOf = ({ reason, deliveries }) =>
    reason === 'max_deliver' ? `failed ${plural(Number(deliveries), 'time')}` : reason;

/** @param {DeadLetter} letter */
export function failure({ stream, consumer, subject, reason, detail, deliveries }) {
    const why =
        new Map([
            ['max_deliver', `No worker acknowledged it in ${deliveries} deliveries.`],
            ['terminated', 'A worker or an operator terminated it.'],
            ['expired', 'It waited too long for a delivery.'],
        ]).get(reason) ?? reason;
    return notice(
        'warning',
        h('b', '', why),
        detail && [' The reason: ', h('q', '', detail)],
        h('br'),
        'It was sent to ',
        h('code', 'plain', subject),
        ', and given up by ',
        link(`${stream} / ${consumer}`, 'consumer', { stream, consumer }),
        '.',
    );
}

/** @typedef {{ redriven: number, skipped: number, left: number, held: number, reason: string }} Tally */

/** @type {() => Tally} */
const newTally = () => ({ redriven: 0, skipped: 0, left: 0, held: 0, reason: '' });

/**
 * Repeats a redrive until the server has no more to do, and adds its results to the tally.
 * @type {(context: Context, endpoint: string, request: object, tally: Tally) => Promise<Tally>}
 */
async function redrive({ js }, endpoint, request, tally) {
    for (let range = {}, more = true; more;) {
        const reply = await js.call(endpoint, { ...request, ...range }, REDRIVE_TIMEOUT_MS).catch((error) => {
            throw error instanceof NoRespondersError
                ? new Error(
                      'The consumer does not take the redrive. It is gone, or you may not ' +
                          `publish to ${js.subject(endpoint.replace('REDRIVE', 'MSG.NEXT'))}, ` +
                          'or get and delete the messages of the dead-letter stream.',
                  )
                : error;
        });
        tally.redriven += reply.redriven ?? 0;
        tally.skipped += reply.skipped ?? 0;
        tally.left += reply.left ?? 0;
        tally.held += reply.without_letter ?? 0;
        tally.reason = reply.left_reason ?? tally.reason;
        more = reply.more === true;
        range = { start_seq: reply.next_seq, end_seq: reply.end_seq };
    }
    return tally;
}

/** @param {Tally} tally */
function report({ redriven, skipped, left, held, reason }) {
    const stays =
        held > 0
            ? `Not redriven: ${plural(held, 'held message')} whose dead letter was deleted or has expired. Release those, or use midge consumer redrive --without-letter.`
            : undefined;
    if (left > 0)
        throw new Error(`${plural(left, 'dead letter')} cannot be redriven: ${reason}. Redriven: ${redriven}.`);
    if (redriven + skipped === 0)
        throw new Error(
            `There was nothing to redrive. ${stays ?? `What is still listed may have been redriven already. ${STAYS}`}`,
        );
    const late = skipped > 0 ? `, and deleted ${exact(skipped)} that a worker had finished after all` : '';
    return `Redrove ${plural(redriven, 'dead letter')}${late}${stays || redriven > 0 ? `. ${stays ?? STAYS}` : ''}`;
}

/** @type {(letter: DeadLetter) => string} */
const redriveEndpoint = ({ stream, consumer }) => `CONSUMER.REDRIVE.${token(stream)}.${token(consumer)}`;

/** @type {(context: Context, letter: { stream: string, consumer: string }) => boolean} */
export const mayRedrive = ({ js }, { stream, consumer }) => js.may(`CONSUMER.REDRIVE.${stream}.${consumer}`);

/** @type {(context: Context, letter: DeadLetter) => boolean} */
export const mayDiscard = ({ js }, { storedIn }) => js.may(`STREAM.MSG.DELETE.${storedIn}`);

/** @type {(letters: DeadLetter[]) => string} */
const these = ({ length }) => (length === 1 ? 'this dead letter' : plural(length, 'dead letter'));

/** @param {DeadLetter[]} letters Lists what the question is about. */
function byReason(letters) {
    const groups = [
        ...Map.groupBy(
            letters,
            (l) => `${l.stream} / ${l.consumer}: ${[reasonOf(l), l.detail].filter(Boolean).join(', ')}`,
        ),
    ];
    return facts([
        ...groups
            .slice(0, REASONS_MAX)
            .map(([text, some]) => /** @type {[string, Child]} */ ([exact(some.length), text])),
        ['…', groups.length > REASONS_MAX ? `and ${plural(groups.length - REASONS_MAX, 'more reason')}` : undefined],
    ]);
}

/**
 * Throws if the dead-letter stream was created again after the letters were read, because their sequences then name others.
 * One letter that is still there proves that it was not. It also throws if all are gone.
 * @type {(context: Context, letters: DeadLetter[]) => Promise<void>}
 */
async function checkSameStream({ js }, letters) {
    const { storedIn } = letters[0],
        info = await js.streamInfo(storedIn);
    for (let rest = letters.toSorted((a, b) => Number(a.seq - b.seq)); rest.length > 0;) {
        const some = rest.slice(0, CHECKED_TOGETHER),
            now = await js.nextMessages(
                info,
                '>',
                some.map(({ seq }) => seq),
            );
        const same = now.map((m, i) => (m?.seq === some[i].seq ? m.time === some[i].time : undefined)),
            next = now.at(-1);
        if (same.includes(false)) break;
        if (same.includes(true)) return;
        rest = rest.filter(({ seq }) => next !== undefined && seq >= next.seq);
    }
    throw new Error(`${storedIn} no longer has ${these(letters)}, so nothing was changed. Cancel, and choose again.`);
}

/**
 * Adds to an error how far the action has come. A request without a reply may have done more.
 * @type {(error: unknown, done: string, count: number) => unknown}
 */
function withProgress(error, done, count) {
    if (count === 0 || !(error instanceof Error)) return error;
    return error instanceof NoReplyError
        ? new NoReplyError(`${error.message} ${done} so far: at least ${count}.`)
        : new Error(`${error.message} ${done} so far: ${count}.`);
}

/**
 * Redrives exactly these letters of one stream, oldest first. Adjacent ones of one consumer share a request.
 * @type {(context: Context, letters: DeadLetter[]) => void}
 */
export function redriveSome(context, letters) {
    const { js } = context,
        [{ storedIn, consumer, subject }] = letters;
    /** @type {{ endpoint: string, request: { stream: string, start_seq: bigint, end_seq: bigint } }[]} */
    const runs = [];
    for (const letter of letters.toSorted((a, b) => Number(a.seq - b.seq))) {
        const endpoint = redriveEndpoint(letter),
            last = runs.at(-1);
        if (last?.endpoint === endpoint && last.request.end_seq + 1n === letter.seq) last.request.end_seq++;
        else runs.push({ endpoint, request: { stream: storedIn, start_seq: letter.seq, end_seq: letter.seq } });
    }
    confirm(
        `Redrive ${these(letters)}`,
        'Redrive',
        {
            preview:
                letters.length === 1
                    ? h(
                          'p',
                          '',
                          'The consumer ',
                          h('b', '', consumer),
                          ' delivers the message on ',
                          h('code', 'plain', subject),
                          ' again. No other consumer gets it. ',
                          STAYS,
                      )
                    : [
                          h(
                              'p',
                              '',
                              'Their consumers deliver these messages again. All other dead letters stay. ',
                              STAYS,
                          ),
                          byReason(letters),
                      ],
            command: commandLines(runs, ({ endpoint, request }) =>
                js.command('request', [js.subject(endpoint), stringify(request)]),
            ),
            async run(progress, cancelled) {
                const tally = newTally();
                try {
                    for (const [i, { endpoint, request }] of runs.entries()) {
                        if (cancelled.aborted) throw new Error('You have cancelled the rest.');
                        await redrive(context, endpoint, request, tally).catch((error) => {
                            // The letters of the other consumers are still redriven.
                            if (!hasCode(error, ERRORS.noConsumer, ERRORS.noStream)) throw error;
                            tally.left += Number(request.end_seq - request.start_seq + 1n);
                            tally.reason = `the consumer ${endpoint.split('.').at(-1)} no longer exists`;
                        });
                        progress((i + 1) / runs.length);
                    }
                } catch (error) {
                    throw withProgress(error, 'Redriven', tally.redriven);
                }
                return report(tally);
            },
        },
        () => checkSameStream(context, letters),
    );
}

/** @type {(context: Context, consumer: ConsumerInfo, key?: string) => void} */
export function redriveAll(context, info, key) {
    const { stream_name: stream, name: consumer } = info;
    ask(key === undefined ? `Redrive all dead letters of ${consumer}` : `Redrive key ${key}`, {
        verb: 'Redrive',
        counts: true,
        look: async () => ([info] = (await countDeadLetters(context, [info])).consumers),
        plan: () => ({
            preview: h(
                'p',
                '',
                'The consumer ',
                h('b', '', consumer),
                key === undefined
                    ? ` delivers all its dead letters (${lettersText(info, exact) ?? 'unknown'}) again, `
                    : ' delivers all dead letters of this key again, ',
                'also those that a search hides. No other consumer gets them. ',
                STAYS,
            ),
            command: context.js.command('consumer redrive', [stream, consumer], { key }),
            run: () => redrive(context, `CONSUMER.REDRIVE.${stream}.${consumer}`, { key }, newTally()).then(report),
        }),
    });
}

/**
 * Repeats a release until the server has no more to do, and returns the number of released messages.
 * @type {(context: Context, endpoint: string, request: object) => Promise<number>}
 */
async function releaseHeld({ js }, endpoint, request) {
    let released = 0;
    for (let range = {}, more = true; more;) {
        const reply = await js.call(endpoint, { ...request, ...range }, REDRIVE_TIMEOUT_MS);
        released += reply.released ?? 0;
        more = reply.more === true;
        range = { start_seq: reply.next_seq };
    }
    return released;
}

/**
 * Returns the letters whose originals are among the jobs that `list` returns for a consumer and a range of sequences.
 * @type {(context: Context, letters: DeadLetter[], list: (c: ConsumerInfo, range: { start_seq: bigint, end: bigint, most: number }) => Promise<Job[]>) => Promise<Set<DeadLetter>>}
 */
async function withOriginals(context, letters, list) {
    const own = letters.filter(
        ({ stream, consumer, sequence = '' }) => isName(stream) && isName(consumer) && /^[1-9]\d{0,17}$/.test(sequence),
    );
    const groups = [...Map.groupBy(own, ({ stream, consumer }) => `${stream} ${consumer}`).values()];
    const found = await mapSome(groups, async (group) => {
        const c = await context.js.consumerInfo(group[0].stream, group[0].consumer).catch((error) => {
            if (!hasCode(error, ERRORS.noConsumer, ERRORS.noStream)) throw error;
        });
        const sequences = group.map(({ sequence = '' }) => BigInt(sequence)).sort((a, b) => Number(a - b));
        const jobs = c
            ? await list(c, { start_seq: sequences[0], end: sequences[sequences.length - 1], most: Infinity })
            : [];
        // A letter of an earlier stream of that name has the sequence of another message.
        const known = new Set(jobs.map((job) => `${job.stream_seq} ${Date.parse(job.stored ?? '')}`));
        return group.filter(({ sequence, stored = '' }) => known.has(`${sequence} ${Date.parse(stored)}`));
    });
    return new Set(found.flat());
}

/**
 * Returns the letters whose originals their consumers hold. Discarding a copy of a letter leaves the job to the letter itself.
 * @type {(context: Context, letters: DeadLetter[]) => Promise<Set<DeadLetter>>}
 */
async function withHeldOriginals(context, letters) {
    if ((await context.js.streamInfo(letters[0].storedIn)).config.mirror) return new Set();
    return withOriginals(
        context,
        letters.filter(({ isCopy }) => !isCopy),
        async (c, range) => (c.midge_dead_letter?.held ? jobsOf(context, c, { ...range, state: 'held' }) : []),
    );
}

/**
 * Returns the letters whose jobs a redrive or a reset has given back to their consumers, as far as the user may list those.
 * @type {(context: Context, letters: DeadLetter[]) => Promise<Set<DeadLetter>>}
 */
export const withRunningJobs = (context, letters) =>
    withOriginals(context, letters, async (c, range) =>
        (await jobsOf(context, c, range)).filter(({ state }) => AWAITED.includes(state) || state === 'awaits_key'),
    ).catch((error) => {
        if (!(error instanceof PermissionError)) throw error;
        return new Set();
    });

/** @type {(letter: DeadLetter) => [endpoint: string, request: object]} the release of a letter's original alone */
const releaseOf = ({ stream, consumer, sequence = '' }) => [
    `CONSUMER.RELEASE.${stream}.${consumer}`,
    { start_seq: BigInt(sequence), end_seq: BigInt(sequence) },
];

/** @type {(context: Context, storedIn: string, seq: bigint) => Promise<boolean>} false if another client has removed it */
const erase = ({ js }, storedIn, seq) =>
    js.call(`STREAM.MSG.DELETE.${storedIn}`, { seq }, REDRIVE_TIMEOUT_MS).then(
        () => true,
        (error) => {
            if (
                hasCode(error, ERRORS.noMessage, ERRORS.noSequence) ||
                (hasCode(error, ERRORS.deleteFailed) && /not? .*found|EOF/i.test(error.message))
            )
                return false;
            throw error;
        },
    );

/**
 * Erases dead letters, and releases their held originals, so that those jobs never run. Only the question about several
 * asks for a name.
 * @type {(context: Context, letters: DeadLetter[]) => void}
 */
export function discard(context, letters) {
    const { js } = context,
        [{ storedIn, subject }] = letters,
        isOne = letters.length === 1;
    /** @type {Set<DeadLetter>} */
    let held = new Set(),
        running = new Set();
    /** @type {import('../ui/action.js').Plan['run']} */
    const run = async (progress, cancelled) => {
        let erased = 0;
        /** @type {Set<DeadLetter>} After a failure, the dialog goes on with the others. */
        const gone = new Set();
        /** @param {DeadLetter} letter */
        const discardOne = async (letter) => {
            if (cancelled.aborted) throw new Error('You have cancelled the rest.');
            if (held.has(letter)) await releaseHeld(context, ...releaseOf(letter));
            if (await erase(context, storedIn, letter.seq)) progress(++erased / letters.length);
            gone.add(letter);
        };
        try {
            // No release may happen if the letters cannot be erased.
            if (held.size > 0) await erase(context, storedIn, NO_SEQUENCE);
            // A consumer takes one release at a time.
            for (const letter of held) await discardOne(letter);
            await mapSome(
                letters.filter((letter) => !held.has(letter)),
                discardOne,
            );
        } catch (error) {
            letters = letters.filter((letter) => !gone.has(letter));
            gone.forEach((letter) => held.delete(letter));
            throw withProgress(error, 'Discarded', erased);
        }
        return isOne && erased === 1 ? 'The dead letter was discarded' : `Discarded ${plural(erased, 'dead letter')}`;
    };
    ask(`Discard ${these(letters)}`, {
        verb: 'Discard',
        body: !isOne && byReason(letters),
        counts: true,
        async look() {
            await checkSameStream(context, letters);
            [held, running] = await Promise.all([
                withHeldOriginals(context, letters),
                withRunningJobs(context, letters),
            ]);
        },
        plan: () => ({
            destroys: {
                name: isOne ? undefined : storedIn,
                warning:
                    `This erases ${isOne ? `the dead letter of ${subject}` : these(letters)} from ${storedIn} for good.` +
                    (held.size > 0
                        ? ` It also releases ${plural(held.size, 'held original')}, so that no redrive runs a discarded job. A key that was stopped goes on.`
                        : '') +
                    (running.size > 0
                        ? ` It does not stop ${plural(running.size, 'job')} that the consumer has got back already. Skip those on the consumer's page.`
                        : ''),
                amounts: { held: held.size, running: running.size },
            },
            command: commandLines(letters, (letter) => {
                const [endpoint, request] = held.has(letter) ? releaseOf(letter) : [];
                const erasure = js.command('stream rmm', [storedIn, letter.seq], { force: true });
                return endpoint
                    ? `${js.command('request', [js.subject(endpoint), stringify(request)])}\n${erasure}`
                    : erasure;
            }),
            run,
        }),
    });
}

/** @type {(context: Context, consumer: ConsumerInfo, key?: string) => Promise<void>} */
export async function release(context, info, key) {
    const { js } = context,
        { stream_name: stream, name: consumer } = info,
        retention = (await js.streamInfo(stream).catch(() => undefined))?.config.retention;
    ask(key === undefined ? `Release all keys of ${consumer}` : `Release key ${key}`, {
        verb: 'Release',
        counts: true,
        look: async () => (info = await js.consumerInfo(stream, consumer)),
        plan: () => ({
            destroys: {
                name: consumer,
                warning: [
                    key === undefined ? `It holds ${plural(info.midge_dead_letter?.held ?? 0, 'message')} now.` : [],
                    'The failed message counts as acknowledged, and the later messages of its key are delivered without it.',
                    'Its dead letter stays.',
                    releaseEffects(info, retention),
                ]
                    .flat()
                    .join(' '),
                amounts: { held: key === undefined ? (info.midge_dead_letter?.held ?? 0) : 1 },
            },
            command: js.command('consumer release', [stream, consumer], { key, force: true }),
            run: async () =>
                `Released ${plural(await releaseHeld(context, `CONSUMER.RELEASE.${stream}.${consumer}`, { key }), 'message')}`,
        }),
    });
}

/** @type {(context: Context, consumer: ConsumerInfo) => boolean} */
export const mayRelease = ({ js }, c) => js.may(`CONSUMER.RELEASE.${c.stream_name}.${c.name}`);

const KEY_STATES = { stopped: 'stopped', dead_letter: 'becoming a dead letter', delivered: 'with a worker' };

/**
 * Lists the keys that hold up other messages. A consumer's info names its ten oldest.
 * @type {(context: Context, consumers: ConsumerInfo[]) => Child}
 */
export const blockedKeys = (context, consumers) =>
    table(
        [
            ['Key', (k) => name(k.key || '(empty)', k.key)],
            ['State', (k) => badge(KEY_STATES[k.state], k.state === 'stopped' ? 'warning' : 'note'), 'state'],
            ['Consumer', (k) => consumerLink(k.consumer)],
            [
                'Held by',
                (k) =>
                    link(`Message ${k.stream_seq}`, 'message', {
                        stream: k.consumer.stream_name,
                        seq: `${k.stream_seq}`,
                    }),
            ],
            [
                'Next in line',
                (k) =>
                    k.waiting_seq
                        ? link(`Message ${k.waiting_seq}`, 'message', {
                              stream: k.consumer.stream_name,
                              seq: `${k.waiting_seq}`,
                          })
                        : undefined,
            ],
            [
                '',
                (k) =>
                    k.state === 'delivered'
                        ? settleButtons(context, k.consumer, k.stream_seq)
                        : k.state === 'stopped' &&
                          k.key !== undefined &&
                          actions(
                              mayRedrive(context, { stream: k.consumer.stream_name, consumer: k.consumer.name }) &&
                                  button('Redrive key', () => redriveAll(context, k.consumer, k.key)),
                              mayRelease(context, k.consumer) &&
                                  button('Release', () => release(context, k.consumer, k.key), 'danger'),
                          ),
                'do',
            ],
        ],
        consumers.flatMap((consumer) => (consumer.midge_blocked_keys ?? []).map((key) => ({ ...key, consumer }))),
        { params: context.params, param: 'keys', id: (k) => `${idOf(k.consumer)} ${k.stream_seq}` },
    );
