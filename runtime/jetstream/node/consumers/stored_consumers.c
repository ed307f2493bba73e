#include "base/sync_exemption.h"
#include "jetstream/directory/stored.h"
#include "jetstream/group_log/consumer_state_json.h"
#include "jetstream/node/consumers/hosted_consumer.h"
#include "jetstream/node/consumers/inventory.h"
#include "jetstream/node/hosted/hosted_log.h"
#include "jetstream/stream/policy.h"

void hosted_warn_unrecovered(const struct hosted_stream *h, slice consumer, const char *why)
{
    log_about(h->shard->node->options.log, LOG_WRN, hosted_names(h, consumer),
              "JetStream could not recover '%.*s > %s%s%.*s': %s", LOG_SLICE(h->account->name), h->name,
              consumer.len > 0 ? " > " : "", (int)consumer.len,
              consumer.len > 0 ? (const char *)consumer.ptr : "", why);
}

/* Rewinds a consumer that is ahead of its stream, because the stream has lost its last messages. The messages
 * that will reuse those sequences are new to the consumer. */
static void rewind_if_ahead_of_stream(const struct hosted_stream *h, struct consumer *c)
{
    const struct store_state st = hosted_store_state(h);
    const struct consumer_state *s = consumer_store_state(consumer_state_store(c));
    if (h->replica == NULL && (s->delivered.stream > st.last || s->lasts_through > st.last ||
                               remarks_get(&s->remarks, REMARK_PASSED, REMARK_ONLY).a > st.last + 1))
        consumer_rewound(c, st.last, js_shard_now(h->shard));
}

bool hosted_protect_skipped_jobs(const struct stream_config *stream, struct consumer_store *store)
{
    const struct consumer_state *s = consumer_store_state(store);
    if (stream->retention != RETENTION_WORKQUEUE || s->filters != 0 ||
        s->skipped_through >= s->delivered.stream)
        return false;
    consumer_store_raise(store, s->delivered.stream);
    return true;
}

bool found_consumer_note_state(struct found_consumer *c, const struct consumer_store *store)
{
    c->state = js_out();
    struct codec_json_writer w = codec_json_writer_on(&c->state);
    return consumer_state_put_json(&w, consumer_store_state(store)) && codec_out_ok(&c->state);
}

bool hosted_consumers_open(struct hosted_stream *h, struct found_consumer *c, struct js_failure *why)
{
    JS_ASSERT_OWNER(h->shard);
    if (h->restored != NULL)
        hosted_clear_known_consumers(h, true);
    for (; c != NULL; c = c->next) {
        struct hosted_consumer *opened =
            hosted_consumer_start(h, c->name, &c->config, c->created, &(struct consumer_origin){0}, why);
        /* A restore may have changed the replicas (fit_replicas). */
        bool saves =
            opened != NULL && opened->engine != NULL && h->restored != NULL && c->config.num_replicas > 0;
        if (opened == NULL || (saves && !hosted_consumer_save_config(opened, &c->config, why))) {
            if (h->restored != NULL || js_failure_is_memory(why))
                return false;
            hosted_warn_unrecovered(h, c->name, why->text);
        }
        if (opened != NULL)
            hosted_states_forget(h, c->name);
        hosted_add_known_consumer(h, c->name);
        if (opened != NULL && opened->engine != NULL)
            rewind_if_ahead_of_stream(h, opened->engine);
        if (opened != NULL && h->restored != NULL && h->shard->node->clustered != NULL &&
            !found_consumer_note_state(c, consumer_state_store(opened->engine)))
            return js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES);
    }
    return true;
}

bool hosted_consumer_failed_to_open(const struct hosted_stream *h, slice name)
{
    const struct js_node *n = h->shard->node;
    if (n->clustered != NULL || h->dir == NULL || !stream_has_unopened(h->engine) ||
        names_get(&h->consumers.hosted, name) != NULL)
        return false;
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    return stored_has_consumer(&n->root, h->dir, name);
}

void hosted_consumers_find_failed(const struct hosted_stream *h, void (*fn)(void *ctx, slice name), void *ctx)
{
    JS_ASSERT_OWNER(h->shard);
    const struct js_node *n = h->shard->node;
    if (n->clustered != NULL || h->dir == NULL || !stream_has_unopened(h->engine))
        return;
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    char obs[DISK_PATH_MAX];
    SCOPED_FILES list = {0};
    enum store_rc rc =
        files_path(obs, h->dir, "obs") ? files_list_dir(n->root.disk, obs, &list) : STORE_INVALID;
    if (rc != STORE_OK && (rc != STORE_NOT_FOUND || disk_is_link(n->root.disk, obs)))
        fn(ctx, SLICE_LIT("*"));
    for (size_t i = 0; rc == STORE_OK && i < list.count; i++) {
        slice name = slice_str(list.names[i]);
        if (list.is_dir[i] && list.names[i][0] != '.' && names_get(&h->consumers.hosted, name) == NULL &&
            stored_has_consumer(&n->root, h->dir, name))
            fn(ctx, name);
    }
}
