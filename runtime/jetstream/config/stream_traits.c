#include "jetstream/config/stream_traits.h"

/* The first row that matches decides. */
static const struct {
    const char *name;
    bool is_prefix;
    enum stream_kind kind;
} kinds[] = {
    {"KV_", true, STREAM_KIND_KV},
    {"OBJ_", true, STREAM_KIND_OBJECTS},
    {"$MQTT_msgs", false, STREAM_KIND_MQTT_MESSAGES},
    {"$MQTT_sess", false, STREAM_KIND_MQTT_SESSIONS},
    {"$MQTT_rmsgs", false, STREAM_KIND_MQTT_RETAINED},
    {"$MQTT_qos2in", false, STREAM_KIND_MQTT_STAGED},
    {"$MQTT_out", false, STREAM_KIND_MQTT_RELEASES},
    {"$MQTT_", true, STREAM_KIND_MQTT_OTHER},
    {"$", true, STREAM_KIND_RESERVED},
};

enum stream_kind stream_kind_of(slice name)
{
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        if (kinds[i].is_prefix ? slice_starts(name, slice_str(kinds[i].name))
                               : slice_eq_str(name, kinds[i].name))
            return kinds[i].kind;
    }
    return STREAM_KIND_PLAIN;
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
