/* The resolver's index of stored JWTs, sorted by account, and the files of a directory resolver. */
#include "server/operator/resolver.h"

#include "base/array.h"
#include "base/duration.h"
#include "base/errtext.h"
#include "base/must.h"
#include "delivery/event.h"
#include "server/process/parallel_for.h"
#include "store/files.h"
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

enum { CACHE_LIMIT = 1000, NAME_MAX_FILE = 80, DELETIONS_FILE_MAX = 256 << 20 };

#define DELETIONS_FILE "deletions"

struct kept {
    char account[CODEC_NKEY_PUBLIC];
    uint8_t hash[JWT_HASH];
    int64_t expires; /* The JWT's expiry in Unix seconds, or 0 for never. */
    int64_t issued, used;
    struct jwt_text *text; /* The JWT's text. NULL in a directory resolver, where the file has it. */
};

struct resolver {
    struct opt_resolver o;
    struct disk *disk;
    char dir[DISK_PATH_MAX - NAME_MAX_FILE];
    struct kept *list;
    size_t count, room;
    struct deletions deletions;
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
        int c = memcmp(r->list[mid].account, account.ptr, CODEC_NKEY_PUBLIC);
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
    bool found = false;
    size_t at = account.len == CODEC_NKEY_PUBLIC ? find_index(r, account, &found) : 0;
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
    memcpy(r->list[at].account, account.ptr, CODEC_NKEY_PUBLIC);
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

/* Like read_file, but returns 0 with *text NULL if the account has no file that can hold a JWT. */
static int read_account(const struct resolver *r, slice account, uint8_t **text, size_t *len)
{
    char path[DISK_PATH_MAX];
    *text = NULL;
    if (!is_dir_resolver(r) || !codec_nkey_is(account, CODEC_NKEY_ACCOUNT) ||
        account.len != CODEC_NKEY_PUBLIC)
        return 0;
    path_of(r, account, ".jwt", path);
    int rc = read_file(r->disk, path, JWT_MAX, text, len);
    return rc == -ENOENT || rc == -EFBIG ? 0 : rc;
}

/* [any thread] Sets *out to the JWT in the account's file, or to NULL if that holds none of this account.
 * Returns false if the file could not be read. */
static bool read_jwt(const struct resolver *r, slice account, struct jwt **out)
{
    char err[JWT_ERROR_MAX] = "";
    uint8_t *text;
    size_t len = 0;
    int rc = read_account(r, account, &text, &len);
    *out = text == NULL ? NULL : jwt_read_generic(slice_make(text, len), err);
    free(text);
    if (*out != NULL && !slice_eq((*out)->subject, account)) {
        jwt_unref(*out);
        *out = NULL;
    }
    return rc == 0 && strcmp(err, "out of memory") != 0;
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
        disk_unlink(r->disk, made);
        return rc;
    }
    return disk_sync_dir(r->disk, r->dir);
}

/* ---- storing JWTs ---- */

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
    return resolver_remove(r, slice_make(oldest->account, sizeof oldest->account));
}

/* Returns whether the stored JWT is newer than `t`. Within the same second the hash decides, so that all
 * servers choose the same one. */
static bool is_newer(const struct kept *k, const struct jwt *t)
{
    return k->issued != t->issued ? k->issued > t->issued : memcmp(k->hash, t->hash, sizeof k->hash) > 0;
}

bool resolver_keeps(const struct resolver *r, const struct jwt *t)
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
    if (t->subject.len != CODEC_NKEY_PUBLIC || !codec_nkey_is(t->subject, CODEC_NKEY_ACCOUNT))
        return "invalid public key";
    const struct kept *k = find(r, t->subject);
    if (resolver_keeps(r, t) || (merge && ((k != NULL && is_newer(k, t)) || resolver_has_deleted(r, t))))
        return NULL;
    if (k == NULL && !has_room(r))
        return "jwt store is full";
    if (is_dir_resolver(r) && write_file(r, t->subject, ".jwt", text) < 0)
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
    if (merge && !index_file(r, t->subject, now))
        return "the stored JWT could not be read";
    return save(r, text, NULL, t, merge, now);
}

bool resolver_remove(struct resolver *r, slice account)
{
    char path[DISK_PATH_MAX], kept[DISK_PATH_MAX];
    struct kept *k = find(r, account);
    int rc = 0;
    if (k == NULL)
        return true;
    if (is_dir_resolver(r)) {
        path_of(r, account, ".jwt", path);
        path_of(r, account, ".jwt.deleted", kept);
        bool hard = r->o.kind == OPT_RESOLVER_CACHE || r->o.hard_delete;
        rc = hard ? disk_unlink(r->disk, path) : disk_rename(r->disk, path, kept);
    }
    if (rc < 0 && rc != -ENOENT)
        return false;
    remove_entry(r, k);
    return true;
}

bool resolver_has(const struct resolver *r, slice account)
{
    return find(r, account) != NULL;
}

int64_t resolver_issued(const struct resolver *r, slice account)
{
    const struct kept *k = find(r, account);
    return k == NULL ? 0 : k->issued;
}

/* ---- deleted accounts ---- */

struct deletions *resolver_deletions(struct resolver *r)
{
    return &r->deletions;
}

bool resolver_has_deleted(const struct resolver *r, const struct jwt *t)
{
    return deletions_cover(&r->deletions, t->subject, t->issued);
}

int resolver_flush(struct resolver *r)
{
    if (!r->deletions.dirty || !is_dir_resolver(r))
        return 0;
    struct codec_out text = {.grow = delivery_text_grow};
    for (size_t at = 0; at < r->deletions.count; codec_out_byte(&text, '\n'))
        deletions_write_line(&r->deletions, &at, &text);
    int rc =
        codec_out_ok(&text) ? write_file(r, SLICE_LIT(DELETIONS_FILE), "", codec_out_slice(&text)) : -ENOMEM;
    r->deletions.dirty = rc < 0;
    free(text.ptr);
    return rc;
}

static int read_deletions(struct resolver *r)
{
    char path[DISK_PATH_MAX];
    struct disk_stat st;
    size_t len = 0;
    path_of(r, SLICE_LIT(DELETIONS_FILE), "", path);
    int rc = disk_stat(r->disk, path, &st);
    if (rc < 0)
        return rc == -ENOENT ? 0 : rc;
    uint8_t *text;
    rc = read_file(r->disk, path, DELETIONS_FILE_MAX, &text, &len);
    if (text == NULL)
        return rc;
    for (slice rest = slice_make(text, len); rc == 0 && rest.len > 0;) {
        const uint8_t *end = memchr(rest.ptr, '\n', rest.len);
        slice line = end == NULL ? rest : slice_first(rest, (size_t)(end - rest.ptr));
        rest = slice_from(rest, line.len + 1);
        struct deletion e = {.request = jwt_text_new(deletions_read_request(&line))};
        rc = e.request == NULL ? -ENOMEM : 0;
        while (rc == 0 && deletions_read_record(&line, &e))
            deletions_merge(&r->deletions, &e);
        jwt_text_unref(e.request);
    }
    r->deletions.dirty = false;
    free(text);
    return rc;
}

/* ---- opening ---- */

static int by_account(const void *a, const void *b)
{
    return memcmp(((const struct kept *)a)->account, ((const struct kept *)b)->account, CODEC_NKEY_PUBLIC);
}

struct scan {
    struct resolver *r;
};

/* Adds an index entry for a file KEY.jwt in the directory. The file is read later. */
static int on_file(void *ctx, const char *name, bool is_dir)
{
    struct scan *s = ctx;
    struct resolver *r = s->r;
    if (is_dir || strlen(name) != CODEC_NKEY_PUBLIC + 4 || strcmp(name + CODEC_NKEY_PUBLIC, ".jwt") != 0)
        return 0;
    reserve(r, r->count + 1);
    struct kept *k = &r->list[r->count++];
    *k = (struct kept){.expires = 0};
    memcpy(k->account, name, CODEC_NKEY_PUBLIC);
    return 0;
}

/* [any thread] Completes the entry from its file, or clears its account if the file yields no JWT. */
static void read_index_entry(void *ctx, size_t i)
{
    struct resolver *r = ctx;
    struct kept *k = &r->list[i];
    struct jwt *t;
    if (read_jwt(r, slice_make(k->account, CODEC_NKEY_PUBLIC), &t) && t != NULL)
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
        rc = read_deletions(r);
    if (rc < 0)
        snprintf(err, RESOLVER_ERROR_MAX, "resolver directory %.500s: %s", r->dir, errtext(rc, why));
    return rc >= 0;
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
    if (p->is_for_account && is_dir_resolver(r) && resolver_has(r, t.subject) &&
        resolver_issued(r, t.subject) == t.issued)
        return NULL; /* The file may have been pushed within the same second. */
    return p->is_for_account ? save(r, slice_make(p->text->bytes, p->text->len), p->text, &t, true, now)
                             : "jwt subject nkey and provided nkey do not match";
}

struct resolver *resolver_open(const struct opt_operator *o, struct disk *disk, int64_t now,
                               char err[RESOLVER_ERROR_MAX])
{
    struct resolver *r = must_calloc(1, sizeof *r);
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

void resolver_close(struct resolver *r)
{
    if (r == NULL)
        return;
    for (size_t i = 0; i < r->count; i++)
        jwt_text_unref(r->list[i].text);
    deletions_free(&r->deletions);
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
    return read_account(r, account, &text, len) == 0 ? text : NULL;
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
    int rc = read_account(r, account, &text, &len); /* The index lacks a file that was added by hand. */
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
        /* The clock may be wrong, so the file is kept like a deleted one. A failure is retried. */
        (void)resolver_remove(r, slice_make(k->account, sizeof k->account));
    }
}

size_t resolver_count(const struct resolver *r)
{
    return r->count;
}

slice resolver_at(const struct resolver *r, size_t i)
{
    return slice_make(r->list[i].account, CODEC_NKEY_PUBLIC);
}

void resolver_hash(const struct resolver *r, uint8_t hash[JWT_HASH])
{
    memset(hash, 0, JWT_HASH);
    for (size_t i = 0; i < r->count; i++) {
        for (size_t b = 0; b < JWT_HASH; b++)
            hash[b] ^= r->list[i].hash[b];
    }
}
