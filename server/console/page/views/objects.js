// Object stores: their objects, with upload and download. An object is only ever saved, and never shown.
import { token } from '../nats/jetstream.js';
import { OBJECT_MAX, ObjectStore, recordOf } from '../nats/objects.js';
import { size } from '../text/units.js';
import { address, link } from '../ui/address.js';
import { ask, confirm, field, fields, input } from '../ui/dialog.js';
import { h } from '../ui/dom.js';
import { panel, refresh } from '../ui/panel.js';
import { isRunning } from '../ui/search.js';
import { timeKey } from '../ui/table.js';
import {
    actions,
    button,
    card,
    contains,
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
    /** @type {Set<string>} the names that have turned out to be taken */
    const taken = new Set();
    ask(`Upload to ${store.bucket}`, {
        verb: 'Upload',
        body: fields(field('File', chooser), field('Name', nameField)),
        plan() {
            const file = chooser.files?.[0];
            if (file === undefined) throw new Error('Choose a file.');
            const object = nameField.value.trim() || file.name,
                replaces = taken.has(object);
            return {
                destroys: replaces
                    ? { name: object, warning: 'This replaces the object of that name for good.' }
                    : undefined,
                command: js.command('object put', [store.bucket, file.name], {
                    name: object === file.name ? undefined : object,
                    force: replaces,
                }),
                async run(progress) {
                    if (file.size > OBJECT_MAX) throw new Error(TOO_LARGE);
                    if (!replaces && recordOf((await store.find(object)).message) !== undefined) {
                        taken.add(object);
                        throw new Error(
                            'An object of that name exists. Choose another name, or confirm that you replace it.',
                        );
                    }
                    await store.put(file, object, progress);
                    return `Stored ${object}, ${size(file.size)}`;
                },
            };
        },
    });
}

/** @type {(store: ObjectStore, record: ObjectRecord) => Promise<void>} */
async function download(store, record) {
    try {
        if (record.size > OBJECT_MAX) throw new Error(`${TOO_LARGE} Use midge object get.`);
        save(
            await store.get(record, (done) => toast(`Reading ${record.name}: ${Math.floor(100 * done)}%`, 'note')),
            record.name.split('/').at(-1) ?? '',
        );
        toast(`${record.name} matches its digest, and is being saved`);
    } catch (error) {
        toast(error instanceof Error ? error.message : `${error}`, 'error');
    }
}

/** @type {(context: Context, store: ObjectStore, row: StoredMessage & { name: string }) => void} */
function deleteObject({ js }, store, row) {
    confirm(`Delete ${row.name}`, 'Delete', {
        destroys: { name: row.name, warning: 'This deletes the object for good.' },
        command: js.command('object del', [store.bucket, row.name], { force: true }),
        run: () => store.delete(row).then(() => `${row.name} was deleted`),
    });
}

/** @type {View} */
export const storesView = (context) =>
    streamList(context, {
        title: 'Object stores',
        noun: 'store',
        purpose: 'An object store keeps files of any size under their names.',
        nameOf: (stream) => (stream.startsWith('OBJ_') ? stream.slice(4) : undefined),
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
    const mayWrite = context.nc.may(`$O.${bucket}.M.*`);
    const load = valuesLoader(context, stream, {
        filter: () => `$O.${bucket}.M.>`,
        nameOf: (m) => [recordOf(m)?.name].find((object) => object !== undefined && contains(object, params.search)),
    });
    /** @type {(record: ObjectRecord | undefined) => Child} */
    const fetcher = (record) => {
        const target = record?.options?.link;
        return target
            ? linkButton('Follow the link', address('store', { bucket: target.bucket, search: target.name }))
            : record && button('Download', () => download(store, record));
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
                    mayWrite && button('Upload', () => upload(context, store), 'primary'),
                    linkButton('Settings', address('stream', { stream, tab: 'settings' })),
                    js.may(`STREAM.DELETE.${stream}`) &&
                        button(
                            'Delete',
                            () =>
                                deleteStream(context, {
                                    stream,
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
                                              fetcher(recordOf(m)),
                                              mayWrite &&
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
                                'Files that you or your programs put into this store will appear here.',
                                mayWrite && button('Upload the first file', () => upload(context, store), 'primary'),
                            ),
                    valuesPager(params, found),
                ],
                { partial: isRunning },
            ),
        ),
    ];
}
