/* api_i.h: the inside of the API, for api/. */
#ifndef JETSTREAM_API_I_H
#define JETSTREAM_API_I_H

#include "jetstream/api/api.h"
#include "jetstream/config/document.h"

#define JS_API_PREFIX SLICE_LIT("$JS.API.")

struct js_api {
    struct js_api_options options;
    struct js_call *calls; /* that wait for tasks */
    size_t inflight;
    size_t info_inflight; /* of them, those that only ask */
    size_t lost;          /* requests since `told` */
    int64_t told;
};

/* What a request of one kind means. `pattern` follows "$JS.API.", `type` "io.nats.jetstream.api.v1.". */
struct route {
    const char *pattern;
    const char *type;
    /* What follows an error: the members that Go's structs always show. */
    const char *zeros;
    enum js_asked asked;
    uint8_t stream_at; /* tokens of the subject, from 1; 0: there is none */
    uint8_t consumer_at;
    /* Check, decide, and either answer or give tasks. */
    void (*start)(struct js_call *);
    /* Its task is answered. */
    void (*finish)(struct js_call *, const struct js_answer *);
    /* Lists have several tasks, whose answers come in any order: keep what is to be shown of this one.
     * `finish` then gets NULL. */
    void (*gather)(struct js_call *, size_t task, const struct js_answer *);
};

/* A request until it is answered. */
struct js_call {
    struct js_api *api;
    struct js_call *next, *before;
    const struct route *route;
    struct js_api_request r;
    struct js_failure failure;
    int64_t now; /* of the present step */
    slice stream;
    slice consumer;
    struct js_task *tasks;
    size_t task_count;
    /* lists: for how many answers it waits, and for whoever still gives tasks */
    size_t waiting;
    struct codec_out *texts; /* what came of each task */
    struct codec_out tail;   /* members behind the list */
    void *names;             /* of what the tasks ask */
    bool *silent;            /* by task: nobody has answered; NULL: somebody always did */
    uint64_t total;
    uint64_t offset;
    /* what to put back when a change can not be carried out */
    enum meta_verdict verdict;
    uint64_t serial; /* of the stream or consumer in question: another one may have its name when the answer
                        comes */
    uint64_t revision;
    struct stream_config old_stream;
    struct consumer_config old_consumer;
    void *body; /* the decoded request, on the heap, and what it is */
    const struct codec_json_table *body_table;
    int64_t until;    /* of a pause */
    char identity[8]; /* of the stream, when the answer has to tell it */
    bool identified;
    bool told;       /* it was decided elsewhere, and is done: js_api_tell */
    bool uncounted;  /* its errors do not count as such */
    bool unaudited;  /* it does not count, and nobody is told */
    bool stale;      /* js_answer */
    bool delayed;    /* it waits for `due` to send its error, not for tasks */
    int64_t due;     /* monotonic; 0: js_api_tick has not set it yet */
    uint8_t bytes[]; /* the request's texts */
};

/* routes.c. NULL: nobody answers to that. */
const struct route *js_route_find(slice subject, bool of_system);

/* ---- api.c ---- */

/* With copies of all texts. NULL without memory. */
struct js_call *call_new(struct js_api *, const struct route *, const struct js_api_request *, int64_t now);
/* In a cluster: is it ours to answer that? Else the call has ended, or will by itself. */
bool call_is_ours(struct js_call *, enum js_asked);

/* The API level that the client asks for is ours: else the call has ended. */
bool call_level(struct js_call *);
/* The account's JetStream. NULL: it has none, and the call has ended. */
struct meta_account *call_need_account(struct js_call *);
/* Both. */
struct meta_account *call_admit(struct js_call *);

/* The account's JetStream; NULL when it has gone. */
struct meta_account *call_account(const struct js_call *);
/* What the subject names; NULL: there is none. */
struct meta_stream *call_stream(const struct js_call *);
struct meta_consumer *call_consumer(const struct js_call *);
/* The same for those who can not go on without: the call has ended when it is NULL. */
struct meta_stream *call_need_stream(struct js_call *);
struct meta_consumer *call_need_consumer(struct js_call *);

/* Tasks: make them (they know what the call knows; NULL: no memory), fill in the rest, run them. The route's
 * `finish` goes on; it may be called before call_run returns, and then the call has ended. */
struct js_task *call_tasks(struct js_call *, enum js_task_kind, size_t count);
void call_run(struct js_call *);
/* The same for one that needs no more. */
void call_run_one(struct js_call *, enum js_task_kind);

/* The end of a call: all of these free it. */
void call_refuse(struct js_call *);                     /* with call->failure */
void call_fail(struct js_call *, enum js_error);        /* with this one */
void call_answer(struct js_call *, struct codec_out *); /* with this document, whose memory is freed */
void call_drop(struct js_call *);                       /* without an answer */
/* The task has failed: then the call has ended, too. */
bool call_failed(struct js_call *, const struct js_answer *);

/* ---- body.c ---- */

/* A name that would leave its folder: it has / or \ in it. */
bool js_name_has_separator(slice name);

/* The body has no members. */
/* It is to be read: its first character begins an object or an array. */
bool js_body_is_json(slice data);
/* Read it into a struct, which lives as long as the call; NULL: the call has ended. Requests that the Go
 * server reads without a decoder are not strict: keys that nobody knows are no error then. */
void *js_body_read(struct js_call *, const struct codec_json_table *, bool strict);

/* ---- answer.c ---- */

void answer_type(struct codec_json_writer *,
                 const char *type); /* the member, behind "io.nats.jetstream.api.v1." */
/* Members of the open object: `members` as they stand between braces. */
void answer_members(struct codec_json_writer *, slice members);
/* An answer of the call up to its type; the object stays open, until answer_end sends it and ends the call.
 */
struct codec_json_writer answer_begin(const struct js_call *, struct codec_out *);
void answer_end(struct js_call *, struct codec_json_writer *);
/* An answer with success and nothing else. */
void answer_success(struct js_call *);
/* `text` is the answer, and nobody is told. */
void answer_bare(struct js_call *, struct codec_out *);

/* Members of a stream's info, from `config` to `ts`. */
enum stream_parts {
    STREAM_PLAIN = 0,
    STREAM_VERSIONS = 1, /* what the server says of itself, among the metadata */
    STREAM_DOMAIN = 2,
    STREAM_CLUSTER = 4,
    STREAM_NO_TIME = 8, /* others write more, and then that */
};
void answer_stream(const struct js_api *, int64_t now, struct codec_json_writer *, const struct meta_stream *,
                   const struct js_answer *, int parts);
/* Members of a consumer's info, as `object` has them, with what the server says of itself in its
 * configuration. */
void answer_consumer(struct codec_json_writer *, const struct consumer_config *, slice version, slice object);

/* ---- the functions of the routes ---- */

void start_account_info(struct js_call *);
void start_account_purge(struct js_call *);
void finish_account_purge(struct js_call *, const struct js_answer *);
void start_replace_peer(struct js_call *);
void start_evacuate_peer(struct js_call *);
void start_cancel_move(struct js_call *);
void start_step_down(struct js_call *);
void call_step_down(struct js_call *); /* the same, of the cluster, too */
void start_meta_step_down(struct js_call *);
void start_server_remove(struct js_call *);
void start_server_evacuate(struct js_call *);
void start_account_move(struct js_call *);
void start_account_cancel_move(struct js_call *);
void finish_cluster_call(struct js_call *, const struct js_answer *);
void start_nothing(struct js_call *); /* "not enabled" */

void start_stream_create(struct js_call *);
void finish_stream_create(struct js_call *, const struct js_answer *);
void start_stream_update(struct js_call *);
void finish_stream_update(struct js_call *, const struct js_answer *);
void start_stream_delete(struct js_call *);
void finish_stream_delete(struct js_call *, const struct js_answer *);
void start_stream_info(struct js_call *);
void finish_stream_info(struct js_call *, const struct js_answer *);
void start_stream_purge(struct js_call *);
void finish_stream_purge(struct js_call *, const struct js_answer *);
void start_stream_snapshot(struct js_call *);
void finish_stream_snapshot(struct js_call *, const struct js_answer *);
void start_stream_restore(struct js_call *);
void finish_stream_restore(struct js_call *, const struct js_answer *);

void start_stream_names(struct js_call *);
void start_stream_list(struct js_call *);
void start_consumer_names(struct js_call *);
void start_consumer_list(struct js_call *);

void start_msg_get(struct js_call *);
void finish_msg_get(struct js_call *, const struct js_answer *);
void start_msg_delete(struct js_call *);
void finish_msg_delete(struct js_call *, const struct js_answer *);

void start_consumer_create(struct js_call *);
void finish_consumer_create(struct js_call *, const struct js_answer *);
void start_consumer_delete(struct js_call *);
void finish_consumer_delete(struct js_call *, const struct js_answer *);
void start_consumer_info(struct js_call *);
void finish_consumer_info(struct js_call *, const struct js_answer *);
void start_consumer_pause(struct js_call *);
void finish_consumer_pause(struct js_call *, const struct js_answer *);
void start_consumer_unpin(struct js_call *);
void finish_consumer_unpin(struct js_call *, const struct js_answer *);
void finish_stream_list(struct js_call *, const struct js_answer *);
void gather_stream(struct js_call *, size_t task, const struct js_answer *);
void finish_consumer_list(struct js_call *, const struct js_answer *);
void gather_consumer(struct js_call *, size_t task, const struct js_answer *);

#endif
