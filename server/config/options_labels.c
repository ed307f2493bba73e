/* Reads the server's labels (tags and metadata) and its feature flags. */
#include "server/config/options_read_private.h"

#include <midge/json.h>

static bool is_blank(uint8_t c)
{
    return c == ' ' || (c >= '\t' && c <= '\r');
}

/* Adds a tag in lower case and without surrounding blanks, unless it is empty or a duplicate. */
static void add_tag(struct opt_reader *r, slice tag)
{
    struct opt_list *tags = &r->o->tags;
    while (tag.len > 0 && is_blank(tag.ptr[0]))
        tag = slice_from(tag, 1);
    while (tag.len > 0 && is_blank(tag.ptr[tag.len - 1]))
        tag.len--;
    tag = opt_lower(r, tag);
    bool known = tag.len == 0;
    for (size_t i = 0; i < tags->count; i++)
        known = known || slice_eq(tags->items[i], tag);
    if (!known)
        tags->items[tags->count++] = tag;
}

bool opt_read_tags(struct opt_reader *r, void *, const struct cfg_entry *e)
{
    const struct cfg_value *v = e->value;
    size_t room = opt_value_count(v);
    if (v->type != CFG_LIST && v->type != CFG_STRING) {
        opt_error(r, v, "error parsing tags: unsupported type %s", cfg_type_name(v->type));
        return true;
    }
    r->o->tags = (struct opt_list){.items = arena_array(r->arena, room, sizeof(slice))};
    if (r->o->tags.items == NULL)
        return true; /* The arena has recorded the allocation failure. */
    if (v->type == CFG_STRING)
        add_tag(r, v->string);
    for (size_t i = 0; v->type == CFG_LIST && i < room; i++) {
        const struct cfg_value *item = v->list->items[i];
        if (item->bare || item->type != CFG_STRING) {
            opt_error(r, v, "error parsing tags: unsupported type %s",
                      item->bare ? cfg_type_name(item->type) : "*conf.token where string is expected");
            return true;
        }
        add_tag(r, item->string);
    }
    return true;
}

/* Reads a map of strings into pairs that are sorted by key. */
static bool read_pairs(struct opt_reader *r, const struct cfg_map *map, struct opt_pairs *out)
{
    *out = (struct opt_pairs){.items = arena_array(r->arena, map->count + 1, sizeof *out->items)};
    for (const struct cfg_entry *m = map->first; out->items != NULL && m != NULL; m = m->next) {
        struct opt_pair pair = {.key = arena_copy(r->arena, m->key)};
        if (!opt_string(r, m->value, &pair.value))
            return false;
        size_t at = out->count++;
        for (; at > 0 && slice_cmp(out->items[at - 1].key, pair.key) > 0; at--)
            out->items[at] = out->items[at - 1];
        out->items[at] = pair;
    }
    return true;
}

bool opt_read_metadata(struct opt_reader *r, void *, const struct cfg_entry *e)
{
    const struct cfg_value *v = e->value;
    if (v->type == CFG_MAP)
        return read_pairs(r, v->map, &r->o->metadata);
    opt_error(r, v, "error parsing metadata: unsupported type %s", cfg_type_name(v->type));
    return true;
}

bool opt_read_default_domains(struct opt_reader *r, void *, const struct cfg_entry *e)
{
    const struct cfg_value *v = e->value;
    if (v->type == CFG_MAP)
        return read_pairs(r, v->map, &r->o->default_domains);
    opt_error(r, v, "error default_js_domain config: unsupported type %s", cfg_type_name(v->type));
    return true;
}

/* ---- feature flags ---- */

static const struct {
    const char *name;
    bool on; /* Whether the feature is on by default. */
} features[OPT_FEATURES] = {
    [OPT_FEATURE_ACK_FC_V2] = {"js_ack_fc_v2", false},
    [OPT_FEATURE_API_REPLY_V2] = {"js_api_reply_v2", false},
    [OPT_FEATURE_RAFT_DELETE_RANGE] = {"js_raft_delete_range", true},
    [OPT_FEATURE_SNAPSHOT_SOURCES] = {"js_snapshot_sources", false},
};

const char *options_feature_name(enum opt_feature f)
{
    return features[f].name;
}

bool options_feature(const struct options *o, enum opt_feature f)
{
    for (size_t i = 0; i < o->flag_count; i++) {
        if (slice_eq_str(o->flags[i].name, features[f].name))
            return o->flags[i].on;
    }
    return features[f].on;
}

bool opt_read_features(struct opt_reader *r, void *, const struct cfg_entry *e)
{
    const struct cfg_value *v = e->value;
    struct options *o = r->o;
    if (v->type != CFG_MAP) {
        opt_error(r, v, "error parsing feature flags: unsupported type %s", cfg_type_name(v->type));
        return true;
    }
    o->flag_count = 0;
    o->flags = arena_array(r->arena, v->map->count + 1, sizeof *o->flags);
    for (const struct cfg_entry *m = v->map->first; o->flags != NULL && m != NULL; m = m->next) {
        struct opt_flag flag = {.name = arena_copy(r->arena, m->key)};
        if (m->value->type != CFG_BOOL) {
            opt_error(r, m->value, "error parsing feature flag %s: expected bool, got %s",
                      opt_quote(r, m->key), cfg_type_name(m->value->type));
            return true;
        }
        flag.on = m->value->boolean;
        size_t at = o->flag_count++; /* kept sorted by name */
        for (; at > 0 && slice_cmp(o->flags[at - 1].name, flag.name) > 0; at--)
            o->flags[at] = o->flags[at - 1];
        o->flags[at] = flag;
    }
    return true;
}

static bool is_known(slice name, bool *on)
{
    for (int f = 0; f < OPT_FEATURES; f++) {
        if (slice_eq_str(name, features[f].name)) {
            *on = features[f].on;
            return true;
        }
    }
    return false;
}

slice options_features_text(const struct options *o, bool known, struct arena *arena)
{
    slice text = SLICE_EMPTY;
    for (size_t i = 0; i < o->flag_count; i++) {
        const struct opt_flag *f = &o->flags[i];
        bool on = false;
        if (is_known(f->name, &on) != known)
            continue;
        const char *word = on ? (f->on ? "enabled" : "opt-out") : (f->on ? "opt-in" : "disabled");
        text = arena_printf(arena, "%.*s%s%.*s%s%s%s", OPT_S(text), text.len > 0 ? ", " : "", OPT_S(f->name),
                            known ? " (" : "", known ? word : "", known ? ")" : "");
    }
    return text;
}

void options_put_labels(const struct options *o, struct codec_json_writer *w)
{
    if (o->tags.count > 0) {
        codec_json_key(w, SLICE_LIT("tags"));
        codec_json_array(w);
        for (size_t i = 0; i < o->tags.count; i++)
            codec_json_string(w, o->tags.items[i]);
        codec_json_array_end(w);
    }
    if (o->metadata.count > 0) {
        codec_json_key(w, SLICE_LIT("metadata"));
        codec_json_object(w);
        for (size_t i = 0; i < o->metadata.count; i++) {
            codec_json_key(w, o->metadata.items[i].key);
            codec_json_string(w, o->metadata.items[i].value);
        }
        codec_json_object_end(w);
    }
    codec_json_key(w, SLICE_LIT("feature_flags"));
    codec_json_object(w);
    for (enum opt_feature f = 0; f < OPT_FEATURES; f++) /* The enum is in the order of the names. */
        codec_json_put_bool(w, options_feature_name(f), options_feature(o, f));
    codec_json_object_end(w);
}
