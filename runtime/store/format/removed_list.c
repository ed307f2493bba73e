#include "store/format/removed_list.h"

#define VERSION 1

void removed_list_add(struct removed_list *l, uint64_t first, uint64_t last)
{
    first = first > l->last ? first : l->last + 1;
    if (first > last)
        return;
    buf_uv(&l->ranges, first - l->last - 1);
    buf_uv(&l->ranges, last - first);
    l->last = last;
}

void removed_list_subtract(struct removed_list *to, const struct removed_list *from,
                           const struct store_range *out, size_t count)
{
    size_t i = 0;
    to->block = from->block;
    for (struct removed_cursor c = removed_list_begin(from); removed_list_next(&c);) {
        uint64_t first = c.range.first;
        for (; i < count && out[i].first <= c.range.last; i++) {
            if (out[i].first > first)
                removed_list_add(to, first, out[i].first - 1);
            if (out[i].last >= c.range.last) {
                first = c.range.last + 1;
                break;
            }
            first = out[i].last >= first ? out[i].last + 1 : first;
        }
        removed_list_add(to, first, c.range.last);
    }
}

void removed_list_free(struct removed_list *l)
{
    buf_free(&l->ranges);
    *l = (struct removed_list){0};
}

struct removed_cursor removed_list_begin(const struct removed_list *l)
{
    return (struct removed_cursor){.in = byte_reader_of(buf_view(&l->ranges))};
}

bool removed_list_next(struct removed_cursor *c)
{
    if (reader_left(&c->in) == 0)
        return false;
    uint64_t gap = take_uv(&c->in), more = take_uv(&c->in);
    /* This bound keeps the sums below from overflowing. */
    c->in.bad |= (gap | more | c->range.last) >> 62 != 0;
    c->range.first = c->range.last + 1 + gap;
    c->range.last = c->range.first + more;
    return !c->in.bad;
}

void removed_list_put(struct byte_buf *out, const struct hash_key *key, const struct removed_list *l)
{
    uint8_t sum[STORE_SUM_SIZE];
    buf_u8(out, VERSION);
    buf_uv(out, l->block);
    buf_slice(out, buf_view(&l->ranges));
    hash_sum(key, buf_view(out), sum);
    buf_bytes(out, sum, sizeof sum);
}

enum store_rc removed_list_read(slice file, const struct hash_key *key, struct removed_list *l)
{
    uint8_t sum[STORE_SUM_SIZE];
    if (file.len <= sizeof sum)
        return STORE_CORRUPT;
    file.len -= sizeof sum;
    hash_sum(key, file, sum);
    struct removed_cursor c = {.in = byte_reader_of(file)};
    if (memcmp(sum, file.ptr + file.len, sizeof sum) != 0 || take_u8(&c.in) != VERSION)
        return STORE_CORRUPT;
    l->block = take_uv(&c.in);
    while (removed_list_next(&c))
        removed_list_add(l, c.range.first, c.range.last);
    enum store_rc rc = c.in.bad ? STORE_CORRUPT : l->ranges.failed ? STORE_NO_MEMORY : STORE_OK;
    if (rc != STORE_OK)
        removed_list_free(l);
    return rc;
}
