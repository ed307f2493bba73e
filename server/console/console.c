#include "server/console/console.h"

#include "account/oidc/config.h"
#include "base/arena.h"
#include "base/log.h"
#include "base/url.h"

#include <ctype.h>

/* The page holds credentials and shows what other clients have sent. The policy therefore allows only the
 * page's own files, and makes the browser refuse every assignment of a string as markup. */
#define HEADERS                                                                                \
    "Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; "       \
    "img-src 'self'; connect-src 'self'%.*s; base-uri 'none'; form-action 'none'; "            \
    "frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'\r\n"     \
    "Cross-Origin-Opener-Policy: same-origin\r\nCross-Origin-Resource-Policy: same-origin\r\n" \
    "Referrer-Policy: no-referrer\r\nX-Content-Type-Options: nosniff\r\nCache-Control: no-cache\r\n"

/* Returns the next OIDC issuer that has a client ID for the console, or NULL. The search starts at index *at,
 * and advances it. */
static const struct oidc_issuer *next_issuer(const struct options *o, size_t *at)
{
    while (o->oidc != NULL && *at < o->oidc->issuer_count) {
        const struct oidc_issuer *issuer = &o->oidc->issuers[(*at)++];
        if (issuer->console_client_id.len > 0)
            return issuer;
    }
    return NULL;
}

/* Returns a source list of the Content-Security-Policy with the origin of the URL `text` appended. An origin
 * that has a character with a special meaning in the policy is left out. */
static slice with_origin(struct arena *arena, slice list, slice text)
{
    const struct url url = url_read(text, URL_REFERENCE);
    bool valid =
        (slice_eq_str(url.scheme, "https") || slice_eq_str(url.scheme, "http")) && url.address.len > 0;
    for (size_t i = 0; valid && i < url.address.len; i++) {
        uint8_t c = url.address.ptr[i];
        valid = isalnum(c) || c == '.' || c == '-' || c == ':';
    }
    return valid ? arena_printf(arena, "%.*s %.*s://%.*s", LOG_SLICE(list), LOG_SLICE(url.scheme),
                                LOG_SLICE(url.address))
                 : list;
}

static slice headers_of(const struct options *o)
{
    const struct oidc_issuer *issuer;
    slice origins = SLICE_LIT("");
    for (size_t at = 0; (issuer = next_issuer(o, &at)) != NULL;) {
        origins = with_origin(o->arena, origins, issuer->name);
        if (!slice_starts(issuer->discovery_url, issuer->name))
            origins = with_origin(o->arena, origins, issuer->discovery_url);
    }
    return arena_printf(o->arena, HEADERS, LOG_SLICE(origins));
}

static void put_strings(struct codec_json_writer *w, slice key, const struct codec_json_strings *list)
{
    codec_json_key(w, key);
    codec_json_array(w);
    for (size_t i = 0; i < list->count; i++)
        codec_json_string(w, list->items[i]);
    codec_json_array_end(w);
}

/* Writes settings.json, which the page needs before a login. The file is public, because a sign-in request
 * shows the same data. */
static void write_settings(const struct options *o, struct codec_out *out)
{
    struct codec_json_writer w = codec_json_writer_on(out);
    const struct oidc_issuer *issuer;
    codec_json_object(&w);
    codec_json_key(&w, SLICE_LIT("issuers"));
    codec_json_array(&w);
    for (size_t at = 0; (issuer = next_issuer(o, &at)) != NULL;) {
        codec_json_object(&w);
        codec_json_put_string(&w, "issuer", issuer->name);
        codec_json_put_string(&w, "discovery_url", issuer->discovery_url);
        codec_json_put_string(&w, "client_id", issuer->console_client_id);
        put_strings(&w, SLICE_LIT("scopes"), &issuer->console_scopes);
        if (issuer->console_resource.len > 0)
            codec_json_put_string(&w, "resource", issuer->console_resource);
        put_strings(&w, SLICE_LIT("audiences"), &issuer->audiences);
        codec_json_object_end(&w);
    }
    codec_json_array_end(&w);
    codec_json_object_end(&w);
}

const struct websocket_site *console_site(const struct options *o)
{
    struct codec_out settings = codec_out_on(NULL, 0);
    write_settings(o, &settings); /* With no buffer, this pass only measures the text. */
    void *text = arena_alloc(o->arena, settings.len);
    struct websocket_file *files = arena_array(o->arena, console_file_count + 1, sizeof *files);
    struct websocket_site *site = arena_alloc(o->arena, sizeof *site);
    slice headers = headers_of(o);
    if (text == NULL || files == NULL || site == NULL || arena_failed(o->arena))
        return NULL;
    settings = codec_out_on(text, settings.len);
    write_settings(o, &settings);
    memcpy(files, console_files, console_file_count * sizeof *files);
    files[console_file_count] =
        (struct websocket_file){"/settings.json", "application/json", codec_out_slice(&settings)};
    *site = (struct websocket_site){
        .files = files, .count = console_file_count + 1, .headers = headers, .url = o->websocket.console_url};
    return site;
}

void console_announce(struct log *log, const struct opt_websocket *w, int port)
{
    bool anywhere = slice_eq_str(w->l.host, "0.0.0.0") || slice_eq_str(w->l.host, "::");
    slice host = anywhere ? SLICE_LIT("localhost") : w->l.host;
    bool v6 = memchr(slice_ptr(host), ':', host.len) != NULL;
    if (w->console_url.len > 0)
        log_inf(log, "The console is at %.*s", LOG_SLICE(w->console_url));
    else
        log_inf(log, "The console is at %s://%s%.*s%s:%d/", w->l.tls != NULL ? "https" : "http",
                v6 ? "[" : "", LOG_SLICE(host), v6 ? "]" : "", port);
}
