#include "net/addr.h"

#include "base/blocking.h"

#include <arpa/inet.h>
#include <errno.h>

#define NAMES_MAX 32 /* The most addresses of one name that are considered. */

static struct sockaddr_in *in4(struct env_addr *a)
{
    return (struct sockaddr_in *)&a->sa;
}

static struct sockaddr_in6 *in6(struct env_addr *a)
{
    return (struct sockaddr_in6 *)&a->sa;
}

static bool read_literal(const char *host, struct env_addr *out)
{
    *out = (struct env_addr){.len = sizeof(struct sockaddr_in)};
    if (inet_pton(AF_INET, host, &in4(out)->sin_addr) == 1) {
        out->sa.ss_family = AF_INET;
        return true;
    }
    out->len = sizeof(struct sockaddr_in6);
    out->sa.ss_family = AF_INET6;
    return inet_pton(AF_INET6, host, &in6(out)->sin6_addr) == 1;
}

static int look_up(struct env *e, const char *host, struct env_addr *out)
{
    struct env_addr found[NAMES_MAX];
    /* Blocking is allowed here, because listeners are opened at startup, before any client is served. */
    struct blocking_policy *policy = blocking_set_policy(NULL);
    int n = env_resolve(e, host, found, NAMES_MAX), best = 0;
    blocking_set_policy(policy);
    if (n <= 0)
        return n == 0 ? -ENOENT : n;
    while (best < n && found[best].sa.ss_family != AF_INET)
        best++;
    *out = found[best < n ? best : 0];
    return 0;
}

int net_addr_to_listen(struct env *e, const char *host, uint16_t port, struct env_addr *out)
{
    int err = read_literal(host, out) ? 0 : look_up(e, host, out);
    if (err < 0)
        return err;
    net_addr_set_port(out, port);
    return 0;
}

void net_addr_set_port(struct env_addr *a, uint16_t port)
{
    if (a->sa.ss_family == AF_INET6)
        in6(a)->sin6_port = htons(port);
    else
        in4(a)->sin_port = htons(port);
}

uint16_t net_addr_port(const struct env_addr *a)
{
    return ntohs(a->sa.ss_family == AF_INET6 ? ((const struct sockaddr_in6 *)&a->sa)->sin6_port
                                             : ((const struct sockaddr_in *)&a->sa)->sin_port);
}

void net_addr_text(const struct env_addr *a, char text[NET_ADDR_TEXT])
{
    const struct in6_addr *six = &((const struct sockaddr_in6 *)&a->sa)->sin6_addr;
    if (a->sa.ss_family != AF_INET6)
        inet_ntop(AF_INET, &((const struct sockaddr_in *)&a->sa)->sin_addr, text, NET_ADDR_TEXT);
    else if (IN6_IS_ADDR_V4MAPPED(six))
        inet_ntop(AF_INET, &six->s6_addr[12], text, NET_ADDR_TEXT);
    else
        inet_ntop(AF_INET6, six, text, NET_ADDR_TEXT);
}

bool net_addr_is_literal(const char *host)
{
    struct in6_addr any;
    return inet_pton(AF_INET, host, &any) == 1 || inet_pton(AF_INET6, host, &any) == 1;
}
