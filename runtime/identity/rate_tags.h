/* rate_tags.h: a rate limit, and the tags that set one in an account's or a user's JWT.
 *
 * The tags are `rate_limit.msgs:N`, `rate_limit.bytes:N` and `rate_limit.burst:N`. N is a whole number with
 * an optional unit of the configuration file: k, m or g for powers of 1,000, and kb, mb or gb for powers of
 * 1,024. Letter case does not count. If a key occurs twice, the smaller limit holds.
 *
 * The function is pure, and any thread may call it. */
#ifndef IDENTITY_RATE_TAGS_H
#define IDENTITY_RATE_TAGS_H

#include <midge/json.h>

#define RATE_LIMIT_MAX INT64_C(1000000000000) /* The maximum value of each field of a rate_limit. */

struct rate_limit {
    int64_t msgs, bytes; /* each second; 0: no limit */
    int64_t burst;       /* The burst in messages, or in bytes if `msgs` is 0. 0 allows one second's worth. */
    bool given;          /* the configuration or the JWT names a limit, even one of zeroes */
};

static inline bool rate_limit_applies(const struct rate_limit *l)
{
    return l->msgs > 0 || l->bytes > 0;
}

/* Reads the limit that the tags set. Returns the first tag that begins with `rate_limit` and a dot and cannot
 * be read, or an empty slice. */
slice rate_tags_read(const struct codec_json_strings *tags, struct rate_limit *out);

#endif
