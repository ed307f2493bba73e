/* api_guard.h: keeps everything but requests away from the JetStream API.
 *
 * The API cannot tell a request from a reply, a delivery or a republished message that is routed on one of
 * its subjects. A client that chooses such a subject would act with the permissions of the server or of a
 * responder. Two checks prevent that (docs/internals/prefixes.md):
 *
 *   api_guard_reaches_api   A client or leaf node may not name a reply subject that leads to the API.
 *   api_guard_withholds     A message that is no request is dropped as soon as its subject is the API's.
 *
 * The functions run on the publisher's loop, and keep nothing.
 *
 * Tests: test_api_guards, test_prefixes */
#ifndef DELIVERY_API_GUARD_H
#define DELIVERY_API_GUARD_H

#include "delivery/delivery.h"

/* [any] If the subject is a JetStream API request in any domain, returns its part after "API", such as
 * ".STREAM.CREATE.S". Otherwise returns an empty slice. A gateway reply prefix is ignored. Acks, flow
 * control, and the KV and object subjects of another domain are not API requests. */
slice api_guard_strip_js_api_prefix(slice subject);
static inline bool api_guard_is_call(slice subject)
{
    return api_guard_strip_js_api_prefix(subject).len > 0;
}

/* Returns whether the subject is an inbox of a client or a server. Such subjects are not mapped or
 * imported. */
static inline bool api_guard_is_inbox(slice subject)
{
    return slice_starts(subject, SLICE_LIT("_INBOX")) || slice_starts(subject, SLICE_LIT("_R_."));
}

/* [online] Returns true if no subject with this first byte can reach the API. */
bool api_guard_first_byte_rules_out_api(const struct account *, uint8_t initial);
bool api_guard_follow(struct delivery *, struct account *, slice subject);
/* [online] Returns whether a publish on the subject, which may be empty, can reach the API: directly, or
 * through mappings and service imports. The match of the current message stays valid. */
static inline bool api_guard_reaches_api(struct delivery *d, struct account *a, slice subject)
{
    return subject.len > 0 && !api_guard_is_inbox(subject) && api_guard_follow(d, a, subject);
}

/* [online] Follows an already mapped subject through service imports and the exporters' mappings. Returns
 * true if `is_goal` accepts any subject on that path, or if the search is too long. `is_goal` must not call
 * delivery_match or publish. The sublist result of the current message stays valid. */
bool api_guard_import_path_has_match(struct delivery *, struct account *, slice subject,
                                     bool (*is_goal)(void *ctx, struct account *, slice subject), void *ctx);

/* Returns whether the message is something other than a request: a reply, a delivery or a republished
 * message. */
static inline bool api_guard_is_unrequested(const struct origin *from)
{
    return from->unrequested || (from->from == FROM_INTERNAL && !from->calls_api);
}

bool api_guard_withhold_call(struct delivery *, struct account *, slice subject);
/* Returns true if the message must be dropped, and then counts and logs that. */
static inline bool api_guard_withholds(struct delivery *d, const struct origin *from, struct account *a,
                                       slice subject)
{
    return api_guard_is_unrequested(from) && subject.len > 1 &&
           (subject.ptr[0] == '$' || (subject.ptr[0] == '_' && subject.ptr[1] == 'G')) &&
           api_guard_withhold_call(d, a, subject);
}

/* Returns whether the message must be marked as a non-request for another server, because the mappings or
 * imports beyond a leaf connection could turn its subject into an API call. */
bool api_guard_needs_mark(const struct origin *, const struct message *);

#endif
