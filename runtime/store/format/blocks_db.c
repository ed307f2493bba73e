#include "store/format/blocks_db.h"

#define VERSION 1

enum { TAG_OPEN = 'O', TAG_SEALED = 'S', TAG_GONE = 'G', TAG_LOSSES = 'L', TAG_APPLIED = 'A' };
enum { FLAG_DAMAGED = 1, FLAG_UNVERIFIED = 2 };

static int by_number(const void *key, const void *item)
{
    uint32_t x = *(const uint32_t *)key, y = ((const struct listed_block *)item)->number;
    return (x > y) - (x < y);
}

struct listed_block *block_list_find(const struct block_list *l, uint32_t number)
{
    return l->count == 0 ? NULL : bsearch(&number, l->items, l->count, sizeof *l->items, by_number);
}

/* ---- encoding ---- */

static void put_block(struct byte_buf *out, const struct listed_block *b)
{
    buf_u8(out, b->sealed ? TAG_SEALED : TAG_OPEN);
    buf_uv(out, b->number);
    buf_uv(out, b->size);
    buf_uv(out, b->first);
    buf_uv(out, b->last);
}

static void put_changes(struct byte_buf *out, const struct block_list *from, const struct block_list *to)
{
    for (size_t i = 0, k = 0; i < from->count || k < to->count;) {
        if (k == to->count || (i < from->count && from->items[i].number < to->items[k].number)) {
            buf_u8(out, TAG_GONE);
            buf_uv(out, from->items[i++].number);
            continue;
        }
        const struct listed_block *b = &to->items[k++];
        const struct listed_block *old =
            i < from->count && from->items[i].number == b->number ? &from->items[i++] : NULL;
        if (old == NULL || old->sealed != b->sealed || old->size != b->size || old->first != b->first ||
            old->last != b->last)
            put_block(out, b);
    }
    if (memcmp(&from->applied, &to->applied, sizeof to->applied) == 0)
        return;
    buf_u8(out, TAG_APPLIED);
    buf_u64(out, to->applied.group);
    buf_uv(out, to->applied.term);
    buf_uv(out, to->applied.index);
}

static void put_range(struct byte_buf *out, struct store_range r)
{
    buf_uv(out, r.first);
    buf_uv(out, r.last);
}

static void put_losses(struct byte_buf *out, const struct listed_losses *l)
{
    buf_u8(out, TAG_LOSSES);
    buf_u8(out,
           (uint8_t)((l->state.damaged ? FLAG_DAMAGED : 0) | (l->state.unverified ? FLAG_UNVERIFIED : 0)));
    put_range(out, l->files);
    buf_uv(out, l->count);
    for (size_t i = 0; i < l->count; i++)
        put_range(out, l->ranges[i]);
}

void blocks_db_put(struct byte_buf *out, const struct hash_key *key, const struct block_list *from,
                   const struct block_list *to, const struct listed_losses *losses)
{
    size_t start = out->len, body = start + sizeof(uint32_t);
    buf_u32(out, 0);
    if (from == NULL)
        buf_u8(out, VERSION);
    put_changes(out, from != NULL ? from : &(struct block_list){0}, to);
    if (losses != NULL)
        put_losses(out, losses);
    if (out->failed || out->len == body) {
        out->len = start;
        return;
    }
    put_u32(out->ptr + start, (uint32_t)(out->len - body));
    buf_u64(out, hash64(key, out->ptr + body, out->len - body));
}

/* ---- decoding ---- */

/* One record about a block. The last one for each number counts. */
struct change {
    struct listed_block block;
    size_t order;
    bool gone;
};

static int by_number_and_order(const void *a, const void *b)
{
    const struct change *x = a, *y = b;
    int order = by_number(&x->block.number, &y->block);
    return order != 0 ? order : (x->order > y->order) - (x->order < y->order);
}

static void take_change(struct byte_reader *in, uint8_t tag, struct byte_buf *changes)
{
    uint64_t number = take_uv(in);
    struct change c = {.block = {.number = (uint32_t)number, .sealed = tag == TAG_SEALED},
                       .order = changes->len,
                       .gone = tag == TAG_GONE};
    if (!c.gone) {
        c.block.size = take_uv(in);
        c.block.first = take_uv(in);
        c.block.last = take_uv(in);
        in->bad |= (tag != TAG_OPEN && tag != TAG_SEALED) || c.block.first == 0;
    }
    in->bad |= number == 0 || number > UINT32_MAX || c.block.first > STORE_SEQUENCE_MAX + 1 ||
               c.block.last > STORE_SEQUENCE_MAX;
    buf_bytes(changes, &c, sizeof c);
}

static struct store_range take_range(struct byte_reader *in)
{
    struct store_range r;
    r.first = take_uv(in);
    r.last = take_uv(in);
    in->bad |= r.first > r.last || r.last > STORE_SEQUENCE_MAX + 1;
    return r;
}

static enum store_rc take_losses(struct byte_reader *in, struct listed_losses *l)
{
    uint8_t flags = take_u8(in);
    l->state = (struct store_damage){.damaged = (flags & FLAG_DAMAGED) != 0,
                                     .unverified = (flags & FLAG_UNVERIFIED) != 0};
    l->files = take_range(in);
    uint64_t count = take_uv(in);
    if (count > reader_left(in))
        return STORE_CORRUPT;
    free(l->ranges);
    l->ranges = malloc((size_t)(count + 1) * sizeof *l->ranges);
    if (l->ranges == NULL)
        return STORE_NO_MEMORY;
    for (l->count = 0; l->count < count; l->count++) {
        l->ranges[l->count] = take_range(in);
        in->bad |= l->ranges[l->count].first == 0;
    }
    return STORE_OK;
}

static void take_applied(struct byte_reader *in, struct store_applied *a)
{
    a->group = take_u64(in);
    a->term = take_uv(in);
    a->index = take_uv(in);
}

static enum store_rc take_frame(struct byte_reader *file, const struct hash_key *key, bool is_first,
                                struct byte_buf *changes, struct listed_losses *losses,
                                struct store_applied *applied)
{
    slice body = take_bytes(file, take_u32(file));
    uint64_t sum = take_u64(file);
    struct byte_reader in = byte_reader_of(body);
    if (file->bad || sum != hash64(key, slice_ptr(body), body.len) || (is_first && take_u8(&in) != VERSION))
        return STORE_CORRUPT;
    enum store_rc rc = STORE_OK;
    while (rc == STORE_OK && !in.bad && reader_left(&in) > 0) {
        uint8_t tag = take_u8(&in);
        if (tag == TAG_LOSSES)
            rc = take_losses(&in, losses);
        else if (tag == TAG_APPLIED)
            take_applied(&in, applied);
        else
            take_change(&in, tag, changes);
    }
    return in.bad ? STORE_CORRUPT : changes->failed ? STORE_NO_MEMORY : rc;
}

static enum store_rc apply_changes(struct change *c, size_t count, struct block_list *out)
{
    if (count == 0)
        return STORE_OK;
    out->items = malloc(count * sizeof *out->items);
    if (out->items == NULL)
        return STORE_NO_MEMORY;
    qsort(c, count, sizeof *c, by_number_and_order);
    for (size_t i = 0; i < count; i++) {
        if (!c[i].gone && (i + 1 == count || c[i + 1].block.number != c[i].block.number))
            out->items[out->count++] = c[i].block;
    }
    return STORE_OK;
}

enum store_rc blocks_db_read(slice file, const struct hash_key *key, struct block_list *blocks,
                             struct listed_losses *losses)
{
    struct byte_reader in = byte_reader_of(file);
    SCOPED_BUF changes = {0};
    *blocks = (struct block_list){0};
    *losses = (struct listed_losses){0};
    enum store_rc rc = take_frame(&in, key, true, &changes, losses, &blocks->applied);
    while (rc == STORE_OK && reader_left(&in) > 0)
        rc = take_frame(&in, key, false, &changes, losses, &blocks->applied);
    if (rc == STORE_OK)
        rc = apply_changes((void *)changes.ptr, changes.len / sizeof(struct change), blocks);
    if (rc != STORE_OK) {
        blocks->applied = (struct store_applied){0};
        free(losses->ranges);
        *losses = (struct listed_losses){0};
    }
    return rc;
}
