/* answers.h: the answers that an account's services still owe to others.
 *
 * A request that comes in through an import leaves an entry here: who asked, and for which reply subject. It
 * is found by the random part of the subject that the responder sees in its place, `_R_.AAAAAA.RRRRRR`. An
 * answer to a singleton takes its entry out, so the second one finds nothing; streams of answers keep theirs
 * alive.
 *
 * An entry goes with its answer, when it has been silent for its threshold, when nobody wants the reply any
 * more, or when the table is full: then the one that was silent longest. Whoever takes one out settles what
 * is left to do for it and drops it.
 *
 * Threads: any; one short lock a table. Limits: ANSWERS_MAX entries and ANSWERS_BYTES_MAX bytes an account.
 */
#ifndef ACCOUNT_ANSWERS_H
#define ACCOUNT_ANSWERS_H

#include "account/share.h"
#include <pthread.h>

enum {
    ANSWERS_MAX = 1 << 20, /* above what one responder can have unread (max_pending) */
    ANSWERS_BYTES_MAX = 256 << 20,
    ANSWERS_STEP = 512,  /* entries that answers_expire looks at under one hold of the lock */
    ANSWER_ID_CHARS = 6, /* base 62 */
};

/* The service import that a request came through. One account owns the table, and the other is the
 * requestor, so both outlive the entry. */
struct answer_grant {
    const struct account *importer, *exporter; /* NULL: the entry depends on no import */
    slice subject;                             /* the import's, or a pull request's own, in the exporter */
};

struct answer {
    struct answer *next;          /* in its slot, or in a list of those taken out */
    struct answer *older, *newer; /* private: by the last sign of life */
    _Atomic uint32_t refs;        /* private */
    bool listed;                  /* private */
    uint64_t id;                  /* the random part as a number */
    struct account *requestor;    /* counted */
    /* Of the request; only to be compared, and with those of the same table of accounts. */
    const struct share_export *export;
    uint64_t generation;
    struct answer_grant grant;
    _Atomic uint64_t granted_in; /* the last generation that is known to have that import */
    enum share_response response;
    int64_t threshold;       /* ns */
    int64_t deadline;        /* monotonic */
    struct latency *latency; /* being measured (delivery/import_latency.h), or NULL */
    slice reply;             /* what the requestor waits for */
    uint8_t bytes[];
};

/* Inside struct account. */
struct answers {
    pthread_mutex_t lock;
    struct answer **slots;
    size_t slot_count;    /* a power of two, or 0 */
    _Atomic size_t count; /* written under the lock */
    size_t bytes;
    struct answer *oldest, *newest;
    struct answer *cursor; /* where answers_expire goes on */
};

void answers_init(struct answers *t);
void answers_free(struct answers *t); /* empty */

/* NULL when out of memory. Reply and grant are copied; the caller holds the one reference and sets the rest.
 */
struct answer *answer_new(struct account *requestor, slice reply, struct answer_grant grant);
void answer_drop(struct answer *a, struct epoch_reader *r);

/* [any, online] Returns whether the importer still imports the subject of the entry's grant. */
bool answer_is_granted(struct answer *a);

static inline struct answer *answer_ref(struct answer *a)
{
    atomic_fetch_add_explicit(&a->refs, 1, memory_order_relaxed);
    return a;
}

/* Enter it under its id or, when that is taken, under another one, which is then a->id. The table takes a
 * reference over. *full: those that had to go for it, a list of the caller's. false: out of memory. */
bool answers_add(struct answers *t, struct answer *a, struct answer **full);

/* The entry for an answer that has come now, or NULL. It is the caller's to drop, and out of the table when
 * the request wants one answer. */
struct answer *answers_find(struct answers *t, uint64_t id, int64_t now);

/* Returns true if the table has an entry with this id. */
bool answers_has(struct answers *t, uint64_t id);

/* Removes the entry with this id if it is that requestor's, and returns it for the caller to drop; or NULL.
 */
struct answer *answers_take(struct answers *t, uint64_t id, const struct account *requestor);

/* Take out: true for the one who did it, who has the table's reference then. */
bool answers_remove(struct answers *t, struct answer *a);

/* Take out those among the next ANSWERS_STEP whose time is over or that `wanted` says are waited for no more.
 * *more: the round is not complete. Returns a list of the caller's; overdue ones have deadline <= now. */
struct answer *answers_expire(struct answers *t, int64_t now,
                              bool (*wanted)(void *ctx, const struct answer *a), void *ctx, bool *more);

/* Take out all. */
struct answer *answers_clear(struct answers *t);

/* [any] Entries at present. */
static inline size_t answers_count(const struct answers *t)
{
    return atomic_load(&t->count);
}

/* The six characters, and back: false when they are none. */
void answer_id_text(uint64_t id, char text[ANSWER_ID_CHARS]);
bool answer_id_read(slice text, uint64_t *id);
#define ANSWER_IDS      UINT64_C(56800235584) /* 62 to the sixth */
#define ANSWER_MEASURED (UINT64_C(1) << 40)   /* added to the ids of requests that are measured */

#endif
