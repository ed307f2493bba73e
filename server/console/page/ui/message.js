// Shows messages: their headers, and their payloads decoded, as text or as hex.
import { compressionOf, decodeAs, decodePayload, decompress, formatOf, FORMATS } from '../decode/payload.js';
import { asText, decode, hexDump, toHex } from '../text/bytes.js';
import { layOut, readable } from '../text/json.js';
import { localTime, size } from '../text/units.js';
import { h, isSelected, keep, show } from './dom.js';
import { remembered } from './place.js';
import { actions, button, copyButton, facts, notice, save } from './widgets.js';

const SHOWN_MAX = 128 << 10;
const HEX_MAX = 16 << 10;
const HEADERS_MAX = 200;
const HEADERS_UNFOLDED = 6;
const PREVIEW_MAX = 200;

/** @typedef {import('../decode/payload.js').Payload} Payload */
/** @typedef {{ format?: string, search?: string }} Viewing the format that the user has chosen, and the text to mark */

/** @type {(text: string) => boolean} Logs have the escapes of a terminal's colours, which leave them text. */
const isBinary = (text) => /[\0-\x08\x0e-\x1a\x1c-\x1f\ufffd]/.test(text);

/** @type {(text: string, search?: string) => Child} */
function marked(text, search) {
    const at = search ? text.toLowerCase().indexOf(search.toLowerCase()) : -1,
        end = at + (search?.length ?? 0);
    return at < 0 ? text : [text.slice(0, at), h('mark', '', text.slice(at, end)), text.slice(end)];
}

/** @type {(message: Payload) => string | undefined} */
const omission = ({ headers }) =>
    headers?.some(([key]) => key === 'Midge-Dead-Letter-Omitted')
        ? 'The body was too large for the dead letter.'
        : undefined;

/** @type {WeakMap<Bytes, HTMLElement>} the previews of compressed payloads, which are filled later */
const previews = new WeakMap();

/**
 * Returns the start of a payload, or the part around the searched text, for one line of a list.
 * @param {Payload} message
 * @param {Viewing} [viewing]
 */
export function preview(message, { format = formatOf(message), search } = {}) {
    const { data } = message,
        isPlain = !format && !search && compressionOf(message) === undefined;
    if (data.length === 0) return h('span', 'preview soft', omission(message) ?? 'empty');
    const element = previews.get(data) ?? h('span', 'preview');
    /** @param {import('../decode/payload.js').Decoded} decoded */
    const fill = ({ text, error }) => {
        const all = /^\s*[[{"]/.test(text) ? readable(text.slice(0, SHOWN_MAX)) : text;
        const at = search ? all.toLowerCase().indexOf(search.toLowerCase()) : 0,
            from = at > 40 ? at - 20 : 0;
        const part = all.slice(from, from + PREVIEW_MAX),
            binary = error !== undefined || isBinary(part);
        element.classList.toggle('soft', binary);
        show(
            element,
            binary ? toHex(data.subarray(0, 32), ' ') : [from > 0 && '…', marked(part.replace(/\s+/g, ' '), search)],
        );
        return element;
    };
    if (previews.has(data)) return element;
    const decoded = decodePayload(isPlain ? { data: data.subarray(0, 8 * PREVIEW_MAX) } : message, format || undefined);
    if (!(decoded instanceof Promise)) return fill(decoded);
    previews.set(data, keep(element));
    decoded.then(fill);
    return element;
}

/** @type {(text: string, search?: string) => Child[] | undefined} */
const indented = (text, search) =>
    layOut(text, SHOWN_MAX)?.map((token) =>
        token.kind ? h('span', `json-${token.kind}`, marked(token.text, search)) : token.text,
    );

/**
 * Returns what a payload looks like in one format, the text for the clipboard, and how much is shown.
 * @type {(data: Bytes, format: string, search?: string) => { body: Child, text?: string, cut?: number, error?: Error }}
 */
function render(data, format, search) {
    const { text, error } = decodeAs(data, format);
    if (format === 'Hex' || error !== undefined)
        return {
            body: hexDump(data.subarray(0, HEX_MAX)),
            text: asText(data),
            cut: data.length > HEX_MAX ? HEX_MAX : undefined,
            error,
        };
    return {
        body: (format !== 'Text' && indented(text, search)) || marked(text.slice(0, SHOWN_MAX), search),
        text: FORMATS.has(format) ? text : asText(data),
        cut: text.length > SHOWN_MAX ? SHOWN_MAX : undefined,
    };
}

/**
 * @param {Payload} message
 * @param {string} fileName
 * @param {Viewing & { title?: string }} [options] With a title, the user does not choose the format.
 */
export function payload(message, fileName, { title, format: chosen, search } = {}) {
    const { data: stored } = message,
        compression = compressionOf(message),
        box = keep(h('div', 'payload'));
    if (stored.length === 0) return h('div', 'soft', omission(message) ?? 'The payload is empty.');
    /** @type {Bytes | undefined} */
    let expanded;
    /** @type {Child} */
    let failure;

    /** @type {(data: Bytes, wanted?: string) => void} */
    const draw = (data, wanted) => {
        const raw = decode(data),
            isJson = layOut(raw, 0) !== undefined,
            isPacked = compression !== undefined && data === stored;
        const named = isPacked ? undefined : chosen || formatOf(message);
        const names = [...(isJson ? ['JSON'] : []), ...(isJson && !named ? [] : FORMATS.keys()), 'Text', 'Hex'];
        const format = wanted ?? named ?? (isJson ? 'JSON' : isBinary(raw) ? 'Hex' : 'Text');
        const { body, text, cut, error } = render(data, format, search),
            plain = expanded;
        /** @type {(label: string, pressed: boolean, onclick: () => void) => HTMLElement} */
        const option = (label, pressed, onclick) =>
            h('button', { type: 'button', 'aria-pressed': `${pressed}`, onclick }, label);
        show(
            box,
            h(
                'div',
                'bar',
                compression &&
                    plain &&
                    h(
                        'span',
                        'switch',
                        option(compression, !isPacked, () => draw(isPacked ? plain : stored)),
                    ),
                title ??
                    h(
                        'span',
                        { class: 'switch', role: 'group', 'aria-label': 'Format' },
                        names.map((name) => option(name, name === format, () => draw(data, name))),
                    ),
                h(
                    'span',
                    'soft',
                    (cut && `The first ${size(cut)} of `) || '',
                    size(data.length),
                    data !== stored && `, stored as ${size(stored.length)}`,
                ),
                actions(
                    text !== undefined && copyButton(text),
                    button('Download', () => save(stored, fileName)),
                ),
            ),
            failure,
            error && notice('warning', `This cannot be read as ${format}. ${error.message}`),
            keep(h('pre', { class: format === 'Hex' || error ? 'hex' : undefined, tabindex: 0 }, body)),
        );
    };
    if (compression === undefined) draw(stored);
    else {
        decompress(stored, compression).then(
            (plain) => draw((expanded = plain)),
            (error) => {
                failure = keep(notice('warning', `This cannot be read as ${compression}. ${error.message}`));
                draw(stored);
            },
        );
    }
    return box;
}

/** @type {(message: Message, viewing?: Viewing) => Child} */
export function messageBody(message, viewing) {
    const { subject, reply, headers, status, statusText } = message;
    const list =
        (headers.length > 0 || reply !== undefined || status !== undefined) &&
        h(
            'div',
            'headers',
            facts([
                ['Status', status === undefined ? undefined : `${status} ${statusText}`.trim()],
                ['Reply to', reply],
                ...headers.slice(0, HEADERS_MAX),
                ['…', headers.length > HEADERS_MAX ? `${headers.length - HEADERS_MAX} more headers` : undefined],
            ]),
        );
    const body = payload(message, subject, viewing);
    return headers.length > HEADERS_UNFOLDED
        ? [body, h('details', '', h('summary', '', `${headers.length} headers`), list)]
        : [list, body];
}

/** @type {(label: string, time: string, subject: Child, message: Payload, viewing?: Viewing) => Child} */
export const messageLine = (label, time, subject, message, viewing) => [
    h('span', 'seq soft', label),
    h('span', 'subject', subject),
    preview(message, viewing),
    h('span', 'n soft size', size(message.data.length)),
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
 * A list of messages, each a line that opens. It keeps the element of each message, so an open one stays open,
 * also after Back.
 * @template {{ seq: bigint, time: string }} M
 */
export class MessageList {
    element = keep(h('div', 'messages'));
    /** @type {Map<string, HTMLDetailsElement>} */
    #rows = new Map();
    /** @type {Set<string>} */
    #opened = remembered('opened', () => new Set());
    #isDrawn = false;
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

    /** Whether the user has opened or selected one of the messages. A live view then holds still. */
    get isOpen() {
        return [...this.#rows.values()].some((row) => row.open) || isSelected(this.element);
    }

    /** @param {{ seq: bigint, time: string }} message Returns whether the user has left its line open, also before Back. */
    hasOpened(message) {
        return this.#opened.has(identity(message));
    }

    /**
     * Whether new messages would push away what the user is reading, or has reached with the keyboard. Before the first
     * draw, that is the page to which Back returns.
     */
    get isInUse() {
        return (
            !this.#isDrawn ||
            this.isOpen ||
            this.element.getBoundingClientRect().top < 0 ||
            this.element.querySelector(':focus-visible') !== null
        );
    }

    /** @param {M[]} messages */
    draw(messages) {
        this.#isDrawn = true;
        this.#rows = new Map(
            messages.map((message) => [identity(message), this.#rows.get(identity(message)) ?? this.#row(message)]),
        );
        show(this.element, [...this.#rows.values()]);
        return this.element;
    }

    /** @param {M} message */
    #row(message) {
        const id = identity(message),
            row = h('details', { open: this.#opened.has(id) }, h('summary', '', this.#line(message)));
        const update = () => {
            if (row.open && row.children.length === 1) row.append(h('div', 'stack opened', this.#details(message)));
            if (row.open) this.#opened.add(id);
            else this.#opened.delete(id);
        };
        row.addEventListener('toggle', update);
        update();
        return keep(row);
    }
}
