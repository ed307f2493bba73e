#include "store/mem/mem_msg.h"

#include "base/bulk_alloc.h"

#include <stdlib.h>

static uint8_t *put(uint8_t *to, slice from)
{
    if (from.len > 0)
        memcpy(to, from.ptr, from.len);
    return to + from.len;
}

struct mem_msg *mem_msg_new(int64_t ts, slice subject, slice hdr, slice data)
{
    bool apart = data.len >= MEM_APART_MIN;
    uint8_t *block = apart ? bulk_alloc(data.len) : NULL;
    if (apart && block == NULL)
        return NULL;
    slice last = apart ? slice_make(&block, sizeof block) : data;
    struct mem_msg *m = malloc(sizeof *m + subject.len + hdr.len + last.len);
    if (m == NULL) {
        free(block);
        return NULL;
    }
    *m = (struct mem_msg){.ts = ts,
                          .hdr_len = (uint32_t)hdr.len,
                          .data_len = (uint32_t)data.len,
                          .subject_len = (uint16_t)subject.len};
    put(put(put(m->bytes, subject), hdr), last);
    if (apart)
        put(block, data);
    return m;
}

void mem_msg_erase(struct mem_msg *m)
{
    uint8_t *block = mem_msg_block(m);
    if (block != NULL)
        explicit_bzero(block, m->data_len);
    explicit_bzero(m->bytes, (size_t)m->subject_len + m->hdr_len + (block != NULL ? 0 : m->data_len));
}

void mem_msg_free(struct mem_msg *m)
{
    if (m != NULL)
        free(mem_msg_block(m));
    free(m);
}
