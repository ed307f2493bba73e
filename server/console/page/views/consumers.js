// The list of consumers.
import { consumerSurvey } from '../nats/survey.js';
import { count, exact, plural } from '../text/units.js';
import { address, link } from '../ui/address.js';
import { h } from '../ui/dom.js';
import { explain, panel, refresh } from '../ui/panel.js';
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
    table,
    when,
} from '../ui/widgets.js';

/** @type {(c: ConsumerInfo) => [text: string, kind: import('../ui/widgets.js').Kind]} */
export function stateOf(c) {
    if (c.midge_problem || c.midge_dead_letter?.error)
        return [c.midge_problem ? 'problem' : 'dead letters failing', 'error'];
    if (c.paused) return ['paused', 'note'];
    if (c.midge_dead_letter?.held)
        return [c.config.metadata?.['midge.stop_key'] === 'true' ? 'keys stopped' : 'holds messages', 'warning'];
    if (c.midge_ordering?.look_ahead_full) return ['keys blocked', 'warning'];
    if (c.config.max_ack_pending > 0 && c.num_ack_pending >= c.config.max_ack_pending && c.num_pending > 0)
        return ['at its ack limit', 'warning'];
    if (c.num_redelivered > c.num_ack_pending && deadLetterSubject(c) === undefined)
        return ['gave up messages', 'warning'];
    return c.num_pending + c.num_ack_pending > 0 ? ['has work', 'note'] : ['up to date', 'good'];
}

/** @type {(c: ConsumerInfo) => string | undefined} */
export const deadLetterSubject = (c) => c.config.metadata?.['midge.dead_letter'];

/** @type {(c: ConsumerInfo) => string[]} */
export const filtersOf = ({ config }) =>
    config.filter_subjects ?? (config.filter_subject ? [config.filter_subject] : []);

/** @type {(c: ConsumerInfo) => HTMLElement} */
export const consumerLink = (c) => name(link(c.name, 'consumer', { stream: c.stream_name, consumer: c.name }), c.name);

/** @param {ConsumerInfo[]} consumers */
export const consumerTable = (consumers) =>
    table(
        [
            ['Consumer', consumerLink],
            ['State', (c) => badge(...stateOf(c)), 'state'],
            ['Stream', (c) => name(link(c.stream_name, 'stream', { stream: c.stream_name }), c.stream_name)],
            [
                'Filter',
                (c) => (filtersOf(c).length > 0 ? name(h('code', 'plain', filtersOf(c).join(', '))) : undefined),
            ],
            ['Pending', (c) => count(c.num_pending), 'n'],
            ['Without ack', (c) => count(c.num_ack_pending), 'n'],
            ['Redelivered', (c) => count(c.num_redelivered), 'n'],
            [
                'Dead letters',
                (c) =>
                    deadLetterSubject(c) && link('Show', 'dead-letters', { stream: c.stream_name, consumer: c.name }),
                'n',
            ],
            ['Last delivery', (c) => when(c.delivered.last_active), 'n'],
        ],
        consumers,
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

/** @type {(c: ConsumerInfo) => number} */
const urgency = (c) => ({ error: 2, warning: 1, note: 0, good: 0 })[stateOf(c)[1]];

/** @type {View} */
export function consumersView(context) {
    const { params } = context;
    return [
        heading([], 'Consumers', undefined, searchField(params, 'Search', refresh)),
        card(
            panel(
                context,
                consumerSurvey(context),
                (found) => {
                    const rows = found.consumers
                        .filter((c) => contains(`${c.stream_name} ${c.name}`, params.search))
                        .sort((a, b) => urgency(b) - urgency(a));
                    const none = params.search
                        ? empty('Nothing matches', `No consumer or stream has "${params.search}" in its name.`)
                        : empty(
                              'No consumers yet',
                              'A consumer hands the messages of a stream to workers. Open a stream to create one.',
                              linkButton('Go to the streams', address('streams')),
                          );
                    return [
                        surveyGaps(found),
                        rows.length > 0
                            ? consumerTable(rows.slice(offsetOf(params), offsetOf(params) + PAGE))
                            : found.done && none,
                        pager(offsetOf(params), rows.length),
                    ];
                },
                { partial: (found) => !found.done },
            ),
        ),
    ];
}
