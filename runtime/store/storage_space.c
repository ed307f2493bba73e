/* Keeps room on the disk for the changes that free space: acks, purges, deletions and the replay at a start.
 *
 * The *headroom* is free space that new messages may not use. Other programs can still fill it, so an empty
 * *reserve* file holds preallocated space, and is deleted when half of the headroom is gone. Since those
 * programs may take the freed space as well, a second reserve file is kept until the next start, which needs
 * room to replay the journal after a power cut. All functions may be called on any thread. */
#include "store/files.h"
#include "store/room.h"
#include "store/storage_private.h"

#define RESERVE_FILE     "midge.reserve"
#define START_FILE       "midge.reserve.start" /* The reserve for the next start; it has half the size. */
#define HEADROOM_MAX     (UINT64_C(64) << 20)
#define HEADROOM_PART    8                     /* On a small disk, the headroom is 1/8 of the disk. */
#define RESERVE_PART     4                     /* The reserve is 1/4 of the headroom. */
#define SEGMENT_PART     8                     /* While space is scarce, a segment is 1/8 of the headroom. */
#define SCARCE_BELOW     4                     /* Space is scarce below this many headrooms. */
#define AMPLE_FREE_BYTES (UINT64_C(256) << 30) /* With this many free bytes, no reserve is taken. */

static void delete_reserve_file(struct storage *st, const char *name)
{
    char path[DISK_PATH_MAX];
    if (st->opt.keeps_room && files_path(path, st->dir, name))
        (void)disk_unlink(st->opt.disk, path); /* A file that stays becomes the next reserve. */
    st->has_reserve = false;
}

void storage_drop_reserve(struct storage *st)
{
    delete_reserve_file(st, RESERVE_FILE);
    delete_reserve_file(st, START_FILE);
}

/* Creates the file and preallocates `size` bytes. Returns false if it cannot be opened or the disk is full.
 * On a file system without preallocation the file stays empty, and the result is true. */
static bool preallocate_file(struct storage *st, const char *name, uint64_t size)
{
    char path[DISK_PATH_MAX];
    struct disk_file *f;
    if (!files_path(path, st->dir, name) || disk_open(st->opt.disk, path, DISK_WRITE | DISK_CREATE, &f) < 0)
        return false;
    const bool is_taken = !files_full(files_rc(disk_reserve(f, size)));
    disk_close(f);
    return is_taken;
}

static void adjust_reserve(struct storage *st, uint64_t space, uint64_t headroom)
{
    if (atomic_exchange(&st->adjusts_reserve, true))
        return;
    if (st->has_reserve && space < headroom / 2) {
        delete_reserve_file(st, RESERVE_FILE);
        storage_warn(st, "JetStream has released its reserve of space: the disk of \"%s\" is full", st->dir);
    } else if (!st->has_reserve && space >= headroom && space < AMPLE_FREE_BYTES) {
        st->has_reserve = preallocate_file(st, RESERVE_FILE, headroom / RESERVE_PART);
        (void)preallocate_file(st, START_FILE,
                               headroom / RESERVE_PART /
                                   2); /* This space is for the next start, which tries without it too. */
    }
    st->adjusts_reserve = false;
}

static uint64_t headroom_of(uint64_t total)
{
    return total / HEADROOM_PART < HEADROOM_MAX ? total / HEADROOM_PART : HEADROOM_MAX;
}

uint64_t storage_check_space(struct storage *st)
{
    uint64_t space, total;
    if (!st->opt.keeps_room || disk_space(st->opt.disk, st->dir, &space, &total) < 0 || total == 0)
        return UINT64_MAX; /* Without a measurement, a full disk shows only when writes fail. */
    uint64_t headroom = headroom_of(total);
    st->scarce_segment = space < SCARCE_BELOW * headroom ? headroom / SEGMENT_PART + DISK_PAGE : 0;
    adjust_reserve(st, space, headroom);
    return space > headroom ? space - headroom : 0;
}

bool storage_is_scarce(const struct storage *st)
{
    return st->scarce_segment > 0;
}

bool storage_has_room(struct storage *st, uint64_t bytes)
{
    return !storage_is_scarce(st) || storage_check_space(st) > bytes;
}

static bool leaves_part_of_headroom(struct storage *st, uint64_t bytes, unsigned part)
{
    uint64_t space, total;
    return !storage_is_scarce(st) || (disk_space(st->opt.disk, st->dir, &space, &total) >= 0 &&
                                      space > headroom_of(total) / part + bytes);
}

bool storage_has_headroom(struct storage *st, uint64_t bytes)
{
    return leaves_part_of_headroom(st, bytes, RESERVE_PART);
}

bool storage_can_spare(struct storage *st, uint64_t bytes)
{
    return leaves_part_of_headroom(st, bytes, 2 * RESERVE_PART);
}

bool storage_is_full(const struct storage *st)
{
    uint64_t space, total;
    return st->opt.keeps_room && disk_space(st->opt.disk, st->dir, &space, &total) >= 0 && total > 0 &&
           space <= headroom_of(total);
}

unsigned storage_failed_jobs(const struct storage *st)
{
    return st->failed_jobs;
}
