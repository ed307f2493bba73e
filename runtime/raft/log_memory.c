/* The log of a memory group. */
#include "raft/log.h"

#include "base/array.h"
#include "base/must.h"

#include <errno.h>
#include <stdlib.h>

struct memory_log {
    struct raft_log base;
    slice *bodies; /* of first..last; the time of its append follows each */
    size_t count, cap;
};

static void drop(struct memory_log *l, size_t from, size_t n)
{
    if (n == 0)
        return;
    for (size_t i = from; i < from + n; i++)
        free((void *)(uintptr_t)l->bodies[i].ptr);
    memmove(l->bodies + from, l->bodies + from + n, (l->count - from - n) * sizeof *l->bodies);
    l->count -= n;
}

static int memory_append(struct raft_log *base, slice body, int64_t wall_ns)
{
    struct memory_log *l = (struct memory_log *)base;
    if (!ARRAY_RESERVE(l->bodies, l->cap, l->count + 1, 16))
        return -ENOMEM;
    uint8_t *copy = malloc(body.len + sizeof wall_ns);
    if (copy == NULL)
        return -ENOMEM;
    if (body.len > 0)
        memcpy(copy, body.ptr, body.len);
    memcpy(copy + body.len, &wall_ns, sizeof wall_ns);
    l->bodies[l->count++] = slice_make(copy, body.len);
    base->last++;
    return 0;
}

static int memory_truncate(struct raft_log *base, uint64_t last)
{
    struct memory_log *l = (struct memory_log *)base;
    if (last + 1 < base->first || last > base->last)
        return -EINVAL;
    size_t keep = (size_t)(last + 1 - base->first);
    drop(l, keep, l->count - keep);
    base->last = last;
    return 0;
}

static int memory_reset(struct raft_log *base, uint64_t index)
{
    struct memory_log *l = (struct memory_log *)base;
    drop(l, 0, l->count);
    base->first = index + 1;
    base->last = index;
    return 0;
}

static int memory_compact(struct raft_log *base, uint64_t index)
{
    struct memory_log *l = (struct memory_log *)base;
    if (index < base->first)
        return 0;
    if (index >= base->last)
        return memory_reset(base, index);
    drop(l, 0, (size_t)(index + 1 - base->first));
    base->first = index + 1;
    return 0;
}

static int memory_read(struct raft_log *base, uint64_t index, slice *body)
{
    struct memory_log *l = (struct memory_log *)base;
    if (index < base->first || index > base->last)
        return -ENOENT;
    *body = l->bodies[index - base->first];
    memcpy(&base->read_wall, body->ptr + body->len, sizeof base->read_wall);
    return 0;
}

static void memory_sync_begin(struct raft_log *)
{
}

static int memory_sync_run(struct raft_log *)
{
    return 0;
}

static void memory_close(struct raft_log *base)
{
    struct memory_log *l = (struct memory_log *)base;
    drop(l, 0, l->count);
    free(l->bodies);
    free(l);
}

void raft_log_open_memory(uint64_t index, struct raft_log **out)
{
    static const struct raft_log_ops ops = {.append = memory_append,
                                            .truncate = memory_truncate,
                                            .compact = memory_compact,
                                            .reset = memory_reset,
                                            .read = memory_read,
                                            .sync_begin = memory_sync_begin,
                                            .sync_run = memory_sync_run,
                                            .close = memory_close};
    struct memory_log *l = must_calloc(1, sizeof *l);
    l->base = (struct raft_log){.ops = &ops, .first = index + 1, .last = index};
    *out = &l->base;
}

int raft_log_copy(struct raft_log *from, struct raft_log **out)
{
    struct raft_log *to = NULL;
    raft_log_open_memory(from->first - 1, &to);
    int rc = 0;
    for (uint64_t i = from->first; rc == 0 && i <= from->last; i++) {
        slice body;
        rc = raft_log_read(from, i, &body);
        if (rc == 0)
            rc = raft_log_append(to, body, from->read_wall);
    }
    if (rc == 0)
        *out = to;
    else
        raft_log_close(to);
    return rc;
}
