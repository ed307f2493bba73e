/* trust_count.h: how many logins `resolver_pinned_accounts` has refused, for varz. Any thread. */
#ifndef IDENTITY_TRUST_COUNT_H
#define IDENTITY_TRUST_COUNT_H

#include "identity/trust.h"

void trust_count_refusals(struct trust *t, uint64_t more);
uint64_t trust_refusals(const struct trust *t); /* 0 of NULL */

#endif
