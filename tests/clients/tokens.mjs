// tokens.mjs: tokens of operators, accounts and users, signed here with the keys of @nats-io/nkeys.
import { generateKeyPairSync, sign as ed25519 } from 'node:crypto';
import { load } from './peer.mjs';

const { credsAuthenticator } = load('@nats-io/transport-node');

export const bytes = (text) => new TextEncoder().encode(text);
export const now = () => Math.floor(Date.now() / 1000);
const chunk = (data) => Buffer.from(data).toString('base64url');

export const FREE = { subs: -1, data: -1, payload: -1, type: 'user', version: 2 };
export const LIMITS = { subs: -1, data: -1, payload: -1, conn: -1, leaf: -1, imports: -1, exports: -1, wildcards: true };

const ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZ234567';
export const bitsOf = (letters) => [...letters].map((c) => ALPHABET.indexOf(c).toString(2).padStart(5, '0')).join('');
export const bytesOf = (bits) => bits.match(/.{8}/g).map((eight) => parseInt(eight, 2));

// The bytes and their checksum in base32.
export function nkeyText(raw) {
    let crc = 0;
    for (const byte of raw) {
        crc ^= byte << 8;
        for (let bit = 0; bit < 8; bit++)
            crc = ((crc << 1) ^ (crc & 0x8000 ? 0x1021 : 0)) & 0xffff;
    }
    const bits = [...raw, crc & 0xff, crc >> 8].map((byte) => byte.toString(2).padStart(8, '0')).join('');
    return bits.match(/.{1,5}/g).map((five) => ALPHABET[parseInt(five.padEnd(5, '0'), 2)]).join('');
}

// A key pair of the kind 'O', 'A' or 'U' that signs a hundred times as fast as those of @nats-io/nkeys. It has no seed.
export function keyPair(kind) {
    const { publicKey, privateKey } = generateKeyPairSync('ed25519');
    const text = nkeyText([(kind.charCodeAt(0) - 65) << 3, ...publicKey.export({ type: 'spki', format: 'der' }).subarray(-32)]);
    return { getPublicKey: () => text, sign: (data) => ed25519(null, data, privateKey) };
}

// A token about `sub`, signed by the pair.
export function sign(pair, claims) {
    const head = chunk(`{"typ":"JWT","alg":"${pair.algorithm ?? 'ed25519-nkey'}"}`);
    const body = `${head}.${chunk(JSON.stringify({ iss: pair.getPublicKey(), iat: now(), ...claims }))}`;
    return `${body}.${chunk(pair.sign(bytes(body)))}`;
}

export const claimsOf = (token) => JSON.parse(Buffer.from(token.split('.')[1], 'base64url'));

// The token of an account, with more than its limits perhaps.
export const accountToken = (operator, pair, more = {}) => sign(operator, { sub: pair.getPublicKey(), nats: { limits: LIMITS, type: 'account', version: 2, ...more } });

// What a client connects with: the token, and the key that proves it.
export const creds = (pair, token) =>
    credsAuthenticator(bytes(`-----BEGIN NATS USER JWT-----\n${token}\n------END NATS USER JWT------\n\n-----BEGIN USER NKEY SEED-----\n${new TextDecoder().decode(pair.getSeed())}\n------END USER NKEY SEED------\n`));
