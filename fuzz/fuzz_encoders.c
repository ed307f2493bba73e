/* What an encoder accepts, the parser reads back equal. The input's first byte chooses the encoder, and the
 * rest draws an event member by member. The event that was read back is then edited and encoded again, as a
 * proxy would do it. An encoder must refuse exactly what its check refuses. */
#include "fuzz.h"
#include <midge/all.h>

#include <stdio.h>

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

#define CHECK(holds) ((holds) ? (void)0 : (fprintf(stderr, "line %d: %s\n", __LINE__, #holds), abort()))

static slice input;
static bool editing;
static uint8_t rooms[2][1 << 14], lists[1 << 14];
static struct codec_out list;

/* ---- draws; all are 0 or empty after the input's end ---- */

static unsigned pick(unsigned choices)
{
    unsigned byte = input.len == 0 ? 0 : input.ptr[0];
    input = slice_from(input, 1);
    return byte % choices;
}

static bool flag(void)
{
    return pick(2) == 1;
}

static uint32_t number(void)
{
    static const uint32_t edges[] = {0,
                                     1,
                                     2,
                                     3,
                                     5,
                                     12,
                                     125,
                                     126,
                                     1000,
                                     65535,
                                     65536,
                                     CODEC_MQTT_LENGTH_MAX,
                                     CODEC_MAX_SIZE,
                                     CODEC_MAX_SIZE + 1,
                                     UINT32_MAX};
    unsigned i = pick(32);
    return i < COUNT(edges) ? edges[i] : i - (unsigned)COUNT(edges);
}

static slice text(void)
{
    static const char *const words[] = {"",
                                        "a",
                                        "b.c",
                                        "5",
                                        "05",
                                        "|",
                                        "+",
                                        "a/#",
                                        "$share/g/t",
                                        "{}",
                                        "\x03\xe8",
                                        " x",
                                        "Content-Length",
                                        "Transfer-Encoding",
                                        "chunked",
                                        "NATS/1.0\r\nA: 1\r\nB: 2\r\nA: 3\r\n\r\n"};
    unsigned i = pick(40);
    if (i < COUNT(words))
        return slice_str(words[i]);
    slice bytes = slice_first(input, i - COUNT(words));
    input = slice_from(input, bytes.len);
    return bytes;
}

/* A new event gets every member, and an edited one about a quarter of them. */
#define DRAW(member, value) ((void)((!editing || pick(4) == 1) && ((member) = (value), true)))

#define DRAW_PAYLOAD(m)                                               \
    (DRAW((m)->payload, text()), DRAW((m)->payload_complete, flag()), \
     DRAW((m)->size, flag() ? number() : (uint32_t)(m)->payload.len))

#define DRAW_MESSAGE(m)                                                                  \
    (DRAW((m)->subject, text()), DRAW((m)->reply, text()), DRAW((m)->size_text, text()), \
     DRAW((m)->hdr_text, text()), DRAW((m)->hdr_size, number()), DRAW_PAYLOAD(m))

/* Their arguments are paths of members. NOLINTBEGIN(bugprone-macro-parentheses) */
#define SAME(member)  slice_eq(a->member, b->member)
#define EQUAL(member) (a->member == b->member)
#define SAME_PAYLOAD(m)                                                                       \
    (SAME(m.payload) && b->m.size == (a->m.payload.len > 0 ? a->m.payload.len : a->m.size) && \
     (b->m.payload_complete || (!a->m.payload_complete && a->m.payload.len == 0)))
#define SAME_MESSAGE(m) (SAME(m.subject) && SAME(m.reply) && EQUAL(m.hdr_size) && SAME_PAYLOAD(m))
/* NOLINTEND(bugprone-macro-parentheses) */

/* ---- NATS ---- */

static void draw_client(struct codec_client_event *e)
{
    if (!editing)
        e->kind = pick(14);
    switch (e->kind) {
    case CODEC_CLIENT_PUB:
    case CODEC_CLIENT_HPUB:
        DRAW(e->kind, flag() ? CODEC_CLIENT_HPUB : CODEC_CLIENT_PUB);
        DRAW_MESSAGE(&e->pub);
        break;
    case CODEC_CLIENT_HMSG:
        DRAW(e->pub.line, text());
        DRAW(e->pub.payload, text());
        break;
    case CODEC_CLIENT_SUB:
        DRAW(e->sub.subject, text());
        DRAW(e->sub.queue, text());
        DRAW(e->sub.sid, text());
        break;
    case CODEC_CLIENT_UNSUB:
        DRAW(e->unsub.sid, text());
        DRAW(e->unsub.max, number());
        DRAW(e->unsub.has_max, flag());
        DRAW(e->unsub.max_text, text());
        break;
    default:
        DRAW(e->text, text());
    }
}

static bool same_client(const struct codec_client_event *a, const struct codec_client_event *b)
{
    switch (a->kind) {
    case CODEC_CLIENT_PUB:
    case CODEC_CLIENT_HPUB:
        return SAME_MESSAGE(pub);
    case CODEC_CLIENT_HMSG:
        return SAME(pub.line) && SAME(pub.payload);
    case CODEC_CLIENT_SUB:
        return SAME(sub.subject) && SAME(sub.queue) && SAME(sub.sid);
    case CODEC_CLIENT_UNSUB:
        return SAME(unsub.sid) && EQUAL(unsub.max) &&
               b->unsub.has_max == (a->unsub.has_max || a->unsub.max > 0);
    case CODEC_CLIENT_CONNECT:
    case CODEC_CLIENT_INFO:
    case CODEC_CLIENT_ERR:
        return SAME(text);
    default:
        return true;
    }
}

static void draw_server(struct codec_server_event *e)
{
    if (!editing)
        e->kind = pick(10);
    if (e->kind != CODEC_SERVER_MSG && e->kind != CODEC_SERVER_HMSG) {
        DRAW(e->text, text());
        return;
    }
    DRAW(e->kind, flag() ? CODEC_SERVER_HMSG : CODEC_SERVER_MSG);
    DRAW(e->msg.sid, text());
    DRAW_MESSAGE(&e->msg);
}

static bool same_server(const struct codec_server_event *a, const struct codec_server_event *b)
{
    if (a->kind == CODEC_SERVER_MSG || a->kind == CODEC_SERVER_HMSG)
        return SAME(msg.sid) && SAME_MESSAGE(msg);
    return (a->kind != CODEC_SERVER_INFO && a->kind != CODEC_SERVER_ERR) || SAME(text);
}

static void draw_fabric(struct codec_fabric_event *e)
{
    if (!editing)
        e->kind = pick(15);
    DRAW(e->verb, pick(19));
    if (e->kind == CODEC_FABRIC_MSG) {
        DRAW(e->msg.origin, text());
        DRAW(e->msg.account, text());
        DRAW(e->msg.queues, text());
        DRAW(e->msg.queue_count, pick(3));
        DRAW_MESSAGE(&e->msg);
    } else if (e->kind == CODEC_FABRIC_SUB || e->kind == CODEC_FABRIC_UNSUB) {
        DRAW(e->interest.origin, text());
        DRAW(e->interest.account, text());
        DRAW(e->interest.subject, text());
        DRAW(e->interest.queue, text());
        DRAW(e->interest.weight, number());
    } else {
        DRAW(e->text, text());
    }
}

static bool same_queues(slice a, slice b)
{
    slice x, y;
    while (codec_fabric_queue_next(&a, &x)) {
        if (!codec_fabric_queue_next(&b, &y) || !slice_eq(x, y))
            return false;
    }
    return !codec_fabric_queue_next(&b, &y);
}

static bool same_fabric(const struct codec_fabric_event *a, const struct codec_fabric_event *b)
{
    switch (a->kind) {
    case CODEC_FABRIC_MSG:
        return SAME(msg.origin) && SAME(msg.account) && same_queues(a->msg.queues, b->msg.queues) &&
               SAME_MESSAGE(msg);
    case CODEC_FABRIC_SUB:
    case CODEC_FABRIC_UNSUB:
        return SAME(interest.origin) && SAME(interest.account) && SAME(interest.subject) &&
               SAME(interest.queue) &&
               (EQUAL(interest.weight) || a->kind == CODEC_FABRIC_UNSUB || a->interest.queue.len == 0);
    case CODEC_FABRIC_PING:
    case CODEC_FABRIC_PONG:
    case CODEC_FABRIC_OK:
        return true;
    default:
        return SAME(text);
    }
}

/* ---- MQTT ---- */

static struct codec_mqtt_property property(void)
{
    struct codec_mqtt_property p = {.id = (uint8_t)pick(44)};
    p.number = number();
    p.text = text();
    p.pair = text();
    return p;
}

static struct codec_mqtt_filter filter(void)
{
    struct codec_mqtt_filter f = {.filter = text()};
    f.qos = (uint8_t)pick(5);
    f.no_local = flag();
    f.retain_as_published = flag();
    f.retain_handling = (uint8_t)pick(5);
    return f;
}

static slice properties(void)
{
    size_t start = list.len;
    for (unsigned n = pick(4); n > 0; n--) {
        struct codec_mqtt_property p = property(), back;
        size_t at = list.len;
        enum codec_refusal why = codec_write_mqtt_property(&list, &p);
        CHECK(why == codec_mqtt_property_check(&p));
        slice in = slice_from(codec_out_slice(&list), at);
        if (why != CODEC_ACCEPTED)
            continue;
        CHECK(codec_mqtt_property_next(&in, &back) && in.len == 0 && back.id == p.id);
        CHECK(back.value >= CODEC_MQTT_STRING ? slice_eq(back.text, p.text) : back.number == p.number);
        CHECK(back.value != CODEC_MQTT_PAIR || slice_eq(back.pair, p.pair));
    }
    return pick(8) == 7 ? text() : slice_from(codec_out_slice(&list), start);
}

static slice filters(bool with_options)
{
    size_t start = list.len;
    for (unsigned n = pick(4); n > 0; n--) {
        struct codec_mqtt_filter f = filter(), back;
        slice in = slice_make(lists + list.len, codec_mqtt_filter_encode(&f, with_options, lists + list.len,
                                                                         list.cap - list.len));
        list.len += in.len;
        CHECK((in.len > 0) == (codec_mqtt_filter_check(&f, with_options) == CODEC_ACCEPTED));
        if (in.len == 0)
            continue;
        CHECK(codec_mqtt_filter_next(&in, with_options, &back) && in.len == 0 &&
              slice_eq(back.filter, f.filter));
        CHECK(!with_options || (back.qos == f.qos && back.no_local == f.no_local &&
                                back.retain_handling == f.retain_handling &&
                                back.retain_as_published == f.retain_as_published));
    }
    return pick(8) == 7 ? text() : slice_from(codec_out_slice(&list), start);
}

static void draw_connect(struct codec_mqtt_connect *c)
{
    DRAW(c->level, (uint8_t)(4 + pick(3)));
    DRAW(c->clean_start, flag());
    DRAW(c->keep_alive, (uint16_t)number());
    DRAW(c->client_id, text());
    DRAW(c->properties, properties());
    DRAW(c->has_will, flag());
    DRAW(c->will_qos, (uint8_t)pick(4));
    DRAW(c->will_retain, flag());
    DRAW(c->will_topic, text());
    DRAW(c->will_payload, text());
    DRAW(c->will_properties, properties());
    DRAW(c->has_user, flag());
    DRAW(c->user_name, text());
    DRAW(c->has_password, flag());
    DRAW(c->password, text());
}

static void draw_publish(struct codec_mqtt_publish *p)
{
    DRAW(p->topic, text());
    DRAW(p->qos, (uint8_t)pick(4));
    DRAW(p->packet_id, (uint16_t)number());
    DRAW(p->dup, flag());
    DRAW(p->retain, flag());
    DRAW(p->properties, properties());
    DRAW_PAYLOAD(p);
}

static void draw_mqtt(struct codec_mqtt_event *e)
{
    if (!editing)
        e->type = pick(18);
    DRAW(e->version, (uint8_t)(4 + pick(3)));
    switch (e->type) {
    case CODEC_MQTT_CONNECT:
        draw_connect(&e->connect);
        break;
    case CODEC_MQTT_PUBLISH:
        draw_publish(&e->publish);
        break;
    case CODEC_MQTT_CONNACK:
        DRAW(e->connack.session_present, flag());
        DRAW(e->connack.reason, (uint8_t)pick(256));
        DRAW(e->connack.properties, properties());
        break;
    case CODEC_MQTT_SUBSCRIBE:
    case CODEC_MQTT_UNSUBSCRIBE:
        DRAW(e->filters.packet_id, (uint16_t)number());
        DRAW(e->filters.filters, filters(e->type == CODEC_MQTT_SUBSCRIBE));
        DRAW(e->filters.properties, properties());
        break;
    case CODEC_MQTT_SUBACK:
    case CODEC_MQTT_UNSUBACK:
        DRAW(e->codes.packet_id, (uint16_t)number());
        DRAW(e->codes.codes, text());
        DRAW(e->codes.properties, properties());
        break;
    case CODEC_MQTT_DISCONNECT:
    case CODEC_MQTT_AUTH:
        DRAW(e->reason.reason, (uint8_t)pick(256));
        DRAW(e->reason.properties, properties());
        break;
    default:
        DRAW(e->ack.packet_id, (uint16_t)number());
        DRAW(e->ack.reason, (uint8_t)pick(256));
        DRAW(e->ack.properties, properties());
    }
}

static bool same_mqtt(const struct codec_mqtt_event *a, const struct codec_mqtt_event *b)
{
    bool v4 = b->version == 4;
    switch (a->type) {
    case CODEC_MQTT_CONNECT:
        return EQUAL(connect.level) && EQUAL(connect.clean_start) && EQUAL(connect.keep_alive) &&
               SAME(connect.client_id) && EQUAL(connect.will_qos) && EQUAL(connect.will_retain) &&
               SAME(connect.will_topic) && SAME(connect.will_payload) && SAME(connect.user_name) &&
               SAME(connect.password) && (v4 || (SAME(connect.properties) && SAME(connect.will_properties)));
    case CODEC_MQTT_PUBLISH:
        return SAME(publish.topic) && EQUAL(publish.qos) && EQUAL(publish.dup) && EQUAL(publish.retain) &&
               SAME_PAYLOAD(publish) && (a->publish.qos == 0 || EQUAL(publish.packet_id)) &&
               (v4 || SAME(publish.properties));
    case CODEC_MQTT_CONNACK:
        return EQUAL(connack.session_present) && EQUAL(connack.reason) && (v4 || SAME(connack.properties));
    case CODEC_MQTT_SUBSCRIBE:
    case CODEC_MQTT_UNSUBSCRIBE:
        return EQUAL(filters.packet_id) && SAME(filters.filters) && (v4 || SAME(filters.properties));
    case CODEC_MQTT_SUBACK:
    case CODEC_MQTT_UNSUBACK:
        return EQUAL(codes.packet_id) && (SAME(codes.codes) || (v4 && a->type == CODEC_MQTT_UNSUBACK)) &&
               (v4 || SAME(codes.properties));
    case CODEC_MQTT_DISCONNECT:
    case CODEC_MQTT_AUTH:
        return v4 || (EQUAL(reason.reason) && SAME(reason.properties));
    case CODEC_MQTT_PINGREQ:
    case CODEC_MQTT_PINGRESP:
        return true;
    default:
        return EQUAL(ack.packet_id) && (v4 || (EQUAL(ack.reason) && SAME(ack.properties)));
    }
}

/* ---- HTTP, WebSocket and PROXY ---- */

static bool is_start_line(const struct codec_http_event *e)
{
    return e->kind == CODEC_HTTP_REQUEST || e->kind == CODEC_HTTP_RESPONSE;
}

static void draw_http(struct codec_http_event *e)
{
    if (!editing)
        e->kind = pick(4);
    if (!is_start_line(e)) {
        DRAW(e->header.name, text());
        DRAW(e->header.value, text());
        return;
    }
    DRAW(e->start.method, text());
    DRAW(e->start.target, text());
    DRAW(e->start.reason, text());
    DRAW(e->start.status, (uint16_t)number());
    DRAW(e->start.minor, (uint8_t)pick(3));
}

static bool same_http(const struct codec_http_event *a, const struct codec_http_event *b)
{
    if (!is_start_line(a))
        return SAME(header.name) && SAME(header.value);
    return EQUAL(start.minor) && (a->kind == CODEC_HTTP_REQUEST ? SAME(start.method) && SAME(start.target)
                                                                : EQUAL(start.status) && SAME(start.reason));
}

static void draw_ws(struct codec_ws_event *e)
{
    DRAW(e->kind, pick(7));
    DRAW(e->opcode, (uint8_t)pick(20));
    DRAW(e->fin, !flag());
    DRAW(e->compressed, flag());
    DRAW(e->rsv23, flag());
    DRAW(e->masked, flag());
    DRAW(e->mask[1], (uint8_t)pick(256));
    DRAW(e->payload, text());
    DRAW(e->length, flag() ? number() : e->payload.len);
    DRAW(e->code, (uint16_t)number());
}

static bool same_ws(const struct codec_ws_event *a, const struct codec_ws_event *b)
{
    return (a->kind <= CODEC_WS_FRAME || EQUAL(kind)) && EQUAL(opcode) && EQUAL(fin) && EQUAL(compressed) &&
           EQUAL(rsv23) && EQUAL(masked) && (!a->masked || EQUAL(mask[1])) && EQUAL(length) &&
           SAME(payload) && (a->code == 0 || b->kind != CODEC_WS_CLOSE || EQUAL(code));
}

static void draw_proxy(struct codec_proxy_event *e)
{
    DRAW(e->version, pick(4));
    DRAW(e->family, pick(4));
    DRAW(e->local, flag());
    DRAW(e->source[3], (uint8_t)pick(256));
    DRAW(e->dest[0], (uint8_t)pick(256));
    DRAW(e->source_port, (uint16_t)number());
    DRAW(e->dest_port, (uint16_t)number());
    DRAW(e->extra, text());
}

static bool same_proxy(const struct codec_proxy_event *a, const struct codec_proxy_event *b)
{
    bool v1 = a->version == CODEC_PROXY_V1;
    if (!EQUAL(version) || !EQUAL(family) || !(v1 || EQUAL(local)))
        return false;
    if (a->family == CODEC_PROXY_UNSPEC)
        return SAME(extra);
    return EQUAL(source[3]) && EQUAL(dest[0]) && EQUAL(source_port) && EQUAL(dest_port) &&
           (v1 || SAME(extra));
}

/* ---- any stream ---- */

static void draw_event(struct codec_event *e)
{
    if (e->protocol == CODEC_NATS && e->direction == CODEC_FROM_DIALER)
        draw_client(&e->client);
    else if (e->protocol == CODEC_NATS)
        draw_server(&e->server);
    else if (e->protocol == CODEC_MQTT)
        draw_mqtt(&e->mqtt);
    else if (e->protocol == CODEC_HTTP)
        draw_http(&e->http);
    else if (e->protocol == CODEC_WS)
        draw_ws(&e->ws);
    else if (e->protocol == CODEC_PROXY)
        draw_proxy(&e->proxy);
    else
        draw_fabric(&e->fabric);
}

static bool same_event(const struct codec_event *a, const struct codec_event *b)
{
    switch (a->protocol) {
    case CODEC_NATS:
        if (a->direction == CODEC_FROM_DIALER)
            return EQUAL(client.kind) && same_client(&a->client, &b->client);
        return EQUAL(server.kind) && same_server(&a->server, &b->server);
    case CODEC_MQTT:
        return EQUAL(mqtt.type) && same_mqtt(&a->mqtt, &b->mqtt);
    case CODEC_HTTP:
        return EQUAL(http.kind) && same_http(&a->http, &b->http);
    case CODEC_WS:
        return same_ws(&a->ws, &b->ws);
    case CODEC_PROXY:
        return same_proxy(&a->proxy, &b->proxy);
    default:
        return EQUAL(fabric.kind) && EQUAL(fabric.verb) && same_fabric(&a->fabric, &b->fabric);
    }
}

/* Prepares a parser in the state in which the event can come: what the ends have agreed, or have sent before.
 */
static void prepare(struct codec_wire *w, const struct codec_event *e)
{
    codec_wire_init(w, e->protocol, e->direction);
    if (e->protocol == CODEC_NATS_ROUTE) {
        const struct codec_fabric_event *f = &e->fabric;
        w->fabric.accountless = (f->kind == CODEC_FABRIC_MSG ? f->msg.account : f->interest.account).len == 0;
        w->fabric.plain_leaf_unsub = f->interest.origin.len == 0;
    } else if (e->protocol == CODEC_MQTT) {
        codec_mqtt_init(&w->mqtt, CODEC_MQTT_FROM_ANY);
        w->mqtt.version = e->mqtt.type == CODEC_MQTT_CONNECT ? 0 : e->mqtt.version;
    } else if (e->protocol == CODEC_WS) {
        w->ws.deflate = true;
        w->ws.in_message = e->ws.opcode == CODEC_WS_CONTINUATION;
    } else if (e->protocol == CODEC_HTTP) {
        struct codec_http_event first;
        slice start = SLICE_LIT("GET / HTTP/1.1\r\n");
        codec_http_init(&w->http,
                        e->http.kind == CODEC_HTTP_RESPONSE ? CODEC_HTTP_RESPONSES : CODEC_HTTP_REQUESTS);
        CHECK(is_start_line(&e->http) || codec_http_next(&w->http, &start, &first) == CODEC_EVENT);
    }
}

/* A PAYLOAD event is only bytes, and stands for no message. */
static bool is_payload(const struct codec_event *e)
{
    if (e->protocol == CODEC_NATS)
        return e->direction == CODEC_FROM_DIALER ? e->client.kind == CODEC_CLIENT_PAYLOAD
                                                 : e->server.kind == CODEC_SERVER_PAYLOAD;
    if (e->protocol <= CODEC_NATS_LEAF)
        return e->fabric.kind == CODEC_FABRIC_PAYLOAD;
    return e->protocol == CODEC_MQTT ? e->mqtt.type == CODEC_MQTT_PAYLOAD
                                     : e->protocol == CODEC_WS && e->ws.kind == CODEC_WS_PAYLOAD;
}

static void check_stream_event(enum codec_protocol protocol)
{
    struct codec_event e, back;
    memset(&e, 0, sizeof(e));
    e.protocol = protocol;
    e.direction = protocol == CODEC_NATS && flag() ? CODEC_FROM_ACCEPTOR : CODEC_FROM_DIALER;
    for (size_t round = 0; round < COUNT(rooms); round++, editing = true, e = back) {
        struct codec_wire parser;
        draw_event(&e);
        if (is_payload(&e))
            return;
        slice in = slice_make(rooms[round], codec_event_encode(&e, rooms[round], sizeof(rooms[round])));
        CHECK((in.len > 0) == (codec_event_check(&e) == CODEC_ACCEPTED) &&
              in.len == codec_event_encode(&e, NULL, 0));
        if (in.len == 0)
            return;
        prepare(&parser, &e);
        CHECK(codec_wire_next(&parser, &in, &back) == CODEC_EVENT && in.len == 0);
        CHECK(same_event(&e, &back));
    }
}

/* ---- texts that are no streams ---- */

static void check_raft(void)
{
    struct codec_raft_event state = {.kind = CODEC_RAFT_PEER_STATE}, end = {.kind = CODEC_RAFT_APPEND_END},
                            back;
    struct codec_raft_event *a = &state, *b = &back;
    state.peer_state.peers = text();
    state.peer_state.peer_count = number();
    state.peer_state.has_extension = flag();
    state.peer_state.extension = (uint16_t)number();
    state.peer_state.extra = text();
    size_t n = codec_raft_encode(&state, rooms[0], sizeof(rooms[0]));
    CHECK((n > 0) == (codec_raft_check(&state) == CODEC_ACCEPTED));
    CHECK(n == 0 || (codec_raft_decode(state.kind, slice_make(rooms[0], n), &back) &&
                     SAME(peer_state.peers) && EQUAL(peer_state.extension) && SAME(peer_state.extra)));

    struct codec_raft_append append;
    end.end.has_lterm = flag();
    end.end.lterm = number();
    end.end.extra = text();
    n = codec_raft_encode(&(struct codec_raft_event){.kind = CODEC_RAFT_APPEND}, rooms[0], sizeof(rooms[0]));
    n += codec_raft_encode(&end, rooms[0] + n, sizeof(rooms[0]) - n);
    CHECK(codec_raft_append_decode(slice_make(rooms[0], n), &append, NULL));
    CHECK(codec_raft_check(&end) != CODEC_ACCEPTED ||
          (append.end.lterm == end.end.lterm && slice_eq(append.end.extra, end.end.extra)));
}

static void check_acks(void)
{
    struct codec_ack ack = {.kind = pick(7)};
    ack.rest = text();
    slice bytes = slice_make(rooms[0], codec_ack_encode(&ack, rooms[0], sizeof(rooms[0])));
    CHECK((bytes.len > 0) == (codec_ack_check(&ack) == CODEC_ACCEPTED));
    CHECK(bytes.len == 0 ||
          (codec_ack_read(bytes).kind == ack.kind && slice_eq(codec_ack_read(bytes).rest, ack.rest)));

    struct codec_ack_reply reply = {.v2 = flag()}, back, *a = &reply, *b = &back;
    reply.domain = text();
    reply.account_hash = text();
    reply.stream = text();
    reply.consumer = text();
    reply.pending = (uint64_t)number() << 32;
    reply.timestamp = (int64_t)number() - 1;
    bytes.len = codec_ack_reply_encode(&reply, rooms[0], sizeof(rooms[0]));
    CHECK((bytes.len > 0) == (codec_ack_reply_check(&reply) == CODEC_ACCEPTED));
    CHECK(bytes.len == 0 ||
          (codec_ack_reply_read(bytes, &back) && EQUAL(v2) && SAME(stream) && SAME(consumer) &&
           EQUAL(pending) && EQUAL(timestamp) && (!reply.v2 || (SAME(domain) && SAME(account_hash)))));
}

/* Returns how many headers of a valid block have the name, and the value of the last one. */
static size_t count_headers(slice block, slice name, slice *value)
{
    struct codec_headers parser = {0};
    struct codec_headers_event e;
    size_t count = 0;
    CHECK(codec_headers_block_is_valid(block));
    while (codec_headers_next(&parser, &block, &e) == CODEC_EVENT) {
        if (e.kind == CODEC_HEADERS_FIELD && slice_eq(e.name, name)) {
            *value = e.value;
            count++;
        }
    }
    return count;
}

static void check_headers(void)
{
    struct codec_out out = codec_out_on(rooms[0], sizeof(rooms[0]));
    unsigned status = number();
    slice description = text(), name = text(), value = text(), block = text(), found;
    codec_headers_begin(&out, status, description);
    codec_headers_field(&out, name, value);
    codec_headers_end(&out);
    if (codec_out_ok(&out)) {
        struct codec_headers parser = {0};
        struct codec_headers_event e;
        slice in = codec_out_slice(&out);
        CHECK(codec_headers_next(&parser, &in, &e) == CODEC_EVENT && e.code == status &&
              (status == 0 || slice_eq(e.value, description)));
        CHECK(codec_headers_next(&parser, &in, &e) == CODEC_EVENT && slice_eq(e.name, name) &&
              slice_eq(e.value, value));
        CHECK(slice_eq_str(in, "\r\n"));
    }
    out.len = 0;
    codec_headers_set(&out, block, name, value);
    if (codec_out_ok(&out)) {
        CHECK(count_headers(codec_out_slice(&out), name, &found) == 1 && slice_eq(found, value));
        CHECK(codec_headers_get(codec_out_slice(&out), name, &found) && slice_eq(found, value));
    }
}

static void check_nats_writer(void)
{
    struct codec_out out = codec_out_on(rooms[0], pick(256));
    struct codec_header header;
    slice subject = text(), reply = text(), body = text(), found;
    header.name = text();
    header.value = text();
    size_t count = pick(2);
    if (codec_write_publish(&out, subject, reply, &header, count, body) != CODEC_ACCEPTED) {
        CHECK(out.len == 0);
        return;
    }
    struct codec_reader reader;
    struct codec_client_event e;
    slice in = codec_out_slice(&out);
    codec_reader_for_client(&reader, rooms[1], sizeof(rooms[1]));
    CHECK(codec_read_client(&reader, &in, &e) == CODEC_EVENT && in.len == 0);
    CHECK(slice_eq(e.pub.subject, subject) && slice_eq(e.pub.reply, reply) &&
          slice_eq(slice_from(e.pub.payload, e.pub.hdr_size), body));
    CHECK(count == 0 ? e.pub.hdr_size == 0
                     : count_headers(slice_first(e.pub.payload, e.pub.hdr_size), header.name, &found) == 1 &&
                           slice_eq(found, header.value));
}

/* A packet of a writer is the one that the encoder makes of the same parts. */
static void check_mqtt_writers(void)
{
    struct codec_out out = codec_out_on(rooms[0], sizeof(rooms[0]));
    struct codec_mqtt_event e = {.type = CODEC_MQTT_PUBLISH, .version = (uint8_t)(4 + pick(3))};
    enum codec_refusal why;
    if (flag()) {
        struct codec_mqtt_filter f = filter();
        uint16_t id = (uint16_t)number();
        bool subscribe = flag();
        why = (subscribe ? codec_write_mqtt_subscribe : codec_write_mqtt_unsubscribe)(&out, e.version, id, &f,
                                                                                      1);
        e.type = subscribe ? CODEC_MQTT_SUBSCRIBE : CODEC_MQTT_UNSUBSCRIBE;
        e.filters = (struct codec_mqtt_filters){
            .packet_id = id,
            .filters = {lists, codec_mqtt_filter_encode(&f, subscribe, lists, sizeof(lists))}};
    } else {
        struct codec_mqtt_property p = property();
        draw_publish(&e.publish);
        why = codec_write_mqtt_publish(&out, e.version, &e.publish, &p, 1);
        size_t start = list.len;
        codec_out_put(&list, e.publish.properties);
        (void)codec_write_mqtt_property(&list, &p);
        e.publish.properties = slice_from(codec_out_slice(&list), start);
        e.publish.size = 0;
    }
    slice expected = slice_make(rooms[1], codec_mqtt_encode(&e, rooms[1], sizeof(rooms[1])));
    CHECK(why == CODEC_ACCEPTED ? slice_eq(codec_out_slice(&out), expected) : out.len == 0);
}

static void check_topics(void)
{
    struct codec_out subject = codec_out_on(rooms[0], sizeof(rooms[0])),
                     topic = codec_out_on(rooms[1], sizeof(rooms[1]));
    bool is_filter = flag();
    slice given = text();
    enum codec_refusal why =
        (is_filter ? codec_topic_filter_to_subject : codec_topic_to_subject)(&subject, given);
    CHECK((why == CODEC_ACCEPTED) == (is_filter ? codec_topic_filter_is_valid : codec_topic_is_valid)(given));
    if (why != CODEC_ACCEPTED)
        return;
    CHECK(subject.len <= CODEC_SUBJECT_ROOM(given.len));
    CHECK((is_filter ? codec_subject_is_valid : codec_subject_is_destination)(codec_out_slice(&subject)));
    CHECK((is_filter ? codec_subject_to_topic_filter
                     : codec_subject_to_topic)(&topic, codec_out_slice(&subject)) == CODEC_ACCEPTED);
    CHECK(slice_eq(codec_out_slice(&topic), given));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static void (*const others[])(void) = {check_raft,        check_acks,         check_headers,
                                           check_nats_writer, check_mqtt_writers, check_topics};
    input = slice_make(data, size);
    editing = false;
    list = codec_out_on(lists, sizeof(lists));
    unsigned which = pick(CODEC_PROXY + COUNT(others));
    if (which < CODEC_PROXY)
        check_stream_event(which + 1);
    else
        others[which - CODEC_PROXY]();
    return 0;
}
