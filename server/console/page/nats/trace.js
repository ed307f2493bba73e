// Traces a message without delivering it, and finds the streams, consumers and similar subjects, as `midge trace` does.
import { decode, encode, randomToken } from '../text/bytes.js';
import { parseObject } from '../text/json.js';
import { includes } from './rights.js';

const TIMEOUT_MS = 5000;
const NEAREST = 3;
const TYPOS_CLOSE = 2;
const COMPARED_MAX = 256;
/** @type {Trace['outcome'][]} The first that a receiver has is the message's. */
const OUTCOMES = ['taken', 'unknown'];

/** @typedef {{ outcome: Trace['outcome'], why?: string }} Verdict what one event says */

/**
 * @typedef {object} Trace
 * @property {Config[]} servers the trace of each server, the publisher's first
 * @property {number} silent the servers that have got the message, and have sent no trace
 * @property {string} mapped the subject after the account's mappings
 * @property {string | undefined} refusal by the permissions or by a stream
 * @property {'taken' | 'refused' | 'not_taken' | 'unknown'} outcome
 * @property {number} omitted bytes of the payload that have made room for the headers of the trace
 * @property {{ info: Config, subject: string, consumers?: Config[] }[]} streams `consumers` is absent if it is denied.
 * @property {{ subject: string, taker: string }[]} nearest
 */

/** @type {(servers: Config[]) => Config[]} */
const eventsOf = (servers) => servers.flatMap((server) => server.events ?? []);

/** @type {(event: Config) => boolean} whether another server sends its own trace */
const isFollowed = ({ type, hop, error }) => type === 'eg' && hop !== undefined && !error;

/** @type {(event: Config) => boolean} */
export const isImport = ({ type }) => type === 'si' || type === 'se';

/** @type {(event: Config) => boolean} A Go server counts the headers of the trace against max_msg_size. */
export const mayBlameTraceHeaders = (e) => !e.midge_checked && e.error === 'maximum payload exceeded';

/**
 * The receivers in a followed account or server have their own events. Otherwise a stream export shows that a
 * subscriber matches there, while a service import appears also without a responder.
 * @type {(event: Config) => Verdict}
 */
function judge(e) {
    if (e.error || e.midge_followed || isFollowed(e)) return { outcome: 'not_taken' };
    if (e.type === 'si' || (e.type === 'eg' && Number(e.kind) !== 0)) return { outcome: 'unknown' };
    return { outcome: ['eg', 'se', 'midge_server'].includes(e.type) ? 'taken' : 'not_taken' };
}

/** @type {(config: Config) => string[]} */
export const filtersOf = (config) => config.filter_subjects ?? [config.filter_subject || '>'];

/** @type {(headers: Fields) => number} */
const sizeOfHeaders = (headers) =>
    headers.length === 0
        ? 0
        : encode(`NATS/1.0\r\n${headers.map(([name, value]) => `${name}: ${value}\r\n`).join('')}\r\n`).length;

/** @type {(context: Context, message: Message) => Promise<{ servers: Config[], omitted: number }>} */
async function collect({ nc }, { subject, headers, data }) {
    const [major, minor] = `${nc.info.version}`.split('.').map(Number);
    if (major < 2 || (major === 2 && minor < 11)) throw new Error('Traces need a server of version 2.11 or later.');
    const dest = `${nc.inbox}.trace.${randomToken()}`,
        { promise, resolve, reject } = Promise.withResolvers();
    /** @type {Config[]} */
    const servers = [];
    const unsubscribe = nc.subscribe({
        subject: dest,
        onError: reject,
        onMessage(_, read) {
            const server = parseObject(decode(read().data));
            if (!Array.isArray(server?.events)) return;
            if (Number(server.events[0]?.kind) === 0) servers.unshift(server);
            else servers.push(server);
            if (
                Number(servers[0].events[0]?.kind) === 0 &&
                servers.length > eventsOf(servers).filter(isFollowed).length
            )
                resolve(undefined);
        },
    });
    /** @type {Fields} */
    const all = [['Nats-Trace-Dest', dest], ['Nats-Trace-Only', 'true'], ['Midge-Trace-Explain', 'true'], ...headers];
    const most = nc.info.max_payload > 0 ? nc.info.max_payload : Infinity,
        size = sizeOfHeaders(headers) + data.length,
        body = data.subarray(0, Math.max(0, most - sizeOfHeaders(all)));
    const timer = setTimeout(resolve, TIMEOUT_MS);
    try {
        if (size > most) throw new Error(`The message has ${size} bytes, and the server allows ${most}.`);
        // The Go server sends the trace of a refused message too.
        const sent = nc.publish({ subject, headers: all, data: body }).catch((error) => {
            if (servers.length === 0) throw error;
        });
        await Promise.all([sent, promise]);
    } finally {
        clearTimeout(timer);
        unsubscribe();
    }
    if (servers.length === 0)
        throw new Error(`The server has sent no trace. This user may need the right to publish to ${dest}.`);
    return { servers, omitted: data.length - body.length };
}

/** @type {(context: Context, endpoint: string, body?: Config) => Promise<Config | undefined>} What is denied is left out. */
const optional = async ({ js }, endpoint, body = {}) =>
    js.may(endpoint) ? js.call(endpoint, body).catch(() => undefined) : undefined;

/** @type {(context: Context, endpoint: string, member: string) => Promise<Config[] | undefined>} */
async function optionalList(context, endpoint, member) {
    const all = [];
    for (let offset = 0, total = 1; offset < total;) {
        const page = await optional(context, endpoint, { offset });
        if (!(Number(page?.limit) > 0)) return offset === 0 ? undefined : all;
        all.push(...(page?.[member] ?? []));
        offset += Number(page?.limit);
        total = Number(page?.total);
    }
    return all;
}

/** @type {(context: Context, subject: string, events: Config[]) => Promise<Trace['streams']>} */
async function findStreams(context, subject, events) {
    const streams = [];
    for (const name of (await optional(context, 'STREAM.NAMES', { subject }))?.streams ?? []) {
        const info = await optional(context, `STREAM.INFO.${name}`);
        if (info)
            streams.push({
                info,
                subject: events.find((e) => e.type === 'js' && e.stream === name)?.subject ?? subject,
                consumers: await optionalList(context, `CONSUMER.LIST.${name}`, 'consumers'),
            });
    }
    return streams;
}

/** @type {(pattern: string, subject: string) => number} The pattern's wildcards take the subject's tokens. */
function typosBetween(pattern, subject) {
    const tokens = subject.split('.');
    const like = pattern
        .split('.')
        .map((token, i) =>
            i >= tokens.length ? token : token === '>' ? tokens.slice(i).join('.') : token === '*' ? tokens[i] : token,
        )
        .join('.');
    const [a, b] = [like, subject].map((text) => [...text.slice(0, COMPARED_MAX)]);
    let row = Array.from({ length: b.length + 1 }, (_, k) => k);
    for (const [i, letter] of a.entries()) {
        const next = [i + 1];
        for (const [k, other] of b.entries())
            next.push(Math.min(next[k] + 1, row[k + 1] + 1, row[k] + Number(letter !== other)));
        row = next;
    }
    return row[b.length];
}

/** @type {(context: Context, subject: string, streams: Trace['streams'], most: number) => Promise<Trace['nearest']>} */
async function findNearest(context, subject, streams, most) {
    const { nc } = context,
        connz = '$SYS.REQ.ACCOUNT.PING.CONNZ';
    /** @type {Map<string, string>} */
    const takers = new Map();
    /** @type {(patterns: string[] | undefined, taker: string) => void} */
    const offer = (patterns, taker) =>
        patterns?.forEach((pattern) => takers.has(pattern) || takers.set(pattern, taker));
    for (const consumer of streams.flatMap((s) => s.consumers ?? []))
        offer(filtersOf(consumer.config), `consumer ${consumer.name}`);
    for (const { config } of (await optionalList(context, 'STREAM.LIST', 'streams')) ?? [])
        offer(config.subjects, `stream ${config.name}`);
    for (const reply of nc.may(connz) ? await nc.gather(connz, encode('{"subscriptions":true}')).catch(() => []) : [])
        for (const c of parseObject(decode(reply.data))?.data?.connections ?? [])
            offer(c.subscriptions_list, `subscriber ${c.mqtt_client ?? c.name ?? c.cid}`);
    return [...takers]
        .filter(([pattern]) => !includes(pattern, subject) && (!/^[$_]/.test(pattern) || pattern[0] === subject[0]))
        .map(([pattern, taker]) => ({ subject: pattern, taker, typos: typosBetween(pattern, subject) }))
        .filter(({ subject: pattern, typos }) => typos <= Math.min(most, pattern.replace(/[.*>]/g, '').length / 2))
        .sort((a, b) => a.typos - b.typos)
        .slice(0, NEAREST);
}

/** @type {(info: Config, size: number) => string | undefined} why the stream is certain to refuse a message */
function findRefusal({ config, state }, size) {
    const most = Number(config.max_msgs);
    if (config.sealed) return 'it is sealed';
    if (Number(config.max_msg_size) > 0 && size > Number(config.max_msg_size))
        return `the message exceeds max_msg_size (${config.max_msg_size} bytes)`;
    // A message that replaces another, or that no consumer needs, takes no room.
    const needsRoom = !(Number(config.max_msgs_per_subject) > 0) && config.retention !== 'interest';
    return config.discard === 'new' && most > 0 && Number(state.messages) >= most && needsRoom
        ? `it has reached max_msgs (${most})`
        : undefined;
}

/** @type {(config: Config) => boolean} */
const hasRoom = (c) =>
    c.discard !== 'new' || !(Number(c.max_msgs) > 0 || Number(c.max_bytes) > 0 || c.discard_new_per_subject);

/**
 * An anonymous trace does not ask a stream, and a Go server does not check its room. So only the stream's info can
 * settle those.
 * @type {(event: Config, info: Config | undefined, size: number, omitted: number) => Verdict}
 */
function judgeStream(e, info, size, omitted) {
    const isExact = e.midge_checked && omitted === 0;
    const why = (!mayBlameTraceHeaders(e) && e.error) || (!isExact && info && findRefusal(info, size));
    if (why) return { outcome: 'refused', why: `Stream ${e.stream ?? info?.config.name} refuses the message: ${why}` };
    if (!isExact && (mayBlameTraceHeaders(e) || !info || !hasRoom(info.config))) return { outcome: 'unknown' };
    return { outcome: e.nointerest ? 'not_taken' : 'taken' };
}

/** @type {(context: Context, message: Message) => Promise<Trace>} */
export async function trace(context, message) {
    const { servers, omitted } = await collect(context, message),
        events = eventsOf(servers),
        [ingress, next] = servers[0].events;
    const mapped = next?.type === 'sm' ? (next.to ?? '') : message.subject,
        goesOn = !ingress.error && mapped !== '',
        hasImport = events.some(isImport),
        size = sizeOfHeaders(message.headers) + message.data.length;
    const streams = goesOn ? await findStreams(context, mapped, events) : [];
    const hasConsumer = streams.some((s) =>
        s.consumers?.some((c) => filtersOf(c.config).some((f) => includes(f, s.subject))),
    );
    /** @type {(event: Config) => Config | undefined} An anonymous event names no stream, but only one takes a subject. */
    const infoOf = (e) => streams.find(({ info }) => (e.stream ? info.config.name === e.stream : !hasImport))?.info;
    const verdicts = events.map((e) => (e.type === 'js' ? judgeStream(e, infoOf(e), size, omitted) : judge(e)));
    const refusal = ingress.error ?? verdicts.find(({ why }) => why)?.why;
    const outcome = refusal ? 'refused' : (OUTCOMES.find((o) => verdicts.some((v) => v.outcome === o)) ?? 'not_taken');
    const most = TYPOS_CLOSE + (outcome === 'not_taken' && !hasImport ? mapped.length / 2 : 0),
        mayBeTypo = goesOn && !hasConsumer && !events.some(({ type }) => type === 'midge_server');
    return {
        servers,
        silent: 1 + events.filter(isFollowed).length - servers.length,
        mapped,
        refusal,
        outcome,
        omitted,
        streams,
        nearest: mayBeTypo ? await findNearest(context, mapped, streams, most) : [],
    };
}
