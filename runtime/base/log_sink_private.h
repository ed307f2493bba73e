/* log_sink_private.h: where lines go. Private to the log; included by log.c and the sinks.
 *
 * A sink is called by the log's writer thread, or else under the log's lock, one line at a time. It may write
 * lines of its own through log_prefix (rotation notices), never through the log. */
#ifndef BASE_LOG_SINK_PRIVATE_H
#define BASE_LOG_SINK_PRIVATE_H

#include "base/log_fields.h"

enum {
    LOG_PREFIX_MAX = 96,
    /* A JSON line with its LF. A pipe takes this much whole or not at all, and syslog daemons do not cut it.
     */
    LOG_JSON_MAX = 4096,
};

/* What the log knows of a line. */
struct log_line {
    enum log_level level;
    int64_t wall_ns;
    struct log_format format;
    bool json;
    struct log_names names;
    slice text; /* without LF */
};

/* Returns a line of the log's own, with the time and the form of the line that caused it. */
static inline struct log_line log_note(const struct log_line *cause, enum log_level level, slice text)
{
    return (struct log_line){.level = level,
                             .wall_ns = cause->wall_ns,
                             .format = cause->format,
                             .json = cause->json,
                             .text = text};
}

struct log_sink {
    /* false: the line is lost. */
    bool (*write)(struct log_sink *s, const struct log_line *line);
    /* NULL when there is no file. false: err (LOG_ERROR_MAX) says why and the old file stays in use. */
    bool (*reopen)(struct log_sink *s, const struct log_line *now, char *err);
    void (*close)(struct log_sink *s); /* frees the sink */
    bool is_stderr;
};

/* Reopens the sink's file and writes a line with the result. Returns false if that line is lost. */
bool log_sink_reopen(struct log_sink *s, const struct log_line *now);

/* "[PID] time [LVL] " into buf (LOG_PREFIX_MAX bytes); the result points into it. A JSON line has none. */
slice log_prefix(char *buf, const struct log_line *line, bool colour);
/* Returns what follows the prefix: the line's text, or its JSON object in buf. The object is valid whatever
 * bytes the line has. If it would be too long, it has shortened strings and "truncated":true. */
slice log_body(char buf[LOG_JSON_MAX], const struct log_line *line);
/* prefix, text and end in one system call where the kernel takes them whole; a broken socket raises no
 * signal. */
bool log_write_fd(int fd, bool is_socket, slice prefix, slice text, slice end);
/* Does the same, and returns the number of bytes that were written. */
size_t log_write_some(int fd, bool is_socket, slice prefix, slice text, slice end);

/* NULL on failure, with the reason in err. `now` dates the lines that rotation at the start writes. */
struct log_sink *log_sink_file(const char *path, int64_t size_limit, int64_t max_files,
                               const struct log_line *now, char *err);
struct log_sink *log_sink_stderr(void);
struct log_sink *log_sink_syslog(const char *remote, const char *tag, char *err);

#endif
