/* rehearsal.h: reports what the default rules would refuse while `hardening.check_targets` or `check_reads`
 * is false (docs/security.md).
 *
 * The server counts every such message, and logs each distinct violation once per user. When its table of
 * logged violations is full, it rate-limits the log lines instead. Any thread may call the function, which
 * takes no lock but the log's.
 *
 * Tests: test_on_behalf */
#ifndef DELIVERY_REHEARSAL_H
#define DELIVERY_REHEARSAL_H

#include "delivery/delivery.h"

struct rehearsal_finding {
    const struct account *account;
    const struct permissions *permissions;
    slice user;          /* the name or key of the user; may be empty */
    const char *label;   /* names the connection in the log */
    const char *refusal; /* the target, the violated rule, and the entry that would allow it */
    slice key;           /* the part of the target by which repeated reports are recognized */
    const char *rule;    /* the violated rule, without the target */
};

void rehearsal_log_violation(struct delivery_host *, const struct rehearsal_finding *);

#endif
