/* query.h: parses the parameters of a URL query as the Go server does.
 *
 * The first value of a name counts. An absent or empty one gives false, 0 or "". So does an invalid one,
 * which also stores the Go server's message in `error`, so the caller checks that once at the end. One thread
 * owns a struct query. Decoded values live in its arena, which must be as large as the query. */
#ifndef SERVER_MONITOR_QUERY_H
#define SERVER_MONITOR_QUERY_H

#include <midge/memory.h>

#define QUERY_ERROR_MAX 512

struct query {
    slice text; /* without '?' */
    struct codec_arena *arena;
    char error[QUERY_ERROR_MAX]; /* the first error; "" if there is none */
};

/* Stores `what` followed by `value` as the error, unless there already is one. */
void query_fail(struct query *q, const char *what, slice value);

/* These return the value of the parameter `name`. */
slice query_string(struct query *q, const char *name);
bool query_bool(struct query *q, const char *name);
int64_t query_int(struct query *q, const char *name);
uint64_t query_uint(struct query *q, const char *name);
/* Returns the undecoded name of a parameter that is set to true and that `is_known` rejects, or an empty
 * slice. `is_known` gets the decoded name. */
slice query_find_unknown_flag(const struct query *q, bool (*is_known)(slice name));
/* Reads the parameter `subs`. If it is "detail" in any letter case, sets *detail and returns false. Otherwise
 * returns it as a boolean. */
bool query_subs(struct query *q, bool *detail);

#endif
