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

const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:"]+/g;
const INDENT_MAX = 32;

/**
 * Indents a JSON object or array without changing any token, so numbers and repeated keys stay as they were sent.
 * Returns undefined for any other text.
 * @param {string} text
 * @returns {{ text: string, kind?: 'key' | 'string' | 'literal' }[] | undefined}
 */
export function layOut(text) {
    try {
        if (typeof JSON.parse(text) !== 'object') return undefined;
    } catch {
        return undefined;
    }
    let depth = 0;
    const newLine = () => `\n${'  '.repeat(Math.min(depth, INDENT_MAX))}`;
    return (text.match(TOKEN) ?? []).map((token, i, tokens) => {
        if (token === '{' || token === '[') {
            depth++;
            return { text: token + newLine() };
        }
        if (token === '}' || token === ']') {
            depth--;
            return { text: newLine() + token };
        }
        if (token === ',' || token === ':') return { text: token + (token === ',' ? newLine() : ' ') };
        return { text: token, kind: tokens[i + 1] === ':' ? 'key' : token[0] === '"' ? 'string' : 'literal' };
    });
}
