/* seqset.h: a set of sequences, dense in places: the deleted messages of a block.
 *
 * A sorted array of nodes of 2048 bits. Encodes to and decodes from the Go server's AVL form (spec/storage.md
 * section 9): nodes in pre-order of a height-balanced tree. One owner; not shared between threads. Zeroed
 * memory is an empty set. */
#ifndef STORE_FORMAT_SEQSET_H
#define STORE_FORMAT_SEQSET_H

#include "store/format/bytes.h"

struct seqset_node;

struct seqset {
    struct seqset_node **nodes; /* rising base; none is empty */
    size_t node_count;
    size_t node_cap;
    uint64_t count;
};

void seqset_free(struct seqset *);  /* leaves an empty set */
void seqset_clear(struct seqset *); /* the same */

/* Inserting a sequence that is in the set already has no effect, nor has a range with first > last. */
void seqset_insert(struct seqset *, uint64_t seq);
void seqset_insert_range(struct seqset *, uint64_t first, uint64_t last);
/* true when it was there. */
bool seqset_remove(struct seqset *, uint64_t seq);
void seqset_remove_below(struct seqset *, uint64_t seq);
void seqset_remove_above(struct seqset *, uint64_t seq);
void seqset_remove_range(struct seqset *, uint64_t first, uint64_t last);
bool seqset_has(const struct seqset *, uint64_t seq);
/* 0 when empty. */
uint64_t seqset_min(const struct seqset *);
uint64_t seqset_max(const struct seqset *);
/* The first range of members at or above `from`: false when there is none. */
bool seqset_next_run(const struct seqset *, uint64_t from, uint64_t *first, uint64_t *last);
/* The first sequence >= from that is not a member. */
uint64_t seqset_next_gap(const struct seqset *, uint64_t from);
void seqset_union(struct seqset *, const struct seqset *from);
/* The same for its members in first..last that are also in `mask`, if that is not NULL. */
void seqset_union_part(struct seqset *, const struct seqset *from, uint64_t first, uint64_t last,
                       const struct seqset *mask);

/* Appends the encoded form to the buffer. */
void seqset_encode(const struct seqset *, struct byte_buf *);
/* Reads version 1 or 2 into an empty set. Returns false for a bad encoding, and the set is then empty. */
bool seqset_decode(struct seqset *, struct byte_reader *);

#endif
