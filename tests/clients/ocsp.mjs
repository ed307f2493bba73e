// ocsp.mjs: certificates that were taken back: what the server shows of its own, and what it makes of those of others.
//
// covers: AA-238 AA-239 AA-240 AA-241 AA-242 AA-243 AA-244 AA-245
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer as createHttpsServer } from 'node:https';
import { createConnection } from 'node:net';
import { join } from 'node:path';
import { connect as secure } from 'node:tls';
import { Authority } from './authority.mjs';
import { isMidge, next, Peer, runAll, sleep, WAIT_MS, within } from './peer.mjs';
import { keyPair, sign } from './tokens.mjs';
import { expectWarnings, PLAINTEXT, TLS_PROBE } from './warnings.mjs';

const block = (c, more = '') => `tls { cert_file: "${c.cert}", key_file: "${c.key}", ca_file: "${c.ca}", timeout: 10, ${more} }`;
const as = (c) => ({ tls: { certFile: c.cert, keyFile: c.key, caFile: c.ca } });

async function withAuthority(test) {
    const authority = await Authority.start();
    try {
        return await test(authority);
    } finally {
        authority.remove();
    }
}

async function until(what, done) {
    for (const end = Date.now() + WAIT_MS; !done(); await sleep(20))
        assert(Date.now() < end, `timed out waiting for ${what}`);
}

// What the server shows beside its certificate.
async function stapled(peer, ca) {
    const plain = createConnection(peer.port, '127.0.0.1');
    await within(once(plain, 'data'), 'INFO');
    const socket = secure({ socket: plain, ca: readFileSync(ca), host: 'localhost', requestOCSP: true });
    let answer;
    socket.on('OCSPResponse', (der) => (answer = der));
    await within(once(socket, 'secureConnect'), 'TLS');
    socket.destroy();
    return answer?.length > 0;
}

// A server that must not start; what it said.
async function fails(peer, config) {
    writeFileSync(peer.config, config);
    const child = spawn(peer.program, ['-a', '127.0.0.1', '-p', `${peer.port}`, '-c', peer.config], { stdio: ['ignore', 'ignore', 'pipe'] });
    let said = '';
    child.stderr.on('data', (bytes) => (said += bytes));
    const [code] = await within(once(child, 'close'), 'its end');
    assert.equal(code, 1, said);
    return said;
}

// ---- the server's own ----

const itShowsWhatItsCertificateAsksFor = () => withAuthority(async (a) => {
    const must = a.issue('must', { staples: true }), plain = a.issue('plain');
    const cases = [[must, '', true], [plain, '', false], [must, 'ocsp: false', false], [plain, 'ocsp: true', false], [plain, 'ocsp { mode: ALWAYS }', true], [must, 'ocsp { mode: must }', true]];
    for (const [c, config, shown] of cases) {
        const peer = await Peer.start(`${block(c)}\n${config}`);
        assert.equal(await stapled(peer, c.ca), shown, `${config} ${c.cert}`);
        await peer.logs(/Server is ready/);
        assert.equal(/OCSP Stapling enabled for Client connections/.test(peer.output), shown);
        await peer.close();
    }
});

const itKeepsWhatItWasTold = () => withAuthority(async (a) => {
    const c = a.issue('must', { staples: true });
    a.methods = ['GET'];
    const peer = await Peer.start(block(c));
    assert.deepEqual(a.asked.slice(0, 2), ['POST', 'GET']);
    const name = createHash('sha256').update(a.certificate('must').raw).digest('hex');
    assert(existsSync(join(peer.folder, 'ocsp', name)), `no ${name} in ${readdirSync(peer.folder)}`);
    await a.close();
    await peer.stop();
    await peer.restart();
    assert(await stapled(peer, c.ca));
    return peer;
});

const anAnswerMayHoldForEver = () => withAuthority(async (a) => {
    const c = a.issue('must', { staples: true });
    a.minutes = (Date.UTC(9999, 0) - Date.now()) / 60000;
    const peer = await Peer.start(block(c));
    assert(await stapled(peer, c.ca));
    await peer.logs(/good, next update .*, checking again in \d+h/);
    assert.deepEqual(a.asked, ['POST']);
    return peer;
});

const itsResponderMayBeSecondsAhead = () => withAuthority(async (a) => {
    const c = a.issue('must', { staples: true });
    a.ahead = 25;
    const peer = await Peer.start(block(c));
    assert(await stapled(peer, c.ca));
    await peer.stop();
    assert.match(await fails(peer, `${block(c)}\nocsp { allowed_clockskew: 1s }`), /ThisUpdate, is future/);
    return peer;
});

// The first responder signs with another authority's key.
const anInvalidResponseFallsThrough = () => withAuthority((a) => withAuthority(async (stranger) => {
    const c = a.issue('must', { staples: true, url: `${stranger.url},OCSP;URI:${a.url}` });
    const peer = await Peer.start(`${block(c)}\nocsp { mode: must }`);
    assert(await stapled(peer, c.ca));
    assert.deepEqual([stranger.asked, a.asked], [['POST'], ['POST']]);
    return peer;
}));

const anExpiredResponseIsNotStapled = () => withAuthority(async (a) => {
    const c = a.issue('must', { staples: true });
    const peer = await Peer.start();
    await peer.stop();
    [a.ahead, a.minutes] = [-62, 1];
    assert.match(await fails(peer, block(c)), /NextUpdate, is past time: \S+ \(now /);
});

const anotherResponderCanBeNamed = () => withAuthority(async (a) => {
    const c = a.issue('nowhere', { staples: true, url: null });
    const peer = await Peer.start(`${block(c)}\nocsp { mode: auto, url: "${a.url}" }`);
    assert(await stapled(peer, c.ca));
    await peer.stop();
    assert.match(await fails(peer, block(c)), /bad OCSP status update for certificate at '.*nowhere.pem': no available ocsp servers/);
});

const aRevokedServerDoesNotStart = () => withAuthority(async (a) => {
    const c = a.issue('must', { staples: true });
    const peer = await Peer.start();
    await peer.stop();
    a.revoked.add(c.serial);
    for (const mode of ['always', 'must'])
        assert.match(await fails(peer, `${block(c)}\nocsp { mode: ${mode} }`), /found existing OCSP status for certificate at '.*must.pem': revoked/);
    const calm = await Peer.start(`${block(c)}\nocsp { mode: auto }`); // clients decide
    assert(await stapled(calm, c.ca));
    await calm.close();
});

const aRevokedServerEnds = () => withAuthority(async (a) => {
    const c = a.issue('must', { staples: true });
    a.minutes = 0.1;
    const peer = await Peer.start(`${block(c)}\nocsp { mode: must }`);
    a.revoked.add(c.serial);
    await within(peer.ended, 'its end', 3 * WAIT_MS);
    await peer.logs(/\[ERR\] Received OCSP status for Client certificate '.*must.pem': revoked/);
});

// ---- those of others ----

async function tries(peer, c) {
    try {
        const nc = await peer.connect(as(c));
        await nc.flush();
        await nc.close();
        return true;
    } catch {
        return false;
    }
}

const itAsksAboutClients = () => withAuthority(async (a) => {
    const server = a.issue('server'), good = a.issue('good'), back = a.issue('back'), strange = a.issue('strange'), mute = a.issue('mute', { url: null });
    a.revoked.add(back.serial);
    a.unknown.add(strange.serial);
    const cases = [['', [true, false, false, true]], ['unknown_is_good: true', [true, false, true, true]], ['warn_only: true', [true, true, true, true]]];
    for (const [rules, wanted] of cases) {
        const peer = await Peer.start(`${block(server, `verify: true, ocsp_peer { verify: true, ${rules} }`)}\nocsp_cache: false`);
        const got = [];
        for (const c of [good, back, strange, mute])
            got.push(await tries(peer, c));
        assert.deepEqual(got, wanted, rules);
        await peer.close();
    }
});

const aDelegateMayAnswer = () => withAuthority(async (a) => {
    const server = a.issue('server'), good = a.issue('good');
    a.issue('delegate', { use: 'OCSPSigning' });
    a.issue('usurper');
    const peer = await Peer.start(`${block(server, 'verify: true, ocsp_peer: true')}\nocsp_cache: false`);
    a.signer = 'usurper';
    assert.equal(await tries(peer, good), false);
    await until('the reason', () => /Invalid OCSP response delegation: CN=good/.test(peer.output));
    a.signer = 'delegate';
    assert.equal(await tries(peer, good), true);
    return peer;
});

const anAuthorityMayBeAway = () => withAuthority(async (a) => {
    const server = a.issue('server'), good = a.issue('good'), back = a.issue('back');
    a.revoked.add(back.serial);
    const strict = await Peer.start(`${block(server, 'verify: true, ocsp_peer: true')}\nocsp_cache: false`);
    const store = join(strict.folder, (await onMidge()) ? 'missing/parents/answers' : 'answers'); // The Go server creates no parents.
    const lenient = await Peer.start(`${block(server, 'verify: true, ocsp_peer { verify: true, allow_when_ca_unreachable: true, allowed_clockskew: 0 }')}
        ocsp_cache { type: local, local_store: "${store}", preserve_revoked: true, save_interval: 1 }`);
    a.minutes = 1 / 60;
    assert.equal(await tries(lenient, back), false);
    await sleep(2100); // the answer has run out
    await a.close();
    assert.equal(await tries(strict, good), false);
    assert.equal(await tries(lenient, good), true);
    assert.equal(await tries(lenient, back), false);
    await lenient.close();
    const kept = Object.values(JSON.parse(readFileSync(join(store, 'cache.json'))));
    assert.deepEqual(kept.map((k) => [k.subject, k.resp_status]), [['CN=back', 'revoked']]);
    return strict;
});

const anAnswerMayTakeItsWay = () => withAuthority(async (a) => {
    const server = a.issue('server'), good = a.issue('good'), back = a.issue('back');
    a.revoked.add(back.serial);
    const peer = await Peer.start(`${block(server, 'verify: true, ocsp_peer: true')}\nocsp_cache: false`);
    for (const way of ['pieces', 'moved']) {
        a[way] = true;
        assert.deepEqual([await tries(peer, good), await tries(peer, back)], [true, false], way);
    }
    return peer;
});

// Each waits for the authority by itself: one after the other they would run out of time.
const aSilentAuthorityKeepsNobodyOut = () => withAuthority(async (a) => {
    const server = a.issue('server'), good = a.issue('good');
    a.silent = true;
    const peer = await Peer.start(`${block(server, 'verify: true, ocsp_peer { verify: true, allow_when_ca_unreachable: true }')}\nocsp_cache: false`);
    const all = await Promise.all(Array.from({ length: 40 }, () => tries(peer, good)));
    assert.equal(all.filter(Boolean).length, all.length);
    return peer;
});

const answersAreKept = () => withAuthority(async (a) => {
    const server = a.issue('server'), good = a.issue('good');
    const peer = await Peer.start();
    const store = join(peer.folder, 'answers');
    await peer.stop();
    writeFileSync(peer.config, `${block(server, 'verify: true, ocsp_peer: true')}\nocsp_cache { local_store: "${store}" }`);
    await peer.restart();
    await peer.logs(/OCSP peer cache online, type \[local\]/);
    assert(await tries(peer, good));
    assert(await tries(peer, good));
    assert.equal(a.asked.length, 1);
    await peer.stop();
    const [kept] = Object.entries(JSON.parse(readFileSync(join(store, 'cache.json'))));
    assert.equal(kept[0], createHash('sha256').update(a.certificate('good').raw).digest('base64'));
    assert.equal(kept[1].resp_status, 'good');
    await a.close();
    await peer.restart(); // what the file says holds
    assert(await tries(peer, good));
    return peer;
});

const refusalsAreTold = () => withAuthority(async (a) => {
    const server = a.issue('server'), back = a.issue('back'), watcher = a.issue('watcher');
    const peer = await Peer.start(`accounts { SYS { users: [{ user: sys, password: sys }] }, APP { users: [{ user: app, password: app }] } }
        system_account: SYS\n${block(server, 'verify: true, ocsp_peer: true')}\nocsp_cache: false`);
    a.revoked.add(back.serial);
    const nc = await peer.connect({ user: 'sys', pass: 'sys', ...as(watcher) });
    const links = nc.subscribe('$SYS.SERVER.*.OCSP.PEER.LINK.INVALID'), refusals = nc.subscribe('$SYS.SERVER.*.OCSP.PEER.CONN.REJECT');
    await nc.flush();
    assert.equal(await tries(peer, back), false);
    const link = (await next(links)).json(), refusal = (await next(refusals)).json();
    assert.equal(link.type, 'io.nats.server.advisory.v1.ocsp_peer_link_invalid');
    assert.equal(link.reason, 'Invalid OCSP response status: revoked');
    assert.equal(link.link.subject, 'CN=back');
    assert.equal(refusal.type, 'io.nats.server.advisory.v1.ocsp_peer_reject');
    assert.deepEqual([refusal.kind, refusal.reason], ['Client', 'client not OCSP valid']);
    const raw = a.certificate('back').raw;
    assert.deepEqual(refusal.peer, { subject: 'CN=back', issuer: 'CN=authority', fingerprint: createHash('sha256').update(raw).digest('base64'), raw: raw.toString('base64') });
    assert.equal(refusal.server.id, nc.info.server_id);
    await nc.close();
    return peer;
});

const whoAsksMustSeeCertificates = () => withAuthority(async (a) => {
    const peer = await Peer.start();
    await peer.stop();
    assert.match(await fails(peer, block(a.issue('server'), 'ocsp_peer: true')), /OCSP peer verification for client connections requires TLS verify \(mTLS\) to be enabled/);
});

// ---- between servers ----

const leafNodesAreAskedAboutBothWays = () => withAuthority(async (a) => {
    const hub = a.issue('hub'), leaf = a.issue('leaf'), back = a.issue('back');
    a.revoked.add(back.serial);
    const one = await Peer.start(`server_name: one\nocsp_cache: false\nleafnodes { listen: "127.0.0.1:-1", ${block(hub, 'verify: true, ocsp_peer: true')} }`);
    const address = await one.addressOf('leafnode connections');
    const spoke = (name, c) => Peer.start(`server_name: ${name}\nocsp_cache: false
        leafnodes { reconnect: 1, remotes: [ { url: "tls://${address}", ${block(c, 'ocsp_peer: true')} } ] }`);
    const two = await spoke('two', leaf), three = await spoke('three', back);
    await until('the leaf', () => /Leafnode connection created/.test(two.output));
    await until('the refusal', () => /TLS leafnode handshake error: client not OCSP valid/.test(one.output));
    a.revoked.add(hub.serial);
    const four = await spoke('four', leaf);
    await until('the refused hub', () => /TLS leafnode handshake error: server not OCSP valid/.test(four.output));
    for (const peer of [three, four, two])
        await peer.close();
    return one;
});

const routesNeedAStaple = () => withAuthority(async (a) => {
    const first = a.issue('first', { staples: true }), second = a.issue('second', { staples: true }), bare = a.issue('bare');
    const member = (name, c, routes = '') => Peer.start(`server_name: ${name}\ncluster { name: c, listen: "127.0.0.1:-1", pool_size: -1, ${block(c)}, ${routes} }`);
    const one = await member('one', first);
    const to = `routes: ["tls://${await one.addressOf('route connections')}"]`;
    const two = await member('two', second, to);
    await until('the route', () => /Route connection created/.test(two.output) && /Route connection created/.test(one.output));
    a.revoked.add(a.issue('third', { staples: true }).serial);
    const three = await member('three', { ...bare, cert: a.path('third.pem'), key: a.path('third-key.pem') }, to);
    await until('the refusal', () => /TLS route handshake error/.test(one.output));
    assert.equal(one.output.match(/Route connection created/g).length, 1);
    await three.close();
    await two.close();
    return one;
});

// Two servers are linked by a route or a gateway, or refuse each other because one certificate is revoked.
const peersAreAskedAbout = (kind, created, refused) => () => withAuthority(async (a) => {
    const [first, good, bad] = ['first', 'good', 'bad'].map((name) => a.issue(name));
    a.revoked.add(bad.serial);
    const start = (name, c, more, to) => Peer.start(kind === 'route'
        ? `ocsp_cache: false\ncluster { name: c, listen: "127.0.0.1:-1", pool_size: -1, ${block(c, more)}, routes: [${to ? `"tls://${to}"` : ''}] }`
        : `ocsp_cache: false\ngateway { name: ${name}, listen: "127.0.0.1:-1", ${block(c, more)}, gateways: [${to ? `{name: one, url: "tls://${to}"}` : ''}] }`);
    const listener = kind === 'route' ? 'route connections' : 'gateways connections';
    for (const [accepts, dials, checker] of [[first, bad, 0], [bad, good, 1], [first, good, -1]]) {
        const one = await start('one', accepts, `ocsp_peer: ${checker !== 1}`);
        const peers = [one, await start('two', dials, `ocsp_peer: ${checker !== 0}`, await one.addressOf(listener))];
        await (checker < 0 ? one.logs(created) : peers[checker].logs(refused));
        await Promise.all(peers.map((peer) => peer.close()));
    }
});
const routesAreAskedAbout = peersAreAskedAbout('route', /Route connection created/, /TLS route handshake error.*not OCSP valid/);
const gatewaysAreAskedAbout = peersAreAskedAbout('gateway', /Inbound gateway connection from "two"/, /TLS gateway handshake error.*not OCSP valid/);

const anAccountServerIsAskedAboutAndPinned = () => withAuthority(async (a) => {
    const c = a.issue('accounts'), operator = keyPair('O');
    const server = createHttpsServer({ cert: readFileSync(c.cert), key: readFileSync(c.key) }, (_, response) => response.end()).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const config = (more) => `operator: ${sign(operator, { sub: operator.getPublicKey(), nats: { type: 'operator', version: 2 } })}
        resolver: URL("https://127.0.0.1:${server.address().port}/")
        resolver_tls { ca_file: "${c.ca}", ${more} }
        ocsp_cache: false`;
    const pin = createHash('sha256').update(a.certificate('accounts').publicKey.export({ type: 'spki', format: 'der' })).digest('hex');
    const peer = await Peer.start(config(`ocsp_peer: true, pinned_certs: ["${pin}"]`));
    await peer.logs(/Server is ready/);
    await peer.stop();
    if (await onMidge()) { // The Go server ignores both keys.
        assert.equal(a.asked.length, 1);
        assert.match(await fails(peer, config(`pinned_certs: ["${'0'.repeat(64)}"]`)), /could not fetch.*pinned/);
        a.revoked.add(c.serial);
        assert.match(await fails(peer, config('ocsp_peer: true')), /could not fetch.*server not OCSP valid/);
    }
    server.close();
    return peer;
});

async function onMidge() {
    const probe = await Peer.start();
    const yes = await isMidge(probe.port);
    await probe.close();
    return yes;
}

expectWarnings({
    '*': [TLS_PROBE, PLAINTEXT],
    itShowsWhatItsCertificateAsksFor: [/has MustStaple but OCSP is disabled/],
    aRevokedServerDoesNotStart: [/Found OCSP status/],
    aRevokedServerEnds: [/Received OCSP status/],
    itAsksAboutClients: [/OCSP verify fail/, /TLS handshake error: client not OCSP valid/],
    aDelegateMayAnswer: [/Invalid OCSP response delegation: CN=good/, /TLS handshake error: client not OCSP valid/],
    anAuthorityMayBeAway: [/OCSP verify fail/, /TLS handshake error: client not OCSP valid/, /Attempt to obtain OCSP response/,
        /Failed to obtain OCSP CA response/],
    anAnswerMayTakeItsWay: [/OCSP verify fail/, /TLS handshake error: client not OCSP valid/],
    refusalsAreTold: [/OCSP verify fail/, /TLS handshake error: client not OCSP valid/],
    leafNodesAreAskedAboutBothWays: [/OCSP verify fail/, /TLS leafnode handshake error/],
    routesNeedAStaple: [/Found OCSP status/, /OCSP verify fail/, /TLS route handshake error/],
    anAccountServerIsAskedAboutAndPinned: [/Trusted Operators should utilize a System Account/],
    routesAreAskedAbout: [/OCSP verify fail/, /TLS route handshake error/],
    gatewaysAreAskedAbout: [/OCSP verify fail/, /TLS gateway handshake error/],
    aSilentAuthorityKeepsNobodyOut: [/Attempt to obtain OCSP response/, /Failed to obtain OCSP CA response/],
});

await runAll({
    itShowsWhatItsCertificateAsksFor, itKeepsWhatItWasTold, anAnswerMayHoldForEver, anotherResponderCanBeNamed, aRevokedServerDoesNotStart, aRevokedServerEnds,
    itAsksAboutClients, aDelegateMayAnswer, anAuthorityMayBeAway, anAnswerMayTakeItsWay, aSilentAuthorityKeepsNobodyOut, answersAreKept, refusalsAreTold, whoAsksMustSeeCertificates,
    leafNodesAreAskedAboutBothWays, routesNeedAStaple, anAccountServerIsAskedAboutAndPinned,
    ...((await onMidge()) && { routesAreAskedAbout, gatewaysAreAskedAbout, itsResponderMayBeSecondsAhead, anInvalidResponseFallsThrough,
        anExpiredResponseIsNotStapled }),
});
