#include "mqtt/reaper.h"

#include "mqtt/retained.h"
#include "mqtt/session_private.h"
#include <stdio.h>
#include <stdlib.h>

#define TICK        (2 * MQTT_SECOND)
#define RETRY       (2 * MQTT_SECOND)
#define PEER_DEAD   (20 * MQTT_SECOND) /* without a reply to a probe */
#define PEER_FORGET (86400 * MQTT_SECOND)
#define BUSY_DELAY  (MQTT_SECOND / 10)

enum { BUSY_MAX = 32, PEERS_MAX = 1024 };

struct delayed_will {
    struct mqtt_will *will;          /* NULL: there is none */
    int64_t due;                     /* monotonic */
    struct mqtt_lifecycle lifecycle; /* of the session when its connection closed */
};

/* A session whose record must be read at a certain time. */
struct watch {
    struct table_item link; /* first */
    struct mqtt_reaper *reaper;
    struct net_timer timer;
    struct delayed_will delayed;
    struct mqtt_waiter *waiters; /* for the end of an inspection */
    bool reading, again;         /* again: the record has changed during the read */
    char hash[MQTT_HASH + 1];
};

/* Another server that has had connections whose sessions can end. */
struct peer {
    struct table_item link; /* first */
    struct mqtt_reaper *reaper;
    int64_t heard_at;
    int64_t silent_at; /* Unix time at or before which its last unanswered probe was sent */
    bool probing, dead;
    char node[MQTT_HASH + 1];
};

struct mqtt_reaper {
    struct mqtt_account *account;
    struct net_loop *loop;
    struct net_task start;
    struct net_timer tick;
    struct table watches, peers;
    atomic_uint wills;   /* that wait */
    atomic_bool changed; /* there may be records after `scanned` */
    uint64_t scanned;    /* the sequence of the last record that the scan has read */
    unsigned busy;       /* watches that are being read */
    bool scanning, rescan, stopped;
    /* What the scan has judged the records by. */
    bool uses_queues;
    int64_t session_expiry;
};

static int64_t wall_now(const struct mqtt_reaper *r)
{
    return env_wall_ns(r->loop->env);
}

/* ---- delayed wills ---- */

static void drop_will(struct mqtt_reaper *r, struct delayed_will *d)
{
    if (d->will != NULL)
        atomic_fetch_sub(&r->wills, 1);
    mqtt_will_free(d->will);
    *d = (struct delayed_will){.will = NULL};
}

static void publish_will(struct watch *w)
{
    struct mqtt_reaper *r = w->reaper;
    if (w->delayed.will != NULL)
        mqtt_will_publish(r->account, r->loop, w->hash, w->delayed.will);
    drop_will(r, &w->delayed);
}

/* Returns whether the watch has a will that would be lost with this server's memory. */
static bool must_release_will(const struct watch *w)
{
    return w->delayed.will != NULL && atomic_load(&w->reaper->account->host->ending);
}

/* `lifecycle` is NULL when the session has no record any more. */
static void decide_will(struct watch *w, const struct mqtt_lifecycle *lifecycle)
{
    const struct mqtt_lifecycle *then = &w->delayed.lifecycle;
    if (w->delayed.will == NULL)
        return;
    /* No will may follow a newer connection. A clean start calls for it before it writes the record. */
    bool ended = lifecycle == NULL;
    if (!ended && (lifecycle->connected != then->connected || lifecycle->will_due != 0))
        drop_will(w->reaper, &w->delayed); /* the client has come back, or the record has the will */
    else if (ended || w->reaper->loop->now >= w->delayed.due ||
             (must_release_will(w) && !mqtt_will_can_outlast(w->reaper->account->host, w->delayed.will)))
        publish_will(w);
}

/* ---- watches ---- */

static void inspect(void *ctx);

static struct watch *watch_of(struct mqtt_reaper *r, slice hash)
{
    struct watch *w = table_get(&r->watches, hash);
    if (w != NULL || r->stopped || hash.len != MQTT_HASH || (w = calloc(1, sizeof *w)) == NULL)
        return w;
    w->reaper = r;
    memcpy(w->hash, hash.ptr, MQTT_HASH);
    table_put(&r->watches, &w->link, slice_str(w->hash));
    return w;
}

/* Makes sure that the record is read after `delay` at the latest. */
static void schedule(struct watch *w, int64_t delay)
{
    struct net_loop *l = w->reaper->loop;
    int64_t at = l->now + (delay > 0 ? delay : 0);
    if (!w->reaper->stopped && (w->timer.slot == 0 || at < w->timer.at))
        net_arm(l, &w->timer, at, inspect, w);
}

static void call_waiters(struct watch *w)
{
    while (w->waiters != NULL) {
        struct mqtt_waiter *first = w->waiters;
        w->waiters = first->next;
        first->fn(first->ctx);
    }
}

static void end_inspection(struct watch *w)
{
    struct mqtt_reaper *r = w->reaper;
    r->busy--;
    w->reading = false;
    call_waiters(w);
    if (w->again)
        schedule(w, 0);
    if (w->delayed.will != NULL)
        schedule(w, must_release_will(w) ? BUSY_DELAY : w->delayed.due - r->loop->now);
    if (w->timer.slot != 0 || w->delayed.will != NULL)
        return;
    table_drop(&r->watches, &w->link);
    free(w);
}

static struct peer *peer_of(struct mqtt_reaper *r, const char *node)
{
    struct peer *p = table_get(&r->peers, slice_str(node));
    if (p != NULL || r->peers.count >= PEERS_MAX || (p = calloc(1, sizeof *p)) == NULL)
        return p;
    p->reaper = r;
    p->heard_at = r->loop->now;
    snprintf(p->node, sizeof p->node, "%s", node);
    table_put(&r->peers, &p->link, slice_str(p->node));
    return p;
}

#define NEVER INT64_MAX

/* Returns in how many ns the record needs the reaper, unless this server turns out to have the session open.
 */
static int64_t due_in(struct mqtt_reaper *r, const struct mqtt_lifecycle *lifecycle)
{
    const struct mqtt_host *h = r->account->host;
    int64_t expiry = mqtt_expiry_in_force(h, lifecycle->expiry);
    bool is_ours = h->alone || strcmp(lifecycle->origin, h->node) == 0;
    /* The server that wrote the record may be one that cannot use a queue. */
    bool converts = !mqtt_form_is_wanted(r->account, lifecycle->form) &&
                    (h->uses_consumers || (is_ours && r->uses_queues));
    if (lifecycle->left != 0) {
        int64_t at = expiry > 0 ? lifecycle->left + expiry : NEVER;
        at = lifecycle->will_due != 0 && lifecycle->will_due < at ? lifecycle->will_due : at;
        return lifecycle->clean || converts ? 0 : at == NEVER ? NEVER : at - wall_now(r);
    }
    if (!lifecycle->clean && expiry == 0 && !converts)
        return NEVER;
    if (is_ours)
        return 0;
    const struct peer *p =
        lifecycle->created == 0 ? NULL : peer_of(r, lifecycle->origin); /* Go servers answer no probe */
    if (p == NULL || !p->dead)
        return NEVER;
    return lifecycle->connected < p->silent_at ? 0 : TICK; /* The server may have returned since the probe. */
}

static void convert(struct mqtt_session *s)
{
    if (s->bound)
        mqtt_will_settle(s);
    if (s->lifecycle.clean)
        mqtt_session_close(s);
    else
        mqtt_session_convert(s, mqtt_session_close);
}

/* Returns whether decide_will has judged the present record, and left a will for other servers. */
static bool must_copy_will(const struct watch *w)
{
    return must_release_will(w) && !w->again;
}

/* The watch keeps its will until it has read the copy in the record, since the save can fail. */
static void copy_will(const struct watch *w, struct mqtt_session *s)
{
    const struct delayed_will *d = &w->delayed;
    if (s->will != NULL || s->lifecycle.clean || s->lifecycle.connected != d->lifecycle.connected)
        return;
    s->will = mqtt_will_copy(d->will, slice_str(d->will->user));
    if (s->will != NULL)
        s->lifecycle.will_due = wall_now(w->reaper) + d->due - s->loop->now;
}

/* Records when the session lost its connection, and marks it as clean if it is over. Closing does the rest.
 */
static void reap(struct watch *w, slice id, enum mqtt_form form, const struct mqtt_js_message *record)
{
    struct mqtt_reaper *r = w->reaper;
    struct mqtt_session *s = mqtt_session_new(r->account, r->loop, NULL, id);
    if (s == NULL) {
        schedule(w, RETRY);
        return;
    }
    /* An open session watches itself when it closes; the write below fails if it has closed since the read.
     */
    if (mqtt_session_claim(s, false) != MQTT_CLAIMED || mqtt_record_read(s, record->data) != NULL) {
        mqtt_session_close(s);
        return;
    }
    struct mqtt_lifecycle *life = &s->lifecycle;
    int64_t now = wall_now(r), expiry = mqtt_session_expiry(s);
    s->seq = record->seq;
    s->has_staged = true;
    life->form = form;
    life->created = life->created != 0 ? life->created : now;
    life->left = mqtt_disconnect_time(life, r->account->host, now);
    life->clean = life->clean || (expiry > 0 && life->left + expiry <= now);
    life->will_due = life->clean || life->will_due <= now ? 0 : life->will_due;
    if (must_copy_will(w))
        copy_will(w, s);
    if (life->clean)
        publish_will(w);
    else if (!mqtt_form_is_wanted(r->account, life->form))
        s->abandoned = !mqtt_session_prepare(s);
    mqtt_session_save(s, true);
    mqtt_session_then(s, convert);
}

static void on_record(void *ctx, const struct mqtt_reply *reply)
{
    struct watch *w = ctx;
    struct mqtt_js_response answer;
    struct mqtt_lifecycle lifecycle;
    mqtt_parse_response(reply, &answer);
    char *id = mqtt_record_lifecycle(&answer, &lifecycle);
    bool failed = answer.has_error && answer.error.err_code != MQTT_JS_NO_MESSAGE &&
                  !mqtt_stream_is_gone(w->reaper->account, &answer);
    int64_t now = w->reaper->loop->now;
    if (failed) {
        schedule(w, RETRY);
        w->delayed.due = w->delayed.due > now + RETRY ? w->delayed.due : now + RETRY;
    } else if (!w->again || now >= w->delayed.due) {
        decide_will(w, id == NULL ? NULL : &lifecycle);
    }
    int64_t delay = id == NULL || w->reaper->stopped ? NEVER
                    : must_copy_will(w)              ? 0
                                                     : due_in(w->reaper, &lifecycle);
    if (delay <= 0)
        reap(w, slice_str(id), lifecycle.form, &answer.message);
    else if (delay != NEVER)
        schedule(w, delay);
    free(id);
    free(answer.memory);
    end_inspection(w);
}

static void inspect(void *ctx)
{
    struct watch *w = ctx;
    struct mqtt_reaper *r = w->reaper;
    char subject[3 * MQTT_NAME], room[4 * MQTT_NAME];
    struct codec_out body = codec_out_on(room, sizeof room);
    w->again = w->reading;
    if (w->reading)
        return;
    if (w->delayed.will == NULL && r->busy + atomic_load(&r->account->reaping) >= BUSY_MAX) {
        schedule(w, BUSY_DELAY + (int64_t)(w->link.link.hash % (uint64_t)MQTT_SECOND));
        return;
    }
    const struct mqtt_request q = {
        .kind = "ML",
        .subject = SLICE_LIT("$JS.API.STREAM.MSG.GET.$MQTT_sess"),
        .body = mqtt_last_msg_body(mqtt_record_subject(r->account, w->hash, subject), &body)};
    w->reading = mqtt_send_request(r->account, r->loop, &q, on_record, w);
    if (w->reading)
        r->busy++;
    else
        schedule(w, RETRY);
}

/* ---- the scan of all records ---- */

static void scan_next(struct mqtt_reaper *r);

static void consider(struct mqtt_reaper *r, struct mqtt_js_response *answer)
{
    const struct mqtt_js_message *record = &answer->message;
    struct mqtt_lifecycle lifecycle;
    char *id = mqtt_record_lifecycle(answer, &lifecycle);
    r->rescan |= answer->has_error;
    int64_t delay = id == NULL || record->subject.len < MQTT_HASH ? NEVER : due_in(r, &lifecycle);
    struct watch *w =
        delay == NEVER ? NULL : watch_of(r, slice_from(record->subject, record->subject.len - MQTT_HASH));
    if (w != NULL)
        schedule(w, delay);
    free(id);
}

static void on_scanned(void *ctx, const struct mqtt_reply *reply)
{
    struct mqtt_reaper *r = ctx;
    struct mqtt_js_response answer;
    mqtt_parse_response(reply, &answer);
    r->scanning = false;
    if (mqtt_response_has(&answer, answer.has_message && answer.message.seq > r->scanned)) {
        r->scanned = answer.message.seq;
        consider(r, &answer);
        scan_next(r);
    } else if (answer.error.err_code != MQTT_JS_NO_MESSAGE && !mqtt_stream_is_gone(r->account, &answer)) {
        r->changed = true;
    }
    free(answer.memory);
}

static void scan_next(struct mqtt_reaper *r)
{
    r->scanning = !r->stopped && mqtt_request_next_record(r->account, r->loop, r->scanned, on_scanned, r);
}

/* ---- other servers ---- */

static void on_probed(void *ctx, const struct mqtt_reply *reply)
{
    struct peer *p = ctx;
    struct mqtt_reaper *r = p->reaper;
    p->probing = false;
    if (reply->failed != NULL)
        p->silent_at = wall_now(r) - TICK;
    if (reply->failed == NULL) {
        p->heard_at = r->loop->now;
        p->dead = false;
    } else if (!p->dead && r->loop->now - p->heard_at >= PEER_DEAD) {
        p->dead = r->rescan = true;
    } else if (r->loop->now - p->heard_at >= PEER_FORGET) {
        table_drop(&r->peers, &p->link);
        free(p);
    }
}

/* A server that returns after it was taken for dead is told to verify its sessions, which may have been
 * ended. */
static void probe_peers(struct mqtt_reaper *r)
{
    char subject[MQTT_NAME];
    for (struct peer *p = table_item_after(&r->peers, NULL); p != NULL;
         p = table_item_after(&r->peers, &p->link)) {
        const struct mqtt_request q = {
            .kind = "HR", .subject = mqtt_probe_subject(p->node, p->dead, subject), .timeout = TICK};
        p->probing = p->probing || mqtt_send_request(r->account, r->loop, &q, on_probed, p);
    }
}

/* Returns whether the records have to be judged again. */
static bool follow_settings(struct mqtt_reaper *r)
{
    bool uses_queues = mqtt_uses_queues(r->account);
    int64_t session_expiry = mqtt_expiry_in_force(r->account->host, 0);
    bool changed = uses_queues != r->uses_queues || session_expiry != r->session_expiry;
    r->uses_queues = uses_queues;
    r->session_expiry = session_expiry;
    return changed;
}

static void on_tick(void *ctx)
{
    struct mqtt_reaper *r = ctx;
    r->rescan |= follow_settings(r);
    mqtt_link_tick(r->account, r->loop);
    if (!r->scanning && (atomic_exchange(&r->changed, false) || r->rescan)) {
        r->scanned = r->rescan ? 0 : r->scanned;
        r->rescan = false;
        scan_next(r);
    }
    probe_peers(r);
    mqtt_retained_expire(r->account, r->loop);
    net_arm(r->loop, &r->tick, r->loop->now + TICK, on_tick, r);
}

/* ---- messages from other loops ---- */

struct note {
    struct net_task task;
    struct mqtt_reaper *reaper;
    struct delayed_will delayed;
    int64_t delay;
    bool only_with_will;
    struct mqtt_waiter *waiter; /* of mqtt_reaper_end_delay, or NULL */
    char hash[MQTT_HASH + 1];
};

static void end_delay(struct watch *w, struct mqtt_waiter *waiter)
{
    if (w == NULL || w->delayed.will == NULL) {
        waiter->fn(waiter->ctx);
        return;
    }
    w->delayed.due = w->reaper->loop->now;
    waiter->next = w->waiters;
    w->waiters = waiter;
}

static void run_note(struct net_task *task, struct net_loop *l)
{
    struct note *n = CONTAINER_OF(task, struct note, task);
    struct mqtt_reaper *r = n->reaper;
    slice hash = slice_str(n->hash);
    struct watch *w = n->only_with_will ? table_get(&r->watches, hash) : watch_of(r, hash);
    (void)l;
    if (w != NULL && !r->stopped && n->delayed.will != NULL) {
        decide_will(w, &n->delayed.lifecycle); /* an earlier will of this client id */
        drop_will(r, &w->delayed);
        w->delayed = n->delayed;
        w->again = w->reading;
    } else {
        drop_will(r, &n->delayed);
    }
    if (w != NULL && (!n->only_with_will || w->delayed.will != NULL))
        schedule(w, must_release_will(w) ? 0 : n->delay);
    if (n->waiter != NULL)
        end_delay(w, n->waiter);
    free(n);
}

static bool post_note(struct mqtt_reaper *r, slice hash, const struct note *content)
{
    struct note *n = malloc(sizeof *n);
    if (n == NULL)
        return false;
    *n = *content;
    n->task.fn = run_note;
    n->reaper = r;
    snprintf(n->hash, sizeof n->hash, "%.*s", LOG_SLICE(hash));
    if (n->delayed.will != NULL)
        atomic_fetch_add(&r->wills, 1);
    net_post(r->loop, &n->task);
    return true;
}

void mqtt_reaper_watch(struct mqtt_reaper *r, const char *hash, int64_t delay)
{
    if (!post_note(r, slice_str(hash), &(struct note){.delay = delay}))
        r->changed = true;
}

void mqtt_reaper_note_record(struct mqtt_reaper *r, slice hash, bool scan)
{
    if (scan)
        r->changed = true;
    if (atomic_load(&r->wills) > 0)
        post_note(r, hash, &(struct note){.only_with_will = true});
}

bool mqtt_reaper_keep_will(const struct mqtt_session *s, struct mqtt_will *w)
{
    int64_t delay = w->delay * MQTT_SECOND;
    const struct note n = {.delay = s->abandoned ? 0 : delay, /* another server has the session already */
                           .delayed = {.will = w, .due = s->loop->now + delay, .lifecycle = s->lifecycle}};
    return post_note(s->account->reaper, slice_str(s->hash), &n);
}

bool mqtt_reaper_end_delay(struct mqtt_reaper *r, slice hash, struct mqtt_waiter *w)
{
    w->loop = r->loop;
    return post_note(r, hash, &(struct note){.only_with_will = true, .waiter = w});
}

/* ---- lifetime ---- */

struct mqtt_reaper *mqtt_reaper_new(struct mqtt_account *a)
{
    struct mqtt_reaper *r = calloc(1, sizeof *r);
    if (r == NULL)
        return NULL;
    r->account = a;
    r->loop = &a->host->clients->loops->loops[0];
    r->watches.seed = r->peers.seed = a->host->seed;
    return r;
}

static void run_start(struct net_task *task, struct net_loop *l)
{
    struct mqtt_reaper *r = CONTAINER_OF(task, struct mqtt_reaper, start);
    r->stopped = r->stopped || l->stopping;
    follow_settings(r);
    if (r->account->had_records)
        r->changed = true;
    if (!r->stopped)
        on_tick(r);
}

void mqtt_reaper_start(struct mqtt_reaper *r)
{
    r->start.fn = run_start;
    net_post(r->loop, &r->start);
}

void mqtt_reaper_release_wills(struct mqtt_reaper *r)
{
    for (struct watch *w = table_item_after(&r->watches, NULL); w != NULL;
         w = table_item_after(&r->watches, &w->link)) {
        if (must_release_will(w))
            schedule(w, 0);
    }
}

unsigned mqtt_reaper_wills(const struct mqtt_reaper *r)
{
    return atomic_load(&r->wills);
}

void mqtt_reaper_stop(struct mqtt_reaper *r)
{
    r->stopped = true;
    net_disarm(r->loop, &r->tick);
    for (struct watch *w = table_item_after(&r->watches, NULL); w != NULL;
         w = table_item_after(&r->watches, &w->link)) {
        net_disarm(r->loop, &w->timer);
        publish_will(w);
        call_waiters(w);
    }
}

void mqtt_reaper_free(struct mqtt_reaper *r)
{
    if (r == NULL)
        return;
    table_free_items(&r->watches);
    table_free_items(&r->peers);
    free(r);
}
