#include "jetstream/node/clustered/clustered.h"

#define FILE_NAME ROOT_STAGING "/" ROOT_OWN_PREFIX "deleted"
/* The bodies of the first two are tombstones, and that of the last is an account's name. */
#define QUERY   "DELETED.QUERY"
#define CONFIRM "DELETED.CONFIRM"
#define PURGE   "DELETED.ACCOUNT"

/* A tombstone is the creation time as a u64, and hash_name8 of "ACCOUNT/STREAM/PEER". A delete leaves one for
 * each peer of the stream, and one with an empty PEER. */
#define SIZE      ((size_t)16)
#define KEPT_MAX  (65536 * SIZE)
#define QUERY_MAX (256 * SIZE)

struct clustered_deleted {
    struct byte_buf kept; /* the oldest first */
    bool unsaved;
    size_t next_item; /* with which the next query begins */
};

static void make_tombstone(uint8_t out[SIZE], slice account, slice stream, int64_t created, slice peer)
{
    char name[2 * JS_NAME_MAX + 16];
    snprintf(name, sizeof name, "%.*s/%.*s/%.*s", ROOT_TEXT(account), ROOT_TEXT(stream), ROOT_TEXT(peer));
    put_u64(out, (uint64_t)created);
    hash_name8(slice_str(name), (char *)out + 8);
}

static bool contains(slice tombstones, const uint8_t *one)
{
    for (size_t i = tombstones.len / SIZE; i-- > 0;) {
        if (memcmp(tombstones.ptr + i * SIZE, one, SIZE) == 0)
            return true;
    }
    return false;
}

bool js_deleted_open(struct js_clustered *c)
{
    char path[DISK_PATH_MAX];
    const struct store_root *r = &c->node->root;
    struct clustered_deleted *d = c->deleted = calloc(1, sizeof *d);
    if (d != NULL && root_path(r, path, FILE_NAME) &&
        (files_read(r->disk, path, KEPT_MAX, &d->kept) != STORE_OK || d->kept.len % SIZE != 0))
        buf_free(&d->kept);
    return d != NULL;
}

static void keep(struct clustered_deleted *d, const uint8_t one[SIZE])
{
    if (d->kept.len >= KEPT_MAX) {
        d->kept.len -= KEPT_MAX / 16;
        memmove(d->kept.ptr, d->kept.ptr + KEPT_MAX / 16, d->kept.len);
    }
    d->kept.failed = false; /* Without its tombstone a stream is only set aside. */
    buf_bytes(&d->kept, one, SIZE);
    d->unsaved = true;
}

void js_deleted_note(struct js_clustered *c, slice entry)
{
    JS_ASSERT_API_LOOP(c->node);
    struct js_failure why = {0};
    uint8_t one[SIZE];
    struct stream_assignment *a = entry.len > 0 && entry.ptr[0] == META_REMOVE_STREAM
                                      ? stream_assignment_read(slice_from(entry, 1), &why)
                                      : NULL;
    if (a == NULL)
        return; /* The table reports an entry that cannot be read. */
    slice account = client_info_owner(&a->client);
    const struct asset_stream *s = meta_engine_stream(c->table, account, a->config.name);
    const struct stream_assignment *last = s != NULL ? s->now : a;
    make_tombstone(one, account, a->config.name, js_time_ns(last->created), SLICE_EMPTY);
    if (!contains(buf_view(&c->deleted->kept), one)) {
        keep(c->deleted, one);
        for (size_t i = 0; i < last->group.peers.count; i++) {
            make_tombstone(one, account, a->config.name, js_time_ns(last->created),
                           last->group.peers.items[i]);
            keep(c->deleted, one);
        }
    }
    stream_assignment_free(a);
}

void js_deleted_save(struct js_clustered *c)
{
    JS_ASSERT_API_LOOP(c->node);
    char path[DISK_PATH_MAX];
    const struct store_root *r = &c->node->root;
    struct clustered_deleted *d = c->deleted;
    /* The file needs no fsync: its loss deletes nothing. A failed write is repeated with the next snapshot.
     */
    if (d->unsaved && root_path(r, path, FILE_NAME))
        d->unsaved = files_replace(r->disk, path, buf_view(&d->kept)) != STORE_OK;
}

bool js_deleted_has(const struct js_clustered *c, slice account, slice stream, int64_t created, slice peer)
{
    uint8_t one[SIZE];
    make_tombstone(one, account, stream, created, peer);
    return contains(buf_view(&c->deleted->kept), one);
}

/* ---- between servers ---- */

/* Returns false for an item that no delete can explain. */
static bool tombstone_of(const struct js_clustered *c, const struct set_aside_item *item, uint8_t out[SIZE])
{
    make_tombstone(out, item->account, item->stream, item->created, slice_str(c->self));
    return item->created != 0 && slice_eq_str(item->reason, js_removal_word(JS_REMOVAL_UNASSIGNED));
}

void js_deleted_query(struct js_clustered *c)
{
    const struct set_aside_list *list = js_set_aside_items(c->node);
    uint8_t body[QUERY_MAX];
    size_t len = 0;
    if (c->deleted == NULL || c->system == NULL)
        return;
    for (size_t i = 0; i < list->count && len < sizeof body; i++)
        len += tombstone_of(c, &list->items[c->deleted->next_item++ % list->count], body + len) ? SIZE : 0;
    if (len > 0)
        js_clustered_publish(c, SLICE_LIT("$SYS.JSC." QUERY), SLICE_EMPTY, slice_make(body, len));
}

static void on_query(struct js_clustered *c, slice body)
{
    uint8_t known[QUERY_MAX];
    size_t len = 0;
    for (size_t at = 0; at + SIZE <= body.len; at += SIZE) {
        if (contains(buf_view(&c->deleted->kept), body.ptr + at)) {
            memcpy(known + len, body.ptr + at, SIZE);
            len += SIZE;
        }
    }
    if (len > 0)
        js_clustered_publish(c, SLICE_LIT("$SYS.JSC." CONFIRM), SLICE_EMPTY, slice_make(known, len));
}

static void on_confirm(struct js_clustered *c, slice body)
{
    struct js_node *n = c->node;
    const struct set_aside_list *list = js_set_aside_items(n);
    for (size_t i = 0; i < list->count; i++) {
        const struct set_aside_item *item = &list->items[i];
        char path[DISK_PATH_MAX];
        uint8_t one[SIZE];
        if (!tombstone_of(c, item, one) || !contains(body, one) || !set_aside_path(&n->root, item, path) ||
            !root_has(&n->root, path))
            continue;
        set_aside_condemn_tier(&n->root, item, n->options.tier);
        enum store_rc rc = set_aside_discard(&n->root, item);
        if (rc == STORE_OK)
            log_inf(n->options.log,
                    "JetStream stream '%.*s > %.*s' was deleted on request, so %.*s is discarded",
                    ROOT_TEXT(item->account), ROOT_TEXT(item->stream), ROOT_TEXT(item->id));
        else
            log_err(n->options.log, "JetStream could not discard \"%s\": %s", path, store_rc_text(rc));
        if (rc == STORE_OK)
            js_set_aside_changed(n);
    }
}

void js_deleted_purge(struct js_clustered *c, slice account)
{
    js_clustered_publish(c, SLICE_LIT("$SYS.JSC." PURGE), SLICE_EMPTY, account);
}

static void on_purge(struct js_clustered *c, slice account)
{
    enum store_rc rc = js_set_aside_purge(c->node, account);
    if (rc != STORE_OK)
        log_err(c->node->options.log, "JetStream could not discard what is set aside of account '%.*s': %s",
                ROOT_TEXT(account), store_rc_text(rc));
}

bool js_deleted_receive(struct js_clustered *c, slice what, slice body)
{
    JS_ASSERT_API_LOOP(c->node);
    if (slice_eq_str(what, QUERY))
        on_query(c, slice_first(body, QUERY_MAX));
    else if (slice_eq_str(what, CONFIRM))
        on_confirm(c, slice_first(body, QUERY_MAX));
    else if (slice_eq_str(what, PURGE))
        on_purge(c, body);
    else
        return false;
    return true;
}

void js_deleted_free(struct js_clustered *c)
{
    if (c->deleted != NULL)
        buf_free(&c->deleted->kept);
    free(c->deleted);
}
