/* Delivers messages to a client's subscriptions. Everything here runs on the publisher's loop. */
#include "account/grants.h"
#include "base/must.h"
#include "client/client_private.h"
#include "client/client_principal.h"
#include "delivery/msg_trace.h"
#include "delivery/receivers.h"
#include "delivery/rehearsal.h"
#include "delivery/withheld.h"

#include <stdio.h>
#include <stdlib.h>

/* How long a publisher is stalled for a subscriber that is past 3/4 of its max_pending. */
#define STALL_NS      2000000
#define STALL_FULL_NS 5000000 /* The same for a subscriber that has reached max_pending. */

/* Queues an auto-unsubscribed subscription for removal by the client's own loop. */
static void queue_expired_sub(struct client *to, struct sub *sub)
{
    if (to->expired_count == to->expired_cap) {
        uint32_t cap = to->expired_cap == 0 ? 4 : 2 * to->expired_cap;
        struct sub **list = must_realloc(to->expired, cap * sizeof(struct sub *));
        to->expired = list;
        to->expired_cap = cap;
    }
    if (to->expired_count < to->expired_cap)
        to->expired[to->expired_count++] = sub;
    to->conn.out.attention = true;
    atomic_store_explicit(&to->attention, true, memory_order_release);
}

/* Makes the outbox attribute its next messages to this subscription. The caller holds the outbox lock, as for
 * end_count. */
static inline void begin_count(struct outbox *o, struct sub *sub)
{
    if (o->counted == sub)
        return;
    client_settle(o);
    if (sub->max > 0)
        return;
    o->counted = sub;
    o->counted_from = o->msgs;
}

/* Counts the deliveries of a subscription that has a maximum. At the maximum it closes the subscription and
 * queues it for removal. */
static inline void end_count(struct client *to, struct sub *sub, size_t count)
{
    if (sub->max == 0 || (sub->delivered += count) < sub->max)
        return;
    sub_close(sub);
    queue_expired_sub(to, sub);
}

/* Asks the publisher to stall, because the recipient's outbox is full or nearly so. */
static void note_stall(struct origin *from, const struct outbox *o)
{
    int64_t wait = o->pending >= o->max_pending ? STALL_FULL_NS : STALL_NS;
    if (from->stall < wait)
        from->stall = wait;
}

static inline bool needs_grant_check_on_delivery(const struct client *to, const struct message *m)
{
    return m->shown.len > 0 && to->principal.perms != NULL && grants_delivery_needs_check(m->reply);
}

static bool is_withdrawn_delivery(const struct client *to, const struct message *m)
{
    return (to->principal.checks_deliveries || needs_grant_check_on_delivery(to, m)) &&
           grants_withhold_delivery(to->principal.perms, m->subject, m->reply);
}

/* Logs and counts a message that passes only because hardening.check_reads is false. */
static void report_unenforced_denial(const struct client *c, const char *what, slice subject, slice key,
                                     const char *rule)
{
    /* Take the user from the CONNECT options, because the outbox lock does not guard the login's JWT. */
    const struct codec_connect *said = client_said(c);
    const slice user = said == NULL ? SLICE_EMPTY : said->nkey.len > 0 ? said->nkey : said->user;
    char quoted[CLIENT_QUOTE_MAX], refusal[CLIENT_QUOTE_MAX + 2 * PERMISSIONS_RULE_TEXT];
    snprintf(refusal, sizeof refusal, "%s %s: hardening.check_reads: %s", what, client_quote(subject, quoted),
             rule);
    rehearsal_log_violation(c->host->delivery,
                            &(struct rehearsal_finding){c->principal.account, c->principal.perms, user,
                                                        c->label, refusal, key, rule});
}

bool client_must_hide_foreign_inbox(const struct client *c, slice pattern, slice subject)
{
    if (!permissions_inbox_may_be_foreign(c->principal.perms, subject) ||
        permissions_is_single_inbox_pattern(pattern))
        return false;
    if (targets_reads_are_checked(&client_settings(c->host)->hardening, &c->principal))
        return true;
    report_unenforced_denial(c, "inboxes for the subscription", pattern, pattern, PERMISSIONS_INBOX_RULE);
    return false;
}

bool client_may_receive(struct client *c, const struct delivery *d, struct account *a, slice subject,
                        slice queue)
{
    const struct permissions *p = c->principal.perms;
    bool is_wide = permissions_inbox_may_be_foreign(p, subject);
    size_t at = 0;
    for (const struct sub *sub; is_wide && (sub = sid_map_next(&c->subs, &at)) != NULL;)
        is_wide = !permissions_is_single_inbox_pattern(sub_subject(sub)) ||
                  !codec_subject_matches(sub_subject(sub), subject);
    if (permissions_receive(p, subject, queue) &&
        !(is_wide && client_must_hide_foreign_inbox(c, SLICE_LIT(">"), subject)))
        return true;
    client_withhold(c, d, a, subject, queue);
    return false;
}

static bool denies_stored_subject(const struct client *to, slice shown, slice queue)
{
    return shown.len > 0 && (client_must_check_stream_reads(to)
                                 ? permissions_is_stored_subject_denied(to->principal.perms, shown, queue)
                                 : !permissions_deliver(to->principal.perms, shown, queue));
}

/* Returns whether the client's permissions forbid this delivery. A consumer's delivery shows the stored
 * message's subject (`shown`). Only the deny list applies to that subject, so that a user who may subscribe
 * to nothing but its inboxes can consume. */
static bool is_denied_by_permissions(const struct client *to, const struct sub *sub, const struct message *m)
{
    const struct permissions *p = to->principal.perms;
    return !permissions_receive(p, m->subject, sub_queue(sub)) ||
           client_must_hide_foreign_inbox(to, sub_subject(sub), m->subject) ||
           denies_stored_subject(to, m->shown, sub_queue(sub)) ||
           permissions_hides_mqtt(p, m->subject, sub_queue(sub)) || is_withdrawn_delivery(to, m);
}

void client_withhold(struct client *c, const struct delivery *d, struct account *a, slice subject,
                     slice queue)
{
    char quoted[CLIENT_QUOTE_MAX], user[CLIENT_QUOTE_MAX], rule[PERMISSIONS_RULE_TEXT];
    const struct permissions *p = c->principal.perms;
    if (!withheld_count(d, a, &c->principal.withheld_logged, permissions_deliver(p, subject, queue)) ||
        !client_may_log(c, LOG_WRN))
        return;
    /* The label of an MQTT client has no user name, so the log line adds it. */
    const struct codec_connect *said = c->speech != NULL ? client_said(c) : NULL;
    log_wrn(c->host->log, "%s%s%s - Withheld a message on %s (%s); further ones are only counted", c->label,
            said != NULL ? " - User " : "", said != NULL ? client_quote(said->user, user) : "",
            client_quote(subject, quoted), permissions_rule(p, false, subject, queue, rule));
}

static void withhold_delivery(struct client *c, const struct delivery *d, const struct message *m)
{
    char ack[CLIENT_QUOTE_MAX];
    if (withheld_count(d, d->account, &c->principal.withheld_logged, true) && client_may_log(c, LOG_WRN))
        log_wrn(c->host->log,
                "%s - Withheld a consumer's message, because the user may not publish its ack %s; further "
                "ones are only counted",
                c->label, client_quote(m->reply, ack));
}

static __attribute__((noinline)) bool withhold_if_denied(const struct delivery *d, struct client *to,
                                                         const struct sub *sub, const struct message *m)
{
    if (!is_denied_by_permissions(to, sub, m))
        return false;
    if (is_withdrawn_delivery(to, m)) {
        withhold_delivery(to, d, m);
        return true;
    }
    bool routed = permissions_receive(to->principal.perms, m->subject, sub_queue(sub));
    client_withhold(to, d, d->account, routed ? message_shown(m) : m->subject, sub_queue(sub));
    return true;
}

/* A consumer's delivery may need a check even on an allowed inbox, as its stream subject may be denied. */
static inline bool must_check_delivery(const struct client *to, const struct sub *sub,
                                       const struct message *m)
{
    return (sub->flags & CLIENT_SUB_FILTERED) ||
           (m->shown.len > 0 && (client_must_check_stream_reads(to) || needs_grant_check_on_delivery(to, m)));
}

/* An HTTP client reads its replies from a queue after their delivery has ended, so d->account is stale. */
static struct account *account_of_message(const struct client *c, const struct delivery *d)
{
    return c->kind == CLIENT_HTTP ? c->principal.account : d->account;
}

enum get_reply client_check_get_reply(struct client *c, const struct delivery *d, slice queue,
                                      const struct message *m)
{
    char text[CLIENT_QUOTE_MAX], rule[PERMISSIONS_RULE_TEXT];
    struct codec_out subject = codec_out_on(text, sizeof text);
    const struct permissions *p = c->principal.perms;
    const enum get_reply kind = get_reply_check_against_deny_list(p, m, queue, &subject);
    if (client_must_check_stream_reads(c)) {
        if (kind != GET_REPLY_ALLOWED)
            client_withhold(c, d, account_of_message(c, d), codec_out_slice(&subject), queue);
        return kind;
    }
    const slice stored = m->shown.len > 0 ? m->shown : codec_out_slice(&subject);
    if (kind != GET_REPLY_ALLOWED ||
        (m->shown.len > 0 && permissions_is_stored_subject_denied(p, m->shown, queue)))
        report_unenforced_denial(c, "the stored message", stored, SLICE_EMPTY,
                                 permissions_rule(p, false, stored, queue, rule));
    return GET_REPLY_ALLOWED;
}

bool client_must_withhold_stored_message(struct client *c, const struct delivery *d, slice queue,
                                         const struct message *m)
{
    if (!c->principal.denies_reading)
        return false;
    if (!client_must_check_stream_reads(c) || !denies_stored_subject(c, m->shown, queue))
        return client_check_get_reply(c, d, queue, m) != GET_REPLY_ALLOWED;
    client_withhold(c, d, account_of_message(c, d), m->shown, queue);
    return true;
}

/* Returns true if the message is the reply to a get, and the deny list hides it. The client is sent an error
 * instead, unless more messages of the batch follow. The caller holds the outbox lock. */
static __attribute__((noinline)) bool replace_denied_get_reply(struct delivery *d, struct client *to,
                                                               struct sub *sub, const struct message *m)
{
    const enum get_reply kind = client_check_get_reply(to, d, sub_queue(sub), m);
    if (kind == GET_REPLY_ALLOWED || kind == GET_REPLY_DENIED_IN_BATCH)
        return kind != GET_REPLY_ALLOWED;
    struct message_sizes sizes;
    struct message error = get_reply_make_denial_message(kind, m);
    message_sizes(&error, &sizes);
    begin_count(&to->conn.out, sub);
    message_frame(&error, sub_sid(sub), error.hdr.len > 0 && to->headers, &to->conn.out, &d->loop->touched);
    end_count(to, sub, 1);
    return true;
}

static __attribute__((noinline)) size_t count_allowed(const struct client *to, const struct sub *sub,
                                                      struct message_train train)
{
    for (size_t i = 0; i < train.count; i++) {
        const struct message m = message_train_at(train, i);
        struct codec_out no_room = codec_out_on(NULL, 0);
        if (get_reply_check_against_deny_list(to->principal.perms, &m, sub_queue(sub), &no_room) !=
            GET_REPLY_ALLOWED)
            return i;
    }
    return train.count;
}

/* Decides whether the client takes this message now. The caller holds the outbox lock. */
static inline enum delivery_verdict judge(const struct delivery *d, struct client *to,
                                          const struct origin *from, const struct sub *sub,
                                          const struct message *m)
{
    const struct outbox *o = &to->conn.out;
    if (o->state != OUTBOX_OPEN || sub_closed(sub))
        return DELIVERY_NO;
    if (from->patient && outbox_defers(o, message_size(m)))
        return DELIVERY_NOT_NOW;
    if (o->stalls && from->from == FROM_CLIENT && client_settings(to->host)->no_stall &&
        outbox_is_nearly_full(o))
        return DELIVERY_NO;
    if (must_check_delivery(to, sub, m) && withhold_if_denied(d, to, sub, m))
        return DELIVERY_NO;
    return DELIVERY_YES;
}

/* Adds a delivery to the counters of the publisher's loop. */
static inline void count_outbound(const struct client *to, const struct delivery *d, uint64_t count,
                                  uint64_t size)
{
    struct client_counters *n = &to->host->per_loop[d->slot].counters;
    counter_add(&n->out_msgs, count);
    counter_add(&n->out_bytes, size);
    if (d->account == NULL)
        return;
    counter_add(&d->account->cells[d->slot].out_msgs, count);
    counter_add(&d->account->cells[d->slot].out_bytes, size);
}

static enum delivery_verdict client_take(struct delivery *d, struct origin *from, struct sub *sub,
                                         struct message *m)
{
    struct client *to = (struct client *)sub->target;
    if ((const void *)to == from->self && from->no_echo)
        return DELIVERY_NO;
    struct outbox *o = &to->conn.out;
    outbox_lock(o);
    enum delivery_verdict verdict = judge(d, to, from, sub, m);
    if (verdict == DELIVERY_NOT_NOW || (o->stalls && verdict == DELIVERY_YES))
        note_stall(from, o);
    if (verdict != DELIVERY_YES) {
        d->denied_shown |=
            must_check_delivery(to, sub, m) && denies_stored_subject(to, m->shown, sub_queue(sub));
        outbox_unlock(o);
        return verdict;
    }
    if (to->principal.denies_reading && replace_denied_get_reply(d, to, sub, m)) {
        outbox_unlock(o);
        return DELIVERY_YES;
    }
    bool hmsg = m->hdr.len > 0 && to->headers;
    begin_count(o, sub);
    message_frame(m, sub_sid(sub), hmsg, o, &d->loop->touched);
    o->last = d->loop->now;
    end_count(to, sub, 1);
    principal_note_reply(&to->principal, m->reply, d->loop->now);
    outbox_unlock(o);
    count_outbound(to, d, 1, message_size(m));
    if (client_tracing(to))
        client_trace_delivery(to, sub, m, hmsg);
    return DELIVERY_YES;
}

/* Delivers a batch of messages to one subscription under a single lock of the outbox. Returns how many it has
 * delivered. */
static size_t take_train(struct delivery *d, struct origin *from, struct sub *sub, struct message_train train)
{
    struct client *to = (struct client *)sub->target;
    struct outbox *o = &to->conn.out;
    if ((const void *)to == from->self && from->no_echo)
        return 0;
    outbox_lock(o);
    if (judge(d, to, from, sub,
              &(struct message){.subject = train.items[0].subject, .reply = train.items[0].reply}) !=
        DELIVERY_YES) {
        outbox_unlock(o);
        return 0;
    }
    if (sub->max > 0 && sub->max - sub->delivered < train.count)
        train.count = (size_t)(sub->max - sub->delivered);
    for (size_t i = 1; (sub->flags & CLIENT_SUB_FILTERED) && i < train.count; i++) {
        const struct message m = message_train_at(train, i);
        if (slice_eq(m.subject, train.items[0].subject) ? is_withdrawn_delivery(to, &m)
                                                        : is_denied_by_permissions(to, sub, &m))
            train.count = i;
    }
    if (to->principal.denies_reading && (train.count = count_allowed(to, sub, train)) == 0) {
        outbox_unlock(o);
        struct message first = message_train_at(train, 0);
        return client_take(d, from, sub, &first) == DELIVERY_YES;
    }
    uint64_t msgs = o->msgs, bytes = o->bytes;
    begin_count(o, sub);
    message_write_train_to_outbox(train, sub_sid(sub), to->headers, o, &d->loop->touched);
    size_t taken = (size_t)(o->msgs - msgs);
    bytes = to->headers ? o->bytes - bytes
                        : message_train_total_bytes((struct message_train){train.items, taken});
    o->last = d->loop->now;
    end_count(to, sub, taken);
    for (size_t i = 0; i < taken; i++)
        principal_note_reply(&to->principal, train.items[i].reply, d->loop->now);
    if (o->stalls && !client_settings(to->host)->no_stall)
        note_stall(from, o);
    outbox_unlock(o);
    count_outbound(to, d, taken, bytes);
    return taken;
}

/* Appends the client's deny entries, unless they repeat the last ones, as is usual in a queue group. */
static void write_deny_list_for_survey(const struct client *to, const struct sub *sub,
                                       struct codec_out *entries)
{
    const size_t before = entries->len;
    permissions_write_subscribe_denies(to->principal.perms, sub_queue(sub), entries);
    const size_t added = entries->len - before;
    if (codec_out_ok(entries) && added <= before &&
        memcmp(entries->ptr + before - added, entries->ptr + before, added) == 0)
        entries->len = before;
}

void client_survey_receiver(struct delivery *d, const struct origin *, struct account *a,
                            const struct sub *sub, slice subject, struct survey *s)
{
    struct client *to = (struct client *)sub->target;
    outbox_lock(&to->conn.out);
    const bool hides = client_must_check_stream_reads(to),
               is_checked = hides || (sub->flags & CLIENT_SUB_FILTERED);
    if (to->conn.out.state == OUTBOX_OPEN && !sub_closed(sub) &&
        !(is_checked && is_denied_by_permissions(to, sub, &(struct message){.subject = subject}))) {
        if (hides && s->stored.len == 0)
            write_deny_list_for_survey(to, sub, &s->entries);
        if (hides && denies_stored_subject(to, s->stored, sub_queue(sub))) {
            client_withhold(to, d, a, s->stored, sub_queue(sub));
            s->denies = true;
        } else {
            s->takes = true;
        }
    }
    outbox_unlock(&to->conn.out);
}

const struct delivery_ops client_delivery_ops = {
    .take = client_take, .take_train = take_train, .survey = client_survey_receiver};

/* ---- traced messages ---- */

/* Returns the reason why the message is not delivered, or NULL. The caller holds the outbox lock. */
static const char *non_delivery_reason(const struct client *to, const struct origin *from,
                                       const struct sub *sub, const struct message *m)
{
    const struct outbox *o = &to->conn.out;
    if ((const void *)to == from->self && from->no_echo)
        return "Not delivered because of no echo";
    if (must_check_delivery(to, sub, m) && is_denied_by_permissions(to, sub, m))
        return "Not delivered because subscription denies this subject";
    if (sub_closed(sub))
        return sub->max > 0 && sub->delivered >= sub->max ? "Not delivered because auto-unsubscribe exceeded"
                                                          : "Not delivered because subscription is closed";
    if (o->state != OUTBOX_OPEN)
        return "Not delivered because client is closed";
    if (outbox_is_nearly_full(o) && client_settings(to->host)->no_stall)
        return "Not delivered because fast producer not stalled and consumer is slow";
    return NULL;
}

static enum delivery_verdict deliver_traced(struct delivery *d, struct origin *from, struct sub *sub,
                                            struct message *m)
{
    struct client *to = (struct client *)sub->target;
    struct msg_trace *t = d->trace;
    outbox_lock(&to->conn.out); /* The lock also guards the client's name, which may change. */
    const struct codec_connect *said = client_said(to);
    const char *why = non_delivery_reason(to, from, sub, m);
    msg_trace_egress(t, d, to->cid, said == NULL ? SLICE_EMPTY : said->name, sub, why);
    outbox_unlock(&to->conn.out);
    if (why != NULL)
        return DELIVERY_NO;
    return t->start.only ? DELIVERY_YES : client_take(d, from, sub, m);
}

const struct delivery_ops client_traced_ops = {.take = deliver_traced};
