/* The events that an operator causes with API requests. */
#include "sim/events_private.h"

#define TRANSFER_TIMEOUT (15 * SECOND)

enum { NAME_MAX_LEN = 128 };

/* Frees a reply. Returns false if it is an error, which becomes the site's error. */
static bool succeeded(struct event_site *s, const char *what, struct json *reply)
{
    bool good = json_get(reply, "error") == NULL;
    if (!good)
        (void)event_fail(s, text_of("%s: %s", what, json_show(json_get(reply, "error"))));
    if (!good && s->log != NULL)
        fprintf(s->log, "            - %s\n", s->error);
    json_free(reply);
    return good;
}

static struct json *call(struct event_site *s, bool system, const char *endpoint, const char *body)
{
    struct sim_conn *c = site_conn(s, system);
    return s->timeout == 0 ? sim_conn_api(c, endpoint, body)
                           : sim_conn_take_json(c, sim_conn_send_api(c, endpoint, body), s->timeout);
}

static enum event_result request(struct event_site *s, bool system, const char *endpoint, const char *body)
{
    return succeeded(s, endpoint, call(s, system, endpoint, body)) ? EVENT_APPLIED : EVENT_SKIPPED;
}

static struct json *about_stream(struct event_site *s, const char *verb, struct event e, const char *body)
{
    return call(s, false, text_of("%s.%s", verb, e.stream), body);
}

/* Returns the stream's configuration, which the caller frees, or NULL. */
static struct json *config_of(struct event_site *s, struct event e)
{
    struct json *info = about_stream(s, "STREAM.INFO", e, "");
    struct json *config = json_detach(info, json_get(info, "config"));
    json_free(info);
    return config;
}

/* Sends the configuration and frees it. */
static enum event_result update(struct event_site *s, struct event e, struct json *config)
{
    enum event_result result = request(s, false, text_of("STREAM.UPDATE.%s", e.stream), json_show(config));
    json_free(config);
    return result;
}

static enum event_result for_each_consumer(struct event_site *s, struct event e, const char *verb,
                                           const char *(*body)(struct event))
{
    enum event_result result = EVENT_SKIPPED;
    struct json *names = about_stream(s, "CONSUMER.NAMES", e, "");
    JSON_EACH (name, json_get(names, "consumers")) {
        if (request(s, false, text_of("%s.%s.%s", verb, e.stream, name->text), body(e)) == EVENT_APPLIED)
            result = EVENT_APPLIED;
    }
    json_free(names);
    return result;
}

/* ---- leaders: with even dice, the event's server is the preferred successor ---- */

static const char *successor(struct event e)
{
    return e.dice % 2 == 0 ? text_of("{\"placement\":{\"preferred\":\"s%u\"}}", e.server + 1) : "";
}

enum event_result event_apply_meta_step_down(struct event_site *s, struct event e)
{
    return request(s, true, "META.LEADER.STEPDOWN", successor(e));
}

enum event_result event_apply_step_down(struct event_site *s, struct event e)
{
    return request(s, false, text_of("STREAM.LEADER.STEPDOWN.%s", e.stream), successor(e));
}

enum event_result event_apply_consumer_step_down(struct event_site *s, struct event e)
{
    return for_each_consumer(s, e, "CONSUMER.LEADER.STEPDOWN", successor);
}

/* ---- replicas ---- */

/* Gives a configuration another number of replicas, mostly one or three, and no placement. */
static void change_replicas(const struct event_site *s, struct event e, struct json *config)
{
    unsigned now = (unsigned)json_int_at(config, "num_replicas");
    unsigned wanted = e.dice % 5 == 4 ? (s->count >= 5 && e.dice % 2 == 0 ? 5 : 2) : now == 3 ? 1 : 3;
    if (wanted <= s->count && !json_is_at(config, "persist_mode", "async"))
        json_assign(config, "num_replicas", text_of("%u", wanted));
    json_free(json_detach(config, json_get(config, "placement")));
}

enum event_result event_apply_scale(struct event_site *s, struct event e)
{
    struct json *config = config_of(s, e);
    if (config == NULL)
        return EVENT_SKIPPED;
    if (json_get(config, "placement") != NULL) { /* one update cannot both move and scale */
        json_free(json_detach(config, json_get(config, "placement")));
        (void)update(s, e, json_copy(config));
    }
    change_replicas(s, e, config);
    return update(s, e, config);
}

/* The stream moves off the server, or by its placement to the server after it. */
enum event_result event_apply_move(struct event_site *s, struct event e)
{
    struct json *config = config_of(s, e);
    if (json_int_at(config, "num_replicas") == 1 && e.dice % 2 == 0) {
        json_assign(config, "placement", text_of("{\"tags\":[\"s%u\"]}", (e.server + 1) % s->count + 1));
        return update(s, e, config);
    }
    json_free(config);
    return request(
        s, e.dice % 3 != 0, text_of("ACCOUNT.STREAM.MOVE.%s.%s", s->account, e.stream),
        text_of("{\"server\":\"s%u\"%s}", e.server + 1, e.dice % 4 == 1 ? ",\"cluster\":\"c\"" : ""));
}

/* A move begins and is cancelled, unless it has ended by then. */
enum event_result event_apply_cancel_move(struct event_site *s, struct event e)
{
    if (event_apply_move(s, e) != EVENT_APPLIED)
        return EVENT_SKIPPED;
    sim_server_run(s->servers[0], (int64_t)(e.dice % 7) * 20 * MS);
    if (e.dice % 2 == 0)
        (void)request(s, false, text_of("STREAM.CANCEL_MOVE.%s", e.stream), "");
    else
        (void)request(s, e.dice % 3 != 0, text_of("ACCOUNT.STREAM.CANCEL_MOVE.%s.%s", s->account, e.stream),
                      "");
    return EVENT_APPLIED;
}

static const char *peer(struct event e)
{
    return text_of("{\"peer\":\"s%u\"}", e.server + 1);
}

/* All replicas leave the server. */
enum event_result event_apply_evacuate(struct event_site *s, struct event e)
{
    return request(s, true, "SERVER.EVACUATE", peer(e));
}

/* The stream's replica on the server is replaced. */
enum event_result event_apply_replace_peer(struct event_site *s, struct event e)
{
    return request(s, false, text_of("STREAM.PEER.%s.%s", e.dice % 2 == 0 ? "REMOVE" : "EVACUATE", e.stream),
                   peer(e));
}

enum event_result event_apply_replace_consumer_peer(struct event_site *s, struct event e)
{
    return for_each_consumer(s, e, e.dice % 2 == 0 ? "CONSUMER.PEER.REMOVE" : "CONSUMER.PEER.EVACUATE", peer);
}

/* ---- a new stream of the same name ---- */

bool site_download(struct event_site *s, unsigned inbox, struct byte_buf *archive)
{
    struct sim_conn *c = site_conn(s, false);
    struct sim_msg *m;
    while ((m = sim_conn_take(c, inbox, TRANSFER_TIMEOUT)) != NULL && m->size > 0) {
        buf_slice(archive, slice_make(m->data, m->size));
        if (m->reply[0] != '\0')
            sim_conn_publish(c, m->reply, "", "", SLICE_EMPTY);
        free(m);
    }
    bool whole = m != NULL && m->status < 300;
    if (!whole)
        (void)event_fail(s, text_of("the backup ended with %s", m != NULL ? m->headers : "a timeout"));
    free(m);
    return whole;
}

bool site_upload(struct event_site *s, struct event e, const struct json *backup, slice archive)
{
    char subject[NAME_MAX_LEN];
    struct sim_conn *c = site_conn(s, false);
    struct json *reply =
        about_stream(s, "STREAM.RESTORE", e,
                     text_of("{\"config\":%s,\"state\":%s}", json_show(json_get(backup, "config")),
                             json_show(json_get(backup, "state"))));
    snprintf(subject, sizeof subject, "%s", json_text_at(reply, "deliver_subject"));
    bool good = succeeded(s, "the restore", reply);
    sim_server_run(s->servers[0], 20 * MS); /* the receiver's subscription reaches every server */
    for (bool more = true; good && more;) {
        slice chunk = slice_first(archive, 700 + 30 * (size_t)(e.dice % 1000));
        archive = slice_from(archive, chunk.len);
        more = chunk.len > 0;
        good = succeeded(s, "a chunk of the restore",
                         sim_conn_take_json(c, sim_conn_request(c, subject, "", chunk), TRANSFER_TIMEOUT));
    }
    return good;
}

/* The stream is backed up with its consumers, deleted and restored. Changes in the meantime are lost. */
enum event_result event_apply_restore(struct event_site *s, struct event e)
{
    static const char *const options[] = {"", ",\"jsck\":true", ",\"chunk_size\":1024,\"window_size\":2048"};
    struct byte_buf archive = {0};
    unsigned inbox = sim_conn_subscribe(site_conn(s, false), "_BACKUP");
    struct json *backup = about_stream(s, "STREAM.SNAPSHOT", e,
                                       text_of("{\"deliver_subject\":\"_BACKUP\"%s}", options[e.dice % 3]));
    enum event_result result = EVENT_SKIPPED;
    if (succeeded(s, "the backup", json_copy(backup))) {
        bool good = site_download(s, inbox, &archive) &&
                    succeeded(s, "the delete", about_stream(s, "STREAM.DELETE", e, "")) &&
                    site_upload(s, e, backup, buf_view(&archive));
        result = good ? EVENT_APPLIED : EVENT_FAILED;
    }
    sim_conn_unsubscribe(site_conn(s, false), inbox);
    json_free(backup);
    buf_free(&archive);
    return result;
}

/* The stream is deleted and created again, empty, and often with another number of replicas. With odd dice
 * the client does not wait for the reply to the delete. */
enum event_result event_apply_recreate(struct event_site *s, struct event e)
{
    struct json *config = config_of(s, e);
    if (config == NULL)
        return EVENT_SKIPPED;
    if (json_get(config, "mirror") == NULL) /* a promoted mirror keeps this field */
        json_assign(config, "mirror_direct", "false");
    if (json_true_at(config, "sealed")) { /* a seal also sets the discard policy */
        json_assign(config, "sealed", "false");
        json_assign(config, "discard", "\"old\"");
        json_assign(config, "discard_new_per_subject", "false");
    }
    if (e.dice % 3 != 0)
        change_replicas(s, e, config);
    struct sim_conn *c = site_conn(s, false);
    unsigned inbox = sim_conn_send_api(c, text_of("STREAM.DELETE.%s", e.stream), "");
    bool good =
        (e.dice % 2 == 1 || succeeded(s, "the delete", sim_conn_take_json(c, inbox, TRANSFER_TIMEOUT))) &&
        succeeded(s, "the create", about_stream(s, "STREAM.CREATE", e, json_show(config)));
    json_free(config);
    return good ? EVENT_APPLIED : EVENT_FAILED;
}
