#include "store/file/load/span.h"

#include "store/file/load/load.h"
#include "store/file/load/salvage.h"

#define FULL_SPAN  (STORE_BLOCK_MAX / RECORD_MIN)
#define EXCESS_MAX (UINT64_C(1) << 30)

/* Returns the distance from the lowest message to the highest record. A tombstone counts, because the next
 * append follows it. */
static uint64_t sequence_span_of_block(struct byte_buf *plain, const struct hash_key *key)
{
    struct salvage s = salvage_of(plain->ptr, plain->len, key);
    struct record r;
    struct damage d;
    size_t at;
    uint64_t lowest = UINT64_MAX, highest = 0;
    for (enum salvage_rc rc; (rc = salvage_next(&s, &r, &at, &d)) != SALVAGE_END;) {
        if (rc != SALVAGE_RECORD)
            continue;
        if (r.kind == RECORD_MESSAGE && r.seq > 0 && r.seq < lowest)
            lowest = r.seq;
        if (r.seq > highest)
            highest = r.seq;
    }
    return highest > lowest ? highest - lowest : 0;
}

static enum store_rc check_directory(struct disk *disk, const char *dir, const char *folder, slice stream)
{
    char msgs[DISK_PATH_MAX], path[DISK_PATH_MAX];
    SCOPED_FILES list = {};
    SCOPED_BUF plain = {0};
    uint64_t excess = 0;
    enum store_rc rc = files_path(msgs, dir, folder) ? files_list_dir(disk, msgs, &list) : STORE_INVALID;
    if (rc != STORE_OK)
        return rc == STORE_NOT_FOUND ? STORE_OK : rc;
    for (size_t i = 0; rc == STORE_OK && i < list.count; i++) {
        uint32_t number = fs_block_number(list.names[i], ".blk");
        if (number == 0)
            continue;
        const struct hash_key key = hash_key_block(stream, number);
        struct block_file file = {.disk = disk, .path = path, .limit = UINT64_MAX};
        plain.len = 0;
        rc = files_path(path, msgs, list.names[i]) ? block_file_plain(&file, &plain) : STORE_INVALID;
        free(file.piece);
        uint64_t span = rc == STORE_OK ? sequence_span_of_block(&plain, &key) : 0;
        excess += span > FULL_SPAN ? span - FULL_SPAN : 0;
        rc = excess > EXCESS_MAX ? STORE_TOO_MANY : rc == STORE_CORRUPT ? STORE_OK : rc;
    }
    return rc;
}

/* __new_msgs__ replaces msgs if the Go server has left a purge unfinished (fs_finish_purge). */
enum store_rc span_check(struct disk *disk, const char *dir, slice stream)
{
    enum store_rc rc = check_directory(disk, dir, "msgs", stream);
    return rc == STORE_OK ? check_directory(disk, dir, "__new_msgs__", stream) : rc;
}
