/* The lists of subjects and of deleted sequences in a stream's info, as a task of the stream's long work. */
#include "jetstream/stream/stream_private.h"

#include "base/memory_admit.h"
#include "store/listing.h"

#include <stdlib.h>

struct list {
    struct codec_out text;
    struct codec_json_writer json;
    bool complete;
};

struct listing {
    struct long_task task;
    struct stream *stream;
    stream_listed_fn done;
    void *ctx;
    size_t budget; /* The remaining budget of the current step. */
    struct list subjects, deleted;
    struct subject_walk walk;
    uint64_t next_deleted, last; /* the sequences that remain to be looked at */
    size_t filter_len;
    uint8_t filter[];
};

static bool add_subject(void *ctx, slice subject, struct subject_entry *entry)
{
    struct list *l = ctx;
    if (l->text.len == 0)
        codec_json_object(&l->json);
    codec_json_key(&l->json, subject);
    codec_json_uint(&l->json, entry->msgs);
    return true;
}

static enum store_rc list_subjects(struct listing *l)
{
    enum store_rc rc = store_list_subjects(l->stream->store, slice_make(l->filter, l->filter_len), &l->walk,
                                           &l->budget, add_subject, &l->subjects);
    l->subjects.complete = rc == STORE_OK;
    if (l->subjects.complete && l->subjects.text.len > 0)
        codec_json_object_end(&l->subjects.json);
    return rc;
}

static bool add_deleted(void *ctx, uint64_t first, uint64_t last)
{
    struct listing *l = ctx;
    for (l->next_deleted = first; l->next_deleted <= last; l->next_deleted++, l->budget--) {
        if (l->budget == 0 || l->next_deleted > l->last)
            return false;
        if (l->deleted.text.len == 0)
            codec_json_array(&l->deleted.json);
        codec_json_uint(&l->deleted.json, l->next_deleted);
    }
    return true;
}

static enum store_rc list_deleted(struct listing *l)
{
    enum store_rc rc = store_deleted_from(l->stream->store, l->next_deleted, add_deleted, l);
    if (rc == STORE_OK && l->budget == 0 && l->next_deleted <= l->last)
        return STORE_MORE;
    if (rc == STORE_OK && l->deleted.text.len > 0)
        codec_json_array_end(&l->deleted.json);
    return rc;
}

static void free_listing(struct long_task *task)
{
    struct listing *l = CONTAINER_OF(task, struct listing, task);
    free(l->subjects.text.ptr);
    free(l->deleted.text.ptr);
    buf_free(&l->walk.at);
    free(l);
}

static void fail(stream_listed_fn done, void *ctx, enum store_rc rc, bool of_deleted)
{
    struct js_failure why = {0};
    if (rc == STORE_NO_MEMORY)
        js_fail(&why, JS_ERR_INSUFFICIENT_RESOURCES);
    else if (rc == STORE_TOO_MANY && !of_deleted)
        js_fail_text(&why, JS_ERR_STREAM_GENERAL, "%s",
                     "subjects_filter matches too many subjects in the tier");
    else if (rc == STORE_TOO_MANY)
        js_fail_text(&why, JS_ERR_STREAM_GENERAL, "deleted_details lists at most %d sequences",
                     STREAM_LISTED_DELETES_MAX);
    else
        js_fail_text(&why, JS_ERR_STREAM_GENERAL, "%s", store_rc_text(rc));
    done(ctx, &why, NULL);
}

static enum long_step listing_step(struct long_task *task, size_t budget, int64_t)
{
    struct listing *l = CONTAINER_OF(task, struct listing, task);
    l->budget = budget;
    const size_t before = l->subjects.text.len + l->deleted.text.len;
    enum store_rc rc = l->subjects.complete ? STORE_OK : tiering_result(l->stream, list_subjects(l));
    if (rc == STORE_OK && !l->deleted.complete)
        rc = tiering_result(l->stream, list_deleted(l));
    /* Each step checks the memory limit, because many STREAM.INFO replies can be growing at once. */
    const size_t grown = l->subjects.text.len + l->deleted.text.len - before;
    if (!codec_out_ok(&l->subjects.text) || !codec_out_ok(&l->deleted.text) ||
        (rc == STORE_MORE && !memory_admits((struct memory_budget *)(uintptr_t)l->stream->options.memory,
                                            MEMORY_FOR_REPLY, (int64_t)grown, 0)))
        rc = STORE_NO_MEMORY;
    if (rc == STORE_MORE || rc == STORE_AGAIN)
        return step_result(rc);
    if (rc == STORE_OK)
        l->done(l->ctx, NULL,
                &(struct stream_lists){codec_out_slice(&l->subjects.text), codec_out_slice(&l->deleted.text),
                                       l->walk.seen});
    else
        fail(l->done, l->ctx, rc, false);
    free_listing(task);
    return LONG_DONE;
}

static void begin_list(struct list *l, bool wanted)
{
    l->text = js_out();
    l->json = codec_json_writer_on(&l->text);
    l->complete = !wanted;
}

void stream_list(struct stream *s, const struct stream_list_options *o, stream_listed_fn done, void *ctx,
                 int64_t now)
{
    struct store_state st;
    store_state(s->store, &st);
    bool too_many = o->deleted && st.num_deleted > STREAM_LISTED_DELETES_MAX;
    struct listing *l = too_many ? NULL : malloc(sizeof *l + o->subjects.len);
    if (l == NULL) {
        fail(done, ctx, too_many ? STORE_TOO_MANY : STORE_NO_MEMORY, true);
        return;
    }
    *l = (struct listing){.task = {.step = listing_step, .cancel = free_listing},
                          .stream = s,
                          .done = done,
                          .ctx = ctx,
                          .walk = {.offset = o->offset, .limit = o->limit},
                          .last = st.last,
                          .filter_len = o->subjects.len};
    memcpy(l->filter, slice_ptr(o->subjects), o->subjects.len);
    begin_list(&l->subjects, o->subjects.len > 0);
    begin_list(&l->deleted, o->deleted);
    stream_start_task(s, &l->task, now);
}
