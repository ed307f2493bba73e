/* screen.h: checks of JetStream API requests that only the server with the publisher's connection can make.
 *
 * A client that creates a consumer with midge.dead_letter must be allowed to publish to that subject. Only
 * the server that has the client, or a leaf connection on the way, knows those permissions. So every midge
 * server screens what enters it, with or without JetStream, and records the result in the header
 * CLIENT_INFO_CHECKED. The result reaches the API in the requester's client info, which no publisher can
 * write. A request that was not screened (it entered at a Go server, crossed an import, or was published by a
 * stream) has no result.
 *
 *     a request to create a consumer   the dead-letter subject, if the publisher may use it
 *     a request to restore a stream    a JSON array of the permissions of the publisher and leaf connections
 *     either, when it is refused       "-"
 *
 * The screen takes the settings of a request from the guard (request_guard.h), which parses it.
 *
 * A stream's create or update request that has midge.* consumer settings is screened like a consumer's. A
 * redrive or a release is dropped unless its publisher may also pull from the consumer, and get and delete
 * the messages of a stream that it names.
 *
 * The pulls and new consumers of a user with grants get GRANTS_HEADER (account/grants.h). A pull also gets
 * the headers of jetstream/consumer/unfinished.h. A message get receives the deny list as headers if a stream
 * could store its reply or it sets `no_hdr` (jetstream/consumer/denials.h).
 *
 * MQTT's streams and queues listen below "$MQTT.". A client's message there is dropped if the client is
 * denied the topic, or the equivalent API call. If the subject does not name the topic, any deny list drops
 * the message. fabric/leaf/leaf_rules.c has the rules for leaf nodes.
 *
 * A request with any midge.* key also gets the API level "midge". A Go server, or an earlier midge, refuses
 * that instead of creating a consumer whose settings it would ignore. Any loop. */
#ifndef JETSTREAM_API_SCREEN_H
#define JETSTREAM_API_SCREEN_H

#include "jetstream/config/consumer_config.h"

#define JS_API_LEVEL_MIDGE "midge"

struct account;
struct delivery;
struct delivery_publisher;
struct message;
struct origin;
struct permissions;

/* Implements delivery_host.screen. If the message is such a request, it publishes a clone that carries the
 * result, sets *takers to the number of its receivers, and returns true. Otherwise it returns false, and the
 * caller publishes the message. */
bool js_screen(struct delivery *, struct origin *, struct account *, const struct message *,
               const struct delivery_publisher *, uint32_t *takers);
/* Returns false for acks, direct gets and puts, which js_screen passes unseen. The subject begins with $. */
bool js_needs_screen(slice subject);
/* Returns whether the subscribe deny list, which must exist, fits in the headers of a message get or pull. */
bool js_screen_denies_fit_in_headers(const struct permissions *);

/* Both functions return whether the requester, given as its client info, may publish to the consumer's
 * dead-letter subject, if it has one. A restore also needs permission for the deliver subject, if the
 * requester's permissions were recorded. */
bool js_screen_allows_create(slice requester, slice account, const struct consumer_config *,
                             struct js_failure *);
bool js_screen_allows_restore(slice requester, struct delivery *, struct account *,
                              const struct consumer_config *, struct js_failure *);

#endif
