/* A consumer's subject filters, their index if there are many, and the range in which the stream has found
 * no match. */
#include "jetstream/consumer/consumer_private.h"

#include "base/container_of.h"
#include "jetstream/consumer/filter_index.h"
#include "store/subject_index.h"

#define INDEX_FROM 8 /* fewer filters are tried one by one */

struct store_filter filter_of(const struct consumer *c)
{
    const struct consumer_config *config = &c->config;
    if (config->filter_subjects.count == 0)
        return (struct store_filter){.subjects = &config->filter_subject,
                                     .count = config->filter_subject.len > 0};
    return (struct store_filter){.subjects = config->filter_subjects.items,
                                 .count = config->filter_subjects.count,
                                 .index = c->filters != NULL ? &c->filters_for_store : NULL};
}

bool has_filter(const struct consumer *c)
{
    return filter_of(c).count > 0;
}

bool consumer_matches(const struct consumer *c, slice subject)
{
    return store_filter_matches(filter_of(c), subject);
}

static bool stop_at_first(void *, void *)
{
    return false;
}

static bool index_matches(const struct store_filter_index *index, slice subject)
{
    const struct consumer *c = CONTAINER_OF(index, struct consumer, filters_for_store);
    return !filter_index_each(c->filters, subject, stop_at_first, NULL);
}

void filters_free(struct consumer *c)
{
    store_abandon(c->stream->store, &c->cursor); /* A running count may refer to the index. */
    filter_index_free(c->filters);
    c->filters = NULL;
}

void filters_index(struct consumer *c)
{
    uint64_t seed;
    filters_free(c);
    const struct store_filter f = filter_of(c);
    if (f.count < INDEX_FROM)
        return;
    c->sink->random(c->ctx, &seed, sizeof seed);
    c->filters = filter_index_new(seed);
    c->filters_for_store.matches = index_matches;
    for (size_t i = 0; i < f.count; i++) {
        filter_index_add(c->filters, f.subjects[i], c);
    }
}

void consumer_no_match(struct consumer *c, uint64_t from, uint64_t before)
{
    c->gap.from = from;
    c->gap.before = before;
}
