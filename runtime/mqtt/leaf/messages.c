/* Forwards MQTT's own messages over a leaf connection, and stores copies of messages that are mapped. */
#include "account/share.h"
#include "delivery/withheld.h"
#include "fabric/leaf/leaf_private.h"
#include "mqtt/delivery/bridge.h"
#include "mqtt/delivery/copy.h"
#include "mqtt/delivery/edge.h"
#include "mqtt/leaf/leaf.h"
#include "store/format/hash.h"

#include <midge/subject.h>
#include <stdio.h>

/* When a subject mapping applies to a leaf peer's message, the stored copy gets this header with the hash of
 * the peer's name or cluster. The copy is then not sent back to that peer. */
#define MAPPED_FROM "Nmqtt-Mapped-From"

static bool is_delivery(const struct message *m)
{
    return slice_starts(m->subject, SLICE_LIT(LEAF_MQTT_DELIVERY)) && m->shown.len > 0;
}

/* Returns the message to check permissions on: `m`, or a copy in `room` without the retained sync prefix. */
static const struct message *without_sync_prefix(const struct message *m, struct message *room)
{
    if (!slice_starts(m->subject, SLICE_LIT(MQTT_SYNC)) ||
        !slice_starts(slice_from(m->subject, MQTT_SYNC_PREFIX), SLICE_LIT("$MQTT.rmsgs.")))
        return m;
    *room = *m;
    room->subject = slice_from(m->subject, MQTT_SYNC_PREFIX);
    return room;
}

/* ---- mappings ---- */

static slice peer_name_hash(const struct leaf *f, char hash[MQTT_NAME_HASH])
{
    hash_name8(slice_str(f->cluster[0] != '\0' ? f->cluster : f->name), hash);
    return slice_make(hash, MQTT_NAME_HASH);
}

static bool do_we_read_peers_forwarding_queue(const struct leaf *f, struct delivery *d)
{
    char hash[MQTT_NAME_HASH];
    return leaf_mqtt_get_peer_domain_hash(f, hash) &&
           mqtt_has_marker_subscription(d, f->principal.account, MQTT_TARGET_FOLLOWED, hash, SLICE_EMPTY);
}

/* Returns whether the peer's MQTT publishers write to this side's $MQTT_msgs. This server can then derive the
 * copies on mapped subjects from those writes. Unless the peer has named this server's non-empty domain in
 * its handshake, that stream must have a leader or a relay on this side. */
static bool peer_writes_to_local_mqtt_msgs(const struct leaf *f, struct delivery *d)
{
    return (f->mqtt.is_guest && leaf_nodes_of(f)->options.info.domain.len > 0) ||
           ((f->mqtt.is_guest || f->is_extension) && mqtt_msgs_has_leader_or_relay(d, f->principal.account));
}

/* A mapping may apply to a peer's live message but not to its stored copy, which has another subject. This
 * function then stores a copy on the mapped subject, and returns whether there will be one. In a leaf cluster
 * every server gets the message, and the one that the hub has chosen copies it (fabric/leaf/leaf_choice.c).
 */
static bool store_copy_of_mapped_message(const struct leaf *f, struct delivery *d, const struct origin *from,
                                         const struct message *m)
{
    char hash[MQTT_NAME_HASH], line[sizeof MAPPED_FROM + MQTT_NAME_HASH + 3];
    if (peer_writes_to_local_mqtt_msgs(f, d)) /* The peer's write causes the copy, except on "$" subjects. */
        return m->subject.ptr[0] != '$';
    if (from->choice == HUB_CHOSE_OTHER)
        return mqtt_relay_exists(d, f->principal.account);
    if (!from->mapped || (f->choice_group[0] != '\0' && from->choice != HUB_CHOSE_THIS))
        return false;
    snprintf(line, sizeof line, MAPPED_FROM ":%.*s\r\n", LOG_SLICE(peer_name_hash(f, hash)));
    return mqtt_relay_live_message(d, f->principal.account, m, slice_str(line),
                                   from->choice == HUB_CHOSE_THIS);
}

/* Appends the header lines of a stored message's mapped copy. The copy's message ID is derived from the
 * original's, so $MQTT_msgs stores the copy once, however often the peer resends the original. */
static void put_mapped_copy_headers(const struct leaf *f, const struct message *m, struct byte_buf *out)
{
    char hash[MQTT_NAME_HASH];
    slice id;
    buf_slice(out, SLICE_LIT(MAPPED_FROM ":"));
    buf_slice(out, peer_name_hash(f, hash));
    if (!codec_headers_get_unchecked(m->hdr, SLICE_LIT("Nats-Msg-Id"), &id))
        id = mqtt_parse_publisher_id_and_number(m->reply);
    if (id.len > 0) {
        buf_slice(out, SLICE_LIT("\r\nNats-Msg-Id:mapped-"));
        buf_slice(out, id);
    }
    buf_slice(out, SLICE_LIT("\r\n"));
}

/* Handles a peer's write to this domain's $MQTT_msgs. If a subject mapping here changes the topic, this
 * stores a second copy on the mapped topic, unless the write is itself such a copy. It copies the write and
 * not the live message, because the peer retries only the write. The PubAck must wait for the copy, so `m`
 * gets a new reply subject, which is stored in `held`. Returns false if the caller must drop `m`, so that the
 * peer retries. */
static bool store_mapped_copy_of_peer_write(const struct leaf *f, struct delivery *d, slice sent,
                                            struct message *m, struct mqtt_held_ack *held)
{
    const slice topic = mqtt_topic_of_stored_subject(sent);
    slice unused;
    if (!(f->mqtt.is_guest || f->is_extension) || topic.len == 0 || m->share == NULL ||
        m->share->mappings == NULL || !mqtt_copy_is_announced(m->hdr))
        return true;
    const slice mapped = delivery_mapped(d, m->share, topic, d->depth + 1);
    if (mapped.len == 0 || mqtt_copy_follows_mapping(m->share, topic, mapped) ||
        !peer_writes_to_local_mqtt_msgs(f, d) ||
        codec_headers_get_unchecked(m->hdr, SLICE_LIT(MAPPED_FROM), &unused) ||
        do_we_read_peers_forwarding_queue(f, d))
        return true;
    /* Each server of a leaf cluster gets the peer's write, and only the leader of $MQTT_msgs stores it. */
    if (f->choice_group[0] != '\0' && !mqtt_msgs_has_local_leader(d, f->principal.account))
        return false;
    const bool is_awaited = mqtt_copy_is_confirmed(m->reply);
    SCOPED_BUF lines = {0};
    struct message copy = {.subject = mapped, .hdr = m->hdr, .data = m->data};
    *held = (struct mqtt_held_ack){.publisher = m->mapped_reply.len > 0 ? m->mapped_reply : m->reply};
    if (is_awaited)
        codec_headers_get_unchecked(m->hdr, SLICE_LIT("Nmqtt-Reply"), &copy.reply);
    put_mapped_copy_headers(f, m, &lines);
    held->is_refused = lines.failed && is_awaited;
    if (lines.failed)
        link_log(&f->link, LOG_WRN, "MQTT sessions may miss a mapped message: out of memory");
    else /* The relay warns if it cannot take the copy. */
        (void)mqtt_relay_stored_message(d, f->principal.account, &copy, buf_view(&lines),
                                        is_awaited ? held : NULL);
    if (held->instead.len > 0) {
        m->reply = held->instead;
        m->mapped_reply = SLICE_EMPTY;
    }
    return !held->is_refused;
}

/* Returns whether `hdr` marks a stored copy of the peer's own message, which must not go back to it. */
static bool was_mapped_from_this_peers_msg(const struct leaf *f, slice hdr)
{
    char hash[MQTT_NAME_HASH];
    slice side;
    return codec_headers_get_unchecked(hdr, SLICE_LIT(MAPPED_FROM), &side) &&
           slice_eq(side, peer_name_hash(f, hash));
}

/* Replies at once to an MQTT publisher that waits for a stream's PubAck. The message has been mapped, so it
 * never reaches the stream of its original subject. */
static void ack_mapped_mqtt_publish(struct delivery *d, const struct leaf *f, struct origin *from,
                                    struct message *m)
{
    struct message done = {.subject = from->capture->reply};
    struct message_sizes sizes;
    message_sizes(&done, &sizes);
    delivery_publish_inside(d, &(struct origin){.from = FROM_INTERNAL}, f->principal.account, &done);
    if (from->capture->is_repeat)
        m->subject = SLICE_EMPTY;
    from->capture = NULL;
}

bool leaf_mqtt_ack_mapped_and_check_copy(struct leaf *f, struct delivery *d, struct origin *from, slice sent,
                                         struct message *m)
{
    const bool lacks_copy = mqtt_copy_exists(from, m) &&
                            !mqtt_copy_follows_mapping(m->share, sent, m->subject) &&
                            !do_we_read_peers_forwarding_queue(f, d);
    if (from->capture != NULL && !slice_eq(sent, m->subject))
        ack_mapped_mqtt_publish(d, f, from, m);
    return lacks_copy;
}

void leaf_mqtt_publish(struct leaf *f, struct delivery *d, struct origin *from, slice sent, struct message *m,
                       bool lacks_copy)
{
    struct mqtt_held_ack held;
    if (lacks_copy && (leaf_frame_has_referral(from) || !store_copy_of_mapped_message(f, d, from, m)))
        from->mqtt_copy = MQTT_COPY_NONE;
    if (store_mapped_copy_of_peer_write(f, d, sent, m, &held))
        leaf_publish(f, d, from, sent, m);
}

/* ---- to the peer ---- */

/* Returns whether the peer has a literal subscription on this deliver subject, as the server of the
 * consumer's MQTT session has, or is the bridge to that server. */
static bool has_literal_subscription(struct delivery *d, struct leaf *f, struct account *a, slice subject)
{
    bool found = false;
    const struct sublist_result *r = delivery_match_while_delivering(d, a, subject);
    for (uint32_t i = 0; !found && i < r->plain_count; i++)
        found = leaf_of_sub(r->plain[i]) == f &&
                (slice_eq(sub_subject(r->plain[i]), subject) ||
                 mqtt_bridge_name_in_subject(sub_subject(r->plain[i]), MQTT_BRIDGE_IN).len > 0 ||
                 mqtt_bridge_name_in_subject(sub_subject(r->plain[i]), MQTT_BRIDGE_OUT).len > 0);
    return found;
}

/* Lets the peer's MQTT reader go on after a delivery that it cannot get. The Go server knows no placeholders
 * and counts no gaps, so its delivery is acknowledged here. */
static bool skip_delivery(struct delivery *d, struct origin *from, struct account *a,
                          const struct delivery_frame *to, const struct message *m)
{
    struct leaf *f = leaf_of(link_of_peer(to->peer));
    struct placeholder room;
    struct message *placeholder = placeholder_make(&room, m);
    if (!has_literal_subscription(d, f, a, m->subject) || !leaf_peer_may_receive(d, a, to, placeholder))
        return false;
    if (f->link.header_allowance > 0) /* The peer is midge. */
        return leaf_send_frame(d, from, a, to, placeholder);
    /* Another leaf node has chosen the reply subject, and may not be allowed to publish to it. */
    if (from->from == FROM_LEAF)
        return false;
    struct message ack = {.subject = m->reply};
    message_sizes(&ack, &room.sizes);
    delivery_publish_inside(d, &(struct origin){.from = FROM_INTERNAL}, a, &ack);
    return true;
}

/* A message that MQTT has requested by STREAM.MSG.GET grows by a third in base64. Returns the size of the
 * parts in which the peer gets such a reply, or 0 if it gets the message whole. */
static size_t part_size(const struct leaf *f, const struct message *m)
{
    int32_t peer = leaf_peer_max_payload(f);
    bool splits = peer > 1 && m->data.len > (size_t)peer && m->hdr.len == 0 && f->link.header_allowance > 0 &&
                  codec_subject_matches(SLICE_LIT("$MQTT.JSA.*.ML.*"), m->subject);
    return splits ? (size_t)peer / 2 : 0;
}

static bool send_parts(struct delivery *d, struct origin *from, struct account *a,
                       const struct delivery_frame *to, const struct message *m, size_t size)
{
    bool sent = true;
    for (slice rest = m->data; sent && rest.len > 0; rest = slice_from(rest, size)) {
        char hdr[64];
        struct message_sizes sizes;
        snprintf(hdr, sizeof hdr, MQTT_PART_HEAD "%08zx%08zx\r\n\r\n", m->data.len - rest.len, m->data.len);
        struct message part = {.subject = m->subject, .hdr = slice_str(hdr), .data = slice_first(rest, size)};
        message_sizes(&part, &sizes);
        sent = leaf_send_frame(d, from, a, to, &part);
        body_drop(part.body);
    }
    return sent;
}

bool leaf_mqtt_try_send_to_peer(struct delivery *d, struct origin *from, struct account *a,
                                const struct delivery_frame *to, struct message *m)
{
    struct leaf *f = leaf_of(link_of_peer(to->peer));
    struct message unwrapped;
    if (leaf_mqtt_must_drop(f, d, from, m) ||
        (mqtt_topic_of_stored_subject(m->subject).len > 0 && was_mapped_from_this_peers_msg(f, m->hdr)))
        return false;
    bool allowed = leaf_peer_may_receive(d, a, to, without_sync_prefix(m, &unwrapped));
    if (allowed && part_size(f, m) > 0)
        return send_parts(d, from, a, to, m, part_size(f, m));
    if (is_delivery(m) && !(allowed && leaf_peer_takes_size(f, m)))
        return skip_delivery(d, from, a, to, m);
    struct leaf_error room;
    struct message *error = allowed ? leaf_error_for_reply(f, m, &room) : NULL;
    return allowed && leaf_send_frame(d, from, a, to, error != NULL ? error : m);
}

/* ---- from the peer ---- */

bool leaf_mqtt_authorize_inbound(struct leaf *f, struct delivery *d, struct origin *from, struct message *m,
                                 struct placeholder *room)
{
    struct message unwrapped;
    if (leaf_is_within_max_payload(f, m) && leaf_may_send(f, without_sync_prefix(m, &unwrapped)))
        return !leaf_mqtt_consume_hello_or_sync(f, d, from, m);
    if (!is_delivery(m) || f->link.conn.closing)
        return false;
    *m = *placeholder_make(room, m);
    return leaf_may_send(f, m);
}

bool leaf_mqtt_offer_to_bridge_or_relay(struct leaf *f, struct delivery *d, const struct origin *from,
                                        slice sent, const struct message *m, char **reply)
{
    if (leaf_bridge_handle_hub_message(f, d, m))
        return true;
    *reply = mqtt_relay_offer(d, from, f->principal.account, sent, m);
    return false;
}
