// Keeps a search of a stream running and current for a panel, and shows its progress.
import { h } from './dom.js';
import { refresh } from './panel.js';
import { remembered } from './place.js';
import { button } from './widgets.js';

/** @template [T=StoredMessage] @typedef {import('../nats/browse.js').Search<T>} Search */
/** @typedef {ReturnType<Search<any>['snapshot']>} Snapshot */

const FIRST_WAIT_MS = 300;
/** A search that has taken long is repeated only after so many times its duration. */
const REST = 4;

/** @type {(info: StreamInfo) => string} */
const versionOf = ({ created, state }) => `${created} ${state.last_seq} ${state.messages}`;

/** @type {(info: StreamInfo) => bigint} how many messages the stream has removed */
export const removedFrom = ({ state }) => BigInt(state.last_seq) - BigInt(state.messages);

/**
 * Returns the `load` of a panel. A new query shows its matches as they come. After a change of the stream the search is
 * repeated out of sight, and replaces the old one when it has ended. Back returns to what it had found.
 * @template {{ seq: bigint }} T
 * @template {{ search: Search<T> }} Result
 * @param {Context} context
 * @param {string} stream
 * @param {object} how
 * @param {string} [how.name] tells the searches of one view and stream apart
 * @param {() => string} how.query changes when the user asks for something else
 * @param {(info: StreamInfo) => Promise<Result>} how.begin
 * @param {(search: Search<T>) => boolean} [how.holds] While it is true, the search is not repeated, and only deletions are shown.
 * @param {() => boolean} [how.isRead] While it is true, only a forced load shows deletions.
 * @returns {(forced: boolean) => Promise<Omit<Result, 'search'> & { search: ReturnType<Result['search']['snapshot']>, info: StreamInfo, latest: StreamInfo, removed: bigint }>}
 *     `removed` is the result of removedFrom when the matches were last checked.
 */
export function searchLoader({ js, signal }, stream, { name = '', query, begin, holds, isRead }) {
    /** @typedef {Result & { info: StreamInfo, query: string, ended: Promise<unknown>, removed: bigint }} Run */
    /** @type {{ shown?: Run, next?: Run, interrupted?: boolean, restsUntil: number }} */
    const state = remembered(`search ${stream} ${name}`, () => ({ restsUntil: 0 }));
    if (state.interrupted) state.shown?.search.run(signal);
    state.next = undefined;
    signal.addEventListener('abort', () => (state.interrupted = state.shown?.search.state === 'running'));

    /** @type {(info: StreamInfo) => Promise<Run>} */
    const start = async (info) => {
        const asked = query(),
            result = await begin(info);
        const ended = result.search.run(signal).then(() => (state.restsUntil = Date.now() + REST * result.search.ms));
        return { ...result, info, query: asked, ended, removed: removedFrom(info) };
    };
    /** @type {(run: Run) => Promise<unknown>} */
    const briefly = ({ ended }) => Promise.race([ended, new Promise((done) => setTimeout(done, FIRST_WAIT_MS))]);

    /** @param {boolean} forced */
    const update = async (forced) => {
        const latest = await js.streamInfo(stream);
        let { shown } = state;
        if (shown?.query !== query() || shown.info.created !== latest.created || shown.search.error !== undefined) {
            [shown, state.next].forEach((run) => run?.search.stop());
            state.next = undefined;
            await briefly((state.shown = shown = await start(latest)));
        } else if (shown.search.state === 'ended' && versionOf(shown.info) !== versionOf(latest)) {
            if (holds?.(shown.search)) {
                const { search } = shown,
                    before = search.found;
                const checks = forced || (shown.removed !== removedFrom(latest) && !isRead?.());
                const now = checks
                    ? await js.nextMessages(
                          latest,
                          '>',
                          before.map(({ seq }) => seq),
                      )
                    : before;
                search.found = before.filter(({ seq }, i) => now[i]?.seq === seq);
                if (checks) shown.removed = removedFrom(latest);
            } else {
                if (state.next === undefined && (forced || Date.now() >= state.restsUntil))
                    state.next = await start(latest);
                if (state.next) await briefly(state.next);
                if (state.next?.search.state === 'ended') [state.shown, state.next] = [(shown = state.next), undefined];
            }
        }
        if (shown.search.error !== undefined) throw shown.search.error;
        const search = /** @type {ReturnType<Result['search']['snapshot']>} */ (shown.search.snapshot());
        return { ...shown, search, latest };
    };
    // A refresh that overtakes another would start a second search.
    /** @type {Promise<unknown>} */
    let last = Promise.resolve();
    return (forced) => {
        const run = () => update(forced),
            result = last.then(run, run);
        last = result;
        return result;
    };
}

/** @type {(result: { search: Snapshot }) => boolean} the `partial` of a panel */
export const isRunning = ({ search }) => search.state === 'running';

/** @type {(context: Context, search: Snapshot, text: string) => Child} shows how far an unfinished search is */
export function searchProgress({ signal }, search, text) {
    const runs = search.state === 'running';
    const toggle = () => {
        if (runs) search.stop();
        else search.run(signal);
        refresh();
    };
    return (
        search.state !== 'ended' &&
        h(
            'div',
            'progress',
            h('progress', { value: search.done, 'aria-label': 'Progress' }),
            h('span', 'soft', `${runs ? '' : 'Stopped at '}${Math.floor(100 * search.done)}%. ${text}`),
            button(runs ? 'Stop' : 'Go on', toggle),
        )
    );
}
