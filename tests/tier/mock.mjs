// mock.mjs: the S3 client's credentials, retries and TLS, against one mock on loopback that stands for every service.
import assert from 'node:assert/strict';
import { createHash, createHmac } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import * as http from 'node:http';
import * as https from 'node:https';
import { connect } from 'node:net';
import { join } from 'node:path';
import { Authority } from '../clients/authority.mjs';
import { certs, freePort, Peer, runAll } from '../clients/peer.mjs';
import { midge, scratch } from './servers.mjs';

const KEYS = { access_key: 'CONFIGURED', secret_key: 'hidden' };
const EXPIRY = new Date(Date.now() + 3600000).toISOString();
const page = (more = '<IsTruncated>false</IsTruncated>') => [200, `<ListBucketResult>${more}</ListBucketResult>`];
const refusal = (status, code, headers) => [status, `<Error><Code>${code}</Code><Message>hidden</Message></Error>`, headers];
const json = (key) => [200, JSON.stringify({ AccessKeyId: key, SecretAccessKey: 'hidden', Token: 'session', Expiration: EXPIRY })];

function file(name, text) {
    writeFileSync(join(scratch, name), text);
    return join(scratch, name);
}

const CUT = [200, '<ListBucketResult>', { 'Content-Length': 1000, Connection: 'close' }];
const RESET = ['reset'];

// Gives the replies in order, and stays silent after them. `secure` is true, or names a certificate and its key.
async function mock(replies, secure) {
    const requests = [];
    const { cert = `${certs}/server.pem`, key = `${certs}/server-key.pem` } = secure ?? {};
    const tls = secure ? { cert: readFileSync(cert), key: readFileSync(key) } : {};
    const server = (secure ? https : http).createServer(tls, async (request, response) => {
        const [status, body, headers] = replies[requests.length] ?? [];
        requests.push(Object.assign(request, { body: '' }));
        await once(request.on('data', (bytes) => (request.body += bytes)), 'end');
        if (status === RESET[0])
            request.socket.destroy();
        else if (status !== undefined)
            response.writeHead(status, headers).end(body);
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return { server, requests, url: `http${secure ? 's' : ''}://127.0.0.1:${server.address().port}` };
}

// Runs `midge tier ls`. In the environment's values, MOCK stands for the mock's URL.
async function list(replies, settings, variables = {}, secure = false) {
    const { server, requests, url } = await mock(replies, secure);
    const all = { AWS_ENDPOINT_URL_STS: 'MOCK/sts', AWS_EC2_METADATA_SERVICE_ENDPOINT: 'MOCK', ...variables };
    const config = file('mock.conf', `jetstream { tier ${JSON.stringify({ url: 's3://bucket', endpoint: url, ...settings })} }`);
    Object.entries(all).forEach(([name, value]) => (process.env[name] = value.replace('MOCK', url)));
    const { code, text } = await midge({ port: await freePort() }, 'tier', 'ls', '-c', config);
    Object.keys(all).forEach((name) => delete process.env[name]);
    server.close();
    assert.equal(requests.length, replies.length, text);
    assert.doesNotMatch(text, /hidden/);
    return { code, text, requests };
}

// Computes Signature Version 4 over all headers that have arrived.
function assertAllSigned({ method, url, headers: { authorization, ...headers } }) {
    const [family, prefix] = authorization.startsWith('GOOG4') ? ['GOOG4', 'x-goog-'] : ['AWS4', 'x-amz-'];
    const names = Object.keys(headers).sort();
    const [path, query] = url.split('?');
    const lines = names.map((name) => `${name}:${headers[name]}`);
    const canonical = [method, path, query, ...lines, '', names.join(';'), headers[`${prefix}content-sha256`]].join('\n');
    const scope = /Credential=[^/]*\/([^,]*)/.exec(authorization)[1];
    const text = [`${family}-HMAC-SHA256`, headers[`${prefix}date`], scope, createHash('sha256').update(canonical).digest('hex')].join('\n');
    const signature = [...scope.split('/'), text].reduce((key, step) => createHmac('sha256', key).update(step).digest(), `${family}hidden`);
    assert.equal(authorization.split('SignedHeaders=')[1], `${names.join(';')}, Signature=${signature.toString('hex')}`);
}

async function signsWith(key, token, replies, settings, variables) {
    const { code, text, requests } = await list([...replies, page()], settings, variables);
    assert.equal(code, 0, text);
    assert.match(requests.at(-1).headers.authorization, new RegExp(`Credential=${key}/`));
    assert.equal(requests.at(-1).headers['x-amz-security-token'], token);
    assertAllSigned(requests.at(-1));
    return requests;
}

// Starts a server on a bucket in memory, and waits for the end of its check of the bucket. `onCondition` gives the reply
// to a conditional write of an existing key, or nothing if the bucket ignores the condition.
async function checkBucket(onCondition, headers = {}) {
    const [objects, puts] = [new Map(), []];
    const server = http.createServer(async (request, response) => {
        const { method, url } = Object.assign(request, { body: '' });
        await once(request.on('data', (bytes) => (request.body += bytes)), 'end');
        let reply = method !== 'GET' ? [200] : objects.has(url) ? [200, objects.get(url)] : refusal(404, 'NoSuchKey');
        if (method === 'PUT' && puts.push(request) && (request.headers['if-none-match'] || request.headers['x-goog-if-generation-match']))
            reply = onCondition(request) ?? reply;
        if (method === 'PUT' && reply[0] === 200)
            objects.set(url, request.body);
        response.writeHead(reply[0], headers).end(reply[1]);
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const settings = { url: 's3://bucket', endpoint: `http://127.0.0.1:${server.address().port}`, server_side_encryption: 'AES256', ...KEYS };
    const peer = await Peer.start(`jetstream { tier ${JSON.stringify(settings)} }`);
    await peer.logs(/tier is ready|tier cannot be used/);
    await peer.close();
    server.close();
    puts.forEach(assertAllSigned);
    return { puts, wasReplaced: [...objects.values()].includes('replaced') };
}

await runAll({
    async 'a write loses its condition only if the store rejects that'() {
        for (const [status, code] of [[400, 'ThrottlingException'], [400, 'RequestTimeout'], [400, 'ExpiredToken'], [400, 'Unheard'], [400, '']])
            assert.equal((await checkBucket(() => refusal(status, code))).wasReplaced, false, code);
        for (const reply of [refusal(501, 'NotImplemented'), refusal(400, 'NotImplemented'), refusal(400, 'InvalidArgument'),
            [400, '<Error><Code>Own</Code><Message>if-none-match is not supported</Message></Error>']])
            assert.equal((await checkBucket(() => reply)).wasReplaced, true, reply[1]);
    },

    async 'Google Cloud Storage gets its own condition, and no x-amz header beside it'() {
        const { puts, wasReplaced } = await checkBucket(({ headers }) => {
            if (headers['x-goog-if-generation-match'] !== '0')
                return undefined;
            return Object.keys(headers).some((name) => name.startsWith('x-amz-')) ? refusal(400, 'ExcessHeaderValues') : refusal(412, 'PreconditionFailed');
        }, { 'X-GUploader-UploadID': 'a' });
        assert.deepEqual([wasReplaced, puts.length], [false, 2]);
        assert.match(puts[0].headers.authorization, /^AWS4-/);
        assert.match(puts[1].headers.authorization, /^GOOG4-HMAC-SHA256 Credential=CONFIGURED\/\d{8}\/us-east-1\/storage\/goog4_request,/);
        assert.deepEqual(Object.keys(puts[1].headers).filter((name) => name.startsWith('x-amz-')), []);
    },

    async 'a broken transfer, a timeout status and throttling are retried, but no final refusal'() {
        for (const fault of [CUT, RESET, [408], refusal(400, 'ThrottlingException'), refusal(400, 'RequestTimeout')])
            await signsWith('CONFIGURED', undefined, [fault, fault], KEYS);
        assert.match((await list([CUT, CUT, CUT], KEYS)).text, /unexpected EOF/);
        assert.match((await list([refusal(400, 'InvalidArgument')], KEYS)).text, /status 400 InvalidArgument/);
    },

    async 'a source of credentials is asked again after a transient failure'() {
        const identity = { AWS_ROLE_ARN: 'r', AWS_WEB_IDENTITY_TOKEN_FILE: file('token', 'jwt') };
        const sts = [200, `<AccessKeyId>WEB</AccessKeyId><Expiration>${EXPIRY}</Expiration>
            <SecretAccessKey>hidden</SecretAccessKey><SessionToken>a</SessionToken>`];
        for (const fault of [CUT, [503], refusal(400, 'Throttling'), refusal(400, 'IDPCommunicationError')])
            await signsWith('WEB', 'a', [fault, fault, sts], {}, identity);
        assert.match((await list([refusal(403, 'AccessDenied')], {}, identity)).text, /status 403 AccessDenied/);
        assert.equal((await list([CUT, sts, page()], { ca_file: `${certs}/ca.pem` }, identity, true)).code, 0);
        await signsWith('POD', 'session', [[429], json('POD')], {}, { AWS_CONTAINER_CREDENTIALS_FULL_URI: 'MOCK/pod' });
    },

    async 'keys come from the configuration, the environment or a profile'() {
        const variables = { AWS_ACCESS_KEY_ID: 'INHERITED', AWS_SECRET_ACCESS_KEY: 'hidden', AWS_SESSION_TOKEN: 'session' };
        await signsWith('CONFIGURED', undefined, [], KEYS, variables);
        await signsWith('CONFIGURED', 'own', [], { ...KEYS, session_token: 'own' }, variables);
        await signsWith('INHERITED', 'session', [], {}, variables);
        await signsWith('SECOND', undefined, [], {}, { AWS_PROFILE: 'two', AWS_SHARED_CREDENTIALS_FILE: file('credentials',
            '[two]\r\naws_access_key_id = SECOND\r\naws_secret_access_key=hidden\n[default]\naws_access_key_id=FIRST\n') });
    },

    async 'a web identity is exchanged'() {
        const [sts] = await signsWith('WEB', 'a+b', [[200, `<Credentials><AccessKeyId>WEB</AccessKeyId><Expiration>${EXPIRY}</Expiration>
            <SecretAccessKey>hidden</SecretAccessKey><SessionToken>a&#43;b</SessionToken></Credentials>`]], {},
        { AWS_ROLE_ARN: 'arn:role/r', AWS_WEB_IDENTITY_TOKEN_FILE: file('token', 'jwt\n') });
        assert.match(sts.body, /RoleArn=arn%3Arole%2Fr&.*WebIdentityToken=jwt$/);
    },

    async 'a container renews keys that have expired'() {
        const [first] = await signsWith('NEW', 'session', [json('OLD'), refusal(400, 'ExpiredToken'), json('NEW')], {},
            { AWS_CONTAINER_CREDENTIALS_FULL_URI: 'MOCK/pod', AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: file('token', 'pod') });
        assert.deepEqual([first.url, first.headers.authorization], ['/pod', 'pod']);
    },

    async 'the instance is asked only on request'() {
        const on = { instance_credentials: true };
        const [, , last] = await signsWith('EC2', 'session', [[200, 'pass'], [200, 'role\n'], json('EC2')], on);
        assert.deepEqual([last.url, last.headers['x-aws-ec2-metadata-token']], ['/latest/meta-data/iam/security-credentials/role', 'pass']);
        assert.match((await list([], {})).text, /no credentials/);
        assert.match((await list([], on, { AWS_EC2_METADATA_DISABLED: 'true' })).text, /DISABLED is set/);
        assert.match((await list([RESET, RESET, RESET], on)).text, /needs an HttpPutResponseHopLimit of 2/);
        assert.match((await list([[200, 'pass'], [200, 'role'], json('A\r\nB')], on)).text, /malformed/);
    },

    async 'overload and a wrong clock are retried, and a wrong region is named'() {
        const skewed = refusal(403, 'RequestTimeTooSkewed', { Date: 'Tue, 01 Jan 2036 12:00:00 GMT' });
        const requests = await signsWith('CONFIGURED', undefined, [refusal(503, 'SlowDown'), skewed], KEYS);
        assert.match(requests[2].headers['x-amz-date'], /^20360101T/);
        assert.match((await list(Array(3).fill(refusal(500, 'InternalError')), KEYS)).text, /status 500 InternalError/);
        assert.match((await list([refusal(301, 'PermanentRedirect', { 'x-amz-bucket-region': 'eu-9' })], KEYS)).text, /region eu-9/);
    },

    async 'a listing has pages, on one connection, and must be whole'() {
        const first = page('<IsTruncated>true</IsTruncated><NextContinuationToken>a/&amp;</NextContinuationToken>');
        const requests = await signsWith('CONFIGURED', undefined, [first], KEYS);
        assert.equal(requests[1].url, '/bucket/?continuation-token=a%2F%26&list-type=2&prefix=');
        assert.equal(requests[0].socket, requests[1].socket);
        assert.match((await list([[200, '<ListBucketResult><IsTruncated>false</IsTruncated>']], KEYS)).text, /malformed/);
        assert.match((await list([page('<IsTruncated>1</IsTruncated>')], KEYS)).text, /malformed/);
    },

    async 'the 404 of a proxy does not show that an object is absent'() {
        const { server, requests, url } = await mock([[404, '404 page not found']]);
        const peer = await Peer.start(`jetstream { tier ${JSON.stringify({ url: 's3://bucket', endpoint: url, ...KEYS })} }`);
        await peer.logs(/tier cannot be used: status 404/);
        assert.equal(requests.length, 1);
        server.close();
        return peer;
    },

    async 'only a bucket that insists gets an MD5'() {
        const { server, requests, url } = await mock([refusal(404, 'NoSuchKey'), refusal(400, 'InvalidRequest'), [200]]);
        const peer = await Peer.start(`jetstream { tier ${JSON.stringify({ url: 's3://bucket', endpoint: url, ...KEYS })} }`);
        while (requests.length < 4)
            await once(server, 'request');
        const [, first, second, next] = requests;
        assert.equal(first.headers['x-amz-content-sha256'], createHash('sha256').update(first.body).digest('hex'));
        assert.equal(first.headers['content-md5'], undefined);
        assert.equal(second.headers['content-md5'], createHash('md5').update(first.body).digest('base64'));
        assert.deepEqual([next.method, next.url], ['GET', first.url]);
        requests.forEach(assertAllSigned);
        return peer;
    },

    async 'a redirect is signed again, and the environment names the endpoint and its authority'() {
        const other = await mock([page()]);
        assert.equal((await list([refusal(307, 'TemporaryRedirect', { Location: `${other.url}/bucket/` })], KEYS)).code, 0);
        assertAllSigned(other.requests[0]);
        const variables = { AWS_ENDPOINT_URL_S3: 'MOCK', AWS_CA_BUNDLE: `${certs}/ca.pem` };
        // Without a region, a configuration that missed the variable would be refused before any request.
        assert.equal((await list([page()], { ...KEYS, endpoint: undefined }, variables, true)).code, 0);
    },

    async 'STS has the authority of the store, and a file without a default profile hides nothing'() {
        const sts = [200, `<AccessKeyId>WEB</AccessKeyId><Expiration>${EXPIRY}</Expiration>
            <SecretAccessKey>hidden</SecretAccessKey><SessionToken>a</SessionToken>`];
        const identity = { AWS_ROLE_ARN: 'r', AWS_WEB_IDENTITY_TOKEN_FILE: file('token', 'jwt') };
        assert.equal((await list([sts, page()], { ca_file: `${certs}/ca.pem` }, identity, true)).code, 0);
        const [first] = await signsWith('POD', 'session', [json('POD')], {},
            { AWS_CONTAINER_CREDENTIALS_FULL_URI: 'MOCK/pod', AWS_SHARED_CREDENTIALS_FILE: file('credentials', '[other]\n') });
        assert.equal(first.headers.authorization, undefined);
    },

    async 'refused keys stay while their source is down'() {
        await signsWith('OLD', 'session', [json('OLD'), refusal(400, 'ExpiredToken'), [500]], {}, { AWS_CONTAINER_CREDENTIALS_FULL_URI: 'MOCK/pod' });
    },

    async 'a put asks for encryption, and is repeated after status 200 with an error'() {
        const { server, requests, url } = await mock([refusal(404, 'NoSuchKey'), refusal(200, 'InternalError'), [200]]);
        const settings = { url: 's3://bucket', endpoint: url, server_side_encryption: 'aws:kms', kms_key_id: 'alias/a', ...KEYS };
        const peer = await Peer.start(`jetstream { tier ${JSON.stringify(settings)} }`);
        while (requests.length < 4)
            await once(server, 'request');
        assert.deepEqual(requests.map(({ headers }) => headers['x-amz-server-side-encryption-aws-kms-key-id']), [undefined, 'alias/a', 'alias/a', undefined]);
        requests.forEach(assertAllSigned);
        return peer;
    },

    async 'the certificate is checked'() {
        assert.equal((await list([page()], { ...KEYS, ca_file: `${certs}/ca.pem` }, {}, true)).code, 0);
        assert.match((await list([], { ...KEYS, ca_file: `${certs}/other-ca.pem` }, {}, true)).text, /certificate/);
    },

    async 'a proxy and the store behind it must each have their own name'() {
        const authority = await Authority.start();
        const [ofProxy, ofStore] = [authority.issue('proxy'), authority.issue('store', { names: 'DNS:store.localhost' })];
        const settings = { ...KEYS, ca_file: ofStore.ca };
        assert.match((await list([], settings, {}, ofStore)).text, /x509/);
        for (const [proxyShows, storeShows, error] of [[false, ofStore], [ofProxy, ofStore], [false, ofProxy, /x509.*store.localhost/],
            [ofProxy, ofProxy, /x509.*store.localhost/], [ofStore, ofStore, /proxy: .*x509/]]) {
            const [proxy, store] = [await mock([], proxyShows), await mock([refusal(503, 'SlowDown', { Connection: 'close' }), page()], storeShows)];
            const [{ port }, logins] = [store.server.address(), []];
            proxy.server.on('connect', ({ headers }, near) => {
                const far = connect(port, '127.0.0.1').on('error', () => near.destroy());
                logins.push(headers['proxy-authorization']);
                near.on('error', () => far.destroy()).write('HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n');
                near.pipe(far).pipe(near);
            });
            const { code, text } = await list([], { ...settings, endpoint: `https://store.localhost:${port}` },
                { HTTPS_PROXY: proxy.url.replace('//', '//u:p@') });
            assert(error ? error.test(text) : code === 0 && `${logins}` === 'Basic dTpw,Basic dTpw', text);
            assert.equal(store.requests.length, error ? 0 : 2);
            store.requests.forEach(assertAllSigned);
        }
        await authority.close();
    },

    async 'libcurl chooses no proxy by itself, and is loaded only for a request'() {
        const proxy = await mock([page()]);
        await signsWith('CONFIGURED', undefined, [], KEYS, { ALL_PROXY: proxy.url, http_proxy: proxy.url });
        const peer = await Peer.start('jetstream {}');
        assert.doesNotMatch(`${readFileSync(`/proc/${peer.child.pid}/maps`)}`, /libcurl/);
        return peer;
    },

    async 'a request that hangs times out and does not hold up a shutdown, while an older one that moves goes on'() {
        const slow = await mock([]);
        const config = file('slow.conf', `jetstream { tier ${JSON.stringify({ url: 's3://bucket', endpoint: slow.url, ...KEYS })} }`);
        const listing = midge({ port: await freePort() }, 'tier', 'ls', '-c', config);
        const [, reply] = await once(slow.server, 'request');
        const trickle = setInterval(() => reply.write(' '), 200);
        const { server, url } = await mock([]);
        const asked = once(server, 'request');
        const peer = await Peer.start(`jetstream { tier ${JSON.stringify({ url: 's3://bucket', endpoint: url, ...KEYS })} }`);
        await once((await asked)[0].socket, 'close');
        await peer.logs(/tier cannot be used: timeout/);
        clearInterval(trickle);
        reply.end(page()[1]);
        assert.equal((await listing).code, 0);
        peer.child.kill('SIGHUP');
        await once(server, 'request');
        return peer;
    },
});
