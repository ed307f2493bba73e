/* meta_engine.h: the state machine of the meta group: the table that assigns streams and consumers to
 * servers.
 *
 *     committed entry or snapshot --> assignment table --> struct meta_sink: what this server must do
 *
 * Servers that apply the same log have the same table (docs/spec/jetstream-cluster.md 3.5). The engine
 * reports to its sink the difference between the current table and the one that it last reported.
 *
 * Staging. While a server replays its log at startup or catches up, it *stages* the changes: the table
 * follows each entry, but nothing is reported. At the end the engine reports the net result in this order:
 * removed consumers, removed streams, new streams, changed streams, and new or changed consumers.
 *
 * Failure. After an invalid entry, this server's table would differ from the
 * others. The engine has then *failed*, and changes and reports nothing more. After an allocation failure the
 * same call may be repeated.
 *
 * The engine has no I/O or clock, and belongs to the meta group's thread. Pointers into the table are
 * valid until the next call that changes it.
 *
 * Tests: test_meta_engine, test_meta_bounds */
#ifndef JETSTREAM_CLUSTER_META_ENGINE_H
#define JETSTREAM_CLUSTER_META_ENGINE_H

#include "jetstream/assignments/assignment.h"
#include "base/names.h"

struct meta_engine;

enum meta_effect {
    META_RUN,       /* assigned to this server: create it, recover it from disk, or update it */
    META_ELSEWHERE, /* assigned only to other servers: delete any local replica with its data */
    META_STOP,      /* this server cannot run it (see `stopped`): stop it, but keep its data */
    /* It was deleted: delete the local replica with its data, unless that was created later, as it may have
     * been before a restart. */
    META_REMOVED,
};

/* One change of a stream or consumer. The pointers are valid during the callback. */
struct meta_change {
    enum meta_effect effect;
    slice account;
    /* The current assignment, or for META_REMOVED the last one. If a consumer changes, this is its stream. */
    const struct stream_assignment *stream;
    const struct consumer_assignment *consumer; /* NULL: the change is about the stream */
    /* The assignments that were last reported, or NULL. */
    const struct stream_assignment *old_stream;
    const struct consumer_assignment *old_consumer;
    const char *stopped;
    bool member; /* this server is in the group, or was when it was removed */
};

/* The callbacks of the engine. Each may be NULL. */
struct meta_sink {
    void *ctx;
    void (*change)(void *ctx, const struct meta_change *); /* must not change the table */
    /* Reports that a snapshot has replaced the table outside staging. The owner silently deletes whatever
     * runs here without an assignment. */
    void (*sweep)(void *ctx);
};

/* Creates an engine with an empty table. `self` is this server's eight-character id, and is copied. */
struct meta_engine *meta_engine_new(slice self, const struct meta_sink *);
/* Creates an engine with a copy of the table and its own sink. The meta leader applies its proposals to the
 * copy. Both engines share the assignment objects, so they must run on the same thread. */
struct meta_engine *meta_engine_fork(const struct meta_engine *, const struct meta_sink *);
/* Frees the engine, which may be NULL, without reporting anything. */
void meta_engine_free(struct meta_engine *);

/* Starts staging. With `start`, the entries are a replay at startup, and their assignments are marked
 * `recovered`. */
void meta_engine_stage(struct meta_engine *, bool start);
/* Ends staging and reports the net changes. Returns false if some remain unreported. */
bool meta_engine_settle(struct meta_engine *);
/* Lets the sink refuse the change that it is being given. The engine stages that one and all later ones. */
void meta_engine_defer(struct meta_engine *);
bool meta_engine_has_failed(const struct meta_engine *);
/* Says whether the entries that follow may have been made before this server started (`predates_start`). */
void meta_engine_old_entries(struct meta_engine *, bool old);
/* Makes the restores that follow count as old too, if they were created before this wall time. 0 ends that.
 */
void meta_engine_old_restores(struct meta_engine *, int64_t before);
/* Marks the assignment of a stream in the table as `recovered`, so that its restore does not begin again. */
void meta_engine_note_restored(struct meta_engine *, slice account, slice stream);

/* Applies the data of a normal Raft entry. `why` must be zeroed. Returns false, with the original cause in
 * `why`, if the engine has failed or memory is short. */
bool meta_engine_apply(struct meta_engine *, slice entry, struct js_failure *why);
/* Replaces the table with a snapshot. Returns false if the engine has failed, as it does on a damaged
 * snapshot. Nothing is reported then, so no data is deleted. */
bool meta_engine_restore(struct meta_engine *, slice block, struct js_failure *why);
/* Encodes the table as a snapshot. The caller frees *block, which is NULL if there is no stream. Returns
 * false on allocation failure. */
bool meta_engine_save(const struct meta_engine *, uint8_t **block, size_t *len);

/* ---- the table ---- */

/* A stream and a consumer in the table. Once one is unsupported, it stays stopped until it is deleted or
 * the server restarts. An unsupported consumer also stops its stream, which could otherwise remove
 * messages that the consumer needs. */
struct asset_stream {
    slice account;
    slice name;
    const struct stream_assignment *now; /* NULL: removed during staging */
    char *stopped;                       /* why it cannot run on this server, or NULL */
    struct names consumers;              /* name -> struct asset_consumer */
};
struct asset_consumer {
    slice name;
    const struct consumer_assignment *now; /* NULL: removed during staging */
    char *stopped;
};

/* Look up a stream, or the assignment of one of its consumers. Both return NULL if there is none. */
const struct asset_stream *meta_engine_stream(const struct meta_engine *, slice account, slice stream);
const struct consumer_assignment *meta_engine_consumer(const struct asset_stream *, slice consumer);

/* Returns an account's streams as a map from name to struct asset_stream, or NULL if it has none. */
const struct names *meta_engine_streams(const struct meta_engine *, slice account);
/* Returns the accounts as a map from name to an opaque value. meta_engine_streams_of returns the streams
 * of such a value. */
const struct names *meta_engine_accounts(const struct meta_engine *);
const struct names *meta_engine_streams_of(const void *account);

/* A walk over the assigned streams of all accounts. Set only `table`, which must keep its set of streams. */
struct meta_walk {
    const struct meta_engine *table;
    size_t account, next;
    const struct asset_stream *stream;
};
/* Advances `stream`. Returns false after the last one. */
bool meta_walk_next(struct meta_walk *);

#endif
