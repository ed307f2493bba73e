#include "delivery/mqtt_copy.h"

#include "account/share.h"

#include <midge/subject.h>
#include <stdlib.h>

#define STORED_PREFIX SLICE_LIT("$MQTT.msgs.")

/* Returns whether the pattern matches the subject's stored copy. */
static bool matches_stored(slice pattern, slice subject)
{
    slice prefix = SLICE_LIT("$MQTT.msgs"), wanted, token;
    while (codec_subject_token(&prefix, &wanted)) {
        if (!codec_subject_token(&pattern, &token))
            return false;
        if (slice_eq_str(token, ">"))
            return true;
        if (!slice_eq_str(token, "*") && !slice_eq(token, wanted))
            return false;
    }
    return pattern.len > 0 && codec_subject_matches(pattern, subject);
}

bool mqtt_copy_follows_stream(const struct share *importer, const struct account *exporter, slice before,
                              slice after)
{
    for (size_t i = 0; importer != NULL && i < importer->stream_count; i++) {
        const struct stream_import *im = importer->streams[i].import;
        if (im->exporter == exporter && matches_stored(im->subject, before) &&
            (im->same ? slice_eq(before, after) : matches_stored(im->local, after)))
            return true;
    }
    return false;
}

bool mqtt_copy_follows_service(const struct share *importer, const struct share *exporter, slice before,
                               slice after)
{
    for (size_t i = 0; i < importer->service_count; i++) {
        const struct service_import *im = &importer->services[i];
        if (im->exporter == exporter && matches_stored(im->local, before) &&
            (im->same ? slice_eq(before, after) : matches_stored(im->subject, after)))
            return true;
    }
    return false;
}

static bool is_stored_form(void *subject, slice stored)
{
    return slice_starts(stored, STORED_PREFIX) &&
           slice_eq(slice_from(stored, STORED_PREFIX.len), *(const slice *)subject);
}

bool mqtt_copy_follows_mapping(const struct share *share, slice before, slice after)
{
    if (slice_eq(before, after))
        return true;
    SCOPED_OUT stored = {.grow = array_grow_out};
    codec_out_put(&stored, STORED_PREFIX);
    codec_out_put(&stored, before);
    return share != NULL && codec_out_ok(&stored) &&
           account_mappings_all(share->mappings, codec_out_slice(&stored), is_stored_form, &after);
}

/* Stored copies themselves, and the deliveries of consumers, which feed mirrors, keep their exact bytes. */
static bool is_from_store(const struct message *m)
{
    return m->shown.len > 0 || slice_starts(m->subject, SLICE_LIT("$MQTT."));
}

bool mqtt_copy_send_unannounced(struct delivery *d, struct origin *from, struct account *a,
                                const struct delivery_frame *to, struct message *m)
{
    const struct delivery_ops *ops = d->ops[to->peer->kind];
    if (is_from_store(m))
        return ops->send(d, from, a, to, m);
    SCOPED_OUT hdr = {.grow = array_grow_out};
    codec_out_put(&hdr, MQTT_COPY_HEAD);
    codec_out_byte(&hdr, ' ');
    codec_out_put(&hdr, slice_from(m->hdr, MQTT_COPY_HEAD.len));
    struct message changed = *m;
    struct message_sizes sizes;
    changed.hdr = codec_out_slice(&hdr);
    changed.body = NULL; /* The shared body still has the old headers. */
    message_sizes(&changed, &sizes);
    bool sent = codec_out_ok(&hdr) && ops->send(d, from, a, to, &changed);
    body_drop(changed.body);
    return sent;
}
