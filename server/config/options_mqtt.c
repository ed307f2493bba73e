/* mqtt { ... } */
#include "server/config/options_listener_private.h"

#include <midge/subject.h>

#define ACK_PENDING_MAX    65535
#define MQTT_REFERENCE_MAX 1024 /* as in mqtt/mqtt_private.h */

static struct opt_mqtt *of(void *into)
{
    return into;
}

static bool set_confirmed_subjects(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    const struct cfg_list *list;
    if (!opt_list(r, e->value, &list))
        return false;
    slice *subjects = arena_array(r->arena, list->count + 1, sizeof *subjects);
    if (subjects == NULL)
        return false;
    for (size_t i = 0; i < list->count; i++) {
        if (!opt_string(r, list->items[i], &subjects[i]))
            return false;
        slice s = subjects[i];
        if (!codec_subject_is_valid(s) || slice_eq_str(s, "#") ||
            (s.len > 1 && slice_eq_str(slice_from(s, s.len - 2), "/#")))
            opt_error(r, list->items[i], "confirmed_subjects: %s is no NATS subject such as \"dev.>\"",
                      opt_quote(r, s));
    }
    of(into)->confirmed_subjects = (struct opt_list){subjects, list->count};
    return true;
}

static bool set_ack_wait(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return opt_duration(r, e->value, "ack_wait", &of(into)->ack_wait_ns);
}

static bool set_api_timeout(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return opt_duration(r, e->value, "js_api_timeout", &of(into)->api_timeout_ns);
}

static bool set_inactive(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return opt_duration(r, e->value, "consumer_inactive_threshold", &of(into)->consumer_inactive_ns);
}

static bool set_max_ack_pending(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    int64_t n;
    if (!opt_integer(r, e->value, &n))
        return false;
    if (n < 0 || n > ACK_PENDING_MAX)
        opt_error(r, e->value, "invalid value %lld, should in [0..%d] range", (long long)n, ACK_PENDING_MAX);
    else
        of(into)->max_ack_pending = n;
    return true;
}

static bool set_consumer_replicas(struct opt_reader *r, void *, const struct cfg_entry *e)
{
    opt_misuse(r, e->value, "consumer_replicas", "consumer replicas setting ignored in this server version");
    return true;
}

/* Reads `version`, which only midge has: the Go server supports only MQTT 3.1.1. */
static bool set_version(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    int64_t n;
    if (!opt_integer(r, e->value, &n))
        return false;
    if (n != 3 && n != 5)
        opt_error(r, e->value, "mqtt version must be 3 or 5, got %lld", (long long)n);
    else
        of(into)->version = n;
    return true;
}

/* Reads `server_reference`, which only midge has. */
static bool set_server_reference(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    slice text;
    if (!opt_string(r, e->value, &text))
        return false;
    if (text.len > MQTT_REFERENCE_MAX)
        opt_error(r, e->value, "server_reference is longer than %d bytes", MQTT_REFERENCE_MAX);
    else
        of(into)->server_reference = text;
    return true;
}

static bool set_session_expiry(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return opt_duration(r, e->value, "session_expiry", &of(into)->session_expiry_ns);
}

static bool set_session_form(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    slice text;
    if (!opt_string(r, e->value, &text))
        return false;
    if (!slice_eq_str(text, "queues") && !slice_eq_str(text, "consumers"))
        opt_error(r, e->value, "session_form must be queues or consumers");
    else
        of(into)->session_form = text;
    return true;
}

#define OPT_OWNER struct opt_mqtt
static const struct opt_key keys[] = {
    OPT_KEY("listen", OPT_SET("address", opt_set_listen), OPT_UNSET("off"), OPT_RESTART_CUSTOM,
            "Address for MQTT clients. Sets `host` and `port`."),
    OPT_KEY("host net", OPT_FIELD(OPT_STRING, l.host), OPT_UNSET("`0.0.0.0`"), OPT_RESTART("MQTT"),
            "Interface for MQTT clients."),
    OPT_KEY("port", OPT_FIELD(OPT_INT, l.port), OPT_UNSET("off"), OPT_RESTART_CUSTOM,
            "Port for MQTT clients, by convention 1883, or 8883 with TLS. -1 picks a free port."),
    OPT_KEY("tls", OPT_BLOCK("block", opt_set_tls, opt_tls_block), OPT_NONE,
            OPT_REACH(OPT_PARTLY, OPT_MAY_CLOSE),
            "TLS for MQTT clients. A reload reads the certificates again, but cannot turn TLS on or off."),
    OPT_KEY("authorization authentication", OPT_BLOCK("block", opt_set_login, opt_login_block),
            OPT_UNSET("that of clients"), OPT_RESTART_CUSTOM, "Credentials for this listener."),
    OPT_KEY("no_auth_user", OPT_FIELD(OPT_STRING, l.no_auth_user), OPT_UNSET("the server's"),
            OPT_RESTART("MQTT"), "User as which MQTT clients without credentials log in."),
    OPT_KEY("version", OPT_FIELD_SET(OPT_INTEGER, version, set_version), OPT_UNSET("5"), OPT_RESTART("MQTT"),
            "midge only. 5 accepts MQTT 3.1, 3.1.1 and 5; 3 accepts only 3.1.1, like the Go server."),
    OPT_KEY("server_reference", OPT_FIELD_SET(OPT_STRING, server_reference, set_server_reference), OPT_NONE,
            OPT_RESTART("MQTT"),
            "midge only. The server to which MQTT 5 clients are referred when this one shuts down."),
    OPT_KEY("ack_wait ackwait", OPT_FIELD_SET(OPT_DURATION, ack_wait_ns, set_ack_wait), OPT_UNSET("30s"),
            OPT_LIVE,
            "Time after which an unacknowledged QoS 1 or 2 message is redelivered. A subscription that has a "
            "consumer keeps its value."),
    OPT_KEY("max_ack_pending max_pending max_inflight",
            OPT_FIELD_SET(OPT_INTEGER, max_ack_pending, set_max_ack_pending), OPT_UNSET("1024"), OPT_LIVE,
            "Unacknowledged QoS 1 and 2 messages of a session, at most 65535."),
    OPT_KEY("max_filters", OPT_FIELD(OPT_INTEGER, max_filters), OPT_UNSET("10000"), OPT_LIVE,
            "midge only. Topic filters of a session."),
    OPT_KEY("max_queued_messages", OPT_FIELD(OPT_INTEGER, max_queued_messages), OPT_UNSET("no limit"),
            OPT_LIVE, "midge only. Messages that may wait for one session. Beyond that it drops its oldest."),
    OPT_KEY("max_queued_bytes", OPT_FIELD(OPT_SIZE, max_queued_bytes), OPT_UNSET("no limit"), OPT_LIVE,
            "midge only. The same limit in stored bytes."),
    OPT_KEY("queues_give_way_to_all", OPT_FIELD(OPT_BOOL, queues_give_way_to_all), OPT_NONE, OPT_LIVE,
            "midge only. In a store that is nearly full, the largest offline or slow queues drop their "
            "oldest messages. "
            "Otherwise a full store refuses publishers."),
    OPT_KEY("ack_when_stream_full", OPT_FIELD(OPT_BOOL, ack_when_stream_full), OPT_NONE, OPT_LIVE,
            "midge only. Acknowledge a message that a full or absent stream has not captured, as the Go "
            "server does. "
            "Otherwise a client that cannot get a reason code is disconnected."),
    OPT_KEY("confirmed_subjects", OPT_SET("list", set_confirmed_subjects), OPT_NONE, OPT_LIVE,
            "midge only. Messages of QoS 1 and 2 on these subjects are acknowledged only after a stream has "
            "stored them, also one of another domain or account."),
    OPT_KEY("session_expiry", OPT_FIELD_SET(OPT_DURATION, session_expiry_ns, set_session_expiry),
            OPT_UNSET("never"), OPT_LIVE,
            "midge only. Time without a connection after which any session ends."),
    OPT_KEY("session_form", OPT_FIELD_SET(OPT_STRING, session_form, set_session_form),
            OPT_UNSET("`queues` for new sessions"), OPT_RESTART("MQTT"),
            "midge only. `queues` or `consumers`, which stores sessions as the Go server does. Either "
            "converts the existing sessions. "
            "`consumers` is the default if `consumer_inactive_threshold` is set."),
    OPT_KEY("js_domain", OPT_FIELD(OPT_STRING, js_domain), OPT_UNSET("the server's"), OPT_RESTART("MQTT"),
            "JetStream domain that stores sessions and messages."),
    OPT_KEY("js_api_timeout api_timeout", OPT_FIELD_SET(OPT_DURATION, api_timeout_ns, set_api_timeout),
            OPT_UNSET("30s"), OPT_RESTART("MQTT"),
            "How long a JetStream request for an MQTT client is retried."),
    OPT_KEY("stream_replicas", OPT_FIELD(OPT_INTEGER, stream_replicas), OPT_UNSET("by cluster size, up to 3"),
            OPT_REACH(OPT_LIVE, OPT_UNRELATED), "Replicas of the MQTT streams when they are created."),
    OPT_KEY("consumer_replicas", OPT_SET("any", set_consumer_replicas), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_UNRELATED), "Ignored, with a warning."),
    OPT_KEY("consumer_memory_storage", OPT_FIELD(OPT_BOOL, consumer_memory_storage), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_KEEP), "Keep the state of subscriptions' consumers in memory."),
    OPT_KEY("consumer_inactive_threshold consumer_auto_cleanup",
            OPT_FIELD_SET(OPT_DURATION, consumer_inactive_ns, set_inactive), OPT_UNSET("never"),
            OPT_REACH(OPT_LIVE, OPT_KEEP), "Idle time after which a subscription's consumer is deleted."),
    OPT_KEY("reject_qos2_publish", OPT_FIELD(OPT_BOOL, reject_qos2_publish), OPT_NONE, OPT_RESTART("MQTT"),
            "Close connections that publish with QoS 2."),
    OPT_KEY("downgrade_qos2_subscribe", OPT_FIELD(OPT_BOOL, downgrade_qos2_subscribe), OPT_NONE,
            OPT_RESTART("MQTT"), "Grant QoS 1 to subscriptions that request QoS 2."),
};
#undef OPT_OWNER
const struct opt_block opt_mqtt_block = {OPT_KEYS("mqtt", keys), OPT_IN_OPTIONS(mqtt),
                                         .unknown_before = "unknown field ", .unknown_after = ""};

bool opt_read_mqtt(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    opt_read_named(r, "mqtt", &opt_mqtt_block, &((struct options *)into)->mqtt, e->value);
    return true;
}

const char *opt_check_mqtt(const struct options *o)
{
    const struct opt_mqtt *m = &o->mqtt;
    if (m->max_queued_messages < 0 || m->max_queued_bytes < 0)
        return "mqtt max_queued_messages and max_queued_bytes must not be negative";
    if (m->session_expiry_ns < 0 || m->session_expiry_ns > OPT_SECONDS((int64_t)UINT32_MAX - 1))
        return "mqtt session_expiry must be between 0 and 136 years";
    if (m->l.port == 0)
        return NULL;
    if (o->server_name.len == 0 && (o->cluster.port != 0 || o->gateway.name.len > 0))
        return "mqtt requires server name to be explicitly set";
    const char *wrong = opt_check_login(o, &m->l, "mqtt");
    if (wrong != NULL)
        return wrong;
    if (m->ack_wait_ns < 0)
        return "ack wait must be a positive value";
    if (m->api_timeout_ns < 0)
        return "JS API timeout must be a positive value";
    return o->jetstream.enabled || o->cluster.port != 0 || o->gateway.name.len > 0 ||
                   o->leafnodes.port != 0 || o->leafnodes.remote_count > 0
               ? NULL
               : "mqtt requires JetStream to be enabled if running in standalone mode";
}

/* Formats the MQTT settings that a reload cannot change. */
slice opt_mqtt_text(const struct options *o, int port, struct arena *arena)
{
    const struct opt_mqtt *m = &o->mqtt;
    slice l = opt_listener_text(&m->l, port, arena);
    return arena_printf(arena,
                        "{%.*s JSDomain:%.*s JSAPITimeout:%lld Version:%lld Reference:%.*s rejectQoS2Pub:%d "
                        "downgradeQoS2Sub:%d}",
                        OPT_S(l), OPT_S(m->js_domain), (long long)m->api_timeout_ns, (long long)m->version,
                        OPT_S(m->server_reference), m->reject_qos2_publish, m->downgrade_qos2_subscribe);
}
