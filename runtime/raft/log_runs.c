#include "raft/log_runs.h"

#include <assert.h>
#include <errno.h>

/* The largest buffer, in bytes, that log_runs_clear keeps for reuse. */
#define KEPT_BUFFER_MAX 512
/* A run of this length is followed by another one instead of growing, which would copy it. */
#define LONG_RUN ((size_t)16 << 10)
#define NEXT_RUN ((size_t)64 << 10) /* The least capacity of the run that follows a long run. */

/* Returns the last run of the block, or NULL. */
static struct log_run *find(const struct log_runs *r, uint32_t block)
{
    for (size_t i = r->count; i-- > 0;) {
        if (r->runs[i].block == block)
            return &r->runs[i];
    }
    return NULL;
}

static bool reserve(struct log_runs *r, size_t more)
{
    if (r->count + more <= r->cap)
        return true;
    size_t cap = 2 * (r->count + more);
    struct log_run *grown = realloc(r->runs, cap * sizeof *grown);
    if (grown == NULL)
        return false;
    memset(grown + r->cap, 0, (cap - r->cap) * sizeof *grown);
    r->runs = grown;
    r->cap = cap;
    return true;
}

/* Appends an empty run, which may reuse an old buffer. Returns NULL on allocation failure. */
static struct log_run *push(struct log_runs *r, struct storage_file *file, uint32_t block, uint64_t at)
{
    if (!reserve(r, 1))
        return NULL;
    struct log_run *run = &r->runs[r->count++];
    storage_file_hold(file);
    run->file = file;
    run->block = block;
    run->at = at;
    run->bytes.len = 0;
    return run;
}

struct byte_buf *log_runs_tail(struct log_runs *r, struct storage_file *file, uint32_t block, uint64_t at,
                               size_t size)
{
    struct log_run *run = find(r, block);
    assert(run == NULL || run->at + run->bytes.len == at);
    bool is_full = run != NULL && run->bytes.len >= LONG_RUN && run->bytes.cap - run->bytes.len < size;
    if (run == NULL || is_full)
        run = push(r, file, block, at);
    if (run == NULL || buf_room(&run->bytes, is_full && size < NEXT_RUN ? NEXT_RUN : size) == NULL)
        return NULL;
    return &run->bytes;
}

static void remove_run(struct log_runs *r, struct log_run *run)
{
    storage_file_release(run->file);
    buf_free(&run->bytes);
    struct log_run *last = &r->runs[--r->count];
    memmove(run, run + 1, (size_t)(last - run) * sizeof *run);
    *last = (struct log_run){0};
}

int log_runs_cut(struct log_runs *r, struct storage_file *file, uint32_t block, uint64_t size)
{
    struct log_run *run;
    while ((run = find(r, block)) != NULL && run->at > size)
        remove_run(r, run);
    if (run != NULL && size - run->at < run->bytes.len)
        run->bytes.len = (size_t)(size - run->at);
    if (run != NULL && run->bytes.len == 0)
        return 0;
    return push(r, file, block, size) == NULL ? -ENOMEM : 0;
}

bool log_runs_move(struct log_runs *to, struct log_runs *from)
{
    if (!reserve(to, from->count))
        return false;
    for (size_t i = 0; i < from->count; i++) {
        const struct log_run unused = to->runs[to->count];
        to->runs[to->count++] = from->runs[i];
        from->runs[i] = unused;
    }
    from->count = 0;
    return true;
}

void log_runs_drop(struct log_runs *r, uint32_t block)
{
    for (struct log_run *run; (run = find(r, block)) != NULL;)
        remove_run(r, run);
}

void log_runs_clear(struct log_runs *r)
{
    for (size_t i = 0; i < r->count; i++) {
        storage_file_release(r->runs[i].file);
        if (r->runs[i].bytes.cap > KEPT_BUFFER_MAX || r->runs[i].bytes.failed)
            buf_free(&r->runs[i].bytes);
    }
    r->count = 0;
}

void log_runs_free(struct log_runs *r)
{
    log_runs_clear(r);
    for (size_t i = 0; i < r->cap; i++)
        buf_free(&r->runs[i].bytes);
    free(r->runs);
    *r = (struct log_runs){0};
}
