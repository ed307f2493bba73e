/* Lookups in the table of exports and imports, and its reference counting. share_build.c builds the table. */
#include "account/share.h"

#include "account/account.h"
#include "base/arena.h"
#include "base/container_of.h"
#include "interest/subject_set.h"
#include "interest/transform.h"
#include <midge/subject.h>
#include <stdlib.h>

/* The export of that very subject, else the first that covers it. */
static const struct share_export *find_covering_export(const struct share_export *list, size_t count,
                                                       slice subject)
{
    const struct share_export *wider = NULL;
    for (size_t i = 0; i < count; i++) {
        if (slice_eq(list[i].subject, subject))
            return &list[i];
        if (wider == NULL && codec_subject_subset(subject, list[i].subject))
            wider = &list[i];
    }
    return wider;
}

const struct share_export *share_service(const struct share *exporter, slice subject)
{
    return find_covering_export(exporter->service_exports, exporter->service_export_count, subject);
}

static bool has_token(slice subject, size_t position, slice want)
{
    slice rest = subject, token;
    while (codec_subject_token(&rest, &token)) {
        if (--position == 0)
            return slice_eq(token, want);
    }
    return false;
}

bool share_permits(const struct share *exporter, bool service, slice subject, slice importer, bool activated)
{
    const struct share_export *e =
        service ? share_service(exporter, subject)
                : find_covering_export(exporter->stream_exports, exporter->stream_export_count, subject);
    if (e == NULL || e->closed)
        return false;
    /* The exported pattern itself is refused, because it has a wildcard in place of the importer's name. */
    if (e->token_position > 0)
        return has_token(subject, e->token_position, importer);
    if (e->activation)
        return activated;
    for (size_t i = 0; i < e->approved_count; i++) {
        if (slice_eq(e->approved[i], importer))
            return true;
    }
    return e->approved_count == 0 && !e->has_empty_list;
}

static bool same_transform(const struct transform *a, const struct transform *b)
{
    if (a == NULL || b == NULL)
        return a == b;
    /* The caller compares the transforms' sources, which are the imports' subjects. */
    return slice_eq(transform_destination(a), transform_destination(b));
}

bool stream_import_equal(const struct stream_import *a, const struct stream_import *b)
{
    return slice_eq(a->subject, b->subject) && slice_eq(a->local, b->local) &&
           a->allow_trace == b->allow_trace && same_transform(a->transform, b->transform);
}

struct stream_import *stream_import_ref(struct stream_import *im)
{
    atomic_fetch_add_explicit(&im->refs, 1, memory_order_relaxed);
    return im;
}

void stream_import_free(struct stream_import *im)
{
    transform_free(im->transform);
    free(im);
}

static void stream_import_dead(struct epoch_node *node)
{
    stream_import_free(CONTAINER_OF(node, struct stream_import, dead));
}

void stream_import_unref(struct stream_import *im, struct epoch_reader *r)
{
    if (atomic_fetch_sub_explicit(&im->refs, 1, memory_order_acq_rel) != 1)
        return;
    account_unref(im->exporter, r);
    epoch_retire(r, &im->dead, stream_import_dead);
}

void sharing_release(struct sharing *s, struct epoch_reader *r)
{
    for (size_t i = 0; i < s->count; i++) {
        struct share *share = &s->shares[i];
        for (size_t j = 0; j < share->stream_count; j++)
            stream_import_unref(share->streams[j].import, r);
    }
    s->released = true;
}

static void free_share(struct share *share, bool streams)
{
    account_mappings_free(share->mappings);
    subject_set_free(share->stamped);
    for (size_t i = 0; i < share->service_count; i++)
        transform_free(share->services[i].transform);
    for (size_t i = 0; streams && i < share->stream_count; i++)
        stream_import_free(share->streams[i].import);
}

void sharing_free(struct sharing *s)
{
    if (s == NULL)
        return;
    for (size_t i = 0; i < s->count; i++)
        free_share(&s->shares[i], !s->released);
    arena_free(s->arena);
    free(s);
}
