/* Checks whether a dead letter would come back to its own consumer. The check follows one subject through the
 * account's mappings, and through the transforms, republishing, mirrors and sources of its streams as they
 * are now. A loop that it cannot see, or that a later change closes, ends at DEAD_HOPS_MAX. */
#include "interest/transform.h"
#include "jetstream/config/consumer_settings.h"
#include "jetstream/config/document.h"
#include "jetstream/catalog/catalog_private.h"

#include <midge/subject.h>
#include <stdlib.h>

#define STEPS_MAX 128 /* The maximum number of streams that the walk enters, which also bounds its depth. */

struct walk {
    const struct catalog_stream *origin;
    const struct consumer_config *consumer;
    unsigned steps;
};

typedef bool (*step_fn)(struct walk *, const struct catalog_stream *, slice subject);

static bool is_consumed(const struct consumer_config *c, slice subject)
{
    bool found = c->filter_subjects.count == 0 &&
                 (c->filter_subject.len == 0 || codec_subject_matches(c->filter_subject, subject));
    for (size_t i = 0; !found && i < c->filter_subjects.count; i++)
        found = codec_subject_matches(c->filter_subjects.items[i], subject);
    return found;
}

/* Applies the transform to the subject and passes the result to `next`. Returns whether that leads to a loop.
 * Sets `*matched` if the transform applies. */
static bool loops_via_transform(struct walk *w, const struct catalog_stream *s, struct subject_mapping how,
                                slice subject, step_fn next, bool *matched)
{
    char why[TRANSFORM_ERROR_MAX];
    struct transform *t = transform_new(how.src, how.dest, TRANSFORM_ANY, why, sizeof why);
    SCOPED_OUT out = js_out();
    *matched = t != NULL && transform_matches(t, subject);
    if (*matched)
        transform_apply(t, subject, 0, &out);
    transform_free(t);
    return *matched && codec_out_ok(&out) && next(w, s, codec_out_slice(&out));
}

static bool loops_when_received(struct walk *, const struct catalog_stream *, slice subject);

static bool loops_when_published(struct walk *w, const struct catalog_stream *by, slice subject)
{
    const struct codec_json_strings one = {&subject, 1};
    const struct catalog_stream *s = subject_owners_find_overlap(&by->account->subject_owners, &one, NULL);
    return s != NULL && loops_when_received(w, s, subject);
}

static bool loops_via_source(struct walk *w, const struct catalog_stream *from,
                             const struct catalog_stream *to, const struct stream_source *source,
                             slice subject)
{
    const struct subject_mapping *transforms = source->subject_transforms.items;
    bool matched = false;
    if (source->has_external || !slice_eq(source->name, from->name) ||
        (source->filter_subject.len > 0 && !codec_subject_matches(source->filter_subject, subject)))
        return false;
    for (size_t i = 0; !matched && i < source->subject_transforms.count; i++) {
        if (loops_via_transform(w, to, transforms[i], subject, loops_when_received, &matched))
            return true;
    }
    return source->subject_transforms.count == 0 && loops_when_received(w, to, subject);
}

static bool loops_when_stored(struct walk *w, const struct catalog_stream *s, slice subject)
{
    const struct subject_mapping republish = {s->config.republish.src, s->config.republish.dest};
    bool matched;
    if ((s == w->origin && is_consumed(w->consumer, subject)) ||
        (stream_config_republishes(&s->config) &&
         loops_via_transform(w, s, republish, subject, loops_when_published, &matched)))
        return true;
    for (size_t i = 0; i < s->account->streams.count; i++) {
        const struct catalog_stream *to = stream_at(s->account, i);
        if (to->config.has_mirror && loops_via_source(w, s, to, &to->config.mirror, subject))
            return true;
        for (size_t k = 0; k < to->config.sources.count; k++) {
            if (loops_via_source(w, s, to, stream_config_source(&to->config, k), subject))
                return true;
        }
    }
    return false;
}

static bool loops_when_received(struct walk *w, const struct catalog_stream *s, slice subject)
{
    bool matched = false;
    if (w->steps++ >= STEPS_MAX)
        return false;
    if (s->config.has_subject_transform &&
        loops_via_transform(w, s, s->config.subject_transform, subject, loops_when_stored, &matched))
        return true;
    return !matched && loops_when_stored(w, s, subject);
}

static bool is_loop_free(void *ctx, slice subject)
{
    struct walk *w = ctx;
    return !loops_when_published(w, w->origin, subject);
}

bool catalog_is_dead_letter_loop_free(const struct catalog_stream *s, const struct consumer_config *c,
                                      struct js_failure *f)
{
    const struct catalog_options *o = &s->account->meta->options;
    struct walk w = {.origin = s, .consumer = c};
    const struct consumer_settings settings = consumer_settings_of(c);
    /* A placeholder in the subject is treated as one literal token, like the key that will replace it. */
    slice to = settings.dead_letter;
    if (to.len == 0 || (o->all_mapped != NULL && !settings.keyed
                            ? o->all_mapped(o->ctx, s->account->name, to, is_loop_free, &w)
                            : is_loop_free(&w, to)))
        return true;
    return js_fail_text(
        f, JS_ERR_CONSUMER_INVALID_POLICY,
        "consumer metadata \"midge.dead_letter\": \"%.*s\" forms a loop: it leads back into this consumer",
        (int)slice_first(to, 256).len, (const char *)to.ptr);
}
