/* Restoring a backup: unpacked, stored aside, moved into place. */
#include "store/backup_json.h"
#include "base/must.h"
#include "store/backup_read.h"
#include "store/backup_tar.h"

#include "store/consumer_store.h"
#include "store/file/load/span.h"
#include "store/files.h"
#include "store/meta_file.h"
#include "store/msg_ttl.h"
#include "store/repair.h"
#include "store/index_seal.h"
#include "store/source_table.h"
#include "store/format/record.h"
#include "store/mem_store.h"

#include <errno.h>
#include <stdckdint.h>
#include <stdio.h>

#define DEFERRED_MAX ((size_t)32 << 20)

struct restore {
    struct restore_options opt;
    struct disk *disk;
    struct backup_reader reader;
    struct tar_reader tar;
    struct store *store; /* version 2: once the state is known */
    uint64_t admitted_msgs, admitted_bytes;
    uint64_t with_headers;        /* messages so far */
    uint64_t next;                /* sequence */
    uint64_t since;               /* bytes stored since the last commit */
    uint64_t to_divert, diverted; /* bytes */
    struct byte_buf deferred;     /* names and JSON of the consumers that are not written yet */
    bool has_sources;
    bool in_place;
};

static enum store_rc not_admitted(struct restore *r)
{
    return backup_reader_fail(&r->reader, STORE_MAX_BYTES, "insufficient storage resources available");
}

bool restore_has_sources(const struct restore *r)
{
    return r->has_sources;
}

uint64_t restore_diverted(const struct restore *r)
{
    return r->diverted > r->to_divert ? r->diverted : r->to_divert;
}

const char *restore_why(const struct restore *r)
{
    return r->reader.why;
}

void restore_free(struct restore *r)
{
    if (r == NULL)
        return;
    tar_close(&r->tar);
    if (r->store != NULL)
        (void)store_destroy(r->store); /* The staging directory is removed next. */
    if (!r->in_place)
        (void)files_remove_tree(r->disk, r->opt.staging); /* A failure only wastes disk space. */
    backup_reader_free(&r->reader);
    buf_free(&r->deferred);
    free(r);
}

/* ---- version 2: entries ---- */

/* In an empty stream, skip_tail needs the last sequence to record its time. */
static uint64_t first_to_keep(const struct store_state *s)
{
    return s->last_ts > 0 && s->first > s->last ? s->last : s->first;
}

static enum store_rc open_staging(struct restore *r)
{
    struct file_store_options o = r->opt.store;
    o.dir = r->opt.staging;
    o.first_seq = first_to_keep(&r->reader.state);
    o.sync = STORE_SYNC_NEVER; /* synced as a whole at the end */
    /* The backup is what it is: its limits are enforced when the stream is opened in its place. */
    o.limits = (struct store_limits){.allow_ttl = o.limits.allow_ttl};
    o.hooks = (struct store_hooks){0};
    r->next = o.first_seq > 0 ? o.first_seq : 1;
    return file_store_open(&o, &r->store);
}

static enum store_rc write_sources(struct restore *r, slice sources)
{
    char path[DISK_PATH_MAX];
    r->has_sources = sources.len > 0;
    if (!r->has_sources)
        return STORE_OK;
    if (!files_path(path, r->opt.staging, SOURCE_TABLE_FILE))
        return STORE_INVALID;
    SCOPED_BUF file = {0};
    buf_bytes(&file, sources.ptr, sources.len);
    index_file_encrypt(&r->opt.store.keys, r->opt.store.host, &file);
    return file.failed ? STORE_NO_MEMORY : files_write_plain(r->disk, path, buf_view(&file));
}

static enum store_rc admit(struct restore *r, uint64_t msgs, uint64_t bytes)
{
    r->admitted_msgs = msgs > r->admitted_msgs ? msgs : r->admitted_msgs;
    r->admitted_bytes = bytes > r->admitted_bytes ? bytes : r->admitted_bytes;
    bool admitted = r->opt.admit == NULL || r->opt.admit(r->opt.ctx, r->admitted_msgs, r->admitted_bytes);
    return admitted ? STORE_OK : not_admitted(r);
}

/* The backup may hold more than it has announced. Until the next amendment, the store also has messages that
 * newer ones have replaced. */
static enum store_rc admit_more(struct restore *r)
{
    struct store_state st;
    store_state(r->store, &st);
    if (r->opt.for_memory) /* A record has a longer head, and the length of its headers. */
        st.bytes -= st.msgs * (RECORD_MIN - MEM_OVERHEAD) +
                    sizeof(uint32_t) * (r->with_headers < st.msgs ? r->with_headers : st.msgs);
    uint64_t replaced = r->reader.awaits_amendment ? 2 * backup_amend_every(&r->reader.announced) : 0;
    st.bytes += r->diverted;
    st.bytes -= replaced < st.bytes ? replaced : st.bytes;
    return st.msgs <= r->admitted_msgs && st.bytes <= r->admitted_bytes ? STORE_OK
                                                                        : admit(r, st.msgs, st.bytes);
}

static enum store_rc raise_first(struct restore *r)
{
    uint64_t first = first_to_keep(&r->reader.state), purged;
    if (r->next >= r->reader.state.first)
        first = r->reader.state.first;
    r->next = first > r->next ? first : r->next;
    return first > 1 ? store_compact(r->store, first, &purged) : STORE_OK;
}

static enum store_rc take_state(void *ctx, const struct store_state *state, slice sources)
{
    struct restore *r = ctx;
    if (r->store == NULL && r->opt.outlet != NULL && state->bytes > r->opt.local_max)
        r->to_divert = state->bytes - r->opt.local_max;
    enum store_rc rc = r->store != NULL ? raise_first(r) : admit(r, state->msgs, state->bytes);
    if (rc == STORE_OK && r->opt.outlet != NULL && r->diverted > 0 && state->first > 1)
        rc = r->opt.outlet->remove(r->opt.outlet, 1, state->first - 1);
    if (rc == STORE_OK && r->store == NULL)
        rc = open_staging(r);
    return rc == STORE_OK ? write_sources(r, sources) : rc;
}

/* Passes over the store's own gaps, so that the work is bounded by its messages. */
static enum store_rc take_removed(void *ctx, uint64_t first, uint64_t last)
{
    const struct restore *r = ctx;
    struct store_state st;
    enum store_rc rc =
        r->diverted > 0 && first <= last ? r->opt.outlet->remove(r->opt.outlet, first, last) : STORE_OK;
    bool removed;
    store_state(r->store, &st);
    last = last < st.last ? last : st.last;
    while (rc == STORE_OK && first <= last && st.first <= last) {
        struct store_range gap = {last + 1, last + 1};
        first = first > st.first ? first : st.first;
        rc = store_deleted_from(r->store, first, store_take_first_range, &gap);
        for (; rc == STORE_OK && first < gap.first && first <= last; first++)
            rc = store_remove(r->store, first, STORE_REMOVE, &removed);
        first = gap.last + 1;
        store_state(r->store, &st);
    }
    return rc;
}

/* A name that can be that of a folder. */
static bool is_name(slice s)
{
    bool dots = slice_eq_str(s, ".") || slice_eq_str(s, "..");
    return s.len > 0 && s.len <= 255 && !dots && memchr(s.ptr, '/', s.len) == NULL &&
           memchr(s.ptr, 0, s.len) == NULL;
}

/* The files must be durable themselves, because their directory is about to be renamed. */
static struct store_host without_journal(const struct restore *r)
{
    struct store_host host = *r->opt.store.host;
    host.port = NULL;
    return host;
}

static enum store_rc write_consumer(struct restore *r, slice name, slice config, struct consumer_state *state)
{
    char dir[DISK_PATH_MAX], why[64] = "";
    SCOPED_BUF meta = {0};
    struct consumer_store *c;
    int64_t now = r->opt.store.now;
    int n = snprintf(dir, sizeof dir, "%s/obs/%.*s", r->opt.staging, (int)name.len, (const char *)name.ptr);
    backup_put_consumer_meta(&meta, name, config, now);
    enum store_rc rc = meta.failed ? STORE_NO_MEMORY : n >= (int)sizeof dir ? STORE_INVALID : STORE_OK;
    const struct store_host host = without_journal(r);
    struct consumer_store_options o = {.host = &host,
                                       .dir = dir,
                                       .stream = r->opt.store.name,
                                       .name = name,
                                       .meta = buf_view(&meta),
                                       .keys = r->opt.store.keys};
    if (rc == STORE_OK)
        rc = consumer_store_open(&o, &c, why);
    if (rc == STORE_OK) {
        rc = consumer_store_update(c, state, true, now, why);
        enum store_rc closed = consumer_store_close(c, now);
        rc = rc == STORE_OK ? closed : rc;
    }
    return rc;
}

static enum store_rc restore_consumer(struct restore *r, slice name, slice json)
{
    slice config;
    struct consumer_state state = {0};
    enum store_rc rc = is_name(name) ? backup_get_consumer(json, &config, &state) : STORE_CORRUPT;
    if (rc == STORE_OK)
        rc = write_consumer(r, name, config, &state);
    consumer_state_free(&state);
    return rc == STORE_OK ? rc
                          : backup_reader_fail(&r->reader, rc, "error restoring consumer [\"%.*s\"]: %s",
                                               (int)(name.len < 128 ? name.len : 128),
                                               (const char *)slice_ptr(name), store_rc_text(rc));
}

static enum store_rc restore_deferred(struct restore *r)
{
    enum store_rc rc = STORE_OK;
    for (struct byte_reader in = byte_reader_of(buf_view(&r->deferred));
         rc == STORE_OK && reader_left(&in) > 0;) {
        slice name = take_counted(&in);
        rc = restore_consumer(r, name, take_counted(&in));
    }
    buf_free(&r->deferred);
    return rc;
}

/* Each consumer costs several fsyncs, and a chunk can hold thousands. They are written at the end, because
 * clients wait long only for the last reply. */
static enum store_rc take_consumer(void *ctx, slice name, slice json)
{
    struct restore *r = ctx;
    if (json.len > DEFERRED_MAX)
        return restore_consumer(r, name, json);
    buf_counted(&r->deferred, name);
    buf_counted(&r->deferred, json);
    if (r->deferred.failed)
        return STORE_NO_MEMORY;
    return r->deferred.len > DEFERRED_MAX ? restore_deferred(r) : STORE_OK;
}

static enum store_rc skip_to(struct restore *r, uint64_t seq, int64_t ts)
{
    enum store_rc rc = seq > r->next ? store_skip(r->store, r->next, seq - r->next, ts) : STORE_OK;
    r->next = seq;
    return rc;
}

/* Skips the removed messages at the end. A source verifies its origin by the time of the last one. */
static enum store_rc skip_tail(struct restore *r)
{
    if (r->reader.state.last_ts <= 0)
        return skip_to(r, r->reader.state.last + 1, r->opt.store.now);
    enum store_rc rc = skip_to(r, r->reader.state.last, r->reader.state.last_ts);
    return rc == STORE_OK ? store_pass_over(r->store, r->reader.state.last_ts) : rc;
}

static enum store_rc store_message(struct restore *r, const struct store_msg *e)
{
    uint64_t size = e->hdr.len + e->data.len, got;
    int64_t ttl = msg_ttl(e->hdr), due;
    if (r->diverted < r->to_divert) { /* The store skips these sequences later. */
        r->diverted += record_size(e->subject.len, e->hdr.len, e->data.len);
        return r->opt.outlet->take(r->opt.outlet, e);
    }
    enum store_rc rc = skip_to(r, e->seq, e->ts);
    bool expired = ttl > 0 && r->opt.store.limits.allow_ttl && !r->opt.has_delete_markers &&
                   !ckd_mul(&due, ttl, 1000000000) && !ckd_add(&due, due, e->ts) && due <= r->opt.store.now;
    struct store_append a = {
        .seq = e->seq, .ts = e->ts, .ttl_s = ttl, .subject = e->subject, .hdr = e->hdr, .data = e->data};
    if (rc == STORE_OK && !expired) {
        rc = store_append(r->store, &a, e->ts, &got);
        r->next = e->seq + 1;
        r->with_headers += e->hdr.len > 0;
    }
    r->since += size;
    if (rc == STORE_OK && r->since > BACKUP_PIECE) {
        r->since = 0;
        rc = store_commit(r->store);
    }
    return rc == STORE_OK ? admit_more(r) : rc;
}

/* Adds the final empty line to headers that lack it, because their record would otherwise look damaged. */
static enum store_rc take_message(void *ctx, const struct store_msg *e)
{
    if (e->hdr.len == 0 || !record_headers_end_elsewhere(e->hdr, e->data))
        return store_message(ctx, e);
    struct store_msg whole = *e;
    SCOPED_BUF hdr = {0};
    buf_slice(&hdr, e->hdr);
    buf_slice(&hdr, record_bytes_to_terminate_headers(e->hdr));
    whole.hdr = buf_view(&hdr);
    return hdr.failed ? STORE_NO_MEMORY : store_message(ctx, &whole);
}

/* ---- both versions ---- */

static enum store_rc take_tar(void *ctx, slice bytes)
{
    struct restore *r = ctx;
    enum store_rc rc = tar_feed(&r->tar, bytes);
    if (rc == STORE_MAX_BYTES)
        return not_admitted(r);
    if (rc == STORE_CORRUPT && r->tar.outside)
        return backup_reader_fail(&r->reader, rc, "unexpected content (account=%.*s)",
                                  (int)r->opt.account.len, (const char *)slice_ptr(r->opt.account));
    return rc == STORE_CORRUPT ? backup_reader_fail(&r->reader, rc, "archive/tar: invalid tar header") : rc;
}

enum store_rc restore_new(const struct restore_options *o, struct restore **out)
{
    struct restore *r = must_calloc(1, sizeof *r);
    r->opt = *o;
    r->reader.sink = (struct backup_sink){r, take_state, take_consumer, take_message, take_removed, take_tar};
    r->disk = o->store.host->disk;
    r->tar = (struct tar_reader){.disk = r->disk, .opt = &r->opt};
    enum store_rc rc = files_remove_tree(r->disk, o->staging);
    if (rc == STORE_OK)
        rc = files_make_dirs(r->disk, o->staging, false);
    if (rc == STORE_OK) {
        *out = r;
        return rc;
    }
    (void)files_remove_tree(r->disk, o->staging); /* A failure only wastes disk space. */
    free(r);
    return rc;
}

enum store_rc restore_feed(struct restore *r, slice bytes)
{
    return backup_reader_feed(&r->reader, bytes);
}

/* ---- the end ---- */

/* Each record is read, whatever index.db says of it: damage is found (and reported by store_lost_data), and
 * subjects that cannot be. */
static enum store_rc check_messages(struct store *s)
{
    struct store_msg m;
    enum store_rc rc;
    for (uint64_t seq = 0; (rc = store_next(s, STORE_ALL, seq, &m, NULL)) == STORE_OK; seq = m.seq + 1) {
        if (!backup_is_subject(m.subject))
            return STORE_CORRUPT;
    }
    return rc == STORE_EOF ? STORE_OK : rc;
}

/* The stream that the tar holds is the one that was asked for, and it opens. */
static enum store_rc check_tar(struct restore *r)
{
    slice name = r->opt.store.name;
    struct hash_key sum = hash_key_of(name);
    SCOPED_META m = {};
    struct store_keys none = {.info = r->opt.store.keys.info};
    if (!tar_complete(&r->tar))
        return backup_reader_fail(&r->reader, STORE_CORRUPT, "unexpected EOF");
    /* meta.sum is made under the stream's name: of another stream it does not match. */
    enum meta_fault fault = meta_read(r->disk, r->opt.staging, &sum, true, &none, name, &m);
    if (fault == META_SUM_DIFFERS)
        return backup_reader_fail(&r->reader, STORE_CORRUPT, "stream names do not match");
    /* Made by hand there may be none, as for the Go server: the store writes it when it opens. */
    if (fault != META_GOOD && fault != META_SUM_MISSING)
        return backup_reader_fail(&r->reader, STORE_CORRUPT, "unable to read the stream's metadata");
    struct file_store_options o = r->opt.store;
    o.dir = r->opt.staging;
    o.hooks = (struct store_hooks){0};
    enum store_rc rc = span_check(r->disk, o.dir, name);
    if (rc == STORE_TOO_MANY)
        return backup_reader_fail(&r->reader, rc, "message blocks span too many sequences");
    if (rc == STORE_OK)
        rc = file_store_open(&o, &r->store); /* encrypts it where that is wanted */
    struct store_lost lost[1];
    size_t count = 0;
    uint64_t bytes = 0;
    if (rc == STORE_OK)
        rc = check_messages(r->store);
    if (rc == STORE_OK)
        rc = store_lost_data(r->store, lost, 1, &count, &bytes);
    if (rc == STORE_OK && count > 0)
        rc = STORE_CORRUPT;
    return rc == STORE_OK ? rc : backup_reader_fail(&r->reader, rc, "%s", store_rc_text(rc));
}

/* Each consumer's folder opens; an encrypting server encrypts it so. */
static enum store_rc check_tar_consumers(struct restore *r)
{
    char obs[DISK_PATH_MAX], dir[DISK_PATH_MAX], why[64] = "";
    SCOPED_FILES l = {};
    struct disk_stat st;
    enum store_rc rc =
        files_path(obs, r->opt.staging, "obs") ? files_list_dir(r->disk, obs, &l) : STORE_INVALID;
    if (rc != STORE_OK)
        return rc == STORE_NOT_FOUND ? STORE_OK : rc; /* it has no consumers */
    for (size_t i = 0; rc == STORE_OK && i < l.count; i++) {
        char path[DISK_PATH_MAX];
        bool whole = files_path(dir, obs, l.names[i]);
        whole = whole && files_path(path, dir, "meta.inf") && disk_stat(r->disk, path, &st) == 0;
        whole = whole && files_path(path, dir, "meta.sum") && disk_stat(r->disk, path, &st) == 0;
        struct consumer_store *c;
        const struct store_host host = without_journal(r);
        struct consumer_store_options o = {.host = &host,
                                           .dir = dir,
                                           .stream = r->opt.store.name,
                                           .name = slice_str(l.names[i]),
                                           .keys = r->opt.store.keys};
        rc = whole ? consumer_store_open(&o, &c, why) : STORE_NOT_FOUND;
        if (rc == STORE_OK) {
            bool damaged = why[0] != 0 && !consumer_store_has_state(c);
            rc = consumer_store_close(c, r->opt.store.now);
            rc = damaged ? STORE_BAD_STATE : rc;
        }
        if (rc != STORE_OK)
            (void)backup_reader_fail(&r->reader, rc, "error restoring consumer [\"%s\"]: %s", l.names[i],
                                     why[0] != 0 ? why : store_rc_text(rc));
    }
    return rc;
}

/* Nobody has the name: what lies there is at most what a crash has left of a stream. Where that cannot be
 * told, nothing is touched. */
static enum store_rc make_way(struct restore *r, const char *dir, const char *parent)
{
    char path[DISK_PATH_MAX];
    struct disk_stat st;
    if (!files_path(path, dir, "meta.inf"))
        return STORE_INVALID;
    int there = disk_stat(r->disk, path, &st);
    if (there == 0)
        return backup_reader_fail(&r->reader, STORE_INVALID, "stream name already in use, cannot restore");
    if (there != -ENOENT)
        return files_rc(there);
    enum store_rc rc = files_make_dirs(r->disk, parent, true);
    return rc == STORE_OK ? files_remove_tree(r->disk, dir) : rc;
}

/* With all in it synced, the rename is the moment from which the stream is there. */
static enum store_rc move_into_place(struct restore *r)
{
    char parent[DISK_PATH_MAX];
    const char *dir = r->opt.store.dir, *slash = strrchr(dir, '/');
    if (slash == NULL || slash - dir >= DISK_PATH_MAX)
        return STORE_INVALID;
    snprintf(parent, sizeof parent, "%.*s", (int)(slash - dir), dir);
    enum store_rc rc = make_way(r, dir, parent);
    if (rc == STORE_OK)
        rc = files_sync_tree(r->disk, r->opt.staging);
    if (rc == STORE_OK)
        rc = files_rc(disk_rename(r->disk, r->opt.staging, dir));
    if (rc != STORE_OK)
        return rc;
    rc = files_rc(disk_sync_dir(r->disk, parent));
    /* It is not said to be there, so it must not be. Back first, so that no crash leaves a part of it. */
    if (rc != STORE_OK && disk_rename(r->disk, dir, r->opt.staging) != 0)
        (void)files_remove_tree(r->disk, dir); /* A failure only wastes disk space. */
    r->in_place = rc == STORE_OK;
    return rc;
}

enum store_rc restore_finish(struct restore *r)
{
    enum store_rc rc = backup_reader_finish(&r->reader);
    if (rc == STORE_OK)
        rc = restore_deferred(r);
    if (rc == STORE_OK)
        rc = r->reader.form == BACKUP_TAR ? check_tar(r) : admit_more(r);
    if (rc == STORE_OK && r->reader.form == BACKUP_ARCHIVE && r->reader.state.last >= r->next)
        rc = skip_tail(r);
    if (rc == STORE_OK) {
        rc = store_close(r->store, r->opt.store.now);
        r->store = NULL;
    }
    if (rc == STORE_OK && r->reader.form == BACKUP_TAR)
        rc = check_tar_consumers(r);
    if (rc == STORE_OK && r->diverted > 0)
        rc = r->opt.outlet->finish(r->opt.outlet, r->opt.staging);
    if (rc == STORE_OK)
        rc = move_into_place(r);
    if (rc != STORE_OK && r->reader.why[0] == 0)
        (void)backup_reader_fail(&r->reader, rc, "%s", store_rc_text(rc));
    return rc;
}
