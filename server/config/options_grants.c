/* Finds the grants that do not do what they seem to (docs/grants.md). */
#include "account/oidc/config.h"
#include "fabric/leaf/leaf_nodes.h"
#include "server/config/options_read_private.h"

#include <midge/fabric.h>

static bool has_grants(const struct permissions_config *p)
{
    return p != NULL && p->has_grants;
}

static slice name_of(const struct user_config *u)
{
    return u->user.len > 0 ? u->user : u->nkey;
}

/* ---- default permissions ---- */

/* Returns the first configured user or OIDC rule for which `holds` is true, or NULL. */
static const struct user_config *find_user(const struct options *o,
                                           bool (*holds)(const struct user_config *, const void *ctx),
                                           const void *ctx)
{
    for (size_t i = 0; i < o->user_count; i++) {
        if (holds(&o->users[i], ctx))
            return &o->users[i];
    }
    for (size_t i = 0; o->oidc != NULL && i < o->oidc->issuer_count; i++) {
        for (size_t k = 0; k < o->oidc->issuers[i].rule_count; k++) {
            if (holds(&o->oidc->issuers[i].rules[k].user, ctx))
                return &o->oidc->issuers[i].rules[k].user;
        }
    }
    return NULL;
}

static bool has_these_permissions(const struct user_config *u, const void *permissions)
{
    return u->permissions == permissions;
}

static bool is_unrestricted_in_account(const struct user_config *u, const void *options)
{
    const struct options *o = options;
    const slice system = o->system_account.len > 0 ? o->system_account : SLICE_LIT(OPTIONS_SYSTEM_ACCOUNT);
    return u->permissions == NULL && u->account.len > 0 && !slice_eq(u->account, system);
}

/* Returns the kind of login that can enter the account without its default permissions, or NULL. */
static const char *login_without_defaults(const struct options *o, slice account)
{
    for (size_t i = 0; i < o->leafnodes.login_count; i++) {
        const slice bound = o->leafnodes.logins[i].account;
        if (slice_eq(bound.len > 0 ? bound : SLICE_LIT(OPTIONS_GLOBAL_ACCOUNT), account))
            return "the logins of the leafnodes block: write them as users of the account";
    }
    return NULL;
}

/* Defaults that no user needs at present are no error, or a reload could not remove their last user. */
static void check_unused_defaults(struct opt_reader *r, slice account,
                                  const struct permissions_config *defaults)
{
    const char *login = has_grants(defaults) ? login_without_defaults(r->o, account) : NULL;
    if (login != NULL && find_user(r->o, has_these_permissions, defaults) == NULL)
        opt_error(r, NULL, "the grants in the default permissions of account %s do not apply to %s",
                  opt_quote(r, account), login);
}

void opt_check_default_grants(struct opt_reader *r)
{
    const struct options *o = r->o;
    for (size_t i = 0; i < o->account_count; i++)
        check_unused_defaults(r, o->accounts[i].name, o->accounts[i].default_permissions);
    if (!has_grants(o->default_permissions))
        return;
    const struct user_config *open = find_user(o, is_unrestricted_in_account, o);
    if (o->user.len + o->token.len > 0 || (o->user_count == 0 && o->oidc == NULL && o->callout == NULL))
        opt_error(r, NULL,
                  "the grants in the authorization block apply only to its `users`: list the user there");
    else if (open != NULL)
        opt_error(r, NULL,
                  "the grants in the authorization block do not apply to the users of account %s: give that "
                  "account "
                  "default_permissions, which may be empty",
                  opt_quote(r, open->account));
    else
        check_unused_defaults(r, SLICE_LIT(OPTIONS_GLOBAL_ACCOUNT), o->default_permissions);
}

/* ---- warnings ---- */

/* Returns "ACCOUNT PREFIX" if the subscribe entry is "PREFIX.>" and names an inbox, or an empty slice. */
static slice inbox_key(struct arena *arena, const struct user_config *u, size_t entry)
{
    const slice subject = u->permissions->subscribe.allow.items[entry].subject;
    if (!slice_starts(subject, SLICE_LIT("_INBOX")) ||
        !slice_eq_str(slice_from(subject, subject.len - 2), ".>") || slice_eq_str(subject, "_INBOX.>"))
        return SLICE_EMPTY;
    return arena_printf(arena, "%.*s %.*s", OPT_S(u->account), OPT_S(slice_first(subject, subject.len - 2)));
}

static size_t count_entries(const struct user_config *u)
{
    return u->permissions == NULL ? 0 : u->permissions->subscribe.allow.count;
}

struct inbox {
    struct table_item item;
    const struct user_config *user;
};

/* Returns a warning if the inbox of that key lies within that of a user with other permissions. */
static slice fault_of_inbox(const struct options *o, const struct table *inboxes, const struct user_config *u,
                            slice key)
{
    for (size_t len = u->account.len + 1; len < key.len; len++) {
        const struct inbox *outer = key.ptr[len] == '.' ? table_get(inboxes, slice_first(key, len)) : NULL;
        if (outer != NULL && outer->user->permissions != u->permissions)
            return arena_printf(
                o->arena,
                "user \"%.*s\" can read the replies to user \"%.*s\", because its inbox includes %.*s: "
                "write that prefix without a dot",
                OPT_S(name_of(outer->user)), OPT_S(name_of(u)), OPT_S(slice_from(key, u->account.len + 1)));
    }
    return SLICE_EMPTY;
}

static slice fault_of_inboxes(const struct options *o)
{
    const struct user_config *end = o->users + o->user_count;
    struct arena *arena = arena_new(0);
    struct table inboxes = {.count = 0};
    slice fault = SLICE_EMPTY;
    for (const struct user_config *u = o->users; u < end; u++) {
        for (size_t i = 0; i < count_entries(u); i++) {
            const slice key = inbox_key(arena, u, i);
            struct inbox *inbox =
                key.len == 0 || table_get(&inboxes, key) != NULL ? NULL : arena_alloc(arena, sizeof *inbox);
            if (inbox == NULL)
                continue;
            inbox->user = u;
            table_put(&inboxes, &inbox->item, key);
        }
    }
    for (const struct user_config *u = o->users; u < end; u++) {
        for (size_t i = 0; fault.len == 0 && has_grants(u->permissions) && i < count_entries(u); i++)
            fault = fault_of_inbox(o, &inboxes, u, inbox_key(arena, u, i));
    }
    table_take_all(&inboxes);
    arena_free(arena);
    return fault;
}

/* Returns the bytes that the lists take in JSON, where ">" is escaped. */
static size_t json_size(const struct permissions_config *p)
{
    const struct permission_list *lists[] = {&p->publish.allow, &p->publish.deny, &p->subscribe.allow,
                                             &p->subscribe.deny};
    size_t size = 0;
    for (size_t i = 0; i < countof(lists); i++) {
        for (size_t k = 0; k < lists[i]->count; k++) {
            const struct permission_entry *e = &lists[i]->items[k];
            const bool has_rest = memchr(slice_ptr(e->subject), '>', e->subject.len) != NULL;
            size += e->subject.len + e->queue.len + strlen(has_rest ? "\"\",u003e" : "\"\",");
        }
    }
    return size;
}

/* A hub sends a leaf node its user's lists in one INFO line. */
static slice fault_of_leaf_users(const struct options *o)
{
    enum { REST_OF_INFO = 1024, FACTOR = CODEC_FABRIC_LINE_LIMIT / CODEC_MAX_CONTROL_LINE };
    for (size_t i = 0; o->leafnodes.port != 0 && i < o->user_count; i++) {
        const struct user_config *u = &o->users[i];
        if (!has_grants(u->permissions) ||
            (u->connection_types != 0 &&
             !(u->connection_types & (ACCOUNT_CONN_LEAFNODE | ACCOUNT_CONN_LEAFNODE_WS))))
            continue;
        const size_t needed = (json_size(u->permissions) + REST_OF_INFO) / FACTOR;
        if (needed > CODEC_MAX_CONTROL_LINE && (int64_t)needed > o->max_control_line)
            return arena_printf(
                o->arena,
                "user \"%.*s\" has too many grants to connect as a leaf node: set max_control_line: "
                "%zuKB here and on the leaf node, or limit its allowed_connection_types",
                OPT_S(name_of(u)), needed / 1024 + 1);
    }
    return SLICE_EMPTY;
}

const char *opt_grants_warning(const struct options *o, size_t *i)
{
    slice text = o->user_count > 1 ? fault_of_inboxes(o) : SLICE_EMPTY;
    if (text.len > 0 && (*i)-- == 0)
        return (const char *)text.ptr;
    text = fault_of_leaf_users(o);
    return text.len > 0 && (*i)-- == 0 ? (const char *)text.ptr : NULL;
}
