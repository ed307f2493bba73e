// Decodes MessagePack.
import { bytesJson, checkDepth, DecodeError, floatJson, Input, joined, member, textJson } from './input.js';

const TIMESTAMP = -1;
const CONSTANTS = new Map([
    [0xc0, 'null'],
    [0xc2, 'false'],
    [0xc3, 'true'],
]);

/** @param {Bytes} bytes Returns the time of a timestamp, or undefined if it has none of the three forms. */
function timeOf(bytes) {
    const input = new Input(bytes);
    let seconds,
        ns = 0;
    if (bytes.length === 4) {
        seconds = input.unsigned(4);
    } else if (bytes.length === 8) {
        const both = BigInt(input.unsigned(8));
        [seconds, ns] = [BigInt.asUintN(34, both), Number(both >> 34n)];
    } else if (bytes.length === 12) {
        ns = Number(input.unsigned(4));
        seconds = BigInt.asIntN(64, BigInt(input.unsigned(8)));
    }
    const date = new Date(Number(seconds) * 1000);
    if (Number.isNaN(date.getTime()) || ns >= 1e9) return undefined;
    return date.toISOString().replace('.000', `.${`${ns}`.padStart(9, '0').replace(/(000){1,2}$/, '')}`);
}

/** @type {(input: Input, length: Int) => string} */
function extension(input, length) {
    const type = input.view.getInt8(input.skip(1)),
        bytes = input.take(length);
    const time = type === TIMESTAMP ? timeOf(bytes) : undefined;
    return time === undefined ? `{"extension":${type},"data":${bytesJson(bytes)}}` : `"${time}"`;
}

/** @type {(input: Input, depth: number) => string} */
function value(input, depth) {
    checkDepth(depth);
    const code = input.byte(),
        inner = () => value(input, depth + 1);
    const array = (/** @type {Int} */ length) => `[${joined((n) => n < length, inner)}]`;
    const map = (/** @type {Int} */ length) =>
        `{${joined(
            (n) => n < length,
            () => member(inner),
        )}}`;
    if (code < 0x80) return `${code}`;
    if (code < 0x90) return map(code - 0x80);
    if (code < 0xa0) return array(code - 0x90);
    if (code < 0xc0) return textJson(input.take(code - 0xa0));
    if (code < 0xc4) {
        const constant = CONSTANTS.get(code);
        if (constant === undefined) throw new DecodeError(`The byte at offset ${input.at - 1} begins no value.`);
        return constant;
    }
    if (code < 0xc7) return bytesJson(input.take(input.unsigned(1 << (code - 0xc4))));
    if (code < 0xca) return extension(input, input.unsigned(1 << (code - 0xc7)));
    if (code < 0xcc) return floatJson(input.float(4 << (code - 0xca)));
    if (code < 0xd0) return `${input.unsigned(1 << (code - 0xcc))}`;
    if (code < 0xd4) return `${BigInt.asIntN(8 << (code - 0xd0), BigInt(input.unsigned(1 << (code - 0xd0))))}`;
    if (code < 0xd9) return extension(input, 1 << (code - 0xd4));
    if (code < 0xdc) return textJson(input.take(input.unsigned(1 << (code - 0xd9))));
    if (code < 0xde) return array(input.unsigned(2 << (code - 0xdc)));
    if (code < 0xe0) return map(input.unsigned(2 << (code - 0xde)));
    return `${code - 0x100}`;
}

/** @param {Bytes} bytes Returns JSON, or throws a DecodeError. */
export function fromMessagePack(bytes) {
    const input = new Input(bytes);
    return input.finish(value(input, 0));
}
