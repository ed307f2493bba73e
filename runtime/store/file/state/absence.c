/* Remembers the removals that are not durable yet (store/absence.h).
 *
 * A short log has the latest of them. The usual query, for a key that a bucket lacks, needs only the marks of
 * the removals that left a subject empty, so it works even when the log has overflowed. */
#include "store/absence.h"

#include "base/hash.h"
#include "base/turn_work.h"
#include "store/file/state/state.h"

enum { LOG_MAX = 16 << 10 };

/* An entry of the log. Its subject is stored after it. */
struct removed {
    uint64_t mark, seq, subject_len;
};

static uint64_t *mark_of(struct file_store *fs, slice subject)
{
    return &fs->emptied_at[hash_bytes(subject, 0) % ABSENCE_BUCKETS];
}

/* Reads the entry at `at`, and returns the offset of the next one. */
static size_t read_entry(const struct byte_buf *log, size_t at, struct removed *r)
{
    memcpy(r, log->ptr + at, sizeof *r);
    return at + sizeof *r + (size_t)r->subject_len;
}

void fs_trim_removals(struct file_store *fs)
{
    struct byte_buf *log = &fs->removals;
    struct removed r;
    size_t at = 0;
    for (size_t next; at < log->len && (next = read_entry(log, at, &r), r.mark <= fs->durable);)
        at = next;
    log->len -= at;
    if (log->len == 0)
        buf_free(log);
    else if (at > 0)
        memmove(log->ptr, log->ptr + at, log->len);
}

static void log_removal(struct file_store *fs, uint64_t seq, slice subject)
{
    const struct removed r = {fs->written, seq, subject.len};
    size_t size = sizeof r + subject.len;
    if (fs->removals.len + size > LOG_MAX || buf_room(&fs->removals, size) == NULL) {
        fs->unlogged_at = fs->written;
        return;
    }
    buf_bytes(&fs->removals, &r, sizeof r);
    buf_slice(&fs->removals, subject);
}

/* The removal of a single message is counted in `written` before this call. The removal of many may not be
 * counted yet. */
void fs_note_removal(struct file_store *fs, uint64_t seq, slice subject)
{
    if (subject.len == 0 || fs->subjects == NULL) {
        fs->removed_many_at = fs->written + 1;
        return;
    }
    log_removal(fs, seq, subject);
    if (subject_index_find(fs->subjects, subject) == NULL)
        *mark_of(fs, subject) = fs->written;
}

static bool was_never_there(struct file_store *fs, struct store_filter f)
{
    return f.count == 1 && fs->subjects != NULL && !store_subject_has_wildcard(f.subjects[0]) &&
           *mark_of(fs, f.subjects[0]) <= fs->durable &&
           subject_index_find(fs->subjects, f.subjects[0]) == NULL;
}

static bool log_has_match(const struct file_store *fs, struct store_filter f, uint64_t first, uint64_t last)
{
    enum { FILTERS_MAX = 16 };
    struct removed r;
    for (size_t at = 0, next; at < fs->removals.len; at = next) {
        next = read_entry(&fs->removals, at, &r);
        slice subject = slice_make(fs->removals.ptr + at + sizeof r, (size_t)r.subject_len);
        turn_spend(1);
        if (r.seq >= first && r.seq <= last && (f.count > FILTERS_MAX || store_filter_matches(f, subject)))
            return true;
    }
    return false;
}

bool store_absence_is_durable(struct store *s, struct store_filter f, uint64_t first, uint64_t last)
{
    struct file_store *fs = fs_of(s);
    if (s->kind != STORE_FILE || fs->written == fs->durable || first > fs->last)
        return true;
    return fs->removed_many_at <= fs->durable &&
           (was_never_there(fs, f) || (fs->unlogged_at <= fs->durable && !log_has_match(fs, f, first, last)));
}
