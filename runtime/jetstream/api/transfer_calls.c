/* The start and the end of backups and restores (docs/spec/jetstream-api.md 12). */
#include "jetstream/api/advisory.h"
#include "jetstream/api/api_private.h"
#include "jetstream/api/bodies.h"
#include "jetstream/config/reserved.h"
#include "jetstream/config/fields.h"
#include <ctype.h>
#include <midge/headers.h>
#include <midge/subject.h>
#include <stdlib.h>

enum {
    CHUNK_LEAST = 1 << 10,
    CHUNK_DEFAULT = 128 << 10,
    CHUNK_MOST = 1 << 20,
    WINDOW_DEFAULT = 8 << 20,
    WINDOW_MOST = 32 << 20,
};

static int64_t clamp(int64_t v, int64_t otherwise, int64_t least, int64_t most)
{
    v = v == 0 ? otherwise : v;
    return v < least ? least : v > most ? most : v;
}

/* ------------------------------------------------------------------------------------------------ snapshot
 */

static const struct codec_json_field snapshot_rows[] = {
    FIELD(struct snapshot_body, deliver_subject, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct snapshot_body, no_consumers, CODEC_JSON_T_BOOL, KEEP),
    FIELD(struct snapshot_body, chunk_size, CODEC_JSON_T_INT, KEEP),
    FIELD(struct snapshot_body, window_size, CODEC_JSON_T_INT, KEEP),
    FIELD(struct snapshot_body, jsck, CODEC_JSON_T_BOOL, KEEP),
    FIELD(struct snapshot_body, midge_runs, CODEC_JSON_T_BOOL, KEEP),
    FIELD(struct snapshot_body, midge_lease, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct snapshot_body, midge_release, CODEC_JSON_T_STRING, KEEP),
};
const struct codec_json_table snapshot_body_table =
    CODEC_JSON_TABLE("server.JSApiStreamSnapshotRequest", struct snapshot_body, snapshot_rows);

static bool is_lease_id(slice id)
{
    size_t i = 0;
    while (i < id.len && id.ptr[i] < 0x80 && isalnum(id.ptr[i]))
        i++;
    return i == id.len && i <= JS_LEASE_ID_MAX;
}

void start_stream_snapshot(struct js_call *call)
{
    if (call_admit(call) == NULL)
        return;
    if (js_body_is_empty(call->r.data)) {
        call_fail(call, JS_ERR_BAD_REQUEST);
        return;
    }
    const struct catalog_stream *s = call_need_stream(call);
    const struct snapshot_body *b = s == NULL ? NULL : js_body_read(call, &snapshot_body_table, true);
    if (b == NULL)
        return;
    bool releases = b->midge_release.len > 0;
    slice lease = releases ? b->midge_release : b->midge_lease;
    if (!is_lease_id(lease) || (releases && b->midge_lease.len + b->deliver_subject.len > 0)) {
        call_fail(call, JS_ERR_BAD_REQUEST);
        return;
    }
    if ((lease.len == 0 || b->deliver_subject.len > 0) &&
        (!codec_subject_is_destination(b->deliver_subject) || js_subject_is_reserved(b->deliver_subject))) {
        call_fail(call, JS_ERR_SNAPSHOT_DELIVER_SUBJECT_INVALID);
        return;
    }
    struct js_task *task = call_tasks(call, JS_STREAM_SNAPSHOT, 1);
    int64_t chunk = clamp(b->chunk_size, CHUNK_DEFAULT, CHUNK_LEAST, CHUNK_MOST);
    task->snapshot =
        (struct js_snapshot_request){.deliver_subject = b->deliver_subject,
                                     .lease = lease,
                                     .releases = releases,
                                     .chunk_size = chunk,
                                     .window_size = clamp(b->window_size, WINDOW_DEFAULT, chunk, WINDOW_MOST),
                                     .no_consumers = b->no_consumers || releases,
                                     .check = b->jsck,
                                     .runs = b->midge_runs};
    call->serial = s->serial;
    call_run(call);
}

void finish_stream_snapshot(struct js_call *call, const struct js_task_result *answer)
{
    const struct catalog_stream *s = call_stream(call);
    if (call_failed(call, answer))
        return;
    if (s == NULL || s->serial != call->serial) {
        call_fail(call, JS_ERR_STREAM_NOT_FOUND);
        return;
    }
    struct codec_out out;
    struct codec_json_writer w = reply_begin(call, &out);
    codec_json_key(&w, SLICE_LIT("config"));
    stream_config_write(&w, &s->config);
    codec_json_key(&w, SLICE_LIT("state"));
    codec_json_raw(&w, answer->state);
    if (call->tasks->snapshot.deliver_subject.len > 0)
        advise_snapshot_create(call, answer->state);
    reply_end(call, &w);
}

/* ------------------------------------------------------------------------------------------------- restore
 */

static const struct codec_json_field restore_rows[] = {
    FIELD_FIXED(struct restore_body, config, &stream_config_table),
    FIELD(struct restore_body, state, CODEC_JSON_T_RAW, KEEP),
};
const struct codec_json_table restore_body_table =
    CODEC_JSON_TABLE("server.JSApiStreamRestoreRequest", struct restore_body, restore_rows);

struct announced_state {
    void *memory;
    uint64_t bytes;
};
static const struct codec_json_field announced_rows[] = {
    FIELD(struct announced_state, bytes, CODEC_JSON_T_UINT, KEEP)};
static const struct codec_json_table announced_table =
    CODEC_JSON_TABLE("server.StreamState", struct announced_state, announced_rows);

/* Returns the bytes that a state announces, or 0 if it cannot be read. */
static uint64_t announced_bytes(slice state)
{
    struct announced_state s = {.memory = NULL};
    uint64_t bytes =
        js_document_read(&announced_table, &s, state, false, &(struct js_failure){0}) ? s.bytes : 0;
    js_document_free(&announced_table, &s);
    return bytes;
}

/* The catalog has a stream whose metadata could be read, although its store did not open. Its files stay
 * until the upload is complete. */
static void drop_failed_stream(const struct js_call *call, struct catalog_account *a)
{
    struct catalog_stream *s = catalog_stream(a, call->stream);
    if (s != NULL && !s->hidden && call_stream_has_failed(call))
        catalog_stream_drop(s);
}

/* Reserves the stream's name with a hidden catalog entry until the restore ends. Returns NULL with
 * call->failure set if that fails. */
static struct catalog_stream *reserve(struct js_call *call, struct catalog_account *a,
                                      struct stream_config *c)
{
    struct catalog_stream *s = NULL;
    if (c->name.len == 0)
        c->name = call->stream;
    if (!slice_eq(c->name, call->stream))
        js_fail(&call->failure, JS_ERR_STREAM_MISMATCH);
    else if (js_name_has_separator(c->name))
        js_fail(&call->failure, JS_ERR_STREAM_NAME_CONTAINS_PATH_SEPARATORS);
    else {
        drop_failed_stream(call, a);
        s = catalog_stream_restore(a, c, call->now, &call->failure);
    }
    return s;
}

void start_stream_restore(struct js_call *call)
{
    struct catalog_account *a = call_admit(call);
    if (a == NULL)
        return;
    if (js_body_is_empty(call->r.data)) {
        call_fail(call, JS_ERR_BAD_REQUEST);
        return;
    }
    struct restore_body *b = js_body_read(call, &restore_body_table, true);
    if (b == NULL)
        return;
    uint64_t bytes = announced_bytes(b->state); /* The catalog takes the body's memory, and may free it. */
    struct catalog_stream *s = call_has_memory_to_create(call) ? reserve(call, a, &b->config) : NULL;
    struct stream_config copy;
    if (s == NULL) {
        call_refuse(call);
        return;
    }
    if (!stream_config_copy(&copy, &s->config)) {
        catalog_stream_drop(s);
        call_fail(call, JS_ERR_INSUFFICIENT_RESOURCES);
        return;
    }
    struct js_task *task = call_tasks(call, JS_STREAM_RESTORE, 1);
    task->stream_config = copy;
    task->restore = (struct js_restore_request){.bytes = bytes};
    (void)codec_headers_get_unchecked(call->r.hdr, SLICE_LIT(JS_HOME_HEADER), &task->restore.cluster);
    call_run(call);
}

void finish_stream_restore(struct js_call *call, const struct js_task_result *answer)
{
    const struct catalog_account *a = call_account(call);
    struct catalog_stream *s = a == NULL ? NULL : catalog_stream(a, call->stream);
    if (answer->failure != NULL && s != NULL && s->hidden)
        catalog_stream_drop(s);
    if (call_failed(call, answer))
        return;
    advise_restore_create(call);
    struct codec_out out;
    struct codec_json_writer w = reply_begin(call, &out);
    codec_json_key(&w, SLICE_LIT("deliver_subject"));
    codec_json_raw(&w, answer->object);
    reply_end(call, &w);
}

static void answer_restored(struct js_api *api, const struct js_transfer *t, const struct catalog_stream *s,
                            int64_t now)
{
    const struct js_api_sink *sink = &api->options.sink;
    SCOPED_OUT out = js_out();
    struct codec_json_writer w = codec_json_writer_on(&out);
    codec_json_object(&w);
    reply_type(&w, "stream_create_response");
    if (t->answer->failure != NULL) {
        codec_json_key(&w, SLICE_LIT("error"));
        js_failure_write(&w, t->answer->failure);
    } else {
        reply_stream_info(api, now, &w, s, t->answer, STREAM_VERSIONS);
    }
    codec_json_object_end(&w);
    if (codec_out_ok(&out))
        sink->send(sink->ctx, t->account, t->reply, SLICE_EMPTY, codec_out_slice(&out), SLICE_EMPTY);
}

void js_api_restore_dropped(struct js_api *api, const struct js_transfer *t)
{
    if (t->answer->failure != NULL && t->reply.len > 0)
        answer_restored(api, t, NULL, 0);
}

void js_api_restore_ended(struct js_api *api, const struct js_transfer *t, bool silent, int64_t now)
{
    struct catalog_stream *s = catalog_find_stream(api->options.meta, t->account, t->stream);
    if (s == NULL || !s->hidden) { /* The account was purged, or has lost JetStream. */
        js_api_restore_dropped(api, t);
        return;
    }
    if (t->answer->failure == NULL) {
        s->hidden = false;
        s->created = t->created == STORE_TIME_NONE ? s->created : t->created;
        advise_stream_restored(api, t, now);
    }
    if (!silent)
        advise_restore_complete(api, t, now);
    if (!silent && t->reply.len > 0)
        answer_restored(api, t, s, now);
    if (t->answer->failure != NULL)
        catalog_stream_drop(s);
}
