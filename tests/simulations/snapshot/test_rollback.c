/* A cluster comes back from volume snapshots, of which the third server's is the newest. Whatever is
 * acknowledged after that must be kept and delivered. */
#include "sim/json_edit.h"
#include "sim/operator_rig.h"
#include "sim/rig_consumers.h"
#include "sim/sim_disk.h"
#include "sim/volume_snapshot.h"
#include "simulations/snapshot/snapshot_sim.h"
#include "unit.h"

static struct operator_rig op;
static struct cluster_rig *const rig = &op.rig;

static void start(unsigned first, unsigned last)
{
    for (unsigned i = first; i <= last; i++)
        CU_ASSERT_FATAL(operator_start(&op, i, NULL));
}

static void open_cluster(uint64_t seed, const char *stream)
{
    operator_open(&op, seed, getenv("LOG") != NULL ? stdout : NULL);
    start(0, 2);
    CU_ASSERT_FATAL(rig_create(rig, 0, text_of("\"num_replicas\":3%s", stream)));
}

static void close_cluster(void)
{
    for (unsigned i = 0; i < 3; i++)
        CU_ASSERT(operator_await_health(&op, i));
    rig_close(rig);
}

static void create(const char *name, const char *config)
{
    CU_ASSERT_FATAL(rig_await(rig, 0, text_of("$JS.API.STREAM.CREATE.%s", name),
                              text_of("{\"name\":\"%s\",%s}", name, config), "\"state\""));
}

static void add_consumer(unsigned n, unsigned replicas)
{
    CU_ASSERT_FATAL(rig_await(rig, 0, text_of("$JS.API.CONSUMER.CREATE.S.c%u", n),
                              text_of("{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"c%u\",\"ack_"
                                      "policy\":\"explicit\",\"num_replicas\":%u}}",
                                      n, replicas),
                              "\"created\""));
}

static void publish(const char *body, unsigned count)
{
    CU_ASSERT_FATAL(rig_await(rig, 0, "$JS.API.STREAM.INFO.S", "", "\"leader\""));
    while (count-- > 0)
        CU_ASSERT_FATAL(rig_await(rig, 0, "s.x", body, "\"seq\""));
}

/* Acknowledges all that the consumer delivers, and returns how many of those messages have the body. */
static unsigned drain_through(unsigned server, unsigned n, const char *body)
{
    unsigned count = 0;
    for (;;) {
        const char *reply = rig_request(rig, server, false, text_of("$JS.API.CONSUMER.MSG.NEXT.S.c%u", n),
                                        "{\"batch\":1,\"no_wait\":true}", RIG_SECOND);
        const char *ack = strstr(reply, "$JS.ACK.");
        if (ack == NULL)
            return count;
        count += strstr(reply, body) != NULL;
        CU_ASSERT(rig_expect(rig, server, text_of("%.*s", (int)strcspn(ack, " "), ack), "+ACK", "MSG"));
    }
}

static unsigned drain(unsigned n, const char *body)
{
    return drain_through(0, n, body);
}

static void take_older_snapshots(void)
{
    rig_run(rig, 3 * RIG_SECOND);
    volume_snapshot_take(rig->servers[0]);
    volume_snapshot_take(rig->servers[1]);
}

static void roll_back_after(int64_t ns)
{
    rig_run(rig, ns);
    volume_snapshot_take(rig->servers[2]);
    for (unsigned i = 0; i < 3; i++) {
        operator_end(&op, i, SIM_END_KILL);
        volume_snapshot_restore(rig->servers[i]);
    }
}

static void roll_back(void)
{
    roll_back_after(3 * RIG_SECOND);
}

enum { MANY_LOST = 1, MANY_NEW = 2, LOST_ELECTIONS = 4, COMPACTED = 8, VARIANTS = 16 };

static void the_newest_replica_yields(void)
{
    for (unsigned v = 0; v < VARIANTS; v++) {
        unsigned added = (v & MANY_NEW) != 0 ? 20 : 1;
        open_cluster(v + 1, "");
        publish("common", 2);
        take_older_snapshots();
        for (unsigned i = 0; (v & LOST_ELECTIONS) != 0 && i < 4; i++)
            CU_ASSERT(rig_lead(rig, i % 3));
        publish("lost-message", (v & MANY_LOST) != 0 ? 6 : 1);
        roll_back();
        start(0, 1);
        publish("new", added);
        for (unsigned i = 0; (v & COMPACTED) != 0 && i < 2; i++) {
            operator_end(&op, i, SIM_END_STOP);
            start(i, i);
        }
        start(2, 2);
        CU_ASSERT(rig_await_copy(rig, 2, 2 + added) && rig_lead(rig, 2));
        CU_ASSERT(rig_await(rig, 2, "$JS.API.STREAM.MSG.GET.S", "{\"seq\":3}", "\"data\":\"bmV3\""));
        CU_ASSERT(operator_disk_has(&op, 2, OPERATOR_DIR "/A/set-aside", "lost-message"));
        close_cluster();
    }
}

/* With a late third server, its consumers with one replica meet a stream that has passed their position.
 * Otherwise the elections decide. */
static void check_delivery(uint64_t seed, const char *stream, unsigned consumers, unsigned replicas,
                           bool late)
{
    open_cluster(seed, stream);
    for (unsigned n = 0; n < consumers; n++)
        add_consumer(n, replicas);
    publish("common", 2);
    take_older_snapshots();
    publish("lost", 4);
    for (unsigned n = 0; n < consumers; n++)
        CU_ASSERT_EQUAL(drain(n, "lost"), 4);
    roll_back();
    start(0, late ? 1 : 2);
    publish("fresh", 6);
    if (late)
        start(2, 2);
    rig_run(rig, 20 * RIG_SECOND);
    for (unsigned n = 0; n < consumers; n++)
        CU_ASSERT_EQUAL(drain(n, "fresh"), 6);
    close_cluster();
}

static void consumers_get_all_new_messages(void)
{
    check_delivery(1, "", 9, 1, true);
    for (uint64_t seed = 1; seed <= unit_amount(10, 3); seed++)
        check_delivery(seed, ",\"retention\":\"workqueue\"", 1, 3, seed == 1);
    for (uint64_t seed = 1; seed <= 3; seed++)
        check_delivery(seed, ",\"retention\":\"interest\"", 3, 3, false);
}

static void assignments_follow_the_quorum(void)
{
    open_cluster(1, "");
    publish("common", 2);
    take_older_snapshots();
    for (unsigned n = 0; n < 3; n++)
        create(text_of("LOST%u", n), "\"num_replicas\":3");
    roll_back();
    start(0, 1);
    publish("new", 1);
    CU_ASSERT(operator_await_health(&op, 0));
    start(2, 2);
    CU_ASSERT(rig_await_copy(rig, 2, 3) && rig_lead_meta(rig, 2));
    CU_ASSERT(rig_await(rig, 2, "$JS.API.STREAM.NAMES", "", "[\"S\"]"));
    CU_ASSERT_EQUAL(operator_items(&op, 2), 3);
    close_cluster();
}

static void a_source_resumes_at_the_last_common_message(void)
{
    open_cluster(1, "");
    unsigned n = 0;
    do
        create(text_of("COPY%u", ++n), "\"sources\":[{\"name\":\"S\"}]");
    while (strstr(rig->reply, "\"leader\":\"s3\"") == NULL);
    publish("common", 5);
    take_older_snapshots();
    publish("lost", 2);
    roll_back();
    start(0, 1);
    publish("new", 3);
    start(2, 2);
    rig_run(rig, 30 * RIG_SECOND);
    CU_ASSERT(rig_expect(rig, 0, text_of("$JS.API.STREAM.INFO.COPY%u", n), "", "\"messages\":10,"));
    close_cluster();
}

/* The third replica has no message that the others lack, so only its applied index shows the rollback. */
static void a_replica_yields_for_a_lost_delete(void)
{
    open_cluster(1, "");
    publish("common", 3);
    take_older_snapshots();
    CU_ASSERT(rig_await(rig, 0, "$JS.API.STREAM.MSG.DELETE.S", "{\"seq\":2}", "\"success\""));
    roll_back();
    start(0, 1);
    publish("new", 1);
    start(2, 2);
    CU_ASSERT(rig_await_copy(rig, 2, 4));
    CU_ASSERT(operator_disk_has(&op, 2, OPERATOR_DIR "/A/set-aside", "common"));
    close_cluster();
}

static void limit_messages(unsigned count)
{
    CU_ASSERT(rig_expect(
        rig, 0, "$JS.API.STREAM.UPDATE.S",
        text_of("{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":3,\"max_msgs\":%u}", count),
        "\"state\""));
}

/* The elections decide whether the stream's log keeps updates that the meta group loses. */
static void limits_follow_the_assignment(void)
{
    for (unsigned seed = 1; seed <= unit_amount(24, 6); seed++) {
        open_cluster(seed, "");
        take_older_snapshots();
        for (unsigned n = 0; n <= seed % 2 * 3; n++)
            limit_messages(2 + n % 2);
        roll_back();
        start(0, 2);
        rig_run(rig, 20 * RIG_SECOND);
        publish("new", 4);
        CU_ASSERT(rig_expect(rig, 0, "$JS.API.STREAM.INFO.S", "", "\"state\""));
        CU_ASSERT((strstr(rig->reply, "\"max_msgs\":-1") != NULL) ==
                  (strstr(rig->reply, "\"messages\":4") != NULL));
        limit_messages(9);
        close_cluster();
    }
}

static void a_delete_after_the_rollback_keeps_the_newer_copy(void)
{
    open_cluster(1, "");
    take_older_snapshots();
    add_consumer(0, 3);
    add_consumer(1, 3);
    publish("lost-message", 1);
    roll_back();
    start(0, 1);
    CU_ASSERT(rig_await(rig, 0, "$JS.API.STREAM.DELETE.S", "", "not found"));
    start(2, 2);
    rig_run(rig, 20 * RIG_SECOND);
    CU_ASSERT(operator_disk_has(&op, 2, OPERATOR_DIR "/A/set-aside", "lost-message"));
    close_cluster();
}

static void check_earlier_clock(uint64_t seed)
{
    open_cluster(seed, "");
    roll_back(); /* Nothing is lost yet, but the terms come from the clock afterwards. */
    start(0, 2);
    CU_ASSERT(operator_await_health(&op, 0) && operator_await_health(&op, 1));
    publish("common", 2);
    take_older_snapshots();
    for (unsigned i = 0; i < 6; i++)
        CU_ASSERT(rig_lead(rig, i % 3));
    publish("lost-message", 6);
    roll_back();
    for (unsigned i = 0; i < 3; i++)
        sim_server_skew(rig->servers[i], -3600 * RIG_SECOND);
    start(0, 1);
    publish("new", 1);
    start(2, 2);
    CU_ASSERT(rig_await_copy(rig, 2, 3));
    close_cluster();
}

static void the_new_history_wins_under_an_earlier_clock(void)
{
    for (uint64_t seed = 1; seed <= unit_amount(8, 5); seed++)
        check_earlier_clock(seed);
}

/* The third server's snapshot has terms from a restart that the clocks have not reached again. */
static void new_jobs_outlast_a_snapshot_from_a_later_run(void)
{
    for (unsigned seed = 1; seed <= unit_amount(16, 4); seed++) {
        open_cluster(seed, ",\"retention\":\"workqueue\"");
        add_consumer(0, 3);
        publish("common", 2);
        take_older_snapshots();
        rig_run(rig, 300 * RIG_SECOND);
        for (unsigned i = 0; i < 3; i++)
            operator_end(&op, i, SIM_END_STOP);
        start(0, 2);
        publish("lost", 4);
        CU_ASSERT(rig_await(rig, 0, "$JS.API.CONSUMER.INFO.S.c0", "", "\"num_pending\":6"));
        CU_ASSERT_EQUAL(drain(0, "lost"), 4);
        roll_back();
        for (unsigned i = 0; i < 2 + seed % 2; i++) /* Every other time, the third clock is right. */
            sim_server_skew(rig->servers[i], -250 * RIG_SECOND);
        start(0, 1);
        publish("fresh", 6);
        start(2, 2);
        rig_run(rig, 40 * RIG_SECOND);
        CU_ASSERT_EQUAL(drain(0, "fresh"), 6);
        CU_ASSERT(strstr(rig_monitor(rig, 2, "HEALTHZ"), "the store belongs to another cluster") != NULL);
        rig_close(rig);
    }
}

/* With MEETS_ONE_TWICE, the third server also runs while the quorum takes the new jobs, and is kept out. */
enum { JOINS_LAST, JOINS_AT_ONCE, MEETS_ONE, JOININGS, MEETS_ONE_TWICE, JOINS_LATE, JOINS_VERY_LATE };

/* As above, but the quorum is restarted with the right time before the third server joins. If `awaits_meta`
 * is false, that can be before the quorum has elected a meta leader. Without `lost_meta`, the third snapshot
 * is from before such an election too. */
static void check_corrected_clocks(uint64_t seed, unsigned joining, bool awaits_meta, bool lost_meta)
{
    open_cluster(seed, ",\"retention\":\"workqueue\"");
    add_consumer(0, 3);
    publish("common", 2);
    take_older_snapshots();
    rig_run(rig, 300 * RIG_SECOND);
    for (unsigned i = 0; i < 3; i++)
        operator_end(&op, i, SIM_END_STOP);
    start(0, 2);
    publish("lost", 4);
    if (lost_meta) {
        CU_ASSERT(rig_await(rig, 0, "$JS.API.CONSUMER.INFO.S.c0", "", "\"num_pending\":6"));
        CU_ASSERT_EQUAL(drain(0, "lost"), 4);
        CU_ASSERT(operator_await_health(&op, 2));
    }
    roll_back_after(lost_meta ? 3 * RIG_SECOND : 100 * RIG_MS);
    for (unsigned i = 0; i < 2; i++)
        sim_server_skew(rig->servers[i], -250 * RIG_SECOND);
    start(0, 0);
    if (joining == MEETS_ONE_TWICE) {
        start(2, 2);
        rig_run(rig, 300 * RIG_MS);
    }
    start(1, 1);
    publish("fresh", 6);
    if (awaits_meta)
        rig_run(rig, 20 * RIG_SECOND);
    if (joining == MEETS_ONE_TWICE) {
        operator_end(&op, 2, SIM_END_STOP);
        joining = MEETS_ONE;
    }
    for (unsigned i = 0; i < 2; i++) {
        operator_end(&op, i, SIM_END_STOP);
        sim_server_skew(rig->servers[i], 0);
    }
    start(0, joining == MEETS_ONE ? 0 : 1);
    for (unsigned n = joining == JOINS_LATE ? 20 : joining == JOINS_VERY_LATE ? 270 : 0; n > 0; n--) {
        CU_ASSERT(operator_await_health(&op, 0) && operator_await_health(&op, 1));
        rig_run(rig, n < 20 ? 90 * RIG_SECOND : 3 * RIG_SECOND);
        for (unsigned i = 0; i < 2; i++)
            operator_end(&op, i, SIM_END_STOP);
        start(0, 1);
    }
    if (joining == JOINS_LAST || joining >= JOINS_LATE)
        rig_run(rig, 20 * RIG_SECOND);
    start(2, 2);
    rig_run(rig, 40 * RIG_SECOND);
    if (joining == MEETS_ONE) {
        start(1, 1);
        rig_run(rig, 40 * RIG_SECOND);
    }
    CU_ASSERT_EQUAL(drain(0, "fresh"), 6);
    CU_ASSERT(strstr(rig_monitor(rig, 2, "HEALTHZ"), "the store belongs to another cluster") != NULL);
    rig_close(rig);
}

static void new_jobs_outlast_a_correction_of_the_clocks(void)
{
    for (unsigned seed = 1; seed <= unit_amount(6, 2); seed++) {
        check_corrected_clocks(seed, seed % JOININGS, true, true);
        check_corrected_clocks(seed, seed % 2 == 0 ? JOINS_LAST : JOINS_AT_ONCE, false, true);
    }
}

/* The second number of restarts exceeds what a hello can list. */
static void new_jobs_outlast_many_restarts_without_the_later_snapshot(void)
{
    check_corrected_clocks(1, JOINS_LATE, true, true);
    check_corrected_clocks(2, JOINS_VERY_LATE, true, true);
}

static size_t restarts_listed(unsigned server)
{
    struct disk_stat st = {0};
    CU_ASSERT_EQUAL(disk_stat(sim_disk_base(sim_server_disk(rig->servers[server])),
                              "/data/jetstream/SYS/_js_/_meta_/restarts", &st),
                    0);
    return (size_t)st.size / 32;
}

static void a_member_returns_after_many_restarts(void)
{
    open_cluster(1, "");
    operator_end(&op, 2, SIM_END_STOP);
    for (unsigned n = 0; n < 20; n++) {
        for (unsigned i = 0; i < 2; i++)
            operator_end(&op, i, SIM_END_STOP);
        rig_run(rig, 90 * RIG_SECOND);
        start(0, 1);
        CU_ASSERT(operator_await_health(&op, 0) && operator_await_health(&op, 1));
        rig_run(rig, 3 * RIG_SECOND);
    }
    CU_ASSERT(restarts_listed(0) >= 20);
    start(2, 2);
    CU_ASSERT(operator_await_health(&op, 2));
    rig_run(rig, 5 * RIG_SECOND);
    for (unsigned i = 0; i < 3; i++)
        CU_ASSERT_EQUAL(restarts_listed(i), 16);
    close_cluster();
}

static void new_jobs_outlast_a_stop_before_the_meta_election(void)
{
    for (unsigned seed = 1; seed <= unit_amount(12, 3); seed++) {
        check_corrected_clocks(seed, MEETS_ONE, false, true);
        check_corrected_clocks(seed, MEETS_ONE_TWICE, false, true);
    }
}

static void new_jobs_outlast_a_snapshot_from_the_first_seconds_of_a_restart(void)
{
    for (unsigned seed = 1; seed <= unit_amount(12, 3); seed++)
        check_corrected_clocks(seed, seed % JOININGS, seed % 2 == 0, false);
}

/* Two servers are stopped soon after their start. The first then misses a restart, and later forms the quorum
 * with the third, which has only heard of that start from the second. */
static void a_stop_before_the_meta_election_keeps_no_member_out(void)
{
    for (unsigned seed = 1; seed <= unit_amount(12, 3); seed++) {
        open_cluster(seed, "");
        rig_run(rig, 3 * RIG_SECOND);
        for (unsigned i = 0; i < 3; i++)
            operator_end(&op, i, SIM_END_STOP);
        start(0, 1);
        publish("first", 1);
        for (unsigned i = 0; i < 2; i++)
            operator_end(&op, i, seed % 2 == 0 ? SIM_END_KILL : SIM_END_STOP);
        start(1, 2);
        CU_ASSERT(operator_await_health(&op, 1) && operator_await_health(&op, 2));
        rig_run(rig, 3 * RIG_SECOND);
        for (unsigned i = 1; i < 3; i++)
            operator_end(&op, i, SIM_END_STOP);
        start(0, 0);
        start(2, 2);
        publish("second", 1);
        CU_ASSERT(rig_await_copy(rig, 2, 2));
        start(1, 1);
        close_cluster();
    }
}

/* Each member misses restarts, and later forms the quorum with one other. */
static void missed_restarts_keep_no_member_out(void)
{
    open_cluster(1, "");
    for (unsigned n = 0; n < 9; n++) {
        const unsigned first = n % 3, second = (n + 1) % 3;
        for (unsigned i = 0; i < 3; i++) {
            if (n == 0 || i != second)
                operator_end(&op, i, n % 2 == 0 ? SIM_END_KILL : SIM_END_STOP);
            sim_server_skew(rig->servers[i], n % 4 == 3 ? -3600 * RIG_SECOND : 0);
        }
        start(first, first);
        start(second, second);
        CU_ASSERT(operator_await_health(&op, first) && operator_await_health(&op, second));
        rig_run(rig, 3 * RIG_SECOND);
    }
    start(1, 1);
    close_cluster();
}

/* The remaining server starts last, on a snapshot whose logs do not show that their ends are committed. */
static void a_scale_down_keeps_the_last_ack(void)
{
    open_cluster(1, "");
    add_consumer(0, 0);
    publish("common", 6);
    CU_ASSERT(rig_lead(rig, 0) && rig_consume(rig, "c0", 4));
    take_older_snapshots();
    CU_ASSERT(rig_expect(rig, 0, "$JS.API.STREAM.UPDATE.S", "{\"name\":\"S\",\"subjects\":[\"s.>\"]}",
                         "\"state\""));
    rig_run(rig, 5 * RIG_SECOND);
    volume_snapshot_take(rig->servers[1]);
    roll_back();
    start(1, 2);
    CU_ASSERT(operator_await_health(&op, 1));
    start(0, 0);
    CU_ASSERT(rig_await_copy(rig, 0, 6) && rig_has_acked(rig, "c0", 4));
    close_cluster();
}

/* A power cut can take the record that the delete was committed, and keep the removal of the files. */
static void a_consumer_without_files_waits_for_the_table(void)
{
    for (unsigned deleted = 0; deleted < 2; deleted++) {
        static const char dir[] = RIG_STREAM_DIR "/obs/c0";
        open_cluster(1, "");
        add_consumer(0, 1);
        unsigned host = (unsigned)(strstr(rig->reply, "\"leader\":\"s")[11] - '1'), other = (host + 1) % 3;
        operator_end(&op, host, SIM_END_STOP);
        CU_ASSERT(!deleted || rig_await(rig, other, "$JS.API.CONSUMER.DELETE.S.c0", "", "not found"));
        CU_ASSERT_EQUAL(files_remove_tree(operator_disk(&op, host), dir), STORE_OK);
        operator_end(&op, other, SIM_END_STOP);
        operator_end(&op, 3 - host - other, SIM_END_STOP);
        start(0, 2);
        rig_run(rig, 3 * RIG_SECOND); /* The streams are open, and no election has begun. */
        CU_ASSERT(!operator_disk_has(&op, host, dir, "c0"));
        CU_ASSERT(deleted || rig_has_acked(rig, "c0", 0));
        close_cluster();
    }
}

/* The third server may learn of the rollback before it has opened its copy, or afterwards. */
static void an_only_copy_returns_to_its_group(void)
{
    for (unsigned seed = 1; seed <= 2; seed++) {
        open_cluster(seed, "");
        publish("common", 2);
        CU_ASSERT(rig_lead(rig, 2));
        take_older_snapshots();
        CU_ASSERT(rig_expect(rig, 0, "$JS.API.STREAM.UPDATE.S", "{\"name\":\"S\",\"subjects\":[\"s.>\"]}",
                             "\"state\""));
        rig_run(rig, 3 * RIG_SECOND);
        publish("lost-message", 2);
        roll_back();
        start(0, 1);
        rig_run(rig, 12 * RIG_SECOND + seed * 100 * RIG_MS);
        start(2, 2);
        CU_ASSERT(rig_await_copy(rig, 2, 2) &&
                  operator_disk_has(&op, 2, OPERATOR_DIR "/A/set-aside", "lost-message"));
        close_cluster();
    }
}

static void snapshots_around_a_move_lose_nothing(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(unit_amount(25, 6), snapshot_sim), 0);
    CU_ASSERT_PTR_NULL(
        snapshot_sim(1596, NULL)); /* An empty member opens before it learns of the move's end. */
    CU_ASSERT_PTR_NULL(snapshot_sim(313, NULL));  /* Only the removed member has a log with its removal. */
    CU_ASSERT_PTR_NULL(snapshot_sim(2004, NULL)); /* No snapshot has the only copy, and the info says so. */
    CU_ASSERT_PTR_NULL(snapshot_sim(9080700, NULL)); /* The new member has only a snapshot of the lost log. */
    CU_ASSERT_PTR_NULL(snapshot_sim(9100331, NULL)); /* A consumer changes its group while a reply waits. */
    CU_ASSERT_PTR_NULL(snapshot_sim(9200112, NULL)); /* A catch-up that nobody can serve is given up. */
}

/* The meta leader saves no snapshot, so a restored server gets its assignments from the log. */
static void open_with_long_log(uint64_t seed)
{
    rig_open(rig, seed, 5, "meta_compact: 10000");
    create("OLD", "\"num_replicas\":1");
    rig_run(rig, 70 * RIG_SECOND);
}

static void restore_server(unsigned server)
{
    rig_kill(rig, server);
    volume_snapshot_restore(rig->servers[server]);
}

/* Two replicas return to a time before their stream, and the third has its log of term 1. With seeds 5 and 6,
 * the clocks return to that time too, and with the later ones to the moment of the stream's creation. */
static void a_first_leader_does_not_use_its_term_again(void)
{
    for (unsigned seed = 1; seed <= unit_amount(8, 5); seed++) {
        unsigned order[RIG_SERVERS_MAX] = {0};
        open_with_long_log(seed);
        for (unsigned i = 0; i < rig->count; i++)
            volume_snapshot_take(rig->servers[i]);
        int64_t created = sched_now(sim_server_sched(rig->servers[0]));
        create("S", "\"subjects\":[\"s.>\"],\"num_replicas\":3");
        publish("lost-message", 1);
        CU_ASSERT(rig_replicas(rig, 0, order) == 3 && rig_await_copy(rig, order[2], 1));
        rig_kill(rig, order[2]);
        restore_server(order[0]);
        restore_server(order[1]);
        for (unsigned i = 0; seed > 4 && i < rig->count; i++)
            sim_server_skew(rig->servers[i],
                            seed > 6 ? created - sched_now(sim_server_sched(rig->servers[0])) - RIG_SECOND / 2
                                     : -40 * RIG_SECOND);
        rig_start(rig, order[0]);
        rig_start(rig, order[1]);
        CU_ASSERT(rig_await(rig, order[0], "$JS.API.STREAM.INFO.S", "", "\"leader\"") &&
                  rig_await(rig, order[0], "s.x", "new", "\"seq\":2}"));
        rig_start(rig, order[2]);
        CU_ASSERT(rig_await_copy(rig, order[2], 2) && rig_lead(rig, order[2]));
        CU_ASSERT(rig_await(rig, order[2], "$JS.API.STREAM.MSG.GET.S", "{\"seq\":1}", "\"data\":\"bmV3\""));
        rig_close(rig);
    }
}

/* The server cannot know whether it has founded the group after its snapshot. */
static void a_restored_founder_does_not_begin_in_the_first_term(void)
{
    unsigned order[RIG_SERVERS_MAX] = {0};
    open_with_long_log(1);
    create("S", "\"subjects\":[\"s.>\"]");
    publish("common", 1);
    CU_ASSERT(rig_replicas(rig, 0, order) == 1 && rig_lead_meta(rig, order[1]));
    rig_run(rig, 3 * RIG_SECOND);
    volume_snapshot_take(rig->servers[order[0]]);
    rig_stall(rig, order[0], order[1], true);
    (void)rig_request(rig, order[1], false, "$JS.API.STREAM.UPDATE.S",
                      "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":3}", RIG_SECOND);
    restore_server(order[0]);
    rig_stall(rig, order[0], order[1], false);
    rig_start(rig, order[0]);
    CU_ASSERT(rig_await_system(rig, order[0], "$SYS.REQ.SERVER.PING.RAFTZ",
                               text_of("{\"server_name\":\"s%u\",\"account\":\"A\"}", order[0] + 1),
                               "LEADER"));
    CU_ASSERT_PTR_NULL(strstr(rig->reply, "\"term\":1,"));
    rig_close(rig);
}

/* Two of five servers return to a time before a restart, with early clocks, and take jobs without a meta
 * leader. `order` gets the stream's replicas, of which these are the first two, and then the other servers.
 */
static void take_jobs_on_a_minority(uint64_t seed, unsigned order[RIG_SERVERS_MAX])
{
    rig_open(rig, seed, 5, "");
    CU_ASSERT_FATAL(rig_create(rig, 0, "\"num_replicas\":3,\"retention\":\"workqueue\""));
    add_consumer(0, 3);
    publish("common", 2);
    CU_ASSERT_FATAL(rig_replicas(rig, 0, order) == 3);
    rig_run(rig, 3 * RIG_SECOND);
    for (unsigned i = 0; i < 2; i++)
        volume_snapshot_take(rig->servers[order[i]]);
    rig_run(rig, 300 * RIG_SECOND);
    for (unsigned i = 0; i < 5; i++)
        rig_kill(rig, i);
    for (unsigned i = 0; i < 5; i++)
        rig_start(rig, i);
    publish("lost", 4);
    CU_ASSERT(rig_await_copy(rig, order[2], 6));
    CU_ASSERT_EQUAL(drain(0, "lost"), 4);
    rig_run(rig, 3 * RIG_SECOND);
    for (unsigned i = 0; i < 5; i++)
        rig_kill(rig, i);
    for (unsigned i = 0; i < 2; i++) {
        volume_snapshot_restore(rig->servers[order[i]]);
        sim_server_skew(rig->servers[order[i]], -250 * RIG_SECOND);
        rig_start(rig, order[i]);
    }
    rig_run(rig, 15 * RIG_SECOND);
    for (unsigned i = 0; i < 6; i++)
        CU_ASSERT_FATAL(rig_await(rig, order[0], "s.x", "fresh", "\"seq\""));
}

/* Every other time, the two are restarted with the right time when the third replica returns. */
static void a_later_snapshot_makes_no_quorum_with_servers_that_have_taken_jobs(void)
{
    for (unsigned seed = 1; seed <= unit_amount(6, 2); seed++) {
        unsigned order[RIG_SERVERS_MAX] = {0};
        take_jobs_on_a_minority(seed, order);
        for (unsigned i = 0; seed % 2 == 0 && i < 2; i++) {
            rig_kill(rig, order[i]);
            sim_server_skew(rig->servers[order[i]], 0);
        }
        for (unsigned i = seed % 2 == 0 ? 0 : 2; i < 3; i++)
            rig_start(rig, order[i]);
        rig_run(rig, 40 * RIG_SECOND);
        CU_ASSERT_EQUAL(drain_through(order[0], 0, "fresh"), 6);
        CU_ASSERT(strstr(rig_monitor(rig, order[2], "HEALTHZ"), "the store belongs to another cluster") !=
                  NULL);
        rig_close(rig);
    }
}

static void running_replicas_keep_their_jobs_when_a_later_majority_returns(void)
{
    for (unsigned seed = 1; seed <= unit_amount(6, 2); seed++) {
        unsigned order[RIG_SERVERS_MAX] = {0};
        take_jobs_on_a_minority(seed, order);
        for (unsigned i = 2; i < 5; i++)
            rig_start(rig, order[i]);
        rig_run(rig, 60 * RIG_SECOND);
        CU_ASSERT_EQUAL(drain_through(order[0], 0, "fresh"), 6);
        rig_close(rig);
    }
}

/* The other three miss that run, and the two miss the restart that follows it. */
static void a_run_of_a_minority_keeps_no_member_out(void)
{
    for (unsigned seed = 1; seed <= unit_amount(4, 1); seed++) {
        rig_open(rig, seed, 5, "");
        CU_ASSERT_FATAL(rig_create(rig, 0, "\"num_replicas\":3"));
        for (unsigned run = 0; run < 4; run++) {
            static const unsigned first[] = {0, 0, 2, 0}, end[] = {5, 2, 5, 3};
            for (unsigned i = first[run]; run > 0 && i < end[run]; i++)
                rig_start(rig, i);
            rig_run(rig, 30 * RIG_SECOND);
            for (unsigned i = first[run]; run < 3 && i < end[run]; i++)
                rig_kill(rig, i);
        }
        CU_ASSERT(rig_await(rig, 2, "$JS.API.STREAM.NAMES", "", "[\"S\"]"));
        rig_close(rig);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(new_jobs_outlast_a_snapshot_from_the_first_seconds_of_a_restart),
    UNIT_TEST(a_later_snapshot_makes_no_quorum_with_servers_that_have_taken_jobs),
    UNIT_TEST(running_replicas_keep_their_jobs_when_a_later_majority_returns),
    UNIT_TEST(a_run_of_a_minority_keeps_no_member_out),
    UNIT_TEST(a_first_leader_does_not_use_its_term_again),
    UNIT_TEST(a_restored_founder_does_not_begin_in_the_first_term),
    UNIT_TEST(an_only_copy_returns_to_its_group),
    UNIT_TEST(a_consumer_without_files_waits_for_the_table),
    UNIT_TEST(a_scale_down_keeps_the_last_ack),
    UNIT_TEST(limits_follow_the_assignment),
    UNIT_TEST(a_delete_after_the_rollback_keeps_the_newer_copy),
    UNIT_TEST(the_new_history_wins_under_an_earlier_clock),
    UNIT_TEST(new_jobs_outlast_a_snapshot_from_a_later_run),
    UNIT_TEST(new_jobs_outlast_a_correction_of_the_clocks),
    UNIT_TEST(new_jobs_outlast_a_stop_before_the_meta_election),
    UNIT_TEST(a_stop_before_the_meta_election_keeps_no_member_out),
    UNIT_LONG_TEST(new_jobs_outlast_many_restarts_without_the_later_snapshot),
    UNIT_TEST(a_member_returns_after_many_restarts),
    UNIT_TEST(missed_restarts_keep_no_member_out),
    UNIT_TEST(snapshots_around_a_move_lose_nothing),
    UNIT_TEST(the_newest_replica_yields),
    UNIT_TEST(consumers_get_all_new_messages),
    UNIT_TEST(assignments_follow_the_quorum),
    UNIT_TEST(a_source_resumes_at_the_last_common_message),
    UNIT_TEST(a_replica_yields_for_a_lost_delete),
};
UNIT_MAIN("rollbacks", tests)
