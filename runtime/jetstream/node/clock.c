#include "jetstream/node/clock.h"

#include "base/duration.h"
#include "jetstream/node/checks.h"
#include "jetstream/node/hosted/hosted_stream.h"
#include "jetstream/node/node_state.h"
#include "jetstream/node/shard.h"

#include <stdlib.h>

#define STEP_MIN_NS    (50 * NS_PER_US) /* smaller differences are noise of the measurement */
#define STEP_LOGGED_NS NS_PER_SECOND
#define SAMPLES        3

/* Returns the wall clock minus the monotonic clock; the result is off by at most *error. The best of a few
 * samples counts, since the thread may be preempted between two readings. */
static int64_t measure(struct env *env, int64_t *error)
{
    int64_t offset = 0;
    *error = INT64_MAX;
    for (int i = 0; i < SAMPLES; i++) {
        int64_t before = env_mono_ns(env), wall = env_wall_ns(env), gap = env_mono_ns(env) - before;
        if (gap < *error) {
            *error = gap;
            offset = wall - before - gap / 2;
        }
    }
    return offset;
}

void js_clock_start(struct js_shard *s)
{
    int64_t error;
    atomic_store(&s->clock_offset, measure(s->loop->env, &error));
}

void js_clock_follow(struct js_shard *s)
{
    JS_ASSERT_OWNER(s);
    if (s->clock_checked == s->loop->now)
        return;
    s->clock_checked = s->loop->now;
    int64_t error, step = measure(s->loop->env, &error) - atomic_load(&s->clock_offset);
    if (llabs(step) <= STEP_MIN_NS + error)
        return;
    atomic_fetch_add(&s->clock_offset, step);
    if (s == s->node->api_shard && llabs(step) >= STEP_LOGGED_NS)
        log_wrn(s->node->options.log, "The system clock was stepped by %+.3f s", (double)step / 1e9);
    for (struct hosted_stream *h = s->streams; h != NULL; h = h->next)
        hosted_stream_set_wall_offset(h, atomic_load(&s->clock_offset));
}
