/* Extends a client's label in the log with details from its CONNECT. */
#include "client/client_private.h"
#include "client/client_principal.h"
#include "base/must.h"
#include "client/client_view.h"

#include <midge/quote.h>
#include <stdlib.h>

#define LABEL_MAX 2048

static void put_text(struct codec_out *out, const char *text)
{
    codec_out_put(out, slice_str(text));
}

/* Returns "v<version>:<lang>:<name>" in `buf`, without the parts that the CONNECT lacks. */
static slice describe_client(const struct codec_connect *o, uint8_t *buf, size_t size)
{
    struct codec_out out = codec_out_on(buf, size);
    if (o->version.len > 0) {
        put_text(&out, "v");
        codec_out_put(&out, o->version);
    }
    const slice more[] = {o->lang, o->name};
    for (size_t i = 0; i < 2; i++) {
        if (more[i].len == 0)
            continue;
        if (out.len > 0)
            put_text(&out, ":");
        codec_out_put(&out, more[i]);
    }
    return codec_out_ok(&out) ? codec_out_slice(&out) : SLICE_EMPTY;
}

slice client_user_name(const struct client *c)
{
    const struct codec_connect *o = client_said(c);
    const struct login *login = client_login_of(c);
    if (login != NULL && login->user != NULL)
        return login->user->subject;
    return o == NULL ? SLICE_EMPTY : o->nkey.len > 0 ? o->nkey : o->user;
}

/* "<account>/<auth>" when CONNECT carried an identity. */
static slice describe_identity(const struct client *c, uint8_t *buf, size_t size)
{
    const struct codec_connect *o = client_said(c);
    struct codec_out out = codec_out_on(buf, size);
    const char *kind = o->nkey.len > 0              ? "nkey:"
                       : o->user.len > 0            ? "user:"
                       : client_login_of(c) != NULL ? "jwt:"
                       : o->auth_token.len > 0      ? "token"
                                                    : NULL;
    if (kind == NULL || c->principal.account == NULL)
        return SLICE_EMPTY;
    slice tag = accounts_tag(accounts_now(&c->host->accounts), c->principal.account);
    codec_out_put(&out, c->principal.account->name);
    put_text(&out, "/");
    if (!slice_eq(tag, c->principal.account->name)) {
        codec_out_put(&out, tag);
        put_text(&out, "/");
    }
    put_text(&out, kind);
    if (o->nkey.len > 0)
        codec_out_put(&out, o->nkey);
    else if (o->user.len > 0)
        codec_out_put(&out, o->user);
    else if (client_login_of(c) != NULL)
        codec_out_put(&out, client_login_of(c)->user->subject);
    return codec_out_ok(&out) ? codec_out_slice(&out) : SLICE_EMPTY;
}

void client_extend_label(struct client *c)
{
    uint8_t text[LABEL_MAX], part[LABEL_MAX];
    struct codec_out out = codec_out_on(text, sizeof text);
    put_text(&out, c->label);
    slice parts[2] = {describe_client(client_said(c), part, sizeof part / 2),
                      client_is_mqtt(c) ? SLICE_EMPTY
                                        : describe_identity(c, part + sizeof part / 2, sizeof part / 2)};
    for (int i = 0; i < 2; i++) {
        if (parts[i].len == 0)
            continue;
        put_text(&out, " - ");
        codec_quote(&out, parts[i]);
    }
    codec_out_byte(&out, '\0');
    char *label = codec_out_ok(&out) ? must_strdup((const char *)text) : NULL;
    if (label == NULL)
        /* On failure the short label stays, which identifies the client well enough. */
        return;
    /* The old label is kept, because another loop may be writing it into a trace line. */
    c->first_label = c->label;
    c->label = label;
}
