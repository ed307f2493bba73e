// post_quantum.mjs: logins with ML-DSA keys, which Node.js makes and verifies here (docs/spec/accounts-auth.md, 1.7).
//
// A server with OpenSSL before 3.5 must refuse them and name the cause. LD_LIBRARY_PATH can give it a later one.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { createHash, createPublicKey, generateKeyPairSync, sign as signBytes, verify } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { until } from './cluster.mjs';
import { checkConfig, isMidge, Peer, runAll, skip, WAIT_MS, within } from './peer.mjs';
import { bitsOf, bytes, bytesOf, claimsOf, FREE, keyPair, LIMITS, nkeyText, sign } from './tokens.mjs';
import { xWingPair } from './x_wing.mjs';
import { expectWarnings, LOGIN_REFUSED, PLAINTEXT } from './warnings.mjs';

const LEVELS = { 44: ['2', 'sha256'], 65: ['3', 'sha384'], 87: ['5', 'sha512'] };
const CLIENT = 'NATS client auth nonce v1';
const NEEDS_OPENSSL = /OpenSSL 3\.5/;

function quantumPair(kind, level = 44) {
    const { privateKey } = generateKeyPairSync(`ml-dsa-${level}`);
    const { pub, priv } = privateKey.export({ format: 'jwk' });
    const letters = `${kind}PQ${LEVELS[level][0]}`;
    const raw = [...bytesOf(`${bitsOf(letters)}0000`), ...Buffer.from(pub, 'base64url')];
    const id = nkeyText([...bytesOf(`${bitsOf(letters)}1000`), ...createHash(LEVELS[level][1]).update(Buffer.from(raw)).digest()]);
    return {
        algorithm: `ML-DSA-${level}`, whole: nkeyText(raw), getPublicKey: () => id,
        seed: nkeyText([...bytesOf(`${bitsOf(`S${letters}`)}0000000`), ...Buffer.from(priv, 'base64url')]),
        sign: (data, context = '') => signBytes(null, data, { key: privateKey, context: Buffer.from(context) }),
    };
}

const token = (signer, pair, type, more) => sign(signer, { sub: pair.getPublicKey(), nats: { public_key: pair.whole, type, version: 2, ...more } });
const proving = (pair, members, context = CLIENT) =>
    ({ authenticator: (nonce) => ({ ...members, sig: Buffer.from(pair.sign(bytes(nonce), context)).toString('base64url') }) });
const admits = (peer, options) => peer.connect(options).then((nc) => nc.close().then(() => true), () => false);

const [operator, system, app, user] = [quantumPair('O', 87), quantumPair('A'), quantumPair('A', 65), quantumPair('U')];
const preloads = [system, app].map((pair) => `${pair.getPublicKey()}: ${token(operator, pair, 'account', { limits: LIMITS })}`);
const chain = `operator: ${token(operator, operator, 'operator', { system_account: system.getPublicKey() })}
    resolver: MEMORY\nresolver_preload { ${preloads} }\n`;
const plainUser = keyPair('U');
const users = `authorization { users: [{nkey: ${user.whole}}, {nkey: ${plainUser.getPublicKey()}}] }\n`;

async function anOlderOpenSslRefusesThem() {
    const callout = `authorization { auth_callout { issuer: ${app.whole}, auth_users: [auth] } }`;
    for (const config of [chain, users, callout, `leafnodes { remotes: [{url: "nats://127.0.0.1:1", nkey: ${user.seed}}] }`])
        assert.match(checkConfig(config).stderr, NEEDS_OPENSSL);
}

async function aChainLogsIn() {
    const peer = await Peer.start(chain);
    const jwt = token(app, user, 'user', FREE);
    const forged = token({ ...app, sign: quantumPair('A', 65).sign }, user, 'user', FREE);
    assert(await admits(peer, proving(user, { jwt })));
    assert(!(await admits(peer, proving(quantumPair('U'), { jwt }))), 'another key');
    assert(!(await admits(peer, proving(user, { jwt }, 'NATS leaf auth nonce v1'))), 'another purpose');
    assert(!(await admits(peer, proving(user, { jwt: forged }))), 'another signer');
    const other = quantumPair('U');
    assert(!(await admits(peer, proving(other, { jwt: token(app, user, 'user', { ...FREE, public_key: other.whole }) }))), 'another ID');

    const creds = join(peer.folder, 'user.creds');
    writeFileSync(creds, `-----BEGIN NATS USER JWT-----\n${jwt}\n------END NATS USER JWT------\n\n` +
        `-----BEGIN USER NKEY SEED-----\n${user.seed}\n------END USER NKEY SEED------\n`);
    execFileSync(peer.program, ['pub', '--no-context', '-s', `127.0.0.1:${peer.port}`, '--creds', creds, 'a', 'b'], { stdio: 'ignore' });
    return peer;
}

async function aLeafNodeLogsIn() {
    const hub = await Peer.start(`leafnodes { listen: "127.0.0.1:-1", authorization { nkey: ${user.whole} } }`);
    const leaf = await Peer.start(`leafnodes { remotes: [{url: "nats://${await hub.addressOf('leafnode connections')}", nkey: ${user.seed}}] }`);
    const [service, client] = [await hub.connect(), await leaf.connect()];
    service.subscribe('svc', { callback: (_, m) => m.respond() });
    await until('the hub replies', async () => Boolean(await client.request('svc')), WAIT_MS);
    await Promise.all([service.close(), client.close()]);
    await leaf.close();
    return hub;
}

async function aCalloutRequestHasAPostQuantumSignature() {
    const peer = await Peer.start(`accounts { SYS { users: [{user: sys, password: p}] }, AUTH { users: [{nkey: ${user.whole}}] }, APP {} }
        system_account: SYS
        authorization { auth_callout { issuer: ${app.whole}, account: AUTH, auth_users: [${user.whole}], allowed_accounts: [APP] } }`);
    const service = await peer.connect(proving(user, { nkey: user.whole }));
    let request;
    service.subscribe('$SYS.REQ.USER.AUTH', {
        callback: (_, m) => {
            const { iss, nats: { user_nkey: sub } } = claimsOf((request = m.string()));
            const jwt = sign(app, { sub, aud: 'APP', nats: FREE });
            m.respond(sign(app, { sub, aud: iss, nats: { type: 'authorization_response', version: 2, jwt } }));
        },
    });
    await service.flush();
    assert(await admits(peer, { user: 'guest', pass: 'p' }));

    const { id, public_key: whole } = claimsOf(request).nats.server_id;
    const pub = Buffer.from(bytesOf(bitsOf(whole)).slice(3, -2)).toString('base64url');
    const { alg } = JSON.parse(Buffer.from(request.split('.')[0], 'base64url'));
    const key = createPublicKey({ format: 'jwk', key: { kty: 'AKP', alg, pub } });
    const at = request.lastIndexOf('.');
    assert(verify(null, bytes(request.slice(0, at)), key, Buffer.from(request.slice(at + 1), 'base64url')));
    const admin = await peer.connect({ user: 'sys', pass: 'p' });
    assert.deepEqual((await admin.request(`$SYS.REQ.SERVER.${id}.IDZ`, '', { timeout: WAIT_MS })).json().alt_ids, [id]);
    await Promise.all([service.close(), admin.close()]);
    return peer;
}

async function aCalloutIsEncryptedWithXWing() {
    const [key, issuer] = [xWingPair(), keyPair('A')];
    const peer = await Peer.start(`authorization { users: [{user: auth, password: p}]
        auth_callout { issuer: ${issuer.getPublicKey()}, auth_users: [auth], xkey: ${key.whole} } }`);
    const service = await peer.connect({ user: 'auth', pass: 'p' });
    service.subscribe('$SYS.REQ.USER.AUTH', {
        callback: (_, m) => {
            const server = m.headers.get('Nats-Server-Xkey');
            const { iss, nats: { user_nkey: sub, connect_opts: { user: name } } } = claimsOf(key.open(server, m.data).toString());
            const response = sign(issuer, { sub, aud: iss, nats: { type: 'authorization_response', version: 2, jwt: sign(issuer, { sub, aud: '$G', nats: FREE }) } });
            m.respond((name === 'stranger' ? xWingPair() : key).seal(server, bytes(response)));
        },
    });
    await service.flush();
    assert.deepEqual([await admits(peer, { user: 'guest', pass: 'p' }), await admits(peer, { user: 'stranger', pass: 'p' })], [true, false]);
    await service.close();
    return peer;
}

// This needs no post-quantum key, and so runs with every OpenSSL.
async function aReloadRefusesAnAlgorithm() {
    const config = `authorization { users: [{nkey: ${plainUser.getPublicKey()}}] }\n`;
    const peer = await Peer.start(`${config}allowed_algorithms: [ed25519-nkey]`);
    const options = proving(plainUser, { nkey: plainUser.getPublicKey() });
    const nc = await peer.connect(options);
    assert(await peer.reload(`${config}allowed_algorithms: [ML-DSA-44]`));
    await within(nc.closed(), 'the close');
    assert(!(await admits(peer, options)));
    assert.match(checkConfig('allowed_algorithms: [rsa]').stderr, /unsupported algorithm "rsa"/);
    return peer;
}

const probe = await Peer.start();
const onMidge = await isMidge(probe.port);
await probe.close();
if (!onMidge)
    skip('the Go server 2.15.1 has no post-quantum keys');

expectWarnings({ '*': [LOGIN_REFUSED, PLAINTEXT], aCalloutIsEncryptedWithXWing: [/decrypt/] });

await runAll({
    aReloadRefusesAnAlgorithm,
    ...(NEEDS_OPENSSL.test(checkConfig(users).stderr)
        ? { anOlderOpenSslRefusesThem }
        : { aChainLogsIn, aLeafNodeLogsIn, aCalloutRequestHasAPostQuantumSignature, aCalloutIsEncryptedWithXWing }),
});
