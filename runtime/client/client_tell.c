/* Describes a client for the services of other accounts, and for events and metrics. */
#include "base/container_of.h"
#include "client/client_private.h"
#include "client/client_view.h"
#include "client/urls.h"

#include "base/duration.h"

static void fill_client_info(const struct origin_client *who, struct client_info *out)
{
    const struct client *c = CONTAINER_OF(who, struct client, who);
    const struct codec_connect *said = client_said(c);
    struct codec_info server = {0};
    struct client_key key;
    client_key(c, &key);
    client_urls_fill(c->host, false, &server);
    *out = (struct client_info){
        .host = slice_str(c->ip),
        .id = c->cid,
        .account = c->principal.account == NULL ? SLICE_LIT(ACCOUNT_GLOBAL) : c->principal.account->name,
        .user = key.user,
        .rtt = c->rtt,
        .cluster = server.cluster,
        .kind = SLICE_LIT("Client"),
        .client_type = client_kind_text((enum client_kind)c->kind),
        .permissions = c->principal.perms == NULL ? SLICE_EMPTY : permissions_json(c->principal.perms),
    };
    out->start = time_text_local(c->start_wall, out->start_text);
    const struct login *login = client_login_of(c);
    const struct login *timed = login != NULL ? login : principal_oidc_login(&c->principal);
    if (timed != NULL && timed->expires > 0) {
        int64_t left = timed->expires - env_wall_ns(c->host->env) / NS_PER_SECOND;
        out->stays = left < INT64_MAX / NS_PER_SECOND ? left * NS_PER_SECOND : INT64_MAX;
    }
    out->issuer_key = login_issuer_key(login, c->principal.account);
    if (login != NULL && !login->called_out) {
        /* A bearer JWT is a secret, because it is enough to log in. */
        out->jwt = said == NULL || login->bearer ? SLICE_EMPTY : said->jwt;
        out->name_tag = login->user->name;
        out->tags = login->user->tags;
    }
    if (said != NULL) {
        *(c->speech != NULL ? &out->client_id : &out->name) = said->name;
        out->lang = said->lang;
        out->version = said->version;
    }
}

void client_begin_origin(struct client *c)
{
    c->who = (struct origin_client){.cid = c->cid, .tell = fill_client_info};
    c->origin = (struct origin){.from = FROM_CLIENT, .self = c, .client = &c->who};
}

void client_report(struct client *c, enum client_event_kind news, const char *reason, bool silent)
{
    struct client_info info;
    if (c->host->report == NULL || c->conn.loop->stopping)
        return;
    fill_client_info(&c->who, &info);
    outbox_lock(&c->conn.out);
    struct client_report r = {
        .news = news,
        .account = c->refused_by != NULL          ? c->refused_by
                   : c->principal.account != NULL ? c->principal.account
                                                  : accounts_global(accounts_now(&c->host->accounts)),
        .info = &info,
        .in_msgs = c->in_msgs,
        .in_bytes = c->in_bytes,
        .out_msgs = c->conn.out.msgs,
        .out_bytes = c->conn.out.bytes,
        .reason = reason,
        .silent = silent,
        .joined = c->turned_away == NULL,
    };
    outbox_unlock(&c->conn.out);
    c->host->report(c->host->report_ctx, client_delivery(c), &r);
}

uint64_t client_cid(const struct client *c)
{
    return c->cid;
}
