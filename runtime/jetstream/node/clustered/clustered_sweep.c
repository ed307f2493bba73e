#include "jetstream/node/clustered/clustered_sweep.h"

#include "jetstream/assignments/group_builder.h"
#include "jetstream/directory/set_aside.h"
#include "jetstream/directory/stored.h"
#include "jetstream/node/clustered/clustered_adopt.h"
#include "jetstream/node/clustered/clustered_stored.h"
#include "jetstream/node/control/task_queue.h"
#include "store/files.h"

#include <stdio.h>

/* [stream's loop] Removes the messages that no consumer needs, provided that every assigned consumer is open.
 * `args->text` has the names of the assigned consumers, each preceded by its length. */
static void sweep_if_complete(struct hosted_stream *h, const struct js_args *args)
{
    bool complete = hosted_stream_is_open(h) && h->replica == NULL;
    for (struct byte_reader r = byte_reader_of(args->text); complete && reader_left(&r) > 0;)
        complete = stream_consumer_find(h->engine, take_bytes(&r, take_uv(&r))) != NULL;
    if (!complete)
        return;
    stream_check_interest(h->engine);
    hosted_stream_wake(h);
}

/* Returns whether a consumer of the stream may be set aside. An operator may restore such a consumer, which
 * then needs its backlog. */
static bool may_have_consumer_aside(const struct store_root *root, const struct asset_stream *s)
{
    char dir[DISK_PATH_MAX];
    struct set_aside_list list;
    if (root_path(root, dir, "%.*s/set-aside", ROOT_TEXT(s->account)) && root_lacks(root, dir))
        return false;
    bool may = set_aside_list(root, &list) != STORE_OK;
    for (size_t i = 0; i < list.count; i++) {
        const struct set_aside_item *item = &list.items[i];
        bool unknown = item->reason.len == 0; /* The file that describes the item is missing or damaged. */
        may |= unknown || (item->consumer.len > 0 && slice_eq(item->account, s->account) &&
                           slice_eq(item->stream, s->name));
    }
    set_aside_list_free(&list);
    return may;
}

/* Returns whether the stream's directory may hold a consumer without an assignment. A full or failing disk
 * can leave a consumer there that should have been set aside. */
static bool may_have_unassigned_consumer(struct stored_account a, const struct asset_stream *s)
{
    char dir[DISK_PATH_MAX], meta[DISK_PATH_MAX], stream[JS_NAME_MAX + 1];
    SCOPED_FILES list = {0};
    snprintf(stream, sizeof stream, "%.*s", ROOT_TEXT(s->name));
    if (!root_path(a.root, dir, "%.*s/streams/%s/obs", ROOT_TEXT(s->account), stream))
        return true;
    enum store_rc rc = files_list_dir(a.root->disk, dir, &list);
    bool may = rc != STORE_OK && rc != STORE_NOT_FOUND;
    for (size_t i = 0; i < list.count && !may; i++) {
        const char *name = list.names[i];
        if (!list.is_dir[i] || name[0] == '.' || meta_engine_consumer(s, slice_str(name)) != NULL ||
            ((size_t)snprintf(meta, sizeof meta, "%s/%s/meta.inf", dir, name) < sizeof meta &&
             root_lacks(a.root, meta)))
            continue;
        struct found_consumer *found = stored_read_consumer(a, dir, stream, name);
        may = found == NULL || !found->config.direct; /* A direct consumer never has an assignment. */
        stored_free_consumers(found);
    }
    return may;
}

/* Returns whether the table has all the stream's consumers, and each has got its present configuration. */
static bool knows_all_consumers(const struct js_clustered *c, const struct asset_stream *s)
{
    struct js_account *a = js_account_find(c->node, s->account);
    return a != NULL && js_stored_is_current(c) && !c->staging && !c->failed && c->rebuilt == NULL &&
           js_adopt_is_complete(c) && !js_restore_is_running(c->node, s->account, s->name) &&
           js_stored_find_mark(c, s->now, MARK_CONSUMERS) == COPY_NO &&
           !may_have_consumer_aside(&c->node->root, s) && !may_have_unassigned_consumer(js_stored(a), s);
}

void js_clustered_sweep(const struct js_clustered *c, const struct asset_stream *s)
{
    JS_ASSERT_API_LOOP(c->node);
    struct hosted_stream *h = js_node_hosted(c->node, s->account, s->name);
    if (h == NULL || s->now == NULL || s->stopped != NULL || s->now->config.retention == RETENTION_LIMITS ||
        group_has_log(&s->now->group) || s->now->group.has_desired || !knows_all_consumers(c, s))
        return;
    SCOPED_BUF names = {0};
    bool supported = true;
    for (size_t i = 0; i < s->consumers.count; i++) {
        const struct asset_consumer *k = s->consumers.items[i].value;
        supported &= k->stopped == NULL;
        buf_uv(&names, s->consumers.items[i].name.len);
        buf_slice(&names, s->consumers.items[i].name);
    }
    if (names.failed)
        log_err(c->node->options.log, "out of memory: stream '%.*s > %.*s' may keep acknowledged messages",
                LOG_SLICE(s->account), LOG_SLICE(s->name));
    else if (supported && names.len > 0) /* A restored stream may still wait for its first consumer. */
        js_call_stream(h->shard, h, sweep_if_complete,
                       (struct js_args){.text = buf_view(&names), .in_order = true});
}
