#include "jetstream/directory/run_marks.h"

#include "base/parallel.h"
#include "base/sync_exemption.h"
#include "jetstream/directory/account_dirs.h"
#include "store/journal.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>

#define RUNNING        "running"
#define STOPPED        "stopped"
#define MARKED         "marked"
#define VERSION        1
#define FILE_MAX       (UINT64_C(1) << 30)
#define DEPTH_MAX      8
#define SHARED_ENTRIES 256        /* From this many entries on, a directory is walked by several threads. */
#define DIRECTORY      UINT64_MAX /* The size that a directory's row has. */

enum { HEAD = 1 + sizeof(uint64_t), ROW = 2 * sizeof(uint64_t) }; /* A row has a path's hash, and a size. */

bool run_mark_is_named(const char *name)
{
    return strcmp(name, RUNNING) == 0 || strcmp(name, STOPPED) == 0 || strcmp(name, MARKED) == 0;
}

/* ---- the files of the marks ---- */

static enum store_rc read_mark(const struct store_root *r, const char *name, bool *exists,
                               uint64_t *generation, struct byte_buf *rows)
{
    char path[DISK_PATH_MAX];
    SCOPED_BUF file = {0};
    enum store_rc rc = root_path(r, path, ROOT_STAGING "/%s", name)
                           ? files_read(r->disk, path, FILE_MAX, &file)
                           : STORE_INVALID;
    *exists = rc == STORE_OK && file.len >= HEAD + STORE_SUM_SIZE &&
              (file.len - HEAD - STORE_SUM_SIZE) % ROW == 0 && file.ptr[0] == VERSION &&
              hash_chained(0, slice_make(file.ptr, file.len - STORE_SUM_SIZE)) ==
                  get_u64(file.ptr + file.len - STORE_SUM_SIZE);
    *generation = *exists ? get_u64(file.ptr + 1) : 0;
    if (*exists && rows != NULL)
        buf_bytes(rows, file.ptr + HEAD, file.len - HEAD - STORE_SUM_SIZE);
    if (rows != NULL && rows->failed)
        return STORE_NO_MEMORY;
    /* A run as root leaves marks that the service's user cannot read. That is no error, because the marks are
     * only hints and the server replaces them. */
    return files_trouble(rc) && files_errno(rc) != -ENOTDIR && files_errno(rc) != -EACCES ? rc : STORE_OK;
}

/* Returns the lower 32 bits of the inode of ROOT_STAGING, or 0 if it is unknown. The upper bits hold the
 * device's number, which can change at a boot. */
static uint32_t staging_inode(const struct store_root *r)
{
    char path[DISK_PATH_MAX];
    struct disk_stat st;
    return root_path(r, path, ROOT_STAGING) && disk_stat(r->disk, path, &st) == 0 ? (uint32_t)st.inode : 0;
}

/* Returns the ctime of a file in ROOT_STAGING, or 0 if it is unknown. */
static int64_t ctime_of(const struct store_root *r, const char *name)
{
    char path[DISK_PATH_MAX];
    struct disk_stat st;
    return root_path(r, path, ROOT_STAGING "/%s", name) && disk_stat(r->disk, path, &st) == 0 ? st.ctime_ns
                                                                                              : 0;
}

static int64_t ctime_if_original(const struct store_root *r, const char *name)
{
    bool exists = false;
    uint64_t recorded = 0;
    /* If the read fails, the mark is assumed to have been copied. */
    (void)read_mark(r, MARKED, &exists, &recorded, NULL);
    return exists && (int64_t)recorded == ctime_of(r, name) ? (int64_t)recorded : 0;
}

enum store_rc run_marks_read(const struct store_root *r, struct run_marks *m)
{
    SCOPED_BUF row = {0};
    *m = (struct run_marks){0};
    enum store_rc rc = read_mark(r, RUNNING, &m->is_running, &m->running, &row);
    m->has_moved = row.len == ROW && get_u64(row.ptr) != staging_inode(r);
    m->original_ns = ctime_if_original(r, m->is_running ? RUNNING : STOPPED);
    return rc == STORE_OK ? read_mark(r, STOPPED, &m->is_stopped, &m->stopped, &m->files) : rc;
}

static enum store_rc write_file(const struct store_root *r, const char *name, uint64_t generation, slice rows)
{
    char path[DISK_PATH_MAX];
    SCOPED_BUF file = {0};
    buf_u8(&file, VERSION);
    buf_u64(&file, generation);
    buf_slice(&file, rows);
    buf_u64(&file, hash_chained(0, buf_view(&file)));
    return file.failed                                     ? STORE_NO_MEMORY
           : !root_path(r, path, ROOT_STAGING "/%s", name) ? STORE_INVALID
                                                           : files_replace(r->disk, path, buf_view(&file));
}

static enum store_rc write_mark(const struct store_root *r, const char *name, uint64_t generation, slice rows)
{
    enum store_rc rc = write_file(r, name, generation, rows);
    return rc == STORE_OK ? write_file(r, MARKED, (uint64_t)ctime_of(r, name), SLICE_EMPTY) : rc;
}

enum store_rc run_mark_running(const struct store_root *r, uint64_t generation)
{
    uint8_t row[ROW] = {0};
    put_u64(row, staging_inode(r));
    return write_mark(r, RUNNING, generation, slice_make(row, sizeof row));
}

enum store_rc run_mark_not_running(const struct store_root *r)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    char dir[DISK_PATH_MAX], path[DISK_PATH_MAX];
    if (!root_path(r, dir, ROOT_STAGING) || !files_path(path, dir, RUNNING))
        return STORE_INVALID;
    int rc = disk_unlink(r->disk, path);
    return rc == -ENOENT ? STORE_OK : files_rc(rc == 0 ? disk_sync_dir(r->disk, dir) : rc);
}

/* ---- the store's files ---- */

struct walk {
    const struct store_root *root;
    /* Gets each path below the root, a directory before its content. */
    void (*visit)(struct walk *, const char *path, uint64_t size);
    struct byte_buf rows;        /* The rows that add_row collects. */
    unsigned threads;            /* How many threads may call add_row, each with its own struct walk. */
    slice listed;                /* The rows of the `stopped` mark, with which compare_row compares. */
    size_t matches;              /* The number of listed files that were found with their recorded size. */
    struct leftovers *leftovers; /* The leftovers that compare_row collects. */
    size_t last_leftover;        /* The offset of the last leftover's path in `leftovers->paths`. */
};

enum part { PART_IGNORED, PART_ACCOUNT, PART_LISTED };

/* The list leaves out what an operator may change between a stop and a start: set-aside items, and files that
 * no server reads. */
static enum part part_of(const char *dir, const char *name, bool is_dir, unsigned depth)
{
    if (depth == 0 && is_dir)
        return PART_ACCOUNT;
    if (depth == 0) {
        size_t prefix = strlen(JOURNAL_PREFIX);
        bool is_segment = strncmp(name, JOURNAL_PREFIX, prefix) == 0 &&
                          name[prefix + strspn(name + prefix, "0123456789")] == 0;
        return is_segment || strcmp(name, "adopt") == 0 ? PART_LISTED : PART_IGNORED;
    }
    if (depth == 1 && strcmp(dir, ROOT_STAGING) == 0)
        return run_mark_is_named(name) ? PART_IGNORED : PART_LISTED;
    if (depth == 1)
        return is_dir && (strcmp(name, "streams") == 0 || strcmp(name, "_js_") == 0) ? PART_ACCOUNT
                                                                                     : PART_IGNORED;
    return PART_LISTED;
}

/* A directory whose entries one or more threads visit. */
struct listing {
    struct walk *walk;
    const char *dir;
    unsigned depth;
    struct files_list names;
    atomic_size_t next;
    pthread_mutex_t lock; /* It guards `rc` and the walk's rows. */
    enum store_rc rc;
};

static enum store_rc walk_dir(struct walk *w, const char *dir, unsigned depth);

/* DEPTH_MAX bounds the recursion. */
static enum store_rc walk_entries(struct walk *w, struct listing *l)
{
    char full[DISK_PATH_MAX], path[DISK_PATH_MAX];
    enum store_rc rc = STORE_OK;
    for (size_t i; rc == STORE_OK && (i = l->next++) < l->names.count;) {
        const char *name = l->names.names[i];
        const bool is_dir = l->names.is_dir[i];
        struct disk_stat st = {.size = DIRECTORY};
        enum part part = part_of(l->dir, name, is_dir, l->depth);
        if (part == PART_IGNORED)
            continue;
        int n = snprintf(path, sizeof path, "%s%s%s", l->dir, l->depth > 0 ? "/" : "", name);
        if (n >= DISK_PATH_MAX || !root_path(w->root, full, "%s", path))
            rc = STORE_INVALID;
        else if (!is_dir)
            rc = files_rc(disk_stat(w->root->disk, full, &st));
        if (rc == STORE_OK && part == PART_LISTED)
            w->visit(w, path, st.size);
        if (rc == STORE_OK && is_dir && l->depth < DEPTH_MAX)
            rc = walk_dir(w, path, l->depth + 1);
    }
    return rc;
}

/* [any thread] Walks this thread's part of a directory, and appends its rows to l->walk. */
static void *walk_directory_on_thread(void *listing)
{
    struct listing *l = listing;
    struct walk share = {.root = l->walk->root, .visit = l->walk->visit};
    const enum store_rc rc = walk_entries(&share, l);
    pthread_mutex_lock(&l->lock);
    buf_slice(&l->walk->rows, buf_view(&share.rows));
    l->walk->rows.failed |= share.rows.failed;
    l->rc = l->rc == STORE_OK ? rc : l->rc;
    pthread_mutex_unlock(&l->lock);
    buf_free(&share.rows);
    return NULL;
}

/* Lists the directory and walks its entries, in parallel if many. DEPTH_MAX bounds the recursion. */
static enum store_rc walk_dir(struct walk *w, const char *dir, unsigned depth)
{
    char full[DISK_PATH_MAX];
    struct listing l = {.walk = w, .dir = dir, .depth = depth, .lock = PTHREAD_MUTEX_INITIALIZER};
    l.rc =
        root_path(w->root, full, "%s", dir) ? files_list_dir(w->root->disk, full, &l.names) : STORE_INVALID;
    /* A dangling symbolic link and an unreadable lost+found are no errors. */
    if (l.rc == STORE_NOT_FOUND || (depth == 1 && files_errno(l.rc) == -EACCES))
        l.rc = STORE_OK;
    if (l.rc == STORE_OK && w->threads > 1 && l.names.count >= SHARED_ENTRIES)
        parallel_run(walk_directory_on_thread, &l, w->threads);
    else if (l.rc == STORE_OK)
        l.rc = walk_entries(w, &l);
    files_free_list(&l.names);
    return l.rc;
}

static int by_hash(const void *a, const void *b)
{
    uint64_t x = get_u64(a), y = get_u64(b);
    return (x > y) - (x < y);
}

static const uint8_t *find_row(const struct walk *w, const char *path)
{
    uint8_t key[ROW];
    put_u64(key, hash_chained(0, slice_str(path)));
    return w->listed.len > 0 ? bsearch(key, w->listed.ptr, w->listed.len / ROW, ROW, by_hash) : NULL;
}

/* Visits the root and the accounts with nested directories. The lists of release 0.5.0 lack nested accounts,
 * so a comparison visits such an account only if its directory has a row. */
static enum store_rc walk_store(struct walk *w)
{
    SCOPED_BUF accounts = {0};
    enum store_rc rc = walk_dir(w, "", 0);
    if (rc == STORE_OK && account_dirs_list(w->root, &accounts) == STORE_NO_MEMORY)
        rc = STORE_NO_MEMORY;
    for (const char *name = NULL; rc == STORE_OK && (name = account_dirs_next(&accounts, name)) != NULL;) {
        if (strchr(name, '/') == NULL || !account_dir_is_plain(slice_str(name)) ||
            (w->leftovers != NULL && find_row(w, name) == NULL))
            continue;
        w->visit(w, name, DIRECTORY);
        rc = walk_dir(w, name, 1);
    }
    return rc;
}

static void add_row(struct walk *w, const char *path, uint64_t size)
{
    buf_u64(&w->rows, hash_chained(0, slice_str(path)));
    buf_u64(&w->rows, size);
}

enum store_rc run_mark_stopped(const struct store_root *r, uint64_t generation, unsigned threads)
{
    struct walk w = {.root = r, .visit = add_row, .threads = threads};
    enum store_rc rc = walk_store(&w);
    if (rc == STORE_OK && w.rows.failed)
        rc = STORE_NO_MEMORY;
    if (rc == STORE_OK && w.rows.len > 0)
        qsort(w.rows.ptr, w.rows.len / ROW, ROW, by_hash);
    if (rc == STORE_OK)
        rc = write_mark(r, STOPPED, generation, buf_view(&w.rows));
    buf_free(&w.rows);
    return rc;
}

static bool is_in_last_leftover(const struct walk *w, const char *path)
{
    const struct leftovers *l = w->leftovers;
    if (l->count == 0 || l->paths.failed)
        return false;
    size_t len = l->paths.len - 1 - w->last_leftover;
    return strncmp(path, (const char *)l->paths.ptr + w->last_leftover, len) == 0 && path[len] == '/';
}

static void compare_row(struct walk *w, const char *path, uint64_t size)
{
    const uint8_t *row = find_row(w, path);
    if (row != NULL) {
        w->matches += size != DIRECTORY && get_u64(row + sizeof(uint64_t)) == size;
        return;
    }
    w->leftovers->bytes += size != DIRECTORY ? size : 0;
    if (is_in_last_leftover(w, path))
        return;
    w->last_leftover = w->leftovers->paths.len;
    w->leftovers->count++;
    buf_bytes(&w->leftovers->paths, path, strlen(path) + 1);
}

/* Some tools copy no empty directory, so only the files must all be there. */
enum store_rc run_marks_find_leftovers(const struct store_root *r, const struct run_marks *m,
                                       bool *is_overlaid, struct leftovers *out)
{
    struct walk w = {.root = r, .visit = compare_row, .listed = buf_view(&m->files), .leftovers = out};
    size_t files = 0;
    *out = (struct leftovers){0};
    *is_overlaid = false;
    if (!run_marks_prove_two_copies(m))
        return STORE_OK;
    for (size_t at = 0; at < w.listed.len; at += ROW)
        files += get_u64(w.listed.ptr + at + sizeof(uint64_t)) != DIRECTORY;
    enum store_rc rc = walk_store(&w);
    if (rc == STORE_OK && out->paths.failed)
        rc = STORE_NO_MEMORY;
    *is_overlaid = rc == STORE_OK && w.matches == files;
    return rc;
}
