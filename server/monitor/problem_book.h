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
    /* The number of findings of each problem, including those that were not stored. */
    size_t found[PROBLEMS];
    bool has_failed; /* An allocation has failed, so the list is incomplete. */
};

/* Copies the finding. `of_jetstream` says whether only a scan of JetStream can find it. */
void problem_list_add(struct problem_list *, const struct finding *, bool of_jetstream);
void problem_list_free(struct problem_list *);

struct problem_book {
    pthread_mutex_t lock;     /* guards changes of `list`, and reads on other loops */
    struct problem_list list; /* sorted by finding_compare */
    /* For each problem, the monotonic time before which no further line is logged. */
    int64_t log_at[PROBLEMS];
};

void problem_book_init(struct problem_book *);
void problem_book_destroy(struct problem_book *);

/* Takes over a scan's list, and logs the problems that have begun or ended. If `has_jetstream` is false, the
 * earlier findings about JetStream stay. After an allocation failure nothing changes. Returns the next
 * monotonic time at which a delay or a log interval ends, so that another scan is due, or INT64_MAX. */
int64_t problem_book_update(struct problem_book *, struct problem_list *, bool has_jetstream, int64_t now,
                            struct log *);

/* Chooses among the problems. A zeroed struct chooses all. */
struct problem_filter {
    slice account, stream; /* If not empty, these exclude the problems of other accounts and streams. */
    /* Whether the problems of the server and its cluster are shown, or shown without their causes. The last
     * value shows only those that are about `account`, or that stop JetStream if the account has it. */
    enum { PROBLEMS_OF_SERVER_SHOWN, PROBLEMS_OF_SERVER_UNEXPLAINED, PROBLEMS_OF_SERVER_IF_FELT } of_server;
    bool has_jetstream;
};

/* [any loop] Writes the member `midge_problems`: an object for each row that has problems, the most severe
 * first, with `name`, `severity`, `count`, `text`, `advice`, and at most `items` `items`. Without problems it
 * writes the member only if `always` is set. */
void problem_book_write(struct problem_book *, struct codec_json_writer *, const struct accounts *,
                        const struct problem_filter *, size_t items, bool always);
/* [any loop] Writes the sentence of the most severe problem into `text`, of PROBLEM_TEXT_MAX bytes, and
 * returns it. It is empty without problems. */
slice problem_book_worst(struct problem_book *, const struct problem_filter *, char *text);
/* [any loop] Returns whether the finding has become an active problem. Sets *age to the ns since a scan first
 * reported the finding with its current stamp, or to 0. */
bool problem_book_lookup(struct problem_book *, const struct finding *, int64_t now, int64_t *age);
/* [any loop] Returns whether an active problem is of a kind that can fail a health check. */
bool problem_book_fails_probe(struct problem_book *);

#endif
