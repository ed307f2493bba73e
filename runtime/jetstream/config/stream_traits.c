#include "base/array.h"
#include "jetstream/config/stream_traits.h"

static const struct {
    const char *name;
    enum stream_kind kind;
} mqtt_streams[] = {
    {"$MQTT_msgs", STREAM_KIND_MQTT_MESSAGES},  {"$MQTT_sess", STREAM_KIND_MQTT_SESSIONS},
    {"$MQTT_rmsgs", STREAM_KIND_MQTT_RETAINED}, {"$MQTT_qos2in", STREAM_KIND_MQTT_STAGED},
    {"$MQTT_out", STREAM_KIND_MQTT_RELEASES},
};

enum stream_kind stream_kind_of(slice name)
{
    if (slice_starts(name, SLICE_LIT("KV_")))
        return STREAM_KIND_KV;
    if (slice_starts(name, SLICE_LIT("OBJ_")))
        return STREAM_KIND_OBJECTS;
    if (!slice_starts(name, SLICE_LIT("$")))
        return STREAM_KIND_PLAIN;
    for (size_t i = 0; i < countof(mqtt_streams); i++) {
        if (slice_eq_str(name, mqtt_streams[i].name))
            return mqtt_streams[i].kind;
    }
    return slice_starts(name, SLICE_LIT("$MQTT_")) ? STREAM_KIND_MQTT_OTHER : STREAM_KIND_RESERVED;
}

struct stream_traits stream_traits_of(const struct stream_config *c)
{
    const enum stream_kind kind = stream_kind_of(c->name);
    const bool is_mqtt = stream_kind_is_mqtt(kind);
    return (struct stream_traits){.kind = kind,
                                  .has_queues = kind == STREAM_KIND_MQTT_MESSAGES && c->subjects.count > 0,
                                  .must_sync = is_mqtt || c->has_mirror || c->sources.count > 0,
                                  .has_own_quota = is_mqtt,
                                  .has_offline_readers = is_mqtt};
}
