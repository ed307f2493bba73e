/* options_share.h: how accounts share: exports, imports, mappings. Private to options_*.c. */
#ifndef SERVER_OPTIONS_SHARE_H
#define SERVER_OPTIONS_SHARE_H

#include "server/config/options_read.h"

void opt_read_exports(struct opt_reader *r, const struct cfg_value *v, struct account_config *account);
void opt_read_imports(struct opt_reader *r, const struct cfg_value *v, struct account_config *account);

/* When all accounts are read, and there was no error: do their exports and imports fit? Faults are reported
 * at that value, as Go does. */
void opt_check_sharing(struct opt_reader *r, const struct cfg_value *at);

/* false: a conversion error, which ends the block. What was right before it counts. */
bool opt_read_mappings(struct opt_reader *r, const struct cfg_value *v, const struct mapping_config **out,
                       size_t *count);

/* The account's key msg_trace. */
void opt_read_msg_trace(struct opt_reader *r, const struct cfg_entry *e, struct account_config *out);

/* A number with or without a `%`; *digits is the text without. */
bool opt_percent(slice text, slice *digits, int64_t *n);

#endif
