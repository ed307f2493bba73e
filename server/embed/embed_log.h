/* embed_log.h: the log of an embedded server. It passes each line to the host's callback, and to the file or
 * syslog that the configuration names. It never uses stderr.
 *
 * The control thread of the server makes all calls except embed_log_in_callback. Any thread may write to
 * `lines`. */
#ifndef SERVER_EMBED_LOG_H
#define SERVER_EMBED_LOG_H

#include "base/log.h"
#include "server/config/options.h"

#include <midge.h>
#include <pthread.h>

struct embed_log {
    struct log *lines; /* The server writes here. */
    midge_log_fn *callback;
    void *user;
    struct env *env;
    pthread_mutex_t lock;     /* Guards the next two members. */
    struct log *configured;   /* The file or syslog; NULL: the configuration names none. */
    struct midge_error fatal; /* The first fatal line. */
};

/* `callback` may be NULL. */
void embed_log_open(struct embed_log *l, struct env *env, midge_log_fn *callback, void *user);
/* Applies the levels and the destination of these options. Returns false with a sentence in `err`
 * (LOG_ERROR_MAX bytes) if the destination cannot be opened; the previous one then stays. */
bool embed_log_configure(struct embed_log *l, const struct options *o, char *err);
/* Closes the log, after which no thread may write to it. `fatal` stays readable. */
void embed_log_close(struct embed_log *l);

/* Returns whether the calling thread is inside the log callback of any server. */
bool embed_log_in_callback(void);

#endif
