/* A PUBREL is *interrupted* if its message is in $MQTT_msgs but still staged in $MQTT_qos2in. The client may
 * repeat it at any time, so this records its message ID before $MQTT_msgs drops that as too old.
 *
 * A *release record* (`mark` in the code) is a message in $MQTT_qos2in. Its subject is that of the staged
 * message, "-" and that message's sequence, and its body is the ID. The staged message stays, because a user
 * stream may still lack it. The header MQTT_UNCOPIED says that $MQTT_msgs had no mapped copy, which the
 * server beyond a leaf link may still have to store.
 *
 * A sweep reads $MQTT_qos2in, asks the leader of $MQTT_msgs about each staged message, and deletes the
 * records whose message has gone. It runs only when IDs that no sweep has checked will soon be forgotten,
 * which takes thousands of new IDs. Any failure ends it, and the next one starts over. Owner thread: the
 * first loop. */
#include "mqtt/publish/publish.h"
#include "base/must.h"
#include "mqtt/publish/held_ack.h"
#include "mqtt/upkeep/upkeep.h"

#include <midge/headers.h>
#include <stdio.h>
#include <stdlib.h>

#define POLL (10 * NS_PER_SECOND)

struct sweep {
    struct mqtt_account *account;
    struct net_loop *loop;
    /* Handles the next response, and returns whether it has sent another request. */
    bool (*step)(struct sweep *, struct mqtt_js_response *);
    uint64_t ids_end, staged_end;    /* the last sequences of $MQTT_msgs and $MQTT_qos2in at the start */
    struct mqtt_js_response current; /* The message of $MQTT_qos2in that is being checked. */
};

static void end_qos2_release_sweep(struct sweep *s)
{
    s->account->marking.next_at = s->loop->now + POLL;
    free(s->current.memory);
    free(s);
}

static void on_reply(void *ctx, const struct mqtt_reply *reply)
{
    struct sweep *s = ctx;
    SCOPED_RESPONSE answer;
    mqtt_parse_response(reply, &answer);
    if (!s->step(s, &answer))
        end_qos2_release_sweep(s);
}

static bool send_step(struct sweep *s, struct mqtt_request q,
                      bool (*step)(struct sweep *, struct mqtt_js_response *))
{
    s->step = step;
    q.retry_timeout = MQTT_SHORT_RETRY_TIMEOUT;
    return q.subject.len > 0 && mqtt_send_request(s->account, s->loop, &q, on_reply, s);
}

static bool ask_leader_if_id_is_stored(struct sweep *s, slice id,
                                       bool (*step)(struct sweep *, struct mqtt_js_response *))
{
    char subject[MQTT_NAME];
    const struct mqtt_request q = {
        .kind = "QR", .subject = mqtt_link_subject(s->account, "id", subject), .body = id};
    return send_step(s, q, step);
}

static bool load(struct sweep *s, const char *body, bool (*step)(struct sweep *, struct mqtt_js_response *))
{
    const struct mqtt_request q = {
        .kind = "ML", .subject = SLICE_LIT("$JS.API.STREAM.MSG.GET.$MQTT_qos2in"), .body = slice_str(body)};
    return send_step(s, q, step);
}

static bool on_message(struct sweep *s, struct mqtt_js_response *answer);

/* Loads the next message of $MQTT_qos2in, unless `answer` reports a failure. */
static bool load_next_staged_message(struct sweep *s, struct mqtt_js_response *answer)
{
    char body[2 * MQTT_NAME];
    snprintf(body, sizeof body, "{\"seq\":%llu,\"next_by_subj\":\">\"}",
             (unsigned long long)s->current.message.seq + 1);
    return (!answer->has_error || answer->outcome == MQTT_CONFLICT || answer->outcome == MQTT_ABSENT) &&
           load(s, body, on_message);
}

static bool write_mark(struct sweep *s, bool lacks_copy)
{
    const struct mqtt_js_message *staged = &s->current.message;
    char id[MQTT_RECORD_SUBJECT], hdr[MQTT_NAME] = "", line[sizeof "Nmqtt-Domain:\r\n" + MQTT_HASH] = "";
    SCOPED_OUT subject = MUST_OUT;
    slice domain;
    static_assert(sizeof hdr > sizeof line + sizeof "NATS/1.0\r\n" MQTT_UNCOPIED ":1\r\n\r\n");
    if (codec_headers_get_unchecked(staged->hdrs, SLICE_LIT("Nmqtt-Domain"), &domain) &&
        domain.len == MQTT_HASH)
        snprintf(line, sizeof line, "Nmqtt-Domain:%.*s\r\n", (int)MQTT_HASH, (const char *)domain.ptr);
    if (line[0] != '\0' || lacks_copy)
        snprintf(hdr, sizeof hdr, "NATS/1.0\r\n%s%s\r\n", line, lacks_copy ? MQTT_UNCOPIED ":1\r\n" : "");
    const struct mqtt_request q = {.kind = "MS",
                                   .subject = mqtt_put_release_record_subject(staged, &subject),
                                   .hdr = slice_str(hdr),
                                   .body = mqtt_qos2_message_id(s->account, staged, id)};
    return send_step(s, q, load_next_staged_message);
}

static bool record_release_after_copy_lookup(struct sweep *s, struct mqtt_js_response *answer)
{
    return !answer->has_error && write_mark(s, !answer->duplicate);
}

static bool record_release_if_id_is_stored(struct sweep *s, struct mqtt_js_response *answer)
{
    char id[MQTT_RECORD_SUBJECT], mapped[sizeof "mapped-" + MQTT_RECORD_SUBJECT];
    if (!answer->duplicate)
        return load_next_staged_message(s, answer);
    if (s->account->host->alone)
        return write_mark(s, false);
    mqtt_qos2_message_id(s->account, &s->current.message, id);
    snprintf(mapped, sizeof mapped, "mapped-%s", id);
    return ask_leader_if_id_is_stored(s, slice_str(mapped), record_release_after_copy_lookup);
}

static bool delete_orphaned_pubrel_record(struct sweep *s, struct mqtt_js_response *answer)
{
    char body[MQTT_NAME];
    const struct mqtt_request q = {.kind = "MD",
                                   .subject = SLICE_LIT("$JS.API.STREAM.MSG.DELETE.$MQTT_qos2in"),
                                   .body = mqtt_delete_body(s->current.message.seq, body)};
    return answer->outcome == MQTT_ABSENT ? send_step(s, q, load_next_staged_message)
                                          : load_next_staged_message(s, answer);
}

static slice take_trailing_digits(slice *text)
{
    size_t at = text->len;
    while (at > 0 && text->ptr[at - 1] >= '0' && text->ptr[at - 1] <= '9')
        at--;
    const slice digits = slice_from(*text, at);
    *text = slice_first(*text, at);
    return digits;
}

static bool remove_trailing_byte_if_equal(slice *text, char byte)
{
    const bool has = text->len > 0 && text->ptr[text->len - 1] == (uint8_t)byte;
    *text = slice_first(*text, text->len - has);
    return has;
}

static bool on_message(struct sweep *s, struct mqtt_js_response *answer)
{
    enum { DIGITS_MAX = 19 };
    char text[MQTT_RECORD_SUBJECT];
    if (answer->outcome == MQTT_ABSENT || answer->message.seq > s->staged_end) {
        s->account->marking.covered = s->ids_end;
        return false;
    }
    if (answer->message.seq <= s->current.message.seq)
        return false;
    free(s->current.memory);
    s->current = *answer;
    answer->memory = NULL;
    slice rest = answer->message.subject;
    const slice number = take_trailing_digits(&rest);
    if (remove_trailing_byte_if_equal(&rest, '.'))
        return ask_leader_if_id_is_stored(s, mqtt_qos2_message_id(s->account, &answer->message, text),
                                          record_release_if_id_is_stored);
    const bool is_mark = number.len > 0 && number.len <= DIGITS_MAX && number.ptr[0] != '0' &&
                         remove_trailing_byte_if_equal(&rest, '-') && take_trailing_digits(&rest).len > 0 &&
                         remove_trailing_byte_if_equal(&rest, '.');
    snprintf(text, sizeof text, "{\"seq\":%.*s}", LOG_SLICE(slice_first(number, DIGITS_MAX)));
    return is_mark ? load(s, text, delete_orphaned_pubrel_record) : load_next_staged_message(s, answer);
}

static bool on_staging_stream_info_reply(struct sweep *s, struct mqtt_js_response *answer)
{
    s->staged_end = answer->state.last_seq;
    return answer->has_state && load_next_staged_message(s, answer);
}

/* If $MQTT_msgs ends below the last sequence already checked, it was recreated, so the check starts over. */
static bool scan_staged_msgs_if_ids_expire(struct sweep *s, struct mqtt_js_response *answer)
{
    const struct mqtt_request q = {.kind = "SL", .subject = SLICE_LIT("$JS.API.STREAM.INFO.$MQTT_qos2in")};
    s->ids_end = answer->newest;
    if (!answer->has_error && answer->newest < s->account->marking.covered)
        s->account->marking.covered = 0;
    return !answer->has_error && answer->seq > s->account->marking.covered &&
           send_step(s, q, on_staging_stream_info_reply);
}

void mqtt_save_ids_of_unfinished_pubrels(struct mqtt_account *a, struct net_loop *l)
{
    const bool is_due = l->now >= a->marking.next_at && (!a->host->alone || a->had_staged || a->stages);
    if (!is_due || !mqtt_link_is_known(a))
        return;
    struct sweep *s = must_malloc(sizeof *s);
    *s = (struct sweep){.account = a, .loop = l};
    a->marking.next_at = INT64_MAX;
    if (!ask_leader_if_id_is_stored(s, SLICE_EMPTY, scan_staged_msgs_if_ids_expire))
        end_qos2_release_sweep(s);
}
