// Turns a payload into text: it decompresses it, and decodes the format that its headers or the user name.
import { concat, decode } from '../text/bytes.js';
import { fromCbor } from './cbor.js';
import { BoundError, checkSize, DecodeError } from './input.js';
import { fromMessagePack } from './msgpack.js';
import { fromProtobuf } from './protobuf.js';

/** The browser expands a whole piece at once, by a factor of up to about 1,000. */
const PIECE = 8 << 10;
/** How often the expansion of a payload's gzip members may be tried, and how often it may fail. */
const MEMBERS_MAX = 4096;
const MISSES_MAX = 8;

/** @type {Map<string, { type: RegExp, toJson(bytes: Bytes): string }>} `type` matches its Content-Type */
export const FORMATS = new Map([
    ['MessagePack', { type: /^[^;]*m(sg|essage)pack/i, toJson: fromMessagePack }],
    ['CBOR', { type: /^[^;]*cbor/i, toJson: fromCbor }],
    ['Protobuf', { type: /^[^;]*(protobuf|[/+]proto\b)(?!\+json)/i, toJson: fromProtobuf }],
]);

/** @typedef {{ data: Bytes, headers?: Fields }} Payload */

/** @type {(payload: Payload, name: string) => string} Applications differ in the case of these headers. */
const headerOf = ({ headers }, name) => headers?.find(([key]) => key.toLowerCase() === name)?.[1] ?? '';

/** @type {(payload: Payload) => string | undefined} the key of FORMATS that the headers name */
export function formatOf(payload) {
    const type = headerOf(payload, 'content-type');
    return type ? [...FORMATS].find(([, format]) => format.type.test(type))?.[0] : undefined;
}

/** @type {(payload: Payload) => 'gzip' | 'deflate' | undefined} gzip is known by its first bytes */
export function compressionOf(payload) {
    const { data } = payload,
        named = headerOf(payload, 'content-encoding').toLowerCase();
    if ((data[0] === 0x1f && data[1] === 0x8b) || (data.length > 0 && named.endsWith('gzip'))) return 'gzip';
    return data.length > 0 && named === 'deflate' ? named : undefined;
}

/** @type {(data: Bytes, compression: CompressionFormat) => Promise<Bytes>} rejects with a DecodeError */
async function expand(data, compression) {
    const { readable, writable } = new DecompressionStream(compression);
    const reader = readable.getReader(),
        writer = writable.getWriter(),
        parts = [];
    const feed = async () => {
        for (let at = 0; at < data.length; at += PIECE) await writer.write(data.subarray(at, at + PIECE));
        await writer.close();
    };
    feed().catch(() => {}); // The reader gets the same error.
    try {
        for (let size = 0, part; !(part = await reader.read()).done; parts.push(part.value))
            checkSize((size += part.value.length));
    } catch (error) {
        if (!(error instanceof DecodeError)) throw new DecodeError('It is damaged or incomplete.');
        await reader.cancel();
        throw error;
    }
    return concat(parts);
}

/**
 * Browsers expand only one gzip member, and do not say where it ends. So each place that looks like the start of the
 * next one is tried as its end.
 * @type {(data: Bytes) => Promise<Bytes>}
 */
async function expandMembers(data) {
    const parts = [];
    for (let start = 0, end = 1, size = 0, misses = 0; start < data.length; end++) {
        if (end < data.length && !(data[end] === 0x1f && data[end + 1] === 0x8b && data[end + 2] === 8)) continue;
        if (parts.length === MEMBERS_MAX) throw new BoundError(`It has more than ${MEMBERS_MAX} members.`);
        try {
            const part = await expand(data.subarray(start, end), 'gzip');
            checkSize((size += part.length));
            parts.push(part);
            start = end;
        } catch (error) {
            if (error instanceof BoundError || end === data.length || ++misses > MISSES_MAX) throw error;
        }
    }
    return concat(parts);
}

/** @type {(data: Bytes, compression: 'gzip' | 'deflate') => Promise<Bytes>} rejects with a DecodeError */
export const decompress = (data, compression) =>
    expand(data, compression).catch((error) => {
        if (error instanceof BoundError) throw error;
        // Many senders of "deflate" omit zlib's header.
        return compression === 'gzip' ? expandMembers(data) : expand(data, 'deflate-raw');
    });

/** @typedef {{ text: string, error?: DecodeError }} Decoded After an error, the text is that of the bytes. */

/** @type {(data: Bytes, format: string | undefined) => Decoded} */
export function decodeAs(data, format) {
    try {
        return { text: (FORMATS.get(format ?? '')?.toJson ?? decode)(data) };
    } catch (error) {
        if (!(error instanceof DecodeError)) throw error;
        return { text: decode(data), error };
    }
}

/**
 * Returns the text of a payload. Only a compressed one makes the caller wait.
 * @type {(payload: Payload, format?: string) => Decoded | Promise<Decoded>}
 */
export function decodePayload(payload, format = formatOf(payload)) {
    const { data } = payload,
        compression = compressionOf(payload);
    const [unknown] = /\b(br|zstd|compress|snappy|s2|lz4)\b/i.exec(headerOf(payload, 'content-encoding')) ?? [];
    if (unknown && data.length > 0)
        return { text: decode(data), error: new DecodeError(`The console cannot expand ${unknown}.`) };
    if (compression === undefined) return decodeAs(data, format);
    return decompress(data, compression).then(
        (plain) => decodeAs(plain, format),
        (error) => ({ text: decode(data), error }),
    );
}
