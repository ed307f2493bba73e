/* Reports to the sink how the assignment table has changed since the last report. */
#include "jetstream/assignments/meta_engine_private.h"

#include "base/must.h"

#include <stdio.h>
#include <stdlib.h>

/* Returns false if the change is deferred, and so must not count as reported. */
static bool report(const struct meta_engine *e, struct meta_change *c, bool has_group,
                   const struct asset_group *group)
{
    c->member = has_group && asset_group_has(group, e->self);
    if (c->effect != META_REMOVED)
        c->effect = c->stopped != NULL ? META_STOP : c->member ? META_RUN : META_ELSEWHERE;
    if (e->sink.change != NULL && !e->deferred)
        e->sink.change(e->sink.ctx, c);
    return !e->deferred;
}

/* ---- a stream ---- */

static void forget_stream(struct stream_node *s)
{
    struct stream_assignment *reported = s->reported;
    s->reported = NULL;
    if (reported != s->shown.now)
        stream_assignment_free(reported);
}

static void forget_consumer(struct consumer_node *c)
{
    struct consumer_assignment *reported = c->reported;
    c->reported = NULL;
    if (reported != c->shown.now)
        consumer_assignment_free(reported);
    consumer_assignment_free(c->removed);
    c->removed = NULL;
}

static bool stream_has_gone(const struct stream_node *s)
{
    return s->removed != NULL || (s->reported != NULL && s->shown.now == NULL);
}

/* Reports the removal of a stream, which includes its consumers. A newer stream may already have its name. */
static void report_stream_gone(struct meta_engine *e, struct stream_node *s)
{
    struct stream_assignment *removed = s->removed;
    bool gone = stream_has_gone(s);
    if (gone) {
        const struct stream_assignment *how = removed != NULL ? removed : s->reported;
        struct meta_change c = {
            .effect = META_REMOVED, .account = s->shown.account, .stream = how, .old_stream = s->reported};
        if (!report(e, &c, how->has_group, &how->group))
            return;
        forget_stream(s);
        for (size_t i = 0; i < s->shown.consumers.count; i++)
            forget_consumer(consumer_node_at(s, i));
    }
    s->removed = NULL;
    stream_assignment_free(removed);
}

/* Marks all consumers as unreported. When a stream is assigned to this server, perhaps again, its consumers
 * must be reported again. */
static void forget_consumers(struct stream_node *s)
{
    for (size_t i = 0; i < s->shown.consumers.count; i++) {
        struct consumer_node *c = consumer_node_at(s, i);
        if (c->reported != c->shown.now)
            consumer_assignment_free(c->reported);
        c->reported = NULL;
    }
}

static void report_stream(struct meta_engine *e, struct stream_node *s)
{
    struct stream_assignment *now = stream_now(s), *old = s->reported;
    if (now == NULL || now == old || e->deferred)
        return;
    if (asset_group_has(&now->group, e->self) && (old == NULL || !asset_group_has(&old->group, e->self)))
        forget_consumers(s);
    struct meta_change c = {
        .account = s->shown.account, .stream = now, .old_stream = old, .stopped = s->shown.stopped};
    if (!report(e, &c, now->has_group, &now->group))
        return;
    s->reported = now;
    stream_assignment_free(old);
}

/* ---- a consumer ---- */

static void report_consumer_gone(struct meta_engine *e, struct stream_node *s, struct consumer_node *c)
{
    bool gone = c->removed != NULL || (c->reported != NULL && c->shown.now == NULL);
    if (gone && s->shown.now != NULL) {
        const struct consumer_assignment *how = c->removed != NULL ? c->removed : c->reported;
        struct meta_change change = {.effect = META_REMOVED,
                                     .account = s->shown.account,
                                     .stream = s->shown.now,
                                     .consumer = how,
                                     .old_stream = s->reported,
                                     .old_consumer = c->reported};
        if (!report(e, &change, how->has_group, &how->group))
            return;
        forget_consumer(c);
    }
    consumer_assignment_free(c->removed);
    c->removed = NULL;
}

static void report_consumer(struct meta_engine *e, struct stream_node *s, struct consumer_node *c)
{
    struct consumer_assignment *now = consumer_now(c), *old = c->reported;
    if (now == NULL || now == old)
        return;
    struct meta_change change = {.account = s->shown.account,
                                 .stream = s->shown.now,
                                 .consumer = now,
                                 .old_stream = s->reported,
                                 .old_consumer = old,
                                 .stopped = c->shown.stopped != NULL ? c->shown.stopped : s->shown.stopped};
    /* A consumer can only run on a server of its stream. */
    if (!report(e, &change, now->has_group && asset_group_has(&s->shown.now->group, e->self), &now->group))
        return;
    c->reported = now;
    consumer_assignment_free(old);
}

static void report_consumers(struct meta_engine *e, struct stream_node *s)
{
    for (size_t i = s->shown.consumers.count; i-- > 0;)
        report_consumer(e, s, consumer_node_at(s, i));
}

/* ---- unsupported assets ---- */

/* Stops the stream if the consumer cannot run on this server. */
static void stop_stream_if_unsupported(struct stream_node *s, const struct consumer_node *c)
{
    char text[JS_NAME_MAX + 64];
    if (c->shown.stopped == NULL || s->shown.now == NULL || s->shown.stopped != NULL)
        return;
    snprintf(text, sizeof(text), "stopped - unsupported consumer \"%.*s\"", (int)c->shown.name.len,
             (const char *)c->shown.name.ptr);
    s->shown.stopped = must_strdup(text);
}

/* ---- reporting a single change ---- */

static void clean_consumer(struct stream_node *s, struct consumer_node *c)
{
    if (c->shown.now == NULL && c->reported == NULL && c->removed == NULL)
        meta_node_drop_consumer(s, c);
}

static void clean_stream(struct meta_engine *e, struct stream_node *s)
{
    for (size_t i = s->shown.consumers.count; i-- > 0;)
        clean_consumer(s, consumer_node_at(s, i));
    if (s->shown.now == NULL && s->reported == NULL && s->removed == NULL)
        meta_node_drop_stream(&e->accounts, s);
}

void meta_report_stream(struct meta_engine *e, struct stream_node *s)
{
    bool gone = s->shown.now == NULL;
    report_stream_gone(e, s);
    report_stream(e, s);
    if (gone)
        clean_stream(e, s);
    else
        report_consumers(e, s);
}

void meta_report_consumer(struct meta_engine *e, struct stream_node *s, struct consumer_node *c)
{
    bool ran = s->shown.stopped == NULL;
    stop_stream_if_unsupported(s, c);
    if (ran && s->shown.stopped != NULL) { /* This consumer has just stopped the stream. */
        struct meta_change change = {.account = s->shown.account,
                                     .stream = s->shown.now,
                                     .old_stream = s->reported,
                                     .stopped = s->shown.stopped};
        report(e, &change, s->shown.now->has_group, &s->shown.now->group);
    }
    report_consumer_gone(e, s, c);
    report_consumer(e, s, c);
    clean_consumer(s, c);
}

/* ---- reporting all staged changes ---- */

typedef void (*stream_step)(struct meta_engine *, struct stream_node *);

/* Calls `step` for each stream. It iterates backwards because a step may remove the current stream. */
static void each_stream(struct meta_engine *e, stream_step step)
{
    for (size_t i = e->accounts.count; i-- > 0;) {
        struct account_node *a = e->accounts.items[i].value;
        for (size_t j = a->streams.count; j-- > 0;)
            step(e, stream_node_at(a, j));
    }
}

static void check_all_supported(struct meta_engine *, struct stream_node *s)
{
    for (size_t i = 0; i < s->shown.consumers.count; i++)
        stop_stream_if_unsupported(s, consumer_node_at(s, i));
}

/* Reports the removed consumers of a stream that still exists. The removal of a stream covers its
 * consumers. */
static void report_consumers_gone(struct meta_engine *e, struct stream_node *s)
{
    bool stays = s->shown.now != NULL && !stream_has_gone(s);
    for (size_t i = s->shown.consumers.count; stays && i-- > 0;)
        report_consumer_gone(e, s, consumer_node_at(s, i));
}

static void report_new_stream(struct meta_engine *e, struct stream_node *s)
{
    if (s->reported == NULL)
        report_stream(e, s);
}

void meta_engine_stage(struct meta_engine *e, bool start)
{
    e->staged = true;
    e->start = start;
}

void meta_engine_defer(struct meta_engine *e)
{
    e->staged = e->deferred = true;
}

bool meta_engine_settle(struct meta_engine *e)
{
    e->deferred = e->staged = e->start = false;
    if (e->failed)
        return false;
    each_stream(e, check_all_supported);
    each_stream(e, report_consumers_gone);
    each_stream(e, report_stream_gone);
    each_stream(e, report_new_stream);
    each_stream(e, report_stream);
    each_stream(e, report_consumers);
    each_stream(e, clean_stream);
    return !e->deferred;
}
