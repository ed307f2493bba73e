/* writer_private.h: what the functions of writer.h and topic.h share. Not installed. */
#ifndef CODEC_WRITER_PRIVATE_H
#define CODEC_WRITER_PRIVATE_H

#include <midge/writer.h>

/* Ends a message that began when out->len was `start`. Removes it from the output if it is refused or did not
 * fit. */
static inline enum codec_refusal writer_finish(struct codec_out *out, size_t start, enum codec_refusal why)
{
    if (why == CODEC_ACCEPTED && !codec_out_ok(out))
        why = CODEC_REFUSED_NO_ROOM;
    if (why != CODEC_ACCEPTED)
        out->len = start;
    return why;
}

#endif
