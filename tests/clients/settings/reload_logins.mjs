// reload_logins.mjs: the reloads of reloads.mjs that need another way to log in than its site has.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { nats } from '../peer.mjs';
import { accountToken, FREE, keyPair, sign } from '../tokens.mjs';
import { plain } from './reload_probes.mjs';
import { Server, until } from './world.mjs';

async function reload(server, config) {
    const count = () => server.output.split('Reloaded server configuration').length, before = count();
    server.configure(config);
    server.child.kill('SIGHUP');
    await until(() => count() > before, () => `the reload:\n${server.output}`);
}

const areOpen = (connections) => Promise.all(connections.map(async (c) => !c.closed && await c.sync() !== undefined));

// Before the reload, only the first login is admitted for sure. After it and after a restart, only the second one is.
async function swap(before, after, logins, { keeps = false } = {}) {
    const server = await Server.make(), openAll = () => Promise.all(logins.map((login) => plain(server, login)));
    await server.run(before);
    const [old] = await openAll();
    assert.deepEqual(await areOpen([old]), [true]);
    await reload(server, after);
    await until(async () => (await areOpen([old]))[0] === keeps, 'the close of the old login');
    assert.deepEqual(await areOpen(await openAll()), [false, true]);
    await server.stop();
    await server.run(after);
    assert.deepEqual(await areOpen(await openAll()), [false, true]);
    await server.close();
}

function operatorMode() {
    const operator = keyPair('O'), accounts = [keyPair('A'), keyPair('A')], keys = accounts.map((pair) => pair.getPublicKey());
    const config = (more = {}) => ({
        operator: sign(operator, { sub: operator.getPublicKey(), nats: { type: 'operator', version: 2 } }), resolver: 'MEMORY',
        resolver_preload: Object.fromEntries(accounts.map((pair, i) => [keys[i], accountToken(operator, pair, i === 0 ? more : {})])),
    });
    const users = accounts.map((pair) => sign(pair, { sub: keyPair('U').getPublicKey(), nats: { ...FREE, bearer_token: true } }));
    return { accounts, keys, config, users, logins: users.map((jwt) => ({ jwt })) };
}

// The hub must see the user that the remote has after the reload.
async function changeRemote(hubConfig, remotes, names) {
    const [hub, leaf] = [await Server.make(), await Server.make()];
    const leafConfig = (i) => ({ leafnodes: { remotes: [{ url: `nats://${hub.address('leaf')}`, ...remotes(leaf)[i] }] } });
    const isLinked = (i) => async () => `${(await hub.page('leafz')).json.leafs.map((l) => l.account)}` === names[i];
    await hub.run({ ...hubConfig, leafnodes: { listen: hub.address('leaf') } });
    await leaf.run(leafConfig(0));
    await until(isLinked(0), 'the first user');
    await reload(leaf, leafConfig(1));
    await until(isLinked(1), 'the second user');
    await Promise.all([hub.close(), leaf.close()]);
}

const seedOf = (pair) => new TextDecoder().decode(pair.getSeed());

export const loginTests = {
    async 'the single user, password and token'() {
        const user = (name, password) => ({ authorization: { user: name, password } });
        await swap(user('a', 'p'), user('b', 'p'), [{ user: 'a', pass: 'p' }, { user: 'b', pass: 'p' }]);
        await swap(user('a', 'p'), user('a', 'q'), [{ user: 'a', pass: 'p' }, { user: 'a', pass: 'q' }]);
        await swap({ authorization: { token: 'p' } }, { authorization: { token: 'q' } }, [{ auth_token: 'p' }, { auth_token: 'q' }]);
    },

    async 'the keys of operator mode'() {
        const { keys, config, users, logins } = operatorMode();
        await swap(config(), config({ revocations: { '*': 2 ** 32 } }), logins);
        await swap(config(), { ...config(), resolver_pinned_accounts: [keys[1]] }, logins);
        await swap({ ...config(), default_sentinel: users[0] }, config(), [{}, logins[1]], { keeps: true }); // Its JWT stays valid.
    },

    async 'the credentials and the nkey of a remote'() {
        const pairs = [nats.nkeys.createUser(), nats.nkeys.createUser()], { accounts, keys, config } = operatorMode();
        const byNkey = Object.fromEntries(['A', 'B'].map((name, i) => [name, { users: [{ nkey: pairs[i].getPublicKey() }] }]));
        await changeRemote({ accounts: byNkey }, () => pairs.map((pair) => ({ nkey: seedOf(pair) })), ['A', 'B']);
        await changeRemote(config(), (leaf) => pairs.map((pair, i) => {
            const path = join(leaf.folder, `${i}.creds`), jwt = sign(accounts[i], { sub: pair.getPublicKey(), nats: FREE });
            writeFileSync(path, [['NATS USER JWT', jwt], ['USER NKEY SEED', seedOf(pair)]].map(([name, text]) => `-----BEGIN ${name}-----\n${text}\n------END ${name}------\n`).join(''));
            return { credentials: path };
        }), keys);
    },
};
