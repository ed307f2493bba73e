/* Deletes the consumer that an upstream had under another name.
 *
 * A consumer's name is derived from the stream's account and domain, and from the other sources of the same
 * origin, so it can change. The old consumer keeps the backlog of an interest stream or work queue until the
 * new one exists. The stream's history names the old one until the origin has replied to its deletion. */
#include "jetstream/source/source_private.h"

#include <ctype.h>
#include <stdlib.h>

/* Returns true if the subject deletes a consumer of this kind on the upstream's origin. The history may come
 * from a client's backup, which must not make the server send other requests. */
static bool differs_in_hash(slice subject, slice own)
{
    size_t prefix = own.len - HASH_LEN;
    bool same = subject.len == own.len && slice_starts(subject, slice_first(own, prefix));
    for (size_t i = prefix; same && i < subject.len; i++)
        same = isalnum(subject.ptr[i]) != 0;
    return same;
}

static void warn_of_other_owner(const struct upstream *in, slice subject)
{
    const struct sourcing *s = in->all;
    source_log(
        s, 2,
        "JetStream stream '%.*s > %.*s' has a new account or domain, and gets a new consumer on '%.*s'. "
        "That stream keeps all messages for the old one. Unless a stream under the old names still "
        "runs, delete it with a request to %.*s",
        (int)s->account.len, (const char *)s->account.ptr, (int)s->config->name.len,
        (const char *)s->config->name.ptr, (int)in->config->name.len, (const char *)in->config->name.ptr,
        (int)subject.len, (const char *)subject.ptr);
}

void superseded_set(struct upstream *in, bool shares_origin)
{
    in->superseded.len = 0;
    (void)upstream_delete_subject(in, in->all->config, shares_origin, &in->superseded);
}

/* An external origin is left alone after a change of the account or domain, because this stream may be a
 * restored or cloned one, whose original still uses that consumer. */
void superseded_recover(struct upstream *in, const struct attachment *a)
{
    const struct stream_config *config = in->all->config;
    SCOPED_OUT own = MUST_OUT, sibling = MUST_OUT;
    if (upstream_delete_subject(in, config, in->shares_origin, &own) &&
        upstream_delete_subject(in, config, !in->shares_origin, &sibling) &&
        !slice_eq(a->delete_subject, codec_out_slice(&own)) &&
        differs_in_hash(a->delete_subject, codec_out_slice(&own))) {
        bool was_own = a->acknowledges && slice_eq(a->stream, config->name);
        if (slice_eq(a->delete_subject, codec_out_slice(&sibling)) ||
            (was_own && !in->config->has_external)) {
            in->superseded.len = 0;
            codec_out_put(&in->superseded, a->delete_subject);
        } else if (was_own) {
            warn_of_other_owner(in, a->delete_subject);
        }
    }
}

static void clear_superseded(struct upstream *in)
{
    upstream_unsubscribe(in, &in->answers);
    in->superseded.len = 0;
    in->unrecorded = true;
    upstream_record(in);
}

/* A running upstream awaits no other reply, so this request uses the subscription of the consumer request. */
void superseded_delete(struct upstream *in)
{
    slice subject = superseded_subject(in);
    if (subject.len == 0)
        return;
    upstream_unsubscribe(in, &in->answers);
    in->answer_tag = upstream_tag(in);
    in->answers = source_request(in->all, subject, in->answer_tag);
    if (!in->acknowledges) /* A consumer without acks expires by itself, so the reply is not needed. */
        clear_superseded(in);
}

void superseded_on_reply(struct upstream *in, const struct sourcing_msg *m)
{
    if (source_reply_is_final(m->data))
        clear_superseded(in);
}
