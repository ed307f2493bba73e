#include "jetstream/config/stream_traits.h"
#include "unit.h"

static void only_whole_names_are_streams_of_mqtt(void)
{
    static const struct {
        const char *name;
        enum stream_kind kind;
    } rows[] = {{"", STREAM_KIND_PLAIN},
                {"MQTT_msgs", STREAM_KIND_PLAIN},
                {"kv_a", STREAM_KIND_PLAIN},
                {"KV_a", STREAM_KIND_KV},
                {"OBJ_a", STREAM_KIND_OBJECTS},
                {"$MQTT", STREAM_KIND_RESERVED},
                {"$MQTT_msgs2", STREAM_KIND_MQTT_OTHER},
                {"$MQTT_msgs", STREAM_KIND_MQTT_MESSAGES},
                {"$MQTT_sess", STREAM_KIND_MQTT_SESSIONS},
                {"$MQTT_rmsgs", STREAM_KIND_MQTT_RETAINED},
                {"$MQTT_qos2in", STREAM_KIND_MQTT_STAGED},
                {"$MQTT_out", STREAM_KIND_MQTT_RELEASES}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const enum stream_kind kind = stream_kind_of(slice_str(rows[i].name));
        CU_ASSERT_EQUAL(kind, rows[i].kind);
        CU_ASSERT_EQUAL(stream_kind_is_reserved(kind), rows[i].name[0] == '$');
        CU_ASSERT_EQUAL(stream_kind_is_mqtt(kind), strncmp(rows[i].name, "$MQTT_", 6) == 0);
    }
}

static void traits_follow_the_configuration(void)
{
    struct stream_config messages = {.name = SLICE_LIT("$MQTT_msgs")}, plain = {.name = SLICE_LIT("S")};
    struct stream_traits t = stream_traits_of(&messages);
    CU_ASSERT(!t.has_queues && t.must_sync && t.has_own_quota && t.has_offline_readers);
    messages.subjects.count = plain.subjects.count = 1;
    CU_ASSERT(stream_traits_of(&messages).has_queues);
    t = stream_traits_of(&plain);
    CU_ASSERT(!t.has_queues && !t.must_sync && !t.has_own_quota && !t.has_offline_readers);
    plain.sources.count = 1;
    CU_ASSERT(stream_traits_of(&plain).must_sync);
    CU_ASSERT(stream_traits_of(&(struct stream_config){.has_mirror = true}).must_sync);
}

static const struct unit_test tests[] = {
    UNIT_TEST(only_whole_names_are_streams_of_mqtt),
    UNIT_TEST(traits_follow_the_configuration),
};
UNIT_MAIN("stream traits", tests)
