// JSON that keeps 64-bit integers, which JSON.parse alone would round.

/**
 * Parses JSON. Integers that a number cannot hold become bigints.
 * @param {string} text
 * @returns {any}
 */
export function parse(text) {
    if (!/\d{16}/.test(text)) return JSON.parse(text);
    return JSON.parse(text, (_, value, { source = '' }) =>
        typeof value === 'number' && !Number.isSafeInteger(value) && /^-?\d+$/.test(source) ? BigInt(source) : value,
    );
}

/**
 * @param {unknown} value
 * @param {number} [indent]
 */
export function stringify(value, indent) {
    return JSON.stringify(value, (_, v) => (typeof v === 'bigint' ? JSON.rawJSON(`${v}`) : v), indent);
}

/**
 * Returns the object that the text holds, or undefined if it holds anything else.
 * @param {string | undefined} text
 * @returns {Config | undefined}
 */
export function parseObject(text = '') {
    try {
        const value = parse(text);
        return typeof value === 'object' && value !== null && !Array.isArray(value) ? value : undefined;
    } catch {
        return undefined;
    }
}

/** @type {(text: string) => string} replaces the escapes of JSON's strings by their characters */
export const unescaped = (text) =>
    text.replace(/\\(?:u[\da-fA-F]{4}|["\\/bfnrt])/g, (escape) => JSON.parse(`"${escape}"`));

/**
 * Replaces the escapes that JSON does not need, so "M\u00fcller" is shown as "Müller". Invisible characters keep theirs.
 * @param {string} text
 */
export const readable = (text) =>
    text.replace(/(?:\\ud[89ab][\da-f]{2})?\\(?:u[\da-f]{4}|.)/gi, (escape) => {
        const letter = unescaped(escape);
        return /[\p{C}\p{Zl}\p{Zp}"\\]/u.test(letter) ? escape : letter;
    });

/** @param {string} text Returns why the text is no JSON, or undefined if it is. */
export function jsonError(text) {
    try {
        JSON.parse(text);
        return undefined;
    } catch (error) {
        return error instanceof Error ? error.message : `${error}`;
    }
}

const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:"]+/g;
const INDENT_MAX = 32;

/**
 * Indents a JSON object or array without changing any value, so numbers and repeated keys stay as they were sent.
 * Returns undefined for any other text.
 * @param {string} text
 * @param {number} most the characters to lay out
 * @returns {{ text: string, kind?: 'key' | 'string' | 'literal' }[] | undefined}
 */
export function layOut(text, most) {
    try {
        if (typeof JSON.parse(text.trimStart()) !== 'object') return undefined;
    } catch {
        return undefined;
    }
    let depth = 0;
    const newLine = () => `\n${'  '.repeat(Math.min(depth, INDENT_MAX))}`;
    return (text.slice(0, most).match(TOKEN) ?? []).map((token, i, tokens) => {
        if (token === '{' || token === '[') {
            depth++;
            return { text: token + newLine() };
        }
        if (token === '}' || token === ']') {
            depth--;
            return { text: newLine() + token };
        }
        if (token === ',' || token === ':') return { text: token + (token === ',' ? newLine() : ' ') };
        return { text: readable(token), kind: tokens[i + 1] === ':' ? 'key' : token[0] === '"' ? 'string' : 'literal' };
    });
}
