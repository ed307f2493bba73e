/* copies.h: completes the configuration of a bucket or object store that copies another one.
 *
 * A bucket finds its entries only under its own subjects, so its origins need a subject transform. The
 * exception is a key-value mirror, which client libraries read under its origin's name. Results live in the
 * current scope, and a failure ends the process (cli.h). */
#ifndef SERVER_CLI_DECLARE_COPIES_H
#define SERVER_CLI_DECLARE_COPIES_H

#include "server/commands/cli/cli.h"

/* Returns the mirror or source that NAME, NAME@DOMAIN or a JSON object names. */
slice copies_parse_origin(slice text);
/* Returns the configuration with the origins of --source and --mirror. A name that lacks `prefix` gets it. */
slice copies_apply_mirror_and_source_flags(slice config, const char *prefix);
/* Sends an API request about the origin of a mirror or source. Returns the reply, or an empty slice if there
 * is none or the user lacks the permission. */
slice copies_request_origin_api(slice source, const char *verb, slice body);

/* Returns the configuration of a source's origin, or an empty slice if it is unknown. */
typedef slice (*copies_lookup)(slice source);
slice copies_request_origin_config(slice source);
/* Returns `config`, which may be partial, with the transforms that the bucket's `stream` needs. An origin
 * with `subject_transforms` stays as it is. So does one that `before` has, because another transform would
 * copy all its messages again. `before` is empty for a creation. */
slice copies_add_bucket_transforms(const char *stream, slice before, slice config, copies_lookup);
/* Returns `config` with an empty list of transforms wherever copies_add_bucket_transforms might add one. */
slice copies_add_empty_transform_lists(const char *stream, slice config);

/* Returns `after` with the subjects of a new bucket, if it promotes a bucket's mirror and names none. */
slice copies_add_subjects_on_promotion(slice before, slice after);
/* Returns whether the configuration is of a bucket's mirror that stores its entries under another bucket's
 * name. The bucket finds them after a promotion only if it adopts them (adopt.h). */
bool copies_mirror_has_origin_subjects(slice config);
/* Returns whether the update promotes a mirror with foreign subjects to a bucket under its own name. */
bool copies_promotion_needs_republish(slice before, slice after);

#endif
