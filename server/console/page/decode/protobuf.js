// Decodes the wire format of Protocol Buffers without a schema. The keys are field numbers, and a repeated field is an
// array. The wire does not say whether bytes are text or a message, nor whether a fixed number is a float.
import { asText } from '../text/bytes.js';
import { BoundError, bytesJson, checkDepth, checkSize, DecodeError, float32, floatJson, Input } from './input.js';

const [VARINT, FIXED64, DELIMITED, GROUP, GROUP_END, FIXED32] = [0, 1, 2, 3, 4, 5];
const FIELD_MAX = 2 ** 29 - 1;

/** @param {Input} input */
function varint(input) {
    for (let n = 0n, shift = 0n; shift < 70n; shift += 7n) {
        const byte = input.byte();
        n |= BigInt(byte & 0x7f) << shift;
        if (byte < 0x80) return BigInt.asUintN(64, n);
    }
    throw new DecodeError(`The number that ends at offset ${input.at} is too long.`);
}

/**
 * Takes the bytes for a message if they are one, unless they are text that does not begin like a message. Each level
 * of nesting reads its bytes a fixed number of times.
 * @type {(bytes: Bytes, depth: number) => string}
 */
function delimited(bytes, depth) {
    const text = asText(bytes);
    if (text !== undefined && !/^\s/.test(text)) return JSON.stringify(text);
    try {
        return message(new Input(bytes), depth + 1);
    } catch (error) {
        if (error instanceof BoundError || !(error instanceof DecodeError)) throw error;
        return text === undefined ? bytesJson(bytes) : JSON.stringify(text);
    }
}

/** @type {(input: Input, field: number, type: number, depth: number) => string} */
function value(input, field, type, depth) {
    const { view } = input;
    if (type === VARINT) return `${BigInt.asIntN(64, varint(input))}`;
    if (type === DELIMITED) return delimited(input.take(varint(input)), depth);
    if (type === GROUP) return message(input, depth + 1, field);
    if (type === FIXED64) {
        const at = input.skip(8);
        return `{"double":${floatJson(view.getFloat64(at, true))},"fixed64":${view.getBigUint64(at, true)}}`;
    }
    if (type !== FIXED32) throw new DecodeError(`The field that ends at offset ${input.at} has no known type.`);
    const at = input.skip(4);
    return `{"float":${floatJson(float32(view.getFloat32(at, true)))},"fixed32":${view.getUint32(at, true)}}`;
}

/** @type {(input: Input, depth: number, group?: number) => string} reads to the end of the input, or of the group */
function message(input, depth, group) {
    checkDepth(depth);
    /** @type {Map<number, string[]>} */
    const fields = new Map();
    for (let length = 0; group !== undefined || !input.isDone;) {
        const key = varint(input),
            field = Number(key >> 3n),
            type = Number(key & 7n);
        if (field === 0 || field > FIELD_MAX) throw new DecodeError(`The field at offset ${input.at} has no number.`);
        if (type === GROUP_END && field === group) break;
        const json = value(input, field, type, depth);
        checkSize((length += json.length + 1));
        if (!fields.get(field)?.push(json)) fields.set(field, [json]);
    }
    return `{${[...fields].map(([field, values]) => `"${field}":${values.length > 1 ? `[${values}]` : values[0]}`)}}`;
}

/** @param {Bytes} bytes Returns JSON, or throws a DecodeError. */
export function fromProtobuf(bytes) {
    const input = new Input(bytes);
    return input.finish(message(input, 0));
}
