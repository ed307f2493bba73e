#include "jetstream/consumer/yield_pulls.h"

#include "jetstream/config/document.h"
#include "jetstream/consumer/consumer_private.h"

static void write_remaining_request(struct codec_out *out, const struct request *r, int64_t now)
{
    struct codec_json_writer w = codec_json_writer_on(out);
    int64_t expires = r->expires == 0 || (r->no_wait && r->delivered > 0) ? 0 : r->expires - now;
    if (r->priority == PRIORITY_LAST) { /* The body was a number, which needs no priority group. */
        codec_json_int(&w, r->left);
        return;
    }
    codec_json_object(&w);
    codec_json_put_int(&w, "batch", r->no_batch ? 0 : r->left);
    codec_json_put_int(&w, "max_bytes", r->bytes_left);
    codec_json_put_int(&w, "expires", expires);
    codec_json_put_int(&w, "idle_heartbeat", r->heartbeat < expires / 2 ? r->heartbeat : expires / 2);
    codec_json_put_bool(&w, "no_wait", r->no_wait);
    codec_json_put_int(&w, "min_pending", r->min_pending);
    codec_json_put_int(&w, "min_ack_pending", r->min_ack_pending);
    codec_json_put_int(&w, "priority", r->priority);
    codec_json_put_string(&w, "group", r->group);
    if (r->has_id)
        codec_json_put_string(&w, "id", slice_make(r->id, PIN_ID));
    codec_json_object_end(&w);
}

void consumer_yield_pulls(struct consumer *c, bool (*keep)(void *ctx, slice reply, slice body), void *ctx,
                          int64_t now)
{
    (void)waiting_sweep(c, false, now);
    waiting_recall(c);
    while (c->waiting.first != NULL) {
        struct request *r = c->waiting.first;
        SCOPED_OUT body = MUST_OUT;
        write_remaining_request(&body, r, now);
        if (!keep(ctx, r->reply, codec_out_slice(&body)))
            answer(c, r->reply, CONSUMER_LEADER_LOST_STATUS);
        /* A heartbeat is sent now, because the next engine starts a full interval. */
        else if (r->heartbeat > 0)
            send_heartbeat(c, r->reply);
        waiting_end(c, r);
    }
}
