#include "jetstream/node/replica/replica.h"
#include "jetstream/node/replica/replica_private.h"
#include "jetstream/stream/epoch_facts.h"

void replica_yield_to_rollback(struct replica *r)
{
    r->rolled_back = true;
    stream_group_diverged(r->engine, JS_ROLLBACK_TEXT);
}

/* Returns whether a replica at this log position has entries that a rollback discarded when the epoch `next`
 * began. `next` may be NULL. */
static bool is_in_lost_history(const struct replica *r, struct stream_epoch place,
                               const struct stream_epoch *next)
{
    return place.term > 0 && next != NULL && next->term <= js_group_state(r->member.group).term &&
           (place.last > next->last || place.index >= next->index);
}

/* Raft cannot notice a rollback that a leader's snapshot covers, or one of the last entry that this replica
 * has applied. The replica may have applied the lost entries before its start, or while the others were cut
 * off. */
void replica_check_epochs(void *ctx)
{
    struct replica *r = ctx;
    const struct stream_epoch applied = {.term = r->noted.term, .index = r->noted.index};
    const struct stream_epochs *all = stream_epochs(r->member.stream->engine);
    /* `applied.term` is that of this log's last entry, which may be uncommitted. The leader's log may lack
     * that term altogether (raft/rollback.c), and only epochs_find_divergence handles that case. */
    if (js_group_state(r->member.group).role != RAFT_LEADER &&
        (is_in_lost_history(r, r->opened, epochs_after(all, r->opened.term)) ||
         is_in_lost_history(r, applied, epochs_find_divergence(all, applied.term))))
        replica_yield_to_rollback(r);
}

/* The store keeps the applied index, because the log does not show that its last entries were committed. */
void replica_note_applied(struct replica *r)
{
    struct stream_group_status s;
    stream_group_status(r->engine, &s);
    if (s.broken || s.applied <= r->noted.index)
        return;
    r->noted.term = js_group_state(r->member.group).pterm;
    r->noted.index = s.applied;
    store_note_applied(stream_store(r->member.stream->engine), r->noted);
}

void replica_load_applied(struct replica *r)
{
    const struct raft_status s = js_group_state(r->member.group);
    const struct store_applied stored = store_applied(stream_store(r->member.stream->engine));
    stream_epochs(r->member.stream->engine)->opened_term = s.pterm;
    r->noted = (struct store_applied){.group = hash_chained(0, r->member.config.name)};
    if (s.forgot || stored.group != r->noted.group || stored.term != s.pterm || stored.index > s.pindex)
        return;
    r->noted = stored;
    r->opened.index = stored.index > s.commit ? stored.index : s.commit;
}

bool replica_is_rolled_back(const struct replica *r)
{
    return r->rolled_back;
}

/* A copy of a running store can have read the snapshot long after the messages, on every member. No member
 * then has the messages in between, and applying the snapshot would only remove the earlier ones. Without its
 * log the member keeps its vote, and follows any member whose log fits. */
void replica_check_copied_snapshot(struct replica *r)
{
    const struct hosted_stream *h = r->member.stream;
    if (!r->checks_snapshot || !stream_ready(h->engine))
        return;
    r->checks_snapshot = false;
    if (!stream_group_drop_later_state(r->engine))
        return;
    log_wrn(r->member.node->options.log,
            "JetStream cluster stream '%.*s > %s' discards its Raft log, which was copied later than its "
            "messages",
            LOG_SLICE(h->account->name), h->name);
    raft_node_discard(raft_group_node(r->member.group), NULL);
}
