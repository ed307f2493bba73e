// full.mjs: the console with logins, behind TLS and a proxy, in another domain, through a rolling restart, and with large accounts.
//
// ONLY is a pattern for the names of the tests to run. The test of sizes prints its times, and checks only counted work.
/* global document, window */
import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { connect } from 'node:tls';
import { api, closeCluster, jetstreamOn, startCluster } from '../monitored.mjs';
import { Provider } from '../oidc_issuer.mjs';
import { certs, freePort, load, nats, Peer, runAll, sleep } from '../peer.mjs';
import { accountToken, FREE, keyPair, LIMITS, now, sign } from '../tokens.mjs';
import { deletions, JOBS } from './jobs.mjs';
import { Site, startConsole } from './site.mjs';
import { shell, soon, withUser } from './user.mjs';
import { expectWarnings, LOGIN_REFUSED, PLAINTEXT, PLAIN_ERASE, PLAIN_WEBSOCKET, VIOLATION } from '../warnings.mjs';

const { createUser } = load('@nats-io/nkeys');
const ADMIN = { env: { NATS_USER: 'admin', NATS_PASSWORD: 's3cret' }, nats: { user: 'admin', pass: 's3cret' }, mqtt: { username: 'admin', password: 's3cret' } };
// The permissions that the guide recommends for a reader, but for the request that lets the page hide its buttons.
const VIEWER = /user: viewer.*?(permissions \{.*?\})/s.exec(readFileSync('docs/operations.md', 'utf8'))[1].replace('"$SYS.REQ.USER.INFO",', '');

const seedOf = (pair) => new TextDecoder().decode(pair.getSeed());
const credentials = (pair, jwt) => `-----BEGIN NATS USER JWT-----\n${jwt}\n------END NATS USER JWT------\n\n` +
    `-----BEGIN USER NKEY SEED-----\n${seedOf(pair)}\n------END USER NKEY SEED------\n`;

// A reader sees what the jobs have left, and each change is refused with its subject.
async function readOnly(user, site) {
    const before = await site.ask('midge export; midge stream report');
    for (const [page, params, text] of [
        ['overview', {}, 'ORDERS'], ['streams', {}, 'ORDERS'], ['stream', { stream: 'ORDERS' }, 'apple'], ['stream', { stream: 'ORDERS', live: '1' }, 'apple'],
        ['stream', { stream: 'ORDERS', tab: 'subjects' }, 'returns.raw'], ['consumers', {}, 'billing'],
        ['consumer', { stream: 'ORDERS', consumer: 'billing' }, 'Message 58'], ['dead-letters', {}, 'again'], ['bucket', { bucket: 'settings' }, 'Orchard'],
        ['key', { bucket: 'settings', key: 'shop.currency' }, 'USD'], ['mqtt', {}, 'plant/hall'], ['store', { bucket: 'files' }, 'page.html']]) {
        await user.go(page, params);
        await user.sees(text, 'main');
        await user.lists('main .notice:not(.good, :has(code[title]))', []); // A slow run leaves consumers unread.
    }
    await user.click('Download', 'page.html');
    assert.match(`${await user.downloaded('page.html')}`, /^<script>/);
    await user.go('mqtt', { tab: 'sessions' });
    await user.lists('td[data-title=Queued]', ['1']);

    const order = ['stream', { stream: 'ORDERS' }], billing = ['consumer', { stream: 'ORDERS', consumer: 'billing' }], dead = ['dead-letters', {}];
    for (const [view, opener, values, verb, subject] of [
        [['streams', {}], 'New stream', { name: 'MINE' }, 'Create', '$JS.API.STREAM.CREATE.MINE'],
        [order, 'Edit', { description: 'mine' }, 'Save', '$JS.API.STREAM.UPDATE.ORDERS'],
        [order, 'Purge', { confirmation: 'ORDERS' }, 'Purge', '$JS.API.STREAM.PURGE.ORDERS'],
        [order, 'Delete', { confirmation: 'ORDERS' }, 'Delete', '$JS.API.STREAM.DELETE.ORDERS'],
        [order, 'Publish', { to: 'orders."é\\' }, 'Send', 'orders."é\\'],
        [['stream', { stream: 'ORDERS', tab: 'consumers' }], 'New consumer', { name: 'mine' }, 'Create', '$JS.API.CONSUMER.CREATE.ORDERS.mine'],
        [billing, 'Pause', {}, 'Pause', '$JS.API.CONSUMER.PAUSE.ORDERS.billing'],
        [billing, 'Reset', { confirmation: 'billing' }, 'Reset', '$JS.API.CONSUMER.RESET.ORDERS.billing'],
        [billing, 'Delete', { confirmation: 'billing' }, 'Delete', '$JS.API.CONSUMER.DELETE.ORDERS.billing'],
        [dead, 'Redrive', {}, 'Redrive', '$JS.API.CONSUMER.REDRIVE.JOBS.workers'],
        [dead, 'Discard', {}, 'Discard', '$JS.API.CONSUMER.MSG.NEXT.JOBS.workers'],
        [dead, 'Release', { confirmation: 'workers' }, 'Release', '$JS.API.CONSUMER.RELEASE.JOBS.workers'],
        [['key', { bucket: 'settings', key: 'shop.name' }], 'Edit', { value: 'mine' }, 'Save', '$KV.settings.shop.name'],
        [['store', { bucket: 'files' }], 'Upload', { file: { name: 'mine', bytes: 'x' } }, 'Upload', '$O.files.C.']]) {
        await user.go(...view);
        await user.click(opener);
        await user.fill(values);
        await user.click(verb);
        await user.sees(`You may not publish to ${subject}`, 'dialog');
    }
    await user.inspect('refused');
    await user.go('publish', { subject: 'news.>' });
    await user.fill({ to: 'news.x' });
    await user.click('Send');
    await user.sees(/You may not publish to news\.x.*You may not subscribe to news\.>/s);
    assert.equal(await site.ask('midge export; midge stream report'), before);
}

async function passwordsAndPermissions(user) {
    const pair = createUser();
    const peer = await startConsole(`authorization { users: [{ user: admin, password: s3cret }, { user: viewer, password: p, ${VIEWER} }, { nkey: ${pair.getPublicKey()} }
        { user: narrow, password: p, permissions { subscribe: "_narrow.>", publish: ["$JS.API.STREAM.INFO.KV_settings", "$JS.API.DIRECT.GET.KV_settings"] } }] }`, ['--mqtt', '-1']);
    const site = await Site.open([peer], ADMIN);

    // By keyboard alone, with a wrong password first. The address of the view survives the sign-in.
    await user.visit(`${peer.console}#buckets`);
    await user.sees('Sign in', 'h1');
    await user.inspect('sign-in');
    const type = (text) => user.tab.send('Input.insertText', { text });
    await type('admin');
    await user.press('Tab');
    await type('s3cre');
    await user.press('Enter');
    await user.sees('refused these credentials');
    await type('t');
    await user.press('Enter');
    await user.sees('No buckets yet');
    await user.press('/');
    await type('abc');
    await user.sees('No bucket has "abc"');
    await user.press('Tab');
    await user.press('Enter');
    await user.sees('New bucket', 'dialog');
    await user.press('Escape');
    await user.lists('dialog', []);
    assert.doesNotMatch(await user.tab.run(() => JSON.stringify([window.localStorage, window.sessionStorage, document.cookie, document.URL])), /s3cret/);

    for (const job of JOBS)
        await job(user, site);
    await user.click('Sign out');
    await user.sees('Sign in', 'h1');
    await user.signIn(peer.console, { user: 'viewer', password: 'p' });
    await readOnly(user, site);
    await user.signIn(peer.console, { credentials: { name: 'user.nk', bytes: seedOf(pair) } }, 'Credentials file');
    await user.sees('ORDERS', 'tbody');

    await user.visit(`${peer.console}#buckets`);
    await user.fill({ user: 'narrow', password: 'p' });
    await user.click('Sign in');
    await user.sees(/You may not subscribe to _INBOX\..*inbox prefix/);
    await user.fill({ inbox: '_narrow' });
    await user.click('Sign in');
    await user.sees('You may not publish to $JS.API.STREAM.NAMES');
    await user.fill({ search: 'settings' });
    await user.inspect('no-permission');
    await user.click('settings');
    await user.lists('td:first-child', ['shop.currency', 'shop.name']);

    // A reload that removes the user ends the session.
    writeFileSync(peer.config, readFileSync(peer.config, 'utf8').replace('user: narrow', 'user: other'));
    peer.child.kill('SIGHUP');
    await user.sees('The server has ended your session');
    await site.close();
    return peer;
}

async function operatorMode(user) {
    const [operator, system, account] = ['O', 'A', 'A'].map(keyPair), pair = createUser();
    const jwtOf = (name, more = {}, claims = {}) => sign(account, { sub: pair.getPublicKey(), name, ...claims, nats: { ...FREE, ...more } });
    const peer = await startConsole(`operator: ${sign(operator, { sub: operator.getPublicKey(), nats: { type: 'operator', version: 2 } })}
        system_account: ${system.getPublicKey()}\nresolver: MEMORY\nresolver_preload { ${system.getPublicKey()}: ${accountToken(operator, system)}
        ${account.getPublicKey()}: ${accountToken(operator, account, { limits: { ...LIMITS, disk_storage: -1, mem_storage: -1, streams: -1, consumer: -1 } })} }`, ['--mqtt', '-1']);
    const file = credentials(pair, jwtOf('ada'));
    const site = await Site.open([peer], {
        env: { NATS_CREDS: join(peer.folder, 'ada.creds') }, nats: { authenticator: nats.credsAuthenticator(Buffer.from(file)) },
        mqtt: { username: 'device', password: jwtOf('device', { bearer_token: true }) },
    });
    site.put('ada.creds', file);
    const signIn = (bytes) => user.signIn(peer.console, { credentials: { name: 'user.creds', bytes } }, 'Credentials file');
    await signIn(file);
    await user.sees('ada', 'header');
    for (const job of JOBS)
        await job(user, site);

    // The seed signs the new nonce of a reconnect.
    await peer.stop();
    await user.sees('reconnecting', 'header');
    await user.inspect('reconnecting');
    await peer.restart();
    await user.sees('connected', 'header');
    await site.ask('midge health --wait 60s');

    await signIn(credentials(pair, jwtOf('viewer', { sub: { allow: ['_INBOX.>'] }, pub: { allow: VIEWER.match(/\$(JS|MQTT)[^"]+/g) } })));
    await readOnly(user, site);
    await signIn(credentials(pair, jwtOf('guest', {}, { exp: now() + 15 })));
    await user.sees('The server has ended your session: User Authentication Expired');
    await user.click('Credentials file');
    await user.fill({ credentials: { name: 'notes.txt', bytes: 'milk' } });
    await user.click('Sign in');
    await user.sees('neither a user\'s JWT nor');
    await site.close();
    return peer;
}

// It is wider than a phone's screen, like the text that stands for an unknown name after a restart.
const LONG_NAME = 'production-messaging-eu-central-1-availability-zone-a-node-';

// One server after the other restarts between the jobs, the console's own included. The page is never loaded again.
async function rollingRestart(user) {
    const ports = [await freePort(), await freePort(), await freePort()];
    const peers = await startCluster((i) => `${jetstreamOn(i)}authorization { user: admin, password: s3cret }\nmqtt { listen: "127.0.0.1:-1" }
        websocket { listen: "127.0.0.1:${ports[i]}", no_tls: true, same_origin: true, console: true }`, undefined, LONG_NAME);
    const healthy = () => Promise.all(peers.map((peer) => shell(peer, `midge health --wait 90s ${peer.url}`)));
    await healthy();
    const site = Object.assign(await Site.open([peers[0]], ADMIN), { replicas: 3 });
    await user.signIn(`http://127.0.0.1:${ports[0]}/`, { user: 'admin', password: 's3cret' });
    for (const [i, job] of [...JOBS, deletions].entries()) {
        await job(user, site);
        const peer = peers[i % 3];
        await user.go('stream', { stream: 'ORDERS', live: '1' });
        await user.sees('apple', '.messages');
        await peer.stop();
        if (peer === peers[0]) {
            await user.sees('reconnecting', 'header');
        } else {
            await soon('a leader', () => site.run(`midge pub -Jq returns.${i} during -H Nats-Msg-Id:${i}`));
            await user.sees(`returns.${i}`, '.messages');
            await user.expand(`returns.${i}`);
            await user.click('Delete message');
            await user.commit('Delete', 'was deleted', 'ORDERS');
        }
        await peer.restart();
        await healthy();
        await user.sees('connected', 'header');
        await user.lists('.stale, main .notice', []);
    }
    await user.click('Streams');
    await user.inspect('streams-cluster');
    await site.close();
    return closeCluster(peers);
}

async function tlsProxyAndDashboard(user) {
    const [port, monitor] = [await freePort(), await freePort()];
    const secure = await Peer.start(`jetstream { domain: hub }\nauthorization { token: s3cret }\nhttp: "127.0.0.1:${monitor}"
        websocket { listen: "127.0.0.1:${port}", allowed_origins: ["https://shop.example"], console: true
        tls { cert_file: "${certs}/web.pem", key_file: "${certs}/web-key.pem" } }`);
    const run = (line) => shell(secure, line, { NATS_TOKEN: 's3cret' });
    await run('midge health --wait 60s && midge stream add FULL --max-msgs 1 --discard new && midge pub -J FULL x && midge kv add settings');
    await user.visit(`http://127.0.0.1:${monitor}/dashboard#streams`);
    await user.sees('Open in the console', '#banner');
    await user.click('FULL');
    await user.sees('Open in the console', '#view');
    const address = await user.tab.run(() => document.querySelector('#view .heading > a').href);
    assert.equal(address, `https://127.0.0.1:${port}/#stream?stream=FULL`);
    await user.signIn(address, { token: 's3cret', domain: 'hub' }, 'Token');
    await user.lists('.seq', ['1']);
    await user.go('bucket', { bucket: 'settings' });
    await user.click('New key');
    await user.fill({ key: 'a', value: 'b' });
    assert.equal(await user.commit('Save', 'revision 1'), 'midge kv create settings a b --js-domain hub');
    await secure.close();

    // The proxy has the console under /nats/, and gives the server another Host. It also shows the user's certificate.
    const pem = (name) => readFileSync(join(certs, `${name}.pem`));
    const [outer, inner] = [await freePort(), await freePort()];
    const peer = await Peer.start(`websocket { listen: "127.0.0.1:${inner}", same_origin: true, console: true, console_url: "http://127.0.0.1:${outer}/nats/"
        tls { cert_file: "${certs}/server.pem", key_file: "${certs}/server-key.pem", ca_file: "${certs}/ca.pem", verify_and_map: true, timeout: 60 } }
        authorization { users: [{ user: "${new X509Certificate(pem('email')).subjectAltName.match(/email:([^,]+)/)[1]}" }] }`);
    const proxy = createServer((browser) => {
        const server = connect(inner, '127.0.0.1', { ca: pem('ca'), cert: pem('email'), key: pem('email-key') }).on('error', () => browser.destroy());
        server.pipe(browser).on('error', () => server.destroy()).on('close', () => server.destroy())
            .on('data', (bytes) => server.write(bytes.toString('latin1').replace(/^GET \/nats\/(.*\r\nHost: ).*/, 'GET /$1backend'), 'latin1'));
    }).listen(outer, '127.0.0.1').unref();
    await once(proxy, 'listening');
    await peer.logs(new RegExp(`The console is at http://127.0.0.1:${outer}/nats/`));
    await user.visit(`http://127.0.0.1:${outer}/nats/`);
    await user.click('Use my client certificate');
    await user.sees('connected', 'header');
    await user.sees('JetStream does not reply');
    await user.inspect('no-jetstream');
    await user.click('Sign out');
    await user.click('Use my client certificate');
    await user.sees('connected', 'header');
    return peer;
}

// The console of a leaf node works on the JetStream of its hub, and traces a message to there.
async function otherDomain(user) {
    const port = await freePort();
    const hub = await Peer.start(`server_name: centre, jetstream { domain: hub }, leafnodes { listen: "127.0.0.1:${port}" }`);
    const leaf = await startConsole(`server_name: shop, jetstream { domain: edge }, leafnodes { remotes: [{ url: "nats://127.0.0.1:${port}" }] }`);
    await shell(hub, `midge health --wait 60s && midge stream add ORDERS --subjects 'orders.>' && midge pub -Jq orders.a first && midge kv add settings`);
    await shell(leaf, 'midge health --wait 60s && midge stream add LOCAL');
    await soon('the leaf connection', () => shell(leaf, 'midge stream info ORDERS --js-domain hub'));
    await user.visit(`${leaf.console}#streams`);
    await user.lists('td:first-child', ['LOCAL']);
    await user.go('publish');
    await user.fill({ to: 'orders.b', mode: 'trace' });
    await user.commit('Send', 'Traced');
    await user.sees(/Server shop.*Leaf connectionto centre.*Server centre.*StreamORDERS/, '.trace');
    await user.lists('.trace .notice', []);

    await user.click('Sign in');
    await user.fill({ domain: 'hub' });
    await user.click('Go on without a login');
    await user.sees('domain hub', 'header');
    await user.go('streams');
    await user.lists('td:first-child', ['ORDERS']);
    await user.go('stream', { stream: 'ORDERS' });
    await user.lists('.messages .preview', ['first']);
    await user.go('bucket', { bucket: 'settings' });
    await user.click('New key');
    await user.fill({ key: 'a', value: 'b' });
    assert.equal(await user.commit('Save', 'revision 1'), 'midge kv create settings a b --js-domain hub');
    assert.equal(await shell(hub, 'midge kv get settings a --raw'), 'b');
    await user.inspect('other-domain');
    await leaf.close();
    return hub;
}

async function oidc(user) {
    const port = await freePort(), url = `http://127.0.0.1:${port}/`, grants = [];
    let mayRefresh = true;
    const provider = await Provider.start({
        clients: [{ client_id: 'console', token_endpoint_auth_method: 'none', grant_types: ['authorization_code', 'refresh_token'], redirect_uris: [url] }],
        configuration: { pkce: { required: () => true }, clientBasedCORS: () => true, issueRefreshToken: () => mayRefresh },
    });
    const { handle } = provider;
    provider.handle = (request, response) => {
        response.setHeader('Content-Security-Policy', 'default-src \'self\''); // Its forms would load a font from elsewhere.
        if (request.url === '/token')
            grants.push(request.headers.origin);
        if (request.url === '/token' && grants.length === 2) // The first refresh meets an outage.
            response.writeHead(503, { 'Access-Control-Allow-Origin': '*' }).end();
        else
            handle(request, response);
    };
    provider.lifetime = 15;
    const forms = [];
    provider.engine.on('grant.success', ({ oidc: { body } }) => forms.push(body));
    const peer = await Peer.start(`jetstream: enabled\nwebsocket { listen: "127.0.0.1:${port}", no_tls: true, same_origin: true, console: true }
        oidc { issuers: [{ issuer: "${provider.url}", audience: nats, console { client_id: console, scopes: [openid, read], resource: "urn:nats" }
            rules: [{ permissions { subscribe: "_INBOX.>", publish: ["$JS.API.>", "people.{{sub}}"] } }] }] }`);
    await peer.logs(/The console is at/);
    assert.match((await fetch(url)).headers.get('content-security-policy'), new RegExp(`connect-src 'self' ${provider.url};`));
    const leave = `Sign in at ${provider.url.slice('http://'.length)}`;

    await user.visit(`${url}#publish`);
    await user.sees(leave);
    await user.inspect('sign-in-oidc');
    await user.click(leave);
    await user.fill({ login: 'ada', password: 'any' });
    await user.click('Sign-in');
    await user.click('Continue');
    await user.sees(/connected.*ada/, 'header');
    assert.deepEqual(await user.tab.run(() => [document.URL, Object.keys(window.sessionStorage).sort(), window.localStorage.length]), [`${url}#publish`, ['domain', 'inbox'], 0]);
    await user.fill({ to: 'people.bob' });
    await user.click('Send');
    await user.sees('You may not publish to people.bob');

    // The session outlasts its first token.
    await soon('a refresh', async () => assert(forms.length >= 2));
    assert.match(forms[1].scope, /read/); // Entra refuses a refresh without the scopes.
    assert.deepEqual(forms.slice(0, 2).map((form) => form.resource), ['urn:nats', 'urn:nats']);
    await user.sees(/connected.*ada/, 'header');
    await user.fill({ to: 'people.ada' });
    await user.commit('Send', 'Published to people.ada');

    mayRefresh = false;
    await user.click('Sign out');
    await user.click(leave);
    await user.sees(/connected.*ada/, 'header');
    await user.sees('The server has ended your session: User Authentication Expired');

    // A code that this tab has not asked for is not redeemed.
    const redeemed = grants.length;
    await user.visit(`${url}?code=other&state=other`);
    await user.sees('does not belong to a sign-in');
    assert.equal(grants.length, redeemed);
    await provider.stop();
    await user.click(leave);
    await user.sees('cannot be reached');
    return peer;
}

// Publishes `count` messages without waiting for each ack.
async function fill(nc, count, subjectOf) {
    const payload = Buffer.from('{"n":1}');
    for (let i = 1; i <= count; i++) {
        if (i % 5000 === 0 || i === count)
            assert.equal((await nc.request(subjectOf(i), payload, { timeout: 120000 })).json().error, undefined);
        else
            nc.publish(subjectOf(i), payload);
    }
}

async function sizes(user) {
    const monitor = await freePort(), peer = await startConsole(`http: "127.0.0.1:${monitor}"`), nc = await peer.connect();
    for (let at = 0; at < 10000; at += 100)
        await Promise.all(Array.from({ length: 100 }, (_, i) => api(nc, `STREAM.CREATE.S${at + i}`, { name: `S${at + i}`, storage: 'memory' })));
    await shell(peer, `midge stream add BIG --subjects 'big.>' && midge kv add many && midge consumer add BIG reader &&
        midge consumer add S9999 last --dead-letter S1`);
    await fill(nc, 10000000, (i) => (i % 300000 === 1 ? 'big.rare' : 'big.usual'));
    await fill(nc, 1000000, (i) => `$KV.many.user.${i}`);
    assert.match(await shell(peer, 'midge stream report --raw'), /BIG .* 10,?000,?000 /);

    const sent = async () => (await (await fetch(`http://127.0.0.1:${monitor}/connz`)).json()).connections.find((c) => c.name === 'midge console');
    await user.visit(`${peer.console}#publish`);
    await user.sees('Not subscribed');
    for (const [page, params, text] of [
        ['streams', {}, '1–25 of 10,001'], ['streams', { search: 's999' }, 'S9999'], ['buckets', {}, 'many'], ['consumers', {}, 'reader'], ['dead-letters', {}, 'S9999'],
        ['stream', { stream: 'BIG' }, '9999976'], ['stream', { stream: 'BIG', from: '5000000' }, '5000024'], ['stream', { stream: 'BIG', from: '1h' }, 'big.rare'],
        ['stream', { stream: 'BIG', subject: 'big.rare' }, '2700001'], ['consumer', { stream: 'BIG', consumer: 'reader' }, 'Message 1 on'],
        ['bucket', { bucket: 'many' }, 'user.999951'], ['bucket', { bucket: 'many', search: 'user.7.*' }, 'Nothing matches'],
        ['bucket', { bucket: 'many', search: 'user.77' }, 'user.77{'], ['key', { bucket: 'many', key: 'user.77' }, 'revision 77'],
        ['stream', { stream: 'KV_many', tab: 'subjects' }, '1,000,000 subjects']]) {
        await user.go('publish');
        await sleep(500);
        const before = await sent();
        const ms = await user.tab.run((hash, wanted) => new Promise((done) => {
            const began = performance.now();
            new window.MutationObserver(() => document.querySelector('main').textContent.includes(wanted) && done(performance.now() - began))
                .observe(document.body, { subtree: true, childList: true, characterData: true });
            window.location.hash = hash;
        }), `#${page}?${new URLSearchParams(params)}`, text);
        const after = await sent(), requests = after.in_msgs - before.in_msgs, bytes = after.out_bytes - before.out_bytes;
        console.log(`${page} ${JSON.stringify(params)}: ${Math.round(ms)} ms, ${requests} requests, ${Math.round(bytes / 1024)} KiB`);
        assert(params.search === 'user.77' || (requests < 6000 && bytes < 8 << 20), 'but for a search, the work is bounded');
    }

    for (const [page, params] of [['stream', { stream: 'BIG', live: '1' }], ['publish', { subject: 'big.>' }]]) {
        await user.go(page, params);
        await user.sees('live', '.live');
        const began = Date.now();
        for (let batch = 1; batch <= 100; batch++) {
            await fill(nc, 5000, () => 'big.usual');
            await sleep(began + 100 * batch - Date.now());
        }
        await user.sees('skipped', '.live');
        await user.tab.send('HeapProfiler.collectGarbage');
        const { usedSize } = await user.tab.send('Runtime.getHeapUsage'), rows = (await user.texts('.messages summary')).length;
        console.log(`live ${page}: 500,000 messages in ${Date.now() - began} ms, ${rows} rows, heap ${usedSize >> 10} KiB: ${await user.texts('.live')}`);
        assert(rows <= 200 && usedSize < 64 << 20);
        await user.inspect(`flood-${page}`);
    }
    assert.doesNotMatch(peer.output, /Slow Consumer/);
    await nc.close();
    return peer;
}

const only = new RegExp(process.env.ONLY ?? '');

// The job `messaging` fills a stream for a moment, in which the server may look for problems.
const STREAM_FULL = /^Problem stream_full:/;

expectWarnings({
    '*': [PLAINTEXT, PLAIN_WEBSOCKET, /^Problem key_stopped:/],
    passwordsAndPermissions: [LOGIN_REFUSED, PLAIN_ERASE, VIOLATION, STREAM_FULL],
    operatorMode: [PLAIN_ERASE, VIOLATION, STREAM_FULL],
    rollingRestart: [PLAIN_ERASE, STREAM_FULL],
    tlsProxyAndDashboard: [STREAM_FULL],
    oidc: [VIOLATION],
});

await runAll(Object.fromEntries([passwordsAndPermissions, operatorMode, rollingRestart, tlsProxyAndDashboard, otherDomain, oidc, sizes].filter((test) => only.test(test.name))
    .map((test) => [test.name, withUser(test, ['--ignore-certificate-errors'])])), 1200000);
