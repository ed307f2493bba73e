// x_wing.mjs: a callout service's X-Wing key, built from the primitives of Node.js (docs/spec/accounts-auth.md, 2.1).
import assert from 'node:assert/strict';
import {
    createCipheriv, createDecipheriv, createHmac, createPublicKey, decapsulate, diffieHellman, encapsulate, generateKeyPairSync, hash, sign, verify,
} from 'node:crypto';
import { bitsOf, bytesOf, nkeyText } from './tokens.mjs';

const [KEM_KEY, KEM_TEXT, CURVE, SIGNATURE, TAG] = [1184, 1088, 32, 2420, 16];
const HEAD = 4 + KEM_TEXT + CURVE;
const SUITE = [...Buffer.from('HPKE-v1HPKE'), 0x64, 0x7a, 0, 1, 0, 2];
const context = Buffer.from('NATS nkeys xkv2 sender');

const join = (...parts) => Buffer.concat(parts.map((part) => Buffer.from(part)));
const sha256 = (data) => hash('sha256', data, 'buffer');
const hmac = (key, ...parts) => createHmac('sha256', key).update(join(...parts)).digest();
const extract = (salt, label, data = '') => hmac(salt, SUITE, label, data);
const expand = (key, label, info, size) => hmac(key, [0, size], SUITE, label, info, [1]).subarray(0, size);

const spki = (key) => key.export({ type: 'spki', format: 'der' });
// Returns the raw key as a key object of the kind of `model`.
const like = (model, raw) => createPublicKey({ type: 'spki', format: 'der', key: join(spki(model).subarray(0, -raw.length), raw) });

// The keys are whole: a header of three bytes, and the ML-KEM, X25519 and ML-DSA keys.
const curveOf = (whole) => whole.subarray(3 + KEM_KEY, 3 + KEM_KEY + CURVE);
const decode = (text) => Buffer.from(bytesOf(bitsOf(text)).slice(0, -2));

// Returns the arguments of the cipher, and the secret that the sender signs.
function schedule(kemSecret, curveSecret, head, sender, recipient) {
    const shared = hash('sha3-256', join(kemSecret, curveSecret, head.subarray(-CURVE), curveOf(recipient), '\\.//^\\'), 'buffer');
    const bound = join([0], extract('', 'psk_id_hash'), extract('', 'info_hash', join('NATS nkeys xkv2 hpke v1', sha256(sender), sha256(recipient))));
    const secret = extract(shared, 'secret');
    return {
        cipher: ['aes-256-gcm', expand(secret, 'key', bound, 32), expand(secret, 'base_nonce', bound, 12)],
        exported: expand(expand(secret, 'exp', bound, 32), 'sec', 'NATS nkeys xkv2 auth v1', 32),
    };
}

export function xWingPair() {
    const [kem, curve, signer] = ['ml-kem-768', 'x25519', 'ml-dsa-44'].map((kind) => generateKeyPairSync(kind));
    const own = join(bytesOf(`${bitsOf('XPQW')}0000`), spki(kem.publicKey).subarray(-KEM_KEY), spki(curve.publicKey).subarray(-CURVE),
        spki(signer.publicKey).subarray(-1312));
    const agree = (privateKey, raw) => diffieHellman({ privateKey, publicKey: like(curve.publicKey, raw) });
    return {
        whole: nkeyText(own),
        open(from, data) {
            const [sender, head] = [decode(from), Buffer.from(data.subarray(0, HEAD))];
            assert.equal(head.toString('latin1', 0, 4), 'xkv2');
            const s = schedule(decapsulate(kem.privateKey, head.subarray(4, -CURVE)), agree(curve.privateKey, head.subarray(-CURVE)), head, sender, own);
            const cipher = createDecipheriv(...s.cipher).setAAD(head).setAuthTag(data.subarray(-TAG));
            const inner = join(cipher.update(data.subarray(HEAD, -TAG)), cipher.final());
            const [plain, key] = [inner.subarray(SIGNATURE), like(signer.publicKey, sender.subarray(3 + KEM_KEY + CURVE))];
            assert(verify(null, join(s.exported, sha256(plain)), { key, context }, inner.subarray(0, SIGNATURE)));
            return plain;
        },
        seal(to, plain) {
            const [recipient, ephemeral] = [decode(to), generateKeyPairSync('x25519')];
            const { sharedKey, ciphertext } = encapsulate(like(kem.publicKey, recipient.subarray(3, 3 + KEM_KEY)));
            const head = join('xkv2', ciphertext, spki(ephemeral.publicKey).subarray(-CURVE));
            const s = schedule(sharedKey, agree(ephemeral.privateKey, curveOf(recipient)), head, own, recipient);
            const cipher = createCipheriv(...s.cipher).setAAD(head);
            const signature = sign(null, join(s.exported, sha256(plain)), { key: signer.privateKey, context });
            return join(head, cipher.update(join(signature, plain)), cipher.final(), cipher.getAuthTag());
        },
    };
}
