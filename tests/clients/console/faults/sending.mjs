// sending.mjs: the console reports what the server has done with a message or a subscription.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { holds, onServer } from './steps.mjs';

const denying = (subject) => `no_auth_user: u, mappings { "pay.*": "secret.$1" }
    authorization { users: [{ user: u, password: p, permissions { publish { deny: "${subject}" } } }] }`;

export default {
    async 'a publish reports the ack of the stream, although a service replies first'(user, site) {
        await site.run('midge stream add S');
        const service = site.nc.subscribe('S', { callback: (_, m) => m.respond('{"ok":true}') });
        await site.nc.flush();
        for (let seq = 1; seq <= 3; seq++) {
            await user.fill({ to: 'S', mode: 'stream', payload: `${seq}` });
            await user.commit('Send', `Stored in S as message ${seq}`);
        }
        await holds(site, 'S', 3);
        service.unsubscribe();
    },

    'a refusal is reported although a mapping has renamed the subject': onServer(denying('secret.>'), async (user) => {
        for (const [mode, token] of [['publish', 'a'], ['request', 'b'], ['stream', 'c']]) {
            await user.fill({ to: `pay.${token}`, mode });
            await user.click('Send');
            await user.sees(new RegExp(`Missing permission.*secret\\.${token}`, 's'), 'main form');
        }
    }),

    'a refused subject works once the right is granted': onServer(denying('news'), async (user, peer) => {
        await user.fill({ to: 'news', mode: 'publish' });
        await user.click('Send');
        await user.sees('Missing permission', 'main form');
        writeFileSync(peer.config, `max_payload: 1MB\nstore_dir: "${peer.folder}"\n${denying('other')}`);
        peer.child.kill('SIGHUP');
        await peer.logs(/Reloaded server configuration/);
        await user.commit('Send', 'Published to news');
    }),

    'a subscription above the limit is not shown as live': onServer('max_subs: 1', async (user) => {
        await user.fill({ subject: 'news' });
        await user.click('Subscribe');
        await user.sees('maximum subscriptions exceeded', 'main');
    }),

    async 'a trace says that no stream stores a mistyped subject, although a subscriber takes it'(user, site) {
        await site.run(`midge stream add S --subjects 'orders.*'`);
        const all = site.nc.subscribe('*.new');
        await site.nc.flush();
        await user.fill({ to: 'ordres.new', mode: 'trace' });
        await user.commit('Send', 'Traced');
        await user.sees('No stream stores this', '.trace .warning');
        await user.fill({ to: 'orders.new' });
        await user.commit('Send', 'Traced');
        await user.lists('.trace .notice', []);
        all.unsubscribe();
    },

    'a trace says that a weighted mapping chooses at random': onServer('mappings { a: [{ dest: b, weight: 50% }], c: d }', async (user) => {
        for (const to of ['a', 'c']) {
            await user.fill({ to, mode: 'trace' });
            await user.commit('Send', 'Traced');
            assert.equal((await user.texts('.trace'))[0].includes('at random'), to === 'a');
        }
    }),

    async 'a request waits for as long as the user wants'(user, site) {
        site.nc.subscribe('mute', { max: 1 });
        await site.nc.flush();
        await user.fill({ to: 'mute', mode: 'request', timeout: '200ms' });
        await user.sees('--timeout 200ms', '.command');
        await user.click('Send');
        await user.sees('No reply on mute within 0.2 s');
    },

    async 'Stop shows what has arrived while a message was open'(user, site) {
        await user.fill({ subject: 'news' });
        await user.click('Subscribe');
        await user.fill({ to: 'news', payload: 'first' });
        await user.commit('Send', 'Published');
        await user.expand('first');
        await user.sees('paused', '.live');
        site.nc.publish('news', 'second');
        await user.sees('2 messages received');
        await user.click('Stop');
        await user.lists('.messages .preview', ['second', 'first']);
    },
};
