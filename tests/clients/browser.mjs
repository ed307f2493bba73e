// browser.mjs: midge as a page in Chromium sees it: @nats-io/nats-core and mqtt.js over WebSocket, compressed, from an
// allowed origin and from another one.
//
// Needs a Chromium without a window: the package chromium-headless-shell, or CHROMIUM names another.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join, normalize, resolve } from 'node:path';
import { chromium } from './chromium.mjs';
import { load, next, runAll, startThings, within } from './peer.mjs';
import { expectWarnings, PLAIN_WEBSOCKET } from './warnings.mjs';

load('mqtt');

// ---- the page ----

// Loads CommonJS packages as they lie under build/npm, and tells how `story` ended.
const page = (story) => `<!doctype html><script src="/mqtt/dist/mqtt.min.js"></script><script>
const main = { '@nats-io/nats-core': 'lib/mod.js', '@nats-io/nkeys': 'lib/mod.js', '@nats-io/nuid': 'lib/mod.js', tweetnacl: 'nacl-fast.js' };
const loaded = {};
function load(path) {
    if (loaded[path])
        return loaded[path].exports;
    const ask = new XMLHttpRequest();
    ask.open('GET', path, false);
    ask.send();
    if (ask.status !== 200)
        throw new Error('no ' + path);
    const module = (loaded[path] = { exports: {} });
    const near = (name) => load(name in main ? '/' + name + '/' + main[name] : new URL(name.replace(/(\\.js)?$/, '.js'), location.origin + path).pathname);
    new Function('module', 'exports', 'require', ask.responseText)(module, module.exports, near);
    return module.exports;
}
const tell = (text) => fetch('/end', { method: 'POST', body: text });
(${story})(load('/@nats-io/nats-core/lib/mod.js')).then(tell, (error) => tell('failed: ' + (error.stack || error)));
</script>`;

class Site {
    static async open() {
        const site = new Site();
        site.ended = new Promise((done) => (site.end = done));
        site.server = createServer((request, response) => site.answer(request, response)).listen(0, '127.0.0.1');
        await once(site.server, 'listening');
        site.origin = `http://127.0.0.1:${site.server.address().port}`;
        return site;
    }

    async answer(request, response) {
        if (request.url === '/') {
            response.setHeader('Content-Type', 'text/html').end(this.page);
        } else if (request.method === 'POST') {
            let text = '';
            for await (const bytes of request)
                text += bytes;
            response.end();
            this.end(text);
        } else {
            const file = join(resolve('build/npm/node_modules'), normalize(request.url));
            readFile(file).then((text) => response.end(text), () => response.writeHead(404).end());
        }
    }

    // The browser goes there; resolves with what the page says at its end.
    async visit(story, folder) {
        this.page = page(story);
        const flags = ['--headless', '--no-sandbox', '--disable-gpu', '--disable-dev-shm-usage', `--user-data-dir=${folder}/browser`];
        // Debian's program is a script that starts the browser: both are ended as a group.
        const child = spawn(chromium, [...flags, '--remote-debugging-port=0', this.origin], { stdio: 'ignore', detached: true });
        const gone = once(child, 'exit');
        try {
            return await within(Promise.race([this.ended, gone.then(() => 'the browser ended')]), 'the page', 60000);
        } finally {
            if (child.exitCode === null)
                process.kill(-child.pid, 'SIGKILL');
            await gone;
            this.server.closeAllConnections();
            this.server.close();
        }
    }
}

// ---- what the pages do ----

const both = (peer) => `async (nats) => {
    const nc = await nats.wsconnect({ servers: 'ws://${peer.websocket}' });
    const device = mqtt.connect('ws://${peer.websocket}/mqtt', { protocolVersion: ${peer.isMidge ? 5 : 4} });
    await new Promise((done, fail) => device.on('connect', done).on('error', fail));
    await device.subscribeAsync('to/device', { qos: 1 });
    const heard = new Promise((done) => device.on('message', (topic, text) => done(topic + ' ' + text)));
    const large = 'x'.repeat(100000);
    const answer = await nc.request('service', large, { timeout: 10000 });
    if (answer.string() !== large)
        throw new Error('the answer is another one');
    nc.publish('to.device', 'hello');
    const said = await heard;
    await device.publishAsync('from/device', said, { qos: 1 });
    await nc.drain();
    return 'done';
}`;

const tests = {
    async 'a page talks NATS and MQTT'() {
        const site = await Site.open();
        const peer = await startThings({ websocket: `compression: true, allowed_origins: ["${site.origin}"], ` });
        const nc = await peer.connect();
        nc.subscribe('service', { callback: (_, message) => message.respond(message.data) });
        const from = nc.subscribe('from.device');
        await nc.flush();
        assert.equal(await site.visit(both(peer), peer.folder), 'done');
        assert.equal((await next(from)).string(), 'to/device hello');
        await nc.close();
        return peer;
    },

    async 'a page of another origin is turned away'() {
        const site = await Site.open();
        const peer = await startThings({ websocket: 'allowed_origins: ["http://elsewhere:80"], ' });
        assert.match(await site.visit(both(peer), peer.folder), /^failed: /);
        await peer.logs(/origin not allowed/);
        return peer;
    },
};

expectWarnings({
    '*': [PLAIN_WEBSOCKET],
    'a page of another origin is turned away': [/websocket handshake error: origin not allowed: not in the allowed list/],
});

await runAll(tests);
