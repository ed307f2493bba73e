#include "delivery/withheld.h"

#include <midge/headers.h>
#include <stdio.h>

#define SIZE_HEADER "Midge-Withheld"

struct message *placeholder_make(struct placeholder *room, const struct message *m)
{
    snprintf(room->hdr, sizeof room->hdr, "NATS/1.0\r\n" SIZE_HEADER ": %zu\r\n\r\n", message_size(m));
    room->message = (struct message){.subject = m->subject,
                                     .reply = m->reply,
                                     .mapped_reply = m->mapped_reply,
                                     .hdr = slice_str(room->hdr)};
    message_sizes(&room->message, &room->sizes);
    return &room->message;
}

bool placeholder_read(const struct message *m, uint32_t *size)
{
    slice digits;
    /* A stored message may have the header too, but its delivery shows a subject. */
    if (m->shown.len > 0 || !codec_headers_get_unchecked(m->hdr, SLICE_LIT(SIZE_HEADER), &digits))
        return false;
    *size = 0;
    for (size_t i = 0; i < digits.len; i++)
        *size = *size * 10 + (digits.ptr[i] & 0xfu);
    return true;
}
