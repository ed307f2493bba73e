// The dialogs that create, pause, reset and delete a consumer.
import { ApiError, token } from '../nats/jetstream.js';
import { withSafeguards } from '../nats/risks.js';
import { localTime, readDuration, readInteger, writeDuration } from '../text/units.js';
import { address, go } from '../ui/address.js';
import { ask, confirm, field, input } from '../ui/dialog.js';
import { h } from '../ui/dom.js';
import { choice, KINDS, settingsEditor } from '../ui/settings.js';

/** @type {import('../ui/settings.js').Setting[]} */
export const CONSUMER_SETTINGS = [
    { label: 'Subject filter', key: 'filter_subject', option: 'filter', kind: KINDS.text, example: 'all subjects' },
    {
        label: 'Start at',
        key: 'deliver_policy',
        option: 'deliver',
        kind: choice({
            all: 'The first message',
            new: 'The next new message',
            last: 'The last message',
            last_per_subject: 'The last of each subject',
        }),
    },
    {
        label: 'Ack wait',
        key: 'ack_wait',
        option: 'wait',
        kind: KINDS.duration,
        example: '30s',
        hint: 'Then a message is delivered again',
    },
    {
        label: 'Maximum deliveries',
        key: 'max_deliver',
        option: 'max-deliver',
        kind: KINDS.count,
        example: 'unlimited',
        hint: 'Then a message is given up',
    },
    {
        label: 'Dead-letter subject',
        key: 'midge.dead_letter',
        option: 'dead-letter',
        kind: KINDS.text,
        example: 'none',
        hint: 'Another stream must store it',
    },
    {
        label: 'Order by key',
        key: 'midge.order_by',
        option: 'order-by',
        kind: KINDS.text,
        example: 'none',
        hint: 'subject, token:2 or header:NAME',
    },
    {
        label: 'At a dead letter',
        key: 'midge.stop_key',
        option: 'stop-key',
        kind: choice({ '': 'Go on', true: 'Stop its key' }),
    },
];

/** @typedef {(context: Context, consumer: ConsumerInfo) => void} Change */

/** @type {(context: Context, stream: string) => void} */
export function createConsumer({ js }, stream) {
    const name = input('name', '', 'workers');
    const editor = settingsEditor(
        CONSUMER_SETTINGS,
        { ack_policy: 'explicit', deliver_policy: 'all' },
        { first: field('Name', name) },
    );
    ask(`New consumer of ${stream}`, {
        verb: 'Create',
        body: editor.element,
        plan() {
            const consumer = token(name.value.trim()),
                { config, options, input: json } = editor.read({ name: consumer, durable_name: consumer });
            if (config.filter_subject?.includes(',')) {
                config.filter_subjects = config.filter_subject
                    .split(',')
                    .map((/** @type {string} */ filter) => filter.trim());
                delete config.filter_subject;
            }
            return {
                command: js.command('consumer add', [stream, consumer], options, json),
                async run() {
                    // Permissions can restrict a user to consumers with certain filters, which the subject therefore names.
                    const filter = config.filter_subject ? `.${config.filter_subject}` : '';
                    const create = (/** @type {boolean} */ expires) =>
                        js.call(`CONSUMER.CREATE.${stream}.${consumer}${filter}`, {
                            stream_name: stream,
                            config: withSafeguards({}, config, expires),
                            action: 'create',
                        });
                    await create(!stream.startsWith('KV_')).catch((error) => {
                        if (!(error instanceof ApiError && error.message.includes('expire_after'))) throw error;
                        return create(false); // A meta leader of release 0.4.0 refuses "auto".
                    });
                    go(address('consumer', { stream, consumer }));
                    return `Consumer ${consumer} was created`;
                },
            };
        },
    });
}

/** @type {Change} */
export function pauseConsumer({ js }, { stream_name: stream, name }) {
    const duration = input('duration', '1h');
    ask(`Pause ${name}`, {
        verb: 'Pause',
        body: field('For how long', duration, 'Such as 30m, 2h or 7d. Messages wait in the stream meanwhile.'),
        plan() {
            const ns = readDuration(duration.value.trim());
            return {
                command: js.command('consumer pause', [stream, name, writeDuration(ns)]),
                async run() {
                    const reply = await js.call(`CONSUMER.PAUSE.${stream}.${name}`, {
                        pause_until: new Date(Date.now() + Number(ns) / 1e6).toISOString(),
                    });
                    if (!reply.paused)
                        throw new Error('The consumer is not paused, because that time has passed on the server.');
                    return `${name} is paused until ${localTime(reply.pause_until)}`;
                },
            };
        },
    });
}

/** @type {Change} */
export function resumeConsumer({ js }, { stream_name: stream, name }) {
    confirm(`Resume ${name}`, 'Resume', {
        preview: h('p', '', 'Its workers get messages again.'),
        command: js.command('consumer resume', [stream, name]),
        run: () => js.call(`CONSUMER.PAUSE.${stream}.${name}`).then(() => `${name} was resumed`),
    });
}

/** @type {Change} */
export function resetConsumer({ js }, { stream_name: stream, name }) {
    const start = input('sequence', '', 'the first without an ack');
    ask(`Reset ${name}`, {
        verb: 'Reset',
        body: field('Go on at sequence', start),
        plan() {
            const seq = start.value.trim() ? readInteger(start.value.trim()) : undefined;
            return {
                destroys: {
                    name,
                    warning:
                        'The consumer skips all earlier messages, and delivers the later ones again, even if they were acknowledged.',
                },
                command: js.command('consumer reset', [stream, name], { sequence: seq, force: true }),
                run: async () =>
                    `${name} goes on at message ${(await js.call(`CONSUMER.RESET.${stream}.${name}`, { seq })).reset_seq}`,
            };
        },
    });
}

/** @type {Change} */
export function deleteConsumer({ js }, { stream_name: stream, name }) {
    confirm(`Delete ${name}`, 'Delete', {
        destroys: {
            name,
            warning:
                'This deletes the consumer and its position for good. An interest stream also removes the messages that only it needed.',
        },
        command: js.command('consumer rm', [stream, name], { force: true }),
        async run() {
            await js.call(`CONSUMER.DELETE.${stream}.${name}`);
            go(address('stream', { stream, tab: 'consumers' }));
            return `Consumer ${name} was deleted`;
        },
    });
}
