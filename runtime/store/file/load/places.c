/* Finds the places at which a block's windows begin, their subject signatures, and the block's tombstones. */
#include "store/file/load/load.h"

#include "base/array.h"
#include "base/turn_work.h"

#define WINDOW_RECORDS 32u
#define WINDOW_BYTES   (16u << 10)

void places_close_block_file(struct places *p)
{
    if (p->reader != NULL)
        disk_close(p->reader);
    p->reader = NULL;
}

void places_forget(struct block *b)
{
    struct places *p = &b->places;
    fetch_forget(b);
    for (size_t i = 0; i < p->count; i++) {
        if (p->place[i].window != NULL)
            image_free(b->fs->host.cache, p->place[i].window);
    }
    places_close_block_file(p);
    free(p->place);
    free(p->piece);
    places_drop_signatures(p);
    *p = (struct places){0};
}

void places_take_pieces(struct block *b, struct envelope_piece *piece, size_t count)
{
    free(b->places.piece);
    b->places.piece = piece;
    b->places.piece_count = count;
}

bool places_add(struct places *p, uint64_t seq, uint64_t at)
{
    ARRAY_MUST_RESERVE(p->place, p->cap, p->count + 1, 8);
    if (p->count == 0)
        p->first = seq;
    if (seq - p->first > UINT32_MAX)
        return false;
    p->place[p->count++] = (struct place){.seq = (uint32_t)(seq - p->first), .at = (uint32_t)at};
    p->records = 0;
    return true;
}

void places_drop_signatures(struct places *p)
{
    buf_free(&p->signatures);
    buf_free(&p->latest);
}

/* Adds a record's subject and time to the last window's signature and timestamp, if the block keeps these. */
static void add_record_to_window_filter(struct places *p, struct signature subject, int64_t ts)
{
    if (p->records == 0 && p->signatures.len == (p->count - 1) * sizeof subject) {
        buf_bytes(&p->signatures, &subject, sizeof subject);
        const int64_t before =
            p->count > 1 ? ((const int64_t *)(const void *)p->latest.ptr)[p->count - 2] : ts;
        buf_bytes(&p->latest, &before, sizeof before);
        if (p->signatures.failed || p->latest.failed)
            places_drop_signatures(p);
    }
    if (p->signatures.len == 0)
        return;
    int64_t *latest = (int64_t *)(void *)p->latest.ptr + (p->count - 1);
    *latest = ts > *latest ? ts : *latest;
    struct signature *all = (void *)p->signatures.ptr;
    for (size_t i = 0; i < 2; i++) {
        all[p->count - 1].bits[i] |= subject.bits[i];
        p->subjects.bits[i] |= subject.bits[i];
    }
}

/* Counts a record in the last window, or begins the next. `subject` is NULL if the windows get no signatures.
 */
static inline void count_record_in_window(struct block *b, uint64_t seq, uint64_t at, int64_t ts,
                                          const struct signature *subject)
{
    struct places *p = &b->places;
    if (!p->known)
        return;
    bool due =
        p->count == 0 || p->records >= WINDOW_RECORDS || at - p->place[p->count - 1].at >= WINDOW_BYTES;
    if (due && !places_add(p, seq, at)) {
        /* Without its table of windows, the block is read whole next time, and that read may rebuild the
         * table. */
        places_forget(b);
        return;
    }
    if (subject != NULL)
        add_record_to_window_filter(p, *subject, ts);
    p->records++;
}

void places_note(struct block *b, uint64_t seq, uint64_t at, int64_t ts, struct signature subject)
{
    count_record_in_window(b, seq, at, ts, &subject);
}

static void find_places(struct block *b, slice plain, bool signs)
{
    struct record r;
    uint64_t last = 0;
    size_t at = 0;
    places_forget(b);
    b->places.known = true;
    b->places.end = plain.len;
    for (; at < plain.len && record_peek(plain.ptr + at, plain.len - at, &r) == RECORD_GOOD; at += r.size) {
        if (r.kind != RECORD_MESSAGE || r.seq <= last)
            continue;
        if (signs)
            places_note(b, r.seq, at, r.ts, signature_of_subject(r.subject));
        else
            count_record_in_window(b, r.seq, at, r.ts, NULL);
        last = r.seq;
    }
    if (at != plain.len)
        places_forget(b);
}

void places_learn(struct block *b, slice plain)
{
    find_places(b, plain, true);
}

void places_learn_without_signatures(struct block *b, slice plain)
{
    find_places(b, plain, false);
}

void places_learn_unverified(struct block *b, struct byte_buf *plain)
{
    turn_spend(plain->len / TURN_BYTES_A_UNIT);
    struct record r;
    size_t at = 0;
    places_learn(b, buf_view(plain));
    while (at < plain->len && record_decode(plain->ptr + at, plain->len - at, &b->hash, &r) == RECORD_GOOD)
        at += r.size;
    if (at != plain->len)
        places_drop_signatures(&b->places);
}

void tombstones_learn(struct block *b, slice plain)
{
    struct record r;
    uint64_t own_first = UINT64_MAX;
    for (size_t at = 0;
         own_first == UINT64_MAX && record_peek(plain.ptr + at, plain.len - at, &r) == RECORD_GOOD;
         at += r.size)
        own_first = r.kind == RECORD_MESSAGE ? r.seq : own_first;
    for (size_t at = 0; record_peek(plain.ptr + at, plain.len - at, &r) == RECORD_GOOD; at += r.size) {
        if (r.kind == RECORD_TOMBSTONE && (r.seq < own_first || record_is_floor(&r)) && r.seq > b->tomb_max)
            b->tomb_max = r.seq;
        b->top = r.seq > b->top ? r.seq : b->top;
    }
    b->tombs_known = true;
}

uint64_t place_seq(const struct places *p, size_t i)
{
    return p->first + p->place[i].seq;
}

size_t place_of(const struct places *p, uint64_t seq)
{
    size_t lo = 0, hi = p->count;
    /* Small messages without gaps fill every window, and then no search is needed. */
    uint64_t guess = (seq - p->first) / WINDOW_RECORDS;
    if (hi > 0 && guess < hi - 1 && place_seq(p, (size_t)guess) <= seq &&
        seq < place_seq(p, (size_t)guess + 1))
        return (size_t)guess;
    while (hi - lo > 1) {
        size_t mid = lo + (hi - lo) / 2;
        if (place_seq(p, mid) <= seq)
            lo = mid;
        else
            hi = mid;
    }
    return lo;
}

uint64_t places_seq_lower_bound_for_time(const struct places *p, int64_t ts)
{
    const int64_t *latest = (const void *)p->latest.ptr;
    if (p->latest.len == 0)
        return 0;
    size_t lo = 0, hi = p->count - 1;
    while (lo < hi) {
        size_t mid = lo + (hi - lo) / 2;
        if (latest[mid] < ts)
            lo = mid + 1;
        else
            hi = mid;
    }
    return place_seq(p, lo);
}
