/* reply_notes.h: a bounded table that remembers a value, called a note, about a reply subject until the
 * response is published.
 *
 * The key is the expected responder, the account and the reply subject. All notes of a table have the same
 * TTL. Keys and values are copied as plain bytes, so an expired note needs no cleanup.
 *
 * Any loop may use the table, which locks internally. `now` is monotonic time in ns. */
#ifndef DELIVERY_REPLY_NOTES_H
#define DELIVERY_REPLY_NOTES_H

#include "base/env.h"

#include <midge/memory.h>
#include <midge/slice.h>
#include <stdatomic.h>

struct reply_notes;

struct reply_key {
    const void *who; /* the responding client; NULL: the server itself */
    uint64_t account;
    slice reply;
};

/* Creates a table with a TTL of `life` ns and at most `room` bytes, beyond which the oldest notes are
 * evicted. `*count` tracks the number of notes and may be shared between tables. */
struct reply_notes *reply_notes_new(struct env *env, int64_t life, size_t room, _Atomic uint64_t *count);
void reply_notes_free(struct reply_notes *n); /* NULL is allowed */

/* Stores `value` for `key`, unless it needs more than 1/16 of the table's size limit. */
void reply_notes_put(struct reply_notes *n, const struct reply_key *key, slice value, int64_t now);

/* Replaces the contents of `value` with the newest note for `key`. Returns false if there is none or
 * `value` cannot hold it. */
bool reply_notes_find(struct reply_notes *n, const struct reply_key *key, struct codec_out *value,
                      int64_t now);
/* Like reply_notes_find, and removes the note. */
bool reply_notes_take(struct reply_notes *n, const struct reply_key *key, struct codec_out *value,
                      int64_t now);
/* Like reply_notes_take, but if there is no note, atomically adds `mine` for the next caller. */
bool reply_notes_take_or_put(struct reply_notes *n, const struct reply_key *key, slice mine,
                             struct codec_out *value, int64_t now);

#endif
