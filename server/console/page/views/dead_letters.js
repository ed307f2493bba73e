// The dead letters of the account, or of the consumer that the address names.
import { mapSome } from '../nats/jetstream.js';
import { letterStreams } from '../nats/letters.js';
import { consumerSurvey } from '../nats/survey.js';
import { exact } from '../text/units.js';
import { address, link } from '../ui/address.js';
import { h } from '../ui/dom.js';
import { panel, refresh } from '../ui/panel.js';
import { table } from '../ui/table.js';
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
} from '../ui/widgets.js';
import {
    calmOf,
    consumerLink,
    countDeadLetters,
    deadLetterFilter,
    deadLetterSubject,
    idOf,
    stateOf,
    surveyGaps,
} from './consumers.js';
import { blockedKeys, mayRedrive, mayRelease, redriveAll, release } from './dead_letter_changes.js';
import { lettersIn } from './dead_letter_list.js';

/** @type {(context: Context) => () => Promise<import('../nats/survey.js').Findings>} */
const oneConsumer =
    ({ js, params }) =>
    async () => ({
        consumers: [await js.consumerInfo(params.stream, params.consumer)],
        infos: [],
        missing: [],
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
        const filters = [...new Set(consumers.map(deadLetterFilter))];
        const targets = new Map(
            await mapSome(filters, async (filter) => /** @type {const} */ ([filter, await js.streamNames(filter)])),
        );
        const infos = params.consumer
            ? await mapSome([...targets.values()].flat(), (stream) => js.streamInfo(stream))
            : found.infos;
        // These are listed whole, because they can have letters of consumers that are gone, or on earlier subjects.
        const whole = (await letterStreams(js, infos)).map(({ config }) => config.name);
        if (whole.length > 0) targets.set('>', [...new Set([...(targets.get('>') ?? []), ...whole])]);
        return { found, total: all.length, consumers: (await countDeadLetters(context, consumers)).consumers, targets };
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
            !params.consumer &&
                ' The letters of a deleted consumer are listed if their stream begins or ends with a dead letter.',
        ),
        panel(
            context,
            load,
            ({ found, total, consumers, targets }) => {
                const stopped = consumers.map((c) => ({
                    ...c,
                    midge_blocked_keys: c.midge_blocked_keys?.filter((key) => key.state === 'stopped') ?? [],
                }));
                if (total === 0 && targets.size === 0)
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
                                    'The later messages of these keys wait until the failed one is redriven, or the key is released. ',
                                    'Up to ten keys of each consumer are shown.',
                                ),
                                blockedKeys(context, stopped),
                            ),
                    ),
                    total > 0 &&
                        card(
                            head('Consumers with a dead-letter subject'),
                            table(
                                [
                                    ['Consumer', consumerLink],
                                    ['State', (c) => badge(...stateOf(c)), 'state', calmOf],
                                    ['Stream', (c) => name(link(c.stream_name, 'stream', { stream: c.stream_name }))],
                                    [
                                        'Dead-letter subject',
                                        (c) => [
                                            name(h('code', 'plain', deadLetterSubject(c))),
                                            targets.get(deadLetterFilter(c))?.length === 0 &&
                                                badge('no stream in this account', 'warning'),
                                        ],
                                    ],
                                    [
                                        'Originals held',
                                        (c) => exact(c.midge_dead_letter?.held ?? 0),
                                        'n',
                                        (c) => c.midge_dead_letter?.held,
                                    ],
                                    [
                                        '',
                                        (c) =>
                                            actions(
                                                mayRedrive(context, { stream: c.stream_name, consumer: c.name }) &&
                                                    button('Redrive all', () => redriveAll(context, c)),
                                                Boolean(c.midge_dead_letter?.held) &&
                                                    mayRelease(context, c) &&
                                                    button('Release all', () => release(context, c), 'danger'),
                                            ),
                                        'do',
                                    ],
                                ],
                                consumers,
                                { params, id: idOf },
                            ),
                            pager(offset, total),
                        ),
                ];
            },
            { partial: ({ found }) => !found.done },
        ),
    ];
}
