/* announcements.h: the streams that servers are about to bring into the cluster, so that the meta leader lets
 * no client create others in their place. A second set has the streams that are on other volumes.
 *
 * An announcement is a server's ID, a NUL byte, and entries for streams as in adopt_list.h. It counts for
 * three seconds, or until that server's next one. The functions have no I/O, and belong to the meta group's
 * thread. Times are monotonic. */
#ifndef JETSTREAM_CLUSTER_ANNOUNCEMENTS_H
#define JETSTREAM_CLUSTER_ANNOUNCEMENTS_H

#include "store/format/bytes.h"

#define ANNOUNCEMENT_MAX  ((size_t)512 << 10) /* bytes, after which a server adds no further stream */
#define ANNOUNCEMENTS_MAX 32

/* The latest announcement of each server. A zeroed struct is empty. */
struct announcements {
    struct announcement {
        struct byte_buf body;
        int64_t until;
    } latest[ANNOUNCEMENTS_MAX];
};

/* Keeps a copy of an announcement, unless it is invalid or there is no room. */
void announcements_note(struct announcements *, slice body, int64_t now);
/* Returns whether a server has announced that it brings this stream. */
bool announcements_have_stream(const struct announcements *, slice account, slice stream, int64_t now);
/* Calls `is_silent` with the ID of each server that has announced this stream for adoption by the cluster.
 * Returns true if a call does, which means that the server does not respond. */
bool announcements_is_stream_on_silent_server(const struct announcements *, slice account, slice stream,
                                              bool (*is_silent)(void *ctx, slice id), void *ctx);
/* Returns whether the server of that name has an unexpired announcement. */
bool announcements_have_server(const struct announcements *, slice server, int64_t now);
void announcements_free(struct announcements *);

#endif
