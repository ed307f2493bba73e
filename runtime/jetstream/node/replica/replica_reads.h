/* replica_reads.h: direct gets of a stream with replicas, and what its consumers are asked: each waits until
 * this one has what was acknowledged before it came (cluster/replication/read_point.h). One who is far behind
 * lets others answer gets meanwhile.
 *
 * What a leader is asked goes to $JSC.READ.<8>, empty, with the characters of the assignment's sync subject;
 * the answer has his id, his term and an index of the log, eight bytes each, the numbers little-endian. To a
 * leader that does not hear that, $JSC.SI.<account>.<stream> goes, which Go servers answer, too.
 *
 * Without a leader, a direct get is answered after two seconds with the header Midge-Stale, or refused if
 * `stale_reads` is off. With that option off, requests to consumers wait for a leader.
 *
 * Owner: the stream's loop. */
#ifndef JETSTREAM_REPLICA_READS_H
#define JETSTREAM_REPLICA_READS_H

#include "jetstream/cluster/groups/host.h"
#include "jetstream/cluster/replication/read_point.h"
#include "jetstream/cluster/replication/stream_group.h"
#include "jetstream/node/hosted/hosted.h"
#include "jetstream/node/replica/term_probe.h"
#include "jetstream/stream/direct_stale.h"

#define READS_WAIT_MSGS  100000 /* then the next one waits in the stream's letterbox */
#define READS_WAIT_BYTES ((size_t)64 << 20)
#define READS_INBOX      64

enum { READS_TERM_TAG = 1, READS_TAG }; /* the tags of letters from READS_TERM_TAG on are those of gets */

struct held_get;
struct held_gets {
    struct held_get *first, *last;
};

/* Part of a replica, which fills in and lends the first members. */
struct replica_reads {
    struct hosted_stream *stream;
    struct letterbox *box;
    struct account *system;
    struct raft_group *group; /* NULL: not joined yet, or closed */
    struct stream_group *engine;
    slice group_name;
    bool damaged; /* messages are missing here: other replicas answer */
    char name[8]; /* of the stream among its members; empty: they have none */

    struct held_gets asked, later; /* the present question is for the first ones */
    bool due;                      /* they can be answered */
    bool stale;                    /* ... although no quorum has confirmed that this replica is current */
    size_t count, bytes;
    struct read_point point;
    struct sub *ear, *answers;
    struct term_probe terms;
    char inbox[READS_INBOX];
    bool behind;
};

/* hosted_stream.c: as hosted_stream_get. */
void hosted_stream_get_as(struct hosted_stream *, const struct stream_message *, enum get_freshness,
                          int64_t now);

/* A question has come; copied. Others can answer it, too, if `answer` is hosted_stream_get. false: no room,
 * later. */
bool reads_take(struct replica_reads *, const struct stream_message *,
                void (*answer)(struct hosted_stream *, const struct stream_message *, int64_t now));
/* Calls `then` when a quorum has confirmed that this replica is current, or with `current` false when nobody
 * leads. It is not called if the stream closes first. Returns false when there is no room to wait. */
bool reads_confirm(struct replica_reads *, void (*then)(void *ctx, bool current), void *ctx);
/* Answer what can be answered, at the end of a turn of the stream. */
void reads_turn(struct replica_reads *, int64_t now);
/* When to call it at the latest; STORE_TIME_NONE: nobody waits. */
int64_t reads_at(const struct replica_reads *);
/* A letter with one of our tags. */
void reads_letter(struct replica_reads *, const struct letter *);
/* We lead the stream, or do not: others ask us. */
void reads_lead(struct replica_reads *, bool on);
/* `answer`: the stream goes on without replicas. */
void reads_close(struct replica_reads *, bool answer);

#endif
