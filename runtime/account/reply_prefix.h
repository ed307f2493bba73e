/* reply_prefix.h: finds the subject after the prefixes with which gateways route replies.
 *
 * A server removes such a prefix when the reply has reached its cluster, and publishes on the rest. Every
 * permission is therefore checked against the rest (docs/internals/prefixes.md). Any thread may call this. */
#ifndef ACCOUNT_REPLY_PREFIX_H
#define ACCOUNT_REPLY_PREFIX_H

#include <midge/slice.h>

enum {
    REPLY_PREFIX_GATEWAY = sizeof "_GR_.CCCCCC.SSSSSS." - 1, /* hashes of a cluster and a server */
    REPLY_PREFIX_OLD_GATEWAY = sizeof "$GR.CCCC." - 1,       /* the Go server still routes this form */
};

/* Returns `subject` without all its gateway prefixes, of which each hop removes one. Like the servers that
 * route by them, it goes by their length and not by their tokens. The result points into `subject`. */
static inline slice reply_prefix_strip(slice subject)
{
    for (;;) {
        if (subject.len > REPLY_PREFIX_GATEWAY && slice_starts(subject, SLICE_LIT("_GR_.")))
            subject = slice_from(subject, REPLY_PREFIX_GATEWAY);
        else if (subject.len > REPLY_PREFIX_OLD_GATEWAY && slice_starts(subject, SLICE_LIT("$GR.")))
            subject = slice_from(subject, REPLY_PREFIX_OLD_GATEWAY);
        else
            return subject;
    }
}

#endif
