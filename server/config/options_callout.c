/* authorization { auth_callout { ... } } */
#include "account/callout.h"
#include "server/config/options_read_private.h"
#include "identity/nkey_text.h"

struct callout_block {
    struct callout_config config; /* Must be the first member. */
    bool broken;                  /* An error was reported after which the block is discarded. */
};

static void broken(void *into)
{
    ((struct callout_block *)into)->broken = true;
}

static bool set_issuer(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct callout_config *c = into;
    if (!opt_string(r, e->value, &c->issuer))
        return false;
    if (nkey_is_public_key(c->issuer, CODEC_NKEY_ACCOUNT))
        return true;
    opt_error(r, e->value, "Expected callout user to be a valid public account nkey, got %s",
              opt_quote(r, c->issuer));
    broken(into);
    return true;
}

static bool set_xkey(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct callout_config *c = into;
    if (!opt_string(r, e->value, &c->xkey))
        return false;
    if (nkey_is_public_key(c->xkey, CODEC_NKEY_CURVE))
        return true;
    opt_error(r, e->value, "Expected callout xkey to be a valid public xkey, got %s", opt_quote(r, c->xkey));
    broken(into);
    return true;
}

static bool read_names(struct opt_reader *r, void *into, const struct cfg_value *v, const char *what,
                       const slice **out, size_t *count)
{
    *count = 0;
    if (v->type != CFG_LIST) {
        opt_error(r, v, "Expected %s field to be an array, got *conf.token", what);
        broken(into);
        return true;
    }
    slice *names = arena_array(r->arena, v->list->count, sizeof *names);
    *out = names;
    for (size_t i = 0; names != NULL && i < v->list->count; i++) {
        if (!opt_string(r, v->list->items[i], &names[*count]))
            return false;
        ++*count;
    }
    return true;
}

static bool set_users(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct callout_config *c = into;
    return read_names(r, into, e->value, "auth_users", &c->users, &c->user_count);
}

static bool set_accounts(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct callout_config *c = into;
    return read_names(r, into, e->value, "allowed accounts", &c->accounts, &c->account_count);
}

#define OPT_OWNER struct callout_config
static const struct opt_key keys[] = {
    OPT_KEY("issuer", OPT_SET("string", set_issuer), OPT_UNSET("required"), OPT_AS_PARENT,
            "Public account nkey with which the service signs its responses."),
    OPT_KEY("auth_users users", OPT_SET("list", set_users), OPT_UNSET("required"), OPT_AS_PARENT,
            "Users that bypass the callout: those of the service itself."),
    OPT_KEY("account acc", OPT_FIELD(OPT_STRING, account), OPT_UNSET("`$G`"), OPT_AS_PARENT,
            "Account in which the service receives the requests."),
    OPT_KEY("xkey key", OPT_SET("string", set_xkey), OPT_NONE, OPT_AS_PARENT,
            "Public curve key to which requests are encrypted."),
    OPT_KEY("allowed_accounts", OPT_SET("list", set_accounts), OPT_UNSET("all"), OPT_AS_PARENT,
            "Accounts whose logins are delegated."),
};
#undef OPT_OWNER
const struct opt_block opt_callout_block = {OPT_KEYS("authorization.auth_callout", keys),
                                            .unknown_before = "Unknown field ",
                                            .unknown_after = " parsing authorization callout"};

const struct callout_config *opt_read_callout(struct opt_reader *r, const struct cfg_value *v)
{
    struct callout_block *b = arena_alloc(r->arena, sizeof *b);
    const struct callout_config *c = &b->config;
    const struct cfg_value *last = v;
    if (v->type != CFG_MAP) {
        opt_error(r, v, "Expected authorization callout to be a map/struct, got %s", opt_show(r, v));
        return NULL;
    }
    if (b == NULL || !opt_read_block(r, &opt_callout_block, b, v->map, &last) || b->broken)
        return NULL;
    if (c->issuer.len == 0)
        opt_error(r, last, "Authorization callouts require an issuer to be specified");
    else if (c->user_count == 0)
        opt_error(r, last, "Authorization callouts require authorized users to be specified");
    return c;
}

void opt_check_callout(struct opt_reader *r)
{
    const struct callout_config *c = r->o->callout;
    for (size_t i = 0; c != NULL && i < c->account_count; i++) {
        size_t k = 0;
        while (k < r->o->account_count && !slice_eq(r->o->accounts[k].name, c->accounts[i]))
            k++;
        if (k == r->o->account_count)
            opt_error(r, NULL, "auth_callout allowed account %s not found in configured accounts",
                      opt_quote(r, c->accounts[i]));
    }
}
