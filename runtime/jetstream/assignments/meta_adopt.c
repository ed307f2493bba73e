/* Assigns streams and consumers that already exist on a server, and removes inactive consumers. */
#include "jetstream/assignments/meta_lead_private.h"
#include "jetstream/config/document.h"
#include "jetstream/config/fields.h"
#include "jetstream/catalog/catalog.h"

#include "base/must.h"
#include "base/s2.h"

#include <stdlib.h>

struct notice {
    void *memory;
    slice account, stream, consumer;
    struct js_time created;
    slice config, state; /* JSON */
};

#define N struct notice
static const struct codec_json_field notice_rows[] = {
    FIELD(N, account, CODEC_JSON_T_STRING, KEEP),  FIELD(N, stream, CODEC_JSON_T_STRING, KEEP),
    FIELD(N, consumer, CODEC_JSON_T_STRING, KEEP), FIELD_TIME_FIXED(N, created, "created"),
    FIELD(N, config, CODEC_JSON_T_RAW, KEEP),      FIELD(N, state, CODEC_JSON_T_RAW, OMIT),
};
#undef N
static const struct codec_json_table create_table =
    CODEC_JSON_TABLE("server.consumerAssignmentCreate", struct notice, notice_rows);
static const struct codec_json_table delete_table = {"server.consumerAssignmentDelete", notice_rows, 4,
                                                     sizeof(struct notice)};

/* A request with a state is a byte 1, followed by the compressed JSON. */
static void put_compressed_request(struct codec_out *out, slice json)
{
    struct s2_table *t = must_malloc(sizeof(*t));
    uint8_t *packed = malloc(s2_stream_bound(S2_FAST, json.len));
    codec_out_byte(out, 1);
    if (packed != NULL)
        codec_out_put(out, slice_make(packed, s2_stream_encode(t, S2_FAST, json, packed)));
    else
        out->len = out->cap + 1;
    free(t);
    free(packed);
}

size_t meta_consumer_request_write(struct codec_out *out, const struct asset_stream *s, slice name,
                                   int64_t created, const struct consumer_config *c, slice state)
{
    SCOPED_OUT config = js_out(), json = js_out();
    struct codec_json_writer w = codec_json_writer_on(&config);
    if (c != NULL)
        consumer_config_write(&w, c);
    const struct notice n = {.account = s->account,
                             .stream = s->name,
                             .consumer = name,
                             .created = js_time_at(created),
                             .config = codec_out_slice(&config),
                             .state = state};
    w = codec_json_writer_on(&json);
    if (codec_out_ok(&config))
        codec_json_write(&w, c != NULL ? &create_table : &delete_table, &n);
    if (!codec_out_ok(&config) || !codec_out_ok(&json))
        out->len = out->cap + 1;
    else if (state.len > 0)
        put_compressed_request(out, codec_out_slice(&json));
    else
        codec_out_put(out, codec_out_slice(&json));
    return json.len;
}

/* Parses a request to adopt a consumer, which may be compressed. Returns false on failure, but sets `*f` only
 * if the request exceeds the size limit. */
static bool read_create(slice body, struct notice *n, struct js_failure *f)
{
    struct js_failure unread = {0};
    uint8_t *json;
    size_t len;
    if (body.len == 0 || body.ptr[0] != 1)
        return js_document_read(&create_table, n, body, true, &unread);
    enum s2_rc rc = s2_stream_decode(slice_from(body, 1), META_ENTRY_MAX, &json, &len);
    if (rc == S2_TOO_LARGE)
        return js_fail_text(f, JS_ERR_RAFT_GENERAL,
                            "a consumer's state is larger than the limit of %zu bytes", META_ENTRY_MAX);
    if (rc != S2_OK)
        return false;
    bool ok = js_document_read(&create_table, n, slice_make(json, len), true, &unread);
    free(json);
    return ok;
}

/* Writes the assignment and parses it back, as other servers will. Returns NULL if that fails or the consumer
 * is unsupported. */
static struct consumer_assignment *reparse_assignment(const struct consumer_assignment *a)
{
    SCOPED_OUT entry = js_out();
    struct js_failure unread = {0};
    consumer_assignment_write(&entry, META_ASSIGN_CONSUMER, a);
    struct consumer_assignment *read =
        codec_out_ok(&entry)
            ? consumer_assignment_read(META_ASSIGN_CONSUMER, slice_from(codec_out_slice(&entry), 1), &unread)
            : NULL;
    if (read == NULL || read->unsupported == NULL)
        return read;
    consumer_assignment_free(read);
    return NULL;
}

static bool adopt(struct meta_lead *l, const struct stream_assignment *s, const struct notice *n,
                  struct js_failure *f)
{
    struct consumer_assignment a = {.client = s->client,
                                    .has_client = true,
                                    .created = n->created,
                                    .name = n->consumer,
                                    .stream_name = n->stream,
                                    .consumer = n->config,
                                    .state = n->state,
                                    .has_group = true};
    struct consumer_assignment *read = reparse_assignment(&a);
    struct js_failure no_place = {0};
    struct group_builder d;
    bool ok = true;
    lead_refresh(l, false);
    if (read != NULL && lead_place_consumer(l, s, &read->config, &d, &no_place)) {
        a.group = *regroup_done(&d);
        ok = lead_propose_consumer(
            l, n->state.len > 0 ? META_ASSIGN_CONSUMER_COMPRESSED : META_ASSIGN_CONSUMER, &a, f);
    }
    consumer_assignment_free(read);
    return ok;
}

bool meta_lead_adopt_consumer_of(struct meta_lead *l, int64_t stream_created, slice body,
                                 struct js_failure *f)
{
    struct notice n = {0};
    bool ok = true;
    if (!read_create(body, &n, f))
        return f->error == JS_OK;
    const struct asset_stream *s = meta_engine_stream(l->ahead, n.account, n.stream);
    if (s != NULL && (stream_created == STORE_TIME_NONE || js_time_ns(s->now->created) == stream_created) &&
        n.consumer.len > 0 && n.config.len > 0 && meta_engine_consumer(s, n.consumer) == NULL)
        ok = adopt(l, s->now, &n, f);
    js_document_free(&create_table, &n);
    return ok;
}

bool meta_lead_adopt_consumer(struct meta_lead *l, slice body, struct js_failure *f)
{
    return meta_lead_adopt_consumer_of(l, STORE_TIME_NONE, body, f);
}

bool meta_lead_adopt_stream(struct meta_lead *l, slice account, const struct stream_config *c,
                            int64_t created, slice peer, struct js_failure *f)
{
    const struct placement_state *placement_view = lead_refresh(l, false);
    const struct placement_member *m = placement_member(placement_view, peer);
    struct client_info client = {.account = account};
    const struct meta_request req = {&client, SLICE_EMPTY, SLICE_EMPTY, created, SLICE_EMPTY, false};
    struct group_builder d = {.group = {.store = c->storage}};
    struct stream_assignment a = lead_assignment_for(&req);
    char sync[LEAD_SYNC_LEN];
    if (m == NULL || m->peer == NULL || meta_engine_stream(l->ahead, account, c->name) != NULL)
        return true; /* The server repeats its request. */
    peer_set_add(&d.peers, placement_id(m));
    d.group.cluster = m->peer->cluster;
    d.group.preferred = placement_id(m);
    regroup_name(&d, 'S', 1, &l->placement_view);
    a.config = *c;
    a.config.num_replicas = 1;
    a.sync = lead_sync(l, sync);
    a.group = *regroup_done(&d);
    return lead_propose_stream(l, META_ASSIGN_STREAM, &a, f);
}

struct offer {
    void *memory;
    slice account, stream, peer;
    struct js_time created;
    slice config; /* JSON */
};

#define F struct offer
static const struct codec_json_field offer_rows[] = {
    FIELD(F, account, CODEC_JSON_T_STRING, KEEP), FIELD(F, stream, CODEC_JSON_T_STRING, KEEP),
    FIELD(F, peer, CODEC_JSON_T_STRING, OMIT),    FIELD_TIME_FIXED(F, created, "created"),
    FIELD(F, config, CODEC_JSON_T_RAW, KEEP),
};
#undef F
static const struct codec_json_table offer_table = CODEC_JSON_TABLE("midge.adopt", struct offer, offer_rows);

void meta_offer_write(struct codec_out *out, slice account, slice stream, slice peer, int64_t created,
                      const struct stream_config *config)
{
    SCOPED_OUT json = js_out();
    struct codec_json_writer w = codec_json_writer_on(&json);
    stream_config_write(&w, config);
    const struct offer o = {NULL, account, stream, peer, js_time_at(created), codec_out_slice(&json)};
    w = codec_json_writer_on(out);
    if (codec_out_ok(&json))
        codec_json_write(&w, &offer_table, &o);
    else
        out->len = out->cap + 1;
}

bool meta_lead_take_offer(struct meta_lead *l, slice body,
                          struct catalog_account *(*find)(void *ctx, slice name), void *ctx,
                          struct js_failure *f)
{
    struct offer o = {0};
    struct stream_config config;
    struct js_failure unread = {0};
    bool ok = true;
    if (!js_document_read(&offer_table, &o, body, true, &unread))
        return true;
    struct catalog_account *a = find(ctx, o.account);
    if (a != NULL && catalog_stream(a, o.stream) == NULL &&
        stream_config_read(o.config, false, &config, &unread)) {
        if (config.num_replicas <= 1 &&
            !subject_owners_find_overlap(&a->subject_owners, &config.subjects, NULL))
            ok = meta_lead_adopt_stream(l, o.account, &config, js_time_ns(o.created), o.peer, f);
        stream_config_free(&config);
    }
    js_document_free(&offer_table, &o);
    return ok;
}

/* Returns the same group without a log, on the member alone. It points into the builder. */
static struct asset_group group_on(const struct asset_group *old, const struct placement_member *m,
                                   struct group_builder *d)
{
    *d = (struct group_builder){.group = {.name = old->name,
                                          .store = old->store,
                                          .cluster = m->peer->cluster,
                                          .preferred = placement_id(m)}};
    peer_set_add(&d->peers, placement_id(m));
    return *regroup_done(d);
}

/* Reassigns a stream and its consumers to the member. The consumers go first, so that the server finds them
 * assigned when it opens the stream. */
static bool hand_over(struct meta_lead *l, const struct asset_stream *s, const struct placement_member *m,
                      struct js_failure *f)
{
    struct group_builder d;
    for (size_t i = 0; i < s->consumers.count; i++) {
        struct consumer_assignment k = *((const struct asset_consumer *)s->consumers.items[i].value)->now;
        k.subject = k.reply = k.state = SLICE_EMPTY;
        k.group = group_on(&k.group, m, &d);
        if (!lead_propose_consumer(l, META_ASSIGN_CONSUMER, &k, f))
            return false;
    }
    struct stream_assignment a = *s->now;
    a.subject = a.reply = a.restore_state = SLICE_EMPTY;
    a.group = group_on(&a.group, m, &d);
    return lead_propose_stream(l, META_ASSIGN_STREAM, &a, f);
}

bool meta_lead_rename_server(struct meta_lead *l, slice former, slice peer, struct js_failure *f)
{
    const struct placement_state *placement_view = lead_refresh(l, false);
    const struct placement_member *m = placement_member(placement_view, peer);
    if (m == NULL || m->peer == NULL || placement_online(placement_view, former))
        return true; /* The server repeats its request. */
    for (struct meta_walk w = {.table = l->ahead}; meta_walk_next(&w);) {
        const struct asset_group *g = &w.stream->now->group;
        if (!group_has_log(g) && asset_group_has(g, former) && !hand_over(l, w.stream, m, f))
            return false;
    }
    return true;
}

/* Returns the cluster of all the group's servers if the group has another name for it, or an empty slice. */
static slice new_cluster_of(const struct placement_state *placement_view, const struct asset_group *g)
{
    slice name = SLICE_EMPTY;
    for (size_t i = 0; !g->has_desired && g->cluster.len > 0 && i < g->peers.count; i++) {
        const struct placement_member *m = placement_member(placement_view, g->peers.items[i]);
        if (m == NULL || m->peer == NULL || !m->peer->online || slice_eq(m->peer->cluster, g->cluster) ||
            (i > 0 && !slice_eq(m->peer->cluster, name)))
            return SLICE_EMPTY;
        name = m->peer->cluster;
    }
    return name;
}

/* The stream goes last, so that a later leader completes what this one has begun. */
static bool rename_cluster(struct meta_lead *l, const struct asset_stream *s, slice name,
                           struct js_failure *f)
{
    for (size_t i = 0; i < s->consumers.count; i++) {
        struct consumer_assignment k = *((const struct asset_consumer *)s->consumers.items[i].value)->now;
        k.subject = k.reply = k.state = SLICE_EMPTY;
        k.group.cluster = name;
        if (!lead_propose_consumer(l, META_ASSIGN_CONSUMER, &k, f))
            return false;
    }
    struct stream_assignment a = *s->now;
    a.subject = a.reply = a.restore_state = SLICE_EMPTY;
    a.group.cluster = name;
    return lead_propose_stream(l, META_ASSIGN_STREAM, &a, f);
}

bool meta_lead_rename_clusters(struct meta_lead *l, struct js_failure *f)
{
    const struct placement_state *placement_view = lead_refresh(l, false);
    for (struct meta_walk w = {.table = l->ahead}; meta_walk_next(&w);) {
        slice name = new_cluster_of(placement_view, &w.stream->now->group);
        if (name.len > 0 && !rename_cluster(l, w.stream, name, f))
            return false;
    }
    return true;
}

/* The creation time must match, because a newer consumer may have the same name by now. */
bool meta_lead_expire_consumer(struct meta_lead *l, slice body, struct js_failure *f)
{
    struct notice n = {0};
    struct js_failure unread = {0};
    bool ok = true;
    if (!js_document_read(&delete_table, &n, body, true, &unread))
        return true;
    const struct asset_stream *s = meta_engine_stream(l->ahead, n.account, n.stream);
    const struct consumer_assignment *c = s == NULL ? NULL : meta_engine_consumer(s, n.consumer);
    if (c != NULL && js_time_cmp(c->created, n.created) == 0) {
        struct consumer_assignment a = *c;
        a.reply = SLICE_EMPTY;
        ok = lead_propose_consumer(l, META_REMOVE_CONSUMER, &a, f);
    }
    js_document_free(&delete_table, &n);
    return ok;
}
