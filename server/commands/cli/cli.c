#include "server/commands/cli/cli.h"

#include "base/arena.h"
#include "net/env_uv.h"
#include "server/commands/cli/interrupt.h"
#include "server/commands/cli/output.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

enum { LINE_MAX_BYTES = 2048, SCOPES_MAX = 8 };

/* The arenas of all open scopes. The array keeps them reachable for leak checkers. */
static struct arena *scopes[SCOPES_MAX];
static size_t depth;

__attribute__((format(printf, 1, 0))) static void print_line(const char *fmt, va_list args)
{
    char line[LINE_MAX_BYTES];
    vsnprintf(line, sizeof line, fmt, args);
    fflush(stdout);
    fputs("midge: ", stderr);
    output_escaped(stderr, slice_str(line), false);
    fputc('\n', stderr);
}

static const char *failure_suffix;

const char *cli_add_to_failure(const char *text)
{
    const char *before = failure_suffix;
    failure_suffix = text;
    return before;
}

void cli_fail(enum cli_exit code, const char *fmt, ...)
{
    /* The exit code of the first failure, which a second failure during the undo must not replace. */
    static int first_code;
    va_list args;
    interrupt_check();
    first_code = first_code != 0 ? first_code : (int)code;
    output_progress_end();
    va_start(args, fmt);
    char text[LINE_MAX_BYTES];
    vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    cli_note("%s%s%s", text, failure_suffix != NULL ? "; " : "",
             failure_suffix != NULL ? failure_suffix : "");
    interrupt_undo();
    exit(first_code);
}

void cli_note(const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    print_line(fmt, args);
    va_end(args);
}

static void *or_fail(void *memory)
{
    if (memory == NULL)
        cli_fail(CLI_FAILED, "out of memory");
    return memory;
}

static struct arena *current_arena(void)
{
    if (scopes[depth] == NULL)
        scopes[depth] = arena_new(0);
    return scopes[depth];
}

struct arena *cli_scope_begin(void)
{
    struct arena *outer = current_arena();
    if (++depth == SCOPES_MAX)
        abort();
    return outer;
}

void cli_scope_end(struct arena *outer)
{
    arena_free(scopes[depth]);
    scopes[depth--] = NULL;
    if (scopes[depth] != outer)
        abort();
}

void *cli_alloc(size_t size)
{
    return or_fail(arena_alloc(current_arena(), size + 1));
}

slice cli_copy(slice s)
{
    return slice_make(memcpy(cli_alloc(s.len), slice_ptr(s), s.len), s.len);
}

slice cli_format(const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    slice s = arena_vprintf(current_arena(), fmt, args);
    va_end(args);
    return arena_failed(current_arena()) ? slice_make(or_fail(NULL), 0) : s.len == 0 ? slice_str("") : s;
}

static bool grow(struct codec_out *out, size_t need)
{
    size_t cap = need < 128 ? 256 : 2 * need;
    uint8_t *larger = cli_alloc(cap);
    if (out->ptr != NULL)
        memcpy(larger, out->ptr, out->len < out->cap ? out->len : out->cap);
    out->ptr = larger;
    out->cap = cap;
    return true;
}

struct codec_out cli_buffer(void)
{
    return (struct codec_out){.grow = grow};
}

struct env *cli_env(void)
{
    static struct env *env;
    if (env == NULL)
        env = or_fail(env_uv_new());
    return env;
}

slice cli_random_text(size_t len)
{
    static const char letters[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    uint32_t *random = cli_alloc(len * sizeof *random);
    char *text = cli_alloc(len);
    env_random(cli_env(), random, len * sizeof *random);
    for (size_t i = 0; i < len; i++)
        text[i] = letters[random[i] % (sizeof letters - 1)];
    return slice_make(text, len);
}

int64_t cli_now(void)
{
    return env_mono_ns(cli_env());
}

void cli_sleep(int64_t ns)
{
    struct timespec left = {.tv_sec = (time_t)(ns / NS_PER_SECOND), .tv_nsec = (long)(ns % NS_PER_SECOND)};
    while (ns > 0 && nanosleep(&left, &left) != 0 && errno == EINTR) {
    }
}

slice cli_read_file(const char *path, size_t most)
{
    bool standard = strcmp(path, "-") == 0;
    FILE *f = standard ? stdin : fopen(path, "rbe");
    struct codec_out out = cli_buffer();
    uint8_t block[65536];
    if (f == NULL)
        cli_fail(CLI_FAILED, "cannot read %s: %s", path, strerror(errno));
    for (size_t n; (n = fread(block, 1, sizeof block, f)) > 0;) {
        if (n > most - out.len)
            cli_fail(CLI_FAILED, "%s is too long: it may have at most %zu bytes",
                     standard ? "the input" : path, most);
        codec_out_put(&out, slice_make(block, n));
    }
    if (ferror(f))
        cli_fail(CLI_FAILED, "cannot read %s: %s", path, strerror(errno));
    if (!standard)
        fclose(f);
    return codec_out_slice(&out);
}

static bool is_blank(uint8_t c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

slice cli_split(slice *rest, char separator)
{
    if (rest->len == 0)
        return SLICE_EMPTY;
    const uint8_t *at = memchr(rest->ptr, separator, rest->len);
    slice part = slice_first(*rest, at == NULL ? rest->len : (size_t)(at - rest->ptr));
    *rest = slice_from(*rest, part.len + 1);
    while (part.len > 0 && is_blank(part.ptr[0]))
        part = slice_from(part, 1);
    while (part.len > 0 && is_blank(part.ptr[part.len - 1]))
        part.len--;
    return part;
}
