/* check_private.h: the state and the steps of validating a stream's configuration. Private to the stream_*.c
 * files.
 *
 * Validation works on a shallow copy of the configuration, whose slices may point anywhere.
 * stream_config_check replaces the caller's configuration only after all steps have passed. A step may
 * fill in defaults. If it refuses the configuration, it sets the failure and returns false. Any thread may
 * validate. */
#ifndef JETSTREAM_CHECK_PRIVATE_H
#define JETSTREAM_CHECK_PRIVATE_H

#include "jetstream/config/overlap.h"
#include "jetstream/config/stream_config.h"

#define MILLISECOND INT64_C(1000000)
#define SECOND      (1000 * MILLISECOND)

struct stream_check {
    struct stream_config c;
    const struct stream_rules *rules;
    struct js_failure *failure;
    size_t work; /* comparisons so far */
};

/* Set the failure and return false: the first for an invalid configuration, the second for one that
 * pedantic mode does not correct. */
static inline bool refuse(struct stream_check *k, const char *text)
{
    return js_fail_text(k->failure, JS_ERR_STREAM_INVALID_CONFIG, "%s", text);
}
static inline bool refuse_pedantic(struct stream_check *k, const char *text)
{
    return js_fail_text(k->failure, JS_ERR_PEDANTIC, "%s", text);
}

/* Charges comparisons to the budget, and refuses the configuration once they exceed JS_WORK_MAX. */
static inline bool spend(struct stream_check *k, size_t comparisons)
{
    k->work += comparisons;
    return k->work <= JS_WORK_MAX || refuse(k, "too many subjects, sources or transforms" JS_WORK_TEXT);
}

/* Returns true if the name is valid for a stream or consumer: it is not empty, and has no whitespace, dot,
 * wildcard, slash or backslash. */
bool js_name_is_valid(slice name);

/* The steps for mirrors and sources (stream_origins.c). */
bool check_mirror(struct stream_check *);
bool check_sources(struct stream_check *);
bool check_prefixes(struct stream_check *);
bool check_cycles(struct stream_check *);

/* The steps for subjects, the subject transform and republishing (stream_subjects.c). */
bool check_subjects(struct stream_check *);
bool check_transform(struct stream_check *);
bool check_republish(struct stream_check *);

#endif
