/* Opens and frees the MQTT state of an account. Its streams are looked up, and created at the first login. */
#include "base/container_of.h"
#include "base/must.h"
#include "mqtt/upkeep/reaper.h"
#include "mqtt/publish/relay.h"
#include "mqtt/retained/retained.h"
#include "mqtt/session/session.h"
#include "mqtt/retained/sync.h"
#include "mqtt/upkeep/upkeep.h"

#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    ERR_NO_PEERS = 10005,
    ERR_MAX_STREAMS = 10027,
    ERR_NAME_IN_USE = 10058,
    ERR_NOT_CLUSTERED = 10074,
    ERR_NO_TIERED_LIMITS = 10120,
};

/* The description of one MQTT stream. `specs` lists them in the order in which they are looked up. */
struct stream_spec {
    const char *what; /* The stream's description in error texts. */
    const char *name, *subjects, *retention, *discard;
    int per_subject; /* max_msgs_per_subject, 0: none */
    bool new_per_subject;
};
static const struct stream_spec specs[] = {
    {"sessions", "$MQTT_sess", "$MQTT.sess.", "limits", "old", 1, false},
    {"messages", "$MQTT_msgs", "$MQTT.msgs.", "interest", "old", 0, false},
    {"QoS2 incoming messages", "$MQTT_qos2in", "$MQTT.qos2.in.", "limits", "new", 1, true},
    {"QoS2 outgoing PUBREL", "$MQTT_out", "$MQTT.out.", "interest", "old", 0, false},
    {"retained messages", "$MQTT_rmsgs", "$MQTT.rmsgs.", "limits", "old", 1, false},
};
#define SPECS countof(specs)

const char *mqtt_stream_name(size_t i)
{
    return i < SPECS ? specs[i].name : NULL;
}

/* ---- waiting logins ---- */

static void request_next_stream(struct mqtt_account *a);

/* Ends an attempt to open the account, and wakes the waiting logins. A failed passive attempt records no
 * error, so that logins which have joined it make their own attempt. */
static void end_building(struct mqtt_account *a, const char *error)
{
    pthread_mutex_lock(&a->lock);
    a->state = error == NULL ? MQTT_ACCOUNT_READY : MQTT_ACCOUNT_NEW;
    snprintf(a->error, sizeof a->error, "%s", error == NULL || a->building.is_passive ? "" : error);
    struct mqtt_waiter *w = a->waiters;
    a->waiters = NULL;
    pthread_mutex_unlock(&a->lock);
    while (w != NULL) {
        struct mqtt_waiter *next = w->next;
        mqtt_wake(w);
        w = next;
    }
    if (error == NULL && !atomic_exchange(&a->was_ready, true)) {
        mqtt_reaper_start(a->reaper);
        mqtt_sync_start(a->sync);
    }
}

/* ---- the streams ---- */

static slice stream_config(const struct mqtt_account *a, const struct stream_spec *s, char *out, size_t size)
{
    char subjects[MQTT_RECORD_SUBJECT], quoted[MQTT_RECORD_GET];
    struct codec_out json = codec_out_on(quoted, sizeof quoted);
    struct codec_json_writer w = codec_json_writer_on(&json);
    snprintf(subjects, sizeof subjects, "%s%s>", s->subjects, s == specs ? a->token : "");
    codec_json_string(&w, slice_str(subjects));
    bool is_provisional = a->building.replicas == 2 && !mqtt_settings_now(a->host).replicas_are_given;
    int n = snprintf(out, size,
                     "{\"name\":\"%s\",\"subjects\":[%.*s],\"retention\":\"%s\",\"max_consumers\":0,"
                     "\"max_msgs\":0,\"max_bytes\":0,\"max_age\":0,\"max_msgs_per_subject\":%d,"
                     "\"discard\":\"%s\",\"storage\":\"file\",\"num_replicas\":%lld%s%s}",
                     s->name, LOG_SLICE(codec_out_slice(&json)), s->retention, s->per_subject, s->discard,
                     (long long)a->building.replicas,
                     s->new_per_subject ? ",\"discard_new_per_subject\":true" : "",
                     is_provisional ? ",\"metadata\":{" MQTT_PROVISIONAL_REPLICAS "}" : "");
    return slice_make(out, (size_t)n);
}

/* Warns of a stream whose number of replicas differs from the configured one, or is lower than this cluster
 * could hold. */
static void compare_replicas(const struct mqtt_account *a, const struct stream_spec *s, int64_t have)
{
    const struct mqtt_settings settings = mqtt_settings_now(a->host);
    if (settings.replicas_are_given && settings.replicas != have)
        log_wrn(a->host->clients->log,
                "MQTT %s stream replicas mismatch: current is %lld but configuration is %lld for '%.*s > %s'",
                s->what, (long long)have, (long long)settings.replicas, LOG_SLICE(a->account->name), s->name);
    int64_t servers = settings.cluster_size(settings.cluster_ctx, slice_str(a->domain), false);
    int64_t possible = servers < settings.replicas ? servers : settings.replicas;
    if (!settings.replicas_are_given && have < possible)
        log_wrn(a->host->clients->log,
                "MQTT %s stream '%.*s > %s' has too few replicas (%lld in a cluster of %lld), so one stopped "
                "server can stop MQTT; update the stream to %lld replicas",
                s->what, LOG_SLICE(a->account->name), s->name, (long long)have, (long long)servers,
                (long long)possible);
}

/* Only the meta leader knows the members and the limits, and it may be in another domain. So a creation asks
 * for the most replicas first. Returns true if this error calls for another attempt with fewer. */
static bool lower_replicas(struct mqtt_account *a, int64_t code)
{
    struct mqtt_building *b = &a->building;
    const struct mqtt_settings settings = mqtt_settings_now(a->host);
    bool are_too_many = code == ERR_NO_PEERS || code == ERR_NO_TIERED_LIMITS || code == ERR_MAX_STREAMS;
    if (settings.replicas_are_given || b->replicas == 1)
        return false;
    if (code == ERR_NOT_CLUSTERED)
        b->replicas = 1;
    else if (are_too_many && b->replicas > settings.least_replicas)
        b->replicas--;
    else
        return false;
    return true;
}

static void log_creating(const struct mqtt_account *a, int64_t replicas)
{
    char domain[MQTT_DOMAIN_MAX + 16] = "";
    if (a->domain[0] != '\0')
        snprintf(domain, sizeof domain, " in domain \"%s\"", a->domain);
    log_inf(a->host->clients->log,
            "Creating MQTT streams/consumers with replicas %lld for account \"%.*s\"%s", (long long)replicas,
            LOG_SLICE(a->account->name), domain);
}

struct stream_info {
    struct stream_subjects {
        struct codec_json_strings subjects;
    } config;
    bool has_config;
};
static const struct codec_json_field subjects_fields[] = {
    CODEC_JSON_FIELD(struct stream_subjects, subjects, "subjects", CODEC_JSON_T_STRINGS, 0),
};
static const struct codec_json_table subjects_table =
    CODEC_JSON_TABLE("server.StreamConfig", struct stream_subjects, subjects_fields);
static const struct codec_json_field info_fields[] = {
    CODEC_JSON_FIELD_OBJECT(struct stream_info, config, has_config, "config", 0, &subjects_table),
};
static const struct codec_json_table info_table =
    CODEC_JSON_TABLE("server.StreamInfo", struct stream_info, info_fields);

/* The stream of the sessions takes only the subjects of the domain in which it was created, so the records
 * keep that name after a change of the domain. No session exists yet; takeover.c reads the token under the
 * lock. */
static void adopt_token(struct mqtt_account *a, slice json)
{
    uint8_t room[MQTT_RECORD_SUBJECT];
    struct codec_arena arena = codec_arena_on(room, sizeof room);
    const struct codec_json_options options = {.arena = &arena};
    struct codec_json_error error;
    struct stream_info info = {.has_config = false};
    if (!codec_json_read(&info_table, &info, json, &options, &error) || info.config.subjects.count != 1)
        return;
    slice subject = info.config.subjects.items[0], rest = slice_from(subject, strlen(specs[0].subjects)),
          domain;
    a->may_have_other_names = slice_eq_str(subject, "$MQTT.sess.>");
    if (!slice_starts(subject, slice_str(specs[0].subjects)) || !codec_subject_token(&rest, &domain) ||
        !slice_eq_str(rest, ">") || codec_subject_has_wildcard(domain))
        return;
    pthread_mutex_lock(&a->lock);
    snprintf(a->token, sizeof a->token, "%.*s.", LOG_SLICE(domain));
    pthread_mutex_unlock(&a->lock);
}

static void continue_stream_setup_or_fail(struct mqtt_account *a, const char *error)
{
    if (error != NULL)
        end_building(a, error);
    else
        request_next_stream(a);
}

static void on_stream_names(void *ctx, const struct mqtt_reply *r)
{
    struct mqtt_account *a = ctx;
    SCOPED_RESPONSE answer;
    char error[MQTT_ERROR_MAX] = "", why[MQTT_ERROR_MAX];
    if (!mqtt_parse_response(r, &answer))
        snprintf(error, sizeof error, "list the streams of account \"%.*s\": %s", LOG_SLICE(a->account->name),
                 mqtt_error_text(&answer.error, why));
    for (size_t i = 0; i < answer.streams.count; i++) {
        if (slice_starts(answer.streams.items[i], SLICE_LIT("$MQTT_sess_")))
            snprintf(error, sizeof error,
                     "old session streams ($MQTT_sess_*) in account \"%.*s\": " MQTT_OLD_LAYOUT_REMEDY,
                     LOG_SLICE(a->account->name));
    }
    continue_stream_setup_or_fail(a, error[0] != '\0' ? error : NULL);
}

/* An old Go server had one stream for each session. The Go server 2.15 converts those streams only when it
 * creates $MQTT_sess itself, so midge must not create $MQTT_sess while they exist. */
static void look_for_legacy_session_streams(struct mqtt_account *a)
{
    const struct mqtt_request q = {.kind = "SN",
                                   .retry_timeout = MQTT_LOGIN_RETRY_TIMEOUT,
                                   .subject = SLICE_LIT("$JS.API.STREAM.NAMES")};
    if (!mqtt_send_request(a, a->building.loop, &q, on_stream_names, a))
        end_building(a, "out of memory");
}

static void on_stream(void *ctx, const struct mqtt_reply *r)
{
    struct mqtt_account *a = ctx;
    struct mqtt_building *b = &a->building;
    SCOPED_RESPONSE answer;
    char error[MQTT_ERROR_MAX] = "", why[MQTT_ERROR_MAX];
    bool ok = mqtt_parse_response(r, &answer) && mqtt_response_has(&answer, answer.has_config);
    int64_t code = answer.error.err_code;
    bool missing = !ok && !b->creating && !b->is_passive && code == MQTT_JS_NO_STREAM;
    if (b->creating && lower_replicas(a, code)) {
        request_next_stream(a);
        return;
    }
    if (b->at == 0 && !missing && (ok || !b->is_passive))
        log_creating(a, ok ? answer.config.replicas : b->replicas);
    if (!ok && !missing && !(b->creating && code == ERR_NAME_IN_USE))
        snprintf(error, sizeof error, "%s %s stream for account \"%.*s\": %s",
                 b->creating ? "create" : "lookup", specs[b->at].what, LOG_SLICE(a->account->name),
                 mqtt_error_text(&answer.error, why));
    if (ok && !mqtt_replicas_note(a, r->data))
        compare_replicas(a, &specs[b->at], answer.config.replicas);
    /* $MQTT_rmsgs is looked up last, so its value is the one that stays. */
    b->retained_end = answer.state.last_seq;
    if (ok && b->at == 0 && !a->was_ready)
        adopt_token(a, r->data);
    if (ok && answer.state.messages > 0) {
        a->had_records = a->had_records || strcmp(specs[b->at].name, "$MQTT_sess") == 0;
        a->had_staged = a->had_staged || strcmp(specs[b->at].name, "$MQTT_qos2in") == 0;
    }
    if (strcmp(specs[b->at].name, QUEUES_STREAM) == 0)
        mqtt_link_learn(a, &answer);
    if (error[0] != '\0') {
        end_building(a, error);
        return;
    }
    bool retained_existed = ok && !b->creating && b->at == SPECS - 1;
    b->creating = missing;
    if (!missing)
        b->at++;
    if (missing && b->at == 0)
        look_for_legacy_session_streams(a);
    else if (retained_existed)
        mqtt_retained_check_layout(a, b->loop, r->data, continue_stream_setup_or_fail);
    else
        request_next_stream(a);
}

static void load_retained(struct mqtt_account *a)
{
    mqtt_retained_load(a, a->building.loop, a->building.retained_end, end_building);
}

static void on_pong(void *ctx, const struct mqtt_reply *r)
{
    struct mqtt_account *a = ctx;
    SCOPED_RESPONSE pong;
    if (!mqtt_parse_response(r, &pong) || !mqtt_restore_queues(a, a->building.loop, &pong, load_retained))
        load_retained(a);
}

/* Pings the leader of $MQTT_msgs, and restores lost queues before the account is ready, so that they miss
 * nothing that waiting clients publish. mqtt_link_tick retries after a failure. The reply also shows whether
 * user streams listen on topics. */
static void restore_queues(struct mqtt_account *a)
{
    char subject[MQTT_NAME];
    const struct mqtt_request ping = mqtt_link_ping(a, subject);
    if ((!a->had_records && a->host->alone) || !mqtt_link_is_known(a) ||
        !mqtt_send_request(a, a->building.loop, &ping, on_pong, a))
        load_retained(a);
}

static void on_domain_session_search_reply(void *ctx, const struct mqtt_reply *r)
{
    struct mqtt_account *a = ctx;
    SCOPED_RESPONSE answer;
    mqtt_parse_response(r, &answer);
    a->may_have_other_names = answer.outcome != MQTT_ABSENT;
    restore_queues(a);
}

/* Checks whether any session record was saved under a domain. If none was, logins need not search for one. */
static void search_domain_session_records(struct mqtt_account *a)
{
    const struct mqtt_request q = {.kind = "ML",
                                   .retry_timeout = MQTT_SHORT_RETRY_TIMEOUT,
                                   .subject = SLICE_LIT("$JS.API.STREAM.MSG.GET.$MQTT_sess"),
                                   .body = SLICE_LIT("{\"last_by_subj\":\"$MQTT.sess.*.*\"}")};
    a->may_have_other_names = a->may_have_other_names && a->had_records;
    if (!a->may_have_other_names || a->token[0] != '\0' ||
        !mqtt_send_request(a, a->building.loop, &q, on_domain_session_search_reply, a))
        restore_queues(a);
}

static void request_next_stream(struct mqtt_account *a)
{
    const struct mqtt_building *b = &a->building;
    char subject[2 * MQTT_NAME], body[MQTT_RECORD_GET + 512];
    if (b->at == SPECS) {
        search_domain_session_records(a);
        return;
    }
    const struct stream_spec *s = &specs[b->at];
    int n =
        snprintf(subject, sizeof subject, "$JS.API.STREAM.%s.%s", b->creating ? "CREATE" : "INFO", s->name);
    const struct mqtt_request q = {
        .kind = b->creating ? "SC" : "SL",
        .retry_timeout = b->is_passive ? MQTT_SHORT_RETRY_TIMEOUT : MQTT_LOGIN_RETRY_TIMEOUT,
        .subject = slice_make(subject, (size_t)n),
        .body = b->creating ? stream_config(a, s, body, sizeof body) : SLICE_EMPTY};
    if (!mqtt_send_request(a, b->loop, &q, on_stream, a))
        end_building(a, "out of memory");
}

/* Like mqtt_account_ready. Without `w` the attempt is passive. */
static bool open_account(struct mqtt_account *a, struct net_loop *l, struct mqtt_waiter *w)
{
    pthread_mutex_lock(&a->lock);
    enum mqtt_account_state state = a->state;
    if (state != MQTT_ACCOUNT_READY && w != NULL) {
        w->loop = l;
        w->next = a->waiters;
        a->waiters = w;
    }
    if (state == MQTT_ACCOUNT_NEW)
        a->state = MQTT_ACCOUNT_BUILDING;
    pthread_mutex_unlock(&a->lock);
    if (state != MQTT_ACCOUNT_NEW)
        return state == MQTT_ACCOUNT_READY;
    a->building = (struct mqtt_building){
        .loop = l, .replicas = mqtt_settings_now(a->host).replicas, .is_passive = w == NULL};
    if (mqtt_link_open(a, &l->reader))
        request_next_stream(a);
    else
        end_building(a, "out of memory");
    return false;
}

/* A single server sends no pings without connected sessions, so it checks here whether the stream was
 * deleted. */
bool mqtt_account_ready(struct mqtt_account *a, struct net_loop *l, struct mqtt_waiter *w)
{
    char room[MQTT_NAME];
    slice queues = a->host->alone ? mqtt_link_subject(a, "*", room) : SLICE_EMPTY;
    if (queues.len > 0 && !mqtt_is_served(a->host, l, a->account, queues))
        mqtt_account_recheck(a);
    a->has_logins = true;
    return open_account(a, l, w);
}

/* ---- lifecycle ---- */

/* Chooses the account's JetStream domain. The account's own default takes precedence over that of the mqtt
 * block. The host's lock is held. */
static void choose_domain(struct mqtt_account *a)
{
    const struct mqtt_host *h = a->host;
    const struct mqtt_settings *s = &h->settings;
    slice domain = SLICE_EMPTY;
    a->has_domain = s->default_domain != NULL && s->default_domain(s->ctx, a->account->name, &domain);
    if (domain.len == 0 && h->domain[0] != '\0') {
        domain = slice_str(h->domain);
        a->has_domain = true;
    }
    snprintf(a->domain, sizeof a->domain, "%.*s", LOG_SLICE(domain));
    if (!a->has_domain)
        domain = client_settings(h->clients)->info.domain;
    if (domain.len > 0)
        snprintf(a->token, sizeof a->token, "%.*s.", LOG_SLICE(domain));
}

/* [any loop] The requests of other servers share the subscription of the replies. */
static enum delivery_verdict take_reply(struct delivery_service *s, struct delivery *d, struct origin *from,
                                        struct message *m)
{
    struct mqtt_account *a = CONTAINER_OF(s, struct mqtt_account, replies);
    /* Without an MQTT listener, ignore liveness probes, so sessions last served here count as offline. */
    if (!a->host->only_relays && mqtt_take_peer_request(a, net_connection_loop(d->loop), m))
        return DELIVERY_YES;
    return mqtt_take_reply(a, from, m);
}

static struct mqtt_account *new_account(struct mqtt_host *h, struct account *account, struct epoch_reader *r)
{
    struct mqtt_account *a = must_calloc(1, sizeof *a + h->clients->loops->count * sizeof a->lanes[0]);
    a->host = h;
    a->account = account_ref(account);
    pthread_mutex_init(&a->lock, NULL);
    a->sessions.seed = h->seed;
    a->retained = mqtt_retained_new(a);
    a->reaper = mqtt_reaper_new(a);
    a->replies.take = take_reply;
    if (a->account != NULL) {
        choose_domain(a);
        if (h->only_relays)
            mqtt_relay_create_for_account(a);
        else
            mqtt_sync_new(a);
        if (mqtt_requests_open(a, r) && (h->only_relays || mqtt_takeover_open(a, r)))
            return a;
    }
    if (a->account != NULL && a->reply_sub != NULL)
        sublist_remove(a->account->sublist, r, a->reply_sub);
    mqtt_account_free(a, r);
    return NULL;
}

struct mqtt_account *mqtt_account_of(struct mqtt_host *h, struct account *account, struct epoch_reader *r)
{
    pthread_mutex_lock(&h->lock);
    struct mqtt_account *a = h->accounts;
    while (a != NULL && a->account != account)
        a = a->next;
    if (a == NULL && (a = new_account(h, account, r)) != NULL) {
        a->next = h->accounts;
        h->accounts = a;
    }
    pthread_mutex_unlock(&h->lock);
    return a;
}

/* An existing $MQTT_sess is recognized by its subscription, which is also visible across a route or leaf
 * link. */
void mqtt_account_discover(struct mqtt_host *h, struct net_loop *l, struct account *account)
{
    struct mqtt_account probe = {.host = h, .account = account};
    char subject[MQTT_RECORD_SUBJECT];
    pthread_mutex_lock(&h->lock);
    choose_domain(&probe);
    pthread_mutex_unlock(&h->lock);
    if (!mqtt_is_served(h, l, account, mqtt_record_subject(&probe, ">", subject)))
        return;
    struct mqtt_account *a = mqtt_account_of(h, account, &l->reader);
    if (a != NULL && a->was_ready)
        mqtt_replicas_raise(a);
    if (a == NULL || a->was_ready || l->now < a->open_at)
        return;
    a->open_at = l->now + a->open_pause;
    a->open_pause += a->open_pause < 60 * NS_PER_SECOND ? NS_PER_SECOND / 2 : 0;
    open_account(a, l, NULL);
}

/* The loops have been joined. The subscriptions are freed with the NATS account. */
void mqtt_account_free(struct mqtt_account *a, struct epoch_reader *r)
{
    mqtt_relay_free(a->relay);
    mqtt_sync_free(a->sync);
    mqtt_reaper_free(a->reaper);
    mqtt_retained_free(a->retained);
    account_unref(a->account, r);
    pthread_mutex_destroy(&a->lock);
    free(a);
}
