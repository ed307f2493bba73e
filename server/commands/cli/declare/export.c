/* midge export: prints an account's streams, buckets and consumers with the fields that are not defaults. */
#include "jetstream/config/document.h"
#include "jetstream/config/tier_settings.h"
#include "server/commands/cli/commands.h"
#include "server/commands/cli/declare/copies.h"
#include "server/commands/cli/declare/declare_private.h"
#include "server/commands/cli/json.h"

#include <stdlib.h>

const struct flag export_flags[] = {FLAG_JSON, FLAGS_END};

static bool declared_fields_give_config(const struct item *item, const struct config_kind *kind,
                                        slice declared, slice config)
{
    struct arena *outer = cli_scope_begin();
    bool same = config_compare(kind, item_new_config(item, declared), config).count == 0;
    cli_scope_end(outer);
    return same;
}

/* Removes the fields that are unknown, that the server sets by itself, or that describe a temporary state,
 * such as a pause or a recovery. */
static slice without_state(const struct item *item, const struct config_kind *kind, slice config)
{
    for (struct json_walk w = json_walk_of(config); json_next(&w);) {
        bool unknown = config_field(config_table(kind), w.key) == NULL;
        if (unknown && !config_value_is_unset(w.value))
            cli_note("%.*s: the field %.*s is unknown, and was left out", CLI_S(item_title(item)),
                     CLI_S(w.key));
        if (unknown || slice_eq_str(w.key, "pause_until") || slice_eq_str(w.value, "null"))
            config = json_set_key(config, w.key, SLICE_EMPTY);
    }
    /* mirror_direct matters only for an external mirror. A local mirror takes it from its origin. */
    if (json_get(config, "mirror.external").len == 0)
        config = json_set(config, "mirror_direct", SLICE_EMPTY);
    return json_set(config, "metadata." TIER_RECOVER_KEY, SLICE_EMPTY);
}

/* Returns the item's block with only the fields that differ from the defaults. Some defaults depend on other
 * fields, so the omission of each field is tested. */
static slice block_of(const struct item *item, const struct config_kind *kind, slice config)
{
    struct js_failure unused;
    config = without_state(item, kind, config);
    slice settled = config_with_defaults(kind, config, &unused), block = SLICE_LIT("{}");
    slice all = json_set(json_set(settled.len > 0 ? settled : config, "name", SLICE_EMPTY), "durable_name",
                         SLICE_EMPTY);
    slice defaults = config_with_defaults(kind, item_new_config(item, SLICE_EMPTY), &unused),
          declared = SLICE_LIT("{}");
    if (!kind->is_consumer && json_get(all, "subjects").len == 0)
        all = json_set(all, "subjects", SLICE_LIT("[]"));
    for (struct json_walk w = json_walk_of(all); json_next(&w);) {
        if (!slice_eq(w.value, json_get_key(defaults, w.key)))
            declared = json_set_key(declared, w.key, w.value);
    }
    if (!declared_fields_give_config(item, kind, declared, config))
        declared = all;
    for (struct json_walk w = json_walk_of(declared); json_next(&w);) {
        slice fewer = json_set_key(declared, w.key, SLICE_EMPTY);
        declared = declared_fields_give_config(item, kind, fewer, config) ? fewer : declared;
    }
    declared = copies_disable_default_transforms(item->stream, declared);
    for (struct json_walk w = json_walk_of(config_readable(config_table(kind), declared)); json_next(&w);)
        block = json_set_key(block, item_key_of(item->kind, w.key), w.value);
    return block;
}

struct listed {
    slice name, config;
};

static int by_name(const void *a, const void *b)
{
    return slice_cmp(((const struct listed *)a)->name, ((const struct listed *)b)->name);
}

/* Returns the configurations of these infos, sorted by one of their fields, and then a zeroed element. */
static const struct listed *sorted(slice infos, const char *field)
{
    struct listed *all = cli_alloc((json_item_count(infos) + 1) * sizeof *all);
    size_t count = 0;
    for (struct json_walk w = json_walk_of(infos); json_next(&w);) {
        slice config = json_get(w.value, "config");
        if (json_get_text(config, field).len > 0)
            all[count++] = (struct listed){json_get_text(config, field), config};
    }
    qsort(all, count, sizeof *all, by_name);
    return all;
}

/* Appends a member to the members of an object. The buffer is on the heap, so that it outlives scopes. */
static void append(struct codec_out *members, const char *key, slice value)
{
    codec_out_put(members,
                  cli_format("%s%.*s:", members->len > 0 ? "," : "", CLI_S(json_of_text(slice_str(key)))));
    codec_out_put(members, value);
}

/* Returns the JSON object of the buffered members, or an empty slice if there are none, and resets the
 * buffer. */
static slice take_object(struct codec_out *members)
{
    slice object = members->len > 0 ? cli_format("{%.*s}", CLI_S(codec_out_slice(members))) : SLICE_EMPTY;
    free(members->ptr);
    *members = MUST_OUT;
    return object;
}

static struct codec_out blocks[ITEM_CONSUMER + 1];

static bool is_exported(const struct listed *consumer)
{
    return !json_get_bool(consumer->config, "direct") && !json_get_bool(consumer->config, "sourcing");
}

static slice omit_limit_with_warning(const struct item *s, slice config, const char *limit, slice why)
{
    cli_note("warning: %.*s: %s was left out, because %.*s", CLI_S(item_title(s)), limit, CLI_S(why));
    return json_set(config, limit, SLICE_EMPTY);
}

/* An update can set limits that the stream's consumers do not meet. Applying the export with those limits
 * would refuse or change the consumers, so the limits are left out. */
static slice omit_limits_that_consumers_exceed(const struct item *s, slice config,
                                               const struct listed *consumers)
{
    static const char *const inherited[] = {"max_ack_pending", "inactive_threshold"};
    int64_t count = 0;
    for (const struct listed *c = consumers; c->name.len > 0; c++) {
        if (!is_exported(c))
            continue;
        count++;
        for (size_t i = 0; i < countof(inherited); i++) {
            const char *limit = cli_str(cli_format("consumer_limits.%s", inherited[i]));
            const int64_t most = json_get_int(config, limit), own = json_get_int(c->config, inherited[i]);
            if (most > 0 && (own == 0 || own > most))
                config = omit_limit_with_warning(
                    s, config, limit, cli_format("consumer %.*s does not meet it", CLI_S(c->name)));
        }
    }
    const int64_t most = json_get_int(config, "max_consumers");
    return most > 0 && count > most
               ? omit_limit_with_warning(s, config, "max_consumers", SLICE_LIT("it has more consumers"))
               : config;
}

/* An update can raise the origin's max_msg_size above that of its mirror or source. A server refuses to
 * create such a mirror or source, so the export leaves the limit out. */
static slice omit_too_small_max_msg_size(const struct item *s, slice config, const struct json_index *sizes)
{
    const slice mirror = json_get(config, "mirror");
    const int64_t own = json_get_int(config, "max_msg_size");
    for (struct json_walk w =
             json_walk_of(mirror.len > 0 ? json_push(SLICE_EMPTY, mirror) : json_get(config, "sources"));
         own > 0 && json_next(&w);) {
        const slice origin = json_get_text(w.value, "name");
        if (json_get(w.value, "external").len == 0 && json_get_int(json_index_get(sizes, origin), "") > own)
            return omit_limit_with_warning(
                s, config, "max_msg_size",
                cli_format("its origin %.*s takes larger messages", CLI_S(origin)));
    }
    return config;
}

/* Exports a stream and its consumers. `sizes` has each stream's max_msg_size, to look up its origins'. */
static void export_stream(const struct listed *stream, const struct json_index *sizes)
{
    const char *name = cli_str(stream->name);
    const struct item s = item_of_stream(name);
    const struct listed *consumers = sorted(item_infos(name), "durable_name");
    const slice config = omit_limits_that_consumers_exceed(
        &s, omit_too_small_max_msg_size(&s, stream->config, sizes), consumers);
    for (const struct listed *c = consumers; c->name.len > 0; c++) {
        if (!is_exported(c))
            continue;
        struct arena *outer = cli_scope_begin();
        const struct item consumer = {.kind = ITEM_CONSUMER, .name = cli_str(c->name), .stream = name};
        append(&blocks[ITEM_CONSUMER], consumer.name,
               block_of(&consumer, &(struct config_kind){.is_consumer = true, .stream = config}, c->config));
        cli_scope_end(outer);
    }
    append(&blocks[s.kind], s.name,
           json_set(block_of(&s, &(struct config_kind){.is_consumer = false}, config),
                    item_blocks[ITEM_CONSUMER], take_object(&blocks[ITEM_CONSUMER])));
}

void run_export(void)
{
    slice all = SLICE_LIT("{}");
    for (size_t kind = 0; kind <= ITEM_CONSUMER; kind++)
        blocks[kind] = MUST_OUT;
    const struct listed *streams = sorted(item_infos(NULL), "name");
    struct json_list listed_sizes = json_list_new();
    for (const struct listed *s = streams; s->name.len > 0; s++)
        json_list_put(&listed_sizes, s->name, json_of_int(json_get_int(s->config, "max_msg_size")));
    const struct json_index sizes = json_index_of(json_list_end_object(&listed_sizes));
    for (const struct listed *s = streams; s->name.len > 0; s++) {
        struct arena *outer = cli_scope_begin();
        if (!slice_starts(s->name, SLICE_LIT("$MQTT_")))
            export_stream(s, &sizes);
        cli_scope_end(outer);
    }
    for (size_t kind = 0; kind < ITEM_CONSUMER; kind++)
        all = json_set(all, item_blocks[kind], take_object(&blocks[kind]));
    if (flag_on("json"))
        json_print(all);
    else
        declared_print(all);
}
