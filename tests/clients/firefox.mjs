// firefox.mjs: one tab of a headless Firefox, driven through WebDriver BiDi. It has the part of chromium.mjs's Tab that
// needs no DevTools protocol.
//
// Needs the package firefox-esr, or FIREFOX names another program.
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { freePort, load, skip } from './peer.mjs';

const names = [process.env.FIREFOX, 'firefox-esr', 'firefox'].filter(Boolean);
const firefox = names.find((name) => !spawnSync(name, ['--version']).error);
if (firefox === undefined)
    skip(`no Firefox here (tried ${names.join(', ')}; package firefox-esr)`);

export class FirefoxTab {
    errors = []; // uncaught exceptions of the page
    #waiting = new Map();
    #lastId = 0;
    #socket;
    #context;

    static async open() {
        const tab = new FirefoxTab();
        tab.folder = mkdtempSync(join(tmpdir(), 'firefox-'));
        // Firefox uses no proxy for loopback. All its other requests go to a port that this test keeps closed.
        const closed = await freePort();
        const preferences = { 'network.proxy.type': 1, 'network.proxy.http': '127.0.0.1', 'network.proxy.http_port': closed,
            'network.proxy.ssl': '127.0.0.1', 'network.proxy.ssl_port': closed, 'network.proxy.failover_direct': false,
            'network.proxy.allow_bypass': false, 'network.trr.mode': 5, 'network.dns.disablePrefetch': true,
            'network.captive-portal-service.enabled': false, 'network.connectivity-service.enabled': false };
        writeFileSync(join(tab.folder, 'user.js'), Object.entries(preferences).map((pair) => `user_pref(${JSON.stringify(pair).slice(1, -1)});\n`).join(''));
        tab.child = spawn(firefox, ['--headless', '--no-remote', '--profile', tab.folder, '--remote-debugging-port', '0', 'about:blank'],
            { stdio: ['ignore', 'ignore', 'pipe'], detached: true, env: { ...process.env, HOME: tab.folder } });
        tab.ended = once(tab.child, 'exit');
        const address = await new Promise((done, fail) => {
            createInterface(tab.child.stderr).on('line', (line) => /BiDi listening on/.test(line) && done(/ws:\S+/.exec(line)[0]));
            tab.ended.then(([code]) => fail(new Error(`Firefox has exited with ${code}`)));
        });
        tab.#socket = new (load('ws'))(`${address}/session`).on('message', (text) => tab.#receive(JSON.parse(text)));
        await once(tab.#socket, 'open');
        await tab.#send('session.new', { capabilities: {} });
        await tab.#send('session.subscribe', { events: ['log.entryAdded'] });
        tab.#context = (await tab.#send('browsingContext.create', { type: 'tab' })).context;
        await tab.#send('script.addPreloadScript', {
            functionDeclaration: '() => { window.violations = []; addEventListener("securitypolicyviolation", (e) => violations.push(e.violatedDirective)); }',
        });
        return tab;
    }

    #receive({ id, method, params, result, error, message }) {
        if (method === 'log.entryAdded' && params.type === 'javascript' && params.level === 'error')
            this.errors.push(params.text);
        const [done, fail] = this.#waiting.get(id) ?? [];
        this.#waiting.delete(id);
        if (error !== undefined)
            fail?.(new Error(`${error}: ${message}`));
        else
            done?.(result);
    }

    #send(method, params) {
        const id = ++this.#lastId;
        this.#socket.send(JSON.stringify({ id, method, params }));
        return new Promise((done, fail) => this.#waiting.set(id, [done, fail]));
    }

    // Runs a function in the page. Its arguments and its result pass as JSON.
    async run(fn, ...args) {
        const expression = `(async () => JSON.stringify([await (${fn})(...${JSON.stringify(args)})]))()`;
        const { result, exceptionDetails } = await this.#send('script.evaluate', { expression, target: { context: this.#context }, awaitPromise: true });
        if (exceptionDetails !== undefined)
            throw new Error(exceptionDetails.text);
        return JSON.parse(result.value)[0] ?? undefined;
    }

    visit = (url) => this.#send('browsingContext.navigate', { context: this.#context, url, wait: 'complete' });
    resize = (width, height) => this.#send('browsingContext.setViewport', { context: this.#context, viewport: { width, height } });

    async close() {
        this.#socket?.terminate();
        if (this.child.exitCode === null)
            process.kill(-this.child.pid, 'SIGKILL');
        await this.ended;
        rmSync(this.folder, { recursive: true, force: true, maxRetries: 10 });
    }
}
