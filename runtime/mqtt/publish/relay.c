#include "mqtt/publish/relay.h"

#include "base/container_of.h"
#include "base/list.h"
#include "base/must.h"
#include "mqtt/delivery/copy.h"
#include "mqtt/delivery/edge.h"
#include "mqtt/queues/numbers.h"
#include "mqtt/publish/held_ack.h"
#include "mqtt/session/session.h"

#include <stdio.h>
#include <stdlib.h>

#define BYTES_MAX ((size_t)32 << 20)

struct arrival {
    struct net_task task;
    struct arrival *next;
    struct mqtt_relay *relay;
    struct mqtt_message *message;
    struct queue_order order; /* The publisher's ID and message number; unset with `is_local`. */
    bool is_local;
    char reply[]; /* With `is_local`: the subject on which the copy's PubAck is passed on, or empty. */
};

struct mqtt_relay {
    struct mqtt_relay_hook hook;  /* Must be the first member. */
    struct mqtt_session *session; /* A placeholder session that only holds the writes. */
    bool is_clustered;
    bool is_looking_up; /* The messages wait for the info of $MQTT_msgs. */
    atomic_size_t bytes;
    atomic_uint pending;
    struct arrival *first, *last; /* The queue of messages that have not been passed to the writer yet. */
    unsigned writing;
    struct table numbers;
    int64_t sweep_at;
};

static size_t size_of(const struct mqtt_message *m)
{
    return sizeof(struct arrival) + sizeof *m + m->subject.len + mqtt_message_size(m);
}

static void warn(const struct mqtt_relay *r, const char *why)
{
    const struct mqtt_account *a = r->session->account;
    log_limited_key(
        a->host->clients->log, LOG_WRN, SLICE_LIT("mqtt relay"),
        "MQTT account \"%.*s\": sessions may miss messages of another domain, or republished ones: %s",
        LOG_SLICE(a->account->name), why);
}

static void end_arrival(struct arrival *a)
{
    a->relay->bytes -= size_of(a->message);
    a->relay->pending--;
    mqtt_message_drop(a->message);
    free(a);
}

static void write_waiting(struct mqtt_relay *r);

/* Sends the publisher a successful PubAck, even if $MQTT_msgs has refused the copy for good, because a retry
 * would not help. After a transient failure or a lack of room it sends nothing. */
static void confirm(const struct arrival *a, const struct mqtt_js_response *answer)
{
    struct mqtt_session *s = a->relay->session;
    char ack[MQTT_NAME];
    if (a->reply[0] == '\0' || answer->outcome == MQTT_TRANSIENT || answer->outcome == MQTT_FULL)
        return;
    snprintf(ack, sizeof ack, "{\"stream\":\"" QUEUES_STREAM "\",\"seq\":%llu}",
             (unsigned long long)answer->seq);
    mqtt_publish_internal(s->account, s->loop, slice_str(a->reply), SLICE_EMPTY, slice_str(ack));
}

static void on_written(void *ctx, const struct mqtt_message *, const struct mqtt_js_response *answer)
{
    struct mqtt_relay *r = ((struct arrival *)ctx)->relay;
    char why[MQTT_ERROR_MAX];
    if (answer->has_error)
        warn(r, mqtt_error_text(&answer->error, why));
    if (answer->has_error && answer->outcome == MQTT_TRANSIENT && r->session->account->host->only_relays)
        r->session->account->link.store = 0; /* $MQTT_msgs may be gone, so look up its ID again. */
    confirm(ctx, answer);
    r->writing--;
    end_arrival(ctx);
    write_waiting(r);
}

/* Passes queued messages to the writer, up to MQTT_ACK_WINDOW at a time, because the writer resends all its
 * messages after a failure. */
static void write_waiting(struct mqtt_relay *r)
{
    for (struct arrival *a; !r->is_looking_up && r->writing < MQTT_ACK_WINDOW && (a = r->first) != NULL;) {
        r->first = a->next;
        if (mqtt_write(r->session, mqtt_message_ref(a->message), MQTT_WRITE_ORDERED | MQTT_WRITE_WILL,
                       on_written, a)) {
            r->writing++;
        } else {
            warn(r, mqtt_request_failure_reason(r->session->loop));
            end_arrival(a);
        }
    }
}

/* Records the publisher's sequence number of a message from another domain, and returns false if it was seen
 * before. The relay sees every write of the publisher to its own $MQTT_msgs, and so its retries too. */
static bool record_publisher_seq_if_new(struct mqtt_relay *r, const struct arrival *a, int64_t now)
{
    if (now >= r->sweep_at) {
        r->sweep_at = now + QUEUE_NUMBERS_SWEEP;
        queue_numbers_sweep(&r->numbers);
    }
    if (queue_numbers_check(&r->numbers, &a->order) == QUEUE_NUMBER_REPEATED)
        return false;
    if (mqtt_has_expired(a->message->hdr, mqtt_wall_ns(r->session->account->host) / 1000000))
        warn(r, "a message has expired on its way; compare the clocks of the servers");
    queue_numbers_note(&r->numbers, &a->order);
    return true;
}

/* Handles the reply to the relay's request for the ID of $MQTT_msgs. If the request has failed, messages are
 * still written, but the stream cannot enforce their order. */
static void on_lookup(void *ctx, const struct mqtt_reply *reply)
{
    struct mqtt_relay *r = ctx;
    SCOPED_RESPONSE info;
    mqtt_parse_response(reply, &info);
    mqtt_link_learn(r->session->account, &info);
    r->is_looking_up = false;
    write_waiting(r);
}

/* Requests the ID of $MQTT_msgs, without which the stream cannot enforce the order of the relay's writes.
 * Only a server without an MQTT listener needs this. Other servers learn the ID from the stream's reply to
 * their ping of its session queues. */
static void request_msgs_stream_id(struct mqtt_relay *r)
{
    struct mqtt_account *a = r->session->account;
    struct mqtt_request q = MQTT_LINK_LOOKUP;
    q.retry_timeout = MQTT_LOGIN_RETRY_TIMEOUT;
    if (a->host->only_relays && a->link.store == 0 && !r->is_looking_up && r->writing == 0)
        r->is_looking_up = mqtt_send_request(a, r->session->loop, &q, on_lookup, r);
}

static void run_arrival(struct net_task *task, struct net_loop *l)
{
    struct arrival *a = CONTAINER_OF(task, struct arrival, task);
    struct mqtt_relay *r = a->relay;
    if (!a->is_local && !record_publisher_seq_if_new(r, a, l->now)) {
        end_arrival(a);
        return;
    }
    QUEUE_APPEND(r, a, next);
    request_msgs_stream_id(r);
    write_waiting(r);
}

/* [any loop] Posts a copy of the message to the relay's loop. A message with an `order` is from another
 * domain, and its copy is not forwarded further. On failure, logs a warning and returns false. */
static bool post(struct mqtt_relay *r, slice subject, const struct message *m,
                 const struct queue_order *order)
{
    SCOPED_BUF hdr = {0};
    const bool has_room = r->bytes < BYTES_MAX;
    buf_slice(&hdr, order != NULL ? SLICE_LIT(MQTT_SYNCED_HEAD) : SLICE_LIT("NATS/1.0\r\n"));
    buf_slice(&hdr, slice_from(m->hdr, sizeof "NATS/1.0\r\n" - 1));
    const slice reply = order == NULL ? m->reply : SLICE_EMPTY;
    struct arrival *a = hdr.failed || !has_room ? NULL : must_malloc(sizeof *a + reply.len + 1);
    struct mqtt_message *copy = a == NULL ? NULL : mqtt_message_new(subject, buf_view(&hdr), m->data, 0);
    if (copy == NULL) {
        warn(r, has_room ? "out of memory" : "too many wait for the store");
        free(a);
        return false;
    }
    *a =
        (struct arrival){.task = {.fn = run_arrival}, .relay = r, .message = copy, .is_local = order == NULL};
    memcpy(a->reply, slice_ptr(reply), reply.len);
    a->reply[reply.len] = '\0';
    if (order != NULL)
        a->order = *order;
    r->bytes += size_of(copy);
    r->pending++;
    net_post(r->session->loop, &a->task);
    return true;
}

/* Returns whether the PubAck of a leaf node's write must wait until its mapped copy is stored (held_ack.h).
 * It need not wait if the write is meant for another domain's $MQTT_msgs. */
static bool must_delay_puback(const struct mqtt_account *a, const struct mqtt_relay_copy *copy)
{
    const uint32_t store = a->link.store;
    struct queue_order order;
    return copy->held != NULL &&
           (store == 0 || !queue_order_read(copy->held->publisher, &order) || order.store == store);
}

static bool queue_copy_for_relay(struct mqtt_relay *r, struct net_loop *l, const struct mqtt_relay_copy *copy)
{
    struct mqtt_account *a = r->session->account;
    struct message m = copy->message;
    char room[MQTT_REPLY_MAX];
    if (!must_delay_puback(a, copy))
        return !a->host->ending && post(r, m.subject, &m, NULL);
    struct held_ack *h = a->host->ending ? NULL : mqtt_delay_puback(a, l, copy->held, room, &m.reply);
    copy->held->is_refused = h == NULL || !post(r, m.subject, &m, NULL);
    if (h != NULL && copy->held->is_refused)
        mqtt_held_ack_free(h);
    return !copy->held->is_refused;
}

bool mqtt_relay_publish_without_retry(struct mqtt_account *a, struct delivery *d,
                                      const struct mqtt_relay_copy *copy)
{
    struct message m = copy->message;
    struct message_sizes sizes;
    char room[MQTT_REPLY_MAX];
    if (!must_delay_puback(a, copy))
        return false;
    copy->held->is_refused = mqtt_delay_puback(a, d->loop, copy->held, room, &m.reply) == NULL;
    message_sizes(&m, &sizes);
    if (!copy->held->is_refused)
        delivery_publish_inside(d, &(struct origin){.from = FROM_INTERNAL}, a->account, &m);
    return !copy->held->is_refused;
}

static bool relay_message_from_own_domain(struct mqtt_relay_hook *hook, struct net_loop *l,
                                          const struct mqtt_relay_copy *copy)
{
    struct mqtt_relay *r = CONTAINER_OF(hook, struct mqtt_relay, hook);
    return (r->session->account->link.store != 0 || copy->held != NULL) && queue_copy_for_relay(r, l, copy);
}

static char *offer(struct mqtt_relay_hook *hook, const struct origin *from, slice subject,
                   const struct message *m)
{
    struct mqtt_relay *r = CONTAINER_OF(hook, struct mqtt_relay, hook);
    const struct mqtt_account *a = r->session->account;
    uint32_t store = a->link.store;
    struct queue_order order;
    struct byte_buf reply = {0};
    if (store == 0 || a->host->ending || (from->from == FROM_SPOKE && r->is_clustered))
        return NULL;
    if (!mqtt_copy_is_announced(m->hdr) || !queue_order_read(m->reply, &order) || order.store == store ||
        queue_order_is_relayed(m->reply, store))
        return NULL;
    queue_order_mark_relayed(m->reply, store, &reply);
    buf_u8(&reply, '\0');
    if (reply.failed)
        warn(r, "out of memory");
    else if (post(r, subject, m, &order))
        return (char *)reply.ptr;
    buf_free(&reply);
    return NULL;
}

static struct mqtt_relay *new_relay(struct mqtt_account *a, struct net_loop *l)
{
    struct mqtt_relay *r = must_calloc(1, sizeof *r);
    r->session = must_calloc(1, sizeof *r->session);
    r->session->account = a;
    r->session->loop = l;
    return r;
}

void mqtt_relay_create_for_account(struct mqtt_account *a)
{
    a->relay = new_relay(a, &a->host->clients->loops->loops[0]);
}

bool mqtt_relay_accept_copy(struct mqtt_account *a, struct net_loop *l, const struct mqtt_relay_copy *copy)
{
    return queue_copy_for_relay(a->relay, l, copy);
}

void mqtt_relay_start(struct mqtt_account *a, struct net_loop *l)
{
    struct mqtt_relay *r = a->relay == NULL ? new_relay(a, l) : NULL;
    if (r == NULL)
        return;
    r->hook.offer = a->host->alone ? NULL : offer;
    r->hook.write = relay_message_from_own_domain;
    r->is_clustered = mqtt_settings_now(a->host).is_clustered;
    r->numbers.seed = a->host->seed;
    if (mqtt_relay_hook_add(&r->hook, a->account, &l->reader))
        a->relay = r;
    else
        mqtt_relay_free(r);
}

unsigned mqtt_relay_pending(const struct mqtt_relay *r)
{
    return r != NULL ? r->pending : 0;
}

void mqtt_relay_free(struct mqtt_relay *r)
{
    if (r == NULL)
        return;
    table_free_items(&r->numbers);
    free(r->session);
    free(r);
}
