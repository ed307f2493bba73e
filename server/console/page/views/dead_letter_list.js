// The dead letters in one stream: their number, their reasons, and the choice of those to redrive or discard.
import { matcher } from '../decode/query.js';
import { Search, walk } from '../nats/browse.js';
import { exact, localTime, plural } from '../text/units.js';
import { link, setParams } from '../ui/address.js';
import { h, keep } from '../ui/dom.js';
import { identity, messageBody, MessageList, preview } from '../ui/message.js';
import { panel, refresh } from '../ui/panel.js';
import { remembered } from '../ui/place.js';
import { isRunning, searchLoader, searchProgress } from '../ui/search.js';
import { table, timeKey } from '../ui/table.js';
import { actions, badge, button, card, empty, head, name, notice, PAGE, when } from '../ui/widgets.js';
import {
    deadLetterOf,
    discard,
    failure,
    mayDiscard,
    mayRedrive,
    reasonOf,
    redriveSome,
    withRunningJobs,
} from './dead_letter_changes.js';

const LETTERS_MAX = 200000;
const REASONS_SHOWN = 8;

/** @typedef {import('./dead_letter_changes.js').DeadLetter} DeadLetter */

/** @type {(letter: DeadLetter) => string} Letters share a reason only if the worker has also written the same. */
const causeOf = (letter) => [reasonOf(letter), letter.detail].filter(Boolean).join(': ');

/** @type {(label: string, checked: boolean, onclick: (event: Event) => void) => HTMLInputElement} */
const checkbox = (label, checked, onclick) => h('input', { type: 'checkbox', 'aria-label': label, checked, onclick });

/** @type {(context: Context, storedIn: string, filter: string) => HTMLElement} */
export function lettersIn(context, storedIn, filter) {
    const { js, params } = context,
        offsetParam = `offset:${storedIn}`;
    /** @type {Set<string>} the identities of the ticked letters */
    const ticked = remembered(`ticked ${storedIn}`, () => new Set());
    /** @type {(letters: DeadLetter[], on: boolean) => void} */
    const tick = (letters, on) => {
        letters.forEach((letter) => (on ? ticked.add(identity(letter)) : ticked.delete(identity(letter))));
        refresh();
    };
    /** @type {(letters: DeadLetter[], suffix?: string, style?: 'primary') => Child} */
    const mend = (letters, suffix = '', style = undefined) => [
        mayRedrive(context, letters[0]) && button(`Redrive${suffix}`, () => redriveSome(context, letters), style),
        mayDiscard(context, letters[0]) && button(`Discard${suffix}`, () => discard(context, letters), 'danger'),
    ];

    const list = new MessageList(
        (/** @type {StoredMessage & { letter: DeadLetter }} */ m) => [
            h('input', {
                type: 'checkbox',
                'aria-label': `Select dead letter ${m.seq}`,
                value: identity(m),
                onclick: (event) => tick([m.letter], event.target.checked),
            }),
            h('span', 'subject', m.letter.subject, h('small', 'soft', `${m.letter.stream} / ${m.letter.consumer}`)),
            h(
                'span',
                'why',
                badge(reasonOf(m.letter), 'error'),
                h(
                    'span',
                    { class: 'badge note running', 'data-letter': identity(m), hidden: true },
                    'waits for its ack',
                ),
                m.letter.detail && h('small', { title: m.letter.detail }, m.letter.detail),
            ),
            preview(m),
            h('time', { class: 'n soft', title: m.time }, localTime(m.time)),
            actions(mend([m.letter])),
        ],
        (m) => [failure(m.letter), messageBody(m)],
    );
    list.element.classList.add('letters');

    const find = searchLoader(context, storedIn, {
        name: filter,
        query: () => params.search ?? '',
        async begin(info) {
            const matches = matcher({ search: params.search?.trim() }),
                seen = { letters: 0 };
            /** @type {Search<DeadLetter>} */
            const search = new Search(walk(js, info, { filter, newestFirst: true }), {
                size: LETTERS_MAX,
                accept(m) {
                    const letter = deadLetterOf(storedIn, m);
                    if (
                        letter === undefined ||
                        (params.consumer && (letter.stream !== params.stream || letter.consumer !== params.consumer))
                    )
                        return false;
                    seen.letters++;
                    return matches(m);
                },
                summarize: (m) => /** @type {DeadLetter} */ (deadLetterOf(storedIn, m)),
            });
            return { search, seen };
        },
    });

    /** @type {Map<string, StoredMessage>} the messages of the page; the search keeps no payloads */
    let bodies = new Map();
    /** @type {{ letters: DeadLetter[] }} the page as it was last shown, also before Back */
    const last = remembered(`page ${storedIn}`, () => ({ letters: [] }));
    const load = async (/** @type {boolean} */ forced) => {
        const result = await find(forced),
            seen = { ...result.seen };
        /** @type {DeadLetter[]} */
        const found = result.search.found,
            causes = Map.groupBy(found, causeOf);
        const chosen = params.reason ? (causes.get(params.reason) ?? []) : found;
        // While a line is open, the page keeps its letters, and new ones count as an earlier page.
        const kept = new Set(last.letters.some((letter) => list.hasOpened(letter)) ? last.letters.map(identity) : []),
            anchor = kept.size > 0 ? chosen.findIndex((letter) => kept.has(identity(letter))) : -1;
        const offset =
            anchor >= 0
                ? anchor
                : Math.max(
                      0,
                      Math.min(parseInt(params[offsetParam] ?? '') || 0, PAGE * Math.floor((chosen.length - 1) / PAGE)),
                  );
        const letters = chosen.slice(offset, offset + PAGE),
            lacking = letters.filter((letter) => !bodies.has(identity(letter)));
        const read = (
            await js.nextMessages(
                result.latest,
                '>',
                lacking.map(({ seq }) => seq),
            )
        ).filter((m) => m !== undefined);
        const known = new Map([...bodies, ...read.map((m) => /** @type {const} */ ([identity(m), m]))]);
        const rows = letters.flatMap((letter) =>
            [known.get(identity(letter))].flatMap((m) => (m ? [{ ...m, letter }] : [])),
        );
        last.letters = letters;
        bodies = new Map(rows.map((m) => [identity(m), m]));
        // The letters are listed also while their consumers are offline.
        const running = await withRunningJobs(context, letters).catch(() => undefined);
        return {
            ...result,
            seen,
            causes,
            chosen,
            offset,
            rows,
            running: running && new Set([...running].map(identity)),
        };
    };
    /** @param {Params} changes */
    const change = (changes) => {
        last.letters = [];
        setParams(params, { [offsetParam]: undefined, ...changes });
        refresh();
    };

    const reasonsShown = () => parseInt(params.shown ?? '') || REASONS_SHOWN;
    /** @type {(causes: Map<string, DeadLetter[]>, isWhole: boolean) => Child} */
    const reasons = (causes, isWhole) => [
        table(
            [
                [
                    'Reason',
                    ([, [letter]]) =>
                        h(
                            'div',
                            'reason',
                            badge(reasonOf(letter), 'error'),
                            letter.detail && name(letter.detail, letter.detail),
                        ),
                ],
                ['Count', ([, letters]) => h('b', '', exact(letters.length)), 'n', ([, letters]) => letters.length],
                ['Latest', ([, letters]) => when(letters[0].time), 'n', ([, letters]) => timeKey(letters[0].time)],
                [
                    '',
                    ([cause, letters]) =>
                        actions(
                            h(
                                'button',
                                {
                                    type: 'button',
                                    'aria-pressed': `${cause === params.reason}`,
                                    onclick: () => change({ reason: cause === params.reason ? undefined : cause }),
                                },
                                'Show only these',
                            ),
                            isWhole && mend(letters, ` ${exact(letters.length)}`),
                        ),
                    'do',
                ],
            ],
            [...causes],
            {
                params,
                param: 'reasons',
                order: '-Count',
                id: ([cause]) => cause,
                cut: (all) => all.slice(0, reasonsShown()),
            },
        ),
        causes.size > reasonsShown() &&
            h(
                'div',
                'pager',
                h('span', 'soft', `There are ${plural(causes.size - reasonsShown(), 'more reason')}.`),
                button('Show more reasons', () => change({ shown: `${4 * reasonsShown()}` })),
            ),
    ];

    return keep(
        card(
            head(`In stream ${storedIn}`, link('Open the stream', 'stream', { stream: storedIn })),
            panel(
                context,
                load,
                ({ search, seen, causes, chosen, offset, rows, running }) => {
                    const isWhole = search.state === 'ended',
                        narrowed = Boolean(params.search || params.reason);
                    const progress = searchProgress(
                        context,
                        search,
                        `${plural(search.found.length, 'dead letter')} so far.`,
                    );
                    const clear = params.reason && button('Show all reasons', () => change({ reason: undefined }));
                    if (chosen.length === 0) {
                        return (
                            progress ||
                            (seen.letters === 0
                                ? empty('No dead letters', 'No failed message is waiting here.')
                                : empty(
                                      'Nothing matches',
                                      `None of the ${plural(seen.letters, 'dead letter')} here matches.`,
                                      clear,
                                  ))
                        );
                    }
                    const selected = chosen.filter((letter) => ticked.has(identity(letter))),
                        letters = rows.map((m) => m.letter);
                    const all = narrowed
                        ? `${exact(chosen.length)} of ${plural(seen.letters, 'dead letter')} match`
                        : plural(chosen.length, 'dead letter');
                    const element = list.draw(rows),
                        isAll = letters.every((letter) => ticked.has(identity(letter)));
                    element.querySelectorAll('input').forEach((box) => (box.checked = ticked.has(box.value)));
                    element
                        .querySelectorAll('.running')
                        .forEach((mark) =>
                            mark.toggleAttribute('hidden', !running?.has(mark.getAttribute('data-letter') ?? '')),
                        );
                    /** @type {(label: string, to: number) => Child} */
                    const turn = (label, to) =>
                        h(
                            'button',
                            {
                                type: 'button',
                                disabled: to <= -PAGE || to >= chosen.length,
                                onclick: () => change({ [offsetParam]: `${Math.max(0, to) || ''}` }),
                            },
                            label,
                        );
                    return [
                        progress,
                        search.resume !== undefined &&
                            notice('note', `Only the newest ${exact(LETTERS_MAX)} are counted and chosen.`),
                        running === undefined &&
                            h('p', 'soft', 'A consumer does not reply, so its redriven letters are not marked.'),
                        reasons(causes, isWhole),
                        h(
                            'div',
                            'toolbar',
                            checkbox('Select this page', isAll, () => tick(letters, !isAll)),
                            h('b', '', selected.length > 0 ? `${exact(selected.length)} selected` : all),
                            clear,
                            // The key makes new buttons, so the focus does not pass from the selection to all letters.
                            h(
                                'div',
                                { class: 'actions', 'data-key': `${selected.length > 0}` },
                                selected.length > 0
                                    ? mend(selected, ` ${exact(selected.length)} selected`, 'primary')
                                    : isWhole &&
                                          mend(
                                              chosen,
                                              ` ${narrowed ? 'these' : 'all'} ${exact(chosen.length)}`,
                                              'primary',
                                          ),
                            ),
                        ),
                        element,
                        (offset > 0 || chosen.length > PAGE) &&
                            h(
                                'div',
                                'pager',
                                h(
                                    'span',
                                    'soft',
                                    `${exact(offset + 1)}–${exact(offset + rows.length)} of ${exact(chosen.length)}, newest first`,
                                ),
                                turn('Newer', offset - PAGE),
                                turn('Older', offset + PAGE),
                            ),
                    ];
                },
                { partial: isRunning },
            ),
        ),
    );
}
