#include "delivery/event.h"

#include "account/answers.h"
#include "delivery/msg_trace.h"

#include <assert.h>

void event_head_make(struct delivery *d, struct event_head *head)
{
    static_assert(sizeof head->id >= (size_t)4 * ANSWER_ID_CHARS, "four parts, of which the last is cut");
    for (int i = 0; i < 4; i++)
        answer_id_text(delivery_random64(d), head->id + (ptrdiff_t)i * ANSWER_ID_CHARS);
    head->time = time_text(env_wall_ns(d->host->env), head->time_room);
}

void event_put_this_head(const struct event_head *head, struct codec_json_writer *w, const char *type)
{
    codec_json_put_string(w, "type", slice_str(type));
    codec_json_put_string(w, "id", slice_make(head->id, EVENT_ID_CHARS));
    codec_json_put_string(w, "timestamp", head->time);
}

void event_put_head(struct delivery *d, struct codec_json_writer *w, const char *type)
{
    struct event_head head;
    event_head_make(d, &head);
    event_put_this_head(&head, w, type);
}

bool event_is_wanted(struct delivery *d, struct account *a, slice subject)
{
    return d->host->gateways != NULL || sublist_has_interest(a->sublist, subject, d->scratch);
}

static void publish(struct delivery *d, struct account *a, slice subject, slice hdr,
                    const struct codec_out *json, bool calls_api)
{
    struct origin from = {.from = FROM_INTERNAL, .calls_api = calls_api};
    struct message_sizes sizes;
    if (!codec_out_ok(json))
        return;
    const struct share *share = account_share(a);
    struct message m = {.subject = subject, .hdr = hdr, .data = codec_out_slice(json)};
    message_sizes(&m, &sizes);
    /* Save the state of the message that is being delivered, if any. */
    uint64_t generation = d->generation;
    struct msg_trace *trace = msg_trace_pause(d);
    d->generation = share == NULL ? 0 : share->generation;
    delivery_publish_inside(d, &from, a, &m);
    d->generation = generation;
    msg_trace_resume(d, trace);
}

void event_send_with(struct delivery *d, struct account *a, slice subject, slice hdr,
                     const struct codec_out *json)
{
    publish(d, a, subject, hdr, json, false);
}

void event_send_request(struct delivery *d, struct account *a, slice subject, const struct codec_out *body)
{
    publish(d, a, subject, SLICE_EMPTY, body, true);
}

void event_send(struct delivery *d, struct account *a, slice subject, const struct codec_out *json)
{
    event_send_with(d, a, subject, SLICE_EMPTY, json);
}
