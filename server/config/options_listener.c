#include "server/config/options_listener_private.h"

bool opt_set_listen(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct opt_listener *l = into;
    opt_read_listen(r, e->value, &l->host, &l->port);
    return true;
}

bool opt_set_tls(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    const struct opt_tls *read = opt_read_tls(r, e->value);
    struct opt_tls *tls = read == NULL ? NULL : arena_alloc(r->arena, sizeof *tls);
    if (tls == NULL)
        return true;
    *tls = *read;
    if (tls->timeout_s == 0)
        tls->timeout_s = into == &r->o->mqtt.l ? OPT_DEVICE_TIMEOUT_S : 2;
    ((struct opt_listener *)into)->tls = tls;
    return true;
}

/* ---- authorization ---- */

/* A value that is neither a number nor a duration counts as one second, as in the Go server. */
static bool set_timeout(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    double *seconds = &((struct opt_listener *)into)->auth_timeout_s;
    if (opt_seconds(r, e->value, seconds) != NULL)
        *seconds = 1;
    return true;
}

#define OPT_OWNER struct opt_listener
static const struct opt_key login_keys[] = {
    OPT_KEY("user username", OPT_FIELD(OPT_STRING, user), OPT_NONE, OPT_AS_PARENT,
            "The single user name for this listener."),
    OPT_KEY("password pass", OPT_FIELD(OPT_SECRET, password), OPT_NONE, OPT_AS_PARENT,
            "Its password, in plain text or as a bcrypt hash."),
    OPT_KEY("token", OPT_FIELD(OPT_SECRET, token), OPT_NONE, OPT_AS_PARENT,
            "The single token for this listener."),
    OPT_KEY("timeout", OPT_SET("seconds", set_timeout), OPT_UNSET("the server's, or else 15 for MQTT"),
            OPT_AS_PARENT, "Time in which a connection must authenticate."),
};
#undef OPT_OWNER
const struct opt_block opt_login_block = {OPT_KEYS("Listener credentials", login_keys),
                                          .unknown_before = "unknown field ", .unknown_after = ""};

bool opt_set_login(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    const struct cfg_map *map;
    if (opt_map(r, e->value, &map))
        opt_read_block(r, &opt_login_block, into, map, NULL);
    return true;
}

void opt_read_named(struct opt_reader *r, const char *name, const struct opt_block *block, void *into,
                    const struct cfg_value *v)
{
    if (v->type == CFG_MAP)
        opt_read_block(r, block, into, v->map, NULL);
    else
        opt_error(r, v, "Expected %s to be a map, got %s", name, cfg_type_name(v->type));
}

const char *opt_check_login(const struct options *o, const struct opt_listener *l, const char *name)
{
    const char *what = l->user.len > 0 ? "username" : l->token.len > 0 ? "token" : NULL;
    const char *wrong = opt_check_no_auth_user(o, l->no_auth_user);
    if (wrong != NULL || what == NULL || o->user_count == 0)
        return wrong;
    return opt_message(arena_printf(
        o->arena, "%s authentication %s not compatible with presence of users/nkeys", name, what));
}

slice opt_listener_text(const struct opt_listener *l, int port, struct arena *arena)
{
    return arena_printf(arena, "Host:%.*s Port:%d Username:%.*s NoAuthUser:%.*s AuthTimeout:%g TLS:%d",
                        OPT_S(l->host), l->port < 0 ? port : l->port, OPT_S(l->user), OPT_S(l->no_auth_user),
                        l->auth_timeout_s, l->tls != NULL);
}

bool opt_same_secrets(const struct opt_listener *a, const struct opt_listener *b)
{
    return slice_eq(a->password, b->password) && slice_eq(a->token, b->token);
}
