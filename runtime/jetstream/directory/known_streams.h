/* known_streams.h: records which file streams a single server has, so that a start can name a missing one.
 *
 * A stream's *entry* is the empty file KNOWN_STREAMS_DIR/ACCOUNT/STREAM. The server creates it whenever it
 * has opened the stream, without an fsync, and removes it durably before the stream's directory. An entry's
 * only purpose is to keep a missing stream offline, so these functions just log their failures.
 *
 * The directory's name lacks ROOT_OWN_PREFIX. So the Go server and release 0.3.0 delete it, and a stream that
 * they delete is not reported as missing. root.h says who may call these functions. */
#ifndef JETSTREAM_DIRECTORY_KNOWN_STREAMS_H
#define JETSTREAM_DIRECTORY_KNOWN_STREAMS_H

#include "jetstream/directory/root.h"

#define KNOWN_STREAMS_NAME "known-streams"
#define KNOWN_STREAMS_DIR  ROOT_STAGING "/" KNOWN_STREAMS_NAME

struct log;

/* Creates the entry of a stream that is durable. */
void known_streams_add(const struct store_root *, slice account, slice stream, struct log *);
/* Removes the entry of a stream, or all those of an account if `stream` is empty, and fsyncs that. The log
 * may be NULL. */
enum store_rc known_streams_remove(const struct store_root *, slice account, slice stream, struct log *);
/* Removes a stream's entry with the port's next job, which makes the removal durable. Call it on the thread
 * that owns the port. */
void known_streams_remove_later(const struct store_root *, struct storage_port *, slice account, slice stream,
                                struct log *);
/* Removes all entries, also those of consumers, and fsyncs the removal. A cluster member needs no entries,
 * because the meta group's assignments list its streams. */
void known_streams_clear(const struct store_root *, struct log *);

typedef void (*known_streams_fn)(void *ctx, slice account, const char *stream);
/* Calls `fn` for each stream of the account that has an entry and no directory. */
void known_streams_each_missing(const struct store_root *, slice account, known_streams_fn, void *ctx,
                                struct log *);
/* Appends the streams that have an entry and no directory, and changes no file. Call it before the journal is
 * replayed, which can create a directory again without its messages. */
void known_streams_find_missing(const struct store_root *, struct byte_buf *missing, struct log *);
/* After the journal's replay, warns of each stream in `missing` that the journal has not deleted. */
void known_streams_report(const struct store_root *, slice missing, struct log *);

#endif
