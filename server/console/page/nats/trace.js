// Traces a message without delivering it, and finds the streams, consumers and similar subjects, as `midge trace` does.
import { decode, encode, randomToken } from '../text/bytes.js';
import { parseObject } from '../text/json.js';
import { includes } from './rights.js';

const TIMEOUT_MS = 5000;
const NEAREST = 3;
const TYPOS_CLOSE = 2;
const COMPARED_MAX = 256;

/**
 * @typedef {object} Trace
 * @property {Config[]} servers the trace of each server, the publisher's first
 * @property {number} silent the servers that have got the message, and have sent no trace
 * @property {string} mapped the subject after the account's mappings
 * @property {string | undefined} refusal
 * @property {boolean} isTaken
 * @property {{ info: Config, subject: string, consumers?: Config[] }[]} streams `consumers` is absent if it is denied.
 * @property {{ subject: string, taker: string }[]} nearest
 */

/** @type {(servers: Config[]) => Config[]} */
const eventsOf = (servers) => servers.flatMap((server) => server.events ?? []);

/** @type {(event: Config) => boolean} whether another server sends its own trace */
const isFollowed = ({ type, hop, error }) => type === 'eg' && hop !== undefined && !error;

/** @type {(event: Config) => boolean} */
const takes = (e) => ['eg', 'js', 'si', 'se'].includes(e.type) && !e.error && !e.nointerest && !isFollowed(e);

/** @type {(config: Config) => string[]} */
export const filtersOf = (config) => config.filter_subjects ?? [config.filter_subject || '>'];

/** @type {(context: Context, message: Message) => Promise<Config[]>} */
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
    const timer = setTimeout(resolve, TIMEOUT_MS);
    try {
        /** @type {Fields} */
        const own = [
            ['Nats-Trace-Dest', dest],
            ['Nats-Trace-Only', 'true'],
            ['Midge-Trace-Explain', 'true'],
        ];
        // The Go server sends the trace of a refused message too.
        const sent = nc.publish({ subject, headers: [...own, ...headers], data }).catch((error) => {
            if (servers.length === 0) throw error;
        });
        await Promise.all([sent, promise]);
    } finally {
        clearTimeout(timer);
        unsubscribe();
    }
    if (servers.length === 0)
        throw new Error(`The server has sent no trace. This user may need the right to publish to ${dest}.`);
    return servers;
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
        .filter(({ typos }) => typos <= most)
        .sort((a, b) => a.typos - b.typos)
        .slice(0, NEAREST);
}

/** @type {(context: Context, message: Message) => Promise<Trace>} */
export async function trace(context, message) {
    const servers = await collect(context, message),
        events = eventsOf(servers),
        [ingress, next] = servers[0].events;
    const mapped = next?.type === 'sm' ? (next.to ?? '') : message.subject,
        goesOn = !ingress.error && mapped !== '',
        isTaken = events.some(takes);
    const streams = goesOn ? await findStreams(context, mapped, events) : [];
    const hasConsumer = streams.some((s) =>
        s.consumers?.some((c) => filtersOf(c.config).some((f) => includes(f, s.subject))),
    );
    const most = TYPOS_CLOSE + (isTaken ? 0 : mapped.length / 2);
    return {
        servers,
        silent: 1 + events.filter(isFollowed).length - servers.length,
        mapped,
        refusal: ingress.error,
        isTaken,
        streams,
        nearest: goesOn && !hasConsumer ? await findNearest(context, mapped, streams, most) : [],
    };
}
