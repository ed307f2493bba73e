/* Readers that the cluster, gateway and leafnodes blocks share, for the addresses, names and logins of other
 * servers. */
#include "server/config/options_read_private.h"
#include "base/address.h"
#include "base/url.h"

#include <stdlib.h>

/* Decodes the user or password of a URL. Returns false for an invalid escape, or on allocation failure. */
static bool read_login(struct opt_reader *r, slice text, slice *out)
{
    uint8_t *to = arena_alloc(r->arena, text.len + 1);
    size_t n;
    if (to == NULL || !url_unescape(text, false, to, &n))
        return false;
    to[n] = '\0';
    *out = slice_make(to, n);
    return true;
}

bool opt_read_url(struct opt_reader *r, slice text, uint16_t port, struct fabric_url *out)
{
    const struct url u = url_read(text, URL_SERVER);
    const struct address a = address_read(u.address);
    int64_t n = port;
    *out = (struct fabric_url){.scheme = u.has_scheme ? arena_copy(r->arena, u.scheme) : SLICE_EMPTY,
                               .path = arena_copy(r->arena, u.target),
                               .has_password = u.has_password,
                               .no_port = !a.has_port && port == 0};
    if ((u.has_login && !read_login(r, u.user, &out->user)) ||
        (u.has_password && !read_login(r, u.password, &out->password)))
        return false;
    if (a.has_port && (!address_read_port(a.port, PORT_PADDED, &n) || n < 0 || n > UINT16_MAX))
        return false;
    out->port = (uint16_t)n;
    out->host = arena_copy(r->arena, a.host);
    return a.host.len > 0;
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
