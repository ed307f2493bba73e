#include "server/commands/cli/dial_private.h"

#include "base/url.h"
#include "identity/jwt.h"
#include "identity/nkey.h"
#include "net/tls.h"
#include "server/commands/cli/secret.h"
#include "server/commands/cli/settings.h"
#include "server/http_client/http_url.h"
#include "server/process/version.h"

#include <midge/base64.h>
#include <midge/connect.h>
#include <stdlib.h>

enum { DEFAULT_PORT = 4222 };

struct server_url dial_parse_url(slice text)
{
    const struct url parts = url_read(text, URL_SERVER);
    slice scheme = parts.has_scheme ? parts.scheme : SLICE_LIT("nats");
    struct http_url *u = cli_alloc(sizeof *u);
    if (!slice_eq_str(scheme, "nats") && !slice_eq_str(scheme, "tls"))
        cli_fail(CLI_USAGE, "a server's URL must begin with nats:// or tls://, not %.*s://", CLI_S(scheme));
    const char *wrong = /* A NATS URL's authority has the same syntax as an HTTP URL's. */
        http_url_parse(cli_format("http://%.*s", CLI_S(parts.rest)), u);
    if (wrong != NULL)
        /* The URL is not printed, because it may hold a password. */
        cli_fail(CLI_USAGE, "a server's URL is not valid: %s", wrong);
    struct server_url url = {.host = u->host,
                             .port = u->port_given ? u->port : DEFAULT_PORT,
                             .tls = slice_eq_str(scheme, "tls"),
                             .user = http_url_user(u),
                             .password = http_url_password(u)};
    url.shown = cli_str(cli_format(strchr(url.host, ':') != NULL ? "[%s]:%u" : "%s:%u", url.host, url.port));
    return url;
}

struct net_tls_context *dial_tls(bool verifies)
{
    static struct net_tls_context *contexts[2];
    struct net_tls_context **context = &contexts[verifies];
    const struct settings *s = settings_get();
    const struct net_tls_pair pair = {s->cert, s->key};
    const struct net_tls_config config = {.pairs = &pair,
                                          .pair_count = s->cert != NULL,
                                          .ca_file = s->ca,
                                          .dials = true,
                                          .insecure = !verifies};
    char error[NET_TLS_ERROR_MAX];
    if (*context == NULL && (*context = net_tls_context_new(&config, error, sizeof error)) == NULL)
        cli_fail(CLI_FAILED, "cannot use the TLS files: %s", error);
    return *context;
}

/* Finds the user's seed on a line of its own. */
static void read_seed(slice text, const char *source, struct nkey_seed *seed)
{
    while (text.len > 0) {
        slice line = cli_split(&text, '\n');
        if (slice_starts(line, SLICE_LIT("\xef\xbb\xbf")))
            line = slice_from(line, 3);
        if (nkey_read_seed(line, seed) && seed->kind == CODEC_NKEY_USER)
            return;
    }
    cli_fail(CLI_USAGE, "%s has no seed of a user", source);
}

/* Returns the JWT in the text. It must be on a line of its own, but needs no BEGIN and END lines. */
static slice find_jwt(slice text, const char *source)
{
    while (text.len > 0) {
        const slice line = jwt_in_file(cli_split(&text, '\n'), NULL);
        if (slice_starts(line, SLICE_LIT("ey")) && memchr(line.ptr, '.', line.len) != NULL)
            return line;
    }
    cli_fail(CLI_USAGE, "%s has no JWT; for a seed alone, use --nkey", source);
}

static void sign(struct codec_connect *c, slice nonce, slice text, const char *source)
{
    struct nkey_seed seed;
    uint8_t room[NKEY_SIG_MAX];
    read_seed(text, source, &seed);
    if (nkey_why_unsupported(seed.alg) != NULL)
        cli_fail(CLI_FAILED, "cannot sign with the seed in %s: %s", source, nkey_why_unsupported(seed.alg));
    const slice signature = nkey_sign_for_purpose(&seed, NKEY_FOR_CLIENT, nonce, room);
    const slice public = nkey_public_text_of_seed(&seed, cli_alloc(NKEY_TEXT_MAX));
    if (signature.len == 0 || public.len == 0)
        cli_fail(CLI_FAILED, "cannot sign with the seed in %s", source);
    size_t size = codec_base64_size(signature.len, CODEC_BASE64_URL_RAW);
    uint8_t *encoded = cli_alloc(size);
    codec_base64_encode(signature, CODEC_BASE64_URL_RAW, encoded);
    c->sig = slice_make(encoded, size);
    if (c->jwt.len == 0)
        c->nkey = public;
}

/* Kubernetes replaces the file before its token expires, so each connect reads it again. */
static slice read_token(const char *path)
{
    slice text = secret_read(path, "--token-file"), token = cli_split(&text, '\0');
    if (token.len == 0)
        cli_fail(CLI_USAGE, "%s has no token", secret_shown(path, "--token-file"));
    return token;
}

slice dial_connect_line(const struct server_url *url, const struct codec_info *info, bool secured)
{
    const struct settings *s = settings_get();
    struct codec_out out = cli_buffer();
    /* An option wins over a login in the URL. */
    bool in_url =
        url->user.len > 0 && !flag_given("user") && !flag_given("token") && !flag_given("token-file");
    struct codec_connect c = {
        .echo = true,
        .tls_required = secured,
        .jwt = slice_str(s->jwt),
        .auth_token = s->token_file != NULL ? read_token(s->token_file) : slice_str(s->token),
        .user = in_url ? url->user : slice_str(s->user),
        .pass = in_url && url->password.len > 0 && !flag_given("password") ? url->password
                                                                           : slice_str(s->password),
        .name = slice_str(s->name),
        .lang = SLICE_LIT("c"),
        .version = slice_str(version_release()),
        .protocol = 1,
        .headers = info->headers,
        .no_responders = info->headers};
    if (c.pass.len == 0 && c.auth_token.len == 0) {
        c.auth_token = c.user;
        c.user = SLICE_EMPTY;
    }
    if (s->creds != NULL) {
        slice text = secret_read(s->creds, "--creds");
        const char *shown = secret_shown(s->creds, "--creds");
        c.jwt = find_jwt(text, shown);
        sign(&c, info->nonce, text, shown);
    } else if (s->nkey != NULL) {
        sign(&c, info->nonce, secret_read(s->nkey, "--nkey"), secret_shown(s->nkey, "--nkey"));
    } else if (s->seed != NULL) {
        sign(&c, info->nonce, slice_str(s->seed), "--seed");
    }
    codec_connect_write(&out, &c);
    secret_fail_if_text_has_seed(codec_out_slice(&out), "the JWT, token, password or name");
    return codec_out_slice(&out);
}
