/* Checks one target (targets.h): whether the server may publish, deliver or read on it for a user. */
#include "account/mapping.h"
#include "account/reply_prefix.h"
#include "base/log.h"
#include "base/must.h"
#include "delivery/peer_streams.h"
#include "delivery/peers.h"
#include "delivery/targets_private.h"

#include <midge/subject.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define TARGETS "hardening.check_targets: "
#define READS   "hardening.check_reads: "

enum { SUBJECT_MAX = 1024, MEMO_TOKENS = 3 };

bool targets_refuse(struct targets_check *c, const char *what, slice subject, const char *rule, ...)
{
    va_list args;
    c->target_len = (size_t)snprintf(c->refusal, sizeof c->refusal, "%s \"%.*s\"", what,
                                     LOG_SLICE(slice_first(subject, PERMISSIONS_RULE_TEXT)));
    memcpy(c->refusal + c->target_len, ": ", 2);
    /* Log lines about a reply subject are grouped by its first token, as the rest differs per request. */
    const char *dot = strstr(what, "reply") != NULL ? memchr(c->refusal, '.', c->target_len) : NULL;
    c->key = slice_make(c->refusal, dot != NULL ? (size_t)(dot - c->refusal) : c->target_len);
    va_start(args, rule);
    vsnprintf(c->refusal + c->target_len + 2, sizeof c->refusal - c->target_len - 2, rule, args);
    va_end(args);
    for (char *at = c->refusal; *at != '\0'; at++) /* A JSON string may have line breaks. */
        *at = (char)((uint8_t)*at < ' ' ? '?' : *at);
    return false;
}

/* ---- publishing ---- */

bool targets_user_may_publish_to(struct targets_check *c, const char *what, slice pattern, bool administers)
{
    if (pattern.len == 0)
        return true;
    const slice deny = permissions_find_deny(c->permissions, true, pattern, false);
    if (deny.len > 0)
        return targets_refuse(c, what, pattern, TARGETS "publish has the deny entry \"%.*s\"",
                              LOG_SLICE(deny));
    if (permissions_reserved_publish(pattern, false))
        return targets_refuse(c, what, pattern, "it is reserved for the server");
    return administers || permissions_publish_all(c->permissions, pattern) ||
           targets_refuse(c, what, pattern, TARGETS "it needs an entry in publish that covers it");
}

bool targets_may_write_whole_bucket(struct targets_check *c, const char *what, slice pattern)
{
    char text[SUBJECT_MAX];
    struct codec_out all = codec_out_on(text, sizeof text);
    slice rest = pattern, space, bucket;
    if (!permissions_have_grants(c->permissions) ||
        !(codec_subject_collide(pattern, SLICE_LIT("$KV.*.>")) ||
          codec_subject_collide(pattern, SLICE_LIT("$O.*.>"))) ||
        !codec_subject_token(&rest, &space) || !codec_subject_token(&rest, &bucket) ||
        slice_eq_str(bucket, ">"))
        return true;
    codec_out_put(&all, slice_first(pattern, space.len + 1 + bucket.len));
    codec_out_put(&all, SLICE_LIT(".>"));
    return targets_user_may_publish_to(c, what, codec_out_ok(&all) ? codec_out_slice(&all) : SLICE_LIT(">"),
                                       false);
}

static bool overlaps_api(slice pattern)
{
    return codec_subject_collide(pattern, SLICE_LIT("$JS.API.>")) ||
           codec_subject_collide(pattern, SLICE_LIT("$JS.*.API.>"));
}

/* Returns whether a service import overlaps the pattern. With `of_api`, only JetStream API imports count. */
static bool overlaps_service_import(const struct share *share, slice pattern, bool of_api)
{
    for (size_t i = 0; share != NULL && i < share->service_count; i++) {
        const struct service_import *import = &share->services[i];
        if ((!of_api || (targets_is_jetstream_subject(import->subject) && overlaps_api(import->subject))) &&
            codec_subject_collide(pattern, import->local))
            return true;
    }
    return false;
}

/* A forwarded message may have a Nats-Rollup header, so a user with grants must be allowed to write all of a
 * KV or object bucket that the pattern touches. With TARGETS_STRICT, the pattern may not reach the JetStream
 * API, because Go servers and earlier releases would execute the messages as requests. */
bool targets_user_may_forward_to(struct targets_check *c, const char *what, slice pattern, bool administers)
{
    return pattern.len == 0 ||
           (targets_user_may_publish_to(c, what, pattern, administers) &&
            targets_may_write_whole_bucket(c, "forwarding into", pattern) &&
            (c->targets != TARGETS_STRICT ||
             !(overlaps_api(pattern) || overlaps_service_import(c->share, pattern, true)) ||
             targets_refuse(c, what, pattern, "hardening.check_targets keeps it from the JetStream API")));
}

/* ---- replies and deliveries ---- */

bool targets_is_server_reply_subject(slice subject)
{
    static const char *const prefixes[] = {"$JS.ACK.", "_R_.",       "$JSC.R.",    "$JS.S.",        "$JS.M.",
                                           "$JS.FC.",  "$MQTT.JSA.", "$MQTT.sub.", "$MQTT.deliver."};
    for (size_t i = 0; i < countof(prefixes); i++) {
        if (slice_starts(subject, slice_str(prefixes[i])))
            return true;
    }
    return false;
}

static bool may_subscribe(const struct targets_check *c, slice pattern, slice queue)
{
    return codec_subject_has_wildcard(pattern)
               ? !permissions_exceeds_allow(c->permissions, pattern, queue) &&
                     permissions_find_deny(c->permissions, false, pattern, false).len == 0
               : permissions_receive(c->permissions, pattern, queue);
}

static bool is_own_inbox(const struct targets_check *c, slice pattern)
{
    const bool is_inbox =
        slice_starts(pattern, SLICE_LIT("_INBOX")) ||
        (permissions_reply_subjects_cover(c->permissions, pattern) && !overlaps_api(pattern));
    return (is_inbox && may_subscribe(c, pattern, SLICE_EMPTY)) ||
           (c->leaf_subject.len > 0 && targets_is_server_reply_subject(pattern));
}

static bool is_sub_in_senders_leaf_cluster(const struct targets_check *c, const struct sub *s)
{
    return c->sender != NULL && delivery_is_sub_in_leaf_cluster(s, c->sender);
}

/* Such a subscription matches every reply subject. If it counted as a stream, all would be refused. */
static bool is_catch_all_subscription(slice pattern, slice subject)
{
    return slice_eq_str(pattern, ">") || (subject.ptr[0] == '_' && permissions_begins_with_wildcard(pattern));
}

/* Returns the greatest verdict among the subject's plain subscribers, such as PEER_STREAM if one is a stream.
 * Queries the peers whose streams the catalog does not list. */
static enum peer_verdict query_peers_for_streams(const struct targets_check *c, slice subject,
                                                 bool knows_cluster)
{
    struct delivery *d = c->delivery;
    enum peer_verdict verdict = PEER_CLIENTS;
    d->depth++; /* The current message's sublist result must stay valid. */
    const struct sublist_result *r = delivery_match(d, c->principal->account, subject);
    for (uint32_t i = 0; verdict != PEER_STREAM && i < r->plain_count; i++) {
        const struct sub *s = r->plain[i];
        if (is_catch_all_subscription(sub_subject(s), subject) || is_sub_in_senders_leaf_cluster(c, s))
            continue;
        enum peer_verdict one = delivery_kind(s) == DELIVERY_SERVICE ? PEER_UNKNOWN : PEER_CLIENTS;
        if (delivery_kind(s) >= DELIVERY_ROUTE) {
            /* The catalog knows no streams beyond leaf links, and a gateway may hide one, so ask the peer. */
            const bool is_in_catalog = knows_cluster && !delivery_is_sub_on_leaf_node(s);
            if (!is_in_catalog || ((const struct delivery_peer *)s->target)->kind == DELIVERY_GATEWAY)
                one = peer_streams_classify_sub(d, c->principal->account, s, c->can_wait);
            one = is_in_catalog && one == PEER_UNKNOWN ? PEER_CLIENTS : one;
        }
        verdict = one > verdict ? one : verdict;
    }
    d->depth--;
    return verdict;
}

/* Returns whether a subscriber of the subject may be a stream that is not in the catalog. If all of these
 * subscribers lie beyond one leaf connection of this server, *only is set to that connection. */
static bool may_reach_unknown_stream(const struct targets_check *c, slice subject, bool knows_cluster,
                                     const struct delivery_peer **only)
{
    struct delivery *d = c->delivery;
    bool found = false;
    d->depth++; /* The current message's sublist result must stay valid. */
    const struct sublist_result *r = delivery_match(d, c->principal->account, subject);
    for (uint32_t i = 0; i < r->plain_count; i++) {
        const struct sub *s = r->plain[i];
        const enum delivery_kind kind = delivery_kind(s);
        if (is_catch_all_subscription(sub_subject(s), subject) || is_sub_in_senders_leaf_cluster(c, s) ||
            !(delivery_is_sub_on_leaf_node(s) || kind == DELIVERY_SERVICE ||
              (kind == DELIVERY_ROUTE && !knows_cluster)))
            continue;
        const struct delivery_peer *peer = kind == DELIVERY_LEAF ? (const void *)s->target : NULL;
        *only = !found || *only == peer ? peer : NULL;
        found = true;
    }
    d->depth--;
    return found;
}

static bool are_all_subs_clients_or_of_peer(const struct targets_check *c, struct sub *const *subs,
                                            uint32_t count, const struct delivery_peer *peer)
{
    bool are = true;
    for (uint32_t i = 0; are && i < count; i++)
        are = delivery_kind(subs[i]) <= DELIVERY_MQTT || (const void *)subs[i]->target == peer ||
              is_sub_in_senders_leaf_cluster(c, subs[i]);
    return are;
}

static bool request_goes_only_to_peer(const struct targets_check *c, const struct delivery_peer *peer)
{
    struct delivery *d = c->delivery;
    d->depth++;
    const struct sublist_result *r = delivery_match(d, c->principal->account, c->subject);
    bool does = r->plain_count + r->group_count > 0 &&
                are_all_subs_clients_or_of_peer(c, r->plain, r->plain_count, peer);
    for (uint32_t i = 0; does && i < r->group_count; i++)
        does = are_all_subs_clients_or_of_peer(c, r->groups[i].members, r->groups[i].count, peer);
    d->depth--;
    return does && !atomic_load_explicit(&d->host->gateways_optimistic, memory_order_relaxed);
}

/* A subject from a JSON body may contain any byte, which a peer could misread in a protocol line. */
static bool is_subject_safe_in_protocol_line(slice pattern)
{
    for (size_t i = 0; i < pattern.len; i++) {
        if (pattern.ptr[i] <= ' ')
            return false;
    }
    return true;
}

/* Adds the target to those that the peer must check, and returns whether the peer will do so. */
static bool refer_target_to_peer(const struct targets_check *c, slice pattern,
                                 const struct delivery_peer *peer)
{
    struct targets_referral *r = c->referral;
    if (r == NULL || peer == NULL || !peer->checks_referred || !request_goes_only_to_peer(c, peer))
        return false;
    struct codec_out out = codec_out_on(r->names + r->len, sizeof r->names - r->len);
    if (r->count > 0)
        codec_out_byte(&out, ' ');
    codec_out_put(&out, SLICE_LIT(PEERS_REFERRED));
    codec_out_put(&out, pattern);
    if (!codec_out_ok(&out))
        return false;
    r->to = peer;
    r->count++;
    r->len += out.len;
    return true;
}

/* Returns a refusal text if a stream on another server may store the subject, or NULL. If that is unknown,
 * only JetStream requests are refused, so that a Go server's subscribers do not block ordinary replies. */
static const char *check_no_remote_stream_captures(struct targets_check *c, slice pattern, bool by_jetstream,
                                                   bool knows_cluster)
{
    const struct delivery_peer *only = NULL;
    if (by_jetstream && may_reach_unknown_stream(c, pattern, knows_cluster, &only)) {
        if (!is_subject_safe_in_protocol_line(pattern))
            return "it is no subject";
        if (refer_target_to_peer(c, pattern, only))
            return NULL;
    }
    const enum peer_verdict verdict = query_peers_for_streams(c, pattern, knows_cluster);
    c->must_wait |= verdict == PEER_PENDING && c->can_wait;
    /* For MQTT (`referral` is NULL), PEER_PENDING passes. It occurs only when a will or a released QoS 2
     * message is checked a second time, and a refusal would then lose the message. */
    return verdict == PEER_STREAM || (verdict == PEER_PENDING && c->referral != NULL) ||
                   (by_jetstream && verdict != PEER_CLIENTS)
               ? "a stream on another server may capture it"
               : NULL;
}

/* Returns a refusal text if a stream or service import would capture the subject, or NULL. For a message from
 * a leaf node, which checks its own clients, this server queries other servers for their streams only if the
 * leaf node has requested that in a referral. */
static const char *describe_what_captures_subject(struct targets_check *c, slice pattern, bool by_jetstream)
{
    struct delivery_host *h = c->delivery->host;
    if (overlaps_service_import(c->share, pattern, false))
        return "a service import takes it";
    const enum delivery_capture capture = h->captures(h, c->principal->account->name, pattern);
    if (capture == DELIVERY_CAPTURED)
        return "a stream captures it";
    return !c->skips_peers && (c->leaf_subject.len == 0 || c->sender != NULL)
               ? check_no_remote_stream_captures(c, pattern, by_jetstream, capture == DELIVERY_NOT_CAPTURED)
               : NULL;
}

static bool may_receive_on(struct targets_check *c, const char *what, slice pattern, slice queue,
                           bool by_jetstream, bool administers)
{
    pattern = reply_prefix_strip(pattern);
    if (pattern.len == 0 || is_own_inbox(c, pattern) ||
        targets_user_may_forward_to(c, what, pattern, administers))
        return true;
    if (!may_subscribe(c, pattern, queue))
        return permissions_find_deny(c->permissions, true, pattern, false).len == 0 &&
               !permissions_publish_all(c->permissions, pattern) &&
               targets_refuse(c, what, pattern, TARGETS "it needs an entry in %s that covers it",
                              c->targets == TARGETS_STRICT && !slice_starts(pattern, SLICE_LIT("_INBOX"))
                                  ? "publish, or in both subscribe and reply_subjects,"
                                  : "subscribe or publish");
    if (c->targets == TARGETS_STRICT)
        return !permissions_publish_all(c->permissions, pattern) &&
               targets_refuse(c, what, pattern, TARGETS "it needs an entry in publish or reply_subjects");
    const char *taker = describe_what_captures_subject(c, pattern, by_jetstream);
    return taker == NULL ||
           targets_refuse(c, what, pattern, TARGETS "%s, so it needs an entry in publish or reply_subjects",
                          taker);
}

bool targets_user_may_deliver_to(struct targets_check *c, const char *what, slice pattern, slice queue,
                                 bool administers)
{
    return may_receive_on(c, what, pattern, queue, true, administers);
}

/* A subscriber sees a consumer's message under its stored subject, and takes it for a message that has just
 * been published there. So the right to publish to a subject does not let a user with grants consume to it.
 */
bool targets_may_receive_deliveries_on(struct targets_check *c, const char *what, slice subject)
{
    subject = reply_prefix_strip(subject);
    return subject.len == 0 || !permissions_have_grants(c->permissions) || is_own_inbox(c, subject) ||
           targets_refuse(c, what, subject,
                          "with grants, a consumer delivers only to inboxes and reply_subjects of its user");
}

/* The account's mappings apply to what a responder publishes. */
static bool may_receive_mapped(void *check, slice subject)
{
    return may_receive_on(check, "mapped reply", subject, SLICE_EMPTY, false, false);
}

static bool is_mapped(const struct share *share, slice pattern)
{
    slice source;
    for (size_t i = 0; (source = account_mappings_source(share->mappings, i)).len > 0; i++) {
        if (codec_subject_collide(source, pattern))
            return true;
    }
    return false;
}

/* For an _INBOX subject this returns true without looking for a stream that captures it, because a user with
 * a deny list can neither store inbox messages nor read stored ones. */
bool targets_reach_only_clients(struct targets_check *c, slice subject)
{
    subject = reply_prefix_strip(subject);
    return subject.len == 0 || slice_starts(subject, SLICE_LIT("_INBOX")) ||
           (subject.ptr[0] != '$' && !api_guard_is_inbox(subject) && codec_subject_is_valid(subject) &&
            (c->share == NULL || !is_mapped(c->share, subject)) &&
            describe_what_captures_subject(c, subject, true) == NULL);
}

bool targets_is_referral_allowed(struct targets_check *c, const struct origin *from, const struct message *m)
{
    const char *taker = NULL;
    slice target = SLICE_EMPTY;
    c->share = account_share(c->principal->account);
    c->subject = m->subject;
    c->sender = from->self;
    for (size_t i = 0; taker == NULL && i < from->group_count; i++) {
        if (!slice_starts(from->groups[i], SLICE_LIT(PEERS_REFERRED)))
            continue;
        target = slice_from(from->groups[i], sizeof PEERS_REFERRED - 1);
        taker = !codec_subject_is_valid(target) ? "it is no subject"
                : c->share != NULL && is_mapped(c->share, target)
                    ? "a mapping takes it"
                    : describe_what_captures_subject(c, target, true);
    }
    c->sender = NULL;
    return taker == NULL ||
           targets_refuse(c, "reply or deliver subject", target,
                          TARGETS "%s, so the requester needs an entry in publish or reply_subjects", taker);
}

/* Returns whether the user may use every reply subject that matches `text` followed by `wildcard`, which is
 * '>', '*' or 0 for none. If so, it stores that pattern in the principal's reply_memo. */
static bool cache_allowed_replies(struct targets_check *c, slice text, char wildcard, uint64_t stamp)
{
    struct reply_memo memo = {.stamp = stamp, .len = (uint8_t)text.len, .wildcard = wildcard};
    if (text.len >= sizeof memo.text)
        return false;
    memcpy(memo.text, text.ptr, text.len);
    memo.text[text.len] = (uint8_t)wildcard;
    const slice pattern = slice_make(memo.text, text.len + (wildcard != 0));
    memo.is_own_inbox =
        c->targets == TARGETS_UNCHECKED || is_own_inbox(c, pattern) ||
        (!permissions_have_grants(c->permissions) && targets_user_may_forward_to(c, "", pattern, false));
    if ((!memo.is_own_inbox && !may_receive_on(c, "", pattern, SLICE_EMPTY, false, false)) ||
        is_mapped(c->share, pattern) || overlaps_service_import(c->share, pattern, false))
        return false;
    struct principal *p = c->principal;
    struct delivery_host *h = c->delivery->host;
    if (!memo.is_own_inbox && c->leaf_subject.len == 0)
        memo.unknown_links = (uint16_t)(1u << DELIVERY_GATEWAY |
                                        (h->captures(h, p->account->name, pattern) != DELIVERY_NOT_CAPTURED
                                             ? 1u << DELIVERY_ROUTE
                                             : 0));
    if (p->reply_memo == NULL)
        p->reply_memo = must_malloc(sizeof memo);
    *p->reply_memo = memo;
    return true;
}

/* Caches the widest allowed pattern around a reply subject, because a client's next reply subjects differ
 * only at the end. */
static void cache_widest_reply_pattern(struct targets_check *c, slice reply)
{
    /* Users with grants may pull only to their own inboxes, so no other reply subject is cached for them. */
    const bool needs_inbox = permissions_have_grants(c->permissions);
    if (c->skips_memo || c->share == NULL || reply.ptr[0] == '$' || permissions_reserved_reply(reply) ||
        !codec_subject_is_literal(reply) || (needs_inbox && !is_own_inbox(c, reply)) ||
        targets_reply_memo_covers(c->delivery, c->principal->reply_memo, c->share, reply))
        return;
    const uint64_t stamp = targets_reply_memo_generation(c->delivery, c->share);
    size_t end = 0, tokens = 0;
    for (size_t i = 0; i < reply.len; i++) {
        if (reply.ptr[i] != '.')
            continue;
        end = i + 1;
        if (++tokens <= MEMO_TOKENS && (!needs_inbox || slice_starts(reply, SLICE_LIT("_INBOX"))) &&
            cache_allowed_replies(c, slice_first(reply, end), '>', stamp))
            return;
    }
    if (end == 0 || needs_inbox || !cache_allowed_replies(c, slice_first(reply, end), '*', stamp))
        (void)cache_allowed_replies(c, reply, 0, stamp); /* An uncached reply subject is checked again. */
}

/* Returns whether `reply` is the message's own subject, or the reply subject of a request that the user has
 * received. */
static bool is_reply_own_or_received_subject(struct targets_check *c, slice reply, bool by_jetstream)
{
    struct outbox *o = &c->conn->out;
    const int64_t now = c->conn->loop->now;
    return slice_eq(reply, c->subject) || principal_may_respond(c->principal, o, reply, now, false) ||
           (slice_starts(reply, SLICE_LIT("_INBOX")) &&
            principal_may_forward_reply_subject(c->principal, o, reply, now, false) &&
            describe_what_captures_subject(c, reply, by_jetstream) == NULL &&
            principal_may_forward_reply_subject(c->principal, o, reply, now, c->is_last));
}

bool targets_user_may_use_reply_subject(struct targets_check *c, slice reply, bool by_jetstream)
{
    if (reply.len == 0)
        return true;
    if (c->targets != TARGETS_UNCHECKED) {
        if (c->targets == TARGETS_DEFAULT && !is_own_inbox(c, reply) &&
            is_reply_own_or_received_subject(c, reply, by_jetstream))
            return true;
        const struct reply_memo *k = c->principal->reply_memo;
        if (!by_jetstream && targets_reply_memo_covers(c->delivery, k, c->share, reply) &&
            (c->skips_peers || query_peers_for_streams(
                                   c, reply, (k->unknown_links & 1u << DELIVERY_ROUTE) == 0) <= PEER_UNKNOWN))
            return true;
        if (!may_receive_on(c, "reply", reply, SLICE_EMPTY, by_jetstream, false))
            return false;
        c->refusal[0] = '\0';
        if (c->share != NULL && is_mapped(c->share, reply) &&
            !account_mappings_all(c->share->mappings, reply, may_receive_mapped, c))
            return c->refusal[0] == '\0' && targets_refuse(c, "mapped reply", reply, "it is too long");
    }
    const bool skips_peers = c->skips_peers;
    c->skips_peers = true;
    cache_widest_reply_pattern(c, reply);
    c->skips_peers = skips_peers;
    return true;
}

/* ---- reading ---- */

bool targets_deny_list_allows(struct targets_check *c, const char *what, slice pattern, bool renames)
{
    const struct permissions *p = c->permissions;
    const slice deny = permissions_find_deny_for_stored_subjects(p, pattern, !renames);
    if (deny.len > 0)
        return targets_refuse(c, what, pattern, READS "subscribe has the deny entry \"%.*s\"",
                              LOG_SLICE(deny));
    return !permissions_have_deny_for_user_data(p) || !permissions_has_reply_rule_for(p, pattern) ||
           targets_refuse(c, what, pattern,
                          READS "a user with deny entries may not store its reply_subjects");
}

static bool may_subscribe_to_all(const struct permissions *p, slice pattern)
{
    return permissions_subscribe(p, pattern, SLICE_EMPTY) &&
           !permissions_needs_filter(p, pattern, SLICE_EMPTY);
}

/* Returns whether the pattern matches inboxes that the user may not read. Libraries put a random token after
 * the inbox prefix, so a leading wildcard matches inboxes only if another wildcard follows. */
static bool matches_other_users_inboxes(const struct targets_check *c, slice pattern)
{
    char text[SUBJECT_MAX];
    struct codec_out inboxes = codec_out_on(text, sizeof text);
    if (api_guard_is_inbox(pattern) || slice_starts(pattern, SLICE_LIT("_GR_.")))
        return permissions_inbox_may_be_foreign(c->permissions, pattern) ||
               !may_subscribe(c, pattern, SLICE_EMPTY);
    const slice rest = slice_eq_str(pattern, ">") ? pattern : slice_from(pattern, 2);
    if (!permissions_begins_with_wildcard(pattern) || !permissions_begins_with_wildcard(rest))
        return false;
    codec_out_put(&inboxes, SLICE_LIT("_INBOX."));
    codec_out_put(&inboxes, rest);
    return !codec_out_ok(&inboxes) ||
           permissions_inbox_may_be_foreign(c->permissions, codec_out_slice(&inboxes)) ||
           !may_subscribe(c, codec_out_slice(&inboxes), SLICE_EMPTY);
}

bool targets_user_may_copy_from(struct targets_check *c, const char *what, slice pattern, bool renames,
                                bool administers)
{
    const struct permissions *p = c->permissions;
    if (matches_other_users_inboxes(c, pattern))
        return targets_refuse(c, what, pattern,
                              READS
                              "it includes inboxes, so it needs an entry in subscribe for that prefix of "
                              "inboxes, or a user who may subscribe to everything");
    if (!targets_deny_list_allows(c, what, pattern, renames))
        return false;
    if (c->reads == TARGETS_STRICT)
        return (codec_subject_is_valid(pattern) && may_subscribe_to_all(p, pattern)) ||
               targets_refuse(c, what, pattern, READS "it needs an entry in subscribe that covers it");
    if (administers || !permissions_exceeds_allow(p, pattern, SLICE_EMPTY) ||
        (permissions_publish_allow_covers(p, pattern) &&
         permissions_find_deny(p, true, pattern, permissions_begins_with_wildcard(pattern)).len == 0))
        return true;
    return targets_refuse(c, what, pattern, READS "it needs an entry in subscribe or publish that covers it");
}
