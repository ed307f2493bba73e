/* A stream's subject transform for incoming messages, and the republishing of stored messages
 * (docs/spec/jetstream-semantics.md 11). */
#include "jetstream/config/reserved.h"
#include "jetstream/stream/stream_private.h"

#include "base/time_text.h"
#include "codec/sink.h"
#include "jetstream/config/effects.h"

#include <assert.h>
#include <midge/headers.h>
#include <midge/subject.h>

#define WARN_INTERVAL_NS 60000000000LL

bool mappings_make(struct mappings *m, const struct stream_config *c)
{
    char why[TRANSFORM_ERROR_MAX];
    *m = (struct mappings){0};
    if (c->has_subject_transform)
        m->input = transform_new(c->subject_transform.src, c->subject_transform.dest, TRANSFORM_ANY, why,
                                 sizeof(why));
    if (stream_config_republishes(c))
        m->republish = transform_new(c->republish.src, c->republish.dest, TRANSFORM_ANY, why, sizeof(why));
    if ((m->input != NULL || !c->has_subject_transform) &&
        (m->republish != NULL || !stream_config_republishes(c)))
        return true;
    mappings_free(m);
    return false;
}

void mappings_free(struct mappings *m)
{
    transform_free(m->input);
    transform_free(m->republish);
    *m = (struct mappings){0};
}

/* Returns the random value for a transform of the next message. In a replicated stream it derives from the
 * sequence, so all replicas get the same value. */
static uint64_t transform_random_value(struct stream *s)
{
    struct store_state st = {0};
    if (!is_replicated(s))
        return hash_fold(s->ids.seed, ++s->mapped);
    store_state(s->store, &st);
    return hash_fold(0, st.last + (s->options.log.decides ? s->inflight.msgs : 0));
}

/* Returns the transformed subject, which lies in `out`, or the subject itself if the transform does not
 * match. The result is empty on allocation failure. */
static slice map(struct stream *s, const struct transform *t, slice subject, struct codec_out *out)
{
    if (t == NULL || !transform_matches(t, subject))
        return subject;
    out->len = 0;
    transform_apply(t, subject, transform_random_value(s), out);
    return codec_out_ok(out) ? codec_out_slice(out) : SLICE_EMPTY;
}

/* Catch-ups and backups take an empty subject for a gap, so a transform that leaves nothing does not apply.
 */
slice map_input(struct stream *s, slice subject)
{
    slice mapped = map(s, s->mappings.input, subject, &s->subject);
    assert(!s->options.asserts_effects || slice_eq(mapped, subject) ||
           !codec_subject_is_destination(mapped) || stream_has_effect(&s->config, EFFECT_RENAME, mapped));
    return mapped.len == 0 && codec_out_ok(&s->subject) ? subject : mapped;
}

bool republish_to(struct stream *s, slice subject, int64_t now, slice *to)
{
    if (s->mappings.republish == NULL || !s->leads || !transform_matches(s->mappings.republish, subject))
        return false;
    *to = map(s, s->mappings.republish, subject, &s->copy_subject);
    /* This test allows API subjects, because delivery/api_guard.h blocks and reports a republish to them. */
    if (codec_subject_is_destination(*to) && !js_subject_is_internal(*to)) {
        assert(!s->options.asserts_effects || stream_has_effect(&s->config, EFFECT_PUBLISH, *to));
        return true;
    }
    if (now >= s->warn_again)
        stream_log(s, 2, "Stream '%.*s' suppressing republish with invalid subject '%.*s'",
                   (int)s->config.name.len, (const char *)s->config.name.ptr, (int)to->len,
                   (const char *)to->ptr);
    s->warn_again = now >= s->warn_again ? now + WARN_INTERVAL_NS : s->warn_again;
    return false;
}

void header_put_number(struct codec_out *out, const char *name, uint64_t value)
{
    uint8_t digits[20];
    codec_headers_field_unchecked(out, slice_str(name), sink_digits(digits, value));
}

/* Every direct get has these four headers, so their space is reserved in one call. */
void headers_of_copy(struct codec_out *out, slice stream, const struct store_msg *m)
{
    uint8_t digits[20];
    char text[TIME_TEXT_MAX];
    const slice own = m->hdr.len > 2 ? slice_first(m->hdr, m->hdr.len - 2) : SLICE_LIT("NATS/1.0\r\n"),
                seq = sink_digits(digits, m->seq), time = time_text_optional(m->ts, text);
    const size_t names =
        sizeof "Nats-Stream: \r\nNats-Subject: \r\nNats-Sequence: \r\nNats-Time-Stamp: \r\n" - 1;
    const size_t size = own.len + names + stream.len + m->subject.len + seq.len + time.len;
    struct sink s = {codec_out_room(out, size), 0};
    if (s.out == NULL)
        return;
    sink_put(&s, own);
    sink_lit(&s, "Nats-Stream: ");
    sink_put(&s, stream);
    sink_lit(&s, "\r\nNats-Subject: ");
    sink_put(&s, m->subject);
    sink_lit(&s, "\r\nNats-Sequence: ");
    sink_put(&s, seq);
    sink_lit(&s, "\r\nNats-Time-Stamp: ");
    sink_put(&s, time);
    sink_lit(&s, "\r\n");
    assert(s.len == size);
}

void republish_with_reply_subject(struct stream *s, slice to, slice reply, const struct store_msg *m,
                                  uint64_t last, uint64_t mark)
{
    bool headers_only = s->config.republish.headers_only;
    struct codec_out *out = &s->copy_hdr;
    out->len = 0;
    headers_of_copy(out, s->config.name, m);
    header_put_number(out, "Nats-Last-Sequence", last);
    if (headers_only)
        header_put_number(out, "Nats-Msg-Size", m->data.len);
    codec_headers_end(out);
    if (!codec_out_ok(out)) {
        stream_log(s, 3, "Out of memory: a message is not republished");
        return;
    }
    reply_republish(s,
                    &(struct stream_message){.subject = to,
                                             .reply = reply,
                                             .hdr = codec_out_slice(out),
                                             .data = headers_only ? SLICE_EMPTY : m->data},
                    mark);
}

void republish(struct stream *s, slice to, const struct store_msg *m, uint64_t last, uint64_t mark)
{
    republish_with_reply_subject(s, to, SLICE_EMPTY, m, last, mark);
}
