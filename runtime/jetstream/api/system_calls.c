/* Operator requests about a cluster: meta leader step-down, server removal and stream moves. */
#include "jetstream/api/api_private.h"
#include "jetstream/config/fields.h"

struct server_body {
    void *memory;
    slice peer, peer_id;
    bool midge_keep_copies, has_midge_keep_copies;
};

static const struct codec_json_field server_rows[] = {
    FIELD(struct server_body, peer, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct server_body, peer_id, CODEC_JSON_T_STRING, KEEP),
    CODEC_JSON_FIELD_HAS(struct server_body, midge_keep_copies, has_midge_keep_copies, "midge_keep_copies",
                         CODEC_JSON_T_BOOL, KEEP),
};
static const struct codec_json_table remove_table =
    CODEC_JSON_TABLE("server.JSApiMetaServerRemoveRequest", struct server_body, server_rows);
static const struct codec_json_table evacuate_table =
    CODEC_JSON_TABLE("server.JSApiMetaServerEvacuateRequest", struct server_body, server_rows);

/* Returns whether to handle the request. A server without a cluster drops it without a reply. */
static bool admit_if_clustered(struct js_call *call)
{
    if (call->api->options.clustered)
        return call_check_api_level(call);
    call_drop(call);
    return false;
}

void start_meta_step_down(struct js_call *call)
{
    if (admit_if_clustered(call))
        call_step_down(call);
}

static void start_server_departure(struct js_call *call, bool wait)
{
    if (!admit_if_clustered(call))
        return;
    if (js_body_is_empty(call->r.data)) {
        call_fail(call, JS_ERR_BAD_REQUEST);
        return;
    }
    const struct server_body *b = js_body_read(call, wait ? &evacuate_table : &remove_table, true);
    if (b == NULL)
        return;
    struct js_task *task = call_tasks(call, JS_SERVER_REMOVE, 1);
    task->replace =
        (struct js_replace_request){.peer = b->peer,
                                    .id = b->peer_id,
                                    .wait = wait,
                                    .keep_copies = b->midge_keep_copies,
                                    .gives_up_copies = b->has_midge_keep_copies && !b->midge_keep_copies};
    call_run(call);
}

void start_server_remove(struct js_call *call)
{
    start_server_departure(call, false);
}

void start_server_evacuate(struct js_call *call)
{
    start_server_departure(call, true);
}

/* ---- a stream of another account ---- */

struct move_body {
    void *memory;
    slice server, cluster, domain;
    struct codec_json_strings tags;
};

static const struct codec_json_field move_rows[] = {
    FIELD(struct move_body, server, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct move_body, cluster, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct move_body, domain, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct move_body, tags, CODEC_JSON_T_STRINGS, KEEP),
};
static const struct codec_json_table move_table =
    CODEC_JSON_TABLE("server.JSApiMetaServerStreamMoveRequest", struct move_body, move_rows);

/* Reads the account from a subject such as $JS.API.ACCOUNT.STREAM.MOVE.<account>.<stream>. Only the system
 * account may name another account. Returns false if it has ended the call. */
static bool admit_for_account(struct js_call *call, const char *before, slice *account)
{
    slice rest = slice_from(call->r.subject, JS_API_PREFIX.len + strlen(before));
    *account = slice_first(rest, rest.len - call->stream.len - 1);
    if (slice_eq(call->r.account, *account) || slice_eq(call->r.account, call->api->options.system_account))
        return admit_if_clustered(call);
    call_drop(call);
    return false;
}

static struct js_task *task_for(struct js_call *call, enum js_task_kind kind, slice account)
{
    if (catalog_find_account(call->api->options.meta, account) == NULL) {
        call_fail(call, JS_ERR_NO_ACCOUNT);
        return NULL;
    }
    struct js_task *task = call_tasks(call, kind, 1);
    task->account = account;
    return task;
}

void start_account_move(struct js_call *call)
{
    slice account;
    if (!admit_for_account(call, "ACCOUNT.STREAM.MOVE.", &account))
        return;
    const struct move_body *b = js_body_read(call, &move_table, true);
    struct js_task *task = b == NULL ? NULL : task_for(call, JS_MOVE, account);
    if (task == NULL)
        return;
    task->move = (struct js_move_request){b->server, b->cluster, b->domain, b->tags};
    call_run(call);
}

void start_account_cancel_move(struct js_call *call)
{
    slice account;
    if (admit_for_account(call, "ACCOUNT.STREAM.CANCEL_MOVE.", &account) &&
        task_for(call, JS_CANCEL_MOVE, account) != NULL)
        call_run(call);
}
