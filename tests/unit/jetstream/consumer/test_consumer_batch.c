/* What the deliveries of one batch share: the start of the ack subject, and the count of pending messages. */
#include "consumer_rig.h"
#include "jetstream/consumer/consumer_private.h"

#include <midge/ack.h>

#define STREAM "{\"name\":\"S\",\"subjects\":[\"a\"]}"
#define PULL   "{\"durable_name\":\"c\",\"ack_policy\":\"explicit\"}"

static void a_batch_passes_gaps_and_the_next_one_counts_new_messages(void)
{
    for (int on_disk = 0; on_disk < 2; on_disk++) {
        struct rig r;
        rig_stream(&r, on_disk, STREAM);
        rig_consumer(&r, PULL);
        for (int i = 0; i < 14; i++)
            put(&r, "a", "x");
        drop(&r, 2);
        drop(&r, 4);
        drop(&r, 5);
        fetch(&r, "in", "3");
        says(&r, "in a 1.1.1.10 x\nin a 1.3.2.9 x\nin a 1.6.3.8 x\n");
        const struct store_append more = {.ts = r.now, .subject = SLICE_LIT("a")};
        uint64_t seq; /* It is not visible yet, so nobody tells the consumer. */
        CU_ASSERT_EQUAL(store_append(r.store, &more, r.now, &seq), STORE_OK);
        ack(&r, 3, "-NAK");
        fetch(&r, "in", "3");
        says(&r, "in a 2.3.4.9 x\nin a 1.7.5.8 x\nin a 1.8.6.7 x\n");
        rig_stop(&r);
    }
}

static void an_ack_subject_fits_its_buffer_with_any_domain(void)
{
    static uint8_t domain[2000];
    const struct candidate large = {.msg = {.seq = INT64_MAX, .ts = INT64_MAX}, .count = INT64_MAX},
                           small = {.msg = {.seq = 2, .ts = 3}, .count = 1};
    struct ack_text text = {.names = 0};
    struct codec_ack_reply read;
    struct rig r;
    rig_stream(&r, false, STREAM);
    rig_consumer(&r, PULL);
    r.view.ack_v2 = true;
    slice subject = ack_subject(r.c, &large, INT64_MAX, &text);
    CU_ASSERT(codec_ack_reply_read(subject, &read) && read.pending == INT64_MAX);
    CU_ASSERT(slice_eq_str(ack_subject(r.c, &small, 0, &text), "$JS.ACK._.szMpdrwD.S.c.1.2.1.3.0"));
    r.view.domain = slice_make(memset(domain, 'd', sizeof domain), sizeof domain);
    text.names = 0;
    subject = ack_subject(r.c, &large, INT64_MAX, &text);
    CU_ASSERT_FATAL(subject.len <= sizeof text.bytes);
    CU_ASSERT(codec_ack_reply_read(subject, &read) && read.stream_seq == INT64_MAX);
    rig_stop(&r);
}

static const struct unit_test tests[] = {UNIT_TEST(a_batch_passes_gaps_and_the_next_one_counts_new_messages),
                                         UNIT_TEST(an_ack_subject_fits_its_buffer_with_any_domain)};
UNIT_MAIN("consumer_batch", tests)
