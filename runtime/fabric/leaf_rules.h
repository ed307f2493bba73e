/* leaf_rules.h: what may cross a leaf connection. Private to this folder.
 *
 * Two kinds of rules. What the hub grants to the user as whom a spoke has come in is guarded by the hub: a
 * breach ends the connection. All else (what the spoke knows of that, what configurations deny, and
 * JetStream's own subjects) is observed by this side without a word.
 *
 * "The peer" is always the other side. Immutable, so any thread may ask; the replies that a connection may
 * give are its own. Facts: docs/spec/fabric.md 5.6 and 5.12. */
#ifndef FABRIC_LEAF_RULES_H
#define FABRIC_LEAF_RULES_H

#include "account/permissions.h"
#include "base/epoch.h"
#include "delivery/message.h"
#include <midge/info.h>

struct leaf_rules_config {
    struct permissions *user;                    /* of the peer, when we are its hub; NULL: it may do all */
    const struct codec_permission *sends, *gets; /* ... what our hub says of us, turned round; NULL: all */
    bool accepted; /* by this server: `deny_sends` is about interest alone, its peer may ask JetStream */
    const slice *deny_sends, *deny_gets; /* patterns that do not cross */
    size_t deny_sends_count, deny_gets_count;
    uint64_t seed; /* random */
};

struct leaf_rules;

/* Keeps nothing of the configuration but a reference to `user`. NULL without memory or with a subject that is
 * none. */
struct leaf_rules *leaf_rules_new(const struct leaf_rules_config *c);
void leaf_rules_free(struct leaf_rules *r); /* NULL is allowed, as below */
/* Others may still be asking them. */
void leaf_rules_retire(struct leaf_rules *rules, struct epoch_reader *r);

enum leaf_verdict {
    LEAF_FINE,
    LEAF_IGNORE,
    LEAF_BAD_TOPIC, /* drop and log: the peer may not know that the lists cover MQTT topics */
    LEAF_BREACH,    /* tell the peer, and close */
};

/* MQTT stores and delivers messages under subjects of its own. Returns the subject of the MQTT topic that
 * such a message is about; empty for any other message. The lists are asked about that subject, too. */
slice leaf_rules_topic(const struct message *m);

/* Judges a message from the peer. LEAF_BREACH may still be a response that allow_responses permits. */
enum leaf_verdict leaf_rules_from_peer(const struct leaf_rules *r, slice subject, slice topic);
/* Judges interest of the peer. `queue` is empty for plain interest, as below. */
enum leaf_verdict leaf_rules_wanted(const struct leaf_rules *r, slice subject, slice queue);
/* Returns whether the peer may get the message, for its plain subscribers or for a queue group. */
bool leaf_rules_to_peer(const struct leaf_rules *r, slice subject, slice queue, slice topic);
/* MQTT's consumers deliver on subjects with this prefix. */
#define LEAF_MQTT_DELIVERY "$MQTT.sub."
/* Returns whether the peer may get a delivery of an MQTT consumer of its own although its allow list lacks
 * the topic: it may if it can create such consumers, which read the stream anyway, and no entry denies the
 * topic. */
bool leaf_rules_may_consume(const struct leaf_rules *r, slice subject, slice topic);
/* Returns whether the peer could send anything for this interest of ours. If not, it is not advertised. */
bool leaf_rules_tell(const struct leaf_rules *r, slice subject, slice queue);

/* What the user may do, as the hub's INFO says it: empty lists without one. */
const struct codec_permission *leaf_rules_sends(const struct leaf_rules *r);
const struct codec_permission *leaf_rules_gets(const struct leaf_rules *r);
struct permissions *leaf_rules_user(const struct leaf_rules *r);

#endif
