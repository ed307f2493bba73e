// Writes and reads counts, sizes, durations and times. Sizes and durations have the syntax of the `midge` commands.

/** @type {(n: number, step: number, units: string[]) => string} */
function short(n, step, units) {
    let i = 0;
    for (; Math.abs(n) >= step && i < units.length - 1; i++) n /= step;
    return Number(n.toFixed(n < 10 ? (i > 0 ? 2 : 1) : n < 100 && i > 0 ? 1 : 0)) + units[i];
}

/** @type {(n: Int) => string} */
export const count = (n) => short(Number(n), 1000, ['', 'k', 'M', 'G', 'T', 'P', 'E']);

/** @type {(n: Int) => string} */
export const size = (n) => short(Number(n), 1024, [' B', ' KiB', ' MiB', ' GiB', ' TiB', ' PiB', ' EiB']);

/** @type {(n: Int) => string} */
export const exact = (n) => n.toLocaleString('en-US');

/** @type {(n: Int, word: string) => string} */
export const plural = (n, word) => `${exact(n)} ${word}${Number(n) === 1 ? '' : 's'}`;

/** @type {[string, bigint][]} */
const DURATIONS = [
    ['d', 86400_000_000_000n],
    ['h', 3600_000_000_000n],
    ['m', 60_000_000_000n],
    ['s', 1000_000_000n],
    ['ms', 1000_000n],
    ['us', 1000n],
    ['ns', 1n],
];
/** @type {[string, bigint][]} */
const SIZES = [
    ['TB', 1n << 40n],
    ['GB', 1n << 30n],
    ['MB', 1n << 20n],
    ['KB', 1n << 10n],
    ['', 1n],
];

/** @type {(n: bigint) => Int} */
const narrow = (n) => (Number.isSafeInteger(Number(n)) ? Number(n) : n);

/** @type {(whole: string, fraction: string, unit: bigint) => bigint} */
const scaled = (whole, fraction, unit) => (BigInt(whole + fraction) * unit) / 10n ** BigInt(fraction.length);

/** @param {Int} ns */
export function writeDuration(ns) {
    let rest = BigInt(ns);
    return (
        DURATIONS.map(([name, unit]) => {
            const n = rest / unit;
            rest %= unit;
            return n > 0n ? `${n}${name}` : '';
        }).join('') || '0s'
    );
}

/** @param {string} text such as 90s, 1h30m or 7d */
export function readDuration(text) {
    const part = /(\d+)(?:\.(\d+))?\s*(ms|us|ns|d|h|m|s)\s*/g;
    if (text === '' || text.replace(part, '') !== '') throw new Error('Write a duration such as 90s, 1h30m or 7d.');
    let ns = 0n;
    for (const [, whole, fraction = '', name] of text.matchAll(part))
        ns += scaled(whole, fraction, new Map(DURATIONS).get(name) ?? 1n);
    return narrow(ns);
}

/** @param {Int} bytes */
export function writeSize(bytes) {
    const [name, unit] = SIZES.find(([, u]) => BigInt(bytes) % u === 0n) ?? ['', 1n];
    return `${BigInt(bytes) / unit}${name}`;
}

/** @param {string} text such as 512, 64KB or 1.5GiB */
export function readSize(text) {
    const [, whole, fraction = '', letter] = /^(\d+)(?:\.(\d+))?\s*(?:([KMGT])I?B|B)?$/.exec(text.toUpperCase()) ?? [];
    if (whole === undefined) throw new Error('Write a size such as 512KB or 10GB.');
    return narrow(scaled(whole, fraction, new Map(SIZES).get(`${letter}B`) ?? 1n));
}

/** @param {string} text */
export function readInteger(text) {
    if (!/^\d{1,20}$/.test(text)) throw new Error('Write a whole number.');
    return narrow(BigInt(text));
}

/**
 * Returns the milliseconds of a date, or of a time as `localTime` or RFC 3339 writes it, or NaN. Without a zone it is local.
 * @param {string} text
 */
export function readTime(text) {
    const [, day, time = '00:00', zone = ''] =
        /^(\d{4}-\d\d-\d\d)(?:(?:T|\s+)([\d:.]+))?\s*(UTC|Z|[+-]\d\d:?\d\d)?$/.exec(text.toUpperCase()) ?? [];
    return day === undefined ? NaN : Date.parse(`${day}T${time}${zone === 'UTC' ? 'Z' : zone}`);
}

/**
 * Returns a time such as "3 min ago", or undefined for the API's zero time.
 * @param {string | undefined} time
 */
export function ago(time) {
    const seconds = (Date.now() - Date.parse(time ?? '')) / 1000;
    if (Number.isNaN(seconds) || time?.startsWith('0001')) return undefined;
    const [unit, name] =
        seconds >= 172800 ? [86400, 'days'] : seconds >= 7200 ? [3600, 'h'] : seconds >= 120 ? [60, 'min'] : [1, 's'];
    return seconds < 2 ? 'just now' : `${Math.floor(seconds / unit)} ${name} ago`;
}

/**
 * Returns the local time as "2030-01-31 08:00:00 +01:00", or with "UTC".
 * @param {string} time
 */
export function localTime(time) {
    const date = new Date(time);
    if (Number.isNaN(date.getTime())) return time;
    const offset = -date.getTimezoneOffset() * 60000;
    const zone =
        offset === 0 ? 'UTC' : `${offset < 0 ? '-' : '+'}${new Date(Math.abs(offset)).toISOString().slice(11, 16)}`;
    return `${new Date(date.getTime() + offset).toISOString().slice(0, 19).replace('T', ' ')} ${zone}`;
}
