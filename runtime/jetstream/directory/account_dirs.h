/* account_dirs.h: which directory of the store belongs to which account.
 *
 * As in the Go server, an account's directory is the root, a slash and its name. So "acme/eu" lies inside the
 * directory of "acme", "team/" has the directory "team", and "../up" lies beside the root. An account
 * therefore owns only its *parts*, the subdirectories such as `streams`, and never its whole directory.
 *
 * A walk finds the accounts whose names are plain paths by descending past the parts. ACCOUNT_DIRS_FILE
 * records the other names. root.h says which thread may call the functions; the first four are pure. */
#ifndef JETSTREAM_DIRECTORY_ACCOUNT_DIRS_H
#define JETSTREAM_DIRECTORY_ACCOUNT_DIRS_H

#include "jetstream/directory/root.h"

/* The file of the account names that a walk cannot find. Each name ends with a NUL. */
#define ACCOUNT_DIRS_FILE ROOT_STAGING "/" ROOT_OWN_PREFIX "accounts"

/* Returns whether an account of that name can have files. It cannot if they would lie among the root's own.
 */
bool account_dir_is_usable(slice account);
/* Returns whether the name is a relative path without empty components, dots or parts, and so whether a walk
 * finds the account without a record. */
bool account_dir_is_plain(slice account);
/* Returns whether the directory lies outside the store directory, as that of "../../x" does. */
bool account_dir_is_outside(slice account);
/* Returns whether two accounts have one directory, or one lies in a part of the other. */
bool account_dirs_overlap(slice a, slice b);

/* Makes later walks find the account under this name, and creates its directory if that is nested. Call it
 * before the account gets files. */
enum store_rc account_dirs_record(const struct store_root *, slice account);

/* Appends the name of each account that may have files, with a NUL after it. If a directory cannot be read,
 * it appends the other names and returns the error. The caller frees `names` in any case. */
enum store_rc account_dirs_list(const struct store_root *, struct byte_buf *names);
/* Returns the name after `name` in such a list, the first one for NULL, or NULL at the end. */
const char *account_dirs_next(const struct byte_buf *names, const char *name);

/* Durably deletes the account's parts, and then its directory if that is empty. */
enum store_rc account_dir_remove(const struct store_root *, slice account);

#endif
