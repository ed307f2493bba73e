/* grants.h: permissions that name a stream, consumer, bucket, object store or service (docs/grants.md).
 *
 * A grant is expanded into ordinary allow lists before anything is enforced. A name may contain {{claim}},
 * which stays in the subjects until a token fills it in. The functions are pure, and allocate only in the
 * caller's arena. */
#ifndef ACCOUNT_GRANTS_H
#define ACCOUNT_GRANTS_H

#include "account/permissions.h"
#include "base/arena.h"

#include <midge/memory.h>

/* The configuration and the commands make their keys and flags from this list. X(kind, key, flag, value,
 * help)
 */
/* clang-format off */
#define GRANTS(X) \
    X(GRANT_READ_STREAM, "read_stream", "read-stream", "STREAM", "get the stream's info and messages") \
    X(GRANT_USE_CONSUMER, "use_consumer", "use-consumer", "STREAM.CONSUMER", "pull from the consumer, and ack") \
    X(GRANT_CREATE_CONSUMERS, "create_consumers", "create-consumers", "STREAM", "read the stream, and create, use and delete its consumers") \
    X(GRANT_MANAGE_STREAM, "manage_stream", "manage-stream", "STREAM", "create, change, purge and delete the stream and its consumers") \
    X(GRANT_READ_BUCKET, "read_bucket", "read-bucket", "BUCKET", "get, list and watch the bucket's keys") \
    X(GRANT_WRITE_BUCKET, "write_bucket", "write-bucket", "BUCKET", "read, put and delete the bucket's keys") \
    X(GRANT_MANAGE_BUCKET, "manage_bucket", "manage-bucket", "BUCKET", "write, create, change and delete the bucket") \
    X(GRANT_READ_OBJECTS, "read_objects", "read-objects", "STORE", "get, list and watch the store's objects") \
    X(GRANT_WRITE_OBJECTS, "write_objects", "write-objects", "STORE", "read, put and delete the store's objects") \
    X(GRANT_MANAGE_OBJECTS, "manage_objects", "manage-objects", "STORE", "write, create, change and delete the object store") \
    X(GRANT_OFFER_SERVICE, "offer_service", "offer-service", "SERVICE", "receive the service's requests, and reply") \
    X(GRANT_CALL_SERVICE, "call_service", "call-service", "SERVICE", "send requests to the service") \
    X(GRANT_INBOX, "inbox", "inbox", "PREFIX", "receive replies below this prefix, instead of the shared _INBOX")
/* clang-format on */

#define GRANT_KIND(kind, key, flag, value, help) kind,
enum grant_kind { GRANTS(GRANT_KIND) GRANT_KINDS };
#undef GRANT_KIND

enum { GRANT_NAME_MAX = 1024 }; /* bytes */

/* A user JWT with this tag has lists that were made from grants. */
#define GRANTS_TAG "midge.grants"

/* The default max_connect_line of a server that accepts JWTs. It exceeds the default max_control_line,
 * because a user JWT with the allow lists of a few grants is already longer than that. */
enum { GRANTS_CONNECT_MAX = 64 << 10 };

struct grant {
    enum grant_kind kind;
    slice name;
};

/* Returns what is wrong with the grant's name, as a static text, or NULL. */
const char *grant_fault(const struct grant *);

/* Adds the subjects of one or more grants without a fault to the allow lists of *p, and sets `has_grants`.
 * Unless a grant or the subscribe list names an inbox, the last subscribe entry is then the shared inbox.
 * Returns false on allocation failure. */
bool grants_expand(const struct grant *grants, size_t count, struct permissions_config *p, struct arena *);

/* Returns whether the subscribe allow list names an inbox, apart from the shared one that grants have added.
 */
bool grants_has_own_inbox(const struct permissions_config *);

/* Returns whether the message is a consumer's delivery to an inbox, and the user may no longer read from that
 * consumer. A pull request or push consumer can outlast the grant that allowed it. Call this for a delivery
 * whose ack subject is marked (see GRANTS_HEADER), or if principal_must_check_deliveries returns true. The
 * permissions may be NULL. */
bool grants_withhold_delivery(const struct permissions *, slice subject, slice reply);

/* The server of a user with grants adds this header to that user's pulls, and to its requests to create a
 * consumer. The consumer then *marks* its deliveries: the last number of their ack subjects gets a leading
 * zero. Every server checks a marked delivery with grants_withhold_delivery, even if it has never seen a
 * grant. */
#define GRANTS_HEADER "Midge-Granted"

static inline bool grants_delivery_needs_check(slice reply)
{
    size_t at = reply.len;
    while (at > 0 && reply.ptr[at - 1] != '.')
        at--;
    return at + 1 < reply.len && reply.ptr[at] == '0';
}

enum { GRANTS_SUBJECT_MAX = 4096 }; /* bytes of room for the next function */

/* If the subject is "$JS.DOMAIN.API.REST", sets *domain and returns the subject that the domain's own clients
 * use, and that grants therefore name. The result points into `subject` or `room`. Returns an empty slice for
 * any other subject, or if the room is too small. */
slice grants_subject_in_domain(slice subject, slice *domain, struct codec_out *room);

#endif
