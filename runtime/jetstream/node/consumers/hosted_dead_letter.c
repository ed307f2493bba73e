#include "jetstream/node/consumers/hosted_consumer.h"
#include "jetstream/node/hosted/hosted.h"

#include <inttypes.h>

static bool is_dead_letter(const struct consumer_message *m)
{
    return (m->how & ~(unsigned)(CONSUMER_SEND_UNMAPPED | CONSUMER_SEND_OVERDRAW)) == CONSUMER_SEND_COPY;
}

static enum consumer_verdict send_now(struct hosted_consumer *c, const struct consumer_message *m,
                                      const char *reply)
{
    struct hosted_stream *h = c->stream;
    if (m->how == CONSUMER_SEND_STORE)
        return hosted_redrive_send(h, m, slice_str(reply)) ? CONSUMER_TAKEN : CONSUMER_NO_INTEREST;
    bool mapped = (m->how & (CONSUMER_SEND_UNMAPPED | CONSUMER_SEND_REPLY)) == 0;
    const struct js_outgoing out = {
        .to = mapped ? delivery_map_subject(h->shard->delivery, account_share(h->account), m->to) : m->to,
        .reply = slice_str(reply),
        .hdr = m->hdr,
        .data = m->data,
        .calls_api = m->how == CONSUMER_SEND_REQUEST,
        .client = m->how == CONSUMER_SEND_REQUEST ? &h->requester : NULL,
        /* The API replies in the system account, so a request must not overtake that account's interest. */
        .after = m->how == CONSUMER_SEND_REQUEST ? NULL : h->account};
    struct delivery_host *host = h->shard->delivery->host;
    if (is_dead_letter(m) && out.to.len > 0 && !host->allows_dead_letter(host, h->account->name, out.to))
        return CONSUMER_FORBIDDEN;
    bool taken = out.to.len > 0 && ((m->how & CONSUMER_SEND_CHECK) != 0
                                        ? js_reply_has_interest(c, out.to)
                                        : js_shard_send(h->shard, h->account, &out) == DELIVERY_YES);
    return taken ? CONSUMER_TAKEN : CONSUMER_NO_INTEREST;
}

struct held_step {
    struct hosted_stream *stream;
    struct consumer_message message;
    slice consumer, reply;
    uint8_t bytes[];
};

/* Sends a held dead-letter or redrive message after the consumer's state was saved. A dead letter is sent
 * even if the state could not be written, so that a full work queue drains. If any other message is not sent,
 * its redrive ends with a timeout. */
static void send_step(void *ctx, enum store_rc rc)
{
    struct held_step *s = ctx;
    bool sends = rc == STORE_OK || (is_dead_letter(&s->message) && store_rc_is_io(rc));
    struct hosted_consumer *c = sends ? hosted_consumer_find(s->stream, s->consumer) : NULL;
    enum consumer_verdict v =
        c != NULL ? send_now(c, &s->message, (const char *)s->reply.ptr) : CONSUMER_TAKEN;
    if (v != CONSUMER_TAKEN && is_dead_letter(&s->message))
        consumer_dead_letter_not_sent(c->engine, s->message.seq, v, js_shard_now(s->stream->shard));
    free(s);
}

enum consumer_verdict hosted_dead_letter_send(struct hosted_consumer *c, const struct consumer_message *m,
                                              slice inbox)
{
    char reply[96] = "";
    if (inbox.len > 0)
        snprintf(reply, sizeof reply, "%.*s%" PRIu64, (int)inbox.len - 1, (const char *)inbox.ptr, m->seq);
    if (c->replica != NULL || (m->how & CONSUMER_SEND_CHECK) != 0 ||
        consumer_store_is_saved(c->instance.state))
        return send_now(c, m, reply);
    /* The consumer's record of the message holds the dead letter's ID. That record must be durable before the
     * dead letter is stored or deleted. */
    slice name = consumer_name(c->engine);
    struct held_step *s = malloc(sizeof *s + name.len + sizeof reply + m->to.len + m->hdr.len + m->data.len);
    if (s == NULL)
        return CONSUMER_BACKPRESSURE;
    uint8_t *at = s->bytes;
    *s = (struct held_step){.stream = c->stream, .message = {.how = m->how, .seq = m->seq}};
    s->consumer = bytes_keep(&at, name);
    s->reply = bytes_keep(&at, slice_make(reply, sizeof reply));
    s->message.to = bytes_keep(&at, m->to);
    s->message.hdr = bytes_keep(&at, m->hdr);
    s->message.data = bytes_keep(&at, m->data);
    if (!is_dead_letter(m))
        consumer_store_require_sync(c->instance.state);
    js_when_saved(c->stream, name, send_step, s);
    return CONSUMER_TAKEN;
}
