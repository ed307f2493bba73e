#include "fabric/leaf/leaf_rules_private.h"

#include "account/grants.h"
#include "account/reply_prefix.h"
#include "base/arena.h"
#include "base/array.h"
#include "base/container_of.h"
#include "base/must.h"
#include "mqtt/hooks.h"

#include <midge/headers.h>
#include <midge/subject.h>
#include <stdlib.h>

/* The part of a user's permissions that the hub advertises to the peer, parsed from their JSON. */
struct rights {
    struct codec_permission publish, subscribe;
    bool has_publish, has_subscribe;
};

static const struct codec_json_field fields[] = {
    CODEC_JSON_FIELD_OBJECT(struct rights, publish, has_publish, "publish", CODEC_JSON_OMIT_EMPTY,
                            &codec_permission_table),
    CODEC_JSON_FIELD_OBJECT(struct rights, subscribe, has_subscribe, "subscribe", CODEC_JSON_OMIT_EMPTY,
                            &codec_permission_table),
};
static const struct codec_json_table rights_table =
    CODEC_JSON_TABLE("server.Permissions", struct rights, fields);

struct leaf_rules {
    struct epoch_node dead; /* first */
    struct arena *arena;
    struct permissions *user; /* The peer's user permissions, whose violation closes the connection. */
    /* The rules that filter silently. `publish` is what the peer may send, `subscribe` what it may
     * receive. */
    struct permissions *quiet;
    /* In `subscribe`, the subjects that our hub lets this server subscribe to. NULL if there is no such
     * list. */
    struct permissions *asks;
    struct rights rights;          /* The lists of `user`. */
    struct codec_permission sends; /* The silent filter on what the peer sends, as lists. */
    /* The publish lists that the peer gets. With grants they allow the whole API of `domain`, because a
     * second entry for each call would double the INFO. */
    struct codec_permission advertised;
    slice domain; /* Empty unless the user has grants. */
    bool same_domain, hub_knows_queues, checks_deliveries, hub_bars_mqtt_queues;
};

/* ---- construction ---- */

static bool parse_user_permissions(struct leaf_rules *r, slice json)
{
    size_t room = 4 * json.len + 1024;
    struct codec_arena strings = codec_arena_on(arena_alloc(r->arena, room), room);
    const struct codec_json_options options = {.arena = &strings};
    struct codec_json_error error;
    return strings.ptr != NULL && codec_json_read(&rights_table, &r->rights, json, &options, &error);
}

/* Returns the concatenation of the two lists, copied into the arena. */
static struct codec_json_strings join(struct arena *a, struct codec_json_strings one, const slice *two,
                                      size_t count)
{
    slice *items = arena_array(a, one.count + count + 1, sizeof *items);
    for (size_t i = 0; items != NULL && i < one.count + count; i++)
        items[i] = arena_copy(a, i < one.count ? one.items[i] : two[i - one.count]);
    return (struct codec_json_strings){items, items == NULL ? 0 : one.count + count};
}

/* Reads "subject" or "subject queue". */
static struct permission_entry entry_of(slice text)
{
    const uint8_t *blank = text.len == 0 ? NULL : memchr(text.ptr, ' ', text.len);
    if (blank == NULL)
        return (struct permission_entry){.subject = text};
    size_t at = (size_t)(blank - text.ptr);
    slice queue = slice_from(text, at);
    while (queue.len > 0 && queue.ptr[0] == ' ')
        queue = slice_from(queue, 1);
    return (struct permission_entry){.subject = slice_first(text, at), .queue = queue};
}

/* With `any_queue` an entry for a queue group counts for its whole subject. */
static struct permission_list entries(struct arena *a, struct codec_json_strings from, bool any_queue)
{
    struct permission_entry *items = arena_array(a, from.count + 1, sizeof *items);
    for (size_t i = 0; items != NULL && i < from.count; i++) {
        items[i] = entry_of(from.items[i]);
        items[i].queue = any_queue ? SLICE_EMPTY : items[i].queue;
    }
    return (struct permission_list){items, items == NULL ? 0 : from.count};
}

static bool compile(struct leaf_rules *r, const struct leaf_rules_config *c)
{
    static const struct codec_permission all;
    static const slice nothing;
    const struct codec_permission *sends = c->sends != NULL ? c->sends : &all;
    const struct codec_permission *gets = c->gets != NULL ? c->gets : &all;
    struct arena *a = r->arena;
    r->sends = (struct codec_permission){.allow = join(a, sends->allow, &nothing, 0),
                                         .deny = join(a, sends->deny, c->deny_sends, c->deny_sends_count)};
    const struct permissions_config config = {
        .publish = {.allow = entries(a, r->sends.allow, true),
                    .deny = entries(a, c->accepted ? sends->deny : r->sends.deny, false)},
        .subscribe = {.allow = entries(a, gets->allow, false),
                      .deny = entries(a, join(a, gets->deny, c->deny_gets, c->deny_gets_count), false)},
        .seed = c->seed};
    const struct permissions_config asks = {
        .subscribe = {.allow = entries(a, sends->allow, false), .deny = entries(a, sends->deny, false)},
        .seed = c->seed};
    if (arena_failed(a))
        return false;
    r->quiet = permissions_new(&config, NULL);
    r->asks = c->sends == NULL ? NULL : permissions_new(&asks, NULL);
    return r->quiet != NULL && (c->sends == NULL || r->asks != NULL);
}

/* MQTT sessions depend on these subjects, but operators do not put them into allow lists (docs/spec/mqtt.md,
 * 14). */
static bool is_mqtt(slice subject)
{
    return slice_starts(subject, SLICE_LIT("$MQTT."));
}

/* Returns whether the lists may allow some subject of the pattern, in some queue group. */
static bool may_allow_part_of(const struct codec_permission *p, slice subject)
{
    bool some = p->allow.count == 0 || is_mqtt(subject);
    for (size_t i = 0; !some && i < p->allow.count; i++)
        some = codec_subject_collide(entry_of(p->allow.items[i]).subject, subject);
    for (size_t i = 0; some && i < p->deny.count; i++) {
        const struct permission_entry e = entry_of(p->deny.items[i]);
        some = e.queue.len > 0 || !codec_subject_subset(subject, e.subject);
    }
    return some;
}

/* A server that serves MQTT from the other side's JetStream looks the sessions' stream up or creates it. */
static bool allows_mqtt_api(const struct codec_permission *p)
{
    static const char *const calls[] = {"$JS.API.STREAM.INFO.$MQTT_sess", "$JS.API.STREAM.CREATE.$MQTT_sess",
                                        "$JS.*.API.STREAM.INFO.$MQTT_sess",
                                        "$JS.*.API.STREAM.CREATE.$MQTT_sess"};
    bool some = false;
    for (size_t i = 0; !some && i < countof(calls); i++)
        some = may_allow_part_of(p, slice_str(calls[i]));
    return some;
}

/* Infers what leaf_rules_hides_mqtt_state returns on the hub, from the permissions in its INFO. */
static bool hub_denies_mqtt_subjects(const struct leaf_rules *r, const struct leaf_rules_config *c)
{
    const slice hello = SLICE_LIT(MQTT_HELLO);
    return c->sends != NULL && c->gets != NULL && !allows_mqtt_api(c->sends) && !allows_mqtt_api(c->gets) &&
           !(permissions_publish(r->quiet, NULL, hello) && permissions_receive(r->quiet, hello, SLICE_EMPTY));
}

/* Sets `advertised` and `domain`. Returns false on allocation failure. */
static bool extend_grants_to_domain(struct leaf_rules *r, slice domain)
{
    r->advertised = r->rights.publish;
    if (domain.len == 0 || !permissions_have_grants(r->user) || r->advertised.allow.count == 0 ||
        !may_allow_part_of(&r->advertised, SLICE_LIT("$JS.API.>")))
        return true;
    const slice api = arena_printf(r->arena, "$JS.%.*s.API.>", (int)domain.len, (const char *)domain.ptr);
    r->domain = arena_copy(r->arena, domain);
    r->advertised.allow = join(r->arena, r->advertised.allow, &api, 1);
    return !arena_failed(r->arena);
}

struct leaf_rules *leaf_rules_new(const struct leaf_rules_config *c)
{
    struct leaf_rules *r = must_calloc(1, sizeof *r);
    r->arena = arena_new(0);
    r->hub_knows_queues = c->hub_knows_queues;
    r->same_domain = c->same_domain;
    r->checks_deliveries = c->checks_deliveries;
    r->user = c->user == NULL ? NULL : permissions_ref(c->user);
    if ((r->user == NULL || parse_user_permissions(r, permissions_json(r->user))) &&
        extend_grants_to_domain(r, c->domain) && compile(r, c)) {
        r->hub_bars_mqtt_queues = hub_denies_mqtt_subjects(r, c);
        return r;
    }
    leaf_rules_free(r);
    return NULL;
}

void leaf_rules_free(struct leaf_rules *r)
{
    if (r == NULL)
        return;
    permissions_unref(r->user);
    permissions_unref(r->quiet);
    permissions_unref(r->asks);
    arena_free(r->arena);
    free(r);
}

static void free_dead(struct epoch_node *n)
{
    leaf_rules_free(CONTAINER_OF(n, struct leaf_rules, dead));
}

void leaf_rules_retire(struct leaf_rules *rules, struct epoch_reader *r)
{
    if (rules != NULL)
        epoch_retire(r, &rules->dead, free_dead);
}

/* ---- queries ---- */

/* Servers exchange this interest regardless of permissions. That is safe because each message is checked. */
static bool is_server_interest(slice subject)
{
    return slice_starts(subject, SLICE_LIT("$LDS.")) || slice_starts(subject, SLICE_LIT("_GR_.")) ||
           slice_starts(subject, SLICE_LIT("$GR.")) || slice_starts(subject, SLICE_LIT("_R_."));
}

slice leaf_rules_topic(const struct message *m)
{
    const slice stored = SLICE_LIT("$MQTT.msgs."), retained = SLICE_LIT("$MQTT.rmsgs.");
    slice subject = reply_prefix_strip(m->subject), topic;
    if (!is_mqtt(subject))
        return SLICE_EMPTY;
    if (slice_starts(subject, SLICE_LIT(LEAF_MQTT_DELIVERY))) /* a consumer's delivery */
        subject = message_shown(m);
    if (slice_starts(subject, stored))
        return slice_from(subject, stored.len);
    if (slice_starts(subject, retained))
        return slice_from(subject, retained.len);
    if (slice_starts(subject, SLICE_LIT("$MQTT.qos2.in.")) &&
        codec_headers_get_unchecked(m->hdr, SLICE_LIT("Nmqtt-Subject"), &topic))
        return topic;
    return SLICE_EMPTY;
}

static bool may_send(const struct permissions *p, slice subject)
{
    return is_mqtt(subject) ? !permissions_forbids(p, subject) : permissions_publish(p, NULL, subject);
}

/* A list that allows MQTT's own subject, as `$MQTT.>` does, allows every topic that is not denied. */
static bool may_send_topic(const struct permissions *p, slice subject, slice topic)
{
    return topic.len == 0 || permissions_publish(p, NULL, topic) ||
           (permissions_publish(p, NULL, subject) && !permissions_forbids(p, topic));
}

static bool may_get(const struct permissions *p, slice subject, slice queue)
{
    return is_mqtt(subject) ? permissions_deliver(p, subject, queue) : permissions_receive(p, subject, queue);
}

static bool may_get_topic(const struct permissions *p, slice subject, slice topic)
{
    return topic.len == 0 || permissions_receive(p, topic, SLICE_EMPTY) ||
           (permissions_receive(p, subject, SLICE_EMPTY) && permissions_deliver(p, topic, SLICE_EMPTY));
}

/* Authorizes a subject that the user's lists do not allow as it stands. */
static enum leaf_verdict authorize_in_domain(const struct leaf_rules *r, slice subject)
{
    char text[GRANTS_SUBJECT_MAX];
    struct codec_out room = codec_out_on(text, sizeof text);
    slice domain = SLICE_EMPTY;
    const slice local = grants_subject_in_domain(subject, &domain, &room);
    if (r->domain.len == 0 || !slice_eq(domain, r->domain))
        return LEAF_VIOLATION;
    return permissions_publish_as(r->user, subject, local) ? LEAF_ALLOW : LEAF_NO_GRANT;
}

enum leaf_verdict leaf_rules_from_peer(const struct leaf_rules *r, slice subject, slice topic)
{
    /* Our hub has already authorized the topic of a delivery. */
    bool delivery = slice_starts(subject, SLICE_LIT(LEAF_MQTT_DELIVERY));
    if (!may_send(r->quiet, subject) || (!delivery && !may_send_topic(r->quiet, subject, topic)))
        return LEAF_IGNORE;
    if (!may_send(r->user, subject))
        return authorize_in_domain(r, subject);
    return may_send_topic(r->user, subject, topic) ? LEAF_ALLOW : LEAF_BAD_TOPIC;
}

enum leaf_verdict leaf_rules_may_subscribe(const struct leaf_rules *r, slice subject, slice queue)
{
    if (is_server_interest(subject) || codec_subject_has_wildcard(subject))
        return LEAF_ALLOW; /* Messages that the peer may not receive are filtered one by one. */
    /* Servers that know nothing of queue permissions advertise such interest in good faith. */
    if (!may_get(r->user, subject, queue))
        return queue.len > 0 && may_get(r->user, subject, SLICE_EMPTY) ? LEAF_IGNORE : LEAF_VIOLATION;
    return may_get(r->quiet, subject, queue) ? LEAF_ALLOW : LEAF_IGNORE;
}

bool leaf_rules_to_peer(const struct leaf_rules *r, slice subject, slice queue, slice topic)
{
    return may_get(r->user, subject, queue) && may_get(r->quiet, subject, queue) &&
           may_get_topic(r->user, subject, topic) && may_get_topic(r->quiet, subject, topic) &&
           !permissions_reads_too_much(r->user, false, subject, queue) &&
           !permissions_reads_too_much(r->quiet, false, subject, queue);
}

bool leaf_rules_withhold_delivery(const struct leaf_rules *r, const struct message *m)
{
    return (r->checks_deliveries ||
            (m->shown.len > 0 && r->user != NULL && grants_delivery_needs_check(m->reply))) &&
           grants_withhold_delivery(r->user, m->subject, m->reply);
}

const char *leaf_rules_why(const struct leaf_rules *r, bool from_peer, slice subject, slice queue,
                           slice topic, char text[PERMISSIONS_RULE_TEXT])
{
    const struct permissions *const lists[] = {r->user, r->quiet};
    for (size_t i = 0; i < 2; i++) {
        const struct permissions *p = lists[i];
        if (!(from_peer ? may_send(p, subject) : may_get(p, subject, queue)) ||
            permissions_reads_too_much(p, from_peer, subject, queue))
            return permissions_rule(p, from_peer, subject, queue, text);
        if (!(from_peer ? may_send_topic : may_get_topic)(p, subject, topic))
            return permissions_rule(p, from_peer, topic, SLICE_EMPTY, text);
    }
    return permissions_rule(r->user, from_peer, subject, queue, text);
}

bool leaf_rules_may_peer_reply_on(const struct leaf_rules *r, slice subject)
{
    return !permissions_forbids(r->user, subject) && !permissions_forbids(r->quiet, subject);
}

bool leaf_rules_may_allow_reply_to_peer(const struct leaf_rules *r, slice subject)
{
    return permissions_receive(r->user, subject, SLICE_EMPTY) &&
           permissions_deliver(r->quiet, subject, SLICE_EMPTY);
}

bool leaf_rules_hides_mqtt_state(const struct leaf_rules *r, slice subject, bool from_peer)
{
    /* Requests for retained messages concern only the two ends of this connection. */
    if (!is_mqtt(subject) || codec_subject_matches(SLICE_LIT(MQTT_SYNC "*.*"), subject) ||
        (from_peer ? permissions_publish(r->user, NULL, subject)
                   : permissions_receive(r->user, subject, SLICE_EMPTY)))
        return false;
    /* The subscribe list counts because this server may be the one that uses the other's JetStream. */
    return !allows_mqtt_api(&r->rights.publish) && !allows_mqtt_api(&r->rights.subscribe);
}

bool leaf_rules_deny_mqtt_forwarding_queues(const struct leaf_rules *r)
{
    return r->hub_bars_mqtt_queues || leaf_rules_hides_mqtt_state(r, SLICE_LIT(MQTT_HELLO), true) ||
           leaf_rules_hides_mqtt_state(r, SLICE_LIT(MQTT_HELLO), false);
}

/* Returns whether each entry of `narrow` lies within one of `wide`. */
static bool list_covers(struct codec_json_strings wide, struct codec_json_strings narrow)
{
    bool covered = true;
    size_t at = 0; /* Each search starts at the last match, so lists in the same order take linear time. */
    for (size_t i = 0; covered && i < narrow.count; i++) {
        const struct permission_entry n = entry_of(narrow.items[i]);
        covered = false;
        for (size_t k = 0; !covered && k < wide.count; k++, at++) {
            const struct permission_entry w = entry_of(wide.items[at % wide.count]);
            covered = slice_eq(n.queue, w.queue) && codec_subject_subset(n.subject, w.subject);
        }
    }
    return covered;
}

static bool covers(const struct codec_permission *wide, const struct codec_permission *narrow)
{
    return (wide->allow.count == 0 || (narrow->allow.count > 0 && list_covers(wide->allow, narrow->allow))) &&
           list_covers(narrow->deny, wide->deny);
}

bool leaf_rules_cover(const struct leaf_rules *wide, const struct leaf_rules *narrow)
{
    return covers(&wide->advertised, &narrow->advertised) &&
           covers(&wide->rights.subscribe, &narrow->rights.subscribe);
}

bool leaf_rules_same_domain(const struct leaf_rules *r)
{
    return r->same_domain;
}

bool leaf_rules_peer_refuses(const struct leaf_rules *r, slice subject, slice queue)
{
    return r->asks != NULL && !codec_subject_has_wildcard(subject) &&
           (!may_get(r->asks, subject, queue) ||
            (!r->hub_knows_queues && !may_get(r->asks, subject, SLICE_EMPTY)));
}

bool leaf_rules_may_advertise(const struct leaf_rules *r, slice subject, slice queue)
{
    if (is_server_interest(subject))
        return true;
    return !leaf_rules_peer_refuses(r, subject, queue) && may_allow_part_of(&r->advertised, subject) &&
           may_allow_part_of(&r->sends, subject);
}

const struct codec_permission *leaf_rules_sends(const struct leaf_rules *r)
{
    return &r->advertised;
}

const struct codec_permission *leaf_rules_gets(const struct leaf_rules *r)
{
    return &r->rights.subscribe;
}

struct permissions *leaf_rules_user(const struct leaf_rules *r)
{
    return r->user;
}
