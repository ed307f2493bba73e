/* claims.h: the claims in the JWTs of operators, accounts, users, activations and auth callout responses.
 *
 * These are plain data, filled by jwt_read (jwt.h) and owned by their struct jwt. An absent number
 * is 0 unless noted, and -1 means no limit. Times are Unix seconds and durations are nanoseconds. See
 * docs/spec/accounts-auth.md, section 4. */
#ifndef IDENTITY_CLAIMS_H
#define IDENTITY_CLAIMS_H

#include <midge/json.h>

/* ---- parts ---- */

struct claim_rules {
    struct codec_json_strings allow, deny;
};

struct claim_responses {
    int64_t max, ttl;
};

struct claim_permissions {
    struct claim_rules publish, subscribe; /* a subscribe entry may also be "subject queue" */
    bool has_responses;
    struct claim_responses responses;
};

/* A daily time window; both times are HH:MM:SS. */
struct claim_window {
    slice start, end;
};

/* A user's permissions and limits; also the template of a scoped signing key. */
struct claim_user_limits {
    struct claim_permissions permissions;
    struct codec_json_strings sources; /* CIDR */
    struct codec_json_array windows;   /* struct claim_window */
    slice windows_zone;                /* IANA name; empty: the server's */
    int64_t subscriptions, data, payload;
    bool bearer, proxy_required;
    struct codec_json_strings connection_types;
};

/* Revokes the JWTs of `key` ("*": of all keys) issued at or before `at`. Lists of these are unsorted. */
struct claim_revocation {
    slice key;
    int64_t at;
};
struct claim_revocations {
    struct claim_revocation *items;
    size_t count;
};

/* ---- operators ---- */

struct operator_claims {
    struct codec_json_strings signing_keys;
    slice account_server_url, system_account, assert_server_version;
    bool strict;
};

/* ---- accounts ---- */

enum claim_share { CLAIM_STREAM = 1, CLAIM_SERVICE = 2 }; /* the type of an import or export; 0: absent */

struct claim_export {
    slice name, subject;
    enum claim_share type;
    bool token_required;
    struct claim_revocations revocations; /* of activations */
    slice response_type;                  /* Singleton, Stream, Chunked */
    int64_t response_threshold;
    bool has_latency;
    struct claim_latency {
        int64_t sampling; /* percent; 0: trace headers decide */
        slice results;
    } latency;
    uint64_t token_position;
    bool allow_trace;
};

struct claim_import {
    slice name, subject, account, token, to, local_subject;
    enum claim_share type;
    bool share, allow_trace;
};

struct claim_jetstream {
    int64_t memory, disk, streams, consumers, max_ack_pending, memory_max_stream, disk_max_stream;
    bool max_bytes_required;
};
struct claim_tier {
    slice name;
    struct claim_jetstream limits;
};

struct claim_account_limits {
    int64_t subscriptions, data, payload, imports, exports, connections, leafnodes;
    bool wildcards, disallow_bearer;
    struct claim_jetstream jetstream;
    struct claim_tier *tiers;
    size_t tier_count;
};

/* A signing key of an account. A key without a scope may sign whatever the account's own key may. */
struct claim_signer {
    slice key;        /* the key's ID (nkey_text.h), by which JWTs name it */
    slice public_key; /* the whole public key, as the account's JWT lists it */
    bool scoped;
    slice scope; /* the scope's JSON; a change in it disconnects the key's users */
    slice role;
    struct claim_user_limits template;
};

struct claim_mapping {
    slice subject;                   /* the source subject */
    struct codec_json_array targets; /* struct claim_target */
};
struct claim_target {
    slice subject;
    uint64_t weight; /* 0: 100 */
    slice cluster;
};

struct claim_callout {
    struct codec_json_strings users, accounts;
    slice xkey;
};

struct account_claims {
    struct codec_json_array imports, exports; /* struct claim_import, struct claim_export */
    struct claim_account_limits limits;
    struct claim_signer *signers;
    size_t signer_count;
    bool strict;                          /* Only signing keys may sign, not the account's own key. */
    struct claim_revocations revocations; /* of users */
    struct claim_permissions defaults;
    struct claim_mapping *mappings;
    size_t mapping_count;
    struct claim_callout callout;
    bool has_trace;
    struct claim_trace {
        slice destination;
        int64_t sampling;
    } trace;
    slice cluster_traffic;
    slice description, info_url;
};

/* ---- the others ---- */

struct user_claims {
    struct claim_user_limits limits;
    slice issuer_account;
};

struct activation_claims {
    slice subject;
    enum claim_share kind;
    slice issuer_account;
};

/* The response of an auth callout service: a user JWT or an error. */
struct response_claims {
    slice jwt, error, issuer_account;
};

/* The claims of any other kind of JWT: the unparsed `nats` object. */
struct generic_claims {
    slice json;
};

#endif
