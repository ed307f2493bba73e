// Conversions between bytes and text.

const EMPTY = new Uint8Array(0);
const SLAB = 16 << 10;
let slab = EMPTY,
    slabUsed = 0;
const encoder = new TextEncoder();
const lenient = new TextDecoder('utf-8', { ignoreBOM: true });
const strict = new TextDecoder('utf-8', { ignoreBOM: true, fatal: true });

/** @type {(text: string) => Bytes} */
export const encode = (text) => encoder.encode(text);

/** @type {(bytes: Bytes) => string} */
export const decode = (bytes) => lenient.decode(bytes);

/**
 * Returns the text, or undefined if the bytes are no UTF-8 or have control characters that text does not use.
 * @param {Bytes} bytes
 */
export function asText(bytes) {
    try {
        const text = strict.decode(bytes);
        return /[\0-\x08\x0e-\x1f]/.test(text) ? undefined : text;
    } catch {
        return undefined;
    }
}

/** @param {Bytes[]} parts */
export function concat(parts) {
    const all = new Uint8Array(parts.reduce((size, part) => size + part.length, 0));
    let at = 0;
    for (const part of parts) {
        all.set(part, at);
        at += part.length;
    }
    return all;
}

/** @param {number} size Small arrays share a buffer, because a search would spend much of its time allocating them. */
function allocate(size) {
    if (size > SLAB / 8) return new Uint8Array(size);
    if (slabUsed + size > slab.length) [slab, slabUsed] = [new Uint8Array(SLAB), 0];
    return slab.subarray(slabUsed, (slabUsed += size));
}

/** @param {string} text either alphabet of base64 */
export function fromBase64(text = '') {
    if (text === '') return EMPTY;
    const binary = atob(text.replaceAll('-', '+').replaceAll('_', '/'));
    const bytes = allocate(binary.length);
    for (let i = 0; i < bytes.length; i++) bytes[i] = binary.charCodeAt(i);
    return bytes;
}

/**
 * Returns base64 in the URL alphabet, with padding.
 * @param {Bytes | ArrayBuffer} bytes
 */
export function toBase64Url(bytes) {
    const binary = Array.from(new Uint8Array(bytes), (byte) => String.fromCharCode(byte)).join('');
    return btoa(binary).replaceAll('+', '-').replaceAll('/', '_');
}

/** @type {(bytes: Bytes, between?: string) => string} */
export const toHex = (bytes, between = '') =>
    Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join(between);

/** @type {(size?: number) => string} */
export const randomToken = (size = 11) => toHex(crypto.getRandomValues(new Uint8Array(size)));

/** @param {Bytes} bytes */
export function hexDump(bytes) {
    const lines = [];
    for (let at = 0; at < bytes.length; at += 16) {
        const row = bytes.subarray(at, at + 16);
        const letters = String.fromCharCode(...row.map((byte) => (byte >= 32 && byte < 127 ? byte : 46)));
        lines.push(`${at.toString(16).padStart(8, '0')}  ${toHex(row, ' ').padEnd(47)}  ${letters}`);
    }
    return lines.join('\n');
}
