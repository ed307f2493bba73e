#include "jetstream/node/clustered/clustered_deleted.h"

#include "jetstream/node/clustered/clustered_api.h"
#include "jetstream/node/control/removal.h"

#define FILE_NAME ROOT_STAGING "/" ROOT_OWN_PREFIX "deleted"
/* The bodies of QUERY and CONFIRM are tombstones. The body of PURGE is an account's name, and its subject
 * ends with the domain, because $SYS.JSC.> also reaches leaf nodes that have a JetStream of their own. */
#define QUERY   "DELETED.QUERY"
#define CONFIRM "DELETED.CONFIRM"
#define PURGE   "DELETED.ACCOUNT_"

#define QUERY_MAX (256 * TOMBSTONE_SIZE)

void js_deleted_open(struct js_clustered *c)
{
    char path[DISK_PATH_MAX];
    const struct store_root *r = &c->node->root;
    struct tombstones *d = &c->deleted->tombstones;
    if (root_path(r, path, FILE_NAME) && (files_read(r->disk, path, TOMBSTONES_MAX, &d->kept) != STORE_OK ||
                                          d->kept.len % TOMBSTONE_SIZE != 0))
        buf_free(&d->kept);
}

void js_deleted_save(struct js_clustered *c)
{
    JS_ASSERT_API_LOOP(c->node);
    char path[DISK_PATH_MAX];
    const struct store_root *r = &c->node->root;
    struct tombstones *d = &c->deleted->tombstones;
    /* The file needs no fsync: its loss deletes nothing. A failed write is repeated with the next snapshot.
     */
    if (d->unsaved && root_path(r, path, FILE_NAME))
        d->unsaved = files_replace(r->disk, path, buf_view(&d->kept)) != STORE_OK;
}

/* ---- between servers ---- */

/* Writes the tombstone that would prove the item's deletion. Returns false unless the item is a stream that
 * was set aside for lack of an assignment. */
static bool tombstone_of(const struct js_clustered *c, const struct set_aside_item *item,
                         uint8_t out[TOMBSTONE_SIZE])
{
    tombstone_make(out, item->account, item->stream, item->created, slice_str(c->self));
    return item->created != 0 && slice_eq_str(item->reason, js_removal_word(JS_REMOVAL_UNASSIGNED));
}

void js_deleted_query(struct js_clustered *c)
{
    const struct set_aside_list *list = js_set_aside_items(c->node);
    uint8_t body[QUERY_MAX];
    size_t len = 0;
    if (c->system == NULL)
        return;
    for (size_t i = 0; i < list->count && len < sizeof body; i++)
        len += tombstone_of(c, &list->items[c->deleted->next_queried++ % list->count], body + len)
                   ? TOMBSTONE_SIZE
                   : 0;
    if (len > 0)
        js_clustered_publish(c, SLICE_LIT("$SYS.JSC." QUERY), SLICE_EMPTY, slice_make(body, len));
}

static void on_query(struct js_clustered *c, slice body)
{
    uint8_t known[QUERY_MAX];
    size_t len = 0;
    for (size_t at = 0; at + TOMBSTONE_SIZE <= body.len; at += TOMBSTONE_SIZE) {
        if (tombstone_is_in(buf_view(&c->deleted->tombstones.kept), body.ptr + at)) {
            memcpy(known + len, body.ptr + at, TOMBSTONE_SIZE);
            len += TOMBSTONE_SIZE;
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
        uint8_t one[TOMBSTONE_SIZE];
        if (!tombstone_of(c, item, one) || !tombstone_is_in(body, one) ||
            !set_aside_path(&n->root, item, path) || !root_has(&n->root, path))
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
    char subject[DISK_PATH_MAX];
    snprintf(subject, sizeof subject, "$SYS.JSC." PURGE "%.*s", ROOT_TEXT(c->node->options.domain));
    js_clustered_publish(c, slice_str(subject), SLICE_EMPTY, account);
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
    else if (slice_starts(what, SLICE_LIT(PURGE)) &&
             slice_eq(slice_from(what, sizeof PURGE - 1), c->node->options.domain))
        on_purge(c, body);
    else
        return false;
    return true;
}
