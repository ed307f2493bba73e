#include "server/system/user_info.h"

#include "base/container_of.h"
#include "base/must.h"
#include "delivery/client_info.h"
#include "delivery/event.h"
#include "server/monitor/monitor.h"
#include "server/monitor/problem_scan.h"
#include "server/monitor/put.h"
#include <midge/subject.h>
#include <stdatomic.h>
#include <stdlib.h>

/* Writes the member `data`. `asks` is the user that the request's header names, and `publisher` is the client
 * that sent the request. They differ only in the system account, whose clients can name any user. */
static void put_user(struct codec_json_writer *w, const struct accounts *t, const struct client_info *asks,
                     const struct client_info *publisher)
{
    put_object(w, "data");
    codec_json_put_string(w, "user", asks->user);
    codec_json_put_string(w, "account", asks->account);
    const struct account *account = accounts_find(t, asks->account);
    put_string_if(w, "account_name", account == NULL ? asks->account : accounts_tag(t, account));
    put_string_if(w, "user_name", asks->name_tag);
    if (publisher->permissions.len > 0)
        put_raw(w, "permissions", publisher->permissions);
    if (publisher->stays > 0)
        codec_json_put_int(w, "expires", publisher->stays);
    codec_json_object_end(w);
}

static bool may_requestor_see_health_problems(const struct origin *from)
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
    if (slice_eq_str(m->data, USER_INFO_WITH_PROBLEMS) && may_requestor_see_health_problems(from))
        monitor_put_problems(u->monitor, &w, asks.account);
    codec_json_object_end(&w);
}

struct scan_request {
    struct user_info *info;
    struct delivery *delivery; /* the delivery state of the requestor's loop */
    slice reply;
    slice account; /* The account whose problems the reply lists, or empty for an empty reply. */
    uint8_t bytes[];
};

static void reply_with_problems(struct user_info *u, struct delivery *d, slice reply, slice account)
{
    struct account *system = accounts_system(accounts_now(&u->server->host->accounts));
    SCOPED_OUT json = {.grow = array_grow_out};
    struct codec_json_writer w = codec_json_writer_on(&json);
    codec_json_object(&w);
    monitor_put_problems(u->monitor, &w, account);
    codec_json_object_end(&w);
    if (system != NULL)
        event_send(d, system, reply, &json);
}

static void on_scanned(void *ctx, bool is_complete)
{
    struct scan_request *r = ctx;
    atomic_store(&r->info->is_scanning, false);
    if (is_complete && !r->delivery->loop->stopping)
        reply_with_problems(r->info, r->delivery, r->reply, r->account);
    free(r);
}

/* Starts a scan for problems, and replies when it ends. Returns false if a scan is running already. */
static bool begin_health_problem_scan(struct user_info *u, struct delivery *d, slice reply, slice account)
{
    if (atomic_exchange(&u->is_scanning, true))
        return false;
    struct scan_request *r = must_malloc(sizeof *r + reply.len + account.len);
    *r = (struct scan_request){.info = u,
                               .delivery = d,
                               .reply = slice_make(r->bytes, reply.len),
                               .account = slice_make(r->bytes + reply.len, account.len)};
    memcpy(r->bytes, slice_ptr(reply), reply.len);
    memcpy(r->bytes + reply.len, slice_ptr(account), account.len);
    problem_scan(u->monitor, &(struct problem_observer){
                                 .depth = SCAN_ALL, .sink.ctx = r, .done = on_scanned, .home = d->loop});
    return true;
}

/* Forwards the request to another server, with the body "USER_INFO_OF_PEER ID REPLY ACCOUNT". */
static void forward_request_to_peer(struct delivery *d, struct account *system, const struct message *m)
{
    uint8_t room[CLIENT_INFO_ROOM];
    struct client_info asks;
    const slice id = slice_from(m->data, strlen(USER_INFO_OF_PEER));
    if (!codec_subject_is_valid(id) || memchr(slice_ptr(id), ' ', id.len) != NULL ||
        !client_info_read(m->hdr, &asks, room))
        return;
    SCOPED_OUT body = MUST_OUT;
    const slice parts[] = {m->data, SLICE_LIT(" "), m->reply, SLICE_LIT(" "), asks.account};
    for (size_t i = 0; i < countof(parts); i++)
        codec_out_put(&body, parts[i]);
    event_send(d, system, m->subject, &body);
}

/* Returns the text up to the next space, and advances *rest past that space. */
static slice next_word(slice *rest)
{
    const uint8_t *blank = memchr(slice_ptr(*rest), ' ', rest->len);
    const slice word = blank == NULL ? *rest : slice_first(*rest, (size_t)(blank - slice_ptr(*rest)));
    *rest = slice_from(*rest, word.len + (blank != NULL));
    return word;
}

static void serve_forwarded_problem_request(struct user_info *u, struct delivery *d, slice body)
{
    slice account = slice_from(body, strlen(USER_INFO_OF_PEER));
    const slice id = next_word(&account), reply = next_word(&account);
    if (slice_eq_str(id, u->server->identity->id) && codec_subject_is_valid(reply) &&
        !codec_subject_has_wildcard(reply) && !begin_health_problem_scan(u, d, reply, account))
        reply_with_problems(u, d, reply, account);
}

static enum delivery_verdict answer(struct delivery_service *s, struct delivery *d, struct origin *from,
                                    struct message *m)
{
    struct user_info *u = CONTAINER_OF(s, struct user_info, service);
    struct account *system = accounts_system(accounts_now(&u->server->host->accounts));
    const bool is_from_peer = from->from == FROM_ROUTE || from->from == FROM_GATEWAY;
    const bool names_server = slice_starts(m->data, SLICE_LIT(USER_INFO_OF_PEER));
    if (is_from_peer && names_server && m->hdr.len == 0)
        serve_forwarded_problem_request(u, d, m->data);
    if (m->reply.len == 0 || system == NULL || is_from_peer)
        return DELIVERY_YES;
    if (names_server && may_requestor_see_health_problems(from)) {
        forward_request_to_peer(d, system, m);
    } else if (!slice_eq_str(m->data, USER_INFO_SCAN) || !may_requestor_see_health_problems(from) ||
               !begin_health_problem_scan(u, d, m->reply, SLICE_EMPTY)) {
        SCOPED_OUT json = {.grow = array_grow_out};
        put_answer(u, from, m, &json);
        event_send(d, system, m->reply, &json);
    }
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
