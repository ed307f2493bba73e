#include "server/oidc/key_service.h"

#include "account/oidc/document.h"
#include "base/container_of.h"
#include "base/duration.h"
#include "base/errtext.h"
#include "base/must.h"
#include "server/oidc/fetch.h"
#include "server/oidc/saved_keys.h"

#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#define RETRY_MAX_NS  (30 * NS_PER_SECOND)
#define DEMAND_GAP_NS (10 * NS_PER_SECOND)

/* The key ring of one issuer: its keys, and the state of fetching them. The service's lock guards the
 * members, except where they say otherwise. */
struct ring {
    struct ring *next;
    struct service *service;
    struct arena *arena;       /* owns this struct */
    struct oidc_issuer issuer; /* a copy of what oidc_fetch reads; it never changes */
    /* The directory of the saved keys, or empty if keys are not saved. It never changes. */
    slice directory;
    struct oidc_keys *keys;
    /* The Unix second at which keys that were loaded from `directory` expire. It is 0 for fetched keys. */
    int64_t keys_until;
    int64_t due;         /* The monotonic time of the next fetch. It is ignored while a fetch runs. */
    int64_t next_demand; /* before this time, no token causes a fetch */
    int64_t pause;       /* The retry delay after the last failure, or 0 after a success. */
    uint64_t fetches;
    bool fetching;
    /* The keys date from before the last reload or the start, and open connections were checked against
     * them. */
    bool has_inherited_keys;
    /* The ring has been removed from the service, or the server is stopping. This cancels a running fetch. */
    atomic_bool dropped;
    char problem[OIDC_ERROR_MAX];
    /* The members below belong to the fetch job while it runs. */
    bool may_load; /* The ring had no keys when the job began. */
    struct oidc_keys *fetched, *loaded;
    int64_t loaded_until;
    int save_result, last_save_result;
    char error[OIDC_ERROR_MAX];
};

struct service {
    struct oidc_key_source source;
    struct env *env;
    struct log *log;
    void (*keys_changed)(void *ctx);
    void *ctx;
    pthread_mutex_t lock;
    struct ring *rings;
    struct net_loop *loop; /* NULL before the start and after the stop */
    struct net_task wake;
    bool woken; /* `wake` is posted */
    struct net_timer timer;
};

static struct service *service_of(struct oidc_key_source *source)
{
    return CONTAINER_OF(source, struct service, source);
}

/* ---- rings ---- */

static bool has_same_origin(const struct oidc_issuer *a, const struct oidc_issuer *b)
{
    bool discovers = a->keys.file.len == 0 && a->keys.url.len == 0;
    return slice_eq(a->name, b->name) && slice_eq(a->keys.file, b->keys.file) &&
           slice_eq(a->keys.url, b->keys.url) &&
           (!discovers || slice_eq(a->discovery_url, b->discovery_url)) &&
           slice_eq(a->keys.ca_file, b->keys.ca_file) && slice_eq(a->keys.token_file, b->keys.token_file);
}

static struct ring *find_ring(const struct service *s, const struct oidc_issuer *issuer)
{
    struct ring *r = s->rings;
    while (r != NULL && !has_same_origin(&r->issuer, issuer))
        r = r->next;
    return r;
}

static struct ring *new_ring(struct service *s, const struct oidc_issuer *issuer, slice directory)
{
    struct arena *arena = arena_new(0);
    struct ring *r = arena_alloc(arena, sizeof *r);
    if (r != NULL) {
        r->service = s;
        r->arena = arena;
        r->directory = issuer->keys.file.len > 0 ? SLICE_EMPTY : arena_copy(arena, directory);
        r->issuer = (struct oidc_issuer){.name = arena_copy(arena, issuer->name),
                                         .discovery_url = arena_copy(arena, issuer->discovery_url),
                                         .keys = {.file = arena_copy(arena, issuer->keys.file),
                                                  .url = arena_copy(arena, issuer->keys.url),
                                                  .ca_file = arena_copy(arena, issuer->keys.ca_file),
                                                  .token_file = arena_copy(arena, issuer->keys.token_file),
                                                  .refresh = issuer->keys.refresh}};
    }
    if (r != NULL && !arena_failed(arena))
        return r;
    arena_free(arena);
    return NULL;
}

static void free_ring(struct ring *r)
{
    oidc_keys_unref(r->keys);
    oidc_keys_unref(r->fetched);
    oidc_keys_unref(r->loaded);
    arena_free(r->arena);
}

/* Cancels and frees the rings of a list. A ring whose job is running is freed when the job ends. */
static void drop_rings(struct ring *list)
{
    for (struct ring *r = list, *next; r != NULL; r = next) {
        next = r->next;
        atomic_store(&r->dropped, true);
        if (!r->fetching)
            free_ring(r);
    }
}

static int64_t unix_time(const struct service *s)
{
    return env_wall_ns(s->env) / NS_PER_SECOND;
}

static void drop_old_keys(struct ring *r)
{
    if (r->keys_until == 0 || unix_time(r->service) < r->keys_until)
        return;
    log_wrn(r->service->log, "The saved keys of the OIDC issuer %s are a day old. Its users cannot log in",
            oidc_quote(r->issuer.name).text);
    oidc_keys_unref(r->keys);
    r->keys = NULL;
    r->keys_until = 0;
}

/* Logs a new failure of the job to save the keys, and installs the saved keys if the job has loaded them. */
static void apply_saved_keys(struct ring *r)
{
    char reason[ERRTEXT_MAX];
    if (r->save_result != 0 && r->last_save_result == 0)
        log_wrn(r->service->log, "Cannot save the keys of the OIDC issuer %s in %s: %s",
                oidc_quote(r->issuer.name).text, oidc_quote(r->directory).text,
                errtext(r->save_result, reason));
    r->last_save_result = r->save_result;
    if (r->loaded != NULL) {
        log_inf(r->service->log, "Using the saved keys of the OIDC issuer %s",
                oidc_quote(r->issuer.name).text);
        r->keys = r->loaded;
        r->keys_until = r->loaded_until;
        r->has_inherited_keys = true;
        r->loaded = NULL;
    }
    drop_old_keys(r);
}

/* Records the end of a fetch, and takes the reference to `keys`. A set without a usable key replaces the old
 * one too, because the issuer has withdrawn those keys. */
static void apply_fetch_result(struct ring *r, struct oidc_keys *keys, const char *error)
{
    struct log *log = r->service->log;
    const char *problem = keys == NULL ? error : oidc_keys_count(keys) == 0 ? "it has no usable key" : "";
    if (keys != NULL) {
        oidc_keys_unref(r->keys);
        r->keys = keys;
        r->keys_until = 0;
    }
    if (problem[0] != '\0' && r->problem[0] == '\0')
        log_inf(log, "Cannot get the keys of the OIDC issuer %s: %s. %s", oidc_quote(r->issuer.name).text,
                problem,
                oidc_keys_count(r->keys) > 0 ? "Its known keys stay in use" : "Its users cannot log in");
    else if (problem[0] == '\0' && (r->problem[0] != '\0' || r->fetches == 0))
        log_inf(log, "Got the keys of the OIDC issuer %s (%zu)", oidc_quote(r->issuer.name).text,
                oidc_keys_count(keys));
    snprintf(r->problem, sizeof r->problem, "%s", problem);
    r->fetches++;
    r->pause = problem[0] == '\0' ? 0 : r->pause == 0 ? NS_PER_SECOND : 2 * r->pause;
    r->pause = r->pause < RETRY_MAX_NS ? r->pause : RETRY_MAX_NS;
    int64_t wait = r->pause > 0 && r->pause < r->issuer.keys.refresh ? r->pause : r->issuer.keys.refresh;
    r->due = env_mono_ns(r->service->env) + wait;
}

/* ---- the first loop ---- */

static void start_due_fetches(void *ctx);

static void fetch(void *ctx)
{
    struct ring *r = ctx;
    r->fetched = oidc_fetch(r->service->env, &r->issuer, &r->dropped, r->error);
    if (r->directory.len == 0 || atomic_load(&r->dropped))
        return;
    if (r->fetched != NULL)
        r->save_result = oidc_save_keys(r->directory, &r->issuer, r->fetched, unix_time(r->service));
    else if (r->may_load)
        r->loaded = oidc_load_keys(r->directory, &r->issuer, unix_time(r->service), &r->loaded_until);
}

static void fetch_done(void *ctx)
{
    struct ring *r = ctx;
    struct service *s = r->service;
    pthread_mutex_lock(&s->lock);
    bool changed = false;
    r->fetching = false;
    if (atomic_load(&r->dropped)) {
        free_ring(r);
    } else {
        if (r->has_inherited_keys && r->fetched != NULL) {
            changed = oidc_keys_fingerprint(r->fetched) != oidc_keys_fingerprint(r->keys);
            r->has_inherited_keys = false;
        }
        apply_saved_keys(r);
        apply_fetch_result(r, r->fetched, r->error);
        r->fetched = NULL;
    }
    struct net_loop *loop = s->loop;
    pthread_mutex_unlock(&s->lock);
    if (loop != NULL) {
        net_enter(loop);
        start_due_fetches(s);
        if (changed)
            s->keys_changed(s->ctx);
    }
}

/* Starts the fetches that are due, and sets the timer for the next one. */
static void start_due_fetches(void *ctx)
{
    struct service *s = ctx;
    int64_t next = INT64_MAX, now = env_mono_ns(s->env);
    pthread_mutex_lock(&s->lock);
    for (struct ring *r = s->loop == NULL ? NULL : s->rings; r != NULL; r = r->next) {
        if (!r->fetching && r->due <= now) {
            const struct env_job job = {.work = fetch, .done = fetch_done, .ctx = r, .waits = true};
            r->may_load = r->keys == NULL;
            r->fetching = env_job(s->loop->el, &job) >= 0;
            r->due = now + NS_PER_SECOND; /* The time of a retry, if the job queue was full. */
        }
        next = !r->fetching && r->due < next ? r->due : next;
    }

    if (next != INT64_MAX)
        net_arm(s->loop, &s->timer, next, start_due_fetches, s);
    pthread_mutex_unlock(&s->lock);
}

static void on_wake(struct net_task *task, struct net_loop *)
{
    struct service *s = CONTAINER_OF(task, struct service, wake);
    pthread_mutex_lock(&s->lock);
    s->woken = false;
    pthread_mutex_unlock(&s->lock);
    start_due_fetches(s);
}

/* [under the lock] */
static void wake(struct service *s)
{
    if (s->loop == NULL || s->woken)
        return;
    s->woken = true;
    s->wake.fn = on_wake;
    net_post(s->loop, &s->wake);
}

void oidc_service_start(struct oidc_key_source *service, struct net_loop *loop)
{
    struct service *s = service_of(service);
    pthread_mutex_lock(&s->lock);
    s->loop = loop;
    pthread_mutex_unlock(&s->lock);
    start_due_fetches(s);
}

void oidc_service_stop(struct oidc_key_source *service)
{
    struct service *s = service_of(service);
    pthread_mutex_lock(&s->lock);
    if (s->loop != NULL)
        net_disarm(s->loop, &s->timer);
    s->loop = NULL;
    drop_rings(s->rings);
    s->rings = NULL;
    pthread_mutex_unlock(&s->lock);
}

/* ---- logins ---- */

static struct oidc_keys *keys_of(struct oidc_key_source *source, const struct oidc_issuer *issuer)
{
    struct service *s = service_of(source);
    pthread_mutex_lock(&s->lock);
    struct ring *r = find_ring(s, issuer);
    if (r != NULL)
        drop_old_keys(r);
    struct oidc_keys *keys = r == NULL ? NULL : oidc_keys_ref(r->keys);
    pthread_mutex_unlock(&s->lock);
    return keys;
}

static bool schedule_early_fetch(struct ring *r, int64_t seen)
{
    int64_t now = env_mono_ns(r->service->env), at = r->next_demand > now ? r->next_demand : now;
    if (r->fetching || r->due <= now || oidc_keys_time(r->keys) > seen)
        return true;
    if (at >= r->due)
        return false;
    r->due = at;
    r->next_demand = at + (r->issuer.keys.file.len > 0 ? NS_PER_SECOND : DEMAND_GAP_NS);
    wake(r->service);
    return at == now;
}

static bool renew(struct oidc_key_source *source, const struct oidc_issuer *issuer, int64_t seen)
{
    struct service *s = service_of(source);
    pthread_mutex_lock(&s->lock);
    struct ring *r = find_ring(s, issuer);
    bool coming = r != NULL && schedule_early_fetch(r, seen);
    pthread_mutex_unlock(&s->lock);
    return coming;
}

/* ---- the control thread ---- */

struct oidc_key_source *oidc_service_new(struct env *env, struct log *log, void (*keys_changed)(void *ctx),
                                         void *ctx)
{
    struct service *s = must_malloc(sizeof *s);
    *s = (struct service){.source = {.keys = keys_of, .renew = renew},
                          .env = env,
                          .log = log,
                          .keys_changed = keys_changed,
                          .ctx = ctx};
    pthread_mutex_init(&s->lock, NULL);
    return &s->source;
}

void oidc_service_free(struct oidc_key_source *service)
{
    if (service == NULL)
        return;
    struct service *s = service_of(service);
    drop_rings(s->rings);
    pthread_mutex_destroy(&s->lock);
    free(s);
}

/* Returns a new ring, or NULL on allocation failure. For an issuer with a key file, the ring starts with the
 * keys that the configuration has read. A reload thus checks its connections against the file's new keys,
 * regardless of any earlier job. */
static struct ring *prepare_ring(struct service *s, const struct oidc_issuer *issuer, slice directory)
{
    struct ring *r = new_ring(s, issuer, directory);
    const char *why;
    int64_t now = env_mono_ns(s->env);
    if (r == NULL) {
        log_err(s->log, "out of memory: the OIDC issuer %s has no keys", oidc_quote(issuer->name).text);
        return NULL;
    }
    if (issuer->keys.file.len > 0 && (r->keys = oidc_keys_read(issuer->keys.file_text, now, &why)) != NULL) {
        r->due = now + issuer->keys.refresh;
        r->fetches = 1;
    }
    return r;
}

void oidc_service_configure(struct oidc_key_source *service, const struct oidc_config *config,
                            slice store_dir)
{
    struct service *s = service_of(service);
    struct ring *rings = NULL, **end = &rings;
    char in_store[PATH_MAX];
    const bool has_store =
        store_dir.len > 0 && snprintf(in_store, sizeof in_store, "%.*s/midge.oidc", (int)store_dir.len,
                                      (const char *)store_dir.ptr) < (int)sizeof in_store;
    const slice directory =
        config != NULL && config->keys_dir.len > 0 ? config->keys_dir : slice_str(has_store ? in_store : "");
    for (size_t i = 0; config != NULL && i < config->issuer_count; i++) {
        *end = prepare_ring(s, &config->issuers[i], directory);
        end = *end != NULL ? &(*end)->next : end;
    }
    pthread_mutex_lock(&s->lock);
    for (struct ring *r = rings; r != NULL; r = r->next) {
        const struct ring *old = find_ring(s, &r->issuer);
        if (old == NULL || r->keys != NULL)
            continue;
        r->keys = oidc_keys_ref(old->keys);
        r->has_inherited_keys = r->keys != NULL;
        r->keys_until = old->keys_until;
        r->fetches = old->fetches;
        memcpy(r->problem, old->problem, sizeof r->problem);
    }
    drop_rings(s->rings);
    s->rings = rings;
    if (rings != NULL)
        wake(s);
    pthread_mutex_unlock(&s->lock);
}

void oidc_service_each(struct oidc_key_source *service,
                       void (*visit)(void *ctx, const struct oidc_issuer_status *status), void *ctx)
{
    struct service *s = service_of(service);
    pthread_mutex_lock(&s->lock);
    for (const struct ring *r = s->rings; r != NULL; r = r->next)
        visit(ctx, &(struct oidc_issuer_status){.issuer = r->issuer.name,
                                                .keys = oidc_keys_count(r->keys),
                                                .fetches = r->fetches,
                                                .problem = r->problem[0] != '\0' ? r->problem : NULL});
    pthread_mutex_unlock(&s->lock);
}
