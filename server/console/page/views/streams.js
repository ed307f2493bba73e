// The lists of streams, buckets and object stores, which differ only in their names and columns.
import { PermissionError } from '../nats/connection.js';
import { ERRORS, hasCode } from '../nats/jetstream.js';
import { count, size } from '../text/units.js';
import { link } from '../ui/address.js';
import { rateMeter } from '../ui/chart.js';
import { h } from '../ui/dom.js';
import { explain, panel, refresh } from '../ui/panel.js';
import {
    badge,
    button,
    card,
    contains,
    empty,
    heading,
    name,
    offsetOf,
    PAGE,
    pager,
    replicas,
    searchField,
    table,
    when,
} from '../ui/widgets.js';
import { createStream, RETENTIONS } from './stream_changes.js';

const INFO_TIMEOUT_MS = 1500;
const NAMES_POLLED_MAX = 1024;
const NAMES_MS = 30000;

/** @typedef {[title: string, cell: (info: StreamInfo, rate?: number) => Child, style?: 'n' | 'wide' | 'state']} Column */

/**
 * @typedef {object} Listing
 * @property {string} title
 * @property {string} noun
 * @property {(stream: string) => string | undefined} nameOf returns undefined for a stream of another kind
 * @property {(name: string) => HTMLElement} linkTo
 * @property {Column[]} columns
 * @property {string} purpose for the empty list
 * @property {() => void} create
 */

/**
 * Fetches all names, but the state only of the streams on the page.
 * @param {Context} context
 * @param {Listing} listing
 */
export function streamList(context, { title, noun, nameOf, linkTo, columns, purpose, create }) {
    const { js, params } = context;
    /** @type {Map<string, ReturnType<typeof rateMeter>>} */
    let meters = new Map();
    /** @type {{ list: string[], time: number }} */
    let names = { list: [], time: 0 };
    let typing = false;

    const load = async (/** @type {boolean} */ forced) => {
        if (names.list.length <= NAMES_POLLED_MAX || (forced && !typing) || Date.now() - names.time > NAMES_MS)
            names = { list: await js.streamNames(), time: Date.now() };
        typing = false;
        const found = names.list.filter(
            (stream) => nameOf(stream) !== undefined && contains(nameOf(stream) ?? '', params.search),
        );
        const shown = found.slice(offsetOf(params), offsetOf(params) + PAGE);
        const infos = await Promise.allSettled(
            shown.map((stream) => js.streamInfo(stream, undefined, INFO_TIMEOUT_MS)),
        );
        meters = new Map(shown.map((stream) => [stream, meters.get(stream) ?? rateMeter()]));
        const rows = infos.map((result, i) =>
            result.status === 'fulfilled'
                ? {
                      name: nameOf(shown[i]) ?? '',
                      info: result.value,
                      rate: meters.get(shown[i])?.(result.value.state.last_seq),
                  }
                : { name: nameOf(shown[i]) ?? '', error: result.reason },
        );
        return { total: found.length, rows: rows.filter(({ error }) => !hasCode(error, ERRORS.noStream)) };
    };

    /** @type {(data: Awaited<ReturnType<typeof load>>) => Child} */
    const draw = ({ total, rows }) => {
        if (total === 0)
            return params.search
                ? empty('Nothing matches', `No ${noun} has "${params.search}" in its name.`)
                : empty(`No ${noun}s yet`, purpose, button(`Create the first ${noun}`, create, 'primary'));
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
                    ],
                    ...columns.map(
                        ([label, cell, style]) =>
                            /** @type {[string, (row: typeof rows[0]) => Child, Column[2]]} */ ([
                                label,
                                ({ info, rate }) => info && cell(info, rate),
                                style,
                            ]),
                    ),
                ],
                rows,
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
        heading([], title, undefined, search, button(`New ${noun}`, create, 'primary')),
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
        nameOf: (stream) => (context.params.search || !/^(KV_|OBJ_|\$MQTT_)/.test(stream) ? stream : undefined),
        linkTo: (stream) => link(stream, 'stream', { stream }),
        columns: [
            ['Subjects', (s) => name(h('code', 'plain', subjectsOf(s)), subjectsOf(s)), 'wide'],
            ['Retention', (s) => RETENTIONS[s.config.retention]],
            ...placeColumns(context),
            ['Consumers', (s) => count(s.state.consumer_count), 'n'],
            ['Messages', (s) => count(s.state.messages), 'n'],
            ['Size', (s) => size(s.state.bytes), 'n'],
            ['Rate', (_, rate) => (rate === undefined ? undefined : `${count(rate)}/s`), 'n'],
            ['Last message', (s) => when(s.state.last_ts), 'n'],
        ],
    });
