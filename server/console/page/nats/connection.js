// A NATS connection over WebSocket to the server that has served this page. It reconnects until the login is refused.
import { encode, randomToken } from '../text/bytes.js';
import { checkSubject, Reader, writePublish } from './protocol.js';
import { permits } from './rights.js';

const TIMEOUT_MS = 5000;
const GATHER_MS = 300;
const PING_MS = 5000;
const PINGS_MAX = 3;
const RETRY_MAX_MS = 2000;
const INBOX_SID = '0';
const NO_RESPONDERS = 503;

export class PermissionError extends Error {
    /**
     * @param {'publish' | 'subscribe'} action
     * @param {string} subject
     */
    constructor(action, subject) {
        super(`You may not ${action} to ${subject}`);
        this.action = action;
        this.subject = subject;
    }
}

export class LoginError extends Error {}
export class NoRespondersError extends Error {}
/** The request has left, so it may have had its effect. */
export class NoReplyError extends Error {}

/**
 * Undoes the quoting of a subject in an error, which is that of Go's %q.
 * @param {string} text
 */
function unquote(text) {
    return text.replace(
        /\\(?:x(\w{2})|u(\w{4})|U(\w{8})|(.))/g,
        (_, x, u, U, other) => other ?? String.fromCodePoint(parseInt(x ?? u ?? U, 16)),
    );
}

/**
 * @typedef {{ subject: string, resolve(reply: Message): void, reject(error: Error): void }} Request
 * @typedef {{ subject: string, onMessage(size: number, read: () => Message): void, onError(error: Error): void }} Subscription
 */

/** Dispatches "change" when `online`, `info` or `refusal` has changed. */
export class Connection extends EventTarget {
    /** @type {ServerInfo} */
    info = { server_name: '', server_id: '', max_payload: 0 };
    online = false;
    /** @type {Error | undefined} why the connection has ended for good */
    refusal;
    /** @type {UserInfo['data'] | undefined} unless the user may not ask for it */
    user;

    #login;
    #inbox;
    #closed = false;
    #lastId = 0;
    #unansweredPings = 0;
    /** @type {WebSocket | undefined} */
    #socket;
    /** @type {Map<string, Request>} by reply subject */
    #requests = new Map();
    /** @type {Map<string, Subscription>} by sid */
    #subscriptions = new Map();
    /** @type {{ resolve(value?: undefined): void, reject(error: Error): void }[]} one for each PING in flight */
    #pongs = [];
    /** @type {Set<string>} */
    #denied = new Set();
    /** @type {((error: Error) => void) | undefined} rejects the message that `attempt` has sent */
    #onRefusal;
    /** @type {string[]} the sids of the subscriptions that the server may still refuse, the oldest first */
    #unconfirmed = [];

    /**
     * @param {Login | undefined} login Without one, `open` fails with a LoginError if the server requires a login.
     * @param {string} inboxPrefix
     */
    constructor(login, inboxPrefix) {
        super();
        checkSubject(inboxPrefix);
        this.#login = login;
        this.#inbox = `${inboxPrefix}.${randomToken()}`;
    }

    /** The prefix of this connection's reply subjects. */
    get inbox() {
        return this.#inbox;
    }

    /** Connects, and rejects if that first attempt fails. */
    async open() {
        await this.#dial();
    }

    close() {
        this.#closed = true;
        this.#login = undefined;
        this.#socket?.close();
    }

    /** Whether the connection has ended for good. */
    get isClosed() {
        return this.#closed;
    }

    /** A subject that was refused is not tried again until this call, so that polling does not fill the server's log. */
    forgetDenials() {
        this.#denied.clear();
    }

    /**
     * Sends a message that the user has typed. A mapping can rename its subject, so
     * a refusal that belongs to no other request counts as this message's.
     * @template T
     * @param {() => Promise<T>} send
     * @returns {Promise<T>}
     */
    attempt(send) {
        const { promise, reject } = Promise.withResolvers();
        this.#onRefusal = reject;
        return Promise.race([send(), promise]).finally(() => (this.#onRefusal = undefined));
    }

    /**
     * Resolves after the server has accepted the message.
     * @param {Message} message
     */
    async publish(message) {
        await this.#ready(message.subject);
        this.#socket?.send(writePublish(message, this.info.max_payload));
        await this.#ping();
        this.#checkAllowed(message.subject);
    }

    /**
     * @param {string} subject
     * @param {Bytes} data
     * @param {{ headers?: Fields, timeout?: number, accepts?: (reply: Message) => boolean }} [options]
     * @returns {Promise<Message>} the first reply that `accepts` takes
     */
    async request(subject, data, { headers = [], timeout = TIMEOUT_MS, accepts = () => true } = {}) {
        await this.#ready(subject);
        const reply = `${this.#inbox}.${++this.#lastId}`;
        this.#socket?.send(writePublish({ subject, reply, headers, data }, this.info.max_payload));
        const { promise, resolve, reject } = Promise.withResolvers();
        const timer = setTimeout(
            () => reject(new NoReplyError(`No reply on ${subject} within ${timeout / 1000} s.`)),
            timeout,
        );
        this.#requests.set(reply, { subject, resolve: (message) => accepts(message) && resolve(message), reject });
        return promise.finally(() => {
            clearTimeout(timer);
            this.#requests.delete(reply);
        });
    }

    /**
     * Sends requests to one subject in one write, and passes each reply to `onReply`. That costs far less than `request`
     * for each. The timeout begins again with every reply, so a slow link is no failure.
     * @param {string} subject
     * @param {string[]} bodies in ASCII
     * @param {(reply: Message, index: number) => void} onReply
     * @returns {Promise<void>}
     */
    async requestAll(subject, bodies, onReply) {
        if (bodies.length === 0) return;
        checkSubject(subject, { wildcards: true });
        await this.#ready(subject);
        const { promise, resolve, reject } = Promise.withResolvers();
        const replies = bodies.map(() => `${this.#inbox}.${++this.#lastId}`);
        let left = bodies.length,
            leftBefore = left;
        const timer = setInterval(() => {
            if (left === leftBefore) reject(new NoReplyError(`No reply on ${subject} within ${TIMEOUT_MS / 1000} s.`));
            leftBefore = left;
        }, TIMEOUT_MS);
        const lines = replies.map((reply, i) => {
            const take = (/** @type {Message} */ message) => {
                this.#requests.delete(reply);
                onReply(message, i);
                if (--left === 0) resolve(undefined);
            };
            this.#requests.set(reply, { subject, resolve: take, reject });
            return `PUB ${subject} ${reply} ${bodies[i].length}\r\n${bodies[i]}`;
        });
        this.#send(lines.join('\r\n'));
        await promise.finally(() => {
            clearInterval(timer);
            if (left > 0) replies.forEach((reply) => this.#requests.delete(reply));
        });
    }

    /**
     * Sends a request that several servers answer, and returns the replies that arrive soon after the first.
     * @param {string} subject
     * @param {Bytes} data
     * @returns {Promise<Message[]>}
     */
    async gather(subject, data) {
        await this.#ready(subject);
        const reply = `${this.#inbox}.${++this.#lastId}`,
            { promise, resolve, reject } = Promise.withResolvers();
        /** @type {Message[]} */
        const replies = [];
        const timer = setTimeout(() => reject(new NoReplyError(`No reply on ${subject}.`)), TIMEOUT_MS);
        const take = (/** @type {Message} */ message) => {
            if (replies.push(message) === 1) setTimeout(resolve, this.info.cluster ? GATHER_MS : 0, replies);
        };
        this.#requests.set(reply, { subject, resolve: take, reject });
        this.#socket?.send(writePublish({ subject, reply, headers: [], data }, this.info.max_payload));
        return promise.finally(() => {
            clearTimeout(timer);
            this.#requests.delete(reply);
        });
    }

    /** @param {string} subject Returns false if the user is known to lack the right to publish to it. */
    may(subject) {
        return permits(this.user?.permissions?.publish, subject);
    }

    /**
     * Subscribes, also after each reconnect. Returns the function that unsubscribes.
     * @param {Subscription} subscription
     */
    subscribe(subscription) {
        checkSubject(subscription.subject, { wildcards: true });
        const sid = `${++this.#lastId}`;
        this.#subscriptions.set(sid, subscription);
        if (this.online) this.#sendSubscription(sid, subscription.subject);
        return () => {
            if (this.#subscriptions.delete(sid) && this.online) this.#send(`UNSUB ${sid}`);
        };
    }

    /** @param {string} line */
    #send(line) {
        this.#socket?.send(encode(`${line}\r\n`));
    }

    /**
     * The error of a limit names no subscription, so a PING after each one tells which the server has reached.
     * @param {string} sid
     * @param {string} subject
     */
    #sendSubscription(sid, subject) {
        const confirm = () => void this.#unconfirmed.shift();
        this.#unconfirmed.push(sid);
        this.#send(`SUB ${subject} ${sid}\r\nPING`);
        this.#pongs.push({ resolve: confirm, reject: confirm });
    }

    #ping() {
        this.#send('PING');
        return new Promise((resolve, reject) => this.#pongs.push({ resolve, reject }));
    }

    /** @param {string} subject */
    #checkAllowed(subject) {
        if (this.#denied.has(subject)) throw new PermissionError('publish', subject);
    }

    /**
     * Waits for a reconnect that is in progress.
     * @param {string} subject
     */
    async #ready(subject) {
        this.#checkAllowed(subject);
        for (const end = Date.now() + TIMEOUT_MS; !this.online; await new Promise((done) => setTimeout(done, 100))) {
            if (this.#closed || Date.now() > end) throw new Error('The console is not connected to the server.');
        }
    }

    /** Resolves when the connection is online, and rejects if it ends before that. */
    #dial() {
        const { promise, resolve, reject } = Promise.withResolvers();
        const socket = new WebSocket(new URL('.', location.href).href.replace(/^http/, 'ws'));
        let failure = new Error('The server cannot be reached, or does not allow the origin of this page.');
        let greeted = false;

        const end = () => {
            socket.onmessage = socket.onclose = null;
            socket.close();
            clearInterval(timer);
            reject(failure);
            this.#onClosed(failure);
        };
        /** @param {Error} error */
        const fail = (error) => {
            failure = error;
            end();
        };
        const reader = new Reader(
            (verb, rest) => {
                if (verb === 'INFO') {
                    this.info = greeted ? { ...this.info, ...JSON.parse(rest) } : JSON.parse(rest);
                    if (!greeted) this.#logIn().then(resolve, (error) => error instanceof NoReplyError || fail(error));
                    greeted = true;
                    this.dispatchEvent(new Event('change'));
                } else if (verb === 'PING') {
                    this.#send('PONG');
                } else if (verb === 'PONG') {
                    this.#pongs.shift()?.resolve();
                } else if (verb === '-ERR') {
                    const error = this.#onError(rest.slice(1, -1));
                    failure = error ?? failure;
                    if (error instanceof LoginError) end();
                }
            },
            (sid, size, read) =>
                sid === INBOX_SID ? this.#onReply(read()) : this.#subscriptions.get(sid)?.onMessage(size, read),
        );

        const timer = setInterval(() => {
            if (++this.#unansweredPings > PINGS_MAX) fail(new Error('The server does not reply.'));
            else if (this.online) this.#ping().catch(() => {}); // `end` reports the loss of the connection.
        }, PING_MS);
        this.#socket = socket;
        this.#unansweredPings = 0;
        socket.binaryType = 'arraybuffer';
        socket.onclose = end;
        socket.onmessage = ({ data }) => {
            this.#unansweredPings = 0;
            reader.add(new Uint8Array(data));
        };
        return promise;
    }

    async #logIn() {
        if (this.#login === undefined && this.info.auth_required) throw new LoginError('');
        const fields = await this.#login?.fields(this.info.nonce ?? '');
        this.#send(
            `CONNECT ${JSON.stringify({
                verbose: false,
                protocol: 1,
                headers: true,
                no_responders: true,
                name: 'midge console',
                lang: 'javascript',
                ...fields,
            })}`,
        );
        await this.#ping();
        this.#send(`SUB ${this.#inbox}.* ${INBOX_SID}`);
        await this.#ping();
        for (const [sid, { subject }] of this.#subscriptions) this.#sendSubscription(sid, subject);
        this.forgetDenials();
        this.online = true;
        this.dispatchEvent(new Event('change'));
    }

    /** @param {Message} reply */
    #onReply(reply) {
        const request = this.#requests.get(reply.subject);
        if (reply.status === NO_RESPONDERS && reply.data.length === 0)
            request?.reject(new NoRespondersError(`Nobody listens on ${request.subject}.`));
        else request?.resolve(reply);
    }

    /**
     * Passes a missing permission on to the operation that needs it. Returns any other error.
     * @param {string} text
     */
    #onError(text) {
        if (/^maximum subscriptions exceeded/i.test(text) && this.#unconfirmed.length > 0) {
            this.#subscriptions.get(this.#unconfirmed[0])?.onError(new Error(`The server has refused: ${text}.`));
            return undefined;
        }
        const [, action, quoted] =
            /^Permissions Violation for (Publish|Subscription) to "((?:[^"\\]|\\.)*)"/.exec(text) ?? [];
        if (action === undefined)
            return /authorization|authentication (expired|revoked)|token expired/i.test(text)
                ? new LoginError(text)
                : new Error(text);
        const subject = unquote(quoted);
        if (subject === `${this.#inbox}.*`)
            return new LoginError(
                `You may not subscribe to ${subject}, where replies arrive. Enter an inbox prefix that you may use.`,
            );
        if (action === 'Publish') {
            const refused = [...this.#requests.values()].filter((r) => r.subject === subject);
            this.#denied.add(subject);
            refused.forEach((r) => r.reject(new PermissionError('publish', subject)));
            if (refused.length === 0) this.#onRefusal?.(new PermissionError('publish', subject));
        } else {
            this.#subscriptions.forEach(
                (s) => s.subject === subject && s.onError(new PermissionError('subscribe', subject)),
            );
        }
        return undefined;
    }

    /** @param {Error} failure */
    #onClosed(failure) {
        const wasOnline = this.online;
        const lost = new NoReplyError('The connection was lost before the reply arrived.');
        this.online = false;
        [...this.#requests.values(), ...this.#pongs.splice(0)].forEach((waiting) => waiting.reject(lost));
        if (wasOnline && !this.#closed) {
            this.dispatchEvent(new Event('change'));
            this.#reconnect(failure);
        }
    }

    /** @param {unknown} failure why the connection has ended */
    async #reconnect(failure) {
        const ended = failure;
        if (ended instanceof LoginError && this.#login?.renew)
            failure = await this.#login.renew().catch((error) => new LoginError(`${ended.message}. ${error.message}`));
        for (let pause = 100; !(failure instanceof LoginError); pause = Math.min(2 * pause, RETRY_MAX_MS)) {
            await new Promise((done) => setTimeout(done, pause));
            try {
                if (!this.#closed) await this.#dial();
                return;
            } catch (error) {
                failure = error;
            }
        }
        this.refusal = failure;
        this.close();
        this.dispatchEvent(new Event('change'));
    }
}
