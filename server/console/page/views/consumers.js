// The list of consumers.
import { mapSome } from '../nats/jetstream.js';
import { consumerSurvey } from '../nats/survey.js';
import { count, exact, plural } from '../text/units.js';
import { address, link } from '../ui/address.js';
import { h } from '../ui/dom.js';
import { explain, panel, refresh } from '../ui/panel.js';
import { table, timeKey } from '../ui/table.js';
import {
    badge,
    card,
    contains,
    empty,
    heading,
    linkButton,
    name,
    offsetOf,
    PAGE,
    pager,
    searchField,
    when,
} from '../ui/widgets.js';

const FILTERS_MAX = 20;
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
    return c.num_pending + c.num_ack_pending > 0 ? ['has work', 'note'] : ['up to date', 'good'];
}

/** @type {(c: ConsumerInfo) => number} The gravest state has the lowest number. */
export const calmOf = (c) => ({ error: 0, warning: 1, note: 2, good: 3 })[stateOf(c)[1]];

/** @type {(c: ConsumerInfo) => string} */
export const idOf = (c) => `${c.stream_name} ${c.name}`;

/** @type {(c: ConsumerInfo) => string} the subjects of its dead letters */
export const deadLetterFilter = (c) => (deadLetterSubject(c) ?? '').replace(/\{\{key\}\}$/, '>');

/** @type {(c: ConsumerInfo) => string | undefined} */
export const deadLetterSubject = (c) => c.config.metadata?.['midge.dead_letter'];

/**
 * Counts the messages on the consumers' dead-letter subjects, and returns the consumers with their `letters`. The counts
 * are left out if they are not cheap or not allowed.
 * @type {(context: Context, consumers: ConsumerInfo[]) => Promise<{ consumers: ConsumerInfo[], total?: number }>}
 */
export async function countDeadLetters({ js }, consumers) {
    const filters = [...new Set(consumers.filter(deadLetterSubject).map(deadLetterFilter))];
    /** @type {(filter: string) => Promise<[subject: string, messages: number][]>} */
    const subjectsOf = async (filter) => {
        const lists = await mapSome(await js.streamNames(filter), async (stream) => {
            const { num_subjects: subjects = 0 } = (await js.streamInfo(stream)).state;
            if (subjects > SUBJECTS_MAX) throw new RangeError(`${stream} has too many subjects to count them.`);
            return Object.entries((await js.streamInfo(stream, { subjects_filter: filter })).state.subjects ?? {});
        });
        return lists.flat();
    };
    const isCheap = filters.length > 0 && filters.length <= FILTERS_MAX && js.may('STREAM.NAMES');
    const counts = isCheap && (await mapSome(filters, subjectsOf).catch(() => undefined));
    if (!counts) return { consumers };
    /** @type {(list?: Iterable<[string, number]>) => number | undefined} */
    const sum = (list) => list && [...list].reduce((all, [, n]) => all + n, 0);
    return {
        consumers: consumers.map((c) => ({ ...c, letters: sum(counts[filters.indexOf(deadLetterFilter(c))]) })),
        total: sum(new Map(counts.flat())), // Filters can overlap.
    };
}

/** @type {(c: ConsumerInfo) => string[]} */
export const filtersOf = ({ config }) =>
    config.filter_subjects ?? (config.filter_subject ? [config.filter_subject] : []);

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
            ['Redelivered', (c) => count(c.num_redelivered), 'n', (c) => c.num_redelivered],
            [
                'Dead letters',
                (c) =>
                    deadLetterSubject(c) &&
                    link(c.letters === undefined ? 'Show' : count(c.letters), 'dead-letters', {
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

/** @type {(found: import('../nats/survey.js').Findings) => Child} says what a survey lacks */
export const surveyGaps = ({ streams, total, done, denied }) => [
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

/** @type {View} */
export function consumersView(context) {
    const { params } = context,
        survey = consumerSurvey(context);
    const load = async () => {
        const found = await survey();
        return { ...found, consumers: (await countDeadLetters(context, found.consumers)).consumers };
    };
    return [
        heading([], 'Consumers', undefined, searchField(params, 'Search', refresh)),
        card(
            panel(
                context,
                load,
                (found) => {
                    const rows = found.consumers.filter((c) => contains(`${c.stream_name} ${c.name}`, params.search));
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
