/* stream_rig.h: conversations with a stream, as tables of what goes in and what comes out.
 *
 * Each is played on the engine in memory and on files (a simulated disk), and, when there is one (environment
 * NATS_SERVER), on the real Go server: so a table that is wrong can not pass.
 *
 * A step publishes: subject, header lines ("Name: value\n..."; NULL: none), data, and the answer, to the byte
 * (NULL: none is looked at). Subjects that begin with ? ask instead, and take their argument from `hdr`:
 *
 *     {"?get", "3"}        the message 3:  subject|headers, lines ended by ;|data      or: none
 *     {"?state"}           messages first last
 *     {"?wait", "300"}     so many milliseconds pass
 *     {"?purge", "s.a", "9"}  below a sequence ("0": all): how many are gone, or the error's number and text
 *     {"?direct", "s.a", "{}"}  a direct get: of that subject (NULL: none), with that body; each message a
 * line
 *     {"?fast", "A: b\n", "x.9.ok.1.0"}  a message of a fast batch, which has the end of its reply subject as
 * data
 *     {"?update", MEMBERS}    a new configuration: 0, or the error's number and text
 *     {"?state all"}       the document of the stream's state, without times
 *     {"?delete", "3"}     1, or the error's number and text
 */
#ifndef TESTS_STREAM_RIG_H
#define TESTS_STREAM_RIG_H

#include "go_server.h"
#include "unit.h"
#include "sim/sim_disk.h"
#include "jetstream/stream/history.h"
#include "jetstream/config/document.h"
#include "jetstream/stream/stream.h"
#include "store/file_store.h"
#include "store/mem_store.h"

#include <inttypes.h>
#include <time.h>

#define STREAM_TEXT 8192

struct step {
    const char *subject;
    const char *hdr;
    const char *data;
    const char *want;
};

#define PUT(subject)                {subject, NULL, NULL, NULL}
#define STATE(want)                 {"?state", NULL, NULL, want}
#define GET(seq, want)              {"?get", seq, NULL, want}
#define WAIT(ms)                    {"?wait", ms, NULL, NULL}
#define PURGE(filter, below, want)  {"?purge", filter, below, want}
#define DIRECT(subject, body, want) {"?direct", subject, body, want}
#define DELETE(seq, want)           {"?delete", seq, NULL, want}
#define COPIES(want)                {"?copies", NULL, NULL, want}

struct stream_rig {
    struct stream *stream;
    int64_t now;
    int64_t wake_at;
    int64_t used;                  /* bytes, as the quota heard of them */
    int64_t limit;                 /* of the account; 0: none */
    bool full;                     /* the server */
    char answer[STREAM_TEXT];      /* the last one */
    char republished[STREAM_TEXT]; /* all, subject|headers|data and a line end each */
    char abandoned[STREAM_TEXT];   /* batches, with the reason */
    char traced[STREAM_TEXT];      /* the last event */
    char log[STREAM_TEXT];
    unsigned answers;
    bool has_zones; /* every zone exists, and is like UTC; otherwise none does */
    bool whole;     /* collect answers with their headers */
    bool all;       /* collect them, a line each */
    bool any_reply; /* do not look at the subject of answers */
    struct ledger atomic, fast;
    struct stream_log log_of; /* with several replicas */
    /* a store on files */
    struct sched *sched;
    struct sim_disk *disk;
    struct storage *storage;
    struct store_host host;
    struct byte_buf schedules; /* what the last stop left of them */
};

/* Append `subject|headers|data`, line ends in headers as ;. */
static inline void rig_text(char *to, slice subject, slice hdr, slice data)
{
    size_t n = strlen(to);
    n += (size_t)snprintf(to + n, STREAM_TEXT - n, "%.*s|", (int)subject.len,
                          (const char *)slice_ptr(subject));
    for (size_t i = 0; i < hdr.len && n < STREAM_TEXT - 2; i++) {
        if (hdr.ptr[i] != '\r')
            to[n++] = hdr.ptr[i] == '\n' ? ';' : (char)hdr.ptr[i];
    }
    snprintf(to + n, STREAM_TEXT - n, "|%.*s", (int)data.len, (const char *)data.ptr);
}

/* The same of an answer, without its subject, and T for the time that it names. */
static inline void rig_answer_text(char *to, slice hdr, slice data)
{
    char *at = to + strlen(to), *ts;
    rig_text(to, SLICE_EMPTY, hdr, data);
    memmove(at, at + 1, strlen(at)); /* the subject's | */
    strncat(to, "\n", 2);
    if ((ts = strstr(at, "Time-Stamp: 20")) != NULL) {
        ts += strlen("Time-Stamp: ");
        memmove(ts + 1, strchr(ts, ';'), strlen(strchr(ts, ';')) + 1);
        *ts = 'T';
    }
}

static inline void rig_answer(void *ctx, const struct stream_message *m)
{
    struct stream_rig *r = ctx;
    CU_ASSERT(r->any_reply || slice_eq_str(m->subject, "inbox"));
    r->answers++;
    if (r->whole) {
        rig_answer_text(r->answer, m->hdr, m->data);
        return;
    }
    size_t n = r->all ? strlen(r->answer) : 0;
    snprintf(r->answer + n, sizeof(r->answer) - n, r->all ? "%.*s\n" : "%.*s", (int)m->data.len,
             (const char *)m->data.ptr);
}

static inline void rig_republish(void *ctx, const struct stream_message *m)
{
    struct stream_rig *r = ctx;
    rig_text(r->republished, m->subject, m->hdr, m->data);
    strncat(r->republished, "\n", 2);
}

static inline void rig_abandoned(void *ctx, slice batch, const char *reason)
{
    struct stream_rig *r = ctx;
    size_t n = strlen(r->abandoned);
    snprintf(r->abandoned + n, STREAM_TEXT - n, "%.*s %s\n", (int)batch.len, (const char *)batch.ptr, reason);
}

static inline void rig_log(void *ctx, int level, const char *line)
{
    struct stream_rig *r = ctx;
    size_t n = strlen(r->log);
    if (level >= 2)
        snprintf(r->log + n, STREAM_TEXT - n, "%s\n", line);
}

static inline void rig_trace(void *ctx, void *trace, const struct stream_trace_event *e)
{
    struct stream_rig *r = ctx;
    CU_ASSERT_PTR_EQUAL(trace, r);
    snprintf(r->traced, sizeof(r->traced), "%.*s|%s|%d", (int)e->subject.len,
             (const char *)slice_ptr(e->subject), e->error == NULL ? "" : e->error, e->no_interest);
}

static inline void rig_wake_at(void *ctx, int64_t at)
{
    ((struct stream_rig *)ctx)->wake_at = at;
}

static inline bool rig_has_room(void *ctx, bool replaces)
{
    (void)replaces;
    return !((struct stream_rig *)ctx)->full;
}

static inline enum js_error rig_reserve(void *ctx, int64_t bytes)
{
    struct stream_rig *r = ctx;
    if (r->limit > 0 && r->used + bytes > r->limit)
        return JS_ERR_ACCOUNT_RESOURCES_EXCEEDED;
    r->used += bytes;
    return JS_OK;
}

static inline void rig_changed(void *ctx, int64_t bytes)
{
    ((struct stream_rig *)ctx)->used += bytes;
}

static inline bool rig_find_zone(void *ctx, slice name, struct schedule_zone *zone)
{
    (void)name;
    *zone = (struct schedule_zone){0};
    return ((struct stream_rig *)ctx)->has_zones;
}

/* ---- life ---- */

/* A configuration out of the members that matter. */
static inline void rig_config(struct stream_config *c, const char *members, const char *storage)
{
    char json[STREAM_TEXT];
    struct js_failure why = {0};
    snprintf(json, sizeof(json), "{\"name\":\"S\",\"storage\":\"%s\",%s}", storage, members);
    CU_ASSERT_FATAL(stream_config_read(slice_str(json), true, c, &why));
    const struct stream_rules rules = {.account = JS_ACCOUNT_UNLIMITED};
    CU_ASSERT_FATAL(stream_config_check(c, &rules, &why));
}

/* The storage of rigs that come up works only when somebody waits for it, or runs it. */
static bool rig_slow_storage;

static inline void rig_storage_wake(void *ctx)
{
    (void)ctx;
}

static inline void rig_storage_help(void *ctx)
{
    storage_run(((struct stream_rig *)ctx)->storage);
}

static inline struct store *rig_file_store(struct stream_rig *r, const struct stream_config *c)
{
    struct store *store;
    struct storage_options so = {.disk = sim_disk_base(r->disk),
                                 .dir = "/js",
                                 .wake = rig_slow_storage ? rig_storage_wake : NULL,
                                 .wake_ctx = r,
                                 .help = rig_storage_help};
    CU_ASSERT_EQUAL_FATAL(storage_open(&so, &r->storage), 0);
    r->host = (struct store_host){.disk = so.disk,
                                  .port = storage_port_new(r->storage, NULL, NULL),
                                  .cache = store_cache_new(1 << 20),
                                  .random = sched_bytes,
                                  .random_ctx = r->sched};
    struct file_store_options o = {.host = &r->host,
                                   .dir = "/js/S",
                                   .name = c->name,
                                   .meta = SLICE_LIT("{}"),
                                   .limits = r->log_of.replays ? stream_replica_store_limits(c)
                                                               : stream_store_limits(c),
                                   .hooks = stream_store_hooks(r->stream),
                                   .block_size = 4096,
                                   .first_seq = c->first_seq,
                                   .track_subjects = true,
                                   .allow_schedules = c->allow_msg_schedules,
                                   .now = r->now};
    CU_ASSERT_EQUAL_FATAL(file_store_open(&o, &store), STORE_OK);
    return store;
}

static inline void rig_up(struct stream_rig *r, const struct stream_config *c)
{
    struct stream_options o = {.config = c,
                               .created = r->now,
                               .max_payload = 1 << 20,
                               .sink = {.ctx = r,
                                        .answer = rig_answer,
                                        .republish = rig_republish,
                                        .batch_abandoned = rig_abandoned,
                                        .log = rig_log,
                                        .wake_at = rig_wake_at,
                                        .trace = rig_trace},
                               .quota = {r, rig_has_room, rig_reserve, rig_changed},
                               .log = r->log_of,
                               .find_zone = rig_find_zone,
                               .zone_ctx = r,
                               .atomic_batches = &r->atomic,
                               .fast_batches = &r->fast};
    r->stream = stream_new(&o);
    CU_ASSERT_PTR_NOT_NULL_FATAL(r->stream);
    struct store *store;
    if (c->storage == STORE_FILE) {
        store = rig_file_store(r, c);
    } else {
        struct mem_store_options m = {.limits = stream_store_limits(c),
                                      .hooks = stream_store_hooks(r->stream),
                                      .first_seq = c->first_seq,
                                      .track_subjects = true};
        CU_ASSERT_EQUAL_FATAL(mem_store_new(&m, &store), STORE_OK);
    }
    const slice files[CHECKPOINT_FILES] = {[CHECKPOINT_SCHEDULES] = buf_view(&r->schedules)};
    CU_ASSERT_EQUAL_FATAL(stream_history_open(r->stream, store, files, r->now), STORE_OK);
    stream_open(r->stream, store, r->now);
    while (!stream_ready(r->stream))
        stream_turn(r->stream, r->now);
}

static inline void rig_down(struct stream_rig *r)
{
    buf_free(&r->schedules);
    stream_history_close(r->stream);
    stream_checkpoint_write(r->stream, CHECKPOINT_SCHEDULES, r->now, &r->schedules);
    (void)store_close(stream_end(r->stream), r->now);
    stream_free(r->stream);
    if (r->storage == NULL)
        return;
    storage_port_free(r->host.port);
    storage_close(r->storage);
    store_cache_free(r->host.cache);
    r->storage = NULL;
}

static inline void rig_start_log(struct stream_rig *r, const char *members, const char *storage,
                                 const struct stream_log *log)
{
    struct timespec now;
    struct stream_config c;
    clock_gettime(CLOCK_REALTIME, &now);
    *r = (struct stream_rig){
        .now = now.tv_sec * 1000000000LL + now.tv_nsec, .sched = sched_new(1), .log_of = *log};
    r->disk = sim_disk_new(r->sched);
    sim_disk_mkdirs(r->disk, "/js");
    ledger_init(&r->atomic, 1000);
    ledger_init(&r->fast, 50000);
    rig_config(&c, members, storage);
    rig_up(r, &c);
    stream_config_free(&c);
}

static inline void rig_start(struct stream_rig *r, const char *members, const char *storage)
{
    rig_start_log(r, members, storage, &(struct stream_log){0});
}

static inline void rig_stop(struct stream_rig *r)
{
    rig_down(r);
    buf_free(&r->schedules);
    sim_disk_free(r->disk);
    sched_free(r->sched);
}

/* Time passes, and every turn that was asked for is taken. */
static inline void rig_pass(struct stream_rig *r, int64_t ns)
{
    int64_t end = r->now + ns;
    for (int turns = 0; r->now < end; turns++) {
        CU_ASSERT_FATAL(turns < 100000); /* else it asks for turns without end */
        if (r->wake_at == STORE_TIME_NONE || r->wake_at > end)
            r->now = end;
        else if (r->wake_at > r->now)
            r->now = r->wake_at;
        stream_turn(r->stream, r->now);
    }
}

/* ---- steps ---- */

/* A header block of lines. */
static inline slice rig_hdr(const char *lines, char *buf, size_t cap)
{
    size_t n = (size_t)snprintf(buf, cap, "NATS/1.0\r\n");
    if (lines == NULL)
        return SLICE_EMPTY;
    for (; *lines != 0 && n < cap - 6; lines++) {
        if (*lines == '\n')
            buf[n++] = '\r';
        buf[n++] = *lines;
    }
    n += (size_t)snprintf(buf + n, cap - n, "%s", buf[n - 1] == '\n' ? "\r\n" : "\r\n\r\n");
    return slice_make(buf, n);
}

static inline const char *rig_publish(struct stream_rig *r, const char *subject, const char *hdr,
                                      const char *data)
{
    char block[STREAM_TEXT];
    struct stream_publish p = {.message = {.subject = slice_str(subject),
                                           .reply = SLICE_LIT("inbox"),
                                           .hdr = rig_hdr(hdr, block, sizeof(block)),
                                           .data = slice_str(data)}};
    r->answer[0] = 0;
    r->now += 1000;
    stream_publish(r->stream, &p, r->now);
    stream_turn(r->stream, r->now);
    return r->answer;
}

static inline void rig_done(void *ctx, const struct js_failure *failure, uint64_t count)
{
    struct stream_rig *r = ctx;
    if (failure != NULL)
        snprintf(r->answer, sizeof(r->answer), "%d %s", (int)failure->error, failure->text);
    else
        snprintf(r->answer, sizeof(r->answer), "%" PRIu64, count);
}

static inline void rig_update(struct stream_rig *r, const char *members)
{
    struct stream_config next;
    struct js_failure why = {0};
    rig_config(&next, members, stream_config(r->stream)->storage == STORE_FILE ? "file" : "memory");
    if (stream_config_check_update(stream_config(r->stream), &next, &why))
        stream_update(r->stream, &next, SLICE_EMPTY, rig_done, r, r->now);
    else
        rig_done(r, &why, 0);
    for (int i = 0; i < 10; i++)
        stream_turn(r->stream, r->now);
    stream_config_free(&next);
}

/* T for each time. */
static inline void rig_hide_times(char *json)
{
    for (char *at = json; (at = strstr(at, "_ts\":\"")) != NULL;) {
        at += strlen("_ts\":\"");
        char *end = strchr(at, '"');
        *at = 'T';
        memmove(at + 1, end, strlen(end) + 1);
    }
}

static inline void rig_listed(void *ctx, const struct js_failure *failure, const struct stream_lists *lists)
{
    struct stream_rig *r = ctx;
    struct codec_out out = codec_out_on(r->answer, sizeof(r->answer) - 1);
    struct codec_json_writer w = codec_json_writer_on(&out);
    CU_ASSERT_PTR_NULL(failure);
    stream_state_write(r->stream, &w, &(struct stream_info_options){.lists = lists});
    r->answer[out.len] = 0;
    rig_hide_times(r->answer);
}

/* The lists must be short enough for one step. */
static inline void rig_state(struct stream_rig *r)
{
    const struct stream_list_options o = {.deleted = true, .subjects = SLICE_LIT(">"), .limit = 100};
    r->answer[0] = 0;
    stream_list(r->stream, &o, rig_listed, r, r->now);
    CU_ASSERT(r->answer[0] != 0);
}

static inline const char *rig_ask(struct stream_rig *r, const struct step *s)
{
    struct store *store = stream_store(r->stream);
    struct store_state st;
    struct store_msg m;
    const char *arg = s->hdr == NULL ? "" : s->hdr;
    r->answer[0] = 0;
    if (strcmp(s->subject, "?state") == 0) {
        store_state(store, &st);
        snprintf(r->answer, sizeof(r->answer), "%" PRIu64 " %" PRIu64 " %" PRIu64, st.msgs, st.first,
                 st.last);
    } else if (strcmp(s->subject, "?get") == 0) {
        if (store_load(store, strtoull(arg, NULL, 10), &m) == STORE_OK)
            rig_text(r->answer, m.subject, m.hdr, m.data);
        else
            strcpy(r->answer, "none");
    } else if (strcmp(s->subject, "?wait") == 0) {
        rig_pass(r, atoll(arg) * 1000000);
    } else if (strcmp(s->subject, "?purge") == 0) {
        const struct stream_purge_request p = {.filter = slice_str(arg),
                                               .seq = strtoull(s->data == NULL ? "" : s->data, NULL, 10)};
        stream_purge(r->stream, &p, rig_done, r, r->now);
        for (int i = 0; i < 10 && r->answer[0] == 0; i++) /* it may take some */
            stream_turn(r->stream, r->now);
    } else if (strcmp(s->subject, "?delete") == 0) {
        stream_remove(r->stream, strtoull(arg, NULL, 10), true, rig_done, r, r->now);
        stream_turn(r->stream, r->now);
    } else if (strcmp(s->subject, "?update") == 0) {
        rig_update(r, arg);
    } else if (strcmp(s->subject, "?state all") == 0) {
        rig_state(r);
    } else if (strcmp(s->subject, "?fast") == 0) {
        char reply[200], block[STREAM_TEXT];
        snprintf(reply, sizeof(reply), "in.%s.$FI", s->data);
        const struct stream_publish p = {.message = {.subject = SLICE_LIT("s.a"),
                                                     .reply = slice_str(reply),
                                                     .hdr = rig_hdr(s->hdr, block, sizeof(block)),
                                                     .data = slice_str(s->data)}};
        r->all = r->any_reply = true;
        stream_publish(r->stream, &p, ++r->now);
        stream_turn(r->stream, r->now);
        r->all = r->any_reply = false;
    } else if (strcmp(s->subject, "?direct") == 0) {
        const struct stream_message q = {.reply = SLICE_LIT("inbox"), .data = slice_str(s->data)};
        const slice key = slice_str(arg);
        r->whole = true;
        stream_direct_get(r->stream, &q, s->hdr == NULL ? NULL : &key, r->now);
        for (int i = 0; i < 10; i++)
            stream_turn(r->stream, r->now);
        r->whole = false;
    } else if (strcmp(s->subject, "?copies") == 0) {
        strcpy(r->answer, r->republished);
        r->republished[0] = 0;
    } else {
        CU_FAIL("no such step");
    }
    return r->answer;
}

static inline void rig_check(const char *where, const struct step *s, size_t i, const char *got)
{
    if (s->want == NULL || strcmp(got, s->want) == 0)
        return;
    fprintf(stderr, "\n%s, step %zu (%s %s): got\n  %s\nnot\n  %s\n", where, i, s->subject,
            s->hdr == NULL ? "" : s->hdr, got, s->want);
    CU_FAIL("another answer");
}

static inline void rig_play(const char *members, const char *storage, const struct step *steps, size_t count)
{
    struct stream_rig r;
    rig_start(&r, members, storage);
    for (size_t i = 0; i < count; i++) {
        const struct step *s = &steps[i];
        rig_check(storage, s, i,
                  s->subject[0] == '?' ? rig_ask(&r, s)
                                       : rig_publish(&r, s->subject, s->hdr, s->data == NULL ? "" : s->data));
    }
    CU_ASSERT_STRING_EQUAL(r.log, "");
    rig_stop(&r);
}

/* ---- the same on the Go server ---- */

/* The answer as text; headers and payload. */
static inline void peer_send(struct go_server *g, const char *subject, slice hdr, slice data)
{
    char head[1024];
    unsigned sid = ++g->next_inbox;
    int n = snprintf(head, sizeof(head), "SUB _IN.%u %u\r\nHPUB %s _IN.%u %zu %zu\r\n", sid, sid, subject,
                     sid, hdr.len, hdr.len + data.len);
    if (hdr.len == 0)
        n = snprintf(head, sizeof(head), "SUB _IN.%u %u\r\nPUB %s _IN.%u %zu\r\n", sid, sid, subject, sid,
                     data.len);
    go_write(g, head, (size_t)n);
    go_write(g, hdr.ptr, hdr.len);
    go_write(g, data.ptr, data.len);
    go_write(g, "\r\n", 2);
}

/* The next message that comes; headers and payload. */
static inline void peer_take(struct go_server *g, char *answer, size_t *hlen)
{
    for (;;) {
        char *line = go_line(g);
        bool is_hmsg = strncmp(line, "HMSG ", 5) == 0, is_msg = strncmp(line, "MSG ", 4) == 0 || is_hmsg;
        size_t len = is_msg ? strtoul(strrchr(line, ' ') + 1, NULL, 10) : 0;
        *hlen = 0;
        if (is_hmsg) {
            *strrchr(line, ' ') = 0;
            *hlen = strtoul(strrchr(line, ' ') + 1, NULL, 10);
        }
        if (strcmp(line, "PING") == 0)
            go_write(g, "PONG\r\n", 6);
        if (strncmp(line, "-ERR", 4) == 0)
            go_die(g, line);
        free(line);
        if (!is_msg)
            continue;
        while (g->len < len + 2)
            go_fill(g);
        snprintf(answer, STREAM_TEXT, "%.*s", (int)len, g->buf);
        go_drop(g, len + 2);
        return;
    }
}

static inline void peer_ask(struct go_server *g, const char *subject, slice hdr, slice data, char *answer)
{
    size_t hlen;
    peer_send(g, subject, hdr, data);
    peer_take(g, answer, &hlen);
}

/* Whatever is answered before the next PONG, for which the server needs a moment. */
static inline void peer_fast(struct go_server *g, const struct step *s, char *answer)
{
    char line[400], block[STREAM_TEXT];
    slice hdr = rig_hdr(s->hdr, block, sizeof(block));
    size_t len = strlen(s->data);
    int n = snprintf(line, sizeof(line), "SUB in.%s.$FI 9\r\n", s->data);
    go_write(g, line, (size_t)n);
    n = hdr.len == 0
            ? snprintf(line, sizeof(line), "PUB s.a in.%s.$FI %zu\r\n", s->data, len)
            : snprintf(line, sizeof(line), "HPUB s.a in.%s.$FI %zu %zu\r\n", s->data, hdr.len, hdr.len + len);
    go_write(g, line, (size_t)n);
    go_write(g, hdr.ptr, hdr.len);
    go_write(g, s->data, len);
    go_write(g, "\r\n", 2);
    usleep(30000);
    go_write(g, "UNSUB 9\r\nPING\r\n", 15);
    for (;;) {
        char *got = go_line(g);
        bool pong = strcmp(got, "PONG") == 0, ping = strcmp(got, "PING") == 0;
        len = strncmp(got, "MSG ", 4) == 0 ? strtoul(strrchr(got, ' ') + 1, NULL, 10) : 0;
        free(got);
        if (pong)
            return;
        if (ping) {
            go_write(g, "PONG\r\n", 6);
            continue;
        }
        while (g->len < len + 2)
            go_fill(g);
        size_t at = strlen(answer);
        snprintf(answer + at, STREAM_TEXT - at, "%.*s\n", (int)len, g->buf);
        go_drop(g, len + 2);
    }
}

/* All messages of a direct get. */
static inline void peer_direct(struct go_server *g, const struct step *s, char *answer)
{
    char subject[256], one[STREAM_TEXT];
    size_t hlen;
    bool batch = strstr(s->data, "batch") != NULL || strstr(s->data, "multi") != NULL;
    snprintf(subject, sizeof(subject), "$JS.API.DIRECT.GET.S%s%s", s->hdr == NULL ? "" : ".",
             s->hdr == NULL ? "" : s->hdr);
    peer_send(g, subject, SLICE_EMPTY, slice_str(s->data));
    do {
        peer_take(g, one, &hlen);
        rig_answer_text(answer, slice_make(one, hlen), slice_str(one + hlen));
    } while (batch && strncmp(one, "NATS/1.0 ", 9) != 0);
}

static inline struct json *peer_api(struct go_server *g, const char *what, const char *body)
{
    char subject[128], answer[STREAM_TEXT];
    snprintf(subject, sizeof(subject), "$JS.API.%s.S", what);
    peer_ask(g, subject, SLICE_EMPTY, slice_str(body), answer);
    return json_parse(answer);
}

static inline void peer_message(const struct json *m, char *answer)
{
    size_t hlen = 0, len = 0;
    const struct json *hdrs = json_get(m, "hdrs"), *data = json_get(m, "data");
    uint8_t *h = hdrs == NULL ? NULL : go_base64(json_text(hdrs), &hlen);
    uint8_t *d = data == NULL ? NULL : go_base64(json_text(data), &len);
    rig_text(answer, slice_str(json_text(json_get(m, "subject"))), slice_make(h, hlen), slice_make(d, len));
    free(h);
    free(d);
}

/* As rig_done says it. */
static inline void peer_done(struct json *got, char *answer)
{
    const struct json *error = json_get(got, "error"), *purged = json_get(got, "purged");
    if (error != NULL)
        snprintf(answer, STREAM_TEXT, "%" PRIu64 " %s", json_u64(json_get(error, "err_code")),
                 json_text(json_get(error, "description")));
    else
        snprintf(answer, STREAM_TEXT, "%" PRIu64, purged == NULL ? 1 : json_u64(purged));
    json_free(got);
}

static inline void peer_step(struct go_server *g, const struct step *s, char *answer)
{
    char body[256] = "", block[STREAM_TEXT];
    answer[0] = 0;
    if (s->subject[0] != '?') {
        peer_ask(g, s->subject, rig_hdr(s->hdr, block, sizeof(block)),
                 slice_str(s->data == NULL ? "" : s->data), answer);
    } else if (strcmp(s->subject, "?state") == 0) {
        struct json *info = peer_api(g, "STREAM.INFO", ""), *st = json_get(info, "state");
        snprintf(answer, STREAM_TEXT, "%" PRIu64 " %" PRIu64 " %" PRIu64, json_u64(json_get(st, "messages")),
                 json_u64(json_get(st, "first_seq")), json_u64(json_get(st, "last_seq")));
        json_free(info);
    } else if (strcmp(s->subject, "?get") == 0) {
        snprintf(body, sizeof(body), "{\"seq\":%s}", s->hdr);
        struct json *got = peer_api(g, "STREAM.MSG.GET", body), *m = json_get(got, "message");
        if (m == NULL)
            strcpy(answer, "none");
        else
            peer_message(m, answer);
        json_free(got);
    } else if (strcmp(s->subject, "?purge") == 0) {
        snprintf(body, sizeof(body), "{\"filter\":\"%s\",\"seq\":%s}", s->hdr, s->data);
        peer_done(peer_api(g, "STREAM.PURGE", body), answer);
    } else if (strcmp(s->subject, "?delete") == 0) {
        snprintf(body, sizeof(body), "{\"seq\":%s}", s->hdr);
        peer_done(peer_api(g, "STREAM.MSG.DELETE", body), answer);
    } else if (strcmp(s->subject, "?update") == 0) {
        struct json *info = peer_api(g, "STREAM.INFO", "");
        char config[STREAM_TEXT];
        snprintf(config, sizeof(config), "{\"name\":\"S\",\"storage\":\"%s\",%s}",
                 json_text(json_get(json_get(info, "config"), "storage")), s->hdr);
        json_free(info);
        info = peer_api(g, "STREAM.UPDATE", config);
        const struct json *error = json_get(info, "error");
        snprintf(answer, STREAM_TEXT, "0");
        if (error != NULL)
            snprintf(answer, STREAM_TEXT, "%" PRIu64 " %s", json_u64(json_get(error, "err_code")),
                     json_text(json_get(error, "description")));
        json_free(info);
    } else if (strcmp(s->subject, "?state all") == 0) {
        char text[STREAM_TEXT];
        peer_ask(g, "$JS.API.STREAM.INFO.S", SLICE_EMPTY,
                 SLICE_LIT("{\"deleted_details\":true,\"subjects_filter\":\">\"}"), text);
        char *state = strstr(text, "\"state\":") + strlen("\"state\":"),
             *end = strstr(state, "\"consumer_count\":");
        snprintf(answer, STREAM_TEXT, "%.*s", (int)(strchr(end, '}') + 1 - state), state);
        rig_hide_times(answer);
    } else if (strcmp(s->subject, "?fast") == 0) {
        peer_fast(g, s, answer);
    } else if (strcmp(s->subject, "?direct") == 0) {
        peer_direct(g, s, answer);
    } else if (strcmp(s->subject, "?wait") == 0) {
        usleep((useconds_t)atoi(s->hdr) * 1000);
    }
}

static inline void peer_play(const char *members, const char *storage, const struct step *steps, size_t count)
{
    char dir[] = "/tmp/stream_rig_XXXXXX", json[STREAM_TEXT], answer[STREAM_TEXT], where[32];
    struct go_server g;
    CU_ASSERT_PTR_NOT_NULL_FATAL(mkdtemp(dir));
    go_start(&g, dir, "", "", "");
    snprintf(json, sizeof(json), "{\"name\":\"S\",\"storage\":\"%s\",%s}", storage, members);
    struct json *made = peer_api(&g, "STREAM.CREATE", json);
    if (json_get(made, "error") != NULL)
        fprintf(stderr, "\n%s: %s\n", json, json_text(json_get(json_get(made, "error"), "description")));
    CU_ASSERT_PTR_NULL(json_get(made, "error"));
    json_free(made);
    snprintf(where, sizeof(where), "Go server, %s", storage);
    for (size_t i = 0; i < count; i++) {
        peer_step(&g, &steps[i], answer);
        rig_check(where, &steps[i], i, answer);
    }
    go_stop(&g, SIGTERM);
    char clean[64];
    snprintf(clean, sizeof(clean), "rm -r %s", dir);
    CU_ASSERT_EQUAL(system(clean), 0);
}

/* Play it everywhere. `members`: of the stream's configuration, but name and storage. */
#define PLAY(members, ...)                                    \
    do {                                                      \
        static const struct step steps_[] = {__VA_ARGS__};    \
        const size_t n_ = sizeof(steps_) / sizeof(steps_[0]); \
        rig_play(members, "memory", steps_, n_);              \
        rig_play(members, "file", steps_, n_);                \
        if (go_server_program() != NULL) {                    \
            peer_play(members, "memory", steps_, n_);         \
            peer_play(members, "file", steps_, n_);           \
        }                                                     \
    } while (0)

#endif
