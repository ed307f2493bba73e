// faults.mjs: the console keeps data, says what is so, and finds what it shows, also while another client acts.
//
// The cases of faults/ share one browser and one server, and each begins without streams. ONLY is a pattern for their names.
import assert from 'node:assert/strict';
import { api } from '../monitored.mjs';
import { load, nats, runAll } from '../peer.mjs';
import { expectWarnings, PLAINTEXT, PLAIN_ERASE, VIOLATION } from '../warnings.mjs';
import buckets from './faults/buckets.mjs';
import losses from './faults/losses.mjs';
import races from './faults/races.mjs';
import reports from './faults/reports.mjs';
import searches from './faults/searches.mjs';
import sending from './faults/sending.mjs';
import tasks from './faults/tasks.mjs';
import workers from './faults/workers.mjs';
import { Link } from './link.mjs';
import { startConsole } from './site.mjs';
import { shell, withUser } from './user.mjs';

const only = new RegExp(process.env.ONLY ?? '');

async function openSite() {
    const peer = await startConsole(`no_auth_user: admin
        authorization { users: [{ user: admin, password: p }, { user: writer, password: p, permissions { publish { deny: "$JS.API.STREAM.PURGE.*" } } }] }`, ['--mqtt', '-1']);
    const nc = await peer.connect({ name: 'packer-7' }), js = load('@nats-io/jetstream').jetstream(nc, { timeout: 60000 });
    const call = (subject, body) => api(nc, subject, body);
    const site = {
        peer, nc, call, link: await Link.open(peer.console),
        run: (line) => shell(peer, line),
        state: async (stream) => (await call(`STREAM.INFO.${stream}`)).state,
        info: (stream, name) => call(`CONSUMER.INFO.${stream}.${name}`),
        take: async (stream, name) => (await js.consumers.get(stream, name)).next({ expires: 60000 }),
        device: async (options) => load('mqtt').connectAsync(`mqtt://${await peer.addressOf('MQTT clients')}`, options),
        async put(subject, data, fields = {}) {
            const headers = nats.headers();
            Object.entries(fields).forEach(([name, value]) => headers.set(name, value));
            assert.equal((await nc.request(subject, data, { timeout: 60000, headers })).json().error, undefined);
        },
        // Publishes the messages 1 to `count`, and waits for the last.
        async fill(count, subjectOf, payloadOf = (i) => `${i}`) {
            for (let i = 1; i <= count; i++) {
                if (i % 2000 === 0 || i === count)
                    await nc.request(subjectOf(i), payloadOf(i), { timeout: 60000 });
                else
                    nc.publish(subjectOf(i), payloadOf(i));
            }
        },
    };
    await site.run('midge health --wait 60s');
    return site;
}

expectWarnings({
    '*': [PLAINTEXT, PLAIN_ERASE, VIOLATION, /^Problem (key_stopped|consumer_unread|dead_letters_failing|stream_full|stream_slow|consumer_stalled|publishes_refused):/,
        /dead letter/, /maximum subscriptions exceeded/, /no stream listens/],
});

await runAll({
    faults: withUser(async (user) => {
        const site = await openSite(), failed = [];
        for (const [name, test] of Object.entries({ ...buckets, ...losses, ...races, ...reports, ...searches, ...sending, ...tasks, ...workers }).filter(([title]) => only.test(title))) {
            await user.visit(`${site.link.url}#publish`);
            await user.sees('Not subscribed');
            try {
                await test(user, site);
                assert.deepEqual(user.tab.errors.splice(0), []);
                console.log(`ok: ${name}`);
            } catch (error) {
                failed.push(name);
                console.log(`not ok: ${name}\n${error.stack}`);
            }
            site.link.mend();
            await user.go('publish');
            for (const stream of (await site.call('STREAM.NAMES')).streams ?? []) {
                if (!stream.startsWith('$MQTT_'))
                    await site.call(`STREAM.DELETE.${stream}`);
            }
        }
        assert.deepEqual(failed, []);
        await site.nc.close();
        return site.peer;
    }),
}, 1100000);
