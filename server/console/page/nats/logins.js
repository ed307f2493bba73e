// The ways to log in. A secret stays in the closure of its login, and is never written to the browser's storage.
import { concat, decode, encode, fromBase64, toBase64Url } from '../text/bytes.js';
import { parseObject } from '../text/json.js';

/** @type {(user: string, pass: string) => Login} */
export const passwordLogin = (user, pass) => ({ name: user, fields: async () => ({ user, pass }) });

/** @type {(token: string, name?: string) => Login} */
export const tokenLogin = (token, name) => ({ name, fields: async () => ({ auth_token: token }) });

/** @type {Login} The server maps the browser's TLS certificate to a user. */
export const certificateLogin = { name: 'certificate', fields: async () => ({}) };

/**
 * Returns the claims of a JWT without verifying it, or undefined if the text is no JWT.
 * @param {string} jwt
 */
export function claimsOf(jwt) {
    const [, claims] = /^[\w-]+\.((?:[\w-]{4})*(?:[\w-]{2,3})?)\.[\w-]+$/.exec(jwt) ?? [];
    return claims === undefined ? undefined : parseObject(decode(fromBase64(claims)));
}

const BASE32 = 'ABCDEFGHIJKLMNOPQRSTUVWXYZ234567';
const USER_PREFIX = 20 << 3; // "U"
// The PKCS #8 structure of an Ed25519 private key, up to its 32 bytes.
const PKCS8_HEAD = Uint8Array.of(0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20);

/** @param {string} text */
function fromBase32(text) {
    const bits = Array.from(text, (letter) => BASE32.indexOf(letter).toString(2).padStart(5, '0')).join('');
    return Uint8Array.from(bits.match(/.{8}/g) ?? [], (byte) => parseInt(byte, 2));
}

/** @param {Bytes} bytes a multiple of five */
function toBase32(bytes) {
    const bits = Array.from(bytes, (byte) => byte.toString(2).padStart(8, '0')).join('');
    return bits.replace(/.{5}/g, (five) => BASE32[parseInt(five, 2)]);
}

/**
 * Returns the checksum that ends an nkey: CRC-16/XMODEM, low byte first.
 * @param {Bytes} bytes
 */
function checksum(bytes) {
    let crc = 0;
    for (const byte of bytes) {
        crc ^= byte << 8;
        for (let bit = 0; bit < 8; bit++) crc = ((crc << 1) ^ (crc & 0x8000 ? 0x1021 : 0)) & 0xffff;
    }
    return Uint8Array.of(crc & 0xff, crc >> 8);
}

/**
 * Returns the public nkey of a user's seed, and a signing key that scripts cannot export.
 * @param {string} seed
 */
async function importSeed(seed) {
    const raw = fromBase32(seed);
    if (`${checksum(raw.subarray(0, 34))}` !== `${raw.subarray(34)}`)
        throw new Error('The seed in this file is damaged.');
    const pkcs8 = concat([PKCS8_HEAD, raw.subarray(2, 34)]);
    const { x } = await crypto.subtle.exportKey(
        'jwk',
        await crypto.subtle.importKey('pkcs8', pkcs8, 'Ed25519', true, ['sign']),
    );
    const prefixed = concat([Uint8Array.of(USER_PREFIX), fromBase64(x)]);
    return {
        nkey: toBase32(concat([prefixed, checksum(prefixed)])),
        key: await crypto.subtle.importKey('pkcs8', pkcs8, 'Ed25519', false, ['sign']),
    };
}

/**
 * Reads a credentials file, which has a JWT and a seed, or a file with only one of them. The seed never leaves the
 * browser: it signs the server's nonce.
 * @param {string} text
 * @returns {Promise<Login>}
 */
export async function fileLogin(text) {
    const lines = text.split('\n').map((line) => line.trim());
    const jwt = lines.find((line) => claimsOf(line) !== undefined);
    const seed = lines.find((line) => /^SU[A-Z2-7]{56}$/.test(line));
    const name = jwt && `${claimsOf(jwt)?.name ?? 'user'}`;
    if (seed === undefined) {
        if (jwt === undefined) throw new Error("This file has neither a user's JWT nor a user's seed.");
        return { name, fields: async () => ({ jwt }) };
    }
    const { nkey, key } = await importSeed(seed);
    return {
        name: name ?? `${nkey.slice(0, 8)}…`,
        async fields(nonce) {
            const sig = toBase64Url(await crypto.subtle.sign('Ed25519', key, encode(nonce))).replaceAll('=', '');
            return { ...(jwt === undefined ? { nkey } : { jwt }), sig };
        },
    };
}
