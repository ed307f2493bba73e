/* Appends messages and skips sequences. */
#include "store/file/change/change.h"

#include "store/msg_ttl.h"

static void delete_gap(struct block *b, uint64_t first, uint64_t last)
{
    if (b->msgs > 0)
        seqset_insert_range(&b->deleted, first, last);
}

static void count_message(struct file_store *fs, struct block *b, uint64_t seq, int64_t ts, uint64_t size)
{
    if (b->msgs == 0) {
        b->first = seq;
        b->first_ts = ts;
        seqset_clear(&b->deleted);
    }
    if (b->base > seq) /* there was no message in the file */
        b->base = seq;
    b->msgs++;
    b->bytes += size;
    b->last = seq;
    b->last_ts = ts;
    if (fs->msg_count == 0) {
        fs->first = seq;
        fs->first_ts = ts;
    }
    fs->msg_count++;
    fs->byte_count += size;
    fs->last = seq;
    fs->last_ts = ts;
    fs->last_ts_set = true;
}

/* Does all parts of an append that can fail, before the message is counted. Sets *out to the block that takes
 * it. */
static enum store_rc prepare_append(struct file_store *fs, const struct store_append *a, uint64_t seq,
                                    uint64_t size, struct block **out)
{
    enum store_rc rc = fs_room(fs, (size_t)size, out);
    if (rc != STORE_OK)
        return rc;
    struct block *b = *out;
    delete_gap(b, b->last + 1, seq - 1);
    if (!image_add_offset(b->image, (uint32_t)b->image->len, seq))
        return STORE_NO_MEMORY;
    bool ok = fs->subjects == NULL || a->subject.len == 0 ||
              subject_index_add_listed(fs->subjects, a->subject, seq, fs_history_list_max(fs)) != NULL;
    if (ok && fs->limits.allow_ttl && a->ttl_s > 0) {
        ok = ttl_add(fs, msg_expires(a->ts, a->ttl_s), seq);
        if (!ok && fs->subjects != NULL)
            subject_index_remove(fs->subjects, a->subject, seq);
    }
    if (!ok)
        b->image->count--;
    return ok ? STORE_OK : STORE_NO_MEMORY;
}

static enum store_rc check_append(struct file_store *fs, const struct store_append *a, uint64_t size)
{
    if (fs->closed)
        return STORE_CLOSED;
    if (fs->failed != STORE_OK && fs_reload(fs) != STORE_OK)
        return fs->failed;
    fs_finish_limits(fs);
    if (a->refuse_over_limit) {
        enum store_rc rc = fs_check_new(fs, a, size);
        if (rc != STORE_OK)
            return rc;
    }
    if (a->seq != 0 && a->seq != fs->last + 1)
        return STORE_BAD_SEQUENCE;
    if (fs->last >= STORE_SEQUENCE_MAX)
        return STORE_INVALID;
    return size > STORE_RECORD_MAX || a->subject.len > STORE_SUBJECT_MAX ? STORE_TOO_LARGE : STORE_OK;
}

/* Adds the message that is being appended to the block's windows and to its draft summary. */
static void describe_message(struct block *b, const struct store_append *a, uint64_t seq, uint32_t size)
{
    const struct record r = {
        .kind = RECORD_MESSAGE, .size = size, .seq = seq, .ts = a->ts, .subject = a->subject};
    const struct summary_notes notes = {.has_ttl = a->ttl_s != 0,
                                        .has_schedule = b->fs->allow_schedules && a->hdr.len > 0 &&
                                                        msg_has_schedule(a->hdr),
                                        .expires = a->ttl_s > 0 ? msg_expires(a->ts, a->ttl_s) : 0};
    b->ttls += notes.has_ttl;
    b->schedules += notes.has_schedule;
    places_note(b, seq, b->raw, a->ts,
                b->draft != NULL ? draft_add(b, &r, notes) : signature_of_subject(a->subject));
}

enum store_rc fs_append(struct store *s, const struct store_append *a, int64_t, uint64_t *out)
{
    struct file_store *fs = fs_of(s);
    uint64_t size = record_size(a->subject.len, a->hdr.len, a->data.len);
    enum store_rc rc = check_append(fs, a, size);
    if (rc == STORE_OK && a->more) /* After a crash, the owner repeats a batch's rollups before the limits. */
        rc = fs_record_removals(fs);
    if (rc != STORE_OK)
        return rc;
    uint64_t seq = fs->last + 1;
    unsigned generation = fs->generation, failures = fs->failures;
    struct block *b;
    rc = prepare_append(fs, a, seq, size, &b);
    if (rc != STORE_OK)
        return rc;
    record_encode_message(block_tail(b), &b->hash, seq, a->ts, a->subject, a->hdr, a->data);
    describe_message(b, a, seq, (uint32_t)size);
    block_grow(b, (size_t)size, seq);
    count_message(fs, b, seq, a->ts, size);
    image_grown(fs->host.cache, b->image);
    fs_changed(fs);
    *out = seq;
    work_on_stored(fs->works, a->subject);
    fs_report(fs, 1, (int64_t)size, seq, a->subject);
    if (fs->limits.max_per_subject > 0 && !a->more)
        rc = fs_enforce_appended(fs, a->subject, seq, (uint32_t)size);
    if (rc == STORE_OK && !a->more)
        rc = fs_enforce(fs);
    if (rc != STORE_OK) { /* The message is stored. The excess is removed later. */
        fs_log(fs, 2, "Limits could not be enforced: %s", store_rc_text(rc));
        fs->over_limits = true;
    }
    fs_limit_backlog(fs);
    /* A reload after a failed write has rolled the message back. A reload because of damage has kept it. */
    bool kept = fs->failures == failures && fs->failed == STORE_OK && fs->last >= seq;
    return fs->generation == generation || kept ? STORE_OK : fs_rollback_cause(fs);
}

enum store_rc fs_skip(struct store *s, uint64_t first, uint64_t count, bool came, int64_t now)
{
    struct file_store *fs = fs_of(s);
    if (fs->closed)
        return STORE_CLOSED;
    if (fs->failed != STORE_OK && fs_reload(fs) != STORE_OK)
        return fs->failed;
    if (first != 0 && first != fs->last + 1)
        return STORE_BAD_SEQUENCE;
    if (count == 0 || count > STORE_SEQUENCE_MAX - fs->last)
        return STORE_INVALID;
    uint64_t last = fs->last + count;
    int64_t ts = fs->last_ts_set && !came ? fs->last_ts : now;
    struct block *b = last_block(fs);
    /* An empty block ends too, because the inventory bounds a block's sequences by its size. */
    if (count > 1 && b->raw > 0 && b->deleted.count + count > BLOCK_GAPS_MAX) {
        enum store_rc rc = fs_new_block(fs);
        if (rc != STORE_OK)
            return rc;
    }
    enum store_rc rc = fs_room(fs, RECORD_MIN, &b);
    if (rc != STORE_OK)
        return rc;
    delete_gap(b, b->last + 1, last);
    rc = fs_append_mark(fs, RECORD_ERASED, last, ts, &b); /* fs_room has reserved the space. */
    if (rc != STORE_OK)
        return rc;
    b->last = last;
    b->last_ts = ts;
    if (b->msgs == 0)
        b->first = last + 1;
    fs->last = last;
    fs->last_ts = ts;
    fs->last_ts_set = true;
    if (fs->msg_count == 0)
        fs->first = last + 1;
    return STORE_OK;
}
