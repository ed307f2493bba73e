#include "jetstream/stream/loss.h"
#include "jetstream/stream/stream_private.h"
#include "jetstream/config/metadata.h"

#include <inttypes.h>
#include <stdio.h>

#define ACCEPT_LOSS_KEY "midge.accept_loss"

/* A missing or malformed value gives an empty range. */
static struct store_range accepted_range(struct stream *s)
{
    slice text = js_metadata_get(&stream_config(s)->metadata, ACCEPT_LOSS_KEY);
    struct store_range r = {0, 0};
    uint64_t *number = &r.first;
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.ptr[i];
        if (c == '-' && i > 0 && number == &r.first)
            number = &r.last;
        else if (c >= '0' && c <= '9' && *number < UINT64_MAX / 10)
            *number = *number * 10 + (uint64_t)(c - '0');
        else
            return (struct store_range){0, 0};
    }
    return r;
}

bool stream_accepts_loss(struct stream *s)
{
    const struct store_range lost = store_loss_of(stream_store(s)).span;
    if (lost.first == 0)
        return false;
    const struct store_range accepted = accepted_range(s);
    return accepted.first <= lost.first && lost.last <= accepted.last;
}

void stream_forget_accepted_loss(struct stream *s)
{
    const struct store_range lost = store_loss_of(stream_store(s)).span;
    if (stream_accepts_loss(s) && store_forget_loss(stream_store(s)))
        stream_log(s, 2, "Stream '%.*s' gives up its lost messages between %" PRIu64 " and %" PRIu64,
                   (int)s->config.name.len, (const char *)s->config.name.ptr, lost.first, lost.last);
}

const char *stream_loss_command(struct stream *s, char text[STREAM_LOSS_COMMAND_MAX])
{
    const struct store_range lost = store_loss_of(stream_store(s)).span;
    slice name = stream_config(s)->name;
    snprintf(text, STREAM_LOSS_COMMAND_MAX,
             "midge stream edit %.*s --metadata " ACCEPT_LOSS_KEY "=%" PRIu64 "-%" PRIu64, (int)name.len,
             (const char *)name.ptr, lost.first, lost.last);
    return text;
}
