// system_replies.mjs: each reply of the system account has the Go server's fields, on a leader and on a follower.
// Values depend on time and place, so only the paths and the types are compared. It needs the Go server in NATS_SERVER.
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { until } from './cluster.mjs';
import { freePort, Peer, runAll, skip } from './peer.mjs';
import { expectWarnings, PLAINTEXT } from './warnings.mjs';

const GO = process.env.NATS_SERVER ?? '';
if (!existsSync(GO))
    skip('NATS_SERVER names no program');

const REQUESTS = {
    IDZ: {}, STATSZ: {}, VARZ: {}, SUBSZ: {}, CONNZ: { auth: true }, ROUTEZ: {}, GATEWAYZ: {}, LEAFZ: {}, HEALTHZ: { details: true },
    ACCOUNTZ: { account: 'A' }, JSZ: { accounts: true, streams: true, consumer: true, config: true, raft: true },
    RAFTZ: { group: '_meta_' }, IPQUEUESZ: {}, EXPVARZ: {},
};
const ACCOUNT_REQUESTS = ['CONNZ', 'LEAFZ', 'SUBSZ', 'JSZ', 'INFO', 'STATZ'];
const UNCOMPARED = [
    /\.midge_/, // midge's additions
    /\.memstats\.|\.git_commit/, // the runtime
    /\.(lag|rtt|responses|last_seen|last_duration)\b|IPQUEUESZ\.data/, // These come and go.
];
const SINCE_2_15_4 = /VARZ\.data\.(max_connect_line|key_algorithms)/; // An older Go server lacks these.

function addPaths(paths, at, value) {
    if (value === null || typeof value !== 'object') {
        paths.add(`${at}: ${value === null ? null : typeof value}`);
        return;
    }
    for (const [key, item] of Object.entries(value))
        addPaths(paths, Array.isArray(value) ? `${at}[]` : `${at}.${key}`, item);
}

const ask = async (nc, subject, body = {}) => (await nc.request(subject, JSON.stringify(body), { timeout: 2000 })).json();

async function startCluster(program) {
    const [routes, peers] = [[await freePort(), await freePort(), await freePort()], []];
    for (const [i, port] of routes.entries()) {
        peers.push(await Peer.start(`server_name: s${i}, jetstream {}, system_account: SYS
            accounts { A { jetstream: enabled, users: [{ user: a, password: x }] }, SYS { users: [{ user: s, password: x }] } }
            cluster { name: C, listen: "127.0.0.1:${port}", routes: ${JSON.stringify(routes.map((r) => `nats://127.0.0.1:${r}`))} }`, program));
    }
    return peers;
}

// Server s0 leads everything. The consumer has passed two messages that do not match its filter.
async function prepare(app, admin) {
    const create = (what, body) => until(what, async () => (await ask(app, `$JS.API.${what}`, body)).error ?? true);
    await create('STREAM.CREATE.S', { name: 'S', subjects: ['s.*'], num_replicas: 3 });
    await create('CONSUMER.CREATE.S.C', { stream_name: 'S', config: { durable_name: 'C', filter_subject: 's.a', ack_policy: 'explicit' } });
    for (const [nc, what] of [[admin, 'META.LEADER.STEPDOWN'], [app, 'STREAM.LEADER.STEPDOWN.S'], [app, 'CONSUMER.LEADER.STEPDOWN.S.C']]) {
        await until(what, async () => /already leader/.test((await ask(nc, `$JS.API.${what}`, { placement: { preferred: 's0' } })).error?.description));
    }
    await ask(app, 's.b');
    await ask(app, 's.b');
    await app.request('$JS.API.CONSUMER.MSG.NEXT.S.C', '{"expires":300000000}', { timeout: 5000 });
}

async function survey(program) {
    const [peers, paths] = [await startCluster(program), new Set()];
    const apps = await Promise.all(peers.map((p) => p.connect({ user: 'a', pass: 'x' })));
    const admin = await peers[2].connect({ user: 's', pass: 'x' });
    await prepare(apps[0], admin);
    for (const [i, role] of ['leader', 'follower'].entries()) {
        const replies = {};
        for (const [name, body] of Object.entries(REQUESTS))
            replies[name] = await ask(admin, `$SYS.REQ.SERVER.${apps[i].info.server_id}.${name}`, body);
        for (const name of ACCOUNT_REQUESTS)
            replies[`account ${name}`] = await ask(admin, `$SYS.REQ.ACCOUNT.A.${name}`, { server_name: `s${i}` });
        addPaths(paths, role, replies);
        const { statsz } = replies.STATSZ;
        const [consumer] = replies.JSZ.data.account_details[0].stream_detail[0].consumer_detail;
        paths.add(`${role}: meta ${statsz.jetstream.meta.name}, ${statsz.active_accounts} accounts, at ${consumer.delivered.stream_seq}`);
    }
    await Promise.all([admin, ...apps].map((nc) => nc.close()));
    for (const peer of peers)
        await peer.close();
    return [...paths].filter((path) => !UNCOMPARED.some((pattern) => pattern.test(path)));
}

expectWarnings({
    '*': [PLAINTEXT],
});

await runAll({
    async 'a leader and a follower reply as the Go server does'() {
        const [ours, theirs] = await Promise.all([survey(), survey(GO)]);
        const differences = [...ours.filter((p) => !theirs.includes(p) && !SINCE_2_15_4.test(p)).map((p) => `+ ${p}`),
            ...theirs.filter((p) => !ours.includes(p)).map((p) => `- ${p}`)];
        assert(differences.length === 0, `\n${differences.join('\n')}`);
    },
});
