/* MQTT sessions keep the standard's guarantees (sim/mqtt_sim.h), and the simulation finds planted bugs. The
 * linker puts the __wrap_ functions in the place of the server's own (--wrap in CMakeLists.txt). */
#include "mqtt/session_private.h"
#include "sim/mqtt_sim.h"
#include "unit.h"

enum { SEEDS = 8, SEARCHED_SEEDS = 40 };

static enum bug {
    NO_BUG,
    IN_FLIGHT_FORGOTTEN, /* a session that is loaded from its record has no messages in flight */
    PUBREC_COMPLETES,    /* the server treats a PUBREC as the end of a QoS 2 delivery, and sends no PUBREL */
} bug;

bool __real_mqtt_queue_restore(struct mqtt_session *s, const struct mqtt_entry *e, slice subject);
bool __wrap_mqtt_queue_restore(struct mqtt_session *s, const struct mqtt_entry *e, slice subject);
bool __wrap_mqtt_queue_restore(struct mqtt_session *s, const struct mqtt_entry *e, slice subject)
{
    return bug == IN_FLIGHT_FORGOTTEN || __real_mqtt_queue_restore(s, e, subject);
}

void __real_mqtt_queue_pubrec(struct mqtt_session *s, uint16_t id, uint8_t reason);
void __wrap_mqtt_queue_pubrec(struct mqtt_session *s, uint16_t id, uint8_t reason);
void __wrap_mqtt_queue_pubrec(struct mqtt_session *s, uint16_t id, uint8_t reason)
{
    if (bug == PUBREC_COMPLETES)
        mqtt_queue_puback(s, id);
    else
        __real_mqtt_queue_pubrec(s, id, reason);
}

static void test_histories(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(SEEDS, mqtt_sim), 0);
    const struct mqtt_sim_totals sum = mqtt_sim_totals();
    printf("%u received, %u of them again; %u takeovers, %u moves, %u restarts\n", sum.received, sum.resent,
           sum.takeovers, sum.moves, sum.restarts);
    CU_ASSERT(sum.received > 0 && sum.resent > 0 && sum.takeovers > 0);
}

static void is_found(enum bug which)
{
    bug = which;
    uint64_t seed = sim_seeds_find(SEARCHED_SEEDS, mqtt_sim);
    bug = NO_BUG;
    CU_ASSERT(seed != 0 && mqtt_sim(seed, NULL) == NULL);
}

static void forgotten_messages_in_flight_are_found(void)
{
    is_found(IN_FLIGHT_FORGOTTEN);
}

static void a_missing_pubrel_is_found(void)
{
    is_found(PUBREC_COMPLETES);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_histories),
    UNIT_TEST(forgotten_messages_in_flight_are_found),
    UNIT_TEST(a_missing_pubrel_is_found),
};
UNIT_MAIN("MQTT sessions, simulated", tests)
