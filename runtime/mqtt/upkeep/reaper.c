#include "mqtt/upkeep/reaper.h"

#include "base/must.h"
#include "mqtt/core/clock.h"
#include "mqtt/retained/retained.h"
#include "mqtt/retained/sync.h"
#include "mqtt/upkeep/upkeep.h"
#include "mqtt/publish/publish.h"
#include <stdio.h>
#include <stdlib.h>

#define TICK          (2 * NS_PER_SECOND)
#define RETRY         (2 * NS_PER_SECOND)
#define RECHECK_DELAY NS_PER_SECOND
/* A server that has replied to no probe for this long counts as dead. */
#define PEER_DEAD   (20 * NS_PER_SECOND)
#define PEER_FORGET (86400 * NS_PER_SECOND)
/* Another server counts as dead only if this server has reached the store for this long without a failure. */
#define STORE_STEADY (10 * NS_PER_SECOND)
/* The time after a start in which the clients of the previous process can reconnect before their wills are
 * published. */
#define WILL_GRACE (5 * NS_PER_SECOND)
#define SWEEP_MAX  (3600 * NS_PER_SECOND)
#define BUSY_DELAY (NS_PER_SECOND / 10)

enum { BUSY_MAX = 128, BUSY_WILLS_MAX = 2048, RANGES_MAX = 128, PEERS_MAX = 1024 };

/* This server's knowledge about the will of a closed connection, which overrides the record. Either the will
 * has been published or withdrawn, or the note holds a will that is due, does not fit into the record, or
 * must be published at a shutdown. */
struct will_note {
    /* The connect time, which identifies the connection. 0 means that there is no note. */
    int64_t connected;
    struct mqtt_will *will; /* NULL if the will in the record must not be published. */
    int64_t due;            /* When the will is due, by the monotonic clock. */
    bool is_stored;         /* The will was also stored in the record. */
};

/* A session whose record must be read at a certain time. */
struct watch {
    struct table_item link; /* Must be the first member. */
    struct mqtt_reaper *reaper;
    struct net_timer timer;
    struct will_note note;
    bool has_will;       /* The record had a will when the scan read it. */
    bool reading, again; /* again: the record has changed during the read */
    char hash[MQTT_HASH + 1];
};

/* Another server that has had connections whose sessions can end. */
struct peer {
    struct table_item link; /* Must be the first member. */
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
    atomic_uint wills;   /* The number of wills that wait in notes. */
    atomic_bool changed; /* there may be records after `scanned` */
    uint64_t scanned;    /* the last sequence that a scan has covered or is covering */
    unsigned scanning;   /* the open requests of the scan */
    unsigned busy;       /* watches that are being read */
    int64_t started_at, swept_at;
    int64_t cut_off_at; /* when a probe of the store last failed */
    bool rescan, stopped;
    /* The settings under which the scan has evaluated the records. */
    bool uses_queues;
    int64_t session_expiry;
};

static int64_t wall_now(const struct mqtt_reaper *r)
{
    return mqtt_wall_ns(r->account->host);
}

#define NEVER INT64_MAX

/* ---- notes about wills ---- */

/* Ends the note, and returns its will for the caller to free. */
static struct mqtt_will *take_will(struct mqtt_reaper *r, struct will_note *n)
{
    struct mqtt_will *will = n->will;
    if (will != NULL)
        atomic_fetch_sub(&r->wills, 1);
    *n = (struct will_note){.will = NULL};
    return will;
}

static bool was_written_here(const struct mqtt_reaper *r, const struct mqtt_lifecycle *lifecycle)
{
    return r->account->host->alone || strcmp(lifecycle->origin, r->account->host->node) == 0;
}

/* Returns whether the note is still valid. It ends when its client has reconnected, or another server has
 * taken over the stored will. */
static bool note_applies(const struct watch *w, const struct mqtt_lifecycle *lifecycle)
{
    const struct will_note *n = &w->note;
    return lifecycle->connected == n->connected &&
           (!n->is_stored ||
            (lifecycle->has_will && (lifecycle->will_due != 0 || was_written_here(w->reaper, lifecycle))));
}

static int64_t note_due_in(const struct watch *w)
{
    const struct will_note *n = &w->note;
    struct mqtt_host *h = w->reaper->account->host;
    if (n->connected == 0)
        return NEVER;
    if (n->will == NULL || (atomic_load(&h->ending) && !mqtt_will_survives_shutdown(h, n->will)))
        return 0;
    return n->due - w->reaper->loop->now;
}

/* ---- watches ---- */

static void inspect(void *ctx);

static struct watch *watch_of(struct mqtt_reaper *r, slice hash)
{
    struct watch *w = table_get(&r->watches, hash);
    if (w != NULL || r->stopped || hash.len != MQTT_HASH)
        return w;
    w = must_calloc(1, sizeof *w);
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

static void end_inspection(struct watch *w)
{
    struct mqtt_reaper *r = w->reaper;
    r->busy--;
    w->reading = false;
    if (w->again)
        schedule(w, 0);
    if (w->timer.slot != 0 || w->note.connected != 0)
        return;
    table_drop(&r->watches, &w->link);
    free(w);
}

static struct peer *peer_of(struct mqtt_reaper *r, const char *node)
{
    struct peer *p = table_get(&r->peers, slice_str(node));
    if (p != NULL || r->peers.count >= PEERS_MAX)
        return p;
    p = must_calloc(1, sizeof *p);
    p->reaper = r;
    p->heard_at = r->loop->now;
    snprintf(p->node, sizeof p->node, "%s", node);
    table_put(&r->peers, &p->link, slice_str(p->node));
    return p;
}

/* Returns in how many ns the session counts as abandoned by the server that wrote its record, or NEVER. */
static int64_t orphaned_in(struct mqtt_reaper *r, const struct mqtt_lifecycle *lifecycle)
{
    if (was_written_here(r, lifecycle))
        return lifecycle->has_will ? r->started_at + WILL_GRACE - r->loop->now : 0;
    const struct peer *p =
        lifecycle->created == 0 ? NULL : peer_of(r, lifecycle->origin); /* Go servers answer no probe */
    if (p == NULL || !p->dead)
        return NEVER;
    /* The server may only be partitioned from this one. So its client first gets its whole keep-alive
     * timeout. */
    int64_t grace = p->heard_at + lifecycle->silence - r->loop->now;
    if (grace > 0)
        return grace;
    return lifecycle->connected < p->silent_at ? 0 : TICK; /* The server may have returned since the probe. */
}

/* Returns in how many ns the record needs the reaper, unless this server turns out to have the session open.
 */
static int64_t due_in(struct mqtt_reaper *r, const struct mqtt_lifecycle *lifecycle)
{
    const struct mqtt_host *h = r->account->host;
    int64_t expiry = mqtt_expiry_in_force(h, lifecycle->expiry);
    /* The server that wrote the record may be one that cannot use a queue. */
    bool converts = !mqtt_form_is_wanted(r->account, lifecycle->form) &&
                    (h->uses_consumers || (was_written_here(r, lifecycle) && r->uses_queues));
    if (lifecycle->has_will && lifecycle->will_due == 0)
        return orphaned_in(r, lifecycle);
    if (lifecycle->left == 0)
        return lifecycle->clean || expiry > 0 || converts || lifecycle->has_will ? orphaned_in(r, lifecycle)
                                                                                 : NEVER;
    int64_t at = expiry > 0 ? lifecycle->left + expiry : NEVER;
    at = lifecycle->will_due != 0 && lifecycle->will_due < at ? lifecycle->will_due : at;
    if (lifecycle->clean || converts)
        return 0;
    return at == NEVER ? NEVER : mqtt_clock_check(r->account->host) ? at - wall_now(r) : 5 * RETRY;
}

/* Publishes a due will, and then closes or converts the session. A successful save has made this server
 * responsible for the will. A full store does not delay a will that this server already held in a note. */
static void convert(struct mqtt_session *s)
{
    if (s->bound || (s->store_is_full && s->holds_note))
        mqtt_will_settle(s);
    if (s->lifecycle.clean)
        mqtt_session_close(s);
    else
        mqtt_session_convert(s, mqtt_session_close);
}

/* Gives the session the valid will, from the note or else from the record. Sets `will_due` to 0 if that will
 * is to be published now. */
static void choose_will(struct watch *w, struct mqtt_session *s, int64_t now)
{
    struct mqtt_lifecycle *life = &s->lifecycle;
    if (w->note.connected != 0) {
        life->will_due = now + note_due_in(w);
        mqtt_will_free(s->will);
        s->will = take_will(w->reaper, &w->note);
        s->holds_note = true;
    } else if (s->will != NULL && life->will_due == 0) {
        life->will_due = life->left + s->will->delay * NS_PER_SECOND;
    }
    if (s->will == NULL || life->clean || life->will_due <= now)
        life->will_due = 0;
}

static bool must_leave_will_to_its_server(const struct watch *w, const struct mqtt_session *s)
{
    if (w->note.connected != 0 || was_written_here(w->reaper, &s->lifecycle) ||
        !mqtt_will_needs_remote_login_check(s))
        return false;
    const struct peer *p = peer_of(w->reaper, s->lifecycle.origin);
    return p != NULL && !p->dead;
}

/* Records when the session lost its connection, and marks it as clean if it has expired. mqtt_session_close
 * then deletes a clean session. */
static void reap(struct watch *w, slice id, enum mqtt_form form, const struct mqtt_js_message *record)
{
    struct mqtt_reaper *r = w->reaper;
    struct mqtt_session *s = mqtt_session_new(r->account, r->loop, NULL, id);
    /* An open session is handed to the reaper when it closes. The save below fails if it has closed since the
     * read. */
    if (mqtt_session_claim(s, false) != MQTT_CLAIMED || mqtt_record_read(s, record->data) != NULL) {
        if (w->note.connected != 0 || s->claimed)
            schedule(w, s->claimed ? 30 * RETRY : BUSY_DELAY);
        mqtt_session_close(s);
        return;
    }
    const bool awaits_account =
        mqtt_will_awaits_account(r->account->host, w->note.connected != 0 ? w->note.will : s->will);
    if (awaits_account || must_leave_will_to_its_server(w, s)) {
        schedule(w, awaits_account ? ACCOUNTS_RETRY_NS : TICK);
        mqtt_session_unload(s);
        mqtt_session_close(s);
        return;
    }
    struct mqtt_lifecycle *life = &s->lifecycle;
    bool knows_time = mqtt_clock_check(r->account->host);
    int64_t now = wall_now(r), expiry = mqtt_session_expiry(s);
    s->seq = record->seq;
    s->has_staged = true;
    life->form = form;
    life->created = life->created != 0 ? life->created : now;
    life->left = mqtt_disconnect_time(life, r->account->host, now);
    life->clean = life->clean || (knows_time && expiry > 0 && life->left + expiry <= now);
    choose_will(w, s, now);
    if (!life->clean && !mqtt_form_is_wanted(r->account, life->form))
        mqtt_session_prepare(s);
    mqtt_session_save(s, true);
    mqtt_session_then(s, convert);
}

static void on_record(void *ctx, const struct mqtt_reply *reply)
{
    struct watch *w = ctx;
    SCOPED_RESPONSE answer;
    struct mqtt_lifecycle lifecycle;
    mqtt_parse_response(reply, &answer);
    char *id = mqtt_record_lifecycle(&answer, &lifecycle);
    if (answer.has_error && answer.outcome != MQTT_ABSENT &&
        !mqtt_stream_is_gone(w->reaper->account, &answer))
        schedule(w, RETRY);
    else if (!w->again && (id == NULL || !note_applies(w, &lifecycle)))
        mqtt_will_free(take_will(w->reaper, &w->note));
    if (id != NULL && !w->again && !w->reaper->stopped) {
        int64_t delay = due_in(w->reaper, &lifecycle);
        delay = note_due_in(w) < delay ? note_due_in(w) : delay;
        if (delay <= 0)
            reap(w, slice_str(id), lifecycle.form, &answer.message);
        else if (delay != NEVER)
            schedule(w, delay);
    }
    free(id);
    end_inspection(w);
}

static void inspect(void *ctx)
{
    struct watch *w = ctx;
    struct mqtt_reaper *r = w->reaper;
    char room[MQTT_RECORD_GET];
    w->again = w->reading;
    if (w->reading)
        return;
    if (w->note.will == NULL &&
        r->busy + atomic_load(&r->account->reaping) >= (w->has_will ? BUSY_WILLS_MAX : BUSY_MAX)) {
        schedule(w, BUSY_DELAY + (int64_t)(w->link.link.hash % (uint64_t)NS_PER_SECOND));
        return;
    }
    const struct mqtt_request q = mqtt_record_get(r->account, w->hash, room);
    w->reading = mqtt_send_request(r->account, r->loop, &q, on_record, w);
    if (w->reading)
        r->busy++;
    else
        schedule(w, RETRY);
}

/* ---- the scan of all records ---- */

/* A read takes a round trip and waits for the stream's writes, so the scan reads several ranges of sequences
 * at once. */
struct range {
    struct mqtt_reaper *reaper;
    uint64_t after, last;
};

static void scan(struct range range);
static void request_last_record(struct mqtt_reaper *r);

/* Makes the next scan cover all records after this sequence. */
static void scan_again(struct mqtt_reaper *r, uint64_t after)
{
    r->scanned = after < r->scanned ? after : r->scanned;
    r->changed = true;
}

static void watch_scanned_record(struct mqtt_reaper *r, struct mqtt_js_response *answer)
{
    const struct mqtt_js_message *record = &answer->message;
    struct mqtt_lifecycle lifecycle;
    char *id = mqtt_record_lifecycle(answer, &lifecycle);
    r->rescan |= answer->has_error;
    int64_t delay = id == NULL || record->subject.len < MQTT_HASH ? NEVER : due_in(r, &lifecycle);
    struct watch *w =
        delay == NEVER ? NULL : watch_of(r, slice_from(record->subject, record->subject.len - MQTT_HASH));
    if (w != NULL) {
        w->has_will = lifecycle.has_will;
        schedule(w, delay);
    }
    free(id);
}

static void on_scanned(void *ctx, const struct mqtt_reply *reply)
{
    const struct range range = *(struct range *)ctx;
    struct mqtt_reaper *r = range.reaper;
    SCOPED_RESPONSE answer;
    free(ctx);
    mqtt_parse_response(reply, &answer);
    uint64_t seq = answer.message.seq;
    r->scanning--;
    if (!mqtt_response_has(&answer, answer.has_message && seq > range.after)) {
        if (answer.outcome != MQTT_ABSENT && !mqtt_stream_is_gone(r->account, &answer))
            scan_again(r, range.after);
    } else if (seq <= range.last) {
        uint64_t middle = r->scanning + 1 < RANGES_MAX ? seq + (range.last - seq) / 2 : seq;
        watch_scanned_record(r, &answer);
        scan((struct range){r, seq, middle});
        scan((struct range){r, middle, range.last});
    }
    if (r->scanning == 0 && !r->changed)
        request_last_record(r); /* A record that was saved meanwhile has moved beyond the end. */
}

static void scan(struct range range)
{
    struct mqtt_reaper *r = range.reaper;
    if (r->stopped || range.after == range.last)
        return;
    struct range *copy = must_malloc(sizeof *copy);
    if (mqtt_request_next_record(r->account, r->loop, range.after, on_scanned, copy)) {
        *copy = range;
        r->scanning++;
    } else {
        free(copy);
        scan_again(r, range.after);
    }
}

static void on_last_record(void *ctx, const struct mqtt_reply *reply)
{
    struct mqtt_reaper *r = ctx;
    SCOPED_RESPONSE answer;
    r->scanning--;
    if (mqtt_parse_response(reply, &answer) && answer.message.seq > r->scanned) {
        const struct range rest = {r, r->scanned, answer.message.seq - 1};
        r->scanned = answer.message.seq;
        watch_scanned_record(r, &answer);
        scan(rest);
    }
    if (answer.has_error && answer.outcome != MQTT_ABSENT && !mqtt_stream_is_gone(r->account, &answer))
        r->changed = true;
}

static void request_last_record(struct mqtt_reaper *r)
{
    char room[MQTT_RECORD_GET];
    const struct mqtt_request q = mqtt_record_get(r->account, "*", room);
    r->scanned = r->rescan ? 0 : r->scanned;
    r->rescan = false;
    if (!r->stopped && mqtt_send_request(r->account, r->loop, &q, on_last_record, r))
        r->scanning++;
    else
        r->changed = true;
}

static void start_scan(struct mqtt_reaper *r)
{
    if (r->scanning == 0 && (atomic_exchange(&r->changed, false) || r->rescan))
        request_last_record(r);
}

/* ---- other servers ---- */

static void on_probed(void *ctx, const struct mqtt_reply *reply)
{
    struct peer *p = ctx;
    struct mqtt_reaper *r = p->reaper;
    p->probing = false;
    if (r->loop->now - r->tick.at > TICK)
        return; /* This process was paused, which the next tick records. */
    if (reply->failed != NULL)
        p->silent_at = wall_now(r) - TICK;
    if (reply->failed == NULL) {
        p->heard_at = r->loop->now;
        p->dead = false;
    } else if (!p->dead && r->loop->now - p->heard_at >= PEER_DEAD &&
               r->loop->now - r->cut_off_at >= STORE_STEADY) {
        p->dead = r->rescan = true;
        start_scan(r);
    } else if (r->loop->now - p->heard_at >= PEER_FORGET) {
        table_drop(&r->peers, &p->link);
        free(p);
    }
}

/* Records a failed probe of the store. A server that is cut off itself must not conclude that the others are
 * dead. */
static void on_store_probed(void *ctx, const struct mqtt_reply *reply)
{
    struct mqtt_reaper *r = ctx;
    SCOPED_RESPONSE answer;
    if (!mqtt_parse_response(reply, &answer) && answer.outcome != MQTT_ABSENT)
        r->cut_off_at = r->loop->now;
}

static void probe_store(struct mqtt_reaper *r)
{
    char room[MQTT_RECORD_GET];
    struct mqtt_request q = mqtt_record_get(r->account, "none", room);
    q.timeout = TICK;
    if (!mqtt_send_request(r->account, r->loop, &q, on_store_probed, r))
        r->cut_off_at = r->loop->now;
}

/* A server that returns after it was considered dead is asked to verify its sessions, which may have been
 * ended meanwhile. */
static void probe_peers(struct mqtt_reaper *r)
{
    char subject[MQTT_NAME];
    bool suspects = false;
    for (struct peer *p = table_item_after(&r->peers, NULL); p != NULL;
         p = table_item_after(&r->peers, &p->link)) {
        const struct mqtt_request q = {
            .kind = "HR", .subject = mqtt_probe_subject(p->node, p->dead, subject), .timeout = TICK};
        p->probing = p->probing || mqtt_send_request(r->account, r->loop, &q, on_probed, p);
        suspects |= !p->dead && r->loop->now - p->heard_at > 2 * TICK;
    }
    if (suspects)
        probe_store(r);
}

/* Records the current settings, and returns whether they have changed, so that all records must be evaluated
 * again. */
static bool follow_settings(struct mqtt_reaper *r)
{
    /* Sessions are converted to queues only after a login, so that a store that midge has merely opened stays
     * usable by the Go server. */
    bool uses_queues = mqtt_uses_queues(r->account) && r->account->has_logins;
    int64_t session_expiry = mqtt_expiry_in_force(r->account->host, 0);
    bool changed = uses_queues != r->uses_queues || session_expiry != r->session_expiry;
    r->uses_queues = uses_queues;
    r->session_expiry = session_expiry;
    return changed;
}

static void sweep_if_due(struct mqtt_reaper *r)
{
    int64_t since = r->loop->now - r->swept_at;
    if (r->session_expiry == 0 || (since < r->session_expiry && since < SWEEP_MAX))
        return;
    r->swept_at = r->loop->now;
    mqtt_sweep_orphans(r->account, r->loop);
}

static void on_tick(void *ctx)
{
    struct mqtt_reaper *r = ctx;
    if (r->loop->now - r->tick.at > TICK) /* This process was paused. */
        r->cut_off_at = r->loop->now;
    mqtt_clock_start(r->account->host);
    r->rescan |= follow_settings(r);
    mqtt_link_tick(r->account, r->loop);
    start_scan(r);
    sweep_if_due(r);
    mqtt_save_ids_of_unfinished_pubrels(r->account, r->loop);
    probe_peers(r);
    if (mqtt_clock_check(r->account->host))
        mqtt_retained_expire(r->account, r->loop);
    if (!mqtt_sync_needs_markers(r->account->sync))
        mqtt_retained_delete_markers(r->account, r->loop);
    net_arm(r->loop, &r->tick, r->loop->now + TICK, on_tick, r);
}

/* ---- messages from other loops ---- */

struct note {
    struct net_task task;
    struct mqtt_reaper *reaper;
    struct will_note will;
    int64_t delay;
    bool only_with_will;
    char hash[MQTT_HASH + 1];
};

static void run_note(struct net_task *task, struct net_loop *)
{
    struct note *n = CONTAINER_OF(task, struct note, task);
    struct mqtt_reaper *r = n->reaper;
    slice hash = slice_str(n->hash);
    struct watch *w = n->only_with_will ? table_get(&r->watches, hash) : watch_of(r, hash);
    if (w != NULL && !r->stopped && n->will.connected != 0) {
        mqtt_will_free(take_will(r, &w->note));
        w->note = n->will;
        w->again = w->reading;
        n->delay = n->delay == 0 ? note_due_in(w) : n->delay;
    } else {
        mqtt_will_free(take_will(r, &n->will));
    }
    if (w != NULL && (!n->only_with_will || w->note.will != NULL))
        schedule(w, n->delay);
    free(n);
}

static void post_note(struct mqtt_reaper *r, slice hash, const struct note *content)
{
    struct note *n = must_malloc(sizeof *n);
    *n = *content;
    n->task.fn = run_note;
    n->reaper = r;
    snprintf(n->hash, sizeof n->hash, "%.*s", LOG_SLICE(hash));
    if (n->will.will != NULL)
        atomic_fetch_add(&r->wills, 1);
    net_post(r->loop, &n->task);
}

/* Makes the reaper inspect the record with this hash within `delay` ns. */
static void watch_record(struct mqtt_reaper *r, const char *hash, int64_t delay)
{
    post_note(r, slice_str(hash), &(struct note){.delay = delay});
}

void mqtt_reaper_note_record(struct mqtt_reaper *r, slice hash, bool scan)
{
    if (scan)
        r->changed = true;
    if (atomic_load(&r->wills) > 0)
        post_note(r, hash, &(struct note){.only_with_will = true});
}

/* Takes over what is left to do about the session's will, and s->will with it. */
static void keep_will(struct mqtt_session *s)
{
    struct mqtt_reaper *r = s->account->reaper;
    const struct mqtt_lifecycle *life = &s->lifecycle;
    int64_t delay = life->will_due == 0 ? 0 : life->will_due - mqtt_wall_ns(s->account->host);
    const struct note n = {.delay = s->abandoned ? RETRY / 2 : 0,
                           .will = {life->connected, s->will, s->loop->now + delay, life->has_will}};
    if (s->will == NULL && !(s->abandoned && life->has_will))
        return;
    if (!s->abandoned && life->has_will && mqtt_will_survives_shutdown(s->account->host, s->will))
        watch_record(r, s->hash, delay);
    else {
        post_note(r, slice_str(s->hash), &n);
        s->will = NULL;
    }
}

void mqtt_reaper_inherit(struct mqtt_session *s)
{
    struct mqtt_reaper *reaper = s->account->reaper;
    int64_t expiry = mqtt_session_expiry(s), now = mqtt_wall_ns(s->account->host);
    bool in_doubt = s->abandoned ? s->lifecycle.clean || expiry > 0 || s->client == NULL
                                 : !s->bound && s->client != NULL && s->claimed;
    if (in_doubt || (s->active && !mqtt_form_is_wanted(s->account, mqtt_session_form(s))))
        watch_record(reaper, s->hash, RECHECK_DELAY);
    else if (s->bound && !s->lifecycle.clean && expiry > 0)
        watch_record(reaper, s->hash, s->lifecycle.left + expiry - now);
    if (s->bound || s->holds_note)
        keep_will(s);
}

/* ---- lifetime ---- */

struct mqtt_reaper *mqtt_reaper_new(struct mqtt_account *a)
{
    struct mqtt_reaper *r = must_calloc(1, sizeof *r);
    r->account = a;
    r->loop = &a->host->clients->loops->loops[0];
    r->watches.seed = r->peers.seed = a->host->seed;
    return r;
}

static void run_start(struct net_task *task, struct net_loop *l)
{
    struct mqtt_reaper *r = CONTAINER_OF(task, struct mqtt_reaper, start);
    r->stopped = r->stopped || l->stopping;
    r->started_at = r->swept_at = l->now;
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
        if (note_due_in(w) <= 0)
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
        mqtt_will_free(take_will(r, &w->note));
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
