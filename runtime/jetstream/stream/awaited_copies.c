#include "jetstream/stream/awaited_copies.h"

#include "base/duration.h"
#include "jetstream/config/metadata.h"
#include "jetstream/config/probe.h"
#include "jetstream/stream/stream_private.h"

static bool has_name(const struct byte_buf *names, slice name)
{
    return !names->failed && has_counted(buf_view(names), name);
}

bool is_source_consumer_missing(const struct stream *s)
{
    return s->awaited_copies.names.len > 0 || s->awaited_copies.names.failed;
}

bool must_keep_msgs_for_absent_sources(const struct stream *s)
{
    return is_source_consumer_missing(s) && s->leads;
}

/* Sets the list of awaited consumers to the names in `due`, and frees `due`. It skips consumers that exist,
 * and those of mirrors that have reported that they no longer copy. */
static void set_awaited_consumer_names(struct stream *s, struct byte_buf due)
{
    struct awaited_copies *a = &s->awaited_copies;
    struct byte_buf absent = {.failed = due.failed};
    for (struct byte_reader r = byte_reader_of(buf_view(&due)); !due.failed && reader_left(&r) > 0;) {
        slice name = take_counted(&r);
        if (stream_consumer_find(s, name) == NULL && !has_name(&a->stopped, name))
            buf_counted(&absent, name);
    }
    buf_free(&due);
    buf_free(&a->names);
    a->names = absent;
}

static void resume_retention_if_ready(struct stream *s, bool was_awaiting)
{
    if (was_awaiting && !must_keep_msgs_for_absent_sources(s) && s->config.retention != RETENTION_LIMITS)
        retention_sweep(s, 1);
}

/* Appends the names of the direct consumers, without their random suffix. An external mirror or source has
 * such a consumer while this stream has limits retention. After a change of retention it will request a
 * durable consumer with that shorter name, and may still need the messages that were delivered. */
static void list_direct_consumers(const struct consumer_registry *m, struct byte_buf *due)
{
    for (size_t i = 0; m->internal > 0 && i < m->count; i++) {
        const struct consumer_config *c = m->list[i]->config;
        const uint8_t *dash = c->direct && c->sourcing ? memchr(slice_ptr(c->name), '-', c->name.len) : NULL;
        if (dash != NULL)
            buf_counted(due, slice_first(c->name, (size_t)(dash - c->name.ptr)));
    }
}

void awaited_copies_refresh_consumer_list(struct stream *s)
{
    struct awaited_copies *a = &s->awaited_copies;
    struct byte_buf due = {0};
    bool was_awaiting = must_keep_msgs_for_absent_sources(s);
    if (a->list != NULL && s->config.retention != RETENTION_LIMITS) {
        a->list(a->ctx, &due);
        list_direct_consumers(&s->consumer_registry, &due);
    }
    set_awaited_consumer_names(s, due);
    resume_retention_if_ready(s, was_awaiting);
}

void stream_await_source_consumers(struct stream *s, stream_copies_fn *list, void *ctx)
{
    s->awaited_copies.list = list;
    s->awaited_copies.ctx = ctx;
    awaited_copies_refresh_consumer_list(s);
}

void awaited_copies_refresh_if_due(struct stream *s, int64_t now)
{
    if (!must_keep_msgs_for_absent_sources(s) || now < s->awaited_copies.check_at)
        return;
    s->awaited_copies.check_at = now + NS_PER_SECOND;
    awaited_copies_refresh_consumer_list(s);
}

void awaited_copies_check_new_consumer(struct stream *s, const struct consumer_config *c)
{
    struct awaited_copies *a = &s->awaited_copies;
    bool was_awaiting = must_keep_msgs_for_absent_sources(s);
    if (!is_source_consumer_missing(s))
        return;
    /* A mirror or source checks its origin with a probe consumer (config/probe.h). The probe's name is that
     * of the durable consumer, an underscore and a random suffix. */
    const uint8_t *end = consumer_is_probe(c) ? memrchr(slice_ptr(c->name), '_', c->name.len) : NULL;
    slice name = end != NULL ? slice_first(c->name, (size_t)(end - c->name.ptr)) : c->durable_name;
    if (!has_name(&a->names, name))
        return;
    if (a->stopped.failed) /* The list has lost a name. The stopped mirrors' next probes refill it. */
        buf_free(&a->stopped);
    if (end != NULL && js_metadata_get(&c->metadata, STOPPED_KEY).len > 0)
        buf_counted(&a->stopped, name);
    struct byte_buf due = a->names;
    a->names = (struct byte_buf){0};
    set_awaited_consumer_names(s, due);
    resume_retention_if_ready(s, was_awaiting);
}

void awaited_copies_free(struct awaited_copies *a)
{
    buf_free(&a->names);
    buf_free(&a->stopped);
}
