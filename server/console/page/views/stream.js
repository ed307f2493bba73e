// One stream: its state, and tabs for its messages, consumers, subjects and settings.
import { oldestJobs } from '../nats/unfinished.js';
import { token } from '../nats/jetstream.js';
import { checkSubject } from '../nats/protocol.js';
import { encode } from '../text/bytes.js';
import { stringify } from '../text/json.js';
import { count, exact, localTime, size } from '../text/units.js';
import { address, link } from '../ui/address.js';
import { rateMeter } from '../ui/chart.js';
import { ask } from '../ui/dialog.js';
import { h } from '../ui/dom.js';
import { payload } from '../ui/message.js';
import { panel } from '../ui/panel.js';
import { describe } from '../ui/settings.js';
import { pagedTable } from '../ui/table.js';
import {
    badge,
    button,
    card,
    empty,
    facts,
    filterForm,
    head,
    heading,
    name,
    notice,
    offsetOf,
    pager,
    replicas,
    tabs,
    tiles,
    when,
} from '../ui/widgets.js';
import { createConsumer } from './consumer_changes.js';
import { consumerTable, countDeadLetters, silentConsumers } from './consumers.js';
import { messageBrowser } from './messages.js';
import { publishAction } from './publish.js';
import { deleteStream, editStream, purgeStream, RETENTIONS, STREAM_SETTINGS } from './stream_changes.js';
import { subjectsOf } from './streams.js';

const SUBJECTS_LISTED_MAX = 10000;

/** @type {(context: Context, info: StreamInfo) => void} */
function publishTo(context, { config }) {
    const subject = (config.subjects?.[0] ?? '')
        .split('.')
        .map((/** @type {string} */ word) => (word === '*' || word === '>' ? 'test' : word))
        .join('.');
    ask(`Publish to ${config.name}`, publishAction(context, { subject, mode: 'stream' }));
}

/** @type {(context: Context, stream: string) => Child} */
function summary(context, stream) {
    const { nc, js } = context,
        meter = rateMeter(),
        may = (/** @type {string} */ verb) => js.may(`STREAM.${verb}.${stream}`);
    return panel(
        context,
        () => context.js.streamInfo(stream),
        (info) => {
            const { config, state } = info,
                rate = meter(state.last_seq);
            return [
                heading(
                    [link('Streams', 'streams')],
                    stream,
                    [
                        badge(RETENTIONS[config.retention] ?? config.retention, 'note'),
                        config.sealed === true && badge('sealed', 'warning'),
                        replicas(info.cluster),
                    ],
                    config.subjects?.some((/** @type {string} */ subject) => nc.may(subject)) &&
                        button('Publish', () => publishTo(context, info), 'primary'),
                    may('UPDATE') && button('Edit', () => editStream(context, info)),
                    may('PURGE') && button('Purge', () => purgeStream(context, info), 'danger'),
                    may('DELETE') &&
                        button(
                            'Delete',
                            () =>
                                deleteStream(context, {
                                    info,
                                    name: stream,
                                    noun: 'stream',
                                    command: 'stream rm',
                                    list: 'streams',
                                }),
                            'danger',
                        ),
                ),
                h('p', 'soft', h('code', 'plain', subjectsOf(info)), config.description && ` · ${config.description}`),
                tiles([
                    ['Messages', exact(state.messages)],
                    ['Size', size(state.bytes)],
                    ['Rate', rate === undefined ? '–' : `${count(rate)}/s`],
                    ['Last message', when(state.last_ts) ?? '–'],
                    ['Subjects', exact(state.num_subjects ?? 0)],
                    ['Consumers', exact(state.consumer_count)],
                ]),
            ];
        },
        { title: heading([link('Streams', 'streams')], stream, undefined) },
    );
}

/** @type {(context: Context, stream: string) => Child} */
function consumersTab(context, stream) {
    const { js, params } = context,
        create = () => createConsumer(context, stream);
    const mayCreate = js.may(`CONSUMER.CREATE.${stream}.>`),
        endpoint = `CONSUMER.LIST.${stream}`;
    const withOldest = oldestJobs(context);
    // Only a sorted list needs all pages.
    const load = async () => {
        const offset = offsetOf(params),
            isWhole = params.sort !== undefined;
        /** @type {string[]} */
        const missing = [];
        const reply = isWhole
            ? { consumers: await js.list(endpoint, 'consumers', {}, (consumer) => missing.push(consumer)), missing }
            : await js.call(endpoint, { offset });
        const { consumers } = await countDeadLetters(context, reply.consumers ?? []);
        return {
            consumers: await withOldest(consumers),
            total: reply.total ?? consumers.length,
            silent: reply.missing,
            skip: isWhole ? offset : 0,
        };
    };
    return card(
        head('Consumers', mayCreate && button('New consumer', create)),
        panel(context, load, ({ consumers, total, skip, silent }) =>
            total === 0 && !silent?.length
                ? empty(
                      'No consumers yet',
                      'A consumer hands the messages of this stream to workers, and remembers which they have acknowledged.',
                      mayCreate && button('Create the first consumer', create, 'primary'),
                  )
                : [silentConsumers(silent), consumerTable(params, consumers, skip), pager(offsetOf(params), total)],
        ),
    );
}

/** @type {(context: Context, stream: string) => Child} */
function subjectsTab(context, stream) {
    const { js, params } = context;
    const load = async () => {
        const { num_subjects: all = 0 } = (await js.streamInfo(stream)).state;
        if (all > SUBJECTS_LISTED_MAX && !params.subject) return { all };
        checkSubject(params.subject || '>', { wildcards: true });
        const { state, total } = await js.streamInfo(stream, { subjects_filter: params.subject || '>' }, 30000);
        return { all, total, rows: Object.entries(state.subjects ?? {}).sort((a, b) => b[1] - a[1]) };
    };
    return card(
        filterForm(params, [['subject', 'Subject', 'orders.*']], 'Apply', { offset: undefined }),
        panel(
            context,
            load,
            ({ all, total = 0, rows }) => {
                if (rows === undefined)
                    return empty(
                        `${exact(all)} subjects`,
                        'Enter a subject with wildcards to count the messages of some of them.',
                    );
                return rows.length === 0
                    ? empty('No subjects', 'The stream has no message on such a subject.')
                    : [
                          total > rows.length &&
                              notice(
                                  'note',
                                  `${exact(total)} subjects match. Only the first ${exact(rows.length)} in alphabetical order are listed and sorted, so use a narrower subject.`,
                              ),
                          pagedTable(
                              params,
                              [
                                  [
                                      'Subject',
                                      ([subject]) => name(link(subject, 'stream', { stream, subject }), subject),
                                      '',
                                      ([subject]) => subject,
                                  ],
                                  ['Messages', ([, n]) => exact(n), 'n', ([, n]) => n],
                              ],
                              rows,
                          ),
                      ];
            },
            { every: 30000 },
        ),
    );
}

/** Returns a function that shows a configuration, and keeps its element while the configuration stays the same. */
export function configCard() {
    /** @type {{ text: string, element: HTMLElement } | undefined} */
    let last;
    return (/** @type {Config} */ config, /** @type {[string, Child][]} */ summarized) => {
        if (last?.text !== stringify(config))
            last = {
                text: stringify(config),
                element: payload({ data: encode(stringify(config, 2)) }, `${config.name}.json`, {
                    title: 'All settings',
                }),
            };
        return card(head('Settings'), h('div', 'columns', facts(summarized), last.element));
    };
}

/** @type {(context: Context, stream: string) => Child} */
function settingsTab(context, stream) {
    const draw = configCard();
    return panel(
        context,
        () => context.js.streamInfo(stream),
        ({ config, state, created }) =>
            draw(config, [
                ...describe(STREAM_SETTINGS, config),
                ['First sequence', `${state.first_seq}`],
                ['Last sequence', `${state.last_seq}`],
                ['Created', localTime(created)],
            ]),
    );
}

/** @type {Map<string, [label: string, draw: (context: Context, stream: string) => Child]>} */
const TABS = new Map([
    ['', ['Messages', (context, stream) => messageBrowser(context, stream)]],
    ['consumers', ['Consumers', consumersTab]],
    ['subjects', ['Subjects', subjectsTab]],
    ['settings', ['Settings', settingsTab]],
]);

/** @type {View} */
export function streamView(context) {
    const stream = token(context.params.stream),
        current = TABS.has(context.params.tab ?? '') ? (context.params.tab ?? '') : '';
    return [
        summary(context, stream),
        tabs(
            'Parts of the stream',
            [...TABS].map(([tab, [label]]) => [label, address('stream', { stream, tab }), tab === current]),
        ),
        TABS.get(current)?.[1](context, stream),
    ];
}
