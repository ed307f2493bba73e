/* leaf_rules_private.h: decides which messages and interest may cross a leaf node connection. Private to this
 * directory.
 *
 * There are two kinds of rules. The hub enforces the permissions of the user as which the spoke
 * authenticated, and a violation closes the connection. All other rules filter silently: the spoke's copy
 * of those permissions, configured deny lists, and JetStream's own subjects.
 *
 * "The peer" is always the other side. Rules are immutable, so any thread may query them. The state of
 * allow_responses is kept by the connection. The subject of a message is passed without its gateway prefix
 * (account/reply_prefix.h). See docs/spec/fabric.md 5.6 and 5.12. */
#ifndef FABRIC_LEAF_RULES_PRIVATE_H
#define FABRIC_LEAF_RULES_PRIVATE_H

#include "account/permissions.h"
#include "base/epoch.h"
#include "delivery/message.h"
#include <midge/info.h>

struct leaf_rules_config {
    struct permissions *user; /* the peer's permissions when this server is its hub; NULL: unrestricted */
    /* What the peer may send and receive: our hub's permissions for us, reversed; NULL: all. */
    const struct codec_permission *sends, *gets;
    /* This server accepted the connection: `deny_sends` then filters only interest, so the peer may send
     * JetStream requests. */
    bool accepted;
    bool hub_knows_queues;  /* our hub is midge; the Go server judges queue interest as if it were plain */
    bool same_domain;       /* the peer has named this server's JetStream domain */
    bool checks_deliveries; /* principal_must_check_deliveries */
    slice domain; /* this server's JetStream domain, under whose prefix the user's grants also hold */
    /* Subject patterns that the peer may not send, and may not receive. */
    const slice *deny_sends, *deny_gets;
    size_t deny_sends_count, deny_gets_count;
    uint64_t seed; /* a random hash seed */
};

struct leaf_rules;

/* Compiles the rules; the caller owns the result. Copies the lists and takes a reference to `user`.
 * Returns NULL on allocation failure or an invalid subject. */
struct leaf_rules *leaf_rules_new(const struct leaf_rules_config *c);
void leaf_rules_free(struct leaf_rules *r); /* Frees the rules at once. NULL is allowed. */
/* Frees the rules after all epoch readers have stopped using them. NULL is allowed. */
void leaf_rules_retire(struct leaf_rules *rules, struct epoch_reader *r);

enum leaf_verdict {
    LEAF_ALLOW,
    /* drop silently */
    LEAF_IGNORE,
    LEAF_BAD_TOPIC, /* drop and log: the peer may not know that the lists cover MQTT topics */
    LEAF_NO_GRANT,  /* drop and log: the peer does not know which calls of the domain the grants allow */
    LEAF_VIOLATION, /* a permissions violation: send an error to the peer and close */
};

/* MQTT stores and delivers messages under subjects of its own. Returns the subject of the MQTT topic that
 * such a message is about, borrowed from `m`, or an empty slice for any other message. The functions below
 * take it as `topic` and check it too. */
slice leaf_rules_topic(const struct message *m);

/* Authorizes a message from the peer. LEAF_VIOLATION may still be a response that allow_responses permits. */
enum leaf_verdict leaf_rules_from_peer(const struct leaf_rules *r, slice subject, slice topic);
/* Authorizes a subscription of the peer. Wildcards always pass, because each message is checked later.
 * `queue` is empty for plain interest, here and below. */
enum leaf_verdict leaf_rules_may_subscribe(const struct leaf_rules *r, slice subject, slice queue);
/* Returns whether the peer may get the message, for its plain subscribers or for a queue group. */
bool leaf_rules_to_peer(const struct leaf_rules *r, slice subject, slice queue, slice topic);
/* Returns whether the message is a consumer's delivery that the user has lost the right to. */
bool leaf_rules_withhold_delivery(const struct leaf_rules *r, const struct message *m);
/* Returns whether a request or delivery of this side can let the peer send on this subject: no entry denies
 * it. */
bool leaf_rules_may_peer_reply_on(const struct leaf_rules *r, slice subject);
/* Returns whether the peer may receive replies on this subject after it has sent a request. The peer chooses
 * the reply subject, so the request overrides only an allow list that the peer has set itself, as this
 * server's hub. */
bool leaf_rules_may_allow_reply_to_peer(const struct leaf_rules *r, slice subject);
/* MQTT's consumers deliver on subjects with this prefix. */
#define LEAF_MQTT_DELIVERY "$MQTT.sub."
/* MQTT's own subjects pass an allow list only for a peer that shares the sessions' streams. Returns whether
 * `subject` is one of them, and the user's lists allow neither it nor the API of those streams. */
bool leaf_rules_hides_mqtt_state(const struct leaf_rules *r, slice subject, bool from_peer);
/* Returns whether the hub drops the requests or replies of forwarding queues. Either end may call it. */
bool leaf_rules_deny_mqtt_forwarding_queues(const struct leaf_rules *r);
/* Describes the rule that has refused a message, as permissions_rule does. */
const char *leaf_rules_why(const struct leaf_rules *r, bool from_peer, slice subject, slice queue,
                           slice topic, char text[PERMISSIONS_RULE_TEXT]);
/* Returns `same_domain` of the configuration. */
bool leaf_rules_same_domain(const struct leaf_rules *r);
/* Returns whether the server that we have dialled would treat this interest as a permissions violation. */
bool leaf_rules_peer_refuses(const struct leaf_rules *r, slice subject, slice queue);
/* Returns whether the peer could send anything for this interest of ours. If not, it is not advertised. */
bool leaf_rules_may_advertise(const struct leaf_rules *r, slice subject, slice queue);

/* Return the user's publish (`sends`) and subscribe (`gets`) permissions as the hub's INFO states them.
 * The lists belong to `r` and are empty if there is no user. */
const struct codec_permission *leaf_rules_sends(const struct leaf_rules *r);
const struct codec_permission *leaf_rules_gets(const struct leaf_rules *r);
/* Returns the `user` of the configuration, or NULL, without taking a reference. */
struct permissions *leaf_rules_user(const struct leaf_rules *r);

/* Returns whether the user of `wide` may do all that the user of `narrow` may. It compares single entries,
 * so it can return false for lists that say the same in different ways. */
bool leaf_rules_cover(const struct leaf_rules *wide, const struct leaf_rules *narrow);

#endif
