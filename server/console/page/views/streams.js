// The lists of streams, buckets and object stores, which differ only in their names and columns.
import { PermissionError } from '../nats/connection.js';
import { ERRORS, hasCode, mapSome } from '../nats/jetstream.js';
import { contains } from '../text/match.js';
import { count, size } from '../text/units.js';
import { link } from '../ui/address.js';
import { rateMeters } from '../ui/chart.js';
import { h } from '../ui/dom.js';
import { explain, panel, refresh } from '../ui/panel.js';
import { table, timeKey } from '../ui/table.js';
import {
    badge,
    button,
    card,
    empty,
    heading,
    name,
    offsetOf,
    PAGE,
    pager,
    replicas,
    searchField,
    when,
} from '../ui/widgets.js';
import { createStream, RETENTIONS } from './stream_changes.js';

const INFO_TIMEOUT_MS = 1500;
const NAMES_POLLED_MAX = 1024;
const LOOKALIKES_MAX = 100;
const NAMES_MS = 30000;

/** @typedef {import('../ui/table.js').Column<StreamInfo & { rate?: number }>} Column */

/** @type {(rate: number | undefined) => string | undefined} */
export const rateText = (rate) => (rate === undefined ? undefined : `${count(rate)}/s`);

/**
 * @typedef {object} Listing
 * @property {string} title
 * @property {string} noun
 * @property {(stream: string, isOrdinary: boolean) => string | undefined} nameOf returns undefined for a stream of another kind
 * @property {(name: string) => HTMLElement} linkTo
 * @property {Column[]} columns
 * @property {string} purpose for the empty list
 * @property {() => void} create
 */

/**
 * Returns the streams that only have the name of a bucket or an object store, and store other subjects.
 * @type {(js: Context['js'], names: string[]) => Promise<Set<string>>}
 */
async function lookalikes(js, names) {
    const named = names.filter((stream) => /^(KV|OBJ)_/.test(stream));
    const real = new Set(named.length === 0 ? [] : (await Promise.all(['$KV.>', '$O.>'].map(js.streamNames))).flat());
    // A mirror has no subjects, and a stream that does not reply keeps the kind of its name.
    const others = await mapSome(named.filter((stream) => !real.has(stream)).slice(0, LOOKALIKES_MAX), (stream) =>
        js.streamInfo(stream, undefined, INFO_TIMEOUT_MS).catch(() => undefined),
    );
    return new Set(others.flatMap((info) => (info?.config.subjects?.length > 0 ? [info?.config.name] : [])));
}

/**
 * Fetches all names, but the state only of the streams on the page, unless the list is sorted by their state.
 * @param {Context} context
 * @param {Listing} listing
 */
export function streamList(context, { title, noun, nameOf: listedName, linkTo, columns, purpose, create }) {
    const { js, params } = context;
    const ratesOf = rateMeters(),
        mayCreate = js.may('STREAM.CREATE.*');
    /** @type {{ infos: Map<string, StreamInfo>, restsUntil: number } | undefined} */
    let all;
    /** @type {{ list: string[], ordinary: Set<string>, time: number }} */
    let names = { list: [], ordinary: new Set(), time: 0 };
    const nameOf = (/** @type {string} */ stream) => listedName(stream, names.ordinary.has(stream));
    let typing = false;

    /** @param {string[]} streams A long list is read again only after ten times its duration. */
    const listed = async (streams) => {
        const began = Date.now(),
            isFresh = all === undefined || began >= all.restsUntil;
        if (all === undefined || isFresh) {
            const infos = await js.list('STREAM.LIST', 'streams');
            all = {
                infos: new Map(infos.map((info) => [info.config.name, info])),
                restsUntil: began + 10 * (Date.now() - began),
            };
        }
        const { infos } = all;
        return streams.map((stream) => ({
            stream,
            info: infos.get(stream),
            error: infos.has(stream) ? undefined : new Error('It has not replied.'),
            isFresh,
        }));
    };
    /** @param {string[]} streams */
    const asked = (streams) =>
        Promise.all(
            streams.map((stream) =>
                js.streamInfo(stream, undefined, INFO_TIMEOUT_MS).then(
                    (info) => ({ stream, info, error: undefined, isFresh: true }),
                    (/** @type {Error} */ error) => ({ stream, info: undefined, error, isFresh: true }),
                ),
            ),
        );
    let rates = ratesOf([]);

    const load = async (/** @type {boolean} */ forced) => {
        if (names.list.length <= NAMES_POLLED_MAX || (forced && !typing) || Date.now() - names.time > NAMES_MS) {
            const list = await js.streamNames();
            names = { list, ordinary: await lookalikes(js, list), time: Date.now() };
        }
        typing = false;
        const found = names.list.filter(
            (stream) => nameOf(stream) !== undefined && contains(nameOf(stream) ?? '', params.search),
        );
        const offset = offsetOf(params),
            isWhole = params.sort !== undefined && found.length > PAGE;
        const results = await (isWhole ? listed(found) : asked(found.slice(offset, offset + PAGE)));
        if (results[0]?.isFresh)
            rates = ratesOf(results.flatMap(({ stream, info }) => (info ? [[stream, info.state.last_seq]] : [])));
        const rows = results.map(({ stream, info, error }) => ({
            name: nameOf(stream) ?? '',
            info: info && { ...info, rate: rates.get(stream) },
            error,
        }));
        return {
            total: found.length,
            skip: isWhole ? offset : 0,
            rows: rows.filter(({ error }) => !hasCode(error, ERRORS.noStream)),
        };
    };

    /** @type {(data: Awaited<ReturnType<typeof load>>) => Child} */
    const draw = ({ total, skip, rows }) => {
        if (total === 0)
            return params.search
                ? empty('Nothing matches', `No ${noun} has "${params.search}" in its name.`)
                : empty(`No ${noun}s yet`, purpose, mayCreate && button(`Create the first ${noun}`, create, 'primary'));
        const denied = rows.find(({ error }) => error instanceof PermissionError);
        return [
            denied && explain(denied.error),
            table(
                [
                    [
                        'Name',
                        (row) => [
                            name(linkTo(row.name), row.name),
                            row.error &&
                                badge(
                                    row.error instanceof PermissionError ? 'no permission' : 'no reply',
                                    'warning',
                                    row.error.message,
                                ),
                        ],
                        '',
                        (row) => row.name,
                    ],
                    ...columns.map(
                        ([label, cell, style, key]) =>
                            /** @type {import('../ui/table.js').Column<typeof rows[0]>} */ ([
                                label,
                                ({ info }) => info && cell(info),
                                style,
                                key && (({ info }) => info && key(info)),
                            ]),
                    ),
                ],
                rows,
                { params, id: (row) => row.name, cut: (sorted) => sorted.slice(skip, skip + PAGE) },
            ),
            pager(offsetOf(params), total),
        ];
    };

    // A user who may not list the streams may still be allowed to open one.
    const failed = (/** @type {unknown} */ error) => [
        explain(error),
        error instanceof PermissionError &&
            h(
                'p',
                'soft',
                params.search
                    ? ['Open ', linkTo(params.search)]
                    : `To open a ${noun} that you may read, enter its name in the search field.`,
            ),
    ];
    const search = searchField(params, 'Search', () => {
        typing = true;
        refresh();
    });
    return [
        heading([], title, undefined, search, mayCreate && button(`New ${noun}`, create, 'primary')),
        card(panel(context, load, draw, { failed })),
    ];
}

/** @param {StreamInfo} info */
export function subjectsOf({ config }) {
    /** @type {Config[]} */
    const sources = config.sources ?? [];
    return config.mirror
        ? `mirror of ${config.mirror.name}`
        : [...(config.subjects ?? []), ...sources.map((source) => `from ${source.name}`)].join(', ');
}

/** @type {(context: Context) => Column[]} */
export const placeColumns = ({ nc }) =>
    nc.info.cluster ? [['Replicas', (s) => replicas(s.cluster) ?? badge('no leader', 'error'), 'wide']] : [];

/** @type {View} */
export const streamsView = (context) =>
    streamList(context, {
        title: 'Streams',
        noun: 'stream',
        create: () => createStream(context),
        purpose:
            'A stream stores the messages of some subjects, so that they can be read later, or worked off by consumers.',
        // The streams of buckets, object stores and MQTT have their own sections, and appear here only in a search.
        nameOf: (stream, isOrdinary) =>
            isOrdinary || context.params.search || !/^(KV_|OBJ_|\$MQTT_)/.test(stream) ? stream : undefined,
        linkTo: (stream) => link(stream, 'stream', { stream }),
        columns: [
            ['Subjects', (s) => name(h('code', 'plain', subjectsOf(s)), subjectsOf(s)), 'wide'],
            ['Retention', (s) => RETENTIONS[s.config.retention]],
            ...placeColumns(context),
            ['Consumers', (s) => count(s.state.consumer_count), 'n', (s) => s.state.consumer_count],
            ['Messages', (s) => count(s.state.messages), 'n', (s) => s.state.messages],
            ['Size', (s) => size(s.state.bytes), 'n', (s) => s.state.bytes],
            ['Rate', (s) => rateText(s.rate), 'n', (s) => s.rate],
            ['Last message', (s) => when(s.state.last_ts), 'n', (s) => timeKey(s.state.last_ts)],
        ],
    });
