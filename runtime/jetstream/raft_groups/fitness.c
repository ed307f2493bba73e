/* Checks once a second whether this server can serve, and exchanges the reports. A report is published on
 * $JSC.FITNESS:
 *
 *     sender (8 bytes), flags (1), turn (8), stream leaders, consumer leaders, seconds of pause, number of
 *     lagging streams (uvarints), and the keys of those streams in rising order (8 bytes each)
 *
 * A receiver ignores unknown flags and further bytes. */
#include "jetstream/raft_groups/manager_private.h"

#include "base/list.h"
#include "base/memory_admit.h"
#include "base/must.h"
#include "store/format/bytes.h"
#include "store/format/hash.h"

#include <assert.h>
#include <stdlib.h>

/* A slow, full or failing disk is reported for this long afterwards. So when all disks are slow, none of them
 * seems better for a moment, and the lead stays where it is. */
#define TROUBLE_LASTS (30 * RAFT_S)
#define REPORT_LASTS  (15 * RAFT_S)
/* How long a stream's replica may lag before this server hands over the consumers that it leads. */
#define LAG_TOLERATED (2 * RAFT_S)
/* The disk counts as hung when a turn of the API loop that uses it lasts this long. */
#define API_HANGS_AFTER (6 * RAFT_S)

enum {
    CHECKS_TO_BE_SLOW = 1,
    CHECKS_TO_BE_HUNG = 4,
    /* The checks with a full or failing disk before this server gives up its leaderships. The delay lets
     * other servers report the same trouble. */
    CHECKS_TO_GIVE_UP = 3,
    /* The most lagging streams that a report lists. With more, all streams count as lagging. */
    LAGS_MAX = 1024,
};

uint64_t js_stream_key(slice account, slice stream)
{
    return hash_chained(hash_chained(0, account), stream) | 1;
}

static int compare_keys(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

static bool lists_stream_as_lagging(const struct js_report *r, uint64_t stream)
{
    return (r->flags & REPORT_ALL_LAG) != 0 ||
           bsearch(&stream, r->lags, r->lag_count, sizeof stream, compare_keys) != NULL;
}

bool js_peer_can_serve(const struct js_peer *p, uint64_t stream)
{
    if (!js_peer_is_available(p) || p->report == NULL)
        return js_peer_is_available(p);
    return (p->report->flags & REPORT_TROUBLE) == 0 &&
           (stream == JS_NO_STREAM || !lists_stream_as_lagging(p->report, stream));
}

bool js_peer_has_failed(const struct js_peer *p)
{
    return p != NULL && p->report != NULL && (p->report->flags & REPORT_FAILED) != 0;
}

bool js_peer_lacks_memory(const struct js_peer *p)
{
    return p != NULL && p->report != NULL && (p->report->flags & REPORT_NO_MEMORY) != 0;
}

bool js_peer_is_sound(const struct js_peer *p)
{
    return p != NULL && p->online && !js_peer_has_failed(p);
}

/* [any] Returns whether the API loop is stuck in an fsync, and so can neither check the disk nor report. */
static bool is_api_loop_stuck_on_disk(const struct js_cluster *c)
{
    const int64_t since = atomic_load_explicit(&c->api_loop->busy_since, memory_order_relaxed);
    return since != 0 && env_mono_ns(c->options.env) - since >= API_HANGS_AFTER;
}

bool js_cluster_disk_fails(const struct js_cluster *c)
{
    return atomic_load(&c->fitness.disk_fails) || is_api_loop_stuck_on_disk(c);
}

/* ---- groups ---- */

bool js_group_has_sound_peer(const struct js_cluster *c, const struct raft_group *g)
{
    const struct raft_status s = js_group_state(g);
    for (uint32_t i = 0; i < s.peers.count; i++) {
        if (s.peers.ids[i] != c->self && js_peer_is_sound(js_peers_find(js_cluster_peers(c), s.peers.ids[i])))
            return true;
    }
    return false;
}

void js_cluster_set_lag(struct js_cluster *c, struct js_lag *lag, bool lags, int64_t now)
{
    struct js_fitness *f = &c->fitness;
    if (lags == (lag->since != 0))
        return;
    pthread_mutex_lock(&f->lock);
    assert((lag->link != NULL) == !lags);
    if (lags)
        DLIST_PUSH(&f->lags, lag, next, link);
    else
        DLIST_UNLINK(lag, next, link);
    pthread_mutex_unlock(&f->lock);
    lag->since = lags ? now | 1 : 0;
}

bool js_group_member_can_serve(const struct js_cluster *c, const struct raft_group *g, raft_id id)
{
    return js_peer_can_serve(js_peers_find(js_cluster_peers(c), id),
                             js_traffic_stream(&c->wires[raft_group_loop(g)], g));
}

bool js_group_has_able_peer(const struct js_cluster *c, const struct raft_group *g)
{
    const struct raft *r = raft_node_raft(raft_group_node(g));
    bool leads = js_group_state(g).role == RAFT_LEADER;
    struct raft_peer_status p;
    for (size_t i = 0; raft_peer_at(r, i, &p); i++) {
        if (p.member && (!leads || p.caught_up) && js_group_member_can_serve(c, g, p.id))
            return true;
    }
    return false;
}

bool js_group_prefers_peer(const struct js_cluster *c, const struct raft_group *g)
{
    return (!js_group_member_can_serve(c, g, c->self) || is_api_loop_stuck_on_disk(c)) &&
           js_group_has_able_peer(c, g);
}

bool js_group_review(struct js_cluster *c, struct raft_group *g, const struct js_lag *lag)
{
    const struct raft_status s = js_group_state(g);
    bool yields = js_group_prefers_peer(c, g);
    if (s.role == RAFT_CLOSED)
        atomic_store(&c->fitness.has_closed, true);
    if (yields != s.yields)
        js_group_notify(g, (struct raft_event){.type = RAFT_EV_YIELD, .on = yields});
    bool lags = lag != NULL && lag->since != 0 && raft_group_now(g) - lag->since >= LAG_TOLERATED;
    return yields && s.role == RAFT_LEADER && (lags || js_cluster_disk_fails(c));
}

/* ---- reports ---- */

static struct js_report *report_new(const struct js_cluster *c, size_t lags)
{
    struct js_report *r = must_calloc(1, sizeof *r + lags * sizeof r->lags[0]);
    r->until = c->api_loop->now + REPORT_LASTS;
    return r;
}

static bool is_empty(const struct js_report *r)
{
    return r->flags == 0 && r->lag_count == 0;
}

static void publish(struct js_cluster *c, const struct js_report *r)
{
    struct js_wire *w = &c->wires[c->api_loop->index];
    SCOPED_BUF b = {0};
    buf_bytes(&b, &c->self, sizeof c->self);
    buf_u8(&b, r->flags);
    buf_bytes(&b, &r->turn, sizeof r->turn);
    buf_uv(&b, r->leads[JS_LEAD_STREAM]);
    buf_uv(&b, r->leads[JS_LEAD_CONSUMER]);
    buf_uv(&b, r->pause_s);
    buf_uv(&b, r->lag_count);
    for (size_t i = 0; i < r->lag_count; i++)
        buf_u64(&b, r->lags[i]);
    if (!b.failed)
        js_wire_publish(w, w->account, SLICE_LIT(JS_FITNESS_SUBJECT), SLICE_EMPTY, buf_view(&b));
}

static raft_id take_id(struct byte_reader *in)
{
    slice id = take_bytes(in, sizeof(raft_id));
    return in->bad ? 0 : raft_id_of((const char *)id.ptr);
}

static uint32_t take_count(struct byte_reader *in)
{
    uint64_t n = take_uv(in);
    return n < INT32_MAX ? (uint32_t)n : INT32_MAX;
}

/* Stores a server's report in the table of servers, or clears the stored one if the new one is empty. Takes
 * ownership of the report. */
static void store_report(struct js_cluster *c, raft_id sender, struct js_report *r)
{
    js_balance_read(c, r);
    if (is_empty(r)) {
        free(r);
        r = NULL;
    }
    js_peers_set_report(c->peers, sender, r);
}

void js_fitness_receive(struct js_cluster *c, slice body)
{
    struct byte_reader in = byte_reader_of(body);
    raft_id sender = take_id(&in);
    uint8_t flags = take_u8(&in);
    raft_id turn = take_id(&in);
    uint32_t streams = take_count(&in), consumers = take_count(&in), pause_s = take_count(&in);
    uint32_t lags = take_count(&in);
    if (in.bad || sender == c->self || lags > LAGS_MAX || reader_left(&in) < lags * sizeof(uint64_t))
        return;
    struct js_report *r = report_new(c, lags);
    r->flags = flags;
    r->turn = turn;
    r->leads[JS_LEAD_STREAM] = streams;
    r->leads[JS_LEAD_CONSUMER] = consumers;
    r->pause_s = pause_s;
    for (; r->lag_count < lags; r->lag_count++)
        r->lags[r->lag_count] = take_u64(&in);
    store_report(c, sender, r);
}

/* ---- the check ---- */

static void check_disk(struct js_cluster *c, struct js_disk_state disk)
{
    struct js_fitness *f = &c->fitness;
    bool hangs = disk.stalled_checks >= CHECKS_TO_BE_HUNG, hung = f->stalled_checks >= CHECKS_TO_BE_HUNG;
    if (hangs && !hung)
        log_wrn(c->options.log,
                "JetStream's disk has not completed a write for %u seconds. This server gives up what it "
                "leads where another one can serve",
                disk.stalled_checks);
    if (!hangs && hung)
        log_inf(c->options.log, "JetStream's disk completes writes again");
    f->stalled_checks = disk.stalled_checks;
    bool has_failed = atomic_exchange(&f->has_closed, false) || disk.failed_jobs != f->failed_jobs ||
                      js_group_state(c->meta.group).role == RAFT_CLOSED;
    f->failed_jobs = disk.failed_jobs;
    f->bad_checks = disk.is_full || has_failed ? f->bad_checks + (f->bad_checks < CHECKS_TO_GIVE_UP) : 0;
    if (disk.is_full || has_failed || disk.stalled_checks >= CHECKS_TO_BE_SLOW)
        f->trouble_until = c->api_loop->now + TROUBLE_LASTS;
    if (has_failed || hangs)
        f->failed_until = c->api_loop->now + TROUBLE_LASTS;
    atomic_store(&f->disk_fails, hangs || f->bad_checks == CHECKS_TO_GIVE_UP);
}

static struct js_report *list_lags(struct js_cluster *c)
{
    struct js_fitness *f = &c->fitness;
    size_t count = 0;
    pthread_mutex_lock(&f->lock);
    for (const struct js_lag *l = f->lags; l != NULL && count <= LAGS_MAX; l = l->next)
        count++;
    struct js_report *r = report_new(c, count > LAGS_MAX ? 0 : count);
    for (const struct js_lag *l = f->lags; count <= LAGS_MAX && l != NULL; l = l->next)
        r->lags[r->lag_count++] = l->stream;
    pthread_mutex_unlock(&f->lock);
    r->flags = count > LAGS_MAX ? REPORT_ALL_LAG : 0;
    qsort(r->lags, r->lag_count, sizeof r->lags[0], compare_keys);
    return r;
}

static void expire_reports(struct js_cluster *c)
{
    const struct js_peers *all = js_cluster_peers(c);
    for (const struct js_peer *p = all->list; p < all->list + all->count; p++) {
        if (p->report != NULL && c->api_loop->now > p->report->until)
            js_peers_set_report(c->peers, p->id, NULL);
    }
}

static void on_reviewed(void *)
{
}

void js_fitness_review(struct js_cluster *c)
{
    net_gather(c->options.loops, c->options.review, on_reviewed, c->options.meta_ctx);
}

void js_fitness_watch_for_api_loop_hang(void *wire)
{
    struct js_wire *w = wire;
    struct js_cluster *c = w->cluster;
    struct net_loop *l = w->delivery->loop;
    const bool hangs = is_api_loop_stuck_on_disk(c);
    if (hangs && !w->saw_api_hang)
        log_limited(
            c->options.log, LOG_WRN,
            "JetStream's API waits for the disk. This server gives up what it leads where another one "
            "can serve");
    if (hangs || w->saw_api_hang) /* Check fitness once more after the hang, so groups campaign again. */
        c->options.review(l, c->options.meta_ctx);
    w->saw_api_hang = hangs;
    net_arm(l, &w->watch, l->now + API_HANGS_AFTER / 3, js_fitness_watch_for_api_loop_hang, w);
}

void js_fitness_check(struct js_cluster *c)
{
    struct js_fitness *f = &c->fitness;
    if (c->options.review == NULL)
        return;
    expire_reports(c);
    const struct js_disk_state disk = c->options.disk_state(c->options.meta_ctx);
    check_disk(c, disk);
    bool troubled = c->api_loop->now < f->trouble_until || js_clocks_differ(c),
         starts = !js_has_compared_streams(c);
    struct js_report *r = list_lags(c);
    r->flags |= (troubled ? REPORT_TROUBLE : 0) | (starts ? REPORT_ALL_LAG : 0) |
                (disk.is_at_limit ? REPORT_AT_LIMIT : 0) |
                (memory_admits(c->options.env->memory, MEMORY_FOR_OBJECT, 0, 0) ? 0 : REPORT_NO_MEMORY) |
                (c->api_loop->now < f->failed_until ? REPORT_FAILED : 0);
    js_balance_write(c, r);
    bool empty = is_empty(r);
    if (empty && !f->has_reported) {
        free(r);
        return;
    }
    publish(c, r);
    store_report(c, c->self, r);
    /* One more review follows the last report, and ends the delays of elections. */
    js_fitness_review(c);
    f->has_reported = !empty;
}
