#include "server/ocsp/ocsp_cache.h"

#include "base/duration.h"
#include "base/errtext.h"
#include "base/make_path.h"
#include "base/must.h"
#include "base/s2.h"
#include "base/time_text.h"
#include "delivery/delivery.h"
#include <errno.h>
#include <fcntl.h>
#include <midge/json.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

enum { FILE_MAX = 256 * 1024 * 1024 };
#define NEVER "0001-01-01T00:00:00Z" /* Go's zero time */

struct entry {
    char key[OCSP_KEY_CHARS + 1];
    char cached_at[TIME_TEXT_MAX], expires[TIME_TEXT_MAX];
    enum ocsp_status status;
    char *subject;
    uint8_t *der;
    size_t len;
};

struct ocsp_cache {
    struct env *env;
    struct log *log;
    pthread_mutex_t lock;
    struct entry *entries; /* sorted by key */
    size_t count, room;
    struct ocsp_cache_counts counts;
    bool on, dirty, keeps;
    char path[DISK_PATH_MAX], dir[DISK_PATH_MAX - 32]; /* Only the control thread changes these. */
};

/* ---- the table ---- */

/* Returns the index at which the key is, or would be inserted. *there says whether it exists. */
static size_t find_index(const struct ocsp_cache *c, const char *key, bool *there)
{
    size_t from = 0, to = c->count;
    while (from < to) {
        size_t middle = from + (to - from) / 2;
        int cmp = strcmp(c->entries[middle].key, key);
        if (cmp == 0) {
            *there = true;
            return middle;
        }
        from = cmp < 0 ? middle + 1 : from;
        to = cmp < 0 ? to : middle;
    }
    *there = false;
    return from;
}

static void count(struct ocsp_cache *c, enum ocsp_status s, int by)
{
    c->counts.size += by;
    *(s == OCSP_GOOD ? &c->counts.good : s == OCSP_REVOKED ? &c->counts.revoked : &c->counts.unknown) += by;
}

static void empty(struct ocsp_cache *c, struct entry *e)
{
    count(c, e->status, -1);
    free(e->subject);
    free(e->der);
}

static void remove_entry(struct ocsp_cache *c, size_t at)
{
    empty(c, &c->entries[at]);
    memmove(c->entries + at, c->entries + at + 1, (--c->count - at) * sizeof *c->entries);
}

/* Inserts or replaces an entry. Takes ownership of its subject and response, and frees them if there is no
 * room. */
static void insert_entry(struct ocsp_cache *c, struct entry *e)
{
    bool there;
    size_t at = find_index(c, e->key, &there);
    if (there)
        remove_entry(c, at);
    if (c->count == c->room) {
        size_t room = c->room == 0 ? 16 : 2 * c->room;
        struct entry *more = room > OCSP_CACHE_MAX ? NULL : realloc(c->entries, room * sizeof *more);
        if (more == NULL) {
            free(e->subject);
            free(e->der);
            return;
        }
        c->entries = more;
        c->room = room;
    }
    memmove(c->entries + at + 1, c->entries + at, (c->count++ - at) * sizeof *c->entries);
    c->entries[at] = *e;
    count(c, e->status, 1);
}

slice ocsp_cache_get(struct ocsp_cache *c, const char *key)
{
    bool there;
    uint8_t *copy = NULL;
    size_t len = 0;
    pthread_mutex_lock(&c->lock);
    bool on = c->on;
    size_t at = find_index(c, key, &there);
    there = there && on;
    if (there && (copy = malloc(c->entries[at].len + 1)) != NULL) {
        len = c->entries[at].len;
        memcpy(copy, c->entries[at].der, len);
    }
    c->counts.hits += there;
    c->counts.misses += !there;
    pthread_mutex_unlock(&c->lock);
    if (on)
        log_dbg(c->log, "OCSP peer cache %s for key [%s]", there ? "hit" : "miss", key);
    return slice_make(copy, len);
}

void ocsp_cache_put(struct ocsp_cache *c, const char *key, const char *subject, const struct ocsp_response *a,
                    slice der)
{
    if (!ocsp_cache_is_on(c))
        return;
    struct entry e = {.status = a->status, .len = der.len, .subject = must_strdup(subject)};
    snprintf(e.key, sizeof e.key, "%s", key);
    time_text(env_wall_ns(c->env) / NS_PER_SECOND * NS_PER_SECOND, e.cached_at);
    snprintf(e.expires, sizeof e.expires, NEVER);
    if (a->until != 0)
        time_text(a->until * NS_PER_SECOND, e.expires);
    e.der = malloc(der.len + 1);
    if (e.der == NULL) {
        free(e.subject);
        return;
    }
    memcpy(e.der, slice_ptr(der), der.len);
    log_dbg(c->log, "Caching OCSP response for [%s], key [%s]", subject, key);
    pthread_mutex_lock(&c->lock);
    insert_entry(c, &e);
    c->dirty = true;
    pthread_mutex_unlock(&c->lock);
}

void ocsp_cache_remove(struct ocsp_cache *c, const char *key)
{
    bool there;
    pthread_mutex_lock(&c->lock);
    size_t at = find_index(c, key, &there);
    bool stays = there && c->keeps && c->entries[at].status == OCSP_REVOKED;
    if (there) {
        c->counts.hits--;
        c->counts.misses++;
    }
    if (there && !stays) {
        remove_entry(c, at);
        c->dirty = true;
    }
    pthread_mutex_unlock(&c->lock);
    if (there)
        log_dbg(c->log,
                stays ? "Revoked OCSP response for key [%s] preserved by cache policy"
                      : "Deleting OCSP peer cached response for key [%s]",
                key);
}

struct ocsp_cache_counts ocsp_cache_counts(struct ocsp_cache *c)
{
    pthread_mutex_lock(&c->lock);
    struct ocsp_cache_counts counts = c->counts;
    pthread_mutex_unlock(&c->lock);
    return counts;
}

/* ---- the file: a JSON object of entries by their keys ---- */

struct item {
    slice subject, cached_at, resp_status, resp_expires, resp;
};
static const struct codec_json_field item_fields[] = {
    CODEC_JSON_FIELD(struct item, subject, "subject", CODEC_JSON_T_STRING, CODEC_JSON_OMIT_EMPTY),
    CODEC_JSON_FIELD(struct item, cached_at, "cached_at", CODEC_JSON_T_STRING, 0),
    CODEC_JSON_FIELD(struct item, resp_status, "resp_status", CODEC_JSON_T_STRING, 0),
    CODEC_JSON_FIELD(struct item, resp_expires, "resp_expires", CODEC_JSON_T_STRING, 0),
    CODEC_JSON_FIELD(struct item, resp, "resp", CODEC_JSON_T_BYTES, 0),
};
static const struct codec_json_table item_table =
    CODEC_JSON_TABLE("server.OCSPResponseCacheItem", struct item, item_fields);

static void take_item(struct ocsp_cache *c, const char *key, const struct item *it)
{
    struct entry e = {.status = slice_eq_str(it->resp_status, "good")      ? OCSP_GOOD
                                : slice_eq_str(it->resp_status, "revoked") ? OCSP_REVOKED
                                                                           : OCSP_UNKNOWN};
    snprintf(e.key, sizeof e.key, "%.*s", OCSP_KEY_CHARS, key);
    snprintf(e.cached_at, sizeof e.cached_at, "%.*s", LOG_SLICE(it->cached_at));
    snprintf(e.expires, sizeof e.expires, "%.*s", LOG_SLICE(it->resp_expires));
    if (s2_stream_decode(it->resp, OCSP_RESPONSE_MAX, &e.der, &e.len) != S2_OK)
        return;
    e.subject = must_copy_as_string(it->subject.ptr, it->subject.len);
    insert_entry(c, &e);
}

static bool read_item(struct ocsp_cache *c, const struct codec_json_token *key, slice text)
{
    char name[3 * OCSP_KEY_CHARS + 8] = "";
    struct codec_json_error error;
    struct item it = {.subject = SLICE_EMPTY};
    uint8_t *room = malloc(4 * text.len + 64);
    struct codec_arena arena = {.ptr = room, .cap = 4 * text.len + 64};
    struct codec_json_options options = {.arena = &arena};
    bool ok = room != NULL && codec_json_read(&item_table, &it, text, &options, &error);
    if (ok && key->text.len == OCSP_KEY_CHARS + 2) {
        codec_json_decode(key, (uint8_t *)name);
        take_item(c, name, &it);
    }
    free(room);
    return ok;
}

static bool read_items(struct ocsp_cache *c, slice text)
{
    struct codec_json p;
    struct codec_json_token key, value;
    codec_json_init(&p, text);
    if (codec_json_next(&p, &key) != CODEC_JSON_OBJECT)
        return false;
    while (codec_json_next(&p, &key) == CODEC_JSON_KEY) {
        slice raw;
        enum codec_json_event first = codec_json_next(&p, &value);
        if (!codec_json_skip(&p, first, &value, &raw) || !read_item(c, &key, raw))
            return false;
    }
    return codec_json_next(&p, &key) == CODEC_JSON_END;
}

/* Reads a whole file into *text, which the caller frees, also after a failure. Returns 0 or -errno. */
static int read_file(const char *path, uint8_t **text, size_t *len)
{
    struct stat st;
    int fd = open(path, O_RDONLY | O_CLOEXEC), rc = 0;
    if (fd < 0)
        return -errno;
    if (fstat(fd, &st) != 0)
        rc = -errno;
    else if (st.st_size > FILE_MAX)
        rc = -EFBIG;
    else if ((*text = malloc((size_t)st.st_size + 1)) == NULL)
        rc = -ENOMEM;
    ssize_t n = 0;
    for (*len = 0; rc == 0 && *len < (size_t)st.st_size; *len += (size_t)n) {
        n = read(fd, *text + *len, (size_t)st.st_size - *len);
        if (n <= 0)
            rc = n == 0 ? -EIO : -errno;
    }
    close(fd);
    return rc;
}

/* Loads the cache file. The caller holds the lock, which is released during the read, because the
 * connections' loops take it too. */
static void load(struct ocsp_cache *c)
{
    uint8_t *text = NULL;
    size_t len = 0;
    char reason[ERRTEXT_MAX];
    log_dbg(c->log, "Loading OCSP peer cache [%s]", c->path);
    pthread_mutex_unlock(&c->lock);
    int rc = read_file(c->path, &text, &len);
    pthread_mutex_lock(&c->lock);
    while (c->count > 0) /* Drop the entries that were added during the read, so that no key appears twice. */
        remove_entry(c, c->count - 1);
    if (rc == -ENOENT) {
        log_dbg(c->log, "No OCSP peer cache found, starting with empty cache");
    } else if (rc < 0) {
        log_wrn(c->log, "Unable to load OCSP peer cache: open %s: %s", c->path, errtext(rc, reason));
    } else if (!read_items(c, slice_make(text, len))) {
        log_wrn(c->log, "Unable to load OCSP peer cache: %s has no valid content", c->path);
        while (c->count > 0)
            remove_entry(c, c->count - 1);
        c->dirty = true;
    }
    free(text);
}

static void write_entry(struct codec_json_writer *w, struct s2_table *table, const struct entry *e)
{
    uint8_t *packed = malloc(s2_stream_bound(S2_FAST, e->len));
    if (packed == NULL)
        return;
    struct item it = {.subject = slice_str(e->subject),
                      .cached_at = slice_str(e->cached_at),
                      .resp_status = slice_str(ocsp_status_text(e->status)),
                      .resp_expires = slice_str(e->expires),
                      .resp = {packed, s2_stream_encode(table, S2_FAST, slice_make(e->der, e->len), packed)}};
    codec_json_key(w, slice_str(e->key));
    codec_json_write(w, &item_table, &it);
    free(packed);
}

static bool make_text(struct ocsp_cache *c, struct codec_out *out)
{
    struct s2_table *table = must_malloc(sizeof *table);
    struct codec_json_writer w = codec_json_writer_on(out);
    w.indent = 1;
    codec_json_object(&w);
    pthread_mutex_lock(&c->lock);
    for (size_t i = 0; i < c->count; i++)
        write_entry(&w, table, &c->entries[i]);
    c->dirty = false;
    pthread_mutex_unlock(&c->lock);
    codec_json_object_end(&w);
    free(table);
    return codec_out_ok(out);
}

/* Replaces the cache file atomically. Returns 0 or -errno. */
static int write_file(const struct ocsp_cache *c, slice text)
{
    char tmp[DISK_PATH_MAX + 16];
    snprintf(tmp, sizeof tmp, "%s/ocsprc-XXXXXX", c->dir);
    if (!make_path(c->dir, 0755))
        return -errno;
    int fd = mkostemp(tmp, O_CLOEXEC);
    if (fd < 0)
        return -errno;
    int rc = 0;
    while (rc == 0 && text.len > 0) {
        ssize_t n = write(fd, text.ptr, text.len);
        rc = n < 0 ? -errno : 0;
        text = slice_from(text, n > 0 ? (size_t)n : 0);
    }
    if (rc == 0 && fsync(fd) != 0)
        rc = -errno;
    if (close(fd) != 0 && rc == 0)
        rc = -errno;
    if (rc == 0 && rename(tmp, c->path) != 0)
        rc = -errno;
    if (rc < 0)
        unlink(tmp);
    return rc;
}

void ocsp_cache_save(struct ocsp_cache *c)
{
    char reason[ERRTEXT_MAX];
    pthread_mutex_lock(&c->lock);
    bool dirty = c->dirty;
    pthread_mutex_unlock(&c->lock);
    if (!dirty)
        return;
    log_dbg(c->log, "Saving OCSP peer cache [%s]", c->path);
    SCOPED_OUT out = {.grow = array_grow_out};
    int rc = make_text(c, &out) ? write_file(c, codec_out_slice(&out)) : -ENOMEM;
    if (rc == 0) {
        log_dbg(c->log, "Saved OCSP peer cache successfully (%zu bytes)", out.len);
    } else {
        log_err(c->log, "Unable to save OCSP peer cache: %s: %s", c->path, errtext(rc, reason));
        pthread_mutex_lock(&c->lock);
        c->dirty = true;
        pthread_mutex_unlock(&c->lock);
    }
}

/* ---- lifecycle ---- */

struct ocsp_cache *ocsp_cache_new(struct env *env, struct log *log)
{
    struct ocsp_cache *c = must_calloc(1, sizeof *c);
    c->env = env;
    c->log = log;
    pthread_mutex_init(&c->lock, NULL);
    return c;
}

bool ocsp_cache_is_on(struct ocsp_cache *c)
{
    pthread_mutex_lock(&c->lock);
    bool on = c->on;
    pthread_mutex_unlock(&c->lock);
    return on;
}

/* The lock is held. */
static void clear(struct ocsp_cache *c)
{
    while (c->count > 0)
        remove_entry(c, c->count - 1);
    c->counts = (struct ocsp_cache_counts){.size = 0};
    c->dirty = false;
}

void ocsp_cache_use(struct ocsp_cache *c, const struct opt_ocsp_cache *config)
{
    slice dir = config == NULL || config->none ? SLICE_EMPTY : slice_first(config->dir, sizeof c->dir - 1);
    bool other = !slice_eq_str(dir, c->dir);
    if (other)
        ocsp_cache_save(c);
    pthread_mutex_lock(&c->lock);
    c->keeps = config != NULL && config->keeps;
    if (other) {
        clear(c);
        snprintf(c->dir, sizeof c->dir, "%.*s", LOG_SLICE(dir));
        snprintf(c->path, sizeof c->path, "%s/cache.json", c->dir);
        c->on = dir.len > 0;
        if (c->on)
            load(c);
    }
    pthread_mutex_unlock(&c->lock);
}

void ocsp_cache_free(struct ocsp_cache *c)
{
    if (c == NULL)
        return;
    clear(c);
    free(c->entries);
    pthread_mutex_destroy(&c->lock);
    free(c);
}
