#include "jetstream/node/clustered/clustered_adopt.h"

#include "jetstream/cluster/metagroup/group_builder.h"
#include "jetstream/config/document.h"
#include "jetstream/config/fields.h"
#include "jetstream/node/account.h"
#include "jetstream/node/checks.h"
#include "jetstream/node/clustered/clustered_api.h"
#include "jetstream/node/clustered/clustered_restored.h"
#include "jetstream/node/node_state.h"
#include "jetstream/node/recovery/load.h"
#include "store/files.h"

#include <stdio.h>
#include <stdlib.h>

#define SECOND INT64_C(1000000000)
#define AGAIN  (2 * SECOND)
#define MARK   "adopt"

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

static size_t adopt_consumers(struct js_clustered *c, struct js_account *a, const struct asset_stream *s)
{
    struct found_consumer *all = js_load_read_consumers(a, s->name);
    size_t left = 0;
    for (const struct found_consumer *f = all; f != NULL; f = js_load_next(f)) {
        struct found_consumer_info named = js_load_describe(f);
        struct codec_out body = js_out();
        if (named.config->direct || meta_engine_consumer(s, named.name) != NULL)
            continue;
        left++;
        js_clustered_put_consumer(&body, s, &named, false);
        if (codec_out_ok(&body))
            js_clustered_publish(c, SLICE_LIT(CLUSTERED_CREATE_CONSUMER), SLICE_EMPTY,
                                 codec_out_slice(&body));
        free(body.ptr);
    }
    js_load_free_consumers(all);
    return left;
}

static size_t adopt_stream(struct js_clustered *c, struct js_account *a, const char *name)
{
    const struct asset_stream *s = meta_engine_stream(c->table, a->account->name, slice_str(name));
    struct stream_config config;
    int64_t created = js_load_stream(a, slice_str(name), &config);
    if (created == STORE_TIME_NONE)
        return 0; /* the log has said why it cannot be read */
    size_t left = 1;
    if (s == NULL) {
        struct codec_out json = js_out();
        struct codec_json_writer w = codec_json_writer_on(&json);
        const struct found found = {.account = a->account->name,
                                    .stream = slice_str(name),
                                    .peer = slice_str(c->self),
                                    .created = js_time_at(created)};
        stream_config_write(&w, &config);
        ask(c, &found, &json);
    } else if (js_time_ns(s->now->created) == created) {
        left = adopt_consumers(c, a, s);
    } else {
        log_wrn(
            c->node->options.log,
            "JetStream stream '%.*s > %s' is not adopted by the cluster, which has another one of that name",
            LOG_SLICE(a->account->name), name);
        left = 0;
    }
    stream_config_free(&config);
    return left;
}

static size_t adopt_account(struct js_clustered *c, struct js_account *a)
{
    char dir[DISK_PATH_MAX];
    struct files_list list = {0};
    size_t left = 0;
    if ((size_t)snprintf(dir, sizeof(dir), "%s/%.*s/streams", c->node->dir, LOG_SLICE(a->account->name)) <
            sizeof(dir) &&
        files_list_dir(c->node->options.env->disk, dir, &list) == STORE_OK) {
        for (size_t i = 0; i < list.count; i++)
            left += list.is_dir[i] && list.names[i][0] != '.' ? adopt_stream(c, a, list.names[i]) : 0;
    }
    files_free_list(&list);
    return left;
}

static void adopt(void *ctx)
{
    struct js_clustered *c = ctx;
    struct js_node *n = c->node;
    char mark[DISK_PATH_MAX];
    size_t left = 0;
    bool ready = c->settled && c->leaderless == 0;
    for (struct js_account *a = n->accounts; ready && a != NULL; a = a->next)
        left += a->state == JS_ACCOUNT_ON ? adopt_account(c, a) : 0;
    if (ready && left == 0) {
        if (files_path(mark, n->dir, MARK))
            disk_unlink(n->options.env->disk, mark);
        return;
    }
    net_arm(n->api_loop, &c->adopt, n->api_loop->now + AGAIN, adopt, c);
}

void js_clustered_adopt(struct js_clustered *c)
{
    JS_ASSERT_API_LOOP(c->node);
    const struct js_node *n = c->node;
    struct disk *d = n->options.env->disk;
    char mark[DISK_PATH_MAX], peers[DISK_PATH_MAX];
    struct disk_stat st;
    struct disk_file *f;
    if (!files_path(mark, n->dir, MARK) ||
        (size_t)snprintf(peers, sizeof(peers), "%s/%.*s/_js_/_meta_/peers.idx", n->dir,
                         LOG_SLICE(n->options.system_account)) >= sizeof(peers))
        return;
    if (disk_stat(d, mark, &st) != 0) {
        if (disk_stat(d, peers, &st) == 0) /* it was in a cluster before */
            return;
        if (disk_open(d, mark, DISK_WRITE | DISK_CREATE, &f) != 0 || disk_sync_dir(d, n->dir) != 0) {
            log_err(n->options.log, "JetStream could not write \"%s\": it keeps its streams to itself", mark);
            return;
        }
        disk_close(f);
    }
    net_arm(n->api_loop, &c->adopt, n->api_loop->now + AGAIN, adopt, c);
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
