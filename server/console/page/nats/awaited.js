// Finds the message whose ack a consumer has been waiting for longest. A consumer's info does not have its age:
// `ack_floor.last_active` is the time of the last ack of any message.
import { mapSome } from './jetstream.js';

/** @typedef {import('./jetstream.js').JetStream} JetStream */

const FILTERS_MAX = 32;
const READS_MAX = 100; // consumers in each refresh

/** @type {(c: ConsumerInfo) => string[]} */
export const filtersOf = ({ config }) =>
    config.filter_subjects ?? (config.filter_subject ? [config.filter_subject] : []);

/** @type {(js: JetStream, info: StreamInfo, c: ConsumerInfo, seq: bigint) => Promise<StoredMessage | undefined>} */
export async function firstMatchFrom(js, info, c, seq) {
    const filters = (filtersOf(c).length > 0 ? filtersOf(c) : ['>']).slice(0, FILTERS_MAX);
    return (await Promise.all(filters.map((filter) => js.message(info, { seq, next_by_subj: filter }))))
        .filter((m) => m !== undefined)
        .sort((a, b) => Number(a.seq - b.seq))
        .at(0);
}

/** @type {(c: ConsumerInfo) => Int | undefined} */
const namedSequence = (c) => c.midge_stuck?.stream_seq ?? c.midge_dead_letter?.oldest_delivered_seq;

/**
 * Returns the stuck message that the server names, or else the first after the ack floor. A held message keeps the floor
 * down although no worker has it, so the server then names the oldest one that a worker has.
 * @type {(js: JetStream, info: StreamInfo, c: ConsumerInfo) => Promise<{ message?: StoredMessage, isHeld: boolean }>}
 */
export async function awaitedMessage(js, info, c) {
    const holds = Boolean(c.midge_dead_letter?.held),
        named = namedSequence(c);
    return named
        ? { message: await js.message(info, { seq: BigInt(named) }), isHeld: false }
        : { message: await firstMatchFrom(js, info, c, BigInt(c.ack_floor.stream_seq) + 1n), isHeld: holds };
}

/**
 * Returns a function for a view to poll, which adds `oldest` to the consumers. It reads a message again only after the
 * ack floor has moved, and the consumers take turns if they are many. A message that cannot be read has no time.
 * @type {(js: JetStream) => (consumers: ConsumerInfo[], infos: StreamInfo[]) => Promise<ConsumerInfo[]>}
 */
export function oldestTimes(js) {
    /** @type {Map<string, { version: string, turn: number, time?: string }>} */
    const known = new Map();
    let turn = 0;
    /** @type {(c: ConsumerInfo) => string} */
    const keyOf = (c) => `${c.stream_name} ${c.name}`;
    /** @type {(c: ConsumerInfo) => string} */
    const versionOf = (c) =>
        `${c.created} ${c.ack_floor.stream_seq} ${namedSequence(c)} ${Boolean(c.midge_dead_letter?.held)}`;
    /** @type {(c: ConsumerInfo) => boolean} */
    const isKnown = (c) => known.get(keyOf(c))?.version === versionOf(c);
    return async (consumers, infos) => {
        const streams = new Map(infos.map((info) => [info.config.name, info]));
        const due = consumers
            .filter((c) => c.num_ack_pending > 0 && !isKnown(c) && js.may(`STREAM.MSG.GET.${c.stream_name}`))
            .sort((a, b) => (known.get(keyOf(a))?.turn ?? 0) - (known.get(keyOf(b))?.turn ?? 0));
        turn++;
        await mapSome(due.slice(0, READS_MAX), async (c) => {
            const read = async () => {
                const info = streams.get(c.stream_name) ?? (await js.streamInfo(c.stream_name));
                const { message, isHeld } = await awaitedMessage(js, info, c);
                return isHeld ? undefined : message?.time;
            };
            known.set(keyOf(c), { version: versionOf(c), turn, time: await read().catch(() => undefined) });
        });
        return consumers.map((c) =>
            c.num_ack_pending > 0 && isKnown(c) ? { ...c, oldest: known.get(keyOf(c))?.time } : c,
        );
    };
}
