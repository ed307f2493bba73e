#include "account/principal.h"

#include "account/callout.h"
#include "account/claimed.h"
#include "account/reply_prefix.h"
#include "account/share.h"
#include "base/duration.h"
#include "base/must.h"
#include "identity/trust.h"

#include <errno.h>
#include <midge/subject.h>
#include <stdlib.h>

struct principal_login {
    struct login login;
    struct principal *principal;
    struct net_conn *conn;
    struct net_timer expiry;
    int64_t ends_at; /* monotonic */
    bool on_credit;
    principal_expired_fn expired;
    void *ctx;
};

/* ---- permissions ---- */

void principal_set_permissions(struct principal *p, struct outbox *o, struct permissions *perms)
{
    struct permissions *old = p->perms;
    if (old != NULL && (perms == NULL || !slice_eq(permissions_json(old), permissions_json(perms))))
        atomic_store(&p->withheld_logged, 0);
    outbox_lock(o);
    p->perms = perms;
    p->denies_reading = permissions_have_subscribe_deny(perms);
    /* The recorded reply subjects stay valid, unless the connection gains or loses allow_responses. */
    if (perms == NULL || permissions_tracks_replies(perms) != permissions_tracks_replies(old))
        permissions_replies_free(&p->replies);
    outbox_unlock(o);
    permissions_unref(old);
    permissions_cache_free(p->publish_cache);
    p->publish_cache = NULL;
    free(p->reply_memo);
    p->reply_memo = NULL;
}

/* The ack subject of another account's consumer does not show the prefix under which the user reaches it. */
static bool may_use_imported_jetstream(const struct share *share, const struct permissions *perms)
{
    for (size_t i = 0; share != NULL && i < share->service_count; i++) {
        const struct service_import *import = &share->services[i];
        if (!import->exporter->account->system && slice_starts(import->subject, SLICE_LIT("$JS.")) &&
            permissions_may_publish_within(perms, import->local))
            return true;
    }
    return false;
}

bool principal_must_check_deliveries(struct account *a, const struct permissions *perms)
{
    if (permissions_have_grants(perms)) {
        a->has_had_grants = true;
        return true;
    }
    return a->has_had_grants && !permissions_publish_all(perms, SLICE_LIT("$JS.ACK.>")) &&
           !may_use_imported_jetstream(account_share(a), perms);
}

bool principal_may_respond(struct principal *p, struct outbox *o, slice subject, int64_t now, bool count)
{
    if (p->perms == NULL || !permissions_tracks_replies(p->perms))
        return false;
    outbox_lock(o);
    bool ok = count ? permissions_respond(p->perms, &p->replies, subject, now)
                    : permissions_could_respond(p->perms, &p->replies, subject, now);
    outbox_unlock(o);
    return ok;
}

bool principal_may_forward_reply_subject(struct principal *p, struct outbox *o, slice reply, int64_t now,
                                         bool count)
{
    outbox_lock(o);
    const bool ok = permissions_may_forward_reply(p->perms, &p->replies, reply, now, count);
    outbox_unlock(o);
    return ok;
}

/* ---- limits ---- */

/* Returns the smaller of two limits. A negative value means no limit. */
static int64_t tighter(int64_t a, int64_t b)
{
    return a < 0 || (b >= 0 && b < a) ? b : a;
}

void principal_set_limits(struct principal *p, int64_t server_payload, uint32_t server_subs)
{
    const struct login *login = principal_login(p);
    int64_t payload = -1, subs = -1;
    if (p->account != NULL) {
        payload = atomic_load(&p->account->max_payload);
        subs = atomic_load(&p->account->max_subscriptions);
    }
    if (p->account != NULL && login != NULL) {
        payload = tighter(payload, login->payload);
        subs = tighter(subs, login->subscriptions);
    }
    p->no_subs = login != NULL && subs == 0;
    payload = tighter(payload, server_payload);
    subs = tighter(subs, server_subs > 0 ? (int64_t)server_subs : -1);
    p->max_payload = payload < 0 || payload > UINT32_MAX ? UINT32_MAX : (uint32_t)payload;
    p->max_subs = subs < 0 || subs > UINT32_MAX ? 0 : (uint32_t)subs;
}

/* ---- rate limits ---- */

void principal_set_rate(struct principal *p, struct net_conn *c, const struct accounts *t,
                        const struct principal_user *user)
{
    const struct login *login = principal_login(p);
    const struct rate_limit account = accounts_rate_of(t, p->account->name);
    const struct rate_limit *fallback = accounts_default_rate(t);
    struct principal_user u = {.name = SLICE_EMPTY};
    if (login != NULL) {
        /* An auth callout service issues a JWT for each connection, so only the name identifies the user. */
        u.name = login->called_out ? login->user->name : login->user->subject;
        rate_tags_read(&login->user->tags, &u.rate); /* check_jwt has refused unreadable tags */
    } else if (user != NULL && !accounts_is_hidden_user(t, user->name)) {
        u = *user;
    }
    /* The default limit does not apply to an auth callout service, because logins would time out while its
     * replies wait. */
    bool serves_logins = (login == NULL || !login->called_out) && callout_is_service(t, p->account, u.name);
    if (!account.given && !serves_logins && p->account != accounts_system(t) &&
        rate_limit_applies(fallback)) {
        if (!u.rate.given)
            u.rate = *fallback;
        else if (accounts_trust(t) !=
                 NULL) /* An account signs its own users' tags, so a tag must not raise the default limit. */
            u.rate = rate_limit_within(&u.rate, fallback);
    }
    bool changed;
    rate_gate_set(&p->rate, &p->account->rates, u.name, &u.rate, &account, c->loop->now, &changed);
    if (!changed)
        return;
    outbox_lock(&c->out);
    p->limited = p->rate != NULL;
    outbox_unlock(&c->out);
    net_conn_end_pause(c);
}

void principal_end_rate(struct principal *p)
{
    rate_gate_free(p->rate);
    p->rate = NULL;
}

bool principal_within_rate(struct principal *p, struct net_conn *c, uint32_t size)
{
    int64_t until = rate_gate_take(p->rate, size, c->loop->now);
    if (until != 0 && rate_gate_has_credit(p->rate) && env_pipe_peer_closed(c->pipe))
        c->handler->down(c, NET_DOWN_EOF, 0);
    else if (until != 0)
        net_conn_pause(c, until);
    return until == 0;
}

static bool is_ack(slice subject)
{
    return slice_starts(subject, SLICE_LIT("$JS.ACK.")) || slice_starts(subject, SLICE_LIT("$JS.FC.")) ||
           (slice_starts(subject, SLICE_LIT("$MQTT.")) &&
            codec_subject_matches(SLICE_LIT("$MQTT.queues.*.ack"), subject));
}

bool principal_take_free_ack(struct principal *p, struct outbox *o, slice subject, slice reply, uint32_t size)
{
    /* A message whose reply subject is an ack subject is not free, because it would give its receiver more
     * free acks. */
    if (size > PRINCIPAL_ACK_BYTES || !is_ack(reply_prefix_strip(subject)) ||
        is_ack(reply_prefix_strip(reply)) || rate_gate_is_holding(p->rate))
        return false;
    outbox_lock(o);
    bool paid = p->free_acks > 0;
    p->free_acks -= paid;
    outbox_unlock(o);
    return paid;
}

bool principal_finish_input(struct principal *p, struct net_conn *c)
{
    if (!rate_gate_held_since(p->rate, c->loop->now - NS_PER_SECOND) || !env_pipe_peer_closed(c->pipe))
        return false;
    rate_gate_grant_credit(p->rate);
    net_conn_end_pause(c);
    return true;
}

/* ---- the JWT and its expiry ---- */

const struct login *principal_login(const struct principal *p)
{
    return p->login == NULL || p->login->login.user == NULL ? NULL : &p->login->login;
}

const struct login *principal_oidc_login(const struct principal *p)
{
    return p->login == NULL || p->login->login.oidc_rule == 0 ? NULL : &p->login->login;
}

void principal_end_login(struct principal *p, struct net_loop *loop)
{
    if (p->login == NULL)
        return;
    net_disarm(loop, &p->login->expiry);
    if (p->login->on_credit && p->rate != NULL)
        rate_gate_revoke_credit(p->rate);
    login_drop(&p->login->login);
    free(p->login);
    p->login = NULL;
}

static void on_expired(void *ctx)
{
    const struct principal_login *l = ctx;
    l->expired(l->ctx, l->login.account_expires);
}

static void on_last_second(void *ctx)
{
    struct principal_login *l = ctx;
    l->on_credit = l->principal->rate != NULL;
    if (l->on_credit) {
        rate_gate_grant_credit(l->principal->rate);
        net_conn_end_pause(l->conn);
    }
    net_arm(l->conn->loop, &l->expiry, l->ends_at, on_expired, l);
}

/* The expiry is Unix time, but the timer is monotonic: a wall clock that jumps later does not move it. */
static void arm_expiry_timer(struct principal_login *l, struct net_loop *loop, struct env *env)
{
    if (l->login.expires == 0 || l->login.expires > INT64_MAX / (2 * NS_PER_SECOND))
        return; /* The login never expires, or not in the lifetime of this process. */
    int64_t left = l->login.expires * NS_PER_SECOND - env_wall_ns(env);
    l->ends_at = loop->now + (left > 0 ? left : 0);
    net_arm(loop, &l->expiry, left > NS_PER_SECOND ? l->ends_at - NS_PER_SECOND : loop->now, on_last_second,
            l);
}

void principal_begin_login(struct principal *p, struct net_conn *c, struct env *env, struct login *login,
                           principal_expired_fn expired, void *ctx)
{
    principal_end_login(p, c->loop);
    if (login->user == NULL && login->oidc_rule == 0)
        return;
    p->login = must_malloc(sizeof *p->login);
    *p->login =
        (struct principal_login){.login = *login, .principal = p, .conn = c, .expired = expired, .ctx = ctx};
    *login = (struct login){.user = NULL};
    arm_expiry_timer(p->login, c->loop, env);
}

/* ---- review ---- */

static bool are_permissions_equal(const struct permissions *a, const struct permissions *b)
{
    if (a == NULL || b == NULL)
        return a == b;
    return slice_eq(permissions_json(a), permissions_json(b)) &&
           permissions_have_grants(a) == permissions_have_grants(b);
}

static bool lacks_proxy(const struct accounts *t, const char *claimed)
{
    const struct user *u = claimed == NULL ? NULL : accounts_user(t, slice_str(claimed), false);
    if (u == NULL && claimed != NULL)
        u = accounts_user(t, slice_str(claimed), true);
    return u != NULL && u->proxy_required;
}

/* Returns whether a login through the configured auth callout is still valid. It is if the issuer and the
 * account are unchanged, its algorithms are still allowed, the user needs no proxy, and any default
 * permissions that it received are unchanged. */
static bool is_callout_login_valid(const struct principal *p, const struct accounts *t,
                                   const struct login *login)
{
    const struct callout_config *callout = accounts_callout(t);
    return callout != NULL && jwt_is_signed_by(login->user, callout->issuer) &&
           accounts_allow_algorithms(t, login->user->algorithms) && !lacks_proxy(t, login->claimed) &&
           accounts_find(t, p->account->name) == p->account &&
           (claimed_has_rules(&login->user->user.limits.permissions) ||
            are_permissions_equal(p->perms, accounts_callout_default_perms(t, p->account)));
}

/* Returns whether `account`, against which the user JWT was validated, is still the account's current JWT. It
 * also rechecks the signer and the algorithm, because a reload may have restricted either. */
static bool is_account_jwt_current(const struct accounts *t, const struct jwt *user,
                                   const struct jwt *account)
{
    const struct claim_signer *signer;
    return account != NULL && trust_allows_account(accounts_trust(t), login_account(user)) &&
           accounts_claims(t, login_account(user)) == account &&
           trust_account_key_has_signed(accounts_trust(t), account, user, &signer) &&
           accounts_allow_algorithms(t, 1u << nkey_alg_of(user->key));
}

static enum principal_review review(const struct principal *p, const struct accounts *t,
                                    const struct principal_claim *claim)
{
    const struct login *login = principal_login(p);
    if (accounts_distrusts(t, claim->proxy))
        return PRINCIPAL_AUTHENTICATE; /* The authentication refuses the connection and names the reason. */
    if (principal_oidc_login(p) != NULL)
        return PRINCIPAL_AUTHENTICATE; /* Its user is in no table. */
    if (accounts_trust(t) != NULL)
        return login != NULL && is_account_jwt_current(t, login->user, login->account) &&
                       (login->presented == NULL ||
                        is_account_jwt_current(t, login->presented, login->presented_account)) &&
                       accounts_find(t, p->account->name) == p->account
                   ? PRINCIPAL_STAYS
                   : PRINCIPAL_AUTHENTICATE;
    if (login != NULL && login->called_out)
        return is_callout_login_valid(p, t, login) ? PRINCIPAL_STAYS : PRINCIPAL_GONE;
    return accounts_moved(t, claim->user, claim->nkey, p->account) ? PRINCIPAL_GONE : PRINCIPAL_AUTHENTICATE;
}

enum principal_review principal_review(struct principal *p, const struct accounts *t,
                                       const struct principal_claim *claim)
{
    if (p->judged_by == accounts_generation(t))
        return PRINCIPAL_CURRENT;
    enum principal_review r = review(p, t, claim);
    if (r == PRINCIPAL_STAYS)
        p->judged_by = accounts_generation(t);
    return r;
}
