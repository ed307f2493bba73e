#include "store/backup_read.h"

#include "store/format/hash.h"
#include "store/backup_json.h"

#include <stdarg.h>
#include <stdio.h>

#define MAGIC     "NATSARC1"
#define MAGIC_LEN 8

/* The most input that may precede the first decompressed bytes. S2 padding decompresses to nothing, and no
 * backup begins with more padding than the largest chunk. */
#define PREAMBLE_BYTES_MAX (UINT64_C(17) << 20)

enum store_rc backup_reader_fail(struct backup_reader *r, enum store_rc rc, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    vsnprintf(r->why, sizeof r->why, fmt, args);
    va_end(args);
    return rc;
}

static enum store_rc invalid(struct backup_reader *r)
{
    return backup_reader_fail(r, STORE_CORRUPT, "archive: invalid archive stream");
}

bool backup_is_subject(slice s)
{
    for (size_t i = 0; i < s.len; i++) {
        if (s.ptr[i] == ' ' || s.ptr[i] == '\t' || s.ptr[i] == '\n')
            return false;
    }
    return s.len > 0;
}

/* ---- entries ---- */

static enum store_rc take_state(struct backup_reader *r, slice json)
{
    SCOPED_BUF sources = {0};
    enum store_rc rc = STORE_OK;
    if (!backup_get_state(json, &r->state, &sources))
        rc = sources.failed ? STORE_NO_MEMORY : invalid(r);
    if (!r->has_state)
        r->announced = r->state;
    r->has_state = true;
    r->next = r->state.first > r->next ? r->state.first : r->next;
    if (rc == STORE_OK && r->sink.state != NULL)
        rc = r->sink.state(r->sink.ctx, &r->state, buf_view(&sources));
    return rc;
}

/* Messages may follow the announced end without an amendment. The Go server writes one if the last message is
 * removed during its backup, and `nats backup edit` drops amendments or announces no end. */
static enum store_rc take_message(struct backup_reader *r, const struct store_msg *m)
{
    if (!backup_is_subject(m->subject))
        return invalid(r);
    if (m->seq < r->next || m->seq > STORE_SEQUENCE_MAX)
        return backup_reader_fail(r, STORE_CORRUPT, "message sequence %llu out of order",
                                  (unsigned long long)m->seq);
    r->next = m->seq + 1;
    r->messages++;
    return r->sink.message != NULL ? r->sink.message(r->sink.ctx, m) : STORE_OK;
}

static enum store_rc take_entry(struct backup_reader *r, const struct store_msg *e)
{
    const slice prefix = SLICE_LIT("consumers/");
    if (!r->has_state)
        return e->seq == 0 && slice_eq_str(e->subject, "state.json") ? take_state(r, e->data) : invalid(r);
    if (e->seq > 0)
        return take_message(r, e);
    r->ended = e->subject.len == 0;
    if (r->ended)
        return r->awaits_amendment || r->amendment.len > 0 ? invalid(r) : STORE_OK;
    if (!slice_starts(e->subject, prefix))
        return invalid(r);
    return r->sink.consumer != NULL
               ? r->sink.consumer(r->sink.ctx, slice_from(e->subject, prefix.len), e->data)
               : STORE_OK;
}

bool backup_entry_fits(slice name, uint64_t seq, uint64_t size, char why[BACKUP_WHY_MAX])
{
    unsigned limit = seq == 0 ? BACKUP_DOCUMENT_MAX : BACKUP_ENTRY_MAX;
    if (size <= limit)
        return true;
    name = slice_first(backup_is_subject(name) ? name : SLICE_EMPTY, 150);
    snprintf(why, BACKUP_WHY_MAX, "archive entry \"%.*s\" too large: it has %llu bytes, and the limit is %u",
             (int)name.len, (const char *)slice_ptr(name), (unsigned long long)size, limit);
    return false;
}

/* Reads the entry at the front. Sets *size to 0 if it is not complete yet. */
static enum store_rc read_entry(struct backup_reader *r, slice in, struct store_msg *e, size_t *size)
{
    struct byte_reader b = byte_reader_of(in);
    uint64_t name = take_uv(&b);
    e->ts = take_sv(&b);
    e->seq = take_uv(&b);
    uint64_t hdr = take_uv(&b), data = take_uv(&b);
    *size = 0;
    if (b.bad)
        return in.len < (size_t)5 * UV_MAX_BYTES ? STORE_OK : invalid(r);
    if (name > 1048576 || hdr > UINT32_MAX || data > INT64_MAX)
        return invalid(r);
    if (reader_left(&b) < name)
        return STORE_OK;
    e->subject = take_bytes(&b, name);
    if (!backup_entry_fits(e->subject, e->seq, name + hdr + data, r->why))
        return STORE_TOO_LARGE;
    if (reader_left(&b) < hdr + data)
        return STORE_OK;
    e->hdr = take_bytes(&b, hdr);
    e->data = take_bytes(&b, data);
    *size = in.len - reader_left(&b);
    return STORE_OK;
}

/* Takes all complete entries off `in`. */
static enum store_rc take_entries(struct backup_reader *r, slice *in)
{
    struct store_msg e;
    size_t size;
    for (;;) {
        if (r->ended)
            return in->len == 0 ? STORE_OK : invalid(r);
        enum store_rc rc = read_entry(r, *in, &e, &size);
        if (rc != STORE_OK || size == 0)
            return rc;
        rc = take_entry(r, &e);
        if (rc != STORE_OK)
            return rc;
        *in = slice_from(*in, size);
    }
}

static enum store_rc take_plain(struct backup_reader *r, slice in)
{
    enum store_rc rc = STORE_OK;
    if (r->plain.len > 0 || r->form == BACKUP_UNKNOWN) {
        buf_slice(&r->plain, in);
        if (r->plain.failed)
            return STORE_NO_MEMORY;
        in = buf_view(&r->plain);
    }
    if (r->form == BACKUP_UNKNOWN) {
        if (in.len < MAGIC_LEN)
            return STORE_OK;
        r->form = memcmp(in.ptr, MAGIC, MAGIC_LEN) == 0 ? BACKUP_ARCHIVE : BACKUP_TAR;
        if (r->form == BACKUP_ARCHIVE)
            in = slice_from(in, MAGIC_LEN);
    }
    if (r->form == BACKUP_TAR) {
        rc = r->sink.tar != NULL ? r->sink.tar(r->sink.ctx, in) : STORE_OK;
        in = SLICE_EMPTY;
    } else {
        rc = take_entries(r, &in);
    }
    if (rc != STORE_OK || (in.len > 0 && in.ptr == r->plain.ptr))
        return rc;
    struct byte_buf rest = {0}; /* The old buffer may have grown for a large entry. */
    buf_slice(&rest, in);
    buf_free(&r->plain);
    r->plain = rest;
    return r->plain.failed ? STORE_NO_MEMORY : STORE_OK;
}

/* ---- amendments ---- */

static enum store_rc take_amendment(struct backup_reader *r, slice bytes)
{
    struct byte_reader in = byte_reader_of(bytes);
    uint64_t sum = take_u64(&in);
    r->awaits_amendment = take_u8(&in) == 0;
    slice json = take_bytes(&in, take_uv(&in));
    if (in.bad || sum != hash_chained(0, slice_from(bytes, sizeof sum)))
        return invalid(r);
    enum store_rc rc = take_state(r, json);
    for (uint64_t at = 0; rc == STORE_OK && reader_left(&in) > 0;) {
        uint64_t distance = take_uv(&in), more = take_uv(&in);
        if (in.bad || distance == 0 || distance > r->state.last - at || more > r->state.last - at - distance)
            return invalid(r);
        at += distance + more;
        if (r->sink.removed != NULL)
            rc = r->sink.removed(r->sink.ctx, at - more, at);
    }
    return rc;
}

static enum store_rc take_amendment_part(struct backup_reader *r, slice part, bool last)
{
    if (!r->has_state || r->ended || r->amendment.len + part.len > BACKUP_ENTRY_MAX)
        return invalid(r);
    buf_slice(&r->amendment, part);
    if (r->amendment.failed)
        return STORE_NO_MEMORY;
    if (!last)
        return STORE_OK;
    enum store_rc rc = take_amendment(r, buf_view(&r->amendment));
    buf_free(&r->amendment);
    return rc;
}

/* ---- S2 chunks ---- */

/* Takes at most one chunk, because the S2 reader would skip an amendment. Leaves *used at 0 if it needs more
 * bytes. */
static enum store_rc take_chunk(struct backup_reader *r, slice in, size_t *used)
{
    size_t size = r->s2.skip;
    slice out;
    *used = 0;
    if (size == 0 && in.len < S2_CHUNK_HEAD)
        return STORE_OK;
    if (size == 0)
        size = S2_CHUNK_HEAD + (get_u32(in.ptr) >> 8);
    if (r->s2.skip == 0 && r->s2.started &&
        (in.ptr[0] == BACKUP_CHUNK_PART || in.ptr[0] == BACKUP_CHUNK_LAST)) {
        if (in.len < size)
            return STORE_OK;
        *used = size;
        return take_amendment_part(r, slice_from(slice_first(in, size), S2_CHUNK_HEAD),
                                   in.ptr[0] == BACKUP_CHUNK_LAST);
    }
    enum s2_rc rc = s2_reader_next(&r->s2, slice_first(in, size), used, &out);
    if (rc == S2_OK)
        return take_plain(r, out);
    return rc == S2_MORE ? STORE_OK : backup_reader_fail(r, STORE_CORRUPT, "%s", s2_rc_text(rc));
}

enum store_rc backup_reader_feed(struct backup_reader *r, slice bytes)
{
    if (r->why[0] != 0)
        return STORE_CORRUPT;
    buf_slice(&r->packed, bytes);
    slice in = buf_view(&r->packed);
    enum store_rc rc = r->packed.failed ? STORE_NO_MEMORY : STORE_OK;
    for (size_t used = 1; rc == STORE_OK && used > 0; in = slice_from(in, used))
        rc = take_chunk(r, in, &used);
    if (rc != STORE_OK)
        return r->why[0] != 0 ? rc : backup_reader_fail(r, rc, "%s", store_rc_text(rc));
    r->fed += bytes.len;
    if (r->form == BACKUP_UNKNOWN && r->fed > PREAMBLE_BYTES_MAX)
        return backup_reader_fail(r, STORE_CORRUPT, "backup format not recognized within the size limit");
    if (in.len > 0 && in.len < r->packed.len)
        memmove(r->packed.ptr, in.ptr, in.len);
    r->packed.len = in.len;
    return STORE_OK;
}

enum store_rc backup_reader_finish(struct backup_reader *r)
{
    if (r->why[0] != 0)
        return STORE_CORRUPT;
    if (r->packed.len > 0)
        return backup_reader_fail(r, STORE_CORRUPT, "unexpected EOF");
    return r->ended || r->form == BACKUP_TAR ? STORE_OK : backup_reader_fail(r, STORE_CORRUPT, "EOF");
}

void backup_reader_free(struct backup_reader *r)
{
    s2_reader_free(&r->s2);
    buf_free(&r->packed);
    buf_free(&r->plain);
    buf_free(&r->amendment);
}
