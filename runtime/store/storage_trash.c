/* Unlinks the blocks of a large deleted store one at a time, so that no group commit waits for them. The
 * directory is called ".STREAM" meanwhile. Every start removes directories with such a name. */
#include "store/files.h"
#include "base/must.h"
#include "store/storage_private.h"

#include <stdio.h>
#include <stdlib.h>

struct trash {
    struct trash *next;
    struct files_list blocks;
    size_t unlinked;
    char dir[DISK_PATH_MAX];
};

static void push(struct storage *st, struct trash *t)
{
    pthread_mutex_lock(&st->lock);
    t->next = st->trash;
    st->trash = t;
    pthread_mutex_unlock(&st->lock);
}

void storage_move_to_trash(struct storage *st, const char *dir)
{
    const char *slash = strrchr(dir, '/');
    struct disk_stat there;
    if (slash == NULL || storage_is_scarce(st))
        return;
    struct trash *t = must_calloc(1, sizeof *t);
    int n = snprintf(t->dir, sizeof t->dir, "%.*s/.%s", (int)(slash - dir), dir, slash + 1);
    pthread_mutex_lock(&st->edit_lock);
    bool moved = (size_t)n < sizeof t->dir && disk_stat(st->opt.disk, t->dir, &there) != 0 &&
                 disk_rename(st->opt.disk, dir, t->dir) == 0;
    pthread_mutex_unlock(&st->edit_lock);
    if (!moved) {
        free(t);
        return;
    }
    push(st, t);
    if (st->opt.wake_bulk != NULL)
        st->opt.wake_bulk(st->opt.wake_ctx);
}

/* Returns false if no block is left, or after an error, which the removal of the whole tree then reports. */
static bool unlink_next(struct disk *d, struct trash *t)
{
    char msgs[DISK_PATH_MAX], path[DISK_PATH_MAX];
    if (!files_path(msgs, t->dir, "msgs") || disk_is_link(d, msgs) ||
        (t->unlinked == 0 && files_list_dir(d, msgs, &t->blocks) != STORE_OK))
        return false;
    return t->unlinked < t->blocks.count && files_path(path, msgs, t->blocks.names[t->unlinked++]) &&
           disk_unlink(d, path) == 0;
}

bool storage_empty_trash(struct storage *st)
{
    pthread_mutex_lock(&st->lock);
    struct trash *t = st->trash;
    if (t != NULL)
        st->trash = t->next;
    pthread_mutex_unlock(&st->lock);
    if (t == NULL)
        return false;
    if (unlink_next(st->opt.disk, t)) {
        push(st, t);
        return true;
    }
    enum store_rc rc = files_remove_tree(st->opt.disk, t->dir);
    if (rc != STORE_OK)
        storage_warn(st, "JetStream could not remove \"%s\": %s", t->dir, files_rc_text(rc));
    files_free_list(&t->blocks);
    free(t);
    return true;
}
