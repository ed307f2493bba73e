/* The rounds of a replica that lacks its second message, against a scripted Go leader and midge follower. */
#include "unit/jetstream/stream/stream_rig.h"

#include "jetstream/group_log/repair_private.h"

#define SYNC "$JSC.SYNC.abcdefgh"

static struct world {
    struct stream_rig rig;
    struct repair *engine;
    raft_id members[3]; /* this replica, the leader and the follower */
    bool leader_has_it, follower_has_it, follower_is_go;
    unsigned slots;
    int64_t age;                                                   /* of the missing message */
    char subject[CATCHUP_SUBJECT_MAX], reply[CATCHUP_SUBJECT_MAX]; /* of the open request */
    uint8_t flags;
    uint64_t served_through; /* by its last reply */
} w;

static void on_subscribe(void *ctx, slice subject, bool on)
{
    (void)ctx;
    (void)subject;
    (void)on;
}

static void on_event(void *ctx)
{
    (void)ctx;
}

static bool on_send(void *ctx, slice subject, slice reply, slice body)
{
    (void)ctx;
    if (slice_eq_str(subject, "inbox"))
        w.served_through = get_u64(body.ptr + 2);
    if (!slice_eq_str(subject, SYNC) &&
        (w.follower_is_go || !slice_eq_str(subject, "$JSC.REPAIR.abcdefgh.follower")))
        return false;
    snprintf(w.subject, sizeof w.subject, "%.*s", (int)subject.len, (const char *)subject.ptr);
    snprintf(w.reply, sizeof w.reply, "%.*s", (int)reply.len, (const char *)reply.ptr);
    w.flags = body.ptr[1];
    return true;
}

static bool hold_slot(void *ctx, bool hold)
{
    (void)ctx;
    if (hold && w.slots == 0)
        return false;
    w.slots = hold ? w.slots - 1 : w.slots + 1;
    return true;
}

static void answer(const struct repair_view *v)
{
    struct byte_buf entry = {0}, body = {0};
    entry_put_message(&entry,
                      &(struct entry_message){.lseq = 2, .ts = v->wall - w.age, .subject = SLICE_LIT("s.a")},
                      NULL, false);
    if (strcmp(w.subject, SYNC) != 0) {
        uint8_t *state = NULL;
        size_t len = 0;
        buf_u8(&body, REPAIR_VERSION);
        buf_u8(&body, REPLY_VERIFIED | REPLY_INTACT);
        buf_u64(&body, 3);
        if ((w.flags & REQUEST_DELETIONS) != 0) {
            CU_ASSERT_EQUAL(store_encode_state(stream_store(w.rig.stream), 0, &state, &len), STORE_OK);
            buf_bytes(&body, state, len);
        } else if (w.follower_has_it) {
            buf_u32(&body, (uint32_t)entry.len);
            buf_slice(&body, buf_view(&entry));
        }
        free(state);
    } else if (w.leader_has_it) {
        repair_message(w.engine, v, slice_str(w.reply), SLICE_EMPTY, buf_view(&entry));
    }
    w.subject[0] = '\0';
    repair_message(w.engine, v, slice_str(w.reply), SLICE_EMPTY, buf_view(&body));
    buf_free(&entry);
    buf_free(&body);
}

/* Runs for five seconds, and returns true if the replica is whole then. */
static bool heals(void)
{
    struct store_msg m;
    for (int i = 0; i < 100; i++) {
        rig_pass(&w.rig, 50 * RAFT_MS);
        const struct repair_view v = {.now = w.rig.now,
                                      .wall = w.rig.now,
                                      .leader = w.members[1],
                                      .members = w.members,
                                      .member_count = 3,
                                      .complete = true,
                                      .current = true};
        (void)repair_turn(w.engine, &v);
        if (w.subject[0] != '\0')
            answer(&v);
    }
    return !repair_is_blocked(w.engine) && store_load(stream_store(w.rig.stream), 2, &m) == STORE_OK;
}

/* Nothing in the store shows that the hole at its front is damage. A new store has no list of its blocks,
 * like one that another server has left. */
static void start_with(const char *config)
{
    const struct repair_sink sink = {&w.rig,   on_subscribe, on_send,  rig_log,
                                     on_event, on_event,     on_event, hold_slot};
    uint64_t purged;
    w = (struct world){.members = {raft_id_of("yourself"), raft_id_of("goleader"), raft_id_of("follower")},
                       .slots = 1};
    rig_start(&w.rig, config, "file");
    struct store *store = stream_store(w.rig.stream);
    CU_ASSERT_EQUAL(store_compact(store, 3, &purged), STORE_OK);
    (void)rig_publish(&w.rig, "s.a", NULL, "3");
    CU_ASSERT_EQUAL(store_repair_finish(store, true), STORE_OK);
    store_repair_guard(store, STORE_GUARD_WATCH);
    w.engine = repair_new(&sink, w.rig.stream, w.members[0], SLICE_LIT(SYNC), 1);
    CU_ASSERT_FALSE(repair_is_blocked(w.engine));
}

static void start(void)
{
    start_with("\"subjects\":[\"s.*\"]");
}

static void stop(void)
{
    repair_free(w.engine);
    CU_ASSERT_EQUAL(w.slots, 1);
    rig_stop(&w.rig);
}

static void an_inherited_store_is_compared_with_a_go_leader(void)
{
    start();
    w.leader_has_it = w.follower_is_go = true;
    CU_ASSERT(heals());
    stop();
}

static void a_go_leader_with_the_same_hole_does_not_end_the_repair(void)
{
    start();
    w.follower_has_it = true;
    CU_ASSERT(heals());
    stop();
}

static void a_round_waits_for_a_slot(void)
{
    start();
    w.follower_has_it = true;
    w.slots = 0;
    CU_ASSERT(!heals() && repair_is_blocked(w.engine) && !repair_holds_log(w.engine));
    w.slots = 1;
    CU_ASSERT(heals());
    stop();
}

static void an_unconfirmed_replica_serves_only_a_damaged_one(void)
{
    start();
    for (unsigned i = 0; i < 4; i++) {
        struct byte_buf request = {0};
        buf_u8(&request, REPAIR_VERSION);
        buf_u8(&request, i % 2 == 1 ? REQUEST_DAMAGED : 0);
        buf_u64(&request, w.members[2]);
        buf_u64(&request, 0);
        buf_u64(&request, 3);
        buf_u64(&request, 3);
        w.served_through = UINT64_MAX;
        repair_serve(w.engine, &(struct repair_view){.complete = true, .current = i >= 2}, SLICE_LIT("inbox"),
                     buf_view(&request));
        CU_ASSERT_EQUAL(w.served_through, i == 0 ? 0 : 3);
        buf_free(&request);
    }
    stop();
}

static const struct consumer_state *unread_state(void *consumer)
{
    static const struct consumer_state none;
    (void)consumer;
    return &none;
}

static bool needs_all(void *consumer, uint64_t seq)
{
    (void)consumer;
    return seq > 0;
}

static uint64_t lowest_floor(void *consumer)
{
    (void)consumer;
    return 0;
}

static void an_overdue_job_is_missed_only_if_it_awaits_a_dead_letter(void)
{
    static const struct stream_consumer_ops ops = {
        .wake = on_event, .needs = needs_all, .state = unread_state, .floor = lowest_floor};
    struct codec_json_pair setting = {SLICE_LIT("midge.dead_letter"), SLICE_LIT("d")};
    for (size_t awaits = 0; awaits < 2; awaits++) {
        const struct consumer_config config = {.name = SLICE_LIT("C"),
                                               .ack_policy = CONSUMER_ACK_EXPLICIT,
                                               .metadata = {.items = &setting, .count = awaits}};
        start_with("\"subjects\":[\"s.*\"],\"retention\":\"workqueue\",\"max_age\":60000000000");
        struct stream_consumer *c = stream_consumer_join(w.rig.stream, &config, &ops, &w);
        w.follower_has_it = true;
        w.age = 61000 * RAFT_MS;
        CU_ASSERT_EQUAL(heals(), awaits);
        stream_consumer_leave(w.rig.stream, c, false);
        stop();
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(an_inherited_store_is_compared_with_a_go_leader),
    UNIT_TEST(a_go_leader_with_the_same_hole_does_not_end_the_repair),
    UNIT_TEST(a_round_waits_for_a_slot),
    UNIT_TEST(an_overdue_job_is_missed_only_if_it_awaits_a_dead_letter),
    UNIT_TEST(an_unconfirmed_replica_serves_only_a_damaged_one),
};
UNIT_MAIN("repair rounds", tests)
