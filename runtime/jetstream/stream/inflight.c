#include "jetstream/stream/inflight.h"

#include "base/must.h"

#include <midge/subject.h>
#include <stdlib.h>

struct inflight_id {
    struct table_item item; /* Must be the first member. */
    uint8_t id[];
};

/* Adds an item under a copy of its key, which is made at `room`. */
static void put(const struct inflight *f, struct table *t, struct table_item *item, uint8_t *room, slice key)
{
    t->seed = f->seed;
    memcpy(room, slice_ptr(key), key.len);
    table_put(t, item, slice_make(room, key.len));
}

/* ---- subjects ---- */

const struct inflight_subject *inflight_find(const struct inflight *f, slice subject)
{
    return f->subjects.count == 0 ? NULL : table_get(&f->subjects, subject);
}

bool inflight_matches(const struct inflight *f, slice filter)
{
    if (!codec_subject_has_wildcard(filter))
        return inflight_find(f, filter) != NULL;
    const struct table_item *item = table_item_after(&f->subjects, NULL);
    while (item != NULL && !codec_subject_matches(filter, item->key))
        item = table_item_after(&f->subjects, item);
    return item != NULL;
}

static struct inflight_subject *get_subject(struct inflight *f, slice subject)
{
    struct inflight_subject *s = table_get(&f->subjects, subject);
    if (s == NULL) {
        s = must_calloc(1, sizeof *s + subject.len);
        put(f, &f->subjects, &s->item, s->subject, subject);
    }
    return s;
}

static void free_subject(struct inflight_subject *s)
{
    free((void *)(uintptr_t)s->hdr.ptr); /* The same allocation holds `data`. */
    free(s);
}

static void drop_subject(struct inflight *f, struct inflight_subject *s)
{
    table_remove(&f->subjects, &s->item.link);
    free_subject(s);
}

/* ---- ids ---- */

bool inflight_has_id(const struct inflight *f, slice id)
{
    return f->ids.count > 0 && table_get(&f->ids, id) != NULL;
}

static bool add_id(struct inflight *f, slice id)
{
    struct inflight_id *n = table_get(&f->ids, id);
    if (n == NULL && (n = malloc(sizeof *n + id.len)) != NULL)
        put(f, &f->ids, &n->item, n->id, id);
    return n != NULL;
}

static void drop_id(struct inflight *f, slice id)
{
    struct inflight_id *n = table_get(&f->ids, id);
    if (n != NULL)
        table_remove(&f->ids, &n->item.link);
    free(n);
}

/* ---- messages ---- */

static bool keep_content(struct inflight_subject *s, slice hdr, slice data)
{
    uint8_t *p = malloc(hdr.len + data.len + 1);
    if (p == NULL)
        return false;
    memcpy(p, slice_ptr(hdr), hdr.len);
    memcpy(p + hdr.len, slice_ptr(data), data.len);
    free((void *)(uintptr_t)s->hdr.ptr);
    s->hdr = slice_make(p, hdr.len);
    s->data = slice_make(p + hdr.len, data.len);
    return true;
}

/* Recomputes the subject's share of the growth after its counts have changed. */
static void update_growth(struct inflight *f, struct inflight_subject *s)
{
    struct inflight_growth next = {s->msgs, s->bytes};
    if (f->max_per_subject > 0 && next.msgs > (uint64_t)f->max_per_subject)
        next.msgs = (uint64_t)f->max_per_subject;
    if (next.bytes > next.msgs * s->largest)
        next.bytes = next.msgs * s->largest;
    f->growth.msgs = f->growth.msgs - s->growth.msgs + next.msgs;
    f->growth.bytes = f->growth.bytes - s->growth.bytes + next.bytes;
    s->growth = next;
}

bool inflight_add(struct inflight *f, const struct inflight_message *m)
{
    struct inflight_subject *s = get_subject(f, m->subject);
    if ((m->keep && !keep_content(s, m->hdr, m->data)) || (m->id.len > 0 && !add_id(f, m->id))) {
        if (s->msgs == 0)
            drop_subject(f, s);
        return false;
    }
    s->msgs++;
    s->bytes += m->bytes;
    s->schedule = m->schedule;
    f->msgs++;
    f->rollups += m->rolls_up_all;
    f->bytes += m->bytes;
    if (m->bytes > s->largest)
        s->largest = m->bytes;
    update_growth(f, s);
    return true;
}

void inflight_remove(struct inflight *f, slice subject, slice id, uint64_t bytes, bool rolls_up_all)
{
    struct inflight_subject *s = table_get(&f->subjects, subject);
    if (id.len > 0)
        drop_id(f, id);
    if (s == NULL)
        return;
    s->msgs--;
    s->bytes -= bytes;
    f->msgs--;
    if (rolls_up_all && f->rollups > 0)
        f->rollups--;
    f->bytes -= bytes;
    update_growth(f, s);
    if (s->msgs == 0)
        drop_subject(f, s);
}

void inflight_free(struct inflight *f)
{
    for (struct table_link *link = table_take_all(&f->subjects), *next; link != NULL; link = next) {
        next = link->next;
        free_subject(CONTAINER_OF(link, struct inflight_subject, item.link));
    }
    table_free_items(&f->ids);
    *f = (struct inflight){.seed = f->seed, .max_per_subject = f->max_per_subject};
}
