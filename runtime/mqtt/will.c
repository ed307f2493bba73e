/* Wills, and what else waits for a client that has gone: the end of its session.
 *
 * A will that shall wait, and the end of a session of MQTT 5, stand in a struct mqtt_absence. It belongs to
 * the loop of the connection that has gone, and its timer runs there. Who connects takes it out of the
 * session and sends it home to be freed. */
#include "mqtt/job.h"
#include "codec/bytes.h"

#include <stdlib.h>

#define SECOND INT64_C(1000000000)

struct mqtt_absence {
    struct net_task task; /* sends it home */
    struct net_timer timer;
    struct mqtt_absence *next;
    struct mqtt_host *host;
    struct net_loop *loop;
    struct mqtt_session *session; /* a reference; its `absence` is this one until it is sent home */
    struct mqtt_will *will;       /* to be published, on the mapped subject; NULL: none */
    char *subject, *user;         /* of the will */
    int64_t will_at, end_at;      /* 0: never */
    bool over;                    /* sent home: the will is due */
};

/* ---- a will ---- */

struct mqtt_will *mqtt_will_new(struct client *c, const struct codec_mqtt_connect *p)
{
    struct codec_mqtt_property delay;
    uint8_t *text = malloc(MQTT_SUBJECT_ROOM(p->will_topic.len));
    slice said = text == NULL ? SLICE_EMPTY : slice_make(text, mqtt_subject_of(p->will_topic, false, text));
    slice subject = said.len == 0 ? said : client_map_subject(c, said);
    struct mqtt_will *w =
        text == NULL ? NULL : malloc(sizeof *w + subject.len + p->will_payload.len + p->will_properties.len);
    if (w != NULL) {
        uint8_t *at = w->bytes;
        w->qos = p->will_qos;
        w->retain = p->will_retain;
        w->lost = said.len > 0 && subject.len == 0;
        w->subject = bytes_keep(&at, subject);
        w->payload = bytes_keep(&at, p->will_payload);
        w->properties = bytes_keep(&at, p->will_properties);
        w->delay = mqtt_property_find(w->properties, CODEC_MQTT_WILL_DELAY, &delay) ? delay.number : 0;
    }
    free(text);
    return w;
}

void mqtt_free_will(struct client *c)
{
    free(mqtt_of(c)->will);
    mqtt_of(c)->will = NULL;
}

/* Its permissions have been asked. */
static void publish_will(const struct mqtt_speaker *s, const struct mqtt_will *w, slice subject)
{
    struct codec_out lines = {.grow = delivery_text_grow}, reply = {.grow = delivery_text_grow};
    mqtt_properties_read(w->properties, env_wall_ns(s->account->host->clients->env) / 1000000, &lines,
                         &reply);
    const struct mqtt_publication p = {.subject = subject,
                                       .payload = w->payload,
                                       .qos = w->qos,
                                       .retain = w->retain,
                                       .msg_id = "",
                                       .lines = codec_out_slice(&lines),
                                       .reply = codec_out_slice(&reply)};
    mqtt_spread(s, &p, NULL);
    free(lines.ptr);
    free(reply.ptr);
}

/* ---- an absence ---- */

static void forget_will(struct mqtt_absence *a)
{
    free(a->will);
    free(a->subject);
    free(a->user);
    a->will = NULL;
    a->subject = a->user = NULL;
    a->will_at = 0;
}

static void end_will(struct mqtt_absence *a)
{
    struct origin from = {.from = FROM_CLIENT};
    const struct mqtt_speaker s = {.account = a->session->account,
                                   .loop = a->loop,
                                   .from = &from,
                                   .user = slice_str(a->user),
                                   .session = a->session->hash};
    if (a->will != NULL)
        publish_will(&s, a->will, slice_str(a->subject));
    forget_will(a);
}

static void free_absence(struct mqtt_absence *a)
{
    struct mqtt_absence **at = &a->host->absent[a->loop->index];
    while (*at != a)
        at = &(*at)->next;
    *at = a->next;
    net_disarm(a->loop, &a->timer);
    forget_will(a);
    mqtt_session_drop(a->session);
    free(a);
}

static void run_home(struct net_task *task, struct net_loop *l)
{
    struct mqtt_absence *a = (struct mqtt_absence *)(void *)task;
    (void)l;
    if (a->over)
        end_will(a);
    free_absence(a);
}

/* NULL: somebody was faster, or there is none. */
static struct mqtt_absence *take_out(struct mqtt_session *s, const struct mqtt_absence *wanted)
{
    pthread_mutex_lock(&s->lock);
    struct mqtt_absence *a = s->absence;
    if (wanted != NULL && a != wanted)
        a = NULL;
    if (a != NULL)
        s->absence = NULL;
    pthread_mutex_unlock(&s->lock);
    return a;
}

void mqtt_absence_end(struct mqtt_session *s, bool over)
{
    struct mqtt_absence *a = take_out(s, NULL);
    if (a == NULL)
        return;
    a->over = over;
    a->task.fn = run_home;
    net_post(a->loop, &a->task);
}

static void on_due(void *ctx);

static void wait_on(struct mqtt_absence *a)
{
    int64_t at = a->will_at != 0 && (a->end_at == 0 || a->will_at < a->end_at) ? a->will_at : a->end_at;
    if (at != 0)
        net_arm(a->loop, &a->timer, at, on_due, a);
    else if (take_out(a->session, a) != NULL)
        free_absence(a);
}

/* The session is over. Who connects just now finds out by himself. */
static void end_session(struct mqtt_absence *a)
{
    struct mqtt_session *s = a->session;
    if (!mqtt_session_enter(s)) {
        a->end_at = a->loop->now + SECOND;
        wait_on(a);
        return;
    }
    if (take_out(s, a) != NULL) {
        end_will(a);
        mqtt_session_unlist(s);
        mqtt_session_clear(s, a->loop);
        mqtt_session_leave(s);
        free_absence(a);
    } else {
        mqtt_session_leave(s);
    }
}

static void on_due(void *ctx)
{
    struct mqtt_absence *a = ctx;
    if (a->will_at != 0 && a->loop->now >= a->will_at) {
        pthread_mutex_lock(&a->session->lock);
        bool mine = a->session->absence == a;
        pthread_mutex_unlock(&a->session->lock);
        if (!mine)
            return; /* it is being sent home */
        end_will(a);
    }
    if (a->end_at != 0 && a->loop->now >= a->end_at)
        end_session(a);
    else
        wait_on(a);
}

void mqtt_absences_stop(struct mqtt_host *h, struct net_loop *l)
{
    struct mqtt_absence *next;
    for (struct mqtt_absence *a = h->absent[l->index]; a != NULL; a = next) {
        next = a->next;
        if (take_out(a->session, a) == NULL)
            continue; /* it is being sent home */
        end_will(a);
        free_absence(a);
    }
}

/* ---- a client goes ---- */

/* false: out of memory. */
static bool keep_will(struct mqtt_absence *a, struct client *c, slice subject)
{
    struct mqtt *m = mqtt_of(c);
    const struct codec_connect *said = client_said(c);
    a->subject = strndup((const char *)slice_ptr(subject), subject.len);
    a->user = said == NULL ? NULL : strndup((const char *)slice_ptr(said->user), said->user.len);
    if (a->subject == NULL || m->will == NULL)
        return false;
    a->will = m->will;
    a->will_at = a->loop->now + m->will->delay * SECOND;
    m->will = NULL;
    return true;
}

static struct mqtt_absence *new_absence(struct client *c, struct mqtt_session *s)
{
    struct mqtt_absence *a = calloc(1, sizeof *a);
    struct mqtt_host *h = mqtt_of(c)->host;
    if (a == NULL)
        return NULL;
    a->host = h;
    a->loop = c->conn.loop;
    a->session = mqtt_session_ref(s);
    a->end_at = s->expiry > 0 ? a->loop->now + s->expiry : 0;
    a->next = h->absent[a->loop->index];
    h->absent[a->loop->index] = a;
    return a;
}

void mqtt_absence_begin(struct client *c, struct mqtt_session *s, bool stays)
{
    struct mqtt *m = mqtt_of(c);
    const struct mqtt_will *w = m->will;
    struct message message = {.subject = w == NULL ? SLICE_EMPTY : w->subject, .hdr = MQTT_COUNTED_HDR};
    if (w != NULL) {
        message.data = w->payload;
        if (!mqtt_admit(c, &message))
            mqtt_free_will(c);
        w = m->will;
    }
    bool later = stays && w != NULL && w->delay > 0;
    struct mqtt_absence *a = stays && (later || s->expiry > 0) ? new_absence(c, s) : NULL;
    if (w != NULL && (a == NULL || !later || !keep_will(a, c, message.subject))) {
        struct mqtt_speaker speaker = mqtt_speaker_of(c);
        speaker.session = mqtt_is_v5(c) ? s->hash : "";
        publish_will(&speaker, w, message.subject);
        mqtt_free_will(c);
    }
    if (a == NULL)
        return;
    pthread_mutex_lock(&s->lock);
    s->absence = a;
    pthread_mutex_unlock(&s->lock);
    wait_on(a);
}
