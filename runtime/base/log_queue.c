#include "base/log_queue_private.h"

#include "base/array.h"
#include "base/c_locale.h"
#include "base/must.h"
#include "base/thread_name.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

enum item_kind { ITEM_LINE, ITEM_SINK, ITEM_REOPEN, ITEM_LAST_LINE };

struct item {
    struct item *next;
    enum item_kind kind;
    struct log_line line;
    struct log_sink *sink;
    /* The number of lines that were dropped while this item was the last in the queue. */
    uint64_t dropped_after;
    uint8_t text[]; /* the line's text and names */
};

struct log_queue {
    pthread_t thread;
    struct log_sink *sink; /* Used only by the queue's thread. */
    struct item *reserve;  /* A preallocated item for log_queue_write_fatal_line. */
    pthread_mutex_t lock;  /* guards all below, and never covers I/O */
    pthread_cond_t queued, drained;
    struct item *first, *last; /* `first` stays in the list while it is being written */
    size_t bytes;
    uint64_t lost;
    bool stopping;
};

static size_t size_for(const struct log_line *line)
{
    const struct log_names *n = &line->names;
    return sizeof(struct item) + line->text.len + n->problem.len + n->account.len + n->stream.len +
           n->consumer.len;
}

static size_t size_of(const struct item *item)
{
    return size_for(&item->line);
}

/* ---- the thread ---- */

/* Writes a line, replaces the sink or reopens it, as the item says. Returns false if a line was lost. */
static bool process_item(struct log_queue *q, const struct item *item)
{
    switch (item->kind) {
    case ITEM_LINE:
    case ITEM_LAST_LINE:
        return q->sink->write(q->sink, &item->line);
    case ITEM_SINK:
        q->sink->close(q->sink);
        q->sink = item->sink;
        return true;
    case ITEM_REOPEN:
        return log_sink_reopen(q->sink, &item->line);
    }
    return false;
}

static void report_dropped(struct log_queue *q, const struct item *item)
{
    char text[96];
    int n = snprintf(text, sizeof text, "The log was too slow: %llu lines were dropped",
                     (unsigned long long)item->dropped_after);
    const struct log_line note = log_note(&item->line, LOG_WRN, slice_make(text, (size_t)n));
    q->sink->write(q->sink, &note);
}

static void *writer_thread_main(void *ctx)
{
    use_c_locale();
    thread_set_name("midge-log");
    struct log_queue *q = ctx;
    pthread_mutex_lock(&q->lock);
    while (q->first != NULL || !q->stopping) {
        struct item *item = q->first;
        if (item == NULL) {
            pthread_cond_broadcast(&q->drained);
            pthread_cond_wait(&q->queued, &q->lock);
            continue;
        }
        pthread_mutex_unlock(&q->lock);
        bool written = process_item(q, item);
        pthread_mutex_lock(&q->lock);
        q->lost += !written;
        q->first = item->next;
        q->bytes -= size_of(item);
        if (item->dropped_after > 0) {
            pthread_mutex_unlock(&q->lock);
            report_dropped(q, item);
            pthread_mutex_lock(&q->lock);
        }
        if (item != q->reserve)
            free(item);
    }
    pthread_mutex_unlock(&q->lock);
    return NULL;
}

/* ---- callers ---- */

/* Returns NULL if an item for a line cannot be allocated. For other kinds that failure ends the process. */
static struct item *item_new(enum item_kind kind, const struct log_line *line)
{
    struct item *item = kind == ITEM_LINE ? calloc(1, size_for(line)) : must_calloc(1, size_for(line));
    if (item == NULL)
        return NULL;
    item->kind = kind;
    item->line = *line;
    struct log_names *n = &item->line.names;
    slice *const parts[] = {&item->line.text, &n->problem, &n->account, &n->stream, &n->consumer};
    uint8_t *to = item->text;
    for (size_t i = 0; i < countof(parts); i++) {
        *parts[i] = slice_make(memcpy(to, slice_ptr(*parts[i]), parts[i]->len), parts[i]->len);
        to += parts[i]->len;
    }
    return item;
}

/* Queues the item, or drops a line if the queue is full. An empty queue takes a line of any size. NULL counts
 * as a line that was lost to an allocation failure. */
static void push(struct log_queue *q, struct item *item)
{
    pthread_mutex_lock(&q->lock);
    bool empty = q->first == NULL;
    if (item == NULL || (item->kind == ITEM_LINE && !empty && q->bytes + size_of(item) > LOG_QUEUE_BYTES)) {
        q->lost++;
        if (!empty)
            q->last->dropped_after++;
        free(item);
    } else {
        *(empty ? &q->first : &q->last->next) = item;
        q->last = item;
        q->bytes += size_of(item);
        if (empty)
            pthread_cond_signal(&q->queued);
    }
    pthread_mutex_unlock(&q->lock);
}

void log_queue_line(struct log_queue *q, const struct log_line *line)
{
    push(q, item_new(ITEM_LINE, line));
}

void log_queue_set_sink(struct log_queue *q, struct log_sink *sink, const struct log_line *now)
{
    struct item *item = item_new(ITEM_SINK, now);
    item->sink = sink;
    push(q, item);
}

void log_queue_reopen(struct log_queue *q, const struct log_line *now)
{
    push(q, item_new(ITEM_REOPEN, now));
}

void log_queue_flush(struct log_queue *q, int ms)
{
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    int64_t ns = until.tv_nsec + ms * INT64_C(1000000);
    until.tv_sec += (time_t)(ns / 1000000000);
    until.tv_nsec = (long)(ns % 1000000000);
    pthread_mutex_lock(&q->lock);
    while (q->first != NULL && pthread_cond_timedwait(&q->drained, &q->lock, &until) == 0)
        continue;
    pthread_mutex_unlock(&q->lock);
}

void log_queue_write_fatal_line(struct log_queue *q, const struct log_line *line, int ms)
{
    q->reserve->kind = ITEM_LAST_LINE;
    q->reserve->line = *line;
    push(q, q->reserve);
    log_queue_flush(q, ms);
}

uint64_t log_queue_lost(struct log_queue *q)
{
    pthread_mutex_lock(&q->lock);
    uint64_t lost = q->lost;
    pthread_mutex_unlock(&q->lock);
    return lost;
}

/* ---- lifecycle ---- */

static void destroy(struct log_queue *q)
{
    pthread_cond_destroy(&q->drained);
    pthread_cond_destroy(&q->queued);
    pthread_mutex_destroy(&q->lock);
    free(q->reserve);
    free(q);
}

struct log_queue *log_queue_new(struct log_sink *sink)
{
    pthread_condattr_t monotonic;
    struct log_queue *q = must_calloc(1, sizeof *q);
    q->sink = sink;
    q->reserve = must_calloc(1, sizeof *q->reserve);
    pthread_mutex_init(&q->lock, NULL);
    pthread_cond_init(&q->queued, NULL);
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(&q->drained, &monotonic);
    pthread_condattr_destroy(&monotonic);
    if (pthread_create(&q->thread, NULL, writer_thread_main, q) == 0)
        return q;
    destroy(q);
    return NULL;
}

void log_queue_free(struct log_queue *q)
{
    pthread_mutex_lock(&q->lock);
    q->stopping = true;
    pthread_cond_signal(&q->queued);
    pthread_mutex_unlock(&q->lock);
    pthread_join(q->thread, NULL);
    q->sink->close(q->sink);
    destroy(q);
}
