// proxy.mjs: leaf nodes whose way to the hub leads through a proxy that is reached by https. TLS to the hub then runs
// inside TLS to the proxy (docs/spec/fabric.md 5.9).
//
// covers: FB-227
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { createServer } from 'node:tls';
import { once } from 'node:events';
import { certs, Peer, runAll, sleep, WAIT_MS, within } from './peer.mjs';
import { expectWarnings } from './warnings.mjs';

const pem = (name) => readFileSync(`${certs}/${name}.pem`);

// Answers CONNECT and passes on what follows. `asked` has the heads of the requests.
async function startProxy() {
    const asked = [];
    const server = createServer({ cert: pem('server'), key: pem('server-key') }, (socket) => {
        socket.on('error', () => {});
        socket.once('data', (head) => {
            asked.push(`${head}`);
            const [, host, port] = /^CONNECT ([^:]+):(\d+) HTTP\/1\.1\r\n/.exec(`${head}`);
            const hub = connect(Number(port), host, () => socket.write('HTTP/1.1 200 OK\r\n\r\n'));
            hub.on('error', () => socket.destroy());
            socket.pipe(hub).pipe(socket);
        });
    });
    server.on('tlsClientError', () => {});
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    return { asked, port: server.address().port, close: () => server.close() };
}

async function meet(hub, spoke) {
    const far = await spoke.connect(), near = await hub.connect();
    let heard = 0;
    far.subscribe('news', { max: 1, callback: (_, m) => (heard = m.data.length) });
    await far.flush();
    for (const end = Date.now() + WAIT_MS; heard === 0 && Date.now() < end; await sleep(50))
        near.publish('news', 'x'.repeat(100000));
    assert.equal(heard, 100000, `nothing came through:\n${spoke.output}`);
    await far.close();
    await near.close();
}

const tls = `tls { cert_file: "${certs}/server.pem", key_file: "${certs}/server-key.pem" }`;
const trust = `tls { ca_file: "${certs}/ca.pem" }`;

async function through(hubTls, remoteTls) {
    const proxy = await startProxy();
    const hub = await Peer.start(`leafnodes { listen: "127.0.0.1:-1", ${hubTls} }`);
    const port = (await hub.addressOf('leafnode connections')).split(':')[1];
    const spoke = await Peer.start(`leafnodes { reconnect: 100ms, remotes [ {
        url: "nats-leaf://localhost:${port}", ${remoteTls}
        proxy { url: "https://localhost:${proxy.port}", username: u, password: p, ${trust} }
    } ] }`);
    await meet(hub, spoke);
    assert.match(proxy.asked[0], /Proxy-Authorization: Basic dTpw\r\n/);
    await spoke.close();
    await hub.close();
    proxy.close();
}

expectWarnings({
    'a proxy that is not trusted is not used': [/proxy TLS handshake failed/],
});

runAll({
    'a hub without TLS behind an https proxy': () => through('', ''),
    'a hub with TLS behind an https proxy': () => through(tls, trust),
    'a proxy that is not trusted is not used': async () => {
        const proxy = await startProxy();
        const spoke = await Peer.start(`leafnodes { reconnect: 100ms, remotes [ {
            url: "nats-leaf://localhost:1", proxy { url: "https://localhost:${proxy.port}" } } ] }`);
        await within(
            (async () => {
                while (!/proxy TLS handshake failed/.test(spoke.output))
                    await sleep(20);
            })(),
            'the refusal',
        );
        assert.equal(proxy.asked.length, 0);
        await spoke.close();
        proxy.close();
    },
});
