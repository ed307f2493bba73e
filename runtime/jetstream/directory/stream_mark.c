#include "jetstream/directory/stream_mark.h"

#include "base/must.h"
#include "base/table.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

enum { MARK_NAME_MAX = 64 };

struct mark {
    struct table_item item; /* Must be the first member. The table's key is the name. */
    bool is_owed;
    char name[MARK_NAME_MAX];
};

/* The lock is never held during an fsync. */
struct stream_marks {
    const struct store_root *root;
    pthread_mutex_t lock;
    struct table all;
    /* These fields track MARK_AWAY and MARK_PARTIAL. `guards` counts the marks that were set, and the first
     * `durable_guards` of them are durable. `has_failed` says that a write or fsync has failed for one of the
     * rest. */
    uint64_t guards, durable_guards;
    bool has_failed;
    size_t owed;
};

static void name_of(enum stream_mark kind, slice stream, int64_t created, char name[MARK_NAME_MAX])
{
    static const char *const words[STREAM_MARKS] = {"restore", "consumers", "restored",
                                                    "away",    "partial",   "held"};
    char hash[8];
    hash_name8(stream, hash);
    snprintf(name, MARK_NAME_MAX, ROOT_OWN_PREFIX "%s.%.8s.%lld", words[kind], hash, (long long)created);
}

static bool path_of(const struct stream_marks *s, const char *name, char path[DISK_PATH_MAX])
{
    return root_path(s->root, path, ROOT_STAGING "/%s", name);
}

static struct mark *add(struct stream_marks *s, const char *name)
{
    struct mark *m = must_calloc(1, sizeof *m);
    snprintf(m->name, sizeof m->name, "%s", name);
    table_put(&s->all, &m->item, slice_str(m->name));
    return m;
}

enum store_rc stream_marks_open(const struct store_root *r, struct stream_marks **out)
{
    char dir[DISK_PATH_MAX];
    SCOPED_FILES list = {0};
    struct stream_marks *s = *out = must_calloc(1, sizeof *s);
    s->root = r;
    pthread_mutex_init(&s->lock, NULL);
    enum store_rc rc = root_path(r, dir, ROOT_STAGING) ? files_list_dir(r->disk, dir, &list) : STORE_INVALID;
    for (size_t i = 0; rc == STORE_OK && i < list.count; i++) {
        if (strlen(list.names[i]) < MARK_NAME_MAX)
            add(s, list.names[i]);
    }
    if (rc == STORE_OK || rc == STORE_NOT_FOUND)
        return STORE_OK;
    stream_marks_free(s);
    *out = NULL;
    return rc;
}

void stream_marks_free(struct stream_marks *s)
{
    if (s == NULL)
        return;
    table_free_items(&s->all);
    pthread_mutex_destroy(&s->lock);
    free(s);
}

static void note_owed(struct stream_marks *s, struct mark *m, bool is_owed)
{
    s->owed = s->owed - m->is_owed + is_owed;
    m->is_owed = is_owed;
}

/* A start on a full disk may have failed to create the directory. */
static enum store_rc write_file(const struct stream_marks *s, const char *name)
{
    char path[DISK_PATH_MAX], dir[DISK_PATH_MAX];
    struct disk *d = s->root->disk;
    if (!path_of(s, name, path) || !root_path(s->root, dir, ROOT_STAGING))
        return STORE_INVALID;
    enum store_rc rc = files_replace(d, path, SLICE_EMPTY);
    return rc == STORE_NOT_FOUND && disk_mkdir(d, dir) == 0 ? files_replace(d, path, SLICE_EMPTY) : rc;
}

static enum store_rc put(struct stream_marks *s, const char *name, bool guards)
{
    struct mark *m = table_get(&s->all, slice_str(name));
    m = m != NULL ? m : add(s, name);
    enum store_rc rc = write_file(s, name);
    note_owed(s, m, rc != STORE_OK);
    s->guards += guards;
    s->has_failed |= guards && rc != STORE_OK;
    return rc;
}

static enum store_rc remove_mark(struct stream_marks *s, const char *name)
{
    char path[DISK_PATH_MAX];
    struct mark *m = table_get(&s->all, slice_str(name));
    if (m == NULL)
        return STORE_OK;
    enum store_rc rc = path_of(s, name, path) ? files_rc(disk_unlink(s->root->disk, path)) : STORE_INVALID;
    if (rc != STORE_OK && rc != STORE_NOT_FOUND)
        return rc;
    note_owed(s, m, false);
    table_drop(&s->all, &m->item);
    free(m);
    return STORE_OK;
}

enum store_rc stream_mark_set(struct stream_marks *s, enum stream_mark kind, slice stream, int64_t created,
                              bool on)
{
    char name[MARK_NAME_MAX];
    name_of(kind, stream, created, name);
    pthread_mutex_lock(&s->lock);
    enum store_rc rc = on ? put(s, name, kind == MARK_AWAY || kind == MARK_PARTIAL) : remove_mark(s, name);
    pthread_mutex_unlock(&s->lock);
    return rc;
}

void stream_marks_read(struct stream_marks *s, slice stream, int64_t created, unsigned *marks)
{
    char name[MARK_NAME_MAX];
    unsigned found = 0;
    pthread_mutex_lock(&s->lock);
    for (enum stream_mark kind = 0; kind < STREAM_MARKS; kind++) {
        name_of(kind, stream, created, name);
        if (table_get(&s->all, slice_str(name)) != NULL)
            found |= MARK_BIT(kind);
    }
    pthread_mutex_unlock(&s->lock);
    *marks = found;
}

enum store_rc stream_marks_sync(struct stream_marks *s)
{
    char dir[DISK_PATH_MAX];
    pthread_mutex_lock(&s->lock);
    uint64_t written = s->owed == 0 ? s->guards : 0;
    pthread_mutex_unlock(&s->lock);
    enum store_rc rc =
        root_path(s->root, dir, ROOT_STAGING) ? files_rc(disk_sync_dir(s->root->disk, dir)) : STORE_INVALID;
    pthread_mutex_lock(&s->lock);
    if (rc == STORE_OK && written > s->durable_guards)
        s->durable_guards = written;
    s->has_failed = (s->has_failed || rc != STORE_OK) && s->durable_guards < s->guards;
    pthread_mutex_unlock(&s->lock);
    return rc;
}

enum store_rc stream_marks_save(struct stream_marks *s)
{
    enum store_rc rc = STORE_OK;
    pthread_mutex_lock(&s->lock);
    for (struct mark *m = table_item_after(&s->all, NULL); m != NULL && s->owed > 0 && rc == STORE_OK;
         m = table_item_after(&s->all, &m->item)) {
        rc = m->is_owed ? write_file(s, m->name) : STORE_OK;
        note_owed(s, m, rc != STORE_OK);
    }
    pthread_mutex_unlock(&s->lock);
    return rc == STORE_OK ? stream_marks_sync(s) : rc;
}

bool stream_marks_at_risk(struct stream_marks *s)
{
    pthread_mutex_lock(&s->lock);
    bool at_risk = s->has_failed;
    pthread_mutex_unlock(&s->lock);
    return at_risk;
}
