#include "base/must.h"
#include "base/sync_exemption.h"
#include "jetstream/directory/stored.h"
#include "jetstream/group_log/consumer_state_json.h"
#include "jetstream/node/consumers/hosted_consumer.h"
#include "jetstream/node/hosted/hosted_log.h"
#include "jetstream/stream/epoch_facts.h"
#include "jetstream/stream/policy.h"
#include "store/consumer/state_log.h"

/* Returns whether the consumer's state is kept in memory only. That includes a direct consumer of a limits
 * stream: a mirror or source requests a new one after a restart, and the stream keeps nothing for the old
 * one. A direct consumer that an earlier release has stored still opens its files, so that deleting it
 * removes them. */
static bool in_memory(const struct hosted_stream *s, slice name, const struct consumer_config *config)
{
    const struct stream_config *stream = stream_config(s->engine);
    return config->mem_storage || stream->storage == STORE_MEMORY ||
           (config->direct && stream->retention == RETENTION_LIMITS &&
            !stored_has_consumer(&s->shard->node->root, s->dir, name));
}

/* Returns the fsync interval of the stream's consumers in ns, or 0 if every confirmation waits for an
 * fsync. */
static int64_t sync_interval_of(const struct hosted_stream *s)
{
    const struct js_node_options *node = &s->shard->node->options;
    if (node->sync == STORE_SYNC_ALWAYS && stream_config(s->engine)->persist_mode != PERSIST_ASYNC)
        return 0;
    return node->sync_interval_ns > 0 ? node->sync_interval_ns : STORE_SYNC_INTERVAL_NS;
}

/* Fills in all options but `meta`. They point into the arguments. Returns false if the path is too long. */
static bool make_options(struct hosted_stream *s, slice name, const struct consumer_config *config,
                         struct consumer_store_options *o, char dir[DISK_PATH_MAX])
{
    *o = (struct consumer_store_options){.stream = slice_str(s->name),
                                         .name = name,
                                         .keys = s->shard->node->options.keys,
                                         .sync_interval_ns = sync_interval_of(s),
                                         .policy = consumer_policy_of(config, stream_config(s->engine))};
    o->keys.info = s->account->name;
    if (in_memory(s, name, config))
        return true;
    o->host = &s->shard->host;
    o->dir = dir;
    return (size_t)snprintf(dir, DISK_PATH_MAX, "%s/obs/%.*s", s->dir, LOG_SLICE(name)) < DISK_PATH_MAX;
}

static enum store_rc open_store(struct consumer_store_options *o, const struct consumer_config *config,
                                int64_t created, struct consumer_store **store, char reason[64])
{
    SCOPED_OUT meta = js_out();
    consumer_meta_write(&meta, created, o->name, config);
    o->meta = codec_out_slice(&meta);
    return codec_out_ok(&meta) ? consumer_store_open(o, store, reason) : STORE_NO_MEMORY;
}

/* Logs a state file that could not be used. Without any state an R1 consumer starts at the stream's first
 * message, because choosing its start again could skip messages. */
static enum store_rc handle_bad_state_file(struct consumer_instance *c, struct hosted_stream *s, slice name,
                                           const char *fault)
{
    const struct consumer_state *state = consumer_store_state(c->state);
    bool has_position = state->delivered.stream > 0;
    log_about(s->shard->node->options.log, LOG_WRN, hosted_names(s, name),
              "JetStream consumer '%.*s > %s > %.*s' has %s %s and %s", LOG_SLICE(s->account->name), s->name,
              LOG_SLICE(name), fault[0] == 'e' ? "an" : "a", fault,
              has_position ? "falls back to its last good state"
              : c->logged  ? "takes its state from its Raft log"
                           : "delivers the stream's messages again");
    return c->logged || consumer_store_has_state(c->state)
               ? STORE_OK
               : consumer_store_reset(c->state, 0, js_shard_wall(s->shard));
}

/* Copies a consumer's state from the backup into `to`, and deletes that consumer's files. Returns the first
 * error of either store. */
static enum store_rc load_state_from_backup(struct hosted_stream *h, slice name, struct consumer_store *to)
{
    JS_ASSERT_OWNER(h->shard);
    char dir[DISK_PATH_MAX], why[64];
    struct consumer_store *from;
    struct consumer_state state = {0};
    if ((size_t)snprintf(dir, sizeof dir, "%s/obs/%.*s", h->restored, LOG_SLICE(name)) >= sizeof dir)
        return STORE_INVALID;
    struct consumer_store_options o = {.host = &h->shard->host,
                                       .dir = dir,
                                       .stream = slice_str(h->name),
                                       .name = name,
                                       .keys = h->shard->node->options.keys};
    o.keys.info = h->account->name;
    enum store_rc rc = consumer_store_open(&o, &from, why);
    if (rc != STORE_OK)
        return rc;
    if (consumer_store_has_state(from)) {
        rc = consumer_state_copy(&state, consumer_store_state(from))
                 ? consumer_store_update(to, &state, true, js_shard_wall(h->shard), why)
                 : STORE_NO_MEMORY;
        consumer_state_free(&state);
    }
    (void)consumer_store_destroy(from); /* If this fails, the files are removed later with their directory. */
    return rc;
}

bool consumer_instance_open(struct consumer_instance *c, struct hosted_stream *s, slice name,
                            const struct consumer_config *config, int64_t created, struct js_failure *why)
{
    JS_ASSERT_OWNER(s->shard);
    char dir[DISK_PATH_MAX], path[DISK_PATH_MAX], reason[64] = "";
    struct consumer_store_options o;
    if (!make_options(s, name, config, &o, dir))
        return js_fail_text(why, JS_ERR_CONSUMER_STORE_FAILED, "%s", "path too long");
    if (o.host != NULL && root_has_case_or_unicode_collision(
                              &s->shard->node->root, &(struct asset_name){s->account->name, o.stream, name}))
        return js_fail_text(why, JS_ERR_CONSUMER_STORE_FAILED, "%s", ROOT_TWIN_TEXT);
    enum store_rc rc = open_store(&o, config, created, &c->state, reason);
    if (rc == STORE_BAD_STATE && c->logged && o.host != NULL && files_path(path, dir, STATE_FILE) &&
        disk_unlink(o.host->disk, path) == 0) /* The Raft log has the state. */
        rc = open_store(&o, config, created, &c->state, reason);
    if (rc == STORE_OK)
        rc = hosted_states_restore(s, name, created, c->state);
    if (rc == STORE_OK && reason[0] != '\0')
        rc = handle_bad_state_file(c, s, name, reason);
    if (rc == STORE_OK && c->logged) /* No engine flushes this store, and a new one needs its directory. */
        rc = consumer_store_flush(c->state, js_shard_wall(s->shard), NULL);
    if (rc == STORE_OK && o.host == NULL && s->restored != NULL)
        rc = load_state_from_backup(s, name, c->state);
    if (rc == STORE_OK && s->restored != NULL &&
        hosted_protect_skipped_jobs(stream_config(s->engine), c->state)) {
        BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
        rc = consumer_store_sync_now(c->state, js_shard_wall(s->shard));
    }
    if (rc != STORE_OK && o.host != NULL && stored_has_consumer(&s->shard->node->root, s->dir, name))
        stream_note_unopened(s->engine, name);
    if (rc != STORE_OK)
        return js_fail_text(why, JS_ERR_CONSUMER_STORE_FAILED, "%s",
                            reason[0] != '\0' ? reason : store_rc_text(rc));
    return true;
}

bool consumer_instance_set_initial_state(struct consumer_instance *c, const struct hosted_stream *h,
                                         slice state, struct js_failure *why)
{
    struct consumer_state s = {0};
    char reason[64] = "";
    if (state.len == 0 || consumer_store_has_state(c->state))
        return true;
    if (!consumer_state_read_json(&s, state))
        return js_fail_text(why, JS_ERR_CONSUMER_STORE_FAILED, "%s", "the initial state cannot be read");
    int64_t until = consumer_state_json_until(state);
    /* A replicated consumer skips this, because its Raft log has the reconciled state. */
    if (until != 0 && !c->logged)
        (void)consumer_state_reconcile(&s, store_age_bound(store_local(stream_store(h->engine)), until) - 1);
    enum store_rc rc = epochs_date_initial_state(stream_epochs(h->engine), &s)
                           ? consumer_store_update(c->state, &s, true, js_shard_wall(h->shard), reason)
                           : STORE_NO_MEMORY;
    consumer_state_free(&s);
    return rc == STORE_OK || js_fail_text(why, JS_ERR_CONSUMER_STORE_FAILED, "%s",
                                          reason[0] != '\0' ? reason : store_rc_text(rc));
}

/* Returns a clone of the configuration for the stream engine, which needs one that does not change while it
 * is in use. Returns NULL on allocation failure. */
static struct consumer_config *clone_config(const struct consumer_config *config)
{
    struct consumer_config *copy = must_calloc(1, sizeof *copy);
    if (consumer_config_copy(copy, config))
        return copy;
    free(copy);
    return NULL;
}

static void free_cloned_config(struct consumer_config *lent)
{
    if (lent != NULL)
        consumer_config_free(lent);
    free(lent);
}

bool consumer_instance_join(struct consumer_instance *c, struct hosted_stream *s,
                            const struct consumer_config *config, const struct stream_consumer_ops *ops,
                            void *who, struct js_failure *why)
{
    JS_ASSERT_OWNER(s->shard);
    c->lent = clone_config(config);
    if (c->lent != NULL)
        c->member = stream_consumer_join(s->engine, c->lent, ops, who);
    return c->member != NULL || js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES);
}

bool consumer_instance_save_config(struct consumer_instance *c, const struct hosted_stream *s, slice name,
                                   const struct consumer_config *config, int64_t created,
                                   struct js_failure *why)
{
    SCOPED_OUT meta = js_out();
    consumer_meta_write(&meta, created, name, config);
    enum store_rc rc = codec_out_ok(&meta) ? consumer_store_write_meta(c->state, codec_out_slice(&meta),
                                                                       js_shard_wall(s->shard))
                                           : STORE_NO_MEMORY;
    return rc == STORE_OK || js_fail_text(why, JS_ERR_CONSUMER_STORE_FAILED, "%s", store_rc_text(rc));
}

bool consumer_instance_update(struct consumer_instance *c, struct hosted_stream *s,
                              const struct consumer_config *config, struct js_failure *why)
{
    JS_ASSERT_OWNER(s->shard);
    struct consumer_config *lent = clone_config(config);
    bool known = lent != NULL;
    if (known)
        stream_consumer_update(s->engine, c->member, lent);
    free_cloned_config(known ? c->lent : lent);
    if (known)
        c->lent = lent;
    return known || js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES);
}

enum store_rc consumer_instance_drop_log(struct consumer_instance *c, bool syncs, int64_t wall)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    c->logged = false;
    return syncs ? consumer_store_sync_now(c->state, wall) : STORE_OK;
}

void consumer_instance_leave(struct consumer_instance *c, struct hosted_stream *s, bool deleted)
{
    JS_ASSERT_OWNER(s->shard);
    if (c->member != NULL)
        stream_consumer_leave(s->engine, c->member, deleted);
    free_cloned_config(c->lent);
    c->member = NULL;
    c->lent = NULL;
}

enum store_rc consumer_instance_close(struct consumer_instance *c, bool deleted, int64_t wall)
{
    struct consumer_store *state = c->state;
    c->state = NULL;
    if (state == NULL)
        return STORE_OK;
    return deleted ? consumer_store_destroy(state) : consumer_store_close(state, wall);
}
