// oidc_jose.mjs [COUNT [SEED]]: compares midge's verdicts on generated and altered tokens with those of npm's jose.
//
// midge must admit every valid token, and none that jose refuses. It may refuse an altered one that jose admits, and those
// are counted by their alteration. The seed chooses the tokens' contents; the keys are new in each run.
import assert from 'node:assert/strict';
import { constants, createHmac } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ALGORITHMS as SHORTER_ALGORITHMS, Key, LONGER_ALGORITHMS, encode, keySet, login, now } from './oidc_issuer.mjs';
import { Peer, load, runAll } from './peer.mjs';
import { expectWarnings, LOGIN_REFUSED } from './warnings.mjs';

const jose = load('jose');
const ALGORITHMS = [...SHORTER_ALGORITHMS, ...LONGER_ALGORITHMS];
const COUNT = Number(process.argv[2] ?? 10000);
const ISSUER = 'https://issuer.invalid/realm';

let state = Number(process.argv[3] ?? 1);
function below(n) {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return Math.floor(state / 2 ** 32 * n);
}
const pick = (list) => list[below(list.length)];
const maybe = (value) => (below(2) ? value : undefined);

const keys = [...ALGORITHMS.map((alg) => new Key(alg, `key-${alg}`)), new Key('RS256', 'ключ/3072', 3072)];
const strangers = Object.fromEntries(ALGORITHMS.map((alg) => [alg, new Key(alg, `key-${alg}`)]));

// ---- valid tokens ----

const text = () => Array.from({ length: 1 + below(12) }, () => pick([...'abcXYZ019 _-.:|/"\\@é漢😀'])).join('');

function value(depth = 0) {
    const several = () => Array.from({ length: below(4) }, () => value(depth + 1));
    return pick([text, () => below(1e9) / 8, () => below(2) > 0, () => null,
        ...depth > 2 ? [] : [several, () => Object.fromEntries(several().map((v) => [pick(['iss', 'exp', 'aud', text()]), v]))]])();
}

// Writes JSON with its members in any order, and with white space and needless escapes.
function json(object) {
    const space = () => pick(['', '', '', ' ', '\n\t']);
    const escaped = (string) => JSON.stringify(string).replace(/\\.|[a-z/]/g, (c) => (c.length > 1 || below(12) ? c : `\\u00${c.charCodeAt(0).toString(16)}`));
    const members = Object.entries(object).filter(([, v]) => v !== undefined).map((member) => [below(1000), member]).sort((a, b) => a[0] - b[0]);
    return `${space()}{${members.map(([, [name, v]]) => `${escaped(name)}${space()}:${typeof v === 'string' ? escaped(v) : JSON.stringify(v)}${space()}`)}}`;
}

function draft() {
    const key = pick(keys);
    const header = { alg: key.alg, kid: key.alg === 'RS256' || below(4) ? key.kid : undefined, typ: maybe(pick(['JWT', 'at+jwt'])), x5t: maybe(text()) };
    const claims = {
        iss: ISSUER, sub: text(), aud: pick(['nats', ['nats'], [text(), 'nats', text()]]), exp: now() + 3600 + below(1e8) / pick([1, 1, 4]),
        nbf: maybe(now() - 60 - below(1e6) / 2), iat: maybe(now() - below(1e6)), [`x${text()}`]: value(),
        groups: below(20) ? undefined : Array.from({ length: below(500) }, text),
    };
    return { key, header, claims };
}

const signed = ({ key, header, claims }) => key.token(json(claims), json(header));

// ---- alterations ----

function damage(bytes, alphabet) {
    const at = below(bytes.length);
    const other = Buffer.from([alphabet ? pick(alphabet).charCodeAt(0) : below(256)]);
    return Buffer.concat(pick([[bytes.subarray(0, at), other, bytes.subarray(at + 1)], [bytes.subarray(0, at), other, bytes.subarray(at)],
        [bytes.subarray(0, at), bytes.subarray(at + 1)], [bytes.subarray(0, at)]]));
}

function withSignature(d, make) {
    const input = `${encode(json(d.header))}.${encode(json(d.claims))}`;
    return `${input}.${encode(make(input))}`;
}

const withClaim = (name, values) => (d) => signed({ ...d, claims: { ...d.claims, [name]: pick(values(d.claims[name])) } });
const withHeader = (members) => (d) => signed({ ...d, header: { ...d.header, ...pick(members(d)) } });
const odd = (v) => [undefined, null, true, '', `${v}`, [v], { v }, 0, -1];

function repeated(object, name, other) {
    const member = `"${name}":${JSON.stringify(other)}`;
    return below(2) ? `${json(object).slice(0, -1)},${member}}` : json(object).replace('{', () => `{${member},`);
}

const alterations = {
    'a character': (d) => `${damage(Buffer.from(signed(d)), [...'Aaz09-_+/=. \n'])}`,
    'the last character': (d) => signed(d).slice(0, -1) + pick([...'ABPQRfghvwx']),
    'the parts': (d) => {
        const [h, p, s] = signed(d).split('.');
        return pick([[h, p], [h, p, ''], [h, p, s, s], [p, h, s], [h, '', s], [h, encode(json(draft().claims)), s], [h, p, `${s}=`], [h, p, s, '', '']]).join('.');
    },
    'bytes of the claims': (d) => d.key.token(damage(Buffer.from(json(d.claims))), json(d.header)),
    'bytes of the header': (d) => d.key.token(json(d.claims), `${damage(Buffer.from(json(d.header)))}`),
    'bytes of the signature': (d) => withSignature(d, (input) => damage(d.key.signature(input))),
    'the form of the signature': (d) => withSignature(d, (input) => pick([
        () => d.key.signature(input, d.key.alg, { dsaEncoding: 'der', saltLength: pick([0, 20, constants.RSA_PSS_SALTLEN_MAX_SIGN]) }),
        () => Buffer.alloc(d.key.signature(input).length),
        () => Buffer.concat([Buffer.alloc(1), d.key.signature(input)])])()),
    'a foreign key': (d) => signed({ ...d, key: strangers[d.key.alg], header: { ...d.header, jwk: maybe(strangers[d.key.alg].jwk) } }),
    'another algorithm of RSA': (d) => {
        const [key, alg] = pick([[keys[0], 'PS256'], [keys[1], 'RS256']]);
        return key.token(json(d.claims), {}, alg);
    },
    'HMAC with the public key': (d) => withSignature({ ...d, header: { ...d.header, alg: 'HS256' } },
        (input) => createHmac('sha256', d.key.publicKey.export({ type: 'spki', format: pick(['pem', 'der']) })).update(input).digest()),
    'no signature': (d) => withSignature({ ...d, header: { ...d.header, alg: pick(['none', 'None', 'NONE', d.key.alg]) } }, () => ''),
    'alg': withHeader((d) => [...odd(d.key.alg), ...ALGORITHMS, d.key.alg.toLowerCase(), 'RS512'].map((alg) => ({ alg }))),
    'kid': withHeader((d) => [...odd(d.key.kid), pick(keys).kid, `${d.key.kid}\0`].map((kid) => ({ kid }))),
    'crit': withHeader(() => [{ crit: ['exp'], exp: 1 }, { crit: [] }, { crit: ['b64'], b64: false }, { crit: ['b64'], b64: true }, { crit: null }]),
    'iss': withClaim('iss', (v) => [...odd(v), `${v}/`, v.toUpperCase(), v.slice(0, -1), `${v}\0`]),
    'aud': withClaim('aud', () => [...odd('nats'), [], 'NATS', 'nats x', 'nat', [['nats']], { nats: 1 }, [1, 'nats']]),
    'sub': withClaim('sub', odd),
    'exp': withClaim('exp', (v) => [...odd(v), now(), now() - 1, now() - 0.5, -v, 1e300]),
    'nbf': withClaim('nbf', () => [...odd(1), now() + 3600, 1e300]),
    'iat': withClaim('iat', () => [...odd(1), now() + 3600]),
    'the case of a name': (d) => {
        const name = pick(['iss', 'aud', 'exp', 'sub']);
        return signed({ ...d, claims: { ...d.claims, [name]: undefined, [name.toUpperCase()]: d.claims[name] } });
    },
    'a repeated claim': (d) => d.key.token(repeated(d.claims, ...pick([['iss', 'x'], ['aud', 'x'], ['exp', 1], ['nbf', now() + 3600]])), json(d.header)),
    'a repeated header': (d) => d.key.token(json(d.claims), repeated(d.header, ...pick([['alg', 'none'], ['kid', 'x']]))),
    'no object': (d) => d.key.token(pick([`[${json(d.claims)}]`, JSON.stringify(json(d.claims)), json(d.claims).repeat(2), `\ufeff${json(d.claims)}`]), json(d.header)),
};

// ---- the comparison ----

async function compare() {
    const directory = mkdtempSync(join(tmpdir(), 'oidc-jose-'));
    writeFileSync(join(directory, 'keys.json'), keySet(...keys));
    const peer = await Peer.start(`authorization { timeout: 30 }
        oidc { issuers: [{ issuer: "${ISSUER}", audience: nats, clock_skew: "0s", jwks_file: "${directory}/keys.json", rules: [{}] }] }`);
    const set = jose.createLocalJWKSet(JSON.parse(keySet(...keys)));
    const options = { issuer: ISSUER, audience: 'nats', algorithms: ALGORITHMS, requiredClaims: ['exp', 'sub'] };
    const counts = { valid: 0, 'altered, both admit': 0, 'altered, both refuse': 0 };
    const wrong = [];
    let made = 0;
    const work = async () => {
        while (made < COUNT) {
            const user = `${made++}`; // Refusals under one name would delay the later logins.
            const how = below(4) === 0 ? 'valid' : pick(Object.keys(alterations));
            const token = (alterations[how] ?? signed)(draft());
            const byJose = await jose.jwtVerify(token, set, options).then(() => true, () => false);
            const reply = await login(peer.port, { user, auth_token: token });
            const byMidge = reply === 'PONG';
            if (!(byMidge ? byJose : how !== 'valid' && (reply === 'Authorization Violation' || reply === 'Token Expired' && /exp|claim/.test(how))))
                wrong.push(`${how}: midge replies ${reply}, and jose ${byJose ? 'admits' : 'refuses'} ${token}`);
            const outcome = how === 'valid' ? how : byMidge ? 'altered, both admit' : byJose ? `only jose admits: ${how}` : 'altered, both refuse';
            counts[outcome] = (counts[outcome] ?? 0) + 1;
        }
    };
    await Promise.all(Array.from({ length: 100 }, work));
    rmSync(directory, { recursive: true });
    console.log(`${COUNT} tokens, ${wrong.length} wrong verdicts`, counts);
    assert.deepEqual(wrong.slice(0, 10), []);
    assert.ok(counts.valid > COUNT / 8 && counts['altered, both refuse'] > COUNT / 4);
    return peer;
}

expectWarnings({
    compare: [/OIDC token (refused|cannot be checked now)/, LOGIN_REFUSED, /Too many errors, some are not logged/],
});

await runAll({ compare }, 900000);
