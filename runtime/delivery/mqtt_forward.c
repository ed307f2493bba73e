#include "delivery/mqtt_forward.h"

#include "store/format/hash.h"

/* The reply subject of a write ends with ".MS.", the 33 letters of its order, and a last token. */
enum { ORDER_FROM_END = 33 + 23, STORE_AT = 24, STORE_LETTERS = 8 };

slice mqtt_marker(enum mqtt_target kind, const char hash[MQTT_NAME_HASH], slice reply,
                  char out[MQTT_MARKER_MAX])
{
    const slice before = SLICE_LIT(".MS.");
    struct codec_out subject = codec_out_on(out, MQTT_MARKER_MAX);
    const bool is_ordered = reply.len >= ORDER_FROM_END + before.len &&
                            slice_starts(slice_from(reply, reply.len - ORDER_FROM_END - before.len), before);
    codec_out_put(&subject, SLICE_LIT(MQTT_FORWARDED));
    codec_out_byte(&subject, (char)kind);
    codec_out_put(&subject, slice_make(hash, MQTT_NAME_HASH));
    codec_out_byte(&subject, '.');
    codec_out_put(&subject, is_ordered
                                ? slice_make(reply.ptr + reply.len - ORDER_FROM_END + STORE_AT, STORE_LETTERS)
                                : SLICE_LIT("_"));
    return codec_out_slice(&subject);
}

/* Only an account's marker counts beyond a leaf connection, which may extend the domain. */
bool mqtt_has_marker(struct delivery *d, struct account *a, enum mqtt_target kind,
                     const char hash[MQTT_NAME_HASH], slice reply)
{
    char room[MQTT_MARKER_MAX];
    const slice marker = mqtt_marker(kind, hash, reply, room);
    bool found = false;
    if (d->depth + 1 >= DELIVERY_DEPTH_MAX)
        return false;
    d->depth++; /* The match of the message itself is still in use. */
    const struct sublist_result *r = delivery_match(d, a, marker);
    for (uint32_t i = 0; !found && i < r->plain_count; i++) {
        const struct sub *s = r->plain[i];
        found = delivery_kind(s) >= DELIVERY_SERVICE && slice_eq(sub_subject(s), marker) &&
                (kind == MQTT_TARGET_ACCOUNT || !delivery_is_beyond_leaf(s));
    }
    d->depth--;
    return found;
}

bool mqtt_is_followed(struct delivery *d, struct account *from, const struct account *to)
{
    char hash[MQTT_NAME_HASH];
    hash_name8(to->name, hash);
    return mqtt_has_marker(d, from, MQTT_TARGET_ACCOUNT, hash, SLICE_EMPTY);
}
