// Shows messages: their headers, and their payloads as JSON, text or hex.
import { asText, decode, hexDump, toHex } from '../text/bytes.js';
import { layOut } from '../text/json.js';
import { localTime, size } from '../text/units.js';
import { h, keep, show } from './dom.js';
import { actions, button, copyButton, facts, save } from './widgets.js';

const SHOWN_MAX = 128 << 10;
const HEX_MAX = 16 << 10;
const HEADERS_MAX = 200;
const HEADERS_UNFOLDED = 6;
const PREVIEW_MAX = 200;

/**
 * Returns the start of a payload, for one line of a list.
 * @param {Bytes} data
 */
export function preview(data) {
    const start = decode(data.subarray(0, PREVIEW_MAX));
    if (data.length === 0) return h('span', 'preview soft', 'empty');
    // The cut may have split the last character.
    const binary = /[\0-\x08\x0e-\x1f\ufffd]/.test(data.length > PREVIEW_MAX ? start.slice(0, -1) : start);
    return binary
        ? h('span', 'preview soft', toHex(data.subarray(0, 32), ' '))
        : h('span', 'preview', start.replace(/\s+/g, ' '));
}

/**
 * @param {Bytes} data
 * @param {string} fileName
 * @param {{ title?: string }} [options] With a title, the user does not choose the format.
 */
export function payload(data, fileName, { title } = {}) {
    if (data.length === 0) return h('div', 'soft', 'The payload is empty.');
    const text = asText(data),
        tokens = text !== undefined && data.length <= SHOWN_MAX ? layOut(text) : undefined;
    const formats = new Map([
        ['JSON', () => tokens?.map((token) => (token.kind ? h('span', `json-${token.kind}`, token.text) : token.text))],
        ['Text', () => [decode(data.subarray(0, SHOWN_MAX))]],
        ['Hex', () => [hexDump(data.subarray(0, HEX_MAX))]],
    ]);
    if (tokens === undefined) formats.delete('JSON');
    const box = keep(h('div', 'payload'));
    /** @param {string} format */
    const draw = (format) => {
        const shown = format === 'Hex' ? HEX_MAX : SHOWN_MAX;
        show(
            box,
            h(
                'div',
                'bar',
                title ??
                    h(
                        'span',
                        { class: 'switch', role: 'group', 'aria-label': 'Format' },
                        [...formats.keys()].map((name) =>
                            h(
                                'button',
                                { type: 'button', 'aria-pressed': `${name === format}`, onclick: () => draw(name) },
                                name,
                            ),
                        ),
                    ),
                h(
                    'span',
                    'soft',
                    data.length > shown ? `The first ${size(shown)} of ${size(data.length)}` : size(data.length),
                ),
                actions(
                    text !== undefined && copyButton(text),
                    button('Download', () => save(data, fileName)),
                ),
            ),
            keep(h('pre', { class: format === 'Hex' ? 'hex' : undefined, tabindex: 0 }, formats.get(format)?.())),
        );
    };
    draw(tokens ? 'JSON' : text === undefined ? 'Hex' : 'Text');
    return box;
}

/** @param {Message} message */
export function messageBody({ subject, reply, headers, data }) {
    const list =
        (headers.length > 0 || reply !== undefined) &&
        h(
            'div',
            'headers',
            facts([
                ['Reply to', reply],
                ...headers.slice(0, HEADERS_MAX),
                ['…', headers.length > HEADERS_MAX ? `${headers.length - HEADERS_MAX} more headers` : undefined],
            ]),
        );
    const body = payload(data, subject);
    return headers.length > HEADERS_UNFOLDED
        ? [body, h('details', '', h('summary', '', `${headers.length} headers`), list)]
        : [list, body];
}

/** @type {(label: string, time: string, subject: Child, data: Bytes) => Child} */
export const messageLine = (label, time, subject, data) => [
    h('span', 'seq soft', label),
    h('span', 'subject', subject),
    preview(data),
    h('span', 'n soft size', size(data.length)),
    h('time', { class: 'n soft', title: time }, localTime(time)),
];

/** @type {(message?: { seq: bigint, time: string }) => string} A stream that was created anew repeats its sequences. */
export const identity = (message) => `${message?.seq} ${message?.time}`;

/**
 * Returns a function that draws a message, and keeps the element while the message stays the same.
 * @param {(message: StoredMessage) => Child} draw
 */
export function drawnOnce(draw) {
    /** @type {{ id: string, element: HTMLElement } | undefined} */
    let last;
    return (/** @type {StoredMessage} */ message) => {
        if (last?.id !== identity(message))
            last = { id: identity(message), element: keep(h('div', 'stack', draw(message))) };
        return last.element;
    };
}

/**
 * A list of messages, each a line that opens. It keeps the element of each message, so an open one stays open.
 * @template {{ seq: bigint, time: string }} M
 */
export class MessageList {
    element = keep(h('div', 'messages'));
    /** @type {Map<string, HTMLDetailsElement>} */
    #rows = new Map();
    #line;
    #details;

    /**
     * @param {(message: M) => Child} line
     * @param {(message: M) => Child} details is called when the user first opens the line
     */
    constructor(line, details) {
        this.#line = line;
        this.#details = details;
    }

    /** Whether the user is reading one of the messages. A live view then holds still. */
    get isOpen() {
        return [...this.#rows.values()].some((row) => row.open);
    }

    /** @param {M[]} messages */
    draw(messages) {
        this.#rows = new Map(
            messages.map((message) => [identity(message), this.#rows.get(identity(message)) ?? this.#row(message)]),
        );
        show(this.element, [...this.#rows.values()]);
        return this.element;
    }

    /** @param {M} message */
    #row(message) {
        const row = h('details', {}, h('summary', '', this.#line(message)));
        row.addEventListener('toggle', () => row.append(h('div', 'stack opened', this.#details(message))), {
            once: true,
        });
        return keep(row);
    }
}
