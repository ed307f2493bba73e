/* source_table.h: finds in a stream's messages how far each of its sources was read.
 *
 * A message that came from a source says so in Nats-Stream-Source: "STREAM SEQ FILTER TRANSFORM SUBJECT
 * [IDENTITY]". The last sequence by source is where sourcing goes on after a restart, so that nothing comes
 * twice. sources.db is a picture of it with a stamp, the first sequence of the stream that it does not know
 * of (spec/storage.md section 10); without one, or behind its stamp, the messages are read from the end, as
 * far back as needed.
 *
 * A source's name is "STREAM FILTER TRANSFORM", where ">" stands for no filter and no transform. One owner.
 * At most SOURCE_MAX sources. */
#ifndef STORE_SOURCE_TABLE_H
#define STORE_SOURCE_TABLE_H

#include "store/format/side_files.h"
#include "store/store.h"

#include <midge/memory.h>

#define SOURCE_MAX        65536u
#define SOURCE_TABLE_FILE "sources.db"

/* The parts of a Nats-Stream-Source. */
struct source_header {
    slice stream, filter, transform, subject, identity;
    uint64_t seq;
};
/* Returns false if the value has no sequence. */
bool source_header_read(slice value, struct source_header *);
/* Appends the name of the header's source. */
void source_header_name(const struct source_header *, struct codec_out *);

struct source_table;

/* Returns a table with these stream sources at sequence 0, or NULL for more than SOURCE_MAX of them. */
struct source_table *source_table_new(const slice *names, size_t count);
void source_table_free(struct source_table *);

/* Takes the Nats-Stream-Source of the message that was stored as `as_of`, unless a later message has set the
 * position. Returns false if the value names no source of the table. */
bool source_table_stored(struct source_table *, slice value, uint64_t as_of);
/* Ends the search for this source. */
void source_table_skip(struct source_table *, slice name);
/* Ends the search at sequence `first` at the latest. */
void source_table_stop_at(struct source_table *, uint64_t first);
/* Returns the sequence of this stream at which the source's position held, or 0. */
uint64_t source_table_as_of(const struct source_table *, slice name);
/* Returns whether the search has passed the messages from this sequence on. */
bool source_table_is_before(const struct source_table *, uint64_t seq);
/* Returns false while source_table_piece has to read more messages. */
bool source_table_is_complete(const struct source_table *);
/* Where a source stands: false when it is none of the table. The identity may be empty; valid until the next
 * change. */
bool source_table_find(const struct source_table *, slice name, uint64_t *seq, slice *identity);

/* Fill a new table: from the bytes of sources.db (names that are not configured are passed over), then from
 * the store's messages. *looked_at: how many messages had to be read. A file that cannot be decoded counts as
 * none (*fault says why). */
enum store_rc source_table_recover(struct source_table *, struct store *, slice file, uint64_t *looked_at,
                                   enum side_fault *fault);
/* The same in pieces of so many messages, which return STORE_MORE or STORE_AGAIN until all is known. Nothing
 * that comes from a source may be stored meanwhile. */
enum side_fault source_table_begin(struct source_table *, struct store *, slice file);
enum store_rc source_table_piece(struct source_table *, struct store *, size_t budget, uint64_t *looked_at);

#endif
