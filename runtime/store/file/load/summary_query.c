/* Reads from a block's summary (summaries.h).
 *
 * A *query* runs on the owner's thread if it needs few bytes and the page cache has them, and otherwise in
 * a job (fetch.c). Its key is a byte for its kind, and then the subjects of its filter, each after its
 * length.
 *
 * A *selection* has a bit for each message record of a block that matches a filter. Removals do not change
 * it. It is an image in the cache: the query's key, and from `base` on the bits, of which the first is for
 * `since`. */
#include "store/file/load/load.h"

#include "base/must.h"
#include "base/turn_work.h"
#include "store/subject_filter.h"

enum {
    FILTERS_MAX = 64,      /* With more filters, the key and the tests cost more than reading the records. */
    INLINE_MAX = 16 << 10, /* The most bytes of pages that a query reads without a job. */
    ENDS_PAGES = 12,       /* The pages that one step of QUERY_ENDS reads. */
};

enum query_kind { QUERY_PLACES, QUERY_ENDS, QUERY_SUBJECT, QUERY_FILTERS };

struct summary_query {
    struct byte_buf key;
    /* The summary that the query reads. On the store's thread it is the block's own. A job reads a private
     * one into `head` and points here to that. */
    const struct summary *summary;
    struct summary *head;
    struct places places;
    struct byte_buf pieces;
    struct summary_pages pages;
    struct summary_cursor cursor;
    uint8_t *bits;            /* One bit for each sequence, from the summary's first on. */
    struct summary_file file; /* It must be the last member, because query_new does not clear it. */
};

slice summary_query_key(const struct summary_query *q)
{
    return buf_view(&q->key);
}

void summary_query_free(struct summary_query *q)
{
    if (q == NULL)
        return;
    summary_file_end(&q->file);
    summary_free(q->head);
    summary_cursor_free(&q->cursor);
    buf_free(&q->key);
    buf_free(&q->pieces);
    free(q->places.place);
    free(q->bits);
    free(q);
}

/* ---- running, on any thread ---- */

static enum store_rc add_window(void *ctx, uint64_t seq, uint64_t at)
{
    struct summary_query *q = ctx;
    struct places *p = &q->places;
    const struct summary_totals *t = &q->summary->totals;
    bool rises = p->count == 0 || (seq > place_seq(p, p->count - 1) && at > p->place[p->count - 1].at);
    if (!rises || seq < t->first || seq > t->last || at >= t->raw)
        return STORE_CORRUPT;
    return places_add(p, seq, at) ? STORE_OK : STORE_NO_MEMORY;
}

static enum store_rc add_piece(void *ctx, uint64_t at, uint64_t plain)
{
    struct summary_query *q = ctx;
    struct envelope_piece piece = {0};
    if (q->pieces.len > 0)
        memcpy(&piece, q->pieces.ptr + q->pieces.len - sizeof piece, sizeof piece);
    if (at < piece.at || plain < piece.plain || at > q->summary->origin.size ||
        plain > q->summary->totals.raw)
        return STORE_CORRUPT;
    piece = (struct envelope_piece){(uint32_t)at, (uint32_t)plain};
    buf_bytes(&q->pieces, &piece, sizeof piece);
    return q->pieces.failed ? STORE_NO_MEMORY : STORE_OK;
}

static enum store_rc read_places(struct summary_query *q)
{
    const struct summary_source source = summary_file_source(&q->file);
    enum store_rc rc = summary_read_list(q->summary, source, SUMMARY_WINDOWS, add_window, q);
    return rc == STORE_OK ? summary_read_list(q->summary, source, SUMMARY_PIECES, add_piece, q) : rc;
}

static enum store_rc read_next_subject_pages(struct summary_query *q)
{
    size_t pages = q->summary->pages;
    if (q->pages.first >= pages)
        return STORE_CORRUPT;
    q->pages.end = pages - q->pages.first > ENDS_PAGES ? q->pages.first + ENDS_PAGES : pages;
    return summary_read_pages(q->summary, summary_file_source(&q->file), q->pages, &q->cursor);
}

static size_t bits_size(const struct summary *s)
{
    return (size_t)(s->totals.last - s->totals.first) / 8 + 1;
}

/* Sets the bits of the cursor's entries that match. */
static enum store_rc select_entries(struct summary_query *q, const struct subject_filter *f)
{
    struct summary_cursor *c = &q->cursor;
    summary_rewind(c);
    while (summary_next_entry(c)) {
        slice subject = buf_view(&c->subject);
        int order = f->literal ? slice_cmp(subject, f->text) : store_subject_matches(subject, f->text) - 1;
        if (order > 0)
            break;
        while (order == 0 && summary_next_record(c))
            q->bits[(c->seq - c->base) / 8] |= (uint8_t)(1u << (c->seq - c->base) % 8);
    }
    return c->rc;
}

static enum store_rc read_selection(struct summary_query *q)
{
    struct byte_reader r = byte_reader_of(buf_view(&q->key));
    bool is_subject = take_u8(&r) == QUERY_SUBJECT; /* A stored subject may have a token "*". */
    size_t bytes = 0;
    q->bits = calloc(bits_size(q->summary), 1);
    q->pages = (struct summary_pages){0};
    enum store_rc rc = q->bits != NULL ? STORE_OK : STORE_NO_MEMORY;
    while (rc == STORE_OK && reader_left(&r) > 0) {
        slice text = take_bytes(&r, take_uv(&r));
        const struct subject_filter f =
            is_subject ? (struct subject_filter){.text = text, .prefix = text, .literal = true}
                       : subject_filter_make(text);
        const struct summary_pages pages = summary_find(q->summary, f.prefix, !f.literal);
        bytes += summary_pages_size(q->summary, pages);
        if (q->file.cached && bytes > INLINE_MAX)
            return STORE_AGAIN;
        if (pages.first != q->pages.first || pages.end != q->pages.end)
            rc = summary_read_pages(q->summary, summary_file_source(&q->file), pages, &q->cursor);
        q->pages = pages;
        if (rc == STORE_OK)
            rc = select_entries(q, &f);
    }
    return rc;
}

enum store_rc summary_query_run(struct summary_query *q)
{
    enum store_rc rc = STORE_OK;
    if (q->summary == NULL) {
        rc = summary_file_head(&q->file, &q->head);
        q->summary = q->head;
    }
    uint8_t kind = q->key.ptr[0];
    if (rc == STORE_OK)
        rc = kind == QUERY_PLACES ? read_places(q)
             : kind == QUERY_ENDS ? read_next_subject_pages(q)
                                  : read_selection(q);
    summary_file_close(&q->file);
    return rc;
}

/* ---- taking the result ---- */

/* Moves the window positions that the query has read into the block, unless the block knows them already. */
static void adopt_places(struct summary_query *q, struct block *b)
{
    if (b->places.known)
        return;
    free(b->places.piece);
    b->places = q->places;
    b->places.known = true;
    b->places.records = 1; /* The last window is not empty. */
    b->places.end = b->summary->totals.raw;
    places_take_pieces(b, (void *)q->pieces.ptr, q->pieces.len / sizeof(struct envelope_piece));
    q->places = (struct places){0};
    q->pieces = (struct byte_buf){0};
}

/* Makes the first and last sequence of the entry's subject exact in the subject index, as far as this entry
 * alone proves them. */
static void update_subject_first_last(const struct block *b, struct summary_cursor *c)
{
    turn_spend(2);
    struct subject_entry here = {0};
    while (summary_next_record(c)) {
        if (block_is_live(b, c->seq))
            subject_entry_count(&here, c->seq, (uint32_t)c->size);
    }
    struct subject_entry *e = here.msgs > 0 && c->rc == STORE_OK
                                  ? subject_index_find(b->fs->subjects, buf_view(&c->subject))
                                  : NULL;
    if (e != NULL && e->msgs == here.msgs) {
        *e = here;
    } else if (e != NULL && e->last_bound && e->last <= b->last && c->count < SUMMARY_ENTRY_RECORDS) {
        e->last = here.last;
        e->last_bound = false;
    }
}

static enum store_rc apply_subject_pages(struct summary_query *q, struct block *b)
{
    while (summary_next_entry(&q->cursor))
        update_subject_first_last(b, &q->cursor);
    b->ends_page = (uint32_t)q->pages.end;
    b->ends_unknown &= q->pages.end < b->summary->pages;
    return q->cursor.rc;
}

static struct image *selection_of(const struct block *b, slice key)
{
    struct table_item *item = table_get(&b->selections, key);
    return CONTAINER_OF(item, struct image, selection);
}

/* Puts the query's result, a bitmap of the messages that match its filter, into the cache. */
static enum store_rc adopt_selection(struct summary_query *q, struct block *b)
{
    size_t first = 0, end = bits_size(b->summary), key_len = q->key.len;
    if (selection_of(b, buf_view(&q->key)) != NULL)
        return STORE_OK;
    while (end - first >= 8 && hash_load64(q->bits + first) == 0)
        first += 8;
    while (end - first >= 8 && hash_load64(q->bits + end - 8) == 0)
        end -= 8;
    buf_bytes(&q->key, q->bits + first, end - first);
    struct image *m = q->key.failed ? NULL : image_adopt(b->fs->host.cache, b, &q->key);
    if (m == NULL)
        return STORE_NO_MEMORY;
    m->base = key_len;
    m->since = b->summary->totals.first + 8 * first;
    b->selections.seed = subject_index_seed(b->fs->subjects);
    table_put(&b->selections, &m->selection, slice_make(m->buf->bytes, key_len));
    image_touch(b->fs->host.cache, m);
    return STORE_OK;
}

void block_forget_selections(struct block *b)
{
    for (struct table_link *link = table_take_all(&b->selections), *next; link != NULL; link = next) {
        struct image *m = CONTAINER_OF(link, struct image, selection.link);
        next = link->next;
        m->selection.key = SLICE_EMPTY;
        image_free(b->fs->host.cache, m);
    }
}

enum store_rc summary_query_apply(struct summary_query *q, struct block *b, enum store_rc rc)
{
    uint8_t kind = q->key.ptr[0];
    if (rc == STORE_OK && b->summary == NULL) {
        rc = block_adopt_summary(b, q->head);
        q->head = NULL;
    } else if (rc == STORE_OK && q->head != NULL &&
               !slice_eq(buf_view(&q->head->head), buf_view(&b->summary->head))) {
        rc = STORE_CORRUPT; /* Another program has replaced the file. */
    }
    if (rc == STORE_OK && kind == QUERY_PLACES)
        adopt_places(q, b);
    else if (rc == STORE_OK)
        rc = kind == QUERY_ENDS ? apply_subject_pages(q, b) : adopt_selection(q, b);
    return block_check_summary_read(b, rc) ? STORE_OK : STORE_NOT_FOUND;
}

/* ---- starting a query ---- */

static struct summary_query *query_new(struct block *b, slice key)
{
    struct summary_query *q = must_malloc(sizeof *q);
    memset(q, 0, offsetof(struct summary_query, file));
    q->pages.first = b->ends_page;
    buf_slice(&q->key, key);
    if (summary_file_begin(b, &q->file) == STORE_OK && !q->key.failed)
        return q;
    summary_query_free(q);
    return NULL;
}

static enum store_rc run_query_inline(struct block *b, slice key, bool cached)
{
    struct summary_query *q = query_new(b, key);
    if (q == NULL)
        return STORE_NOT_FOUND;
    q->summary = b->summary;
    q->file.cached = cached;
    enum store_rc rc = summary_query_run(q);
    if (rc != STORE_AGAIN || !cached)
        rc = summary_query_apply(q, b, rc);
    summary_query_free(q);
    return rc;
}

static enum store_rc query(struct block *b, slice key)
{
    if (!block_has_summary(b))
        return STORE_NOT_FOUND;
    if (fetch_possible(b) && fetch_has_query(b, key))
        return STORE_AGAIN;
    enum store_rc rc =
        fetch_possible(b) && turn_is_overdue() ? STORE_AGAIN : run_query_inline(b, key, fetch_possible(b));
    if (rc != STORE_AGAIN)
        return rc;
    struct summary_query *q = query_new(b, key);
    return q != NULL && fetch_query(b, q) ? STORE_AGAIN : run_query_inline(b, key, false);
}

enum store_rc summary_learn_places(struct block *b)
{
    return query(b, slice_make(&(uint8_t){QUERY_PLACES}, 1));
}

enum store_rc summary_learn_ends(struct block *b)
{
    return query(b, slice_make(&(uint8_t){QUERY_ENDS}, 1));
}

/* ---- selections ---- */

/* The bits of a selection. Those from `first` to before `end` lie in the wanted range of sequences. */
struct bits {
    const uint8_t *bytes;
    uint64_t since;
    uint64_t first, end;
};

static enum store_rc select_range(struct block *b, const struct matcher *f, uint64_t first, uint64_t last,
                                  struct bits *out)
{
    const struct store_filter filter = matcher_filter(f);
    SCOPED_BUF key = {0};
    if (filter.count == 0 || filter.count > FILTERS_MAX || !block_has_summary(b))
        return STORE_NOT_FOUND;
    buf_u8(&key, f->kind == MATCH_LITERAL ? QUERY_SUBJECT : QUERY_FILTERS);
    for (size_t i = 0; i < filter.count; i++) {
        buf_uv(&key, filter.subjects[i].len);
        buf_slice(&key, filter.subjects[i]);
    }
    enum store_rc rc = STORE_NOT_FOUND;
    struct image *m = key.failed ? NULL : selection_of(b, buf_view(&key));
    if (!key.failed && m == NULL && (rc = query(b, buf_view(&key))) == STORE_OK)
        m = selection_of(b, buf_view(&key));
    if (m == NULL)
        return rc == STORE_AGAIN ? rc : STORE_NOT_FOUND;
    image_touch(b->fs->host.cache, m);
    uint64_t count = 8 * (m->len - m->base), end = last < m->since ? 0 : last - m->since + 1;
    *out = (struct bits){m->buf->bytes + m->base, m->since, first > m->since ? first - m->since : 0,
                         end < count ? end : count};
    return STORE_OK;
}

static bool is_live_match(const struct block *b, const struct bits *bits, uint64_t i)
{
    return (bits->bytes[i / 8] >> i % 8 & 1) != 0 && block_is_live(b, bits->since + i);
}

static uint64_t first_match(const struct block *b, const struct bits *bits)
{
    for (uint64_t i = bits->first; i < bits->end; i = bits->bytes[i / 8] == 0 ? (i | 7) + 1 : i + 1) {
        if (is_live_match(b, bits, i))
            return bits->since + i;
    }
    return b->last + 1;
}

static uint64_t last_match(const struct block *b, const struct bits *bits)
{
    for (uint64_t i = bits->end; i-- > bits->first; i -= bits->bytes[i / 8] == 0 ? i % 8 : 0) {
        if (is_live_match(b, bits, i))
            return bits->since + i;
    }
    return b->first - 1;
}

/* If the window is in memory, the caller reads its records and does not wait for the selection. In a small
 * cache, the window and the selection could otherwise evict each other for ever. */
enum store_rc summary_seek(struct block *b, const struct matcher *f, bool up, uint64_t *at)
{
    struct bits bits;
    enum store_rc rc = select_range(b, f, up ? *at : b->first, up ? b->last : *at, &bits);
    if (rc == STORE_OK)
        *at = up ? first_match(b, &bits) : last_match(b, &bits);
    return rc == STORE_AGAIN && block_has_part(b, *at) ? STORE_NOT_FOUND : rc;
}

enum store_rc summary_count(struct block *b, const struct matcher *f, uint64_t first, uint64_t last,
                            uint64_t *count)
{
    struct bits bits;
    enum store_rc rc =
        select_range(b, f, first > b->first ? first : b->first, last < b->last ? last : b->last, &bits);
    if (rc != STORE_OK)
        return rc;
    turn_spend(1 + (last - first) / 64);
    for (uint64_t i = bits.first; i < bits.end;) {
        bool whole = i % 8 == 0 && i + 8 <= bits.end && (b->deleted.count == 0 || bits.bytes[i / 8] == 0);
        *count += whole ? (uint64_t)__builtin_popcount(bits.bytes[i / 8]) : is_live_match(b, &bits, i);
        i += whole ? 8 : 1;
    }
    return STORE_OK;
}
