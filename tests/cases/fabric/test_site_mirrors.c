/* A site's mirror of a stream on the hub, when the two servers differ in their uptime or their clocks. */
#include "sites_rig.h"

#define HUB_CONFIG  STORE("domain: hub") HUB(1)
#define SITE_CONFIG STORE("domain: site") SITE(1)
#define MIRROR      "'mirror':{'name':'S','external':{'api':'$JS.hub.API'}}"

static void publish_with(const char *subject, const char *headers)
{
    struct json *ack =
        sim_conn_take_json(&conns[0], sim_conn_request(&conns[0], subject, headers, SLICE_LIT("x")), SECOND);
    CU_ASSERT(json_int_at(ack, "seq") > 0);
    json_free(ack);
}

/* Returns how many of the new origin's messages the mirror gets: `count` while it is down, and one later. */
static int64_t follow_new_origin(unsigned first_seq, unsigned count)
{
    add_server(HUB_CONFIG);
    add_server(SITE_CONFIG);
    create(0, "S", "'subjects':['s.>'],'first_seq':100");
    create(1, "M", MIRROR);
    run(5 * SECOND);
    sim_conn_close(&conns[1]);
    sim_server_end(servers[1], SIM_END_STOP);
    json_free(sim_conn_api(&conns[0], "STREAM.DELETE.S", ""));
    create(0, "S", text_of("'subjects':['s.>'],'first_seq':%u", first_seq));
    for (unsigned i = 0; i < count; i++)
        publish_with("s.a", "");
    sim_server_again(servers[1], config_of(1, SITE_CONFIG));
    sim_conn_open(&conns[1], servers[1], false);
    run(20 * SECOND);
    publish_with("s.a", "");
    run(20 * SECOND);
    int64_t copied = messages_in(1, "M");
    close_world();
    return copied;
}

static void an_empty_mirror_follows_an_origin_that_was_created_again(void)
{
    CU_ASSERT_EQUAL(follow_new_origin(100, 3), 4);
    CU_ASSERT_EQUAL(follow_new_origin(200, 3), 4);
    CU_ASSERT_EQUAL(follow_new_origin(200, 0), 1);
    CU_ASSERT_EQUAL(follow_new_origin(50, 3), 0); /* The mirror has passed these sequences. */
}

/* The site's clock is late, so the marker arrives before the site has expired the message. */
static void a_delete_marker_evicts_nothing_from_a_full_mirror(void)
{
    for (unsigned rollups = 0; rollups < 2; rollups++) {
        add_server(HUB_CONFIG);
        add_server(SITE_CONFIG);
        sim_server_skew(servers[1], -2 * SECOND);
        create(0, "S",
               "'subjects':['s.>'],'max_msgs':3,'allow_msg_ttl':true,'allow_rollup_hdrs':true,"
               "'subject_delete_marker_ttl':60000000000,'max_msgs_per_subject':1");
        create(1, "M",
               text_of(MIRROR ",'max_msgs':3,'allow_msg_ttl':true,'allow_rollup_hdrs':%s",
                       rollups ? "true" : "false"));
        run(5 * SECOND);
        publish_with("s.oldest", "");
        publish_with("s.brief", "Nats-TTL: 3s\r\n");
        publish_with("s.newest", "");
        run(10 * SECOND);
        struct json *info = sim_conn_api(&conns[1], "STREAM.INFO.M", "");
        CU_ASSERT_EQUAL(json_int_at(info, "state.last_seq"), 4);
        CU_ASSERT_EQUAL(json_int_at(info, "state.first_seq"), 1);
        CU_ASSERT_EQUAL(json_int_at(info, "state.messages"), 3);
        json_free(info);
        close_world();
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(an_empty_mirror_follows_an_origin_that_was_created_again),
    UNIT_TEST(a_delete_marker_evicts_nothing_from_a_full_mirror),
};
UNIT_MAIN("mirrors at sites", tests)
