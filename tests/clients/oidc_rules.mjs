// oidc_rules.mjs [COUNT [SEED]]: compares the verdict, the account and the lists that midge gives to random tokens under random
// rules with those of an oracle. The oracle follows docs/oidc.md, and shares nothing with the server.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createConnection } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Key, connectLine, keySet, now } from './oidc_issuer.mjs';
import { Peer, runAll, within } from './peer.mjs';
import { expectWarnings, LOGIN_REFUSED, VIOLATION } from './warnings.mjs';

const COUNT = Number(process.argv[2] ?? 10000);
const ISSUERS = 100;
const INFO = '$SYS.REQ.USER.INFO';

let state = Number(process.argv[3] ?? 1);
function below(n) {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return Math.floor(state / 2 ** 32 * n);
}
const pick = (list) => list[below(list.length)];
const some = (most, make) => Array.from({ length: below(most + 1) }, make);

// ---- rules and tokens ----

const reference = () => pick(['{{groups}}', '{{groups}}', '{{escape(groups)}}', '{{escape(sub)}}', '{{escape(sub)}}', '{{sub}}', '{{roles}}', 'all']);
const subject = () => pick([() => `t.${reference()}.>`, () => `${reference()}.x`, () => `u-${reference()}.${reference()}`])();
const entry = () => (below(6) ? subject() : `${subject()} q-${reference()}`);
const patterns = () => [pick(['nats-*', 'nats-*', '*', 'blue', 'All *', '*.*']), ...some(1, () => 'red')];

// Every allow list lets its user request its info, or receive the reply.
function randomRule() {
    return {
        match: below(2) ? {} : { [pick(['groups', 'roles'])]: patterns() },
        select: below(2) ? {} : { groups: patterns() },
        add_up: below(3) > 0,
        account: pick(['A', 'A', 'A', 'B']),
        permissions: below(15) === 0 ? undefined : {
            publish: { allow: below(8) ? [INFO, ...some(2, subject)] : undefined, deny: below(5) ? undefined : [`no.${subject()}`] },
            subscribe: { allow: below(8) ? ['_INBOX.>', ...some(2, entry)] : undefined, deny: below(8) ? undefined : [`no.${entry()}`] },
        },
    };
}

const plain = () => pick(['blue', 'red', 'nats-blue', 'nats-red', 'nats-ops', 'ada_l', 'ada_2El', 'Zoë', 42]);
const odd = () => pick(['All Staff', 'Orders.Write', 'nats-a.b', 'nats-*', 'ada.l', '>', '$SYS', '_INBOX', '', 'a\tb', 'a\u00a0b', '\ud800', 1.5, null, true,
    ['blue'], {}, 'x'.repeat(256), '.'.repeat(255)]);
const element = () => (below(4) ? plain() : odd());
const name = () => Array.from({ length: 1 + below(4) }, () => pick([...'aaaE2_.@- é😀*'])).join('');
const claim = () => (below(8) ? [element(), ...some(3, element)] : pick([element(), [], undefined]));

// ---- the oracle ----

class Refusal extends Error {}
const refuse = () => {
    throw new Refusal();
};

const listOf = (value) => (Array.isArray(value) ? value : [value]);
const glob = (pattern) => new RegExp(`^${pattern.split('*').map((part) => part.replaceAll('.', '\\.')).join('[^]*')}$`);
const fits = (wanted, value) => ['string', 'number', 'boolean'].includes(typeof value) && value !== '' && wanted.some((pattern) => glob(pattern).test(`${value}`));
const matches = (rule, claims) => [...Object.entries(rule.match), ...Object.entries(rule.select)]
    .every(([key, wanted]) => listOf(claims[key]).some((value) => fits(wanted, value)));

const escape = (text) => [...Buffer.from(text)].map((byte) => String.fromCharCode(byte))
    .map((c) => (/[A-Za-z0-9-]/.test(c) ? c : `_${c.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`)).join('');
const unescape = (text) => decodeURIComponent(text.replaceAll('_', '%'));

function isUsable(value, escaped) {
    const text = ['string', 'number'].includes(typeof value) ? `${value}` : '';
    return text !== '' && Buffer.byteLength(text) <= 255 && !/[\p{Cc}\p{Cs}]/u.test(text) && (escaped || !/^[$_]|[.*>\s]/.test(text));
}

const REFERENCE = /\{\{(escape\()?(\w+)\)?\}\}/g;

function expand(text, rule, claims, isDeny) {
    const references = [...text.matchAll(REFERENCE)].map((m) => ({ escaped: m[1] !== undefined, key: m[2], inQueue: text.lastIndexOf(' ', m.index) >= 0 }));
    const [list, second] = new Set(references.map(({ key }) => key).filter((key) => Array.isArray(claims[key])));
    if (second || references.some(({ key, escaped }) => key !== list && !isUsable(claims[key], escaped)))
        refuse();
    const places = references.filter(({ key }) => key === list);
    const selected = list ? claims[list].filter((value) => !rule.select[list] || fits(rule.select[list], value)) : [undefined];
    const usable = selected.filter((value) => places.every(({ escaped }) => isUsable(value, escaped)));
    if (usable.length === 0 || places.some(({ escaped, inQueue }) => (isDeny || inQueue) && selected.some((value) => !isUsable(value, escaped))))
        refuse();
    return usable.map((value) => text.replace(REFERENCE, (_, escaped, key) => {
        const filled = `${key === list ? value : claims[key]}`;
        assert.ok(!escaped || unescape(escape(filled)) === filled);
        return escaped ? escape(filled) : filled;
    }));
}

// An allow list is undefined if it allows everything.
const normal = (list, isDeny) => (isDeny || !list.includes('>') && list.length > 0 ? [...new Set(list)].sort() : undefined);
const SIDES = ['publish', 'subscribe'].flatMap((side) => ['allow', 'deny'].map((kind) => [side, kind]));

function oracle(rules, claims) {
    const [decider, ...later] = rules.filter((rule) => matches(rule, claims));
    const counted = [decider ?? refuse(), ...later.filter((rule) => decider.add_up && rule.add_up && rule.account === decider.account)];
    const lists = SIDES.map(([side, kind]) => normal(counted.flatMap((rule) =>
        (rule.permissions?.[side][kind] ?? []).flatMap((text) => expand(text, rule, claims, kind === 'deny'))), kind === 'deny'));
    // Rules that add up allow only what they name.
    if (decider.add_up && lists[2] === undefined)
        return { verdict: 'Permissions Violation for Subscription to "_INBOX.a"' };
    if (decider.add_up && lists[0] === undefined)
        return { verdict: `Permissions Violation for Publish to "${INFO}"` };
    return { verdict: { account: decider.account, lists }, added: counted.length > 1 };
}

// ---- the comparison ----

function ask(port, token) {
    const socket = createConnection(port, '127.0.0.1').setEncoding('utf8');
    let got = '';
    socket.once('data', () => socket.write(`${connectLine({ auth_token: token })}SUB _INBOX.a 1\r\nPUB ${INFO} _INBOX.a 0\r\n\r\n`));
    return within(new Promise((done) => {
        socket.on('data', (text) => {
            const end = /^(?:MSG .*\r\n(.*)|-ERR '(.*)')\r\n/m.exec(got += text);
            const data = end?.[1] && JSON.parse(end[1]).data;
            if (end)
                done(end[2] ?? { account: data.account, lists: SIDES.map(([side, kind]) => normal(data.permissions?.[side][kind] ?? [], kind === 'deny')) });
        });
        socket.on('error', () => {}).on('close', () => done('closed'));
    }), 'the reply to a login', 60000).finally(() => socket.destroy());
}

async function compare() {
    const directory = mkdtempSync(join(tmpdir(), 'oidc-rules-')), key = new Key('EdDSA', 'k'), file = join(directory, 'keys.json');
    writeFileSync(file, keySet(key));
    const issuers = Array.from({ length: ISSUERS }, (_, i) =>
        ({ issuer: `issuer-${i}`, audience: 'nats', jwks_file: file, rules: [randomRule(), ...some(3, randomRule)] }));
    const peer = await Peer.start(`authorization { timeout: 60 }\naccounts { A {}, B {} }\noidc ${JSON.stringify({ issuers }, null, 1)}`);
    const counts = { admitted: 0, refused: 0, 'with added rules': 0, 'with escapes': 0 };
    for (let i = 0; i < COUNT; i++) {
        const { issuer, rules } = pick(issuers);
        const claims = { iss: issuer, aud: 'nats', exp: now() + 3600, sub: below(2) ? name() : 'ada', groups: claim(), roles: below(2) ? plain() : claim() };
        let expected = { verdict: 'Authorization Violation' };
        try {
            expected = oracle(rules, claims);
        } catch (error) {
            assert.ok(error instanceof Refusal, error);
        }
        assert.deepEqual({ rules, claims, verdict: await ask(peer.port, key.token(claims)) }, { rules, claims, verdict: expected.verdict });
        counts[expected.verdict.account ? 'admitted' : 'refused']++;
        counts['with added rules'] += expected.added === true;
        counts['with escapes'] += /_(20|40|5F)/.test(JSON.stringify(expected));
    }
    rmSync(directory, { recursive: true });
    console.log(`${COUNT} tokens, no difference`, counts);
    assert.ok(Object.values(counts).every((count) => count > COUNT / 50));
    return peer;
}

expectWarnings({ compare: [/OIDC token refused/, LOGIN_REFUSED, VIOLATION,
    /Too many errors, some are not logged/, /so the rules after it never apply/] });

await runAll({ compare }, 900000);
