// Judges what the creation or change of a stream or consumer can destroy, and which settings a change keeps.
//
// The commands have the same rules in server/commands/cli/declare/risks.c and server/commands/cli/metadata.c. Both are tested against
// tests/programs/risks.json, so change all three together.
import { encode } from '../text/bytes.js';
import { stringify } from '../text/json.js';
import { exact, plural, readDuration, size, writeDuration } from '../text/units.js';
import { ERRORS, hasCode } from './jetstream.js';
import { includes, overlaps } from './rights.js';

/** The kinds of risk, the gravest first. */
const HEADLINES = {
    removes: 'This change can remove messages.',
    moves: 'This change takes messages out of a queue.',
    seals: 'This seals the stream for good.',
    repeats: 'This change can copy messages again.',
    final: 'This change cannot be undone.',
    refuses: 'After this change, the stream refuses publishers.',
};

/**
 * A risk that grows with the stream names its cause in `of`, and has an `amount`.
 * @typedef {{ kind: keyof typeof HEADLINES, text: string, of?: string, amount?: number }} Risk
 */
/**
 * What the server has said about a source. `info` is missing if its origin has not replied.
 * @typedef {{ info?: StreamInfo, absent?: boolean, unclaimed: number, copied: boolean }} Origin
 * @typedef {Map<string, Origin>} Origins by the source's key
 */

/** What an empty message counts toward max_bytes in memory. The oldest messages can be far smaller than the average. */
const MESSAGE_BYTES_MIN = 17;
const PROBES_MAX = 16;
const ORIGIN_MS = 2000;
const FINAL_SWITCHES = ['deny_delete', 'deny_purge', 'allow_msg_ttl', 'allow_msg_schedules'];
const INHERITED_KEYS = /^midge\.(order_by|max_pending_per_key|look_ahead|dead_letter|stop_key|expire_after)$/;
const COMMAND_KEYS = /^midge\.(accept_loss|mirror_resume|tier\.(recover|take_over|read_only|reclaim|skip))$/;

/** @type {(value: unknown) => number} JSON from the user can have any type. */
const number = (value) => (typeof value === 'number' || typeof value === 'bigint' ? Math.max(0, Number(value)) : 0);

/** @type {(value: unknown) => Config[]} */
const list = (value) => (Array.isArray(value) ? value.filter((item) => item instanceof Object) : []);

/** @type {(holder?: { mirror?: object, sources?: unknown }) => Config[]} the mirror or the sources of a configuration or an info */
const originsOf = (holder) => list(holder?.mirror ? [holder.mirror] : holder?.sources);

/** @type {(source: Config) => string} */
const originKey = (source) => `${source.name} ${source.external?.api ?? ''}`;

/** @type {(source: Config) => string} A server takes a source for a new one if any of these differ. */
const sourceKey = (source) =>
    stringify([
        originKey(source),
        source.filter_subject || '>',
        list(source.subject_transforms).map(({ src, dest }) => [src || '', dest || '']),
        source.consumer?.name ?? '',
    ]);

/** @type {(info?: StreamInfo) => boolean} */
const isQueue = (info) => ['workqueue', 'interest'].includes(info?.config.retention);

/** @type {(info: StreamInfo | undefined, after: Config) => Config[]} */
function newSources(info, after) {
    const had = new Set(info?.config.mirror && !after.mirror ? [] : originsOf(info?.config).map(sourceKey));
    return after.sealed ? [] : originsOf(after).filter((source) => !had.has(sourceKey(source)));
}

/** @type {(info: StreamInfo | undefined, after: Config) => Config[]} the infos of the sources that end before they have caught up */
function endedSources(info, after) {
    const has = new Set(after.sealed && !info?.config.sealed ? [] : originsOf(after).map(sourceKey));
    const ended = new Set(
        originsOf(info?.config)
            .filter((source) => !has.has(sourceKey(source)))
            .map(originKey),
    );
    return originsOf(info).filter((state) => ended.has(originKey(state)) && (state.lag > 0 || state.error));
}

/** @type {(before: Config, after: Config, key: string) => boolean} */
const isLowered = (before, after, key) =>
    number(after[key]) > 0 && !(number(before[key]) > 0 && before[key] <= after[key]);

/**
 * Judges max_msgs and max_bytes. A stream that refuses new messages keeps all that it has, also above its limit.
 * @type {(info: StreamInfo, after: Config) => Generator<Risk>}
 */
function* capacityRisks({ config: before, state: { messages, bytes } }, after) {
    const all = plural(messages, 'message'),
        starts = before.discard === 'new' && after.discard !== 'new' && !after.sealed;
    for (const [of, used, format] of /** @type {const} */ ([
        ['max_msgs', messages, exact],
        ['max_bytes', bytes, size],
    ])) {
        const most = number(after[of]),
            excess = Math.max(0, used - most);
        if (most === 0 || !(starts || isLowered(before, after, of))) continue;
        if (after.discard === 'new') {
            if (used >= most)
                yield {
                    kind: 'refuses',
                    of,
                    text: `It keeps all its ${all}, and takes no new one until it is below ${format(most)}.`,
                };
            continue;
        }
        const removed =
            of === 'max_msgs'
                ? `${exact(excess)} of its ${all} now`
                : `${size(excess)} of its ${size(bytes)} now, which is up to ${exact(Math.min(messages, Math.ceil(excess / MESSAGE_BYTES_MIN)))} of its ${all}`;
        const instead = starts ? ' At that limit it removes the oldest messages instead of refusing new ones.' : '';
        yield {
            kind: 'removes',
            of,
            amount: excess,
            text: `It removes ${removed}, and never keeps more than ${format(most)}.${instead}`,
        };
    }
}

/** @type {(info: StreamInfo, after: Config, aged?: number) => Generator<Risk>} */
function* limitRisks(info, after, aged) {
    const { config: before, state, ts } = info,
        each = number(after.max_msgs_per_subject);
    const all = plural(state.messages, 'message'),
        age = Math.floor((Date.parse(ts ?? '') - Date.parse(state.first_ts)) / 1000);
    yield* capacityRisks(info, after);
    if (isLowered(before, after, 'max_age'))
        yield {
            kind: 'removes',
            of: 'max_age',
            amount: aged ?? state.messages,
            text:
                `It removes each message at the age of ${writeDuration(Math.ceil(number(after.max_age)))}. ` +
                `That is ${aged === undefined ? 'an unknown number' : `${hasGaps(state) && aged > 0 ? 'up to ' : ''}${exact(aged)}`} of its ${all} now` +
                (state.messages > 0 && age > 0
                    ? `, and the oldest is ${writeDuration(BigInt(age) * 1000_000_000n)} old.`
                    : '.'),
        };
    if (isLowered(before, after, 'max_msgs_per_subject')) {
        const subjects = state.num_subjects ?? state.messages,
            amount = Math.max(0, state.messages - Math.max(0, subjects - 1) - each);
        yield {
            kind: 'removes',
            of: 'max_msgs_per_subject',
            amount,
            text:
                `It keeps only the last ${each} of each subject, and removes at least ` +
                `${exact(Math.max(0, state.messages - each * subjects))} of its ${all} now, and at most ${exact(amount)}.`,
        };
    }
    if (after.retention === 'interest' && before.retention !== 'interest')
        yield {
            kind: 'removes',
            of: 'retention',
            amount: state.messages,
            text: `It removes those of its ${all} that no consumer still needs.`,
        };
    if (number(after.first_seq) > number(before.first_seq))
        yield { kind: 'removes', text: 'The Go server removes the messages before a raised first_seq.' };
    if (before.discard_new_per_subject && !after.discard_new_per_subject && each > 0)
        yield {
            kind: 'removes',
            text: `At a limit it removes the oldest messages instead of refusing new ones. It has ${all}.`,
        };
}

/** @type {(state: StreamInfo['state']) => boolean} */
const hasGaps = ({ first_seq: first, last_seq: last, messages }) => BigInt(last) - BigInt(first) + 1n > messages;

/**
 * Returns how many messages a lowered max_age removes at once, or more if the stream has gaps. Returns undefined if the
 * user may not read messages.
 * @type {(js: Context['js'], info: StreamInfo, after: Config) => Promise<number | undefined>}
 */
export async function countAged(js, info, after) {
    if (!isLowered(info.config, after, 'max_age') || !js.may(`STREAM.MSG.GET.${info.config.name}`)) return undefined;
    const { state, ts = '' } = info,
        cutoff = Date.parse(ts) - number(after.max_age) / 1e6;
    if (state.messages === 0 || cutoff <= Date.parse(state.first_ts)) return 0;
    return js.message(info, { start_time: new Date(cutoff).toISOString() }).then(
        (kept) => (kept ? between(state.first_seq, kept.seq, state.messages) : state.messages),
        () => undefined,
    );
}

/**
 * Returns what a form shows and compares for these risks, or undefined if there are none.
 * @type {(risks: Risk[], name: string) => import('../ui/action.js').Loss | undefined}
 */
export const lossOf = (risks, name) =>
    risks.length === 0
        ? undefined
        : {
              name,
              warning: [HEADLINES[risks[0].kind], ...risks.map(({ text }) => text)].join(' '),
              amounts: Object.fromEntries(risks.map(({ kind, of, amount = 1 }, i) => [`${kind} ${of ?? i}`, amount])),
          };

/** @type {(info: StreamInfo, after: Config) => Generator<Risk>} */
function* finalRisks({ config: before, mirror }, after) {
    const seals = after.sealed && !before.sealed,
        left = number(after.num_replicas) || 1;
    if (seals) yield { kind: 'seals', text: 'A sealed stream never takes or removes a message again.' };
    for (const key of FINAL_SWITCHES.slice(seals ? 2 : 0).filter((name) => after[name] && !before[name]))
        yield { kind: 'final', text: `${key} cannot be turned off again.` };
    if (number(after.first_seq) < number(before.first_seq))
        yield { kind: 'final', text: 'first_seq cannot be raised again.' };
    if (left < before.num_replicas)
        yield {
            kind: 'final',
            text: `${before.num_replicas - left} of its ${before.num_replicas} replicas are deleted.`,
        };
    const [, kind, bucket] = /^(KV|OBJ)_(.+)/.exec(before.name) ?? [];
    if (
        before.mirror?.name.startsWith(`${kind}_`) &&
        before.mirror.name !== before.name &&
        !before.mirror.subject_transforms?.length &&
        !after.mirror
    )
        yield {
            kind: 'final',
            text: `Its entries have the subjects of ${before.mirror.name}. Clients find them only after midge ${kind === 'KV' ? 'kv' : 'object'} adopt ${bucket}.`,
        };
    if (before.mirror && !after.mirror)
        yield {
            kind: 'final',
            text: `It can never be a mirror of ${before.mirror.name} again, and lags by ${plural(mirror?.lag ?? 0, 'message')}.`,
        };
}

/** @type {(info: StreamInfo | undefined, after: Config, origins: Origins) => Generator<Risk>} */
function* sourceRisks(info, after, origins) {
    const held = info?.state.messages ?? 0,
        had = new Set(originsOf(info?.config).map(originKey)),
        has = new Set(originsOf(after).map(originKey));
    const trims = number(after.max_msgs_per_subject) > 0 && !after.discard_new_per_subject;
    let messages = held,
        bytes = info?.state.bytes ?? 0;
    for (const source of newSources(info, after)) {
        const origin = origins.get(sourceKey(source)),
            state = origin?.info?.state,
            replaces = had.has(originKey(source));
        if (origin && !state && !origin.absent && !replaces)
            yield {
                kind: 'moves',
                text: `${source.name} cannot be read. If it is a work queue or an interest stream, this takes its messages out of it.`,
            };
        if (origin === undefined || (state ? state.messages === 0 : !replaces || origin.absent)) continue;
        messages += state?.messages ?? Infinity;
        bytes += state?.bytes ?? Infinity;
        const amount = state ? `up to ${plural(state.messages, 'message')}` : 'the messages';
        const full =
            after.discard !== 'new' &&
            (messages > (number(after.max_msgs) || Infinity) || bytes > (number(after.max_bytes) || Infinity));
        const drops = full || trims || number(after.max_age) > 0 || after.retention === 'interest';
        const again = origin.copied || (replaces && number(info?.state.last_seq) > held);
        if (origin.unclaimed > 0) {
            yield {
                kind: drops ? 'removes' : 'moves',
                of: sourceKey(source),
                amount: origin.unclaimed,
                text:
                    `It takes up to ${plural(origin.unclaimed, 'message')} out of ${source.name}, ` +
                    `where no consumer waits for them${drops ? ', and may not keep them all' : ''}.`,
            };
        }
        if (again) yield { kind: 'repeats', text: `It may copy ${amount} of ${source.name} a second time.` };
        else if (number(info?.state.last_seq) > held && !source.opt_start_seq && !source.opt_start_time)
            yield {
                kind: 'repeats',
                text: `If ${source.name} was its source before, it may copy ${amount} a second time; opt_start_seq prevents that.`,
            };
        if (held > 0 && (full || (again && trims)))
            yield {
                kind: 'removes',
                text: `At its limits, ${amount} of ${source.name} may push some of its ${plural(held, 'message')} out.`,
            };
    }
    // A source that has waited for room goes on, and its messages then replace those of their subjects.
    const lag = originsOf(info).reduce((sum, state) => sum + number(state.lag), 0);
    const raised = (/** @type {string} */ key) =>
        number(info?.config[key]) > 0 && (number(after[key]) || Infinity) > info?.config[key];
    if (lag > 0 && info?.config.discard === 'new' && trims && (raised('max_msgs') || raised('max_bytes')))
        yield {
            kind: 'removes',
            text: `It now has room for ${plural(lag, 'message')} of its origins, which may push older ones out at max_msgs_per_subject.`,
        };
    for (const state of endedSources(info, after)) {
        if ((!info?.config.mirror && !has.has(originKey(state))) || isQueue(origins.get(originKey(state))?.info))
            yield {
                kind: 'removes',
                text:
                    `It has not copied ${state.error ? 'at least ' : ''}${plural(state.lag ?? 0, 'message')} ` +
                    `of ${state.name}, which that stream may remove.`,
            };
    }
}

/**
 * Returns the risks, the gravest first. Those that depend on an origin appear after loadOrigins.
 * @param {StreamInfo | undefined} info undefined for a creation
 * @param {Config} after
 * @param {Origins} origins
 * @param {number} [aged] the result of countAged
 * @returns {Risk[]}
 */
export function streamRisks(info, after, origins, aged) {
    const kinds = Object.keys(HEADLINES);
    return [
        ...(info ? limitRisks(info, after, aged) : []),
        ...sourceRisks(info, after, origins),
        ...(info ? finalRisks(info, after) : []),
    ].sort((a, b) => kinds.indexOf(a.kind) - kinds.indexOf(b.kind));
}

/**
 * Returns whether the stream may hold messages that the source will deliver.
 * @type {(js: Context['js'], info: StreamInfo, source: Config, origin?: StreamInfo) => Promise<boolean>}
 */
async function holdsCopies(js, info, source, origin) {
    const transforms = list(source.subject_transforms),
        own = origin?.config;
    let patterns =
        transforms.length > 0
            ? transforms.map(({ src, dest }) => `${dest || src || '>'}`.replace(/\$\d+|\{\{.*?\}\}/g, '*'))
            : [source.filter_subject || '>'];
    if (`${patterns}` === '>' && own?.subjects?.length > 0 && !own?.sources && !own?.subject_transform)
        patterns = own?.subjects;
    if (patterns.length > PROBES_MAX || info.config.subject_transform) return true;
    const found = await Promise.all(
        patterns.map((pattern) => js.message(info, { last_by_subj: pattern }).then(Boolean, () => true)),
    );
    return found.includes(true);
}

/** @type {(source: Config) => string[]} the subjects that a source takes from its origin */
const takenBy = ({ filter_subject: filter, subject_transforms: transforms }) =>
    list(transforms).length > 0 ? list(transforms).map(({ src }) => `${src || '>'}`) : [`${filter || '>'}`];

/** @type {(a: Config, b: Config) => boolean} */
const shareSubjects = (a, b) => takenBy(a).some((one) => takenBy(b).some((other) => overlaps(one, other)));

/**
 * Asks the server about the origins that the change concerns. An origin may be unreachable or closed to this user.
 * @param {Context['js']} js
 * @param {StreamInfo | undefined} info
 * @param {Config} after
 * @param {Origins} origins gets the results
 */
export async function loadOrigins(js, info, after, origins) {
    /** @type {(source: Config, verb: string) => Promise<any>} */
    const ask = ({ name, external }, verb) =>
        js.request(external?.api ? `${external.api}.${verb}.${name}` : js.subject(`${verb}.${name}`), encode(''), {
            timeout: ORIGIN_MS,
        });
    /** @type {(source: Config) => Promise<Origin>} */
    const describe = (source) =>
        ask(source, 'STREAM.INFO')
            .then(
                (reply) => ({ info: reply }),
                (error) => ({ absent: hasCode(error, ERRORS.noStream) }),
            )
            .then((known) => ({ ...known, unclaimed: 0, copied: false }));
    for (const state of endedSources(info, after)) origins.set(originKey(state), await describe(state));
    for (const source of newSources(info, after)) {
        const origin = await describe(source);
        if (origin.info && isQueue(origin.info)) {
            const consumers = await ask(source, 'CONSUMER.LIST').then(
                (reply) => list(reply.consumers),
                () => [],
            );
            origin.unclaimed = Math.max(
                0,
                consumers.reduce((left, c) => left - c.num_pending - c.num_ack_pending, origin.info.state.messages),
            );
        }
        // The copies of a source that this one replaces may have other subjects, because of a transform.
        const earlier = originsOf(info?.config).filter(
            (old) => originKey(old) === originKey(source) && shareSubjects(old, source),
        );
        for (const copier of info !== undefined && info.state.messages > 0 ? [source, ...earlier] : [])
            origin.copied ||= await holdsCopies(js, /** @type {StreamInfo} */ (info), copier, origin.info);
        origins.set(sourceKey(source), origin);
    }
}

/** @type {(config: Config) => string[]} */
const filtersIn = ({ filter_subjects: several, filter_subject: one }) =>
    several?.length > 0 ? [several].flat().map(String) : [`${one || '>'}`];

/** @type {(config: Config) => boolean} */
const stopsKeys = ({ metadata }) => metadata?.['midge.stop_key'] === 'true';

/** @type {(info: ConsumerInfo) => number} the messages that it has yet to deliver, awaits an ack for, or holds */
export const unfinished = (info) => info.num_pending + info.num_ack_pending + (info.midge_dead_letter?.held ?? 0);

/** @type {(config: Config) => number} in ns. "auto" expires only the messages that max_age is about to remove. */
function expiryOf({ metadata }) {
    try {
        return number(readDuration(`${metadata?.['midge.expire_after']}`)) || Infinity;
    } catch {
        return Infinity;
    }
}

/**
 * Only the removal of the dead-letter subject can remove messages, because the consumer then acknowledges the terminated ones.
 * @type {(info: ConsumerInfo, after: Config, retention: string) => Generator<Risk>}
 */
function* deadLetterRisks({ config: before, num_pending: waiting, midge_dead_letter: letters }, after, retention) {
    const keeps = retention === 'limits';
    if (letters?.pending && !after.metadata?.['midge.dead_letter'])
        yield {
            kind: keeps ? 'final' : 'removes',
            of: 'letters',
            amount: letters.pending,
            text:
                `It gives up ${plural(letters.pending, 'message')} whose dead letters are not stored yet` +
                `${keeps ? '' : ', and the stream removes the terminated ones'}. ` +
                'To keep them, give it a dead-letter subject that a stream takes.',
        };
    if (
        letters?.held &&
        stopsKeys(before) &&
        (!stopsKeys(after) || before.metadata['midge.order_by'] !== after.metadata['midge.order_by'])
    )
        yield { kind: 'final', text: `The keys of ${plural(letters.held, 'held message')} may go on without them.` };
    if (waiting > 0 && expiryOf(after) < expiryOf(before))
        yield {
            kind: 'final',
            text: `Those of its ${plural(waiting, 'waiting message')} that are older than ${writeDuration(expiryOf(after))} become dead letters.`,
        };
}

/** @type {(info: ConsumerInfo, after: Config, retention: string) => Risk[]} the gravest first; `retention` is that of its stream */
export function consumerRisks(info, after, retention) {
    const before = info.config,
        idle = number(after.inactive_threshold);
    const narrows = filtersIn(before).some((old) => !filtersIn(after).some((filter) => includes(filter, old)));
    /** @type {Risk[]} */
    const removals = [];
    if (idle > 0 && idle < (number(before.inactive_threshold) || Infinity))
        removals.push({
            kind: 'removes',
            text: `The server deletes it with its position after ${writeDuration(Math.ceil(idle))} without a client.`,
        });
    if (retention === 'interest' && narrows)
        removals.push({
            kind: 'removes',
            of: 'filter',
            amount: unfinished(info),
            text: `The stream removes up to ${plural(unfinished(info), 'message')} that only its old filter needs.`,
        });
    return [...removals, ...deadLetterRisks(info, after, retention)];
}

/** @type {(first: Int, end: Int, most?: number) => number} the sequences from `first` to before `end` */
const between = (first, end, most = Infinity) => Math.min(most, number(BigInt(end) - (BigInt(first) || 1n)));

/**
 * Counts the most that a reset skips and removes. Without `given` it goes on at the first message without an ack.
 * @param {ConsumerInfo} info
 * @param {StreamInfo | undefined} stream
 * @param {Int} [given]
 */
export function resetSkips(info, stream, given) {
    const { first_seq: first = 0, last_seq: last = 0, messages = 0 } = stream?.state ?? {},
        retention = stream?.config.retention,
        unacked = BigInt(info.ack_floor.stream_seq) + 1n;
    // Without a sequence, a reset passes only the messages that have exhausted max_deliver.
    const start = info.num_ack_pending > 0 ? unacked : BigInt(info.delivered.stream_seq) + 1n,
        seq = given || (info.config.max_deliver > 0 ? start : 0);
    const removed = retention === 'interest' ? between(first, seq, messages) : 0,
        skipped = between(first > unacked ? first : unacked, seq, unfinished(info)),
        future = stream ? between(BigInt(last) + 1n, seq) : 0;
    return { seq, removed, skipped, future, lost: Math.max(removed, skipped) };
}

/** @type {(info: ConsumerInfo, stream: StreamInfo | undefined, given?: Int) => string[]} the sentences about a reset */
export function resetEffects(info, stream, given) {
    const { seq, removed, skipped, future } = resetSkips(info, stream, given),
        retention = stream?.config.retention,
        last = stream?.state.last_seq;
    const fate =
        retention === 'workqueue'
            ? ', which stay in the work queue'
            : stream
              ? ''
              : ', which an interest stream removes';
    return [
        removed > 0
            ? `The stream removes up to ${plural(removed, 'message')} before sequence ${seq}, unless another consumer needs them.`
            : skipped > 0 && `It skips up to ${plural(skipped, 'message')} without an ack${fate}.`,
        future > 0 &&
            `The stream ends at sequence ${last}, so the consumer also skips the next ${plural(future, 'message')} that arrive.`,
    ].filter((text) => text !== false);
}

/** @type {(info: ConsumerInfo, retention?: string) => string[]} the sentences that say what a release removes */
export function releaseEffects({ config, midge_dead_letter: letters }, retention) {
    // The info of a consumer that has lost its dead-letter subject does not count the held messages.
    if (retention === 'limits' || (letters && !letters.held)) return [];
    const held = letters?.held ? `up to ${plural(letters.held, 'held message')}` : 'any held messages';
    return [
        letters && !stopsKeys(config)
            ? `The stream removes ${held}, and the body of each is lost, because it was too large for its dead letter.`
            : `The stream removes ${held}, and a body that was too large for its dead letter is lost.`,
    ];
}

/** @type {(config: Config) => [string, string][]} */
const settingsOf = ({ metadata }) =>
    Object.entries(metadata ?? {}).filter(([key]) => key.startsWith('midge.') && !COMMAND_KEYS.test(key));

/**
 * Returns what a server makes of `before` for an update to `given`: it keeps omitted settings, and removes empty ones.
 * @type {(before: Config, given: Config) => Config}
 */
export function withKeptSettings(before, given) {
    const keeps = !given.metadata?.['midge.pin'] && before.metadata?.['midge.pin'] !== 'false';
    const all = Object.entries({ ...Object.fromEntries(keeps ? settingsOf(before) : []), ...given.metadata });
    const kept = all.filter(([key, value]) => value !== '' || !key.startsWith('midge.'));
    return all.length === 0 ? given : { ...given, metadata: Object.fromEntries(kept) };
}

/**
 * Returns the request that changes `before` to exactly `after`: each setting that it removes is empty.
 * @type {(js: Context['js'], before: Config, after: Config) => Config}
 */
export function withNamedRemovals(js, before, after) {
    const removed = settingsOf(before).filter(([key]) => after.metadata?.[key] === undefined);
    return removed.length === 0 || js.isGoServer
        ? after
        : { ...after, metadata: { ...after.metadata, ...Object.fromEntries(removed.map(([key]) => [key, ''])) } };
}

/**
 * Returns the consumer configuration `after` with the settings that the metadata of `stream` gives to the consumer.
 * @type {(stream: Config | undefined, after: Config) => Config}
 */
export function withInheritedSettings(stream, after) {
    const only = stream?.metadata?.['midge.consumers'];
    const inherits =
        after.durable_name &&
        after.ack_policy === 'explicit' &&
        (!only || only.split(',').includes(after.durable_name));
    const offered = Object.entries(stream?.metadata ?? {}).filter(([key]) => inherits && INHERITED_KEYS.test(key));
    return { ...after, metadata: { ...Object.fromEntries(offered), ...after.metadata } };
}

/**
 * Returns whether a work queue may have a job of a gained filter that the consumer has passed already.
 * @type {(js: Context['js'], info: ConsumerInfo, after: Config) => Promise<boolean>}
 */
export async function leavesJobsBehind(js, { stream_name: name, config: before, delivered }, after) {
    const gained = filtersIn(after).filter((filter) => !filtersIn(before).some((old) => includes(old, filter)));
    if (gained.length > PROBES_MAX) return delivered.stream_seq > 0;
    const firsts = await Promise.all(
        gained.map((filter) =>
            js.call(`STREAM.MSG.GET.${name}`, { seq: 1, next_by_subj: filter }).then(
                ({ message }) => message.seq,
                () => Infinity,
            ),
        ),
    );
    return firsts.some((seq) => seq <= delivered.stream_seq);
}
