/* Serves the reads that may return STORE_AGAIN, because a job reads the data or a repair holds them back. */
#include "store/file/query/query.h"

enum store_rc fs_async_load(struct store *s, uint64_t seq, struct store_msg *m)
{
    fs_allow_async_reads(fs_of(s), true);
    enum store_rc rc = fs_load(s, seq, m);
    fs_allow_async_reads(fs_of(s), false);
    return fs_repair_guard_read(fs_of(s), rc);
}

enum store_rc fs_async_load_last(struct store *s, slice filter, struct store_msg *m)
{
    fs_allow_async_reads(fs_of(s), true);
    enum store_rc rc = fs_load_last(s, filter, m);
    fs_allow_async_reads(fs_of(s), false);
    return fs_repair_guard_read(fs_of(s), rc);
}

enum store_rc fs_async_next(struct store *s, struct store_filter f, uint64_t from, struct store_msg *m,
                            uint64_t *skip)
{
    fs_allow_async_reads(fs_of(s), true);
    enum store_rc rc = fs_next(s, f, from, m, skip);
    fs_allow_async_reads(fs_of(s), false);
    return fs_repair_guard_read(fs_of(s), rc);
}

enum store_rc fs_async_prev(struct store *s, struct store_filter f, uint64_t from, struct store_msg *m,
                            uint64_t *skip)
{
    fs_allow_async_reads(fs_of(s), true);
    enum store_rc rc = fs_prev(s, f, from, m, skip);
    fs_allow_async_reads(fs_of(s), false);
    return fs_repair_guard_read(fs_of(s), rc);
}

enum store_rc fs_async_batch(struct store *s, struct store_filter f, uint64_t from, struct store_msg *out,
                             size_t max, size_t *count, uint64_t *next)
{
    fs_allow_async_reads(fs_of(s), true);
    enum store_rc rc = fs_batch(s, f, from, out, max, count, next);
    fs_allow_async_reads(fs_of(s), false);
    if (fs_repair_guard_read(fs_of(s), STORE_OK) == STORE_OK)
        return rc;
    *count = 0;
    *next = from;
    return STORE_AGAIN;
}

enum store_rc fs_async_subject_at(struct store *s, uint64_t seq, slice *subject)
{
    fs_allow_async_reads(fs_of(s), true);
    enum store_rc rc = fs_subject_at(s, seq, subject);
    fs_allow_async_reads(fs_of(s), false);
    return fs_repair_guard_read(fs_of(s), rc);
}
