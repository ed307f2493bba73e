// buckets.mjs: keys and objects can be edited, transferred and removed, also on a slow link and in a full store.
/* global document, window */
import assert from 'node:assert/strict';
import { soon } from '../user.mjs';
import { chooseLargeFile, holds, store, stored } from './steps.mjs';

async function editKey(user, site, value) {
    await site.run('midge kv add b && midge kv put b k old');
    await user.go('key', { bucket: 'b', key: 'k' });
    await user.click('Edit');
    await user.fill({ value });
}

export default {
    async 'typed text returns after a conflict and Back, and the conflict with it'(user, site) {
        await editKey(user, site, 'mine');
        await site.put('$KV.b.k', 'theirs');
        await user.click('Save');
        await user.sees('Nothing was changed yet', 'dialog');
        await user.tab.run(() => window.history.back());
        await user.sees('Not subscribed');
        await user.tab.run(() => window.history.forward());
        await user.sees('revision 2');
        await user.click('Edit');
        assert.equal(await user.valueOf('value'), 'mine');
        await user.sees(/theirs.*Another client has changed this key/s, 'dialog');
    },

    async 'a reload asks while typed text is not saved'(user, site) {
        for (const [key, questions] of [['Escape', 1], ['Enter', 0]]) {
            await user.sees('connected', 'header');
            await editKey(user, site, key);
            await user.clickAt('dialog textarea', 1); // A browser asks only after a real input.
            await user.press(key, { ctrl: key === 'Enter' });
            await user.sees(key === 'Enter' ? 'was saved' : 'Escape does not discard');
            const before = user.tab.questions;
            await user.visit(site.link.url);
            assert.equal(user.tab.questions - before, questions);
        }
    },

    async 'both values of a conflict are visible in a low window'(user, site) {
        await user.tab.resize(1366, 650);
        try {
            await editKey(user, site, 'mine');
            await site.put('$KV.b.k', 'theirs');
            await user.click('Save');
            await user.sees('Nothing was changed yet', 'dialog');
            assert.deepEqual(await user.tab.run(() => [...document.querySelectorAll('dialog textarea, dialog .payload pre')].map((e) => {
                const { x, y } = e.getBoundingClientRect();
                return e.contains(document.elementFromPoint(x + 20, y + 20));
            })), [true, true]);
            await user.sees('Nothing was changed yet. Read the warning', 'dialog');
        } finally {
            await user.tab.resize(1280, 800);
        }
    },

    async 'a save whose reply was lost is no conflict for the next'(user, site) {
        await editKey(user, site, 'first');
        await user.tab.run(async () => {
            const { prototype } = (await import('./nats/jetstream.js')).JetStream, { store: send } = prototype;
            const { NoReplyError } = await import('./nats/connection.js');
            prototype.store = async function (...message) {
                prototype.store = send;
                await send.apply(this, message);
                throw new NoReplyError('The reply is lost.');
            };
        });
        await user.click('Save');
        await user.sees('may have carried it out', 'dialog');
        await user.fill({ value: 'second' });
        await user.commit('Save', 'revision 3');
    },

    async 'a full bucket says how a key can be removed'(user, site) {
        await site.run('midge kv add b --max-bucket-size 100 --history 5');
        await site.put('$KV.b.k', 'x'.repeat(40));
        await user.go('key', { bucket: 'b', key: 'k' });
        await user.click('Delete');
        await user.fill({ confirmation: 'k' });
        await user.click('Delete');
        await user.sees('purge the subject $KV.b.k', 'dialog');
        await user.go('stream', { stream: 'KV_b', subject: '$KV.b.k' });
        await user.click('Purge');
        await user.commit('Purge', 'Purged 1 message', 'KV_b');
    },

    async 'an upload finds its name in another Unicode normalization'(user, site) {
        const name = 'Müller.txt';
        await site.run('midge object add files');
        await store(site, name.normalize('NFD'), 'old');
        await user.go('store', { bucket: 'files' });
        await user.click('Upload');
        await user.fill({ file: { name: name.normalize('NFC'), bytes: 'new' } });
        await user.click('Upload');
        await user.sees('An object of that name exists', 'dialog');
        await user.commit('Upload', 'Stored', name);
        assert.equal(await stored(site, name.normalize('NFD')), 'new');
        await holds(site, 'OBJ_files', 2);
    },

    async 'the chunks of an interrupted upload are shown, and can be removed at once'(user, site) {
        await site.run('midge object add files --max-bucket-size 8MB');
        await site.fill(40, () => '$O.files.C.gone', () => new Uint8Array(128 << 10));
        await chooseLargeFile(user, 'report');
        await user.sees('Unfinished uploads take 5', 'main');
        await user.click('Upload');
        await user.sees('The store is full', 'dialog');
        await user.click('Cancel');
        await user.click('Leftovers');
        await user.sees('40 chunks of 1 upload arrived within the last day', 'dialog');
        await user.fill({ scope: 'all' });
        await user.commit('Remove', 'Removed 40 chunks', 'files');
        await chooseLargeFile(user, 'report');
        await user.commit('Upload', 'Stored report');
    },

    async 'a slow download shows its progress, and can be cancelled'(user, site) {
        await site.run('midge object add files && head -c 8000000 /dev/zero | midge object put files --name large');
        await user.go('store', { bucket: 'files' });
        await user.sees('Download');
        site.link.throttle(250000);
        await user.click('Download');
        await soon('the first progress', async () => {
            const done = await user.tab.run(() => document.querySelector('#toasts progress').value);
            assert(done > 0 && done < 0.4);
        });
        await user.click('Cancel');
        await user.lists('#toasts .notice', ['You have cancelled the download.']);
    },

    async 'a slow upload leaves room for the other requests of the page'(user, site) {
        await site.run('midge object add files');
        await chooseLargeFile(user, 'report');
        site.link.throttle(250000);
        await user.click('Upload');
        await user.lists('dialog progress:not([hidden])', ['']);
        await user.refresh();
        assert.deepEqual(await user.texts('main .notice'), []);
        site.link.mend();
        await user.sees('Stored report', '#toasts');
    },

    async 'sealed stores and mirrors offer no change of an object'(user, site) {
        await site.run('midge object add files');
        await store(site, 'a', 'x');
        await site.run('midge stream add OBJ_copy --mirror OBJ_files && midge object seal files --force');
        for (const [bucket, buttons] of [['files', ['Delete', 'Download']], ['copy', ['Delete']]]) {
            await user.go('store', { bucket });
            await user.lists('main .actions button', buttons);
        }
    },
};
