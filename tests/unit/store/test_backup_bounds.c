/* The bounds of a backup's entries. */
#include "restore_rig.h"
#include "store/backup_read.h"

/* midge 0.5.0 wrote such a consumer, and refused to read it. */
static void test_a_consumer_above_the_bound_of_a_message_restores(void)
{
    struct rig r;
    struct byte_buf b = {0};
    char *json = memset(calloc(1, BACKUP_ENTRY_MAX + 2), ' ', BACKUP_ENTRY_MAX + 1);
    json[sprintf(json, CONSUMER, "{\"durable_name\":\"c\"}")] = ' ';
    start(&r, 1);
    head(&b, 1, 1);
    entry(&b, SLICE_LIT("consumers/c"), 0, json);
    entry(&b, SLICE_LIT("a"), 1, "one");
    entry(&b, SLICE_EMPTY, 0, "");
    CU_ASSERT_EQUAL(restore(&r, &b), STORE_OK);
    CU_ASSERT(exists(&r, DIR "/obs/c/o.dat"));
    free(json);
    buf_free(&b);
    stop(&r);
}

/* The reader judges an entry by its head, so the archive can end there. */
static void check_head(struct rig *r, const char *name, uint64_t seq, uint64_t size, const char *why)
{
    struct byte_buf b = {0};
    head(&b, 1, 1);
    buf_uv(&b, strlen(name));
    buf_sv(&b, NOW);
    buf_uv(&b, seq);
    buf_uv(&b, 0);
    buf_uv(&b, size - strlen(name));
    buf_slice(&b, slice_str(name));
    check_refused(r, &b, why);
}

static void test_an_entry_above_its_bound_is_named(void)
{
    struct rig r;
    start(&r, 1);
    check_head(&r, "consumers/c", 0, BACKUP_DOCUMENT_MAX, "EOF");
    check_head(
        &r, "consumers/c", 0, BACKUP_DOCUMENT_MAX + 1,
        "archive entry \"consumers/c\" too large: it has 1073741825 bytes, and the limit is 1073741824");
    check_head(&r, "a", 1, BACKUP_ENTRY_MAX, "EOF");
    check_head(&r, "a", 1, BACKUP_ENTRY_MAX + 1,
               "archive entry \"a\" too large: it has 67108865 bytes, and the limit is 67108864");
    stop(&r);
}

static const struct unit_test tests[] = {UNIT_TEST(test_a_consumer_above_the_bound_of_a_message_restores),
                                         UNIT_TEST(test_an_entry_above_its_bound_is_named)};
UNIT_MAIN("backup_bounds", tests)
