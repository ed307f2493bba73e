/* targets_private.h: declarations shared by the targets*.c files. The rules in targets.h apply here too. */
#ifndef DELIVERY_TARGETS_PRIVATE_H
#define DELIVERY_TARGETS_PRIVATE_H

#include "delivery/targets.h"

/* targets_rules.c: returns whether the user may publish a message with this reply subject, which may be
 * empty. `by_jetstream` says that a stream or consumer will reply. It updates the principal's reply_memo. */
bool targets_user_may_use_reply_subject(struct targets_check *, slice reply, bool by_jetstream);
/* One message can roll up a whole bucket or object store. Returns false if the pattern leads into one, and a
 * user with grants may not write all of that. */
bool targets_may_write_whole_bucket(struct targets_check *, const char *what, slice pattern);

/* targets_calls.c: passes a request that configures or reads something to delivery_host.judge_request, and
 * returns its verdict. Returns true for any other message. */
bool targets_is_api_request_allowed(struct targets_check *, const struct message *);
/* Returns whether the message can ask a consumer for messages, under any prefix of the API. */
bool targets_is_pull(const struct targets_check *, slice subject);

#endif
