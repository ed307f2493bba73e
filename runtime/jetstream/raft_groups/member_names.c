/* Remembers the names of the other JetStream servers across restarts, so that an offline one can be named.
 *
 * The file has a line for each name, the oldest first. A peer ID is the hash of a name, so a damaged line
 * names no member. Nothing else depends on the file. */
#include "jetstream/raft_groups/manager_private.h"

#include "jetstream/directory/root.h"

/* Returns the line that begins at `at`, without its end. */
static slice line_at(const struct js_member_names *n, size_t at)
{
    const uint8_t *end = memchr(n->text + at, '\n', n->len - at);
    return slice_make(n->text + at, end != NULL ? (size_t)(end - n->text) - at : n->len - at);
}

slice js_cluster_former_name(const struct js_cluster *c, raft_id id)
{
    for (size_t at = 0; at < c->names.len;) {
        slice name = line_at(&c->names, at);
        if (js_peer_id(name) == id)
            return name;
        at += name.len + 1;
    }
    return SLICE_EMPTY;
}

/* Drops the oldest names if the new one needs their room. */
static void append(struct js_member_names *n, slice name)
{
    size_t dropped = 0;
    while (n->len - dropped + name.len + 1 > sizeof n->text)
        dropped += line_at(n, dropped).len + 1;
    memmove(n->text, n->text + dropped, n->len - dropped);
    n->len -= dropped;
    memcpy(n->text + n->len, name.ptr, name.len);
    n->len += name.len;
    n->text[n->len++] = '\n';
}

void js_member_names_add(struct js_cluster *c, const struct js_peer *p)
{
    if (!c->names.is_open || !p->jetstream || p->name.len == 0 || p->name.len > JS_NAME_MAX ||
        js_cluster_former_name(c, p->id).len > 0)
        return;
    append(&c->names, p->name);
    int rc = js_meta_file_save(c, "names", slice_make(c->names.text, c->names.len));
    if (rc != 0)
        log_limited(c->options.log, LOG_WRN, "JetStream could not record the members' names: %s",
                    store_rc_text(files_rc(rc)));
}

void js_member_names_open(struct js_cluster *c)
{
    struct js_member_names *n = &c->names;
    const struct js_peers *peers = js_cluster_peers(c);
    char path[DISK_PATH_MAX];
    SCOPED_BUF file = {0};
    n->len = 0;
    if (js_meta_file_path(c, "names", path) &&
        files_read(c->options.env->disk, path, sizeof n->text, &file) == STORE_OK && file.len > 0 &&
        file.ptr[file.len - 1] == '\n') {
        memcpy(n->text, file.ptr, file.len);
        n->len = file.len;
    }
    n->is_open = true;
    for (size_t i = 1; i < peers->count; i++)
        js_member_names_add(c, &peers->list[i]);
}
