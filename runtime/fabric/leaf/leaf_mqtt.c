/* The MQTT rules of a leaf connection, apart from its permissions. delivery/mqtt_edge.h defines the terms. */
#include "account/reply_prefix.h"
#include "account/share.h"
#include "delivery/mqtt_edge.h"
#include "fabric/leaf/leaf_private.h"
#include "store/format/hash.h"

#include <midge/subject.h>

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

bool leaf_mqtt_hides(const struct leaf *f, slice subject)
{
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

bool leaf_mqtt_stops(const struct leaf *f, const struct origin *from, const struct message *m)
{
    char node[8];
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
    if (f->at == NULL || f->link.conn.loop->stopping || f->principal.account->streams == 0 ||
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
