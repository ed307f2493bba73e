#include "base/zone.h"

#include "base/array.h"
#include "base/must.h"
#include "base/zone_rule.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

enum {
    NAME_LEN_MAX = 128,
    PATH_LEN_MAX = 1024,
    FILE_SIZE_MAX = 256 << 10,
    HEADER_SIZE = 44,
    TYPE_SIZE = 6,
    OFFSET_MAX = 26 * 3600, /* RFC 8536 3.2 */
};

struct transition {
    int64_t at;
    int32_t offset;
};

struct zone {
    bool local; /* The machine's own zone, whose offsets come from the C library. */
    bool has_rule;
    struct zone_rule rule;
    int32_t first_offset; /* before the first transition */
    size_t count;
    struct transition transitions[];
};

/* ---- the file format ---- */

static uint64_t big_endian(const uint8_t *p, int bytes)
{
    uint64_t v = 0;
    for (int i = 0; i < bytes; i++)
        v = v << 8 | p[i];
    return v;
}

/* One header with its data block. */
struct section {
    size_t time_count, type_count;
    const uint8_t *times, *time_types, *types;
};

/* Takes a section whose times have `width` bytes from the front of *file. */
static bool take_section(slice *file, unsigned width, struct section *s)
{
    if (file->len < HEADER_SIZE || memcmp(file->ptr, "TZif", 4) != 0 || file->ptr[4] < '2')
        return false;
    const uint8_t *h = file->ptr;
    uint64_t flags = big_endian(h + 20, 4) + big_endian(h + 24, 4), leaps = big_endian(h + 28, 4);
    uint64_t times = big_endian(h + 32, 4), types = big_endian(h + 36, 4), chars = big_endian(h + 40, 4);
    uint64_t size = times * (width + 1) + types * TYPE_SIZE + chars + leaps * (width + 4) + flags;
    if (size > file->len - HEADER_SIZE)
        return false;
    *s = (struct section){.time_count = (size_t)times, .type_count = (size_t)types, .times = h + HEADER_SIZE};
    s->time_types = s->times + width * s->time_count;
    s->types = s->time_types + s->time_count;
    *file = slice_from(*file, HEADER_SIZE + (size_t)size);
    return true;
}

static bool offset_of_type(const struct section *s, size_t type, int32_t *offset)
{
    if (type >= s->type_count)
        return false;
    *offset = (int32_t)(uint32_t)big_endian(s->types + TYPE_SIZE * type, 4);
    return *offset > -OFFSET_MAX && *offset < OFFSET_MAX;
}

static bool read_transitions(struct zone *z, const struct section *s)
{
    for (size_t i = 0; i < s->time_count; i++) {
        struct transition *t = &z->transitions[i];
        t->at = (int64_t)big_endian(s->times + 8 * i, 8);
        if (!offset_of_type(s, s->time_types[i], &t->offset) || (i > 0 && t->at < t[-1].at))
            return false;
    }
    z->count = s->time_count;
    return offset_of_type(s, 0, &z->first_offset);
}

/* The footer is a rule, possibly empty, between two newlines. */
static bool read_footer(struct zone *z, slice footer)
{
    const uint8_t *end = footer.len < 2 ? NULL : memchr(footer.ptr + 1, '\n', footer.len - 1);
    if (end == NULL || footer.ptr[0] != '\n')
        return false;
    slice text = slice_make(footer.ptr + 1, (size_t)(end - footer.ptr) - 1);
    z->has_rule = text.len > 0;
    return !z->has_rule || zone_rule_parse(text, &z->rule);
}

struct zone *zone_parse(slice file)
{
    struct section version1, s;
    if (!take_section(&file, 4, &version1) || !take_section(&file, 8, &s))
        return NULL;
    struct zone *z = must_calloc(1, sizeof *z + s.time_count * sizeof z->transitions[0]);
    if (read_transitions(z, &s) && read_footer(z, file))
        return z;
    free(z);
    return NULL;
}

/* ---- the database ---- */

/* A name is a relative path without dots or empty components, so it cannot leave the database. */
static bool is_zone_name(slice name)
{
    for (size_t i = 0; i < name.len; i++) {
        uint8_t c = name.ptr[i];
        bool plain = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_' ||
                     c == '+' || c == '-';
        if (!plain && (c != '/' || i == 0 || name.ptr[i - 1] == '/'))
            return false;
    }
    return name.len < NAME_LEN_MAX;
}

static struct zone *load_from(const char *dir, slice name)
{
    char path[PATH_LEN_MAX];
    int n = snprintf(path, sizeof path, "%s/%.*s", dir, (int)name.len, (const char *)name.ptr);
    FILE *f = n < PATH_LEN_MAX ? fopen(path, "rbe") : NULL;
    if (f == NULL)
        return NULL;
    uint8_t *bytes = must_malloc(FILE_SIZE_MAX);
    struct zone *z = zone_parse(slice_make(bytes, fread(bytes, 1, FILE_SIZE_MAX, f)));
    free(bytes);
    fclose(f);
    return z;
}

struct zone *zone_load(slice name)
{
    const char *const dirs[] = {getenv("ZONEINFO"), "/usr/share/zoneinfo", "/usr/share/lib/zoneinfo",
                                "/etc/zoneinfo"};
    struct zone *z = NULL;
    bool local = name.len == 0 || slice_eq_str(name, "Local");
    if (local || slice_eq_str(name, "UTC")) {
        z = must_calloc(1, sizeof *z);
        z->local = local;
        return z;
    }
    if (!is_zone_name(name))
        return NULL;
    for (size_t i = 0; z == NULL && i < countof(dirs); i++) {
        if (dirs[i] != NULL && dirs[i][0] != '\0')
            z = load_from(dirs[i], name);
    }
    return z;
}

void zone_free(struct zone *z)
{
    free(z);
}

int32_t zone_offset(const struct zone *z, int64_t at)
{
    size_t low = 0, high = z->count;
    if (z->local) {
        struct tm tm;
        time_t t = (time_t)at;
        return localtime_r(&t, &tm) == NULL ? 0 : (int32_t)tm.tm_gmtoff;
    }
    while (low < high) { /* counts the transitions up to `at` */
        size_t mid = low + (high - low) / 2;
        if (z->transitions[mid].at <= at)
            low = mid + 1;
        else
            high = mid;
    }
    if (low == z->count && z->has_rule)
        return zone_rule_offset(&z->rule, at);
    return low == 0 ? z->first_offset : z->transitions[low - 1].offset;
}
