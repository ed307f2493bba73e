/* The functions that work on the rows of the option tables: look-up by name, defaults and refused reloads. */
#include "server/config/options_key_private.h"

#include <assert.h>
#include <inttypes.h>
#include <midge/duration.h>
#include <strings.h>

#define S(s) (int)(s).len, (const char *)(s).ptr

/* ---- names ---- */

slice opt_key_name(const struct opt_key *key, size_t i)
{
    const char *at = key->names;
    for (; i > 0 && *at != '\0'; i--) {
        at += strcspn(at, " ");
        at += *at == ' ';
    }
    return slice_make(at, strcspn(at, " "));
}

static bool has_name(const struct opt_key *key, slice name, bool exact_case)
{
    slice known;
    for (size_t i = 0; (known = opt_key_name(key, i)).len > 0; i++) {
        if (known.len == name.len &&
            (exact_case ? slice_eq(known, name)
                        : strncasecmp((const char *)known.ptr, (const char *)name.ptr, name.len) == 0))
            return true;
    }
    return false;
}

int opt_key_index(const struct opt_block *block, slice name)
{
    for (size_t i = 0; i < block->count; i++) {
        if (has_name(&block->keys[i], name, block->exact_case))
            return (int)i;
    }
    return -1;
}

const struct cfg_value *opt_get(const struct cfg_map *map, const struct opt_key *key)
{
    return cfg_get(map, opt_key_name(key, 0));
}

/* ---- defaults ---- */

static void store_default(const struct opt_key *key, void *field, bool before_parsing)
{
    if (before_parsing != (key->kind == OPT_BOOL))
        return;
    if (key->kind == OPT_BOOL) {
        *(bool *)field = true;
    } else if (key->kind == OPT_STRING) {
        if (((slice *)field)->len == 0)
            *(slice *)field = slice_str(key->initial_text);
    } else if (key->kind == OPT_INT) {
        if (*(int *)field == 0)
            *(int *)field = (int)key->initial;
    } else {
        assert(key->kind == OPT_INTEGER || key->kind == OPT_SIZE || key->kind == OPT_DURATION);
        if (*(int64_t *)field == 0)
            *(int64_t *)field = key->initial;
    }
}

/* Sets the defaults of a block and its nested blocks: booleans before parsing, and the others after it. */
static void store_defaults(const struct opt_block *block, struct options *o, bool before_parsing)
{
    for (const struct opt_key *key = block->keys; key < block->keys + block->count; key++) {
        if (key->block != NULL && key->block->in_options)
            store_defaults(key->block, o, before_parsing);
        if (key->initial != 0 || key->initial_text != NULL)
            store_default(key, (char *)o + block->offset + key->offset, before_parsing);
    }
}

void opt_store_defaults(struct options *o, bool before_parsing)
{
    store_defaults(&opt_server_block, o, before_parsing);
}

/* ---- reload ---- */

static slice pairs_text(const struct opt_pairs *pairs, struct arena *arena)
{
    slice *parts = arena_array(arena, pairs->count + 2, sizeof *parts);
    if (parts == NULL)
        return SLICE_EMPTY;
    parts[0] = SLICE_LIT("map[");
    for (size_t i = 0; i < pairs->count; i++)
        parts[i + 1] = arena_printf(arena, "%s%.*s:%.*s", i > 0 ? " " : "", S(pairs->items[i].key),
                                    S(pairs->items[i].value));
    parts[pairs->count + 1] = SLICE_LIT("]");
    return arena_concat(arena, parts, pairs->count + 2);
}

/* Formats a field as the Go server prints it. */
static slice field_text(enum opt_kind kind, const void *field, struct arena *arena)
{
    static const char *const policies[] = {
        [OPT_WRITE_DEFAULT] = "", [OPT_WRITE_CLOSE] = "close", [OPT_WRITE_RETRY] = "retry"};
    char text[CODEC_DURATION_TEXT];
    switch (kind) {
    case OPT_STRING:
    case OPT_SECRET:
        return *(const slice *)field;
    case OPT_BOOL:
        return slice_str(*(const bool *)field ? "true" : "false");
    case OPT_INTEGER:
    case OPT_SIZE:
        return arena_printf(arena, "%" PRId64, *(const int64_t *)field);
    case OPT_DURATION:
        return arena_copy(arena, slice_make(text, codec_duration_text(*(const int64_t *)field, text)));
    case OPT_INT:
        return arena_printf(arena, "%d", *(const int *)field);
    case OPT_WRITE_TIMEOUT:
        return slice_str(policies[*(const enum opt_write_timeout *)field]);
    case OPT_PAIRS:
        return pairs_text(field, arena);
    case OPT_NO_FIELD:
        break;
    }
    assert(false && "an OPT_RESTART row needs a field");
    return SLICE_EMPTY;
}

const char *opt_changed_field(const struct opt_block *block, const struct opt_key *key,
                              const struct options *before, const struct options *after, struct arena *arena)
{
    assert(block->in_options && key->reload == OPT_RELOAD_RESTART);
    size_t at = block->offset + key->offset;
    slice a = field_text(key->kind, (const char *)before + at, arena);
    slice b = field_text(key->kind, (const char *)after + at, arena);
    if (slice_eq(a, b) && !arena_failed(arena))
        return NULL;
    if (key->kind == OPT_SECRET)
        a = b = SLICE_LIT("[REDACTED]");
    slice text = arena_printf(arena, "config reload not supported for %s: old=%.*s, new=%.*s", key->refusal,
                              S(a), S(b));
    return arena_failed(arena) ? "out of memory" : (const char *)text.ptr;
}

/* Recurses into nested blocks. The constant option tables bound the depth. */
const char *opt_changed_key(const struct opt_block *block, const struct opt_block *skip,
                            const struct options *before, const struct options *after, struct arena *arena)
{
    const char *error = NULL;
    for (const struct opt_key *key = block->keys; error == NULL && key < block->keys + block->count; key++) {
        if (key->reload == OPT_RELOAD_RESTART)
            error = opt_changed_field(block, key, before, after, arena);
        else if (key->block != NULL && key->block != skip && key->block->in_options)
            error = opt_changed_key(key->block, skip, before, after, arena);
    }
    return error;
}
