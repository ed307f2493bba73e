// Lists the last message of each subject: the keys of a bucket, the objects of a store, and MQTT's records.
import { lastValues } from '../nats/lasts.js';
import { folded } from '../text/match.js';
import { exact } from '../text/units.js';
import { changed } from '../ui/address.js';
import { h } from '../ui/dom.js';
import { searchLoader, searchProgress } from '../ui/search.js';
import { collator, pagedTable, table } from '../ui/table.js';
import { empty, linkButton } from '../ui/widgets.js';
import { sequenceOf } from './messages.js';

const SIZE = 50;
const SORTED_MAX = 10000;

/**
 * Returns the `load` of a panel. A list that fits on one page is sorted by name, and the entry that the search names
 * comes first.
 * @param {Context} context
 * @param {string} stream
 * @param {object} query
 * @param {(info: StreamInfo) => string} query.filter
 * @param {(message: StoredMessage) => string | undefined} query.nameOf returns undefined for a message that is not listed
 * @param {(info: StreamInfo) => string | undefined | Promise<string>} [query.exactly] the subject that the search names, which is found at any age
 */
export function valuesLoader(context, stream, { filter, nameOf, exactly }) {
    const { js, params } = context;
    const find = searchLoader(context, stream, {
        query: () => `${params.sort !== undefined} ${params.search ?? ''}`,
        async begin(info) {
            const from = sequenceOf(params.from),
                subject = await exactly?.(info);
            const named =
                subject === undefined || from !== undefined
                    ? undefined
                    : await js.message(info, { last_by_subj: subject });
            const accept = (/** @type {StoredMessage} */ m) => m.subject !== subject && nameOf(m) !== undefined;
            return {
                named,
                search: lastValues(js, info, {
                    filter: filter(info),
                    from,
                    size: params.sort ? SORTED_MAX : SIZE,
                    accept,
                }),
            };
        },
    });
    return async (/** @type {boolean} */ forced) => {
        const { info, named, search } = await find(forced);
        const whole = !params.from && search.state === 'ended' && search.resume === undefined;
        const rows = [...(named ? [named] : []), ...search.found].flatMap((m) =>
            [nameOf(m)].filter((name) => name !== undefined).map((name) => ({ ...m, name })),
        );
        const isNamed = (/** @type {string} */ name) => Number(folded(name) === folded(params.search ?? '').trim());
        rows.sort((a, b) => isNamed(b.name) - isNamed(a.name) || (whole ? collator.compare(a.name, b.name) : 0));
        return { info, search, whole, rows };
    };
}

/** @typedef {{ whole: boolean, search: import('../ui/search.js').Snapshot, rows: unknown[] }} Values */

/**
 * Returns the table of the rows. A sorted list has more than a page.
 * @template Row
 * @param {Params} params
 * @param {import('../ui/table.js').Column<Row>[]} columns
 * @param {Row[]} rows
 */
export const valuesTable = (params, columns, rows) =>
    params.sort ? pagedTable(params, columns, rows, { size: SIZE }) : table(columns, rows, { params });

/** @type {(context: Context, found: Values) => Child} */
export const valuesProgress = (context, { search, rows }) =>
    searchProgress(context, search, `${exact(rows.length)} of ${exact(search.examined)} entries match.`);

/** @type {(params: Params, found: Values) => Child} */
export function valuesPager(params, { whole, search: { state, resume, examined }, rows }) {
    const order = params.sort ? `Only the ${exact(rows.length)} latest changes are sorted` : 'Latest changes first';
    return (
        !whole &&
        state === 'ended' &&
        h(
            'div',
            'pager',
            h('span', 'soft', `${order}${params.search ? `. Searched ${exact(examined)} entries.` : ''}`),
            linkButton('Newest', Boolean(params.from) && changed({ from: undefined, offset: undefined })),
            linkButton('Older', resume !== undefined && changed({ from: `${resume}`, offset: undefined })),
        )
    );
}

/** @type {(found: Values) => Child} */
export const noMatch = ({ search }) => search.state === 'ended' && empty('Nothing matches', 'Try another search.');
