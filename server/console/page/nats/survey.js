// Finds the consumers of all streams. The API lists consumers only by stream, so in a large account this takes many
// requests. It therefore runs in the background, and views show what it has found so far.
import { PermissionError } from './connection.js';
import { ERRORS, hasCode, mapSome } from './jetstream.js';

const CONSUMERS_MAX = 20000;
const FIRST_WAIT_MS = 400;

/**
 * @typedef {object} Findings
 * @property {ConsumerInfo[]} consumers
 * @property {StreamInfo[]} infos of the streams
 * @property {string[]} missing the streams that have not replied
 * @property {string[]} [silent] the consumers that have not replied
 * @property {number} streams how many streams were examined
 * @property {number} total how many there are
 * @property {boolean} done
 * @property {PermissionError} [denied] the last list of consumers that was refused
 */

/**
 * @param {Context} context
 * @param {Findings} found is filled while the survey runs
 */
async function survey({ js, signal }, found) {
    do {
        signal.throwIfAborted();
        /** @type {{ total: number, limit: number, streams: StreamInfo[], missing?: string[] }} */
        const { total, limit, streams, missing } = await js.call('STREAM.LIST', { offset: found.streams }, 10000);
        const used = streams.filter(
            ({ config, state }) => state.consumer_count > 0 && !config.name.startsWith('$MQTT_'),
        );
        const lists = await mapSome(used, ({ config }) =>
            js
                .list(`CONSUMER.LIST.${config.name}`, 'consumers', {}, (name) =>
                    (found.silent ??= []).push(`${config.name} / ${name}`),
                )
                .catch((error) => {
                    if (error instanceof PermissionError) found.denied = error;
                    else if (!hasCode(error, ERRORS.noStream)) throw error;
                    return [];
                }),
        );
        found.consumers = found.consumers.concat(lists.flat());
        found.infos = found.infos.concat(streams);
        found.missing = found.missing.concat(missing ?? []);
        found.total = total;
        found.streams = Math.min(total, found.streams + limit);
    } while (found.streams < found.total && found.consumers.length < CONSUMERS_MAX);
    found.done = true;
}

/**
 * Returns a function for a view to poll. It returns the last complete survey, or else the part of the first that is done.
 * A survey that has taken long is repeated rarely.
 * @param {Context} context
 */
export function consumerSurvey(context) {
    /** @type {Findings} */
    let shown;
    /** @type {Promise<void> | undefined} */
    let running;
    let notBefore = 0;
    /** @type {unknown} */
    let failure;

    const start = async () => {
        /** @type {Findings} */
        const found = { consumers: [], infos: [], missing: [], streams: 0, total: 0, done: false };
        const began = Date.now();
        shown = shown?.done ? shown : found;
        try {
            await survey(context, found);
            shown = found;
            failure = undefined;
            notBefore = Date.now() - began > FIRST_WAIT_MS ? Date.now() + 10 * (Date.now() - began) : 0;
        } catch (error) {
            failure = error;
        }
        running = undefined;
    };
    return async () => {
        if (running === undefined && Date.now() >= notBefore) {
            running = start();
            await Promise.race([running, new Promise((done) => setTimeout(done, FIRST_WAIT_MS))]);
        }
        if (failure !== undefined) throw failure;
        return shown;
    };
}
