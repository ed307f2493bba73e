#include "store/consumer/state_log.h"

#include "base/array.h"
#include "base/duration.h"
#include "store/files.h"
#include "store/format/hash.h"

#include <stdio.h>

#define FILE_MAX      (UINT64_C(1) << 32)
#define VERSIONS_SIZE 16

enum { IS_PENDING = 1, IS_REDELIVERED = 2, IS_CARRIER = 4 };

/* Remarks are encoded in the sequence fields of carrier entries, seven bytes in each. Release 0.3.0 reads
 * such an entry as the removal of a message that cannot exist. */
#define CARRIER_BYTES 7

/* ---- writing ---- */

static void put_record(struct state_log *log, slice head, slice body, struct byte_buf *out)
{
    size_t start = out->len;
    out->failed |= head.len + body.len > UINT32_MAX;
    buf_u32(out, (uint32_t)(head.len + body.len));
    buf_slice(out, head);
    buf_slice(out, body);
    if (out->failed)
        return;
    log->sum = hash_chained(log->sum, slice_from(buf_view(out), start));
    buf_u64(out, log->sum);
    log->size += out->len - start;
}

/* Encrypts the bytes in place, unless `key` is NULL. */
static void seal(const struct store_host *host, const struct crypt_key *key, struct byte_buf *bytes)
{
    struct byte_buf sealed = {0};
    uint8_t nonce[CRYPT_NONCE_MAX];
    if (key == NULL || bytes->failed)
        return;
    host->random(host->random_ctx, nonce, crypt_nonce_size(key->cipher));
    bool good = crypt_seal(key, nonce, buf_view(bytes), &sealed);
    buf_free(bytes);
    *bytes = sealed;
    bytes->failed |= !good;
}

void state_log_begin(struct state_log *log, const struct store_host *host, const struct crypt_key *key,
                     const struct consumer_state *s, int64_t now, struct byte_buf *file, struct byte_buf *out)
{
    uint8_t salt[STATE_LOG_SALT];
    host->random(host->random_ctx, salt, sizeof salt);
    consumer_state_encode(s, now, file);
    seal(host, key, file);
    *log = (struct state_log){0};
    put_record(log, slice_make(salt, sizeof salt), buf_view(file), out);
    log->checkpoint_size = log->size;
    out->failed |= file->failed;
}

void state_log_begin_next(struct state_log *log, const struct store_host *host, const struct crypt_key *key,
                          const struct consumer_state *s, int64_t now, const uint64_t versions[2],
                          struct byte_buf *out)
{
    uint8_t head[VERSIONS_SIZE];
    SCOPED_BUF state = {0};
    put_u64(head, versions[0]);
    put_u64(head + sizeof(uint64_t), versions[1]);
    consumer_state_encode(s, now, &state);
    seal(host, key, &state);
    *log = (struct state_log){0};
    put_record(log, slice_make(head, sizeof head), buf_view(&state), out);
    out->failed |= state.failed;
}

/* Returns the sequence up to which the map is empty. */
static uint64_t empty_through(const struct seqmap *map)
{
    const struct seqmap_entry *first = seqmap_after(map, 0);
    return first == NULL ? UINT64_MAX : first->key - 1;
}

static void put_entry(const struct consumer_state *s, uint64_t seq, struct byte_buf *out)
{
    const struct seqmap_entry *p = seqmap_get(&s->pending, seq), *r = seqmap_get(&s->redelivered, seq);
    buf_uv(out, seq);
    buf_u8(out, (uint8_t)((p != NULL ? IS_PENDING : 0) | (r != NULL ? IS_REDELIVERED : 0)));
    if (p != NULL) {
        buf_uv(out, p->a);
        buf_sv(out, p->b / NS_PER_SECOND);
    }
    if (r != NULL)
        buf_uv(out, r->a);
}

static void put_all_entries(const struct consumer_state *s, struct byte_buf *out)
{
    const struct seqmap_entry *e;
    for (uint64_t seq = 0; (e = seqmap_after(&s->pending, seq)) != NULL; seq = e->key)
        put_entry(s, e->key, out);
    for (uint64_t seq = 0; (e = seqmap_after(&s->redelivered, seq)) != NULL; seq = e->key) {
        if (seqmap_get(&s->pending, e->key) == NULL)
            put_entry(s, e->key, out);
    }
}

static void put_carriers(const struct byte_buf *remarks, struct byte_buf *out)
{
    out->failed |= remarks->failed;
    for (size_t at = 0; at < remarks->len; at += CARRIER_BYTES) {
        uint8_t seq[sizeof(uint64_t)] = {[CARRIER_BYTES] = 0x40};
        memcpy(seq, remarks->ptr + at, remarks->len - at < CARRIER_BYTES ? remarks->len - at : CARRIER_BYTES);
        buf_uv(out, get_u64(seq));
        buf_u8(out, IS_CARRIER);
    }
}

void state_log_add(struct state_log *log, const struct store_host *host, const struct crypt_key *key,
                   const struct consumer_state *s, const slice *changed, struct byte_buf *out)
{
    SCOPED_BUF body = {0}, remarks = {0};
    uint64_t pending = changed != NULL ? empty_through(&s->pending) : UINT64_MAX;
    uint64_t redelivered = changed != NULL ? empty_through(&s->redelivered) : UINT64_MAX;
    const uint64_t head[] = {s->floor.consumer,   s->floor.stream,  s->delivered.consumer,
                             s->delivered.stream, s->lasts_through, s->skipped_through,
                             s->filters,          pending + 1,      redelivered + 1};
    for (size_t i = 0; i < countof(head); i++)
        buf_uv(&body, head[i]);
    if (changed == NULL) {
        put_all_entries(s, &body);
        remark_write(&remarks, &(struct remark){.kind = REMARK_QUEUED, .key = 0});
        remarks_write(&s->remarks, &remarks);
    }
    for (size_t at = 0; changed != NULL && at < changed->len; at += sizeof(uint64_t)) {
        uint64_t seq = get_u64(changed->ptr + at);
        if (seq >= STATE_CHANGED_REMARK) {
            at += sizeof(uint64_t);
            const struct remark r = remarks_get(&s->remarks, (enum remark_kind)(seq - STATE_CHANGED_REMARK),
                                                get_u64(changed->ptr + at));
            remark_write(&remarks, &r);
        } else if (seq > pending || seq > redelivered) {
            put_entry(s, seq, &body);
        }
    }
    put_carriers(&remarks, &body);
    seal(host, key, &body);
    put_record(log, SLICE_EMPTY, buf_view(&body), out);
    out->failed |= body.failed;
}

/* ---- reading ---- */

/* Takes the next record, and returns false if there is none with the right checksum. */
static bool next_record(struct state_log *log, slice file, slice *body)
{
    if (file.ptr == NULL)
        return false;
    slice rest = slice_from(file, (size_t)log->size);
    struct byte_reader r = byte_reader_of(rest);
    *body = take_bytes(&r, take_u32(&r));
    uint64_t sum = take_u64(&r);
    if (r.bad || body->len == 0 || sum != hash_chained(log->sum, slice_make(rest.ptr, 4 + body->len)))
        return false;
    log->sum = sum;
    log->size += 4 + body->len + STORE_SUM_SIZE;
    return true;
}

static void take_value(struct seqmap *map, uint64_t seq, bool is_set, bool has_time, struct byte_reader *r)
{
    if (!is_set) {
        seqmap_remove(map, seq);
        return;
    }
    struct seqmap_entry *e = seqmap_put(map, seq);
    e->a = take_uv(r);
    if (has_time)
        e->b = (int64_t)((uint64_t)take_sv(r) * (uint64_t)NS_PER_SECOND);
}

static enum store_rc apply_changes(struct consumer_state *s, slice body)
{
    struct byte_reader r = byte_reader_of(body);
    uint64_t *const head[] = {&s->floor.consumer,   &s->floor.stream,  &s->delivered.consumer,
                              &s->delivered.stream, &s->lasts_through, &s->skipped_through,
                              &s->filters};
    uint64_t delivered = s->delivered.stream;
    for (size_t i = 0; i < countof(head); i++)
        *head[i] = take_uv(&r);
    /* The consumer was reset. That record repeats the remarks that still hold, unless 0.3.0 wrote it. */
    if (s->delivered.stream < delivered)
        remarks_free(&s->remarks);
    seqmap_remove_upto(&s->pending, take_uv(&r) - 1);
    seqmap_remove_upto(&s->redelivered, take_uv(&r) - 1);
    SCOPED_BUF remarks = {0};
    enum store_rc rc = STORE_OK;
    remarks_end(&s->remarks, 1, empty_through(&s->pending), &s->pending);
    while (rc == STORE_OK && !r.bad && reader_left(&r) > 0) {
        uint64_t seq = take_uv(&r);
        uint8_t flags = take_u8(&r);
        for (int i = 0; flags == IS_CARRIER && i < CARRIER_BYTES; i++)
            buf_u8(&remarks, (uint8_t)(seq >> 8 * i));
        rc = seq == 0 ? STORE_BAD_STATE : STORE_OK;
        if (rc == STORE_OK) {
            take_value(&s->pending, seq, flags & IS_PENDING, true, &r);
            take_value(&s->redelivered, seq, flags & IS_REDELIVERED, false, &r);
        }
        remarks_end(&s->remarks, seq, seq, &s->pending);
    }
    if (rc == STORE_OK)
        rc = remarks.failed ? STORE_NO_MEMORY : remarks_read(&s->remarks, buf_view(&remarks));
    return rc == STORE_OK && r.bad ? STORE_BAD_STATE : rc;
}

static enum store_rc decode(const struct crypt_key *key, slice bytes, struct consumer_state *s, char why[64])
{
    SCOPED_BUF plain = {0};
    enum store_rc rc = STORE_BAD_STATE;
    snprintf(why, 64, "%s", CONSUMER_STATE_CORRUPT);
    if (key == NULL || crypt_open(key, bytes, &plain))
        rc = consumer_state_decode(s, key == NULL ? bytes : buf_view(&plain), why, 64);
    rc = plain.failed ? STORE_NO_MEMORY : rc;
    return rc;
}

/* Reads the copy of o.dat and the changes after it. */
static enum store_rc read_log(const struct crypt_key *key, slice log, slice copy, struct consumer_state *s,
                              struct state_found *found)
{
    enum store_rc rc = decode(key, copy, s, found->why);
    for (slice body; rc == STORE_OK && next_record(&found->log, log, &body);) {
        SCOPED_BUF plain = {0};
        if (key != NULL && !crypt_open(key, body, &plain))
            rc = plain.failed ? STORE_NO_MEMORY : STORE_BAD_STATE;
        else
            rc = apply_changes(s, key != NULL ? buf_view(&plain) : body);
        found->has_news = true;
    }
    consumer_state_recount(s);
    return rc;
}

/* Replaces `s` by the log's state if that has made more progress. */
static enum store_rc use_log_if_ahead(const struct crypt_key *key, slice log, slice copy,
                                      struct consumer_state *s, struct state_found *found)
{
    struct state_found other = {.log = found->log};
    struct consumer_state state = {0};
    enum store_rc rc = read_log(key, log, copy, &state, &other);
    if (rc == STORE_OK && state_progress(&state) > state_progress(s)) {
        consumer_state_free(s);
        *s = state;
        found->has_news = true;
    } else {
        consumer_state_free(&state);
    }
    return rc == STORE_BAD_STATE ? STORE_OK : rc;
}

static enum store_rc load_from_file_or_log(const struct crypt_key *key, slice file, slice log, bool is_copy,
                                           struct consumer_state *s, struct state_found *found)
{
    slice first = SLICE_EMPTY;
    bool has_log = next_record(&found->log, log, &first) && first.len > STATE_LOG_SALT;
    slice copy = has_log ? slice_from(first, STATE_LOG_SALT) : SLICE_EMPTY;
    found->log.checkpoint_size = found->log.size;
    if (file.len == 0)
        found->bad = "empty state file";
    else if (file.len < copy.len && slice_starts(copy, file))
        found->bad = "torn state file";
    enum store_rc rc = STORE_OK;
    if (found->bad == NULL &&
        !slice_eq(file, copy)) { /* Another server has written o.dat, or it is damaged. */
        rc = decode(key, file, s, found->why);
        found->exists = rc == STORE_OK;
        if (rc == STORE_OK && is_copy && has_log)
            rc = use_log_if_ahead(key, log, copy, s, found);
        if (rc != STORE_BAD_STATE || strcmp(found->why, CONSUMER_STATE_CORRUPT) != 0) {
            found->log = (struct state_log){0};
            return rc;
        }
        found->bad = CONSUMER_STATE_CORRUPT;
    }
    rc = has_log ? read_log(key, log, copy, s, found) : STORE_BAD_STATE;
    /* The Go server reads an empty file as a new consumer. */
    found->exists = rc == STORE_OK || file.len == 0;
    found->has_news = rc == STORE_OK && (found->has_news || found->bad != NULL);
    if (rc != STORE_OK || found->bad != NULL)
        found->log = (struct state_log){0};
    if (rc != STORE_BAD_STATE)
        return rc;
    consumer_state_free(s);
    found->bad = found->bad != NULL ? found->bad : CONSUMER_STATE_CORRUPT;
    return STORE_OK;
}

/* Replaces the state by that of o.next, if that file continues the version that was found. */
static enum store_rc read_next(const struct crypt_key *key, slice next, struct consumer_state *s,
                               struct state_found *found)
{
    struct state_found later = {0};
    struct consumer_state state = {0};
    slice first;
    if (!next_record(&later.log, next, &first) || first.len <= VERSIONS_SIZE ||
        (get_u64(first.ptr) != found->version && get_u64(first.ptr + sizeof(uint64_t)) != found->version))
        return STORE_OK;
    enum store_rc rc = read_log(key, next, slice_from(first, VERSIONS_SIZE), &state, &later);
    if (rc != STORE_OK) {
        consumer_state_free(&state);
        return rc == STORE_BAD_STATE ? STORE_OK : rc;
    }
    consumer_state_free(s);
    *s = state;
    found->exists = found->has_news = true;
    found->log = (struct state_log){0};
    return STORE_OK;
}

/* Without o.dat there is no state: deleting that file is how an operator makes a consumer start again. */
static enum store_rc load(struct disk *d, const char *dir, const struct crypt_key *key, bool is_copy,
                          struct consumer_state *s, struct state_found *found)
{
    static const char *const names[] = {STATE_FILE, STATE_LOG_FILE, STATE_NEXT_FILE};
    enum { DAT, LOG, NEXT, FILES };
    struct byte_buf bytes[FILES] = {0};
    bool has[FILES] = {0};
    enum store_rc rc = STORE_OK;
    *found = (struct state_found){0};
    for (size_t i = 0; rc == STORE_OK && i < FILES; i++) {
        char path[DISK_PATH_MAX];
        rc = files_path(path, dir, names[i]) ? files_read(d, path, FILE_MAX, &bytes[i]) : STORE_INVALID;
        has[i] = rc == STORE_OK;
        rc = rc == STORE_NOT_FOUND ? STORE_OK : rc;
    }
    if (rc == STORE_OK && has[DAT])
        rc = load_from_file_or_log(key, buf_view(&bytes[DAT]), buf_view(&bytes[LOG]), is_copy, s, found);
    found->version = found->log.size > 0    ? found->log.sum
                     : has[DAT] || has[LOG] ? hash_chained(has[DAT], buf_view(&bytes[DAT]))
                                            : STATE_VERSION_NONE;
    if (rc == STORE_OK)
        rc = read_next(key, buf_view(&bytes[NEXT]), s, found);
    for (size_t i = 0; i < FILES; i++)
        buf_free(&bytes[i]);
    return rc;
}

enum store_rc state_log_load(struct disk *d, const char *dir, const struct crypt_key *key,
                             struct consumer_state *s, struct state_found *found)
{
    return load(d, dir, key, false, s, found);
}

enum store_rc state_log_load_copy(struct disk *d, const char *dir, const struct crypt_key *key,
                                  struct consumer_state *s, struct state_found *found)
{
    return load(d, dir, key, true, s, found);
}
