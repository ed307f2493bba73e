/* Forwards messages over a leaf connection, in both directions: docs/spec/fabric.md 5.5.1 and 5.6. */
#include "fabric/link/frame.h"
#include "delivery/stamp.h"
#include "account/mapping.h"
#include "account/reply_prefix.h"
#include "delivery/api_guard.h"
#include "delivery/peers.h"
#include "delivery/targets.h"
#include "delivery/withheld.h"
#include "fabric/leaf/leaf_private.h"
#include "fabric/link/traced.h"

#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>

/* Returns whether the subject may be part of a train. Subjects with special handling begin with $ or _. */
static bool is_application_subject(slice subject)
{
    return subject.len > 0 && subject.ptr[0] != '$' && subject.ptr[0] != '_';
}

/* ---- to the peer ---- */

static bool has_single_inbox_subscription(const struct leaf *f, struct sub *const *subs, uint32_t count)
{
    bool found = false;
    for (uint32_t i = 0; !found && i < count; i++)
        found = leaf_of_sub(subs[i]) == f && permissions_is_single_inbox_pattern(sub_subject(subs[i]));
    return found;
}

/* Returns whether the subject may be another user's inbox, and all of the peer's matching subscriptions are
 * too broad to be allowed to receive it (permissions_inbox_may_be_foreign). */
static bool must_withhold_inbox(struct delivery *d, struct leaf *f, struct account *a, slice subject)
{
    if (!permissions_inbox_may_be_foreign(leaf_rules_user(leaf_rules_of(f)), subject) ||
        !slice_starts(reply_prefix_strip(subject), SLICE_LIT("_INBOX")) ||
        (leaf_hardening(f)->ignore_reads && !permissions_have_grants(leaf_rules_user(leaf_rules_of(f)))))
        return false;
    const struct sublist_result *r = delivery_match_while_delivering(d, a, subject);
    bool found = has_single_inbox_subscription(f, r->plain, r->plain_count);
    for (uint32_t i = 0; !found && i < r->group_count; i++)
        found = has_single_inbox_subscription(f, r->groups[i].members, r->groups[i].count);
    return !found;
}

/* Permissions are checked only for the first queue group, as delivery_ops.accepts has allowed each one. */
bool leaf_peer_may_receive(struct delivery *d, struct account *a, const struct delivery_frame *to,
                           const struct message *m)
{
    struct leaf *f = leaf_of(link_of_peer(to->peer));
    slice topic = leaf_rules_topic(m);
    slice queue = to->group_count > 0 ? to->groups[0] : SLICE_EMPTY;
    bool allowed = !leaf_withholds_mqtt_state(f, d, m->subject, topic) &&
                   !must_withhold_inbox(d, f, a, m->subject) &&
                   leaf_may_get(f, m->subject, queue, topic, d->loop->now);
    if (!allowed)
        leaf_withhold(f, d, a, m->subject, queue, topic);
    return allowed && !leaf_withholds_delivery(f, d, a, m);
}

bool leaf_send_frame(struct delivery *d, struct origin *from, struct account *a,
                     const struct delivery_frame *to, struct message *whole)
{
    struct leaf *f = leaf_of(link_of_peer(to->peer));
    message_share(whole);
    struct message copy = *whole, *m = &copy;
    SCOPED_OUT hdr = {.grow = array_grow_out};
    if (!f->headers)
        m->hdr = SLICE_EMPTY;
    bool known = leaf_rename_requestor(f, m, &hdr);
    struct codec_fabric_event e = {.verb = m->hdr.len > 0 ? CODEC_VERB_HMSG : CODEC_VERB_LMSG};
    struct frame_texts texts;
    leaf_note_sent(f, m, d->loop->now);
    const struct frame_marks marks = {
        f->via[0] != '\0' ? peers_get_origin_tag(from) : SLICE_EMPTY,
        f->link.header_allowance > 0 && api_guard_needs_mark(from, m),
        f->link.header_allowance > 0 && !f->link.peer.spoke && to->plain ? m->number : 0,
        d->referral != NULL && d->referral->to == to->peer ? d->referral : NULL};
    struct delivery_frame marked = *to;
    struct leaf_import_marks imports;
    leaf_add_applied_imports_to_frame(d, f, m->subject, &marked, &imports);
    frame_fill(&e, &texts, &marked, marks, m);
    bool sent = known && leaf_peer_takes_size(f, m) && link_send(&f->link, d, &e, m);
    frame_texts_free(&texts);
    free(imports.groups);
    if (sent)
        frame_count_out(d, a, ACCOUNT_LEAFS, m);
    return sent;
}

static bool authorize_and_send(struct delivery *d, struct origin *from, struct account *a,
                               const struct delivery_frame *to, struct message *m)
{
    if (mqtt_owns_subject(m->subject))
        return mqtt_hooks.leaf.send(d, from, a, to, m);
    if (!leaf_peer_may_receive(d, a, to, m))
        return false;
    struct leaf_error room;
    struct message *error = leaf_error_for_reply(leaf_of(link_of_peer(to->peer)), m, &room);
    return leaf_send_frame(d, from, a, to, error != NULL ? error : m);
}

/* Sends `m`, without its stamp (stamp.h) if that exceeds a Go peer's max_payload. midge peers accept it. */
static bool send_message(struct delivery *d, struct origin *from, struct account *a,
                         const struct delivery_frame *to, struct message *m)
{
    const struct leaf *f = leaf_of(link_of_peer(to->peer));
    const int32_t limit = f->link.header_allowance > 0 ? 0 : leaf_peer_max_payload(f);
    if (limit <= 0 || message_size(m) <= (size_t)limit)
        return authorize_and_send(d, from, a, to, m);
    struct stamped room;
    const bool sent =
        authorize_and_send(d, from, a, to, frame_strip_stamp_if_too_large(&f->link, m, (size_t)limit, &room));
    stamp_free_message_copy(&room);
    return sent;
}

static bool accepts(struct delivery *d, const struct delivery_peer *to, slice subject, slice queue)
{
    struct leaf *f = leaf_of(link_of_peer(to));
    bool allowed = leaf_may_get(f, subject, queue, SLICE_EMPTY, d->loop->now);
    if (!allowed)
        leaf_withhold(f, d, d->account, subject, queue, SLICE_EMPTY);
    return allowed;
}

/* A request is left to send_message, because it may grant the peer a reply. */
static size_t send_train(struct delivery *d, struct origin *, struct account *a, struct delivery_peer *to,
                         struct message_train train)
{
    struct leaf *f = leaf_of(link_of_peer(to));
    size_t count = 0, pending,
           most = leaf_peer_max_payload(f) > 0 ? (size_t)leaf_peer_max_payload(f) : SIZE_MAX;
    for (; f->headers && count < train.count; count++) {
        const struct train_item *m = &train.items[count];
        bool known = count > 0 && slice_eq(m->subject, train.items[0].subject);
        if (m->reply.len > 0 || m->payload.len > most ||
            !(known || (is_application_subject(m->subject) &&
                        leaf_may_get(f, m->subject, SLICE_EMPTY, SLICE_EMPTY, d->loop->now))))
            break;
    }
    return count == 0 ? 0
                      : link_send_train(&f->link, d, a, SLICE_EMPTY,
                                        (struct message_train){train.items, count}, &pending);
}

const struct delivery_ops leaf_delivery_ops = {.send = send_message,
                                               .note = link_send_note_to_peer,
                                               .send_train = send_train,
                                               .accepts = accepts,
                                               .has_imported = leaf_peer_has_applied_import,
                                               .shares_jetstream = leaf_shares_jetstream};

/* ---- from the peer ---- */

/* Returns whether the mark names this server or another one of its cluster (frame.h). */
static bool is_from_own_cluster(const struct leaf *f, slice via)
{
    const struct fabric *fabric = leaf_nodes_of(f)->fabric;
    const struct route_set *set = atomic_load_explicit(&fabric->routes, memory_order_acquire);
    slice id = slice_from(via, sizeof FRAME_VIA - 1);
    if (id.len != FRAME_VIA_ID)
        return false;
    bool own = slice_starts(leaf_nodes_of(f)->options.info.server_id, id);
    for (size_t i = 0; !own && set != NULL && i < set->count; i++)
        own = slice_starts(slice_str(set->routes[i]->id), id);
    return own;
}

struct requester {
    struct leaf *leaf;
    slice sent, mapped; /* the request's subject before and after the account's mappings */
};

/* Returns whether the peer may publish to a subject that its request implies. Permissions apply to subjects
 * as they cross the connection. So if the peer has reached the API through a mapping, such as its domain's, a
 * related API call is checked under the same prefix. */
static bool requester_may_publish(void *ctx, slice subject)
{
    const struct requester *r = ctx;
    const slice api = SLICE_LIT("$JS.API."), call = slice_from(r->mapped, api.len);
    if (!slice_starts(subject, api) || !slice_starts(r->mapped, api) || r->sent.len < call.len ||
        !slice_eq(slice_from(r->sent, r->sent.len - call.len), call))
        return leaf_peer_may_publish(&r->leaf->link, subject);
    SCOPED_OUT related =
        MUST_JOIN(slice_first(r->sent, r->sent.len - call.len), slice_from(subject, api.len));
    return leaf_peer_may_publish(&r->leaf->link, codec_out_slice(&related));
}

/* Returns whether the message is a dead letter of this account and domain, so that the leaf node's user must
 * pass targets_allow_dead_letter. A consumer in another domain verifies the signature instead. */
static bool must_authorize_dead_letter(struct leaf *f, const struct message *m)
{
    return f->principal.perms != NULL && m->hdr.len > 0 &&
           targets_is_local_dead_letter(m, f->principal.account->name, leaf_nodes_of(f)->options.info.domain);
}

/* A hub forwards dead letters for other domains unchecked, so those from a hub count as unverified. */
static bool is_dead_letter_from_hub(const struct link *l, slice hdr)
{
    return hdr.len > 0 && l->peer.spoke && targets_is_dead_letter(hdr);
}

static bool leads_to_api(const struct leaf *f, slice reply)
{
    struct delivery *d = delivery_on(f->link.params->delivery, f->link.conn.loop);
    return !slice_starts(reply, SLICE_LIT("$JS.ACK.")) &&
           api_guard_reaches_api(d, f->principal.account, reply);
}

/* Returns whether the message may have targets to authorize (targets.h). `subject` is already mapped. */
static bool may_have_targets(const struct leaf *f, slice subject, slice reply, slice hdr, slice data)
{
    const struct principal *p = &f->principal;
    if (p->perms == NULL)
        return false;
    struct delivery *d = delivery_on(f->link.params->delivery, f->link.conn.loop);
    const struct share *share = account_share(p->account);
    return permissions_have_grants(p->perms) || (hdr.len > 0 && targets_are_in_headers(hdr)) ||
           (reply.len > 0 && targets_ack_is_pull(data)) ||
           (reply.len > 0 && !targets_reply_is_cached(d, p, share, subject, reply) &&
            !targets_is_server_reply_subject(reply)) ||
           targets_may_need_api_check(d, p, share, subject);
}

static void remove_reply_subject(struct leaf *f, struct message *m, const char *refusal)
{
    if (!f->warned_of_replies)
        link_log(&f->link, LOG_WRN,
                 "A message passed without its reply subject - User \"%s\" (%s); further ones are not logged",
                 f->user, refusal);
    f->warned_of_replies = true;
    m->reply = m->mapped_reply = SLICE_EMPTY;
}

/* Checks the message's targets. It may point d->referral to `referral`, and the caller must reset that. */
static bool may_use_targets(struct leaf *f, struct delivery *d, slice sent, struct message *m,
                            struct targets_referral *referral)
{
    const bool replies_to_api = leads_to_api(f, m->reply);
    if (!replies_to_api && !may_have_targets(f, m->subject, m->reply, m->hdr, m->data))
        return true;
    targets_referral_init(referral);
    struct targets_check check = {.delivery = d,
                                  .principal = &f->principal,
                                  .conn = &f->link.conn,
                                  .hardening = leaf_hardening(f),
                                  .leaf_subject = sent,
                                  .referral = referral,
                                  .is_last = true,
                                  .user = slice_str(f->user),
                                  .label = "Leaf node"};
    if (replies_to_api ? targets_refuse(&check, "reply", m->reply, "it leads to the JetStream API")
                       : (!must_authorize_dead_letter(f, m) || targets_allow_dead_letter(&check, m->hdr)) &&
                             (m->hdr.len == 0 || !targets_is_published_dead_letter(m) ||
                              targets_allow_dead_letter_domain(&check, m->hdr)) &&
                             targets_allowed(&check, m)) {
        if (check.drops_reply)
            remove_reply_subject(f, m, check.refusal);
        d->referral = referral;
        return true;
    }
    link_log(&f->link, LOG_ERR, "Publish Violation: a message was dropped - User \"%s\" (%s)", f->user,
             check.refusal);
    if (check.is_answerable)
        targets_publish_api_error(&check, m->reply);
    return false;
}

static void publish_screened(struct leaf *f, struct delivery *d, struct origin *from, slice sent,
                             struct message *m)
{
    struct requester requester = {f, sent, m->subject};
    const struct delivery_publisher p = {f->principal.perms, requester_may_publish, &requester,
                                         leaf_hardening(f)->ignore_targets, false};
    uint32_t takers;
    slice reply = m->reply;
    char *relayed = NULL;
    if (mqtt_owns_subject(m->subject) && mqtt_hooks.leaf.divert(f, d, from, sent, m, &relayed))
        return;
    if (relayed != NULL)
        m->reply = slice_str(relayed);
    if (!delivery_screens(d, m->subject) || !d->host->screen(d, from, f->principal.account, m, &p, &takers))
        delivery_publish(d, from, f->principal.account, m);
    m->reply = reply;
    free(relayed);
}

static void publish(struct leaf *f, struct delivery *d, struct origin *from, slice sent, struct message *m)
{
    if (!is_dead_letter_from_hub(&f->link, m->hdr) || !targets_is_published_dead_letter(m)) {
        publish_screened(f, d, from, sent, m);
        return;
    }
    struct message marked = *m;
    struct unchecked_letter room;
    if (targets_mark_dead_letter_unverified(&marked,
                                            &room)) /* On failure the sender gets no ack, and resends. */
        publish_screened(f, d, from, sent, &marked);
    free(room.hdr.ptr);
}

bool leaf_frame_has_referral(const struct origin *from)
{
    const size_t at = peers_get_origin_tag(from).len > 0;
    return at < from->group_count && slice_starts(from->groups[at], SLICE_LIT(PEERS_REFERRED));
}

/* Publishes the request, unless a stream, mapping or import here would capture one of the subjects that the
 * peer has asked this server to check, such as the reply subject. */
static void check_referral_and_publish(struct leaf *f, struct delivery *d, struct origin *from, slice sent,
                                       struct message *m)
{
    struct targets_referral referral = {.count = 0};
    if (d->referral != NULL)
        referral.reading = d->referral->reading;
    struct targets_check check = {
        .delivery = d, .principal = &f->principal, .leaf_subject = sent, .referral = &referral};
    if (!targets_is_referral_allowed(&check, from, m)) {
        link_log(&f->link, LOG_ERR, "Publish Violation: a request was dropped - User \"%s\" (%s)", f->user,
                 check.refusal);
        return;
    }
    d->referral = &referral; /* cppcheck-suppress autoVariables; reset below */
    publish(f, d, from, sent, m);
    d->referral = NULL;
}

/* A stamp header does not count toward the message's size, because the peer's server may have added it
 * without knowing this side's max_payload. */
bool leaf_is_within_max_payload(const struct leaf *f, struct message *m)
{
    if (leaf_size_fits(f, message_size(m), m->hdr.len))
        return true;
    struct stamped room;
    const struct message *plain = stamp_strip_if_too_large(m, f->principal.max_payload, &room);
    const bool is_stamp = message_size(m) - message_size(plain) <= f->link.header_allowance &&
                          leaf_size_fits(f, message_size(plain), plain->hdr.len);
    stamp_free_message_copy(&room);
    return is_stamp || leaf_takes_size(f, message_size(m), m->hdr.len);
}

static struct origin origin_of(struct link *l)
{
    return (struct origin){.from = l->peer.spoke ? FROM_SPOKE : FROM_LEAF,
                           .self = &l->peer,
                           .cluster = l->peer.cluster,
                           .client = &leaf_of(l)->who};
}

struct account *leaf_get_train_account_and_origin(struct link *l, slice, struct origin *from)
{
    struct leaf *f = leaf_of(l);
    *from = origin_of(l);
    return f->at != NULL ? f->principal.account : NULL;
}

bool leaf_message_may_join_train(struct link *l, const struct codec_fabric_msg *m, bool known_subject)
{
    const struct principal *p = &leaf_of(l)->principal;
    const struct share *share = account_share(p->account);
    return !stamp_is_enabled_for_account(share) && leaf_size_fits(leaf_of(l), m->size, m->hdr_size) &&
           !is_dead_letter_from_hub(l, slice_first(m->payload, m->hdr_size)) &&
           leaf_may_trust_client_info_header(leaf_of(l), m->reply, slice_first(m->payload, m->hdr_size)) &&
           !leads_to_api(leaf_of(l), m->reply) &&
           !may_have_targets(leaf_of(l), m->subject, m->reply, slice_first(m->payload, m->hdr_size),
                             slice_from(m->payload, m->hdr_size)) &&
           (known_subject || (is_application_subject(m->subject) && leaf_peer_may_publish(l, m->subject) &&
                              (share == NULL || share->mappings == NULL ||
                               account_mappings_kind(share->mappings, m->subject) == MAPPING_KEEPS)));
}

void leaf_publish(struct leaf *f, struct delivery *d, struct origin *from, slice sent, struct message *m)
{
    (leaf_frame_has_referral(from) ? check_referral_and_publish : publish)(f, d, from, sent, m);
}

static void publish_plain_or_via_mqtt_hook(struct leaf *f, struct delivery *d, struct origin *from,
                                           slice sent, struct message *m, bool lacks_copy)
{
    if (lacks_copy || mqtt_copy_is_announced(m->hdr))
        mqtt_hooks.leaf.publish(f, d, from, sent, m, lacks_copy);
    else
        leaf_publish(f, d, from, sent, m);
}

static void publish_stamped(struct leaf *f, struct delivery *d, struct origin *from, slice sent,
                            struct message *m, bool lacks_copy)
{
    struct stamped room;
    struct message *stamped = stamp_leaf_message(m->share, m, f->stamp, &room);
    if (stamped != NULL)
        publish_plain_or_via_mqtt_hook(f, d, from, sent, stamped, lacks_copy);
    else
        link_refuse(&f->link, "Protocol Violation", "out of memory");
    stamp_free_message_copy(&room);
}

/* A message that leaf_message_may_join_train accepts may skip this function, so a new check belongs in both.
 */
void leaf_on_message(struct link *l, const struct codec_fabric_msg *in, slice payload, struct body *body)
{
    struct leaf *f = leaf_of(l);
    struct delivery *d = delivery_on(l->params->delivery, l->conn.loop);
    struct origin from = origin_of(l);
    struct frame_message m;
    struct placeholder room;
    struct targets_referral referral;
    struct traced t;
    if (f->at == NULL)
        return;
    frame_read(&m, &from, in, payload, body);
    m.message.number = l->peer.spoke ? peers_extract_message_number(&from) : 0;
    const bool is_admitted = mqtt_owns_subject(m.message.subject)
                                 ? mqtt_hooks.leaf.admit(f, d, &from, &m.message, &room)
                                 : leaf_is_within_max_payload(f, &m.message) && leaf_may_send(f, &m.message);
    if (!is_admitted) {
        frame_read_free(&m, &from);
        return;
    }
    leaf_note_received(f, &m.message);
    slice via = peers_get_origin_tag(&from);
    from.requeued = (via.len > 0 && l->peer.spoke && is_from_own_cluster(f, via)) ||
                    leaf_will_import_also_deliver_msg(f, &from, m.message.subject);
    frame_count_in(d, f->principal.account, ACCOUNT_LEAFS, &m.message);
    SCOPED_OUT bound = {.grow = array_grow_out};
    if (!leaf_set_account_in_request_info(f, &m, &bound)) {
        frame_read_free(&m, &from);
        link_refuse(l, "Protocol Violation", "out of memory");
        return;
    }
    if (traced_begin(&t, l, d, f->principal.account, &m.message)) {
        slice before = m.message.subject;
        delivery_map(d, f->principal.account, &m.message);
        const bool lacks_copy = mqtt_message_needs_hooks(&from, &m.message) &&
                                mqtt_hooks.leaf.note_mapping(f, d, &from, before, &m.message);
        from.choice = leaf_choice_of(f, &from, before);
        from.mapped = !(l->peer.spoke && leaf_names_real_group(&from)) && !from.requeued &&
                      !slice_eq(before, m.message.subject);
        if (t.on && t.tells && m.message.subject.ptr != in->subject.ptr)
            msg_trace_mapped(&t.trace, d, m.message.subject);
        if (m.message.subject.len > 0 && may_use_targets(f, d, before, &m.message, &referral))
            (stamp_is_enabled_for_account(m.message.share)
                 ? publish_stamped
                 : publish_plain_or_via_mqtt_hook)(f, d, &from, before, &m.message, lacks_copy);
        d->referral = NULL;
    }
    traced_end(&t, d);
    frame_read_free(&m, &from);
}

slice leaf_via(struct link *l)
{
    return slice_str(leaf_of(l)->via);
}
