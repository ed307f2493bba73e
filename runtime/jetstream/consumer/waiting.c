/* The queue of waiting pull requests, which is served from the front (semantics 13.7). */
#include "jetstream/consumer/consumer_private.h"

/* How long a pull with no_wait waits at max_ack_pending, after a message and without one. */
#define ACK_GRACE       (100 * MS)
#define FIRST_ACK_GRACE (2 * NS_PER_SECOND)

#define ABSENCE_MAX  (30 * NS_PER_SECOND)
#define ABSENCE_POLL (100 * MS) /* the shortest interval; it grows to a quarter of the absence */

static void unlink_request(struct waiting *w, struct request *r)
{
    *(r->prev != NULL ? &r->prev->next : &w->first) = r->next;
    *(r->next != NULL ? &r->next->prev : &w->last) = r->prev;
}

static void link_after(struct waiting *w, struct request *r, struct request *before)
{
    r->prev = before;
    r->next = before != NULL ? before->next : w->first;
    *(r->prev != NULL ? &r->prev->next : &w->first) = r;
    *(r->next != NULL ? &r->next->prev : &w->last) = r;
}

/* Links the request at the end of the queue or, under the prioritized policy, after the last request whose
 * priority number is not higher. */
static void link_request(struct consumer *c, struct request *r)
{
    struct request *before = c->waiting.last;
    while (c->config.priority_policy == PRIORITY_PRIORITIZED && before != NULL &&
           before->priority > r->priority)
        before = before->prev;
    link_after(&c->waiting, r, before);
}

/* Returns the request's next deadline: its expiry, the end of its wait for acks, or its heartbeat. */
static int64_t next_deadline(const struct request *r)
{
    int64_t at = r->expires > 0 ? r->expires : CONSUMER_IDLE;
    if (r->acks_until > 0)
        at = least(at, r->acks_until);
    return r->heartbeat > 0 ? least(at, r->heartbeat_at) : at;
}

static int64_t capacity(const struct consumer *c)
{
    return c->config.max_waiting > 0 ? c->config.max_waiting : NO_LIMIT;
}

bool waiting_add(struct consumer *c, struct request *r)
{
    if (c->waiting.count >= capacity(c))
        return false;
    link_request(c, r);
    c->waiting.count++;
    c->waiting.no_wait += r->no_wait;
    int64_t at = next_deadline(r);
    if (at < c->timers[TIMER_REQUESTS])
        set_timer(c, TIMER_REQUESTS, at);
    if (c->sink->waits != NULL)
        c->sink->waits(c->ctx, r->reply, true);
    return true;
}

void waiting_requeue(struct consumer *c, struct request *r)
{
    unlink_request(&c->waiting, r);
    link_request(c, r);
}

static void leave_queue(struct consumer *c, struct request *r)
{
    unlink_request(&c->waiting, r);
    c->waiting.count--;
    c->waiting.no_wait -= r->no_wait;
    if (c->sink->waits != NULL)
        c->sink->waits(c->ctx, r->reply, false);
}

void waiting_end(struct consumer *c, struct request *r)
{
    leave_queue(c, r);
    free(r);
}

/* ---- requests whose client is away ---- */

/* Returns true if the request is worth keeping in case its subscriber returns. The server's own readers,
 * whose reply subjects start with "$", count their pulls and send new ones. A reply subject that an import
 * has made ("_R_.") never gets its subscriber back. */
static bool may_return(const struct request *r)
{
    return r->expires > 0 && !r->no_wait && r->reply.ptr[0] != '$' &&
           !slice_starts(r->reply, SLICE_LIT("_R_."));
}

static int64_t next_absence_check(const struct request *r, int64_t now)
{
    int64_t quarter = (now - r->absent_since) / 4;
    return now + (quarter > ABSENCE_POLL ? quarter : ABSENCE_POLL);
}

void waiting_set_aside(struct consumer *c, struct request *r, int64_t now)
{
    if (!may_return(r) || c->waiting.absent_count >= capacity(c)) {
        waiting_end(c, r);
        return;
    }
    leave_queue(c, r);
    r->absent_since = now;
    r->blocked = false;
    r->next = c->waiting.absent;
    c->waiting.absent = r;
    c->waiting.absent_count++;
    set_timer(c, TIMER_REQUESTS, least(c->timers[TIMER_REQUESTS], next_absence_check(r, now)));
}

static struct request *take_absent(struct waiting *w, struct request **at)
{
    struct request *r = *at;
    *at = r->next;
    w->absent_count--;
    return r;
}

static void readmit(struct consumer *c, struct request *r)
{
    if (waiting_add(c, r))
        make_ready(c);
    else
        free(r);
}

void waiting_recall(struct consumer *c)
{
    while (c->waiting.absent != NULL)
        readmit(c, take_absent(&c->waiting, &c->waiting.absent));
}

/* Frees the set-aside requests that have expired, and queues those whose subscriber is back. Returns the time
 * of the next check. */
static int64_t check_absent(struct consumer *c, int64_t now)
{
    int64_t look = CONSUMER_IDLE;
    for (struct request **at = &c->waiting.absent, *r; (r = *at) != NULL;) {
        if (now - r->absent_since >= ABSENCE_MAX || r->expires <= now) {
            free(take_absent(&c->waiting, at));
        } else if (c->sink->interest(c->ctx, r->reply)) {
            readmit(c, take_absent(&c->waiting, at));
        } else {
            look = least(look, next_absence_check(r, now));
            at = &r->next;
        }
    }
    return look;
}

/* ---- the end of a request ---- */

void waiting_refuse(struct consumer *c, struct request *r, const char *status)
{
    /* A withheld message adds only a header to the status that ends the pull anyway. An error status of its
     * own would also end the pulls of less restricted clients that share the consumer. */
    const bool tells = r->denied.len > 0 && c->workers.deny_entry != NULL &&
                       is_withheld_by_deny_list(c, c->workers.withheld);
    answer(c, r->reply,
           "NATS/1.0 %s\r\nNats-Pending-Messages: %lld\r\nNats-Pending-Bytes: %lld\r\n%s%.200s%s\r\n", status,
           r->no_batch ? 0LL : (long long)r->left, (long long)r->bytes_left,
           tells ? "Midge-Withheld-By: " : "", tells ? c->workers.deny_entry : "", tells ? "\r\n" : "");
    waiting_end(c, r);
}

void waiting_free(struct consumer *c)
{
    for (struct request *r = c->waiting.first, *next; r != NULL; r = next) {
        next = r->next;
        waiting_end(c, r);
    }
    while (c->waiting.absent != NULL)
        free(take_absent(&c->waiting, &c->waiting.absent));
}

/* Ends a request that has expired or, with no_wait, is finished, and sets aside a request without a
 * subscriber. Returns true if the request has left the queue. */
static bool dequeue_if_finished(struct consumer *c, struct request *r, bool at_end, int64_t now)
{
    if (r->expires > 0 && r->expires <= now) {
        if (r->expires > c->last_use)
            used(c, r->expires);
        waiting_refuse(c, r, "408 Request Timeout");
    } else if (r->acks_until > 0 && r->acks_until <= now) {
        used(c, now);
        waiting_refuse(c, r, "408 Request Timeout");
    } else if (at_end && r->no_wait && (r->expires == 0 || r->delivered > 0)) {
        used(c, now);
        answer(c, r->reply, "NATS/1.0 404 No Messages\r\n\r\n");
        waiting_end(c, r);
    } else if (!c->sink->interest(c->ctx, r->reply)) {
        waiting_set_aside(c, r, now);
    } else {
        return false;
    }
    return true;
}

uint64_t waiting_sweep(struct consumer *c, bool at_end, int64_t now)
{
    uint64_t wanted = 0;
    int64_t look = check_absent(c, now);
    for (struct request *r = c->waiting.first, *next; r != NULL; r = next) {
        next = r->next;
        if (dequeue_if_finished(c, r, at_end, now))
            continue;
        if (r->heartbeat > 0 && r->heartbeat_at <= now) {
            send_heartbeat(c, r->reply);
            r->heartbeat_at = now + r->heartbeat;
        }
        wanted += (uint64_t)r->left;
        look = least(look, next_deadline(r));
    }
    if (c->waiting.absent != NULL) /* The loop above may have set this request aside. */
        look = least(look, next_absence_check(c->waiting.absent, now));
    set_timer(c, TIMER_REQUESTS, look);
    return wanted;
}

/* These requests do not get status 404, which would tell the client that a consumer with a backlog is empty.
 * A client without an expiry may be acknowledging as it reads, so it waits briefly. A client with an expiry
 * collects a batch, so its request ends at once. A request without any message waits longer for the acks of
 * other clients, because some clients take an empty 408 for their own timeout. */
void waiting_await_acks(struct consumer *c, int64_t now)
{
    for (struct request *r = c->waiting.first; r != NULL; r = r->next) {
        if (r->no_wait && r->acks_until == 0 && (r->expires == 0 || r->delivered > 0))
            r->acks_until = r->expires > 0 ? now : now + (r->delivered > 0 ? ACK_GRACE : FIRST_ACK_GRACE);
    }
    (void)waiting_sweep(c, false, now);
}
