// Decides whether a message matches what the user searches for. Texts are compared decoded, in any Unicode
// normalization, and in any letter case unless they must be equal.
import { unescaped } from '../text/json.js';
import { folded, plainForm } from '../text/match.js';
import { decodePayload } from './payload.js';

export const COMPARISONS = { '': 'contains', eq: 'is', ne: 'is not', gt: 'is above', lt: 'is below' };

const NUMBER = /^[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d{1,3})?$/;
const DECIMAL = /^[+-]?\d+(\.\d+)?$/;
const INTEGER = /^[+-]?\d{1,200}$/;
/** What people type for an amount. A version such as 1.2.3 is text. */
const AMOUNT = /^(?!\d+(\.\d+){2,}$)[+-]?[$€£]?[.,]?\d[\d.,'_ ]*[$€£%]?$/;

/** A number of JSON, as the message spells it. */
class Numeral {
    /** @param {string} text */
    constructor(text) {
        this.text = text;
    }
}

/** @type {(a: string, b: string, numeric: boolean) => number} */
function order(a, b, numeric) {
    const read = !numeric ? String : INTEGER.test(a) && INTEGER.test(b) ? BigInt : Number;
    return read(a) < read(b) ? -1 : read(a) > read(b) ? 1 : 0;
}

/**
 * A string equals only the same text. One that holds a plain decimal, as a header or a price often does, is above or
 * below a number by its value.
 * @type {(value: string | Numeral, comparison: string | undefined, search: string) => boolean}
 */
function holds(value, comparison, search) {
    const isNumeral = value instanceof Numeral,
        text = folded(isNumeral ? value.text : value),
        wanted = folded(search);
    if (comparison === 'eq' || comparison === 'ne') {
        const isEqual = isNumeral
            ? order(text, wanted, NUMBER.test(wanted)) === 0
            : plainForm(value) === plainForm(search);
        return isEqual === (comparison === 'eq');
    }
    if (comparison !== 'gt' && comparison !== 'lt') return text.includes(wanted);
    const numeric = isNumeral || DECIMAL.test(text);
    return numeric === NUMBER.test(wanted) && order(text, wanted, numeric) === (comparison === 'gt' ? 1 : -1);
}

/** @param {Params} params Throws if the search cannot be read. */
export function checkSearch({ search = '', field, compare }) {
    if (compare && !field) throw new Error('Name the JSON field or the header to compare, such as customer.id.');
    if (compare !== 'gt' && compare !== 'lt') return;
    if (search === '') throw new Error('Enter the value to compare with.');
    if (AMOUNT.test(folded(search)) && !NUMBER.test(folded(search)))
        throw new Error(`"${search}" is not a number. Write it with digits and a decimal point only, such as 1990.50.`);
}

/** @type {(key: string, value: unknown, context: { source?: string }) => unknown} */
const keepNumerals = (_, value, { source = '' }) => (typeof value === 'number' ? new Numeral(source) : value);

/**
 * Returns the values at a path such as "customer.id". An array stands for each of its items, unless the path has an
 * index. A key may itself have dots.
 * @type {(json: string, path: string) => (string | Numeral)[]}
 */
function valuesAt(json, path) {
    const found = [];
    /** @type {[unknown, string][]} */
    const open = [];
    try {
        // trimStart also removes a byte order mark.
        if (/^\s*[[{]/.test(json)) open.push([JSON.parse(json.trimStart(), keepNumerals), path]);
    } catch {
        return []; // It is no JSON, so it has no fields.
    }
    for (const [value, rest] of open) {
        if (typeof value !== 'object' || value === null || value instanceof Numeral) {
            if (rest === '') found.push(value instanceof Numeral ? value : `${value}`);
            continue;
        }
        if (rest === '' && Object.keys(value).length === 0) found.push(JSON.stringify(value));
        const passes = rest === '' || (Array.isArray(value) && !/^\d+(\.|$)/.test(rest));
        for (const [key, inner] of Object.entries(value)) {
            if (passes) open.push([inner, rest]);
            else if (`${rest}.`.startsWith(`${folded(key)}.`)) open.push([inner, rest.slice(folded(key).length + 1)]);
        }
    }
    return found;
}

/** @type {(params: Params) => boolean} */
export const isSearch = ({ search, field }) => Boolean(search || field);

/** @typedef {Set<'number' | 'text' | 'case'>} Misses the kinds of the field's values that have not matched */

/** @type {(params: Params, misses: Misses) => string | undefined} why a search has found nothing, if that is known */
export function causeOfMiss({ search = '', field, compare }, misses) {
    if (field && misses.size === 0) return `No searched message has a JSON field or a header named ${field}.`;
    if (field && /^(["']).*\1$/.test(search)) return 'Write the value without its quotes.';
    if (misses.has('case')) return 'A value differs only in its letter case.';
    if (compare && misses.has('number') && !NUMBER.test(folded(search)))
        return `${field} has numbers, and "${search}" is not a number.`;
    return undefined;
}

/**
 * Returns the test of a message for the parameters `search`, `field`, `compare` and `format`. The test calls
 * `undecoded` for each payload that it cannot decode, and fills `misses`.
 * @type {(params: Params, undecoded?: () => void, misses?: Misses) => (message: Message) => boolean | Promise<boolean>}
 */
export function matcher({ search = '', field = '', compare, format }, undecoded, misses) {
    const wanted = folded(search),
        name = folded(field);
    const path = name.replace(/\[(\d+)\]/g, '.$1').replace(/^\$?\./, '');
    // The user may have copied the text from indented JSON.
    const forms = [...new Set([wanted, wanted.replaceAll('": ', '":')])];
    const has = (/** @type {string} */ text) => [folded(text)].some((all) => forms.some((form) => all.includes(form)));
    const fits = (/** @type {string | Numeral} */ value) => {
        if (holds(value, compare, search)) return true;
        misses?.add(
            value instanceof Numeral || DECIMAL.test(value)
                ? 'number'
                : compare === 'eq' && folded(value) === wanted
                  ? 'case'
                  : 'text',
        );
        return false;
    };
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
