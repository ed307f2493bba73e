#include "delivery/msg_trace.h"

#include "account/mapping.h"
#include "account/share.h"
#include "base/time_text.h"
#include "delivery/encoding.h"
#include "delivery/event.h"

#include <midge/headers.h>
#include <stdio.h>
#include <stdlib.h>

/* ---- events ---- */

/* Returns the number that a trace event uses for this kind of connection. */
static int connection_kind_number(enum delivery_kind kind)
{
    return kind == DELIVERY_ROUTE ? 1 : kind == DELIVERY_GATEWAY ? 2 : kind == DELIVERY_LEAF ? 4 : 0;
}

/* Opens an event's JSON object and writes the members that all events have. The caller closes the object. */
static struct codec_json_writer begin_event(struct codec_out *out, const char *type, int64_t at)
{
    char time[TIME_TEXT_MAX];
    struct codec_json_writer w = codec_json_writer_on(out);
    codec_json_object(&w);
    codec_json_put_string(&w, "type", slice_str(type));
    codec_json_put_string(&w, "ts", time_text(at, time));
    return w;
}

static struct codec_json_writer add_event(struct msg_trace *t, struct delivery *d, const char *type)
{
    codec_out_byte(&t->events, ',');
    return begin_event(&t->events, type, env_wall_ns(d->host->env));
}

static void put_if_not_empty(struct codec_json_writer *w, const char *key, slice value)
{
    if (value.len > 0)
        codec_json_put_string(w, key, value);
}

void msg_trace_refused(struct msg_trace *t, slice why)
{
    t->fault.len = 0;
    codec_out_put(&t->fault, why);
}

void msg_trace_record_permission_rule(struct msg_trace *t, slice rule)
{
    t->rule.len = 0;
    codec_out_put(&t->rule, rule);
}

void msg_trace_mapped(struct msg_trace *t, struct delivery *d, slice subject)
{
    struct codec_json_writer w = add_event(t, d, "sm");
    codec_json_put_string(&w, "to", subject);
    codec_json_object_end(&w);
}

void msg_trace_service(struct msg_trace *t, struct delivery *d, slice account, slice from, slice to,
                       bool is_followed)
{
    struct codec_json_writer w = add_event(t, d, "si");
    if (t->start.explains && is_followed)
        codec_json_put_bool(&w, "midge_followed", true);
    if (!t->start.is_anonymous) {
        codec_json_put_string(&w, "acc", account);
        codec_json_put_string(&w, "from", from);
        codec_json_put_string(&w, "to", to);
    }
    codec_json_object_end(&w);
}

void msg_trace_stream(struct msg_trace *t, struct delivery *d, slice account, slice to, bool is_followed)
{
    struct codec_json_writer w = add_event(t, d, "se");
    if (t->start.explains && is_followed)
        codec_json_put_bool(&w, "midge_followed", true);
    if (!t->start.is_anonymous) {
        codec_json_put_string(&w, "acc", account);
        codec_json_put_string(&w, "to", to);
    }
    codec_json_object_end(&w);
}

void msg_trace_egress(struct msg_trace *t, struct delivery *d, uint64_t cid, slice name,
                      const struct sub *sub, const char *error)
{
    const struct account *in = t->subscriber != NULL ? t->subscriber : d->account;
    struct codec_json_writer w = add_event(t, d, "eg");
    codec_json_put_int(&w, "kind", connection_kind_number(DELIVERY_CLIENT));
    if (!t->start.is_anonymous) {
        codec_json_put_uint(&w, "cid", cid);
        put_if_not_empty(&w, "name", name);
        if (in != t->start.account)
            codec_json_put_string(&w, "acc", in->name);
        codec_json_put_string(&w, "sub", t->subscriber != NULL ? t->subscription : sub_subject(sub));
        put_if_not_empty(&w, "queue", sub_queue(sub));
    }
    if (t->start.explains && delivery_kind(sub) == DELIVERY_MQTT)
        codec_json_put_bool(&w, "midge_mqtt", true);
    if (error != NULL)
        codec_json_put_string(&w, "error", slice_str(error));
    codec_json_object_end(&w);
}

/* ---- receivers that a trace-only message skips ---- */

/* Runs in place of the delivery of a trace-only message to a server component, such as the JetStream API. */
static enum delivery_verdict skip_delivery(struct delivery *d, struct origin *, struct sub *,
                                           struct message *)
{
    if (d->trace->start.explains) {
        struct codec_json_writer w = add_event(d->trace, d, "midge_server");
        codec_json_object_end(&w);
    }
    return DELIVERY_YES;
}

static const struct delivery_ops skip_delivery_ops = {.take = skip_delivery};

static enum delivery_verdict serve_traced(struct delivery *d, struct origin *from, struct sub *sub,
                                          struct message *m)
{
    const struct delivery_service *s = (const struct delivery_service *)sub->target;
    if (s->traces && d->trace->start.is_anonymous) {
        struct codec_json_writer w = add_event(d->trace, d, "js");
        codec_json_object_end(&w);
        return DELIVERY_YES;
    }
    return s->traces ? delivery_service_ops.take(d, from, sub, m) : skip_delivery(d, from, sub, m);
}

static const struct delivery_ops trace_only_service_ops = {.take = serve_traced};

/* ---- other servers ---- */

static void add_peer_egress_event(struct msg_trace *t, struct delivery *d, const struct delivery_peer *to,
                                  const struct account *a, slice hop, const char *error)
{
    struct codec_json_writer w = add_event(t, d, "eg");
    codec_json_put_int(&w, "kind", connection_kind_number(to->kind));
    codec_json_put_uint(&w, "cid", to->number);
    put_if_not_empty(&w, "name", delivery_peer_name(to));
    put_if_not_empty(&w, "hop", hop);
    if (to->kind == DELIVERY_LEAF && a != t->start.account)
        codec_json_put_string(&w, "acc", a->name);
    if (error != NULL)
        codec_json_put_string(&w, "error", slice_str(error));
    codec_json_object_end(&w);
}

/* Sends the message with the Nats-Trace-Hop header `hop`. A hop of "1.2" means the second peer of the server
 * that was the first peer. */
static bool send_hop(struct delivery *d, struct origin *from, struct account *a,
                     const struct delivery_frame *to, const struct message *whole, slice hop)
{
    SCOPED_OUT hdr = {.grow = array_grow_out};
    struct message m = *whole;
    struct message_sizes sizes;
    codec_headers_set_unchecked(&hdr, whole->hdr, SLICE_LIT(MSG_TRACE_HOP), hop);
    m.hdr = codec_out_slice(&hdr);
    m.body = NULL; /* The shared body still has the old headers. */
    message_sizes(&m, &sizes);
    bool sent = codec_out_ok(&hdr) && d->host->ops[to->peer->kind]->send(d, from, a, to, &m);
    body_drop(m.body);
    return sent;
}

static bool send_traced(struct delivery *d, struct origin *from, struct account *a,
                        const struct delivery_frame *to, struct message *m)
{
    struct msg_trace *t = d->trace;
    SCOPED_OUT hop = MUST_OUT;
    char number[16];
    int len = snprintf(number, sizeof number, "%u", ++t->hops);
    bool sent = false;
    if (t->start.hop.len > 0) {
        codec_out_put(&hop, t->start.hop);
        codec_out_byte(&hop, '.');
    }
    codec_out_put(&hop, slice_make(number, (size_t)len));
    const char *error = NULL;
    if (!to->peer->traces)
        error = t->start.only
                    ? "Not delivered because remote does not support message tracing"
                    : "Message delivered but remote does not support message tracing so no trace event "
                      "generated from there";
    if ((to->peer->traces || !t->start.only))
        sent = send_hop(d, from, a, to, m, codec_out_slice(&hop));
    if (!sent && error == NULL)
        error = to->peer->kind == DELIVERY_LEAF ? "Not delivered because publish denied for this subject"
                                                : "Not delivered because client is closed";
    add_peer_egress_event(t, d, to->peer, a, codec_out_slice(&hop), error);
    return sent;
}

static const struct delivery_ops traced_peers = {.send = send_traced};

/* Records the peer in an anonymous trace, but sends it nothing: its own trace would name the receivers. */
static bool record_peer_in_anonymous_trace(struct delivery *d, struct origin *, struct account *,
                                           const struct delivery_frame *to, struct message *)
{
    struct codec_json_writer w = add_event(d->trace, d, "eg");
    codec_json_put_int(&w, "kind", connection_kind_number(to->peer->kind));
    codec_json_object_end(&w);
    return true;
}

static const struct delivery_ops anonymous_peers = {.send = record_peer_in_anonymous_trace};

/* ---- one trace ---- */

void msg_trace_begin(struct msg_trace *t, struct delivery *d, const struct msg_trace_start *start)
{
    *t = (struct msg_trace){.start = *start,
                            .dest = start->dest,
                            .began = env_wall_ns(d->host->env),
                            .fault = {.grow = array_grow_out},
                            .rule = {.grow = array_grow_out},
                            .events = {.grow = array_grow_out}};
    memcpy(t->ops, d->host->ops, sizeof t->ops);
    t->ops[DELIVERY_CLIENT] = d->host->traced_clients;
    t->ops[DELIVERY_ROUTE] = t->ops[DELIVERY_LEAF] = t->ops[DELIVERY_GATEWAY] =
        start->is_anonymous ? &anonymous_peers : &traced_peers;
    if (start->only) {
        t->ops[DELIVERY_MAILBOX] = &skip_delivery_ops;
        t->ops[DELIVERY_SERVICE] = &trace_only_service_ops;
    }
    msg_trace_resume(d, t);
}

static void put_events(const struct msg_trace *t, struct codec_out *out)
{
    codec_out_byte(out, '[');
    struct codec_json_writer w = begin_event(out, "in", t->began);
    codec_json_put_int(&w, "kind", connection_kind_number(t->start.kind));
    codec_json_put_uint(&w, "cid", t->start.cid);
    put_if_not_empty(&w, "name", t->start.name);
    codec_json_put_string(&w, "acc", t->start.account->name);
    codec_json_put_string(&w, "subj", t->start.subject);
    put_if_not_empty(&w, "error", codec_out_slice(&t->fault));
    put_if_not_empty(&w, "midge_rule", codec_out_slice(&t->rule));
    const struct share *share = account_share(t->start.account);
    if (t->start.explains && t->start.hop.len == 0 && share != NULL && share->mappings != NULL &&
        account_mappings_kind(share->mappings, t->start.subject) == MAPPING_RANDOM)
        codec_json_put_bool(&w, "midge_random_mapping", true);
    if (t->start.is_anonymous)
        codec_json_put_bool(&w, "midge_anonymous", true);
    codec_json_object_end(&w);
    codec_out_put(out, codec_out_slice(&t->events));
    codec_out_byte(out, ']');
}

static void put_trace(const struct msg_trace *t, struct delivery *d, slice events, struct codec_out *out)
{
    struct codec_json_writer w = codec_json_writer_on(out);
    codec_json_object(&w);
    if (d->host->put_server != NULL)
        d->host->put_server(d->host->put_server_ctx, &w);
    codec_json_key(&w, SLICE_LIT("request"));
    codec_json_object(&w);
    codec_json_key(&w, SLICE_LIT("header"));
    msg_trace_put_headers(&w, t->start.hdr);
    codec_json_put_uint(&w, "msgsize", t->start.size);
    codec_json_object_end(&w);
    if (t->hops > 0)
        codec_json_put_uint(&w, "hops", t->hops);
    codec_json_key(&w, SLICE_LIT("events"));
    codec_json_raw(&w, events);
    codec_json_object_end(&w);
}

/* On allocation failure `text` stays empty or has its error flag set, so no partial trace is sent. */
void msg_trace_end_into_buffer(struct msg_trace *t, struct delivery *d, struct codec_out *text)
{
    SCOPED_OUT events = {.grow = array_grow_out};
    msg_trace_pause(d);
    if (codec_out_ok(&t->events) && codec_out_ok(&t->fault) && codec_out_ok(&t->rule))
        put_events(t, &events);
    if (events.len > 0 && codec_out_ok(&events))
        put_trace(t, d, codec_out_slice(&events), text);
    free(t->events.ptr);
    free(t->fault.ptr);
    free(t->rule.ptr);
}

void msg_trace_end(struct msg_trace *t, struct delivery *d)
{
    SCOPED_OUT text = {.grow = array_grow_out};
    msg_trace_end_into_buffer(t, d, &text);
    if (t->rest != NULL)
        msg_trace_rest_end(t->rest, d, &text);
    else if (text.len > 0 && codec_out_ok(&text))
        event_send_with(d, t->start.account, t->start.dest, encoding_compress(t->start.encoding, &text),
                        &text);
}
