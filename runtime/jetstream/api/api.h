/* api.h: what clients ask JetStream on $JS.API.>, and what they are answered.
 *
 * An engine without I/O. A request comes in by js_api_request; it is decoded and checked, meta
 * (jetstream/meta) decides whether it may be done, and what is left to do goes out as tasks. Streams live on
 * other threads, so a task may be answered whenever it is done, by js_api_done; then the client gets its
 * document. The facts stand in docs/spec/jetstream-api.md 1 to 12 and 21.
 *
 * Order. Tasks about one stream must be carried out in the order in which they were given: a stream that was
 * made is there for the info that comes after it.
 *
 * In a cluster its leader decides what changes streams and consumers, and whoever runs them answers when it
 * is done: he is told by js_api_tell. All other requests are those of whoever can answer them alone.
 *
 * Not here: requests that a stream or consumer answers itself ($JS.API.DIRECT.GET, CONSUMER.MSG.NEXT), and
 * domains: `subject` is without the domain's prefix. CONSUMER.RESET has its two documents in reset.h.
 *
 * Owner thread: one, meta's. The functions of the sink may call js_api_done, nothing else of this. Times are
 * nanoseconds of the Unix epoch. */
#ifndef JETSTREAM_API_H
#define JETSTREAM_API_H

#include "jetstream/meta/meta.h"

struct js_api;

/* ---- what is to be done ---- */

enum js_task_kind {
    JS_STREAM_CREATE,   /* stream_config, created. Answer: state ... */
    JS_STREAM_UPDATE,   /* stream_config. Answer: state ... */
    JS_STREAM_DELETE,   /* its consumers go, too */
    JS_STREAM_INFO,     /* info. Answer: state ... */
    JS_STREAM_PURGE,    /* purge. Answer: count */
    JS_STREAM_SNAPSHOT, /* snapshot: begin one. Answer: state; the chunks follow when js_api_done has returned
                         */
    JS_STREAM_RESTORE,  /* stream_config: take one in. Answer: object, the subject to upload to as a JSON
                           string */
    JS_MSG_GET,         /* get. Answer: object, js_message_write; none when there is no such message */
    JS_MSG_DELETE,      /* remove */
    JS_CONSUMER_CREATE, /* consumer_config, created. Answer: object, consumer_info_write */
    JS_CONSUMER_UPDATE, /* consumer_config. Answer: the same */
    JS_CONSUMER_DELETE,
    JS_CONSUMER_INFO,  /* Answer: the same */
    JS_CONSUMER_PAUSE, /* consumer_config: that of the consumer from now on. No answer but success */
    JS_CONSUMER_UNPIN, /* no answer but success */
    JS_ACCOUNT_PURGE,  /* remove all that there is of JetStream in the account */
    /* In a cluster alone. No answer but success: */
    JS_REPLACE_PEER, /* replace. Of the stream, or of the consumer when one is named */
    JS_CANCEL_MOVE,
    JS_MOVE,          /* replace: off that server, or (empty) off the first one */
    JS_STEP_DOWN,     /* step_down. Of the cluster when no stream is named */
    JS_SERVER_REMOVE, /* replace */
};

/* Details of an info that can be long. */
struct js_info_request {
    bool deleted;    /* list deleted sequences */
    slice subjects;  /* list subjects that match; empty: none */
    uint64_t offset; /* how many of these to leave out */
    uint64_t limit;  /* how many to list at most */
};

struct js_purge_request {
    slice filter; /* empty: all */
    uint64_t seq; /* below this one; 0: no bound */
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

struct js_snapshot_request {
    slice deliver_subject;
    int64_t chunk_size;  /* bytes */
    int64_t window_size; /* bytes that may be on their way */
    bool no_consumers;
    bool check; /* look at all messages first */
};

struct js_replace_request {
    slice peer; /* name or id of the server that goes */
    slice id;   /* JS_SERVER_REMOVE: its id; empty: by name */
    bool wait;  /* until the others have the data */
};

struct js_move_request {
    slice server, cluster, domain;  /* that the stream is to leave; empty: any */
    struct codec_json_strings tags; /* of the one that gets it, beside those of its placement */
};

struct js_step_down_request {
    bool wished; /* for who is to lead then: */
    struct stream_placement to;
};

/* Lives until it is answered, and does not change: another thread may read it. */
struct js_task {
    enum js_task_kind kind;
    slice account;
    slice stream;
    slice consumer;
    slice client;                       /* who asked: a JSON object, for advisories */
    slice subject, reply;               /* of the request */
    slice group;                        /* its name in the table of a cluster, also without replicas */
    struct stream_config stream_config; /* lent */
    struct consumer_config consumer_config;
    int64_t created;
    bool unanswered; /* no client waits for the reply: the task replays an entry of the meta group's log */
    union {
        struct js_info_request info;
        struct js_purge_request purge;
        struct js_get_request get;
        struct js_remove_request remove;
        struct js_snapshot_request snapshot;
        struct js_replace_request replace;
        struct js_move_request move;
        struct js_step_down_request step_down;
    };
    struct js_call *call; /* the API's */
};

/* Texts are JSON, and are copied. Empty: there is none. */
struct js_answer {
    const struct js_failure *failure; /* NULL: it was done */
    slice state;                      /* of a stream: stream_state_write */
    slice mirror;                     /* how its mirror is doing: an object */
    slice sources;                    /* how its sources are doing: an array */
    slice object;                     /* for lists also: the info as another server tells it */
    slice cluster;                    /* of a stream with replicas: who has it, an object */
    uint64_t count;                   /* messages purged; subjects that match */
    bool known;                       /* what was to be made was there, just like that */
    bool elsewhere;                   /* somebody else is going to answer the client */
    bool stale;                       /* the reply gets the header Midge-Stale */
};

/* ---- one server of a cluster ---- */

/* Each server hears each request, and one answers: who knows (docs/spec/jetstream-cluster.md 7.2). */
enum js_asked {
    JS_ASKED_META,   /* the leader of the cluster */
    JS_ASKED_SYSTEM, /* the same; without one nobody answers */
    JS_ASKED_STREAM, /* the leader of the stream; the three below alike */
    JS_ASKED_STREAM_INFO,
    JS_ASKED_CONSUMER,
    JS_ASKED_CONSUMER_INFO,
    JS_ASKED_LATER, /* the body says it */
};
enum js_share {
    JS_SHARE_OURS,
    JS_SHARE_OTHERS,
    JS_SHARE_ERROR,      /* it can not be answered, and we say so */
    JS_SHARE_LATE_ERROR, /* the same, unless somebody else knows better within half a second */
};

/* ---- what it needs ---- */

struct js_usage {
    uint64_t memory; /* bytes in use */
    uint64_t storage;
    uint64_t requests; /* to the API, answered by other servers of the cluster */
    uint64_t errors;
};

struct js_api_sink {
    void *ctx;
    /* Carry out. May be answered from within. */
    void (*run)(void *ctx, struct js_task *);
    /* Publish in an account: an answer, or an advisory. `hdr` may be empty. `after`, if not: another server
     * gets it behind what it is told of subscriptions in that account. */
    void (*send)(void *ctx, slice account, slice subject, slice hdr, slice data, slice after);
    bool (*interest)(void *ctx, slice account, slice subject);
    /* Of the streams with so many replicas; 0: of all. */
    struct js_usage (*usage)(void *ctx, slice account, int64_t replicas);
    void (*random)(void *ctx, void *buf, size_t len);
    void (*log)(void *ctx, int level, const char *line); /* 0 debug, 1 notice, 2 warning, 3 error */
    /* In a cluster: is it ours to answer? */
    enum js_share (*whose)(void *ctx, enum js_asked, slice account, slice stream, slice consumer,
                           struct js_failure *why);
    /* In a cluster: the member `alternates` of a stream's info, when it has mirrors; nearest first. */
    void (*alternates)(void *ctx, slice account, slice stream, slice client, struct codec_json_writer *);
};

/* Slices are lent for its life. */
struct js_api_options {
    struct meta *meta; /* lent */
    struct js_api_sink sink;
    slice server;             /* its name */
    slice version;            /* of the server, as metadata tells it */
    slice domain;             /* may be empty */
    slice system_account;     /* its name */
    size_t max_inflight;      /* so many requests must not wait for their tasks: the last is lost. 0: 10000 */
    size_t max_info_inflight; /* the same for those that ask what there is, counted apart. 0: max_inflight */
    bool lenient;             /* take requests with members that nobody knows */
    slice cluster;            /* its name */
    bool clustered;           /* what is there already is given to the sink again, which answers for all */
};

/* ---- life ---- */

struct js_api *js_api_new(const struct js_api_options *); /* NULL without memory */
/* Requests that still wait get no answer; nobody may answer their tasks any more. */
void js_api_free(struct js_api *);

struct js_api_request {
    slice account; /* whose JetStream is asked: that of the requester */
    slice subject;
    slice reply;    /* may be empty */
    slice reply_in; /* the account in which that is a subject; empty: the requester's */
    slice hdr;
    slice data;
    slice client;   /* the requester as a JSON object */
    bool elsewhere; /* leaf nodes may have a JetStream for accounts that have none here: do not answer for
                       them */
};

/* Slices are copied when they are needed longer. */
/* Does the client ask for a server that can do more? */
bool js_api_needs_more(slice hdr);
/* Nothing at all, or {}. */
bool js_body_is_empty(slice data);
void js_api_request(struct js_api *, const struct js_api_request *, int64_t now);
/* This request was decided by the leader of the cluster, and is done: answer it, with what there is to say of
 * the stream or consumer then, or (not NULL) with this. `consumer`: whom it is about, since the subject may
 * not say it. */
void js_api_tell(struct js_api *, const struct js_api_request *, slice consumer, const struct js_answer *,
                 int64_t now);
/* Another server needs this stream (or consumer, when one is named) for a list: the reply gets its info
 * alone. */
void js_api_describe(struct js_api *, const struct js_api_request *, slice stream, slice consumer,
                     int64_t now);
/* In a cluster: sends the delayed errors that are due. Call it after each request, and at the time that it
 * returns (INT64_MAX: never). That time and `mono` are monotonic. */
int64_t js_api_tick(struct js_api *, int64_t now, int64_t mono);
/* The document of a stored message, for the answer to JS_MSG_GET. */
void js_message_write(struct codec_json_writer *, const struct store_msg *, bool no_hdr);

/* Once for each task, which is gone then. */
void js_api_done(struct js_task *, const struct js_answer *, int64_t now);

/* A batch of a stream has ended without a commit; the account and the system account hear of it. */
void js_api_batch_abandoned(struct js_api *, slice account, slice stream, slice batch, const char *reason,
                            int64_t now);

/* Requests whose tasks are not all answered. */
size_t js_api_inflight(const struct js_api *);

/* ---- backups: what JS_STREAM_SNAPSHOT and JS_STREAM_RESTORE have begun ends long after they were answered
 * ---- */

struct js_transfer {
    slice account;
    slice stream;
    slice client;  /* of the task */
    int64_t start; /* when it began */
    /* A restore: */
    slice reply;                    /* of the last message, may be empty */
    const struct js_answer *answer; /* the state of the stream that has come, or why there is none */
    int64_t created;                /* as the backup says; STORE_TIME_NONE: it does not */
    uint64_t bytes;                 /* taken in */
};

/* All chunks are sent, or `error` (NULL: none) has ended it. */
void js_api_snapshot_ended(struct js_api *, const struct js_transfer *, const char *error, int64_t now);
/* The stream is there for everybody from now on, or its name is free again. Its consumers are meta's already
 * (meta_consumer_load). `silent`: the client has gone, and nobody is told. */
void js_api_restore_ended(struct js_api *, const struct js_transfer *, bool silent, int64_t now);

#endif
