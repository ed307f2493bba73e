// Walks over the messages of a stream by message gets. No consumer is created, so browsing also works on a work queue,
// needs only the right to read, and never changes what is delivered or kept.
import { NoReplyError } from './connection.js';

/** @typedef {import('./jetstream.js').JetStream} JetStream */
/** @typedef {AsyncGenerator<{ messages: StoredMessage[], done: number }>} Walk `done` grows from 0 to 1 */

const LANES_FIRST = 32;
const LANES_MAX = 1024;
const IN_FLIGHT_BYTES = 4 << 20;
const LANE_MESSAGES = 16;
const WINDOW_BYTES = 32 << 20;

/** What a transfer has in flight at first. */
export const PACE_FIRST_BYTES = 128 << 10;

/**
 * Returns the bytes for the next round of a transfer. A round should take about a second, because the page's other
 * requests wait behind it.
 * @type {(bytes: number, began: number) => number}
 */
export function paced(bytes, began) {
    const ms = performance.now() - began;
    return Math.min(IN_FLIGHT_BYTES, Math.max(PACE_FIRST_BYTES, bytes * Math.min(2, 1000 / ms)));
}

/** @type {(a: bigint, b: bigint) => bigint} */
const max = (a, b) => (a > b ? a : b);
/** @type {(a: bigint, b: bigint) => bigint} */
const min = (a, b) => (a < b ? a : b);

/**
 * Returns the matches from `low` to `high` in order, or undefined if they are too many for this stride.
 *
 * A get returns the first match at or after a sequence. The range is cut into lanes of `stride` sequences, and each
 * round trip has one get for each lane that is not finished.
 * @type {(js: JetStream, stream: StreamInfo, filter: string, low: bigint, high: bigint, stride: bigint) =>
 *     Promise<StoredMessage[] | undefined>}
 */
async function readWindow(js, stream, filter, low, high, stride) {
    /** @type {{ next: bigint, last: bigint, found: StoredMessage[] }[]} */
    const lanes = [];
    for (let next = low; next <= high; next += stride)
        lanes.push({ next, last: min(high, next + stride - 1n), found: [] });
    for (let open = lanes, round = 0, bytes = 0; open.length > 0; round++) {
        // A lane that has hardly advanced after a few rounds will not finish in time.
        const lags = round === 4 && open.some(({ next, last }) => 16n * (last - next) > 15n * stride);
        if (lags || round > LANE_MESSAGES || bytes > WINDOW_BYTES) return undefined;
        const replies = await js.nextMessages(
            stream,
            filter,
            open.map(({ next }) => next),
        );
        open = open.filter((lane, i) => {
            const message = replies[i];
            if (message === undefined || message.seq > lane.last) return false;
            lane.found.push(message);
            lane.next = message.seq + 1n;
            bytes += message.data.length;
            return lane.next <= lane.last;
        });
    }
    return lanes.flatMap(({ found }) => found);
}

/**
 * Yields the messages from `low` to `high` that match the filter, in batches. The stride grows where few sequences
 * match, so the cost depends on the matches and not on the range. A message that is replaced during the walk can be
 * missed at both of its sequences, so a reader of keys or records goes on with `catchUp`.
 * @param {JetStream} js
 * @param {StreamInfo} stream
 * @param {{ filter?: string, low?: bigint, high?: bigint, newestFirst?: boolean, chunk?: number }} range
 *     With `chunk`, the messages have that size, and are read at the pace of the link.
 * @returns {Walk}
 */
export async function* walk(js, stream, { filter = '>', low = 1n, high, newestFirst = false, chunk }) {
    const { state } = stream;
    const end = filter === '>' ? BigInt(state.last_seq) : (await js.message(stream, { last_by_subj: filter }))?.seq;
    low = max(max(low, 1n), BigInt(state.first_seq));
    high = min(high ?? BigInt(state.last_seq), end ?? 0n);
    const all = Number(high - low + 1n);
    let largest = chunk ?? 1 + state.bytes / Math.max(1, state.messages),
        room = chunk ? PACE_FIRST_BYTES : IN_FLIGHT_BYTES;
    for (let wanted = LANES_FIRST, stride = 1n; low <= high;) {
        const lanes = Math.min(wanted, Math.ceil(room / largest)),
            began = performance.now(),
            span = BigInt(lanes) * stride - 1n;
        /** @type {bigint[]} */
        const [from, to] = newestFirst ? [max(low, high - span), high] : [low, min(high, low + span)];
        let messages;
        try {
            messages = await readWindow(js, stream, filter, from, to, stride);
        } catch (error) {
            // Unexpectedly large messages may have been too much for the link, or the server has restarted.
            if (!(error instanceof NoReplyError) || wanted <= LANES_FIRST) throw error;
            wanted = LANES_FIRST / 4;
            continue;
        }
        if (messages === undefined) {
            stride = max(1n, stride / 8n);
            continue;
        }
        if (chunk && messages.length > 0) room = paced(room, began);
        if (newestFirst) high = from - 1n;
        else low = to + 1n;
        const perLane = messages.length / lanes;
        largest = messages.reduce((size, { data }) => Math.max(size, data.length), largest);
        wanted = perLane >= 0.5 ? Math.min(2 * wanted, LANES_MAX) : wanted;
        if (perLane === 0) stride *= 16n;
        else if (perLane < 0.7 || (stride > 1n && perLane < 2)) stride *= 3n;
        else if (perLane > 0.9 * Number(stride)) stride = 1n;
        yield { messages: newestFirst ? messages.reverse() : messages, done: 1 - Number(high - low + 1n) / all };
    }
}

/** Of so many rounds of `catchUp`, one also walks to the stream's end. */
const ROUNDS_PER_WALK = 8;

/**
 * Passes on the matches after a sequence in order, also those that arrive meanwhile. Returns true when a get has found
 * no further one, which proves that it has passed on every match that was stored at that moment. Returns false if the
 * publishers have stayed ahead for all rounds.
 * @param {JetStream} js
 * @param {StreamInfo} stream
 * @param {{ filter: string, after: bigint, rounds: number }} range
 * @param {(messages: StoredMessage[]) => void} take
 */
export async function catchUp(js, stream, { filter, after, rounds }, take) {
    for (let round = 0; round < rounds; round++) {
        const next = await js.message(stream, { seq: after + 1n, next_by_subj: filter });
        if (next === undefined) return true;
        take([next]);
        after = next.seq;
        if (round % ROUNDS_PER_WALK > 0) continue;
        const { state } = await js.streamInfo(stream.config.name);
        for await (const { messages } of walk(js, { ...stream, state }, { filter, low: after + 1n })) take(messages);
        after = max(after, BigInt(state.last_seq));
    }
    return false;
}

/** How many messages may be tested at once, each perhaps while it is decompressed. */
const TESTED_TOGETHER = 16;
export const FOUND_BYTES = 32 << 20;

/**
 * Collects the messages of a walk that a test accepts. It works in the background, and can be stopped and continued.
 * A page of a list is a search that accepts everything.
 * @template [T=StoredMessage]
 */
export class Search {
    /** @type {T[]} */
    found = [];
    examined = 0;
    done = 0;
    /** @type {'stopped' | 'running' | 'ended'} */
    state = 'stopped';
    /** @type {bigint | undefined} the sequence of the first match for which there was no room */
    resume;
    /** @type {unknown} why it has failed */
    error;
    /** The time that it has worked. */
    ms = 0;

    #bytes = 0;
    #walk;
    #options;
    /** @type {Promise<void> | undefined} */
    #running;
    /** @type {AbortSignal | undefined} */
    #signal;

    /**
     * @param {Walk} source
     * @param {object} options
     * @param {number} options.size the most matches
     * @param {(message: StoredMessage) => boolean | Promise<boolean>} [options.accept]
     * @param {(message: StoredMessage) => T} [options.summarize] returns what to keep of a match, without its payload
     * @param {(search: Search<any>) => Promise<void>} [options.finish] amends the result before the search counts as ended
     */
    constructor(source, options) {
        this.#walk = source;
        this.#options = options;
    }

    /**
     * Starts or continues. Resolves when the search has stopped or ended, and never rejects.
     * @param {AbortSignal} signal stops it
     */
    run(signal) {
        this.#signal = signal;
        if (this.state === 'stopped') this.state = 'running';
        return (this.#running ??= this.#work().finally(() => (this.#running = undefined)));
    }

    async #work() {
        const began = performance.now();
        try {
            while (this.state === 'running' && !this.#signal?.aborted) await this.#step();
        } catch (error) {
            this.error = error;
            this.state = 'ended';
        }
        this.stop();
        this.ms += performance.now() - began;
    }

    stop() {
        if (this.state === 'running') this.state = 'stopped';
    }

    /** Returns the search as it is now. A view draws from this, because the search goes on while the view loads more. */
    snapshot() {
        const { found, examined, done, state, resume } = this;
        return {
            found: found.slice(),
            examined,
            done,
            state,
            resume,
            run: this.run.bind(this),
            stop: this.stop.bind(this),
        };
    }

    async #end() {
        await this.#options.finish?.(this);
        this.state = 'ended';
    }

    async #step() {
        const { size, accept = () => true, summarize } = this.#options;
        const { value: batch } = await this.#walk.next();
        /** @type {StoredMessage[]} */
        const messages = batch?.messages ?? [];
        for (let at = 0; at < messages.length; at += TESTED_TOGETHER) {
            const some = messages.slice(at, at + TESTED_TOGETHER),
                tests = some.map(accept);
            const verdicts = tests.some((test) => test instanceof Promise) ? await Promise.all(tests) : tests;
            for (const [i, message] of some.entries()) {
                if (verdicts[i] && (this.found.length >= size || this.#bytes > FOUND_BYTES)) {
                    this.resume = message.seq;
                    return this.#end();
                }
                this.examined++;
                if (!verdicts[i]) continue;
                this.found.push(summarize ? summarize(message) : /** @type {T} */ (message));
                this.#bytes += summarize ? 0 : message.data.length;
            }
        }
        this.done = batch?.done ?? 1;
        if (this.done === 1) await this.#end();
    }
}

/**
 * Returns a finished search, for a range that is known to be short or to have enough matches.
 * @type {(source: Walk, signal: AbortSignal, options: ConstructorParameters<typeof Search<StoredMessage>>[1]) =>
 *     Promise<Search>}
 */
export async function page(source, signal, options) {
    const search = new Search(source, options);
    await search.run(signal);
    signal.throwIfAborted();
    if (search.error !== undefined) throw search.error;
    return search;
}
