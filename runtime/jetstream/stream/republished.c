/* Recognizes a republished message, and removes the headers that were addressed to its first stream. */
#include "jetstream/stream/republished.h"

#include "base/log.h"
#include "jetstream/stream/stream_private.h"

#include <midge/headers.h>

/* Takes the text up to the next `end`, including that byte, or else all of it. */
static slice take_through(slice *rest, char end)
{
    const uint8_t *at = rest->len == 0 ? NULL : memchr(rest->ptr, end, rest->len);
    slice part = at == NULL ? *rest : slice_first(*rest, (size_t)(at - rest->ptr) + 1);
    *rest = slice_from(*rest, part.len);
    return part;
}

/* Returns the offset of the headers that the last republish appended, or 0 if there are none. */
static size_t find_appended(slice hdr)
{
    static const char *const names[] = {
        "Nats-Stream:", "Nats-Subject:", "Nats-Sequence:", "Nats-Time-Stamp:", "Nats-Last-Sequence:"};
    const size_t count = countof(names);
    const size_t least = count * strlen(names[0]); /* The first name is the shortest. */
    size_t found = 0;
    for (slice rest = hdr; rest.len >= least; take_through(&rest, '\n')) {
        size_t matched = 0;
        for (slice lines = rest; matched < count && slice_starts(lines, slice_str(names[matched])); matched++)
            take_through(&lines, '\n');
        if (matched == count)
            found = hdr.len - rest.len;
    }
    return found;
}

static bool was_republished_there_before(slice hdr, size_t appended)
{
    slice before = slice_first(hdr, appended), rest = slice_from(hdr, appended);
    slice stream = take_through(&rest, '\n');
    while (before.len > 0) {
        if (slice_eq(take_through(&before, '\n'), stream))
            return true;
    }
    return false;
}

/* Returns true if `text` equals `word`, or begins with `word` followed by a space or a colon. */
static bool starts_with_word(slice text, slice word)
{
    return slice_starts(text, word) &&
           (text.len == word.len || text.ptr[word.len] == ' ' || text.ptr[word.len] == ':');
}

/* Nats-Stream-Source: <stream>[:<hash>] <seq> <filter> <destination> <subject>[ <identity>] */
static bool returns_to_origin(const struct stream_config *c, const struct stream_message *m)
{
    enum { FIELDS_BEFORE_SUBJECT = 4 };
    slice source;
    if (!codec_headers_get_unchecked(m->hdr, header_name(HEADER_STREAM_SOURCE), &source))
        return false;
    if (starts_with_word(source, c->name))
        return true;
    for (int i = 0; i < FIELDS_BEFORE_SUBJECT; i++)
        take_through(&source, ' ');
    return starts_with_word(source, m->subject);
}

bool republished_strip(const struct stream_config *c, const struct stream_message *m, struct codec_out *out)
{
    size_t appended = m->reply.len > 0 ? 0 : find_appended(m->hdr);
    /* A republished message in a loop keeps its headers, because its refusal ends the loop. */
    if (appended == 0 || was_republished_there_before(m->hdr, appended) || returns_to_origin(c, m))
        return false;
    bool stripped = copy_header_lines(out, COPY_REPUBLISH, slice_first(m->hdr, appended), c);
    codec_out_put(out, slice_from(m->hdr, appended));
    return stripped;
}

void republished_note_refusal(const struct incoming *d)
{
    struct stream *s = d->s;
    const struct stream_entry *e = d->entry;
    bool is_delivery = slice_starts(e->message.reply, SLICE_LIT("$JS.ACK."));
    bool is_copy = e->message.reply.len == 0 && find_appended(e->message.hdr) > 0;
    if (!s->leads || e->sourced || e->mirrored || e->trace_only || !(is_copy || is_delivery) ||
        !misses_add(s, MISS_REFUSED_COPY, 1, d->now))
        return;
    stream_log(
        s, 2, "JetStream stream '%.*s > %.*s' has refused a message on '%.*s' that %s (%llu so far): %s",
        LOG_SLICE(s->account), LOG_SLICE(s->config.name), LOG_SLICE(slice_first(e->message.subject, 200)),
        is_copy ? "a stream has republished" : "a push consumer has delivered",
        (unsigned long long)s->misses.counts[MISS_REFUSED_COPY], d->why->text);
}
