/* meta_engine.h: the state of the meta group: which servers run which streams and consumers.
 *
 *     committed entry, snapshot --> table of assignments --> struct meta_sink: what this server has to do
 *
 * An engine without I/O and clock. Servers that apply the same log have the same table, whatever they have
 * been told in between (docs/spec/jetstream-cluster.md 3.5).
 *
 * What is told is always the difference between the table as it is and as it was told last. So a server that
 * reads its log at the start, or catches up, *stages*: the table changes with each entry, nothing is told,
 * and at the end comes what is left of it, in an order that works: consumers that go, streams that go,
 * streams that come, streams that change, consumers that come or change.
 *
 * When an entry makes no sense, or there is no memory for it, the engine has *failed*: this server would have
 * another table than the others from then on. It changes and tells nothing any more.
 *
 * Owner thread: one, that of the meta group. Assignments are good until the next call that changes the table.
 */
#ifndef JETSTREAM_CLUSTER_META_ENGINE_H
#define JETSTREAM_CLUSTER_META_ENGINE_H

#include "jetstream/cluster/metagroup/assignment.h"
#include "base/names.h"

struct meta_engine;

enum meta_effect {
    META_RUN,       /* it is ours: make it, take it up from the disk, or make what runs here be like that */
    META_ELSEWHERE, /* other servers run it: what is here of it goes, with its data */
    META_STOP,      /* it can not run here (`stopped` says why), and nothing of it may; its data stays */
    META_REMOVED,   /* it is no more; what is here of it goes with its data, unless it was made later than
                       that (after a start the disk may have a younger one) */
};

struct meta_change {
    enum meta_effect effect;
    slice account;
    /* As it is, or (removed) as it was when it went. Of a consumer's change: its stream. */
    const struct stream_assignment *stream;
    const struct consumer_assignment *consumer; /* NULL: this is about the stream */
    /* What was told before; NULL: nothing. */
    const struct stream_assignment *old_stream;
    const struct consumer_assignment *old_consumer;
    const char *stopped;
    bool member; /* this server is one of the group, or (removed) was */
};

struct meta_sink {
    void *ctx;
    void (*change)(void *ctx, const struct meta_change *); /* may not change the table */
    /* A snapshot took the place of the table while nothing was staged: whatever runs here without an
     * assignment goes, and nobody is told. */
    void (*sweep)(void *ctx);
};

/* `self`: the eight characters of this server's id; copied. NULL without memory. */
struct meta_engine *meta_engine_new(slice self, const struct meta_sink *);
/* One with the same table, which tells whom it wants: a leader lays on it what it has proposed, and so sees
 * what the table is going to be. Assignments are shared. NULL without memory. */
struct meta_engine *meta_engine_fork(const struct meta_engine *, const struct meta_sink *);
void meta_engine_free(struct meta_engine *); /* tells nothing */

/* From now on nothing is told, until meta_engine_settle tells what has come of it. `start`: this is what the
 * server knew before it was started; nobody waits for an answer any more (`recovered`). */
void meta_engine_stage(struct meta_engine *, bool start);
void meta_engine_settle(struct meta_engine *);
/* Says whether the entries that follow may have been made before this server started (`predates_start`). */
void meta_engine_old_entries(struct meta_engine *, bool old);

/* The data of a Normal entry. false: the engine has failed, and `why`, which is empty before, says how it
 * came to that. */
bool meta_engine_apply(struct meta_engine *, slice entry, struct js_failure *why);
/* The table is that of this snapshot now. false: it is damaged, the engine has failed, and
 * nothing is told: of a damaged snapshot nobody's data is removed. */
bool meta_engine_restore(struct meta_engine *, slice block, struct js_failure *why);
/* The table as a snapshot: *block is malloc'ed, NULL when there is no stream. false without memory. */
bool meta_engine_save(const struct meta_engine *, uint8_t **block, size_t *len);

/* ---- the table ---- */

/* One stream, and one consumer, of it. What could not run here once does not until the server is started
 * again, and neither does a stream with such a consumer: it would lose what that one needs. */
struct asset_stream {
    slice account;
    slice name;
    const struct stream_assignment *now; /* NULL: it has gone, while changes are staged */
    char *stopped;                       /* why it can not run here, or NULL */
    struct names consumers;              /* of struct asset_consumer */
};
struct asset_consumer {
    slice name;
    const struct consumer_assignment *now; /* the same */
    char *stopped;
};

/* NULL: there is none. */
const struct asset_stream *meta_engine_stream(const struct meta_engine *, slice account, slice stream);
const struct consumer_assignment *meta_engine_consumer(const struct asset_stream *, slice consumer);

/* All streams of an account, by name; NULL: it has none. Values are struct asset_stream. */
const struct names *meta_engine_streams(const struct meta_engine *, slice account);
/* All accounts: their names, whose values are of no use but to be handed to meta_engine_streams_of. */
const struct names *meta_engine_accounts(const struct meta_engine *);
const struct names *meta_engine_streams_of(const void *account);

#endif
