#include "server/commands/cli/declare/copies.h"

#include "server/commands/cli/api.h"
#include "server/commands/cli/arguments.h"
#include "server/commands/cli/bucket.h"
#include "server/commands/cli/declare/subjects.h"
#include "server/commands/cli/json.h"

#include <midge/subject.h>

/* ---- naming and asking origins ---- */

slice copies_origin_argument_to_json(slice text)
{
    if (json_is_object(text))
        return text;
    const slice origin = json_set(SLICE_LIT("{}"), "name", json_of_text(cli_split(&text, '@')));
    if (text.len == 0)
        return origin;
    return json_set(origin, "external.api", json_of_text(cli_format("$JS.%.*s.API", CLI_S(text))));
}

static slice parse_origin_flag(const char *text, const char *prefix)
{
    const bool is_whole = text[0] == '{' || slice_starts(slice_str(text), slice_str(prefix));
    return copies_origin_argument_to_json(cli_format("%s%s", is_whole ? "" : prefix, text));
}

slice copies_apply_mirror_and_source_flags(slice config, const char *prefix)
{
    slice sources = SLICE_EMPTY;
    const char *text;
    for (size_t i = 0; (text = flag_text_at("source", i)) != nullptr; i++)
        sources = json_push(sources, parse_origin_flag(text, prefix));
    if (sources.len > 0)
        config = json_set(config, "sources", sources);
    if (!flag_given("mirror"))
        return config;
    text = flag_text("mirror");
    return json_set(config, "mirror", text[0] == '\0' ? SLICE_EMPTY : parse_origin_flag(text, prefix));
}

slice copies_request_origin_api(slice source, const char *verb, slice body)
{
    const slice api = json_get_text(source, "external.api"),
                suffix = cli_format("%s.%.*s", verb, CLI_S(json_get_text(source, "name")));
    const slice subject =
        api.len > 0 ? cli_format("%.*s.%.*s", CLI_S(api), CLI_S(suffix)) : api_subject(suffix);
    return codec_subject_is_destination(subject) ? api_optional(subject, body) : SLICE_EMPTY;
}

slice copies_request_origin_config(slice source)
{
    return json_get(copies_request_origin_api(source, "STREAM.INFO", SLICE_EMPTY), "config");
}

/* ---- transforms ---- */

struct bucket {
    enum bucket_kind kind;
    const char *name; /* nullptr if the stream does not belong to a bucket */
};

static struct bucket bucket_of(slice stream)
{
    const enum bucket_kind kind = slice_starts(stream, SLICE_LIT(KV_PREFIX)) ? BUCKET_KV : BUCKET_OBJECTS;
    const slice prefix = slice_str(bucket_stream(kind, ""));
    const char *name = slice_starts(stream, prefix) ? cli_str(slice_from(stream, prefix.len)) : "";
    return (struct bucket){kind, bucket_name_is_valid(name) ? name : nullptr};
}

/* Returns the origin's bucket name, or nullptr unless the origin is a bucket of the same kind as `own`. */
static const char *origin_bucket_name(struct bucket own, slice source)
{
    const struct bucket origin = bucket_of(json_get_text(source, "name"));
    return own.name != nullptr && origin.kind == own.kind ? origin.name : nullptr;
}

static bool has_transforms(slice source)
{
    return json_item_count(json_get(source, "subject_transforms")) > 0;
}

/* Returns transforms that replace the second token of the source's subjects by this bucket's name. A source
 * without a filter selects all subjects of the bucket `from`, which may be "*". */
static slice make_bucket_transforms(struct bucket own, slice source, const char *from)
{
    const char *root = own.kind == BUCKET_KV ? "$KV" : "$O";
    slice filter = json_get_text(source, "filter_subject");
    if (filter.len == 0 || slice_eq_str(filter, ">") || slice_eq(filter, cli_format("%s.>", root)))
        filter = cli_format("%s.%s.>", root, from);
    struct codec_out to = cli_buffer();
    codec_out_put(&to, cli_format("%s.%s", root, own.name));
    int wildcards = 0, place = 0;
    for (slice rest = filter; rest.len > 0; place++) {
        const slice token = cli_split(&rest, '.');
        const bool is_wildcard = slice_eq_str(token, "*");
        wildcards += is_wildcard;
        if (place >= 2)
            codec_out_put(&to, is_wildcard ? cli_format(".{{wildcard(%d)}}", wildcards)
                                           : cli_format(".%.*s", CLI_S(token)));
    }
    return cli_format("[{\"src\":%.*s,\"dest\":%.*s}]", CLI_S(json_of_text(filter)),
                      CLI_S(json_of_text(codec_out_slice(&to))));
}

static bool is_same_origin(slice a, slice b)
{
    return slice_eq(json_get_text(a, "name"), json_get_text(b, "name")) &&
           slice_eq(json_get_text(a, "external.api"), json_get_text(b, "external.api"));
}

static slice get_first_transform_src(slice transforms)
{
    struct json_walk w = json_walk_of(transforms);
    return json_next(&w) ? json_get_text(w.value, "src") : SLICE_EMPTY;
}

bool copies_is_untransformed_bucket_mirror(slice config)
{
    const struct bucket own = bucket_of(json_get_text(config, "name"));
    const char *origin = origin_bucket_name(own, json_get(config, "mirror"));
    return origin != nullptr && strcmp(origin, own.name) != 0 && !has_transforms(json_get(config, "mirror"));
}

/* Returns `source` with a transform from the origin bucket's subjects to those of the bucket `own`, if it
 * needs one. `present` lists the bucket's current sources. */
static slice add_bucket_transform(struct bucket own, slice source, bool is_mirror, slice present,
                                  copies_lookup lookup)
{
    const char *origin = origin_bucket_name(own, source);
    if (origin == nullptr || json_get(source, "subject_transforms").len > 0)
        return source;
    const slice any = get_first_transform_src(make_bucket_transforms(own, source, "*"));
    bool takes_any = false;
    for (struct json_walk w = json_walk_of(present); json_next(&w);) {
        if (!is_same_origin(source, w.value))
            continue;
        if (!has_transforms(w.value) &&
            slice_eq(json_get_text(source, "filter_subject"), json_get_text(w.value, "filter_subject")))
            return source;
        takes_any =
            takes_any || slice_eq(get_first_transform_src(json_get(w.value, "subject_transforms")), any);
    }
    takes_any = takes_any || copies_is_untransformed_bucket_mirror(lookup(source));
    if (!takes_any && (strcmp(origin, own.name) == 0 || (is_mirror && own.kind == BUCKET_KV)))
        return source;
    return json_set(json_set(source, "filter_subject", SLICE_EMPTY), "subject_transforms",
                    make_bucket_transforms(own, source, takes_any ? "*" : origin));
}

slice copies_add_bucket_transforms(const char *stream, slice before, slice config, copies_lookup lookup)
{
    const struct bucket own = bucket_of(slice_str(stream));
    const slice mirror = json_get(config, "mirror"), old_mirror = json_get(before, "mirror");
    struct json_list all = json_list_new();
    /* An existing mirror cannot change. But if its `filter_subject` was turned into a transform at its
     * creation, the same is done here, so that `config` compares equal to the stored configuration. */
    if (json_item_count(mirror) > 0 && (old_mirror.len == 0 || json_get(mirror, "filter_subject").len > 0))
        config = json_set(
            config, "mirror",
            add_bucket_transform(own, mirror, true, cli_format("[%.*s]", CLI_S(old_mirror)), lookup));
    for (struct json_walk w = json_walk_of(json_get(config, "sources")); json_next(&w);)
        json_list_add(&all, add_bucket_transform(own, w.value, false, json_get(before, "sources"), lookup));
    return all.count > 0 ? json_set(config, "sources", json_list_end(&all)) : config;
}

static slice disable_default_bucket_transform(struct bucket own, slice source)
{
    return origin_bucket_name(own, source) == nullptr || has_transforms(source)
               ? source
               : json_set(source, "subject_transforms", SLICE_LIT("[]"));
}

slice copies_disable_default_transforms(const char *stream, slice config)
{
    const struct bucket own = bucket_of(slice_str(stream));
    struct json_list all = json_list_new();
    config = json_set(config, "mirror", disable_default_bucket_transform(own, json_get(config, "mirror")));
    for (struct json_walk w = json_walk_of(json_get(config, "sources")); json_next(&w);)
        json_list_add(&all, disable_default_bucket_transform(own, w.value));
    return all.count > 0 ? json_set(config, "sources", json_list_end(&all)) : config;
}

/* ---- promotion ---- */

slice copies_add_subjects_if_mirror_ends(slice before, slice after)
{
    const struct bucket own = bucket_of(json_get_text(before, "name"));
    if (origin_bucket_name(own, json_get(before, "mirror")) == nullptr || json_get(after, "mirror").len > 0 ||
        json_item_count(json_get(after, "subjects")) > 0)
        return after;
    return json_set(after, "subjects", json_get(bucket_config(own.kind, own.name), "subjects"));
}

bool copies_must_republish_former_mirror(slice before, slice after)
{
    const struct bucket own = bucket_of(json_get_text(before, "name"));
    return copies_is_untransformed_bucket_mirror(before) && json_get(after, "mirror").len == 0 &&
           !json_get_bool(after, "sealed") &&
           json_item_count(subjects_outside(json_get(bucket_config(own.kind, own.name), "subjects"),
                                            json_get(after, "subjects"))) == 0;
}
