/* The control thread of an embedded server: one run, from the configuration text to the last free. */
#include "server/embed/embed_private.h"

#include "base/c_locale.h"
#include "base/must.h"
#include "base/thread_name.h"
#include "net/env_uv.h"
#include "server/embed/embed_config.h"
#include "server/embed/embed_log.h"
#include "server/process/loop_count.h"
#include "server/process/processors.h"
#include "server/wiring/settings.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

struct run {
    struct midge_server *s;
    struct env *env;
    struct embed_log log;
    bool failed; /* The server has ended with an error. The server's mutex guards it. */
};

enum midge_status embed_fail(struct midge_error *error, enum midge_status status, const char *text)
{
    if (error != NULL)
        snprintf(error->text, sizeof error->text, "%s", text);
    return status;
}

void embed_enqueue(struct midge_server *s, struct embed_request *request)
{
    struct embed_request **end = &s->requests;
    while (*end != NULL)
        end = &(*end)->next;
    *end = request;
    pthread_cond_broadcast(&s->changed);
}

/* [locked] */
static void enter(struct midge_server *s, enum embed_phase phase)
{
    s->phase = phase;
    pthread_cond_broadcast(&s->changed);
}

/* ---- what the server reports, on its first loop ---- */

static void on_ready(void *ctx)
{
    struct midge_server *s = ((struct run *)ctx)->s;
    pthread_mutex_lock(&s->lock);
    if (s->phase == EMBED_STARTING)
        enter(s, EMBED_READY);
    pthread_mutex_unlock(&s->lock);
}

static void on_done(void *ctx, int exit_code)
{
    struct run *r = ctx;
    pthread_mutex_lock(&r->s->lock);
    r->failed |= exit_code != 0;
    enter(r->s, EMBED_CLOSING);
    pthread_mutex_unlock(&r->s->lock);
}

static void on_reload_request(void *ctx, void (*reply)(void *arg, const char *error), void *arg)
{
    struct midge_server *s = ((struct run *)ctx)->s;
    struct embed_request *request = must_malloc(sizeof *request);
    *request = (struct embed_request){.kind = EMBED_RELOAD, .reply = reply, .reply_arg = arg};
    pthread_mutex_lock(&s->lock);
    bool closing = s->phase == EMBED_CLOSING;
    if (!closing)
        embed_enqueue(s, request);
    pthread_mutex_unlock(&s->lock);
    if (closing) {
        free(request);
        reply(arg, "the server is shutting down");
    }
}

/* [control thread] */
static bool on_log_options(void *ctx, const struct options *options, char *err)
{
    return embed_log_configure(&((struct run *)ctx)->log, options, err);
}

/* ---- requests ---- */

static struct options *load(struct run *r, const char *config, struct midge_error *error)
{
    const char *path = r->s->config_path != NULL ? r->s->config_path : "embedded.conf";
    return embed_config_load(config, path, r->log.lines, error);
}

static enum midge_status reload(struct run *r, const char *config, struct midge_error *error)
{
    struct midge_server *s = r->s;
    char *text = strdup(config != NULL ? config : s->config);
    if (text == NULL)
        return embed_fail(error, MIDGE_FAILED, "out of memory");
    struct options *options = load(r, text, error);
    if (options == NULL || !server_reload(s->core, options, error->text)) {
        server_reload_failed(s->core);
        log_err(r->log.lines, "Failed to reload server configuration: %s", error->text);
        free(text);
        return MIDGE_BAD_CONFIG;
    }
    free(s->config);
    s->config = text;
    server_await_reload(s->core);
    log_inf(r->log.lines, "Reloaded server configuration (%.*s)", LOG_SLICE(server_options(s->core)->digest));
    return MIDGE_OK;
}

/* [locked] Takes the oldest request and completes it. The mutex is released meanwhile. */
static void serve_request(struct run *r)
{
    struct midge_server *s = r->s;
    struct embed_request *request = s->requests;
    bool ready = s->phase == EMBED_READY && !s->stop_wanted;
    s->requests = request->next;
    pthread_mutex_unlock(&s->lock);
    if (!ready)
        request->status = embed_fail(&request->error, MIDGE_STOPPED, "the server is shutting down");
    else if (request->kind == EMBED_RELOAD)
        request->status = reload(r, request->config, &request->error);
    else
        server_lame_duck(s->core);
    if (request->reply != NULL) {
        request->reply(request->reply_arg, request->status == MIDGE_OK ? NULL : request->error.text);
        free(request);
        request = NULL;
    }
    pthread_mutex_lock(&s->lock);
    if (request != NULL)
        request->complete = true;
    pthread_cond_broadcast(&s->changed);
}

/* Returns when the server has ended and no request is left. */
static void serve(struct run *r)
{
    struct midge_server *s = r->s;
    bool ending = false;
    pthread_mutex_lock(&s->lock);
    while (s->phase != EMBED_CLOSING || s->requests != NULL) {
        if (s->requests != NULL && s->phase != EMBED_STARTING) {
            serve_request(r);
        } else if (s->stop_wanted && !ending) {
            ending = true;
            pthread_mutex_unlock(&s->lock);
            server_end(s->core);
            pthread_mutex_lock(&s->lock);
        } else {
            pthread_cond_wait(&s->changed, &s->lock);
        }
    }
    s->core = NULL;
    pthread_mutex_unlock(&s->lock);
}

/* ---- a run ---- */

static unsigned loop_count(const struct midge_server *s)
{
    unsigned count =
        s->loops > 0 ? s->loops : loop_count_within(processors_usable(""), process_limits(), NULL);
    return count < EMBED_LOOPS_MAX ? count : EMBED_LOOPS_MAX;
}

/* Creates the server, runs it until it ends, and frees it. On failure, `error` stays empty if the reason is
 * in a fatal line of the log. */
static enum midge_status run_server(struct run *r, struct midge_error *error)
{
    _Static_assert(sizeof error->text >= SETTINGS_ERROR_MAX && sizeof error->text >= LOG_ERROR_MAX,
                   "the server writes its errors into a midge_error");
    struct midge_server *s = r->s;
    struct options *options = load(r, s->config, error);
    if (options == NULL)
        return MIDGE_BAD_CONFIG;
    if (!embed_log_configure(&r->log, options, error->text)) {
        options_free(options);
        return MIDGE_FAILED;
    }
    const struct server_config config = {.env = r->env,
                                         .log = r->log.lines,
                                         .options = options,
                                         .loops = loop_count(s),
                                         .no_client_port = s->no_listen,
                                         .program = "midge",
                                         .pid = (long)getpid(),
                                         .ready = on_ready,
                                         .done = on_done,
                                         .reload = on_reload_request,
                                         .open_log = on_log_options,
                                         .ctx = r};
    error->text[0] = '\0';
    struct server *core = server_new(&config, error->text);
    if (core == NULL)
        return MIDGE_FAILED;
    pthread_mutex_lock(&s->lock);
    s->core = core;
    s->created = true;
    if (s->phase == EMBED_CREATING)
        enter(s, EMBED_STARTING);
    pthread_mutex_unlock(&s->lock);
    server_start(core);
    serve(r);
    server_free(core);
    return r->failed ? MIDGE_FAILED : MIDGE_OK;
}

void *embed_control(void *server)
{
    use_c_locale();
    thread_set_name("midge-control");
    struct midge_server *s = server;
    struct run r = {.s = s, .env = env_uv_new()};
    struct midge_error error = {"out of memory"};
    enum midge_status status = MIDGE_FAILED;
    if (r.env != NULL) {
        embed_log_open(&r.log, r.env, s->log_fn, s->log_user);
        status = run_server(&r, &error);
        embed_log_close(&r.log);
        if (error.text[0] == '\0')
            error = r.log.fatal;
    }
    env_uv_free(r.env);
    pthread_mutex_lock(&s->lock);
    s->outcome = status;
    s->reason = error;
    enter(s, EMBED_EXITED);
    pthread_mutex_unlock(&s->lock);
    return NULL;
}
