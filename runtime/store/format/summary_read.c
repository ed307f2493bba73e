/* Reads summaries (summary.h). */
#include "store/format/summary_private.h"

#include <assert.h>

struct summary_numbers summary_numbers_of(struct summary_origin *o, struct summary_totals *t)
{
    return (struct summary_numbers){
        {&o->size, (uint64_t *)&o->mtime_ns, &o->ends, &t->raw, &t->msgs, &t->bytes, &t->first, &t->last,
         (uint64_t *)&t->first_ts, (uint64_t *)&t->last_ts, &t->backsteps, &t->ttls, &t->schedules, &t->top,
         &t->floor, &t->tomb_max, &t->tomb_top, (uint64_t *)&t->tomb_top_ts, &t->entries}};
}

struct summary_keys summary_salted(const struct summary_keys *keys, const uint8_t salt[SUMMARY_SALT_SIZE])
{
    struct summary_keys salted = *keys;
    for (size_t i = 0; i < SUMMARY_SALT_SIZE / 8; i++)
        salted.hash.lane[i] ^= get_u64(salt + 8 * i);
    memcpy(salted.crypt.nonce, salt, SUMMARY_SALT_SIZE);
    return salted;
}

uint64_t summary_checksum(const struct summary_keys *salted, uint64_t at, slice content)
{
    return hash64(&salted->hash, content.ptr, content.len) ^ at;
}

static enum store_rc read_memory(void *ctx, uint64_t at, uint8_t *to, size_t len)
{
    const slice *bytes = ctx;
    if (at > bytes->len || len > bytes->len - at)
        return STORE_CORRUPT;
    memcpy(to, bytes->ptr + at, len);
    return STORE_OK;
}

struct summary_source summary_source_of(slice *bytes)
{
    return (struct summary_source){read_memory, bytes};
}

/* Reads and verifies `count` adjacent sections. Their contents, without the checksums, replace those of
 * `out`. */
static enum store_rc read_sections(const struct summary_keys *keys, struct summary_source source,
                                   const struct summary_section *s, size_t count, struct byte_buf *out)
{
    size_t len = s[count].at - s[0].at;
    out->len = 0;
    if (len == 0)
        return STORE_OK;
    uint8_t *bytes = buf_room(out, len);
    enum store_rc rc = bytes != NULL ? source.read(source.ctx, s[0].at, bytes, len) : STORE_NO_MEMORY;
    if (rc != STORE_OK)
        return rc;
    if (keys->encrypted && !crypt_block(&keys->crypt, s[0].at, bytes, bytes, len))
        return STORE_NO_MEMORY;
    for (size_t i = 0; i < count; i++) {
        size_t size = s[i + 1].at - s[i].at;
        if (size <= STORE_SUM_SIZE)
            return STORE_CORRUPT;
        slice content = slice_make(bytes + (s[i].at - s[0].at), size - STORE_SUM_SIZE);
        if (get_u64(content.ptr + content.len) != summary_checksum(keys, s[i].at, content))
            return STORE_CORRUPT;
        memmove(bytes + out->len, content.ptr, content.len);
        out->len += content.len;
    }
    return STORE_OK;
}

/* ---- the head ---- */

static bool totals_are_sane(const struct summary_totals *t)
{
    return t->first > 0 && t->first <= t->last && t->last <= t->top && t->top <= STORE_SEQUENCE_MAX &&
           t->last - t->first < SUMMARY_SPAN_MAX && t->msgs > 0 && t->msgs <= t->last - t->first + 1 &&
           t->bytes <= t->raw && t->raw <= UINT32_MAX && t->entries <= t->msgs && t->floor <= t->tomb_max &&
           t->tomb_max <= t->tomb_top && t->tomb_top <= t->top;
}

static bool decode_head(struct summary *s, struct byte_reader *r, uint64_t at, uint64_t size)
{
    const struct summary_numbers numbers = summary_numbers_of(&s->origin, &s->totals);
    for (size_t i = 0; i < SUMMARY_NUMBERS; i++)
        *numbers.at[i] = take_uv(r);
    for (size_t i = 0; i < SUMMARY_LISTS + s->pages; i++) {
        uint64_t len = take_uv(r);
        if (len > size - at)
            return false;
        s->sections[i] = (struct summary_section){(uint32_t)at, (uint32_t)(r->p - s->head.ptr)};
        if (i >= SUMMARY_LISTS)
            (void)take_bytes(r, take_u8(r));
        at += len;
    }
    s->sections[SUMMARY_LISTS + s->pages].at = (uint32_t)at;
    return !r->bad && at == size && totals_are_sane(&s->totals);
}

/* Decodes the head. On success it sets *out, which takes ownership of the bytes of `head`. */
static enum store_rc adopt_head(struct byte_buf *head, uint64_t end, uint64_t size, struct summary **out)
{
    struct byte_reader r = byte_reader_of(buf_view(head));
    uint64_t pages = take_uv(&r);
    if (pages == 0 || pages > reader_left(&r) / 2)
        return STORE_CORRUPT;
    struct summary *s = calloc(1, sizeof *s + (SUMMARY_LISTS + (size_t)pages + 1) * sizeof s->sections[0]);
    if (s == NULL)
        return STORE_NO_MEMORY;
    s->pages = (size_t)pages;
    s->head = *head;
    if (!decode_head(s, &r, end, size)) {
        free(s);
        return STORE_CORRUPT;
    }
    *head = (struct byte_buf){0};
    *out = s;
    return STORE_OK;
}

enum store_rc summary_open(struct summary_source source, uint64_t size, const struct summary_keys *keys,
                           struct summary **out)
{
    uint8_t prefix[SUMMARY_PREFIX_SIZE];
    *out = NULL;
    if (size < sizeof prefix || size > SUMMARY_SIZE_MAX)
        return STORE_CORRUPT;
    enum store_rc rc = source.read(source.ctx, 0, prefix, sizeof prefix);
    if (rc != STORE_OK)
        return rc;
    uint32_t head_size = get_u32(prefix + SUMMARY_HEAD_SIZE_AT);
    if (memcmp(prefix, SUMMARY_MAGIC, SUMMARY_HEAD_SIZE_AT) != 0 || head_size > size - sizeof prefix)
        return STORE_CORRUPT;
    const struct summary_section ends[] = {{.at = SUMMARY_PREFIX_SIZE},
                                           {.at = SUMMARY_PREFIX_SIZE + head_size}};
    struct summary_keys salted = summary_salted(keys, prefix + SUMMARY_SALT_AT);
    SCOPED_BUF head = {0};
    rc = read_sections(&salted, source, ends, 1, &head);
    if (rc == STORE_OK)
        rc = adopt_head(&head, ends[1].at, size, out);
    if (rc == STORE_OK) {
        (*out)->keys = salted;
        hash_sum(&salted.hash, slice_make(prefix, SUMMARY_MARK_AT), (*out)->mark);
        (*out)->is_marked = memcmp((*out)->mark, prefix + SUMMARY_MARK_AT, STORE_SUM_SIZE) == 0;
    }
    crypt_forget(&salted.crypt);
    return rc;
}

void summary_free(struct summary *s)
{
    if (s == NULL)
        return;
    crypt_forget(&s->keys.crypt);
    buf_free(&s->head);
    free(s);
}

/* ---- lists ---- */

enum store_rc summary_read_list(const struct summary *s, struct summary_source source, enum summary_list list,
                                summary_pair_fn fn, void *ctx)
{
    SCOPED_BUF bytes = {0};
    enum store_rc rc = read_sections(&s->keys, source, &s->sections[list], 1, &bytes);
    struct byte_reader r = byte_reader_of(buf_view(&bytes));
    for (uint64_t a = 0, distance = 0; rc == STORE_OK && reader_left(&r) > 0;) {
        a += (uint64_t)take_sv(&r);
        distance += (uint64_t)take_sv(&r);
        rc = r.bad ? STORE_CORRUPT : fn(ctx, a, a + distance);
    }
    return rc;
}

/* ---- pages ---- */

/* Returns how many pages have a key whose first `len` bytes are before `text`, or also equal to it. */
static size_t pages_before(const struct summary *s, slice text, size_t len, bool or_equal)
{
    size_t low = 0, high = s->pages;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        const uint8_t *key = s->head.ptr + s->sections[SUMMARY_LISTS + middle].key_at;
        int order = slice_cmp(slice_make(key + 1, key[0] < len ? key[0] : len), text);
        if (order < 0 || (order == 0 && or_equal))
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct summary_pages summary_find(const struct summary *s, slice subject, bool is_prefix)
{
    slice text = slice_make(subject.ptr, subject.len < SUMMARY_KEY_MAX ? subject.len : SUMMARY_KEY_MAX);
    size_t before = pages_before(s, text, SUMMARY_KEY_MAX, false);
    size_t end = pages_before(s, text, is_prefix ? text.len : SUMMARY_KEY_MAX, true);
    return (struct summary_pages){before > 0 ? before - 1 : 0, end};
}

enum store_rc summary_read_pages(const struct summary *s, struct summary_source source,
                                 struct summary_pages p, struct summary_cursor *c)
{
    assert(p.first <= p.end && p.end <= s->pages);
    c->base = s->totals.first;
    c->span = s->totals.last - s->totals.first;
    c->rc =
        read_sections(&s->keys, source, &s->sections[SUMMARY_LISTS + p.first], p.end - p.first, &c->bytes);
    summary_rewind(c);
    return c->rc;
}

void summary_rewind(struct summary_cursor *c)
{
    c->entries = byte_reader_of(buf_view(&c->bytes));
    c->subject.len = 0;
    c->left = 0;
}

static bool fail(struct summary_cursor *c, enum store_rc rc)
{
    c->rc = rc;
    c->left = 0;
    return false;
}

/* As take_uv, with a short path for the numbers of one and two bytes that fill the pages. */
static inline uint64_t take_small(struct byte_reader *r)
{
    if (reader_left(r) < 2 || (r->p[0] & r->p[1] & 0x80) != 0)
        return take_uv(r);
    uint64_t low = *r->p++;
    return low < 0x80 ? low : (low & 0x7f) | (uint64_t)*r->p++ << 7;
}

bool summary_next_entry(struct summary_cursor *c)
{
    struct byte_reader entries = c->entries, *r = &entries;
    if (c->rc != STORE_OK || reader_left(r) == 0)
        return false;
    uint64_t shared = take_small(r);
    slice rest = take_bytes(r, take_small(r));
    c->left = c->count = take_small(r);
    uint64_t first = take_small(r);
    c->size = take_small(r);
    uint64_t length = c->count > 1 ? take_small(r) : 0;
    c->records = byte_reader_of(c->count > 1 ? take_bytes(r, take_small(r)) : SLICE_EMPTY);
    if (r->bad || shared > c->subject.len || shared + rest.len > STORE_SUBJECT_MAX || first > c->span ||
        length > c->span - first || c->count - 1 > length)
        return fail(c, STORE_CORRUPT);
    c->entries = entries;
    c->seq = c->first = c->base + first;
    c->last = c->first + length;
    c->subject.len = (size_t)shared;
    buf_slice(&c->subject, rest);
    return !c->subject.failed || fail(c, STORE_NO_MEMORY);
}

bool summary_next_record(struct summary_cursor *c)
{
    if (c->left == 0)
        return false;
    if (c->left-- < c->count) {
        uint64_t code = take_small(&c->records), step = code >> 1;
        c->size = (code & 1) != 0 ? take_small(&c->records) : c->size;
        if (step == 0 || step > c->last - c->seq)
            return fail(c, STORE_CORRUPT);
        c->seq += step;
    }
    bool is_sane = c->size >= RECORD_MIN && c->size <= RECORD_SIZE_MAX && (c->left > 0 || c->seq == c->last);
    return is_sane || fail(c, STORE_CORRUPT);
}

void summary_cursor_free(struct summary_cursor *c)
{
    buf_free(&c->subject);
    buf_free(&c->bytes);
}
