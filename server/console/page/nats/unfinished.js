// A consumer's unfinished messages, as its leader lists them (docs/api.md). The page infers none from counters.
import { decode, encode } from '../text/bytes.js';
import { parseObject, stringify } from '../text/json.js';
import { PermissionError } from './connection.js';
import { ApiError, mapSome } from './jetstream.js';

const READS_MAX = 100; // consumers in each refresh
const PAGE_MAX = 1000;
const SUSPECTS_MAX = 100; // jobs in each state
/** A page is empty while the server reads a message from its disk. */
const WAITS_MAX = 50;
const WAIT_MS = 50;
const CONNECTIONS = '$SYS.REQ.ACCOUNT.PING.CONNZ';
const OPEN_OR_CLOSED = 2;

/** @type {Job['state'][]} the states in which a consumer waits for a worker's ack */
export const AWAITED = ['with_worker', 'due', 'delayed', 'withheld'];

/** @typedef {{ stream_name: string, name: string }} Named */

/** @type {(context: Context, consumer: Named, query: object) => Promise<Config>} */
async function pageOf({ nc, js }, { stream_name: stream, name }, query) {
    const endpoint = `CONSUMER.MSG.NEXT.${stream}.${name}`;
    if (!js.may(endpoint)) throw new PermissionError('publish', js.subject(endpoint));
    const reply = await nc.request(js.subject(endpoint), encode(stringify(query)), {
        headers: [['Nats-Required-Api-Level', 'midge']],
    });
    const page = reply.status === undefined ? parseObject(decode(reply.data)) : undefined;
    if (page === undefined) throw new Error(`The server that leads ${name} does not list unfinished messages.`);
    if (page.error !== undefined) throw new ApiError(page.error);
    return page;
}

/** @type {(context: Context, consumer: Named) => Promise<JobWorker | undefined>} the worker of its latest first delivery */
export const lastWorker = async (context, c) => (await pageOf(context, c, { limit: 1 })).last_worker;

/**
 * Returns the first unfinished messages of a consumer. It reads no page that begins after `end`.
 * @type {(context: Context, consumer: Named, query: { start_seq?: Int, end?: bigint, state?: Job['state'], most: number }) => Promise<Job[]>}
 */
export async function jobsOf(context, c, { start_seq: start = 1, end, state, most }) {
    /** @type {Job[]} */
    const jobs = [];
    for (let waits = 0; start && jobs.length < most && (end === undefined || start <= end);) {
        const page = await pageOf(context, c, {
            start_seq: start,
            state,
            limit: Math.min(PAGE_MAX, most - jobs.length),
        });
        jobs.push(...(page.messages ?? []));
        if (page.next_seq === start) {
            if (++waits > WAITS_MAX) throw new Error(`The server has not read message ${start} in time.`);
            await new Promise((done) => setTimeout(done, WAIT_MS));
        }
        start = page.next_seq;
    }
    return jobs;
}

/** @type {(context: Context, consumer: Named, seq: bigint) => Promise<Job | undefined>} undefined if it is finished */
export const jobAt = async (context, c, seq) =>
    (await jobsOf(context, c, { start_seq: seq, most: 1 })).find((job) => BigInt(job.stream_seq) === seq);

/** @type {(context: Context, consumer: Named) => Promise<Job | undefined>} the oldest message whose ack it waits for */
export async function awaitedJob(context, c) {
    const [first] = await jobsOf(context, c, { most: 1 });
    if (first === undefined || AWAITED.includes(first.state)) return first;
    const firsts = await Promise.all(AWAITED.map((state) => jobsOf(context, c, { state, most: 1 })));
    return firsts.flat().sort((a, b) => Number(BigInt(a.stream_seq) - BigInt(b.stream_seq)))[0];
}

/** @type {(context: Context, consumer: Named) => Promise<Job | undefined>} the oldest of the messages that were delivered most often */
export async function mostDeliveredJob(context, c) {
    const lists = await Promise.all(AWAITED.map((state) => jobsOf(context, c, { state, most: SUSPECTS_MAX })));
    return lists
        .flat()
        .sort((a, b) => b.deliveries - a.deliveries || Number(BigInt(a.stream_seq) - BigInt(b.stream_seq)))[0];
}

/** @type {(context: Context, consumer: Named) => Promise<Job | undefined>} the job that its leader names as hung */
export async function hungJob(context, c) {
    const { timed_out_seq: seq } = await pageOf(context, c, { limit: 1 });
    return seq && jobAt(context, c, BigInt(seq));
}

/**
 * Returns a function that adds the name and the state of its worker's connection to a job, if the user may list connections.
 * @type {(context: Context) => <T extends { worker?: JobWorker }>(job: T) => Promise<T>}
 */
export function workerNames({ nc }) {
    /** @type {Map<string, Promise<Partial<JobWorker> | undefined>>} */
    const names = new Map();
    /** @param {JobWorker} worker A server that has restarted gives the same IDs to other connections. */
    const find = async ({ server, server_id_prefix: prefix = '', cid }) => {
        const reply = (await nc.gather(CONNECTIONS, encode(stringify({ cid, state: OPEN_OR_CLOSED }))))
            .map(({ data }) => parseObject(decode(data)))
            .find((some) => some?.server?.name === server);
        const found = reply?.server.id.startsWith(prefix) ? reply.data?.connections?.[0] : undefined;
        return (
            reply?.data && {
                name: found && (found.name || `${found.ip}:${found.port}`),
                isClosed: !found || 'stop' in found,
            }
        );
    };
    return async (job) => {
        const { worker } = job;
        if (worker === undefined || !nc.may(CONNECTIONS)) return job;
        const key = `${worker.server} ${worker.server_id_prefix} ${worker.cid}`;
        if (!names.has(key))
            names.set(
                key,
                find(worker).catch(() => undefined),
            );
        return { ...job, worker: { ...worker, ...(await names.get(key)) } };
    };
}

/**
 * Returns a function for a view to poll, which adds `oldest` to the consumers. They take turns if they are many. A
 * consumer whose list cannot be read gets none. `choose` can pick another job than the oldest.
 * @type {(context: Context, choose?: typeof awaitedJob) => (consumers: ConsumerInfo[]) => Promise<ConsumerInfo[]>}
 */
export function oldestJobs(context, choose = awaitedJob) {
    /** @type {Map<string, { version: string, turn: number, job?: Job }>} */
    const known = new Map();
    let turn = 0;
    /** @type {(c: ConsumerInfo) => string} */
    const keyOf = (c) => `${c.stream_name} ${c.name}`;
    /** @type {(c: ConsumerInfo) => string} */
    const versionOf = (c) => `${c.created} ${c.ack_floor.last_active} ${c.delivered.consumer_seq} ${c.num_ack_pending}`;
    /** @type {(c: ConsumerInfo) => boolean} */
    const isKnown = (c) => known.get(keyOf(c))?.version === versionOf(c);
    return async (consumers) => {
        const due = consumers
            .filter((c) => c.num_ack_pending > 0 && !isKnown(c))
            .sort((a, b) => (known.get(keyOf(a))?.turn ?? 0) - (known.get(keyOf(b))?.turn ?? 0));
        turn++;
        await mapSome(due.slice(0, READS_MAX), async (c) => {
            known.set(keyOf(c), {
                version: versionOf(c),
                turn,
                job: await choose(context, c).catch(() => undefined),
            });
        });
        return consumers.map((c) =>
            c.num_ack_pending > 0 && isKnown(c) ? { ...c, oldest: known.get(keyOf(c))?.job } : c,
        );
    };
}
