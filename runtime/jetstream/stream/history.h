/* history.h: what a stream remembers of messages that it may no longer have: the IDs of its duplicate window,
 * and its facts (facts.h).
 *
 * The history changes with the message that causes the change, and is as durable. With one replica it goes
 * into the store's notes (history_log.c). With several, each replica derives it from the Raft log, and
 * snapshots carry it. A fact without a message is an entry of its own. Messages are searched only where the
 * history does not cover them, as after the Go server has written the store.
 *
 * Owner thread: the stream's. Except for stream_history_open, the stream must be open. */
#ifndef JETSTREAM_STREAM_HISTORY_H
#define JETSTREAM_STREAM_HISTORY_H

#include "jetstream/stream/facts.h"
#include "jetstream/stream/stream.h"

/* ---- checkpoint files, which other servers read and which shorten recovery ---- */

enum checkpoint_file { CHECKPOINT_IDS, CHECKPOINT_SCHEDULES, CHECKPOINT_SOURCES, CHECKPOINT_FILES };

/* Loads the store's notes and the contents of the files, which may be empty or damaged. Call it between
 * stream_new and stream_open. After an error, such as a lack of memory, the stream must not be opened. */
enum store_rc stream_history_open(struct stream *, struct store *, const slice files[CHECKPOINT_FILES],
                                  int64_t now);
/* Appends a file's content, or nothing if the stream needs no such file. Returns false if the content is not
 * known now. */
bool stream_checkpoint_write(const struct stream *, enum checkpoint_file, int64_t now, struct byte_buf *);
/* Records that the history is complete. Call it before stream_end, unless the store will be destroyed. */
void stream_history_close(struct stream *);

/* ---- facts ---- */

const struct facts *stream_facts(const struct stream *);
/* [leader] Records a fact after all messages so far, or erases it if `value` is empty. A replicated stream
 * has it after the commit. Returns false if the caller has to try again in a later turn. */
bool stream_record(struct stream *, enum fact_kind, slice name, slice value);
/* Applies the data of a STREAM_FACT entry that follows sequence `as_of`. */
enum store_rc stream_apply_fact(struct stream *, slice data, uint64_t as_of);

/* The value of a FACT_POSITION. */
struct source_position {
    uint64_t seq;
    slice identity; /* of the origin; may be empty */
    struct origin_times times;
};
/* Returns a source's position, which is all zero if it has none. It is valid until the stream changes. */
struct source_position stream_position(const struct stream *, slice name);
/* Like stream_record, for a position that no stored message shows. */
bool stream_record_position(struct stream *, slice name, const struct source_position *);
/* Returns true if, since the stream was opened, an update has added sources while it had none. */
bool stream_has_gained_first_sources(const struct stream *);
/* Returns true if the position of every configured source is known. */
bool stream_knows_positions(const struct stream *);

/* ---- snapshots and backups ---- */

/* A snapshot carries no ids of a larger duplicate window. An id takes about 18 bytes. */
#define STREAM_HISTORY_IDS_MAX 500000
/* The facts travel as the identity of a source with this name, which other servers ignore. */
#define STREAM_FACTS_SOURCE SLICE_LIT("$midge.facts")
/* The name under which a backup's sources.db holds the duplicate window. */
#define STREAM_IDS_SOURCE SLICE_LIT("$midge.ids")

/* Appends the last message id and the duplicate window. That includes the ids of stored messages, which a
 * later entry may remove. */
void stream_history_write(const struct stream *, struct byte_buf *);
/* Sets the history to that of sequence `last`, which the store has reached. `bytes` come from
 * stream_history_write; if they are empty, the stream keeps what it knows itself. Returns false if the
 * bytes are malformed. */
bool stream_history_read(struct stream *, slice bytes, uint64_t last);
/* Write and read the facts, as stream_history_write and stream_history_read do for the message IDs. */
void stream_facts_write(const struct stream *, struct byte_buf *);
enum store_rc stream_facts_read(struct stream *, slice bytes, uint64_t last);
/* Takes a position from the Go server's part of a snapshot that ends at `as_of`, unless a later one is known.
 * Returns false on allocation failure. */
bool stream_restore_position(struct stream *, slice name, uint64_t seq, slice identity, uint64_t as_of);
/* Appends the duplicate window's IDs up to `through`, but only if some may be of removed messages. */
void stream_write_duplicate_window(const struct stream *, uint64_t through, struct byte_buf *);
/* Replaces the duplicate window by that of another replica. Returns the errors of msg_ids_read. */
enum store_rc stream_replace_known_msg_ids(struct stream *, slice bytes);
bool stream_has_msg_ids_from_snapshot(const struct stream *);
/* Appends the content of a backup's sources.db file, which includes the facts and the duplicate window. */
void stream_backup_history(const struct stream *, struct byte_buf *);
/* If the stream was restored, writes the JSON member from which a mirror or source learns the backups that it
 * descends from. */
void stream_ancestors_write(const struct stream *, struct codec_json_writer *);

/* Returns the timestamp of the stream's last message, even if that is gone, or STORE_TIME_NONE. A replica
 * that has caught up never saw a removed message, and knows the time only from the snapshot. */
int64_t stream_last_time(const struct stream *);
void stream_restore_last_time(struct stream *, int64_t ts);

#endif
