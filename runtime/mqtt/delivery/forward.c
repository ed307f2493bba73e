#include "mqtt/delivery/forward.h"

#include "account/share.h"
#include "base/array.h"
#include "mqtt/delivery/copy.h"
#include "mqtt/delivery/edge.h"
#include "delivery/msg_trace.h"
#include "store/format/hash.h"

#include <midge/headers.h>

/* A write's reply subject ends with ".MS.", a struct queue_order in 33 letters, and 23 bytes for the last
 * token. STORE_AT and STORE_LETTERS locate the `store` field within those letters. */
enum { ORDER_FROM_END = 33 + 23, STORE_AT = 24, STORE_LETTERS = 8 };

/* Returns the encoded struct queue_order in a reply subject, or an empty slice. */
static slice find_encoded_order_in_reply(slice reply)
{
    const slice before = SLICE_LIT(".MS.");
    const bool is_ordered = reply.len >= ORDER_FROM_END + before.len &&
                            slice_starts(slice_from(reply, reply.len - ORDER_FROM_END - before.len), before);
    return is_ordered ? slice_from(reply, reply.len - ORDER_FROM_END) : SLICE_EMPTY;
}

slice mqtt_parse_publisher_id_and_number(slice reply)
{
    return slice_first(find_encoded_order_in_reply(reply), STORE_AT);
}

slice mqtt_marker_subject(enum mqtt_target kind, const char hash[MQTT_NAME_HASH], slice reply,
                          char out[MQTT_MARKER_MAX])
{
    const slice order = find_encoded_order_in_reply(reply);
    struct codec_out subject = codec_out_on(out, MQTT_MARKER_MAX);
    codec_out_put(&subject, SLICE_LIT(MQTT_FORWARDED));
    codec_out_byte(&subject, (char)kind);
    codec_out_put(&subject, slice_make(hash, MQTT_NAME_HASH));
    codec_out_byte(&subject, '.');
    codec_out_put(&subject, order.len > 0 ? slice_make(order.ptr + STORE_AT, STORE_LETTERS) : SLICE_LIT("_"));
    return codec_out_slice(&subject);
}

/* A foreign peer cannot forge the result, because a leaf link accepts a domain's marker subscription only
 * from a server that shares this server's JetStream. */
bool mqtt_has_marker_subscription(struct delivery *d, struct account *a, enum mqtt_target kind,
                                  const char hash[MQTT_NAME_HASH], slice reply)
{
    char room[MQTT_MARKER_MAX];
    const slice marker = mqtt_marker_subject(kind, hash, reply, room);
    bool found = false;
    const struct sublist_result *r = delivery_match_while_delivering(d, a, marker);
    for (uint32_t i = 0; !found && i < r->plain_count; i++) {
        const struct sub *s = r->plain[i];
        found = delivery_kind(s) >= DELIVERY_SERVICE && slice_eq(sub_subject(s), marker);
    }
    return found;
}

bool mqtt_forwards_to_account(struct delivery *d, struct account *from, const struct account *to)
{
    char hash[MQTT_NAME_HASH];
    hash_name8(to->name, hash);
    if (mqtt_has_marker_subscription(d, from, MQTT_TARGET_ACCOUNT, hash, SLICE_EMPTY))
        return true;
    const struct share *reader = account_share(to);
    hash_name8(from->name, hash);
    return reader != NULL &&
           mqtt_has_marker_subscription(d, reader->account, MQTT_TARGET_EXPORTER, hash, SLICE_EMPTY);
}

void mqtt_site_hash(slice site, char out[MQTT_NAME_HASH])
{
    char name[1 + MQTT_NAME_HASH] = {' '}; /* The space keeps this hash apart from any domain's. */
    hash_name8(site, name + 1);
    hash_name8(slice_make(name, sizeof name), out);
}

/* ---- further copies ---- */

static bool is_header_kept(slice name, unsigned keeps)
{
    static const char *const replaced[] = {"Nmqtt-Pub", "Nmqtt-Synced", "Nmqtt-From", "Nmqtt-Via",
                                           MQTT_IMPORTED};
    for (size_t i = 0; i < countof(replaced); i++) {
        if (slice_eq_str(name, replaced[i]))
            return false;
    }
    if (slice_starts(name, SLICE_LIT("Nats-")))
        return (keeps & MQTT_KEEPS_ID) && slice_eq_str(name, "Nats-Msg-Id");
    return (keeps & MQTT_KEEPS_REPLY) || !slice_eq_str(name, "Nmqtt-Reply");
}

void mqtt_put_inherited_header_lines(slice hdr, unsigned keeps, struct byte_buf *out)
{
    slice value;
    const bool is_qos2 = codec_headers_get_unchecked(hdr, SLICE_LIT("Nmqtt-Pub"), &value) &&
                         slice_starts(value, SLICE_LIT("2"));
    buf_slice(out, MQTT_COPY_HEAD);
    buf_slice(out, is_qos2 ? SLICE_LIT("2\r\n") : SLICE_LIT("1\r\n"));
    for (const uint8_t *end; hdr.len > 0 && (end = memchr(hdr.ptr, '\n', hdr.len)) != NULL;) {
        const slice line = slice_first(hdr, (size_t)(end - hdr.ptr) + 1);
        const uint8_t *colon = memchr(line.ptr, ':', line.len);
        if (colon != NULL && is_header_kept(slice_first(line, (size_t)(colon - line.ptr)), keeps))
            buf_slice(out, line);
        hdr = slice_from(hdr, line.len);
    }
}

enum { COUNTS_RELAY = 1, COUNTS_PEERS = 2 };

static bool has_subscriber_for_stored_messages(struct delivery *d, struct account *a, unsigned counts)
{
    bool found = false;
    const struct sublist_result *r = delivery_match_while_delivering(d, a, SLICE_LIT("$MQTT.msgs._"));
    for (uint32_t i = 0; !found && i < r->plain_count; i++) {
        const struct sub *s = r->plain[i];
        found = delivery_kind(s) >= DELIVERY_SERVICE && slice_eq_str(sub_subject(s), "$MQTT.msgs.>") &&
                !delivery_is_sub_on_leaf_node(s) &&
                ((counts & COUNTS_RELAY) || !mqtt_is_relay_subscription(s)) &&
                ((counts & COUNTS_PEERS) || delivery_kind(s) == DELIVERY_SERVICE);
    }
    return found;
}

bool mqtt_msgs_has_leader_or_relay(struct delivery *d, struct account *a)
{
    return has_subscriber_for_stored_messages(d, a, COUNTS_RELAY | COUNTS_PEERS);
}

bool mqtt_msgs_has_leader(struct delivery *d, struct account *a)
{
    return has_subscriber_for_stored_messages(d, a, COUNTS_PEERS);
}

bool mqtt_msgs_has_local_leader(struct delivery *d, struct account *a)
{
    return has_subscriber_for_stored_messages(d, a, 0);
}

static bool publish_relay_copy(struct delivery *d, struct account *a, struct message copy)
{
    struct message_sizes sizes;
    message_sizes(&copy, &sizes);
    return delivery_publish_inside(d, &(struct origin){.from = FROM_INTERNAL}, a, &copy) > 0;
}

static bool relay(struct delivery *d, struct account *a, const struct message *m, slice line, bool tries_once,
                  struct mqtt_held_ack *held)
{
    SCOPED_BUF hdr = {0};
    if (m->shown.len > 0 || m->subject.ptr[0] == '$' || (d->trace != NULL && d->trace->start.only))
        return false;
    const bool is_direct = !mqtt_relay_exists(d, a) && mqtt_msgs_has_leader_or_relay(d, a);
    SCOPED_OUT subject = MUST_JOIN(SLICE_LIT("$MQTT.msgs."), m->subject);
    mqtt_put_inherited_header_lines(m->hdr, 0, &hdr);
    if (m->reply.len > 0 && !mqtt_copy_is_confirmed(m->reply)) {
        buf_slice(&hdr, SLICE_LIT("Nmqtt-Reply:"));
        buf_slice(&hdr, reply_prefix_strip(m->reply));
        buf_slice(&hdr, SLICE_LIT("\r\n"));
    }
    buf_slice(&hdr, line);
    buf_slice(&hdr, SLICE_LIT("\r\n"));
    const struct message copy = {
        .subject = codec_out_slice(&subject), .hdr = buf_view(&hdr), .data = m->data};
    if (hdr.failed)
        return false;
    bool is_taken = mqtt_relay_submit_copy(d, a, &copy, held);
    if (!is_taken && (is_direct || tries_once) && (held == NULL || !held->is_refused))
        is_taken = publish_relay_copy(d, a, copy) && is_direct;
    return is_taken;
}

bool mqtt_relay_live_message(struct delivery *d, struct account *a, const struct message *m, slice line,
                             bool tries_once)
{
    return relay(d, a, m, line, tries_once, NULL);
}

bool mqtt_relay_stored_message(struct delivery *d, struct account *a, const struct message *m, slice line,
                               struct mqtt_held_ack *held)
{
    return relay(d, a, m, line, true, held);
}
