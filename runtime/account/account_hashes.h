/* account_hashes.h: replaces {{account-hash()}}, {{account-hash-import()}} and {{account-hash-leaf-remote()}}
 * in a subject by the hash of an account's name. That happens once, when a mapping, an export, an import or a
 * leaf node's deny list is set up. The functions are pure. */
#ifndef ACCOUNT_ACCOUNT_HASHES_H
#define ACCOUNT_ACCOUNT_HASHES_H

#include "account/share.h"
#include "base/arena.h"

/* The account names whose hashes replace {{account-hash()}}, {{account-hash-import()}} and
 * {{account-hash-leaf-remote()}}, in that order. An empty name leaves its placeholder unresolved. */
struct hashed_accounts {
    slice own, exporter, remote;
};

/* Replaces the placeholders in *subject, which may then point into the arena. Returns NULL, or a static error
 * text. An unresolved placeholder becomes `*`, so that a deny list fails closed. */
const char *account_hashes_resolve(slice *subject, const struct hashed_accounts *, struct arena *);
/* Resolves the subjects of an import. Returns NULL or an error text, as account_hashes_resolve does. */
const char *import_resolve_hashes(struct import_config *, slice importer, struct arena *);
bool account_hashes_has_placeholder(slice subject);

#endif
