// The bytes of the NATS client protocol.
import { concat, decode, encode } from '../text/bytes.js';

/** It turns each byte into one character, so offsets in its text are those in the bytes. */
const bytewise = new TextDecoder('latin1');

/**
 * Throws unless the text is a subject. A space or a line break would change the meaning of a protocol line.
 * @param {string} subject
 * @param {{ wildcards?: boolean }} [options]
 */
export function checkSubject(subject, { wildcards = false } = {}) {
    const tokens = subject.split('.');
    if (/[ \t\r\n\f]/.test(subject) || tokens.includes('') || tokens.slice(0, -1).includes('>'))
        throw new Error(`"${subject}" is not a subject. A subject has words with dots between them, and no spaces.`);
    if (!wildcards && (tokens.includes('*') || tokens.includes('>')))
        throw new Error(`"${subject}" has a wildcard, which only a subscription or a filter can have.`);
    // The server closes a connection whose line exceeds max_control_line, which is 4,096 bytes by default.
    if (encode(subject).length > 3900) throw new Error('The subject is too long.');
}

/**
 * @param {Bytes} block
 * @returns {{ status?: number, statusText?: string, headers: Fields }}
 */
export function readHeaders(block) {
    if (block.length === 0) return { headers: [] };
    const [first, ...lines] = decode(block).split('\r\n');
    const [, status, statusText] = /^NATS\/1\.0 +(\d{3}) *(.*)/.exec(first) ?? [];
    return {
        status: status === undefined ? undefined : Number(status),
        statusText,
        headers: lines
            .filter((line) => line !== '')
            .map((line) => {
                const colon = line.indexOf(':');
                return colon < 0 ? [line, ''] : [line.slice(0, colon), line.slice(colon + 1).trim()];
            }),
    };
}

/** @type {(message: Message, name: string) => string | undefined} */
export const header = (message, name) => message.headers.find(([key]) => key === name)?.[1];

/**
 * Returns a PUB or HPUB with its payload.
 * @param {Message} message
 * @param {number} maxPayload
 */
export function writePublish({ subject, reply, headers, data }, maxPayload) {
    checkSubject(subject, { wildcards: true });
    for (const [name, value] of headers) {
        if (!/^[!-9;-~]+$/.test(name) || /[\r\n]/.test(value))
            throw new Error(`"${name}" is not a header. Write each as "Name: value" on a line of its own.`);
    }
    const block = encode(
        headers.length === 0
            ? ''
            : `NATS/1.0\r\n${headers.map(([name, value]) => `${name}: ${value}\r\n`).join('')}\r\n`,
    );
    const total = block.length + data.length;
    if (maxPayload >= 0 && total > maxPayload)
        throw new Error(`The message has ${total} bytes, and the server allows ${maxPayload}.`);
    const target = reply === undefined ? subject : `${subject} ${reply}`;
    const line = block.length === 0 ? `PUB ${target} ${total}\r\n` : `HPUB ${target} ${block.length} ${total}\r\n`;
    return concat([encode(line), block, data, encode('\r\n')]);
}

/** Splits the server's bytes, which may arrive in any pieces, into lines and messages. */
export class Reader {
    /** @type {Bytes[]} */
    #pieces = [];
    #length = 0;
    #needed = 0; // the bytes that complete the first message
    #onLine;
    #onMessage;

    /**
     * @param {(verb: string, rest: string) => void} onLine
     * @param {(sid: string, size: number, read: () => Message) => void} onMessage `read` is not called for a message
     *     that is only counted, which makes that cheap. The payload is a part of a larger buffer.
     */
    constructor(onLine, onMessage) {
        this.#onLine = onLine;
        this.#onMessage = onMessage;
    }

    /** @param {Bytes} piece */
    add(piece) {
        this.#pieces.push(piece);
        this.#length += piece.length;
        if (this.#length < this.#needed) return;
        const bytes = this.#pieces.length === 1 ? piece : concat(this.#pieces),
            text = bytewise.decode(bytes);
        let at = 0;
        for (let next; (next = this.#take(bytes, text, at)) > at;) at = next;
        const rest = bytes.subarray(at);
        this.#pieces = rest.length > 0 ? [rest] : [];
        this.#length = rest.length;
    }

    /**
     * Handles the line or message at an offset, and returns the offset after it. Returns 0 if it is incomplete.
     * @param {Bytes} bytes
     * @param {string} text the same bytes; decoding them once costs far less than decoding each line
     * @param {number} at
     */
    #take(bytes, text, at) {
        const start = text.indexOf('\n', at) + 1;
        this.#needed = 0;
        if (start === 0) return 0;
        const ascii = text.slice(at, start - 2),
            line = /[^ -~]/.test(ascii) ? decode(bytes.subarray(at, start - 2)) : ascii;
        const [verb, subject, sid, ...more] = line.split(/ +/);
        if (verb !== 'MSG' && verb !== 'HMSG') {
            this.#onLine(verb, line.slice(verb.length + 1));
            return start;
        }
        const end = start + Number(more.pop());
        const body = start + (verb === 'HMSG' ? Number(more.pop()) : 0);
        if (bytes.length < end + 2) {
            this.#needed = end + 2 - at;
            return 0;
        }
        this.#onMessage(sid, end - start, () => ({
            subject,
            reply: more[0],
            data: bytes.subarray(body, end),
            ...(body > start ? readHeaders(bytes.subarray(start, body)) : { headers: [] }),
        }));
        return end + 2;
    }
}
