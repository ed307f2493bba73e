// chromium.mjs: one tab of a headless Chromium, driven through the DevTools protocol on a pipe.
//
// Needs the package chromium-headless-shell, or CHROMIUM names another program.
/* global document, innerWidth */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { skip } from './peer.mjs';

const names = [process.env.CHROMIUM, 'chromium-headless-shell', 'chromium'].filter(Boolean);
export const chromium = names.find((name) => !spawnSync(name, ['--version']).error);
if (chromium === undefined)
    skip(`no Chromium here (tried ${names.join(', ')}; package chromium-headless-shell)`);

export class Tab {
    errors = []; // uncaught exceptions of the page
    questions = 0; // how often a page has asked before it was left; the tab always leaves
    #waiting = new Map();
    #lastId = 0;
    #session;

    static async open(more = []) {
        const tab = new Tab();
        tab.folder = mkdtempSync(join(tmpdir(), 'chromium-'));
        const flags = ['--headless', '--no-sandbox', '--disable-gpu', '--disable-dev-shm-usage', '--disable-background-networking',
            '--no-proxy-server', '--hide-scrollbars', '--remote-debugging-pipe', `--user-data-dir=${tab.folder}`, ...more];
        // Debian's program is a script that starts the browser, so both are killed as a group.
        tab.child = spawn(chromium, flags, { stdio: ['ignore', 'ignore', 'ignore', 'pipe', 'pipe'], detached: true });
        tab.ended = once(tab.child, 'exit');
        let rest = '';
        tab.child.stdio[4].setEncoding('utf8').on('error', () => {}).on('data', (text) => {
            const messages = (rest + text).split('\0');
            rest = messages.pop();
            messages.forEach((message) => tab.#receive(JSON.parse(message)));
        });
        tab.child.stdio[3].on('error', () => {}); // the pipes are reset when the browser is killed
        const { targetId } = await tab.send('Target.createTarget', { url: 'about:blank' });
        tab.#session = (await tab.send('Target.attachToTarget', { targetId, flatten: true })).sessionId;
        await tab.send('Runtime.enable');
        return tab;
    }

    #receive({ id, method, params, result, error }) {
        if (method === 'Runtime.exceptionThrown')
            this.errors.push(params.exceptionDetails.exception?.description ?? params.exceptionDetails.text);
        if (method === 'Page.javascriptDialogOpening' && params.type === 'beforeunload') {
            this.questions++;
            this.send('Page.handleJavaScriptDialog', { accept: true }).catch((failure) => this.errors.push(failure.message));
        }
        const [done, fail] = this.#waiting.get(id) ?? [];
        this.#waiting.delete(id);
        if (error !== undefined)
            fail?.(new Error(error.message));
        else
            done?.(result);
    }

    send(method, params = {}) {
        const id = ++this.#lastId;
        this.child.stdio[3].write(`${JSON.stringify({ id, method, params, sessionId: this.#session })}\0`);
        return new Promise((done, fail) => this.#waiting.set(id, [done, fail]));
    }

    // Runs a function in the page. Its arguments and its result pass as JSON.
    async run(fn, ...args) {
        const expression = `(${fn})(...${JSON.stringify(args)})`;
        const { result, exceptionDetails } = await this.send('Runtime.evaluate', { expression, returnByValue: true, awaitPromise: true });
        if (exceptionDetails !== undefined)
            throw new Error(exceptionDetails.exception?.description ?? exceptionDetails.text);
        return result.value;
    }

    visit = (url) => this.send('Page.navigate', { url });
    resize = (width, height) => this.send('Emulation.setDeviceMetricsOverride', { width, height, deviceScaleFactor: 1, mobile: false });

    // Returns the whole page as a PNG.
    async screenshot() {
        const [width, height] = await this.run(() => [innerWidth, document.documentElement.scrollHeight]);
        const { data } = await this.send('Page.captureScreenshot', { captureBeyondViewport: true, clip: { x: 0, y: 0, width, height, scale: 1 } });
        return Buffer.from(data, 'base64');
    }

    async close() {
        if (this.child.exitCode === null)
            process.kill(-this.child.pid, 'SIGKILL');
        await this.ended;
        rmSync(this.folder, { recursive: true, force: true, maxRetries: 10 });
    }
}
