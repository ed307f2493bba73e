// http.mjs: curl, Node's fetch and MinIO's notifications publish over HTTP (docs/http.md).
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ACCESS_KEY, scratch, SECRET_KEY, tiers } from '../tier/servers.mjs';
import { Key, keySet, now } from './oidc_issuer.mjs';
import { certs, freePort, load, next, Peer, runAll } from './peer.mjs';

const { jetstreamManager } = load('@nats-io/jetstream');

const basic = (login) => ({ Authorization: `Basic ${btoa(login)}` });
const curl = async (...args) => (await promisify(execFile)('curl', ['-sS', '-w', ' %{http_code}', ...args])).stdout;

// Starts a server with the stream S, whose messages `all` gets too. Without a listener it takes the flag.
async function start(config, login, listener = null) {
    const port = await freePort();
    const block = listener === null ? '' : `websocket { listen: "127.0.0.1:${port}", http_publish: true, ${listener} }`;
    const peer = await Peer.start(`jetstream {}\nstamp_publisher: "s.>"\n${block}\n${config}`, undefined,
        listener === null ? ['--http_publish', `${port}`] : []);
    await peer.logs(/Publishing POST requests/);
    const nc = await peer.connect(login);
    const all = nc.subscribe('s.>');
    await (await jetstreamManager(nc)).streams.add({ name: 'S', subjects: ['s.>'] });
    return { peer, nc, all, address: `127.0.0.1:${port}` };
}

await runAll({
    async 'fetch publishes texts and streams, and reads each refusal'() {
        const { peer, nc, all, address } = await start('authorization { users: [{user: u, password: p}] }', { user: 'u', pass: 'p' });
        const post = (body, headers = basic('u:p')) => fetch(`http://${address}/s.ä`, { method: 'POST', body, headers, duplex: 'half' });
        assert.deepEqual(await (await post('text')).json(), { stream: 'S', seq: 1 });
        const first = await next(all);
        assert.deepEqual([first.subject, first.string(), first.headers.keys()], ['s.ä', 'text', ['Content-Type', 'Midge-Publisher']]);
        assert.equal((await (await post(ReadableStream.from([Buffer.alloc(300000, 'a'), Buffer.from('b')]))).json()).seq, 2);
        assert.equal((await next(all)).string(), `${'a'.repeat(300000)}b`);
        const large = Buffer.alloc(8 << 20);
        assert.match((await (await post(large)).json()).error.description, /max_payload/);
        assert.equal((await post(large, {})).status, 401);
        assert.equal((await post('x', { ...basic('u:p'), Origin: 'https://other.example' })).status, 403);
        assert.equal((await fetch(`http://${address}/s.a`)).headers.get('Allow'), 'POST');
        await nc.close();
        return peer;
    },

    async 'the port of the flag serves only loopback names, and no WebSocket'() {
        const { peer, nc, address } = await start('');
        assert.match(await curl('-d', 'x', `http://${address}/s.a`), /"seq":1} 200$/);
        assert.match(await curl('-d', 'x', '-H', 'Host: rebound.example', `http://${address}/s.a`), /loopback Host.* 403$/s);
        await assert.rejects(load('@nats-io/nats-core').wsconnect({ servers: `ws://${address}`, reconnect: false }));
        await nc.close();
        return peer;
    },

    async 'curl logs in with a certificate, and waits for 100 Continue'() {
        const { peer, nc, all, address } = await start('authorization { users: [{user: u, password: p}, {user: "CN=client"}] }',
            { user: 'u', pass: 'p' },
            `tls { cert_file: "${certs}/server.pem", key_file: "${certs}/server-key.pem", ca_file: "${certs}/ca.pem", verify_and_map: true }`);
        const file = join(scratch, 'body');
        writeFileSync(file, Buffer.alloc(500000, 'c'));
        const url = `https://${address}/s.a`;
        const args = ['--cacert', `${certs}/ca.pem`, '--cert', `${certs}/client.pem`, '--key', `${certs}/client-key.pem`, '--data-binary', `@${file}`];
        assert.match(await curl(...args, '-i', '-H', 'Expect: 100-continue', url, url), /^HTTP\/1.1 100 .*"seq":1} 200HTTP\/1.1 100 .*"seq":2} 200$/s);
        const m = await next(all);
        assert.deepEqual([m.data.length, m.headers.get('Midge-Publisher')], [500000, 'CN=client']);
        assert.match(await curl(...args, '-H', 'Origin: https://other.example', url), / 403$/);
        await nc.close();
        return peer;
    },

    async 'an OIDC token logs in, and its user is the stamp'() {
        const key = new Key('ES256', 'k');
        writeFileSync(join(scratch, 'keys.json'), keySet(key));
        const token = (exp) => key.token({ iss: 'demo', aud: 'nats', sub: 'ada (account B)', exp });
        const { peer, nc, all, address } = await start(
            `oidc { issuers: [{ issuer: demo, audience: nats, jwks_file: "${scratch}/keys.json", rules: [{}] }] }`, { token: token(now() + 600) });
        const post = (exp) => fetch(`http://${address}/s.a`, { method: 'POST', headers: { Authorization: `Bearer ${token(exp)}` } });
        assert.equal((await post(now() + 600)).status, 200);
        assert.equal((await next(all)).headers.get('Midge-Publisher'), 'ada %28account B)');
        assert.equal((await post(now() - 600)).status, 401);
        await nc.close();
        return peer;
    },

    async 'MinIO notifies of a new object'() {
        const { peer, nc, all, address } = await start('authorization { token: t0ken }', { token: 't0ken' }, 'no_tls: true');
        const minio = await tiers.minio();
        await minio.stop();
        Object.assign(minio.env, { MINIO_NOTIFY_WEBHOOK_ENABLE_HOOK: 'on', MINIO_NOTIFY_WEBHOOK_AUTH_TOKEN_HOOK: 't0ken',
            MINIO_NOTIFY_WEBHOOK_ENDPOINT_HOOK: `http://${address}/s.minio` });
        await minio.start();
        const put = (path, body) => curl('--aws-sigv4', 'aws:amz:here:s3', '-u', `${ACCESS_KEY}:${SECRET_KEY}`, '-X', 'PUT', '--retry', '5',
            '-H', 'x-amz-content-sha256: UNSIGNED-PAYLOAD', '-d', body, `http://${minio.address}/${path}`);
        assert.match(await put('bucket?notification=', '<NotificationConfiguration><QueueConfiguration><Event>s3:ObjectCreated:*</Event>'
            + '<Queue>arn:minio:sqs:here:HOOK:webhook</Queue></QueueConfiguration></NotificationConfiguration>'), / 200$/);
        assert.match(await put('bucket/report.txt', 'text'), / 200$/);
        const m = await next(all);
        assert.deepEqual([m.json().Key, m.headers.keys()], ['bucket/report.txt', ['Content-Type']]);
        await minio.stop();
        await nc.close();
        return peer;
    },
});
