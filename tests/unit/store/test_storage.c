/* The storage's jobs, as their owners see them. */
#include "store/storage_job.h"
#include "store_rig.h"

struct answer {
    struct storage_job job; /* first */
    struct storage_port *port;
    const struct answer *awaited;
    bool there, in_time;
};

/* Its owner can go on only when the other job is done, too, as who closes a store while he hears of a sync.
 */
static void on_first(struct storage_job *job, int rc)
{
    struct answer *a = (struct answer *)job;
    CU_ASSERT(rc == 0);
    a->there = true;
    storage_poll(a->port);
    a->in_time = a->awaited->there;
}

static void on_second(struct storage_job *job, int rc)
{
    CU_ASSERT(rc == 0);
    ((struct answer *)job)->there = true;
}

static void an_answer_may_wait_for_another_one(void)
{
    struct rig r;
    start(&r, 1);
    up(&r);
    struct answer second = {.job = {.done = on_second}, .port = r.host.port};
    struct answer first = {.job = {.done = on_first}, .port = r.host.port, .awaited = &second};
    storage_submit(r.host.port, &first.job);
    storage_submit(r.host.port, &second.job);
    while (storage_run(r.storage)) {
    }
    storage_poll(r.host.port);
    CU_ASSERT(first.there && second.there && first.in_time);
    stop(&r);
}

static void work(struct rig *r)
{
    while (storage_run(r->storage) || storage_poll(r->host.port) > 0) {
    }
}

/* With another stream beside it, so that the journal has their bytes, and keeps an eye on their files. */
static void what_is_purged_or_deleted_gives_its_space_back(void)
{
    enum { MESSAGES = 1000, BYTES = 100 * MESSAGES };
    for (int purge = 0; purge < 2; purge++) {
        struct rig r;
        struct store *other;
        uint64_t seq;
        start(&r, 1);
        r.o.block_size = 2 * BYTES;
        up(&r);
        struct file_store_options o = r.o;
        o.dir = "/js/T";
        CU_ASSERT_EQUAL_FATAL(file_store_open(&o, &other), STORE_OK);
        for (int i = 0; i < MESSAGES; i++)
            CU_ASSERT_EQUAL(append(&r, "a"), STORE_OK);
        CU_ASSERT_EQUAL(store_append(other, &(struct store_append){.subject = SLICE_LIT("b")}, NOW, &seq),
                        STORE_OK);
        CU_ASSERT(store_commit(r.s) == STORE_OK && store_commit(other) == STORE_OK);
        work(&r);
        uint64_t used = sim_disk_used(r.sim);
        CU_ASSERT(used > 2 * BYTES);
        CU_ASSERT_EQUAL(purge ? store_purge(r.s, SLICE_EMPTY, 0, 0, &seq) : store_destroy(r.s), STORE_OK);
        r.s = purge ? r.s : NULL;
        work(&r);
        CU_ASSERT(sim_disk_used(r.sim) < used - BYTES * 3 / 4);
        (void)store_close(other, NOW);
        stop(&r);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(an_answer_may_wait_for_another_one),
    UNIT_TEST(what_is_purged_or_deleted_gives_its_space_back),
};
UNIT_MAIN("storage", tests)
