#include "mqtt/publish/held_ack.h"

#include "base/must.h"

#include <stdlib.h>

struct held_ack {
    struct mqtt_account *account;
    struct net_loop *loop;
    struct mqtt_pending_request *original, *copy; /* Each request is NULL once its reply has come. */
    struct byte_buf ack;
    char publisher[];
};

void mqtt_held_ack_free(struct held_ack *h)
{
    mqtt_cancel(&h->original);
    mqtt_cancel(&h->copy);
    buf_free(&h->ack);
    free(h);
}

static void forward_reply_to_publisher(struct held_ack *h)
{
    if (!h->ack.failed)
        mqtt_publish_internal(h->account, h->loop, slice_str(h->publisher), SLICE_EMPTY, buf_view(&h->ack));
    mqtt_held_ack_free(h);
}

static bool must_hold_reply_until_copy_stored(const struct mqtt_reply *r)
{
    enum { WRONG_STREAM = 10060 }; /* how a Go server or midge 0.6.0 refuses MQTT_ONLY_COPY_LINE */
    if (slice_starts(r->data, SLICE_LIT("{\"stream\"")))
        return true;
    SCOPED_RESPONSE answer;
    mqtt_parse_response(r, &answer);
    return answer.error.err_code == WRONG_STREAM;
}

static void on_reply_to_original_write(void *ctx, const struct mqtt_reply *r)
{
    struct held_ack *h = ctx;
    buf_slice(&h->ack, r->data);
    if (r->failed != NULL)
        mqtt_held_ack_free(h);
    else if (h->copy == NULL || !must_hold_reply_until_copy_stored(r))
        forward_reply_to_publisher(h);
}

/* If the copy is refused permanently, the publisher still gets its PubAck, because a retry would not help. */
static void on_stored_copy_puback(void *ctx, const struct mqtt_reply *r)
{
    struct held_ack *h = ctx;
    SCOPED_RESPONSE answer;
    const bool is_over =
        mqtt_parse_response(r, &answer) || (answer.outcome != MQTT_TRANSIENT && answer.outcome != MQTT_FULL);
    if (r->failed != NULL || !is_over)
        mqtt_held_ack_free(h);
    else if (h->original == NULL)
        forward_reply_to_publisher(h);
}

struct held_ack *mqtt_delay_puback(struct mqtt_account *a, struct net_loop *l, struct mqtt_held_ack *held,
                                   char room[MQTT_REPLY_MAX], slice *confirmation)
{
    static_assert(sizeof held->room >= MQTT_REPLY_MAX);
    uint8_t text[sizeof "MS." + QUEUE_ORDER_TEXT], token[QUEUE_ORDER_TEXT];
    struct codec_out middle = codec_out_on(text, sizeof text);
    struct queue_order order;
    struct held_ack *h = must_calloc(1, sizeof *h + held->publisher.len + 1);
    h->account = a;
    h->loop = l;
    memcpy(h->publisher, held->publisher.ptr, held->publisher.len);
    if (queue_order_read(held->publisher, &order)) {
        codec_out_put(&middle, SLICE_LIT("MS."));
        codec_out_put(&middle, queue_order_write(&order, token));
    }
    const int64_t timeout = atomic_load(&a->host->api_timeout);
    const struct mqtt_request copy = {.kind = "MC", .timeout = timeout, .handle = &h->copy},
                              original = {.kind = "MH",
                                          .hash = codec_out_slice(&middle),
                                          .timeout = timeout,
                                          .handle = &h->original};
    *confirmation = mqtt_expect_reply(a, l, &copy, on_stored_copy_puback, h, room);
    held->instead = mqtt_expect_reply(a, l, &original, on_reply_to_original_write, h, held->room);
    if (confirmation->len > 0 && held->instead.len > 0)
        return h;
    mqtt_held_ack_free(h);
    return NULL;
}
