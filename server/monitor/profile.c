#include "server/monitor/profile.h"

#include "base/must.h"
#include "base/table.h"
#include "server/monitor/symbols.h"
#include <inttypes.h>
#include <stdlib.h>
#include <zlib.h>

/* The id that the profile gives to an address. */
struct number {
    struct table_item item; /* Must be the first member. Its key is `address`. */
    uint64_t address;
    uint32_t id;
};

struct profile {
    struct profile_kind kind;
    struct symbols *symbols;
    bool text, failed;
    struct text out;
    uint32_t strings; /* The number of entries written to the profile's string table. */
    /* The ids of code addresses and of functions. The items are of type struct number. */
    struct table locations, functions;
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

/* Returns the id of an address. Sets *is_new if the address had none before. */
static uint32_t id_of_address(struct table *numbers, uint64_t address, bool *is_new)
{
    struct number *n = table_get(numbers, slice_make(&address, sizeof address));
    *is_new = false;
    if (n == NULL) {
        n = must_malloc(sizeof *n);
        *n = (struct number){.address = address, .id = (uint32_t)numbers->count + 1};
        table_put(numbers, &n->item, slice_make(&n->address, sizeof n->address));
        *is_new = true;
    }
    return n->id;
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
    uint32_t id = id_of_address(&p->functions, s->begins, &is_new);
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
    uint32_t id = id_of_address(&p->locations, address, &is_new);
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

static uint64_t call_address(const uint64_t *frames, size_t i)
{
    return i == 0 ? frames[0] : frames[i] - 1; /* The call instruction precedes the return address. */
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
        uint64_t at = call_address(frames, i);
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
        put_varint(&ids, put_location(p, call_address(frames, i)));
    for (unsigned i = 0; i < p->kind.value_count; i++)
        put_varint(&numbers, (uint64_t)values[i]);
    put_bytes(&out, 1, codec_out_slice(&ids));
    put_bytes(&out, 2, codec_out_slice(&numbers));
    put_bytes(&p->out.out, PROFILE_SAMPLE, codec_out_slice(&out));
}

/* ---- lifecycle ---- */

static void release(struct profile *p)
{
    text_free(&p->out);
    symbols_free(p->symbols);
    table_free_items(&p->locations);
    table_free_items(&p->functions);
    free(p);
}

struct profile *profile_new(const struct profile_kind *kind, bool text)
{
    struct profile *p = must_calloc(1, sizeof *p);
    p->kind = *kind;
    p->text = text;
    text_init(&p->out);
    p->symbols = symbols_new();
    if (text) {
        for (unsigned i = 0; i < kind->value_count; i++)
            text_printf(&p->out, "%s/%s ", kind->values[i].type, kind->values[i].unit);
        text_printf(&p->out, "@ call stack\n\n");
        return p;
    }
    put_string(p, SLICE_EMPTY); /* profile.proto requires that the first string is empty. */
    for (unsigned i = 0; i < kind->value_count; i++)
        put_unit(p, PROFILE_SAMPLE_TYPE, &kind->values[i]);
    return p;
}

/* Appends the gzip compression of `from` to `to`. Returns false on failure. */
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
