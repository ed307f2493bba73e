/* A member's volume is missing, cloned, or vanishes while the server runs. */
#include "jetstream/directory/volume.h"
#include "sim/json_edit.h"
#include "sim/operator_rig.h"
#include "sim/rig_consumers.h"
#include "sim/volume_snapshot.h"
#include "store/files.h"
#include "unit.h"

#define MESSAGE "only-copy"

static struct operator_rig op;
static struct cluster_rig *const rig = &op.rig;

static void start(unsigned first, unsigned last)
{
    for (unsigned i = first; i <= last; i++)
        CU_ASSERT_FATAL(operator_start(&op, i, NULL));
    for (unsigned i = first; i <= last; i++)
        CU_ASSERT_FATAL(operator_await_health(&op, i));
    rig_run(rig, 3 * RIG_SECOND);
}

static void stop(unsigned first, unsigned last)
{
    for (unsigned i = first; i <= last; i++)
        operator_end(&op, i, SIM_END_STOP);
}

static void swap(unsigned first, unsigned last)
{
    for (unsigned i = first; i <= last; i++)
        operator_swap_volume(&op, i);
}

/* Confirms the loss as the last reply advises. The ID keys digests of passwords, so no reply may show it. */
static void follow_advice(unsigned server)
{
    struct byte_buf file = {0};
    CU_ASSERT_FATAL(files_read(operator_disk(&op, server), OPERATOR_DIR "/" VOLUME_FILE, 64, &file) ==
                    STORE_OK);
    const char *id = text_of("%.8s", (const char *)file.ptr);
    CU_ASSERT(strstr(rig->reply, VOLUME_FILE) != NULL && strstr(rig->reply, id) == NULL);
    snprintf(op.configs[server].confirm_change, sizeof op.configs[server].confirm_change, "empty-volume=%s",
             id);
    buf_free(&file);
}

/* Returns the leader of S, which has one message. */
static unsigned open_cluster(uint64_t seed, unsigned replicas)
{
    unsigned order[RIG_SERVERS_MAX] = {0};
    operator_open(&op, seed, getenv("LOG") != NULL ? stdout : NULL);
    start(0, 2);
    CU_ASSERT(rig_await(rig, 0, "$JS.API.STREAM.CREATE.S",
                        text_of("{\"name\":\"S\",\"subjects\":[\"s.x\"],\"num_replicas\":%u}", replicas),
                        "\"state\"") &&
              rig_await(rig, 0, "s.x", MESSAGE, "\"seq\""));
    rig_run(rig, 3 * RIG_SECOND);
    CU_ASSERT_EQUAL(rig_replicas(rig, 0, order), replicas);
    return order[0];
}

static void a_vanished_volume_acknowledges_nothing(void)
{
    unsigned host = open_cluster(1, 1);
    struct disk *disk = operator_disk(&op, host);
    struct disk_stat st;
    CU_ASSERT_EQUAL(disk_rename(disk, "/data", "/away"), 0);
    CU_ASSERT_PTR_NULL(strstr(rig_request(rig, host, false, "s.x", "lost", RIG_SECOND), "\"seq\":2"));
    CU_ASSERT(rig_await_system(rig, host, "$SYS.REQ.SERVER.PING.HEALTHZ",
                               text_of("{\"server_name\":\"s%u\"}", host + 1), "unmounted"));
    rig_run(rig, 10 * RIG_SECOND);
    CU_ASSERT_EQUAL(disk_stat(disk, "/data", &st), -ENOENT);
    CU_ASSERT_EQUAL(disk_rename(disk, "/away", "/data"), 0);
    CU_ASSERT(rig_await(rig, host, "s.x", "next", "\"seq\":2") && operator_await_health(&op, host));
    rig_close(rig);
}

static void a_delete_on_another_volume_keeps_the_real_files(void)
{
    for (unsigned seed = 1; seed <= unit_amount(8, 4); seed++) {
        unsigned host = open_cluster(seed, 1);
        bool stand_in = seed > 2;
        stop(host, host);
        if (stand_in) {
            swap(host, host);
            start(host, host);
        }
        CU_ASSERT(rig_lead_meta(rig, (host + 1) % 3));
        (void)rig_request(rig, (host + 1) % 3, false, "$JS.API.STREAM.DELETE.S", "", RIG_SECOND);
        if (stand_in) {
            stop(host, host);
            swap(host, host);
        }
        start(host, host);
        CU_ASSERT_EQUAL(operator_disk_has(&op, host, OPERATOR_DIR "/A", MESSAGE), stand_in);
        CU_ASSERT_EQUAL(operator_items(&op, host), stand_in ? 1 : 0);
        rig_close(rig);
    }
}

/* Each seed takes one of the three ways forward. */
static void an_empty_volume_acknowledges_nothing_for_an_only_copy(void)
{
    for (unsigned seed = 1; seed <= unit_amount(6, 3); seed++) {
        unsigned host = open_cluster(seed, 1), other = (host + 1) % 3;
        CU_ASSERT(rig_await(rig, 0, "$JS.API.CONSUMER.CREATE.S.C",
                            "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\"}}", "num_pending"));
        stop(host, host);
        swap(host, host);
        start(host, host);
        if (seed > 3) {
            operator_end(&op, host, SIM_END_POWER);
            start(host, host);
        }
        CU_ASSERT_PTR_NULL(strstr(rig_request(rig, other, false, "s.x", "lost", RIG_SECOND), "\"seq\""));
        CU_ASSERT(rig_await(rig, other, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\",\"subjects\":[\"s.x\"]}",
                            "another volume"));
        CU_ASSERT_FATAL(rig_await(rig, other, "$JS.API.STREAM.INFO.S", "", "empty-volume="));
        if (seed % 3 == 0) {
            CU_ASSERT(rig_expect(rig, other, "$JS.API.STREAM.DELETE.S", "", "\"success\":true"));
            rig_close(rig);
            continue;
        }
        if (seed % 3 == 1)
            follow_advice(host);
        stop(host, host);
        if (seed % 3 == 2)
            swap(host, host);
        start(host, host);
        CU_ASSERT(rig_await(rig, other, "s.x", "next", text_of("\"seq\":%u", seed % 3)));
        CU_ASSERT(
            rig_await(rig, other, "$JS.API.CONSUMER.INFO.S.C", "", text_of("\"num_pending\":%u", seed % 3)));
        rig_close(rig);
    }
}

static void remount(unsigned server)
{
    stop(server, server);
    swap(server, server);
    start(server, server);
}

/* Each seed takes one of the three ways forward. */
static void replicas_on_empty_volumes_do_not_begin_again(void)
{
    for (unsigned seed = 1; seed <= unit_amount(6, 3); seed++) {
        unsigned hosts[RIG_SERVERS_MAX] = {0};
        (void)open_cluster(seed, 2);
        CU_ASSERT_EQUAL(rig_replicas(rig, 0, hosts), 2);
        unsigned first = hosts[0], second = hosts[1], other = 3 - first - second;
        CU_ASSERT(rig_await(rig, 0, "$JS.API.CONSUMER.CREATE.S.C",
                            "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\"}}", "num_pending"));
        CU_ASSERT(rig_await(rig, 0, "$JS.API.CONSUMER.MSG.NEXT.S.C", "1", MESSAGE));
        rig_run(rig, RIG_SECOND);
        for (unsigned round = 0; round <= seed / 4; round++) {
            for (unsigned i = 0; i < 2; i++)
                operator_end(&op, hosts[i], SIM_END_POWER);
            for (unsigned i = 0; i < 2 && round == 0; i++)
                swap(hosts[i], hosts[i]);
            CU_ASSERT_FATAL(operator_start(&op, first, NULL) && operator_start(&op, second, NULL));
            rig_run(rig, 30 * RIG_SECOND);
        }
        CU_ASSERT_PTR_NULL(strstr(rig_request(rig, other, false, "s.x", "lost", RIG_SECOND), "\"seq\":1"));
        CU_ASSERT_FATAL(rig_await_system(rig, first, "$SYS.REQ.SERVER.PING.HEALTHZ",
                                         text_of("{\"server_name\":\"s%u\"}", first + 1), "empty-volume="));
        if (seed % 3 == 0) {
            CU_ASSERT(rig_expect(rig, other, "$JS.API.STREAM.DELETE.S", "", "\"success\":true"));
        } else if (seed % 3 == 1) {
            follow_advice(first);
            stop(first, first);
            start(first, first);
        } else {
            remount(first);
            remount(second);
        }
        CU_ASSERT(operator_await_health(&op, first) && operator_await_health(&op, second));
        if (seed % 3 != 0) {
            CU_ASSERT(rig_await(rig, other, "s.x", "next", text_of("\"seq\":%u", seed % 3)));
            CU_ASSERT(rig_await(rig, other, "$JS.API.CONSUMER.INFO.S.C", "", "\"num_pending\":1"));
        }
        rig_close(rig);
    }
}

static bool begins_again(unsigned server, const char *stream, const char *wanted)
{
    return rig_expect(rig, server, text_of("$JS.API.STREAM.BEGIN_AGAIN.%s", stream), "", wanted);
}

/* Odd seeds have one replica and even ones two, which all lose their volume. */
static void a_request_lets_a_stream_begin_again(void)
{
    for (unsigned seed = 1; seed <= 4; seed++) {
        unsigned hosts[RIG_SERVERS_MAX] = {0}, replicas = 2 - seed % 2;
        (void)open_cluster(seed, replicas);
        CU_ASSERT_FATAL(rig_replicas(rig, 0, hosts) == replicas && rig_add_durable(rig, "C", replicas));
        unsigned asked = seed > 2 ? hosts[0] : hosts[2];
        CU_ASSERT(begins_again(asked, "S", "does not wait") && begins_again(asked, "NONE", "10059"));
        for (unsigned i = 0; i < replicas; i++) {
            stop(hosts[i], hosts[i]);
            swap(hosts[i], hosts[i]);
        }
        for (unsigned i = 0; i < replicas; i++)
            CU_ASSERT_FATAL(operator_start(&op, hosts[i], NULL));
        rig_run(rig, 40 * RIG_SECOND);
        CU_ASSERT_PTR_NULL(strstr(rig_request(rig, asked, false, "s.x", "lost", RIG_SECOND), "\"seq\":1"));
        CU_ASSERT(begins_again(asked, "S", "\"success\":true") &&
                  begins_again(asked, "S", "\"success\":true"));
        CU_ASSERT(rig_await(rig, asked, "s.x", "next", "\"seq\":1"));
        CU_ASSERT(rig_await(rig, asked, "$JS.API.CONSUMER.INFO.S.C", "", "\"num_pending\":1"));
        rig_run(rig, 3 * RIG_SECOND);
        stop(0, 2);
        start(0, 2);
        CU_ASSERT(rig_await(rig, asked, "s.x", "last", "\"seq\":2") &&
                  begins_again(asked, "S", "does not wait"));
        rig_close(rig);
    }
}

static void beginning_again_spares_the_other_streams(void)
{
    unsigned host = open_cluster(1, 1), neighbour = 0;
    do {
        neighbour++;
        CU_ASSERT_FATAL(neighbour < 10 && rig_await(rig, 0, text_of("$JS.API.STREAM.CREATE.T%u", neighbour),
                                                    text_of("{\"name\":\"T%u\"}", neighbour), "\"state\""));
    } while (strstr(rig->reply, text_of("\"leader\":\"s%u\"", host + 1)) == NULL);
    remount(host);
    CU_ASSERT(begins_again(0, "S", "\"success\":true") && rig_await(rig, 0, "s.x", "next", "\"seq\":1"));
    CU_ASSERT(
        rig_expect(rig, 0, text_of("$JS.API.STREAM.INFO.T%u", neighbour), "", "midge cluster begin-again"));
    /* The first volume is now the outdated one, and its message is still there. */
    rig_run(rig, 3 * RIG_SECOND);
    remount(host);
    CU_ASSERT(rig_await(rig, 0, "$JS.API.STREAM.INFO.S", "", "newest copy"));
    CU_ASSERT(begins_again(0, "S", "\"success\":true") && rig_await(rig, 0, "s.x", "next", "\"seq\":2"));
    rig_close(rig);
}

static void wipe(unsigned server)
{
    rig_kill(rig, server);
    sim_server_wipe(rig->servers[server]);
}

static bool acknowledges(unsigned server)
{
    return strstr(rig_request(rig, server, false, "s.x", "lost", RIG_SECOND), "\"seq\"") != NULL &&
           strstr(rig->reply, "error") == NULL;
}

/* The last server is placed in the group while it is cut off, and keeps its volume. */
static void a_member_that_never_had_a_copy_does_not_begin_again(void)
{
    unsigned played = 0;
    for (unsigned seed = 1; seed <= 12 && played < unit_amount(12, 3); seed++) {
        unsigned order[RIG_SERVERS_MAX] = {0}, late = 4;
        rig_open(rig, seed, 5, "");
        CU_ASSERT(rig_lead_meta(rig, 0));
        rig_isolate(rig, late, true);
        CU_ASSERT(rig_create(rig, 0, "\"num_replicas\":3") && rig_publish(rig, 0, 1, 3, 1, 20) &&
                  rig_replicas(rig, 0, order) == 3);
        if (order[1] == late || order[2] == late) {
            unsigned first = order[0], second = order[1] + order[2] - late;
            played++;
            rig_kill(rig, late);
            rig_isolate(rig, late, false);
            wipe(first);
            wipe(second);
            rig_start(rig, late);
            rig_start(rig, first);
            rig_start(rig, second);
            rig_run(rig, 40 * RIG_SECOND);
            CU_ASSERT_FATAL(!acknowledges(late) && rig_await_monitor(rig, first, "HEALTHZ", "empty-volume="));
            rig->jetstream = "confirm_change: \"empty-volume=any\"";
            rig_stop(rig, first);
            rig_start(rig, first);
            CU_ASSERT(rig_await(rig, late, "s.x", "new", "\"seq\":1}"));
        }
        rig_close(rig);
    }
    CU_ASSERT(played >= 3);
}

/* The second replica misses the third one's addition, and the first then loses its copy. */
static void a_stream_that_grows_from_two_waits_for_its_third_replica(void)
{
    for (unsigned seed = 1; seed <= unit_amount(8, 4); seed++) {
        unsigned order[RIG_SERVERS_MAX] = {0};
        const char *storage = seed > 6 ? "\"storage\":\"memory\"" : "\"storage\":\"file\"";
        rig_open(rig, seed, 5, "");
        CU_ASSERT(rig_create(rig, 0, text_of("%s,\"num_replicas\":2", storage)) &&
                  rig_publish(rig, 0, 1, 1, 1, 20) && rig_replicas(rig, 0, order) == 2);
        unsigned first = order[0], second = order[1];
        CU_ASSERT(rig_lead_meta(rig, first));
        rig_isolate(rig, second, true);
        CU_ASSERT(rig_await(rig, first, "$JS.API.STREAM.UPDATE.S",
                            text_of("{\"name\":\"S\",\"subjects\":[\"s.>\"],%s,\"num_replicas\":3}", storage),
                            "\"config\""));
        CU_ASSERT_FATAL(rig_publish(rig, first, 2, 3, 1, 20) && rig_replicas(rig, first, order) == 3);
        unsigned third = order[0] + order[1] + order[2] - first - second;
        rig_isolate(rig, third, true);
        wipe(first);
        for (unsigned i = 0; i < rig->count; i++) {
            if (i != second && i != third) {
                rig_stall(rig, i, second, false);
                rig_stall(rig, second, i, false);
            }
        }
        rig_start(rig, first);
        rig_run(rig, 60 * RIG_SECOND);
        memset(rig->clients, 0, sizeof rig->clients);
        CU_ASSERT_FATAL(!acknowledges(first));
        rig_isolate(rig, third, false);
        CU_ASSERT(rig_await_copy(rig, first, 3) && rig_await_copy(rig, second, 3));
        rig_close(rig);
    }
}

/* Each seed takes one of the two ways forward. */
static void a_stream_whose_directory_was_deleted_does_not_begin_again(void)
{
    for (unsigned seed = 1; seed <= 4; seed++) {
        unsigned host = open_cluster(seed, 1), other = (host + 1) % 3;
        stop(host, host);
        CU_ASSERT_EQUAL(files_remove_tree(operator_disk(&op, host), RIG_STREAM_DIR), STORE_OK);
        start(host, host);
        CU_ASSERT_FATAL(!acknowledges(other) &&
                        rig_await(rig, other, "$JS.API.STREAM.INFO.S", "", "was deleted"));
        if (seed % 2) {
            follow_advice(host);
            stop(host, host);
            start(host, host);
        } else {
            CU_ASSERT(rig_expect(rig, other, "$JS.API.STREAM.DELETE.S", "", "\"success\":true") &&
                      rig_await(rig, other, "$JS.API.STREAM.CREATE.S",
                                "{\"name\":\"S\",\"subjects\":[\"s.x\"]}", "\"state\""));
        }
        CU_ASSERT(rig_await(rig, other, "s.x", "next", "\"seq\":1}"));
        rig_close(rig);
    }
}

static void replacements_lead_after_they_have_fetched_their_copies(void)
{
    (void)open_cluster(1, 3);
    CU_ASSERT(rig_await(rig, 0, "$JS.API.CONSUMER.CREATE.S.C",
                        "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\"}}", "num_pending"));
    for (unsigned i = 0; i < 3; i++)
        remount(i);
    CU_ASSERT(rig_await(rig, 0, "s.x", "next", "\"seq\":2"));
    CU_ASSERT(rig_await(rig, 0, "$JS.API.CONSUMER.MSG.NEXT.S.C", "1", MESSAGE));
    rig_close(rig);
}

static void a_blank_cluster_yields_to_a_rolling_remount(void)
{
    for (unsigned seed = 1; seed <= unit_amount(12, 4); seed++) {
        unsigned replicas = seed % 2 ? 3 : 1, host = open_cluster(seed, replicas);
        stop(0, 2);
        swap(0, 2);
        start(0, 2);
        if (seed > 4) { /* The blank cluster gets the higher term. */
            stop(0, 2);
            start(0, 2);
        }
        remount((host + 1) % 3);
        CU_ASSERT(rig_await(rig, 0, "$JS.API.STREAM.INFO.S", "",
                            replicas == 1 ? "another volume" : "\"messages\":1"));
        remount((host + 2) % 3);
        remount(host);
        CU_ASSERT(rig_await(rig, 0, "s.x", "next", "\"seq\":2"));
        for (unsigned i = 0; i < 3; i++)
            CU_ASSERT_EQUAL(operator_items(&op, i), 0);
        rig_close(rig);
    }
}

static void a_blank_majority_yields(void)
{
    for (unsigned seed = 1; seed <= unit_amount(12, 4); seed++) {
        (void)open_cluster(seed, 3);
        stop(0, 2);
        swap(1, 2);
        op.configs[1].without_first = op.configs[2].without_first = true;
        start(1, 2);
        start(0, 0);
        for (unsigned i = 0; i < 3; i++)
            CU_ASSERT(rig_await_copy(rig, i, 1) && operator_await_health(&op, i));
        rig_close(rig);
    }
}

/* The clones run on other machines, while the cluster goes on. */
static void a_clone_that_has_run_elsewhere_is_kept_out(void)
{
    for (unsigned seed = 1; seed <= unit_amount(6, 3); seed++) {
        (void)open_cluster(seed, 3);
        for (unsigned i = 0; i < 3; i++) {
            op.spares[i] = sim_server_beside(rig->servers[0], 1, "port: 4222\n");
            sim_server_end(op.spares[i], SIM_END_STOP);
            volume_clone(rig->servers[i], op.spares[i]);
            sim_server_again(
                op.spares[i],
                text_of(
                    "server_name: s%u\nsystem_account: SYS\naccounts { SYS {}, A { jetstream: enabled } }\n"
                    "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G }\n"
                    "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.4:6222\", "
                    "\"nats://10.0.0.5:6222\"] }",
                    i + 1, i + 4));
        }
        rig_run(rig, 15 * RIG_SECOND);
        for (unsigned i = 0; i < 3; i++)
            sim_server_end(op.spares[i], SIM_END_STOP);
        CU_ASSERT(rig_await(rig, 0, "s.x", "later", "\"seq\":2"));
        stop(2, 2);
        CU_ASSERT(rig_lead_meta(rig, 0));
        swap(2, 2);
        CU_ASSERT(operator_start(&op, 2, NULL) && operator_await_kept_out(&op, 2));
        rig_run(rig, 15 * RIG_SECOND);
        CU_ASSERT(rig_await(rig, 0, "s.x", "later", "\"seq\":3"));
        rig_close(rig);
    }
}

static void a_renamed_clone_of_a_running_member_is_kept_out(void)
{
    unsigned host = open_cluster(1, 1), other = (host + 1) % 3;
    stop(other, other);
    volume_clone(rig->servers[host], rig->servers[other]);
    snprintf(op.configs[other].name, sizeof op.configs[other].name, "clone");
    CU_ASSERT(operator_change(&op, other, operator_rename, "clone", 0));
    CU_ASSERT(operator_start(&op, other, NULL) && operator_await_kept_out(&op, other));
    rig_run(rig, 15 * RIG_SECOND);
    CU_ASSERT(rig_await(rig, host, "s.x", "later", "\"seq\":2") && operator_items(&op, host) == 0);
    rig_close(rig);
}

static void all_volumes_come_back_under_new_names(void)
{
    for (unsigned seed = 1; seed <= unit_amount(6, 3); seed++) {
        bool servers_too = seed % 2;
        (void)open_cluster(seed, 3);
        stop(0, 2);
        for (unsigned i = 0; i < 3; i++) {
            op.configs[i].cluster = "other";
            op.configs[i].name[0] = servers_too ? 'n' : 's';
            CU_ASSERT_FATAL(operator_start_as_advised(&op, i, true));
        }
        CU_ASSERT(rig_await(rig, 0, "s.x", "next", "\"seq\":2"));
        rig_run(rig, 10 * RIG_SECOND);
        size_t items = operator_items(&op, 0);
        stop(0, 2);
        start(0, 2); /* The words have no effect any more. */
        CU_ASSERT(rig_await(rig, 0, "s.x", "next", "\"seq\":3") && operator_items(&op, 0) == items);
        rig_close(rig);
    }
}

static bool update(const char *more, const char *wanted)
{
    return rig_expect(rig, 0, "$JS.API.STREAM.UPDATE.S",
                      text_of("{\"name\":\"S\",\"subjects\":[\"s.x\"],%s}", more), wanted);
}

static void confirm(unsigned server, const char *words)
{
    snprintf(op.configs[server].confirm_change, sizeof op.configs[server].confirm_change, "%s", words);
}

static void a_refused_update_changes_nothing(void)
{
    unsigned host = open_cluster(1, 1);
    CU_ASSERT(rig_await(rig, 0, "s.x", "next", "\"seq\":2"));
    remount(host);
    for (unsigned i = 0; i < 3; i++)
        CU_ASSERT(rig_lead_meta(rig, i) && update("\"max_msgs\":1", "10194") &&
                  update("\"num_replicas\":3", "10194"));
    remount(host);
    CU_ASSERT(rig_await(rig, 0, "$JS.API.STREAM.INFO.S", "", "\"messages\":2") &&
              update("\"max_msgs\":1", "\"state\""));
    rig_close(rig);
}

/* On the second volume the stream is scaled down, or begins again. Each seed takes one of the ways forward.
 */
static void an_outdated_only_copy_is_not_served(void)
{
    for (unsigned seed = 1; seed <= unit_amount(6, 3); seed++) {
        unsigned replicas = seed % 2 ? 3 : 1, host = open_cluster(seed, replicas),
                 last = replicas == 3 ? 3 : 2;
        CU_ASSERT(rig_add_durable(rig, "C", 0));
        confirm(host, replicas == 1 ? "empty-volume=any" : "");
        remount(host);
        CU_ASSERT(replicas == 1 || (rig_lead(rig, host) && update("\"num_replicas\":1", "\"state\"")));
        rig_run(rig, 5 * RIG_SECOND);
        CU_ASSERT(rig_await(rig, 0, "s.x", "newer", text_of("\"seq\":%u", last)));
        confirm(host, "");
        remount(host);
        for (unsigned starts = 0; starts < 2; starts++) {
            CU_ASSERT_PTR_NULL(strstr(rig_request(rig, 0, false, "s.x", "lost", RIG_SECOND), "\"seq\""));
            CU_ASSERT(rig_await(rig, 0, "$JS.API.STREAM.INFO.S", "", "newest copy is on another volume"));
            confirm(host, starts == 1 && seed % 3 == 1 ? "empty-volume=any" : "");
            stop(host, host);
            start(host, host);
        }
        confirm(host, "");
        stop(host, host);
        if (seed % 3 == 2)
            swap(host, host);
        CU_ASSERT_EQUAL(disk_unlink(operator_disk(&op, host), OPERATOR_DIR "/" VOLUME_FILE),
                        0); /* as Go does */
        start(host, host);
        CU_ASSERT(seed % 3 == 0 ? rig_expect(rig, 0, "$JS.API.STREAM.DELETE.S", "", "\"success\":true")
                                : rig_expect(rig, 0, "s.x", "next",
                                             text_of("\"seq\":%u", seed % 3 == 1 ? 2 : last + 1)));
        rig_close(rig);
    }
}

/* The old history is longer or shorter than the new one, and may have a term from the clock. */
static void old_replicas_yield_to_a_stream_that_began_again(void)
{
    for (unsigned seed = 1; seed <= unit_amount(8, 4); seed++) {
        unsigned hosts[RIG_SERVERS_MAX] = {0}, count = seed % 2 ? 1 : 6;
        (void)open_cluster(seed, 2);
        CU_ASSERT(rig_replicas(rig, 0, hosts) == 2 && rig_await(rig, 0, "s.x", MESSAGE, "\"seq\":3"));
        if (seed > 4) {
            stop(0, 2);
            start(0, 2);
        }
        stop(0, 2);
        for (unsigned i = 0; i < 2; i++) {
            swap(hosts[i], hosts[i]);
            confirm(hosts[i], "empty-volume=any");
        }
        start(0, 2);
        CU_ASSERT(rig_await(rig, 0, "s.x", "new", text_of("\"seq\":%u", count)));
        if (seed % 4 < 2) { /* The new history gets a snapshot. */
            stop(0, 2);
            start(0, 2);
        }
        for (unsigned i = 0; i < 2; i++) {
            remount(hosts[i]);
            CU_ASSERT(rig_await_copy(rig, hosts[i], count));
            CU_ASSERT(operator_disk_has(&op, hosts[i], OPERATOR_DIR "/A/set-aside", MESSAGE));
            CU_ASSERT(!operator_disk_has(&op, hosts[i], RIG_STREAM_DIR, MESSAGE));
        }
        rig_close(rig);
    }
}

/* Both replicas have each acknowledged entry in their logs, but a follower has not applied the last one. */
static void make_single_applies_the_logs(void)
{
    for (unsigned seed = 1; seed <= unit_amount(16, 4); seed++) {
        operator_open(&op, seed, getenv("LOG") != NULL ? stdout : NULL);
        for (unsigned i = 0; i < 3; i++)
            op.configs[i].key = seed % 3 == 0 ? "secret" : NULL;
        start(0, 2);
        CU_ASSERT(
            rig_create(rig, 0,
                       seed > 8 ? "\"num_replicas\":3,\"retention\":\"interest\"" : "\"num_replicas\":3") &&
            rig_add_durable(rig, "C", 0) && rig_publish(rig, 0, 1, 9, 1, 20) && rig_consume(rig, "C", 4));
        CU_ASSERT(rig_lead(rig, 1) && rig_lead_consumer(rig, 1, "C"));
        stop(2, 2);
        CU_ASSERT(rig_consume(rig, "C", 1));
        rig_stall(rig, 0, 1, true);
        (void)rig_request(rig, 1, false, "s.0", "last", 50 * RIG_MS);
        rig_stall(rig, 1, 0, true);
        rig_stall(rig, 0, 1, false);
        rig_run(rig, 50 * RIG_MS);
        operator_end(&op, 0, seed % 2 ? SIM_END_KILL : SIM_END_POWER);
        stop(1, 1);
        op.configs[0].cluster = NULL;
        CU_ASSERT(seed % 4 == 0 || operator_change(&op, 0, operator_make_single, NULL, (uint64_t)seed * 11));
        CU_ASSERT_FATAL(operator_start_as_advised(&op, 0, true));
        CU_ASSERT(rig_has_acked(rig, "C", 5) && strstr(rig->reply, "\"num_pending\":5") != NULL);
        rig_close(rig);
    }
}

/* The third volume has a message more than the adopted copy, which has got another one in its place. */
static void consumers_come_from_all_copies(void)
{
    for (unsigned seed = 1; seed <= 4; seed++) {
        bool late = seed % 2;
        (void)open_cluster(seed, 3);
        for (unsigned n = 0; n < 9; n++)
            CU_ASSERT(rig_add_durable(rig, text_of("c%u", n), 1) && rig_consume(rig, text_of("c%u", n), 1));
        for (unsigned i = 0; late && i < 2; i++)
            volume_snapshot_take(rig->servers[i]);
        CU_ASSERT(rig_await(rig, 0, "s.x", "second", "\"seq\":2"));
        for (unsigned n = 0; n < 9; n++)
            CU_ASSERT(rig_consume(rig, text_of("c%u", n), 1));
        for (unsigned i = 0; i < 3; i++) {
            operator_end(&op, i, SIM_END_KILL);
            volume_snapshot_restore(rig->servers[i]);
            op.configs[i].name[0] = 'n';
        }
        for (unsigned i = 0; i < 3; i++) {
            if (late && i == 2) { /* An empty volume stands in while the cluster is founded. */
                swap(2, 2);
                start(2, 2);
                CU_ASSERT(rig_await(rig, 0, "s.x", "other", "\"seq\":2"));
                stop(2, 2);
                swap(2, 2);
            }
            CU_ASSERT_FATAL(operator_start_as_advised(&op, i, true));
        }
        for (unsigned n = 0; n < 9; n++)
            CU_ASSERT(rig_has_acked(rig, text_of("c%u", n), late ? 1 : 2));
        for (unsigned i = 0; i < 3; i++)
            CU_ASSERT(operator_await_health(&op, i));
        rig_close(rig);
    }
}

static void a_new_cluster_says_how_many_it_awaits(void)
{
    operator_open(&op, 1, NULL);
    CU_ASSERT(operator_start(&op, 1, NULL) && operator_start(&op, 2, NULL));
    CU_ASSERT(rig_await_monitor(rig, 1, "HEALTHZ", "2 of 3 servers"));
    rig_close(rig);
}

/* ---- a disk that cannot tell ---- */

#define MARKS OPERATOR_DIR "/" ROOT_STAGING "/" ROOT_OWN_PREFIX

static void fail_calls(unsigned server, unsigned ops, const char *path, uint64_t times)
{
    sim_disk_fail(sim_server_disk(rig->servers[server]),
                  (struct sim_disk_rule){.ops = ops, .path = path, .times = times, .error = -EIO});
}

static void heal(unsigned server)
{
    sim_disk_heal(sim_server_disk(rig->servers[server]));
}

/* The mark or the stream's directory cannot be examined for a while. */
static void a_deleted_stream_does_not_begin_again_after_an_io_error(void)
{
    for (unsigned seed = 1; seed <= 2; seed++) {
        unsigned host = open_cluster(seed, 1);
        stop(host, host);
        CU_ASSERT_EQUAL(files_remove_tree(operator_disk(&op, host), RIG_STREAM_DIR), STORE_OK);
        fail_calls(host, SIM_OP(SIM_STAT), seed == 1 ? MARKS "held*" : RIG_STREAM_DIR, 0);
        CU_ASSERT_FATAL(operator_start(&op, host, NULL));
        rig_run(rig, 20 * RIG_SECOND);
        heal(host);
        rig_run(rig, 40 * RIG_SECOND);
        CU_ASSERT(!acknowledges((host + 1) % 3));
        rig_close(rig);
    }
}

static void a_member_does_not_start_without_its_evidence(void)
{
    static const char *const files[] = {"*/_meta_/holder.id", "*/_meta_/cluster.id", "*/_meta_/volumes"};
    unsigned host = open_cluster(1, 1);
    stop(host, host);
    fail_calls(host, SIM_OP(SIM_LIST), OPERATOR_DIR "/" ROOT_STAGING, 0);
    CU_ASSERT_FATAL(!operator_start(&op, host, NULL));
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        heal(host);
        fail_calls(host, SIM_OP(SIM_OPEN), files[i], 0);
        CU_ASSERT_FATAL(!operator_start(&op, host, NULL));
    }
    heal(host);
    start(host, host);
    CU_ASSERT(rig_await(rig, host, "s.x", "next", "\"seq\":2"));
    rig_close(rig);
}

/* The first seed repairs the disk before the restart, and the second after it. */
static void a_mark_that_cannot_be_written_counts(void)
{
    for (unsigned seed = 1; seed <= 2; seed++) {
        unsigned host = open_cluster(seed, 1), other = (host + 1) % 3;
        stop(host, host);
        swap(host, host);
        fail_calls(host, SIM_OP(SIM_OPEN), MARKS "away*", 0);
        CU_ASSERT_FATAL(operator_start(&op, host, NULL));
        rig_run(rig, 30 * RIG_SECOND);
        CU_ASSERT(!acknowledges(other));
        CU_ASSERT(rig_await_system(rig, host, "$SYS.REQ.SERVER.PING.HEALTHZ",
                                   text_of("{\"server_name\":\"s%u\"}", host + 1), "cannot record"));
        if (seed == 1) {
            heal(host);
            CU_ASSERT(operator_await_health(&op, host));
        }
        operator_end(&op, host, SIM_END_POWER);
        heal(host);
        start(host, host);
        CU_ASSERT(!acknowledges(other));
        rig_close(rig);
    }
}

/* A deleted stream's directory is put back. Reading it fails once, when a new stream with its name comes to
 * that server. */
static void an_unreadable_directory_is_not_taken_for_the_new_stream(void)
{
    unsigned returns = 0, order[RIG_SERVERS_MAX] = {0};
    for (unsigned seed = 1; seed <= 8 || (returns == 0 && seed <= 40); seed++) {
        unsigned host = open_cluster(seed, 1), other = (host + 1) % 3;
        stop(host, host);
        CU_ASSERT_EQUAL(disk_rename(operator_disk(&op, host), RIG_STREAM_DIR, "/data/old"), 0);
        start(host, host);
        CU_ASSERT(rig_await(rig, other, "$JS.API.STREAM.DELETE.S", "", "\"success\":true"));
        rig_run(rig, 15 * RIG_SECOND);
        sim_disk_mkdirs(sim_server_disk(rig->servers[host]), OPERATOR_DIR "/A/streams");
        CU_ASSERT_EQUAL(disk_rename(operator_disk(&op, host), "/data/old", RIG_STREAM_DIR), 0);
        fail_calls(host, SIM_OP(SIM_OPEN), RIG_STREAM_DIR "/meta.inf", 1);
        CU_ASSERT(rig_await(rig, other, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\",\"subjects\":[\"s.x\"]}",
                            "\"state\"") &&
                  rig_expect(rig, other, "s.x", "first", "\"seq\":1}"));
        returns += rig_replicas(rig, other, order) == 1 && order[0] == host;
        rig_close(rig);
    }
    CU_ASSERT(returns > 0);
}

static void health_and_the_api_say_why_a_stream_waits(void)
{
    static const char *const why = "it waits until its meta.inf can be read";
    unsigned host = open_cluster(1, 1), other = (host + 1) % 3;
    stop(host, host);
    CU_ASSERT_FATAL(operator_start(&op, host, NULL));
    fail_calls(host, SIM_OP(SIM_OPEN), RIG_STREAM_DIR "/meta.inf", UINT64_MAX);
    CU_ASSERT(rig_await_monitor(rig, host, "HEALTHZ", why));
    CU_ASSERT(rig_await(rig, other, "$JS.API.STREAM.INFO.S", "",
                        text_of("10118,\"description\":\"stream is offline: %s", why)));
    heal(host);
    CU_ASSERT(rig_await(rig, other, "s.x", "next", "\"seq\":2") && operator_await_health(&op, host));
    rig_close(rig);
}

/* A reload frees the settings that have the words. */
static void a_confirmed_loss_outlasts_a_reload(void)
{
    rig_open(rig, 1, 3, "confirm_change: \"empty-volume=any\"");
    for (unsigned i = 0; i < 6; i++) {
        rig_run(rig, RIG_SECOND);
        CU_ASSERT(rig_reload(rig, i % 3));
    }
    CU_ASSERT(rig_await(rig, 0, "$JS.API.STREAM.CREATE.S",
                        "{\"name\":\"S\",\"subjects\":[\"s.x\"],\"num_replicas\":3}", "\"state\""));
    rig_close(rig);
}

static const struct unit_test tests[] = {
    UNIT_TEST(health_and_the_api_say_why_a_stream_waits),
    UNIT_TEST(a_confirmed_loss_outlasts_a_reload),
    UNIT_TEST(a_refused_update_changes_nothing),
    UNIT_TEST(an_outdated_only_copy_is_not_served),
    UNIT_TEST(old_replicas_yield_to_a_stream_that_began_again),
    UNIT_TEST(make_single_applies_the_logs),
    UNIT_TEST(consumers_come_from_all_copies),
    UNIT_TEST(all_volumes_come_back_under_new_names),
    UNIT_TEST(a_new_cluster_says_how_many_it_awaits),
    UNIT_TEST(a_vanished_volume_acknowledges_nothing),
    UNIT_TEST(a_delete_on_another_volume_keeps_the_real_files),
    UNIT_TEST(an_empty_volume_acknowledges_nothing_for_an_only_copy),
    UNIT_TEST(replicas_on_empty_volumes_do_not_begin_again),
    UNIT_TEST(a_request_lets_a_stream_begin_again),
    UNIT_TEST(beginning_again_spares_the_other_streams),
    UNIT_TEST(a_member_that_never_had_a_copy_does_not_begin_again),
    UNIT_TEST(a_stream_that_grows_from_two_waits_for_its_third_replica),
    UNIT_TEST(a_stream_whose_directory_was_deleted_does_not_begin_again),
    UNIT_TEST(replacements_lead_after_they_have_fetched_their_copies),
    UNIT_TEST(a_blank_cluster_yields_to_a_rolling_remount),
    UNIT_TEST(a_blank_majority_yields),
    UNIT_TEST(a_clone_that_has_run_elsewhere_is_kept_out),
    UNIT_TEST(a_renamed_clone_of_a_running_member_is_kept_out),
    UNIT_TEST(a_deleted_stream_does_not_begin_again_after_an_io_error),
    UNIT_TEST(a_member_does_not_start_without_its_evidence),
    UNIT_TEST(a_mark_that_cannot_be_written_counts),
    UNIT_TEST(an_unreadable_directory_is_not_taken_for_the_new_stream),
};
UNIT_MAIN("volumes", tests)
