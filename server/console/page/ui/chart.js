// Rates and charts. The server keeps no history for clients, so the samples are those of the open view.
import { count } from '../text/units.js';
import { h, svg } from './dom.js';

const HISTORY_MS = 300000;
const HEIGHT = 110,
    TOP = 8;

/** @typedef {{ time: number, values: (number | undefined)[] }} Sample */

/** Returns a function that takes the readings of a counter, and returns its growth per second. */
export function rateMeter() {
    /** @type {{ time: number, value: bigint, rate?: number } | undefined} */
    let last;
    return (/** @type {Int} */ reading) => {
        const time = performance.now(),
            value = BigInt(reading);
        if (last === undefined || value < last.value) last = { time, value };
        else if (time - last.time > 500)
            last = { time, value, rate: (Number(value - last.value) * 1000) / (time - last.time) };
        return last.rate;
    };
}

/** Returns a function that takes the readings of several counters by their names, and returns their rates. */
export function rateMeters() {
    /** @type {Map<string, ReturnType<typeof rateMeter>>} */
    let meters = new Map();
    return (/** @type {[string, Int][]} */ readings) => {
        meters = new Map(readings.map(([name]) => [name, meters.get(name) ?? rateMeter()]));
        return new Map(readings.map(([name, reading]) => [name, meters.get(name)?.(reading)]));
    };
}

/**
 * Returns a function that adds one value for each label, and returns the chart.
 * @param {string} title
 * @param {string[]} labels
 */
export function chart(title, labels) {
    /** @type {Sample[]} */
    let samples = [];
    return (/** @type {Sample['values']} */ ...values) => {
        const now = performance.now();
        samples = [...samples.filter(({ time }) => now - time < HISTORY_MS), { time: now, values }];
        const span = now - samples[0].time > 60000 ? HISTORY_MS : 60000;
        const most = Math.max(2, ...samples.flatMap((sample) => sample.values.map((value) => value ?? 0)));
        const unit = 10 ** Math.floor(Math.log10(most));
        const top = unit * ([1, 2, 4, 6, 8].find((n) => n * unit >= most) ?? 10);
        const y = (/** @type {number} */ value) => (HEIGHT - 1 - ((HEIGHT - TOP) * value) / top).toFixed(1);
        const lines = labels.map((_, i) => {
            const points = samples.flatMap(({ time, values: { [i]: value } }) =>
                value === undefined ? [] : [[(1000 - (1000 * (now - time)) / span).toFixed(1), y(value)]],
            );
            return (
                points.length > 1 &&
                svg(
                    'g',
                    { class: `series${i}` },
                    svg('polygon', { points: `${points[0][0]},${HEIGHT} ${points.join(' ')} 1000,${HEIGHT}` }),
                    svg('polyline', { points: points.join(' ') }),
                )
            );
        });
        return h(
            'section',
            'card stack',
            h(
                'div',
                'head',
                h('h2', '', title),
                labels.map((label, i) =>
                    h('span', `key series${i}`, `${label} ${values[i] === undefined ? '–' : count(values[i])}`),
                ),
            ),
            h(
                'div',
                'chart',
                h(
                    'div',
                    'y soft',
                    [top, top / 2, 0].map((n) => h('span', '', count(n))),
                ),
                svg(
                    'svg',
                    { viewBox: `0 0 1000 ${HEIGHT}`, preserveAspectRatio: 'none', role: 'img', 'aria-label': title },
                    [0, top / 2, top].map((n) => svg('line', { x1: 0, x2: 1000, y1: y(n), y2: y(n) })),
                    lines,
                ),
                h('div', 'x soft', h('span', '', `−${span / 60000} min`), h('span', '', 'now')),
            ),
        );
    };
}
