/* The simulations of permissions and rate limits (guard_sim.h), and faults of earlier releases that
 * they must find. The linker puts the wrappers below in the place of the fixed functions. */
#include "client/client_principal.h"
#include "delivery/api_guard.h"
#include "delivery/get_reply.h"
#include "delivery/receivers.h"
#include "delivery/stamp.h"
#include "delivery/withheld.h"
#include "fabric/leaf/leaf_private.h"
#include "jetstream/api/request_guard.h"
#include "jetstream/api/screen.h"
#include "jetstream/config/effects.h"
#include "jetstream/consumer/denials.h"
#include "jetstream/config/metadata.h"
#include "simulations/guard/guard_sim.h"
#include "unit.h"

enum { SEEDS = 24, SEARCHED = 400 };

static enum {
    NO_BUG,
    WILDCARD_IS_A_TOKEN,
    GRANT_OUTRANKS_LISTS,
    IMPORT_REPLIES_ARE_EXEMPT,
    GATEWAY_PREFIX_IS_EXEMPT,
    INTEREST_IS_LOST,
    ACKS_ARE_LIMITED,
    PLACEHOLDERS_ARE_IGNORED,
    WINDOW_IGNORES_THE_LINK,
    SERVER_CALLS_ITS_API,
    ANY_REPLY_SUBJECT_PASSES,
    LINKS_CARRY_NO_MARK,
    MIRROR_ANSWERS_FOR_ANYONE,
    STREAM_CAPTURES_ANYTHING,
    STREAM_READS_ANY_ORIGIN,
    STREAM_RENAMES_TO_ANYTHING,
    STREAM_REPUBLISHES_ANYWHERE,
    RESTORED_CONSUMERS_DELIVER_ANYWHERE,
    LEAF_NODES_KEEP_THE_STAMP,
    IMPORTS_KEEP_THE_STAMP,
    HTTP_IGNORES_PERMISSIONS,
    CONSUMERS_SEND_WITHOUT_SURVEY,
    PEERS_ARE_NOT_ASKED,
    GROUPS_IGNORE_SURVEYS,
    UPDATES_KEEP_DEAD_LETTERS_UNCHECKED,
    PUSHES_ENTER_STREAMS,
    HTTP_REPLIES_ARE_UNCHECKED,
    STREAM_UPDATES_ARE_UNCHECKED,
    GETS_IGNORE_DENY_ENTRIES,
    GETS_ENTER_STREAMS,
    MQTT_STREAMS_IGNORE_TOPICS,
    INBOXES_ARE_OPEN,
} bug;

#define WRAP(name) __typeof__(name) __real_##name, __wrap_##name

WRAP(stamp_leaf_message);
struct message *__wrap_stamp_leaf_message(const struct share *s, struct message *m, const char *value,
                                          struct stamped *room)
{
    struct message *stamped = __real_stamp_leaf_message(s, m, value, room);
    return bug == LEAF_NODES_KEEP_THE_STAMP ? m : stamped;
}

WRAP(stamp_on_import);
struct message *__wrap_stamp_on_import(const struct share *s, struct message *m, const struct share *from,
                                       slice before, struct stamped *room)
{
    struct message *stamped = __real_stamp_on_import(s, m, from, before, room);
    return bug == IMPORTS_KEEP_THE_STAMP ? m : stamped;
}

WRAP(client_may_publish_message);
bool __wrap_client_may_publish_message(struct client *c, const struct message *m)
{
    return bug == HTTP_IGNORES_PERMISSIONS || __real_client_may_publish_message(c, m);
}

WRAP(permissions_needs_filter);
bool __wrap_permissions_needs_filter(const struct permissions *p, slice subject, slice queue)
{
    bool passes_as_token =
        permissions_subscribe(p, subject, queue) && permissions_exceeds_allow(p, subject, queue);
    return !(bug == WILDCARD_IS_A_TOKEN && passes_as_token) &&
           __real_permissions_needs_filter(p, subject, queue);
}

WRAP(leaf_rules_may_allow_reply_to_peer);
bool __wrap_leaf_rules_may_allow_reply_to_peer(const struct leaf_rules *r, slice subject)
{
    return bug == GRANT_OUTRANKS_LISTS || __real_leaf_rules_may_allow_reply_to_peer(r, subject);
}

WRAP(leaf_rules_to_peer);
bool __wrap_leaf_rules_to_peer(const struct leaf_rules *r, slice subject, slice queue, slice topic)
{
    return (bug == IMPORT_REPLIES_ARE_EXEMPT && slice_starts(subject, SLICE_LIT("_R_."))) ||
           __real_leaf_rules_to_peer(r, subject, queue, topic);
}

WRAP(leaf_may_send);
bool __wrap_leaf_may_send(struct leaf *f, const struct message *m)
{
    return (bug == GATEWAY_PREFIX_IS_EXEMPT && slice_starts(m->subject, SLICE_LIT("_GR_."))) ||
           __real_leaf_may_send(f, m);
}

WRAP(leaf_rules_may_advertise);
bool __wrap_leaf_rules_may_advertise(const struct leaf_rules *r, slice subject, slice queue)
{
    return (bug != INTEREST_IS_LOST || leaf_rules_from_peer(r, subject, SLICE_EMPTY) == LEAF_ALLOW) &&
           __real_leaf_rules_may_advertise(r, subject, queue);
}

WRAP(principal_take_free_ack);
bool __wrap_principal_take_free_ack(struct principal *p, struct outbox *o, slice subject, slice reply,
                                    uint32_t size)
{
    return bug != ACKS_ARE_LIMITED && __real_principal_take_free_ack(p, o, subject, reply, size);
}

WRAP(placeholder_read);
bool __wrap_placeholder_read(const struct message *m, uint32_t *size)
{
    return bug != PLACEHOLDERS_ARE_IGNORED && __real_placeholder_read(m, size);
}

WRAP(js_metadata_get);
slice __wrap_js_metadata_get(const struct codec_json_map *m, const char *key)
{
    return bug == WINDOW_IGNORES_THE_LINK && strcmp(key, "_nats.src.stream") == 0
               ? SLICE_EMPTY
               : __real_js_metadata_get(m, key);
}

WRAP(api_guard_withhold_call);
bool __wrap_api_guard_withhold_call(struct delivery *d, struct account *a, slice subject)
{
    return bug != SERVER_CALLS_ITS_API && __real_api_guard_withhold_call(d, a, subject);
}

WRAP(api_guard_follow);
bool __wrap_api_guard_follow(struct delivery *d, struct account *a, slice subject)
{
    return bug != ANY_REPLY_SUBJECT_PASSES && __real_api_guard_follow(d, a, subject);
}

WRAP(api_guard_needs_mark);
bool __wrap_api_guard_needs_mark(const struct origin *from, const struct message *m)
{
    return bug != LINKS_CARRY_NO_MARK && __real_api_guard_needs_mark(from, m);
}

struct listener {
    effect_fn fn;
    void *ctx;
};

static bool pass_on_unless_forgotten(void *listener, const struct effect *e)
{
    const struct listener *l = listener;
    const bool is_forgotten = (bug == MIRROR_ANSWERS_FOR_ANYONE && e->kind == EFFECT_ANSWER) ||
                              (bug == STREAM_CAPTURES_ANYTHING && e->kind == EFFECT_CAPTURE) ||
                              (bug == STREAM_READS_ANY_ORIGIN && e->kind == EFFECT_READ) ||
                              (bug == STREAM_RENAMES_TO_ANYTHING && e->kind == EFFECT_RENAME) ||
                              (bug == STREAM_REPUBLISHES_ANYWHERE && e->kind == EFFECT_PUBLISH);
    return is_forgotten || l->fn(l->ctx, e);
}

WRAP(stream_for_each_effect);
bool __wrap_stream_for_each_effect(const struct stream_config *c, effect_fn fn, void *ctx)
{
    return __real_stream_for_each_effect(c, pass_on_unless_forgotten, &(struct listener){fn, ctx});
}

WRAP(get_reply_check_against_deny_list);
enum get_reply __wrap_get_reply_check_against_deny_list(const struct permissions *p, const struct message *m,
                                                        slice queue, struct codec_out *subject)
{
    return bug == GETS_IGNORE_DENY_ENTRIES ? GET_REPLY_ALLOWED
                                           : __real_get_reply_check_against_deny_list(p, m, queue, subject);
}

WRAP(js_screen_allows_restore);
bool __wrap_js_screen_allows_restore(slice requester, struct delivery *d, struct account *a,
                                     const struct consumer_config *c, struct js_failure *f)
{
    return bug == RESTORED_CONSUMERS_DELIVER_ANYWHERE ||
           __real_js_screen_allows_restore(requester, d, a, c, f);
}

WRAP(receivers_announce_deny_lists);
void __wrap_receivers_announce_deny_lists(struct delivery *d)
{
    if (bug != CONSUMERS_SEND_WITHOUT_SURVEY)
        __real_receivers_announce_deny_lists(d);
}

WRAP(receivers_on_peer_has_deny_lists);
void __wrap_receivers_on_peer_has_deny_lists(struct delivery *d, struct delivery_peer *p)
{
    if (bug != PEERS_ARE_NOT_ASKED)
        __real_receivers_on_peer_has_deny_lists(d, p);
}

WRAP(receivers_member_would_deny);
bool __wrap_receivers_member_would_deny(struct delivery *d, const struct origin *from,
                                        const struct sub *member, const struct message *m)
{
    return bug != GROUPS_IGNORE_SURVEYS && __real_receivers_member_would_deny(d, from, member, m);
}

static bool body_has(const struct message *m, const char *text)
{
    return m->data.len > 0 && memmem(m->data.ptr, m->data.len, text, strlen(text)) != NULL;
}

WRAP(js_guard_authorize_request);
bool __wrap_js_guard_authorize_request(struct targets_check *c, const struct targets_call *call,
                                       const struct message *m)
{
    const bool is_plain_consumer = call->kind == TARGETS_CALL_CONSUMER && !body_has(m, "midge.");
    return (bug == UPDATES_KEEP_DEAD_LETTERS_UNCHECKED && is_plain_consumer &&
            !body_has(m, "deliver_subject")) ||
           (bug == PUSHES_ENTER_STREAMS && is_plain_consumer && body_has(m, "deliver_subject")) ||
           (bug == STREAM_UPDATES_ARE_UNCHECKED && call->kind == TARGETS_CALL_UPDATE) ||
           (bug == GETS_ENTER_STREAMS && call->kind == TARGETS_CALL_GET) ||
           __real_js_guard_authorize_request(c, call, m);
}

WRAP(client_must_withhold_stored_message);
bool __wrap_client_must_withhold_stored_message(struct client *c, const struct delivery *d, slice queue,
                                                const struct message *m)
{
    return bug != HTTP_REPLIES_ARE_UNCHECKED && __real_client_must_withhold_stored_message(c, d, queue, m);
}

WRAP(permissions_is_stored_subject_denied);
bool __wrap_permissions_is_stored_subject_denied(const struct permissions *p, slice subject, slice queue)
{
    return bug == MQTT_STREAMS_IGNORE_TOPICS ? !permissions_deliver(p, subject, queue)
                                             : __real_permissions_is_stored_subject_denied(p, subject, queue);
}

WRAP(denials_parse_from_headers);
struct permissions *__wrap_denials_parse_from_headers(slice hdr)
{
    return bug == GETS_ENTER_STREAMS ? NULL : __real_denials_parse_from_headers(hdr);
}

WRAP(permissions_is_single_inbox_pattern);
bool __wrap_permissions_is_single_inbox_pattern(slice pattern)
{
    return bug == INBOXES_ARE_OPEN || __real_permissions_is_single_inbox_pattern(pattern);
}

static void test_no_sequence_of_requests_shows_a_denied_message(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(unit_amount(SEEDS, SEEDS / 3), denied_sim), 0);
    printf("%u accepted, %u refused, %u read\n", denied_totals.accepted, denied_totals.refused,
           denied_totals.read);
    CU_ASSERT(denied_totals.accepted > 0 && denied_totals.refused > 0 && denied_totals.read > 0);
    for (unsigned which = UPDATES_KEEP_DEAD_LETTERS_UNCHECKED; which <= INBOXES_ARE_OPEN; which++)
        CU_ASSERT(sim_seeds_find_bug(&bug, which, SEARCHED, denied_sim));
}

static void test_no_withheld_message_is_lost(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(unit_amount(SEEDS, SEEDS / 3), withheld_sim), 0);
    CU_ASSERT(withheld_totals.kept > 0 && withheld_totals.shared > 0);
    for (unsigned which = CONSUMERS_SEND_WITHOUT_SURVEY; which <= GROUPS_IGNORE_SURVEYS; which++)
        CU_ASSERT(sim_seeds_find_bug(&bug, which, SEARCHED, withheld_sim));
}

static void test_the_server_does_for_a_user_only_what_it_may(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(unit_amount(SEEDS, SEEDS / 3), behalf_sim), 0);
    printf("%u accepted, %u refused, %u read, %u written\n", behalf_totals.accepted, behalf_totals.refused,
           behalf_totals.read, behalf_totals.written);
    CU_ASSERT(behalf_totals.accepted > 0 && behalf_totals.refused > 0 && behalf_totals.read > 0 &&
              behalf_totals.written > 0);
    for (unsigned which = MIRROR_ANSWERS_FOR_ANYONE; which <= RESTORED_CONSUMERS_DELIVER_ANYWHERE; which++)
        CU_ASSERT(sim_seeds_find_bug(&bug, which, SEARCHED, behalf_sim));
}

static void test_every_message_names_its_true_sender(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(unit_amount(SEEDS, SEEDS / 3), sender_sim), 0);
    CU_ASSERT(sender_totals.refused > 0);
    for (size_t way = 0; way + 2 < sizeof sender_totals.named / sizeof sender_totals.named[0]; way++)
        CU_ASSERT(sender_totals.named[way] > 0); /* The last two ways are replies, which name nobody. */
    for (unsigned which = LEAF_NODES_KEEP_THE_STAMP; which <= HTTP_IGNORES_PERMISSIONS; which++)
        CU_ASSERT(sim_seeds_find_bug(&bug, which, SEARCHED, sender_sim));
}

static void test_only_requests_reach_the_api(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(unit_amount(SEEDS, SEEDS / 3), api_target_sim), 0);
    for (unsigned which = SERVER_CALLS_ITS_API; which <= LINKS_CARRY_NO_MARK; which++)
        CU_ASSERT(sim_seeds_find_bug(&bug, which, SEARCHED, api_target_sim));
}

static void test_the_servers_agree_with_the_oracle(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(unit_amount(SEEDS, SEEDS / 3), guard_sim), 0);
    CU_ASSERT_PTR_NULL(guard_sim(1101065, NULL)); /* MQTT at a leaf node that may receive nothing */
    for (size_t kind = 0; kind < 4; kind++) {
        printf("kind %zu: %u delivered, %u withheld\n", kind, guard_totals.delivered[kind],
               guard_totals.withheld[kind]);
        CU_ASSERT(guard_totals.delivered[kind] > 0 && guard_totals.withheld[kind] > 0);
    }
}

static void test_allowed_work_completes(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(unit_amount(SEEDS, SEEDS / 3), guarded_work_sim), 0);
}

static void test_planted_faults_are_found(void)
{
    for (unsigned which = WILDCARD_IS_A_TOKEN; which <= WINDOW_IGNORES_THE_LINK; which++)
        CU_ASSERT(sim_seeds_find_bug(&bug, which, SEARCHED,
                                     which < ACKS_ARE_LIMITED ? guard_sim : guarded_work_sim));
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_the_servers_agree_with_the_oracle),
    UNIT_TEST(test_allowed_work_completes),
    UNIT_TEST(test_every_message_names_its_true_sender),
    UNIT_TEST(test_only_requests_reach_the_api),
    UNIT_TEST(test_the_server_does_for_a_user_only_what_it_may),
    UNIT_LONG_TEST(test_planted_faults_are_found),
    UNIT_TEST(test_no_withheld_message_is_lost),
    UNIT_TEST(test_no_sequence_of_requests_shows_a_denied_message),
};
UNIT_MAIN("guards, simulated", tests)
