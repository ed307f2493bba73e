// Decodes CBOR (RFC 8949).
import { concat, toHex } from '../text/bytes.js';
import { bytesJson, checkDepth, DecodeError, floatJson, Input, joined, member, textJson } from './input.js';

const [UNSIGNED, NEGATIVE, BYTES, TEXT, ARRAY, MAP, TAG] = [0, 1, 2, 3, 4, 5, 6];
const INDEFINITE = 31,
    BREAK = 0xff;
const [TAG_TIME_TEXT, TAG_EPOCH, TAG_BIGNUM, TAG_NEGATIVE_BIGNUM, TAG_SELF_DESCRIBED] = [0, 1, 2, 3, 55799];
const BIGNUM_BYTES_MAX = 128;
const CONSTANTS = new Map([
    [20, 'false'],
    [21, 'true'],
    [22, 'null'],
    [23, 'null'],
]);

/** @type {(input: Input) => DecodeError} */
const malformed = (input) => new DecodeError(`The byte at offset ${input.at - 1} begins no value.`);

/** @type {(input: Input, info: number) => Int} reads the number that the low bits of a head announce */
function argument(input, info) {
    if (info > 27) throw malformed(input);
    return info < 24 ? info : input.unsigned(1 << (info - 24));
}

/** @type {(input: Input, info: number) => (count: number) => boolean} says whether another item follows */
function remaining(input, info) {
    if (info !== INDEFINITE) {
        const length = argument(input, info);
        return (count) => count < length;
    }
    return () => {
        const ends = input.bytes[input.at] === BREAK;
        input.skip(ends ? 1 : 0);
        return !ends;
    };
}

/** @type {(input: Input, major: number, info: number) => Bytes} */
function string(input, major, info) {
    if (info !== INDEFINITE) return input.take(argument(input, info));
    const chunks = [];
    for (const more = remaining(input, info); more(0);) {
        const head = input.byte();
        if (head >> 5 !== major) throw malformed(input);
        chunks.push(input.take(argument(input, head & 31)));
    }
    return concat(chunks);
}

/** @param {number} bits */
function half(bits) {
    const exponent = (bits >> 10) & 31,
        fraction = bits & 1023,
        sign = bits >> 15 ? -1 : 1;
    if (exponent === 31) return fraction === 0 ? sign * Infinity : NaN;
    return sign * (exponent === 0 ? fraction * 2 ** -24 : (1024 + fraction) * 2 ** (exponent - 25));
}

/** @type {(input: Input, info: number) => string} */
function simple(input, info) {
    if (info === 25) return floatJson(half(Number(input.unsigned(2))));
    if (info === 26 || info === 27) return floatJson(input.float(info === 26 ? 4 : 8));
    return CONSTANTS.get(info) ?? `{"simple":${argument(input, info)}}`;
}

/** @type {(input: Input, tag: Int, depth: number) => string} */
function tagged(input, tag, depth) {
    if ((tag === TAG_BIGNUM || tag === TAG_NEGATIVE_BIGNUM) && input.bytes[input.at] >> 5 === BYTES) {
        const bytes = string(input, BYTES, input.byte() & 31);
        if (bytes.length > BIGNUM_BYTES_MAX) return `{"tag":${tag},"value":${bytesJson(bytes)}}`;
        const n = BigInt(`0x0${toHex(bytes)}`);
        return `${tag === TAG_BIGNUM ? n : -1n - n}`;
    }
    const json = value(input, depth + 1);
    const time = tag === TAG_EPOCH && new Date(Math.round(Number(json) * 1000)).toJSON();
    if (time && json !== 'null') return `"${time}"`;
    return tag === TAG_TIME_TEXT || tag === TAG_SELF_DESCRIBED ? json : `{"tag":${tag},"value":${json}}`;
}

/** @type {(input: Input, depth: number) => string} */
function value(input, depth) {
    checkDepth(depth);
    const head = input.byte(),
        info = head & 31,
        inner = () => value(input, depth + 1);
    switch (head >> 5) {
        case UNSIGNED:
            return `${argument(input, info)}`;
        case NEGATIVE:
            return `${-1n - BigInt(argument(input, info))}`;
        case BYTES:
            return bytesJson(string(input, BYTES, info));
        case TEXT:
            return textJson(string(input, TEXT, info));
        case ARRAY:
            return `[${joined(remaining(input, info), inner)}]`;
        case MAP:
            return `{${joined(remaining(input, info), () => member(inner))}}`;
        case TAG:
            return tagged(input, argument(input, info), depth);
        default:
            return simple(input, info);
    }
}

/** @param {Bytes} bytes Returns JSON, or throws a DecodeError. */
export function fromCbor(bytes) {
    const input = new Input(bytes);
    return input.finish(value(input, 0));
}
