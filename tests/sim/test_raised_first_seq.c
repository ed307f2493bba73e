/* The Go server and midge 0.2.0 let an update raise first_seq above stored messages. A new replica of such a
 * stream must still get all of them, and its consumers must skip none. All times are virtual. */
#include "jetstream/config/stream_config.h"
#include "sim/cluster_rig.h"
#include "unit.h"

#define NEXT "$JS.API.CONSUMER.MSG.NEXT.S.C"

static struct cluster_rig rig;
static uint64_t seed = 1;

bool __real_stream_config_check_update(const struct stream_config *, struct stream_config *,
                                       struct js_failure *);
bool __wrap_stream_config_check_update(const struct stream_config *, struct stream_config *,
                                       struct js_failure *);

/* Accepts a raised first_seq, as those servers do. */
bool __wrap_stream_config_check_update(const struct stream_config *old, struct stream_config *next,
                                       struct js_failure *f)
{
    uint64_t requested = next->first_seq;
    bool ok = __real_stream_config_check_update(old, next, f);
    next->first_seq = requested;
    return ok;
}

static void configure(const char *subject, const char *storage, unsigned first_seq, unsigned replicas)
{
    char config[256];
    snprintf(
        config, sizeof config,
        "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"storage\":\"%s\",\"first_seq\":%u,\"num_replicas\":%u}",
        storage, first_seq, replicas);
    CU_ASSERT_FATAL(rig_expect(&rig, 0, subject, config, "\"created\""));
    rig_run(&rig, 5 * RIG_SECOND);
}

/* The stream has `stored` messages when it is scaled from `replicas` to three, and 12 in the end. */
static void scale_up(const char *storage, unsigned first_seq, unsigned replicas, unsigned stored)
{
    char wanted[32];
    unsigned read = 0;
    rig_open(&rig, seed, 3, "");
    configure("$JS.API.STREAM.CREATE.S", storage, 0, replicas);
    CU_ASSERT(
        rig_expect(&rig, 0, "$JS.API.CONSUMER.CREATE.S.C",
                   "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"ack_policy\":\"none\"}}",
                   "\"num_pending\""));
    if (stored > 0) {
        CU_ASSERT(rig_publish(&rig, 0, 1, stored, 1, 32));
        CU_ASSERT(rig_expect(&rig, 0, NEXT, "1", "message-1-"));
        read++;
    }
    configure("$JS.API.STREAM.UPDATE.S", storage, first_seq, replicas);
    configure("$JS.API.STREAM.UPDATE.S", storage, first_seq, 3);
    for (unsigned restarts = 0; restarts < 2; restarts++) {
        rig_kill(&rig, 2);
        rig_start(&rig, 2);
        CU_ASSERT(rig_await_copy(&rig, 2, stored));
    }
    CU_ASSERT(rig_lead_consumer(&rig, 2, "C"));
    if (stored == 0) /* This pull must not move the consumer to first_seq. */
        CU_ASSERT(rig_expect(&rig, 2, NEXT, "{\"batch\":1,\"no_wait\":true}", "404"));
    /* An unused stream may begin at either sequence, depending on its leader. */
    for (unsigned n = stored + 1; n <= 12; n++) {
        snprintf(wanted, sizeof wanted, "message-%u-", n);
        CU_ASSERT(rig_expect(&rig, 0, "s.0", wanted, "\"seq\":"));
    }
    for (unsigned i = 0; i < 3; i++) {
        CU_ASSERT(rig_await_copy(&rig, i, 12));
        CU_ASSERT(rig_lead_consumer(&rig, i, "C"));
        snprintf(wanted, sizeof wanted, "message-%u-", ++read);
        CU_ASSERT(rig_expect(&rig, i, NEXT, "1", wanted));
    }
    for (unsigned i = 0; i < 3; i++) {
        rig_kill(&rig, i);
        rig_start(&rig, i);
        CU_ASSERT(rig_await_copy(&rig, i, 12));
        CU_ASSERT(rig_lead(&rig, i));
    }
    rig_close(&rig);
}

static void scale_up_each_kind(unsigned first_seq, unsigned stored)
{
    for (unsigned replicas = 1; replicas <= 3; replicas++) {
        scale_up("file", first_seq, replicas, stored);
        scale_up("memory", first_seq, replicas, stored);
    }
}

static void above_the_last_message(void)
{
    scale_up_each_kind(100, 10);
    scale_up_each_kind(11, 10);
}

static void among_the_messages(void)
{
    scale_up_each_kind(5, 10);
}

static void before_the_first_publish(void)
{
    for (seed = 1; seed <= 4; seed++) /* The seeds elect different leaders. */
        scale_up_each_kind(100, 0);
}

static const struct unit_test tests[] = {
    UNIT_TEST(above_the_last_message),
    UNIT_TEST(among_the_messages),
    UNIT_TEST(before_the_first_publish),
};

UNIT_MAIN("raised first_seq", tests)
