#include "base/s2.h"
#include "jetstream/cluster/metagroup/group_builder.h"
#include "jetstream/config/fields.h"
#include "jetstream/node/backup/backup.h"
#include "jetstream/node/clustered/clustered.h"

#define AGAIN (5 * NS_PER_SECOND)
#define SOON  (20 * NS_PER_MS)

/* A consumer name that a restore has yet to settle: the backup has it, a client has asked for it, or both. */
struct clustered_restored_consumer {
    struct clustered_restored_consumer *next;
    struct codec_out request; /* for the backup's consumer; empty if the backup has none */
    int64_t created;          /* creation time of the stream */
    int64_t refused;          /* creation time of the client's consumer, or STORE_TIME_NONE */
    slice account, stream, consumer;
    uint8_t bytes[];
};

struct request {
    void *memory;
    slice account, stream, consumer;
    struct js_time created;
    slice config, state; /* JSON */
};

#define R struct request
static const struct codec_json_field rows[] = {
    FIELD(R, account, CODEC_JSON_T_STRING, KEEP),  FIELD(R, stream, CODEC_JSON_T_STRING, KEEP),
    FIELD(R, consumer, CODEC_JSON_T_STRING, KEEP), FIELD_TIME_FIXED(R, created, "created"),
    FIELD(R, config, CODEC_JSON_T_RAW, KEEP),      FIELD(R, state, CODEC_JSON_T_RAW, OMIT),
};
#undef R
static const struct codec_json_table table =
    CODEC_JSON_TABLE("server.consumerAssignmentCreate", struct request, rows);

/* ---- requests ---- */

/* A request with a state is a byte 1, followed by the compressed JSON. */
static void pack(struct codec_out *out, slice json)
{
    struct s2_table *t = malloc(sizeof(*t));
    uint8_t *packed = malloc(s2_stream_bound(S2_FAST, json.len));
    codec_out_byte(out, 1);
    if (t != NULL && packed != NULL)
        codec_out_put(out, slice_make(packed, s2_stream_encode(t, S2_FAST, json, packed)));
    else
        out->len = out->cap + 1;
    free(t);
    free(packed);
}

void js_clustered_put_consumer(struct codec_out *out, const struct asset_stream *s,
                               const struct found_consumer *k, bool with_state)
{
    struct codec_out config = js_out(), json = js_out();
    struct codec_json_writer w = codec_json_writer_on(&config);
    consumer_config_write(&w, &k->config);
    const struct request r = {.account = s->account,
                              .stream = s->name,
                              .consumer = k->name,
                              .created = js_time_at(k->created),
                              .config = codec_out_slice(&config),
                              .state = with_state ? codec_out_slice(&k->state) : SLICE_EMPTY};
    w = codec_json_writer_on(&json);
    codec_json_write(&w, &table, &r);
    if (!codec_out_ok(&config) || !codec_out_ok(&json) || (with_state && !codec_out_ok(&k->state)))
        out->len = out->cap + 1;
    else if (with_state)
        pack(out, codec_out_slice(&json));
    else
        codec_out_put(out, codec_out_slice(&json));
    free(config.ptr);
    free(json.ptr);
}

/* ---- until they are known ---- */

static void drop(struct clustered_restored_consumer **at)
{
    struct clustered_restored_consumer *b = *at;
    *at = b->next;
    free(b->request.ptr);
    free(b);
}

/* Sends the meta leader what the table still lacks. Returns false if it lacks nothing. */
static bool send_requests(struct js_clustered *c, const struct clustered_restored_consumer *b)
{
    const struct asset_stream *s = meta_engine_stream(c->table, b->account, b->stream);
    if (s == NULL || s->now == NULL || js_time_ns(s->now->created) != b->created)
        return false;
    const struct consumer_assignment *k = meta_engine_consumer(s, b->consumer);
    bool refused = k != NULL && js_time_ns(k->created) == b->refused;
    bool missing = b->request.len > 0 && (k == NULL || refused);
    if (refused)
        js_clustered_delete_consumer(c, b->account, b->stream, b->consumer, b->refused);
    if (missing)
        js_clustered_publish(c, SLICE_LIT(CLUSTERED_CREATE_CONSUMER), SLICE_EMPTY,
                             codec_out_slice(&b->request));
    return refused || missing;
}

static void ask(void *ctx)
{
    struct js_clustered *c = ctx;
    for (struct clustered_restored_consumer **at = &c->restored_consumers; *at != NULL;) {
        if (send_requests(c, *at))
            at = &(*at)->next;
        else
            drop(at);
    }
    net_disarm(c->node->api_loop, &c->missing);
    if (c->restored_consumers != NULL)
        js_node_arm(c->node, &c->missing, AGAIN, ask, c);
}

/* Returns the link to the entry, or the end of the list. */
static struct clustered_restored_consumer **find(struct js_clustered *c, slice account,
                                                 const struct stream_assignment *s, slice consumer)
{
    struct clustered_restored_consumer **at = &c->restored_consumers;
    while (*at != NULL && !(slice_eq((*at)->consumer, consumer) && slice_eq((*at)->stream, s->config.name) &&
                            slice_eq((*at)->account, account) && (*at)->created == js_time_ns(s->created)))
        at = &(*at)->next;
    return at;
}

/* Returns the link to the entry, after adding it if necessary. The entry is NULL on allocation failure. */
static struct clustered_restored_consumer **entry(struct js_clustered *c, slice account,
                                                  const struct stream_assignment *s, slice consumer)
{
    struct clustered_restored_consumer **at = find(c, account, s, consumer);
    if (*at != NULL)
        return at;
    struct clustered_restored_consumer *b =
        calloc(1, sizeof(*b) + account.len + s->config.name.len + consumer.len);
    if (b == NULL)
        return at;
    uint8_t *to = b->bytes;
    b->created = js_time_ns(s->created);
    b->refused = STORE_TIME_NONE;
    b->account = bytes_keep(&to, account);
    b->stream = bytes_keep(&to, s->config.name);
    b->consumer = bytes_keep(&to, consumer);
    b->request = js_out();
    *at = b;
    return at;
}

/* Has the meta leader answer the client as a standalone server would, and remembers to delete the consumer.
 */
static void refuse(struct js_clustered *c, slice account, const struct stream_assignment *s,
                   const struct consumer_assignment *k)
{
    const struct js_task t = {.kind = JS_CONSUMER_CREATE,
                              .account = account,
                              .stream = s->config.name,
                              .consumer = k->name,
                              .created = js_time_ns(k->created)};
    struct clustered_restored_consumer *b = *entry(c, account, s, k->name);
    struct js_failure why = {0};
    if (b != NULL)
        b->refused = t.created;
    js_fail(&why, JS_ERR_STREAM_NOT_FOUND);
    js_clustered_failed(c, &t, &why);
}

bool js_clustered_restore_intercepts(struct js_clustered *c, const struct meta_change *m)
{
    JS_ASSERT_API_LOOP(c->node);
    const struct consumer_assignment *k = m->consumer;
    struct clustered_restored_consumer **at = find(c, m->account, m->stream, k->name);
    bool removed = m->effect == META_REMOVED;
    bool restoring =
        js_restore_created(c->node, m->account, m->stream->config.name) == js_time_ns(m->stream->created);
    bool awaited = *at != NULL && (*at)->request.len > 0;
    bool refused = *at != NULL && (*at)->refused == js_time_ns(k->created);
    /* Only a client's request has a subject. The assignment of a restored consumer has none. */
    if (!removed && (refused || (restoring && !k->recovered) || (awaited && k->subject.len > 0))) {
        refuse(c, m->account, m->stream, k);
        ask(c);
        return true;
    }
    if (refused) { /* This server never ran it, and any files of that name are the backup's. */
        ask(c);
        return true;
    }
    if (*at != NULL)
        drop(at);
    return false;
}

static bool remember(struct js_clustered *c, const struct asset_stream *s, const struct found_consumer *k)
{
    struct clustered_restored_consumer **at = entry(c, s->account, s->now, k->name);
    if (*at == NULL)
        return false;
    js_clustered_put_consumer(&(*at)->request, s, k, group_has_log(&s->now->group));
    if (codec_out_ok(&(*at)->request))
        return true;
    drop(at);
    return false;
}

/* Settles the consumers that were assigned while the stream was not open. The restore has taken them out of
 * the view. On the meta leader that includes proposals, which are not applied yet and may still run. */
static void settle_early_consumers(struct js_clustered *c, const struct asset_stream *s)
{
    const struct asset_stream *seen = meta_engine_stream(js_clustered_table(c), s->account, s->name);
    for (size_t i = 0; seen != NULL && seen->now != NULL && i < seen->consumers.count; i++) {
        const struct asset_consumer *k = seen->consumers.items[i].value;
        const struct meta_change shown = {
            .effect = META_RUN, .account = s->account, .stream = seen->now, .consumer = k->now};
        if (k->now != NULL && c->lead != NULL)
            js_clustered_update_view(c, &shown);
    }
    for (size_t i = 0; i < s->consumers.count; i++) {
        const struct asset_consumer *k = s->consumers.items[i].value;
        const struct clustered_restored_consumer *b = *find(c, s->account, s->now, k->name);
        if (k->now != NULL && (b == NULL || b->refused != js_time_ns(k->now->created)))
            refuse(c, s->account, s->now, k->now);
    }
}

void js_clustered_restored(struct js_clustered *c, struct js_account *a, slice name,
                           const struct found_consumer *consumers)
{
    JS_ASSERT_API_LOOP(c->node);
    const struct asset_stream *s = meta_engine_stream(c->table, a->account->name, name);
    if (s == NULL || s->now == NULL)
        return; /* its removal is on its way */
    const struct meta_change change = {
        .effect = META_RUN, .account = s->account, .stream = s->now, .member = true};
    if (group_has_log(&s->now->group))
        js_replicas_stream(c, &change, JS_REMOVAL_REQUESTED);
    for (const struct found_consumer *f = consumers; f != NULL; f = f->next) {
        if (!remember(c, s, f))
            log_err(c->node->options.log, "out of memory: the cluster is not notified of consumer '%.*s'",
                    LOG_SLICE(f->name));
    }
    settle_early_consumers(c, s);
    ask(c);
}

/* ---- until there is room ---- */

struct clustered_awaited {
    struct clustered_awaited *next;
    struct js_clustered *clustered;
    struct net_timer timer;
    struct stream_assignment *now; /* shared */
};

static void drop_awaited(struct clustered_awaited **at)
{
    struct clustered_awaited *w = *at;
    *at = w->next;
    net_disarm(w->clustered->node->api_loop, &w->timer);
    stream_assignment_free(w->now);
    free(w);
}

static void look(void *ctx)
{
    struct clustered_awaited *w = ctx;
    struct js_clustered *c = w->clustered;
    slice account = client_info_owner(&w->now->client), name = w->now->config.name;
    const struct js_account *a = js_account_find(c->node, account);
    const struct asset_stream *s = meta_engine_stream(c->table, account, name);
    bool wanted = a != NULL && s != NULL && s->now == w->now;
    if (wanted && (names_get(&a->streams, name) != NULL || js_restore_is_running(c->node, account, name))) {
        js_node_arm(c->node, &w->timer, SOON, look, w);
        return;
    }
    if (wanted)
        js_clustered_run_with_consumers(c, s);
    struct clustered_awaited **at = &c->awaited;
    while (*at != w)
        at = &(*at)->next;
    drop_awaited(at);
}

void js_clustered_await_end(struct js_clustered *c, const struct meta_change *m)
{
    JS_ASSERT_API_LOOP(c->node);
    struct clustered_awaited *w = calloc(1, sizeof(*w));
    if (w == NULL) {
        log_err(c->node->options.log, "out of memory: the backup of stream '%.*s' is not taken",
                LOG_SLICE(m->stream->config.name));
        return;
    }
    w->clustered = c;
    w->now = stream_assignment_ref((struct stream_assignment *)(uintptr_t)m->stream);
    w->next = c->awaited;
    c->awaited = w;
    js_node_arm(c->node, &w->timer, SOON, look, w);
}

void js_clustered_drop_restored(struct js_clustered *c)
{
    JS_ASSERT_API_LOOP(c->node);
    while (c->awaited != NULL)
        drop_awaited(&c->awaited);
    net_disarm(c->node->api_loop, &c->missing);
    while (c->restored_consumers != NULL)
        drop(&c->restored_consumers);
}
