// reports.mjs: the page says what is so, or that it does not know.
/* global window */
import assert from 'node:assert/strict';
import { nats } from '../../peer.mjs';
import { holds, QUEUE, store, stored } from './steps.mjs';

export default {
    async 'a lower limit that refuses removes nothing, until the stream discards'(user, site) {
        await site.run('midge stream add S --discard new');
        await site.fill(1000, () => 'S');
        await user.go('stream', { stream: 'S' });
        await user.click('Edit');
        await user.fill({ max_msgs: '0' });
        await user.click('Save');
        await user.sees('takes 0 for unlimited', 'dialog');
        await user.fill({ max_msgs: '300' });
        await user.sees('refuses publishers. It keeps all its 1,000 messages', 'dialog');
        await user.commit('Save', 'was updated', 'S');
        await holds(site, 'S', 1000);
        await user.go('stream', { stream: 'S' });
        await user.click('Edit');
        await user.fill({ discard: 'old' });
        await user.sees('removes 700 of its 1,000 messages', 'dialog');
        await user.commit('Save', 'was updated', 'S');
        await holds(site, 'S', 300);
    },

    async 'a job whose dead letter finds no room is not reported as skipped'(user, site) {
        await site.run(`${QUEUE} && midge stream edit DEAD --max-msgs 1 --discard new && midge pub -Jq dead.x full &&
            midge consumer add JOBS w --wait 1h --dead-letter dead.w && midge pub -Jq jobs.a hung`);
        await site.take('JOBS', 'w');
        await user.go('consumer', { stream: 'JOBS', consumer: 'w' });
        await user.click('Send to dead letters');
        await user.click('Send');
        await user.sees('No stream has stored its dead letter yet', 'dialog');
        await user.click('Cancel');
        await user.click('Skip', 'becoming a dead letter');
        await user.sees('Skip message 1', 'dialog');
        await user.click('Skip');
        await user.sees(/Nothing was changed.*Make room/, 'dialog');
    },

    async 'Download gets a replacement that the list does not show yet'(user, site) {
        await site.run('midge object add files');
        await store(site, 'a', 'old');
        await user.go('store', { bucket: 'files' });
        await user.sees('Download');
        await user.hide();
        await store(site, 'a', 'newer');
        await user.click('Download');
        assert.equal(`${await user.downloaded('a')}`, 'newer');
    },

    async 'a user who may not purge replaces nothing'(user, site) {
        await site.run('midge object add files');
        await store(site, 'a', 'old');
        await user.click('Sign in');
        await user.fill({ user: 'writer', password: 'p' });
        await user.press('Enter');
        await user.sees('writer', 'header');
        await user.go('store', { bucket: 'files' });
        await user.click('Upload');
        await user.fill({ file: { name: 'a', bytes: 'new' } });
        await user.click('Upload');
        await user.sees('An object of that name exists', 'dialog');
        await user.fill({ confirmation: 'a' });
        await user.click('Upload');
        await user.sees('Missing permission', 'dialog');
        assert.equal(await stored(site, 'a'), 'old');
    },

    async 'what exists is not reported as created'(user) {
        for (const [page, params, opener] of [['streams', {}, 'New stream'], ['buckets', {}, 'New bucket'], ['stream', { stream: 'S', tab: 'consumers' }, 'New consumer']]) {
            for (const exists of [false, true]) {
                await user.go(page, params);
                await user.click(opener);
                await user.fill({ name: 'S' });
                await (exists ? user.click('Create').then(() => user.sees('S exists already', 'dialog')) : user.commit('Create', 'was created'));
            }
        }
    },

    async 'a reset says that finished jobs are gone, and that dead letters stay'(user, site) {
        await site.run(`${QUEUE} && midge consumer add JOBS w --dead-letter dead.w && midge pub -Jq jobs.a m --count 2 && midge consumer next JOBS w --term --count 2`);
        await holds(site, 'DEAD', 2);
        await user.go('consumer', { stream: 'JOBS', consumer: 'w' });
        await user.click('Reset');
        await user.sees(/those do not come again.*its dead letters \(2\).*runs it once more/, 'dialog');
    },

    async 'an ordered consumer says that a higher max_deliver brings no job back'(user, site) {
        await site.run(`${QUEUE} && midge consumer add JOBS w --order-by subject --max-deliver 2 && midge pub -Jq jobs.a hopeless &&
            midge consumer next JOBS w --nak --count 2`);
        await user.go('consumer', { stream: 'JOBS', consumer: 'w' });
        await user.sees('Oldest message that it has given up');
        await user.click('Edit');
        await user.fill({ max_deliver: '5' });
        await user.commit('Save', 'reset the consumer to sequence 1');
        await user.click('Reset');
        await user.fill({ sequence: '1' });
        await user.commit('Reset', 'goes on at message 1', 'w');
        assert.equal((await site.take('JOBS', 'w')).string(), 'hopeless');
    },

    async 'the overview names a job that keeps coming back, and its worker'(user, site) {
        await site.run(`${QUEUE} && midge consumer add JOBS w --order-by subject --wait 1h && midge pub -Jq jobs.a m && midge consumer next JOBS w --nak --count 28`);
        await site.take('JOBS', 'w');
        await user.go('overview');
        await user.sees(/JOBS \/ w.*Message 1 was delivered 29 times without an ack, last to packer-7/, '.problems');
    },

    async 'the overview names a job that keeps coming back after an older one'(user, site) {
        await site.run(`${QUEUE} && midge consumer add JOBS w --order-by subject --wait 1h && midge pub -Jq jobs.a slow && midge pub -Jq jobs.b m &&
            midge consumer next JOBS w --no-ack && midge consumer next JOBS w --nak --count 29`);
        await user.go('overview');
        await user.sees('Message 2 was delivered 29 times without an ack', '.problems');
    },

    async 'the overview names a silent worker whose job has become a dead letter'(user, site) {
        await site.run(`${QUEUE} && midge consumer add JOBS w --wait 200ms --max-deliver 1 --dead-letter dead.w && midge pub -Jq jobs.a m --count 2`);
        await site.take('JOBS', 'w');
        await holds(site, 'DEAD', 1);
        // The reply is rewritten, because the real problem takes a minute to begin.
        await user.rewriteReplies((_, reply) => ({
            ...reply, consumers: reply.consumers?.map?.((c) => ({ ...c, midge_problems: [{ name: 'consumer_unread', severity: 'warning', text: 'has no reader', advice: '' }] })),
        }));
        await user.go('overview');
        await user.sees(/no reader.*Its last message went to packer-7/, '.problems');
    },

    async 'a redriven letter is marked until its job is acknowledged'(user, site) {
        await site.run(`midge stream add DEAD --subjects 'dead.>' && midge stream add S --max-age 1h && midge consumer add S w --dead-letter dead.w &&
            midge pub -Jq S m --count 2 && midge consumer next S w --term --count 2`);
        await holds(site, 'DEAD', 2);
        await site.run('midge consumer redrive S w --count 1');
        await user.go('dead-letters');
        await user.lists('.running:not([hidden])', ['waits for its ack']);
        await user.click('Discard all 2');
        await user.sees('It does not stop 1 job', 'dialog');
        await user.click('Cancel');
        await site.run('midge consumer next S w');
        await user.lists('.running:not([hidden])', []);
    },

    async 'the letters of a deleted consumer are found among many streams, and after other messages'(user, site) {
        for (let i = 0; i < 205; i++) {
            await site.call(`STREAM.CREATE.A${i}`, { name: `A${i}`, storage: 'memory' });
            await site.put(`A${i}`, 'm');
        }
        await site.run(`${QUEUE} && midge pub -Jq dead.note other && midge consumer add JOBS w --dead-letter dead.w && midge pub -Jq jobs.a orphan &&
            midge consumer next JOBS w --term`);
        await holds(site, 'DEAD', 2);
        await site.run('midge consumer rm JOBS w --force');
        await user.go('dead-letters');
        await user.sees('orphan', '.letters');
    },

    async 'dead letters are counted on many subjects, or are unknown'(user, site) {
        await site.run(`midge stream add DEAD --subjects 'dead.>' && midge stream add S && midge pub -Jq S m`);
        for (let i = 0; i < 25; i++)
            await site.call(`CONSUMER.CREATE.S.c${i}`, { stream_name: 'S', config: { durable_name: `c${i}`, ack_policy: 'explicit', metadata: { 'midge.dead_letter': `dead.${i}` } } });
        (await site.take('S', 'c24')).term();
        await user.go('consumers');
        await user.sees(/^c24has dead letters/m, 'tbody tr');
        await user.rewriteReplies((endpoint, reply) => (endpoint === 'STREAM.INFO.DEAD' ? Promise.reject(new Error('Stream is offline'))
            : endpoint === 'CONSUMER.LIST.S' ? { ...reply, missing: ['far'] } : reply));
        await user.sees(/^c24dead letters unknown.*unknown/m, 'tbody tr');
        await user.sees('have not replied, and are not listed: S / far');
    },

    async 'a session counts what waits for its shared subscription'(user, site) {
        const device = await site.device({ clientId: 'sharer', clean: false, protocolVersion: 5, properties: { sessionExpiryInterval: 3600 } });
        await device.subscribeAsync('$share/g/orders/#', { qos: 1 });
        await device.endAsync();
        const sender = await site.device({ clientId: 'office' });
        for (let i = 0; i < 4; i++)
            await sender.publishAsync('orders/new', 'x', { qos: 1 });
        await sender.endAsync();
        await user.go('mqtt', { tab: 'sessions', search: 'sharer' });
        await user.lists('td[data-title=Queued], td[data-title=Device]', ['4', 'offline']);
    },

    async 'a session counts no message that has expired'(user, site) {
        const options = { clean: false, protocolVersion: 5, properties: { sessionExpiryInterval: 3600 } };
        for (const [clientId, filter] of [['waiter-1', 'offers/#'], ['waiter-2', '$share/g/offers/#']]) {
            const device = await site.device({ clientId, ...options });
            await device.subscribeAsync(filter, { qos: 1 });
            await device.endAsync();
        }
        // The lasting message at the front keeps the others in the queue, and they are more than it lists in memory.
        const sender = await site.device({ clientId: 'shop', protocolVersion: 5 });
        await Promise.all(Array.from({ length: 100 }, (_, i) =>
            sender.publishAsync('offers/new', 'x', { qos: 1, properties: i % 25 === 0 ? {} : { messageExpiryInterval: 1 } })));
        await sender.endAsync();
        await user.go('mqtt', { tab: 'sessions', search: 'waiter' });
        await user.lists('td[data-title=Queued]', ['4', '4']);
        assert.deepEqual(JSON.parse(await site.run('midge mqtt ls --json')).filter(({ id }) => id.startsWith('waiter')).map((s) => s.queued), [4, 4]);
    },

    async 'the list goes on after its open message is purged'(user, site) {
        await site.run('midge stream add S && midge pub -Jq S old');
        await user.go('stream', { stream: 'S' });
        await user.expand('old');
        await user.click('Purge');
        await user.commit('Purge', 'Purged 1 message', 'S');
        await user.lists('.messages summary', []);
        await site.put('S', 'fresh');
        await user.sees('fresh', '.messages');
    },

    async 'a list of subjects says that it is cut'(user, site) {
        await site.run(`midge stream add S --subjects 's.*' --storage memory`);
        await site.fill(100010, (i) => `s.${i}`);
        await user.go('stream', { stream: 'S', tab: 'subjects', subject: '>' });
        await user.sees('100,010 subjects match. Only the first 100,000');
    },

    async 'a reply shows its status, and a lost one is not called a failure'(user, site) {
        const sub = site.nc.subscribe('service', { callback: (_, m) => m.respond('', { headers: nats.headers(404, 'No Such Order') }) });
        await site.nc.flush();
        await user.fill({ to: 'service', mode: 'request' });
        await user.commit('Send', 'status 404');
        await user.sees('Status404 No Such Order', '.reply');
        sub.unsubscribe();
        site.nc.subscribe('mute', { max: 1, callback: () => site.link.cut() });
        await site.nc.flush();
        await user.fill({ subject: 'other', to: 'mute' });
        await user.click('Subscribe');
        await user.click('Send');
        await user.sees('may have carried it out all the same');
        await user.sees('not connected', '.live');
    },

    async 'a watch is not live without a connection'(user, site) {
        await site.run('midge kv add b');
        await user.go('bucket', { bucket: 'b', tab: 'watch' });
        await user.lists('.live .badge', ['live']);
        site.link.cut();
        await user.lists('.live .badge', ['not connected']);
    },

    async 'a source that gets a transform, or cannot be read, is announced'(user, site) {
        await site.run(`midge stream add SITE --subjects 'invoice.>' && midge stream add ALL --source SITE && midge pub -Jq invoice.new m --count 3`);
        await holds(site, 'ALL', 3);
        const { config } = await site.call('STREAM.INFO.ALL');
        await user.go('stream', { stream: 'ALL' });
        await user.click('Edit');
        await user.fill({ json: JSON.stringify({ ...config, sources: [{ name: 'SITE', subject_transforms: [{ src: 'invoice.>', dest: 'one.invoice.>' }] }] }) });
        await user.sees('copy up to 3 messages of SITE a second time', 'dialog');
        await user.fill({ json: JSON.stringify({ ...config, sources: [...config.sources, { name: 'FAR', external: { api: '$JS.far.API' } }] }) });
        await user.sees('FAR cannot be read. If it is a work queue', 'dialog');
    },

    async 'a subscription keeps what arrives while a message is open'(user, site) {
        await user.fill({ subject: 'news' });
        await user.click('Subscribe');
        await user.fill({ to: 'news', payload: 'first' });
        await user.commit('Send', 'Published');
        await user.expand('first');
        await user.sees('paused', '.live');
        site.nc.publish('news', 'second');
        await user.sees('2 messages received');
        await user.expand('first');
        await user.lists('.messages .preview', ['second', 'first']);
    },

    async 'a stream is not taken for a store because of its name'(user, site) {
        await site.run('midge stream add OBJ_EVENTS --subjects events && midge object add files');
        await user.go('stores');
        await user.lists('td:first-child', ['files']);
        await user.go('streams');
        await user.lists('td:first-child', ['OBJ_EVENTS']);
    },

    async 'an open retained message says that it was replaced'(user, site) {
        const device = await site.device({ clientId: 'thermometer' });
        await device.publishAsync('room/heat', 'cold', { retain: true, qos: 1 });
        await user.go('mqtt', { search: 'room/heat' });
        await user.expand('cold');
        await user.sees('cold', '.opened');
        await device.publishAsync('room/heat', 'warm', { retain: true, qos: 1 });
        await user.sees('room/heat has a newer value: warm');
        await device.publishAsync('room/heat', '', { retain: true, qos: 1 });
        await user.sees('room/heat is no longer retained');
        await device.endAsync();
    },

    async 'a found message leaves the list when another client purges it'(user, site) {
        await site.run(`midge stream add S --subjects 's.*' && midge pub -Jq s.a needle && midge pub -Jq s.b needle && midge pub -Jq s.c hay`);
        await user.go('stream', { stream: 'S', search: 'needle' });
        await user.lists('.seq', ['2', '1']);
        await site.run('midge stream purge S --subject s.b --force');
        await user.lists('.seq', ['1']);
        await user.expand('needle');
        await site.run('midge stream purge S --force');
        await user.sees('may have removed some of these messages');
        await user.expand('needle');
        await user.sees('No messages');
    },

    async 'a stream without subjects is announced to take its name'(user, site) {
        await site.run('midge stream add S --subjects a');
        await user.go('stream', { stream: 'S' });
        await user.click('Edit');
        await user.fill({ subjects: '' });
        await user.lists('.changes ins', ['S']);
    },

    async 'a filter that matches no subject of its stream gets a warning'(user, site) {
        await site.run(`midge stream add S --subjects 'orders.*'`);
        await user.go('stream', { stream: 'S', tab: 'consumers' });
        await user.click('New consumer');
        await user.fill({ name: 'c', filter_subject: 'orders.eu, order.us' });
        await user.sees(/^order.us matches none of the stream's subjects/, 'dialog .warning');
    },

    async 'extreme values in Pause and Reset are explained'(user, site) {
        await site.run('midge stream add S && midge consumer add S w');
        for (const [verb, values, text] of [['Pause', { duration: '999999999d' }, 'up to 100 years'], ['Reset', { sequence: '9'.repeat(20) }, 'No stream reaches']]) {
            await user.go('consumer', { stream: 'S', consumer: 'w' });
            await user.click(verb);
            await user.fill(values);
            await user.click(verb);
            await user.sees(text, 'dialog');
        }
    },

    async 'a wrong domain is named, and Sign out forgets the address'(user) {
        await user.click('Sign in');
        await user.fill({ user: 'writer', password: 'p', domain: 'nowhere' });
        await user.press('Enter');
        await user.sees('writer', 'header');
        try {
            await user.go('stream', { stream: 'S', search: 'secret' });
            await user.sees('Check that the domain nowhere exists');
            await user.click('Sign out');
            await user.sees('Use the credentials');
            assert.equal(await user.tab.run(() => window.location.hash), '');
        } finally {
            await user.tab.run(() => window.sessionStorage.clear());
        }
    },
};
