// The dialogs that create, edit, purge and delete a stream.
import { token } from '../nats/jetstream.js';
import { checkSubject } from '../nats/protocol.js';
import { HEADLINES, loadOrigins, streamRisks, withKeptSettings, withNamedRemovals } from '../nats/risks.js';
import { encode } from '../text/bytes.js';
import { stringify } from '../text/json.js';
import { plural, readInteger } from '../text/units.js';
import { address, go } from '../ui/address.js';
import { ask, confirm, field, fields, input } from '../ui/dialog.js';
import { choice, differences, KINDS, settingsEditor } from '../ui/settings.js';

/** @typedef {import('../ui/settings.js').Setting} Setting */
/** @typedef {import('../ui/dialog.js').Plan} Plan */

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

/**
 * Judges the changes of one dialog. The facts about origins arrive later than the typing, so `confirmed` gets them before the
 * change is sent, and stops it if they add to what the user has seen.
 * @type {(js: Context['js'], info?: StreamInfo) => (config: Config) => Pick<Plan, 'destroys'> & { confirmed(): Promise<void> }}
 */
function judge(js, info) {
    /** @type {import('../nats/risks.js').Origins} */
    const origins = new Map();
    return (config) => {
        const seen = streamRisks(info, config, origins);
        const warning = seen.length > 0 && `${HEADLINES[seen[0].kind]} ${seen.map(({ text }) => text).join(' ')}`;
        return {
            destroys: warning ? { name: config.name, warning } : undefined,
            async confirmed() {
                await loadOrigins(js, info, config, origins);
                if (streamRisks(info, config, origins).length > seen.length)
                    throw new Error(
                        'Nothing was changed yet, because of what the origins hold. Read the warning, and confirm it.',
                    );
            },
        };
    };
}

/** @param {Context} context */
export function createStream({ js }) {
    const name = input('name', '', 'ORDERS');
    const editor = settingsEditor(
        STREAM_SETTINGS,
        { retention: 'limits', discard: 'old', storage: 'file' },
        { first: field('Name', name) },
    );
    const risksOf = judge(js);
    ask('New stream', {
        verb: 'Create',
        body: editor.element,
        plan() {
            const stream = token(name.value.trim()),
                { config, options, input: json } = editor.read({ name: stream });
            const { destroys, confirmed } = risksOf(config);
            return {
                destroys,
                command: js.command('stream add', [stream], { ...options, force: destroys !== undefined }, json),
                async run() {
                    await confirmed();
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
    const risksOf = judge(js, info);
    ask(`Edit ${stream}`, {
        verb: 'Save',
        body: editor.element,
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
            const { destroys, confirmed } = risksOf(config);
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
                    if (differences(before, (await js.streamInfo(stream)).config).length > 0)
                        throw new Error('Another client has changed this stream meanwhile. Cancel, and edit it again.');
                    await confirmed();
                    await js.call(`STREAM.UPDATE.${stream}`, withNamedRemovals(js, before, config));
                    return `Stream ${stream} was updated`;
                },
            };
        },
    });
}

/** @type {(context: Context, stream: string) => void} */
export function purgeStream({ js, params }, stream) {
    const subject = input('subject', params.subject, 'all subjects'),
        newest = input('keep', '', 'none');
    ask(`Purge ${stream}`, {
        verb: 'Purge',
        body: fields(field('Only this subject', subject), field('Keep the newest', newest)),
        plan() {
            const filter = subject.value.trim() || undefined,
                keep = newest.value.trim() ? readInteger(newest.value.trim()) : undefined;
            if (filter !== undefined) checkSubject(filter, { wildcards: true });
            return {
                destroys: {
                    name: stream,
                    warning: `This deletes all messages${filter ? ` on ${filter}` : ''}${keep ? ` but the newest ${keep}` : ''} for good.`,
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
 * @param {{ stream: string, name: string, noun: string, command: string, list: string }} what
 */
export function deleteStream({ js }, { stream, name, noun, command, list }) {
    confirm(`Delete ${name}`, 'Delete', {
        destroys: { name, warning: `This deletes the ${noun} with all that it holds, for good.` },
        command: js.command(command, [name], { force: true }),
        async run() {
            await js.call(`STREAM.DELETE.${token(stream)}`, undefined, 30000);
            go(address(list));
            return `The ${noun} ${name} was deleted`;
        },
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
