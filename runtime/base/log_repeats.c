#include "base/log_repeats_private.h"

#include "base/array.h"
#include "base/duration.h"

/* A line that has not recurred for this long is forgotten. The time exceeds the 10 seconds between many
 * health probes. */
#define FORGET_NS      (15 * NS_PER_SECOND)
#define FIRST_COUNT_NS (10 * NS_PER_SECOND)
#define LATER_COUNT_NS INT64_C(60000000000)

static unsigned lines_before_counting(enum log_level level)
{
    return level == LOG_INF ? LOG_REPEATS_FREE_NOTICES : LOG_REPEATS_FREE;
}

static void init_row(struct repeat *r, enum log_level level, const struct log_names *names, slice line,
                     uint64_t hash)
{
    const slice fields[] = {names->problem, names->account, names->stream, names->consumer};
    size_t at = 0;
    *r = (struct repeat){.hash = hash, .level = level, .len = slice_first(line, REPEAT_TEXT_MAX).len};
    memcpy(r->text, slice_ptr(line), r->len);
    for (size_t i = 0; i < countof(fields) && fields[i].len <= sizeof r->names - at; i++) {
        memcpy(r->names + at, slice_ptr(fields[i]), fields[i].len);
        r->name_lens[i] = fields[i].len;
        at += fields[i].len;
    }
}

struct log_names repeat_names(const struct repeat *r)
{
    slice fields[4];
    for (size_t i = 0, at = 0; i < countof(fields); at += r->name_lens[i++])
        fields[i] = slice_make(r->names + at, r->name_lens[i]);
    return (struct log_names){fields[0], fields[1], fields[2], fields[3]};
}

/* Returns the line's row. If it has none, returns a free row, or the oldest row without a pending count, or
 * NULL. */
static struct repeat *row_for(struct repeats *t, enum log_level level, uint64_t hash)
{
    struct repeat *spare = NULL;
    for (struct repeat *r = t->rows; r < t->rows + LOG_REPEATS_ROWS; r++) {
        if (r->hash == hash && r->level == level)
            return r;
        if (r->counted == 0 && (spare == NULL || r->hash == 0 || (spare->hash != 0 && r->last < spare->last)))
            spare = r;
    }
    return spare;
}

bool repeats_count(struct repeats *t, enum log_level level, const struct log_names *names, slice line,
                   uint64_t hash, int64_t now)
{
    struct repeat *r = row_for(t, level, hash);
    if (r == NULL)
        return false;
    if (r->hash != hash || r->level != level || (r->counted == 0 && now - r->last >= FORGET_NS))
        init_row(r, level, names, line, hash);
    r->last = now;
    if (r->written < lines_before_counting(level)) {
        r->written++;
        r->since = now;
        return false;
    }
    t->pending += r->counted++ == 0;
    return true;
}

bool repeats_take(struct repeats *t, int64_t now, bool all, struct repeat *out)
{
    for (struct repeat *r = t->rows; t->pending > 0 && r < t->rows + LOG_REPEATS_ROWS; r++) {
        int64_t period = r->written > lines_before_counting(r->level) ? LATER_COUNT_NS : FIRST_COUNT_NS;
        if (r->counted == 0 || !(all || now - r->since >= period || now - r->last >= FORGET_NS))
            continue;
        *out = *r;
        r->counted = 0;
        r->since = now;
        r->written = lines_before_counting(r->level) + 1;
        t->pending--;
        return true;
    }
    return false;
}
