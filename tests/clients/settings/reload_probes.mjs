// reload_probes.mjs: finds out how the servers of reload_site.mjs behave. No result depends on time, or on what a server has
// done since its start.
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { createConnection } from 'node:net';
import { connect as secure } from 'node:tls';
import { now } from '../oidc_issuer.mjs';
import { load, within } from '../peer.mjs';
import { ISSUER } from './reload_site.mjs';
import { until } from './world.mjs';

const WebSocket = load('ws');

// ---- raw connections, which keep no limit themselves ----

class Connection {
    text = '';
    closed = false;
    waiters = [];

    constructor(send, end) {
        Object.assign(this, { send, end });
    }

    receive(bytes) {
        this.closed ||= bytes === undefined;
        this.text += bytes?.toString('latin1') ?? '';
        this.waiters.splice(0).forEach((wake) => wake());
    }

    static on(socket) {
        const c = new Connection((text) => socket.write(text, 'latin1'), () => socket.destroy());
        socket.on('data', (bytes) => c.receive(bytes)).on('error', () => {}).on('close', () => c.receive());
        return c;
    }

    // Returns the match and removes the text up to its end, or returns undefined after a close.
    async take(pattern) {
        for (let found; ; await within(new Promise((wake) => this.waiters.push(wake)), `${pattern} after ${this.text.slice(-200)}`)) {
            if ((found = pattern.exec(this.text)) !== null) {
                this.text = this.text.slice(found.index + found[0].length);
                return found;
            }
            if (this.closed)
                return undefined;
        }
    }

    // Sends the text, and returns what has arrived before the reply to a PING, or undefined after a close.
    async sync(text = '') {
        this.send(this.isMqtt ? `${text}\xc0\x00` : `${text}PING\r\n`);
        return (await this.take(this.isMqtt ? /^([^]*?)\xd0\0/ : /^([^]*?)PONG\r\n/))?.[1];
    }
}

const infoOf = async (c) => JSON.parse((await c.take(/INFO (.*)\r\n/))?.[1] ?? '{}');
const as = (user) => ({ user, pass: 'p' });

async function logIn(c, options) {
    c.greeting = await c.sync(`CONNECT ${JSON.stringify({ verbose: false, headers: true, no_responders: true, ...options })}\r\n`);
    return c;
}

export async function plain(server, options) {
    const c = Connection.on(createConnection(server.port, '127.0.0.1'));
    c.info = await infoOf(c);
    return logIn(c, typeof options === 'function' ? options(c.info) : options);
}

function tlsOptions(site, cert) {
    const files = site.certs[cert];
    return { cert: readFileSync(files.cert), key: readFileSync(files.key), ca: readFileSync(files.ca), servername: 'localhost', requestOCSP: true };
}

function withTls(options) {
    const socket = secure(options), c = Connection.on(socket);
    socket.on('OCSPResponse', (der) => (c.stapled = der?.length > 0)).on('secureConnect', () => (c.serverName = socket.getPeerCertificate().subject.CN));
    return c;
}

async function overTls(site, cert) {
    const socket = createConnection(site.leaf.port, '127.0.0.1');
    await within(once(socket, 'data'), 'INFO');
    return logIn(withTls({ socket, ...tlsOptions(site, cert) }), as('a'));
}

async function overWebsocket(site, cert) {
    const socket = new WebSocket(`wss://${site.leaf.address('websocket')}`, tlsOptions(site, cert));
    const c = new Connection((text) => socket.readyState === WebSocket.OPEN && socket.send(Buffer.from(text, 'latin1')), () => socket.terminate());
    socket.on('message', (bytes) => c.receive(bytes)).on('error', () => {}).on('close', () => c.receive());
    await infoOf(c);
    return logIn(c, as('a'));
}

const counted = (text) => `\0${String.fromCharCode(text.length)}${text}`;
const packet = (type, body) => `${String.fromCharCode(type, body.length)}${body}`;
let devices = 0;

async function overMqtt(site, cert) {
    const c = Object.assign(withTls({ port: site.leaf.ports.mqtt, host: '127.0.0.1', ...tlsOptions(site, cert) }), { isMqtt: true });
    c.send(packet(0x10, `${counted('MQTT')}\x04\xc2\0\0${counted(`d${devices++}`)}${counted('a')}${counted('p')}`));
    await c.take(/^ \cB\0[^]/);
    return c;
}

// Returns one connection for each way to log in, by name. Those that were refused are closed.
export async function openAll(site) {
    const token = (i) => site.keys[i].token({ iss: ISSUER, aud: 'nats', sub: site.keys[i].kid, email: 'e', exp: now() + 3600 });
    const openers = { guest: () => plain(site.leaf, as('guest')), hub: () => plain(site.hub, as('a')) };
    for (const i of [0, 1]) {
        const cert = ['device', 'lost'][i];
        openers[`tls ${cert}`] = () => overTls(site, cert);
        openers[`websocket ${cert}`] = () => overWebsocket(site, cert);
        openers[`mqtt ${cert}`] = () => overMqtt(site, cert);
        openers[`token ${i}`] = () => plain(site.leaf, { auth_token: token(i) });
        openers[`proxy ${i}`] = () => plain(site.leaf, (info) => ({ ...as('a'), proxy_sig: site.proxies[i].sign(Buffer.from(info.nonce)).toString('base64url') }));
    }
    return Object.fromEntries(await Promise.all(Object.entries(openers).map(async ([name, open]) => [name, await open()])));
}

// ---- probes ----

const publish = (subject, size, reply = '') => `PUB ${subject} ${reply} ${size}\r\n${'x'.repeat(size)}\r\n`;

async function request(c, subject, body = '') {
    c.send(`SUB inbox 9\r\nUNSUB 9 1\r\nPUB ${subject} inbox ${body.length}\r\n${body}\r\n`);
    const found = await c.take(/MSG inbox 9 .*\r\n(.*)\r\n|-ERR (.*)\r\n/);
    return found?.[1]?.startsWith('{') ? JSON.parse(found[1]) : found?.[1] ?? found?.[2];
}

// Returns whether a connection is open, and what it may do.
export async function rightsOf(c) {
    if (c.closed || await c.sync() === undefined)
        return 'closed';
    if (c.isMqtt)
        return 'open';
    const { account, permissions } = (await request(c, '$SYS.REQ.USER.INFO'))?.data ?? {};
    return c.closed ? 'closed' : { account, permissions };
}

// Returns the sizes of the messages that cross from one server to another.
async function crossing(from, to, accountLimit = Infinity) {
    const sizes = [], reader = await plain(to, as('a'));
    await reader.sync('SUB size 1\r\nSUB end 2\r\n');
    const writer = await plain(from, as('a'));
    await until(async () => !/503/.test(await writer.sync(`SUB no 1\r\n${publish('end', 0, 'no')}`)), 'the interest');
    await reader.take(/MSG end/);
    reader.send('UNSUB 2\r\nSUB last 3\r\n');
    await until(async () => !/503/.test(await writer.sync(publish('last', 0, 'no'))), 'the interest');
    for (const size of [100, 20000, 50000, 200000].filter((n) => n <= Math.min(writer.info.max_payload, accountLimit)))
        writer.send(publish('size', size));
    writer.send(publish('last', 1));
    for (let found; (found = await reader.take(/MSG (size) 1 (\d+)\r\n|MSG last 3 1\r\n/))?.[1];)
        sizes.push(Number(found[2]));
    [reader, writer].forEach((c) => c.end());
    return sizes;
}

async function jetstreamOf(site) {
    const c = await plain(site.leaf, as('a')), result = {};
    const api = (endpoint, body) => request(c, `$JS.API.${endpoint}`, body === undefined ? '' : JSON.stringify(body));
    result.limits = (await api('INFO')).limits;
    for (const [name, more] of Object.entries({ plain: {}, bounded: { max_bytes: 1 << 29 }, tiered: { metadata: { 'midge.tier.local_bytes': '1MB' } } })) {
        const { config, error } = await api(`STREAM.CREATE.${name}`, { name, ...more });
        const consumer = await api(`CONSUMER.CREATE.${name}.C`, { stream_name: name, config: { durable_name: 'C', ack_policy: 'explicit' } });
        result[name] = { config, error, consumer: consumer.config ?? consumer.error };
        await api(`STREAM.DELETE.${name}`);
    }
    c.end();
    return result;
}

// These members of the monitoring pages count or identify something.
const VARYING = /^(server_id|now|start|uptime|config_load_time|config_digest|mem|cpu|stats|xkey|subscriptions|routes|remotes|update_time|http_req_stats|midge_.*|(in|out|total|slow|stale|stalled)_.*|.*connections|leafnodes|subscription.*|sublist_stats|cache_(hits|misses)|cached_.*|responses|sid)$/;

function lasting(value) {
    if (Array.isArray(value))
        return value.map((item) => JSON.stringify(lasting(item))).sort();
    if (typeof value !== 'object' || value === null)
        return value;
    return Object.fromEntries(Object.entries(value).filter(([key]) => key === 'max_connections' || !VARYING.test(key)).map(([key, member]) => [key, lasting(member)]));
}

export const page = async (server, path) => (await server.page(path, { authorization: `Basic ${btoa('watcher:p')}` })).json;

async function pagesOf(server) {
    const c = await plain(server, as('a')), info = { ...c.info, client_id: undefined, nonce: undefined };
    const longLine = await c.sync(`SUB ${'s'.repeat(8000)} 1\r\n`) !== undefined;
    c.end();
    // A server that has ever known another one goes on naming itself.
    info.connect_urls = (info.connect_urls ?? []).length > 1 ? info.connect_urls : undefined;
    return lasting({
        info, longLine, anonymous: (await server.page('varz')).status, varz: { ...await page(server, 'varz'), connect_urls: undefined },
        accounts: [await page(server, 'accountz?acc=A'), await page(server, 'accountz?acc=B')],
    });
}

// Returns where the leaf node logs a refused login.
async function logOf(site, config) {
    const name = `stranger${devices++}`;
    const places = {
        syslog: () => site.logged, stderr: () => site.leaf.output,
        file: () => (existsSync(site.path('log')) ? readFileSync(site.path('log'), 'utf8') : ''),
    };
    await plain(site.leaf, as(name));
    const [place, text] = await until(() => Object.entries(places).find(([, read]) => read()?.includes(name)), 'the log line');
    const pid = config.pid_file && Number(readFileSync(config.pid_file, 'utf8')) === site.leaf.child.pid;
    const ports = readdirSync(site.directory('ports')).some((file) => file.endsWith(`_${site.leaf.child.pid}.ports`));
    return { place, pid, ports, json: text().split('\n').findLast((line) => line.includes(name)).startsWith('{') };
}

// Returns everything that new connections meet.
export async function observe(site, configs) {
    const seen = { logins: {}, tls: {} }, isLinked = configs.leaf.leafnodes.remotes.some((remote) => !remote.disabled && remote.account === 'A');
    for (const [name, c] of Object.entries(await openAll(site))) {
        seen.logins[name] = await rightsOf(c);
        seen.tls[name] = seen.logins[name] === 'closed' ? undefined : [c.serverName, c.stapled];
        c.end();
    }
    const gateway = withTls({ port: site.hub.ports.gateway, host: '127.0.0.1', ...tlsOptions(site, 'device') });
    seen.gateway = [(await infoOf(gateway)).max_payload, gateway.serverName];
    gateway.end();
    seen.route = await crossing(site.hub, site.member);
    if (isLinked)
        seen.leaf = [await crossing(site.leaf, site.hub, configs.leaf.accounts.A.limits?.max_payload), await crossing(site.hub, site.leaf)];
    seen.jetstream = await jetstreamOf(site);
    for (const name of Object.keys(configs))
        seen[name === 'leaf' ? 'leaf node' : name] = await pagesOf(site[name]);
    seen.log = await logOf(site, configs.leaf);
    return seen;
}
