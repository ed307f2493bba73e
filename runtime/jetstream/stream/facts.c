#include "jetstream/stream/facts.h"

/* The index holds the current version of each fact. */
struct fact_version {
    struct table_link link; /* Must be the first member. */
    struct fact fact;
    /* The previous version of the fact, or NULL once this version is settled. */
    struct fact_version *replaced;
    struct fact_version *older, *newer; /* The neighbours in the list of changes that can be undone. */
    /* The sequence that orders that list. It is at least fact.as_of and never decreases along the list. */
    uint64_t seq;
    bool settled;
    uint8_t bytes[];
};

static uint64_t hash_of(const struct facts *t, enum fact_kind kind, slice name)
{
    return table_hash(&t->index, name) ^ (uint64_t)kind;
}

static struct fact_version *find(const struct facts *t, enum fact_kind kind, slice name)
{
    for (struct table_link *l = table_first(&t->index, hash_of(t, kind, name)); l != NULL;
         l = table_next(l)) {
        struct fact_version *v = (struct fact_version *)l;
        if (v->fact.kind == kind && slice_eq(v->fact.name, name))
            return v;
    }
    return NULL;
}

static const struct fact *fact_of(const struct fact_version *v)
{
    return v != NULL && v->fact.value.len > 0 ? &v->fact : NULL;
}

static const struct fact *settled_fact_of(const struct fact_version *v)
{
    while (v != NULL && !v->settled)
        v = v->replaced;
    return fact_of(v);
}

const struct fact *facts_get(const struct facts *t, enum fact_kind kind, slice name)
{
    return fact_of(find(t, kind, name));
}

const struct fact *facts_get_settled(const struct facts *t, enum fact_kind kind, slice name)
{
    return settled_fact_of(find(t, kind, name));
}

const struct fact *facts_get_as_of(const struct facts *t, enum fact_kind kind, slice name, uint64_t last)
{
    const struct fact_version *v = find(t, kind, name);
    while (v != NULL && (v->settled ? v->fact.as_of : v->seq) > last)
        v = v->replaced;
    return fact_of(v);
}

const struct fact *facts_next(const struct facts *t, const struct fact *after)
{
    const struct table_link *l = after != NULL ? &CONTAINER_OF(after, struct fact_version, fact)->link : NULL;
    do
        l = table_after(&t->index, l);
    while (l != NULL && fact_of((const struct fact_version *)l) == NULL);
    return fact_of((const struct fact_version *)l);
}

bool facts_set(struct facts *t, const struct fact *f)
{
    struct fact_version *v = malloc(sizeof *v + f->name.len + f->value.len);
    if (v == NULL)
        return false;
    *v = (struct fact_version){.fact = *f, .replaced = find(t, f->kind, f->name), .older = t->newest};
    v->seq = t->newest != NULL && t->newest->seq > f->as_of ? t->newest->seq : f->as_of;
    v->fact.name.ptr = memcpy(v->bytes, slice_ptr(f->name), f->name.len);
    v->fact.value.ptr = memcpy(v->bytes + f->name.len, slice_ptr(f->value), f->value.len);
    table_add(&t->index, &v->link, hash_of(t, f->kind, f->name));
    if (v->replaced != NULL)
        table_remove(&t->index, &v->replaced->link);
    *(t->newest != NULL ? &t->newest->newer : &t->oldest) = v;
    t->newest = v;
    t->had_attachment |= f->kind == FACT_ATTACHMENT;
    t->had_redriven |= f->kind == FACT_REDRIVEN;
    return true;
}

void facts_settle(struct facts *t, uint64_t durable)
{
    while (t->oldest != NULL && t->oldest->seq <= durable) {
        struct fact_version *v = t->oldest;
        t->oldest = v->newer;
        *(t->oldest != NULL ? &t->oldest->older : &t->newest) = NULL;
        free(v->replaced);
        v->replaced = NULL;
        v->settled = true;
        if (v->fact.as_of > t->settled_through)
            t->settled_through = v->fact.as_of;
        if (v->fact.value.len == 0 && find(t, v->fact.kind, v->fact.name) == v) {
            table_remove(&t->index, &v->link);
            free(v);
        }
    }
}

static bool is_after(void *last, const struct fact *f)
{
    return f->as_of > *(const uint64_t *)last;
}

void facts_undo(struct facts *t, uint64_t last)
{
    while (t->newest != NULL && t->newest->seq > last) {
        struct fact_version *v = t->newest;
        t->newest = v->older;
        *(t->newest != NULL ? &t->newest->newer : &t->oldest) = NULL;
        if (v->replaced != NULL)
            table_add(&t->index, &v->replaced->link, v->link.hash);
        table_remove(&t->index, &v->link);
        free(v);
    }
    if (t->settled_through <= last)
        return;
    facts_settle(t, last);
    facts_prune(t, is_after, &last);
    t->settled_through = last;
}

struct pruning {
    bool (*is_obsolete)(void *ctx, const struct fact *);
    void *ctx;
};

static bool keep_unless_obsolete(void *ctx, struct table_link *link)
{
    const struct pruning *p = ctx;
    struct fact_version *v = (struct fact_version *)link;
    if (!v->settled || !p->is_obsolete(p->ctx, &v->fact))
        return true;
    free(v);
    return false;
}

void facts_prune(struct facts *t, bool (*is_obsolete)(void *ctx, const struct fact *), void *ctx)
{
    table_sweep(&t->index, keep_unless_obsolete, &(struct pruning){is_obsolete, ctx});
}

void facts_free(struct facts *t)
{
    facts_settle(t, UINT64_MAX);
    table_free_items(&t->index);
    t->settled_through = 0;
}

void fact_write(struct byte_buf *out, const struct fact *f)
{
    buf_u8(out, (uint8_t)f->kind);
    buf_uv(out, f->as_of);
    buf_counted(out, f->name);
    buf_counted(out, f->value);
}

struct fact fact_read(struct byte_reader *r)
{
    struct fact f = {.kind = (enum fact_kind)take_u8(r)};
    f.as_of = take_uv(r);
    f.name = take_counted(r);
    f.value = take_counted(r);
    return f;
}

void facts_write_versions(const struct facts *t, struct byte_buf *out)
{
    for (struct table_link *l = table_after(&t->index, NULL); l != NULL; l = table_after(&t->index, l)) {
        const struct fact *f = settled_fact_of((const struct fact_version *)l);
        if (f != NULL)
            fact_write(out, f);
    }
    for (const struct fact_version *v = t->oldest; v != NULL; v = v->newer)
        fact_write(out, &v->fact);
}
