/* set_aside.h: keeps streams, consumers and Raft groups that only look obsolete.
 *
 * Each one becomes an *item*, the directory ACCOUNT/set-aside/ID, at which the Go server does not look:
 *
 *     note.json                              what it is, since when, why, and its size
 *     jetstream/ACCOUNT/streams/STREAM/      its files, under the path that they had
 *
 * An item is therefore a store directory itself, which `midge store` can read. It stays until an operator
 * restores or discards it, or purges its account. The server itself discards a diverged replica that it has
 * replaced. root.h says who may call these functions. */
#ifndef JETSTREAM_DIRECTORY_SET_ASIDE_H
#define JETSTREAM_DIRECTORY_SET_ASIDE_H

#include "jetstream/config/js_time.h"
#include "jetstream/directory/root.h"

struct store_state;
struct tier_service;

enum { SET_ASIDE_ID_MAX = 32 };

/* The reasons of the items that set_aside_files creates. A stream can have the first one, too. */
#define SET_ASIDE_LEFTOVER "leftover"
#define SET_ASIDE_JOURNAL  "journal"
/* The reason for a stream or consumer that the journal deletes, but whose directory was copied back. */
#define SET_ASIDE_PUT_BACK "put_back"
/* Follows the name of a directory that set_aside_in_place has renamed. */
#define SET_ASIDE_KEPT ".kept-"

/* The description of an item, as a document (document.h). Without a `stream` the item holds loose files, or
 * the Raft groups that were under the account. */
struct set_aside_item {
    void *memory;
    slice id, account, stream, consumer;
    slice reason; /* one word; empty if the note is missing or damaged */
    struct js_time time;
    int64_t created; /* A stream's creation time in ns, or 0 if it is unknown. */
    uint64_t bytes;
    bool messages_only; /* The item was created by set_aside_messages. */
    /* With `messages_only`, the sequence of the last message, or 0 if the item has none. */
    uint64_t last_seq;
    int64_t last_ts;
};

/* The state of a replica that is current and undamaged. */
struct whole_copy {
    uint64_t next_seq; /* The replica's next sequence, or 0 if there is no such replica. */
    int64_t first_ts;  /* The timestamp of the replica's first message, or 0 if it has none. */
};

/* Sorted by ID, and so by time. A zeroed list is empty. */
struct set_aside_list {
    struct set_aside_item *items;
    size_t count, cap;
};

/* Moves the asset's directory into a new item, after it has replayed the journal into it, and writes the
 * item's ID. After a failure or a crash the directory is whole, in one of the two places. */
enum store_rc set_aside(const struct store_root *, const struct asset_name *, const char *reason, int64_t now,
                        char id[SET_ASIDE_ID_MAX]);
/* Like set_aside, but moves only the messages of a closed stream. Its directory stays, with the metadata and
 * the consumers. The blocks move first, so that a crash leaves the stream with all its messages or none. The
 * item's note records the last message. */
enum store_rc set_aside_messages(const struct store_root *, const struct asset_name *, const char *reason,
                                 const struct store_state *, int64_t now, char id[SET_ASIDE_ID_MAX]);
/* Gives a directory a name that no asset can have, if the disk has no room for an item. Writes the new path.
 */
enum store_rc set_aside_in_place(const struct store_root *, const char *path, int64_t now,
                                 char kept[DISK_PATH_MAX]);
/* Creates an item for files that are no stream or consumer, below one of the store's accounts. Writes its ID,
 * and the path of the directory in which the caller puts the files. */
enum store_rc set_aside_files(const struct store_root *, const char *reason, uint64_t bytes, int64_t now,
                              char id[SET_ASIDE_ID_MAX], char dir[DISK_PATH_MAX]);
/* Returns true if the replica makes the item unnecessary: it overlaps the item's messages in time, and has
 * reached their last sequence. A stream that began again after those messages is no replacement, whatever its
 * sequences. */
bool set_aside_is_replaced(const struct set_aside_item *, struct whole_copy);

/* Lists all items. The caller frees the list in any case. */
enum store_rc set_aside_list(const struct store_root *, struct set_aside_list *);
void set_aside_list_free(struct set_aside_list *);

/* Writes the path of the item's directory. Returns false if it is too long. */
bool set_aside_path(const struct store_root *, const struct set_aside_item *, char out[DISK_PATH_MAX]);
/* Fills in a root for the item's own store. `dir` is the storage for its path. */
bool set_aside_root(const struct store_root *, const struct set_aside_item *, char dir[DISK_PATH_MAX],
                    struct store_root *out);
/* Tells the tier service to delete the objects of the item's stream once the item is gone. Call it only for a
 * stream that a client has deleted. */
void set_aside_condemn_tier(const struct store_root *, const struct set_aside_item *, struct tier_service *);
/* Deletes the item. It can be repeated after a failure. It needs neither the lock nor `storage`. */
enum store_rc set_aside_discard(const struct store_root *, const struct set_aside_item *);

#endif
