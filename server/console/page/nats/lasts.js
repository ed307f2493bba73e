// Finds the last message of each subject, also while clients replace those messages.
import { catchUp, FOUND_BYTES, Search, walk } from './browse.js';
import { mapSome } from './jetstream.js';

/** @typedef {import('./jetstream.js').JetStream} JetStream */

const CATCH_UP_ROUNDS = 16;
/** A full page of a stream with more subjects is not worth a get for each of them. */
const ASKED_MAX = 1000;
const ASKED_TOGETHER = 128;
const OVERLAP = 1000;

/**
 * Returns the subjects that match the filter. The pages of the list overlap, because a subject that is removed meanwhile
 * moves the later ones forward.
 * @type {(js: JetStream, stream: StreamInfo, filter: string) => Promise<Set<string>>}
 */
async function subjectsOf(js, { config }, filter) {
    const all = new Set();
    for (let offset = 0; ;) {
        const { state, total = 0 } = await js.streamInfo(config.name, { subjects_filter: filter, offset }, 30000),
            some = Object.keys(state.subjects ?? {});
        if (offset > 0 && !some.some((subject) => all.has(subject))) {
            offset = Math.max(0, offset - OVERLAP);
            continue;
        }
        some.forEach((subject) => all.add(subject));
        if (offset + some.length >= total) return all;
        offset += Math.max(1, some.length - OVERLAP);
    }
}

/**
 * Returns a search for the last messages of the subjects that match the filter, with the latest change first. That is
 * how buckets and MQTT's records are listed: the cost depends on the page, and not on the number of subjects.
 *
 * A subject that is written during the walk moves to the first page, so that page then reads what has arrived. If the
 * publishers stay ahead, it gets the subjects that it lacks by their names.
 * @param {JetStream} js
 * @param {StreamInfo} stream
 * @param {{ filter: string, from?: bigint, size: number, accept(message: StoredMessage): boolean }} query
 * @returns {Search}
 */
export function lastValues(js, stream, { filter, from, size, accept }) {
    const seen = new Set(),
        subjects = stream.state.num_subjects ?? 0,
        hasHistory = stream.state.messages > subjects;

    /** @type {(search: Search, messages: StoredMessage[]) => void} puts messages in place of their subjects' earlier ones */
    const merge = (search, messages) => {
        const latest = new Map(messages.map((m) => [m.subject, m])),
            before = seen.size;
        messages.forEach(({ subject }) => seen.add(subject));
        search.examined += seen.size - before;
        const all = [
            ...search.found.filter(({ subject }) => !latest.has(subject)),
            ...[...latest.values()].filter((m) => m.seq > (search.resume ?? 0n) && accept(m)),
        ].sort((a, b) => Number(b.seq - a.seq));
        let bytes = 0;
        search.found = all.filter((_, i) => i < size && (bytes += all[i - 1]?.data.length ?? 0) <= FOUND_BYTES);
        search.resume = all[search.found.length]?.seq ?? search.resume;
    };

    /** @param {Search} search */
    const finish = async (search) => {
        const isWhole = search.resume === undefined,
            range = { filter, after: BigInt(stream.state.last_seq), rounds: CATCH_UP_ROUNDS };
        if (await catchUp(js, stream, range, (messages) => merge(search, messages))) return;
        if (!isWhole && subjects > ASKED_MAX) return;
        const known = isWhole ? seen : new Set(search.found.map(({ subject }) => subject)),
            lacking = [...(await subjectsOf(js, stream, filter))].filter((subject) => !known.has(subject));
        for (let at = 0; at < lacking.length; at += ASKED_TOGETHER) {
            const lasts = await mapSome(lacking.slice(at, at + ASKED_TOGETHER), (subject) =>
                js.message(stream, { last_by_subj: subject }),
            );
            merge(
                search,
                lasts.filter((m) => m !== undefined),
            );
        }
    };

    return new Search(walk(js, stream, { filter, high: from, newestFirst: true }), {
        size,
        accept(message) {
            if (seen.has(message.subject)) return false;
            seen.add(message.subject);
            if (!accept(message)) return false;
            if (!hasHistory || from === undefined) return true;
            return js.message(stream, { last_by_subj: message.subject }).then((last) => last?.seq === message.seq);
        },
        finish: from === undefined ? finish : undefined,
    });
}
