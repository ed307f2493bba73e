/* The resolver's index of stored JWTs, sorted by account, and the files of a directory resolver. */
#include "server/operator/resolver.h"

#include "base/array.h"
#include "base/duration.h"
#include "base/errtext.h"
#include "base/must.h"
#include "server/operator/deletions.h"
#include "server/process/parallel_for.h"
#include "store/files.h"
#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

enum { CACHE_LIMIT = 1000, NAME_MAX_FILE = NKEY_ID_MAX + 24, DELETIONS_FILE_MAX = 256 << 20 };

#define LIVE     ".jwt"
#define DELETED  ".jwt.deleted"
#define EXPIRED  ".jwt.expired"
#define RESTORED ".jwt.restored"
#define NEVER    INT64_MIN /* The issue time reported for a missing JWT file. */

struct kept {
    char account[NKEY_ID_MAX + 1];
    uint8_t hash[JWT_HASH];
    uint8_t preload[JWT_HASH]; /* The hash of the account's preloaded JWT, in a memory resolver. */
    int64_t expires;           /* The JWT's expiry in Unix seconds, or 0 for never. */
    int64_t issued, used;
    struct jwt_text *text; /* The JWT's text. NULL in a directory resolver, where the file has it. */
};

struct resolver {
    struct opt_resolver o;
    struct disk *disk;
    char dir[DISK_PATH_MAX - NAME_MAX_FILE];
    struct kept *list;
    size_t count, room;
    struct trust *trust;
};

static bool is_dir_resolver(const struct resolver *r)
{
    return r->o.kind == OPT_RESOLVER_FULL || r->o.kind == OPT_RESOLVER_CACHE;
}

/* ---- the index ---- */

/* Returns the index at which the account is, or would be inserted. *found says whether it exists. */
static size_t find_index(const struct resolver *r, slice account, bool *found)
{
    size_t low = 0, high = r->count;
    *found = false;
    while (low < high && !*found) {
        size_t mid = (low + high) / 2;
        int c = slice_cmp(slice_str(r->list[mid].account), account);
        *found = c == 0;
        if (c < 0)
            low = mid + 1;
        else
            high = mid;
    }
    return *found ? high : low;
}

static struct kept *find(const struct resolver *r, slice account)
{
    bool found;
    size_t at = find_index(r, account, &found);
    return found ? &r->list[at] : NULL;
}

static void reserve(struct resolver *r, size_t count)
{
    ARRAY_MUST_RESERVE(r->list, r->room, count, 1);
}

static struct kept *add(struct resolver *r, slice account)
{
    bool found;
    size_t at = find_index(r, account, &found);
    if (found)
        return &r->list[at];
    reserve(r, r->count + 1);
    memmove(&r->list[at + 1], &r->list[at], (r->count - at) * sizeof *r->list);
    r->count++;
    r->list[at] = (struct kept){.expires = 0};
    memcpy(r->list[at].account, account.ptr, account.len);
    return &r->list[at];
}

static void remove_entry(struct resolver *r, struct kept *k)
{
    size_t at = (size_t)(k - r->list);
    jwt_text_unref(k->text);
    memmove(k, k + 1, (r->count - at - 1) * sizeof *k);
    r->count--;
}

static void describe(struct kept *k, const struct jwt *t)
{
    assert(k != NULL);
    memcpy(k->hash, t->hash, sizeof k->hash);
    k->expires = t->expires;
    k->issued = t->issued;
}

/* Adds or updates the index entry of a JWT. Takes over the reference to `text`, which is NULL for a JWT in a
 * file. */
static void index_jwt(struct resolver *r, const struct jwt *t, struct jwt_text *text, int64_t now)
{
    struct kept *k = add(r, t->subject);
    jwt_text_unref(k->text);
    k->text = text;
    describe(k, t);
    k->used = now;
}

/* ---- files ---- */

static void path_of(const struct resolver *r, slice name, const char *end, char path[DISK_PATH_MAX])
{
    snprintf(path, DISK_PATH_MAX, "%s/%.*s%s", r->dir, (int)name.len, (const char *)name.ptr, end);
}

/* Returns 0, or a negative errno with *text NULL. The caller frees *text. */
static int read_file(struct disk *disk, const char *path, uint64_t most, uint8_t **text, size_t *len)
{
    struct disk_file *f;
    struct disk_stat st;
    *text = NULL;
    int rc = disk_open(disk, path, DISK_READ, &f);
    if (rc < 0)
        return rc;
    ssize_t n = disk_file_stat(f, &st);
    if (n == 0 && st.size > most)
        n = -EFBIG;
    uint8_t *bytes = n == 0 ? malloc((size_t)st.size + 1) : NULL;
    if (n == 0)
        n = bytes == NULL ? -ENOMEM : disk_pread(f, bytes, (size_t)st.size, 0);
    disk_close(f);
    if (n < 0) {
        free(bytes);
        return (int)n;
    }
    *text = bytes;
    *len = (size_t)n;
    return 0;
}

/* Like read_file, but returns 0 with *text NULL if the file is missing or cannot hold a JWT. */
static int read_account_file(const struct resolver *r, slice account, const char *suffix, uint8_t **text,
                             size_t *len)
{
    char path[DISK_PATH_MAX];
    *text = NULL;
    if (!is_dir_resolver(r) || !nkey_is_id(account, CODEC_NKEY_ACCOUNT))
        return 0;
    path_of(r, account, suffix, path);
    int rc = read_file(r->disk, path, JWT_MAX, text, len);
    return rc == -ENOENT || rc == -EFBIG ? 0 : rc;
}

/* [any thread] Sets *out to the JWT in one of the account's files, or to NULL if that holds none. Returns
 * false if the file could not be read. */
static bool read_jwt_file_with_suffix(const struct resolver *r, slice account, const char *suffix,
                                      struct jwt **out)
{
    char err[JWT_ERROR_MAX] = "";
    uint8_t *text;
    size_t len = 0;
    int rc = read_account_file(r, account, suffix, &text, &len);
    *out = text == NULL ? NULL : jwt_read_generic(slice_make(text, len), err);
    free(text);
    return rc == 0 && strcmp(err, "out of memory") != 0;
}

/* [any thread] Like read_jwt_file_with_suffix, for the file with the account's own JWT. */
static bool read_jwt(const struct resolver *r, slice account, struct jwt **out)
{
    const bool ok = read_jwt_file_with_suffix(r, account, LIVE, out);
    if (*out != NULL && !slice_eq((*out)->subject, account)) {
        jwt_unref(*out);
        *out = NULL;
    }
    return ok;
}

/* Sets *issued to the issue time of the JWT in the account's file, or to NEVER. A delete request's signer is
 * not checked, so that a deletion outlasts its signing key. Returns false if the file could not be read. */
static bool read_issue_time(const struct resolver *r, slice account, const char *suffix, int64_t *issued)
{
    char path[DISK_PATH_MAX];
    struct disk_stat st;
    struct jwt *t = NULL;
    path_of(r, slice_first(account, NKEY_ID_MAX), suffix, path);
    const bool is_absent = !is_dir_resolver(r) || !nkey_is_id(account, CODEC_NKEY_ACCOUNT) ||
                           disk_stat(r->disk, path, &st) == -ENOENT;
    const bool ok = is_absent || read_jwt_file_with_suffix(r, account, suffix, &t);
    *issued = t != NULL && (!slice_eq(t->subject, account) || trust_operator_has_signed(r->trust, t))
                  ? t->issued
                  : NEVER;
    jwt_unref(t);
    return ok;
}

static int remove_file(struct resolver *r, slice name, const char *suffix)
{
    char path[DISK_PATH_MAX];
    path_of(r, name, suffix, path);
    const int rc = disk_unlink(r->disk, path);
    return rc == -ENOENT ? 0 : rc;
}

/* Replaces a file atomically and durably, through a temporary file. Returns 0 or a negative errno. */
static int write_file(struct resolver *r, slice name, const char *suffix, slice text)
{
    char path[DISK_PATH_MAX], made[DISK_PATH_MAX];
    struct disk_file *f;
    path_of(r, name, suffix, path);
    path_of(r, name, ".new", made);
    int rc = disk_open(r->disk, made, DISK_WRITE | DISK_CREATE | DISK_TRUNC, &f);
    if (rc < 0)
        return rc;
    ssize_t n = disk_pwrite(f, text.ptr, text.len, 0);
    rc = n < 0 ? (int)n : disk_sync(f);
    int closed = disk_close(f);
    if (rc == 0)
        rc = closed;
    if (rc == 0)
        rc = disk_rename(r->disk, made, path);
    if (rc < 0) {
        (void)disk_unlink(r->disk, made); /* A leftover file is harmless. */
        return rc;
    }
    return disk_sync_dir(r->disk, r->dir);
}

/* ---- storing JWTs ---- */

/* Removes a directory resolver's JWT file and its index entry. Returns false if the file remains. */
static bool remove_jwt(struct resolver *r, struct kept *k)
{
    if (remove_file(r, slice_str(k->account), LIVE) < 0)
        return false;
    remove_entry(r, k);
    return true;
}

/* Returns whether another JWT may be stored. At its limit, a cache evicts the least recently used account,
 * and other resolvers refuse. */
static bool has_room(struct resolver *r)
{
    if (r->o.limit <= 0 || r->count < (uint64_t)r->o.limit)
        return true;
    if (r->o.kind != OPT_RESOLVER_CACHE || r->count == 0)
        return false;
    struct kept *oldest = &r->list[0];
    for (size_t i = 1; i < r->count; i++)
        oldest = r->list[i].used < oldest->used ? &r->list[i] : oldest;
    return remove_jwt(r, oldest);
}

/* Returns whether the stored JWT is kept instead of `text`, because it is trusted and newer. On equal issue
 * times `text` wins, but with `merge` the bytewise greater one does, so that all servers agree. */
static bool stored_jwt_wins(const struct resolver *r, const struct kept *k, slice text, int64_t issued,
                            bool merge)
{
    char err[JWT_ERROR_MAX] = "out of memory";
    uint8_t *file = NULL;
    size_t len = 0;
    if (k->issued < issued || (k->issued == issued && !merge))
        return false;
    if (read_account_file(r, slice_str(k->account), LIVE, &file, &len) < 0)
        return true;
    const slice stored = k->text != NULL ? slice_make(k->text->bytes, k->text->len) : slice_make(file, len);
    struct jwt *t = jwt_read_generic(stored, err);
    const bool wins = t != NULL ? trust_operator_has_signed(r->trust, t) &&
                                      (k->issued > issued || slice_cmp(stored, text) > 0)
                                : strcmp(err, "out of memory") == 0;
    jwt_unref(t);
    free(file);
    return wins;
}

const char *resolver_check_not_superseded(const struct resolver *r, const struct jwt *t)
{
    int64_t deleted, expired;
    if (!read_issue_time(r, t->subject, DELETED, &deleted) ||
        !read_issue_time(r, t->subject, EXPIRED, &expired))
        return "the account's files could not be read";
    return deleted != NEVER && t->issued <= deleted ? "jwt was deleted, it must be re-issued"
           : t->issued < expired                    ? RESOLVER_OLDER
                                                    : NULL;
}

bool resolver_has_same_jwt(const struct resolver *r, const struct jwt *t)
{
    const struct kept *k = find(r, t->subject);
    return k != NULL && memcmp(k->hash, t->hash, sizeof k->hash) == 0;
}

/* Indexes the account's file if the start could not read it. Returns false if it is still unreadable. It may
 * hold newer revocations, so only a push may replace it. */
static bool index_file(struct resolver *r, slice account, int64_t now)
{
    struct jwt *t = NULL;
    bool ok = find(r, account) != NULL || read_jwt(r, account, &t);
    if (ok && t != NULL)
        index_jwt(r, t, NULL, now);
    jwt_unref(t);
    return ok;
}

/* Stores a JWT as resolver_save does. `kept` is an existing jwt_text of `text` that can be shared, or
 * NULL. */
static const char *save(struct resolver *r, slice text, struct jwt_text *kept, const struct jwt *t,
                        bool merge, int64_t now)
{
    if (!nkey_is_id(t->subject, CODEC_NKEY_ACCOUNT))
        return "invalid public key";
    const struct kept *k = find(r, t->subject);
    if (resolver_has_same_jwt(r, t))
        return NULL;
    const char *why = k != NULL && stored_jwt_wins(r, k, text, t->issued, merge)
                          ? RESOLVER_OLDER
                          : resolver_check_not_superseded(r, t);
    if (why != NULL)
        return merge ? NULL : why;
    if (k == NULL && !has_room(r))
        return "jwt store is full";
    if (is_dir_resolver(r) && write_file(r, t->subject, LIVE, text) < 0)
        return "the file could not be written";
    if (is_dir_resolver(r)) {
        index_jwt(r, t, NULL, now);
        return NULL;
    }
    kept = kept != NULL ? jwt_text_ref(kept) : jwt_text_new(text);
    if (kept == NULL)
        return "out of memory";
    index_jwt(r, t, kept, now);
    return NULL;
}

const char *resolver_save(struct resolver *r, slice text, const struct jwt *t, bool merge, int64_t now)
{
    if (!index_file(r, t->subject, now) && merge)
        return "the stored JWT could not be read";
    return save(r, text, NULL, t, merge, now);
}

bool resolver_has(const struct resolver *r, slice account)
{
    return find(r, account) != NULL;
}

/* ---- deleted accounts ---- */

/* Stores the account's delete request, unless a later one is stored. Returns 0 or a negative errno. */
static int store_delete_request(struct resolver *r, slice account, slice request, int64_t issued)
{
    struct jwt *old;
    if (!read_jwt_file_with_suffix(r, account, DELETED, &old))
        return -EIO;
    const bool is_request = old != NULL && !slice_eq(old->subject, account);
    const bool stays = is_request
                           ? old->issued >= issued
                           : old != NULL && old->issued > issued && trust_operator_has_signed(r->trust, old);
    jwt_unref(old);
    return stays ? 0 : write_file(r, account, DELETED, request);
}

const char *resolver_delete(struct resolver *r, slice account, slice request, int64_t issued)
{
    if (!index_file(r, account, issued))
        return "the stored JWT could not be read";
    struct kept *k = find(r, account);
    if (k != NULL && stored_jwt_wins(r, k, SLICE_EMPTY, issued, false))
        return RESOLVER_REISSUED;
    if (store_delete_request(r, account, request, issued) < 0)
        return "the deletion could not be recorded";
    /* At a start, a JWT's file overrides a delete request beside it, so the removal must be durable. */
    return k == NULL || (remove_jwt(r, k) && disk_sync_dir(r->disk, r->dir) == 0)
               ? NULL
               : "its file could not be removed";
}

bool resolver_was_deletion_undone(const struct resolver *r, slice account, int64_t issued)
{
    int64_t undone;
    return read_issue_time(r, account, RESTORED, &undone) && undone != NEVER && issued <= undone;
}

uint8_t *resolver_read_delete_request(const struct resolver *r, slice account, size_t *len)
{
    char err[JWT_ERROR_MAX];
    uint8_t *text;
    struct jwt *t = read_account_file(r, account, DELETED, &text, len) < 0 || text == NULL
                        ? NULL
                        : jwt_read_generic(slice_make(text, *len), err);
    const bool is_request =
        t != NULL && slice_eq(t->subject, t->issuer) && trust_operator_has_signed(r->trust, t);
    jwt_unref(t);
    if (is_request)
        return text;
    free(text);
    return NULL;
}

/* Returns the account ID in a file name of the form ID + `suffix`, or an empty slice. */
static slice parse_account_file_name(const char *name, bool is_dir, const char *suffix)
{
    const char *dot = strchr(name, '.');
    const slice account = dot == NULL ? SLICE_EMPTY : slice_make(name, (size_t)(dot - name));
    return !is_dir && dot != NULL && strcmp(dot, suffix) == 0 && nkey_is_id(account, CODEC_NKEY_ACCOUNT)
               ? account
               : SLICE_EMPTY;
}

struct deleted_scan {
    void (*fn)(void *ctx, slice account);
    void *ctx;
};

static int visit_deletion_file(void *ctx, const char *name, bool is_dir)
{
    const struct deleted_scan *s = ctx;
    const slice account = parse_account_file_name(name, is_dir, DELETED);
    if (account.len > 0)
        s->fn(s->ctx, account);
    return 0;
}

void resolver_each_deleted(const struct resolver *r, void (*fn)(void *ctx, slice account), void *ctx)
{
    /* An error only delays the deletions until the next synchronization. */
    (void)disk_list(r->disk, r->dir, visit_deletion_file, &(struct deleted_scan){fn, ctx});
}

/* Removes a stored delete request if the account has a JWT that is no newer than the request. A deletion
 * removes such a JWT, so an earlier release must have stored it again to undo the deletion. */
static void drop_deletion_of_revived_account(void *ctx, slice account)
{
    struct resolver *r = ctx;
    const struct kept *k = find(r, account);
    int64_t deleted;
    if (k != NULL && read_issue_time(r, account, DELETED, &deleted) && k->issued <= deleted)
        (void)remove_file(r, account, DELETED); /* A failure is retried at the next start or reload. */
}

static int migrate_old_deletion_record(void *ctx, slice account, slice request, bool is_restored)
{
    char err[JWT_ERROR_MAX];
    struct resolver *r = ctx;
    struct jwt *t = jwt_read_generic(request, err);
    int64_t deleted = NEVER;
    int rc = t == NULL      ? (strcmp(err, "out of memory") == 0 ? -ENOMEM : 0)
             : !is_restored ? store_delete_request(r, account, request, t->issued)
             : !read_issue_time(r, account, DELETED, &deleted) ? -EIO
                                                               : write_file(r, account, RESTORED, request);
    if (rc == 0 && deleted != NEVER && deleted <= t->issued)
        rc = remove_file(r, account, DELETED);
    jwt_unref(t);
    return rc;
}

/* Replaces the file `deletions` of earlier releases by a file for each account. It is crash-safe. */
static int migrate_old_deletions_file(struct resolver *r)
{
    char path[DISK_PATH_MAX];
    struct disk_stat st;
    uint8_t *text;
    size_t len = 0;
    path_of(r, SLICE_LIT("deletions"), "", path);
    int rc = disk_stat(r->disk, path, &st);
    if (rc < 0)
        return rc == -ENOENT ? 0 : rc;
    rc = read_file(r->disk, path, DELETIONS_FILE_MAX, &text, &len);
    if (rc == 0)
        rc = deletions_read(slice_make(text, len), migrate_old_deletion_record, r);
    free(text);
    return rc < 0 ? rc : disk_unlink(r->disk, path);
}

/* ---- opening ---- */

static int by_account(const void *a, const void *b)
{
    return strcmp(((const struct kept *)a)->account, ((const struct kept *)b)->account);
}

struct scan {
    struct resolver *r;
};

/* Adds an index entry for a file KEY.jwt in the directory. The file is read later. */
static int on_file(void *ctx, const char *name, bool is_dir)
{
    struct scan *s = ctx;
    struct resolver *r = s->r;
    const slice account = parse_account_file_name(name, is_dir, LIVE);
    if (account.len == 0)
        return 0;
    reserve(r, r->count + 1);
    struct kept *k = &r->list[r->count++];
    *k = (struct kept){.expires = 0};
    memcpy(k->account, account.ptr, account.len);
    return 0;
}

/* [any thread] Completes the entry from its file, or clears its account if the file yields no JWT. */
static void read_index_entry(void *ctx, size_t i)
{
    struct resolver *r = ctx;
    struct kept *k = &r->list[i];
    struct jwt *t;
    if (read_jwt(r, slice_str(k->account), &t) && t != NULL)
        describe(k, t);
    else
        k->account[0] = '\0';
    jwt_unref(t);
}

static int index_directory(struct resolver *r, int64_t now)
{
    struct scan s = {.r = r};
    int rc = disk_list(r->disk, r->dir, on_file, &s);
    size_t all = r->count;
    if (rc < 0)
        return rc;
    parallel_for(all, read_index_entry, r);
    r->count = 0;
    for (size_t i = 0; i < all; i++) {
        if (r->list[i].account[0] == '\0')
            continue;
        r->list[r->count] = r->list[i];
        r->list[r->count++].used = now;
    }
    if (r->count > 0)
        qsort(r->list, r->count, sizeof *r->list, by_account);
    return 0;
}

static bool open_resolver_dir(struct resolver *r, int64_t now, char err[RESOLVER_ERROR_MAX])
{
    char why[ERRTEXT_MAX];
    if (r->o.dir.len >= sizeof r->dir) {
        snprintf(err, RESOLVER_ERROR_MAX, "the path of the resolver's directory is too long");
        return false;
    }
    memcpy(r->dir, r->o.dir.ptr, r->o.dir.len);
    int rc = files_errno(files_make_dirs(r->disk, r->dir, false));
    if (rc == 0)
        rc = index_directory(r, now);
    if (rc == 0)
        rc = migrate_old_deletions_file(r);
    if (rc == 0)
        resolver_each_deleted(r, drop_deletion_of_revived_account, r);
    if (rc < 0)
        snprintf(err, RESOLVER_ERROR_MAX, "resolver directory %.500s: %s", r->dir, errtext(rc, why));
    return rc >= 0;
}

static bool has_trusted_jwt_signer(const struct resolver *r, const struct jwt_text *text)
{
    struct jwt *t = jwt_text_read(text);
    const bool trusted = t != NULL && trust_operator_has_signed(r->trust, t);
    jwt_unref(t);
    return trusted;
}

static const char *save_preload(struct resolver *r, const struct opt_preload *p, int64_t now)
{
    /* save() reads only these members and the hash. */
    struct jwt t = {.subject = p->account, .issued = p->issued, .expires = p->expires};
    memcpy(t.hash, p->hash, sizeof t.hash);
    if (p->is_for_account && !index_file(r, t.subject, now))
        /* The account's file is unreadable. The other accounts can still be served, and resolver_load reports
         * the error. */
        return NULL;
    if (!p->is_for_account)
        return "jwt subject nkey and provided nkey do not match";
    struct kept *k = find(r, t.subject);
    const slice text = slice_make(p->text->bytes, p->text->len);
    /* A stored JWT that was issued in the same second may be a pushed update, so it wins over the preload. */
    if (k != NULL && (resolver_has_same_jwt(r, &t) || stored_jwt_wins(r, k, SLICE_EMPTY, t.issued, true)))
        return NULL;
    if (k != NULL && !has_trusted_jwt_signer(r, p->text))
        return NULL;
    const char *why = save(r, text, p->text, &t, true, now);
    k = find(r, t.subject);
    if (k != NULL)
        memcpy(k->preload, p->hash, sizeof k->preload);
    return why;
}

struct resolver *resolver_open(const struct opt_operator *o, struct trust *trust, struct disk *disk,
                               int64_t now, char err[RESOLVER_ERROR_MAX])
{
    struct resolver *r = must_calloc(1, sizeof *r);
    r->trust = trust_ref(trust);
    r->o = o->resolver;
    r->o.limit = r->o.limit == 0 && r->o.kind == OPT_RESOLVER_CACHE ? CACHE_LIMIT : r->o.limit;
    r->disk = disk;
    bool ok = !is_dir_resolver(r) || open_resolver_dir(r, now, err);
    if (ok)
        reserve(r, r->count + o->preload_count);
    for (size_t i = 0; ok && i < o->preload_count; i++) {
        const char *why = save_preload(r, &o->preloads[i], now);
        ok = why == NULL;
        if (!ok)
            snprintf(err, RESOLVER_ERROR_MAX, "%s", why);
    }
    if (ok)
        return r;
    resolver_close(r);
    return NULL;
}

void resolver_inherit_newer_jwts(struct resolver *r, const struct resolver *old)
{
    for (size_t i = 0; r->o.kind == OPT_RESOLVER_MEMORY && old != NULL && i < r->count; i++) {
        struct kept *k = &r->list[i];
        assert(r->list != NULL);
        const struct kept *was = find(old, slice_str(k->account));
        if (was == NULL || was->text == NULL || memcmp(was->hash, k->hash, sizeof k->hash) == 0)
            continue;
        /* For equal issue times, the pushed JWT wins unless the reload has changed the preloaded one. */
        const bool is_newer = was->issued != k->issued ? was->issued > k->issued
                                                       : memcmp(was->preload, k->hash, sizeof k->hash) == 0;
        if (!is_newer || !has_trusted_jwt_signer(r, was->text))
            continue;
        jwt_text_unref(k->text);
        k->text = jwt_text_ref(was->text);
        memcpy(k->hash, was->hash, sizeof k->hash);
        k->issued = was->issued;
        k->expires = was->expires;
    }
}

void resolver_close(struct resolver *r)
{
    if (r == NULL)
        return;
    for (size_t i = 0; i < r->count; i++)
        jwt_text_unref(r->list[i].text);
    trust_unref(r->trust);
    free(r->list);
    free(r);
}

/* ---- lookups ---- */

enum opt_resolver_kind resolver_kind(const struct resolver *r)
{
    return r->o.kind;
}

uint8_t *resolver_text(struct resolver *r, slice account, size_t *len)
{
    uint8_t *text;
    return read_account_file(r, account, LIVE, &text, len) == 0 ? text : NULL;
}

struct jwt *resolver_load(struct resolver *r, slice account, int64_t now, char err[RESOLVER_ERROR_MAX])
{
    struct kept *k = find(r, account);
    size_t len = 0;
    snprintf(err, RESOLVER_ERROR_MAX, RESOLVER_MISSING);
    if (k != NULL)
        k->used = now;
    if (!is_dir_resolver(r)) {
        struct jwt *t = k == NULL ? NULL : jwt_text_read(k->text);
        if (k != NULL && t == NULL)
            snprintf(err, RESOLVER_ERROR_MAX, "out of memory");
        return t;
    }
    char why[ERRTEXT_MAX];
    uint8_t *text;
    int rc =
        read_account_file(r, account, LIVE, &text, &len); /* The index lacks a file that was added by hand. */
    if (rc < 0)
        snprintf(err, RESOLVER_ERROR_MAX, "cannot read the account's file: %s", errtext(rc, why));
    struct jwt *t = text == NULL ? NULL : jwt_read_kind(slice_make(text, len), JWT_ACCOUNT, err);
    free(text);
    return t;
}

/* ---- expiry ---- */

static bool has_expired(const struct resolver *r, const struct kept *k, int64_t now)
{
    if (r->o.kind == OPT_RESOLVER_CACHE && r->o.ttl_ns > 0)
        return k->used + r->o.ttl_ns / NS_PER_SECOND <= now;
    return k->expires > 0 && k->expires < now;
}

void resolver_expire(struct resolver *r, int64_t now)
{
    for (size_t i = r->count; is_dir_resolver(r) && i-- > 0;) {
        struct kept *k = &r->list[i];
        if (!has_expired(r, k, now))
            continue;
        char path[DISK_PATH_MAX], kept[DISK_PATH_MAX];
        path_of(r, slice_str(k->account), LIVE, path);
        path_of(r, slice_str(k->account), EXPIRED, kept);
        /* The clock may be wrong, so by default a `full` resolver only renames the file. Failures are
         * retried. */
        const int rc = r->o.kind == OPT_RESOLVER_CACHE || r->o.hard_delete ? disk_unlink(r->disk, path)
                                                                           : disk_rename(r->disk, path, kept);
        if (rc == 0 || rc == -ENOENT)
            remove_entry(r, k);
    }
}

size_t resolver_count(const struct resolver *r)
{
    return r->count;
}

slice resolver_at(const struct resolver *r, size_t i)
{
    return slice_str(r->list[i].account);
}

void resolver_hash(const struct resolver *r, uint8_t hash[JWT_HASH])
{
    memset(hash, 0, JWT_HASH);
    for (size_t i = 0; i < r->count; i++) {
        for (size_t b = 0; b < JWT_HASH; b++)
            hash[b] ^= r->list[i].hash[b];
    }
}
