#include "server/config/options_algorithms.h"

#include "account/callout.h"
#include "account/grants.h"
#include "account/oidc/config.h"
#include "fabric/leaf/leaf_nodes.h"
#include "identity/nkey.h"
#include "server/config/options_read_private.h"

enum { CONTROL_LINE = 4096, LONG_CONNECT_LINE = GRANTS_CONNECT_MAX };
enum { ML_DSA = 1 << NKEY_ML_DSA_44 | 1 << NKEY_ML_DSA_65 | 1 << NKEY_ML_DSA_87 };

/* Returns the set of algorithms that a name allows, or 0. */
static unsigned parse_algorithm_name(struct opt_reader *r, slice name)
{
    for (enum nkey_alg alg = NKEY_ML_DSA_44; alg <= NKEY_ML_DSA_87; alg++) {
        if (slice_eq_str(name, nkey_alg_name(alg)))
            return 1u << alg;
    }
    name = opt_lower(r, name);
    return slice_eq_str(name, "ed25519")        ? 1u << NKEY_CLASSICAL | JWT_OLD_HEADER
           : slice_eq_str(name, "ed25519-nkey") ? 1u << NKEY_CLASSICAL
                                                : 0;
}

bool opt_read_algorithms(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct options *o = into;
    const struct cfg_value *v = e->value;
    const size_t count = opt_value_count(v);
    slice *names = arena_array(r->arena, count + 1, sizeof *names);
    unsigned allowed = 0;
    for (size_t i = 0; names != NULL && i < count; i++) {
        if (!opt_string(r, v->type == CFG_LIST ? v->list->items[i] : v, &names[i]))
            return false;
        if (parse_algorithm_name(r, names[i]) == 0)
            opt_error(r, v, "unsupported algorithm %s in allowed_algorithms", opt_quote(r, names[i]));
        allowed |= parse_algorithm_name(r, names[i]);
    }
    if (count == 0)
        opt_error(r, v, "allowed_algorithms cannot be empty");
    o->algorithms = (struct opt_list){names, names == NULL ? 0 : count};
    o->refused_algorithms = (ML_DSA | 1u << NKEY_CLASSICAL | JWT_OLD_HEADER) & ~allowed;
    return true;
}

/* ---- the configured keys ---- */

struct key_check {
    const struct options *o;
    const char *error; /* the first error */
};

static void fail(struct key_check *c, const char *what, const char *before, const char *why)
{
    const slice text = arena_printf(c->o->arena, "%s %s%s", what, before, why);
    if (c->error == NULL)
        c->error = opt_message(text);
}

static void check_algorithm_is_supported(struct key_check *c, const char *what, enum nkey_alg alg)
{
    if (nkey_why_unsupported(alg) != NULL)
        fail(c, what, "cannot be used: ", nkey_why_unsupported(alg));
}

/* Checks that the key's algorithm is allowed. With a disallowed signing key, no client could log in. */
static void check_algorithm_is_allowed(struct key_check *c, const char *what, enum nkey_alg alg)
{
    check_algorithm_is_supported(c, what, alg);
    if ((c->o->refused_algorithms & 1u << alg) != 0)
        fail(c, what, "uses disallowed algorithm ", nkey_alg_name(alg));
}

static void check_callout(struct key_check *c, const struct callout_config *callout)
{
    check_algorithm_is_allowed(c, "auth callout issuer", nkey_alg_of(callout->issuer));
    check_algorithm_is_supported(c, "auth callout xkey", nkey_alg_of(callout->xkey));
    if (nkey_alg_of(callout->xkey) == NKEY_X_WING && (c->o->refused_algorithms & ML_DSA) == ML_DSA)
        fail(c, "auth callout xkey", "is an X-Wing key, ", "but allowed_algorithms has no ML-DSA algorithm");
}

const char *opt_check_algorithms(const struct options *o)
{
    struct key_check c = {.o = o};
    struct nkey_seed seed;
    for (size_t i = 0; i < o->operator.operator_count; i++)
        check_algorithm_is_allowed(&c, "operator", nkey_alg_of(o->operator.operators[i]->subject));
    for (size_t i = 0; i < o->operator.trusted_count; i++)
        check_algorithm_is_supported(&c, "trusted key", nkey_alg_of(o->operator.trusted[i]));
    for (size_t i = 0; i < o->user_count; i++)
        check_algorithm_is_supported(&c, "user nkey", nkey_alg_of(o->users[i].nkey));
    for (size_t i = 0; i < o->leafnodes.login_count; i++)
        check_algorithm_is_supported(&c, "leafnode nkey", nkey_alg_of(o->leafnodes.logins[i].nkey));
    for (size_t i = 0; i < o->leafnodes.remote_count; i++) {
        if (nkey_read_seed(o->leafnodes.remotes[i].seed, &seed))
            check_algorithm_is_supported(&c, "remote leafnode nkey", seed.alg);
    }
    for (size_t i = 0; i < o->proxies.count; i++)
        check_algorithm_is_supported(&c, "proxy key", nkey_alg_of(o->proxies.items[i]));
    if (o->callout != NULL)
        check_callout(&c, o->callout);
    return c.error;
}

/* A CONNECT line may be long if it can carry a JWT, an auth callout's token or a post-quantum signature. */
static bool needs_long_connect_line(const struct options *o)
{
    bool yes = opt_operator_mode(&o->operator) || o->callout != NULL ||
               (o->algorithms.count > 0 && (o->refused_algorithms & ML_DSA) != ML_DSA);
    for (size_t i = 0; !yes && i < o->user_count; i++)
        yes = nkey_alg_of(o->users[i].nkey) != NKEY_CLASSICAL;
    for (size_t i = 0; !yes && i < o->proxies.count; i++)
        yes = nkey_alg_of(o->proxies.items[i]) != NKEY_CLASSICAL;
    return yes;
}

uint32_t options_max_connect_line(const struct options *o)
{
    const uint32_t line = o->max_control_line > 0 ? (uint32_t)o->max_control_line : CONTROL_LINE;
    if (o->max_connect_line > 0)
        return (uint32_t)o->max_connect_line;
    if (line >= CONTROL_LINE && line < LONG_CONNECT_LINE && needs_long_connect_line(o))
        return LONG_CONNECT_LINE;
    return line + (o->oidc != NULL ? OIDC_TOKEN_MAX : 0);
}
