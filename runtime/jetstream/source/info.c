/* Writes the status of the mirror and the sources for a stream's info, and finds their problems. */
#include "jetstream/source/source_private.h"

#include "base/duration.h"
#include "jetstream/config/js_time.h"
#include "jetstream/source/problems.h"

/* An origin counts as unreachable after this many ns without a message or heartbeat. */
#define UNREACHABLE_AFTER (15 * NS_PER_SECOND)

const char *upstream_problem(const struct upstream *in, int64_t now)
{
    int64_t since = in->last_received != STORE_TIME_NONE ? in->last_received : in->began;
    if (in->error.error != JS_OK || in->all->config->sealed)
        return NULL;
    return now - since >= upstream_idle_timeout(in, UNREACHABLE_AFTER) ? "the origin does not reply"
                                                                       : in->full;
}

void sourcing_find_problems(const struct sourcing *s, int64_t now, struct finding about,
                            const struct finding_sink *sink)
{
    for (size_t i = 0; i < s->count && !s->config->sealed; i++) {
        const struct upstream *in = s->slots[i];
        if (in == NULL)
            continue;
        const char *why = in->error.error != JS_OK ? in->error.text : upstream_problem(in, now);
        slice api = in->config->has_external ? in->config->external.api : SLICE_EMPTY;
        about.subject = in->config->name;
        if (in->error.error == JS_ERR_CONSUMER_STREAM_IDENTITY_MISMATCH && upstream_is_mirror(in))
            problem_report(sink, PROBLEM_COPY_STOPPED, about,
                           "nothing is copied from %.*s%s%.*s: %s; to go on with this origin, set the "
                           "metadata " MIRROR_RESUME_KEY "=%llu",
                           (int)about.subject.len, (const char *)slice_ptr(about.subject),
                           api.len > 0 ? " at " : "", (int)api.len, (const char *)slice_ptr(api), why,
                           (unsigned long long)in->seq);
        else if (why != NULL)
            problem_report(sink, PROBLEM_COPY_STOPPED, about, "nothing is copied from %.*s%s%.*s: %s",
                           (int)about.subject.len, (const char *)slice_ptr(about.subject),
                           api.len > 0 ? " at " : "", (int)api.len, (const char *)slice_ptr(api), why);
        else if (in->lag >= PROBLEM_COPY_LAG)
            problem_report(sink, PROBLEM_COPY_LAGGING, about, "it lacks %llu messages of %.*s",
                           (unsigned long long)in->lag, (int)about.subject.len,
                           (const char *)slice_ptr(about.subject));
    }
}

static void write_transforms(struct codec_json_writer *w, const struct stream_source *c)
{
    const struct subject_mapping *m = c->subject_transforms.items;
    if (c->subject_transforms.count == 0)
        return;
    codec_json_key(w, SLICE_LIT("subject_transforms"));
    codec_json_array(w);
    for (size_t i = 0; i < c->subject_transforms.count; i++) {
        codec_json_object(w);
        codec_json_put_string(w, "src", m[i].src);
        codec_json_put_string(w, "dest", m[i].dest);
        codec_json_object_end(w);
    }
    codec_json_array_end(w);
}

static void write_upstream(struct codec_json_writer *w, const struct upstream *in, int64_t now)
{
    const struct stream_source *c = in->config;
    codec_json_object(w);
    codec_json_put_string(w, "name", c->name);
    if (c->has_external) {
        codec_json_key(w, SLICE_LIT("external"));
        codec_json_object(w);
        codec_json_put_string(w, "api", c->external.api);
        codec_json_put_string(w, "deliver", c->external.deliver);
        codec_json_object_end(w);
    }
    codec_json_put_uint(w, "lag", in->lag);
    const struct source_position at = stream_position(in->all->options.stream, codec_out_slice(&in->name));
    bool has_copied = at.seq > 0 && (at.seq != in->start || at.times.ts != STORE_TIME_NONE);
    if (has_copied && !in->recreated)
        codec_json_put_uint(w, "seq", at.seq);
    codec_json_put_int(w, "active", in->last_received == STORE_TIME_NONE ? -1 : now - in->last_received);
    if (in->error.error != JS_OK) {
        codec_json_key(w, SLICE_LIT("error"));
        js_failure_write(w, &in->error);
    }
    if (upstream_problem(in, now) != NULL)
        codec_json_put_string(w, "midge_problem", slice_str(upstream_problem(in, now)));
    if (c->filter_subject.len > 0)
        codec_json_put_string(w, "filter_subject", c->filter_subject);
    write_transforms(w, c);
    codec_json_object_end(w);
}

static bool has_upstream_of_kind(const struct sourcing *s, bool mirror)
{
    for (size_t i = 0; i < s->count; i++) {
        if (s->slots[i] != NULL && upstream_is_mirror(s->slots[i]) == mirror)
            return true;
    }
    return false;
}

static void write_all(const struct sourcing *s, struct codec_json_writer *w, bool mirror, int64_t now)
{
    for (size_t i = 0; i < s->count; i++) {
        if (s->slots[i] != NULL && upstream_is_mirror(s->slots[i]) == mirror)
            write_upstream(w, s->slots[i], now);
    }
}

void sourcing_mirror_write(struct sourcing *s, struct codec_json_writer *w, int64_t now)
{
    write_all(s, w, true, now);
}

void sourcing_sources_write(struct sourcing *s, struct codec_json_writer *w, int64_t now)
{
    if (!has_upstream_of_kind(s, false))
        return;
    codec_json_array(w);
    write_all(s, w, false, now);
    codec_json_array_end(w);
}
