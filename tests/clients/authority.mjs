// authority.mjs: an authority on loopback that makes certificates and answers whether they still hold (OCSP, RFC 6960).
import { execFileSync } from 'node:child_process';
import { createHash, createPrivateKey, createPublicKey, sign, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

// ---- DER ----

function tlv(tag, ...parts) {
    const body = Buffer.concat(parts);
    const size = body.length < 128 ? [body.length] : body.length < 256 ? [0x81, body.length] : [0x82, body.length >> 8, body.length & 255];
    return Buffer.concat([Buffer.from([tag, ...size]), body]);
}

// The element that begins at `at`: where it, its content and what follows begin.
function element(der, at) {
    const long = der[at + 1] & 0x80 ? der[at + 1] & 0x7f : 0;
    const length = long === 0 ? der[at + 1] : parseInt(der.subarray(at + 2, at + 2 + long).toString('hex'), 16);
    const content = at + 2 + long;
    return { tag: der[at], at, content, end: content + length };
}

const time = (date) => tlv(0x18, Buffer.from(`${date.toISOString().replace(/[-:T]|\.\d+/g, '')}`));
const OID = { basic: '06092b0601050507300101', ecdsa: '300a06082a8648ce3d040302' };

// The certificate that a question is about, as it names it.
function idOf(question) {
    let e = element(question, element(question, element(question, 0).content).content);
    while (e.tag !== 0x30) // version and name of who asks
        e = element(question, e.end);
    const id = element(question, element(question, e.content).content);
    let serial = element(question, id.content);
    for (let i = 0; i < 3; i++)
        serial = element(question, serial.end);
    return { der: question.subarray(id.at, id.end), serial: question.subarray(serial.content, serial.end).toString('hex') };
}

// ---- the authority ----

export class Authority {
    asked = []; // methods, in order
    revoked = new Set();
    unknown = new Set();
    minutes = 60; // that an answer holds; below 1 also in parts
    ahead = 0; // seconds by which its clock is wrong
    methods = ['GET', 'POST'];
    pieces = false; // an answer comes in parts
    moved = false; // questions by GET are sent elsewhere first
    silent = false; // takes questions and says nothing

    static async start() {
        const a = new Authority();
        a.folder = mkdtempSync(join(tmpdir(), 'authority-'));
        a.server = createServer((req, res) => a.#serve(req, res)).listen(0, '127.0.0.1');
        await once(a.server, 'listening');
        a.url = `http://127.0.0.1:${a.server.address().port}`;
        a.#openssl('req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-days', '30', '-subj',
            '/CN=authority', '-addext', 'keyUsage=critical,keyCertSign,cRLSign,digitalSignature', '-keyout', 'ca-key.pem', '-out', 'ca.pem');
        a.signer = 'ca';
        return a;
    }

    path = (name) => join(this.folder, name);

    #openssl(...args) {
        execFileSync('openssl', args, { cwd: this.folder, stdio: ['ignore', 'ignore', 'ignore'] });
    }

    // `staples`: who shows it must show an answer, too. `url` null: nobody can be asked about it.
    issue(name, { staples = false, url = this.url, use = 'clientAuth,serverAuth', names = 'DNS:localhost,IP:127.0.0.1' } = {}) {
        const extensions = ['basicConstraints=CA:FALSE', `extendedKeyUsage=${use}`, `subjectAltName=${names}`];
        if (url)
            extensions.push(`authorityInfoAccess=OCSP;URI:${url}`);
        if (staples)
            extensions.push('tlsfeature=status_request');
        writeFileSync(this.path(`${name}.ext`), extensions.join('\n'));
        this.#openssl('req', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-subj', `/CN=${name}`,
            '-keyout', `${name}-key.pem`, '-out', `${name}.csr`);
        this.#openssl('x509', '-req', '-in', `${name}.csr`, '-CA', 'ca.pem', '-CAkey', 'ca-key.pem', '-CAcreateserial',
            '-days', '30', '-extfile', `${name}.ext`, '-out', `${name}.pem`);
        return { cert: this.path(`${name}.pem`), key: this.path(`${name}-key.pem`), ca: this.path('ca.pem'), serial: this.serial(name) };
    }

    certificate = (name) => new X509Certificate(readFileSync(this.path(`${name}.pem`)));

    serial = (name) => this.certificate(name).serialNumber.toLowerCase();

    #answer(question) {
        const { der, serial } = idOf(question);
        const now = new Date(Date.now() + this.ahead * 1000);
        const plain = serial.replace(/^00/, '');
        const state = this.revoked.has(plain) ? tlv(0xa1, time(now)) : this.unknown.has(plain) ? tlv(0x82) : tlv(0x80);
        const since = new Date(now - 1000);
        const until = this.minutes === null ? [] : [tlv(0xa0, time(new Date(+now + this.minutes * 60000)))];
        const key = createPrivateKey(readFileSync(this.path(`${this.signer}-key.pem`)));
        const point = createPublicKey(key).export({ type: 'spki', format: 'der' }).subarray(-65);
        const who = tlv(0xa2, tlv(0x04, createHash('sha1').update(point).digest()));
        const data = tlv(0x30, who, time(now), tlv(0x30, tlv(0x30, der, state, time(since), ...until)));
        const own = this.signer === 'ca' ? [] : [tlv(0xa0, tlv(0x30, this.certificate(this.signer).raw))];
        const signature = tlv(0x03, Buffer.from([0]), sign('sha256', data, key));
        const basic = tlv(0x30, data, Buffer.from(OID.ecdsa, 'hex'), signature, ...own);
        return tlv(0x30, tlv(0x0a, Buffer.from([0])), tlv(0xa0, tlv(0x30, Buffer.from(OID.basic, 'hex'), tlv(0x04, basic))));
    }

    async #serve(req, res) {
        const parts = [];
        for await (const part of req)
            parts.push(part);
        this.asked.push(req.method);
        if (!this.methods.includes(req.method)) {
            res.writeHead(405).end();
            return;
        }
        if (this.silent)
            return;
        if (this.moved && req.method === 'GET' && !req.url.startsWith('/there/')) {
            res.writeHead(302, { Location: `/there${req.url}` }).end();
            return;
        }
        const question = req.method === 'POST' ? Buffer.concat(parts) : Buffer.from(decodeURIComponent(req.url.replace(/^(\/there)?\//, '')), 'base64');
        const answer = this.#answer(question);
        res.writeHead(200, { 'Content-Type': 'application/ocsp-response' });
        if (this.pieces) {
            res.flushHeaders();
            for (const part of [answer.subarray(0, 50), answer.subarray(50, 100)]) {
                await sleep(50);
                res.write(part);
            }
            await sleep(50);
        }
        res.end(this.pieces ? answer.subarray(100) : answer);
    }

    // Nobody answers any more; what was issued stays.
    async close() {
        this.server.closeAllConnections();
        this.server.close();
        await once(this.server, 'close');
    }

    remove() {
        this.server.closeAllConnections();
        this.server.close();
        rmSync(this.folder, { recursive: true });
    }
}
