/* Closes a busy client between two requests, so that each request that the server has read gets its reply.
 *
 * The server cannot tell which requests of a client are still open. But a stream or a service replies in
 * order. So an internal subscription watches for the reply to a retiring client's next request. Until that
 * reply, a further request stays unread, as it would after the close. Many clients send their next request as
 * soon as they have the reply, before they could notice a close, and would then wait for their timeout. So
 * the connection closes only after a short silence, unless the client has had none for ACTIVE_NS. */
#include "client/client_private.h"
#include "base/must.h"
#include "delivery/internal_sub.h"

#include <stdlib.h>

#define MS INT64_C(1000000)

#define ACTIVE_NS (250 * MS) /* A client that was silent for longer has no reply to wait for. */
#define REPLY_NS  (500 * MS) /* the longest wait for the reply to the last request */
#define SILENT_NS (5 * MS)   /* the silence after a reply, in addition to the round trip */

struct last_request {
    struct internal_sub box; /* must be first */
    struct client *client;
    struct account *account; /* A reference to the account in which the reply is expected. */
    struct sub *sub;
    struct net_timer timer;
    bool has_reply;
};

bool client_retire(struct client *c)
{
    int64_t now = c->conn.loop->now;
    if (c->retired_at == 0)
        c->retired_at = now;
    return c->last_request != NULL || (c->speech == NULL && c->in_msgs > 0 &&
                                       now - c->last_active < ACTIVE_NS && now - c->retired_at < ACTIVE_NS);
}

bool client_is_retiring(const struct client *c)
{
    return c->retired_at != 0;
}

bool client_has_open_request(const struct client *c)
{
    return c->speech != NULL && c->speech->has_open_request != NULL && c->speech->has_open_request(c);
}

static void close_now(void *ctx)
{
    const struct last_request *r = ctx;
    client_close(r->client, CLOSE_SHUTDOWN);
}

static bool on_reply(struct internal_sub *box, const struct internal_msg *)
{
    struct last_request *r = (struct last_request *)box;
    const struct client *c = r->client;
    struct net_loop *l = c->conn.loop;
    int64_t silence_ends = l->now + c->rtt + SILENT_NS;
    r->has_reply = true;

    net_arm(l, &r->timer, silence_ends < c->retired_at + ACTIVE_NS ? silence_ends : l->now, close_now, r);
    return true;
}

void client_forget_last_request(struct client *c)
{
    struct last_request *r = c->last_request;
    if (r == NULL)
        return;
    c->last_request = NULL;
    net_disarm(c->conn.loop, &r->timer);
    if (r->sub != NULL)
        internal_sub_unsubscribe(&r->box, r->account, r->sub);
    account_unref(r->account, &c->conn.loop->reader);
    internal_sub_free(&r->box, NULL);
}

/* Subscribes to the reply subject of the client's last request, so that the connection closes only after the
 * reply. If that subject is invalid, the server does not wait for the reply. */
static void watch_for_reply_to_last_request(struct client *c, slice reply)
{
    struct net_loop *l = c->conn.loop;
    struct last_request *r = must_calloc(1, sizeof *r);
    internal_sub_init(&r->box, client_delivery(c), 1, SIZE_MAX, on_reply);
    r->client = c;
    r->account = account_ref(c->principal.account);
    r->sub = internal_sub_subscribe(&r->box, r->account, reply, SLICE_EMPTY, 0);
    c->last_request = r;
    if (r->sub == NULL)
        client_forget_last_request(c);
    else
        net_arm(l, &r->timer, l->now + REPLY_NS, close_now, r);
}

/* Returns whether the publish is a request whose reply the server waits for before it closes the client. A
 * pull request does not count, because it may wait for a long time and changes nothing until it gets a
 * message. */
static bool is_request(const struct codec_client_pub *pub)
{
    return pub->reply.len > 0 && codec_subject_is_literal(pub->reply) &&
           !permissions_reserved_reply(pub->reply) &&
           memmem(slice_ptr(pub->subject), pub->subject.len, ".MSG.NEXT.", sizeof ".MSG.NEXT." - 1) == NULL;
}

bool client_retiring_admits(struct client *c, const struct codec_client_pub *pub)
{
    if (!is_request(pub))
        return true;
    if (c->last_request != NULL &&
        (!c->last_request->has_reply || c->conn.loop->now - c->retired_at >= ACTIVE_NS)) {
        net_conn_park(&c->conn);
        return false;
    }
    client_forget_last_request(c);
    watch_for_reply_to_last_request(c, pub->reply);
    return true;
}
