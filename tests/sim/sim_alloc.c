#include "sim/sim_alloc.h"

#include "base/must.h"
#include "sim/sim_heap.h"

#include <dlfcn.h>
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <unwind.h>

enum { FRAMES_MAX = 16 };

static struct {
    const struct sim_host *host;
    uint64_t left; /* allocations up to and including the one that fails; 0: none fails */
    bool failed;
    unsigned must_depth; /* > 0 inside a function of base/must.h */
    bool nested;         /* in a static program, the calls inside the C library are wrapped too */
    uint64_t count;
    int64_t live;
    uintptr_t frames[FRAMES_MAX];
    unsigned depth;
} state;

void sim_alloc_fail(const struct sim_host *host, uint64_t n)
{
    state.host = host;
    state.left = n;
    state.failed = false;
}

bool sim_alloc_has_failed(void)
{
    return state.failed;
}

uint64_t sim_alloc_count(void)
{
    return state.count;
}

int64_t sim_alloc_live(void)
{
    return state.live;
}

void sim_alloc_print_failure(void)
{
    Dl_info program = {0};
    dladdr(&state, &program);
    printf("failed allocation at:");
    for (unsigned i = 0; i < state.depth; i++)
        printf(" 0x%" PRIxPTR, state.frames[i] - 1 - (uintptr_t)program.dli_fbase);
    printf("\n");
}

static _Unwind_Reason_Code note_frame(struct _Unwind_Context *frame, void *ctx)
{
    (void)ctx;
    state.frames[state.depth++] = _Unwind_GetIP(frame);
    return state.depth < FRAMES_MAX ? _URC_NO_REASON : _URC_END_OF_STACK;
}

__attribute__((noinline)) static void sim_alloc_note_failure(void)
{
    state.failed = true;
    state.depth = 0;
    _Unwind_Backtrace(note_frame, NULL);
    errno = ENOMEM;
}

/* Counts a request, and returns true if it is the one that fails. */
static bool fails(void)
{
    const struct sim_host *user = sim_heap_user();
    if (user == NULL || state.must_depth > 0)
        return false;
    state.count++;
    if (state.left == 0 || (state.host != NULL && state.host != user) || --state.left > 0)
        return false;
    sim_alloc_note_failure();
    return true;
}

/* Defines the wrapper of a function that returns a block. `old` is the block that it resizes, or NULL. */
#define WRAP(name, parameters, arguments, old)                  \
    void *__real_##name parameters;                             \
    void *__wrap_##name parameters;                             \
    void *__wrap_##name parameters                              \
    {                                                           \
        if (state.nested)                                       \
            return __real_##name arguments;                     \
        state.nested = true;                                    \
        void *block = fails() ? NULL : __real_##name arguments; \
        state.nested = false;                                   \
        state.live += block != NULL && (old) == NULL;           \
        return block;                                           \
    }

WRAP(malloc, (size_t size), (size), NULL)
WRAP(calloc, (size_t count, size_t size), (count, size), NULL)
WRAP(aligned_alloc, (size_t alignment, size_t size), (alignment, size), NULL)
WRAP(realloc, (void *p, size_t size), (p, size), p)
WRAP(reallocarray, (void *p, size_t count, size_t size), (p, count, size), p)
WRAP(strdup, (const char *text), (text), NULL)
WRAP(strndup, (const char *text, size_t len), (text, len), NULL)

/* Defines the wrapper of a function of base/must.h, whose allocations neither count nor fail. */
#define WRAP_MUST(name, parameters, arguments) \
    void *__real_##name parameters;            \
    void *__wrap_##name parameters;            \
    void *__wrap_##name parameters             \
    {                                          \
        state.must_depth++;                    \
        void *block = __real_##name arguments; \
        state.must_depth--;                    \
        return block;                          \
    }

WRAP_MUST(must_malloc, (size_t size), (size))
WRAP_MUST(must_calloc, (size_t count, size_t size), (count, size))
WRAP_MUST(must_realloc, (void *p, size_t size), (p, size))
WRAP_MUST(must_aligned_alloc, (size_t alignment, size_t size), (alignment, size))
WRAP_MUST(must_strdup, (const char *text), (text))
WRAP_MUST(must_copy_as_string, (const void *bytes, size_t len), (bytes, len))

void __real_free(void *p);
void __wrap_free(void *p);
int __real_vasprintf(char **out, const char *format, va_list args);
int __wrap_vasprintf(char **out, const char *format, va_list args);
int __wrap_asprintf(char **out, const char *format, ...);
char *__wrap_must_asprintf(const char *format, ...);

void __wrap_free(void *p)
{
    state.live -= p != NULL && !state.nested;
    __real_free(p);
}

int __wrap_vasprintf(char **out, const char *format, va_list args)
{
    state.nested = true;
    int len = fails() ? -1 : __real_vasprintf(out, format, args);
    state.nested = false;
    state.live += len >= 0;
    return len;
}

char *__wrap_must_asprintf(const char *format, ...)
{
    char *text = NULL;
    va_list args;
    va_start(args, format);
    state.must_depth++;
    if (__wrap_vasprintf(&text, format, args) < 0)
        must_fail(0);
    state.must_depth--;
    va_end(args);
    return text;
}

int __wrap_asprintf(char **out, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    int len = __wrap_vasprintf(out, format, args);
    va_end(args);
    return len;
}
