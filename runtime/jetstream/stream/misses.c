#include "jetstream/stream/misses.h"

#include "jetstream/stream/stream_private.h"

#define LOG_INTERVAL_NS INT64_C(60000000000)

bool misses_add(struct stream *s, enum miss kind, uint64_t count, int64_t now)
{
    s->misses.counts[kind] += count;
    if (now < s->misses.log_at[kind])
        return false;
    s->misses.log_at[kind] = now + LOG_INTERVAL_NS;
    return true;
}

void misses_write(const struct stream *s, struct codec_json_writer *w)
{
    static const char *const keys[MISS_KINDS] = {[MISS_REFUSED_COPY] = "midge_refused_copies"};
    for (int kind = 0; kind < MISS_KINDS; kind++) {
        if (s->misses.counts[kind] > 0)
            codec_json_put_uint(w, keys[kind], s->misses.counts[kind]);
    }
}
