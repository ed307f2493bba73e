/* copy_rules.h: how the server treats control headers when it derives a message from another (for a schedule,
 * source, mirror, republish, dead letter or delete marker), and how the limits of the receiving stream apply
 * to such messages. The tables are in copy_rules.c. Pure functions; any thread. */
#ifndef JETSTREAM_CONFIG_COPY_RULES_H
#define JETSTREAM_CONFIG_COPY_RULES_H

#include "jetstream/config/stream_config.h"

enum copy_kind {
    COPY_NONE, /* a client's message */
    COPY_SCHEDULE,
    COPY_SOURCE,
    COPY_MIRROR,
    COPY_REPUBLISH, /* A republished message, as a stream that listens on its subject stores it. */
    COPY_DEAD_LETTER,
    COPY_REDRIVE, /* A dead letter that is redriven. */
    COPY_MARKER,  /* a delete marker, which stands in for an expired message */
    COPY_KINDS
};

#define COPY_PREFIX "Midge-Original-"
enum copy_action { COPY_KEEP, COPY_DROP, COPY_RENAME /* The header name gets the prefix COPY_PREFIX. */ };

/* Returns what happens to a header line in a derived message of this kind. Only COPY_REPUBLISH needs the
 * receiving stream `to`. */
enum copy_action copy_action_for(enum copy_kind, slice line, const struct stream_config *to);
/* Appends the header lines that a derived message of this kind keeps, byte for byte. Returns true if it has
 * left one out. */
bool copy_header_lines(struct codec_out *, enum copy_kind, slice lines, const struct stream_config *to);

/* How a derived message is exempt from the limits for a client's message. A sealed stream and the quotas
 * allow no exemption. */
struct copy_limits {
    bool body_only;    /* max_msg_size does not count the headers */
    bool never_evicts; /* a full stream refuses it, whatever the discard policy */
    bool replaces;     /* max_msgs does not count it, because it takes the place of another message */
};
struct copy_limits copy_limits_of(enum copy_kind);

#endif
