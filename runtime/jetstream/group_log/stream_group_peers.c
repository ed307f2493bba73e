/* Runs a stream group's catch-ups: its own fetch, and its feeds for other replicas. */
#include "jetstream/group_log/stream_group_private.h"
#include "base/must.h"
#include "store/repair.h"

#include <stdlib.h>
#include <string.h>

#define FEEDS_MAX 64 /* The most feeds at a time. A group has fewer replicas than that. */

static void drop_feed(struct feed **at)
{
    struct feed *f = *at;
    *at = f->next;
    catchup_feed_free(f->engine);
    free(f);
}

void group_subscribe_sync(struct stream_group *g, bool on)
{
    while (!on && g->feeds != NULL)
        drop_feed(&g->feeds);
    if (g->sync[0] != 0 && g->serves_catchup != on)
        g->link.subscribe(g->link.ctx, slice_str(g->sync), on);
    g->serves_catchup = on;
}

void group_fetch(struct stream_group *g, uint64_t last, uint64_t min_applied, int64_t now)
{
    g->sink.pause(g->sink.ctx, true);
    catchup_fetch_begin(&g->fetch, &g->link, g->stream, g->self, last, min_applied, now);
}

void stream_group_postpone_fetch(struct stream_group *g, bool on, int64_t now)
{
    if (on != g->postpones_fetch && catchup_fetch_runs(&g->fetch)) {
        catchup_fetch_restart(&g->fetch, now);
        g->sink.wake(g->sink.ctx);
    }
    g->postpones_fetch = on;
}

void stream_group_abandon_catchup(struct stream_group *g, int64_t now)
{
    uint64_t last = group_state(g).last;
    if (!catchup_fetch_runs(&g->fetch) || g->fetch.last <= last)
        return;
    const struct stream_entry skip = {.kind = STREAM_SKIP, .seq = last + 1, .count = g->fetch.last - last};
    if (store_repair_mark_lost_tail(store_local(stream_store(g->stream)), g->fetch.last) != STORE_OK ||
        stream_apply(g->stream, &skip, now, NULL) != STREAM_APPLIED)
        return;
    catchup_fetch_end(&g->fetch);
    g->sink.pause(g->sink.ctx, false);
    g->sink.wake(g->sink.ctx);
}

void stream_group_announce_again(struct stream_group *g)
{
    g->has_state = false;
}

void stream_group_new_leader(struct stream_group *g)
{
    g->new_leader = catchup_fetch_runs(&g->fetch);
    if (g->new_leader)
        g->sink.wake(g->sink.ctx);
}

/* Handles a replica's catch-up request by starting a feed. Normally only the leader replies. If there is no
 * leader, because the replicas with the longest logs lack messages, any replica that has the messages
 * replies. */
static void on_catchup_request(struct stream_group *g, slice inbox, slice body, int64_t now)
{
    struct catchup_request r;
    SCOPED_SCRATCH room = {0};
    size_t count = 0;
    if ((!group_leads(g) && g->sink.has_leader(g->sink.ctx)) || inbox.len == 0 ||
        catchup_read_request(body, &room, &r) != ENTRY_OK || g->applied < r.min_applied)
        return; /* The replica repeats its request. */
    if (group_state(g).last < r.last) {
        if (group_leads(g))
            g->sink.step_down(g->sink.ctx);
        return;
    }
    for (struct feed **at = &g->feeds; *at != NULL;) {
        if (catchup_feed_serves((*at)->engine, &r, inbox))
            return;
        if (slice_eq(catchup_feed_peer((*at)->engine), r.peer)) {
            drop_feed(at);
        } else {
            at = &(*at)->next;
            count++;
        }
    }
    if (count < FEEDS_MAX) {
        struct feed *f = must_malloc(sizeof *f);
        f->engine = catchup_feed_new(&g->link, g->stream, &r, inbox, g->outstanding, now);
        f->next = g->feeds;
        g->feeds = f;
    }
}

bool stream_group_defers(struct stream_group *g, slice subject, slice body)
{
    return catchup_fetch_runs(&g->fetch) && slice_eq_str(subject, g->fetch.inbox) &&
           !stream_keeps_up(g->stream, body.len);
}

void stream_group_message(struct stream_group *g, slice subject, slice reply, slice body, int64_t now)
{
    if (g->stream == NULL || !stream_ready(g->stream))
        return;
    if (slice_eq_str(subject, g->sync)) {
        on_catchup_request(g, reply, body, now);
    } else if (catchup_fetch_message(&g->fetch, subject, reply, body, now)) {
        if (g->fetch.feeder_index > g->ahead_through)
            g->ahead_through = g->fetch.feeder_index;
        catchup_fetch_end(&g->fetch);
        g->save_soon = true;
        g->sink.pause(g->sink.ctx, false);
    } else {
        for (struct feed *f = g->feeds; f != NULL && !catchup_feed_on_ack(f->engine, subject, body, now);)
            f = f->next;
    }
    g->sink.wake(g->sink.ctx);
}

/* Returns the last index of the log that has changed the store, in whole or in part. */
static uint64_t store_index(const struct stream_group *g)
{
    const struct committed *c = g->log.first;
    uint64_t index = c != NULL && (c->at > 0 || g->policy.expiring) ? c->index : g->processed;
    return index > g->ahead_through ? index : g->ahead_through;
}

bool group_peers_turn(struct stream_group *g, int64_t now)
{
    bool any = false, more;
    if (g->new_leader)
        catchup_fetch_restart(&g->fetch, now);
    g->new_leader = false;
    if (catchup_fetch_runs(&g->fetch) && !g->postpones_fetch && g->fetch.at <= now)
        catchup_fetch_turn(&g->fetch, slice_str(g->sync), now);
    for (struct feed **at = &g->feeds; *at != NULL;) {
        more = false;
        if (catchup_feed_turn((*at)->engine, store_index(g), now, &more))
            at = &(*at)->next;
        else
            drop_feed(at);
        any |= more;
    }
    return any;
}

int64_t group_peers_deadline(const struct stream_group *g)
{
    int64_t at = g->postpones_fetch ? STORE_TIME_NONE : g->fetch.at;
    for (const struct feed *f = g->feeds; f != NULL; f = f->next) {
        int64_t then = catchup_feed_deadline(f->engine);
        at = at == STORE_TIME_NONE || then < at ? then : at;
    }
    return at;
}

uint64_t stream_group_lag(const struct stream_group *g, slice peer)
{
    for (const struct feed *f = g->feeds; f != NULL; f = f->next) {
        if (slice_eq(catchup_feed_peer(f->engine), peer))
            return catchup_feed_lag(f->engine);
    }
    return 0;
}
