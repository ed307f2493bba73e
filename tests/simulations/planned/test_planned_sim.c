/* Clients do not notice planned events, and the simulation finds planted faults of the handover. The linker
 * puts the __wrap_ functions in the place of the server's own. */
#include "jetstream/node/handover/handover.h"
#include "sim/cluster_rig.h"
#include "sim/sim_warnings.h"
#include "simulations/planned/planned_sim.h"
#include "unit.h"

enum { SEEDS_TO_FIND = 10 };

enum { NO_FAULT, OFFER_LOST, TWIN_SERVED, NO_NUMBERS };
static unsigned fault;

__typeof__(handover_receive) __real_handover_receive, __wrap_handover_receive;
bool __wrap_handover_receive(struct handover *h, const struct internal_msg *m)
{
    return fault == OFFER_LOST || __real_handover_receive(h, m);
}

__typeof__(handover_take) __real_handover_take, __wrap_handover_take;
enum handover_verdict __wrap_handover_take(struct handover *h, const struct internal_msg *m)
{
    struct internal_msg copy = *m;
    copy.number = fault == NO_NUMBERS ? 0 : m->number;
    return fault == TWIN_SERVED && h->in.state == HANDOVER_LISTENING ? HANDOVER_SERVE
                                                                     : __real_handover_take(h, &copy);
}

static void every_request_gets_its_reply_once(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(unit_amount(25, 6), planned_sim), 0);
    /* In these seeds a replica is removed while it handles a get or an info request. */
    CU_ASSERT(planned_sim(100893, NULL) == NULL && planned_sim(200207, NULL) == NULL);
}

static void planted_faults_are_found(void)
{
    CU_ASSERT(sim_seeds_find_bug(&fault, OFFER_LOST, SEEDS_TO_FIND, planned_sim));
    CU_ASSERT(sim_seeds_find_bug(&fault, TWIN_SERVED, SEEDS_TO_FIND, planned_sim));
    CU_ASSERT(sim_seeds_find_bug(&fault, NO_NUMBERS, SEEDS_TO_FIND, planned_sim));
}

/* ---- equal publishes ---- */

enum { ROUNDS = 400, SERVERS = 3, SENT = ROUNDS * SERVERS };

static struct cluster_rig rig;
static const char *const no_warnings[] = {NULL};

/* Every server's client sends four kinds of publish in each millisecond. Only the last two kinds differ from
 * one to the next. Returns the number of replies to the requests. */
static size_t publish_through_all(bool steps_down)
{
    struct sim_client *clients[SERVERS];
    size_t replies = 0;
    for (unsigned s = 0; s < SERVERS; s++) {
        clients[s] = rig_client(&rig, s, false);
        sim_client_send(clients[s], "SUB ack.%u.* 7\r\n", s);
    }
    rig_run(&rig, 10 * RIG_MS);
    for (unsigned i = 0; i < ROUNDS; i++) {
        if (steps_down && i == 20)
            sim_client_send(clients[0], "PUB $JS.API.STREAM.LEADER.STEPDOWN.S _A.1 0\r\n\r\n");
        for (unsigned s = 0; s < SERVERS; s++)
            sim_client_send(clients[s],
                            "PUB s.equal 1\r\n1\r\nPUB s.fixed nobody 1\r\n1\r\n"
                            "PUB s.distinct 4\r\n%u%03u\r\nPUB s.request ack.%u.%u 0\r\n\r\n",
                            s, i, s, i);
        rig_run(&rig, RIG_MS);
    }
    rig_run(&rig, RIG_SECOND);
    for (unsigned s = 0; s < SERVERS; s++) {
        replies += sim_client_count(clients[s], "MSG ack.");
        sim_client_send(clients[s], "UNSUB 7\r\n");
    }
    return replies;
}

static unsigned long stored(const char *key)
{
    const char *info =
        rig_request(&rig, 0, false, "$JS.API.STREAM.INFO.S", "{\"subjects_filter\":\">\"}", RIG_SECOND);
    const char *at = strstr(info, key);
    return at != NULL ? strtoul(at + strlen(key), NULL, 10) : 0;
}

/* A plain subscriber draws the publishes to a follower before it leads. */
static void step_down_under_load(uint64_t seed)
{
    rig_open(&rig, seed, SERVERS, "");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3") && rig_lead(&rig, 0));
    rig_run(&rig, 11 * RIG_SECOND);
    sim_expect_warnings(rig.servers[0], no_warnings);
    for (unsigned s = 1; seed % 2 == 0 && s < SERVERS; s++)
        sim_client_send(sim_client_new(rig.servers[s], true), "SUB s.* 9\r\n");
    CU_ASSERT_EQUAL(publish_through_all(true), SENT);
    CU_ASSERT(stored("\"leader\":\"s") > 1);
    CU_ASSERT_EQUAL(stored("\"s.distinct\":"), SENT);
    CU_ASSERT_EQUAL(stored("\"s.request\":"), SENT);
}

/* The same values follow a second after the handover. */
static void repeat_and_close(void)
{
    unsigned long before = stored("\"messages\":");
    (void)publish_through_all(false);
    CU_ASSERT_EQUAL(stored("\"messages\":") - before, 4 * SENT);
    CU_ASSERT_PTR_NULL(sim_unexpected_warning(rig.servers[0]));
    rig_close(&rig);
}

static void equal_publishes_are_stored_once_each(void)
{
    for (uint64_t seed = 1; seed <= 4; seed++) {
        step_down_under_load(seed);
        CU_ASSERT_EQUAL(stored("\"s.equal\":"), SENT);
        CU_ASSERT_EQUAL(stored("\"s.fixed\":"), SENT);
        repeat_and_close();
    }
}

/* Go servers, earlier releases and hubs send no numbers. */
static void without_numbers_no_publish_is_lost_and_requests_are_served_once(void)
{
    fault = NO_NUMBERS;
    for (uint64_t seed = 1; seed <= 4; seed++) {
        step_down_under_load(seed);
        CU_ASSERT(stored("\"s.equal\":") >= SENT && stored("\"s.fixed\":") >= SENT);
        repeat_and_close();
    }
    fault = NO_FAULT;
}

static void an_unexpected_warning_is_noticed(void)
{
    static const char *const expected[] = {"parser ERROR", NULL};
    struct sim_server *s = sim_server_new(1, 1, "listen: \"10.0.0.1:4222\"\nmax_payload: 1");
    sim_expect_warnings(s, expected);
    sim_client_send(sim_client_new(s, true), "nonsense\r\n");
    sim_server_run(s, RIG_SECOND);
    CU_ASSERT_PTR_NULL(sim_unexpected_warning(s));
    sim_client_send(sim_client_new(s, true), "PUB a 2\r\n");
    sim_server_run(s, RIG_SECOND);
    const char *warning = sim_unexpected_warning(s);
    CU_ASSERT(warning != NULL && strstr(warning, "maximum payload exceeded") != NULL);
    sim_server_free(s);
}

static const struct unit_test tests[] = {
    UNIT_TEST(every_request_gets_its_reply_once),
    UNIT_LONG_TEST(planted_faults_are_found),
    UNIT_TEST(an_unexpected_warning_is_noticed),
    UNIT_TEST(equal_publishes_are_stored_once_each),
    UNIT_TEST(without_numbers_no_publish_is_lost_and_requests_are_served_once),
};
UNIT_MAIN("planned events, simulated", tests)
