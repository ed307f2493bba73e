// loops.mjs: messages that return to their stream through a republish, a push consumer or a source.
import assert from 'node:assert/strict';
import { until } from './cluster.mjs';
import { isMidge, Peer, runAll, skip, WAIT_MS } from './peer.mjs';
import { expectWarnings, PLAINTEXT } from './warnings.mjs';

const ask = async (nc, subject, body = {}) => (await nc.request(subject, JSON.stringify(body), { timeout: WAIT_MS })).json();
async function api(nc, what, body) {
    const reply = await ask(nc, `$JS.API.${what}`, body);
    assert.equal(reply.error, undefined);
    return reply;
}
const stream = (nc, verb, name, more) => api(nc, `STREAM.${verb}.${name}`, { name, subjects: [`${name}.>`], max_msgs: 100, ...more });
const holds = (nc, name, count) =>
    until(`${name} has ${count} messages`, async () => (await api(nc, `STREAM.INFO.${name}`)).state.last_seq === count, WAIT_MS);

// Each account can copy the streams of the other.
const account = (name, other) => `${name} { jetstream: enabled, users: [{user: ${name}, password: p}]
    exports: [{service: "$JS.API.>"}, {service: "$JS.FC.>"}, {stream: "from.${name}.>"}]
    imports: [{service: {account: ${other}, subject: "$JS.API.>"}, to: "other.>"},
              {stream: {account: ${other}, subject: "from.${other}.>"}}] }`;

const withAccounts = (play) => async () => {
    const peer = await Peer.start(`jetstream {}\naccounts { ${account('X', 'Y')}\n${account('Y', 'X')} }`);
    const clients = await Promise.all(['X', 'Y'].map((user) => peer.connect({ user, pass: 'p' })));
    await play(peer, ...clients);
    await Promise.all(clients.map((nc) => nc.close()));
    return peer;
};

const probe = await Peer.start();
const onMidge = await isMidge(probe.port);
await probe.close();
if (!onMidge)
    skip('the Go server neither ends nor reports these loops');

expectWarnings({
    '*': [PLAINTEXT],
    'a republish loop across accounts ends with a warning': [/stops republishing a message/, /^Problem stream_full:/],
    'a loop of push consumers ends with a warning': [/keep returning to it/],
    'a loop of external sources ends with a warning, and a shared name causes none': [/keep returning to it/],
});

await runAll({
    'a republish loop across accounts ends with a warning': withAccounts(async (peer, x, y) => {
        await stream(x, 'CREATE', 'A', { subjects: ['from.Y.a'], republish: { src: 'from.Y.a', dest: 'from.X.a' } });
        await stream(y, 'CREATE', 'B', { subjects: ['from.X.a'], republish: { src: 'from.X.a', dest: 'from.Y.a' } });
        await ask(x, 'from.Y.a');
        await peer.logs(/'X > A' stops republishing/);
        await holds(x, 'A', 9);
        await holds(y, 'B', 8);
    }),

    'a loop of push consumers ends with a warning': withAccounts(async (peer, nc) => {
        const push = (from, to) => api(nc, `CONSUMER.CREATE.${from}.c`,
            { stream_name: from, config: { durable_name: 'c', ack_policy: 'explicit', deliver_subject: `${to}.x` } });
        for (const name of 'AB')
            await stream(nc, 'CREATE', name, { subjects: [`${name}.x`] });
        await push('A', 'B');
        await ask(nc, 'A.x');
        await holds(nc, 'B', 1);
        await push('B', 'A');
        await peer.logs(/'X > B' drops a message that sources or push consumers keep returning/);
        await holds(nc, 'A', 3);
    }),

    'a loop of external sources ends with a warning, and a shared name causes none': withAccounts(async (peer, x, y) => {
        const from = (owner, name) => ({ sources: [{ name, external: { api: 'other', deliver: `from.${owner}.d` } }] });
        await stream(x, 'CREATE', 'A');
        await stream(y, 'CREATE', 'B', from('X', 'A'));
        await stream(y, 'CREATE', 'A', { sources: [{ name: 'B' }] });
        await ask(x, 'A.x');
        await holds(y, 'A', 1);
        await stream(x, 'UPDATE', 'A', from('Y', 'B'));
        await peer.logs(/'X > A' drops a message that sources or push consumers keep returning/);
        await holds(y, 'A', 3);
        assert.doesNotMatch(peer.output, /'Y > A' drops/);
    }),
});
