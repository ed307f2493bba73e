#include "server/system/advisories.h"

#include "delivery/client_info.h"
#include "delivery/event.h"
#include "server/monitor/put.h"
#include "server/wiring/settings.h"
#include "server/system/system.h"
#include <stdio.h>
#include <stdlib.h>

#define CONNECT_EVENT_TYPE    "io.nats.server.advisory.v1.client_connect"
#define DISCONNECT_EVENT_TYPE "io.nats.server.advisory.v1.client_disconnect"

static bool is_connect_event(const struct client_report *r)
{
    return r->news == CLIENT_CAME || r->news == CLIENT_LEAF;
}

static void put_event(struct server_info *s, struct delivery *d, const struct client_report *r,
                      struct codec_out *out)
{
    char stop[TIME_TEXT_MAX];
    int64_t now = env_wall_ns(d->host->env);
    struct event_head head;
    struct client_info *info = r->info;
    struct codec_json_writer w = codec_json_writer_on(out);
    info->name_tag = accounts_tag(accounts_now(&s->host->accounts), r->account);
    event_head_make(d, &head);
    if (is_connect_event(r))
        info->rtt = 0; /* A connect event omits the RTT. */
    else
        info->stop = time_text(now, stop);
    if (r->news == CLIENT_LEFT) /* Only the disconnect event uses the server's local time zone. */
        info->stop = head.time = time_text_local(now, stop);
    codec_json_object(&w);
    event_put_this_head(&head, &w, is_connect_event(r) ? CONNECT_EVENT_TYPE : DISCONNECT_EVENT_TYPE);
    server_info_put(s, &w);
    codec_json_key(&w, SLICE_LIT("client"));
    codec_json_write(&w, &client_info_table, info);
    if (!is_connect_event(r)) { /* "sent" and "received" are from the client's point of view. */
        put_msgs_and_bytes(&w, "sent", r->in_msgs, r->in_bytes);
        put_msgs_and_bytes(&w, "received", r->out_msgs, r->out_bytes);
        codec_json_put_string(&w, "reason", slice_str(r->reason));
    }
    codec_json_object_end(&w);
}

static void publish_client_event(struct server_info *s, struct delivery *d, struct account *to,
                                 const char *before, slice name, const char *after,
                                 const struct client_report *r)
{
    SCOPED_OUT subject = system_account_subject(before, name, after), json = MUST_OUT;
    if (event_is_wanted(d, to, codec_out_slice(&subject))) {
        put_event(s, d, r, &json);
        event_send(d, to, codec_out_slice(&subject), &json);
    }
}

/* Publishes LEAFNODE.CONNECT if gateways are configured. It makes the servers of other clusters switch the
 * account to interest-only mode. */
static void publish_leaf_connect(struct server_info *s, struct delivery *d, struct account *to, slice account)
{
    SCOPED_OUT subject = system_account_subject("$SYS.ACCOUNT.", account, ".LEAFNODE.CONNECT");
    SCOPED_OUT json = MUST_OUT;
    struct codec_json_writer w = codec_json_writer_on(&json);
    const struct options *o = settings_options(client_settings(s->host));
    if (o->gateway.name.len > 0 && event_is_wanted(d, to, codec_out_slice(&subject))) {
        codec_json_object(&w);
        server_info_put(s, &w);
        codec_json_put_string(&w, "acc", account);
        codec_json_object_end(&w);
        event_send(d, to, codec_out_slice(&subject), &json);
    }
}

static void report(void *ctx, struct delivery *d, const struct client_report *r)
{
    struct server_info *s = ctx;
    struct account *system = accounts_system(accounts_now(&s->host->accounts));
    if (system == NULL)
        return;
    if (r->news != CLIENT_REFUSED && r->joined)
        system_publish_connections(s, d, r->account);
    switch (r->news) {
    case CLIENT_CAME:
        publish_client_event(s, d, system, "$SYS.ACCOUNT.", r->account->name, ".CONNECT", r);
        break;
    case CLIENT_REFUSED:
        if (!r->silent)
            publish_client_event(s, d, r->account, "$SYS.ACCOUNT.CLIENT.AUTH.ERR", SLICE_EMPTY, "", r);
        publish_client_event(s, d, system, "$SYS.SERVER.", slice_str(s->identity->id), ".CLIENT.AUTH.ERR", r);
        break;
    case CLIENT_LEFT:
        publish_client_event(s, d, system, "$SYS.ACCOUNT.", r->account->name, ".DISCONNECT", r);
        break;
    case CLIENT_LEAF:
        publish_client_event(s, d, system, "$SYS.ACCOUNT.", r->account->name, ".CONNECT", r);
        publish_leaf_connect(s, d, system, r->account->name);
        break;
    }
}

void advisories_open(struct server_info *server)
{
    server->host->report = report;
    server->host->report_ctx = server;
}
