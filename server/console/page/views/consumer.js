// One consumer: its lag, the message that it is waiting for, and its blocked keys.
import { token } from '../nats/jetstream.js';
import { exact, localTime } from '../text/units.js';
import { address, link } from '../ui/address.js';
import { chart, rateMeter } from '../ui/chart.js';
import { h } from '../ui/dom.js';
import { panel } from '../ui/panel.js';
import { describe } from '../ui/settings.js';
import { badge, button, card, head, heading, linkButton, notice, prose, replicas, tiles, when } from '../ui/widgets.js';
import {
    CONSUMER_SETTINGS,
    deleteConsumer,
    editConsumer,
    pauseConsumer,
    resetConsumer,
    resumeConsumer,
} from './consumer_changes.js';
import { countDeadLetters, deadLetterSubject, lettersText, problemsOf, stateOf } from './consumers.js';
import { blockedKeys } from './dead_letter_changes.js';
import { unfinishedMessages } from './jobs.js';
import { configCard } from './stream.js';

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
    const oldest = unfinishedMessages(context, stream, consumer);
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
