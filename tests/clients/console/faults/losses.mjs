// losses.mjs: no action destroys what the user has not confirmed, and no job runs that should not.
/* global window */
import assert from 'node:assert/strict';
import { soon } from '../user.mjs';
import { beginUpload, chooseLargeFile, holds, QUEUE, store, stored } from './steps.mjs';

export default {
    async 'the hung job becomes a dead letter, and not an exhausted one'(user, site) {
        await site.run(`${QUEUE} && midge consumer add JOBS w --max-deliver 3 --wait 1h && midge pub -Jq jobs.a exhausted && midge pub -Jq jobs.b hung &&
            midge consumer next JOBS w --nak --count 3`);
        assert.equal((await site.take('JOBS', 'w')).seq, 2);
        await site.run('midge consumer edit JOBS w --dead-letter dead.w');
        await user.go('consumer', { stream: 'JOBS', consumer: 'w' });
        await user.sees(/Oldest unacknowledged messageMessage 2 on.*packer-7.*1given up.*2with a worker/s, 'main');
        await user.inspect('consumer-unfinished');
        await user.click('Send to dead letters');
        await user.commit('Send', 'Message 2 is a dead letter now');
        assert.match(await site.run('midge stream get DEAD 1'), /hung/);
        assert.match(await site.run('midge stream get JOBS 1'), /exhausted/);
    },

    async 'a lower limit asks again when more messages have arrived'(user, site) {
        await site.run('midge stream add S');
        await site.fill(100, () => 'S');
        await user.go('stream', { stream: 'S' });
        await user.click('Edit');
        await user.fill({ max_msgs: '500', confirmation: 'S' });
        await user.sees('removes 0 of its 100 messages', 'dialog');
        await site.fill(2000, () => 'S');
        await user.click('Save');
        await user.sees(/removes 1,600 of its 2,100.*Nothing was changed yet.*twice as much/s, 'dialog');
        await user.inspect('asked-again');
        await holds(site, 'S', 2100);
        // A stream that keeps growing can still be changed.
        await site.fill(10, () => 'S');
        await user.commit('Save', 'was updated', 'S');
        await holds(site, 'S', 500);
    },

    async 'a lower size announces a bound, although the oldest messages are the small ones'(user, site) {
        await site.run('midge stream add S');
        await site.fill(1000, () => 'S', (i) => 'x'.repeat(i <= 800 ? 20 : 2000));
        await user.go('stream', { stream: 'S' });
        await user.click('Edit');
        await user.fill({ max_bytes: '400KB' });
        await user.sees('up to 1,000 of its 1,000 messages', 'dialog');
        await user.click('Cancel');
    },

    async 'a deleted object does not return with its older contents'(user, site) {
        await site.run('midge object add files');
        await store(site, 'Lübeck.txt', 'old');
        const record = { name: 'Lübeck.txt', bucket: 'files', nuid: 'n', size: 0, chunks: 0 };
        await site.put(`$O.files.M.${btoa(record.name).replaceAll('/', '_').replaceAll('+', '-')}`, JSON.stringify(record));
        await user.go('store', { bucket: 'files' });
        await user.click('Delete', 'Lübeck.txt');
        await user.commit('Delete', 'was deleted', 'Lübeck.txt');
        await user.sees('No objects yet');
        await holds(site, 'OBJ_files', 2);
    },

    async 'a purge and a deletion count, and spare a stream that was created again'(user, site) {
        await site.run(`midge stream add S --subjects 's.*' && midge pub -Jq s.a m --count 3 && midge pub -Jq s.b m --count 2`);
        await user.go('stream', { stream: 'S' });
        await user.click('Purge');
        await user.fill({ subject: 's.a', confirmation: 'S' });
        await user.sees('That is 3 messages now', 'dialog');
        await site.put('s.a', 'more');
        await user.click('Purge');
        await user.sees(/That is 4 messages now.*Nothing was changed yet/s, 'dialog');
        await user.commit('Purge', 'Purged 4 messages', 'S');
        await user.click('Delete');
        await user.fill({ confirmation: 'S' });
        await site.run('midge stream rm S --force && midge stream add S');
        await user.click('Delete');
        await user.sees('created again meanwhile', 'dialog');
    },

    async 'Cancel ends an upload, and keeps the old object'(user, site) {
        await site.run('midge object add files');
        await store(site, 'report', 'old');
        await chooseLargeFile(user, 'report');
        await user.click('Upload');
        await user.sees('An object of that name exists', 'dialog');
        await user.fill({ confirmation: 'report' });
        await beginUpload(user, site);
        await user.click('Cancel');
        site.link.mend();
        await user.sees('nothing was changed', '#toasts');
        assert.equal(await stored(site, 'report'), 'old');
        await holds(site, 'OBJ_files', 2);
    },

    async 'a slow upload does not replace an object that was stored meanwhile'(user, site) {
        await site.run('midge object add files');
        await chooseLargeFile(user, 'report');
        await beginUpload(user, site);
        await store(site, 'report', 'theirs');
        site.link.mend();
        await user.sees(/An object of that name exists.*Another client has stored/s, 'dialog');
        assert.equal(await stored(site, 'report'), 'theirs');
        await holds(site, 'OBJ_files', 2);
        await user.commit('Upload', 'Stored report, 6 MiB', 'report');
    },

    async 'a second press does not overwrite a conflicting value'(user, site) {
        await site.run('midge kv add b && midge kv put b k old');
        await user.go('key', { bucket: 'b', key: 'k' });
        await user.click('Edit');
        await user.fill({ value: 'mine' });
        await site.put('$KV.b.k', 'theirs');
        await user.press('Enter', { ctrl: true });
        await user.sees(/theirs.*Another client has changed this key/s, 'dialog');
        await user.press('Enter', { ctrl: true });
        await user.clickAt('dialog .consent', 2);
        await user.clickAt('dialog button.primary', 2);
        await user.refresh();
        await user.lists('dialog button.primary:disabled', ['Save']);
        assert.equal(await site.run('midge kv get b k --raw'), 'theirs');
        await user.consent();
        await user.commit('Save', 'revision 3');
    },

    async 'a discarded job is not redriven'(user, site) {
        await site.run(`${QUEUE} && midge consumer add JOBS w --wait 1h --dead-letter dead.w --order-by subject --stop-key true`);
        await site.fill(8, (i) => `jobs.${i}`);
        for (let i = 1; i <= 8; i++)
            (await site.take('JOBS', 'w')).term(i % 2 ? 'retry' : 'hopeless');
        await holds(site, 'DEAD', 8);
        await user.go('dead-letters');
        await user.click('Discard 4', 'hopeless');
        await user.sees('releases 4 held originals', 'dialog');
        await user.commit('Discard', 'Discarded 4 dead letters', 'DEAD');
        await user.click('Redrive all');
        await user.commit('Redrive', 'Redrove 4 dead letters');
        assert.equal(await site.run('midge consumer next JOBS w --count 4 --raw'), '1\n3\n5\n7\n');
        await holds(site, 'JOBS', 0);
    },

    async 'a discarded job that was too large for its letter is not redriven'(user, site) {
        await site.run(`${QUEUE} && midge stream edit DEAD --max-msg-size 2000 && midge consumer add JOBS w --wait 1h --dead-letter dead.w`);
        for (const reason of ['hopeless', 'retry']) {
            await site.put('jobs.same', reason.repeat(1000));
            (await site.take('JOBS', 'w')).term(reason);
        }
        await holds(site, 'DEAD', 2);
        await user.go('dead-letters');
        await user.click('Discard 1', 'hopeless');
        await user.sees('releases 1 held original', 'dialog');
        await user.commit('Discard', 'was discarded');
        await user.click('Redrive all');
        await user.commit('Redrive', 'Redrove 1 dead letter');
        assert.match((await site.take('JOBS', 'w')).string(), /^retry/);
        await holds(site, 'JOBS', 1);
    },

    async 'deleting the copy of a letter, or an odd one, releases nothing'(user, site) {
        await site.run(`${QUEUE} && midge stream add COPY --source DEAD && midge pub -Jq jobs.a m &&
            midge consumer add JOBS w --dead-letter dead.w --order-by subject --stop-key true && midge consumer next JOBS w --term`);
        await holds(site, 'COPY', 1);
        await site.put('dead.odd', 'x', { 'Midge-Dead-Letter-Stream': 'no.name', 'Midge-Dead-Letter-Consumer': 'w' });
        for (const [stream, seq] of [['COPY', '1'], ['DEAD', '2']]) {
            await user.go('message', { stream, seq });
            await user.click('Delete message');
            await user.commit('Discard', 'was discarded');
        }
        assert.equal((await site.info('JOBS', 'w')).midge_dead_letter.held, 1);
    },

    async 'a double click sends one message'(user, site) {
        await site.run('midge stream add S');
        await user.fill({ to: 'S', mode: 'stream' });
        await user.clickAt('main .footer .primary', 1);
        await user.sees('as message 1', '#toasts');
        await user.clickAt('main .footer .primary', 2);
        await user.fill({ payload: 'next' });
        await user.commit('Send', 'as message 2');
        assert.match(await site.run('midge stream get S 2'), /next/);
    },

    async 'a key of a bucket that was created again is a conflict'(user, site) {
        await site.run('midge kv add b && midge kv put b k old');
        await user.go('key', { bucket: 'b', key: 'k' });
        await user.click('Edit');
        await user.fill({ value: 'mine' });
        await site.run('midge kv del b --force && midge kv add b && midge kv put b k theirs');
        await user.click('Save');
        await user.sees(/theirs.*Another client has changed this key/s, 'dialog');
        assert.equal(await site.run('midge kv get b k --raw'), 'theirs');
    },

    async 'a replaced object keeps its description and metadata'(user, site) {
        await site.run('midge object add files');
        const record = { name: 'a', bucket: 'files', nuid: 'x', size: 0, chunks: 0, description: 'Q3', headers: { Team: ['shop'] }, metadata: { owner: 'ada' } };
        await site.put('$O.files.M.YQ==', JSON.stringify(record));
        await user.go('store', { bucket: 'files' });
        await user.click('Upload');
        await user.fill({ file: { name: 'a', bytes: 'new' } });
        await user.click('Upload');
        await user.sees('metadata stay', 'dialog');
        const command = await user.commit('Upload', 'Stored a', 'a');
        const info = async () => JSON.parse(await site.run('midge object info files a --json'));
        const { description, headers, metadata, size } = await info();
        assert.deepEqual([description, headers, metadata, size], ['Q3', record.headers, record.metadata, 3]);
        await site.run(`printf newer > a && ${command}`);
        assert.partialDeepStrictEqual(await info(), { description, headers, size: 5 });
    },

    async 'a subject with a comma stays whole'(user, site) {
        await site.call('STREAM.CREATE.S', { name: 'S', subjects: ['x,y.z'] });
        await site.call('CONSUMER.CREATE.S.c', { stream_name: 'S', config: { durable_name: 'c', filter_subject: 'x,y.z', ack_policy: 'explicit' } });
        await user.go('stream', { stream: 'S' });
        await user.click('Edit');
        await user.fill({ subjects: 'x,y.z,more' });
        await user.lists('.changes ins', ['x,y.z more']);
        await user.commit('Save', 'was updated');
        assert.deepEqual((await site.call('STREAM.INFO.S')).config.subjects, ['x,y.z', 'more']);
        await user.go('consumer', { stream: 'S', consumer: 'c' });
        await user.click('Edit');
        await user.fill({ filter_subject: 'x,y.z, more' });
        await user.commit('Save', 'was updated');
        assert.deepEqual((await site.info('S', 'c')).config.filter_subjects, ['x,y.z', 'more']);
    },

    async 'Back keeps a draft, and Follow live a filter'(user, site) {
        await site.run('midge kv add b && midge kv put b k old');
        await user.fill({ to: 'a.b', payload: 'a draft' });
        await user.go('key', { bucket: 'b', key: 'k' });
        await user.click('Edit');
        await user.fill({ value: 'unsaved' });
        await user.tab.run(() => window.history.back());
        await soon('the draft', async () => assert.equal(await user.valueOf('payload'), 'a draft'));
        await user.go('key', { bucket: 'b', key: 'k' });
        await user.click('Edit');
        assert.equal(await user.valueOf('value'), 'unsaved');
        await user.go('stream', { stream: 'KV_b' });
        await user.fill({ search: 'typed' });
        await user.click('Follow live');
        await user.sees('Waiting for messages');
        assert.equal(await user.valueOf('search'), 'typed');
    },
};
