#include "jetstream/node/clock.h"

#include "jetstream/cluster/replication/clock_step.h"
#include "jetstream/node/checks.h"
#include "jetstream/node/hosted/hosted_consumer.h"
#include "jetstream/node/hosted/hosted_source.h"
#include "jetstream/node/hosted/hosted_stream.h"
#include "jetstream/node/node_state.h"
#include "jetstream/node/replica/consumer_replica.h"
#include "jetstream/node/replica/replica.h"
#include "jetstream/node/shard.h"
#include "jetstream/stream/clock_step.h"

#include <stdlib.h>

#define STEP_MIN_NS    INT64_C(50000) /* smaller differences are noise of the measurement */
#define STEP_LOGGED_NS INT64_C(1000000000)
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

static void move_deadlines(struct hosted_stream *h, int64_t step)
{
    for (size_t i = 0; i < h->consumers.count; i++) {
        const struct hosted_consumer *c = h->consumers.items[i].value;
        consumer_clock_stepped(c->engine, step);
    }
    stream_clock_stepped(h->engine, step, js_shard_now(h->shard));
    hosted_source_clock_stepped(h, step);
    if (h->replica != NULL)
        replica_clock_stepped(h, step);
    for (struct consumer_replica *r = h->consumer_replicas; r != NULL; r = consumer_replica_next(r))
        consumer_group_clock_stepped(consumer_replica_engine(r), step);
    h->ids_due += h->ids_due != 0 ? step : 0;
    h->schedules_due += h->schedules_due != 0 ? step : 0;
    hosted_stream_wake(h); /* its turn arms the timer for times of day again */
}

void js_clock_follow(struct js_shard *s)
{
    JS_ASSERT_OWNER(s);
    int64_t error, step = measure(s->loop->env, &error) - atomic_load(&s->clock_offset);
    if (llabs(step) <= STEP_MIN_NS + error)
        return;
    atomic_fetch_add(&s->clock_offset, step);
    if (s == s->node->api_shard && llabs(step) >= STEP_LOGGED_NS)
        log_wrn(s->node->options.log, "The system clock was stepped by %+.3f s", (double)step / 1e9);
    for (struct hosted_stream *h = s->streams; h != NULL; h = h->next) {
        if (hosted_stream_is_open(h))
            move_deadlines(h, step);
    }
}
