// jobs.mjs: the jobs of the console, done as a user would. Each leaves data for the next.
//
// A job gets the user and a site. `site.run(LINE)` runs a command that changes something, `site.ask(LINE)` one that only
// reads, and `site.put(NAME, BYTES)` writes a file for commands. `site.replicas` is the number of replicas for new streams.
/* global document */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { soon } from './user.mjs';

// These are markup in a page, and code in a shell. The first is valid as a name and as a word of a subject.
export const NAME = '-<u\'"$(x)`x`&amp;#?%41é';
export const MARKUP = '</pre><u>"\'$(touch hit)`x` {{Count}}<img src=x onerror=window.hit=1>';
const BIG = '9007199254740993';
const ORDER = `{"id":${BIG},"item":"apple","price":1.50,"gift":false}`;

const sequences = (from, to) => Array.from({ length: Math.abs(to - from) + 1 }, (_, i) => `${from + (from < to ? i : -i)}`);
const json = async (site, line) => JSON.parse(await site.ask(`${line} --json`));

async function newStream(user, site, values) {
    await user.go('streams');
    await user.click('New stream');
    await user.fill({ num_replicas: `${site.replicas}`, ...values });
    await user.inspect('new-stream');
    await user.commit('Create', 'was created');
    await user.sees(values.name, 'h1');
}

async function filter(user, values) {
    await user.fill({ subject: '', from: '', search: '', ...values });
    await user.press('Enter');
}

export async function streams(user, site) {
    await newStream(user, site, { name: 'ORDERS', subjects: 'orders.>, returns.*', max_bytes: '10MB', description: 'What customers have ordered' });
    await user.sees('No messages');
    await user.inspect('stream-empty');
    await user.click('Publish');
    await user.fill({ to: 'orders.eu.1', payload: ORDER, headers: 'Trace: a:b\nShop: north' });
    await user.commit('Send', 'Stored in ORDERS as message 1');
    await site.run(`midge pub -Jq orders.us.2 '{"id":{{Count}},"item":"pear"}' --count 58 && printf '\\000\\377A' | midge pub -Jq returns.raw`);

    await user.lists('.seq', sequences(60, 36));
    await user.expand('returns.raw');
    await user.sees(/^00000000 {2}00 ff 41 +\.\.A$/, '.payload pre');
    await user.click('Older');
    await user.lists('.seq', sequences(35, 11));
    await user.click('Newer');
    await user.lists('.seq', sequences(36, 60));
    await filter(user, { subject: '*.eu.*' });
    await user.lists('.seq', ['1']);
    await filter(user, { from: '57' });
    await user.lists('.seq', sequences(57, 60));
    await filter(user, { from: '1h' });
    await user.lists('.seq', sequences(1, 25));
    await user.expand('orders.eu.1');
    await user.lists('.payload pre', [`{\n  "id": ${BIG},\n  "item": "apple",\n  "price": 1.50,\n  "gift": false\n}`]);
    await user.lists('.headers dd', ['a:b', 'north']);
    await user.inspect('stream');
    await user.click('Text');
    await user.lists('.payload pre', [ORDER]);
    await user.click('Permalink');
    await user.sees('"apple"', '.payload');
    await user.inspect('message');
    await user.go('stream', { stream: 'ORDERS' });
    await filter(user, { search: 'NORTH' });
    await user.sees('1 of 60 searched messages match');

    await user.go('stream', { stream: 'ORDERS' });
    await user.click('Follow live');
    await user.sees('New messages appear');
    await site.run('midge pub -Jq orders.eu.3 fresh');
    await user.sees('fresh', '.messages');
    await user.inspect('stream-live');
    await user.click('Subjects');
    await user.lists('td.n', ['58', '1', '1', '1']);
    await user.inspect('stream-subjects');

    // An edit keeps the members that it has no field for, and numbers above 2^53.
    await site.run(`midge stream edit ORDERS --max-msgs ${BIG} --metadata team=shop --allow-rollup --force`);
    await user.click('Settings');
    await user.sees(`"max_msgs": ${BIG}`, '.payload');
    await user.sees(BIG, '.facts');
    await user.inspect('stream-settings');
    await user.go('stream', { stream: 'ORDERS', tab: 'settings' });
    await user.click('Edit');
    await user.fill({ max_bytes: '20MB' });
    await user.lists('.changes td', ['Maximum size', '10MB', '20MB']);
    await user.fill({ max_age: '1m30s' });
    await user.sees('can remove messages', 'dialog');
    await user.inspect('edit-stream');
    await user.fill({ max_age: '7d' });
    assert.equal(await user.commit('Save', 'was updated', 'ORDERS'), 'midge stream edit ORDERS --max-bytes 20MB --max-age 7d --force');
    await user.sees('"max_age": 604800000000000', '.payload');
    await user.go('stream', { stream: 'ORDERS', tab: 'settings' });
    await user.click('Edit');
    const text = await user.tab.run(() => document.querySelector('[name=json]').value);
    await user.fill({ json: text.replace('"team": "shop"', '"team": "it\'s $new"') });
    await user.commit('Save', 'was updated');
    assert.match(await site.ask('midge stream info ORDERS --json'), new RegExp(`(?=.*"max_msgs": ${BIG})(?=.*"team": "it's \\$new")(?=.*"allow_rollup_hdrs": true)`, 's'));

    await user.click('Edit');
    await user.fill({ description: 'mine' });
    await site.run('midge stream edit ORDERS --description "Orders and returns"');
    await user.click('Save');
    await user.sees('Another client has changed this stream', 'dialog');
    await user.press('Escape');

    await user.click('Purge');
    await user.fill({ subject: 'orders.us.*', keep: '8' });
    await user.inspect('purge');
    await user.commit('Purge', 'Purged 50 messages', 'ORDERS');
    await user.click('Messages');
    await user.lists('.seq', [...sequences(61, 52), '1']);
    await user.expand('fresh');
    await user.click('Delete message');
    await user.commit('Delete', 'Message 61 was deleted', 'ORDERS');
    await user.lists('.seq', [...sequences(60, 52), '1']);
}

export async function consumers(user, site) {
    await user.go('stream', { stream: 'ORDERS', tab: 'consumers' });
    await user.click('Create the first consumer');
    await user.fill({ name: 'billing', filter_subject: 'orders.us.*', ack_wait: '1h' });
    await user.inspect('new-consumer');
    await user.commit('Create', 'was created');
    await user.sees(/Next message.*Message 52 on/);
    await site.run('midge consumer next ORDERS billing --count 2 && midge consumer next ORDERS billing --count 3 --no-ack');
    await user.sees(/Oldest unacknowledged message.*Message 54 on.*"id": 53/s);
    await user.sees(/pending 3.*unacknowledged 3/);
    await soon('a chart', async () => assert((await user.texts('polyline')).length >= 2));
    await user.inspect('consumer');

    await user.click('Edit');
    await user.fill({ max_ack_pending: '50', filter_subject: 'orders.us.*,orders.asia.*' });
    await user.commit('Save', 'was updated');
    await user.sees('"max_ack_pending": 50');
    await user.click('Skip this message');
    await user.sees('Skip message 54', 'dialog');
    await user.commit('Skip', 'Message 54 was skipped');
    await user.sees(/Oldest unacknowledged message.*Message 55 on/s);

    await user.click('Pause');
    await user.fill({ duration: '2h' });
    await user.commit('Pause', 'is paused until');
    assert.equal((await json(site, 'midge consumer info ORDERS billing')).paused, true);
    await user.click('Resume');
    await user.commit('Resume', 'was resumed');
    await user.click('Reset');
    await user.fill({ sequence: '58' });
    await user.commit('Reset', 'goes on at message 58', 'billing');
    await user.sees(/Next message.*Message 58 on/);

    // The oldest unacknowledged message is none that the consumer has skipped at its start.
    await site.run(`midge consumer add ORDERS late --deliver 57 --max-deliver 1 --wait 1h &&
        midge consumer next ORDERS late --no-ack`);
    await user.go('consumer', { stream: 'ORDERS', consumer: 'late' });
    await user.sees(/Oldest unacknowledged message.*Message 57 on/);
    await user.click('Consumers');
    await user.click('Consumer');
    await user.lists('td:first-child', ['billing', 'late']);
    await user.inspect('consumers');
    await user.click('late');
    await user.click('Delete');
    await user.commit('Delete', 'was deleted', 'late');
    await user.lists('td:first-child', ['billing']);
}

export async function deadLetters(user, site) {
    await newStream(user, site, { name: 'DEAD', subjects: 'dead.>' });
    await newStream(user, site, { name: 'JOBS', subjects: 'jobs.>', retention: 'workqueue' });
    await user.go('stream', { stream: 'JOBS', tab: 'consumers' });
    await user.click('New consumer');
    await user.fill({ name: 'workers', ack_wait: '1h', max_deliver: '2', 'midge.dead_letter': 'dead.jobs.{{key}}', 'midge.order_by': 'token:2', 'midge.stop_key': 'true' });
    await user.commit('Create', 'was created');
    await site.run(`for key in ada bob cy dee; do midge pub -Jq jobs.$key "{\\"mail\\":\\"$key@example.com\\",\\"template\\":\\"invoice\\"}"; done &&
        midge pub -Jq jobs.bob later`);

    // Browsing takes nothing from a work queue.
    await user.go('stream', { stream: 'JOBS' });
    await user.lists('.seq', sequences(5, 1));
    assert.equal((await json(site, 'midge consumer info JOBS workers')).num_pending, 5);

    await site.run('midge consumer next JOBS workers --nak --count 2');
    await site.terminate('JOBS', 'workers', ['SMTP 550: mailbox is full', MARKUP, 'template not found']);
    await user.click('Dead letters');
    await soon('four dead letters', async () => assert.equal((await user.texts('.letters summary')).length, 4));
    await user.sees(/jobs\.ada.*failed 2 times/, '.letters summary');
    await user.sees(MARKUP, '.letters');
    await user.expand('jobs.bob');
    await user.sees(/A worker or an operator terminated it.*mailbox is full.*bob@example.com/s, '.opened');
    await user.sees(/Stopped keys.*dee/);
    await user.inspect('dead-letters');

    await user.click('Redrive', 'jobs.ada');
    await user.inspect('redrive');
    await user.commit('Redrive', 'Redrove 1 dead letter');
    assert.match(await site.run('midge consumer next JOBS workers'), /ada@example/);
    await user.click('Release', 'bob');
    await user.sees('Its dead letter stays', 'dialog');
    await user.commit('Release', 'Released 1 message', 'workers');
    assert.match(await site.run('midge consumer next JOBS workers'), /later/);
    await user.click('Discard', 'jobs.bob');
    await user.commit('Discard', 'was discarded');

    // A discard also releases the original that has stopped its key.
    await site.run('midge pub -Jq jobs.eve hung && midge pub -Jq jobs.eve next && midge consumer next JOBS workers --no-ack');
    await user.go('consumer', { stream: 'JOBS', consumer: 'workers' });
    await user.click('Send to dead letters');
    await user.sees('Send message 6', 'dialog');
    await user.commit('Send', 'is a dead letter now');
    await user.click('Dead letters');
    await user.click('Discard', 'jobs.eve');
    await user.commit('Discard', 'was discarded');
    assert.match(await site.run('midge consumer next JOBS workers'), /next/);
    await user.go('consumer', { stream: 'JOBS', consumer: 'workers' });
    await user.sees(/Blocked keys.*cy/);
    await user.inspect('consumer-blocked');
    await user.click('Redrive key', 'cy');
    await user.commit('Redrive', 'Redrove 1 dead letter');
    await user.click('Dead letters');
    await user.click('Redrive all');
    await user.commit('Redrive', 'Redrove 1 dead letter');
    await user.sees('No dead letters');
    await site.terminate('JOBS', 'workers', ['again']);
    await user.sees('again', '.letters');

    // Without a dead-letter subject, a job that was given up stays in its queue.
    await site.run(`midge stream add PLAIN --subjects plain --retention work && midge consumer add PLAIN w --max-deliver 2 &&
        midge pub -Jq plain hopeless && midge consumer next PLAIN w --nak --count 2`);
    await user.go('consumer', { stream: 'PLAIN', consumer: 'w' });
    await user.sees(/gave up messages.*Oldest message that it has given up.*hopeless/s);
    await site.run('midge stream rm PLAIN --force');
}

export async function buckets(user, site) {
    await user.go('buckets');
    await user.click('Create the first bucket');
    await user.fill({ name: 'settings', max_msgs_per_subject: '5', num_replicas: `${site.replicas}`, description: 'Feature flags' });
    await user.commit('Create', 'was created');
    await user.click('Create the first key');
    await user.fill({ key: 'shop.currency', value: MARKUP });
    await user.commit('Save', 'revision 1');
    await site.run(`midge kv put settings shop.open true && midge kv put settings mail.limits '{"per_hour":500}'`);
    await user.lists('td:first-child', ['mail.limits', 'shop.currency', 'shop.open']);
    await user.inspect('bucket');
    await user.fill({ search: 'shop.*' });
    await user.lists('td:first-child', ['shop.currency', 'shop.open']);
    await user.click('shop.currency');
    await user.lists('.payload pre', [MARKUP]);

    await user.click('Edit');
    await user.fill({ value: 'EUR' });
    await site.run('midge kv put settings shop.currency USD');
    await user.click('Save');
    await user.sees(/revision 4.*USD.*Another client has changed this key/s, 'dialog');
    assert.equal(await site.ask('midge kv get settings shop.currency --raw'), 'USD');
    await user.inspect('edit-key');
    await user.consent();
    await user.commit('Save', 'revision 5');
    await user.lists('.messages .preview', ['EUR', 'USD', MARKUP]);
    await user.inspect('key');

    await site.run('midge kv add brief --marker-ttl 1m && midge kv create brief lease a --ttl 1h');
    await user.go('key', { bucket: 'brief', key: 'lease' });
    await user.click('Edit');
    await user.fill({ value: 'renewed' });
    assert.match(await user.commit('Save', 'revision 2'), / --ttl 1h/);
    assert.match(await site.ask('midge stream get KV_brief 2'), /Nats-TTL: ?1h/);
    await site.run('midge kv edit brief --history 5 && midge kv del brief lease --force');
    await user.sees('deleted', '.badge');
    await user.expand('renewed');
    await user.click('Restore this value');
    assert.match(await user.commit('Save', 'revision 4'), / --ttl 1h/);
    await site.run('midge kv del brief --force');

    await user.go('key', { bucket: 'settings', key: 'shop.open' });
    await user.click('Delete');
    await user.commit('Delete', 'was deleted', 'shop.open');
    await user.go('key', { bucket: 'settings', key: 'mail.limits' });
    await user.click('Purge');
    await user.commit('Purge', 'was purged', 'mail.limits');
    await user.lists('td:first-child', ['shop.currency']);
    await user.click('Watch');
    await user.sees('New messages appear');
    await site.run('midge kv put settings shop.name Orchard');
    await user.sees(/^8shop\.name.*Orchard/, '.messages');
    await user.inspect('bucket-watch');
    await user.click('Key-value');
    await user.lists('td:first-child', ['settings']);
    await user.inspect('buckets');
}

export async function objects(user, site) {
    const page = { name: 'page.html', bytes: Buffer.from(`<script>window.hit = 1</script>${MARKUP}`) };
    const large = { name: 'backup.tar', bytes: createHash('shake256', { outputLength: 300000 }).digest() };
    [page, large].forEach(({ name, bytes }) => site.put(name, bytes));
    await user.go('stores');
    await user.click('Create the first store');
    await user.fill({ name: 'files', num_replicas: `${site.replicas}` });
    await user.commit('Create', 'was created');
    await user.click('Upload the first file');
    await user.fill({ file: large });
    await user.commit('Upload', 'Stored backup.tar, 293 KiB');
    await site.ask('midge object get files backup.tar --output - | cmp - backup.tar');
    await user.click('Download', 'backup.tar');
    assert.deepEqual(await user.downloaded('backup.tar'), large.bytes);

    await site.run('midge object put files page.html --description "A page"');
    await user.click('Download', 'page.html');
    assert.deepEqual(await user.downloaded('page.html'), page.bytes);
    await user.click('Upload');
    await user.fill({ file: page, name: 'backup.tar' });
    await user.click('Upload');
    await user.sees('An object of that name exists', 'dialog');
    await user.commit('Upload', 'Stored backup.tar', 'backup.tar');
    await user.click('Upload');
    await user.fill({ file: page, name: MARKUP });
    await user.commit('Upload', 'Stored');
    await user.sees(MARKUP, 'td');
    await user.inspect('store');
    await user.click('Delete', MARKUP);
    await user.commit('Delete', 'was deleted', MARKUP);
    // Two objects have a chunk and a record each, and the deleted one has a record.
    assert.equal((await json(site, 'midge stream info OBJ_files')).state.messages, 5);
    await user.click('Objects');
    await user.lists('td:first-child', ['files']);
    await user.inspect('stores');
}

export async function messaging(user, site) {
    await user.click('Publish & subscribe');
    await user.inspect('publish-empty');
    await user.fill({ subject: 'news.>' });
    await user.click('Subscribe');
    await user.fill({ to: `news.${NAME}`, payload: `${MARKUP}\u001b[2J\n`, headers: `X-<u>: ${MARKUP.replace('{{Count}}', '')}` });
    await user.commit('Send', 'Published');
    await user.sees(`news.${NAME}`, '.messages');
    await user.fill({ to: 'service.echo', mode: 'request', payload: '{"ping":1}', headers: '' });
    await user.commit('Send', 'A reply has arrived');
    await user.sees('"ping": 1', '.reply');
    await site.run(`midge pub -q news.weather '{"sky":"clear","celsius":21}' -H 'Station:roof <u>'`);
    await user.expand('news.weather');
    await user.sees('roof <u>', '.headers');
    await user.inspect('publish');
    await user.fill({ to: 'nobody.home' });
    await user.click('Send');
    await user.sees('Nobody listens on nobody.home');
    await user.fill({ to: 'service.echo', mode: 'trace' });
    await user.click('Send');
    await user.sees('service.echo of connection', '.trace');
    await user.fill({ to: 'service.ecoh' });
    await user.click('Send');
    await user.sees('Nothing takes a message on service.ecoh', '.trace');
    await user.sees('service.echo', '.trace');
    await user.sees('only while the importing account has a matching subscriber', '.trace');
    await user.fill({ to: '$JS.API.INFO' });
    await user.click('Send');
    // In a cluster, a request reaches the API through an import of the system account, which no trace follows.
    await user.sees(site.replicas > 1 ? 'to account $SYS as $JS.API.INFO' : 'the server itself', '.trace');
    await site.run('midge stream add FULL --subjects full --max-msgs 1 --discard new && midge pub -Jq full x');
    await user.fill({ to: 'full' });
    await user.click('Send');
    await user.sees('Stream FULL refuses the message: maximum messages exceeded', '.trace');
    await site.run('midge stream rm FULL -f');
    await user.fill({ to: 'a b' });
    await user.click('Send');
    await user.sees('"a b" is not a subject');
}

export async function mqtt(user, site) {
    const device = await site.device({ clientId: 'pump-<u>', clean: false });
    await device.subscribeAsync('plant/+/orders/#', { qos: 1 });
    await device.publishAsync('plant/hall 1/v1.2/<u>', '{"celsius":21.5}', { qos: 1, retain: true });
    await device.publishAsync('plant/gone', 'x', { qos: 1, retain: true });
    await device.publishAsync('plant/gone', '', { qos: 1, retain: true });
    await device.endAsync();
    const sender = await site.device({ clientId: 'office' });
    await sender.publishAsync('plant/1/orders/start', 'now', { qos: 1 });
    await sender.endAsync();
    await user.click('MQTT');
    await user.lists('.subject', ['plant/hall 1/v1.2/<u>']);
    await user.expand('plant/hall');
    await user.sees('"celsius": 21.5');
    await user.inspect('mqtt-retained');
    await user.click('Sessions');
    await user.sees(/^pump-<u>plant\/\+\/orders\/#1/m, 'tbody tr');
    await user.inspect('mqtt-sessions');
}

// Markup and shell syntax in every name and text of a stream, a consumer and a message.
export async function markup(user, site) {
    await newStream(user, site, { name: NAME, subjects: `${NAME}.*`, description: `${MARKUP}\u202e` });
    await user.click('Publish');
    await user.fill({ to: `${NAME}.${NAME}`, payload: `{"<u>":"<img src=x onerror=window.hit=1>"}`, headers: '<u>: <img src=x onerror=window.hit=1>' });
    await user.commit('Send', `Stored in ${NAME}`);
    await user.click('Publish');
    await user.fill({ to: `${NAME}.x`, payload: `-${MARKUP}%s\\n\u001b\n` });
    await user.commit('Send', 'as message 2');
    await user.expand(`${NAME}.${NAME}`);
    await user.sees('"<u>": "<img', '.payload');
    await user.inspect('markup');
    await user.go('stream', { stream: NAME, tab: 'consumers' });
    await user.click('New consumer');
    await user.fill({ name: NAME, filter_subject: `${NAME}.${NAME}` });
    await user.commit('Create', 'was created');
    await user.sees('Next message');
    await user.inspect('markup-consumer');
    for (const page of ['stream', 'consumer', 'message', 'bucket', 'key', 'store', 'dead-letters', 'streams', '<u>']) {
        await user.go(page, Object.fromEntries(['stream', 'consumer', 'bucket', 'key', 'seq', 'search', 'from', 'tab'].map((name) => [name, page === 'key' ? 'x<u' : MARKUP])));
        await user.lists('[aria-busy], main u, main img', []);
    }
    await user.click('Streams');
    await user.sees(NAME, 'tbody');
    await user.inspect('streams');
}

export async function deletions(user, site) {
    for (const [page, params, name] of [['stream', { stream: NAME }, NAME], ['bucket', { bucket: 'settings' }, 'settings'], ['store', { bucket: 'files' }, 'files']]) {
        await user.go(page, params);
        await user.sees(name, 'h1');
        await user.click('Delete');
        await user.commit('Delete', 'was deleted', name);
    }
    assert.equal(await site.ask('midge stream ls --all --names | grep -v MQTT'), 'DEAD\nJOBS\nORDERS\n');
}

/** The stream is created again while the dialog is open, so another message has that sequence. */
export async function replacedMessage(user, site) {
    const create = (text) => site.run(`midge stream add AGAIN --subjects again && midge pub -Jq again ${text}`);
    await create('old');
    await user.go('message', { stream: 'AGAIN', seq: '1' });
    await user.click('Delete message');
    await site.run('midge stream rm AGAIN --force');
    await create('new');
    await user.fill({ confirmation: 'AGAIN' });
    await user.click('Delete');
    await user.sees('no longer has this message', 'dialog');
    await user.press('Escape');
    assert.match(await site.ask('midge stream view AGAIN'), /new/);
    await site.run('midge stream rm AGAIN --force');
}

export const JOBS = [streams, consumers, deadLetters, buckets, objects, messaging, mqtt, markup];
