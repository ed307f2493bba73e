/* Any bytes as an entry of a stream's or consumer's log, as the snapshot of a stream, and as the entry or ack
 * of an MQTT queue: refused, or read into what is written and read again unchanged. */
#include "account/read_rules.h"
#include "fuzz.h"
#include "mqtt/queues/wire.h"
#include "unit/jetstream/group_log/entry_again.h"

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

static bool queue_spec_again(slice bytes, struct byte_buf *out)
{
    struct queue_spec spec;
    struct queue_filter_spec f;
    size_t count = 0;
    if (!queue_spec_read(bytes, &spec))
        return false;
    fuzz_check(queue_name_is_valid(spec.name));
    fuzz_check(read_rules_admit(spec.rules, SLICE_LIT("a.b")) ||
               !read_rules_cover(spec.rules, SLICE_LIT("a.*")));
    queue_spec_write(out, &spec);
    for (struct byte_reader r = byte_reader_of(spec.filters); queue_filter_next(&r, &f); count++)
        queue_filter_write(out, &f);
    fuzz_check(count == spec.filter_count);
    return true;
}

static bool queue_ack_again(slice bytes, struct byte_buf *out)
{
    struct queue_ack ack;
    if (!queue_ack_read(bytes, &ack))
        return false;
    queue_ack_write(out, &ack);
    return true;
}

static void check_stable(slice bytes, bool (*again)(slice, struct byte_buf *))
{
    struct byte_buf once = {0}, twice = {0};
    if (again(bytes, &once))
        fuzz_check(again(buf_view(&once), &twice) && slice_eq(buf_view(&once), buf_view(&twice)));
    buf_free(&once);
    buf_free(&twice);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct entry e, again;
    struct entry_scratch room = {0}, other = {0};
    struct byte_buf once = {0}, twice = {0};
    slice bytes = slice_make(data, size);
    if (entry_read(bytes, &room, &e) == ENTRY_OK) {
        entry_again(&e, &once);
        fuzz_check(!once.failed && entry_read(buf_view(&once), &other, &again) == ENTRY_OK);
        fuzz_check(again.op == e.op);
        entry_again(&again, &twice);
        fuzz_check(slice_eq(buf_view(&once), buf_view(&twice)));
    }
    read_state(bytes);
    check_stable(bytes, queue_spec_again);
    check_stable(bytes, queue_ack_again);
    entry_scratch_free(&room);
    entry_scratch_free(&other);
    buf_free(&once);
    buf_free(&twice);
    return 0;
}
