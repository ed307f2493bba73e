// A part of a view that loads its own data, and keeps it current. A failure affects only that part.
import { NoRespondersError, PermissionError } from '../nats/connection.js';
import { ERRORS, hasCode } from '../nats/jetstream.js';
import { h, keep, show } from './dom.js';
import { empty, notice } from './widgets.js';

const POLL_MS = 2000;
const PARTIAL_MS = 250;
/** @type {Set<(forced: boolean) => Promise<void>>} of the open view's panels */
const updates = new Set();

/** Makes all panels load their data now. Resolves when they have drawn it, or have shown their failure. */
export async function refresh() {
    await Promise.all([...updates].map((update) => update(true)));
}

/**
 * Says in the user's words what has failed.
 * @param {unknown} error
 */
export function explain(error) {
    if (error instanceof PermissionError)
        return notice(
            'warning',
            h('b', '', 'Missing permission. '),
            `You may not ${error.action} to `,
            h('code', '', error.subject),
            '.',
        );
    if (error instanceof NoRespondersError && /\$JS\./.test(error.message)) {
        const [, domain] = /\$JS\.([^.]+)\.API\./.exec(error.message) ?? [];
        return notice(
            'note',
            h('b', '', 'JetStream does not reply. '),
            domain
                ? [
                      'Check that the domain ',
                      h('code', '', domain),
                      ' exists and is connected, or sign in with another. ',
                  ]
                : ['Start the server with ', h('code', '', '-js'), ' if it is off. '],
            error.message,
        );
    }
    return notice('error', error instanceof Error ? error.message : `${error}`);
}

/** @type {(error: unknown) => boolean} */
const isGone = (error) => hasCode(error, ERRORS.noStream, ERRORS.noConsumer);

/**
 * Shows draw(await load()) until the user leaves the view. After a failure, the last data stays, marked as stale.
 * @template T
 * @param {Context} context
 * @param {(forced: boolean) => Promise<T>} load `forced` is false for a routine poll
 * @param {(data: T) => Child} draw
 * @param {{ every?: number, failed?: (error: unknown) => Child, title?: Child, partial?: (data: T) => boolean }} [options]
 *     Data for which `partial` holds is loaded again soon. `title` heads a failure when there is no data to show.
 */
export function panel({ signal }, load, draw, { every = POLL_MS, failed = explain, title, partial } = {}) {
    const problem = h('div', 'stack');
    const content = h('div', 'stack', h('div', 'soft loading', 'Loading…'));
    const box = keep(h('div', { class: 'stack', 'aria-busy': 'true' }, problem, content));
    let timer = 0,
        turn = 0;

    /** @param {boolean} forced */
    const update = async (forced) => {
        const mine = ++turn;
        let pause = every;
        clearTimeout(timer);
        try {
            if (forced || !document.hidden) {
                const data = await load(forced);
                if (mine !== turn || signal.aborted) return;
                show(content, draw(data));
                show(problem);
                pause = partial?.(data) ? PARTIAL_MS : every;
                content.classList.remove('stale');
            }
        } catch (error) {
            if (mine !== turn || signal.aborted) return;
            if (box.ariaBusy === 'true' || isGone(error)) show(content);
            show(
                problem,
                !content.hasChildNodes() && title,
                isGone(error) && error instanceof Error
                    ? empty(error.message, 'It was deleted, or belongs to another account.')
                    : failed(error),
            );
            content.classList.add('stale');
        }
        box.ariaBusy = null;
        timer = setTimeout(update, pause, false);
    };
    if (!signal.aborted) updates.add(update);
    signal.addEventListener('abort', () => {
        updates.delete(update);
        clearTimeout(timer);
    });
    update(true);
    return box;
}

/**
 * Returns a `load` for a panel that reads messages. It polls the stream's info, and reads again only if the stream has changed.
 * @template T
 * @param {Context} context
 * @param {string | undefined} stream
 * @param {(info: StreamInfo) => Promise<T>} read
 */
export function whenChanged({ js }, stream, read) {
    /** @type {{ version: string, data: T } | undefined} */
    let last;
    return async (/** @type {boolean} */ forced) => {
        const info = await js.streamInfo(stream);
        const version = `${info.created} ${info.state.last_seq} ${info.state.messages}`;
        if (forced || last?.version !== version) last = { version, data: await read(info) };
        return last.data;
    };
}
