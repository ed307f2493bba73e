/* members.h: a stream's consumers, as far as the stream cares: who wants what, and what they have been told.
 *
 * For the files of the stream only. The contract of the consumers stands in stream.h. */
#ifndef JETSTREAM_MEMBERS_H
#define JETSTREAM_MEMBERS_H

#include "jetstream/consumer/filter_index.h"
#include "jetstream/stream/stream.h"
#include "store/format/bytes.h"

struct stream_member {
    const struct consumer_config *config;
    const struct stream_consumer_ops *ops;
    void *consumer;
    uint64_t first_new; /* the first message that matches and that it has not been woken for; 0: none */
    uint64_t last_new;
    /* No message from here up to first_new matches, or up to the stream's end when first_new is 0. */
    uint64_t quiet_from;
    struct stream_member *next_new; /* of those with one */
};

struct members {
    struct stream_member **list; /* by name */
    size_t count;
    size_t internal; /* of these, those of mirrors and sources that keep no place */
    struct filter_index *filters;
    struct stream_member *news;
    struct byte_buf gone; /* messages that have left and are to be told of */
    bool many_gone;
    struct byte_buf settled; /* sequences to look at */
    uint64_t sweep_from;     /* messages to look at one by one, whether anybody needs them; 0: none */
    uint64_t sweep_to;
    uint64_t early_from, early_to; /* acknowledged somewhere, and not here yet; 0: none */
};

bool members_start(struct members *, uint64_t seed);
void members_free(struct members *);

/* The store has fetched something. */
void members_fetched(const struct members *);
/* A message was stored, or is gone. */
void members_stored(struct members *, uint64_t seq, slice subject);
void members_gone(struct members *, uint64_t seq, slice subject); /* seq 0: several */
/* Would any of them get it? */
bool members_interest(struct members *, slice subject);

/* Tell them what has gone, and wake those who have something new that may be shown. */
void members_tell(struct stream *, int64_t now);
/* A purge: told at once. */
void members_purged(struct stream *, const struct stream_purged *, int64_t now);
/* The stream has another retention. */
void members_retention_changed(struct stream *);
void members_rewound(struct stream *, uint64_t last, int64_t now);
/* A piece of retention's work: true when there is more. */
bool members_retain(struct stream *);
/* Look at all messages from this one on. */
void members_sweep(struct stream *, uint64_t from);

#endif
