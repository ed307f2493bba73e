#include "client/log_summary.h"

#include "client/host.h"

#include <stdio.h>

#define PERIOD_NS INT64_C(1000000000)

static void report(void *host)
{
    struct client_host *h = host;
    struct log_summary *s = &h->log_summary;
    struct log_summary_row rows[LOG_SUMMARY_ADDRESSES + 1];
    latch_take(&s->lock);
    memcpy(rows, s->rows, sizeof rows);
    memset(s->rows, 0, sizeof rows);
    s->due = false;
    latch_release(&s->lock);
    for (size_t i = 0; i <= LOG_SUMMARY_ADDRESSES && rows[i].lines > 0; i++)
        log_wrn(h->log, "%s - Too many errors, some are not logged: %llu in the last second",
                i < LOG_SUMMARY_ADDRESSES ? rows[i].address : "Other addresses",
                (unsigned long long)rows[i].lines);
}

static void begin_period(struct net_task *task, struct net_loop *l)
{
    struct client_host *h = CONTAINER_OF(task, struct client_host, log_summary.task);
    if (l->stopping || !net_arm(l, &h->log_summary.timer, l->now + PERIOD_NS, report, h))
        report(h);
}

void log_summary_add(struct client_host *h, const char *address)
{
    struct log_summary *s = &h->log_summary;
    struct log_summary_row *row = s->rows;
    latch_take(&s->lock);
    while (row < s->rows + LOG_SUMMARY_ADDRESSES && row->lines > 0 && strcmp(row->address, address) != 0)
        row++;
    if (row->lines++ == 0)
        snprintf(row->address, sizeof row->address, "%s", address);
    bool first = !s->due;
    s->due = true;
    latch_release(&s->lock);
    if (first) {
        s->task.fn = begin_period;
        net_post(&h->loops->loops[0], &s->task);
    }
}

void log_summary_stop(struct client_host *h)
{
    if (!net_timer_armed(&h->log_summary.timer))
        return;
    net_disarm(&h->loops->loops[0], &h->log_summary.timer);
    report(h);
}
