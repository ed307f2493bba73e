#include "delivery/mqtt_warnings.h"

#include "base/log.h"

static const char *const texts[MQTT_WARNINGS] = {
    [MQTT_WARN_ARRIVAL] = "that arrive without their stored copy have QoS 0, so offline sessions miss them. "
                          "Import, map or publish \"$MQTT.msgs.SUBJECT\" too",
};

void mqtt_warnings_enable(struct account *a)
{
    a->mqtt_warnings = (1u << MQTT_WARNINGS) - 1;
}

static bool is_due(const struct account *a, enum mqtt_warning w)
{
    return (atomic_load_explicit(&a->mqtt_warnings, memory_order_relaxed) >> w & 1) != 0;
}

void mqtt_warn(const struct delivery_host *h, struct account *a, enum mqtt_warning w, slice subject)
{
    enum { SUBJECT_MAX = 200 };
    if (!is_due(a, w) || slice_starts(subject, SLICE_LIT("$MQTT.")) ||
        !(atomic_fetch_and(&a->mqtt_warnings, ~(1u << w)) >> w & 1))
        return;
    slice shown = slice_first(subject, SUBJECT_MAX);
    log_wrn(h->log, "MQTT account \"%.*s\": MQTT messages of QoS 1 and 2 on subjects such as \"%.*s\" %s",
            LOG_SLICE(a->name), LOG_SLICE(shown), texts[w]);
}
