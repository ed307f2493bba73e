/* hardening.h: the keys of the configuration's `hardening` block. docs/security.md explains them. They never
 * change while a server runs. */
#ifndef ACCOUNT_HARDENING_H
#define ACCOUNT_HARDENING_H

#include <stdbool.h>

struct hardening {
    bool check_targets;
    bool check_reads;
    bool require_callout_permissions;
    bool match_websocket_tls;
    bool guard_websocket;
    bool limit_consumers;
};

#endif
