#include "jetstream/config/effects.h"

#include "jetstream/config/consumer_settings.h"
#include "jetstream/config/document.h"
#include "jetstream/config/stream_traits.h"

#include <midge/subject.h>
#include <stdlib.h>

#define ALL SLICE_LIT(">")

struct lister {
    effect_fn fn;
    void *ctx;
};

static bool list(const struct lister *l, struct effect e)
{
    return l->fn(l->ctx, &e);
}

static slice or_all(slice pattern)
{
    return pattern.len > 0 ? pattern : ALL;
}

/* Emits the effect for the subject `before`.`name` followed by `after`. `before` may end in a dot. */
static bool emit_effect_for_joined_subject(const struct lister *l, struct effect e, slice before, slice name,
                                           const char *after)
{
    char text[EFFECT_SUBJECT_MAX];
    struct codec_out out = codec_out_on(text, sizeof text);
    codec_out_put(&out, slice_first(before, before.len - (before.ptr[before.len - 1] == '.')));
    if (name.len > 0)
        codec_out_byte(&out, '.');
    codec_out_put(&out, name);
    codec_out_put(&out, slice_str(after));
    e.subject = codec_out_ok(&out) ? codec_out_slice(&out) : ALL;
    return list(l, e);
}

/* ---- transforms ---- */

static bool has_text(slice token, const char *text)
{
    return memmem(token.ptr, token.len, text, strlen(text)) != NULL;
}

/* Emits the effect with a pattern that covers every subject that the transform destination `dest` can yield.
 * A placeholder becomes "*", or ">" if it splits or slices a token (interest/transform.h). */
static bool emit_effect_for_transform_dest(const struct lister *l, struct effect e, slice dest)
{
    char text[EFFECT_SUBJECT_MAX];
    struct codec_out out = codec_out_on(text, sizeof text);
    bool is_open = false;
    e.to = dest;
    for (slice token; !is_open && codec_subject_token(&dest, &token);) {
        const bool is_reference = token.len > 1 && token.ptr[0] == '$' && token.ptr[1] <= '9',
                   is_function = slice_starts(token, SLICE_LIT("{{"));
        is_open = is_function && (has_text(token, "plit") || has_text(token, "lice"));
        if (out.len > 0)
            codec_out_byte(&out, '.');
        codec_out_put(&out, is_open ? ALL : is_reference || is_function ? SLICE_LIT("*") : token);
    }
    e.subject = codec_out_ok(&out) ? or_all(codec_out_slice(&out)) : ALL;
    return list(l, e);
}

/* A transform without a destination only filters. */
static bool changes_subjects(const struct subject_mapping *m)
{
    return m->dest.len > 0 && !slice_eq(or_all(m->src), m->dest);
}

static bool emit_transform_effect(const struct lister *l, const struct subject_mapping *m)
{
    const struct effect e = {.kind = EFFECT_RENAME, .setting = "transform to", .from = or_all(m->src)};
    return !changes_subjects(m) || emit_effect_for_transform_dest(l, e, m->dest);
}

/* Returns the republish mapping as it will be after validation. If a transform covers the stream's only
 * subject, validation replaces both sides of a mapping from ">" to ">" with the transform's destination. */
static struct subject_mapping effective_republish_mapping(const struct stream_config *c)
{
    const struct subject_mapping r = {or_all(c->republish.src), c->republish.dest};
    const bool is_implicit = slice_eq(r.src, ALL) && slice_eq(r.dest, ALL) && c->has_subject_transform &&
                             c->subjects.count == 1 &&
                             slice_eq(c->subject_transform.src, c->subjects.items[0]);
    return is_implicit ? (struct subject_mapping){c->subject_transform.dest, c->subject_transform.dest} : r;
}

static bool emit_capture_effect(const struct lister *l, const struct stream_config *c, struct effect e)
{
    e.is_renamed = c->has_subject_transform && changes_subjects(&c->subject_transform) &&
                   codec_subject_subset(e.subject, or_all(c->subject_transform.src));
    return list(l, e);
}

/* ---- mirrors and sources ---- */

static bool emit_read_effects(const struct lister *l, const struct stream_config *c,
                              const struct stream_source *o)
{
    const struct subject_mapping *transforms = o->subject_transforms.items;
    struct effect e = {.kind = EFFECT_READ, .setting = "origin", .origin = o, .is_mirror = o == &c->mirror};
    /* A mirror or source that names an existing consumer gets whatever that consumer's filters allow. */
    e.subject = o->has_consumer ? ALL : or_all(o->filter_subject);
    bool more = (o->subject_transforms.count > 0 && !o->has_consumer) || list(l, e);
    for (size_t i = 0; more && i < o->subject_transforms.count; i++) {
        e.subject = or_all(transforms[i].src);
        e.is_renamed = changes_subjects(&transforms[i]);
        more = list(l, e) && emit_transform_effect(l, &transforms[i]);
    }
    return more;
}

static bool emit_origin_effects(const struct lister *l, const struct stream_config *c,
                                const struct stream_source *o)
{
    const struct effect call = {.kind = EFFECT_CALL, .setting = "external api", .origin = o},
                        deliver = {.kind = EFFECT_DELIVER, .setting = "external deliver", .origin = o},
                        listen = {.kind = EFFECT_CAPTURE,
                                  .setting = "deliver_subject of the origin",
                                  .subject = o->consumer.deliver_subject,
                                  .origin = o};
    return (o->external.api.len == 0 ||
            emit_effect_for_joined_subject(l, call, o->external.api, SLICE_EMPTY, ".CONSUMER.>")) &&
           (o->external.deliver.len == 0 ||
            emit_effect_for_joined_subject(l, deliver, o->external.deliver, SLICE_EMPTY, ".>")) &&
           emit_read_effects(l, c, o) && (listen.subject.len == 0 || list(l, listen));
}

/* A mirror without `external` gets EFFECT_ANSWER even if mirror_direct is off, because it may inherit the
 * origin's allow_direct and then serve the origin's direct gets. */
static bool emit_mirror_effects(const struct lister *l, const struct stream_config *c)
{
    const struct effect answer = {
        .kind = EFFECT_ANSWER, .setting = "mirror_direct for", .origin = &c->mirror, .is_mirror = true};
    return emit_origin_effects(l, c, &c->mirror) &&
           ((c->mirror.has_external && !c->mirror_direct) ||
            emit_effect_for_joined_subject(l, answer, SLICE_LIT("$JS.API.DIRECT.GET"), c->mirror.name, ".>"));
}

/* ---- streams and consumers ---- */

static bool emit_consumer_setting_effects(const struct lister *l, const struct consumer_config *c)
{
    char text[EFFECT_SUBJECT_MAX];
    struct codec_out out = codec_out_on(text, sizeof text);
    const struct consumer_settings settings = consumer_settings_of(c);
    if (settings.order_by == ORDER_BY_HEADER &&
        !list(l, (struct effect){.kind = EFFECT_KEY, .setting = "midge.order_by", .to = settings.header}))
        return false;
    if (settings.dead_letter.len == 0)
        return true;
    consumer_settings_put_pattern(&settings, &out);
    return list(l, (struct effect){.kind = EFFECT_DEAD_LETTER,
                                   .setting = "midge.dead_letter",
                                   .to = settings.dead_letter,
                                   .subject = codec_out_ok(&out) ? codec_out_slice(&out) : ALL});
}

static bool emit_republish_and_transform_effects(const struct lister *l, const struct stream_config *c,
                                                 bool has_origins)
{
    const struct subject_mapping republish = effective_republish_mapping(c);
    const struct effect publish = {.kind = EFFECT_PUBLISH, .setting = "republish", .from = republish.src};
    /* Sessions get what an MQTT stream stores. So a mirror, source or transform can publish on any topic. */
    const bool feeds_mqtt =
        stream_kind_is_mqtt(stream_kind_of(c->name)) && (has_origins || c->has_subject_transform);
    return (!stream_config_republishes(c) || emit_effect_for_transform_dest(l, publish, republish.dest)) &&
           (!c->has_subject_transform || emit_transform_effect(l, &c->subject_transform)) &&
           (!feeds_mqtt ||
            list(l, (struct effect){.kind = EFFECT_PUBLISH, .setting = "MQTT topics", .subject = ALL}));
}

bool stream_for_each_effect(const struct stream_config *c, effect_fn fn, void *ctx)
{
    const struct lister l = {fn, ctx};
    const bool has_origins = c->has_mirror || c->sources.count > 0;
    struct effect capture = {.kind = EFFECT_CAPTURE, .setting = "stream subject", .subject = c->name};
    bool more =
        emit_republish_and_transform_effects(&l, c, has_origins) &&
        (has_origins || c->subjects.count > 0 || c->name.len == 0 || emit_capture_effect(&l, c, capture));
    for (size_t i = 0; more && i < c->subjects.count; i++) {
        capture.subject = c->subjects.items[i];
        more = emit_capture_effect(&l, c, capture);
    }
    for (size_t i = 0; more && i < c->sources.count; i++)
        more = emit_origin_effects(&l, c, stream_config_source(c, i));
    struct codec_json_pair room[CONSUMER_SETTINGS];
    const struct consumer_config inherited = consumer_settings_of_stream(c, room);
    return more && (!c->has_mirror || emit_mirror_effects(&l, c)) &&
           emit_consumer_setting_effects(&l, &inherited);
}

bool consumer_for_each_effect(const struct consumer_config *c, effect_fn fn, void *ctx)
{
    const struct lister l = {fn, ctx};
    const struct effect deliver = {.kind = EFFECT_DELIVER,
                                   .setting = "deliver_subject",
                                   .subject = c->deliver_subject,
                                   .queue = c->deliver_group};
    return (deliver.subject.len == 0 || list(&l, deliver)) && emit_consumer_setting_effects(&l, c);
}

/* ---- comparing ---- */

static bool is_same_origin(const struct stream_source *a, const struct stream_source *b)
{
    if (a == NULL || b == NULL)
        return a == b;
    return slice_eq(a->name, b->name) && a->has_external == b->has_external &&
           slice_eq(a->external.api, b->external.api) && slice_eq(a->external.deliver, b->external.deliver) &&
           a->has_consumer == b->has_consumer && slice_eq(a->consumer.name, b->consumer.name) &&
           slice_eq(a->consumer.deliver_subject, b->consumer.deliver_subject);
}

/* Effects with different `to` fields never include each other, because they map to different subjects. */
bool effect_includes(const struct effect *wide, const struct effect *narrow)
{
    const bool is_input = wide->kind == EFFECT_CAPTURE || wide->kind == EFFECT_READ;
    return wide->kind == narrow->kind && is_same_origin(wide->origin, narrow->origin) &&
           wide->is_mirror == narrow->is_mirror && slice_eq(wide->from, narrow->from) &&
           slice_eq(wide->to, narrow->to) &&
           (is_input ? codec_subject_subset(narrow->subject, wide->subject)
                     : slice_eq(narrow->subject, wide->subject));
}

static bool serialize_effect(void *out, const struct effect *e)
{
    static const struct stream_source none;
    const struct stream_source *o = e->origin != NULL ? e->origin : &none;
    const uint8_t flags[] = {(uint8_t)e->kind, e->is_renamed, e->is_mirror, o->has_external, o->has_consumer};
    const slice parts[] = {slice_make(flags, sizeof flags),
                           e->subject,
                           e->from,
                           e->to,
                           o->name,
                           o->external.api,
                           o->consumer.name};
    for (size_t i = 0; i < countof(parts); i++) {
        codec_out_put(out, slice_make(&parts[i].len, sizeof parts[i].len));
        codec_out_put(out, parts[i]);
    }
    return codec_out_ok(out);
}

bool stream_effects_equal(const struct stream_config *a, const struct stream_config *b)
{
    SCOPED_OUT x = js_out(), y = js_out();
    return stream_for_each_effect(a, serialize_effect, &x) &&
           stream_for_each_effect(b, serialize_effect, &y) &&
           slice_eq(codec_out_slice(&x), codec_out_slice(&y));
}

static bool is_not_the_wanted_effect(void *wanted, const struct effect *e)
{
    const struct effect *w = wanted;
    return e->kind != w->kind || !codec_subject_matches(e->subject, w->subject);
}

bool stream_has_effect(const struct stream_config *c, enum effect_kind kind, slice subject)
{
    return !stream_for_each_effect(c, is_not_the_wanted_effect,
                                   &(struct effect){.kind = kind, .subject = subject});
}

bool consumer_has_effect(const struct consumer_config *c, enum effect_kind kind, slice subject)
{
    return !consumer_for_each_effect(c, is_not_the_wanted_effect,
                                     &(struct effect){.kind = kind, .subject = subject});
}
