#include "store/deletes.h"

#include "base/turn_work.h"
#include "store/format/stream_state.h"

enum store_rc store_deletes_begin(struct store_deletes *d, slice blocks)
{
    struct byte_reader r = byte_reader_of(blocks);
    uint64_t first, count;
    while (stream_state_get_block(&r, &first, &count, &d->set))
        seqset_free(&d->set);
    if (r.bad)
        return STORE_BAD_STATE;
    buf_slice(&d->blocks, blocks);
    if (!d->blocks.failed)
        return STORE_OK;
    store_deletes_end(d);
    return STORE_NO_MEMORY;
}

/* Moves to the next range, which is empty at the start of a set. Returns STORE_EOF after the last one. */
static enum store_rc next_range(struct store_deletes *d)
{
    uint64_t first = 0, last, count = 0;
    if (seqset_next_run(&d->set, d->end, &d->first, &last)) {
        d->end = last + 1;
        return STORE_OK;
    }
    if (d->at == d->blocks.len)
        return STORE_EOF;
    seqset_free(&d->set);
    struct byte_reader r = byte_reader_of(slice_from(buf_view(&d->blocks), d->at));
    if (!stream_state_get_block(&r, &first, &count, &d->set))
        /* The bytes have been decoded once already, so only an allocation can fail. */
        return STORE_NO_MEMORY;
    d->at = d->blocks.len - reader_left(&r);
    d->first = first;
    d->end = first + count;
    return STORE_OK;
}

enum store_rc store_deletes_step(struct store *s, struct store_deletes *d, uint64_t deadline)
{
    do {
        enum store_rc rc =
            d->first < d->end ? store_remove_range(s, d->first, d->end - 1, deadline) : STORE_OK;
        if (rc != STORE_OK)
            return rc;
        d->first = d->end;
        if ((rc = next_range(d)) != STORE_OK)
            return rc == STORE_EOF ? STORE_OK : rc;
        turn_spend(1);
    } while (turn_spent() < deadline);
    return STORE_MORE;
}

void store_deletes_end(struct store_deletes *d)
{
    buf_free(&d->blocks);
    seqset_free(&d->set);
    *d = (struct store_deletes){0};
}
