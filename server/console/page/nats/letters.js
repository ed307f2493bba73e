// Finds the streams that have dead letters, and counts their letters. Both need message gets, so the results are kept
// for as long as the connection lasts, and the number of gets is bounded.
import { walk } from './browse.js';
import { mapSome } from './jetstream.js';
import { header } from './protocol.js';

/** @typedef {import('./jetstream.js').JetStream} JetStream */

const STREAMS_MAX = 200; // that one call reads
/** After this time, a stream without dead letters is read again. */
const VERDICT_MS = 300000;
const READ_MAX = 1000;
const READ_BYTES = 8 << 20;

/** @type {WeakMap<JetStream, Map<string, { version: string, value: Promise<any> }>>} */
const caches = new WeakMap();

/** @type {<T>(js: JetStream, key: string, version: string, read: () => Promise<T>) => Promise<T>} */
function cached(js, key, version, read) {
    const cache = caches.get(js) ?? new Map();
    caches.set(js, cache);
    if (cache.get(key)?.version !== version) {
        const value = read();
        value.catch(() => cache.delete(key));
        cache.set(key, { version, value });
    }
    return cache.get(key).value;
}

/** @type {(message: Message) => string | undefined} the stream and the consumer that a dead letter comes from */
function originOf(message) {
    const [stream, consumer] = ['Stream', 'Consumer'].map((part) => header(message, `Midge-Dead-Letter-${part}`));
    return stream && consumer ? `${stream} ${consumer}` : undefined;
}

/** @type {WeakMap<JetStream, Map<string, { at: number, hasLetters: boolean }>>} by a stream's name and creation time */
const verdicts = new WeakMap();

/**
 * Returns the streams whose oldest or newest message is a dead letter. That also finds the letters of a deleted consumer.
 * Many streams take turns over several calls. A stream that cannot be read is left out.
 * @type {(js: JetStream, infos: StreamInfo[]) => Promise<StreamInfo[]>}
 */
export async function letterStreams(js, infos) {
    const known = verdicts.get(js) ?? new Map();
    verdicts.set(js, known);
    /** @type {(info: StreamInfo) => string} */
    const keyOf = ({ config, created }) => `${config.name} ${created}`;
    /** @type {(info: StreamInfo) => number} */
    const readAt = (info) => known.get(keyOf(info))?.at ?? 0;
    const candidates = infos
        .filter(({ config, state }) => state.messages > 0 && !config.mirror && !config.sources?.length)
        .filter(({ config }) => !/^(KV_|OBJ_|\$MQTT_)/.test(config.name) && js.may(`STREAM.MSG.GET.${config.name}`))
        .filter(({ cluster }) => !cluster?.name || cluster.leader);
    const due = candidates
        .filter((info) => !known.get(keyOf(info))?.hasLetters && Date.now() - readAt(info) >= VERDICT_MS)
        .sort((a, b) => readAt(a) - readAt(b) || a.state.consumer_count - b.state.consumer_count);
    await mapSome(due.slice(0, STREAMS_MAX), async (info) => {
        const ends = await Promise.all(
            [{ seq: 1n, next_by_subj: '>' }, { last_by_subj: '>' }].map((query) =>
                js.message(info, query).catch(() => undefined),
            ),
        );
        known.set(keyOf(info), {
            at: Date.now(),
            hasLetters: ends.some((m) => m !== undefined && originOf(m) !== undefined),
        });
    });
    return candidates.filter((info) => known.get(keyOf(info))?.hasLetters);
}

/**
 * Counts the dead letters on a filter by "STREAM CONSUMER". Returns undefined if they are too many to read, or cannot be read.
 * @type {(js: JetStream, info: StreamInfo, filter: string, messages: number) => Promise<Map<string, number> | undefined>}
 */
export async function lettersByOrigin(js, info, filter, messages) {
    const { config, created, state } = info;
    if (messages === 0) return new Map();
    const isCheap = messages <= READ_MAX && (messages * state.bytes) / state.messages <= READ_BYTES;
    if (!isCheap || !js.may(`STREAM.MSG.GET.${config.name}`)) return undefined;
    return cached(js, `${config.name} ${filter}`, `${created} ${state.last_seq} ${state.messages}`, async () => {
        /** @type {Map<string, number>} */
        const counts = new Map();
        for await (const batch of walk(js, info, { filter })) {
            for (const origin of batch.messages.map(originOf))
                if (origin !== undefined) counts.set(origin, (counts.get(origin) ?? 0) + 1);
        }
        return counts;
    }).catch(() => undefined);
}
