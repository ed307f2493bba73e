// monitoring.mjs: /clusterz while servers fail, the password of the monitoring port, and the shipped alert rules and Grafana
// dashboard on the metrics of real servers. NATS_SERVER names the Go server; promtool is on the path or in build/peer.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { ACCOUNTS, addConsumer, addExamples, addStream, api, closeCluster, eventually, HOSTILE, jetstreamOn, problemsOf, startCluster, startMonitored, store } from './monitored.mjs';
import { freePort, load, nats, Peer, runAll, skip } from './peer.mjs';
import { accountToken, creds, FREE, LIMITS, sign } from './tokens.mjs';
import { expectWarnings, PLAINTEXT } from './warnings.mjs';

const nkeys = load('@nats-io/nkeys');
const go = process.env.NATS_SERVER ?? 'build/peer/nats-server';
const promtool = ['promtool', resolve('build/peer/promtool')].find((name) => !spawnSync(name, ['--version']).error);
if (promtool === undefined || !existsSync(go))
    skip('no promtool or no Go server here, run tests/prepare.sh');

const RULES = resolve('deploy/monitoring/alerts.yml');
const APP = { user: 'app', pass: 'p' };
const BCRYPT = '$2b$04$857CMIVr0kTgxEWLjMX2kOElnv1dFIrNWt.OB0yIPTI3ydHGEdXHe'; // of "hashed secret"

const byName = (rows) => Object.fromEntries(rows.map((row) => [row.name, row]));
const states = (rows) => Object.fromEntries(rows.map((row) => [row.name, row.state]));
const rowsOf = async (peer, list, more) => (await peer.get('/clusterz', { list, ...more })).rows;

async function reload(peer, from, to) {
    const reloads = () => peer.output.split('Reloaded server configuration').length;
    const before = reloads();
    writeFileSync(peer.config, readFileSync(peer.config, 'utf8').replace(from, () => to));
    peer.child.kill('SIGHUP');
    await eventually('the reload', async () => assert(reloads() > before, peer.output));
}

// ---- PromQL on real metrics ----

function runPromtool(...args) {
    const { status, stdout, stderr } = spawnSync(promtool, args, { encoding: 'utf8' });
    assert.equal(status, 0, stdout + stderr);
}

// Scrapes the servers, and lets promtool check that each query has a result when that state has lasted for six minutes.
async function assertResults(peers, queries) {
    const input = [];
    for (const [i, peer] of peers.entries()) {
        const target = `job="nats",instance="s${i}"`;
        const up = peer.child.signalCode === null;
        input.push({ series: `up{${target}}`, values: up ? '1x6' : '1 0x5' });
        peer.metrics = up ? await peer.get('/metrics') : peer.metrics;
        for (const [, name, labels, value] of peer.metrics.matchAll(/^(\w+)\{(.*)\} (\S+)$/gm))
            input.push({ series: `${name}{${target},${labels}}`, values: up ? `${value}+0x6` : `${value} stale` });
    }
    const checks = queries.map((query) => ({ expr: `count(${query}) > bool 0`, eval_time: '6m', exp_samples: [{ labels: '{}', value: 1 }] }));
    const file = join(peers[0].folder, 'queries.yml');
    writeFileSync(file, JSON.stringify({ rule_files: [RULES], tests: [{ interval: '1m', input_series: input, promql_expr_test: checks }] }));
    runPromtool('test', 'rules', file);
}

const firing = (alert, labels = '') => `ALERTS{alertname="${alert}",alertstate="firing",${labels}}`;

function grafanaQueries() {
    const { panels, templating } = JSON.parse(readFileSync('deploy/monitoring/grafana.json', 'utf8'));
    const variables = templating.list.filter((v) => v.type === 'query').map((v) => v.query.replace(/^label_values\((.*), (\w+)\)$/,
        (_, series, label) => `label_replace(${series}, "found", "yes", "${label}", ".+") and on (found) label_replace(vector(1), "found", "yes", "", "")`));
    return [...variables, ...panels.flatMap((p) => p.targets ?? []).map((t) => t.expr)]
        .map((query) => query.replaceAll('$__rate_interval', '5m').replace(/\$[a-z]+/g, '.*'));
}

// ---- tests ----

const tests = {
    async 'the alert rules pass their unit tests, and each has one'() {
        runPromtool('check', 'rules', RULES);
        runPromtool('test', 'rules', 'tests/programs/alerts_test.yml');
        const tested = readFileSync('tests/programs/alerts_test.yml', 'utf8');
        const rules = [...readFileSync(RULES, 'utf8').matchAll(/- alert: (\w+)\n +expr: (.*)[^]*?problem: (\w+)\}/g)];
        const cases = [];
        for (const [, alert, expression, problem] of rules) {
            const metric = /gnatsd_problem(s|_item)/.exec(expression)?.[0];
            const check = (at, value) => ({ expr: `count(${firing(alert, `problem="${problem}"`)}) or vector(0)`, eval_time: at, exp_samples: [{ labels: '{}', value }] });
            if (metric === undefined)
                assert(tested.includes(`problem: ${problem},`), `${alert} has no test`);
            else
                cases.push({ interval: '1m', input_series: [{ series: `${metric}{problem="${problem}"}`, values: '0 1x16 0' }],
                    promql_expr_test: [check('0m', 0), check('17m', 1), check('18m', 0)] });
        }
        assert(cases.length > 40);
        const file = join(mkdtempSync(join(tmpdir(), 'alerts-')), 'cases.yml');
        writeFileSync(file, JSON.stringify({ rule_files: [RULES], tests: cases }));
        runPromtool('test', 'rules', file);
        rmSync(dirname(file), { recursive: true });
    },

    async 'a cluster loses one server, then its quorum'() {
        const peers = await startCluster((i) => jetstreamOn(i) + ACCOUNTS);
        const nc = await peers[0].connect(APP);
        await addExamples(nc, nats.headers);
        // The consumers of the copies live on the origin's leader, which is the second server to die.
        await eventually('s1 leads', async () => {
            const { leader } = (await api(nc, 'STREAM.INFO.ORDERS')).cluster;
            if (leader !== 's1')
                await api(nc, 'STREAM.LEADER.STEPDOWN.ORDERS', { placement: { preferred: 's1' } });
            assert.equal(leader, 's1');
        });
        await addStream(nc, { name: 'COPY', mirror: { name: 'ORDERS' }, placement: { tags: ['s0'] } });
        await addStream(nc, { name: HOSTILE, sources: [{ name: 'ORDERS' }], placement: { tags: ['s0'] } });
        await addConsumer(nc, 'ORDERS', 'keyed', { metadata: { 'midge.order_by': 'subject', 'midge.dead_letter': 'solo' } });
        await nc.close();

        for (const peer of peers) { // each shows the same, whoever leads
            await eventually('a whole cluster', async () => {
                const z = await peer.get('/clusterz', { list: 'streams' });
                assert.deepEqual(problemsOf(z), []);
                assert.deepEqual(states(z.servers), { s0: 'ok', s1: 'ok', s2: 'ok' });
                assert(z.servers.every((s) => s.cert_seconds_left > 0 && s.disk_size > 0 && s.max_storage === 2 ** 30));
                assert.deepEqual(states(z.rows), { ORDERS: 'ok', SOLO: 'ok', COPY: 'ok', [HOSTILE]: 'ok' });
                const { ORDERS } = byName(z.rows);
                assert.deepEqual(ORDERS.replicas, ['s0', 's1', 's2'].map((name) => ({ name, current: true, lag: 0 })));
                assert.deepEqual([ORDERS.messages, ORDERS.max_bytes, ORDERS.pending, ORDERS.config], [40, 2 ** 20, 40, undefined]);
                const { billing, keyed } = byName(await rowsOf(peer, 'consumers'));
                assert.deepEqual([billing.pending, billing.ack_pending, billing.blocked_keys], [30, 10, undefined]);
                assert.deepEqual([keyed.blocked_keys >= 0, keyed.dead_letters_stored], [true, 0]);
                const [account] = await rowsOf(peer, 'accounts');
                assert.equal(account.storage, z.rows.reduce((sum, s) => sum + s.bytes * s.replicas.length, 0));
                assert.equal(account.max_storage, 100 * 2 ** 20);
            });
        }
        const quiet = 'absent(ALERTS{alertstate="firing",alertname!~"MidgeDisk.*"})';
        await eventually('every panel has data', () => assertResults(peers, [...grafanaQueries(), quiet]));
        const page = peers.map((p) => p.metrics).join('');
        assert.match(page, /consumer_desc="a \\"quoted\\"\\né{122}"\}/);
        for (const name of new Set(readFileSync(RULES, 'utf8').match(/(?<!"|problem: )\b(gnatsd|jetstream)_\w+/g)))
            assert(page.includes(`\n${name}{`) || name === 'gnatsd_problem_item', `no series ${name}`); // That one needs a problem.

        await peers[2].stop('SIGKILL');
        await eventually('a dead server', async () => {
            const z = await peers[0].get('/clusterz', { list: 'streams' });
            assert.deepEqual(states(z.servers), { s0: 'ok', s1: 'ok', s2: 'offline' });
            assert.deepEqual(z.rows.slice(0, 2).map((s) => [s.name, s.state]), [['SOLO', 'offline'], ['ORDERS', 'degraded']]);
            assert.deepEqual(problemsOf(z).map((p) => `${p.name} ${p.server ?? p.list}`),
                ['server_offline s2', 'stream_offline streams', 'consumer_offline consumers', 'stream_degraded streams', 'consumer_degraded consumers']);
        });
        await eventually('its alerts', () => assertResults(peers,
            [firing('MidgeServerDown', 'instance="s2"'), firing('MidgeClusterMemberOffline', 'replica="s2"'), `absent(${firing('MidgeQuorumLost')})`]));

        await peers[1].stop('SIGKILL');
        await eventually('no quorum', async () => {
            const z = await peers[0].get('/clusterz', { list: 'streams' });
            assert.deepEqual(z.meta, { size: 3, quorum: 2, online: 1 });
            assert.equal(z.problems[0].name, 'no_quorum');
            assert.deepEqual(states(z.rows), { ORDERS: 'no_leader', SOLO: 'offline', COPY: 'not_copying', [HOSTILE]: 'not_copying' });
            assert.match(await peers[0].get('/metrics'), /^jetstream_server_leaderless_streams\{.*\} 1$/m);
        });
        await eventually('its alerts', () => assertResults(peers, ['MidgeQuorumLost', 'MidgeStreamsWithoutLeader', 'MidgeServerUnhealthy'].map((a) => firing(a))));
        return closeCluster(peers);
    },

    async 'Go servers in operator mode are shown, also one that hangs'() {
        const [operator, system, account, user] = [nkeys.createOperator(), nkeys.createAccount(), nkeys.createAccount(), nkeys.createUser()];
        const limits = { ...LIMITS, conn: 77, disk_storage: 50e6, mem_storage: -1, streams: -1, consumer: -1 };
        const token = sign(operator, { sub: account.getPublicKey(), name: `<b>${HOSTILE}`, nats: { limits, type: 'account', version: 2 } });
        const config = `operator: ${sign(operator, { sub: operator.getPublicKey(), nats: { type: 'operator', version: 2 } })}
            system_account: ${system.getPublicKey()}\nresolver: MEMORY
            resolver_preload { ${system.getPublicKey()}: ${accountToken(operator, system)}, ${account.getPublicKey()}: ${token} }\n`;
        const leafPort = await freePort();
        const peers = await startCluster((i) => jetstreamOn(i) + config + (i ? '' : `leafnodes { listen: "127.0.0.1:${leafPort}" }`), [undefined, go, go]);
        const jwt = sign(account, { sub: user.getPublicKey(), nats: { ...FREE, tags: ['edge'] } });
        const nc = await peers[0].connect({ authenticator: creds(user, jwt) });
        await addExamples(nc, nats.headers);
        await nc.close();
        await eventually('the Go servers', async () => {
            const z = await peers[0].get('/clusterz', { list: 'consumers' });
            assert.deepEqual(problemsOf(z), []);
            assert.deepEqual(z.servers.map((s) => [s.state, 'midge_version' in s]), [['ok', true], ['ok', false], ['ok', false]]);
            assert.deepEqual(z.rows.map((c) => [c.name, c.state, c.pending, c.account_name]),
                [['billing', 'ok', 30, `<b>${HOSTILE}`], ['reader', 'ok', 0, `<b>${HOSTILE}`]]);
            const [solo] = await rowsOf(peers[0], 'streams', { acc: account.getPublicKey(), stream: 'SOLO' });
            assert.deepEqual([solo.leader, solo.messages, solo.config.subjects], ['s2', 0, ['solo']]);
        });

        const file = join(peers[0].folder, 'leaf.creds');
        writeFileSync(file, `-----BEGIN NATS USER JWT-----\n${jwt}\n------END NATS USER JWT------\n\n` +
            `-----BEGIN USER NKEY SEED-----\n${Buffer.from(user.getSeed())}\n------END USER NKEY SEED------\n`);
        const leaf = await Peer.start(`server_name: shop\nleafnodes { remotes: [{ url: "nats://127.0.0.1:${leafPort}", credentials: "${file}" }] }`);
        await eventually('the leaf node', async () => {
            const { connections } = await peers[0].get('/connz', { auth: 1, acc: account.getPublicKey() });
            assert.deepEqual(connections.map((c) => [c.kind, c.tags]), [['Leafnode', ['edge']]]);
            const metrics = await peers[0].get('/metrics');
            assert.match(metrics, /^gnatsd_leafz_info\{.*,name="shop"\} 1$/m);
            assert.match(metrics, /^gnatsd_accountz_limit_conn\{.*\} 77$/m);
        });
        await leaf.close();

        peers[2].child.kill('SIGSTOP');
        await eventually('a server that hangs', async () => {
            const z = await peers[0].get('/clusterz', { list: 'streams', stream: 'SOLO' });
            assert.deepEqual([z.servers[0].name, z.servers[2].state, z.rows[0].state], ['s0', 'no_reply', 'unknown']);
        });
        await peers[2].stop('SIGKILL');

        const subjects = async () => (await peers[0].get('/routez', { subs: 1 })).routes.flatMap((r) => r.subscriptions_list ?? []);
        assert.notDeepEqual(await subjects(), []);
        await reload(peers[0], 'server_name', 'http_local_only: true\nserver_name');
        assert.deepEqual(await subjects(), []);
        assert.deepEqual(await rowsOf(peers[0], 'streams', { stream: 'SOLO' }), []); // not even from the last survey
        await eventually('only this server', async () => {
            const z = await peers[0].get('/clusterz', { list: 'streams' });
            assert.deepEqual([z.rows.map((s) => s.name), z.servers[1].state, z.servers[1].mem], [['ORDERS'], 'unknown', undefined]);
        });
        return closeCluster(peers);
    },

    async 'an account whose JWT grants no storage any more is a problem, and fails no probe'() {
        const [operator, system, account, user] = [nkeys.createOperator(), nkeys.createAccount(), nkeys.createAccount(), nkeys.createUser()];
        const token = (disk) => sign(operator, { sub: account.getPublicKey(), nats: { limits: { ...LIMITS, disk_storage: disk, streams: -1, consumer: -1 }, type: 'account', version: 2 } });
        const [granting, withdrawn] = [token(50e6), token(0)];
        const peer = await startMonitored(`jetstream: enabled\noperator: ${sign(operator, { sub: operator.getPublicKey(), nats: { type: 'operator', version: 2 } })}
            system_account: ${system.getPublicKey()}\nresolver: MEMORY
            resolver_preload { ${system.getPublicKey()}: ${accountToken(operator, system)}, ${account.getPublicKey()}: ${granting} }\n`);
        const nc = await peer.connect({ authenticator: creds(user, sign(account, { sub: user.getPublicKey(), nats: FREE })) });
        await addStream(nc, { name: 'S' });
        await nc.close();
        await reload(peer, granting, withdrawn);
        await eventually('the problem', async () => {
            assert.deepEqual(problemsOf(await peer.get('/clusterz')).map((p) => p.name), ['account_withdrawn']);
            assert.match(await peer.get('/metrics'), /^gnatsd_healthz_status\{.*\} 0$/m);
        });
        await reload(peer, withdrawn, granting);
        await eventually('its end', async () => assert.deepEqual(problemsOf(await peer.get('/clusterz')), []));
        return peer;
    },

    async 'a cluster without JetStream misses a server'() {
        const peers = await startCluster('', [undefined, undefined]);
        const expect = (s1) => eventually(s1, async () => assert.deepEqual(states((await peers[0].get('/clusterz')).servers), { s0: 'ok', s1 }));
        await expect('ok');
        await peers[1].stop('SIGKILL');
        await expect('offline');
        await peers[1].restart();
        await expect('ok');
        return closeCluster(peers);
    },

    async 'an open port hides a server that has a password'() {
        const peers = await startCluster('', [undefined, undefined]);
        const expect = (s1) => eventually(s1, async () => assert.deepEqual(states((await peers[0].get('/clusterz')).servers), { s0: 'ok', s1 }));
        await reload(peers[1], 'server_name', 'http_user: ops, http_password: secret\nserver_name');
        await expect('unknown');
        await reload(peers[1], /http_user.*/, '');
        await reload(peers[0], 'server_name', 'server_name');
        await expect('ok');
        return closeCluster(peers);
    },

    async 'gateway connections have series'() {
        const ports = { a: await freePort(), b: await freePort() };
        const remotes = JSON.stringify(Object.entries(ports).map(([name, port]) => ({ name, url: `nats://127.0.0.1:${port}` })));
        const peers = [];
        for (const [name, port] of Object.entries(ports))
            peers.push(await startMonitored(`gateway { name: ${name}, listen: "127.0.0.1:${port}", gateways: ${remotes} }`));
        await eventually('both directions', async () => {
            const metrics = await peers[0].get('/metrics');
            assert.match(metrics, /^gnatsd_gatewayz_outbound_gateway_configured\{.*,gateway_name="a",cid="\d+",remote_gateway_name="b"\} 1$/m);
            assert.match(metrics, /^gnatsd_gatewayz_inbound_gateway_conn_start_time_seconds\{.*remote_gateway_name="b"\} \d{10}$/m);
        });
        return closeCluster(peers);
    },

    async 'lists are searched, sorted and paged'() {
        const peer = await startMonitored('jetstream {}');
        const nc = await peer.connect();
        await addStream(nc, { name: 'Q', subjects: ['q'], storage: 'memory', max_msgs: 10, discard: 'new' });
        const names = Array.from({ length: 600 }, (_, i) => `c${String(i).padStart(3, '0')}`);
        await store(nc, nats.headers, 'q', 10);
        for (const name of names)
            await addConsumer(nc, 'Q', name, { deliver_policy: name === 'c333' ? 'all' : 'new' });
        await nc.close();
        const page = async (query) => (await rowsOf(peer, 'consumers', query)).map((c) => c.name);
        await eventually('the pages', async () => {
            assert.deepEqual(await page({ limit: 1e9 }), names.slice(0, 500));
            assert.deepEqual(await page({ offset: 590 }), names.slice(590));
            assert.deepEqual(await page({ offset: '18446744073709551615' }), []);
            assert.deepEqual(await page({ search: 'C59' }), names.slice(590));
            assert.deepEqual(await page({ sort: 'pending', limit: 2 }), ['c333', 'c000']);
            assert.deepEqual(problemsOf(await peer.get('/clusterz')).map((p) => p.text), ['1 stream is at or near its limit: Q.']);
        });
        for (const query of ['list=x', 'sort=x', 'state=x', 'offset=-1'])
            assert.equal((await fetch(`${peer.url}/clusterz?${query}`)).status, 400);
        assert.equal((await fetch(`${peer.url}/clusterz`)).headers.get('access-control-allow-origin'), null);
        return peer;
    },

    async 'the password guards everything but the probes, and a reload changes it'() {
        const profiling = await freePort();
        const peer = await startMonitored(`jetstream {}\nprof_port: ${profiling}\nhttp_user: ops\nhttp_password: "plain: secret"\n`);
        const basic = (login) => `Basic ${Buffer.from(login).toString('base64')}`;
        const get = async (path, authorization) => {
            const reply = await fetch(new URL(path, peer.url), { headers: authorization ? { authorization } : {} });
            return { status: reply.status, challenge: reply.headers.get('www-authenticate'), text: await reply.text() };
        };
        const status = async (login) => (await get('/varz', login && basic(login))).status;
        const paths = ['/', '/varz', '/metrics', '/clusterz', '/dashboard', '/debug/vars', '/nothing', '/healthz/', '/healthz?account=$G',
            '/healthz?%61ccount=$G', `http://127.0.0.1:${profiling}/debug/vars`];
        for (const path of paths)
            assert.deepEqual(await get(path), { status: 401, challenge: 'Basic realm="midge", charset="UTF-8"', text: '401 Unauthorized\n' }, path);
        for (const header of ['Basic', 'Basic !', 'Bearer x', basic('ops'), basic('ops:'), basic('op:splain: secret'), basic('x:plain: secret'), basic('x'.repeat(9000))])
            assert.equal((await get('/varz', header)).status, 401, header);
        await eventually('the probes', async () => {
            for (const path of ['/healthz', '/healthz?js-server-only=true', '/healthz?js-enabled-only=true'])
                assert.deepEqual(await get(path), { status: 200, challenge: null, text: '{"status":"ok"}' });
        });
        assert.equal((await get('/healthz?stream=S')).text, '{"status":"error"}');
        assert.match((await get('/healthz?stream=S', basic('ops:plain: secret'))).text, /must not be empty/);
        for (const path of paths.slice(0, 6).concat(paths.at(-1))) {
            const reply = await get(path, basic('ops:plain: secret'));
            assert(reply.status === 200 && !reply.text.includes('secret'), path);
        }

        await reload(peer, 'plain: secret', BCRYPT);
        const logins = ['ops:plain: secret', 'x:hashed secret', `ops:${BCRYPT}`, ...Array(8).fill('ops:hashed secret')];
        assert.deepEqual(await Promise.all(logins.map(status)), [401, 401, 401, ...Array(8).fill(200)]);
        const flood = await Promise.all(Array.from({ length: 100 }, (_, i) => status(i % 10 ? `ops:${i}` : 'ops:hashed secret')));
        assert(flood.every((s, i) => (i % 10 ? s === 401 || s === 503 : s === 200)), `${flood}`);
        await reload(peer, 'http_user: ops', 'http_user: other');
        assert.deepEqual([await status('ops:hashed secret'), await status('other:hashed secret')], [401, 200]);
        await reload(peer, /http_user.*\nhttp_password.*/, '');
        assert.equal(await status(), 200);
        await peer.logs(/Monitoring refused a request with a wrong user or password/);
        assert(!/secret|\$2b\$/.test(peer.output), peer.output);

        for (const [config, error] of [['http_user: a', /together/], ['http_user: a, http_password: ""', /1 to 256 bytes/],
            ['http_user: a, http_password: 4711', /must be a string/], ['http_user: "a:b", http_password: c', /colon/]]) {
            writeFileSync(peer.config, config);
            const { status: code, stderr } = spawnSync(peer.program, ['-t', '-c', peer.config], { encoding: 'utf8' });
            assert(code === 1 && error.test(stderr), `${config}: ${stderr}`);
        }
        return peer;
    },
};

const only = process.argv[2] ?? '';

expectWarnings({
    '*': [PLAINTEXT, /^Problem /, /^Healthcheck failed/],
    'Go servers in operator mode are shown, also one that hangs': [/is a Go server/],
    'the password guards everything but the probes, and a reload changes it': [
        /Monitoring refused a request with a wrong user or password/, /Healthcheck failed/],
});

await runAll(Object.fromEntries(Object.entries(tests).filter(([name]) => name.includes(only))), 280000);
