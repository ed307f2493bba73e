/* Publishes client messages whose headers request a trace (docs/spec/client-protocol.md, section 23). */
#include "client/client_private.h"
#include "delivery/msg_trace.h"

#include <midge/headers.h>
#include <midge/subject.h>
#include <stdlib.h>

enum plan {
    TRACE,
    TRACE_ANONYMOUSLY,
    PUBLISH, /* Publish it without a trace. */
    SILENCE, /* Publish it with a header that keeps other servers from tracing it too. */
    DROP,
};

/* Returns whether the client may publish to the trace destination. allow_responses does not count. */
static bool may_send_to(struct client *c, slice dest)
{
    return !permissions_reserved_publish(dest, c->principal.account->system) &&
           (c->principal.perms == NULL ||
            permissions_publish(c->principal.perms, &c->principal.publish_cache, dest));
}

static bool is_sampled(struct client *c, const struct share *share)
{
    return share->trace_sampling >= 100 ||
           delivery_random(client_delivery(c)) % 100 <= (uint32_t)share->trace_sampling;
}

/* Decides how to handle the trace request. If the request names no destination, sets ask->dest to the
 * account's. */
static enum plan choose_trace_action(struct client *c, struct msg_trace_request *ask)
{
    char q[CLIENT_QUOTE_MAX];
    const struct share *share = account_share(c->principal.account);
    if (ask->obsolete.len > 0) {
        client_log(c, LOG_ERR,
                   "Message tracing disabled because of header \"Nats-Trace-Origin-Account\" with value=%s",
                   client_quote(ask->obsolete, q));
        return ask->only ? DROP : SILENCE;
    }
    if (ask->dest.len == 0) {
        if (share == NULL || share->trace_dest.len == 0)
            return PUBLISH;
        if (!is_sampled(c, share))
            return SILENCE;
        ask->dest = share->trace_dest;
    }
    if (!codec_subject_is_literal(ask->dest)) {
        client_log(c, LOG_ERR, "Destination %s is not valid, won't be able to trace events",
                   client_quote(ask->dest, q));
        return ask->only ? DROP : PUBLISH;
    }
    if (ask->explains && ask->only && !(may_send_to(c, ask->dest) && client_subscribes_to(c, ask->dest)))
        return TRACE_ANONYMOUSLY;
    if (may_send_to(c, ask->dest))
        return TRACE;
    client_refuse_subject(c, ask->dest);
    return DROP;
}

static void begin_trace(struct client *c, const struct codec_client_pub *pub, slice hdr,
                        const struct msg_trace_request *ask, bool is_anonymous, struct msg_trace *t)
{
    const struct codec_connect *said = client_said(c);
    const struct msg_trace_start start = {.account = c->principal.account,
                                          .kind = DELIVERY_CLIENT,
                                          .cid = c->cid,
                                          .name = said == NULL ? SLICE_EMPTY : said->name,
                                          .subject = pub->subject,
                                          .hdr = hdr,
                                          .size = pub->size,
                                          .dest = ask->dest,
                                          .only = ask->only,
                                          .explains = ask->explains,
                                          .is_anonymous = is_anonymous,
                                          .encoding = ask->encoding};
    msg_trace_begin(t, client_delivery(c), &start);
}

/* Publishes the message with a header that disables tracing. */
static void publish_with_tracing_disabled(struct client *c, const struct codec_client_pub *pub, slice payload)
{
    SCOPED_OUT text = {.grow = array_grow_out};
    struct codec_client_pub p = *pub;
    struct message m = {.data = slice_from(payload, pub->hdr_size)};
    struct message_sizes sizes;
    codec_headers_set_unchecked(&text, slice_first(payload, pub->hdr_size), SLICE_LIT(MSG_TRACE_DEST),
                                SLICE_LIT(MSG_TRACE_DISABLED));
    m.hdr = slice_make(text.ptr, text.len);
    codec_out_put(&text, m.data);
    message_sizes(&m, &sizes);
    p.hdr_text = m.hdr_text;
    p.size_text = m.size_text;
    p.hdr_size = (uint32_t)m.hdr.len;
    p.size = (uint32_t)message_size(&m);
    if (codec_out_ok(&text))
        client_publish_now(c, &p, codec_out_slice(&text), NULL);
    else
        client_log(c, LOG_ERR, "out of memory: a message is lost");
}

/* Returns whether the headers request a trace, and then fills in *ask. A cheap scan runs before the full
 * parse. */
static bool requests_trace(const struct client *c, slice hdr, struct msg_trace_request *ask)
{
    const struct share *share = account_share(c->principal.account);
    return msg_trace_may_be_requested(hdr, share != NULL && share->trace_dest.len > 0) &&
           msg_trace_parse_request(hdr, ask);
}

/* Publishes with an anonymous trace (msg_trace.h), as the user may not publish to the trace's destination. */
static void publish_with_anonymous_trace(struct client *c, const struct codec_client_pub *pub, slice payload,
                                         struct body *body, const struct msg_trace_request *ask)
{
    struct msg_trace t;
    SCOPED_OUT text = {.grow = array_grow_out};
    begin_trace(c, pub, slice_first(payload, pub->hdr_size), ask, true, &t);
    client_publish_now(c, pub, payload, body);
    msg_trace_end_into_buffer(&t, client_delivery(c), &text);
    if (text.len > 0 && codec_out_ok(&text))
        client_reply_directly(c, ask->dest, codec_out_slice(&text));
}

static void publish_with_trace_request(struct client *c, const struct codec_client_pub *pub, slice payload,
                                       struct body *body, struct msg_trace_request *ask)
{
    struct msg_trace t;
    switch (choose_trace_action(c, ask)) {
    case TRACE:
        begin_trace(c, pub, slice_first(payload, pub->hdr_size), ask, false, &t);
        client_publish_now(c, pub, payload, body);
        msg_trace_end(&t, client_delivery(c));
        break;
    case TRACE_ANONYMOUSLY:
        publish_with_anonymous_trace(c, pub, payload, body, ask);
        break;
    case PUBLISH:
        client_publish_now(c, pub, payload, body);
        break;
    case SILENCE:
        publish_with_tracing_disabled(c, pub, payload);
        break;
    case DROP:
        break;
    }
}

void client_publish_headers(struct client *c, const struct codec_client_pub *pub, slice payload,
                            struct body *body)
{
    struct msg_trace_request ask;
    if (requests_trace(c, slice_first(payload, pub->hdr_size), &ask))
        publish_with_trace_request(c, pub, payload, body, &ask);
    else
        client_publish_now(c, pub, payload, body);
}

void client_trace_oversized(struct client *c, const struct codec_client_pub *pub, slice hdr)
{
    struct msg_trace t;
    struct msg_trace_request ask;
    if (hdr.len == 0 || !requests_trace(c, hdr, &ask) || choose_trace_action(c, &ask) != TRACE)
        return;
    begin_trace(c, pub, hdr, &ask, false, &t);
    msg_trace_refused(&t, SLICE_LIT("maximum payload exceeded"));
    msg_trace_end(&t, client_delivery(c));
}
