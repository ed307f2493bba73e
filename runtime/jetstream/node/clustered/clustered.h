/* clustered.h: a server among others: what the meta group says of streams and consumers, and what clients
 * ask ($JS.API.> in the system account). For node/.
 *
 *     request --> api --> [we lead] meta_lead --> meta group --> table --> what we are to run
 *                  '--> [we have it] task
 *
 * Each server hears each request (api_who.h). What changes a stream or consumer is decided by the leader; who
 * runs it then carries it out, and answers. Here streams are taken up from the disk when the table says that
 * they are ours, and not before: another server may have them by now.
 *
 *     clustered.c         life
 *     clustered_meta.c    the table, and its log
 *     clustered_run.c     what this server is to run
 *     clustered_replicas.c  ... together with others; replica.c, consumer_replica.c: with their raft groups
 *     clustered_reopen.c  when a replica that has failed is opened again
 *     clustered_waiter.c  who waits for their answers
 *     clustered_api.c     requests, and who answers them
 *     clustered_accounts.c  requests and assignments of accounts that are not loaded yet
 *     clustered_decide.c  what the leader is asked to decide
 *     clustered_deferred.c   ... before all servers are there, or before an earlier delete is committed
 *     clustered_result.c  what could not be done
 *     clustered_query.c     what others know, for lists
 *     clustered_backup.c  ... of the consumers of a stream that is saved
 *     clustered_converge.c  groups on their way to other servers; clustered_converge_steps.c: their steps;
 *                         clustered_converge_info.c: what is told of them
 *     clustered_alternates.c  streams that stand in for others
 *     clustered_usage.c   what accounts use on all servers
 *     clustered_adopt.c   the streams of a server that was alone
 *     clustered_restored.c  streams that a backup has brought here
 *     clustered_system.c  what operators ask of the meta group
 *
 * Owner thread: meta's loop. */
#ifndef JETSTREAM_NODE_CLUSTERED_H
#define JETSTREAM_NODE_CLUSTERED_H

#include "jetstream/cluster/metagroup/api_who.h"
#include "jetstream/cluster/metagroup/meta_lead.h"
#include "jetstream/node/node_i.h"

/* ns without a leader, until those who ask are told: while one can be elected, and while most members are
 * away. */
#define CLUSTERED_PATIENCE INT64_C(10000000000)
#define CLUSTERED_ALONE    INT64_C(2000000000)

enum { CLUSTERED_SUBS = 6, CLUSTERED_ID = 8, CLUSTERED_TOKEN = 8 };

struct clustered_ask;
struct clustered_backup;
struct clustered_early;
struct clustered_awaited;
struct clustered_brought;
struct converging;
struct clustered_reopen;
struct clustered_usage;

struct js_clustered {
    struct letterbox box; /* first: what comes in the system account */
    struct js_node *node;
    struct account *system; /* a reference */
    struct sub *subs[CLUSTERED_SUBS];
    char self[9];    /* our id */
    char alone[512]; /* the member `cluster` of what has one replica and is here */
    size_t alone_len;
    struct meta_engine *table;
    struct meta_lead *lead; /* NULL: somebody else leads */
    bool gone;              /* the others have removed us: we say nothing */
    bool ended;             /* nothing is told, asked or run any more */
    bool settled;           /* the table is what was committed before the start, or later */
    int64_t leaderless;     /* monotonic, since when nobody leads */
    int64_t led_since;      /* ... since when we do */
    uint64_t entries;       /* since the last snapshot */
    struct placement_member *members;
    struct js_peer *shown; /* the members' peers, as placement is to see them */
    size_t room;
    raft_id met[PEER_SET_MAX]; /* as leader: the servers that streams may be placed on */
    size_t met_count;
    struct net_timer snapshot, late, usage, adopt;
    struct clustered_ask *asks;
    struct clustered_backup *backups; /* that wait for others */
    struct clustered_early *early;
    struct clustered_brought *brought; /* consumers that the table does not have yet */
    struct net_timer missing;
    struct clustered_awaited *awaited; /* ends of streams */
    struct converging *converging;
    struct clustered_reopen *reopens; /* replicas that have failed here */
    struct clustered_usage *usages;   /* of the other servers */
    size_t usage_count;
    struct names fetching;   /* accounts whose requests wait for the resolver ... */
    size_t fetching_bytes;   /* ... and the size of those requests */
    struct names unresolved; /* accounts that have assignments and are not loaded */
    struct net_timer resolve;
    struct js_task *removal; /* who waits until a server has left the meta group */
    raft_id removed;
    bool failed;      /* an entry could not be applied to the table */
    bool staging;     /* the table's changes are not passed on yet */
    uint64_t applied; /* index of the meta group's log that the table reflects */
    _Atomic uint64_t
        ordered_index;      /* [any loop] all changes through this index were posted to their streams */
    atomic_bool is_led;     /* [any loop] the meta group has a leader, and `ordered_index` follows its log */
    struct ledger catchups; /* [any loop] bytes on their way to replicas that lack messages */
};

/* ---- clustered_meta.c ---- */

extern const struct js_meta_upper js_clustered_upper; /* its context is a struct js_clustered */
bool js_clustered_open_table(struct js_clustered *);
void js_clustered_close_table(struct js_clustered *);
/* Now and then: streams that lack servers get those that have come since. */
void js_clustered_greet(struct js_clustered *);
/* Streams and consumers as requests are to see them. */
const struct meta_engine *js_clustered_table(const struct js_clustered *);

/* ---- clustered_run.c ---- */

/* What the table says has changed: of the leader's view, or of what runs here. */
void js_clustered_show(void *clustered, const struct meta_change *);
void js_clustered_run(void *clustered, const struct meta_change *);
/* It is not ours any more, and stays until others have its data. */
bool js_clustered_lingers(const struct js_clustered *, const struct meta_change *);
/* All of it, in place of what was shown before. */
void js_clustered_show_all(struct js_clustered *, const struct meta_engine *);
/* This server can not do it: the leader tells whoever asked. */
void js_clustered_failed(struct js_clustered *, const struct js_task *, const struct js_failure *why);
/* A task that nobody has asked the API for is done. */
void js_clustered_done(struct js_node *, struct js_task *, const struct js_answer *);

/* ---- clustered_api.c ---- */

bool js_clustered_listen(struct js_clustered *);
void js_clustered_end(struct js_clustered *, struct net_loop *);
enum js_share js_clustered_whose(void *node, enum js_asked, slice account, slice stream, slice consumer,
                                 struct js_failure *);
enum api_part js_clustered_part(void *clustered, const struct asset_stream *, const struct asset_consumer *);
bool js_clustered_is_online(void *clustered, slice peer);
/* How many of its servers are. */
/* Returns whether all servers of the stream know the midge.* settings of consumers. */
bool js_clustered_on_midge(const struct js_clustered *, slice account, slice stream);
size_t js_clustered_online(const struct js_clustered *, const struct asset_group *);
void js_clustered_publish(struct js_clustered *, slice subject, slice reply, slice data);

/* Serves an API request. With `may_wait` it is held first if its account has to be fetched. */
void js_clustered_request(struct js_clustered *, const struct letter *, bool may_wait);

/* ---- clustered_accounts.c ---- */

/* Returns true when the request's account has to be fetched first; js_clustered_request then gets a copy. */
bool js_clustered_hold_request(struct js_clustered *, slice account, const struct letter *);
/* Returns true, and requests the account, when an assignment has to wait for it. */
bool js_clustered_lacks_account(struct js_clustered *, slice account);
void js_clustered_accounts_free(struct js_clustered *); /* after the loops have ended */

/* ---- clustered_decide.c ---- */

/* The API's tasks in a cluster. */
void js_clustered_task(void *node, struct js_task *);
/* Completes an API task that ran on this server. A stream that is assigned but not open here is never
 * reported as not found. */
void js_clustered_task_done(struct js_clustered *, struct js_task *, const struct js_answer *);
/* What members and leaders of groups tell the leader on $SYS.JSC.>. */
void js_clustered_report(struct js_clustered *, slice subject, slice body);
void js_clustered_result(struct js_clustered *, slice body); /* clustered_result.c: one of them */

/* ---- clustered_deferred.c ---- */

/* There is no place for what a task wants. true: the last servers of a new cluster may still come, and it is
 * tried again; false: refuse it. */
bool js_clustered_wait_for_others(struct js_clustered *, struct js_task *);
/* Completes a delete of something that the leader's table lacks. The reply is `not_found` once the removal is
 * committed, and error 10008 if it may never be. The delete is not carried out later. */
void js_clustered_refuse_delete(struct js_clustered *, struct js_task *, enum js_error not_found);
void js_clustered_forget_early(struct js_clustered *);

/* ---- clustered_query.c ---- */

/* Ask who runs it, for a list. */
void js_clustered_ask(struct js_clustered *, struct js_task *);
void js_clustered_answered(struct js_clustered *, slice subject, slice body);
/* Somebody asks us. */
void js_clustered_asked(struct js_clustered *, const struct letter *, bool consumer);
/* Random characters, for a reply subject. */
void js_clustered_token(const struct js_clustered *, char to[CLUSTERED_TOKEN]);
/* Its info, from who leads it; js_clustered_answered gets it, with the token. `consumer` may be empty. */
struct clustered_whom {
    slice account, stream, consumer;
};
void js_clustered_ask_leader(struct js_clustered *, const char token[CLUSTERED_TOKEN],
                             const struct clustered_whom *, slice body);
void js_clustered_forget_asks(struct js_clustered *);

/* ---- clustered_backup.c ---- */

/* Carry out a JS_STREAM_SNAPSHOT, once the stream's consumers on other servers have said where they are. */
void js_clustered_backup(struct js_clustered *, struct js_task *);
/* One has; false: nobody has asked with that token. */
bool js_clustered_backup_told(struct js_clustered *, slice token, slice body);
void js_clustered_forget_backups(struct js_clustered *);

/* ---- clustered_converge.c ---- */

/* For people; NULL: it is not on its way, or another server brings it there. */
const char *js_converge_doing(const struct js_clustered *, slice account, slice stream, const char **type);
/* clustered_converge_info.c: into `cluster` of a stream's info, an object that is whole: where it is going.
 */
void js_converge_show(const struct js_clustered *, slice account, slice stream, struct codec_out *cluster);
/* It is on its way, or has arrived. */
void js_converge_follow(struct js_clustered *, const struct meta_change *);
/* A member says how far it is; false: nobody has asked with that token. */
bool js_converge_told(struct js_clustered *, slice token, slice body);
/* Another one asks that; false: it was something else. */
bool js_converge_asked(struct js_clustered *, const struct asset_stream *, slice reply, slice body);
void js_converge_end(struct js_clustered *);
void js_converge_free(struct js_clustered *); /* when the loops are gone */

/* ---- clustered_reopen.c ---- */

/* Schedules js_replicas_probe for the stream, after a delay that grows while it keeps failing. */
void js_reopen_schedule(struct js_clustered *, struct js_account *, slice stream, bool failed_again);
void js_reopen_end(struct js_clustered *);
/* clustered_replicas.c: closes and opens the replica if its disk works again, else schedules another try. */
void js_replicas_probe(struct js_account *, slice stream);

/* ---- clustered_usage.c ---- */

void js_clustered_usage_tick(void *clustered);
void js_clustered_usage_told(struct js_clustered *, slice subject, slice body);
/* What the other servers have of that account. */
void js_clustered_usage_add(const struct js_clustered *, slice account, struct js_usage *);
void js_clustered_usage_free(struct js_clustered *);

/* ---- clustered_alternates.c ---- */

/* For struct js_sink. */
void js_clustered_put_alternates(void *node, slice account, slice stream, slice asker,
                                 struct codec_json_writer *);

/* ---- clustered_adopt.c ---- */

/* Before the meta group is opened for the first time. */
void js_clustered_adopt(struct js_clustered *);
void js_clustered_asked_to_adopt(struct js_clustered *, slice body); /* we lead */

/* ---- clustered_restored.c ---- */

/* A backup has brought this stream here, with these consumers: it joins its group, and they become known. */
void js_clustered_restored(struct js_clustered *, struct js_account *, slice stream,
                           const struct found_consumer *);
/* What the leader is asked for a consumer that is here and that he does not know. */
#define CLUSTERED_CREATE_CONSUMER "$SYS.JSC.CONSUMER.ASSIGNMENT.CREATE"
void js_clustered_put_consumer(struct codec_out *, const struct asset_stream *, const struct found_named *,
                               bool with_state);
/* A backup is to come to this server, where another stream of its name ends: js_clustered_run once more, when
 * it has. */
void js_clustered_await_end(struct js_clustered *, const struct meta_change *);
void js_clustered_forget_restored(struct js_clustered *);

/* ---- clustered_system.c ---- */

/* [the group's loop] Give up the lead of a group, to whom the request wishes. */
bool js_clustered_step_down(struct js_cluster *, struct raft_group *, const struct js_step_down_request *,
                            struct js_failure *);
void js_clustered_remove_server(struct js_clustered *, struct js_task *);
/* Each server for itself: fewer of them are enough to elect. */
void js_clustered_rescue(struct js_clustered *, const struct letter *);
/* It has left the meta group; 0: whoever waits for that waits in vain. */
void js_clustered_server_removed(struct js_clustered *, raft_id);

#endif
