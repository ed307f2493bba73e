/* stray_inbox.h: keeps replies out of a stream on a subject such as "*.orders.>".
 *
 * The leading wildcard is meant for application subjects only. A user could otherwise choose an inbox that
 * the stream stores, and read there a reply that its deny list withholds. The function is pure.
 *
 * Tests: test_on_behalf */
#ifndef DELIVERY_STRAY_INBOX_H
#define DELIVERY_STRAY_INBOX_H

#include "account/permissions.h"
#include "interest/sublist.h"

/* Returns whether the subject is an inbox and the subscription's pattern is like "*.orders.>": a "*" and then
 * a literal token. The caller has matched the two already. */
static inline bool is_inbox_under_leading_wildcard(const struct sub *sub, slice subject)
{
    const slice pattern = sub_subject(sub);
    return pattern.ptr[0] == '*' && pattern.len > 2 && slice_starts(subject, SLICE_LIT("_INBOX")) &&
           !permissions_begins_with_wildcard(slice_from(pattern, 2));
}

#endif
