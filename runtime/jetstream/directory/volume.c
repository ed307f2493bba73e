#include "jetstream/directory/volume.h"

#include "base/fence.h"
#include "base/sync_exemption.h"

static enum store_rc create_id(struct volume *v, const struct store_root *r, const char *path)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    char dir[DISK_PATH_MAX], line[OWNER_ID_LINE];
    uint64_t random;
    r->random(r->random_ctx, &random, sizeof random);
    hash_name8(slice_make(&random, sizeof random), v->id);
    enum store_rc rc = root_path(r, dir, ROOT_STAGING) ? files_make_dir(r->disk, dir) : STORE_INVALID;
    return rc == STORE_OK ? files_write(r->disk, path, owner_id_line(v->id, line), dir) : rc;
}

enum store_rc volume_open(struct volume *v, const struct store_root *r, bool renew)
{
    char path[DISK_PATH_MAX];
    struct disk_stat st;
    *v = (struct volume){.disk = r->disk};
    if (!root_path(r, path, VOLUME_FILE))
        return STORE_INVALID;
    enum store_rc rc = renew ? STORE_NOT_FOUND : owner_read_id(r, path, v->id);
    if (rc == STORE_NOT_FOUND || rc == STORE_CORRUPT)
        rc = create_id(v, r, path);
    if (files_full(rc)) { /* On a full disk the server must still start, so that streams can be deleted. */
        v->id[0] = '\0';
        return STORE_OK;
    }
    if (rc == STORE_OK)
        rc = files_rc(disk_open(r->disk, path, DISK_READ, &v->file));
    if (rc == STORE_OK)
        rc = files_rc(disk_stat(r->disk, path, &st));
    if (rc == STORE_OK)
        fence_set(disk_fence(r->disk), r->dir, path, st.inode);
    return rc;
}

void volume_close(struct volume *v)
{
    if (v->file == NULL)
        return;
    fence_set(disk_fence(v->disk), NULL, "", 0);
    disk_close(v->file);
    v->file = NULL;
}
