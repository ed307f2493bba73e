/* Finds the logins that admit more clients than they seem to. */
#include "account/callout.h"
#include "account/oidc/config.h"
#include "fabric/leaf/leaf_nodes.h"
#include "server/config/options_read_private.h"

/* ---- OIDC rules ---- */

/* Returns whether the issuer is a public one, from which any user can get a token, in most cases with an
 * audience of their choice. */
static bool is_public_issuer(slice issuer)
{
    static const char *const issuers[] = {
        "token.actions.githubusercontent.com",
        "gitlab.com",
        "accounts.google.com",
        "appleid.apple.com",
        "app.terraform.io",
        "agent.buildkite.com",
        "api.pulumi.com/oidc",
        "oidc.vercel.com",
        "login.microsoftonline.com/9188040d-6c67-4c5b-b112-36a304b66dad/v2.0", /* personal accounts */
    };
    if (slice_starts(issuer, SLICE_LIT("https://")))
        issuer = slice_from(issuer, sizeof "https://" - 1);
    issuer.len -= issuer.len > 0 && issuer.ptr[issuer.len - 1] == '/';
    for (size_t i = 0; i < countof(issuers); i++) {
        if (slice_eq_str(issuer, issuers[i]))
            return true;
    }
    return false;
}

/* Returns whether the condition excludes unrelated users of a public issuer. A condition on `iss` or `aud`,
 * or with the pattern "*", does not, because their tokens satisfy it too. */
static bool is_selective_condition(const struct oidc_condition *c)
{
    bool is_selective_condition = !slice_eq_str(c->claim, "iss") && !slice_eq_str(c->claim, "aud");
    for (size_t i = 0; is_selective_condition && i < c->patterns.count; i++)
        is_selective_condition = !slice_eq_str(c->patterns.items[i], "*");
    return is_selective_condition;
}

static bool has_restricting_claim_condition(const struct oidc_rule *rule)
{
    bool is_selective = false;
    for (size_t k = 0; k < rule->condition_count; k++)
        is_selective |= is_selective_condition(&rule->conditions[k]);
    return is_selective;
}

const char *opt_check_public_oidc_issuers(const struct options *o)
{
    for (size_t n = 0; o->oidc != NULL && n < o->oidc->issuer_count; n++) {
        const struct oidc_issuer *issuer = &o->oidc->issuers[n];
        for (size_t i = 0; is_public_issuer(issuer->name) && i < issuer->rule_count; i++) {
            if (has_restricting_claim_condition(&issuer->rules[i]))
                continue;
            return opt_message(arena_printf(
                o->arena,
                "oidc: rule %zu of issuer \"%.*s\" would admit strangers, because anybody can get a token "
                "there: give it a `match` on a claim that names your organization",
                i + 1, OPT_S(issuer->name)));
        }
    }
    return NULL;
}

static slice fault_of_rule(const struct options *o, const struct oidc_issuer *issuer, size_t i)
{
    const struct oidc_rule *rule = &issuer->rules[i];
    bool hides = false;
    for (size_t k = i + 1; rule->condition_count == 0 && k < issuer->rule_count; k++)
        hides |= !oidc_rules_add_up(rule, &issuer->rules[k]);
    if (hides)
        return arena_printf(
            o->arena, "oidc: rule %zu of issuer \"%.*s\" has no `match`, so the rules after it never apply",
            i + 1, OPT_S(issuer->name));
    return SLICE_EMPTY;
}

/* ---- passwords ---- */

static bool is_left_to_callout(const struct callout_config *callout, slice user)
{
    bool is_left = callout != NULL && callout->account_count == 0;
    for (size_t i = 0; is_left && i < callout->user_count; i++)
        is_left = !slice_eq(callout->users[i], user);
    return is_left;
}

bool opt_needs_password(const struct options *o, slice user)
{
    return !opt_tls_maps_users(o->tls) && !opt_tls_maps_users(o->websocket.l.tls) &&
           !opt_tls_maps_users(o->mqtt.l.tls) && !opt_tls_maps_users(o->leafnodes.tls) &&
           !slice_eq(user, o->no_auth_user) && !slice_eq(user, o->websocket.l.no_auth_user) &&
           !slice_eq(user, o->mqtt.l.no_auth_user) && !is_left_to_callout(o->callout, user);
}

struct open_users {
    slice first;
    size_t count;
};

static void note_login(struct open_users *open, slice user, slice password)
{
    if (user.len > 0 && password.len == 0 && open->count++ == 0)
        open->first = user;
}

static slice fault_of_passwords(const struct options *o)
{
    struct open_users open = {.count = 0};
    for (size_t i = 0; i < o->user_count; i++) {
        if (opt_needs_password(o, o->users[i].user))
            note_login(&open, o->users[i].user, o->users[i].password);
    }
    if (opt_needs_password(o, o->user))
        note_login(&open, o->user, o->password);
    note_login(&open, o->websocket.l.user, o->websocket.l.password);
    note_login(&open, o->mqtt.l.user, o->mqtt.l.password);
    note_login(&open, o->cluster.user, o->cluster.password);
    note_login(&open, o->gateway.user, o->gateway.password);
    for (size_t i = 0; !opt_tls_maps_users(o->leafnodes.tls) && i < o->leafnodes.login_count; i++)
        note_login(&open, o->leafnodes.logins[i].user, o->leafnodes.logins[i].password);
    if (open.count == 0)
        return SLICE_EMPTY;
    return arena_printf(o->arena, "user \"%.*s\" has an empty password, so its name is enough to log in%s",
                        OPT_S(open.first), open.count > 1 ? ", and the same holds for other users" : "");
}

const char *opt_weak_login_warning(const struct options *o, size_t *i)
{
    slice text = fault_of_passwords(o);
    if (text.len > 0 && (*i)-- == 0)
        return (const char *)text.ptr;
    for (size_t n = 0; o->oidc != NULL && n < o->oidc->issuer_count; n++) {
        for (size_t k = 0; k < o->oidc->issuers[n].rule_count; k++) {
            text = fault_of_rule(o, &o->oidc->issuers[n], k);
            if (text.len > 0 && (*i)-- == 0)
                return (const char *)text.ptr;
        }
    }
    return NULL;
}
