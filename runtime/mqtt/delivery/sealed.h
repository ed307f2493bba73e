/* sealed.h: routes the responses to a stored MQTT request that crosses a service import.
 *
 * Such a request gets a *sealed* reply subject:
 *
 *   _R_.AAAAAA.RRRRRR.<hash of the requestor's account>.<struct sealed_reply, encrypted>
 *
 * A live response finds the pending response of the first three tokens, like any other (import.h). A stored
 * one needs no memory of that server: the requestor's $MQTT_msgs takes it from a forwarding queue, and opens
 * the last token (mqtt/node/forward_responses.c). The key is that stream's, so the responder can
 * neither read nor change the Response Topic.
 *
 * A response without a stored copy, such as one of QoS 0, counts for the response type too. So it leaves a
 * *note*, which gets one attempt. For a singleton that is the response's message ID in the requestor's
 * stream. Otherwise it is a message for the forwarding queue, whose topic is the reply subject after a "$".
 *
 * The functions run on a loop, online, and keep nothing.
 *
 * Tests: test_mqtt_responses, test_mqtt_sim */
#ifndef MQTT_DELIVERY_SEALED_H
#define MQTT_DELIVERY_SEALED_H

#include "account/answers.h"
#include "delivery/delivery.h"
#include "store/format/bytes.h"

enum { SEALED_KEY = 32 /* bytes */, SEALED_ID = 16 /* characters */ };

/* The message ID for a response of type singleton is this prefix and the ID of its reply subject. $MQTT_msgs
 * recognizes that form (jetstream/stream/rules.c). */
#define SEALED_ID_PREFIX "mqtt-response-"
/* The payload of the message that says that a series of responses has ended. */
#define SEALED_END "end"
/* One message to $MQTT_msgs reports all live responses within this many nanoseconds. */
#define SEALED_NOTE_SPAN NS_PER_SECOND

struct sealed_reply {
    int64_t deadline; /* the deadline of the first response, by the wall clock of the responder's stream */
    int64_t threshold;
    enum share_response response;
    bool is_reversed; /* The requestor is the exporter, whose response has a Response Topic of its own. */
    slice granted;    /* The import's subject in the exporting account. */
    slice topic;      /* The Response Topic in the requestor's account. */
};

struct stored_request {
    struct account *responder, *requestor;
    struct sealed_reply reply;
    const struct share_export *export; /* may be NULL */
    const uint8_t *key;                /* the requestor's key for this responder, or NULL if it is unknown */
    bool is_imported;                  /* The request has crossed a service import before. */
};

/* Appends the subject on which responses reach the request's Response Topic, or nothing if that is not
 * allowed as a reply subject. Without a key, or for a topic above 16 KiB, it has no encrypted token. */
void import_put_stored_request_reply_subject(struct delivery *d, const struct stored_request *,
                                             struct byte_buf *out);

/* Returns an empty slice if the subject has no such token. Its first SEALED_ID bytes identify the request. */
slice import_encrypted_reply_token(slice subject);
/* Returns false unless the token was encrypted with this key. The slices of `out` lie in `room`, which the
 * caller frees, and which has `failed` set after an allocation failure. */
bool import_decrypt_reply(slice token, const uint8_t key[SEALED_KEY], struct byte_buf *room,
                          struct sealed_reply *out);
bool import_still_exists_for_reply(const struct sealed_reply *, const struct account *responder,
                                   const struct account *requestor);

/* Implements mqtt_hooks.delivery.note_response (mqtt/hooks.h). */
void import_report_live_response(struct delivery *d, struct account *responder, const struct answer *,
                                 slice subject, bool is_last);

#endif
