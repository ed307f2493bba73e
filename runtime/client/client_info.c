#include "client/client_private.h"
#include "base/must.h"
#include "client/urls.h"

#include <stdlib.h>

#define INFO_MAX         65536 /* connect_urls of a large cluster fit */
#define INBOX_PREFIX_MAX 1024

/* 11 random bytes in unpadded URL-safe base64. */
static void make_nonce(struct env *env, char nonce[16])
{
    static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    uint8_t raw[12] = {0};
    env_random(env, raw, 11);
    for (size_t i = 0; i < 4; i++) {
        uint32_t v = (uint32_t)raw[3 * i] << 16 | (uint32_t)raw[3 * i + 1] << 8 | raw[3 * i + 2];
        for (size_t k = 0; k < 4; k++)
            nonce[4 * i + k] = digits[v >> (18 - 6 * k) & 63];
    }
    nonce[15] = '\0';
}

void client_make_nonce(struct client *c)
{
    if (accounts_nonce_required(accounts_now(&c->host->accounts)))
        make_nonce(c->host->env, c->nonce);
}

/* What this connection adds to the server's own INFO. */
static void fill(struct client *c, struct codec_info *info, enum client_info_kind kind)
{
    const struct client_settings *s = client_settings(c->host);
    const struct accounts *accounts = accounts_now(&c->host->accounts);
    info->client_id = c->cid;
    info->client_ip = c->stage == STAGE_PROXY ? SLICE_EMPTY : slice_str(c->ip); /* not known yet */
    info->max_payload = c->principal.max_payload == UINT32_MAX ? -1 : (int32_t)c->principal.max_payload;
    info->auth_required = c->auth_required;
    const struct client_listener *own = client_listener(c);
    if (own != NULL) {
        info->host = own->host;
        info->port = own->port;
        info->tls_required = info->tls_available = own->tls;
        info->tls_verify = own->tls_verify;
        info->connect_urls = info->ws_connect_urls;
    }
    info->ws_connect_urls = (struct codec_json_strings){.count = 0}; /* for routes alone */
    switch (own != NULL || c->in_process ? CLIENT_TLS_OFF : s->tls_mode) {
    case CLIENT_TLS_OFF:
        break;
    case CLIENT_TLS_REQUIRED:
        info->tls_required = true;
        info->tls_verify = s->tls_verify;
        break;
    case CLIENT_TLS_AVAILABLE:
        info->tls_available = true;
        info->tls_verify = s->tls_verify;
        /* A client that began with TLS is told that TLS it must be. */
        info->tls_required = c->conn.tls != NULL && kind == INFO_FIRST;
        break;
    }
    if (kind == INFO_CONNECTED) {
        info->connect_info = true;
        info->remote_account = c->principal.account != NULL ? c->principal.account->name : SLICE_EMPTY;
        info->acc_is_sys = c->principal.account != NULL && c->principal.account->system;
    }
    if (kind == INFO_FIRST) {
        info->nonce = slice_str(c->nonce);
        info->auth_required = accounts_info_auth_required(accounts) || (own != NULL && own->auth.on);
    }
}

/* Adds members to the INFO line in `out` if the client has grants, or needs an inbox prefix. */
static void add_permissions(const struct client *c, struct codec_out *out)
{
    const slice prefix = permissions_inbox_prefix(c->principal.perms);
    const bool has_prefix = prefix.len > 0 && prefix.len <= INBOX_PREFIX_MAX,
               has_grants = permissions_have_grants(c->principal.perms);
    const uint8_t *end =
        (has_prefix || has_grants) && codec_out_ok(out) ? memrchr(out->ptr, '}', out->len) : NULL;
    if (end == NULL)
        return;
    out->len = (size_t)(end - out->ptr);
    if (has_grants)
        codec_out_put(out, SLICE_LIT(",\"midge_grants\":true"));
    if (has_prefix) {
        codec_out_put(out, SLICE_LIT(",\"midge_inbox_prefix\":"));
        struct codec_json_writer w = codec_json_writer_on(out);
        codec_json_string(&w, prefix);
    }
    codec_out_put(out, SLICE_LIT("} \r\n"));
}

void client_send_info(struct client *c, enum client_info_kind kind)
{
    struct codec_info info = client_settings(c->host)->info;
    uint8_t *buf = must_malloc(INFO_MAX);
    info.ldm = kind == INFO_LAME_DUCK;
    client_urls_fill(c->host, info.ldm, &info);
    fill(c, &info, kind);
    struct codec_out out = codec_out_on(buf, INFO_MAX);
    codec_info_write(&out, &info, CODEC_INFO_SPACE);
    if (kind == INFO_CONNECTED)
        add_permissions(c, &out);
    if (codec_out_ok(&out))
        client_send(c, codec_out_slice(&out));
    else
        client_log(c, LOG_ERR, "INFO would be longer than %d bytes", INFO_MAX);
    free(buf);
    c->info_sent = true;
}

bool client_send_lame_duck(struct client *c)
{
    if (c->conn.closing || c->protocol < 1 || !c->first_pong_sent)
        return false;
    client_send_info(c, INFO_LAME_DUCK);
    return true;
}
