#include "base/container_of.h"
#include "server/commands/store/overlay.h"
#include "store/format/bytes.h"

#include "base/array.h"
#include "base/must.h"

#include <errno.h>
#include <stdio.h>

enum entry_kind { ENTRY_GONE, ENTRY_DIR, ENTRY_FILE };

/* What differs from below at one path. A file has bytes of its own, or shows those of `alias` below. It is
 * the file itself, not its name: it keeps open handles when it is renamed, or removed (path "" then). */
struct entry {
    char *path;
    enum entry_kind kind;
    unsigned handles;
    char *alias;
    struct byte_buf bytes;
};

struct overlay {
    struct disk base;
    struct disk *below;
    uint64_t limit;
    uint64_t used;
    struct entry **entries;
    size_t count;
    size_t cap;
};

/* An open file: of the overlay (entry) or of the disk below (file). */
struct overlay_file {
    struct disk_file base;
    struct overlay *o;
    struct entry *entry;
    struct disk_file *file;
};

static const struct disk_ops overlay_ops;

static struct overlay *of_disk(struct disk *d)
{
    return CONTAINER_OF(d, struct overlay, base);
}
static struct overlay_file *of_file(struct disk_file *f)
{
    return CONTAINER_OF(f, struct overlay_file, base);
}

/* ---- entries ---- */

static struct entry *find(const struct overlay *o, const char *path)
{
    for (size_t i = 0; i < o->count; i++) {
        if (strcmp(o->entries[i]->path, path) == 0)
            return o->entries[i];
    }
    return NULL;
}

static void clear_entry(struct overlay *o, struct entry *e)
{
    o->used -= e->bytes.len;
    buf_free(&e->bytes);
    free(e->alias);
    e->alias = NULL;
}

static struct entry *put(struct overlay *o, const char *path, enum entry_kind kind)
{
    struct entry *e = find(o, path);
    if (e == NULL) {
        ARRAY_MUST_RESERVE(o->entries, o->cap, o->count + 1, 64);
        e = must_calloc(1, sizeof *e);
        e->path = must_strdup(path);
        o->entries[o->count++] = e;
    }
    clear_entry(o, e);
    e->kind = kind;
    return e;
}

/* The entry's file has no name any more. */
static void orphan(struct overlay *o, struct entry *e)
{
    e->path[0] = '\0';
    if (e->handles == 0)
        clear_entry(o, e);
}

static int visible(struct overlay *o, const char *path, struct disk_stat *st)
{
    const struct entry *e = find(o, path);
    if (e == NULL)
        return disk_stat(o->below, path, st);
    if (e->kind == ENTRY_GONE)
        return -ENOENT;
    if (e->kind == ENTRY_FILE && e->alias != NULL)
        return disk_stat(o->below, e->alias, st);
    *st = (struct disk_stat){.size = e->bytes.len, .is_dir = e->kind == ENTRY_DIR};
    return 0;
}

/* Bytes of a file below become the entry's own. */
static int copy_up(struct overlay *o, struct entry *e, const char *from)
{
    struct disk_file *f;
    struct disk_stat st;
    int rc = disk_open(o->below, from, DISK_READ, &f);
    if (rc < 0)
        return rc;
    rc = disk_file_stat(f, &st);
    if (rc == 0 && st.size > o->limit - o->used)
        rc = -ENOSPC;
    uint8_t *room = rc == 0 ? buf_room(&e->bytes, (size_t)st.size) : NULL;
    if (rc == 0 && room == NULL)
        rc = -ENOMEM;
    ssize_t n = rc == 0 ? disk_pread(f, room, (size_t)st.size, 0) : rc;
    disk_close(f);
    if (n < 0)
        return (int)n;
    e->bytes.len = (size_t)n;
    o->used += (size_t)n;
    return 0;
}

/* ---- files ---- */

static int open_for_writing(struct overlay *o, const char *path, int flags, struct entry **out)
{
    struct disk_stat st;
    int rc = visible(o, path, &st);
    if (rc == 0 && st.is_dir)
        return -EISDIR;
    if (rc == 0 && (flags & DISK_EXCL))
        return -EEXIST;
    if (rc < 0 && (rc != -ENOENT || !(flags & DISK_CREATE)))
        return rc;
    struct entry *e = find(o, path);
    *out = e;
    if (e != NULL && e->kind == ENTRY_FILE && e->alias == NULL) {
        if (flags & DISK_TRUNC)
            clear_entry(o, e);
        return 0;
    }
    char from[DISK_PATH_MAX];
    snprintf(from, sizeof from, "%s", e != NULL && e->alias != NULL ? e->alias : path);
    *out = put(o, path, ENTRY_FILE);
    return rc == 0 && !(flags & DISK_TRUNC) ? copy_up(o, *out, from) : 0;
}

static int overlay_open(struct disk *d, const char *path, int flags, struct disk_file **out)
{
    struct overlay *o = of_disk(d);
    struct overlay_file *f = must_calloc(1, sizeof *f);
    int rc = 0;
    f->base.ops = &overlay_ops;
    f->o = o;
    if (flags & (DISK_WRITE | DISK_CREATE | DISK_TRUNC)) {
        rc = open_for_writing(o, path, flags, &f->entry);
    } else {
        struct entry *e = find(o, path);
        if (e == NULL || (e->kind == ENTRY_FILE && e->alias != NULL))
            rc = disk_open(o->below, e == NULL ? path : e->alias, DISK_READ, &f->file);
        else if (e->kind != ENTRY_FILE)
            rc = e->kind == ENTRY_DIR ? -EISDIR : -ENOENT;
        else
            f->entry = e;
    }
    if (rc < 0) {
        free(f);
        return rc;
    }
    if (f->entry != NULL)
        f->entry->handles++;
    *out = &f->base;
    return 0;
}

static int overlay_close(struct disk_file *file)
{
    struct overlay_file *f = of_file(file);
    int rc = f->file != NULL ? disk_close(f->file) : 0;
    if (f->entry != NULL && --f->entry->handles == 0 && f->entry->path[0] == '\0')
        clear_entry(f->o, f->entry);
    free(f);
    return rc;
}

static ssize_t overlay_pread(struct disk_file *file, void *buf, size_t len, uint64_t at)
{
    struct overlay_file *f = of_file(file);
    if (f->file != NULL)
        return disk_pread(f->file, buf, len, at);
    const struct byte_buf *b = &f->entry->bytes;
    if (at >= b->len)
        return 0;
    size_t n = b->len - at < len ? b->len - (size_t)at : len;
    memcpy(buf, b->ptr + at, n);
    return (ssize_t)n;
}

/* The file has at least `len` bytes: what is new reads as zeros. */
static int lengthen(struct overlay_file *f, uint64_t len)
{
    struct byte_buf *b = &f->entry->bytes;
    if (len <= b->len)
        return 0;
    if (len - b->len > f->o->limit - f->o->used)
        return -ENOSPC;
    size_t more = (size_t)len - b->len;
    uint8_t *p = buf_room(b, more);
    if (p == NULL)
        return -ENOMEM;
    memset(p, 0, more);
    b->len += more;
    f->o->used += more;
    return 0;
}

static ssize_t overlay_pwritev(struct disk_file *file, const struct iovec *iov, int count, uint64_t at)
{
    struct overlay_file *f = of_file(file);
    ssize_t total = 0;
    if (f->entry == NULL)
        return -EBADF;
    for (int i = 0; i < count; i++) {
        int rc = lengthen(f, at + (uint64_t)total + iov[i].iov_len);
        if (rc < 0)
            return rc;
        if (iov[i].iov_len > 0)
            memcpy(f->entry->bytes.ptr + at + total, iov[i].iov_base, iov[i].iov_len);
        total += (ssize_t)iov[i].iov_len;
    }
    return total;
}

static int overlay_truncate(struct disk_file *file, uint64_t size)
{
    struct overlay_file *f = of_file(file);
    if (f->entry == NULL)
        return -EBADF;
    struct byte_buf *b = &f->entry->bytes;
    if (size >= b->len)
        return lengthen(f, size);
    f->o->used -= b->len - size;
    b->len = (size_t)size;
    return 0;
}

static int overlay_reserve(struct disk_file *file, uint64_t)
{
    return of_file(file)->entry == NULL ? -EBADF : 0;
}

static int overlay_sync(struct disk_file *)
{
    return 0;
}

static int overlay_file_stat(struct disk_file *file, struct disk_stat *out)
{
    struct overlay_file *f = of_file(file);
    if (f->file != NULL)
        return disk_file_stat(f->file, out);
    *out = (struct disk_stat){.size = f->entry->bytes.len};
    return 0;
}

static int overlay_lock(struct disk_file *)
{
    return 0;
}

/* ---- names ---- */

static int overlay_stat(struct disk *d, const char *path, struct disk_stat *out)
{
    return visible(of_disk(d), path, out);
}

struct listing {
    struct overlay *o;
    const char *dir;
    disk_list_fn fn;
    void *ctx;
};

static int list_below(void *ctx, const char *name, bool is_dir)
{
    struct listing *l = ctx;
    char path[DISK_PATH_MAX];
    if (snprintf(path, sizeof path, "%s/%s", l->dir, name) >= DISK_PATH_MAX)
        return -ENAMETOOLONG;
    const struct entry *e = find(l->o, path);
    if (e == NULL)
        return l->fn(l->ctx, name, is_dir);
    return e->kind == ENTRY_GONE ? 0 : l->fn(l->ctx, name, e->kind == ENTRY_DIR);
}

static int overlay_list(struct disk *d, const char *dir, disk_list_fn fn, void *ctx)
{
    struct overlay *o = of_disk(d);
    struct disk_stat st;
    struct listing l = {o, dir, fn, ctx};
    size_t len = strlen(dir);
    int rc = visible(o, dir, &st);
    if (rc < 0)
        return rc;
    rc = disk_list(o->below, dir, list_below, &l);
    if (rc == -ENOENT || rc == -ENOTDIR)
        rc = 0; /* a folder of the overlay alone */
    for (size_t i = 0; rc == 0 && i < o->count; i++) {
        const struct entry *e = o->entries[i];
        bool inside =
            strncmp(e->path, dir, len) == 0 && e->path[len] == '/' && strchr(e->path + len + 1, '/') == NULL;
        if (inside && e->kind != ENTRY_GONE && disk_stat(o->below, e->path, &st) < 0)
            rc = fn(ctx, e->path + len + 1, e->kind == ENTRY_DIR);
    }
    return rc;
}

static void remove_name(struct overlay *o, const char *path)
{
    struct entry *e = find(o, path);
    if (e != NULL && e->handles > 0)
        orphan(o, e);
    put(o, path, ENTRY_GONE);
}

static int overlay_unlink(struct disk *d, const char *path)
{
    struct disk_stat st;
    int rc = visible(of_disk(d), path, &st);
    if (rc < 0 || st.is_dir)
        return rc < 0 ? rc : -EISDIR;
    remove_name(of_disk(d), path);
    return 0;
}

static int overlay_mkdir(struct disk *d, const char *path)
{
    struct disk_stat st;
    if (visible(of_disk(d), path, &st) == 0)
        return -EEXIST;
    put(of_disk(d), path, ENTRY_DIR);
    return 0;
}

static int stop_at_first(void *, const char *, bool)
{
    return -ENOTEMPTY;
}

static int overlay_rmdir(struct disk *d, const char *path)
{
    int rc = overlay_list(d, path, stop_at_first, NULL);
    if (rc < 0)
        return rc;
    remove_name(of_disk(d), path);
    return 0;
}

/* A new name for the file behind an entry. */
static void rename_entry(struct overlay *o, struct entry *e, const char *to)
{
    char *path = must_strdup(to);
    struct entry *there = find(o, to);
    if (there != NULL)
        orphan(o, there);
    free(e->path);
    e->path = path;
}

static void rename_file(struct overlay *o, const char *from, const char *to)
{
    struct entry *e = find(o, from);
    if (e != NULL) {
        rename_entry(o, e, to);
    } else {
        char *alias = must_strdup(from);
        e = find(o, to);
        if (e != NULL)
            orphan(o, e);
        put(o, to, ENTRY_FILE)->alias = alias;
    }
    remove_name(o, from);
}

struct names {
    char *list[4096];
    size_t count;
};

static int collect(void *ctx, const char *name, bool)
{
    struct names *n = ctx;
    if (n->count == countof(n->list))
        return -E2BIG;
    n->list[n->count++] = must_strdup(name);
    return 0;
}

static int overlay_rename(struct disk *d, const char *from, const char *to);

/* Name by name: the files keep reading from where they are. */
static int rename_folder(struct overlay *o, const char *from, const char *to)
{
    struct names *n = must_calloc(1, sizeof *n);
    int rc = overlay_list(&o->base, from, collect, n);
    if (rc == 0)
        put(o, to, ENTRY_DIR);
    for (size_t i = 0; i < n->count; i++) {
        char a[DISK_PATH_MAX], b[DISK_PATH_MAX];
        if (rc == 0 && (snprintf(a, sizeof a, "%s/%s", from, n->list[i]) >= DISK_PATH_MAX ||
                        snprintf(b, sizeof b, "%s/%s", to, n->list[i]) >= DISK_PATH_MAX))
            rc = -ENAMETOOLONG;
        if (rc == 0)
            rc = overlay_rename(&o->base, a, b);
        free(n->list[i]);
    }
    free(n);
    if (rc == 0)
        remove_name(o, from);
    return rc;
}

/* The recursion is as deep as a stream's directories, which is two levels. */
static int overlay_rename(struct disk *d, const char *from, const char *to)
{
    struct disk_stat st;
    int rc = visible(of_disk(d), from, &st);
    if (rc < 0)
        return rc;
    if (st.is_dir)
        return rename_folder(of_disk(d), from, to);
    rename_file(of_disk(d), from, to);
    return 0;
}

static int overlay_sync_dir(struct disk *, const char *)
{
    return 0;
}

static int overlay_space(struct disk *d, const char *, uint64_t *free_bytes, uint64_t *total_bytes)
{
    struct overlay *o = of_disk(d);
    *free_bytes = o->limit - o->used;
    *total_bytes = o->limit;
    return 0;
}

static const struct disk_ops overlay_ops = {
    .open = overlay_open,
    .close = overlay_close,
    .pread = overlay_pread,
    .pwritev = overlay_pwritev,
    .truncate = overlay_truncate,
    .reserve = overlay_reserve,
    .sync = overlay_sync,
    .file_stat = overlay_file_stat,
    .stat = overlay_stat,
    .rename = overlay_rename,
    .unlink = overlay_unlink,
    .mkdir = overlay_mkdir,
    .rmdir = overlay_rmdir,
    .list = overlay_list,
    .sync_dir = overlay_sync_dir,
    .lock = overlay_lock,
    .space = overlay_space,
};

struct disk *overlay_new(struct disk *below, uint64_t limit)
{
    struct overlay *o = must_calloc(1, sizeof *o);
    o->base.ops = &overlay_ops;
    o->below = below;
    o->limit = limit < PTRDIFF_MAX ? limit : PTRDIFF_MAX; /* so every length below it fits a size_t */
    return &o->base;
}

void overlay_free(struct disk *d)
{
    struct overlay *o = of_disk(d);
    for (size_t i = 0; i < o->count; i++) {
        clear_entry(o, o->entries[i]);
        free(o->entries[i]->path);
        free(o->entries[i]);
    }
    free(o->entries);
    free(o);
}
