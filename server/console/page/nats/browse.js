// Walks over the messages of a stream by message gets. No consumer is created, so browsing also works on a work queue,
// and never changes what is delivered or kept.

/** @typedef {import('./jetstream.js').JetStream} JetStream */

const IN_FLIGHT_MAX = 32;
const IN_FLIGHT_BYTES = 4 << 20;
const WINDOW_MESSAGES = 64;
const WINDOW_BYTES = 16 << 20;
/** A page ends after this many messages were examined, even if it is not full. */
export const EXAMINED_MAX = 5000;
const PAGE_BYTES = 32 << 20;
const PAGE_MS = 5000;
const BRIEF_MS = 300;

/** @type {(a: bigint, b: bigint) => bigint} */
const max = (a, b) => (a > b ? a : b);

/**
 * Yields the messages from `low` to `high` that match the filter, oldest first.
 *
 * A get returns the first match at or after a sequence. Gets for adjacent sequences are sent together while their replies
 * differ, which saves round trips in a dense range and wastes few in a sparse one.
 * @param {JetStream} js
 * @param {StreamInfo} stream
 * @param {string} filter
 * @param {bigint} low
 * @param {bigint} high
 * @returns {AsyncGenerator<StoredMessage>}
 */
export async function* forward(js, stream, filter, low, high) {
    let largest = 1 + stream.state.bytes / Math.max(1, stream.state.messages);
    for (let next = max(low, 1n), wanted = 8; next <= high;) {
        const width = Math.max(
            1,
            Math.min(wanted, IN_FLIGHT_MAX, Math.floor(IN_FLIGHT_BYTES / largest), Number(high - next) + 1),
        );
        const first = next;
        const replies = await Promise.all(
            Array.from({ length: width }, (_, i) =>
                js.message(stream, { seq: first + BigInt(i), next_by_subj: filter }),
            ),
        );
        let distinct = 0;
        for (const message of replies) {
            if (message === undefined || message.seq > high) return;
            if (message.seq < next) continue;
            distinct++;
            next = message.seq + 1n;
            largest = Math.max(largest, message.data.length);
            yield message;
        }
        wanted = distinct * 2 > width && distinct > 1 ? 2 * width : next === first + 1n ? 2 : distinct;
    }
}

/**
 * Yields the messages of a range, newest first. A range that has too many to hold is halved.
 * @type {typeof forward}
 */
async function* reversed(js, stream, filter, low, high) {
    const found = [];
    let bytes = 0;
    for await (const message of forward(js, stream, filter, low, high)) {
        bytes += message.data.length;
        if (found.push(message) > WINDOW_MESSAGES || (bytes > WINDOW_BYTES && found.length > 1)) {
            const first = found[0].seq,
                middle = (first + high + 1n) / 2n;
            found.length = 0;
            yield* reversed(js, stream, filter, middle, high);
            yield* reversed(js, stream, filter, first, middle - 1n);
            return;
        }
    }
    yield* found.reverse();
}

/**
 * Yields the messages from `high` down to `low`. The API only reads forward, so this reads windows of sequences, which
 * grow while they hold few matches.
 * @type {typeof forward}
 */
export async function* backward(js, stream, filter, low, high) {
    const last = filter === '>' ? { seq: high } : await js.message(stream, { last_by_subj: filter });
    if (last === undefined) return;
    low = max(low, BigInt(stream.state.first_seq));
    for (let top = last.seq < high ? last.seq : high, width = 32n; top >= low;) {
        const bottom = max(low, top - width + 1n);
        let found = 0;
        for await (const message of reversed(js, stream, filter, bottom, top)) {
            found++;
            yield message;
        }
        top = bottom - 1n;
        width = found === 0 ? width * 16n : found < 16 ? width * 3n : width;
    }
}

/**
 * @typedef {object} Page
 * @property {StoredMessage[]} messages
 * @property {number} examined
 * @property {bigint} [resume] the sequence at which the walk goes on, unless it has reached its end
 */

/**
 * Collects up to `size` messages of a walk that `accept` takes. The work is bounded even if it takes none.
 * @param {AsyncGenerator<StoredMessage>} walk
 * @param {number} size
 * @param {AbortSignal} signal
 * @param {(message: StoredMessage) => boolean | Promise<boolean>} [accept]
 * @param {number} [ms] how long it may work
 * @returns {Promise<Page>}
 */
export async function page(walk, size, signal, accept = () => true, ms = PAGE_MS) {
    const messages = [],
        end = Date.now() + ms;
    let examined = 0,
        bytes = 0;
    for await (const message of walk) {
        signal.throwIfAborted();
        if (
            messages.length === size ||
            examined === EXAMINED_MAX ||
            bytes > PAGE_BYTES ||
            (examined > 0 && Date.now() > end)
        )
            return { messages, examined, resume: message.seq };
        examined++;
        if (await accept(message)) {
            messages.push(message);
            bytes += message.data.length;
        }
    }
    return { messages, examined };
}

/**
 * Returns a page of the last messages of the subjects that match the filter, with the latest change first. That is how
 * buckets and MQTT's records are listed: the cost depends on the page, and not on the number of subjects.
 * @param {JetStream} js
 * @param {StreamInfo} stream
 * @param {{ filter: string, from?: bigint, size: number, signal: AbortSignal, accept(message: StoredMessage): boolean, brief: boolean }} query
 *     With `brief`, the caller has something to show already, and the page ends soon.
 */
export function lastValues(js, stream, { filter, from, size, signal, accept, brief }) {
    const seen = new Set();
    const mayBeSuperseded = from !== undefined && stream.state.messages > (stream.state.num_subjects ?? 0);
    return page(
        backward(js, stream, filter, 1n, from ?? BigInt(stream.state.last_seq)),
        size,
        signal,
        async (message) => {
            if (seen.has(message.subject)) return false;
            seen.add(message.subject);
            return (
                accept(message) &&
                (!mayBeSuperseded || (await js.message(stream, { last_by_subj: message.subject }))?.seq === message.seq)
            );
        },
        brief ? BRIEF_MS : PAGE_MS,
    );
}
