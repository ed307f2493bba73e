/* api.h: the engine that handles requests on $JS.API.> (docs/spec/jetstream-api.md 1 to 12 and 21).
 *
 * js_api_request parses and validates a request, and catalog/catalog.h decides whether it is allowed. The
 * remaining work becomes a *task*, which the sink runs on the stream's thread. The owner returns the
 * task's result with js_api_done, and the engine then sends the reply. Tasks for the same stream must run
 * in the order in which they were issued.
 *
 * In a cluster every server receives every request, and the sink decides which one replies. The meta
 * leader decides on changes to streams and consumers. The server that carries out the change replies,
 * through js_api_reply_applied.
 *
 * The engine does not handle DIRECT.GET, CONSUMER.MSG.NEXT or CONSUMER.RESET (reset.h), which go to their
 * stream or consumer. The owner removes a domain's prefix from the subject.
 *
 * The engine has no I/O and belongs to the API loop. Of its functions, the sink may call only js_api_done.
 * Times are nanoseconds of the Unix epoch.
 *
 * Tests: test_js_api, test_js_calls, test_js_requests */
#ifndef JETSTREAM_API_H
#define JETSTREAM_API_H

#include "jetstream/catalog/catalog.h"

struct js_api;

/* ---- tasks ---- */

/* Each comment names the fields of struct js_task that the kind uses, and after "->" the fields of struct
 * js_task_result that its result needs. "state" includes `mirror`, `sources` and `cluster`. */
enum js_task_kind {
    JS_STREAM_CREATE,   /* stream_config, created -> state */
    JS_STREAM_UPDATE,   /* stream_config -> state */
    JS_STREAM_DELETE,   /* also deletes its consumers */
    JS_STREAM_INFO,     /* info -> state, count */
    JS_STREAM_PURGE,    /* purge -> count */
    JS_STREAM_SNAPSHOT, /* snapshot -> state; the chunks are sent after js_api_done */
    JS_STREAM_RESTORE,  /* stream_config -> object: the upload subject as a JSON string */
    JS_MSG_GET,         /* get -> object from js_message_write; empty if not found */
    JS_MSG_DELETE,      /* remove */
    JS_CONSUMER_CREATE, /* consumer_config, created -> object from consumer_info_write */
    JS_CONSUMER_UPDATE, /* consumer_config -> object, as above */
    JS_CONSUMER_DELETE,
    JS_CONSUMER_INFO,  /* -> object, as above */
    JS_CONSUMER_PAUSE, /* consumer_config, with the new pause */
    JS_CONSUMER_UNPIN,
    JS_CONSUMER_REFUSE, /* fails with `refusal` on the consumer's leader */
    JS_ACCOUNT_PURGE,   /* deletes all JetStream data of the account */
    /* Only in a cluster. The result is success or a failure. */
    JS_REPLACE_PEER, /* replace; for the consumer if one is named, else for the stream */
    JS_CANCEL_MOVE,
    JS_BEGIN_AGAIN,   /* gives up the data of a stream that waits for a lost volume */
    JS_MOVE,          /* move */
    JS_STEP_DOWN,     /* step_down; for the meta leader if no stream is named */
    JS_SERVER_REMOVE, /* replace */
};

/* The optional lists of a stream's info. */
struct js_info_request {
    bool deleted;    /* list deleted sequences */
    slice subjects;  /* list subjects that match; empty: none */
    uint64_t offset; /* the number of matching subjects to skip */
    uint64_t limit;  /* the most subjects to list */
};

struct js_purge_request {
    slice filter; /* empty: all */
    uint64_t seq; /* purge below this sequence; 0: no bound */
    uint64_t keep;
};

struct js_get_request {
    uint64_t seq;
    slice last_by_subj;
    slice next_by_subj;
    int64_t start_time; /* STORE_TIME_NONE: not given */
    bool no_hdr;
};

struct js_remove_request {
    uint64_t seq;
    bool erase;
};

enum { JS_LEASE_ID_MAX = 32 };

struct js_snapshot_request {
    slice deliver_subject; /* empty if the request only takes or releases a lease (node/backup/lease.h) */
    slice lease;           /* the lease's ID, or empty */
    bool releases;
    int64_t chunk_size;  /* bytes */
    int64_t window_size; /* the most unacknowledged bytes */
    bool no_consumers;
    bool check; /* verify all messages first */
    bool runs;  /* The reply lists the server's runs that have written to the stream (stream/runs.h). */
};

/* Names the cluster that a restore tries first, unless the stream's placement names one. */
#define JS_HOME_HEADER "Midge-Cluster"

struct js_restore_request {
    uint64_t bytes; /* of the stream, as the client has announced them */
    slice cluster;  /* from the header JS_HOME_HEADER, or empty */
};

struct js_replace_request {
    slice peer;           /* name or id of the server to remove */
    slice id;             /* for JS_SERVER_REMOVE: its id; empty: use `peer` */
    bool wait;            /* keep the server until the others have the data */
    bool keep_copies;     /* for JS_SERVER_REMOVE: refuse what meta_lead_check_leave refuses */
    bool gives_up_copies; /* The user accepts that streams with no other replica are recreated empty. */
};

struct js_move_request {
    slice server, cluster, domain;  /* names of the server to leave; may be empty */
    struct codec_json_strings tags; /* tags that the new server needs, besides those of the placement */
};

struct js_step_down_request {
    bool has_target; /* `to` says where the next leader should be */
    struct stream_placement to;
};

/* A unit of work for the sink. The engine owns it and leaves it unchanged until js_api_done, so another
 * thread may read it. */
struct js_task {
    enum js_task_kind kind;
    slice account;
    slice stream;
    slice consumer;
    slice client;                       /* the requester as a JSON object, for advisories */
    slice subject, reply;               /* of the request */
    struct stream_config stream_config; /* owned by the task, like `consumer_config` */
    struct consumer_config consumer_config;
    int64_t created;
    union {
        struct js_info_request info;
        struct js_purge_request purge;
        struct js_get_request get;
        struct js_remove_request remove;
        struct js_snapshot_request snapshot;
        struct js_restore_request restore;
        struct js_replace_request replace;
        struct js_move_request move;
        struct js_step_down_request step_down;
        const struct js_failure *refusal;
    };
    /* NULL, or `task_room` bytes from malloc. The sink takes ownership of them by setting it to NULL. */
    void *room;
    struct js_call *call; /* private to the engine */
};

/* The result of a task. The slices are JSON, or empty if absent. They need to be valid only during
 * js_api_done. */
struct js_task_result {
    const struct js_failure *failure; /* NULL: success */
    slice state;                      /* the stream's state, from stream_state_write */
    slice mirror;                     /* the status of its mirror: an object */
    slice sources;                    /* the status of its sources: an array */
    slice object;                     /* depends on the task; in a list, also an info from another server */
    slice cluster;                    /* the `cluster` object of a stream */
    uint64_t count;                   /* purged messages, or matching subjects */
    bool known;                       /* the stream to create already existed with this configuration */
    bool elsewhere;                   /* another server will reply to the client */
    bool stale;                       /* the reply gets the header Midge-Stale */
};

/* Returns true if a task has failed for lack of memory, which the store reports under several codes. */
bool js_failure_is_memory(const struct js_failure *);

/* ---- which server of a cluster replies ---- */

/* Which leader is responsible for a request (docs/spec/jetstream-cluster.md 7.2). */
enum js_request_scope {
    JS_SCOPE_META,   /* the meta leader */
    JS_SCOPE_SYSTEM, /* the meta leader; without one there is no reply */
    JS_SCOPE_STREAM, /* the stream's leader; the next three follow the same pattern */
    JS_SCOPE_STREAM_INFO,
    JS_SCOPE_CONSUMER,
    JS_SCOPE_CONSUMER_INFO,
    JS_SCOPE_LATER, /* decided after the body has been parsed */
};
/* What this server does with a request: handle it, leave it to another server, or reply with an error. */
enum js_disposition {
    JS_HANDLE_HERE,
    JS_HANDLE_ELSEWHERE,
    JS_REFUSE,       /* reply with the error at once */
    JS_REFUSE_LATER, /* reply with the error after half a second, so that a real reply comes first */
};

/* ---- the sink and the options ---- */

struct js_usage {
    uint64_t memory; /* bytes in use */
    uint64_t storage;
    uint64_t requests; /* API requests that other servers of the cluster have handled */
    uint64_t errors;
};

/* A stream that a single server could not recover. */
struct js_failed_stream {
    slice name;
    bool is_missing; /* It has no directory. */
};
#define JS_STREAM_MISSING_TEXT "its directory is missing"

/* The callbacks of the engine. The last two are required only in a cluster, the others always. */
struct js_api_sink {
    void *ctx;
    /* Runs a task. It may call js_api_done before it returns. */
    void (*run)(void *ctx, struct js_task *);
    /* Publishes a reply or an advisory in an account. `hdr` may be empty. If `after` names an account,
     * other servers get the message after this server's interest updates for that account. */
    void (*send)(void *ctx, slice account, slice subject, slice hdr, slice data, slice after);
    /* Returns true if the subject has a subscriber in the account. */
    bool (*interest)(void *ctx, slice account, slice subject);
    /* Returns the usage of the account's streams with that number of replicas, or of all if it is 0. */
    struct js_usage (*usage)(void *ctx, slice account, int64_t replicas);
    void (*random)(void *ctx, void *buf, size_t len);
    void (*log)(void *ctx, int level, const char *line); /* 0 debug, 1 notice, 2 warning, 3 error */
    /* Decides what this server does with a request, and fills in `why` for an error. */
    enum js_disposition (*disposition)(void *ctx, enum js_request_scope, slice account, slice stream,
                                       slice consumer, struct js_failure *why);
    /* Writes the `alternates` field of a stream's info if the stream has mirrors, the nearest to the
     * client first. */
    void (*alternates)(void *ctx, slice account, slice stream, slice client, struct codec_json_writer *);
    /* Stores at most `most` of the account's stored streams that could not be recovered, and
     * returns their number. May be NULL. */
    size_t (*failed_streams)(void *ctx, slice account, struct js_failed_stream *, size_t most);
    /* Returns true if the stored stream could not be recovered and nothing is about to open it. May be
     * NULL. */
    bool (*has_failed)(void *ctx, slice account, slice stream);
    /* Called before a request gets an error reply. Returns true to suppress that reply, because the sink will
     * retry or refuse the request later. May be NULL. */
    bool (*postpone)(void *ctx, slice reply, const struct js_failure *);
};

/* The engine borrows the slices and `meta` for its lifetime. */
struct memory_budget;

struct js_api_options {
    struct catalog *meta;
    struct js_api_sink sink;
    slice server;         /* the server's name */
    slice version;        /* the server's version, for the metadata of replies */
    slice domain;         /* may be empty */
    slice system_account; /* the system account's name */
    /* A request that would bring the number of unfinished requests to this limit is dropped. For deletes and
     * purges it is higher by half. The default for 0 is 10000. */
    size_t max_inflight;
    /* The same limit for names, lists and infos, which are counted separately. The default for 0 is
     * `max_inflight`. */
    size_t max_info_inflight;
    /* The bytes that the sink needs to start a task. The engine allocates them before it takes a stream or
     * consumer out of `meta`, which it cannot undo. */
    size_t task_room;
    struct log *change_log;       /* Gets a line for each change that a client makes. May be NULL. */
    struct memory_budget *memory; /* may be NULL */
    bool lenient;                 /* accept requests with unknown JSON fields, and log a warning */
    slice cluster;                /* the cluster's name */
    bool clustered;               /* this server is part of a JetStream cluster */
};

/* ---- lifecycle and requests ---- */

struct js_api *js_api_new(const struct js_api_options *);
/* Logs the change that a finished task has made, if any, and the user that requested it. js_api_done calls
 * this itself. If the task belongs to no js_call, it must be a purge or a message delete. */
void js_api_log_change(const struct js_api *, const struct js_task *, const struct js_task_result *);
/* Frees the engine, which may be NULL, and all tasks. Unfinished requests get no reply, and js_api_done
 * must not be called for their tasks. */
void js_api_free(struct js_api *);

/* A request as it was published. The engine copies what it keeps. */
struct js_api_request {
    slice account; /* the requester's account */
    slice subject;
    slice reply;    /* may be empty */
    slice reply_in; /* the account of the reply subject; empty: the requester's */
    slice hdr;
    slice data;
    slice client;   /* the requester as a JSON object */
    bool elsewhere; /* do not reply if the account has no JetStream here: a leaf node may have it */
};

/* [any thread] Returns the request that an unfinished task of the engine belongs to. */
const struct js_api_request *js_task_request(const struct js_task *);
/* [any thread] Returns true if the header Nats-Required-Api-Level is invalid or above this server's level. */
bool js_api_level_too_high(slice hdr);
/* [any thread] Returns true if the body has no bytes or is an empty JSON object. */
bool js_body_is_empty(slice data);
/* [any thread] Returns true if a request on this subject changes a stream, a consumer or the cluster.
 * `*stream` is then the stream whose leader carries it out, or empty for the meta leader. */
bool js_api_is_change(slice subject, bool of_system, slice *stream);
/* Handles a request. It ignores unknown subjects, and drops the request if too many are unfinished or an
 * allocation fails. */
void js_api_request(struct js_api *, const struct js_api_request *, int64_t now);
/* Replies to a request with the given error without handling it. It ignores unknown subjects, and drops the
 * request if an allocation fails. The limit on unfinished requests does not apply. */
void js_api_refuse(struct js_api *, const struct js_api_request *, enum js_error, int64_t now);
/* Replies to a request that the meta leader has decided and this server has carried out. The reply is
 * built from the given result. `consumer` names the consumer if
 * there is one, because the subject may not. */
void js_api_reply_applied(struct js_api *, const struct js_api_request *, slice consumer,
                          const struct js_task_result *, int64_t now);
/* Replies with only the info of a stream, or of a consumer if one is named, for a list that another server
 * assembles. It sends nothing on failure. */
void js_api_describe(struct js_api *, const struct js_api_request *, slice stream, slice consumer,
                     int64_t now);
/* In a cluster: sends the delayed errors that are due. Call it after each request, and at the time that it
 * returns (INT64_MAX: never). That time and `mono` are monotonic. */
int64_t js_api_tick(struct js_api *, int64_t now, int64_t mono);
/* [any thread] Writes a stored message as a JSON object, for the result of JS_MSG_GET. */
void js_message_write(struct codec_json_writer *, const struct store_msg *, bool no_hdr);

/* Completes a task. Call it exactly once for each task, which is invalid afterwards. */
void js_api_done(struct js_task *, const struct js_task_result *, int64_t now);

/* Publishes the DELETED advisory of a stream that was deleted without a request of its own, as by an account
 * purge. */
void js_api_stream_deleted(struct js_api *, slice account, slice stream, int64_t now);
/* Publishes the BATCH_ABANDONED advisory in the account and in the system account. */
void js_api_batch_abandoned(struct js_api *, slice account, slice stream, slice batch, const char *reason,
                            int64_t now);

/* Returns the number of unfinished requests. */
size_t js_api_inflight(const struct js_api *);
/* [any thread] Counts the unfinished requests of the account, and of others in the same hash slot. */
size_t js_api_count_inflight_requests(const struct js_api *, slice account);

/* ---- backups and restores, which continue after their tasks have been completed ---- */

struct js_transfer {
    slice account;
    slice stream;
    slice client;  /* as in the task */
    int64_t start; /* when the transfer began */
    /* The remaining fields apply only to a restore. */
    slice reply;                         /* the reply subject of the last chunk; may be empty */
    const struct js_task_result *answer; /* the state of the restored stream, or the failure */
    int64_t created;                     /* the creation time in the backup, or STORE_TIME_NONE */
    uint64_t bytes;                      /* bytes received */
};

/* Publishes the advisory for the end of a backup. `error` is NULL on success. */
void js_api_snapshot_ended(struct js_api *, const struct js_transfer *, const char *error, int64_t now);
/* Ends a restore. On success the stream becomes visible; the caller has already added its consumers with
 * catalog_insert_consumer. On failure its name is released. With `silent`, because the client has gone, there
 * is no reply and no RESTORE_COMPLETE advisory. */
void js_api_restore_ended(struct js_api *, const struct js_transfer *, bool silent, int64_t now);
/* Only sends the failure to a waiting client, because the stream's name is no longer this restore's. */
void js_api_restore_dropped(struct js_api *, const struct js_transfer *);

#endif
