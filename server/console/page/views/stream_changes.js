// The dialogs that create, edit, purge and delete a stream.
import { ERRORS, hasCode, token } from '../nats/jetstream.js';
import { checkSubject } from '../nats/protocol.js';
import { countAged, loadOrigins, lossOf, streamRisks, withKeptSettings, withNamedRemovals } from '../nats/risks.js';
import { encode } from '../text/bytes.js';
import { stringify } from '../text/json.js';
import { plural, readInteger } from '../text/units.js';
import { address, go } from '../ui/address.js';
import { ask, field, fields, input } from '../ui/dialog.js';
import { choice, differences, KINDS, settingsEditor } from '../ui/settings.js';

/** @typedef {import('../ui/settings.js').Setting} Setting */

/** Counting the messages on a filter lists its subjects, which takes too long in a stream with more than these. */
const SUBJECTS_MAX = 100000;

/** @type {Record<string, string>} */
export const RETENTIONS = { limits: 'Limits', workqueue: 'Work queue', interest: 'Interest' };

/** @type {Setting[]} */
export const STORAGE_SETTINGS = [
    {
        label: 'Storage',
        key: 'storage',
        option: 'storage',
        kind: choice({ file: 'File', memory: 'Memory' }),
        fixed: true,
    },
    {
        label: 'Replicas',
        key: 'num_replicas',
        option: 'replicas',
        kind: { ...KINDS.count, none: undefined },
        example: '1',
    },
    { label: 'Description', key: 'description', option: 'description', kind: KINDS.text },
];

/** @type {Setting[]} */
export const STREAM_SETTINGS = [
    {
        label: 'Subjects',
        key: 'subjects',
        option: 'subjects',
        kind: KINDS.list,
        example: 'orders.>',
        hint: 'With commas between them',
    },
    {
        label: 'Retention',
        key: 'retention',
        option: 'retention',
        kind: choice(RETENTIONS),
        hint: 'What removes a message',
    },
    {
        label: 'Maximum age',
        key: 'max_age',
        option: 'max-age',
        kind: KINDS.duration,
        example: 'unlimited',
        hint: 'Such as 90s, 12h or 7d',
    },
    {
        label: 'Maximum size',
        key: 'max_bytes',
        option: 'max-bytes',
        kind: KINDS.size,
        example: 'unlimited',
        hint: 'Such as 500MB or 10GB',
    },
    { label: 'Maximum messages', key: 'max_msgs', option: 'max-msgs', kind: KINDS.count, example: 'unlimited' },
    {
        label: 'At a limit',
        key: 'discard',
        option: 'discard',
        kind: choice({ old: 'Remove the oldest', new: 'Refuse new messages' }),
    },
    {
        label: 'Duplicate window',
        key: 'duplicate_window',
        option: 'dupe-window',
        kind: KINDS.duration,
        example: '2m',
        hint: 'How long IDs are remembered',
    },
    ...STORAGE_SETTINGS,
];

/** @param {Context} context */
export function createStream({ js }) {
    const name = input('name', '', 'ORDERS');
    const editor = settingsEditor(
        STREAM_SETTINGS,
        { retention: 'limits', discard: 'old', storage: 'file' },
        { first: field('Name', name) },
    );
    /** @type {import('../nats/risks.js').Origins} */
    const origins = new Map();
    const read = () => editor.read({ name: token(name.value.trim()) });
    ask('New stream', {
        verb: 'Create',
        body: editor.element,
        async look() {
            const { config } = read();
            await js.checkAbsent(`STREAM.INFO.${config.name}`, `The stream ${config.name}`);
            await loadOrigins(js, undefined, config, origins);
        },
        plan() {
            const { config, options, input: json } = read(),
                stream = config.name,
                destroys = lossOf(streamRisks(undefined, config, origins), stream);
            return {
                destroys,
                command: js.command('stream add', [stream], { ...options, force: destroys !== undefined }, json),
                async run() {
                    await js.call(`STREAM.CREATE.${stream}`, config);
                    go(address('stream', { stream }));
                    return `Stream ${stream} was created`;
                },
            };
        },
    });
}

/** @type {(context: Context, info: StreamInfo) => void} */
export function editStream({ js }, info) {
    const before = info.config,
        stream = before.name,
        editor = settingsEditor(STREAM_SETTINGS, before, { existing: true, complete: withKeptSettings });
    /** @type {import('../nats/risks.js').Origins} */
    const origins = new Map();
    /** @type {{ limit?: Int, count?: number }} the messages that are older than that max_age */
    let aged = {};
    ask(`Edit ${stream}`, {
        verb: 'Save',
        body: editor.element,
        counts: true,
        async look() {
            const latest = await js.streamInfo(stream),
                { config } = editor.read({ name: stream });
            if (latest.created !== info.created || differences(before, latest.config).length > 0)
                throw new Error('Another client has changed this stream meanwhile. Cancel, and edit it again.');
            await loadOrigins(js, latest, config, origins);
            aged = { limit: config.max_age, count: await countAged(js, latest, config) };
            info = latest;
        },
        plan() {
            const { config, changes, options, input: json } = editor.read({ name: stream });
            if (changes.length === 0) throw new Error('Nothing has changed.');
            // The server refuses a duplicate window above the maximum age. The command lowers it in the same way.
            if (
                json === undefined &&
                !('dupe-window' in options) &&
                config.max_age > 0 &&
                config.duplicate_window > config.max_age
            )
                config.duplicate_window = config.max_age;
            // The server gives such a stream its name as its subject.
            if (!config.subjects?.length && !config.mirror && !config.sources?.length) config.subjects = [stream];
            const destroys = lossOf(
                streamRisks(info, config, origins, aged.limit === config.max_age ? aged.count : undefined),
                stream,
            );
            return {
                preview: editor.preview(differences(before, config)),
                destroys,
                command: js.command(
                    'stream edit',
                    [stream],
                    { ...options, force: destroys !== undefined },
                    json && encode(stringify(withNamedRemovals(js, before, config))),
                ),
                async run() {
                    await js.call(`STREAM.UPDATE.${stream}`, withNamedRemovals(js, before, config));
                    return `Stream ${stream} was updated`;
                },
            };
        },
    });
}

/**
 * Returns the present info of a stream. Throws if that is another stream of the same name.
 * @type {(js: Context['js'], seen: StreamInfo, body?: object) => Promise<StreamInfo>}
 */
async function readAgain(js, { config, created }, body) {
    const info = await js.streamInfo(config.name, body);
    if (info.created !== created)
        throw new Error(`${config.name} was deleted and created again meanwhile. Cancel, and look at it.`);
    return info;
}

/** @type {(context: Context, info: StreamInfo) => void} */
export function purgeStream({ js, params }, info) {
    const stream = info.config.name,
        subject = input('subject', params.subject, 'all subjects'),
        newest = input('keep', '', 'none');
    /** @type {{ filter: string, messages: number } | undefined} */
    let counted;
    ask(`Purge ${stream}`, {
        verb: 'Purge',
        body: fields(field('Only this subject', subject), field('Keep the newest', newest)),
        counts: true,
        async look() {
            const filter = subject.value.trim(),
                isCheap = filter !== '' && (info.state.num_subjects ?? 0) <= SUBJECTS_MAX;
            info = await readAgain(js, info, isCheap ? { subjects_filter: filter } : undefined);
            const counts = Object.values(info.state.subjects ?? {});
            counted =
                isCheap && counts.length >= (info.total ?? 0)
                    ? { filter, messages: counts.reduce((sum, n) => sum + n, 0) }
                    : undefined;
        },
        plan() {
            const filter = subject.value.trim() || undefined,
                keep = newest.value.trim() ? readInteger(newest.value.trim()) : undefined;
            if (filter !== undefined) checkSubject(filter, { wildcards: true });
            const matching =
                    filter === undefined
                        ? info.state.messages
                        : counted?.filter === filter
                          ? counted.messages
                          : undefined,
                messages = Math.max(0, (matching ?? info.state.messages) - Number(keep ?? 0));
            return {
                destroys: {
                    name: stream,
                    warning:
                        `This deletes all messages${filter ? ` on ${filter}` : ''}${keep ? ` but the newest ${keep}` : ''} for good. ` +
                        `That is ${matching === undefined ? 'up to ' : ''}${plural(messages, 'message')} now.`,
                    amounts: { messages },
                },
                command: js.command('stream purge', [stream], { subject: filter, keep, force: true }),
                run: async () =>
                    `Purged ${plural((await js.call(`STREAM.PURGE.${stream}`, { filter, keep }, 30000)).purged, 'message')}`,
            };
        },
    });
}

/**
 * Deletes a stream, or the bucket that it holds.
 * @param {Context} context
 * @param {{ info: StreamInfo, name: string, noun: string, command: string, list: string }} what
 */
export function deleteStream({ js }, { info, name, noun, command, list }) {
    ask(`Delete ${name}`, {
        verb: 'Delete',
        counts: true,
        // A stream without a leader has no info, and can still be deleted.
        look: () =>
            readAgain(js, info).then(
                (latest) => (info = latest),
                (error) => hasCode(error, ERRORS.unavailable) || Promise.reject(error),
            ),
        plan: () => ({
            destroys: {
                name,
                warning:
                    `This deletes the ${noun} with all that it holds, for good. ` +
                    `That is ${plural(info.state.messages, 'message')} and ${plural(info.state.consumer_count, 'consumer')} now.`,
                amounts: { messages: info.state.messages, consumers: info.state.consumer_count },
            },
            command: js.command(command, [name], { force: true }),
            async run() {
                await js.call(`STREAM.DELETE.${info.config.name}`, undefined, 30000);
                go(address(list));
                return `The ${noun} ${name} was deleted`;
            },
        }),
    });
}

/**
 * Creates a key-value bucket or an object store.
 * @param {Context} context
 * @param {{ noun: string, command: string, page: string, settings: Setting[], configOf(bucket: string): Config }} kind
 */
export function createBucket({ js }, { noun, command, page, settings, configOf }) {
    const name = input('name');
    const editor = settingsEditor(
        [
            ...settings,
            {
                label: 'Time to live',
                key: 'max_age',
                option: 'ttl',
                kind: KINDS.duration,
                example: 'unlimited',
                hint: 'Such as 90s, 12h or 7d',
            },
            {
                label: 'Maximum size',
                key: 'max_bytes',
                option: 'max-bucket-size',
                kind: KINDS.size,
                example: 'unlimited',
                hint: 'Such as 500MB or 10GB',
            },
            ...STORAGE_SETTINGS,
        ],
        { storage: 'file' },
        { json: false, first: field('Name', name) },
    );
    ask(`New ${noun}`, {
        verb: 'Create',
        body: editor.element,
        look: () =>
            js.checkAbsent(`STREAM.INFO.${configOf(name.value.trim()).name}`, `The ${noun} ${name.value.trim()}`),
        plan() {
            const bucket = name.value.trim(),
                { config, options } = editor.read({});
            if (!/^[\w-]+$/.test(bucket)) throw new Error('The name consists of letters, digits, - and _.');
            return {
                command: js.command(command, [bucket], options),
                async run() {
                    const all = {
                        discard: 'new',
                        allow_rollup_hdrs: true,
                        allow_direct: true,
                        ...configOf(bucket),
                        ...config,
                    };
                    await js.call(`STREAM.CREATE.${configOf(bucket).name}`, all);
                    go(address(page, { bucket }));
                    return `The ${noun} ${bucket} was created`;
                },
            };
        },
    });
}
