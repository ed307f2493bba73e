#include "store/dispose.h"

#include "base/env.h"
#include "base/must.h"
#include "base/turn_work.h"
#include "store/file_store.h"
#include "store/subject_index.h"

enum { INLINE_MAX = 4096 }; /* subjects or messages */

struct remains {
    struct subject_index *index;
    struct store *memory_store; /* This store has already reported its end, and calls no hook any more. */
};

static void free_remains(void *ctx)
{
    TURN_EXEMPT(); /* The owner's thread frees a large store here only if no job could run. */
    struct remains *r = ctx;
    subject_index_free(r->index);
    if (r->memory_store != NULL)
        (void)store_destroy(r->memory_store); /* Destroying a memory store cannot fail. */
    *r = (struct remains){0};
}

static void on_done(void *ctx)
{
    free_remains(ctx);
    free(ctx);
}

static void free_by_job(struct remains r, struct env_loop *loop)
{
    struct remains *copy = loop != NULL ? must_malloc(sizeof *copy) : NULL;
    if (copy == NULL) {
        free_remains(&r);
        return;
    }
    *copy = r;
    if (env_job(loop, &(struct env_job){.work = free_remains, .done = on_done, .ctx = copy, .waits = true}) <
        0)
        on_done(copy);
}

void subject_index_dispose(struct subject_index *x, struct env_loop *loop)
{
    free_by_job((struct remains){.index = x}, x != NULL && subject_index_count(x) > INLINE_MAX ? loop : NULL);
}

enum store_rc store_dispose(struct store *s, struct env_loop *loop)
{
    if (s->kind != STORE_MEMORY)
        return store_destroy_later(s);
    enum store_rc rc = store_destroy_piece(s, INLINE_MAX, &(struct store_cursor){0});
    if (rc != STORE_MORE)
        return rc;
    free_by_job((struct remains){.memory_store = s}, loop);
    return STORE_OK;
}
