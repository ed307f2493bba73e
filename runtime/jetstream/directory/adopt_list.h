/* adopt_list.h: the file "adopt" in the JetStream directory, which lists the streams and consumers that a
 * server has brought into its cluster and that have no assignment yet.
 *
 * An entry is "ACCOUNT/STREAM" or "ACCOUNT/STREAM/CONSUMER", followed by a NUL byte. An account with a
 * slash in its name has its length in front, as in "/7/acme/eu/ORDERS". The entries of one
 * stream are adjacent. The file has at most 1 GiB. Calls that take a disk block; any thread. */
#ifndef JETSTREAM_DIRECTORY_ADOPT_LIST_H
#define JETSTREAM_DIRECTORY_ADOPT_LIST_H

#include "base/names.h"
#include "jetstream/directory/root.h"

#define ADOPT_LIST_FILE "adopt"

/* The entries of one stream. The slices point into the list. */
struct adopt_group {
    slice entries; /* The bytes of all these entries. */
    slice account, stream;
    bool has_stream; /* the stream itself is listed */
    struct names consumers;
};

/* adopt_entry_text writes the entry of a stream or consumer into `out`, and returns it. An entry is shorter
 * than the path of its directory, so this size suffices. */
enum { ADOPT_ENTRY_MAX = DISK_PATH_MAX };
slice adopt_entry_text(const struct asset_name *, char out[ADOPT_ENTRY_MAX]);
/* Appends an entry. `consumer` is empty for a stream. */
void adopt_list_add(struct byte_buf *list, slice account, slice stream, slice consumer);
/* Appends an entry for each consumer of a stream, after one for the stream itself. */
enum store_rc adopt_list_add_stream(const struct store_root *, const struct asset_name *,
                                    struct byte_buf *list);
/* Appends the entries of all streams in the store and of their consumers. Streams with several replicas are
 * included only if `replicas` is set. */
enum store_rc adopt_list_scan(const struct store_root *, bool replicas, struct byte_buf *list);
/* Takes the entries of one stream and its consumers off the front of `*rest`, which must not be empty, and
 * fills the adopt_group with them. The caller frees its `consumers.items`. */
void adopt_list_next(slice *rest, struct adopt_group *);

/* A lookup of the entries of a list, into which it points. A zeroed index is empty. */
struct adopt_index {
    slice *entries; /* sorted */
    size_t count;
};
void adopt_index_make(struct adopt_index *, slice list);
bool adopt_index_has(const struct adopt_index *, const struct asset_name *);
/* Leaves the index empty. */
void adopt_index_free(struct adopt_index *);

/* Appends the file's bytes. Returns STORE_NOT_FOUND if there is no file. */
enum store_rc adopt_list_read(struct disk *, const char *root, struct byte_buf *list);
/* Replaces the file, or removes it if the list is empty, and fsyncs the directory. */
enum store_rc adopt_list_write(struct disk *, const char *root, slice list);
/* Returns false if the store is known to have no list. */
bool adopt_list_may_exist(const struct store_root *);

#endif
