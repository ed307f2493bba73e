/* What requests do with the tokens: in a job, between two tables. */
#include "server/operator/claims_private.h"

#include "account/claimed.h"
#include "identity/check.h"
#include "server/operator/jwt_account_demands_private.h"
#include <stdio.h>
#include <stdlib.h>

__attribute__((format(printf, 4, 5))) static void tell(struct claims_call *c, slice about,
                                                       const char *message, const char *fmt, ...)
{
    va_list args;
    snprintf(c->about, sizeof c->about, "%.*s", LOG_SLICE(slice_first(about, CODEC_NKEY_PUBLIC)));
    snprintf(c->message, sizeof c->message, "%s", message);
    c->told = true;
    if (fmt == NULL)
        return;
    va_start(args, fmt);
    vsnprintf(c->error, sizeof c->error, fmt, args);
    va_end(args);
}

void claims_put_text(struct claims_call *c, slice text)
{
    uint32_t len = (uint32_t)text.len;
    codec_out_put(&c->texts, slice_make(&len, sizeof len));
    codec_out_put(&c->texts, text);
}

/* ---- taking a token in ---- */

/* Into the set, if the account is in use, or wanted by one that is. NULL, or why it has no effect. */
static const char *take_in(struct jwt_account_work *w, struct jwt *t, bool wanted)
{
    struct jwt *old = jwt_account_set_find(w->set, t->subject);
    if (old != NULL && memcmp(old->hash, t->hash, sizeof old->hash) == 0)
        return NULL;
    if (old == NULL && !wanted && !jwt_account_demands_has(w->demands, t->subject) &&
        !jwt_account_set_wants(w->set, t->subject))
        return NULL;
    const char *why = jwt_account_set_put(w->set, t, w->now);
    if (why != NULL)
        return why;
    jwt_account_set_complete(w->set, w->resolver, t->subject, w->now);
    w->changed = true;
    return NULL;
}

struct words {
    const char *error, *invalid, *done, *skipped;
};

static const struct words *words_of(enum opt_resolver_kind kind)
{
    static const struct words full = {"jwt update resulted in error", "jwt validation failed", "jwt updated",
                                      NULL},
                              cache = {"jwt update cache resulted in error",
                                       "jwt update cache validation failed", "jwt updated cache",
                                       "jwt update cache skipped"},
                              other = {"jwt update resulted in error", "jwt update resulted in error",
                                       "jwt updated", "jwt update skipped"};
    return kind == OPT_RESOLVER_FULL ? &full : kind == OPT_RESOLVER_CACHE ? &cache : &other;
}

static bool is_dir_resolver(const struct jwt_account_work *w)
{
    return resolver_kind(w->resolver) == OPT_RESOLVER_FULL ||
           resolver_kind(w->resolver) == OPT_RESOLVER_CACHE;
}

/* A strict operator's accounts are signed by its signing keys, which its own key is not among. */
static bool is_by_identity(const struct claims *c, const struct jwt *t)
{
    const struct opt_operator *o = &settings_options(client_settings(c->host))->operator;
    return o->operator_count > 0 && o->operators[0]->operator.strict &&
                                    slice_eq(o->operators[0]->subject, t->issuer);
}

static void update(struct claims_call *c, struct jwt_account_work *w, struct jwt *t)
{
    const struct words *say = words_of(resolver_kind(w->resolver));
    struct check check = {0};
    char mapping[MAPPING_ERROR_MAX];
    check_jwt(&check, t);
    if (c->account.len > 0 && !slice_eq(c->account, t->subject)) {
        tell(c, c->account, say->error, "subject does not match jwt content");
    } else if (is_by_identity(c->claims, t)) {
        tell(c, t->subject, say->error, "operator requires issuer to be a signing key");
    } else if (say->skipped != NULL && jwt_account_set_find(w->set, t->subject) == NULL) {
        tell(c, t->subject, say->skipped, NULL);
    } else if (check.blocking > 0 && is_dir_resolver(w)) {
        tell(c, t->subject, say->invalid, "validation errors: [%.1000s]", check.text);
    } else if (is_dir_resolver(w) && !claimed_mappings_check(t, mapping)) {
        tell(c, t->subject, say->invalid, "%s", mapping);
    } else {
        /* A folder keeps what it may not use: its operator may be trusted later. Memory does not. */
        const char *why = is_dir_resolver(w) ? resolver_save(w->resolver, c->data, t, false, w->now) : NULL;
        const char *unused = why == NULL ? take_in(w, t, false) : NULL;
        if (unused != NULL)
            log_err(c->claims->host->log, "Account [%.*s] is not updated: %s", LOG_SLICE(t->subject), unused);
        if (unused == NULL && why == NULL && !is_dir_resolver(w))
            why = resolver_save(w->resolver, c->data, t, false, w->now);
        if (unused != NULL && !is_dir_resolver(w))
            why = "account validation failed";
        tell(c, t->subject, why == NULL ? say->done : say->error, why == NULL ? NULL : "%s", why);
    }
}

static void run_update(struct claims_call *c, struct jwt_account_work *w)
{
    char err[JWT_ERROR_MAX];
    const struct words *say = words_of(resolver_kind(w->resolver));
    if (c->data.len == 0 && !is_dir_resolver(w)) {
        tell(c, c->account, "jwt update error", "request body is empty");
        return;
    }
    struct jwt *t = jwt_read_kind(c->data, JWT_ACCOUNT, err);
    if (t == NULL)
        tell(c,
             resolver_kind(w->resolver) == OPT_RESOLVER_FULL || c->account.len == 0 ? SLICE_LIT("n/a")
                                                                                    : c->account,
             say->error, "%s", err);
    else
        update(c, w, t);
    jwt_unref(t);
}

/* ---- deleting ---- */

/* Returns whether the request has a list of accounts at all; an empty one deletes nothing. */
static bool names_accounts(slice json)
{
    struct request {
        slice accounts;
    } request = {SLICE_EMPTY};
    static const struct codec_json_field rows[] = {
        CODEC_JSON_FIELD(struct request, accounts, "accounts", CODEC_JSON_T_RAW, 0)};
    static const struct codec_json_table table = CODEC_JSON_TABLE("jwt.GenericClaims", struct request, rows);
    struct codec_json_options options = {.borrow = true};
    struct codec_json_error error;
    return codec_json_read(&table, &request, json, &options, &error) &&
           slice_starts(request.accounts, SLICE_LIT("["));
}

static const char *delete_fault(const struct claims *c, const struct jwt *t,
                                struct codec_json_strings *accounts)
{
    const struct options *o = settings_options(client_settings(c->host));
    if (!o->operator.resolver.allow_delete && o->operator.resolver.kind != OPT_RESOLVER_CACHE)
        return "delete must be enabled in server config";
    if (!slice_eq(t->issuer, t->subject))
        return "not self signed";
    if (!trust_has(accounts_trust(accounts_now(&c->host->accounts)), t->issuer))
        return "not trusted";
    if (accounts->count == 0 && !names_accounts(t->generic.json))
        return "malformed request";
    for (size_t i = 0; i < accounts->count; i++) {
        if (!codec_nkey_is(accounts->items[i], CODEC_NKEY_ACCOUNT))
            return "malformed request";
        if (slice_eq(accounts->items[i], o->system_account))
            return "not allowed to delete system account";
    }
    return NULL;
}

static bool read_accounts(slice json, struct codec_json_strings *accounts, struct codec_arena *arena)
{
    static const struct codec_json_field rows[] = {
        CODEC_JSON_FIELD(struct codec_json_strings, items, "accounts", CODEC_JSON_T_STRINGS, 0)};
    static const struct codec_json_table table =
        CODEC_JSON_TABLE("jwt.GenericClaims", struct codec_json_strings, rows);
    struct codec_json_options options = {.arena = arena, .borrow = true};
    struct codec_json_error error;
    return codec_json_read(&table, accounts, json, &options, &error);
}

static void run_delete(struct claims_call *c, struct jwt_account_work *w)
{
    char err[JWT_ERROR_MAX], message[160];
    struct codec_json_strings accounts = {NULL, 0};
    struct jwt *t = jwt_read_generic(c->data, err);
    size_t room = 8 * c->data.len + 64, done = 0;
    void *memory = malloc(room);
    struct codec_arena arena = codec_arena_on(memory, memory == NULL ? 0 : room);
    const char *why = t == NULL ? err
                      : !read_accounts(t->generic.json, &accounts, &arena)
                          ? "malformed request"
                          : delete_fault(c->claims, t, &accounts);
    if (why != NULL) {
        snprintf(message, sizeof message, "delete accounts request by %.*s failed",
                 LOG_SLICE(t == NULL ? SLICE_EMPTY : slice_first(t->subject, 100)));
        tell(c, SLICE_EMPTY, message, "%s", why);
    }
    for (size_t i = 0; why == NULL && i < accounts.count; i++) {
        done += resolver_remove(w->resolver, accounts.items[i]);
        w->changed = jwt_account_set_remove(w->set, accounts.items[i]) || w->changed;
    }
    if (why == NULL) {
        snprintf(message, sizeof message,
                 done == accounts.count ? "deleted %zu accounts" : "deleted %zu accounts, failed for %zu",
                 done, accounts.count - done);
        tell(c, SLICE_EMPTY, message, done == accounts.count ? NULL : "their files could not be removed");
    }
    free(memory);
    jwt_unref(t);
}

/* ---- telling what there is ---- */

static void run_lookup(struct claims_call *c, struct jwt_account_work *w)
{
    size_t len = 0;
    if (!codec_nkey_is(c->account, CODEC_NKEY_ACCOUNT))
        return; /* no answer at all */
    uint8_t *text = resolver_text(w->resolver, c->account, &len);
    claims_put_text(c, slice_make(text, len));
    free(text);
}

static void run_pack(struct claims_call *c, struct jwt_account_work *w)
{
    uint8_t hash[JWT_HASH];
    resolver_hash(w->resolver, hash);
    bool same = c->data.len == sizeof hash && memcmp(c->data.ptr, hash, sizeof hash) == 0;
    for (size_t i = 0; !same && i < resolver_count(w->resolver); i++) {
        slice account = resolver_at(w->resolver, i);
        size_t len = 0;
        uint8_t *text = resolver_text(w->resolver, account, &len);
        uint32_t all = (uint32_t)(account.len + 1 + len);
        if (len > 0) {
            codec_out_put(&c->texts, slice_make(&all, sizeof all));
            codec_out_put(&c->texts, account);
            codec_out_byte(&c->texts, '|');
            codec_out_put(&c->texts, slice_make(text, len));
        }
        free(text);
    }
    claims_put_text(c, SLICE_EMPTY);
}

static void run_list(struct claims_call *c, struct jwt_account_work *w)
{
    for (size_t i = 0; i < resolver_count(w->resolver); i++)
        claims_put_text(c, resolver_at(w->resolver, i));
}

/* ---- what others have ---- */

/* From whom an account imports that is not here, for who can ask others. */
static void name_exporters(struct claims_call *c, const struct jwt_account_set *s, const struct jwt *t)
{
    const struct claim_import *im = t->account.imports.items;
    for (size_t i = 0; i < t->account.imports.count; i++) {
        if (im[i].account.len == CODEC_NKEY_PUBLIC && jwt_account_set_find(s, im[i].account) == NULL)
            claims_put_text(c, im[i].account);
    }
}

/* Keeps a token that another server has, unless there is a newer one, and gives back the one that counts: of
 * an older one nothing may take effect. NULL: err says why. */
static struct jwt *keep_newest(const struct jwt_account_work *w, slice text, struct jwt *t,
                               char err[JWT_ERROR_MAX])
{
    const char *why = resolver_save(w->resolver, text, t, true, w->now);
    struct jwt *newest = NULL;
    if (why != NULL)
        snprintf(err, JWT_ERROR_MAX, "%s", why);
    else if (resolver_keeps(w->resolver, t))
        return t;
    else
        newest = resolver_load(w->resolver, t->subject, w->now, err);
    jwt_unref(t);
    return newest;
}

/* A token, or lines of KEY|TOKEN. */
static void run_answer(struct claims_call *c, struct jwt_account_work *w)
{
    char err[JWT_ERROR_MAX] = "";
    struct log *log = c->claims->host->log;
    /* A late answer must not add an account from a resolver that a reload has replaced. */
    slice rest = c->resolver == resolver_kind(w->resolver) ? c->data : SLICE_EMPTY;
    while (rest.len > 0) {
        const uint8_t *end = memchr(rest.ptr, '\n', rest.len);
        slice line = end == NULL ? rest : slice_first(rest, (size_t)(end - rest.ptr));
        rest = slice_from(rest, line.len + 1);
        const uint8_t *bar = line.len == 0 ? NULL : memchr(line.ptr, '|', line.len);
        slice text = bar == NULL ? line : slice_from(line, (size_t)(bar - line.ptr) + 1);
        slice account = bar == NULL ? c->account : slice_first(line, (size_t)(bar - line.ptr));
        if (line.len == 0)
            continue;
        struct jwt *t = jwt_read_kind(text, JWT_ACCOUNT, err);
        bool foreign = t != NULL && !slice_eq(t->subject, account);
        if (t != NULL && !foreign && is_dir_resolver(w)) /* otherwise an account server keeps it */
            t = keep_newest(w, text, t, err);
        const char *why = t == NULL ? err
                          : foreign ? "account validation failed"
                                    : take_in(w, t, c->wish != NULL);
        if (why == NULL && c->wish != NULL)
            name_exporters(c, w->set, t);
        if (why != NULL)
            log_wrn(log, "Account [%.*s] of another server cannot be used: %s", LOG_SLICE(account), why);
        jwt_unref(t);
    }
    if (c->wish != NULL)
        c->wish->found = jwt_account_set_find(w->set, c->account) != NULL;
}

void claims_run(struct jwt_account_task *task, struct jwt_account_work *w)
{
    struct claims_call *c = (struct claims_call *)task;
    static void (*const run[])(struct claims_call *, struct jwt_account_work *) = {
        [CLAIMS_UPDATE] = run_update, [CLAIMS_UPDATE_ANY] = run_update, [CLAIMS_DELETE] = run_delete,
        [CLAIMS_LIST] = run_list,     [CLAIMS_LOOKUP] = run_lookup,     [CLAIMS_PACK] = run_pack,
        [CLAIMS_REPLY] = run_answer,
    };
    if (w->resolver != NULL)
        run[c->tag](c, w);
}
