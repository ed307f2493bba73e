// mosquitto.mjs: midge as the command line clients of mosquitto see it: in 3.1.1 and 5, with and without TLS.
// The Go server speaks 3.1.1 alone. A mosquitto broker also bridges into midge.
//
// covers: MQ-225
import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Peer, WAIT_MS, certs, freePort, runAll, skip, sleep, startThings, within } from './peer.mjs';
import { expectWarnings, PLAIN_WEBSOCKET } from './warnings.mjs';

if (spawnSync('mosquitto_pub', ['--help']).error)
    skip('no mosquitto_pub here (package mosquitto-clients)');

if (spawnSync('mosquitto', ['-h'], { env: { PATH: `${process.env.PATH}:/usr/sbin` } }).error)
    skip('no mosquitto here (package mosquitto)');

function tool(name, peer, secure, version, args) {
    const [host, port] = peer.mqtt.split(':');
    const all = ['-h', host, '-p', port, '-V', version, ...(secure ? ['--cafile', join(certs, 'ca.pem')] : []), ...args];
    const child = spawn(name, all, { stdio: ['ignore', 'pipe', 'pipe'] });
    child.text = '';
    child.stdout.on('data', (bytes) => (child.text += bytes));
    child.stderr.on('data', (bytes) => (child.text += bytes));
    child.ended = once(child, 'close').then(([code]) => code);
    return child;
}

async function run(...how) {
    const child = tool(...how);
    return [await within(child.ended, how.at(-1).join(' ')), child.text];
}

async function talk(peer, secure, version) {
    const how = [peer, secure, version];
    const stays = version === 'mqttv5' ? ['-x', '3600'] : [];
    const reader = ['-i', 'reader', '-c', ...stays, '-t', 'a/#', '-F', '%t %q %r %p'];
    // a session that waits for its client
    assert.deepEqual(await run('mosquitto_sub', ...how, [...reader, '-q', '2', '-E']), [0, '']);
    for (const qos of ['1', '2'])
        assert.deepEqual(await run('mosquitto_pub', ...how, ['-q', qos, '-t', `a/${qos}`, '-m', `m${qos}`]), [0, '']);
    const [code, text] = await run('mosquitto_sub', ...how, [...reader, '-q', '2', '-C', '2', '-W', '10']);
    assert.equal(code, 0, text);
    assert.deepEqual(text.trim().split('\n').sort(), ['a/1 1 0 m1', 'a/2 2 0 m2']);
    // retained, then a will
    assert.deepEqual(await run('mosquitto_pub', ...how, ['-r', '-q', '1', '-t', 'kept', '-m', 'k']), [0, '']);
    const watcher = tool('mosquitto_sub', ...how, ['-t', 'kept', '-t', 'gone', '-C', '2', '-W', '10', '-F', '%t %r %p']);
    while (!watcher.text.includes('kept 1 k'))
        await within(once(watcher.stdout, 'data'), 'the retained message');
    const will = ['--will-topic', 'gone', '--will-payload', 'w', '-t', 'x', '-t', 'ready', '-i', 'dies'];
    const dies = tool('mosquitto_sub', ...how, will);
    while (!dies.text.includes('now')) // it is there when it hears something
        await run('mosquitto_pub', ...how, ['-t', 'ready', '-m', 'now']);
    dies.kill('SIGKILL');
    assert.equal(await within(watcher.ended, 'the will'), 0);
    assert.match(watcher.text, /gone 0 w/);
    assert.deepEqual(await run('mosquitto_pub', ...how, ['-r', '-n', '-q', '1', '-t', 'kept']), [0, '']);
}

const tests = {};
for (const secure of [false, true]) {
    for (const version of ['mqttv311', 'mqttv5']) {
        tests[`${version}${secure ? ' over TLS' : ''}`] = async () => {
            const peer = await startThings({ secure });
            if (version === 'mqttv311' || peer.isMidge)
                await talk(peer, secure, version);
            return peer;
        };
    }
}

// A broker whose bridge has default settings apart from `more`, and whose client id has a dot.
async function startBridge(peer, more) {
    const port = await freePort();
    const config = join(peer.folder, 'mosquitto.conf');
    writeFileSync(config, `listener ${port} 127.0.0.1\nallow_anonymous true\n` +
        `connection up\naddress ${peer.mqtt}\ntopic site/# both 1\n${more}\n`);
    const child = spawn('mosquitto', ['-c', config], { stdio: 'ignore', env: { PATH: `${process.env.PATH}:/usr/sbin` } });
    Peer.alive.add(child);
    await once(child, 'spawn');
    return { mqtt: `127.0.0.1:${port}` };
}

// Each side publishes once, then once more as an end mark: a copy that came back would arrive before that.
async function bridge(peer, more) {
    const broker = await startBridge(peer, more);
    const publish = (side, topic, ...args) => run('mosquitto_pub', side, false, 'mqttv311', ['-q', '1', '-t', topic, '-m', 'm', ...args]);
    await publish(peer, 'site/ready', '-r');
    const watch = (side) => tool('mosquitto_sub', side, false, 'mqttv311', ['-q', '1', '-t', 'site/#', '-F', '%t']);
    for (const until = Date.now() + WAIT_MS; (await publish(broker, 'probe'))[0] !== 0; await sleep(20))
        assert(Date.now() < until, 'mosquitto does not start');
    const watchers = [watch(peer), watch(broker)];
    watchers.forEach((child) => Peer.alive.add(child));
    const allHave = async (topic) => {
        for (const child of watchers) {
            while (!child.text.includes(topic))
                await within(once(child.stdout, 'data'), topic);
        }
    };
    await allHave('site/ready');
    const sent = [[broker, 'site/Living Room'], [peer, 'site/down'], [broker, 'site/end1'], [peer, 'site/end2']];
    for (const [side, topic] of sent) {
        await publish(side, topic);
        await allHave(topic);
    }
    for (const child of watchers)
        assert.deepEqual(child.text.trim().split('\n').filter((topic) => topic !== 'site/ready'), sent.map((s) => s[1]));
}

for (const more of ['', 'bridge_protocol_version mqttv31', 'bridge_protocol_version mqttv50']) {
    tests[`a mosquitto bridge: ${more || 'default settings'}`] = async () => {
        const peer = await startThings();
        if (peer.isMidge)
            await bridge(peer, more);
        return peer;
    };
}

expectWarnings({
    '*': [PLAIN_WEBSOCKET],
});

await runAll(tests);
