/* What the kinds of items are called, and what a new one starts with. */
#include "base/array.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/bucket.h"
#include "server/commands/cli/declare/declare_private.h"
#include "server/commands/cli/json.h"

const char *const item_blocks[] = {"streams", "buckets", "object_stores", "consumers"};

slice item_title(const struct item *item)
{
    static const char *const nouns[] = {"stream", "bucket", "object store"};
    return item->kind == ITEM_CONSUMER ? cli_format("consumer %s > %s", item->stream, item->name)
                                       : cli_format("%s %s", nouns[item->kind], item->name);
}

struct item item_of_stream(const char *name)
{
    const char *bucket = strchr(name, '_');
    bool is_kv = slice_starts(slice_str(name), SLICE_LIT(KV_PREFIX));
    if ((is_kv || slice_starts(slice_str(name), SLICE_LIT(OBJECT_PREFIX))) &&
        bucket_name_is_valid(bucket + 1))
        return (struct item){.kind = is_kv ? ITEM_BUCKET : ITEM_OBJECTS, .name = bucket + 1, .stream = name};
    return (struct item){.kind = ITEM_STREAM, .name = name, .stream = name};
}

/* Blocks are merged field by field. An empty block removes the field, unless that is the metadata. */
slice item_merge(slice config, slice declared)
{
    if (json_get(declared, "filter_subject").len + json_get(declared, "filter_subjects").len > 0)
        config = json_set(json_set(config, "filter_subject", SLICE_EMPTY), "filter_subjects", SLICE_EMPTY);
    for (struct json_walk w = json_walk_of(declared); json_next(&w);) {
        slice value = w.value;
        if (slice_eq_str(w.key, "metadata")) {
            value = json_merge(json_get(config, "metadata"), w.value);
        } else if (value.ptr[0] == '{') {
            value =
                json_item_count(value) == 0 ? SLICE_EMPTY : item_merge(json_get_key(config, w.key), value);
        }
        config = json_set_key(config, w.key, value);
    }
    return config;
}

slice item_new_config(const struct item *item, slice declared)
{
    slice name = json_of_text(slice_str(item->name));
    if (item->kind == ITEM_CONSUMER)
        return item_merge(cli_format("{\"name\":%.*s,\"durable_name\":%.*s,\"ack_policy\":\"explicit\"}",
                                     CLI_S(name), CLI_S(name)),
                          declared);
    if (item->kind == ITEM_STREAM)
        return item_merge(json_set(SLICE_LIT("{}"), "name", name), declared);
    slice config = bucket_config(item->kind == ITEM_BUCKET ? BUCKET_KV : BUCKET_OBJECTS, item->name);
    if (json_item_count(json_get(declared, "mirror")) > 0)
        config = json_set(config, "subjects", SLICE_EMPTY);
    return item_merge(config, declared);
}

/* A stream without subjects would take its name as one. The placeholder lies among the user's inboxes,
 * because a server may demand that the user can subscribe to a stream's subjects. */
#define PLACEHOLDER ".midge-prepared."

slice item_placeholder(const struct item *item)
{
    return cli_format("%s" PLACEHOLDER "%s", connection_inbox_prefix(), item->stream);
}

slice item_present_config(const struct item *item)
{
    slice config = json_get(item->info, "config"), subjects = json_get(config, "subjects"),
          tail = cli_format(PLACEHOLDER "%s", item->stream);
    struct json_walk w = json_walk_of(subjects);
    slice only = json_item_count(subjects) == 1 && json_next(&w) ? json_get_text(w.value, "") : SLICE_EMPTY;
    return only.len > tail.len && slice_eq(slice_from(only, only.len - tail.len), tail)
               ? json_set(config, "subjects", json_get(item_new_config(item, SLICE_EMPTY), "subjects"))
               : config;
}

/* Alternative keys of the file, which are named after the commands' options. */
static const struct {
    const char *key, *field;
    unsigned kinds;
} aliases[] = {
    {"replicas", "num_replicas", ~0U},
    {"history", "max_msgs_per_subject", 1U << ITEM_BUCKET},
    {"max_value_size", "max_msg_size", 1U << ITEM_BUCKET},
    {"ttl", "max_age", 1U << ITEM_BUCKET | 1U << ITEM_OBJECTS},
    {"max_bucket_size", "max_bytes", 1U << ITEM_BUCKET | 1U << ITEM_OBJECTS},
};

slice item_field_of(enum item_kind kind, slice key)
{
    for (size_t i = 0; i < countof(aliases); i++) {
        if ((aliases[i].kinds >> kind & 1) != 0 && slice_eq_str(key, aliases[i].key))
            return slice_str(aliases[i].field);
    }
    return key;
}

slice item_key_of(enum item_kind kind, slice field)
{
    for (size_t i = 0; i < countof(aliases); i++) {
        if ((aliases[i].kinds >> kind & 1) != 0 && slice_eq_str(field, aliases[i].field))
            return slice_str(aliases[i].key);
    }
    return field;
}

slice item_infos(const char *stream)
{
    if (stream == NULL)
        return api_whole_list(SLICE_LIT("streams"), SLICE_LIT("STREAM.LIST"), "streams");
    return api_whole_list(cli_format("consumers of %s", stream), cli_format("CONSUMER.LIST.%s", stream),
                          "consumers");
}
