/* Validates a stream's mirror and sources (docs/spec/jetstream-api.md 7.3). */
#include "base/must.h"
#include "jetstream/config/check_private.h"
#include "jetstream/config/document.h"
#include "interest/transform.h"
#include "base/array.h"
#include "base/names.h"
#include "jetstream/config/overlap.h"
#include <midge/quote.h>
#include <midge/subject.h>
#include <stdlib.h>

#define API_PREFIX SLICE_LIT("$JS.API")

static const struct stream_config *find(const struct stream_check *k, slice name)
{
    return k->rules->find == NULL ? NULL : k->rules->find(k->rules->ctx, name);
}

static const struct subject_mapping *mapping_of(const struct stream_source *s, size_t i)
{
    return &((const struct subject_mapping *)s->subject_transforms.items)[i];
}

static bool check_filter(struct stream_check *k, slice filter, enum js_error error)
{
    return filter.len == 0 || codec_subject_is_valid(filter) ||
           js_fail_text(k->failure, error, "invalid subject %.*s", (int)filter.len, (const char *)filter.ptr);
}

static bool check_mapping(struct stream_check *k, const struct subject_mapping *m, enum js_error bad_source,
                          enum js_error bad_mapping)
{
    char why[TRANSFORM_ERROR_MAX];
    if (!check_filter(k, m->src, bad_source))
        return false;
    return transform_check(m->src, m->dest, why, sizeof(why)) ||
           js_fail_text(k->failure, bad_mapping, "%s", why);
}

/* Finds the first transform whose source has the relation to that of another; *first is the count of
 * transforms when there is none. Returns false after refusing the configuration. */
static bool find_overlap(struct stream_check *k, const struct stream_source *s, subject_relation relation,
                         size_t *first)
{
    size_t count = s->subject_transforms.count;
    slice *sources = must_calloc(count + 1, sizeof *sources);
    for (size_t i = 0; i < count; i++)
        sources[i] = mapping_of(s, i)->src;
    enum overlap found = overlap_find(sources, count, relation, &k->work, first);
    free(sources);
    if (found != OVERLAP_FOUND)
        *first = count;
    return found != OVERLAP_TOO_MUCH || refuse(k, "too many subjects, sources or transforms" JS_WORK_TEXT);
}

/* Returns whether the origin's `consumer`, if any, is valid. An existing consumer has its own start and
 * filter, so the mirror or source must not set them. */
static bool has_good_consumer(const struct stream_source *s)
{
    return !s->has_consumer ||
           (js_name_is_valid(s->consumer.name) && codec_subject_is_destination(s->consumer.deliver_subject) &&
            s->opt_start_seq == 0 && !s->has_opt_start_time && s->filter_subject.len == 0);
}

/* Returns whether this stream's max_msg_size admits the largest message of the origin. An unknown origin
 * (NULL) passes. */
static bool fits_origin_messages(const struct stream_check *k, const struct stream_config *origin)
{
    return origin == NULL || k->c.max_msg_size <= 0 || origin->max_msg_size <= 0 ||
           k->c.max_msg_size >= origin->max_msg_size;
}

/* --------------------------------------------------------------------------------------- mirrors */

/* Returns the error for the first setting that a mirror cannot have, or JS_OK. */
static enum js_error excluded_by_mirror(const struct stream_config *c)
{
    if (c->first_seq > 0)
        return JS_ERR_MIRROR_WITH_FIRST_SEQ;
    if (c->subjects.count > 0)
        return JS_ERR_MIRROR_WITH_SUBJECTS;
    if (c->sources.count > 0)
        return JS_ERR_MIRROR_WITH_SOURCES;
    if (c->allow_msg_counter)
        return JS_ERR_MIRROR_WITH_COUNTERS;
    if (c->allow_atomic)
        return JS_ERR_MIRROR_WITH_ATOMIC_PUBLISH;
    if (c->allow_batched)
        return JS_ERR_MIRROR_WITH_BATCH_PUBLISH;
    if (c->allow_msg_schedules)
        return JS_ERR_MIRROR_WITH_MSG_SCHEDULES;
    if (!has_good_consumer(&c->mirror))
        return JS_ERR_MIRROR_DURABLE_CONSUMER_CFG_INVALID;
    if (c->mirror.filter_subject.len > 0 && c->mirror.subject_transforms.count > 0)
        return JS_ERR_MIRROR_MULTIPLE_FILTERS_NOT_ALLOWED;
    return JS_OK;
}

static bool check_mirror_mappings(struct stream_check *k)
{
    const struct stream_source *m = &k->c.mirror;
    size_t overlapping = 0;
    if (!find_overlap(k, m, codec_subject_collide, &overlapping))
        return false;
    for (size_t i = 0; i < m->subject_transforms.count; i++) {
        if (!check_mapping(k, mapping_of(m, i), JS_ERR_MIRROR_INVALID_SUBJECT_FILTER,
                           JS_ERR_MIRROR_INVALID_TRANSFORM_DESTINATION))
            return false;
        if (i == overlapping)
            return js_fail(k->failure, JS_ERR_MIRROR_OVERLAPPING_SUBJECT_FILTERS);
    }
    return true;
}

bool check_mirror(struct stream_check *k)
{
    struct stream_config *c = &k->c;
    if (!c->has_mirror)
        return true;
    enum js_error excluded = excluded_by_mirror(c);
    if (excluded != JS_OK)
        return js_fail(k->failure, excluded);
    if (c->subject_delete_marker_ttl > 0)
        return refuse(k, "subject delete markers forbidden on mirrors");
    if (!check_mirror_mappings(k))
        return false;
    if (c->mirror.has_external)
        return true;
    if (!js_name_is_valid(c->mirror.name))
        return js_fail(k->failure, JS_ERR_MIRROR_INVALID_STREAM_NAME);
    const struct stream_config *origin = find(k, c->mirror.name);
    if (!k->rules->restored && !fits_origin_messages(k, origin))
        return js_fail(k->failure, JS_ERR_MIRROR_MAX_MESSAGE_SIZE_TOO_BIG);
    /* A mirror responds to direct gets under its origin's name, so it follows the origin's allow_direct. */
    if (origin != NULL && k->rules->pedantic && c->mirror_direct != origin->allow_direct)
        return refuse_pedantic(k, "origin stream has direct get set, mirror has it disabled");
    if (origin != NULL)
        c->mirror_direct = origin->allow_direct;
    return true;
}

/* --------------------------------------------------------------------------------------- sources */

static slice or_all(slice subject)
{
    return subject.len == 0 ? SLICE_LIT(">") : subject;
}

/* Returns the source's i-th subject transform. A source without transforms has one, made from its filter,
 * that changes nothing. */
static struct subject_mapping effective_transform(const struct stream_source *s, size_t i)
{
    if (s->subject_transforms.count == 0)
        return (struct subject_mapping){or_all(s->filter_subject), SLICE_LIT(">")};
    return (struct subject_mapping){or_all(mapping_of(s, i)->src), or_all(mapping_of(s, i)->dest)};
}

static int cmp_origin(const struct stream_source *a, const struct stream_source *b)
{
    int c = slice_cmp(a->name, b->name);
    if (c == 0)
        c = a->has_external - b->has_external;
    if (c == 0)
        c = slice_cmp(a->external.api, b->external.api);
    if (c == 0)
        c = a->has_consumer - b->has_consumer;
    return c != 0 ? c : slice_cmp(a->consumer.name, b->consumer.name);
}

static int cmp_source(const struct stream_source *a, const struct stream_source *b)
{
    size_t na = a->subject_transforms.count, nb = b->subject_transforms.count;
    int c = cmp_origin(a, b);
    na = na == 0 ? 1 : na;
    nb = nb == 0 ? 1 : nb;
    for (size_t i = 0; c == 0 && i < na && i < nb; i++) {
        struct subject_mapping x = effective_transform(a, i), y = effective_transform(b, i);
        c = slice_cmp(x.src, y.src);
        c = c != 0 ? c : slice_cmp(x.dest, y.dest);
    }
    return c != 0 ? c : (na > nb) - (na < nb);
}

/* Compares pointers to the sources of one array. Equal sources keep their order in that array. */
static int by_source(const void *a, const void *b)
{
    const struct stream_source *x = *(const struct stream_source *const *)a,
                               *y = *(const struct stream_source *const *)b;
    int c = cmp_source(x, y);
    return c != 0 ? c : (x > y) - (x < y);
}

static int by_origin(const void *a, const void *b)
{
    const struct stream_source *x = *(const struct stream_source *const *)a,
                               *y = *(const struct stream_source *const *)b;
    int c = cmp_origin(x, y);
    return c != 0 ? c : (x > y) - (x < y);
}

/* Returns the first source that duplicates an earlier one, or the array's end. With `consumers`, two sources
 * are duplicates if they name the same existing consumer. */
static const struct stream_source *first_duplicate_source(const struct stream_config *c, bool consumers)
{
    const struct stream_source *all = c->sources.items, *first = all + c->sources.count;
    const struct stream_source **sorted = must_calloc(c->sources.count, sizeof(*sorted));
    size_t n = 0;
    for (size_t i = 0; i < c->sources.count; i++) {
        if (!consumers || all[i].has_consumer)
            sorted[n++] = &all[i];
    }
    if (n > 0)
        qsort(sorted, n, sizeof(*sorted), consumers ? by_origin : by_source);
    for (size_t i = 1; i < n; i++) {
        int c2 = consumers ? cmp_origin(sorted[i - 1], sorted[i]) : cmp_source(sorted[i - 1], sorted[i]);
        if (c2 == 0 && sorted[i] < first)
            first = sorted[i];
    }
    free(sorted);
    return first;
}

static bool check_source_mappings(struct stream_check *k, const struct stream_source *s)
{
    size_t count = s->subject_transforms.count;
    if (s->filter_subject.len > 0 && count > 0)
        return js_fail(k->failure, JS_ERR_SOURCE_MULTIPLE_FILTERS_NOT_ALLOWED);
    if (!check_filter(k, s->filter_subject, JS_ERR_SOURCE_INVALID_SUBJECT_FILTER))
        return false;
    for (size_t i = 0; i < count; i++) {
        if (!check_mapping(k, mapping_of(s, i), JS_ERR_SOURCE_INVALID_SUBJECT_FILTER,
                           JS_ERR_SOURCE_INVALID_TRANSFORM_DESTINATION))
            return false;
    }
    size_t overlapping = 0;
    return find_overlap(k, s, codec_subject_subset, &overlapping) &&
           (overlapping == count || js_fail(k->failure, JS_ERR_SOURCE_OVERLAPPING_SUBJECT_FILTERS));
}

bool check_sources(struct stream_check *k)
{
    const struct stream_config *c = &k->c;
    if (c->sources.count == 0)
        return true;
    if (c->allow_msg_schedules)
        return js_fail(k->failure, JS_ERR_SOURCE_WITH_MSG_SCHEDULES);
    const struct stream_source *same = first_duplicate_source(c, false),
                               *same_consumer = first_duplicate_source(c, true);
    for (size_t i = 0; i < c->sources.count; i++) {
        const struct stream_source *s = stream_config_source(c, i);
        if (!js_name_is_valid(s->name))
            return js_fail(k->failure, JS_ERR_SOURCE_INVALID_STREAM_NAME);
        if (s == same)
            return js_fail(k->failure, JS_ERR_SOURCE_DUPLICATE_DETECTED);
        if (!check_source_mappings(k, s))
            return false;
        if (!has_good_consumer(s))
            return js_fail(k->failure, JS_ERR_SOURCE_DURABLE_CONSUMER_CFG_INVALID);
        if (s == same_consumer)
            return js_fail(k->failure, JS_ERR_SOURCE_DURABLE_CONSUMER_DUPLICATE_DETECTED);
        if (!s->has_external && !k->rules->restored && !fits_origin_messages(k, find(k, s->name)))
            return js_fail(k->failure, JS_ERR_SOURCE_MAX_MESSAGE_SIZE_TOO_BIG);
    }
    return true;
}

/* --------------------------------------------------------------------- other accounts and domains */

/* Returns whether the origin, which listens on `subject`, would store its own deliveries on PREFIX.SUBJECT.
 * Only a pattern that ends in ">" can match subjects of two different lengths. */
static bool captures_own_deliveries(slice prefix, slice subject)
{
    if (subject.ptr[subject.len - 1] != '>')
        return false;
    SCOPED_OUT out = MUST_JOIN(prefix, SLICE_LIT("."), subject);
    return codec_subject_collide(subject, codec_out_slice(&out));
}

/* Checks the deliver prefix against the subjects of one origin in this account. */
static bool check_deliver_prefix(struct stream_check *k, slice prefix, const struct stream_source *origin)
{
    const struct stream_config *o = origin->has_external ? NULL : find(k, origin->name);
    if (o == NULL)
        return true;
    for (size_t i = 0; i < o->subjects.count; i++) {
        if (captures_own_deliveries(prefix, o->subjects.items[i]))
            return js_fail_two(k->failure, JS_ERR_STREAM_EXTERNAL_DEL_PREFIX_OVERLAPS, prefix,
                               o->subjects.items[i]);
    }
    return spend(k, o->subjects.count);
}

/* Returns the stream's i-th origin, which is its mirror or else one of its sources, or NULL after the
 * last. */
static const struct stream_source *origin_at(const struct stream_config *c, size_t i)
{
    if (c->has_mirror)
        return i == 0 ? &c->mirror : NULL;
    return i < c->sources.count ? stream_config_source(c, i) : NULL;
}

static bool check_deliver(struct stream_check *k, const struct stream_source *s)
{
    slice prefix = s->external.deliver;
    if (!s->has_external || prefix.len == 0)
        return true;
    if (!codec_subject_is_destination(prefix))
        return js_fail_two(k->failure, JS_ERR_STREAM_INVALID_EXTERNAL_DELIVERY_SUBJ, prefix, SLICE_EMPTY);
    const struct stream_source *other;
    for (size_t i = 0; (other = origin_at(&k->c, i)) != NULL; i++) {
        if (!spend(k, 1) || !check_deliver_prefix(k, prefix, other))
            return false;
    }
    return true;
}

static bool check_api(struct stream_check *k, const struct stream_source *s)
{
    slice prefix = s->external.api;
    if (!s->has_external || prefix.len == 0)
        return true;
    if (!codec_subject_is_destination(prefix)) {
        char quoted[JS_FAILURE_TEXT / 2];
        struct codec_out out = codec_out_on(quoted, sizeof(quoted));
        codec_quote(&out, slice_first(prefix, sizeof(quoted) / 12));
        return js_fail_text(k->failure, JS_ERR_STREAM_INVALID_CONFIG,
                            "stream external api prefix %.*s must be a valid subject without wildcards",
                            (int)out.len, quoted);
    }
    return !slice_eq(prefix, API_PREFIX) ||
           js_fail_two(k->failure, JS_ERR_STREAM_EXTERNAL_API_OVERLAP, prefix, API_PREFIX);
}

bool check_prefixes(struct stream_check *k)
{
    const struct stream_source *s;
    for (size_t i = 0; (s = origin_at(&k->c, i)) != NULL; i++) {
        if (!check_deliver(k, s))
            return false;
    }
    for (size_t i = 0; (s = origin_at(&k->c, i)) != NULL; i++) {
        if (!check_api(k, s))
            return false;
    }
    return true;
}

/* ---------------------------------------------------------------------------------------- cycles */

/* A breadth-first walk over the streams from which messages may come. */
struct walk {
    const struct stream_config **queue;
    size_t next, count, cap;
    struct names seen;   /* The streams that have been queued. */
    struct names passed; /* The streams whose origins have been examined. */
};

static void enqueue(struct walk *w, const struct stream_config *c)
{
    if (c == NULL || names_get(&w->seen, c->name) != NULL)
        return;
    ARRAY_MUST_RESERVE(w->queue, w->cap, w->count + 1, 16);
    w->queue[w->count++] = c;
    names_put(&w->seen, c->name, w);
}

/* Returns whether a message on one of the stream's own subjects could pass the source's filter. */
static bool lets_through(const struct stream_config *c, const struct stream_source *s)
{
    for (size_t i = 0; i < c->subjects.count && s->filter_subject.len > 0; i++) {
        if (codec_subject_collide(c->subjects.items[i], s->filter_subject))
            return true;
    }
    return s->filter_subject.len == 0;
}

/* Queues the stream's local origins for the search. Returns true if a visited origin closes a cycle. */
static bool closes_cycle(struct stream_check *k, struct walk *w, const struct stream_config *c)
{
    const struct stream_source *s;
    for (size_t i = 0; (s = origin_at(c, i)) != NULL; i++) {
        if (s->has_external)
            continue;
        if (names_get(&w->passed, s->name) == NULL)
            enqueue(w, find(k, s->name));
        else if (c->has_mirror || lets_through(c, s))
            return true;
    }
    return false;
}

bool check_cycles(struct stream_check *k)
{
    struct walk w = {0};
    bool cycle = false;
    enqueue(&w, &k->c);
    while (!cycle && w.next < w.count) {
        const struct stream_config *c = w.queue[w.next++];
        names_put(&w.passed, c->name, &w);
        cycle = closes_cycle(k, &w, c);
    }
    free(w.queue);
    free(w.seen.items);
    free(w.passed.items);
    return !cycle || refuse(k, "detected cycle");
}
