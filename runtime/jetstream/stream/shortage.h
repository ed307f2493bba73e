/* shortage.h: recognizes a failure for lack of file descriptors, which ends when connections close. */
#ifndef JETSTREAM_STREAM_SHORTAGE_H
#define JETSTREAM_STREAM_SHORTAGE_H

#include "jetstream/stream/stream.h"

#include <errno.h>

static inline bool js_failure_is_fd_shortage(const struct js_failure *f)
{
    return strstr(f->text, store_rc_text(STORE_ERRNO + EMFILE)) != NULL ||
           strstr(f->text, store_rc_text(STORE_ERRNO + ENFILE)) != NULL;
}

#endif
