/* options_tier.h: what the block jetstream.tier says about its bucket. Any thread may call the functions. */
#ifndef SERVER_CONFIG_OPTIONS_TIER_H
#define SERVER_CONFIG_OPTIONS_TIER_H

#include "server/config/options.h"
#include "server/s3/s3.h"

#define TIER_FILE_SCHEME "file://"

enum { TIER_SUBJECT_CACHE = 4 << 20 }; /* the default, and half of the maximum */

bool opt_tier_is_directory(const struct opt_tier *);
/* Returns the S3 client's settings, which point into the block. */
struct s3_config opt_tier_s3_config(struct env *, const struct opt_tier *);

#endif
