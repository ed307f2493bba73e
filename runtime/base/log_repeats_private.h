/* log_repeats_private.h: the table behind log_repeats.h. Private to the log, whose lock guards it. A table
 * starts as {0}. */
#ifndef BASE_LOG_REPEATS_PRIVATE_H
#define BASE_LOG_REPEATS_PRIVATE_H

#include "base/log_fields.h"
#include "base/log_repeats.h"

enum { REPEAT_TEXT_MAX = 400 };

struct repeat {
    uint64_t hash;    /* 0: the row is free */
    uint64_t counted; /* The number of suppressed lines since the last line or count that was written. */
    int64_t last;     /* monotonic time of the latest line */
    int64_t since;    /* monotonic time of the latest line or count that was written */
    unsigned written; /* The number of lines and counts that were written for this row. */
    enum log_level level;
    size_t len, name_lens[4];
    uint8_t text[REPEAT_TEXT_MAX]; /* the beginning of the line */
    /* The line's fields, as far as they fit, in the order of struct log_names. */
    uint8_t names[REPEAT_TEXT_MAX];
};

struct repeats {
    struct repeat rows[LOG_REPEATS_ROWS];
    unsigned pending; /* The number of rows whose count of suppressed lines has not been written yet. */
};

/* Returns whether the line was counted. `hash` is that of its text, and not 0. */
bool repeats_count(struct repeats *t, enum log_level level, const struct log_names *names, slice line,
                   uint64_t hash, int64_t now);
/* Copies a row whose count is due, or with `all` any that has one, and clears that count. Returns false if
 * there is none. */
bool repeats_take(struct repeats *t, int64_t now, bool all, struct repeat *out);
/* Returns the row's fields, which point into it. */
struct log_names repeat_names(const struct repeat *r);

#endif
