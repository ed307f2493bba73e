// MQTT's retained messages and lasting sessions, read from the streams in which the server keeps them.
import { ERRORS, hasCode, mapSome, token } from '../nats/jetstream.js';
import { header } from '../nats/protocol.js';
import { decode, encode } from '../text/bytes.js';
import { parseObject } from '../text/json.js';
import { count } from '../text/units.js';
import { address } from '../ui/address.js';
import { h } from '../ui/dom.js';
import { messageLine, MessageList, payload } from '../ui/message.js';
import { explain, panel, refresh } from '../ui/panel.js';
import { isRunning } from '../ui/search.js';
import { card, contains, empty, heading, name, searchField, tabs, when } from '../ui/widgets.js';
import { noMatch, valuesLoader, valuesPager, valuesProgress, valuesTable } from './values.js';

const COUNTED_MAX = 1000;
const RETAINED = '$MQTT.rmsgs.';

/** @type {(subject: string) => string} the inverse of the mapping in runtime/mqtt/topic.h */
const topicOf = (subject) =>
    subject.replace(/\/\.|\/\/|\/(20|09|0A|0C|0D|7F|2A|3E)|\/|\./g, (found, code) =>
        code ? String.fromCharCode(parseInt(code, 16)) : found === '//' ? '.' : found === '/' ? '' : '/',
    );

/** @type {(subject: string) => string} */
const topicFilterOf = (subject) =>
    topicOf(
        subject
            .split('.')
            .map((word) => (word === '*' ? '+' : word === '>' ? '#' : word))
            .join('.'),
    );

/**
 * The server creates MQTT's streams when it first needs them, so a missing stream is an empty one.
 * @template T
 * @param {(forced: boolean) => Promise<T>} load
 */
const unlessMissing = (load) => (/** @type {boolean} */ forced) =>
    load(forced).catch((error) => {
        if (!hasCode(error, ERRORS.noStream)) throw error;
        return undefined;
    });

/** @type {(found?: import('./values.js').Values) => boolean} */
const partial = (found) => found !== undefined && isRunning(found);

const unused = () =>
    empty('No MQTT client has connected yet', [
        'A server that is started with ',
        h('code', '', '--mqtt 1883'),
        ' accepts MQTT clients.',
    ]);

/** @type {View} */
function retained(context) {
    const { params } = context;
    const load = valuesLoader(context, '$MQTT_rmsgs', {
        filter: () => '>',
        nameOf: (m) =>
            [topicOf(m.subject.slice(RETAINED.length))].find(
                (topic) => !header(m, 'Nmqtt-RFlags')?.startsWith('-') && contains(topic, params.search),
            ),
    });
    const list = new MessageList(
        (/** @type {StoredMessage & { name: string }} */ m) =>
            messageLine(`QoS ${(parseInt(header(m, 'Nmqtt-RFlags') ?? '0', 16) >> 1) & 3}`, m.time, m.name, m),
        (m) => payload(m, 'retained.bin'),
    );
    return panel(
        context,
        unlessMissing(load),
        (found) =>
            found === undefined
                ? unused()
                : [
                      valuesProgress(context, found),
                      found.rows.length > 0
                          ? list.draw(found.rows)
                          : params.search || !found.whole
                            ? noMatch(found)
                            : empty(
                                  'No retained messages',
                                  'The last message that a device has published to a topic with the retain flag will appear here.',
                              ),
                      valuesPager(params, found),
                  ],
        { partial },
    );
}

/**
 * Counts the messages that wait for a session: in its queue, or in the consumers of its subscriptions.
 * @type {(context: Context, queues: string | undefined, record: Config) => Promise<number>}
 */
async function queued({ js }, queues, record) {
    const replies = await Promise.allSettled([
        ...(record.queue && queues ? [js.request(`${queues}.info`, encode(record.queue))] : []),
        ...Object.values(record.cons ?? {}).map(async (c) => js.consumerInfo('$MQTT_msgs', token(c.durable_name))),
    ]);
    return replies.reduce((sum, reply) => {
        if (reply.status === 'rejected' && !hasCode(reply.reason, ERRORS.noConsumer)) throw reply.reason;
        return reply.status === 'fulfilled' ? sum + reply.value.num_pending + (reply.value.num_ack_pending ?? 0) : sum;
    }, 0);
}

/** @type {View} */
function sessions(context) {
    const { js, params } = context;
    const records = valuesLoader(context, '$MQTT_sess', {
        filter: () => '>',
        nameOf: (m) =>
            [parseObject(decode(m.data))?.id].find(
                (id) => typeof id === 'string' && id !== '' && contains(id, params.search),
            ),
    });
    const load = async (/** @type {boolean} */ forced) => {
        const found = await records(forced),
            messages = js.streamInfo('$MQTT_msgs');
        /** @type {unknown} */
        let failure;
        const failed = (/** @type {unknown} */ error) => void (failure = error);
        messages.catch(failed);
        // A sorted list can be long, and each count is a request.
        const rows = await mapSome(found.rows, async (m) => {
            const record = parseObject(decode(m.data)) ?? {};
            return {
                ...m,
                record,
                queued:
                    found.rows.length > COUNTED_MAX
                        ? undefined
                        : await messages
                              .then(({ state }) => queued(context, state.midge_queues?.address, record))
                              .catch(failed),
            };
        });
        return { ...found, rows, failure };
    };
    return panel(
        context,
        unlessMissing(load),
        (found) =>
            found === undefined
                ? unused()
                : [
                      found.failure !== undefined && explain(found.failure),
                      valuesProgress(context, found),
                      found.rows.length > 0
                          ? valuesTable(
                                params,
                                [
                                    ['Client ID', (s) => name(s.name, s.name)],
                                    [
                                        'Subscriptions',
                                        ({ record }) =>
                                            record.subs
                                                ? name(
                                                      h(
                                                          'code',
                                                          'plain',
                                                          Object.keys(record.subs).map(topicFilterOf).join(', '),
                                                      ),
                                                  )
                                                : undefined,
                                        'wide',
                                    ],
                                    [
                                        'Queued',
                                        (s) => (s.queued === undefined ? undefined : count(s.queued)),
                                        'n',
                                        (s) => s.queued,
                                    ],
                                    ['Last change', (s) => when(s.time), 'n', (s) => s.seq],
                                ],
                                found.rows,
                            )
                          : params.search || !found.whole
                            ? noMatch(found)
                            : empty(
                                  'No lasting sessions',
                                  'A device that asks the server to keep its session will appear here, also while it is away.',
                              ),
                      valuesPager(params, found),
                  ],
        { every: 5000, partial },
    );
}

/** @type {View} */
export function mqttView(context) {
    const showsSessions = context.params.tab === 'sessions';
    return [
        heading([], 'MQTT', undefined, searchField(context.params, 'Search', refresh)),
        tabs('Parts of MQTT', [
            ['Retained messages', address('mqtt'), !showsSessions],
            ['Sessions', address('mqtt', { tab: 'sessions' }), showsSessions],
        ]),
        card(showsSessions ? sessions(context) : retained(context)),
    ];
}
