#include "server/embed/embed_log.h"

#include "base/log_fields.h"
#include "base/must.h"
#include "server/wiring/log_open.h"

#include <stdio.h>

static _Thread_local bool in_callback;

static void forward_log_line(void *ctx, enum log_level level, const struct log_names *names, slice text)
{
    static const enum midge_log_level levels[] = {[LOG_FTL] = MIDGE_LOG_FATAL,   [LOG_ERR] = MIDGE_LOG_ERROR,
                                                  [LOG_WRN] = MIDGE_LOG_WARNING, [LOG_INF] = MIDGE_LOG_INFO,
                                                  [LOG_DBG] = MIDGE_LOG_DEBUG,   [LOG_TRC] = MIDGE_LOG_TRACE};
    struct embed_log *l = ctx;
    pthread_mutex_lock(&l->lock);
    if (level == LOG_FTL && l->fatal.text[0] == '\0')
        snprintf(l->fatal.text, sizeof l->fatal.text, "%.*s", LOG_SLICE(text));
    /* must.h writes its out-of-memory line to the configured log itself, so do not repeat that line. */
    if (l->configured != NULL && !must_is_failing())
        log_text_about(l->configured, level, *names, text);
    pthread_mutex_unlock(&l->lock);
    if (l->callback == NULL)
        return;
    in_callback = true;
    l->callback(l->user, levels[level], (const char *)slice_ptr(text), text.len);
    in_callback = false;
}

void embed_log_open(struct embed_log *l, struct env *env, midge_log_fn *callback, void *user)
{
    *l = (struct embed_log){.lines = log_new(env), .callback = callback, .user = user, .env = env};

    log_to_names_fn(l->lines, forward_log_line, l);
    pthread_mutex_init(&l->lock, NULL);
    log_subscribe_to_failure(l->lines);
}

static struct log *open_destination(struct env *env, const struct options *o, char *err)
{
    struct log *log = log_new(env);
    snprintf(err, LOG_ERROR_MAX, "cannot open the log: cannot create its thread");
    if (log_open(log, o, "midge", err) && log_start_writer(log)) {
        log_subscribe_to_failure(log);
        return log;
    }
    log_free(log);
    return NULL;
}

bool embed_log_configure(struct embed_log *l, const struct options *o, char *err)
{
    struct log *next = NULL;
    log_set_levels(l->lines, o->debug, o->trace);
    if ((o->log_file.len > 0 || o->remote_syslog.len > 0 || o->syslog) &&
        (next = open_destination(l->env, o, err)) == NULL)
        return false;
    pthread_mutex_lock(&l->lock);
    struct log *previous = l->configured;
    l->configured = next;
    pthread_mutex_unlock(&l->lock);
    log_free(previous);
    return true;
}

void embed_log_close(struct embed_log *l)
{
    log_free(l->lines);
    log_free(l->configured);
    pthread_mutex_destroy(&l->lock);
}

bool embed_log_in_callback(void)
{
    return in_callback;
}
