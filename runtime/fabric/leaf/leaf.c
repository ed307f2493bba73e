#include "fabric/leaf/leaf_private.h"

#include "account/certmap.h"
#include "base/container_of.h"
#include "base/duration.h"
#include "websocket/websocket.h"
#include <stdlib.h>

static void init(struct link *l)
{
    struct leaf *f = leaf_of(l);
    const struct leaf_remote *remote = leaf_remote_of(f);
    l->peer.name = f->name;
    env_random(l->params->env, &f->subs.seed, sizeof f->subs.seed);
    env_random(l->params->env, &f->adverts.table.seed, sizeof f->adverts.table.seed);
    env_random(l->params->env, &f->may_send.table.seed, sizeof f->may_send.table.seed);
    f->may_get.table.seed = f->may_send.table.seed;
    codec_leaf_init(&l->parser);
    leaf_follow_max_payload(f);
    f->shadows.peer = &l->peer;
    leaf_init_requestor(f);
    l->peer.spoke = remote != NULL && !remote->hub;
    if (remote != NULL)
        l->websocket = leaf_is_websocket(remote);
    else if (l->websocket) /* S2 is offered only if the WebSocket frames are not compressed already. */
        l->offered_compression =
            websocket_compresses(l->conn.layer) ? COMPRESSION_UNSUPPORTED : l->params->compression.mode;
    if (l->dial != NULL)
        ((struct leaf_dial *)l->dial)->leaf = f;
}

void leaf_secure_hub(struct leaf *f, struct net_tls_context *tls)
{
    leaf_limit_handshake(f, leaf_remote_of(f)->tls_timeout);
    link_secure(&f->link, tls, SLICE_EMPTY);
}

void leaf_on_reachable(struct leaf *f)
{
    struct link *l = &f->link;
    const struct leaf_remote *remote = leaf_remote_of(f);
    struct net_tls_context *tls = remote->tls != NULL ? remote->tls : leaf_nodes_of(f)->options.tls_default;
    bool websocket = leaf_is_websocket(remote);
    if (websocket ? remote->tls != NULL || slice_eq_str(dial_url(l->dial)->scheme, "wss") : remote->tls_first)
        leaf_secure_hub(f, tls);
    else if (websocket)
        leaf_upgrade(f);
}

void leaf_await_info(struct leaf *f)
{
    const struct leaf_remote *r = leaf_remote_of(f);
    int64_t tunnel = r->proxy.host.len == 0 ? 0
                     : r->proxy_timeout > 0 ? r->proxy_timeout
                                            : f->link.dial->timeout;
    leaf_arm_hub_timeout(f, tunnel + (r->first_info_timeout > 0 ? r->first_info_timeout : NS_PER_SECOND));
}

static void begin(struct link *l)
{
    struct leaf *f = leaf_of(l);
    const struct leaf_remote *remote = leaf_remote_of(f);
    if (remote == NULL) {
        link_log(l, LOG_INF, "Leafnode connection created");
        leaf_open(f);
        return;
    }
    link_log(l, LOG_INF, "Leafnode connection created for account: %.*s (%.*s:%u)",
             LOG_SLICE(remote->account), LOG_SLICE(dial_url(l->dial)->host), dial_url(l->dial)->port);
    leaf_await_info(f);
    if (remote->proxy.host.len > 0)
        leaf_tunnel(f);
    else
        leaf_on_reachable(f);
}

static void end(struct link *l)
{
    struct leaf *f = leaf_of(l);
    struct epoch_reader *r = &l->conn.loop->reader;
    bool was_in = f->at != NULL;
    if (l->dial != NULL && l->websocket && l->conn.layer == NULL && l->reason != NULL)
        link_log(l, LOG_ERR, "Error soliciting websocket connection: %s",
                 f->upgrade_error != NULL ? f->upgrade_error : l->reason);
    net_disarm(l->conn.loop, &f->replay_timer);
    net_disarm(l->conn.loop, &f->hub_timer);
    leaf_auth_cancel(f);
    if (l->dial != NULL)
        ((struct leaf_dial *)l->dial)->leaf = NULL;
    leaf_record_closed(f);
    leaf_drop_interest(f);
    if (rate_gate_is_holding(f->principal.rate))
        link_log(l, LOG_WRN, "The input that waited for the rate limit is discarded");
    if (rate_gate_passed_early(f->principal.rate))
        link_log(l, LOG_WRN, "A backlog has passed the rate limit early, because the connection was ending");
    principal_end_rate(&f->principal);
    if (f->principal.account != NULL) {
        ledger_release(&f->principal.account->leafnodes, 1);
        account_unbind(f->principal.account, r);
        /* The report sends the new connection counts to the other servers. The epoch keeps the account alive
         * for this turn. */
        if (was_in)
            leaf_report(f, CLIENT_LEFT);
    }
    f->principal.account = NULL;
    principal_end_login(&f->principal, l->conn.loop);
    principal_set_permissions(&f->principal, &l->conn.out, NULL);
}

static void destroy(struct link *l)
{
    struct leaf *f = leaf_of(l);
    if (l->dial == NULL)
        leaf_inbound_state_drop(leaf_inbound_state_of(f));
    leaf_rules_free(atomic_load(&f->rules));
    leaf_open_replies_free(&f->may_send);
    leaf_open_replies_free(&f->may_get);
    cert_identity_free(f->cert);
    free(f->jwt);
    free(f->issuer);
    free(f->tags);
    free((void *)(uintptr_t)f->rate_user.name.ptr);
    free(f->stamp);
}

static bool text_contains(slice text, const char *part)
{
    return text.len > 0 && memmem(text.ptr, text.len, part, strlen(part)) != NULL;
}

static void on_hub_timeout(void *ctx)
{
    struct leaf *f = ctx;
    if (f->received_info)
        link_refuse_stale(&f->link, "Stale Leaf Node Connection - Closing");
    else
        link_close(&f->link, "Read Error");
}

void leaf_arm_hub_timeout(struct leaf *f, int64_t ns)
{
    struct net_loop *l = f->link.conn.loop;
    if (!f->link.conn.closing)
        net_arm(l, &f->hub_timer, l->now + ns, on_hub_timeout, f);
}

void leaf_delay_redial(struct link *l, int64_t ns)
{
    if (l->dial != NULL)
        l->dial->hold = ns;
}

void leaf_permission_violation(struct leaf *f, bool publishes, slice subject)
{
    SCOPED_OUT line = MUST_OUT;
    char rule[PERMISSIONS_RULE_TEXT];
    leaf_delay_redial(&f->link, LEAF_HOLD);
    link_log(&f->link, LOG_ERR, "%s Violation on \"%.*s\" - Check other side configuration",
             publishes ? "Publish" : "Subscription", LOG_SLICE(subject));
    link_log(&f->link, LOG_WRN, "The permissions of user \"%s\" refuse it: %s", f->user,
             permissions_rule(f->principal.perms, publishes, subject, SLICE_EMPTY, rule));
    codec_out_put(&line, slice_str(publishes ? "-ERR 'Permissions Violation for Publish to \""
                                             : "-ERR 'Permissions Violation for Subscription to \""));
    codec_out_put(&line, subject);
    codec_out_put(&line, SLICE_LIT("\"'\r\n"));
    net_conn_send(&f->link.conn, codec_out_slice(&line));
    link_close(&f->link, "Protocol Violation");
}

/* Handles an -ERR from the peer. The connection stays open, except after a detected loop, because the error
 * may concern only one line. Errors that an immediate reconnect would not fix delay the next dial. */
static void on_err(struct link *l, slice text)
{
    bool loop = text_contains(text, "Loop detected");
    if (loop || text_contains(text, "remote leafnode has same cluster name"))
        leaf_delay_redial(l, LEAF_HOLD);
    else if (text_contains(text, "connection rejected since minimum version required is"))
        leaf_delay_redial(l, LEAF_HOLD_VERSION);
    if (loop)
        link_close(l, "Protocol Violation");
}

/* Applies a reload to the connection. leaf_remotes.c renews the settings of a remote. */
static void on_reload(struct link *l)
{
    struct leaf_inbound_state *e = leaf_inbound_state_use(leaf_nodes_of(leaf_of(l)));
    if (l->dial == NULL && l->offered_compression != COMPRESSION_UNSUPPORTED)
        link_update_compression(l, &e->params.compression);
    leaf_inbound_state_drop(e);
    leaf_follow_max_payload(leaf_of(l));
    leaf_reauthenticate(leaf_of(l));
}

/* Among other things, updates the account's hub_rtt. An account may have several hubs, so a near one lowers
 * that value only in steps. */
static void on_pong(struct link *l)
{
    if (leaf_of(l)->at == NULL)
        return;
    leaf_follow_max_payload(leaf_of(l)); /* A reload does not see a connection during its handshake. */
    if (l->dial == NULL)
        return;
    struct account *a = leaf_of(l)->at->account;
    int64_t rtt = atomic_load(&l->rtt), earlier = atomic_load(&a->hub_rtt) / 4 * 3;
    atomic_store(&a->hub_rtt, rtt > earlier ? rtt : earlier);
}

static const struct link_kind kind = {.name = "Leafnode",
                                      .closed = "Leafnode",
                                      .id = "lid",
                                      .size = sizeof(struct leaf),
                                      .dialect = CODEC_LEAF,
                                      .delivery = DELIVERY_LEAF,
                                      .tls_name = "leafnode",
                                      .compresses_first = true,
                                      .skips_pings = true,
                                      .init = init,
                                      .secured = leaf_secured,
                                      .begin = begin,
                                      .on_connect = leaf_on_connect,
                                      .on_info = leaf_on_info,
                                      .on_interest = leaf_on_interest,
                                      .prefetch_interest = leaf_prefetch_interest,
                                      .admits = leaf_admits,
                                      .held_since = leaf_held_since,
                                      .on_message = leaf_on_message,
                                      .account_of_train = leaf_get_train_account_and_origin,
                                      .admits_to_train = leaf_message_may_join_train,
                                      .may_publish = leaf_peer_may_publish,
                                      .via = leaf_via,
                                      .on_pong = on_pong,
                                      .on_note = leaf_on_payload_note,
                                      .on_err = on_err,
                                      .renewed = on_reload,
                                      .end = end,
                                      .free = destroy};

/* Clients and leaf nodes are numbered together: monitoring shows them in one list. */
static uint64_t next_number(struct leaf_nodes *n)
{
    return atomic_fetch_add(&n->options.client_host->next_cid, 1);
}

bool leaf_nodes_accept_websocket(struct leaf_nodes *n, struct websocket_upgrade *d,
                                 const struct websocket_request *r)
{
    if (n == NULL || n->options.host == NULL)
        return false;
    struct leaf_inbound_state *e = leaf_inbound_state_use(n);
    if (!link_begin_websocket(&kind, &e->params, n, next_number(n), d, r))
        leaf_inbound_state_drop(e);
    return true;
}

void leaf_accept(struct net_loop *l, struct env_pipe *pipe, void *leaf_nodes)
{
    struct leaf_nodes *n = leaf_nodes;
    struct leaf_inbound_state *e = leaf_inbound_state_use(n);
    if (!link_begin(&kind, &e->params, n, next_number(n), l, pipe, NULL))
        leaf_inbound_state_drop(e);
}

bool leaf_dialled(struct dial *d, struct net_loop *l, struct env_pipe *pipe)
{
    struct leaf_nodes *n = d->owner;
    leaf_cancel_migration(CONTAINER_OF(d, struct leaf_dial, dial));
    return link_begin(&kind, &CONTAINER_OF(d, struct leaf_dial, dial)->params, n, next_number(n), l, pipe, d);
}
