// Requests to the JetStream API.
import { decode, encode, fromBase64 } from '../text/bytes.js';
import { parse, parseObject, stringify } from '../text/json.js';
import { commandLine } from '../text/shell.js';
import { NoRespondersError, PermissionError } from './connection.js';
import { header, readHeaders } from './protocol.js';

/** @param {Message} reply A service that listens beside a stream replies too, and often first. */
export function isPubAck({ data }) {
    const ack = parseObject(decode(data));
    return ack?.error?.err_code !== undefined || (ack?.stream !== undefined && ack.seq !== undefined);
}

export const ERRORS = {
    unavailable: 10008,
    noConsumer: 10014,
    noMessage: 10037,
    noSequence: 10043,
    deleteFailed: 10057,
    noStream: 10059,
    wrongSequence: 10071,
    sequenceInFlight: 10164,
};
const ELECTION_MS = 4000;
const DIRECT_HEADERS = ['Nats-Stream', 'Nats-Subject', 'Nats-Sequence', 'Nats-Time-Stamp'];

export class ApiError extends Error {
    /** @param {{ err_code: number, description: string }} error */
    constructor({ err_code: code, description }) {
        super(
            code === ERRORS.wrongSequence || code === ERRORS.sequenceInFlight
                ? `The stream has refused it, because its last message is not the expected one (${description}).`
                : description.charAt(0).toUpperCase() + description.slice(1),
        );
        this.code = code;
    }
}

/** @type {(error: unknown, ...codes: number[]) => boolean} */
export const hasCode = (error, ...codes) => error instanceof ApiError && codes.includes(error.code);

/** @type {(error: unknown) => boolean} whether a stream has refused a message for lack of room */
export const isFull = (error) => error instanceof ApiError && /^Maximum (bytes|messages) exceeded/.test(error.message);

/** @type {(info: StreamInfo) => boolean} */
export const isWritable = ({ config }) => !config.mirror && !config.sealed;

/** @type {(name: string) => boolean} whether a stream or consumer can have this name */
export const isName = (name) => /^[^ \t\r\n\f.*>/\\]+$/.test(name);

/**
 * Returns the name of a stream or consumer. Throws if it would be more than one token of an API subject.
 * @param {string | undefined} name
 */
export function token(name) {
    if (!name || !isName(name))
        throw new Error(
            name ? `"${name}" is not a name. A name has no spaces, and none of . * > / \\` : 'Enter a name.',
        );
    return name;
}

/**
 * Like Promise.all over items.map(work), with a bounded number of calls in flight. After a failure it begins no further
 * call, and rejects only when those in flight have ended.
 * @template T, R
 * @param {T[]} items
 * @param {(item: T) => Promise<R>} work
 */
export async function mapSome(items, work) {
    /** @type {R[]} */
    const results = [];
    const queue = items.entries();
    /** @type {unknown[]} */
    const errors = [];
    await Promise.all(
        Array.from({ length: 32 }, async () => {
            for (const [i, item] of queue) {
                try {
                    if (errors.length === 0) results[i] = await work(item);
                } catch (error) {
                    errors.push(error);
                }
            }
        }),
    );
    if (errors.length > 0) throw errors[0];
    return results;
}

/** @type {(m: Config) => StoredMessage} reads the `message` of a reply */
const storedMessage = ({ subject, seq, time, data, hdrs }) => ({
    subject,
    seq: BigInt(seq),
    time,
    data: fromBase64(data),
    headers: readHeaders(fromBase64(hdrs)).headers,
});

export class JetStream {
    #nc;
    #options;
    #prefix;
    /** @type {Set<string>} the subjects of message gets that have been answered */
    #readable = new Set();

    /**
     * @param {import('./connection.js').Connection} nc
     * @param {{ domain?: string, inbox?: string }} options
     */
    constructor(nc, options) {
        this.#nc = nc;
        this.#options = options;
        this.#prefix = options.domain ? `$JS.${token(options.domain)}.API` : '$JS.API';
    }

    /** @param {string} endpoint such as "STREAM.INFO.ORDERS" */
    subject(endpoint) {
        return `${this.#prefix}.${endpoint}`;
    }

    /** @param {string} endpoint Returns false if the user is known to lack the right to call it. */
    may(endpoint) {
        // The server checks its own domain's subjects after it has mapped them to the plain ones.
        return this.#nc.may(this.subject(endpoint)) || (this.isLocal && this.#nc.may(`$JS.API.${endpoint}`));
    }

    /** Whether the Go server replies, which stores midge's settings like any other metadata. */
    get isGoServer() {
        return this.isLocal && this.#nc.info.go !== 'midge';
    }

    /** Whether this is the server's own JetStream. The ack subjects of another domain may mean other consumers here. */
    get isLocal() {
        return !this.#options.domain || this.#options.domain === this.#nc.info.domain;
    }

    /** @param {string} subject A key of a bucket in another domain is written through that domain's API. */
    keySubject(subject) {
        return this.#options.domain ? this.subject(subject) : subject;
    }

    /**
     * Returns a command line with the options of this connection.
     * @param {string} name
     * @param {(string | Int)[]} operands
     * @param {import('../text/shell.js').Options} [options]
     * @param {Bytes} [input]
     */
    command(name, operands, options = {}, input = undefined) {
        const { domain, inbox } = this.#options;
        return commandLine(
            name,
            operands,
            { ...options, 'js-domain': domain || undefined, 'inbox-prefix': inbox || undefined },
            input,
        );
    }

    /**
     * Sends a request whose reply is JSON. In a cluster, it repeats a request that no
     * leader has taken.
     * @param {string} subject
     * @param {Bytes} data
     * @param {{ headers?: Fields, timeout?: number, accepts?: (reply: Message) => boolean }} [options]
     * @returns {Promise<any>}
     */
    async request(subject, data, options) {
        for (const end = Date.now() + (this.#nc.info.cluster ? (options?.timeout ?? ELECTION_MS) : 0); ;) {
            try {
                const reply = parseObject(decode((await this.#nc.request(subject, data, options)).data));
                if (reply === undefined) throw new Error(`A subscriber of ${subject} has replied, and not JetStream.`);
                if (reply.error !== undefined) throw new ApiError(reply.error);
                return reply;
            } catch (error) {
                if (Date.now() >= end || !(error instanceof NoRespondersError || hasCode(error, ERRORS.unavailable)))
                    throw error;
            }
            await new Promise((done) => setTimeout(done, 250));
        }
    }

    /**
     * Publishes to a stream, and returns its PubAck.
     * @param {string} subject
     * @param {Bytes} data
     * @param {Fields} headers
     */
    store(subject, data, headers) {
        return this.request(subject, data, { headers, accepts: isPubAck });
    }

    /**
     * @param {string} endpoint
     * @param {object} [body]
     * @param {number} [timeout]
     */
    call(endpoint, body, timeout) {
        return this.request(this.subject(endpoint), encode(body === undefined ? '' : stringify(body)), { timeout });
    }

    /** @type {(stream?: string, body?: object, timeout?: number) => Promise<StreamInfo>} */
    streamInfo = async (stream, body, timeout) => this.call(`STREAM.INFO.${token(stream)}`, body, timeout);

    /** @type {(stream?: string, consumer?: string) => Promise<ConsumerInfo>} */
    consumerInfo = async (stream, consumer) => this.call(`CONSUMER.INFO.${token(stream)}.${token(consumer)}`);

    /**
     * Returns the items of all pages of a list.
     * @param {string} endpoint
     * @param {'streams' | 'consumers'} member
     * @param {object} [body]
     * @param {(name: string) => void} [onMissing] gets the items whose servers have not replied
     * @returns {Promise<any[]>}
     */
    async list(endpoint, member, body, onMissing) {
        const first = await this.call(endpoint, { ...body, offset: 0 });
        const offsets = Array.from(
            { length: Math.ceil(first.total / first.limit) - 1 },
            (_, i) => (i + 1) * first.limit,
        );
        const more = await mapSome(offsets, (offset) => this.call(endpoint, { ...body, offset }));
        [first, ...more].flatMap((page) => page.missing ?? []).forEach((name) => onMissing?.(name));
        return [first, ...more].flatMap((page) => page[member] ?? []);
    }

    /**
     * Throws if the stream or consumer exists, because a creation with equal settings succeeds without creating anything.
     * @param {string} endpoint that of its info
     * @param {string} what
     */
    async checkAbsent(endpoint, what) {
        try {
            if (!this.may(endpoint)) return;
            await this.call(endpoint);
        } catch (error) {
            if (error instanceof PermissionError || hasCode(error, ERRORS.noStream, ERRORS.noConsumer)) return;
            throw error;
        }
        throw new Error(`${what} exists already.`);
    }

    /** @type {(subject?: string) => Promise<string[]>} the streams that store the subject, or all */
    streamNames = (subject) => this.list('STREAM.NAMES', 'streams', { subject });

    /**
     * Reads one message, which changes nothing in the stream. Returns undefined if there is none.
     * @param {StreamInfo} stream
     * @param {{ seq?: bigint, next_by_subj?: string, last_by_subj?: string, start_time?: string }} query
     * @returns {Promise<StoredMessage | undefined>}
     */
    async message({ config }, query) {
        try {
            const { message: m } = await this.call(`STREAM.MSG.GET.${config.name}`, query);
            return storedMessage(m);
        } catch (error) {
            if (hasCode(error, ERRORS.noMessage)) return undefined;
            if (error instanceof PermissionError && config.allow_direct) return this.#directMessage(config.name, query);
            throw error;
        }
    }

    /**
     * Reads the first message that matches the filter at or after each of the sequences, in one round trip.
     * @param {StreamInfo} stream
     * @param {string} filter
     * @param {bigint[]} sequences
     * @returns {Promise<(StoredMessage | undefined)[]>}
     */
    async nextMessages(stream, filter, sequences) {
        const quoted = JSON.stringify(filter).replace(
            /[^ -~]/g,
            (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
        );
        const bodies = sequences.map((seq) => `{"seq":${seq},"next_by_subj":${quoted}}`);
        /** @type {(StoredMessage | undefined)[]} */
        const messages = new Array(sequences.length);
        const answered = new Uint8Array(sequences.length);
        /** @type {(reply: Message, i: number) => void} */
        const take = ({ data }, i) => {
            const { message, error } = parseObject(decode(data)) ?? {};
            messages[i] = message && storedMessage(message);
            answered[i] = Number(message !== undefined || error?.err_code === ERRORS.noMessage);
        };
        // The server logs each request that it refuses, so a single one finds out whether the user may get messages.
        const subject = this.subject(`STREAM.MSG.GET.${stream.config.name}`),
            known = this.#readable.has(subject);
        try {
            await this.#nc.requestAll(subject, known ? bodies : bodies.slice(0, 1), take);
            this.#readable.add(subject);
            if (!known) await this.#nc.requestAll(subject, bodies.slice(1), (reply, i) => take(reply, i + 1));
        } catch (error) {
            if (!(error instanceof PermissionError || error instanceof NoRespondersError)) throw error;
        }
        // A single get waits for an election, falls back to a direct get, and reports errors.
        await mapSome(
            [...answered.keys()].filter((i) => !answered[i]),
            async (i) => {
                messages[i] = await this.message(stream, { seq: sequences[i], next_by_subj: filter });
            },
        );
        return messages;
    }

    /**
     * Readers of buckets are often allowed only direct gets.
     * @param {string} stream
     * @param {object} query
     */
    async #directMessage(stream, query) {
        const m = await this.#nc.request(this.subject(`DIRECT.GET.${stream}`), encode(stringify(query)));
        // The server appends its headers, so earlier ones of the same names are the publisher's.
        const added = { ...m, headers: m.headers.splice(-DIRECT_HEADERS.length) };
        const [, subject, seq, time] = DIRECT_HEADERS.map((name) => header(added, name));
        if (subject !== undefined && seq !== undefined && time !== undefined)
            return { subject, seq: BigInt(parse(seq)), time, data: m.data.slice(), headers: m.headers };
        if (m.status === 404) return undefined;
        throw new Error(`A direct get has failed with status ${m.status}.`);
    }
}
