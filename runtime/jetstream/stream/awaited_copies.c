#include "jetstream/stream/awaited_copies.h"

#include "base/duration.h"
#include "jetstream/config/metadata.h"
#include "jetstream/config/probe.h"
#include "jetstream/stream/stream_private.h"

static bool has_name(const struct byte_buf *names, slice name)
{
    for (struct byte_reader r = byte_reader_of(buf_view(names)); !names->failed && reader_left(&r) > 0;) {
        if (slice_eq(take_bytes(&r, take_uv(&r)), name))
            return true;
    }
    return false;
}

static void put_name(struct byte_buf *names, slice name)
{
    buf_uv(names, name.len);
    buf_bytes(names, slice_ptr(name), name.len);
}

bool source_consumers_are_absent(const struct stream *s)
{
    return s->awaited_copies.names.len > 0 || s->awaited_copies.names.failed;
}

bool source_consumers_are_awaited(const struct stream *s)
{
    return source_consumers_are_absent(s) && s->leads;
}

/* Frees `due`, the list of all expected consumers. */
static void await_absent_consumers(struct stream *s, struct byte_buf due)
{
    struct awaited_copies *a = &s->awaited_copies;
    struct byte_buf absent = {.failed = due.failed};
    for (struct byte_reader r = byte_reader_of(buf_view(&due)); !due.failed && reader_left(&r) > 0;) {
        slice name = take_bytes(&r, take_uv(&r));
        if (stream_consumer_find(s, name) == NULL && !has_name(&a->stopped, name))
            put_name(&absent, name);
    }
    buf_free(&due);
    buf_free(&a->names);
    a->names = absent;
}

static void resume_retention_if_wait_ended(struct stream *s, bool was_awaiting)
{
    if (was_awaiting && !source_consumers_are_awaited(s) && s->config.retention != RETENTION_LIMITS)
        retention_sweep(s, 1);
}

/* Under limits retention, external mirrors and sources use direct consumers named NAME-RANDOM, and will next
 * request the durable NAME. They may have refused messages that the direct consumers delivered. */
static void list_direct_consumers(const struct consumer_registry *m, struct byte_buf *due)
{
    for (size_t i = 0; m->internal > 0 && i < m->count; i++) {
        const struct consumer_config *c = m->list[i]->config;
        const uint8_t *dash = c->direct && c->sourcing ? memchr(slice_ptr(c->name), '-', c->name.len) : NULL;
        if (dash != NULL)
            put_name(due, slice_first(c->name, (size_t)(dash - c->name.ptr)));
    }
}

void awaited_copies_refresh_consumer_list(struct stream *s)
{
    struct awaited_copies *a = &s->awaited_copies;
    struct byte_buf due = {0};
    bool was_awaiting = source_consumers_are_awaited(s);
    if (a->list != NULL && s->config.retention != RETENTION_LIMITS) {
        a->list(a->ctx, &due);
        list_direct_consumers(&s->consumer_registry, &due);
    }
    await_absent_consumers(s, due);
    resume_retention_if_wait_ended(s, was_awaiting);
}

void stream_await_source_consumers(struct stream *s, stream_copies_fn *list, void *ctx)
{
    s->awaited_copies.list = list;
    s->awaited_copies.ctx = ctx;
    awaited_copies_refresh_consumer_list(s);
}

void awaited_copies_turn(struct stream *s, int64_t now)
{
    if (!source_consumers_are_awaited(s) || now < s->awaited_copies.check_at)
        return;
    s->awaited_copies.check_at = now + NS_PER_SECOND;
    awaited_copies_refresh_consumer_list(s);
}

void awaited_copies_on_consumer_joined(struct stream *s, const struct consumer_config *c)
{
    struct awaited_copies *a = &s->awaited_copies;
    bool was_awaiting = source_consumers_are_awaited(s);
    if (!source_consumers_are_absent(s))
        return;
    /* The name of a probe is that of the durable consumer, an underscore and a random suffix. */
    const uint8_t *end = consumer_is_probe(c) ? memrchr(slice_ptr(c->name), '_', c->name.len) : NULL;
    slice name = end != NULL ? slice_first(c->name, (size_t)(end - c->name.ptr)) : c->durable_name;
    if (!has_name(&a->names, name))
        return;
    if (a->stopped.failed) /* After an allocation failure the list is refilled by the mirrors' next probes. */
        buf_free(&a->stopped);
    if (end != NULL && js_metadata_get(&c->metadata, STOPPED_KEY).len > 0)
        put_name(&a->stopped, name);
    struct byte_buf due = a->names;
    a->names = (struct byte_buf){0};
    await_absent_consumers(s, due);
    resume_retention_if_wait_ended(s, was_awaiting);
}

void awaited_copies_free(struct awaited_copies *a)
{
    buf_free(&a->names);
    buf_free(&a->stopped);
}
