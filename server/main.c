/* midge: the server program, and the front of its tools.
 *
 * main blocks the signals that matter, starts the server on its own threads and then waits for signals. The
 * server asks for its end by one more signal to this thread, so there is one place that waits. */
#include "base/array.h"
#include "base/log_fields.h"
#include "base/arena.h"
#include "base/config_tree.h"
#include "net/entropy.h"
#include "net/env_uv.h"
#include "server/config/flags.h"
#include "server/config/options_diff.h"
#include "server/heap/allocator.h"
#include "server/wiring/disk_advice.h"
#include "server/process/address_limits.h"
#include "server/process/host_setup.h"
#include "server/wiring/log_open.h"
#include "server/process/loop_count.h"
#include "server/config/options_report.h"
#include "server/process/processors.h"
#include "server/server.h"
#include "server/process/service_notify.h"
#include "server/wiring/settings.h"
#include "server/wiring/signal_cmd.h"
#include "server/config/tools.h"
#include "server/process/version.h"
#include "base/memory_budget.h"
#include "base/must.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#define SIGNAL_DONE (SIGRTMIN) /* wakes the main thread: the server may have ended by itself */

enum { EXIT_USAGE = 2 };

struct reload_call;

struct program {
    struct memory_budget memory;
    struct arena *arena;
    const char *name; /* base name, as the operator started it */
    struct flags flags;
    int argc;
    char **argv; /* without secrets */
    struct env *env;
    struct log *log;
    atomic_bool ready; /* the start has ended, so the server may be reloaded */
    struct server *server;
    pthread_t main_thread;
    atomic_bool ended; /* the server by itself, with exit_code */
    int exit_code;
    _Atomic(struct reload_call *) calls; /* requests to reload, newest first */
    char reload_error[1024];             /* of the last reload; empty: it has worked */
};

/* ---- start ---- */

/* Texts may hold NUL: the configuration's errors show the end of a file so. */
static void tell(slice text)
{
    if (fwrite(text.ptr, 1, text.len, stderr) != text.len)
        exit(1); /* nobody can be told that nobody can be told */
}

static int complain(slice text)
{
    tell(SLICE_LIT("nats-server: "));
    tell(text);
    tell(SLICE_LIT("\n"));
    return 1;
}

/* The log still writes to stderr, whose reader expects JSON lines. */
static void warn_in_json(struct log *log, const struct options_report *report)
{
    log_set_json(log, true);
    for (const struct options_message *m = report->warnings.first; m != NULL; m = m->next)
        log_text(log, LOG_WRN, m->text);
}

/* Options from the file and the flags, or NULL; what is wrong is told on stderr. With `strict` warnings are
 * wrong, too. */
static struct options *load(struct program *p, const struct flags *flags, bool strict)
{
    struct options_report report;

    options_report_init(&report);
    struct options *o = options_load(flags, &cfg_source_system, &report);
    slice text = options_report_text(&report);
    if (o != NULL && strict && text.len > 0) {
        options_free(o);
        o = NULL;
    }
    if (o == NULL)
        tell(SLICE_LIT("nats-server: "));
    if (o != NULL && o->log_json)
        warn_in_json(p->log, &report);
    else
        tell(text);
    options_report_done(&report);
    return o;
}

static void on_ready(void *ctx)
{
    struct program *p = ctx;
    service_ready();
    atomic_store(&p->ready, true);
    pthread_kill(p->main_thread, SIGNAL_DONE);
}

static void on_done(void *ctx, int exit_code)
{
    struct program *p = ctx;
    p->exit_code = exit_code;
    atomic_store(&p->ended, true);
    pthread_kill(p->main_thread, SIGNAL_DONE);
}

/* ---- signals ---- */

static const int handled[] = {SIGINT, SIGTERM, SIGUSR1, SIGUSR2, SIGHUP};

/* What terminals, timers and supervisors send, perhaps by accident, and what a full quota does: a write then
 * fails, which is told. */
static void ignore_signals(void)
{
    static const int ignored[] = {SIGPIPE, SIGALRM, SIGVTALRM, SIGPROF, SIGXCPU, SIGXFSZ, SIGIO, SIGPWR};
    for (size_t i = 0; i < countof(ignored); i++)
        signal(ignored[i], SIG_IGN);
    for (int sig = SIGRTMIN; sig <= SIGRTMAX; sig++) {
        if (sig != SIGNAL_DONE)
            signal(sig, SIG_IGN);
    }
}

static void block_signals(sigset_t *set)
{
    sigemptyset(set);
    for (size_t i = 0; i < countof(handled); i++)
        sigaddset(set, handled[i]);
    sigaddset(set, SIGNAL_DONE);
    pthread_sigmask(SIG_BLOCK, set, NULL);
}

/* A request to reload that comes during the start waits for the server, instead of ending the process. */
static void defer_hangup(void)
{
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGHUP);
    pthread_sigmask(SIG_BLOCK, &set, NULL);
}

static const char *signal_name(int sig)
{
    switch (sig) {
    case SIGINT:
        return "interrupt";
    case SIGTERM:
        return "terminated";
    case SIGUSR1:
        return "user defined signal 1";
    case SIGUSR2:
        return "user defined signal 2";
    default:
        return "hangup";
    }
}

/* A request to reload that came from outside, until it is answered. */
struct reload_call {
    struct reload_call *next;
    void (*done)(void *arg, const char *error);
    void *arg;
};

/* [first loop] */
static void ask_reload(void *ctx, void (*done)(void *arg, const char *error), void *arg)
{
    struct program *p = ctx;
    struct reload_call *call = must_malloc(sizeof *call);
    *call = (struct reload_call){.next = atomic_load(&p->calls), .done = done, .arg = arg};
    while (!atomic_compare_exchange_weak(&p->calls, &call->next, call))
        ;
    pthread_kill(p->main_thread, SIGNAL_DONE);
}

/* Log why, and keep it for who asked. */
static void reload_failed(struct program *p, slice why)
{
    server_reload_failed(p->server);
    SCOPED_OUT text = MUST_OUT; /* The reason may quote the file, and so contain a NUL. */
    codec_out_put(&text, SLICE_LIT("Failed to reload server configuration: "));
    codec_out_put(&text, why);
    log_text(p->log, LOG_ERR, codec_out_slice(&text));
    snprintf(p->reload_error, sizeof p->reload_error, "%.*s", LOG_SLICE(why));
}

static void load_again(struct program *p)
{
    char err[512];
    struct options_report report;
    p->reload_error[0] = '\0';
    if (!p->flags.values[FLAG_CONFIG].set) {
        reload_failed(p, SLICE_LIT("can only reload config when a file is provided using -c or --config"));
        return;
    }
    options_report_init(&report);
    struct options *o = options_load(&p->flags, &cfg_source_system, &report);
    const char *wrong = o == NULL ? NULL : options_check(o);
    if (o == NULL) {
        reload_failed(p, options_report_text(&report));
    } else if (wrong != NULL) {
        reload_failed(p, slice_str(wrong));
        options_free(o);
    } else if (!server_reload(p->server, o, err)) {
        reload_failed(p, slice_str(err));
    } else {
        server_await_reload(p->server);
        log_inf(p->log, "Reloaded server configuration (%.*s)", LOG_SLICE(server_options(p->server)->digest));
    }
    options_report_done(&report);
}

static void reload(struct program *p)
{
    service_reloading();
    load_again(p);
    service_reloaded(p->reload_error[0] == '\0');
}

/* One reload answers all that have asked so far. */
static void answer_calls(struct program *p)
{
    struct reload_call *call = atomic_exchange(&p->calls, NULL);
    if (call != NULL)
        reload(p);
    while (call != NULL) {
        struct reload_call *next = call->next;
        call->done(call->arg, p->reload_error[0] != '\0' ? p->reload_error : NULL);
        free(call);
        call = next;
    }
}

/* The service manager must know before the tier's last uploads, or it takes a start for unnecessary. */
static void stop(struct program *p)
{
    service_stopping(server_options(p->server)->lame_duck_grace_ns);
    server_end(p->server);
}

/* false: time to end. */
static bool on_signal(struct program *p, int sig)
{
    if (sig == SIGNAL_DONE && atomic_load(&p->ready) && !atomic_load(&p->ended))
        answer_calls(p);
    if (sig == SIGNAL_DONE)
        return !atomic_load(&p->ended);
    log_inf(p->log, "Trapped \"%s\" signal", signal_name(sig));
    switch (sig) {
    case SIGINT:
        stop(p);
        return true;
    case SIGTERM:
        if (!server_in_lame_duck(p->server))
            stop(p);
        return true;
    case SIGUSR1:
        log_reopen(p->log);
        return true;
    case SIGUSR2:
        service_stopping(server_options(p->server)->lame_duck_duration_ns);
        server_lame_duck(p->server);
        return true;
    default:
        reload(p);
        return true;
    }
}

static void raise_descriptor_limit(void)
{
    struct rlimit r;
    if (getrlimit(RLIMIT_NOFILE, &r) == 0 && r.rlim_cur < r.rlim_max) {
        r.rlim_cur = r.rlim_max;
        setrlimit(RLIMIT_NOFILE, &r);
    }
}

/* Returns the bytes in use, for the memory budget: the resident size plus socket buffers, or the used
 * fraction of an address space limit (address_limits.h) if that is more. The fraction is converted to bytes
 * of the budget's soft limit below 85%, and of its hard ceiling from there on, because the budget's
 * thresholds work that way (base/memory_budget.h). */
static int64_t measure_memory(void *program, bool reclaim)
{
    const struct program *p = program;
    struct env_usage usage;
    if (reclaim)
        allocator_reclaim();
    env_usage(p->env, &usage);
    const int64_t resident = usage.resident > 0 ? (int64_t)usage.resident + memory_used_by_sockets("") : 0;
    const double share =
        address_limits_lowest_bytes() > 0 ? address_limit_used_fraction(allocator_unused_address_space()) : 0;
    const int64_t mapped =
        (int64_t)(share * (double)(share < 0.85 ? p->memory.limit : memory_budget_ceiling(&p->memory)));
    return mapped > resident ? mapped : resident;
}

static void limit_memory(struct program *p)
{
    address_limits_reserve_headroom();
    p->memory.measure = measure_memory;
    p->memory.ctx = p;
    p->env->memory = memory_follow_limits(&p->memory, "") ? &p->memory : NULL;
}

static int serve(struct program *p, struct options *o)
{
    char err[512];
    sigset_t set;
    ignore_signals();
    block_signals(&set);
    limit_memory(p);
    p->main_thread = pthread_self();
    const unsigned loops = loop_count_of_program(p->log);
    enum { FEW_LOOPS = 4 }; /* Their caches are too small to be worth flushing and filling again. */
    if (loops > FEW_LOOPS)
        env_uv_on_idle(p->env, allocator_thread_idle);
    struct server_config config = {
        .env = p->env,
        .log = p->log,
        .options = o,
        .loops = loops,
        .busy_poll = loops > 1, /* One loop may stand for GOMAXPROCS=1, which grants one processor. */
        .program = p->name,
        .pid = (long)getpid(),
        .argc = p->argc,
        .argv = p->argv,
        .ready = on_ready,
        .done = on_done,
        .reload = ask_reload,
        .ctx = p,
    };
    p->server = server_new(&config, err);
    if (p->server == NULL && err[0] != '\0')
        complain(slice_str(err));
    if (p->server == NULL)
        return 1;
    allocator_start();
    server_start(p->server);
    static const struct timespec period = {.tv_sec = ALLOCATOR_TICK_S};
    int sig;
    sigdelset(&set, SIGHUP); /* It stays pending, because the start reads what a reload would replace. */
    do {
        if (atomic_load(&p->ready))
            sigaddset(&set, SIGHUP);
        while ((sig = sigtimedwait(&set, NULL, &period)) < 0) {
            if (errno != EAGAIN)
                continue;
            allocator_tick();
            if (p->env->memory != NULL) /* A container can be resized while it runs. */
                (void)memory_follow_limits(&p->memory, "");
        }
    } while (on_signal(p, sig));
    service_stopping(0);
    server_free(p->server);
    return p->exit_code;
}

static const char *check_times(const struct program *p, const struct options *o,
                               const struct options *running)
{
    return opt_operator_check_times(o, running, env_wall_ns(p->env) / NS_PER_SECOND);
}

static int start(struct program *p)
{
    struct options *o = load(p, &p->flags, false);
    if (o == NULL)
        return 1;
    const char *wrong = entropy_is_available() ? options_check(o) : ENTROPY_MISSING;
    wrong = wrong != NULL ? wrong : check_times(p, o, NULL);
    if (wrong != NULL) {
        complain(slice_str(wrong));
        options_free(o);
        return 1;
    }
    char err[LOG_ERROR_MAX];
    if (!log_open(p->log, o, p->name, err)) {
        log_bare(p->env, err);
        options_free(o);
        return 1;
    }
    return serve(p, o);
}

static void print_safe_defaults(const struct options *o, bool advises)
{
    const char *key, *newer = options_newer_safe_defaults(o);
    bool on;
    for (size_t i = 0; (key = options_safe_default(o, i, &on)) != NULL; i++)
        fprintf(stderr, "nats-server: safe_defaults %.*s %s %s%s\n", LOG_SLICE(o->safe_defaults),
                on ? "sets" : "would set", key, on ? "" : ", but the file turns it off");
    if (advises && newer != NULL)
        fprintf(stderr,
                "nats-server: advice: the stricter policies are off: if your setup allows them, set "
                "safe_defaults: "
                "\"%s\"\n",
                newer);
}

enum { EXIT_NEEDS_RESTART = 3 };

/* Returns the exit code of --test_reload for a server that runs with these options. */
static int execute_test_reload_flag(struct program *p, const struct options *running)
{
    struct flags flags = p->flags;
    flags.values[FLAG_CONFIG].text = flags.values[FLAG_TEST_RELOAD].text;
    struct options *o = load(p, &flags, true);
    struct options_diff diff = {};
    char err[SETTINGS_ERROR_MAX];
    if (o == NULL)
        return 1;
    const bool js = running->jetstream.enabled;
    const struct options_bound bound = {running->port, running->websocket.l.port, running->mqtt.l.port, js,
                                        js && running->cluster.port != 0};
    const char *wrong = settings_check(o, err);
    wrong = wrong != NULL ? wrong : check_times(p, o, running);
    if (wrong == NULL)
        options_compare(running, o, bound, p->arena, &diff);
    if (wrong != NULL || diff.error != NULL)
        complain(slice_str(wrong != NULL ? wrong : diff.error));
    else
        fprintf(stderr, "nats-server: configuration file %.*s can be reloaded\n", LOG_SLICE(o->config_file));
    options_free(o);
    return wrong != NULL ? 1 : diff.error != NULL ? EXIT_NEEDS_RESTART : 0;
}

static int check(struct program *p)
{
    const bool reloads = p->flags.values[FLAG_TEST_RELOAD].text.len > 0;
    struct options *o = load(p, &p->flags, true);
    char err[SETTINGS_ERROR_MAX];
    if (o == NULL)
        return 1;
    const char *wrong = settings_check(o, err);
    if (wrong == NULL &&
        !reloads) /* --test_reload skips this: the new file may renew an expired operator JWT. */
        wrong = check_times(p, o, NULL);
    if (wrong != NULL) {
        complain(slice_str(wrong));
        options_free(o);
        return 1;
    }
    print_safe_defaults(o, p->flags.values[FLAG_ADVICE].on);
    for (const struct opt_notice *n = o->notices; n != NULL; n = n->next)
        fprintf(stderr, "nats-server: stricter: %.*s\n", LOG_SLICE(n->text));
    for (size_t i = 0; (wrong = options_advice(o, i)) != NULL; i++)
        fprintf(stderr, "nats-server: warning: %s\n", wrong);
    for (size_t i = 0; p->flags.values[FLAG_ADVICE].on && (wrong = options_hints(o, i)) != NULL; i++)
        fprintf(stderr, "nats-server: advice: %s\n", wrong);
    char slow_disk[DISK_ADVICE_MAX];
    if (p->flags.values[FLAG_ADVICE].on && disk_advice(o, slow_disk))
        fprintf(stderr, "nats-server: advice: %s\n", slow_disk);
    fprintf(stderr, "nats-server: configuration file %.*s is valid (%.*s)\n", LOG_SLICE(o->config_file),
            LOG_SLICE(o->digest));
    const int code = reloads ? execute_test_reload_flag(p, o) : 0;
    options_free(o);
    return code;
}

static int run(struct program *p)
{
    slice error = SLICE_EMPTY;
    switch (flags_action(&p->flags, p->arena, &error)) {
    case FLAGS_VERSION:
        /* Scripts parse the first line, so it stays as the Go server prints it. */
        printf("nats-server: v%s\nmidge %s (%s)\n", OPTIONS_VERSION, version_release(), version_commit());
        return 0;
    case FLAGS_HELP:
        fputs(flags_usage, stdout);
        tools_print_usage();
        return 0;
    case FLAGS_HELP_TLS: {
        slice text = flags_tls_help(p->arena);
        printf("%.*s", LOG_SLICE(text));
        return 0;
    }
    case FLAGS_SIGNAL:
        return signal_command(&signal_world_system, p->flags.values[FLAG_SIGNAL].text, p->name, p->arena,
                              &error)
                   ? 0
                   : complain(error);
    case FLAGS_CHECK:
        return check(p);
    case FLAGS_BAD:
        return complain(error);
    case FLAGS_START:
        break;
    }
    return start(p);
}

int main(int argc, char **argv)
{
    struct program p = {0};
    slice error = SLICE_EMPTY;
    host_setup_descriptors();
    tools_run(argc, argv);
    defer_hangup();
    host_setup_crypto(CRYPTO_PROGRAM);
    p.arena = arena_new(0);
    raise_descriptor_limit(); /* The env takes its budget from the limit. */
    p.env = env_uv_new();
    p.log = log_new(p.env);
    log_subscribe_to_failure(p.log);
    p.name = strrchr(argv[0], '/') != NULL ? strrchr(argv[0], '/') + 1 : argv[0];
    int rc;
    p.argv = flags_redact(argc, argv, p.arena);
    p.argc = p.argv == NULL ? 0 : argc;
    if (flags_parse(argc, argv, &p.flags, p.arena, &error)) {
        rc = run(&p);
    } else {
        /* The output is the Go server's. That one exits with 0, although it has done nothing. */
        fprintf(stderr, "%.*s\n", LOG_SLICE(error));
        fputs(flags_usage, stdout);
        rc = EXIT_USAGE;
    }
    log_free(p.log);
    env_uv_free(p.env);
    arena_free(p.arena);
    return rc;
}
