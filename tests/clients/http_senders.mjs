// http_senders.mjs: nginx, HAProxy and Alertmanager with the configurations of docs/http.md.
import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { until } from './cluster.mjs';
import { freePort, load, next, Peer, runAll, skip, sleep } from './peer.mjs';
import { expectWarnings, PLAIN_WEBSOCKET, PLAINTEXT } from './warnings.mjs';

const { jetstreamManager } = load('@nats-io/jetstream');
const SENDERS = 8;
const env = { ...process.env, PATH: `${process.env.PATH}:/usr/sbin` };
const directory = mkdtempSync(join(tmpdir(), 'http-senders-'));
process.on('exit', () => rmSync(directory, { recursive: true }));
for (const program of ['nginx', 'haproxy', 'prometheus-alertmanager']) {
    if (spawnSync('which', [program], { env }).status !== 0)
        skip(`${program} is not installed`);
}

// Saves a file of the guide with other ports, and returns its path.
function fromGuide(name, ports, wrap = (text) => text) {
    const [, text] = new RegExp(`<!-- file: ${name} -->\n\`\`\`\\w+\n(.*?)\`\`\``, 's').exec(readFileSync('docs/http.md', 'utf8'));
    writeFileSync(join(directory, name), wrap(text.replace(/\b808\d\b/g, (port) => ports[port])));
    return join(directory, name);
}

function run(program, ...args) {
    const child = spawn(program, args, { env, stdio: ['ignore', 'ignore', 'ignore'] });
    Peer.alive.add(child);
    return child;
}

const proxies = {
    nginx(ports) {
        const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path ${directory}/${kind};`).join(' ');
        return run('nginx', '-e', 'stderr', '-c', fromGuide('nginx.conf', ports,
            (text) => `daemon off; master_process off; pid ${directory}/pid; events {} http { access_log off; ${paths} ${text} }`));
    },
    haproxy: (ports) => run('haproxy', '-db', '-n', '200', '-f', fromGuide('haproxy.cfg', ports)),
};

async function startCluster(ports) {
    const routes = [await freePort(), await freePort(), await freePort()], peers = [];
    for (const [i, route] of routes.entries()) {
        const monitor = await freePort();
        peers.push(Object.assign(await Peer.start(`server_name: s${i}, http: "127.0.0.1:${monitor}", jetstream {}
            lame_duck_grace_period: "3s", lame_duck_duration: "30s"
            cluster { name: C, listen: "127.0.0.1:${route}", routes: ${JSON.stringify(routes.map((r) => `nats://127.0.0.1:${r}`))} }
            websocket { listen: "127.0.0.1:${ports[8083 + i]}", no_tls: true, http_publish: true }`), { monitor }));
    }
    return peers;
}

const awaitHealth = (peer) => until('the server is healthy', async () => (await fetch(`http://127.0.0.1:${peer.monitor}/healthz`)).ok, 60000);

async function manage(peer, action) {
    const nc = await peer.connect();
    return action(await jetstreamManager(nc)).finally(() => nc.close());
}

async function restartBehind(proxy) {
    const ports = {};
    for (const port of [8080, 8083, 8084, 8085])
        ports[port] = await freePort();
    const peers = await startCluster(ports);
    await Promise.all(peers.map(awaitHealth));
    await manage(peers[0], (jsm) => jsm.streams.add({ name: 'HOOKS', subjects: ['hooks.>'], num_replicas: 3 }));
    proxies[proxy](ports);
    const post = (body) => fetch(`http://127.0.0.1:${ports[8080]}/hooks.a`, { method: 'POST', body });
    await until('the proxy listens', async () => (await fetch(`http://127.0.0.1:${ports[8080]}/`)).status === 405);
    let sent = 0, ends = false;
    const failures = [];
    const senders = Array.from({ length: SENDERS }, async () => {
        for (; !ends; await sleep(5)) {
            const response = await post(`${sent++}`), text = await response.text();
            if (response.status !== 200)
                failures.push(`${new Date().toISOString()} ${response.status} ${text}`);
        }
    });
    try {
        for (const peer of peers) {
            await sleep(11000); // nginx avoids a server for ten seconds after a refusal.
            assert.equal(await peer.stop('SIGUSR2'), 0);
            await peer.restart();
            await awaitHealth(peer);
        }
        await sleep(1000);
    } finally {
        ends = true;
        await Promise.all(senders);
    }
    console.log(`${sent} events through ${proxy}, ${failures.length} failures`);
    assert.deepEqual(failures, []);
    assert.equal((await manage(peers[0], (jsm) => jsm.streams.info('HOOKS'))).state.messages, sent);
    await Promise.all(peers.map((peer) => peer.close()));
}

expectWarnings({ '*': [PLAIN_WEBSOCKET, PLAINTEXT] });
await runAll({
    'a sender that never retries loses nothing behind nginx': () => restartBehind('nginx'),
    'a sender that never retries loses nothing behind HAProxy': () => restartBehind('haproxy'),

    async 'Alertmanager delivers an alert'() {
        const [hook, api] = [await freePort(), await freePort()];
        const peer = await Peer.start(`jetstream {}\nwebsocket { listen: "127.0.0.1:${hook}", no_tls: true, http_publish: true }
            authorization { user: alerts, password: t3ken }`);
        const nc = await peer.connect({ user: 'alerts', pass: 't3ken' });
        const jsm = await jetstreamManager(nc), alerts = nc.subscribe('hooks.alerts');
        await jsm.streams.add({ name: 'HOOKS', subjects: ['hooks.>'] });
        run('prometheus-alertmanager', `--config.file=${fromGuide('alertmanager.yml', { 8084: hook })}`, `--storage.path=${directory}/alerts`,
            `--web.listen-address=127.0.0.1:${api}`, '--cluster.listen-address=');
        await until('Alertmanager takes the alert', async () => (await fetch(`http://127.0.0.1:${api}/api/v2/alerts`,
            { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: '[{"labels":{"alertname":"DiskFull"}}]' })).ok);
        assert.equal((await next(alerts, 60000)).json().commonLabels.alertname, 'DiskFull'); // It waits for 30 seconds.
        await until('the stream has it', async () => (await jsm.streams.info('HOOKS')).state.messages === 1);
        await nc.close();
        return peer;
    },
}, 300000);
