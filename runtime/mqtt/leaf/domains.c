/* Tracks the domain or site of a leaf connection's peer, and filters the MQTT traffic that the peer gets. */
#include "account/mapping.h"
#include "account/share.h"
#include "base/duration.h"
#include "fabric/leaf/leaf_private.h"
#include "mqtt/delivery/bridge.h"
#include "mqtt/delivery/edge.h"
#include "mqtt/leaf/leaf.h"
#include "store/format/hash.h"

#include <ctype.h>
#include <midge/headers.h>
#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>

#define SITE_KEY    ",\"midge_mqtt_site\":\""
#define STORE_KEY   ",\"midge_mqtt_store\":\""
#define EXTENDS_KEY ",\"midge_mqtt_extends\":\""
/* The subject of the info request for $MQTT_sess, without "$JS." and a domain. */
#define SESSIONS_INFO "API.STREAM.INFO.$MQTT_sess"

/* The subjects of an edge server's streams, and of the PubAcks that show a takeover. */
static const char *const wide_subjects[] = {"$MQTT.msgs.>", "$MQTT.rmsgs.>", "$MQTT.qos2.in.>", "$MQTT.out.>",
                                            "$MQTT.JSA.*.SP.*.*"};

/* Returns whether another account imports this subject of `wide_subjects`. If so, an edge server must keep
 * advertising the whole subject to the hub, because the importer's sessions ask for their filters only in
 * their own account (mqtt/delivery/edge.h). */
static bool is_imported(const struct leaf *f, slice subject)
{
    const struct accounts *all = accounts_now(f->link.params->accounts);
    const struct account *a;
    for (size_t i = 0; (a = accounts_at(all, i)) != NULL; i++) {
        const struct share *share = account_share(a);
        for (size_t k = 0; share != NULL && k < share->stream_count; k++) {
            const struct stream_import *im = share->streams[k].import;
            if (im->exporter == f->principal.account && codec_subject_subset(subject, im->subject))
                return true;
        }
    }
    return false;
}

/* ---- sites ---- */

/* Returns whether the account maps MQTT's JetStream requests, and so uses the streams of another server. */
static bool maps_jetstream_api(const struct account *a)
{
    const struct share *share = account_share(a);
    return share != NULL && share->mappings != NULL &&
           account_mappings_kind(share->mappings, SLICE_LIT("$JS." SESSIONS_INFO)) != MAPPING_KEEPS;
}

static bool has_local_mqtt_streams(const struct leaf *f)
{
    const struct leaf_options *o = &leaf_nodes_of(f)->options;
    for (size_t i = 0; i < o->redirected_account_count; i++) {
        if (slice_eq(o->redirected_accounts[i], f->principal.account->name))
            return false;
    }
    return (o->mqtt_domain.len == 0 || slice_eq(o->mqtt_domain, o->info.domain)) &&
           !maps_jetstream_api(f->principal.account);
}

static bool is_mqtt_site(const struct leaf *f)
{
    const struct leaf_options *o = &leaf_nodes_of(f)->options;
    return (o->mqtt_site ||
            (o->mqtt_cluster_site && f->link.dial != NULL && f->link.peer.spoke && !f->is_extension)) &&
           has_local_mqtt_streams(f);
}

/* Returns whether either end of the connection is a leaf cluster that is an MQTT site. A peer whose cluster
 * name equals its server name is a single server. */
bool leaf_mqtt_is_either_end_site_cluster(const struct leaf *f)
{
    return (leaf_nodes_of(f)->options.mqtt_cluster_site && is_mqtt_site(f)) ||
           (f->link.dial == NULL && f->mqtt.site != 0 && f->cluster[0] != '\0' &&
            strcmp(f->cluster, f->name) != 0);
}

void leaf_mqtt_get_own_domain_hash(const struct leaf *f, char hash[MQTT_NAME_HASH])
{
    const struct leaf_options *o = &leaf_nodes_of(f)->options;
    if (is_mqtt_site(f))
        mqtt_site_hash(o->mqtt_site ? o->info.server_name : o->cluster, hash);
    else
        hash_name8(o->info.domain, hash);
}

/* Returns the domain to which the account maps MQTT's API requests, stored in `out`, or an empty slice. */
static slice find_domain_in_api_mapping(const struct account *a, struct codec_out *out)
{
    slice token, domain;
    if (!maps_jetstream_api(a) ||
        account_mappings_apply(account_share(a)->mappings, SLICE_LIT("$JS." SESSIONS_INFO), 0, out) !=
            MAPPING_DONE ||
        !codec_out_ok(out))
        return SLICE_EMPTY;
    slice rest = codec_out_slice(out);
    return codec_subject_token(&rest, &token) && slice_eq_str(token, "$JS") &&
                   codec_subject_token(&rest, &domain) && slice_eq_str(rest, SESSIONS_INFO)
               ? domain
               : SLICE_EMPTY;
}

/* Returns whether another server stores the sessions of this server's MQTT clients, and writes the hash of
 * the domain that stores them. If the account's default_js_domain is empty, that is a hub without a domain.
 */
static bool find_domain_storing_sessions(const struct leaf *f, char hash[MQTT_NAME_HASH])
{
    const struct leaf_options *o = &leaf_nodes_of(f)->options;
    SCOPED_OUT mapped = {.grow = array_grow_out};
    slice domain = o->mqtt_domain;
    bool is_open = false;
    for (size_t i = 0; i < o->redirected_account_count; i++) {
        if (!slice_eq(o->redirected_accounts[i], f->principal.account->name))
            continue;
        is_open = o->redirected_domains[i].len == 0;
        domain = is_open ? domain : o->redirected_domains[i];
    }
    if (domain.len == 0)
        domain = find_domain_in_api_mapping(f->principal.account, &mapped);
    const bool is_remote = domain.len > 0 ? !slice_eq(domain, o->info.domain) : is_open;
    hash_name8(domain, hash);
    return o->serves_mqtt && is_remote;
}

static void put_hash(struct codec_out *out, const char *key, const char hash[MQTT_NAME_HASH])
{
    out->len -= sizeof "}\r\n" - 1;
    codec_out_put(out, slice_str(key));
    codec_out_put(out, slice_make(hash, MQTT_NAME_HASH));
    codec_out_put(out, SLICE_LIT("\"}\r\n"));
}

/* Returns the hash that follows the key in the JSON text, or 0. */
static uint64_t parse_hash_after_json_key(slice json, const char *key)
{
    const uint8_t *at = memmem(json.ptr, json.len, key, strlen(key));
    const slice rest = at != NULL ? slice_from(json, (size_t)(at - json.ptr) + strlen(key)) : SLICE_EMPTY;
    size_t n = 0;
    while (n < rest.len && isalnum(rest.ptr[n]))
        n++;
    return n == MQTT_NAME_HASH ? get_u64(rest.ptr) : 0;
}

void leaf_mqtt_write_handshake_hash(const struct leaf *f, struct codec_out *out)
{
    char hash[MQTT_NAME_HASH];
    if (is_mqtt_site(f)) {
        leaf_mqtt_get_own_domain_hash(f, hash);
        put_hash(out, SITE_KEY, hash);
    } else if (f->link.dial != NULL && f->link.peer.spoke && find_domain_storing_sessions(f, hash)) {
        put_hash(out, STORE_KEY, hash);
    }
    hash_name8(leaf_nodes_of(f)->options.info.domain, hash);
    if (f->link.dial != NULL && f->is_extension)
        put_hash(out, EXTENDS_KEY, hash);
}

void leaf_mqtt_parse_peer_site(struct leaf *f, slice json)
{
    char own[MQTT_NAME_HASH];
    const uint64_t site = parse_hash_after_json_key(json, SITE_KEY);
    if (site != 0)
        f->mqtt.site = site;
    hash_name8(leaf_nodes_of(f)->options.info.domain, own);
    f->mqtt.is_guest = parse_hash_after_json_key(json, STORE_KEY) == get_u64((const uint8_t *)own);
    if (f->link.dial == NULL)
        f->is_extension = parse_hash_after_json_key(json, EXTENDS_KEY) == get_u64((const uint8_t *)own);
}

static bool is_either_end_an_mqtt_site(const struct leaf *f)
{
    return f->mqtt.site != 0 || is_mqtt_site(f);
}

static bool is_peer_in_own_domain(const struct leaf *f)
{
    return leaf_rules_same_domain(leaf_rules_of(f)) && !is_either_end_an_mqtt_site(f);
}

/* Returns whether the message is a session record, a queue request, a staged QoS 2 message or a PubAck of a
 * JetStream without a domain. Another JetStream without a domain would mistake it for its own. */
static bool is_domainless_session_message(const struct message *m)
{
    char none[MQTT_NAME_HASH];
    slice domain;
    if (!slice_starts(m->subject, SLICE_LIT("$MQTT.")))
        return false;
    hash_name8(SLICE_EMPTY, none);
    if (slice_starts(m->subject, SLICE_LIT("$MQTT.queues.")))
        return slice_starts(slice_from(m->subject, sizeof "$MQTT.queues." - 1),
                            slice_make(none, sizeof none));
    if (slice_starts(m->subject, SLICE_LIT("$MQTT.qos2.in.")))
        return !codec_headers_get_unchecked(m->hdr, SLICE_LIT("Nmqtt-Domain"), &domain) ||
               slice_eq(domain, slice_make(none, sizeof none));
    if (codec_subject_matches(SLICE_LIT("$MQTT.JSA.*.SP.>"), m->subject) ||
        codec_subject_matches(SLICE_LIT("$MQTT.JSA.*.MS.>"), m->subject) ||
        codec_subject_matches(SLICE_LIT("$MQTT.JSA.*.MM.>"), m->subject))
        return slice_starts(m->data, SLICE_LIT("{\"stream\"")) &&
               memmem(m->data.ptr, m->data.len, "\"domain\"", sizeof "\"domain\"" - 1) == NULL;
    return codec_subject_matches(SLICE_LIT("$MQTT.sess.*"), m->subject) ||
           slice_starts(m->subject, SLICE_LIT("$MQTT.sess.$share."));
}

/* ---- forwarding queues ---- */

/* Returns the name that distinguishes a hub without a domain from the account's other hubs, or an empty
 * slice. The first hub needs none, so it keeps its queue if it is renamed or remotes are added. */
static slice alias_for_hub_without_domain(const struct leaf *f, slice domain)
{
    const char *name = f->cluster[0] != '\0' ? f->cluster : f->name;
    const bool needs_one = f->link.dial != NULL && ((const struct leaf_dial *)f->link.dial)->is_further_hub &&
                           domain.len == 0 && f->mqtt.site == 0;
    return needs_one && strcmp(name, f->server_id) != 0 ? slice_str(name) : SLICE_EMPTY;
}

/* Names the peer's forwarding queue. Leaf nodes with no domain or site get none, as they would share it. */
void leaf_mqtt_set_domain(struct leaf *f, slice domain)
{
    const struct leaf_options *o = &leaf_nodes_of(f)->options;
    char own[MQTT_NAME_HASH], hash[MQTT_NAME_HASH];
    leaf_mqtt_get_own_domain_hash(f, own);
    if (leaf_rules_of(f) != NULL) /* A later INFO changes only the permissions. */
        return;
    const slice alias = alias_for_hub_without_domain(f, domain);
    if (alias.len > 0)
        mqtt_site_hash(alias, hash);
    else
        hash_name8(domain, hash);
    const uint64_t peer = f->mqtt.site != 0 ? f->mqtt.site : get_u64((const uint8_t *)hash);
    const bool dialler_has_name = f->link.dial != NULL ? is_mqtt_site(f) || o->info.domain.len > 0
                                                       : f->mqtt.site != 0 || domain.len > 0;
    f->mqtt.neighbour = dialler_has_name && peer != get_u64((const uint8_t *)own) ? peer : 0;
    f->mqtt.has_alias = f->mqtt.neighbour != 0 && alias.len > 0;
}

bool leaf_mqtt_get_peer_domain_hash(const struct leaf *f, char hash[MQTT_NAME_HASH])
{
    put_u64((uint8_t *)hash, f->mqtt.neighbour);
    return hash[0] != '\0';
}

bool leaf_mqtt_get_unaliased_peer_hash(const struct leaf *f, char hash[MQTT_NAME_HASH])
{
    if (!f->mqtt.has_alias)
        return leaf_mqtt_get_peer_domain_hash(f, hash);
    hash_name8(SLICE_EMPTY, hash);
    return true;
}

static slice format_subject_of_domain_leader(const char hash[MQTT_NAME_HASH], char out[MQTT_MARKER_MAX])
{
    snprintf(out, MQTT_MARKER_MAX, MQTT_DOMAINS "%.8s", hash);
    return slice_str(out);
}

static bool is_own_domain(const struct leaf *f, slice hash)
{
    char own[MQTT_NAME_HASH];
    leaf_mqtt_get_own_domain_hash(f, own);
    return slice_eq(hash, slice_make(own, sizeof own));
}

/* Returns whether the peer can read a forwarding queue, which its $MQTT_msgs shows by subscribing to
 * MQTT_DOMAINS. An existing queue proves nothing: an older or Go server may have replaced its reader. */
static bool peer_can_read_forwarding_queue(struct leaf *f, struct delivery *d)
{
    char hash[MQTT_NAME_HASH], room[MQTT_MARKER_MAX];
    leaf_mqtt_get_unaliased_peer_hash(f, hash);
    const slice subject = format_subject_of_domain_leader(hash, room);
    if (!f->mqtt.peer_follows) {
        const struct sublist_result *r = delivery_match_while_delivering(d, f->principal.account, subject);
        for (uint32_t i = 0; i < r->plain_count; i++) {
            if (leaf_of_sub(r->plain[i]) == f && slice_eq(sub_subject(r->plain[i]), subject))
                f->mqtt.peer_follows = true;
        }
    }
    return f->mqtt.peer_follows && !leaf_denies_mqtt_queues(f, d);
}

static bool peer_reads_forwarding_queue(struct leaf *f, struct delivery *d, slice reply)
{
    char hash[MQTT_NAME_HASH];
    return leaf_mqtt_get_peer_domain_hash(f, hash) &&
           mqtt_has_marker_subscription(d, f->principal.account, MQTT_TARGET_DOMAIN, hash, reply) &&
           peer_can_read_forwarding_queue(f, d);
}

/* Returns false if $MQTT_msgs has no leader on this side, or in a hub whose JetStream this server extends.
 * Returns true if deliveries are nested too deeply to look. */
static bool may_local_msgs_stream_have_leader(const struct leaf *f, struct delivery *d)
{
    bool found = false;
    if (d->depth + 1 >= DELIVERY_DEPTH_MAX || mqtt_msgs_has_leader(d, f->principal.account))
        return true;
    const struct sublist_result *r =
        delivery_match_while_delivering(d, f->principal.account, SLICE_LIT("$MQTT.msgs._"));
    for (uint32_t i = 0; !found && i < r->plain_count; i++) {
        const struct leaf *hub = leaf_of_sub(r->plain[i]);
        found = hub != NULL && hub->is_extension && slice_eq_str(sub_subject(r->plain[i]), "$MQTT.msgs.>");
    }
    return found;
}

/* Returns whether this side's $MQTT_msgs is unreachable, because this server is cut off from the hub whose
 * JetStream it extends. The stream then cannot announce its forwarding queue for the peer of `f`. A write
 * must still not go to that peer directly: the publisher retries until the stream is back, and the queue
 * would then give the peer a second copy. */
static bool is_own_msgs_stream_unreachable(struct leaf *f, struct delivery *d, const struct origin *from,
                                           slice reply)
{
    return f->mqtt.bridge.state != LEAF_BRIDGE_NONE && from->from <= FROM_INTERNAL &&
           mqtt_parse_publisher_id_and_number(reply).len > 0 &&
           leaf_may_extend_hub_jetstream(leaf_nodes_of(f)) && has_local_mqtt_streams(f) &&
           !may_local_msgs_stream_have_leader(f, d);
}

/* Returns whether to drop an MQTT_HELLO instead of sending it to the peer. It is sent only if it comes from
 * this domain's $MQTT_msgs, and the peer can read forwarding queues or shares this JetStream. */
static bool should_drop_leader_announcement(struct leaf *f, struct delivery *d, slice from_domain)
{
    char hash[MQTT_NAME_HASH];
    return !is_own_domain(f, from_domain) ||
           (leaf_mqtt_get_peer_domain_hash(f, hash) ? !peer_can_read_forwarding_queue(f, d)
                                                    : !leaf_shares_jetstream(d, &f->link.peer));
}

/* Returns true if a request to a forwarding queue must not go to this peer. Only the peer whose hash the
 * request names gets it, as several peers may have no domain. In two cases the request must also come from
 * this connection's bridge: if the peer is a hub with an alias, and if this server's cluster is a site. */
static bool should_drop_queue_request(struct leaf *f, struct delivery *d, const struct origin *from,
                                      slice domain)
{
    char hash[MQTT_NAME_HASH];
    if (!leaf_mqtt_get_unaliased_peer_hash(f, hash))
        return !leaf_shares_jetstream(d, &f->link.peer);
    const bool needs_bridge =
        f->mqtt.has_alias || (is_mqtt_site(f) && leaf_nodes_of(f)->options.mqtt_cluster_site);
    return !slice_eq(domain, slice_make(hash, sizeof hash)) ||
           (needs_bridge && from->self != &f->mqtt.bridge.service);
}

static bool handle_peer_leader_announcement(struct leaf *f, struct delivery *d, const struct message *m)
{
    char hash[MQTT_NAME_HASH], room[MQTT_MARKER_MAX];
    struct message_sizes sizes;
    if (!leaf_mqtt_get_peer_domain_hash(f, hash) || !slice_eq(m->data, slice_make(hash, sizeof hash)))
        return !is_peer_in_own_domain(f);
    leaf_mqtt_get_own_domain_hash(f, hash);
    struct message greeting = {.subject = format_subject_of_domain_leader(hash, room), .data = m->data};
    message_sizes(&greeting, &sizes);
    delivery_publish_inside(d, &(struct origin){.from = FROM_INTERNAL}, f->principal.account, &greeting);
    return true;
}

/* ---- interest ---- */

/* Returns whether interest in the subject may cross only a connection that extends a hub's JetStream
 * (fabric/leaf/leaf_extension.c). That holds for bridges, and for markers other than MQTT_TARGET_ACCOUNT. */
static bool needs_shared_jetstream(slice subject)
{
    return slice_starts(subject, SLICE_LIT(MQTT_BRIDGES)) ||
           mqtt_bridge_name_in_subject(subject, MQTT_BRIDGE_OUT).len > 0 ||
           (slice_starts(subject, SLICE_LIT(MQTT_FORWARDED)) &&
            !slice_starts(subject, SLICE_LIT(MQTT_FORWARDED "a")));
}

static bool may_share_sessions_with_peer(const struct leaf *f)
{
    return !leaf_withholds_mqtt_state(f, delivery_on(f->link.params->delivery, f->link.conn.loop),
                                      SLICE_LIT(MQTT_HELLO), SLICE_EMPTY);
}

/* If the leaf user may not use the JetStream API, the two ends may share MQTT sessions only once the system
 * account has connected too. This polls for that, and then closes the connection, because only a reconnect
 * makes the peer resend the interest that leaf_mqtt_refuses_interest has refused. */
static void reconnect_once_sessions_allowed(void *leaf)
{
    struct leaf *f = leaf;
    struct net_loop *l = f->link.conn.loop;
    if (may_share_sessions_with_peer(f))
        link_close(&f->link, "Client Closed");
    else
        net_arm(l, &f->hub_timer, l->now + NS_PER_SECOND, reconnect_once_sessions_allowed, f);
}

bool leaf_mqtt_refuses_interest(struct leaf *f, slice subject)
{
    if (!needs_shared_jetstream(subject) || (f->is_extension && may_share_sessions_with_peer(f)))
        return false;
    if (f->is_extension)
        reconnect_once_sessions_allowed(f);
    return true;
}

static bool should_hide_interest_from_peer(const struct leaf *f, slice subject)
{
    if (slice_starts(subject, SLICE_LIT(MQTT_FORWARDED)))
        return !is_peer_in_own_domain(f);
    if (slice_starts(subject, SLICE_LIT(MQTT_DOMAINS)))
        return !is_own_domain(f, slice_from(subject, sizeof MQTT_DOMAINS - 1));
    /* A leaf node that sees this subscription of the hub waits for sync replies. So it is hidden if the
     * permissions would withhold them. */
    if (slice_eq_str(subject, MQTT_SYNC "hub"))
        return !leaf_rules_to_peer(leaf_rules_of(f), subject, SLICE_EMPTY, SLICE_EMPTY);
    if (!leaf_nodes_of(f)->options.mqtt_edge || f->mqtt.peer_serves || is_peer_in_own_domain(f))
        return false;
    for (size_t i = 0; i < countof(wide_subjects); i++) {
        if (slice_eq_str(subject, wide_subjects[i]))
            return !is_imported(f, subject);
    }
    return false;
}

uint64_t leaf_mqtt_sub_count_to_advertise(const struct leaf *f, slice subject, slice queue, uint64_t count)
{
    if (count == 0 && queue.len == 0)
        count = leaf_bridge_advertises(f, subject);
    if (count == 0 || (!f->is_extension && needs_shared_jetstream(subject)))
        return 0;
    return queue.len == 0 && should_hide_interest_from_peer(f, subject) ? 0 : count;
}

/* ---- messages ---- */

/* Detects that the peer serves MQTT sessions from this edge server's streams, and then advertises their wide
 * subjects. Each login saves a session record, and a server with connected sessions pings their queues. */
static void detect_peer_storing_sessions_here(struct leaf *f, const struct message *m)
{
    const struct leaf_options *o = &leaf_nodes_of(f)->options;
    char hash[8];
    slice rest = slice_from(m->subject, sizeof "$MQTT." - 1), kind, owner;
    if (!o->mqtt_edge || f->mqtt.peer_serves || !slice_starts(m->subject, SLICE_LIT("$MQTT.")) ||
        !codec_subject_token(&rest, &kind) || !codec_subject_token(&rest, &owner))
        return;
    if (slice_eq_str(kind, "queues")) {
        hash_name8(o->info.domain, hash);
        f->mqtt.peer_serves = slice_eq(owner, slice_make(hash, sizeof hash)) && slice_eq_str(rest, "ping");
    } else {
        f->mqtt.peer_serves = slice_eq_str(kind, "sess") && slice_eq(owner, o->info.domain);
    }
    for (size_t i = 0; f->mqtt.peer_serves && i < countof(wide_subjects); i++)
        leaf_advertise(f, slice_str(wide_subjects[i]));
}

bool leaf_mqtt_must_drop(struct leaf *f, struct delivery *d, const struct origin *from,
                         const struct message *m)
{
    char node[8];
    if (slice_eq_str(m->subject, MQTT_HELLO))
        return should_drop_leader_announcement(f, d, m->data);
    if (mqtt_domain_of_queue_request(m->subject, m->reply).len > 0)
        return should_drop_queue_request(f, d, from, mqtt_domain_of_queue_request(m->subject, m->reply));
    /* A peer that may not use forwarding queues gets stored messages directly. A queue that it opened earlier
     * would deliver them a second time. */
    if (slice_starts(m->subject, SLICE_LIT(LEAF_MQTT_DELIVERY)) && leaf_denies_mqtt_queues(f, d))
        return true;
    if (mqtt_topic_of_stored_subject(m->subject).len > 0)
        return peer_reads_forwarding_queue(f, d, m->reply) ||
               is_own_msgs_stream_unreachable(f, d, from, m->reply) ||
               (slice_starts(m->hdr, SLICE_LIT(MQTT_SYNCED_HEAD)) && !is_peer_in_own_domain(f));
    if (is_domainless_session_message(m) && is_either_end_an_mqtt_site(f) &&
        !leaf_shares_jetstream(d, &f->link.peer))
        return true;
    if (slice_starts(reply_prefix_strip(m->subject), SLICE_LIT(MQTT_SYNC))) {
        hash_name8(slice_str(f->name), node);
        return from->from != FROM_INTERNAL ||
               !slice_starts(slice_from(m->subject, sizeof MQTT_SYNC - 1), slice_make(node, sizeof node));
    }
    return slice_starts(m->hdr, SLICE_LIT(MQTT_SYNCED_HEAD)) &&
           slice_starts(m->subject, SLICE_LIT("$MQTT.rmsgs.")) && !is_peer_in_own_domain(f);
}

/* A sync message has not been checked against the allow lists under its own subject. So only MQTT's sync
 * service gets it, and no mapping, client or other server. */
bool leaf_mqtt_consume_hello_or_sync(struct leaf *f, struct delivery *d, struct origin *from,
                                     struct message *m)
{
    if (slice_eq_str(m->subject, MQTT_HELLO))
        return handle_peer_leader_announcement(f, d, m);
    detect_peer_storing_sessions_here(f, m);
    if (!slice_starts(reply_prefix_strip(m->subject), SLICE_LIT(MQTT_SYNC)))
        return false;
    const struct sublist_result *r = delivery_match(d, f->principal.account, m->subject);
    for (uint32_t i = 0; i < r->plain_count; i++) {
        struct delivery_service *s = (struct delivery_service *)r->plain[i]->target;
        if (delivery_kind(r->plain[i]) == DELIVERY_SERVICE &&
            slice_starts(sub_subject(r->plain[i]), SLICE_LIT(MQTT_SYNC)) && !s->traces)
            s->take(s, d, from, m); /* The test for `traces` excludes streams. */
    }
    return true;
}

/* A server that hosts no stream needs no warning: it keeps its sessions beyond the link, and its publishers
 * wait for that store. */
static void warn_that_peer_sessions_miss_messages(struct leaf *f)
{
    size_t at = 0;
    if (f->at == NULL || f->link.conn.loop->stopping ||
        peer_reads_forwarding_queue(f, delivery_on(f->link.params->delivery, f->link.conn.loop),
                                    SLICE_EMPTY) ||
        f->principal.account->streams == 0 || f->is_extension ||
        (is_peer_in_own_domain(f) && leaf_nodes_of(f)->options.info.domain.len > 0))
        return;
    for (const struct sub *sub; (sub = sid_map_next(&f->subs, &at)) != NULL;) {
        if (slice_starts(sub_subject(sub), SLICE_LIT("$MQTT.msgs."))) {
            link_log(&f->link, LOG_WRN,
                     "MQTT sessions beyond this link miss the QoS 1 and 2 messages of this side until it is "
                     "back, and those in flight. To lose none, forward them through a stream: see "
                     "docs/mqtt-websocket.md");
            return;
        }
    }
}

void leaf_mqtt_close(struct leaf *f)
{
    warn_that_peer_sessions_miss_messages(f);
    leaf_bridge_withdraw_offer(f);
}
