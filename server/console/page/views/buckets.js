// Key-value buckets: their keys, a key's history, and live changes.
import { page, walk } from '../nats/browse.js';
import { NoReplyError } from '../nats/connection.js';
import { ERRORS, hasCode, isFull, isWritable, token } from '../nats/jetstream.js';
import { header } from '../nats/protocol.js';
import { asText, encode } from '../text/bytes.js';
import { jsonError } from '../text/json.js';
import { withLineEnds } from '../text/lines.js';
import { fitsOperand } from '../text/shell.js';
import { contains } from '../text/match.js';
import { count, exact, size, writeDuration } from '../text/units.js';
import { address, go, link } from '../ui/address.js';
import { ask, confirm, field, input, textarea } from '../ui/dialog.js';
import { h } from '../ui/dom.js';
import { drawnOnce, identity, messageBody, messageLine, MessageList, payload, preview } from '../ui/message.js';
import { panel, refresh, whenChanged } from '../ui/panel.js';
import { isRunning } from '../ui/search.js';
import { KINDS } from '../ui/settings.js';
import { timeKey } from '../ui/table.js';
import {
    actions,
    badge,
    button,
    card,
    empty,
    head,
    heading,
    linkButton,
    name,
    replicas,
    searchField,
    tabs,
    tiles,
    when,
} from '../ui/widgets.js';
import { follower } from './messages.js';
import { createBucket, deleteStream } from './stream_changes.js';
import { placeColumns, streamList } from './streams.js';
import { noMatch, valuesLoader, valuesPager, valuesProgress, valuesTable } from './values.js';

const HISTORY_MAX = 64;
const CHANGED = 'This key has changed meanwhile, so nothing was done. Look at its value first.';
const KEY = /^[\w/=-]+(\.[\w/=-]+)*$/;
/** Some clients write keys with other letters. */
const PATTERN = /^(([^\s.*>]+|\*)\.)*([^\s.*>]+|\*|>)$/;

/** @type {(message: Message) => string} */
const keyOf = ({ subject }) => subject.split('.').slice(2).join('.');

/** @type {(message: Message) => 'deleted' | 'purged' | undefined} */
const removal = (m) =>
    header(m, 'KV-Operation') === 'DEL'
        ? 'deleted'
        : header(m, 'KV-Operation') === 'PURGE' || header(m, 'Nats-Marker-Reason')
          ? 'purged'
          : undefined;

/** @type {(m?: Message) => string | undefined} the time to live of a value; a plain number is seconds */
const ttlOf = (m) => (m && !removal(m) ? header(m, 'Nats-TTL')?.replace(/^\d+$/, '$&s') : undefined);

/** @type {(m?: Message) => Fields} the headers that describe a value, without those of one write or of the server */
const ownHeaders = (m) => m?.headers.filter(([key]) => !/^(Nats-|Midge-|KV-Operation$)/.test(key)) ?? [];

/** @type {(info: StreamInfo) => string} A mirror without transforms stores the subjects of its origin. */
const prefixOf = ({ config: { name: own, mirror } }) =>
    `$KV.${(mirror?.name.startsWith('KV_') && !mirror.subject_transforms ? mirror.name : own).slice(3)}.`;

/** @type {(context: Context, bucket: string, key?: string) => boolean} Without a key, it asks about any key. */
const mayWrite = ({ nc, js }, bucket, key = '>') =>
    [`$KV.${bucket}.${key}`, js.keySubject(`$KV.${bucket}.${key}`)].some((subject) => nc.may(subject));

/** @type {(m: StoredMessage) => Child} */
const revisionLine = (m) =>
    messageLine(`${m.seq}`, m.time, [keyOf(m), ' ', [removal(m)].map((word) => word && badge(word, 'warning'))], m);

/** @type {(js: Context['js'], bucket: string, key: string) => Promise<StoredMessage | undefined>} */
const lastOf = async (js, bucket, key) =>
    js.message(await js.streamInfo(`KV_${bucket}`), { last_by_subj: `$KV.${bucket}.${key}` });

/** @type {(theirs: StoredMessage | undefined) => string} says what has become of a key while its editor was open */
const conflictText = (theirs) =>
    theirs === undefined || header(theirs, 'Nats-Marker-Reason')
        ? 'This key has expired meanwhile, or was removed from its stream. Saving creates it again.'
        : removal(theirs)
          ? `This key was ${removal(theirs)} meanwhile. Saving creates it again.`
          : 'Another client has changed this key meanwhile. Saving replaces the other value that is shown.';

/**
 * Opens the editor of a key, which replaces only a value that the user has seen.
 * @param {Context} context
 * @param {StreamInfo} info
 * @param {{ key?: string, seen?: StoredMessage, from?: StoredMessage, ttl?: string }} start nothing for a new key;
 *     otherwise its last revision, and the one whose value the editor begins with and whose headers it keeps
 */
function editKey({ js }, info, { key: given, seen, from, ttl }) {
    const bucket = info.config.name.slice(3),
        kept = ownHeaders(from),
        text = from ? asText(from.data) : '',
        keyField = input('key', given, 'shop.currency'),
        value = textarea('value', text ?? '', 10),
        base = h('input', { type: 'hidden', name: 'base', value: identity(seen) }); // A draft keeps the revision it began at.
    const wasJson = text !== undefined && /^\s*[[{]/.test(text) && jsonError(text) === undefined;
    const theirValue = drawnOnce((m) => [h('b', 'theirs', `The value of revision ${m.seq}`), payload(m, keyOf(m))]);
    /** @type {StoredMessage | undefined} the key's last revision, as of the last look */
    let last = seen;
    /** @type {Bytes | undefined} the value of the last save whose reply was lost */
    let sent;
    /** @type {(data?: Bytes) => boolean} */
    const isStored = (data) =>
        last !== undefined &&
        !removal(last) &&
        last.data.length === data?.length &&
        last.data.every((byte, i) => byte === data[i]) &&
        JSON.stringify(ownHeaders(last)) === JSON.stringify(kept);
    keyField.disabled = given !== undefined;
    ask(given === undefined ? `New key in ${bucket}` : `Edit ${given}`, {
        verb: 'Save',
        draft: `key ${bucket} ${given} ${identity(from) === identity(seen) ? 'last' : identity(from)}`,
        body: [
            base,
            field('Key', keyField),
            from && text === undefined
                ? payload(from, keyOf(from))
                : field('Value', value, ttl && `It keeps its time to live of ${ttl}, which begins again.`),
            kept.length > 0 && h('p', 'soft', `It keeps these headers: ${kept.map(([key]) => key).join(', ')}.`),
        ],
        async look() {
            last = await lastOf(js, bucket, given ?? keyField.value.trim());
            if (given === undefined && last && !removal(last) && !isStored(sent))
                throw new Error(`The key ${keyOf(last)} exists already.`);
        },
        plan() {
            const key = given ?? keyField.value.trim(),
                typed = withLineEnds(text ?? '', value.value),
                data = from && text === undefined ? from.data : encode(typed),
                subject = js.keySubject(`$KV.${bucket}.${key}`),
                expected = last?.seq ?? 0n;
            if (given === undefined && !KEY.test(key))
                throw new Error('A key consists of letters, digits and - _ / =, with single dots between its parts.');
            const broken = wasJson ? jsonError(typed) : undefined,
                hasChanged = identity(last) !== base.value,
                isSaved = hasChanged && isStored(data),
                isConflict = given !== undefined && hasChanged && !isSaved && !isStored(sent),
                theirs = isConflict && last && !removal(last) ? last : undefined;
            /** @type {Fields} */
            const headers = [...kept, ['Nats-Expected-Last-Subject-Sequence', `${expected}`]];
            if (ttl) headers.push(['Nats-TTL', ttl]);
            const warnings = [
                isConflict && conflictText(last),
                broken && `This is no longer valid JSON. ${broken}`,
            ].filter(Boolean);
            return {
                preview: theirs && theirValue(theirs),
                destroys:
                    warnings.length > 0
                        ? { warning: warnings.join(' '), consent: 'Save it anyway', amounts: { [identity(last)]: 1 } }
                        : undefined,
                command:
                    given === undefined
                        ? js.command(
                              'kv create',
                              fitsOperand(data) ? [bucket, key, typed] : [bucket, key],
                              {},
                              fitsOperand(data) ? undefined : data,
                          )
                        : text !== undefined && KEY.test(key) && kept.length === 0
                          ? js.command('kv update', [bucket, key, typed, expected], { ttl })
                          : js.command(
                                'pub',
                                [subject],
                                { jetstream: true, header: headers.map((pair) => pair.join(':')) },
                                data,
                            ),
                async run() {
                    if (isSaved) return `${key} has this value already, as revision ${expected}`;
                    const { seq } = await js.store(subject, data, headers).catch((error) => {
                        if (error instanceof NoReplyError) sent = data;
                        return explainConflict(error);
                    });
                    return `${key} was saved as revision ${seq}`;
                },
            };
        },
    });
}

/** @type {(error: unknown) => never} */
function explainConflict(error) {
    throw hasCode(error, ERRORS.wrongSequence, ERRORS.sequenceInFlight) ? new Error(CHANGED) : error;
}

/** @type {(context: Context, bucket: string, last: StoredMessage, operation: 'DEL' | 'PURGE') => void} */
function removeKey({ js }, bucket, last, operation) {
    const key = keyOf(last),
        purges = operation === 'PURGE';
    /** @type {Fields} */
    const headers = [
        ['KV-Operation', operation],
        ['Nats-Expected-Last-Subject-Sequence', `${last.seq}`],
    ];
    confirm(
        `${purges ? 'Purge' : 'Delete'} ${key}`,
        purges ? 'Purge' : 'Delete',
        {
            destroys: {
                name: key,
                warning: purges
                    ? 'This deletes the key and its history for good.'
                    : 'This deletes the key. Its earlier values stay only as far as the bucket keeps a history.',
            },
            command: js.command(purges ? 'kv purge' : 'kv del', [bucket, key], { force: true }),
            async run() {
                await js
                    .store(
                        js.keySubject(`$KV.${bucket}.${key}`),
                        encode(''),
                        purges ? [...headers, ['Nats-Rollup', 'sub']] : headers,
                    )
                    .catch((error) => {
                        if (!isFull(error)) explainConflict(error);
                        throw new Error(
                            `The bucket is full, and a deletion needs room for its marker. Raise the maximum size under Settings, or purge the subject ${last.subject} there, which tells no watcher.`,
                        );
                    });
                go(address('bucket', { bucket }));
                return `${key} was ${purges ? 'purged' : 'deleted'}`;
            },
        },
        async () => {
            // A bucket that was created again can have the same revision.
            if (identity(await lastOf(js, bucket, key)) !== identity(last)) throw new Error(CHANGED);
        },
    );
}

/** @type {View} */
export const bucketsView = (context) =>
    streamList(context, {
        title: 'Key-value buckets',
        noun: 'bucket',
        purpose: 'A bucket keeps values under keys, with a history, and tells its watchers of each change.',
        nameOf: (stream, isOrdinary) => (!isOrdinary && stream.startsWith('KV_') ? stream.slice(3) : undefined),
        linkTo: (bucket) => link(bucket, 'bucket', { bucket }),
        columns: [
            ['Description', (s) => s.config.description && name(s.config.description), 'wide'],
            ...placeColumns(context),
            ['Keys, with deleted ones', (s) => count(s.state.num_subjects ?? 0), 'n', (s) => s.state.num_subjects ?? 0],
            ['History', (s) => `${s.config.max_msgs_per_subject}`, 'n'],
            ['Size', (s) => size(s.state.bytes), 'n', (s) => s.state.bytes],
            ['Last change', (s) => when(s.state.last_ts), 'n', (s) => timeKey(s.state.last_ts)],
        ],
        create: () =>
            createBucket(context, {
                noun: 'bucket',
                command: 'kv add',
                page: 'bucket',
                settings: [
                    {
                        label: 'History',
                        key: 'max_msgs_per_subject',
                        option: 'history',
                        example: '1',
                        hint: `Values kept of each key, up to ${HISTORY_MAX}`,
                        kind: {
                            ...KINDS.count,
                            read(text) {
                                const n = KINDS.count.read(text);
                                if (n < 1 || n > HISTORY_MAX)
                                    throw new Error(`Write a number from 1 to ${HISTORY_MAX}.`);
                                return n;
                            },
                        },
                    },
                ],
                configOf: (bucket) => ({
                    name: `KV_${bucket}`,
                    subjects: [`$KV.${bucket}.>`],
                    max_msgs_per_subject: 1,
                    deny_delete: true,
                }),
            }),
    });

/** @type {(context: Context, bucket: string) => Child} */
function keysTab(context, bucket) {
    const { params } = context,
        search = () => params.search?.trim() ?? '';
    const isPattern = () => PATTERN.test(search()) && /[*>]/.test(search());
    const load = valuesLoader(context, `KV_${bucket}`, {
        filter: (info) => (isPattern() ? prefixOf(info) + search() : '>'),
        exactly: (info) => (KEY.test(search()) ? prefixOf(info) + search() : undefined),
        // A search also finds deleted keys, whose history can be restored.
        nameOf: (m) =>
            (search() !== '' || !removal(m)) && (isPattern() || contains(keyOf(m), search())) ? keyOf(m) : undefined,
    });
    return card(
        head('Keys', searchField(params, 'Text, or a pattern such as shop.*', refresh)),
        panel(
            context,
            load,
            (found) => [
                valuesProgress(context, found),
                found.rows.length > 0
                    ? valuesTable(
                          params,
                          [
                              ['Key', (m) => name(link(m.name, 'key', { bucket, key: m.name }), m.name)],
                              ['Value', (m) => (removal(m) ? badge(removal(m) ?? '', 'warning') : preview(m)), 'wide'],
                              ['Revision', (m) => `${m.seq}`, 'n'],
                              ['Size', (m) => size(m.data.length), 'n', (m) => m.data.length],
                              ['Changed', (m) => when(m.time), 'n', (m) => m.seq],
                          ],
                          found.rows,
                      )
                    : search() || !found.whole
                      ? noMatch(found)
                      : empty(
                            'No keys yet',
                            'Keys that your programs put into this bucket will appear here.',
                            isWritable(found.info) &&
                                mayWrite(context, bucket) &&
                                button('Create the first key', () => editKey(context, found.info, {}), 'primary'),
                        ),
                valuesPager(params, found),
            ],
            { partial: isRunning },
        ),
    );
}

/** @type {View} */
export function bucketView(context) {
    const { js, params } = context,
        bucket = token(params.bucket),
        stream = `KV_${bucket}`,
        watches = params.tab === 'watch';
    const changes = new MessageList(revisionLine, (m) => [
        messageBody(m),
        actions(linkButton('Open the key', address('key', { bucket, key: keyOf(m) }))),
    ]);
    return [
        panel(
            context,
            () => js.streamInfo(stream),
            (info) => [
                heading(
                    [link('Key-value', 'buckets')],
                    bucket,
                    [
                        info.config.mirror && badge(`mirror of ${info.config.mirror.name}`, 'note'),
                        replicas(info.cluster),
                    ],
                    isWritable(info) &&
                        mayWrite(context, bucket) &&
                        button('New key', () => editKey(context, info, {}), 'primary'),
                    linkButton('Settings', address('stream', { stream, tab: 'settings' })),
                    js.may(`STREAM.DELETE.${stream}`) &&
                        button(
                            'Delete',
                            () =>
                                deleteStream(context, {
                                    info,
                                    name: bucket,
                                    noun: 'bucket',
                                    command: 'kv del',
                                    list: 'buckets',
                                }),
                            'danger',
                        ),
                ),
                tiles([
                    ['Keys, with deleted ones', exact(info.state.num_subjects ?? 0)],
                    ['Size', size(info.state.bytes)],
                    ['History', `${info.config.max_msgs_per_subject}`],
                    ['Time to live', info.config.max_age > 0 ? writeDuration(info.config.max_age) : 'unlimited'],
                    ['Last change', when(info.state.last_ts) ?? '–'],
                ]),
            ],
            { title: heading([link('Key-value', 'buckets')], bucket, undefined) },
        ),
        tabs('Parts of the bucket', [
            ['Keys', address('bucket', { bucket }), !watches],
            ['Watch', address('bucket', { bucket, tab: 'watch' }), watches],
        ]),
        watches ? card(follower(context, stream, changes, '>')) : keysTab(context, bucket),
    ];
}

/** @type {View} */
export function keyView(context) {
    const { js, params, signal } = context,
        bucket = token(params.bucket),
        key = params.key ?? '';
    /** @type {{ info: StreamInfo, last?: StoredMessage, history: StoredMessage[] }} */
    let shown;
    const load = whenChanged(context, `KV_${bucket}`, async (info) => {
        const subject = prefixOf(info) + key,
            last = await js.message(info, { last_by_subj: subject });
        if (shown === undefined || identity(shown.last) !== identity(last)) {
            const earlier =
                last && info.config.max_msgs_per_subject !== 1
                    ? (
                          await page(walk(js, info, { filter: subject, high: last.seq - 1n }), signal, {
                              size: HISTORY_MAX,
                          })
                      ).found
                    : [];
            shown = { info, last, history: last ? [last, ...earlier.reverse()] : [] };
        }
        return shown;
    });
    /** @type {(label: string, m: StoredMessage, style?: 'primary') => Child} */
    const editButton = (label, m, style) =>
        isWritable(shown.info) &&
        mayWrite(context, bucket, key) &&
        button(
            label,
            () =>
                editKey(context, shown.info, {
                    key,
                    seen: shown.last,
                    from: m,
                    ttl: ttlOf(shown.last && !removal(shown.last) ? shown.last : m),
                }),
            style,
        );
    const value = drawnOnce((m) => payload(m, key));
    const revisions = new MessageList(revisionLine, (m) => [
        messageBody(m),
        !removal(m) && actions(editButton('Restore this value', m)),
    ]);

    return panel(context, load, ({ info, last, history }) => [
        heading(
            [link('Key-value', 'buckets'), link(bucket, 'bucket', { bucket })],
            key,
            last && badge(removal(last) ?? `revision ${last.seq}`, removal(last) ? 'warning' : 'note'),
            last &&
                isWritable(info) &&
                mayWrite(context, bucket, key) && [
                    asText(last.data) !== undefined && editButton('Edit', last, 'primary'),
                    !removal(last) && button('Delete', () => removeKey(context, bucket, last, 'DEL'), 'danger'),
                    button('Purge', () => removeKey(context, bucket, last, 'PURGE'), 'danger'),
                ],
        ),
        last === undefined
            ? card(empty('No such key', 'It was never set, or has expired.'))
            : [
                  card(
                      head('Value', h('span', 'soft', 'changed ', when(last.time))),
                      removal(last) ? h('p', 'soft', `The key was ${removal(last)}.`) : value(last),
                  ),
                  card(
                      head(
                          'History',
                          info.config.max_msgs_per_subject === 1 &&
                              h('span', 'soft', 'This bucket keeps only the last value.'),
                      ),
                      revisions.draw(history),
                  ),
              ],
    ]);
}
