#include "jetstream/node/clustered/clustered_adopt.h"

#include "jetstream/cluster/metagroup/group_builder.h"
#include "jetstream/config/document.h"
#include "jetstream/config/fields.h"
#include "jetstream/node/account.h"
#include "jetstream/node/checks.h"
#include "jetstream/node/clustered/adopt_list.h"
#include "jetstream/node/clustered/clustered_api.h"
#include "jetstream/node/clustered/clustered_restored.h"
#include "jetstream/node/node_state.h"
#include "jetstream/node/recovery/load.h"

#include <stdio.h>
#include <stdlib.h>

#define SECOND INT64_C(1000000000)
#define AGAIN  (2 * SECOND)

struct found {
    void *memory;
    slice account, stream, peer;
    struct js_time created;
    slice config; /* JSON */
};

#define F struct found
static const struct codec_json_field rows[] = {
    FIELD(F, account, CODEC_JSON_T_STRING, KEEP), FIELD(F, stream, CODEC_JSON_T_STRING, KEEP),
    FIELD(F, peer, CODEC_JSON_T_STRING, OMIT),    FIELD_TIME_FIXED(F, created, "created"),
    FIELD(F, config, CODEC_JSON_T_RAW, KEEP),
};
#undef F
static const struct codec_json_table table = CODEC_JSON_TABLE("midge.adopt", struct found, rows);

/* ---- the server that has them ---- */

static void ask(struct js_clustered *c, const struct found *f, struct codec_out *config)
{
    struct codec_out out = js_out();
    struct codec_json_writer w = codec_json_writer_on(&out);
    struct found shown = *f;
    shown.config = codec_out_slice(config);
    codec_json_write(&w, &table, &shown);
    if (codec_out_ok(config) && codec_out_ok(&out))
        js_clustered_publish(c, SLICE_LIT("$SYS.JSC.STREAM.ASSIGNMENT.ADOPT"), SLICE_EMPTY,
                             codec_out_slice(&out));
    free(out.ptr);
    free(config->ptr);
}

/* Requests the assignment of a stored stream. Returns false if there is nothing to adopt any more. */
static bool adopt_stream(struct js_clustered *c, struct js_account *a, slice name)
{
    const struct asset_stream *s = meta_engine_stream(c->table, a->account->name, name);
    struct stream_config config;
    int64_t created = js_load_stream(a, name, &config);
    if (created == STORE_TIME_NONE)
        return false; /* the log has said why it cannot be read */
    if (s == NULL) {
        struct codec_out json = js_out();
        struct codec_json_writer w = codec_json_writer_on(&json);
        const struct found found = {.account = a->account->name,
                                    .stream = name,
                                    .peer = slice_str(c->self),
                                    .created = js_time_at(created)};
        stream_config_write(&w, &config);
        ask(c, &found, &json);
    } else if (js_time_ns(s->now->created) != created) {
        log_wrn(c->node->options.log,
                "JetStream stream '%.*s > %.*s' is not adopted by the cluster, which has another one of that "
                "name",
                LOG_SLICE(a->account->name), LOG_SLICE(name));
    }
    stream_config_free(&config);
    return s == NULL;
}

/* Requests the assignments of the listed consumers that the table lacks, and appends them to `left`. */
static void adopt_consumers(struct js_clustered *c, struct js_account *a, const struct adopt_group *g,
                            struct byte_buf *left)
{
    const struct asset_stream *s = meta_engine_stream(c->table, g->account, g->stream);
    if (g->consumers.count == 0 || s == NULL ||
        js_time_ns(s->now->created) != js_load_created(a, g->stream, SLICE_EMPTY))
        return;
    struct found_consumer *all = js_load_read_consumers(a, s->name);
    for (const struct found_consumer *f = all; f != NULL; f = js_load_next(f)) {
        struct found_consumer_info named = js_load_describe(f);
        struct codec_out body = js_out();
        if (named.config->direct || names_get(&g->consumers, named.name) == NULL ||
            meta_engine_consumer(s, named.name) != NULL)
            continue;
        adopt_list_add(left, g->account, g->stream, named.name);
        js_clustered_put_consumer(&body, s, &named, false);
        if (codec_out_ok(&body))
            js_clustered_publish(c, SLICE_LIT(CLUSTERED_CREATE_CONSUMER), SLICE_EMPTY,
                                 codec_out_slice(&body));
        free(body.ptr);
    }
    js_load_free_consumers(all);
}

/* Appends to `left` what the cluster has not adopted yet. An account may get JetStream later. */
static void adopt_group(struct js_clustered *c, const struct adopt_group *g, struct byte_buf *left)
{
    struct js_account *a = js_account_find(c->node, g->account);
    if (a == NULL || a->state != JS_ACCOUNT_ON || (g->has_stream && adopt_stream(c, a, g->stream)))
        buf_slice(left, g->entries);
    else
        adopt_consumers(c, a, g, left);
}

/* Returns true if the adoption is complete. */
static bool adopt_listed(struct js_clustered *c)
{
    const struct js_node *n = c->node;
    struct byte_buf list = {0}, left = {0};
    enum store_rc rc = adopt_list_read(n->options.env->disk, n->dir, &list);
    for (slice rest = buf_view(&list); rc == STORE_OK && rest.len > 0;) {
        struct adopt_group g;
        if (adopt_list_next(&rest, &g))
            adopt_group(c, &g, &left);
        else
            rc = STORE_NO_MEMORY;
        free(g.consumers.items);
    }
    if (rc == STORE_OK && left.failed)
        rc = STORE_NO_MEMORY;
    if (rc == STORE_OK && left.len != list.len)
        rc = adopt_list_write(n->options.env->disk, n->dir, buf_view(&left));
    bool complete = rc == STORE_NOT_FOUND || (rc == STORE_OK && left.len == 0);
    if (rc != STORE_OK && !complete)
        log_limited_key(n->options.log, LOG_ERR, SLICE_LIT(ADOPT_LIST_FILE),
                        "JetStream could not update \"%s/" ADOPT_LIST_FILE "\": %s", n->dir,
                        store_rc_text(rc));
    buf_free(&list);
    buf_free(&left);
    return complete;
}

static void adopt(void *ctx)
{
    struct js_clustered *c = ctx;
    struct net_loop *l = c->node->api_loop;
    if (!c->settled || c->leaderless != 0 || !adopt_listed(c))
        net_arm(l, &c->adopt, l->now + AGAIN, adopt, c);
}

static bool was_clustered(const struct js_node *n)
{
    char peers[DISK_PATH_MAX];
    struct disk_stat st;
    return (size_t)snprintf(peers, sizeof(peers), "%s/%.*s/_js_/_meta_/peers.idx", n->dir,
                            LOG_SLICE(n->options.system_account)) >= sizeof(peers) ||
           disk_stat(n->options.env->disk, peers, &st) == 0;
}

void js_clustered_adopt(struct js_clustered *c)
{
    JS_ASSERT_API_LOOP(c->node);
    const struct js_node *n = c->node;
    struct disk *d = n->options.env->disk;
    struct byte_buf list = {0};
    enum store_rc rc = adopt_list_read(d, n->dir, &list);
    bool marked = rc == STORE_OK && list.len == 0; /* by an earlier release, which listed nothing */
    if (marked || (rc != STORE_OK && !was_clustered(n))) {
        list.len = 0;
        rc = adopt_list_scan(d, n->dir, &list);
        if (!list.failed && (list.len > 0 || (marked && rc == STORE_OK))) {
            enum store_rc written = adopt_list_write(d, n->dir, buf_view(&list));
            rc = rc == STORE_OK ? written : rc;
        }
    }
    if (rc != STORE_OK && rc != STORE_NOT_FOUND)
        log_err(n->options.log,
                "JetStream could not list its streams in \"%s/" ADOPT_LIST_FILE
                "\", so the cluster may not adopt them: %s",
                n->dir, store_rc_text(rc));
    if (rc != STORE_NOT_FOUND && (rc != STORE_OK || list.len > 0))
        net_arm(n->api_loop, &c->adopt, n->api_loop->now + AGAIN, adopt, c);
    buf_free(&list);
}

/* ---- the leader ---- */

void js_clustered_on_adopt_request(struct js_clustered *c, slice body)
{
    JS_ASSERT_API_LOOP(c->node);
    struct found f = {0};
    struct stream_config config;
    struct js_failure why = {0};
    if (!js_document_read(&table, &f, body, true, &why))
        return;
    struct meta_account *a = meta_account(c->node->meta, f.account);
    if (a != NULL && meta_stream(a, f.stream) == NULL && stream_config_read(f.config, false, &config, &why)) {
        if (subject_owners_find_overlap(&a->subject_owners, &config.subjects, NULL))
            log_wrn(
                c->node->options.log,
                "JetStream stream '%.*s > %.*s' is not adopted by the cluster: another one has its subjects",
                LOG_SLICE(f.account), LOG_SLICE(f.stream));
        else if (!meta_lead_adopt_stream(c->lead, f.account, &config, js_time_ns(f.created), f.peer, &why))
            log_err(c->node->options.log, "JetStream cluster leader: %s", why.text);
        stream_config_free(&config);
    }
    js_document_free(&table, &f);
}
