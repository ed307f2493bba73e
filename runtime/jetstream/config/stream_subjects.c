/* Validates a stream's subjects, subject transform and republishing (docs/spec/jetstream-api.md 7.2, rows
 * 33 to 46). */
#include "base/array.h"
#include "jetstream/config/check_private.h"
#include "interest/transform.h"
#include "jetstream/config/overlap.h"
#include <midge/quote.h>
#include <midge/subject.h>

static slice all(void)
{
    return SLICE_LIT(">");
}

/* -------------------------------------------------------------------------------------- subjects */

/* Refuses subjects that overlap the JetStream or system API. Only a stream with no_ack may capture those,
 * because its acks would be taken for replies. */
static bool check_system_subjects(struct stream_check *k, slice s)
{
    static const char *const ours[] = {"$JS.>", "$JSC.>", "$NRG.>"};
    for (size_t i = 0; i < countof(ours); i++) {
        if (codec_subject_collide(s, slice_str(ours[i])) &&
            !codec_subject_subset(s, SLICE_LIT("$JS.EVENT.>")))
            return refuse(k, "subjects that overlap with jetstream api require no-ack to be true");
    }
    if (codec_subject_collide(s, SLICE_LIT("$SYS.>")) &&
        !codec_subject_subset(s, SLICE_LIT("$SYS.ACCOUNT.>")))
        return refuse(k, "subjects that overlap with system api require no-ack to be true");
    return true;
}

static bool check_subject(struct stream_check *k, slice s)
{
    if (!codec_subject_is_valid(s))
        return refuse(k, "invalid subject");
    if (slice_eq(s, all()) && !k->c.no_ack)
        return refuse(k, "capturing all subjects requires no-ack to be true");
    if (slice_eq(s, all()) && k->c.num_replicas != 1)
        return refuse(k, "capturing all subjects requires replicas of 1");
    return k->c.no_ack || check_system_subjects(k, s);
}

static bool refuse_overlap(struct stream_check *k, const slice *subject)
{
    const slice *other = k->c.subjects.items;
    char text[JS_FAILURE_TEXT];
    struct codec_out out = codec_out_on(text, sizeof(text));
    while (other == subject || !codec_subject_collide(*subject, *other))
        other++;
    codec_out_put(&out, SLICE_LIT("subject "));
    codec_quote(&out, slice_first(*subject, 128));
    codec_out_put(&out, SLICE_LIT(" overlaps with "));
    codec_quote(&out, slice_first(*other, 128));
    return js_fail_text(k->failure, JS_ERR_STREAM_INVALID_CONFIG, "%.*s", (int)out.len, text);
}

static bool check_list(struct stream_check *k)
{
    const struct codec_json_strings *list = &k->c.subjects;
    size_t clash = 0;
    enum overlap found = overlap_find(list->items, list->count, codec_subject_collide, &k->work, &clash);
    if (found == OVERLAP_TOO_MUCH)
        return refuse(k, "too many subjects to compare" JS_WORK_TEXT);
    for (size_t i = 0; i < list->count; i++) {
        if (!check_subject(k, list->items[i]))
            return false;
        if (found == OVERLAP_FOUND && i == clash)
            return refuse_overlap(k, &list->items[i]);
    }
    return true;
}

bool check_subjects(struct stream_check *k)
{
    struct stream_config *c = &k->c;
    if (c->subjects.count > 0)
        return c->has_mirror ? js_fail(k->failure, JS_ERR_MIRROR_WITH_SUBJECTS) : check_list(k);
    if (!c->has_mirror && c->sources.count == 0)
        c->subjects = (struct codec_json_strings){&c->name, 1};
    return true;
}

/* -------------------------------------------------------------------------- transform, republish */

bool check_transform(struct stream_check *k)
{
    const struct subject_mapping *m = &k->c.subject_transform;
    char why[TRANSFORM_ERROR_MAX];
    if (!k->c.has_subject_transform)
        return true;
    if (m->src.len > 0 && !codec_subject_is_valid(m->src))
        return js_fail_text(k->failure, JS_ERR_STREAM_TRANSFORM_INVALID_SOURCE, "invalid subject %.*s",
                            (int)m->src.len, (const char *)m->src.ptr);
    return transform_check(m->src, m->dest, why, sizeof(why)) ||
           js_fail_text(k->failure, JS_ERR_STREAM_TRANSFORM_INVALID_DESTINATION, "%s", why);
}

/* Returns whether a republish from ">" to ">" accompanies a subject transform of the stream's only subject.
 * The republish then uses the transformed subject. */
static bool is_implicit(const struct stream_config *c)
{
    return slice_eq(c->republish.src, all()) && slice_eq(c->republish.dest, all()) &&
           c->has_subject_transform && c->subjects.count == 1 &&
           slice_eq(c->subject_transform.src, c->subjects.items[0]);
}

bool check_republish(struct stream_check *k)
{
    struct stream_config *c = &k->c;
    struct stream_republish *r = &c->republish;
    char why[TRANSFORM_ERROR_MAX];
    if (!c->has_republish)
        return true;
    if (r->src.len == 0 && k->rules->pedantic)
        return refuse_pedantic(k, "republish source can not be empty");
    if (r->src.len == 0)
        r->src = all();
    if (is_implicit(c)) {
        if (k->rules->pedantic)
            return refuse_pedantic(k, "implicit republish based on subject transform");
        r->src = r->dest = c->subject_transform.dest;
    }
    for (size_t i = 0; i < c->subjects.count; i++) {
        if (codec_subject_collide(r->dest, c->subjects.items[i]))
            return refuse(k, "stream configuration for republish destination forms a cycle");
    }
    struct transform *t = transform_new(r->src, r->dest, TRANSFORM_ANY, why, sizeof(why));
    if (t == NULL && strcmp(why, "out of memory") == 0)
        return js_fail(k->failure, JS_ERR_INSUFFICIENT_RESOURCES);
    transform_free(t);
    return t != NULL ||
           js_fail_text(k->failure, JS_ERR_STREAM_INVALID_CONFIG,
                        "stream configuration for republish with transform from '%.*s' to '%.*s' not valid",
                        (int)r->src.len, (const char *)r->src.ptr, (int)r->dest.len,
                        (const char *)r->dest.ptr);
}
