// checks.mjs: one cell of the guard matrix, and the checks that guards are written in.
//
// No check waits to see that nothing comes. A message that must not arrive is followed by one that must.
import assert from 'node:assert/strict';
import { sleep } from '../peer.mjs';

const TIMEOUT_MS = Number(process.env.GUARD_TIMEOUT_MS ?? 60000); // ends a failing cell; nothing depends on how long a step takes

export async function eventually(what, holds) {
    for (let pause = 1, end = Date.now() + TIMEOUT_MS; !(await holds()); pause = Math.min(2 * pause, 100)) {
        assert(Date.now() < end, `timed out waiting for ${what}`);
        await sleep(pause);
    }
}

// The cells of one guard in one realm. They run at the same time, and meet wherever the server has to be changed.
export class Row {
    #waiting = [];
    #step;

    constructor(realm, cells) {
        Object.assign(this, { realm, running: cells });
    }

    // Resolves when all cells have come here, and one `step` has run for them all.
    together(step) {
        this.#step = step;
        return new Promise((resolve, reject) => {
            this.#waiting.push({ resolve, reject });
            this.#release();
        });
    }

    leave() {
        this.running--;
        this.#release();
    }

    #release() {
        if (this.#waiting.length === 0 || this.#waiting.length < this.running)
            return;
        const cells = this.#waiting.splice(0);
        this.#step().then(() => cells.forEach((c) => c.resolve()), (error) => cells.forEach((c) => c.reject(error)));
    }
}

let cells = 0;

export class Cell {
    #endpoints = [];
    #rounds = 0;

    constructor(row, way) {
        Object.assign(this, { row, way, realm: row.realm, account: row.account, other: row.other, prefix: `cell.${++cells}` });
    }

    // A subject of this cell alone.
    at = (name) => `${this.prefix}.${name}`;

    // Makes one user for each set of rights.
    async users(...rights) {
        const users = rights.map((r) => this.realm.addUser({ account: this.account, ...r }));
        await this.change();
        return users;
    }

    // Changes the server once for the whole row.
    change(edit = () => {}) {
        return this.row.together(async () => {
            edit();
            await this.realm.commit();
        });
    }

    async tryLogin(user) {
        const endpoint = await this.realm.open(this.way, user);
        if (endpoint)
            this.#endpoints.push(endpoint);
        return endpoint;
    }

    async login(user) {
        return (await this.tryLogin(user)) ?? assert.fail('an allowed login was refused');
    }

    async isRefused(user) {
        assert.equal(await this.tryLogin(user), undefined, 'a forbidden login was let in');
    }

    isClosed(endpoint) {
        return eventually('the server to close the connection', () => endpoint.isClosed);
    }

    // ---- what the endpoint publishes ----

    // Returns the message as the account's staff got it.
    async publishes(endpoint, name, options = {}, account = this.account) {
        const data = options.data ?? `#${++this.#rounds}`;
        const find = () => account.clients.nats.got.find((m) => m.subject === this.at(name) && m.text.endsWith(data));
        await endpoint.publish(this.at(name), { ...options, data });
        await eventually(`the allowed message on ${name}`, () => find() || endpoint.isClosed);
        await account.clients.nats.send('');
        return find() ?? assert.fail(`the connection was closed for the allowed message on ${name}`);
    }

    // The server may close the connection for it.
    async gotThrough(endpoint, name, options = {}, account = this.account) {
        const data = options.data ?? `#${++this.#rounds}`;
        await endpoint.publish(this.at(name), { ...options, data });
        await account.clients.nats.send('');
        return account.clients.nats.got.some((m) => m.subject === this.at(name) && m.text.endsWith(data));
    }

    async cannotPublish(...what) {
        assert(!(await this.gotThrough(...what)), `the forbidden message on ${what[1]} got through`);
    }

    // ---- what it receives ----

    // An MQTT subscriber at QoS 1 or 2 is served from a stream, which only MQTT publishers fill.
    #sender(account) {
        return this.way.qos > 0 && account === this.account ? account.clients.mqtt : account.clients.nats;
    }

    async receives(endpoint, name, account = this.account) {
        const data = `#${++this.#rounds}`;
        const arrived = () => endpoint.got.some((m) => m.subject === this.at(name) && m.text.endsWith(data));
        await this.#sender(account).publish(this.at(name), { data });
        await eventually(`the allowed message on ${name}`, () => arrived() || endpoint.isClosed);
        assert(arrived(), `the connection was closed before the allowed message on ${name}`);
    }

    // `allowed` is a subject that the endpoint does receive.
    async isDelivered(endpoint, name, allowed, account = this.account) {
        const data = `#${++this.#rounds}`;
        await this.#sender(account).publish(this.at(name), { data });
        if (!endpoint.isClosed)
            await this.receives(endpoint, allowed);
        return endpoint.got.some((m) => m.subject === this.at(name) && m.text.endsWith(data));
    }

    async cannotReceive(...what) {
        assert(!(await this.isDelivered(...what)), `the forbidden message on ${what[1]} was delivered`);
    }

    async subscriber(user, names) {
        const endpoint = await this.login(user);
        for (const name of names)
            await endpoint.subscribe(this.at(name));
        return endpoint;
    }

    // Logs in and shows that messages pass both ways.
    async working(user) {
        const endpoint = await this.subscriber(user, ['in']);
        await this.receives(endpoint, 'in');
        await this.publishes(endpoint, 'out');
        return endpoint;
    }

    close() {
        this.#endpoints.forEach((endpoint) => endpoint.close());
    }
}
