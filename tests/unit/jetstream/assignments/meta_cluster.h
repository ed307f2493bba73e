/* meta_cluster.h: a cluster of servers as the leader of the meta group sees it, without anything below:
 * entries are committed when the test says so, and each server has a table of its own. The leaders of streams
 * and consumers report their way as real ones do (docs/spec/jetstream-cluster.md 10.2). */
#ifndef TESTS_META_CLUSTER_H
#define TESTS_META_CLUSTER_H

#include "delivery/client_info.h"
#include "jetstream/assignments/meta_lead.h"
#include "jetstream/config/document.h"
#include "store/format/hash.h"
#include "unit.h"

enum { CLUSTER_MAX = 8, CLUSTER_LOG = 200000 };
#define CLUSTER_NOW (INT64_C(1800000000) * 1000000000) /* 2027 */

struct meta_cluster {
    size_t count;
    struct js_peer peers[CLUSTER_MAX];
    struct placement_member members[CLUSTER_MAX];
    bool in[CLUSTER_MAX]; /* in the meta group */
    char names[CLUSTER_MAX][8];
    struct meta_engine *tables[CLUSTER_MAX];
    size_t applied[CLUSTER_MAX]; /* entries of the log */
    struct meta_lead *lead;
    slice *log;
    size_t committed, proposed;
    slice unique_tag;
    int64_t max_ha_assets;
    uint64_t seed;
    int64_t now;
};

static inline void cluster_look(void *ctx, struct placement_state *out)
{
    struct meta_cluster *c = (struct meta_cluster *)ctx;
    size_t n = 0;
    for (size_t i = 0; i < c->count; i++) {
        if (!c->in[i])
            continue;
        struct placement_member *m = &c->members[n++];
        raft_id_text(c->peers[i].id, m->text);
        m->peer = &c->peers[i];
        m->caught_up = true;
    }
    out->members = c->members;
    out->count = n;
    out->unique_tag = c->unique_tag;
    out->max_ha_assets = c->max_ha_assets;
    out->seed = c->seed++ * UINT64_C(0x9E3779B97F4A7C15);
}

static inline bool cluster_propose(void *ctx, slice entry)
{
    struct meta_cluster *c = (struct meta_cluster *)ctx;
    CU_ASSERT_FATAL(c->proposed < CLUSTER_LOG);
    uint8_t *copy = (uint8_t *)malloc(entry.len);
    CU_ASSERT_PTR_NOT_NULL_FATAL(copy);
    c->log[c->proposed++] = slice_make(memcpy(copy, entry.ptr, entry.len), entry.len);
    return true;
}

static inline slice cluster_id(const struct meta_cluster *c, size_t i)
{
    return slice_make((const uint8_t *)&c->peers[i].id, 8);
}

static inline void cluster_elect(struct meta_cluster *c, size_t who)
{
    const struct meta_lead_options o = {
        .table = c->tables[who], .ctx = c, .look = cluster_look, .propose = cluster_propose};
    meta_lead_free(c->lead);
    c->lead = meta_lead_new(&o);
    CU_ASSERT_PTR_NOT_NULL_FATAL(c->lead);
}

static inline void cluster_open(struct meta_cluster *c, size_t count, uint64_t seed)
{
    const struct meta_sink nobody = {0};
    *c = (struct meta_cluster){.count = count, .seed = seed, .now = CLUSTER_NOW};
    c->log = (slice *)calloc(CLUSTER_LOG, sizeof(*c->log));
    CU_ASSERT_PTR_NOT_NULL_FATAL(c->log);
    for (size_t i = 0; i < count; i++) {
        snprintf(c->names[i], sizeof(c->names[i]), "n%zu", i + 1);
        char id[8];
        c->in[i] = true;
        hash_name8(slice_str(c->names[i]), id);
        c->peers[i] = (struct js_peer){.id = raft_id_of(id),
                                       .name = slice_str(c->names[i]),
                                       .cluster = SLICE_LIT("C"),
                                       .online = true,
                                       .jetstream = true,
                                       .selectable = true,
                                       .max_memory = INT64_C(1) << 40,
                                       .max_storage = INT64_C(1) << 40};
        c->tables[i] = meta_engine_new(cluster_id(c, i), &nobody);
        CU_ASSERT_PTR_NOT_NULL_FATAL(c->tables[i]);
    }
    cluster_elect(c, 0);
}

static inline void cluster_close(struct meta_cluster *c)
{
    meta_lead_free(c->lead);
    for (size_t i = 0; i < c->count; i++)
        meta_engine_free(c->tables[i]);
    for (size_t i = 0; i < c->proposed; i++)
        free((void *)(uintptr_t)c->log[i].ptr);
    free(c->log);
}

/* A server takes up to `most` entries that are committed. */
static inline void cluster_apply(struct meta_cluster *c, size_t who, size_t most)
{
    while (most-- > 0 && c->applied[who] < c->committed) {
        struct js_failure why = {0};
        CU_ASSERT_TRUE_FATAL(meta_engine_apply(c->tables[who], c->log[c->applied[who]++], &why));
    }
}

static inline void cluster_commit_all(struct meta_cluster *c)
{
    c->committed = c->proposed;
    for (size_t i = 0; i < c->count; i++)
        cluster_apply(c, i, SIZE_MAX);
}

/* ---- requests ---- */

static inline struct client_info cluster_client(void)
{
    return (struct client_info){.account = SLICE_LIT("A"), .cluster = SLICE_LIT("C")};
}

static inline enum js_error cluster_create(struct meta_cluster *c, const char *json, bool update)
{
    const struct client_info client = cluster_client();
    const struct meta_request ask = {&client, SLICE_LIT("s"), SLICE_LIT("r"), c->now++, SLICE_EMPTY, false};
    struct stream_config config;
    struct js_failure f = {0};
    CU_ASSERT_TRUE_FATAL(stream_config_read(slice_str(json), true, &config, &f));
    bool ok = update ? meta_lead_update_stream(c->lead, &ask, &config, &f)
                     : meta_lead_create_stream(c->lead, &ask, &config, SLICE_EMPTY, &f);
    CU_ASSERT_EQUAL(ok, f.error == JS_OK);
    stream_config_free(&config);
    return f.error;
}

static inline enum js_error cluster_consume(struct meta_cluster *c, const char *stream, const char *name,
                                            const char *json)
{
    const struct client_info client = cluster_client();
    const struct meta_request ask = {&client, SLICE_LIT("s"), SLICE_LIT("r"), c->now++, SLICE_EMPTY, false};
    struct consumer_config config;
    struct js_failure f = {0};
    CU_ASSERT_TRUE_FATAL(consumer_config_read(slice_str(json), true, &config, &f));
    bool ok = meta_lead_put_consumer(c->lead, &ask, slice_str(stream), slice_str(name), &config, &f);
    CU_ASSERT_EQUAL(ok, f.error == JS_OK);
    consumer_config_free(&config);
    return f.error;
}

static inline enum js_error cluster_delete(struct meta_cluster *c, const char *stream, const char *consumer)
{
    const struct client_info client = cluster_client();
    const struct meta_request ask = {&client, SLICE_LIT("s"), SLICE_LIT("r"), c->now++, SLICE_EMPTY, false};
    struct js_failure f = {0};
    if (consumer == NULL)
        meta_lead_delete_stream(c->lead, &ask, slice_str(stream), &f);
    else
        meta_lead_delete_consumer(c->lead, &ask, slice_str(stream), slice_str(consumer), &f);
    return f.error;
}

static inline const struct asset_stream *cluster_stream(const struct meta_cluster *c, const char *name)
{
    return meta_engine_stream(meta_lead_table(c->lead), SLICE_LIT("A"), slice_str(name));
}

/* ---- the leaders of groups ---- */

static inline void put_ids(struct codec_json_writer *w, const char *key, const struct peer_set *ids)
{
    codec_json_key(w, slice_str(key));
    codec_json_array(w);
    for (size_t i = 0; i < ids->count; i++)
        codec_json_string(w, ids->ids[i]);
    codec_json_array_end(w);
}

/* What the leader of a group that is on its way says next. */
static inline void cluster_report(struct meta_cluster *c, slice stream, slice consumer,
                                  const struct asset_group *g, size_t replicas)
{
    const struct group_desired *d = &g->desired;
    struct codec_out out = js_out();
    struct codec_json_writer w = codec_json_writer_on(&out);
    struct peer_set all = {0}, wanted = {0}, members = {0};
    struct js_failure f = {0};
    peer_set_add_all(&all, &g->peers);
    peer_set_add_all(&wanted, &d->peers);
    peer_set_add_all(&members, &d->members);
    codec_json_object(&w);
    codec_json_put_string(&w, "account", SLICE_LIT("A"));
    codec_json_put_string(&w, "stream", stream);
    if (consumer.len > 0)
        codec_json_put_string(&w, "consumer", consumer);
    codec_json_put_string(&w, "id", d->id);
    codec_json_put_uint(&w, "term", 1);
    if (d->term == 1 && d->scale_down) {
        while (wanted.count > replicas)
            wanted.count--;
        put_ids(&w, "scale_down_peers", &wanted);
    } else if (d->term == 1) {
        bool there = true, ready = true;
        for (size_t i = 0; i < wanted.count; i++) {
            there = there && peer_set_has(&all, wanted.ids[i]);
            ready = ready && peer_set_has(&members, wanted.ids[i]);
        }
        if (there && ready) { /* the others may go */
            put_ids(&w, "meta_peers", &wanted);
            put_ids(&w, "members", &wanted);
            codec_json_put_bool(&w, "match", true);
        } else {
            for (size_t i = 0; i < wanted.count; i++)
                peer_set_add(&all, wanted.ids[i]);
            put_ids(&w, "meta_peers", &all);
            put_ids(&w, "members", there ? &wanted : &members);
        }
    }
    codec_json_object_end(&w);
    CU_ASSERT_TRUE(codec_out_ok(&out));
    CU_ASSERT_TRUE(meta_lead_reconcile(c->lead, consumer.len > 0, codec_out_slice(&out), c->now++, &f));
    free(out.ptr);
}

/* Each group on its way makes a step. false: none is. */
static inline bool cluster_step(struct meta_cluster *c)
{
    const struct names *streams = meta_engine_streams(meta_lead_table(c->lead), SLICE_LIT("A"));
    bool any = false;
    for (size_t i = 0; streams != NULL && i < streams->count; i++) {
        const struct asset_stream *s = (const struct asset_stream *)streams->items[i].value;
        size_t replicas = (size_t)s->now->config.num_replicas;
        if (s->now->group.has_desired) {
            cluster_report(c, s->name, SLICE_EMPTY, &s->now->group, replicas);
            any = true;
        }
        for (size_t j = s->consumers.count; j-- > 0;) {
            const struct asset_consumer *o = (const struct asset_consumer *)s->consumers.items[j].value;
            int64_t own = consumer_config_replicas(&o->now->config, &s->now->config);
            if (!o->now->group.has_desired)
                continue;
            cluster_report(c, s->name, o->name, &o->now->group,
                           s->now->config.retention == RETENTION_LIMITS ? (size_t)own : replicas);
            any = true;
        }
    }
    return any;
}

/* Until all are where they have to be. */
static inline void cluster_settle(struct meta_cluster *c)
{
    for (int i = 0; i < 100 && cluster_step(c); i++)
        cluster_commit_all(c);
    CU_ASSERT_FALSE(cluster_step(c));
}

#endif
