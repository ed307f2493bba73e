/* oidc { issuers: [ { issuer, audience, rules: [ ... ] } ] } */
#include "account/oidc/rules.h"
#include "base/errtext.h"
#include "server/config/options_read_private.h"
#include "server/oidc/fetch.h"

#define CLIENT_TYPES                                                                             \
    (ACCOUNT_CONN_STANDARD | ACCOUNT_CONN_WEBSOCKET | ACCOUNT_CONN_MQTT | ACCOUNT_CONN_MQTT_WS | \
     ACCOUNT_CONN_IN_PROCESS)
#define DISCOVERY_PATH "/.well-known/openid-configuration"
#define DAY_NS         OPT_SECONDS(INT64_C(86400))

/* ---- values ---- */

/* Reads a text that is not empty. With `scalars`, an integer or a boolean counts as it is written. */
static slice read_text(struct opt_reader *r, slice key, const struct cfg_value *v, bool scalars)
{
    if (v->type == CFG_STRING && v->string.len > 0)
        return arena_copy(r->arena, v->string);
    if (scalars && v->written.len > 0)
        return arena_copy(r->arena, v->written);
    opt_error(r, v, "oidc: %.*s must be a string that is not empty", OPT_S(key));
    return SLICE_EMPTY;
}

/* Reads one text as read_text does, or a list of at least one. */
static struct codec_json_strings read_texts(struct opt_reader *r, const struct cfg_entry *e, bool scalars)
{
    bool is_list = e->value->type == CFG_LIST;
    size_t count = is_list ? e->value->list->count : 1;
    slice *texts = arena_array(r->arena, count + 1, sizeof *texts);
    if (count == 0)
        opt_error(r, e->value, "oidc: the list %.*s is empty", OPT_S(e->key));
    for (size_t i = 0; texts != NULL && i < count; i++)
        texts[i] = read_text(r, e->key, is_list ? e->value->list->items[i] : e->value, scalars);
    return (struct codec_json_strings){texts, texts == NULL ? 0 : count};
}

/* Returns the first entry that sets the same key as `e`, in any case and under any of the key's names. */
static const struct cfg_entry *first_synonym(const struct opt_block *block, const struct cfg_map *map,
                                             const struct cfg_entry *e)
{
    for (const struct cfg_entry *other = map->first; other != NULL; other = other->next) {
        if (opt_key_index(block, other->key) == opt_key_index(block, e->key))
            return other;
    }
    return e;
}

/* Reports each repeated key in `v` and in the blocks within it. The language lets such a key replace the
 * first, so a rule would silently lose a condition or a denial. `block` is NULL for a map of claims. */
static void refuse_repeats(struct opt_reader *r, const struct opt_block *block, const struct cfg_value *v)
{
    for (size_t i = 0; v->type == CFG_LIST && i < v->list->count; i++) {
        if (v->list->items[i]->type == CFG_MAP)
            refuse_repeats(r, block, v->list->items[i]);
    }
    for (const struct cfg_entry *e = v->type == CFG_MAP ? v->map->first : NULL; e != NULL; e = e->next) {
        int key = block == NULL ? -1 : opt_key_index(block, e->key);
        const struct cfg_entry *first = key < 0 ? e : first_synonym(block, v->map, e);
        if (first != e)
            opt_error(r, e->value, "oidc: %.*s is given twice in one block, also as %.*s", OPT_S(e->key),
                      OPT_S(first->key));
        else if (e->is_repeated)
            opt_error(r, e->value, "oidc: %.*s is given twice in one block", OPT_S(e->key));
        else if (key >= 0)
            refuse_repeats(r, block->keys[key].block, e->value);
    }
}

static bool is_block(struct opt_reader *r, const char *what, const struct cfg_value *v)
{
    if (v->type != CFG_MAP)
        opt_error(r, v, "oidc: %s must be a block, got %s", what, opt_show(r, v));
    return v->type == CFG_MAP;
}

static bool is_filled_list(struct opt_reader *r, const struct cfg_entry *e)
{
    bool ok = e->value->type == CFG_LIST && e->value->list->count > 0;
    if (!ok)
        opt_error(r, e->value, "oidc: %.*s must be a list of at least one block", OPT_S(e->key));
    return ok;
}

/* ---- a rule ---- */

static struct oidc_condition read_condition(struct opt_reader *r, const struct cfg_entry *e, bool selects)
{
    struct oidc_condition c = {
        .claim = arena_copy(r->arena, e->key), .patterns = read_texts(r, e, true), .selects = selects};
    for (size_t i = 0; i < c.patterns.count; i++) {
        const struct cfg_value *v = e->value->type == CFG_LIST ? e->value->list->items[i] : e->value;
        if (v->type == CFG_BOOL && !slice_eq_str(v->written, v->boolean ? "true" : "false"))
            c.booleans[v->boolean] = true;
    }
    return c;
}

static void add_conditions(struct opt_reader *r, struct oidc_rule *rule, const struct cfg_entry *e,
                           bool selects)
{
    if (!is_block(r, selects ? "select" : "match", e->value))
        return;
    struct oidc_condition *all =
        arena_array(r->arena, rule->condition_count + e->value->map->count + 1, sizeof *all);
    if (all == NULL)
        return;
    for (size_t i = 0; i < rule->condition_count; i++)
        all[i] = rule->conditions[i];
    rule->conditions = all;
    for (const struct cfg_entry *c = e->value->map->first; c != NULL; c = c->next)
        all[rule->condition_count++] = read_condition(r, c, selects);
}

static bool set_match(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    add_conditions(r, into, e, false);
    return true;
}

static bool set_select(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    add_conditions(r, into, e, true);
    return true;
}

static bool set_account(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    ((struct oidc_rule *)into)->user.account = read_text(r, e->key, e->value, false);
    return true;
}

static bool set_permissions(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    ((struct oidc_rule *)into)->user.permissions = opt_read_permissions(r, e->value);
    return true;
}

static bool set_connection_types(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct user_config *user = &((struct oidc_rule *)into)->user;
    opt_read_connection_types(r, user, e);
    if (user->connection_types == 0 || (user->connection_types & ~(unsigned)CLIENT_TYPES) != 0)
        opt_error(r, e->value, "oidc: a rule needs a connection type of clients, and admits no leaf nodes");
    return true;
}

static bool set_rate_limit(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return opt_read_rate_limit(r, e, &((struct oidc_rule *)into)->user.rate);
}

#define OPT_OWNER struct oidc_rule
static const struct opt_key rule_keys[] = {
    OPT_KEY(
        "match", OPT_SET("map", set_match), OPT_UNSET("every token"), OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
        "For each claim, a value or a list of values, of which the token must have one. `*` stands for any "
        "text."),
    OPT_KEY("select", OPT_SET("map", set_select), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "Like `match`, and only the values that fit stand for `{{claim}}` in this rule."),
    OPT_KEY("add_up", OPT_FIELD(OPT_BOOL, adds_up), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "If this rule decides, later matching rules of its account with `add_up` add their permissions."),
    OPT_KEY("account", OPT_SET("string", set_account), OPT_UNSET("`$G`"), OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "The user's account. It is required if the configuration has accounts beside the system's."),
    OPT_KEY("permissions", OPT_BLOCK("block", set_permissions, opt_permission_block),
            OPT_UNSET("the account's default permissions"), OPT_LIVE,
            "What the user may publish and subscribe to. A subject may contain `{{claim}}`."),
    OPT_KEY("allowed_connection_types connection_types", OPT_SET("string or list", set_connection_types),
            OPT_UNSET("all of these"), OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "Any of `STANDARD`, `WEBSOCKET`, `MQTT`, `MQTT_WS` and `IN_PROCESS`."),
    OPT_KEY("proxy_required", OPT_FIELD(OPT_BOOL, user.proxy_required), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE), "Accept the user only through a trusted proxy."),
    OPT_KEY("rate_limit", OPT_BLOCK("block", set_rate_limit, opt_rate_limit_block), OPT_UNSET("the server's"),
            OPT_LIVE, "What the connections of one user on this server may publish together."),
};
#undef OPT_OWNER
static const struct opt_block rule_block = {OPT_KEYS("oidc.issuers.rules", rule_keys),
                                            .unknown_before = "unknown field ",
                                            .unknown_after = " in a rule of oidc", .unknown_if_used = true};

static bool set_rules(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct oidc_issuer *issuer = into;
    if (!is_filled_list(r, e))
        return true;
    const struct cfg_list *list = e->value->list;
    issuer->rules = arena_array(r->arena, list->count, sizeof *issuer->rules);
    issuer->rule_count = issuer->rules == NULL ? 0 : list->count;
    for (size_t i = 0; i < issuer->rule_count; i++) {
        issuer->rules[i].user.connection_types = CLIENT_TYPES;
        if (is_block(r, "a rule", list->items[i]))
            opt_read_block(r, &rule_block, &issuer->rules[i], list->items[i]->map, NULL);
    }
    return true;
}

/* ---- the console ---- */

static bool set_scopes(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    ((struct oidc_issuer *)into)->console_scopes = read_texts(r, e, false);
    return true;
}

static bool set_resource(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    ((struct oidc_issuer *)into)->console_resource = read_text(r, e->key, e->value, false);
    return true;
}

#define OPT_OWNER struct oidc_issuer
static const struct opt_key console_keys[] = {
    OPT_KEY("client_id", OPT_FIELD(OPT_STRING, console_client_id), OPT_UNSET("required"),
            OPT_REACH(OPT_LIVE, OPT_UNRELATED), "The ID of the console's public client at the issuer."),
    OPT_KEY("scopes", OPT_SET("string or list", set_scopes), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "The scopes that the console requests."),
    OPT_KEY("resource", OPT_SET("string", set_resource), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "The resource indicator (RFC 8707) that the console sends."),
};
static const struct opt_block console_block = {OPT_KEYS("oidc.issuers.console", console_keys),
                                               .unknown_before = "unknown field ",
                                               .unknown_after = " in the console block of oidc"};

static bool set_console(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    if (is_block(r, "console", e->value) && opt_read_block(r, &console_block, into, e->value->map, NULL) &&
        ((struct oidc_issuer *)into)->console_client_id.len == 0)
        opt_error(r, e->value, "oidc: console needs a client_id");
    return true;
}

/* ---- an issuer ---- */

static bool set_audience(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    ((struct oidc_issuer *)into)->audiences = read_texts(r, e, false);
    return true;
}

static bool read_url(struct opt_reader *r, const struct cfg_entry *e, slice *url)
{
    *url = read_text(r, e->key, e->value, false);
    const char *fault = url->len == 0 ? NULL : oidc_url_fault(*url);
    if (fault != NULL)
        opt_error(r, e->value, "oidc: %.*s: %s", OPT_S(e->key), fault);
    return true;
}

static bool set_discovery_url(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return read_url(r, e, &((struct oidc_issuer *)into)->discovery_url);
}

static bool set_jwks_url(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return read_url(r, e, &((struct oidc_issuer *)into)->keys.url);
}

static bool set_jwks_file(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct oidc_origin *origin = &((struct oidc_issuer *)into)->keys;
    char reason[ERRTEXT_MAX];
    const char *why = NULL;
    bool opened;
    if (!opt_path(r, e->value, &origin->file))
        return false;
    int rc = r->src->read(r->src->ctx, (const char *)slice_ptr(origin->file), OIDC_KEY_SET_MAX, r->arena,
                          &origin->file_text, &opened);
    struct oidc_keys *keys = rc < 0 ? NULL : oidc_keys_read(origin->file_text, 0, &why);
    if (oidc_keys_count(keys) == 0)
        opt_error(r, e->value, "oidc: jwks_file %s: %s", opt_quote(r, origin->file),
                  rc < 0         ? errtext(rc, reason)
                  : keys == NULL ? why
                                 : "it has no usable key");
    oidc_keys_unref(keys);
    return true;
}

static bool set_ca_file(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return opt_path(r, e->value, &((struct oidc_issuer *)into)->keys.ca_file);
}

static bool set_token_file(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return opt_path(r, e->value, &((struct oidc_issuer *)into)->keys.token_file);
}

static bool set_algorithms(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct oidc_issuer *issuer = into;
    const struct codec_json_strings names = read_texts(r, e, false);
    issuer->algorithms = 0;
    for (size_t i = 0; i < names.count; i++) {
        issuer->algorithms |= oidc_algorithm_of(names.items[i]);
        if (oidc_algorithm_of(names.items[i]) == 0)
            opt_error(r, e->value,
                      "oidc: the algorithms are RS, PS or ES with 256, 384 or 512, and EdDSA, not %s",
                      opt_quote(r, names.items[i]));
    }
    return true;
}

static bool set_claims(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct oidc_issuer *issuer = into;
    if (!is_block(r, "claims", e->value))
        return true;
    struct oidc_alias *all = arena_array(r->arena, e->value->map->count + 1, sizeof *all);
    issuer->aliases = all;
    issuer->alias_count = 0;
    for (const struct cfg_entry *c = e->value->map->first; all != NULL && c != NULL; c = c->next)
        all[issuer->alias_count++] =
            (struct oidc_alias){arena_copy(r->arena, c->key), read_texts(r, c, false)};
    return true;
}

static const struct opt_key issuer_keys[] = {
    OPT_KEY("issuer", OPT_FIELD(OPT_STRING, name), OPT_UNSET("required"), OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "The `iss` of the tokens, compared byte for byte."),
    OPT_KEY("audience", OPT_SET("string or list", set_audience), OPT_UNSET("required"),
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE), "A token's `aud` must contain one of these."),
    OPT_KEY("rules", OPT_BLOCK("list of blocks", set_rules, rule_block), OPT_UNSET("required"),
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "The first rule that matches a token decides. A token that none matches is refused."),
    OPT_KEY("claims", OPT_SET("map of lists", set_claims), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "Names for claims inside objects, such as `roles: [realm_access, roles]`."),
    OPT_KEY("user_claim", OPT_FIELD(OPT_STRING, user_claim), OPT_UNSET("`sub`"),
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "The claim that names the user in monitoring and for rate limits."),
    OPT_KEY("audience_claim", OPT_FIELD(OPT_STRING, audience_claim), OPT_UNSET("`aud`"),
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "The claim that is compared with `audience`, such as Cognito's `client_id`."),
    OPT_KEY("discovery_url", OPT_SET("string", set_discovery_url),
            OPT_UNSET("`issuer` and `" DISCOVERY_PATH "`"), OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "The document that says where the keys are."),
    OPT_KEY("jwks_url", OPT_SET("string", set_jwks_url), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "The key set's URL, instead of discovery."),
    OPT_KEY("jwks_file", OPT_SET("string", set_jwks_file), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "A file with the key set, instead of discovery."),
    OPT_KEY("ca_file", OPT_SET("string", set_ca_file), OPT_UNSET("the system's authorities"),
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "Authorities that the issuer's certificate is checked against."),
    OPT_KEY("token_file", OPT_SET("string", set_token_file), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "A file with a bearer token that the server sends when it fetches the keys."),
    OPT_KEY("refresh", OPT_FIELD(OPT_DURATION, keys.refresh), OPT_UNSET("1h, or 1m for a file"),
            OPT_REACH(OPT_LIVE, OPT_UNRELATED), "How often the keys are fetched, from 1s to 24h."),
    OPT_KEY("algorithms", OPT_SET("string or list", set_algorithms), OPT_UNSET("all of these"),
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "Any of `RS256`, `RS384`, `RS512`, `PS256`, `PS384`, `PS512`, `ES256`, `ES384`, `ES512` and "
            "`EdDSA`."),
    OPT_KEY("token_type", OPT_FIELD(OPT_STRING, type), OPT_UNSET("any"), OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "The `typ` that a token's header must have, such as `at+jwt`."),
    OPT_KEY("clock_skew", OPT_FIELD(OPT_DURATION, clock_skew), OPT_UNSET("30s"),
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "How long before its `nbf` a token is accepted, up to 24h. It does not extend `exp`."),
    OPT_KEY("console", OPT_BLOCK("block", set_console, console_block), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_UNRELATED), "How the browser console signs in at this issuer."),
};
#undef OPT_OWNER
static const struct opt_block issuer_block = {OPT_KEYS("oidc.issuers", issuer_keys),
                                              .unknown_before = "unknown field ",
                                              .unknown_after = " in an issuer of oidc"};

/* Fills in the defaults that depend on other keys. Returns what is wrong, or NULL. */
static const char *complete_issuer(struct opt_reader *r, struct oidc_issuer *issuer)
{
    struct oidc_origin *keys = &issuer->keys;
    slice base = issuer->name;
    if (base.len == 0 || base.len > OIDC_ISSUER_MAX)
        return "each entry needs an issuer, of at most 1,024 bytes";
    if (issuer->audiences.count == 0)
        return "an issuer needs an audience, or the tokens for any other service would log in";
    if (issuer->rule_count == 0)
        return "an issuer needs rules";
    if (keys->file.len > 0 && keys->url.len + keys->ca_file.len + keys->token_file.len > 0)
        return "jwks_file excludes jwks_url, ca_file and token_file";
    if (keys->refresh == INT64_MIN)
        keys->refresh = keys->file.len > 0 ? OPT_SECONDS(60) : OPT_SECONDS(3600);
    if (keys->refresh < OPT_SECONDS(1) || keys->refresh > DAY_NS)
        return "refresh must be from 1s to 24h";
    if (issuer->clock_skew < 0 || issuer->clock_skew > DAY_NS)
        return "clock_skew must be from 0s to 24h";
    base.len -= base.ptr[base.len - 1] == '/';
    if (issuer->discovery_url.len == 0 && oidc_url_fault(base) == NULL)
        issuer->discovery_url = arena_printf(r->arena, "%.*s" DISCOVERY_PATH, OPT_S(base));
    if (keys->file.len + keys->url.len + issuer->discovery_url.len == 0)
        return "discovery needs an issuer that is an https URL, or an http URL on loopback: correct it, or "
               "set an https jwks_url, or a jwks_file";
    return NULL;
}

static void read_issuer(struct opt_reader *r, const struct cfg_value *v, struct oidc_config *config)
{
    struct oidc_issuer *issuer = &config->issuers[config->issuer_count];
    size_t errors = r->report->errors.count;
    *issuer = (struct oidc_issuer){.keys.refresh = INT64_MIN,
                                   .algorithms = OIDC_ALGORITHMS,
                                   .user_claim = SLICE_LIT("sub"),
                                   .clock_skew = OPT_SECONDS(30)};
    if (!is_block(r, "an issuer", v) || !opt_read_block(r, &issuer_block, issuer, v->map, NULL) ||
        r->report->errors.count > errors)
        return;
    const char *fault = complete_issuer(r, issuer);
    for (size_t i = 0; fault == NULL && i < config->issuer_count; i++) {
        if (slice_eq(config->issuers[i].name, issuer->name))
            fault = "the issuer is listed twice: give one entry a list of audiences, and match `aud` in its "
                    "rules";
    }
    if (fault != NULL)
        opt_error(r, v, "oidc: %s", fault);
    else
        config->issuer_count++;
}

/* ---- the block ---- */

static bool set_issuers(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct oidc_config *config = into;
    if (!is_filled_list(r, e))
        return true;
    config->issuers = arena_array(r->arena, e->value->list->count, sizeof *config->issuers);
    config->issuer_count = 0;
    for (size_t i = 0; config->issuers != NULL && i < e->value->list->count; i++)
        read_issuer(r, e->value->list->items[i], config);
    return true;
}

static bool set_keys_dir(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return opt_path(r, e->value, &((struct oidc_config *)into)->keys_dir);
}

static const struct opt_key keys[] = {
    OPT_KEY("issuers", OPT_BLOCK("list of blocks", set_issuers, issuer_block), OPT_UNSET("required"),
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE), "The issuers whose tokens log in."),
    OPT_KEY("keys_dir", OPT_SET("string", set_keys_dir), OPT_UNSET("`midge.oidc` in `store_dir`, or none"),
            OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "Where the last keys are kept, for a start during an issuer's outage."),
};
const struct opt_block opt_oidc_block = {OPT_KEYS("oidc", keys), .unknown_before = "unknown field ",
                                         .unknown_after = " in oidc"};

bool opt_read_oidc(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    const struct cfg_value *v = e->value;
    bool has_issuers = false;
    for (const struct cfg_entry *m = v->type == CFG_MAP ? v->map->first : NULL; m != NULL; m = m->next)
        has_issuers |= opt_key_index(&opt_oidc_block, m->key) == 0;
    if (!has_issuers) {
        if (!v->used) /* A value that is used as the variable $oidc is valid, as in the Go server. */
            opt_error(r, v, "oidc must be a block with a list `issuers`");
        return true;
    }
    refuse_repeats(r, &opt_oidc_block, v);
    struct oidc_config *config = arena_alloc(r->arena, sizeof *config);
    if (config != NULL && opt_read_block(r, &opt_oidc_block, config, v->map, NULL) &&
        config->issuer_count > 0)
        ((struct options *)into)->oidc = config;
    return true;
}

/* ---- checks after the whole file has been read ---- */

/* Returns what is wrong with the rule's account, or NULL. Gives the rule that account's default permissions.
 */
static const char *bind_account(const struct opt_reader *r, struct user_config *user)
{
    const struct options *o = r->o;
    slice system = o->system_account.len > 0 ? o->system_account : SLICE_LIT(OPTIONS_SYSTEM_ACCOUNT);
    const struct permissions_config *defaults = NULL;
    bool exists = slice_eq(user->account, system) && !o->no_system_account;
    for (size_t i = 0; i < o->account_count; i++) {
        if (user->account.len == 0 && !slice_eq(o->accounts[i].name, system))
            return "it needs an account";
        if (slice_eq(o->accounts[i].name, user->account)) {
            exists = true;
            defaults = o->accounts[i].default_permissions;
        }
    }
    if (user->account.len == 0 || slice_eq_str(user->account, OPTIONS_GLOBAL_ACCOUNT)) {
        user->account = SLICE_LIT(OPTIONS_GLOBAL_ACCOUNT);
        exists = true;
        defaults = o->default_permissions;
    }
    if (user->permissions == NULL)
        user->permissions = defaults;
    return exists ? NULL : "its account is not defined";
}

static const char *list_fault(const struct permission_list *list)
{
    const char *fault = NULL;
    for (size_t i = 0; fault == NULL && i < list->count; i++) {
        fault = oidc_template_fault(list->items[i].subject);
        fault = fault != NULL ? fault : oidc_template_fault(list->items[i].queue);
    }
    return fault;
}

static const char *permissions_fault(const struct permissions_config *p)
{
    if (p == NULL)
        return NULL;
    const struct permission_list *lists[] = {&p->publish.allow, &p->publish.deny, &p->subscribe.allow,
                                             &p->subscribe.deny, &p->replies};
    const char *fault = NULL;
    for (size_t i = 0; fault == NULL && i < countof(lists); i++)
        fault = list_fault(lists[i]);
    return fault;
}

/* Returns an error text if the rule is combined with an earlier one that admits other connections, or NULL. A
 * rule must not add its permissions to a connection that it would not admit. */
static const char *combined_rules_fault(const struct oidc_issuer *issuer, const struct oidc_rule *rule)
{
    for (const struct oidc_rule *other = issuer->rules; other < rule; other++) {
        if (oidc_rules_add_up(other, rule) && (other->user.connection_types != rule->user.connection_types ||
                                               other->user.proxy_required != rule->user.proxy_required))
            return "rules that add up need the same allowed_connection_types and proxy_required";
    }
    return NULL;
}

/* Returns the first subject of the permissions that has a placeholder, or an empty slice. */
static slice find_placeholder(const struct permissions_config *p)
{
    const struct permission_list *lists[] = {&p->subscribe.allow, &p->subscribe.deny, &p->publish.allow,
                                             &p->publish.deny, &p->replies};
    for (size_t i = 0; i < countof(lists); i++) {
        for (size_t k = 0; k < lists[i]->count; k++) {
            const slice subject = lists[i]->items[k].subject;
            if (memmem(slice_ptr(subject), subject.len, "{{", 2) != NULL)
                return subject;
        }
    }
    return SLICE_EMPTY;
}

/* Without grants, braces are ordinary characters of a subject, as in the Go server. */
static void check_users_need_no_claims(struct opt_reader *r)
{
    for (size_t i = 0; i < r->o->user_count; i++) {
        const struct permissions_config *p = r->o->users[i].permissions;
        const slice subject = p != NULL && p->has_grants ? find_placeholder(p) : SLICE_EMPTY;
        if (subject.len > 0) {
            opt_error(r, NULL,
                      "a configured user has no claims to fill the placeholder in %s: only an OIDC rule can "
                      "have one",
                      opt_quote(r, subject));
            return;
        }
    }
}

void opt_check_oidc(struct opt_reader *r)
{
    const struct oidc_config *config = r->o->oidc;
    check_users_need_no_claims(r);
    if (config == NULL)
        return;
    if (opt_operator_mode(&r->o->operator)) {
        opt_error(r, NULL, "oidc cannot be used in operator mode: it needs accounts in the configuration");
        return;
    }
    for (size_t i = 0; i < config->issuer_count; i++) {
        struct oidc_issuer *issuer = &config->issuers[i];
        for (size_t k = 0; k < issuer->rule_count; k++) {
            const char *fault = bind_account(r, &issuer->rules[k].user);
            fault = fault != NULL ? fault : permissions_fault(issuer->rules[k].user.permissions);
            fault = fault != NULL ? fault : combined_rules_fault(issuer, &issuer->rules[k]);
            if (fault != NULL)
                opt_error(r, NULL, "oidc: rule %zu of the issuer %s: %s", k + 1, opt_quote(r, issuer->name),
                          fault);
        }
        oidc_set_fingerprints(issuer);
    }
}
