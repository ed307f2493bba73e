#include "jetstream/node/view.h"
#include "jetstream/catalog/captures.h"

#include "jetstream/assignments/assignment.h"
#include "jetstream/assignments/meta_engine.h"
#include "jetstream/config/consumer_settings.h"
#include "jetstream/config/js_time.h"
#include "jetstream/config/tier_settings.h"
#include "jetstream/node/clustered/clustered.h"
#include "jetstream/node/consumers/consumer_replica.h"
#include "jetstream/node/hosted/hosted.h"
#include "jetstream/node/view_figures.h"
#include "jetstream/stream/policy.h"

/* ---- accounts ---- */

struct net_loop *js_view_api_loop(const struct js_node *n)
{
    return n->api_loop;
}

/* Returns what the account's streams reserve on this server. A cluster's catalog has those of all servers. */
static uint64_t reserved_here(const struct js_node *n, const struct catalog_account *m, slice account,
                              enum store_kind kind)
{
    const struct js_clustered *c = n->clustered;
    const struct catalog_totals t = catalog_account_totals(m, 0);
    uint64_t all = kind == STORE_MEMORY ? t.reserved[STORE_MEMORY] : t.reserved_on_disk, here = 0;
    if (all == 0 || c == NULL || c->table == NULL)
        return all;
    const struct names *streams = meta_engine_streams(c->table, account);
    for (size_t i = 0; streams != NULL && i < streams->count; i++) {
        const struct asset_stream *s = streams->items[i].value;
        if (s->now != NULL && s->now->config.storage == kind &&
            asset_group_has(&s->now->group, slice_str(c->self)))
            here += (uint64_t)stream_reserved_bytes(&s->now->config);
    }
    return here;
}

void js_view_accounts(const struct js_node *n, void (*fn)(void *ctx, const struct js_account_view *),
                      void *ctx)
{
    JS_ASSERT_API_LOOP(n);
    for (const struct js_account *a = n->accounts; a != NULL; a = a->next) {
        const struct catalog_account *m = catalog_find_account(n->meta, a->account->name);
        if (m == NULL)
            continue;
        fn(ctx,
           &(struct js_account_view){.name = a->account->name,
                                     .tag = accounts_tag(accounts_now(n->options.accounts), a->account),
                                     .memory = account_usage_local(&a->usage, USAGE_ALL, STORE_MEMORY),
                                     .storage = account_usage_local(&a->usage, USAGE_ALL, STORE_FILE),
                                     .max_memory = account_usage_limit(&a->usage, STORE_MEMORY),
                                     .max_storage = account_usage_limit(&a->usage, STORE_FILE),
                                     .reserved_memory = reserved_here(n, m, a->account->name, STORE_MEMORY),
                                     .reserved_storage = reserved_here(n, m, a->account->name, STORE_FILE),
                                     .requests = m->requests,
                                     .errors = m->errors});
    }
}

struct dead_letter_walk {
    void (*fn)(void *ctx, const struct js_dead_letter_view *);
    void *ctx;
    struct js_dead_letter_view view;
};

static void increment_stream_count(void *ctx, const void *)
{
    ((struct dead_letter_walk *)ctx)->view.streams++;
}

static void visit_dead_letter_stream(void *ctx, const void *owner)
{
    struct dead_letter_walk *w = ctx;
    w->view.stream = ((const struct catalog_stream *)owner)->name;
    w->fn(w->ctx, &w->view);
}

static void visit_dead_letter_streams(const struct catalog_stream *s, struct dead_letter_walk w)
{
    for (size_t i = 0; i < s->consumers.count; i++) {
        const struct catalog_consumer *c = s->consumers.items[i].value;
        const struct consumer_settings settings = consumer_settings_of(&c->config);
        if (settings.dead_letter.len == 0)
            continue;
        char text[CONSUMER_SETTING_TEXT_MAX];
        struct codec_out out = codec_out_on(text, sizeof text);
        consumer_settings_put_pattern(&settings, &out);
        w.view = (struct js_dead_letter_view){.account = s->account->name,
                                              .pattern = codec_out_slice(&out),
                                              .origin = s->name,
                                              .consumer = c->name};
        subject_owners_each(&s->account->subject_owners, w.view.pattern, increment_stream_count, &w);
        subject_owners_each(&s->account->subject_owners, w.view.pattern, visit_dead_letter_stream, &w);
    }
}

void js_view_each_dead_letter_stream(const struct js_node *n,
                                     void (*fn)(void *ctx, const struct js_dead_letter_view *), void *ctx)
{
    JS_ASSERT_API_LOOP(n);
    for (const struct js_account *a = n->accounts; a != NULL; a = a->next) {
        const struct catalog_account *m = catalog_find_account(n->meta, a->account->name);
        for (size_t i = 0; m != NULL && i < m->streams.count; i++)
            visit_dead_letter_streams(m->streams.items[i].value,
                                      (struct dead_letter_walk){.fn = fn, .ctx = ctx});
    }
}

uint32_t js_view_find_capturing_stream(const struct js_node *n, slice account, slice subject,
                                       bool *is_certain)
{
    const uint32_t captor = catalog_find_capturing_stream(n->meta, account, subject, is_certain);
    *is_certain &= !n->options.clustering.on || atomic_load(&n->member.is_led);
    return captor;
}

size_t js_view_queued_requests(struct js_node *n)
{
    JS_ASSERT_API_LOOP(n);
    size_t count = 0;
    for (struct js_account *a = n->accounts; a != NULL; a = a->next)
        count += mailbox_count(&a->box.mail);
    return count;
}

/* Returns true unless the meta group has assigned the stream or consumer to this server. Other servers may
 * have it. */
static bool is_absent(const struct js_clustered *c, slice account, slice stream, slice consumer)
{
    const struct asset_stream *s = meta_engine_stream(c->table, account, stream);
    const struct consumer_assignment *a =
        s == NULL || consumer.len == 0 ? NULL : meta_engine_consumer(s, consumer);
    return s == NULL || (consumer.len > 0 && a == NULL) ||
           !asset_group_has(a != NULL ? &a->group : &s->now->group, slice_str(c->self));
}

enum js_view_missing js_view_missing(const struct js_node *n, slice account, slice stream, slice consumer)
{
    JS_ASSERT_API_LOOP(n);
    const struct catalog_account *a = account.len == 0 ? NULL : catalog_find_account(n->meta, account);
    if (account.len == 0 || (a != NULL && stream.len == 0))
        return JS_VIEW_ALL_THERE;
    if (a == NULL)
        return JS_VIEW_NO_ACCOUNT;
    if (n->clustered != NULL && is_absent(n->clustered, account, stream, SLICE_EMPTY))
        return JS_VIEW_NO_STREAM;
    if (n->clustered != NULL && consumer.len > 0)
        return is_absent(n->clustered, account, stream, consumer) ? JS_VIEW_NO_CONSUMER : JS_VIEW_ALL_THERE;
    const struct catalog_stream *s = catalog_stream(a, stream);
    if (s == NULL)
        return JS_VIEW_NO_STREAM;
    return consumer.len > 0 && catalog_consumer(s, consumer) == NULL ? JS_VIEW_NO_CONSUMER
                                                                     : JS_VIEW_ALL_THERE;
}

/* ---- the walk ---- */

void js_view_begin(struct js_node *n, struct net_loop *l, struct js_view_walk *w)
{
    JS_ASSERT_OWNER(&n->shards[l->index]);
    struct js_shard *s = &n->shards[l->index];
    *w = (struct js_view_walk){.at = s->streams, .next = s->walks};
    s->walks = w;
}

struct hosted_stream *js_view_next(struct js_view_walk *w)
{
    struct hosted_stream *h = w->at;
    /* Skips streams that are still opening or already closing. */
    while (h != NULL && !hosted_stream_is_open(h))
        h = h->next;
    w->at = h == NULL ? NULL : h->next;
    return h;
}

void js_view_end(struct js_node *n, struct net_loop *l, struct js_view_walk *w)
{
    JS_ASSERT_OWNER(&n->shards[l->index]);
    SLIST_UNLINK(&n->shards[l->index].walks, w, next);
}

/* ---- a stream ---- */

/* The counts are unreliable after a failed write: the store can look empty or hold a part of a batch. */
static bool has_reliable_message_counts(const struct hosted_stream *h)
{
    return stream_read_error(h->engine) == STORE_OK;
}

void js_view_stream(struct hosted_stream *h, struct js_stream_view *v)
{
    JS_ASSERT_OWNER(h->shard);
    const struct store_state st =
        has_reliable_message_counts(h) ? hosted_store_state(h) : (struct store_state){0};
    *v = (struct js_stream_view){.account = h->account->name,
                                 .name = slice_str(h->name),
                                 .messages = st.msgs,
                                 .bytes = st.bytes,
                                 .consumers = stream_consumer_count(h->engine),
                                 .leads = hosted_stream_leads(h),
                                 .consumers_led = h->consumers.hosted.count,
                                 .engine = h->engine};
}

static bool is_direct(const struct consumer_config *config)
{
    return config->direct || config->sourcing;
}

/* Opens the JSON object of a consumer. For the first consumer it also writes the key and opens the array. */
static void begin_consumer(struct codec_json_writer *w, const char *key, bool *any)
{
    if (!*any) {
        codec_json_key(w, slice_str(key));
        codec_json_array(w);
    }
    *any = true;
    codec_json_object(w);
}

/* Writes the field `cluster` of the stream, or of a consumer, whose replica may be NULL. An R1 asset names
 * this server as its leader. */
static void put_cluster(const struct hosted_stream *h, bool consumer, const struct consumer_replica *r,
                        struct codec_json_writer *w)
{
    const struct js_node *n = h->shard->node;
    codec_json_key(w, SLICE_LIT("cluster"));
    if (consumer ? r != NULL : replica_group(h) != NULL) {
        if (consumer)
            consumer_replica_put(r, w);
        else
            replica_put(h, w);
        return;
    }
    codec_json_object(w);
    if (n->clustered != NULL)
        codec_json_put_string(w, "name", n->options.clustering.name);
    codec_json_put_string(w, "leader", n->options.server);
    codec_json_object_end(w);
}

static slice consumer_leader_name(const struct hosted_stream *h, const struct consumer_replica *r)
{
    const struct js_node *n = h->shard->node;
    if (r == NULL)
        return n->clustered != NULL ? n->options.server : SLICE_EMPTY;
    const struct js_peer *leader = js_node_peer(r->member.node, consumer_replica_leader(r));
    return leader != NULL ? leader->name : SLICE_EMPTY;
}

void js_view_each_consumer(struct hosted_stream *h, bool direct,
                           void (*fn)(void *ctx, const struct js_consumer_view *), void *ctx)
{
    JS_ASSERT_OWNER(h->shard);
    for (size_t i = 0; i < h->consumers.hosted.count; i++) {
        struct hosted_consumer *c = h->consumers.hosted.items[i].value;
        const struct consumer_config *config = consumer_config(c->engine);
        if (is_direct(config) == direct)
            fn(ctx,
               &(struct js_consumer_view){consumer_name(c->engine), config->description,
                                          consumer_leader_name(h, c->replica), h, c->engine, c->replica});
    }
    for (const struct consumer_replica *r = h->consumers.replicas; r != NULL; r = r->next) {
        if (consumer_replica_is_follower(r) && is_direct(&r->config) == direct)
            fn(ctx, &(struct js_consumer_view){slice_str(r->name), r->config.description,
                                               consumer_leader_name(h, r), h, NULL, r});
    }
}

struct consumer_figures js_view_consumer_figures(const struct js_consumer_view *c)
{
    return c->engine != NULL ? consumer_monitor_figures(c->engine, js_shard_now(c->stream->shard))
                             : consumer_follower_figures(&c->replica->config,
                                                         consumer_store_state(c->replica->instance.state));
}

/* A follower writes nothing: only the leader runs the consumer and knows the lag of the followers. */
void js_view_write_consumer_details(const struct js_consumer_view *c, struct codec_json_writer *w)
{
    if (c->engine != NULL)
        consumer_write_midge_info(w, c->engine);
    if (c->engine != NULL && c->replica != NULL)
        put_cluster(c->stream, true, c->replica, w);
}

struct consumer_list {
    struct codec_json_writer *writer;
    const char *key;
    bool config, any;
};

static void write_consumer(void *ctx, const struct js_consumer_view *c)
{
    struct consumer_list *l = ctx;
    begin_consumer(l->writer, l->key, &l->any);
    if (c->engine != NULL)
        consumer_monitor_info_write(l->writer, c->engine, js_shard_now(c->stream->shard), l->config);
    else
        consumer_replica_view(c->replica, l->writer, l->config);
    if (c->stream->shard->node->clustered != NULL)
        put_cluster(c->stream, true, c->replica, l->writer);
    codec_json_object_end(l->writer);
}

static void write_consumers(struct hosted_stream *h, struct codec_json_writer *w, const char *key,
                            bool direct, int parts)
{
    struct consumer_list list = {.writer = w, .key = key, .config = (parts & JS_VIEW_CONFIG) != 0};
    js_view_each_consumer(h, direct, write_consumer, &list);
    if (list.any)
        codec_json_array_end(w);
}

static void put_raw(struct codec_json_writer *w, const char *key, struct codec_out *value)
{
    if (value->len > 0 && codec_out_ok(value)) {
        codec_json_key(w, slice_str(key));
        codec_json_raw(w, codec_out_slice(value));
    }
    free(value->ptr);
}

/* Writes the status of the stream's mirror or sources. */
static void write_origins(struct hosted_stream *h, struct codec_json_writer *w)
{
    struct codec_out mirror = js_out(), sources = js_out();
    hosted_source_write(h, &mirror, &sources);
    put_raw(w, "mirror", &mirror);
    put_raw(w, "sources", &sources);
}

static void put_consumer_group(struct codec_json_writer *w, slice name, slice group, bool *any)
{
    if (group.len == 0)
        return;
    begin_consumer(w, "consumer_raft_groups", any);
    codec_json_put_string(w, "name", name);
    codec_json_put_string(w, "raft_group", group);
    codec_json_object_end(w);
}

/* In a cluster, the assignment of a stream or consumer with one replica has a group name too. */
static slice group_name_of(const struct hosted_stream *h)
{
    return h->replica != NULL ? replica_member(h)->config.name : slice_str(h->group.name);
}

static void write_groups(const struct hosted_stream *h, struct codec_json_writer *w, bool consumers)
{
    bool any = false;
    const slice group = group_name_of(h);
    if (group.len == 0)
        return;
    codec_json_put_string(w, "stream_raft_group", group);
    for (size_t i = 0; consumers && i < h->consumers.hosted.count; i++) {
        const struct hosted_consumer *c = h->consumers.hosted.items[i].value;
        if (c->replica == NULL)
            put_consumer_group(w, h->consumers.hosted.items[i].name, slice_str(c->group.name), &any);
    }
    for (const struct consumer_replica *r = consumers ? h->consumers.replicas : NULL; r != NULL; r = r->next)
        put_consumer_group(w, slice_str(r->name), r->member.config.name, &any);
    if (any)
        codec_json_array_end(w);
}

void js_view_groups(const struct hosted_stream *h,
                    void (*fn)(void *ctx, slice name, const struct raft_group *), void *ctx)
{
    JS_ASSERT_OWNER(h->shard);
    if (replica_group(h) != NULL)
        fn(ctx, replica_member(h)->config.name, replica_group(h));
    for (const struct consumer_replica *r = h->consumers.replicas; r != NULL; r = r->next)
        fn(ctx, r->member.config.name, r->member.group);
}

struct js_stream_figures js_view_stream_figures(struct hosted_stream *h)
{
    JS_ASSERT_OWNER(h->shard);
    const struct stream_config *config = stream_config(h->engine);
    return (struct js_stream_figures){
        .account = h->account->name,
        .name = slice_str(h->name),
        .raft_group = group_name_of(h),
        .leader = replica_group(h) == NULL ? h->shard->node->options.server : SLICE_EMPTY,
        .max_msgs = config->max_msgs,
        .max_bytes = config->max_bytes,
        .has_state = has_reliable_message_counts(h),
        .numbers = has_reliable_message_counts(h) ? stream_figures_of(h->engine) : (struct stream_figures){}};
}

uint64_t js_view_count_matching_messages(struct hosted_stream *h, struct store_filter filter)
{
    JS_ASSERT_OWNER(h->shard);
    return stream_match_count_upper_bound(h->engine, filter);
}

struct store *js_view_stream_store(struct hosted_stream *h)
{
    JS_ASSERT_OWNER(h->shard);
    return stream_store(h->engine);
}

void js_view_write_stream_details(struct hosted_stream *h, struct codec_json_writer *w)
{
    if (replica_group(h) != NULL)
        put_cluster(h, false, NULL, w);
    if (has_reliable_message_counts(h))
        stream_write_tier_state(h->engine, w);
    write_origins(h, w);
}

void js_view_write(struct hosted_stream *h, struct codec_json_writer *w, int parts)
{
    JS_ASSERT_OWNER(h->shard);
    codec_json_put_string(w, "name", slice_str(h->name));
    js_time_put(w, "created", stream_created(h->engine));
    put_cluster(h, false, NULL, w);
    if (parts & JS_VIEW_CONFIG) {
        codec_json_key(w, SLICE_LIT("config"));
        stream_config_write(w, stream_config(h->engine));
    }
    if (has_reliable_message_counts(h)) {
        codec_json_key(w, SLICE_LIT("state"));
        stream_state_write(h->engine, w, &(struct stream_info_options){.lists = NULL});
    } else {
        parts &= ~(JS_VIEW_CONSUMERS | JS_VIEW_DIRECT);
    }
    if (parts & JS_VIEW_CONSUMERS)
        write_consumers(h, w, "consumer_detail", false, parts);
    if (parts & JS_VIEW_DIRECT)
        write_consumers(h, w, "direct_consumer_detail", true, parts);
    write_origins(h, w);
    if (parts & JS_VIEW_RAFT)
        write_groups(h, w, (parts & JS_VIEW_CONSUMERS) != 0);
}

/* ---- the node ---- */

const char *js_view_dir(const struct js_node *n)
{
    return n->dir;
}

int64_t js_view_max(const struct js_node *n, bool memory)
{
    return atomic_load(memory ? &n->max_memory : &n->max_storage);
}

const struct js_node_options *js_view_options(const struct js_node *n)
{
    return &n->options;
}

/* ---- assignments ---- */

/* Entry 0 is the stream, and its consumers follow. Returns false for an entry that monitoring does not list:
 * one that is being removed, or the consumer of a mirror or source. */
static bool read_entry(const struct asset_stream *s, size_t entry, struct js_assignment_view *v)
{
    v->name = (struct js_view_name){.account = s->account, .stream = s->name};
    v->is_ephemeral = false;
    if (s->now == NULL)
        return false;
    if (entry == 0) {
        v->stopped = s->stopped;
        v->config = s->now->stream;
        v->peers = s->now->group.peers;
        v->created = js_time_ns(s->now->created);
        return true;
    }
    const struct asset_consumer *c = s->consumers.items[entry - 1].value;
    if (c->now == NULL || is_direct(&c->now->config))
        return false;
    v->name.consumer = c->name;
    v->stopped = c->stopped;
    v->is_ephemeral = c->now->config.durable_name.len == 0 &&
                      consumer_config_replicas(&c->now->config, &s->now->config) == 1;
    v->config = c->now->consumer;
    v->peers = c->now->group.peers;
    v->created = js_time_ns(c->now->created);
    return true;
}

bool js_view_next_assignment(const struct js_node *n, struct js_assignment_cursor *at,
                             struct js_assignment_view *v)
{
    JS_ASSERT_API_LOOP(n);
    if (n->clustered == NULL || n->clustered->table == NULL)
        return false;
    const struct names *accounts = meta_engine_accounts(n->clustered->table);
    while (at->account < accounts->count) {
        const struct names *streams = meta_engine_streams_of(accounts->items[at->account].value);
        const struct asset_stream *s = at->stream < streams->count ? streams->items[at->stream].value : NULL;
        if (s == NULL)
            *at = (struct js_assignment_cursor){.account = at->account + 1};
        else if (at->entry > s->consumers.count)
            *at = (struct js_assignment_cursor){.account = at->account, .stream = at->stream + 1};
        else if (read_entry(s, at->entry++, v))
            return true;
    }
    return false;
}

size_t js_view_meta_members(const struct js_node *n, raft_id *ids, size_t room)
{
    JS_ASSERT_API_LOOP(n);
    const struct js_cluster *c = js_node_cluster(n);
    const struct raft_group *meta = c == NULL ? NULL : js_cluster_meta(c);
    size_t count = 0;
    if (meta == NULL)
        return 0;
    const struct raft_status status = js_group_state(meta);
    for (; count < room && count < status.peers.count; count++)
        ids[count] = status.peers.ids[count];
    return count;
}

uint64_t js_view_mqtt_dropped(const struct js_node *n)
{
    return atomic_load_explicit(&n->mqtt_dropped, memory_order_relaxed);
}
