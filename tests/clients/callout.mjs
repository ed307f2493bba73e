// callout.mjs: an auth callout service, in the account that the configuration names and in operator mode, plain and
// sealed: what it is asked, and what becomes of its answers (docs/spec/accounts-auth.md, section 23).
//
// covers: AA-10 AA-21 AA-161 AA-211 AA-212 AA-213 AA-214 AA-215 AA-216 AA-217 AA-218 AA-219 AA-220 AA-221 AA-222 AA-223
// AA-224 AA-225 AA-226 AA-227 AA-232
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createConnection } from 'node:net';
import { certs, isMidge, load, next, Peer, runAll, sleep, status, WAIT_MS, within } from './peer.mjs';
import { accountToken, bytes, claimsOf, creds, FREE, now, sign } from './tokens.mjs';
import { expectWarnings, LOGIN_REFUSED, PLAINTEXT, TLS_PROBE, VIOLATION } from './warnings.mjs';

const { createAccount, createCurve, createOperator, createUser } = load('@nats-io/nkeys');

// The id of a token: its members beside `nats` and the id itself, hashed.
function idOf(claims) {
    const members = ['aud', 'exp', 'iat', 'iss', 'name', 'nbf', 'sub'].filter((name) => name in claims).map((name) => [name, claims[name]]);
    const bits = [...createHash('sha512-256').update(JSON.stringify(Object.fromEntries(members))).digest()].map((byte) => byte.toString(2).padStart(8, '0')).join('');
    return bits.match(/.{1,5}/g).map((five) => 'ABCDEFGHIJKLMNOPQRSTUVWXYZ234567'[parseInt(five.padEnd(5, '0'), 2)]).join('');
}

// Answers what `decide` says: the claims of a user token, or a text (an error), or nothing.
async function serve(nc, issuer, curve, decide) {
    const asked = [];
    nc.subscribe('$SYS.REQ.USER.AUTH', {
        callback: (_, msg) => {
            const server = msg.headers?.get('Nats-Server-Xkey');
            const request = claimsOf(Buffer.from(server ? curve.open(msg.data, server) : msg.data).toString());
            asked.push(request);
            const what = decide(request.nats);
            if (what === undefined)
                return;
            const answer = what.raw ?? { type: 'authorization_response', version: 2 };
            if (typeof what === 'string')
                answer.error = what;
            else if (!what.raw)
                answer.jwt = sign(what.by ?? issuer, { sub: request.nats.user_nkey, ...what });
            const token = bytes(sign(what.signer ?? issuer, { sub: request.nats.user_nkey, aud: request.iss, nats: answer }));
            msg.respond(server && !what.plain ? curve.seal(token, server) : token);
        },
    });
    await nc.flush();
    return asked;
}

// Waits for the service's request with this index, and returns its claims.
async function requestNumber(asked, index) {
    for (const until = Date.now() + WAIT_MS; asked.length <= index; await sleep(10))
        assert(Date.now() < until, `the service got no request ${index}`);
    return asked[index].nats;
}

const refused = (peer, options) => assert.rejects(peer.connect(options), /Authorization Violation/);

function configuration(issuer, more = '') {
    return `accounts { AUTH { users: [{user: auth, password: auth}] }, APP { users: [{user: own, password: own}] }, OUT { users: [{user: out, password: out}] } }
        authorization { timeout: 2, auth_callout { issuer: ${issuer.getPublicKey()}, account: AUTH, auth_users: [auth], allowed_accounts: [APP, AUTH] ${more} } }`;
}

async function theServiceDecides() {
    const issuer = createAccount();
    const peer = await Peer.start(configuration(issuer));
    const service = await peer.connect({ user: 'auth', pass: 'auth' });
    const asked = await serve(service, issuer, null, ({ connect_opts: { user, pass } }) => {
        const nats = { ...FREE, pub: { allow: ['a', '$SYS.REQ.USER.INFO'] }, subs: 3 }; // its inbox and two more
        return {
            ada: pass === 'right' ? { aud: 'APP', name: 'Ada', nats } : 'wrong password',
            own: { aud: 'APP', nats },
            late: { aud: 'APP', exp: now() + 2, nats },
            lost: { aud: 'NOWHERE', nats },
            foreign: { aud: 'APP', by: createAccount(), nats },
            forged: { aud: 'APP', signer: createAccount(), nats },
            both: { raw: { type: 'authorization_response', version: 2, jwt: 'x', error: 'y' } },
        }[user];
    });
    const failures = service.subscribe('$SYS.ACCOUNT.CLIENT.AUTH.ERR');
    const ada = await peer.connect({ user: 'ada', pass: 'right', name: 'tester' });
    const info = (await ada.request('$SYS.REQ.USER.INFO')).json().data;
    assert.equal(info.user, 'Ada');
    assert.equal(info.account, 'APP');
    assert.deepEqual(info.permissions.publish, { allow: info.permissions.publish.allow });
    ada.subscribe('x');
    ada.subscribe('y');
    await ada.flush();
    const { aud, sub, exp, iat, nats } = asked[0];
    assert.equal(aud, 'nats-authorization-request');
    assert.equal(sub, issuer.getPublicKey());
    assert.equal(exp - iat, 2);
    assert.equal(asked[0].jti, idOf(asked[0]));
    assert.equal(nats.client_tls, undefined);
    assert.deepEqual(Object.keys(nats), ['server_id', 'user_nkey', 'client_info', 'connect_opts', 'type', 'version']);
    assert.deepEqual([nats.connect_opts.user, nats.connect_opts.pass, nats.connect_opts.name], ['ada', 'right', 'tester']);
    await refused(peer, { user: 'ada', pass: 'wrong' });
    assert.equal((await next(failures)).json().reason, 'Auth callout service returned an error: wrong password');
    for (const user of ['lost', 'foreign', 'forged', 'both', 'nobody'])
        await refused(peer, { user, pass: 'x' });
    const own = await peer.connect({ user: 'own', pass: 'own' }); // right, and asked about all the same
    assert.equal(asked.at(-1).nats.connect_opts.user, 'own');
    const count = asked.length;
    const out = await peer.connect({ user: 'out', pass: 'out' }); // of an account that is not asked about
    assert.equal(asked.length, count);
    const late = await peer.connect({ user: 'late', pass: 'x' });
    assert.match(String(await late.closed()), /Authentication Expired/i);
    // Nobody speaks in the server's name.
    const errors = service.status()[Symbol.asyncIterator]();
    service.publish('$SYS.REQ.USER.AUTH', 'x');
    assert.match(String((await errors.next()).value.error), /Permissions Violation for Publish/);
    for (const nc of [ada, own, out, service])
        await nc.close();
    await refused(peer, { user: 'ada', pass: 'right' }); // no service, nobody comes in
    await peer.close();
}

async function whoSaysNothingIsAskedAboutToo() {
    const issuer = createAccount();
    const peer = await Peer.start(`${configuration(issuer)}\nno_auth_user: own`);
    const service = await peer.connect({ user: 'auth', pass: 'auth' });
    const asked = await serve(service, issuer, null, () => ({ aud: 'APP', nats: FREE }));
    await (await peer.connect()).close();
    const plain = createConnection(peer.port, '127.0.0.1');
    await within(once(plain, 'data'), 'INFO');
    plain.write('PING\r\n'); // before any CONNECT
    assert.match(String(await within(once(plain, 'data'), 'PONG')), /PONG/);
    plain.destroy();
    assert.deepEqual(asked.map((a) => a.nats.connect_opts.user), ['own', 'own']);
    await service.close();
    await peer.close();
}

// Who has the token of the server, but calls himself by the name of the service.
async function aNameThatIsOnlySaidCountsForNothing() {
    const issuer = createAccount();
    const peer = await Peer.start(`authorization { token: secret, timeout: 1
        auth_callout { issuer: ${issuer.getPublicKey()}, auth_users: [auth] } }`);
    await refused(peer, { user: 'auth', token: 'secret' });
    await refused(peer, { token: 'secret' });
    await peer.close();
}

async function theChainOfACertificateIsShown() {
    const issuer = createAccount();
    const verify = `tls { cert_file: "${certs}/server.pem", key_file: "${certs}/server-key.pem", ca_file: "${certs}/ca.pem", verify: true }`;
    const peer = await Peer.start(`${configuration(issuer)}
        ${verify}
        leafnodes { listen: "127.0.0.1:-1", ${verify} }`);
    const tls = { caFile: `${certs}/ca.pem`, certFile: `${certs}/client.pem`, keyFile: `${certs}/client-key.pem` };
    const service = await peer.connect({ user: 'auth', pass: 'auth', tls });
    const asked = await serve(service, issuer, null, () => ({ aud: 'APP', nats: FREE }));
    await (await peer.connect({ user: 'x', pass: 'x', tls })).close();
    const { verified_chains: chains, certs: sent } = asked[0].client_tls ?? asked[0].nats.client_tls;
    assert.equal(sent, undefined);
    assert.deepEqual(chains, [['client', 'ca'].map((name) => readFileSync(`${certs}/${name}.pem`, 'utf8'))]);
    const leaf = await Peer.start(`leafnodes { remotes: [ { url: "tls://${await peer.addressOf('leafnode connections')}"
        tls { cert_file: "${tls.certFile}", key_file: "${tls.keyFile}", ca_file: "${tls.caFile}" } } ] }`);
    assert.deepEqual((await requestNumber(asked, 1)).client_tls.verified_chains, chains);
    await leaf.close();
    await service.close();
    await peer.close();
    // without verify nobody is asked for a certificate, so none is told of
    const open = await Peer.start(`${configuration(issuer)}\ntls { cert_file: "${certs}/server.pem", key_file: "${certs}/server-key.pem" }`);
    const other = await open.connect({ user: 'auth', pass: 'auth', tls });
    const askedOpen = await serve(other, issuer, null, () => ({ aud: 'APP', nats: FREE }));
    await (await open.connect({ user: 'x', pass: 'x', tls })).close();
    assert.deepEqual(Object.keys(askedOpen[0].nats.client_tls), ['version', 'cipher']);
    await other.close();
    await open.close();
}

async function requestsMayBeSealed() {
    const issuer = createAccount();
    const curve = createCurve();
    const peer = await Peer.start(configuration(issuer, `, xkey: ${curve.getPublicKey()}`));
    const service = await peer.connect({ user: 'auth', pass: 'auth' });
    const asked = await serve(service, issuer, curve, ({ connect_opts: { user } }) => ({ aud: 'APP', plain: user === 'plain', nats: FREE }));
    for (const user of ['sealed', 'plain'])
        await (await peer.connect({ user, pass: 'x' })).close();
    assert.match(asked[0].nats.server_id.xkey, /^X/);
    await service.close();
    await peer.close();
}

async function aSealedResponseNeedsTheIssuersSignature() {
    const [issuer, curve] = [createAccount(), createCurve()];
    const peer = await Peer.start(configuration(issuer, `, xkey: ${curve.getPublicKey()}`));
    const service = await peer.connect({ user: 'auth', pass: 'auth' });
    await serve(service, issuer, curve, () => ({ aud: 'APP', signer: createAccount(), nats: FREE }));
    await refused(peer, { user: 'forged', pass: 'x' });
    await service.close();
    return peer;
}

// The service puts its users into its own account, $G.
async function aUserBesideTheServiceSeesNoOtherLogin() {
    const issuer = createAccount();
    const peer = await Peer.start(`jetstream: true
        authorization { users: [{user: auth, password: auth}], auth_callout { issuer: ${issuer.getPublicKey()}, auth_users: [auth] } }`);
    const service = await peer.connect({ user: 'auth', pass: 'auth' });
    await serve(service, issuer, null, () => ({ aud: '$G', nats: FREE }));
    const neighbour = await peer.connect({ user: 'neighbour', pass: 'x' });
    const api = async (call, body) => (await neighbour.request(`$JS.API.${call}`, JSON.stringify(body), { timeout: WAIT_MS })).json();
    await api('STREAM.CREATE.SPY', { name: 'SPY', subjects: ['$SYS.REQ.USER.AUTH'], no_ack: true }).catch(() => {});
    assert.equal((await api('STREAM.CREATE.S', { name: 'S', subjects: ['s'] })).error, undefined);
    const all = neighbour.subscribe('>');
    await neighbour.flush();
    const other = await peer.connect({ user: 'other', pass: 'secret' });
    await other.request('s', 'stored', { timeout: WAIT_MS });
    assert.equal((await next(all)).subject, 's');
    assert.equal((await api('STREAM.MSG.GET.S', { seq: 1 })).message.subject, 's');
    assert.equal((await api('STREAM.MSG.GET.SPY', { seq: 1 }).catch(() => ({}))).message, undefined);
    await Promise.all([neighbour, other, service].map((nc) => nc.close()));
    return peer;
}

async function aReloadRequiresAProxyOfItsUsers() {
    const issuer = createAccount();
    const peer = await Peer.start(configuration(issuer));
    const service = await peer.connect({ user: 'auth', pass: 'auth' });
    await serve(service, issuer, null, () => ({ aud: 'APP', nats: FREE }));
    const [own, other] = [await peer.connect({ user: 'own', pass: 'own' }), await peer.connect({ user: 'other', pass: 'x' })];
    assert(await peer.reload(configuration(issuer).replace('password: own', 'password: own, proxy_required: true')));
    await within(own.closed(), 'the close');
    await other.flush();
    await Promise.all([other.close(), service.close()]);
    return peer;
}

async function monitoringShowsTheTagsOfItsUsers() {
    const issuer = createAccount();
    const peer = await Peer.start(`${configuration(issuer)}\nhttp: "127.0.0.1:-1"`);
    const service = await peer.connect({ user: 'auth', pass: 'auth' });
    await serve(service, issuer, null, () => ({ aud: 'APP', nats: { ...FREE, tags: ['site:7'] } }));
    const nc = await peer.connect({ user: 'tagged', pass: 'x' });
    await peer.logs(/http monitor on/);
    const { connections } = await (await fetch(`http://${/http monitor on (\S+)/.exec(peer.output)[1]}/connz?auth=1&acc=APP`)).json();
    assert.deepEqual(connections[0].tags, ['site:7']);
    await Promise.all([nc.close(), service.close()]);
    return peer;
}

// The first packet of an MQTT client.
function mqttConnect(user, password) {
    const text = (s) => Buffer.concat([Buffer.from([s.length >> 8, s.length & 255]), Buffer.from(s)]);
    const rest = Buffer.concat([text('MQTT'), Buffer.from([4, 0xc2, 0, 30]), text('thing'), text(user), text(password)]);
    return Buffer.concat([Buffer.from([0x10, (rest.length & 127) | 128, rest.length >> 7]), rest]);
}

async function anAccountHasItsOwnService() {
    const operator = createOperator();
    const [system, auth, app, other] = [createAccount(), createAccount(), createAccount(), createAccount()];
    const [service, guest, admin] = [createUser(), createUser(), createUser()];
    const authorization = { auth_users: [service.getPublicKey()], allowed_accounts: [app.getPublicKey()] };
    const sentinel = sign(auth, { sub: guest.getPublicKey(), name: 'kiosk', nats: { tags: ['site:7'], bearer_token: true, pub: { deny: ['>'] }, ...FREE } });
    const preloads = [[system], [auth, { authorization }], [app], [other]].map(([pair, more]) => `${pair.getPublicKey()}: ${accountToken(operator, pair, more)}`);
    const peer = await Peer.start(`operator: ${sign(operator, { sub: operator.getPublicKey(), nats: { system_account: system.getPublicKey(), type: 'operator', version: 2 } })}
        resolver: MEMORY
        server_name: S
        default_sentinel: ${sentinel}
        jetstream: enabled
        mqtt { listen: "127.0.0.1:-1" }
        leafnodes { listen: "127.0.0.1:-1" }
        authorization { timeout: 2 }
        resolver_preload { ${preloads.join('\n')} }`);
    const nc = await peer.connect({ authenticator: creds(service, sign(auth, { sub: service.getPublicKey(), nats: FREE })) });
    const asked = await serve(nc, auth, null, ({ connect_opts: { user } }) => (user ? { name: user, by: { app, other, auth }[user], nats: FREE } : 'no'));
    const login = (user) => ({ authenticator: () => ({ jwt: sentinel, user, pass: 'x' }) });
    for (const [user, pair] of [['app', app], ['auth', auth]]) {
        const client = await peer.connect(login(user));
        const info = (await client.request('$SYS.REQ.USER.INFO')).json().data;
        assert.equal(info.account, pair.getPublicKey());
        await client.close();
    }
    assert.equal(asked[0].sub, auth.getPublicKey());
    assert.equal(asked[0].nats.connect_opts.jwt, sentinel);
    await refused(peer, login('other'));
    // the sentinel of the configuration stands in for who has none
    const plain = await peer.connect({ user: 'app', pass: 'secret' });
    const { jwt, user, pass } = asked.at(-1).nats.connect_opts;
    assert.deepEqual([jwt, user, pass], [sentinel, 'app', 'secret']);
    // who proves nothing is refused, and the service not bothered
    const count = asked.length;
    await refused(peer, { authenticator: () => ({ jwt: sign(auth, { sub: guest.getPublicKey(), nats: FREE }), sig: 'AAAA' }) });
    assert.equal(asked.length, count);
    // an MQTT client brings its token as the password
    const [host, port] = (await peer.addressOf('MQTT clients')).split(':');
    const thing = createConnection(port, host);
    thing.on('error', () => {});
    thing.write(mqttConnect('app', sentinel));
    assert.equal((await requestNumber(asked, count)).connect_opts.jwt, sentinel);
    assert.equal(asked.at(-1).nats.client_info.type, 'mqtt');
    thing.destroy();
    // The request describes the JWT that was presented, also for a leaf node that has only the default one.
    const identity = ({ client_info: info, connect_opts: options }) => [info.user, info.name_tag, info.tags, options.jwt];
    await refused(peer, { authenticator: () => ({ jwt: sentinel }) });
    assert.deepEqual(identity(asked.at(-1).nats), [guest.getPublicKey(), 'kiosk', ['site:7'], sentinel]);
    const leaf = await Peer.start(`leafnodes { remotes: [ { url: "nats-leaf://app:x@${await peer.addressOf('leafnode connections')}" } ] }`);
    assert.deepEqual(identity(await requestNumber(asked, count + 2)), ['app', 'kiosk', ['site:7'], sentinel]);
    await leaf.close();
    // the account may take back whom the service let in: one, or everybody
    const boss = await peer.connect({ authenticator: creds(admin, sign(system, { sub: admin.getPublicKey(), nats: FREE })) });
    const revoke = async (who) => {
        const answer = await boss.request(`$SYS.REQ.ACCOUNT.${app.getPublicKey()}.CLAIMS.UPDATE`, accountToken(operator, app, { revocations: { [who]: now() + 1 } }), { timeout: WAIT_MS });
        assert.equal(answer.json().data?.code, 200);
    };
    const key = asked.findLast((a) => a.nats.connect_opts.pass === 'secret').nats.user_nkey;
    const second = await peer.connect(login('app'));
    // If a PONG meets the closed socket, closed() returns the write error instead of the -ERR that the client has read.
    const reasons = (client) => Promise.all([status(client, 'error').then((event) => event.error, String), client.closed()]);
    const [plainEnds, secondEnds] = [plain, second].map(reasons);
    await revoke(key);
    // of a Go server the client may notice the end before it reads why
    const why = await isMidge(peer.port) ? /Revoked/i : /Revoked|EPIPE|ECONNRESET/i;
    assert.match(String(await within(plainEnds, 'the end of who was taken back')), why);
    await second.flush();
    await revoke('*');
    assert.match(String(await within(secondEnds, 'the end of everybody')), /Revoked/i);
    await boss.close();
    await nc.close();
    await peer.close();
}

async function onlyAUserJwtIsPassedAsOneWithoutAnOperator() {
    const issuer = createAccount();
    const peer = await Peer.start(`${configuration(issuer)}\nserver_name: thing\njetstream: enabled\nmqtt { listen: "127.0.0.1:-1" }`);
    const service = await peer.connect({ user: 'auth', pass: 'auth' });
    const asked = await serve(service, issuer, null, () => 'no');
    const [host, port] = (await peer.addressOf('MQTT clients')).split(':');
    const token = sign(createAccount(), { sub: createUser().getPublicKey(), nats: FREE });
    const forged = token.slice(0, -20) + 'A'.repeat(20);
    for (const [number, password] of ['secret'.repeat(30), token, forged].entries()) {
        const thing = createConnection(port, host);
        thing.on('error', () => {});
        thing.write(mqttConnect('x', password));
        const { jwt, pass } = (await requestNumber(asked, number)).connect_opts;
        assert.deepEqual([jwt, pass], [password === token ? token : undefined, password]);
        thing.destroy();
    }
    await service.close();
    await peer.close();
}

async function monitoringNamesTheAccountAsTheIssuer() {
    const issuer = createAccount();
    const peer = await Peer.start(`${configuration(issuer)}\nsystem_account: AUTH`);
    const service = await peer.connect({ user: 'auth', pass: 'auth' });
    await serve(service, issuer, null, () => ({ aud: 'APP', nats: FREE }));
    const events = service.subscribe('$SYS.ACCOUNT.APP.CONNECT');
    await service.flush();
    const ada = await peer.connect({ user: 'ada', pass: 'right' });
    assert.equal((await next(events)).json().client.issuer_key, 'APP');
    const { connections } = (await service.request('$SYS.REQ.SERVER.PING.CONNZ', '{"auth":true}', { timeout: WAIT_MS })).json().data;
    assert.deepEqual(connections.map(({ issuer_key: key }) => key), [undefined, 'APP']);
    await ada.close();
    await service.close();
    await peer.close();
}

async function eventsNameTheUserOfALeafNode() {
    const operator = createOperator();
    const [system, auth, app] = [createAccount(), createAccount(), createAccount()];
    const [admin, service, site, guest] = [createUser(), createUser(), createUser(), createUser()];
    const authorization = { auth_users: [service.getPublicKey()], allowed_accounts: [app.getPublicKey()] };
    const preloads = [[system], [auth, { authorization }], [app]].map(([pair, more]) => `${pair.getPublicKey()}: ${accountToken(operator, pair, more)}`);
    const hub = await Peer.start(`operator: ${sign(operator, { sub: operator.getPublicKey(), nats: { system_account: system.getPublicKey(), type: 'operator', version: 2 } })}
        resolver: MEMORY
        leafnodes { listen: "127.0.0.1:-1" }
        resolver_preload { ${preloads.join('\n')} }`);
    const login = (user, account) => hub.connect({ authenticator: creds(user, sign(account, { sub: user.getPublicKey(), nats: FREE })) });
    const [boss, nc] = [await login(admin, system), await login(service, auth)];
    await serve(nc, auth, null, () => ({ name: 'harbour', by: app, nats: FREE }));
    const events = boss.subscribe(`$SYS.ACCOUNT.${app.getPublicKey()}.CONNECT`)[Symbol.asyncIterator]();
    await boss.flush();
    const connectEvent = async (user, jwt) => {
        const file = `${hub.folder}/site.creds`;
        writeFileSync(file, `-----BEGIN NATS USER JWT-----\n${jwt}\n------END NATS USER JWT------\n\n-----BEGIN USER NKEY SEED-----\n${Buffer.from(user.getSeed())}\n------END USER NKEY SEED------\n`);
        const leaf = await Peer.start(`leafnodes { remotes: [ { url: "nats-leaf://${await hub.addressOf('leafnode connections')}", credentials: "${file}" } ] }`);
        const { client } = (await within(events.next(), 'the connect event')).value.json();
        await leaf.close();
        return [client.kind, client.user, client.jwt, client.issuer_key, client.tags];
    };
    const jwt = sign(app, { sub: site.getPublicKey(), nats: { tags: ['site:7'], ...FREE } });
    assert.deepEqual(await connectEvent(site, jwt), ['Leafnode', site.getPublicKey(), jwt, app.getPublicKey(), ['site:7']]);
    assert.deepEqual(await connectEvent(guest, sign(auth, { sub: guest.getPublicKey(), nats: FREE })), ['Leafnode', 'harbour', undefined, app.getPublicKey(), undefined]);
    await boss.close();
    await nc.close();
    await hub.close();
}

// A leaf node is let in by nobody else either.
async function leafNodesAreAskedAboutToo() {
    const issuer = createAccount();
    const hub = await Peer.start(`${configuration(issuer)}\nleafnodes { listen: "127.0.0.1:-1" }`);
    const address = await hub.addressOf('leafnode connections');
    const service = await hub.connect({ user: 'auth', pass: 'auth' });
    const asked = await serve(service, issuer, null, ({ connect_opts: { pass } }) => (pass === 'right' ? { aud: 'APP', name: 'harbour', nats: FREE } : 'no'));
    const refusals = service.subscribe('$SYS.ACCOUNT.CLIENT.AUTH.ERR');
    await service.flush();
    const leaf = (login) => Peer.start(`leafnodes { remotes: [ { url: "nats-leaf://${login}@${address}" } ] }`);
    const good = await leaf('site:right'), bad = await leaf('own:own'); // the second is one of the users
    for (const [what, peer, end] of [['the leaf node', hub, /lid:\d+ - Leafnode connection created/], ['its refusal', bad, /Authorization Violation/]])
        for (const until = Date.now() + WAIT_MS; !end.test(peer.output); await sleep(20))
            assert(Date.now() < until, `timed out waiting for ${what}:\n${peer.output}`);
    const one = await good.connect(), two = await hub.connect({ user: 'x', pass: 'right' });
    const sub = one.subscribe('across');
    await one.flush();
    const heard = next(sub);
    for (const until = Date.now() + WAIT_MS; Date.now() < until && (await Promise.race([heard.then(() => false), sleep(50).then(() => true)])); )
        two.publish('across', 'x');
    await heard;
    assert.equal(asked.find((a) => a.nats.connect_opts.user === 'site').nats.client_info.kind, 'Leafnode');
    const { client, reason } = (await next(refusals)).json();
    assert.deepEqual([client.kind, client.user, reason], ['Leafnode', 'own', 'Auth callout service returned an error: no']);
    for (const nc of [one, two, service])
        await nc.close();
    for (const peer of [good, bad, hub])
        await peer.close();
}

expectWarnings({
    '*': [PLAINTEXT, TLS_PROBE],
    theServiceDecides: [/Auth callout service returned an error/, LOGIN_REFUSED, /No valid account "NOWHERE"/,
        /Wrong issuer for auth callout/, /Auth callout signing key is unknown/,
        /Authorization response had validation errors: Only Error or Jwt can be set/, VIOLATION],
    leafNodesAreAskedAboutToo: [/Leafnode Error 'Authorization Violation'/, /Auth callout service returned an error/, LOGIN_REFUSED],
    aNameThatIsOnlySaidCountsForNothing: [LOGIN_REFUSED],
    aSealedResponseNeedsTheIssuersSignature: [/Auth callout signing key is unknown/, LOGIN_REFUSED],
    aUserBesideTheServiceSeesNoOtherLogin: [VIOLATION, /Withheld a message on "\$SYS/],
    aReloadRequiresAProxyOfItsUsers: [LOGIN_REFUSED],
    anAccountHasItsOwnService: [/not permitted as valid account option/, LOGIN_REFUSED, /JetStream not enabled for account/,
        /Auth callout service returned an error/],
    onlyAUserJwtIsPassedAsOneWithoutAnOperator: [/Auth callout service returned an error/, LOGIN_REFUSED],
});

const probe = await Peer.start();
const onMidge = await isMidge(probe.port);
await probe.close();

await runAll({
    ...(onMidge && {
        aSealedResponseNeedsTheIssuersSignature, aUserBesideTheServiceSeesNoOtherLogin, aReloadRequiresAProxyOfItsUsers,
        monitoringShowsTheTagsOfItsUsers,
    }),
    theServiceDecides,
    whoSaysNothingIsAskedAboutToo,
    leafNodesAreAskedAboutToo,
    monitoringNamesTheAccountAsTheIssuer,
    eventsNameTheUserOfALeafNode,
    aNameThatIsOnlySaidCountsForNothing,
    theChainOfACertificateIsShown,
    requestsMayBeSealed,
    anAccountHasItsOwnService,
    onlyAUserJwtIsPassedAsOneWithoutAnOperator,
});
