/* The API's requests to remove messages: purges, deletes and erases.
 *
 * A removal can run out of file descriptors when part of it is already durable, so an error reply would
 * mislead. An unreplicated stream therefore replies with that error only if nothing has changed yet.
 * Otherwise it *postpones* the request: it retries at each maintenance, and replies after the attempt that
 * succeeds. A replicated stream needs no such retry, because its Raft log repeats the removal. */
#include "jetstream/stream/stream_private.h"

#include "base/list.h"
#include "base/must.h"
#include "base/turn_work.h"
#include "jetstream/stream/purge_report_private.h"
#include "jetstream/stream/shortage.h"
#include "store/listing.h"
#include "store/repeat.h"

#include <inttypes.h>
#include <midge/subject.h>
#include <stdlib.h>

/* A request that has no reply yet. This is the first member of struct purge and of struct deletion. */
struct removal_request {
    struct removal_request *next, **link;
    struct stream *stream;
    stream_done_fn done;
    void *ctx;
    void (*repeat)(struct removal_request *, int64_t now);
    /* The request removes no message above this sequence. It is the stream's last sequence at the first
     * attempt, or lower after a rollback. */
    uint64_t through;
    bool has_begun; /* The request may have changed the store. */
    bool is_postponed;
    bool is_repeated;
};

static void track(struct stream *s, struct removal_request *r)
{
    r->stream = s;
    DLIST_PUSH(&s->removal_requests, r, next, link);
}

static void reply(struct removal_request *r, const struct js_failure *why, uint64_t count)
{
    DLIST_UNLINK(r, next, link);
    r->done(r->ctx, why, count);
    free(r);
}

/* Replies with the error, or postpones the request if an unreplicated stream has run out of file descriptors
 * after the removal began. */
static void fail(struct removal_request *r, const struct js_failure *why, uint64_t count)
{
    struct stream *s = r->stream;
    if (!r->has_begun || is_replicated(s) || !js_failure_is_fd_shortage(why)) {
        reply(r, why, count);
        return;
    }
    if (!r->is_repeated)
        stream_log(s, 2, "Stream '%.*s' will complete a removal when it has file descriptors again",
                   (int)s->config.name.len, (const char *)s->config.name.ptr);
    r->is_postponed = true;
    s->postponed_removals++;
    stream_wake(s, STREAM_NOW); /* The next turn schedules the maintenance that repeats the request. */
}

static void on_removal_durable(void *request, const struct js_failure *why, uint64_t count)
{
    if (why != NULL)
        fail(request, why, count);
    else
        reply(request, NULL, count);
}

void removals_retry_postponed(struct stream *s, int64_t now)
{
    struct removal_request *due = NULL;
    /* An attempt can end other requests, so the loop must not keep a pointer to one. */
    for (struct removal_request *r = s->removal_requests, *next; s->postponed_removals > 0; r = next) {
        next = r->next;
        if (!r->is_postponed)
            continue;
        r->is_postponed = false;
        r->is_repeated = true;
        s->postponed_removals--;
        DLIST_UNLINK(r, next, link);
        DLIST_PUSH(&due, r, next, link);
    }
    while (due != NULL) {
        struct removal_request *r = due;
        DLIST_UNLINK(r, next, link);
        track(s, r);
        r->repeat(r, now);
        stream_wake(s, STREAM_NOW); /* The next turn commits the attempt. */
    }
}

void removals_clamp_to_last_seq(struct stream *s, uint64_t last)
{
    for (struct removal_request *r = s->removal_requests; r != NULL; r = r->next)
        r->through = r->through < last ? r->through : last;
}

/* Recovers the store from any earlier write failure, so that this attempt does not report the old error. */
static enum store_rc prepare_removal_attempt(struct removal_request *r, int64_t now)
{
    struct stream *s = r->stream;
    const enum store_rc rc = is_replicated(s) ? STORE_OK : store_reload_if_failed(store_local(s->store));
    if (rc != STORE_OK)
        return rc;
    if (!is_replicated(s))
        stream_roll_back(s, now);
    if (!r->is_repeated || r->through > stream_last(s))
        r->through = stream_last(s);
    return STORE_OK;
}

static uint64_t written(const struct stream *s)
{
    struct store_progress p;
    store_progress(s->store, &p);
    return p.written;
}

/* ---- purges ---- */

/* A purge in progress. Purges run one at a time, the oldest first. */
struct purge {
    struct removal_request request;
    struct purge *next;
    struct store_cursor cursor;
    uint64_t asked_below, asked_keep;
    uint64_t below, keep;   /* the arguments of store_purge_piece in the current attempt */
    uint64_t msgs, last;    /* the stream's message count and last sequence before the current attempt */
    uint64_t purged_before; /* the messages that earlier attempts have purged */
    uint64_t purged_now;    /* the messages that the last attempt has purged, which a rollback may restore */
    struct purge_list list; /* what the present step has removed */
    bool unlisted;          /* the store has changed in a way that the list does not show */
    size_t filter_len;
    uint8_t filter[];
};

/* Reads from the store what a purge has removed. A purge takes the oldest matches, so every match below the
 * first remaining one is gone. The request does not show the range: `keep`, a sequence past the end, a
 * failure and messages that arrive meanwhile all make it differ from the result. */
static struct stream_purged purge_result(struct stream *s, slice filter)
{
    struct store_state st;
    store_state(s->store, &st);
    struct store_subject_state left = {.msgs = st.msgs, .first = st.first};
    enum store_rc rc = STORE_OK;
    if (filter.len > 0)
        rc = codec_subject_has_wildcard(filter) ? store_filtered_state(s->store, filter, 0, &left)
                                                : store_subject_state(s->store, filter, &left);
    if (rc == STORE_NOT_FOUND || (rc == STORE_OK && left.msgs == 0))
        return (struct stream_purged){.filter = filter, .first = 1, .last = st.last};
    if (rc == STORE_OK && left.first > 0)
        return (struct stream_purged){.filter = filter, .first = 1, .last = left.first - 1};
    return (struct stream_purged){.first = 1, .last = st.last, .some = true};
}

/* Returns what a purge has removed. If purge_result would have to walk a large subject index, the range is
 * derived from the request instead. */
static struct stream_purged purged_range(struct stream *s, const struct purge *p, enum store_rc rc)
{
    const slice filter = slice_make(p->filter, p->filter_len);
    const struct store_filter f = {.subjects = &filter, .count = 1};
    if (filter.len == 0 || s->tier != NULL || store_list_cost(s->store, f) <= TURN_SHARE)
        return purge_result(s, filter);
    if (rc != STORE_OK || p->keep > 0)
        return (struct stream_purged){.first = 1, .last = stream_last(s), .some = true};
    uint64_t last = p->below > 0 && p->below <= p->last ? p->below - 1 : p->last;
    return (struct stream_purged){.filter = filter, .first = 1, .last = last};
}

void purge_note_change(struct stream *s, int64_t msgs, uint64_t seq, slice subject)
{
    struct purge *p = s->purges;
    p->unlisted = p->unlisted || msgs != -1 || seq == 0 || !purge_list_add(&p->list, seq, subject);
}

static void end_purge_attempt(struct stream *s, struct purge *p, enum store_rc rc, int64_t now)
{
    struct js_failure why = {0};
    if ((rc == STORE_OK || p->request.has_begun) &&
        (s->consumer_registry.count > 0 || s->consumer_registry.holder != NULL)) {
        const struct stream_purged gone = purged_range(s, p, rc);
        bool listed = rc == STORE_OK && !p->unlisted && p->list.count == p->cursor.count;
        registry_report_purge(s, (struct purge_report){gone, listed ? &p->list : NULL}, now);
    }
    buf_free(&p->list.entries);
    p->purged_now += p->cursor.count;
    store_abandon(s->store, &p->cursor);
    p->cursor = (struct store_cursor){0};
    if (rc == STORE_OK) {
        stream_when_durable(s, on_removal_durable, p, p->purged_before + p->purged_now);
    } else {
        js_fail_text(&why, JS_ERR_STREAM_PURGE_FAILED, "%s", store_rc_text(rc));
        /* Once the purge has begun, the number of removed messages is unknown, which UINT64_MAX reports. */
        fail(&p->request, &why, p->request.has_begun ? UINT64_MAX : 0);
    }
}

/* Before a purge is retried, adds the previous attempt's removals to its total, except those that a rollback
 * has undone. The result is an estimate from the stream's message count, which other removals lower too. */
static void update_purged_count(struct purge *p, const struct store_state *st)
{
    const int64_t gone = (int64_t)(p->msgs - st->msgs) + (int64_t)(st->last - p->last);
    if (gone > 0)
        p->purged_before += (uint64_t)gone < p->purged_now ? (uint64_t)gone : p->purged_now;
    p->purged_now = 0;
}

/* Limits a retried purge to the messages that the first attempt would have removed. Newer messages must stay,
 * because the client may have timed out and published again. */
static enum store_rc exclude_later_messages(struct stream *s, struct purge *p)
{
    TURN_EXEMPT(); /* This needs no time limit: it counts only messages newer than the first attempt. */
    struct store_subject_state later = {0};
    const slice filter = p->filter_len > 0 ? slice_make(p->filter, p->filter_len) : SLICE_LIT(">");
    if (p->keep == 0) {
        p->below = p->below > 0 ? p->below : p->request.through + 1;
        return STORE_OK;
    }
    const enum store_rc rc = store_filtered_state(s->store, filter, p->request.through + 1, &later);
    p->keep += later.msgs < UINT64_MAX - p->keep ? later.msgs : 0;
    return rc;
}

static enum store_rc begin_purge_attempt(struct stream *s, struct purge *p, int64_t now)
{
    struct store_state st;
    const enum store_rc rc = prepare_removal_attempt(&p->request, now);
    if (rc != STORE_OK)
        return rc;
    store_state(s->store, &st);
    if (p->request.is_repeated)
        update_purged_count(p, &st);
    p->msgs = st.msgs;
    p->last = st.last;
    p->below = p->asked_below;
    p->keep = p->asked_keep;
    return st.last > p->request.through ? exclude_later_messages(s, p) : STORE_OK;
}

static enum store_rc purge_within_budget(struct stream *s, struct purge *p, size_t budget)
{
    const uint64_t before = written(s);
    s->purging = true;
    const enum store_rc rc = store_purge_piece(s->store, slice_make(p->filter, p->filter_len), p->below,
                                               p->keep, budget, &p->cursor);
    s->purging = false;
    s->view.removal_mark = written(s);
    p->request.has_begun |= written(s) != before || p->cursor.count > 0;
    return rc;
}

bool purge_step(struct stream *s, size_t budget, int64_t now)
{
    struct purge *p = s->purges;
    if (p == NULL || stream_defers_changes(s))
        return false;
    enum store_rc rc = p->cursor.work == NULL ? begin_purge_attempt(s, p, now) : STORE_OK;
    stream_report_removals(s, now); /* Queued removals would make the list of purged messages unusable. */
    if (rc == STORE_OK)
        rc = purge_within_budget(s, p, budget);
    if (rc == STORE_MORE || rc == STORE_AGAIN) {
        /* The list is only valid for a single step, because consumers count and deliver between steps. */
        p->unlisted |= p->list.count > 0;
        return rc == STORE_MORE;
    }
    s->purges = p->next;
    end_purge_attempt(s, p, rc, now);
    return s->purges != NULL;
}

static void queue_purge(struct removal_request *r, int64_t now)
{
    struct purge *p = CONTAINER_OF(r, struct purge, request), **end = &r->stream->purges;
    struct stream *s = r->stream;
    p->next = NULL;
    p->list = (struct purge_list){0};
    p->unlisted = r->is_repeated;
    while (*end != NULL)
        end = &(*end)->next;
    *end = p;
    if (purge_step(s, turn_allows(LONG_STEP_BUDGET), now))
        stream_wake(s, STREAM_NOW);
}

void removals_free_requests(struct stream *s)
{
    for (struct purge *p = s->purges; p != NULL; p = p->next) {
        store_abandon(s->store, &p->cursor);
        buf_free(&p->list.entries);
    }
    s->purges = NULL;
    for (struct removal_request *r; (r = s->removal_requests) != NULL; free(r))
        s->removal_requests = r->next;
    s->postponed_removals = 0;
}

/* Returns true if the stream allows the request. Sets `why` and returns false if the stream is sealed or
 * `denied` is set. */
static bool request_is_allowed(const struct stream *s, bool denied, enum js_error error, const char *text,
                               struct js_failure *why)
{
    if (s->config.sealed)
        return js_fail(why, JS_ERR_STREAM_SEALED);
    return !denied || js_fail_text(why, error, "%s", text);
}

void stream_purge(struct stream *s, const struct stream_purge_request *r, stream_done_fn done, void *ctx,
                  int64_t now)
{
    struct js_failure why = {0};
    struct purge *p = malloc(sizeof(*p) + r->filter.len);
    stream_roll_back(s, now);
    bool allowed = r->decided || request_is_allowed(s, s->config.deny_purge, JS_ERR_STREAM_PURGE_FAILED,
                                                    "stream purge not permitted", &why);
    if (allowed && p == NULL)
        js_fail_text(&why, JS_ERR_STREAM_PURGE_FAILED, "%s", store_rc_text(STORE_NO_MEMORY));
    if (!allowed || p == NULL) {
        free(p);
        done(ctx, &why, 0);
        return;
    }
    *p = (struct purge){.request = {.done = done, .ctx = ctx, .repeat = queue_purge},
                        .asked_below = r->seq,
                        .asked_keep = r->keep,
                        .filter_len = r->filter.len};
    memcpy(p->filter, slice_ptr(r->filter), r->filter.len);
    track(s, &p->request);
    queue_purge(&p->request, now);
}

/* ---- deletes and erases ---- */

struct deletion {
    struct removal_request request;
    uint64_t seq;
    bool erase;
};

enum store_rc remove_one(struct stream *s, uint64_t seq, bool erase, struct js_failure *why, bool *removed)
{
    struct store_state st;
    enum store_rc rc = store_remove(s->store, seq, erase ? STORE_REMOVE_ERASE : STORE_REMOVE, removed);
    if (rc == STORE_OK && erase && (*removed || is_replicated(s)))
        history_forget_erased_message(s, seq);
    if (rc == STORE_OK && *removed)
        return rc;
    *removed = false;
    store_state(s->store, &st);
    if (why == NULL)
        return rc;
    if (rc == STORE_OK && (s->config.storage == STORE_MEMORY || (seq >= st.first && seq <= st.last)))
        js_fail_text(why, JS_ERR_SEQUENCE_NOT_FOUND, "%" PRIu64, seq);
    else
        js_fail_text(why, JS_ERR_STREAM_MSG_DELETE_FAILED, "%s",
                     store_rc_text(rc == STORE_OK ? STORE_NOT_FOUND : rc));
    return rc;
}

/* Completes a deletion whose earlier attempt may have removed the message without overwriting it. */
static enum store_rc repeat_deletion(struct stream *s, const struct deletion *d)
{
    bool removed;
    if (d->seq >
        d->request.through) /* A rollback has removed the message, and another may now have its sequence. */
        return STORE_OK;
    enum store_rc rc = remove_one(s, d->seq, d->erase, NULL, &removed);
    if (rc != STORE_OK || removed || !d->erase)
        return rc;
    rc = store_overwrite_removed_message(store_local(s->store), d->seq);
    if (rc == STORE_OK)
        history_forget_erased_message(s, d->seq);
    return rc;
}

static void attempt_deletion(struct removal_request *r, int64_t now)
{
    const struct deletion *d = CONTAINER_OF(r, struct deletion, request);
    struct stream *s = r->stream;
    struct js_failure why = {0};
    bool removed = false;
    enum store_rc rc = prepare_removal_attempt(r, now);
    const uint64_t before = written(s);
    s->on_request++;
    if (rc == STORE_OK)
        rc = r->is_repeated ? repeat_deletion(s, d) : remove_one(s, d->seq, d->erase, &why, &removed);
    s->on_request--;
    s->view.removal_mark = written(s);
    r->has_begun |= removed || written(s) != before;
    if (removed || (r->is_repeated && rc == STORE_OK)) {
        stream_when_durable(s, on_removal_durable, r, 1);
        return;
    }
    if (why.error == JS_OK)
        js_fail_text(&why, JS_ERR_STREAM_MSG_DELETE_FAILED, "%s", store_rc_text(rc));
    fail(r, &why, 0);
}

void stream_remove(struct stream *s, uint64_t seq, bool erase, stream_done_fn done, void *ctx, int64_t now)
{
    struct js_failure why = {0};
    stream_roll_back(s, now);
    if (!request_is_allowed(s, s->config.deny_delete, JS_ERR_STREAM_MSG_DELETE_FAILED,
                            "message delete not permitted", &why)) {
        done(ctx, &why, 0);
        return;
    }
    struct deletion *d = must_malloc(sizeof *d);
    *d = (struct deletion){{.done = done, .ctx = ctx, .repeat = attempt_deletion}, seq, erase};
    track(s, &d->request);
    attempt_deletion(&d->request, now);
}
