/* The expiry and the limits of a leaf connection (account/principal.h). */
#include "fabric/leaf/leaf_private.h"

#include "base/must.h"
#include "delivery/stamp.h"

#include <stdlib.h>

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
    free(f->stamp);
    f->stamp = stamp_value_new(auth_verified_name(a, accounts_now(l->params->accounts)), "(leaf node)");
    char *name = must_copy_as_string(slice_ptr(a->user), a->user.len);
    free((void *)(uintptr_t)f->rate_user.name.ptr);
    f->rate_user = (struct principal_user){slice_str(name), a->rate};
    principal_begin_login(&f->principal, &l->conn, l->params->env, &a->login, leaf_expired, f);
    return !l->conn.closing;
}

static void update_rate_view(struct leaf *f)
{
    outbox_lock(&f->link.conn.out);
    f->rate = rate_gate_view(f->principal.rate);
    outbox_unlock(&f->link.conn.out);
}

/* A connection that this server has dialled has no rate limit: its administrator has asked for the traffic.
 */
static void apply_rate(struct leaf *f)
{
    struct link *l = &f->link;
    if (l->dial != NULL)
        return;
    principal_set_rate(&f->principal, &l->conn, accounts_now(l->params->accounts), &f->rate_user);
    l->rate_limited = f->principal.rate != NULL;
    update_rate_view(f);
}

#define THROTTLED_PONG_INTERVAL INT64_C(500000000)

bool leaf_admits(struct link *l, const struct codec_fabric_msg *m)
{
    struct leaf *f = leaf_of(l);
    if (principal_take_free_ack(&f->principal, &l->conn.out, m->subject, m->reply, m->size) ||
        principal_within_rate(&f->principal, &l->conn, m->size))
        return true;
    if (l->conn.closing)
        return false;
    update_rate_view(f);
    if (l->conn.loop->now - f->reassured_at >= THROTTLED_PONG_INTERVAL) {
        /* The peer's PINGs wait behind its messages, and its ping interval may be shorter than this server's.
         */
        f->reassured_at = l->conn.loop->now;
        net_conn_send(&l->conn, SLICE_LIT("PONG\r\n"));
    }
    if (f->rate.waits == 1)
        log_limited_key(l->params->log, LOG_INF, SLICE_LIT("leaf rate"),
                        "%s - Rate limit reached; reading more slowly", l->label);
    return false;
}

bool leaf_held_since(const struct link *l, int64_t since)
{
    return rate_gate_held_since(((const struct leaf *)l)->principal.rate, since);
}

void leaf_apply_limits(struct leaf *f)
{
    struct principal *p = &f->principal;
    principal_set_limits(p, -1, client_settings(leaf_nodes_of(f)->options.client_host)->max_subs);
    leaf_follow_max_payload(f);
    if (f->subs.count > 0 && principal_is_full(p, f->subs.count - 1))
        link_refuse(&f->link, "Maximum Subscriptions Exceeded", SUBS_EXCEEDED);
    else
        apply_rate(f);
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
    if (f->at != NULL && leaf_follow_jetstream(f))
        leaf_readvertise(f);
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
