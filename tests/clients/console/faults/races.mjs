// races.mjs: the console stays right when the server's data changes between two of its requests.
/* global document, MutationObserver, window */
import assert from 'node:assert/strict';
import { soon } from '../user.mjs';
import { beginUpload, chooseLargeFile, holds, QUEUE, store, stored } from './steps.mjs';

// Stores the last message of each subject again before each window of a walk. With `always`, that also happens before
// each single get of a next message, so the page never catches up.
const rewriteDuringWalks = (user, stream, subjects, always) => user.tab.run(async (name, all, isAlways) => {
    const { prototype } = (await import('./nats/jetstream.js')).JetStream, { message, nextMessages } = prototype;
    const rewrite = async (js) => {
        for (const subject of all) {
            const { data } = await message.call(js, { config: { name } }, { last_by_subj: subject });
            await js.request(subject, data, { headers: [['Nats-Rollup', 'sub']] });
        }
    };
    prototype.nextMessages = async function (...request) {
        await rewrite(this);
        return nextMessages.apply(this, request);
    };
    prototype.message = async function (info, query) {
        if (isAlways && query.next_by_subj)
            await rewrite(this);
        return message.call(this, info, query);
    };
}, stream, subjects, always);

const recordSubject = (name) => `$O.files.M.${Buffer.from(name).toString('base64')}`;

// Opens Leftovers in a store with two objects and one abandoned chunk, all a day old, while one record is rewritten.
async function openLeftovers(user, site, always) {
    await site.run('midge object add files');
    await store(site, 'one', 'first');
    await store(site, 'two', 'second');
    await site.put('$O.files.C.lost', 'x');
    await user.rewriteReplies((_, reply) => ({ ...reply, ts: reply.ts && new Date(Date.parse(reply.ts) + 86400000).toISOString() }));
    await rewriteDuringWalks(user, 'OBJ_files', [recordSubject('two')], always);
    await user.go('store', { bucket: 'files' });
    await user.click('Leftovers');
}

async function failJobs(site, count) {
    await site.run(`${QUEUE} && midge consumer add JOBS w --wait 1h --dead-letter dead.w`);
    await site.fill(count, () => 'jobs.a');
    await site.run(`midge consumer next JOBS w --term --count ${count}`);
    await holds(site, 'DEAD', count);
}

export default {
    async 'a record that is rewritten during the scan keeps its chunks'(user, site) {
        await openLeftovers(user, site, false);
        await user.sees('1 chunk of 1 upload', 'dialog');
        await user.commit('Remove', 'Removed 1 chunk', 'files');
        assert.equal(await stored(site, 'two'), 'second');
        await user.lists('tbody td:first-child', ['one', 'two']);
    },

    async 'a scan that never catches up with the records removes nothing'(user, site) {
        await openLeftovers(user, site, true);
        await user.sees('cannot tell which chunks are left over', 'dialog');
        await user.click('Remove');
        await user.sees('Nothing was removed', 'dialog');
        await holds(site, 'OBJ_files', 5);
    },

    async 'keys that are written during the scan are listed'(user, site) {
        const hot = ['hot1', 'hot2', 'hot3'];
        await site.run('midge kv add b');
        await site.fill(3, (i) => `$KV.b.hot${i}`);
        await rewriteDuringWalks(user, 'KV_b', hot.map((key) => `$KV.b.${key}`), true);
        await user.go('bucket', { bucket: 'b' });
        await user.lists('tbody td:first-child', hot);
        await user.go('stream', { stream: 'KV_b', subject: '$KV.b.hot2' });
        await user.sees('hot2', '.messages');
        await site.fill(60, (i) => `$KV.b.cold${i}`);
        await user.go('bucket', { bucket: 'b', search: 'hot' });
        await user.lists('tbody td:first-child', hot);
        await user.go('bucket', { bucket: 'b' });
        await user.sees('Latest changes first', '.pager');
        const first = await user.texts('tbody td:first-child');
        assert.deepEqual([first.length, first.slice(0, 3).sort()], [50, hot]);
        await user.click('Older');
        await user.lists('tbody td:first-child', Array.from({ length: 13 }, (_, i) => `cold${13 - i}`));
    },

    async 'an unfinished count of dead letters is not offered as all'(user, site) {
        await failJobs(site, 100);
        // The walk waits after its first window, and ends while the page reads the bodies, newest first.
        await user.tab.run(async () => {
            const js = (await import('./nats/jetstream.js')).JetStream.prototype, search = (await import('./nats/browse.js')).Search.prototype;
            const { nextMessages } = js, { run } = search, gate = Promise.withResolvers();
            let ended;
            search.run = function (signal) {
                return (ended = run.call(this, signal));
            };
            js.nextMessages = async function (stream, filter, sequences) {
                if (sequences[0] > sequences[1]) {
                    gate.resolve();
                    await ended;
                } else if (ended && sequences.length > 0 && !sequences.includes(100n)) {
                    await gate.promise;
                }
                return nextMessages.call(this, stream, filter, sequences);
            };
            window.offers = new Set();
            new MutationObserver(() => document.body.textContent.match(/Redrive all \d+/g)?.forEach((text) => window.offers.add(text)))
                .observe(document.body, { subtree: true, childList: true, characterData: true });
        });
        await user.go('dead-letters');
        await user.sees('Redrive all 100', '.toolbar');
        assert.deepEqual(await user.tab.run(() => [...window.offers]), ['Redrive all 100']);
    },

    async 'a search that began on an empty stream finds what arrives'(user, site) {
        await site.run('midge stream add S');
        await user.go('stream', { stream: 'S', search: 'order-7' });
        await user.sees('No messages', 'main');
        await site.put('S', 'other');
        await user.sees('Nothing matches', 'main');
        await site.put('S', 'order-7');
        await user.sees('order-7', '.messages');
        await site.put('S', 'order-7 again');
        await user.sees('Messages have arrived since this search began', 'main');
    },

    async 'an upload whose chunks are purged is not stored'(user, site) {
        await site.run('midge object add files');
        await chooseLargeFile(user, 'report');
        await beginUpload(user, site);
        await soon('the first chunks', async () => assert((await site.state('OBJ_files')).messages > 0));
        await site.call('STREAM.PURGE.OBJ_files');
        site.link.mend();
        await user.sees('has removed chunks during the upload', 'dialog');
        await holds(site, 'OBJ_files', 0);
    },

    async 'deleting a republished copy of a letter leaves its job held'(user, site) {
        await site.run(`midge stream add AUDIT --subjects 'audit.>' && midge stream add JOBS --subjects 'jobs.>' --retention work &&
            midge stream add DEAD --subjects 'dead.>' --republish-source 'dead.>' --republish-destination 'audit.>' &&
            midge consumer add JOBS w --wait 1h --dead-letter dead.w --order-by subject --stop-key true`);
        await site.fill(2, (i) => `jobs.${i}`);
        await site.run('midge consumer next JOBS w --term --count 2');
        await holds(site, 'AUDIT', 2);
        const held = async () => (await site.info('JOBS', 'w')).midge_dead_letter.held;
        await soon('the held jobs', async () => assert.equal(await held(), 2));
        await user.go('message', { stream: 'AUDIT', seq: '1' });
        await user.click('Delete message');
        await user.commit('Discard', 'was discarded');
        assert.equal(await held(), 2);
        await site.run('midge stream rmm AUDIT 2 --force');
        assert.equal(await held(), 2);
        assert.match(await site.run('midge stream rmm DEAD 2 --force'), /was released/);
    },

    async 'a restored or edited value keeps its headers'(user, site) {
        const check = async () => {
            const { hdrs } = (await site.call('STREAM.MSG.GET.KV_b', { last_by_subj: '$KV.b.k' })).message;
            assert.match(atob(hdrs), /^NATS\/1.0\r\nContent-Type: text\/csv\r\nNats-Expected-Last-Subject-Sequence: \d\r\n\r\n$/);
        };
        await site.run('midge kv add b --history 9');
        await site.put('$KV.b.k', 'good', { 'Content-Type': 'text/csv', 'Nats-Msg-Id': 'once' });
        await site.put('$KV.b.k', 'bad');
        await user.go('key', { bucket: 'b', key: 'k' });
        await user.expand('good');
        await user.click('Restore this value');
        assert.match(await user.commit('Save', 'revision 3'), /Content-Type/);
        await check();
        await user.sees('revision 3', 'main');
        await user.click('Edit');
        await user.fill({ value: 'better' });
        await user.commit('Save', 'revision 4');
        await check();
        assert.match(await site.run('midge kv revert b k 1 --force'), /revision 5/);
        await check();
    },

    async 'an interrupted discard says what it knows, and goes on'(user, site) {
        await failJobs(site, 100);
        // The server carries out the sixtieth deletion, but its reply is lost, and the later requests are too.
        await user.tab.run(async () => {
            const { prototype } = (await import('./nats/jetstream.js')).JetStream, { call } = prototype;
            const { NoReplyError } = await import('./nats/connection.js');
            let deletions = 0;
            prototype.call = async function (...request) {
                const turn = request[0].startsWith('STREAM.MSG.DELETE') && !window.isMended ? ++deletions : 0;
                const reply = turn <= 60 && await call.apply(this, request);
                if (turn >= 60)
                    throw new NoReplyError('The connection was lost.');
                return reply;
            };
        });
        await user.go('dead-letters');
        await user.click('Discard all 100');
        await user.fill({ confirmation: 'DEAD' });
        await user.click('Discard');
        await user.sees(/erases 41 dead letters.*so far: at least 59\. The server may have carried it out/s, 'dialog');
        await user.tab.run(() => void (window.isMended = true));
        await user.click('Discard');
        await user.sees('Discarded 40 dead letters', '#toasts');
        await holds(site, 'DEAD', 0);
    },
};
