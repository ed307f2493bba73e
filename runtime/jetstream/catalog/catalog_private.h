/* catalog_private.h: the state of the catalog and the checks that its source files share. Private to this
 * directory. Everything runs on the API loop. A check returns true, or false with the failure filled in. */
#ifndef JETSTREAM_CATALOG_PRIVATE_H
#define JETSTREAM_CATALOG_PRIVATE_H

#include "jetstream/catalog/catalog.h"

#include <pthread.h>
#include <stdatomic.h>

struct catalog {
    /* The lock that lets the queries of captures.h run on any thread. The catalog's thread holds it while it
     * changes a map of names, an account's `subject_owners`, or a configuration. */
    pthread_mutex_t lock;
    struct catalog_options options;
    struct names accounts;     /* name -> struct catalog_account */
    uint64_t serials;          /* the last serial or revision that was issued */
    uint64_t reserved[2];      /* bytes that all accounts have reserved, indexed by enum store_kind */
    atomic_size_t unrecovered; /* The number of streams that are not open, whose subjects may be unknown. */
};

static inline struct catalog_stream *stream_at(const struct catalog_account *a, size_t i)
{
    return a->streams.items[i].value;
}
static inline struct catalog_consumer *consumer_at(const struct catalog_stream *s, size_t i)
{
    return s->consumers.items[i].value;
}

/* Adds a stream with its consumers and reserved bytes to the totals (`sign` 1), or subtracts it (-1).
 * Subtract before each change of those, and add afterwards. */
void catalog_adjust_totals_for_stream(const struct catalog_stream *, int sign);
/* Check a new stream, or an update, against the limits of the account and the server. For an update only
 * the growth has to fit. */
bool catalog_check_new_stream_limits(const struct catalog_account *, const struct stream_config *,
                                     struct js_failure *);
bool catalog_check_stream_update_limits(const struct catalog_account *, const struct stream_config *old,
                                        const struct stream_config *, struct js_failure *);

/* Refuses a new stream or consumer name that differs only in letter case from one in `siblings`, if the file
 * system ignores case. The two would share a directory. */
bool catalog_check_name_case(const struct catalog *, const struct names *siblings, slice name, enum js_error,
                             struct js_failure *);
/* Check the size of a requested configuration. `old` is NULL, or the configuration that it replaces, which an
 * earlier release may have made larger than the limit. */
bool catalog_check_stream_size(const struct stream_config *old, const struct stream_config *,
                               struct js_failure *);
bool catalog_check_consumer_size(const struct consumer_config *old, const struct consumer_config *,
                                 struct js_failure *);

/* Checks a new consumer against max_consumers and the rules of work queues. */
bool catalog_check_new_consumer(const struct catalog_stream *, slice name, const struct consumer_config *,
                                struct js_failure *);
/* Checks a restored consumer like catalog_check_new_consumer, but allows overlapping filters and ignores the
 * stream's max_consumers, because updates may have left the original stream in such a state. */
bool catalog_check_restored_consumer(const struct catalog_stream *, const struct consumer_config *,
                                     struct js_failure *);
/* Checks that the consumer's filters overlap no other consumer's, if the stream is a work queue. */
bool catalog_check_filter_overlap(const struct catalog_stream *, slice name, const struct consumer_config *,
                                  struct js_failure *);

/* Checks that the consumer's dead letters cannot come back to it. */
bool catalog_is_dead_letter_loop_free(const struct catalog_stream *, const struct consumer_config *,
                                      struct js_failure *);

/* An unreadable consumer is offline and counts toward no limit, so that it can be created again. */
static inline bool catalog_consumer_is_unreadable(const struct catalog_consumer *c)
{
    return c->offline != NULL && strcmp(c->offline, CONSUMER_UNREADABLE_TEXT) == 0;
}

#endif
