/* The rules that decide which subjects may cross a leaf connection or a route. */
#include "fabric/leaf/leaf_rules_private.h"
#include "fabric/route/route.h"
#include "unit.h"

#define STORED "$MQTT.msgs.t"

/* Returns the rules for a user with one allow entry and one deny entry, for both directions. NULL is no
 * entry. */
static struct leaf_rules *rules_of_user(const char *allow, const char *deny)
{
    const struct permission_entry allowed = {.subject = slice_str(allow != NULL ? allow : "")},
                                  denied = {.subject = slice_str(deny != NULL ? deny : "")};
    const struct permission_rules lists = {.allow = {&allowed, allow != NULL},
                                           .deny = {&denied, deny != NULL}};
    struct permissions *user =
        permissions_new(&(struct permissions_config){.publish = lists, .subscribe = lists}, NULL);
    CU_ASSERT_PTR_NOT_NULL_FATAL(user);
    struct leaf_rules *rules = leaf_rules_new(&(struct leaf_rules_config){.user = user});
    permissions_unref(user);
    CU_ASSERT_PTR_NOT_NULL_FATAL(rules);
    return rules;
}

static void a_stored_mqtt_message_is_judged_by_its_topic(void)
{
    static const struct {
        const char *allow, *deny;
        bool passes;
    } cases[] = {
        {NULL, NULL, true},      {"t", NULL, true},       {"u", NULL, false},       {NULL, "t", false},
        {"$MQTT.>", NULL, true}, {"$MQTT.>", "t", false}, {NULL, "$MQTT.>", false},
    };
    const slice subject = SLICE_LIT(STORED), topic = SLICE_LIT("t");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct leaf_rules *r = rules_of_user(cases[i].allow, cases[i].deny);
        CU_ASSERT_EQUAL(leaf_rules_from_peer(r, subject, topic) == LEAF_ALLOW, cases[i].passes);
        CU_ASSERT_EQUAL(leaf_rules_to_peer(r, subject, SLICE_EMPTY, topic), cases[i].passes);
        leaf_rules_free(r);
    }
}

static void the_deny_lists_of_a_remote_hold_for_topics_and_replies(void)
{
    const slice topic = SLICE_LIT("t");
    struct leaf_rules *r = leaf_rules_new(&(struct leaf_rules_config){
        .deny_sends = &topic, .deny_sends_count = 1, .deny_gets = &topic, .deny_gets_count = 1});
    CU_ASSERT_PTR_NOT_NULL_FATAL(r);
    CU_ASSERT_EQUAL(leaf_rules_from_peer(r, SLICE_LIT(STORED), topic), LEAF_IGNORE);
    CU_ASSERT_FALSE(leaf_rules_to_peer(r, SLICE_LIT(STORED), SLICE_EMPTY, topic));
    CU_ASSERT_FALSE(leaf_rules_may_peer_reply_on(r, topic));
    CU_ASSERT_TRUE(leaf_rules_may_peer_reply_on(r, SLICE_LIT("u")));
    leaf_rules_free(r);
}

static void wider_rules_cover_narrower_ones(void)
{
    struct leaf_rules *widest_first[] = {rules_of_user(NULL, NULL), rules_of_user("a.>", NULL),
                                         rules_of_user("a.*", NULL), rules_of_user("a.*", "a.b")};
    enum { COUNT = sizeof widest_first / sizeof(struct leaf_rules *) };
    for (size_t a = 0; a < COUNT; a++) {
        for (size_t b = 0; b < COUNT; b++)
            CU_ASSERT_EQUAL(leaf_rules_cover(widest_first[a], widest_first[b]), a <= b);
    }
    for (size_t i = 0; i < COUNT; i++)
        leaf_rules_free(widest_first[i]);
}

static void a_route_judges_a_gateway_reply_with_and_without_its_prefix(void)
{
    const slice reply = SLICE_LIT("_GR_.aaaaaa.bbbbbb.inbox");
    slice entries[] = {SLICE_LIT("inbox"), SLICE_LIT("_GR_.>"), SLICE_LIT("other")};
    for (size_t i = 0; i < 3; i++) {
        CU_ASSERT_EQUAL(route_permits_message(&(struct codec_permission){.allow = {&entries[i], 1}}, reply),
                        i < 2);
        CU_ASSERT_EQUAL(route_permits_message(&(struct codec_permission){.deny = {&entries[i], 1}}, reply),
                        i == 2);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_stored_mqtt_message_is_judged_by_its_topic),
    UNIT_TEST(the_deny_lists_of_a_remote_hold_for_topics_and_replies),
    UNIT_TEST(wider_rules_cover_narrower_ones),
    UNIT_TEST(a_route_judges_a_gateway_reply_with_and_without_its_prefix),
};
UNIT_MAIN("the rules of links", tests)
