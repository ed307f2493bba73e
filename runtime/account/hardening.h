/* hardening.h: the keys of the configuration's `hardening` block. docs/security.md explains them. A reload
 * can change only check_targets and check_reads. */
#ifndef ACCOUNT_HARDENING_H
#define ACCOUNT_HARDENING_H

#include <stdbool.h>

struct hardening {
    /* Each of these two keys has three states. True sets the check_ field (strict checks), false sets the
     * ignore_ field (no checks), and an absent key sets neither (the default checks). */
    bool check_targets, ignore_targets;
    bool check_reads, ignore_reads;
    bool require_callout_permissions;
    bool match_websocket_tls;
    bool guard_websocket;
    bool discard_unchecked_wills;
    bool limit_consumers;
};

#endif
