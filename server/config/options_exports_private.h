/* options_exports_private.h: reads the exports, imports, subject mappings and message trace settings of
 * accounts. Private to this directory.
 *
 * The functions run on the thread that loads the options. They allocate in the reader's arena, and report
 * errors to the reader (options_read_private.h). */
#ifndef SERVER_OPTIONS_EXPORTS_PRIVATE_H
#define SERVER_OPTIONS_EXPORTS_PRIVATE_H

#include "server/config/options_read_private.h"

/* These read the list `v` into the account's exports or imports. */
void opt_read_exports(struct opt_reader *r, const struct cfg_value *v, struct account_config *account);
void opt_read_imports(struct opt_reader *r, const struct cfg_value *v, struct account_config *account);

/* Checks the imports against the exports after all accounts have been read. Does nothing if an error was
 * reported before. As in the Go server, errors are reported at the value `at`. */
void opt_check_sharing(struct opt_reader *r, const struct cfg_value *at);

/* Reads `stamp_publisher`, which is a subject or a list of them. */
bool opt_read_stamp_subjects(struct opt_reader *r, const struct cfg_value *v, struct stamped_subjects *out);

/* Reads an account's subject mappings from the map `v` into *out and *count, and skips invalid ones. Returns
 * false if `v` is no map; the caller then stops reading the enclosing block. */
bool opt_read_mappings(struct opt_reader *r, const struct cfg_value *v, slice account,
                       const struct mapping_config **out, size_t *count);

/* Reads an account's msg_trace key. */
void opt_read_msg_trace(struct opt_reader *r, const struct cfg_entry *e, struct account_config *out);

/* Parses a decimal integer with an optional "%" into *n. *digits is the text without "%". Returns false if it
 * is no such number. */
bool opt_percent(slice text, slice *digits, int64_t *n);

#endif
