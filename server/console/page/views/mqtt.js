// MQTT's retained messages and lasting sessions, read from the streams in which the server keeps them.
import { ERRORS, hasCode, mapSome, token } from '../nats/jetstream.js';
import { header } from '../nats/protocol.js';
import { decode, encode } from '../text/bytes.js';
import { parseObject } from '../text/json.js';
import { contains, matchesTopic } from '../text/match.js';
import { count } from '../text/units.js';
import { address } from '../ui/address.js';
import { h } from '../ui/dom.js';
import { messageBody, messageLine, MessageList, preview } from '../ui/message.js';
import { explain, panel, refresh } from '../ui/panel.js';
import { isRunning } from '../ui/search.js';
import { badge, card, empty, heading, name, notice, searchField, tabs, when } from '../ui/widgets.js';
import { noMatch, valuesLoader, valuesPager, valuesProgress, valuesTable } from './values.js';

/** A count of a list's queues that has taken long is repeated only after so many times its duration. */
const REST = 10;
const CONNECTIONS = '$SYS.REQ.ACCOUNT.PING.CONNZ';
const CONNECTIONS_PAGE = 1000;
const CONNECTIONS_MAX = 20000; // of each server
const SESSIONS = '$MQTT_sess';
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

/** The headers that hold the properties of MQTT 5 (runtime/mqtt/format/properties.h), and their names for the user. */
const PROPERTIES = new Map([
    ['Nmqtt-Content-Type', 'Content-Type'],
    ['Nmqtt-Content-Type64', 'Content type (base64)'],
    ['Nmqtt-Reply', 'Response subject'],
    ['Nmqtt-Correlation', 'Correlation data (base64)'],
    ['Nmqtt-Format', 'Payload format'],
    ['Nmqtt-Expires', 'Expires (Unix time in ms)'],
    ['Nmqtt-Property', 'User property (base64)'],
]);

/** @type {(message: Message) => Fields} */
const propertiesOf = ({ headers }) =>
    headers
        .filter(([key]) => PROPERTIES.has(key) || !/^(Nmqtt|Nats)-/.test(key))
        .map(([key, value]) => [PROPERTIES.get(key) ?? key, value]);

/** @type {(text: string, search?: string) => boolean} A search is a part of the text, or a topic filter. */
const isFound = (text, search = '') => contains(text, search) || matchesTopic(text, search);

/** @type {View} */
function retained(context) {
    const { params } = context;
    const load = valuesLoader(context, '$MQTT_rmsgs', {
        filter: () => '>',
        exactly: () =>
            /^[\w-]+(\/[\w-]+)*$/
                .exec(params.search?.trim() ?? '')?.[0]
                .replaceAll('/', '.')
                .replace(/^/, () => RETAINED),
        nameOf: (m) =>
            [topicOf(m.subject.slice(RETAINED.length))].find(
                (topic) => !header(m, 'Nmqtt-RFlags')?.startsWith('-') && isFound(topic, params.search),
            ),
    });
    const list = new MessageList(
        (/** @type {StoredMessage & { name: string }} */ m) =>
            messageLine(`QoS ${(parseInt(header(m, 'Nmqtt-RFlags') ?? '0', 16) >> 1) & 3}`, m.time, m.name, m),
        (m) => messageBody({ subject: 'retained.bin', data: m.data, headers: propertiesOf(m) }),
    );
    /** @type {{ search?: string, found: Awaited<ReturnType<typeof load>> } | undefined} */
    let shown;
    // The list holds still while the user reads a message, which the device's next one would replace.
    const loadUnlessRead = async (/** @type {boolean} */ forced) => {
        if (shown !== undefined && shown.search === params.search && list.isOpen && !isRunning(shown.found)) {
            const { info, rows } = shown.found;
            const notes = await mapSome(
                rows.filter((m) => list.hasOpened(m)),
                async (m) => {
                    const last = await context.js.message(info, { last_by_subj: m.subject });
                    return (
                        last?.seq !== m.seq &&
                        notice(
                            'warning',
                            m.name,
                            last?.data.length ? [' has a newer value: ', preview(last)] : ' is no longer retained.',
                        )
                    );
                },
            );
            return { ...shown.found, notes: [notes, h('p', 'soft', 'This list holds still while a message is open.')] };
        }
        shown = { search: params.search, found: await load(forced) };
        return { ...shown.found, notes: undefined };
    };
    return panel(
        context,
        unlessMissing(loadUnlessRead),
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
                      found.notes && h('div', 'stack pinned', found.notes),
                      valuesPager(params, found),
                  ],
        { partial },
    );
}

/** @param {string} id Returns the last token of the subject of a client's session record (runtime/mqtt/session/record.c). */
async function hashOf(id) {
    const alphabet = '0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz';
    const digest = new Uint8Array(await crypto.subtle.digest('SHA-256', encode(id)), 0, 8);
    return Array.from(digest, (byte) => alphabet[byte % alphabet.length]).join('');
}

/**
 * Returns the consumers of a session's shared subscriptions. The memberships of the record on PREFIX.HASH are on
 * PREFIX.$share.CONSUMER.HASH.
 * @type {(context: Context, subject: string, record: Config) => Promise<string[]>}
 */
async function sharedConsumers({ js }, subject, record) {
    if (!Object.keys(record.subs ?? {}).some((filter) => filter.startsWith('$share.'))) return [];
    const { state } = await js.streamInfo(SESSIONS, { subjects_filter: subject.replace(/[^.]+$/, '$$share.*.$&') });
    return Object.keys(state.subjects ?? {}).map((membership) => membership.split('.').at(-2) ?? '');
}

/** @typedef {{ messages: number, isAtMost?: boolean }} Queued With `isAtMost`, expired messages may be counted. */

/** @type {(error: unknown) => Queued} */
function noneIfMissing(error) {
    if (!hasCode(error, ERRORS.noConsumer)) throw error;
    return { messages: 0 };
}

/** @type {(context: Context, queues: string | undefined, consumer: string) => Promise<Queued>} */
async function queuedInConsumer({ js }, queues, consumer) {
    const { num_pending: pending, num_ack_pending: sent } = await js.consumerInfo('$MQTT_msgs', token(consumer));
    if (pending === 0 || queues === undefined) return { messages: pending + sent };
    return js.request(`${queues}.unexpired`, encode(consumer)).then(
        (reply) => ({ messages: reply.num_pending + sent }),
        () => ({ messages: pending + sent, isAtMost: true }),
    );
}

/**
 * Counts the messages that wait for a session: in its queue, and in the consumers of its subscriptions and groups.
 * `groups` keeps the counts of consumers, which many sessions can share.
 * @type {(context: Context, queues: string | undefined, subject: string, record: Config, groups: Map<string, Promise<Queued>>) => Promise<Queued>}
 */
async function queued(context, queues, subject, record, groups) {
    const consumers = [
        ...Object.values(record.cons ?? {}).map((c) => c.durable_name),
        ...(await sharedConsumers(context, subject, record)),
    ];
    /** @type {Promise<Queued>[]} */
    const counts = consumers.map((consumer) => {
        const counted = groups.get(consumer) ?? queuedInConsumer(context, queues, consumer).catch(noneIfMissing);
        groups.set(consumer, counted);
        return counted;
    });
    if (record.queue && queues)
        counts.push(
            context.js
                .request(`${queues}.info`, encode(record.queue))
                .then((reply) => ({ messages: reply.num_pending, isAtMost: reply.at_most }), noneIfMissing),
        );
    const parts = await Promise.all(counts);
    return {
        messages: parts.reduce((sum, { messages }) => sum + messages, 0),
        isAtMost: parts.some((part) => part.isAtMost),
    };
}

/**
 * Returns the IDs of the connected MQTT clients, or undefined if the user may not list connections or they are too many.
 * @type {(context: Context) => Promise<Set<string> | undefined>}
 */
async function connectedClients({ nc, js }) {
    const ids = new Set();
    for (let offset = 0; js.isLocal && nc.may(CONNECTIONS); offset += CONNECTIONS_PAGE) {
        const replies = await nc.gather(CONNECTIONS, encode(`{"offset":${offset},"limit":${CONNECTIONS_PAGE}}`));
        const pages = replies.map(({ data }) => parseObject(decode(data))?.data);
        if (pages.some((page) => page === undefined || page.total > CONNECTIONS_MAX)) break;
        pages.flatMap((page) => page.connections ?? []).forEach((c) => ids.add(c.mqtt_client));
        if (pages.every((page) => page.total <= offset + CONNECTIONS_PAGE)) return ids;
    }
    return undefined;
}

/** @type {(connected: Set<string> | undefined, id: string) => Child} */
const presence = (connected, id) =>
    connected &&
    (connected.has(id)
        ? badge('connected', 'good')
        : badge('offline', 'note', 'No server that has replied has its connection.'));

/** @type {View} */
function sessions(context) {
    const { nc, js, params } = context,
        domain = js.isLocal && nc.info.domain ? `${nc.info.domain}.` : '';
    const records = valuesLoader(context, SESSIONS, {
        filter: () => '>',
        exactly: async () => `$MQTT.sess.${domain}${await hashOf(params.search?.trim() ?? '')}`,
        nameOf(m) {
            const { id } = parseObject(decode(m.data)) ?? {};
            return typeof id === 'string' && id !== '' && isFound(id, params.search) ? id : undefined;
        },
    });
    /** @type {Map<string, Queued | undefined>} by the record's subject */
    let counts = new Map();
    /** @type {Set<string> | undefined} */
    let connected;
    let restsUntil = 0;
    const load = async (/** @type {boolean} */ forced) => {
        const found = await records(forced),
            messages = js.streamInfo('$MQTT_msgs'),
            began = Date.now();
        /** @type {unknown} */
        let failure;
        const failed = (/** @type {unknown} */ error) => void (failure = error);
        messages.catch(failed);
        const known = began < restsUntil ? counts : new Map(),
            groups = new Map();
        const rows = await mapSome(found.rows, async (m) => {
            const record = parseObject(decode(m.data)) ?? {};
            /** @type {Queued | undefined} */
            const waiting =
                known.get(m.subject) ??
                (await messages
                    .then(({ state }) => queued(context, state.midge_queues?.address, m.subject, record, groups))
                    .catch(failed));
            return { ...m, record, queued: waiting };
        });
        counts = new Map(rows.map((row) => [row.subject, row.queued]));
        if (known.size === 0) {
            connected = await connectedClients(context).catch(() => undefined);
            restsUntil = began + REST * (Date.now() - began);
        }
        return { ...found, rows, connected, failure };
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
                                        (s) =>
                                            s.queued &&
                                            `${s.queued.isAtMost ? 'up to ' : ''}${count(s.queued.messages)}`,
                                        'n',
                                        (s) => s.queued?.messages,
                                    ],
                                    ['Device', (s) => presence(found.connected, s.name), 'state'],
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
                      found.rows.length > 0 && h('p', 'soft', 'Queued includes what waits for a shared subscription.'),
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
