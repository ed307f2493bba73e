/* The MQTT rules of a leaf connection, apart from its permissions. delivery/mqtt_edge.h defines the terms. */
#include "account/reply_prefix.h"
#include "store/format/bytes.h"
#include "delivery/mqtt_forward.h"
#include "account/share.h"
#include "delivery/mqtt_edge.h"
#include "fabric/leaf/leaf_private.h"
#include "store/format/hash.h"

#include <midge/subject.h>
#include <stdio.h>

/* The subjects of an edge server's streams, and of the PubAcks that show a takeover. */
static const char *const wide_subjects[] = {"$MQTT.msgs.>", "$MQTT.rmsgs.>", "$MQTT.qos2.in.>", "$MQTT.out.>",
                                            "$MQTT.JSA.*.SP.*.*"};

/* Returns whether another account imports the subject. The interest may then be that of a stream in the
 * importing account, whose wants (mqtt_edge.h) do not reach this one. */
static bool is_imported(const struct leaf *f, slice subject)
{
    const struct accounts *all = accounts_now(f->link.params->accounts);
    const struct account *a;
    for (size_t i = 0; (a = accounts_at(all, i)) != NULL; i++) {
        const struct share *share = account_share(a);
        for (size_t k = 0; share != NULL && k < share->stream_count; k++) {
            const struct stream_import *im = share->streams[k].import;
            if (im->exporter == f->principal.account && codec_subject_subset(subject, im->subject))
                return true;
        }
    }
    return false;
}

/* ---- forwarding queues ---- */

/* Leaf nodes without a domain would share one queue. */
void leaf_mqtt_set_domain(struct leaf *f, slice domain)
{
    const slice own = leaf_nodes_of(f)->options.info.domain;
    char hash[MQTT_NAME_HASH];
    hash_name8(domain, hash);
    const bool is_neighbour = !slice_eq(own, domain) && (f->link.dial != NULL ? own : domain).len > 0;
    f->mqtt_neighbour = is_neighbour ? get_u64((const uint8_t *)hash) : 0;
}

/* Writes the hash of the peer's domain. Returns false if it is no neighbour. */
static bool get_neighbour(const struct leaf *f, char hash[MQTT_NAME_HASH])
{
    put_u64((uint8_t *)hash, f->mqtt_neighbour);
    return hash[0] != '\0';
}

static slice greeting_subject(const char hash[MQTT_NAME_HASH], char out[MQTT_MARKER_MAX])
{
    snprintf(out, MQTT_MARKER_MAX, MQTT_DOMAINS "%.8s", hash);
    return slice_str(out);
}

static bool is_own_domain(const struct leaf *f, slice hash)
{
    char own[MQTT_NAME_HASH];
    hash_name8(leaf_nodes_of(f)->options.info.domain, own);
    return slice_eq(hash, slice_make(own, sizeof own));
}

/* A Go server or an earlier release may have replaced the peer, whose queue then stays. A stream that
 * can follow subscribes to the greetings while it has a leader. */
static bool peer_can_follow(struct leaf *f, struct delivery *d, const char hash[MQTT_NAME_HASH])
{
    char room[MQTT_MARKER_MAX];
    const slice subject = greeting_subject(hash, room);
    if (!f->peer_follows && d->depth + 1 < DELIVERY_DEPTH_MAX) {
        d->depth++; /* The match of the message itself is still in use. */
        const struct sublist_result *r = delivery_match(d, f->principal.account, subject);
        for (uint32_t i = 0; i < r->plain_count; i++) {
            if (leaf_of_sub(r->plain[i]) == f && slice_eq(sub_subject(r->plain[i]), subject))
                f->peer_follows = true;
        }
        d->depth--;
    }
    return f->peer_follows && !leaf_withholds_mqtt_state(f, d, SLICE_LIT(MQTT_HELLO), SLICE_EMPTY);
}

static bool is_forwarded(struct leaf *f, struct delivery *d, slice reply)
{
    char hash[MQTT_NAME_HASH];
    return get_neighbour(f, hash) &&
           mqtt_has_marker(d, f->principal.account, MQTT_TARGET_DOMAIN, hash, reply) &&
           peer_can_follow(f, d, hash);
}

bool leaf_mqtt_is_followed(const struct leaf *f, struct delivery *d)
{
    char hash[MQTT_NAME_HASH];
    return get_neighbour(f, hash) &&
           mqtt_has_marker(d, f->principal.account, MQTT_TARGET_FOLLOWED, hash, SLICE_EMPTY);
}

/* A hello goes one domain far. */
static bool stops_hello(struct leaf *f, struct delivery *d, slice from_domain)
{
    char hash[MQTT_NAME_HASH];
    return !is_own_domain(f, from_domain) ||
           (get_neighbour(f, hash) ? !peer_can_follow(f, d, hash) : !leaf_shares_jetstream(d, &f->link.peer));
}

static bool take_hello(struct leaf *f, struct delivery *d, const struct message *m)
{
    char hash[MQTT_NAME_HASH], room[MQTT_MARKER_MAX];
    struct message_sizes sizes;
    if (!get_neighbour(f, hash) || !slice_eq(m->data, slice_make(hash, sizeof hash)))
        return !leaf_rules_same_domain(leaf_rules_of(f));
    hash_name8(leaf_nodes_of(f)->options.info.domain, hash);
    struct message greeting = {.subject = greeting_subject(hash, room), .data = m->data};
    message_sizes(&greeting, &sizes);
    delivery_publish_inside(d, &(struct origin){.from = FROM_INTERNAL}, f->principal.account, &greeting);
    return true;
}

/* ---- interest and messages ---- */

bool leaf_mqtt_hides(const struct leaf *f, slice subject)
{
    if (slice_starts(subject, SLICE_LIT(MQTT_FORWARDED)))
        return !leaf_rules_same_domain(leaf_rules_of(f)) ||
               !slice_starts(subject, SLICE_LIT(MQTT_FORWARDED "a"));
    if (slice_starts(subject, SLICE_LIT(MQTT_DOMAINS)))
        return !is_own_domain(f, slice_from(subject, sizeof MQTT_DOMAINS - 1));
    /* A leaf node that sees this subscription of the hub waits for sync replies. So it is hidden if the
     * permissions would withhold them. */
    if (slice_eq_str(subject, MQTT_SYNC "hub"))
        return !leaf_rules_to_peer(leaf_rules_of(f), subject, SLICE_EMPTY, SLICE_EMPTY);
    if (!leaf_nodes_of(f)->options.mqtt_edge || f->serves_mqtt || leaf_rules_same_domain(leaf_rules_of(f)))
        return false;
    for (size_t i = 0; i < sizeof wide_subjects / sizeof wide_subjects[0]; i++) {
        if (slice_eq_str(subject, wide_subjects[i]))
            return !is_imported(f, subject);
    }
    return false;
}

/* Detects that the peer serves MQTT sessions from this edge server's streams, and then advertises their wide
 * subjects. Each login saves a session record, and a server with connected sessions pings their queues. */
void leaf_mqtt_note(struct leaf *f, const struct message *m)
{
    const struct leaf_options *o = &leaf_nodes_of(f)->options;
    char hash[8];
    slice rest = slice_from(m->subject, sizeof "$MQTT." - 1), kind, owner;
    if (!o->mqtt_edge || f->serves_mqtt || !slice_starts(m->subject, SLICE_LIT("$MQTT.")) ||
        !codec_subject_token(&rest, &kind) || !codec_subject_token(&rest, &owner))
        return;
    if (slice_eq_str(kind, "queues")) {
        hash_name8(o->info.domain, hash);
        f->serves_mqtt = slice_eq(owner, slice_make(hash, sizeof hash)) && slice_eq_str(rest, "ping");
    } else {
        f->serves_mqtt = slice_eq_str(kind, "sess") && slice_eq(owner, o->info.domain);
    }
    for (size_t i = 0; f->serves_mqtt && i < sizeof wide_subjects / sizeof wide_subjects[0]; i++)
        leaf_advertise(f, slice_str(wide_subjects[i]));
}

bool leaf_mqtt_stops(struct leaf *f, struct delivery *d, const struct origin *from, const struct message *m)
{
    char node[8];
    if (slice_eq_str(m->subject, MQTT_HELLO))
        return stops_hello(f, d, m->data);
    if (mqtt_stored_topic(m->subject).len > 0 && is_forwarded(f, d, m->reply))
        return true;
    if (slice_starts(reply_prefix_strip(m->subject), SLICE_LIT(MQTT_SYNC))) {
        hash_name8(slice_str(f->name), node);
        return from->from != FROM_INTERNAL ||
               !slice_starts(slice_from(m->subject, sizeof MQTT_SYNC - 1), slice_make(node, sizeof node));
    }
    return slice_starts(m->hdr, SLICE_LIT(MQTT_SYNCED_HEAD)) &&
           (slice_starts(m->subject, SLICE_LIT("$MQTT.rmsgs.")) ||
            slice_starts(m->subject, SLICE_LIT("$MQTT.msgs."))) &&
           !leaf_rules_same_domain(leaf_rules_of(f));
}

const struct message *leaf_mqtt_unwrap(const struct message *m, struct message *room)
{
    if (!slice_starts(m->subject, SLICE_LIT(MQTT_SYNC)) ||
        !slice_starts(slice_from(m->subject, MQTT_SYNC_PREFIX), SLICE_LIT("$MQTT.rmsgs.")))
        return m;
    *room = *m;
    room->subject = slice_from(m->subject, MQTT_SYNC_PREFIX);
    return room;
}

/* A sync message has not been checked against the allow lists under its own subject. So only MQTT's sync
 * service gets it, and no mapping, client or other server. */
bool leaf_mqtt_take(struct leaf *f, struct delivery *d, struct origin *from, struct message *m)
{
    if (slice_eq_str(m->subject, MQTT_HELLO))
        return take_hello(f, d, m);
    if (!slice_starts(reply_prefix_strip(m->subject), SLICE_LIT(MQTT_SYNC)))
        return false;
    const struct sublist_result *r = delivery_match(d, f->principal.account, m->subject);
    for (uint32_t i = 0; i < r->plain_count; i++) {
        struct delivery_service *s = (struct delivery_service *)r->plain[i]->target;
        if (delivery_kind(r->plain[i]) == DELIVERY_SERVICE &&
            slice_starts(sub_subject(r->plain[i]), SLICE_LIT(MQTT_SYNC)) && !s->traces)
            s->take(s, d, from, m); /* The test for `traces` excludes streams. */
    }
    return true;
}

/* A server that hosts no stream needs no warning: it keeps its sessions beyond the link, and its publishers
 * wait for that store. */
void leaf_mqtt_warn_of_loss(struct leaf *f)
{
    size_t at = 0;
    if (f->at == NULL || f->link.conn.loop->stopping ||
        is_forwarded(f, delivery_on(f->link.params->delivery, f->link.conn.loop), SLICE_EMPTY) ||
        f->principal.account->streams == 0 ||
        (leaf_rules_same_domain(leaf_rules_of(f)) && leaf_nodes_of(f)->options.info.domain.len > 0))
        return;
    for (const struct sub *sub; (sub = sid_map_next(&f->subs, &at)) != NULL;) {
        if (slice_starts(sub_subject(sub), SLICE_LIT("$MQTT.msgs."))) {
            link_log(&f->link, LOG_WRN,
                     "MQTT sessions beyond this link miss the QoS 1 and 2 messages of this side until it is "
                     "back, and those in flight. To lose none, forward them through a stream: see "
                     "docs/mqtt-websocket.md");
            return;
        }
    }
}
