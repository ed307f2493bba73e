/* url.re: the parts of a URL. Each function reads one part and passes the rest on. */
#include "base/url.h"

/*!include:re2c "whole_text.inc" */

static void read_target(slice text, struct url *u)
{
    struct cursor in = {.text = text};
    u->target = u->path = text;
    /*!local:re2c
    (byte \ "?")* "?" { u->path.len = in.at - 1; u->query = slice_from(text, in.at); return; }
    *                 { return; }
    */
}

/* The login ends at the last "@", and its user at the first colon. */
static void read_authority(slice text, struct url *u)
{
    struct cursor in = {.text = text};
    size_t user_end, password;
    /*!stags:re2c format = "size_t @@ = UNSET;"; */
    u->has_authority = true;
    u->authority = u->address = text;
    /*!local:re2c
    (byte \ ":")* @user_end (":" @password byte*)? "@" { goto login; }
    *                                                  { return; }
    */
login:
    u->has_login = true;
    u->has_password = password != UNSET;
    u->login = slice_first(text, in.at - 1);
    u->user = slice_first(text, user_end);
    u->password = slice_from(u->login, password);
    u->address = slice_from(text, in.at);
}

static void read_until_fragment(slice text, struct url *u)
{
    struct cursor in = {.text = text};
    /*!local:re2c
    (byte \ "#")* "#" { read_target(slice_first(text, in.at - 1), u); return; }
    *                 { read_target(text, u); return; }
    */
}

static void read_from_authority(slice text, struct url *u)
{
    struct cursor in = {.text = text};
    size_t target = text.len;
    /*!stags:re2c format = "size_t @@ = UNSET;"; */
    /*!local:re2c
    (byte \ [/?#])* @target [/?#] { goto done; }
    *                             { goto done; }
    */
done:
    read_authority(slice_first(text, target), u);
    read_until_fragment(slice_from(text, target), u);
}

static void read_reference(slice text, struct url *u)
{
    struct cursor in = {.text = text};
    size_t colon = UNSET;
    /*!stags:re2c format = "size_t @@ = UNSET;"; */
    /*!local:re2c
    scheme = (byte \ [:/?#])* @colon ":";

    scheme? "//" { read_from_authority(slice_from(text, in.at), u); goto done; }
    scheme       { read_until_fragment(slice_from(text, in.at), u); goto done; }
    *            { read_until_fragment(text, u); return; }
    */
done:
    u->has_scheme = colon != UNSET;
    u->scheme = slice_first(text, u->has_scheme ? colon : 0);
    u->rest = slice_from(text, in.at);
}

/* The scheme of a server's URL is all that precedes the first "://". */
static void read_server_scheme(slice text, struct url *u)
{
    struct cursor in = {.text = text};
next:
    /*!local:re2c
    "://" { goto found; }
    byte  { goto next; }
    *     { return; }
    */
found:
    u->has_scheme = true;
    u->scheme = slice_first(text, in.at - 3);
    u->rest = slice_from(text, in.at);
}

static void read_server(slice text, struct url *u)
{
    struct cursor in = {.text = text};
    size_t target = text.len;
    /*!stags:re2c format = "size_t @@ = UNSET;"; */
    /*!local:re2c
    (byte \ "/")* @target "/" { goto done; }
    *                         { goto done; }
    */
done:
    read_authority(slice_first(text, target), u);
    read_target(slice_from(text, target), u);
}

struct url url_read(slice text, enum url_syntax syntax)
{
    struct url u = {.scheme = slice_first(text, 0), .rest = text};
    switch (syntax) {
    case URL_REFERENCE:
        read_reference(text, &u);
        break;
    case URL_FROM_AUTHORITY:
        read_from_authority(text, &u);
        break;
    case URL_SERVER:
        read_server_scheme(text, &u);
        read_server(u.rest, &u);
        break;
    case URL_WITHOUT_PATH:
        read_server_scheme(text, &u);
        read_authority(u.rest, &u);
        break;
    case URL_TARGET:
        read_target(text, &u);
        break;
    }
    return u;
}

bool url_is_scheme(slice text)
{
    struct cursor in = {.text = text};
    /*!local:re2c
    [a-zA-Z] [a-zA-Z0-9+.-]* end { return true; }
    *                            { return false; }
    */
}

static int hex_value(uint8_t c)
{
    return c <= '9' ? c - '0' : (c | 0x20) - 'a' + 10;
}

bool url_unescape(slice text, bool plus, uint8_t *out, size_t *len)
{
    struct cursor in = {.text = text};
    for (*len = 0;; ++*len) {
        const uint8_t *p = slice_ptr(text) + in.at;
        /*!local:re2c
        "%" [0-9a-fA-F]{2} { out[*len] = (uint8_t)(hex_value(p[1]) << 4 | hex_value(p[2])); continue; }
        "+"                { out[*len] = plus ? ' ' : '+'; continue; }
        byte \ "%"         { out[*len] = *p; continue; }
        end                { return true; }
        *                  { return false; }
        */
    }
}
