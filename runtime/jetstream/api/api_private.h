/* api_private.h: the state of the API engine and the functions that its source files share. Private to this
 * directory. Everything runs on the API loop.
 *
 * A *route* describes one endpoint, and a *call* is one request from its arrival until its reply. A
 * function that *ends* a call sends its reply, if any, and frees it; the caller must not use the call
 * afterwards. */
#ifndef JETSTREAM_API_PRIVATE_H
#define JETSTREAM_API_PRIVATE_H

#include "jetstream/api/api.h"
#include "jetstream/config/document.h"

#define JS_API_PREFIX SLICE_LIT("$JS.API.")

#include <stdatomic.h>

enum { API_SHARES = 256 }; /* accounts are counted by a hash of their name */

struct js_api {
    struct js_api_options options;
    struct js_call *calls; /* the unfinished calls */
    size_t inflight;
    size_t tasks;         /* The number of tasks that the unfinished calls have allocated. */
    size_t info_inflight; /* The number of unfinished calls that request names, lists or infos. */
    /* Unfinished calls by account hash: [0] counts changes, [1] reads. Any thread may read this. */
    atomic_size_t by_account[API_SHARES][2];
    /* The calls that wait to send their error, oldest first. From `undated` on they have no `due` yet. */
    struct js_call *delayed, *last_delayed, *undated;
    size_t lost; /* requests dropped since the last warning, at time `told` */
    int64_t told;
};

/* An endpoint. `pattern` follows "$JS.API.", and `type` follows "io.nats.jetstream.api.v1.". */
struct route {
    const char *pattern;
    const char *type;
    /* JSON fields that the Go server includes even in an error reply. */
    const char *zeros;
    enum js_request_scope asked;
    /* The position of the stream's name among the subject's tokens, counted from 1, or 0 if it has none. */
    uint8_t stream_at;
    uint8_t consumer_at;
    /* Validates the request, and either ends the call or runs its tasks. */
    void (*start)(struct js_call *);
    /* Handles the result of the call's task and ends the call. NULL if the route has no task. */
    void (*finish)(struct js_call *, const struct js_task_result *);
    /* Records the result of one task of a list; results arrive in any order. `finish` is then called with
     * NULL after the last. NULL for other routes. */
    void (*gather)(struct js_call *, size_t task, const struct js_task_result *);
};

/* One request, from its arrival until its reply. */
struct js_call {
    struct js_api *api;
    struct js_call *next, *before;
    const struct route *route;
    struct js_api_request r;
    struct js_failure failure;
    int64_t now; /* the time of the current step */
    slice stream;
    slice consumer;
    struct js_task *tasks;
    size_t task_room; /* The number of tasks that were allocated. */
    size_t task_count;
    /* For a list: the tasks without a result, plus one while they are being issued. */
    size_t waiting;
    struct codec_out *texts; /* the JSON of each task's result */
    struct codec_out tail;   /* fields that follow the list */
    void *names;             /* memory for names that are not in the request */
    bool *silent;            /* by task: its server did not reply; NULL if all did */
    uint64_t total;
    uint64_t offset;
    /* What is needed to undo a change whose task fails. */
    enum catalog_verdict verdict;
    uint64_t serial; /* identifies the stream or consumer, whose name may be reused meanwhile */
    uint64_t revision;
    struct stream_config old_stream;
    struct consumer_config old_consumer;
    void *body; /* the parsed request, which `body_table` describes */
    const struct codec_json_table *body_table;
    int64_t until;    /* the end of a pause */
    char identity[8]; /* the stream's identity, for the reply's header if `identified` */
    bool identified;
    bool told;                    /* the call comes from js_api_reply_applied */
    bool uncounted;               /* an error is not counted in the account's statistics */
    bool unaudited;               /* the call is neither counted nor audited */
    bool is_ephemeral;            /* the consumer that the call deletes is not durable */
    bool stale;                   /* see js_task_result.stale */
    atomic_size_t *inflight;      /* its account's count in by_account */
    struct js_call *next_delayed; /* The next call in the queue of delayed error replies. */
    int64_t due;                  /* monotonic; 0: js_api_tick has not set it yet */
    uint8_t bytes[];              /* copies of the request's slices */
};

/* Returns the route for a subject, or NULL if the request gets no reply. `of_system` selects the routes of
 * the system account. */
const struct route *js_route_find(slice subject, bool of_system);
/* Returns the routes of both kinds by index, and NULL after the last. Tests check that they cover each. */
const struct route *js_route_at(size_t index);

/* ---- api.c ---- */

/* Creates a call with a copy of the request. Returns NULL on allocation failure. */
struct js_call *call_new(struct js_api *, const struct route *, const struct js_api_request *, int64_t now);
/* Returns true if this server handles the call. Otherwise the call has ended, or js_api_tick will end it. */
bool call_is_ours(struct js_call *, enum js_request_scope);

/* Returns true if this server has the API level that the client requires. Otherwise it ends the call. */
bool call_check_api_level(struct js_call *);
/* Returns the requester's account. If that has no JetStream, it ends the call and returns NULL. */
struct catalog_account *call_need_account(struct js_call *);
/* Calls call_check_api_level and then call_need_account. Returns NULL if the call has ended. */
struct catalog_account *call_admit(struct js_call *);

/* Returns the requester's account, or NULL if it has no JetStream. */
struct catalog_account *call_account(const struct js_call *);
/* Return the stream or consumer that the call names, or NULL. */
struct catalog_stream *call_stream(const struct js_call *);
struct catalog_consumer *call_consumer(const struct js_call *);
/* Return the stream or consumer. If it is missing or offline, they end the call and return NULL. */
struct catalog_stream *call_need_stream(struct js_call *);
struct catalog_consumer *call_need_consumer(struct js_call *);
/* Returns true if a single server could not recover the call's stream. The catalog has such a stream only if
 * its metadata could be read. */
bool call_stream_has_failed(const struct js_call *);

/* Allocates `count` tasks with the call's account, names and subjects, for the caller to complete. The call
 * owns them. */
struct js_task *call_tasks(struct js_call *, enum js_task_kind, size_t count);
/* Passes the tasks to the sink. The call may have ended when this returns. */
void call_run(struct js_call *);
void call_run_one(struct js_call *, enum js_task_kind);
/* Works like call_refuse, but of a consumer's replicas only the leader replies. */
void call_refuse_at_leader(struct js_call *);
/* Allocates the call's single task in advance, so that call_run needs no memory. */
void call_reserve_task(struct js_call *, enum js_task_kind);

/* These four functions end the call. */
void call_refuse(struct js_call *);                    /* replies with call->failure */
void call_fail(struct js_call *, enum js_error);       /* replies with this error */
void call_reply(struct js_call *, struct codec_out *); /* replies with the JSON and frees it */
void call_drop(struct js_call *);                      /* sends no reply */
/* If the result is a failure, ends the call with it and returns true. */
bool call_failed(struct js_call *, const struct js_task_result *);

/* ---- change_log.c ---- */

/* Logs the request if it resets a durable consumer. The API must do this, because the consumer, which serves
 * the request, does not know the requester. */
void change_log_consumer_reset(const struct js_api *, const struct js_api_request *);

/* ---- body.c ---- */

/* Returns true if the name contains a slash or a backslash, and so cannot be a directory name. */
bool js_name_has_separator(slice name);

/* Returns true if the body starts with a JSON object or array. */
bool js_body_is_json(slice data);
/* Parses the body into a struct that the call owns. `strict` refuses unknown fields, unless the server is
 * lenient. On failure it ends the call and returns NULL. */
void *js_body_read(struct js_call *, const struct codec_json_table *, bool strict);

/* ---- reply.c ---- */

/* Writes the `type` field, with the prefix "io.nats.jetstream.api.v1.". */
void reply_type(struct codec_json_writer *, const char *type);
/* Appends fields, given as JSON without braces, to the open object. */
void reply_fields(struct codec_json_writer *, slice members);
/* Initializes the buffer and opens the reply's object with its `type`. */
struct codec_json_writer reply_begin(const struct js_call *, struct codec_out *);
/* Closes the object, sends it and ends the call. */
void reply_end(struct js_call *, struct codec_json_writer *);
/* Ends the call with a reply that says only `"success":true`. */
void reply_success(struct js_call *);
/* Ends the call with this JSON as its reply, without counting or auditing it. */
void reply_bare(struct js_call *, struct codec_out *);

/* Flags that select the optional parts of a stream's info. */
enum stream_parts {
    STREAM_PLAIN = 0,
    STREAM_VERSIONS = 1, /* add the server's version and API level to the metadata */
    STREAM_DOMAIN = 2,
    STREAM_CLUSTER = 4,
    STREAM_NO_TIME = 8, /* omit `ts`, which the caller writes after further fields */
};
/* Writes the fields of a stream's info, from `config` to `ts`, into the open object. */
void reply_stream_info(const struct js_api *, int64_t now, struct codec_json_writer *,
                       const struct catalog_stream *, const struct js_task_result *, int parts);
/* Copies the fields of a consumer's info from `object` into the open object. It replaces `config` with the
 * given configuration, whose metadata gets the server's version and API level. */
void reply_consumer_info(struct codec_json_writer *, const struct consumer_config *, slice version,
                         slice object);

/* ---- the `start`, `finish` and `gather` functions of the routes in routes.c ---- */

void start_account_info(struct js_call *);
void start_account_purge(struct js_call *);
void finish_account_purge(struct js_call *, const struct js_task_result *);
void start_replace_peer(struct js_call *);
void start_evacuate_peer(struct js_call *);
void start_cancel_move(struct js_call *);
void start_begin_again(struct js_call *);
void start_step_down(struct js_call *);
void call_step_down(struct js_call *); /* the part shared with start_meta_step_down */
void start_meta_step_down(struct js_call *);
void start_server_remove(struct js_call *);
void start_server_evacuate(struct js_call *);
void start_account_move(struct js_call *);
void start_account_cancel_move(struct js_call *);
void finish_with_success(struct js_call *, const struct js_task_result *);
void start_nothing(struct js_call *); /* replies that JetStream is not enabled */

void start_stream_create(struct js_call *);
void finish_stream_create(struct js_call *, const struct js_task_result *);
void start_stream_update(struct js_call *);
void finish_stream_update(struct js_call *, const struct js_task_result *);
void start_stream_delete(struct js_call *);
void finish_stream_delete(struct js_call *, const struct js_task_result *);
void start_stream_info(struct js_call *);
void finish_stream_info(struct js_call *, const struct js_task_result *);
void start_stream_purge(struct js_call *);
void finish_stream_purge(struct js_call *, const struct js_task_result *);
void start_stream_snapshot(struct js_call *);
void finish_stream_snapshot(struct js_call *, const struct js_task_result *);
void start_stream_restore(struct js_call *);
void finish_stream_restore(struct js_call *, const struct js_task_result *);

void start_stream_names(struct js_call *);
void start_stream_list(struct js_call *);
void start_consumer_names(struct js_call *);
void start_consumer_list(struct js_call *);

void start_msg_get(struct js_call *);
void finish_msg_get(struct js_call *, const struct js_task_result *);
void start_msg_delete(struct js_call *);
void finish_msg_delete(struct js_call *, const struct js_task_result *);

void start_consumer_create(struct js_call *);
void finish_consumer_create(struct js_call *, const struct js_task_result *);
void start_consumer_delete(struct js_call *);
void start_consumer_info(struct js_call *);
void finish_consumer_info(struct js_call *, const struct js_task_result *);
void start_consumer_pause(struct js_call *);
void finish_consumer_pause(struct js_call *, const struct js_task_result *);
void start_consumer_redrive(struct js_call *);
void start_consumer_unpin(struct js_call *);
void finish_consumer_unpin(struct js_call *, const struct js_task_result *);
void finish_stream_list(struct js_call *, const struct js_task_result *);
void gather_stream(struct js_call *, size_t task, const struct js_task_result *);
void finish_consumer_list(struct js_call *, const struct js_task_result *);
void gather_consumer(struct js_call *, size_t task, const struct js_task_result *);

/* Returns whether the server has the memory for another stream or consumer. Otherwise it sets the failure. */
bool call_has_memory_to_create(struct js_call *);

#endif
