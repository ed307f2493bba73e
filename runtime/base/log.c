#include "base/container_of.h"
#include "base/must.h"
#include "base/terminal_text.h"
#include "codec/utf8.h"
#include "base/log.h"
#include "base/blocking.h"
#include "base/log_queue_private.h"
#include "base/log_repeats_private.h"

#include "base/duration.h"
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum { LIMITED_SLOTS = 256, FATAL_WAIT_MS = 2000 };

/* Texts seen in the last second: a slot by hash, a newer text takes the place of an older one. */
struct limited {
    uint64_t hash; /* 0: free */
    int64_t mono_ns;
};

struct log_impl {
    struct log pub;
    struct env *env;
    struct log_impl *next_subscriber; /* subscribers_lock guards this link. */
    pthread_mutex_t lock;             /* all below */
    struct log_sink *sink;            /* NULL after the queue has taken it over */
    struct log_queue *queue;
    struct log_format format;
    bool json;
    bool to_stderr;
    uint64_t lost;
    struct limited limited[LIMITED_SLOTS];
    struct repeats repeats;
};

static struct log_impl *impl(struct log *l)
{
    return CONTAINER_OF(l, struct log_impl, pub);
}

/* ---- lines ----------------------------------------------------------------------------------------------
 */

static const char *const level_names[] = {"INF", "WRN", "ERR", "FTL", "DBG", "TRC"};
static const char *const level_colours[] = {"32", "0;93", "31", "31", "36", "33"};

/* "YYYY/MM/DD HH:MM:SS.uuuuuu " */
static size_t put_time(char *buf, size_t room, const struct log_line *line)
{
    time_t secs = (time_t)(line->wall_ns / NS_PER_SECOND);
    int64_t micros = line->wall_ns % NS_PER_SECOND / 1000;
    struct tm tm;
    if (line->format.utc)
        gmtime_r(&secs, &tm);
    else
        localtime_r(&secs, &tm);
    size_t n = strftime(buf, room, "%Y/%m/%d %H:%M:%S", &tm);
    int more = snprintf(buf + n, room - n, ".%06d ", (int)micros);
    return n + (size_t)more;
}

void log_bare(struct env *env, const char *text)
{
    char when[32];
    time_t secs = (time_t)(env_wall_ns(env) / NS_PER_SECOND);
    struct tm tm;
    localtime_r(&secs, &tm);
    strftime(when, sizeof when, "%Y/%m/%d %H:%M:%S", &tm);
    fprintf(stderr, "%s %s\n", when, text);
}

slice log_prefix(char *buf, const struct log_line *line, bool colour)
{
    if (line->json)
        return slice_make(buf, 0);
    size_t n = (size_t)snprintf(buf, LOG_PREFIX_MAX, "[%d] ", (int)getpid());
    if (line->format.timestamps)
        n += put_time(buf + n, LOG_PREFIX_MAX - n, line);
    const char *name = level_names[line->level];
    int more = colour ? snprintf(buf + n, LOG_PREFIX_MAX - n, "[\x1b[%sm%s\x1b[0m] ",
                                 level_colours[line->level], name)
                      : snprintf(buf + n, LOG_PREFIX_MAX - n, "[%s] ", name);
    return slice_make(buf, n + (size_t)more);
}

size_t log_write_some(int fd, bool is_socket, slice prefix, slice text, slice end)
{
    size_t written = 0;
    slice parts[3] = {prefix, text, end};
    struct iovec iov[3];
    for (int i = 0; i < 3; i++)
        iov[i] = (struct iovec){(void *)(uintptr_t)parts[i].ptr, parts[i].len};
    int at = 0;
    blocking_call("log write");
    while (at < 3) {
        struct msghdr msg = {.msg_iov = iov + at, .msg_iovlen = (size_t)(3 - at)};
        ssize_t n = is_socket ? sendmsg(fd, &msg, MSG_NOSIGNAL) : writev(fd, iov + at, 3 - at);
        if (n < 0) {
            if (errno == EINTR)
                continue;
            break;
        }
        written += (size_t)n;
        size_t left = (size_t)n;
        while (at < 3 && left >= iov[at].iov_len)
            left -= iov[at++].iov_len;
        if (at < 3) {
            iov[at].iov_base = (char *)iov[at].iov_base + left;
            iov[at].iov_len -= left;
        }
    }
    return written;
}

bool log_write_fd(int fd, bool is_socket, slice prefix, slice text, slice end)
{
    return log_write_some(fd, is_socket, prefix, text, end) == prefix.len + text.len + end.len;
}

/* ---- the small sinks ------------------------------------------------------------------------------------
 */

static void sink_free(struct log_sink *s)
{
    free(s);
}

struct fn_sink {
    struct log_sink sink;
    log_fn fn; /* NULL: names_fn takes the lines */
    log_names_fn names_fn;
    void *ctx;
};

static bool fn_write(struct log_sink *s, const struct log_line *line)
{
    struct fn_sink *f = CONTAINER_OF(s, struct fn_sink, sink);
    if (f->fn != NULL)
        f->fn(f->ctx, line->level, line->wall_ns, line->text);
    else
        f->names_fn(f->ctx, line->level, &line->names, line->text);
    return true;
}

/* ---- the line of a failed allocation ---- */

/* The logs of all servers in the process. A failed allocation ends the process, so each log reports it. */
static pthread_mutex_t subscribers_lock = PTHREAD_MUTEX_INITIALIZER;
static struct log_impl *subscribers;

/* Returns true if the line went to standard error. The lock has a timeout, as this thread may hold it. */
static bool write_fatal_line(struct log_impl *i, const char *text)
{
    struct timespec until;
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += FATAL_WAIT_MS / 1000;
    if (pthread_mutex_timedlock(&i->lock, &until) != 0)
        return false;
    const struct log_line line = {.level = LOG_FTL,
                                  .wall_ns = env_wall_ns(i->env),
                                  .format = i->format,
                                  .json = i->json,
                                  .text = slice_str(text)};
    if (i->queue != NULL)
        log_queue_write_fatal_line(i->queue, &line, FATAL_WAIT_MS);
    else
        i->sink->write(i->sink, &line);
    bool to_stderr = i->to_stderr;
    pthread_mutex_unlock(&i->lock);
    return to_stderr;
}

static bool report_failure(const char *text)
{
    bool on_stderr = false;
    blocking_set_policy(NULL);
    pthread_mutex_lock(&subscribers_lock);
    for (struct log_impl *i = subscribers; i != NULL; i = i->next_subscriber)
        on_stderr |= write_fatal_line(i, text);
    pthread_mutex_unlock(&subscribers_lock);
    return on_stderr;
}

static void unsubscribe(struct log_impl *i)
{
    pthread_mutex_lock(&subscribers_lock);
    struct log_impl **at = &subscribers;
    while (*at != NULL && *at != i)
        at = &(*at)->next_subscriber;
    if (*at != NULL)
        *at = i->next_subscriber;
    pthread_mutex_unlock(&subscribers_lock);
}

void log_subscribe_to_failure(struct log *l)
{
    struct log_impl *i = impl(l);
    pthread_mutex_lock(&subscribers_lock);
    i->next_subscriber = subscribers;
    subscribers = i;
    pthread_mutex_unlock(&subscribers_lock);
    must_set_failure_logger(report_failure);
}

/* ---- the object -----------------------------------------------------------------------------------------
 */

struct log *log_new(struct env *env)
{
    struct log_impl *l = must_calloc(1, sizeof *l);
    l->sink = log_sink_stderr();
    pthread_mutex_init(&l->lock, NULL);
    tzset();
    l->env = env;
    l->format.timestamps = true;
    l->to_stderr = true;
    log_set_levels(&l->pub, false, false);
    return &l->pub;
}

bool log_start_writer(struct log *l)
{
    struct log_impl *i = impl(l);
    pthread_mutex_lock(&i->lock);
    if (i->sink != NULL && i->sink->write != fn_write && (i->queue = log_queue_new(i->sink)) != NULL)
        i->sink = NULL;
    bool ok = i->sink == NULL || i->sink->write == fn_write;
    pthread_mutex_unlock(&i->lock);
    return ok;
}

void log_free(struct log *l)
{
    if (l == NULL)
        return;
    struct log_impl *i = impl(l);
    unsubscribe(i);
    (void)log_report_repeats(l, true);
    if (i->queue != NULL)
        log_queue_free(i->queue);
    else
        i->sink->close(i->sink);
    pthread_mutex_destroy(&i->lock);
    free(i);
}

void log_set_levels(struct log *l, bool debug, bool trace)
{
    unsigned levels = 1u << LOG_INF | 1u << LOG_WRN | 1u << LOG_ERR | 1u << LOG_FTL;
    levels |= debug ? 1u << LOG_DBG : 0;
    levels |= trace ? 1u << LOG_TRC : 0;
    atomic_store_explicit(&l->levels, levels, memory_order_relaxed);
}

void log_set_format(struct log *l, struct log_format format)
{
    struct log_impl *i = impl(l);
    pthread_mutex_lock(&i->lock);
    i->format = format;
    pthread_mutex_unlock(&i->lock);
}

void log_set_json(struct log *l, bool json)
{
    struct log_impl *i = impl(l);
    pthread_mutex_lock(&i->lock);
    i->json = json;
    pthread_mutex_unlock(&i->lock);
}

/* Takes ownership of the new sink, and closes the old one. */
static void set_sink(struct log *l, struct log_sink *sink)
{
    struct log_impl *i = impl(l);
    pthread_mutex_lock(&i->lock);
    const struct log_line now = {.wall_ns = env_wall_ns(i->env), .format = i->format, .json = i->json};
    struct log_sink *old = i->sink;
    i->to_stderr = sink->is_stderr;
    if (i->queue != NULL)
        log_queue_set_sink(i->queue, sink, &now);
    else
        i->sink = sink;
    pthread_mutex_unlock(&i->lock);
    if (old != NULL)
        old->close(old);
}

void log_to_stderr(struct log *l)
{
    set_sink(l, log_sink_stderr());
}

/* A line of the present moment for a sink's own use. */
static struct log_line line_now(struct log *l)
{
    struct log_impl *i = impl(l);
    struct log_line line = {.level = LOG_INF, .wall_ns = env_wall_ns(i->env)};
    pthread_mutex_lock(&i->lock);
    line.format = i->format;
    line.json = i->json;
    pthread_mutex_unlock(&i->lock);
    return line;
}

bool log_to_file(struct log *l, const char *path, int64_t size_limit, int64_t max_files, char *err)
{
    struct log_line now = line_now(l);
    struct log_sink *sink = log_sink_file(path, size_limit, max_files, &now, err);
    if (sink != NULL)
        set_sink(l, sink);
    return sink != NULL;
}

bool log_to_syslog(struct log *l, const char *remote, const char *tag, char *err)
{
    struct log_sink *sink = log_sink_syslog(remote, tag, err);
    if (sink != NULL)
        set_sink(l, sink);
    return sink != NULL;
}

static void set_fn_sink(struct log *l, log_fn fn, log_names_fn names_fn, void *ctx)
{
    struct fn_sink *f = must_calloc(1, sizeof *f);
    *f = (struct fn_sink){
        .sink = {.write = fn_write, .close = sink_free}, .fn = fn, .names_fn = names_fn, .ctx = ctx};
    set_sink(l, &f->sink);
}

void log_to_fn(struct log *l, log_fn fn, void *ctx)
{
    set_fn_sink(l, fn, NULL, ctx);
}

void log_to_names_fn(struct log *l, log_names_fn fn, void *ctx)
{
    set_fn_sink(l, NULL, fn, ctx);
}

bool log_sink_reopen(struct log_sink *s, const struct log_line *now)
{
    char err[LOG_ERROR_MAX];
    struct log_line line = *now;
    if (s->reopen == NULL) {
        line.text = SLICE_LIT("File log re-open ignored, not a file logger");
    } else if (s->reopen(s, now, err)) {
        line.text = SLICE_LIT("File log re-opened");
    } else {
        line.level = LOG_ERR;
        line.text = slice_str(err);
    }
    return s->write(s, &line);
}

void log_reopen(struct log *l)
{
    struct log_impl *i = impl(l);
    struct log_line now = line_now(l);
    pthread_mutex_lock(&i->lock);
    if (i->queue != NULL)
        log_queue_reopen(i->queue, &now);
    else if (!log_sink_reopen(i->sink, &now))
        i->lost++;
    pthread_mutex_unlock(&i->lock);
}

uint64_t log_lost(struct log *l)
{
    struct log_impl *i = impl(l);
    pthread_mutex_lock(&i->lock);
    uint64_t lost = i->lost + (i->queue != NULL ? log_queue_lost(i->queue) : 0);
    pthread_mutex_unlock(&i->lock);
    return lost;
}

/* ---- writing --------------------------------------------------------------------------------------------
 */

static void write_text(struct log *l, enum log_level level, const struct log_names *names, slice text)
{
    struct log_impl *i = impl(l);
    while (text.len > 0 && text.ptr[text.len - 1] == '\n')
        text.len--;
    struct log_line line = {.level = level, .wall_ns = env_wall_ns(i->env), .names = *names, .text = text};
    pthread_mutex_lock(&i->lock);
    line.format = i->format;
    line.json = i->json;
    struct log_queue *queue = i->queue;
    if (queue == NULL && !i->sink->write(i->sink, &line))
        i->lost++;
    pthread_mutex_unlock(&i->lock);
    if (queue == NULL)
        return;
    log_queue_line(queue, &line);
    if (level == LOG_FTL)
        log_queue_flush(queue, FATAL_WAIT_MS);
}

/* Returns whether the byte at `at` is a part of a character that a terminal would obey. */
static bool is_control(slice text, size_t at)
{
    uint32_t rune = text.ptr[at];
    size_t start = at;
    if (rune == '\0' || rune == '\t' || rune == '\n' || rune == '\r')
        return false;
    while (start > 0 && at - start < 2 && (text.ptr[start] & 0xc0) == 0x80)
        start--;
    return start + utf8_decode(slice_from(text, start), &rune) > at && terminal_is_control(rune);
}

/* Writes control characters as \xNN, because names that users chose appear in many lines. A trace shows the
 * protocol's bytes as they are. */
static void write_escaped(struct log *l, enum log_level level, const struct log_names *names, slice text)
{
    size_t count = 0, first = text.len;
    for (size_t i = 0; level != LOG_TRC && i < text.len; i++) {
        if (is_control(text, i) && count++ == 0)
            first = i;
    }
    char *escaped = count == 0 ? NULL : malloc(text.len + 3 * count + 1), *to = escaped;
    for (size_t i = 0; escaped != NULL && i < text.len; i++) {
        if (is_control(text, i))
            to += snprintf(to, sizeof "\\xNN", "\\x%02x", text.ptr[i]);
        else
            *to++ = (char)text.ptr[i];
    }
    write_text(l, level, names,
               escaped != NULL ? slice_make(escaped, (size_t)(to - escaped)) : slice_first(text, first));
    free(escaped);
}

bool log_report_repeats(struct log *l, bool all)
{
    struct log_impl *i = impl(l);
    for (;;) {
        struct repeat r;
        char text[REPEAT_TEXT_MAX + 96];
        pthread_mutex_lock(&i->lock);
        bool pending = i->repeats.pending > 0;
        int64_t now = pending ? env_mono_ns(i->env) : 0;
        bool due = pending && repeats_take(&i->repeats, now, all, &r);
        pthread_mutex_unlock(&i->lock);
        if (!due)
            return pending;
        const struct log_names names = repeat_names(&r);
        int64_t seconds = r.last > r.since ? (r.last - r.since + NS_PER_SECOND - 1) / NS_PER_SECOND : 1;
        memcpy(text, r.text, r.len);
        int n =
            snprintf(text + r.len, sizeof text - r.len, " (%llu more %s in %lld s)",
                     (unsigned long long)r.counted, r.counted == 1 ? "time" : "times", (long long)seconds);
        write_escaped(l, r.level, &names, slice_make(text, r.len + (size_t)n));
    }
}

static void write_line(struct log *l, enum log_level level, const struct log_names *names, slice text)
{
    if (level != LOG_DBG && level != LOG_TRC)
        (void)log_report_repeats(l, false);
    write_escaped(l, level, names, text);
}

/* A text formatted into the caller's short buffer, or into the heap when it is longer. */
struct text {
    char shortened[LOG_SHORT_LINE];
    char *heap;
    slice s;
};

__attribute__((format(printf, 2, 0))) static void text_format(struct text *t, const char *fmt, va_list args)
{
    va_list again;
    va_copy(again, args);
    t->heap = NULL;
    int n = vsnprintf(t->shortened, sizeof t->shortened, fmt, args);
    size_t len = n < 0 ? 0 : (size_t)n;
    if (len >= sizeof t->shortened) {
        t->heap = malloc(len + 1);
        if (t->heap != NULL)
            vsnprintf(t->heap, len + 1, fmt, again);
        else
            len = sizeof t->shortened - 1;
    }
    va_end(again);
    t->s = slice_make(t->heap != NULL ? t->heap : t->shortened, len);
}

static const struct log_names no_names;

__attribute__((format(printf, 4, 0))) static void write_format(struct log *l, enum log_level level,
                                                               const struct log_names *names, const char *fmt,
                                                               va_list args)
{
    if (!log_enabled(l, level))
        return;
    struct text t;
    text_format(&t, fmt, args);
    write_line(l, level, names, t.s);
    free(t.heap);
}

void log_vat(struct log *l, enum log_level level, const char *fmt, va_list args)
{
    write_format(l, level, &no_names, fmt, args);
}

void log_about(struct log *l, enum log_level level, struct log_names names, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    write_format(l, level, &names, fmt, args);
    va_end(args);
}

static slice name_of(const char *field)
{
    return field != NULL ? slice_str(field) : SLICE_EMPTY;
}

void log_with_fields(struct log *l, enum log_level level, const struct log_fields *fields, const char *fmt,
                     ...)
{
    struct log_names names = no_names;
    if (fields != NULL)
        names = (struct log_names){name_of(fields->problem), name_of(fields->account),
                                   name_of(fields->stream), name_of(fields->consumer)};
    va_list args;
    va_start(args, fmt);
    write_format(l, level, &names, fmt, args);
    va_end(args);
}

void log_text_about(struct log *l, enum log_level level, struct log_names names, slice text)
{
    if (log_enabled(l, level))
        write_line(l, level, &names, text);
}

void log_text(struct log *l, enum log_level level, slice text)
{
    log_text_about(l, level, no_names, text);
}

void log_at(struct log *l, enum log_level level, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    log_vat(l, level, fmt, args);
    va_end(args);
}

/* FNV-1a, never 0. */
static uint64_t hash_of(slice s)
{
    uint64_t h = UINT64_C(14695981039346656037);
    for (size_t i = 0; i < s.len; i++)
        h = (h ^ s.ptr[i]) * UINT64_C(1099511628211);
    return h == 0 ? 1 : h;
}

/* true when the key was not seen in the last second. */
static bool limited_pass(struct log *l, slice key)
{
    struct log_impl *i = impl(l);
    uint64_t hash = hash_of(key);
    int64_t now = env_mono_ns(i->env);
    pthread_mutex_lock(&i->lock);
    struct limited *slot = &i->limited[hash % LIMITED_SLOTS];
    bool pass = slot->hash != hash || now - slot->mono_ns >= NS_PER_SECOND;
    if (pass)
        *slot = (struct limited){hash, now};
    pthread_mutex_unlock(&i->lock);
    return pass;
}

static bool count_repeat(struct log *l, enum log_level level, const struct log_names *names, slice line)
{
    struct log_impl *i = impl(l);
    if (level == LOG_DBG || level == LOG_TRC || level == LOG_FTL)
        return false;
    uint64_t hash = hash_of(line);
    pthread_mutex_lock(&i->lock);
    bool counted = repeats_count(&i->repeats, level, names, line, hash, env_mono_ns(i->env));
    pthread_mutex_unlock(&i->lock);
    return counted;
}

bool log_count_repeat(struct log *l, enum log_level level, slice line)
{
    return count_repeat(l, level, &no_names, line);
}

static void write_or_count(struct log *l, enum log_level level, const struct log_names *names, slice text)
{
    if (count_repeat(l, level, names, text))
        (void)log_report_repeats(l, false);
    else
        write_line(l, level, names, text);
}

__attribute__((format(printf, 5, 0))) static void write_limited(struct log *l, enum log_level level,
                                                                slice key, const struct log_names *names,
                                                                const char *fmt, va_list args)
{
    if (!log_enabled(l, level) || !limited_pass(l, key))
        return;
    struct text t;
    text_format(&t, fmt, args);
    write_or_count(l, level, names, t.s);
    free(t.heap);
}

void log_limited(struct log *l, enum log_level level, const char *fmt, ...)
{
    if (!log_enabled(l, level))
        return;
    struct text t;
    va_list args;
    va_start(args, fmt);
    text_format(&t, fmt, args);
    va_end(args);
    if (limited_pass(l, t.s))
        write_or_count(l, level, &no_names, t.s);
    free(t.heap);
}

void log_limited_key(struct log *l, enum log_level level, slice key, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    write_limited(l, level, key, &no_names, fmt, args);
    va_end(args);
}

void log_limited_about(struct log *l, enum log_level level, slice key, struct log_names names,
                       const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    write_limited(l, level, key, &names, fmt, args);
    va_end(args);
}
