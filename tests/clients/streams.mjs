// streams.mjs: features of streams where they meet, through the official JavaScript client. The same walk runs on one
// server, and on three with replicated streams whose leaders change on the way.
import assert from 'node:assert/strict';
import { until, withCluster } from './cluster.mjs';
import { load, Peer, runAll } from './peer.mjs';

const { jetstream, jetstreamManager } = load('@nats-io/jetstream');

const SECOND = 1e9;

class Walk {
    static async start(peer, replicas) {
        const nc = await peer.connect();
        await until('JetStream', async () => (await jetstreamManager(nc, { timeout: 500 })) !== undefined);
        return Object.assign(new Walk(), { nc, replicas, js: jetstream(nc), jsm: await jetstreamManager(nc) });
    }

    // A new cluster refuses until its leader has heard from all servers.
    async add(config) {
        await until(`stream ${config.name}`, async () =>
            (await this.jsm.streams.add({ num_replicas: this.replicas, ...config })) !== undefined);
    }

    publish(subject, data = '', options = {}) {
        return this.js.publish(subject, data, { retries: 40, ...options });
    }

    has(name, check) {
        return until(`the state of ${name}`, async () => {
            const { state } = await this.jsm.streams.info(name, { subjects_filter: '>' });
            return check(state) || state;
        });
    }

    async changeLeader(name) {
        if (this.replicas === 1)
            return;
        const { leader } = (await this.jsm.streams.info(name)).cluster;
        await until(`another leader of ${name}`, async () => {
            const { cluster } = await this.jsm.streams.info(name);
            if (cluster.leader === leader)
                await this.nc.request(`$JS.API.STREAM.LEADER.STEPDOWN.${name}`);
            return Boolean(cluster.leader) && cluster.leader !== leader;
        });
    }
}

async function schedules(w) {
    await w.add({ name: 'PLAN', subjects: ['plan.>'], retention: 'interest', allow_msg_schedules: true });
    await w.jsm.consumers.add('PLAN', { durable_name: 'c', filter_subject: 'plan.out.*', ack_policy: 'explicit' });
    await w.publish('plan.tick', '', {
        schedule: { specification: { cron: '* * * * * *' }, timezone: 'America/Denver', target: 'plan.out.tick' },
    });
    const once = { schedule: { specification: new Date(Date.now() + 1000), target: 'plan.out.once' } };
    await Promise.all(Array.from({ length: 600 }, (_, i) => w.publish(`plan.${i}`, '', once)));
    await w.has('PLAN', (s) => s.subjects?.['plan.out.once'] === 600 && s.num_subjects === 3);
    await w.changeLeader('PLAN');
    const { state } = await w.jsm.streams.info('PLAN');
    await w.has('PLAN', (s) => s.last_seq > state.last_seq && s.subjects['plan.out.once'] === 600);
    await w.jsm.streams.delete('PLAN');
}

async function batches(w) {
    await w.add({
        name: 'KEYS', subjects: ['key.*'], max_msgs: 4, max_msgs_per_subject: 1, allow_atomic: true, allow_direct: true,
    });
    for (const key of 'abcd')
        await w.publish(`key.${key}`, 'old');
    const batch = await w.js.startBatch('key.c', 'new');
    assert.equal((await batch.commit('key.d', 'new')).count, 2);
    await w.changeLeader('KEYS');
    await until('the last values', async () => {
        const values = [];
        for await (const m of await w.jsm.direct.getLastMessagesFor('KEYS', { multi_last: ['key.*'] }))
            values.push(m.string());
        return values.join() === 'old,old,new,new' || values;
    });
}

async function queues(w) {
    await w.add({ name: 'JOBS', subjects: ['jobs'], retention: 'interest' });
    await w.add({ name: 'COPY', mirror: { name: 'JOBS' } });
    await w.add({ name: 'ALL', sources: [{ name: 'JOBS' }] });
    await w.has('JOBS', (s) => s.consumer_count === 2);
    for (const total of [5, 10]) {
        for (let i = 0; i < 5; i++)
            await w.publish('jobs');
        for (const name of ['COPY', 'ALL']) {
            await w.changeLeader(name);
            await w.has(name, (s) => s.messages === total);
        }
    }
    await w.has('JOBS', (s) => s.messages === 0);
}

async function markers(w) {
    await w.add({ name: 'SEEN', subjects: ['seen.*'], max_age: SECOND, subject_delete_marker_ttl: 600 * SECOND });
    await Promise.all(Array.from({ length: 1500 }, (_, i) => w.publish(`seen.${i}`)));
    await w.has('SEEN', (s) => s.messages === 1500 && s.last_seq >= 3000);
}

async function walk(peer, replicas) {
    const w = await Walk.start(peer, replicas);
    await Promise.all([schedules, batches, queues, markers].map((part) => part(w)));
    await w.nc.close();
}

await runAll({
    async 'on one server'() {
        const peer = await Peer.start('jetstream {}');
        await walk(peer, 1);
        return peer;
    },
    'on three servers': () => withCluster([], (peers) => walk(peers[0], 3)),
}, 140000);
