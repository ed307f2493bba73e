/* The functions of <midge.h>, which run on the host's threads. */
#include "server/embed/embed_private.h"

#include "base/duration.h"
#include "base/errtext.h"
#include "net/env_uv.h"
#include "server/embed/embed_log.h"
#include "server/process/host_setup.h"
#include "server/process/version.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

static enum midge_status fail_errno(struct midge_error *error, const char *what, int number)
{
    char reason[ERRTEXT_MAX];
    if (error != NULL)
        snprintf(error->text, sizeof error->text, "%s: %s", what, errtext(-number, reason));
    return MIDGE_FAILED;
}

/* ---- locking and waiting ---- */

/* [locked] Joins a control thread that has exited. That thread needs the mutex no more. */
static void reap(struct midge_server *s)
{
    if (s->phase != EMBED_EXITED)
        return;
    pthread_join(s->control, NULL);
    free(s->config);
    s->config = NULL;
    s->process = 0;
    s->phase = EMBED_IDLE;
}

/* Returns whether this is a forked child's copy of a running server. It has no threads, and its mutex may be
 * locked forever. */
static bool is_inherited(const struct midge_server *s)
{
    pid_t process = s->process;
    return process != 0 && process != getpid();
}

/* Locks the server for a call that may wait for it. Returns false, unlocked, if the call is a misuse. */
static bool lock_to_wait(struct midge_server *s, struct midge_error *error)
{
    if (s == NULL || embed_log_in_callback()) {
        embed_fail(error, MIDGE_MISUSE,
                   s == NULL ? "the server is NULL" : "a log callback must not wait for a server");
        return false;
    }
    if (is_inherited(s)) {
        embed_fail(error, MIDGE_MISUSE, "the server runs in the parent process");
        return false;
    }
    pthread_mutex_lock(&s->lock);
    reap(s);
    return true;
}

static enum midge_status unlock(struct midge_server *s, enum midge_status status)
{
    pthread_mutex_unlock(&s->lock);
    return status;
}

/* [locked] Waits until `reached` holds or the current run is over. Returns false at the timeout. */
static bool await(struct midge_server *s, bool (*reached)(const struct midge_server *), int timeout_ms)
{
    struct timespec deadline;
    clock_gettime(CLOCK_MONOTONIC, &deadline);
    int64_t ns = deadline.tv_nsec + (timeout_ms > 0 ? timeout_ms * INT64_C(1000000) : 0);
    deadline.tv_sec += (time_t)(ns / NS_PER_SECOND);
    deadline.tv_nsec = (long)(ns % NS_PER_SECOND);
    for (uint64_t run = s->run; s->run == run && s->phase != EMBED_IDLE && !reached(s); reap(s)) {
        if (timeout_ms < 0)
            pthread_cond_wait(&s->changed, &s->lock);
        else if (pthread_cond_timedwait(&s->changed, &s->lock, &deadline) == ETIMEDOUT)
            return false;
    }
    return true;
}

static bool is_created(const struct midge_server *s)
{
    return s->created;
}

static bool is_ready(const struct midge_server *s)
{
    return s->phase == EMBED_READY && !s->stop_wanted;
}

static bool is_idle(const struct midge_server *s)
{
    return s->phase == EMBED_IDLE;
}

/* [locked] Reports why the server is not running. */
static enum midge_status not_running(const struct midge_server *s, struct midge_error *error)
{
    if (s->outcome != MIDGE_OK)
        return embed_fail(error, s->outcome, s->reason.text);
    return embed_fail(error, MIDGE_STOPPED, "the server is not running");
}

/* [locked] */
static enum midge_status await_ready(struct midge_server *s, int timeout_ms, struct midge_error *error)
{
    if (!await(s, is_ready, timeout_ms))
        return embed_fail(error, MIDGE_TIMEOUT, "the server is not ready yet");
    return is_ready(s) ? MIDGE_OK : not_running(s, error);
}

/* ---- the object and its settings ---- */

const char *midge_version(void)
{
    return version_release();
}

midge_server *midge_server_new(void)
{
    struct midge_server *s = calloc(1, sizeof *s);
    pthread_condattr_t monotonic;
    if (s == NULL)
        return NULL;
    pthread_mutex_init(&s->lock, NULL);
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(&s->changed, &monotonic);
    pthread_condattr_destroy(&monotonic);
    return s;
}

void midge_server_free(midge_server *server)
{
    if (midge_server_stop(server) != MIDGE_OK)
        return;
    embed_exit_forget(server);
    pthread_cond_destroy(&server->changed);
    pthread_mutex_destroy(&server->lock);
    free(server->config_path);
    free(server);
}

/* Locks the server if it is idle. */
static bool lock_idle(struct midge_server *s)
{
    if (!lock_to_wait(s, NULL))
        return false;
    if (is_idle(s))
        return true;
    pthread_mutex_unlock(&s->lock);
    return false;
}

enum midge_status midge_server_set_log(midge_server *server, midge_log_fn *fn, void *user)
{
    if (!lock_idle(server))
        return MIDGE_MISUSE;
    server->log_fn = fn;
    server->log_user = user;
    return unlock(server, MIDGE_OK);
}

enum midge_status midge_server_set_loops(midge_server *server, unsigned count)
{
    if (count > EMBED_LOOPS_MAX || !lock_idle(server))
        return MIDGE_MISUSE;
    server->loops = count;
    return unlock(server, MIDGE_OK);
}

enum midge_status midge_server_set_listen(midge_server *server, bool enabled)
{
    if (!lock_idle(server))
        return MIDGE_MISUSE;
    server->no_listen = !enabled;
    return unlock(server, MIDGE_OK);
}

enum midge_status midge_server_set_config_path(midge_server *server, const char *path)
{
    if (path == NULL || path[0] == '\0' || !lock_idle(server))
        return MIDGE_MISUSE;
    char *copy = strdup(path);
    if (copy == NULL)
        return unlock(server, MIDGE_FAILED);
    free(server->config_path);
    server->config_path = copy;
    return unlock(server, MIDGE_OK);
}

/* ---- starting and stopping ---- */

/* Starts the control thread with signals blocked, and returns the result of pthread_create. The thread
 * inherits the mask, so no signal can reach it even at its start. */
static int create_control_thread(struct midge_server *s)
{
    sigset_t all, before;
    sigfillset(&all);
    /* Fault signals stay unblocked, because a fault whose signal is blocked would bypass the host's crash
     * handler. */
    static const int faults[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGSYS};
    pthread_sigmask(SIG_SETMASK, NULL, &before);
    for (size_t i = 0; i < countof(faults); i++)
        sigdelset(&all, faults[i]);
    pthread_sigmask(SIG_BLOCK, &all, NULL);
    int rc = pthread_create(&s->control, NULL, embed_control, s);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return rc;
}

enum midge_status midge_server_start(midge_server *server, const char *config, struct midge_error *error)
{
    if (config == NULL)
        return embed_fail(error, MIDGE_MISUSE, "the configuration is NULL");
    if (server != NULL && !is_inherited(server) && !embed_log_in_callback()) {
        host_setup_descriptors();
        embed_exit_watch(server);
    }
    if (!lock_to_wait(server, error))
        return MIDGE_MISUSE;
    if (!is_idle(server))
        return unlock(server, embed_fail(error, MIDGE_MISUSE, "the server is already running"));
    server->config = strdup(config);
    int rc = server->config == NULL ? ENOMEM : create_control_thread(server);
    if (rc != 0) {
        free(server->config);
        server->config = NULL;
        return unlock(server, fail_errno(error, "cannot start the server", rc));
    }
    server->process = getpid();
    server->run++;
    server->phase = EMBED_CREATING;
    server->outcome = MIDGE_OK;
    server->created = server->stop_wanted = false;
    await(server, is_created, -1);
    return unlock(server, server->created ? MIDGE_OK : not_running(server, error));
}

enum midge_status midge_server_wait_ready(midge_server *server, int timeout_ms, struct midge_error *error)
{
    if (!lock_to_wait(server, error))
        return MIDGE_MISUSE;
    return unlock(server, await_ready(server, timeout_ms, error));
}

enum midge_status midge_server_wait_stopped(midge_server *server, int timeout_ms, struct midge_error *error)
{
    if (!lock_to_wait(server, error))
        return MIDGE_MISUSE;
    if (!await(server, is_idle, timeout_ms))
        return unlock(server, embed_fail(error, MIDGE_TIMEOUT, "the server is still running"));
    return unlock(server, server->outcome == MIDGE_OK ? MIDGE_OK : not_running(server, error));
}

enum midge_status midge_server_stop(midge_server *server)
{
    if (!lock_to_wait(server, NULL))
        return MIDGE_MISUSE;
    server->stop_wanted = true;
    pthread_cond_broadcast(&server->changed);
    await(server, is_idle, -1);
    return unlock(server, MIDGE_OK);
}

/* ---- a running server ---- */

int midge_server_port(midge_server *server)
{
    if (server == NULL || is_inherited(server))
        return 0;
    pthread_mutex_lock(&server->lock);
    int port = is_ready(server) ? server_port(server->core) : 0;
    pthread_mutex_unlock(&server->lock);
    return port;
}

/* Queues the request for the control thread, waits for its completion, and returns its status. */
static enum midge_status submit(struct midge_server *s, struct embed_request *request,
                                struct midge_error *error)
{
    if (!lock_to_wait(s, error))
        return MIDGE_MISUSE;
    enum midge_status status = await_ready(s, -1, error);
    if (status != MIDGE_OK)
        return unlock(s, status);
    embed_enqueue(s, request);
    while (!request->complete)
        pthread_cond_wait(&s->changed, &s->lock);
    pthread_mutex_unlock(&s->lock);
    return request->status == MIDGE_OK ? MIDGE_OK : embed_fail(error, request->status, request->error.text);
}

enum midge_status midge_server_reload(midge_server *server, const char *config, struct midge_error *error)
{
    return submit(server, &(struct embed_request){.kind = EMBED_RELOAD, .config = config}, error);
}

enum midge_status midge_server_lame_duck(midge_server *server, struct midge_error *error)
{
    return submit(server, &(struct embed_request){.kind = EMBED_LAME_DUCK}, error);
}

/* Gives one end of a socket pair to the server. Returns the other end, or -errno. */
static int connect_pair(struct server *core)
{
    int ends[2];
    struct env_pipe *pipe;
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        return -errno;
    int rc = env_uv_adopt(ends[1], &pipe);
    if (rc == 0) {
        server_accept_in_process(core, pipe);
        return ends[0];
    }
    close(ends[0]);
    return rc;
}

enum midge_status midge_server_connect(midge_server *server, int *fd, struct midge_error *error)
{
    if (fd == NULL)
        return embed_fail(error, MIDGE_MISUSE, "the place for the descriptor is NULL");
    *fd = -1;
    if (!lock_to_wait(server, error))
        return MIDGE_MISUSE;
    enum midge_status status = await_ready(server, -1, error);
    if (status != MIDGE_OK)
        return unlock(server, status);
    if (server_in_lame_duck(server->core))
        return unlock(server, embed_fail(error, MIDGE_STOPPED, "the server is in lame duck mode"));
    int rc = connect_pair(server->core);
    if (rc < 0)
        return unlock(server, fail_errno(error, "cannot connect", -rc));
    *fd = rc;
    return unlock(server, MIDGE_OK);
}
