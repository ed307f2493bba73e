#include "server/operator/jwt_account_set_private.h"

#include "account/claimed.h"
#include "base/array.h"
#include "base/must.h"
#include <stdio.h>
#include <stdlib.h>

/* ---- the list ---- */

static size_t find_index(const struct jwt_account_set *s, slice account, bool *found)
{
    size_t low = 0, high = s->count;
    *found = false;
    while (low < high) {
        size_t mid = (low + high) / 2;
        int c = slice_cmp(s->list[mid]->subject, account);
        if (c == 0) {
            *found = true;
            return mid;
        }
        if (c < 0)
            low = mid + 1;
        else
            high = mid;
    }
    return low;
}

struct jwt *jwt_account_set_find(const struct jwt_account_set *s, slice account)
{
    bool found;
    size_t at = find_index(s, account, &found);
    return found ? s->list[at] : NULL;
}

bool jwt_account_set_is_usable(const struct jwt_account_set *s, slice account, int64_t now)
{
    const struct jwt *t = jwt_account_set_find(s, account);
    return t != NULL && (t->expires <= 0 || now < t->expires);
}

static void put(struct jwt_account_set *s, struct jwt *t)
{
    bool found;
    size_t at = find_index(s, t->subject, &found);
    if (found) {
        jwt_unref(s->list[at]);
        s->list[at] = jwt_ref(t);
        return;
    }
    ARRAY_MUST_RESERVE(s->list, s->room, s->count + 1, 16);
    memmove(&s->list[at + 1], &s->list[at], (s->count - at) * sizeof *s->list);
    s->list[at] = jwt_ref(t);
    s->count++;
}

bool jwt_account_set_remove(struct jwt_account_set *s, slice account)
{
    bool found;
    size_t at = find_index(s, account, &found);
    if (!found)
        return false;
    jwt_unref(s->list[at]);
    memmove(&s->list[at], &s->list[at + 1], (s->count - at - 1) * sizeof *s->list);
    s->count--;
    return true;
}

/* ---- lifecycle ---- */

struct jwt_account_set *jwt_account_set_new(const struct options *o, struct log *log,
                                            char err[SETTINGS_ERROR_MAX])
{
    char why[JWT_ERROR_MAX];
    const struct opt_operator *op = &o->operator;
    const struct trust_config config = {.operators = op->operators,
                                        .operator_count = op->operator_count,
                                        .keys = op->trusted,
                                        .key_count = op->trusted_count,
                                        .pinned = op->pinned,
                                        .pinned_count = op->pinned_count,
                                        .system_account = o->system_account,
                                        .sentinel = op->sentinel,
                                        .refused = o->refused_algorithms};
    struct jwt_account_set *s = must_calloc(1, sizeof *s);
    s->log = log;
    snprintf(s->system, sizeof s->system, "%.*s", LOG_SLICE(o->system_account));
    s->trust = trust_new(&config, why);
    if (s->trust != NULL)
        return s;
    snprintf(err, SETTINGS_ERROR_MAX, "%.400s", why);
    free(s);
    return NULL;
}

struct jwt_account_set *jwt_account_set_copy(const struct jwt_account_set *s)
{
    struct jwt_account_set *c = must_malloc(sizeof *c);
    struct jwt **list = must_malloc((s->count + 16) * sizeof *list);
    *c = *s;
    c->list = list;
    c->room = s->count + 16;
    c->trust = trust_ref(s->trust);
    for (size_t i = 0; i < s->count; i++)
        list[i] = jwt_ref(s->list[i]);
    return c;
}

void jwt_account_set_free(struct jwt_account_set *s)
{
    if (s == NULL)
        return;
    for (size_t i = 0; i < s->count; i++)
        jwt_unref(s->list[i]);
    free(s->list);
    trust_unref(s->trust);
    free(s);
}

/* ---- loading ---- */

const char *jwt_account_set_put(struct jwt_account_set *s, struct jwt *t, int64_t now)
{
    const char *why =
        t->kind == JWT_ACCOUNT ? trust_account_fault(s->trust, t, now) : "it is not an account JWT";
    if (why != NULL)
        return why;
    const struct jwt *old = jwt_account_set_find(s, t->subject);
    if (old != NULL && old->issued > t->issued)
        return RESOLVER_OLDER;
    if (slice_eq_str(t->subject, s->system))
        s->bootstrapping = false;
    put(s, t);
    return NULL;
}

static const char *take(struct jwt_account_set *s, struct jwt *t, slice account, int64_t now)
{
    const char *why =
        slice_eq(t->subject, account) ? jwt_account_set_put(s, t, now) : "it is the JWT of another account";
    if (why != NULL)
        log_limited(s->log, LOG_WRN, "Account [%.*s] cannot be used: %s", LOG_SLICE(account), why);
    return why;
}

static const char *load_one(struct jwt_account_set *s, struct resolver *r, slice account, int64_t now,
                            char err[RESOLVER_ERROR_MAX])
{
    if (!nkey_is_id(account, CODEC_NKEY_ACCOUNT))
        return "will only fetch valid account keys";
    struct jwt *t = resolver_load(r, account, now, err);
    if (t == NULL && strcmp(err, RESOLVER_MISSING) != 0)
        log_limited(s->log, LOG_WRN, "Account [%.*s] cannot be used: %s", LOG_SLICE(account), err);
    if (t == NULL)
        return err;
    const char *why = take(s, t, account, now);
    jwt_unref(t);
    return why;
}

/* A stack of exporting accounts that still have to be loaded. */
struct waiting {
    slice *list;
    size_t count, room;
};

static void queue_missing_exporters(struct waiting *w, const struct jwt_account_set *s, const struct jwt *t)
{
    const struct claim_import *im = t->account.imports.items;
    for (size_t i = 0; i < t->account.imports.count; i++) {
        if (jwt_account_set_find(s, im[i].account) != NULL)
            continue;
        ARRAY_MUST_RESERVE(w->list, w->room, w->count + 1, 64);
        w->list[w->count++] = im[i].account; /* The name points into a JWT that the set holds. */
    }
}

bool jwt_account_set_imports_from(const struct jwt_account_set *s, slice account)
{
    for (size_t i = 0; i < s->count; i++) {
        const struct claim_import *im = s->list[i]->account.imports.items;
        for (size_t k = 0; k < s->list[i]->account.imports.count; k++) {
            if (slice_eq(im[k].account, account))
                return true;
        }
    }
    return false;
}

void jwt_account_set_load_exporters(struct jwt_account_set *s, struct resolver *r, slice account, int64_t now)
{
    char err[RESOLVER_ERROR_MAX];
    struct waiting w = {.list = NULL};
    const struct jwt *t = jwt_account_set_find(s, account);
    if (t != NULL)
        queue_missing_exporters(&w, s, t);
    while (w.count > 0) {
        slice next = w.list[--w.count];
        if (jwt_account_set_find(s, next) == NULL && load_one(s, r, next, now, err) == NULL)
            queue_missing_exporters(&w, s, jwt_account_set_find(s, next));
    }
    free(w.list);
}

const char *jwt_account_set_load(struct jwt_account_set *s, struct resolver *r, slice account, int64_t now,
                                 char err[RESOLVER_ERROR_MAX])
{
    const char *why = load_one(s, r, account, now, err);
    if (why == NULL)
        jwt_account_set_load_exporters(s, r, account, now);
    return why;
}

bool jwt_account_set_refresh(struct jwt_account_set *s, struct resolver *r, slice account, int64_t now,
                             char err[RESOLVER_ERROR_MAX])
{
    const struct jwt *loaded = jwt_account_set_find(s, account);
    return (loaded == NULL || !resolver_has_same_jwt(r, loaded)) &&
           jwt_account_set_load(s, r, account, now, err) == NULL;
}

const char *jwt_account_set_load_again(struct jwt_account_set *s, struct resolver *r, struct jwt *was,
                                       int64_t now, char err[RESOLVER_ERROR_MAX])
{
    if (!resolver_has_same_jwt(r, was))
        return jwt_account_set_load(s, r, was->subject, now, err);
    const char *why = take(s, was, was->subject, now);
    if (why == NULL)
        jwt_account_set_load_exporters(s, r, was->subject, now);
    return why;
}

/* Returns whether the set has all accounts from which `t` imports. */
static bool has_exporters(const struct jwt_account_set *s, const struct jwt *t)
{
    const struct claim_import *im = t->account.imports.items;
    size_t i = 0;
    while (i < t->account.imports.count && jwt_account_set_find(s, im[i].account) != NULL)
        i++;
    return i == t->account.imports.count;
}

void jwt_account_set_load_ahead(struct jwt_account_set *s, struct resolver *r, size_t wanted, int64_t now)
{
    char err[RESOLVER_ERROR_MAX];
    size_t left = wanted * (s->count / JWT_ACCOUNT_SET_FEW);
    if (resolver_kind(r) != OPT_RESOLVER_MEMORY && resolver_kind(r) != OPT_RESOLVER_FULL)
        return; /* Loading ahead would keep a cache from evicting unused accounts. */
    for (size_t i = 0; left > 0 && i < resolver_count(r); i++) {
        if (jwt_account_set_find(s, resolver_at(r, i)) != NULL)
            continue;
        struct jwt *t = resolver_load(r, resolver_at(r, i), now, err);
        if (t != NULL && slice_eq(t->subject, resolver_at(r, i)) && has_exporters(s, t) &&
            jwt_account_set_put(s, t, now) == NULL)
            left--;
        jwt_unref(t);
    }
}

/* ---- the table ---- */

static const struct jwt *find_jwt(void *ctx, slice account)
{
    return jwt_account_set_find(ctx, account);
}

static void note(void *ctx, const char *text)
{
    struct jwt_account_set *s = ctx;
    log_dbg(s->log, "%s", text);
}

static void soonest(int64_t *next, int64_t at)
{
    if (at > 0 && (*next == 0 || at < *next))
        *next = at;
}

bool jwt_account_set_describe(struct jwt_account_set *s, int64_t now, struct arena *arena,
                              struct accounts_config *cfg)
{
    struct account_config *accounts = arena_array(arena, s->count, sizeof *accounts);
    struct claimed_world world = {.find = find_jwt, .ctx = s, .trust = s->trust, .now = now, .arena = arena};
    if (accounts == NULL)
        return false;
    for (size_t i = 0; i < s->count; i++) {
        if (!claimed_account(&world, s->list[i], &accounts[i]))
            return false;
    }
    s->next = 0;
    soonest(&s->next, world.next);
    cfg->accounts = accounts;
    cfg->account_count = s->count;
    cfg->trust = s->trust;
    cfg->system_account = slice_str(s->system);
    cfg->no_system_account = s->system[0] == '\0';
    cfg->note = note;
    cfg->note_ctx = s;
    return true;
}
