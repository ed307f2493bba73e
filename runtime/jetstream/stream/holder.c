#include "jetstream/stream/holder.h"

#include "jetstream/stream/stream_private.h"

void stream_set_holder(struct stream *s, struct stream_holder *holder)
{
    s->consumer_registry.holder = holder;
}

bool stream_leads(const struct stream *s)
{
    return s->leads;
}

void stream_check_interest_from(struct stream *s, uint64_t seq)
{
    if (s->config.retention != RETENTION_LIMITS)
        retention_sweep(s, seq);
}

bool stream_is_releasing(const struct stream *s)
{
    return s->consumer_registry.settled.len > 0 || s->consumer_registry.sweep_from != 0 ||
           s->policy.uninformed;
}

bool stream_has_unsynced_removal(const struct stream *s)
{
    struct store_progress p;
    if (is_replicated(s)) /* A disk failure cannot undo a replicated removal: the Raft log repeats it. */
        return false;
    if (s->purges != NULL || s->removal != NULL || s->postponed_removals > 0)
        return true;
    if (s->consumer_registry.holder->removal_mark == 0)
        return false;
    store_progress(s->store, &p);
    if (p.durable >= s->consumer_registry.holder->removal_mark || (s->waiting.len == 0 && !s->rewound))
        s->consumer_registry.holder->removal_mark = 0;
    return s->consumer_registry.holder->removal_mark != 0;
}

bool stream_has_durable_msg_id(const struct stream *s, slice id)
{
    const uint64_t seq = s->rewound ? 0 : msg_ids_find(&s->ids, id, stream_last_time(s), INT64_MAX);
    return seq != 0 && seq <= stream_visible(s);
}

uint64_t stream_seq_of_ids_dropped_next(const struct stream *s)
{
    const size_t newer = lasting_ids(s) / 2;
    return s->ids.count > newer ? msg_ids_seq_at_index(&s->ids, s->ids.count - newer - 1) : 0;
}

bool stream_store_own(struct stream *s, slice subject, slice data, int64_t now)
{
    const struct stream_entry e = {.kind = STREAM_STORE,
                                   .sourced = true,
                                   .as_stored = true,
                                   .admitted = true,
                                   .ts = stream_wall(s, now),
                                   .message = {.subject = subject, .data = data}};
    if (!s->leads || s->config.sealed)
        return false;
    stream_wake(s, STREAM_NOW);
    return is_replicated(s) ? stream_submit(s, &e, now) : stream_apply(s, &e, now, NULL) == STREAM_APPLIED;
}

bool stream_remove_own(struct stream *s, uint64_t seq)
{
    bool ok, removed;
    if (is_replicated(s)) {
        ok = s->options.log.propose(s->options.log.ctx,
                                    &(struct stream_entry){.kind = STREAM_REMOVE, .seq = seq});
    } else {
        enum store_rc rc = store_remove(s->store, seq, STORE_REMOVE, &removed);
        ok = rc == STORE_OK || rc == STORE_NOT_FOUND;
    }
    if (ok) /* After a failure the stream is not woken, because the next turn would only fail again. */
        stream_wake(s, STREAM_NOW);
    return ok;
}
