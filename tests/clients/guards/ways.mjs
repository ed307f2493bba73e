// ways.mjs: the ways into a server, behind one interface. A new way adds a column to the guard matrix.
//
// `way.open(ports, login)` resolves to an endpoint, or to undefined if the login is refused. An endpoint has
//   publish(subject, { data, headers }), subscribe(subject, queue)   resolve once the server has handled them, or has
//                                                                    closed the connection
//   got        the messages so far: { subject, reply, text }
//   isClosed, close()
import { createConnection } from 'node:net';
import { load } from '../peer.mjs';

const mqtt = load('mqtt');
const WebSocket = load('ws');

class Endpoint {
    got = [];
    isClosed = false;
    ended = new Promise((done) => (this.end = () => done((this.isClosed = true))));

    // Waits for the promise, which may fail, or for the end of the connection.
    settle(promise) {
        return Promise.race([promise.catch(() => {}), this.ended]);
    }
}

// ---- the NATS protocol, of clients and of leaf nodes ----

function tcp(port, onData, onEnd) {
    const socket = createConnection({ port, host: '127.0.0.1', noDelay: true });
    socket.on('data', onData).on('error', () => {}).on('close', onEnd);
    return { write: (text) => socket.write(text), close: () => socket.destroy() };
}

const websocket = (path) => (port, onData, onEnd) => {
    const socket = new WebSocket(`ws://127.0.0.1:${port}${path}`, { perMessageDeflate: false });
    socket.on('message', onData).on('error', () => {}).on('close', onEnd);
    return { write: (text) => socket.send(Buffer.from(text)), close: () => socket.terminate() };
};

// The test speaks for the leaf node itself: a real one would hold back what the hub has to refuse.
class Lines extends Endpoint {
    #text = '';
    #pongs = [];
    #sid = 0;

    static async open(transport, port, leaf, login) {
        const e = new Lines();
        const greeted = new Promise((done) => (e.onInfo = done));
        e.leaf = leaf;
        e.socket = transport(port, (bytes) => e.read(bytes.toString('latin1')), e.end);
        await e.settle(greeted);
        await e.send(`CONNECT ${JSON.stringify({ verbose: false, headers: true, ...login })}\r\n`);
        return e.isClosed ? undefined : e;
    }

    read(more) {
        this.#text += more;
        for (let end; (end = this.#text.indexOf('\r\n')) >= 0;) {
            const words = this.#text.slice(0, end).split(' ');
            const size = words[0].endsWith('MSG') ? Number(words.at(-1)) + 2 : 0;
            if (this.#text.length < end + 2 + size)
                return;
            this.take(words, this.#text.slice(end + 2, end + size));
            this.#text = this.#text.slice(end + 2 + size);
        }
    }

    take([verb, subject, ...rest], text) {
        if (verb === 'INFO')
            this.onInfo();
        else if (verb === 'PING')
            this.socket.write('PONG\r\n');
        else if (verb === 'PONG')
            this.#pongs.shift()();
        if (!verb.endsWith('MSG'))
            return;
        const between = rest.slice(this.leaf ? 0 : 1, verb === 'HMSG' ? -2 : -1);
        this.got.push({ subject, text, reply: { '+': between[1], '|': '' }[between[0]] ?? between[0] });
    }

    async send(text) {
        if (this.isClosed)
            return;
        this.socket.write(`${text}PING\r\n`);
        await this.settle(new Promise((done) => this.#pongs.push(done)));
    }

    publish(subject, { data = '', headers, reply } = {}) {
        const head = headers ? `NATS/1.0\r\n${Object.entries(headers).map(([k, v]) => `${k}: ${v}\r\n`).join('')}\r\n` : '';
        const verb = this.leaf ? (head ? 'HMSG' : 'LMSG') : head ? 'HPUB' : 'PUB';
        const words = [verb, subject, reply, head.length || undefined, head.length + data.length];
        return this.send(`${words.filter((word) => word !== undefined).join(' ')}\r\n${head}${data}\r\n`);
    }

    subscribe(subject, queue) {
        const what = queue ? `${subject} ${queue}` : subject;
        return this.send(this.leaf ? `LS+ ${what}${queue ? ' 1' : ''}\r\n` : `SUB ${what} ${++this.#sid}\r\n`);
    }

    close() {
        this.socket.close();
    }
}

// ---- MQTT ----

const topicOf = (subject) => subject.replaceAll('.', '/').replace('*', '+').replace('>', '#');
let devices = 0;

class Device extends Endpoint {
    static async open(url, protocolVersion, qos, { user = 'device', pass, jwt }) {
        const e = new Device();
        e.qos = qos;
        e.v5 = protocolVersion === 5;
        e.client = mqtt.connect(url, {
            protocolVersion, clientId: `d${++devices}`, username: user, password: jwt ?? pass, reconnectPeriod: 0, keepalive: 0,
            writeCache: false,
        });
        e.client.on('error', () => {}).on('close', e.end).on('message', (topic, payload, { properties }) => e.got.push({
            subject: topic.replaceAll('/', '.'), text: `${payload}`, reply: properties?.responseTopic?.replaceAll('/', '.'),
        }));
        await e.settle(new Promise((done) => e.client.once('connect', done)));
        return e.isClosed ? undefined : e;
    }

    async publish(subject, { data = '', headers } = {}) {
        const properties = this.v5 && headers ? { userProperties: headers } : undefined;
        await this.settle(this.client.publishAsync(topicOf(subject), data, { qos: this.qos, properties }));
        await this.settle(this.client.unsubscribeAsync('nothing')); // a round trip, which QoS 0 lacks
    }

    subscribe(subject, queue) {
        return this.settle(this.client.subscribeAsync((queue ? `$share/${queue}/` : '') + topicOf(subject), { qos: this.qos }));
    }

    close() {
        this.client.end(true);
    }
}

// ---- the list ----

const lines = (type, transport, port, leaf) =>
    ({ type, leaf, queues: true, replies: true, open: (ports, login) => Lines.open(transport, ports[port], leaf, login) });

const device = (type, version, qos) => ({
    type, qos, queues: version === 5, replies: version === 5,
    open: (ports, login) =>
        Device.open(type === 'MQTT' ? `mqtt://127.0.0.1:${ports.mqtt}` : `ws://127.0.0.1:${ports.websocket}/mqtt`, version, qos, login),
});

export const WAYS = {
    'NATS': lines('STANDARD', tcp, 'client', false),
    'WebSocket': lines('WEBSOCKET', websocket('/'), 'websocket', false),
    'MQTT 3.1.1 QoS 0': device('MQTT', 4, 0),
    'MQTT 3.1.1 QoS 1': device('MQTT', 4, 1),
    'MQTT 5 QoS 0 over WebSocket': device('MQTT_WS', 5, 0),
    'MQTT 5 QoS 2': device('MQTT', 5, 2),
    'leaf node': lines('LEAFNODE', tcp, 'leaf', true),
    'leaf node over WebSocket': lines('LEAFNODE_WS', websocket('/leafnode'), 'websocket', true),
};
