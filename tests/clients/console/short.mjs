// short.mjs: the console of `midge --console` in Chromium. A user does every job, and each command that the console shows
// runs on a second server, which must end up the same. full.mjs has logins, clusters and sizes.
/* global document, window */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { certs, load, Peer, runAll } from '../peer.mjs';
import { deletions, JOBS, replacedMessage } from './jobs.mjs';
import { Site, startConsole } from './site.mjs';
import { steady } from './steady.mjs';
import { shell, withUser } from './user.mjs';
import { expectWarnings, LOGIN_REFUSED, PLAINTEXT, PLAIN_ERASE } from '../warnings.mjs';

// Prints the settings and the contents of all streams, without what depends on time or chance.
const STATE = `midge export; for s in $(midge stream ls --all --names | grep -v '^OBJ_\\|MQTT\\|^DEAD'); do
    midge stream view --count -1 --json -- "$s" | sed 's/"time":"[^"]*"//; s/"hdrs":"[^"]*"//'; done
    midge stream subjects DEAD; for s in ORDERS JOBS; do midge consumer ls $s | sed -E 's/(active|[a-z]+_[a-z_, ]+)$//'; done`;

async function jobsAndTheirCommands(user) {
    const peer = await startConsole('', ['--mqtt', '-1']), twin = await Peer.start('', undefined, ['-js']);
    const site = await Site.open([peer, twin]);
    user.onCommand = (line) => shell(twin, line);
    await user.visit(peer.console);
    await user.sees('No streams yet');
    await user.inspect('streams-empty');
    for (const job of [...JOBS, replacedMessage, steady])
        await job(user, site);
    assert.equal(await shell(twin, STATE), await shell(peer, STATE));
    assert.equal(await shell(twin, 'midge object ls files --names'), await shell(peer, 'midge object ls files --names'));
    await deletions(user, site);
    assert.equal(await shell(twin, 'midge export'), await shell(peer, 'midge export'));
    assert.doesNotMatch(peer.output, /\[(ERR|WRN)\].*([Ww]ebsocket|Violation)/);

    await user.click('Streams');
    await peer.stop();
    await user.sees('reconnecting', 'header');
    await peer.restart();
    await site.ask('midge health --wait 60s && midge stream add AFTER');
    await user.sees('AFTER', 'tbody');

    await anotherOrigin(user, peer);
    await site.close();
    await twin.close();
    return peer;
}

// A page of another origin can neither connect nor frame the console, even under a name that resolves to loopback.
async function anotherOrigin(user, peer) {
    const other = createServer((_, reply) => reply.setHeader('Content-Type', 'text/html').end('<p>another site')).listen(0, '127.0.0.1');
    await once(other, 'listening');
    const connects = (url) => user.tab.run((u) => new Promise((done) => Object.assign(new window.WebSocket(u), { onmessage: () => done(true), onclose: () => done(false) })),
        url.replace('http', 'ws'));
    assert.equal(await connects(peer.console), true);
    await user.visit(`http://127.0.0.1:${other.address().port}/`);
    assert.equal(await connects(peer.console), false);
    await peer.logs(/origin not allowed: not same origin/);
    await user.tab.run((src) => new Promise((onload) => document.body.append(Object.assign(document.createElement('iframe'), { src, onload: () => onload() }))), peer.console);
    assert.match((await user.tab.send('Page.getFrameTree')).frameTree.childFrames[0].frame.url, /^chrome-error:/);

    const rebound = peer.console.replace('127.0.0.1', 'rebound.test');
    await user.visit(rebound);
    await user.sees('Forbidden');
    assert.equal(await connects(rebound), false);
    other.closeAllConnections();
    other.close();
}

async function unsafeListenersAreRefused() {
    const tls = `cert_file: "${certs}/server.pem", key_file: "${certs}/server-key.pem", ca_file: "${certs}/ca.pem"`;
    const peer = await Peer.start();
    for (const [config, flag, error] of [
        [`tls { ${tls}, verify: true }`, '--console -1', /would admit clients without a certificate/],
        [`tls { ${tls}, pinned_certs: ["${'a'.repeat(64)}"] }`, '--console -1', /would admit clients without a certificate/],
        ['websocket { listen: "127.0.0.1:-1", no_tls: true }', '--console -1', /set `console: true`/],
        ['websocket { port: -1, no_tls: true, console: true }', '-t', /the console needs tls/],
        ['websocket { port: -1, no_tls: true, console: true, console_url: "http://nats.example/" }', '-t', /must be an https URL/],
        ['websocket { port: -1, no_tls: true, console_url: "https://nats.example/" }', '-t', /needs `console: true`/],
        ['websocket { console: true }', '-t', /needs a port/]]) {
        writeFileSync(join(peer.folder, 'unsafe.conf'), config);
        await assert.rejects(shell(peer, `timeout 60 midge -a 127.0.0.1 -p -1 -c unsafe.conf ${flag}`), error);
    }
    return peer;
}

// The flag's listener takes no login from a websocket block, and judges users as the client port does.
async function theFlagAdmitsWhomTheClientPortAdmits() {
    const peer = await startConsole(`websocket { no_auth_user: plain }
        authorization { users: [{ user: plain, password: p, allowed_connection_types: [STANDARD] }, { user: web, password: p, allowed_connection_types: [WEBSOCKET] }] }`);
    const answer = async (login) => {
        const socket = new (load('ws'))(peer.console.replace('http', 'ws'));
        await once(socket, 'message');
        socket.send(`CONNECT ${JSON.stringify({ verbose: false, ...login })}\r\nPING\r\n`);
        return `${(await once(socket, 'message').finally(() => socket.terminate()))[0]}`;
    };
    assert.match(await answer({ user: 'plain', pass: 'p' }), /^PONG/);
    assert.match(await answer({ user: 'web', pass: 'p' }), /Authorization Violation/);
    assert.match(await answer({}), /Authorization Violation/);
    return peer;
}

expectWarnings({
    '*': [PLAINTEXT],
    theFlagAdmitsWhomTheClientPortAdmits: [LOGIN_REFUSED],
    jobsAndTheirCommands: [PLAIN_ERASE, /websocket handshake error: origin not allowed: not same origin/,
        /websocket handshake error: the console's port accepts only a loopback 'Host'/, /^Problem (key_stopped|consumer_unread|stream_full):/],
});

await runAll({
    unsafeListenersAreRefused, theFlagAdmitsWhomTheClientPortAdmits,
    jobsAndTheirCommands: withUser(jobsAndTheirCommands, ['--host-resolver-rules=MAP rebound.test 127.0.0.1']),
}, 500000);
