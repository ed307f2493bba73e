// Writes `midge` commands for a POSIX shell.
import { asText, encode } from './bytes.js';

// A terminal would act on these characters, or would hide them from the user who checks the command.
const INVISIBLE = /(?!\n)[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/u;
const OPERAND_MAX = 2000;
const LINES_MAX = 20;

/** @param {Bytes} bytes */
function printf(bytes) {
    const format = Array.from(bytes, (byte) => {
        const letter = String.fromCharCode(byte);
        return /[\w .,:/{}"[\]=]/.test(letter) ? letter : `\\${byte.toString(8).padStart(3, '0')}`;
    });
    return `printf '${format.join('')}'`;
}

/** @param {string} word */
export function quote(word) {
    if (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(word)) return word;
    const inQuotes = `'${word.replaceAll("'", "'\\''")}'`;
    return inQuotes.replace(new RegExp(INVISIBLE, 'gu'), (letter) => `'"$(${printf(encode(letter))})"'`);
}

/**
 * Returns whether the commands take these bytes literally as an operand. They would expand {{Count}}, for example.
 * @param {Bytes} body
 */
export function fitsOperand(body) {
    const text = asText(body);
    return text !== undefined && text.length <= OPERAND_MAX && !INVISIBLE.test(text) && !text.includes('{{');
}

/** @typedef {Record<string, string | Int | boolean | string[] | undefined>} Options */

/**
 * Returns a command line. An option that is false or undefined is left out, and one with a list is repeated.
 * @param {string} name such as "stream purge"
 * @param {(string | Int)[]} operands
 * @param {Options} options
 * @param {Bytes} [input] the standard input
 */
export function commandLine(name, operands, options, input) {
    const flags = Object.entries(options).flatMap(([option, value]) =>
        [value]
            .flat()
            .flatMap((v) =>
                v === undefined || v === false ? [] : v === true ? [`--${option}`] : [`--${option}`, quote(`${v}`)],
            ),
    );
    const words = operands.map((operand) => quote(`${operand}`));
    const ambiguous = operands.some((operand) => `${operand}`.startsWith('-'));
    const line = ['midge', name, ...(ambiguous ? [...flags, '--', ...words] : [...words, ...flags])].join(' ');
    if (input === undefined) return line;
    const text = asText(input);
    return `${text === undefined || INVISIBLE.test(text) ? printf(input) : `printf %s ${quote(text)}`} | ${line}`;
}

/** @type {<T>(steps: T[], command: (step: T) => string) => string} the commands of the first steps, one on each line */
export const commandLines = (steps, command) =>
    [
        ...steps.slice(0, LINES_MAX).map(command),
        ...(steps.length > LINES_MAX ? [`# and ${steps.length - LINES_MAX} more like these`] : []),
    ].join('\n');
