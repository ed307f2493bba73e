// keys_admin.mjs: what the tests of ordering by key and dead letters share: a client that waits for what it needs.
import assert from 'node:assert/strict';
import { until } from './cluster.mjs';
import { load, nats, WAIT_MS } from './peer.mjs';

const { jetstream, jetstreamManager } = load('@nats-io/jetstream');

export const dead = (subject) => ({ 'midge.dead_letter': subject });

export function headersOf(fields) {
    const headers = nats.headers();
    Object.entries(fields).forEach(([name, value]) => headers.set(name, value));
    return headers;
}

export class Admin {
    static async connect(peer, replicas, options = {}, jsOptions = {}) {
        const nc = await peer.connect(options);
        await until('JetStream', async () => (await jetstreamManager(nc, { ...jsOptions, timeout: 500 })) !== undefined);
        const patient = { ...jsOptions, timeout: WAIT_MS };
        return Object.assign(new Admin(), { nc, replicas, js: jetstream(nc, patient), jsm: await jetstreamManager(nc, patient) });
    }

    // A new cluster refuses until its leader has heard from all servers.
    stream(config) {
        return until(`stream ${config.name}`, async () =>
            (await this.jsm.streams.add({ num_replicas: this.replicas, ...config })) !== undefined);
    }

    consumer(stream, name, metadata, more = {}) {
        return this.jsm.consumers.add(stream, { durable_name: name, ack_policy: 'explicit', ack_wait: 600e9, metadata, ...more });
    }

    publish(subject, data = '', options = {}) {
        return this.js.publish(subject, data, { retries: 40, ...options });
    }

    // Returns the consumer's info once `check` is true of it.
    async info(stream, name, check) {
        let info;
        await until(`the state of ${stream} > ${name}`, async () => check(info = await this.jsm.consumers.info(stream, name)) || info);
        return info;
    }

    // A pull may find no leader yet, or one that this server does not know of.
    async take(stream, name, count) {
        const taken = [];
        await until(`${count} messages of ${stream} > ${name}`, async () => {
            const consumer = await this.js.consumers.get(stream, name);
            for await (const m of await consumer.fetch({ max_messages: count - taken.length, expires: WAIT_MS }))
                taken.push(m);
            return taken.length === count;
        });
        return taken;
    }

    // Sends an ack of any kind, and waits until the consumer has it.
    ack(m, body) {
        return until(`the reply to ${body}`, async () => Boolean(await this.nc.request(m.msg.reply, body, { timeout: WAIT_MS })));
    }

    async changeLeader(stream, name) {
        const { leader } = (await this.info(stream, name, (i) => Boolean(i.cluster.leader))).cluster;
        await until(`another leader of ${name}`, async () => {
            const { cluster } = await this.jsm.consumers.info(stream, name);
            if (cluster.leader === leader)
                await this.nc.request(`$JS.API.CONSUMER.LEADER.STEPDOWN.${stream}.${name}`);
            return Boolean(cluster.leader) && cluster.leader !== leader;
        });
    }

    async backup(stream) {
        const sub = this.nc.subscribe(`_INBOX.backup.${stream}`);
        const { config, state, error } = await this.api(`STREAM.SNAPSHOT.${stream}`, { deliver_subject: sub.getSubject() });
        const chunks = [];
        assert.equal(error, undefined);
        for await (const m of sub) {
            if (m.data.length === 0)
                break;
            chunks.push(Buffer.from(m.data));
            m.respond();
        }
        return { config, state, bytes: Buffer.concat(chunks) };
    }

    // Returns the error's description, or undefined.
    async restore({ config, state, bytes }) {
        let subject;
        await until('the restore begins', async () => {
            const reply = await this.api(`STREAM.RESTORE.${config.name}`, { config, state });
            return Boolean(subject = reply.deliver_subject) || reply;
        });
        await until('the chunk is taken', async () => Boolean(await this.nc.request(subject, bytes, { timeout: WAIT_MS })));
        return (await this.nc.request(subject, '', { timeout: WAIT_MS })).json().error?.description;
    }

    async api(call, body = {}, options = {}) {
        return (await this.nc.request(`$JS.API.${call}`, JSON.stringify(body), { timeout: WAIT_MS, ...options })).json();
    }
}
