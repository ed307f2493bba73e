/* An account's link to the leader of $MQTT_msgs, which serves the queues of its sessions. One subscription
 * takes the deliveries for all sessions on this server, and one ping finds a change of leader for all. */
#include "mqtt/session/session.h"

#include "base/must.h"
#include "delivery/withheld.h"
#include <midge/ack.h>
#include <stdio.h>
#include <stdlib.h>

#define PING_TIMEOUT    (3 * NS_PER_SECOND / 2)
#define LOOKUP_INTERVAL (10 * NS_PER_SECOND)
#define SEVERAL_LINKS   UINT64_MAX

enum { ADDRESS_PREFIX = sizeof QUEUES_ADDRESS - 1 };

/* ---- the address ---- */

bool mqtt_link_learn(struct mqtt_account *a, const struct mqtt_js_response *info)
{
    slice address = info->state.queues.address;
    if ((info->has_error || !info->has_state) && !mqtt_stream_is_gone(a, info))
        return false;
    bool valid = slice_starts(address, SLICE_LIT(QUEUES_ADDRESS)) &&
                 queue_name_is_valid(slice_from(address, ADDRESS_PREFIX));
    a->link.store = (uint32_t)info->state.queues.store;
    atomic_store(&a->link.address, valid ? get_u64(address.ptr + ADDRESS_PREFIX) : 0);
    return true;
}

slice mqtt_link_subject(const struct mqtt_account *a, const char *verb, char out[MQTT_NAME])
{
    uint8_t name[QUEUE_NAME];
    struct codec_out subject = codec_out_on(out, MQTT_NAME);
    put_u64(name, atomic_load(&a->link.address));
    codec_out_put(&subject, SLICE_LIT(QUEUES_ADDRESS));
    codec_out_put(&subject, slice_make(name, sizeof name));
    codec_out_byte(&subject, '.');
    codec_out_put(&subject, slice_str(verb));
    return name[0] == 0 ? SLICE_EMPTY : codec_out_slice(&subject);
}

void mqtt_link_ack(struct mqtt_account *a, struct net_loop *l, const struct queue_ack *ack)
{
    char subject[MQTT_NAME];
    SCOPED_BUF body = {0};
    queue_ack_write(&body, ack);
    if (!body.failed) /* After an allocation failure, the queue's next probe requests the ack again. */
        mqtt_publish_internal(a, l, mqtt_link_subject(a, "ack", subject), SLICE_EMPTY, buf_view(&body));
}

/* ---- requests in parts ---- */

/* Unlike a route, a leaf connection enforces max_payload. */
static size_t max_queue_request_size(const struct mqtt_account *a)
{
    enum { LEAST = 64 }; /* a smaller limit would leave no room for a part's header */
    const int64_t limit = client_settings(a->host->clients)->max_payload;
    return a->store_is_remote && limit >= LEAST ? (size_t)limit : SIZE_MAX;
}

/* The hub's max_payload may be lower than this server's, so requests with long permissions are split. */
static bool should_split_request(const struct mqtt_account *a, size_t size)
{
    return size > max_queue_request_size(a) ||
           (a->store_is_remote && size > (size_t)2 * QUEUE_SHORT_RULES_MAX);
}

const char *mqtt_link_split_open_request(struct mqtt_account *a, struct net_loop *l, struct byte_buf *body)
{
    enum { PART_MAX = 2048 };
    const size_t half = max_queue_request_size(a) / 2, size = half < PART_MAX ? half : PART_MAX;
    struct queue_part part = {.total = body->len};
    struct byte_buf piece = {0};
    char subject[MQTT_NAME];
    if (body->failed || body->ptr == NULL || !should_split_request(a, body->len))
        return "open";
    env_random(l->env, &part.request, sizeof part.request);
    for (; part.offset < part.total && !piece.failed; part.offset += size) {
        if (piece.len > 0)
            mqtt_publish_internal(a, l, mqtt_link_subject(a, "part", subject), SLICE_EMPTY, buf_view(&piece));
        part.bytes = slice_first(slice_from(buf_view(body), (size_t)part.offset), size);
        piece.len = 0;
        queue_write_request_part(&piece, &part);
    }
    buf_free(body);
    *body = piece;
    return "part";
}

/* ---- pings ---- */

void mqtt_link_opened(struct mqtt_account *a, uint64_t id)
{
    if (atomic_load(&a->link.id) != id)
        atomic_store(&a->link.id, SEVERAL_LINKS);
}

struct mqtt_request mqtt_link_ping(const struct mqtt_account *a, char subject[MQTT_NAME])
{
    return (struct mqtt_request){.kind = "QR",
                                 .subject = mqtt_link_subject(a, "ping", subject),
                                 .body = slice_str(a->link.inbox),
                                 .timeout = PING_TIMEOUT};
}

static void on_pong(void *ctx, const struct mqtt_reply *reply)
{
    struct mqtt_account *a = ctx;
    SCOPED_RESPONSE answer;
    bool ok = mqtt_parse_response(reply, &answer) && answer.link != 0;
    if (!ok)
        a->link.in_doubt = true;
    else if (atomic_exchange(&a->link.id, answer.link) != answer.link)
        mqtt_signal_all(a, MQTT_SIGNAL_LINK, answer.link);
    if (ok) {
        a->link.store = (uint32_t)answer.store;
        mqtt_restore_queues(a, &a->host->clients->loops->loops[0], &answer, NULL);
    }
}

static void on_lookup(void *ctx, const struct mqtt_reply *reply)
{
    struct mqtt_account *a = ctx;
    SCOPED_RESPONSE answer;
    mqtt_parse_response(reply, &answer);
    if (mqtt_link_learn(a, &answer) && !mqtt_link_is_known(a) && a->link.readers > 0)
        mqtt_signal_all(a, MQTT_SIGNAL_LINK, 0);
}

/* Pings the leader that serves the queues, and looks up their address if it is unknown or in doubt. A request
 * that cannot be sent is left to the next call. */
void mqtt_link_tick(struct mqtt_account *a, struct net_loop *l)
{
    char subject[MQTT_NAME];
    const struct mqtt_request ping = mqtt_link_ping(a, subject);
    if (a->link.store != 0 && !a->store_is_remote &&
        (a->host->alone || mqtt_settings_now(a->host).is_clustered))
        a->host->events->needs_relay(a, l);
    bool may_lack_queues = !a->host->alone || a->link.restored == 0;
    if (a->link.readers > 0 || (mqtt_link_is_known(a) && may_lack_queues))
        (void)mqtt_send_request(a, l, &ping, on_pong, a);
    bool wanted = a->link.in_doubt || (!mqtt_link_is_known(a) && !a->host->uses_consumers);
    if (wanted && l->now >= a->link.lookup_at && mqtt_send_request(a, l, &MQTT_LINK_LOOKUP, on_lookup, a)) {
        a->link.in_doubt = false;
        a->link.lookup_at = l->now + LOOKUP_INTERVAL;
    }
}

/* ---- deliveries ---- */

struct arrival {
    struct net_task task;
    struct mqtt_account *account;
    struct mqtt_session *session; /* A reference to the session, or NULL if it is not open on this server. */
    struct mqtt_delivery delivery;
    uint8_t name[QUEUE_NAME];
};

static void run_arrival(struct net_task *task, struct net_loop *l)
{
    struct arrival *a = CONTAINER_OF(task, struct arrival, task);
    if (a->session == NULL) { /* The queue has not learned that its session has left. */
        mqtt_link_ack(a->account, l,
                      &(struct queue_ack){.name = slice_make(a->name, QUEUE_NAME),
                                          .ticket = a->delivery.ticket,
                                          .leaves = true});
    } else {
        mqtt_reader_on_delivery(a->session, &a->delivery);
        atomic_fetch_sub(&a->session->order.ahead, 1);
        mqtt_session_drop(a->session);
    }
    mqtt_message_drop(a->delivery.message);
    free(a);
}

static void run_step_down_notice(struct net_task *task, struct net_loop *l)
{
    struct arrival *a = CONTAINER_OF(task, struct arrival, task);
    mqtt_link_tick(a->account, l);
    free(a);
}

/* [any loop] Handles the notice that the leader has stepped down. If the notice is dropped, the next tick
 * detects the change. */
static enum delivery_verdict post_step_down_notice(struct mqtt_account *account)
{
    struct arrival *a = must_malloc(sizeof *a);
    *a = (struct arrival){.task = {.fn = run_step_down_notice}, .account = account};
    net_post(&account->host->clients->loops->loops[0], &a->task);
    return DELIVERY_YES;
}

static struct mqtt_session *find_session(struct mqtt_account *a, slice hash)
{
    pthread_mutex_lock(&a->lock);
    struct mqtt_session *s = table_get(&a->sessions, hash);
    if (s != NULL)
        atomic_fetch_add(&mqtt_session_ref(s)->order.ahead, 1);
    pthread_mutex_unlock(&a->lock);
    return s;
}

/* [any loop] Posts a delivery to its session's loop. A dropped delivery leaves a gap, which the session
 * repairs. */
static enum delivery_verdict on_queue_delivery(struct delivery_service *service, struct delivery *d,
                                               struct origin *, struct message *m)
{
    struct mqtt_account *account = CONTAINER_OF(service, struct mqtt_account, link.service);
    struct codec_ack_reply ack;
    slice subject = message_shown(m);
    if (m->reply.len == 0)
        return post_step_down_notice(account);
    if (!codec_ack_reply_read(m->reply, &ack) || ack.consumer.len != QUEUE_NAME)
        return DELIVERY_NO;
    struct arrival *a = must_malloc(sizeof *a);
    *a = (struct arrival){.task = {.fn = run_arrival},
                          .account = account,
                          .delivery = {.ticket = ack.delivered,
                                       .seq = ack.stream_seq,
                                       .number = ack.consumer_seq,
                                       .newest = ack.pending}};
    if (!placeholder_read(m, &a->delivery.size))
        a->delivery.size = (uint32_t)message_size(m);
    memcpy(a->name, ack.consumer.ptr, QUEUE_NAME);
    if (slice_starts(subject, SLICE_LIT(QUEUES_TOPICS))) {
        a->delivery.message = mqtt_message_new(slice_from(subject, sizeof QUEUES_TOPICS - 1), m->hdr, m->data,
                                               mqtt_stored_qos(m->hdr));
        if (a->delivery.message == NULL) {
            free(a);
            return DELIVERY_NO;
        }
    }
    a->session = find_session(account, ack.consumer);
    net_post(a->session != NULL ? a->session->loop : net_connection_loop(d->loop), &a->task);
    return DELIVERY_YES;
}

bool mqtt_link_open(struct mqtt_account *a, struct epoch_reader *r)
{
    char token[MQTT_TOKEN + 1];
    if (a->link.sub != NULL)
        return true;
    mqtt_token(a->host, token);
    snprintf(a->link.inbox, sizeof a->link.inbox, QUEUES_INBOX "%s", token);
    a->link.service.take = on_queue_delivery;
    a->link.sub = mqtt_subscribe(a, r, slice_str(a->link.inbox), &a->link.service);
    return a->link.sub != NULL;
}
