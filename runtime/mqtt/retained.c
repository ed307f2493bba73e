/* Retained messages: which there are, and sending them to who subscribes. */
#include "mqtt/job.h"

#include <midge/ack.h>
#include <midge/headers.h>
#include <midge/json.h>
#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>

#define PREFIX         "$MQTT.rmsgs."
#define ERR_NO_MESSAGE 10037

/* ---- which there are ---- */

static struct mqtt_retained **bucket_of(struct mqtt_account *a, slice subject)
{
    uint32_t n = 2166136261u;
    for (size_t i = 0; i < subject.len; i++)
        n = (n ^ subject.ptr[i]) * 16777619u;
    return &a->kept[(n ^ n >> 16) % MQTT_BUCKETS];
}

static slice subject_of(const struct mqtt_retained *k)
{
    return slice_make(k->subject, k->len);
}

void mqtt_retained_free(struct mqtt_retained *k)
{
    free(k->source);
    free(k);
}

static void set_source(struct mqtt_retained *k, slice source)
{
    free(k->source);
    k->source = source.len == 0 ? NULL : strndup((const char *)source.ptr, source.len);
}

void mqtt_retained_note(struct mqtt_account *a, slice subject, bool there, slice source)
{
    pthread_mutex_lock(&a->lock);
    struct mqtt_retained **at = bucket_of(a, subject), *k;
    while (*at != NULL && !slice_eq(subject_of(*at), subject))
        at = &(*at)->next;
    k = *at;
    if (k != NULL && !there) {
        *at = k->next;
        mqtt_retained_free(k);
        a->kept_count--;
    } else if (k == NULL && there && (k = calloc(1, sizeof *k + subject.len)) != NULL) {
        k->len = (uint32_t)subject.len;
        memcpy(k->subject, slice_ptr(subject), subject.len);
        *at = k;
        a->kept_count++;
    }
    if (k != NULL && there)
        set_source(k, source);
    pthread_mutex_unlock(&a->lock);
}

static void note_message(struct mqtt_account *a, const struct message *m)
{
    slice subject = message_shown(m), origin, source = SLICE_EMPTY;
    if (subject.len < sizeof PREFIX || memcmp(subject.ptr, PREFIX, sizeof PREFIX - 1) != 0)
        return;
    if (memchr(subject.ptr, 0x7f, subject.len) != NULL) { /* no filter can ask for it */
        log_wrn(a->host->clients->log,
                "Skipping retained message for subject \"%.*s\": unsupported character 0x7f",
                LOG_SLICE(slice_from(subject, sizeof PREFIX - 1)));
        return;
    }
    if (codec_headers_get(m->hdr, SLICE_LIT("Nmqtt-ROrigin"), &origin) && slice_eq_str(origin, a->host->node))
        codec_headers_get(m->hdr, SLICE_LIT("Nmqtt-RSource"), &source);
    mqtt_retained_note(a, slice_from(subject, sizeof PREFIX - 1), m->data.len > 0, source);
}

/* [any loop] The consumer of the account shows each of them, from all servers. */
enum delivery_verdict mqtt_retained_take(struct delivery_service *s, struct delivery *d, struct origin *from,
                                         struct message *m)
{
    struct mqtt_account *a =
        (struct mqtt_account *)(void *)((char *)s - offsetof(struct mqtt_account, retained));
    struct codec_ack_reply ack;
    (void)d;
    (void)from;
    note_message(a, m);
    if (codec_ack_reply_read(m->reply, &ack) && ack.pending == 0)
        atomic_store(&a->kept_known, true);
    return DELIVERY_YES;
}

bool mqtt_retained_wait(const struct mqtt_account *a)
{
    return atomic_load(&a->kept_wanted) && !atomic_load(&a->kept_known);
}

/* ---- after a reload ---- */

static bool may_stay(const struct accounts *t, const struct mqtt_retained *k)
{
    const struct user *u = k->source == NULL ? NULL : accounts_user(t, slice_str(k->source), false);
    return k->source == NULL || (u != NULL && permissions_publish(u->permissions, NULL, subject_of(k)));
}

/* One that has to go, off the index; NULL: there is none. */
static struct mqtt_retained *take_unwanted(struct mqtt_account *a, const struct accounts *t, size_t *bucket)
{
    struct mqtt_retained *found = NULL;
    pthread_mutex_lock(&a->lock);
    for (; *bucket < MQTT_BUCKETS && found == NULL; ++*bucket) {
        struct mqtt_retained **at = &a->kept[*bucket];
        while (*at != NULL && may_stay(t, *at))
            at = &(*at)->next;
        found = *at;
        if (found == NULL)
            continue;
        *at = found->next;
        a->kept_count--;
        --*bucket; /* there may be another */
    }
    pthread_mutex_unlock(&a->lock);
    return found;
}

static void check_account(struct mqtt_account *a, const struct accounts *t, struct net_loop *l)
{
    char hdr[2 * MQTT_NAME];
    struct mqtt_retained *k;
    size_t bucket = 0;
    int n =
        snprintf(hdr, sizeof hdr, "NATS/1.0\r\nNmqtt-RFlags:-1\r\nNmqtt-ROrigin:%s\r\n\r\n", a->host->node);
    while ((k = take_unwanted(a, t, &bucket)) != NULL) {
        struct codec_out to = {.grow = delivery_text_grow};
        codec_out_put(&to, SLICE_LIT(PREFIX));
        codec_out_put(&to, subject_of(k));
        if (codec_out_ok(&to))
            mqtt_tell(a, l, codec_out_slice(&to), slice_make(hdr, (size_t)n), SLICE_EMPTY);
        free(to.ptr);
        mqtt_retained_free(k);
    }
}

void mqtt_loop_reloaded(struct mqtt_host *h, struct net_loop *l)
{
    const struct accounts *t = accounts_now(&h->clients->accounts);
    if (l->index != 0 || !accounts_has_users(t))
        return;
    pthread_mutex_lock(&h->lock); /* the list only grows */
    struct mqtt_account *a = h->accounts;
    pthread_mutex_unlock(&h->lock);
    for (; a != NULL; a = a->next)
        check_account(a, t, l);
}

/* ---- sending them ---- */

static bool add_found(struct mqtt_job *j, size_t *cap, slice subject, size_t wish)
{
    if (j->found_count == *cap) {
        size_t more = *cap == 0 ? 16 : 2 * *cap;
        struct mqtt_found *found = realloc(j->found, more * sizeof *found);
        if (found == NULL)
            return false;
        j->found = found;
        *cap = more;
    }
    char *copy = malloc(subject.len + 1);
    if (copy == NULL)
        return false;
    memcpy(copy, slice_ptr(subject), subject.len);
    j->found[j->found_count++] = (struct mqtt_found){.subject = slice_make(copy, subject.len), .wish = wish};
    return true;
}

/* Those that a pattern matches. The account's lock is held. */
static void find(struct mqtt_job *j, size_t *cap, slice pattern, size_t wish)
{
    struct mqtt_account *a = mqtt_of(j->client)->account;
    for (size_t i = 0; i < MQTT_BUCKETS && a->kept_count > 0; i++) {
        for (const struct mqtt_retained *k = a->kept[i]; k != NULL; k = k->next) {
            if (codec_subject_matches(pattern, subject_of(k)) && !add_found(j, cap, subject_of(k), wish))
                return;
        }
    }
}

void mqtt_retained_find(struct mqtt_job *j)
{
    struct mqtt_account *a = mqtt_of(j->client)->account;
    size_t cap = 0;
    pthread_mutex_lock(&a->lock);
    for (size_t i = 0; i < j->count; i++) {
        const struct mqtt_wish *w = &j->wishes[i];
        slice parent = mqtt_parent_of(w->subject);
        if (w->code > 2 || !w->retained)
            continue;
        if (parent.len > 0)
            find(j, &cap, parent, i);
        find(j, &cap, w->subject, i);
    }
    pthread_mutex_unlock(&a->lock);
}

void mqtt_retained_ask(struct mqtt_job *j)
{
    struct codec_out body = {.grow = delivery_text_grow}, subject = {.grow = delivery_text_grow};
    codec_out_put(&subject, SLICE_LIT(PREFIX));
    codec_out_put(&subject, j->found[j->i].subject);
    const struct mqtt_question q = {.kind = "ML",
                                    .subject = SLICE_LIT("$JS.API.STREAM.MSG.GET.$MQTT_rmsgs"),
                                    .body = mqtt_last_on(codec_out_slice(&subject), &body)};
    mqtt_job_ask(j, &q);
    free(body.ptr);
    free(subject.ptr);
}

/* As servers before 2.10 store them: JSON, without headers. */
struct old_retained {
    slice msg;
    int64_t flags;
};
static const struct codec_json_field old_fields[] = {
    CODEC_JSON_FIELD(struct old_retained, msg, "msg", CODEC_JSON_T_BYTES, 0),
    CODEC_JSON_FIELD(struct old_retained, flags, "flags", CODEC_JSON_T_INT, 0),
};
static const struct codec_json_table old_table =
    CODEC_JSON_TABLE("server.mqttRetainedMsg", struct old_retained, old_fields);

/* The flags of an old one, whose payload goes to *payload, in memory that the caller frees. */
static int64_t read_old(slice *payload, void **memory)
{
    struct old_retained old = {.flags = -1};
    size_t room = payload->len + 1024;
    struct codec_json_error error;
    *memory = malloc(room);
    struct codec_arena arena = codec_arena_on(*memory, *memory == NULL ? 0 : room);
    const struct codec_json_options options = {.arena = &arena};
    if (!codec_json_read(&old_table, &old, *payload, &options, &error))
        return -1;
    *payload = old.msg;
    return old.flags;
}

/* The flags of its PUBLISH; below 0: this is no retained message. */
static int flags_of(slice hdrs, slice *payload, void **memory)
{
    slice value;
    int64_t flags = -1;
    if (!codec_headers_get(hdrs, SLICE_LIT("Nmqtt-RFlags"), &value)) {
        flags = read_old(payload, memory);
    } else if (value.len == 1) {
        uint8_t b = value.ptr[0];
        flags = b >= '0' && b <= '9' ? b - '0' : b >= 'a' && b <= 'e' ? b - 'a' + 10 : -1;
    }
    return flags < 0 || flags > 14 || (flags >> 1 & 3) == 3 ? -1 : (int)flags;
}

/* An id for it, when there is one; else it goes with QoS 0. The session's lock is held. */
static uint16_t take_id(struct mqtt_session *s, int qos)
{
    uint16_t id = qos == 0 || s->publishes >= s->max_pending ? 0 : mqtt_next_id(s);
    struct mqtt_pending *p = id == 0 ? NULL : mqtt_pending_add(s, id, SLICE_EMPTY);
    if (p == NULL)
        return 0;
    p->qos = (uint8_t)qos;
    s->publishes++;
    return id;
}

static void send_one(struct mqtt_job *j, const struct mqtt_found *f, int qos, slice payload)
{
    struct client *c = j->client;
    struct mqtt_session *s = mqtt_of(c)->session;
    pthread_mutex_lock(&s->lock);
    uint16_t id = take_id(s, qos);
    const struct mqtt_out out = {.subject = f->subject,
                                 .payload = payload,
                                 .hdr = j->answer.message.hdrs,
                                 .stored = true,
                                 .options = j->wishes[f->wish].options,
                                 .flags = (uint8_t)(1 | (id != 0 ? qos << 1 : 0)),
                                 .id = id};
    outbox_lock(&c->conn.out);
    bool fits = c->conn.out.state != OUTBOX_OPEN || mqtt_put_publish(c, &out, NULL, &c->conn.loop->touched);
    outbox_unlock(&c->conn.out);
    if (!fits && id != 0)
        mqtt_pending_remove(s, mqtt_pending_find(s, id));
    pthread_mutex_unlock(&s->lock);
}

/* Somebody has deleted it in the stream: it is not looked for again. */
static void on_missing(struct mqtt_job *j, const struct mqtt_found *f)
{
    char why[MQTT_ERROR_MAX];
    log_wrn(j->client->host->log, "failed to load retained message for subject \"%.*s\": %s",
            LOG_SLICE(f->subject), mqtt_error_text(&j->answer.error, why));
    if (j->answer.error.err_code == ERR_NO_MESSAGE)
        mqtt_retained_note(mqtt_of(j->client)->account, f->subject, false, SLICE_EMPTY);
}

void mqtt_retained_send(struct mqtt_job *j)
{
    const struct client *c = j->client;
    const struct mqtt_found *f = &j->found[j->i];
    const struct mqtt_wish *w = &j->wishes[f->wish];
    if (!mqtt_has_part(&j->answer, j->answer.has_message)) {
        on_missing(j, f);
        return;
    }
    slice payload = j->answer.message.data;
    void *memory = NULL;
    int flags = flags_of(j->answer.message.hdrs, &payload, &memory), qos = flags < 0 ? 0 : flags >> 1 & 3;
    bool late = mqtt_has_expired(j->answer.message.hdrs, env_wall_ns(c->host->env) / 1000000);
    if (qos > w->code)
        qos = w->code;
    if (qos == 2 && mqtt_settings_now(mqtt_of(c)->host).reject_qos2_publish)
        client_log(j->client, LOG_WRN,
                   "Rejecting retained message with QoS2 for subscription \"%.*s\", as configured",
                   LOG_SLICE(w->subject));
    else if (flags >= 0 && !late && client_may_receive(c, f->subject, SLICE_EMPTY))
        send_one(j, f, qos, payload);
    free(memory);
}
