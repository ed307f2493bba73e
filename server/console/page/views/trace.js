// Shows where a message would go, and why not.
import { includes } from '../nats/rights.js';
import { filtersOf, isImport, mayBlameTraceHeaders, trace } from '../nats/trace.js';
import { h } from '../ui/dom.js';
import { facts, notice } from '../ui/widgets.js';

const SHOWN_MAX = 50;
const PEERS = { 1: 'Route', 2: 'Gateway', 4: 'Leaf connection' };

/** @typedef {[label: string, value: string]} Fact */

/** @type {(before: string, value: unknown) => string} */
const part = (before, value) => (value === undefined || value === '' ? '' : `${before}${value}`);

/** @type {(event: Config) => Fact} */
function describeEvent(e) {
    const peer = PEERS[/** @type {keyof typeof PEERS} */ (Number(e.kind))],
        error = part('. ', e.error);
    if (e.type === 'in')
        return peer
            ? ['From', `${e.name ?? 'another server'}${error}`]
            : ['Permission', `${e.error ? 'refused' : 'allowed'}${part(': ', e.midge_rule)}`];
    if (e.type === 'sm') return ['Mapping', e.to ? `the subject becomes ${e.to}` : 'it drops the message'];
    if (isImport(e))
        return [
            e.type === 'si' ? 'Service import' : 'Stream export',
            e.acc ? `to account ${e.acc} as ${e.to}` : 'to another account',
        ];
    if (e.type === 'midge_server') return ['Receiver', 'the server itself'];
    if (e.type === 'js' && mayBlameTraceHeaders(e))
        return ['Stream', `${e.stream}. With the headers of the trace, the message exceeds its max_msg_size`];
    if (e.type === 'js')
        return [
            'Stream',
            `${e.stream ?? 'a stream'}${e.nointerest ? '. It drops the message, which no consumer needs' : ''}${error}`,
        ];
    if (peer) return [peer, `to ${e.name ?? 'another server, which has interest'}${error}`];
    const who = e.cid === undefined ? 'a client' : `${e.sub} of connection ${e.cid}${part(' named ', e.name)}`;
    return [
        e.midge_mqtt ? 'MQTT subscriber' : 'Subscriber',
        `${who}${part(' in account ', e.acc)}${part(', chosen from the queue group ', e.queue)}${error}`,
    ];
}

/** @type {(consumer: Config, subject: string) => Fact} */
function describeConsumer(c, subject) {
    const filters = filtersOf(c.config),
        most = Number(c.config.max_ack_pending);
    if (!filters.some((filter) => includes(filter, subject)))
        return ['Not for consumer', `${c.name}, whose filter is ${filters.join(', ')}`];
    const isIdle = c.config.deliver_subject ? !c.push_bound : Number(c.num_waiting) + Number(c.num_ack_pending) === 0;
    const remarks = [
        `${c.name}; not delivered yet: ${c.num_pending}, without an ack: ${c.num_ack_pending}`,
        c.paused && 'It is paused',
        isIdle && 'No worker is reading it now',
        most > 0 && Number(c.num_ack_pending) >= most && 'It has reached max_ack_pending',
        c.midge_missed && `A limit has removed ${c.midge_missed} messages before it had finished them`,
        ...(c.midge_problems ?? []).map((/** @type {Config} */ problem) => `It ${problem.text}`),
    ];
    return ['Consumer', remarks.filter(Boolean).join('. ')];
}

/** @type {(stream: import('../nats/trace.js').Trace['streams'][0]) => Fact[]} */
function describeStream({ info: { config, state }, subject, consumers }) {
    const described = (consumers ?? []).map((c) => describeConsumer(c, subject)).sort(([a], [b]) => a.localeCompare(b));
    const isFull = Number(config.max_msgs) > 0 && Number(state.messages) >= Number(config.max_msgs);
    const lacksConsumer = consumers?.length !== 0 || config.retention !== 'limits';
    const warnings = [
        config.sealed && 'It is sealed, so it refuses all messages',
        isFull &&
            `It has reached max_msgs, so ${config.discard === 'new' ? 'it refuses messages that need more room' : 'each new message removes the oldest'}`,
        consumers === undefined && 'This user may not list its consumers',
        consumers && lacksConsumer && described[0]?.[0] !== 'Consumer' && `No consumer matches ${subject}`,
    ];
    return [
        ['Retention', config.retention],
        ...warnings.filter(Boolean).map((text) => /** @type {Fact} */ (['Warning', text])),
        ...described,
    ];
}

/** @type {(title: string, list: Fact[]) => Child} */
const section = (title, list) => [
    h('b', '', title),
    facts(list.length > SHOWN_MAX ? [...list.slice(0, SHOWN_MAX), ['More', `${list.length - SHOWN_MAX}`]] : list),
];

/** @type {(result: import('../nats/trace.js').Trace, subject: string) => string[]} */
function notesOn({ servers, mapped, outcome, omitted }, subject) {
    const events = servers.flatMap((server) => server.events),
        imports = events.filter(isImport),
        isLost = outcome === 'not_taken' && mapped !== '' && !events.some(({ type, error }) => type === 'js' || error);
    return [
        omitted > 0 &&
            `The trace has left out ${omitted} bytes of the payload, so that its own headers fit into max_payload.`,
        imports.some((e) => !e.midge_followed) &&
            'The trace goes on in another account only where its import or export has allow_trace.',
        isLost && imports.length > 0 && 'The message reaches the other account, but nothing takes it there.',
        isLost &&
            imports.length === 0 &&
            'A trace shows a stream export only while the importing account has a matching subscriber. A receiver in ' +
                "another account needs an export and an import, and must subscribe to the subject that the import's " +
                `prefix or "to" makes of ${subject}.`,
        events[0].midge_anonymous &&
            'This user may not publish to its inbox, so receivers are not named and other servers are not followed.',
    ].filter(Boolean);
}

/**
 * Traces the message, shows the result in `box`, and returns a report.
 * @type {(context: Context, message: Message, box: HTMLElement) => Promise<string>}
 */
export async function showTrace(context, message, box) {
    const result = await trace(context, message),
        { servers, silent, refusal, outcome, streams, nearest } = result,
        subject = result.mapped || message.subject,
        events = servers.flatMap((server) => server.events);
    // Each receiver is known, and all are subscribers.
    const isUnstored =
        outcome === 'taken' &&
        silent === 0 &&
        events.every((e) => ['in', 'sm', 'eg'].includes(e.type) && (e.type !== 'eg' || Number(e.kind) === 0 || e.hop));
    box.append(
        h(
            'div',
            'stack trace',
            refusal && notice('warning', refusal),
            outcome === 'not_taken' && notice('warning', `Nothing takes a message on ${subject}.`),
            outcome === 'unknown' && notice('warning', 'This trace cannot tell whether the message is taken.'),
            isUnstored &&
                notice(
                    nearest.length > 0 ? 'warning' : 'note',
                    'No stream stores this message. Only subscribers get it.',
                ),
            events.some((e) => e.midge_random_mapping) &&
                notice(
                    'warning',
                    'A mapping chooses the subject of each message at random, so the next one can go elsewhere.',
                ),
            silent > 0 && notice('warning', `Servers that have sent no trace in time: ${silent}`),
            servers.map((s) => section(`Server ${s.server?.name}`, s.events.map(describeEvent))),
            streams.map((stream) => section(`Stream ${stream.info.config.name}`, describeStream(stream))),
            nearest.length > 0 &&
                section(
                    'Similar subjects that something takes',
                    nearest.map((near) => [near.subject, near.taker]),
                ),
            notesOn(result, subject).map((text) => h('p', 'soft', text)),
        ),
    );
    return 'Traced, and not delivered';
}
