#include "client/client_private.h"
#include "client/client_principal.h"
#include "delivery/receivers.h"

#include "base/memory_budget.h"
#include "delivery/peers.h"
#include "interest/shared_queue.h"

#include <errno.h>
#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>

/* ---- SUB ---- */

static bool refuse(struct client *c, const struct codec_client_sub *ev)
{
    char subject[CLIENT_QUOTE_MAX], queue[CLIENT_QUOTE_MAX];
    client_quote(ev->subject, subject);
    client_quote(ev->queue, queue);
    if (ev->queue.len > 0) {
        client_err(c, "Permissions Violation for Subscription to %s using queue %s", subject, queue);
        CLIENT_LOG_PARTS(c, LOG_ERR, SLICE_LIT("Subscription Violation - Subject "), slice_str(subject),
                         SLICE_LIT(", Queue: "), slice_str(queue), SLICE_LIT(", SID "), ev->sid);
    } else {
        client_err(c, "Permissions Violation for Subscription to %s", subject);
        CLIENT_LOG_PARTS(c, LOG_ERR, SLICE_LIT("Subscription Violation - Subject "), slice_str(subject),
                         SLICE_LIT(", SID "), ev->sid);
    }
    client_log_rule(c, false, ev->subject, ev->queue);
    return false;
}

static bool refuse_tokens(struct client *c, const struct codec_client_sub *ev)
{
    char subject[CLIENT_QUOTE_MAX];
    client_quote(ev->subject, subject);
    client_err(c, "Permissions Violation for Subscription to %s, too many tokens", subject);
    CLIENT_LOG_PARTS(c, LOG_ERR, SLICE_LIT("Subscription Violation Too Many Tokens - Subject "),
                     slice_str(subject), SLICE_LIT(", SID "), ev->sid);
    return false;
}

void client_subs_exceeded(struct client *c)
{
    client_err(c, "maximum subscriptions exceeded");
    log_limited_key(c->host->log, LOG_ERR, c->principal.account->name, "%s - maximum subscriptions exceeded",
                    c->label);
}

/* A fast test for "_INBOX." followed by a literal token. Some clients subscribe to one for each request. */
static inline bool is_inbox_with_literal_2nd_token(slice subject)
{
    const size_t at = sizeof "_INBOX." - 1;
    return subject.len > at && slice_starts(subject, SLICE_LIT("_INBOX.")) && subject.ptr[at] != '*' &&
           subject.ptr[at] != '>';
}

/* An MQTT filter may be wider than the allow list, and then gets the messages that the list admits. */
static bool is_admitted(const struct client *c, slice subject, slice queue)
{
    return c->speech != NULL ? client_may_subscribe_part(c, subject, queue)
                             : permissions_subscribe(c->principal.perms, subject, queue) &&
                                   (c->principal.perms == NULL || is_inbox_with_literal_2nd_token(subject) ||
                                    !client_must_hide_foreign_inbox(c, subject, subject));
}

static void warn_if_wide(const struct client *c, const struct sub *sub)
{
    if (!permissions_exceeds_allow(c->principal.perms, sub_subject(sub), sub_queue(sub)))
        return;
    char subject[CLIENT_QUOTE_MAX];
    client_quote(sub_subject(sub), subject);
    log_limited_key(
        c->host->log, LOG_WRN, SLICE_LIT("wide subscription"),
        "%s - Subscription to %s is wider than the allow list, and gets only the allowed subjects", c->label,
        subject);
}

/* Every client may have a few subscriptions despite the memory limit, so that it can still make requests. */
static bool lacks_memory_for_subscription(const struct client *c, const struct codec_client_sub *ev)
{
    enum { SUBSCRIPTION_BYTES = 256, FEW_SUBSCRIPTIONS = 32 };
    if (c->subs.count < FEW_SUBSCRIPTIONS ||
        memory_budget_admits_client(c->host->env->memory, SUBSCRIPTION_BYTES + (int64_t)ev->subject.len))
        return false;
    log_limited_key(c->host->log, LOG_WRN, SLICE_LIT("memory for subscriptions"),
                    "The server is near its memory limit, and refuses new subscriptions");
    return true;
}

/* The checks of section 8.1 in their order; each says its own error. */
static bool may_subscribe(struct client *c, const struct codec_client_sub *ev)
{
    const struct client_settings *s = client_settings(c->host);
    if (slice_eq(ev->queue, SLICE_LIT("_sys_")) || peers_is_tried_mark(ev->queue) ||
        slice_starts(ev->queue, SLICE_LIT(PEERS_ONCE)) || shared_queue_is(ev->queue))
        return refuse(c, ev);
    if (!is_admitted(c, ev->subject, ev->queue))
        return refuse(c, ev);
    if (s->max_sub_tokens > 0 && codec_subject_scan(ev->subject).tokens > s->max_sub_tokens)
        return refuse_tokens(c, ev);
    if (principal_is_full(&c->principal, c->subs.count) || lacks_memory_for_subscription(c, ev)) {
        client_subs_exceeded(c);
        return false;
    }
    return true;
}

static bool may_match_foreign_inbox(const struct permissions *p, slice subject)
{
    return permissions_begins_with_wildcard(subject)
               ? permissions_inbox_may_be_foreign(p, SLICE_LIT("_INBOX"))
               : permissions_inbox_may_be_foreign(p, subject) &&
                     !permissions_is_single_inbox_pattern(subject);
}

/* Returns whether client_take.c must check each message of the subscription. */
static bool needs_filter(const struct principal *p, slice subject, slice queue)
{
    const bool may_be_inbox = slice_starts(subject, SLICE_LIT("_INBOX")) ||
                              slice_starts(subject, SLICE_LIT("*")) || slice_eq_str(subject, ">");
    return (may_be_inbox && p->checks_deliveries) ||
           (p->perms != NULL &&
            (permissions_needs_filter(p->perms, subject, queue) ||
             (!is_inbox_with_literal_2nd_token(subject) && may_match_foreign_inbox(p->perms, subject))));
}

/* 0, -EINVAL for a subject that is none, or -ENOMEM. */
static int add_sub(struct client *c, const struct codec_client_sub *ev, enum delivery_kind kind,
                   uint8_t flags, uint32_t max, struct sub **out)
{
    struct sub *sub = sub_new(ev->subject, ev->queue, ev->sid, (struct sub_target *)c);
    if (sub == NULL)
        return -ENOMEM;
    sub->flags = flags;
    sub->max = max;
    sub->born = sub_time(c->conn.loop->now);
    delivery_set_kind(sub, kind);
    if (needs_filter(&c->principal, ev->subject, ev->queue)) {
        sub->flags |= CLIENT_SUB_FILTERED;
        warn_if_wide(c, sub);
    }
    sid_map_insert(&c->subs, sub);
    int rc = sublist_insert(c->principal.account->sublist, &c->conn.loop->reader, sub);
    if (rc < 0) {
        sid_map_remove(&c->subs, sub);
        sub_free(sub);
        return rc;
    }
    *out = sub;
    const bool follows = shadows_follow(&c->shadows, c->principal.account, sub, &c->conn.loop->reader);
    if (ev->queue.len > 0 && client_must_check_stream_reads(c))
        receivers_invalidate_survey_replies(client_delivery(c));
    return follows ? 0 : -ENOMEM;
}

struct sub *client_add_sub(struct client *c, slice subject, slice queue, slice sid, enum delivery_kind kind,
                           uint8_t flags, uint32_t max)
{
    struct codec_client_sub ev = {.subject = subject, .queue = queue, .sid = sid};
    struct sub *sub;
    if (!codec_subject_is_subscription(subject) || !may_subscribe(c, &ev))
        return NULL;
    SCOPED_OUT shared = MUST_OUT;
    if (kind == DELIVERY_MQTT && queue.len > 0) {
        shared_queue_put(&shared, queue, sid); /* the sid holds the filter */
        ev.queue = codec_out_slice(&shared);
    }
    bool added = add_sub(c, &ev, kind, flags, max, &sub) == 0;
    if (added)
        return sub;
    client_log(c, LOG_ERR, "out of memory for a subscription");
    return NULL;
}

void client_follow_streams(struct client *c)
{
    const struct share *share = account_share(c->principal.account);
    size_t at = 0;
    if (c->shadows.table.count == 0 && (share == NULL || share->stream_count == 0))
        return;
    for (struct sub *sub; (sub = sid_map_next(&c->subs, &at)) != NULL;) {
        if (!shadows_follow(&c->shadows, c->principal.account, sub, &c->conn.loop->reader))
            client_log(c, LOG_ERR, "out of memory for a subscription");
    }
}

void client_sub(struct client *c, const struct codec_client_sub *ev)
{
    c->last_active = c->conn.loop->now;
    client_reap_expired(c);
    if (!may_subscribe(c, ev))
        return;
    struct sub *sub = sid_map_find(&c->subs, ev->sid); /* then nothing is done, whatever the subject is */
    int rc = sub != NULL ? 0 : add_sub(c, ev, DELIVERY_CLIENT, 0, 0, &sub);
    if (rc == -EINVAL) {
        client_err(c, "Invalid Subject");
        return;
    }
    if (rc < 0) {
        client_log(c, LOG_ERR, "out of memory for a subscription");
        client_close(c, CLOSE_PROTOCOL);
        return;
    }
    client_ok(c);
}

/* ---- UNSUB ---- */

/* Nothing more is delivered, and nobody but its lists knows it any more. The lock is held. */
static void close_sub(struct client *c, struct sub *sub)
{
    client_settle(&c->conn.out);
    sub_close(sub);
}

static void take_out(struct client *c, struct sub *sub)
{
    if (!sub_closed(sub)) {
        outbox_lock(&c->conn.out);
        close_sub(c, sub);
        outbox_unlock(&c->conn.out);
    }
    shadows_leave(&c->shadows, sub, &c->conn.loop->reader);
    sid_map_remove(&c->subs, sub);
    sublist_remove(c->principal.account->sublist, &c->conn.loop->reader, sub);
}

void client_drop_sub(struct client *c, struct sub *sub)
{
    client_trace_delsub(c, sub);
    take_out(c, sub);
}

void client_unsub(struct client *c, const struct codec_client_unsub *ev)
{
    c->last_active = c->conn.loop->now;
    client_reap_expired(c);
    struct sub *sub = sid_map_find(&c->subs, ev->sid);
    bool later = false;
    if (sub != NULL) {
        outbox_lock(&c->conn.out);
        client_settle(&c->conn.out);
        later = ev->max > sub->delivered;
        sub->max = later ? ev->max : 0;
        if (!later)
            close_sub(c, sub);
        outbox_unlock(&c->conn.out);
    }
    client_ok(c);
    if (sub != NULL && !later)
        client_drop_sub(c, sub);
}

/* ---- consecutive SUB and UNSUB lines ---- */

const uint8_t *client_prefetch_subs(const struct client *c, slice in)
{
    struct codec_client parser = c->parser;
    struct codec_client_event ev;
    slice subjects[SUBLIST_PREFETCH_MAX], unsubs[SUBLIST_PREFETCH_MAX];
    size_t count = 0, unsub_count = 0;
    for (int i = 0; i < SUBLIST_PREFETCH_MAX && in.len > 0 && (in.ptr[0] == 'S' || in.ptr[0] == 'U'); i++) {
        if (codec_client_next(&parser, &in, &ev) != CODEC_EVENT)
            break;
        if (ev.kind == CODEC_CLIENT_SUB) {
            sid_map_prefetch(&c->subs, ev.sub.sid);
            subjects[count++] = ev.sub.subject;
        } else if (ev.kind == CODEC_CLIENT_UNSUB) {
            sid_map_prefetch(&c->subs, ev.unsub.sid);
            unsubs[unsub_count++] = ev.unsub.sid;
        }
    }
    for (size_t i = 0; i < unsub_count; i++) { /* an UNSUB names no subject, so that takes a second step */
        const struct sub *sub = sid_map_find(&c->subs, unsubs[i]);
        if (sub != NULL)
            subjects[count++] = sub_subject(sub);
    }
    if (count > 1)
        sublist_prefetch_local(c->principal.account->sublist, subjects, count);
    return in.ptr;
}

/* ---- the ends of many ---- */

/* Take the list of what has expired; *all: it is not complete, look through all subscriptions. */
static struct sub **take_expired(struct client *c, uint32_t *count, bool *all)
{
    outbox_lock(&c->conn.out);
    struct sub **list = c->expired;
    *count = c->expired_count;
    *all = c->expired_lost;
    c->expired = NULL;
    c->expired_count = c->expired_cap = 0;
    c->expired_lost = false;
    atomic_store_explicit(&c->attention, false, memory_order_relaxed);
    outbox_unlock(&c->conn.out);
    return list;
}

static void drop_closed(struct client *c)
{
    size_t at = 0;
    for (struct sub *sub; (sub = sid_map_next(&c->subs, &at)) != NULL;) {
        if (sub_closed(sub)) {
            client_drop_sub(c, sub);
            at--; /* another one may have moved into its slot */
        }
    }
}

void client_reap_expired(struct client *c)
{
    if (!atomic_load_explicit(&c->attention, memory_order_acquire))
        return;
    uint32_t count;
    bool all;
    struct sub **list = take_expired(c, &count, &all);
    for (uint32_t i = 0; i < count; i++) {
        char limit[64];
        snprintf(limit, sizeof limit, "Auto-unsubscribe limit of %u reached for sid '", list[i]->max);
        CLIENT_LOG_PARTS(c, LOG_DBG, slice_str(limit), sub_sid(list[i]), SLICE_LIT("'"));
        client_drop_sub(c, list[i]);
    }
    free(list);
    if (all)
        drop_closed(c);
}

void client_attention(struct net_conn *conn)
{
    client_reap_expired(client_of(conn));
}

static void tell_removed(struct client *c, const struct sub *sub)
{
    char subject[CLIENT_QUOTE_MAX], queue[CLIENT_QUOTE_MAX], sid[CLIENT_QUOTE_MAX], who[AUTH_NOTE_MAX];
    client_identity(c, who);
    client_quote(sub_subject(sub), subject);
    client_quote(sub_sid(sub), sid);
    if (sub_has_queue(sub)) {
        client_quote(shared_queue_name(sub_queue(sub)), queue);
        client_err(c, "Permissions Violation for Subscription to %s using queue %s (sid %s)", subject, queue,
                   sid);
        log_inf(c->host->log, "Removed sub %s using queue %s (sid %s) for %s - not authorized", subject,
                queue, sid, who);
    } else {
        client_err(c, "Permissions Violation for Subscription to %s (sid %s)", subject, sid);
        log_inf(c->host->log, "Removed sub %s (sid %s) for %s - not authorized", subject, sid, who);
    }
}

void client_check_subs(struct client *c)
{
    size_t at = 0;
    for (struct sub *sub; (sub = sid_map_next(&c->subs, &at)) != NULL;) {
        slice subject = sub_subject(sub), queue = sub_queue(sub);
        outbox_lock(&c->conn.out);
        bool narrowed = !(sub->flags & CLIENT_SUB_FILTERED) && needs_filter(&c->principal, subject, queue);
        if (narrowed)
            sub->flags |= CLIENT_SUB_FILTERED;
        outbox_unlock(&c->conn.out);
        if (is_admitted(c, subject, queue)) {
            if (narrowed)
                warn_if_wide(c, sub);
            continue;
        }
        client_trace_delsub(c, sub);
        tell_removed(c, sub);
        take_out(c, sub);
        at--; /* another one may have moved into its slot */
    }
}
