/* js_world.h: the JetStream API with meta and everything behind it, as far as tests need that: streams have
 * no messages and consumers no clients. Tasks are answered at once or, with `later`, when js_world_turn is
 * called, in order. */
#ifndef TESTS_JS_WORLD_H
#define TESTS_JS_WORLD_H

#include "jetstream/api/api.h"
#include "jetstream/config/document.h"
#include "unit.h"
#include <stdlib.h>

enum {
    WORLD_TASKS = 2048,
    WORLD_SENT = 64,
    WORLD_MESSAGE = 7, /* the one sequence that every stream has */
};
#define WORLD_NOW (INT64_C(1800000000) * 1000000000) /* 2027 */

struct sent {
    char subject[256];
    char account[32];
    char hdr[128];
    char *data;
};

struct js_world {
    struct catalog *meta;
    struct js_api *api;
    int64_t now;
    bool later; /* keep tasks until js_world_turn */
    struct js_task *tasks[WORLD_TASKS];
    size_t task_count;
    struct js_failure *failure;   /* of all tasks, when there is one */
    const char *listens;          /* to subjects that begin so; NULL: nobody does */
    struct sent sent[WORLD_SENT]; /* the latest */
    size_t sent_count;
    uint8_t random;
    unsigned log_lines;
};

static inline void world_copy(char *to, size_t size, slice s)
{
    snprintf(to, size, "%.*s", (int)s.len, (const char *)slice_ptr(s));
}

static inline void world_send(void *ctx, slice account, slice subject, slice hdr, slice data, slice after)
{
    struct js_world *w = (struct js_world *)ctx;
    (void)after;
    CU_ASSERT_FATAL(w->sent_count < WORLD_SENT);
    struct sent *s = &w->sent[w->sent_count++];
    world_copy(s->account, sizeof(s->account), account);
    world_copy(s->subject, sizeof(s->subject), subject);
    world_copy(s->hdr, sizeof(s->hdr), hdr);
    s->data = strndup((const char *)slice_ptr(data), data.len);
}

static inline void world_forget(struct js_world *w)
{
    while (w->sent_count > 0)
        free(w->sent[--w->sent_count].data);
}

static inline bool world_interest(void *ctx, slice account, slice subject)
{
    const struct js_world *w = (const struct js_world *)ctx;
    (void)account;
    return w->listens != NULL && slice_starts(subject, slice_str(w->listens));
}

static inline struct js_usage world_usage(void *ctx, slice account, int64_t replicas)
{
    (void)ctx;
    (void)account;
    (void)replicas;
    return (struct js_usage){.memory = 0};
}

static inline void world_random(void *ctx, void *buf, size_t len)
{
    struct js_world *w = (struct js_world *)ctx;
    for (size_t i = 0; i < len; i++)
        ((uint8_t *)buf)[i] = w->random++;
}

static inline void world_log(void *ctx, int level, const char *line)
{
    (void)level;
    (void)line;
    ((struct js_world *)ctx)->log_lines++;
}

/* ---- what streams and consumers say ---- */

static inline const struct catalog_stream *world_stream(const struct js_world *w, const struct js_task *t)
{
    const struct catalog_account *a = catalog_find_account(w->meta, t->account);
    return a == NULL ? NULL : catalog_stream(a, t->stream);
}

static inline void world_state(const struct catalog_stream *s, struct codec_json_writer *w)
{
    uint64_t first = s->config.first_seq;
    codec_json_object(w);
    codec_json_put_uint(w, "messages", 0);
    codec_json_put_uint(w, "bytes", 0);
    codec_json_put_uint(w, "first_seq", first);
    js_time_put(w, "first_ts", STORE_TIME_NONE);
    codec_json_put_uint(w, "last_seq", first == 0 ? 0 : first - 1);
    js_time_put(w, "last_ts", STORE_TIME_NONE);
    codec_json_put_uint(w, "consumer_count", s->consumers.count);
    codec_json_object_end(w);
}

static inline void world_position(struct codec_json_writer *w, const char *key, uint64_t stream)
{
    codec_json_key(w, slice_str(key));
    codec_json_object(w);
    codec_json_put_uint(w, "consumer_seq", 0);
    codec_json_put_uint(w, "stream_seq", stream);
    codec_json_object_end(w);
}

static inline void world_groups(const struct consumer_config *c, struct codec_json_writer *w)
{
    codec_json_key(w, SLICE_LIT("priority_groups"));
    codec_json_array(w);
    codec_json_object(w);
    codec_json_put_string(w, "group", c->priority_groups.items[0]);
    js_time_put(w, "pinned_ts", STORE_TIME_NONE);
    codec_json_object_end(w);
    codec_json_array_end(w);
}

static inline void world_consumer(const struct js_world *world, const struct catalog_consumer *c,
                                  struct codec_json_writer *w)
{
    int64_t until = c->config.has_pause_until ? js_time_ns(c->config.pause_until) : 0;
    codec_json_object(w);
    codec_json_put_string(w, "stream_name", c->stream->name);
    codec_json_put_string(w, "name", c->name);
    js_time_put(w, "created", c->created);
    codec_json_key(w, SLICE_LIT("config"));
    consumer_config_write(w, &c->config);
    world_position(w, "delivered", 0);
    world_position(w, "ack_floor", 0);
    codec_json_put_uint(w, "num_ack_pending", 0);
    codec_json_put_uint(w, "num_redelivered", 0);
    codec_json_put_uint(w, "num_waiting", 0);
    codec_json_put_uint(w, "num_pending", 0);
    if (until > world->now) {
        codec_json_put_bool(w, "paused", true);
        codec_json_put_int(w, "pause_remaining", until - world->now);
    }
    js_time_put(w, "ts", world->now);
    if (c->config.priority_groups.count > 0)
        world_groups(&c->config, w);
    codec_json_object_end(w);
}

static inline void world_answer(struct js_world *w, struct js_task *t)
{
    struct js_task_result a = {.failure = w->failure};
    const struct catalog_stream *s = world_stream(w, t);
    const struct catalog_consumer *c =
        s == NULL || t->consumer.len == 0 ? NULL : catalog_consumer(s, t->consumer);
    struct codec_out state = js_out(), object = js_out();
    struct codec_json_writer sw = codec_json_writer_on(&state), ow = codec_json_writer_on(&object);
    if (s != NULL)
        world_state(s, &sw);
    if (c != NULL)
        world_consumer(w, c, &ow);
    if (t->kind == JS_MSG_GET && t->get.seq == WORLD_MESSAGE) {
        const struct store_msg m = {WORLD_MESSAGE, w->now, SLICE_LIT("s"),
                                    SLICE_LIT("NATS/1.0\r\nA: b\r\n\r\n"), SLICE_LIT("hi")};
        js_message_write(&ow, &m, t->get.no_hdr);
    }
    if (t->kind == JS_STREAM_RESTORE)
        codec_json_string(&ow, SLICE_LIT("$JS.SNAPSHOT.RESTORE.x"));
    a.state = codec_out_slice(&state);
    a.object = codec_out_slice(&object);
    js_api_done(t, &a, w->now);
    free(state.ptr);
    free(object.ptr);
}

static inline void world_run(void *ctx, struct js_task *t)
{
    struct js_world *w = (struct js_world *)ctx;
    if (!w->later) {
        world_answer(w, t);
        return;
    }
    CU_ASSERT_FATAL(w->task_count < WORLD_TASKS);
    w->tasks[w->task_count++] = t;
}

/* Answer the tasks that wait. */
static inline void world_turn(struct js_world *w)
{
    size_t count = w->task_count;
    w->task_count = 0;
    for (size_t i = 0; i < count; i++)
        world_answer(w, w->tasks[i]);
}

/* ---- life ---- */

static inline struct js_api_sink world_sink(struct js_world *w)
{
    return (struct js_api_sink){.ctx = w,
                                .run = world_run,
                                .send = world_send,
                                .interest = world_interest,
                                .usage = world_usage,
                                .random = world_random,
                                .log = world_log};
}

/* `domain` may be "". */
static inline void world_open_with(struct js_world *w, int64_t max_memory, int64_t max_storage,
                                   const char *domain)
{
    const struct catalog_options m = {
        .max_memory = max_memory, .max_storage = max_storage, .has_interest = world_interest, .ctx = w};
    *w = (struct js_world){.now = WORLD_NOW, .meta = js_meta_new(&m)};
    const struct js_api_options o = {
        .meta = w->meta,
        .sink = world_sink(w),
        .server = SLICE_LIT("midge"),
        .version = SLICE_LIT("2.15.1"),
        .domain = slice_str(domain),
        .system_account = SLICE_LIT("SYS"),
    };
    w->api = js_api_new(&o);
    CU_ASSERT_FATAL(w->meta != NULL && w->api != NULL);
}

/* With an account A that may have everything. */
static inline void world_open(struct js_world *w)
{
    const struct catalog_limits limits = {.has = {true}, .tier = {JS_ACCOUNT_UNLIMITED}};
    world_open_with(w, INT64_MAX, INT64_MAX, "");
    catalog_upsert_account(w->meta, SLICE_LIT("A"), &limits);
}

static inline void world_close(struct js_world *w)
{
    world_forget(w);
    CU_ASSERT_EQUAL(js_api_inflight(w->api), w->task_count);
    js_api_free(w->api);
    js_meta_free(w->meta);
}

/* Ask as account; the last thing sent, or "" when there was no answer. */
static inline const char *world_ask(struct js_world *w, const char *account, const char *subject, slice body,
                                    const char *hdr)
{
    char full[512];
    snprintf(full, sizeof(full), "$JS.API.%.400s", subject);
    const struct js_api_request r = {.account = slice_str(account),
                                     .subject = slice_str(full),
                                     .reply = SLICE_LIT("inbox"),
                                     .hdr = slice_str(hdr),
                                     .data = body,
                                     .client = SLICE_LIT("{\"acc\":\"A\"}")};
    world_forget(w);
    js_api_request(w->api, &r, w->now);
    return w->sent_count == 0 ? "" : w->sent[w->sent_count - 1].data;
}

#endif
