/* Requests for the names or infos of streams and consumers, one page at a time. */
#include "base/must.h"
#include "jetstream/api/api_private.h"
#include "jetstream/config/fields.h"
#include <midge/subject.h>
#include <stdlib.h>

enum { NAMES_LIMIT = 1024, LIST_LIMIT = 256, FOUND_MAX = 256 };

struct page_body {
    void *memory;
    int64_t offset;
    slice subject;
};

static const struct codec_json_field page_rows[] = {
    FIELD(struct page_body, offset, CODEC_JSON_T_INT, KEEP),
    FIELD(struct page_body, subject, CODEC_JSON_T_STRING, KEEP),
};
static const struct codec_json_table names_table =
    CODEC_JSON_TABLE("server.JSApiStreamNamesRequest", struct page_body, page_rows);
static const struct codec_json_table list_table =
    CODEC_JSON_TABLE("server.JSApiStreamListRequest", struct page_body, page_rows);
/* A request for consumers has only `offset`, and no subject filter. */
static const struct codec_json_table consumers_table = {"server.JSApiConsumersRequest", page_rows, 1,
                                                        sizeof(struct page_body)};

/* The streams or consumers on one page of a reply. */
struct page {
    const struct page_body *body;
    struct named items[NAMES_LIMIT];
    size_t count;
};

/* Parses the paging request into `p`. Returns false if it has ended the call. */
static bool read_page(struct js_call *call, const struct codec_json_table *table, struct page *p)
{
    static const struct page_body first = {.offset = 0};
    p->count = 0;
    p->body = js_body_is_json(call->r.data) ? js_body_read(call, table, true) : &first;
    return p->body != NULL;
}

/* Counts a matching item in the total, and adds it to the page if it lies within the offset and the limit. */
static void count_and_add_to_page(struct js_call *call, struct page *p, const struct named *item,
                                  size_t limit)
{
    uint64_t offset = p->body->offset > 0 ? (uint64_t)p->body->offset : 0;
    if (call->total++ >= offset && p->count < limit)
        p->items[p->count++] = *item;
    call->offset = offset < call->total ? offset : call->total;
}

static bool has_subject(const struct stream_config *c, slice subject)
{
    for (size_t i = 0; i < c->subjects.count; i++) {
        if (codec_subject_collide(c->subjects.items[i], subject))
            return true;
    }
    return subject.len == 0;
}

/* The streams that a search by subject has found. Beyond FOUND_MAX only `count` grows. */
struct found_streams {
    struct named items[FOUND_MAX];
    size_t count;
};

static void add_found_stream(void *ctx, const void *owner)
{
    struct found_streams *f = ctx;
    const struct catalog_stream *s = owner;
    if (!s->hidden && f->count++ < FOUND_MAX)
        f->items[f->count - 1] = (struct named){.name = s->name, .value = (void *)(uintptr_t)s};
}

static int by_name(const void *a, const void *b)
{
    return slice_cmp(((const struct named *)a)->name, ((const struct named *)b)->name);
}

/* Returns false, without listing any, if so many streams match that scanning them all is faster. */
static bool list_streams_by_subject_index(struct js_call *call, struct page *p,
                                          const struct catalog_account *a, size_t limit)
{
    struct found_streams found;
    found.count = 0;
    subject_owners_each(&a->subject_owners, p->body->subject, add_found_stream, &found);
    if (found.count > FOUND_MAX)
        return false;
    qsort(found.items, found.count, sizeof found.items[0], by_name);
    for (size_t i = 0; i < found.count; i++) {
        if (i == 0 || found.items[i].value != found.items[i - 1].value)
            count_and_add_to_page(call, p, &found.items[i], limit);
    }
    return true;
}

static void find_streams(struct js_call *call, struct page *p, const struct catalog_account *a, size_t limit)
{
    if (codec_subject_is_subscription(p->body->subject) && list_streams_by_subject_index(call, p, a, limit))
        return;
    for (size_t i = 0; i < a->streams.count; i++) {
        const struct catalog_stream *s = a->streams.items[i].value;
        if (!s->hidden && has_subject(&s->config, p->body->subject))
            count_and_add_to_page(call, p, &a->streams.items[i], limit);
    }
}

static void find_consumers(struct js_call *call, struct page *p, const struct catalog_stream *s, size_t limit)
{
    for (size_t i = 0; s != NULL && i < s->consumers.count; i++) {
        const struct catalog_consumer *c = s->consumers.items[i].value;
        if (!c->config.direct)
            count_and_add_to_page(call, p, &s->consumers.items[i], limit);
    }
}

static struct codec_json_writer begin_page(const struct js_call *call, struct codec_out *out, size_t limit,
                                           const char *list)
{
    struct codec_json_writer w = reply_begin(call, out);
    codec_json_put_uint(&w, "total", call->total);
    codec_json_put_uint(&w, "offset", call->offset);
    codec_json_put_uint(&w, "limit", limit);
    codec_json_key(&w, slice_str(list));
    return w;
}

/* Collects the streams or consumers that cannot run, for the members `missing` and `offline` of a reply. */
struct absent {
    struct codec_out missing, offline;
    struct codec_json_writer names, reasons;
    size_t count;
};

static void absent_begin(struct absent *a)
{
    a->missing = MUST_OUT;
    a->offline = MUST_OUT;
    a->names = codec_json_writer_on(&a->missing);
    a->reasons = codec_json_writer_on(&a->offline);
    a->count = 0;
}

static void absent_add(struct absent *a, slice name, const char *why)
{
    if (a->count++ == 0) {
        codec_json_array(&a->names);
        codec_json_object(&a->reasons);
    }
    codec_json_string(&a->names, name);
    codec_json_key(&a->reasons, name);
    codec_json_string(&a->reasons, slice_str(why));
}

/* Writes the JSON members "missing" and "offline" into call->tail, and frees their buffers. */
static void write_missing_and_offline_lists(struct js_call *call, struct absent *a)
{
    if (a->count > 0) {
        codec_json_array_end(&a->names);
        codec_json_object_end(&a->reasons);
        call->tail = MUST_OUT;
        struct codec_json_writer w = codec_json_writer_on(&call->tail);
        codec_json_key(&w, SLICE_LIT("missing"));
        codec_json_raw(&w, codec_out_slice(&a->missing));
        codec_json_key(&w, SLICE_LIT("offline"));
        codec_json_raw(&w, codec_out_slice(&a->offline));
    }
    free(a->missing.ptr);
    free(a->offline.ptr);
}

/* Adds the stored streams that could not be recovered to the first page of all streams. Their subjects are
 * not known. They do not count toward the total, because clients ask for pages until they have that many
 * entries. The name "*" stands for those beyond the limit. */
static void add_failed_streams(const struct js_call *call, const struct page *p, struct absent *to)
{
    const struct js_api_sink *sink = &call->api->options.sink;
    struct js_failed_stream all[NAMES_LIMIT + 1];
    if (sink->failed_streams == NULL || p->body->offset > 0 ||
        (p->body->subject.len > 0 && !slice_eq_str(p->body->subject, ">")))
        return;
    size_t count = sink->failed_streams(sink->ctx, call->r.account, all, NAMES_LIMIT + 1);
    all[NAMES_LIMIT] = (struct js_failed_stream){.name = SLICE_LIT("*")};
    for (size_t i = 0; i < count; i++)
        absent_add(to, all[i].name, all[i].is_missing ? JS_STREAM_MISSING_TEXT : "could not be recovered");
}

/* ----------------------------------------------------------------------------------------------- names */

/* The Go server has null for no streams, and [] for no consumers. */
static void answer_names(struct js_call *call, const struct page *p, const char *list, bool null)
{
    struct codec_out out;
    struct codec_json_writer w = begin_page(call, &out, NAMES_LIMIT, list);
    if (p->count == 0 && null) {
        codec_json_null(&w);
    } else {
        codec_json_array(&w);
        for (size_t i = 0; i < p->count; i++)
            codec_json_string(&w, p->items[i].name);
        codec_json_array_end(&w);
    }
    reply_fields(&w, codec_out_slice(&call->tail));
    reply_end(call, &w);
}

void start_stream_names(struct js_call *call)
{
    const struct catalog_account *a = call_admit(call);
    struct page p;
    if (a == NULL || !read_page(call, &names_table, &p))
        return;
    find_streams(call, &p, a, NAMES_LIMIT);
    struct absent absent;
    absent_begin(&absent);
    add_failed_streams(call, &p, &absent);
    write_missing_and_offline_lists(call, &absent);
    answer_names(call, &p, "streams", true);
}

/* Admits the call, parses the paging request and finds the stream, which may be offline. An unknown stream is
 * an error, except with `unless`, which leaves `*s` NULL. Returns false if it has ended the call. */
static bool begin_consumer_page(struct js_call *call, struct page *p, bool unless,
                                const struct catalog_stream **s)
{
    if (call_admit(call) == NULL || !read_page(call, &consumers_table, p))
        return false;
    *s = call_stream(call);
    if (*s != NULL || unless)
        return true;
    call_fail(call, JS_ERR_STREAM_NOT_FOUND);
    return false;
}

void start_consumer_names(struct js_call *call)
{
    struct page p;
    const struct catalog_stream *s;
    if (!begin_consumer_page(call, &p, false, &s))
        return;
    find_consumers(call, &p, s, NAMES_LIMIT);
    answer_names(call, &p, "consumers", false);
}

/* ----------------------------------------------------------------------------------------------- infos */

static const char *why_offline(const struct named *item, enum js_task_kind kind)
{
    return kind == JS_STREAM_INFO ? ((const struct catalog_stream *)item->value)->offline
                                  : ((const struct catalog_consumer *)item->value)->offline;
}

/* Runs an info task for each item on the page. The names are copied, because a stream or consumer may be
 * deleted before its task completes. */
static void run_info_tasks(struct js_call *call, const struct page *p, enum js_task_kind kind)
{
    size_t room = 0, n = 0;
    struct absent absent;
    for (size_t i = 0; i < p->count; i++)
        room += p->items[i].name.len;
    struct js_task *tasks = call_tasks(call, kind, p->count + 1);
    uint8_t *to = call->names = must_malloc(room + 1);
    absent_begin(&absent);
    for (size_t i = 0; i < p->count; i++) {
        slice name = p->items[i].name;
        const char *offline = why_offline(&p->items[i], kind);
        if (offline != NULL) {
            absent_add(&absent, name, offline);
            continue;
        }
        slice copy = slice_make(memcpy(to, name.ptr, name.len), name.len);
        to += name.len;
        *(kind == JS_STREAM_INFO ? &tasks[n].stream : &tasks[n].consumer) = copy;
        tasks[n++].info = (struct js_info_request){.deleted = false};
    }
    if (kind == JS_STREAM_INFO)
        add_failed_streams(call, p, &absent);
    write_missing_and_offline_lists(call, &absent);
    call->task_count = n;
    call_run(call);
}

/* Lists the streams or consumers that have given no info under "missing". If some are offline, call->tail
 * already begins with that array, and its names follow these. */
static void add_missing_names(struct js_call *call)
{
    struct codec_out tail = MUST_OUT;
    struct codec_json_writer w = codec_json_writer_on(&tail);
    codec_json_key(&w, SLICE_LIT("missing"));
    codec_json_array(&w);
    size_t opening = tail.len;
    for (size_t i = 0; i < call->task_count; i++) {
        const struct js_task *t = &call->tasks[i];
        if (call->silent[i])
            codec_json_string(&w, t->kind == JS_CONSUMER_INFO ? t->consumer : t->stream);
    }
    if (call->tail.len == 0) {
        codec_json_array_end(&w);
    } else {
        codec_out_byte(&tail, ',');
        codec_out_put(&tail, slice_from(codec_out_slice(&call->tail), opening));
    }
    free(call->tail.ptr);
    call->tail = tail;
}

static void answer_list(struct js_call *call, const char *list)
{
    struct codec_out out;
    if (call->silent != NULL)
        add_missing_names(call);
    bool whole = call->failure.error == JS_OK;
    for (size_t i = 0; i < call->task_count; i++)
        whole &= codec_out_ok(&call->texts[i]);
    if (!whole) {
        call_fail(call, JS_ERR_INSUFFICIENT_RESOURCES);
        return;
    }
    struct codec_json_writer w = begin_page(call, &out, LIST_LIMIT, list);
    codec_json_array(&w);
    for (size_t i = 0; i < call->task_count; i++) {
        if (call->texts[i].len > 0)
            codec_json_raw(&w, codec_out_slice(&call->texts[i]));
    }
    codec_json_array_end(&w);
    reply_fields(&w, codec_out_slice(&call->tail));
    reply_end(call, &w);
}

void start_stream_list(struct js_call *call)
{
    const struct catalog_account *a = call_admit(call);
    struct page p;
    if (a == NULL || !read_page(call, &list_table, &p))
        return;
    find_streams(call, &p, a, LIST_LIMIT);
    run_info_tasks(call, &p, JS_STREAM_INFO);
}

/* A stream that has been deleted meanwhile is left out of the list. */
void gather_stream(struct js_call *call, size_t task, const struct js_task_result *answer)
{
    if (answer->object.len > 0 || answer->failure != NULL)
        gather_consumer(call, task, answer);
    if (answer->object.len > 0 || (answer->failure != NULL && answer->cluster.len == 0))
        return;
    const struct catalog_account *a = call_account(call);
    const struct catalog_stream *s = a == NULL ? NULL : catalog_stream(a, call->tasks[task].stream);
    if (s == NULL)
        return;
    call->texts[task] = js_out();
    struct codec_json_writer w = codec_json_writer_on(&call->texts[task]);
    codec_json_object(&w);
    reply_stream_info(call->api, call->now, &w, s, answer,
                      call->api->options.clustered ? STREAM_DOMAIN | STREAM_CLUSTER : STREAM_DOMAIN);
    codec_json_object_end(&w);
}

void finish_stream_list(struct js_call *call, const struct js_task_result *)
{
    answer_list(call, "streams");
}

void start_consumer_list(struct js_call *call)
{
    struct page p;
    const struct catalog_stream *s;
    /* In a cluster, an unknown stream has an empty list. */
    if (!begin_consumer_page(call, &p, call->api->options.clustered, &s))
        return;
    find_consumers(call, &p, s, LIST_LIMIT);
    run_info_tasks(call, &p, JS_CONSUMER_INFO);
}

void gather_consumer(struct js_call *call, size_t task, const struct js_task_result *answer)
{
    if (answer->failure != NULL) {
        bool exists =
            answer->failure->error == JS_ERR_CLUSTER_INCOMPLETE ||
            (answer->failure->error == JS_ERR_STREAM_GENERAL && !js_failure_is_memory(answer->failure));
        if (exists && call->silent == NULL)
            call->silent = must_calloc(call->task_count, sizeof(*call->silent));
        if (exists)
            call->silent[task] = true;
        else if (js_failure_is_memory(answer->failure))
            call->failure = *answer->failure; /* The list would lack this entry without saying so. */
        if (answer->object.len == 0)
            return;
    }
    call->texts[task] = js_out();
    codec_out_put(&call->texts[task], answer->object);
}

void finish_consumer_list(struct js_call *call, const struct js_task_result *)
{
    answer_list(call, "consumers");
}
