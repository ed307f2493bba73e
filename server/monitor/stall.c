#include "server/monitor/stall.h"

#include "base/must.h"
#include "jetstream/node/view.h"
#include "net/await.h"

#include <stdlib.h>

struct check {
    struct view_request *ask;
    void (*running)(struct view_request *a);
    void (*stalled)(struct view_request *a);
};

static void on_checked(void *ctx, bool stalled)
{
    const struct check c = *(struct check *)ctx;
    free(ctx);
    (stalled ? c.stalled : c.running)(c.ask);
}

void stall_check(struct view_request *a, enum stall_scope scope, void (*running)(struct view_request *a),
                 void (*stalled)(struct view_request *a))
{
    const struct js_node *node = a->monitor->jetstream;
    if (node == NULL) {
        running(a);
        return;
    }
    struct check *c = must_malloc(sizeof *c);
    struct net_loop *api = js_view_api_loop(node);
    *c = (struct check){.ask = a, .running = running, .stalled = stalled};
    if (scope == STALL_API_LOOP)
        net_await(a->home, api, 1, on_checked, c);
    else
        net_await(a->home, api->group->loops, api->group->count, on_checked, c);
}

void stall_refuse(struct view_request *a)
{
    view_fail(a, a->home, 503, STALL_TEXT);
}
