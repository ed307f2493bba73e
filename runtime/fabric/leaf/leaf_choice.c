/* Every server of a leaf cluster advertises its imports and mappings as plain interest, so the hub sends such
 * a message to all of them. Each serves its own plain subscriptions, but only one may serve the queue groups.
 * Each server therefore also joins a queue group at the hub. The hub, midge or Go, names that group in the
 * frame for one server. That server serves the groups, over a route if it has no member itself. */
#include "fabric/leaf/leaf_private.h"

#include "base/hash.h"
#include "delivery/peers.h"
#include "fabric/link/frame.h"

#include <inttypes.h>
#include <stdio.h>

void leaf_choice_begin(struct leaf *f)
{
    char text[ROUTE_NAME];
    slice cluster = leaf_cluster_now(f, text, SLICE_EMPTY);
    if (f->link.peer.spoke && cluster.len > 0)
        snprintf(f->choice_group, sizeof f->choice_group, PEERS_ONCE "%016" PRIx64,
                 hash_bytes(f->principal.account->name, hash_bytes(cluster, 0)));
}

static bool is_reserved(slice subject)
{
    static const char *const prefixes[] = {"$JS.API.", "$JSC.", "$NRG.", "$SYS.", "$LDS.",
                                           "$MQTT.",   "$GR.",  "_GR_.", "_R_."};
    bool may_be = slice_starts(subject, SLICE_LIT("$")) || slice_starts(subject, SLICE_LIT("_"));
    for (size_t i = 0; may_be && i < countof(prefixes); i++) {
        if (slice_starts(subject, slice_str(prefixes[i])))
            return true;
    }
    return false;
}

/* Returns whether the hub chooses a server for this subject. It does not for the server's own subjects and
 * replies, nor where its permissions refuse the queue group, because it would then choose no server. */
bool leaf_choice_applies(struct leaf *f, slice subject)
{
    return f->choice_group[0] != '\0' && !is_reserved(subject) &&
           leaf_rules_may_advertise(leaf_rules_of(f), subject, slice_str(f->choice_group));
}

enum hub_choice leaf_choice_of(struct leaf *f, const struct origin *from, slice subject)
{
    for (size_t i = 0; i < from->group_count; i++) {
        if (slice_eq_str(from->groups[i], f->choice_group))
            return leaf_choice_applies(f, subject) ? HUB_CHOSE_THIS : HUB_CHOICE_NONE;
    }
    return leaf_choice_applies(f, subject) ? HUB_CHOSE_OTHER : HUB_CHOICE_NONE;
}

bool leaf_names_real_group(const struct origin *from)
{
    for (size_t i = peers_get_origin_tag(from).len > 0; i < from->group_count; i++) {
        if (!slice_starts(from->groups[i], SLICE_LIT(PEERS_ONCE)))
            return true;
    }
    return false;
}
