/* A directory as a bucket. */
#include "tier/bucket.h"

#include "base/crc32c.h"
#include "base/log.h"
#include "base/mounts.h"
#include "base/must.h"
#include "store/files.h"

#include <stdarg.h>
#include <stdio.h>

struct directory {
    struct bucket base;
    struct disk *disk;
    struct log *log; /* or NULL */
    /* The path of a local directory that exists once the root has had its marker, or empty. */
    char witness[DISK_PATH_MAX];
    char root[];
};

bool bucket_fail(struct bucket_error *e, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(e->text, sizeof e->text, format, args);
    va_end(args);
    e->absent = e->full = false;
    for (char *c = e->text; *c != '\0'; c++) {
        if ((uint8_t)*c < ' ' || (uint8_t)*c > '~')
            *c = '?';
    }
    return false;
}

/* Returns true if rc is 0. Otherwise writes an error with the verb, the path and the text of the negative
 * errno. */
static bool check(int rc, const char *verb, const char *path, struct bucket_error *e)
{
    return rc == 0 ||
           bucket_fail(e, "%s %s: %s", verb, path, store_rc_text((enum store_rc)(STORE_ERRNO - rc)));
}

static bool path_of(const struct directory *d, const char *key, char path[DISK_PATH_MAX],
                    struct bucket_error *e)
{
    return files_path(path, d->root, key) || bucket_fail(e, "the path of the tier is too long");
}

static bool check_write(enum store_rc rc, const char *path, struct bucket_error *e)
{
    bool ok = check(files_errno(rc), "write", path, e);
    e->full = files_full(rc);
    return ok;
}

/* Sets *marked to whether the root has its marker. Fails if the root once had a marker and has lost it. */
static bool is_mounted(const struct directory *d, bool *marked, struct bucket_error *e)
{
    char path[DISK_PATH_MAX];
    struct disk_stat st;
    *marked = files_path(path, d->root, BUCKET_MARKER) && disk_stat(d->disk, path, &st) == 0;
    return *marked || d->witness[0] == '\0' || disk_stat(d->disk, d->witness, &st) == -ENOENT ||
           bucket_fail(e, "%s is not mounted, or was emptied; `midge tier init` accepts it as it is",
                       d->root);
}

/* Returns the device of the path, or of its nearest parent that exists. Returns 0 if that is unknown. */
static uint64_t device_of(struct disk *disk, const char *path)
{
    char at[DISK_PATH_MAX];
    struct disk_stat st;
    snprintf(at, sizeof at, "%s", path);
    for (char *slash; disk_stat(disk, at, &st) != 0; *slash = '\0') {
        if ((slash = strrchr(at, '/')) == NULL || slash == at)
            return disk_stat(disk, slash == NULL ? "." : "/", &st) == 0 ? st.inode >> 32 : 0;
    }
    return st.inode >> 32;
}

/* Returns whether the bucket's directory is on the same device as "/", although that is probably not
 * intended: it is below /mnt or /media, or the store has a volume of its own, as in a container. */
static bool is_volume_probably_unmounted(const struct directory *d)
{
    uint64_t system = device_of(d->disk, "/");
    slice root = slice_str(d->root);
    return system != 0 && device_of(d->disk, d->root) == system &&
           (slice_starts(root, SLICE_LIT("/mnt/")) || slice_starts(root, SLICE_LIT("/media/")) ||
            device_of(d->disk, d->witness) != system);
}

/* Returns true if the marker file, which shows that the tier's volume is mounted, may be created in the root.
 * Before a server's first put the marker is missing even on a mounted volume, so fstab and the devices are
 * checked instead. `midge tier init` has no local directory in which to record the marker (`witness`), and
 * accepts any root. */
static bool may_create_mount_marker(const struct directory *d, struct bucket_error *e)
{
    char point[DISK_PATH_MAX];
    if (d->witness[0] == '\0')
        return true;
    if (mounts_find_missing(d->disk, d->root, point))
        return bucket_fail(
            e, "%s is in fstab, but is not mounted; `midge tier init` accepts the tier as it is", point);
    return !is_volume_probably_unmounted(d) ||
           bucket_fail(e,
                       "%s is on the root file system; mount its volume, or accept it with `midge tier init`",
                       d->root);
}

/* Checks that the root is mounted, marks it, and creates the directories above the key. Writes the object's
 * path and its parent's. */
static bool prepare_put(const struct directory *d, const char *key, char path[DISK_PATH_MAX],
                        char parent[DISK_PATH_MAX], struct bucket_error *e)
{
    struct disk_stat st;
    bool marked;
    if (!is_mounted(d, &marked, e) || (!marked && !may_create_mount_marker(d, e)) ||
        !path_of(d, BUCKET_MARKER, path, e))
        return false;
    enum store_rc rc = disk_stat(d->disk, d->root, &st) == 0 ? STORE_OK : files_make_dir(d->disk, d->root);
    if (rc == STORE_OK && !marked && (rc = files_write_plain(d->disk, path, SLICE_EMPTY)) == STORE_OK)
        rc = files_rc(disk_sync_dir(d->disk, d->root));
    if (rc == STORE_OK && !marked && d->log != NULL)
        log_wrn(d->log, "JetStream has marked \"%s\" as its tier; check that this is on the right volume",
                d->root);
    if (rc == STORE_OK && d->witness[0] != '\0' && disk_stat(d->disk, d->witness, &st) != 0)
        /* A failure must not stop the put, which a full disk needs most. */
        (void)files_make_dirs(d->disk, d->witness, true);
    if (!path_of(d, key, path, e))
        return false;
    snprintf(parent, DISK_PATH_MAX, "%.*s", (int)(strrchr(path, '/') - path), path);
    return check_write(rc == STORE_OK ? files_make_dirs(d->disk, parent, true) : rc, path, e);
}

static bool dir_put(struct bucket *b, const char *key, slice bytes, struct bucket_error *e)
{
    const struct directory *d = (struct directory *)b;
    char path[DISK_PATH_MAX], parent[DISK_PATH_MAX];
    return prepare_put(d, key, path, parent, e) &&
           check_write(files_write(d->disk, path, bytes, parent), path, e);
}

/* An empty file is a leftover of a crash, and is filled. On a file system without locks, this acts like an
 * object store without conditional writes. */
static bool dir_create(struct bucket *b, const char *key, slice bytes, struct bucket_error *e)
{
    const struct directory *d = (struct directory *)b;
    char path[DISK_PATH_MAX], parent[DISK_PATH_MAX];
    struct disk_file *f;
    struct disk_stat st;
    if (!prepare_put(d, key, path, parent, e) ||
        !check_write(files_rc(disk_open(d->disk, path, DISK_WRITE | DISK_CREATE, &f)), path, e))
        return false;
    int rc = disk_lock(f) == -EWOULDBLOCK ? -EWOULDBLOCK : disk_file_stat(f, &st);
    if (rc == 0 && st.size == 0)
        rc = (int)disk_pwrite(f, bytes.ptr, bytes.len, 0);
    if (rc >= 0)
        rc = disk_sync(f);
    disk_close(f);
    return check_write(files_rc(rc < 0 ? rc : disk_sync_dir(d->disk, parent)), path, e);
}

static int read_range(struct disk_file *f, uint64_t offset, size_t len, struct byte_buf *out)
{
    struct disk_stat st;
    int rc = disk_file_stat(f, &st);
    if (rc < 0 || offset >= st.size)
        return rc;
    len = st.size - offset < len ? (size_t)(st.size - offset) : len;
    ssize_t n = buf_room(out, len) == NULL ? -ENOMEM : disk_pread(f, out->ptr, len, offset);
    out->len = n > 0 ? (size_t)n : 0;
    return n < 0 ? (int)n : 0;
}

static bool dir_get(struct bucket *b, const char *key, uint64_t offset, size_t len, struct byte_buf *out,
                    struct bucket_error *e)
{
    const struct directory *d = (struct directory *)b;
    char path[DISK_PATH_MAX];
    struct disk_file *f;
    if (!path_of(d, key, path, e))
        return false;
    int rc = disk_open(d->disk, path, DISK_READ, &f);
    if (!check(rc, "read", path, e)) {
        e->absent = rc == -ENOENT && is_mounted(d, &(bool){false}, e);
        return false;
    }
    rc = read_range(f, offset, len, out);
    disk_close(f);
    /* An empty file is the leftover of a crash in dir_create, and counts as absent. */
    bool is_unfinished = rc == 0 && offset == 0 && out->len == 0;
    bool ok = check(is_unfinished ? -ENOENT : rc, "read", path, e);
    e->absent = is_unfinished;
    return ok;
}

static int ignore_enoent(int rc)
{
    return rc == -ENOENT ? 0 : rc;
}

/* Also removes the temporary file of an interrupted put, and the directories that have become empty. */
static bool dir_remove(struct bucket *b, const char *key, struct bucket_error *e)
{
    const struct directory *d = (struct directory *)b;
    char path[DISK_PATH_MAX], temporary[DISK_PATH_MAX + 4];
    struct disk_stat st;
    if (!path_of(d, key, path, e) || !is_mounted(d, &(bool){false}, e) ||
        !check(disk_stat(d->disk, d->root, &st), "open", d->root, e))
        return false;
    snprintf(temporary, sizeof temporary, "%s.tmp", path);
    if (!check(ignore_enoent(disk_unlink(d->disk, temporary)), "delete", temporary, e) ||
        !check(ignore_enoent(disk_unlink(d->disk, path)), "delete", path, e))
        return false;
    *strrchr(path, '/') = '\0';
    if (!check(ignore_enoent(disk_sync_dir(d->disk, path)), "fsync", path, e))
        return false;
    while (strlen(path) > strlen(d->root) && disk_rmdir(d->disk, path) == 0)
        *strrchr(path, '/') = '\0';
    return true;
}

/* BUCKET_KEY_MAX bounds the depth of the recursion. */
static bool dir_list(struct bucket *b, const char *prefix, bucket_key_fn fn, void *ctx,
                     struct bucket_error *e)
{
    const struct directory *d = (struct directory *)b;
    char path[DISK_PATH_MAX], key[BUCKET_KEY_MAX];
    SCOPED_FILES l = {};
    struct disk_stat st;
    if (!path_of(d, prefix, path, e))
        return false;
    enum store_rc rc = files_list_dir(d->disk, path, &l);
    if (rc != STORE_OK)
        return check(rc == STORE_NOT_FOUND ? disk_stat(d->disk, d->root, &st) : files_errno(rc), "list", path,
                     e);
    bool ok = true;
    for (size_t i = 0; ok && i < l.count; i++) {
        if ((size_t)snprintf(key, sizeof key, "%s%s%s", prefix, l.names[i], l.is_dir[i] ? "/" : "") >=
                sizeof key ||
            strcmp(key, "lost+found/") == 0)
            continue;
        if (l.is_dir[i])
            ok = dir_list(b, key, fn, ctx, e);
        else if (files_path(path, d->root, key) && disk_stat(d->disk, path, &st) == 0)
            fn(ctx, key, st.size);
    }
    return ok;
}

static void dir_free(struct bucket *b)
{
    free(b);
}

struct bucket *bucket_directory(struct disk *disk, const char *dir, const char *witness, struct log *log)
{
    static const struct bucket_ops ops = {dir_put, dir_get, dir_remove, dir_list, NULL, dir_free, dir_create};
    size_t len = strlen(dir);
    while (len > 1 && dir[len - 1] == '/')
        len--;
    struct directory *d = must_calloc(1, sizeof *d + len + 1);
    d->base.ops = &ops;
    d->disk = disk;
    d->log = log;
    snprintf(d->root, len + 1, "%s", dir);
    if (witness != NULL)
        snprintf(d->witness, sizeof d->witness, "%s/seen/%08x", witness,
                 (unsigned)crc32c(slice_str(d->root)));
    return &d->base;
}
