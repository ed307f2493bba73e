/* request_guard.h: authorizes what a stream or consumer will do (config/effects.h) with the permissions of
 * the user who configures it. docs/internals/permissions.md states the rules.
 *
 * Only the server with the user's connection knows those permissions. So every server has this guard, also
 * one without JetStream. The functions run on the publisher's loop, which must be online, and keep nothing.
 * They read the catalog under its lock, if the server has one. On allocation failure a request is refused.
 *
 * Tests: test_on_behalf, test_api_guards, test_guard_sim */
#ifndef JETSTREAM_API_REQUEST_GUARD_H
#define JETSTREAM_API_REQUEST_GUARD_H

#include "delivery/targets.h"

/* Implements delivery_host.judge_request. Returns whether the user may cause each effect that the request
 * adds, and the request reads no stored subject that the user is denied. If not, or if the body is invalid,
 * it writes the refusal. It stores the parsed body in the check's `referral`. */
bool js_guard_request(struct targets_check *, const struct targets_call *, const struct message *);

/* Parses a request that js_guard_request has skipped, because its publisher is unrestricted or the checks are
 * off. The request creates a consumer, or creates or updates a stream. */
void js_guard_parse_request(enum targets_call_kind, slice body, struct targets_reading *);

/* Implements delivery_host.captures: returns whether a stream would store a reply on the pattern. */
enum delivery_capture js_guard_stream_captures(struct delivery_host *, slice account, slice pattern);

#endif
