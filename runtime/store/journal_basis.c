#include "store/journal_basis.h"

#include "store/format/hash.h"
#include "store/storage_edit.h"

#include <stdio.h>

/* ---- paths ---- */

slice path_name(slice path)
{
    size_t parent = storage_parent(path).len;
    return slice_from(path, parent < path.len && path.ptr[parent] == '/' ? parent + 1 : 0);
}

uint32_t path_number(slice path, const char *suffix)
{
    slice name = path_name(path);
    uint64_t n = 0;
    size_t at = 0;
    for (; at < name.len && name.ptr[at] >= '0' && name.ptr[at] <= '9' && n <= UINT32_MAX; at++)
        n = n * 10 + (uint64_t)(name.ptr[at] - '0');
    return n <= UINT32_MAX && slice_eq_str(slice_from(name, at), suffix) ? (uint32_t)n : 0;
}

/* Returns whether the directory holds streams or consumers, whose names can be "_js_" too. */
static bool holds_assets(slice dir)
{
    if (slice_eq_str(path_name(dir), "obs"))
        dir = storage_parent(storage_parent(dir));
    return slice_eq_str(path_name(dir), "streams");
}

bool path_is_in_group(slice path)
{
    for (int up = 0; up < 3; up++) {
        path = storage_parent(path);
        if (slice_eq_str(path_name(path), "_js_") && !holds_assets(storage_parent(path)))
            return true;
    }
    return false;
}

/* ---- numbers ---- */

/* The file is hashed by pages, so that the storage thread needs no allocation to read it. */
uint64_t basis_of_meta(slice content)
{
    uint64_t hash = BASIS_ABSENT;
    for (size_t at = 0; at < content.len; at += DISK_PAGE)
        hash = hash_chained(hash, slice_first(slice_from(content, at), DISK_PAGE));
    return hash;
}

static uint64_t read_meta(struct disk_file *f)
{
    uint8_t page[DISK_PAGE];
    uint64_t hash = BASIS_ABSENT;
    ssize_t n = DISK_PAGE;
    for (uint64_t at = 0; n == DISK_PAGE && (n = disk_pread(f, page, sizeof page, at)) > 0; at += DISK_PAGE)
        hash = hash_chained(hash, slice_make(page, (size_t)n));
    return n < 0 ? BASIS_UNKNOWN : hash;
}

uint64_t basis_of_log(slice content)
{
    struct byte_reader in = byte_reader_of(content);
    (void)take_bytes(&in, take_u32(&in));
    uint64_t sum = take_u64(&in);
    return in.bad ? BASIS_ABSENT : sum;
}

/* Returns the checksum that follows the file's first length-prefixed record, or BASIS_ABSENT or
 * BASIS_UNKNOWN. */
static uint64_t read_log(struct disk_file *f)
{
    uint8_t length[sizeof(uint32_t)], sum[STORE_SUM_SIZE];
    ssize_t n = disk_pread(f, length, sizeof length, 0);
    if (n != sizeof length)
        return n < 0 ? BASIS_UNKNOWN : BASIS_ABSENT;
    n = disk_pread(f, sum, sizeof sum, sizeof length + (uint64_t)get_u32(length));
    return n < 0 ? BASIS_UNKNOWN : n == sizeof sum ? get_u64(sum) : BASIS_ABSENT;
}

static uint64_t read_file(struct disk *d, const char *path, uint64_t (*read)(struct disk_file *))
{
    struct disk_file *f;
    int rc = disk_open(d, path, DISK_READ, &f);
    if (rc < 0)
        return rc == -ENOENT ? BASIS_ABSENT : BASIS_UNKNOWN;
    uint64_t number = read(f);
    disk_close(f);
    return number;
}

struct snapshots {
    uint64_t oldest, newest;
};

/* A snapshot's name is snap.TERM.INDEX. */
static int note_snapshot(void *ctx, const char *name, bool is_dir)
{
    struct snapshots *s = ctx;
    char *end;
    if (is_dir || strncmp(name, "snap.", strlen("snap.")) != 0)
        return 0;
    uint64_t index = strtoull(strrchr(name, '.') + 1, &end, 10);
    if (*end != 0 || index == 0)
        return 0;
    s->oldest = s->oldest == 0 || index < s->oldest ? index : s->oldest;
    s->newest = index > s->newest ? index : s->newest;
    return 0;
}

int basis_snapshots(struct disk *d, const char *dir, uint64_t *oldest, uint64_t *newest)
{
    struct snapshots s = {0};
    int rc = disk_list(d, dir, note_snapshot, &s);
    *oldest = s.oldest;
    *newest = s.newest;
    return rc == -ENOENT ? 0 : rc;
}

/* ---- edits ---- */

static bool put_path(char out[DISK_PATH_MAX], slice dir, const char *rest)
{
    int n = snprintf(out, DISK_PATH_MAX, "%.*s%s", (int)dir.len, (const char *)slice_ptr(dir), rest);
    return n > 0 && n < DISK_PATH_MAX;
}

/* Returns false if the edit replaces or removes no file that has a basis. */
static bool read_version(struct disk *d, const struct journal_entry *e, char path[DISK_PATH_MAX],
                         uint64_t *number)
{
    const slice name = path_name(e->path);
    bool removes = e->kind == JOURNAL_REMOVE, replaces = journal_replaces(e);
    uint64_t newest;
    if ((removes && e->offset > 0) || (replaces && slice_eq_str(name, "meta.inf"))) {
        if (!put_path(path, e->path, removes ? "/meta.inf" : ""))
            return false;
        *number = read_file(d, path, read_meta);
        return true;
    }
    if (replaces && (slice_eq_str(name, "o.log") || slice_eq_str(name, "blocks.db"))) {
        if (!put_path(path, e->path, ""))
            return false;
        *number = read_file(d, path, read_log);
        return true;
    }
    /* The newest snapshot may not be durable yet, but an older one stays until it is. */
    return removes && path_number(name, ".blk") != 0 && path_is_in_group(e->path) &&
           put_path(path, storage_parent(storage_parent(e->path)), "/snapshots") &&
           basis_snapshots(d, path, number, &newest) == 0;
}

static uint64_t read_identity(struct disk *d, const char *dir)
{
    struct disk_stat st;
    int rc = disk_stat(d, dir, &st);
    return rc == -ENOENT ? BASIS_ABSENT : rc == 0 && st.identity != 0 ? st.identity : BASIS_UNKNOWN;
}

static void add_basis(struct journal *j, const char *path, uint64_t number)
{
    journal_add(j, &(struct journal_entry){.kind = JOURNAL_BASIS, .path = slice_str(path), .offset = number});
}

bool basis_is_block_or_index_removal(const struct journal_entry *e)
{
    const slice name = path_name(e->path);
    return e->kind == JOURNAL_REMOVE && name.ptr != NULL &&
           (slice_eq_str(name, "index.db") || path_number(name, ".blk") != 0) && !path_is_in_group(e->path) &&
           storage_parent(storage_parent(e->path)).len > 0;
}

void basis_add(struct journal *j, struct disk *d, const struct journal_entry *e)
{
    char path[DISK_PATH_MAX];
    uint64_t number;
    if (read_version(d, e, path, &number))
        add_basis(j, path, number);
    if (e->kind == JOURNAL_REMOVE && e->offset > 0 && put_path(path, e->path, ""))
        add_basis(j, path, read_identity(d, path));
    else if (basis_is_block_or_index_removal(e) &&
             put_path(path, storage_parent(storage_parent(e->path)), ""))
        add_basis(j, path, read_identity(d, path));
}
