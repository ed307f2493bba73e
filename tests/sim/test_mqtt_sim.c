/* MQTT sessions keep the standard's guarantees (sim/mqtt_sim.h), and the simulation finds planted bugs. The
 * linker puts the __wrap_ functions in the place of the server's own (--wrap in CMakeLists.txt). */
#include "jetstream/stream/holder.h"
#include "mqtt/session_private.h"
#include "sim/mqtt_sim.h"
#include "unit.h"

enum { SEEDS = 8, SEARCHED_SEEDS = 40 };

static enum bug {
    NO_BUG,
    IN_FLIGHT_FORGOTTEN, /* a session that is loaded from its record has no messages in flight */
    PUBREC_COMPLETES,    /* the server treats a PUBREC as the end of a QoS 2 delivery, and sends no PUBREL */
    ACK_TOO_FAR,         /* a session acknowledges to its queue what it has only received */
    POSITION_LOST,  /* entries and conversions carry no positions, so a queue starts at the stream's end */
    ENTRIES_STAY,   /* entries that are out of date are not removed */
    RESTORED_EMPTY, /* a queue whose entry was lost starts at the stream's end */
    FAILURE_MEANS_STAGED, /* every failure of a store reads like the refusal of a second copy */
} bug;

__typeof__(mqtt_parse_response) __real_mqtt_parse_response, __wrap_mqtt_parse_response;
bool __wrap_mqtt_parse_response(const struct mqtt_reply *r, struct mqtt_js_response *a)
{
    bool ok = __real_mqtt_parse_response(r, a);
    if (bug == FAILURE_MEANS_STAGED && !ok)
        a->error.description = SLICE_LIT("maximum messages per subject exceeded");
    return ok;
}

void __real_queue_ack_write(struct byte_buf *b, const struct queue_ack *ack);
void __wrap_queue_ack_write(struct byte_buf *b, const struct queue_ack *ack);
void __wrap_queue_ack_write(struct byte_buf *b, const struct queue_ack *ack)
{
    struct queue_ack sent = *ack;
    sent.floor = bug == ACK_TOO_FAR ? UINT64_MAX : ack->floor;
    __real_queue_ack_write(b, &sent);
}

void __real_queue_filter_write(struct byte_buf *b, const struct queue_filter_spec *f);
void __wrap_queue_filter_write(struct byte_buf *b, const struct queue_filter_spec *f);
void __wrap_queue_filter_write(struct byte_buf *b, const struct queue_filter_spec *f)
{
    struct queue_filter_spec written = *f;
    written.has_position = f->has_position && bug != POSITION_LOST;
    written.resumes = f->resumes && bug != RESTORED_EMPTY;
    __real_queue_filter_write(b, &written);
}

bool __real_stream_remove_own(struct stream *s, uint64_t seq);
bool __wrap_stream_remove_own(struct stream *s, uint64_t seq);
bool __wrap_stream_remove_own(struct stream *s, uint64_t seq)
{
    return bug == ENTRIES_STAY || __real_stream_remove_own(s, seq);
}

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
    printf("%u received, %u of them again; %u takeovers, %u moves, %u restarts, %u full disks, %u refusals\n",
           sum.received, sum.resent, sum.takeovers, sum.moves, sum.restarts, sum.full_disks, sum.refusals);
    CU_ASSERT(sum.received > 0 && sum.resent > 0 && sum.takeovers > 0 && sum.full_disks > 0 &&
              sum.refusals > 0);
}

static void forgotten_messages_in_flight_are_found(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, IN_FLIGHT_FORGOTTEN, SEARCHED_SEEDS, mqtt_sim));
}

static void a_missing_pubrel_is_found(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, PUBREC_COMPLETES, SEARCHED_SEEDS, mqtt_sim));
}

static void faults_of_queues_are_found(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, ACK_TOO_FAR, SEARCHED_SEEDS, mqtt_sim));
    CU_ASSERT(sim_seeds_find_bug(&bug, POSITION_LOST, SEARCHED_SEEDS, mqtt_sim));
    CU_ASSERT(sim_seeds_find_bug(&bug, ENTRIES_STAY, SEARCHED_SEEDS, mqtt_sim));
    CU_ASSERT(sim_seeds_find_bug(&bug, RESTORED_EMPTY, SEARCHED_SEEDS, mqtt_sim));
}

static void a_misread_error_is_found(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, FAILURE_MEANS_STAGED, SEARCHED_SEEDS, mqtt_sim));
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_histories),
    UNIT_TEST(forgotten_messages_in_flight_are_found),
    UNIT_TEST(a_missing_pubrel_is_found),
    UNIT_TEST(faults_of_queues_are_found),
    UNIT_TEST(a_misread_error_is_found),
};
UNIT_MAIN("MQTT sessions, simulated", tests)
