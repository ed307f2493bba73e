/* answers.h: the table of responses that an account's exported services still owe to other accounts.
 *
 * A request that comes in through an import leaves an entry here: the requesting account and its reply
 * subject. The entry is found by the random part of the subject that the responder sees in its place,
 * `_R_.AAAAAA.RRRRRR`. The response to a singleton request removes the entry, so a second response finds
 * nothing. Each streamed response extends the entry's deadline.
 *
 * An entry is also removed when it has been idle for its threshold, or when its reply subject has lost all
 * interest. A full table evicts the entry that was idle longest. The caller that removes an entry finishes
 * its remaining work and drops the reference.
 *
 * Threads: any; one short lock a table. Limits: ANSWERS_MAX entries and ANSWERS_BYTES_MAX bytes an account.
 *
 * Tests: test_answers */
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
    const struct account *importer, *exporter; /* Both are NULL if the entry depends on no import. */
    /* The subject of the import, or of a pull request, in the exporting account. */
    slice subject;
};

struct answer {
    struct answer *next;          /* The next entry in the hash slot, or in a list of removed entries. */
    struct answer *older, *newer; /* Private: the list of entries, ordered by their last activity. */
    _Atomic uint32_t refs;        /* private */
    bool listed;                  /* private */
    uint64_t id;                  /* the random part as a number */
    struct account *requestor;    /* counted */
    /* The export that the request used. The pointer is only compared, and only with exports of the same
     * generation of the table of accounts. */
    const struct share_export *export;
    uint64_t generation;
    struct answer_grant grant;
    _Atomic uint64_t granted_in; /* the last generation that is known to have that import */
    enum share_response response;
    int64_t threshold; /* ns */
    int64_t deadline;  /* monotonic */
    /* The latency measurement of the request (delivery/import_latency.h), or NULL. */
    struct latency *latency;
    slice reply; /* The requestor's original reply subject. */
    uint8_t bytes[];
};

/* The table. It is embedded in struct account. */
struct answers {
    pthread_mutex_t lock;
    struct answer **slots;
    size_t slot_count;    /* a power of two, or 0 */
    _Atomic size_t count; /* written under the lock */
    size_t bytes;
    struct answer *oldest, *newest;
    struct answer *cursor; /* The entry at which answers_expire continues. */
};

void answers_init(struct answers *t);
void answers_free(struct answers *t); /* The table must be empty. */

/* Returns a new entry, or NULL if the requestor's account is being freed. `reply` and `grant` are copied. The
 * caller holds the only reference and sets the other fields. */
struct answer *answer_new(struct account *requestor, slice reply, struct answer_grant grant);
void answer_drop(struct answer *a, struct epoch_reader *r);

/* [any, online] Returns whether the importer still imports the subject of the entry's grant. */
bool answer_is_granted(struct answer *a);

static inline struct answer *answer_ref(struct answer *a)
{
    atomic_fetch_add_explicit(&a->refs, 1, memory_order_relaxed);
    return a;
}

/* Inserts the entry, and changes a->id if that id is in use. The table takes over one reference. *full
 * receives the list of entries that were evicted to make room, which the caller owns. Returns false on
 * allocation failure. */
bool answers_add(struct answers *t, struct answer *a, struct answer **full);

/* Returns the entry for a response that has just arrived, or NULL. The caller must drop the returned
 * reference. The entry of a singleton request is removed from the table. */
struct answer *answers_find(struct answers *t, uint64_t id, int64_t now);

/* Returns the entry with this id, or NULL, and changes nothing. The caller must drop the reference. */
struct answer *answers_peek(struct answers *t, uint64_t id);

/* Returns true if the table has an entry with this id. */
bool answers_has(struct answers *t, uint64_t id);

/* Removes the entry with this id if it is that requestor's, and returns it for the caller to drop; or NULL.
 */
struct answer *answers_take(struct answers *t, uint64_t id, const struct account *requestor);

/* Removes the entry. Returns true if it was still in the table; the caller then owns the table's
 * reference. */
bool answers_remove(struct answers *t, struct answer *a);

/* Visits the next ANSWERS_STEP entries, and removes those that are overdue or for which `wanted` returns
 * false. Sets *more if the pass over the table is not complete. Returns the list of removed entries, which
 * the caller owns; the overdue ones have deadline <= now. */
struct answer *answers_expire(struct answers *t, int64_t now,
                              bool (*wanted)(void *ctx, const struct answer *a), void *ctx, bool *more);

/* Removes all entries and returns them as a list, which the caller owns. */
struct answer *answers_clear(struct answers *t);

/* [any] Entries at present. */
static inline size_t answers_count(const struct answers *t)
{
    return atomic_load(&t->count);
}

/* Convert an id to its six characters and back. answer_id_read returns false if the text is not a valid
 * id. */
void answer_id_text(uint64_t id, char text[ANSWER_ID_CHARS]);
bool answer_id_read(slice text, uint64_t *id);
#define ANSWER_IDS      UINT64_C(56800235584) /* 62 to the sixth */
#define ANSWER_MEASURED (UINT64_C(1) << 40)   /* added to the ids of requests that are measured */

#endif
