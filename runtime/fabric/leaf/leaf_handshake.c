/* INFO and CONNECT between a leaf node and its hub: docs/spec/fabric.md 5.3. */
#include "fabric/link/frame.h"
#include "fabric/leaf/leaf_private.h"
#include "base/hash.h"
#include "fabric/link/no_memory.h"

#include "base/duration.h"
#include "base/must.h"

#include <stdio.h>
#include <stdlib.h>

#define CONNECT_REPLY_TIMEOUT_NS (2 * NS_PER_SECOND) /* The ns that a hub may take to reply to CONNECT. */

/* A cluster name with white space would break the protocol lines of routes, in which it is a field. */
static bool has_white_space(slice name)
{
    for (size_t i = 0; i < name.len; i++) {
        if (name.ptr[i] == ' ' || name.ptr[i] == '\t' || name.ptr[i] == '\r' || name.ptr[i] == '\n')
            return true;
    }
    return false;
}

/* ---- sending ---- */

static void make_nonce(struct leaf *f)
{
    static const char letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    env_random(f->link.params->env, f->nonce, sizeof f->nonce);
    for (size_t i = 0; i < sizeof f->nonce; i++)
        f->nonce[i] = (uint8_t)letters[f->nonce[i] % 64];
}

/* Adds the permissions of the connection's user to the INFO, if it has any. */
static void put_permissions(const struct leaf *f, struct codec_info *info)
{
    const struct leaf_rules *r = leaf_rules_of(f);
    if (r == NULL || leaf_rules_user(r) == NULL)
        return;
    info->may_import = *leaf_rules_gets(r);
    info->may_export = *leaf_rules_sends(r);
    info->has_import = info->may_import.allow.count + info->may_import.deny.count > 0;
    info->has_export = info->may_export.allow.count + info->may_export.deny.count > 0;
}

/* Returns this server's cluster name. Returns `otherwise` if there is none, or if the name is a generated one
 * that may still change. */
slice leaf_cluster_now(const struct leaf *f, char name[ROUTE_NAME], slice otherwise)
{
    bool dynamic;
    fabric_cluster(leaf_nodes_of(f)->fabric, name, &dynamic);
    return dynamic || name[0] == '\0' ? otherwise : slice_str(name);
}

/* Sends the first INFO or, with `answer`, the INFO that replies to CONNECT. */
static void send_info(struct leaf *f, bool answer)
{
    char cluster[ROUTE_NAME];
    const struct leaf_nodes *n = leaf_nodes_of(f);
    struct codec_out out = MUST_OUT;
    struct codec_info info = link_own_info(f->link.params, &n->options.info);
    char ip[300];
    void *urls = leaf_put_urls(n, &info);
    if (!n->options.advertised)
        info.port = leaf_nodes_port(n);
    snprintf(ip, sizeof ip, "%.*s:%d", LOG_SLICE(info.host), (int)info.port);
    info.ip = slice_str(ip);
    info.cluster = leaf_cluster_now(f, cluster, SLICE_EMPTY);
    info.client_id = f->link.peer.number;
    info.auth_required = true;
    info.tls_required = f->link.params->tls != NULL;
    info.info_on_connect = true;
    info.connect_info = answer;
    if (answer) {
        info.remote_account = f->principal.account->name;
        info.acc_is_sys = atomic_load(&f->principal.account->system);
        put_permissions(f, &info);
    } else {
        info.nonce = slice_make(f->nonce, sizeof f->nonce);
        info.compression = link_compression(&f->link);
    }
    leaf_write_info(&out, &info);
    if (answer && f->link.header_allowance > 0) {
        leaf_put_max_payload(f, &out);
        mqtt_hooks.leaf.put_site(f, &out);
    }
    free(urls);
    link_send_lines(&f->link, &out, &f->link.conn.loop->touched);
}

/* Sends the INFO with which a soliciting server negotiates compression. The hub needs no other fields,
 * because CONNECT identifies the peer. */
static void send_compression(struct leaf *f)
{
    struct codec_out out = MUST_OUT;
    const struct codec_info info = {.client_id = f->link.peer.number,
                                    .compression = link_compression(&f->link)};
    codec_info_write(&out, &info, CODEC_INFO_SPACE);
    link_send_lines(&f->link, &out, &f->link.conn.loop->touched);
}

static void send_connect(struct leaf *f)
{
    const struct leaf_options *o = &leaf_nodes_of(f)->options;
    const struct leaf_remote *remote = leaf_remote_of(f);
    const struct fabric_url *url = dial_url(f->link.dial);
    char cluster[ROUTE_NAME];
    struct codec_out out = MUST_OUT;
    struct leaf_signature s;
    const char *wrong = leaf_sign(f, &s);
    if (wrong != NULL) {
        link_log(&f->link, LOG_ERR, "%s", wrong);
        link_close(&f->link, "Write Error");
        return;
    }
    struct codec_leaf_connect c = {.version = o->info.version,
                                   .nkey = s.nkey,
                                   .jwt = s.jwt,
                                   .sig = s.sig,
                                   .user = url->user,
                                   .pass = url->password,
                                   .auth_token = url->has_password ? SLICE_EMPTY : url->user,
                                   .server_id = o->info.server_id,
                                   .domain = o->info.domain,
                                   .name = o->info.server_name,
                                   .is_hub = remote->hub,
                                   .cluster = leaf_cluster_now(f, cluster, o->cluster),
                                   .headers = o->info.headers,
                                   .jetstream = link_settings_of(f->link.params)->jetstream,
                                   .deny_pub = remote->deny_imports,
                                   .isolate = remote->request_isolation,
                                   .compress_mode =
                                       compression_text(atomic_load(&f->link.effective_compression)),
                                   .remote_account = f->principal.account->name,
                                   .protocol = LINK_TRACES};
    codec_leaf_connect_write(&out, &c);
    if (f->peer_is_midge) {
        leaf_put_max_payload(f, &out);
        mqtt_hooks.leaf.put_site(f, &out);
    }
    link_send_lines(&f->link, &out, &f->link.conn.loop->touched);
    f->sent_connect = true;
    leaf_arm_hub_timeout(f, CONNECT_REPLY_TIMEOUT_NS);
}

void leaf_send_first_info(struct leaf *f)
{
    if (f->link.dial != NULL || f->greeted)
        return;
    f->greeted = true;
    make_nonce(f);
    send_info(f, false);
}

/* ---- binding the peer to its account ---- */

static void save_peer_server_id(struct leaf *f, slice id)
{
    if (codec_nkey_is(id, CODEC_NKEY_SERVER))
        link_copy_text(f->server_id, sizeof f->server_id, id);
}

static void store_peer_names(struct leaf *f, slice cluster, slice name)
{
    link_copy_text(f->cluster, sizeof f->cluster, cluster);
    f->link.peer.cluster = slice_str(f->cluster);
    link_copy_text(f->name, sizeof f->name, name);
}

/* Binds the connection to the account, where it counts both as a connection and as a leaf node. Returns false
 * at either limit. */
static bool join(struct leaf *f, struct account *a)
{
    if (!ledger_reserve(&a->leafnodes, 1))
        return false;
    if (!account_bind(a)) {
        ledger_release(&a->leafnodes, 1);
        return false;
    }
    f->principal.account = a;
    leaf_apply_limits(f);
    return true;
}

static bool bind_account_or_refuse(struct leaf *f, struct account *a)
{
    static const char full[] = "maximum account active connections exceeded";
    if (join(f, a))
        return !f->link.conn.closing;
    link_refuse(&f->link, "Maximum Account Connections Exceeded", "%s", full);
    return false;
}

/* ---- the acceptor: CONNECT ---- */

static bool refuse_invalid_connect(struct leaf *f, const struct codec_leaf_connect *c)
{
    struct link *l = &f->link;
    char name[ROUTE_NAME];
    slice cluster = leaf_cluster_now(f, name, SLICE_EMPTY);
    if (c->lang.len > 0)
        link_refuse(l, "Incorrect Port", "attempted to connect to leaf node port");
    else if (has_white_space(c->cluster))
        link_refuse(l, "Protocol Violation", "cluster name cannot contain spaces");
    else if (slice_eq_str(c->cluster, "_"))
        link_refuse(l, "Protocol Violation", "cluster name is reserved");
    else if (cluster.len > 0 && slice_eq(c->cluster, cluster))
        link_refuse(l, "Cluster Names Identical", "remote leafnode has same cluster name");
    else if (c->gateway.len > 0)
        link_refuse(l, "Wrong Gateway", "Rejecting connection from gateway \"%.*s\" on the leafnode port",
                    LOG_SLICE(c->gateway));
    else
        return false;
    return true;
}

/* Packs the first three numbers of a version into one integer that can be compared. */
static uint64_t version_number(slice text)
{
    uint64_t parts[3] = {0};
    size_t at = 0;
    for (size_t i = text.len > 0 && text.ptr[0] == 'v'; i < text.len && at < 3; i++) {
        if (text.ptr[i] == '.')
            at++;
        else if (text.ptr[i] < '0' || text.ptr[i] > '9')
            break;
        else if (parts[at] < 100000)
            parts[at] = 10 * parts[at] + (uint64_t)(text.ptr[i] - '0');
    }
    return parts[0] << 40 | parts[1] << 20 | parts[2];
}

static bool refuse_if_too_old(struct leaf *f, const struct codec_leaf_connect *c)
{
    slice least = leaf_nodes_of(f)->options.min_version;
    if (least.len == 0 || version_number(c->version) >= version_number(least))
        return false;
    send_info(f, true);
    link_refuse(&f->link, "Minimum Version Required",
                "connection rejected since minimum version required is \"%.*s\"", LOG_SLICE(least));
    return true;
}

void leaf_admit(struct leaf *f, const struct codec_leaf_connect *c, struct account *a)
{
    struct link *l = &f->link;
    const struct leaf_options *o = &leaf_nodes_of(f)->options;
    l->received_connect = true;
    if (l->pack == NULL)
        atomic_store(&l->effective_compression,
                     c->compress_mode.len == 0 || slice_eq_str(c->compress_mode, "not supported")
                         ? COMPRESSION_UNSUPPORTED
                         : COMPRESSION_OFF);
    l->agreed = true;
    if (refuse_invalid_connect(f, c) || !bind_account_or_refuse(f, a))
        return;
    l->peer.spoke = c->is_hub;
    f->headers = c->headers && o->info.headers;
    l->peer.traces = c->protocol >= LINK_TRACES;
    f->link.peer.isolated = o->isolate || c->isolate;
    store_peer_names(f, c->cluster, c->name);
    save_peer_server_id(f, c->server_id);
    f->domain_hash = c->domain.len > 0 && slice_eq(c->name, c->server_id) ? hash_bytes(c->domain, 0) : 0;
    if (c->cluster.len > 0 && !slice_eq(c->cluster, c->name) &&
        codec_nkey_is(c->server_id, CODEC_NKEY_SERVER))
        snprintf(f->via, sizeof f->via, FRAME_VIA "%.*s", FRAME_VIA_ID, (const char *)c->server_id.ptr);
    link_copy_text(f->version, sizeof f->version, c->version);
    link_copy_text(f->remote_account, sizeof f->remote_account, c->remote_account);
    if (refuse_if_too_old(f, c))
        return;
    if (!leaf_set_rules(f, NULL, c, c->domain)) {
        link_close(l, "Protocol Violation");
        return;
    }
    link_authenticated(l);
    link_may_ping(l);
    send_info(f, true);
    if (!leaf_begin_interest(f))
        link_close(l, "Missing Account");
    else if (f->at != NULL)
        leaf_report(f, CLIENT_LEAF);
}

void leaf_on_connect(struct link *l, slice json)
{
    struct leaf *f = leaf_of(l);
    size_t room = LINK_JSON_ROOM(json);
    struct leaf_check *check = must_calloc(1, sizeof *check + room);
    struct codec_arena arena = codec_arena_on(check->strings, room);
    struct codec_json_error error;
    if (l->dial != NULL || !codec_leaf_connect_read(&check->connect, json, &arena, &error))
        link_close(l, "Protocol Violation");
    else if (l->received_connect && check->connect.name.len > 0)
        link_refuse(l, LEAF_DUPLICATE, LEAF_DUPLICATE);
    else if (l->received_connect && f->at != NULL) { /* a peer without a name is no duplicate */
        send_info(f, true);
        leaf_readvertise(f);
    } else if (!l->received_connect) {
        leaf_take_max_payload(f, json);
        mqtt_hooks.leaf.take_site(f, json);
        leaf_authenticate(f, check);
        return;
    }
    free(check);
}

/* ---- the solicitor: INFO ---- */

static void finish_solicited_handshake(struct leaf *f, const struct codec_info *info)
{
    link_copy_text(f->remote_account, sizeof f->remote_account, info->remote_account);
    leaf_learn_alias(f);
    net_disarm(f->link.conn.loop, &f->hub_timer);
    link_authenticated(&f->link);
    link_may_ping(&f->link);
    if (atomic_load(&f->principal.account->system))
        link_report_joined(&f->link);
    if (!leaf_set_rules(f, info, NULL, info->domain))
        link_close(&f->link, "Protocol Violation");
    else if (!leaf_begin_interest(f))
        link_close(&f->link, "Missing Account");
    else if (f->at != NULL)
        leaf_report(f, CLIENT_CAME);
    leaf_reauthenticate(f); /* its account may have changed during the handshake */
}

/* Continues the handshake after TLS is established or found unnecessary: negotiates compression, or else
 * sends CONNECT. */
static void continue_handshake(struct leaf *f)
{
    struct link *l = &f->link;
    if (link_negotiate_compression(l, slice_str(f->offered_compression))) {
        send_compression(f);
        link_start_compression(l); /* The hub sends another INFO, and CONNECT follows that. */
        leaf_arm_hub_timeout(f, CONNECT_REPLY_TIMEOUT_NS);
    } else if (!l->conn.closing) {
        send_connect(f);
    }
}

void leaf_secured(struct link *l)
{
    struct leaf *f = leaf_of(l);
    if (l->dial != NULL && !f->received_info)
        leaf_await_info(f); /* replaces the timeout of the handshake */
    if (l->to_proxy) {
        l->to_proxy = false;
        leaf_tunnel(f);
        return;
    }
    f->secured = true;
    if (l->dial == NULL)
        net_disarm(l->conn.loop, &f->hub_timer); /* This ends the timeout of the TLS handshake. */
    if (l->dial == NULL && leaf_inbound_state_of(f)->inbound.tls_map)
        leaf_store_certificate(f);
    if (l->dial != NULL && !f->received_info && leaf_is_websocket(leaf_remote_of(f)))
        leaf_upgrade(f);
    else if (l->dial == NULL)
        leaf_send_first_info(f); /* This does nothing if the INFO was sent before TLS. */
    else if (f->received_info)
        continue_handshake(f);
}

/* Starts TLS if the hub or the configuration requires it. Returns true if the handshake has begun or the
 * connection was closed. */
static bool begin_tls(struct leaf *f, const struct codec_info *info)
{
    const struct leaf_remote *remote = leaf_remote_of(f);
    struct net_tls_context *tls = remote->tls != NULL ? remote->tls : leaf_nodes_of(f)->options.tls_default;
    if (f->secured || leaf_is_websocket(remote) || (!info->tls_required && remote->tls == NULL))
        return false;
    if (remote->proxy.host.len > 0 && remote->tls == NULL) {
        link_log(
            &f->link, LOG_ERR, "%s",
            "TLS configuration mismatch: Hub requires TLS but leafnode remote is not configured for TLS. "
            "When using a proxy, ensure TLS leafnode configuration matches the Hub requirements.");
        tls = NULL;
    }
    if (tls == NULL)
        link_close(&f->link, "TLS Handshake Failure");
    else
        leaf_secure_hub(f, tls);
    return true;
}

static bool refuse_invalid_hub_info(struct leaf *f, const struct codec_info *info)
{
    struct link *l = &f->link;
    if (info->client_id == 0 || (info->leafnode_urls.count == 0 && !info->info_on_connect)) {
        link_log(l, LOG_ERR, "attempted to connect to wrong port");
        link_close(l, "Incorrect Port");
    } else if (has_white_space(info->cluster)) {
        link_refuse(l, "Protocol Violation", "cluster name cannot contain spaces");
    } else if (slice_eq_str(info->cluster, "_")) {
        link_refuse(l, "Protocol Violation", "cluster name is reserved");
    } else {
        return false;
    }
    return true;
}

/* Handles the hub's first INFO: checks that the port accepts leaf nodes, binds the account, and continues the
 * handshake. */
static void on_first_hub_info(struct leaf *f, const struct codec_info *info)
{
    struct link *l = &f->link;
    slice name = leaf_remote_of(f)->account;
    struct account *a = accounts_lookup(l->params->accounts, name);
    f->received_info = true;
    if (refuse_invalid_hub_info(f, info))
        return;
    if (a == NULL) {
        link_log(l, LOG_ERR, "Unable to lookup account %.*s for solicited leafnode connection: %s",
                 LOG_SLICE(name), "account missing");
        link_close(l, "Missing Account");
        return;
    }
    if (!bind_account_or_refuse(f, a))
        return;
    store_peer_names(f, info->cluster, info->server_name);
    save_peer_server_id(f, info->server_id);
    leaf_extension_decide_at_handshake(f, info->domain);
    f->headers = info->headers && leaf_nodes_of(f)->options.info.headers;
    f->peer_max_payload = info->max_payload;
    f->peer_is_midge = slice_starts(info->go, SLICE_LIT("midge"));
    l->peer.traces = info->proto >= LINK_TRACES;
    f->link.peer.isolated = leaf_nodes_of(f)->options.isolate || leaf_remote_of(f)->isolate;
    f->info_on_connect = info->info_on_connect;
    memcpy(f->nonce, slice_ptr(info->nonce), slice_first(info->nonce, sizeof f->nonce).len);
    link_copy_text(f->offered_compression, sizeof f->offered_compression, info->compression);
    if (!begin_tls(f, info))
        continue_handshake(f);
}

/* Handles an INFO on an accepted connection, where it serves only to negotiate compression. */
static void on_inbound_info(struct leaf *f, const struct codec_info *info)
{
    struct link *l = &f->link;
    if (has_white_space(info->cluster)) {
        link_refuse(l, "Protocol Violation", "cluster name cannot contain spaces");
        return;
    }
    if (l->received_connect || l->agreed || !link_negotiate_compression(l, info->compression))
        return;
    link_start_compression(l);
    send_info(f, false);
}

static void handle_info(struct leaf *f, const struct codec_info *info)
{
    bool first = !f->received_info;
    if (f->link.dial == NULL) {
        on_inbound_info(f, info);
        return;
    }
    if (first)
        on_first_hub_info(f, info);
    else if (f->link.pack != NULL && !f->sent_connect)
        send_connect(f);
    if (f->link.conn.closing)
        return;
    /* Storing a new URL list restarts the dial at its first entry. So it is stored only once before the login
     * succeeds, or hubs that refuse the login would hide the URLs after theirs. */
    struct leaf_dial *d = (struct leaf_dial *)f->link.dial;
    if (d->found == NULL || f->at != NULL || info->connect_info || !f->info_on_connect)
        leaf_store_urls(d, info);
    if (!f->sent_connect)
        return;
    if (f->at == NULL && (info->connect_info || !f->info_on_connect)) {
        finish_solicited_handshake(f, info);
        if (f->at != NULL && atomic_load(&f->principal.account->system))
            leaf_extension_on_system_login(f, info->domain);
    } else if (f->at != NULL && !first && (info->has_import || info->has_export) &&
               !leaf_set_rules(f, info, NULL, info->domain)) {
        link_close(&f->link, "Protocol Violation");
    }
}

void leaf_on_info(struct link *l, slice json)
{
    size_t room = LINK_JSON_ROOM(json);
    void *strings = must_malloc(room);
    struct codec_arena arena = codec_arena_on(strings, room);
    struct codec_info info = {0};
    struct codec_json_error error;
    if (leaf_of(l)->peer_is_midge && leaf_of(l)->at == NULL) {
        leaf_take_max_payload(leaf_of(l), json);
        mqtt_hooks.leaf.take_site(leaf_of(l), json);
    }
    if (!codec_info_read(&info, json, &arena, &error))
        link_close(l, "Protocol Violation");
    else
        handle_info(leaf_of(l), &info);
    free(strings);
}
