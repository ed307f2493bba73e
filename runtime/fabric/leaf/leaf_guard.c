/* Authorizes a leaf connection's messages in both directions, by its permissions (leaf_rules_private.h) and
 * by the reply subjects of requests that have crossed it. docs/internals/prefixes.md lists the cases. */
#include "account/reply_prefix.h"
#include "delivery/withheld.h"
#include "fabric/leaf/leaf_private.h"

#include <stdio.h>

const struct hardening *leaf_hardening(const struct leaf *f)
{
    return &client_settings(leaf_nodes_of(f)->options.client_host)->hardening;
}

static bool is_import_reply(slice subject)
{
    return slice_starts(subject, SLICE_LIT("_R_."));
}

static bool is_ack(slice subject)
{
    return slice_starts(subject, SLICE_LIT("$JS.ACK."));
}

static bool rules_allow_from_peer(const struct leaf *f, slice subject)
{
    return leaf_rules_from_peer(leaf_rules_of(f), subject, SLICE_EMPTY) == LEAF_ALLOW;
}

static bool rules_allow_to_peer(const struct leaf *f, slice subject)
{
    return leaf_rules_to_peer(leaf_rules_of(f), subject, SLICE_EMPTY, SLICE_EMPTY);
}

/* ---- open replies ---- */

static bool is_open(struct leaf *f, struct leaf_open_replies *replies, slice subject, int64_t now)
{
    outbox_lock(&f->link.conn.out);
    bool open = leaf_open_replies_find_and_touch(replies, subject, now);
    outbox_unlock(&f->link.conn.out);
    return open;
}

void leaf_note_sent(struct leaf *f, const struct message *m, int64_t now)
{
    slice reply = reply_prefix_strip(m->reply);
    bool opens = (is_import_reply(reply) || is_ack(reply)) && !rules_allow_from_peer(f, reply);
    if (reply.len == 0 || (!opens && !is_ack(reply) &&
                           !permissions_would_record_reply(leaf_rules_user(leaf_rules_of(f)), reply)))
        return;
    outbox_lock(&f->link.conn.out);
    principal_note_reply(&f->principal, reply, now);
    if (opens)
        leaf_open_replies_add(&f->may_send, reply, now);
    outbox_unlock(&f->link.conn.out);
}

void leaf_note_received(struct leaf *f, const struct message *m)
{
    slice reply = reply_prefix_strip(m->reply);
    int64_t now = f->link.conn.loop->now;
    if (!is_import_reply(reply) || rules_allow_to_peer(f, reply) ||
        !leaf_rules_may_allow_reply_to_peer(leaf_rules_of(f), reply))
        return;
    outbox_lock(&f->link.conn.out);
    leaf_open_replies_add(&f->may_get, reply, now);
    outbox_unlock(&f->link.conn.out);
}

/* ---- MQTT's sessions ---- */

/* Returns whether the peer itself has a leaf connection in the system account to any server of this cluster.
 * If it has, it subscribes to $SYS.REQ.SERVER subjects with its server ID. */
bool leaf_has_system_account_link(const struct leaf *f, struct delivery *d)
{
    struct account *system = accounts_system(accounts_now(f->link.params->accounts));
    char text[sizeof "$SYS.REQ.SERVER..VARZ" + sizeof f->server_id];
    bool found = false;
    if (system == NULL || f->server_id[0] == '\0')
        return false;
    snprintf(text, sizeof text, "$SYS.REQ.SERVER.%s.VARZ", f->server_id);
    const slice subject = slice_str(text), own_prefix = slice_first(subject, subject.len - strlen("VARZ"));
    const struct sublist_result *r = delivery_match_while_delivering(d, system, subject);
    for (uint32_t i = 0; !found && i < r->plain_count; i++)
        found = leaf_is_sub_from_leaf_node(r->plain[i]) && slice_starts(sub_subject(r->plain[i]), own_prefix);
    return found;
}

/* A peer that extends this JetStream calls the API in the system account, so it needs no permission here. */
static bool peer_extends_our_jetstream(const struct leaf *f, struct delivery *d)
{
    return leaf_rules_same_domain(leaf_rules_of(f)) && leaf_has_system_account_link(f, d);
}

/* A leaf cluster with its own MQTT streams has a separate JetStream, even with a link in the system account.
 */
bool leaf_shares_jetstream(struct delivery *d, const struct delivery_peer *to)
{
    const struct leaf *f = leaf_of(link_of_peer(to));
    return peer_extends_our_jetstream(f, d) && !mqtt_hooks.leaf.has_cluster_site(f);
}

static bool hides_mqtt_state(const struct leaf *f, struct delivery *d, slice subject, slice topic,
                             bool from_peer)
{
    return topic.len == 0 && leaf_rules_hides_mqtt_state(leaf_rules_of(f), subject, from_peer) &&
           !peer_extends_our_jetstream(f, d);
}

static struct delivery *delivery_of_connection_loop(const struct leaf *f)
{
    return delivery_on(f->link.params->delivery, f->link.conn.loop);
}

/* ---- what is withheld ---- */

enum reason {
    TO_PEER,
    BY_REMOTE,
    MQTT_SESSION,
    MQTT_TOPIC,
    REPLY,
    WIDE_FILTER,
    LOST_RIGHT,
    NO_GRANT,
    DELIVERY
};

static void withhold(struct leaf *f, const struct delivery *d, struct account *a, enum reason reason,
                     slice subject, slice queue, slice topic)
{
    static const char *const texts[] = {
        [TO_PEER] = "Withheld a message",
        [BY_REMOTE] = "Dropped a message of the hub",
        [MQTT_SESSION] =
            "an MQTT session message was dropped, its user may use neither JetStream nor $MQTT.>",
        [MQTT_TOPIC] = "an MQTT message was dropped, its user may not publish to the topic",
        [REPLY] = "a reply or ack was dropped, its user may not publish to the subject",
        [WIDE_FILTER] = "a request was dropped, its user may not read all subjects of the filter",
        [LOST_RIGHT] = "a message was dropped, its user may no longer publish to the subject",
        [NO_GRANT] = "a request was dropped, its user has no grant for it",
    };
    char rule[PERMISSIONS_RULE_TEXT];
    if ((reason <= BY_REMOTE && leaf_is_domain_subject(f, subject)) ||
        !withheld_count(d, a, &f->principal.withheld_logged, reason))
        return;
    bool named = f->user[0] != '\0';
    link_log(&f->link, LOG_WRN, "%s%s - %s%s%sSubject \"%.*s\" (%s); further ones are only counted",
             reason > BY_REMOTE ? "Publish Violation: " : "", texts[reason], named ? "User \"" : "", f->user,
             named ? "\", " : "", LOG_SLICE(slice_first(topic.len > 0 ? topic : subject, 256)),
             leaf_rules_why(leaf_rules_of(f), reason != TO_PEER, subject, queue, topic, rule));
}

void leaf_withhold(struct leaf *f, const struct delivery *d, struct account *a, slice subject, slice queue,
                   slice topic)
{
    withhold(f, d, a, TO_PEER, reply_prefix_strip(subject), queue, topic);
}

/* ---- to the peer ---- */

bool leaf_may_get(struct leaf *f, slice subject, slice queue, slice topic, int64_t now)
{
    subject = reply_prefix_strip(subject);
    return leaf_rules_to_peer(leaf_rules_of(f), subject, queue, topic) ||
           (is_import_reply(subject) && leaf_rules_may_allow_reply_to_peer(leaf_rules_of(f), subject) &&
            is_open(f, &f->may_get, subject, now));
}

bool leaf_withholds_delivery(struct leaf *f, struct delivery *d, struct account *a, const struct message *m)
{
    if (!leaf_rules_withhold_delivery(leaf_rules_of(f), m) ||
        (!permissions_have_grants(leaf_rules_user(leaf_rules_of(f))) && peer_extends_our_jetstream(f, d)))
        return false;
    if (withheld_count(d, a, &f->principal.withheld_logged, DELIVERY))
        link_log(&f->link, LOG_WRN,
                 "Withheld a consumer's message, because the user \"%s\" may not publish its ack \"%.*s\"; "
                 "further "
                 "ones are only counted",
                 f->user, LOG_SLICE(slice_first(m->reply, 256)));
    return true;
}

bool leaf_withholds_mqtt_state(const struct leaf *f, struct delivery *d, slice subject, slice topic)
{
    return hides_mqtt_state(f, d, reply_prefix_strip(subject), topic, false);
}

bool leaf_denies_mqtt_queues(const struct leaf *f, struct delivery *d)
{
    return leaf_rules_deny_mqtt_forwarding_queues(leaf_rules_of(f)) && !peer_extends_our_jetstream(f, d);
}

/* ---- from the peer ---- */

bool leaf_peer_may_publish(struct link *l, slice subject)
{
    subject = reply_prefix_strip(subject);
    return rules_allow_from_peer(leaf_of(l), subject) &&
           !hides_mqtt_state(leaf_of(l), delivery_of_connection_loop(leaf_of(l)), subject, SLICE_EMPTY, true);
}

/* A delivery lets the peer settle that message. It does not let it pull the next one. */
static bool is_allowed_reply_from_peer(struct leaf *f, slice subject, slice payload)
{
    return (is_import_reply(subject) || (is_ack(subject) && !slice_starts(payload, SLICE_LIT("+NXT")))) &&
           leaf_rules_may_peer_reply_on(leaf_rules_of(f), subject) &&
           is_open(f, &f->may_send, subject, f->link.conn.loop->now);
}

/* Accounts for a message of the peer that is dropped without an error. Returns false. */
static bool drop(struct leaf *f, enum reason reason, slice subject, slice topic)
{
    withhold(f, delivery_of_connection_loop(f), f->principal.account, reason, subject, SLICE_EMPTY, topic);
    return false;
}

bool leaf_may_send(struct leaf *f, const struct message *m)
{
    struct link *l = &f->link;
    slice subject = reply_prefix_strip(m->subject), topic = leaf_rules_topic(m);
    bool prefixed = subject.len != m->subject.len;
    /* The other cluster would take it for a request that has been screened (jetstream/api/screen.h). */
    if (prefixed && slice_starts(subject, SLICE_LIT("$JS.API.")))
        return false;
    enum leaf_verdict v = leaf_rules_from_peer(leaf_rules_of(f), subject, topic);
    if (v == LEAF_ALLOW && hides_mqtt_state(f, delivery_of_connection_loop(f), subject, topic, true))
        return drop(f, MQTT_SESSION, subject, topic);
    if (v == LEAF_ALLOW || is_allowed_reply_from_peer(f, subject, m->data))
        return true;
    if (v == LEAF_NO_GRANT)
        return drop(f, NO_GRANT, subject, topic);
    if (v != LEAF_VIOLATION)
        return drop(f, v == LEAF_BAD_TOPIC ? MQTT_TOPIC : BY_REMOTE, subject, topic);
    if (principal_may_respond(&f->principal, &l->conn.out, subject, l->conn.loop->now, true))
        return true;
    /* After a reconnect, even a correct peer can send replies and acks that this connection has not seen a
     * request for. So they are dropped without closing the connection. */
    if (prefixed || is_import_reply(subject) || is_ack(subject) || slice_starts(subject, SLICE_LIT("$LDS.")))
        return drop(f, REPLY, subject, topic);
    if (permissions_is_wildcard_read(subject))
        return drop(f, WIDE_FILTER, subject, topic);
    if (f->narrowed)
        return drop(f, LOST_RIGHT, subject, topic);
    leaf_permission_violation(f, true, subject);
    return false;
}
