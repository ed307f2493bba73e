/* The file of an encrypted group's snapshot shows none of the parts that only midge reads. */
#include "raft/log.h"
#include "raft/sealed_snapshot.h"
#include "store/format/stream_state.h"
#include "unit.h"

#define SECRET SLICE_LIT("orders.of.ada")

static void count_up(void *, void *buf, size_t len)
{
    for (size_t i = 0; i < len; i++)
        ((uint8_t *)buf)[i] = (uint8_t)i;
}

/* Returns a snapshot of version 2 with one source. The caller frees it. */
static struct byte_buf snapshot_with(slice name)
{
    struct byte_buf b = {};
    stream_state_put_head(&b, &(struct stream_state_head){});
    b.len = 1; /* Only the magic byte stays. */
    buf_u8(&b, 2);
    for (int number = 0; number < 5; number++)
        buf_uv(&b, 0);
    buf_uv(&b, 1);
    buf_uv(&b, name.len);
    buf_slice(&b, name);
    buf_uv(&b, 7);
    buf_uv(&b, SECRET.len);
    buf_slice(&b, SECRET);
    buf_uv(&b, 0);
    return b;
}

static void test_each_private_part_is_sealed_and_opens_again(void)
{
    static const char *const names[] = {"$midge", "$midge.facts", "$midge.tier"};
    struct raft_log_keyring *keys;
    raft_log_keyring_new(&(struct raft_log_keys){.key = SLICE_LIT("key"), .random = count_up}, SLICE_LIT("G"),
                         &keys);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        struct byte_buf plain = snapshot_with(slice_str(names[i])), sealed = {}, opened = {};
        bool is_outdated;
        CU_ASSERT_EQUAL(raft_snapshot_encrypt(keys, buf_view(&plain), &sealed), 0);
        CU_ASSERT(sealed.len > 0 &&
                  memmem(buf_view(&sealed).ptr, sealed.len, SECRET.ptr, SECRET.len) == NULL);
        CU_ASSERT_EQUAL(raft_snapshot_decrypt(keys, buf_view(&sealed), &opened, &is_outdated), 0);
        CU_ASSERT(slice_eq(buf_view(&opened), buf_view(&plain)) && !is_outdated);
        buf_free(&plain);
        buf_free(&sealed);
        buf_free(&opened);
    }
    raft_log_keyring_free(keys);
}

static const struct unit_test tests[] = {UNIT_TEST(test_each_private_part_is_sealed_and_opens_again)};
UNIT_MAIN("sealed snapshot", tests)
