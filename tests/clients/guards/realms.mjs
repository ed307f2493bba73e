// realms.mjs: the four sources of a login, behind one interface: users of the configuration, an operator's JWTs, and an
// auth callout service in either mode. Each realm is one server that all cells share.
//
// Accounts and users are plain objects that a guard changes; `commit` makes the server follow them.
//   account: { name, limits: { payload, subs, conn, leaf }, imports, exports, revoked, expires, deleted }
//   user:    { account, pub, sub, responses, types, src, payload, subs, expires, pass, removed }
// Permissions are { allow, deny }. An import or export is { type: 'stream' or 'service', subject, account }.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { Peer } from '../peer.mjs';
import { claimsOf, FREE, keyPair, LIMITS, now, sign } from '../tokens.mjs';
import { eventually } from './checks.mjs';
import { WAYS } from './ways.mjs';

const LISTENERS = `server_name: hub
    jetstream: enabled
    mqtt { listen: "127.0.0.1:-1" }
    websocket { listen: "127.0.0.1:-1", no_tls: true, authorization { timeout: 60 } }
    leafnodes { listen: "127.0.0.1:-1", authorization { timeout: 60 } }\n`;

const userClaims = (u) => ({
    ...FREE, pub: u.pub, sub: u.sub, resp: u.responses && { max: 1, ttl: 0 }, allowed_connection_types: u.types, src: u.src,
    payload: u.payload ?? -1, subs: u.subs ?? -1,
});

class Realm {
    accounts = [];
    users = new Map();

    async listen(config) {
        this.peer = await Peer.start(LISTENERS + config);
        const portOf = async (what) => Number((await this.peer.addressOf(what)).split(':')[1]);
        this.ports = {
            client: this.peer.port, mqtt: await portOf('MQTT clients'), websocket: await portOf('websocket clients'),
            leaf: await portOf('leafnode connections'),
        };
    }

    addUser(user) {
        Object.assign(user, { name: `u${this.users.size}`, pass: 'secret' });
        this.users.set(user.name, user);
        return user;
    }

    // Lets in whoever names a known user. `issue` returns the user JWT.
    async serve(login, key, issue) {
        this.service = await this.peer.connect(login);
        this.service.subscribe('$SYS.REQ.USER.AUTH', {
            callback: (_, msg) => {
                const { iss, nats } = claimsOf(msg.string());
                const user = this.users.get(nats.connect_opts.user);
                const jwt = issue(user, { sub: nats.user_nkey, exp: user.expires, nats: userClaims(user) });
                msg.respond(sign(key, { sub: nats.user_nkey, aud: iss, nats: { type: 'authorization_response', version: 2, jwt } }));
            },
        });
        await this.service.flush();
    }

    open(way, user) {
        return way.open(this.ports, this.loginOf(user));
    }

    async close() {
        await this.service?.close();
        await this.admin?.close();
        await this.peer.close();
    }
}

class Configured extends Realm {
    constructor(callout) {
        super();
        Object.assign(this, { callout, jwts: callout, issuer: keyPair('A') });
    }

    addAccount(account) {
        this.accounts.push(Object.assign(account, { name: `A${this.accounts.length}` }));
        return account;
    }

    config() {
        const user = (u) => ({
            user: u.name, password: u.pass, allowed_connection_types: u.types,
            permissions: (u.pub || u.sub || u.responses) && { publish: u.pub, subscribe: u.sub, allow_responses: u.responses },
        });
        const account = (a) => [a.name, {
            jetstream: 'enabled',
            limits: a.limits && { max_payload: a.limits.payload, max_subscriptions: a.limits.subs },
            users: [...this.users.values()].filter((u) => !this.callout && u.account === a && !u.removed).map(user),
            exports: a.exports?.map((e) => ({ [e.type]: e.subject })),
            imports: a.imports?.map((i) => ({ [i.type]: { account: i.account.name, subject: i.subject } })),
        }];
        const accounts = { AUTH: { users: [{ user: 'auth', password: 'auth' }] }, ...Object.fromEntries(this.accounts.map(account)) };
        const callout = `, auth_callout { issuer: ${this.issuer.getPublicKey()}, account: AUTH, auth_users: [auth] }`;
        return `accounts: ${JSON.stringify(accounts)}\nauthorization { timeout: 60 ${this.callout ? callout : ''} }\n`;
    }

    async start() {
        await this.listen(this.config());
        if (this.callout)
            await this.serve({ user: 'auth', pass: 'auth' }, this.issuer, (u, claims) => sign(this.issuer, { ...claims, aud: u.account.name }));
    }

    async commit() {
        writeFileSync(this.peer.config, `max_payload: 1MB\nstore_dir: "${this.peer.folder}"\n${LISTENERS}${this.config()}`);
        this.peer.output = '';
        this.peer.child.kill('SIGHUP');
        await eventually('the reload', () => /Reloaded server configuration|Failed to reload/.test(this.peer.output));
        assert.doesNotMatch(this.peer.output, /Failed to reload/);
    }

    loginOf(user) {
        return { user: user.name, pass: 'secret' };
    }
}

class Operated extends Realm {
    #pushed = new Map();

    constructor(callout) {
        super();
        Object.assign(this, { callout, jwts: true, operator: keyPair('O'), system: keyPair('A'), gate: keyPair('A') });
    }

    addAccount(account) {
        const key = keyPair('A');
        this.accounts.push(Object.assign(account, { key, name: key.getPublicKey() }));
        return account;
    }

    #bearer(key, pair = keyPair('U'), claims = { nats: FREE }) {
        return sign(key, { ...claims, sub: pair.getPublicKey(), nats: { ...claims.nats, bearer_token: true } });
    }

    #accountClaims(key, nats, exp) {
        return { sub: key.getPublicKey(), exp, nats: { limits: LIMITS, type: 'account', version: 2, ...nats } };
    }

    async start() {
        const [service, system] = [keyPair('U'), this.system.getPublicKey()];
        const preload = (key, nats) => `${key.getPublicKey()}: ${sign(this.operator, this.#accountClaims(key, nats))}`;
        const login = (jwt) => ({ authenticator: () => ({ jwt }) });
        await this.listen(`authorization { timeout: 60 }
            operator: ${sign(this.operator, { sub: this.operator.getPublicKey(), nats: { system_account: system, type: 'operator', version: 2 } })}
            resolver { type: full, dir: "${this.directory}", allow_delete: true }
            resolver_preload {
                ${preload(this.system)}
                ${preload(this.gate, { authorization: { auth_users: [service.getPublicKey()], allowed_accounts: ['*'] } })}
            }`);
        this.admin = await this.peer.connect(login(this.#bearer(this.system)));
        this.sentinel = this.#bearer(this.gate);
        if (this.callout)
            await this.serve(login(this.#bearer(this.gate, service)), this.gate, (u, claims) => sign(u.account.key, claims));
    }

    async #request(subject, jwt) {
        assert.equal((await this.admin.request(subject, jwt, { timeout: 60000 })).json().error, undefined);
    }

    async commit() {
        for (const a of this.accounts) {
            const claims = this.#accountClaims(a.key, {
                limits: { ...LIMITS, disk_storage: -1, mem_storage: -1, streams: -1, consumer: -1, ...a.limits },
                exports: a.exports, imports: a.imports?.map((i) => ({ ...i, account: i.account.name })), tags: a.tags,
                revocations: a.revoked && { '*': now() + 3600 },
            }, a.expires);
            const state = JSON.stringify([claims, a.deleted]);
            if (this.#pushed.get(a) === state)
                continue;
            this.#pushed.set(a, state);
            if (a.deleted)
                await this.#request('$SYS.REQ.CLAIMS.DELETE', sign(this.operator, { sub: this.operator.getPublicKey(), nats: { accounts: [a.name] } }));
            else
                await this.#request('$SYS.REQ.CLAIMS.UPDATE', sign(this.operator, claims));
        }
    }

    loginOf(user) {
        if (this.callout)
            return { user: user.name, jwt: this.sentinel };
        return { jwt: this.#bearer(user.account.key, (user.key ??= keyPair('U')), { exp: user.expires, nats: userClaims(user) }) };
    }
}

// `directory` is for the operators' resolvers.
export const realms = (directory) => ({
    'configured users': new Configured(false),
    'configured callout': new Configured(true),
    'operator': Object.assign(new Operated(false), { directory: `${directory}/plain` }),
    'operator callout': Object.assign(new Operated(true), { directory: `${directory}/callout` }),
});

// The clients of an account that may do everything: `nats` sees every message of the cells, `mqtt` publishes at QoS 1.
export async function staff(realm, account) {
    const nats = await realm.open(WAYS.NATS, account.staff);
    const mqtt = await realm.open(WAYS['MQTT 3.1.1 QoS 1'], account.staff);
    assert(nats && mqtt, `the server refuses a user who may do everything:\n${realm.peer.output.slice(-2000)}`);
    await nats.subscribe('cell.>');
    return { nats, mqtt };
}
