/* conversation.c: what two sides say to each other. */
#include "server/commands/decode/conversation.h"
#include "base/must.h"
#include "server/commands/decode/carried.h"
#include "server/commands/decode/resync.h"
#include "server/commands/decode/session.h"
#include "server/commands/decode/stream.h"
#include <stdlib.h>

struct conversation {
    struct rules *rules;
    bool inner;
    enum codec_protocol protocol; /* NO_PROTOCOL: not known yet */
    bool upgrading;               /* the request asks for it */
    int from;                     /* of a single stream: its side, or -1 while that is not known */
    uint8_t mqtt_version;         /* 0: not known yet */
    bool mqtt_guessed;            /* a later packet may still correct it */
    bool encrypted;               /* the start of TLS has been reported */
    struct origin origin;         /* of what is being read */
    struct stream streams[2];
    struct frames *frames; /* NULL: no WebSocket so far */
};

struct conversation *conversation_new(struct rules *rules, bool inner)
{
    struct conversation *c = must_calloc(1, sizeof(*c));
    c->rules = rules;
    c->inner = inner;
    c->protocol = inner ? CODEC_NO_PROTOCOL : rules->protocol;
    c->from = rules->from;
    c->mqtt_version = rules->mqtt_version;
    for (int d = 0; d < 2 && rules->resync && c->protocol != CODEC_PROXY; d++)
        stream_search(&c->streams[d], 0, true);
    return c;
}

void conversation_free(struct conversation *c)
{
    stream_free(&c->streams[0]);
    stream_free(&c->streams[1]);
    if (c->frames != NULL)
        frames_free(c->frames);
    free(c);
}

static void skip(struct stream *st)
{
    st->over = true;
    stream_use(st, stream_at_hand(st).len);
}

static void give_up(struct conversation *c, enum codec_direction d, uint64_t offset, const char *why)
{
    c->origin.direction = d;
    printer_problem(c->rules->printer, &c->origin, offset, why);
    c->rules->malformed++;
    skip(&c->streams[d]);
}

/* ---- events ---- */

/* Returns the bytes of a PAYLOAD event of NATS or MQTT, or NULL for any other event. */
static const slice *piece_of(const struct codec_event *e)
{
    switch (e->protocol) {
    case CODEC_NATS:
        if (e->direction == CODEC_FROM_DIALER)
            return e->client.kind == CODEC_CLIENT_PAYLOAD ? &e->client.payload : NULL;
        return e->server.kind == CODEC_SERVER_PAYLOAD ? &e->server.payload : NULL;
    case CODEC_NATS_ROUTE:
    case CODEC_NATS_GATEWAY:
    case CODEC_NATS_LEAF:
        return e->fabric.kind == CODEC_FABRIC_PAYLOAD ? &e->fabric.payload : NULL;
    case CODEC_MQTT:
        return e->mqtt.type == CODEC_MQTT_PAYLOAD ? &e->mqtt.payload : NULL;
    default:
        return NULL;
    }
}

/* Prints a message, or a piece of the last message's payload, if the user has selected it. */
static bool print_selected(struct conversation *c, struct stream *st, const struct codec_event *e)
{
    struct origin o = c->origin;
    const slice *piece = piece_of(e);
    if (piece == NULL) {
        st->hidden = !selection_has_event(&c->rules->printer->selection, e);
        st->payload_at = 0;
    } else {
        o.payload_at = st->payload_at;
        st->payload_at += piece->len;
    }
    /* What is left of a payload that was shown in pieces may be its end alone. */
    return st->hidden || (piece != NULL && piece->len == 0) || printer_event(c->rules->printer, &o, e);
}

/* A piece of a payload that is too large to be shown whole. */
static bool take_piece(struct conversation *c, struct stream *st)
{
    size_t left = codec_wire_payload_left(&st->wire);
    slice piece = slice_first(stream_at_hand(st), left);
    struct codec_event e = {.protocol = st->wire.protocol,
                            .direction = st->wire.direction,
                            .offset = st->base + st->wire.consumed};
    switch (st->wire.protocol) {
    case CODEC_NATS:
        if (st->wire.direction == CODEC_FROM_DIALER)
            e.client = (struct codec_client_event){.kind = CODEC_CLIENT_PAYLOAD, .payload = piece};
        else
            e.server = (struct codec_server_event){.kind = CODEC_SERVER_PAYLOAD, .payload = piece};
        break;
    case CODEC_MQTT:
        e.mqtt = (struct codec_mqtt_event){.type = CODEC_MQTT_PAYLOAD, .payload = piece};
        break;
    default:
        e.fabric = (struct codec_fabric_event){.kind = CODEC_FABRIC_PAYLOAD, .payload = piece};
    }
    codec_wire_payload_taken(&st->wire, piece.len);
    bool ok = print_selected(c, st, &e);
    stream_use(st, piece.len);
    return ok;
}

/* HTTP that becomes WebSocket: the request asks, the answer decides. Of one direction alone the half that is
 * there must do. */
static void heed_upgrade(struct conversation *c, const struct codec_event *e)
{
    struct stream *requests = &c->streams[CODEC_FROM_DIALER], *answers = &c->streams[CODEC_FROM_ACCEPTOR];
    if (e->protocol != CODEC_HTTP || e->http.kind != CODEC_HTTP_END)
        return;
    if (c->rules->one) {
        if (e->http.end.upgrade && (e->direction == CODEC_FROM_DIALER || requests->wire.http.status == 101)) {
            c->protocol = CODEC_WS;
            stream_begin(requests, CODEC_WS, e->direction);
        }
        return;
    }
    if (e->direction == CODEC_FROM_DIALER) {
        requests->paused = c->upgrading = e->http.end.upgrade;
        return;
    }
    if (!c->upgrading || answers->wire.http.status == 100)
        return;
    requests->paused = c->upgrading = false;
    if (answers->wire.http.status == 101) {
        c->protocol = CODEC_WS;
        stream_begin(requests, CODEC_WS, CODEC_FROM_DIALER);
        stream_begin(answers, CODEC_WS, CODEC_FROM_ACCEPTOR);
    }
}

/* What frames carry. Frames that cannot be opened are no fault of the stream: they have been shown. */
static bool open_frame(struct conversation *c, const struct codec_event *e)
{
    struct origin o = c->origin;
    const char *problem = NULL;
    o.in = "ws";
    if (c->frames == NULL)
        c->frames = frames_new(c->rules);
    bool ok = frames_take(c->frames, &o, &e->ws, &problem);
    if (problem != NULL)
        printer_problem(c->rules->printer, &c->origin, e->offset, problem);
    return ok;
}

static bool show(struct conversation *c, struct stream *st, const struct codec_event *e)
{
    bool ok = print_selected(c, st, e);
    if (ok && c->rules->raft && !st->hidden)
        ok = carried_raft(c->rules, &c->origin, e);
    if (ok && e->protocol == CODEC_WS && !c->inner)
        ok = open_frame(c, e);
    return ok;
}

/* Behind a PROXY header, or where there is none, the stream itself begins; its protocol may not be known yet.
 */
static bool leave_proxy(struct conversation *c, struct stream *st, const struct codec_event *e)
{
    c->protocol = c->inner ? CODEC_NO_PROTOCOL : c->rules->protocol;
    st->proxy = false;
    bool shown = e->proxy.version == CODEC_PROXY_NONE || print_selected(c, st, e);
    st->begun = false;
    st->base += st->wire.consumed;
    return shown;
}

/* ---- streams ---- */

/* Notes what an event tells about its connection. */
static void learn(struct conversation *c, struct stream *st, const struct codec_event *e)
{
    if (st->search.unsure && !resync_is_neutral(e)) {
        st->search.unsure = false;
        c->protocol = e->protocol;
        c->from = (int)e->direction;
    }
    if (e->protocol == CODEC_MQTT && e->mqtt.type == CODEC_MQTT_CONNECT) {
        c->mqtt_version = e->mqtt.version;
        c->mqtt_guessed = false;
    }
}

static bool take_event(struct conversation *c, enum codec_direction d, struct codec_event *e, size_t size)
{
    struct stream *st = &c->streams[d];
    e->offset += st->base;
    if (st->proxy) {
        stream_use(st, size);
        return leave_proxy(c, st, e);
    }
    st->settled = st->wire.consumed;
    uint64_t now = c->origin.time;
    c->origin.time = stream_arrival(st, st->base + st->wire.consumed, now);
    bool ok = show(c, st, e); /* its bytes stay where they are until then */
    c->origin.time = now;
    learn(c, st, e);
    stream_use(st, size);
    if (e->protocol == CODEC_PROXY)
        skip(st);
    heed_upgrade(c, e);
    return ok;
}

/* The parser needs more. Go on? *ok: the output works. */
static bool find_more(struct conversation *c, enum codec_direction d, bool *ok)
{
    struct stream *st = &c->streams[d];
    const char *problem = "a message is longer than this tool accepts";
    if (codec_wire_payload_left(&st->wire) > WHOLE_MAX - 2 && stream_at_hand(st).len > 0)
        return *ok = take_piece(c, st);
    enum stream_rc rc = stream_at_hand(st).len > STREAM_MAX ? STREAM_BAD : stream_unpack(st, &problem);
    if (rc == STREAM_BAD)
        give_up(c, d, st->base + st->wire.consumed, problem);
    return rc == STREAM_OK;
}

/* Prepares an MQTT parser for its next packet. A recording of a running connection has no CONNECT, so the
 * packets have to tell the version. Returns false if that takes more bytes. */
static bool prepare_mqtt(struct conversation *c, struct stream *st, bool final)
{
    struct codec_mqtt *parser = &st->wire.mqtt;
    slice in = stream_at_hand(st);
    if (in.len == 0 || codec_mqtt_payload_left(parser) > 0)
        return true;
    parser->accept_legacy = true;
    parser->connected |= in.ptr[0] >> 4 != CODEC_MQTT_CONNECT;
    if (c->mqtt_version == 0 || (c->mqtt_guessed && c->mqtt_version == 5)) {
        int version = resync_mqtt_version(parser, in);
        if (version < 0 && !final && in.len <= STREAM_MAX)
            return false;
        if (version > 0 && version != c->mqtt_version) {
            printer_problem(c->rules->printer, &c->origin, st->base + st->wire.consumed,
                            version == 5 ? "no CONNECT: read as MQTT 5" : "no CONNECT: read as MQTT 3.1.1");
            c->mqtt_version = (uint8_t)version;
            c->mqtt_guessed = true;
        }
    }
    parser->version = c->mqtt_version != 0 ? c->mqtt_version : 5;
    return true;
}

/* ---- streams of which bytes are missing ---- */

static void report_skipped(const struct conversation *c, struct stream *st, bool found)
{
    char text[80];
    unsigned long long skipped = st->base - st->search.began;
    snprintf(text, sizeof(text), "skipped %llu bytes %s", skipped,
             found ? "to the next message" : "without a message");
    if (skipped > 0)
        printer_problem(c->rules->printer, &c->origin, st->search.began, text);
    st->search.began = st->base;
}

/* The stream's bytes start with a message of r->protocol. Returns false if memory or the output fails. */
static bool resume(struct conversation *c, struct stream *st, const struct resync *r)
{
    st->search.active = false;
    if (r->protocol == CODEC_PROXY) { /* begin_streams reads the header */
        c->protocol = CODEC_PROXY;
        return true;
    }
    stream_begin(st, r->protocol, (enum codec_direction)r->from);
    st->search.unsure = c->protocol == CODEC_NO_PROTOCOL || (c->rules->one && c->from < 0);
    if (r->protocol != CODEC_WS || c->inner)
        return true;
    struct origin o = c->origin;
    o.in = "ws";
    if (c->frames == NULL)
        c->frames = frames_new(c->rules);
    return frames_gap(c->frames, &o);
}

/* Skips bytes up to the next message, and gives the stream a parser if there is one. */
static bool search(struct conversation *c, enum codec_direction d, bool final)
{
    struct stream *st = &c->streams[d];
    struct resync r = {.protocol = c->protocol,
                       .from = c->rules->one ? c->from : (int)d,
                       .mqtt_version = c->mqtt_guessed && c->mqtt_version == 5 ? 0 : c->mqtt_version,
                       .at_packet = st->search.at_packet,
                       .at_line = st->search.at_line,
                       .final = final};
    slice in = stream_at_hand(st);
    size_t skipped;
    bool found = resync_find(&r, in, &skipped);
    if (skipped > 0) {
        st->search.at_packet = false;
        st->search.at_line = in.ptr[skipped - 1] == '\n';
        st->base += skipped;
        stream_use(st, skipped);
    }
    if (found || final)
        report_skipped(c, st, found);
    return !found || resume(c, st, &r);
}

static void take_error(struct conversation *c, enum codec_direction d, const struct codec_event *e)
{
    struct stream *st = &c->streams[d];
    uint64_t consumed = st->wire.consumed;
    if (!st->search.tolerant || st->unpacker != NULL || st->proxy) {
        give_up(c, d, st->base + e->error.offset, codec_event_error_text(e));
    } else if (st->search.unsure && st->settled > 0) { /* it may be another dialect, or the other side */
        stream_search(st, 0, true);
    } else {
        printer_problem(c->rules->printer, &c->origin, st->base + e->error.offset, codec_event_error_text(e));
        c->rules->malformed++;
        size_t skip = e->error.offset > consumed ? (size_t)(e->error.offset - consumed) : consumed == 0;
        stream_search(st, slice_first(stream_at_hand(st), skip).len, false);
    }
}

/* Skips the rest of a stream that continues with TLS, which is no fault. TLS comes first, or after the INFO
 * of a NATS protocol. Returns true if the stream is skipped, or if only more bytes can tell. */
static bool stops_at_tls(struct conversation *c, enum codec_direction d, bool final)
{
    struct stream *st = &c->streams[d];
    slice in = stream_at_hand(st);
    uint64_t consumed = st->begun ? st->wire.consumed : 0;
    bool is_first = st->search.active ? st->base == 0 : consumed == 0;
    bool after_line = !st->search.active && st->begun && st->wire.protocol <= CODEC_NATS_LEAF &&
                      consumed == st->settled && codec_wire_payload_left(&st->wire) == 0;
    if (c->inner || st->over || st->unpacker != NULL || in.len == 0 || !(is_first || after_line))
        return false;
    /* A record begins with its type and the major version 3. A late recording begins with application data.
     */
    if (in.ptr[0] != 0x16 && !(in.ptr[0] == 0x17 && st->search.active))
        return false;
    if (in.len == 1 || in.ptr[1] != 3)
        return in.len == 1 && !final;
    c->origin.direction = d;
    if (!c->encrypted)
        printer_problem(c->rules->printer, &c->origin, st->base + consumed,
                        "the connection is encrypted with TLS from here on");
    c->encrypted = true;
    skip(st);
    return true;
}

/* Shows the events of the bytes at hand. `final`: no bytes follow them directly. */
static bool run_stream(struct conversation *c, enum codec_direction d, bool final)
{
    struct stream *st = &c->streams[d];
    struct codec_event e;
    bool ok = true, more = true;
    c->origin.direction = d;
    while (ok && more && !st->over && !st->paused && !stops_at_tls(c, d, final)) {
        if (st->search.active)
            ok = search(c, d, final);
        if (!ok || !st->begun || st->search.active ||
            (st->wire.protocol == CODEC_MQTT && !prepare_mqtt(c, st, final)))
            break;
        if (final)
            st->wire.whole = 0; /* a message without its payload is shown without it */
        if (stream_look_for_s2(st) != STREAM_OK)
            break;
        slice in = stream_at_hand(st);
        enum codec_rc rc = codec_wire_next(&st->wire, &in, &e);
        size_t size = stream_at_hand(st).len - in.len;
        if (rc == CODEC_ERROR) {
            stream_use(st, size);
            take_error(c, d, &e);
        } else if (rc == CODEC_EVENT) {
            ok = take_event(c, d, &e, size);
        } else {
            stream_use(st, size); /* text that is ignored */
            more = find_more(c, d, &ok);
        }
    }
    return ok;
}

/* ---- which protocol ---- */

/* A single stream may be either side's. */
static enum codec_protocol guess_one(const struct rules *s, slice bytes, enum codec_direction *d)
{
    enum codec_protocol p = CODEC_NO_PROTOCOL;
    if (s->from != CODEC_FROM_ACCEPTOR)
        p = codec_protocol_guess(bytes, SLICE_EMPTY);
    *d = CODEC_FROM_DIALER;
    bool answer = slice_starts(bytes, SLICE_LIT("INFO ")) || slice_starts(bytes, SLICE_LIT("MSG ")) ||
                  slice_starts(bytes, SLICE_LIT("+OK")) || slice_starts(bytes, SLICE_LIT("-ERR")) ||
                  slice_starts(bytes, SLICE_LIT("HTTP/")) || slice_starts(bytes, SLICE_LIT("HMSG "));
    if (s->from == CODEC_FROM_ACCEPTOR || (s->from < 0 && (p == CODEC_NO_PROTOCOL || answer))) {
        enum codec_protocol q = codec_protocol_guess(SLICE_EMPTY, bytes);
        if (q != CODEC_NO_PROTOCOL) {
            *d = CODEC_FROM_ACCEPTOR;
            return q;
        }
    }
    return p;
}

/* A stream whose start is missing finds its protocol by a search instead. */
static slice bytes_to_guess_from(const struct stream *st)
{
    return st->search.active || st->begun ? SLICE_EMPTY : stream_at_hand(st);
}

/* No more is known from these bytes; of a stream inside another that is no fault, its frames were shown. */
static void give_up_guessing(struct conversation *c)
{
    bool dialer = bytes_to_guess_from(&c->streams[CODEC_FROM_DIALER]).len > 0;
    bool acceptor = bytes_to_guess_from(&c->streams[CODEC_FROM_ACCEPTOR]).len > 0;
    if (!c->inner && (dialer || acceptor))
        give_up(c, dialer ? CODEC_FROM_DIALER : CODEC_FROM_ACCEPTOR, 0, "no known protocol");
    for (int d = 0; d < 2; d++) {
        if (!c->streams[d].search.tolerant)
            skip(&c->streams[d]);
    }
}

/* The dialler's header, while which the acceptor's bytes wait. Asked for by name it is all that is looked at.
 */
static void begin_proxy(struct conversation *c)
{
    struct stream *dialer = &c->streams[CODEC_FROM_DIALER], *acceptor = &c->streams[CODEC_FROM_ACCEPTOR];
    if (!dialer->begun && !dialer->search.active) {
        stream_begin(dialer, CODEC_PROXY, CODEC_FROM_DIALER);
        dialer->proxy = c->rules->protocol != CODEC_PROXY;
    }
    if (!dialer->proxy)
        skip(acceptor);
    else if (stream_at_hand(acceptor).len > STREAM_MAX)
        give_up(c, CODEC_FROM_ACCEPTOR, 0, "data arrived before the PROXY header was complete");
}

/* Begins the streams that have bytes, once the protocol is known. `final`: no more bytes will come to tell.
 */
static void begin_streams(struct conversation *c, bool final)
{
    const struct rules *r = c->rules;
    struct stream *dialer = &c->streams[CODEC_FROM_DIALER], *acceptor = &c->streams[CODEC_FROM_ACCEPTOR];
    slice out = bytes_to_guess_from(dialer), in = bytes_to_guess_from(acceptor);
    enum codec_direction d = r->from < 0 ? CODEC_FROM_DIALER : (enum codec_direction)r->from;
    if (c->protocol == CODEC_NO_PROTOCOL) {
        c->protocol = r->one ? guess_one(r, out, &d) : codec_protocol_guess(out, in);
        bool long_enough = out.len >= GUESS_MAX || in.len >= GUESS_MAX;
        if (c->protocol == CODEC_NO_PROTOCOL && (final || long_enough))
            give_up_guessing(c);
    } else if (r->one && r->from < 0) {
        guess_one(r, out, &d);
    }
    if (c->protocol == CODEC_NO_PROTOCOL)
        return;
    if (c->protocol == CODEC_PROXY) {
        begin_proxy(c);
        return;
    }
    if (!dialer->begun && !dialer->search.active)
        stream_begin(dialer, c->protocol, r->one ? d : CODEC_FROM_DIALER);
    if (!acceptor->begun && !acceptor->search.active)
        stream_begin(acceptor, c->protocol, CODEC_FROM_ACCEPTOR);
}

static bool run(struct conversation *c, bool final)
{
    struct stream *dialer = &c->streams[CODEC_FROM_DIALER], *acceptor = &c->streams[CODEC_FROM_ACCEPTOR];
    bool ok = true;
    /* a PROXY header, then the stream; an answer lets requests go on */
    for (int round = 0; ok && round < 3; round++) {
        if ((!dialer->begun || !acceptor->begun) && !(dialer->over && acceptor->over))
            begin_streams(c, final);
        ok = run_stream(c, CODEC_FROM_DIALER, final) && run_stream(c, CODEC_FROM_ACCEPTOR, final);
    }
    return ok;
}

/* ---- from outside ---- */

bool conversation_feed(struct conversation *c, const struct origin *origin, slice bytes)
{
    struct stream *st = &c->streams[origin->direction];
    c->origin = *origin;
    if (st->over)
        return true;
    if (!stream_put(st, bytes))
        return false;
    if (st->search.active)
        stream_note_arrival(st, origin->time);
    return run(c, false);
}

bool conversation_gap(struct conversation *c, const struct origin *origin, const char *why)
{
    enum codec_direction d = origin->direction;
    struct stream *st = &c->streams[d];
    c->origin = *origin;
    bool ok = run_stream(c, d, true);
    uint64_t offset = st->base + (st->begun ? st->wire.consumed : 0) + stream_at_hand(st).len;
    if (st->over || (why == NULL && offset == 0 && c->protocol == CODEC_PROXY && d == CODEC_FROM_DIALER))
        return ok;
    if (st->unpacker != NULL || st->proxy ||
        c->rules->protocol == CODEC_PROXY) { /* these cannot be searched */
        give_up(c, d, offset, why != NULL ? why : "bytes are missing");
        return ok;
    }
    if (why != NULL) {
        printer_problem(c->rules->printer, &c->origin, offset, why);
        c->rules->malformed++;
    }
    stream_search(st, stream_at_hand(st).len, true);
    return ok;
}

bool conversation_close(struct conversation *c, enum codec_direction direction)
{
    struct stream *st = &c->streams[direction];
    bool ok = !st->search.active || run_stream(c, direction, true);
    st->over = true;
    return ok;
}

bool conversation_finish(struct conversation *c)
{
    c->streams[0].paused = c->streams[1].paused = false;
    bool ok = run(c, true);
    struct stream *st = &c->streams[0];
    bool inside = stream_at_hand(st).len > 0 || st->packed.end > st->packed.begin ||
                  codec_wire_payload_left(&st->wire) > 0;
    if (c->rules->one && ok && !st->over && inside)
        give_up(c, CODEC_FROM_DIALER, st->base + st->wire.consumed, "the input ends inside a message");
    return ok && (c->frames == NULL || frames_finish(c->frames));
}
