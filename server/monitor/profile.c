#include "server/monitor/profile.h"

#include "server/monitor/symbols.h"
#include <inttypes.h>
#include <stdlib.h>
#include <zlib.h>

/* Numbers of things by their address; 0 is no key. */
struct numbers {
    uint64_t *keys;
    uint32_t *values;
    size_t room, count; /* room is 0 or a power of two, and more than count */
};

struct profile {
    struct profile_kind kind;
    struct symbols *symbols;
    bool text, failed;
    struct text out;
    uint32_t strings; /* written so far */
    struct numbers locations, functions;
};

/* Fields of profile.proto. */
enum {
    PROFILE_SAMPLE_TYPE = 1,
    PROFILE_SAMPLE = 2,
    PROFILE_LOCATION = 4,
    PROFILE_FUNCTION = 5,
    PROFILE_STRING = 6,
    PROFILE_TIME = 9,
    PROFILE_DURATION = 10,
    PROFILE_PERIOD_TYPE = 11,
    PROFILE_PERIOD = 12,
};

/* ---- numbers ---- */

static uint32_t *slot(struct numbers *n, uint64_t key)
{
    size_t at = (size_t)(key * UINT64_C(0x9E3779B97F4A7C15)) & (n->room - 1);
    while (n->keys[at] != 0 && n->keys[at] != key)
        at = (at + 1) & (n->room - 1);
    n->keys[at] = key;
    return &n->values[at];
}

static bool widen(struct numbers *n)
{
    struct numbers wide = {.room = n->room == 0 ? 256 : n->room * 2, .count = n->count};
    wide.keys = calloc(wide.room, sizeof *wide.keys);
    wide.values = calloc(wide.room, sizeof *wide.values);
    bool ok = wide.keys != NULL && wide.values != NULL;
    for (size_t i = 0; ok && i < n->room; i++) {
        if (n->keys[i] != 0)
            *slot(&wide, n->keys[i]) = n->values[i];
    }
    struct numbers *gone = ok ? n : &wide;
    free(gone->keys);
    free(gone->values);
    if (ok)
        *n = wide;
    return ok;
}

/* The number of a key; *is_new when it has just got it. 0: out of memory. */
static uint32_t number_of(struct numbers *n, uint64_t key, bool *is_new)
{
    *is_new = false;
    if (n->count + n->count / 2 >= n->room && !widen(n))
        return 0;
    uint32_t *value = slot(n, key);
    if (*value == 0) {
        *value = (uint32_t)++n->count;
        *is_new = true;
    }
    return *value;
}

/* ---- protocol buffers ---- */

static void put_varint(struct codec_out *out, uint64_t n)
{
    for (; n >= 0x80; n >>= 7)
        codec_out_byte(out, (char)(n | 0x80));
    codec_out_byte(out, (char)n);
}

static void put_number(struct codec_out *out, unsigned field, uint64_t n)
{
    put_varint(out, field << 3);
    put_varint(out, n);
}

static void put_bytes(struct codec_out *out, unsigned field, slice bytes)
{
    put_varint(out, field << 3 | 2);
    put_varint(out, bytes.len);
    codec_out_put(out, bytes);
}

static uint32_t put_string(struct profile *p, slice s)
{
    put_bytes(&p->out.out, PROFILE_STRING, s);
    return p->strings++;
}

static void put_unit(struct profile *p, unsigned field, const struct profile_unit *u)
{
    uint8_t room[32];
    struct codec_out out = codec_out_on(room, sizeof room);
    put_number(&out, 1, put_string(p, slice_str(u->type)));
    put_number(&out, 2, put_string(p, slice_str(u->unit)));
    put_bytes(&p->out.out, field, codec_out_slice(&out));
}

static uint32_t put_function(struct profile *p, const struct symbol *s)
{
    bool is_new;
    uint32_t id = number_of(&p->functions, s->begins, &is_new);
    if (is_new) {
        uint8_t room[48];
        struct codec_out out = codec_out_on(room, sizeof room);
        uint32_t name = put_string(p, s->name);
        put_number(&out, 1, id);
        put_number(&out, 2, name);
        put_number(&out, 3, name);
        put_bytes(&p->out.out, PROFILE_FUNCTION, codec_out_slice(&out));
    }
    return id;
}

static uint32_t put_location(struct profile *p, uint64_t address)
{
    bool is_new;
    uint32_t id = number_of(&p->locations, address, &is_new);
    if (is_new) {
        uint8_t room[64], line_room[16];
        struct codec_out out = codec_out_on(room, sizeof room),
                         line = codec_out_on(line_room, sizeof line_room);
        struct symbol s = symbols_find(p->symbols, address);
        put_number(&out, 1, id);
        put_number(&out, 3, address);
        if (s.name.len > 0) {
            put_number(&line, 1, put_function(p, &s));
            put_bytes(&out, 4, codec_out_slice(&line));
        }
        put_bytes(&p->out.out, PROFILE_LOCATION, codec_out_slice(&out));
    }
    p->failed |= id == 0;
    return id;
}

/* ---- samples ---- */

static uint64_t call_of(const uint64_t *frames, size_t i)
{
    return i == 0 ? frames[0] : frames[i] - 1; /* the call stands before the address to return to */
}

static void add_text(struct profile *p, const uint64_t *frames, size_t depth, const int64_t *values)
{
    for (unsigned i = 0; i < p->kind.value_count; i++)
        text_printf(&p->out, "%" PRId64 " ", values[i]);
    text_printf(&p->out, "@");
    for (size_t i = 0; i < depth; i++)
        text_printf(&p->out, " %#" PRIx64, frames[i]);
    text_printf(&p->out, "\n");
    for (size_t i = 0; i < depth; i++) {
        uint64_t at = call_of(frames, i);
        struct symbol s = symbols_find(p->symbols, at);
        text_printf(&p->out, "#\t%#" PRIx64 "\t%.*s+%#" PRIx64 "\n", frames[i], (int)s.name.len,
                    s.name.len > 0 ? (const char *)s.name.ptr : "", frames[i] - s.begins);
    }
    text_printf(&p->out, "\n");
}

void profile_add(struct profile *p, const uint64_t *frames, size_t depth, const int64_t *values)
{
    if (p->text) {
        add_text(p, frames, depth, values);
        return;
    }
    uint8_t id_room[1024], value_room[PROFILE_VALUES_MAX * 10], room[1200];
    struct codec_out ids = codec_out_on(id_room, sizeof id_room),
                     numbers = codec_out_on(value_room, sizeof value_room),
                     out = codec_out_on(room, sizeof room);
    for (size_t i = 0; i < depth && ids.len + 10 < sizeof id_room; i++)
        put_varint(&ids, put_location(p, call_of(frames, i)));
    for (unsigned i = 0; i < p->kind.value_count; i++)
        put_varint(&numbers, (uint64_t)values[i]);
    put_bytes(&out, 1, codec_out_slice(&ids));
    put_bytes(&out, 2, codec_out_slice(&numbers));
    put_bytes(&p->out.out, PROFILE_SAMPLE, codec_out_slice(&out));
}

/* ---- life ---- */

static void release(struct profile *p)
{
    text_free(&p->out);
    symbols_free(p->symbols);
    free(p->locations.keys);
    free(p->locations.values);
    free(p->functions.keys);
    free(p->functions.values);
    free(p);
}

struct profile *profile_new(const struct profile_kind *kind, bool text)
{
    struct profile *p = calloc(1, sizeof *p);
    if (p == NULL)
        return NULL;
    p->kind = *kind;
    p->text = text;
    text_init(&p->out);
    p->symbols = symbols_new();
    if (p->symbols == NULL) {
        release(p);
        return NULL;
    }
    if (text) {
        for (unsigned i = 0; i < kind->value_count; i++)
            text_printf(&p->out, "%s/%s ", kind->values[i].type, kind->values[i].unit);
        text_printf(&p->out, "@ call stack\n\n");
        return p;
    }
    put_string(p, SLICE_EMPTY); /* the first one must be empty */
    for (unsigned i = 0; i < kind->value_count; i++)
        put_unit(p, PROFILE_SAMPLE_TYPE, &kind->values[i]);
    return p;
}

/* gzip of `from`, behind what `to` has. */
static bool compress_into(slice from, struct text *to)
{
    z_stream z = {.next_in = (Bytef *)(uintptr_t)from.ptr, .avail_in = (uInt)from.len};
    if (from.len > UINT32_MAX / 2 ||
        deflateInit2(&z, Z_DEFAULT_COMPRESSION, Z_DEFLATED, 31, 8, Z_DEFAULT_STRATEGY) != Z_OK)
        return false;
    size_t before = to->out.len, bound = deflateBound(&z, from.len);
    z.next_out = codec_out_room(&to->out, bound);
    z.avail_out = (uInt)bound;
    bool ok = z.next_out != NULL && deflate(&z, Z_FINISH) == Z_STREAM_END;
    if (ok)
        to->out.len = before + z.total_out;
    deflateEnd(&z);
    return ok;
}

bool profile_end(struct profile *p, int64_t at, int64_t duration, struct text *to)
{
    struct codec_out *out = &p->out.out;
    if (!p->text) {
        put_number(out, PROFILE_TIME, (uint64_t)at);
        put_number(out, PROFILE_DURATION, (uint64_t)duration);
        if (p->kind.between != 0) {
            put_unit(p, PROFILE_PERIOD_TYPE, &p->kind.period);
            put_number(out, PROFILE_PERIOD, (uint64_t)p->kind.between);
        }
    }
    bool ok = !p->failed && codec_out_ok(out);
    if (ok && p->text)
        codec_out_put(&to->out, codec_out_slice(out));
    else if (ok)
        ok = compress_into(codec_out_slice(out), to);
    release(p);
    return ok && codec_out_ok(&to->out);
}
