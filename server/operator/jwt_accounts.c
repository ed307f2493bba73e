#include "net/await.h"
#include "server/operator/jwt_accounts.h"

#include "base/duration.h"
#include "base/time_text.h"
#include "base/errtext.h"
#include "fabric/leaf/leaf_nodes.h"
#include "identity/check.h"
#include "identity/trust_count.h"
#include "base/must.h"
#include "server/operator/account_searches_private.h"
#include "server/operator/resolver_url.h"
#include "server/operator/jwt_account_demands_private.h"
#include "server/operator/jwt_account_set_private.h"
#include <errno.h>
#include <midge/quote.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

enum {
    BOOTSTRAP_RETRY_S = 1,
    TIMER_MIN_NS = 10000000, /* The minimum delay of the expiry timer. */
    /* The delay after a change until the replaced table is freed. No loop reads it by then. */
    QUIET_NS = 1000000000,
};

struct jwt_accounts {
    struct account_loader loader; /* Must be the first member. */
    struct jwt_account_demands *demands;
    struct jwt_accounts_config config;
    pthread_mutex_t lock; /* guards what follows */
    /* The set of loaded accounts, or NULL outside operator mode. */
    struct jwt_account_set *now;
    struct resolver *resolver, *next_resolver; /* next_resolver belongs to a reload that is in progress. */
    struct epoch_reader reader;                /* The epoch reader that the job uses. */

    /* The URL resolver has a lock of its own, because a loop must not wait for the job. */
    pthread_mutex_t url_lock;
    struct url_resolver *url;      /* NULL with any other resolver */
    struct url_resolver *next_url; /* of a reload in progress; guarded by `lock` */

    struct net_task kick; /* Makes the first loop set its timer again after a reload has changed `due`. */
    _Atomic bool kicked;
    /* The numbers of load requests in flight: [0] for logins, [1] in the background. */
    _Atomic int wishes[2];
    _Atomic int64_t due; /* The Unix second at which the accounts table must be rebuilt, or 0 for never. */

    /* The members below belong to the first loop. While `busy` is set, the job owns `working` and
     * `running`. */
    struct net_loop *loop; /* NULL: not started, or stopped */
    struct account_load_request *first, **last;
    struct account_load_request *working;
    struct jwt_account_task *tasks, **last_task, *running;
    size_t task_count;
    struct account_searches searches;
    bool has_source; /* There was a remote source of accounts when the job began. */
    struct net_timer timer;
    bool busy, again, held;
};

static struct log *log_of(const struct jwt_accounts *t)
{
    return t->config.host->log;
}

static int64_t seconds(const struct jwt_accounts *t)
{
    return env_wall_ns(t->config.host->env) / NS_PER_SECOND;
}

/* ---- logging the operators at startup ---- */

static void log_quoted(struct log *log, const char *what, slice value)
{
    char text[4100];
    struct codec_out out = codec_out_on(text, sizeof text);
    codec_quote(&out, slice_first(value, 1000));
    log_inf(log, "  %s: %.*s", what, LOG_SLICE(codec_out_slice(&out)));
}

static void log_time(struct log *log, const char *what, int64_t at)
{
    char text[64];
    struct tm tm;
    time_t t = (time_t)at;
    if (localtime_r(&t, &tm) == NULL || strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S %z %Z", &tm) == 0)
        snprintf(text, sizeof text, "%lld", (long long)at);
    log_inf(log, "  %s: %s", what, text);
}

/* Warns at startup about a preloaded account that fails validation, which would otherwise show only when a
 * login is refused. */
static void log_preload(struct log *log, const struct opt_preload *p, int64_t now)
{
    struct check c = {.lines = true};
    struct jwt *t = p->is_always_valid ? NULL : jwt_text_read(p->text);
    if (t == NULL)
        return; /* The JWT is known to be valid, or an allocation has failed. */
    check_jwt(&c, t);
    check_time(&c, t, now);
    jwt_unref(t);
    if (c.blocking + c.time == 0)
        return;
    log_wrn(log, "Account [%.*s] has validation issues:", LOG_SLICE(p->account));
    for (char *line = c.text; line != NULL;) {
        char *end = strchr(line, '\n');
        log_wrn(log, "  - %.*s", (int)(end != NULL ? end - line : (ptrdiff_t)strlen(line)), line);
        line = end != NULL ? end + 1 : NULL;
    }
}

void jwt_accounts_warn_of_expiry(const struct options *o, const struct options *before, struct log *log)
{
    for (size_t i = 0; i < o->operator.operator_count; i++) {
        const struct jwt *t = o->operator.operators[i];
        char time[TIME_TEXT_MAX];
        if (t->expires <= 0 || (before != NULL && opt_has_operator(&before->operator, t)))
            continue;
        time_text(duration_times(NS_PER_SECOND, t->expires), time);
        log_wrn(log,
                "Trusted operator \"%.*s\" (%.*s) has an expiration at %s; renew and reload before expiry to "
                "avoid authentication outage",
                LOG_SLICE(t->name), LOG_SLICE(t->subject), time);
    }
}

void jwt_accounts_log_operators(const struct options *o, struct log *log, int64_t now)
{
    const struct opt_operator *op = &o->operator;
    if (op->operator_count > 0)
        log_inf(log, "Trusted Operators");
    for (size_t i = 0; i < op->operator_count; i++) {
        const struct jwt *t = op->operators[i];
        log_quoted(log, "System  ", t->audience);
        log_quoted(log, "Operator", t->name);
        log_time(log, "Issued  ", t->issued);
        if (t->expires == 0)
            log_inf(log, "  Expires : Never");
        else
            log_time(log, "Expires ", t->expires);
    }
    jwt_accounts_warn_of_expiry(o, NULL, log);
    if (op->operator_count > 0 && o->system_account.len == 0)
        log_wrn(log, "Trusted Operators should utilize a System Account");
    for (size_t i = 0; op->operator_count > 0 && i < op->preload_count; i++)
        log_preload(log, &op->preloads[i], now);
}

/* ---- startup and reload ---- */

void jwt_accounts_lock(struct jwt_accounts *t)
{
    pthread_mutex_lock(&t->lock);
}

void jwt_accounts_unlock(struct jwt_accounts *t)
{
    pthread_mutex_unlock(&t->lock);
}

/* Adds a placeholder JWT for the system account, and returns whether it could. Without one, no system user
 * could log in to push the real JWT. */
static bool bootstrap(struct jwt_account_set *s, const struct options *o)
{
    const struct opt_operator *op = &o->operator;
    struct jwt *t = NULL;
    for (size_t i = 0; t == NULL && i < op->operator_count && op->resolver.kind != OPT_RESOLVER_MEMORY; i++) {
        const struct operator_claims *c = &op->operators[i]->operator;
        if (!c->strict || c->signing_keys.count > 0)
            t = jwt_of_bootstrap(c->strict ? c->signing_keys.items[0] : op->operators[i]->subject,
                                 slice_str(s->system));
    }
    if (t == NULL)
        return false;
    bool ok = jwt_account_set_put(s, t, 0) == NULL;
    s->bootstrapping = ok;
    jwt_unref(t);
    if (ok)
        log_inf(s->log, "Using bootstrapping system account");
    return ok;
}

/* Copies an account's JWT from the running set into `s`. Returns false if the account is not loaded, has only
 * the bootstrap JWT, or is no longer trusted. */
static bool carry_over(const struct jwt_accounts *t, struct jwt_account_set *s, slice account, int64_t now)
{
    struct jwt *was = t->now == NULL ? NULL : jwt_account_set_find(t->now, account);
    if (was == NULL || (t->now->bootstrapping && slice_eq_str(account, t->now->system)))
        return false;
    return jwt_account_set_put(s, was, now) == NULL;
}

/* A cache evicts the JWTs of accounts that still exist, so a missing file does not remove the account. */
static bool keep_uncached(const struct jwt_accounts *t, struct jwt_account_set *s, const struct resolver *r,
                          slice account, int64_t now)
{
    return resolver_kind(r) == OPT_RESOLVER_CACHE && carry_over(t, s, account, now);
}

static bool load_system(const struct jwt_accounts *t, struct jwt_account_set *s, struct resolver *r,
                        const struct options *o, int64_t now, char err[SETTINGS_ERROR_MAX])
{
    char why[RESOLVER_ERROR_MAX];
    if (s->system[0] == '\0')
        return true;
    if (jwt_account_set_find(s, slice_str(s->system)) != NULL)
        return true;
    const char *fault = jwt_account_set_load(s, r, slice_str(s->system), now, why);
    if (fault == NULL || keep_uncached(t, s, r, slice_str(s->system), now) || bootstrap(s, o))
        return true;
    snprintf(err, SETTINGS_ERROR_MAX, "error resolving system account: %.400s", fault);
    return false;
}

struct stored {
    struct jwt_account_set *set;
    struct resolver *resolver;
    int64_t now;
};

static int on_stored(void *ctx, const char *name, bool is_dir)
{
    struct stored *s = ctx;
    char why[RESOLVER_ERROR_MAX];
    slice account = slice_str(name);
    if (is_dir && codec_nkey_is(account, CODEC_NKEY_ACCOUNT) && jwt_account_set_find(s->set, account) == NULL)
        /* If this fails, the account is loaded at its first login. */
        jwt_account_set_load(s->set, s->resolver, account, s->now, why);
    return 0;
}

/* Loads the accounts that have data in the JetStream store, because their streams run without any login. */
static void load_stored(struct jwt_accounts *t, struct jwt_account_set *s, struct resolver *r,
                        const struct options *o, int64_t now)
{
    char path[DISK_PATH_MAX];
    struct stored stored = {s, r, now};
    if (!o->jetstream.enabled || o->jetstream.store_dir.len == 0)
        return;
    int n = snprintf(path, sizeof path, "%.*s/jetstream", LOG_SLICE(o->jetstream.store_dir));
    const int rc = n > 0 && (size_t)n < sizeof path
                       ? disk_list(t->config.host->env->disk, path, on_stored, &stored)
                       : -ENAMETOOLONG;
    if (rc < 0 && rc != -ENOENT) /* The directory does not exist before the first start. */
        log_wrn(
            t->config.host->log,
            "The accounts of the JetStream store cannot be listed, so each is loaded at its first login: %s",
            errtext(rc, (char[ERRTEXT_MAX]){0}));
}

/* A leaf remote connects without a local login. An account that only a remote resolver has is fetched when
 * the remote is dialled. */
static void load_remotes(struct jwt_account_set *s, struct resolver *r, const struct options *o, int64_t now)
{
    char why[RESOLVER_ERROR_MAX];
    for (size_t i = 0; i < o->leafnodes.remote_count; i++) {
        slice account = o->leafnodes.remotes[i].account;
        if (jwt_account_set_find(s, account) == NULL)
            jwt_account_set_load(s, r, account, now, why);
    }
}

/* In a reload, loads the currently loaded accounts into the new set `s`, and logs as removed those that the
 * new resolver lacks. An account keeps its JWT if the resolver's is older. */
static void reload_accounts_into_new_set(struct jwt_accounts *t, struct jwt_account_set *s,
                                         struct resolver *r, int64_t now)
{
    char why[RESOLVER_ERROR_MAX];
    for (size_t i = 0; t->now != NULL && i < t->now->count; i++) {
        struct jwt *was = t->now->list[i];
        if (jwt_account_set_find(s, was->subject) == NULL &&
            jwt_account_set_load_again(s, r, was, now, why) != NULL &&
            !keep_uncached(t, s, r, was->subject, now))
            log_inf(s->log, "Reloaded: deleting account [removed]: \"%.*s\"", LOG_SLICE(was->subject));
        const struct jwt *loaded = jwt_account_set_find(s, was->subject);
        if (loaded != NULL && loaded->issued < was->issued)
            carry_over(t, s, was->subject, now);
    }
}

/* Reuses the old set's struct jwt for each unchanged JWT, so that the account's connections are not
 * authorized again. */
static void reuse_unchanged_jwts(const struct jwt_account_set *old, struct jwt_account_set *s)
{
    for (size_t i = 0; old != NULL && i < s->count; i++) {
        struct jwt *was = jwt_account_set_find(old, s->list[i]->subject);
        if (was == NULL || memcmp(was->hash, s->list[i]->hash, sizeof was->hash) != 0)
            continue;
        jwt_unref(s->list[i]);
        s->list[i] = jwt_ref(was);
    }
}

/* Fills the new set for a URL resolver. Loaded accounts are carried over without a request, and only a
 * missing system account is fetched. */
static void prepare_url_accounts(struct jwt_accounts *t, struct jwt_account_set *s,
                                 const struct url_resolver *url, int64_t now)
{
    char err[JWT_ERROR_MAX];
    size_t len;
    for (size_t i = 0; t->now != NULL && i < t->now->count; i++)
        carry_over(t, s, t->now->list[i]->subject, now);
    if (s->system[0] == '\0' || jwt_account_set_find(s, slice_str(s->system)) != NULL)
        return;
    uint8_t *text = url_resolver_get(url, s->system, &len, err);
    struct jwt *token = text == NULL ? NULL : jwt_read_kind(slice_make(text, len), JWT_ACCOUNT, err);
    if (token != NULL && slice_eq_str(token->subject, s->system))
        jwt_account_set_put(s, token, now);
    else
        log_wrn(s->log, "Account fetch failed: %s", err);
    jwt_unref(token);
    free(text);
}

/* Creates the URL resolver of the next configuration, if that has one. At start-up the account server must
 * answer. */
static bool prepare_url_resolver(struct jwt_accounts *t, const struct opt_resolver *o,
                                 char err[SETTINGS_ERROR_MAX])
{
    char why[JWT_ERROR_MAX];
    size_t len;
    url_resolver_drop(t->next_url);
    t->next_url = NULL;
    if (o->kind != OPT_RESOLVER_URL)
        return true;
    t->next_url = url_resolver_new(t->config.host->env, t->config.host->ocsp, o, err);
    if (t->next_url == NULL || t->now != NULL)
        return t->next_url != NULL;
    uint8_t *body = url_resolver_get(t->next_url, "", &len, why);
    bool answered = body != NULL;
    if (!answered)
        snprintf(err, SETTINGS_ERROR_MAX, "%.400s", why);
    free(body);
    return answered;
}

struct url_resolver *jwt_accounts_url_resolver(struct jwt_accounts *t)
{
    pthread_mutex_lock(&t->url_lock);
    struct url_resolver *url = url_resolver_ref(t->url);
    pthread_mutex_unlock(&t->url_lock);
    return url;
}

bool jwt_accounts_prepare(struct jwt_accounts *t, const struct options *o, struct jwt_account_set **set,
                          char err[SETTINGS_ERROR_MAX])
{
    char why[RESOLVER_ERROR_MAX] = "";
    int64_t now = seconds(t);
    *set = NULL;
    if (!opt_operator_mode(&o->operator))
        return true;
    const struct options *running = t->now == NULL ? NULL : settings_options(client_settings(t->config.host));
    const char *untimely = opt_operator_check_times(o, running, now);
    if (untimely != NULL)
        snprintf(err, SETTINGS_ERROR_MAX, "%s", untimely);
    if (untimely != NULL || !prepare_url_resolver(t, &o->operator.resolver, err))
        return false;
    struct jwt_account_set *s = jwt_account_set_new(o, log_of(t), err);
    if (s == NULL)
        return false;
    struct resolver *r = resolver_open(&o->operator, s->trust, t->config.host->env->disk, now, why);
    if (r == NULL)
        snprintf(err, SETTINGS_ERROR_MAX, "%.400s", why);
    else
        resolver_inherit_newer_jwts(r, t->resolver);
    if (r != NULL && resolver_kind(r) == OPT_RESOLVER_URL)
        prepare_url_accounts(t, s, t->next_url, now);
    if (r == NULL || !load_system(t, s, r, o, now, err)) {
        resolver_close(r);
        jwt_account_set_free(s);
        return false;
    }
    reload_accounts_into_new_set(t, s, r, now);
    load_stored(t, s, r, o, now);
    load_remotes(s, r, o, now);
    reuse_unchanged_jwts(t->now, s);
    resolver_close(t->next_resolver);
    t->next_resolver = r;
    *set = s;
    return true;
}

/* [locked] */
static void update_rebuild_time(struct jwt_accounts *t)
{
    int64_t at = t->now == NULL ? 0 : t->now->bootstrapping ? seconds(t) + BOOTSTRAP_RETRY_S : t->now->next;
    atomic_store(&t->due, at);
}

static void on_kick(struct net_task *task, struct net_loop *l);

void jwt_accounts_commit(struct jwt_accounts *t, struct jwt_account_set *set)
{
    if (set != NULL && t->now != NULL)
        trust_count_refusals(set->trust, trust_refusals(t->now->trust));
    jwt_account_set_free(t->now);
    t->now = set;
    resolver_close(t->resolver);
    t->resolver = t->next_resolver;
    t->next_resolver = NULL;
    pthread_mutex_lock(&t->url_lock);
    struct url_resolver *old_url = t->url;
    t->url = t->next_url;
    pthread_mutex_unlock(&t->url_lock);
    t->next_url = NULL;
    url_resolver_drop(old_url);
    update_rebuild_time(t);
    struct net_loops *loops = t->config.host->loops;
    if (loops != NULL && !atomic_exchange(&t->kicked, true)) {
        t->kick.fn = on_kick;
        net_post(&loops->loops[0], &t->kick);
    }
}

/* ---- the job ---- */

/* [job, locked] */
static bool publish(struct jwt_accounts *t, struct jwt_account_set *s)
{
    char err[SETTINGS_ERROR_MAX] = "out of memory";
    struct client_host *h = t->config.host;
    epoch_enter(&t->reader);
    struct accounts *table = settings_accounts(
        settings_options(client_settings(h)), h, t->config.slots, t->config.last_account_id,
        accounts_now(&h->accounts), &t->reader, (struct settings_jwts){jwt_account_set_describe, s}, err);
    struct import_set *imports = table == NULL ? NULL : imports_prepare(t->config.imports, table, &t->reader);
    if (imports != NULL)
        imports_publish(t->config.imports, imports, h->loops);
    else if (table != NULL)
        accounts_free(table, &t->reader);
    epoch_leave(&t->reader);
    epoch_collect(&t->reader, SIZE_MAX); /* No limit is needed, because this thread serves no connections. */
    if (imports == NULL) {
        log_err(log_of(t), "Accounts are not updated: %s", err);
        return false;
    }
    jwt_account_set_free(t->now);
    t->now = s;
    return true;
}

static bool load_requested(struct jwt_accounts *t, struct jwt_account_set *s, int64_t now)
{
    char why[RESOLVER_ERROR_MAX];
    size_t loaded = 0;
    for (struct account_load_request *w = t->working; w != NULL; w = w->next) {
        slice account = slice_str(w->account);
        w->found = jwt_account_set_is_usable(s, account, now);
        /* A cached file may have missed a revocation, so other servers are asked first. */
        if (w->found || (t->has_source && resolver_kind(t->resolver) == OPT_RESOLVER_CACHE))
            continue;
        w->found = jwt_account_set_refresh(s, t->resolver, account, now, why);
        loaded += w->found;
    }
    jwt_account_set_load_ahead(s, t->resolver, loaded, now);
    return (s->bootstrapping &&
            jwt_account_set_load(s, t->resolver, slice_str(s->system), now, why) == NULL) ||
           loaded > 0;
}

static bool run_tasks(struct jwt_accounts *t, struct jwt_account_set *s, int64_t now)
{
    struct jwt_account_work w = {.set = s, .resolver = t->resolver, .demands = t->demands, .now = now};
    for (struct jwt_account_task *task = t->running; task != NULL; task = task->next)
        task->run(task, &w);
    return w.changed;
}

static void work(void *ctx)
{
    struct jwt_accounts *t = ctx;
    int64_t now = seconds(t);
    bool changed = false;
    epoch_collect(&t->reader, SIZE_MAX);
    jwt_accounts_lock(t);
    struct jwt_account_set *s = t->now == NULL ? NULL : jwt_account_set_copy(t->now);
    if (s != NULL) {
        bool due = s->next > 0 && s->next <= now, bootstrapping = s->bootstrapping;
        bool asked = run_tasks(t, s, now), wished = load_requested(t, s, now);
        /* The real JWT has been pushed, or the resolver has it now. */
        if (bootstrapping && !s->bootstrapping)
            log_inf(log_of(t), "System account fetched and updated");
        changed = (asked || wished || due) && publish(t, s);
    }
    if (!changed)
        jwt_account_set_free(s);
    update_rebuild_time(t);
    jwt_accounts_unlock(t);
    if (!changed)
        return;
    epoch_enter(&t->reader);
    t->config.changed(t->config.ctx);
    epoch_leave(&t->reader);
}

/* ---- the first loop ---- */

static void begin(struct jwt_accounts *t);

static void on_time(void *ctx)
{
    struct jwt_accounts *t = ctx;
    t->again = true;
    begin(t);
}

static void answer_now(struct jwt_accounts *t, struct account_load_request *w)
{
    while (w != NULL) {
        struct account_load_request *next = w->next;
        atomic_fetch_sub(&t->wishes[w->background], 1);
        w->task.fn = w->done;
        net_post(w->loop, &w->task);
        w = next;
    }
}

struct granted {
    struct jwt_accounts *jwt_accounts;
    struct account_load_request *first;
};

static void on_loops_updated(void *ctx, bool stalled)
{
    struct granted *g = ctx;
    (void)stalled; /* Logins do not wait for a disk. */
    answer_now(g->jwt_accounts, g->first);
    free(g);
}

/* Completes a list of load requests. A success is reported only after all loops have seen the new account,
 * because an admitted client may send a JetStream request at once. */
static void answer(struct jwt_accounts *t, struct account_load_request *w)
{
    bool wait = w != NULL && w->found && t->loop != NULL && !t->loop->stopping;
    struct granted *g = wait ? must_malloc(sizeof *g) : NULL;
    if (g != NULL) {
        *g = (struct granted){t, w};
        net_await_all(t->loop, on_loops_updated, g);
        return;
    }
    answer_now(t, w);
}

static void finish(struct jwt_accounts *t, struct jwt_account_task *task)
{
    while (task != NULL) {
        struct jwt_account_task *next = task->next;
        t->task_count--;
        task->done(task);
        task = next;
    }
}

/* Completes the requests that the job has satisfied, and passes the others to the remote source. */
static void dispatch_load_results(struct jwt_accounts *t, struct account_load_request *w)
{
    struct account_load_request *found = NULL, **last = &found;
    for (struct account_load_request *next; w != NULL; w = next) {
        next = w->next;
        w->next = NULL;
        if (w->found) {
            *last = w;
            last = &w->next;
        } else if (t->searches.source != NULL && t->loop != NULL) {
            account_searches_add(&t->searches, w);
        } else {
            w->busy = t->loop == NULL;
            jwt_accounts_finish_load(t, w);
        }
    }
    answer(t, found);
}

void jwt_accounts_finish_load(struct jwt_accounts *t, struct account_load_request *w)
{
    if (w->busy && !w->background)
        log_limited_key(log_of(t), LOG_WRN, SLICE_LIT("account overload"),
                        "Account fetch failed: the resolver is too busy for %s", w->account);
    else if (!w->found && w->background)
        log_limited_key(
            log_of(t), LOG_WRN, SLICE_LIT("account demand"),
            "Account fetch failed: the resolver has no usable JWT for %s, which another server uses",
            w->account);
    else if (!w->found)
        log_limited_key(log_of(t), LOG_WRN, SLICE_LIT("account login"),
                        "Account fetch failed: no JWT found for %s", w->account);
    answer(t, w);
}

/* Completes requests for which no job can run. */
static void refuse(struct jwt_accounts *t, struct account_load_request *first)
{
    for (struct account_load_request *w = first; w != NULL; w = w->next)
        w->busy = true;
    answer_now(t, first);
}

/* Sets the timer that runs the job again: at the next expiry in the set, or after QUIET_NS if the job still
 * has replaced tables to free. */
static void arm(struct jwt_accounts *t)
{
    int64_t next = atomic_load(&t->due), wait = INT64_MAX;
    if (!t->busy && t->reader.backlog > 0)
        wait = QUIET_NS;
    if (next != 0 && next - seconds(t) <= INT32_MAX) {
        int64_t left = next * NS_PER_SECOND - env_wall_ns(t->config.host->env);
        left = left > TIMER_MIN_NS ? left : TIMER_MIN_NS;
        wait = left < wait ? left : wait;
    }
    if (wait < INT64_MAX)
        net_arm(t->loop, &t->timer, t->loop->now + wait, on_time, t);
}

static void on_kick(struct net_task *task, struct net_loop *)
{
    struct jwt_accounts *t =
        (struct jwt_accounts *)(void *)((uint8_t *)task - offsetof(struct jwt_accounts, kick));
    atomic_store(&t->kicked, false);
    if (t->loop != NULL)
        arm(t);
}

static void done(void *ctx)
{
    struct jwt_accounts *t = ctx;
    struct account_load_request *w = t->working;
    struct jwt_account_task *tasks = t->running;
    t->working = NULL;
    t->running = NULL;
    t->busy = false;
    if (t->loop != NULL)
        net_enter(t->loop);
    finish(t, tasks);
    dispatch_load_results(t, w);
    if (t->loop == NULL) /* The loader was stopped while the job ran. */
        return;
    arm(t);
    begin(t);
}

static void begin(struct jwt_accounts *t)
{
    if (t->busy || t->held || t->loop == NULL || (t->first == NULL && t->tasks == NULL && !t->again))
        return;
    t->working = t->first;
    t->first = NULL;
    t->last = &t->first;
    t->running = t->tasks;
    t->tasks = NULL;
    t->last_task = &t->tasks;
    t->busy = true;
    t->again = false;
    t->has_source = t->searches.source != NULL;
    /* With `waits` the job gets a thread of its own, which reuses the malloc heap that the previous job has
     * left. Each thread of the ordinary pool has its own heap, and large tables would fragment all of
     * them. */
    const struct env_job job = {.work = work, .done = done, .ctx = t, .waits = true};
    if (env_job(t->loop->el, &job) >= 0)
        return;
    /* The job could not be started, so the requests are refused as busy. */
    struct account_load_request *w = t->working;
    struct jwt_account_task *tasks = t->running;
    t->working = NULL;
    t->running = NULL;
    t->busy = false;
    refuse(t, w);
    finish(t, tasks);
}

bool jwt_accounts_submit(struct jwt_accounts *t, struct jwt_account_task *task)
{
    if (t->loop == NULL || t->task_count == JWT_ACCOUNTS_TASKS_MAX)
        return false;
    t->task_count++;
    task->next = NULL;
    *t->last_task = task;
    t->last_task = &task->next;
    begin(t);
    return true;
}

void jwt_accounts_hold(struct jwt_accounts *t, bool on)
{
    t->held = on;
    begin(t);
}

struct account_searches *jwt_accounts_searches(struct jwt_accounts *t)
{
    return &t->searches;
}

static void on_load_request(struct net_task *task, struct net_loop *)
{
    struct account_load_request *w = (struct account_load_request *)task;
    struct jwt_accounts *t = w->owner;
    w->next = NULL;
    if (t->loop == NULL) {
        refuse(t, w);
        return;
    }
    *t->last = w;
    t->last = &w->next;
    begin(t);
}

static bool fetch(struct account_loader *loader, struct account_load_request *w)
{
    struct jwt_accounts *t = (struct jwt_accounts *)loader;
    if (atomic_fetch_add(&t->wishes[w->background], 1) >=
        (w->background ? JWT_ACCOUNT_DEMANDS_MAX : JWT_ACCOUNTS_LOGINS_MAX)) {
        atomic_fetch_sub(&t->wishes[w->background], 1);
        w->busy = true;
        return false;
    }
    w->found = w->busy = false;
    w->owner = t;
    w->done = w->task.fn;
    w->task.fn = on_load_request;
    net_post(&t->config.host->loops->loops[0], &w->task);
    return true;
}

static void demand(struct account_loader *loader, slice account)
{
    jwt_account_demands_add(((struct jwt_accounts *)loader)->demands, account);
}

static bool is_gone(struct account_loader *loader, slice account)
{
    struct jwt_accounts *t = (struct jwt_accounts *)loader;
    return jwt_account_demands_is_missing(t->demands, account);
}

void jwt_accounts_start(struct jwt_accounts *t, struct net_loop *first)
{
    t->loop = first;
    account_searches_start(&t->searches, t, t->config.host, first);
    jwt_account_demands_run_on(t->demands, first);
    arm(t);
}

void jwt_accounts_stop(struct jwt_accounts *t)
{
    if (t->loop == NULL)
        return;
    net_disarm(t->loop, &t->timer);
    t->loop = NULL;
    jwt_account_demands_run_on(t->demands, NULL);
    struct jwt_account_task *tasks = t->tasks;
    refuse(t, t->first);
    t->first = NULL;
    t->last = &t->first;
    t->tasks = NULL;
    t->last_task = &t->tasks;
    account_searches_stop(&t->searches);
    finish(t, tasks);
}

/* ---- lifecycle ---- */

struct jwt_accounts *jwt_accounts_new(const struct jwt_accounts_config *cfg)
{
    struct jwt_accounts *t = must_aligned_alloc(alignof(struct jwt_accounts), sizeof *t);
    memset(t, 0, sizeof *t);
    t->loader = (struct account_loader){.fetch = fetch, .demand = demand, .is_gone = is_gone};
    t->demands = jwt_account_demands_new(cfg->host->env, &t->loader);
    t->config = *cfg;
    t->last = &t->first;
    t->last_task = &t->tasks;
    pthread_mutex_init(&t->lock, NULL);
    pthread_mutex_init(&t->url_lock, NULL);
    epoch_reader_join(&t->reader, cfg->epochs);
    cfg->host->accounts.loader = &t->loader;
    return t;
}

void jwt_accounts_free(struct jwt_accounts *t)
{
    if (t == NULL)
        return;
    jwt_account_set_free(t->now);
    resolver_close(t->resolver);
    resolver_close(t->next_resolver);
    jwt_account_demands_free(t->demands);
    account_searches_free(&t->searches);
    epoch_reader_leave(&t->reader);
    url_resolver_drop(t->url);
    url_resolver_drop(t->next_url);
    pthread_mutex_destroy(&t->url_lock);
    pthread_mutex_destroy(&t->lock);
    free(t);
}
