/* log_fields.h: log lines with structured fields (problem, account, stream, consumer), and the log as JSON
 * lines.
 *
 * A log in text form writes only the message, so a message still names its stream and consumer. A log in JSON
 * form adds the fields that are set. Any thread may call these functions. They copy what they need before
 * they return, and cannot fail: a line that cannot be written is counted (log_lost). */
#ifndef BASE_LOG_FIELDS_H
#define BASE_LOG_FIELDS_H

#include "base/log.h"

/* A member that is NULL or empty is left out. */
struct log_fields {
    const char *problem, *account, *stream, *consumer;
};

/* Like struct log_fields, but with slices, for names that do not end with a NUL. */
struct log_names {
    slice problem, account, stream, consumer;
};

/* Like log_at, with structured fields. `fields` may be NULL. */
__attribute__((format(printf, 4, 5))) void
log_with_fields(struct log *l, enum log_level level, const struct log_fields *fields, const char *fmt, ...);
__attribute__((format(printf, 4, 5))) void log_about(struct log *l, enum log_level level,
                                                     struct log_names names, const char *fmt, ...);
/* Like log_text, with structured fields. */
void log_text_about(struct log *l, enum log_level level, struct log_names names, slice text);
/* Like log_limited_key, with structured fields. */
__attribute__((format(printf, 5, 6))) void log_limited_about(struct log *l, enum log_level level, slice key,
                                                             struct log_names names, const char *fmt, ...);

static inline struct log_names log_stream(slice account, slice stream)
{
    return (struct log_names){.account = account, .stream = stream};
}

static inline struct log_names log_consumer(slice account, slice stream, slice consumer)
{
    return (struct log_names){.account = account, .stream = stream, .consumer = consumer};
}

/* Chooses between JSON lines and the Go server's layout for all later lines. A function that serves as the
 * sink gets the bare message in both cases. */
void log_set_json(struct log *l, bool json);

/* Like log_to_fn, for a callback that also takes the fields. They are valid only during the call. */
typedef void (*log_names_fn)(void *ctx, enum log_level level, const struct log_names *names, slice text);
void log_to_names_fn(struct log *l, log_names_fn fn, void *ctx);

#endif
