/* problem_book.h: the problems that this server has now. It decides when they begin and end, and logs both.
 *
 * A scan (problem_scan.h) collects findings in a list, and hands the list to the book. The book compares it
 * with the last one. A finding becomes a problem once it has lasted for its row's delay (base/problem.h).
 *
 * Bounds: a list keeps PROBLEM_ITEMS_MAX findings of each row, and only counts further ones. For each row,
 * the log gets at most one line of beginnings and one of ends in PROBLEM_LOG_APART_NS; what happens meanwhile
 * is logged afterwards, if it still holds.
 *
 * A list belongs to one thread at a time. The first loop changes the book, and any loop may read it. */
#ifndef SERVER_MONITOR_PROBLEM_BOOK_H
#define SERVER_MONITOR_PROBLEM_BOOK_H

#include "base/duration.h"
#include "base/problem.h"

#include <midge/json.h>
#include <pthread.h>

enum { PROBLEM_ITEMS_MAX = 1000 };
#define PROBLEM_LOG_APART_NS (10 * NS_PER_SECOND)

struct accounts;
struct log;

/* A zeroed struct is an empty list. */
struct problem_list {
    struct problem_record **records;
    size_t count, room;
    size_t found[PROBLEMS]; /* with those that were not kept */
    bool has_failed;        /* to allocate, so it is incomplete */
};

/* Copies the finding. `of_jetstream` says whether only a scan of JetStream can find it. */
void problem_list_add(struct problem_list *, const struct finding *, bool of_jetstream);
void problem_list_free(struct problem_list *);

struct problem_book {
    pthread_mutex_t lock;     /* guards changes of `list`, and reads on other loops */
    struct problem_list list; /* sorted by finding_compare */
    int64_t log_at[PROBLEMS]; /* monotonic: the row's next line waits until then */
};

void problem_book_init(struct problem_book *);
void problem_book_destroy(struct problem_book *);

/* Takes over the list, and logs what has begun or ended. Unless the scan `has_jetstream`, JetStream's earlier
 * findings stay. After an allocation failure nothing changes. Returns the monotonic time at which another
 * scan could change something by time alone, or INT64_MAX. */
int64_t problem_book_update(struct problem_book *, struct problem_list *, bool has_jetstream, int64_t now,
                            struct log *);

/* Chooses among the problems. A zeroed struct chooses all. */
struct problem_filter {
    slice account, stream; /* leave out the problems of other accounts and streams */
    enum { PROBLEMS_OF_SERVER_SHOWN, PROBLEMS_OF_SERVER_UNEXPLAINED, PROBLEMS_OF_SERVER_HIDDEN } of_server;
};

/* [any loop] Writes the member `midge_problems`: an object for each row that has problems, the most severe
 * first, with `name`, `severity`, `count`, `text`, `advice`, and at most `items` `items`. Without problems it
 * writes the member only if `always` is set. */
void problem_book_write(struct problem_book *, struct codec_json_writer *, const struct accounts *,
                        const struct problem_filter *, size_t items, bool always);
/* [any loop] Writes the sentence of the most severe problem into `text`, of PROBLEM_TEXT_MAX bytes, and
 * returns it. It is empty without problems. */
slice problem_book_worst(struct problem_book *, const struct problem_filter *, char *text);
/* [any loop] Returns whether the finding has become a problem. Sets *age to the ns for which the scans have
 * had it with its present stamp, or to 0. */
bool problem_book_recall(struct problem_book *, const struct finding *, int64_t now, int64_t *age);
/* [any loop] Returns whether a problem has begun whose row can fail a health check. */
bool problem_book_fails_probe(struct problem_book *);

#endif
