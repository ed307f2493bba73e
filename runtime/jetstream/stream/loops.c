#include "jetstream/stream/loops.h"

#include "base/log.h"
#include "jetstream/stream/stream_private.h"

#include <inttypes.h>
#include <midge/headers.h>
#include <stdio.h>

/* How often a message may return to a stream before that counts as a loop. A single return need not be one:
 * streams of other accounts can have the same name, and a path can pass one stream on several subjects. */
#define ROUNDS_MAX       8
#define WARN_INTERVAL_NS INT64_C(60000000000)

#define PATH_HEADER "Midge-Path"
#define MARK_LEN    8
/* A stream drops a message whose Midge-Path header already names the stream this many times. A single return
 * is legitimate when the stream is refilled from its own mirror. */
#define PATH_ROUNDS 2
#define PATH_HOPS   64 /* the most entries in Midge-Path; ends a cycle whose subject keeps changing */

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

/* Writes this stream's entry for the Midge-Path header. The hash covers the domain and the creation time, so
 * that another stream of the same name, or a recreated one, does not mistake the entry for its own. */
static void format_midge_path_header_entry(const struct stream *s, slice subject, char mark[MARK_LEN + 1])
{
    const slice parts[] = {codec_out_slice(&s->domain), codec_out_slice(&s->account), s->config.name,
                           subject};
    uint64_t hash = (uint64_t)s->options.created;
    for (size_t i = 0; i < countof(parts); i++)
        hash = hash_bytes(parts[i], hash);
    snprintf(mark, MARK_LEN + 1, "%08" PRIx32, (uint32_t)hash);
}

bool loop_add_stream_to_path_header(struct stream *s, const struct stream_message *m, struct codec_out *hdr,
                                    int64_t now)
{
    char mark[MARK_LEN + 1], text[(PATH_HOPS + 1) * MARK_LEN];
    slice path = SLICE_EMPTY;
    unsigned rounds = 0;
    format_midge_path_header_entry(s, m->subject, mark);
    if (m->hdr.len > 0)
        codec_headers_get_unchecked(m->hdr, SLICE_LIT(PATH_HEADER), &path);
    for (size_t at = 0; at + MARK_LEN <= path.len; at += MARK_LEN)
        rounds += memcmp(path.ptr + at, mark, MARK_LEN) == 0;
    if (rounds >= PATH_ROUNDS || path.len >= (size_t)PATH_HOPS * MARK_LEN) {
        warn(s, "drops a message that sources or push consumers keep returning to it", now);
        return false;
    }
    memcpy(text, slice_ptr(path), path.len);
    memcpy(text + path.len, mark, MARK_LEN);
    codec_headers_set_unchecked(hdr, m->hdr, SLICE_LIT(PATH_HEADER), slice_make(text, path.len + MARK_LEN));
    /* The header stays unchanged if this stream's entry would make the message exceed max_msg_size. */
    if (codec_out_ok(hdr) && s->config.max_msg_size > 0 &&
        hdr->len + m->data.len > (size_t)s->config.max_msg_size)
        hdr->len = 0;
    return true;
}

bool loop_check_publish_for_cycle(struct stream *s, const struct stream_message *m, struct codec_out *hdr,
                                  int64_t now)
{
    slice path;
    if (is_delivery(m))
        return loop_add_stream_to_path_header(s, m, hdr, now);
    if (m->hdr.len > 0 && codec_headers_get_unchecked(m->hdr, SLICE_LIT(PATH_HEADER), &path))
        codec_headers_strip(hdr, m->hdr, SLICE_LIT(PATH_HEADER));
    return true;
}
