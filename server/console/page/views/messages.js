// Browses, searches and follows the messages of a stream.
import { FORMATS } from '../decode/payload.js';
import { causeOfMiss, checkSearch, COMPARISONS, isSearch, matcher } from '../decode/query.js';
import { page, Search, walk } from '../nats/browse.js';
import { token } from '../nats/jetstream.js';
import { checkSubject } from '../nats/protocol.js';
import { exact, localTime, plural, readDuration, readTime } from '../text/units.js';
import { address, changed, link } from '../ui/address.js';
import { confirm } from '../ui/dialog.js';
import { h } from '../ui/dom.js';
import { drawnOnce, messageBody, messageLine, MessageList } from '../ui/message.js';
import { panel, whenChanged } from '../ui/panel.js';
import { isRunning, removedFrom, searchLoader, searchProgress } from '../ui/search.js';
import {
    actions,
    badge,
    button,
    card,
    empty,
    facts,
    filterForm,
    heading,
    linkButton,
    liveBadge,
    notice,
    PAGE,
} from '../ui/widgets.js';
import { deadLetterOf, discard, failure, mayRedrive, redriveSome } from './dead_letter_changes.js';

const FOLLOWED_MAX = 200;
const FOLLOW_MS = 500;
const FOLLOW_EXAMINED = 5000n;
const MATCHES_MAX = 100;
const REPEATED_EXAMINED = 5000;

/** @type {(text: string | undefined) => bigint | undefined} */
export const sequenceOf = (text) => (/^\d{1,20}$/.test(text ?? '') ? BigInt(text ?? '') : undefined);

/**
 * Returns the sequence that the user means by a number, a time, or a duration before now.
 * @type {(context: Context, info: StreamInfo, text: string) => Promise<bigint>}
 */
async function resolveStart({ js }, info, text) {
    const seq = sequenceOf(text);
    if (seq !== undefined) return seq;
    const time = /^\d{4}-\d\d-\d\d/.test(text)
        ? readTime(text)
        : /^[\d.]+\s*[a-z]/.test(text)
          ? Date.now() - Number(readDuration(text)) / 1e6
          : NaN;
    if (Number.isNaN(time))
        throw new Error(
            'Start at a sequence such as 120, a time such as 2030-01-31 08:00, or a duration ago such as 15m.',
        );
    return (
        (await js.message(info, { start_time: new Date(Math.max(time, 1)).toISOString() }))?.seq ??
        BigInt(info.state.last_seq) + 1n
    );
}

/** @type {(context: Context, stream: string, message: StoredMessage) => void} */
function deleteMessage({ js }, stream, { seq, time }) {
    confirm(
        `Delete message ${seq}`,
        'Delete',
        {
            destroys: { name: stream, warning: `This erases the message from ${stream} for good.` },
            command: js.command('stream rmm', [stream, seq], { force: true }),
            run: () => js.call(`STREAM.MSG.DELETE.${stream}`, { seq }).then(() => `Message ${seq} was deleted`),
        },
        async () => {
            // A stream that was created again meanwhile has another message at that sequence.
            if ((await js.message(await js.streamInfo(stream), { seq }))?.time !== time)
                throw new Error(`${stream} no longer has this message, so nothing was deleted.`);
        },
    );
}

/** @type {(context: Context, stream: string, message: StoredMessage, ...more: Child[]) => Child} */
export function storedMessage(context, stream, message, ...more) {
    const letter = deadLetterOf(stream, message);
    return [
        letter && failure(letter),
        messageBody(message, context.params),
        actions(
            letter && mayRedrive(context, letter) && button('Redrive', () => redriveSome(context, [letter]), 'primary'),
            more,
            context.js.may(`STREAM.MSG.DELETE.${stream}`) &&
                button(
                    'Delete message',
                    () => (letter ? discard(context, [letter]) : deleteMessage(context, stream, message)),
                    'danger',
                ),
        ),
    ];
}

/**
 * Polls for the newest messages. Each poll reads at most a page, so a fast stream costs no more than a slow one.
 * @type {(context: Context, stream: string, list: MessageList<StoredMessage>, filter: string) => Child}
 */
export function follower(context, stream, list, filter) {
    const { nc, js, params, signal } = context,
        filtered = filter !== '>' || isSearch(params);
    /** @type {{ messages: StoredMessage[], seen?: bigint, created?: string, skipped: bigint }} */
    let state = { messages: [], skipped: 0n };
    const load = async () => {
        if (!nc.online) return { ...state, waiting: 0n };
        const before = state,
            info = await js.streamInfo(stream),
            last = BigInt(info.state.last_seq);
        const { messages, seen, skipped } =
            info.created === before.created ? before : { messages: [], seen: undefined, skipped: 0n };
        if (seen !== undefined && (list.isOpen || last <= seen)) return { ...before, waiting: last - seen };
        const low = isSearch(params) && last - (seen ?? 0n) > FOLLOW_EXAMINED ? last - FOLLOW_EXAMINED : (seen ?? 0n);
        const fresh = await page(walk(js, info, { filter, low: low + 1n, newestFirst: true }), signal, {
            size: PAGE,
            accept: matcher(params),
        });
        // With a filter, only the range that was not read is known, and not how many of its messages match.
        const missed =
            seen === undefined
                ? 0n
                : filtered
                  ? (fresh.resume ?? low) - seen
                  : last - seen - BigInt(fresh.found.length);
        if (state === before)
            state = {
                messages: [...fresh.found, ...messages].slice(0, FOLLOWED_MAX),
                seen: last,
                created: info.created,
                skipped: skipped + missed,
            };
        return { ...state, waiting: 0n };
    };
    return panel(
        context,
        load,
        ({ messages, skipped, waiting }) => [
            h(
                'div',
                'live soft',
                liveBadge(nc.online, list.isOpen),
                list.isOpen
                    ? `Close the open message, or clear the selection, to go on. ${plural(waiting, 'message')} arrived meanwhile.`
                    : 'New messages appear at the top.',
                skipped > 0n &&
                    badge(
                        `skipped ${filtered ? 'up to ' : ''}${plural(skipped, 'message')}`,
                        'warning',
                        'They arrived faster than this view reads, or were removed before it could read them.',
                    ),
            ),
            messages.length === 0
                ? empty('Waiting for messages', 'Nothing that matches has arrived yet.')
                : list.draw(messages),
        ],
        { every: FOLLOW_MS },
    );
}

/**
 * Shows one page: from the parameter `from` upwards, or from `to` or the newest message downwards.
 * @type {(context: Context, stream: string, list: MessageList<StoredMessage>, filter: string) => Child}
 */
function pages(context, stream, list, filter) {
    const { js, params } = context,
        searches = isSearch(params);
    const load = searchLoader(context, stream, {
        query: () => '', // Another query has another address, and so another view.
        // A page that the user reads holds still. A search is repeated unasked only if it was short and has found nothing.
        holds: ({ found, examined }) =>
            list.isInUse || (searches && (found.length > 0 || examined > REPEATED_EXAMINED)),
        isRead: () => list.isInUse,
        async begin(info) {
            const start = params.from
                ? await resolveStart(context, info, params.from)
                : (sequenceOf(params.to) ?? BigInt(info.state.last_seq));
            const range = params.from ? { filter, low: start } : { filter, high: start, newestFirst: true };
            const undecoded = { count: 0 },
                misses = new Set(),
                accept = matcher(params, () => undecoded.count++, misses);
            /** @type {Search<StoredMessage>} */
            const search = new Search(walk(js, info, range), {
                size: searches ? MATCHES_MAX : PAGE,
                accept,
                // The only match may have been replaced during the walk.
                async finish() {
                    if (search.found.length > 0 || params.from || params.to) return;
                    const last = await js.message(info, { last_by_subj: filter });
                    if (last === undefined || last.seq <= start || !(await accept(last))) return;
                    search.found.push(last);
                    search.examined++;
                },
            });
            return { start, undecoded, misses, search };
        },
    });

    return panel(
        context,
        load,
        ({ search, start, undecoded, misses, info: { state }, latest, removed }) => {
            const { found, resume } = search,
                lines = list.draw(found), // An empty list is drawn too, or a removed line would count as open.
                onward = resume !== undefined && `${resume}`;
            const newer = params.from ? onward : start < latest.state.last_seq && `${start + 1n}`;
            const older = params.from ? start > state.first_seq && start > 1n && `${start - 1n}` : onward;
            const order = params.from ? 'Oldest first' : 'Newest first';
            const tally = `${exact(found.length)} of ${plural(search.examined, 'searched message')} match.`;
            if (latest.state.messages === 0 && found.length === 0) {
                return empty(
                    'No messages',
                    latest.state.last_seq > 0
                        ? 'All messages were consumed or removed. New ones will appear here.'
                        : "Publish to one of the stream's subjects, and the message will appear here.",
                );
            }
            const scope = params.from || params.to ? ' in this direction' : '';
            return [
                searchProgress(context, search, tally),
                undecoded.count > 0 &&
                    notice(
                        'note',
                        `The search could not decode ${plural(undecoded.count, 'payload')}, and may have missed matches there.`,
                    ),
                searches &&
                    !params.to &&
                    latest.state.last_seq > state.last_seq &&
                    h('p', 'soft', 'Messages have arrived since this search began, and it may lack those.'),
                found.length > 0
                    ? lines
                    : search.state === 'ended' &&
                      empty('Nothing matches', [
                          `There is no such message${scope}. `,
                          search.examined > 0 && causeOfMiss(params, misses),
                      ]),
                found.length > 0 &&
                    removed !== removedFrom(latest) &&
                    h(
                        'p',
                        'soft pinned',
                        'This list holds still while you read it. The stream may have removed some of these messages.',
                    ),
                search.state === 'ended' &&
                    h(
                        'div',
                        'pager',
                        h(
                            'span',
                            'soft',
                            searches
                                ? `${order}. ${tally}${onward ? ` More follow under "${params.from ? 'Newer' : 'Older'}".` : ''}`
                                : order,
                        ),
                        linkButton(
                            'Newest',
                            Boolean(params.from || params.to) && changed({ from: undefined, to: undefined }),
                        ),
                        linkButton('Newer', newer && changed({ from: newer, to: undefined })),
                        linkButton('Older', older && changed({ from: undefined, to: older })),
                        linkButton('Oldest', older && changed({ from: `${state.first_seq}`, to: undefined })),
                    ),
            ];
        },
        { partial: isRunning },
    );
}

/** @type {(context: Context, stream: string) => Child} */
export function messageBrowser(context, stream) {
    const { params } = context,
        filter = params.subject || '>';
    const list = new MessageList(
        (/** @type {StoredMessage} */ m) => messageLine(`${m.seq}`, m.time, m.subject, m, params),
        (m) =>
            storedMessage(
                context,
                stream,
                m,
                linkButton('Permalink', address('message', { stream, seq: `${m.seq}`, format: params.format })),
            ),
    );
    const form = filterForm(
        params,
        [
            ['search', 'Search', 'text in payload, subject or headers'],
            ['field', 'In JSON field or header', 'anywhere'],
            ['compare', 'Comparison', COMPARISONS],
            ['subject', 'Subject', 'all subjects'],
            ['from', 'Start at', 'seq., time or 15m'],
            [
                'format',
                'Decode as',
                { '': 'automatic', ...Object.fromEntries([...FORMATS.keys()].map((format) => [format, format])) },
            ],
        ],
        'Apply',
        { to: undefined },
        [params.live ? ['Stop following', { live: undefined }] : ['Follow live', { live: '1', from: undefined }]],
    );
    form.classList.add('query');
    try {
        checkSubject(filter, { wildcards: true });
        checkSearch(params);
    } catch (error) {
        return card(
            form,
            panel(
                context,
                () => Promise.reject(error),
                () => undefined,
            ),
        );
    }
    return card(form, (params.live && !params.from ? follower : pages)(context, stream, list, filter));
}

/** @type {View} */
export function messageView(context) {
    const { js, params } = context,
        stream = token(params.stream),
        seq = sequenceOf(params.seq) || 1n;
    const body = drawnOnce((m) => storedMessage(context, stream, m));
    return [
        heading(
            [link('Streams', 'streams'), link(stream, 'stream', { stream })],
            `Message ${seq}`,
            undefined,
            linkButton('Show in the stream', address('stream', { stream, from: `${seq}` })),
        ),
        card(
            panel(
                context,
                whenChanged(context, stream, (info) => js.message(info, { seq })),
                (m) =>
                    m === undefined
                        ? empty('No such message', 'It was consumed or deleted, or a limit has removed it.')
                        : [
                              facts([
                                  ['Subject', h('code', 'plain', m.subject)],
                                  ['Stored', h('time', { title: m.time }, localTime(m.time))],
                              ]),
                              body(m),
                          ],
            ),
        ),
    ];
}
