// Turns a payload into text: it decompresses it, and decodes the format that its headers or the user name.
import { concat, decode } from '../text/bytes.js';
import { fromCbor } from './cbor.js';
import { checkSize, DecodeError } from './input.js';
import { fromMessagePack } from './msgpack.js';
import { fromProtobuf } from './protobuf.js';

/** The browser expands a whole piece at once, by a factor of up to about 1,000. */
const PIECE = 8 << 10;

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

/** @type {(data: Bytes, compression: 'gzip' | 'deflate') => Promise<Bytes>} rejects with a DecodeError */
export async function decompress(data, compression) {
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
    if (compression === undefined) return decodeAs(data, format);
    return decompress(data, compression).then(
        (plain) => decodeAs(plain, format),
        (error) => ({ text: decode(data), error }),
    );
}
