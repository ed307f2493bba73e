/* A store knows whose it is (owner.h), and nothing in it is deleted by inference (clustered_stored.c). All
 * times are virtual. */
#include "sim/operator_rig.h"
#include "sim/sim_disk.h"
#include "sim/volume_snapshot.h"
#include "unit.h"

#include <errno.h>

#define INFO       "$JS.API.STREAM.INFO.S"
#define DELETE     "$JS.API.STREAM.DELETE.S"
#define FIRST_MSG  "message-1-"
#define COMPACTION (130 * RIG_SECOND)

static struct operator_rig o;

static void start(unsigned server)
{
    bool started = operator_start(&o, server, NULL);
    if (!started)
        puts(o.refusal);
    CU_ASSERT_FATAL(started);
}

static void start_all(void)
{
    for (unsigned i = 0; i < OPERATOR_SERVERS; i++)
        start(i);
    for (unsigned i = 0; i < OPERATOR_SERVERS; i++)
        CU_ASSERT_FATAL(operator_await_health(&o, i));
}

static void demand(unsigned server, const char *subject, const char *body, const char *wanted)
{
    CU_ASSERT_FATAL(rig_await(&o.rig, server, subject, body, wanted));
}

/* Gives S three messages, and a consumer that has a state. */
static void fill(unsigned server, const char *replicas)
{
    char body[128];
    snprintf(body, sizeof body, "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":%s}", replicas);
    demand(server, "$JS.API.STREAM.CREATE.S", body, "\"state\"");
    demand(server, "$JS.API.CONSUMER.CREATE.S.c",
           "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"c\",\"ack_policy\":\"none\"}}",
           "\"created\"");
    rig_run(&o.rig, RIG_SECOND);
    for (int i = 0; i < 3; i++)
        demand(server, "s.1", FIRST_MSG, "\"seq\":");
    demand(server, "$JS.API.CONSUMER.MSG.NEXT.S.c", "1", FIRST_MSG);
    rig_run(&o.rig, 2 * RIG_SECOND);
}

static void demand_content(unsigned server)
{
    demand(server, INFO, "", "\"messages\":3,");
    demand(server, "$JS.API.STREAM.MSG.GET.S", "{\"seq\":3}", "\"data\":");
    demand(server, "$JS.API.CONSUMER.INFO.S.c", "", "\"num_pending\":2");
}

static void open_rig(const char *key)
{
    operator_open(&o, 1, getenv("LOG") != NULL ? stdout : NULL);
    for (unsigned i = 0; i < OPERATOR_SERVERS; i++)
        o.configs[i].key = key;
}

/* Returns the server that leads S. */
static unsigned open_cluster(const char *replicas, const char *key)
{
    unsigned order[RIG_SERVERS_MAX];
    open_rig(key);
    start_all();
    fill(0, replicas);
    rig_replicas(&o.rig, 0, order);
    return order[0];
}

static bool is_refused_with(unsigned server, const struct operator_config *c, const char *text)
{
    bool refused = operator_is_refused(&o, server, c) && strstr(o.refusal, text) != NULL;
    if (!refused)
        printf("wanted a refusal with %s; got: %s\n", text, o.refusal);
    return refused;
}

/* Looks at the streams, at what is set aside and at the Raft logs. The journal is overwritten in time. */
static bool has_messages(unsigned server)
{
    return operator_disk_has(&o, server, OPERATOR_DIR "/A", FIRST_MSG) ||
           operator_disk_has(&o, server, OPERATOR_DIR "/SYS", FIRST_MSG);
}

/* A consumer's state is written without an fsync, so a power cut in a later command could lose it. */
static void sync_consumer(void)
{
    CU_ASSERT_EQUAL(
        files_renew(operator_disk(&o, 0), RIG_STREAM_DIR "/obs/c/o.dat", UINT64_MAX, RIG_STREAM_DIR "/obs/c"),
        STORE_OK);
}

/* ---- starts ---- */

static void a_refusal_names_both_values_and_the_command(void)
{
    open_cluster("3", NULL);
    operator_end(&o, 0, SIM_END_KILL);
    struct operator_config c = o.configs[0];
    snprintf(c.name, sizeof c.name, "typo");
    CU_ASSERT(is_refused_with(0, &c, "server_name is \"s1\" in the store and \"typo\" in the configuration"));
    c.system_account = "ADMIN";
    CU_ASSERT(is_refused_with(
        0, &c, "midge store rename /data --name typo && midge store system-account /data ADMIN"));
    c.cluster = NULL;
    CU_ASSERT_FATAL(is_refused_with(0, &c, "midge store make-single /data"));
    rig_close(&o.rig);
}

/* The Go server removes the record, and earlier releases wrote none. */
static void the_files_stand_in_for_a_missing_record(void)
{
    open_cluster("3", NULL);
    operator_end(&o, 0, SIM_END_STOP);
    CU_ASSERT_EQUAL(disk_unlink(operator_disk(&o, 0), OPERATOR_DIR "/" OWNER_FILE), 0);
    struct operator_config c = o.configs[0];
    snprintf(c.name, sizeof c.name, "typo");
    CU_ASSERT_FATAL(is_refused_with(0, &c, "--old-name OLD_NAME --name typo"));
    c = o.configs[0];
    c.system_account = "ADMIN";
    CU_ASSERT_FATAL(is_refused_with(0, &c, "system_account is \"SYS\" in the store"));
    c.cluster = NULL;
    CU_ASSERT_FATAL(is_refused_with(0, &c, "'A > S' has several replicas"));
    start(0);
    CU_ASSERT(operator_disk_has(&o, 0, OPERATOR_DIR, "\"server\":\"s1\",\"cluster\":\"c\""));
    rig_close(&o.rig);
}

static void the_domain_changes_in_a_rolling_restart(void)
{
    static const char *const domains[] = {"hub", "core", NULL};
    static const char *const infos[] = {"$JS.hub.API.STREAM.INFO.S", "$JS.core.API.STREAM.INFO.S", INFO};
    open_cluster("3", NULL);
    for (unsigned round = 0; round < 3; round++) {
        for (unsigned i = 0; i < OPERATOR_SERVERS; i++) {
            operator_end(&o, i, i == round ? SIM_END_KILL : SIM_END_STOP);
            o.configs[i].domain = domains[round];
            start(i);
            CU_ASSERT_FATAL(operator_await_health(&o, i));
            demand_content(i);
        }
        demand(0, infos[round], "", "\"messages\":3,");
    }
    rig_close(&o.rig);
}

static void a_rolling_change_of_the_system_account_says_how_to_go_on(void)
{
    open_cluster("3", NULL);
    for (unsigned i = 0; i < OPERATOR_SERVERS; i++) {
        operator_end(&o, i, SIM_END_STOP);
        o.configs[i].system_account = "ADMIN";
        CU_ASSERT_FATAL(operator_start_as_advised(&o, i, false));
        rig_run(&o.rig, 2 * RIG_SECOND); /* An ordinary restart must not get that advice. */
        CU_ASSERT(strstr(rig_monitor(&o.rig, i, "HEALTHZ"), "restart the other") == NULL);
        CU_ASSERT(i > 0 || rig_await_monitor(&o.rig, 0, "HEALTHZ", "restart the other members now"));
    }
    for (unsigned i = 0; i < OPERATOR_SERVERS; i++)
        CU_ASSERT(operator_await_health(&o, i));
    demand_content(0);
    rig_close(&o.rig);
}

static void a_start_that_loses_nothing_is_not_refused(void)
{
    open_rig(NULL);
    start_all();
    operator_end(&o, 0, SIM_END_KILL);
    o.configs[0].system_account = "ADMIN"; /* a member without streams */
    start(0);
    operator_end(&o, 0, SIM_END_STOP);
    operator_end(&o, 1, SIM_END_STOP);
    operator_end(&o, 2, SIM_END_STOP);
    o.configs[0] = (struct operator_config){.name = "alone", .system_account = "SYS", .account = "A"};
    start(0);
    fill(0, "1");
    operator_end(&o, 0, SIM_END_STOP);
    o.configs[0].cluster = "nobody"; /* It never reaches a cluster. */
    start(0);
    operator_end(&o, 0, SIM_END_STOP);
    o.configs[0].cluster = NULL;
    start(0);
    demand_content(0);
    rig_close(&o.rig);
}

static void a_failed_step_ends_the_start(void)
{
    open_cluster("3", "right");
    operator_end(&o, 0, SIM_END_POWER);
    struct operator_config c = o.configs[0];
    c.key = "wrong";
    CU_ASSERT_FATAL(is_refused_with(0, &c, "jetstream.key"));
    c.key = NULL;
    CU_ASSERT_FATAL(is_refused_with(0, &c, "jetstream.key"));
    start(0); /* Otherwise the journal's replay would meet the next fault first. */
    operator_end(&o, 0, SIM_END_STOP);
    sim_disk_fail(sim_server_disk(o.rig.servers[0]),
                  (struct sim_disk_rule){.ops = SIM_OP(SIM_OPEN), .path = "*/_meta_/*", .error = -EACCES});
    CU_ASSERT_FATAL(!operator_start(&o, 0, NULL));
    CU_ASSERT_PTR_NOT_NULL(
        strstr(o.refusal, "/data/jetstream/SYS/_js_/_meta_\" (store_dir): permission denied"));
    sim_disk_heal(sim_server_disk(o.rig.servers[0]));
    start(0);
    demand_content(0);
    rig_close(&o.rig);
}

/* ---- commands ---- */

static void a_renamed_member_keeps_its_stream_and_consumer(void)
{
    unsigned s = open_cluster("1", NULL);
    operator_end(&o, s, SIM_END_KILL);
    snprintf(o.configs[s].name, sizeof o.configs[s].name, "new");
    CU_ASSERT_FALSE(operator_change(&o, s, operator_rename, o.configs[(s + 1) % 3].name, 0));
    CU_ASSERT_FATAL(operator_change(&o, s, operator_rename, "new", 0));
    start(s);
    CU_ASSERT(operator_await_health(&o, s));
    demand_content(s);
    demand(s, INFO, "", "\"leader\":\"new\"");
    CU_ASSERT_EQUAL(operator_items(&o, s), 0);
    rig_close(&o.rig);
}

static bool rename_cluster(struct store_change *c, const void *name)
{
    return change_names(c, &(struct store_names){.cluster = name});
}

static void a_stream_gets_replicas_in_a_renamed_cluster(void)
{
    open_cluster("1", NULL);
    for (unsigned i = 0; i < OPERATOR_SERVERS; i++) {
        operator_end(&o, i, SIM_END_STOP);
        o.configs[i].cluster = "d";
        CU_ASSERT_FATAL(operator_change(&o, i, rename_cluster, "d", 0));
    }
    start_all();
    demand(0, "$JS.API.STREAM.UPDATE.S", "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":3}",
           "\"state\"");
    for (unsigned i = 0; i < OPERATOR_SERVERS; i++)
        CU_ASSERT(rig_await_copy(&o.rig, i, 3));
    demand_content(0);
    rig_close(&o.rig);
}

static void an_encrypted_stream_moves_although_the_power_fails(void)
{
    for (uint64_t cut = 1; cut <= 45; cut++) {
        open_rig("secret");
        o.configs[0].cluster = NULL;
        start(0);
        fill(0, "1");
        operator_end(&o, 0, SIM_END_KILL);
        sync_consumer();
        CU_ASSERT_FATAL(operator_change(&o, 0, operator_move_to_b, NULL, cut));
        o.configs[0].account = "B";
        start(0);
        demand_content(0);
        rig_close(&o.rig);
    }
}

/* What the server acknowledged alone must not be overwritten by the other replicas. */
static void a_former_member_that_rejoins_sets_its_copy_aside(void)
{
    open_cluster("3", NULL);
    operator_end(&o, 0, SIM_END_STOP);
    CU_ASSERT_FATAL(operator_change(&o, 0, operator_make_single, NULL, 0));
    o.configs[0].cluster = NULL;
    start(0);
    demand_content(0);
    demand(0, "s.1", "while-alone", "\"seq\":4");
    operator_end(&o, 0, SIM_END_STOP);
    o.configs[0].cluster = "c";
    start(0);
    CU_ASSERT(rig_await_copy(&o.rig, 0, 3));
    CU_ASSERT(operator_disk_has(&o, 0, OPERATOR_DIR "/A/set-aside", "while-alone"));
    rig_close(&o.rig);
}

/* ---- what is set aside, and what is deleted ---- */

static void a_stream_whose_name_is_taken_can_be_restored(void)
{
    for (uint64_t cut = 0; cut <= 40; cut += 4) {
        open_rig(NULL);
        o.configs[0].cluster = NULL;
        start(0);
        fill(0, "1");
        sync_consumer();
        operator_end(&o, 0, SIM_END_POWER);
        o.configs[1].without_first = o.configs[2].without_first = true;
        start(1);
        start(2);
        CU_ASSERT_FATAL(rig_create(&o.rig, 1, "\"num_replicas\":2"));
        o.configs[0].cluster = "c";
        start(0);
        CU_ASSERT(operator_await_health(&o, 0));
        CU_ASSERT(rig_await_monitor(&o.rig, 0, "VARZ", "\"midge_set_aside_items\":1,"));
        demand(1, DELETE, "", "not found");
        operator_end(&o, 0, SIM_END_STOP);
        CU_ASSERT_FATAL(operator_change(&o, 0, operator_restore_all, NULL, cut));
        start(0);
        demand_content(1);
        CU_ASSERT_EQUAL(operator_items(&o, 0), 0);
        rig_close(&o.rig);
    }
}

/* The stream is set aside before the change of the key, or during it. */
static void a_new_key_opens_what_is_set_aside(void)
{
    static const char both[] = "new, prev_key: old";
    for (unsigned during = 0; during < 2; during++) {
        open_rig("old");
        o.configs[0].cluster = NULL;
        start(0);
        fill(0, "1");
        sync_consumer();
        operator_end(&o, 0, SIM_END_STOP);
        o.configs[1].without_first = o.configs[2].without_first = true;
        start(1);
        start(2);
        CU_ASSERT_FATAL(rig_create(&o.rig, 1, "\"num_replicas\":2"));
        o.configs[0].cluster = "c";
        for (unsigned i = during; i < 2; i++) {
            o.configs[0].key = i == 0 ? "old" : both;
            start(0);
            CU_ASSERT(operator_await_health(&o, 0));
            CU_ASSERT(rig_await_monitor(&o.rig, 0, "VARZ", "\"midge_set_aside_items\":1,"));
            operator_end(&o, 0, SIM_END_STOP);
        }
        demand(1, DELETE, "", "not found");
        o.configs[0].key = "new";
        CU_ASSERT_FATAL(operator_change(&o, 0, operator_restore_all, NULL, 0));
        start(0);
        demand_content(1);
        rig_close(&o.rig);
    }
}

static bool set_aside_and_restore(struct store_change *c, const void *arg)
{
    char id[SET_ASIDE_ID_MAX];
    const struct asset_name name = {.account = SLICE_LIT("A"), .stream = SLICE_LIT("S")};
    return set_aside(c->root, &name, "test", c->now, id) == STORE_OK && operator_restore_all(c, arg);
}

/* The meta leader deletes a young stream that its server cannot open, as the end of a failed create. */
static void a_restored_stream_that_does_not_open_is_not_deleted(void)
{
    unsigned s = open_cluster("1", NULL), other = (s + 1) % OPERATOR_SERVERS;
    struct sim_disk *disk = sim_server_disk(o.rig.servers[s]);
    operator_end(&o, s, SIM_END_STOP);
    demand(other, DELETE, "", "not found");
    CU_ASSERT_FATAL(operator_change(&o, s, set_aside_and_restore, NULL, 0));
    sim_disk_fail(disk,
                  (struct sim_disk_rule){.ops = SIM_OP(SIM_OPEN), .path = "*/S/msgs/*", .error = -EMFILE});
    start(s);
    rig_run(&o.rig, 10 * RIG_SECOND);
    sim_disk_heal(disk);
    operator_end(&o, s, SIM_END_STOP);
    start(s);
    demand(other, INFO, "", "\"messages\":3,");
    rig_close(&o.rig);
}

/* ENOENT stands for a discard on another thread, which removes the directories of an unfinished item. */
static bool set_aside_during_discards(struct store_change *c, const void *server)
{
    char id[SET_ASIDE_ID_MAX];
    const struct asset_name name = {.account = SLICE_LIT("A"), .stream = SLICE_LIT("S")};
    struct sim_disk *disk = sim_server_disk(o.rig.servers[*(const unsigned *)server]);
    struct sim_disk_rule discard = {.ops = SIM_OP(SIM_MKDIR), .path = "*/set-aside/*", .error = -ENOENT};
    sim_disk_fail(disk, discard);
    CU_ASSERT_EQUAL(set_aside(c->root, &name, "test", c->now, id), STORE_IO);
    sim_disk_heal(disk);
    discard.ops = SIM_OP(SIM_SYNC_DIR);
    discard.times = 1;
    sim_disk_fail(disk, discard);
    CU_ASSERT_EQUAL(set_aside(c->root, &name, "test", c->now, id), STORE_OK);
    return set_aside(c->root, &name, "test", c->now, id) == STORE_NOT_FOUND;
}

static void a_stream_that_has_not_moved_is_not_taken_for_absent(void)
{
    unsigned s = open_cluster("1", NULL);
    operator_end(&o, s, SIM_END_STOP);
    CU_ASSERT(operator_change(&o, s, set_aside_during_discards, &s, 0));
    CU_ASSERT(operator_items(&o, s) == 1 && has_messages(s));
    rig_close(&o.rig);
}

static void no_former_replica_is_adopted(void)
{
    open_cluster("3", NULL);
    for (unsigned i = 0; i < OPERATOR_SERVERS; i++) {
        operator_end(&o, i, SIM_END_STOP);
        CU_ASSERT_EQUAL(files_remove_tree(operator_disk(&o, i), OPERATOR_DIR "/SYS"), STORE_OK);
        CU_ASSERT_EQUAL(disk_unlink(operator_disk(&o, i), OPERATOR_DIR "/" OWNER_FILE), 0);
    }
    start_all();
    rig_run(&o.rig, 30 * RIG_SECOND);
    demand(0, INFO, "", "not found");
    for (unsigned i = 0; i < OPERATOR_SERVERS; i++)
        CU_ASSERT(operator_items(&o, i) == 1 && has_messages(i));
    operator_end(&o, 1, SIM_END_STOP);
    CU_ASSERT_FATAL(operator_change(&o, 1, operator_restore_all, NULL, 0));
    start(1);
    demand_content(0);
    rig_close(&o.rig);
}

static void the_only_copy_on_a_removed_server_is_set_aside(void)
{
    unsigned s = open_cluster("1", NULL), other = (s + 1) % OPERATOR_SERVERS;
    char body[64];
    snprintf(body, sizeof body, "{\"peer\":\"s%u\",\"midge_keep_copies\":false}", s + 1);
    operator_end(&o, s, SIM_END_KILL);
    CU_ASSERT_FATAL(rig_await_system(&o.rig, other, "$JS.API.SERVER.REMOVE", body, "\"success\":true"));
    demand(other, INFO, "", "\"messages\":0,");
    rig_run(&o.rig, 6 * 60 * RIG_SECOND);
    start(s);
    rig_run(&o.rig, 30 * RIG_SECOND);
    CU_ASSERT(operator_disk_has(&o, s, OPERATOR_DIR "/A/set-aside", FIRST_MSG));
    rig_close(&o.rig);
}

/* The server learns of the change from the log, or from a snapshot. */
static void a_delete_frees_the_files_of_a_server_that_was_down(void)
{
    for (int round = 0; round < 4; round++) {
        unsigned s = open_cluster(round < 2 ? "3" : "1", NULL), other = (s + 1) % OPERATOR_SERVERS;
        operator_end(&o, s, SIM_END_STOP);
        demand(other, DELETE, "", "not found");
        rig_run(&o.rig, round % 2 * COMPACTION);
        operator_end(&o, other, SIM_END_STOP);
        start(other);
        start(s);
        rig_run(&o.rig, 30 * RIG_SECOND);
        CU_ASSERT(!has_messages(s) && operator_items(&o, s) == 0);
        rig_close(&o.rig);
    }
}

static void a_scale_down_frees_the_files_of_a_server_that_was_down(void)
{
    unsigned leader = open_cluster("3", NULL), s = (leader + 1) % OPERATOR_SERVERS;
    operator_end(&o, s, SIM_END_STOP);
    demand(leader, "$JS.API.STREAM.UPDATE.S", "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":1}",
           "\"state\"");
    rig_run(&o.rig, COMPACTION);
    start(s);
    rig_run(&o.rig, 30 * RIG_SECOND);
    CU_ASSERT_EQUAL(has_messages(0) + has_messages(1) + has_messages(2), 1);
    demand_content(s);
    rig_close(&o.rig);
}

static void a_purge_frees_the_files_of_a_removed_account(void)
{
    open_cluster("3", NULL);
    for (unsigned i = 0; i < OPERATOR_SERVERS; i++) {
        operator_end(&o, i, SIM_END_KILL);
        o.configs[i].account = "B";
        start(i);
    }
    CU_ASSERT_FATAL(rig_await_system(&o.rig, 0, "$JS.API.ACCOUNT.PURGE.A", "", "\"initiated\":true"));
    rig_run(&o.rig, 10 * RIG_SECOND);
    for (unsigned i = 0; i < OPERATOR_SERVERS; i++)
        CU_ASSERT(!has_messages(i));
    rig_close(&o.rig);
}

/* ---- mistakes in a change ---- */

static void stop_all(enum sim_end how)
{
    for (unsigned i = 0; i < OPERATOR_SERVERS; i++)
        operator_end(&o, i, how);
}

static void a_second_rename_waits_for_the_removal_of_the_old_name(void)
{
    open_cluster("3", NULL);
    operator_end(&o, 0, SIM_END_STOP);
    snprintf(o.configs[0].name, sizeof o.configs[0].name, "new");
    CU_ASSERT_FATAL(operator_change(&o, 0, operator_rename, "new", 0));
    start(0);
    CU_ASSERT(operator_await_health(&o, 0));
    operator_end(&o, 1, SIM_END_STOP);
    CU_ASSERT_FATAL(!operator_change(&o, 1, operator_rename, "newer", 0));
    CU_ASSERT_PTR_NOT_NULL(strstr(o.refusal, "midge cluster remove s1"));
    start(1);
    CU_ASSERT(rig_await_system(&o.rig, 1, "$JS.API.SERVER.REMOVE", "{\"peer\":\"s1\"}", "\"success\":true"));
    rig_run(&o.rig, 2 * RIG_SECOND);
    operator_end(&o, 1, SIM_END_STOP);
    CU_ASSERT(operator_change(&o, 1, operator_rename, "newer", 0));
    rig_close(&o.rig);
}

static void streams_in_a_mistyped_account_fail_the_health_check(void)
{
    unsigned s = open_cluster("1", NULL);
    operator_end(&o, s, SIM_END_STOP);
    CU_ASSERT_FATAL(operator_change(&o, s, operator_move_to_b, NULL, 0));
    start(s);
    rig_run(&o.rig, 10 * RIG_SECOND);
    CU_ASSERT(rig_await_monitor(&o.rig, s, "HEALTHZ", "account \\\"B\\\": account missing"));
    rig_close(&o.rig);
}

static bool move_from_default(struct store_change *c, const void *to)
{
    return change_account(c, SLICE_LIT("$G"), slice_str(to), SLICE_EMPTY);
}

static void a_moved_stream_is_not_created_before_its_server_starts(void)
{
    static const char config[] = "{\"name\":\"S\",\"subjects\":[\"s.>\"]}";
    unsigned order[RIG_SERVERS_MAX];
    open_rig(NULL);
    o.configs[0].account = o.configs[1].account = o.configs[2].account = "$G";
    start_all();
    fill(0, "1");
    rig_replicas(&o.rig, 0, order);
    stop_all(SIM_END_STOP);
    o.configs[0].account = o.configs[1].account = o.configs[2].account = "A";
    CU_ASSERT_FATAL(operator_change(&o, order[0], move_from_default, "A", 0));
    start(order[1]);
    start(order[2]);
    CU_ASSERT(operator_await_health(&o, order[1]));
    CU_ASSERT(rig_expect(&o.rig, order[1], "$JS.API.STREAM.CREATE.S", config, "10008"));
    start(order[0]);
    for (int i = 0; i < 1000; i++) {
        rig_request(&o.rig, order[1], false, "$JS.API.STREAM.CREATE.S", config, 5 * RIG_MS);
        rig_run(&o.rig, RIG_MS);
    }
    demand_content(order[1]);
    CU_ASSERT(!operator_disk_has(&o, order[0], OPERATOR_DIR "/$G", "\"name\":\"S\""));
    rig_close(&o.rig);
}

static void a_survivor_without_routes_is_rescued_and_restarts(void)
{
    open_cluster("3", NULL);
    stop_all(SIM_END_KILL);
    start(0);
    CU_ASSERT(
        rig_await_system(&o.rig, 0, "$JS.API.META.RESCUE", "{\"quorum_needed\":1}", "\"new_quorum\":1"));
    CU_ASSERT(rig_await_system(&o.rig, 0, "$JS.API.SERVER.REMOVE", "{\"peer\":\"s2\"}", "\"success\":true"));
    CU_ASSERT(rig_await_system(&o.rig, 0, "$JS.API.SERVER.REMOVE", "{\"peer\":\"s3\"}", "\"success\":true"));
    demand_content(0);
    operator_end(&o, 0, SIM_END_STOP);
    start(0);
    demand_content(0);
    demand(0, "s.1", FIRST_MSG, "\"seq\":4");
    rig_close(&o.rig);
}

/* ---- the cluster ID ---- */

#define ID_FILE OPERATOR_DIR "/SYS/_js_/_meta_/cluster.id"

static void demand_one_id(void)
{
    char ids[OPERATOR_SERVERS][OWNER_CLUSTER_ID_MAX];
    for (unsigned i = 0; i < OPERATOR_SERVERS; i++) {
        const struct store_root root = {.disk = operator_disk(&o, i), .dir = OPERATOR_DIR};
        CU_ASSERT_FATAL(operator_await_health(&o, i));
        rig_run(&o.rig, 3 * RIG_SECOND);
        CU_ASSERT_EQUAL(owner_read_cluster_id(&root, SLICE_LIT("SYS"), ids[i]), STORE_OK);
        CU_ASSERT_STRING_EQUAL(ids[i], ids[0]);
    }
}

/* Leaves the first server stopped, with the volume of another installation whose term is higher. */
static void open_with_foreign_volume(void)
{
    open_rig(NULL);
    CU_ASSERT_FATAL(operator_make_foreign_volumes(&o, 10));
    start_all();
    fill(0, "3");
    operator_end(&o, 0, SIM_END_STOP);
    operator_swap_volume(&o, 0);
    CU_ASSERT_FATAL(operator_await_health(&o, 1));
}

/* No quorum is running that could notice the higher term. */
static void a_foreign_volume_without_an_id_replaces_no_assignments(void)
{
    open_with_foreign_volume();
    operator_end(&o, 1, SIM_END_STOP);
    operator_end(&o, 2, SIM_END_STOP);
    CU_ASSERT_EQUAL(disk_unlink(operator_disk(&o, 0), ID_FILE), 0);
    start(0);
    start(1);
    rig_run(&o.rig, 20 * RIG_SECOND);
    start(2);
    demand_one_id();
    demand_content(0);
    CU_ASSERT_EQUAL(operator_items(&o, 1) + operator_items(&o, 2), 0);
    CU_ASSERT(operator_disk_has(&o, 0, OPERATOR_DIR "/A/set-aside", OPERATOR_FOREIGN));
    rig_close(&o.rig);
}

static void a_foreign_volume_is_kept_out_until_it_is_moved_on_purpose(void)
{
    open_with_foreign_volume();
    start(0);
    CU_ASSERT_FATAL(operator_await_kept_out(&o, 0));
    for (unsigned i = 0; i < 30; i++) {
        CU_ASSERT(rig_expect(&o.rig, i % 3, INFO, "", "\"messages\":3,"));
        rig_run(&o.rig, RIG_SECOND);
    }
    CU_ASSERT_EQUAL(operator_items(&o, 0) + operator_items(&o, 1) + operator_items(&o, 2), 0);
    operator_end(&o, 0, SIM_END_STOP);
    CU_ASSERT_FATAL(operator_change(&o, 0, operator_make_single, NULL, 0));
    start(0);
    demand_one_id();
    demand_content(0);
    demand(1, "$JS.API.STREAM.INFO.THREE", "", "\"messages\":1,");
    rig_close(&o.rig);
}

/* The member is online when the others appear, so only the filter protects it. */
static void a_member_outlasts_a_majority_of_foreign_volumes(void)
{
    open_with_foreign_volume();
    operator_end(&o, 1, SIM_END_STOP);
    operator_swap_volume(&o, 1);
    start(0);
    start(1);
    CU_ASSERT_FATAL(operator_await_kept_out(&o, 2));
    rig_run(&o.rig, 30 * RIG_SECOND);
    for (unsigned i = 0; i < 2; i++) {
        operator_end(&o, i, SIM_END_KILL);
        operator_swap_volume(&o, i);
        start(i);
    }
    demand_one_id();
    CU_ASSERT(rig_await_copy(&o.rig, 2, 3) && operator_items(&o, 2) == 0);
    demand_content(2);
    rig_close(&o.rig);
}

/* Only one server has recorded the ID. The stream from which it was derived is replaced while that is down.
 */
static void a_crash_during_the_agreement_causes_no_second_id(void)
{
    open_cluster("3", NULL);
    stop_all(SIM_END_STOP);
    CU_ASSERT_EQUAL(disk_unlink(operator_disk(&o, 1), ID_FILE), 0);
    CU_ASSERT_EQUAL(files_replace(operator_disk(&o, 2), ID_FILE, SLICE_LIT("damaged1 damaged2\n")), STORE_OK);
    start(1);
    start(2);
    demand(1, DELETE, "", "not found");
    fill(1, "2");
    rig_run(&o.rig, 30 * RIG_SECOND);
    start(0);
    demand_one_id();
    rig_close(&o.rig);
}

/* Even a majority of volumes without an ID, as the Go server leaves them, yields to the real one. */
static void a_stream_that_is_replaced_is_set_aside_with_its_consumer(void)
{
    open_with_foreign_volume();
    operator_end(&o, 1, SIM_END_STOP);
    operator_swap_volume(&o, 1);
    for (unsigned i = 0; i < 2; i++) {
        CU_ASSERT_EQUAL(disk_unlink(operator_disk(&o, i), ID_FILE), 0);
        start(i);
    }
    rig_run(&o.rig, 60 * RIG_SECOND);
    CU_ASSERT(operator_disk_has(&o, 0, OPERATOR_DIR "/A/set-aside", OPERATOR_FOREIGN));
    CU_ASSERT(operator_disk_has(&o, 0, OPERATOR_DIR "/A/set-aside", "\"durable_name\":\"c\""));
    CU_ASSERT_EQUAL(operator_items(&o, 2), 0);
    demand_content(2);
    rig_close(&o.rig);
}

static void add_consumer(const char *name)
{
    char subject[64], body[160];
    snprintf(subject, sizeof subject, "$JS.API.CONSUMER.CREATE.S.%s", name);
    snprintf(body, sizeof body,
             "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"%s\",\"filter_subject\":\"s.%s\"}}", name,
             name);
    demand(0, subject, body, "\"created\"");
}

static void restart(unsigned server)
{
    operator_end(&o, server, SIM_END_STOP);
    start(server);
    rig_run(&o.rig, 30 * RIG_SECOND);
}

/* The cluster loses the consumer's assignment, because all Raft files go back to an earlier moment. Returns
 * the stream's server. All servers are stopped. */
static unsigned lose_an_assignment(void)
{
    unsigned order[RIG_SERVERS_MAX];
    open_rig(NULL);
    start_all();
    demand(0, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"retention\":\"interest\"}",
           "\"state\"");
    add_consumer("other");
    rig_replicas(&o.rig, 0, order);
    stop_all(SIM_END_STOP);
    for (unsigned i = 0; i < OPERATOR_SERVERS; i++)
        volume_snapshot_take(o.rig.servers[i]);
    start_all();
    add_consumer("c");
    demand(0, "s.c", FIRST_MSG, "\"seq\":1");
    stop_all(SIM_END_STOP);
    CU_ASSERT_EQUAL(files_remove_tree(operator_disk(&o, order[0]), OPERATOR_DIR "/SYS"), STORE_OK);
    for (unsigned i = 1; i < OPERATOR_SERVERS; i++)
        volume_snapshot_restore(o.rig.servers[(order[0] + i) % OPERATOR_SERVERS]);
    return order[0];
}

/* The calls of the rule, if any, fail on the stream's server. The consumer's files must end up below `place`.
 */
static void check_backlog_stays(struct sim_disk_rule rule, const char *place)
{
    unsigned server = lose_an_assignment();
    if (rule.ops != 0)
        sim_disk_fail(sim_server_disk(o.rig.servers[server]), rule);
    start_all();
    restart(server);
    sim_disk_heal(sim_server_disk(o.rig.servers[server]));
    CU_ASSERT(operator_disk_has(&o, server, place, "\"durable_name\":\"c\""));
    demand(0, INFO, "", "\"messages\":1,");
    rig_close(&o.rig);
}

static void a_consumer_that_is_set_aside_keeps_its_backlog(void)
{
    check_backlog_stays((struct sim_disk_rule){0}, OPERATOR_DIR "/A/set-aside");
}

static void a_consumer_with_an_unreadable_note_keeps_its_backlog(void)
{
    check_backlog_stays((struct sim_disk_rule){.ops = SIM_OP(SIM_READ), .path = "*/note.json", .error = -EIO},
                        OPERATOR_DIR "/A/set-aside");
}

static void a_consumer_that_a_full_disk_renames_keeps_its_backlog(void)
{
    check_backlog_stays(
        (struct sim_disk_rule){.ops = SIM_OP(SIM_MKDIR), .path = "*/set-aside", .error = -ENOSPC},
        OPERATOR_DIR "/A/streams/S/obs");
}

static void a_consumer_that_cannot_be_moved_keeps_its_backlog(void)
{
    check_backlog_stays((struct sim_disk_rule){.ops = SIM_OP(SIM_RENAME), .path = "*/obs/c*", .error = -EIO},
                        OPERATOR_DIR "/A/streams/S/obs");
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_consumer_that_is_set_aside_keeps_its_backlog),
    UNIT_TEST(a_consumer_with_an_unreadable_note_keeps_its_backlog),
    UNIT_TEST(a_consumer_that_a_full_disk_renames_keeps_its_backlog),
    UNIT_TEST(a_consumer_that_cannot_be_moved_keeps_its_backlog),
    UNIT_TEST(a_refusal_names_both_values_and_the_command),
    UNIT_TEST(the_files_stand_in_for_a_missing_record),
    UNIT_TEST(a_rolling_change_of_the_system_account_says_how_to_go_on),
    UNIT_TEST(a_start_that_loses_nothing_is_not_refused),
    UNIT_TEST(the_domain_changes_in_a_rolling_restart),
    UNIT_TEST(a_failed_step_ends_the_start),
    UNIT_TEST(a_renamed_member_keeps_its_stream_and_consumer),
    UNIT_TEST(a_stream_gets_replicas_in_a_renamed_cluster),
    UNIT_TEST(an_encrypted_stream_moves_although_the_power_fails),
    UNIT_TEST(a_former_member_that_rejoins_sets_its_copy_aside),
    UNIT_TEST(a_stream_whose_name_is_taken_can_be_restored),
    UNIT_TEST(a_new_key_opens_what_is_set_aside),
    UNIT_TEST(a_restored_stream_that_does_not_open_is_not_deleted),
    UNIT_TEST(a_stream_that_has_not_moved_is_not_taken_for_absent),
    UNIT_TEST(no_former_replica_is_adopted),
    UNIT_TEST(the_only_copy_on_a_removed_server_is_set_aside),
    UNIT_TEST(a_delete_frees_the_files_of_a_server_that_was_down),
    UNIT_TEST(a_scale_down_frees_the_files_of_a_server_that_was_down),
    UNIT_TEST(a_purge_frees_the_files_of_a_removed_account),
    UNIT_TEST(a_second_rename_waits_for_the_removal_of_the_old_name),
    UNIT_TEST(streams_in_a_mistyped_account_fail_the_health_check),
    UNIT_TEST(a_moved_stream_is_not_created_before_its_server_starts),
    UNIT_TEST(a_survivor_without_routes_is_rescued_and_restarts),
    UNIT_TEST(a_foreign_volume_without_an_id_replaces_no_assignments),
    UNIT_TEST(a_foreign_volume_is_kept_out_until_it_is_moved_on_purpose),
    UNIT_TEST(a_member_outlasts_a_majority_of_foreign_volumes),
    UNIT_TEST(a_crash_during_the_agreement_causes_no_second_id),
    UNIT_TEST(a_stream_that_is_replaced_is_set_aside_with_its_consumer),
};
UNIT_MAIN("a store's owner, and what is set aside", tests)
