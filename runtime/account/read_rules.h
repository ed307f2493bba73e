/* read_rules.h: the subjects that a user's plain subscriptions may receive, as a text that can be stored and
 * sent to another server. The queues of MQTT sessions use it while the user has no connection.
 *
 * A rule is "-" or "+", a pattern and a space. The first rule that matches decides, and a subject that none
 * matches is denied. The empty text admits everything.
 *
 * The functions are pure, and take time in proportion to the text. */
#ifndef ACCOUNT_READ_RULES_H
#define ACCOUNT_READ_RULES_H

#include "account/permissions.h"

#include <midge/memory.h>

/* Appends the text of these subscribe lists. */
void read_rules_write(struct codec_out *, const struct permission_rules *subscribe);
/* Returns the text of the permissions, which own it. They may be NULL. */
slice read_rules_of(const struct permissions *);

/* Returns whether the bytes are such a text. The functions below require that. */
bool read_rules_are_valid(slice rules);
bool read_rules_admit(slice rules, slice subject);
/* Returns whether one rule admits all subjects of the pattern, and no earlier rule denies any. */
bool read_rules_cover(slice rules, slice pattern);
void read_rules_copy_if(slice rules, bool (*is_wanted)(const void *ctx, slice pattern), const void *ctx,
                        struct codec_out *);

#endif
