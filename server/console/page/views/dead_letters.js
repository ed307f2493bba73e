// The dead letters of the account, or of the consumer that the address names.
import { backward, page } from '../nats/browse.js';
import { mapSome } from '../nats/jetstream.js';
import { consumerSurvey } from '../nats/survey.js';
import { exact, localTime } from '../text/units.js';
import { address, changed, link } from '../ui/address.js';
import { h, keep } from '../ui/dom.js';
import { messageBody, MessageList, preview } from '../ui/message.js';
import { panel, refresh, whenChanged } from '../ui/panel.js';
import {
    actions,
    badge,
    button,
    card,
    empty,
    head,
    heading,
    linkButton,
    name,
    offsetOf,
    PAGE,
    pager,
    searchField,
    table,
} from '../ui/widgets.js';
import { consumerLink, deadLetterSubject, stateOf, surveyGaps } from './consumers.js';
import {
    blockedKeys,
    deadLetterOf,
    discard,
    failure,
    reasonOf,
    redriveAll,
    redriveOne,
    release,
} from './dead_letter_changes.js';
import { matches, sequenceOf } from './messages.js';

/** @typedef {StoredMessage & { letter: import('./dead_letter_changes.js').DeadLetter }} Entry */

/** @type {(c: ConsumerInfo) => string} */
const filterOf = (c) => (deadLetterSubject(c) ?? '').replace(/\{\{key\}\}$/, '>');

/**
 * Lists the dead letters in one stream, newest first.
 * @type {(context: Context, storedIn: string, filter: string) => HTMLElement}
 */
function lettersIn(context, storedIn, filter) {
    const { js, params, signal } = context;
    const list = new MessageList(
        (/** @type {Entry} */ { letter, data, time }) => [
            h('span', 'subject', letter.subject, h('small', 'soft', `${letter.stream} / ${letter.consumer}`)),
            h('span', 'why', badge(reasonOf(letter), 'error'), letter.detail && h('small', '', letter.detail)),
            preview(data),
            h('time', { class: 'n soft', title: time }, localTime(time)),
            actions(
                button('Redrive', () => redriveOne(context, letter)),
                button('Discard', () => discard(context, letter), 'danger'),
            ),
        ],
        (entry) => [failure(entry.letter), messageBody(entry)],
    );
    list.element.classList.add('letters');

    const to = params.in === storedIn ? sequenceOf(params.to) : undefined;
    const read = (/** @type {StreamInfo} */ info) =>
        page(backward(js, info, filter, 1n, to ?? BigInt(info.state.last_seq)), PAGE, signal, (m) => {
            const letter = deadLetterOf(storedIn, m);
            return (
                letter !== undefined &&
                (!params.consumer || (letter.stream === params.stream && letter.consumer === params.consumer)) &&
                matches(m, params.search)
            );
        });
    return keep(
        card(
            head(`In stream ${storedIn}`, link('Open the stream', 'stream', { stream: storedIn })),
            panel(context, whenChanged(context, storedIn, read), ({ messages, resume }) => [
                messages.length > 0
                    ? list.draw(
                          messages.flatMap((m) =>
                              [deadLetterOf(storedIn, m)]
                                  .filter((letter) => letter !== undefined)
                                  .map((letter) => ({ ...m, letter })),
                          ),
                      )
                    : params.search || resume !== undefined
                      ? empty(
                            resume === undefined ? 'Nothing matches' : 'No match so far',
                            resume === undefined
                                ? 'No dead letter here has that text.'
                                : 'Go on with "Older" to search more messages.',
                        )
                      : empty('No dead letters', 'No failed message is waiting here.'),
                (resume !== undefined || to !== undefined) &&
                    h(
                        'div',
                        'pager',
                        h('span', 'soft', 'Newest first'),
                        linkButton('Newest', to !== undefined && changed({ in: undefined, to: undefined })),
                        linkButton('Older', resume !== undefined && changed({ in: storedIn, to: `${resume}` })),
                    ),
            ]),
        ),
    );
}

/** @type {(context: Context) => () => Promise<import('../nats/survey.js').Findings>} */
const oneConsumer =
    ({ js, params }) =>
    async () => ({
        consumers: [await js.consumerInfo(params.stream, params.consumer)],
        streams: 1,
        total: 1,
        done: true,
    });

/** @type {View} */
export function deadLettersView(context) {
    const { js, params } = context,
        find = (params.consumer ? oneConsumer : consumerSurvey)(context),
        offset = offsetOf(params);
    /** @type {Map<string, HTMLElement>} by stream and filter */
    const lists = new Map();

    const load = async () => {
        const found = await find(),
            all = found.consumers.filter(deadLetterSubject);
        // A list of consumers lacks their blocked keys, and a survey may be old.
        const consumers = await mapSome(all.slice(offset, offset + PAGE), (c) =>
            js.consumerInfo(c.stream_name, c.name).catch(() => c),
        );
        const filters = [...new Set(consumers.map(filterOf))];
        const targets = new Map(
            await mapSome(filters, async (filter) => /** @type {const} */ ([filter, await js.streamNames(filter)])),
        );
        return { found, total: all.length, consumers, targets };
    };

    /** @type {(targets: Map<string, string[]>) => HTMLElement[]} */
    const letterCards = (targets) =>
        [...new Set([...targets.values()].flat())].map((storedIn) => {
            const filters = [...targets].filter(([, streams]) => streams.includes(storedIn)).map(([filter]) => filter);
            const filter = filters.length === 1 ? filters[0] : '>',
                key = `${storedIn} ${filter}`;
            const list = lists.get(key) ?? lettersIn(context, storedIn, filter);
            lists.set(key, list);
            return list;
        });

    return [
        heading(
            params.consumer ? [link('Dead letters', 'dead-letters')] : [],
            params.consumer ?? 'Dead letters',
            undefined,
            searchField(params, 'Search', refresh),
        ),
        h(
            'p',
            'soft',
            "A message that a consumer has given up becomes a dead letter. Redrive it, and the consumer's workers get it again.",
        ),
        panel(
            context,
            load,
            ({ found, total, consumers, targets }) => {
                const stopped = consumers.map((c) => ({
                    ...c,
                    midge_blocked_keys: c.midge_blocked_keys?.filter((key) => key.state === 'stopped') ?? [],
                }));
                if (total === 0)
                    return [
                        surveyGaps(found),
                        found.done &&
                            card(
                                empty(
                                    'No consumer keeps dead letters',
                                    [
                                        'Create a stream for a subject such as ',
                                        h('code', '', 'dead.>'),
                                        ', and give a consumer a maximum of deliveries and a dead-letter subject such as ',
                                        h('code', '', 'dead.orders'),
                                        '.',
                                    ],
                                    linkButton('Go to the streams', address('streams')),
                                ),
                            ),
                    ];
                return [
                    h('div', 'stack', surveyGaps(found)),
                    h('div', 'stack', letterCards(targets)),
                    h(
                        'div',
                        'stack',
                        stopped.some((c) => c.midge_blocked_keys.length > 0) &&
                            card(
                                head('Stopped keys'),
                                h(
                                    'p',
                                    'soft',
                                    'The later messages of these keys wait until the failed one is redriven, or the key is released. Up to ten keys of each consumer are shown.',
                                ),
                                blockedKeys(context, stopped),
                            ),
                    ),
                    card(
                        head('Consumers with a dead-letter subject'),
                        table(
                            [
                                ['Consumer', consumerLink],
                                ['State', (c) => badge(...stateOf(c)), 'state'],
                                ['Stream', (c) => name(link(c.stream_name, 'stream', { stream: c.stream_name }))],
                                [
                                    'Dead-letter subject',
                                    (c) => [
                                        name(h('code', 'plain', deadLetterSubject(c))),
                                        targets.get(filterOf(c))?.length === 0 &&
                                            badge('no stream in this account', 'warning'),
                                    ],
                                ],
                                ['Originals held', (c) => exact(c.midge_dead_letter?.held ?? 0), 'n'],
                                [
                                    '',
                                    (c) =>
                                        actions(
                                            button('Redrive all', () => redriveAll(context, c)),
                                            Boolean(c.midge_dead_letter?.held) &&
                                                button('Release all', () => release(context, c), 'danger'),
                                        ),
                                    'do',
                                ],
                            ],
                            consumers,
                        ),
                        pager(offset, total),
                    ),
                ];
            },
            { partial: ({ found }) => !found.done },
        ),
    ];
}
