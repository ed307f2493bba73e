/* root.h: the directory STORE_DIR/jetstream, and the streams and consumers in it that are not open.
 *
 * The server, `midge store` and the simulator share the modules of this directory. They know no loops. Every
 * call waits for the disk and may be made on any thread. The caller holds the directory's lock, and makes
 * sure that no other thread uses the stream that it names.
 *
 * Tests: test_store_owner, test_volumes, test_copied_stores, test_cluster_adoption, test_operator_sim */
#ifndef JETSTREAM_DIRECTORY_ROOT_H
#define JETSTREAM_DIRECTORY_ROOT_H

#include "jetstream/config/stream_config.h"
#include "store/file_store.h"
#include "store/meta_file.h"

struct storage;

/* The arguments of "%.*s" for a slice, which may be empty. */
#define ROOT_TEXT(s) (int)(s).len, (const char *)slice_ptr(s)

/* The Go server's health check fails on any entry of the root that is no account, except this directory,
 * which it deletes at each start. Files in it whose names begin with ROOT_OWN_PREFIX are midge's records. */
#define ROOT_STAGING    ".snap-staging"
#define ROOT_OWN_PREFIX "midge."
/* The name of the file for storage_options.holds. It lacks ROOT_OWN_PREFIX, so that a server which would not
 * replay the edits in it deletes it. */
#define ROOT_HELD_EDITS "held-edits"

/* The caller owns everything that the struct points to. */
struct store_root {
    struct disk *disk;
    const char *dir;        /* STORE_DIR/jetstream */
    struct store_keys keys; /* `info` is not used */
    /* Only the functions that write need the rest. */
    struct storage *storage;
    random_fn random;
    void *random_ctx;
};

/* Names a consumer, a stream if `consumer` is empty, or a whole account if `stream` is empty too. */
struct asset_name {
    slice account, stream, consumer;
};

/* Returns whether the text can be the name of one directory. */
bool root_is_name(slice);
/* Writes the root's path, a slash and the formatted text. Returns false if that is too long. */
__attribute__((format(printf, 3, 4))) bool root_path(const struct store_root *, char out[DISK_PATH_MAX],
                                                     const char *fmt, ...);
/* Writes the path of an asset's directory. Returns false if it is too long or a name cannot have files. */
bool root_asset_path(const struct store_root *, const struct asset_name *, char out[DISK_PATH_MAX]);
/* Return whether the path is known to exist, or known to be absent. Both are false if the disk cannot tell.
 */
bool root_has(const struct store_root *, const char *path);
bool root_lacks(const struct store_root *, const char *path);

/* Returns whether the file system takes names that differ in case for the same. ROOT_STAGING must exist. */
bool root_ignores_case(const struct store_root *);
#define ROOT_TWIN_TEXT "the file system takes its name for that of another, which has the directory"
struct asset_name;
/* Returns true if the path of a stream or consumer resolves to a directory with a differently spelled name,
 * because the file system ignores case or Unicode normalization. */
bool root_has_case_or_unicode_collision(const struct store_root *, const struct asset_name *);
/* Deletes everything in ROOT_STAGING except midge's records. */
void root_clean_staging(const struct store_root *);

/* Calls `fn` for each directory ACCOUNT/`child`/NAME until it returns false. `fn` may move or remove that
 * directory. An account that cannot be listed, such as lost+found, is skipped. */
typedef bool (*root_each_fn)(void *ctx, slice account, slice name);
enum store_rc root_each(const struct store_root *, const char *child, root_each_fn fn, void *ctx);
/* Like root_each, but fails if an account's directory cannot be read. Use it where a decision depends on the
 * absence of a directory. */
enum store_rc root_each_or_fail(const struct store_root *, const char *child, root_each_fn fn, void *ctx);

/* Reads a stream's meta.inf. After META_GOOD the caller frees the configuration. A document that cannot be
 * parsed gives META_UNREADABLE. */
enum meta_fault root_read_stream(const struct store_root *, const struct asset_name *, int64_t *created,
                                 struct stream_config *);
/* Like root_read_stream, but returns a store_rc, from which files_trouble can tell a failing disk from a
 * missing or damaged file. */
enum store_rc root_load_stream(const struct store_root *, const struct asset_name *, int64_t *created,
                               struct stream_config *);
/* Gives a stream and its consumers one replica in their meta.inf. A `created` other than STORE_TIME_NONE
 * replaces the stream's creation time. It can be repeated after a failure. */
enum store_rc root_make_unreplicated(const struct store_root *, const struct asset_name *, int64_t created);

/* A stream's store that is open without an event loop. The struct must not move in memory while the store is
 * open. */
struct root_store {
    struct store_host host;
    struct store *store;
};
/* Opens a store, which the caller closes after a failure too. NULL stands for no hooks, and for the limits of
 * the stored configuration. */
enum store_rc root_open_stream(const struct store_root *, const struct asset_name *,
                               const struct store_hooks *, const struct store_limits *, struct root_store *);
enum store_rc root_close_stream(struct root_store *);
/* Opens a store only to read its state. */
enum store_rc root_stream_state(const struct store_root *, const struct asset_name *, struct store_state *);

/* Completes the journal's pending edits below the path. Call it before changing files there, or the next
 * start would replay those edits over the change. */
enum store_rc root_settle_edits(const struct store_root *, const char *path);
/* The journal of a killed server names files by their paths. These write what it holds for one stream, or
 * for all Raft groups under an account, into the files, which may be moved afterwards. */
enum store_rc root_replay_stream(const struct store_root *, const struct asset_name *);
enum store_rc root_replay_groups(const struct store_root *, slice system_account);

/* Renames a directory, creates the parents of `to` first, and fsyncs both parents. */
enum store_rc root_move(const struct store_root *, const char *from, const char *to);
/* Deletes a directory, so that after a crash it is whole or has a name that starts with a dot. It also drops
 * the directory's entries from the journal. Returns STORE_NOT_FOUND if there is no such directory. */
enum store_rc root_delete(const struct store_root *, const char *path);

#endif
