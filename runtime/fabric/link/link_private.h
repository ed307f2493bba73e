/* link_private.h: the functions that the files of a link share. They run on the link's loop unless marked. */
#ifndef FABRIC_LINK_PRIVATE_H
#define FABRIC_LINK_PRIVATE_H

#include "fabric/link/link.h"

/* The minimum size in bytes of a request that is paced when the link has a backlog. */
enum { LINK_LARGE_REQUEST = 4096 };

static inline struct link *link_of(struct net_conn *c)
{
    return CONTAINER_OF(c, struct link, conn);
}

/* Copies the current settings into the link. It runs at each read, so a reload takes effect with the peer's
 * next PING at the latest. */
static inline void link_apply_new_settings(struct link *l)
{
    const struct link_settings *now = link_settings_of(l->params);
    l->parser.max_control_line = now->max_control_line;
    l->conn.write_deadline = now->write_deadline;
    l->late_closes = now->late_closes;
}

/* ---- link_read.c ---- */

size_t link_on_bytes(struct net_conn *conn, slice all);
void link_on_payload_received(struct net_conn *conn);
void link_free_incomplete_message(struct link *l);

/* ---- link_note.c ---- */

/* Returns whether `in` begins with an incomplete line that may be a note. */
bool link_is_partial_note(slice in);
/* Handles a +OK line, which may carry a note from a midge server. */
void link_on_ok_line(struct link *l, slice line);

/* ---- link_ping.c ---- */

/* Schedules the first PING. If the link may not send PINGs yet (`silent`) by then, it is closed as stale. */
void link_begin_pinging(struct link *l);
void link_on_pong(struct link *l);
void link_begin_liveness_check(struct link *l);

/* ---- link_compress.c ---- */

void link_choose_compression_level(struct link *l, int64_t rtt);

/* ---- link_tls.c ---- */

void link_on_tls_handshake_done(struct net_conn *conn, const char *error);

/* ---- link_pace.c ---- */

/* Sends the peer the pace that delivering its message on `subject` has incurred, and clears d->pacing.
 * `account` is the name in the frame, which may be empty. */
void link_report_pace(struct link *l, struct delivery *d, slice account, slice subject);
/* Handles the words of the peer's note PACE. */
void link_on_pace_note(struct link *l, slice words);
/* [any loop, under the outbox lock] Adds the cost of a queued frame to d->pacing. */
void link_charge_pace(struct link *l, struct delivery *d, const struct codec_fabric_msg *m);

#endif
