/* request_guard.h: authorizes what a stream or consumer will do (config/effects.h) with the permissions of
 * the user who configures it. docs/internals/permissions.md states the rules.
 *
 * Only the server with the user's connection knows those permissions. So every server has this guard, also
 * one without JetStream. The functions run on the publisher's loop, which must be an online epoch reader, and
 * keep nothing. They read the catalog under its lock, if the server has one. On allocation failure a request
 * is refused.
 *
 * Tests: test_on_behalf, test_api_guards, test_guard_sim */
#ifndef JETSTREAM_API_REQUEST_GUARD_H
#define JETSTREAM_API_REQUEST_GUARD_H

#include "delivery/targets.h"

/* Implements delivery_host.judge_request. Returns false and writes the refusal if the body is invalid, if the
 * new configuration adds a use of a subject (config/effects.h) that the user is not allowed, or if the
 * request reads a stored subject that the user is denied. Stores the parsed body in the check's `referral`.
 */
bool js_guard_authorize_request(struct targets_check *, const struct targets_call *, const struct message *);

/* Fills the targets_reading for a request that creates a consumer, or creates or updates a stream. Call it if
 * js_guard_authorize_request has not parsed the request, because its publisher is unrestricted or the checks
 * are off. */
void js_guard_parse_request(enum targets_call_kind, slice body, struct targets_reading *);

/* Implements delivery_host.captures: returns whether a stream would store a reply on the pattern. */
enum delivery_capture js_guard_find_capturing_stream(struct delivery_host *, slice account, slice pattern);

#endif
