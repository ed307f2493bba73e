#include "client/log_summary.h"

#include "base/duration.h"
#include "base/log_repeats.h"
#include "client/client_private.h"
#include "client/log_peers.h"

#include <stdio.h>

#define PERIOD_NS NS_PER_SECOND

static void log_suppressed_counts(struct client_host *h)
{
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

static void schedule(struct client_host *h);

static void end_period(void *host)
{
    struct client_host *h = host;
    log_suppressed_counts(h);
    if (log_report_repeats(h->log, false))
        schedule(h);
}

static void begin_period(struct net_task *task, struct net_loop *l)
{
    struct client_host *h = CONTAINER_OF(task, struct client_host, log_summary.task);
    if (l->stopping)
        log_suppressed_counts(h);
    else
        net_arm(l, &h->log_summary.timer, l->now + PERIOD_NS, end_period, h);
}

/* Has the first loop write the summary in a second, unless it will do that already. */
static void schedule(struct client_host *h)
{
    struct log_summary *s = &h->log_summary;
    latch_take(&s->lock);
    bool first = !s->due;
    s->due = true;
    latch_release(&s->lock);
    if (first) {
        s->task.fn = begin_period;
        net_post(&h->loops->loops[0], &s->task);
    }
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
    latch_release(&s->lock);
    schedule(h);
}

bool log_peer_repeats(struct client_host *h, enum log_level level, const char *peer, slice text)
{
    char line[LOG_SHORT_LINE];
    if (level == LOG_DBG || level == LOG_TRC)
        return false;
    size_t at = strlen(peer) == 0 ? 0 : (size_t)snprintf(line, sizeof line, "%.400s - ", peer);
    slice rest = slice_first(text, sizeof line - at);
    memcpy(line + at, slice_ptr(rest), rest.len);
    if (!log_count_repeat(h->log, level, slice_make(line, at + rest.len)))
        return false;
    schedule(h);
    return true;
}

bool log_client_repeats(struct client *c, enum log_level level, slice text)
{
    char peer[400];
    if (level == LOG_DBG || level == LOG_TRC)
        return false;
    const char *identity = c->principal.account != NULL ? strstr(c->label, " - \"") : NULL;
    snprintf(peer, sizeof peer, "%s%s", c->ip, identity != NULL ? identity : "");
    return log_peer_repeats(c->host, level, peer, text);
}

void log_summary_stop(struct client_host *h)
{
    (void)log_report_repeats(h->log, true);
    if (!net_timer_armed(&h->log_summary.timer))
        return;
    net_disarm(&h->loops->loops[0], &h->log_summary.timer);
    log_suppressed_counts(h);
}
