// Lists the last message of each subject: the keys of a bucket, the objects of a store, and MQTT's records.
import { lastValues } from '../nats/browse.js';
import { exact } from '../text/units.js';
import { changed } from '../ui/address.js';
import { h } from '../ui/dom.js';
import { whenChanged } from '../ui/panel.js';
import { empty, linkButton } from '../ui/widgets.js';
import { sequenceOf } from './messages.js';

const SIZE = 50;

/**
 * Returns the `load` of a panel. A list that fits on one page is sorted by name.
 * @param {Context} context
 * @param {string} stream
 * @param {object} query
 * @param {(info: StreamInfo) => string} query.filter
 * @param {(message: StoredMessage) => string | undefined} query.nameOf returns undefined for a message that is not listed
 * @param {(info: StreamInfo) => string | undefined} [query.exactly] the subject that the search names, which is found at any age
 */
export function valuesLoader(context, stream, { filter, nameOf, exactly }) {
    const { js, params, signal } = context;
    return whenChanged(context, stream, async (info) => {
        const from = sequenceOf(params.from),
            subject = exactly?.(info);
        const named = subject === undefined ? undefined : await js.message(info, { last_by_subj: subject });
        const { messages, resume, examined } = await lastValues(js, info, {
            filter: filter(info),
            from,
            size: SIZE,
            signal,
            brief: named !== undefined && from === undefined,
            accept: (m) => m.subject !== subject && nameOf(m) !== undefined,
        });
        const whole = from === undefined && resume === undefined;
        const rows = [...(named && from === undefined ? [named] : []), ...messages].flatMap((m) =>
            [nameOf(m)].filter((name) => name !== undefined).map((name) => ({ ...m, name })),
        );
        return {
            info,
            rows: whole ? rows.sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true })) : rows,
            whole,
            resume,
            examined,
        };
    });
}

/** @type {(params: Params, page: { whole: boolean, resume?: bigint, examined: number }) => Child} */
export const valuesPager = (params, { whole, resume, examined }) =>
    !whole &&
    h(
        'div',
        'pager',
        h('span', 'soft', `Latest changes first${params.search ? `. Searched ${exact(examined)} entries.` : ''}`),
        linkButton('Newest', Boolean(params.from) && changed({ from: undefined })),
        linkButton('Older', resume !== undefined && changed({ from: `${resume}` })),
    );

/** @type {(page: { resume?: bigint }) => HTMLElement} */
export const noMatch = ({ resume }) =>
    empty(
        'Nothing matches',
        resume === undefined ? 'Try another search.' : 'Go on with "Older" to search more entries.',
    );
