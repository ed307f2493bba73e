#include "jetstream/stream/epoch_facts.h"

#include "jetstream/stream/runs.h"
#include "jetstream/stream/stream_private.h"
#include "raft/raft.h"
#include "store/format/hash.h"

struct stream_epochs *stream_epochs(struct stream *s)
{
    return &s->view.epochs;
}

void stream_epochs_reset(struct stream *s, slice group)
{
    int64_t hash = group.len == 0 ? 0 : 2 * (1 + (int64_t)(uint32_t)hash_chained(0, group));
    s->view.epochs = (struct stream_epochs){.group = hash};
}

void stream_epochs_begin(struct stream *s, uint64_t term, uint64_t index)
{
    const struct stream_epochs *all = &s->view.epochs;
    uint8_t oldest = 0, value[5 * UV_MAX_BYTES];
    for (uint8_t slot = 0; slot < (uint8_t)EPOCHS_KEPT; slot++) {
        /* An epoch from a later term means that all members have lost their terms, so it is erased. */
        if (all->slots[slot].term > term)
            (void)stream_record(s, FACT_EPOCH, slice_make(&slot, 1), SLICE_EMPTY);
        oldest = all->slots[slot].term < all->slots[oldest].term ? slot : oldest;
    }
    if (all->group == 0 || (term <= all->newest + RAFT_TERM_LEAP && !runs_recorded_before_first_epoch(s)))
        return;
    runs_copy_leader_epochs_to_record(s);
    size_t n = put_uv(value, (uint64_t)all->group);
    n += put_uv(value + n, term);
    n += put_uv(value + n, index);
    /* With a wrong clock, two diverged logs can reach the same Raft term, so a random number is added. */
    n += put_uv(value + n, (uint32_t)hash_fold(s->facts.index.seed, FACT_EPOCH));
    n += put_uv(value + n, all->opened_term > 0 && all->newest > all->opened_term + RAFT_TERM_LEAP);
    (void)stream_record(s, FACT_EPOCH, slice_make(&oldest, 1), slice_make(value, n));
}

void stream_epochs_apply_fact(struct stream *s, const struct fact *f)
{
    struct stream_epochs *all = &s->view.epochs;
    const struct consumer_registry *m = &s->consumer_registry;
    if (f->kind != FACT_EPOCH || f->name.len != 1 || f->name.ptr[0] >= EPOCHS_KEPT)
        return;
    struct byte_reader r = byte_reader_of(f->value);
    uint64_t group = take_uv(&r), term = take_uv(&r), index = take_uv(&r);
    bool valid = !r.bad && group == (uint64_t)all->group && term <= RAFT_NUMBER_MAX;
    (void)take_uv(&r); /* Skips the random number. Earlier releases wrote neither it nor the next flag. */
    const bool continues = take_uv(&r) == 1 && !r.bad;
    all->slots[f->name.ptr[0]] = (struct stream_epoch){valid ? term : 0, index, f->as_of, continues};
    all->newest = 0;
    for (size_t i = 0; i < EPOCHS_KEPT; i++)
        all->newest = all->slots[i].term > all->newest ? all->slots[i].term : all->newest;
    for (size_t i = 0; valid && i < m->count; i++)
        m->list[i]->ops->wake(m->list[i]->consumer);
}

void stream_epochs_read(struct stream *s, slice facts)
{
    struct byte_reader r = byte_reader_of(slice_from(facts, 1)); /* Skips the version byte. */
    while (!r.bad && reader_left(&r) > 0) {
        const struct fact f = fact_read(&r);
        if (!r.bad)
            stream_epochs_apply_fact(s, &f);
    }
}
