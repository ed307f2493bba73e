/* Lets a replica perform an erase whose log entry it has missed. A snapshot alone shows only a removal.
 *
 * Each replica records an erase as a FACT_ERASED, which snapshots include. A replica that installs a snapshot
 * overwrites those messages before it applies further entries. The leader removes the fact when every member
 * has reported the erase (node/replica/erasure.h), so facts accumulate only while a member is offline. */
#include "jetstream/group_log/stream_group_private.h"
#include "jetstream/stream/history.h"

#include "base/turn_work.h"

bool group_record_message_erase(struct stream_group *g, uint64_t seq, uint64_t index)
{
    uint8_t name[UV_MAX_BYTES], value[UV_MAX_BYTES];
    SCOPED_BUF fact = {0};
    g->last_erase = index;
    if (stream_config(g->stream)->storage != STORE_FILE)
        return true;
    fact_write(&fact, &(struct fact){FACT_ERASED, slice_make(name, put_uv(name, seq)),
                                     slice_make(value, put_uv(value, index)), 0});
    return !fact.failed && stream_apply_fact(g->stream, buf_view(&fact), g->cursor) == STORE_OK;
}

static const struct fact *next_erase_record(const struct stream_group *g, const struct fact *f)
{
    do
        f = facts_next(stream_facts(g->stream), f);
    while (f != NULL && f->kind != FACT_ERASED);
    return f;
}

enum store_rc group_queue_erases_from_snapshot(struct stream_group *g, uint64_t index)
{
    for (const struct fact *f = NULL; (f = next_erase_record(g, f)) != NULL;) {
        struct byte_reader name = byte_reader_of(f->name);
        buf_u64(&g->missed_erases, take_uv(&name));
    }
    g->missed_through = index;
    return g->missed_erases.failed ? STORE_NO_MEMORY : STORE_OK;
}

struct gap_search {
    uint64_t seq;
    bool found;
};

static bool visit_deleted_range_until_seq(void *search, uint64_t first, uint64_t last)
{
    struct gap_search *s = search;
    s->found = first <= s->seq && s->seq <= last;
    return last < s->seq;
}

/* Overwrites an erased message's bytes, but only if the snapshot has removed the message. A tier needs no
 * action, because the snapshot's manifest already reflects the erase. */
static enum store_rc overwrite_message_if_removed(struct store *local, uint64_t seq)
{
    struct store_state st;
    bool removed;
    store_state(local, &st);
    struct gap_search search = {seq, seq < st.first};
    if (seq == 0 || seq > st.last)
        return STORE_OK;
    enum store_rc rc =
        search.found ? STORE_OK : store_deleted_from(local, seq, visit_deleted_range_until_seq, &search);
    return rc == STORE_OK && search.found ? store_remove(local, seq, STORE_REMOVE_ERASE, &removed) : rc;
}

bool group_apply_missed_erases(struct stream_group *g)
{
    struct byte_buf *left = &g->missed_erases;
    if (left->len == 0)
        return true;
    while (left->len > 0) {
        if (g->stopped || turn_is_overdue() || !stream_keeps_up(g->stream, 0))
            return false;
        left->len -= sizeof(uint64_t);
        if (overwrite_message_if_removed(store_local(stream_store(g->stream)),
                                         get_u64(left->ptr + left->len)) != STORE_OK)
            group_stop(g, STREAM_GROUP_BROKEN, "a message could not be erased");
        turn_spend(1);
    }
    buf_free(left);
    if (!g->stopped && g->last_erase < g->missed_through)
        g->last_erase = g->missed_through;
    return !g->stopped;
}

uint64_t stream_group_last_erase_index(const struct stream_group *g)
{
    return g->last_erase;
}

/* A FACT_ERASED with an index beyond the log came with a backup of another Raft group, so drop it too. */
bool stream_group_drop_erase_records(struct stream_group *g, uint64_t through)
{
    for (const struct fact *f = NULL; (f = next_erase_record(g, f)) != NULL;) {
        if ((fact_number(f) <= through || fact_number(f) > g->processed + 1) &&
            !stream_record(g->stream, FACT_ERASED, f->name, SLICE_EMPTY))
            return false;
    }
    return true;
}
