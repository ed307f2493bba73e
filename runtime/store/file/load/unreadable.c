#include "store/file/load/unreadable.h"

#include "store/file/load/load.h"

#include <errno.h>

#define PAGE ((size_t)4096)
/* A disk can take seconds to give up on a sector. After so many bad pages the peers supply the rest of the
 * block. */
#define BAD_PAGES_MAX 16u

/* Fills `to` with `size` bytes. Unreadable bytes become zeros, and their number is added to *bad. */
static int read_pages(struct disk_file *f, uint8_t *to, size_t size, size_t *bad)
{
    for (size_t at = 0; at < size; at += PAGE) {
        size_t len = size - at < PAGE ? size - at : PAGE;
        ssize_t n = *bad < BAD_PAGES_MAX * PAGE ? disk_pread(f, to + at, len, at) : -EIO;
        if (n < 0 && n != -EIO)
            return (int)n;
        size_t got = n < 0 ? 0 : (size_t)n;
        memset(to + at + got, 0, len - got);
        *bad += len - got;
    }
    return 0;
}

enum store_rc unreadable_read(struct file_store *fs, const char *path, uint64_t max, struct byte_buf *out)
{
    struct disk_file *f;
    struct disk_stat st;
    size_t bad = 0;
    int opened = disk_open(fs->host.disk, path, DISK_READ, &f);
    if (opened < 0)
        return files_rc(opened);
    enum store_rc rc = files_rc(disk_file_stat(f, &st));
    if (rc == STORE_OK && st.size > max)
        rc = STORE_CORRUPT;
    if (rc == STORE_OK) {
        uint8_t *to = buf_room(out, (size_t)st.size + 1);
        rc = to == NULL ? STORE_NO_MEMORY : files_rc(read_pages(f, to, (size_t)st.size, &bad));
    }
    disk_close(f);
    if (rc == STORE_OK)
        out->len += (size_t)st.size;
    if (rc == STORE_OK && bad > 0)
        fs_log(fs, 3, "%zu bytes of %s cannot be read (%s) and count as damaged", bad, path,
               store_rc_text(STORE_IO));
    return rc;
}

enum store_rc unreadable_renew(struct file_store *fs, const char *path, uint64_t size)
{
    SCOPED_BUF bytes = {0};
    enum store_rc rc = unreadable_read(fs, path, BLOCK_FILE_MAX, &bytes);
    if (rc == STORE_OK)
        rc = files_write(fs->host.disk, path,
                         slice_make(bytes.ptr, size < bytes.len ? (size_t)size : bytes.len), fs->msgs);
    return rc;
}
