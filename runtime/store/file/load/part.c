/* Locates and reads the part of a block's file that holds a window. */
#include "store/file/load/load.h"

#include "base/turn_work.h"

/* For a compressed block the part consists of whole pieces. The 8 bytes after the last piece are not
 * compressed. */
struct file_part block_file_part(const struct block *b, uint64_t at, uint64_t end)
{
    const struct places *p = &b->places;
    size_t first = 0, last = p->piece_count;
    if (p->piece == NULL)
        return (struct file_part){.at = at, .len = (size_t)(end - at), .plain = at};
    while (first + 1 < last && p->piece[first + 1].plain <= at)
        first++;
    while (last > first + 1 && p->piece[last - 1].plain >= end)
        last--;
    const struct envelope_piece *from = &p->piece[first],
                                *to = &p->piece[last < p->piece_count ? last : last - 1];
    size_t packed = to->at - from->at;
    size_t behind = end > to->plain ? (size_t)(end - to->plain) : 0;
    return (struct file_part){.at = from->at, .len = packed + behind, .packed = packed, .plain = from->plain};
}

enum store_rc part_read_exactly(struct disk_file *f, bool cached, uint64_t at, uint8_t *to, size_t len)
{
    turn_spend(TURN_READ_COST);
    ssize_t n = cached ? disk_pread_cached(f, to, len, at) : disk_pread(f, to, len, at);
    return n == -EAGAIN       ? STORE_AGAIN
           : n < 0            ? files_rc((int)n)
           : (size_t)n == len ? STORE_OK
                              : STORE_CORRUPT;
}

enum store_rc part_read(struct disk_file *f, const struct crypt_key *key, const struct file_part *e,
                        bool cached, struct byte_buf *out)
{
    struct byte_buf bytes = {0};
    uint8_t *to = buf_room(&bytes, e->len);
    if (to == NULL)
        return STORE_NO_MEMORY;
    enum store_rc rc = part_read_exactly(f, cached, e->at, to, e->len);
    bytes.len = e->len;
    if (rc == STORE_OK && key != NULL && !crypt_block(key, e->at, to, to, e->len))
        rc = STORE_NO_MEMORY;
    if (rc == STORE_OK && e->packed > 0) {
        rc = envelope_open_some(slice_make(to, e->packed), slice_make(to + e->packed, e->len - e->packed),
                                out);
    } else if (rc == STORE_OK) {
        *out = bytes;
        return rc;
    }
    buf_free(&bytes);
    return rc;
}

enum store_rc part_open_file_and_read(struct disk *disk, const char *path, const struct crypt_key *key,
                                      const struct file_part *e, struct byte_buf *out)
{
    struct disk_file *f;
    enum store_rc rc = files_rc(disk_open(disk, path, DISK_READ, &f));
    if (rc != STORE_OK)
        return rc;
    rc = part_read(f, key, e, false, out);
    disk_close(f);
    return rc;
}
