/* Records which volume (directory/volume.h) each member of the meta group runs on.
 *
 * A hello (cluster_id.c) ends with its sender's volume, whether the sender has compared its streams with the
 * current assignments, and the volume that it has recorded for each member. A record changes only after that
 * comparison. A hello precedes each entry of the leader, so a server learns that it last ran on another
 * volume before it applies what clients have requested of the server on that volume. */
#include "jetstream/raft_groups/manager_private.h"

#include "jetstream/directory/root.h"

/* Returns the index of the server's record, or the number of records. */
static size_t find(const struct js_volumes *v, raft_id server)
{
    size_t at = 0;
    while (at < v->count && v->records[at].server != server)
        at++;
    return at;
}

static void call_knows_volume_callback(const struct js_cluster *c, raft_id volume)
{
    if (c->options.knows_volume != NULL)
        c->options.knows_volume(c->options.knows_volume_ctx, slice_make(&volume, sizeof volume), false);
}

/* The file is an array of records, whose fields are text. A damaged record only makes the server that it
 * describes more careful, and is then replaced. */
int js_volumes_open(struct js_cluster *c)
{
    struct js_volumes *v = &c->volumes;
    char path[DISK_PATH_MAX];
    SCOPED_BUF file = {0};
    enum store_rc rc = js_meta_file_path(c, "volumes", path)
                           ? files_read(c->options.env->disk, path, sizeof v->records, &file)
                           : STORE_NOT_FOUND;
    if (rc == STORE_OK && file.len > 0) {
        memcpy(v->records, file.ptr, file.len);
        v->count = file.len / sizeof v->records[0];
    }
    for (size_t i = 0; i < v->count; i++)
        call_knows_volume_callback(c, v->records[i].volume);
    return files_trouble(rc) ? files_errno(rc) : 0;
}

static void record(struct js_cluster *c, const struct raft_status *s, struct js_volume_record r)
{
    struct js_volumes *v = &c->volumes;
    for (size_t i = v->count; i-- > 0;) {
        if (v->records[i].server == r.server || !js_group_has_member(s, v->records[i].server))
            v->records[i] = v->records[--v->count];
    }
    v->count -= v->count == RAFT_PEERS_MAX;
    v->records[v->count++] = r;
    call_knows_volume_callback(c, r.volume);
    int rc = js_meta_file_save(c, "volumes", slice_make(v->records, v->count * sizeof r));
    if (rc != 0)
        log_limited(c->options.log, LOG_WRN, "JetStream could not record the members' volumes: %s",
                    store_rc_text(files_rc(rc)));
}

bool js_has_compared_streams(const struct js_cluster *c)
{
    const struct js_meta_upper *upper = c->options.meta;
    return upper == NULL || upper->has_compared == NULL || upper->has_compared(c->options.meta_ctx);
}

raft_id js_volume_of_server(const struct js_cluster *c, raft_id server)
{
    size_t at = find(&c->volumes, server);
    return server == c->self ? c->options.volume : at < c->volumes.count ? c->volumes.records[at].volume : 0;
}

size_t js_volumes_write(const struct js_cluster *c, const raft_id *members, size_t count, uint8_t *out)
{
    const struct js_volumes *v = &c->volumes;
    memcpy(out, &c->options.volume, sizeof(raft_id));
    out[sizeof(raft_id)] = js_has_compared_streams(c);
    for (size_t i = 0; i < count; i++) {
        size_t at = find(v, members[i]);
        raft_id volume = at < v->count ? v->records[at].volume : 0;
        memcpy(out + JS_VOLUMES_SIZE(i), &volume, sizeof volume);
    }
    return JS_VOLUMES_SIZE(count);
}

static void note_replaced(struct js_cluster *c, raft_id recorded)
{
    if (!c->volumes.replaced)
        log_wrn(c->options.log,
                "JetStream runs on volume %.8s, but the cluster last saw this server on volume %.8s. Its "
                "streams with one replica are on that one. If the wrong volume or none is mounted, stop the "
                "server and "
                "correct that",
                (const char *)&c->options.volume, (const char *)&recorded);
    c->volumes.replaced = true;
}

bool js_volumes_sender_differs(const struct js_cluster *c, raft_id sender, slice part)
{
    raft_id volume = part.len < JS_VOLUMES_SIZE(0) ? 0 : raft_id_of((const char *)part.ptr);
    size_t at = find(&c->volumes, sender);
    return volume != 0 && at < c->volumes.count && c->volumes.records[at].volume != volume;
}

bool js_volumes_own_differs(const struct js_cluster *c, slice part, size_t own_place)
{
    if (c->options.volume == 0 || own_place == SIZE_MAX || part.len < JS_VOLUMES_SIZE(own_place + 1))
        return false;
    raft_id recorded = raft_id_of((const char *)part.ptr + JS_VOLUMES_SIZE(own_place));
    return recorded != 0 && recorded != c->options.volume;
}

bool js_volumes_read(struct js_cluster *c, raft_id sender, slice part, size_t own_place)
{
    struct js_volumes *v = &c->volumes;
    const struct raft_status s = js_group_state(c->meta.group);
    raft_id own = c->options.volume,
            volume = part.len < JS_VOLUMES_SIZE(0) ? 0 : raft_id_of((const char *)part.ptr);
    size_t at = find(v, sender);
    if (volume != 0 && js_group_has_member(&s, sender) &&
        (at == v->count || (part.ptr[sizeof(raft_id)] != 0 && v->records[at].volume != volume)))
        record(c, &s, (struct js_volume_record){sender, volume});
    v->is_clone |= own != 0 && volume == own && sender != c->self && !js_group_has_member(&s, c->self);
    if (own == 0 || own_place == SIZE_MAX || part.len < JS_VOLUMES_SIZE(own_place + 1))
        return false;
    raft_id recorded = raft_id_of((const char *)part.ptr + JS_VOLUMES_SIZE(own_place));
    if (recorded != 0 && recorded != own && !js_has_compared_streams(c))
        note_replaced(c, recorded);
    if (recorded == own || (recorded != 0 && !js_has_compared_streams(c)) || c->api_loop->now < v->state_at)
        return false;
    v->state_at = c->api_loop->now + RAFT_BEAT;
    return true;
}

bool js_cluster_had_other_volume(const struct js_cluster *c)
{
    return c->volumes.replaced;
}
