/* Any bytes as an entry of a stream's or consumer's log, and as the snapshot of a stream: refused, or read
 * into what is written and read again unchanged. */
#include "fuzz.h"
#include "unit/entry_again.h"

static void read_state(slice bytes)
{
    struct entry_scratch room = {0};
    struct stream_state_head h;
    struct seqset set = {0};
    slice blocks;
    uint64_t first, count, n = 0;
    if (entry_read_state(bytes, &room, &h, &blocks) == ENTRY_OK) {
        struct byte_reader r = byte_reader_of(blocks);
        for (; stream_state_get_block(&r, &first, &count, &set); n++)
            seqset_free(&set);
        fuzz_check(n <= bytes.len);
    }
    entry_scratch_free(&room);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct entry e, again;
    struct entry_scratch room = {0}, other = {0};
    struct byte_buf once = {0}, twice = {0};
    slice bytes = slice_make(data, size);
    struct entry_batch batch;
    bool ends;
    if (entry_read(bytes, &room, &e) == ENTRY_OK) {
        entry_again(&e, &once);
        fuzz_check(!once.failed && entry_read(buf_view(&once), &other, &again) == ENTRY_OK);
        fuzz_check(again.op == e.op);
        entry_again(&again, &twice);
        fuzz_check(slice_eq(buf_view(&once), buf_view(&twice)));
        if (e.op == ENTRY_BATCH || e.op == ENTRY_BATCH_END)
            fuzz_check(entry_read_batch(bytes, &batch, &ends) && batch.seq == e.batch.seq);
    }
    read_state(bytes);
    entry_scratch_free(&room);
    entry_scratch_free(&other);
    buf_free(&once);
    buf_free(&twice);
    return 0;
}
