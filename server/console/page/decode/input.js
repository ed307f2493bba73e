// What the decoders of binary formats share. Each returns JSON as text, so that numbers and repeated keys stay exact.
import { toHex } from '../text/bytes.js';

/** The bytes of a payload after decompression, and the characters of its JSON. */
export const DECODED_MAX = 16 << 20;
export const DEPTH_MAX = 64;

const utf8 = new TextDecoder('utf-8', { ignoreBOM: true, fatal: true });

export class DecodeError extends Error {}
/** The input may be valid, but exceeds a bound. */
export class BoundError extends DecodeError {}

/** @param {number} depth of the value that is about to be read; 0 at the top */
export function checkDepth(depth) {
    if (depth > DEPTH_MAX) throw new BoundError(`It is nested more than ${DEPTH_MAX} levels deep.`);
}

/** @param {number} length */
export function checkSize(length) {
    if (length > DECODED_MAX) throw new BoundError(`It expands to more than ${DECODED_MAX >> 20} MiB.`);
}

/** A cursor that throws instead of reading past the end. Numbers are big-endian. */
export class Input {
    at = 0;

    /** @param {Bytes} bytes */
    constructor(bytes) {
        this.bytes = bytes;
        this.view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    }

    get isDone() {
        return this.at === this.bytes.length;
    }

    /** @param {Int} length Skips so many bytes, and returns the offset of the first. */
    skip(length) {
        if (length > this.bytes.length - this.at) throw new DecodeError('It ends in the middle of a value.');
        this.at += Number(length);
        return this.at - Number(length);
    }

    byte() {
        return this.bytes[this.skip(1)];
    }

    /** @param {Int} length */
    take(length) {
        return this.bytes.subarray(this.skip(length), this.at);
    }

    /** @param {number} size 1, 2, 4 or 8 */
    unsigned(size) {
        const { view } = this,
            at = this.skip(size);
        if (size === 8) return view.getBigUint64(at);
        return size === 4 ? view.getUint32(at) : size === 2 ? view.getUint16(at) : view.getUint8(at);
    }

    /** @param {number} size 4 or 8 */
    float(size) {
        return size === 4 ? float32(this.view.getFloat32(this.skip(4))) : this.view.getFloat64(this.skip(8));
    }

    /** @param {string} json Returns the JSON of the whole input, and throws if bytes are left. */
    finish(json) {
        if (!this.isDone) throw new DecodeError(`Bytes are left after the value that ends at offset ${this.at}.`);
        checkSize(json.length);
        return json;
    }
}

/** @param {number} n Returns the shortest decimal that is the same number in single precision. */
export function float32(n) {
    for (let digits = 1; digits < 10 && n !== 0; digits++) {
        if (Math.fround(Number(n.toPrecision(digits))) === n) return Number(n.toPrecision(digits));
    }
    return n;
}

/** @type {(n: number) => string} JSON has no infinity and no NaN, so those become strings. */
export const floatJson = (n) => (Number.isFinite(n) ? `${n}` : `"${n}"`);

/** @param {Bytes} bytes */
export function bytesJson(bytes) {
    checkSize(2 * bytes.length);
    return `"0x${toHex(bytes)}"`;
}

/** @param {Bytes} bytes Text that is no UTF-8 is shown as bytes. */
export function textJson(bytes) {
    try {
        return JSON.stringify(utf8.decode(bytes));
    } catch {
        return bytesJson(bytes);
    }
}

/**
 * Joins the results of `item` with commas, while `more` holds. A length in the input therefore allocates nothing.
 * @type {(more: (count: number) => boolean, item: () => string) => string}
 */
export function joined(more, item) {
    let json = '';
    for (let count = 0; more(count); count++) {
        json += count > 0 ? `,${item()}` : item();
        checkSize(json.length);
    }
    return json;
}

/** @param {() => string} value Reads a key and its value. A key that is no string becomes one. */
export function member(value) {
    const key = value();
    checkSize(2 * key.length); // Keys inside keys double their escapes at each level.
    return `${key[0] === '"' ? key : JSON.stringify(key)}:${value()}`;
}
