/* Detects a member that has started on an earlier snapshot of its own volume.
 *
 * A volume's *generation* is a number in a file. It grows, at most twice a second, after an unreplicated
 * stream has stored a message. A hello (cluster_id.c) lists the generations that its sender knows for all
 * members, and a member announces its own only once it is durable. A volume is *outdated* if another member
 * knows a higher generation. The server adopts that one after writing marker files for the affected streams.
 *
 * The number's upper 32 bits grow at the first change after a start, and when a stream moves to the volume.
 * Other members save only those bits on disk. So if all members are restored from snapshots that were taken
 * at different moments of one server run, no volume counts as outdated. */
#include "jetstream/raft_groups/manager_private.h"

#include "base/must.h"
#include "jetstream/directory/volume.h"
#include "store/storage_edit.h"
#include "store/storage_job.h"

#define UPPER_STEP (UINT64_C(1) << 32)

/* The sizes of the two file formats. One file has this volume's generation and its bitwise complement. The
 * other has a record per member: its ID, its volume ID and the high 32 bits of its generation. */
enum { OWN_SIZE = 16, RECORD_SIZE = 24 };

struct js_generation_write {
    struct storage_job job; /* Must be the first member, because the storage frees a detached job. */
    struct js_cluster *cluster;
    uint64_t generation;
    char path[DISK_PATH_MAX];
};

static bool generation_file_path(const struct js_cluster *c, char path[DISK_PATH_MAX])
{
    return root_path(&(struct store_root){.dir = c->options.dir}, path, ROOT_STAGING "/" GENERATION_NAME);
}

static struct storage_port *api_loop_storage_port(const struct js_cluster *c)
{
    return c->options.ports[c->api_loop->index];
}

/* ---- the other members ---- */

/* Returns the index of the server's record, or the number of records. */
static size_t find(const struct js_generations *g, raft_id server)
{
    size_t at = 0;
    while (at < g->count && g->records[at].server != server)
        at++;
    return at;
}

static uint64_t known_volume_generation(const struct js_cluster *c, raft_id server, raft_id volume)
{
    const struct js_generations *g = &c->generations;
    size_t at = find(g, server);
    if (server == c->self)
        return volume == c->options.volume ? g->own : 0;
    return at < g->count && g->records[at].volume == volume ? g->records[at].generation : 0;
}

static void save_member_generations(const struct js_cluster *c)
{
    const struct js_generations *g = &c->generations;
    uint8_t file[RAFT_PEERS_MAX * RECORD_SIZE];
    for (size_t i = 0; i < g->count; i++) {
        memcpy(file + i * RECORD_SIZE, &g->records[i].server, sizeof(raft_id));
        memcpy(file + i * RECORD_SIZE + 8, &g->records[i].volume, sizeof(raft_id));
        put_u64(file + i * RECORD_SIZE + 16, g->records[i].generation / UPPER_STEP);
    }
    int rc = js_meta_file_save(c, "generations", slice_make(file, g->count * RECORD_SIZE));
    if (rc != 0)
        log_limited(c->options.log, LOG_WRN, "JetStream could not record the members' generations: %s",
                    store_rc_text(files_rc(rc)));
}

static void record_member_generation(struct js_cluster *c, const struct raft_status *s,
                                     struct js_generation_record r)
{
    struct js_generations *g = &c->generations;
    bool lasts = r.generation / UPPER_STEP != known_volume_generation(c, r.server, r.volume) / UPPER_STEP;
    for (size_t i = g->count; i-- > 0;) {
        if (g->records[i].server == r.server || !js_group_has_member(s, g->records[i].server))
            g->records[i] = g->records[--g->count];
    }
    g->count -= g->count == RAFT_PEERS_MAX;
    g->records[g->count++] = r;
    if (lasts)
        save_member_generations(c);
}

size_t js_generations_encode(const struct js_cluster *c, const raft_id *members, size_t count, uint8_t *out)
{
    for (size_t i = 0; i < count; i++) {
        raft_id volume = js_volume_of_server(c, members[i]);
        memcpy(out + JS_GENERATIONS_SIZE(i), &volume, sizeof volume);
        put_u64(out + JS_GENERATIONS_SIZE(i) + sizeof volume, known_volume_generation(c, members[i], volume));
    }
    return JS_GENERATIONS_SIZE(count);
}

static void mark_own_volume_outdated(struct js_cluster *c, uint64_t stated)
{
    struct js_generations *g = &c->generations;
    if (!js_cluster_is_volume_outdated(c))
        log_wrn(c->options.log,
                "JetStream runs on an earlier snapshot of volume %.8s. Its streams with one replica may lack "
                "messages, and stay offline. If that is the wrong snapshot, stop the server and correct that",
                (const char *)&c->options.volume);
    g->stated = stated;
}

bool js_generations_merge_hello(struct js_cluster *c, raft_id sender, slice members, slice part)
{
    struct js_generations *g = &c->generations;
    const struct raft_status s = js_group_state(c->meta.group);
    size_t count = members.len / sizeof(raft_id);
    bool is_behind = false;
    if (part.len < JS_GENERATIONS_SIZE(count) || !js_group_has_member(&s, sender))
        return false;
    for (size_t i = 0; i < count; i++) {
        const uint8_t *at = part.ptr + JS_GENERATIONS_SIZE(i);
        const struct js_generation_record r = {raft_id_of((const char *)members.ptr + i * sizeof(raft_id)),
                                               raft_id_of((const char *)at), get_u64(at + sizeof(raft_id))};
        if (r.volume == 0 || r.volume != js_volume_of_server(c, r.server))
            continue;
        uint64_t known = known_volume_generation(c, r.server, r.volume);
        is_behind |= r.generation < known;
        if (r.generation > known && r.server != c->self)
            record_member_generation(c, &s, r);
        else if (r.generation > known && r.generation > g->stated)
            mark_own_volume_outdated(c, r.generation);
    }
    if (!is_behind || c->api_loop->now < g->reply_at)
        return false;
    g->reply_at = c->api_loop->now + RAFT_BEAT / 2;
    return true;
}

/* ---- this volume ---- */

bool js_cluster_is_volume_outdated(const struct js_cluster *c)
{
    return c->generations.stated > c->generations.own && c->generations.stated > c->generations.accepted;
}

void js_cluster_accept_volume_rollback(struct js_cluster *c)
{
    c->generations.accepted = c->generations.stated;
}

static void on_written(struct storage_job *job, int rc)
{
    struct js_generation_write *w = (struct js_generation_write *)job;
    struct js_cluster *c = w->cluster;
    struct js_generations *g = &c->generations;
    g->write = NULL;
    if (rc == 0) {
        g->own = w->generation;
        js_identity_send_hello(c);
    } else { /* The storage has logged the failure, and the next tick tries again. */
        g->is_lasting = true;
        atomic_store(&g->has_changed, true);
    }
    storage_edits_free(&job->edits);
    free(w);
}

static bool write_own_generation(struct js_cluster *c, uint64_t generation)
{
    uint8_t file[OWN_SIZE];
    struct js_generation_write *w = must_calloc(1, sizeof *w);
    if (!generation_file_path(c, w->path)) {
        free(w);
        return false;
    }
    put_u64(file, generation);
    put_u64(file + 8, ~generation);
    w->job = (struct storage_job){.dir = w->path, .sync = true, .done = on_written};
    storage_edits_add(&w->job.edits, JOURNAL_PUT, w->path, NULL, 0, slice_make(file, sizeof file));
    if (w->job.edits.error != 0) {
        storage_edits_free(&w->job.edits);
        free(w);
        return false;
    }
    w->cluster = c;
    w->generation = generation;
    c->generations.write = w;
    storage_submit(api_loop_storage_port(c), &w->job);
    return true;
}

void js_generations_tick(struct js_cluster *c)
{
    struct js_generations *g = &c->generations;
    const struct js_meta_upper *upper = c->options.meta;
    if (c->meta.group == NULL || c->options.volume == 0 || upper == NULL || upper->review_outdated == NULL)
        return;
    if (js_cluster_is_volume_outdated(c))
        upper->review_outdated(c->options.meta_ctx);
    /* Raising the generation before comparing it with the other members' records could hide a rollback. */
    if (js_cluster_is_volume_outdated(c) || !upper->has_compared(c->options.meta_ctx) || g->write != NULL)
        return;
    if (g->accepted > g->own) {
        (void)write_own_generation(c, g->accepted); /* On failure the next tick retries. */
    } else if (c->api_loop->now >= g->grows_at && atomic_exchange(&g->has_changed, false)) {
        bool is_lasting = g->is_lasting;
        g->is_lasting = false;
        g->grows_at = c->api_loop->now + NS_PER_SECOND / 2;
        if (!write_own_generation(c, is_lasting ? (g->own / UPPER_STEP + 1) * UPPER_STEP : g->own + 1)) {
            g->is_lasting = true;
            atomic_store(&g->has_changed, true);
        }
    }
}

bool js_cluster_test_and_set_dirty(struct js_cluster *c)
{
    atomic_bool *has_changed = &c->generations.has_changed;
    return !atomic_load_explicit(has_changed, memory_order_relaxed) && !atomic_exchange(has_changed, true);
}

void js_cluster_raise_volume_generation(struct js_cluster *c, bool is_lasting)
{
    c->generations.is_lasting |= is_lasting;
    if (is_lasting)
        atomic_store(&c->generations.has_changed, true);
    js_generations_tick(c);
}

/* ---- lifecycle ---- */

/* A damaged file counts as generation 0. The other members then know a higher one, so the volume counts as
 * outdated, and its unreplicated streams stay offline until an operator acts. */
int js_generations_open(struct js_cluster *c)
{
    struct js_generations *g = &c->generations;
    struct disk *disk = c->options.env->disk;
    char path[DISK_PATH_MAX];
    SCOPED_BUF own = {0};
    SCOPED_BUF records = {0};
    enum store_rc rc =
        generation_file_path(c, path) ? files_read(disk, path, OWN_SIZE, &own) : STORE_NOT_FOUND;
    if (rc == STORE_OK && own.len == OWN_SIZE && get_u64(own.ptr) == ~get_u64(own.ptr + 8))
        g->own = get_u64(own.ptr);
    if (!files_trouble(rc) && js_meta_file_path(c, "generations", path))
        rc = files_read(disk, path, (size_t)RAFT_PEERS_MAX * RECORD_SIZE, &records);
    for (; rc == STORE_OK && g->count < records.len / RECORD_SIZE; g->count++) {
        const uint8_t *at = records.ptr + g->count * RECORD_SIZE;
        g->records[g->count] = (struct js_generation_record){
            raft_id_of((const char *)at), raft_id_of((const char *)at + 8), get_u64(at + 16) * UPPER_STEP};
    }
    g->is_lasting = true;
    return files_trouble(rc) ? files_errno(rc) : 0;
}

void js_generations_close(struct js_cluster *c)
{
    if (c->generations.write != NULL)
        storage_detach(api_loop_storage_port(c), &c->generations.write->job);
    c->generations.write = NULL;
}
