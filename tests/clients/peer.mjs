// peer.mjs: what tests with the JavaScript clients share: a server of their own, and who runs them.
//
// SERVER_UNDER_TEST names the server program, CERTS the folder of tests/certs.sh, LOOPS the loops midge is asked for.
// The clients are those that tests/prepare.sh put under build/npm. The last line is "N passed, N failed".
// A test also fails on a warning in midge's log that it does not expect (warnings.mjs).
import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { accessSync, constants, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { createConnection, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { takeUnexpected, watchLog } from './warnings.mjs';

export { sleep };
export const WAIT_MS = 10000;
const TEST_MS = 120000;
const SKIPPED = 77;
export const certs = resolve(process.env.CERTS ?? 'build/certs');

export function skip(why) {
    console.log(`SKIP: ${why}`);
    process.exit(SKIPPED);
}

const program = process.env.SERVER_UNDER_TEST;
try {
    accessSync(program ?? '', constants.X_OK);
} catch {
    skip(`SERVER_UNDER_TEST names no program (${program ?? 'unset'})`);
}

// A package of the client, or of another directory of build/.
export function load(name, directory = 'npm') {
    try {
        return createRequire(resolve('build', directory, 'package.json'))(name);
    } catch (error) {
        return skip(`no ${name} under build/${directory}, run tests/prepare.sh (${error.code})`);
    }
}

export const nats = load('@nats-io/transport-node');

// ---- the server ----

// Returns a TCP port that stays free for this process, also while a server restarts. It lies below the range of outgoing
// connections, and a UDP socket on the same number keeps other tests away, as in tests/scenarios/process.c.
export async function freePort() {
    for (let attempt = 0; attempt < 1000; attempt++) {
        const port = 10000 + randomInt(20000);
        const holder = createSocket('udp4');
        try {
            await once(holder.bind(port, '127.0.0.1'), 'listening');
            const probe = createServer().listen(port, '127.0.0.1');
            await once(probe, 'listening');
            await once(probe.close(), 'close');
            holder.unref();
            return port;
        } catch (error) {
            holder.close();
            if (error.code !== 'EADDRINUSE') throw error;
        }
    }
    throw new Error('no free port');
}

async function accepts(port) {
    const socket = createConnection(port, '127.0.0.1');
    try {
        await once(socket, 'connect');
        return true;
    } catch {
        return false;
    } finally {
        socket.destroy();
    }
}

export class Peer {
    static alive = new Set(); // what a failed test leaves behind

    static killAll() {
        Peer.alive.forEach((child) => child.kill('SIGKILL'));
        Peer.alive.clear();
    }

    static async start(config = '', other = program, flags = []) {
        const peer = new Peer();
        peer.flags = flags;
        peer.program = other;
        peer.folder = mkdtempSync(join(tmpdir(), 'client-test-'));
        peer.config = join(peer.folder, 'server.conf');
        peer.port = await freePort();
        writeFileSync(peer.config, `max_payload: 1MB\nstore_dir: "${peer.folder}"\n${config}`);
        await peer.restart();
        return peer;
    }

    async restart() {
        const env = { ...process.env };
        if (process.env.LOOPS)
            env.MIDGE_LOOPS = process.env.LOOPS;
        this.output = '';
        const args = ['-a', '127.0.0.1', '-p', `${this.port}`, '-D', '-c', this.config, ...this.flags ?? []];
        const wasKilled = this.child?.signalCode === 'SIGKILL';
        this.child = spawn(resolve(this.program), args, { env, stdio: ['ignore', 'ignore', 'pipe'] });
        Peer.alive.add(this.child);
        watchLog(this.child.stderr, wasKilled);
        this.child.stderr.on('data', (bytes) => (this.output += bytes));
        this.ended = once(this.child, 'close').then(([code]) => code);
        for (const until = Date.now() + WAIT_MS; !(await accepts(this.port)); await sleep(10))
            assert(Date.now() < until && this.child.exitCode === null, `the server does not start:\n${this.output}`);
    }

    async stop(signal = 'SIGINT') {
        this.child.kill(signal);
        return this.ended;
    }

    // The end of a test: an orderly exit, and nothing left.
    async close() {
        const code = this.child.exitCode ?? this.child.signalCode ?? (await this.stop());
        rmSync(this.folder, { recursive: true });
        assert.equal(code, 0, `the server exited with ${code}:\n${this.output}`);
    }

    // Where it listens beside its clients' port, as its log says: "leafnode connections", "websocket clients". It may
    // say so after it has taken the first client.
    async addressOf(what) {
        const line = new RegExp(`Listening for ${what} on (?:\\w+://)?(127.0.0.1:\\d+)`);
        for (const until = Date.now() + WAIT_MS; !line.test(this.output); await sleep(10))
            assert(Date.now() < until, `it does not listen for ${what}:\n${this.output}`);
        return line.exec(this.output)[1];
    }

    // Waits for a line of the log, which a thread of its own writes after the event.
    async logs(pattern) {
        for (const until = Date.now() + WAIT_MS; !pattern.test(this.output); await sleep(10))
            assert(Date.now() < until, `the log lacks ${pattern}:\n${this.output}`);
    }

    // Replaces the configuration, and returns whether the server has reloaded it.
    async reload(config) {
        const verdicts = () => this.output.match(/Reloaded server configuration|Failed to reload/g) ?? [];
        const before = verdicts().length;
        writeFileSync(this.config, `max_payload: 1MB\nstore_dir: "${this.folder}"\n${config}`);
        this.child.kill('SIGHUP');
        for (const until = Date.now() + WAIT_MS; verdicts().length === before; await sleep(10))
            assert(Date.now() < until, `the server does not reload:\n${this.output}`);
        return verdicts()[before].startsWith('Reloaded');
    }

    connect(options = {}) {
        return nats.connect({ servers: `127.0.0.1:${this.port}`, timeout: WAIT_MS, reconnect: false, ...options });
    }
}

// Runs the program's -t on the first configuration, with --test_reload for a second one. Returns its status and stderr.
export function checkConfig(config, next) {
    const folder = mkdtempSync(join(tmpdir(), 'client-test-'));
    const file = (name, text) => (writeFileSync(join(folder, name), text), join(folder, name));
    const args = ['-t', '-c', file('a.conf', config), ...(next === undefined ? [] : ['--test_reload', file('b.conf', next)])];
    const result = spawnSync(resolve(program), args, { encoding: 'utf8' });
    rmSync(folder, { recursive: true });
    return result;
}

// ---- one with MQTT and WebSocket ----

export async function isMidge(port) {
    const socket = createConnection(port, '127.0.0.1');
    const [info] = await within(once(socket, 'data'), 'INFO');
    socket.on('error', () => {}).destroy();
    return JSON.parse(`${info}`.slice(5)).go === 'midge';
}

// Its own addresses are `mqtt` (host and port) and `websocket`; `isMidge`: it speaks MQTT 5.
export async function startThings({ secure = false, more = '', mqtt = '', websocket = '' } = {}) {
    const tls = `tls { cert_file: "${certs}/server.pem", key_file: "${certs}/server-key.pem" }`;
    const peer = await Peer.start(`server_name: edge\njetstream: enabled\n${more}
        mqtt { listen: "127.0.0.1:-1", ${mqtt}${secure ? tls : ''} }
        websocket { listen: "127.0.0.1:-1", ${websocket}${secure ? tls : 'no_tls: true'} }`);
    peer.mqtt = await peer.addressOf('MQTT clients');
    peer.websocket = await peer.addressOf('websocket clients');
    peer.isMidge = await isMidge(peer.port);
    return peer;
}

// ---- helpers ----

export function within(promise, what, ms = WAIT_MS) {
    let timer;
    const late = new Promise((_, fail) => {
        timer = setTimeout(() => fail(new Error(`timed out waiting for ${what}`)), ms);
    });
    return Promise.race([promise, late]).finally(() => clearTimeout(timer));
}

// The next message of a subscription. It has one iterator for its whole life.
const iterators = new WeakMap();

export async function next(sub, ms = WAIT_MS) {
    if (!iterators.has(sub))
        iterators.set(sub, sub[Symbol.asyncIterator]());
    const step = await within(iterators.get(sub).next(), `a message on ${sub.getSubject()}`, ms);
    return step.value;
}

export async function status(nc, type) {
    for await (const event of nc.status()) {
        if (event.type === type)
            return event;
    }
    throw new Error(`closed without ${type}`);
}

export async function rejects(promise, name) {
    await assert.rejects(promise, (error) => {
        assert.match(`${error.name} ${error.message}`, name);
        return true;
    });
}

// A test that takes a server gets a plain one; the others start their own and return it.
async function run(test, ms) {
    const given = test.length > 0 ? await Peer.start() : undefined;
    const peer = (await within(test(given), 'the test', ms)) ?? given;
    await peer?.close(); // one that can not play here has none
}

export async function runAll(tests, ms = TEST_MS) {
    let passed = 0;
    let failed = 0;
    for (const [name, test] of Object.entries(tests)) {
        const faults = await run(test, ms).then(() => [], (error) => [error.stack ?? `${error}`]);
        faults.push(...takeUnexpected(name).slice(0, 100).map((line) => `unexpected in the log: ${line}`));
        passed += faults.length === 0;
        failed += faults.length > 0;
        console.log([`${faults.length === 0 ? 'PASS' : 'FAIL'} ${name}`, ...faults].join('\n'));
        Peer.killAll();
    }
    console.log(`${passed} passed, ${failed} failed`);
    process.exit(failed === 0 && passed > 0 ? 0 : 1);
}
