/* What tells a member of a cluster whose store it has and what was deleted: the files midge.owner,
 * midge.renamed, midge.deleted and cluster.id, the hellos with a cluster ID, and the messages about
 * tombstones. The server may refuse to start, but none of these removes its stream, which nobody has deleted.
 *
 * The input is a list of records (records.h). Each replaces one of the `files` during a restart, or is a
 * message on one of the `subjects`. */
#include "fuzz.h"
#include "jetstream/raft_groups/manager_private.h"
#include "jetstream/directory/owner.h"
#include "records.h"
#include "sim/sim_bytes.h"
#include "sim/sim_disk.h"

#define STEP INT64_C(200000000)
#define ROOT "/data/jetstream/"
#define CONFIG(n, other)                                                                               \
    "server_name: s" n ", listen: \"10.0.0." n ":4222\", jetstream { store_dir: \"/data\" }\n"         \
    "cluster { name: c, listen: \"10.0.0." n ":6222\", pool_size: -1, routes: [\"nats://10.0.0." other \
    ":6222\"] }\n"                                                                                     \
    "accounts { SYS { users: [{user: s, password: s}] } }, system_account: SYS\n"

static const char *const files[] = {ROOT OWNER_FILE, ROOT OWNER_OLD_NAME_FILE,
                                    ROOT ROOT_STAGING "/" ROOT_OWN_PREFIX "deleted",
                                    ROOT "SYS/_js_/_meta_/cluster.id"};
static const char *const subjects[] = {JS_HELLO_SUBJECT, "$SYS.JSC.DELETED.QUERY", "$SYS.JSC.DELETED.CONFIRM",
                                       "$SYS.JSC.DELETED.ACCOUNT_"};
enum {
    FILES = sizeof files / sizeof files[0],
    KINDS = FILES + sizeof subjects / sizeof subjects[0],
    RECORDS_MAX = 8
};

static bool restart_with(struct sim_server *s, const char *path, slice bytes)
{
    char refusal[SIM_REFUSAL_MAX];
    sim_server_end(s, SIM_END_STOP);
    fuzz_check(files_replace(sim_disk_base(sim_server_disk(s)), path, bytes) == STORE_OK);
    return sim_server_try(s, CONFIG("1", "2"), refusal);
}

static void publish(struct sim_server *s, const char *subject, slice bytes)
{
    struct sim_client *c = sim_client_new(s, false);
    sim_client_send(c, "CONNECT {\"user\":\"s\",\"pass\":\"s\"}\r\nPUB %s %zu\r\n", subject, bytes.len);
    sim_client_put(c, bytes);
    sim_client_send(c, "\r\n");
    fuzz_check(sim_client_count(c, "-ERR") == 0);
    sim_client_close(c);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct sim_server *s = sim_server_with_disk(1, 1, CONFIG("1", "2"));
    if (getenv("LOG") != NULL)
        sim_server_log(s, stderr);
    sim_server_beside(s, 1, CONFIG("2", "1"));
    struct sim_client *c = sim_client_new(s, true);
    sim_client_send(c, "SUB _A.* 1\r\n");
    fuzz_check(sim_client_ask(c, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\",\"num_replicas\":2}",
                              "\"created\"", 60, STEP) >= 0);
    fuzz_check(sim_client_ask(c, "S", "kept", "\"seq\":1", 60, STEP) >= 0);
    sim_client_close(c);
    slice in = slice_make(data, size);
    struct fuzz_record r;
    bool runs = true;
    for (int i = 0; runs && i < RECORDS_MAX && fuzz_next_record(&in, KINDS, &r); i++) {
        if (r.kind >= FILES)
            publish(s, subjects[r.kind - FILES], r.bytes);
        else
            runs = restart_with(s, files[r.kind], r.bytes);
        sim_server_run(s, 5 * STEP);
    }
    if (runs)
        sim_server_end(s, SIM_END_STOP);
    struct disk_stat block;
    fuzz_check(disk_stat(sim_disk_base(sim_server_disk(s)), ROOT "$G/streams/S/msgs/1.blk", &block) == 0 &&
               block.size > 0);
    sim_server_free(s);
    return 0;
}
