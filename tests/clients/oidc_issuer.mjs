// oidc_issuer.mjs: OpenID Connect issuers on loopback for the tests: npm's oidc-provider, and keys with which a test signs
// and publishes whatever it likes.
import assert from 'node:assert/strict';
import { constants, generateKeyPairSync, sign } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { createConnection } from 'node:net';
import { join } from 'node:path';
import { certs, freePort, load, within } from './peer.mjs';

export const ALGORITHMS = ['RS256', 'PS256', 'ES256', 'EdDSA'];
export const LONGER_ALGORITHMS = ['RS384', 'RS512', 'PS384', 'PS512', 'ES384', 'ES512'];
export const now = () => Math.floor(Date.now() / 1000);

// Encodes bytes or a text as they are, and anything else as JSON.
export function encode(value) {
    return Buffer.from(typeof value === 'string' || Buffer.isBuffer(value) ? value : JSON.stringify(value)).toString('base64url');
}

export class Key {
    constructor(alg, kid, bits = 2048) {
        const namedCurve = { ES256: 'P-256', ES384: 'P-384', ES512: 'P-521' }[alg];
        const [type, options] = namedCurve ? ['ec', { namedCurve }] : alg === 'EdDSA' ? ['ed25519', {}] : ['rsa', { modulusLength: bits }];
        const { publicKey, privateKey } = generateKeyPairSync(type, options);
        this.alg = alg;
        this.kid = kid;
        this.publicKey = publicKey;
        this.privateKey = privateKey;
        this.jwk = { ...publicKey.export({ format: 'jwk' }), alg, kid, use: 'sig' };
        this.privateJwk = { ...privateKey.export({ format: 'jwk' }), ...this.jwk };
    }

    signature(input, alg = this.alg, options = {}) {
        const bits = /384|512/.exec(alg)?.[0] ?? 256;
        const pss = alg.startsWith('PS') ? { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: bits / 8 } : {};
        return sign(alg.startsWith('Ed') ? null : `sha${bits}`, Buffer.from(input), { key: this.privateKey, dsaEncoding: 'ieee-p1363', ...pss, ...options });
    }

    // `header` adds members, or is the whole header as a text.
    token(claims, header = {}, alg = this.alg) {
        const input = `${encode(typeof header === 'string' ? header : { alg, kid: this.kid, ...header })}.${encode(claims)}`;
        return `${input}.${encode(this.signature(input, alg))}`;
    }
}

export const keySet = (...keys) => JSON.stringify({ keys: keys.map((key) => key.jwk ?? key) });

// An HTTP server whose port stays the same after an outage. `requests` has the paths that it was asked for.
export class Site {
    static async start(handle, secure = false) {
        const site = new this();
        site.port = await freePort();
        site.url = `${secure ? 'https' : 'http'}://127.0.0.1:${site.port}`;
        site.requests = [];
        site.handle = handle;
        const listener = (request, response) => {
            site.requests.push(request.url);
            site.handle(request, response);
        };
        const pem = (name) => readFileSync(join(certs, name));
        site.server = secure ? createTlsServer({ cert: pem('server.pem'), key: pem('server-key.pem') }, listener) : createServer(listener);
        await site.resume();
        return site;
    }

    async resume() {
        await once(this.server.listen(this.port, '127.0.0.1'), 'listening');
    }

    async stop() {
        const closed = once(this.server.close(), 'close');
        this.server.closeAllConnections();
        await closed;
    }
}

// oidc-provider. Its client "service" gets access tokens for the audience "nats", with the claim `team: "blue"`.
export class Provider extends Site {
    static async start({ key = new Key('RS256', 'first'), clients = [], configuration = {}, secure = false } = {}) {
        const Engine = load('oidc-provider').default;
        const provider = await super.start(undefined, secure);
        Object.assign(provider, { clients, configuration, lifetime: 600, Engine });
        provider.useKeys(key);
        return provider;
    }

    // Publishes these keys, and signs with the first.
    useKeys(...keys) {
        const resourceIndicators = {
            enabled: true,
            defaultResource: () => 'urn:nats',
            useGrantedResource: () => true,
            getResourceServerInfo: () => ({ audience: 'nats', scope: 'read write', accessTokenFormat: 'jwt', jwt: { sign: { alg: keys[0].alg, kid: keys[0].kid } } }),
        };
        const service = { client_id: 'service', client_secret: 'secret', grant_types: ['client_credentials'], response_types: [], redirect_uris: [] };
        this.engine = new this.Engine(this.url, {
            clients: [service, ...this.clients],
            clientDefaults: { id_token_signed_response_alg: keys[0].alg },
            jwks: { keys: keys.map((key) => key.privateJwk) },
            cookies: { keys: ['only for tests'] },
            ttl: { ClientCredentials: () => this.lifetime, AccessToken: () => this.lifetime },
            extraTokenClaims: () => ({ team: 'blue' }),
            ...this.configuration,
            features: { clientCredentials: { enabled: true }, resourceIndicators, ...this.configuration.features },
        });
        this.handle = this.engine.callback();
    }

    async token(scope = 'read write') {
        const response = await fetch(`${this.url}/token`, {
            method: 'POST',
            headers: { authorization: `Basic ${Buffer.from('service:secret').toString('base64')}`, connection: 'close' },
            body: new URLSearchParams({ grant_type: 'client_credentials', scope }),
        });
        const reply = await response.json();
        assert.ok(reply.access_token, JSON.stringify(reply));
        return reply.access_token;
    }
}

// Sends the text and a PING after the server's INFO. Returns "PONG" or the server's error, or "closed".
export function converse(port, text) {
    const socket = createConnection(port, '127.0.0.1');
    let got = '';
    socket.once('data', () => socket.write(`${text}PING\r\n`));
    return within(new Promise((done) => {
        socket.on('data', (bytes) => {
            const end = /^(?:(PONG)|-ERR '(.*)')\r$/m.exec(got += bytes);
            if (end)
                done(end[1] ?? end[2]);
        });
        socket.on('error', () => {}).on('close', () => done('closed'));
    }), 'the reply to a login').finally(() => socket.destroy());
}

export const connectLine = (options) => `CONNECT ${JSON.stringify({ verbose: false, ...options })}\r\n`;
export const login = (port, options) => converse(port, connectLine(options));
