/* Finds the next or previous message that matches a filter.
 *
 * A search reads only the windows in which the block's summary, or else their signatures, allow a match. It
 * also consults the subject index, once: for a literal subject at the start, for a set as soon as it has
 * spent as much on reading as the index would cost. With a loop it yields after STEP_WORK, and keeps its
 * position across STORE_AGAIN in a gap (gaps.c).
 */
#include "store/file/query/query.h"

#include "base/turn_work.h"

#define STEP_WORK       49152 /* The work after which a search yields. Examining one message is one unit. */
#define BYTES_PER_UNIT  512   /* So many bytes of messages add one unit. */
#define PLACES_PER_UNIT 16    /* Skipping so many places is one unit. */
#define OPEN_WORK       64    /* The extra units for reading a window or a block. */

struct search {
    struct file_store *fs;
    struct sieve sieve;
    bool up;
    uint64_t at;  /* the next sequence to examine */
    uint64_t end; /* The last sequence to examine, in the direction of the search. */
    uint64_t work;
    uint64_t index_cost; /* 0: not computed yet */
    bool index_used;
    bool is_vague;             /* the index knows only a bound of the message that is wanted */
    struct store_work *gap;    /* The next known gap in the direction of the search, or NULL. */
    struct store_work *passed; /* The last gap that the search has skipped, or NULL. */
};

static bool is_over(const struct search *s)
{
    return s->up ? s->at > s->end : s->at < s->end;
}

/* ---- the subject index ---- */

struct nearest {
    const struct search *search;
    uint64_t seq; /* No match comes before this sequence, in the direction of the search. */
};

static bool note_above(void *ctx, slice, struct subject_entry *e)
{
    struct nearest *n = ctx;
    uint64_t at = n->search->at;
    bool two = e->msgs == 2 && !e->first_bound && !e->last_bound;
    uint64_t seq = e->last < at ? UINT64_MAX : e->first >= at ? e->first : two ? e->last : at;
    n->seq = seq < n->seq ? seq : n->seq;
    return n->seq != at;
}

static bool note_below(void *ctx, slice, struct subject_entry *e)
{
    struct nearest *n = ctx;
    uint64_t at = n->search->at;
    bool two = e->msgs == 2 && !e->first_bound && !e->last_bound;
    uint64_t seq = e->first > at ? 0 : e->last <= at ? e->last : two ? e->first : at;
    n->seq = seq > n->seq ? seq : n->seq;
    return n->seq != at;
}

/* Returns true if consulting the subject index now costs less than reading on. A block whose places are not
 * known has to be read whole, and then by windows. */
static bool index_is_cheaper(struct search *s, const struct block *b)
{
    const struct matcher *m = s->sieve.matcher;
    uint64_t work = s->work + (b->places.known || block_has_summary(b) ? 0 : OPEN_WORK + 2 * b->msgs);
    if (m->kind == MATCH_LITERAL)
        return !s->index_used;
    if (m->kind != MATCH_SET || s->index_used || work < m->set.count)
        return false;
    if (s->index_cost == 0)
        s->index_cost = 1 + subject_index_cost(s->fs->subjects, m->set.subjects, m->set.count, false);
    return s->index_cost <= (s->fs->async_reads_allowed ? turn_allows((size_t)work) : work) * READ_COST;
}

static void use_index(struct search *s)
{
    const struct matcher *m = s->sieve.matcher;
    subject_index_fn note = s->up ? note_above : note_below;
    struct nearest n = {s, s->up ? s->end + 1 : s->end - 1};
    /* The subject is looked up literally, because a stored subject may have a token "*". */
    if (m->kind == MATCH_LITERAL) {
        struct subject_entry *e = subject_index_find(s->fs->subjects, m->literal);
        if (e != NULL)
            (void)note(&n, m->literal, e);
        if (e != NULL && s->up && n.seq == s->at)
            n.seq = subject_index_next(s->fs->subjects, m->literal, s->at);
        s->is_vague =
            e != NULL &&
            (s->up ? e->first_bound && !subject_index_lists_all(s->fs->subjects, m->literal) : e->last_bound);
    } else {
        subject_index_match(s->fs->subjects, m->set.subjects, m->set.count, note, &n);
    }
    s->at = n.seq;
    s->index_used = true;
}

/* ---- the blocks ---- */

/* Moves the search into the next block with messages, and returns that block, or NULL if there is none. */
static struct block *enter_block(struct search *s)
{
    const struct file_store *fs = s->fs;
    size_t i = block_position(fs, s->at);
    for (; s->up && i < fs->block_count; i++) {
        struct block *b = fs->blocks[i];
        if (b->msgs > 0) {
            s->at = s->at > b->first ? s->at : b->first;
            return b;
        }
    }
    for (i += i < fs->block_count; !s->up && i-- > 0;) {
        struct block *b = fs->blocks[i];
        if (b->msgs > 0 && b->first <= s->at) {
            s->at = s->at < b->last ? s->at : b->last;
            return b;
        }
    }
    return NULL;
}

static bool examine(struct search *s, const struct block *b, const struct image *m, size_t i,
                    struct store_msg *out)
{
    s->work += 1 + (get_u32(image_record(m, i)) & 0x7fffffff) / BYTES_PER_UNIT;
    if (!take_match(b, m, i, s->sieve.matcher, out))
        return false;
    s->at = out->seq;
    return true;
}

/* Examines one window. Returns STORE_MORE if it has no match. A match is most often in the first window, so
 * the sieve is computed only after that. */
static enum store_rc step_up(struct search *s, struct block *b, struct store_msg *out)
{
    struct image *m;
    uint64_t until = s->work > 0 ? sieve_up(&s->sieve, b, &s->at) : s->at + 32;
    if (s->at > b->last || is_over(s))
        return STORE_MORE;
    enum store_rc rc = block_part(b, s->at, &m);
    if (rc != STORE_OK)
        return rc;
    until = until < s->end ? until : s->end;
    until = until < b->last ? until : b->last;
    until = until < image_until(m) ? until : image_until(m);
    for (size_t i = image_lower_bound(m, s->at); i < m->count && image_seq(m, i) <= until; i++) {
        if (examine(s, b, m, i, out))
            return STORE_OK;
    }
    s->work += OPEN_WORK;
    s->at = until + 1;
    return STORE_MORE;
}

static enum store_rc step_down(struct search *s, struct block *b, struct store_msg *out)
{
    struct image *m;
    uint64_t since = s->work > 0 ? sieve_down(&s->sieve, b, &s->at) : s->at > 32 ? s->at - 32 : 1;
    if (s->at < b->first || is_over(s))
        return STORE_MORE;
    enum store_rc rc = block_part(b, s->at, &m);
    if (rc != STORE_OK)
        return rc;
    since = since > s->end ? since : s->end;
    since = since > b->first ? since : b->first;
    since = since > image_since(m) ? since : image_since(m);
    for (size_t i = image_lower_bound(m, s->at + 1); i-- > 0 && image_seq(m, i) >= since;) {
        if (examine(s, b, m, i, out))
            return STORE_OK;
    }
    s->work += OPEN_WORK;
    s->at = since - 1;
    return STORE_MORE;
}

/* Returns true if the search stood in a gap, which it has skipped. */
static bool skip_gap(struct search *s)
{
    struct store_work *g = s->gap;
    if (g == NULL || (s->up ? s->at < g->first : s->at > g->last))
        return false;
    if (s->at >= g->first && s->at <= g->last)
        s->at = s->up ? g->last + 1 : g->first - 1;
    s->passed = g;
    s->gap = gap_ahead(s->fs, matcher_filter(s->sieve.matcher), s->at, s->up);
    return true;
}

/* Examines the next window that may have a match. The summary is not consulted where a match is likely. */
static enum store_rc step(struct search *s, struct block *b, struct store_msg *out)
{
    if (s->work > 0 || ((s->is_vague || s->passed != NULL) && !block_has_part(b, s->at))) {
        enum store_rc rc = summary_seek(b, s->sieve.matcher, s->up, &s->at);
        if (rc == STORE_AGAIN)
            return rc;
        s->work += rc == STORE_OK ? SUMMARY_COST : 0;
        if (s->at < b->first || s->at > b->last)
            return STORE_MORE;
    }
    return s->up ? step_up(s, b, out) : step_down(s, b, out);
}

/* A search without a filter keeps no position, and ends in the first block with a message. */
static bool should_yield(const struct search *s)
{
    return s->work >= TURN_BUDGET_MIN && s->fs->async_reads_allowed && s->sieve.matcher->kind != MATCH_ALL &&
           s->work >= turn_allows(STEP_WORK);
}

static enum store_rc run_search(struct search *s, struct store_msg *out)
{
    enum store_rc rc = STORE_MORE;
    struct block *b;
    while (rc == STORE_MORE) {
        if (is_over(s) || (b = enter_block(s)) == NULL || is_over(s))
            return STORE_EOF;
        if (skip_gap(s))
            continue;
        if (index_is_cheaper(s, b)) {
            use_index(s);
            continue;
        }
        if (should_yield(s) && fetch_yield(s->fs))
            return STORE_AGAIN;
        rc = step(s, b, out);
        s->work += 1 + s->sieve.skipped / PLACES_PER_UNIT;
        s->sieve.skipped %= PLACES_PER_UNIT;
    }
    return rc;
}

/* Saves the position of an interrupted search for a subject's first or last message as a tighter bound in the
 * index, and returns true if it did. Gaps would not scale: thousands of gets may wait at once, and each would
 * have to look through the gaps of all others. */
static bool tighten_bound(const struct search *s, uint64_t start)
{
    struct subject_entry *e =
        s->is_vague ? subject_index_find(s->fs->subjects, s->sieve.matcher->literal) : NULL;
    if (e == NULL || start != (s->up ? e->first : e->last) || s->at < e->first || s->at > e->last)
        return false;
    *(s->up ? &e->first : &e->last) = s->at;
    return true;
}

static enum store_rc search(struct search *s, struct store_msg *out)
{
    const struct matcher *m = s->sieve.matcher;
    uint64_t start = s->at;
    if (m->kind == MATCH_NOTHING)
        return STORE_EOF;
    if (m->kind == MATCH_ALL)
        return run_search(s, out);
    s->gap = gap_ahead(s->fs, matcher_filter(m), start, s->up);
    enum store_rc rc = run_search(s, out);
    if (s->at == start || (s->passed == NULL && (rc != STORE_AGAIN || tighten_bound(s, start))))
        return rc;
    uint64_t first = s->up ? start : s->at + 1, last = s->up ? s->at - 1 : start;
    bool noted = gap_note(s->fs, matcher_filter(m), s->passed, first, last, rc != STORE_AGAIN);
    return noted || rc != STORE_AGAIN ? rc : STORE_NO_MEMORY;
}

/* A gap must not reach beyond the last message, and no position may wrap around. */
enum store_rc walk_up(struct file_store *fs, const struct matcher *f, uint64_t from, uint64_t last,
                      struct store_msg *out)
{
    struct search s = {.fs = fs,
                       .sieve.matcher = f,
                       .up = true,
                       .at = from > 0 ? from : 1,
                       .end = last < fs->last ? last : fs->last};
    return search(&s, out);
}

enum store_rc walk_down(struct file_store *fs, const struct matcher *f, uint64_t from, uint64_t first,
                        struct store_msg *out)
{
    struct search s = {
        .fs = fs, .sieve.matcher = f, .at = from < fs->last ? from : fs->last, .end = first > 0 ? first : 1};
    return search(&s, out);
}

/* The index has no lists of the messages from before the start, so a put or a read has to search among the
 * other subjects. Each such search also advances one pass over the store, which builds the lists and so ends
 * those searches. An error ends the pass, and is left to the read that needs the block. */
void fs_learn_histories(struct file_store *fs, slice subject)
{
    enum { SUBJECTS_MIN = 1024, STEP_BYTES = 1 << 20, MESSAGE_COST = 256 };
    static const struct matcher all = {.kind = MATCH_ALL};
    struct store_msg m;
    uint32_t most = fs_history_list_max(fs);
    if (most <= 2 || fs->listed_through == UINT64_MAX || subject_index_count(fs->subjects) < SUBJECTS_MIN)
        return;
    const struct subject_entry *e = subject_index_find(fs->subjects, subject);
    if (e == NULL || e->msgs <= 2 || subject_index_lists_all(fs->subjects, subject))
        return;
    for (size_t spent = 0; spent < STEP_BYTES; spent += MESSAGE_COST + m.hdr.len + m.data.len) {
        enum store_rc rc = walk_up(fs, &all, fs->listed_through + 1, fs->last, &m);
        if (rc != STORE_OK && rc != STORE_AGAIN)
            fs->listed_through = UINT64_MAX;
        if (rc != STORE_OK)
            return;
        subject_index_learn(fs->subjects, m.subject, m.seq, most);
        fs->listed_through = m.seq;
    }
}
