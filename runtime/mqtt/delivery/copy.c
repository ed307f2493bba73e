#include "mqtt/delivery/copy.h"

#include "account/share.h"
#include "delivery/import_private.h"
#include "mqtt/delivery/capture_request.h"
#include "mqtt/delivery/forward.h"
#include "mqtt/delivery/sealed.h"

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

bool mqtt_copy_can_cross_stream_import(struct delivery *d, const struct account *importer,
                                       const struct stream_import *by, slice subject, slice local)
{
    const struct share *share = account_share(importer);
    for (size_t i = 0; share != NULL && i < share->stream_count; i++) {
        const struct stream_import *im = share->streams[i].import;
        if (im->exporter == by->exporter && matches_stored(im->subject, subject) &&
            (im->same ? slice_eq(subject, local) : matches_stored(im->local, local)))
            return true;
    }
    return mqtt_forwards_to_account(d, by->exporter, importer);
}

/* Returns whether the requestor's account gets a stored copy of the response. Unless a forwarding queue
 * brings that copy, the relay is asked to store one. If the responder's $MQTT_msgs has no leader, it cannot
 * announce its queues, so such a queue is assumed to exist. */
static bool ensure_response_has_stored_copy(struct delivery *d, const struct crossing *way,
                                            const struct message *m)
{
    struct account *responder = way->from != NULL ? way->from->account : NULL;
    if (responder != NULL && import_get_sealed_reply_token(way->before).len > 0 &&
        (mqtt_forwards_to_account(d, responder, way->to) || !mqtt_msgs_has_leader(d, responder)))
        return true;
    return mqtt_relay_live_message(d, way->to, m, SLICE_EMPTY, false);
}

bool mqtt_copy_crosses_service_import(struct delivery *d, const struct crossing *way, slice unmapped,
                                      const struct message *m)
{
    if (way->import == NULL)
        return ensure_response_has_stored_copy(d, way, m);
    const struct share *importer = way->import->importer;
    if (mqtt_forwards_to_account(d, importer->account, way->to))
        return true;
    for (size_t i = 0; i < importer->service_count; i++) {
        const struct service_import *im = &importer->services[i];
        if (im->exporter == way->share && matches_stored(im->local, way->before) &&
            (im->same ? slice_eq(way->before, unmapped) : matches_stored(im->subject, unmapped)))
            return mqtt_copy_follows_mapping(way->share, unmapped, m->subject);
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
    SCOPED_OUT stored = MUST_JOIN(STORED_PREFIX, before);
    return share != NULL &&
           account_mappings_all(share->mappings, codec_out_slice(&stored), is_stored_form, &after);
}

/* Stored copies themselves, and the deliveries of consumers, which feed mirrors, keep their exact bytes. */
static bool is_from_store(const struct message *m)
{
    return m->shown.len > 0 || slice_starts(m->subject, SLICE_LIT("$MQTT."));
}

/* Sends the message to a peer. If its headers falsely announce a stored copy, that mark is removed. */
bool mqtt_copy_send(struct delivery *d, struct origin *from, struct account *a,
                    const struct delivery_frame *to, struct message *m)
{
    const struct delivery_ops *ops = d->ops[to->peer->kind];
    const bool lacks_copy = mqtt_copy_is_announced(m->hdr) && !mqtt_copy_exists(from, m);
    if (!lacks_copy && from->capture != NULL)
        return mqtt_send_with_puback_request(d, from, a, to, m);
    if (!lacks_copy || is_from_store(m))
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
