/* resync.c: finds the next message in a stream by trial parsing. */
#include "base/array.h"
#include "server/commands/decode/resync.h"

/* Each plausible message earns points: 2 if chance would rarely produce it, and 1 if it is only a few bytes.
 */
enum { ENOUGH_POINTS = 4, IMPLAUSIBLE = -1 };

/* These limits keep a trial cheap. They apply to trials only, not to the stream once it is found. */
enum { TRIAL_LINE = 64 << 10, TRIAL_MQTT_HEAD = 4096 };

enum verdict { REJECTED, UNDECIDED, ACCEPTED };

bool resync_is_neutral(const struct codec_event *e)
{
    if (e->protocol != CODEC_NATS)
        return false;
    if (e->direction == CODEC_FROM_DIALER)
        return e->client.kind == CODEC_CLIENT_PING || e->client.kind == CODEC_CLIENT_PONG ||
               e->client.kind == CODEC_CLIENT_OK;
    return e->server.kind == CODEC_SERVER_PING || e->server.kind == CODEC_SERVER_PONG ||
           e->server.kind == CODEC_SERVER_OK;
}

/* ---- points ---- */

static bool has_complete_payload(const struct codec_event *e)
{
    if (e->protocol != CODEC_NATS)
        return e->fabric.kind == CODEC_FABRIC_MSG && e->fabric.msg.payload_complete;
    if (e->direction == CODEC_FROM_DIALER)
        return (e->client.kind == CODEC_CLIENT_PUB || e->client.kind == CODEC_CLIENT_HPUB) &&
               e->client.pub.payload_complete;
    return (e->server.kind == CODEC_SERVER_MSG || e->server.kind == CODEC_SERVER_HMSG) &&
           e->server.msg.payload_complete;
}

/* The parsers take "Information follows" for INFO and "ping me" for PING. A line without a payload therefore
 * counts only in the form that programs write. */
static int nats_points(const struct codec_event *e, slice bytes)
{
    static const char *const forms[] = {"PING\r\n",  "PONG\r\n", "+OK\r\n", "-ERR '", "INFO {",
                                        "CONNECT {", "SUB ",     "UNSUB ",  "RS+ ",   "RS- ",
                                        "LS+ ",      "LS- ",     "A+ ",     "A- "};
    if (has_complete_payload(e))
        return 2;
    for (size_t i = 0; i < countof(forms); i++) {
        if (slice_starts(bytes, slice_str(forms[i])) && bytes.ptr[bytes.len - 2] == '\r')
            return 2;
    }
    return IMPLAUSIBLE;
}

static int ws_points(const struct codec_event *e)
{
    bool masks_properly = e->ws.masked == (e->direction == CODEC_FROM_DIALER);
    return masks_properly && e->ws.payload.len == e->ws.length ? 1 : IMPLAUSIBLE;
}

/* Returns the points that an event earns, or IMPLAUSIBLE. `bytes` are the input from which the event was
 * parsed. */
static int points_of(const struct codec_event *e, slice bytes)
{
    switch (e->protocol) {
    case CODEC_MQTT:
        if (e->mqtt.type == CODEC_MQTT_PUBLISH)
            return e->mqtt.publish.payload_complete ? 2 : IMPLAUSIBLE;
        return e->mqtt.type == CODEC_MQTT_CONNECT ? ENOUGH_POINTS : 1;
    case CODEC_WS:
        return ws_points(e);
    case CODEC_HTTP: /* a request line or a status line */
        return ENOUGH_POINTS;
    case CODEC_PROXY:
        return e->proxy.version == CODEC_PROXY_NONE ? IMPLAUSIBLE : ENOUGH_POINTS;
    default:
        return nats_points(e, bytes);
    }
}

/* ---- trials ---- */

/* Reads `bytes` with a new parser until it has earned the points that are `needed`. */
static enum verdict run_trial(struct codec_wire *wire, slice bytes, int needed, bool final)
{
    slice in = slice_first(bytes, RESYNC_WINDOW);
    int points = 0;
    wire->whole = RESYNC_WINDOW;
    while (points < needed) {
        struct codec_event e;
        slice before = in;
        enum codec_rc rc = codec_wire_next(wire, &in, &e);
        bool too_large = rc == CODEC_EVENT && codec_wire_payload_left(wire) > RESYNC_WINDOW - 2;
        if (too_large && points == 0)
            return needed == 1 && wire->protocol != CODEC_MQTT ? ACCEPTED : REJECTED;
        if (rc == CODEC_MORE && !final && bytes.len < RESYNC_WINDOW)
            return UNDECIDED;
        /* No further message can be parsed, so the points so far decide. */
        if (rc == CODEC_MORE || too_large)
            return points >= 2 || (points == 1 && before.len == 0 && wire->protocol == CODEC_MQTT) ? ACCEPTED
                                                                                                   : REJECTED;
        int earned =
            rc == CODEC_EVENT ? points_of(&e, slice_first(before, before.len - in.len)) : IMPLAUSIBLE;
        if (earned == IMPLAUSIBLE)
            return REJECTED;
        points += earned;
    }
    return ACCEPTED;
}

/* Any byte may start an MQTT packet, so the first packet's head must be short. */
static enum verdict try_mqtt_version(struct codec_wire *wire, uint8_t version, slice bytes, int needed,
                                     bool final)
{
    wire->mqtt.version = version;
    wire->mqtt.connected = bytes.ptr[0] >> 4 != CODEC_MQTT_CONNECT;
    struct codec_mqtt first = wire->mqtt;
    struct codec_mqtt_event e;
    slice head = slice_first(bytes, TRIAL_MQTT_HEAD);
    enum codec_rc rc = codec_mqtt_next(&first, &head, &e);
    if (rc == CODEC_ERROR || (rc == CODEC_MORE && bytes.len >= TRIAL_MQTT_HEAD))
        return REJECTED;
    return run_trial(wire, bytes, needed, final);
}

static enum verdict try_protocol(const struct resync *r, enum codec_protocol protocol,
                                 enum codec_direction side, slice bytes, int needed)
{
    struct codec_wire wire;
    codec_wire_init(&wire, protocol, side);
    if (protocol == CODEC_MQTT) {
        struct codec_wire second = wire;
        enum verdict v =
            r->mqtt_version == 4 ? REJECTED : try_mqtt_version(&wire, 5, bytes, needed, r->final);
        return v != REJECTED || r->mqtt_version == 5 ? v
                                                     : try_mqtt_version(&second, 4, bytes, needed, r->final);
    }
    if (protocol == CODEC_NATS && side == CODEC_FROM_DIALER)
        wire.client.max_control_line = TRIAL_LINE;
    else if (protocol == CODEC_NATS)
        wire.server.max_line = TRIAL_LINE;
    else if (protocol == CODEC_NATS_ROUTE || protocol == CODEC_NATS_GATEWAY || protocol == CODEC_NATS_LEAF)
        wire.fabric.max_control_line = TRIAL_LINE;
    return run_trial(&wire, bytes, needed, r->final);
}

/* ---- positions ---- */

/* Returns true if a message of the protocol can begin at bytes[at] at all. */
static bool can_begin(const struct resync *r, enum codec_protocol protocol, slice bytes, size_t at)
{
    bool at_packet = at == 0 && r->at_packet;
    bool at_line = at_packet || (at == 0 ? r->at_line : bytes.ptr[at - 1] == '\n');
    uint8_t byte = bytes.ptr[at];
    switch (protocol) {
    case CODEC_NO_PROTOCOL:
        return false;
    case CODEC_MQTT:
        return true;
    case CODEC_WS: /* a whole text or binary message, perhaps compressed */
        return (at_packet && r->protocol == CODEC_WS) || (byte & 0xbf) == 0x81 || (byte & 0xbf) == 0x82;
    case CODEC_HTTP: /* An HTTP body need not end with a newline, so a status line may begin anywhere. */
        return (at_line && byte >= 'A' && byte <= 'Z') ||
               slice_starts(SLICE_LIT("HTTP/"), slice_first(slice_from(bytes, at), 5));
    case CODEC_PROXY:
        return at_packet;
    default:
        return at_line;
    }
}

/* Tries each protocol and side that may be meant at one position. The first that is not rejected decides. */
static enum verdict try_position(struct resync *r, slice bytes, size_t at)
{
    enum codec_protocol protocols[] = {r->protocol, CODEC_NATS, CODEC_NATS_ROUTE, CODEC_NATS_LEAF,
                                       CODEC_HTTP,  CODEC_MQTT, CODEC_WS};
    bool any = r->protocol == CODEC_NO_PROTOCOL;
    size_t count = any ? countof(protocols) : 1;
    slice rest = slice_from(bytes, at);
    if (any && can_begin(r, CODEC_NATS, bytes, at)) /* CONNECT and INFO name their dialect */
        protocols[0] = codec_protocol_guess(slice_first(rest, TRIAL_LINE), SLICE_EMPTY);
    for (size_t i = 0; i < count; i++) {
        if (!can_begin(r, protocols[i], bytes, at))
            continue;
        /* One WebSocket frame is too little to guess the protocol from. */
        int needed = at == 0 && r->at_packet && !(any && protocols[i] == CODEC_WS) ? 1 : ENOUGH_POINTS;
        for (int side = CODEC_FROM_DIALER; side <= CODEC_FROM_ACCEPTOR; side++) {
            if (r->from >= 0 && r->from != side)
                continue;
            enum verdict v = try_protocol(r, protocols[i], (enum codec_direction)side, rest, needed);
            if (v == ACCEPTED) {
                r->protocol = protocols[i];
                r->from = side;
            }
            if (v != REJECTED)
                return v;
        }
    }
    return REJECTED;
}

bool resync_find(struct resync *r, slice bytes, size_t *skip)
{
    for (*skip = 0; *skip < bytes.len; ++*skip) {
        enum verdict v = try_position(r, bytes, *skip);
        if (v != REJECTED)
            return v == ACCEPTED;
    }
    return false;
}

/* ---- the version of MQTT ---- */

static enum codec_rc peek(struct codec_mqtt parser, uint8_t version, slice bytes, struct codec_mqtt_event *e)
{
    parser.version = version;
    return codec_mqtt_next(&parser, &bytes, e);
}

int resync_mqtt_version(const struct codec_mqtt *parser, slice bytes)
{
    struct codec_mqtt_event e;
    enum codec_rc as_5 = peek(*parser, 5, bytes, &e);
    if (as_5 == CODEC_MORE)
        return -1;
    if (as_5 == CODEC_EVENT) /* packets without properties are the same in both versions */
        return e.length > 2 && e.type != CODEC_MQTT_CONNECT ? 5 : 0;
    enum codec_rc as_4 = peek(*parser, 4, bytes, &e);
    return as_4 == CODEC_MORE ? -1 : as_4 == CODEC_EVENT ? 4 : 0;
}
