/* The expiry and the limits of a leaf connection (account/principal.h). */
#include "fabric/leaf/leaf_private.h"

#define SUBS_EXCEEDED "maximum subscriptions exceeded"

void leaf_expired(void *leaf, bool account)
{
    struct leaf *f = leaf;
    link_refuse(&f->link, "Authentication Expired", "%s Authentication Expired",
                account ? "Account" : "User");
}

bool leaf_take_login(struct leaf *f, struct auth *a)
{
    struct link *l = &f->link;
    principal_set_permissions(&f->principal, &l->conn.out, a->permissions);
    a->permissions = NULL;
    if (!principal_begin_login(&f->principal, l->conn.loop, l->params->env, &a->login, leaf_expired, f))
        link_refuse(l, "Authentication Failure", "out of memory");
    return !l->conn.closing;
}

void leaf_apply_limits(struct leaf *f)
{
    struct principal *p = &f->principal;
    principal_set_limits(p, -1, client_settings(leaf_nodes_of(f)->options.client_host)->max_subs);
    f->link.max_payload = p->max_payload; /* the link checks the server's own */
    if (f->subs.count > 0 && principal_is_full(p, f->subs.count - 1))
        link_refuse(&f->link, "Maximum Subscriptions Exceeded", SUBS_EXCEEDED);
}

bool leaf_has_room_for_sub(struct leaf *f)
{
    if (!principal_is_full(&f->principal, f->subs.count))
        return true;
    log_limited_key(f->link.params->log, LOG_ERR, f->principal.account->name, "%s - " SUBS_EXCEEDED,
                    f->link.label);
    net_conn_send(&f->link.conn, SLICE_LIT("-ERR '" SUBS_EXCEEDED "'\r\n"));
    return false;
}

void leaf_follow_account(struct leaf *f)
{
    leaf_apply_limits(f);
    if (!f->link.conn.closing)
        leaf_follow_streams(f);
}

int64_t leaf_nodes_evict(const struct account *a)
{
    const struct account_link *at = atomic_load(&a->link);
    struct leaf_account *leafs = at == NULL ? NULL : at->leafs;
    int64_t own = ledger_limit(&a->leafnodes), all = ledger_limit(&a->connections), shed = 0;
    int64_t room = own < 0 || (all >= 0 && all < own) ? all : own;
    int64_t excess = room < 0 ? 0 : ledger_used(&a->leafnodes) - room;
    struct notifier t;
    if (leafs == NULL || excess <= 0)
        return 0;
    notifier_begin(&t, NULL);
    pthread_mutex_lock(&leafs->lock);
    for (struct leaf *f = leafs->leafs; f != NULL && shed < excess; f = f->next, shed++) /* newest first */
        link_request_close(&f->link, t.touched, "Maximum Account Connections Exceeded");
    pthread_mutex_unlock(&leafs->lock);
    notifier_end(&t);
    return shed;
}
