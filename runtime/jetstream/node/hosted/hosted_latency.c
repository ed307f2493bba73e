/* Times the confirmation of one publish for each scan of problems (hosted_problems.h). */
#include "jetstream/node/hosted/hosted.h"
#include "jetstream/node/hosted/hosted_problems.h"
#include "jetstream/stream/service.h"

#define LATE (PROBLEM_LATE_SECONDS * NS_PER_SECOND)

void hosted_latency_begin(struct hosted_stream *h)
{
    const struct stream_service service = stream_service(h->engine);
    if (h->latency.began != 0 || !hosted_stream_leads(h) || service.goal <= service.progress)
        return;
    h->latency.began = h->shard->loop->now;
    h->latency.goal = service.goal;
}

void hosted_latency_check(struct hosted_stream *h)
{
    struct hosted_latency *l = &h->latency;
    const struct stream_service service = stream_service(h->engine);
    int64_t waited = h->shard->loop->now - l->began;
    bool is_confirmed = service.progress >= l->goal;
    if (!is_confirmed && service.goal >= l->goal && hosted_stream_leads(h))
        return;
    l->began = 0;
    if (is_confirmed && waited >= LATE) {
        l->late++;
        l->waited = waited;
    }
}
