/* Writing a backup. */
#include "store/backup_json.h"

#include "base/must.h"
#include "store/format/hash.h"
#include "store/backup_read.h"

#include <stdlib.h>

#define BATCH           64
#define RECORD_OVERHEAD 34
/* A backup gives up after so many listings of gaps. That is eight times its size, and 512 MiB. */
#define LISTINGS_MAX 64

enum step { STEP_HEAD, STEP_CONSUMERS, STEP_MESSAGES, STEP_AMEND, STEP_FOLLOW, STEP_DONE };

/* A listing of the store's gaps. A tier can interrupt it. */
struct gaps {
    struct byte_buf ranges;
    uint64_t through;
    uint64_t removed; /* the store's count of removed sequences when the listing began */
};

struct backup {
    struct store *store;
    const struct backup_consumer *consumers;
    size_t count;
    int64_t now;
    struct store_state state;
    struct byte_buf sources;
    enum step step;
    size_t next_consumer;
    uint64_t at;
    backup_history_fn *history;
    void *ctx;
    uint64_t written;   /* messages */
    uint64_t unamended; /* their bytes since the last amendment */
    uint64_t amend_every;
    unsigned listings;
    bool follows;
    struct gaps gaps;
    struct byte_buf plain; /* of the archive, not yet packed */
    struct s2_table table;
    char why[BACKUP_WHY_MAX];
};

enum store_rc backup_new(struct store *s, const struct backup_consumer *consumers, size_t count, int64_t now,
                         struct backup **out)
{
    struct backup *b = must_calloc(1, sizeof *b);
    b->store = s;
    b->consumers = consumers;
    b->count = count;
    b->now = now;
    store_state(s, &b->state);
    b->at = b->state.first;
    b->amend_every = backup_amend_every(&b->state);
    *out = b;
    return STORE_OK;
}

void backup_set_store(struct backup *b, struct store *s)
{
    b->store = s;
}

static void read_history(struct backup *b)
{
    b->sources.len = 0;
    if (b->history != NULL)
        b->state.last_ts = b->history(b->ctx, &b->sources);
    b->plain.failed |= b->sources.failed;
}

void backup_set_history(struct backup *b, backup_history_fn *fn, void *ctx)
{
    b->history = fn;
    b->ctx = ctx;
    read_history(b);
}

bool backup_follows(const struct backup *b)
{
    return b->follows;
}

uint64_t backup_messages(const struct backup *b)
{
    return b->state.msgs;
}

const char *backup_why(const struct backup *b)
{
    return b->why[0] != '\0' ? b->why : NULL;
}

void backup_free(struct backup *b)
{
    if (b == NULL)
        return;
    buf_free(&b->plain);
    buf_free(&b->sources);
    buf_free(&b->gaps.ranges);
    free(b);
}

static void put_entry(struct byte_buf *out, slice name, int64_t ts, uint64_t seq, slice hdr, slice data)
{
    buf_uv(out, name.len);
    buf_sv(out, ts);
    buf_uv(out, seq);
    buf_uv(out, hdr.len);
    buf_uv(out, data.len);
    buf_slice(out, name);
    buf_slice(out, hdr);
    buf_slice(out, data);
}

static void put_document(struct backup *b, slice name, struct byte_buf *json)
{
    if (backup_entry_fits(name, 0, name.len + json->len, b->why))
        put_entry(&b->plain, name, b->now, 0, SLICE_EMPTY, buf_view(json));
    b->plain.failed |= json->failed;
    buf_free(json);
}

static void write_head(struct backup *b)
{
    struct byte_buf json = {0};
    buf_bytes(&b->plain, "NATSARC1", 8);
    backup_put_state(&json, &b->state, b->count, buf_view(&b->sources));
    put_document(b, SLICE_LIT("state.json"), &json);
    b->step = STEP_CONSUMERS;
}

static void write_consumer(struct backup *b)
{
    if (b->next_consumer == b->count) {
        b->step = STEP_MESSAGES;
        return;
    }
    const struct backup_consumer *c = &b->consumers[b->next_consumer++];
    struct byte_buf json = {0}, name = {0};
    buf_bytes(&name, "consumers/", 10);
    buf_slice(&name, c->name);
    backup_put_consumer(&json, c, b->state.last);
    put_document(b, buf_view(&name), &json);
    b->plain.failed |= name.failed;
    buf_free(&name);
}

static void write_end(struct backup *b)
{
    put_entry(&b->plain, SLICE_EMPTY, 0, 0, SLICE_EMPTY, SLICE_EMPTY);
    b->step = STEP_DONE;
}

/* Writes the next messages up to `last`. Returns STORE_EOF if there are none. */
static enum store_rc write_batch(struct backup *b, uint64_t last)
{
    struct store_msg batch[BATCH];
    size_t n = 0;
    uint64_t next = b->at;
    enum store_rc rc =
        b->at > last ? STORE_EOF : store_batch(b->store, STORE_ALL, b->at, batch, BATCH, &n, &next);
    for (const struct store_msg *m = batch; rc == STORE_OK && m < batch + n; m++) {
        if (m->seq > last || b->plain.len >= BACKUP_PIECE) {
            next = m->seq;
            break;
        }
        put_entry(&b->plain, m->subject, m->ts, m->seq, m->hdr, m->data);
        b->written++;
        b->unamended += m->subject.len + m->hdr.len + m->data.len + RECORD_OVERHEAD;
    }
    if (rc != STORE_EOF)
        b->at = next;
    return rc;
}

static enum store_rc write_messages(struct backup *b)
{
    enum store_rc rc = write_batch(b, b->state.last);
    if (rc != STORE_EOF)
        return rc;
    b->follows = b->written != b->state.msgs;
    if (b->follows)
        b->step = STEP_AMEND;
    else
        write_end(b);
    return STORE_OK;
}

static enum store_rc compress(struct backup *b, struct byte_buf *out)
{
    uint8_t *room = b->plain.failed ? NULL : buf_room(out, s2_stream_bound(S2_FAST, b->plain.len));
    if (room == NULL)
        return STORE_NO_MEMORY;
    out->len += s2_stream_encode(&b->table, S2_FAST, buf_view(&b->plain), room);
    if (b->plain.cap > (size_t)4 * BACKUP_PIECE) /* It has grown for a large message. */
        buf_free(&b->plain);
    b->plain.len = 0;
    return STORE_OK;
}

/* ---- following the store ---- */

static bool add_gap(void *ctx, uint64_t first, uint64_t last)
{
    struct gaps *g = ctx;
    buf_uv(&g->ranges, first - g->through);
    buf_uv(&g->ranges, last - first);
    g->through = last;
    return g->ranges.len <= BACKUP_ENTRY_MAX;
}

/* Continues the last listing if nothing was removed since it began. */
static enum store_rc list_gaps(struct backup *b)
{
    struct gaps *g = &b->gaps;
    if (g->removed != b->state.last - b->state.msgs) {
        g->removed = b->state.last - b->state.msgs;
        b->listings += g->through > 0;
        g->through = g->ranges.len = 0;
    }
    enum store_rc rc = store_deleted_from(b->store, g->through + 1, add_gap, g);
    return g->ranges.failed ? STORE_NO_MEMORY : b->listings > LISTINGS_MAX ? STORE_TOO_MANY : rc;
}

static enum store_rc put_amendment(const struct backup *b, bool last, struct byte_buf *out)
{
    SCOPED_BUF json = {0}, all = {0};
    backup_put_state(&json, &b->state, b->count, buf_view(&b->sources));
    buf_u64(&all, 0);
    buf_u8(&all, last);
    buf_uv(&all, json.len);
    buf_slice(&all, buf_view(&json));
    buf_slice(&all, buf_view(&b->gaps.ranges));
    enum store_rc rc = json.failed || all.failed    ? STORE_NO_MEMORY
                       : all.len > BACKUP_ENTRY_MAX ? STORE_TOO_MANY
                                                    : STORE_OK;
    if (rc == STORE_OK)
        put_u64(all.ptr, hash_chained(0, slice_from(buf_view(&all), sizeof(uint64_t))));
    for (slice rest = buf_view(&all); rc == STORE_OK && rest.len > 0;) {
        slice part = slice_first(rest, BACKUP_PIECE);
        rest = slice_from(rest, part.len);
        buf_u32(out, (uint32_t)part.len << 8 | (rest.len > 0 ? BACKUP_CHUNK_PART : BACKUP_CHUNK_LAST));
        buf_slice(out, part);
    }
    return out->failed ? STORE_NO_MEMORY : rc;
}

/* Writes the store's present state. The last amendment is written in the call that finds no more messages. */
static enum store_rc amend(struct backup *b, bool last, struct byte_buf *out)
{
    store_state(b->store, &b->state);
    enum store_rc rc = list_gaps(b);
    if (rc != STORE_OK)
        return rc;
    read_history(b);
    rc = compress(b, out);
    if (rc == STORE_OK)
        rc = put_amendment(b, last, out);
    b->listings++;
    b->unamended = b->gaps.through = b->gaps.ranges.len = 0;
    b->step = STEP_FOLLOW;
    if (last)
        write_end(b);
    return rc;
}

static enum store_rc follow(struct backup *b, struct byte_buf *out)
{
    if (b->step == STEP_AMEND || b->unamended >= b->amend_every)
        return amend(b, false, out);
    enum store_rc rc = write_batch(b, STORE_SEQUENCE_MAX);
    return rc == STORE_EOF ? amend(b, true, out) : rc;
}

enum store_rc backup_next(struct backup *b, struct byte_buf *out, bool *end)
{
    enum store_rc rc = STORE_OK;
    while (rc == STORE_OK && b->step != STEP_DONE && b->plain.len < BACKUP_PIECE && !b->plain.failed) {
        if (b->step == STEP_HEAD)
            write_head(b);
        else if (b->step == STEP_CONSUMERS)
            write_consumer(b);
        else
            rc = b->follows ? follow(b, out) : write_messages(b);
        rc = backup_why(b) != NULL ? STORE_TOO_LARGE : rc;
    }
    if (rc == STORE_OK)
        rc = compress(b, out);
    *end = rc == STORE_OK && b->step == STEP_DONE;
    return rc;
}
