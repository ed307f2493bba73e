// Tables, which the user can sort by any column.
import { setParams } from './address.js';
import { h } from './dom.js';
import { refresh } from './panel.js';
import { offsetOf, PAGE, pager } from './widgets.js';

/** @typedef {string | Int | undefined} SortKey */
/**
 * @template Row
 * @typedef {[title: string, cell: (row: Row) => Child, style?: 'n' | 'wide' | 'state' | 'do' | '',
 *     key?: (row: Row) => SortKey]} Column Without `key`, a column is sorted by the text of its cells.
 */

export const collator = new Intl.Collator('en', { numeric: true });

/** @type {(a: SortKey, b: SortKey) => number} */
const compare = (a = '', b = '') =>
    typeof a === 'string' || typeof b === 'string' ? collator.compare(`${a}`, `${b}`) : Number(a > b) - Number(a < b);

/** @type {(time: string | undefined) => number | undefined} the sort key of a time */
export const timeKey = (time) => (time && !time.startsWith('0001') ? Date.parse(time) : undefined);

/**
 * Returns the rows in the order that `sort` names: a column's title, after "-" if it descends. Empty cells come last.
 * @template Row
 * @param {Column<Row>[]} columns
 * @param {Row[]} rows
 * @param {string | undefined} sort
 */
function sorted(columns, rows, sort = '') {
    const column = columns.find(([title]) => title !== '' && title === sort.replace(/^-/, ''));
    if (column === undefined) return rows;
    const [, cell, , key = (row) => h('div', '', cell(row)).textContent || undefined] = column;
    const sign = sort[0] === '-' ? -1 : 1;
    return rows
        .map((row) => ({ row, by: key(row) }))
        .sort((a, b) => Number(a.by === undefined) - Number(b.by === undefined) || sign * compare(a.by, b.by))
        .map(({ row }) => row);
}

/**
 * @template Row
 * @param {Column<Row>[]} columns
 * @param {Row[]} rows
 * @param {object} [options]
 * @param {(row: Row) => string} [options.id] lets a row keep its element when it moves; else its first cell does that
 * @param {Params} [options.params] With the view's parameters, the user can sort the table.
 * @param {string} [options.param] the parameter that holds the order
 * @param {string} [options.order] the order in force without that parameter
 * @param {(rows: Row[]) => Row[]} [options.cut] chooses the rows to show, after sorting
 */
export function table(columns, rows, { id, params, param = 'sort', order, cut = (all) => all } = {}) {
    const sort = params?.[param] ?? order;
    /** @param {Column<Row>} column */
    const heading = ([title, , style]) => {
        const direction = sort === title ? 'ascending' : sort === `-${title}` ? 'descending' : undefined;
        const descends = direction === undefined ? style === 'n' : direction === 'ascending';
        const onclick = () => {
            setParams(params ?? {}, { [param]: descends ? `-${title}` : title, offset: undefined });
            refresh();
        };
        return h(
            'th',
            { class: style || undefined, scope: 'col', 'aria-sort': direction },
            params && title
                ? h('button', { type: 'button', title: `Sort by ${title.toLowerCase()}`, onclick }, title)
                : title,
        );
    };
    /** @param {Row} row */
    const line = (row) => {
        const cells = columns.map(([title, cell, style = '']) => {
            const value = cell(row);
            return h(
                'td',
                { class: value === undefined ? `${style} none soft` : style, 'data-title': title, 'data-key': title },
                value ?? '–',
            );
        });
        return h('tr', { 'data-key': id?.(row) ?? cells[0].textContent }, cells);
    };
    return h(
        'div',
        'rows',
        h(
            'table',
            params && 'sortable',
            h('thead', '', h('tr', '', columns.map(heading))),
            h('tbody', '', cut(sorted(columns, rows, sort)).map(line)),
        ),
    );
}

/**
 * Returns a sortable table of one page of the rows, and its pager.
 * @template Row
 * @param {Params} params
 * @param {Column<Row>[]} columns
 * @param {Row[]} rows
 * @param {{ id?: (row: Row) => string, order?: string, size?: number }} [options]
 */
export function pagedTable(params, columns, rows, { size = PAGE, ...options } = {}) {
    const offset = offsetOf(params);
    return [
        table(columns, rows, { ...options, params, cut: (all) => all.slice(offset, offset + size) }),
        pager(offset, rows.length, size),
    ];
}
