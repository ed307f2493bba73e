#include "jetstream/stream/clock_step.h"

#include "jetstream/stream/stream_private.h"

void stream_clock_stepped(struct stream *s, int64_t step, int64_t now)
{
    /* A follower's ids have the times of its leader, whose clock may have been right all along. */
    if (s->leads)
        msg_ids_shift(&s->ids, step, now);
    s->forget_at = STORE_TIME_NONE;
    atomic_batches_clock_stepped(s, step);
    fast_batches_clock_stepped(s, step);
    time_shift(&s->maintain_at, step);
    s->warn_again = now;
    /* These are times of day, but each may include a pause. */
    s->expire_at = sooner(s->expire_at, now);
    s->schedule_at = sooner(s->schedule_at, now);
}
