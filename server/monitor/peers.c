/* The monitoring views of routes (/routez) and of leaf nodes (/leafz). */
#include "fabric/view.h"
#include "server/monitor/remote_subs.h"

struct peers_options {
    bool subs, subs_detail;
    slice account;
};

#define ROW(member, key, type) CODEC_JSON_FIELD(struct peers_options, member, key, type, 0)
#define OPTIONS(go_name, rows, read)                                                                 \
    {.table = &(const struct codec_json_table)CODEC_JSON_TABLE(go_name, struct peers_options, rows), \
     .query = (read)}

/* ---- routez ---- */

static const struct codec_json_field route_rows[] = {
    ROW(subs, "subscriptions", CODEC_JSON_T_BOOL),
    ROW(subs_detail, "subscriptions_detail", CODEC_JSON_T_BOOL),
};

static void read_routez(struct query *q, void *into)
{
    struct peers_options *o = into;
    o->subs = query_subs(q, &o->subs_detail);
}

static const struct view_option_parser routez = OPTIONS("server.RoutezEventOptions", route_rows, read_routez);

static void put_subjects_of(struct codec_json_writer *w, const char *key, const struct permission_list *list)
{
    if (list->count == 0)
        return;
    put_array(w, key);
    for (size_t i = 0; i < list->count; i++)
        codec_json_string(w, list->items[i].subject);
    codec_json_array_end(w);
}

/* Writes this server's import or export permissions for routes. */
static void put_rules(struct codec_json_writer *w, const char *key, const struct permission_rules *rules)
{
    if (rules->allow.count + rules->deny.count == 0)
        return;
    put_object(w, key);
    put_subjects_of(w, "allow", &rules->allow);
    put_subjects_of(w, "deny", &rules->deny);
    codec_json_object_end(w);
}

struct routez {
    struct view_request *ask;
    struct remote_subs *wanted;
};

static void put_route(void *ctx, const struct route_view *v)
{
    const struct routez *z = ctx;
    struct view_request *a = z->ask;
    struct codec_json_writer *w = &a->json;
    int64_t now = env_wall_ns(a->monitor->config.host->env);
    codec_json_object(w);
    codec_json_put_uint(w, "rid", v->rid);
    codec_json_put_string(w, "remote_id", v->remote_id);
    codec_json_put_string(w, "remote_name", v->remote_name);
    codec_json_put_bool(w, "did_solicit", v->did_solicit);
    codec_json_put_bool(w, "is_configured", v->is_configured);
    codec_json_put_string(w, "ip", v->ip);
    codec_json_put_uint(w, "port", v->port);
    put_local_time(w, "start", v->started);
    put_local_time(w, "last_activity", v->last_activity);
    if (v->rtt > 0)
        put_rtt(w, "rtt", v->rtt);
    put_uptime(w, "uptime", now - v->started);
    put_uptime(w, "idle", now - v->last_activity);
    if (v->may_import.len > 0)
        put_raw(w, "import", v->may_import);
    if (v->may_export.len > 0)
        put_raw(w, "export", v->may_export);
    codec_json_put_uint(w, "pending_size", v->pending);
    codec_json_put_uint(w, "in_msgs", v->in_msgs);
    codec_json_put_uint(w, "out_msgs", v->out_msgs);
    codec_json_put_uint(w, "in_bytes", v->in_bytes);
    codec_json_put_uint(w, "out_bytes", v->out_bytes);
    codec_json_put_uint(w, "subscriptions", v->subscriptions);
    remote_subs_put(z->wanted, v->rid, 0);
    put_string_if(w, "account", v->account);
    put_string_if(w, "compression", v->compression);
    codec_json_object_end(w);
}

static void write_routez(struct view_request *a, struct remote_subs *wanted)
{
    struct routez z = {a, wanted};
    struct codec_json_writer *w = &a->json;
    codec_json_object(w);
    codec_json_put_string(w, "server_id", slice_str(a->monitor->config.identity->id));
    codec_json_put_string(w, "server_name", client_settings(a->monitor->config.host)->info.server_name);
    put_time(w, "now", env_wall_ns(a->monitor->config.host->env));
    const struct permissions_config *p = view_server_options(a)->cluster.permissions;
    if (p != NULL) {
        put_rules(w, "import", &p->publish);
        put_rules(w, "export", &p->subscribe);
    }
    codec_json_put_uint(w, "num_routes", fabric_routes(a->monitor->fabric));
    put_array(w, "routes");
    fabric_each_route(a->monitor->fabric, put_route, &z);
    codec_json_array_end(w);
    codec_json_object_end(w);
}

void view_routez(struct view_request *a)
{
    static const struct remote_subs_options subs = {.kind = DELIVERY_ROUTE,
                                                    .depth = 3,
                                                    .write = write_routez},
                                            detail = {.kind = DELIVERY_ROUTE,
                                                      .depth = 3,
                                                      .write = write_routez,
                                                      .detail = true,
                                                      .put_sid = route_put_sid};
    struct peers_options o = {.subs = false};
    if (!view_read_options(a, &routez, &o))
        return;
    view_count_request(a, MONITOR_ROUTEZ);
    if ((o.subs || o.subs_detail) && remote_subs_are_shown(a)) {
        remote_subs_serve(a, o.subs_detail ? &detail : &subs);
        return;
    }
    write_routez(a, NULL);
    view_end(a, a->home);
}

/* ---- leafz ---- */

static const struct codec_json_field leaf_rows[] = {
    ROW(subs, "subscriptions", CODEC_JSON_T_BOOL),
    ROW(account, "account", CODEC_JSON_T_STRING),
};

static void read_leafz(struct query *q, void *into)
{
    struct peers_options *o = into;
    o->subs = query_bool(q, "subs"); /* /leafz does not support subs=detail. */
    o->account = query_string(q, "acc");
}

static const struct view_option_parser leafz = OPTIONS("server.LeafzEventOptions", leaf_rows, read_leafz);

static void put_subjects(struct codec_json_writer *w, const struct leaf_view *v)
{
    if (v->subjects.len == 0 || !codec_out_ok(&v->subjects))
        return;
    put_array(w, "subscriptions_list");
    for (size_t at = 0; at < v->subjects.len;) {
        slice subject = slice_str((const char *)v->subjects.ptr + at);
        codec_json_string(w, subject);
        at += subject.len + 1;
    }
    codec_json_array_end(w);
}

static void put_leaf(struct codec_json_writer *w, const struct leaf_view *v)
{
    codec_json_object(w);
    codec_json_put_uint(w, "id", v->lid);
    codec_json_put_string(w, "name", slice_str(v->name));
    codec_json_put_bool(w, "is_spoke", v->is_spoke);
    put_true(w, "is_isolated", v->is_isolated);
    codec_json_put_string(w, "account", v->account);
    codec_json_put_string(w, "ip", slice_str(v->ip));
    codec_json_put_uint(w, "port", v->port);
    if (v->rtt > 0)
        put_rtt(w, "rtt", v->rtt);
    codec_json_put_uint(w, "in_msgs", v->in_msgs);
    codec_json_put_uint(w, "out_msgs", v->out_msgs);
    codec_json_put_uint(w, "in_bytes", v->in_bytes);
    codec_json_put_uint(w, "out_bytes", v->out_bytes);
    codec_json_put_uint(w, "subscriptions", v->subscriptions);
    put_subjects(w, v);
    put_string_if(w, "compression", v->compression);
    put_true(w, "websocket", v->websocket);
    if (v->proxy[0] != '\0') {
        put_object(w, "proxy");
        codec_json_put_string(w, "key", slice_str(v->proxy));
        codec_json_object_end(w);
    }
    codec_json_object_end(w);
}

/* [job] Writes the list of leaf nodes. It runs in a job, because one leaf node may have a million
 * subscriptions. */
static void write_leafz(void *ctx)
{
    struct view_request *a = ctx;
    const struct peers_options *o = a->view_options;
    struct codec_json_writer *w = &a->json;
    struct leaf_view *list;
    size_t count;
    if (!fabric_leaf_views(a->monitor->fabric, o->account, o->subs && remote_subs_are_shown(a), &list,
                           &count))
        codec_out_room(&a->text.out, TEXT_MAX + 1); /* Marks the output as failed. */
    codec_json_put_uint(w, "leafnodes", count);
    put_array(w, "leafs");
    for (size_t i = 0; i < count; i++)
        put_leaf(w, &list[i]);
    fabric_free_leaf_views(list, count);
    codec_json_array_end(w);
    codec_json_object_end(w);
}

void view_leafz(struct view_request *a)
{
    struct peers_options *o = codec_arena_take(&a->arena, sizeof *o, alignof(struct peers_options));
    *o = (struct peers_options){.subs = false};
    view_count_request(a, MONITOR_LEAFZ);
    if (!view_read_options(a, &leafz, o))
        return;
    if (a->account.len > 0)
        o->account = a->account;
    a->view_options = o;
    codec_json_object(&a->json);
    view_put_server(a);
    view_end_in_job(a, a->home, write_leafz, a);
}
