#include "jetstream/directory/stream_mark.h"

static bool path_of(const struct store_root *r, enum stream_mark kind, slice stream, int64_t created,
                    char path[DISK_PATH_MAX])
{
    static const char *const words[STREAM_MARKS] = {"restore", "consumers", "restored",
                                                    "away",    "partial",   "held"};
    char hash[8];
    hash_name8(stream, hash);
    return root_path(r, path, ROOT_STAGING "/" ROOT_OWN_PREFIX "%s.%.8s.%lld", words[kind], hash,
                     (long long)created);
}

enum store_rc stream_mark_set(const struct store_root *r, enum stream_mark kind, slice stream,
                              int64_t created, bool on)
{
    char path[DISK_PATH_MAX];
    if (!path_of(r, kind, stream, created, path))
        return STORE_INVALID;
    if (on)
        return files_replace(r->disk, path, SLICE_EMPTY);
    return root_lacks(r, path) ? STORE_OK : files_rc(disk_unlink(r->disk, path));
}

enum store_rc stream_mark_sync(const struct store_root *r)
{
    char dir[DISK_PATH_MAX];
    return root_path(r, dir, ROOT_STAGING) ? files_rc(disk_sync_dir(r->disk, dir)) : STORE_INVALID;
}

bool stream_mark_exists(const struct store_root *r, enum stream_mark kind, slice stream, int64_t created)
{
    char path[DISK_PATH_MAX];
    return path_of(r, kind, stream, created, path) && root_has(r, path);
}
