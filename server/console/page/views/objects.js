// Object stores: their objects, with upload and download. An object is only ever saved, and never shown.
import { isWritable, token } from '../nats/jetstream.js';
import { OBJECT_MAX, ObjectStore, recordOf } from '../nats/objects.js';
import { contains } from '../text/match.js';
import { commandLines } from '../text/shell.js';
import { exact, localTime, plural, size } from '../text/units.js';
import { address, link } from '../ui/address.js';
import { ask, confirm, field, fields, input, select } from '../ui/dialog.js';
import { h, show } from '../ui/dom.js';
import { identity } from '../ui/message.js';
import { explain, panel, refresh } from '../ui/panel.js';
import { isRunning } from '../ui/search.js';
import { timeKey } from '../ui/table.js';
import {
    actions,
    button,
    card,
    empty,
    head,
    heading,
    linkButton,
    name,
    replicas,
    save,
    searchField,
    toast,
    when,
} from '../ui/widgets.js';
import { createBucket, deleteStream } from './stream_changes.js';
import { placeColumns, streamList } from './streams.js';
import { noMatch, valuesLoader, valuesPager, valuesProgress, valuesTable } from './values.js';

const TOO_LARGE = `The console handles objects of up to ${size(OBJECT_MAX)}. The command takes any size.`;

/** @type {(context: Context, store: ObjectStore) => void} */
function upload({ js }, store) {
    const chooser = h('input', { type: 'file', name: 'file' }),
        nameField = input('name', '', 'the name of the file');
    /** @type {{ name: string, found: Awaited<ReturnType<ObjectStore['findAlike']>> } | undefined} as of the last look */
    let earlier;
    const chosenName = () => nameField.value.trim() || (chooser.files?.[0]?.name ?? '');
    ask(`Upload to ${store.bucket}`, {
        verb: 'Upload',
        body: fields(field('File', chooser), field('Name', nameField)),
        look: async () => (earlier = { name: chosenName(), found: await store.findAlike(chosenName()) }),
        plan() {
            const file = chooser.files?.[0];
            if (file === undefined) throw new Error('Choose a file.');
            if (file.size > OBJECT_MAX) throw new Error(TOO_LARGE);
            const found = earlier?.name === chosenName() ? earlier.found : undefined,
                object = found?.name ?? chosenName(),
                replaced = recordOf(found?.message);
            const command = js.command('object put', [store.bucket, file.name], {
                name: object === file.name ? undefined : object,
                description: replaced?.description || undefined,
                header: Object.entries(replaced?.headers ?? {}).flatMap(([key, values]) =>
                    [values].flat().map((value) => `${key}:${value}`),
                ),
                force: replaced !== undefined,
            });
            return {
                destroys: replaced && {
                    name: object,
                    warning:
                        `An object of that name exists, with ${size(replaced.size)}, stored ${localTime(found?.message?.time ?? '')}. ` +
                        'This replaces its contents for good. Its description, headers and metadata stay.',
                    amounts: { [identity(found?.message)]: 1 },
                },
                command:
                    Object.keys(replaced?.metadata ?? {}).length > 0
                        ? `${command}\n# The command does not keep the metadata.`
                        : command,
                async run(progress, cancelled) {
                    if (found === undefined) throw new Error('The name has changed, so nothing was stored.');
                    const isClean = await store.put(file, object, found, progress, cancelled);
                    return `Stored ${object}, ${size(file.size)}${isClean ? '' : '. The chunks of the earlier object remain as leftovers.'}`;
                },
            };
        },
    });
}

/** @type {(store: ObjectStore, subject: string) => Promise<void>} The list may be old, so it reads the record again. */
async function download(store, subject) {
    const reading = new AbortController(),
        bar = h('progress', { value: 0, 'aria-label': 'Progress' }),
        box = h('div', 'notice note lasting');
    const cancel = () => {
        reading.abort(new Error('You have cancelled the download.'));
        box.remove();
    };
    try {
        const record = recordOf(await store.read(subject));
        if (record === undefined || record.options?.link) throw new Error('The object was deleted meanwhile.');
        if (record.size > OBJECT_MAX) throw new Error(`${TOO_LARGE} Use midge object get.`);
        show(box, `Reading ${record.name}`, bar, button('Cancel', cancel));
        document.getElementById('toasts')?.append(box);
        const bytes = await store.get(record, (done) => (bar.value = done), reading.signal).finally(() => box.remove());
        reading.signal.throwIfAborted();
        save(bytes, record.name.split('/').at(-1) ?? '');
        toast(`${record.name} matches its digest, and is being saved`);
    } catch (error) {
        toast(error instanceof Error ? error.message : `${error}`, reading.signal.aborted ? 'note' : 'error');
    }
}

/** @type {(context: Context, store: ObjectStore, row: StoredMessage & { name: string }) => void} */
function deleteObject({ js }, store, row) {
    confirm(
        `Delete ${row.name}`,
        'Delete',
        {
            destroys: { name: row.name, warning: 'This deletes the object for good.' },
            command: js.command('object del', [store.bucket, row.name], { force: true }),
            run: () => store.delete(row).then(() => `${row.name} was deleted`),
        },
        async () => {
            if (identity(await store.read(row.subject)) !== identity(row))
                throw new Error(
                    'The object was replaced or deleted meanwhile, so nothing was changed. Cancel, and look at it.',
                );
        },
    );
}

/** @type {(context: Context, store: ObjectStore) => void} */
function removeLeftovers({ js }, store) {
    /** @type {import('../nats/objects.js').Leftover[] | undefined} */
    let found;
    /** @type {unknown} why the last look has failed */
    let failure;
    const scope = select('scope', { old: 'Uploads without a new chunk for a day', all: 'All unfinished uploads' });
    ask(`Leftovers in ${store.bucket}`, {
        verb: 'Remove',
        body: [
            h('p', '', 'An interrupted upload leaves chunks that no object names. A running one looks the same.'),
            field('Remove', scope),
        ],
        counts: true,
        async look() {
            try {
                [found, failure] = [await store.leftovers(), undefined];
            } catch (error) {
                [found, failure] = [undefined, error];
            }
        },
        plan() {
            const recent = found?.filter(({ isRecent }) => isRecent) ?? [],
                leftovers = found?.filter(({ isRecent }) => !isRecent || scope.value === 'all') ?? [],
                [chunks, recentChunks] = [leftovers, recent].map((some) =>
                    some.reduce((sum, { chunks: n }) => sum + n, 0),
                );
            return {
                preview: failure
                    ? explain(failure)
                    : [
                          chunks === 0 &&
                              h('p', 'soft', found ? 'There are no such leftovers.' : 'Looking for leftovers…'),
                          recent.length > 0 &&
                              h(
                                  'p',
                                  '',
                                  `${plural(recentChunks, 'chunk')} of ${plural(recent.length, 'upload')} arrived within the last day. Removing those breaks an upload that still runs.`,
                              ),
                      ],
                destroys:
                    chunks > 0
                        ? {
                              name: store.bucket,
                              warning: `This deletes ${plural(chunks, 'chunk')} of ${plural(leftovers.length, 'upload')} for good.`,
                              amounts: Object.fromEntries(leftovers.map(({ nuid }) => [nuid, 1])),
                          }
                        : undefined,
                command: commandLines(leftovers, ({ nuid, lastSeq }) =>
                    js.command('stream purge', [store.stream], {
                        subject: `$O.${store.bucket}.C.${nuid}`,
                        seq: lastSeq + 1n,
                        force: true,
                    }),
                ),
                async run(progress, cancelled) {
                    if (failure) throw new Error('Nothing was removed.');
                    let purged = 0;
                    for (const leftover of leftovers) {
                        if (cancelled.aborted)
                            throw new Error(`You have cancelled the rest. Removed so far: ${exact(purged)}.`);
                        purged += await store.purgeLeftover(leftover);
                        progress(purged / chunks);
                    }
                    return `Removed ${plural(purged, 'chunk')}`;
                },
            };
        },
    });
}

/** @type {View} */
export const storesView = (context) =>
    streamList(context, {
        title: 'Object stores',
        noun: 'store',
        purpose: 'An object store keeps files of any size under their names.',
        nameOf: (stream, isOrdinary) => (!isOrdinary && stream.startsWith('OBJ_') ? stream.slice(4) : undefined),
        linkTo: (bucket) => link(bucket, 'store', { bucket }),
        columns: [
            ['Description', (s) => s.config.description && name(s.config.description), 'wide'],
            ...placeColumns(context),
            ['Size', (s) => size(s.state.bytes), 'n', (s) => s.state.bytes],
            ['Last change', (s) => when(s.state.last_ts), 'n', (s) => timeKey(s.state.last_ts)],
        ],
        create: () =>
            createBucket(context, {
                noun: 'store',
                command: 'object add',
                page: 'store',
                settings: [],
                configOf: (bucket) => ({ name: `OBJ_${bucket}`, subjects: [`$O.${bucket}.C.>`, `$O.${bucket}.M.>`] }),
            }),
    });

/** @type {View} */
export function objectsView(context) {
    const { js, params } = context,
        bucket = token(params.bucket),
        store = new ObjectStore(context, bucket),
        { stream } = store;
    const mayWrite = (/** @type {StreamInfo} */ info) => isWritable(info) && context.nc.may(`$O.${bucket}.M.*`);
    const records = valuesLoader(context, stream, {
        filter: () => `$O.${bucket}.M.>`,
        nameOf: (m) => [recordOf(m)?.name].find((object) => object !== undefined && contains(object, params.search)),
    });
    // nats.js encodes some names differently, so one name can have two records. The newer one counts.
    const load = async (/** @type {boolean} */ forced) => {
        const found = await records(forced),
            byName = Map.groupBy(found.rows, (m) => m.name);
        return { ...found, rows: found.rows.filter((m) => byName.get(m.name)?.every(({ seq }) => seq <= m.seq)) };
    };
    /** @type {(message: StoredMessage) => Child} */
    const fetcher = (message) => {
        const target = recordOf(message)?.options?.link;
        return target
            ? linkButton('Follow the link', address('store', { bucket: target.bucket, search: target.name }))
            : button('Download', () => download(store, message.subject));
    };
    return [
        panel(
            context,
            () => js.streamInfo(stream),
            (info) =>
                heading(
                    [link('Objects', 'stores')],
                    bucket,
                    [h('span', 'soft', size(info.state.bytes)), replicas(info.cluster)],
                    mayWrite(info) && button('Upload', () => upload(context, store), 'primary'),
                    isWritable(info) &&
                        js.may(`STREAM.PURGE.${stream}`) &&
                        button('Leftovers', () => removeLeftovers(context, store)),
                    linkButton('Settings', address('stream', { stream, tab: 'settings' })),
                    js.may(`STREAM.DELETE.${stream}`) &&
                        button(
                            'Delete',
                            () =>
                                deleteStream(context, {
                                    info,
                                    name: bucket,
                                    noun: 'store',
                                    command: 'object del',
                                    list: 'stores',
                                }),
                            'danger',
                        ),
                ),
            { title: heading([link('Objects', 'stores')], bucket, undefined) },
        ),
        card(
            head('Objects', searchField(params, 'Search', refresh)),
            panel(
                context,
                load,
                (found) => [
                    valuesProgress(context, found),
                    found.rows.length > 0
                        ? valuesTable(
                              params,
                              [
                                  ['Name', (m) => name(m.name, m.name)],
                                  [
                                      'Description',
                                      (m) => [recordOf(m)?.description].map((text) => text && name(`${text}`)).at(0),
                                      'wide',
                                  ],
                                  ['Size', (m) => size(recordOf(m)?.size ?? 0), 'n', (m) => recordOf(m)?.size],
                                  ['Changed', (m) => when(m.time), 'n', (m) => m.seq],
                                  [
                                      '',
                                      (m) =>
                                          actions(
                                              fetcher(m),
                                              mayWrite(found.info) &&
                                                  button('Delete', () => deleteObject(context, store, m), 'danger'),
                                          ),
                                      'do',
                                  ],
                              ],
                              found.rows,
                          )
                        : params.search || !found.whole
                          ? noMatch(found)
                          : empty(
                                'No objects yet',
                                found.info.state.messages > found.search.examined
                                    ? `Unfinished uploads take ${size(found.info.state.bytes)}: see Leftovers.`
                                    : 'Files that you or your programs put into this store will appear here.',
                                mayWrite(found.info) &&
                                    button('Upload the first file', () => upload(context, store), 'primary'),
                            ),
                    valuesPager(params, found),
                ],
                { partial: isRunning },
            ),
        ),
    ];
}
