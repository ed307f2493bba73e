#include "jetstream/stream/loops.h"

#include "base/log.h"
#include "jetstream/config/js_time.h"
#include "jetstream/stream/stream_private.h"

#include <midge/headers.h>

/* How often a message may return to a stream before that counts as a loop. A single return need not be one:
 * streams of other accounts can have the same name, and a path can pass one stream on several subjects. */
#define ROUNDS_MAX       8
#define WARN_INTERVAL_NS INT64_C(60000000000)

static void warn(struct stream *s, const char *what, int64_t now)
{
    if (now < s->warn_again)
        return;
    s->warn_again = now + WARN_INTERVAL_NS;
    stream_log(s, 2, "JetStream stream '%.*s > %.*s' %s. Copies in a loop count toward its limits",
               LOG_SLICE(s->account), LOG_SLICE(s->config.name), what);
}

static bool is_delivery(const struct stream_message *m)
{
    return slice_starts(m->reply, SLICE_LIT("$JS.ACK."));
}

static unsigned count_rounds(slice hdr, slice stream)
{
    const slice field = SLICE_LIT("Nats-Stream: ");
    unsigned rounds = 0;
    for (const uint8_t *end; hdr.len > 0 && (end = memchr(hdr.ptr, '\n', hdr.len)) != NULL;) {
        slice line = slice_first(hdr, (size_t)(end - hdr.ptr) + 1);
        rounds += line.len == field.len + stream.len + 2 && slice_starts(line, field) &&
                  slice_starts(slice_from(line, field.len), stream);
        hdr = slice_from(hdr, line.len);
    }
    return rounds;
}

bool loop_ends_republish(struct stream *s, const struct stream_message *m, int64_t now)
{
    /* A client that retries a job with the headers that it received is no loop. */
    bool from_client = m->reply.len > 0 && !is_delivery(m);
    if (from_client || count_rounds(m->hdr, s->config.name) < ROUNDS_MAX)
        return false;
    warn(s, "stops republishing a message that keeps returning to it", now);
    return true;
}

void loop_check_delivery(struct stream *s, const struct stream_message *m, int64_t now)
{
    if (!is_delivery(m) || now < s->warn_again)
        return;
    const struct store_limits *l = &s->policy.current.limits;
    struct store_state st;
    store_state(s->store, &st);
    uint64_t bytes = st.bytes + message_size(s->config.storage, m->subject, m->hdr, m->data);
    if ((l->max_msgs > 0 && st.msgs >= (uint64_t)l->max_msgs) ||
        (l->max_bytes > 0 && bytes > (uint64_t)l->max_bytes))
        warn(s, "may be in a loop, because a push consumer delivers to it and it is full", now);
}

/* Nats-Stream-Source begins with the stream's name, and ends with its identity. */
void loop_check_source(struct stream *s, slice hdr, int64_t now)
{
    char identity[8];
    slice source;
    if (now < s->warn_again || !codec_headers_get(hdr, header_name(HEADER_STREAM_SOURCE), &source) ||
        source.len < sizeof identity || !slice_starts(source, s->config.name))
        return;
    js_time_identity(s->options.created, identity);
    if (slice_eq(slice_from(source, source.len - sizeof identity), slice_make(identity, sizeof identity)))
        warn(s, "may be in a loop, because a source returns its own messages to it", now);
}
