/* confirmed.h: makes the changes of changes.h at a start, if `jetstream.confirm_change` names them.
 *
 * That setting is a list of words. Each word names what the store has before its change, so servers can share
 * the list, and a word that stays in it does nothing more. root.h says who may call these functions. */
#ifndef JETSTREAM_DIRECTORY_CONFIRMED_H
#define JETSTREAM_DIRECTORY_CONFIRMED_H

#include "jetstream/directory/changes.h"

struct confirmed {
    bool server, cluster, system_account;
    /* The store is to become a single server's. The volume then needs a new ID, which invalidates the code in
     * the confirming word. */
    bool single;
};

/* Returns the changes that `words` confirm for a start of `server`. */
struct confirmed confirmed_changes(const struct store_root *, const struct owner_survey *,
                                   const struct store_owner *server, slice words);
/* Like owner_admits, but accepts the confirmed differences. */
bool confirmed_admits(struct confirmed, const struct store_root *, const struct owner_survey *,
                      const struct store_owner *server, char err[OWNER_ERROR_MAX]);
/* Makes the confirmed changes, and then surveys the store again into the `found` field. The names of `server`
 * must end with a NUL. */
bool confirmed_apply(struct confirmed, struct store_change *, const struct store_owner *server);
/* Returns whether `words` let the streams that are on another volume begin again, empty, on this one. */
bool confirmed_empty_volume(slice words, const char *volume);

#endif
