// tasks.mjs: the user can finish what the page has begun.
/* global document, window */
import assert from 'node:assert/strict';
import { beginUpload, chooseLargeFile, holds, QUEUE, store, stored } from './steps.mjs';

const TOPIC = 'homeassistant/sensor/0x00158d0001a2b3c4/temperature/state';

export default {
    async 'a long topic is shown in full, and stays open with its properties'(user, site) {
        const device = await site.device({ clientId: 'sensor', protocolVersion: 5 });
        await device.publishAsync(TOPIC, 'first', { qos: 1, retain: true, properties: { contentType: 'text/plain', userProperties: { unit: 'celsius' } } });
        await user.go('mqtt', { search: 'homeassistant' });
        await user.expand(TOPIC);
        assert(await user.tab.run(() => [...document.querySelectorAll('.subject')].every((e) => e.scrollWidth <= e.clientWidth)));
        await device.publishAsync(TOPIC, 'second', { qos: 1, retain: true });
        await device.endAsync();
        await user.refresh();
        await user.sees(/(?=.*text\/plain)(?=.*unitcelsius).*first/, 'details[open]');
        await user.inspect('mqtt-long-topic');
    },

    async 'the letters of a deleted consumer do not stop a redrive'(user, site) {
        await site.run(`${QUEUE} && for c in a b; do midge consumer add JOBS $c --filter jobs.$c --dead-letter dead.w && midge pub -Jq jobs.$c m &&
            midge consumer next JOBS $c --term; done`);
        await holds(site, 'DEAD', 2);
        await user.go('consumer', { stream: 'JOBS', consumer: 'a' });
        await user.click('Delete');
        await user.sees('its dead letters (1) cannot be redriven', 'dialog');
        await user.commit('Delete', 'was deleted', 'a');
        await user.go('dead-letters');
        await user.click('Redrive 2');
        await user.click('Redrive');
        await user.sees('the consumer a no longer exists. Redriven: 1', 'dialog');
        assert.equal((await site.take('JOBS', 'b')).subject, 'jobs.b');
    },

    async 'a consumer that cannot go to a sequence says so first'(user, site) {
        await site.run('midge stream add S && midge consumer add S c --deliver new');
        await user.go('consumer', { stream: 'S', consumer: 'c' });
        await user.click('Reset');
        await user.sees('cannot go to a sequence', 'dialog label:has(input:disabled)');
        await user.commit('Reset', 'goes on at message', 'c');
    },

    async 'a reload during an upload asks first, and a cut link leaves no chunks'(user, site) {
        const asksToStay = () => user.tab.run(() => !window.dispatchEvent(new Event('beforeunload', { cancelable: true })));
        await site.run('midge object add files');
        await chooseLargeFile(user, 'report');
        assert.equal(await asksToStay(), false);
        await beginUpload(user, site);
        assert.equal(await asksToStay(), true);
        site.link.cut();
        await user.sees('The object was not stored', 'dialog');
        assert((await site.state('OBJ_files')).messages > 0);
        site.link.mend();
        await holds(site, 'OBJ_files', 0);
    },

    async 'only old chunks without a record are removed'(user, site) {
        await site.run('midge object add files');
        await store(site, 'kept', 'whole');
        await site.fill(6, (i) => `$O.files.C.${['lost', 'late', 'gone'][i % 3]}`);
        await user.go('store', { bucket: 'files' });
        await user.click('Leftovers');
        await user.sees('no such leftovers', 'dialog');
        await user.click('Cancel');
        // The server's clock seems a day ahead, so all chunks up to now are old, and later ones are not.
        await user.rewriteReplies((_, reply) => ({ ...reply, ts: (window.tomorrow ??= reply.ts && new Date(Date.parse(reply.ts) + 86400000).toISOString()) }));
        await user.click('Leftovers');
        await user.sees('6 chunks of 3 uploads', 'dialog');
        await user.inspect('leftovers');
        const [commands] = await user.texts('dialog .command pre');
        await site.run(commands.split('\n').find((line) => line.includes('C.gone')));
        await site.put('$O.files.C.late', 'it goes on');
        await user.commit('Remove', 'Removed 2 chunks', 'files');
        await holds(site, 'OBJ_files', 5);
        assert.equal(await stored(site, 'kept'), 'whole');
    },

    async 'an open line stays while more arrive, and after Back'(user, site) {
        await site.run(`${QUEUE} && midge consumer add JOBS w --dead-letter dead.w`);
        await site.fill(40, () => 'jobs.a', (i) => `job-${i}.`);
        await site.run('midge consumer next JOBS w --term --count 25');
        await user.go('dead-letters');
        await user.sees('25 dead letters', '.toolbar');
        await user.expand('job-3.');
        await user.sees('job-3.', '.opened');
        await site.run('midge consumer next JOBS w --term --count 15');
        await user.sees('40 dead letters', '.toolbar');
        await user.sees('job-3.', '.opened');

        await user.go('stream', { stream: 'DEAD' });
        await user.expand('job-30.');
        await user.click('Permalink');
        await site.fill(40, () => 'dead.other');
        await user.tab.run(() => window.history.back());
        await user.sees('job-30.', '.opened');
    },
};
