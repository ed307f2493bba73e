// trust.mjs: which keys may sign what, and operators that expire or change (docs/spec/accounts-auth.md, section 13).
import assert from 'node:assert/strict';
import { until } from './cluster.mjs';
import { checkConfig, freePort, isMidge, nats, Peer, runAll, skip, WAIT_MS, within } from './peer.mjs';
import { FREE, keyPair, LIMITS, now, sign } from './tokens.mjs';
import { expectWarnings, LOGIN_REFUSED } from './warnings.mjs';

const [operator, system, app] = ['O', 'A', 'A'].map(keyPair);
const id = (pair) => pair.getPublicKey();
let issued = now() - 1000;

const account = (pair, more = {}, by = operator) => sign(by, { sub: id(pair), iat: ++issued, nats: { limits: LIMITS, type: 'account', version: 2, ...more } });
const operatorJwt = (more = {}, top = {}, pair = operator) => sign(pair, { sub: id(pair), ...top, nats: { system_account: id(system), type: 'operator', version: 2, ...more } });
const systemJwt = account(system);

// `accounts` are pairs of a key and its JWT.
const config = (jwt, ...accounts) => `operator: ${jwt}\nresolver: MEMORY
    resolver_preload { ${[[system, systemJwt], ...accounts].map(([pair, token]) => `${id(pair)}: ${token}`).join(', ')} }\n`;

function login(peer, pair, signer = pair) {
    const nested = { ...FREE, bearer_token: true, ...(signer !== pair && { issuer_account: id(pair) }) };
    return peer.connect({ authenticator: nats.jwtAuthenticator(sign(signer, { sub: id(keyPair('U')), nats: nested })) });
}

const admits = (...args) => login(...args).then((nc) => nc.close().then(() => true), () => false);

async function push(admin, pair, jwt) {
    return (await admin.request(`$SYS.REQ.ACCOUNT.${id(pair)}.CLAIMS.UPDATE`, jwt, { timeout: WAIT_MS })).json().error?.description;
}

async function onlyAPlainKeySignsAnActivation() {
    const [plain, scoped] = ['A', 'A'].map(keyPair);
    const keys = [id(plain), { kind: 'user_scope', key: id(scoped), role: 'r', template: {} }];
    const exports = [{ subject: 'svc', type: 'service', token_req: true }];
    for (const [signer, isStrict, isOpen] of [[plain, true, true], [scoped, false, false], [app, false, true], [app, true, false]]) {
        const importer = keyPair('A');
        const claims = { type: 'activation', version: 2, subject: 'svc', kind: 'service', ...(signer !== app && { issuer_account: id(app) }) };
        const imports = [{ account: id(app), subject: 'svc', type: 'service', token: sign(signer, { sub: id(importer), nats: claims }) }];
        const peer = await Peer.start(config(operatorJwt(), [importer, account(importer, { imports })],
            [app, account(app, { exports, signing_keys: keys, strict_signing_key_usage: isStrict })]));
        const [service, client] = [await login(peer, app, plain), await login(peer, importer)];
        service.subscribe('svc', { callback: (_, m) => m.respond() });
        await service.flush();
        assert.equal(await client.request('svc', '', { timeout: WAIT_MS }).then(() => true, () => false), isOpen);
        await Promise.all([service.close(), client.close()]);
        await peer.close();
    }
}

async function aStrictAccountRefusesItsOwnKey() {
    const signer = keyPair('A');
    const keys = [id(signer), id(app)];
    const peer = await Peer.start(config(operatorJwt(), [app, account(app, { signing_keys: keys })]));
    const [admin, before] = [await login(peer, system), await login(peer, app)];
    assert.equal(await push(admin, app, account(app, { signing_keys: keys, strict_signing_key_usage: true })), undefined);
    await within(before.closed(), 'the close');
    assert.deepEqual([await admits(peer, app), await admits(peer, app, signer)], [false, true]);
    await admin.close();
    return peer;
}

async function anExpiredOperatorAdmitsNobodyUntilItIsRenewed() {
    const [port, accounts] = [await freePort(), [app, account(app)]];
    const configFor = (exp) => `${config(operatorJwt({}, { exp }), accounts)}http: "127.0.0.1:${port}"`;
    const health = async (query) => (await fetch(`http://127.0.0.1:${port}/healthz${query}`)).status;
    assert.match(checkConfig(configFor(now() - 10)).stderr, /is not valid: claim is expired/);
    const peer = await Peer.start(configFor(0));
    const [admin, user] = [await login(peer, system), await login(peer, app)];
    let ending;
    await until('the operator is about to expire', () => peer.reload((ending = configFor(now() + 2))));
    await peer.logs(/Trusted operator .* has an expiration at /);
    await until('logins fail', async () => !(await admits(peer, app)));
    assert.deepEqual([await health('?operators-valid=true'), await health('')], [503, 200]);
    assert.match(await push(admin, app, account(app)), /not trusted|expired/);
    assert(await peer.reload(ending), 'an unchanged operator blocks no reload');
    await user.flush();
    assert(await peer.reload(configFor(0)) && await admits(peer, app));
    await Promise.all([admin.close(), user.close()]);
    return peer;
}

async function varzShowsTheLimitAndTheAlgorithms() {
    const port = await freePort();
    const configWith = (more) => `http: "127.0.0.1:${port}"\nmax_control_line: 256\n${more}`;
    const shown = async () => {
        const varz = await (await fetch(`http://127.0.0.1:${port}/varz`)).json();
        return [varz.max_connect_line, varz.allowed_algorithms, varz.key_algorithms];
    };
    const peer = await Peer.start(configWith(''));
    await peer.logs(/Server is ready/);
    assert.deepEqual(await shown(), [256, undefined, ['ed25519']]);
    assert(await peer.reload(configWith('max_connect_line: 1024, allowed_algorithms: [ML-DSA-87, ED25519]')));
    assert.deepEqual(await shown(), [1024, ['ML-DSA-87', 'ed25519', 'ed25519-nkey'], ['ed25519']]);
    // The limit needs no login, and holds only for CONNECT.
    const nc = await peer.connect({ name: 'n'.repeat(600) });
    nc.publish('s'.repeat(600));
    await within(nc.closed(), 'the close');
    await assert.rejects(peer.connect({ name: 'n'.repeat(1024) }));
    return peer;
}

async function aReloadReplacesASigningKey() {
    const [first, second, other] = ['O', 'O', 'A'].map(keyPair);
    const accounts = [[app, account(app, {}, first)], [other, account(other, {}, second)]];
    const trusting = (key) => config(operatorJwt({ signing_keys: [id(key)] }), ...accounts);
    const peer = await Peer.start(trusting(first));
    const before = await login(peer, app);
    assert(await peer.reload(trusting(second)));
    await within(before.closed(), 'the close');
    assert.deepEqual([await admits(peer, app), await admits(peer, other)], [false, true]);
    return peer;
}

async function operatorsAreCheckedWithoutAServer() {
    const [own, stranger] = [config(operatorJwt()), keyPair('O')];
    const both = `[${operatorJwt()}, ${operatorJwt({ system_account: id(app) }, {}, stranger)}]`;
    assert.match(checkConfig(config(both)).stderr, /system_account in operator JWTs must be identical/);
    assert.match(checkConfig(own, config(operatorJwt({}, { name: 'renewed' }))).stderr, /b.conf can be reloaded/);
    assert.equal(checkConfig(own, config(operatorJwt({}, {}, stranger))).status, 3);
    assert.equal(checkConfig(own, 'nonsense: 1').status, 1);
}

async function aLoginMayBeLongerThanOtherLines() {
    const own = config(operatorJwt(), [app, account(app)]);
    const jwt = sign(app, { sub: id(keyPair('U')), name: 'x'.repeat(40000), nats: { ...FREE, bearer_token: true } });
    const connect = () => peer.connect({ authenticator: nats.jwtAuthenticator(jwt) });
    const peer = await Peer.start(own);
    await (await connect()).close();
    assert(await peer.reload(`${own}max_connect_line: 8KB`));
    await assert.rejects(connect());
    return peer;
}

const probe = await Peer.start();
const onMidge = await isMidge(probe.port);
await probe.close();
if (!onMidge)
    skip('the Go server 2.15.1 lacks these checks');

expectWarnings({
    '*': [LOGIN_REFUSED, /Account fetch failed/],
    onlyAPlainKeySignsAnActivation: [/import/],
    anExpiredOperatorAdmitsNobodyUntilItIsRenewed: [/has an expiration/, /issuer is not trusted/, /Healthcheck failed/, /Failed to reload/],
    aReloadReplacesASigningKey: [/not signed by a trusted operator/],
    varzShowsTheLimitAndTheAlgorithms: [/maximum control line exceeded/i],
    aLoginMayBeLongerThanOtherLines: [/maximum control line exceeded/i],
});

await runAll({
    onlyAPlainKeySignsAnActivation, aStrictAccountRefusesItsOwnKey, anExpiredOperatorAdmitsNobodyUntilItIsRenewed,
    aReloadReplacesASigningKey, operatorsAreCheckedWithoutAServer, aLoginMayBeLongerThanOtherLines, varzShowsTheLimitAndTheAlgorithms,
});
