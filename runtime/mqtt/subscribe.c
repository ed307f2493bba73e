/* SUBSCRIBE and UNSUBSCRIBE. */
#include "mqtt/job.h"

#include <midge/json.h>
#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>

#define REFUSED MQTT_UNSPECIFIED
#define SHARE   "$share."

/* ---- what stands behind a filter ---- */

/* "<parent> fwc": no filter has a blank. */
static slice parent_sid(slice subject, char *out, size_t size)
{
    slice parent = mqtt_parent_of(subject);
    int n = snprintf(out, size, "%.*s fwc", LOG_SLICE(parent));
    return parent.len == 0 || n < 0 || (size_t)n >= size ? SLICE_EMPTY : slice_make(out, (size_t)n);
}

/* Room for it: " fwc" takes the place of at least ".>". */
#define PARENT_SID_ROOM(subject) ((subject).len + 8)

static void drop(struct client *c, slice sid)
{
    struct sub *sub = sid.len == 0 ? NULL : sid_map_find(&c->subs, sid);
    if (sub == NULL)
        return;
    outbox_lock(&c->conn.out);
    sub_close(sub);
    outbox_unlock(&c->conn.out);
    client_drop_sub(c, sub);
}

void mqtt_unlisten(struct client *c, slice subject)
{
    char *sid = malloc(PARENT_SID_ROOM(subject));
    drop(c, subject);
    if (sid != NULL)
        drop(c, parent_sid(subject, sid, PARENT_SID_ROOM(subject)));
    free(sid);
}

/* "$share.GROUP.subject" of MQTT 5: the group, and *subject without both; empty: it is not shared. */
static slice take_group(const struct client *c, slice *subject)
{
    if (!mqtt_is_v5(c) || subject->len < sizeof SHARE || memcmp(subject->ptr, SHARE, sizeof SHARE - 1) != 0)
        return SLICE_EMPTY;
    slice rest = slice_from(*subject, sizeof SHARE - 1);
    const uint8_t *dot = rest.len == 0 ? NULL : memchr(rest.ptr, '.', rest.len);
    if (dot == NULL || dot == rest.ptr)
        return SLICE_EMPTY;
    *subject = slice_from(rest, (size_t)(dot - rest.ptr) + 1);
    return slice_first(rest, (size_t)(dot - rest.ptr));
}

bool mqtt_listen(struct client *c, slice subject, uint8_t qos, uint32_t options)
{
    slice real = subject, group = take_group(c, &real);
    uint8_t flags =
        (uint8_t)((qos > 0 ? MQTT_SUB_STORED : 0) | (mqtt_is_reserved(real) ? MQTT_SUB_RESERVED : 0));
    char *room = malloc(PARENT_SID_ROOM(subject));
    if (room == NULL)
        return false;
    const struct sub *before = sid_map_find(&c->subs, subject);
    if (before != NULL && (before->flags & (MQTT_SUB_STORED | MQTT_SUB_RESERVED)) == flags &&
        before->max == options) {
        free(room);
        return true;
    }
    mqtt_unlisten(c, subject);
    slice above =
        mqtt_parent_of(real).len == 0 ? SLICE_EMPTY : parent_sid(subject, room, PARENT_SID_ROOM(subject));
    bool ok = client_add_sub(c, real, group, subject, DELIVERY_MQTT, flags, options) != NULL &&
              (above.len == 0 ||
               client_add_sub(c, mqtt_parent_of(real), group, above, DELIVERY_MQTT, flags, options) != NULL);
    if (!ok)
        mqtt_unlisten(c, subject);
    free(room);
    return ok;
}

/* ---- consumers ---- */

bool mqtt_feed_listen(struct mqtt_feed *f, struct client *c)
{
    struct sub *sub = sub_new(slice_str(f->deliver), SLICE_EMPTY, SLICE_EMPTY, (struct sub_target *)f);
    if (sub == NULL)
        return false;
    delivery_set_kind(sub, DELIVERY_SERVICE);
    pthread_mutex_lock(&f->session->lock);
    f->sub = sub;
    pthread_mutex_unlock(&f->session->lock);
    if (sublist_insert(client_account(c)->sublist, &c->conn.loop->reader, sub) == 0)
        return true;
    pthread_mutex_lock(&f->session->lock);
    f->sub = NULL;
    pthread_mutex_unlock(&f->session->lock);
    sub_free(sub);
    return false;
}

void mqtt_feed_mute(struct mqtt_feed *f, struct net_loop *l)
{
    pthread_mutex_lock(&f->session->lock);
    struct sub *sub = f->sub;
    f->sub = NULL;
    pthread_mutex_unlock(&f->session->lock);
    if (sub != NULL)
        sublist_remove(f->session->account->account->sublist, &l->reader, sub);
}

static const char *stream_of(const struct mqtt_feed *f)
{
    return f->pubrel ? "$MQTT_out" : "$MQTT_msgs";
}

void mqtt_feed_delete(struct mqtt_feed *f, struct net_loop *l)
{
    char subject[3 * MQTT_NAME];
    mqtt_feed_mute(f, l);
    int n = snprintf(subject, sizeof subject, "$JS.API.CONSUMER.DELETE.%s.%s", stream_of(f), f->durable);
    mqtt_tell(f->session->account, l, slice_make(subject, (size_t)n), SLICE_EMPTY, SLICE_EMPTY);
}

static void remove_feed(struct client *c, struct mqtt_feed *f)
{
    mqtt_feed_delete(f, c->conn.loop);
    mqtt_feed_free(f->session, f, &c->conn.loop->reader);
}

/* The consumer as JSON, for the request and for the record. */
static char *consumer_config(const struct mqtt_feed *f, const struct mqtt_settings *s, slice filter)
{
    struct codec_out out = {.grow = delivery_text_grow};
    struct codec_json_writer w = codec_json_writer_on(&out);
    codec_json_object(&w);
    codec_json_put_string(&w, "durable_name", slice_str(f->durable));
    codec_json_put_string(&w, "deliver_policy", SLICE_LIT("new"));
    codec_json_put_string(&w, "ack_policy", SLICE_LIT("explicit"));
    codec_json_put_int(&w, "ack_wait", s->ack_wait);
    codec_json_put_string(&w, "filter_subject", filter);
    codec_json_put_string(&w, "replay_policy", SLICE_LIT("instant"));
    codec_json_put_int(&w, "max_ack_pending", s->max_ack_pending);
    codec_json_put_string(&w, "deliver_subject", slice_str(f->deliver));
    if (s->consumer_inactive > 0)
        codec_json_put_int(&w, "inactive_threshold", s->consumer_inactive);
    codec_json_put_int(&w, "num_replicas", 0);
    if (s->consumers_in_memory)
        codec_json_put_bool(&w, "mem_storage", true);
    codec_json_object_end(&w);
    codec_out_byte(&out, '\0');
    if (codec_out_ok(&out))
        return (char *)out.ptr;
    free(out.ptr);
    return NULL;
}

/* A feed that is in the session's list but not created yet; NULL: no memory, or no room for its messages. */
static struct mqtt_feed *new_feed(struct client *c, slice id, slice filter, uint8_t qos, bool pubrel)
{
    struct mqtt *m = mqtt_of(c);
    struct mqtt_session *s = m->session;
    struct mqtt_settings settings = mqtt_settings_now(m->host);
    if (m->expiry > 0) /* its consumers need not stay longer */
        settings.consumer_inactive = m->expiry;
    char token[MQTT_TOKEN + 1];
    if (s->total_pending + settings.max_ack_pending > MQTT_PENDING_TOTAL)
        return NULL;
    struct mqtt_feed *f = calloc(1, sizeof *f + id.len + 1);
    if (f == NULL)
        return NULL;
    mqtt_token(m->host, token);
    f->service.take = mqtt_feed_take;
    f->session = mqtt_session_ref(s);
    f->qos = qos;
    f->pubrel = pubrel;
    f->reserved = !pubrel && mqtt_is_reserved(id);
    f->max_pending = settings.max_ack_pending;
    memcpy(f->id, slice_ptr(id), id.len);
    if (pubrel) {
        snprintf(f->durable, sizeof f->durable, "$MQTT_PUBREL_%s", s->hash);
        snprintf(f->deliver, sizeof f->deliver, "$MQTT.deliver.pubrel.%s", s->hash);
    } else {
        snprintf(f->durable, sizeof f->durable, "%s_%s", s->hash, token);
        snprintf(f->deliver, sizeof f->deliver, "$MQTT.sub.%s", token);
    }
    f->config = consumer_config(f, &settings, filter);
    if (f->config == NULL || !mqtt_feed_listen(f, c)) {
        mqtt_session_drop(f->session);
        free(f->config);
        free(f);
        return NULL;
    }
    pthread_mutex_lock(&s->lock);
    f->next = s->feeds;
    s->feeds = f;
    s->total_pending += f->max_pending;
    pthread_mutex_unlock(&s->lock);
    return f;
}

static void ask_consumer(struct mqtt_job *j)
{
    char subject[3 * MQTT_NAME];
    const struct mqtt_feed *f = j->feed;
    int n =
        snprintf(subject, sizeof subject, "$JS.API.CONSUMER.DURABLE.CREATE.%s.%s", stream_of(f), f->durable);
    struct codec_out body = {.grow = delivery_text_grow};
    codec_out_put(&body, SLICE_LIT("{\"stream_name\":\""));
    codec_out_put(&body, slice_str(stream_of(f)));
    codec_out_put(&body, SLICE_LIT("\",\"config\":"));
    codec_out_put(&body, slice_str(f->config));
    codec_out_put(&body, SLICE_LIT(",\"action\":\"\"}"));
    const struct mqtt_question q = {
        .kind = "CC", .subject = slice_make(subject, (size_t)n), .body = codec_out_slice(&body)};
    mqtt_job_ask(j, &q);
    free(body.ptr);
}

/* The consumers that a filter needs: its own, its parent's, and that of PUBRELs. The id of number `step` and
 * what it filters; false: there are no more. *have: it exists. */
static struct mqtt_feed *feed_for(struct mqtt_job *j, const struct mqtt_wish *w, size_t step, bool *needed)
{
    struct mqtt_session *s = mqtt_of(j->client)->session;
    slice parent = mqtt_parent_of(w->subject);
    size_t room = w->subject.len + 32;
    struct mqtt_feed *f = NULL;
    *needed = step == 0 ? w->qos == 2 : step == 1 ? w->qos > 0 : parent.len > 0 && w->qos > 0;
    if (!*needed)
        return NULL;
    if (step == 0) {
        for (f = s->feeds; f != NULL && !f->pubrel; f = f->next)
            ;
        if (f != NULL) {
            *needed = false;
            return NULL;
        }
        char filter[MQTT_NAME];
        int n = snprintf(filter, sizeof filter, "$MQTT.out.pubrel.%s", s->hash);
        return new_feed(j->client, SLICE_EMPTY, slice_make(filter, (size_t)n), 2, true);
    }
    char *id = malloc(room), *filter = malloc(room);
    slice subject = step == 1 ? w->subject : parent;
    if (id != NULL && filter != NULL) {
        int n = snprintf(id, room, "%.*s%s", LOG_SLICE(subject), step == 1 ? "" : " fwc");
        int k = snprintf(filter, room, "$MQTT.msgs.%.*s", LOG_SLICE(subject));
        f = mqtt_feed_find(s, slice_make(id, (size_t)n));
        if (f != NULL) {
            *needed = false;
            f = NULL;
        } else {
            f = new_feed(j->client, slice_make(id, (size_t)n), slice_make(filter, (size_t)k), w->qos, false);
            if (f != NULL)
                f->options = w->options;
        }
    }
    free(id);
    free(filter);
    return f;
}

static void remove_feeds(struct client *c, slice subject)
{
    struct mqtt_session *s = mqtt_of(c)->session;
    size_t room = PARENT_SID_ROOM(subject);
    char *above = malloc(room);
    struct mqtt_feed *f = mqtt_feed_find(s, subject);
    if (f != NULL)
        remove_feed(c, f);
    slice id = above == NULL ? SLICE_EMPTY : parent_sid(subject, above, room);
    f = id.len == 0 ? NULL : mqtt_feed_find(s, id);
    if (f != NULL)
        remove_feed(c, f);
    free(above);
}

/* Of those that are there already. */
static void set_feed_options(const struct mqtt_job *j, const struct mqtt_wish *w)
{
    struct mqtt_session *s = mqtt_of(j->client)->session;
    pthread_mutex_lock(&s->lock);
    for (struct mqtt_feed *f = s->feeds; f != NULL; f = f->next) {
        if (mqtt_feed_is_of(f, w->subject))
            f->options = w->options;
    }
    pthread_mutex_unlock(&s->lock);
}

/* ---- the session's list ---- */

static bool note_filter(struct mqtt_job *j, const struct mqtt_wish *w)
{
    struct mqtt_session *s = mqtt_of(j->client)->session;
    struct mqtt_filter *f = mqtt_filter_find(s, w->subject);
    if (f != NULL) {
        j->changed = j->changed || f->qos != w->qos || f->options != w->options;
        f->qos = w->qos;
        f->options = w->options;
        return true;
    }
    f = malloc(sizeof *f + w->subject.len);
    if (f == NULL)
        return false;
    *f = (struct mqtt_filter){
        .next = s->filters, .qos = w->qos, .options = w->options, .len = (uint32_t)w->subject.len};
    memcpy(f->subject, slice_ptr(w->subject), w->subject.len);
    s->filters = f;
    j->changed = true;
    return true;
}

static void forget_filter(struct mqtt_job *j, slice subject)
{
    struct mqtt_session *s = mqtt_of(j->client)->session;
    struct mqtt_filter *f = mqtt_filter_find(s, subject), **at = &s->filters;
    if (f == NULL)
        return;
    while (*at != f)
        at = &(*at)->next;
    *at = f->next;
    free(f);
    j->changed = true;
}

static void refuse(struct mqtt_job *j, struct mqtt_wish *w)
{
    w->code = REFUSED;
    if (w->subject.len == 0)
        return;
    mqtt_unlisten(j->client, w->subject);
    remove_feeds(j->client, w->subject);
    forget_filter(j, w->subject);
}

/* ---- saving ---- */

void mqtt_job_save(struct mqtt_job *j)
{
    struct mqtt *m = mqtt_of(j->client);
    struct mqtt_session *s = m->session;
    char subject[2 * MQTT_NAME], hdr[96];
    struct codec_out body = {.grow = delivery_text_grow};
    int n = snprintf(subject, sizeof subject, "$MQTT.sess.%s%s", m->account->token, s->hash);
    int k = s->seq == 0
                ? 0
                : snprintf(hdr, sizeof hdr, "NATS/1.0\r\nNats-Expected-Last-Subject-Sequence:%llu\r\n\r\n",
                           (unsigned long long)s->seq);
    mqtt_session_write(s, &body);
    const struct mqtt_question q = {.kind = "SP",
                                    .hash = slice_str(s->hash),
                                    .subject = slice_make(subject, (size_t)n),
                                    .hdr = slice_make(hdr, (size_t)k),
                                    .body = codec_out_slice(&body)};
    mqtt_job_ask(j, &q);
    free(body.ptr);
}

bool mqtt_saved(struct mqtt_job *j)
{
    struct mqtt_session *s = mqtt_of(j->client)->session;
    if (mqtt_has_part(&j->answer, j->answer.seq > 0)) {
        s->seq = j->answer.seq;
        return true;
    }
    char quoted[MQTT_FAULT_MAX], why[MQTT_ERROR_MAX];
    mqtt_quoted(quoted, "", slice_str(s->id));
    mqtt_session_unlist(s); /* the next one reads the record again */
    mqtt_fail(j->client, "%sunable to persist session %s (seq=%llu): %s",
              mqtt_of(j->client)->greeted ? "" : "unable to connect: ", quoted, (unsigned long long)s->seq,
              mqtt_error_text(&j->answer.error, why));
    return false;
}

/* ---- the packets ---- */

static uint32_t options_of(const struct codec_mqtt_filter *f, uint32_t id)
{
    return id | (f->no_local ? MQTT_NO_LOCAL : 0) | (f->retain_as_published ? MQTT_AS_PUBLISHED : 0);
}

/* Copy the filters as subjects: the packet's bytes move on. */
static bool take_wishes(struct mqtt_job *j, const struct codec_mqtt_filters *p, bool with_options)
{
    struct mqtt_settings s = mqtt_settings_now(mqtt_of(j->client)->host);
    size_t room = p->count * (sizeof *j->wishes + 2) + 3 * p->filters.len;
    slice rest = p->filters;
    struct codec_mqtt_filter f;
    struct codec_mqtt_property q;
    uint32_t id = mqtt_property_find(p->properties, CODEC_MQTT_SUBSCRIPTION_ID, &q) ? q.number : 0;
    j->wishes = calloc(1, room);
    if (j->wishes == NULL)
        return false;
    uint8_t *text = (uint8_t *)&j->wishes[p->count];
    while (j->count < p->count && codec_mqtt_filter_next(&rest, with_options, &f)) {
        bool valid = !mqtt_is_v5(j->client) || mqtt_filter_is_valid(f.filter);
        size_t n = valid ? mqtt_subject_of(f.filter, true, text) : 0;
        struct mqtt_wish *w = &j->wishes[j->count++];
        bool shared = mqtt_is_v5(j->client) && f.filter.len >= 7 && memcmp(f.filter.ptr, "$share/", 7) == 0;
        *w = (struct mqtt_wish){.subject = slice_make(text, n),
                                .qos = shared ? 0 : f.qos, /* a group's messages are not stored */
                                .options = options_of(&f, id),
                                .shared = shared,
                                .retain_handling = f.retain_handling};
        text += n;
        char quoted[MQTT_FAULT_MAX];
        mqtt_quoted(quoted, "", f.filter);
        if (n == 0)
            client_log(j->client, LOG_ERR, "invalid topic %s: character not supported for MQTT topics",
                       quoted);
        if (f.qos == 2 && s.downgrade_qos2_subscribe) {
            client_log(j->client, LOG_WRN, "Downgrading subscription QoS2 to QoS1 for %s, as configured",
                       quoted);
            w->qos = 1;
        }
    }
    return true;
}

/* What the server keeps for itself, in a group or not. */
static bool is_internal(const struct client *c, slice subject)
{
    take_group(c, &subject);
    return subject.len >= 6 && memcmp(subject.ptr, "$MQTT.", 6) == 0;
}

/* MQTT 5 tells why. */
static uint8_t code_for(const struct client *c, const struct mqtt_wish *w)
{
    if (!mqtt_is_v5(c) || w->code != REFUSED)
        return w->code;
    return w->subject.len == 0 ? MQTT_BAD_FILTER : MQTT_NOT_AUTHORIZED;
}

static void send_codes(struct mqtt_job *j, enum codec_mqtt_type type)
{
    uint8_t *codes = malloc(j->count + 1), packet[16];
    if (codes == NULL) {
        mqtt_fail(j->client, "out of memory");
        return;
    }
    for (size_t i = 0; i < j->count; i++)
        codes[i] = code_for(j->client, &j->wishes[i]);
    const struct codec_mqtt_event ev = {.type = type,
                                        .version = mqtt_is_v5(j->client) ? 5 : 4,
                                        .codes = {.packet_id = j->id, .codes = slice_make(codes, j->count)}};
    if (client_tracing(j->client))
        mqtt_trace_out(j->client, &ev);
    size_t n = codec_mqtt_encode(&ev, packet, sizeof packet);
    uint8_t *longer = n > sizeof packet ? malloc(n) : packet;
    if (longer != NULL) {
        codec_mqtt_encode(&ev, longer, n);
        mqtt_send(j->client, longer, n);
    }
    if (longer != packet)
        free(longer);
    free(codes);
}

static void log_refused_consumer(const struct mqtt_job *j, const struct mqtt_wish *w)
{
    char why[MQTT_ERROR_MAX];
    mqtt_error_text(&j->answer.error, why);
    if (j->feed->pubrel)
        client_log(j->client, LOG_ERR, "failed to initialize PUBREL processing: %s", why);
    else
        client_log(j->client, LOG_ERR,
                   "Unable to add JetStream consumer for subscription on \"%.*s\": err=%s",
                   LOG_SLICE(w->subject), why);
}

static void run_subscribe(struct mqtt_job *j)
{
    struct mqtt_wish *w;
    bool needed;
    if (j->gone) {
        mqtt_job_end(j);
        return;
    }
    JOB_BEGIN(j)
    for (; j->i < j->count; j->i++) {
        w = &j->wishes[j->i];
        w->code = w->qos;
        w->retained =
            !w->shared &&
            (w->retain_handling == 0 ||
             (w->retain_handling == 1 && mqtt_filter_find(mqtt_of(j->client)->session, w->subject) == NULL));
        if (w->subject.len == 0 || is_internal(j->client, w->subject) ||
            !mqtt_listen(j->client, w->subject, w->qos, w->options)) {
            refuse(j, w);
            continue;
        }
        if (w->qos == 0)
            remove_feeds(j->client, w->subject);
        set_feed_options(j, w);
        for (j->step = 0; j->step < 3 && w->code != REFUSED; j->step++) {
            j->feed = feed_for(j, w, j->step, &needed);
            if (!needed)
                continue;
            if (j->feed == NULL) {
                refuse(j, w);
                break;
            }
            ask_consumer(j);
            JOB_WAIT(j);
            w = &j->wishes[j->i];
            if (!mqtt_has_part(&j->answer, j->answer.has_config)) {
                log_refused_consumer(j, w);
                if (j->feed->pubrel)
                    remove_feed(j->client, j->feed);
                refuse(j, w);
            }
        }
        if (w->code != REFUSED && !note_filter(j, w))
            refuse(j, w);
    }
    if (j->changed) {
        mqtt_job_save(j);
        JOB_WAIT(j);
        if (!mqtt_saved(j)) {
            mqtt_job_end(j);
            return;
        }
    }
    send_codes(j, CODEC_MQTT_SUBACK);
    mqtt_retained_find(j);
    for (j->i = 0; j->i < j->found_count; j->i++) {
        mqtt_retained_ask(j);
        JOB_WAIT(j);
        mqtt_retained_send(j);
    }
    mqtt_job_end(j);
    JOB_END
}

static void run_unsubscribe(struct mqtt_job *j)
{
    if (j->gone) {
        mqtt_job_end(j);
        return;
    }
    JOB_BEGIN(j)
    for (j->i = 0; j->i < j->count; j->i++) {
        slice subject = j->wishes[j->i].subject;
        if (subject.len == 0)
            continue;
        if (mqtt_filter_find(mqtt_of(j->client)->session, subject) == NULL)
            j->wishes[j->i].code = MQTT_NO_SUBSCRIPTION;
        mqtt_unlisten(j->client, subject);
        remove_feeds(j->client, subject);
        forget_filter(j, subject);
    }
    if (j->changed) {
        mqtt_job_save(j);
        JOB_WAIT(j);
        if (!mqtt_saved(j)) {
            mqtt_job_end(j);
            return;
        }
    }
    if (mqtt_is_v5(j->client))
        send_codes(j, CODEC_MQTT_UNSUBACK);
    else
        mqtt_send_id(j->client, CODEC_MQTT_UNSUBACK, j->id, MQTT_OK);
    mqtt_job_end(j);
    JOB_END
}

static void begin(struct client *c, const struct codec_mqtt_filters *p, void (*run)(struct mqtt_job *j))
{
    struct mqtt_session *s = mqtt_of(c)->session;
    if (!mqtt_session_enter(s)) {
        mqtt_fail(c, "another session is in use with client ID \"%s\"", s->id);
        return;
    }
    struct mqtt_job *j = mqtt_job_new(c, run);
    if (j == NULL) {
        mqtt_session_leave(s);
        return;
    }
    j->session = mqtt_session_ref(s);
    j->id = p->packet_id;
    if (take_wishes(j, p, run == run_subscribe)) {
        run(j);
    } else {
        mqtt_fail(c, "out of memory");
        mqtt_job_end(j);
    }
}

void mqtt_on_subscribe(struct client *c, const struct codec_mqtt_filters *p)
{
    begin(c, p, run_subscribe);
}

void mqtt_on_unsubscribe(struct client *c, const struct codec_mqtt_filters *p)
{
    begin(c, p, run_unsubscribe);
}
