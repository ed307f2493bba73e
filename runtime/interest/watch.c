/* Interest watches: each counts the subscriptions that are exactly its own, and tells when the count leaves
 * or reaches 0. They stand in a hash by their subject: there may be as many as there are push consumers, and
 * what a subscription costs must not grow with them. */
#include "interest/sublist_private.h"

#include "base/must.h"

#include <stdlib.h>

static slice watch_subject(const struct sublist_watch *w)
{
    return slice_make(w->bytes, w->subject_len);
}

static bool counts(const struct sublist_watch *w, const struct sub *s)
{
    return slice_eq(watch_subject(w), sub_subject(s)) &&
           slice_eq(slice_make(w->bytes + w->subject_len, w->queue_len), sub_queue(s));
}

void sublist_watches_tell(struct sublist *sl, const struct sub *s, bool came)
{
    uint64_t hash = sublist_hash(sl, sub_subject(s));
    for (struct table_link *link = table_first(&sl->watches, hash); link != NULL; link = table_next(link)) {
        struct sublist_watch *w = CONTAINER_OF(link, struct sublist_watch, link);
        if (!counts(w, s))
            continue;
        w->matching += came ? 1 : UINT64_MAX;
        if (w->matching == (came ? 1 : 0))
            w->fn(w->ctx, came);
    }
    hash = sublist_hash(sl, SLICE_LIT(""));
    for (struct table_link *link = came ? table_first(&sl->watches, hash) : NULL; link != NULL;
         link = table_next(link)) {
        struct sublist_watch *w = CONTAINER_OF(link, struct sublist_watch, link);
        if (w->subject_len == 0)
            w->fn(w->ctx, true);
    }
}

static void count_sub(void *ctx, struct sub *s)
{
    struct sublist_watch *w = ctx;
    w->matching += counts(w, s);
}

/* ---- life ---- */

struct sublist_watch *sublist_watch_new(struct sublist *sl, slice subject, slice queue, sublist_watch_fn fn,
                                        void *ctx, bool *now)
{
    if (!codec_subject_is_literal(subject) || subject.len > SUB_LEN_MAX || queue.len > SUB_LEN_MAX)
        return NULL;
    struct sublist_watch *w = must_calloc(1, sizeof(*w) + subject.len + queue.len);
    uint64_t hash = sublist_hash(sl, subject);
    w->fn = fn;
    w->ctx = ctx;
    w->subject_len = (uint32_t)subject.len;
    w->queue_len = (uint32_t)queue.len;
    memcpy(w->bytes, subject.ptr, subject.len);
    if (queue.len > 0)
        memcpy(w->bytes + subject.len, queue.ptr, queue.len);

    latch_take(&sl->lock);
    struct dirhash_pos pos;
    word_each(sublist_literal(sl, subject, hash, &pos), count_sub, w);
    table_add(&sl->watches, &w->link, hash);
    *now = w->matching > 0;
    latch_release(&sl->lock);
    return w;
}

/* Such a watch has the empty subject, which no subscription has. */
struct sublist_watch *sublist_watch_additions(struct sublist *sl, sublist_watch_fn fn, void *ctx)
{
    struct sublist_watch *w = must_calloc(1, sizeof(*w));
    w->fn = fn;
    w->ctx = ctx;
    latch_take(&sl->lock);
    table_add(&sl->watches, &w->link, sublist_hash(sl, SLICE_LIT("")));
    latch_release(&sl->lock);
    return w;
}

void sublist_watch_free(struct sublist *sl, struct sublist_watch *w)
{
    latch_take(&sl->lock);
    table_remove(&sl->watches, &w->link);
    latch_release(&sl->lock);
    free(w);
}

void sublist_watches_close(struct sublist *sl)
{
    table_free_items(&sl->watches);
}
