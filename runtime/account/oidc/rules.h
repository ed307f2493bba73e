/* rules.h: the rules that map a token's claims to an account and permissions.
 *
 * The functions are pure. They take a token that oidc_token_accept has passed, and allocate in its arena. */
#ifndef ACCOUNT_OIDC_RULES_H
#define ACCOUNT_OIDC_RULES_H

#include "account/oidc/token.h"

enum {
    OIDC_VALUE_MAX = 255,    /* bytes of a claim in a subject */
    OIDC_ENTRIES_MAX = 4096, /* entries of one list after the claims are filled in */
    /* The same limit for a list with grants. One grant expands to up to 33 entries. */
    OIDC_GRANTED_ENTRIES_MAX = 16384,
};

/* Returns the first of the rule's conditions that does not hold, or NULL. */
const struct oidc_condition *oidc_rule_unmet(const struct oidc_rule *rule, const struct oidc_issuer *issuer,
                                             const struct oidc_token *t);
/* Returns the first rule that matches, or NULL with the token's `reason` set. */
const struct oidc_rule *oidc_rule_for(const struct oidc_issuer *issuer, struct oidc_token *t);

/* Returns the next matching rule whose permissions are added to those of `after`, or NULL. */
const struct oidc_rule *oidc_next_added(const struct oidc_issuer *issuer, const struct oidc_rule *after,
                                        const struct oidc_token *t);

/* Fills the claims into the permissions of the deciding rule and of those that add to it. A claim that is a
 * list makes one entry for each selected element; an allow list leaves out those that are not one safe token
 * of a subject. Returns false with the token's `reason` set if an unsafe value occurs anywhere else, or if an
 * entry has no usable value. */
bool oidc_permissions_for(const struct oidc_rule *rule, const struct oidc_issuer *issuer,
                          struct oidc_token *t, struct permissions_config *out);

/* Returns what is wrong with the {{claim}} references of a subject or queue name, as a static text, or NULL.
 * oidc_permissions_for requires texts without such a fault. */
const char *oidc_template_fault(slice text);

/* Sets the fingerprint of each rule. It is never 0, is the same on every server, and changes with the rule,
 * with the rules before it or that add to it, and with the issuer's name, audiences and aliases. So a stored
 * login still has its permissions if its fingerprint is configured. */
void oidc_set_fingerprints(struct oidc_issuer *issuer);
/* Returns the issuer of the rule with this fingerprint and sets the rule's index, or returns NULL. `config`
 * may be NULL. */
const struct oidc_issuer *oidc_find_fingerprint(const struct oidc_config *config, uint64_t fingerprint,
                                                size_t *rule);

#endif
