/* mem_msg.h: one message of a memory store, and its allocations.
 *
 * Allocators round a size up to a class, by as much as a quarter. Payloads often have a size that is a class
 * itself, such as 1 KiB, 16 KiB or an object's chunk of 128 KiB, and a subject in the same block would move
 * them to the next class. A payload of MEM_APART_MIN bytes or more therefore has its own block.
 *
 * Owner: the store's thread. The caller checks that the lengths fit their fields. */
#ifndef STORE_MEM_MSG_H
#define STORE_MEM_MSG_H

#include <midge/slice.h>
#include <string.h>

#define MEM_APART_MIN 1024

struct mem_msg {
    int64_t ts;
    /* `older` and `newer` are the sequences of the previous and next message on the same subject, or 0. */
    uint64_t older;
    uint64_t newer;
    uint32_t hdr_len;
    uint32_t data_len;
    uint16_t subject_len;
    uint8_t bytes[]; /* the subject, the headers, and the payload or its unaligned address */
};

/* Returns a copy of the message without neighbours, or NULL on allocation failure. */
struct mem_msg *mem_msg_new(int64_t ts, slice subject, slice hdr, slice data);
/* Overwrites the subject, the headers and the payload with zeros. Only mem_msg_free may follow. */
void mem_msg_erase(struct mem_msg *);
/* Accepts NULL. */
void mem_msg_free(struct mem_msg *);

/* Returns the payload's own block, or NULL if the payload follows the headers. */
static inline uint8_t *mem_msg_block(const struct mem_msg *m)
{
    uint8_t *block = NULL;
    if (m->data_len >= MEM_APART_MIN)
        memcpy(&block, m->bytes + m->subject_len + m->hdr_len, sizeof block);
    return block;
}

static inline slice mem_msg_data(const struct mem_msg *m)
{
    const uint8_t *block = mem_msg_block(m);
    return slice_make(block != NULL ? block : m->bytes + m->subject_len + m->hdr_len, m->data_len);
}

#endif
