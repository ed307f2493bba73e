/* Executes the requests about account JWTs. The code runs in a job, and its changes go into the next accounts
 * table. */
#include "server/operator/claims_private.h"

#include "account/claimed.h"
#include "base/hash.h"
#include "identity/check.h"
#include "server/operator/jwt_account_demands_private.h"
#include <stdio.h>
#include <stdlib.h>

__attribute__((format(printf, 4, 5))) static void set_status(struct claims_call *c, slice about,
                                                             const char *message, const char *fmt, ...)
{
    va_list args;
    snprintf(c->about, sizeof c->about, "%.*s", LOG_SLICE(slice_first(about, NKEY_ID_MAX)));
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

/* ---- updating an account's JWT ---- */

/* Puts the JWT into the set, if its account is loaded, requested, or needed by a loaded account. Returns
 * NULL, or the reason why the set has refused the JWT. */
static const char *apply_jwt(struct jwt_account_work *w, struct jwt *t)
{
    struct jwt *old = jwt_account_set_find(w->set, t->subject);
    if (old != NULL && memcmp(old->hash, t->hash, sizeof old->hash) == 0)
        return NULL;
    if (old == NULL && !jwt_account_demands_has(w->demands, t->subject) &&
        !jwt_account_set_imports_from(w->set, t->subject))
        return NULL;
    const char *why = jwt_account_set_put(w->set, t, w->now);
    if (why != NULL)
        return why;
    jwt_account_set_load_exporters(w->set, w->resolver, t->subject, w->now);
    w->changed = true;
    return NULL;
}

struct words {
    const char *error, *invalid, *done, *skipped;
};

static const struct words *status_texts_of(enum opt_resolver_kind kind)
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

#define UNTRUSTED "account JWT issuer is not trusted"

static bool is_older_than_loaded_jwt(const struct jwt_account_work *w, slice account, int64_t issued)
{
    const struct jwt *loaded = jwt_account_set_find(w->set, account);
    return loaded != NULL && loaded->issued > issued;
}

static void update(struct claims_call *c, struct jwt_account_work *w, struct jwt *t)
{
    const struct words *say = status_texts_of(resolver_kind(w->resolver));
    struct check check = {0};
    char mapping[MAPPING_ERROR_MAX];
    const char *untimely = jwt_time_fault(t, w->now);
    check_jwt(&check, t);
    if (c->account.len > 0 && !slice_eq(c->account, t->subject)) {
        set_status(c, c->account, say->error, "subject does not match jwt content");
    } else if (!trust_valid_operator_has_signed(w->set->trust, t, w->now)) {
        set_status(c, t->subject, say->error, UNTRUSTED);
    } else if (say->skipped != NULL && jwt_account_set_find(w->set, t->subject) == NULL &&
               !(is_dir_resolver(w) && resolver_has(w->resolver, t->subject))) {
        set_status(c, t->subject, say->skipped, NULL);
    } else if (check.blocking > 0 && is_dir_resolver(w)) {
        set_status(c, t->subject, say->invalid, "validation errors: [%.1000s]", check.text);
    } else if (is_dir_resolver(w) && !claimed_mappings_check(t, mapping)) {
        set_status(c, t->subject, say->invalid, "%s", mapping);
    } else if (is_older_than_loaded_jwt(w, t->subject, t->issued)) {
        set_status(c, t->subject, say->error, RESOLVER_OLDER);
    } else if (untimely != NULL && is_dir_resolver(w) && resolver_has(w->resolver, t->subject)) {
        set_status(c, t->subject, say->invalid, "%s, so the account keeps its present JWT", untimely);
    } else {
        /* A directory resolver saves a new account even if it is not valid yet. */
        const char *why = is_dir_resolver(w) ? resolver_save(w->resolver, c->data, t, false, w->now) : NULL;
        const char *unused = why == NULL ? apply_jwt(w, t) : NULL;
        if (unused != NULL)
            log_err(c->claims->host->log, "Account [%.*s] is not updated: %s", LOG_SLICE(t->subject), unused);
        if (unused == NULL && why == NULL && !is_dir_resolver(w))
            why = resolver_save(w->resolver, c->data, t, false, w->now);
        if (unused != NULL && !is_dir_resolver(w))
            why = "account validation failed";
        set_status(c, t->subject, why == NULL ? say->done : say->error, why == NULL ? NULL : "%s", why);
    }
}

static void run_update(struct claims_call *c, struct jwt_account_work *w)
{
    char err[JWT_ERROR_MAX];
    const struct words *say = status_texts_of(resolver_kind(w->resolver));
    if (c->data.len == 0 && !is_dir_resolver(w)) {
        set_status(c, c->account, "jwt update error", "request body is empty");
        return;
    }
    struct jwt *t = jwt_read_kind(c->data, JWT_ACCOUNT, err);
    if (t == NULL)
        set_status(c,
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

static const char *delete_request_error(const struct claims *c, const struct jwt_account_work *w,
                                        const struct jwt *t, struct codec_json_strings *accounts)
{
    const struct options *o = settings_options(client_settings(c->host));
    if (!o->operator.resolver.allow_delete && o->operator.resolver.kind != OPT_RESOLVER_CACHE)
        return "delete must be enabled in server config";
    if (!slice_eq(t->issuer, t->subject))
        return "not self signed";
    if (!trust_valid_operator_has_signed(w->set->trust, t, w->now))
        return "not trusted";
    if (t->not_before > w->now)
        return "delete claim is not yet valid";
    if (accounts->count == 0 && !names_accounts(t->generic.json))
        return "malformed request";
    for (size_t i = 0; i < accounts->count; i++) {
        if (!nkey_is_id(accounts->items[i], CODEC_NKEY_ACCOUNT))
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

/* A verified request to delete accounts. */
struct delete_request {
    struct jwt *jwt;
    struct jwt_text *text;
    struct codec_json_strings accounts; /* Points into `memory` and `jwt`. */
    void *memory;
    char err[JWT_ERROR_MAX];
};

/* Parses and verifies a delete request into *r. Returns NULL, or why the request is refused. The caller calls
 * free_request in either case. */
static const char *read_request(const struct claims *c, const struct jwt_account_work *w, slice text,
                                struct delete_request *r)
{
    size_t room = 8 * text.len + 64;
    *r = (struct delete_request){.memory = malloc(room)};
    r->jwt = jwt_read_generic(text, r->err);
    if (r->jwt == NULL)
        return r->err;
    r->text = jwt_text_new(text);
    if (r->text == NULL || r->memory == NULL)
        return "out of memory";
    /* The signature's base64 may contain line breaks, which a line of a PACK reply may not. */
    r->text->len = 0;
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] > ' ')
            r->text->bytes[r->text->len++] = text.ptr[i];
    }
    struct codec_arena arena = codec_arena_on(r->memory, room);
    if (!read_accounts(r->jwt->generic.json, &r->accounts, &arena))
        return "malformed request";
    return delete_request_error(c, w, r->jwt, &r->accounts);
}

static void free_request(struct delete_request *r)
{
    jwt_text_unref(r->text);
    jwt_unref(r->jwt);
    free(r->memory);
}

/* Deletes one account and records that. Returns NULL, or why the account stays. */
static const char *delete_account(struct jwt_account_work *w, const struct delete_request *r, slice account)
{
    const char *why =
        is_older_than_loaded_jwt(w, account, r->jwt->issued)
            ? RESOLVER_REISSUED
            : resolver_delete(w->resolver, account, slice_make(r->text->bytes, r->text->len), r->jwt->issued);
    w->changed |= why == NULL && jwt_account_set_remove(w->set, account);
    return why;
}

static void run_delete(struct claims_call *c, struct jwt_account_work *w)
{
    char message[96 + NKEY_ID_MAX];
    struct delete_request r;
    const char *why = read_request(c->claims, w, c->data, &r);
    size_t done = 0, all = r.accounts.count;
    if (why == NULL && r.jwt->expires > 0 && r.jwt->expires <= w->now)
        why = "delete claim is expired";
    if (why != NULL) {
        snprintf(message, sizeof message, "delete accounts request by %.*s failed",
                 LOG_SLICE(r.jwt == NULL ? SLICE_EMPTY : slice_first(r.jwt->subject, NKEY_ID_MAX)));
    } else {
        for (size_t i = 0; i < all; i++) {
            const char *fault = delete_account(w, &r, r.accounts.items[i]);
            done += fault == NULL;
            why = fault != NULL ? fault : why;
        }
        snprintf(message, sizeof message,
                 done == all ? "deleted %zu accounts" : "deleted %zu accounts, failed for %zu", done,
                 all - done);
    }
    set_status(c, SLICE_EMPTY, message, why == NULL ? NULL : "%s", why);
    free_request(&r);
}

/* ---- deletions that other servers have recorded ---- */

static bool names(const struct delete_request *r, slice account)
{
    for (size_t i = 0; i < r->accounts.count; i++) {
        if (slice_eq(r->accounts.items[i], account))
            return true;
    }
    return false;
}

/* Applies an account deletion from another server, even if the delete request has expired since. */
static void apply_account_deletion_from_peer(struct claims_call *c, struct jwt_account_work *w, slice account,
                                             slice text)
{
    struct delete_request r;
    const bool had = resolver_has(w->resolver, account);
    if (!had && resolver_kind(w->resolver) == OPT_RESOLVER_CACHE && !slice_eq(c->account, account) &&
        jwt_account_set_find(w->set, account) == NULL)
        return;
    const char *why = read_request(c->claims, w, text, &r);
    if (why == NULL)
        why = !names(&r, account) ? "the request does not name it"
              : resolver_was_deletion_undone(w->resolver, account, r.jwt->issued)
                  ? "it was restored since"
                  : delete_account(w, &r, account);
    if (why != NULL)
        log_dbg(w->set->log, "Ignoring another server's deletion of account [%.*s]: %s",
                LOG_SLICE(slice_first(account, NKEY_ID_MAX)), why);
    else if (had)
        log_inf(w->set->log, "Account [%.*s] is deleted, as on another server", LOG_SLICE(account));
    free_request(&r);
}

/* ---- lookup, pack and list requests ---- */

/* Unless `text` is NULL, appends the prefix and ACCOUNT|TEXT, and frees `text`. Returns whether it did. */
static bool append_pack_line(struct claims_call *c, slice prefix, slice account, uint8_t *text, size_t len)
{
    const uint32_t all = (uint32_t)(prefix.len + account.len + 1 + len);
    const slice parts[] = {slice_make(&all, sizeof all), prefix, account, SLICE_LIT("|"),
                           slice_make(text, len)};
    const bool has_text = text != NULL && len > 0;
    for (size_t i = 0; has_text && i < countof(parts); i++)
        codec_out_put(&c->texts, parts[i]);
    free(text);
    return has_text;
}

static bool append_account_deletion_line(struct claims_call *c, const struct resolver *r, slice account)
{
    size_t len = 0;
    uint8_t *text = resolver_read_delete_request(r, account, &len);
    return append_pack_line(c, SLICE_LIT("-"), account, text, len);
}

/* Each deleted account's line repeats the whole delete request, so a PACK reply limits these lines to this
 * many bytes. Each reply starts at a random account, so that all deletions are sent eventually. */
#define DELETED_BYTES_MAX ((size_t)16 << 20)

struct packing {
    struct claims_call *call;
    const struct resolver *resolver;
    size_t seen, first, end;
};

static void count_deletion(void *ctx, slice)
{
    ((struct packing *)ctx)->end++;
}

static void add_deleted_account_to_reply(void *ctx, slice account)
{
    struct packing *p = ctx;
    if (p->seen >= p->first && p->seen < p->end && p->call->texts.len < DELETED_BYTES_MAX &&
        !resolver_has(p->resolver, account))
        append_account_deletion_line(p->call, p->resolver, account);
    p->seen++;
}

static void add_deleted_accounts_to_reply(struct claims_call *c, const struct jwt_account_work *w)
{
    struct packing all = {.call = c, .resolver = w->resolver};
    resolver_each_deleted(w->resolver, count_deletion, &all);
    if (all.end == 0)
        return;
    struct packing before = all;
    all.first = before.end = hash_bytes(slice_make(&w->now, sizeof w->now), 0) % all.end;
    resolver_each_deleted(w->resolver, add_deleted_account_to_reply, &all);
    resolver_each_deleted(w->resolver, add_deleted_account_to_reply, &before);
}

static void run_lookup(struct claims_call *c, struct jwt_account_work *w)
{
    size_t len = 0;
    if (!codec_nkey_is(c->account, CODEC_NKEY_ACCOUNT))
        return; /* An invalid key gets no reply. */
    uint8_t *text = resolver_text(w->resolver, c->account, &len);
    if (text != NULL || !slice_eq_str(c->data, CLAIMS_WANTS_DELETION) ||
        !append_account_deletion_line(c, w->resolver, c->account))
        claims_put_text(c, text != NULL ? slice_make(text, len) : SLICE_EMPTY);
    free(text);
    /* The reply to a lookup of the system account also lists all deleted accounts. A cache resolver sends
     * that lookup in each refresh, and thus learns of deleted accounts that it has not loaded. */
    if (slice_eq_str(c->data, CLAIMS_WANTS_DELETION) &&
        slice_eq(c->account, settings_options(client_settings(c->claims->host))->system_account))
        add_deleted_accounts_to_reply(c, w);
}

static void run_pack(struct claims_call *c, struct jwt_account_work *w)
{
    uint8_t hash[JWT_HASH];
    resolver_hash(w->resolver, hash);
    bool same = c->data.len == sizeof hash && memcmp(c->data.ptr, hash, sizeof hash) == 0;
    if (!same)
        add_deleted_accounts_to_reply(c, w);
    for (size_t i = 0; !same && i < resolver_count(w->resolver); i++) {
        size_t len = 0;
        uint8_t *text = resolver_text(w->resolver, resolver_at(w->resolver, i), &len);
        append_pack_line(c, SLICE_EMPTY, resolver_at(w->resolver, i), text, len);
    }
    claims_put_text(c, SLICE_EMPTY);
}

static void run_list(struct claims_call *c, struct jwt_account_work *w)
{
    for (size_t i = 0; i < resolver_count(w->resolver); i++)
        claims_put_text(c, resolver_at(w->resolver, i));
}

/* ---- JWTs from other servers ---- */

/* Saves another server's JWT unless the resolver has a newer one, and returns the newer of the two, so that
 * an older JWT never takes effect. Consumes the reference to `t`, and the caller owns the result. Returns
 * NULL with the reason in `err` on failure. */
static struct jwt *keep_newest(const struct jwt_account_work *w, slice text, struct jwt *t,
                               char err[JWT_ERROR_MAX])
{
    const char *why = !trust_valid_operator_has_signed(w->set->trust, t, w->now)
                          ? UNTRUSTED
                          : resolver_save(w->resolver, text, t, true, w->now);
    struct jwt *newest = NULL;
    if (why != NULL)
        snprintf(err, JWT_ERROR_MAX, "%s", why);
    else if (resolver_has_same_jwt(w->resolver, t))
        return t;
    else
        newest = resolver_load(w->resolver, t->subject, w->now, err);
    jwt_unref(t);
    return newest;
}

/* Returns whether another server's JWT is deleted here, or adds nothing to the one that is loaded. */
static bool is_outdated(const struct jwt_account_work *w, const struct jwt *t)
{
    const struct jwt *loaded = jwt_account_set_find(w->set, t->subject);
    if (!resolver_has_same_jwt(w->resolver, t) && resolver_check_not_superseded(w->resolver, t) != NULL)
        return true;
    return resolver_kind(w->resolver) == OPT_RESOLVER_CACHE && loaded != NULL &&
           (loaded->issued > t->issued || memcmp(loaded->hash, t->hash, sizeof t->hash) == 0);
}

/* Stores a JWT from another server, and hands it to the search that waits for it or else to the set. */
static void take_reply(struct claims_call *c, struct jwt_account_work *w, slice account, slice text)
{
    char err[JWT_ERROR_MAX] = "";
    struct jwt *t = jwt_read_kind(text, JWT_ACCOUNT, err);
    const char *why = t == NULL ? err : !slice_eq(t->subject, account) ? "account validation failed" : NULL;
    if (why == NULL && is_dir_resolver(w) && is_outdated(w, t)) {
        jwt_unref(t);
        return;
    }
    if (why == NULL && is_dir_resolver(w)) { /* With a URL resolver, nothing is saved locally. */
        t = keep_newest(w, text, t, err);
        why = t == NULL ? err : NULL;
    }
    if (why == NULL)
        why = c->search != NULL ? trust_account_fault(w->set->trust, t, w->now) : apply_jwt(w, t);
    if (why == NULL && c->search != NULL && c->search->jwt == NULL && slice_eq(account, c->account))
        c->search->jwt = jwt_ref(t);
    if (why != NULL)
        log_limited_key(w->set->log, LOG_WRN, SLICE_LIT("account reply"),
                        "Account [%.*s] of another server cannot be used: %s", LOG_SLICE(account), why);
    jwt_unref(t);
}

/* The data is a JWT, or has a line per account: ACCOUNT|JWT, or -ACCOUNT|REQUEST for a deleted one. */
static void apply_jwts_from_peer_reply(struct claims_call *c, struct jwt_account_work *w)
{
    /* A late answer must not add an account from a resolver that a reload has replaced. */
    slice rest = c->resolver == resolver_kind(w->resolver) ? c->data : SLICE_EMPTY;
    while (rest.len > 0) {
        const uint8_t *end = memchr(rest.ptr, '\n', rest.len);
        slice line = end == NULL ? rest : slice_first(rest, (size_t)(end - rest.ptr));
        rest = slice_from(rest, line.len + 1);
        const uint8_t *bar = line.len == 0 ? NULL : memchr(line.ptr, '|', line.len);
        slice text = bar == NULL ? line : slice_from(line, (size_t)(bar - line.ptr) + 1);
        slice account = bar == NULL ? c->account : slice_first(line, (size_t)(bar - line.ptr));
        if (slice_starts(account, SLICE_LIT("-")) && is_dir_resolver(w))
            apply_account_deletion_from_peer(c, w, slice_from(account, 1), text);
        else if (line.len > 0)
            take_reply(c, w, account, text);
    }
}

void claims_run(struct jwt_account_task *task, struct jwt_account_work *w)
{
    struct claims_call *c = (struct claims_call *)task;
    static void (*const run[])(struct claims_call *, struct jwt_account_work *) = {
        [CLAIMS_UPDATE] = run_update,
        [CLAIMS_UPDATE_ANY] = run_update,
        [CLAIMS_DELETE] = run_delete,
        [CLAIMS_LIST] = run_list,
        [CLAIMS_LOOKUP] = run_lookup,
        [CLAIMS_PACK] = run_pack,
        [CLAIMS_REPLY] = apply_jwts_from_peer_reply,
    };
    if (w->resolver != NULL)
        run[c->tag](c, w);
}
