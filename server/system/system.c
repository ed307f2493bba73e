#include "server/system/system_private.h"

#include "base/container_of.h"
#include "base/must.h"
#include "base/name_escape.h"
#include "delivery/import.h"
#include "delivery/latency_remote.h"
#include "jetstream/raft_groups/peers.h"
#include "server/config/options.h"
#include "server/monitor/put.h"

#include <midge/headers.h>
#include <stdio.h>
#include <stdlib.h>

#define ACCOUNT_REQUESTS   "$SYS.REQ.ACCOUNT."
#define REQUESTS_MAX       4096
#define REQUESTS_MAX_BYTES ((size_t)64 << 20)
/* The largest response that is compressed on the loop, which takes a fraction of a millisecond. */
#define INLINE_COMPRESS_MAX ((size_t)32 << 10)

enum tag {
    TAG_SERVER,
    TAG_PING,
    TAG_ACCOUNT,
    TAG_SUBSCRIBERS,
    TAG_LATENCY,
    TAG_CONNECTIONS,
    TAG_LEFT,
    TAG_MONITOR
};

/* ---- requests ---- */

/* The n-th token of a subject, from 0. */
static slice token(slice subject, unsigned n)
{
    size_t at = 0;
    for (; n > 0 && at < subject.len; at++)
        n -= subject.ptr[at] == '.';
    size_t end = at;
    while (end < subject.len && subject.ptr[end] != '.')
        end++;
    return slice_make(subject.ptr + at, end - at);
}

/* A new JetStream leader asks whether a request that came from this server still needs a reply. */
static void on_pending_request(struct system *s, const struct internal_msg *l)
{
    bool pending = import_is_pending(s->delivery, s->account, l->data);
    if (l->reply.len > 0)
        system_send(s, s->delivery, s->account, l->reply, SLICE_EMPTY, slice_str(pending ? "true" : "false"));
}

/* $SYS.REQ.SERVER.<id or PING>.<what> */
static void on_server_request(struct system *s, const struct internal_msg *l)
{
    slice name = token(l->subject, 4);
    if (name.len == 0 || slice_eq_str(name, "STATSZ"))
        statsz_request(s, l);
    else if (slice_eq_str(name, JS_PEER_PENDING_REQUEST))
        on_pending_request(s, l);
    else if (!system_monitor_request(s, l, name, SLICE_EMPTY) && l->tag == TAG_SERVER)
        system_control(s, l, name);
}

static slice last_token(slice subject)
{
    size_t at = subject.len;
    while (at > 0 && subject.ptr[at - 1] != '.')
        at--;
    return slice_from(subject, at);
}

/* $SYS.REQ.ACCOUNT.<account or PING>.<what> */
static void on_account_request(struct system *s, const struct internal_msg *l)
{
    SCOPED_OUT room = MUST_OUT;
    slice name = last_token(l->subject), text = slice_from(l->subject, strlen(ACCOUNT_REQUESTS));
    text.len -= name.len + 1;
    slice account = accounts_name_in_subject(accounts_now(&s->config.host->accounts), text, &room);
    if (slice_eq_str(name, "CONNS"))
        system_connections(s, l, account);
    else if (slice_eq_str(name, "STATZ") && slice_eq_str(text, "PING"))
        system_monitor_request(s, l, name, SLICE_EMPTY);
    else
        system_monitor_request(s, l, name, account);
}

static bool on_internal_msg(struct internal_sub *box, const struct internal_msg *l)
{
    struct system *s = CONTAINER_OF(box, struct system, box);
    if (l->tag == TAG_CONNECTIONS)
        remote_connections_update(s, l);
    else if (l->tag == TAG_LEFT)
        remote_connections_forget(s, l);
    else if (l->tag == TAG_MONITOR)
        monitor_peer_replied(s->config.monitor, token(l->subject, 3), l->data, l->body);
    else if (l->tag == TAG_SUBSCRIBERS)
        system_count_subscribers(s, l);
    else if (l->tag == TAG_LATENCY)
        latency_remote_add_remote(s->delivery, l->data);
    else if (l->tag == TAG_ACCOUNT)
        on_account_request(s, l);
    else
        on_server_request(s, l);
    return true;
}

/* Returns whether this server handles the message. Unknown requests are declined, so that the requester gets
 * "no responders". */
static bool is_known(const struct message *m)
{
    slice whom = token(m->subject, 3), name = token(m->subject, 4);
    slice last = last_token(m->subject);
    if (slice_starts(m->subject, SLICE_LIT("$SYS.SERVER.ACCOUNT.")))
        return slice_eq_str(last, "CONNS");
    if (name.len == 0 || !slice_starts(m->subject, SLICE_LIT("$SYS.REQ.")))
        return true;
    if (slice_starts(m->subject, SLICE_LIT(ACCOUNT_REQUESTS)))
        return slice_eq_str(last, "CONNS") || system_is_monitor_request(last, true);
    return slice_eq_str(name, "STATSZ") || system_is_monitor_request(name, false) ||
           (!slice_eq_str(whom, "PING") &&
            (system_is_control(name) || slice_eq_str(name, JS_PEER_PENDING_REQUEST)));
}

/* ---- answers ---- */

struct pending_response *pending_new(struct system *s, const struct internal_msg *l)
{
    if (l->reply.len == 0)
        return NULL;
    struct pending_response *p = must_malloc(sizeof *p + l->reply.len);
    slice accepted = SLICE_EMPTY;
    *p = (struct pending_response){
        .system = s, .text = {.grow = array_grow_out}, .reply = slice_make(p->bytes, l->reply.len)};
    memcpy(p->bytes, l->reply.ptr, l->reply.len);
    if (codec_headers_get_unchecked(l->hdr, SLICE_LIT("Accept-Encoding"), &accepted))
        p->encoding = encoding_accepted(accepted);
    return p;
}

void pending_free(struct pending_response *p)
{
    free(p->text.ptr);
    free(p);
}

void system_send(struct system *s, struct delivery *d, struct account *a, slice subject, slice hdr,
                 slice data)
{
    struct origin from = {.from = FROM_INTERNAL, .self = s, .no_echo = true};
    struct message_sizes sizes;
    struct message m = {.subject = subject, .hdr = hdr, .data = data};
    message_sizes(&m, &sizes);
    delivery_publish(d, &from, a, &m);
}

bool system_interest(const struct system *, struct delivery *d, const struct account *a, slice subject)
{
    return sublist_has_interest(a->sublist, subject, d->scratch);
}

static void send_pending(void *ctx)
{
    struct pending_response *p = ctx;
    struct system *s = p->system;
    net_enter(s->loop);
    if (codec_out_ok(&p->text) && s->account != NULL)
        system_send(s, s->delivery, s->account, p->reply, p->headers, codec_out_slice(&p->text));
    pending_free(p);
}

/* [job] */
static void compress_response(void *ctx)
{
    struct pending_response *p = ctx;
    p->headers = encoding_compress(p->encoding, &p->text);
    p->encoding = ENCODING_NONE;
}

/* Compresses and sends a response. A long one is compressed in a job, or sent uncompressed if no job can be
 * started. */
static void send_compressed(struct pending_response *p)
{
    struct env_job job = {.work = compress_response, .done = send_pending, .ctx = p};
    if (p->text.len > INLINE_COMPRESS_MAX) {
        if (!p->system->loop->stopping && env_job(p->system->loop->el, &job) == 0)
            return;
        p->encoding = ENCODING_IDENTITY;
    }
    compress_response(p);
    send_pending(p);
}

/* Sends a JSON object with the member `server` and the members that `write` adds, and then frees the pending
 * response. */
static void send_enveloped(struct pending_response *p,
                           void (*write)(struct codec_json_writer *, const void *), const void *what)
{
    struct codec_json_writer w = codec_json_writer_on(&p->text);
    codec_json_object(&w);
    server_info_put(p->system->config.info, &w);
    write(&w, what);
    codec_json_object_end(&w);
    if (p->encoding != ENCODING_NONE && codec_out_ok(&p->text))
        send_compressed(p);
    else
        send_pending(p);
}

static void write_data(struct codec_json_writer *w, const void *data)
{
    put_raw(w, "data", *(const slice *)data);
}

struct fault {
    int code;
    slice text;
    bool null;
};

static void write_error(struct codec_json_writer *w, const void *what)
{
    const struct fault *f = what;
    if (f->null)
        put_raw(w, "data", SLICE_LIT("null"));
    put_object(w, "error");
    codec_json_put_int(w, "code", f->code);
    put_string_if(w, "description", f->text);
    codec_json_object_end(w);
}

static void write_nothing(struct codec_json_writer *, const void *)
{
}

void system_respond(struct pending_response *p, slice data)
{
    send_enveloped(p, write_data, &data);
}

static void answer_fault(struct pending_response *p, const struct fault *f)
{
    p->encoding = ENCODING_NONE; /* Errors are never compressed. */
    send_enveloped(p, write_error, f);
}

void system_respond_error(struct pending_response *p, int code, slice text)
{
    answer_fault(p, &(struct fault){code, text, false});
}

void system_respond_error_null(struct pending_response *p, int code, slice text)
{
    answer_fault(p, &(struct fault){code, text, true});
}

void system_respond_plain(struct pending_response *p)
{
    send_enveloped(p, write_nothing, NULL);
}

/* ---- the monitor's requests to other servers ---- */

static void send_monitor_request(void *ctx, slice subject, slice reply_token, slice data)
{
    struct system *s = ctx;
    char reply[SYSTEM_SUBJECT_MAX];
    snprintf(reply, sizeof reply, "$SYS._INBOX_.%s.%.*s", s->config.info->identity->id,
             LOG_SLICE(reply_token));
    struct origin from = {.from = FROM_INTERNAL, .self = s, .no_echo = true};
    struct message_sizes sizes;
    struct message m = {.subject = subject, .reply = slice_str(reply), .data = data};
    message_sizes(&m, &sizes);
    delivery_publish(s->delivery, &from, s->account, &m);
}

/* Subscribes at the start, so that other servers know the interest before the first request. Returns false on
 * allocation failure. */
static bool serve_monitor(struct system *s)
{
    char replies[SYSTEM_SUBJECT_MAX];
    const struct options *o = client_settings(s->config.host)->owner;
    if (monitor_port(s->config.monitor) == 0 || !(s->config.others || o->leafnodes.remote_count > 0))
        return true;
    snprintf(replies, sizeof replies, "$SYS._INBOX_.%s.*", s->config.info->identity->id);
    s->replies = internal_sub_subscribe(&s->box, s->account, slice_str(replies), SLICE_EMPTY, TAG_MONITOR);
    if (s->replies != NULL)
        monitor_peer_requests(s->config.monitor, send_monitor_request, s);
    return s->replies != NULL;
}

static void subscribe_to_requests_by_key_id(struct net_task *task, struct net_loop *)
{
    struct other_id *id = CONTAINER_OF(task, struct other_id, task);
    struct system *s = id->system;
    char subject[SYSTEM_SUBJECT_MAX + NKEY_ID_MAX];
    if (s->account == NULL)
        return;
    const struct server_key *key = server_key(s->config.host, (enum nkey_alg)(id - s->other_ids));
    snprintf(subject, sizeof subject, "$SYS.REQ.SERVER.%.*s.*", LOG_SLICE(key->id));
    id->sub = internal_sub_subscribe(&s->box, s->account, slice_str(subject), SLICE_EMPTY, TAG_SERVER);
}

static void on_server_key_created(void *ctx, enum nkey_alg alg)
{
    struct system *s = ctx;
    s->other_ids[alg].task.fn = subscribe_to_requests_by_key_id;
    s->other_ids[alg].system = s;
    net_post(&s->config.host->loops->loops[0], &s->other_ids[alg].task);
}

/* ---- lifecycle ---- */

struct system *system_new(const struct system_config *config)
{
    struct system *s = must_calloc(1, sizeof *s);
    s->config = *config;
    config->host->key_made = on_server_key_created;
    config->host->key_made_ctx = s;
    return s;
}

static bool subscribe(struct system *s)
{
    char own[SYSTEM_SUBJECT_MAX], inbox[SYSTEM_SUBJECT_MAX], latency[SYSTEM_SUBJECT_MAX];
    const char *id = s->config.info->identity->id;
    snprintf(own, sizeof own, "$SYS.REQ.SERVER.%s.*", id);
    snprintf(inbox, sizeof inbox, "$SYS._INBOX_.%s", id);
    snprintf(latency, sizeof latency, LATENCY_REMOTE_SUBJECT "%.*s", IMPORT_HASH_CHARS,
             s->config.host->delivery->imports->server_hash);
    const struct {
        const char *subject;
        enum tag tag;
    } wanted[SYSTEM_SUBS] = {
        {own, TAG_SERVER},
        {"$SYS.REQ.SERVER.PING", TAG_PING},
        {"$SYS.REQ.SERVER.PING.*", TAG_PING},
        {"$SYS.REQ.ACCOUNT.*.*", TAG_ACCOUNT},
        {"$SYS.DEBUG.SUBSCRIBERS", TAG_SUBSCRIBERS},
        {latency, TAG_LATENCY},
        {s->config.others ? "$SYS.SERVER.ACCOUNT.*.CONNS" : NULL, TAG_CONNECTIONS},
        {inbox, TAG_CONNECTIONS},
        {"$SYS.SERVER.*.SHUTDOWN", TAG_LEFT},
    };
    for (int i = 0; i < SYSTEM_SUBS && wanted[i].subject != NULL; i++) {
        s->subs[i] = internal_sub_subscribe(&s->box, s->account, slice_str(wanted[i].subject), SLICE_EMPTY,
                                            wanted[i].tag);
        if (s->subs[i] == NULL)
            return false;
    }
    return true;
}

/* The extra subscriptions are made only if an account has a dot in its name. Other servers see them, so
 * otherwise this server has the same ones as a Go server. In operator mode, names are keys and have no
 * dots. */
void system_serve_dotted_names(struct system *s)
{
    const struct accounts *all = accounts_now(&s->config.host->accounts);
    const struct account *a;
    bool any = false;
    for (size_t i = 0; !any && accounts_trust(all) == NULL && (a = accounts_at(all, i)) != NULL; i++)
        any = name_fits(a->name, NAME_IN_SUBJECT) && !name_fits(a->name, NAME_AS_TOKEN);
    if (!any)
        return;
    if (s->dotted[0] == NULL)
        s->dotted[0] = internal_sub_subscribe(&s->box, s->account, SLICE_LIT(ACCOUNT_REQUESTS "*.*.>"),
                                              SLICE_EMPTY, TAG_ACCOUNT);
    if (s->dotted[1] == NULL && s->config.others)
        s->dotted[1] = internal_sub_subscribe(&s->box, s->account, SLICE_LIT("$SYS.SERVER.ACCOUNT.*.*.>"),
                                              SLICE_EMPTY, TAG_CONNECTIONS);
}

bool system_start(struct system *s)
{
    struct client_host *h = s->config.host;
    struct account *a = accounts_system(accounts_now(&h->accounts));
    s->loop = &h->loops->loops[0];
    s->delivery = delivery_on(h->delivery, s->loop);
    s->account = a == NULL ? NULL : account_ref(a);
    if (s->account == NULL)
        return true;
    internal_sub_init(&s->box, s->delivery, REQUESTS_MAX, REQUESTS_MAX_BYTES, on_internal_msg);
    s->box.wants = is_known;
    monitor_requests(s->config.monitor, &s->box.mail);
    system_serve_dotted_names(s);
    bool ok = subscribe(s) && serve_monitor(s);
    if (!ok)
        log_at(h->log, LOG_FTL, "out of memory for the system account's subscriptions");
    statsz_begin(s);
    connections_begin(s);
    return ok;
}

static void on_subscription_closed(struct internal_sub *box)
{
    (void)box; /* The subscription is part of struct system, which is freed after the loops have ended. */
}

void system_stop(struct system *s)
{
    if (s->account == NULL)
        return;
    net_disarm(s->loop, &s->statsz);
    net_disarm(s->loop, &s->connections);
    net_disarm(s->loop, &s->grace);
    for (int i = 0; i < SYSTEM_SUBS; i++) {
        if (s->subs[i] != NULL)
            internal_sub_unsubscribe(&s->box, s->account, s->subs[i]);
    }
    for (int i = 0; i < 2; i++) {
        if (s->dotted[i] != NULL)
            internal_sub_unsubscribe(&s->box, s->account, s->dotted[i]);
    }
    for (int i = 0; i < NKEY_ALGS; i++) {
        if (s->other_ids[i].sub != NULL)
            internal_sub_unsubscribe(&s->box, s->account, s->other_ids[i].sub);
    }
    monitor_peer_requests(s->config.monitor, NULL, NULL);
    if (s->replies != NULL)
        internal_sub_unsubscribe(&s->box, s->account, s->replies);
    internal_sub_close(&s->box, on_subscription_closed);
    account_unref(s->account, &s->loop->reader);
    s->account = NULL;
}

void system_free(struct system *s)
{
    free(s);
}
