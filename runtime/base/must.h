/* must.h: allocations that end the process instead of failing.
 *
 * Use them for every block that is small or has a bound: a struct, a name, a subject, a task, a line, the
 * headers and metadata that the server writes, or an index with a few words for each such block. For text
 * buffers, use MUST_OUT (array.h). A server that lacks even these blocks cannot keep its state consistent,
 * and a restart recovers all that it has acknowledged. A block that input or configuration can make large,
 * such as a payload, a file or a cache, uses malloc, and its caller refuses the request.
 *
 * Any thread may call them. No function returns NULL, and the caller frees each result with free(). On
 * failure the process writes one line to its logs and to standard error, and aborts.
 *
 * Tests: test_must */
#ifndef BASE_MUST_H
#define BASE_MUST_H

#include <stddef.h>

#define MUST_RETURN [[nodiscard, gnu::returns_nonnull]]

MUST_RETURN void *must_malloc(size_t size);
MUST_RETURN void *must_calloc(size_t count, size_t size);
MUST_RETURN void *must_realloc(void *block, size_t size);
/* `size` must be a multiple of `alignment`. */
MUST_RETURN void *must_aligned_alloc(size_t alignment, size_t size);
MUST_RETURN char *must_strdup(const char *text);
/* Copies `len` bytes, and adds a NUL. `bytes` may be NULL if `len` is 0. */
MUST_RETURN char *must_copy_as_string(const void *bytes, size_t len);
MUST_RETURN [[gnu::format(printf, 1, 2)]] char *must_asprintf(const char *format, ...);

/* Ends the process, because `size` bytes could not be allocated. A size of 0 stands for an unknown one. */
[[noreturn]] void must_fail(size_t size);

bool must_is_failing(void);
/* Sets the function that logs the message of must_fail, which calls it at most once. The function must not
 * allocate, and returns true if it has written the message to standard error. */
void must_set_failure_logger(bool (*report)(const char *line));

#endif
