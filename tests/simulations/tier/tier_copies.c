/* Other holders of the stream in the tier's simulation: copies, restored snapshots and rehearsals. They use
 * every operation that deletes. The model of the original shows whether it has lost anything. */
#include "sim/sim_disk.h"
#include "store/files.h"
#include "tier/claim.h"
#include "tier/stored.h"
#include "tier_sim_private.h"

#define TIERED "\"midge.tier.local_bytes\":\"0\",\"midge.tier.upload_interval\":\"300ms\""
#define HEAD   "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"allow_rollup_hdrs\":true,"

/* ---- disks ---- */

/* A directory is stored as a path that ends in a slash. */
static void read_tree(struct disk *disk, const char *dir, struct byte_buf *out)
{
    char path[DISK_PATH_MAX];
    struct files_list l;
    if (files_list_dir(disk, dir, &l) != STORE_OK)
        abort();
    buf_counted(out, slice_str(text("%s/", dir)));
    for (size_t i = 0; i < l.count && files_path(path, dir, l.names[i]); i++) {
        struct byte_buf bytes = {0};
        if (l.is_dir[i]) {
            read_tree(disk, path, out);
            continue;
        }
        if (files_read(disk, path, UINT32_MAX, &bytes) != STORE_OK)
            abort();
        buf_counted(out, slice_str(path));
        buf_counted(out, buf_view(&bytes));
        buf_free(&bytes);
    }
    files_free_list(&l);
}

void take_snapshots(struct tier_run *r)
{
    heal_servers(r);
    if (sim_bucket_count(r->bucket, ".ckpt") ==
        0) /* A copy might have no manifest, and begin one of its own. */
        return;
    trace(r, "snapshots are taken");
    for (unsigned i = 0; i < r->rig.count; i++) {
        buf_free(&r->snapshots[i]);
        read_tree(sim_disk_base(sim_server_disk(r->rig.servers[i])), "/data", &r->snapshots[i]);
    }
}

static void write_tree(struct sim_server *s, slice snapshot)
{
    char path[DISK_PATH_MAX];
    struct disk *disk = sim_disk_base(sim_server_disk(s));
    sim_server_wipe(s);
    enum store_rc rc = files_remove_tree(disk, "/data/jetstream-tier");
    for (struct byte_reader in = byte_reader_of(snapshot); rc == STORE_OK && reader_left(&in) > 0;) {
        slice name = take_counted(&in);
        bool is_dir = name.len > 0 && name.ptr[name.len - 1] == '/';
        snprintf(path, sizeof path, "%.*s", (int)(name.len - is_dir), (const char *)name.ptr);
        rc = is_dir ? files_make_dirs(disk, path, true) : files_write_plain(disk, path, take_counted(&in));
    }
    if (rc != STORE_OK || files_sync_tree(disk, "/data") != STORE_OK)
        abort();
}

/* ---- the bucket ---- */

/* Returns the key of the newest checkpoint, or NULL after a violation. The caller frees *c. */
static const char *read_newest(struct tier_run *r, struct checkpoint *c)
{
    const struct sim_object *newest = sim_bucket_newest_checkpoint(r->bucket);
    bool ok = newest != NULL &&
              checkpoint_decode(&(struct store_keys){.key = SLICE_LIT(KEY)}, buf_view(&newest->bytes), c) ==
                  STORE_OK &&
              slice_eq_str(c->stream, "S");
    if (!ok)
        violation(r, "9: the checkpoint does not describe the stream");
    return ok ? newest->key : NULL;
}

const char *recovery_metadata(struct tier_run *r)
{
    struct checkpoint c = {0};
    const char *key = read_newest(r, &c);
    unsigned last = (unsigned)c.manifest.uploaded;
    checkpoint_free(&c);
    return key != NULL ? text(",\"midge.tier.recover\":\"%s/%016x\"", key + strlen("A/S/"), last) : "";
}

void lose_newest_segment(struct tier_run *r)
{
    char key[BUCKET_KEY_MAX];
    struct checkpoint c = {0};
    if (read_newest(r, &c) != NULL && c.manifest.count > 0) {
        tier_key(c.manifest.prefix, c.manifest.segments[c.manifest.count - 1]->object, key);
        trace(r, "the bucket loses %s", key);
        sim_bucket_lose(r->bucket, key);
    }
    checkpoint_free(&c);
}

/* ---- removals ---- */

static void send_to(struct tier_run *r, struct sim_client *c, const char *subject, const char *body)
{
    trace(r, "to the copy: %s %s", subject, body);
    sim_client_send(c, "PONG\r\nPUB %s _A.1 %zu\r\n%s\r\n", subject, strlen(body), body);
    pass_time(r, RIG_MS << (4 + draw(r, 8)));
}

static void remove_anything(struct tier_run *r, struct sim_client *c)
{
    static const char *const requests[][2] = {
        {API "STREAM.PURGE.S", ""},
        {API "STREAM.PURGE.S", "{\"filter\":\"s.a.*\"}"},
        {API "STREAM.UPDATE.S", HEAD "\"max_msgs\":2,\"metadata\":{" TIERED "}}"},
        {API "STREAM.UPDATE.S", HEAD "\"max_age\":1000000000,\"metadata\":{" TIERED "}}"},
        {API "STREAM.UPDATE.S", HEAD "\"metadata\":{" TIERED ",\"midge.tier.reclaim\":\"999999999999\"}}"},
        {API "STREAM.UPDATE.S", HEAD "\"metadata\":{\"midge.pin\":\"false\"}}"},
        {API "STREAM.DELETE.S", ""},
        {"s.a.0", "from the copy"},
    };
    enum { COUNT = sizeof requests / sizeof requests[0] };
    for (unsigned n = 1 + draw(r, 4); n > 0; n--) {
        unsigned kind = draw(r, COUNT + 2);
        if (kind < COUNT)
            send_to(r, c, requests[kind][0], requests[kind][1]);
        else if (kind == COUNT)
            send_to(r, c, API "STREAM.MSG.DELETE.S", text("{\"seq\":%u}", 1 + draw(r, r->last)));
        else
            sim_client_send(c, "HPUB s.a.0 30 30\r\nNATS/1.0\r\nNats-Rollup: all\r\n\r\n\r\n");
    }
    pass_time(r, (4 + r->grace) * RIG_SECOND);
}

/* ---- the holders ---- */

/* Only after this time would a server that has just started delete anything. Minutes of a cluster are
 * expensive.
 */
static void outlast_objections(struct tier_run *r)
{
    if (r->rig.count == 1)
        pass_time(r, CLAIM_OBJECTION_NS + (4 + r->grace) * RIG_SECOND);
}

/* With the original's name, nothing but the bucket tells the twin from it. */
static struct sim_client *start_twin(struct tier_run *r, const char *name, slice snapshot)
{
    char config[1024];
    snprintf(config, sizeof config,
             "server_name: %s\nlisten: \"10.0.0.%u:4222\"\nno_auth_user: a\nsystem_account: SYS\n"
             "accounts { SYS {}, A { jetstream: on, users: [{user: a, password: a}] } }\n"
             "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G, %s }\n",
             name, r->rig.count + 1, r->jetstream);
    if (r->twin == NULL) {
        r->twin = sim_server_beside(r->rig.servers[0], 1, config);
        sim_server_end(r->twin, SIM_END_STOP);
    }
    write_tree(r->twin, snapshot);
    r->bucket->reader = sim_server_host(r->twin);
    sim_server_again(r->twin, config);
    pass_time(r, RIG_SECOND);
    return sim_client_new(r->twin, true);
}

/* The operator ends a rehearsal that may write by deleting its stream, or by a take-over of the original. */
static void end_rehearsal(struct tier_run *r, struct sim_client *c)
{
    if (draw(r, 2) == 0) {
        send_to(r, c, API "STREAM.DELETE.S", "");
        pass_time(r, (8 + r->grace) * RIG_SECOND);
        return;
    }
    (void)ask(r, API "STREAM.INFO.S", "", "", "\"recoveries\":");
    unsigned own = number_after(r->reply, "\"recoveries\":");
    configure(r, "UPDATE", text(",\"midge.tier.take_over\":\"%u\"", own + 1));
    (void)ask(r, API "STREAM.INFO.S", "", "", text("\"recoveries\":%u|\"recoveries\":%u", own + 1, own + 2));
    remove_anything(r, c);
    if (number_after(r->reply, "\"recoveries\":") == own + 2) /* as `midge tier prune` would */
        sim_bucket_lose(r->bucket, text("/%08x000", own + 1));
}

void run_twin(struct tier_run *r)
{
    enum { READER, REHEARSAL, COPY, OUTDATED };
    unsigned kind = draw(r, r->rig.count == 1 && r->snapshots[0].len > 0 ? 4 : 2);
    trace(r, "a twin of kind %u starts", kind);
    if (kind != COPY)
        advance_checkpoint(r);
    else if (draw(r, 2) == 0)
        take_snapshots(r);
    heal_servers(r);
    struct sim_client *c = start_twin(r, kind == OUTDATED ? "s1" : "twin",
                                      kind >= COPY ? buf_view(&r->snapshots[0]) : SLICE_EMPTY);
    r->bucket->reader = kind == REHEARSAL ? NULL : r->bucket->reader;
    if (kind < COPY) {
        send_to(r, c, API "STREAM.CREATE.S",
                text(HEAD "\"metadata\":{" TIERED "%s%s}}", recovery_metadata(r),
                     kind == READER ? ",\"midge.tier.read_only\":\"true\"" : ""));
        pass_time(r, RIG_SECOND);
    }
    remove_anything(r, c);
    if (kind == REHEARSAL)
        end_rehearsal(r, c);
    sim_client_close(c);
    if (kind >= COPY)
        outlast_objections(r);
    sim_server_end(r->twin, SIM_END_STOP);
    check_replay(r, ">", 1);
}

void run_copy_of_deleted(struct tier_run *r)
{
    buf_free(&r->snapshots[0]);
    read_tree(sim_disk_base(sim_server_disk(r->rig.servers[0])), "/data", &r->snapshots[0]);
    end_all(r, EVENT_STOP);
    sim_client_close(start_twin(r, "twin", buf_view(&r->snapshots[0])));
    outlast_objections(r);
    sim_server_end(r->twin, SIM_END_STOP);
    heal_servers(r);
}

void run_restored(struct tier_run *r)
{
    trace(r, "the snapshots are restored");
    for (unsigned i = 0; i < r->rig.count; i++)
        write_tree(r->rig.servers[i], buf_view(&r->snapshots[i]));
    heal_servers(r);
    pass_time(r, 8 * RIG_SECOND);
    struct sim_client *c = rig_client(&r->rig, 0, false);
    remove_anything(r, c);
    sim_client_close(c);
    outlast_objections(r);
    end_all(r, EVENT_POWER_CUT);
}
