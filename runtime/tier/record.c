#include "tier/record.h"

#include "base/crc32c.h"
#include "tier/fold.h"

#include <assert.h>

/* Tells the manifests of two streams apart, should their versions agree. */
static uint32_t identity_of(const struct manifest *m)
{
    return crc32c(slice_str(m->prefix));
}

struct byte_buf tier_record_begin(const struct manifest *m, enum tier_record_kind kind)
{
    struct byte_buf out = {0};
    buf_u8(&out, (uint8_t)kind);
    if (kind >= TIER_BEGIN) {
        buf_uv(&out, m->version);
        buf_u32(&out, identity_of(m));
    }
    return out;
}

enum store_rc tier_record_open(const struct manifest *m, slice bytes, struct tier_record *out)
{
    struct byte_reader r = byte_reader_of(bytes);
    uint8_t kind = take_u8(&r);
    uint64_t version = kind >= TIER_BEGIN ? take_at_most(&r, m->version) : m->version;
    bool foreign = kind >= TIER_BEGIN && take_u32(&r) != identity_of(m) && version > 0;
    if (r.bad || foreign || kind < TIER_CUT || kind >= TIER_RECORD_KINDS || version == STORE_SEQUENCE_MAX ||
        (version == 0 && kind > TIER_BEGIN && kind != TIER_ADOPT))
        return STORE_BAD_STATE;
    *out = (struct tier_record){(enum tier_record_kind)kind, r};
    return version < m->version ? STORE_OLD_UPDATE : STORE_OK;
}

/* ---- removals ---- */

static enum store_rc apply_cut(struct manifest *m, struct byte_reader *r)
{
    slice filter = take_counted(r);
    uint64_t below = take_uv(r);
    if (r->bad)
        return STORE_BAD_STATE;
    if (!fold_reserve_cut(m, filter))
        return STORE_NO_MEMORY;
    (void)manifest_cut(m, filter, min_u64(below, m->uploaded + 1));
    return STORE_OK;
}

static enum store_rc apply_delete(struct manifest *m, struct byte_reader *r)
{
    uint64_t seq = take_uv(r);
    bool erase = take_u8(r) != 0;
    struct tier_segment *s = manifest_find(m, seq);
    if (!r->bad && erase)
        (void)manifest_mark_erased_objects(m, seq);
    if (r->bad || s == NULL)
        return r->bad ? STORE_BAD_STATE : STORE_OK;
    if (erase)
        segment_note_erase(s, seq);
    return manifest_remove(m, s, seq) ? STORE_OK : STORE_NO_MEMORY;
}

/* ---- uploads ---- */

static enum store_rc apply_begin(struct manifest *m, struct byte_reader *r)
{
    slice prefix = take_counted(r);
    struct tier_object o = {.version = m->version + 1, .nonce = take_u64(r)};
    o.is_checkpoint = take_u8(r) != 0;
    unsigned more =
        reader_left(r) > 0 ? (unsigned)take_at_most(r, o.is_checkpoint ? 0 : TIER_WAVE_MAX - 1) : 0;
    if (r->bad || !tier_prefix_is_valid(prefix))
        return STORE_BAD_STATE;
    if (m->version == 0)
        memcpy(m->prefix, slice_ptr(prefix), prefix.len);
    manifest_discard_pending(m);
    m->modern |= reader_left(r) > 0;
    m->pending = o;
    m->pending_more = more;
    return STORE_OK;
}

static void insert_pending(struct manifest *m, struct tier_segment *s)
{
    s->object = m->pending;
    if (m->pending_more > 0) {
        m->pending_more--;
        m->pending.nonce++;
    } else {
        m->pending = (struct tier_object){0};
    }
    m->reshaped = m->version + 1;
    manifest_insert(m, s);
}

static enum store_rc take_pending(struct manifest *m, struct byte_reader *r, struct tier_segment **s)
{
    return m->pending.version == 0 || m->pending.is_checkpoint ? STORE_BAD_STATE
                                                               : manifest_decode_segment(m, r, s);
}

static enum store_rc apply_add(struct manifest *m, struct byte_reader *r)
{
    struct tier_segment *s;
    int64_t last_ts = take_sv(r);
    enum store_rc rc = take_pending(m, r, &s);
    if (rc != STORE_OK)
        return rc;
    if (s->first <= m->uploaded || m->confirmed < m->uploaded) {
        manifest_free_segment(m, s);
        return STORE_BAD_STATE;
    }
    m->uploaded = s->last;
    m->uploaded_ts = last_ts;
    m->open_batch = take_at_most(r, s->last); /* Release 0.3.0 omits it. */
    insert_pending(m, s);
    return STORE_OK;
}

static enum store_rc apply_confirm(struct manifest *m, struct byte_reader *r)
{
    struct tier_segment *s = manifest_find(m, m->uploaded);
    enum store_rc rc = STORE_OK;
    bool erased = take_u8(r) != 0, any = s != NULL && reader_left(r) > 0;
    while (any && rc == STORE_OK && reader_left(r) > 0) {
        uint64_t first = take_uv(r), last = take_uv(r);
        rc = r->bad || first < s->first || last < first || last > s->last ? STORE_BAD_STATE
             : segment_add_dead(s, (struct store_range){first, last})     ? STORE_OK
                                                                          : STORE_NO_MEMORY;
    }
    if (any && erased)
        segment_note_erase(s, 0);
    if (any)
        manifest_recount(m, s);
    if (rc == STORE_OK)
        m->confirmed = m->uploaded;
    return rc;
}

static enum store_rc apply_evict(struct manifest *m, struct byte_reader *r)
{
    uint64_t through = take_uv(r);
    const struct tier_segment *s = manifest_find(m, through);
    if (s == NULL || s->last != through || through < m->evicted)
        return STORE_BAD_STATE;
    m->evicted = through;
    m->confirmed = through > m->confirmed ? through : m->confirmed;
    return STORE_OK;
}

static enum store_rc apply_checkpoint(struct manifest *m, struct byte_reader *r)
{
    uint64_t of = take_at_most(r, m->version);
    uint32_t digest = take_u32(r);
    if (r->bad || !m->pending.is_checkpoint)
        return STORE_BAD_STATE;
    int64_t time = take_sv(r); /* Release 0.3.0 omits this field and the next. */
    manifest_discard(m, &m->checkpoint, take_u8(r) == 0);
    for (struct tier_garbage *g = m->garbage; g < m->garbage + m->garbage_count; g++)
        g->released = g->released == 0 && g->since <= of ? time : g->released;
    m->checkpoint = m->pending;
    m->checkpoint_of = of;
    m->checkpoint_digest = digest;
    m->pending = (struct tier_object){0};
    return STORE_OK;
}

/* ---- replacing segments ---- */

/* Gives the new segment the dead ranges of the old ones, and the ranges that none of them covers. */
static bool inherit_dead(struct tier_segment *s, struct tier_segment *const *old, size_t count)
{
    bool ok = true;
    uint64_t next = s->first;
    for (size_t i = 0; i < count; i++) {
        ok = ok &&
             (old[i]->first == next || segment_add_dead(s, (struct store_range){next, old[i]->first - 1}));
        for (size_t d = 0; d < old[i]->dead_count; d++)
            ok = ok && segment_add_dead(s, old[i]->dead[d]);
        next = old[i]->last + 1;
    }
    return ok && (next > s->last || segment_add_dead(s, (struct store_range){next, s->last}));
}

/* Applies the cuts of the old segments to a row of the new one. A cut takes a subject's oldest messages, so
 * the first old row that still has messages says where the new row starts. A folded segment has no rows, but
 * then the manifest has the cuts themselves. */
static void inherit_cuts(const struct manifest *m, struct tier_row *row, struct tier_segment *const *old,
                         size_t count)
{
    slice subject = row->subject->item.key;
    uint64_t first = UINT64_MAX;
    for (size_t i = 0; i < count && first == UINT64_MAX; i++) {
        const struct tier_row *oldest = segment_row(old[i], subject);
        if (oldest != NULL)
            first = oldest->first;
        else if (old[i]->folded && old[i]->msgs > 0)
            first = max_u64(old[i]->oldest, fold_cut_of(m, subject));
    }
    if (first > row->last)
        row->msgs = row->bytes = 0;
    else if (first > row->first)
        row->first = first;
}

static void inherit_erases(struct tier_segment *s, const struct tier_segment *old)
{
    if (old->erased && old->erasures.len == 0)
        segment_note_erase(s, 0);
    for (struct byte_reader r = byte_reader_of(buf_view(&old->erasures)); !r.bad && reader_left(&r) > 0;)
        segment_note_erase(s, take_uv(&r));
}

/* Repeats on the new segment the removals that the old ones have had since the leader read them. */
static bool inherit_removals(const struct manifest *m, struct tier_segment *s,
                             struct tier_segment *const *old, size_t count)
{
    uint64_t written = 0, live = 0;
    for (size_t i = 0; i < s->row_count; i++)
        written += s->rows[i].msgs;
    for (size_t i = 0; i < count; i++) {
        live += old[i]->msgs;
        s->stale |= old[i]->stale;
        s->hides |= old[i]->hides;
    }
    s->stale |= live != written;
    for (size_t i = 0; s->stale && i < count; i++)
        inherit_erases(s, old[i]);
    s->hides &= s->stale;
    for (size_t i = 0; s->stale && i < s->row_count; i++)
        inherit_cuts(m, &s->rows[i], old, count);
    return !s->stale || inherit_dead(s, old, count);
}

static bool straddles(const struct tier_segment *s, uint64_t border)
{
    return s != NULL && s->first <= border && border < s->last;
}

static enum store_rc apply_replace(struct manifest *m, struct byte_reader *r)
{
    struct tier_segment *s;
    enum store_rc rc = take_pending(m, r, &s);
    if (rc != STORE_OK)
        return rc;
    size_t from = manifest_position(m, s->first), to = manifest_position(m, s->last + 1);
    /* The segments or the evicted range have changed since the upload began, so the new object no longer fits
     * and becomes garbage. */
    if (s->last > m->confirmed || straddles(s, m->evicted) || straddles(manifest_find(m, s->last), s->last) ||
        straddles(manifest_find(m, s->first), s->first - 1)) {
        manifest_discard_pending(m);
    } else if (straddles(s, m->split)) {
        rc = STORE_BAD_STATE;
    } else if (!inherit_removals(m, s, m->segments + from, to - from)) {
        rc = STORE_NO_MEMORY;
    } else {
        /* An unencrypted object that an encrypted one replaces gets no grace period. */
        for (size_t i = from; i < to; i++)
            m->segments[i]->erased |= (s->layout.flags & ~m->segments[i]->layout.flags & SEGMENT_SEALED) != 0;
        manifest_drop(m, from, to);
        for (size_t i = 1; i <= to - from; i++)
            m->garbage[m->garbage_count - i].replaced = true;
        insert_pending(m, s);
        return STORE_OK;
    }
    manifest_free_segment(m, s);
    return rc;
}

/* ---- the other records ---- */

static enum store_rc apply_drop(struct manifest *m, struct byte_reader *r)
{
    size_t from = (size_t)take_at_most(r, m->count), count = (size_t)take_at_most(r, m->count - from);
    if (r->bad)
        return STORE_BAD_STATE;
    for (size_t i = from; i < from + count; i++) {
        const struct tier_segment *s = m->segments[i];
        m->removals += s->msgs > 0;
        if (s->msgs > 0) /* The segment is stale, or its object is lost. */
            fold_note_removed_range(m, SLICE_EMPTY, (struct store_range){s->first, s->last});
    }
    manifest_drop(m, from, from + count);
    return STORE_OK;
}

static enum store_rc apply_forget(struct manifest *m, struct byte_reader *r)
{
    size_t count = (size_t)take_at_most(r, m->garbage_count), kept = 0;
    if (r->bad)
        return STORE_BAD_STATE;
    uint64_t next = take_uv(r);
    for (size_t i = count; i < m->garbage_count; i++) {
        if (!r->bad && i == next)
            next = take_uv(r);
        else
            m->garbage[kept++] = m->garbage[i];
    }
    m->garbage_count = kept;
    return STORE_OK;
}

slice tier_record_facts(struct byte_reader *r)
{
    if (reader_left(r) == 0 || r->p[0] != 0)
        return SLICE_EMPTY;
    (void)take_u8(r);
    return take_counted(r);
}

static enum store_rc apply_adopt(struct manifest *m, struct byte_reader *r)
{
    struct manifest next = {.subjects.seed = m->subjects.seed, .observer = m->observer};
    (void)tier_record_facts(r);
    enum store_rc rc = manifest_decode(&next, take_bytes(r, reader_left(r)));
    if (rc == STORE_OK && (m->version > 0 || next.version == 0 || next.version == STORE_SEQUENCE_MAX))
        rc = STORE_BAD_STATE;
    manifest_free(rc == STORE_OK ? m : &next);
    if (rc == STORE_OK)
        *m = next;
    return rc;
}

/* Applies TIER_TAKE_OVER: the stream from which this one was recovered is gone, so this one may delete the
 * objects that they shared. */
static enum store_rc apply_take_over(struct manifest *m, struct byte_reader *)
{
    m->borrowed = 0;
    return STORE_OK;
}

/* Applies TIER_BRANCH: the stream has taken its objects from every other writer, under a new recovery number
 * and owner token. */
static enum store_rc apply_branch(struct manifest *m, struct byte_reader *r)
{
    uint32_t recovery = (uint32_t)take_at_most(r, TIER_RECOVERIES_MAX);
    uint64_t owner = take_u64(r);
    if (r->bad)
        return STORE_BAD_STATE;
    manifest_branch(m, recovery, owner);
    m->borrowed = 0;
    return STORE_OK;
}

/* Applies TIER_STANDING, which records why the stream may no longer change the bucket. */
static enum store_rc apply_standing(struct manifest *m, struct byte_reader *r)
{
    enum tier_standing standing = (enum tier_standing)take_at_most(r, TIER_DISPUTED);
    if (standing == TIER_WRITER)
        return STORE_BAD_STATE;
    m->modern = true;
    m->standing = standing;
    return STORE_OK;
}

static enum store_rc apply_close(struct manifest *m, struct byte_reader *)
{
    if (m->checkpoint.version == 0)
        return STORE_BAD_STATE;
    struct tier_object root = tier_root(m->owner);
    m->owner = m->checkpoint.nonce + 1; /* A tier that is turned on again begins a new history. */
    manifest_discard(m, &m->checkpoint, true);
    manifest_discard(m, &root, true);
    m->garbage[m->garbage_count - 2].released = m->garbage[m->garbage_count - 1].released = 1;
    return STORE_OK;
}

/* Drops the segments after a sequence, whose messages the disks have. */
static void drop_segments_after(struct manifest *m, uint64_t last)
{
    manifest_drop(m, manifest_position(m, last + 1), m->count);
    fold_note_removed_range(m, SLICE_EMPTY, (struct store_range){last + 1, STORE_SEQUENCE_MAX});
    m->uploaded = m->confirmed = m->evicted = last;
    m->open_batch = 0;
    m->removals++;
}

static enum store_rc apply_retire(struct manifest *m, struct byte_reader *r)
{
    m->modern |= reader_left(r) > 0;
    /* In the present format the manifest keeps its checkpoint, which the stream needs to prove that it may
     * delete its objects. */
    if (!m->modern)
        manifest_discard(m, &m->checkpoint, false);
    manifest_discard_pending(m);
    drop_segments_after(m, m->evicted);
    return STORE_OK;
}

static enum store_rc apply_recall(struct manifest *m, struct byte_reader *r)
{
    uint64_t from = take_at_most(r, m->evicted);
    struct tier_segment *s = manifest_find(m, from);
    if (from == 0 || m->uploaded > m->evicted)
        return STORE_BAD_STATE;
    if (straddles(s, from - 1))
        manifest_shorten(m, s, from);
    drop_segments_after(m, from - 1);
    m->split = m->split < from ? m->split : from - 1;
    return STORE_OK;
}

enum store_rc tier_record_apply(struct manifest *m, struct tier_record record)
{
    static const struct {
        enum store_rc (*apply)(struct manifest *, struct byte_reader *);
        bool drops; /* The record can drop any number of segments. */
    } kinds[] = {
        [TIER_CUT] = {apply_cut, false},
        [TIER_DELETE] = {apply_delete, false},
        [TIER_BEGIN] = {apply_begin, false},
        [TIER_ADD] = {apply_add, false},
        [TIER_CONFIRM] = {apply_confirm, false},
        [TIER_EVICT] = {apply_evict, false},
        [TIER_REPLACE] = {apply_replace, true},
        [TIER_DROP] = {apply_drop, true},
        [TIER_CHECKPOINT] = {apply_checkpoint, false},
        [TIER_FORGET] = {apply_forget, false},
        [TIER_ADOPT] = {apply_adopt, false},
        [TIER_RETIRE] = {apply_retire, true},
        [TIER_RECALL] = {apply_recall, true},
        [TIER_TAKE_OVER] = {apply_take_over, false},
        [TIER_BRANCH] = {apply_branch, false},
        [TIER_STANDING] = {apply_standing, false},
        [TIER_CLOSE] = {apply_close, false},
    };
    bool numbered = record.kind >= TIER_BEGIN;
    assert(kinds[record.kind].apply != NULL); /* tier_record_open checks the kind. */
    if (numbered)
        manifest_reserve(m, 2 + TIER_WAVE_MAX + (kinds[record.kind].drops ? m->count : 0));
    enum store_rc rc = kinds[record.kind].apply(m, &record.fields);
    m->version += numbered && rc == STORE_OK;
    return rc;
}
