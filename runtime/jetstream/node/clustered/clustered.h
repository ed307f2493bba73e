/* clustered.h: the state of a server in a JetStream cluster, and a map of the files that work on it. Each
 * has a header of its own.
 *
 * The "table" holds the assignments: which servers run each stream and consumer. It is the state of the meta
 * group, and every server has all of it. The "view" is the copy in catalog/ against which the API checks
 * requests; on the meta leader it includes proposals that are not committed yet. An "asset" is a stream or a
 * consumer.
 *
 *     request --> api/ --> [meta leader] decide --> meta group's log --> table --> assigned servers
 *                   '----> [asset's leader] task
 *
 * Every server receives every request, and one replies. A server opens a stream from its disk only when the
 * table assigns it, because another server may have the stream by now.
 *
 *   clustered.c           lifecycle                 clustered_run.c        changes of the table
 *   clustered_meta.c      the meta group            clustered_goals.c      goals from assignments
 *   clustered_api.c       incoming requests         clustered_reopen.c     streams that have failed
 *   clustered_accounts.c  accounts to be fetched    clustered_marks.c      how far the goals reach
 *   clustered_late.c      delayed requests          clustered_converge.c   moving and scaling
 *   clustered_deferred.c  requests that wait        clustered_usage.c      usage reports
 *   clustered_decide.c    proposals and reports     clustered_restored.c   restored streams
 *   clustered_query.c     infos of other servers    clustered_stored.c     directories on disk
 *   clustered_backup.c    consumers for a backup    clustered_deleted.c    tombstones
 *   clustered_system.c    requests of operators     clustered_adopt.c      adoption
 *   clustered_handover.c  a change of leader        clustered_leaving.c    a server that leaves
 *   clustered_holder.c    copies on other volumes   clustered_sweep.c      retention after a start
 *   copy_verdict.c        what becomes of a copy    copy_evidence.c        the input of that verdict
 *   clustered_reply.c     replies to clients        clustered_begin.c      giving up a lost volume
 *   clustered_sizes.c     the sizes of streams
 *
 * Owner thread: the API loop, unless a comment names another.
 *
 * Tests: tests/cases/cluster/, test_cluster_sim, test_operator_sim, test_copy_verdict */
#ifndef JETSTREAM_NODE_CLUSTERED_H
#define JETSTREAM_NODE_CLUSTERED_H

#include "jetstream/assignments/announcements.h"
#include "jetstream/assignments/meta_lead.h"
#include "jetstream/node/core/waiter.h"
#include "jetstream/node/handover/handover.h"

/* How long a group may lack a leader before requests get an error, while no quorum is online. */
#define CLUSTERED_NO_QUORUM_NS (2 * NS_PER_SECOND)

/* The state of an empty stream, as JSON. */
#define CLUSTERED_NO_STATE                                                                              \
    "{\"messages\":0,\"bytes\":0,\"first_seq\":0,\"first_ts\":\"0001-01-01T00:00:00Z\",\"last_seq\":0," \
    "\"last_ts\":\"0001-01-01T00:00:00Z\",\"consumer_count\":0}"

enum { CLUSTERED_TOKEN = 8 };

/* The state of a clustered server, which all files of this directory may read. clustered_meta.c changes the
 * fields from `table` to `applied`:
 *
 *   state       settled  staging  rebuilt  the changes of `table`
 *   starting    no       any      NULL     are not acted on; they replay this server's own log
 *   following   yes      no       NULL     become goals at once
 *   catching up yes      yes      NULL     become goals when the catch-up ends
 *   rebuilding  any      yes      set      are none; `rebuilt` takes the entries, and then replaces it
 *
 * While `failed` is set the goals lag behind the table, and the server does not lead the meta group. */
struct js_clustered {
    struct js_node *node;
    struct account *system; /* a counted reference */
    char self[9];           /* this server's peer ID */
    /* The setting `empty-volume=` confirms that the data which this server had on other volumes is given
     * up. */
    bool is_loss_confirmed;
    bool expelled; /* This server was removed from the meta group, and runs nothing until it is admitted. */
    bool ended;    /* The API loop has stopped; nothing is sent or started any more. */

    struct meta_engine *table; /* the committed assignments */
    /* While a discarded log is fetched again, this table takes the entries instead of `table`; otherwise
     * NULL. */
    struct meta_engine *rebuilt;
    struct meta_lead *lead; /* NULL unless this server is the meta leader */
    bool settled;           /* The table has all that was committed before this server started. */
    /* Changes of the table are collected during a catch-up, and are acted on only when the catch-up ends. */
    /* A consumer waits for a current table, because its directory may be another's. Until then each change of
     * a consumer is compared with its directory. */
    bool doubts_consumers;
    bool staging;
    bool failed;      /* An entry could not be applied, or not be acted on. */
    uint64_t applied; /* the index of the meta group's log that the table reflects */

    struct handover handover; /* The planned change of the meta group's leader. */
    /* The announcements of streams that await adoption, including this server's own. */
    struct announcements announcements;

    /* The state of each source file. These ten structs lie in the same allocation as this one, and their
     * headers define them. */
    struct clustered_api *api;
    struct clustered_meta *log;
    struct clustered_late *late;
    struct clustered_accounts *accounts;
    struct clustered_usage *usage;
    struct clustered_holder *holder;
    struct clustered_restored *restored;
    struct clustered_leaving *leaving;
    struct clustered_system *removal;
    struct clustered_deleted *deleted;
    /* These fields are private to their source files, and are NULL before the start or while they are
     * empty. */
    struct clustered_marks *marks;
    struct clustered_stored *stored;
    struct clustered_adoption *adoption;
    struct table queries; /* The running queries, as struct clustered_query. */
    struct names sizes;
    struct clustered_deferred *deferred;
    struct converging *converging;
    struct clustered_reopen *reopens;
};

/* Returns whether this server runs nothing, because it was removed or has the store of another cluster. */
static inline bool js_clustered_is_excluded(const struct js_clustered *c)
{
    return c->expelled || js_cluster_is_kept_out(c->node->cluster);
}

/* Returns whether an exclusion from the cluster, or a reload, has disabled JetStream. The node may be a
 * standalone server. */
static inline bool js_node_is_off(const struct js_node *n)
{
    return n->off || (n->clustered != NULL && js_clustered_is_excluded(n->clustered));
}

/* [js_node_new] Creates the node's `cluster` and `clustered` if its options enable clustering. Returns false
 * on allocation failure. */
bool js_clustered_open(struct js_node *);
/* Starts the meta group and subscribes in the system account. Returns false with a message in `err`; the
 * server then receives no requests. */
bool js_clustered_start(struct js_node *, char err[JS_NODE_ERROR_MAX]);
/* Unsubscribes, stops all timers, and drops the waiting requests without a reply, when the API loop stops.
 * Does nothing on a standalone server. */
void js_clustered_stop(struct js_node *, struct net_loop *);
/* [after the loops have ended] Frees the node's `clustered`, if it has one. */
void js_clustered_free(struct js_node *);

#endif
