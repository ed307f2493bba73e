// mending.mjs: a user of the console finds a message, frees a stuck worker, and redrives the dead letters of one reason.
//
// ORDERS is the number of orders (20,000). The test prints the time of the search, and checks only its results.
/* global document, window */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { api } from '../monitored.mjs';
import { freePort, load, nats, runAll } from '../peer.mjs';
import { startConsole } from './site.mjs';
import { shell, soon, withUser } from './user.mjs';
import { expectWarnings, PLAINTEXT, PLAIN_ERASE } from '../warnings.mjs';

const [msgpack, pako] = ['@msgpack/msgpack', 'pako'].map((name) => load(name, 'encoders'));
const ORDERS = Number(process.env.ORDERS ?? 20000);
const VIEWER = /user: viewer.*?(permissions \{.*?\})/s.exec(readFileSync('docs/operations.md', 'utf8'))[1];
const ADMIN = { user: 'admin', password: 's3cret' };
const [FULL, TEMPLATE] = ['SMTP 550: mailbox is full', 'template "invoice" not found'];

async function publish(nc, count, subjectOf, payloadOf) {
    for (let i = 1; i <= count; i++) {
        if (i % 2000 === 0 || i === count)
            await nc.request(subjectOf(i), payloadOf(i), { timeout: 60000 });
        else
            nc.publish(subjectOf(i), payloadOf(i));
    }
}

async function openShop() {
    const monitor = await freePort();
    const peer = await startConsole(`http: "127.0.0.1:${monitor}"
        accounts { SHOP { jetstream: { max_file: 1GB }, users: [{ user: admin, password: s3cret }, { user: viewer, password: p, ${VIEWER} }] } }`);
    const nc = await peer.connect({ user: 'admin', pass: 's3cret', name: 'checkout' }), js = load('@nats-io/jetstream').jetstream(nc, { timeout: 60000 });
    const run = (line) => shell(peer, line, { NATS_USER: 'admin', NATS_PASSWORD: 's3cret' });
    await run(`midge health --wait 60s && midge stream add ORDERS --subjects 'orders.>' && midge stream add DEAD --subjects 'dead.>' &&
        midge stream add JOBS --subjects 'jobs.>' --retention work && midge stream add PAYMENTS --subjects 'pay.>' && midge kv add settings &&
        midge consumer add JOBS mailer --dead-letter dead.mail --wait 1h && midge consumer add PAYMENTS billing --wait 1s --max-pending 1`);

    // This worker never acknowledges a payment in an unknown currency.
    const paid = [];
    await publish(nc, 5, () => 'pay.card', (i) => JSON.stringify({ order: `ORD-00000${i}`, amount: 10 * i, currency: i % 2 ? 'EUR' : 'XXX' }));
    const worker = await (await js.consumers.get('PAYMENTS', 'billing')).consume({ callback: (m) => m.json().currency === 'EUR' && (paid.push(m.seq), m.ack()) });
    await fetch(`http://127.0.0.1:${monitor}/healthz`);

    await publish(nc, ORDERS, (i) => `orders.${i % 10 ? 'new' : 'paid'}`, (i) =>
        `{"id":"ORD-${`${i}`.padStart(6, '0')}","customer":{"name":"${i === 77 ? 'M\\u00fcller' : 'Smith'}"},"total":${i === 78 ? 5000 : i % 100}}`);
    await publish(nc, 100, () => 'jobs.mail', (i) => JSON.stringify({ job: i, to: `user${i}@example.com`, template: 'invoice' }));
    const mailer = await js.consumers.get('JOBS', 'mailer');
    for await (const m of await mailer.fetch({ max_messages: 100, expires: 60000 }))
        m.term(m.json().job % 10 === 0 ? TEMPLATE : FULL);
    await soon('the dead letters', async () => assert.equal((await api(nc, 'STREAM.INFO.DEAD')).state.messages, 100));
    return { peer, nc, run, monitor, paid, worker, mailer };
}

async function search(user, values) {
    await user.fill({ search: '', field: '', compare: '', subject: '', ...values });
    await user.click('Apply');
}

async function aReaderFindsAnOrder(user, { peer, nc }) {
    await user.signIn(`${peer.console}#stream?stream=ORDERS`, { user: 'viewer', password: 'p' });
    await user.sees('orders.new', '.messages');
    await user.lists('.heading button', []);
    const began = Date.now();
    await search(user, { search: 'müller' });
    await user.sees(`1 of ${ORDERS.toLocaleString('en-US')} searched messages match`);
    console.log(`searched ${ORDERS} messages in ${Date.now() - began} ms`);
    await user.expand('Müller');
    await user.sees('"name": "Müller"', '.payload');
    await user.inspect('search');
    await search(user, { search: '100', field: 'total', compare: 'gt' });
    await user.lists('.seq', ['78']);
    await search(user, { search: 'smith', subject: 'orders.paid' });
    await user.sees('100 of 100 searched messages match. More follow');

    // The server holds still, so that the search is sure to be running when the user stops it.
    await user.tab.run(() => {
        const { send } = window.WebSocket.prototype, held = [];
        window.WebSocket.prototype.send = function (bytes) {
            return bytes.length > 60000 ? held.push([this, bytes]) : send.call(this, bytes);
        };
        window.release = () => (window.WebSocket.prototype.send = send) && held.forEach(([socket, bytes]) => socket.send(bytes));
    });
    await search(user, { search: '7777"' });
    await user.click('Stop');
    await user.tab.run(() => window.release());
    await user.sees('Stopped at', '.progress');
    await user.inspect('search-stopped');
    await user.click('Go on');
    await user.sees(`${ORDERS / 10000} of ${ORDERS.toLocaleString('en-US')} searched`, '.pager');
    assert.equal((await api(nc, 'STREAM.INFO.ORDERS')).state.consumer_count, 0);
    await user.click('Dead letters');
    await user.sees('100 dead letters', '.toolbar');
    assert.doesNotMatch(`${await user.texts('main button')}`, /Redrive|Discard/);
    await user.click('Overview');
    await user.sees(/Dead letters100.*Busiest streams.*ORDERS.*checkout/s, 'main');
}

async function payloadsAreReadable(user, { nc }) {
    const headers = nats.headers(), order = msgpack.encode({ id: 'ORD-PACKED', note: '<u>as text</u>', items: [{ sku: 'A-7', count: 2 }] });
    headers.set('Content-Type', 'application/msgpack');
    headers.set('Content-Encoding', 'gzip');
    await nc.request('orders.packed', pako.gzip(order), { headers, timeout: 60000 });
    await nc.request('orders.bare', Buffer.from('08960112056170706c65', 'hex'), { timeout: 60000 });
    await user.go('stream', { stream: 'ORDERS', from: `${ORDERS - 1}` });
    await user.expand('ORD-PACKED');
    await user.sees('"note": "<u>as text</u>"', '.payload pre');
    await user.expand('orders.bare');
    await user.click('CBOR', 'orders.bare');
    await user.sees('This cannot be read as CBOR');
    await user.click('Protobuf', 'orders.bare');
    await user.sees(/"1": 150,\s+"2": "apple"/, '.payload pre');
    await user.inspect('decoded');
    await user.go('stream', { stream: 'ORDERS', from: `${ORDERS}`, field: 'items.sku', search: 'a-7', subject: 'orders.packed' });
    await user.lists('.seq', [`${ORDERS + 1}`]);
    await user.click('Purge');
    await user.sees('deletes all messages on orders.packed', 'dialog');
    await user.press('Escape');
}

async function deadLettersInBulk(user, { nc, mailer }) {
    const stored = async () => (await api(nc, 'STREAM.INFO.DEAD')).state.messages;
    const take = async (count) => {
        const jobs = [];
        for await (const m of await mailer.fetch({ max_messages: count, expires: 60000 }))
            jobs.push(m.json().job) && m.ack();
        return jobs;
    };
    await user.click('Dead letters');
    await user.sees(/mailbox is full90.*not found10.*100 dead letters/s, 'main');
    await user.inspect('dead-letters-bulk');
    await user.click('Redrive 10', TEMPLATE);
    await user.inspect('redrive-reason');
    await user.commit('Redrive', 'Redrove 10 dead letters');
    assert.deepEqual(await take(10), [10, 20, 30, 40, 50, 60, 70, 80, 90, 100]);
    await user.sees('90 dead letters', '.toolbar');

    await user.fill({ search: 'user1' });
    await user.sees('10 of 90 dead letters match');
    await user.tab.run(() => [...document.querySelectorAll('.letters input')].slice(0, 2).forEach((box) => box.click()));
    await user.sees('2 selected', '.toolbar');
    await user.inspect('dead-letters-selected');
    await user.click('Redrive 2 selected');
    await user.commit('Redrive', 'Redrove 2 dead letters');
    assert.deepEqual(await take(2), [18, 19]);
    await user.click('Discard these 8');
    await user.commit('Discard', 'Discarded 8 dead letters', 'DEAD');
    await user.sees('Nothing matches');
    assert.equal(await stored(), 80);
    assert.equal((await api(nc, 'CONSUMER.INFO.JOBS.mailer')).num_pending, 0);
}

async function theKeyEditorIsCareful(user, { nc, run }) {
    const value = () => run('midge kv get settings limits --raw');
    await nc.request('$KV.settings.limits', '{\r\n"a": 1,\n"b": 2\r\n}', { timeout: 60000 });
    await user.go('key', { bucket: 'settings', key: 'limits' });
    await user.click('Edit');
    await user.fill({ value: '{\n"a": 1,\n"b": \n}' });
    await user.press('Escape');
    await user.sees('no longer valid JSON', 'dialog');
    await user.lists('dialog button.primary:disabled', ['Save']);
    await user.inspect('edit-key-broken');
    assert.match(await value(), /"b": 2/);
    await user.fill({ value: '{\n"a": 1,\n"b": 3\n}' });
    await user.commit('Save', 'revision 2');
    assert.equal(await value(), '{\r\n"a": 1,\n"b": 3\r\n}');
}

async function listsSort(user, { nc }) {
    await Promise.all(Array.from({ length: 30 }, (_, i) => api(nc, `STREAM.CREATE.A${i}`, { name: `A${i}`, storage: 'memory' })));
    await user.go('stream', { stream: 'GONE' });
    await user.sees('GONE', 'h1');
    await user.click('Streams');
    await user.click('Size');
    await user.sees(/^ORDERS\nDEAD\nPAYMENTS\n/, 'td:first-child');
    await user.inspect('streams-sorted');
    await user.click('Name');
    await user.sees(/^A0\nA1\nA2\n/, 'td:first-child');
    await user.click('Next');
    await user.lists('td:first-child', ['A25', 'A26', 'A27', 'A28', 'A29', 'DEAD', 'JOBS', 'ORDERS', 'PAYMENTS']);
    await Promise.all(Array.from({ length: 30 }, (_, i) => api(nc, `STREAM.DELETE.A${i}`)));
}

// Until `mend` is called, the page's lists of streams fail, as they do without a quorum.
const breakStreamLists = (user) => user.tab.run(async () => {
    const { prototype } = (await import('./nats/jetstream.js')).JetStream, { call } = prototype;
    prototype.call = function (...request) {
        return request[0] === 'STREAM.LIST' ? Promise.reject(new Error('JetStream is unavailable')) : call.apply(this, request);
    };
    window.mend = () => void (prototype.call = call);
});

async function aWorkerIsFreed(user, { peer, run, monitor, paid }) {
    const words = /is stalled at max_ack_pending.*message 2 is not acknowledged/s;
    await soon('the problem', async () => assert.match(await run('midge health 2>&1'), words));
    assert.match(await run('midge consumer info PAYMENTS billing'), words);
    await user.visit(`http://127.0.0.1:${monitor}/dashboard#connections`);
    await user.sees(/is stalled at max_ack_pending: SHOP > PAYMENTS > billing: message 2 is not acknowledged/, '#banner');
    await user.sees(/checkout.*\d\/s/, 'tbody tr');
    await user.shoot('dashboard-problem');
    const address = await user.tab.run(() => document.querySelector('#banner a[href^=http]').href);
    assert.match(address, /#consumer\?stream=PAYMENTS&consumer=billing&account=SHOP$/);
    await user.signIn(address.replace('SHOP', 'OTHER'), ADMIN);
    await user.sees('This link is for the account OTHER');

    await user.signIn(peer.console, { user: 'viewer', password: 'p' });
    await user.sees(words, '.problems');
    await user.signIn(peer.console, ADMIN);
    await user.sees(words, '.problems');
    await user.sees(/\/s/, 'tbody');
    await user.inspect('overview');
    await breakStreamLists(user);
    await user.sees('consumer stalled', '.problems .badge'); // The server's own list names it so.
    await user.inspect('overview-failing');
    await user.tab.run(() => window.mend());
    await user.click('Consumers');
    await user.lists('td.state', ['stalled', 'has dead letters']);
    await user.inspect('consumers-stalled');
    await user.click('billing');
    await user.sees(/Message 2 on.*Delivered \d+ times without an ack. It has been redelivered since 20.* ago/s, 'main');
    await user.sees(words, '.notice');
    await user.inspect('consumer-stalled');
    // A redelivery while the dialog is open would make it ask for a consent.
    await run('midge consumer edit PAYMENTS billing --wait 1h');
    await user.click('Consumers');
    await user.click('billing');
    await user.click('Skip this message');
    await user.sees('Skip message 2', 'dialog');
    await user.inspect('skip');
    await user.commit('Skip', 'Message 2 was skipped');
    await user.sees('Message 4 on');
    await user.lists('main .notice', []);

    await user.click('Edit');
    await user.fill({ 'midge.dead_letter': 'dead.billing', ack_wait: '2h' });
    await user.inspect('edit-consumer');
    assert.equal(await user.commit('Save', 'was updated'), 'midge consumer edit PAYMENTS billing --wait 2h --dead-letter dead.billing');
    await user.click('Send to dead letters');
    await user.sees('Send message 4', 'dialog');
    await user.commit('Send', 'is a dead letter now');
    await soon('the last payment', async () => assert.deepEqual([...new Set(paid)], [1, 3, 5]));
    assert.match(await run('midge stream get DEAD --last-for dead.billing'), /given up in the console.*ORD-000004/s);
}

async function aHangingWorkerIsSeen(user, { nc, run, take }) {
    await run(`midge stream add KEYS --subjects 'keys.>' && midge consumer add KEYS idle &&
        midge consumer add KEYS ordered --wait 1h --order-by subject --dead-letter dead.keys --stop-key true`);
    for (const key of 'ababb')
        await nc.request(`keys.${key}`, key, { timeout: 60000 });
    (await take('KEYS', 'ordered')).term();
    (await take('KEYS', 'ordered')).working();
    await run('midge consumer add KEYS newer --filter keys.c --wait 1h');
    await nc.request('keys.c', 'c', { timeout: 60000 });
    await take('KEYS', 'newer');
    await user.go('consumer', { stream: 'KEYS', consumer: 'ordered' });
    await user.sees(/Oldest unacknowledged messageMessage 2 on.*Skip this message.*stopped.*with a worker/s, 'main');
    await user.inspect('consumer-stopped-key');
    await user.go('consumers', { sort: '-Oldest without ack' });
    await user.lists('td:first-child', ['ordered', 'newer', 'idle']);
    await user.lists('td.none[data-title="Oldest without ack"]', ['–']);
    await user.inspect('consumers-oldest');
    await user.click('ordered');
    await user.click('Skip', 'keys.b');
    await user.sees('Skip message 2', 'dialog');
    await user.commit('Skip', 'Message 2 was skipped');
    assert.equal((await take('KEYS', 'ordered')).seq, 4);
    await user.sees('Message 4 on');
    await user.sees('with a workerorderedMessage 4', 'tr');
    await user.click('Send to dead letters', 'keys.b');
    await user.sees('Send message 4', 'dialog');
    await user.commit('Send', 'Message 4 is a dead letter now');
    await soon('the dead letters', async () => assert.equal((await api(nc, 'STREAM.INFO.DEAD')).state.messages, 2));

    await run('midge consumer edit KEYS newer --dead-letter nowhere');
    await user.go('consumer', { stream: 'KEYS', consumer: 'newer' });
    await user.click('Send to dead letters');
    await user.click('Send');
    await user.sees('No stream takes nowhere, so nothing was changed', 'dialog');
    await user.press('Escape');
    await run('midge stream rm KEYS --force && midge stream purge DEAD --force');
}

// No message waits for the hung job's key, so that job is not among the blocked keys.
async function aHeldMessageHidesNoHungJob(user, { nc, run, take }) {
    await run(`midge stream add HELD --subjects 'held.>' --retention workqueue --metadata midge.order_by=subject &&
        midge consumer add HELD w --wait 1h --dead-letter dead.held --stop-key true`);
    await publish(nc, 3, (i) => `held.${i}`, (i) => `${i}`);
    (await take('HELD', 'w')).term();
    await take('HELD', 'w');
    await soon('the held message', async () => assert.equal((await api(nc, 'CONSUMER.INFO.HELD.w')).midge_dead_letter.held, 1));
    await user.go('consumers');
    await user.lists('td:first-child', ['w']);
    await user.lists('td.none[data-title="Oldest without ack"]', []);
    await user.click('w');
    await user.sees(/Oldest unacknowledged messageMessage 2 on.*Skip this message/s, 'main');
    await user.click('Release');
    await user.sees('too large for its dead letter is lost', 'dialog');
    await user.press('Escape');
    await user.click('Reset');
    await user.fill({ sequence: '9' });
    await user.sees(/skips up to 3 messages.*the next 5 messages/, 'dialog');
    await user.press('Escape');

    await run('midge consumer edit HELD w --dead-letter typo');
    await user.go('consumer', { stream: 'HELD', consumer: 'w' });
    await user.sees('"typo"');
    await user.click('Edit');
    await user.fill({ 'midge.order_by': '' });
    await user.click('Save');
    await user.sees("the stream's metadata sets it", 'dialog');
    await user.fill({ 'midge.order_by': 'subject', 'midge.dead_letter': '', 'midge.stop_key': '' });
    // This job fails while the dialog is open.
    await run('midge consumer next HELD w --term');
    await user.fill({ confirmation: 'w' });
    await user.click('Save');
    await user.sees(/can remove messages. It gives up 1 message.*Nothing was changed yet/s, 'dialog');
    await user.press('Escape');
    await run('midge stream rm HELD --force && midge stream purge DEAD --force');
}

async function aStreamKeepsOmittedSettings(user, { nc, run }) {
    await run('midge stream add SAFE --metadata midge.order_by=subject --metadata midge.consumers=x');
    await user.go('stream', { stream: 'SAFE', tab: 'settings' });
    await user.click('Edit');
    const { config } = await api(nc, 'STREAM.INFO.SAFE');
    await user.fill({ json: JSON.stringify({ ...config, metadata: { 'midge.dead_letter': 'dead.safe', 'midge.consumers': '' } }) });
    await user.commit('Save', 'was updated');
    const { metadata } = (await api(nc, 'STREAM.INFO.SAFE')).config;
    assert.deepEqual(Object.keys(metadata).filter((key) => key.startsWith('midge.')), ['midge.dead_letter', 'midge.order_by']);
    await run('midge stream rm SAFE --force');
}

async function lettersBelongToTheirConsumer(user, { nc, run, take }) {
    await run(`midge stream add AGED --subjects aged --max-age 1d &&
        midge consumer add AGED one --dead-letter dead.both && midge consumer add AGED two --dead-letter dead.both`);
    await publish(nc, 2, () => 'aged', (i) => `${i}`);
    for (const name of ['one', 'one', 'two'])
        (await take('AGED', name)).term(name);
    await user.go('consumers', { sort: 'Consumer' });
    await user.lists('td[data-title="Dead letters"]', ['2', '1']);
    await user.click('Dead letters');
    await user.click('Redrive 2');
    await user.sees('stays listed until a worker acknowledges it', 'dialog');
    await user.commit('Redrive', /Redrove 2 dead letters.*stays listed/);
    await user.click('Redrive 2');
    await user.click('Redrive');
    await user.sees('may have been redriven already', 'dialog');
    await user.inspect('redriven-again');
    await user.press('Escape');

    await run('midge consumer rm AGED one --force && midge consumer rm AGED two --force');
    await user.click('Overview');
    await user.sees(/Dead letters3/, '.tiles');
    await user.click('Dead letters');
    await user.sees('3 dead letters', '.toolbar');
    await user.inspect('dead-letters-orphaned');
}

async function oddMessagesAreFound(user, { nc, run }) {
    await run('midge stream add ODD --subjects "odd.>"');
    const headers = nats.headers();
    headers.set('Content-Encoding', 'deflate');
    // The first member is not compressed, and has what looks like the start of another.
    const members = Buffer.concat([pako.gzip(Uint8Array.of(0x1f, 0x8b, 8), { level: 0 }), pako.gzip('a needle'), pako.gzip('!')]);
    for (const [subject, data, options] of [['odd.\u202egpj', members], ['odd.raw', pako.deflateRaw('a needle'), { headers }], ['odd.cut', members.subarray(0, -3)]])
        await nc.request(subject, data, { timeout: 60000, ...options });
    await user.go('stream', { stream: 'ODD', search: 'needle', from: '2020-01-04 21:05:00 UTC' });
    await user.lists('.messages .subject', ['odd.\\u202egpj', 'odd.raw']);
    await user.sees('could not decode 1 payload');
    await user.inspect('search-odd');
}

async function theOverviewStaysTrue(user) {
    await user.sees('No problems found');
    await breakStreamLists(user);
    await user.sees(/Busiest streams/, '.stale');
    await user.lists('main .notice.good', []);
    await user.tab.run(() => window.mend());
    await user.sees('No problems found');
}

async function alikeProblemsShareALine(user, { run }) {
    await run('midge consumer add ODD reader --deliver new');
    await user.click('Overview');
    // The replies are rewritten, because real problems take many seconds to begin.
    await user.tab.run(async () => {
        const { prototype } = (await import('./nats/jetstream.js')).JetStream, { list } = prototype;
        const problem = { name: 'consumer_unread', severity: 'warning', text: 'has no reader', advice: 'Start a worker.' };
        prototype.list = async function (...request) {
            const items = await list.apply(this, request);
            return request[1] === 'consumers' ? [...'abcde'].map((name) => ({ ...items[0], name, midge_problems: [problem] })) : items;
        };
    });
    await user.sees(/^no reader(ODD \/ [abc] has no reader\.){3}The same holds for 2 more\.Start a worker\.Open$/m, '.problems li');
    await user.inspect('overview-alike');
}

expectWarnings({
    '*': [PLAINTEXT, PLAIN_ERASE, /^Problem (consumer_stalled|stream_slow):/],
    details: [/^Problem (key_stopped|consumer_unread|dead_letters_failing):/, /no stream listens/,
        /SAFE': an update has removed midge\.consumers/],
});

await runAll({
    mending: withUser(async (user) => {
        const shop = await openShop();
        await aReaderFindsAnOrder(user, shop);
        await user.signIn(shop.peer.console, ADMIN);
        for (const job of [payloadsAreReadable, deadLettersInBulk, theKeyEditorIsCareful, listsSort, aWorkerIsFreed])
            await job(user, shop);
        await shop.worker.close();
        await shop.nc.close();
        return shop.peer;
    }),
    details: withUser(async (user) => {
        const peer = await startConsole(), nc = await peer.connect(), js = load('@nats-io/jetstream').jetstream(nc, { timeout: 60000 });
        const site = { nc, run: (line) => shell(peer, line), take: async (stream, name) => (await js.consumers.get(stream, name)).next({ expires: 60000 }) };
        await site.run('midge health --wait 60s && midge stream add DEAD --subjects "dead.>"');
        await user.visit(peer.console);
        for (const job of [theOverviewStaysTrue, aHangingWorkerIsSeen, aHeldMessageHidesNoHungJob, aStreamKeepsOmittedSettings,
            lettersBelongToTheirConsumer, oddMessagesAreFound, alikeProblemsShareALine])
            await job(user, site);
        await nc.close();
        return peer;
    }),
}, 500000);
