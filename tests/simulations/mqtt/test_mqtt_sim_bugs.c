/* The MQTT simulations find planted bugs. The linker puts the __wrap_ functions in the place of the server's
 * own (--wrap in CMakeLists.txt). */
#include "jetstream/catalog/captures.h"
#include "jetstream/stream/holder.h"
#include "mqtt/session/queue_private.h"
#include "mqtt/retained/retained.h"
#include "simulations/mqtt/mqtt_fleet_sim.h"
#include "simulations/mqtt/mqtt_sim.h"
#include "unit.h"

enum { SEARCHED_SEEDS = 40 };

static enum bug {
    NO_BUG,
    IN_FLIGHT_FORGOTTEN, /* a session that is loaded from its record has no messages in flight */
    PUBREC_COMPLETES,    /* the server treats a PUBREC as the end of a QoS 2 delivery, and sends no PUBREL */
    ACK_TOO_FAR,         /* a session acknowledges to its queue what it has only received */
    POSITION_LOST,    /* entries and conversions carry no positions, so a queue starts at the stream's end */
    ENTRIES_STAY,     /* entries that are out of date are not removed */
    SOCKET_FILLED,    /* the server fills the socket itself, and applies the write deadline */
    INDEX_TRUSTED,    /* a SUBSCRIBE takes the retained messages from an index that may be behind */
    PROGRESS_IGNORED, /* ack_wait runs from the sending, and not from the last acknowledgement */
    ORDER_IGNORED,    /* the leader stores a publisher's message although it lacks the one before */
    REFUSAL_MEANS_ABSENT, /* a refusal reads like "no such message" */
    CAPTURE_UNAWAITED,    /* a PUBACK waits for no capturing stream */
} bug;

__typeof__(mqtt_parse_response) __real_mqtt_parse_response, __wrap_mqtt_parse_response;
bool __wrap_mqtt_parse_response(const struct mqtt_reply *r, struct mqtt_js_response *a)
{
    bool ok = __real_mqtt_parse_response(r, a);
    if (bug == REFUSAL_MEANS_ABSENT && a->outcome == MQTT_REFUSED)
        a->outcome = MQTT_ABSENT;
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

__typeof__(mqtt_socket_is_full) __real_mqtt_socket_is_full, __wrap_mqtt_socket_is_full;
bool __wrap_mqtt_socket_is_full(struct mqtt_session *s)
{
    return bug != SOCKET_FILLED && __real_mqtt_socket_is_full(s);
}

__typeof__(mqtt_is_paced) __real_mqtt_is_paced, __wrap_mqtt_is_paced;
bool __wrap_mqtt_is_paced(struct client *c, bool wrote)
{
    return bug != SOCKET_FILLED && __real_mqtt_is_paced(c, wrote);
}

__typeof__(mqtt_retained_is_current) __real_mqtt_retained_is_current, __wrap_mqtt_retained_is_current;
bool __wrap_mqtt_retained_is_current(struct mqtt_account *a, struct net_loop *l, uint64_t ticket)
{
    return __real_mqtt_retained_is_current(a, l, bug == INDEX_TRUSTED ? 0 : ticket);
}

__typeof__(mqtt_pace_acked) __real_mqtt_pace_acked, __wrap_mqtt_pace_acked;
void __wrap_mqtt_pace_acked(struct mqtt_session *s, const struct mqtt_entry *e)
{
    if (bug != PROGRESS_IGNORED)
        __real_mqtt_pace_acked(s, e);
}

__typeof__(queue_order_read) __real_queue_order_read, __wrap_queue_order_read;
bool __wrap_queue_order_read(slice reply, struct queue_order *order)
{
    return bug != ORDER_IGNORED && __real_queue_order_read(reply, order);
}

__typeof__(catalog_find_capturing_stream) __real_catalog_find_capturing_stream,
    __wrap_catalog_find_capturing_stream;
uint32_t __wrap_catalog_find_capturing_stream(struct catalog *m, slice account, slice subject,
                                              bool *has_account)
{
    const uint32_t captor = __real_catalog_find_capturing_stream(m, account, subject, has_account);
    return bug == CAPTURE_UNAWAITED ? 0 : captor;
}

static void an_early_puback_is_found(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, CAPTURE_UNAWAITED, SEARCHED_SEEDS, mqtt_sim));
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
}

static void a_misread_error_is_found(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, REFUSAL_MEANS_ABSENT, SEARCHED_SEEDS, mqtt_sim));
}

/* Plays only the cells of a single server. */
static const char *fleet_on_one_server(uint64_t seed, FILE *log)
{
    return mqtt_fleet_sim(seed * (MQTT_FLEET_CELLS / 5), log);
}

static void faults_of_fleets_are_found(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, SOCKET_FILLED, MQTT_FLEET_CELLS, fleet_on_one_server));
    CU_ASSERT(sim_seeds_find_bug(&bug, PROGRESS_IGNORED, MQTT_FLEET_CELLS, fleet_on_one_server));
    CU_ASSERT(sim_seeds_find_bug(&bug, INDEX_TRUSTED, MQTT_FLEET_CELLS, mqtt_fleet_sim));
    CU_ASSERT(sim_seeds_find_bug(&bug, ORDER_IGNORED, MQTT_FLEET_CELLS, mqtt_fleet_sim));
}

static const struct unit_test tests[] = {
    UNIT_TEST(faults_of_fleets_are_found), UNIT_TEST(forgotten_messages_in_flight_are_found),
    UNIT_TEST(a_missing_pubrel_is_found),  UNIT_TEST(faults_of_queues_are_found),
    UNIT_TEST(a_misread_error_is_found),   UNIT_TEST(an_early_puback_is_found),
};
UNIT_MAIN("MQTT simulations with planted bugs", tests)
