/* hosted_log.h: gives the log lines about a hosted stream its account and name as fields. Any thread that
 * may use the stream can call these functions. */
#ifndef JETSTREAM_NODE_HOSTED_LOG_H
#define JETSTREAM_NODE_HOSTED_LOG_H

#include "base/log_fields.h"
#include "jetstream/node/hosted/hosted.h"

/* `consumer` is empty for a line about the stream itself. */
static inline struct log_names hosted_names(const struct hosted_stream *h, slice consumer)
{
    return log_consumer(h->account->name, slice_str(h->name), consumer);
}

/* Logs an engine's line at level 0 (debug), 1 (notice), 2 (warning) or 3 (error). */
static inline void js_log_line(const struct js_shard *s, int level, struct log_names names, const char *line)
{
    static const enum log_level levels[] = {LOG_DBG, LOG_INF, LOG_WRN, LOG_ERR};
    log_text_about(s->node->options.log, levels[level & 3], names, slice_str(line));
}

static inline void hosted_log_line(const struct hosted_stream *h, slice consumer, int level, const char *line)
{
    js_log_line(h->shard, level, hosted_names(h, consumer), line);
}

/* The `log` hook of an engine whose context is the hosted stream. */
static inline void hosted_log_hook(void *stream, int level, const char *line)
{
    hosted_log_line(stream, SLICE_EMPTY, level, line);
}

#endif
