/* usage_report.h: the bytes in which a server reports an account's usage to the others
 * (docs/spec/jetstream-cluster.md, section 7.5). The functions keep no state, and any thread may call them.
 */
#ifndef JETSTREAM_USAGE_REPORT_H
#define JETSTREAM_USAGE_REPORT_H

#include "jetstream/catalog/account_usage.h"

enum { USAGE_REPORT_MIN = 32, USAGE_REPORT_MAX = 174 }; /* bytes; others may send longer ones */

struct usage_report {
    uint64_t bytes[USAGE_TIERS][USAGE_KINDS]; /* USAGE_ALL has the sum, with the bytes of no known tier */
    uint64_t requests, errors;
};

/* Fills in a zeroed report. Returns false if the body, a tier's name or a record is cut off. */
bool usage_report_read(slice body, struct usage_report *);
/* Writes this server's report into a zeroed buffer and returns its length. The first record has the usage of
 * an account without tiers, and `all_tiers` adds a record for each tier. A Go server remembers every tier
 * that it has seen, so `all_tiers` must stay set for an account that has had tiers. */
size_t usage_report_write(uint8_t body[USAGE_REPORT_MAX], const struct account_usage *,
                          const struct catalog_account *, bool all_tiers);

/* Adds a report to a sum of reports. */
void usage_report_add(struct usage_report *sum, const struct usage_report *);
/* Stores a sum of reports as the other servers' share of an account's usage. */
void usage_report_apply(struct account_usage *, struct usage_report sum);

#endif
