/* Compares the codec library's MessagePack with msgpack-c on seeded input: its bounded reader with the
 * unpacker, and its writers with those of the tools (server/commands/decode/pack.h). A failure prints its
 * seed. */
#include "server/commands/decode/pack.h"
#include "sim/rng.h"
#include "unit.h"

#include <msgpack.h>
#include <stdlib.h>

enum { SEEDS = 4000, INPUT_MAX = 1 << 14, PREFIXES_MAX = 200 };

struct input {
    uint8_t bytes[INPUT_MAX];
    size_t len;
};

static struct rng rng;
static max_align_t arena_block[INPUT_MAX * 4];
static uint8_t ours[3 << 20], theirs[3 << 20], filler[(2 << 20) + 1];
static struct {
    unsigned accepted, unsupported, too_deep, incomplete, malformed;
} seen;

static unsigned below(unsigned n)
{
    return (unsigned)rng_below(&rng, n);
}

/* Returns a number near a power of two, where the encodings change. */
static uint64_t edge_number(void)
{
    uint64_t power = UINT64_C(1) << below(64);
    power += below(3) - UINT64_C(1);
    return below(2) == 0 ? power : 0 - power;
}

/* ---- random MessagePack, in the shortest and in longer encodings ---- */

static void put(struct input *in, uint64_t number, unsigned width)
{
    while (width-- > 0 && in->len < INPUT_MAX)
        in->bytes[in->len++] = (uint8_t)(number >> (8 * width));
}

static void put_head(struct input *in, unsigned type, uint64_t number, unsigned width)
{
    put(in, type, 1);
    put(in, number, width);
}

static void put_body(struct input *in, unsigned len)
{
    for (unsigned range = below(4) == 0 ? 256 : 128; len > 0; len--)
        put(in, below(range), 1);
}

static void put_text(struct input *in)
{
    unsigned len = below(8) == 0 ? below(256) : below(34), size = below(3);
    if (len < 32 && below(2) == 0)
        put(in, 0xa0 | len, 1);
    else
        put_head(in, (below(2) == 0 ? 0xc4 : 0xd9) + size, len, 1u << size);
    put_body(in, len);
}

/* Writes a float or an extension, which the bounded reader must refuse. */
static void put_unsupported(struct input *in)
{
    unsigned size = below(2);
    if (below(2) == 0)
        put_head(in, 0xca + size, edge_number(), 4u << size);
    else
        put_head(in, 0xd4 + size, edge_number(), 1 + (1u << size));
}

static void put_scalar(struct input *in)
{
    static const uint8_t constants[] = {0xc0, 0xc2, 0xc3};
    unsigned kind = below(60), size = below(4);
    if (kind == 0)
        put_unsupported(in);
    else if (kind < 10)
        put(in, constants[below(3)], 1);
    else if (kind < 20)
        put(in, 0xe0 + below(160), 1); /* -32..127 */
    else if (kind < 40)
        put_head(in, (kind < 30 ? 0xcc : 0xd0) + size, edge_number(), 1u << size);
    else
        put_text(in);
}

/* The first child of each container nests `levels` deep. The others are shallow, so that the value stays
 * small. */
static void put_value(struct input *in, unsigned levels)
{
    if (levels == 0) {
        put_scalar(in);
        return;
    }
    bool map = below(2) == 0;
    unsigned count = below(12) == 0 ? below(19) : 1 + below(3), size = below(2);
    if (count < 16 && below(2) == 0)
        put(in, (map ? 0x80 : 0x90) | count, 1);
    else
        put_head(in, (map ? 0xde : 0xdc) + size, count, 2u << size);
    for (unsigned i = 0; i < count; i++) {
        if (map)
            (below(60) == 0 ? put_scalar : put_text)(in);
        put_value(in, i == 0 ? levels - 1 : levels > 1 && below(4) == 0);
    }
}

static void make_value(struct input *in)
{
    in->len = 0;
    put_value(in, below(CODEC_VALUE_DEPTH + 3));
}

static void make_damaged_value(struct input *in)
{
    make_value(in);
    for (unsigned n = 1 + below(3); n > 0 && in->len > 1; n--) {
        size_t at = below((unsigned)in->len);
        switch (below(4)) {
        case 0:
            in->bytes[at] ^= (uint8_t)(1u << below(8));
            break;
        case 1:
            in->bytes[at] = (uint8_t)(0xc0 + below(32)); /* a type byte */
            break;
        case 2:
            memmove(&in->bytes[at], &in->bytes[at + 1], --in->len - at);
            break;
        default:
            in->len = at + 1;
        }
    }
}

static void make_noise(struct input *in)
{
    in->len = 0;
    for (unsigned n = 1 + below(40); n > 0; n--)
        put(in, below(256), 1);
}

/* msgpack-c allocates every item that a header claims, up to 200 GB. This keeps each count that could belong
 * to an array 32 or a map 32 below 65,536. A test of its own gives larger counts to the bounded reader. */
static void limit_claims(struct input *in)
{
    for (size_t i = 0; i + 2 < in->len; i++) {
        if (in->bytes[i] == 0xdd || in->bytes[i] == 0xdf)
            in->bytes[i + 1] = in->bytes[i + 2] = 0;
    }
}

/* ---- the readers ---- */

struct reading {
    enum codec_rc rc;
    enum codec_value_error error;
    struct codec_value value;
    size_t used, need;
};

static struct reading read_bounded(slice bytes)
{
    struct codec_arena arena = codec_arena_on(arena_block, sizeof arena_block);
    struct reading r;
    slice rest = bytes;
    r.rc = codec_value_read_msgpack(&rest, SIZE_MAX, &arena, &r.value, &r.need, &r.error);
    r.used = bytes.len - rest.len;
    return r;
}

static bool is_text(const msgpack_object *o)
{
    return o->type == MSGPACK_OBJECT_STR || o->type == MSGPACK_OBJECT_BIN;
}

static slice text_of(const msgpack_object *o)
{
    return o->type == MSGPACK_OBJECT_STR ? slice_make(o->via.str.ptr, o->via.str.size)
                                         : slice_make(o->via.bin.ptr, o->via.bin.size);
}

/* Returns a bit for each error with which midge/value.h allows the reader to refuse the object. */
static unsigned refusals(const msgpack_object *o, unsigned depth)
{
    bool array = o->type == MSGPACK_OBJECT_ARRAY, map = o->type == MSGPACK_OBJECT_MAP;
    unsigned bits = (array || map) && depth >= CODEC_VALUE_DEPTH ? 1u << CODEC_VALUE_TOO_DEEP : 0;
    if (o->type == MSGPACK_OBJECT_FLOAT32 || o->type == MSGPACK_OBJECT_FLOAT64 ||
        o->type == MSGPACK_OBJECT_EXT)
        bits |= 1u << CODEC_VALUE_TYPE;
    for (uint32_t i = 0; array && i < o->via.array.size; i++)
        bits |= refusals(&o->via.array.ptr[i], depth + 1);
    for (uint32_t i = 0; map && i < o->via.map.size; i++) {
        const msgpack_object_kv *member = &o->via.map.ptr[i];
        bits |= refusals(&member->key, depth + 1) | refusals(&member->val, depth + 1);
        bits |= is_text(&member->key) ? 0 : 1u << CODEC_VALUE_TYPE;
    }
    return bits;
}

static bool is_equal(const struct codec_value *v, const msgpack_object *o)
{
    bool equal;
    switch (v->type) {
    case CODEC_VALUE_NULL:
        return o->type == MSGPACK_OBJECT_NIL;
    case CODEC_VALUE_BOOL:
        return o->type == MSGPACK_OBJECT_BOOLEAN && o->via.boolean == v->boolean;
    case CODEC_VALUE_INT:
        return o->type == MSGPACK_OBJECT_NEGATIVE_INTEGER && o->via.i64 == v->integer;
    case CODEC_VALUE_UINT:
        return o->type == MSGPACK_OBJECT_POSITIVE_INTEGER && o->via.u64 == v->number;
    case CODEC_VALUE_ARRAY:
        equal = o->type == MSGPACK_OBJECT_ARRAY && o->via.array.size == v->array.count;
        for (size_t i = 0; equal && i < v->array.count; i++)
            equal = is_equal(&v->array.items[i], &o->via.array.ptr[i]);
        return equal;
    case CODEC_VALUE_OBJECT:
        equal = o->type == MSGPACK_OBJECT_MAP && o->via.map.size == v->object.count;
        for (size_t i = 0; equal && i < v->object.count; i++)
            equal = slice_eq(v->object.items[i].key, text_of(&o->via.map.ptr[i].key)) &&
                    is_equal(&v->object.items[i].value, &o->via.map.ptr[i].val);
        return equal;
    default:
        return is_text(o) && slice_eq(v->text, text_of(o));
    }
}

/* The reader must wait for the rest of a value that it accepts, and never for more bytes than are missing. */
static bool waits_for_the_rest(slice whole)
{
    for (size_t len = 0; len < whole.len && len < PREFIXES_MAX; len++) {
        struct reading r = read_bounded(slice_first(whole, len));
        if (r.rc != CODEC_MORE || r.used != 0 || r.need == 0 || r.need > whole.len - len)
            return false;
    }
    return true;
}

static bool agrees_on_value(slice bytes, const struct reading *r, const msgpack_object *o)
{
    unsigned allowed = refusals(o, 0);
    seen.accepted += allowed == 0;
    seen.unsupported += allowed == 1u << CODEC_VALUE_TYPE;
    seen.too_deep += allowed == 1u << CODEC_VALUE_TOO_DEEP;
    if (allowed != 0)
        return r->rc == CODEC_ERROR && (allowed & 1u << r->error) != 0;
    return r->rc == CODEC_EVENT && r->used == bytes.len && is_equal(&r->value, o) &&
           waits_for_the_rest(bytes);
}

static bool readers_agree(slice bytes)
{
    msgpack_unpacked unpacked;
    size_t used = 0;
    bool agree;
    msgpack_unpacked_init(&unpacked);
    msgpack_unpack_return rc = msgpack_unpack_next(&unpacked, (const char *)bytes.ptr, bytes.len, &used);
    struct reading r = read_bounded(bytes);
    bool refused = r.rc == CODEC_ERROR && (r.error == CODEC_VALUE_TYPE || r.error == CODEC_VALUE_TOO_DEEP);
    if (rc == MSGPACK_UNPACK_SUCCESS) {
        agree = agrees_on_value(slice_first(bytes, used), &r, &unpacked.data);
    } else if (rc == MSGPACK_UNPACK_CONTINUE) { /* the bounded reader may refuse before a value is complete */
        seen.incomplete++;
        agree = (r.rc == CODEC_MORE || refused) && r.used == 0;
    } else {
        seen.malformed++;
        agree = refused && r.used == 0;
    }
    msgpack_unpacked_destroy(&unpacked);
    return agree;
}

/* Each input has an allocation of its exact size, so that ASan sees a read beyond it. */
static void compare_readers(void (*make)(struct input *))
{
    static struct input in;
    memset(&seen, 0, sizeof seen);
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        rng = rng_make(seed, 0);
        make(&in);
        limit_claims(&in);
        uint8_t *exact = malloc(in.len);
        if (exact == NULL)
            abort();
        bool agree = readers_agree(slice_make(memcpy(exact, in.bytes, in.len), in.len));
        free(exact);
        if (!agree)
            printf("seed %u: the readers disagree\n", seed);
        CU_ASSERT_FATAL(agree);
    }
    printf("%u accepted, %u unsupported, %u too deep, %u incomplete, %u malformed\n", seen.accepted,
           seen.unsupported, seen.too_deep, seen.incomplete, seen.malformed);
}

static void the_readers_agree_on_random_values(void)
{
    compare_readers(make_value);
    CU_ASSERT(seen.accepted > SEEDS / 2 && seen.unsupported > 0 && seen.too_deep > 0);
}

static void the_readers_agree_on_damaged_values(void)
{
    compare_readers(make_damaged_value);
    CU_ASSERT(seen.accepted > 0 && seen.unsupported > 0 && seen.incomplete > 0 && seen.malformed > 0);
}

static void the_readers_agree_on_noise(void)
{
    compare_readers(make_noise);
    CU_ASSERT(seen.accepted > 0 && seen.unsupported > 0 && seen.incomplete > 0 && seen.malformed > 0);
}

static void the_bounded_reader_reserves_nothing_for_a_claim(void)
{
    static const uint8_t types[] = {0xc6, 0xdb, 0xdd, 0xdf}; /* bin, str, array and map 32 */
    for (size_t i = 0; i < sizeof types; i++) {
        const uint8_t claim[] = {types[i], 0x3f, 0xff, 0xff, 0xff};
        struct codec_arena arena = codec_arena_on(arena_block, 0);
        struct reading r;
        slice in = slice_make(claim, sizeof claim);
        CU_ASSERT_EQUAL(codec_value_read_msgpack(&in, SIZE_MAX, &arena, &r.value, &r.need, &r.error),
                        CODEC_MORE);
        CU_ASSERT(codec_arena_ok(&arena));
    }
}

/* ---- the writers ---- */

/* Requires that both writers accept the value and write the same bytes, or that both refuse it. */
static bool compare_writers(const struct codec_value *v)
{
    struct codec_out a = codec_out_on(ours, sizeof ours), b = codec_out_on(theirs, sizeof theirs);
    bool written = codec_value_write_msgpack(&a, v);
    CU_ASSERT_EQUAL_FATAL(pack_value(&b, v), written);
    CU_ASSERT_FATAL(codec_out_ok(&a) && codec_out_ok(&b));
    CU_ASSERT_FATAL(!written || slice_eq(codec_out_slice(&a), codec_out_slice(&b)));
    return written;
}

static void the_writers_agree_on_random_values(void)
{
    static struct input in;
    unsigned written = 0;
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        rng = rng_make(seed, 0);
        make_value(&in);
        struct reading r = read_bounded(slice_make(in.bytes, in.len));
        written += r.rc == CODEC_EVENT && compare_writers(&r.value);
    }
    CU_ASSERT(written > SEEDS / 2);
}

static void the_writers_agree_at_each_limit(void)
{
    static const size_t lengths[] = {0, 15, 16, 31, 32, 255, 256, 65535, 65536};
    static struct codec_value items[65536], nested[CODEC_VALUE_DEPTH + 1];
    static struct codec_member members[65536];
    for (size_t i = 0; i < sizeof lengths / sizeof *lengths; i++) {
        const size_t n = lengths[i];
        const struct codec_value values[] = {
            {.type = CODEC_VALUE_TEXT, .text = slice_make(filler, n)},
            {.type = CODEC_VALUE_BYTES, .text = slice_make(filler, n)},
            {.type = CODEC_VALUE_JSON, .text = slice_make(filler, n)},
            {.type = CODEC_VALUE_INT, .integer = (int64_t)n},
            {.type = CODEC_VALUE_ARRAY, .array = {items, n}},
            {.type = CODEC_VALUE_OBJECT, .object = {members, n}},
        };
        for (size_t k = 0; k < sizeof values / sizeof *values; k++)
            CU_ASSERT(compare_writers(&values[k]));
    }
    for (size_t i = 0; i <= CODEC_VALUE_DEPTH; i++)
        nested[i] =
            (struct codec_value){.type = CODEC_VALUE_ARRAY, .array = {&nested[i + 1], i < CODEC_VALUE_DEPTH}};
    CU_ASSERT(compare_writers(&nested[1]));
    CU_ASSERT_FALSE(compare_writers(&nested[0]));
}

static void the_writers_agree_on_captures(void)
{
    static const size_t lengths[] = {0, 1, 255, 256, 65536, CODEC_CAPTURE_BYTES_MAX, sizeof filler};
    static const char *const protocols[] = {"", "client", "route", "mqtt"};
    rng = rng_make(1, 0);
    for (size_t i = 0; i < sizeof lengths / sizeof *lengths; i++) {
        struct codec_out a = codec_out_on(ours, sizeof ours), b = codec_out_on(theirs, sizeof theirs);
        const struct codec_capture_header header = {codec_protocol_of(slice_str(protocols[i % 4])),
                                                    edge_number()};
        const struct codec_capture_record record = {edge_number(), i * 50, (enum codec_direction)(i % 2),
                                                    slice_make(filler, lengths[i])};
        codec_capture_write_header(&a, &header);
        codec_capture_write_record(&a, &record);
        pack_capture_header(&b, &header);
        pack_capture_record(&b, &record);
        CU_ASSERT(codec_out_ok(&a) && codec_out_ok(&b) && slice_eq(codec_out_slice(&a), codec_out_slice(&b)));
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(the_readers_agree_on_random_values), UNIT_TEST(the_readers_agree_on_damaged_values),
    UNIT_TEST(the_readers_agree_on_noise),         UNIT_TEST(the_bounded_reader_reserves_nothing_for_a_claim),
    UNIT_TEST(the_writers_agree_on_random_values), UNIT_TEST(the_writers_agree_at_each_limit),
    UNIT_TEST(the_writers_agree_on_captures),
};
UNIT_MAIN("MessagePack, compared with msgpack-c", tests)
