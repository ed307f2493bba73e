/* The notices of -t: each place in a file where midge is stricter than the Go server or an earlier release.
 * This file adds those that depend on several keys. A notice about one value comes from that key's setter. */
#include "account/callout.h"
#include "server/config/options_read_private.h"

#include <stdarg.h>

void opt_notice(struct opt_reader *r, const struct cfg_value *at, const char *fmt, ...)
{
    struct opt_notice *n = arena_alloc(r->arena, sizeof *n);
    if (n == NULL)
        return; /* The arena remembers the failure, and the load fails. */
    va_list args;
    va_start(args, fmt);
    const slice parts[] = {slice_str(opt_place(r, at)), arena_vprintf(r->report->arena, fmt, args)};
    va_end(args);
    n->text = arena_concat(r->arena, parts, 2);
    *(r->last_notice != NULL ? &r->last_notice->next : &r->o->notices) = n;
    r->last_notice = n;
}

static void add_callout_permission_notice(struct opt_reader *r, slice account,
                                          const struct permissions_config *p)
{
    if (p != NULL && r->o->callout != NULL && !r->o->hardening.require_callout_permissions)
        opt_notice(r, NULL,
                   "the default permissions of account %s also apply to users of the auth callout: put "
                   "permissions into the JWTs of those that need more",
                   opt_quote(r, account));
}

static void add_login_notices(struct opt_reader *r)
{
    const struct options *o = r->o;
    if (opt_operator_mode(&o->operator))
        opt_notice(r, NULL,
                   "operator: events and shared imports omit bearer JWTs: read their name, tags and issuer");
    add_callout_permission_notice(r, SLICE_LIT(OPTIONS_GLOBAL_ACCOUNT), o->default_permissions);
    for (size_t i = 0; i < o->account_count; i++)
        add_callout_permission_notice(r, o->accounts[i].name, o->accounts[i].default_permissions);
}

static void add_listener_notices(struct opt_reader *r)
{
    const struct options *o = r->o;
    if (o->proxy_protocol && o->proxy_senders.count == 0 && !opt_is_loopback(o->host))
        opt_notice(r, NULL,
                   "proxy_protocol ignores the headers of senders with a public address: list those in "
                   "proxy_protocol_from");
    if (o->prof_port != 0 && o->prof_host.len == 0 && !slice_eq(options_prof_host(o), o->host))
        opt_notice(r, NULL, "prof_port listens only on loopback: set prof_host to reach it from elsewhere");
}

static bool is_loopback_or_wildcard_host(slice host)
{
    return opt_is_loopback(host) || slice_eq_str(host, "0.0.0.0") || slice_eq_str(host, "::");
}

static void add_websocket_notices(struct opt_reader *r)
{
    const struct options *o = r->o;
    const struct opt_websocket *w = &o->websocket;
    const bool cookies =
        w->jwt_cookie.len + w->user_cookie.len + w->pass_cookie.len + w->token_cookie.len > 0;
    const bool anonymous = is_loopback_or_wildcard_host(w->l.host) && opt_websocket_admits_anonymous(o);
    if (w->l.port == 0)
        return;
    if (options_websocket_admits_only_mqtt(o, false))
        opt_notice(
            r, NULL,
            "websocket refuses NATS clients, because only MQTT clients need a login: give it one, or set "
            "hardening.guard_websocket to false");
    const struct opt_tls *const blocks[] = {o->mqtt.l.tls, o->leafnodes.tls};
    for (size_t i = 0; i < 2; i++) {
        if (options_websocket_skips_client_certs(o, blocks[i]))
            opt_notice(
                r, NULL,
                "websocket admits %s only with a password, token or key, because their own port demands "
                "a certificate: give it the same verify and pinned_certs",
                i == 0 ? "MQTT clients" : "leaf nodes");
    }
    if (w->origins.count == 0 && (cookies || anonymous || opt_tls_verifies(w->l.tls)))
        opt_notice(
            r, NULL,
            "websocket admits no page of another site by a cookie, by a certificate, or without a login "
            "on loopback: list such sites in allowed_origins");
}

static void add_monitoring_notices(struct opt_reader *r)
{
    const struct options *o = r->o;
    if ((o->http_port != 0 || o->https_port != 0) && o->http_password.len == 0 &&
        o->http_origins.count == 0 && is_loopback_or_wildcard_host(o->http_host))
        opt_notice(
            r, NULL,
            "the monitoring port refuses the pages of other sites on loopback: list them in http_origins");
}

static bool has_allow_list(const struct permissions_config *p)
{
    return p != NULL && p->publish.allow.count + p->subscribe.allow.count > 0;
}

static void add_mqtt_notices(struct opt_reader *r)
{
    const struct options *o = r->o;
    const unsigned leaf_types = ACCOUNT_CONN_LEAFNODE | ACCOUNT_CONN_LEAFNODE_WS;
    bool maps = o->mapping_count > 0, limits = rate_limit_applies(&o->rate_limit), confines = false;
    bool has_readers = false;
    if (o->mqtt.l.port == 0)
        return;
    for (size_t i = 0; i < o->account_count; i++) {
        maps |= o->accounts[i].mapping_count > 0;
        limits |= rate_limit_applies(&o->accounts[i].rate);
    }
    for (const struct user_config *u = o->users; u != NULL && u < o->users + o->user_count; u++) {
        limits |= rate_limit_applies(&u->rate);
        has_readers |= u->permissions != NULL &&
                       u->permissions->subscribe.allow.count + u->permissions->subscribe.deny.count > 0;
        confines |= has_allow_list(u->permissions) &&
                    (u->connection_types == 0 || (u->connection_types & leaf_types));
    }
    if (maps && o->account_count > 0)
        opt_notice(
            r, NULL,
            "the mappings of an account also apply to its MQTT wills: subscribe to the mapped subject");
    if (limits)
        opt_notice(r, NULL, "rate_limit also counts MQTT wills: leave room for them");
    if (has_readers)
        opt_notice(
            r, NULL,
            "an MQTT user takes the client ID of another only if it may subscribe to all filters of that "
            "session: allow those, or run `midge mqtt rm` first");
    if (confines && o->leafnodes.port != 0)
        opt_notice(
            r, NULL,
            "a leaf node gets MQTT's sessions and topics only within the allow lists of its user: allow "
            "the topics, and $MQTT.> if it keeps sessions here");
    if (!o->jetstream.enabled &&
        (options_plaintext_passwords(o) || o->mqtt.l.password.len + o->mqtt.l.token.len > 0))
        opt_notice(
            r, NULL,
            "without JetStream here, a crash discards the MQTT wills of users with plaintext passwords: "
            "give them the same bcrypt hash on every server");
}

void opt_add_notices(struct opt_reader *r)
{
    add_login_notices(r);
    opt_add_user_notices(r);
    add_listener_notices(r);
    add_websocket_notices(r);
    add_monitoring_notices(r);
    add_mqtt_notices(r);
}
