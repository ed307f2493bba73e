/* Subject mappings of an account. */
#include "account/mapping.h"

#include "base/array.h"
#include "base/must.h"
#include "interest/transform.h"
#include <midge/quote.h>
#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>

struct destination {
    struct transform *transform;
    /* The cumulative weight. A random percentage selects the first destination whose `up_to` is above it. */
    int up_to;
};

struct mapping {
    slice source;
    struct destination *to; /* Sorted by rising weight, the order in which the Go server tries them. */
    size_t count;
};

struct account_mappings {
    size_t count;
    struct mapping list[];
};

/* ---- checking ---- */

static bool fail(char *err, size_t size, const char *text)
{
    snprintf(err, size, "%s", text);
    return false;
}

static bool is_listed(const struct mapping_config *m, size_t before, slice subject)
{
    for (size_t i = 0; i < before; i++) {
        if (slice_eq(m->destinations[i].subject, subject))
            return true;
    }
    return false;
}

/* Returns the total weight of the destinations up to index `last` that have the same cluster as that one. */
static int cluster_weight_up_to(const struct mapping_config *m, size_t last)
{
    int sum = 0;
    for (size_t i = 0; i <= last; i++) {
        if (slice_eq(m->destinations[i].cluster, m->destinations[last].cluster))
            sum += m->destinations[i].weight;
    }
    return sum;
}

bool mapping_check(const struct mapping_config *m, char *err, size_t err_size)
{
    if (!codec_subject_is_valid(m->source))
        return fail(err, err_size, "invalid subject");
    for (size_t i = 0; i < m->count; i++) {
        const struct mapping_destination *d = &m->destinations[i];
        if (is_listed(m, i, d->subject)) {
            struct codec_out out = codec_out_on(err, err_size - 1);
            codec_out_put(&out, SLICE_LIT("duplicate entry for "));
            codec_quote(&out, slice_first(d->subject, MAPPING_ERROR_MAX / 8));
            err[codec_out_ok(&out) ? out.len : 0] = '\0';
            return false;
        }
        if (d->weight < 0 || d->weight > 100)
            return fail(err, err_size, "individual weights need to be <= 100");
        if (cluster_weight_up_to(m, i) > 100)
            return fail(err, err_size, "total weight needs to be <= 100");
        if (!transform_check(m->source, d->subject, err, err_size))
            return false;
    }
    return true;
}

/* ---- building ---- */

static int by_weight(const void *a, const void *b)
{
    return ((const struct destination *)a)->up_to - ((const struct destination *)b)->up_to;
}

/* Returns a transform that maps the source to itself, for the weight that the destinations leave over. */
static struct transform *identity_transform(slice source, char *err, size_t err_size)
{
    SCOPED_OUT out = MUST_OUT;
    transform_markers(source, &out);
    return transform_new(source, codec_out_slice(&out), TRANSFORM_ANY, err, err_size);
}

static bool has_cluster(const struct mapping_config *c, slice cluster)
{
    for (size_t i = 0; i < c->count; i++) {
        if (cluster.len > 0 && slice_eq(c->destinations[i].cluster, cluster))
            return true;
    }
    return false;
}

static bool build(struct mapping *m, const struct mapping_config *c, slice cluster, char *err,
                  size_t err_size)
{
    int sum = 0;
    if (!has_cluster(c, cluster))
        cluster = SLICE_EMPTY;
    m->to = must_calloc(c->count + 1, sizeof *m->to);
    for (size_t i = 0; i < c->count; i++) {
        const struct mapping_destination *d = &c->destinations[i];
        if (!slice_eq(d->cluster, cluster))
            continue;
        struct transform *t = transform_new(c->source, d->subject, TRANSFORM_ANY, err, err_size);
        if (t == NULL)
            return false;
        m->to[m->count++] = (struct destination){t, d->weight};
        sum += d->weight;
    }
    if (sum < 100 && !is_listed(c, c->count, c->source)) {
        struct transform *t = identity_transform(c->source, err, err_size);
        if (t == NULL)
            return false;
        m->to[m->count++] = (struct destination){t, 100 - sum};
    }
    qsort(m->to, m->count, sizeof *m->to, by_weight);
    for (size_t i = 1; i < m->count; i++)
        m->to[i].up_to += m->to[i - 1].up_to;
    return true;
}

static void clear(struct mapping *m)
{
    for (size_t i = 0; i < m->count; i++)
        transform_free(m->to[i].transform);
    free(m->to);
    *m = (struct mapping){0};
}

/* Returns the slot for a mapping: the cleared slot of an earlier mapping with the same source, or a new one
 * at the end. */
static struct mapping *slot_for_source(struct account_mappings *all, slice source)
{
    for (size_t i = 0; i < all->count; i++) {
        if (slice_eq(all->list[i].source, source)) {
            clear(&all->list[i]);
            return &all->list[i];
        }
    }
    return &all->list[all->count++];
}

struct account_mappings *account_mappings_new(const struct mapping_config *list, size_t count, slice cluster,
                                              char *err, size_t err_size)
{
    size_t bytes = 0;
    for (size_t i = 0; i < count; i++)
        bytes += list[i].source.len;
    struct account_mappings *all = must_calloc(1, sizeof *all + count * sizeof all->list[0] + bytes);
    uint8_t *text = (uint8_t *)&all->list[count];
    for (size_t i = 0; i < count; i++) {
        struct mapping *m = slot_for_source(all, list[i].source);
        m->source = slice_make(text, list[i].source.len);
        memcpy(text, list[i].source.ptr, list[i].source.len);
        text += list[i].source.len;
        if (!mapping_check(&list[i], err, err_size) || !build(m, &list[i], cluster, err, err_size)) {
            account_mappings_free(all);
            return NULL;
        }
    }
    return all;
}

void account_mappings_free(struct account_mappings *all)
{
    for (size_t i = 0; all != NULL && i < all->count; i++)
        clear(&all->list[i]);
    free(all);
}

/* ---- lookups ---- */

slice account_mappings_source(const struct account_mappings *all, size_t i)
{
    return all != NULL && i < all->count ? all->list[i].source : SLICE_EMPTY;
}

static enum mapping_result apply_random_destination(const struct mapping *m, slice subject, uint64_t random,
                                                    struct codec_out *out)
{
    int chance = (int)((random >> 32) * 100 >> 32);
    for (size_t i = 0; i < m->count; i++) {
        if (chance < m->to[i].up_to) {
            transform_apply(m->to[i].transform, subject, random, out);
            return MAPPING_DONE;
        }
    }
    return MAPPING_LOST;
}

static const struct mapping *mapping_for(const struct account_mappings *all, slice subject)
{
    for (size_t i = 0; i < all->count; i++) {
        if (codec_subject_matches(all->list[i].source, subject))
            return &all->list[i];
    }
    return NULL;
}

enum mapping_result account_mappings_apply(const struct account_mappings *all, slice subject, uint64_t random,
                                           struct codec_out *out)
{
    const struct mapping *m = mapping_for(all, subject);
    return m == NULL ? MAPPING_NONE : apply_random_destination(m, subject, random, out);
}

enum mapping_kind account_mappings_kind(const struct account_mappings *all, slice subject)
{
    const struct mapping *m = mapping_for(all, subject);
    if (m == NULL)
        return MAPPING_KEEPS;
    return m->count > 0 && m->to[0].up_to >= 100 && !transform_is_random(m->to[0].transform) ? MAPPING_FIXED
                                                                                             : MAPPING_RANDOM;
}

bool account_mappings_all(const struct account_mappings *m, slice subject,
                          bool (*fn)(void *ctx, slice subject), void *ctx)
{
    uint8_t texts[2][4096];
    slice last = SLICE_EMPTY;
    for (uint64_t percent = 0; m != NULL && percent < 100; percent++) {
        struct codec_out out = codec_out_on(texts[last.ptr == texts[0]], sizeof texts[0]);
        enum mapping_result r =
            account_mappings_apply(m, subject, (((percent << 32) / 100 + 1) << 32) + percent, &out);
        slice to = r == MAPPING_DONE ? codec_out_slice(&out) : subject;
        if (!codec_out_ok(&out))
            return false;
        if (r == MAPPING_LOST || slice_eq(to, last))
            continue;
        if (!fn(ctx, to))
            return false;
        last = to;
    }
    return m != NULL || fn(ctx, subject);
}
