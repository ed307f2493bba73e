/* /ipqueuesz: the lengths of the internal request queues, under the names of the Go server's queues.
 *
 * midge has two such queues. Its own outgoing messages go to the connections at once, so the Go server's
 * other queues are always reported as empty. They are listed for tools that expect them. */
#include "base/container_of.h"
#include "jetstream/node/view.h"
#include "net/mailbox.h"
#include "server/monitor/view_request.h"
#include "server/monitor/stall.h"

struct options_of_queues {
    bool all;
    slice names; /* If not empty, only the queues whose name contains this text are listed. */
};

struct queues {
    struct net_task task; /* Must be the first member. */
    struct view_request *ask;
    struct js_node *node;
    struct options_of_queues options;
};

static void read_query(struct query *q, void *into)
{
    struct options_of_queues *o = into;
    o->all = query_bool(q, "all");
    o->names = query_string(q, "queues");
}

static void put_queue(struct queues *q, const char *name, size_t pending, unsigned in_progress)
{
    struct codec_json_writer *w = &q->ask->json;
    slice wanted = q->options.names;
    if ((!q->options.all && pending == 0 && in_progress == 0) ||
        (wanted.len > 0 && memmem(name, strlen(name), wanted.ptr, wanted.len) == NULL))
        return;
    put_object(w, name);
    codec_json_put_uint(w, "pending", pending);
    put_uint_if(w, "in_progress", in_progress);
    codec_json_object_end(w);
}

static void put_system_queues(struct queues *q, struct mailbox *requests)
{
    /* A request that came through the system account counts itself as in progress. */
    unsigned asking = q->ask->form == MONITOR_JSON;
    put_queue(q, "SendQ", 0, 0);
    put_queue(q, "System recvQ", mailbox_count(requests), asking);
    put_queue(q, "System recvQ Pings", 0, 0);
    put_queue(q, "System sendQ", 0, 0);
}

/* [JetStream's API loop, or any loop without JetStream] Writes the response and ends the request. */
static void write_queues(struct net_task *task, struct net_loop *l)
{
    struct queues *q = CONTAINER_OF(task, struct queues, task);
    struct view_request *a = q->ask;
    struct mailbox *requests = a->monitor->requests;
    codec_json_object(&a->json);
    if (q->node != NULL) {
        put_queue(q, "JetStream API info queue", 0, 0);
        put_queue(q, "JetStream API queue", js_view_queued_requests(q->node), 0);
    }
    if (requests != NULL)
        put_system_queues(q, requests);
    put_queue(q, "delayed API responses", 0, 0);
    codec_json_object_end(&a->json);
    view_end(a, l);
}

static void start_ipqueuesz(struct view_request *a)
{
    struct queues *q = a->view_options;
    if (q->node != NULL)
        net_post(js_view_api_loop(q->node), &q->task);
    else
        write_queues(&q->task, a->home);
}

void view_ipqueuesz(struct view_request *a)
{
    static const struct codec_json_field rows[] = {
        CODEC_JSON_FIELD(struct options_of_queues, all, "all", CODEC_JSON_T_BOOL, 0),
        CODEC_JSON_FIELD(struct options_of_queues, names, "filter", CODEC_JSON_T_STRING, 0)};
    static const struct codec_json_table table =
        CODEC_JSON_TABLE("server.IpqueueszEventOptions", struct options_of_queues, rows);
    struct queues *q = codec_arena_take(&a->arena, sizeof *q, alignof(struct queues));
    *q = (struct queues){.task = {.fn = write_queues}, .ask = a, .node = a->monitor->jetstream};
    if (!view_read_options(a, &(struct view_option_parser){.table = &table, .query = read_query},
                           &q->options))
        return;
    a->view_options = q;
    stall_check(a, STALL_API_LOOP, start_ipqueuesz, stall_refuse);
}
