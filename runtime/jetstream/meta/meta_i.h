/* meta_i.h: the inside of meta, for meta/. */
#ifndef JETSTREAM_META_I_H
#define JETSTREAM_META_I_H

#include "jetstream/meta/meta.h"

struct meta {
    struct meta_options options;
    struct names accounts; /* of struct meta_account */
    uint64_t serials;      /* given so far */
    uint64_t reserved[2];  /* bytes that all accounts have reserved, by enum store_kind */
};

static inline struct meta_stream *stream_at(const struct meta_account *a, size_t i)
{
    return a->streams.items[i].value;
}
static inline struct meta_consumer *consumer_at(const struct meta_stream *s, size_t i)
{
    return s->consumers.items[i].value;
}

/* Count a stream, with its consumers and what it reserves, or (-1) no longer: around every change of these.
 */
void meta_count(const struct meta_stream *, int sign);
/* May there be this stream as well; may it grow to this? What a stream grows by has to fit in, not all of it.
 */
bool meta_check_new(const struct meta_account *, const struct stream_config *, struct js_failure *);
bool meta_check_growth(const struct meta_account *, const struct stream_config *old,
                       const struct stream_config *, struct js_failure *);

/* May a new consumer of that name stand beside the others? */
bool meta_check_join(const struct meta_stream *, slice name, const struct consumer_config *,
                     struct js_failure *);
/* On a work queue: does it leave their messages to them? */
bool meta_check_filters(const struct meta_stream *, slice name, const struct consumer_config *,
                        struct js_failure *);

/* Do its dead letters stay out of its own way? */
bool meta_check_dead_letter(const struct meta_stream *, const struct consumer_config *, struct js_failure *);

#endif
