/* Handles PUBLISH and PUBREL from MQTT clients, and sends their acknowledgements in order. */

#include "mqtt/publish/publish.h"
#include "mqtt/publish/held_ack.h"
#include "delivery/stamp.h"
#include "base/list.h"
#include "base/must.h"
#include <midge/fabric.h>
#include <midge/headers.h>
#include <midge/json.h>
#include <stdio.h>
#include <stdlib.h>

#define HDR_SIZE 25 /* Bytes of the header block with "NATS/1.0", Nmqtt-Pub and the empty line. */

enum { CONFLICTS_MAX = 8, CAPTURED_MAX = 4 << 20 /* bytes that may await PubAcks of user streams */ };
/* Bytes of the header block that a stream stores, and of midge's own lines in it without their names. */
enum { STORED_HDR_MAX = 65535, OWN_LINES_MAX = 384 };

/* ---- acknowledgements, in order ---- */

/* Returns true if the server must stop reading from the client until acknowledgements are sent. While writes
 * wait for admission, each publisher may have only one in progress. */
static bool is_ahead_of_store(const struct client *c)
{
    const struct mqtt *m = mqtt_of(c);
    return m->ack_count > MQTT_ACK_WINDOW ||
           (m->ack_count > 0 && (m->captures.bytes > CAPTURED_MAX || mqtt_writes_are_many(m->session)));
}

static struct mqtt_ack *add_ack(struct client *c, enum codec_mqtt_type type, uint16_t id)
{
    struct mqtt *m = mqtt_of(c);
    struct mqtt_ack *a = must_calloc(1, sizeof *a);
    *a = (struct mqtt_ack){.client = c,
                           .session = type == CODEC_MQTT_PUBACK ? NULL : m->session,
                           .type = (uint8_t)type,
                           .id = id};
    if (m->acks == NULL)
        m->acks_end = &m->acks;
    *m->acks_end = a;
    m->acks_end = &a->next;
    m->ack_count++;
    if (is_ahead_of_store(c) && !m->held_back) {
        m->held_back = true;
        net_conn_park(&c->conn);
    }
    return a;
}

/* Sends the acknowledgements at the front of the list that no longer wait for JetStream. */
static void send_acks(struct client *c)
{
    struct mqtt *m = mqtt_of(c);
    while (m->acks != NULL && m->acks->waits == 0) {
        struct mqtt_ack *a = m->acks;
        m->acks = a->next;
        m->ack_count--;
        mqtt_send_id(c, (enum codec_mqtt_type)a->type, a->id, a->reason);
        free(a);
    }
    if (m->held_back && !is_ahead_of_store(c)) {
        m->held_back = false;
        net_conn_resume(&c->conn);
    }
}

void mqtt_drop_acks(struct client *c)
{
    struct mqtt *m = mqtt_of(c);
    while (m->acks != NULL) {
        struct mqtt_ack *a = m->acks;
        m->acks = a->next;
        a->dropped = true;
        if (a->waits == 0)
            free(a);
        else if (a->type == CODEC_MQTT_PUBCOMP)
            a->permissions = client_keep_permissions(c);
    }
    m->ack_count = 0;
}

void mqtt_ack_wait(struct mqtt_ack *a)
{
    net_conn_hold(&a->client->conn);
    if (a->session != NULL)
        mqtt_session_hold(a->session);
    a->waits++;
}

static void delete_staged(struct mqtt_ack *a);

void mqtt_ack_settle(struct mqtt_ack *a)
{
    struct client *c = a->client;
    if (a->waits == 1 && a->staged != 0)
        delete_staged(a);
    if (--a->waits == 0) {
        mqtt_message_drop(a->staging);
        a->staging = NULL;
        if (a->release_mark != 0)
            mqtt_save_interrupted_pubrel_id(a->session, a->id, a->release_mark);
    }
    if (a->session != NULL)
        mqtt_session_settle(a->session);
    if (!a->dropped) {
        send_acks(c);
    } else if (a->waits == 0) {
        permissions_unref(a->permissions);
        free(a);
    }
    net_conn_unhold(&c->conn);
}

/* Sends a JetStream request for which the acknowledgement waits. The caller must hold a wait of its own.
 * Returns false after closing the connection. */
static bool send_request_for_ack(struct mqtt_ack *a, const struct mqtt_request *q, mqtt_reply_fn *fn)
{
    struct client *c = a->client;
    bool sent = q->body.len > 0 && mqtt_send_request(mqtt_of(c)->account, c->conn.loop, q, fn, a);
    if (sent)
        mqtt_ack_wait(a);
    else
        mqtt_ack_fail(a, &MQTT_NO_MEMORY);
    return sent;
}

/* Requests the message that is staged on this subject. Returns false after closing the connection. */
static bool load_staged(struct mqtt_ack *a, slice subject, mqtt_reply_fn *fn)
{
    SCOPED_OUT body = MUST_OUT;
    const struct mqtt_request q = {.kind = "ML",
                                   .subject = SLICE_LIT("$JS.API.STREAM.MSG.GET.$MQTT_qos2in"),
                                   .body = mqtt_last_msg_body(subject, &body)};
    return send_request_for_ack(a, &q, fn);
}

void mqtt_ack_fail(struct mqtt_ack *a, const struct mqtt_js_response *failure)
{
    char why[MQTT_ERROR_MAX];
    mqtt_of(a->client)->store_failed = true;
    a->staged = 0;
    if (!a->dropped)
        mqtt_fail_for(a->client, failure->outcome == MQTT_FULL ? MQTT_QUOTA : MQTT_BUSY,
                      "JetStream failed a pipelined QoS1/2 operation (pi=%u): %s; closing the connection",
                      a->id, mqtt_error_text(&failure->error, why));
}

/* ---- the client as a publisher ---- */

struct mqtt_publisher mqtt_publisher_of(struct client *c)
{
    const struct mqtt *m = mqtt_of(c);
    const struct codec_connect *said = client_said(c);
    return (struct mqtt_publisher){.account = m->account,
                                   .loop = c->conn.loop,
                                   .from = &c->origin,
                                   .user = said != NULL ? said->user : SLICE_EMPTY,
                                   .has_token = m->has_token,
                                   .session = m->session,
                                   .is_named = mqtt_is_v5(c) || m->bridge,
                                   .client = c};
}

/* Returns true for a subject on which an MQTT client must not publish. The $MQTT subjects lead into the
 * streams that all users of the account share. So does JetStream's API, which a user with permissions reaches
 * only if the allow list names it. */
static bool is_guarded(slice subject, bool granted_by_name)
{
    return slice_starts(subject, SLICE_LIT("$MQTT.")) || (mqtt_is_jetstream(subject) && !granted_by_name);
}

static bool is_internal(const struct client *c, slice subject)
{
    return subject.ptr[0] == '$' && is_guarded(subject, client_is_granted_by_name(c, true, subject));
}

bool mqtt_admit(struct client *c, struct message *m)
{
    if (!is_internal(c, m->subject))
        return client_admit(c, m);
    client_refuse_subject(c, m->subject);
    return false;
}

/* Publishes the message if the client is allowed to. `a`, unless it is NULL, waits for the writes to
 * JetStream, and a PUBACK gets the reason code of a refusal. */
static void publish(struct client *c, const struct mqtt_publication *said, struct mqtt_ack *a)
{
    struct message m = {.subject = said->subject, .hdr = MQTT_COUNTED_HDR, .data = said->payload};
    if (mqtt_admit(c, &m) && mqtt_may_use_targets(c, said)) {
        const struct mqtt_publisher publisher = mqtt_publisher_of(c);
        struct mqtt_publication p = *said;
        p.subject = m.subject;
        mqtt_distribute(&publisher, &p, a);
    } else if (a != NULL && a->type == CODEC_MQTT_PUBACK) {
        a->reason = MQTT_NOT_AUTHORIZED;
    }
}

/* Publishes a released QoS 2 message whose connection has closed after the PUBREL. The server has owned the
 * message since its PUBREC. For an MQTT 5 client, the permissions were checked before the PUBREC. */
static void publish_for_closed(const struct mqtt_publication *p, struct mqtt_ack *a)
{
    struct origin from = {.from = FROM_CLIENT};
    struct mqtt_publisher publisher = mqtt_publisher_of(a->client);
    publisher.from = &from;
    publisher.client = NULL;
    publisher.session = a->session;
    if ((a->staged_here && mqtt_is_v5(a->client)) ||
        (!is_guarded(p->subject, permissions_names(a->permissions, true, p->subject)) &&
         client_could_have_published(a->client, publisher.account->account, a->permissions, p->subject)))
        mqtt_distribute(&publisher, p, a);
}

/* ---- QoS 2 ---- */

/* Appends and returns the subject on which a QoS 2 message waits for its PUBREL. */
static slice stage_subject(const struct client *c, uint16_t id, struct codec_out *out)
{
    char last[8];
    snprintf(last, sizeof last, "%u", id);
    mqtt_put_stage_prefix(mqtt_of(c)->session, out);
    codec_out_put(out, slice_str(last));
    return codec_out_slice(out);
}

static bool is_same_publish(const struct mqtt_message *m, const struct mqtt_js_message *staged)
{
    slice a, b;
    return slice_eq(m->payload, staged->data) &&
           codec_headers_get_unchecked(m->hdr, SLICE_LIT("Nmqtt-Subject"), &a) &&
           codec_headers_get_unchecked(staged->hdrs, SLICE_LIT("Nmqtt-Subject"), &b) && slice_eq(a, b);
}

static void write_staged(struct mqtt_ack *a);

/* Handles the staged message that occupies a packet id. Usually the PUBLISH is a retransmission of it. But a
 * device that has lost its state reuses the id for a new message, and will never release the old one. If no
 * message is found, the conflicting write was still in flight. */
static void on_conflicting_staged(void *ctx, const struct mqtt_reply *r)
{
    struct mqtt_ack *a = ctx;
    SCOPED_RESPONSE answer;
    bool found = mqtt_parse_response(r, &answer) && mqtt_response_has(&answer, answer.has_message);
    if (answer.outcome == MQTT_ABSENT) {
        write_staged(a);
    } else if (!found) {
        mqtt_ack_fail(a, &answer);
    } else if (!a->dropped && !is_same_publish(a->staging, &answer.message)) {
        client_log(a->client, LOG_WRN, "A new QoS2 message replaces one that was never released (pi=%u)",
                   a->id);
        a->staged = answer.message.seq;
    }
    mqtt_ack_settle(a);
}

static void on_staged(void *ctx, const struct mqtt_message *m, const struct mqtt_js_response *answer)
{
    struct mqtt_ack *a = ctx;
    if (answer->outcome == MQTT_CONFLICT && !a->dropped && ++a->conflicts < CONFLICTS_MAX)
        load_staged(a, m->subject, on_conflicting_staged);
    else if (answer->outcome == MQTT_CONFLICT && !a->dropped)
        mqtt_ack_fail(a, &MQTT_FAILURE("the packet id stays in use"));
    else if (answer->has_error)
        mqtt_ack_fail(a, answer);
    mqtt_ack_settle(a);
}

static void write_staged(struct mqtt_ack *a)
{
    if (a->dropped)
        return;
    mqtt_ack_wait(a);
    if (a->staging == NULL ||
        !mqtt_write(a->session, mqtt_message_ref(a->staging), MQTT_WRITE_ACKED, on_staged, a))
        on_staged(a, NULL, &MQTT_NO_MEMORY);
}

/* Returns true if a QoS 2 message is refused in its PUBREC. Only MQTT 5 can report that; an MQTT 3.1.1 client
 * never learns of a refusal. */
static bool is_refused(struct client *c, slice subject)
{
    return mqtt_is_v5(c) && (is_internal(c, subject) || !client_could_publish(c, subject));
}

static void put_line(struct codec_out *out, const char *name, slice value)
{
    codec_out_put(out, slice_str(name));
    codec_out_put(out, value);
    codec_out_put(out, SLICE_LIT("\r\n"));
}

/* Notes whether this connection has staged a packet id, and returns what was noted before. */
static bool swap_staged(struct mqtt *m, uint16_t id, bool staged)
{
    uint8_t bit = (uint8_t)(1u << (id & 7));
    if (m->staged == NULL && !staged)
        return false;
    if (m->staged == NULL)
        m->staged = must_calloc((UINT16_MAX + 1) / 8, 1);
    bool before = m->staged[id / 8] & bit;
    m->staged[id / 8] = (uint8_t)(staged ? m->staged[id / 8] | bit : m->staged[id / 8] & ~bit);
    return before;
}

/* Returns true if the client may publish the message. The permissions are checked now, because the connection
 * may be closed when the message is released. */
static bool may_stage(struct client *c, const struct codec_mqtt_publish *p, slice subject, slice lines,
                      slice reply)
{
    if (!is_refused(c, subject))
        return mqtt_may_use_targets(
            c, &(struct mqtt_publication){
                   .subject = subject, .payload = p->payload, .lines = lines, .reply = reply});
    client_refuse_subject(c, subject);
    return false;
}

/* Queues the PUBACK or PUBREC of a message that needs no write. */
static void ack_without_write(struct client *c, const struct codec_mqtt_publish *p, enum mqtt_reason reason)
{
    struct mqtt_ack *a =
        p->qos == 0 ? NULL : add_ack(c, p->qos == 1 ? CODEC_MQTT_PUBACK : CODEC_MQTT_PUBREC, p->packet_id);
    if (a == NULL)
        return;
    a->reason = (uint8_t)reason;
    send_acks(c);
}

/* Stores a QoS 2 message until its PUBREL, and queues the PUBREC. `said` is the subject before the account's
 * mappings. */
static void stage(struct client *c, const struct codec_mqtt_publish *p, slice said, slice subject,
                  slice lines, slice reply)
{
    SCOPED_OUT to = MUST_OUT;
    if (!may_stage(c, p, subject, lines, reply)) {
        ack_without_write(c, p, MQTT_NOT_AUTHORIZED);
        return;
    }
    if (swap_staged(mqtt_of(c), p->packet_id, true)) { /* a retransmission */
        ack_without_write(c, p, MQTT_OK);
        return;
    }
    mqtt_of(c)->session->has_staged = true;
    if (!mqtt_of(c)->account->stages)
        mqtt_of(c)->account->stages = true;
    slice where = stage_subject(c, p->packet_id, &to);
    struct mqtt_ack *a = add_ack(c, CODEC_MQTT_PUBREC, p->packet_id);
    SCOPED_OUT hdr = {.grow = array_grow_out};
    char flags[32];
    snprintf(flags, sizeof flags, "Nmqtt-Pub:2%x\r\n", (p->dup ? 8u : 0u) | 4u | (p->retain ? 1u : 0u));
    codec_out_put(&hdr, SLICE_LIT("NATS/1.0\r\n"));
    codec_out_put(&hdr, slice_str(flags));
    put_line(&hdr, "Nmqtt-Subject:", subject);
    if (said.ptr != subject.ptr)
        put_line(&hdr, "Nmqtt-Mapped:", said);
    mqtt_put_qos2_domain_header(mqtt_of(c)->account, &hdr);
    codec_out_put(&hdr, lines);
    codec_out_put(&hdr, SLICE_LIT("\r\n"));
    if (!codec_out_ok(&hdr)) {
        mqtt_fail(c, "out of memory");
    } else if (a != NULL) {
        a->staging = mqtt_message_new(where, codec_out_slice(&hdr), p->payload, 2);
        write_staged(a);
    }
}

static void clear_pubrel_progress(struct mqtt_ack *a)
{
    a->release_mark = 0;
    mqtt_save_interrupted_pubrel_id(a->session, a->id, 0);
}

/* Another connection of the session may have deleted the staged message first. */
static void on_deleted(void *ctx, const struct mqtt_reply *r)
{
    struct mqtt_ack *a = ctx;
    SCOPED_RESPONSE answer;
    mqtt_parse_response(r, &answer);
    if (!mqtt_response_has(&answer, answer.success) && answer.outcome != MQTT_ABSENT)
        mqtt_ack_fail(a, &answer);
    else if (a->type == CODEC_MQTT_PUBREC)
        write_staged(a);
    else
        clear_pubrel_progress(a);
    mqtt_ack_settle(a);
}

/* Deletes the staged message. This must follow the write of the released message, so that a crash in between
 * does not lose both. */
static void delete_staged(struct mqtt_ack *a)
{
    char body[MQTT_NAME];
    const struct mqtt_request q = {.kind = "MD",
                                   .subject = SLICE_LIT("$JS.API.STREAM.MSG.DELETE.$MQTT_qos2in"),
                                   .body = mqtt_delete_body(a->staged, body)};
    a->staged = 0;
    send_request_for_ack(a, &q, on_deleted);
}

static unsigned hex_digit(uint8_t c)
{
    unsigned n = c;
    return c <= '9' ? n - '0' : n - 'a' + 10;
}

/* The ID includes the domain and a hash of the timestamp, because other domains and a recreated stream use
 * the same sequences. $MQTT_msgs recognizes this form, and remembers it beyond its duplicate window
 * (jetstream/stream/rules.c). */
slice mqtt_qos2_message_id(const struct mqtt_account *a, const struct mqtt_js_message *staged,
                           char out[MQTT_RECORD_SUBJECT])
{
    snprintf(out, MQTT_RECORD_SUBJECT, "q2-%s%llu-%x", a->token, (unsigned long long)staged->seq,
             (unsigned)hash_bytes(staged->time, 0));
    return slice_str(out);
}

slice mqtt_put_release_record_subject(const struct mqtt_js_message *staged, struct codec_out *out)
{
    char suffix[24];
    snprintf(suffix, sizeof suffix, "-%llu", (unsigned long long)staged->seq);
    codec_out_put(out, staged->subject);
    codec_out_put(out, slice_str(suffix));
    return codec_out_slice(out);
}

/* Publishes a staged message after its PUBREL. */
static void release(struct mqtt_ack *a, const struct mqtt_js_message *staged)
{
    slice flags, subject;
    char msg_id[MQTT_RECORD_SUBJECT];
    a->staged = staged->seq;
    if (!codec_headers_get_unchecked(staged->hdrs, SLICE_LIT("Nmqtt-Pub"), &flags) || flags.len == 0 ||
        flags.ptr[0] != '2' ||
        !codec_headers_get_unchecked(staged->hdrs, SLICE_LIT("Nmqtt-Subject"), &subject) ||
        subject.len == 0) {
        mqtt_fail(a->client, "invalid message in QoS2 PUBREL stream");
        return;
    }
    unsigned nibble = flags.len < 2 ? 0 : hex_digit(flags.ptr[1]);
    mqtt_qos2_message_id(mqtt_of(a->client)->account, staged, msg_id);
    SCOPED_OUT lines = {.grow = array_grow_out};
    slice reply = SLICE_EMPTY;
    mqtt_properties_lines(staged->hdrs, &lines);
    codec_headers_get_unchecked(staged->hdrs, SLICE_LIT("Nmqtt-Reply"), &reply);
    const struct mqtt_publication p = {.subject = subject,
                                       .payload = staged->data,
                                       .qos = 2,
                                       .retain = nibble & 1,
                                       .msg_id = msg_id,
                                       .lines = codec_out_slice(&lines),
                                       .reply = reply};
    if (!codec_out_ok(&lines))
        mqtt_ack_fail(a, &MQTT_NO_MEMORY);
    else if (a->dropped)
        publish_for_closed(&p, a);
    else
        publish(a->client, &p, a);
}

/* Without a staged message, a PUBREL on a resumed session repeats one that has succeeded. */
static void end_release(struct mqtt_ack *a, struct mqtt_js_response *answer)
{
    if (mqtt_response_has(answer, answer->has_message)) {
        if (!mqtt_of(a->client)->store_failed)
            release(a, &answer->message);
    } else if (answer->outcome != MQTT_ABSENT) {
        mqtt_ack_fail(a, answer);
    } else if (a->staged_here || !a->session->present) {
        a->reason = MQTT_NO_SUCH_ID;
        if (a->staged_here)
            client_log(a->client, LOG_WRN, "A QoS2 message has left $MQTT_qos2in before its release (pi=%u)",
                       a->id);
    } else {
        clear_pubrel_progress(a);
    }
}

/* Retries can reorder the replies, so each release waits for the earlier ones. */
static void complete_pubrels_in_order(struct mqtt_ack *a)
{
    struct client *c = a->client;
    struct mqtt *m = mqtt_of(c);
    a->is_loaded = true;
    net_conn_hold(&c->conn);
    while ((a = m->releases.first) != NULL && a->is_loaded) {
        m->releases.first = a->next_release;
        end_release(a, a->loaded);
        free(a->loaded->memory);
        free(a->loaded);
        mqtt_ack_settle(a);
    }
    net_conn_unhold(&c->conn);
}

static void on_leaf_peer_store_reply(void *ctx, const struct mqtt_reply *r)
{
    struct mqtt_ack *a = ctx;
    SCOPED_RESPONSE answer;
    mqtt_parse_response(r, &answer);
    if (r->failed != NULL || answer.outcome == MQTT_TRANSIENT)
        mqtt_ack_fail(a, &answer);
    mqtt_ack_settle(a); /* As in on_pubrel_record_loaded. NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
    complete_pubrels_in_order(a);
}

/* An earlier PUBREL has stored this message. The server beyond a leaf link maps its subject, and has not
 * stored a copy under the new subject yet. This repeats the write, with a header that makes that server store
 * only the copy. Returns false if there is no reply to wait for. */
static bool ask_leaf_peer_to_store_mapped_copy(struct mqtt_ack *a, slice id)
{
    const struct mqtt_js_message *staged = &a->loaded->message;
    SCOPED_OUT hdr = {.grow = array_grow_out};
    slice topic, flags;
    if (!codec_headers_get_unchecked(staged->hdrs, SLICE_LIT("Nmqtt-Subject"), &topic) || topic.len == 0 ||
        !codec_headers_get_unchecked(staged->hdrs, SLICE_LIT("Nmqtt-Pub"), &flags))
        return false; /* The staged message is malformed, so handling the PUBREL will fail. */
    SCOPED_OUT subject = MUST_JOIN(SLICE_LIT(QUEUES_TOPICS), topic);
    codec_out_put(&hdr, SLICE_LIT("NATS/1.0\r\nNmqtt-Pub:2\r\n"));
    if (flags.len >= 2 && (hex_digit(flags.ptr[1]) & 1) &&
        !mqtt_settings_now(a->session->account->host).no_v5)
        codec_out_put(&hdr, SLICE_LIT(MQTT_RETAIN_LINE));
    codec_out_put(&hdr, SLICE_LIT(MQTT_ONLY_COPY_LINE));
    mqtt_properties_lines(staged->hdrs, &hdr);
    put_line(&hdr, "Nats-Msg-Id:", id);
    codec_out_put(&hdr, SLICE_LIT("\r\n"));
    const struct mqtt_request q = {.kind = "MM",
                                   .subject = codec_out_slice(&subject),
                                   .hdr = codec_out_slice(&hdr),
                                   .body = staged->data};
    const bool sent = codec_out_ok(&hdr) && mqtt_send_request(a->session->account, a->client->conn.loop, &q,
                                                              on_leaf_peer_store_reply, a);
    if (sent)
        mqtt_ack_wait(a);
    else
        mqtt_ack_fail(a, &MQTT_NO_MEMORY);
    return sent;
}

static void on_pubrel_record_loaded(void *ctx, const struct mqtt_reply *r)
{
    struct mqtt_ack *a = ctx;
    SCOPED_RESPONSE answer;
    char id[MQTT_RECORD_SUBJECT];
    slice unused;
    if (mqtt_parse_response(r, &answer))
        a->is_marked = slice_eq(answer.message.data,
                                mqtt_qos2_message_id(mqtt_of(a->client)->account, &a->loaded->message, id));
    else if (answer.outcome != MQTT_ABSENT)
        mqtt_ack_fail(a, &answer);
    const bool waits = a->is_marked &&
                       codec_headers_get_unchecked(answer.message.hdrs, SLICE_LIT(MQTT_UNCOPIED), &unused) &&
                       ask_leaf_peer_to_store_mapped_copy(a, answer.message.data);
    mqtt_ack_settle(a); /* `a->waits` still counts the load of the staged message, so `a` is not freed. */
    if (!waits)
        complete_pubrels_in_order(a); /* NOLINT(clang-analyzer-unix.Malloc) */
}

/* Handles a QoS 2 message loaded for a PUBREL. An earlier connection may have begun to release it. */
static void on_loaded(void *ctx, const struct mqtt_reply *r)
{
    struct mqtt_ack *a = ctx;
    SCOPED_OUT subject = MUST_OUT;
    const bool may_have_mark = mqtt_parse_response(r, a->loaded) && a->loaded->has_message && !a->staged_here;
    if (!may_have_mark || !load_staged(a, mqtt_put_release_record_subject(&a->loaded->message, &subject),
                                       on_pubrel_record_loaded))
        complete_pubrels_in_order(a);
}

void mqtt_on_pubrel(struct client *c, uint16_t id)
{
    bool staged_here = swap_staged(mqtt_of(c), id, false);
    for (const struct mqtt_ack *a = mqtt_of(c)->acks; a != NULL; a = a->next) {
        if (a->type == CODEC_MQTT_PUBREC && a->id == id) {
            mqtt_fail_for(c, MQTT_PROTOCOL_ERROR, "QoS2 PUBREL (pi=%u) received before its PUBREC was sent",
                          id);
            return;
        }
        if (a->type == CODEC_MQTT_PUBCOMP && a->id == id) { /* The message is already being released. */
            add_ack(c, CODEC_MQTT_PUBCOMP, id);
            return;
        }
    }
    struct mqtt_ack *a = add_ack(c, CODEC_MQTT_PUBCOMP, id);
    SCOPED_OUT text = MUST_OUT;
    slice where = stage_subject(c, id, &text);
    a->staged_here = staged_here;
    a->loaded = must_malloc(sizeof *a->loaded);
    mqtt_ack_wait(a);
    if (load_staged(a, where, on_loaded))
        QUEUE_APPEND(&mqtt_of(c)->releases, a, next_release);
    else
        free(a->loaded);
    mqtt_ack_settle(a);
}

/* ---- the packet ---- */

/* Returns whether the message with its NATS headers fits max_payload, and otherwise closes the connection. An
 * MQTT 5 client is held only to the packet size that CONNACK has announced. */
static bool check_max_payload(struct client *c, const struct codec_mqtt_publish *p, slice said, slice subject)
{
    uint64_t names = said.ptr == subject.ptr ? subject.len : subject.len + 15 + said.len;
    uint64_t total = p->payload.len + (p->qos < 2 ? (uint64_t)HDR_SIZE : 42 + names);
    if (mqtt_is_v5(c) || total <= client_max_payload(c))
        return true;
    client_log(c, LOG_ERR, "maximum payload exceeded: %llu vs %u", (unsigned long long)total,
               client_max_payload(c));
    client_close(c, CLOSE_MAX_PAYLOAD);
    return false;
}

bool mqtt_fits_link(const struct mqtt_host *h, slice subject, slice reply)
{
    enum { LINE_REST = 4096 }; /* Bytes reserved for the account, prefixes, and the subjects of a delivery. */
    return h->alone || subject.len + reply.len <= CODEC_FABRIC_LINE_LIMIT - LINE_REST;
}

/* Returns the topic of a PUBLISH, after setting or resolving its alias. Returns an empty slice if it has
 * closed the connection. */
static slice topic_of(struct client *c, const struct codec_mqtt_publish *p)
{
    struct mqtt *m = mqtt_of(c);
    struct codec_mqtt_property alias;
    if (p->properties.len == 0 || !mqtt_property_find(p->properties, CODEC_MQTT_TOPIC_ALIAS, &alias))
        return p->topic;
    if (alias.number > MQTT_ALIASES) {
        mqtt_fail_for(c, MQTT_BAD_ALIAS, "topic alias %u is above %d", alias.number, MQTT_ALIASES);
        return SLICE_EMPTY;
    }
    if (p->topic.len > 0)
        mqtt_alias_set(&m->aliases, alias.number, p->topic);
    slice topic = mqtt_alias_get(m->aliases, alias.number);
    if (topic.len == 0)
        mqtt_fail_for(c, MQTT_PROTOCOL_ERROR, "topic alias %u is not defined", alias.number);
    return topic;
}

/* Returns whether the streams can store the header lines of the message's properties. A staged or retained
 * message has its subject in the header block too. */
static bool properties_fit(struct client *c, const struct mqtt_publication *p, slice said)
{
    size_t staged = p->qos < 2 ? 0 : p->subject.len + (said.ptr != p->subject.ptr ? said.len : 0);
    size_t retained = !p->retain ? 0 : p->subject.len + mqtt_publisher_of(c).user.len;
    return p->lines.len == 0 || p->qos == 0 ||
           p->lines.len + (staged > retained ? staged : retained) + OWN_LINES_MAX <= STORED_HDR_MAX;
}

static void refuse_properties(struct client *c, const struct codec_mqtt_publish *p)
{
    log_limited_key(c->host->log, LOG_WRN, SLICE_LIT("mqtt properties"),
                    "%s - A message is refused, because its properties are too large to be stored", c->label);
    ack_without_write(c, p, MQTT_NOT_ACCEPTED);
}

void mqtt_apply_publisher_stamp(struct account *a, const struct client *c, slice subject,
                                struct codec_out *lines)
{
    const struct share *share = account_share(a);
    if (!stamp_is_enabled_for_account(share) || !codec_out_ok(lines))
        return;
    const bool is_named = c != NULL && c->stamp != NULL && stamp_applies_to_subject(share, subject);
    struct codec_out stamped = {.grow = array_grow_out};
    stamp_replace_in_headers(&stamped, codec_out_slice(lines), is_named ? slice_str(c->stamp) : SLICE_EMPTY);
    free(lines->ptr);
    *lines = stamped;
}

static void map_and_publish(struct client *c, const struct codec_mqtt_publish *p, slice said)
{
    slice subject = client_map_subject(c, said);
    if (subject.len == 0) {
        /* A weighted mapping has dropped the message, which its publisher does not notice. */
        ack_without_write(c, p, MQTT_OK);
        return;
    }
    if (!check_max_payload(c, p, said, subject))
        return;
    SCOPED_OUT lines = {.grow = array_grow_out}, reply = MUST_OUT;
    if (p->properties.len > 0)
        mqtt_properties_read(p->properties, mqtt_wall_ns(mqtt_of(c)->host) / 1000000, &lines, &reply);
    mqtt_apply_publisher_stamp(client_account(c), c, subject, &lines);
    const struct mqtt_publication pub = {.subject = subject,
                                         .payload = p->payload,
                                         .qos = p->qos,
                                         .retain = p->retain,
                                         .msg_id = "",
                                         .lines = codec_out_slice(&lines),
                                         .reply = codec_out_slice(&reply)};
    bool fits = properties_fit(c, &pub, said);
    struct mqtt_ack *a = fits && p->qos == 1 ? add_ack(c, CODEC_MQTT_PUBACK, p->packet_id) : NULL;
    if (!codec_out_ok(&lines))
        mqtt_fail(c, "out of memory");
    else if (!mqtt_fits_link(mqtt_of(c)->host, subject, pub.reply))
        mqtt_fail_for(c, MQTT_BAD_TOPIC, MQTT_TOPIC_TOO_LONG);
    else if (!fits)
        refuse_properties(c, p);
    else if (p->qos == 2)
        stage(c, p, said, subject, pub.lines, pub.reply);
    else if (p->qos == 0 || a != NULL)
        publish(c, &pub, a);
    if (a != NULL && !c->conn.closing)
        send_acks(c); /* A refused message is acknowledged too. */
}

static bool has_response_topic_to_authorize(const struct client *c, slice properties)
{
    struct codec_mqtt_property topic;
    return properties.len > 0 && c->principal.perms != NULL &&
           mqtt_property_find(properties, CODEC_MQTT_RESPONSE_TOPIC, &topic);
}

bool mqtt_is_response_topic_check_pending(struct client *c, slice subject, slice properties)
{
    SCOPED_OUT lines = {.grow = array_grow_out}, reply = MUST_OUT;
    if (!has_response_topic_to_authorize(c, properties))
        return false;
    mqtt_properties_read(properties, 0, &lines, &reply);
    return client_publish_awaits_peer(c, subject, codec_out_slice(&reply));
}

bool mqtt_pause_for_response_topic_check(struct client *c, const struct codec_mqtt_publish *p)
{
    if (!has_response_topic_to_authorize(c, p->properties))
        return false;
    slice topic = topic_of(c, p);
    if (topic.len == 0)
        return true; /* topic_of has closed the connection. */
    uint8_t *text = must_malloc(MQTT_SUBJECT_ROOM(topic.len));
    bool waits = mqtt_is_response_topic_check_pending(
        c, slice_make(text, mqtt_subject_of(topic, false, text)), p->properties);
    free(text);
    if (waits)
        net_conn_pause(&c->conn, c->conn.loop->now + MQTT_VERDICT_POLL);
    return waits;
}

void mqtt_on_publish(struct client *c, const struct codec_mqtt_publish *p)
{
    uint8_t room[512], *out = room;
    if (p->qos == 2 && mqtt_settings_now(mqtt_of(c)->host).reject_qos2_publish) {
        mqtt_fail_for(c, MQTT_QOS, "QoS=2 is disabled for PUBLISH messages");
        return;
    }
    slice topic = topic_of(c, p);
    if (topic.len == 0 || (mqtt_of(c)->resends_elsewhere && p->qos > 0))
        return;
    if (MQTT_SUBJECT_ROOM(topic.len) > sizeof room)
        out = must_malloc(MQTT_SUBJECT_ROOM(topic.len));
    slice subject = slice_make(out, mqtt_subject_of(topic, false, out));
    if (subject.len == 0)
        mqtt_fail_for(c, MQTT_BAD_TOPIC, "character not supported for MQTT topics");
    else
        map_and_publish(c, p, subject);
    if (out != room)
        free(out);
}
