/* Which subjects cross a leaf connection: docs/spec/fabric.md 5.6 and 5.12. */
#include "fabric/leaf/leaf_private.h"

#include "account/account_hashes.h"
#include "base/must.h"
#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>

/* The subjects that stay within one JetStream domain. The other side's JetStream is addressed by its domain
 * name. */
static const struct {
    const char *subject;
    bool system; /* only between system accounts */
} own[] = {{"$JS.API.>", false}, {"$KV.>", false}, {"$OBJ.>", false}, {"$JSC.>", true}, {"$NRG.>", true}};

enum { OWN = countof(own) };

bool leaf_is_domain_subject(const struct leaf *f, slice subject)
{
    slice domain = leaf_nodes_of(f)->options.info.domain, rest = slice_from(subject, sizeof "$JS." - 1);
    if (!slice_starts(subject, SLICE_LIT("$")))
        return false;
    for (size_t i = 0; i < OWN; i++) {
        if (codec_subject_matches(slice_str(own[i].subject), subject))
            return true;
    }
    return slice_starts(subject, SLICE_LIT("$JS.")) && slice_starts(rest, domain) &&
           slice_starts(slice_from(rest, domain.len), SLICE_LIT(".API."));
}

struct denied {
    slice *items;
    size_t count;
};

static void add(struct denied *d, slice subject)
{
    d->items[d->count++] = subject;
}

static void add_list(struct denied *d, const struct codec_json_strings *list,
                     const struct hashed_accounts *names, struct arena *arena)
{
    for (size_t i = 0; list != NULL && i < list->count; i++) {
        slice subject = list->items[i];
        /* If the peer's account is unknown, its placeholder becomes `*`, which denies all accounts. */
        (void)account_hashes_resolve(&subject, names, arena);
        add(d, subject);
    }
}

/* Returns whether one JetStream domain extends across the connection. On the dialling side, the `joins`
 * callback makes the final decision. */
static bool extends_js_domain(const struct leaf *f, slice domain)
{
    const struct leaf_options *o = &leaf_nodes_of(f)->options;
    if (!atomic_load(&f->principal.account->system))
        return false;
    bool same = slice_eq(o->info.domain, domain) && o->open_account_count == 0 && !o->no_extension;
    return f->link.dial == NULL || o->joins == NULL ? same : o->joins(o->joins_ctx, same);
}

/* Returns whether the account uses the peer's JetStream regardless of domain names, because its default
 * domain is empty. */
static bool uses_peer_jetstream(const struct leaf *f)
{
    const struct leaf_options *o = &leaf_nodes_of(f)->options;
    size_t i = 0;
    while (i < o->open_account_count && !slice_eq(o->open_accounts[i], f->principal.account->name))
        i++;
    return i < o->open_account_count;
}

static void log_js_domains(const struct leaf *f, slice domain, bool extended)
{
    slice ours = leaf_nodes_of(f)->options.info.domain;
    const struct link *l = &f->link;
    if (uses_peer_jetstream(f)) {
        link_log(l, LOG_DBG, "Skipping deny \"$JS.API.>\" for account \"%.*s\" due to default domain",
                 LOG_SLICE(f->principal.account->name));
        return;
    }
    if (!atomic_load(&f->principal.account->system)) {
        if (!slice_eq(ours, domain))
            link_log(l, LOG_INF, "JetStream using domains: local \"%.*s\", remote \"%.*s\"", LOG_SLICE(ours),
                     LOG_SLICE(domain));
        return;
    }
    if (leaf_nodes_of(f)->options.open_account_count > 0)
        link_log(l, LOG_INF,
                 "Not extending remote JetStream domain \"%.*s\" due to presence of empty default domain",
                 LOG_SLICE(domain));
    link_log(l, LOG_INF, "System account connected from %s%s%s", f->name, f->cluster[0] != '\0' ? "/" : "",
             f->cluster);
    if (extended)
        link_log(l, LOG_INF, "Extending JetStream domain \"%.*s\" as System Account connected from server %s",
                 LOG_SLICE(domain), f->name);
    else
        link_log(l, LOG_INF, "JetStream not extended, domains differ");
}

bool leaf_set_rules(struct leaf *f, const struct codec_info *info, const struct codec_leaf_connect *c,
                    slice domain)
{
    const struct leaf_remote *remote = leaf_remote_of(f);
    size_t room = 1 + (size_t)OWN +
                  (remote == NULL ? 0 : remote->deny_imports.count + remote->deny_exports.count) +
                  (c == NULL ? 0 : c->deny_pub.count);
    char own_api[300];
    bool extended = extends_js_domain(f, domain);
    slice *items = must_calloc(2 * room, sizeof *items);
    struct denied sends = {.items = items}, gets = {.items = items + room};
    const struct hashed_accounts here = {.own = f->principal.account->name,
                                         .remote = slice_str(f->remote_account)},
                                 there = {.own = here.remote, .remote = here.own};
    struct arena *arena = arena_new(0);
    add_list(&sends, remote == NULL ? NULL : &remote->deny_imports, &here, arena);
    add_list(&gets, remote == NULL ? NULL : &remote->deny_exports, &here, arena);
    add_list(&gets, c == NULL ? NULL : &c->deny_pub, &there, arena);
    for (size_t i = 0; i < OWN && !extended && !uses_peer_jetstream(f); i++) {
        if (own[i].system && !atomic_load(&f->principal.account->system))
            continue;
        add(&sends, slice_str(own[i].subject));
        add(&gets, slice_str(own[i].subject));
    }
    slice ours = leaf_nodes_of(f)->options.info.domain;
    /* Requests to this domain's API must not be sent to a peer in another domain. */
    if (ours.len > 0 && !slice_eq(ours, domain) && !uses_peer_jetstream(f)) {
        snprintf(own_api, sizeof own_api, "$JS.%.*s.API.>", LOG_SLICE(ours));
        add(&gets, slice_str(own_api));
    }
    struct leaf_rules_config config = {
        .user = f->principal.perms,
        .sends = info != NULL && info->has_import ? &info->may_import : NULL,
        .gets = info != NULL && info->has_export ? &info->may_export : NULL,
        .accepted = remote == NULL,
        .hub_knows_queues = f->peer_is_midge,
        .same_domain = slice_eq(ours, domain),
        .checks_deliveries = principal_must_check_deliveries(f->principal.account, f->principal.perms),
        .domain = ours,
        .deny_sends = sends.items,
        .deny_sends_count = sends.count,
        .deny_gets = gets.items,
        .deny_gets_count = gets.count};
    env_random(f->link.params->env, &config.seed, sizeof config.seed);
    struct leaf_rules *rules = arena_failed(arena) ? NULL : leaf_rules_new(&config);
    arena_free(arena);
    free(items);
    if (rules == NULL)
        return false;
    mqtt_hooks.leaf.set_domain(f, domain);
    if (leaf_rules_of(f) == NULL)
        log_js_domains(f, domain, extended);
    leaf_rules_retire(atomic_exchange(&f->rules, rules), &f->link.conn.loop->reader);
    return true;
}
