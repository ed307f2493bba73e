// Reads a dead letter's headers, and has the dialogs that redrive and discard dead letters and release keys.
import { NoRespondersError } from '../nats/connection.js';
import { token } from '../nats/jetstream.js';
import { header } from '../nats/protocol.js';
import { stringify } from '../text/json.js';
import { plural } from '../text/units.js';
import { link } from '../ui/address.js';
import { confirm } from '../ui/dialog.js';
import { h } from '../ui/dom.js';
import { actions, badge, button, name, notice, table } from '../ui/widgets.js';
import { consumerLink } from './consumers.js';

const REDRIVE_TIMEOUT_MS = 15000;

/**
 * @typedef {object} DeadLetter
 * @property {string} storedIn the dead-letter stream
 * @property {bigint} seq its sequence there
 * @property {string} time when it was stored there
 * @property {string} stream
 * @property {string} consumer
 * @property {string} subject
 * @property {string} reason
 * @property {string} [detail]
 * @property {string} [deliveries]
 */

/** @type {(storedIn: string, message: StoredMessage) => DeadLetter | undefined} */
export function deadLetterOf(storedIn, message) {
    const [stream, consumer, subject = message.subject, reason = '', detail, deliveries] = [
        'Stream',
        'Consumer',
        'Subject',
        'Reason',
        'Detail',
        'Deliveries',
    ].map((part) => header(message, `Midge-Dead-Letter-${part}`));
    return stream && consumer
        ? { storedIn, seq: message.seq, time: message.time, stream, consumer, subject, reason, detail, deliveries }
        : undefined;
}

/** @type {(letter: DeadLetter) => string} */
export const reasonOf = ({ reason, deliveries }) =>
    reason === 'max_deliver' ? `failed ${plural(Number(deliveries), 'time')}` : reason;

/** @param {DeadLetter} letter */
export function failure({ stream, consumer, subject, reason, detail, deliveries }) {
    const why =
        new Map([
            ['max_deliver', `No worker acknowledged it in ${deliveries} deliveries.`],
            ['terminated', 'A worker terminated it.'],
            ['expired', 'It waited too long for a delivery.'],
        ]).get(reason) ?? reason;
    return notice(
        'warning',
        h('b', '', why),
        detail && [' The worker wrote: ', h('q', '', detail)],
        h('br'),
        'It was sent to ',
        h('code', 'plain', subject),
        ', and given up by ',
        link(`${stream} / ${consumer}`, 'consumer', { stream, consumer }),
        '.',
    );
}

/**
 * Repeats a redrive until the server has no more to do, and returns the report.
 * @type {(context: Context, endpoint: string, request: object) => Promise<string>}
 */
async function redrive({ js }, endpoint, request) {
    let redriven = 0,
        left = 0,
        reason = '';
    for (let range = {}, more = true; more;) {
        const reply = await js.call(endpoint, { ...request, ...range }, REDRIVE_TIMEOUT_MS).catch((error) => {
            throw error instanceof NoRespondersError
                ? new Error(
                      'The consumer does not take the redrive. It is gone, or you may not ' +
                          `publish to ${js.subject(endpoint.replace('REDRIVE', 'MSG.NEXT'))}, or get and delete the messages of the dead-letter stream.`,
                  )
                : error;
        });
        redriven += reply.redriven ?? 0;
        left += reply.left ?? 0;
        reason = reply.left_reason ?? reason;
        more = reply.more === true;
        range = { start_seq: reply.next_seq, end_seq: reply.end_seq };
    }
    if (left > 0)
        throw new Error(`${plural(left, 'dead letter')} cannot be redriven: ${reason}. Redriven: ${redriven}.`);
    if (redriven === 0) throw new Error('There was nothing to redrive.');
    return `Redrove ${plural(redriven, 'dead letter')}`;
}

/** @type {(context: Context, letter: DeadLetter) => void} */
export function redriveOne(context, { storedIn, seq, stream, consumer, subject }) {
    const request = { stream: storedIn, start_seq: seq, end_seq: seq },
        endpoint = `CONSUMER.REDRIVE.${token(stream)}.${token(consumer)}`;
    confirm('Redrive this dead letter', 'Redrive', {
        preview: h(
            'p',
            '',
            'The consumer ',
            h('b', '', consumer),
            ' delivers the message on ',
            h('code', 'plain', subject),
            ` again. No other consumer gets it. The dead letter leaves ${storedIn}, at the latest when a worker has acknowledged it.`,
        ),
        command: context.js.command('request', [context.js.subject(endpoint), stringify(request)]),
        run: () => redrive(context, endpoint, request),
    });
}

/** @type {(context: Context, consumer: ConsumerInfo, key?: string) => void} */
export function redriveAll(context, { stream_name: stream, name: consumer }, key) {
    confirm(key === undefined ? `Redrive all dead letters of ${consumer}` : `Redrive key ${key}`, 'Redrive', {
        preview: h(
            'p',
            '',
            'The consumer ',
            h('b', '', consumer),
            ` delivers all ${key === undefined ? 'its dead letters' : 'dead letters of this key'} again, also those that a search hides. No other consumer gets them.`,
        ),
        command: context.js.command('consumer redrive', [stream, consumer], { key }),
        run: () => redrive(context, `CONSUMER.REDRIVE.${stream}.${consumer}`, { key }),
    });
}

/** @type {(context: Context, letter: DeadLetter) => void} */
export function discard({ js }, { storedIn, seq, time, subject }) {
    confirm('Discard this dead letter', 'Discard', {
        destroys: {
            name: storedIn,
            warning: `This erases the dead letter of ${subject} from ${storedIn} for good. If it has stopped its key, release that key afterwards.`,
        },
        command: js.command('stream rmm', [storedIn, seq], { force: true }),
        run: () => js.deleteMessage(storedIn, { seq, time }).then(() => 'The dead letter was discarded'),
    });
}

/** @type {(context: Context, consumer: ConsumerInfo, key?: string) => void} */
export function release({ js }, { stream_name: stream, name: consumer }, key) {
    confirm(key === undefined ? `Release all keys of ${consumer}` : `Release key ${key}`, 'Release', {
        destroys: {
            name: consumer,
            warning:
                'The failed message counts as acknowledged, and the later messages of its key are delivered without it. Its dead letter stays.',
        },
        command: js.command('consumer release', [stream, consumer], { key, force: true }),
        async run() {
            let released = 0;
            for (let more = true; more;) {
                const reply = await js.call(`CONSUMER.RELEASE.${stream}.${consumer}`, { key }, REDRIVE_TIMEOUT_MS);
                released += reply.released ?? 0;
                more = reply.more === true;
            }
            return `Released ${plural(released, 'message')}`;
        },
    });
}

const KEY_STATES = { stopped: 'stopped', dead_letter: 'becoming a dead letter', delivered: 'with a worker' };

/**
 * Lists the keys that hold up other messages. A consumer's info names its ten oldest.
 * @type {(context: Context, consumers: ConsumerInfo[]) => Child}
 */
export const blockedKeys = (context, consumers) =>
    table(
        [
            ['Key', (k) => name(k.key || '(empty)', k.key)],
            ['State', (k) => badge(KEY_STATES[k.state], k.state === 'stopped' ? 'warning' : 'note'), 'state'],
            ['Consumer', (k) => consumerLink(k.consumer)],
            [
                'Held by',
                (k) =>
                    link(`Message ${k.stream_seq}`, 'message', {
                        stream: k.consumer.stream_name,
                        seq: `${k.stream_seq}`,
                    }),
            ],
            [
                'Next in line',
                (k) =>
                    k.waiting_seq
                        ? link(`Message ${k.waiting_seq}`, 'message', {
                              stream: k.consumer.stream_name,
                              seq: `${k.waiting_seq}`,
                          })
                        : undefined,
            ],
            [
                '',
                (k) =>
                    k.state === 'stopped' &&
                    k.key !== undefined &&
                    actions(
                        button('Redrive key', () => redriveAll(context, k.consumer, k.key)),
                        button('Release', () => release(context, k.consumer, k.key), 'danger'),
                    ),
                'do',
            ],
        ],
        consumers.flatMap((consumer) => (consumer.midge_blocked_keys ?? []).map((key) => ({ ...key, consumer }))),
    );
