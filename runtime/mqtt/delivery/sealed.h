/* sealed.h: routes the responses to a stored MQTT request that crosses a service import.
 *
 * Such a request gets a *sealed*, that is encrypted, reply subject:
 *
 *   _R_.AAAAAA.RRRRRR.<hash of the requestor's account>.<struct sealed_reply, encrypted>
 *
 * A live response is routed by the first three tokens, like any other (import.h). A stored one needs no state
 * in a server: the requestor's $MQTT_msgs reads it from a forwarding queue, and decrypts the last token
 * (mqtt/node/forward_responses.c). The key belongs to that stream, so the responder can neither read nor
 * change the Response Topic.
 *
 * A response without a stored copy, such as one of QoS 0, also uses up the responses that the export allows.
 * So the server reports it to $MQTT_msgs, without retries. If the export allows a single response, the report
 * stores its message ID in the requestor's stream. Otherwise it goes into the forwarding queue, on the topic
 * "$" plus the reply subject.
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

/* If an export allows one response, its message ID is this prefix and the ID of its reply subject. $MQTT_msgs
 * applies no time limit to such IDs when it detects duplicates (mqtt/stream/replies.c). */
#define SEALED_ID_PREFIX "mqtt-response-"
/* The payload by which a server reports to $MQTT_msgs that a request has had its last live response. */
#define SEALED_END "end"
/* A service import may allow several responses, each of which extends the deadline for the next. So the
 * server reports live responses to $MQTT_msgs, which stores one report per this many nanoseconds. */
#define SEALED_NOTE_SPAN NS_PER_SECOND

struct sealed_reply {
    int64_t deadline; /* The first response's deadline, by the wall clock of the responder's $MQTT_msgs. */
    int64_t threshold;
    enum share_response response;
    bool is_reversed; /* The exporter is the requestor, as its response had a Response Topic too. */
    slice granted;    /* The import's subject in the exporting account. */
    slice topic;      /* The Response Topic in the requestor's account. */
};

struct stored_request {
    struct account *responder, *requestor;
    struct sealed_reply reply;
    const struct share_export *export; /* may be NULL */
    const uint8_t *key;                /* encrypts `reply`: the requestor's key for this responder, or NULL */
    bool is_imported;                  /* The request has crossed a service import before. */
};

/* Appends a reply subject that leads to the request's Response Topic, or nothing if that topic is not allowed
 * as a reply subject. The encrypted token is omitted if the request's `key` is NULL, or the topic exceeds 16
 * KiB. */
void import_put_sealed_reply_subject(struct delivery *d, const struct stored_request *, struct byte_buf *out);

/* Returns the last token of a sealed reply subject, or an empty slice for any other subject. The token's
 * first SEALED_ID bytes identify the request. */
slice import_get_sealed_reply_token(slice subject);
/* Returns false unless the token was encrypted with this key. The slices of `out` point into `room`, which
 * the caller frees. An allocation failure sets `room->failed`. */
bool import_decrypt_reply(slice token, const uint8_t key[SEALED_KEY], struct byte_buf *room,
                          struct sealed_reply *out);
bool import_still_exists_for_reply(const struct sealed_reply *, const struct account *responder,
                                   const struct account *requestor);

/* Reports a response without a stored copy to $MQTT_msgs, as the hook `note_response` (mqtt/hooks.h). */
void import_tell_mqtt_msgs_of_response(struct delivery *d, struct account *responder, const struct answer *,
                                       slice subject, bool is_last);

#endif
