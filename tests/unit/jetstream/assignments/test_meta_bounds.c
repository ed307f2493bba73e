/* The meta leader proposes no entry that a member could not read. */
#include "meta_cluster.h"

/* Requests a consumer whose state is padded to so many bytes. */
static bool adopt(struct meta_cluster *c, const char *name, size_t len, struct js_failure *f)
{
    const struct consumer_config config = {.durable_name = slice_str(name)};
    struct codec_out body = js_out();
    char *state = memset(malloc(len), 'x', len);
    memcpy(state, "{\"a\":\"", 6);
    memcpy(state + len - 2, "\"}", 2);
    meta_consumer_request_write(&body, cluster_stream(c, "S"), slice_str(name), CLUSTER_NOW, &config,
                                slice_make(state, len));
    bool ok = meta_lead_adopt_consumer(c->lead, codec_out_slice(&body), f);
    free(state);
    free(body.ptr);
    return ok;
}

static void test_a_large_state_waits_for_the_last_upgrade(void)
{
    const size_t len = META_ENTRY_OLDER_MAX - 300; /* The request fits, and its assignment does not. */
    struct js_failure f = {0};
    struct meta_cluster c;
    cluster_open(&c, 2, 1);
    cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":2}", false);
    c.peers[0].is_midge = true;
    CU_ASSERT_FALSE(adopt(&c, "c", len, &f));
    CU_ASSERT_PTR_NOT_NULL(strstr(f.text, "the limit is 67108864 until all servers are upgraded"));
    CU_ASSERT_EQUAL(c.proposed, 1);
    c.peers[1].is_midge = true;
    f = (struct js_failure){0};
    CU_ASSERT_FATAL(adopt(&c, "c", len, &f));
    CU_ASSERT_EQUAL(c.proposed, 2);
    CU_ASSERT_EQUAL(meta_engine_consumer(cluster_stream(&c, "S"), SLICE_LIT("c"))->state.len, len);
    cluster_close(&c);
}

static void test_the_bounds_are_exact(void)
{
    struct js_failure f = {0};
    CU_ASSERT_TRUE(meta_entry_fits(RAFT_DATA_MAX, META_ENTRY_MAX, false, &f));
    CU_ASSERT_TRUE(meta_entry_fits(RAFT_DATA_MAX, META_ENTRY_OLDER_MAX, true, &f));
    CU_ASSERT_FALSE(meta_entry_fits(1, META_ENTRY_MAX + 1, false, &f));
    CU_ASSERT_FALSE(meta_entry_fits(1, META_ENTRY_OLDER_MAX + 1, true, &f));
    CU_ASSERT_FALSE(meta_entry_fits(RAFT_DATA_MAX + 1, 0, false, &f));
    CU_ASSERT_PTR_NOT_NULL(strstr(f.text, "has 32505857 bytes, and the limit is 32505856"));
}

static const struct unit_test tests[] = {UNIT_TEST(test_a_large_state_waits_for_the_last_upgrade),
                                         UNIT_TEST(test_the_bounds_are_exact)};
UNIT_MAIN("meta_bounds", tests)
