#include "raft/log_extents.h"

#include <assert.h>
#include <errno.h>

/* The largest buffer, in bytes, that log_extents_clear keeps for reuse. */
#define KEPT_BUFFER_MAX 512
/* An extent of this length stops growing, because growing would copy it. Later bytes go to a new extent. */
#define LONG_EXTENT ((size_t)16 << 10)
#define NEXT_EXTENT ((size_t)64 << 10) /* The least capacity of the extent that follows a long extent. */

static struct log_extent *find_last_extent(const struct log_extents *r, uint32_t block)
{
    for (size_t i = r->count; i-- > 0;) {
        if (r->extents[i].block == block)
            return &r->extents[i];
    }
    return NULL;
}

static bool reserve(struct log_extents *r, size_t more)
{
    if (r->count + more <= r->cap)
        return true;
    size_t cap = 2 * (r->count + more);
    struct log_extent *grown = realloc(r->extents, cap * sizeof *grown);
    if (grown == NULL)
        return false;
    memset(grown + r->cap, 0, (cap - r->cap) * sizeof *grown);
    r->extents = grown;
    r->cap = cap;
    return true;
}

/* Appends an empty extent, which may reuse an old buffer. Returns NULL on allocation failure. */
static struct log_extent *append_empty_extent(struct log_extents *r, struct storage_file *file,
                                              uint32_t block, uint64_t at)
{
    if (!reserve(r, 1))
        return NULL;
    struct log_extent *extent = &r->extents[r->count++];
    storage_file_hold(file);
    extent->file = file;
    extent->block = block;
    extent->at = at;
    extent->bytes.len = 0;
    return extent;
}

struct byte_buf *log_extents_buffer_for_append(struct log_extents *r, struct storage_file *file,
                                               uint32_t block, uint64_t at, size_t size)
{
    struct log_extent *extent = find_last_extent(r, block);
    assert(extent == NULL || extent->at + extent->bytes.len == at);
    bool is_full =
        extent != NULL && extent->bytes.len >= LONG_EXTENT && extent->bytes.cap - extent->bytes.len < size;
    if (extent == NULL || is_full)
        extent = append_empty_extent(r, file, block, at);
    if (extent == NULL ||
        buf_room(&extent->bytes, is_full && size < NEXT_EXTENT ? NEXT_EXTENT : size) == NULL)
        return NULL;
    return &extent->bytes;
}

static void remove_extent(struct log_extents *r, struct log_extent *extent)
{
    storage_file_release(extent->file);
    buf_free(&extent->bytes);
    struct log_extent *last = &r->extents[--r->count];
    memmove(extent, extent + 1, (size_t)(last - extent) * sizeof *extent);
    *last = (struct log_extent){0};
}

int log_extents_record_truncation(struct log_extents *r, struct storage_file *file, uint32_t block,
                                  uint64_t size)
{
    struct log_extent *extent;
    while ((extent = find_last_extent(r, block)) != NULL && extent->at > size)
        remove_extent(r, extent);
    if (extent != NULL && size - extent->at < extent->bytes.len)
        extent->bytes.len = (size_t)(size - extent->at);
    if (extent != NULL && extent->bytes.len == 0)
        return 0;
    return append_empty_extent(r, file, block, size) == NULL ? -ENOMEM : 0;
}

bool log_extents_move_all_to_end(struct log_extents *to, struct log_extents *from)
{
    if (!reserve(to, from->count))
        return false;
    for (size_t i = 0; i < from->count; i++) {
        const struct log_extent unused = to->extents[to->count];
        to->extents[to->count++] = from->extents[i];
        from->extents[i] = unused;
    }
    from->count = 0;
    return true;
}

void log_extents_remove_for_block(struct log_extents *r, uint32_t block)
{
    for (struct log_extent *extent; (extent = find_last_extent(r, block)) != NULL;)
        remove_extent(r, extent);
}

void log_extents_clear(struct log_extents *r)
{
    for (size_t i = 0; i < r->count; i++) {
        storage_file_release(r->extents[i].file);
        if (r->extents[i].bytes.cap > KEPT_BUFFER_MAX || r->extents[i].bytes.failed)
            buf_free(&r->extents[i].bytes);
    }
    r->count = 0;
}

void log_extents_free(struct log_extents *r)
{
    log_extents_clear(r);
    for (size_t i = 0; i < r->cap; i++)
        buf_free(&r->extents[i].bytes);
    free(r->extents);
    *r = (struct log_extents){0};
}
