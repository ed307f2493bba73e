/* Selects the waiting pull request that gets the next message (semantics 13.7, 13.8). */
#include "jetstream/consumer/consumer_private.h"

/* ---- the pinned client ---- */

void renew_pin(struct consumer *c, int64_t now)
{
    if (c->config.priority_timeout > 0)
        set_timer(c, TIMER_PIN, now + span(c->config.priority_timeout));
}

static void give_pin(struct consumer *c, struct request *r, int64_t now)
{
    if (r->group.len == 0) /* A request without a group is served, but does not pin its client. */
        return;
    random_text(c, c->pin, PIN_ID);
    c->pinned_at = wall_of(c, now);
    memcpy(r->id, c->pin, PIN_ID);
    r->has_id = true;
    renew_pin(c, now);
    advise_pin(c, r->group, NULL, now);
}

void release_pin(struct consumer *c, const char *reason, int64_t now)
{
    if (reason != NULL && c->config.priority_groups.count > 0)
        advise_pin(c, c->config.priority_groups.items[0], reason, now);
    c->pinned_at = STORE_TIME_NONE;
    set_timer(c, TIMER_PIN, CONSUMER_IDLE);
    make_ready(c);
}

bool consumer_has_pinned_client(const struct consumer *c)
{
    return is_pinned(c);
}

void consumer_unpin(struct consumer *c, int64_t now)
{
    if (is_pinned(c))
        release_pin(c, "admin", now);
}

/* ---- one request ---- */

enum turn { TURN_YES, TURN_PASS, TURN_NEVER };

static enum turn pin_eligibility(const struct consumer *c, const struct request *r)
{
    if (!r->has_id)
        return is_pinned(c) ? TURN_PASS : TURN_YES;
    return is_pinned(c) && memcmp(r->id, c->pin, PIN_ID) == 0 ? TURN_YES : TURN_NEVER;
}

/* Returns true if the request has no overflow threshold, or if either threshold is reached. `pending`
 * includes the message that is about to be delivered. */
static bool overflows(const struct consumer *c, const struct request *r, uint64_t pending)
{
    if (r->min_pending <= 0 && r->min_ack_pending <= 0)
        return true;
    return (r->min_pending > 0 && (uint64_t)r->min_pending <= pending) ||
           (r->min_ack_pending > 0 && (uint64_t)r->min_ack_pending <= consumer_state_unacked(state_of(c)));
}

static enum turn request_eligibility(const struct consumer *c, const struct request *r, bool first)
{
    if (r->blocked)
        return TURN_PASS;
    if (c->config.priority_policy == PRIORITY_PINNED_CLIENT)
        return pin_eligibility(c, r);
    if (c->config.priority_policy == PRIORITY_OVERFLOW)
        return overflows(c, r, num_pending(c) + !first) ? TURN_YES : TURN_PASS;
    return TURN_YES;
}

/* Moves a skipped request to the end of the queue. Under the prioritized policy the request keeps its
 * place. */
static void pass_over(struct consumer *c, struct request *r)
{
    if (c->config.priority_policy != PRIORITY_PRIORITIZED)
        waiting_requeue(c, r);
}

struct request *choose_request(struct consumer *c, size_t size, bool first, int64_t now)
{
    bool pins = c->config.priority_policy == PRIORITY_PINNED_CLIENT;
    int64_t tries = c->waiting.count;
    for (struct request *r = c->waiting.first, *next; tries > 0 && r != NULL; tries--, r = next) {
        next = r->next;
        enum turn turn = request_eligibility(c, r, first);
        if (r->expires > 0 && r->expires <= now) {
            waiting_refuse(c, r, "408 Request Timeout");
        } else if (turn == TURN_PASS) {
            pass_over(c, r);
        } else if (turn == TURN_NEVER) {
            waiting_refuse(c, r, "423 Nats-Wrong-Pin-Id");
        } else if (r->bytes_left > 0 && size > (uint64_t)r->bytes_left) {
            waiting_refuse(c, r, "409 Message Size Exceeds MaxBytes");
        } else if (pins && !is_pinned(c) && !c->sink->interest(c->ctx, r->reply)) {
            waiting_set_aside(c, r, now);
        } else {
            if (pins && !is_pinned(c))
                give_pin(c, r, now);
            return r;
        }
    }
    return NULL;
}
