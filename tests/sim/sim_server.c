#include "sim/sim_server.h"

#include "base/arena.h"
#include "base/config_tree.h"
#include "net/loop.h"
#include "server/config/flags.h"
#include "server/config/options_report.h"
#include "server/wiring/settings.h"
#include "sim/sim_server_private.h"
#include "sim/sim_bucket.h"
#include "sim/sim_warnings.h"
#include "sim/sim_world.h"
#include "store/files.h"

#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>

#define MS     INT64_C(1000000)
#define SECOND INT64_C(1000000000)

void sim_die(const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    vfprintf(stderr, fmt, args);
    va_end(args);
    fputc('\n', stderr);
    abort();
}

/* ---- configuration ---- */

static int read_config(void *ctx, const char *path, size_t limit, struct arena *arena, slice *out,
                       bool *opened)
{
    if (path[0] == '/') /* Certificates are real files, because OpenSSL reads them too. */
        return cfg_source_system.read(cfg_source_system.ctx, path, limit, arena, out, opened);
    *opened = strncmp(path, "eyJ", 3) != 0; /* An operator's JWT is first tried as a path. */
    if (!*opened)
        return -ENOENT;
    *out = arena_copy(arena, slice_str(ctx));
    return 0;
}

static const char *no_variable(void *ctx, const char *name)
{
    (void)ctx;
    (void)name;
    return NULL;
}

/* NULL: refused, for the reasons in `report`. */
static struct options *read_options(const char *config, struct options_report *report)
{
    struct flags flags = {0};
    flags.values[FLAG_CONFIG].set = true;
    flags.values[FLAG_CONFIG].text = SLICE_LIT("sim.conf");
    struct cfg_source src = {.read = read_config, .variable = no_variable, .ctx = (void *)(uintptr_t)config};
    options_report_init(report);
    return options_load(&flags, &src, report);
}

struct options *sim_options_of(const char *config)
{
    struct options_report report;
    struct options *o = read_options(config, &report);
    if (o == NULL) {
        slice text = options_report_text(&report);
        sim_die("config: %.*s", LOG_SLICE(text));
    }
    options_report_done(&report);
    return o;
}

bool sim_config_is_good(const char *config)
{
    struct options_report report;
    struct options *o = read_options(config, &report);
    options_report_done(&report);
    options_free(o);
    return o != NULL;
}

/* ---- one life of a server ---- */

void sim_expect_warnings(struct sim_server *s, const char *const *texts)
{
    s->deployment->expected_warnings = texts;
}

const char *sim_unexpected_warning(const struct sim_server *s)
{
    return s->deployment->unexpected_warning[0] != '\0' ? s->deployment->unexpected_warning : NULL;
}

static void check_warning(const struct sim_server *s, slice text)
{
    struct deployment *t = s->deployment;
    if (t->expected_warnings == NULL || t->unexpected_warning[0] != '\0')
        return;
    for (const char *const *e = t->expected_warnings; *e != NULL; e++) {
        if (memmem(slice_ptr(text), text.len, *e, strlen(*e)) != NULL)
            return;
    }
    snprintf(t->unexpected_warning, sizeof t->unexpected_warning, "server %u warns at %.3f s: %.*s",
             s->number + 1, (double)sched_now(t->sched) / 1e9, LOG_SLICE(text));
}

static void take_log(void *ctx, enum log_level level, int64_t wall_ns, slice text)
{
    const struct sim_server *s = ctx;
    (void)wall_ns;
    if (s->deployment->log != NULL)
        fprintf(s->deployment->log, "%11.6f %u %.*s\n", (double)sched_now(s->deployment->sched) / 1e9,
                s->number + 1, LOG_SLICE(text));
    if (level == LOG_WRN || level == LOG_ERR)
        check_warning(s, text);
    if (level == LOG_FTL && s->refusal != NULL)
        snprintf(s->refusal + strlen(s->refusal), SIM_REFUSAL_MAX - strlen(s->refusal), "%.*s\n",
                 LOG_SLICE(text));
    else if (level == LOG_FTL)
        sim_die("server: %.*s", LOG_SLICE(text));
}

static void on_done(void *ctx, int exit_code)
{
    (void)exit_code;
    ((struct sim_server *)ctx)->done = true;
}

/* The simulation keeps the lines, whatever the options say. */
static bool on_log_options(void *ctx, const struct options *options, char *err)
{
    (void)err;
    log_set_levels(((struct sim_server *)ctx)->log, options->debug, options->trace);
    return true;
}

static void start(struct sim_server *s, const char *config)
{
    char err[512];
    s->env = sim_env_new(s->host, s->disk == NULL ? NULL : sim_disk_base(s->disk));
    sim_bucket_connect(s->deployment->bucket, s->env);
    s->env->is_server = true;
    sim_env_skew(s->env, s->skew);
    struct options *options = sim_options_of(config);
    s->log = log_new(sim_env_base(s->env));
    log_set_levels(s->log, options->debug, options->trace);
    log_to_fn(s->log, take_log, s);
    struct server_config sc = {.env = sim_env_base(s->env),
                               .log = s->log,
                               .options = options,
                               .loops = s->loops,
                               .program = "midge",
                               .pid = 1,
                               .done = on_done,
                               .open_log = on_log_options,
                               .ctx = s};
    const struct sim_host *user = sim_heap_set_user(s->refusal != NULL ? s->host : NULL);
    s->server = server_new(&sc, err);
    if (s->server != NULL)
        server_start(s->server);
    else if (s->refusal == NULL)
        sim_die("server: %s", err);
    sim_heap_set_user(user);
}

static void end(struct sim_server *s)
{
    if (s->stalled)
        sim_server_stall(s, SIM_STALL_NONE);
    if (s->server != NULL)
        server_free(s->server);
    log_free(s->log);
    s->server = NULL;
}

static void wait_for_port(struct sim_server *s)
{
    while (s->server != NULL && server_port(s->server) == 0 && (s->refusal == NULL || s->refusal[0] == '\0'))
        sim_run(s->deployment->world, MS);
}

/* Nothing that is left of the process reaches anybody. */
void sim_server_cut_off(struct sim_server *s, enum sim_end how)
{
    s->env->is_server = false;
    sim_host_power(s->host, false);
    if (s->disk == NULL)
        return;
    if (how == SIM_END_POWER)
        sim_disk_crash(s->disk);
    else
        sim_disk_kill(s->disk);
}

static void on_disk_call(void *ctx, enum sim_disk_op op, const char *path, uint64_t bytes)
{
    struct sim_server *s = ctx;
    (void)path;
    (void)bytes;
    if (s->end_in > 0 && (SIM_CHANGING_OPS & SIM_OP(op)) != 0 && --s->end_in == 0)
        sim_server_cut_off(s, s->end);
}

void sim_server_end_at(struct sim_server *s, enum sim_end how, uint64_t n)
{
    s->end = how;
    s->end_in = n;
    sim_disk_on_call(s->disk, on_disk_call, s);
}

bool sim_server_is_cut_off(const struct sim_server *s)
{
    return s->server != NULL && s->disk != NULL && sim_disk_is_off(s->disk);
}

void sim_server_wipe(struct sim_server *s)
{
    if (sim_disk_is_off(s->disk))
        sim_disk_start(s->disk);
    struct disk *d = sim_disk_base(s->disk);
    if (files_remove_tree(d, "/data/jetstream") != STORE_OK || disk_sync_dir(d, "/data") != 0)
        sim_die("the disk of server %u could not be wiped", s->number + 1);
}

void sim_server_skew(struct sim_server *s, int64_t ns)
{
    s->skew = ns;
    if (s->env != NULL)
        sim_env_skew(s->env, ns);
}

void sim_server_stall(struct sim_server *s, enum sim_stall how)
{
    sim_hold_jobs(s->host, how != SIM_STALL_NONE);
    sim_env_freeze(s->env, how == SIM_STALL_PROCESS);
    s->stalled = how != SIM_STALL_NONE;
    for (struct sim_loop *at = s->deployment->world->loops; at != NULL; at = at->next) {
        struct net_loop *l = at->ctx;
        if (at->env != s->env || at->ended || net_workers(l->group) != NULL)
            continue;
        bool worker = l->group->config.served != NULL;
        bool is_api = worker && l->index + 1 == l->group->count;
        bool hangs = how == SIM_STALL_ALL || (how == SIM_STALL_JOBS && !worker) ||
                     (how == SIM_STALL_API && (!worker || is_api));
        sim_loop_freeze(&at->base, hangs);
        atomic_store(&l->busy_since, hangs && worker ? sim_mono(s->env) : 0);
    }
}

static void end_life(struct sim_server *s)
{
    end(s);
    s->end_in = 0;
    sim_run(s->deployment->world, SECOND);
    sim_env_free(s->env);
    s->env = NULL;
}

void sim_server_end(struct sim_server *s, enum sim_end how)
{
    s->end_in = 0;
    if (how != SIM_END_STOP && !sim_server_is_cut_off(s))
        sim_server_cut_off(s, how);
    end_life(s);
}

void sim_server_stop_until(struct sim_server *s, enum sim_end how, uint64_t n)
{
    sim_server_end_at(s, how, n);
    end_life(s);
}

void sim_server_again(struct sim_server *s, const char *config)
{
    if (s->disk != NULL && sim_disk_is_off(s->disk))
        sim_disk_start(s->disk);
    sim_host_power(s->host, true);
    start(s, config);
    wait_for_port(s);
}

bool sim_server_try(struct sim_server *s, const char *config, char refusal[SIM_REFUSAL_MAX])
{
    refusal[0] = '\0';
    s->refusal = refusal;
    sim_server_again(s, config);
    bool started = s->server != NULL && refusal[0] == '\0';
    if (!started)
        sim_server_end(s, SIM_END_STOP);
    s->refusal = NULL;
    return started;
}

void sim_server_swap_disks(struct sim_server *a, struct sim_server *b)
{
    struct sim_disk *disk = a->disk;
    a->disk = b->disk;
    b->disk = disk;
}

/* ---- a world with servers ---- */

static struct sim_server *add_server(struct deployment *t, unsigned loops, bool with_disk)
{
    char ip[16];
    struct sim_server *s = calloc(1, sizeof *s);
    if (s == NULL || t->server_count == DEPLOYMENT_SERVERS)
        sim_die("too many servers");
    s->deployment = t;
    s->loops = loops;
    s->number = t->server_count;
    t->servers[t->server_count++] = s;
    snprintf(ip, sizeof ip, "10.0.0.%u", s->number + 1);
    s->host = sim_host_new(t->world, ip);
    if (with_disk)
        s->disk = sim_disk_new(t->sched);
    return s;
}

static struct sim_server *new_server(uint64_t seed, unsigned loops, const char *config,
                                     const struct sim_options *nature, bool with_disk)
{
    struct deployment *t = calloc(1, sizeof *t);
    if (t == NULL)
        sim_die("out of memory");
    t->sched = sched_new(seed);
    t->world = sim_world_new(t->sched, nature);
    t->bucket = sim_bucket_new(t->sched);
    struct sim_server *s = add_server(t, loops, with_disk);
    t->client_host = sim_host_new(t->world, "10.0.1.1");
    start(s, config);
    deployment_open_clients(t);
    wait_for_port(s);
    return s;
}

struct sim_server *sim_server_new(uint64_t seed, unsigned loops, const char *config)
{
    return sim_server_new_in(seed, loops, config, NULL);
}

struct sim_server *sim_server_new_in(uint64_t seed, unsigned loops, const char *config,
                                     const struct sim_options *nature)
{
    return new_server(seed, loops, config, nature, false);
}

struct sim_server *sim_server_with_disk(uint64_t seed, unsigned loops, const char *config)
{
    return new_server(seed, loops, config, NULL, true);
}

struct sim_server *sim_server_with_disk_in(uint64_t seed, unsigned loops, const char *config,
                                           const struct sim_options *nature)
{
    return new_server(seed, loops, config, nature, true);
}

struct sim_server *sim_server_beside(struct sim_server *other, unsigned loops, const char *config)
{
    struct sim_server *s = add_server(other->deployment, loops, other->disk != NULL);
    start(s, config);
    wait_for_port(s);
    return s;
}

uint64_t sim_server_free(struct sim_server *any)
{
    struct deployment *t = any->deployment;
    deployment_close_clients(t);
    for (unsigned i = 0; i < t->server_count; i++) {
        if (t->servers[i]->server != NULL)
            end(t->servers[i]);
    }
    sim_run(t->world, SECOND);
    uint64_t digest = sim_world_digest(t->world);
    sim_env_free(t->client_env);
    for (unsigned i = 0; i < t->server_count; i++)
        sim_env_free(t->servers[i]->env);
    sim_world_free(t->world);
    for (unsigned i = 0; i < t->server_count; i++) {
        if (t->servers[i]->disk != NULL)
            sim_disk_free(t->servers[i]->disk);
        free(t->servers[i]);
    }
    sim_bucket_free(t->bucket);
    sched_free(t->sched);
    deployment_free_clients(t);
    free(t);
    return digest;
}

struct sim_bucket *sim_server_bucket(struct sim_server *s)
{
    return s->deployment->bucket;
}

struct sim_disk *sim_server_disk(struct sim_server *s)
{
    return s->disk;
}

struct sched *sim_server_sched(struct sim_server *s)
{
    return s->deployment->sched;
}

struct sim_world *sim_server_world(struct sim_server *s)
{
    return s->deployment->world;
}

struct sim_host *sim_server_host(struct sim_server *s)
{
    return s->host;
}

struct sim_env *sim_server_env(struct sim_server *s)
{
    return s->env;
}

struct server *sim_server_core(struct sim_server *s)
{
    return s->server;
}

void sim_server_log(struct sim_server *s, FILE *f)
{
    s->deployment->log = f;
}

bool sim_server_reload(struct sim_server *s, const char *config)
{
    char err[SETTINGS_ERROR_MAX];
    return server_reload(sim_server_core(s), sim_options_of(config), err);
}

void sim_server_run(struct sim_server *s, int64_t ns)
{
    sim_run(s->deployment->world, ns);
}

void sim_server_cut(struct sim_server *s, bool cut)
{
    sim_cut(s->host, s->deployment->client_host, cut);
    sim_cut(s->deployment->client_host, s->host, cut);
}
