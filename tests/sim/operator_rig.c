#include "sim/operator_rig.h"

#include "jetstream/assignments/apply_logs.h"
#include "sim/sim_disk.h"
#include "sim/volume_snapshot.h"
#include "store/dir_lock.h"
#include "store/storage.h"

enum { CONFIG_MAX = 1024 };

static const char *config_text(const struct operator_config *c, unsigned server, char text[CONFIG_MAX])
{
    char account[96] = "}\nauthorization { users: [{user: a, password: a}]";
    if (strcmp(c->account, "$G") != 0)
        snprintf(account, sizeof account, ", %s { jetstream: enabled, users: [{user: a, password: a}] }",
                 c->account);
    int at = snprintf(text, CONFIG_MAX,
                      "server_name: %s\nlisten: \"10.0.0.%u:4222\"\nno_auth_user: a\nsystem_account: %s\n"
                      "accounts { %s { users: [{user: s, password: s}] } %s }\n"
                      "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: "
                      "1G\n%s%s\n%s%s\nconfirm_change: \"%s\" }\n",
                      c->name, server + 1, c->system_account, c->system_account, account,
                      c->domain != NULL ? "domain: " : "", c->domain != NULL ? c->domain : "",
                      c->key != NULL ? "key: " : "", c->key != NULL ? c->key : "", c->confirm_change);
    if (c->cluster != NULL)
        snprintf(text + at, CONFIG_MAX - (size_t)at,
                 "cluster { name: %s, ping_interval: \"2s\", listen: \"10.0.0.%u:6222\", routes: ["
                 "%s\"nats://10.0.0.2:6222\", \"nats://10.0.0.3:6222\"] }\n",
                 c->cluster, server + 1, c->without_first ? "" : "\"nats://10.0.0.1:6222\", ");
    return text;
}

void operator_open(struct operator_rig *o, uint64_t seed, FILE *log)
{
    *o = (struct operator_rig){.rig.count = OPERATOR_SERVERS};
    for (unsigned i = 0; i < OPERATOR_SERVERS; i++) {
        char idle[64];
        snprintf(idle, sizeof idle, "listen: \"10.0.0.%u:4222\"\n", i + 1);
        o->rig.servers[i] = i == 0 ? sim_server_with_disk(seed, 1, idle)
                                   : sim_server_beside(o->rig.servers[0], 1 + i % 2, idle);
        o->configs[i] = (struct operator_config){.cluster = "c", .system_account = "SYS", .account = "A"};
        snprintf(o->configs[i].name, sizeof o->configs[i].name, "s%u", i + 1);
        sim_server_end(o->rig.servers[i], SIM_END_STOP);
    }
    sim_server_log(o->rig.servers[0], log);
}

bool operator_start(struct operator_rig *o, unsigned server, const struct operator_config *c)
{
    char text[CONFIG_MAX];
    o->rig.clients[server][0] = o->rig.clients[server][1] = NULL;
    return sim_server_try(o->rig.servers[server],
                          config_text(c != NULL ? c : &o->configs[server], server, text), o->refusal);
}

bool operator_start_as_advised(struct operator_rig *o, unsigned server, bool last)
{
    if (operator_start(o, server, NULL))
        return true;
    const char *advice = strstr(o->refusal, "confirm_change"), *next;
    while (last && advice != NULL && (next = strstr(advice + 1, "confirm_change")) != NULL)
        advice = next;
    return advice != NULL &&
           sscanf(advice, "confirm_change: \"%95[^\"]", o->configs[server].confirm_change) == 1 &&
           operator_start(o, server, NULL);
}

/* After a crash the machine runs a server without JetStream for a moment, which resets the old connections.
 */
void operator_end(struct operator_rig *o, unsigned server, enum sim_end how)
{
    char idle[64];
    if (how == SIM_END_STOP) {
        rig_stop(&o->rig, server);
        return;
    }
    snprintf(idle, sizeof idle, "listen: \"10.0.0.%u:4222\"\n", server + 1);
    sim_server_end(o->rig.servers[server], how);
    sim_server_again(o->rig.servers[server], idle);
    sim_server_end(o->rig.servers[server], SIM_END_STOP);
}

static bool await_health(struct operator_rig *o, unsigned server, const char *wanted)
{
    char body[64];
    snprintf(body, sizeof body, "{\"server_name\":\"%s\",\"exact_match\":true}", o->configs[server].name);
    return rig_await_system(&o->rig, server, "$SYS.REQ.SERVER.PING.HEALTHZ", body, wanted);
}

bool operator_await_health(struct operator_rig *o, unsigned server)
{
    return await_health(o, server, "\"status\":\"ok\"");
}

bool operator_await_kept_out(struct operator_rig *o, unsigned server)
{
    return await_health(o, server, "the store belongs to another cluster");
}

struct disk *operator_disk(struct operator_rig *o, unsigned server)
{
    return sim_disk_base(sim_server_disk(o->rig.servers[server]));
}

bool operator_is_refused(struct operator_rig *o, unsigned server, const struct operator_config *c)
{
    struct sim_disk *disk = sim_server_disk(o->rig.servers[server]);
    (void)disk_unlink(sim_disk_base(disk), OPERATOR_DIR "/" DIR_LOCK_FILE); /* A crash leaves it. */
    uint64_t before = sim_disk_digest(disk);
    return !operator_start(o, server, c) && sim_disk_digest(disk) == before;
}

/* ---- another installation ---- */

void operator_swap_volume(struct operator_rig *o, unsigned server)
{
    if (o->spares[server] == NULL) {
        o->spares[server] = sim_server_beside(o->rig.servers[0], 1, "port: 4222\n");
        sim_server_end(o->spares[server], SIM_END_STOP);
    }
    sim_server_swap_disks(o->rig.servers[server], o->spares[server]);
}

static bool make_foreign_stream(struct cluster_rig *rig, const char *name, const char *prefix, int replicas)
{
    char subject[64], body[160];
    snprintf(subject, sizeof subject, "$JS.API.STREAM.CREATE.%s", name);
    snprintf(body, sizeof body, "{\"name\":\"%s\",\"subjects\":[\"%s.*\"],\"num_replicas\":%d}", name, prefix,
             replicas);
    bool ok = rig_await(rig, 0, subject, body, "\"state\"");
    snprintf(subject, sizeof subject, "$JS.API.CONSUMER.CREATE.%s.c", name);
    snprintf(body, sizeof body, "{\"stream_name\":\"%s\",\"config\":{\"durable_name\":\"c\"}}", name);
    ok = ok && rig_await(rig, 0, subject, body, "\"created\"");
    snprintf(subject, sizeof subject, "%s.foreign", prefix);
    return ok && rig_await(rig, 0, subject, OPERATOR_FOREIGN, "\"seq\":");
}

bool operator_make_foreign_volumes(struct operator_rig *o, unsigned term)
{
    bool ok = true;
    for (unsigned i = 0; i < OPERATOR_SERVERS; i++) {
        o->spares[i] = NULL;
        operator_swap_volume(o, i);
        ok = ok && operator_start(o, i, NULL);
    }
    ok = ok && make_foreign_stream(&o->rig, "THREE", "THREE", 3) &&
         make_foreign_stream(&o->rig, "ONE", "ONE", 1) && make_foreign_stream(&o->rig, "S", "s", 3);
    rig_run(&o->rig, 3 * RIG_SECOND);
    for (unsigned i = 0; ok && i < term; i++)
        ok = rig_await_system(&o->rig, 0, "$JS.API.META.LEADER.STEPDOWN", "", "\"success\":true");
    for (unsigned i = 0; ok && i < OPERATOR_SERVERS; i++) {
        operator_end(o, i, SIM_END_STOP);
        operator_swap_volume(o, i);
    }
    return ok;
}

/* ---- changes ---- */

static void fill_random(void *sched, void *buf, size_t len)
{
    for (size_t i = 0; i < len; i++)
        ((uint8_t *)buf)[i] = (uint8_t)sched_rand(sched);
}

static bool change_once(struct operator_rig *o, unsigned server, operator_change_fn *fn, const void *arg)
{
    struct sched *sched = sim_server_sched(o->rig.servers[server]);
    const char *key = o->configs[server].key;
    struct store_root root = {.disk = operator_disk(o, server),
                              .dir = OPERATOR_DIR,
                              .keys.key = key != NULL ? slice_str(key) : SLICE_EMPTY,
                              .random = fill_random,
                              .random_ctx = sched};
    struct store_change c = {.root = &root, .now = SIM_EPOCH_NS + sched_now(sched)};
    bool ok =
        owner_survey(&root, SLICE_EMPTY, &c.found, c.err) &&
        storage_open(&(struct storage_options){.disk = root.disk, .dir = root.dir}, &root.storage) == 0 &&
        fn(&c, arg);
    if (root.storage != NULL)
        ok = storage_close(root.storage) == 0 && ok;
    owner_survey_free(&c.found);
    snprintf(o->refusal, sizeof o->refusal, "%s", c.err);
    return ok;
}

bool operator_change(struct operator_rig *o, unsigned server, operator_change_fn *fn, const void *arg,
                     uint64_t cut)
{
    struct sim_disk *disk = sim_server_disk(o->rig.servers[server]);
    sim_disk_cut_at(disk, cut);
    bool ok = change_once(o, server, fn, arg);
    sim_disk_cut_at(disk, 0);
    if (!sim_disk_is_off(disk))
        return ok;
    sim_disk_start(disk);
    return change_once(o, server, fn, arg);
}

bool operator_rename(struct store_change *c, const void *arg)
{
    return change_names(c, &(struct store_names){.server = arg});
}

bool operator_system_account(struct store_change *c, const void *arg)
{
    return change_system_account(c, slice_str(arg));
}

bool operator_move_to_b(struct store_change *c, const void *arg)
{
    (void)arg;
    return change_account(c, SLICE_LIT("A"), SLICE_LIT("B"), SLICE_EMPTY);
}

static void print_warning(void *ctx, const char *line)
{
    (void)ctx;
    puts(line);
}

bool operator_make_single(struct store_change *c, const void *arg)
{
    (void)arg;
    return apply_logs(c, print_warning, NULL) && change_to_single(c);
}

bool operator_restore_all(struct store_change *c, const void *arg)
{
    struct set_aside_list list;
    bool ok = set_aside_list(c->root, &list) == STORE_OK;
    (void)arg;
    for (size_t i = 0; ok && i < list.count; i++)
        ok = list.items[i].stream.len > 0 ? change_restore(c, &list.items[i])
                                          : set_aside_discard(c->root, &list.items[i]) == STORE_OK;
    set_aside_list_free(&list);
    return ok;
}

/* ---- looking at a disk ---- */

size_t operator_items(struct operator_rig *o, unsigned server)
{
    struct set_aside_list list;
    const struct store_root root = {.disk = operator_disk(o, server), .dir = OPERATOR_DIR};
    size_t count = set_aside_list(&root, &list) == STORE_OK ? list.count : 0;
    set_aside_list_free(&list);
    return count;
}

bool operator_disk_has(struct operator_rig *o, unsigned server, const char *dir, const char *text)
{
    return volume_has(o->rig.servers[server], dir, text);
}
