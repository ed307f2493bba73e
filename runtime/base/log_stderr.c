/* The log on standard error. A terminal or file is simply written to; a pipe or socket (a journal, a pager)
 * may have a reader that has stopped. */
#include "base/log_patience.h"

#include "base/container_of.h"
#include "base/must.h"

#include <poll.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define PIPE_CHUNK_BYTES 4096 /* A writable pipe accepts this many bytes without blocking. */
_Static_assert(LOG_JSON_MAX <= PIPE_CHUNK_BYTES, "A reader that stops must not cut a JSON line");

struct stderr_sink {
    struct log_sink sink;
    /* The state for dropping lines while the reader of standard error is too slow. */
    struct log_patience patience;
    bool colour;
    bool has_reader; /* Standard error is a pipe or socket, whose reader may stop reading. */
    bool cut;        /* The last line was cut off before its line end. */
};

static bool is_writable(void)
{
    struct pollfd fd = {.fd = STDERR_FILENO, .events = POLLOUT};
    return poll(&fd, 1, LOG_WAIT_MS) == 1;
}

/* Writes the text in chunks that a writable pipe accepts without blocking. Returns false on a timeout or an
 * error. */
static bool write_in_chunks(slice text)
{
    for (; text.len > 0; text = slice_from(text, PIPE_CHUNK_BYTES)) {
        if (!is_writable() || !log_write_fd(STDERR_FILENO, false, slice_first(text, PIPE_CHUNK_BYTES),
                                            SLICE_EMPTY, SLICE_EMPTY))
            return false;
    }
    return true;
}

static bool send_line(struct log_sink *sink, const struct log_line *line)
{
    const slice end = SLICE_LIT("\n");
    struct stderr_sink *s = CONTAINER_OF(sink, struct stderr_sink, sink);
    char buf[LOG_PREFIX_MAX], object[LOG_JSON_MAX];
    slice prefix = log_prefix(buf, line, s->colour), body = log_body(object, line);
    if (s->cut && !write_in_chunks(end))
        return false;
    s->cut = false;
    if (prefix.len + body.len + end.len <= PIPE_CHUNK_BYTES)
        return is_writable() && log_write_fd(STDERR_FILENO, false, prefix, body, end);
    s->cut = !(write_in_chunks(prefix) && write_in_chunks(body) && write_in_chunks(end));
    return !s->cut;
}

static bool stderr_write(struct log_sink *sink, const struct log_line *line)
{
    struct stderr_sink *s = CONTAINER_OF(sink, struct stderr_sink, sink);
    char buf[LOG_PREFIX_MAX], object[LOG_JSON_MAX];
    if (s->has_reader)
        return log_send_or_drop(&s->patience, line, sink, send_line, "standard error");
    return log_write_fd(STDERR_FILENO, false, log_prefix(buf, line, s->colour), log_body(object, line),
                        SLICE_LIT("\n"));
}

static void sink_free(struct log_sink *s)
{
    free(s);
}

struct log_sink *log_sink_stderr(void)
{
    struct stderr_sink *s = must_calloc(1, sizeof *s);
    struct stat st;
    bool known = fstat(STDERR_FILENO, &st) == 0;
    s->colour = known && S_ISCHR(st.st_mode);
    s->has_reader = known && (S_ISFIFO(st.st_mode) || S_ISSOCK(st.st_mode));
    s->sink = (struct log_sink){.write = stderr_write, .close = sink_free, .is_stderr = true};
    return &s->sink;
}
