/* The body of a stream group's snapshots: docs/spec/jetstream-cluster.md 5.7.
 *
 * What Go's format has no place for goes into the *extension*: the identity of a source named "$midge", which
 * other servers carry and never use. Its bytes are a version, the policy record and the stream's history. The
 * stream's facts and the manifest of a tier travel in the same way. */
#include "jetstream/group_log/stream_group_private.h"
#include "jetstream/stream/history.h"

#include <stdlib.h>

enum {
    HEAD = 2,
    WITH_SOURCES = 2,
    NUMBERS = 5 /* The number of varints between the head and the sources. */
};

/* This name cannot clash with a real source's, which has two spaces. */
#define EXTENSION SLICE_LIT("$midge")
/* The identity field of this pseudo-source holds stream_last_time. */
#define LAST_TIME         SLICE_LIT("$midge.time")
#define EXTENSION_VERSION 1
#define MANIFEST          SLICE_LIT("$midge.tier")

/* ---- writing ---- */

struct told {
    struct byte_buf list;
    uint64_t count;
    bool unread_too; /* Sources at position 0 are listed too. */
};

static void put_source(void *ctx, slice name, uint64_t seq, slice identity)
{
    struct told *t = ctx;
    if (seq == 0 && !t->unread_too)
        return;
    buf_counted(&t->list, name);
    buf_uv(&t->list, seq);
    buf_counted(&t->list, identity);
    t->count++;
}

static void put_extension(const struct stream_group *g, struct told *t)
{
    SCOPED_BUF bytes = {0};
    buf_u8(&bytes, EXTENSION_VERSION);
    group_policy_write(g, &bytes);
    stream_history_write(g->stream, &bytes);
    put_source(t, EXTENSION, 0, buf_view(&bytes));
    bytes.len = 0;
    stream_facts_write(g->stream, &bytes);
    put_source(t, STREAM_FACTS_SOURCE, 0, buf_view(&bytes));
    if (stream_config(g->stream)->sources.count > 0) {
        bytes.len = 0;
        buf_u64(&bytes, (uint64_t)stream_last_time(g->stream));
        put_source(t, LAST_TIME, 0, buf_view(&bytes));
    }
    t->list.failed |= bytes.failed;
}

static void put_manifest(const struct stream_group *g, struct told *t)
{
    SCOPED_BUF bytes = {0};
    stream_tier_encode(g->stream, &bytes);
    t->list.failed |= bytes.failed;
    if (bytes.len > 0 || bytes.failed)
        put_source(t, MANIFEST, 1, buf_view(&bytes));
}

/* Inserts the list of sources into an encoded state of version 1, which makes it version 2. Replaces
 * *state. */
static enum store_rc insert(const struct told *t, uint8_t **state, size_t *len)
{
    slice plain = slice_make(*state, *len);
    struct byte_reader r = byte_reader_of(slice_from(plain, HEAD));
    struct byte_buf all = {0};
    for (int i = 0; i < NUMBERS; i++)
        take_uv(&r);
    size_t at = (size_t)(r.p - plain.ptr);
    buf_u8(&all, plain.ptr[0]);
    buf_u8(&all, WITH_SOURCES);
    buf_slice(&all, slice_make(plain.ptr + HEAD, at - HEAD));
    buf_uv(&all, t->count);
    buf_slice(&all, buf_view(&t->list));
    buf_slice(&all, slice_from(plain, at));
    if (all.failed) {
        buf_free(&all);
        return STORE_NO_MEMORY;
    }
    free(*state);
    *state = all.ptr;
    *len = all.len;
    return STORE_OK;
}

/* A Go server replaces the positions of all its sources by those of a snapshot that names any source. So a
 * snapshot names none, not even the extension, until every position is known. */
enum store_rc group_encode(const struct stream_group *g, uint8_t **state, size_t *len)
{
    bool extends = g->sink.may_extend != NULL && g->sink.may_extend(g->sink.ctx);
    struct told t = {.unread_too = extends};
    enum store_rc rc = store_encode_state(stream_store(g->stream), g->failed, state, len);
    if (rc != STORE_OK)
        return rc;
    bool has_sources = (extends || g->snapshots_sources) && stream_knows_positions(g->stream);
    if (has_sources)
        stream_each_source(g->stream, &t, put_source);
    if (has_sources && extends)
        put_extension(g, &t);
    put_manifest(g, &t); /* A group with a tier has no Go server. */
    if (t.count > 0)
        rc = t.list.failed ? STORE_NO_MEMORY : insert(&t, state, len);
    buf_free(&t.list);
    return rc;
}

/* ---- reading ---- */

struct restoring {
    struct stream *stream;
    uint64_t last;
    bool failed;
};

static void restore_source_position(void *ctx, slice name, uint64_t seq, slice identity)
{
    struct restoring *r = ctx;
    struct byte_reader bytes = byte_reader_of(identity);
    if (slice_eq(name, LAST_TIME))
        stream_restore_last_time(r->stream, (int64_t)take_u64(&bytes));
    else if (memchr(slice_ptr(name), ' ', name.len) != NULL)
        r->failed |= !stream_restore_position(r->stream, name, seq, identity, r->last);
}

/* A snapshot in the older JSON form has no sources. */
static void each_source(slice state, stream_state_source_fn fn, void *ctx)
{
    struct stream_state_head head;
    slice blocks;
    (void)stream_state_get_head(state, &head, &blocks, fn, ctx);
}

struct lookup {
    slice name, identity;
};

static void match_name(void *ctx, slice name, uint64_t, slice identity)
{
    struct lookup *l = ctx;
    if (slice_eq(name, l->name))
        l->identity = identity;
}

static slice identity_of(slice state, slice name)
{
    struct lookup l = {.name = name};
    each_source(state, match_name, &l);
    return l.identity;
}

slice group_manifest_of(slice state)
{
    return identity_of(state, MANIFEST);
}

slice group_facts_of(slice state)
{
    return identity_of(state, STREAM_FACTS_SOURCE);
}

enum store_rc group_restore(struct stream_group *g, slice state, uint64_t last)
{
    struct restoring positions = {.stream = g->stream, .last = last};
    slice extension = identity_of(state, EXTENSION);
    extension =
        extension.len > 0 && extension.ptr[0] == EXTENSION_VERSION ? slice_from(extension, 1) : SLICE_EMPTY;
    struct byte_reader r = byte_reader_of(extension);
    enum store_rc rc = extension.len > 0 ? group_policy_read(g, &r) : stream_set_policy(g->stream, NULL);
    if (rc == STORE_OK)
        rc = stream_facts_read(g->stream, group_facts_of(state), last);
    if (rc != STORE_OK)
        return rc;
    each_source(state, restore_source_position, &positions);
    if (positions.failed)
        return STORE_NO_MEMORY;
    return stream_history_read(g->stream, slice_make(r.p, reader_left(&r)), last) ? STORE_OK
                                                                                  : STORE_BAD_STATE;
}
