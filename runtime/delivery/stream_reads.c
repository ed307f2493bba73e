#include "delivery/stream_reads.h"

#include <midge/subject.h>
#include <stdlib.h>

#define KEY "hardening.check_reads: "

/* ---- the request ---- */

/* One struct serves all nested objects of a mirror or source: `external` has `api`, a transform has `src`,
 * and `consumer` has `deliver_subject`. */
struct part {
    slice api, src, deliver_subject;
};
#define TEXT(type, member) CODEC_JSON_FIELD(type, member, #member, CODEC_JSON_T_STRING, 0)
static const struct codec_json_field part_rows[] = {TEXT(struct part, api), TEXT(struct part, src),
                                                    TEXT(struct part, deliver_subject)};
static const struct codec_json_table part_table = CODEC_JSON_TABLE("part", struct part, part_rows);

struct copied {
    slice name, filter_subject;
    struct codec_json_array subject_transforms;
    struct part external, consumer;
    bool has_external, has_consumer;
};
static const struct codec_json_field copied_rows[] = {
    TEXT(struct copied, name),
    TEXT(struct copied, filter_subject),
    CODEC_JSON_FIELD_OBJECTS(struct copied, subject_transforms, "subject_transforms", 0, &part_table),
    CODEC_JSON_FIELD_OBJECT(struct copied, external, has_external, "external", 0, &part_table),
    CODEC_JSON_FIELD_OBJECT(struct copied, consumer, has_consumer, "consumer", 0, &part_table),
};
static const struct codec_json_table copied_table = CODEC_JSON_TABLE("origin", struct copied, copied_rows);

struct reader {
    slice name;
    struct codec_json_strings subjects;
    struct copied mirror;
    bool has_mirror;
    struct codec_json_array sources;
};
static const struct codec_json_field reader_rows[] = {
    TEXT(struct reader, name),
    CODEC_JSON_FIELD(struct reader, subjects, "subjects", CODEC_JSON_T_STRINGS, 0),
    CODEC_JSON_FIELD_OBJECT(struct reader, mirror, has_mirror, "mirror", 0, &copied_table),
    CODEC_JSON_FIELD_OBJECTS(struct reader, sources, "sources", 0, &copied_table),
};
static const struct codec_json_table reader_table = CODEC_JSON_TABLE("stream", struct reader, reader_rows);

/* ---- subjects ---- */

/* Returns whether the subject lies in the space that the stream's name gives it, as $KV.b.> for KV_b. */
static bool is_own_subject(slice stream, slice subject)
{
    static const char *const spaces[][2] = {{"KV_", "$KV."}, {"OBJ_", "$O."}};
    for (size_t i = 0; i < sizeof spaces / sizeof spaces[0]; i++) {
        slice bucket = slice_from(stream, strlen(spaces[i][0]));
        slice rest = slice_from(subject, strlen(spaces[i][1])), token;
        if (slice_starts(stream, slice_str(spaces[i][0])) && slice_starts(subject, slice_str(spaces[i][1])))
            return codec_subject_token(&rest, &token) && slice_eq(token, bucket) &&
                   !codec_subject_has_wildcard(token);
    }
    return slice_starts(stream, SLICE_LIT("$MQTT_")) && slice_starts(subject, SLICE_LIT("$MQTT."));
}

static bool may_subscribe_to_all(const struct permissions *p, slice pattern)
{
    return permissions_subscribe(p, pattern, SLICE_EMPTY) &&
           !permissions_needs_filter(p, pattern, SLICE_EMPTY);
}

static bool may_capture(struct targets_check *c, slice stream, slice subject)
{
    return is_own_subject(stream, subject) ||
           (codec_subject_is_valid(subject) && may_subscribe_to_all(c->permissions, subject)) ||
           targets_refuse(c, "stream subject", subject, KEY "the user may not subscribe to all of it");
}

/* ---- origins ---- */

/* Returns whether the user may publish to all of API.CALL.STREAM, followed by `rest` and the filter. */
static bool may_call(const struct permissions *p, const struct copied *o, const char *call, const char *rest,
                     slice filter)
{
    struct codec_out pattern = {.grow = delivery_text_grow};
    slice api = o->external.api.len > 0 ? o->external.api : SLICE_LIT("$JS.API");
    codec_out_put(&pattern, slice_first(api, api.len - (api.ptr[api.len - 1] == '.')));
    codec_out_put(&pattern, slice_str(call));
    codec_out_put(&pattern, o->name);
    codec_out_put(&pattern, slice_str(rest));
    codec_out_put(&pattern, filter);
    bool allowed = codec_out_ok(&pattern) && codec_subject_is_valid(codec_out_slice(&pattern)) &&
                   permissions_publish_all(p, codec_out_slice(&pattern));
    free(pattern.ptr);
    return allowed;
}

/* Returns whether the user may itself read the origin's messages that match the filter. Two of the API calls
 * have their filter in the subject, so permissions can narrow them. */
static bool may_read(const struct permissions *p, const struct copied *o, slice filter)
{
    filter = filter.len > 0 ? filter : SLICE_LIT(">");
    const bool may_get = may_call(p, o, ".STREAM.MSG.GET.", "", SLICE_EMPTY) ||
                         may_call(p, o, ".DIRECT.GET.", "", SLICE_EMPTY) ||
                         may_call(p, o, ".DIRECT.GET.", ".", filter);
    /* A mirror or source creates a consumer at its origin, which can drain a work queue. With grants, the
     * right to get messages is therefore not enough. */
    return (may_get && !permissions_have_grants(p)) || may_call(p, o, ".CONSUMER.CREATE.", "", SLICE_EMPTY) ||
           may_call(p, o, ".CONSUMER.CREATE.", ".*", SLICE_EMPTY) ||
           may_call(p, o, ".CONSUMER.DURABLE.CREATE.", ".*", SLICE_EMPTY) ||
           may_call(p, o, ".CONSUMER.CREATE.", ".*.", filter);
}

/* Returns whether the user may configure this mirror or source. If it uses an existing consumer, it gets
 * everything on that deliver subject, so its own filters do not count. */
static bool may_use_origin(struct targets_check *c, const struct copied *o)
{
    const struct part *transforms = o->subject_transforms.items;
    const size_t count = o->has_consumer ? 0 : o->subject_transforms.count;
    bool allowed =
        count > 0 || may_read(c->permissions, o, o->has_consumer ? SLICE_EMPTY : o->filter_subject);
    for (size_t i = 0; allowed && i < count; i++)
        allowed = may_read(c->permissions, o, transforms[i].src);
    if (!allowed)
        return targets_refuse(c, "origin", o->name, KEY "the user may not read all that is copied from it");
    return o->consumer.deliver_subject.len == 0 || may_capture(c, SLICE_EMPTY, o->consumer.deliver_subject);
}

/* A mirror replies to direct gets in its origin's name, so a user who purges the mirror changes what others
 * read. */
static bool may_mirror(struct targets_check *c, const struct copied *o)
{
    return may_use_origin(c, o) &&
           (!permissions_have_grants(c->permissions) ||
            may_call(c->permissions, o, ".STREAM.UPDATE.", "", SLICE_EMPTY) ||
            targets_refuse(c, "mirror of", o->name,
                           "with grants, only a user who manages a stream may mirror it"));
}

static bool may_configure(struct targets_check *c, const struct reader *r)
{
    bool has_default_subject = r->subjects.count == 0 && !r->has_mirror && r->sources.count == 0;
    bool allowed = (!has_default_subject || may_capture(c, r->name, r->name)) &&
                   (!r->has_mirror || may_mirror(c, &r->mirror));
    for (size_t i = 0; allowed && i < r->subjects.count; i++)
        allowed = may_capture(c, r->name, r->subjects.items[i]);
    for (size_t i = 0; allowed && i < r->sources.count; i++)
        allowed = may_use_origin(c, (const struct copied *)r->sources.items + i);
    return allowed;
}

bool stream_reads_allowed(struct targets_check *c, const struct message *m)
{
    struct reader r = {.has_mirror = false};
    void *memory;
    if (targets_is_call(m->subject, ".STREAM.RESTORE."))
        return (may_subscribe_to_all(c->permissions, SLICE_LIT(">")) &&
                may_read(c->permissions, &(struct copied){.name = SLICE_LIT("*")}, SLICE_EMPTY)) ||
               targets_refuse(c, "request", m->subject, KEY "a backup can name any subject and origin");
    if (!targets_is_call(m->subject, ".STREAM.CREATE.") && !targets_is_call(m->subject, ".STREAM.UPDATE."))
        return true;
    bool allowed = targets_read_request(c, m, &reader_table, &r, &memory) && may_configure(c, &r);
    free(memory);
    return allowed;
}
