/* What the cluster, gateway and leafnodes blocks read in the same way: addresses, names and logins of other
 * servers. */
#include "server/config/options_read_private.h"

#include <stdlib.h>

static int hex(uint8_t c)
{
    return c >= '0' && c <= '9'                     ? c - '0'
           : (c | 0x20) >= 'a' && (c | 0x20) <= 'f' ? (c | 0x20) - 'a' + 10
                                                    : -1;
}

/* A name or password of a URL: %21 stands for an exclamation mark. false: a % stands for nothing. */
static bool read_login(struct opt_reader *r, slice text, slice *out)
{
    uint8_t *to = arena_alloc(r->arena, text.len + 1);
    size_t n = 0;
    if (to == NULL)
        return false;
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.ptr[i];
        if (c == '%') {
            int high = text.len - i > 2 ? hex(text.ptr[i + 1]) : -1,
                low = high < 0 ? -1 : hex(text.ptr[i + 2]);
            if (low < 0)
                return false;
            c = (uint8_t)(high << 4 | low);
            i += 2;
        }
        to[n++] = c;
    }
    to[n] = '\0';
    *out = slice_make(to, n);
    return true;
}

/* [scheme://][user[:password]@]host[:port], with an IPv6 host in brackets. false: it is none. */
bool opt_read_url(struct opt_reader *r, slice text, uint16_t port, struct fabric_url *out)
{
    const uint8_t *at = memmem(text.ptr, text.len, "://", 3);
    slice rest = at == NULL ? text : slice_from(text, (size_t)(at - text.ptr) + 3);
    const uint8_t *slash = rest.len == 0 ? NULL : memchr(rest.ptr, '/', rest.len);
    slice path = slash == NULL ? SLICE_EMPTY : slice_from(rest, (size_t)(slash - rest.ptr));
    rest.len -= path.len;
    const uint8_t *who = rest.len == 0 ? NULL : memrchr(rest.ptr, '@', rest.len);
    *out = (struct fabric_url){
        .scheme = at == NULL ? SLICE_EMPTY : arena_copy(r->arena, slice_first(text, (size_t)(at - text.ptr))),
        .path = arena_copy(r->arena, path),
        .port = port};
    if (who != NULL) {
        slice user = slice_first(rest, (size_t)(who - rest.ptr));
        const uint8_t *colon = user.len == 0 ? NULL : memchr(user.ptr, ':', user.len);
        out->has_password = colon != NULL;
        if (!read_login(r, colon == NULL ? user : slice_first(user, (size_t)(colon - user.ptr)),
                        &out->user) ||
            (colon != NULL &&
             !read_login(r, slice_from(user, (size_t)(colon - user.ptr) + 1), &out->password)))
            return false;
        rest = slice_from(rest, user.len + 1);
    }
    const uint8_t *colon = rest.len == 0 ? NULL : memrchr(rest.ptr, ':', rest.len);
    bool v6 = rest.len > 0 && rest.ptr[0] == '[';
    if (colon != NULL && (!v6 || colon[-1] == ']')) {
        slice number = arena_copy(r->arena, slice_from(rest, (size_t)(colon - rest.ptr) + 1));
        char *end;
        long n = number.len == 0 ? -1 : strtol((const char *)number.ptr, &end, 10);
        if (n < 0 || n > UINT16_MAX || *end != '\0')
            return false;
        out->port = (uint16_t)n;
        rest.len = (size_t)(colon - rest.ptr);
    } else {
        out->no_port = port == 0;
    }
    if (v6)
        rest = rest.len > 2 ? slice_make(rest.ptr + 1, rest.len - 2) : SLICE_EMPTY;
    out->host = arena_copy(r->arena, rest);
    return rest.len > 0;
}

bool opt_is_repeated(struct opt_reader *r, const struct cfg_list *list, size_t at, const char *what)
{
    size_t i = 0;
    while (!slice_eq(list->items[i]->string, list->items[at]->string))
        i++;
    if (i < at)
        opt_warning(r, list->items[at], "invalid use of field %s: Duplicate %s entry detected",
                    opt_quote(r, list->items[at]->string), what);
    return i < at;
}

bool opt_read_cluster_name(struct opt_reader *r, const struct cfg_value *v, const char *block, slice *out)
{
    slice name;
    if (!opt_string(r, v, &name))
        return false;
    if (memchr(name.ptr, ' ', name.len) != NULL)
        opt_error(r, v, "%s name cannot contain spaces", block);
    else if (slice_eq_str(name, "_"))
        opt_error(r, v, "cluster name is reserved");
    else
        *out = name;
    return true;
}

bool opt_check_peer_login(struct opt_reader *r, const struct cfg_value *v, const char *block,
                          const struct opt_login *login)
{
    const char *fault = login->users     ? "allow multiple users"
                        : login->token   ? "support tokens"
                        : login->callout ? "support callouts"
                                         : NULL;
    if (fault != NULL)
        opt_error(r, v, "%s authorization does not %s", block, fault);
    return fault == NULL;
}
