/* A restart of all servers begins an epoch, and must not look like a rollback to a consumer. */
#include "sim/cluster_rig.h"
#include "sim/json_edit.h"
#include "unit.h"

#define LISTER                                                                                     \
    "{\"stream_name\":\"S\",\"config\":{\"name\":\"k%u\",\"deliver_policy\":\"last_per_subject\"," \
    "\"filter_subject\":\"s.>\","                                                                  \
    "\"ack_policy\":\"none\",\"mem_storage\":true,\"num_replicas\":1,\"inactive_threshold\":600000000000}}"

enum { ROUNDS = 120 };

/* An application rewrites the only key while another lists the keys, from the first moment on. Returns how
 * many listings were created. */
static unsigned list_keys_during_the_start(struct cluster_rig *r)
{
    struct sim_client *c = rig_client(r, 1, false);
    unsigned listings = 0;
    for (unsigned n = 0; n < ROUNDS; n++) {
        const char *body = text_of(LISTER, n);
        sim_client_send(c, "PUB $JS.API.CONSUMER.CREATE.S.k%u _A.x %zu\r\n%s\r\n", n, strlen(body), body);
        for (unsigned i = 0; i < 10; i++) {
            sim_client_send(c, "PUB s.0 _A.x 1\r\nx\r\n");
            rig_run(r, 10 * RIG_MS);
        }
    }
    for (unsigned n = 0; n < ROUNDS; n++) {
        const char *info =
            rig_request(r, 0, false, text_of("$JS.API.CONSUMER.INFO.S.k%u", n), "", RIG_SECOND);
        listings += strstr(info, "\"num_pending\"") != NULL;
        CU_ASSERT_PTR_NULL(strstr(info, "\"num_pending\":0"));
    }
    return listings;
}

static void a_consumer_that_precedes_the_election_does_not_go_back(void)
{
    for (uint64_t seed = 1; seed <= 6; seed++) {
        struct cluster_rig r;
        char *lines;
        size_t size;
        FILE *log = open_memstream(&lines, &size);
        CU_ASSERT_PTR_NOT_NULL_FATAL(log);
        rig_open(&r, seed, 3, "");
        CU_ASSERT(rig_create(&r, 0, "\"num_replicas\":3,\"max_msgs_per_subject\":5"));
        CU_ASSERT(rig_publish(&r, 0, 1, 8, 1, 20));
        sim_server_log(r.servers[0], log);
        for (unsigned i = 0; i < 3; i++)
            rig_kill(&r, i);
        for (unsigned i = 0; i < 3; i++)
            rig_start(&r, i);
        CU_ASSERT(list_keys_during_the_start(&r) > 0);
        rig_close(&r);
        fclose(log);
        CU_ASSERT_PTR_NULL(strstr(lines, "was rolled back"));
        free(lines);
    }
}

static const struct unit_test tests[] = {UNIT_TEST(a_consumer_that_precedes_the_election_does_not_go_back)};
UNIT_MAIN("healthy restart", tests)
