/* targets.h: authorizes the subjects on which a message makes the server, or a responder, publish.
 *
 * These *targets* are its reply subject or MQTT response topic, the target of a schedule, a consumer's
 * deliver subject, and a stream's `republish` destination and external prefixes. The Go server checks no
 * permission for them, so only `hardening.check_targets`, a token or a grant does. api_guard.h always keeps
 * them from the API. The functions run on the publisher's loop and keep nothing.
 */
#ifndef DELIVERY_TARGETS_H
#define DELIVERY_TARGETS_H

#include "account/permissions.h"
#include "delivery/delivery.h"

#include <midge/json.h>

/* An MQTT 5 subscriber gets this header's value as the response topic of a message without a reply subject.
 */
#define TARGETS_RESPONSE_TOPIC "Nmqtt-Reply"

enum { TARGETS_REFUSAL_MAX = 2 * PERMISSIONS_RULE_TEXT + 64 };

struct targets_check {
    const struct permissions *permissions; /* The publisher's permissions; may be NULL. */
    const struct share *share;             /* The share of the publisher's account; may be NULL. */
    /* The publisher is a leaf node, which may also use the servers' own reply subjects. */
    bool is_server;
    char refusal[TARGETS_REFUSAL_MAX]; /* output, for the log: the target and the rule */
    size_t target_len;                 /* output: the bytes of `refusal` that name the target */
};

/* Returns whether the publisher may use every target itself. A reply or deliver subject may also be an inbox,
 * or one of its `reply_subjects`, that it may subscribe to. No target may lead into the JetStream API. A
 * request whose targets cannot be read is refused, and so are a restore and a mirror, source or transform for
 * one of MQTT's streams. With grants, a consumer may deliver only to those inboxes, and the destination of a
 * transform needs the publish permission too. */
bool targets_allowed(struct targets_check *c, const struct message *m);

/* Returns false if the headers name an MQTT response topic that leads to the JetStream API (api_guard.h). */
bool targets_allow_response_topic(struct targets_check *c, struct delivery *, struct account *, slice hdr);
/* Returns whether the headers have a response topic or claim to be a dead letter's, and so need a check. */
bool targets_are_in_headers(slice hdr);

/* Writes the refusal, and returns false. */
bool targets_refuse(struct targets_check *c, const char *what, slice subject, const char *rule);
/* Returns whether the subject is that call of the JetStream API, such as ".STREAM.CREATE.", under any prefix.
 */
bool targets_is_call(slice subject, const char *name);
/* Reads a request's body into `out`, or refuses it. The caller frees *memory in either case. */
bool targets_read_request(struct targets_check *c, const struct message *, const struct codec_json_table *,
                          void *out, void **memory);

/* Returns false if the headers claim to be a dead letter's, unless the publisher may both publish to the
 * original subject and request the redrive. A redrive would put the message into that stream. */
bool targets_allow_dead_letter(struct targets_check *c, slice hdr);
/* Returns whether the message could be stored, and then be redriven in this account and JetStream domain. A
 * delivery to an inbox cannot, and neither can the dead letter of a consumer elsewhere. */
bool targets_is_local_dead_letter(const struct message *m, slice account, slice domain);
/* Returns whether the message claims to be a dead letter of any consumer, and is no delivery to an inbox. */
bool targets_is_published_dead_letter(const struct message *m);
/* Returns whether the headers claim to be those of a dead letter. */
bool targets_is_dead_letter(slice hdr);

#endif
