/* config.h: the `oidc` block of the configuration, as plain data. docs/oidc.md explains its keys.
 *
 * The options own it, and it never changes. The accounts table borrows it, so a loop may read it while it is
 * online in its epoch, and a job may not. A NUL follows each text. Durations are nanoseconds.
 *
 * Tests: client_js_oidc, client_js_oidc_jose, client_js_oidc_rules */
#ifndef ACCOUNT_OIDC_CONFIG_H
#define ACCOUNT_OIDC_CONFIG_H

#include "account/accounts.h"

#include <midge/json.h>

enum {
    OIDC_TOKEN_MAX = 32 << 10,  /* bytes */
    OIDC_KEY_SET_MAX = 1 << 20, /* bytes of a key set or a discovery document */
    OIDC_ISSUER_MAX = 1024,     /* bytes of an issuer's name */
    OIDC_USER_MAX = 255,        /* bytes of a user's name, as OpenID Connect limits `sub` */
    OIDC_REASON_MAX = 400,      /* bytes of a refusal's reason, with its NUL */
};

enum oidc_algorithm {
    OIDC_RS256 = 1 << 0,
    OIDC_PS256 = 1 << 1,
    OIDC_ES256 = 1 << 2,
    OIDC_EDDSA = 1 << 3,
    OIDC_RS384 = 1 << 4,
    OIDC_RS512 = 1 << 5,
    OIDC_PS384 = 1 << 6,
    OIDC_PS512 = 1 << 7,
    OIDC_ES384 = 1 << 8,
    OIDC_ES512 = 1 << 9,
    OIDC_ALGORITHMS = (1 << 10) - 1,
};

/* A name for a claim inside nested objects. */
struct oidc_alias {
    slice name;
    struct codec_json_strings path;
};

/* Holds if a value of the claim matches one of the patterns, in which "*" stands for any text. */
struct oidc_condition {
    slice claim;
    struct codec_json_strings patterns;
    /* Whether the condition also holds for JSON's false and true. The configuration may spell those as words
     * such as `no` or `on`. */
    bool booleans[2];
    bool selects; /* Only the claim's matching values are substituted into the rule's subjects. */
};

struct oidc_rule {
    const struct oidc_condition *conditions; /* All must hold. */
    size_t condition_count;
    struct user_config user; /* It has no credentials, and its subjects may contain {{claim}}. */
    uint64_t fingerprint;    /* rules.h */
    bool adds_up;
};

/* Returns whether a token that matches both rules gets the permissions of both. */
static inline bool oidc_rules_add_up(const struct oidc_rule *a, const struct oidc_rule *b)
{
    return a->adds_up && b->adds_up && slice_eq(a->user.account, b->user.account);
}

/* Where an issuer's keys come from. The first of file, url and discovery_url that is set counts. */
struct oidc_origin {
    slice file, url;
    slice file_text;           /* what the file held when the configuration was read */
    slice ca_file, token_file; /* For the HTTP requests that fetch the keys. */
    int64_t refresh;
};

struct oidc_issuer {
    slice name; /* the value of `iss` */
    struct codec_json_strings audiences;
    slice discovery_url; /* empty if none was given and the name is no URL that may be fetched */
    struct oidc_origin keys;
    unsigned algorithms; /* of enum oidc_algorithm */
    slice type;          /* the required `typ`; empty: any */
    slice user_claim;
    slice audience_claim; /* empty: `aud` */
    int64_t clock_skew;   /* for `nbf` */
    const struct oidc_alias *aliases;
    size_t alias_count;
    struct oidc_rule *rules;
    size_t rule_count;
    slice console_client_id; /* empty: the console does not sign in here */
    struct codec_json_strings console_scopes;
    slice console_resource; /* RFC 8707; may be empty */
};

struct oidc_config {
    struct oidc_issuer *issuers;
    size_t issuer_count; /* at least 1 */
    slice keys_dir;      /* empty: a directory in the store directory, if there is one */
};

#endif
