/* adopt_list.h: the file "adopt" in the JetStream directory, which lists the streams and consumers that a
 * server has brought into its cluster and that have no assignment yet.
 *
 * An entry is "ACCOUNT/STREAM" or "ACCOUNT/STREAM/CONSUMER", followed by a NUL byte. The entries of one
 * stream are adjacent. The file has at most 1 GiB. Calls that take a disk block; any thread. */
#ifndef JETSTREAM_NODE_ADOPT_LIST_H
#define JETSTREAM_NODE_ADOPT_LIST_H

#include "base/names.h"
#include "store/files.h"

#define ADOPT_LIST_FILE "adopt"

/* The entries of one stream. The slices point into the list. */
struct adopt_group {
    slice entries; /* all their bytes */
    slice account, stream;
    bool has_stream; /* the stream itself is listed */
    struct names consumers;
};

/* Appends an entry. `consumer` is empty for a stream. */
void adopt_list_add(struct byte_buf *list, slice account, slice stream, slice consumer);
/* Appends an entry for each stream and consumer that has a directory below `dir`. After an error the
 * list still has those of the accounts that could be read. */
enum store_rc adopt_list_scan(struct disk *, const char *dir, struct byte_buf *list);
/* Takes the first stream's entries off `*rest`, which must not be empty. Returns false on allocation failure.
 * The caller frees `consumers.items` in either case. */
bool adopt_list_next(slice *rest, struct adopt_group *);

/* Appends the file's bytes. Returns STORE_NOT_FOUND if there is no file. */
enum store_rc adopt_list_read(struct disk *, const char *dir, struct byte_buf *list);
/* Replaces the file, or removes it if the list is empty, and fsyncs the directory. */
enum store_rc adopt_list_write(struct disk *, const char *dir, slice list);

#endif
