// world.mjs: what the generators of names, values and reloads share: seeded choices, configurations as objects, servers
// that run them, and the table of keys of docs/configuration.md.
//
// Each generator takes the number of seeds and the first seed as its arguments.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Peer, WAIT_MS, freePort, sleep } from '../peer.mjs';

export const program = process.env.SERVER_UNDER_TEST;

// ---- choices ----

export function seeds(usual) {
    const [count = usual, first = 1] = process.argv.slice(2).map(Number);
    return Array.from({ length: count }, (_, i) => first + i);
}

export class Random {
    constructor(seed) {
        this.state = BigInt(seed);
    }

    below(n) {
        this.state = BigInt.asUintN(64, this.state * 6364136223846793005n + 1442695040888963407n);
        const mixed = BigInt.asUintN(64, (this.state ^ (this.state >> 29n)) * 0xbf58476d1ce4e5b9n);
        return Number((mixed >> 32n) % BigInt(n));
    }

    pick(list) {
        return list[this.below(list.length)];
    }

    shuffled(list) {
        const rest = [...list];
        return list.map(() => rest.splice(this.below(rest.length), 1)[0]);
    }
}

// ---- configurations ----

// Single quotes have no escapes, so they take every text without one.
const quote = (text) => (text.includes("'") ? `"${text}"` : `'${text}'`);

export function configText(value, indent = '') {
    if (Array.isArray(value))
        return `[${value.map((item) => configText(item, indent)).join(', ')}]`;
    if (typeof value !== 'object')
        return typeof value === 'string' ? quote(value) : `${value}`;
    const lines = Object.entries(value).filter(([, member]) => member !== undefined)
        .map(([key, member]) => `${indent}  ${quote(key)}: ${configText(member, `${indent}  `)}\n`);
    return `{\n${lines.join('')}${indent}}`;
}

// Sets the member at a path such as "cluster.routes.0", and creates the blocks on the way.
export function setAt(config, path, value) {
    const keys = path.split('.'), last = keys.pop();
    keys.reduce((block, key) => (block[key] ??= {}), config)[last] = structuredClone(value);
}

// Returns the rows of the reference as { block, key, type, reload, reach }.
export function referenceRows() {
    const rows = [];
    let block;
    for (const line of readFileSync('docs/configuration.md', 'utf8').split('\n')) {
        block = /^### (.*)/.exec(line)?.[1] ?? block;
        const [first, type, , reload, reach] = line.split(' | ');
        if (block !== undefined && line.startsWith('| `'))
            rows.push({ block, key: first.slice(3, -1), type, reload, reach });
    }
    assert.ok(rows.length > 300);
    return rows;
}

// ---- servers ----

export async function until(condition, what) {
    for (const end = Date.now() + 3 * WAIT_MS; ; await sleep(20)) {
        const result = await condition();
        if (result)
            return result;
        assert(Date.now() < end, `timed out waiting for ${typeof what === 'function' ? what() : what}`);
    }
}

export class Server extends Peer {
    // Returns a server that has its ports and its directory, and does not run yet.
    static async make() {
        const server = new Server();
        server.program = program;
        server.folder = mkdtempSync(join(tmpdir(), 'settings-test-'));
        server.config = join(server.folder, 'server.conf');
        server.store = join(server.folder, 'data');
        server.ports = {};
        for (const name of ['http', 'route', 'gateway', 'leaf', 'mqtt', 'websocket'])
            server.ports[name] = await freePort();
        server.port = await freePort();
        return server;
    }

    address = (name) => `127.0.0.1:${this.ports[name]}`;

    configure(config) {
        writeFileSync(this.config, configText({ http: this.address('http'), store_dir: this.store, ...config }));
    }

    async run(config) {
        this.configure(config);
        await this.restart();
    }

    // Returns the result of `midge -t`.
    check(config) {
        this.configure(config);
        return this.command('-t', '-c', this.config);
    }

    command(...args) {
        const { status, stdout, stderr } = spawnSync(program, args, { encoding: 'utf8', cwd: this.folder });
        return { status, text: stdout + stderr };
    }

    async page(path, headers = {}) {
        const reply = await fetch(`http://${this.address('http')}/${path}`, { headers: { connection: 'close', ...headers } });
        const text = new TextDecoder('utf-8', { fatal: true }).decode(await reply.arrayBuffer());
        return { status: reply.status, text, json: reply.headers.get('content-type')?.includes('json') ? JSON.parse(text) : undefined };
    }

    async healthy() {
        let last;
        await until(async () => (last = await this.page('healthz')).status === 200, () => `health: ${last.text}`);
    }

    // Returns after the reload has reached every connection. `system` is a connection of the system account.
    async reload(config, system) {
        this.configure(config);
        const reply = await system.request(`$SYS.REQ.SERVER.${system.info.server_id}.RELOAD`, '', { timeout: WAIT_MS });
        assert.equal(reply.json().error, undefined);
    }
}

// Sends a request to the JetStream API, and returns the parsed reply.
export async function api(nc, endpoint, body = {}, timeout = WAIT_MS) {
    return (await nc.request(`$JS.API.${endpoint}`, JSON.stringify(body), { timeout })).json();
}

// Does the same, and fails on an error.
export async function must(nc, endpoint, body) {
    const reply = await api(nc, endpoint, body);
    assert.equal(reply.error, undefined, `${endpoint}: ${reply.error?.description}`);
    return reply;
}
