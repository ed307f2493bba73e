/* Old versions of the Go server had one stream for each session, "$MQTT_sess_<hash>". When $MQTT_sess is
 * created, their records are moved into it, one at a time. Failed moves are retried later, and logins do not
 * wait for those retries. */

#include "mqtt/upkeep/upkeep.h"

#include "base/duration.h"
#include "base/must.h"
#include <midge/json.h>
#include <stdio.h>
#include <stdlib.h>

#define PREFIX      "$MQTT_sess_"
#define RETRY_DELAY (5 * NS_PER_SECOND)

#define ERR_NO_MESSAGE 10037

struct mqtt_migration {
    struct mqtt_account *account;
    struct net_loop *loop;
    void (*done)(struct mqtt_account *);
    struct codec_out names; /* The names of the old streams, each with its NUL. */
    size_t at, count, moved;
    bool failed;
    struct net_timer timer;
};

struct record {
    slice id;
};
static const struct codec_json_field record_fields[] = {
    CODEC_JSON_FIELD(struct record, id, "id", CODEC_JSON_T_STRING, 0),
};
static const struct codec_json_table record_table =
    CODEC_JSON_TABLE("server.mqttPersistedSession", struct record, record_fields);

static void request_stream_names(struct mqtt_migration *g);
static void migrate_next_stream(struct mqtt_migration *g);

static const char *current(const struct mqtt_migration *g)
{
    return (const char *)g->names.ptr + g->at;
}

static void send_api_request(struct mqtt_migration *g, const char *kind, const char *call, slice body,
                             mqtt_reply_fn *answer)
{
    char subject[2 * MQTT_NAME + 300];
    const struct mqtt_reply none = {.failed = "out of memory"};
    int n = snprintf(subject, sizeof subject, "$JS.API.%s.%.255s", call, current(g));
    const struct mqtt_request q = {.kind = kind,
                                   .retry_timeout = MQTT_SHORT_RETRY_TIMEOUT,
                                   .subject = slice_make(subject, (size_t)n),
                                   .body = body};
    if (!mqtt_send_request(g->account, g->loop, &q, answer, g))
        answer(g, &none);
}

static void skip(struct mqtt_migration *g, bool failed)
{
    g->failed = g->failed || failed;
    g->at += strlen(current(g)) + 1;
    migrate_next_stream(g);
}

static void on_deleted(void *ctx, const struct mqtt_reply *r)
{
    struct mqtt_migration *g = ctx;
    struct mqtt_js_response answer;
    bool ok = mqtt_parse_response(r, &answer);
    free(answer.memory);
    g->moved += ok;
    skip(g, !ok);
}

static void on_stored(void *ctx, const struct mqtt_reply *r)
{
    struct mqtt_migration *g = ctx;
    struct mqtt_js_response answer;
    bool ok = mqtt_parse_response(r, &answer) ? answer.seq > 0 : answer.outcome == MQTT_CONFLICT;
    free(answer.memory);
    if (ok)
        send_api_request(g, "SD", "STREAM.DELETE", SLICE_EMPTY, on_deleted);
    else
        skip(g, true);
}

/* Stores the record, unless its client has logged in since an earlier round. Returns false if it is
 * malformed. */
static bool store(struct mqtt_migration *g, slice json)
{
    uint8_t room[1024];
    char subject[MQTT_RECORD_SUBJECT], hash[MQTT_HASH + 1];
    struct record record = {0};
    struct codec_arena arena = codec_arena_on(room, sizeof room);
    const struct codec_json_options options = {.arena = &arena};
    struct codec_json_error error;
    const struct mqtt_reply none = {.failed = "out of memory"};
    if (!codec_json_read(&record_table, &record, json, &options, &error))
        return false;
    mqtt_hash(record.id, hash);
    int n = snprintf(subject, sizeof subject, "$MQTT.sess.%s%s", g->account->token, hash);
    const struct mqtt_request q = {.kind = "MS",
                                   .subject = slice_make(subject, (size_t)n),
                                   .hdr =
                                       SLICE_LIT("NATS/1.0\r\nNats-Expected-Last-Subject-Sequence:0\r\n\r\n"),
                                   .body = json};
    if (!mqtt_send_request(g->account, g->loop, &q, on_stored, g))
        on_stored(g, &none);
    return true;
}

static void on_record(void *ctx, const struct mqtt_reply *r)
{
    struct mqtt_migration *g = ctx;
    struct mqtt_js_response answer;
    bool ok = mqtt_parse_response(r, &answer) && answer.has_message;
    if (!ok)
        skip(g, answer.error.err_code != ERR_NO_MESSAGE);
    else if (!store(g, answer.message.data)) {
        log_wrn(g->account->host->clients->log,
                "    Unable to unmarshal the content of this stream, may not be a legitimate MQTT "
                "session stream, skipping");
        skip(g, false);
    }
    free(answer.memory);
}

void mqtt_migration_free(struct mqtt_account *a)
{
    if (a->migration != NULL)
        free(a->migration->names.ptr);
    free(a->migration);
    a->migration = NULL;
}

static void on_retry_timer(void *ctx)
{
    request_stream_names(ctx);
}

/* Ends a round, and schedules another if a move has failed. Logins continue after the first round, whatever
 * is left. */
static void end_round(struct mqtt_migration *g)
{
    struct log *log = g->account->host->clients->log;
    void (*done)(struct mqtt_account *) = g->done;
    struct mqtt_account *a = g->account;
    free(g->names.ptr);
    g->names = (struct codec_out){.grow = delivery_text_grow};
    g->done = NULL;
    if (g->count > 0 && !g->failed)
        log_inf(log, "Transfer of %zu MQTT session streams done!", g->moved);
    if (g->failed)
        log_wrn(log, "Failed to transfer all MQTT session streams, will try again in 5s");
    if (!g->failed)
        mqtt_migration_free(a);
    else
        net_arm(g->loop, &g->timer, g->loop->now + RETRY_DELAY, on_retry_timer, g);
    if (done != NULL)
        done(a);
}

static void migrate_next_stream(struct mqtt_migration *g)
{
    char moving[MQTT_FAULT_MAX];
    struct codec_out body = {.grow = delivery_text_grow};
    if (g->at >= g->names.len) {
        end_round(g);
        return;
    }
    mqtt_quoted(moving, "  Transferring stream ", slice_str(current(g)));
    log_inf(g->account->host->clients->log, "%s to \"$MQTT_sess\"", moving);
    send_api_request(g, "ML", "STREAM.MSG.GET", mqtt_last_msg_body(slice_str(current(g)), &body), on_record);
    free(body.ptr);
}

static void on_names(void *ctx, const struct mqtt_reply *r)
{
    struct mqtt_migration *g = ctx;
    struct mqtt_js_response answer;
    g->failed = !mqtt_parse_response(r, &answer);
    g->at = g->count = g->moved = 0;
    for (size_t i = 0; i < answer.streams.count; i++) {
        slice name = answer.streams.items[i];
        if (!slice_starts(name, SLICE_LIT(PREFIX)) || name.len > 255)
            continue;
        codec_out_put(&g->names, name);
        codec_out_put(&g->names, slice_make("", 1));
        g->count++;
    }
    free(answer.memory);
    if (!codec_out_ok(&g->names)) {
        g->names.len = 0;
        g->failed = true;
    }
    if (g->count > 0)
        log_inf(g->account->host->clients->log, "Transferring %zu MQTT session streams...", g->count);
    migrate_next_stream(g);
}

static void request_stream_names(struct mqtt_migration *g)
{
    const struct mqtt_request q = {.kind = "SN", .subject = SLICE_LIT("$JS.API.STREAM.NAMES")};
    const struct mqtt_reply none = {.failed = "out of memory"};
    if (!mqtt_send_request(g->account, g->loop, &q, on_names, g))
        on_names(g, &none);
}

void mqtt_migrate_sessions(struct mqtt_account *a, struct net_loop *l, void (*done)(struct mqtt_account *))
{
    struct mqtt_migration *g = must_calloc(1, sizeof *g);
    *g =
        (struct mqtt_migration){.account = a, .loop = l, .done = done, .names = {.grow = delivery_text_grow}};
    a->migration = g;
    request_stream_names(g);
}
