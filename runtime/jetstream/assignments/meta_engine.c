/* The assignment table, and how entries change it. */
#include "jetstream/assignments/meta_engine_private.h"

#include "base/must.h"

#include <assert.h>
#include <stdlib.h>

/* ---- nodes ---- */

/* Allocates `size` zeroed bytes followed by a copy of the name, which it returns in `*copy`. */
static void *alloc_with_name(size_t size, slice name, slice *copy)
{
    uint8_t *p = must_calloc(1, size + name.len);
    *copy = slice_make(memcpy(p + size, slice_ptr(name), name.len), name.len);
    return p;
}

static void consumer_node_free(struct consumer_node *c)
{
    if (c->reported != c->shown.now)
        consumer_assignment_free(c->reported);
    consumer_assignment_free(consumer_now(c));
    consumer_assignment_free(c->removed);
    free(c->shown.stopped);
    free(c);
}

static void stream_node_free(struct stream_node *s)
{
    for (size_t i = 0; i < s->shown.consumers.count; i++)
        consumer_node_free(consumer_node_at(s, i));
    free(s->shown.consumers.items);
    if (s->reported != s->shown.now)
        stream_assignment_free(s->reported);
    stream_assignment_free(stream_now(s));
    stream_assignment_free(s->removed);
    free(s->shown.stopped);
    free(s);
}

void meta_nodes_free(struct names *accounts)
{
    for (size_t i = 0; i < accounts->count; i++) {
        struct account_node *a = accounts->items[i].value;
        for (size_t j = 0; j < a->streams.count; j++)
            stream_node_free(stream_node_at(a, j));
        free(a->streams.items);
        free(a);
    }
    free(accounts->items);
    *accounts = (struct names){0};
}

struct account_node *meta_node_account(struct names *accounts, slice name)
{
    struct account_node *a = names_get(accounts, name);
    slice copy;
    if (a != NULL)
        return a;
    a = alloc_with_name(sizeof(*a), name, &copy);
    a->name = copy;
    names_put(accounts, a->name, a);
    return a;
}

struct stream_node *meta_node_stream(struct account_node *a, slice name)
{
    struct stream_node *s = names_get(&a->streams, name);
    slice copy;
    if (s != NULL)
        return s;
    s = alloc_with_name(sizeof(*s), name, &copy);
    s->shown.name = copy;
    s->shown.account = a->name;
    names_put(&a->streams, s->shown.name, s);
    return s;
}

struct consumer_node *meta_node_consumer(struct stream_node *s, slice name)
{
    struct consumer_node *c = names_get(&s->shown.consumers, name);
    slice copy;
    if (c != NULL)
        return c;
    c = alloc_with_name(sizeof(*c), name, &copy);
    c->shown.name = copy;
    names_put(&s->shown.consumers, c->shown.name, c);
    return c;
}

void meta_node_drop_consumer(struct stream_node *s, struct consumer_node *c)
{
    assert(names_get(&s->shown.consumers, c->shown.name) == c);
    names_take(&s->shown.consumers, c->shown.name);
    consumer_node_free(c);
}

void meta_node_drop_stream(struct names *accounts, struct stream_node *s)
{
    struct account_node *a = names_get(accounts, s->shown.account);
    assert(a != NULL && names_get(&a->streams, s->shown.name) == s);
    names_take(&a->streams, s->shown.name);
    stream_node_free(s);
    if (a->streams.count > 0)
        return;
    names_take(accounts, a->name);
    free(a->streams.items);
    free(a);
}

/* Sets `*stopped` to a copy of `unsupported` unless it is set already. Clears it if `there` is false, which
 * means that the stream or consumer has no assignment. */
static void update_stop_reason(char **stopped, bool there, const char *unsupported)
{
    if (!there) {
        free(*stopped);
        *stopped = NULL;
    } else if (*stopped == NULL && unsupported != NULL) {
        *stopped = must_strdup(unsupported);
        return;
    }
}

void meta_node_put_stream(struct stream_node *s, struct stream_assignment *a)
{
    struct stream_assignment *old = stream_now(s);
    assert(a == NULL || slice_eq(a->config.name, s->shown.name));
    s->shown.now = a;
    if (old != s->reported)
        stream_assignment_free(old);
    update_stop_reason(&s->shown.stopped, a != NULL, a == NULL ? NULL : a->unsupported);
}

void meta_node_put_consumer(struct consumer_node *c, struct consumer_assignment *a)
{
    struct consumer_assignment *old = consumer_now(c);
    assert(a == NULL || slice_eq(a->name, c->shown.name));
    c->shown.now = a;
    if (old != c->reported)
        consumer_assignment_free(old);
    update_stop_reason(&c->shown.stopped, a != NULL, a == NULL ? NULL : a->unsupported);
}

/* ---- lifecycle ---- */

struct meta_engine *meta_engine_new(slice self, const struct meta_sink *sink)
{
    struct meta_engine *e = must_calloc(1, sizeof(*e));
    assert(self.len <= sizeof(e->id));
    e->sink = *sink;
    e->self = slice_make(memcpy(e->id, slice_ptr(self), self.len), self.len);
    return e;
}

static void fork_stream(struct names *accounts, const struct stream_node *from)
{
    struct account_node *a = meta_node_account(accounts, from->shown.account);
    struct stream_node *to = meta_node_stream(a, from->shown.name);
    meta_node_put_stream(to, stream_assignment_ref(stream_now(from)));
    to->reported = stream_now(to);
    for (size_t i = 0; i < from->shown.consumers.count; i++) {
        const struct consumer_node *c = consumer_node_at(from, i);
        if (c->shown.now == NULL)
            continue;
        struct consumer_node *copy = meta_node_consumer(to, c->shown.name);
        meta_node_put_consumer(copy, consumer_assignment_ref(consumer_now(c)));
        copy->reported = consumer_now(copy);
    }
}

struct meta_engine *meta_engine_fork(const struct meta_engine *e, const struct meta_sink *sink)
{
    struct meta_engine *copy = meta_engine_new(e->self, sink);
    for (size_t i = 0; i < e->accounts.count; i++) {
        const struct account_node *a = e->accounts.items[i].value;
        for (size_t j = 0; j < a->streams.count; j++) {
            const struct stream_node *s = stream_node_at(a, j);
            if (s->shown.now != NULL)
                fork_stream(&copy->accounts, s);
        }
    }
    return copy;
}

void meta_engine_free(struct meta_engine *e)
{
    if (e == NULL)
        return;
    meta_nodes_free(&e->accounts);
    free(e);
}

bool meta_engine_fail(struct meta_engine *e, struct js_failure *why)
{
    if (!e->failed)
        e->why = *why;
    else
        *why = e->why;
    e->failed = why->error != JS_ERR_INSUFFICIENT_RESOURCES;
    return false;
}

bool meta_engine_has_failed(const struct meta_engine *e)
{
    return e->failed;
}

bool meta_engine_no_memory(struct meta_engine *e, struct js_failure *why)
{
    js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES);
    return meta_engine_fail(e, why);
}

/* ---- entries ---- */

static struct stream_node *find_stream(const struct meta_engine *e, slice account, slice stream)
{
    const struct account_node *a = names_get(&e->accounts, account);
    return a == NULL ? NULL : names_get(&a->streams, stream);
}

static struct stream_node *need_stream(struct meta_engine *e, const struct stream_assignment *a)
{
    struct account_node *account = meta_node_account(&e->accounts, client_info_owner(&a->client));
    return meta_node_stream(account, a->config.name);
}

void meta_engine_old_entries(struct meta_engine *e, bool old)
{
    e->old_entries = old;
}

void meta_engine_old_restores(struct meta_engine *e, int64_t before)
{
    e->old_restores = before;
}

/* Returns whether this server was already a member of the same group before an update. */
static bool stays_member(const struct meta_engine *e, const struct asset_group *old,
                         const struct asset_group *next)
{
    return slice_eq(old->name, next->name) && asset_group_has(old, e->self);
}

void meta_engine_note_restored(struct meta_engine *e, slice account, slice stream)
{
    stream_now(find_stream(e, account, stream))->recovered = true;
}

static void assign_stream(struct meta_engine *e, struct stream_assignment *a, bool update)
{
    struct stream_node *s = find_stream(e, client_info_owner(&a->client), a->config.name);
    if (update && (s == NULL || s->shown.now == NULL)) { /* An update of a deleted stream is ignored. */
        stream_assignment_free(a);
        return;
    }
    s = need_stream(e, a);
    const struct stream_assignment *old = s->shown.now;
    bool is_old_restore =
        a->restore_state.len > 0 && e->old_restores != 0 && js_time_ns(a->created) < e->old_restores;
    a->predates_start =
        e->old_entries || (old == NULL && is_old_restore) ||
        (old != NULL && (old->recovered || old->predates_start) && stays_member(e, &old->group, &a->group));
    meta_node_put_stream(s, a);
    if (!e->staged)
        meta_report_stream(e, s);
}

/* Applies the removal of a stream. It is reported even if the table lacks the stream, which may be on disk
 * after a restart. Of several staged removals the first is kept, because this server may have that stream. */
static void remove_stream(struct meta_engine *e, struct stream_assignment *a)
{
    struct stream_node *s = need_stream(e, a);
    for (size_t i = 0; i < s->shown.consumers.count; i++)
        meta_node_put_consumer(consumer_node_at(s, i), NULL);
    meta_node_put_stream(s, NULL);
    if (s->removed == NULL)
        s->removed = a;
    else
        stream_assignment_free(a);
    if (!e->staged)
        meta_report_stream(e, s);
}

/* Finds or creates a consumer's node. Returns NULL if its stream does not exist. */
static struct consumer_node *ensure_consumer_node(const struct meta_engine *e,
                                                  const struct consumer_assignment *a, struct stream_node **s)
{
    *s = find_stream(e, client_info_owner(&a->client), a->stream_name);
    return *s == NULL || (*s)->shown.now == NULL ? NULL : meta_node_consumer(*s, a->name);
}

static void assign_consumer(struct meta_engine *e, struct consumer_assignment *a)
{
    struct stream_node *s;
    struct consumer_node *c = ensure_consumer_node(e, a, &s);
    if (c == NULL) {
        consumer_assignment_free(a);
        return;
    }
    const struct consumer_assignment *old = c->shown.now;
    a->predates_start = e->old_entries || (old != NULL && (old->recovered || old->predates_start) &&
                                           stays_member(e, &old->group, &a->group));
    meta_node_put_consumer(c, a);
    if (!e->staged)
        meta_report_consumer(e, s, c);
}

static void remove_consumer(struct meta_engine *e, struct consumer_assignment *a)
{
    struct stream_node *s;
    struct consumer_node *c = ensure_consumer_node(e, a, &s);
    /* Ignore the removal if the name now belongs to a newer consumer. */
    if (c == NULL || (c->shown.now != NULL && consumer_is_another(c->shown.now, a))) {
        consumer_assignment_free(a);
        return;
    }
    meta_node_put_consumer(c, NULL);
    if (c->removed == NULL)
        c->removed = a;
    else
        consumer_assignment_free(a);
    if (!e->staged)
        meta_report_consumer(e, s, c);
}

static bool apply_stream(struct meta_engine *e, enum meta_op op, slice body, struct js_failure *why)
{
    struct stream_assignment *a = stream_assignment_read(body, why);
    if (a == NULL)
        return meta_engine_fail(e, why);
    a->recovered = e->start;
    if (op == META_REMOVE_STREAM)
        remove_stream(e, a);
    else
        assign_stream(e, a, op == META_UPDATE_STREAM);
    return true;
}

static bool apply_consumer(struct meta_engine *e, enum meta_op op, slice body, struct js_failure *why)
{
    struct consumer_assignment *a = consumer_assignment_read(op, body, why);
    if (a == NULL)
        return meta_engine_fail(e, why);
    a->recovered = e->start;
    (op == META_REMOVE_CONSUMER ? remove_consumer : assign_consumer)(e, a);
    return true;
}

bool meta_engine_apply(struct meta_engine *e, slice entry, struct js_failure *why)
{
    if (e->failed)
        return meta_engine_fail(e, why);
    if (entry.len == 0) {
        js_fail_text(why, JS_ERR_INVALID_JSON, "%s", "bad entry op");
        return meta_engine_fail(e, why);
    }
    slice body = slice_from(entry, 1);
    enum meta_op op = (enum meta_op)entry.ptr[0];
    switch (op) {
    case META_ASSIGN_STREAM:
    case META_REMOVE_STREAM:
    case META_UPDATE_STREAM:
        return apply_stream(e, op, body, why);
    case META_ASSIGN_CONSUMER:
    case META_REMOVE_CONSUMER:
    case META_ASSIGN_CONSUMER_COMPRESSED:
        return apply_consumer(e, op, body, why);
    }
    js_fail_text(why, JS_ERR_INVALID_JSON, "unknown meta entry op type: %u", (unsigned)entry.ptr[0]);
    return meta_engine_fail(e, why);
}

/* ---- lookups ---- */

const struct asset_stream *meta_engine_stream(const struct meta_engine *e, slice account, slice stream)
{
    const struct stream_node *s = find_stream(e, account, stream);
    return s == NULL || s->shown.now == NULL ? NULL : &s->shown;
}

const struct consumer_assignment *meta_engine_consumer(const struct asset_stream *s, slice consumer)
{
    const struct asset_consumer *c = names_get(&s->consumers, consumer);
    return c == NULL ? NULL : c->now;
}

const struct names *meta_engine_accounts(const struct meta_engine *e)
{
    return &e->accounts;
}

const struct names *meta_engine_streams_of(const void *account)
{
    return &((const struct account_node *)account)->streams;
}

const struct names *meta_engine_streams(const struct meta_engine *e, slice account)
{
    const struct account_node *a = names_get(&e->accounts, account);
    return a == NULL ? NULL : &a->streams;
}

bool meta_walk_next(struct meta_walk *w)
{
    const struct names *accounts = meta_engine_accounts(w->table);
    for (; w->account < accounts->count; w->account++, w->next = 0) {
        const struct names *streams = meta_engine_streams_of(accounts->items[w->account].value);
        while (w->next < streams->count) {
            w->stream = streams->items[w->next++].value;
            if (w->stream->now != NULL)
                return true;
        }
    }
    return false;
}
