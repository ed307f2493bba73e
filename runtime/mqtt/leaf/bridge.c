/* Offers a cluster member's connection to its hub as a bridge for MQTT's forwarding queues
 * (mqtt/delivery/bridge.h).
 *
 * The hub learns of the subscriptions of the leader of $MQTT_msgs only over that leader's own connection, so
 * a bridge advertises its `_in` subjects itself. It advertises the subjects of the hub's queue requests only
 * once the leader has sent through the bridge. That way a leader that always has its own connection does not
 * get each request twice. */
#include "fabric/leaf/leaf_private.h"
#include "mqtt/delivery/bridge.h"
#include "mqtt/delivery/edge.h"
#include "mqtt/leaf/leaf.h"
#include "store/format/hash.h"

#include <inttypes.h>
#include <stdio.h>

enum { OFFER, OUTGOING };
static const char *const verbs[] = {"follow", "ack"};

static slice format_bridge_delivery_pattern(const struct leaf *f, char out[MQTT_BRIDGE_SUBJECT_MAX])
{
    return mqtt_bridge_put_name_in_subject(SLICE_LIT(LEAF_MQTT_DELIVERY ">"), MQTT_BRIDGE_IN,
                                           f->mqtt.bridge.name, out);
}

static slice format_queue_request_subject(const struct leaf *f, const char *verb,
                                          char out[MQTT_BRIDGE_SUBJECT_MAX])
{
    snprintf(out, MQTT_BRIDGE_SUBJECT_MAX, "$MQTT.queues.%.8s.%s", f->mqtt.bridge.own, verb);
    return slice_str(out);
}

/* Interest in this subject tells the hub that the cluster can read its forwarding queue. The hub would
 * otherwise also send stored messages directly, and this server's own leaf nodes would get them twice. */
static slice hub_leader_announcement_subject(const struct leaf *f, char out[MQTT_BRIDGE_SUBJECT_MAX])
{
    snprintf(out, MQTT_BRIDGE_SUBJECT_MAX, MQTT_DOMAINS "%.8s", f->mqtt.bridge.own);
    return slice_str(out);
}

bool leaf_bridge_advertises(const struct leaf *f, slice subject)
{
    char room[MQTT_BRIDGE_SUBJECT_MAX];
    const enum leaf_bridge_state state = f->mqtt.bridge.state;
    if (state == LEAF_BRIDGE_NONE || !slice_starts(subject, SLICE_LIT("$MQTT.")))
        return false;
    for (size_t i = 0; state == LEAF_BRIDGE_USED && i < countof(verbs); i++) {
        if (slice_eq(subject, format_queue_request_subject(f, verbs[i], room)))
            return true;
    }
    return slice_eq(subject, format_bridge_delivery_pattern(f, room)) ||
           slice_eq(subject, hub_leader_announcement_subject(f, room));
}

/* ---- to the hub ---- */

static bool is_from_server_in_own_domain(const struct origin *from)
{
    if (from->from == FROM_LEAF || from->from == FROM_SPOKE)
        return from->self != NULL && leaf_of(link_of_peer(from->self))->is_extension;
    return from->from == FROM_INTERNAL || from->from == FROM_ROUTE || from->from == FROM_GATEWAY;
}

/* [any loop] Passes only forwarding queue requests and deliveries, subject to the leaf's permissions. */
static enum delivery_verdict send_to_hub(struct delivery_service *s, struct delivery *d, struct origin *from,
                                         struct message *m)
{
    struct leaf *f = CONTAINER_OF(s, struct leaf, mqtt.bridge.service);
    char room[MQTT_BRIDGE_SUBJECT_MAX];
    struct message out = *m;
    out.subject = mqtt_bridge_unwrap(m->subject, MQTT_BRIDGE_OUT, room);
    out.mapped_reply = SLICE_EMPTY;
    const slice followed = mqtt_domain_of_queue_request(out.subject, out.reply);
    if (!is_from_server_in_own_domain(from) || from->imported ||
        (followed.len == 0 && !slice_starts(out.subject, SLICE_LIT(LEAF_MQTT_DELIVERY))))
        return DELIVERY_NO;
    if (followed.len > 0) /* The hub does not know its alias, so write its real domain hash. */
        leaf_mqtt_get_unaliased_peer_hash(f, room + (followed.ptr - out.subject.ptr));
    struct origin bridge = {.from = FROM_INTERNAL, .self = s, .unrequested = from->unrequested};
    return delivery_send(d, &bridge, f->principal.account, &f->link.peer, &out) ? DELIVERY_YES : DELIVERY_NO;
}

/* ---- from the hub ---- */

static void advertise_queue_request_subjects(struct leaf *f)
{
    char room[MQTT_BRIDGE_SUBJECT_MAX];
    f->mqtt.bridge.state = LEAF_BRIDGE_USED;
    for (size_t i = 0; i < countof(verbs); i++)
        leaf_advertise_subject_to_peer(f, format_queue_request_subject(f, verbs[i], room));
}

bool leaf_bridge_handle_hub_message(struct leaf *f, struct delivery *d, const struct message *m)
{
    char room[MQTT_BRIDGE_SUBJECT_MAX];
    if (!slice_starts(m->subject, SLICE_LIT("$MQTT.")))
        return false;
    if (f->mqtt.bridge.state == LEAF_BRIDGE_NONE) /* A hub with an alias gets its queue only by a bridge. */
        return f->mqtt.has_alias && mqtt_domain_of_queue_request(m->subject, m->reply).len > 0;
    struct message in = *m;
    in.mapped_reply = SLICE_EMPTY;
    if (slice_starts(m->subject, SLICE_LIT(LEAF_MQTT_DELIVERY)) &&
        slice_eq(mqtt_bridge_name_in_subject(m->subject, MQTT_BRIDGE_IN),
                 slice_make(f->mqtt.bridge.name, MQTT_BRIDGE_NAME))) {
        in.subject = mqtt_bridge_unwrap(m->subject, MQTT_BRIDGE_IN, room);
        if (f->mqtt.bridge.state != LEAF_BRIDGE_USED)
            advertise_queue_request_subjects(f);
    } else if (f->mqtt.bridge.state == LEAF_BRIDGE_USED &&
               slice_eq(mqtt_domain_of_queue_request(m->subject, m->reply),
                        slice_make(f->mqtt.bridge.own, MQTT_NAME_HASH))) {
        in.reply = mqtt_bridge_put_name_in_subject(m->reply, MQTT_BRIDGE_OUT, f->mqtt.bridge.name, room);
    } else {
        return false;
    }
    delivery_publish(d, &(struct origin){.from = FROM_INTERNAL, .self = &f->link.peer}, f->principal.account,
                     &in);
    return true;
}

/* ---- the offer ---- */

/* Names the bridge, and advertises its subjects to the hub. Both last as long as the connection. */
static void open_bridge(struct leaf *f, const char hub[MQTT_NAME_HASH])
{
    char room[MQTT_BRIDGE_SUBJECT_MAX];
    snprintf(room, sizeof room, "%" PRIu64 " %.*s", f->link.peer.number,
             LOG_SLICE(leaf_nodes_of(f)->options.info.server_id));
    memcpy(f->mqtt.bridge.name, hub, MQTT_NAME_HASH);
    hash_name8(slice_str(room), f->mqtt.bridge.name + MQTT_NAME_HASH);
    leaf_mqtt_get_own_domain_hash(f, f->mqtt.bridge.own);
    f->mqtt.bridge.service.take = send_to_hub;
    f->mqtt.bridge.state = LEAF_BRIDGE_OPEN;
    leaf_advertise_subject_to_peer(f, format_bridge_delivery_pattern(f, room));
    leaf_advertise_subject_to_peer(f, hub_leader_announcement_subject(f, room));
    if (f->mqtt.has_alias)
        advertise_queue_request_subjects(f);
}

/* Creates the bridge's subscription `which` unless it exists. Returns false if the subject is invalid. */
static bool subscribe(struct leaf *f, size_t which, slice subject, slice queue)
{
    if (f->mqtt.bridge.subs[which] != NULL)
        return true;
    struct sub *sub = sub_new(subject, queue, SLICE_EMPTY, (struct sub_target *)&f->mqtt.bridge.service);
    f->mqtt.bridge.subs[which] =
        mqtt_insert_service_sub(f->principal.account, &f->link.conn.loop->reader, sub, 0);
    return f->mqtt.bridge.subs[which] != NULL;
}

void leaf_bridge_withdraw_offer(struct leaf *f)
{
    for (size_t i = 0; i < countof(f->mqtt.bridge.subs); i++) {
        if (f->mqtt.bridge.subs[i] != NULL)
            sublist_remove(f->principal.account->sublist, &f->link.conn.loop->reader, f->mqtt.bridge.subs[i]);
        f->mqtt.bridge.subs[i] = NULL;
    }
}

/* Returns whether this connection must serve as a bridge to its hub. It must if the leader of this side's
 * $MQTT_msgs may run on a server other than this one, or if that leader cannot tell the hubs apart by domain.
 */
static bool must_act_as_bridge(const struct leaf *f)
{
    return f->choice_group[0] != '\0' || f->mqtt.has_alias ||
           (f->link.peer.spoke && leaf_nodes_of(f)->options.may_extend_hub);
}

/* Offers this connection as a bridge while the hub's $MQTT_msgs has a leader, which the hub's subscription
 * below MQTT_DOMAINS shows. Returns false on allocation failure. */
bool leaf_bridge_on_peer_interest_change(struct leaf *f, slice subject, bool gained)
{
    char hub[MQTT_NAME_HASH], room[MQTT_BRIDGE_SUBJECT_MAX];
    if (!slice_starts(subject, SLICE_LIT(MQTT_DOMAINS)) || !must_act_as_bridge(f) ||
        !leaf_mqtt_get_unaliased_peer_hash(f, hub) ||
        !slice_eq(slice_from(subject, sizeof MQTT_DOMAINS - 1), slice_make(hub, sizeof hub)))
        return true;
    if (!gained) {
        leaf_bridge_withdraw_offer(f);
        return true;
    }
    leaf_mqtt_get_peer_domain_hash(f, hub);
    if (f->mqtt.bridge.state == LEAF_BRIDGE_NONE)
        open_bridge(f, hub);
    if (!subscribe(f, OUTGOING,
                   mqtt_bridge_put_name_in_subject(SLICE_LIT("$MQTT.*.>"), MQTT_BRIDGE_OUT,
                                                   f->mqtt.bridge.name, room),
                   SLICE_EMPTY))
        return false;
    char domain[MQTT_NAME_HASH], group[MQTT_BRIDGE_NAME + MQTT_NAME_HASH + MQTT_BRIDGE_CLUSTER];
    if (leaf_nodes_of(f)->options.mqtt_site)
        memcpy(domain, f->mqtt.bridge.own, sizeof domain);
    else
        hash_name8(leaf_nodes_of(f)->options.info.domain, domain);
    snprintf(room, sizeof room, MQTT_BRIDGES "%.8s", domain);
    snprintf(group, sizeof group, "%.*s%.8s%.*s", MQTT_BRIDGE_NAME, f->mqtt.bridge.name, f->mqtt.bridge.own,
             LOG_SLICE(leaf_nodes_of(f)->options.cluster));
    return subscribe(f, OFFER, slice_str(room), slice_str(group));
}
