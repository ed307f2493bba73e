/* users: [ {user, password, permissions, ...} or {nkey, ...} ], of the authorization block and of accounts.
 */
#include "identity/nkey_text.h"
#include "server/config/options_read_private.h"
#include <stdlib.h>

/* ---- names seen, to find duplicates ---- */

bool opt_name_add(struct opt_reader *r, enum opt_name_kind kind, slice text)
{
    struct cfg_map *seen = &r->names[kind];
    size_t before = seen->count;
    return cfg_set(seen, text, NULL, r->arena) && seen->count > before;
}

/* ---- connection types -------------------------------------------------------------------------------------
 */

static unsigned connection_type(slice name)
{
    static const struct {
        const char *name;
        unsigned bit;
    } types[] = {{"STANDARD", ACCOUNT_CONN_STANDARD},
                 {"WEBSOCKET", ACCOUNT_CONN_WEBSOCKET},
                 {"LEAFNODE", ACCOUNT_CONN_LEAFNODE},
                 {"LEAFNODE_WS", ACCOUNT_CONN_LEAFNODE_WS},
                 {"MQTT", ACCOUNT_CONN_MQTT},
                 {"MQTT_WS", ACCOUNT_CONN_MQTT_WS},
                 {"IN_PROCESS", ACCOUNT_CONN_IN_PROCESS}};
    for (size_t i = 0; i < countof(types); i++)
        if (slice_eq_str(name, types[i].name))
            return types[i].bit;
    return 0;
}

static slice upper(struct opt_reader *r, slice s)
{
    slice copy = arena_copy(r->arena, s);
    uint8_t *p = (uint8_t *)(uintptr_t)copy.ptr;
    for (size_t i = 0; i < copy.len; i++)
        if (p[i] >= 'a' && p[i] <= 'z')
            p[i] = (uint8_t)(p[i] - ('a' - 'A'));
    return copy;
}

/* The strings of a value that is one or a list; false after an error. */
static bool each_string(struct opt_reader *r, const struct cfg_value *v, struct cfg_value ***items,
                        size_t *count)
{
    static const char what[] = "error parsing allowed connection types: unsupported type";
    if (v->type == CFG_LIST) {
        *items = v->list->items;
        *count = v->list->count;
    } else if (v->type != CFG_STRING) {
        opt_error(r, v, "%s %s", what, cfg_type_name(v->type));
        return false;
    }
    for (size_t i = 0; i < *count; i++) {
        if ((*items)[i]->type != CFG_STRING) {
            opt_error(r, (*items)[i], "%s in array %s", what, cfg_type_name((*items)[i]->type));
            return false;
        }
    }
    return true;
}

bool opt_read_connection_types(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct cfg_value *single = e->value, **items = &single;
    size_t count = 1;
    slice unknown = SLICE_EMPTY;
    if (!each_string(r, e->value, &items, &count))
        return true;
    unsigned types = 0;
    for (size_t i = 0; i < count; i++) {
        slice name = upper(r, items[i]->string);
        types |= connection_type(name);
        if (connection_type(name) == 0)
            unknown = arena_printf(r->report->arena, "%.*s%s%s", OPT_S(unknown), unknown.len > 0 ? " " : "",
                                   opt_quote(r, name));
    }
    if (unknown.len > 0)
        opt_error(r, e->value, "invalid connection types [%.*s]", OPT_S(unknown));
    else
        ((struct user_config *)into)->connection_types = types;
    return true;
}

/* ---- one user ---------------------------------------------------------------------------------------------
 */

static bool set_permissions(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct user_config *user = into;
    user->permissions = opt_replace_permissions(r, e, user->permissions);
    return true;
}

static bool set_rate_limit(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return opt_read_rate_limit(r, e, &((struct user_config *)into)->rate);
}

static bool set_password(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct user_config *u = into;
    u->second_password = SLICE_EMPTY;
    if (e->value->type != CFG_LIST)
        return opt_string(r, e->value, &u->password);
    slice *const passwords[] = {&u->password, &u->second_password};
    bool is_valid = e->value->list->count == 1 || e->value->list->count == 2;
    for (size_t i = 0; is_valid && i < e->value->list->count; i++) {
        const struct cfg_value *item = e->value->list->items[i];
        is_valid = item->type == CFG_STRING && opt_string(r, item, passwords[i]) && passwords[i]->len > 0;
    }
    if (!is_valid)
        opt_error(r, e->value, "a list of passwords must have one or two strings, and none may be empty");
    return is_valid;
}

#define OPT_OWNER struct user_config
static const struct opt_key user_keys[] = {
    OPT_KEY("user username", OPT_FIELD(OPT_STRING, user), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "User name. With `verify_and_map`, a name from the client's certificate."),
    OPT_KEY("password pass", OPT_FIELD_SET(OPT_SECRET, password, set_password), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "Password, in plain text or as a bcrypt hash. midge also takes a list of two, to [replace "
            "one](security.md#replace-a-password)."),
    OPT_KEY("nkey", OPT_FIELD(OPT_STRING, nkey), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "Public user nkey, instead of a name and password."),
    OPT_KEY("permissions permission authorization", OPT_BLOCK("block", set_permissions, opt_permission_block),
            OPT_UNSET("the default permissions"), OPT_LIVE, "What the user may publish and subscribe to."),
    OPT_KEY("allowed_connection_types connection_types clients",
            OPT_SET("string or list", opt_read_connection_types), OPT_UNSET("all"),
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "Any of `STANDARD`, `WEBSOCKET`, `LEAFNODE`, `LEAFNODE_WS`, `MQTT`, `MQTT_WS` and `IN_PROCESS`."),
    OPT_KEY("proxy_required", OPT_FIELD(OPT_BOOL, proxy_required), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE), "Accept this user only through a trusted proxy."),
    OPT_KEY("rate_limit", OPT_BLOCK("block", set_rate_limit, opt_rate_limit_block), OPT_UNSET("the server's"),
            OPT_LIVE, "midge only. What the user's connections on this server may publish together."),
};
#undef OPT_OWNER
const struct opt_block opt_user_block = {OPT_KEYS("Users", user_keys), .unknown_before = "unknown field ",
                                         .unknown_after = ""};

/* The errors that end the whole list in Go. */
static const char *user_error(const struct user_config *u)
{
    if (u->nkey.len == 0 && u->user.len == 0)
        return "User entry requires a user";
    if (u->nkey.len > 0 && !nkey_is_public_key(u->nkey, CODEC_NKEY_USER))
        return "Not a valid public nkey for a user";
    if (u->nkey.len > 0 && (u->user.len > 0 || u->password.len > 0))
        return "Nkey users do not take usernames or passwords";
    return NULL;
}

/* false: the list ends here and counts for nothing. */
static bool read_user(struct opt_reader *r, const struct cfg_value *v, struct opt_users *out)
{
    if (v->type != CFG_MAP) {
        opt_error(r, v, "Expected user entry to be a map/struct, got %s", opt_show(r, v));
        return true;
    }
    struct user_config user = {.user = SLICE_EMPTY};
    const struct cfg_value *last = v;
    if (!opt_read_block(r, &opt_user_block, &user, v->map, &last))
        return false;
    const char *error = user_error(&user);
    if (error != NULL) {
        opt_error(r, last, "%s", error);
        return false;
    }
    out->items[out->count++] = user;
    return true;
}

void opt_read_users(struct opt_reader *r, const struct cfg_value *v, struct opt_users *out, bool position)
{
    *out = (struct opt_users){.present = false};
    if (v->type != CFG_LIST) {
        opt_error(r, position ? v : NULL, "Expected users field to be an array, got %s", opt_show(r, v));
        return;
    }
    out->items = arena_array(r->arena, v->list->count, sizeof *out->items);
    out->present = true;
    for (size_t i = 0; i < v->list->count && out->items != NULL; i++) {
        if (!read_user(r, v->list->items[i], out)) {
            *out = (struct opt_users){.present = false};
            return;
        }
    }
}

/* ---- all users --------------------------------------------------------------------------------------------
 */

static bool users_grow(struct opt_reader *r, size_t more)
{
    struct options *o = r->o;
    if (o->user_count + more <= r->user_room)
        return true;
    size_t room = (o->user_count + more) * 2;
    struct user_config *users = arena_array(r->arena, room, sizeof *users);
    if (users == NULL)
        return false;
    if (o->user_count > 0)
        memcpy(users, o->users, o->user_count * sizeof *users);
    o->users = users;
    r->user_room = room;
    return true;
}

void opt_add_users(struct opt_reader *r, const struct opt_users *users, slice account,
                   const struct permissions_config *defaults, const struct cfg_value *at)
{
    struct options *o = r->o;
    if (!users_grow(r, users->count))
        return;
    for (size_t i = 0; i < users->count; i++) {
        struct user_config u = users->items[i];
        bool nkey = u.nkey.len > 0;
        slice name = nkey ? u.nkey : u.user;
        if (!opt_name_add(r, nkey ? OPT_NAME_NKEY : OPT_NAME_USER, name)) {
            opt_error(r, at, "Duplicate %s %s detected", nkey ? "nkey" : "user", opt_quote(r, name));
            continue;
        }
        u.account = account;
        if (u.permissions == NULL)
            u.permissions = defaults;
        o->users[o->user_count++] = u;
    }
}
