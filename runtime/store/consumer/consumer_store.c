#include "store/consumer_store.h"

#include "base/container_of.h"
#include "store/meta_file.h"
#include "store/storage_job.h"

#include <stdio.h>

#define STATE_MAX (1ULL << 30)

/* What the storage has of it. */
struct state_write {
    struct storage_job job; /* first */
    struct consumer_store *store;
    struct byte_buf bytes;
    bool out;
    enum store_rc rc; /* of the last one, until it is told */
};

struct consumer_store {
    struct store_host host;
    char *dir; /* NULL: in memory */
    char *stream;
    char *name;
    struct store_keys keys;
    struct consumer_policy policy;
    bool sync;
    bool brief;
    bool sync_start;
    bool encrypted;
    struct crypt_key key;
    struct consumer_state state;
    bool loaded;      /* the state was found, or set */
    bool dirty;       /* it is written at the next opportunity */
    uint64_t changed; /* entries that deliveries and acks have changed since the last write; see may_wait */
    bool found;       /* as it was in the file: who wrote that may have been killed before it was safe */
    int64_t tried_at; /* the last write, even one that failed; STORE_TIME_NONE: none */
    int64_t booked;   /* when the next write may start; STORE_TIME_NONE: not booked */
    char *path;       /* of o.dat */
    struct state_write write;
};

static struct hash_key sum_key(const struct consumer_store *c)
{
    return hash_key_consumer(slice_str(c->stream), slice_str(c->name));
}

/* "stream.consumer" */
static slice key_context(const struct consumer_store *c, char *buf, size_t cap)
{
    int n = snprintf(buf, cap, "%s.%s", c->stream, c->name);
    return slice_make(buf, n < 0 || (size_t)n >= cap ? 0 : (size_t)n);
}

static uint64_t entry_count(const struct consumer_store *c)
{
    return (uint64_t)c->state.pending.count + c->state.redelivered.count;
}

static bool has_changes(const struct consumer_store *c)
{
    return c->dirty || c->changed > 0;
}

/* ---- files ---- */

static enum store_rc read_state(struct consumer_store *c, struct byte_buf *plain)
{
    struct byte_buf file = {0};
    enum store_rc rc = files_read(c->host.disk, c->path, STATE_MAX, &file);
    if (rc == STORE_OK && c->encrypted && file.len > 0) {
        if (!crypt_open(&c->key, buf_view(&file), plain)) /* the key is right: meta.inf is under it, too */
            rc = STORE_BAD_STATE;
    } else if (rc == STORE_OK) {
        *plain = file;
        return rc;
    }
    buf_free(&file);
    return rc;
}

/* The bytes of o.dat for the present state. */
static enum store_rc encode(struct consumer_store *c, int64_t now, struct byte_buf *out)
{
    struct byte_buf plain = {0};
    consumer_state_encode(&c->state, now, &plain);
    if (!c->encrypted || plain.failed) {
        *out = plain;
        return plain.failed ? STORE_NO_MEMORY : STORE_OK;
    }
    uint8_t nonce[CRYPT_NONCE_MAX];
    c->host.random(c->host.random_ctx, nonce, crypt_nonce_size(c->key.cipher));
    bool sealed = crypt_seal(&c->key, nonce, buf_view(&plain), out);
    buf_free(&plain);
    return sealed ? STORE_OK : STORE_NO_MEMORY;
}

static void on_written(struct storage_job *job, int rc)
{
    struct consumer_store *c = CONTAINER_OF(job, struct state_write, job)->store;
    buf_free(&c->write.bytes);
    c->write.out = false;
    c->write.rc = files_rc(rc);
    c->dirty |= rc < 0;
    c->found &= rc < 0;
}

/* Nothing of it is with the storage any more. */
static void take_back(struct consumer_store *c)
{
    if (c->write.out && storage_withdraw(c->host.port, &c->write.job)) {
        buf_free(&c->write.bytes);
        c->write.out = false;
        c->dirty = true;
    }
    while (c->write.out)
        storage_wait(c->host.port);
}

/* At once, by this thread. */
static enum store_rc write_state_as(struct consumer_store *c, bool sync, int64_t now)
{
    struct byte_buf bytes = {0};
    c->changed = 0;
    if (c->dir == NULL) {
        c->dirty = false;
        return STORE_OK;
    }
    take_back(c);
    enum store_rc rc = encode(c, now, &bytes);
    sync |= c->state.skipped_through > 0; /* a torn file would keep the position and lose this mark */
    if (rc == STORE_OK)
        rc = sync ? files_write(c->host.disk, c->path, buf_view(&bytes), c->dir)
                  : files_replace(c->host.disk, c->path, buf_view(&bytes));
    c->dirty = rc != STORE_OK;
    c->found &= rc != STORE_OK;
    c->tried_at = now;
    c->booked = STORE_TIME_NONE;
    c->write.rc = STORE_OK;
    buf_free(&bytes);
    return rc;
}

static enum store_rc write_state(struct consumer_store *c, int64_t now)
{
    return write_state_as(c, c->sync, now);
}

/* By the storage. */
static enum store_rc hand_over(struct consumer_store *c, int64_t now)
{
    c->tried_at = now;
    c->booked = STORE_TIME_NONE;
    enum store_rc rc = encode(c, now, &c->write.bytes);
    if (rc != STORE_OK) {
        buf_free(&c->write.bytes);
        return rc;
    }
    c->dirty = false;
    c->changed = 0;
    c->write.out = true;
    c->write.store = c;
    c->write.job = (struct storage_job){.replace = c->path,
                                        .content = buf_view(&c->write.bytes),
                                        .sync = c->sync,
                                        .new_names = c->dir,
                                        .done = on_written};
    storage_submit(c->host.port, &c->write.job);
    if (storage_is_inline(c->host.port))
        storage_poll(c->host.port);
    return STORE_OK;
}

/* The metadata under a new key, and the state with it, all as one. */
static enum store_rc convert(struct consumer_store *c, slice json)
{
    char context[1024];
    struct hash_key sum = sum_key(c);
    struct byte_buf plain = {0};
    enum store_rc rc = read_state(c, &plain);
    if (rc == STORE_OK || rc == STORE_NOT_FOUND) {
        slice state = buf_view(&plain);
        rc = meta_write_keyed(c->host.disk, c->dir, &sum, &c->keys, key_context(c, context, sizeof context),
                              c->host.random, c->host.random_ctx, json, rc == STORE_OK ? &state : NULL,
                              &c->key);
        c->encrypted = rc == STORE_OK;
    }
    buf_free(&plain);
    return rc;
}

static enum store_rc write_meta(struct consumer_store *c, slice json)
{
    struct hash_key sum = sum_key(c);
    return meta_write(c->host.disk, c->dir, &sum, c->encrypted ? &c->key : NULL, c->host.random,
                      c->host.random_ctx, json);
}

static enum store_rc first_meta(struct consumer_store *c, slice json)
{
    struct hash_key sum = sum_key(c);
    if (c->keys.key.len > 0)
        return convert(c, json);
    return c->brief && !c->encrypted ? meta_write_brief(c->host.disk, c->dir, &sum, json)
                                     : write_meta(c, json);
}

static enum store_rc open_meta(struct consumer_store *c, slice meta)
{
    char context[1024];
    struct hash_key sum = sum_key(c);
    struct meta_file m;
    bool wants_key = c->keys.key.len > 0;
    enum store_rc rc = STORE_OK;
    enum meta_fault fault =
        meta_read(c->host.disk, c->dir, &sum, false, &c->keys, key_context(c, context, sizeof context), &m);
    if (fault == META_GOOD && m.json.len > 0) {
        c->key = m.key;
        c->encrypted = m.encrypted;
        if (wants_key && (!m.encrypted || m.foreign))
            rc = convert(c, buf_view(&m.json));
    } else if (fault == META_GOOD || fault == META_MISSING || fault == META_SUM_MISSING) {
        c->key = m.key;
        c->encrypted = m.encrypted;
        rc = first_meta(c, meta);
    } else {
        rc = fault == META_NO_KEY                                  ? STORE_NO_KEY
             : fault == META_WRONG_KEY || fault == META_KEY_LENGTH ? STORE_WRONG_KEY
             : m.fault_rc != STORE_OK                              ? m.fault_rc
                                                                   : STORE_CORRUPT;
    }
    meta_free(&m);
    return rc;
}

static enum store_rc load_state(struct consumer_store *c, char why[64])
{
    struct byte_buf plain = {0};
    enum store_rc rc = read_state(c, &plain);
    if (rc == STORE_BAD_STATE)
        snprintf(why, 64, CONSUMER_STATE_CORRUPT);
    if (rc == STORE_OK) {
        rc = consumer_state_decode(&c->state, buf_view(&plain), why, 64);
        c->loaded = c->found = rc == STORE_OK;
    }
    buf_free(&plain);
    return rc == STORE_NOT_FOUND ? STORE_OK : rc;
}

/* ---- life ---- */

static char *copy_slice(slice s)
{
    char *p = malloc(s.len + 1);
    if (p == NULL)
        return NULL;
    if (s.len > 0)
        memcpy(p, s.ptr, s.len);
    p[s.len] = 0;
    return p;
}

static void free_store(struct consumer_store *c)
{
    consumer_state_free(&c->state);
    crypt_forget(&c->key);
    free(c->dir);
    free(c->path);
    free(c->stream);
    free(c->name);
    free(c);
}

/* Its folder; without its document in it that is a new one, however it came about. */
static enum store_rc make_folder(struct consumer_store *c)
{
    char path[DISK_PATH_MAX];
    struct disk_stat st;
    if (!files_path(path, c->dir, "o.dat"))
        return STORE_INVALID;
    c->path = strdup(path);
    if (c->path == NULL)
        return STORE_NO_MEMORY;
    if (!files_path(path, c->dir, "meta.inf"))
        return STORE_INVALID;
    if (disk_stat(c->host.disk, path, &st) == 0)
        return STORE_OK;
    if (c->brief && disk_mkdir(c->host.disk, c->dir) == 0)
        return STORE_OK;
    enum store_rc rc = files_make_dir(c->host.disk, c->dir); /* in "obs", which came with the stream */
    return rc == STORE_NOT_FOUND ? files_make_dirs(c->host.disk, c->dir, true) : rc;
}

enum store_rc consumer_store_open(const struct consumer_store_options *o, struct consumer_store **out,
                                  char why[64])
{
    struct consumer_store *c = calloc(1, sizeof *c);
    if (c == NULL)
        return STORE_NO_MEMORY;
    c->policy = o->policy;
    c->sync = o->sync;
    c->brief = o->brief;
    c->sync_start = o->sync_start;
    c->keys = o->keys;
    c->tried_at = c->booked = STORE_TIME_NONE;
    c->stream = copy_slice(o->stream);
    c->name = copy_slice(o->name);
    enum store_rc rc = c->stream == NULL || c->name == NULL ? STORE_NO_MEMORY : STORE_OK;
    if (rc == STORE_OK && o->stream.len + o->name.len > 512)
        rc = STORE_INVALID;
    why[0] = 0;
    if (rc == STORE_OK && o->host != NULL) {
        c->host = *o->host;
        c->dir = strdup(o->dir);
        rc = c->dir == NULL ? STORE_NO_MEMORY : make_folder(c);
        if (rc == STORE_OK)
            rc = open_meta(c, o->meta);
        if (rc == STORE_OK)
            rc = load_state(c, why);
        if (rc == STORE_BAD_STATE && o->logged) {
            consumer_state_free(&c->state);
            why[0] = 0;
            rc = STORE_OK;
        }
        if (rc == STORE_BAD_STATE && o->salvage && strcmp(why, CONSUMER_STATE_CORRUPT) == 0) {
            c->loaded = c->dirty = true;
            rc = STORE_OK;
        }
    }
    if (rc != STORE_OK) {
        free_store(c);
        return rc;
    }
    *out = c;
    return STORE_OK;
}

enum store_rc consumer_store_close(struct consumer_store *c, int64_t now)
{
    take_back(c);
    enum store_rc rc = has_changes(c) ? write_state(c, now) : STORE_OK;
    free_store(c);
    return rc;
}

/* Without its meta.inf (and what would bring one) it does not come back, whatever else a crash leaves of it.
 */
static enum store_rc remove_files(struct consumer_store *c)
{
    enum store_rc rc = meta_remove(c->host.disk, c->dir);
    return rc == STORE_OK ? files_remove_tree(c->host.disk, c->dir) : rc;
}

enum store_rc consumer_store_destroy(struct consumer_store *c)
{
    take_back(c);
    enum store_rc rc = c->dir == NULL ? STORE_OK : remove_files(c);
    free_store(c);
    return rc;
}

/* ---- state ---- */

const struct consumer_state *consumer_store_state(const struct consumer_store *c)
{
    return &c->state;
}

bool consumer_store_has_state(const struct consumer_store *c)
{
    return c->loaded || c->state.delivered.consumer != 0 || c->state.delivered.stream != 0;
}

enum store_rc consumer_store_delivered(struct consumer_store *c, const struct consumer_delivery *d)
{
    enum store_rc rc = consumer_state_delivered(&c->state, &c->policy, d);
    c->changed += rc == STORE_OK;
    return rc;
}

enum store_rc consumer_store_acked(struct consumer_store *c, uint64_t dseq, uint64_t sseq)
{
    uint64_t before = entry_count(c);
    enum store_rc rc = consumer_state_acked(&c->state, &c->policy, dseq, sseq);
    uint64_t settled = before - entry_count(c); /* many, with ack policy all */
    c->changed += settled > 0 ? settled : 1;
    return rc;
}

void consumer_store_note_activity(struct consumer_store *c, bool ack, int64_t now)
{
    *(ack ? &c->state.acked_at : &c->state.delivered_at) = now;
}

void consumer_store_raise_floor(struct consumer_store *c)
{
    consumer_state_raise_floor(&c->state);
    c->dirty = true;
}

void consumer_store_forget(struct consumer_store *c, uint64_t sseq)
{
    consumer_state_forget(&c->state, sseq);
    c->changed++;
}

void consumer_store_set_lasts_through(struct consumer_store *c, uint64_t sseq)
{
    c->state.lasts_through = sseq;
    c->dirty = true;
}

void consumer_store_shift_times(struct consumer_store *c, int64_t step)
{
    const struct seqmap *pending = &c->state.pending;
    for (struct seqmap_entry *e = seqmap_after(pending, 0); e != NULL; e = seqmap_after(pending, e->key))
        e->b = consumer_is_mark(e->b) ? e->b : wrap_add(e->b, step);
    c->dirty |= pending->count > 0;
}

enum store_rc consumer_store_update(struct consumer_store *c, struct consumer_state *s, bool force,
                                    int64_t now, char why[64])
{
    const char *fault = consumer_state_check(&c->state, s, !force, why, 64);
    if (fault != NULL) {
        if (fault != why)
            snprintf(why, 64, "%s", fault);
        return strcmp(fault, store_rc_text(STORE_OLD_UPDATE)) == 0 ? STORE_OLD_UPDATE : STORE_INVALID;
    }
    consumer_state_free(&c->state);
    c->state = *s;
    *s = (struct consumer_state){0};
    consumer_state_recount(&c->state);
    c->loaded = c->dirty = true;
    return force ? write_state(c, now) : STORE_OK;
}

enum store_rc consumer_store_reset(struct consumer_store *c, uint64_t start, int64_t now)
{
    bool sync = c->sync || (c->sync_start && !c->loaded);
    consumer_state_note_reset(&c->state, &c->policy, start);
    consumer_state_reset(&c->state, start);
    c->loaded = c->dirty = true;
    return write_state_as(c, sync, now);
}

void consumer_store_raise(struct consumer_store *c, uint64_t start)
{
    consumer_state_raise(&c->state, &c->policy, start);
    c->dirty = true;
}

bool consumer_store_reconcile(struct consumer_store *c, uint64_t last)
{
    bool changed = consumer_state_reconcile(&c->state, last);
    c->dirty |= changed;
    return changed;
}

void consumer_store_set_sync(struct consumer_store *c, bool on)
{
    c->dirty |= on && !c->sync && consumer_store_has_state(c); /* The last write was not fsynced. */
    c->sync = on;
}

enum store_rc consumer_store_sync_now(struct consumer_store *c, int64_t now)
{
    consumer_store_set_sync(c, true);
    return consumer_store_is_saved(c) ? STORE_OK : write_state(c, now);
}

void consumer_store_set_policy(struct consumer_store *c, const struct consumer_policy *p)
{
    c->policy = *p;
}

enum store_rc consumer_store_write_meta(struct consumer_store *c, slice meta)
{
    return c->dir == NULL ? STORE_OK : write_meta(c, meta);
}

/* Returns whether too little of a large state has changed to write it again `age` after the last write. */
static bool may_wait(const struct consumer_store *c, int64_t age)
{
    uint64_t entries = entry_count(c);
    return !c->dirty && c->changed < entries / CONSUMER_FLUSH_SHARE && age < CONSUMER_FLUSH_MAX_NS &&
           (uint64_t)(age / CONSUMER_FLUSH_NS) * CONSUMER_FLUSH_ENTRIES < entries;
}

/* Returns whether the write must wait for those of the port's other consumers. Books its time at the first
 * call. A large state has had its own wait. */
static bool awaits_booking(struct consumer_store *c, int64_t now)
{
    const int64_t most = CONSUMER_FLUSH_MAX_NS - CONSUMER_FLUSH_NS;
    if (c->dirty || c->sync || c->dir == NULL || c->host.port == NULL ||
        entry_count(c) > CONSUMER_FLUSH_ENTRIES)
        return false;
    if (c->booked == STORE_TIME_NONE || c->booked > now + most) /* or the clock was set back */
        c->booked = storage_book_replacement(c->host.port, now, most);
    return c->booked > now;
}

enum store_rc consumer_store_flush(struct consumer_store *c, int64_t now, int64_t *due)
{
    if (c->tried_at > now) /* the clock was set back */
        c->tried_at = now;
    int64_t age = c->tried_at == STORE_TIME_NONE ? INT64_MAX : now - c->tried_at;
    bool early = age < CONSUMER_FLUSH_NS;
    enum store_rc rc = STORE_OK;
    bool wanted = has_changes(c) && !early && !c->write.out && !may_wait(c, age);
    bool waits = wanted && awaits_booking(c, now);
    if (wanted && !waits)
        rc = c->dir == NULL || c->host.port == NULL ? write_state(c, now) : hand_over(c, now);
    if (rc == STORE_OK)
        rc = c->write.rc;
    c->write.rc = STORE_OK;
    /* The caller also returns for a write in progress, which may fail or take long. */
    int64_t next = (early ? c->tried_at : now) + CONSUMER_FLUSH_NS;
    if (waits && c->booked < next) /* The caller also returns in between, for a change that may not wait. */
        next = c->booked;
    if (due != NULL)
        *due = has_changes(c) || c->write.out ? next : STORE_TIME_NONE;
    return rc;
}

bool consumer_store_is_saved(const struct consumer_store *c)
{
    return !has_changes(c) && !c->write.out && !c->found;
}
