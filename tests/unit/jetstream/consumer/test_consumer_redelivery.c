/* max_deliver, acks that settle several messages, pulls at the ack limit, and steps of the wall clock. */
#include "consumer_rig.h"

#define STREAM     "{\"name\":\"S\",\"subjects\":[\"a.>\"]}"
#define INTEREST   "{\"name\":\"S\",\"subjects\":[\"a.>\"],\"retention\":\"interest\"}"
#define EXPLICIT   "{\"durable_name\":\"c\",\"ack_policy\":\"explicit\""
#define ALL        "{\"durable_name\":\"c\",\"ack_policy\":\"all\""
#define ONE_SECOND ",\"ack_wait\":1000000000"

static struct rig rig;

/* A file stream with so many messages, and a consumer. */
static struct rig *start(const char *stream, const char *consumer, int messages)
{
    rig_stream(&rig, true, stream);
    rig_consumer(&rig, consumer);
    for (int i = 0; i < messages; i++)
        put(&rig, "a.x", "m");
    return &rig;
}

static void update(struct rig *r, const char *json)
{
    struct consumer_config config = rig_config(r, json);
    consumer_update(r->c, &config, r->now);
    consumer_config_free(&config);
    turn(r);
}

static void the_advisory_needs_no_further_pull(void)
{
    struct rig *r = start(STREAM, EXPLICIT ONE_SECOND ",\"max_deliver\":2}", 1);
    r->advisories = true;
    fetch(r, "in", "2");
    pass_time(r, 3 * SECOND);
    says(r, "in a.x 1.1.1.0 m\nin a.x 2.1.2.0 m\n"
            "advisory MAX_DELIVERIES {\"stream_seq\":1,\"deliveries\":2}\n");
    stands(r, "2.1 0.0 0 1 0");
    rig_stop(r);
}

static void a_raised_max_deliver_revives_within_max_ack_pending(void)
{
    struct rig *r = start(INTEREST, EXPLICIT ",\"max_deliver\":1}", 3);
    fetch(r, "in", "3");
    ack(r, 1, "-NAK");
    ack(r, 2, "-NAK");
    ack(r, 3, "");
    stands(r, "3.3 3.3 0 0 0");
    r->said[0] = 0;
    update(r, EXPLICIT ",\"max_deliver\":3,\"max_ack_pending\":1}");
    stands(r, "3.3 3.3 0 2 2");
    fetch(r, "in", "5");
    says(r, "in a.x 2.1.4.1 m\n");
    stands(r, "4.3 3.0 1 2 1");
    ack_as(r, 1, 4, "", NULL);
    says(r, "settled 1\nin a.x 2.2.5.0 m\n");
    ack_as(r, 2, 5, "", NULL);
    stands(r, "5.3 5.3 0 0 0");
    rig_stop(r);
}

/* The state file stores sequences as distances from the floor, and this one is 0. */
static void an_exhausted_message_at_the_floor_survives_a_restart(void)
{
    struct rig *r = start(INTEREST, EXPLICIT ",\"max_deliver\":1}", 2);
    fetch(r, "in", "2");
    ack(r, 2, "-NAK");
    ack(r, 1, "");
    rig_consumer_gone(r);
    rig_consumer(r, EXPLICIT ",\"max_deliver\":2}");
    CU_ASSERT(consumer_needs(r->c, 2));
    r->said[0] = 0;
    fetch(r, "in", "2");
    says(r, "in a.x 2.2.3.0 m\n");
    rig_stop(r);
}

static void ack_all_counts_after_the_ack_of_a_redelivery(void)
{
    struct rig *r = start(STREAM, ALL "}", 3);
    fetch(r, "in", "4");
    ack(r, 1, "-NAK");
    ack_as(r, 1, 4, "", NULL);
    ack(r, 3, "");
    stands(r, "4.3 4.3 0 0 0");
    rig_stop(r);
}

static void ack_all_releases_exhausted_messages(void)
{
    struct rig *r = start(INTEREST, ALL ",\"max_deliver\":1}", 2);
    fetch(r, "in", "2");
    ack(r, 1, "-NAK");
    r->said[0] = 0;
    ack(r, 2, "");
    says(r, "settled 1\nsettled 2\n");
    rig_stop(r);
}

static void no_wait_ends_at_the_ack_limit(void)
{
    struct rig *r = start(STREAM, EXPLICIT ",\"max_ack_pending\":1}", 3);
    fetch(r, "in", "{\"batch\":3,\"no_wait\":true,\"expires\":9000000000}");
    says(r, "in a.x 1.1.1.2 m\nin NATS/1.0 408 Request Timeout|Nats-Pending-Messages: 2|Nats-Pending-Bytes: "
            "0||\n");
    fetch(r, "in", "{\"batch\":1,\"no_wait\":true}");
    pass_time(r, SECOND / 2);
    says(r, ""); /* Another worker may acknowledge soon. */
    ack(r, 1, "");
    says(r, "in a.x 1.2.2.1 m\n");
    fetch(r, "in", "{\"batch\":1,\"no_wait\":true}");
    says(r, "");
    pass_time(r, 2 * SECOND);
    says(r, "in NATS/1.0 408 Request Timeout|Nats-Pending-Messages: 1|Nats-Pending-Bytes: 0||\n");
    rig_stop(r);
}

static void deadlines_ignore_a_step_of_the_wall_clock(void)
{
    for (int64_t step = -600 * SECOND; step <= 600 * SECOND; step += 1200 * SECOND) {
        struct rig *r = start(STREAM, EXPLICIT ONE_SECOND ",\"max_deliver\":2}", 1);
        fetch(r, "in", "{\"batch\":3,\"expires\":3000000000}");
        r->said[0] = 0;
        r->view.wall_offset += step;
        pass_time(r, SECOND * 9 / 10);
        says(r, "");
        pass_time(r, 2 * SECOND);
        says(r, "in a.x 2.1.2.0 m\n");
        pass_time(r, SECOND / 5);
        says(r, "in NATS/1.0 408 Request Timeout|Nats-Pending-Messages: 1|Nats-Pending-Bytes: 0||\n");
        rig_stop(r);
    }
}

static void an_ack_restarts_the_inactivity_timeout(void)
{
    struct rig *r = start(STREAM, EXPLICIT ",\"inactive_threshold\":1000000000}", 1);
    fetch(r, "in", "1");
    pass_time(r, 10 * SECOND);
    says(r, "in a.x 1.1.1.0 m\n");
    ack(r, 1, "");
    pass_time(r, 2 * SECOND);
    says(r, "inactive\n");
    rig_stop(r);
}

/* While a stream is scaled, a consumer with one replica may run beside a replica of the stream that lacks
 * messages which are pending already. The truncation stands in for that replica. */
static void a_pending_message_waits_for_the_replica_to_catch_up(void)
{
    struct rig *r = start(STREAM, EXPLICIT ONE_SECOND "}", 1);
    fetch(r, "in", "1");
    CU_ASSERT_EQUAL(store_truncate(r->view.store, 0, r->now), STORE_OK);
    r->view.visible = 0;
    r->said[0] = 0;
    fetch(r, "in", "1");
    pass_time(r, 2 * SECOND);
    says(r, "");
    CU_ASSERT_TRUE(consumer_needs(r->c, 1));
    CU_ASSERT_EQUAL(put(r, "a.x", "m"), 1);
    says(r, "in a.x 2.1.2.0 m\n");
    rig_stop(r);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_pending_message_waits_for_the_replica_to_catch_up),
    UNIT_TEST(an_ack_restarts_the_inactivity_timeout),
    UNIT_TEST(the_advisory_needs_no_further_pull),
    UNIT_TEST(a_raised_max_deliver_revives_within_max_ack_pending),
    UNIT_TEST(an_exhausted_message_at_the_floor_survives_a_restart),
    UNIT_TEST(ack_all_counts_after_the_ack_of_a_redelivery),
    UNIT_TEST(ack_all_releases_exhausted_messages),
    UNIT_TEST(no_wait_ends_at_the_ack_limit),
    UNIT_TEST(deadlines_ignore_a_step_of_the_wall_clock),
};

UNIT_MAIN("consumer redelivery", tests)
