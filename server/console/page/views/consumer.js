// One consumer: its lag, the message that it is waiting for, and its blocked keys.
import { awaitedMessage, firstMatchFrom } from '../nats/awaited.js';
import { token } from '../nats/jetstream.js';
import { exact, localTime, plural } from '../text/units.js';
import { address, link } from '../ui/address.js';
import { chart, rateMeter } from '../ui/chart.js';
import { h } from '../ui/dom.js';
import { drawnOnce, messageBody } from '../ui/message.js';
import { panel } from '../ui/panel.js';
import { describe } from '../ui/settings.js';
import {
    actions,
    badge,
    button,
    card,
    head,
    heading,
    linkButton,
    notice,
    prose,
    replicas,
    tiles,
    when,
} from '../ui/widgets.js';
import {
    CONSUMER_SETTINGS,
    deleteConsumer,
    editConsumer,
    maySettle,
    pauseConsumer,
    resetConsumer,
    resumeConsumer,
    settle,
} from './consumer_changes.js';
import { countDeadLetters, deadLetterSubject, lettersText, problemsOf, stateOf } from './consumers.js';
import { blockedKeys } from './dead_letter_changes.js';
import { configCard } from './stream.js';

/** @type {(context: Context, c: ConsumerInfo, message: StoredMessage) => Child} offers to free the worker of a message */
function remedies(context, c, message) {
    const { midge_stuck: stuck } = c,
        mayAck = maySettle(context, c, message.seq);
    const hasLetters = deadLetterSubject(c) !== undefined;
    return h(
        'div',
        'toolbar',
        h(
            'span',
            '',
            stuck
                ? [
                      h('b', '', `Delivered ${plural(stuck.deliveries, 'time')}`),
                      ' without an ack. It has been redelivered since ',
                      localTime(stuck.since),
                      ' (',
                      when(stuck.since),
                      ').',
                  ]
                : 'A worker has not acknowledged it yet.',
        ),
        mayAck &&
            actions(
                button(
                    'Skip this message',
                    () => settle(context, c, message, false),
                    stuck && !hasLetters ? 'primary' : undefined,
                ),
                hasLetters &&
                    button('Send to dead letters', () => settle(context, c, message, true), stuck && 'primary'),
            ),
    );
}

/**
 * Shows the message whose ack the consumer waits for, or the next to be delivered if
 * all delivered ones are acknowledged. A job that a work queue still has although no delivery is open has been given up.
 * @type {(context: Context, stream: string, consumer: string) => Child}
 */
function oldestMessage(context, stream, consumer) {
    const { js } = context;
    const body = drawnOnce(messageBody);
    const load = async () => {
        const [c, info] = await Promise.all([js.consumerInfo(stream, consumer), js.streamInfo(stream)]);
        const firstFrom = (/** @type {bigint} */ seq) => firstMatchFrom(js, info, c, seq);
        const floor = BigInt(c.ack_floor.stream_seq),
            delivered = BigInt(c.delivered.stream_seq);
        if (c.num_ack_pending > 0) {
            const { message, isHeld } = await awaitedMessage(js, info, c);
            // Only a redrive or a release frees a held message.
            return { title: 'Oldest unacknowledged message', message, awaits: isHeld ? undefined : c };
        }
        const mayHaveGivenUp = c.config.max_deliver > 0 && deadLetterSubject(c) === undefined;
        const left = !mayHaveGivenUp
            ? undefined
            : info.config.retention === 'workqueue'
              ? await firstFrom(1n)
              : c.num_redelivered > 0
                ? await firstFrom(floor + 1n)
                : undefined;
        if (left !== undefined && left.seq <= delivered)
            return { title: 'Oldest message that it has given up', message: left };
        return { title: 'Next message', message: c.num_pending > 0 ? await firstFrom(delivered + 1n) : undefined };
    };
    return panel(context, load, ({ title, message: m, awaits }) => {
        if (m === undefined) return undefined;
        return card(
            head(
                title,
                h(
                    'span',
                    'soft',
                    link(`Message ${m.seq}`, 'message', { stream, seq: `${m.seq}` }),
                    ' on ',
                    h('code', 'plain', m.subject),
                    ', stored ',
                    when(m.time),
                ),
            ),
            awaits && remedies(context, awaits, m),
            body(m),
        );
    });
}

/** @type {View} */
export function consumerView(context) {
    const { js, params } = context,
        stream = token(params.stream),
        consumer = token(params.consumer);
    const lag = chart('Lag', ['pending', 'unacknowledged']),
        deliveries = chart('Deliveries', ['per second']),
        meter = rateMeter(),
        settings = configCard();
    const may = (/** @type {string} */ verb) => js.may(`CONSUMER.${verb}.${stream}.${consumer}`);
    const parents = () => [link('Streams', 'streams'), link(stream, 'stream', { stream, tab: 'consumers' })];
    const oldest = oldestMessage(context, stream, consumer);
    return panel(
        context,
        async () => (await countDeadLetters(context, [await js.consumerInfo(stream, consumer)])).consumers[0],
        (c) => [
            heading(
                parents(),
                consumer,
                [badge(...stateOf(c)), replicas(c.cluster)],
                deadLetterSubject(c) && linkButton('Dead letters', address('dead-letters', { stream, consumer })),
                (may('CREATE') || js.may(`CONSUMER.CREATE.${stream}.${consumer}.>`)) &&
                    button('Edit', () => editConsumer(context, c)),
                may('PAUSE') &&
                    (c.paused
                        ? button('Resume', () => resumeConsumer(context, c), 'primary')
                        : button('Pause', () => pauseConsumer(context, c))),
                may('RESET') && button('Reset', () => resetConsumer(context, c), 'danger'),
                may('DELETE') && button('Delete', () => deleteConsumer(context, c), 'danger'),
            ),
            h(
                'div',
                'stack',
                c.paused === true && notice('note', `Nothing is delivered until ${localTime(c.config.pause_until)}.`),
                problemsOf(c).map((p) =>
                    notice(
                        p.severity,
                        h('b', '', `This consumer ${p.text}`),
                        p.detail && `: ${p.detail}`,
                        '. ',
                        prose(p.advice),
                        ' ',
                        h('code', { title: 'The name of this problem in the log and in midge health' }, p.name),
                    ),
                ),
                !c.midge_problems && c.midge_dead_letter?.error && notice('warning', c.midge_dead_letter.error),
                c.midge_warnings?.map((text) => notice('warning', text)),
            ),
            tiles([
                ['Pending', exact(c.num_pending)],
                ['Unacknowledged', exact(c.num_ack_pending)],
                ['Redelivered', exact(c.num_redelivered), c.num_redelivered > 0 && 'warning'],
                ['Waiting pulls', c.config.deliver_subject ? undefined : exact(c.num_waiting)],
                ['Acknowledged up to', `${c.ack_floor.stream_seq}`],
                ['Dead letters', lettersText(c, exact), Boolean(c.letters) && 'warning'],
                ['Last delivery', when(c.delivered.last_active) ?? '–'],
            ]),
            oldest,
            h('div', 'columns', lag(c.num_pending, c.num_ack_pending), deliveries(meter(c.delivered.consumer_seq))),
            h(
                'div',
                'stack',
                c.midge_blocked_keys && card(head('Blocked keys, up to the ten oldest'), blockedKeys(context, [c])),
            ),
            settings(c.config, describe(CONSUMER_SETTINGS, c.config)),
        ],
        { title: heading(parents(), consumer, undefined) },
    );
}
