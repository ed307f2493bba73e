// decoders.mjs: the console's decoders beside independent encoders, and on truncated, deep and expanding input. Also
// its queries, and its walk over a stream. None needs a browser. SEED chooses the values.
import assert from 'node:assert/strict';
import { buffer } from 'node:stream/consumers';
import { fromCbor } from '../../../server/console/page/decode/cbor.js';
import { BoundError, DECODED_MAX, DecodeError, DEPTH_MAX } from '../../../server/console/page/decode/input.js';
import { fromMessagePack } from '../../../server/console/page/decode/msgpack.js';
import { decodePayload, decompress, formatOf } from '../../../server/console/page/decode/payload.js';
import { fromProtobuf } from '../../../server/console/page/decode/protobuf.js';
import { matcher } from '../../../server/console/page/decode/query.js';
import { walk } from '../../../server/console/page/nats/browse.js';
import { permits } from '../../../server/console/page/nats/rights.js';
import { readable } from '../../../server/console/page/text/json.js';
import { localTime, readTime } from '../../../server/console/page/text/units.js';
import { load, runAll } from '../peer.mjs';

const [msgpack, cbor, protobuf, pako] = ['@msgpack/msgpack', 'cbor', 'protobufjs', 'pako'].map((name) => load(name, 'encoders'));
const ROUNDS = 300;

let state = Number(process.env.SEED ?? 1);
const below = (n) => Math.floor((state = (Math.imul(state, 1664525) + 1013904223) >>> 0) / 2 ** 32 * n);
const pick = (...list) => list[below(list.length)];
const several = (n, make) => Array.from({ length: n }, make);
const randomBytes = (n) => Buffer.from(several(n, () => below(256)));
const randomText = () => `x${several(pick(0, 3, 22, 31, 300), () => pick('a', 'ü', '"', '\\', '<', '😀', '\n')).join('')}`;
const randomInteger = () => pick(1, -1) * (2 ** below(53) - below(2)) + 0;
const hex = (text) => Buffer.from(text, 'hex');
const bytesAsText = (value) => JSON.parse(JSON.stringify(value, (_, v) => (v?.type === 'Buffer' ? `0x${Buffer.from(v.data).toString('hex')}` : v)));

function randomValue(depth = 0) {
    const size = pick(0, 1, 3, depth === 0 ? 30 : 2);
    return pick(() => pick(null, true, false), randomInteger, () => (below(2e6) - 1e6) / 1000, randomText, () => randomBytes(pick(0, 5, 300)),
        ...depth < 4 ? [() => several(size, () => randomValue(depth + 1)), () => Object.fromEntries(several(size, () => [randomText(), randomValue(depth + 1)]))] : [])();
}

// Damaged input gives valid JSON or a DecodeError.
function survives(decode, bytes) {
    const damaged = Buffer.from(bytes);
    damaged[below(damaged.length)] = below(256);
    for (const input of [damaged, bytes.subarray(0, below(bytes.length)), randomBytes(below(20))]) {
        try {
            JSON.parse(decode(input));
        } catch (error) {
            assert(error instanceof DecodeError, `${Buffer.from(input).toString('hex')}: ${error}`);
        }
    }
}

function agrees(decode, encode) {
    for (let round = 0; round < ROUNDS; round++) {
        const value = round > 0 ? randomValue() : ['y'.repeat(70000), randomBytes(70000), several(70000, () => 1)], bytes = encode(value);
        assert.deepEqual(JSON.parse(decode(bytes)), bytesAsText(value));
        assert.throws(() => decode(bytes.subarray(0, below(bytes.length))), DecodeError);
        assert.throws(() => decode(Buffer.concat([bytes, hex('00')])), /Bytes are left/);
        survives(decode, bytes);
    }
}

// `array` and `map` begin one with one item, and `nothing` is a byte that becomes five characters.
function isBounded(decode, { array, map, nothing, longArray }) {
    const nested = (head, depth, tail = '') => hex(`${head.repeat(depth)}01${tail.repeat(depth)}`);
    assert.equal(decode(nested(array, DEPTH_MAX)).length, 2 * DEPTH_MAX + 1);
    assert.throws(() => decode(nested(array, DEPTH_MAX + 1)), BoundError);
    assert.throws(() => decode(nested(array, 1e6)), BoundError);
    assert.throws(() => decode(nested(map, 60, '01')), BoundError); // Each key is a map, and is quoted again.
    assert.throws(() => decode(hex(`${longArray}ffffffff01`)), /ends in the middle/);
    assert.throws(() => decode(Buffer.concat([hex(`${longArray}00400000`), Buffer.alloc(4 << 20, nothing, 'hex')])), BoundError);
}

await runAll({
    async MessagePack() {
        agrees(fromMessagePack, (value) => msgpack.encode(value));
        isBounded(fromMessagePack, { array: '91', map: '81', nothing: 'c2', longArray: 'dd' });
        assert.equal(fromMessagePack(msgpack.encode([2n ** 64n - 1n, -(2n ** 63n), NaN], { useBigInt64: true })), '[18446744073709551615,-9223372036854775808,"NaN"]');
        assert.equal(fromMessagePack(msgpack.encode([0.1, new msgpack.ExtData(7, hex('0102'))], { forceFloat32: true })), '[0.1,{"extension":7,"data":"0x0102"}]');
        for (const time of ['2030-01-31T08:00:00.000Z', '2030-01-31T08:00:00.123Z', '1960-01-31T08:00:00.500Z'])
            assert.equal(fromMessagePack(msgpack.encode(new Date(time))), `"${time}"`);
    },

    async CBOR() {
        agrees(fromCbor, (value) => cbor.encodeOne(value, { highWaterMark: 1 << 20 }));
        isBounded(fromCbor, { array: '81', map: 'a1', nothing: 'f4', longArray: '9a' });
        assert.throws(() => fromCbor(hex('c6'.repeat(1e5))), BoundError);
        assert.equal(fromCbor(cbor.encode([2n ** 70n, -(2n ** 70n), new Date(1500), new Map([[1, 2]]), new cbor.Tagged(99, 'a')])),
            '[1180591620717411303424,-1180591620717411303424,"1970-01-01T00:00:01.500Z",{"1":2},{"tag":99,"value":"a"}]');
        assert.equal(fromCbor(cbor.encodeCanonical([1.5, -0.25, 2 ** -24, Infinity])), `[1.5,-0.25,${2 ** -24},"Infinity"]`);
        for (const value of [[1, [2]], { a: 1 }, 'a text in chunks']) {
            const encoder = new cbor.Encoder();
            cbor.Encoder.encodeIndefinite(encoder, value, { chunkSize: 3 });
            const bytes = await buffer(encoder.end());
            assert.deepEqual(JSON.parse(fromCbor(bytes)), value);
            assert.throws(() => fromCbor(bytes.subarray(0, -1)), DecodeError);
        }
    },

    async protobuf() {
        const Order = protobuf.parse(`syntax = "proto2"; message Order { required int64 id = 1; optional string note = 2; repeated Order parts = 3;
            optional double price = 16; optional fixed32 code = 2048; optional bytes blob = 536870911; }`).root.lookupType('Order');
        const random = (depth) => ({ id: randomInteger(), note: randomText(), price: below(1e6) / 100, code: below(2 ** 32),
            blob: Buffer.concat([hex('00'), randomBytes(below(9))]), parts: several(depth < 3 ? below(3) : 0, () => random(depth + 1)) });
        const check = (shown, order) => {
            assert.deepEqual([shown[1], shown[2], shown[16].double, shown[2048].fixed32, shown[536870911]], [order.id, order.note, order.price, order.code, bytesAsText(order.blob)]);
            assert.equal([shown[3] ?? []].flat().length, order.parts.length);
            order.parts.forEach((part, i) => check([shown[3]].flat()[i], part));
        };
        for (let round = 0; round < ROUNDS; round++) {
            const order = random(0), bytes = Order.encode(order).finish();
            check(JSON.parse(fromProtobuf(bytes)), order);
            assert.throws(() => fromProtobuf(bytes.subarray(0, -1)), /ends in the middle/);
            survives(fromProtobuf, bytes);
        }
        const nested = (depth) => Order.encode(several(depth, () => 0).reduce((part) => ({ id: 1, parts: [part] }), { id: 1 })).finish();
        assert.match(fromProtobuf(nested(DEPTH_MAX)), /\{"1":1\}{65}$/);
        assert.throws(() => fromProtobuf(nested(DEPTH_MAX + 1)), BoundError);
        assert.throws(() => fromProtobuf(hex('0b'.repeat(1e5))), BoundError);
        assert.throws(() => fromProtobuf(hex('0affffffffffffffff7f')), /ends in the middle/);
        assert.throws(() => fromProtobuf(Buffer.alloc(3 << 20, '0dffffff7e', 'hex')), BoundError);
    },

    async gzip() {
        for (let round = 0; round < 50; round++) {
            const plain = Buffer.concat(several(1 + below(30), () => pick(randomBytes(below(900)), Buffer.from(randomText())))), level = below(10);
            const raw = pako.deflateRaw(plain, { level });
            assert(plain.equals(await decompress(raw, 'deflate')));
            await assert.rejects(decompress(raw.subarray(0, raw.length >> 1), 'deflate'), /damaged or incomplete/);
            for (const [name, packed] of [['gzip', pako.gzip(plain, { level })], ['deflate', pako.deflate(plain, { level })]]) {
                assert(plain.equals(await decompress(packed, name)));
                await assert.rejects(decompress(packed.subarray(0, 1 + below(packed.length - 1)), name), /damaged or incomplete/);
            }
        }
        assert.equal((await decompress(pako.gzip(Buffer.alloc(DECODED_MAX)), 'gzip')).length, DECODED_MAX);
        assert((await decodePayload({ data: pako.gzip(Buffer.alloc(DECODED_MAX + 1)) })).error instanceof BoundError);
        const once = pako.gzip('text');
        assert.notEqual((await decodePayload({ data: pako.gzip(once) })).text, 'text', 'only one layer is expanded');
    },

    async 'a query compares decoded text'() {
        const order = { name: 'Müller', url: 'a/b', total: 20, items: [{ sku: 'A' }, { sku: 'B' }], 'a.b': true };
        const escaped = JSON.stringify(order).replace('ü', '\\u00fc').replace('/', '\\/');
        for (const [data, type] of [[Buffer.from(escaped), 'application/json'], [Buffer.from(`\ufeff${escaped}`), ''], [pako.gzip(escaped), ''],
            [pako.gzip(msgpack.encode(order)), 'application/x-msgpack'], [cbor.encode(order), 'application/cbor']]) {
            const message = { subject: 'orders.new', data, headers: [['content-type', type], ['Shop', 'North 7']] };
            for (const [expected, search, field, compare] of [
                [true, 'MÜLLER'], [true, 'a/b'], [true, '"total": 20'], [true, 'north'], [false, 'Meier'], [true, 'll', 'name'], [false, 'll', 'url'],
                [true, '20.0', 'total', 'eq'], [false, '2', 'total', 'eq'], [true, '3', 'total', 'gt'], [false, '100', 'total', 'gt'], [false, '3', 'name', 'gt'],
                [true, 'B', 'items.sku', 'eq'], [false, 'B', 'items[0].sku', 'eq'], [true, 'true', 'a.b', 'eq'], [false, 'x', 'missing', 'ne'],
                [true, '', 'items'], [true, 'North 7', 'shop', 'eq'], [false, 'north 7', 'shop', 'eq'], [false, 'North', 'shop', 'eq']])
                assert.equal(await matcher({ search, field, compare })(message), expected, `${type}: ${field} ${compare} ${search}`);
        }
        assert.deepEqual(['application/protobuf', 'application/grpc+proto', 'text/plain; x=cbor'].map((type) => formatOf({ headers: [['Content-Type', type]] })),
            ['Protobuf', 'Protobuf', undefined]);
        assert.equal(readable(String.raw`\u00fc \/ \ud83d\ude00 \\u00fc \u202e \n \u0022`), String.raw`ü / 😀 \\u00fc \u202e \n \u0022`);
    },

    async 'a time is read as it is written'() {
        const time = Date.UTC(2030, 0, 31, 8);
        for (const text of [localTime('2030-01-31T08:00:00Z'), '2030-01-31 08:00:00 UTC', '2030-01-31 09:30:00 +01:30', '2030-01-31 03:00 -0500', '2030-01-31T08:00:00.000000000Z'])
            assert.equal(readTime(text), time, text);
        assert.deepEqual(['2030-01-31', '2030-01-31 08:00'].map(readTime), [0, 8].map((hour) => new Date(2030, 0, 31, hour).getTime()));
        assert.deepEqual(['2030-01-31 08:00 CET', '2030-13-01'].map(readTime), [NaN, NaN]);
    },

    async 'a walk yields each match once, at a cost that depends on the matches'() {
        for (let round = 0; round < 60; round++) {
            let last = 0;
            const stored = several(1 + below(4), () => [pick(1, 1, 2, 7, 1000, 1e7), below(6000)])
                .flatMap(([gap, count]) => several(count + 1, () => (last += 1 + below(gap))));
            const cost = { trips: 0, gets: 0 }, newestFirst = below(2) === 0, low = pick(1, stored[below(stored.length)]), high = pick(last, low + below(last));
            const first = (seq) => {
                let [a, b] = [0, stored.length];
                while (a < b)
                    [a, b] = stored[(a + b) >> 1] < seq ? [((a + b) >> 1) + 1, b] : [a, (a + b) >> 1];
                return a < stored.length ? { seq: BigInt(stored[a]), data: [] } : undefined;
            };
            const js = { nextMessages: async (_, __, sequences) => (cost.trips++, cost.gets += sequences.length, sequences.map(first)) };
            const seen = [], expected = stored.filter((seq) => seq >= low && seq <= high);
            for await (const { messages } of walk(js, { state: { first_seq: 1, last_seq: last, bytes: 0, messages: 0 } }, { low: BigInt(low), high: BigInt(high), newestFirst }))
                seen.push(...messages.map(({ seq }) => Number(seq)));
            assert.deepEqual(seen, newestFirst ? expected.reverse() : expected);
            assert(cost.gets < 3 * expected.length + 40000 && cost.trips < expected.length / 50 + 400, JSON.stringify([expected.length, cost]));
        }
    },

    async 'a button stays unless its subject is surely refused'() {
        for (const [permission, subject, expected] of [[undefined, 'a', true], [{ allow: ['a.*'] }, 'a.b', true], [{ allow: ['a.*'] }, 'a.b.c', false],
            [{ allow: ['a.b'] }, 'a.*', true], [{ allow: ['a.b.c'] }, 'a.>', true], [{ allow: ['a.>'] }, 'a', false], [{ deny: ['a.b'] }, 'a.*', true],
            [{ deny: ['a.*'] }, 'a.*', false], [{ deny: ['a.*'] }, 'a.>', true], [{ allow: ['>'], deny: ['a.>'] }, 'a.b', false]])
            assert.equal(permits(permission, subject), expected, `${JSON.stringify(permission)} ${subject}`);
    },
}, 300000);
