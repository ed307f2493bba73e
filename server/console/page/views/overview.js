// The first page: the account's problems, its usage, and its busiest streams and connections. A part that the user may
// not see is left out.
import { PermissionError } from '../nats/connection.js';
import { userInfo } from '../nats/rights.js';
import { consumerSurvey } from '../nats/survey.js';
import { hungJob, lastWorker, mostDeliveredJob, oldestJobs, workerNames } from '../nats/unfinished.js';
import { decode, encode } from '../text/bytes.js';
import { parseObject } from '../text/json.js';
import { count, exact, plural, size } from '../text/units.js';
import { address, link } from '../ui/address.js';
import { rateMeters } from '../ui/chart.js';
import { h } from '../ui/dom.js';
import { explain, panel } from '../ui/panel.js';
import { table } from '../ui/table.js';
import { badge, button, card, empty, head, heading, linkButton, name, notice, prose, tiles } from '../ui/widgets.js';
import { countDeadLetters, idOf, problemsOf, surveyGaps } from './consumers.js';
import { workerOf } from './jobs.js';
import { createStream } from './stream_changes.js';
import { rateText } from './streams.js';

const ROWS = 8;
const PROBLEMS_MAX = 20;
const ALIKE_MAX = 3;
/** A message that has been delivered so often is listed, also before the server calls it a problem. */
const DELIVERIES_MANY = 5;
const WORKERS_MAX = 20; // that are looked up in each refresh
const CONNECTIONS_MAX = 256; // of each server

const CONNECTIONS = '$SYS.REQ.ACCOUNT.PING.CONNZ';

/** @typedef {import('../nats/survey.js').Findings} Findings */

/** @typedef {Awaited<ReturnType<typeof countDeadLetters>>} Letters */

/** @type {Findings} */
const NOTHING_FOUND = { consumers: [], infos: [], missing: [], streams: 0, total: 0, done: false };

/** @type {(c: ConsumerInfo) => Child} */
const jobText = ({ oldest: job, worker }) =>
    job
        ? ` Message ${job.stream_seq} was delivered ${plural(job.deliveries, 'time')} without an ack${worker ? `, last to ${workerOf({ worker })}` : ''}.`
        : worker && ` Its last message went to ${workerOf({ worker })}.`;

/** @type {(c: ConsumerInfo) => boolean} */
const isUnread = (c) => c.midge_problems?.some((p) => p.name === 'consumer_unread') ?? false;

/** @typedef {Omit<ReturnType<typeof problemsOf>[number], 'since'>} Finding */

/** @type {Finding} */
const REDELIVERING = {
    name: 'redelivering',
    label: 'redelivering',
    severity: 'note',
    text: 'delivers a message again and again',
    detail: '',
    advice: 'Find out why the workers fail on it.',
};

/** @param {ConsumerInfo} c Returns the server's problems, or else a note on a job that was delivered often. */
function findingsOf(c) {
    const problems = problemsOf(c);
    return problems.length === 0 && (c.oldest?.deliveries ?? 0) >= DELIVERIES_MANY ? [REDELIVERING] : problems;
}

/**
 * Adds the worker to the consumers that have something to report. Each call looks at the connections anew.
 * @type {(context: Context, consumers: ConsumerInfo[]) => Promise<ConsumerInfo[]>}
 */
function withWorkers(context, consumers) {
    const withName = workerNames(context),
        named = new Set(consumers.filter((c) => findingsOf(c).length > 0).slice(0, WORKERS_MAX));
    return Promise.all(
        consumers.map(async (c) => {
            if (!named.has(c) || !isUnread(c) || c.config.deliver_subject) {
                const known = { ...c, worker: c.oldest?.worker };
                return named.has(c) ? withName(known) : known;
            }
            const oldest = await hungJob(context, c).catch(() => undefined),
                worker = oldest ? oldest.worker : await lastWorker(context, c).catch(() => undefined);
            return withName({ ...c, oldest, worker });
        }),
    );
}

/**
 * Lists the problems. A consumer's come with its info, from whichever server leads it. The others are those of the
 * console's own server, which names them only to a user without restrictions.
 * @type {(found: Findings, user: UserInfo | undefined) => Child}
 */
function problemList({ consumers, infos, missing, done }, user) {
    /** @type {(label: string, kind: import('../ui/widgets.js').Kind, text: Child, advice: string, open?: Child) => HTMLElement} */
    const line = (label, kind, text, advice, open) =>
        h('li', '', h('div', '', badge(label, kind)), h('div', '', text, h('small', 'soft', prose(advice))), open);
    const reported = user?.midge_problems ?? [],
        ofConsumers = consumers.flatMap((c) => findingsOf(c).map((p) => ({ c, p })));
    const named = new Set(reported.flatMap((p) => p.items.map((item) => item.stream)));
    const lost = [
        ...missing,
        ...infos.filter(({ cluster }) => cluster?.name && !cluster.leader).map(({ config }) => config.name),
    ];
    const leaderless = [...new Set(lost)].filter((stream) => !named.has(stream));
    /** @type {(texts: Child[]) => Child} Problems with the same advice share a line. */
    const some = (texts) => [
        texts.slice(0, ALIKE_MAX).map((text) => h('div', '', text)),
        texts.length > ALIKE_MAX && h('div', '', `The same holds for ${exact(texts.length - ALIKE_MAX)} more.`),
    ];
    const alike = [...Map.groupBy(ofConsumers, ({ p }) => `${p.name} ${p.advice}`).values()];
    const lines = [
        ...(leaderless.length === 0
            ? []
            : [
                  line(
                      'no leader',
                      'error',
                      some(
                          leaderless.map((stream) => [
                              'The stream ',
                              link(stream, 'stream', { stream }),
                              ' has no leader, or is offline.',
                          ]),
                      ),
                      'Bring back the servers.',
                  ),
              ]),
        ...reported
            .filter((p) => !ofConsumers.some((known) => known.p.name === p.name))
            .map(({ items: [item], ...p }) =>
                line(
                    p.name.replaceAll('_', ' '),
                    p.severity,
                    prose(p.text),
                    p.advice,
                    item?.stream &&
                        linkButton(
                            'Open',
                            address(item.consumer ? 'consumer' : 'stream', {
                                stream: item.stream,
                                consumer: item.consumer,
                            }),
                        ),
                ),
            ),
        ...alike.map((group) => {
            const [
                {
                    c: first,
                    p: { label, severity, advice },
                },
            ] = group;
            /** @type {(c: ConsumerInfo) => Params} */
            const at = (c) => ({ stream: c.stream_name, consumer: c.name });
            return line(
                label,
                severity,
                some(
                    group.map(({ c, p }) => [
                        link(`${c.stream_name} / ${c.name}`, 'consumer', at(c)),
                        ` ${p.text}`,
                        p.detail && ` (${p.detail})`,
                        '.',
                        jobText(c),
                    ]),
                ),
                advice,
                linkButton('Open', group.length === 1 ? address('consumer', at(first)) : address('consumers')),
            );
        }),
    ];
    if (lines.length === 0) {
        return (
            done &&
            notice(
                'good',
                h('b', '', 'No problems found. '),
                user?.midge_problems === undefined &&
                    'This covers the consumers and the leaders of streams. The dashboard knows more.',
            )
        );
    }
    const folded = ofConsumers.length - alike.length + Math.max(0, leaderless.length - 1);
    return card(
        head('Problems', h('span', 'soft', plural(lines.length + folded, 'problem'))),
        h('ul', 'problems', lines.slice(0, PROBLEMS_MAX)),
        lines.length > PROBLEMS_MAX && link('All consumers, with problems first', 'consumers'),
    );
}

/** @type {(used: number, limit: number | undefined, format: (n: number) => string) => Child} */
const usage = (used, limit = -1, format) => [
    format(used),
    limit > 0 && [
        h('small', 'soft', ` of ${format(limit)}`),
        h('meter', { value: used / limit, high: 0.9, 'aria-label': 'Share of the limit' }),
    ],
];

/** @type {(found: Findings, account: Config | undefined, letters: Letters) => Child} */
function usageTiles({ infos, total, missing }, account, { total: letters, isPartial }) {
    /** @type {(of: (info: StreamInfo) => number) => number} */
    const sum = (of) => infos.reduce((all, info) => all + of(info), 0);
    const stored = (/** @type {string} */ kind) =>
        sum(({ config, state }) => (config.storage === kind ? state.bytes : 0));
    const limits = account?.limits ?? {};
    // MQTT's own streams are not listed, but count against a limit.
    const hidden = infos.filter(({ config }) => config.name.startsWith('$MQTT_') && !(limits.max_streams > 0));
    const hiddenConsumers = hidden.reduce((all, { state }) => all + state.consumer_count, 0);
    return tiles([
        ['Streams and buckets', usage(total - hidden.length, limits.max_streams, exact)],
        ['Consumers', exact(sum(({ state }) => state.consumer_count) - hiddenConsumers)],
        ['Messages', count(sum(({ state }) => state.messages))],
        ['File storage', usage(account?.storage ?? stored('file'), limits.max_storage, size)],
        ['Memory storage', usage(account?.memory ?? stored('memory'), limits.max_memory, size)],
        [
            'Dead letters',
            letters === undefined
                ? undefined
                : link(
                      !isPartial && missing.length === 0
                          ? exact(letters)
                          : letters > 0
                            ? `at least ${exact(letters)}`
                            : 'unknown',
                      'dead-letters',
                  ),
            Boolean(letters) && 'warning',
        ],
    ]);
}

/** @type {(context: Context) => Child} */
function jetStream(context) {
    const { nc, js, params } = context,
        survey = consumerSurvey(context),
        ratesOf = rateMeters(),
        withOldest = oldestJobs(context, mostDeliveredJob);
    /** @type {{ found: Findings, rates: Map<string, number | undefined> } | undefined} as of the last complete survey */
    let measured;
    /** @type {{ found: Findings, account?: Config, letters: Letters } | undefined} as of the last survey that has worked */
    let last;
    const loadUsage = async () => {
        const found = await survey();
        if (found.done && measured?.found !== found)
            measured = { found, rates: ratesOf(found.infos.map(({ config, state }) => [config.name, state.last_seq])) };
        const [account, letters] = await Promise.all([
            js.may('INFO') ? js.call('INFO').catch(() => undefined) : undefined,
            countDeadLetters(context, found.consumers, found.infos),
        ]);
        const troubled = found.consumers.filter(
            (c) => c.midge_problems?.length || c.num_redelivered > 0 || c.midge_stuck,
        );
        const examined = new Map((await withWorkers(context, await withOldest(troubled))).map((c) => [idOf(c), c]));
        last = {
            found: { ...found, consumers: found.consumers.map((c) => examined.get(idOf(c)) ?? c) },
            account,
            letters,
        };
    };
    // The server still names its problems when JetStream does not reply, as after the loss of the quorum.
    const load = async () => {
        const failure = await loadUsage().catch((/** @type {unknown} */ error) => error);
        return { failure, known: last, user: nc.user && js.isLocal ? await userInfo(nc) : undefined };
    };
    /** @type {(found: Findings) => Child} */
    const busiest = ({ infos, consumers, done }) => {
        const byStream = Map.groupBy(consumers, (c) => c.stream_name);
        const rows = infos
            .filter(({ config }) => !config.name.startsWith('$MQTT_'))
            .map(({ config: { name: stream }, state }) => ({
                stream,
                state,
                rate: measured?.rates.get(stream),
                backlog: byStream
                    .get(stream)
                    ?.reduce((most, c) => Math.max(most, c.num_pending + c.num_ack_pending), 0),
            }))
            .sort((a, b) => b.state.messages - a.state.messages);
        if (rows.length === 0) {
            return (
                done &&
                empty(
                    'No streams yet',
                    'A stream stores the messages of some subjects.',
                    js.may('STREAM.CREATE.*') &&
                        button('Create the first stream', () => createStream(context), 'primary'),
                )
            );
        }
        return table(
            [
                ['Stream', ({ stream }) => name(link(stream, 'stream', { stream }), stream)],
                ['Rate', (s) => rateText(s.rate), 'n', (s) => s.rate],
                ['Messages', (s) => count(s.state.messages), 'n', (s) => s.state.messages],
                ['Size', (s) => size(s.state.bytes), 'n', (s) => s.state.bytes],
                [
                    'Largest backlog',
                    (s) => (s.backlog === undefined ? undefined : count(s.backlog)),
                    'n',
                    (s) => s.backlog,
                ],
            ],
            rows,
            { params, order: '-Rate', cut: (all) => all.slice(0, ROWS) },
        );
    };
    return panel(
        context,
        load,
        ({ failure, known, user }) => [
            h(
                'div',
                'stack',
                problemList(failure === undefined && known ? known.found : NOTHING_FOUND, user),
                failure !== undefined && explain(failure),
            ),
            known &&
                h(
                    'div',
                    failure === undefined ? 'stack' : 'stack stale',
                    surveyGaps(known.found),
                    usageTiles(known.found, known.account, known.letters),
                    card(head('Busiest streams', link('All streams', 'streams')), busiest(known.found)),
                ),
        ],
        { partial: ({ failure, known }) => failure === undefined && !known?.found.done },
    );
}

/** @type {(context: Context) => Child} */
function connections(context) {
    const { nc, params } = context,
        meters = { in_msgs: rateMeters(), out_msgs: rateMeters() };
    const load = async () => {
        const replies = await nc.gather(CONNECTIONS, encode(`{"limit":${CONNECTIONS_MAX},"sort":"last"}`));
        const servers = replies.map(({ data }) => parseObject(decode(data)) ?? {});
        /** @type {Config[]} */
        const all = servers.flatMap(({ server, data }) =>
            (data?.connections ?? []).map((/** @type {Config} */ c) => ({
                ...c,
                server: server.name,
                id: `${server.id} ${c.cid}`,
            })),
        );
        const [sent, received] = Object.entries(meters).map(([key, ratesOf]) =>
            ratesOf(all.map((c) => [c.id, c[key]])),
        );
        const rows = all.map((c) => ({ c, sent: sent.get(c.id), received: received.get(c.id) }));
        rows.sort((a, b) => (b.sent ?? 0) + (b.received ?? 0) - (a.sent ?? 0) - (a.received ?? 0));
        return { rows, total: servers.reduce((sum, { data }) => sum + (data?.total ?? 0), 0) };
    };
    /** @param {unknown} error A server without a system account has nothing that replies. */
    const failed = (error) =>
        h(
            'p',
            'soft',
            error instanceof PermissionError
                ? ['Connections are shown to users who may publish to ', h('code', '', CONNECTIONS), '.']
                : 'The server does not list the connections.',
        );
    if (!nc.may(CONNECTIONS)) return failed(new PermissionError('publish', CONNECTIONS));
    return panel(
        context,
        load,
        ({ rows, total }) =>
            card(
                head('Busiest connections', h('span', 'soft', `${plural(total, 'connection')} in all`)),
                table(
                    [
                        ['Client', ({ c }) => name(c.name || c.mqtt_client || `#${c.cid}`, c.name)],
                        ['Address', ({ c }) => `${c.ip}:${c.port}${nc.info.cluster ? ` at ${c.server}` : ''}`, 'wide'],
                        ['Sends', (row) => rateText(row.sent), 'n', (row) => row.sent],
                        ['Receives', (row) => rateText(row.received), 'n', (row) => row.received],
                        ['Subscriptions', ({ c }) => count(c.subscriptions), 'n', ({ c }) => c.subscriptions],
                        ['Pending', ({ c }) => size(c.pending_bytes), 'n', ({ c }) => c.pending_bytes],
                    ],
                    rows,
                    { params, param: 'clients', id: ({ c }) => c.id, cut: (all) => all.slice(0, ROWS) },
                ),
            ),
        { failed },
    );
}

/** @type {View} */
export const overviewView = (context) => [heading([], 'Overview', undefined), jetStream(context), connections(context)];
