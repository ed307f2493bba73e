#include "jetstream/stream/replacement.h"

#include "jetstream/stream/stream_private.h"
#include "store/tail.h"

/* When a schedule fires for the last time, the message that it produces replaces the schedule's own message.
 * The headers that the server adds make it at most this many bytes larger. */
#define SCHEDULE_ALLOWANCE 128

/* Returns the sequence of the stored message that the incoming one replaces, or 0. It is 0 if a message in
 * flight or earlier in the batch has that subject, and so may have replaced the stored one already. */
static uint64_t replaced_sequence(const struct incoming *d)
{
    const struct stream_config *c = &d->s->config;
    struct store_subject_state on = {0};
    slice schedule = d->entry->copy == COPY_SCHEDULE ? schedule_ended_by(d) : SLICE_EMPTY;
    slice subject = schedule.len > 0 ? schedule : d->subject;
    int64_t kept = schedule.len > 0 ? 1 : c->max_msgs_per_subject;
    if (kept <= 0 || copy_limits_of(d->entry->copy).never_evicts || d->s->inflight.rollups > 0 ||
        inflight_find(&d->s->inflight, subject) != NULL ||
        (d->batch != NULL && inflight_find(d->batch, subject) != NULL))
        return 0;
    return store_subject_state(d->s->store, subject, &on) == STORE_OK && on.msgs >= (uint64_t)kept ? on.first
                                                                                                   : 0;
}

bool replacement_keeps_message_count(const struct incoming *d)
{
    return copy_limits_of(d->entry->copy).replaces || replaced_sequence(d) != 0;
}

bool replacement_adds_no_bytes(const struct incoming *d)
{
    struct store_msg old;
    if (d->entry == NULL) /* There is no single message: the caller checks a whole batch's size. */
        return false;
    if (copy_limits_of(d->entry->copy).replaces)
        return true;
    uint64_t seq = replaced_sequence(d);
    if (seq == 0 || store_load_now(store_local(d->s->store), seq, &old) != STORE_OK)
        return false;
    const enum store_kind kind = d->s->config.storage;
    uint64_t allowance = d->entry->copy == COPY_SCHEDULE ? SCHEDULE_ALLOWANCE + old.subject.len : 0;
    return message_size(kind, d->subject, d->hdr, d->data) <=
           message_size(kind, old.subject, old.hdr, old.data) + allowance;
}

/* Returns true if the message ends a schedule, which is removed before limits are enforced. Under a Go leader
 * it returns false, because that leader enforces the limits first, and all replicas must agree. */
bool must_end_schedule_before_limits(const struct incoming *d)
{
    return d->hdr.len > 0 && d->entry->batch.len == 0 && schedule_ended_by(d).len > 0 &&
           (!is_replicated(d->s) || d->entry->decision.made);
}
