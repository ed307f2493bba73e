/* Parses JWT claims from JSON. Most members are rows of a table. Maps with arbitrary keys, and lists that mix
 * strings and objects, cannot be described by a table, so they have parsing functions of their own. */
#include "identity/claims_read_private.h"

#include "base/container_of.h"
#include "identity/nkey_text.h"

#include <midge/quote.h>
#include <stdalign.h>

/* ---- walking over a value ---- */

struct walk {
    struct codec_json json;
    enum codec_json_event end, event;
    struct codec_json_token key, value; /* `key` is set only in a walk over an object. */
    slice raw;                          /* the value's text */
};

/* Starts a walk over an array or object. Returns false if the value is not of the kind `open`. */
static bool walk_begin(struct walk *w, slice value, enum codec_json_event open)
{
    codec_json_init(&w->json, value);
    w->end = open == CODEC_JSON_OBJECT ? CODEC_JSON_OBJECT_END : CODEC_JSON_ARRAY_END;
    return codec_json_next(&w->json, &w->value) == open;
}

static bool walk_next(struct walk *w)
{
    w->event = codec_json_next(&w->json, &w->value);
    if (w->event == CODEC_JSON_KEY) {
        w->key = w->value;
        w->event = codec_json_next(&w->json, &w->value);
    }
    if (w->event == w->end || w->event == CODEC_JSON_BAD || w->event == CODEC_JSON_END)
        return false;
    return codec_json_skip(&w->json, w->event, &w->value, &w->raw);
}

static size_t count_of(slice value, enum codec_json_event open)
{
    struct walk w;
    size_t n = 0;
    for (bool more = walk_begin(&w, value, open) && walk_next(&w); more; more = walk_next(&w))
        n++;
    return n;
}

static bool is_null(slice value)
{
    return slice_eq_str(value, "null");
}

/* Allocates a zeroed array in the arena for the members of a map or list, and stores their number in
 * `*count`. Returns false if the arena is full. */
static bool alloc_items(slice value, enum codec_json_event open, size_t size, struct codec_arena *arena,
                        void *items, size_t *count)
{
    *count = count_of(value, open);
    void *p = codec_arena_take(arena, *count * size, alignof(max_align_t));
    if (p != NULL)
        memset(p, 0, *count * size);
    memcpy(items, &p, sizeof p);
    return p != NULL;
}

/* Returns the decoded string. If the arena is full, it returns an empty slice, and the arena records the
 * overflow for jwt.c. */
static slice text_of(const struct codec_json_token *string, struct codec_arena *arena)
{
    if (string->plain)
        return slice_make(string->text.ptr + 1, string->text.len - 2);
    uint8_t *p = codec_arena_take(arena, codec_json_decode(string, NULL), 1);
    return p == NULL ? SLICE_EMPTY : slice_make(p, codec_json_decode(string, p));
}

static bool read_object(const struct codec_json_table *table, void *into, slice json,
                        struct codec_arena *arena)
{
    struct codec_json_options options = {.arena = arena, .borrow = true};
    struct codec_json_error error;
    return codec_json_read(table, into, json, &options, &error);
}

slice claims_convert_public_key_to_id(slice key, struct codec_arena *arena)
{
    char *room = nkey_alg_of(key) == NKEY_CLASSICAL ? NULL : codec_arena_take(arena, NKEY_ID_MAX, 1);
    return room == NULL ? key : nkey_id(key, room);
}

/* ---- custom parsers ---- */

static bool read_export_type(slice value, void *member, struct codec_arena *)
{
    enum claim_share *type = member;
    *type = slice_eq_str(value, "\"stream\"")    ? CLAIM_STREAM
            : slice_eq_str(value, "\"service\"") ? CLAIM_SERVICE
                                                 : 0;
    return *type != 0;
}

static void put_export_type_error(struct codec_out *out, slice value)
{
    codec_out_put(out, SLICE_LIT("unknown export type "));
    codec_out_put(out, value);
}

static bool read_revocations(slice value, void *member, struct codec_arena *arena)
{
    struct claim_revocations *r = member;
    struct walk w;
    size_t count, n = 0;
    if (is_null(value))
        return true;
    if (!walk_begin(&w, value, CODEC_JSON_OBJECT) ||
        !alloc_items(value, CODEC_JSON_OBJECT, sizeof *r->items, arena, &r->items, &count))
        return false;
    while (n < count && walk_next(&w)) {
        if (w.event != CODEC_JSON_NUMBER || !codec_json_int64(&w.value, &r->items[n].at))
            return false;
        r->items[n++].key = text_of(&w.key, arena);
    }
    r->count = n;
    return true;
}

/* Parses the source networks: an array of strings, or one comma-separated string, which is converted to lower
 * case. */
static bool read_sources(slice value, void *member, struct codec_arena *arena)
{
    struct codec_json_strings *sources = member;
    struct walk w;
    size_t count, n = 0;
    if (is_null(value))
        return true;
    *sources = (struct codec_json_strings){NULL, 0}; /* If the key occurs twice, the last value wins. */
    if (walk_begin(&w, value, CODEC_JSON_ARRAY)) {
        if (!alloc_items(value, CODEC_JSON_ARRAY, sizeof(slice), arena, &sources->items, &count))
            return false;
        for (; n < count && walk_next(&w); n++) {
            if (w.event != CODEC_JSON_STRING)
                return false;
            sources->items[n] = text_of(&w.value, arena);
        }
        sources->count = n;
        return true;
    }
    if (value.len == 0 || value.ptr[0] != '"')
        return false;
    slice text = text_of(&w.value, arena);
    for (size_t i = 0; i < text.len; i++)
        n += text.ptr[i] == ',';
    sources->items = codec_arena_take(arena, (n + 1) * sizeof(slice), alignof(slice));
    uint8_t *low = codec_arena_take(arena, text.len, 1);
    if (sources->items == NULL || low == NULL)
        return false;
    for (size_t i = 0; i < text.len; i++)
        low[i] = (uint8_t)(text.ptr[i] >= 'A' && text.ptr[i] <= 'Z' ? text.ptr[i] + 32 : text.ptr[i]);
    for (size_t from = 0, to; from <= text.len; from = to + 1) {
        for (to = from; to < text.len && low[to] != ',';)
            to++;
        size_t a = from, b = to;
        while (a < b && (low[a] == ' ' || low[a] == '\t'))
            a++;
        while (b > a && (low[b - 1] == ' ' || low[b - 1] == '\t'))
            b--;
        if (b > a)
            sources->items[sources->count++] = slice_make(low + a, b - a);
    }
    return true;
}

/* Parses a sampling rate: a percentage, or "headers", which is stored as 0. */
static bool read_sampling(slice value, void *member, struct codec_arena *)
{
    struct codec_json json;
    struct codec_json_token tok;
    int64_t *sampling = member;
    codec_json_init(&json, value);
    enum codec_json_event e = codec_json_next(&json, &tok);
    if (e == CODEC_JSON_NUMBER)
        return codec_json_int64(&tok, sampling);
    *sampling = 0;
    return e == CODEC_JSON_NULL || (e == CODEC_JSON_STRING && codec_json_key_is(&tok, SLICE_LIT("headers")));
}

/* ---- permissions and users ---- */

#define TABLE(name, go, T, rows)  const struct codec_json_table name = CODEC_JSON_TABLE(go, T, rows)
#define ROW(T, member, key, type) CODEC_JSON_FIELD(T, member, key, CODEC_JSON_T_##type, 0)
#define ROW_CUSTOM(T, member, key, fn, words) \
    {.name = (key),                           \
     .name_len = sizeof(key) - 1,             \
     .type = CODEC_JSON_T_CUSTOM,             \
     .offset = offsetof(T, member),           \
     .size = sizeof(((T *)0)->member),        \
     .read = (fn),                            \
     .refusal = (words)}
/* A row for a nested object without a presence flag. An absent object stays empty. */
#define ROW_OBJECT(T, member, key, tab) \
    {.name = (key),                     \
     .name_len = sizeof(key) - 1,       \
     .type = CODEC_JSON_T_OBJECT,       \
     .offset = offsetof(T, member),     \
     .size = sizeof(((T *)0)->member),  \
     .table = (tab)}

static const struct codec_json_field rules_rows[] = {ROW(struct claim_rules, allow, "allow", STRINGS),
                                                     ROW(struct claim_rules, deny, "deny", STRINGS)};
static TABLE(rules_table, "jwt.Permission", struct claim_rules, rules_rows);

static const struct codec_json_field responses_rows[] = {ROW(struct claim_responses, max, "max", INT),
                                                         ROW(struct claim_responses, ttl, "ttl", INT)};
static TABLE(responses_table, "jwt.ResponsePermission", struct claim_responses, responses_rows);

static const struct codec_json_field permissions_rows[] = {
    ROW_OBJECT(struct claim_permissions, publish, "pub", &rules_table),
    ROW_OBJECT(struct claim_permissions, subscribe, "sub", &rules_table),
    CODEC_JSON_FIELD_OBJECT(struct claim_permissions, responses, has_responses, "resp", 0, &responses_table),
};
static TABLE(permissions_table, "jwt.Permissions", struct claim_permissions, permissions_rows);

static const struct codec_json_field window_rows[] = {ROW(struct claim_window, start, "start", STRING),
                                                      ROW(struct claim_window, end, "end", STRING)};
static TABLE(window_table, "jwt.TimeRange", struct claim_window, window_rows);

/* The rows of struct claim_user_limits. Its permissions are not nested in the JSON. */
#define LIMIT_ROWS(T, at)                                                                             \
    ROW_OBJECT(T, at permissions.publish, "pub", &rules_table),                                       \
        ROW_OBJECT(T, at permissions.subscribe, "sub", &rules_table),                                 \
        CODEC_JSON_FIELD_OBJECT(T, at permissions.responses, at permissions.has_responses, "resp", 0, \
                                &responses_table),                                                    \
        ROW_CUSTOM(T, at sources, "src", read_sources, NULL),                                         \
        CODEC_JSON_FIELD_OBJECTS(T, at windows, "times", 0, &window_table),                           \
        ROW(T, at windows_zone, "times_location", STRING), ROW(T, at subscriptions, "subs", INT),     \
        ROW(T, at data, "data", INT), ROW(T, at payload, "payload", INT),                             \
        ROW(T, at bearer, "bearer_token", BOOL), ROW(T, at proxy_required, "proxy_required", BOOL),   \
        ROW(T, at connection_types, "allowed_connection_types", STRINGS)

static const struct codec_json_field limits_rows[] = {LIMIT_ROWS(struct claim_user_limits, )};
static TABLE(limits_table, "jwt.UserPermissionLimits", struct claim_user_limits, limits_rows);

static const struct codec_json_field user_rows[] = {
    LIMIT_ROWS(struct user_claims, limits.),
    ROW(struct user_claims, issuer_account, "issuer_account", STRING),
};
TABLE(user_claims_table, "jwt.UserClaims", struct user_claims, user_rows);

/* ---- accounts ---- */

static const struct codec_json_field latency_rows[] = {
    ROW_CUSTOM(struct claim_latency, sampling, "sampling", read_sampling, NULL),
    ROW(struct claim_latency, results, "results", STRING),
};
static TABLE(latency_table, "jwt.ServiceLatency", struct claim_latency, latency_rows);

static const struct codec_json_field export_rows[] = {
    ROW(struct claim_export, name, "name", STRING),
    ROW(struct claim_export, subject, "subject", STRING),
    ROW_CUSTOM(struct claim_export, type, "type", read_export_type, put_export_type_error),
    ROW(struct claim_export, token_required, "token_req", BOOL),
    ROW_CUSTOM(struct claim_export, revocations, "revocations", read_revocations, NULL),
    ROW(struct claim_export, response_type, "response_type", STRING),
    ROW(struct claim_export, response_threshold, "response_threshold", INT),
    CODEC_JSON_FIELD_OBJECT(struct claim_export, latency, has_latency, "service_latency", 0, &latency_table),
    ROW(struct claim_export, token_position, "account_token_position", UINT),
    ROW(struct claim_export, allow_trace, "allow_trace", BOOL),
};
static TABLE(export_table, "jwt.Export", struct claim_export, export_rows);

static const struct codec_json_field import_rows[] = {
    ROW(struct claim_import, name, "name", STRING),
    ROW(struct claim_import, subject, "subject", STRING),
    ROW(struct claim_import, account, "account", STRING),
    ROW(struct claim_import, token, "token", STRING),
    ROW(struct claim_import, to, "to", STRING),
    ROW(struct claim_import, local_subject, "local_subject", STRING),
    ROW_CUSTOM(struct claim_import, type, "type", read_export_type, put_export_type_error),
    ROW(struct claim_import, share, "share", BOOL),
    ROW(struct claim_import, allow_trace, "allow_trace", BOOL),
};
static TABLE(import_table, "jwt.Import", struct claim_import, import_rows);

#define JETSTREAM_ROWS(T, at)                                                      \
    ROW(T, at memory, "mem_storage", INT), ROW(T, at disk, "disk_storage", INT),   \
        ROW(T, at streams, "streams", INT), ROW(T, at consumers, "consumer", INT), \
        ROW(T, at max_ack_pending, "max_ack_pending", INT),                        \
        ROW(T, at memory_max_stream, "mem_max_stream_bytes", INT),                 \
        ROW(T, at disk_max_stream, "disk_max_stream_bytes", INT),                  \
        ROW(T, at max_bytes_required, "max_bytes_required", BOOL)

static const struct codec_json_field tier_rows[] = {JETSTREAM_ROWS(struct claim_jetstream, )};
static TABLE(tier_table, "jwt.JetStreamLimits", struct claim_jetstream, tier_rows);

static bool read_tiers(slice value, void *member, struct codec_arena *arena)
{
    struct claim_account_limits *l = CONTAINER_OF(member, struct claim_account_limits, tiers);
    struct walk w;
    size_t count, n = 0;
    if (is_null(value))
        return true;
    if (!walk_begin(&w, value, CODEC_JSON_OBJECT) ||
        !alloc_items(value, CODEC_JSON_OBJECT, sizeof *l->tiers, arena, &l->tiers, &count))
        return false;
    while (n < count && walk_next(&w)) {
        l->tiers[n].name = text_of(&w.key, arena);
        if (!read_object(&tier_table, &l->tiers[n++].limits, w.raw, arena))
            return false;
    }
    l->tier_count = n;
    return true;
}

static const struct codec_json_field account_limits_rows[] = {
    ROW(struct claim_account_limits, subscriptions, "subs", INT),
    ROW(struct claim_account_limits, data, "data", INT),
    ROW(struct claim_account_limits, payload, "payload", INT),
    ROW(struct claim_account_limits, imports, "imports", INT),
    ROW(struct claim_account_limits, exports, "exports", INT),
    ROW(struct claim_account_limits, wildcards, "wildcards", BOOL),
    ROW(struct claim_account_limits, disallow_bearer, "disallow_bearer", BOOL),
    ROW(struct claim_account_limits, connections, "conn", INT),
    ROW(struct claim_account_limits, leafnodes, "leaf", INT),
    JETSTREAM_ROWS(struct claim_account_limits, jetstream.),
    ROW_CUSTOM(struct claim_account_limits, tiers, "tiered_limits", read_tiers, NULL),
};
static TABLE(account_limits_table, "jwt.OperatorLimits", struct claim_account_limits, account_limits_rows);

struct scope {
    slice kind;
    struct claim_signer signer;
};
static const struct codec_json_field scope_rows[] = {
    ROW(struct scope, kind, "kind", STRING),
    ROW(struct scope, signer.public_key, "key", STRING),
    ROW(struct scope, signer.role, "role", STRING),
    ROW_OBJECT(struct scope, signer.template, "template", &limits_table),
};
static TABLE(scope_table, "jwt.UserScope", struct scope, scope_rows);

/* Parses a signing key: a plain string, or a scope object with a template. */
static bool read_signer(struct walk *w, struct claim_signer *signer, struct codec_arena *arena)
{
    struct scope scope = {.kind = SLICE_EMPTY};
    if (w->event == CODEC_JSON_STRING) {
        signer->public_key = text_of(&w->value, arena);
        return true;
    }
    scope.signer.scoped = true;
    scope.signer.template.subscriptions = scope.signer.template.data = scope.signer.template.payload = -1;
    bool ok = w->event == CODEC_JSON_OBJECT && read_object(&scope_table, &scope, w->raw, arena) &&
              slice_eq_str(scope.kind, "user_scope");
    *signer = scope.signer;
    signer->scope = w->raw;
    return ok;
}

static bool read_signers(slice value, void *member, struct codec_arena *arena)
{
    struct account_claims *a = CONTAINER_OF(member, struct account_claims, signers);
    struct walk w;
    size_t count, n = 0;
    if (is_null(value))
        return true;
    if (!walk_begin(&w, value, CODEC_JSON_ARRAY) ||
        !alloc_items(value, CODEC_JSON_ARRAY, sizeof *a->signers, arena, &a->signers, &count))
        return false;
    while (n < count && walk_next(&w)) {
        struct claim_signer *signer = &a->signers[n++];
        if (!read_signer(&w, signer, arena))
            return false;
        signer->key = claims_convert_public_key_to_id(signer->public_key, arena);
    }
    a->signer_count = n;
    return true;
}

static void put_signers_error(struct codec_out *out, slice)
{
    codec_out_put(out, SLICE_LIT("unknown signing key scope"));
}

static const struct codec_json_field target_rows[] = {
    ROW(struct claim_target, subject, "subject", STRING),
    ROW(struct claim_target, weight, "weight", UINT),
    ROW(struct claim_target, cluster, "cluster", STRING),
};
static TABLE(target_table, "jwt.WeightedMapping", struct claim_target, target_rows);

static bool read_targets(slice value, struct codec_json_array *to, struct codec_arena *arena)
{
    struct claim_target *items;
    struct walk w;
    size_t count, n = 0;
    if (is_null(value))
        return true;
    if (!walk_begin(&w, value, CODEC_JSON_ARRAY) ||
        !alloc_items(value, CODEC_JSON_ARRAY, sizeof *items, arena, &items, &count))
        return false;
    while (n < count && walk_next(&w)) {
        if (!read_object(&target_table, &items[n++], w.raw, arena))
            return false;
    }
    *to = (struct codec_json_array){items, n};
    return true;
}

static bool read_mappings(slice value, void *member, struct codec_arena *arena)
{
    struct account_claims *a = CONTAINER_OF(member, struct account_claims, mappings);
    struct walk w;
    size_t count, n = 0;
    if (is_null(value))
        return true;
    if (!walk_begin(&w, value, CODEC_JSON_OBJECT) ||
        !alloc_items(value, CODEC_JSON_OBJECT, sizeof *a->mappings, arena, &a->mappings, &count))
        return false;
    while (n < count && walk_next(&w)) {
        a->mappings[n].subject = text_of(&w.key, arena);
        if (!read_targets(w.raw, &a->mappings[n++].targets, arena))
            return false;
    }
    a->mapping_count = n;
    return true;
}

static const struct codec_json_field callout_rows[] = {
    ROW(struct claim_callout, users, "auth_users", STRINGS),
    ROW(struct claim_callout, accounts, "allowed_accounts", STRINGS),
    ROW(struct claim_callout, xkey, "xkey", STRING),
};
static TABLE(callout_table, "jwt.ExternalAuthorization", struct claim_callout, callout_rows);

static const struct codec_json_field trace_rows[] = {ROW(struct claim_trace, destination, "dest", STRING),
                                                     ROW(struct claim_trace, sampling, "sampling", INT)};
static TABLE(trace_table, "jwt.MsgTrace", struct claim_trace, trace_rows);

static const struct codec_json_field account_rows[] = {
    CODEC_JSON_FIELD_OBJECTS(struct account_claims, imports, "imports", 0, &import_table),
    CODEC_JSON_FIELD_OBJECTS(struct account_claims, exports, "exports", 0, &export_table),
    ROW_OBJECT(struct account_claims, limits, "limits", &account_limits_table),
    ROW_CUSTOM(struct account_claims, signers, "signing_keys", read_signers, put_signers_error),
    ROW(struct account_claims, strict, "strict_signing_key_usage", BOOL),
    ROW_CUSTOM(struct account_claims, revocations, "revocations", read_revocations, NULL),
    ROW_OBJECT(struct account_claims, defaults, "default_permissions", &permissions_table),
    ROW_CUSTOM(struct account_claims, mappings, "mappings", read_mappings, NULL),
    ROW_OBJECT(struct account_claims, callout, "authorization", &callout_table),
    CODEC_JSON_FIELD_OBJECT(struct account_claims, trace, has_trace, "trace", 0, &trace_table),
    ROW(struct account_claims, cluster_traffic, "cluster_traffic", STRING),
    ROW(struct account_claims, description, "description", STRING),
    ROW(struct account_claims, info_url, "info_url", STRING),
};
TABLE(account_claims_table, "jwt.AccountClaims", struct account_claims, account_rows);

/* ---- the others ---- */

static const struct codec_json_field operator_rows[] = {
    ROW(struct operator_claims, signing_keys, "signing_keys", STRINGS),
    ROW(struct operator_claims, account_server_url, "account_server_url", STRING),
    ROW(struct operator_claims, system_account, "system_account", STRING),
    ROW(struct operator_claims, assert_server_version, "assert_server_version", STRING),
    ROW(struct operator_claims, strict, "strict_signing_key_usage", BOOL),
};
TABLE(operator_claims_table, "jwt.OperatorClaims", struct operator_claims, operator_rows);

static const struct codec_json_field activation_rows[] = {
    ROW(struct activation_claims, subject, "subject", STRING),
    ROW_CUSTOM(struct activation_claims, kind, "kind", read_export_type, put_export_type_error),
    ROW(struct activation_claims, issuer_account, "issuer_account", STRING),
};
TABLE(activation_claims_table, "jwt.ActivationClaims", struct activation_claims, activation_rows);

static const struct codec_json_field activation_v1_rows[] = {
    ROW(struct activation_claims, subject, "subject", STRING),
    ROW_CUSTOM(struct activation_claims, kind, "type", read_export_type, put_export_type_error),
};
TABLE(activation_claims_v1_table, "jwt.ActivationClaims", struct activation_claims, activation_v1_rows);

static const struct codec_json_field response_rows[] = {
    ROW(struct response_claims, jwt, "jwt", STRING),
    ROW(struct response_claims, error, "error", STRING),
    ROW(struct response_claims, issuer_account, "issuer_account", STRING),
};
TABLE(response_claims_table, "jwt.AuthorizationResponseClaims", struct response_claims, response_rows);
