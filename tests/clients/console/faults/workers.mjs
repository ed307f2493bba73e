// workers.mjs: the page names the job and the worker that the server knows to hang, and counts what a redrive runs.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { load, sleep } from '../../peer.mjs';
import { shell } from '../user.mjs';
import { holds, onServer, QUEUE } from './steps.mjs';

const VIEWER = /user: viewer.*?(permissions \{.*?\})/s.exec(readFileSync('docs/operations.md', 'utf8'))[1];
const WITH_VIEWER = `no_auth_user: admin, authorization { users: [{ user: admin, password: p }, { user: viewer, password: p, ${VIEWER} }] }`;
const CONSUMER = { stream: 'JOBS', consumer: 'w' };

async function becomeViewer(user) {
    await user.click('Sign in');
    await user.fill({ user: 'viewer', password: 'p' });
    await user.press('Enter');
    await user.sees('viewer', 'header');
}

const hungAfter = (flags, delay) => async (user, site) => {
    await site.run(`${QUEUE} && midge consumer add JOBS w --wait 1h --max-deliver 3 --dead-letter dead.w ${flags} &&
        midge pub -Jq jobs.a retried && midge pub -Jq jobs.b hung`);
    const [first] = [await site.take('JOBS', 'w'), await site.take('JOBS', 'w')];
    first.nak(delay);
    await site.info('JOBS', 'w');
    await site.run('midge consumer edit JOBS w --wait 1s');
    await user.go('consumer', CONSUMER);
    await user.sees('Oldest message whose ack wait has run outMessage 2');
    await user.click('Send to dead letters');
    await user.commit('Send', 'Message 2 is a dead letter now');
};

export default {
    'the hung job is named, and not one that a NAK has delayed': hungAfter('', 600000),
    'the hung job is named, and not one whose delay has ended': hungAfter('', 200),
    'the hung job is named, and not one that a NAK has given back': hungAfter('', undefined),
    'the hung job is named, although a backoff delays both': hungAfter('--backoff 10m', undefined),

    // The server's problem takes a minute to begin.
    'a hung worker is one problem on each page, also for a reader': onServer(WITH_VIEWER, async (user, peer) => {
        await shell(peer, `${QUEUE} && midge pub -Jq jobs.hung m --count 2 && midge pub -Jq jobs.busy m --count 2 &&
            midge consumer add JOBS w --filter jobs.hung --wait 1h && midge consumer add JOBS busy --filter jobs.busy --dead-letter dead.w`);
        const nc = await peer.connect({ name: 'packer-7' }), js = load('@nats-io/jetstream').jetstream(nc);
        const take = async (name) => (await js.consumers.get('JOBS', name)).next();
        const [retried, , busy] = [await take('w'), await take('w'), await take('busy')];
        retried.nak(600000);
        await nc.flush();
        await shell(peer, 'midge consumer edit JOBS w --wait 1s');
        // This worker goes on reporting progress for a job that is a dead letter.
        const reports = setInterval(() => busy.working(), 1000);
        try {
            await user.go('consumer', { stream: 'JOBS', consumer: 'busy' });
            await user.click('Send to dead letters');
            await user.commit('Send', 'is a dead letter now');
            await user.go('overview');
            await sleep(60000);
            await user.sees(/JOBS \/ w has messages that no client reads.*Message 2 was delivered 1 time without an ack, last to packer-7/, '.problems');
            await user.sees('JOBS / busy has messages that no client reads', '.problems');
            await user.lists('.problems .badge', ['no reader']);
            await becomeViewer(user);
            for (const [page, params] of [['overview', {}], ['consumer', CONSUMER]]) {
                await user.go(page, params);
                await user.sees(/the worker of message 2 hangs or has stopped.*restart/s);
            }
        } finally {
            clearInterval(reports);
            await nc.close();
        }
    }),

    async 'a job that a worker has got again needs a consent'(user, site) {
        await site.run(`${QUEUE} && midge consumer add JOBS w --wait 1h --dead-letter dead.w && midge pub -Jq jobs.a m`);
        const job = await site.take('JOBS', 'w');
        await user.go('consumer', CONSUMER);
        await user.click('Send to dead letters');
        await user.sees('Send message 1', 'dialog');
        job.nak();
        await site.take('JOBS', 'w');
        await user.click('Send');
        await user.sees(/has got this message again.*Nothing was changed yet/s, 'dialog');
        await holds(site, 'DEAD', 0);
        await user.consent();
        await user.commit('Send', 'is a dead letter now');
    },

    async 'the worker of a job keeps its name when it has closed'(user, site) {
        await site.run(`${QUEUE} && midge consumer add JOBS w --wait 1h && midge pub -Jq jobs.a m`);
        const nc = await site.peer.connect({ name: 'packer-9' });
        await (await load('@nats-io/jetstream').jetstream(nc).consumers.get('JOBS', 'w')).next();
        await user.go('consumer', CONSUMER);
        await user.sees(/with a worker.*packer-9/, 'tbody');
        await nc.close();
        await user.sees(/worker closed.*packer-9.*, closed/, 'tbody');
        await user.go('consumer', CONSUMER);
        await user.sees(/worker closed.*packer-9/, 'tbody');
    },

    async 'the unfinished messages have pages, and say since when and until when'(user, site) {
        await site.run(`${QUEUE} && midge consumer add JOBS w --wait 1h && midge pub -Jq jobs.a m --count 45 && midge consumer next JOBS w --no-ack --count 44`);
        await site.take('JOBS', 'w');
        await user.go('consumer', CONSUMER);
        await user.click('Newer');
        await user.sees(/^45with a worker[\dms]+(1h|5\dm\w*)jobs.a.*packer-7/, 'tbody tr:last-child');
        await user.inspect('consumer-pages');
        await user.click('Oldest');
        await user.lists('tbody tr:first-child td:first-child', ['1']);
    },

    async 'a consumer with a single delivery is not called up to date'(user, site) {
        await site.run('midge stream add JOBS && midge consumer add JOBS w --max-deliver 1 && midge pub -Jq JOBS m && midge consumer next JOBS w --nak');
        await user.go('consumer', CONSUMER);
        await user.lists('.heading .badge', ['nothing to deliver']);
    },

    async 'a redrive that cannot delete its letters delivers nothing'(user, site) {
        await site.run(`midge stream add DEAD --subjects 'dead.>' --deny-delete && midge stream add JOBS --retention work &&
            midge consumer add JOBS w --dead-letter dead.w && midge pub -Jq JOBS m && midge consumer next JOBS w --term`);
        await holds(site, 'JOBS', 0);
        await user.go('dead-letters');
        await user.click('Redrive all');
        await user.click('Redrive');
        await user.sees('so nothing was redriven', 'dialog');
        await holds(site, 'JOBS', 0);
    },

    async 'the letters on an earlier subject are counted and listed'(user, site) {
        await site.run(`${QUEUE} && midge consumer add JOBS w --dead-letter dead.old && midge pub -Jq jobs.a m --count 3 && midge consumer next JOBS w --term --count 2`);
        await holds(site, 'DEAD', 2);
        await site.run('midge consumer edit JOBS w --dead-letter dead.new && midge consumer next JOBS w --term');
        await user.go('consumers');
        await user.lists('td[data-title="Dead letters"]', ['3']);
        await user.go('dead-letters', CONSUMER);
        await user.sees('Redrive all 3');
        await user.click('Redrive all');
        await user.sees('all its dead letters (3)', 'dialog');
        await user.commit('Redrive', 'Redrove 3 dead letters');
    },

    async 'a letter without its body is not called empty, nor the work of a worker'(user, site) {
        await site.run(`${QUEUE} && midge stream edit DEAD --max-msg-size 2000 && midge consumer add JOBS w --dead-letter dead.w`);
        await site.put('jobs.a', 'x'.repeat(5000));
        await site.run('midge consumer next JOBS w --no-ack && midge consumer dead-letter JOBS w 1 --force');
        await user.go('dead-letters');
        await user.expand('too large for the dead letter');
        await user.sees('A worker or an operator terminated it', '.opened');
    },

    'the reader of the guide sees what waits for an MQTT session': onServer(WITH_VIEWER, async (user, peer) => {
        const device = await load('mqtt').connectAsync(`mqtt://${await peer.addressOf('MQTT clients')}`, { clientId: 'away', clean: false });
        await device.subscribeAsync('orders/#', { qos: 1 });
        await device.endAsync();
        const shop = await load('mqtt').connectAsync(`mqtt://${await peer.addressOf('MQTT clients')}`);
        await shop.publishAsync('orders/new', 'x', { qos: 1 });
        await shop.endAsync();
        await becomeViewer(user);
        await user.go('mqtt', { tab: 'sessions' });
        await user.lists('td[data-title=Queued]', ['1']);
        assert.deepEqual(await user.texts('main .notice'), []);
    }, ['--mqtt', '-1']),
};
