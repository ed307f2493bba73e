/* check.h: what the files that check a stream's configuration share. For config/stream_*.c.
 *
 * A check works on a copy of the struct whose members may point anywhere; `config` is replaced when all went
 * well. */
#ifndef JETSTREAM_CHECK_H
#define JETSTREAM_CHECK_H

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

/* Refuse: as an invalid configuration, and as something that pedantic clients must write otherwise. */
static inline bool refuse(struct stream_check *k, const char *text)
{
    return js_fail_text(k->failure, JS_ERR_STREAM_INVALID_CONFIG, "%s", text);
}
static inline bool object(struct stream_check *k, const char *text)
{
    return js_fail_text(k->failure, JS_ERR_PEDANTIC, "%s", text);
}

/* Account for comparisons to come. */
static inline bool spend(struct stream_check *k, size_t comparisons)
{
    k->work += comparisons;
    return k->work <= JS_WORK_MAX || refuse(k, "too many subjects, sources or transforms" JS_WORK_TEXT);
}

/* May be the name of a stream or consumer: not empty, no blanks, none of . * > \ / */
bool js_name_is_valid(slice name);

/* stream_origins.c: mirror and sources. */
bool check_mirror(struct stream_check *);
bool check_sources(struct stream_check *);
bool check_prefixes(struct stream_check *);
bool check_cycles(struct stream_check *);

/* stream_subjects.c: what it listens to, and what becomes of subjects. */
bool check_subjects(struct stream_check *);
bool check_transform(struct stream_check *);
bool check_republish(struct stream_check *);

#endif
