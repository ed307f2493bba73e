// The list of consumers.
import { mapSome } from '../nats/jetstream.js';
import { lettersByOrigin, letterStreams } from '../nats/letters.js';
import { consumerSurvey } from '../nats/survey.js';
import { oldestJobs } from '../nats/unfinished.js';
import { contains } from '../text/match.js';
import { count, exact, plural } from '../text/units.js';
import { address, link } from '../ui/address.js';
import { h } from '../ui/dom.js';
import { explain, panel, refresh } from '../ui/panel.js';
import { table, timeKey } from '../ui/table.js';
import {
    badge,
    card,
    empty,
    heading,
    linkButton,
    name,
    notice,
    offsetOf,
    PAGE,
    pager,
    searchField,
    when,
} from '../ui/widgets.js';

const FILTERS_MAX = 100;
const NAMED_MAX = 10;
const SUBJECTS_MAX = 10000;

/** The dashboard's words for the server's problems of a consumer, the gravest first (server/monitor/dashboard.html). */
const LABELS = new Map([
    ['dead_letters_failing', 'dead letters failing'],
    ['key_stopped', 'key stopped'],
    ['look_ahead_full', 'keys blocked'],
    ['consumer_stalled', 'stalled'],
    ['message_stuck', 'message stuck'],
    ['messages_exhausted', 'gave up messages'],
    ['consumer_unread', 'no reader'],
]);

/** @param {ConsumerInfo} c Returns the server's judgement, the gravest problem first. The page adds none of its own. */
export function problemsOf(c) {
    const names = [...LABELS.keys()];
    return (c.midge_problems ?? [])
        .map((p) => ({ ...p, label: LABELS.get(p.name) ?? p.name.replaceAll('_', ' ') }))
        .sort((a, b) => names.indexOf(a.name) - names.indexOf(b.name));
}

/** @type {(c: ConsumerInfo) => [text: string, kind: import('../ui/widgets.js').Kind]} */
export function stateOf(c) {
    const [problem] = problemsOf(c);
    if (c.cluster?.name && !c.cluster.leader) return ['no leader', 'error'];
    if (problem !== undefined) return [problem.label, problem.severity];

    if (c.paused) return ['paused', 'note'];
    if (c.midge_stuck) return ['redelivering', 'note'];
    if (c.midge_dead_letter?.held) return ['holds messages', 'note'];
    if (c.letters) return ['has dead letters', 'note'];
    if (c.num_redelivered > c.num_ack_pending && deadLetterSubject(c) === undefined)
        return ['gave up messages', 'note'];
    if (c.num_pending + c.num_ack_pending > 0) return ['has work', 'note'];
    // The info counts a message that was given up as redelivered, but not after a single delivery.
    if (c.config.max_deliver === 1 && deadLetterSubject(c) === undefined) return ['nothing to deliver', 'note'];
    return c.lettersUnknown ? ['dead letters unknown', 'note'] : ['up to date', 'good'];
}

/** @type {(c: ConsumerInfo) => number} The gravest state has the lowest number. */
export const calmOf = (c) => ({ error: 0, warning: 1, note: 2, good: 3 })[stateOf(c)[1]];

/** @type {(c: { config: Config }) => string[]} */
export const filtersOf = ({ config }) =>
    config.filter_subjects ?? (config.filter_subject ? [config.filter_subject] : []);

/** @type {(c: ConsumerInfo) => string} */
export const idOf = (c) => `${c.stream_name} ${c.name}`;

/** @type {(c: ConsumerInfo) => string} the subjects of its dead letters */
export const deadLetterFilter = (c) => (deadLetterSubject(c) ?? '').replace(/\{\{key\}\}$/, '>');

/** @type {(c: ConsumerInfo) => string | undefined} */
export const deadLetterSubject = (c) => c.config.metadata?.['midge.dead_letter'];

/** @type {(numbers: Iterable<number>) => number} */
const sum = (numbers) => [...numbers].reduce((all, n) => all + n, 0);

/**
 * Returns the consumers with their `letters`, and the total. With `infos`, the total also has the letters in those streams
 * whose consumer is gone. A count that is not cheap, not allowed or has failed is unknown, and `isPartial` then says that
 * the total lacks it.
 * @type {(context: Context, consumers: ConsumerInfo[], infos?: StreamInfo[]) => Promise<{ consumers: ConsumerInfo[], total?: number, isPartial: boolean }>}
 */
export async function countDeadLetters({ js }, consumers, infos = []) {
    const users = Map.groupBy(consumers.filter(deadLetterSubject), deadLetterFilter),
        filters = [...users.keys()];
    /** @param {string} filter */
    const partsOf = async (filter) =>
        mapSome(await js.streamNames(filter), async (stream) => {
            const { num_subjects: all = 0 } = (await js.streamInfo(stream)).state;
            if (all > SUBJECTS_MAX) throw new RangeError(`${stream} has too many subjects to count them.`);
            const info = await js.streamInfo(stream, { subjects_filter: filter });
            const subjects = info.state.subjects ?? {},
                messages = sum(Object.values(subjects));
            // A redrive reads the whole stream, which can have letters on a consumer's earlier subject.
            const [whole] = await letterStreams(js, [info]),
                everywhere = whole && (await lettersByOrigin(js, info, '>', info.state.messages));
            return {
                stream,
                subjects,
                messages,
                origins: everywhere ?? (await lettersByOrigin(js, info, filter, messages)),
            };
        });
    const counts = await mapSome(js.may('STREAM.NAMES') ? filters.slice(0, FILTERS_MAX) : [], (filter) =>
        partsOf(filter).catch(() => undefined),
    );

    /** @param {ConsumerInfo} c Consumers can share a subject, so only the letters' headers say whose they are. */
    const withLetters = (c) => {
        const parts = counts[filters.indexOf(deadLetterFilter(c))];
        if (parts === undefined) return { ...c, lettersUnknown: deadLetterSubject(c) !== undefined };
        const lettersAtMost = parts.some(({ origins }) => origins === undefined);
        if (lettersAtMost && users.get(deadLetterFilter(c))?.length !== 1) return { ...c, lettersUnknown: true };
        const letters = sum(parts.map(({ origins, messages }) => (origins ? (origins.get(idOf(c)) ?? 0) : messages)));
        return { ...c, letters, lettersAtMost };
    };
    const whole = await letterStreams(js, infos);
    const inWhole = await mapSome(whole, async (info) =>
        sum((await lettersByOrigin(js, info, '>', info.state.messages))?.values() ?? [info.state.messages]),
    );
    const others = counts
        .flatMap((parts) => parts ?? [])
        .filter(({ stream }) => !whole.some(({ config }) => config.name === stream));
    const bySubject = new Map(others.flatMap(({ subjects }) => Object.entries(subjects))); // Filters can overlap.
    return {
        consumers: consumers.map(withLetters),
        total: filters.length + whole.length > 0 ? sum(inWhole) + sum(bySubject.values()) : undefined,
        isPartial: counts.filter(Boolean).length < filters.length,
    };
}

/** @type {(c: ConsumerInfo, format: (n: number) => string) => string | undefined} */
export const lettersText = ({ letters, lettersAtMost, lettersUnknown }, format) =>
    lettersUnknown
        ? 'unknown'
        : letters === undefined
          ? undefined
          : `${lettersAtMost ? 'up to ' : ''}${format(letters)}`;

/** @type {(c: ConsumerInfo) => HTMLElement} */
export const consumerLink = (c) => name(link(c.name, 'consumer', { stream: c.stream_name, consumer: c.name }), c.name);

/** @type {(params: Params, consumers: ConsumerInfo[], skip: number, order?: string) => Child} shows one page */
export const consumerTable = (params, consumers, skip, order) =>
    table(
        [
            ['Consumer', consumerLink],
            ['State', (c) => badge(...stateOf(c)), 'state', calmOf],
            ['Stream', (c) => name(link(c.stream_name, 'stream', { stream: c.stream_name }), c.stream_name)],
            [
                'Filter',
                (c) => (filtersOf(c).length > 0 ? name(h('code', 'plain', filtersOf(c).join(', '))) : undefined),
            ],
            ['Pending', (c) => count(c.num_pending), 'n', (c) => c.num_pending],
            ['Without ack', (c) => count(c.num_ack_pending), 'n', (c) => c.num_ack_pending],
            // The key is the negated time, so that descending order begins with the longest wait.
            [
                'Oldest without ack',
                (c) => when(c.oldest?.stored),
                'n',
                (c) => (c.oldest?.stored ? -Date.parse(c.oldest.stored) : undefined),
            ],
            ['Redelivered', (c) => count(c.num_redelivered), 'n', (c) => c.num_redelivered],
            [
                'Dead letters',
                (c) =>
                    deadLetterSubject(c) &&
                    link(lettersText(c, count) ?? 'Show', 'dead-letters', {
                        stream: c.stream_name,
                        consumer: c.name,
                    }),
                'n',
                (c) => c.letters,
            ],
            ['Last delivery', (c) => when(c.delivered.last_active), 'n', (c) => timeKey(c.delivered.last_active)],
        ],
        consumers,
        { params, order, id: idOf, cut: (all) => all.slice(skip, skip + PAGE) },
    );

/** @type {(names: string[]) => string} */
const someOf = (names) =>
    names.slice(0, NAMED_MAX).join(', ') +
    (names.length > NAMED_MAX ? `, and ${exact(names.length - NAMED_MAX)} more` : '');

/** @type {(names?: string[]) => Child} names the consumers that a list lacks, because their servers have not replied */
export const silentConsumers = (names = []) =>
    names.length > 0 && notice('warning', `These consumers have not replied, and are not listed: ${someOf(names)}.`);

/** @type {(found: import('../nats/survey.js').Findings) => Child} says what a survey lacks */
export const surveyGaps = ({ streams, total, done, denied, missing, silent }) => [
    silentConsumers(silent),
    missing.length > 0 &&
        h('p', 'soft', `The consumers and messages of these streams are unknown: ${someOf(missing)}.`),
    denied && explain(denied),
    (!done || streams < total) &&
        h(
            'p',
            'soft',
            done
                ? `Only the first ${exact(streams)} of ${exact(total)} streams were examined. Open a stream to see its consumers.`
                : `Looking for consumers…${total > 0 ? ` ${exact(streams)} of ${plural(total, 'stream')} examined.` : ''}`,
        ),
];

/** @type {(c: ConsumerInfo) => number} in minutes, so that the rows of busy, healthy consumers do not change places */
const longWait = (c) =>
    c.oldest?.stored ? Math.max(0, Math.floor((Date.now() - Date.parse(c.oldest.stored)) / 60000)) : 0;

/** @type {View} */
export function consumersView(context) {
    const { params } = context,
        survey = consumerSurvey(context),
        withOldest = oldestJobs(context);
    const load = async () => {
        const found = await survey();
        const { consumers } = await countDeadLetters(context, found.consumers);
        return { ...found, consumers: await withOldest(consumers) };
    };
    return [
        heading([], 'Consumers', undefined, searchField(params, 'Search', refresh)),
        card(
            panel(
                context,
                load,
                (found) => {
                    const rows = found.consumers.filter((c) => contains(`${c.stream_name} ${c.name}`, params.search));
                    rows.sort((a, b) => longWait(b) - longWait(a)); // The table's own sort keeps this order among equals.
                    const none = params.search
                        ? empty('Nothing matches', `No consumer or stream has "${params.search}" in its name.`)
                        : empty(
                              'No consumers yet',
                              'A consumer hands the messages of a stream to workers. Open a stream to create one.',
                              linkButton('Go to the streams', address('streams')),
                          );
                    return [
                        surveyGaps(found),
                        rows.length > 0 ? consumerTable(params, rows, offsetOf(params), 'State') : found.done && none,
                        pager(offsetOf(params), rows.length),
                    ];
                },
                { partial: (found) => !found.done },
            ),
        ),
    ];
}
