#include "fabric/route/route_problems.h"

#include "fabric/route/route.h"
#include "fabric/view.h"

#include <stdio.h>

/* A dial that has found this server itself is over. */
static bool is_configured(const struct known_server *s)
{
    return s->explicit && !s->extra && s->account.len == 0 && !s->dial.over;
}

static bool is_connected(const struct fabric *f, const struct known_server *s)
{
    return servers_has_route(f, s) || fabric_knows(f, s->id, s->account);
}

/* One address that never replies need not split the cluster: it can be this server's public address, or that
 * of a server which can only dial. */
void route_find_problems(const struct fabric *f, const struct finding_sink *sink)
{
    size_t configured = 0, remotes = fabric_remotes(f);
    char address[300];
    if (f == NULL)
        return;
    for (const struct known_server *s = f->servers; s != NULL; s = s->next)
        configured += is_configured(s);
    for (const struct known_server *s = f->servers; s != NULL; s = s->next) {
        if (!is_configured(s) || is_connected(f, s) ||
            !(s->dial.again || remotes == 0 || remotes + 1 < configured))
            continue;
        snprintf(address, sizeof address, "%.*s:%u", LOG_SLICE(s->url.host), s->url.port);
        sink->take(sink->ctx,
                   &(struct finding){.problem = PROBLEM_ROUTE_UNREACHABLE, .subject = slice_str(address)});
    }
}
