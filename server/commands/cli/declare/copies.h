/* copies.h: completes the configuration of a KV bucket or object store that mirrors or sources another.
 *
 * Clients look for a bucket's entries only under its own subjects, so copied entries need a subject
 * transform. The exception is a KV mirror, which client libraries read under its origin's name. Results stay
 * valid until the enclosing cli_scope_end, and a failure ends the process (cli.h). */
#ifndef SERVER_CLI_DECLARE_COPIES_H
#define SERVER_CLI_DECLARE_COPIES_H

#include "server/commands/cli/cli.h"

/* Parses NAME, NAME@DOMAIN or a JSON object into the configuration of a mirror or source. */
slice copies_origin_argument_to_json(slice text);
/* Returns `config` with --source and --mirror applied. `prefix` is prepended to each name that lacks it. */
slice copies_apply_mirror_and_source_flags(slice config, const char *prefix);
/* Sends an API request about the origin of a mirror or source. Returns the reply, or an empty slice if there
 * is none or the user lacks the permission. */
slice copies_request_origin_api(slice source, const char *verb, slice body);

/* Returns the configuration of a source's origin, or an empty slice if it is unknown. */
typedef slice (*copies_lookup)(slice source);
slice copies_request_origin_config(slice source);
/* Returns `config`, which may be partial, with the subject transforms that the bucket's `stream` needs. A
 * mirror or source stays unchanged if it has `subject_transforms`, or is in `before` already, because a new
 * transform would copy all its messages again. `before` is the current configuration, or empty. */
slice copies_add_bucket_transforms(const char *stream, slice before, slice config, copies_lookup);
/* Returns `config` with an empty `subject_transforms` in each mirror or source that has none and reads a
 * bucket. copies_add_bucket_transforms then leaves these unchanged when the export is applied. */
slice copies_disable_default_transforms(const char *stream, slice config);

/* Returns the updated configuration `after`. If the update turns a bucket's mirror into an ordinary bucket
 * and `after` has no subjects, the bucket's default subjects are added. */
slice copies_add_subjects_if_mirror_ends(slice before, slice after);
/* Returns whether the configuration is a bucket's mirror that stores entries under its origin's subjects.
 * Once it stops being a mirror, clients find these entries only after they are republished (adopt.h). */
bool copies_is_untransformed_bucket_mirror(slice config);
/* Returns whether the update promotes a KV mirror that stores its entries under its origin's subjects. */
bool copies_must_republish_former_mirror(slice before, slice after);

#endif
