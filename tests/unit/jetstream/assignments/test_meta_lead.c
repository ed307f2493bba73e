/* What the leader of the meta group decides, and what becomes of it on all servers. covers: JC-38 JC-39 JC-40
 * JC-41 JC-108 JC-109 JC-110 JC-111 JC-112 JC-114 JC-115 JC-118 JC-119 JC-120 JC-121 JC-124 JC-125 JC-128
 * JC-131 JC-132 JC-133 */
#include "base/s2.h"
#include "meta_cluster.h"
#include "meta_recorded.h"

enum { PACKED_MAX = 100000 };

static const struct asset_group *group_of(const struct meta_cluster *c, const char *stream)
{
    const struct asset_stream *s = cluster_stream(c, stream);
    CU_ASSERT_PTR_NOT_NULL_FATAL(s);
    return &s->now->group;
}

static const struct asset_group *consumer_group(const struct meta_cluster *c, const char *stream,
                                                const char *name)
{
    const struct consumer_assignment *a = meta_engine_consumer(cluster_stream(c, stream), slice_str(name));
    CU_ASSERT_PTR_NOT_NULL_FATAL(a);
    return &a->group;
}

/* ---- new streams and consumers ---- */

static void concurrent_requests_see_each_other(void)
{
    struct meta_cluster c;
    cluster_open(&c, 3, 1);
    CU_ASSERT_EQUAL(cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":3}", false), JS_OK);
    slice name = group_of(&c, "S")->name, first = c.log[0];
    CU_ASSERT(name.len == 14 && memcmp(name.ptr, "S-R3F-", 6) == 0);
    CU_ASSERT(asset_group_has(group_of(&c, "S"), group_of(&c, "S")->preferred));
    /* The same again, before it is committed: the same group answers both. */
    CU_ASSERT_EQUAL(cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":3}", false), JS_OK);
    CU_ASSERT_PTR_NOT_NULL(memmem(c.log[1].ptr, c.log[1].len, first.ptr + first.len - 40, 1));
    struct js_failure f = {0};
    struct stream_assignment *a = stream_assignment_read(slice_from(first, 1), &f),
                             *b = stream_assignment_read(slice_from(c.log[1], 1), &f);
    CU_ASSERT(slice_eq(a->group.name, b->group.name) && slice_eq(a->sync, b->sync) &&
              js_time_cmp(a->created, b->created) == 0);
    CU_ASSERT(a->sync.len == 18 && slice_starts(a->sync, SLICE_LIT("$JSC.SYNC.")));
    stream_assignment_free(a);
    stream_assignment_free(b);
    CU_ASSERT_EQUAL(cluster_consume(&c, "S", "c", "{\"durable_name\":\"c\"}"), JS_OK);
    CU_ASSERT_EQUAL(consumer_group(&c, "S", "c")->peers.count, 3);
    CU_ASSERT_EQUAL(cluster_consume(&c, "S", "one", "{\"name\":\"one\",\"num_replicas\":1}"), JS_OK);
    CU_ASSERT_EQUAL(consumer_group(&c, "S", "one")->peers.count, 1);
    CU_ASSERT_EQUAL(cluster_consume(&c, "T", "c", "{}"), JS_ERR_STREAM_NOT_FOUND);
    /* What is to go has gone for who asks next. */
    CU_ASSERT_EQUAL(cluster_delete(&c, "S", "c"), JS_OK);
    CU_ASSERT_EQUAL(cluster_delete(&c, "S", "c"), JS_ERR_CONSUMER_NOT_FOUND);
    CU_ASSERT_EQUAL(cluster_delete(&c, "S", NULL), JS_OK);
    CU_ASSERT_EQUAL(cluster_delete(&c, "S", NULL), JS_ERR_STREAM_NOT_FOUND);
    CU_ASSERT_EQUAL(cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":1}", false), JS_OK);
    /* Another leader knows what was committed, and no more. */
    c.committed = 2;
    for (size_t i = 0; i < 3; i++)
        cluster_apply(&c, i, SIZE_MAX);
    cluster_elect(&c, 1);
    CU_ASSERT_EQUAL(group_of(&c, "S")->peers.count, 3);
    CU_ASSERT_PTR_NULL(meta_engine_consumer(cluster_stream(&c, "S"), SLICE_LIT("c")));
    cluster_close(&c);
}

/* Who asks at the same time gets another server, or another cluster, before the first one tells that it is
 * full. covers: JC-46 (nobody has to try again) */
static void room_is_given_once(void)
{
    struct meta_cluster c;
    char json[100];
    cluster_open(&c, 3, 2);
    for (int i = 0; i < 4; i++) {
        snprintf(json, sizeof(json), "{\"name\":\"S%d\",\"max_bytes\":%lld}", i, (1LL << 40) / 3 * 2);
        CU_ASSERT_EQUAL(cluster_create(&c, json, false), i < 3 ? JS_OK : JS_ERR_CLUSTER_NO_PEERS);
    }
    CU_ASSERT_EQUAL(cluster_delete(&c, "S1", NULL), JS_OK);
    CU_ASSERT_EQUAL(cluster_create(&c, json, false), JS_OK);
    cluster_close(&c);
}

static void consumers_need_enough_servers(void)
{
    struct meta_cluster c;
    cluster_open(&c, 3, 1);
    cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":3}", false);
    c.peers[0].online = c.peers[1].online = false;
    CU_ASSERT_EQUAL(cluster_consume(&c, "S", "a", "{\"durable_name\":\"a\"}"), JS_ERR_INSUFFICIENT_RESOURCES);
    CU_ASSERT_EQUAL(cluster_consume(&c, "S", "b", "{\"name\":\"b\",\"num_replicas\":1}"), JS_OK);
    CU_ASSERT(slice_eq(consumer_group(&c, "S", "b")->peers.items[0], cluster_id(&c, 2)));
    CU_ASSERT_EQUAL(cluster_consume(&c, "S", "d", "{\"name\":\"d\",\"num_replicas\":5}"),
                    JS_ERR_INSUFFICIENT_RESOURCES);
    c.peers[2].online = false;
    CU_ASSERT_EQUAL(cluster_consume(&c, "S", "b", "{\"name\":\"b\",\"num_replicas\":1}"),
                    JS_ERR_CONSUMER_OFFLINE);
    CU_ASSERT_EQUAL(cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":3,\"max_msgs\":1}", true),
                    JS_ERR_STREAM_OFFLINE);
    cluster_close(&c);
}

/* ---- more and fewer replicas ---- */

static void streams_scale_up_and_down(void)
{
    struct meta_cluster c;
    char name[16] = {0};
    cluster_open(&c, 5, 3);
    cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":1}", false);
    cluster_consume(&c, "S", "c", "{\"durable_name\":\"c\"}");
    slice first = cluster_id(&c, 0);
    for (size_t i = 0; i < c.count; i++) {
        if (asset_group_has(group_of(&c, "S"), cluster_id(&c, i)))
            first = cluster_id(&c, i);
    }
    memcpy(name, group_of(&c, "S")->name.ptr, 14);
    CU_ASSERT_EQUAL(cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":3}", true), JS_OK);
    const struct asset_group *g = group_of(&c, "S");
    CU_ASSERT(g->has_desired && g->peers.count == 1 && g->desired.peers.count == 3);
    CU_ASSERT(slice_eq(g->desired.preferred, first) && slice_eq(g->desired.peers.items[0], first));
    CU_ASSERT(g->desired.members.count == 1 && g->desired.origin.replicas == 1);
    CU_ASSERT(memcmp(name, g->name.ptr, 14) != 0);
    memcpy(name, g->name.ptr, 14);
    cluster_settle(&c);
    g = group_of(&c, "S");
    CU_ASSERT(g->peers.count == 3 && memcmp(name, g->name.ptr, 14) == 0 && asset_group_has(g, first));
    CU_ASSERT_EQUAL(consumer_group(&c, "S", "c")->peers.count, 3);
    /* Five and back: the group stays the same one. */
    CU_ASSERT_EQUAL(cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":5}", true), JS_OK);
    cluster_settle(&c);
    CU_ASSERT_EQUAL(group_of(&c, "S")->peers.count, 5);
    CU_ASSERT_EQUAL(cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":3}", true), JS_OK);
    CU_ASSERT(group_of(&c, "S")->desired.scale_down);
    cluster_settle(&c);
    g = group_of(&c, "S");
    CU_ASSERT(g->peers.count == 3 && memcmp(name, g->name.ptr, 14) == 0);
    CU_ASSERT_EQUAL(cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":1}", true), JS_OK);
    cluster_settle(&c);
    g = group_of(&c, "S");
    CU_ASSERT(g->peers.count == 1 && memcmp(name, g->name.ptr, 14) != 0);
    CU_ASSERT_EQUAL(consumer_group(&c, "S", "c")->peers.count, 1);
    CU_ASSERT(slice_eq(consumer_group(&c, "S", "c")->peers.items[0], g->peers.items[0]));
    cluster_close(&c);
}

static void one_change_at_a_time(void)
{
    static const char moved[] = "{\"name\":\"S\",\"num_replicas\":3,\"placement\":{\"cluster\":\"D\"}}";
    struct meta_cluster c;
    cluster_open(&c, 6, 5);
    for (size_t i = 3; i < 6; i++)
        c.peers[i].cluster = SLICE_LIT("D");
    cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":3}", false);
    cluster_consume(&c, "S", "c", "{\"durable_name\":\"c\"}");
    CU_ASSERT_EQUAL(
        cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":1,\"placement\":{\"cluster\":\"D\"}}", true),
        JS_ERR_STREAM_MOVE_AND_SCALE);
    CU_ASSERT_EQUAL(cluster_delete(&c, "S", "nobody"), JS_ERR_CONSUMER_NOT_FOUND);
    CU_ASSERT_EQUAL(cluster_create(&c, moved, true), JS_OK);
    CU_ASSERT_EQUAL(
        cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":3,\"placement\":{\"cluster\":\"C\"}}", true),
        JS_ERR_STREAM_MOVE_IN_PROGRESS);
    CU_ASSERT_EQUAL(
        cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":1,\"placement\":{\"cluster\":\"D\"}}", true),
        JS_ERR_STREAM_MOVE_IN_PROGRESS);
    /* Other changes do not disturb it. */
    CU_ASSERT_EQUAL(
        cluster_create(&c,
                       "{\"name\":\"S\",\"num_replicas\":3,\"max_msgs\":5,\"placement\":{\"cluster\":"
                       "\"D\"}}",
                       true),
        JS_OK);
    cluster_settle(&c);
    for (size_t i = 3; i < 6; i++) {
        CU_ASSERT(asset_group_has(group_of(&c, "S"), cluster_id(&c, i)));
        CU_ASSERT(asset_group_has(consumer_group(&c, "S", "c"), cluster_id(&c, i)));
    }
    CU_ASSERT(slice_eq_str(group_of(&c, "S")->cluster, "D"));
    cluster_close(&c);
}

static void moves_can_be_taken_back(void)
{
    const struct client_info client = cluster_client();
    const struct meta_request ask = {&client,     SLICE_LIT("s"), SLICE_LIT("back"),
                                     CLUSTER_NOW, SLICE_EMPTY,    false};
    struct js_failure f = {0};
    struct meta_cluster c;
    struct peer_set before = {0}, after = {0};
    cluster_open(&c, 6, 9);
    for (size_t i = 3; i < 6; i++)
        c.peers[i].cluster = SLICE_LIT("D");
    cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":3}", false);
    cluster_commit_all(&c);
    peer_set_add_all(&before,
                     &meta_engine_stream(c.tables[0], SLICE_LIT("A"), SLICE_LIT("S"))->now->group.peers);
    CU_ASSERT_FALSE(meta_lead_cancel_move(c.lead, &ask, SLICE_LIT("S"), &f));
    CU_ASSERT_EQUAL(f.error, JS_ERR_STREAM_RECONFIGURE_NOT_IN_PROGRESS);
    cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":3,\"placement\":{\"cluster\":\"D\"}}", true);
    cluster_step(&c);
    cluster_step(&c);
    CU_ASSERT_EQUAL(group_of(&c, "S")->peers.count, 6);
    CU_ASSERT_TRUE(meta_lead_cancel_move(c.lead, &ask, SLICE_LIT("S"), &f));
    CU_ASSERT(group_of(&c, "S")->desired.cancel_move && !cluster_stream(&c, "S")->now->config.has_placement);
    CU_ASSERT(slice_eq_str(cluster_stream(&c, "S")->now->reply, "back"));
    cluster_settle(&c);
    peer_set_add_all(&after, &group_of(&c, "S")->peers);
    CU_ASSERT_EQUAL(after.count, 3);
    for (size_t i = 0; i < 3; i++)
        CU_ASSERT(asset_group_has(group_of(&c, "S"), cluster_id(&c, i)));
    CU_ASSERT(slice_eq_str(group_of(&c, "S")->cluster, "C"));
    /* Nor does it go elsewhere while it gets fewer replicas. */
    cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":1}", true);
    CU_ASSERT_FALSE(meta_lead_move_stream(c.lead, &ask, SLICE_LIT("S"), &(struct meta_move){0}, &f));
    CU_ASSERT_EQUAL(f.error, JS_ERR_STREAM_RECONFIGURE_IN_PROGRESS);
    cluster_close(&c);
}

static void retention_waits_for_consumers(void)
{
    struct meta_cluster c;
    cluster_open(&c, 3, 2);
    cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":3}", false);
    CU_ASSERT_EQUAL(
        cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":3,\"retention\":\"interest\"}", true), JS_OK);
    CU_ASSERT_FALSE(group_of(&c, "S")->has_desired); /* there is nobody to wait for */
    cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":3}", true);
    cluster_consume(&c, "S", "one", "{\"name\":\"one\",\"num_replicas\":1}");
    cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":3,\"retention\":\"interest\"}", true);
    const struct asset_group *g = group_of(&c, "S");
    CU_ASSERT(g->has_desired && g->desired.has_origin && g->desired.origin.has_retention &&
              g->desired.origin.retention == RETENTION_LIMITS);
    cluster_settle(&c);
    CU_ASSERT_EQUAL(consumer_group(&c, "S", "one")->peers.count, 3);
    cluster_close(&c);
}

/* Each step of the change tells a Go server to apply limits retention, and leaves midge's as it is. */
static void expect_interest_is_held(struct meta_cluster *c)
{
    CU_ASSERT(group_of(c, "S")->has_desired);
    for (int i = 0; i < 100 && group_of(c, "S")->has_desired; i++, cluster_step(c)) {
        const struct group_desired *d = &group_of(c, "S")->desired;
        struct stream_config running;
        CU_ASSERT(d->has_origin && d->origin.has_retention && d->origin.retention == RETENTION_INTEREST);
        CU_ASSERT_FATAL(stream_assignment_config(cluster_stream(c, "S")->now, &running));
        CU_ASSERT_EQUAL(running.retention, RETENTION_INTEREST);
        stream_config_free(&running);
    }
    cluster_settle(c);
}

static void interest_is_held_during_every_reconfiguration(void)
{
    const struct client_info client = cluster_client();
    const struct meta_request ask = {&client,     SLICE_LIT("s"), SLICE_LIT("r"),
                                     CLUSTER_NOW, SLICE_EMPTY,    false};
    struct js_failure f = {0};
    struct meta_cluster c;
    char gone[9] = {0};
    cluster_open(&c, 5, 2);
    cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":1,\"retention\":\"interest\"}", false);
    cluster_consume(&c, "S", "c", "{\"durable_name\":\"c\"}");
    CU_ASSERT(meta_lead_move_stream(c.lead, &ask, SLICE_LIT("S"), &(struct meta_move){0}, &f));
    expect_interest_is_held(&c);
    cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":3,\"retention\":\"interest\"}", true);
    expect_interest_is_held(&c);
    memcpy(gone, group_of(&c, "S")->peers.items[0].ptr, 8);
    CU_ASSERT(meta_lead_leave_server(c.lead, slice_str(gone), true, c.now, &f));
    CU_ASSERT(meta_lead_cancel_move(c.lead, &ask, SLICE_LIT("S"), &f));
    expect_interest_is_held(&c);
    CU_ASSERT(group_of(&c, "S")->peers.count == 3 && !asset_group_has(group_of(&c, "S"), slice_str(gone)));
    cluster_close(&c);
}

/* ---- servers that come and go ---- */

static void replaced_servers(void)
{
    const struct client_info client = cluster_client();
    const struct meta_request ask = {&client,     SLICE_LIT("s"), SLICE_LIT("r"),
                                     CLUSTER_NOW, SLICE_EMPTY,    false};
    struct js_failure f = {0};
    struct meta_cluster c;
    cluster_open(&c, 4, 4);
    c.in[3] = false;
    cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":3}", false);
    cluster_consume(&c, "S", "c", "{\"durable_name\":\"c\"}");
    CU_ASSERT_FALSE(
        meta_lead_replace_peer(c.lead, &ask, SLICE_LIT("S"), SLICE_EMPTY, SLICE_LIT("n1"), false, &f));
    CU_ASSERT_EQUAL(f.error, JS_ERR_PEER_REMAP); /* nobody could take its place */
    c.in[3] = true;
    CU_ASSERT_FALSE(
        meta_lead_replace_peer(c.lead, &ask, SLICE_LIT("S"), SLICE_EMPTY, SLICE_LIT("n4"), false, &f));
    CU_ASSERT_EQUAL(f.error, JS_ERR_CLUSTER_PEER_NOT_MEMBER);
    CU_ASSERT_TRUE(
        meta_lead_replace_peer(c.lead, &ask, SLICE_LIT("S"), SLICE_EMPTY, SLICE_LIT("n1"), false, &f));
    CU_ASSERT(!asset_group_has(group_of(&c, "S"), cluster_id(&c, 0)) &&
              group_of(&c, "S")->desired.removed.count == 1);
    CU_ASSERT_FALSE(asset_group_has(consumer_group(&c, "S", "c"), cluster_id(&c, 0)));
    cluster_settle(&c);
    CU_ASSERT(asset_group_has(group_of(&c, "S"), cluster_id(&c, 3)) && group_of(&c, "S")->peers.count == 3);
    CU_ASSERT_EQUAL(consumer_group(&c, "S", "c")->peers.count, 3);
    /* Its id does as well; with patience it hands over first. */
    CU_ASSERT_TRUE(
        meta_lead_replace_peer(c.lead, &ask, SLICE_LIT("S"), SLICE_EMPTY, cluster_id(&c, 3), true, &f));
    CU_ASSERT(asset_group_has(group_of(&c, "S"), cluster_id(&c, 3)));
    cluster_settle(&c);
    CU_ASSERT(!asset_group_has(group_of(&c, "S"), cluster_id(&c, 3)) && group_of(&c, "S")->peers.count == 3);
    cluster_close(&c);
}

static void one_consumer_moves_alone(void)
{
    const struct client_info client = cluster_client();
    const struct meta_request ask = {&client,     SLICE_LIT("s"), SLICE_LIT("r"),
                                     CLUSTER_NOW, SLICE_EMPTY,    false};
    struct js_failure f = {0};
    struct meta_cluster c;
    cluster_open(&c, 3, 4);
    cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":3}", false);
    cluster_consume(&c, "S", "one", "{\"durable_name\":\"one\",\"num_replicas\":1}");
    cluster_consume(&c, "S", "all", "{\"durable_name\":\"all\"}");
    char at[9] = {0};
    memcpy(at, consumer_group(&c, "S", "one")->peers.items[0].ptr, 8);
    CU_ASSERT_FALSE(
        meta_lead_replace_peer(c.lead, &ask, SLICE_LIT("S"), SLICE_LIT("all"), SLICE_LIT("n1"), false, &f));
    CU_ASSERT_EQUAL(f.error, JS_ERR_PEER_REMAP);
    CU_ASSERT_TRUE(
        meta_lead_replace_peer(c.lead, &ask, SLICE_LIT("S"), SLICE_LIT("one"), slice_str(at), true, &f));
    cluster_settle(&c);
    const struct asset_group *g = consumer_group(&c, "S", "one");
    CU_ASSERT(g->peers.count == 1 && !asset_group_has(g, slice_str(at)));
    CU_ASSERT_EQUAL(group_of(&c, "S")->peers.count, 3);
    cluster_close(&c);
}

static void servers_leave_and_join(void)
{
    struct js_failure f = {0};
    struct meta_cluster c;
    cluster_open(&c, 4, 8);
    c.in[3] = false;
    cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":3}", false);
    cluster_consume(&c, "S", "c", "{\"durable_name\":\"c\"}");
    cluster_consume(&c, "S", "e", "{\"name\":\"e\",\"num_replicas\":1,\"inactive_threshold\":5000000000}");
    char at[9] = {0};
    memcpy(at, consumer_group(&c, "S", "e")->peers.items[0].ptr, 8);
    size_t gone = 0;
    while (!slice_eq(cluster_id(&c, gone), slice_str(at)))
        gone++;
    c.in[gone] = c.peers[gone].online = false;
    CU_ASSERT_TRUE(meta_lead_leave_server(c.lead, slice_str(at), false, c.now, &f));
    cluster_settle(&c);
    CU_ASSERT_EQUAL(group_of(&c, "S")->peers.count, 2); /* there is no other one */
    CU_ASSERT_PTR_NULL(
        meta_engine_consumer(cluster_stream(&c, "S"), SLICE_LIT("e"))); /* nobody has its state */
    c.in[3] = true;
    struct peer_set joined = {0};
    peer_set_add(&joined, cluster_id(&c, 3));
    CU_ASSERT_TRUE(meta_lead_repair(c.lead, &joined, c.now, &f));
    cluster_settle(&c);
    CU_ASSERT(group_of(&c, "S")->peers.count == 3 && asset_group_has(group_of(&c, "S"), cluster_id(&c, 3)));
    CU_ASSERT_EQUAL(consumer_group(&c, "S", "c")->peers.count, 3);
    /* One that is emptied does not get them back by the next repair. */
    CU_ASSERT_TRUE(meta_lead_leave_server(c.lead, cluster_id(&c, 3), true, c.now, &f));
    cluster_settle(&c);
    CU_ASSERT(group_of(&c, "S")->peers.count == 2 && group_of(&c, "S")->excluded.count == 1);
    CU_ASSERT_TRUE(meta_lead_repair(c.lead, NULL, c.now, &f));
    cluster_settle(&c);
    CU_ASSERT_EQUAL(group_of(&c, "S")->peers.count, 2);
    cluster_close(&c);
}

static void evacuated_servers_are_the_last_choice(void)
{
    for (unsigned seed = 0; seed < 16; seed++) {
        struct js_failure f = {0};
        struct meta_cluster c;
        cluster_open(&c, 6, seed);
        cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":3}", false);
        for (size_t i = 0; i < 3; i++) {
            CU_ASSERT(meta_lead_leave_server(c.lead, cluster_id(&c, i), true, c.now, &f));
            c.peers[i].evacuated = true;
            if (seed % 2 == 0 || i == 2)
                cluster_settle(&c);
        }
        for (size_t i = 0; i < 6; i++)
            CU_ASSERT_EQUAL(asset_group_has(group_of(&c, "S"), cluster_id(&c, i)), i >= 3);
        CU_ASSERT(meta_lead_leave_server(c.lead, cluster_id(&c, 3), true, c.now, &f));
        cluster_settle(&c);
        CU_ASSERT_EQUAL(group_of(&c, "S")->peers.count, 3);
        cluster_close(&c);
    }
}

static void a_check_names_the_copies_at_risk(void)
{
    struct js_failure f = {0};
    struct meta_cluster c;
    char at[9] = {0}, config[256];
    cluster_open(&c, 3, 8);
    cluster_create(&c, "{\"name\":\"ONE\"}", false);
    memcpy(at, group_of(&c, "ONE")->peers.items[0].ptr, 8);
    CU_ASSERT(meta_lead_check_leave(c.lead, slice_str(at), true, &f));
    CU_ASSERT(meta_lead_leave_server(c.lead, slice_str(at), true, c.now, &f));
    /* The move has only begun. */
    CU_ASSERT(meta_lead_check_leave(c.lead, slice_str(at), true, &f));
    CU_ASSERT(!meta_lead_check_leave(c.lead, slice_str(at), false, &f) && strstr(f.text, "> ONE") != NULL);
    cluster_settle(&c);
    cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":3}", false);
    CU_ASSERT(meta_lead_check_leave(c.lead, slice_str(at), false, &f));
    CU_ASSERT(!meta_lead_check_leave(c.lead, slice_str(at), true, &f) && strstr(f.text, "> S") != NULL);
    cluster_consume(&c, "S", "c", "{\"durable_name\":\"c\",\"num_replicas\":1}");
    memcpy(at, consumer_group(&c, "S", "c")->peers.items[0].ptr, 8);
    CU_ASSERT(!meta_lead_check_leave(c.lead, slice_str(at), false, &f) && strstr(f.text, "> S > c") != NULL);
    for (int i = 0; i < 8; i++) {
        snprintf(config, sizeof config, "{\"name\":\"%0200d\",\"num_replicas\":3}", i);
        cluster_create(&c, config, false);
    }
    CU_ASSERT(!meta_lead_check_leave(c.lead, slice_str(at), true, &f) && strstr(f.text, " and more") != NULL);
    cluster_close(&c);
}

static void streams_of_a_single_server_stay(void)
{
    struct meta_cluster c;
    struct stream_config config;
    struct js_failure f = {0};
    cluster_open(&c, 3, 8);
    CU_ASSERT_TRUE_FATAL(
        stream_config_read(SLICE_LIT("{\"name\":\"S\",\"num_replicas\":1}"), true, &config, &f));
    for (int i = 0; i < 2; i++) /* it asks until it sees it */
        CU_ASSERT_TRUE(meta_lead_adopt_stream(c.lead, SLICE_LIT("A"), &config, 7, cluster_id(&c, 2), &f));
    CU_ASSERT_EQUAL(c.proposed, 1);
    const struct asset_stream *s = cluster_stream(&c, "S");
    CU_ASSERT(s->now->group.peers.count == 1 && asset_group_has(&s->now->group, cluster_id(&c, 2)));
    CU_ASSERT(js_time_ns(s->now->created) == 7 && slice_eq_str(s->now->group.cluster, "C"));
    stream_config_free(&config);
    cluster_close(&c);
}

/* ---- reports ---- */

static size_t report(struct meta_cluster *c, const char *body)
{
    struct js_failure f = {0};
    size_t before = c->proposed;
    CU_ASSERT_TRUE(meta_lead_reconcile(c->lead, false, slice_str(body), c->now, &f));
    return c->proposed - before;
}

/* covers: JC-27 JC-115 */
static void late_reports_change_nothing(void)
{
    char body[256], id[32];
    struct meta_cluster c;
    cluster_open(&c, 3, 8);
    cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":1}", false);
    cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":3}", true);
    snprintf(id, sizeof(id), "%.*s", 22, (const char *)group_of(&c, "S")->desired.id.ptr);
    CU_ASSERT_EQUAL(report(&c, "{\"account\":\"A\",\"stream\":\"S\",\"id\":\"old\",\"term\":1}"), 0);
    snprintf(body, sizeof(body), "{\"account\":\"A\",\"stream\":\"S\",\"id\":\"%s\",\"term\":0}", id);
    CU_ASSERT_EQUAL(report(&c, body), 0);
    snprintf(body, sizeof(body), "{\"account\":\"A\",\"stream\":\"S\",\"id\":\"%s\",\"term\":2,\"new\":1}",
             id);
    CU_ASSERT_EQUAL(report(&c, body), 0);
    snprintf(body, sizeof(body), "{\"account\":\"A\",\"stream\":\"S\",\"id\":\"%s\",\"term\":2}", id);
    CU_ASSERT_EQUAL(report(&c, body), 1); /* noted, under a new id */
    CU_ASSERT_EQUAL(group_of(&c, "S")->desired.term, 2);
    CU_ASSERT_EQUAL(report(&c, body), 0);
    snprintf(id, sizeof(id), "%.*s", 22, (const char *)group_of(&c, "S")->desired.id.ptr);
    snprintf(body, sizeof(body), "{\"account\":\"A\",\"stream\":\"S\",\"id\":\"%s\",\"term\":1}", id);
    CU_ASSERT_EQUAL(report(&c, body), 0);
    CU_ASSERT_EQUAL(report(&c, "nonsense"), 0);
    CU_ASSERT_EQUAL(report(&c, "{\"account\":\"A\",\"stream\":\"T\",\"term\":1}"), 0);
    cluster_close(&c);
}

/* With a state it comes packed, behind a byte that says so. */
static slice packed(const char *json, uint8_t *to)
{
    static struct s2_table t;
    CU_ASSERT_FATAL(1 + s2_stream_bound(S2_FAST, strlen(json)) <= PACKED_MAX);
    to[0] = 1;
    return slice_make(to, 1 + s2_stream_encode(&t, S2_FAST, slice_str(json), to + 1));
}

/* covers: JC-27 JC-28 */
static void consumers_of_backups_and_idle_ones(void)
{
    static const char create[] = "{\"account\":\"A\",\"stream\":\"S\",\"consumer\":\"c\",\"created\":"
                                 "\"2026-11-23T07:27:41.648929248Z\",\"config\":{\"durable_name\":\"c\"%s}}";
    static const char delete[] = "{\"account\":\"A\",\"stream\":\"S\",\"consumer\":\"c\",\"created\":"
                                 "\"2026-11-23T07:27:41.64892924%cZ\"}";
    char body[256];
    static uint8_t bytes[PACKED_MAX];
    struct js_failure f = {0};
    struct meta_cluster c;
    cluster_open(&c, 3, 8);
    cluster_create(&c, "{\"name\":\"S\",\"num_replicas\":3}", false);
    snprintf(body, sizeof(body), create, ",\"teleport\":1");
    CU_ASSERT_TRUE(meta_lead_adopt_consumer(c.lead, slice_str(body), &f));
    CU_ASSERT_EQUAL(c.proposed, 1);
    snprintf(body, sizeof(body), create, "");
    CU_ASSERT_TRUE(meta_lead_adopt_consumer(c.lead, packed(body, bytes), &f));
    CU_ASSERT_TRUE(meta_lead_adopt_consumer(c.lead, slice_str(body), &f)); /* asked until it is seen */
    CU_ASSERT_EQUAL(c.proposed, 2);
    CU_ASSERT_EQUAL(consumer_group(&c, "S", "c")->peers.count, 3);
    snprintf(body, sizeof(body), delete, '7'); /* another one had that name */
    CU_ASSERT_TRUE(meta_lead_expire_consumer(c.lead, slice_str(body), &f));
    CU_ASSERT_EQUAL(c.proposed, 2);
    snprintf(body, sizeof(body), delete, '8');
    snprintf(body + strlen(body) - 1, 16, ",\"new\":1}");
    CU_ASSERT_TRUE(meta_lead_expire_consumer(c.lead, slice_str(body), &f));
    CU_ASSERT_EQUAL(c.proposed, 2);
    snprintf(body, sizeof(body), delete, '8');
    CU_ASSERT_TRUE(meta_lead_expire_consumer(c.lead, slice_str(body), &f));
    CU_ASSERT_PTR_NULL(meta_engine_consumer(cluster_stream(&c, "S"), SLICE_LIT("c")));
    cluster_close(&c);
}

/* ---- any history ---- */

static size_t below(struct meta_cluster *c, size_t n)
{
    c->seed = c->seed * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (size_t)(c->seed >> 33) % n;
}

static void some_request(struct meta_cluster *c)
{
    static const char *const kinds[] = {"limits", "interest", "workqueue"};
    const struct client_info client = cluster_client();
    const struct meta_request ask = {&client, SLICE_LIT("s"), SLICE_LIT("r"), c->now++, SLICE_EMPTY, false};
    struct js_failure f = {0};
    char name[8], consumer[8], json[128];
    snprintf(name, sizeof(name), "s%zu", below(c, 4));
    snprintf(consumer, sizeof(consumer), "c%zu", below(c, 3));
    size_t replicas = 1 + 2 * below(c, 3), who = below(c, c->count);
    snprintf(json, sizeof(json), "{\"name\":\"%s\",\"num_replicas\":%zu,\"retention\":\"%s\"}", name,
             replicas, kinds[below(c, 3)]);
    switch (below(c, 12)) {
    case 0:
    case 1:
        if (cluster_stream(c, name) == NULL)
            cluster_create(c, json, false);
        break;
    case 2:
    case 3:
        cluster_create(c, json, true);
        break;
    case 4:
        cluster_delete(c, name, below(c, 2) == 0 ? NULL : consumer);
        break;
    case 5:
        meta_lead_replace_peer(c->lead, &ask, slice_str(name),
                               below(c, 2) == 0 ? SLICE_EMPTY : slice_str(consumer), cluster_id(c, who),
                               below(c, 2) == 0, &f);
        break;
    case 6:
        meta_lead_cancel_move(c->lead, &ask, slice_str(name), &f);
        break;
    case 7:
        meta_lead_leave_server(c->lead, cluster_id(c, who), true, c->now, &f);
        break;
    default:
        snprintf(json, sizeof(json), "{\"%s\":\"%s\",\"num_replicas\":%zu}",
                 below(c, 2) == 0 ? "durable_name" : "name", consumer, below(c, 3));
        cluster_consume(c, name, consumer, json);
    }
}

static bool each_once(const struct codec_json_strings *ids)
{
    struct peer_set s = {0};
    peer_set_add_all(&s, ids);
    return s.count == ids->count;
}

static void expect_at_home(const struct meta_cluster *c)
{
    const struct names *streams = meta_engine_streams(c->tables[0], SLICE_LIT("A"));
    for (size_t i = 0; streams != NULL && i < streams->count; i++) {
        const struct asset_stream *s = streams->items[i].value;
        const struct asset_group *g = &s->now->group;
        CU_ASSERT(!g->has_desired && each_once(&g->peers));
        CU_ASSERT(g->peers.count == (size_t)s->now->config.num_replicas || g->excluded.count > 0);
        for (size_t j = 0; j < s->consumers.count; j++) {
            const struct asset_consumer *o = s->consumers.items[j].value;
            const struct asset_group *cg = &o->now->group;
            CU_ASSERT(!cg->has_desired && each_once(&cg->peers) && cg->peers.count > 0);
            for (size_t k = 0; k < cg->peers.count; k++)
                CU_ASSERT(asset_group_has(g, cg->peers.items[k]));
            if (s->now->config.retention != RETENTION_LIMITS)
                CU_ASSERT_EQUAL(cg->peers.count, g->peers.count);
        }
    }
}

static void expect_same_tables(const struct meta_cluster *c)
{
    uint8_t *first, *other;
    size_t len, n;
    CU_ASSERT_TRUE_FATAL(meta_engine_save(c->tables[0], &first, &len));
    for (size_t i = 1; i < c->count; i++) {
        CU_ASSERT_TRUE_FATAL(meta_engine_save(c->tables[i], &other, &n));
        CU_ASSERT(n == len &&
                  memcmp(slice_ptr(slice_make(first, len)), slice_ptr(slice_make(other, n)), n) == 0);
        free(other);
    }
    CU_ASSERT_TRUE_FATAL(meta_engine_save(meta_lead_table(c->lead), &other, &n));
    CU_ASSERT_EQUAL(n, len); /* what the leader expected has come */
    free(other);
    free(first);
}

static void any_history_ends_at_home(void)
{
    for (uint64_t run = 1; run <= 40; run++) {
        struct meta_cluster c;
        struct js_failure f = {0};
        cluster_open(&c, 5, run);
        for (int round = 0; round < 12; round++) {
            for (int i = 0; i < 25; i++) {
                some_request(&c);
                if (below(&c, 3) == 0)
                    cluster_step(&c);
                c.committed += below(&c, c.proposed - c.committed + 1);
                for (size_t who = 0; who < c.count; who++)
                    cluster_apply(&c, who, below(&c, 10));
            }
            cluster_commit_all(&c);
            if (below(&c, 3) == 0)
                cluster_elect(&c, below(&c, c.count));
            cluster_settle(&c);
            /* What was taken back may lack a server that was taken away meanwhile. */
            CU_ASSERT_TRUE(meta_lead_repair(c.lead, NULL, c.now, &f));
            cluster_commit_all(&c);
            cluster_settle(&c);
            expect_same_tables(&c);
            expect_at_home(&c);
        }
        cluster_close(&c);
    }
}

static void consumers_count_against_max_ha_assets(void)
{
    struct meta_cluster c;
    cluster_open(&c, 3, 1);
    c.max_ha_assets = 2;
    CU_ASSERT_EQUAL(cluster_create(&c, "{\"name\":\"S\",\"storage\":\"file\",\"num_replicas\":3}", false),
                    JS_OK);
    CU_ASSERT_EQUAL(cluster_consume(&c, "S", "a", "{\"durable_name\":\"a\"}"), JS_OK);
    CU_ASSERT_EQUAL(cluster_consume(&c, "S", "b", "{\"durable_name\":\"b\"}"), JS_ERR_INSUFFICIENT_RESOURCES);
    CU_ASSERT_EQUAL(cluster_consume(&c, "S", "b", "{\"durable_name\":\"b\",\"num_replicas\":1}"), JS_OK);
    c.max_ha_assets = 0;
    CU_ASSERT_EQUAL(cluster_consume(&c, "S", "c", "{\"durable_name\":\"c\"}"), JS_OK);
    cluster_close(&c);
}

static const struct unit_test tests[] = {
    UNIT_TEST(concurrent_requests_see_each_other),
    UNIT_TEST(room_is_given_once),
    UNIT_TEST(consumers_need_enough_servers),
    UNIT_TEST(consumers_count_against_max_ha_assets),
    UNIT_TEST(streams_scale_up_and_down),
    UNIT_TEST(one_change_at_a_time),
    UNIT_TEST(moves_can_be_taken_back),
    UNIT_TEST(retention_waits_for_consumers),
    UNIT_TEST(interest_is_held_during_every_reconfiguration),
    UNIT_TEST(replaced_servers),
    UNIT_TEST(one_consumer_moves_alone),
    UNIT_TEST(servers_leave_and_join),
    UNIT_TEST(evacuated_servers_are_the_last_choice),
    UNIT_TEST(a_check_names_the_copies_at_risk),
    UNIT_TEST(streams_of_a_single_server_stay),
    UNIT_TEST(late_reports_change_nothing),
    UNIT_TEST(consumers_of_backups_and_idle_ones),
    UNIT_TEST(any_history_ends_at_home),
};
UNIT_MAIN("decisions of the meta leader", tests)
