/* Publishes a complete request, and turns the PubAck or the reply into its response. */
#include "base/duration.h"
#include "base/must.h"
#include "delivery/api_guard.h"
#include "http/http_private.h"
#include "jetstream/config/errors.h"
#include "jetstream/catalog/captures.h"

#include <inttypes.h>
#include <midge/base64.h>
#include <midge/headers.h>
#include <midge/json.h>
#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>

/* The time between attempts to publish a message that has had no receiver. */
#define RETRY_NS (NS_PER_SECOND / 20)
/* How long this server may take to learn of a stream that was just created on another server. */
#define SPREAD_NS (NS_PER_SECOND / 4)

enum { INBOX_RANDOM = 15, INBOX_TOKEN = INBOX_RANDOM / 3 * 4, INBOX_MESSAGES = 64 };
#define NUMBER_ROOM sizeof "18446744073709551615"

/* The subscription for replies. The server owns it, so a sender needs no subscribe permission. */
struct http_inbox {
    struct internal_sub box; /* must be first */
    struct client *client;
    struct account *account; /* a reference */
    struct sub *sub;
    size_t own_len;    /* the length of the user's inbox prefix, with which `subject` begins */
    size_t prefix_len; /* the length of "PREFIX.<random>." */
    char subject[];
};

/* Returns the request's reply subject, which is valid until the next call. */
static slice reply_subject(const struct http *h)
{
    struct http_inbox *inbox = h->inbox;
    const int n = snprintf(inbox->subject + inbox->prefix_len, NUMBER_ROOM, "%" PRIu64, h->number);
    return slice_make(inbox->subject, inbox->prefix_len + (size_t)n);
}

static slice subject_of(const struct http *h)
{
    return slice_make(h->message.ptr, h->request.subject_len);
}

static int64_t response_deadline(const struct http *h)
{
    return h->began + h->request.timeout;
}

static void attempt(void *client);

/* ---- when nobody takes the message ---- */

static bool is_subject_stored_by_stream(void *delivery, struct account *a, slice subject)
{
    struct delivery_host *host = ((struct delivery *)delivery)->host;
    return host->captures(host, a->name, subject) == DELIVERY_CAPTURED;
}

static bool does_catalog_list_all_streams(const struct client *c)
{
    const struct delivery_host *host = c->host->delivery;
    const enum websocket_peers peers = client_settings(c->host)->upgrade->peers;
    struct catalog *catalog = atomic_load(&host->catalog);
    if (peers == WEBSOCKET_NO_PEERS)
        return catalog == NULL || !catalog_has_unopened_streams(catalog);
    return peers == WEBSOCKET_CLUSTER_PEERS && catalog != NULL && host->catalog_is_current != NULL &&
           atomic_load(host->catalog_is_current);
}

/* Returns until when a message for an unknown stream is retried. There is no limit while the catalog is not
 * current, as on a server that has just started and has no meta leader yet. */
static int64_t unknown_stream_deadline(const struct client *c)
{
    const atomic_bool *is_current = c->host->delivery->catalog_is_current;
    return is_current != NULL && !atomic_load(is_current) ? INT64_MAX : http_of(c)->began + SPREAD_NS;
}

/* Schedules another publish of a message without a receiver. Returns false if that would be after `until`. */
static bool schedule_retry(struct client *c, int64_t until)
{
    struct http *h = http_of(c);
    const int64_t next = c->conn.loop->now + RETRY_NS;
    if (next > until || next > response_deadline(h))
        return false;
    net_arm(c->conn.loop, &h->timer, next, attempt, c);
    return true;
}

static void retry_or_respond_no_stream(struct client *c)
{
    const struct http *h = http_of(c);
    if (client_settings(c->host)->upgrade->peers == WEBSOCKET_NO_PEERS ||
        !schedule_retry(c, h->began + SPREAD_NS))
        http_refuse(c, (struct http_response){.status = 404},
                    "no stream takes the subject \"%.*s\"; ?mode=publish needs none",
                    LOG_SLICE(subject_of(h)));
}

/* `may_repeat` is false if a subscriber may have got the message, which must then not be published again. */
static void on_no_responders(struct client *c, bool may_repeat)
{
    const struct http *h = http_of(c);
    const struct http_response unavailable = {.status = 503};
    if (h->request.mode == HTTP_REQUEST)
        http_refuse(c, unavailable, "no service responds on \"%.*s\"", LOG_SLICE(subject_of(h)));
    else if (h->has_stream && !(may_repeat && schedule_retry(c, INT64_MAX)))
        http_refuse(c, unavailable, "the stream for \"%.*s\" has no leader, or is offline",
                    LOG_SLICE(subject_of(h)));
    else if (!h->has_stream && !(may_repeat && schedule_retry(c, unknown_stream_deadline(c))))
        http_refuse(
            c, unavailable,
            "no stream takes the subject \"%.*s\" now; one may be offline, or on a server that is away",
            LOG_SLICE(subject_of(h)));
}

static void on_timeout(void *client)
{
    char took[CODEC_DURATION_TEXT];
    const struct http_request *r = &http_of(client)->request;
    http_refuse(client, (struct http_response){.status = 504},
                r->mode == HTTP_REQUEST
                    ? "no reply came within %s"
                    : "no stream acknowledged the message within %s; it may still be stored",
                client_duration(r->timeout, took));
}

/* ---- replies ---- */

struct ack_error {
    int64_t code, err_code;
};
struct pub_ack {
    struct ack_error error;
    bool has_error;
    slice stream;
    uint64_t seq;
};
static const struct codec_json_field error_fields[] = {
    CODEC_JSON_FIELD(struct ack_error, code, "code", CODEC_JSON_T_INT, 0),
    CODEC_JSON_FIELD(struct ack_error, err_code, "err_code", CODEC_JSON_T_INT, 0),
};
static const struct codec_json_table error_table =
    CODEC_JSON_TABLE("ApiError", struct ack_error, error_fields);
static const struct codec_json_field ack_fields[] = {
    CODEC_JSON_FIELD_OBJECT(struct pub_ack, error, has_error, "error", 0, &error_table),
    CODEC_JSON_FIELD(struct pub_ack, stream, "stream", CODEC_JSON_T_RAW, 0),
    CODEC_JSON_FIELD(struct pub_ack, seq, "seq", CODEC_JSON_T_UINT, 0),
};
static const struct codec_json_table ack_table = CODEC_JSON_TABLE("PubAck", struct pub_ack, ack_fields);

/* Maps a JetStream error to an HTTP status. The error's own code could mislead the sender about retrying. */
static int http_status_for_error(const struct ack_error *e)
{
    switch ((enum js_error)e->err_code) {
    case JS_ERR_STREAM_MESSAGE_EXCEEDS_MAXIMUM:
    case JS_ERR_STREAM_HEADER_EXCEEDS_MAXIMUM:
        return 413;
    case JS_ERR_STREAM_WRONG_LAST_SEQUENCE:
    case JS_ERR_STREAM_WRONG_LAST_MSG_ID:
    case JS_ERR_STREAM_NOT_MATCH:
        return 409;
    case JS_ERR_STREAM_SEALED:
        return 403;
    case JS_ERR_ACCOUNT_RESOURCES_EXCEEDED:
    case JS_ERR_STREAM_DUPLICATE_MESSAGE_CONFLICT:
    case JS_ERR_STREAM_WRONG_LAST_SEQUENCE_CONSTANT:
        return 503;
    default:
        return e->code == 400 || e->code == 429 ? (int)e->code : 503;
    }
}

/* Handles a reply to a publish. A plain subscriber may reply too, so anything but a PubAck is ignored. */
static void on_ack(struct client *c, slice text)
{
    struct pub_ack ack = {};
    if (!codec_json_read(&ack_table, &ack, text, NULL, NULL))
        return;
    if (ack.has_error ? ack.error.err_code > 0 && ack.error.err_code <= UINT16_MAX
                      : ack.stream.len > 0 && ack.seq > 0)
        http_send_response(
            c, (struct http_response){.status = ack.has_error ? http_status_for_error(&ack.error) : 200,
                                      .body = text});
}

static void on_service_reply(struct client *c, const struct internal_msg *m)
{
    struct http_response r = {.status = 200, .body = m->data};
    char cause[HTTP_CAUSE_MAX];
    slice code, description;
    if (!codec_headers_get_unchecked(m->hdr, SLICE_LIT("Content-Type"), &r.type) || r.type.len == 0 ||
        !http_has_no_control_chars(r.type))
        r.type = SLICE_LIT("application/octet-stream");
    if (!codec_headers_get_unchecked(m->hdr, SLICE_LIT("Nats-Service-Error-Code"), &code)) {
        http_send_response(c, r);
        return;
    }
    snprintf(cause, sizeof cause, "%.*s", LOG_SLICE(code));
    const long number = strtol(cause, NULL, 10);
    r.status = number >= 400 && number <= 599 ? (int)number : 502;
    if (m->data.len > 0 ||
        !codec_headers_get_unchecked(m->hdr, SLICE_LIT("Nats-Service-Error"), &description))
        http_send_response(c, r);
    else
        http_refuse(c, (struct http_response){.status = r.status}, "%.*s", LOG_SLICE(description));
}

static bool on_reply(struct internal_sub *box, const struct internal_msg *m)
{
    struct client *c = ((struct http_inbox *)box)->client;
    const struct http *h = http_of(c);
    if (h->phase != HTTP_WAITING || !slice_eq(m->subject, reply_subject(h)))
        return true;
    const struct message reply = {.subject = m->subject, .shown = m->shown, .hdr = m->hdr, .data = m->data};
    if (client_must_withhold_stored_message(c, client_delivery(c), SLICE_EMPTY, &reply))
        http_refuse(c, (struct http_response){.status = 403},
                    "the reply is a stored message whose subject the user's subscribe list denies");
    else if (m->data.len == 0 && slice_starts(m->hdr, SLICE_LIT("NATS/1.0 503")))
        on_no_responders(c, false);
    else if (h->request.mode == HTTP_STORE)
        on_ack(c, m->data);
    else if (h->request.mode == HTTP_REQUEST)
        on_service_reply(c, m);
    return true;
}

/* A user with an inbox prefix of its own gets its replies there, so that other users cannot read them. */
static void open_inbox(struct client *c)
{
    const slice own = permissions_inbox_prefix(c->principal.perms),
                prefix = own.len > 0 ? own : SLICE_LIT("_INBOX");
    struct http_inbox *inbox = http_of(c)->inbox;
    if (inbox != NULL && slice_eq(slice_make(inbox->subject, inbox->own_len), prefix))
        return;
    http_close_inbox(c);
    const size_t room = prefix.len + INBOX_TOKEN + 2 + NUMBER_ROOM;
    uint8_t random[INBOX_RANDOM], token[INBOX_TOKEN];
    inbox = must_calloc(1, sizeof *inbox + room);
    env_random(c->host->env, random, sizeof random);
    codec_base64_encode(slice_make(random, sizeof random), CODEC_BASE64_URL, token);
    snprintf(inbox->subject, room, "%.*s.%.*s.*", LOG_SLICE(prefix), (int)sizeof token, token);
    inbox->own_len = prefix.len;
    inbox->prefix_len = prefix.len + INBOX_TOKEN + 2;
    internal_sub_init(&inbox->box, client_delivery(c), INBOX_MESSAGES, SIZE_MAX, on_reply);
    inbox->client = c;
    inbox->account = account_ref(client_account(c));
    inbox->sub =
        internal_sub_subscribe(&inbox->box, inbox->account, slice_str(inbox->subject), SLICE_EMPTY, 0);
    http_of(c)->inbox = inbox;
}

void http_close_inbox(struct client *c)
{
    struct http_inbox *inbox = http_of(c)->inbox;
    if (inbox == NULL)
        return;
    http_of(c)->inbox = NULL;
    internal_sub_unsubscribe(&inbox->box, inbox->account, inbox->sub);
    account_unref(inbox->account, &c->conn.loop->reader);
    internal_sub_free(&inbox->box, NULL);
}

/* ---- publishing ---- */

/* Returns whether the subject belongs to a server API or to traffic between servers. The KV and object
 * subjects of another domain do not, although they begin with "$JS.". */
static bool is_server_api_subject(void *, struct account *, slice subject)
{
    static const char *const first_tokens[] = {"$SYS", "$MQTT", "$NRG", "$JSC", "_GR_", "$GR", "_R_"};
    slice rest = subject, first;
    codec_subject_token(&rest, &first);
    for (size_t i = 0; i < countof(first_tokens); i++) {
        if (slice_eq_str(first, first_tokens[i]))
            return true;
    }
    return slice_eq_str(first, "$JS") &&
           (api_guard_is_call(subject) || slice_starts(rest, SLICE_LIT("ACK.")) ||
            slice_starts(rest, SLICE_LIT("FC.")) ||
            !(codec_subject_matches(SLICE_LIT("*.API.$KV.>"), rest) ||
              codec_subject_matches(SLICE_LIT("*.API.$OBJ.>"), rest)));
}

/* Returns whether the client may publish the message on its mapped subject. If not, it sends an error. */
static bool authorize_or_respond(struct client *c, struct message *m)
{
    struct http *h = http_of(c);
    const struct http_response forbidden = {.status = 403};
    h->error[0] = '\0';
    if (is_server_api_subject(NULL, NULL, subject_of(h)) ||
        api_guard_import_path_has_match(client_delivery(c), client_account(c), m->subject,
                                        is_server_api_subject, NULL))
        http_refuse(c, forbidden, "\"%.*s\" leads to the JetStream API, $SYS or $MQTT, which HTTP cannot use",
                    LOG_SLICE(subject_of(h)));
    else if (!client_may_publish_message(c, m))
        http_refuse(c, forbidden, "%s", h->error);
    else if (h->request.mode == HTTP_REQUEST && !client_may_subscribe_part(c, SLICE_LIT(">"), SLICE_EMPTY))
        http_refuse(c, forbidden, "the user may subscribe to nothing, so it cannot receive a reply");
    else
        return true;
    return false;
}

/* Returns whether the rate limit lets the message pass now. If not, it schedules a retry or responds 429. */
static bool try_pass_rate_limit(struct client *c)
{
    struct http *h = http_of(c);
    struct net_loop *l = c->conn.loop;
    h->was_charged =
        h->was_charged || client_within_rate(c, (uint32_t)(h->message.len - h->request.subject_len));
    if (h->was_charged || c->conn.closing)
        return h->was_charged;
    const int64_t until = c->conn.pause_timer.at;
    if (until < response_deadline(h))
        net_arm(l, &h->timer, until, attempt, c);
    else /* Only closing the connection returns what this message has reserved of the rate limit. */
        http_refuse(c, (struct http_response){.status = 429, .retry_ns = until - l->now, .closes = true},
                    "the rate limit of the user or its account is reached");
    return false;
}

static void attempt(void *client)
{
    struct client *c = client;
    struct http *h = http_of(c);
    struct delivery *d = client_delivery(c);
    const struct http_request *r = &h->request;
    const slice payload = slice_from(codec_out_slice(&h->message), r->subject_len);
    if (!try_pass_rate_limit(c))
        return;
    if (r->mode != HTTP_PUBLISH)
        open_inbox(c);
    struct message m = {.subject = client_map_subject(c, subject_of(h)),
                        .hdr = slice_first(payload, r->hdr_len),
                        .data = slice_from(payload, r->hdr_len)};
    /* A mapping that drops the message gives an empty subject. */
    if (m.subject.len > 0 && !authorize_or_respond(c, &m))
        return;
    h->has_stream =
        r->mode == HTTP_STORE && m.subject.len > 0 &&
        api_guard_import_path_has_match(d, client_account(c), m.subject, is_subject_stored_by_stream, d);
    if (r->mode == HTTP_STORE && !h->has_stream && m.subject.len > 0 && does_catalog_list_all_streams(c)) {
        retry_or_respond_no_stream(c);
        return;
    }
    h->number++;
    m.reply = r->mode == HTTP_PUBLISH ? SLICE_EMPTY : reply_subject(h);
    const uint32_t takers = m.subject.len == 0 ? 0 : client_publish_message(c, &m);
    if (c->conn.closing)
        return;
    if (r->mode == HTTP_PUBLISH)
        http_send_response(c, (struct http_response){.status = 202, .body = SLICE_LIT("{}")});
    else if (takers == 0)
        on_no_responders(c, true);
    else
        net_arm(c->conn.loop, &h->timer, response_deadline(h), on_timeout, c);
}

void http_begin_publishing_request(struct client *c)
{
    struct http *h = http_of(c);
    h->began = c->conn.loop->now;
    h->was_charged = false;
    h->number++;
    attempt(c);
}
