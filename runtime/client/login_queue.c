#include "client/login_queue.h"

#include "base/duration.h"
#include "client/guesses.h"

#define RETRY_NS    (NS_PER_SECOND / 100) /* The delay until a retry after the job pool was full. */
#define IN_ORDER_NS NS_PER_SECOND
#define VERIFIED_NS (60 * NS_PER_SECOND)
#define RUNNING_MAX 4 /* as many as the job pool has threads */

static void unlink_entry(struct login_queue *q, struct login_lane *lane, struct login_entry *e)
{
    *(e == lane->oldest ? &lane->oldest : &e->older->newer) = e->newer;
    *(e == lane->newest ? &lane->newest : &e->newer->older) = e->older;
    q->waiting--;
}

static struct login_verified *verified_cache_slot(struct login_queue *q, const struct login_entry *e)
{
    return &q->verified[e->digest[0] % LOGIN_VERIFIED];
}

static bool was_verified(struct login_queue *q, const struct login_entry *e)
{
    const struct login_verified *v = verified_cache_slot(q, e);
    return e->is_password && v->until > q->loop->now && memcmp(v->digest, e->digest, AUTH_DIGEST) == 0;
}

static void work(void *ctx)
{
    struct login_entry *e = ctx;
    if (e->runs)
        auth_work(e->auth);
}

static void start_jobs(void *ctx);

static void job_done(void *ctx)
{
    struct login_entry *e = ctx;
    struct login_queue *q = e->queue;
    net_enter(q->loop);
    q->running--;
    if (e->runs && e->is_password && auth_work_passed(e->auth)) {
        struct login_verified *v = verified_cache_slot(q, e);
        memcpy(v->digest, e->digest, AUTH_DIGEST);
        v->is_second = e->auth->is_second;
        v->until = q->loop->now + VERIFIED_NS;
    }
    start_jobs(q);
    e->done(e->ctx);
}

static struct login_entry *next_entry_to_check(const struct login_lane *lane, int64_t now)
{
    int64_t waited = now - lane->oldest->since;
    return lane->oldest->recheck || waited < IN_ORDER_NS || waited >= LOGIN_WAIT_MAX_NS ? lane->oldest
                                                                                        : lane->newest;
}

/* An entry that needs no check passes through a job too, so `done` is never called inside another call. */
static bool start_job(struct login_queue *q, struct login_entry *e)
{
    const struct env_job job = {.work = work, .done = job_done, .ctx = e};
    bool verified = was_verified(q, e);
    e->timed_out = !verified && !e->recheck && q->loop->now - e->since >= LOGIN_WAIT_MAX_NS;
    e->runs = !verified && !e->timed_out && !e->abandoned;
    if (verified)
        auth_mark_already_verified(e->auth, verified_cache_slot(q, e)->is_second);
    return env_job(q->loop->el, &job) == 0;
}

static void start_jobs(void *ctx)
{
    struct login_queue *q = ctx;
    while (q->waiting > 0 && q->running < RUNNING_MAX && !q->loop->stopping) {
        while (q->lanes[q->turn].oldest == NULL)
            q->turn = (q->turn + 1) % (LOGIN_LANES + 1);
        struct login_lane *lane = &q->lanes[q->turn];
        struct login_entry *e = next_entry_to_check(lane, q->loop->now);
        if (!start_job(q, e)) {

            net_arm(q->loop, &q->retry, q->loop->now + RETRY_NS, start_jobs, q);
            return;
        }
        unlink_entry(q, lane, e);
        q->running++;
        q->turn = (q->turn + 1) % (LOGIN_LANES + 1);
    }
}

void login_queue_add(struct login_queue *q, struct net_loop *loop, struct login_entry *e)
{
    struct login_lane *lane = &q->lanes[e->recheck ? LOGIN_LANES : auth_tenant(e->auth) % LOGIN_LANES];
    q->loop = loop;
    e->queue = q;
    e->since = loop->now;
    e->is_password = auth_password_digest(e->auth, e->digest);
    e->older = lane->newest;
    e->newer = NULL;
    *(lane->newest != NULL ? &lane->newest->newer : &lane->oldest) = e;
    lane->newest = e;
    q->waiting++;
    start_jobs(q);
}

static void end_first_delay(struct login_queue *q)
{
    struct login_entry *e = q->delayed.oldest;
    q->delayed.oldest = e->newer;
    e->done(e->ctx);
}

static void end_delays(void *ctx)
{
    struct login_queue *q = ctx;
    net_enter(q->loop);
    while (q->delayed.oldest != NULL) {
        int64_t due = q->delayed.oldest->since + GUESS_DELAY_NS;
        if (due > q->loop->now) {
            net_arm(q->loop, &q->delay, due, end_delays, q);
            return;
        }
        end_first_delay(q);
    }
}

void login_queue_delay(struct login_queue *q, struct net_loop *loop, struct login_entry *e)
{
    q->loop = loop;
    if (q->delayed.oldest == NULL)
        net_arm(loop, &q->delay, loop->now + GUESS_DELAY_NS, end_delays, q);
    e->since = loop->now;
    e->newer = NULL;
    *(q->delayed.oldest != NULL ? &q->delayed.newest->newer : &q->delayed.oldest) = e;
    q->delayed.newest = e;
}

void login_queue_stop(struct login_queue *q)
{
    if (q->loop == NULL)
        return;
    net_disarm(q->loop, &q->retry);
    net_disarm(q->loop, &q->delay);
    while (q->delayed.oldest != NULL)
        end_first_delay(q);
    for (struct login_lane *lane = q->lanes; lane <= q->lanes + LOGIN_LANES; lane++) {
        while (lane->oldest != NULL) {
            struct login_entry *e = lane->oldest;
            unlink_entry(q, lane, e);
            e->done(e->ctx);
        }
    }
}
