#include "account/answers.h"

#include "base/must.h"
#include "account/account.h"
#include <midge/subject.h>
#include <stdlib.h>

static const char digits[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

void answer_id_text(uint64_t id, char text[ANSWER_ID_CHARS])
{
    id &= ANSWER_MEASURED - 1;
    for (int i = 0; i < ANSWER_ID_CHARS; i++, id /= 62)
        text[i] = digits[id % 62];
}

bool answer_id_read(slice text, uint64_t *id)
{
    *id = 0;
    for (size_t i = ANSWER_ID_CHARS; i-- > 0;) {
        const char *at =
            text.len != ANSWER_ID_CHARS || text.ptr[i] == '\0' ? NULL : strchr(digits, text.ptr[i]);
        if (at == NULL)
            return false;
        *id = *id * 62 + (uint64_t)(at - digits);
    }
    return true;
}

/* ---- one entry ---- */

struct answer *answer_new(struct account *requestor, slice reply, struct answer_grant grant)
{
    struct answer *a = must_calloc(1, sizeof *a + reply.len + grant.subject.len);
    a->requestor = account_ref(requestor);
    if (a->requestor == NULL) {
        free(a);
        return NULL;
    }
    atomic_init(&a->refs, 1);
    memcpy(a->bytes, slice_ptr(reply), reply.len);
    a->reply = slice_make(a->bytes, reply.len);
    memcpy(a->bytes + reply.len, slice_ptr(grant.subject), grant.subject.len);
    a->grant = grant;
    a->grant.subject = slice_make(a->bytes + reply.len, grant.subject.len);
    return a;
}

bool answer_is_granted(struct answer *a)
{
    if (a->grant.importer == NULL)
        return true;
    const struct share *now = account_share(a->grant.importer);
    if (now == NULL)
        return false;
    if (now->generation == atomic_load_explicit(&a->granted_in, memory_order_relaxed))
        return true;
    for (size_t i = 0; i < now->service_count; i++) {
        const struct service_import *im = &now->services[i];
        if (im->exporter->account == a->grant.exporter &&
            codec_subject_subset(a->grant.subject, im->subject)) {
            atomic_store_explicit(&a->granted_in, now->generation, memory_order_relaxed);
            return true;
        }
    }
    return false;
}

void answer_drop(struct answer *a, struct epoch_reader *r)
{
    if (atomic_fetch_sub_explicit(&a->refs, 1, memory_order_acq_rel) != 1)
        return;
    account_unref(a->requestor, r);
    free(a);
}

static size_t size_of(const struct answer *a)
{
    return sizeof *a + a->reply.len + a->grant.subject.len;
}

/* ---- the table ---- */

void answers_init(struct answers *t)
{
    pthread_mutexattr_t spins_first;
    pthread_mutexattr_init(&spins_first);
#ifdef __GLIBC__ /* musl's mutexes spin first by themselves */
    pthread_mutexattr_settype(&spins_first, PTHREAD_MUTEX_ADAPTIVE_NP);
#endif
    pthread_mutex_init(&t->lock, &spins_first);
    pthread_mutexattr_destroy(&spins_first);
}

void answers_free(struct answers *t)
{
    pthread_mutex_destroy(&t->lock);
    free(t->slots);
}

static struct answer **slot_of(struct answers *t, uint64_t id)
{
    return &t->slots[id & (t->slot_count - 1)]; /* ids are random */
}

static struct answer *lookup(struct answers *t, uint64_t id)
{
    struct answer *a = t->slot_count == 0 ? NULL : *slot_of(t, id);
    while (a != NULL && a->id != id)
        a = a->next;
    return a;
}

static void link_newest(struct answers *t, struct answer *a)
{
    a->older = t->newest;
    a->newer = NULL;
    *(t->newest != NULL ? &t->newest->newer : &t->oldest) = a;
    t->newest = a;
}

static void unlink_age(struct answers *t, struct answer *a)
{
    if (t->cursor == a)
        t->cursor = a->newer;
    *(a->older != NULL ? &a->older->newer : &t->oldest) = a->newer;
    *(a->newer != NULL ? &a->newer->older : &t->newest) = a->older;
}

static void take_out(struct answers *t, struct answer *a)
{
    struct answer **at = slot_of(t, a->id);
    while (*at != a)
        at = &(*at)->next;
    *at = a->next;
    a->next = NULL;
    a->listed = false;
    unlink_age(t, a);
    t->count--;
    t->bytes -= size_of(a);
}

/* Doubles the number of slots when there are as many entries as slots. Returns false if the table has no
 * slots and none can be allocated. */
static bool make_room(struct answers *t)
{
    if (t->count < t->slot_count)
        return true;
    size_t count = t->slot_count == 0 ? 16 : t->slot_count * 2;
    struct answer **slots = calloc(count, sizeof(struct answer *)), *next;
    if (slots == NULL)
        return t->slot_count > 0;
    for (size_t i = 0; i < t->slot_count; i++) {
        for (struct answer *a = t->slots[i]; a != NULL; a = next) {
            next = a->next;
            a->next = slots[a->id & (count - 1)];
            slots[a->id & (count - 1)] = a;
        }
    }
    free(t->slots);
    t->slots = slots;
    t->slot_count = count;
    return true;
}

static void push(struct answer **list, struct answer *a)
{
    a->next = *list;
    *list = a;
}

bool answers_add(struct answers *t, struct answer *a, struct answer **full)
{
    *full = NULL;
    pthread_mutex_lock(&t->lock);
    while (t->oldest != NULL && (t->count >= ANSWERS_MAX || t->bytes + size_of(a) > ANSWERS_BYTES_MAX)) {
        struct answer *old = t->oldest;
        take_out(t, old);
        push(full, old);
    }
    bool ok = make_room(t);
    if (ok) {
        while (lookup(t, a->id) != NULL)
            a->id = (a->id & ANSWER_MEASURED) + ((a->id & (ANSWER_MEASURED - 1)) + 1) % ANSWER_IDS;
        push(slot_of(t, a->id), a);
        link_newest(t, a);
        a->listed = true;
        t->count++;
        t->bytes += size_of(a);
    }
    pthread_mutex_unlock(&t->lock);
    return ok;
}

struct answer *answers_find(struct answers *t, uint64_t id, int64_t now)
{
    pthread_mutex_lock(&t->lock);
    struct answer *a = lookup(t, id);
    if (a != NULL && a->deadline <= now) /* The response is too late. answers_expire will remove the entry. */
        a = NULL;
    if (a != NULL && a->response == SHARE_SINGLETON) {
        take_out(t, a);
    } else if (a != NULL) {
        answer_ref(a);
        a->deadline = now + a->threshold;
        unlink_age(t, a);
        link_newest(t, a);
    }
    pthread_mutex_unlock(&t->lock);
    return a;
}

struct answer *answers_peek(struct answers *t, uint64_t id)
{
    pthread_mutex_lock(&t->lock);
    struct answer *a = lookup(t, id);
    if (a != NULL)
        answer_ref(a);
    pthread_mutex_unlock(&t->lock);
    return a;
}

bool answers_has(struct answers *t, uint64_t id)
{
    pthread_mutex_lock(&t->lock);
    bool found = lookup(t, id) != NULL;
    pthread_mutex_unlock(&t->lock);
    return found;
}

struct answer *answers_take(struct answers *t, uint64_t id, const struct account *requestor)
{
    pthread_mutex_lock(&t->lock);
    struct answer *a = lookup(t, id);
    bool found = a != NULL && a->requestor == requestor;
    if (found)
        take_out(t, a);
    pthread_mutex_unlock(&t->lock);
    return found ? a : NULL;
}

bool answers_remove(struct answers *t, struct answer *a)
{
    pthread_mutex_lock(&t->lock);
    bool mine = a->listed;
    if (mine)
        take_out(t, a);
    pthread_mutex_unlock(&t->lock);
    return mine;
}

struct answer *answers_expire(struct answers *t, int64_t now,
                              bool (*wanted)(void *ctx, const struct answer *a), void *ctx, bool *more)
{
    struct answer *out = NULL;
    pthread_mutex_lock(&t->lock);
    struct answer *a = t->cursor != NULL ? t->cursor : t->oldest, *newer;
    for (int i = 0; i < ANSWERS_STEP && a != NULL; i++, a = newer) {
        newer = a->newer;
        if (a->deadline > now && wanted(ctx, a))
            continue;
        take_out(t, a);
        push(&out, a);
    }
    t->cursor = a;
    *more = a != NULL;
    pthread_mutex_unlock(&t->lock);
    return out;
}

struct answer *answers_clear(struct answers *t)
{
    struct answer *out = NULL;
    pthread_mutex_lock(&t->lock);
    while (t->oldest != NULL) {
        struct answer *a = t->oldest;
        take_out(t, a);
        push(&out, a);
    }
    pthread_mutex_unlock(&t->lock);
    return out;
}
