/* appender.h: appends to a file and has it on disk, in one step that passes the system's cache by.
 *
 * Bytes are gathered, then written as whole pages (DISK_DIRECT): the last page of the time before once more,
 * and zeros behind the end. For the journal, which nobody reads while it is written. One thread at a time. */
#ifndef STORE_APPENDER_H
#define STORE_APPENDER_H

#include "base/disk.h"

/* All zero: at the beginning of a file. */
struct appender {
    uint64_t size;   /* of what is on disk */
    size_t gathered; /* bytes behind that */
    bool failed;     /* some of them found no memory */
    uint8_t *pages;  /* from the page in which `size` lies */
    size_t cap;
};

/* n more bytes, for the caller to fill. NULL without memory: then appender_flush fails. */
uint8_t *appender_room(struct appender *, size_t n);
/* Write and sync what was gathered: 0 or -errno. Either way it is gone from here; after a failure it may or
 * may not be in the file, and `size` is as it was. */
int appender_flush(struct appender *, struct disk_file *);
/* For another file. */
void appender_free(struct appender *);

#endif
