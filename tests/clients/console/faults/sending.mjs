// sending.mjs: the console reports what the server has done with a message or a subscription.
import { writeFileSync } from 'node:fs';
import { startConsole } from '../site.mjs';
import { holds } from './steps.mjs';

// Runs a case on a server of its own.
const onServer = (config, test) => async (user, site) => {
    const peer = await startConsole(config);
    await user.visit(`${peer.console}#publish`);
    await user.sees('Not subscribed');
    await test(user, peer);
    await user.visit(site.link.url);
    await peer.close();
};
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
};
