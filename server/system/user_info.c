#include "server/system/user_info.h"

#include "base/container_of.h"
#include "base/must.h"
#include "delivery/client_info.h"
#include "delivery/event.h"
#include "server/monitor/monitor.h"
#include "server/monitor/problem_scan.h"
#include <stdatomic.h>
#include <stdlib.h>

static void put_if(struct codec_json_writer *w, const char *key, slice value)
{
    if (value.len > 0)
        codec_json_put_string(w, key, value);
}

/* Writes the member `data`. `asks` is the user that the request's header names, and `publisher` is the client
 * that sent the request. They differ only in the system account, whose clients can name any user. */
static void put_user(struct codec_json_writer *w, const struct accounts *t, const struct client_info *asks,
                     const struct client_info *publisher)
{
    codec_json_key(w, SLICE_LIT("data"));
    codec_json_object(w);
    codec_json_put_string(w, "user", asks->user);
    codec_json_put_string(w, "account", asks->account);
    const struct account *account = accounts_find(t, asks->account);
    put_if(w, "account_name", account == NULL ? asks->account : accounts_tag(t, account));
    put_if(w, "user_name", asks->name_tag);
    if (publisher->permissions.len > 0) {
        codec_json_key(w, SLICE_LIT("permissions"));
        codec_json_raw(w, publisher->permissions);
    }
    if (publisher->stays > 0)
        codec_json_put_int(w, "expires", publisher->stays);
    codec_json_object_end(w);
}

static bool may_see_problems(const struct origin *from)
{
    struct client_info publisher = {.rtt = 0};
    if (from->from != FROM_CLIENT || from->client == NULL)
        return false;
    from->client->tell(from->client, &publisher);
    return publisher.permissions.len == 0;
}

static void put_answer(struct user_info *u, const struct origin *from, const struct message *m,
                       struct codec_out *out)
{
    uint8_t room[CLIENT_INFO_ROOM];
    struct client_info asks, publisher = {.rtt = 0};
    client_info_read(m->hdr, &asks, room); /* Without a readable header, `asks` stays empty. */
    if (from->client != NULL)
        from->client->tell(from->client, &publisher);
    struct codec_json_writer w = codec_json_writer_on(out);
    codec_json_object(&w);
    server_info_put(u->server, &w);
    put_user(&w, accounts_now(&u->server->host->accounts), &asks, &publisher);
    if (slice_eq_str(m->data, USER_INFO_WITH_PROBLEMS) && may_see_problems(from))
        monitor_put_problems(u->monitor, &w, asks.account);
    codec_json_object_end(&w);
}

struct scan_request {
    struct user_info *info;
    struct delivery *delivery; /* of the requestor's loop */
    size_t reply_len;
    uint8_t reply[];
};

static void on_scanned(void *ctx, bool is_complete)
{
    struct scan_request *r = ctx;
    atomic_store(&r->info->is_scanning, false);
    if (is_complete && !r->delivery->loop->stopping) {
        struct account *system = accounts_system(accounts_now(&r->info->server->host->accounts));
        uint8_t room[2];
        struct codec_out json = codec_out_on(room, sizeof room);
        codec_out_put(&json, SLICE_LIT("{}"));
        if (system != NULL)
            event_send(r->delivery, system, slice_make(r->reply, r->reply_len), &json);
    }
    free(r);
}

/* Starts a scan whose end sends the reply. Returns false if one is running already. */
static bool begin_scan(struct user_info *u, struct delivery *d, slice reply)
{
    if (atomic_exchange(&u->is_scanning, true))
        return false;
    struct scan_request *r = must_malloc(sizeof *r + reply.len);
    *r = (struct scan_request){.info = u, .delivery = d, .reply_len = reply.len};
    memcpy(r->reply, reply.ptr, reply.len);
    problem_scan(u->monitor, &(struct problem_observer){
                                 .depth = SCAN_ALL, .sink.ctx = r, .done = on_scanned, .home = d->loop});
    return true;
}

static enum delivery_verdict answer(struct delivery_service *s, struct delivery *d, struct origin *from,
                                    struct message *m)
{
    struct codec_out json = {.grow = delivery_text_grow};
    struct account *system =
        accounts_system(accounts_now(&CONTAINER_OF(s, struct user_info, service)->server->host->accounts));
    if (m->reply.len == 0 || system == NULL || from->from == FROM_ROUTE || from->from == FROM_GATEWAY)
        return DELIVERY_YES;
    if (slice_eq_str(m->data, USER_INFO_SCAN) && may_see_problems(from) &&
        begin_scan(CONTAINER_OF(s, struct user_info, service), d, m->reply))
        return DELIVERY_YES;
    put_answer(CONTAINER_OF(s, struct user_info, service), from, m, &json);
    event_send(d, system, m->reply, &json);
    free(json.ptr);
    return DELIVERY_YES;
}

bool user_info_open(struct user_info *u, struct server_info *server, struct epoch_reader *r)
{
    struct account *system = accounts_system(accounts_now(&server->host->accounts));
    *u = (struct user_info){.service = {.take = answer}, .server = server};
    if (system == NULL)
        return true;
    struct sub *s =
        sub_new(SLICE_LIT("$SYS.REQ.USER.*.INFO"), SLICE_EMPTY, SLICE_EMPTY, (struct sub_target *)u);
    if (s == NULL)
        return false;
    delivery_set_kind(s, DELIVERY_SERVICE);
    if (sublist_insert(system->sublist, r, s) == 0)
        return true;
    sub_free(s);
    return false;
}
