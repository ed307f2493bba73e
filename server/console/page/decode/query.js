// Decides whether a message matches what the user searches for. Texts are compared decoded, and in any letter case.
import { parse, unescaped } from '../text/json.js';
import { decodePayload } from './payload.js';

export const COMPARISONS = { '': 'contains', eq: 'is', ne: 'is not', gt: 'is above', lt: 'is below' };

const NUMBER = /^-?\d+(\.\d+)?(e[+-]?\d+)?$/;
const INTEGER = /^-?\d{1,200}$/;

/** @type {(a: string, b: string) => number} compares numbers by their value, and anything else as text */
function order(a, b) {
    const read = INTEGER.test(a) && INTEGER.test(b) ? BigInt : NUMBER.test(a) && NUMBER.test(b) ? Number : String;
    return read(a) < read(b) ? -1 : read(a) > read(b) ? 1 : 0;
}

/** @type {(value: string, comparison: string | undefined, wanted: string) => boolean} */
function holds(value, comparison, wanted) {
    if (comparison === 'eq' || comparison === 'ne') return (order(value, wanted) === 0) === (comparison === 'eq');
    if (comparison !== 'gt' && comparison !== 'lt') return value.includes(wanted);
    return NUMBER.test(value) === NUMBER.test(wanted) && order(value, wanted) === (comparison === 'gt' ? 1 : -1);
}

/**
 * Returns the values at a path such as "customer.id". An array stands for each of its items, unless the path has an
 * index. A key may itself have dots.
 * @type {(json: string, path: string) => string[]}
 */
function valuesAt(json, path) {
    const found = [];
    /** @type {[unknown, string][]} */
    const open = [];
    try {
        // trimStart also removes a byte order mark.
        if (/^\s*[[{]/.test(json)) open.push([parse(json.trimStart()), path]);
    } catch {
        return []; // It is no JSON, so it has no fields.
    }
    for (const [value, rest] of open) {
        if (typeof value !== 'object' || value === null) {
            if (rest === '') found.push(`${value}`);
            continue;
        }
        const passes = rest === '' || (Array.isArray(value) && !/^\d+(\.|$)/.test(rest));
        for (const [key, inner] of Object.entries(value)) {
            if (passes) open.push([inner, rest]);
            else if (`${rest}.`.startsWith(`${key.toLowerCase()}.`)) open.push([inner, rest.slice(key.length + 1)]);
        }
    }
    return found;
}

/** @type {(params: Params) => boolean} */
export const isSearch = ({ search, field }) => Boolean(search || field);

/**
 * Returns the test of a message for the parameters `search`, `field`, `compare` and `format`. The test calls
 * `undecoded` for each payload that it cannot decode.
 * @type {(params: Params, undecoded?: () => void) => (message: Message) => boolean | Promise<boolean>}
 */
export function matcher({ search = '', field = '', compare, format }, undecoded) {
    const wanted = search.toLowerCase(),
        name = field.toLowerCase();
    const path = name.replace(/\[(\d+)\]/g, '.$1').replace(/^\$?\./, '');
    // The user may have copied the text from indented JSON.
    const forms = [...new Set([wanted, wanted.replaceAll('": ', '":')])];
    const has = (/** @type {string} */ text) => forms.some((form) => text.toLowerCase().includes(form));
    const fits = (/** @type {string} */ value) => holds(value.toLowerCase(), compare, wanted);
    /** @type {(message: Message) => boolean} */
    const inEnvelope = ({ subject, headers }) =>
        field
            ? headers.some(([key, value]) => key.toLowerCase() === name && fits(value))
            : has(subject) || headers.some(([key, value]) => has(`${key}: ${value}`));
    /** @type {(decoded: import('./payload.js').Decoded) => boolean} */
    const inPayload = ({ text, error }) => {
        if (error !== undefined) undecoded?.();
        return field ? valuesAt(text, path).some(fits) : has(text) || (text.includes('\\') && has(unescaped(text)));
    };
    return (message) => {
        if ((!search && !field) || inEnvelope(message)) return true;
        const decoded = decodePayload(message, format || undefined);
        return decoded instanceof Promise ? decoded.then(inPayload) : inPayload(decoded);
    };
}
