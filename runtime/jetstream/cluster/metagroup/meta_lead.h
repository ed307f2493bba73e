/* meta_lead.h: what the leader of the meta group decides: which servers get a new stream or consumer, and how
 * those that are there change.
 *
 *     request --> decision --> entry, proposed --committed--> table of every server (meta_engine.h)
 *
 * A leader decides on the table as it will be when all that he has proposed is committed, so that requests
 * need not wait for each other. It is his own: made when he is elected, gone when he is not leader any more.
 *
 * Whether a configuration makes sense, and whether its account may have it, was decided before
 * (jetstream/meta). Each decision is proposed, or refused with a failure and nothing has changed.
 *
 * An engine without I/O. Owner thread: that of the meta group. */
#ifndef JETSTREAM_CLUSTER_META_LEAD_H
#define JETSTREAM_CLUSTER_META_LEAD_H

#include "jetstream/cluster/metagroup/meta_engine.h"
#include "jetstream/cluster/metagroup/placement.h"

struct meta_lead;

struct meta_lead_options {
    const struct meta_engine *table; /* in which all is that was committed before the election */
    void *ctx;
    /* The members of the meta group as they are now; what each runs is filled in here. Good until it is
     * called again. */
    void (*look)(void *ctx, struct placement_scene *);
    /* false without memory. An entry that is not taken in the end, is the end of this leader's view: free it.
     */
    bool (*propose)(void *ctx, slice entry);
    struct meta_sink follow; /* hears what is going to be; may be empty */
};

/* NULL without memory. */
struct meta_lead *meta_lead_new(const struct meta_lead_options *);
void meta_lead_free(struct meta_lead *);

/* The table as it will be. */
const struct meta_engine *meta_lead_table(const struct meta_lead *);

/* Who asks; the assignment remembers it, and whoever carries it out answers him. */
struct meta_ask {
    const struct client_info *client; /* of the account that it is about */
    slice subject, reply;
    int64_t now; /* ns of the Unix epoch */
};

/* ---- streams ---- */

/* A new one, or the same once more. `restore`: the state (JSON) that a backup is going to bring; else empty.
 */
bool meta_lead_create_stream(struct meta_lead *, const struct meta_ask *, const struct stream_config *,
                             slice restore, struct js_failure *);
bool meta_lead_update_stream(struct meta_lead *, const struct meta_ask *, const struct stream_config *,
                             struct js_failure *);
bool meta_lead_delete_stream(struct meta_lead *, const struct meta_ask *, slice stream, struct js_failure *);

/* ---- consumers ---- */

/* A new one, or another configuration for one that is there. */
bool meta_lead_put_consumer(struct meta_lead *, const struct meta_ask *, slice stream, slice consumer,
                            const struct consumer_config *, struct js_failure *);
bool meta_lead_delete_consumer(struct meta_lead *, const struct meta_ask *, slice stream, slice consumer,
                               struct js_failure *);

/* ---- operators, and servers that come and go ---- */

/* Go back to where the present reconfiguration began; the stream answers. */
bool meta_lead_cancel_move(struct meta_lead *, const struct meta_ask *, slice stream, struct js_failure *);
/* The stream leaves that server (empty: the first one it has) when another one has its data; that has these
 * tags, too, and may be in another cluster. The stream answers as to an update. */
struct meta_move {
    slice server, cluster, domain; /* by name; the last two may be empty */
    struct codec_json_strings tags;
};
bool meta_lead_move_stream(struct meta_lead *, const struct meta_ask *, slice stream,
                           const struct meta_move *, struct js_failure *);
/* One server of a stream (or of a consumer, when there is one) is replaced: at once, or (`wait`) when the
 * others have the data. It is the server's name or id. */
bool meta_lead_replace_peer(struct meta_lead *, const struct meta_ask *, slice stream, slice consumer,
                            slice peer, bool wait, struct js_failure *);
/* A server has left the meta group (or is to be emptied: `wait`): all that it runs goes elsewhere, as far as
 * there are places. */
bool meta_lead_leave_server(struct meta_lead *, slice peer, bool wait, int64_t now, struct js_failure *);
/* Streams that lack servers get some, and lose those that the meta group does not have. `joined`: only these
 * may be added; NULL: any. Also each new leader's first duty. */
bool meta_lead_repair(struct meta_lead *, const struct peer_set *joined, int64_t now, struct js_failure *);

/* ---- what leaders of groups and members ask for (sections 7.3 and 10.3): bodies of $SYS.JSC.* ---- */

/* Whatever makes no sense, or is late, changes nothing. false: a proposal has failed. */
bool meta_lead_reconcile(struct meta_lead *, bool consumer, slice body, int64_t now, struct js_failure *);
/* A stream that a server had before it came into a cluster: it stays there, with one replica. That its name
 * and its subjects are free was looked at. */
bool meta_lead_adopt_stream(struct meta_lead *, slice account, const struct stream_config *, int64_t created,
                            slice peer, struct js_failure *);
/* ...CONSUMER.ASSIGNMENT.CREATE and DELETE. */
bool meta_lead_adopt_consumer(struct meta_lead *, slice body, struct js_failure *);
bool meta_lead_expire_consumer(struct meta_lead *, slice body, struct js_failure *);

#endif
