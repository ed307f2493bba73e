/* Permissions: compiled lists, and the cache of a connection. Responses stand in replies.c. */
#include "account/permissions_private.h"
#include "account/read_rules.h"
#include "account/reply_prefix.h"

#include "base/array.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/must.h"
#include <midge/json.h>
#include <midge/subject.h>
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

/* ---- compiling ---- */

/* Returns false if a pattern has too many tokens, or if an entry is invalid, which is then stored in *bad. */
static bool compile_list(const struct permission_list *list, struct subject_set **out, slice *bad)
{
    *out = subject_set_new();
    for (size_t i = 0; i < list->count; i++) {
        const struct permission_entry *e = &list->items[i];
        if (!codec_subject_is_valid(e->subject) || (e->queue.len > 0 && !codec_subject_is_valid(e->queue))) {
            *bad = codec_subject_is_valid(e->subject) ? e->queue : e->subject;
            return false;
        }
        if (subject_set_add(*out, e->subject, e->queue) != 0)
            return false;
    }
    return true;
}

static bool starts_with_dollar(slice entry)
{
    return entry.ptr[0] == '$';
}

static bool is_inbox(slice subject)
{
    return slice_starts(subject, SLICE_LIT("_INBOX")) || slice_starts(subject, SLICE_LIT("_R_."));
}

static bool is_entry_for_user_data(slice entry)
{
    return entry.ptr[0] == '$'
               ? slice_starts(entry, SLICE_LIT("$KV.")) || slice_starts(entry, SLICE_LIT("$O.")) ||
                     slice_starts(entry, SLICE_LIT("$MQTT."))
               : !is_inbox(entry);
}

static bool is_own_inbox(slice entry)
{
    return is_inbox(entry) &&
           (!slice_starts(entry, SLICE_LIT("_INBOX.")) || permissions_is_single_inbox_pattern(entry));
}

/* Compiles the entries that `is_wanted` accepts. The list must be valid. Without any, *out stays NULL. */
static void compile_selected_entries(const struct permission_list *list, bool (*is_wanted)(slice entry),
                                     bool with_queues, struct subject_set **out)
{
    for (const struct permission_entry *e = list->items; list->count > 0 && e < list->items + list->count;
         e++) {
        if (!is_wanted(e->subject))
            continue;
        if (*out == NULL)
            *out = subject_set_new();
        (void)subject_set_add(*out, e->subject,
                              with_queues ? e->queue : SLICE_EMPTY); /* The list was validated before. */
    }
}

static slice find_overlap(const struct subject_set *set, slice pattern)
{
    return set == NULL ? SLICE_EMPTY : subject_set_find_overlap(set, pattern, SLICE_EMPTY);
}

static bool compile_rules(const struct permission_rules *rules, struct compiled_rules *out, slice *bad)
{
    if ((rules->allow.count > 0 || rules->restricted) && !compile_list(&rules->allow, &out->allow, bad))
        return false;
    out->allows_nothing = rules->restricted && rules->allow.count == 0;
    for (size_t i = 0; i < rules->allow.count; i++)
        out->allows_by_queue |= rules->allow.items[i].queue.len > 0;
    if (rules->deny.count > 0 && !compile_list(&rules->deny, &out->deny, bad))
        return false;
    compile_selected_entries(&rules->allow, starts_with_dollar, false, &out->named);
    compile_selected_entries(&rules->deny, is_entry_for_user_data, true, &out->deny_data);
    return true;
}

/* ---- as text ---- */

static void put_entry(struct codec_json_writer *w, const struct permission_entry *e)
{
    if (e->queue.len == 0) {
        codec_json_string(w, e->subject);
        return;
    }
    SCOPED_OUT both = MUST_JOIN(e->subject, SLICE_LIT(" "), e->queue);
    codec_json_string(w, codec_out_slice(&both));
}

static void put_list(struct codec_json_writer *w, slice key, const struct permission_list *list)
{
    if (list->count == 0)
        return;
    codec_json_key(w, key);
    codec_json_array(w);
    for (size_t i = 0; i < list->count; i++)
        put_entry(w, &list->items[i]);
    codec_json_array_end(w);
}

static void put_rules(struct codec_json_writer *w, slice key, const struct permission_rules *rules)
{
    codec_json_key(w, key);
    codec_json_object(w);
    put_list(w, SLICE_LIT("allow"), &rules->allow);
    put_list(w, SLICE_LIT("deny"), &rules->deny);
    codec_json_object_end(w);
}

static void write_json(struct permissions *p, const struct permissions_config *cfg)
{
    struct codec_json_writer w = codec_json_writer_on(&p->json);
    codec_json_object(&w);
    put_rules(&w, SLICE_LIT("publish"), &cfg->publish);
    put_rules(&w, SLICE_LIT("subscribe"), &cfg->subscribe);
    if (p->responses) {
        codec_json_key(&w, SLICE_LIT("responses"));
        codec_json_object(&w);
        codec_json_put_int(&w, "max", p->max_responses);
        codec_json_put_int(&w, "ttl", p->response_ns);
        codec_json_object_end(&w);
    }
    codec_json_object_end(&w);
}

slice permissions_json(const struct permissions *p)
{
    return codec_out_slice(&p->json);
}

static void find_inbox_prefix(struct permissions *p, const struct permission_list *allow)
{
    if (permissions_receive(p, SLICE_LIT("_INBOX.*.*"), SLICE_EMPTY))
        return;
    for (size_t i = 0; i < allow->count && p->inbox_prefix.len == 0; i++) {
        const slice subject = allow->items[i].subject;
        if (slice_starts(subject, SLICE_LIT("_INBOX")) && allow->items[i].queue.len == 0 &&
            slice_eq_str(slice_from(subject, subject.len - 2), ".>") &&
            codec_subject_is_literal(slice_first(subject, subject.len - 2)))
            codec_out_put(&p->inbox_prefix, slice_first(subject, subject.len - 2));
    }
}

slice permissions_inbox_prefix(const struct permissions *p)
{
    return p == NULL ? SLICE_EMPTY : codec_out_slice(&p->inbox_prefix);
}

bool permissions_have_grants(const struct permissions *p)
{
    return p != NULL && p->has_grants;
}

void permissions_mark_grants(struct permissions *p)
{
    p->has_grants = true;
}

bool permissions_have_subscribe_deny(const struct permissions *p)
{
    return p != NULL && p->subscribe.deny != NULL;
}

bool permissions_have_deny_for_user_data(const struct permissions *p)
{
    return p != NULL && p->hiding_entry.len > 0;
}

void permissions_write_subscribe_denies(const struct permissions *p, slice queue, struct codec_out *out)
{
    subject_set_write_patterns(p->subscribe.deny, queue, out);
}

bool permissions_reply_subjects_cover(const struct permissions *p, slice subject)
{
    return p != NULL && p->replies != NULL && subject.len > 0 &&
           subject_set_covers(p->replies, subject, SLICE_EMPTY);
}

static int64_t or_default(int64_t value, int64_t fallback)
{
    return value == 0 ? fallback : value;
}

/* Other servers and stored rules read an empty allow list as "allow all", so this denies ">" instead. */
static struct permission_rules replace_empty_allow_by_deny_all(struct permission_rules rules)
{
    static const struct permission_entry everything = {{(const uint8_t *)">", 1}, {NULL, 0}};
    if (rules.restricted && rules.allow.count == 0)
        rules.deny = (struct permission_list){&everything, 1};
    return rules;
}

struct permissions *permissions_new(const struct permissions_config *cfg, slice *bad)
{
    slice ignored;
    struct permissions *p = must_calloc(1, sizeof(*p));
    if (bad == NULL)
        bad = &ignored;
    *bad = SLICE_EMPTY;
    atomic_init(&p->refs, 1);
    p->responses = cfg->responses;
    p->max_responses = or_default(cfg->max_responses, PERMISSIONS_RESPONSES_DEFAULT);
    p->response_ns = or_default(cfg->response_ns, PERMISSIONS_RESPONSE_NS_DEFAULT);
    p->seed = cfg->seed;
    struct permissions_config shown = *cfg;
    shown.publish = cfg->responses ? cfg->publish : replace_empty_allow_by_deny_all(cfg->publish);
    shown.subscribe = replace_empty_allow_by_deny_all(cfg->subscribe);
    struct permission_rules publish = shown.publish, subscribe = shown.subscribe;
    publish.restricted = publish.restricted || cfg->responses;
    if (!compile_rules(&publish, &p->publish, bad) || !compile_rules(&subscribe, &p->subscribe, bad) ||
        (cfg->replies.count > 0 && !compile_list(&cfg->replies, &p->replies, bad))) {
        permissions_unref(p);
        return NULL;
    }
    p->read_rules = p->inbox_prefix = p->json = MUST_OUT;
    read_rules_write(&p->read_rules, &subscribe);
    find_inbox_prefix(p, &subscribe.allow);
    write_json(p, &shown);
    const slice shared = SLICE_LIT("_INBOX.>");
    compile_selected_entries(&subscribe.allow, is_own_inbox, false, &p->own_inboxes);
    p->has_grants = cfg->has_grants;
    p->hiding_entry = find_overlap(p->subscribe.deny_data, SLICE_LIT(">"));
    p->guards_inboxes = p->hiding_entry.len > 0 || permissions_exceeds_allow(p, SLICE_LIT(">"), SLICE_EMPTY);
    p->names_shared_inbox =
        permissions_publish_all(p, shared) || !permissions_needs_filter(p, shared, SLICE_EMPTY);
    return p;
}

struct permissions *permissions_ref(struct permissions *p)
{
    atomic_fetch_add_explicit(&p->refs, 1, memory_order_relaxed);
    return p;
}

void permissions_unref(struct permissions *p)
{
    if (p == NULL || atomic_fetch_sub_explicit(&p->refs, 1, memory_order_acq_rel) > 1)
        return;
    subject_set_free(p->publish.named);
    subject_set_free(p->subscribe.named);
    subject_set_free(p->publish.allow);
    subject_set_free(p->publish.deny);
    subject_set_free(p->subscribe.allow);
    subject_set_free(p->subscribe.deny);
    subject_set_free(p->publish.deny_data);
    subject_set_free(p->subscribe.deny_data);
    subject_set_free(p->own_inboxes);
    subject_set_free(p->replies);
    free(p->inbox_prefix.ptr);
    free(p->json.ptr);
    free(p->read_rules.ptr);
    free(p);
}

/* ---- publishing ---- */

bool permissions_forbids(const struct permissions *p, slice subject)
{
    return p != NULL && p->publish.deny != NULL &&
           subject_set_ask(p->publish.deny, subject, SLICE_EMPTY).plain;
}

bool permissions_forbids_some(const struct permissions *p)
{
    return p != NULL && p->publish.deny != NULL;
}

bool permissions_is_wildcard_read(slice subject)
{
    static const char get[] = ".DIRECT.GET.", create[] = ".CONSUMER.CREATE.";
    if (subject.len == 0 ||
        (subject.ptr[subject.len - 1] != '>' && memchr(subject.ptr, '*', subject.len) == NULL))
        return false;
    return memmem(subject.ptr, subject.len, get, sizeof get - 1) != NULL ||
           memmem(subject.ptr, subject.len, create, sizeof create - 1) != NULL;
}

static bool allows_all(const struct compiled_rules *r, slice pattern, slice queue)
{
    return (r->allow == NULL || subject_set_covers(r->allow, pattern, queue)) &&
           (r->deny == NULL || !subject_set_overlaps(r->deny, pattern, queue));
}

bool permissions_publish_all(const struct permissions *p, slice pattern)
{
    return p == NULL || allows_all(&p->publish, pattern, SLICE_EMPTY);
}

bool permissions_publish_allow_covers(const struct permissions *p, slice pattern)
{
    return p == NULL || p->publish.allow == NULL ||
           subject_set_covers(p->publish.allow, pattern, SLICE_EMPTY);
}

slice permissions_find_deny(const struct permissions *p, bool publish, slice pattern, bool spares_servers)
{
    if (p == NULL)
        return SLICE_EMPTY;
    const struct compiled_rules *r = publish ? &p->publish : &p->subscribe;
    return find_overlap(spares_servers ? r->deny_data : r->deny, pattern);
}

/* Returns whether the allow entry overlaps `pattern`, which begins with "$JS.*.API.". Returns false for an
 * entry such as "$JS.ACK.>", because ACK is not a domain. */
static bool overlaps_domain_api_pattern(slice entry, slice pattern)
{
    static const char *const beside_api[] = {"$JS.ACK.", "$JS.FC.", "$JS.EVENT.", "$JS.SNAPSHOT.",
                                             "$JS.API."};
    for (size_t i = 0; i < countof(beside_api); i++) {
        if (slice_starts(entry, slice_str(beside_api[i])))
            return false;
    }
    return codec_subject_collide(entry, pattern);
}

bool permissions_allow_api_of_some_domain(const struct permissions *p, slice pattern)
{
    return permissions_may_publish_within(p, pattern) &&
           (p == NULL || p->publish.allow == NULL ||
            subject_set_find_if(p->publish.allow, pattern, SLICE_EMPTY, overlaps_domain_api_pattern).len > 0);
}

bool permissions_may_publish_within(const struct permissions *p, slice pattern)
{
    return p == NULL ||
           ((p->publish.allow == NULL || subject_set_overlaps(p->publish.allow, pattern, SLICE_EMPTY)) &&
            (p->publish.deny == NULL || !subject_set_covers(p->publish.deny, pattern, SLICE_EMPTY)));
}

bool permissions_publish_as(const struct permissions *p, slice subject, slice local)
{
    return local.len > 0 && permissions_publish(p, NULL, local) && !permissions_forbids(p, subject) &&
           !(permissions_forbids_some(p) && permissions_is_wildcard_read(subject) &&
             subject_set_overlaps(p->publish.deny, subject, SLICE_EMPTY));
}

/* Clients list an object store with the filter "$O.BUCKET.M.>". An object's name is one token there, so an
 * allow entry that ends with "M.*" covers that filter. */
static bool may_list_objects_of_bucket(const struct compiled_rules *r, slice subject, slice queue)
{
    char text[1024];
    if (r->allow == NULL || subject.len > sizeof text || subject.len < 4 ||
        !slice_eq_str(slice_from(subject, subject.len - 4), ".M.>"))
        return false;
    const uint8_t *bucket = memrchr(subject.ptr, '.', subject.len - 4);
    if (bucket == NULL || bucket - subject.ptr < 3 || memcmp(bucket - 3, ".$O", 3) != 0)
        return false;
    memcpy(text, subject.ptr, subject.len);
    text[subject.len - 1] = '*';
    return subject_set_covers(r->allow, slice_make(text, subject.len), queue) &&
           (r->deny == NULL || !subject_set_overlaps(r->deny, subject, queue));
}

bool permissions_reads_too_much(const struct permissions *p, bool publish, slice subject, slice queue)
{
    if (p == NULL || !permissions_is_wildcard_read(subject))
        return false;
    const struct compiled_rules *r = publish ? &p->publish : &p->subscribe;
    return !allows_all(r, subject, queue) && !may_list_objects_of_bucket(r, subject, queue);
}

bool permissions_publish_static(const struct permissions *p, slice subject)
{
    if (p->publish.allow != NULL && !subject_set_ask(p->publish.allow, subject, SLICE_EMPTY).plain)
        return false;
    return !permissions_forbids(p, subject) && !permissions_reads_too_much(p, true, subject, SLICE_EMPTY);
}

enum {
    CACHE_ENTRIES = 32,
    CACHE_SUBJECT_MAX = 54,
};

/* One cache line. */
struct cache_entry {
    uint64_t hash;
    uint8_t subject_len; /* 0: unused */
    bool allowed;
    uint8_t subject[CACHE_SUBJECT_MAX];
};
static_assert(sizeof(struct cache_entry) == 64, "a verdict fills a cache line");

/* Verdicts by hash of the subject, the last one of each place. The hash needs no secret: colliding subjects
 * only make their own connection ask again. */
struct permissions_cache {
    struct cache_entry entry[CACHE_ENTRIES];
};

void permissions_cache_free(struct permissions_cache *c)
{
    free(c);
}

bool permissions_publish(const struct permissions *p, struct permissions_cache **cache, slice subject)
{
    if (p == NULL || (p->publish.allow == NULL && p->publish.deny == NULL))
        return true;
    if (cache == NULL || subject.len > CACHE_SUBJECT_MAX || subject.len == 0)
        return permissions_publish_static(p, subject);
    if (*cache == NULL)
        *cache = must_calloc(1, sizeof(**cache));
    uint64_t hash = hash_bytes(subject, 1);
    struct cache_entry *e = &(*cache)->entry[hash % CACHE_ENTRIES];
    if (e->hash == hash && slice_eq(slice_make(e->subject, e->subject_len), subject))
        return e->allowed;
    e->hash = hash;
    e->subject_len = (uint8_t)subject.len;
    e->allowed = permissions_publish_static(p, subject);
    memcpy(e->subject, subject.ptr, subject.len);
    return e->allowed;
}

/* Replies that gateways rewrite: `_GR_.` and the old `$GR.`, in both cases with something behind. */
static bool is_gateway_reply(slice s)
{
    if (slice_starts(s, SLICE_LIT("_GR_.")))
        return s.len > sizeof("_GR_.") - 1;
    return slice_starts(s, SLICE_LIT("$GR.")) && s.len > sizeof("$GR.") - 1;
}

bool permissions_reserved_publish(slice subject, bool system_account)
{
    if (subject.len == 0 || (subject.ptr[0] != '$' && subject.ptr[0] != '_'))
        return false;
    return is_gateway_reply(subject) || (!system_account && slice_starts(subject, SLICE_LIT("$NRG.")));
}

bool permissions_reserved_reply(slice reply)
{
    if (reply.len == 0 || (reply.ptr[0] != '$' && reply.ptr[0] != '_'))
        return false;
    return slice_starts(reply, SLICE_LIT("_R_.")) || is_gateway_reply(reply) ||
           (slice_starts(reply, SLICE_LIT("$JS.ACK.")) && reply.len > sizeof("$JS.ACK.") - 1);
}

/* ---- receiving ---- */

static bool is_in_allow_list(const struct permissions *p, slice subject, slice queue)
{
    if (p->subscribe.allow == NULL)
        return true;
    struct subject_set_hit hit = subject_set_ask(p->subscribe.allow, subject, queue);
    return queue.len > 0 && hit.queued ? hit.queue_match : hit.plain;
}

bool permissions_receive(const struct permissions *p, slice subject, slice queue)
{
    return p == NULL || (is_in_allow_list(p, subject, queue) && permissions_deliver(p, subject, queue));
}

bool permissions_inbox_may_be_foreign(const struct permissions *p, slice subject)
{
    if (p == NULL || !p->guards_inboxes || subject.len == 0 || subject.ptr[0] != '_')
        return false;
    subject = reply_prefix_strip(subject);
    return (p->hiding_entry.len > 0 ? is_inbox(subject) : slice_starts(subject, SLICE_LIT("_INBOX"))) &&
           (p->own_inboxes == NULL || !subject_set_covers(p->own_inboxes, subject, SLICE_EMPTY));
}

bool permissions_is_single_inbox_pattern(slice pattern)
{
    slice rest = reply_prefix_strip(pattern), token;
    return is_inbox(rest) && codec_subject_token(&rest, &token) &&
           !(codec_subject_token(&rest, &token) && codec_subject_has_wildcard(token));
}

/* Returns whether a subscription that ends in ">" is allowed, and the deny list does not cover all of it:
 * `foo.*` denies only a part of `foo.>`. */
static bool is_wildcard_partly_allowed(const struct permissions *p, slice subject, slice queue)
{
    return subject.len > 0 && subject.ptr[subject.len - 1] == '>' && codec_subject_has_wildcard(subject) &&
           reply_prefix_strip(subject).len == subject.len && is_in_allow_list(p, subject, queue) &&
           !subject_set_covers(p->subscribe.deny, subject, queue);
}

bool permissions_subscribe(const struct permissions *p, slice subject, slice queue)
{
    return permissions_receive(p, subject, queue) || is_wildcard_partly_allowed(p, subject, queue);
}

bool permissions_subscribe_part(const struct permissions *p, slice subject, slice queue)
{
    if (permissions_subscribe(p, subject, queue))
        return true;
    return queue.len == 0 && p->subscribe.allow != NULL && codec_subject_has_wildcard(subject) &&
           subject_set_overlaps(p->subscribe.allow, subject, queue) && permissions_deliver(p, subject, queue);
}

bool permissions_names(const struct permissions *p, bool publish, slice subject)
{
    if (p == NULL)
        return true;
    const struct subject_set *named = publish ? p->publish.named : p->subscribe.named;
    return named != NULL && subject_set_ask(named, subject, SLICE_EMPTY).plain;
}

bool permissions_exceeds_allow(const struct permissions *p, slice subject, slice queue)
{
    return p != NULL && p->subscribe.allow != NULL && !subject_set_covers(p->subscribe.allow, subject, queue);
}

bool permissions_needs_filter(const struct permissions *p, slice subject, slice queue)
{
    if (permissions_exceeds_allow(p, subject, queue))
        return true;
    if (p != NULL && p->subscribe.allows_by_queue && queue.len > 0 && codec_subject_has_wildcard(subject))
        return true;
    if (p == NULL || p->subscribe.deny == NULL)
        return false;
    if (codec_subject_collide(reply_prefix_strip(subject), SLICE_LIT("$MQTT.>")))
        return true;
    if (queue.len == 0 && !codec_subject_has_wildcard(subject))
        return false;
    /* Any denied subject can stand behind a gateway's prefix. */
    return subject_set_overlaps(p->subscribe.deny, subject, queue) ||
           codec_subject_collide(subject, SLICE_LIT("_GR_.>")) ||
           codec_subject_collide(subject, SLICE_LIT("$GR.>"));
}

static bool denies_delivery(const struct permissions *p, slice subject, slice queue)
{
    struct subject_set_hit hit = subject_set_ask(p->subscribe.deny, subject, queue);
    return hit.plain || (queue.len > 0 && hit.queue_match);
}

bool permissions_deliver(const struct permissions *p, slice subject, slice queue)
{
    if (p == NULL || p->subscribe.deny == NULL)
        return true;
    slice behind = reply_prefix_strip(subject);
    return !denies_delivery(p, subject, queue) &&
           (behind.len == subject.len || !denies_delivery(p, behind, queue));
}

bool permissions_hides_mqtt(const struct permissions *p, slice subject, slice queue)
{
    const slice stored = SLICE_LIT("$MQTT.msgs."), retained = SLICE_LIT("$MQTT.rmsgs.");
    subject = reply_prefix_strip(subject);
    if (p == NULL || p->subscribe.deny == NULL || !slice_starts(subject, SLICE_LIT("$MQTT.")))
        return false;
    if (slice_starts(subject, stored))
        return denies_delivery(p, slice_from(subject, stored.len), queue);
    if (slice_starts(subject, retained))
        return denies_delivery(p, slice_from(subject, retained.len), queue);
    return true;
}

/* ---- stored messages ---- */

bool permissions_is_stored_subject_denied(const struct permissions *p, slice subject, slice queue)
{
    return !permissions_deliver(p, subject, queue) ||
           (permissions_have_deny_for_user_data(p) &&
            (is_inbox(subject) || permissions_hides_mqtt(p, subject, queue)));
}

bool permissions_begins_with_wildcard(slice pattern)
{
    return slice_eq_str(pattern, ">") || slice_eq_str(pattern, "*") || slice_starts(pattern, SLICE_LIT("*."));
}

/* The search skips the deny entries for system subjects and inboxes if the pattern seems to mean only
 * application subjects. That is so if it begins with a wildcard, and either the caller says so (`is_vague`)
 * or its second token starts in lower case. */
slice permissions_find_deny_for_stored_subjects(const struct permissions *p, slice pattern, bool is_vague)
{
    slice rest = pattern, first, second = SLICE_EMPTY;
    if (codec_subject_token(&rest, &first))
        codec_subject_token(&rest, &second);
    const bool is_wild = permissions_begins_with_wildcard(pattern),
               is_lower = second.len > 0 && second.ptr[0] >= 'a' && second.ptr[0] <= 'z';
    const slice entry = permissions_find_deny(p, false, pattern, is_wild && (is_vague || is_lower));
    if (entry.len > 0 || !permissions_have_deny_for_user_data(p))
        return entry;
    if (is_inbox(pattern) || (is_wild && !is_vague && codec_subject_has_wildcard(second)))
        return p->hiding_entry;
    if (codec_subject_collide(pattern, SLICE_LIT("$MQTT.msgs.>")) ||
        codec_subject_collide(pattern, SLICE_LIT("$MQTT.rmsgs.>"))) {
        if (is_wild || !codec_subject_has_wildcard(second))
            return find_overlap(p->subscribe.deny_data, rest.len > 0 ? rest : SLICE_LIT(">"));
    }
    return slice_starts(pattern, SLICE_LIT("$MQTT.")) ? p->hiding_entry : SLICE_EMPTY;
}

bool permissions_has_reply_rule_for(const struct permissions *p, slice pattern)
{
    return find_overlap(p->replies, pattern).len > 0;
}

/* ---- for the log ---- */

const char *permissions_rule(const struct permissions *p, bool publish, slice subject, slice queue,
                             char text[PERMISSIONS_RULE_TEXT])
{
    static const struct compiled_rules none;
    const struct compiled_rules *r = p == NULL ? &none : publish ? &p->publish : &p->subscribe;
    const slice forms[] = {subject, reply_prefix_strip(subject)};
    if (p != NULL && r->allows_nothing && !(publish && p->responses))
        return "the allow list is empty";
    for (size_t i = 0; r->deny != NULL && i < 2; i++) {
        slice entry = subject_set_find(r->deny, forms[i], queue);
        if (entry.len > 0) {
            snprintf(text, PERMISSIONS_RULE_TEXT, "deny entry \"%.*s\"", LOG_SLICE(entry));
            return text;
        }
    }
    if (permissions_reads_too_much(p, publish, subject, queue))
        return "its filter is wider than the lists allow; allow this subject as it is written";
    if (publish ? !permissions_publish(p, NULL, subject) : !permissions_receive(p, subject, queue))
        return "not in the allow list";
    if (!publish && permissions_inbox_may_be_foreign(p, subject))
        return PERMISSIONS_INBOX_RULE;
    return r->deny != NULL && slice_starts(forms[1], SLICE_LIT("$MQTT."))
               ? "the deny list also applies below $MQTT."
               : "reserved for the server";
}

const char *permissions_describe_publish_allow_rule(const struct permissions *p, slice subject,
                                                    char text[PERMISSIONS_RULE_TEXT])
{
    if (p->publish.allow == NULL)
        return "no deny entry matches";
    const slice entry = subject_set_find(p->publish.allow, subject, SLICE_EMPTY);
    if (entry.len == 0)
        return "a response or a grant";
    snprintf(text, PERMISSIONS_RULE_TEXT, "allow entry \"%.*s\"", LOG_SLICE(entry));
    return text;
}
