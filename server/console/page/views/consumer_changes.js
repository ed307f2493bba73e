// The dialogs that create, edit, pause, reset and delete a consumer.
import { token } from '../nats/jetstream.js';
import {
    consumerRisks,
    leavesJobsBehind,
    lossOf,
    resetEffects,
    resetSkips,
    unfinished,
    withInheritedSettings,
    withKeptSettings,
    withNamedRemovals,
} from '../nats/risks.js';
import { overlaps } from '../nats/rights.js';
import { jobsOf } from '../nats/unfinished.js';
import { encode } from '../text/bytes.js';
import { stringify } from '../text/json.js';
import { joinSubjects, splitSubjects } from '../text/match.js';
import { exact, localTime, plural, readDuration, readInteger, writeDuration } from '../text/units.js';
import { address, go } from '../ui/address.js';
import { ask, confirm, field, input } from '../ui/dialog.js';
import { h } from '../ui/dom.js';
import { choice, differences, KINDS, settingsEditor } from '../ui/settings.js';
import { notice } from '../ui/widgets.js';
import { countDeadLetters, filtersOf, lettersText } from './consumers.js';

const PAUSE_MAX_NS = 36500 * 86400e9;
const SEQUENCE_MAX = (1n << 62n) - 1n;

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
    filters ? { ...rest, filter_subject: joinSubjects(filters) } : rest;

/** @type {(config: Config, known?: string[]) => Config} */
function withFilters({ filter_subject: filter, ...rest }, known) {
    const filters = splitSubjects(`${filter ?? ''}`, known);
    return filters.length > 1 ? { ...rest, filter_subjects: filters } : { ...rest, filter_subject: filters[0] };
}

/**
 * Returns the present info of a consumer with the number of its dead letters. Throws if that is another consumer of the same name.
 * @type {(context: Context, seen: ConsumerInfo) => Promise<ConsumerInfo>}
 */
async function readAgain(context, { stream_name: stream, name, created }) {
    const info = await context.js.consumerInfo(stream, name);
    if (info.created !== created)
        throw new Error(`${name} was deleted and created again meanwhile. Cancel, and look at it.`);
    return (await countDeadLetters(context, [info])).consumers[0];
}

/** @type {(info: ConsumerInfo) => string | false} names the consumer's dead letters, unless it has none */
const itsLetters = (info) =>
    info.lettersUnknown
        ? 'any dead letters that it has'
        : Boolean(info.letters) && `its dead letters (${lettersText(info, exact)})`;

/** @type {(js: Context['js'], stream: string, before: Config, config: Config, action: 'create' | 'update') => Promise<unknown>} */
function put(js, stream, before, config, action) {
    // Permissions can restrict a user to consumers with certain filters, which the subject therefore names.
    const endpoint = `CONSUMER.CREATE.${stream}.${config.name}${config.filter_subject ? `.${config.filter_subject}` : ''}`;
    return js.call(endpoint, { stream_name: stream, config: withNamedRemovals(js, before, config), action });
}

/** @type {(stream: Config | undefined, config: Config) => Child} warns of filters that match no subject of the stream */
function unmatchedFilters(stream, config) {
    if (!stream?.subjects || stream.sources || stream.subject_transform) return undefined;
    const unmatched = filtersOf({ config }).filter(
        (filter) => !stream.subjects.some((/** @type {string} */ subject) => overlaps(subject, filter)),
    );
    return (
        unmatched.length > 0 &&
        notice(
            'warning',
            `${unmatched.join(', ')} matches none of the stream's subjects, which are ${joinSubjects(stream.subjects)}.`,
        )
    );
}

/** @type {(context: Context, stream: string) => Promise<void>} */
export async function createConsumer({ js }, stream) {
    const name = input('name', '', 'workers'),
        streamConfig = (await js.streamInfo(stream).catch(() => undefined))?.config;
    const editor = settingsEditor(
        CONSUMER_SETTINGS,
        { ack_policy: 'explicit', deliver_policy: 'all' },
        { first: field('Name', name) },
    );
    ask(`New consumer of ${stream}`, {
        verb: 'Create',
        body: editor.element,
        look: () => js.checkAbsent(`CONSUMER.INFO.${stream}.${name.value.trim()}`, `The consumer ${name.value.trim()}`),
        plan() {
            const consumer = token(name.value.trim()),
                { config, options, input: json } = editor.read({ name: consumer, durable_name: consumer });
            return {
                preview: unmatchedFilters(streamConfig, withFilters(config)),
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
export async function editConsumer(context, info) {
    const { js } = context,
        { stream_name: stream, name, config: before } = info;
    // A user who may not read the stream's settings is asked as if it had interest retention.
    const streamConfig = (await js.streamInfo(stream).catch(() => undefined))?.config,
        retention = streamConfig?.retention ?? 'interest';
    const [givenUp] = await jobsOf(context, info, { state: 'exhausted', most: 1 }).catch(() => []);
    let latest = info;
    const shown = withOneFilter(before),
        editor = settingsEditor(CONSUMER_SETTINGS, shown, { existing: true, complete: withKeptSettings });
    ask(`Edit ${name}`, {
        verb: 'Save',
        body: editor.element,
        async look() {
            latest = await js.consumerInfo(stream, name);
            if (latest.created !== info.created || differences(before, latest.config).length > 0)
                throw new Error('Another client has changed this consumer meanwhile. Cancel, and edit it again.');
        },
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
                    : withFilters(edited, filtersOf(info));
            const expected = withInheritedSettings(streamConfig, config);
            const stays = Object.keys(before.metadata ?? {}).find(
                (key) => config.metadata?.[key] === undefined && expected.metadata[key] === before.metadata[key],
            );
            if (stays !== undefined)
                throw new Error(
                    `${stays} cannot be unset, because the stream's metadata sets it. Remove it there first.`,
                );
            const risks = consumerRisks(latest, expected, retention);
            const isOrdered = Boolean(expected.metadata['midge.order_by'] || expected.metadata['midge.dead_letter']);
            const remains =
                givenUp && isOrdered && changes.some(({ key }) => key === 'max_deliver' || key === 'midge.dead_letter')
                    ? 'The messages that it has given up are neither delivered again nor become dead letters. ' +
                      `To deliver them again, reset the consumer to sequence ${givenUp.stream_seq}.`
                    : undefined;
            return {
                preview: [
                    editor.preview(differences(shown, edited)),
                    remains && notice('note', remains),
                    unmatchedFilters(streamConfig, config),
                ],
                destroys: lossOf(risks, name),
                command: js.command(
                    'consumer edit',
                    [stream, name],
                    { ...options, force: risks.length > 0 },
                    json && encode(stringify(withNamedRemovals(js, before, config))),
                ),
                async run() {
                    const leaves = retention === 'workqueue' && (await leavesJobsBehind(js, info, config));
                    await put(js, stream, before, config, 'update');
                    return leaves
                        ? `Consumer ${name} was updated. It does not go back for the older jobs of its new subjects: delete it and create it again to get them.`
                        : `Consumer ${name} was updated${remains ? `. ${remains}` : ''}`;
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
            if (ns > PAUSE_MAX_NS) throw new Error('A pause can last up to 100 years.');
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
export function resetConsumer(context, info) {
    const { js } = context,
        { stream_name: stream, name } = info,
        start = input('sequence', '', 'the first without an ack');
    /** @type {StreamInfo | undefined} */
    let streamInfo;
    start.disabled = ['new', 'last', 'last_per_subject'].includes(info.config.deliver_policy);
    ask(`Reset ${name}`, {
        verb: 'Reset',
        body: field(
            'Go on at sequence',
            start,
            start.disabled &&
                'A consumer that began at a last or a new message cannot go to a sequence. For a replay, create another consumer.',
        ),
        counts: true,
        async look() {
            [info, streamInfo] = await Promise.all([
                readAgain(context, info),
                js.streamInfo(stream).catch(() => undefined),
            ]);
        },
        plan() {
            const seq = start.value.trim() ? readInteger(start.value.trim()) : undefined,
                retention = streamInfo?.config.retention,
                effects = resetEffects(info, streamInfo, seq),
                letters = itsLetters(info);
            if ((seq ?? 0) > SEQUENCE_MAX) throw new Error('No stream reaches that sequence.');
            const warning = [
                'The consumer skips all earlier messages, and delivers the later ones again that the stream still has.',
                retention === 'limits'
                    ? 'That includes those that were acknowledged.'
                    : retention &&
                      'This stream has removed the messages that were finished, so those do not come again.',
                ...effects,
                letters &&
                    `This keeps ${letters}. If a job is delivered again now, a later redrive runs it once more, so discard its letter.`,
            ];
            return {
                destroys: {
                    name,
                    warning: warning.filter(Boolean).join(' '),
                    amounts: { skipped: resetSkips(info, streamInfo, seq).lost },
                },
                command: js.command('consumer reset', [stream, name], { sequence: seq, force: true }),
                run: async () =>
                    `${name} goes on at message ${(await js.call(`CONSUMER.RESET.${stream}.${name}`, { seq })).reset_seq}`,
            };
        },
    });
}

/** @type {Change} */
export function deleteConsumer(context, info) {
    const { js } = context,
        { stream_name: stream, name } = info;
    ask(`Delete ${name}`, {
        verb: 'Delete',
        counts: true,
        look: async () => (info = await readAgain(context, info)),
        plan: () => ({
            destroys: {
                name,
                warning:
                    `This deletes the consumer and its position for good. It has not finished ${plural(unfinished(info), 'message')}. ` +
                    'An interest stream also removes the messages that only it needed.' +
                    (itsLetters(info) ? ` Without the consumer, ${itsLetters(info)} cannot be redriven.` : ''),
                amounts: { messages: unfinished(info), letters: info.letters ?? 0 },
            },
            command: js.command('consumer rm', [stream, name], { force: true }),
            async run() {
                await js.call(`CONSUMER.DELETE.${stream}.${name}`);
                go(address('stream', { stream, tab: 'consumers' }));
                return `Consumer ${name} was deleted`;
            },
        }),
    });
}
