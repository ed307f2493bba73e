/* Stops the running servers when the host exits, before OpenSSL's exit handler frees the state that their
 * threads use. */
#include "server/embed/embed_private.h"

#include "server/process/host_setup.h"

#include <stdlib.h>
#include <unistd.h>

static pthread_once_t once = PTHREAD_ONCE_INIT;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct midge_server *servers; /* The servers that were started and are not freed yet. */
static _Atomic pid_t owner;          /* The process in which the listed servers run. */

/* After a fork the child has the list, but none of the servers' threads. */
static void stop_all(void)
{
    if (getpid() != owner)
        return;
    pthread_mutex_lock(&lock);
    for (struct midge_server *s = servers; s != NULL; s = s->next_started)
        /* This call fails if exit() was called from a log callback, because the thread would wait for
         * itself. */
        (void)midge_server_stop(s);
    pthread_mutex_unlock(&lock);
}

/* Exit handlers run in the reverse order of their registration, so this one runs before OpenSSL's. */
static void register_exit_handler(void)
{
    host_setup_crypto(CRYPTO_LIBRARY);
    (void)atexit(stop_all); /* If atexit fails, the host must stop its servers itself. */
}

static void remove_from_list(const struct midge_server *s)
{
    struct midge_server **at = &servers;
    while (*at != NULL && *at != s)
        at = &(*at)->next_started;
    if (*at != NULL)
        *at = s->next_started;
}

void embed_exit_watch(struct midge_server *s)
{
    pthread_once(&once, register_exit_handler);
    pthread_mutex_lock(&lock);
    if (owner != getpid())
        servers = NULL;
    owner = getpid();
    remove_from_list(s);
    s->next_started = servers;
    servers = s;
    pthread_mutex_unlock(&lock);
}

void embed_exit_forget(struct midge_server *s)
{
    pthread_mutex_lock(&lock);
    remove_from_list(s);
    pthread_mutex_unlock(&lock);
}
