/* Prints the contents of a JWT in readable form. Seeds are never shown. */
#include "server/commands/creds/creds_private.h"

#include "base/array.h"
#include "base/terminal_text.h"
#include "base/time_text.h"
#include "identity/check.h"
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

static void line(const char *what, slice text)
{
    if (text.len > 0)
        terminal_printf(stdout, "%-12s %.*s\n", what, (int)text.len, (const char *)text.ptr);
}

static void line_time(const char *what, int64_t at)
{
    char text[TIME_TEXT_MAX];
    struct tm tm;
    time_t t = (time_t)at;
    if (at == 0)
        return;
    slice date = gmtime_r(&t, &tm) == NULL ? SLICE_EMPTY : time_text_tm(&tm, 0, text);
    line(what, date.len > 0 ? date : SLICE_LIT("out of range"));
}

static void line_list(const char *what, const struct codec_json_strings *list)
{
    for (size_t i = 0; i < list->count; i++)
        line(i == 0 ? what : "", list->items[i]);
}

static void show_permissions(const struct claim_permissions *p)
{
    line_list("publish", &p->publish.allow);
    line_list("not publish", &p->publish.deny);
    line_list("subscribe", &p->subscribe.allow);
    line_list("not subscr.", &p->subscribe.deny);
    if (p->has_responses)
        line("responses",
             p->responses.max < 0
                 ? SLICE_LIT("unlimited")
                 : format("%lld to each request", (long long)(p->responses.max > 0 ? p->responses.max : 1)));
}

static void show_account(const struct account_claims *a)
{
    const struct claim_export *e = a->exports.items;
    const struct claim_import *im = a->imports.items;
    for (size_t i = 0; i < a->exports.count; i++)
        line("exports", format("%s%s %.*s", e[i].token_required ? "private " : "",
                               e[i].type == CLAIM_SERVICE ? "service" : "stream", (int)e[i].subject.len,
                               (const char *)e[i].subject.ptr));
    for (size_t i = 0; i < a->imports.count; i++)
        line("imports", format("%s %.*s from %.*s", im[i].type == CLAIM_SERVICE ? "service" : "stream",
                               (int)im[i].subject.len, (const char *)im[i].subject.ptr,
                               (int)im[i].account.len, (const char *)im[i].account.ptr));
    for (size_t i = 0; i < a->revocations.count; i++)
        line("revoked", a->revocations.items[i].key);
    if (a->limits.connections == 0)
        line("note", SLICE_LIT("it allows no connections"));
}

/* Prints the claims as indented JSON, with one member on each line. */
static void show_json(slice json)
{
    SCOPED_OUT out = MUST_OUT;
    struct codec_json_writer w = codec_json_writer_on(&out);
    struct codec_json p;
    struct codec_json_token tok;
    w.indent = 2;
    codec_json_init(&p, json);
    for (enum codec_json_event e = codec_json_next(&p, &tok); e != CODEC_JSON_END && e != CODEC_JSON_BAD;
         e = codec_json_next(&p, &tok)) {
        if (e == CODEC_JSON_OBJECT)
            codec_json_object(&w);
        else if (e == CODEC_JSON_OBJECT_END)
            codec_json_object_end(&w);
        else if (e == CODEC_JSON_ARRAY)
            codec_json_array(&w);
        else if (e == CODEC_JSON_ARRAY_END)
            codec_json_array_end(&w);
        else if (e == CODEC_JSON_KEY)
            codec_json_key(&w, slice_make(tok.text.ptr + 1, tok.text.len - 2));
        else
            codec_json_raw(&w, tok.text);
    }
    terminal_escape(stdout, format("\n%.*s\n", (int)out.len, (const char *)out.ptr), true);
}

static const char *kind_name(enum jwt_kind k)
{
    static const char *const names[] = {"token",      "operator",     "account",      "user",
                                        "activation", "auth request", "auth response"};
    return names[k];
}

void show_jwt(slice text)
{
    char err[JWT_ERROR_MAX];
    struct jwt *t = kept(jwt_read(text, err));
    if (t == NULL)
        die("not a valid JWT: %s", err);
    struct jwt *claims = kept(jwt_read_generic(text, err));
    struct check c = {0};
    check_jwt(&c, t);
    check_time(&c, t, (int64_t)time(NULL));
    line(kind_name(t->kind), t->name);
    line("key", t->subject);
    line("signed by", t->issuer);
    if (t->kind == JWT_USER)
        line("account", t->user.issuer_account.len > 0 ? t->user.issuer_account : t->issuer);
    line_time("issued", t->issued);
    line_time("not before", t->not_before);
    line_time("expires", t->expires);
    if (t->kind == JWT_USER)
        show_permissions(&t->user.limits.permissions);
    if (t->kind == JWT_ACCOUNT)
        show_account(&t->account);
    line("faults", slice_make(c.text, c.len));
    if (claims != NULL)
        show_json(claims->generic.json);
    jwt_unref(claims);
    jwt_unref(t);
}
