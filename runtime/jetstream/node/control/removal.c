#include "jetstream/node/control/removal.h"

#include "base/log_fields.h"
#include "base/sync_exemption.h"
#include "jetstream/directory/account_dirs.h"
#include "jetstream/directory/known_streams.h"
#include "jetstream/directory/reseal.h"
#include "jetstream/node/consumers/consumer_replica.h"
#include "jetstream/node/consumers/inventory.h"
#include "jetstream/node/control/control.h"
#include "store/storage_hold.h"

static void log_set_aside(const struct js_node *n, const struct js_removal *r, const char *id)
{
    SCOPED_OUT command = MUST_OUT;
    const struct asset_name *a = &r->name;
    owner_put_command(&command, &n->root, "restore");
    owner_put_word(&command, slice_str(id));
    log_about(
        n->options.log, LOG_WRN, log_consumer(a->account, a->stream, a->consumer),
        "JetStream %s '%.*s > %.*s%s%.*s' is set aside, because %s. To bring it back, stop the server and "
        "run: %.*s",
        a->consumer.len > 0 ? "consumer" : "stream", ROOT_TEXT(a->account), ROOT_TEXT(a->stream),
        a->consumer.len > 0 ? " > " : "", ROOT_TEXT(a->consumer), js_removal_text(r->why),
        ROOT_TEXT(codec_out_slice(&command)));
}

/* Sets the directory aside. If that fails, as on a full disk, it renames the directory to a name that no
 * asset can have, so that the next stream of that name does not open these files. */
static enum store_rc set_directory_aside(struct js_node *n, const struct js_removal *r, const char *path)
{
    char id[SET_ASIDE_ID_MAX], beside[DISK_PATH_MAX];
    int64_t now = js_node_wall(n);
    enum store_rc rc = set_aside(&n->root, &r->name, js_removal_word(r->why), now, id);
    if (rc == STORE_NOT_FOUND)
        return rc;
    js_set_aside_changed(n);
    if (rc == STORE_OK) {
        const struct set_aside_item item = {
            .id = slice_str(id), .account = r->name.account, .stream = r->name.stream};
        log_set_aside(n, r, id);
        reseal_item_or_log(&n->root, &item, n->options.log);
        return rc;
    }
    if (set_aside_in_place(&n->root, path, now, beside) != STORE_OK)
        return rc;
    log_err(n->options.log,
            "JetStream could not set aside \"%s\" (%s), and has renamed it to \"%s\", because %s", path,
            store_rc_text(rc), beside, js_removal_text(r->why));
    return STORE_OK;
}

static enum store_rc delete_account(struct js_node *n, slice account)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    char path[DISK_PATH_MAX];
    enum store_rc rc = root_asset_path(&n->root, &(struct asset_name){.account = account}, path)
                           ? files_rc(storage_hold_error(n->root.storage, path))
                           : STORE_OK;
    if (rc == STORE_OK)
        rc = js_set_aside_purge(n, account);
    return rc == STORE_OK ? account_dir_remove(&n->root, account) : rc;
}

static bool path_of(const struct js_node *n, const struct js_removal *r, char path[DISK_PATH_MAX])
{
    if (r->group.len == 0)
        return root_asset_path(&n->root, &r->name, path) &&
               !root_has_case_or_unicode_collision(&n->root, &r->name);
    return root_is_name(r->group) && !slice_eq_str(r->group, "_meta_") &&
           root_path(&n->root, path, "%.*s/_js_/%.*s", ROOT_TEXT(n->options.system_account),
                     ROOT_TEXT(r->group));
}

/* Takes a stream that is set aside out of its Raft groups, as a scale-down does. A log that cannot go now is
 * deleted after the next start (clustered_stored.c). */
static void leave_groups(struct hosted_stream *h)
{
    struct js_failure why = {0};
    while (h->consumers.replicas != NULL && consumer_replica_release(h->consumers.replicas, &why)) {
    }
    if (h->replica != NULL)
        (void)replica_release(h);
}

/* A consumer that is not open is left alone, because a preload may have its directory. */
static enum store_rc delete_consumer(struct js_node *n, const struct js_removal *r)
{
    struct consumer_replica *replica = consumer_replica_find(r->hosted, r->name.consumer);
    struct hosted_consumer *c = hosted_consumer_find(r->hosted, r->name.consumer);
    enum store_rc rc = STORE_OK;
    assert(js_removal_deletes(r->why));
    struct storage_port *port = r->hosted->shard->host.port;
    storage_plug(port); /* The inventory entry and the consumer's files are removed in one group commit. */
    char path[DISK_PATH_MAX];
    const bool has_failed = hosted_consumer_failed_to_open(r->hosted, r->name.consumer);
    if (c != NULL || has_failed)
        hosted_remove_known_consumer(r->hosted, r->name.consumer);
    if (replica != NULL)
        consumer_replica_close(replica, true);
    else if (c != NULL)
        rc = hosted_consumer_close(c, CONSUMER_DELETED);
    else if (has_failed)
        rc = root_asset_path(&n->root, &r->name, path) ? root_delete(&n->root, path) : STORE_INVALID;
    storage_unplug(port);
    if (replica == NULL && c == NULL && !has_failed)
        return rc;
    log_at(n->options.log, rc == STORE_OK ? LOG_DBG : LOG_ERR,
           "JetStream deletes consumer '%.*s > %.*s > %.*s', because %s%s%s", ROOT_TEXT(r->name.account),
           ROOT_TEXT(r->name.stream), ROOT_TEXT(r->name.consumer), js_removal_text(r->why),
           rc == STORE_OK ? "" : ": ", rc == STORE_OK ? "" : store_rc_text(rc));
    return rc;
}

/* Deletes the state of each R1 consumer whose position is the end of a diverged replica without messages, so
 * that it starts over. Such a consumer may have followed a purge that the other replicas did not make. */
static void restart_doubtful_consumers(struct hosted_stream *h)
{
    const struct store_state st = hosted_store_state(h);
    for (size_t i = h->consumers.hosted.count; st.msgs == 0 && st.last > 0 && i-- > 0;) {
        struct hosted_consumer *c = h->consumers.hosted.items[i].value;
        if (c->replica != NULL ||
            consumer_store_state(consumer_state_store(c->engine))->delivered.stream != st.last)
            continue;
        log_wrn(h->shard->node->options.log,
                "JetStream consumer '%.*s > %s > %.*s' starts over: its position is the end of a diverged "
                "replica",
                LOG_SLICE(h->account->name), h->name, LOG_SLICE(consumer_name(c->engine)));
        (void)hosted_consumer_close(c, CONSUMER_DELETED); /* The storage logs a failure. */
    }
}

/* Sets aside the messages of a diverged replica. If they cannot be moved separately, for example because they
 * are on another disk, the whole directory is set aside. */
static enum store_rc empty_diverged(struct js_node *n, const struct js_removal *r, const char *path)
{
    char id[SET_ASIDE_ID_MAX];
    const struct store_state st = hosted_store_state(r->hosted);
    (void)hosted_stream_close(r->hosted, false); /* The files move even if the store has failed. */
    enum store_rc rc =
        set_aside_messages(&n->root, &r->name, js_removal_word(r->why), &st, js_node_wall(n), id);
    js_set_aside_changed(n);
    if (rc != STORE_OK)
        return set_directory_aside(n, r, path);
    log_wrn(n->options.log,
            "JetStream stream '%.*s > %.*s' has diverged. Its messages are set aside as %s until %s",
            ROOT_TEXT(r->name.account), ROOT_TEXT(r->name.stream), id,
            r->why == JS_REMOVAL_DIVERGED ? "a new copy has arrived" : "you discard them");
    return rc;
}

enum store_rc js_remove(struct js_node *n, const struct js_removal *r)
{
    char path[DISK_PATH_MAX];
    bool deletes = js_removal_deletes(r->why);
    bool diverged = r->why == JS_REMOVAL_DIVERGED || r->why == JS_REMOVAL_ROLLED_BACK;
    if (r->hosted != NULL && r->name.consumer.len > 0)
        return delete_consumer(n, r);
    struct tier *tier = r->hosted != NULL ? stream_tier(r->hosted->engine) : NULL;
    if (r->why == JS_REMOVAL_DELETED && path_of(n, r, path))
        tier_service_schedule_deletion(n->options.tier, tier, path, r->name.stream.len == 0);
    if (r->hosted != NULL) {
        bool has_store = hosted_stream_is_open(r->hosted);
        bool in_memory = has_store && stream_config(r->hosted->engine)->storage != STORE_FILE;
        if (diverged)
            replica_condemn_log(r->hosted->replica);
        if (diverged && has_store) {
            restart_doubtful_consumers(r->hosted);
            hosted_states_keep(r->hosted);
        }
        if (diverged && has_store && !in_memory && path_of(n, r, path))
            return empty_diverged(n, r, path);
        if (has_store && !deletes && !in_memory)
            leave_groups(r->hosted);
        enum store_rc rc = hosted_stream_close(r->hosted, deletes || in_memory);
        if (has_store && (deletes || in_memory))
            return rc; /* The store has deleted its own files. */
    }
    if (!path_of(n, r, path))
        return r->hosted != NULL ? STORE_OK : STORE_NOT_FOUND;
    if (n->clustered == NULL && r->name.consumer.len == 0)
        (void)known_streams_remove(&n->root, r->name.account, r->name.stream, n->options.log);
    enum store_rc rc = !deletes                                     ? set_directory_aside(n, r, path)
                       : r->group.len > 0 || r->name.stream.len > 0 ? root_delete(&n->root, path)
                                                                    : delete_account(n, r->name.account);
    if (rc == STORE_OK && deletes)
        log_dbg(n->options.log, "JetStream deleted \"%s\", because %s", path, js_removal_text(r->why));
    if (rc != STORE_OK && rc != STORE_NOT_FOUND)
        log_err(n->options.log, "JetStream could not %s \"%s\": %s", deletes ? "delete" : "set aside", path,
                store_rc_text(rc));
    return rc == STORE_NOT_FOUND && r->hosted != NULL ? STORE_OK : rc;
}
