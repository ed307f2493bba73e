/* Writes the entries of a stream at their bounds and one byte above. The writer refuses those above, and the
 * reader takes both, because earlier releases have written them. */
#include "jetstream/group_log/entry.h"
#include "raft/raft.h"
#include "unit.h"

static void check(struct byte_buf *b, const char *refusal)
{
    char why[ENTRY_WHY_MAX] = "";
    struct entry_scratch scratch = {0};
    struct entry e;
    CU_ASSERT_FALSE_FATAL(b->failed);
    CU_ASSERT_EQUAL(entry_fits(buf_view(b), why), refusal == NULL);
    CU_ASSERT(refusal == NULL || strstr(why, refusal) != NULL);
    CU_ASSERT_EQUAL(entry_read(buf_view(b), &scratch, &e), ENTRY_OK);
    entry_scratch_free(&scratch);
    buf_free(b);
}

static void put_purge(struct byte_buf *b, size_t len)
{
    char *filter = memset(malloc(len), 'x', len);
    entry_put_purge(b, &(struct entry_purge){.has_request = true, .request.filter = slice_make(filter, len)});
    free(filter);
}

static void test_a_purge_has_at_most_a_mebibyte(void)
{
    struct byte_buf b = {0};
    put_purge(&b, 1);
    const size_t longest = ENTRY_DOCUMENT_MAX - (b.len - 2);
    buf_free(&b);
    put_purge(&b, longest);
    check(&b, NULL);
    put_purge(&b, longest + 1);
    check(&b, "has 1048577 bytes, and the limit is 1048576");
}

static void test_a_message_is_measured_before_its_compression(void)
{
    const size_t longest = ENTRY_DECOMPRESSED_MAX - ENTRY_MESSAGE_BYTES - 1;
    const struct entry_batch batch = {SLICE_LIT("b"), 1};
    uint8_t *zeros = calloc(1, longest + 1);
    struct byte_buf b = {0};
    entry_put_message(&b, &(struct entry_message){.data = slice_make(zeros, longest)}, NULL, false);
    check(&b, NULL);
    entry_put_message(&b, &(struct entry_message){.data = slice_make(zeros, longest + 1)}, &batch, true);
    check(&b, "has 41943041 bytes, and the limit is 41943040");
    free(zeros);
}

static void test_any_entry_must_fit_the_log(void)
{
    for (size_t more = 0; more < 2; more++) {
        struct byte_buf b = {0};
        uint8_t *zeros = calloc(1, RAFT_DATA_MAX);
        entry_put_request(&b, slice_make(zeros, RAFT_DATA_MAX - 1 + more), true);
        check(&b, more ? "has 32505857 bytes, and the limit is 32505856" : NULL);
        free(zeros);
    }
}

static const struct unit_test tests[] = {UNIT_TEST(test_a_purge_has_at_most_a_mebibyte),
                                         UNIT_TEST(test_a_message_is_measured_before_its_compression),
                                         UNIT_TEST(test_any_entry_must_fit_the_log)};
UNIT_MAIN("entry_bounds", tests)
