#include "jetstream/directory/confirmed.h"

/* Returns true if `words` contains `key` followed by `value` as one word. The list is not split at spaces,
 * because an account's name may contain them. */
static bool has_word(slice words, const char *key, slice value)
{
    for (size_t at = 0; at < words.len; at++) {
        if ((at > 0 && words.ptr[at - 1] != ' ') || !slice_starts(slice_from(words, at), slice_str(key)))
            continue;
        slice rest = slice_from(words, at + strlen(key));
        if (slice_starts(rest, value) && (rest.len == value.len || rest.ptr[value.len] == ' '))
            return true;
    }
    return false;
}

bool confirmed_empty_volume(slice words, const char *volume)
{
    return has_word(words, "empty-volume=", slice_str(volume)) ||
           has_word(words, "empty-volume=", SLICE_LIT("any"));
}

static bool confirms(slice words, const char *key, slice stored, slice configured)
{
    return stored.len > 0 && !slice_eq(stored, configured) && has_word(words, key, stored);
}

struct confirmed confirmed_changes(const struct store_root *r, const struct owner_survey *v,
                                   const struct store_owner *server, slice words)
{
    const struct store_owner *o = &v->owner;
    char code[OWNER_CLUSTER_ID_MAX];
    if (words.len > 0 && owner_single_code(r, o->server, code) &&
        has_word(words, "make-single=", slice_str(code)))
        return (struct confirmed){.single = true};
    if (!server->member || v->bound == 0)
        return (struct confirmed){.single = false};
    return (struct confirmed){
        .server = confirms(words, "server_name=", o->server, server->server),
        .cluster = confirms(words, "cluster.name=", o->cluster, server->cluster),
        .system_account = confirms(words, "system_account=", o->system_account, server->system_account)};
}

bool confirmed_admits(struct confirmed c, const struct store_root *r, const struct owner_survey *v,
                      const struct store_owner *server, char err[OWNER_ERROR_MAX])
{
    struct owner_survey found = *v;
    struct store_owner before = *server;
    if (c.single)
        found.bound = 0;
    if (c.server)
        before.server = v->owner.server;
    if (c.cluster)
        before.cluster = v->owner.cluster;
    if (c.system_account)
        before.system_account = v->owner.system_account;
    return owner_admits(r, &found, &before, err);
}

static bool survey_again(struct store_change *c, const struct store_owner *server)
{
    owner_survey_free(&c->found);
    return owner_survey(c->root, server->system_account, &c->found, c->err);
}

bool confirmed_apply(struct confirmed c, struct store_change *change, const struct store_owner *server)
{
    const struct store_names names = {.server = c.server ? (const char *)server->server.ptr : NULL,
                                      .cluster = c.cluster ? (const char *)server->cluster.ptr : NULL};
    if (c.single)
        return change_to_single(change) && survey_again(change, server);
    if ((c.server || c.cluster) && !(change_names(change, &names) && survey_again(change, server)))
        return false;
    return !c.system_account ||
           (change_system_account(change, server->system_account) && survey_again(change, server));
}
