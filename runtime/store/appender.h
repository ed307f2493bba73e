/* appender.h: appends to a file durably, in one synchronous write that bypasses the page cache.
 *
 * Bytes are gathered, then written as whole pages (DISK_DIRECT): the partial last page of the previous flush
 * is written again, and zeros pad the end. It serves the journal, which is never read while it is written.
 * One thread at a time.
 *
 * A large buffer uses huge pages, which make direct writes faster. While memory is scarce, the buffer comes
 * from the heap instead, and each flush frees it.
 *
 * Tests: test_appender */
#ifndef STORE_APPENDER_H
#define STORE_APPENDER_H

#include "base/disk.h"

struct memory_budget;

/* Zeroed memory is an appender at the beginning of a file. */
struct appender {
    uint64_t size;   /* The bytes that are durable in the file. */
    size_t gathered; /* The buffered bytes that follow `size`. */
    bool failed;     /* An allocation has failed since the last flush. */
    uint8_t *pages;  /* The buffer, which begins with the page that contains offset `size`. */
    size_t cap;
    bool is_huge; /* The buffer uses huge pages. */
    /* The memory budget that is charged for the buffer, or NULL. Set it only while no buffer is allocated. */
    struct memory_budget *memory;
};

/* Returns room for `n` more bytes, which the caller fills. Returns NULL on allocation failure, and
 * appender_flush then fails. */
uint8_t *appender_room(struct appender *, size_t n);
/* Writes and syncs the buffered bytes, and drops them from the buffer in any case. Returns 0 or -errno. After
 * a failure the bytes may or may not be in the file, and `size` is unchanged. */
int appender_flush(struct appender *, struct disk_file *);
/* Replaces a large buffer by a small one, unless it holds unwritten bytes. */
void appender_shrink(struct appender *);
/* Resets the appender for a new file. Frees the buffer if it is larger than `kept_max` bytes. */
void appender_reset_for_new_file(struct appender *, size_t kept_max);
void appender_free(struct appender *);

#endif
