#include "store/schedule_table.h"

#include "base/heap.h"
#include "base/must.h"
#include "base/table.h"

#include <stdlib.h>

#define NOT_WAITING SIZE_MAX

struct entry {
    struct table_link link; /* first */
    uint64_t seq;
    int64_t next;
    size_t place; /* in the heap; NOT_WAITING while in flight */
    uint16_t len;
    uint8_t subject[];
};

HEAP_STRUCT(waiting, struct entry *);

/* Every entry is in a table by subject; those that wait are in a heap by time, too, which has room for all.
 */
struct schedule_table {
    struct table entries;
    struct waiting waiting;
    uint64_t at; /* the first message that it does not know of */
    uint64_t stamp;
};

static slice subject_of(const struct entry *e)
{
    return slice_make(e->subject, e->len);
}

/* ---- the heap ---- */

static bool before(struct entry *const *a, struct entry *const *b)
{
    return (*a)->next != (*b)->next ? (*a)->next < (*b)->next : (*a)->seq < (*b)->seq;
}

static void note_place(struct entry *const *e, size_t index)
{
    (*e)->place = index;
}

HEAP_FUNCTIONS(waiting, before, note_place)

static void wait_for(struct schedule_table *t, struct entry *e, int64_t next)
{
    e->next = next;
    if (e->place == NOT_WAITING)
        (void)waiting_push(&t->waiting, e);
    else
        waiting_fix(&t->waiting, e->place);
}

static void stop_waiting(struct schedule_table *t, struct entry *e)
{
    if (e->place != NOT_WAITING)
        waiting_remove(&t->waiting, e->place);
    e->place = NOT_WAITING;
}

/* ---- the table ---- */

static struct entry *entry_of(struct table_link *link)
{
    return CONTAINER_OF(link, struct entry, link);
}

static struct entry *entry_after(const struct schedule_table *t, const struct entry *e)
{
    return entry_of(table_after(&t->entries, e == NULL ? NULL : &e->link));
}

static struct entry *find(const struct schedule_table *t, slice subject)
{
    if (t->entries.count == 0)
        return NULL;
    struct table_link *link = table_first(&t->entries, table_hash(&t->entries, subject));
    while (link != NULL && !slice_eq(subject_of(entry_of(link)), subject))
        link = table_next(link);
    return entry_of(link);
}

static struct entry *insert(struct schedule_table *t, slice subject)
{
    if (subject.len > UINT16_MAX || !waiting_reserve(&t->waiting, t->entries.count + 1))
        return NULL;
    struct entry *e = must_malloc(sizeof *e + subject.len);
    *e = (struct entry){.place = NOT_WAITING, .len = (uint16_t)subject.len};
    if (subject.len > 0)
        memcpy(e->subject, subject.ptr, subject.len);
    table_add(&t->entries, &e->link, table_hash(&t->entries, subject));
    return e;
}

static void erase(struct schedule_table *t, struct entry *e)
{
    stop_waiting(t, e);
    table_remove(&t->entries, &e->link);
    free(e);
}

/* ---- life ---- */

struct schedule_table *schedule_table_new(const uint8_t seed[16])
{
    struct schedule_table *t = must_calloc(1, sizeof *t);
    t->entries.seed = hash_fold(hash_load64(seed), hash_load64(seed + 8) | 1);
    return t;
}

static void clear(struct schedule_table *t)
{
    table_free_items(&t->entries);
    waiting_free(&t->waiting);
}

void schedule_table_free(struct schedule_table *t)
{
    if (t == NULL)
        return;
    clear(t);
    free(t);
}

size_t schedule_table_count(const struct schedule_table *t)
{
    return t->entries.count;
}

bool schedule_table_find(const struct schedule_table *t, slice subject, uint64_t *seq, int64_t *next)
{
    const struct entry *e = find(t, subject);
    if (e == NULL)
        return false;
    *seq = e->seq;
    *next = e->next;
    return true;
}

/* ---- changes ---- */

enum store_rc schedule_table_stored(struct schedule_table *t, const struct schedule_message *m)
{
    struct entry *own = find(t, m->subject);
    if (m->next != STORE_TIME_NONE) {
        if (own == NULL)
            own = insert(t, m->subject);
        if (own == NULL)
            return STORE_NO_MEMORY;
        own->seq = m->seq;
        wait_for(t, own, m->next);
    } else if (own != NULL && !slice_eq(m->scheduler, m->subject)) {
        erase(t, own); /* A message on a schedule's subject cancels it, unless that schedule produced it. */
    }
    struct entry *made_by = m->scheduler.len > 0 ? find(t, m->scheduler) : NULL;
    if (made_by != NULL && m->purge)
        erase(t, made_by);
    else if (made_by != NULL && m->move_to != STORE_TIME_NONE)
        wait_for(t, made_by, m->move_to);
    return STORE_OK;
}

void schedule_table_removed(struct schedule_table *t, slice subject, uint64_t seq)
{
    struct entry *e = find(t, subject);
    if (e != NULL && e->seq == seq)
        erase(t, e);
}

/* The store still has the message that made the entry. That is nearly always the last one of its subject,
 * which the store knows without looking at the disk. */
static bool is_held(struct store *s, const struct entry *e)
{
    struct store_subject_state st;
    slice subject;
    enum store_rc rc = store_subject_state(s, subject_of(e), &st);
    if (rc != STORE_OK)
        return rc != STORE_NOT_FOUND;
    if (e->seq >= st.last)
        return e->seq == st.last;
    rc = store_subject_at(s, e->seq, &subject);
    return rc == STORE_OK ? slice_eq(subject, subject_of(e)) : rc != STORE_NOT_FOUND;
}

struct review {
    struct schedule_table *table;
    struct store *store;
};

static bool keep_if_held(void *ctx, struct table_link *link)
{
    const struct review *r = ctx;
    struct entry *e = entry_of(link);
    if (is_held(r->store, e))
        return true;
    stop_waiting(r->table, e);
    free(e);
    return false;
}

void schedule_table_removed_many(struct schedule_table *t, struct store *s)
{
    table_sweep(&t->entries, keep_if_held, &(struct review){t, s});
}

/* ---- time ---- */

bool schedule_table_due(const struct schedule_table *t, int64_t *at)
{
    if (t->waiting.count == 0)
        return false;
    *at = t->waiting.items[0]->next;
    return true;
}

bool schedule_table_fire(struct schedule_table *t, int64_t now, slice *subject, uint64_t *seq)
{
    if (t->waiting.count == 0 || t->waiting.items[0]->next > now)
        return false;
    struct entry *e = t->waiting.items[0];
    stop_waiting(t, e);
    *subject = subject_of(e);
    *seq = e->seq;
    return true;
}

void schedule_table_reset(struct schedule_table *t)
{
    for (struct entry *e = entry_after(t, NULL); e != NULL; e = entry_after(t, e)) {
        if (e->place == NOT_WAITING)
            wait_for(t, e, e->next);
    }
}

/* ---- the file ---- */

void schedule_table_encode(const struct schedule_table *t, uint64_t last, struct byte_buf *out)
{
    side_put_head(out, t->entries.count, last + 1);
    for (struct entry *e = entry_after(t, NULL); e != NULL; e = entry_after(t, e)) {
        side_put_schedule(out, subject_of(e), e->next, e->seq);
    }
}

enum store_rc schedule_table_read(struct schedule_table *t, slice file, enum side_fault *fault)
{
    struct side_reader r;
    struct schedule_message m = {.move_to = STORE_TIME_NONE};
    enum store_rc rc = STORE_OK;
    *fault = side_open(&r, file);
    while (rc == STORE_OK && *fault == SIDE_GOOD) {
        *fault = side_get_schedule(&r, &m.subject, &m.next, &m.seq);
        if (*fault == SIDE_GOOD)
            rc = schedule_table_stored(t, &m);
    }
    if (*fault == SIDE_END)
        *fault = SIDE_GOOD;
    t->at = t->stamp = r.stamp;
    if (rc != STORE_OK || *fault != SIDE_GOOD) {
        clear(t);
        t->at = t->stamp = 0;
    }
    return rc;
}

uint64_t schedule_table_stamp(const struct schedule_table *t)
{
    return t->stamp;
}

uint64_t schedule_table_begin(struct schedule_table *t, struct store *s)
{
    struct store_state st;
    store_state(s, &st);
    if (t->at > st.last + 1) {
        clear(t);
        t->at = t->stamp = 0;
    }
    schedule_table_removed_many(t, s);
    if (t->at < st.first)
        t->at = st.first;
    return st.msgs == 0 || t->at > st.last ? 0 : t->at;
}

enum store_rc schedule_table_piece(struct schedule_table *t, struct store *s, size_t budget,
                                   schedule_read_fn read, void *ctx)
{
    struct store_msg m;
    enum store_rc rc = STORE_OK;
    for (size_t i = 0; rc == STORE_OK; i++) {
        if (i == budget)
            return STORE_MORE;
        rc = store_next(s, STORE_ALL, t->at, &m, NULL);
        if (rc != STORE_OK)
            break;
        struct schedule_message said = {
            .seq = m.seq, .subject = m.subject, .next = STORE_TIME_NONE, .move_to = STORE_TIME_NONE};
        read(ctx, &m, &said);
        rc = schedule_table_stored(t, &said);
        t->at = m.seq + 1;
    }
    return rc == STORE_EOF ? STORE_OK : rc;
}
