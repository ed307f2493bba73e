#include "base/must.h"
#include "base/must_reserve.h"

#include <poll.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { STDERR_WAIT_MS = 1000, OTHER_THREAD_WAIT_MS = 10000 };

static atomic_bool failing;
static bool (*_Atomic reporter)(const char *line);
static void (*_Atomic reserve)(bool on);

bool must_is_failing(void)
{
    return atomic_load(&failing);
}

void must_set_failure_logger(bool (*report)(const char *line))
{
    atomic_store(&reporter, report);
}

/* The wait is limited, so that a full pipe on standard error cannot keep the process from aborting. */
static void write_to_stderr(const char *line)
{
    char text[128];
    int len = snprintf(text, sizeof text, "midge: %s\n", line);
    struct pollfd fd = {.fd = STDERR_FILENO, .events = POLLOUT};
    if (poll(&fd, 1, STDERR_WAIT_MS) == 1) {
        [[maybe_unused]] ssize_t written = write(STDERR_FILENO, text, (size_t)len);
    }
}

void must_fail(size_t size)
{
    if (atomic_exchange(&failing, true)) {
        /* Another thread has failed first. That thread writes the line and ends the process. */
        (void)poll(NULL, 0, OTHER_THREAD_WAIT_MS);
        abort();
    }
    char line[96] = "Out of memory: an allocation has failed, so the process ends";
    if (size > 0)
        snprintf(line, sizeof line, "Out of memory: cannot allocate %zu bytes, so the process ends", size);
    bool (*report)(const char *) = atomic_load(&reporter);
    if (report == NULL || !report(line))
        write_to_stderr(line);
    abort();
}

void must_set_memory_reserve_hook(void (*use)(bool on))
{
    atomic_store(&reserve, use);
}

[[gnu::cold]] static void enable_memory_reserve(size_t size)
{
    void (*use)(bool) = atomic_load(&reserve);
    if (use == NULL)
        must_fail(size);
    use(true);
}

/* `block` is an allocation retried with the memory reserve. Aborts if it is NULL, else closes the reserve. */
[[gnu::cold]] static void *finish_retried_allocation(void *block, size_t size)
{
    if (block == NULL)
        must_fail(size);
    atomic_load (&reserve)(false);
    return block;
}

/* Makes the calling function return `allocation`. If that fails, it is retried with the memory reserve. */
#define RETURN_BLOCK(allocation, size)                          \
    do {                                                        \
        void *first = (allocation);                             \
        if (first != NULL)                                      \
            return first;                                       \
        enable_memory_reserve(size);                            \
        return finish_retried_allocation((allocation), (size)); \
    } while (0)

void *must_malloc(size_t size)
{
    RETURN_BLOCK(malloc(size > 0 ? size : 1), size);
}

void *must_calloc(size_t count, size_t size)
{
    size_t bytes;
    if (ckd_mul(&bytes, count, size))
        must_fail(0);
    RETURN_BLOCK(calloc(1, bytes > 0 ? bytes : 1), bytes);
}

void *must_realloc(void *block, size_t size)
{
    RETURN_BLOCK(realloc(block, size > 0 ? size : 1), size);
}

void *must_aligned_alloc(size_t alignment, size_t size)
{
    RETURN_BLOCK(aligned_alloc(alignment, size), size);
}

char *must_copy_as_string(const void *bytes, size_t len)
{
    char *text = must_malloc(len + 1);
    if (len > 0)
        memcpy(text, bytes, len);
    text[len] = '\0';
    return text;
}

char *must_strdup(const char *text)
{
    return must_copy_as_string(text, strlen(text));
}

char *must_asprintf(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    int len = vsnprintf(NULL, 0, format, args);
    va_end(args);
    if (len < 0)
        must_fail(0);
    char *text = must_malloc((size_t)len + 1);
    va_start(args, format);
    vsnprintf(text, (size_t)len + 1, format, args);
    va_end(args);
    return text;
}
