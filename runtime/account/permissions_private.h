/* permissions_private.h: what permissions.c and replies.c share. Private to this folder. */
#ifndef ACCOUNT_PERMISSIONS_PRIVATE_H
#define ACCOUNT_PERMISSIONS_PRIVATE_H

#include "account/permissions.h"
#include "interest/subject_set.h"
#include <midge/memory.h>
#include <stdatomic.h>

struct compiled_rules {
    struct subject_set *allow; /* NULL: everything */
    struct subject_set *deny;  /* NULL: nothing */
    /* The entries of `deny` that are not for the servers' own subjects or for inboxes. NULL: none */
    struct subject_set *deny_data;
    struct subject_set *named; /* the entries of `allow` that begin with "$"; NULL: none */
    bool allows_by_queue;      /* an entry of `allow` names a queue */
    bool allows_nothing;       /* The allow list is present and empty. */
};

struct permissions {
    _Atomic int64_t refs;
    struct compiled_rules publish;
    struct compiled_rules subscribe;
    struct subject_set *replies; /* NULL: none */
    struct codec_out inbox_prefix;
    bool has_grants;
    bool guards_inboxes;             /* see permissions_inbox_may_be_foreign */
    struct subject_set *own_inboxes; /* The subscribe allow entries for the user's own inboxes, or NULL. */
    slice hiding_entry;              /* an entry of subscribe.deny_data without a queue group, or empty */
    bool names_shared_inbox;         /* The user may publish or subscribe to all of "_INBOX.>". */
    uint64_t seed;
    bool responses;
    int64_t max_responses; /* negative: unlimited */
    int64_t response_ns;   /* negative: unlimited */
    struct codec_out json; /* as configured, for the user to see */
    struct codec_out read_rules;
};

/* What the lists say, responses apart, without a cache: for any thread. */
bool permissions_publish_static(const struct permissions *p, slice subject);

#endif
