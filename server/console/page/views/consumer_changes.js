// The dialogs that create, edit, pause, reset and delete a consumer, and free it of a message.
import { token } from '../nats/jetstream.js';
import {
    consumerRisks,
    HEADLINES,
    leavesJobsBehind,
    resetEffects,
    withInheritedSettings,
    withKeptSettings,
    withNamedRemovals,
} from '../nats/risks.js';
import { encode } from '../text/bytes.js';
import { stringify } from '../text/json.js';
import { localTime, readDuration, readInteger, writeDuration } from '../text/units.js';
import { address, go } from '../ui/address.js';
import { ask, confirm, field, input } from '../ui/dialog.js';
import { h } from '../ui/dom.js';
import { choice, differences, KINDS, settingsEditor } from '../ui/settings.js';
import { deadLetterSubject } from './consumers.js';

/** The start of a warning in a consumer's info (runtime/jetstream/consumer/warnings.c). */
const NO_STREAM = /^no stream listens/;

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
        fixed: true,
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
        label: 'Maximum unacknowledged',
        key: 'max_ack_pending',
        option: 'max-pending',
        kind: { ...KINDS.count, none: undefined },
        example: '1000',
        hint: 'Then it waits for an ack',
    },
    { label: 'Description', key: 'description', option: 'description', kind: KINDS.text },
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

/** @param {Config} config The form has one field for all filters, with commas between them. */
const withOneFilter = ({ filter_subjects: filters, ...rest }) =>
    filters ? { ...rest, filter_subject: filters.join(',') } : rest;

/** @type {(config: Config) => Config} */
const withFilters = ({ filter_subject: filter, ...rest }) =>
    `${filter}`.includes(',')
        ? { ...rest, filter_subjects: `${filter}`.split(',').map((one) => one.trim()) }
        : { ...rest, filter_subject: filter };

/** @type {(js: Context['js'], stream: string, before: Config, config: Config, action: 'create' | 'update') => Promise<unknown>} */
function put(js, stream, before, config, action) {
    // Permissions can restrict a user to consumers with certain filters, which the subject therefore names.
    const endpoint = `CONSUMER.CREATE.${stream}.${config.name}${config.filter_subject ? `.${config.filter_subject}` : ''}`;
    return js.call(endpoint, { stream_name: stream, config: withNamedRemovals(js, before, config), action });
}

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
            return {
                command: js.command('consumer add', [stream, consumer], options, json),
                async run() {
                    await put(js, stream, {}, withFilters(config), 'create');
                    go(address('consumer', { stream, consumer }));
                    return `Consumer ${consumer} was created`;
                },
            };
        },
    });
}

/** @type {(context: Context, consumer: ConsumerInfo) => Promise<void>} */
export async function editConsumer({ js }, info) {
    const { stream_name: stream, name, config: before } = info;
    // A user who may not read the stream's settings is asked as if it had interest retention.
    const streamConfig = (await js.streamInfo(stream).catch(() => undefined))?.config,
        retention = streamConfig?.retention ?? 'interest';
    let latest = info;
    const shown = withOneFilter(before),
        editor = settingsEditor(CONSUMER_SETTINGS, shown, { existing: true, complete: withKeptSettings });
    ask(`Edit ${name}`, {
        verb: 'Save',
        body: editor.element,
        plan() {
            const { config: edited, changes, options, input: json } = editor.read({ name });
            if (changes.every(({ key }) => key === 'name')) throw new Error('Nothing has changed.');
            if (edited.backoff?.length > 0 && 'wait' in options)
                throw new Error('Its backoff replaces the ack wait. Change that under "All settings as JSON".');
            const { filter_subjects: filters } = before,
                { filter_subject: filter, ...rest } = edited;
            // A subject may itself have a comma, so filters that were not edited are passed on as they were.
            const config =
                filter === shown.filter_subject
                    ? {
                          ...rest,
                          filter_subject: before.filter_subject,
                          filter_subjects: rest.filter_subjects ?? filters,
                      }
                    : withFilters(edited);
            const expected = withInheritedSettings(streamConfig, config);
            const stays = Object.keys(before.metadata ?? {}).find(
                (key) => config.metadata?.[key] === undefined && expected.metadata[key] === before.metadata[key],
            );
            if (stays !== undefined)
                throw new Error(
                    `${stays} cannot be unset, because the stream's metadata sets it. Remove it there first.`,
                );
            const risks = consumerRisks(latest, expected, retention),
                warning = `${HEADLINES[risks[0]?.kind]} ${risks.map(({ text }) => text).join(' ')}`;
            return {
                preview: editor.preview(differences(shown, edited)),
                destroys: risks.length > 0 ? { name, warning } : undefined,
                command: js.command(
                    'consumer edit',
                    [stream, name],
                    { ...options, force: risks.length > 0 },
                    json && encode(stringify(withNamedRemovals(js, before, config))),
                ),
                async run() {
                    latest = await js.consumerInfo(stream, name);
                    if (differences(before, latest.config).length > 0)
                        throw new Error(
                            'Another client has changed this consumer meanwhile. Cancel, and edit it again.',
                        );
                    if (consumerRisks(latest, expected, retention).length > risks.length)
                        throw new Error(
                            'Nothing was changed yet, because of what the consumer holds now. Read the warning, and confirm it.',
                        );
                    const leaves = retention === 'workqueue' && (await leavesJobsBehind(js, info, config));
                    await put(js, stream, before, config, 'update');
                    return leaves
                        ? `Consumer ${name} was updated. It does not go back for the older jobs of its new subjects: delete it and create it again to get them.`
                        : `Consumer ${name} was updated`;
                },
            };
        },
    });
}

/** @type {(consumer: ConsumerInfo, seq: bigint) => string} A count of 0 deliveries means the present delivery. */
const ackSubject = ({ stream_name: stream, name }, seq) => `$JS.ACK.${stream}.${name}.0.${seq}.0.0.0`;

/** @type {(context: Context, consumer: ConsumerInfo, seq: bigint) => boolean} */
export const maySettle = ({ nc, js }, c, seq) => js.isLocal && nc.may(ackSubject(c, seq));

/**
 * Replies to a delivery in the worker's place: an ack skips the message, and a termination makes it a dead letter.
 * @type {(context: Context, consumer: ConsumerInfo, message: StoredMessage, terminates: boolean) => void}
 */
export function settle({ nc, js }, c, { seq, time, subject }, terminates) {
    const to = ackSubject(c, seq),
        body = terminates ? '+TERM given up in the console' : '+ACK';
    const warning =
        `${c.name} counts message ${seq} on ${subject} as done, although no worker has finished it, and goes on with the next. ` +
        'A work queue or an interest stream may then remove it for good.';
    confirm(
        terminates ? `Send message ${seq} to the dead letters` : `Skip message ${seq}`,
        terminates ? 'Send' : 'Skip',
        {
            preview: terminates
                ? h(
                      'p',
                      '',
                      `${c.name} gives the message up, and goes on. You can redrive it from the dead letters later.`,
                      c.config.metadata?.['midge.stop_key'] === 'true' && ' Its key stays stopped until then.',
                  )
                : deadLetterSubject(c) === undefined &&
                  h('p', '', 'To keep a copy instead, cancel, and give the consumer a dead-letter subject under Edit.'),
            destroys: terminates ? undefined : { warning },
            command: js.command('request', [to, body]),
            async run() {
                const [info, now] = await Promise.all([
                    js.streamInfo(c.stream_name),
                    js.consumerInfo(c.stream_name, c.name),
                ]);
                // An older message can keep the floor down, so a message that the info has named must be at its worker still.
                const isAtWorker = (
                    /** @type {ConsumerInfo} */ { midge_blocked_keys: keys, midge_dead_letter: letters },
                ) =>
                    BigInt(letters?.oldest_delivered_seq ?? 0) === seq ||
                    keys?.some((key) => key.state === 'delivered' && BigInt(key.stream_seq) === seq);
                if (
                    now.ack_floor.stream_seq >= seq ||
                    (isAtWorker(c) && !isAtWorker(now)) ||
                    (await js.message(info, { seq }))?.time !== time
                )
                    throw new Error('The consumer no longer waits for this message, so nothing was changed.');
                if (terminates && deadLetterSubject(now) === undefined)
                    throw new Error('The consumer has no dead-letter subject any more.');
                // The server's warning also considers mappings and imports, which the page cannot see.
                if (terminates && now.midge_warnings?.some((text) => NO_STREAM.test(text)))
                    throw new Error(
                        `No stream takes ${deadLetterSubject(now)}, so nothing was changed. Create a stream for that subject first.`,
                    );
                await nc.request(to, encode(body));
                return terminates ? `Message ${seq} goes to the dead letters` : `Message ${seq} was skipped`;
            },
        },
    );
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

/** @type {(context: Context, consumer: ConsumerInfo) => Promise<void>} */
export async function resetConsumer({ js }, info) {
    const { stream_name: stream, name } = info,
        streamInfo = await js.streamInfo(stream).catch(() => undefined);
    const start = input('sequence', '', 'the first without an ack');
    ask(`Reset ${name}`, {
        verb: 'Reset',
        body: field('Go on at sequence', start),
        plan() {
            const seq = start.value.trim() ? readInteger(start.value.trim()) : undefined;
            return {
                destroys: {
                    name,
                    warning: [
                        'The consumer skips all earlier messages, and delivers the later ones again, even if they were acknowledged.',
                        ...resetEffects(info, streamInfo, seq),
                    ].join(' '),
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
