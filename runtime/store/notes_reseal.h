/* notes_reseal.h: moves a closed store's encrypted notes (store/notes.h) to another account. It blocks, and
 * may run on any thread. */
#ifndef STORE_NOTES_RESEAL_H
#define STORE_NOTES_RESEAL_H

#include "store/files.h"
#include "store/keyring.h"

/* Seals the key in each notes.N of `dir` for `account` instead of keys->info. It replaces each file
 * atomically, and leaves one that those keys do not open, so it can be repeated. Returns the error of the
 * disk or STORE_NO_MEMORY. */
enum store_rc store_notes_reseal(struct disk *, const char *dir, const struct store_keys *keys,
                                 slice account);

#endif
