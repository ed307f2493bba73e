/* trust_count.h: counts the logins that `resolver_pinned_accounts` has refused, for varz. Any thread may
 * call these functions. */
#ifndef IDENTITY_TRUST_COUNT_H
#define IDENTITY_TRUST_COUNT_H

#include "identity/trust.h"

/* Adds `more` to the counter. */
void trust_count_refusals(struct trust *t, uint64_t more);
uint64_t trust_refusals(const struct trust *t); /* returns the counter, or 0 if `t` is NULL */

#endif
