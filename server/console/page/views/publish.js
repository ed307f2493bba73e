// Publishes, sends requests, and shows the messages of a subscription.
import { NoReplyError, NoRespondersError } from '../nats/connection.js';
import { checkSubject } from '../nats/protocol.js';
import { encode } from '../text/bytes.js';
import { fitsOperand } from '../text/shell.js';
import { count, exact, plural, readDuration } from '../text/units.js';
import { actionForm } from '../ui/action.js';
import { setParams } from '../ui/address.js';
import { field, fields, input, select, textarea } from '../ui/dialog.js';
import { h, keep, show } from '../ui/dom.js';
import { messageBody, messageLine, MessageList } from '../ui/message.js';
import { explain } from '../ui/panel.js';
import { badge, button, card, commandBox, empty, head, heading, liveBadge } from '../ui/widgets.js';
import { showTrace } from './trace.js';

const TIMEOUT_MAX_MS = 3600000;
const TICK_MS = 250;
const SHOWN_MAX = 200;
const SHOWN_BYTES = 32 << 20;
const KEPT_PER_TICK = 100;
// A browser cannot slow its WebSocket down. Above these amounts in one tick, the view unsubscribes until the next.
const RECEIVED_PER_TICK = 1000;
const BYTES_PER_TICK = 2 << 20;

const MODES = { publish: 'Publish', stream: 'Publish to a stream', request: 'Request', trace: 'Trace only' };

/** @type {(text: string) => Fields} */
const readHeaderLines = (text) =>
    text
        .split('\n')
        .filter((line) => line.trim() !== '')
        .map((line) => {
            const [, name, value] = /^\s*([!-9;-~]+):(.*)$/s.exec(line) ?? [];
            if (name === undefined)
                throw new Error(`"${line}" is not a header. Write each as "Name: value" on a line of its own.`);
            return [name, value.trim()];
        });

/**
 * @param {Context} context
 * @param {{ subject?: string, mode?: keyof typeof MODES }} start With a mode, the user cannot choose another.
 * @returns {import('../ui/dialog.js').Action}
 */
export function publishAction(context, start) {
    const { nc, js } = context;
    const target = input('to', start.subject, 'orders.new'),
        mode = select('mode', MODES, start.mode);
    const body = textarea('payload', '', 5, '{"item": "apple", "count": 3}'),
        lines = textarea('headers', '', 2, 'Name: value'),
        patience = input('timeout', '', '5s'),
        answer = h('div', 'stack');
    return {
        verb: 'Send',
        draft: `publish ${start.subject}`,
        body: [
            fields(
                field('Subject', target),
                !start.mode && [field('Kind', mode), field('Timeout of a request', patience)],
            ),
            field('Payload', body),
            field('Headers', lines),
            answer,
        ],
        plan() {
            const subject = target.value.trim(),
                data = encode(body.value),
                headers = readHeaderLines(lines.value),
                kind = mode.value;
            checkSubject(subject);
            const wait = (kind === 'request' && patience.value.trim()) || undefined,
                timeout = wait === undefined ? undefined : Number(readDuration(wait)) / 1e6;
            if (timeout === 0 || (timeout ?? 0) > TIMEOUT_MAX_MS) throw new Error('Write a timeout of up to an hour.');
            const name = kind === 'request' || kind === 'trace' ? kind : 'pub',
                options = {
                    jetstream: kind === 'stream',
                    header: headers.map((pair) => pair.join(':')),
                    timeout: wait,
                };
            return {
                command: fitsOperand(data)
                    ? js.command(name, [subject, body.value], options)
                    : js.command(name, [subject], { ...options, 'force-stdin': kind === 'trace' }, data),
                async run() {
                    answer.replaceChildren();
                    nc.forgetDenials();
                    if (kind === 'trace') return showTrace(context, { subject, headers, data }, answer);
                    if (kind === 'publish')
                        return nc
                            .attempt(() => nc.publish({ subject, headers, data }))
                            .then(() => `Published to ${subject}`);
                    if (kind === 'stream') {
                        const ack = await nc
                            .attempt(() => js.store(subject, data, headers))
                            .catch((error) => {
                                if (error instanceof NoRespondersError) throw new Error(`No stream stores ${subject}.`);
                                throw error instanceof NoReplyError
                                    ? new NoReplyError(`No stream has acknowledged the message. ${error.message}`)
                                    : error;
                            });
                        return `Stored in ${ack.stream} as message ${ack.seq}${ack.duplicate ? ' (a duplicate)' : ''}`;
                    }
                    const began = performance.now(),
                        reply = await nc.attempt(() => nc.request(subject, data, { headers, timeout }));
                    answer.append(
                        h(
                            'div',
                            'stack reply',
                            h('b', '', `Reply after ${count(performance.now() - began)} ms`),
                            messageBody(reply),
                        ),
                    );
                    return `A reply has arrived${reply.status === undefined ? '' : ` with the status ${reply.status}`}`;
                },
            };
        },
    };
}

/** @type {(message: Message) => Message} A kept message must not keep the buffer in which it has arrived. */
const copied = (message) => ({ ...message, data: message.data.slice() });

/** @typedef {Message & { seq: bigint, time: string }} Received */

/** @param {Received[]} messages Returns as many of the first as a list may hold. */
function newest(messages) {
    let bytes = 0;
    return messages.slice(0, SHOWN_MAX).filter(({ data }) => (bytes += data.length) - data.length < SHOWN_BYTES);
}

/**
 * Shows the latest messages of a subject until `signal` is aborted. Its memory and work are bounded at any rate.
 * @type {(context: Context, subject: string, signal: AbortSignal, box: HTMLElement) => void}
 */
function watch({ nc }, subject, signal, box) {
    const list = new MessageList(
        (/** @type {Received} */ m) => messageLine(`${m.seq}`, m.time, m.subject, m),
        messageBody,
    );
    /** @type {Received[]} */
    let messages = [];
    /** @type {Received[]} those that the list does not show yet, because the user is reading it */
    let fresh = [];
    let received = 0,
        skipped = 0,
        absentMs = 0,
        interrupted = false;
    let tick = { messages: 0, bytes: 0, stopped: 0 };
    /** @type {Error | undefined} */
    let failure;

    const subscribe = () =>
        nc.subscribe({
            subject,
            onError: (error) => (failure = error),
            onMessage(size, read) {
                received++;
                tick.bytes += size;
                if (++tick.messages <= KEPT_PER_TICK)
                    fresh.unshift({ ...copied(read()), seq: BigInt(received), time: new Date().toISOString() });
                else skipped++;
                if (tick.messages >= RECEIVED_PER_TICK || tick.bytes >= BYTES_PER_TICK) {
                    tick.stopped = performance.now();
                    unsubscribe();
                }
            },
        });
    let unsubscribe = subscribe();

    const draw = () =>
        show(
            box,
            failure
                ? explain(failure)
                : [
                      h(
                          'div',
                          'live soft',
                          signal.aborted ? badge('stopped', 'note') : liveBadge(nc.online, list.isOpen),
                          `${plural(received, 'message')} received.`,
                          list.isOpen &&
                              !signal.aborted &&
                              ' Close the open message, or clear the selection, to go on.',
                          skipped > 0 &&
                              badge(
                                  `skipped ${exact(skipped)} of them`,
                                  'warning',
                                  'They arrived too fast, or too many arrived while a message was open.',
                              ),
                          absentMs > 0 &&
                              badge(
                                  `too fast: not listening for ${count(absentMs / 1000)} s in all`,
                                  'warning',
                                  'Use a narrower subject, or a stream.',
                              ),
                          interrupted && badge('missed what was sent during a reconnect', 'warning'),
                      ),
                      messages.length > 0
                          ? list.draw(messages)
                          : empty('Waiting for messages', [
                                'What is published to ',
                                h('code', '', subject),
                                ' from now on will appear here.',
                            ]),
                  ],
        );

    const timer = setInterval(() => {
        if (tick.stopped > 0) {
            absentMs += performance.now() - tick.stopped;
            unsubscribe = subscribe();
        }
        tick = { messages: 0, bytes: 0, stopped: 0 };
        skipped += fresh.length - newest(fresh).length;
        fresh = newest(fresh);
        if (!list.isOpen) [messages, fresh] = [newest([...fresh, ...messages]), []];
        draw();
    }, TICK_MS);
    nc.addEventListener('change', () => (interrupted ||= !nc.online), { signal });
    signal.addEventListener('abort', () => {
        clearInterval(timer);
        unsubscribe();
        messages = newest([...fresh, ...messages]);
        draw();
    });
    draw();
}

/** @param {Context} context */
function subscriber(context) {
    const subject = input('subject', context.params.subject, 'orders.>'),
        box = h('div', 'stack'),
        command = h('div', 'stack');
    let running = new AbortController();
    const stop = button('Stop', () => {
        running.abort();
        stop.disabled = true;
    });
    const start = () => {
        running.abort();
        running = new AbortController();
        try {
            const wanted = subject.value.trim() || '>';
            watch(context, wanted, AbortSignal.any([running.signal, context.signal]), box);
            setParams(context.params, { subject: wanted });
            show(command, commandBox(context.js.command('sub', [wanted])));
            subject.value = wanted;
            stop.disabled = false;
        } catch (error) {
            show(box, explain(error));
        }
    };
    const onsubmit = (/** @type {Event} */ event) => {
        event.preventDefault();
        start();
    };
    stop.disabled = true;
    show(
        box,
        empty('Not subscribed', [
            'Enter a subject to see its messages as they are published. ',
            h('code', '', '*'),
            ' stands for one word, and ',
            h('code', '', '>'),
            ' for all that follow.',
        ]),
    );
    if (context.params.subject) start();
    return keep(
        card(
            head('Subscribe'),
            h(
                'form',
                { class: 'filters', onsubmit },
                h('label', '', h('span', '', 'Subject'), subject),
                h('button', 'primary', 'Subscribe'),
                stop,
            ),
            box,
            command,
        ),
    );
}

/** @type {View} */
export const publishView = (context) => [
    heading([], 'Publish & subscribe', undefined),
    h(
        'div',
        'columns uneven',
        card(head('Send a message'), actionForm(publishAction(context, {}))),
        subscriber(context),
    ),
];
