#include "fabric/leaf/leaf_open_replies_private.h"

#include "base/must.h"

#include <stdlib.h>

struct leaf_open_reply {
    struct table_item item; /* first; its key is `subject` */
    struct leaf_open_reply *older, *newer;
    int64_t used;
    uint8_t subject[];
};

static void append(struct leaf_open_replies *g, struct leaf_open_reply *e, int64_t now)
{
    e->used = now;
    e->older = g->newest;
    e->newer = NULL;
    *(g->newest != NULL ? &g->newest->newer : &g->oldest) = e;
    g->newest = e;
}

static void unlink_entry(struct leaf_open_replies *g, struct leaf_open_reply *e)
{
    *(e == g->oldest ? &g->oldest : &e->older->newer) = e->newer;
    *(e == g->newest ? &g->newest : &e->newer->older) = e->older;
}

static bool oldest_must_go(const struct leaf_open_replies *g, int64_t now)
{
    return g->oldest != NULL &&
           (g->bytes > LEAF_OPEN_REPLIES_BYTES ||
            (g->bytes > LEAF_OPEN_REPLIES_IDLE_BYTES && now - g->oldest->used > LEAF_OPEN_REPLIES_IDLE_NS));
}

bool leaf_open_replies_find_and_touch(struct leaf_open_replies *g, slice subject, int64_t now)
{
    struct leaf_open_reply *e = table_get(&g->table, subject);
    if (e != NULL) {
        unlink_entry(g, e);
        append(g, e, now);
    }
    return e != NULL;
}

void leaf_open_replies_add(struct leaf_open_replies *g, slice subject, int64_t now)
{
    if (leaf_open_replies_find_and_touch(g, subject, now))
        return;
    struct leaf_open_reply *e = must_malloc(sizeof *e + subject.len);
    memcpy(e->subject, subject.ptr, subject.len);
    table_put(&g->table, &e->item, slice_make(e->subject, subject.len));
    append(g, e, now);
    g->bytes += sizeof *e + subject.len;
    while (oldest_must_go(g, now)) {
        struct leaf_open_reply *old = g->oldest;
        unlink_entry(g, old);
        table_drop(&g->table, &old->item);
        g->bytes -= sizeof *old + old->item.key.len;
        free(old);
    }
}

void leaf_open_replies_free(struct leaf_open_replies *g)
{
    table_free_items(&g->table);
    g->oldest = g->newest = NULL;
    g->bytes = 0;
}
