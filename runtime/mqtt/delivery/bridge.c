#include "mqtt/delivery/bridge.h"

#include <stdio.h>

/* ---- offers ---- */

/* Returns the queue group's member that offers a bridge, or NULL. An offer can be trusted, because leaf
 * connections accept it only from servers that share this server's JetStream. */
static const struct sub *find_sub_announcing_bridge(const struct sublist_group *g, slice subject)
{
    for (uint32_t i = 0; g->queue.len >= MQTT_BRIDGE_NAME + MQTT_NAME_HASH && i < g->count; i++) {
        const struct sub *s = g->members[i];
        if (delivery_kind(s) >= DELIVERY_SERVICE && slice_eq(sub_subject(s), subject))
            return s;
    }
    return NULL;
}

static bool is_preferred_bridge(const struct mqtt_bridge *b, const struct mqtt_bridge *to)
{
    if (to->name[0] == '\0')
        return true;
    const bool is_same_hub = memcmp(b->name, to->name, MQTT_NAME_HASH) == 0;
    const int sites = memcmp(b->site, to->site, sizeof b->site);
    if (is_same_hub && sites != 0) /* The site names the forwarding queue, so always pick the same. */
        return sites < 0;
    if (is_same_hub && b->is_local != to->is_local)
        return b->is_local;
    return memcmp(b->name, to->name, MQTT_BRIDGE_NAME) < 0;
}

/* Returns the best bridge to `hub`, as is_preferred_bridge ranks them. With `is_after` it returns one to the
 * hub with the next higher hash instead, which lets the caller visit all hubs. */
static struct mqtt_bridge find_bridge(struct delivery *d, struct account *a, const char own[MQTT_NAME_HASH],
                                      const char hub[MQTT_NAME_HASH], bool is_after)
{
    char subject[sizeof MQTT_BRIDGES + MQTT_NAME_HASH];
    struct mqtt_bridge best = {.is_local = false};
    snprintf(subject, sizeof subject, MQTT_BRIDGES "%.8s", own);
    const struct sublist_result *r = delivery_match(d, a, slice_str(subject));
    for (uint32_t i = 0; i < r->group_count; i++) {
        const struct sub *offer = find_sub_announcing_bridge(&r->groups[i], slice_str(subject));
        if (offer == NULL)
            continue;
        struct mqtt_bridge b = {.is_local = delivery_kind(offer) == DELIVERY_SERVICE};
        memcpy(b.name, r->groups[i].queue.ptr, sizeof b.name);
        memcpy(b.site, r->groups[i].queue.ptr + sizeof b.name, sizeof b.site);
        const slice cluster =
            slice_first(slice_from(r->groups[i].queue, sizeof b.name + sizeof b.site), sizeof b.cluster - 1);
        memcpy(b.cluster, slice_ptr(cluster), cluster.len);
        const int order = memcmp(b.name, hub, MQTT_NAME_HASH);
        if ((is_after ? order > 0 : order == 0) && is_preferred_bridge(&b, &best))
            best = b;
    }
    return best;
}

struct mqtt_bridge mqtt_choose_bridge_to_hub(struct delivery *d, struct account *a,
                                             const char own[MQTT_NAME_HASH], const char hub[MQTT_NAME_HASH])
{
    return find_bridge(d, a, own, hub, false);
}

bool mqtt_bridge_iterate_hubs(struct delivery *d, struct account *a, const char own[MQTT_NAME_HASH],
                              char hub[MQTT_NAME_HASH])
{
    const struct mqtt_bridge next = find_bridge(d, a, own, hub, true);
    memcpy(hub, next.name, MQTT_NAME_HASH);
    return next.name[0] != '\0';
}

/* ---- subjects ---- */

static slice direction_token(enum mqtt_bridge_way way)
{
    return way == MQTT_BRIDGE_IN ? SLICE_LIT("_in.") : SLICE_LIT("_out.");
}

/* Returns the length of "$MQTT.<kind>.", or 0 if the subject does not begin like that. */
static size_t two_token_mqtt_prefix_length(slice subject)
{
    const slice prefix = SLICE_LIT("$MQTT.");
    const uint8_t *dot = slice_starts(subject, prefix)
                             ? memchr(subject.ptr + prefix.len, '.', subject.len - prefix.len)
                             : NULL;
    return dot != NULL ? (size_t)(dot - subject.ptr) + 1 : 0;
}

slice mqtt_bridge_put_name_in_subject(slice subject, enum mqtt_bridge_way way,
                                      const char name[MQTT_BRIDGE_NAME], char out[MQTT_BRIDGE_SUBJECT_MAX])
{
    const size_t head = two_token_mqtt_prefix_length(subject);
    struct codec_out text = codec_out_on(out, MQTT_BRIDGE_SUBJECT_MAX);
    codec_out_put(&text, slice_first(subject, head));
    codec_out_put(&text, direction_token(way));
    codec_out_put(&text, slice_make(name, MQTT_BRIDGE_NAME));
    codec_out_byte(&text, '.');
    codec_out_put(&text, slice_from(subject, head));
    return head > 0 && codec_out_ok(&text) ? codec_out_slice(&text) : SLICE_EMPTY;
}

slice mqtt_bridge_name_in_subject(slice subject, enum mqtt_bridge_way way)
{
    const size_t head = two_token_mqtt_prefix_length(subject);
    const slice rest = slice_from(subject, head + direction_token(way).len);
    const bool is_wrapped = head > 0 && subject.len <= MQTT_BRIDGE_SUBJECT_MAX &&
                            slice_starts(slice_from(subject, head), direction_token(way)) &&
                            rest.len > MQTT_BRIDGE_NAME + 1 && rest.ptr[MQTT_BRIDGE_NAME] == '.';
    return is_wrapped ? slice_first(rest, MQTT_BRIDGE_NAME) : SLICE_EMPTY;
}

slice mqtt_bridge_unwrap(slice subject, enum mqtt_bridge_way way, char out[MQTT_BRIDGE_SUBJECT_MAX])
{
    const size_t head = two_token_mqtt_prefix_length(subject);
    struct codec_out text = codec_out_on(out, MQTT_BRIDGE_SUBJECT_MAX);
    if (mqtt_bridge_name_in_subject(subject, way).len == 0)
        return SLICE_EMPTY;
    codec_out_put(&text, slice_first(subject, head));
    codec_out_put(&text, slice_from(subject, head + direction_token(way).len + MQTT_BRIDGE_NAME + 1));
    return codec_out_slice(&text);
}

/* Returns a hash only if another domain's stream has sent the request, as its reply subject shows. */
slice mqtt_domain_of_queue_request(slice subject, slice reply)
{
    const slice address = SLICE_LIT("$MQTT.queues.");
    if (!slice_starts(subject, address) || !slice_starts(reply, SLICE_LIT("$MQTT.sub.")))
        return SLICE_EMPTY;
    const slice hash = slice_first(slice_from(subject, address.len), MQTT_NAME_HASH),
                last = slice_from(reply, reply.len - MQTT_TARGET - 1);
    return last.ptr[0] == '.' && last.ptr[1] == MQTT_TARGET_DOMAIN && hash.len == MQTT_NAME_HASH &&
                   hash.ptr[0] != '_'
               ? hash
               : SLICE_EMPTY;
}
