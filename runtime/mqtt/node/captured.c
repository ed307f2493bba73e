/* Stores the messages whose MQTT publisher awaits this stream's PubAck (mqtt/delivery/capture_request.h).
 * Each is stored once, and in its publisher's order.
 *
 * The leader refuses a message unless the publisher's previous one has arrived or been acknowledged. A new
 * leader does not know the publishers' message numbers, so it detects a retry only by the message ID. */
#include "mqtt/delivery/capture_request.h"
#include "mqtt/queues/numbers.h"
#include "jetstream/node/hosted/hosted.h"
#include "mqtt/node/node.h"

#include <midge/headers.h>

#define ID_LINE "Nats-Msg-Id:mqtt-"

enum { ID_LINE_SIZE = sizeof ID_LINE + MQTT_CAPTURE_ID + 1, HEADERS_MAX = 65535 };

static struct table *get_message_numbers_by_publisher(struct hosted_stream *h, int64_t now)
{
    struct mqtt_writers *p = &h->mqtt.publishers;
    if (h->mqtt.led_since != h->role.led_since) {
        table_free_items(&p->numbers);
        *p = (struct mqtt_writers){0};
        h->mqtt.led_since = h->role.led_since;
        env_random(h->shard->loop->env, &p->numbers.seed, sizeof p->numbers.seed);
    }
    if (now >= p->sweep_at) {
        p->sweep_at = now + QUEUE_NUMBERS_SWEEP;
        queue_numbers_sweep(&p->numbers);
    }
    return &p->numbers;
}

/* Returns false if the message has an ID already, or if the added header would make it too large. */
static bool may_add_message_id(const struct hosted_stream *h, const struct stream_message *m)
{
    const int32_t most = stream_config(h->engine)->max_msg_size;
    const size_t hdr = m->hdr.len + ID_LINE_SIZE;
    slice own;
    return m->hdr.len > 2 && !codec_headers_get_unchecked(m->hdr, SLICE_LIT("Nats-Msg-Id"), &own) &&
           hdr <= HEADERS_MAX && (most < 0 || hdr + m->data.len <= (size_t)most);
}

static void reply_out_of_order(struct hosted_stream *h, slice reply)
{
    const slice error =
        SLICE_LIT("{\"error\":{\"code\":503,\"err_code\":10008,\"description\":\"" QUEUE_OUT_OF_ORDER "\"}}");
    js_shard_send(h->shard, h->account, &(struct js_outgoing){.to = reply, .data = error});
}

bool hosted_store_captured_message(struct hosted_stream *h, struct stream_publish *p, slice id, int64_t now)
{
    struct stream_message *m = &p->message;
    struct queue_order order;
    SCOPED_BUF hdr = {0};
    if (!hosted_stream_leads(h) || !queue_order_read(m->reply, &order))
        return stream_publish(h->engine, p, now);
    struct table *numbers = get_message_numbers_by_publisher(h, now);
    const enum queue_number number = queue_numbers_check(numbers, &order);
    if (id.len > 0 && may_add_message_id(h, m)) {
        buf_slice(&hdr, slice_first(m->hdr, m->hdr.len - 2));
        buf_slice(&hdr, SLICE_LIT(ID_LINE));
        buf_slice(&hdr, id);
        buf_slice(&hdr, SLICE_LIT("\r\n\r\n"));
        m->hdr = buf_view(&hdr);
    }
    bool taken = true;
    if (hdr.failed || (number == QUEUE_NUMBER_OTHER && !order.is_first))
        reply_out_of_order(h, m->reply);
    else if ((taken = stream_publish(h->engine, p, now)) && number != QUEUE_NUMBER_REPEATED)
        queue_numbers_note(numbers, &order);
    return taken;
}
