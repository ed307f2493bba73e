#include "delivery/latency_remote.h"

#include "delivery/event.h"
#include "delivery/import_private.h"
#include "delivery/reply_notes.h"
#include "delivery/mapped_reply.h"

#include <stdlib.h>

/* One server's half of a measurement. The requestor's server keeps the first half until the other arrives. */
struct half {
    slice account, reply;
    slice subject; /* The metric's subject. It is empty in the half from the responder's server. */
    bool has_metric;
    struct latency_metric metric;
};

static const struct codec_json_field fields[] = {
    CODEC_JSON_FIELD(struct half, account, "account", CODEC_JSON_T_STRING, 0),
    CODEC_JSON_FIELD(struct half, reply, "req_id", CODEC_JSON_T_STRING, 0),
    CODEC_JSON_FIELD(struct half, subject, "subject", CODEC_JSON_T_STRING, CODEC_JSON_OMIT_EMPTY),
    CODEC_JSON_FIELD_OBJECT(struct half, metric, has_metric, "m2", 0, &latency_metric_table),
};
static const struct codec_json_table half_table =
    CODEC_JSON_TABLE("server.remoteLatency", struct half, fields);

static bool write_half(const struct half *h, struct codec_out *json)
{
    struct codec_json_writer w = codec_json_writer_on(json);
    codec_json_write(&w, &half_table, h);
    return codec_out_ok(json);
}

/* Parses a half. Its strings are in *room, which the caller frees. */
static bool read_half(slice json, struct half *h, void **room)
{
    size_t size = 3 * json.len + 1;
    *room = malloc(size);
    struct codec_arena arena = codec_arena_on(*room, *room == NULL ? 0 : size);
    struct codec_json_options options = {.arena = &arena};
    struct codec_json_error why;
    *h = (struct half){.has_metric = false};
    return *room != NULL && codec_json_read(&half_table, h, json, &options, &why) && h->has_metric;
}

/* ---- the responder's server ---- */

/* Returns whether the reply subject has the form "_R_.AAAAAA.RRRRRR.HASHHASH.T" with another server's
 * hash. */
static bool is_measured_elsewhere(const struct delivery *d, slice reply)
{
    return reply.len == REPLY_MEASURED_LEN && slice_starts(reply, SLICE_LIT("_R_.")) &&
           reply.ptr[reply.len - 1] == 'T' && d->host->imports != NULL &&
           memcmp(reply.ptr + REPLY_LEN + 1, d->host->imports->server_hash, IMPORT_HASH_CHARS) != 0;
}

void latency_remote_on_request(struct delivery *d, const struct sub *taker, const struct message *m)
{
    if (!is_measured_elsewhere(d, m->reply) || delivery_kind(taker) != DELIVERY_CLIENT)
        return;
    const struct reply_key key = {.who = taker->target, .account = d->account->id, .reply = m->reply};
    int64_t now = env_mono_ns(d->host->env);
    reply_notes_put(d->host->measured, &key, slice_make(&now, sizeof now), d->loop->now);
}

static void send_service_time(struct delivery *d, const struct origin *from, const struct account *a,
                              slice reply, int64_t elapsed)
{
    struct account *system = accounts_system(accounts_now(d->host->imports->accounts));
    SCOPED_OUT who = MUST_OUT, json = {.grow = array_grow_out};
    struct codec_json_writer w = codec_json_writer_on(&who);
    struct client_info info;
    char start[TIME_TEXT_MAX], subject[sizeof LATENCY_REMOTE_SUBJECT - 1 + IMPORT_HASH_CHARS];
    struct codec_out to = codec_out_on(subject, sizeof subject);
    import_describe_client(d, from->client, true, &info);
    codec_json_write(&w, &client_info_table, &info);
    int64_t service = elapsed > info.rtt ? elapsed - info.rtt : 0;
    struct half h = {.account = a->name,
                     .reply = reply,
                     .has_metric = true,
                     .metric = {.timestamp = SLICE_LIT("0001-01-01T00:00:00Z"),
                                .status = 200,
                                .responder = codec_out_slice(&who),
                                .start = time_text(env_wall_ns(d->host->env) - elapsed, start),
                                .service = service,
                                .total = service + info.rtt}};
    codec_out_put(&to, SLICE_LIT(LATENCY_REMOTE_SUBJECT));
    codec_out_put(&to, slice_make(reply.ptr + REPLY_LEN + 1, IMPORT_HASH_CHARS));
    if (system != NULL && write_half(&h, &json))
        event_send(d, system, codec_out_slice(&to), &json);
}

void latency_remote_on_response(struct delivery *d, const struct origin *from, const struct account *a,
                                slice subject)
{
    int64_t asked = 0;
    struct codec_out value = codec_out_on(&asked, sizeof asked);
    const struct reply_key key = {.who = from->self, .account = a->id, .reply = subject};
    if (from->from == FROM_CLIENT && from->client != NULL && is_measured_elsewhere(d, subject) &&
        reply_notes_take(d->host->measured, &key, &value, d->loop->now))
        send_service_time(d, from, a, subject, env_mono_ns(d->host->env) - asked);
}

/* ---- the requestor's server ---- */

/* Merges both halves and publishes the metric. The responder's server has measured the service time, and the
 * remainder was spent between the servers. */
static void send_merged(struct delivery *d, struct account *exporter, struct half *own,
                        const struct half *told)
{
    struct latency_metric *m = &own->metric;
    const struct latency_metric *m2 = &told->metric;
    struct client_info responder = {.rtt = 0};
    struct codec_json_error why;
    uint8_t room[CLIENT_INFO_ROOM];
    struct codec_arena arena = codec_arena_on(room, sizeof room);
    const struct codec_json_options options = {.arena = &arena, .borrow = true};
    /* If this fails, the responder's round-trip time counts as 0. */
    codec_json_read(&client_info_table, &responder, m2->responder, &options, &why);
    m->system = m->service - m2->service - responder.rtt;
    m->system = m->system < 0 ? 0 : m->system;
    m->service = m2->service < 0 ? 0 : m2->service;
    m->responder = m2->responder;
    latency_metric_send(d, exporter, own->subject, m);
}

/* Stores this half, or publishes the metric if the other half has arrived already. */
static void store_or_merge_half(struct delivery *d, struct account *exporter, struct half *h)
{
    SCOPED_OUT mine = {.grow = array_grow_out}, text = {.grow = array_grow_out};
    const struct reply_key key = {.account = exporter->id, .reply = h->reply};
    struct half other;
    void *room = NULL;
    if (write_half(h, &mine) &&
        reply_notes_take_or_put(d->host->measured, &key, codec_out_slice(&mine), &text, d->loop->now) &&
        read_half(codec_out_slice(&text), &other, &room)) {
        if (h->subject.len > 0 && other.subject.len == 0)
            send_merged(d, exporter, h, &other);
        else if (h->subject.len == 0 && other.subject.len > 0)
            send_merged(d, exporter, &other, h);
    }
    free(room);
}

void latency_remote_add_local(struct delivery *d, struct account *exporter, slice reply, slice subject,
                              const struct latency_metric *m)
{
    struct half h = {
        .account = exporter->name, .reply = reply, .subject = subject, .has_metric = true, .metric = *m};
    store_or_merge_half(d, exporter, &h);
}

void latency_remote_add_remote(struct delivery *d, slice json)
{
    struct half h;
    void *room;
    if (read_half(json, &h, &room)) {
        if (is_mapped_reply(h.reply))
            h.reply = slice_from(h.reply, MAPPED_REPLY_LEN);
        struct account *exporter = accounts_find(accounts_now(d->host->imports->accounts), h.account);
        h.subject = SLICE_EMPTY; /* Only the local half may name the metric's subject. */
        if (exporter != NULL)
            store_or_merge_half(d, exporter, &h);
    }
    free(room);
}
