#include "client/client_private.h"
#include "client/client_principal.h"
#include "account/grants.h"
#include "account/mapping.h"
#include "codec/bytes.h"
#include "delivery/api_guard.h"
#include "delivery/msg_trace.h"
#include "delivery/train.h"
#include "delivery/stamp.h"
#include "delivery/targets.h"

#include "base/duration.h"
#include "base/must.h"

#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>

/* ---- no responders ---- */

/* A plain subscription of the client that covers the reply subject. */
static struct sub *own_sub_for(struct client *c, slice subject)
{
    const struct sublist_result *r = delivery_match(client_delivery(c), c->principal.account, subject);
    for (uint32_t i = 0; i < r->plain_count; i++) {
        if (r->plain[i]->target == (struct sub_target *)c && !sub_closed(r->plain[i]))
            return r->plain[i];
    }
    return NULL;
}

bool client_subscribes_to(struct client *c, slice subject)
{
    return own_sub_for(c, subject) != NULL;
}

static void write_message_to_client(struct client *c, slice sid, struct message m)
{
    struct message_sizes sizes;
    message_sizes(&m, &sizes);
    struct outbox *o = &c->conn.out;
    outbox_lock(o);
    client_settle(o); /* this one is no delivery */
    const uint64_t msgs = o->msgs, bytes = o->bytes;
    if (o->state == OUTBOX_OPEN)
        message_frame(&m, sid, m.hdr.len > 0, o, &c->conn.loop->touched);
    o->msgs = msgs;
    o->bytes = bytes;
    outbox_unlock(o);
    body_drop(m.body);
}

void client_reply_directly(struct client *c, slice subject, slice data)
{
    const struct sub *sub = own_sub_for(c, subject);
    write_message_to_client(c, sub != NULL ? sub_sid(sub) : SLICE_LIT("0"),
                            (struct message){.subject = subject, .data = data});
}

static __attribute__((noinline)) void send_no_responders(struct client *c, slice subject, slice reply)
{
    struct sub *sub = own_sub_for(c, reply);
    char hdr[512], *longer = NULL;
    size_t room = sizeof "NATS/1.0 503\r\nNats-Subject: \r\n\r\n" + subject.len;
    if (sub == NULL)
        return;
    if (room > sizeof hdr)
        longer = must_malloc(room);
    struct codec_out out = codec_out_on(longer != NULL ? longer : hdr, room);
    codec_out_put(&out, SLICE_LIT("NATS/1.0 503\r\nNats-Subject: "));
    codec_out_put(&out, subject);
    codec_out_put(&out, SLICE_LIT("\r\n\r\n"));
    write_message_to_client(c, sub_sid(sub),
                            (struct message){.subject = reply, .hdr = codec_out_slice(&out)});
    free(longer);
}

/* ---- checks ---- */

/* Returns whether tools routinely try this subject, so that a denial is left out of publishes_denied. */
static bool is_subject_that_tools_probe(slice subject)
{
    return slice_starts(subject, SLICE_LIT("$SYS.")) || api_guard_is_call(subject);
}

/* Reports a permissions violation for a message on `to`, also in its trace. The error quotes `subject`. */
static void refuse(struct client *c, slice to, const char *what, const char *subject)
{
    char text[CLIENT_QUOTE_MAX + TARGETS_REFUSAL_MAX + 64];
    struct msg_trace *trace = client_delivery(c)->trace;
    int n = snprintf(text, sizeof text, "Permissions Violation for %s %s", what, subject);
    const bool is_trial = trace != NULL && trace->start.only;
    if (!is_trial || !trace->start.explains)
        client_err(c, "%s", text);
    if (!is_trial && !is_subject_that_tools_probe(to))
        atomic_fetch_add_explicit(&c->principal.account->publishes_denied, 1, memory_order_relaxed);
    if (trace != NULL)
        msg_trace_refused(trace, slice_make(text, (size_t)n));
}

void client_log_rule(struct client *c, bool publish, slice subject, slice queue)
{
    char q[CLIENT_QUOTE_MAX], text[PERMISSIONS_RULE_TEXT];
    const char *rule = permissions_rule(c->principal.perms, publish, subject, queue, text);
    uint32_t hash = (uint32_t)hash_bytes(slice_str(rule), publish);
    if (hash != c->logged_rules[publish])
        client_log(c, LOG_WRN, "The %s permissions refuse %s: %s", publish ? "publish" : "subscribe",
                   client_quote(subject, q), rule);
    c->logged_rules[publish] = hash;
}

void client_refuse_subject(struct client *c, slice subject)
{
    char q[CLIENT_QUOTE_MAX];
    client_quote(subject, q);
    refuse(c, subject, "Publish to", q);
    client_log(c, LOG_ERR, "Publish Violation - Subject %s", q);
    client_log_rule(c, true, subject, SLICE_EMPTY);
}

static void refuse_reply(struct client *c, slice subject, slice reply)
{
    char q[CLIENT_QUOTE_MAX];
    client_quote(reply, q);
    refuse(c, subject, "Publish with Reply of", q);
    client_log(c, LOG_ERR, "Publish Violation - Reply %s", q);
}

/* Returns whether no client may name the reply subject, whatever its permissions. */
static inline bool is_forbidden_reply(const struct client *c, slice reply)
{
    return permissions_reserved_reply(reply) || (reply.len > 4 && slice_starts(reply, SLICE_LIT("$JS."))) ||
           api_guard_reaches_api(client_delivery(c), c->principal.account, reply);
}

/* Returns whether the account maps its own JetStream API to this subject, as default_js_domain does, and the
 * user has a grant for the call. */
static __attribute__((noinline)) bool is_granted_in_default_domain(const struct client *c, slice subject)
{
    char texts[2][GRANTS_SUBJECT_MAX];
    struct codec_out room = codec_out_on(texts[0], sizeof texts[0]),
                     mapped = codec_out_on(texts[1], sizeof texts[1]);
    const struct share *share = account_share(c->principal.account);
    if (!permissions_have_grants(c->principal.perms) || share == NULL || share->mappings == NULL)
        return false;
    slice domain;
    const slice local = grants_subject_in_domain(subject, &domain, &room);
    return permissions_publish_as(c->principal.perms, subject, local) &&
           account_mappings_apply(share->mappings, local, 0, &mapped) == MAPPING_DONE &&
           codec_out_ok(&mapped) && slice_eq(codec_out_slice(&mapped), subject);
}

/* The permissions, or an answer to a request that was delivered here. */
static bool permitted(struct client *c, slice subject, bool count_response)
{
    return permissions_publish(c->principal.perms, &c->principal.publish_cache, subject) ||
           is_granted_in_default_domain(c, subject) ||
           principal_may_respond(&c->principal, &c->conn.out, subject, c->conn.loop->now, count_response);
}

static __attribute__((noinline)) void refuse_size(struct client *c, const struct codec_client_pub *pub,
                                                  slice have)
{
    client_trace_oversized(c, pub, slice_first(have, have.len < pub->hdr_size ? have.len : pub->hdr_size));
    client_log(c, LOG_ERR, "maximum payload exceeded: %u vs %u", pub->size, c->principal.max_payload);
    client_err(c, "Maximum Payload Violation");
    client_close(c, CLOSE_MAX_PAYLOAD);
}

bool client_within_rate(struct client *c, uint32_t size)
{
    if (c->principal.rate == NULL || principal_within_rate(&c->principal, &c->conn, size))
        return true;
    if (c->conn.closing)
        return false;
    if (rate_gate_view(c->principal.rate).waits == 1)
        client_log(c, LOG_INF, "Rate limit reached; reading more slowly");
    /* A client that has closed with a backlog must not keep other tenants from connecting. */
    if (c->counted && env_pipe_peer_closed(c->conn.pipe) && rate_gate_begin_draining(c->principal.rate)) {
        ledger_release(&c->host->connections, 1);
        c->counted = false;
    }
    return false;
}

bool client_flush_backlog(struct client *c)
{
    int64_t now = c->conn.loop->now;
    if (!rate_gate_held_since(c->principal.rate, now - NS_PER_SECOND))
        return false;
    rate_gate_lift(c->principal.rate, now);
    net_conn_end_pause(&c->conn);
    return true;
}

bool client_pub_line(struct client *c, const struct codec_client_pub *pub, slice have)
{
    if (pub->size > c->principal.max_payload) {
        refuse_size(c, pub, have);
        return false;
    }
    if (c->pedantic && !codec_subject_is_literal(pub->subject))
        client_err(c, "Invalid Publish Subject");
    return true;
}

static __attribute__((noinline)) void tell_mapped(struct client *c, slice before, slice subject)
{
    struct delivery *d = client_delivery(c);
    if (client_tracing(c))
        client_trace_mapping(c, before, subject);
    if (d->trace != NULL)
        msg_trace_mapped(d->trace, d, subject);
}

static inline void count(struct client *c, size_t messages, size_t size)
{
    struct client_counters *n = &client_loop(c)->counters;
    c->in_msgs += messages;
    c->in_bytes += size;
    c->last_active = c->conn.loop->now;
    counter_add(&n->in_msgs, messages);
    counter_add(&n->in_bytes, size);
    struct account_cell *cell = client_account_cell(c);
    counter_add(&cell->in_msgs, messages);
    counter_add(&cell->in_bytes, size);
}

/* Nobody forbids it: what is reserved, and what the last of `may_publish` is about, begins with $ or _. */
static inline bool is_free(const struct client *c, slice subject)
{
    return c->principal.perms == NULL && subject.len > 0 && subject.ptr[0] != '$' && subject.ptr[0] != '_';
}

static bool is_reserved_in(const struct client *c, const struct account *a, slice subject)
{
    return permissions_reserved_publish(subject, a->system) ||
           (c->no_callout && slice_eq_str(subject, CALLOUT_SUBJECT));
}

static bool is_reserved(const struct client *c, slice subject)
{
    return is_reserved_in(c, c->principal.account, subject);
}

bool client_could_have_published(const struct client *c, const struct account *a, const struct permissions *p,
                                 slice subject)
{
    return !is_reserved_in(c, a, subject) && permissions_publish(p, NULL, subject);
}

bool client_may_publish(struct client *c, slice subject)
{
    return !is_reserved(c, subject) && permitted(c, subject, true);
}

bool client_could_publish(struct client *c, slice subject)
{
    return !is_reserved(c, subject) && permitted(c, subject, false);
}

static __attribute__((noinline, cold)) void trace_rule(struct client *c, slice subject, bool is_allowed)
{
    char text[PERMISSIONS_RULE_TEXT];
    struct msg_trace *t = client_delivery(c)->trace;
    if (t->start.explains && c->principal.perms != NULL)
        msg_trace_record_permission_rule(
            t,
            slice_str(is_allowed ? permissions_describe_publish_allow_rule(c->principal.perms, subject, text)
                                 : permissions_rule(c->principal.perms, true, subject, SLICE_EMPTY, text)));
}

static __attribute__((noinline)) bool may_publish(struct client *c, slice subject)
{
    const bool is_allowed = client_may_publish(c, subject);
    if (client_delivery(c)->trace != NULL)
        trace_rule(c, subject, is_allowed);
    if (!is_allowed)
        client_refuse_subject(c, subject);
    return is_allowed;
}

/* Sends a refused request its API error. A client that does not subscribe to the reply subject gets none. */
static __attribute__((noinline)) void reply_with_api_error(struct client *c,
                                                           const struct targets_check *check, slice reply)
{
    uint8_t room[TARGETS_ANSWER_MAX];
    struct message answer = targets_format_api_error(check, room);
    struct delivery *d = client_delivery(c);
    answer.subject = reply;
    if (c->speech != NULL || d->trace != NULL || (answer.hdr.len > 0 && !c->headers))
        return;
    const struct sublist_result *r = delivery_match(d, c->principal.account, reply);
    for (uint32_t i = 0; i < r->plain_count; i++) {
        if (r->plain[i]->target == (struct sub_target *)c && !sub_closed(r->plain[i]))
            write_message_to_client(c, sub_sid(r->plain[i]), answer);
    }
}

/* Checks the message's targets (delivery/targets.h). If the check needs a peer's reply and `must_wait` is not
 * NULL, it sets *must_wait and returns false without a violation. `waited` is the wait so far, in ns. */
static bool may_use_targets(struct client *c, const struct message *m, struct targets_referral *referral,
                            bool *must_wait, int64_t waited)
{
    char q[CLIENT_QUOTE_MAX];
    if (c->principal.perms == NULL || m->subject.len == 0)
        return true;
    struct targets_check check = {.delivery = client_delivery(c),
                                  .principal = &c->principal,
                                  .conn = &c->conn,
                                  .hardening = &client_settings(c->host)->hardening,
                                  .referral = referral,
                                  .can_wait = must_wait != NULL,
                                  .waited = waited,
                                  .is_last = referral != NULL,
                                  .user = client_user_name(c),
                                  .label = c->label};
    if (targets_allow_dead_letter(&check, m->hdr) && targets_allowed(&check, m))
        return true;
    if (must_wait != NULL && check.must_wait) {
        *must_wait = true;
        return false;
    }
    if (!check.is_not_found) {
        /* Client libraries parse the subject out of this error, so the target and the rule follow it. */
        char all[CLIENT_QUOTE_MAX + TARGETS_REFUSAL_MAX + sizeof " ()"];
        snprintf(all, sizeof all, "%s (%.*s)%s", client_quote(m->subject, q), (int)check.target_len,
                 check.refusal, check.refusal + check.target_len);
        refuse(c, m->subject, "Publish to", all);
        client_log(c, LOG_ERR, "Publish Violation - Subject %s (%s)", q, check.refusal);
    }
    if (check.is_answerable)
        reply_with_api_error(c, &check, m->reply);
    return false;
}

bool client_may_use_targets(struct client *c, const struct message *m)
{
    return may_use_targets(c, m, NULL, NULL, 0);
}

bool client_publish_awaits_peer(struct client *c, slice subject, slice reply)
{
    struct targets_check check = {.delivery = client_delivery(c),
                                  .principal = &c->principal,
                                  .conn = &c->conn,
                                  .hardening = &client_settings(c->host)->hardening,
                                  .can_wait = true};
    if (c->principal.perms == NULL || subject.len == 0 || reply.len == 0)
        return false;
    /* The result is ignored here, because the later check of the publish reports a refusal. */
    (void)targets_allowed(&check, &(struct message){.subject = subject, .reply = reply});
    return check.must_wait;
}

/* Returns whether the reply subject is known to be allowed, so that the check of targets can be skipped. */
static inline bool can_skip_reply_subject_check(const struct client *c, const struct share *share,
                                                slice subject, const struct codec_client_pub *pub,
                                                slice payload)
{
    const slice reply = pub->reply;
    return c->principal.perms == NULL
               ? !is_forbidden_reply(c, reply)
               : targets_reply_is_cached(client_delivery(c), &c->principal, share, subject, reply) &&
                     !targets_ack_is_pull(slice_from(payload, pub->hdr_size));
}

static inline bool may_be_api_request(const struct client *c, const struct share *share, slice subject)
{
    return subject.len > 0 && targets_may_need_api_check(client_delivery(c), &c->principal, share, subject);
}

/* Client libraries set a reply inbox even if the user may not subscribe. It is dropped, not refused. */
static bool must_drop_reply_inbox(const struct client *c, slice reply)
{
    const struct permissions *p = c->principal.perms;
    const struct hardening *h = &client_settings(c->host)->hardening;
    return p != NULL && !h->check_targets && !h->ignore_targets && slice_starts(reply, SLICE_LIT("_INBOX")) &&
           !permissions_subscribe_part(p, SLICE_LIT(">"), SLICE_EMPTY) &&
           !permissions_publish(p, NULL, reply);
}

/* Map the subject, and ask whether it may be published: permissions are about the mapped one. */
static inline bool admit(struct client *c, const struct share *share, slice *subject)
{
    slice said = *subject;
    *subject = delivery_map_subject(client_delivery(c), share, said);
    if (subject->ptr != said.ptr)
        tell_mapped(c, said, *subject);
    return is_free(c, *subject) || may_publish(c, *subject);
}

slice client_map_subject(struct client *c, slice subject)
{
    slice mapped = delivery_map_subject(client_delivery(c), account_share(c->principal.account), subject);
    if (mapped.ptr != subject.ptr)
        tell_mapped(c, subject, mapped);
    return mapped;
}

/* As the Go server counts what comes from MQTT: as if the header's last line end were not there. */
#define CRLF_SIZE 2

bool client_admit(struct client *c, struct message *m)
{
    count(c, 1, message_size(m) - CRLF_SIZE);
    m->share = account_share(c->principal.account);
    return is_free(c, m->subject) || may_publish(c, m->subject);
}

static bool allows(void *c, slice subject)
{
    const struct principal *p = &((struct client *)c)->principal;
    return !is_reserved(c, subject) &&
           (permissions_publish(p->perms, NULL, subject) || is_granted_in_default_domain(c, subject));
}

static __attribute__((noinline)) uint32_t give_screened(struct client *c, struct message *m)
{
    const struct delivery_publisher p = {c->principal.perms, allows, c,
                                         client_settings(c->host)->hardening.ignore_targets,
                                         client_must_check_stream_reads(c)};
    struct delivery *d = client_delivery(c);
    uint32_t takers;
    return d->host->screen(d, &c->origin, c->principal.account, m, &p, &takers)
               ? takers
               : delivery_publish_matched(d, &c->origin, c->principal.account, m);
}

bool client_may_publish_message(struct client *c, const struct message *m)
{
    return (is_free(c, m->subject) || may_publish(c, m->subject)) && may_use_targets(c, m, NULL, NULL, 0);
}

static inline uint32_t publish_without_stamp(struct client *c, struct message *m)
{
    if (delivery_screens(client_delivery(c), m->subject))
        return give_screened(c, m);
    return delivery_publish_matched(client_delivery(c), &c->origin, c->principal.account, m);
}

static __attribute__((noinline)) uint32_t give_stamped(struct client *c, const struct share *share,
                                                       struct message *m)
{
    struct stamped room;
    struct message *stamped = stamp_client_message(share, m, c->stamp, &room);
    const uint32_t takers = stamped != NULL ? publish_without_stamp(c, stamped) : 0;
    stamp_free_message_copy(&room);
    if (stamped == NULL) {
        client_log(c, LOG_ERR, "out of memory");
        client_close(c, CLOSE_PROTOCOL);
    }
    return takers;
}

static inline uint32_t stamp_and_publish(struct client *c, const struct share *share, struct message *m)
{
    return stamp_is_enabled_for_account(share) ? give_stamped(c, share, m) : publish_without_stamp(c, m);
}

uint32_t client_publish_message(struct client *c, const struct message *m)
{
    struct account *a = c->principal.account;
    const struct share *share = account_share(a);
    struct message_sizes sizes;
    count(c, 1, message_size(m));
    if (!delivery_has_interest(client_delivery(c), &c->origin, a, share, m->subject))
        return 0;
    struct message sized = *m;
    message_sizes(&sized, &sizes);
    const uint32_t takers = stamp_and_publish(c, share, &sized);
    client_apply_backpressure(c);
    return takers;
}

/* (The message is made for who wants it: its frame is no burden for those that nobody does.) */
static __attribute__((noinline)) uint32_t give(struct client *c, const struct codec_client_pub *pub,
                                               slice subject, slice payload, struct body *body)
{
    struct message m = {.subject = subject,
                        .reply = pub->reply,
                        .hdr = slice_first(payload, pub->hdr_size),
                        .data = slice_from(payload, pub->hdr_size),
                        .hdr_text = pub->hdr_text,
                        .size_text = pub->size_text,
                        .body = body};
    return stamp_and_publish(c, account_share(c->principal.account), &m);
}

static inline __attribute__((always_inline)) void
publish_admitted(struct client *c, const struct share *share, const struct codec_client_pub *pub,
                 slice subject, slice payload, struct body *body)
{
    if (c->verbose)
        client_ok(c);
    uint32_t copies =
        delivery_has_interest(client_delivery(c), &c->origin, c->principal.account, share, subject)
            ? give(c, pub, subject, payload, body)
            : 0;
    if (copies == 0 && pub->reply.len > 0 && c->no_responders && !c->conn.closing)
        send_no_responders(c, subject, pub->reply);
}

/* ---- a publish that waits for a peer's verdict (delivery/peer_streams.h) ---- */

#define WAIT_POLL_NS (NS_PER_SECOND / 1000)
/* The longest wait for a peer to say whether a stream stores a subject. A query normally ends within 2 s. */
#define WAIT_MAX_NS (4 * NS_PER_SECOND)

/* A publish that waits for a peer's reply (peer_streams.h). Its connection is not read, to keep the order. */
struct waiting_publish {
    struct net_timer timer;
    int64_t since;
    struct codec_client_pub pub;
    slice subject; /* the subject after the account's mappings */
    uint8_t bytes[];
};

static bool check_targets_and_publish(struct client *c, const struct share *share,
                                      struct codec_client_pub pub, slice subject, slice payload,
                                      struct body *body, int64_t waited);

void client_drop_waiting_publish(struct client *c)
{
    if (c->waiting_publish != NULL)
        net_disarm(c->conn.loop, &c->waiting_publish->timer);
    free(c->waiting_publish);
    c->waiting_publish = NULL;
}

static void retry_waiting_publish(void *client)
{
    struct client *c = client;
    struct waiting_publish *w = c->waiting_publish;
    struct net_loop *l = c->conn.loop;
    /* A reload may have changed the permissions. */
    if (!c->conn.closing && may_publish(c, w->subject) &&
        !check_targets_and_publish(c, account_share(c->principal.account), w->pub, w->subject, w->pub.payload,
                                   NULL, l->now - w->since)) {
        net_arm(l, &w->timer, l->now + WAIT_POLL_NS, retry_waiting_publish, c);
        return;
    }
    client_drop_waiting_publish(c);
    if (!c->conn.closing)
        net_conn_resume(&c->conn);
}

static __attribute__((noinline)) void delay_publish(struct client *c, const struct codec_client_pub *pub,
                                                    slice subject, slice payload)
{
    struct waiting_publish *w = calloc(1, sizeof *w + subject.len + pub->reply.len + pub->hdr_text.len +
                                              pub->size_text.len + payload.len + CRLF_SIZE);
    if (w == NULL) {
        client_log(c, LOG_ERR, "out of memory");
        client_close(c, CLOSE_PROTOCOL);
        return;
    }
    uint8_t *at = w->bytes;
    w->since = c->conn.loop->now;
    w->subject = bytes_keep(&at, subject);
    w->pub = (struct codec_client_pub){.hdr_size = pub->hdr_size, .size = pub->size};
    w->pub.reply = bytes_keep(&at, pub->reply);
    w->pub.hdr_text = bytes_keep(&at, pub->hdr_text);
    w->pub.size_text = bytes_keep(&at, pub->size_text);
    w->pub.payload = bytes_keep(&at, payload);
    memcpy(at, "\r\n", CRLF_SIZE);
    c->waiting_publish = w;
    net_conn_park(&c->conn);
    net_arm(c->conn.loop, &w->timer, c->conn.loop->now + WAIT_POLL_NS, retry_waiting_publish, c);
}

/* Checks the targets, then publishes or refuses. Returns false if the check must first wait for a peer. */
static __attribute__((noinline)) bool check_targets_and_publish(struct client *c, const struct share *share,
                                                                struct codec_client_pub pub, slice subject,
                                                                slice payload, struct body *body,
                                                                int64_t waited)
{
    struct delivery *d = client_delivery(c);
    bool must_wait = false;
    struct targets_referral referral;
    targets_referral_init(&referral);
    if (must_drop_reply_inbox(c, pub.reply))
        pub.reply = SLICE_EMPTY;
    if (pub.reply.len > 0 && is_forbidden_reply(c, pub.reply)) {
        refuse_reply(c, subject, pub.reply);
        return true;
    }
    const struct message m = {.subject = subject,
                              .reply = pub.reply,
                              .hdr = slice_first(payload, pub.hdr_size),
                              .data = slice_from(payload, pub.hdr_size)};
    if (!may_use_targets(c, &m, &referral, waited < WAIT_MAX_NS && d->trace == NULL ? &must_wait : NULL,
                         waited))
        return !must_wait;
    d->referral = &referral; /* cppcheck-suppress autoVariables; reset below */
    publish_admitted(c, share, &pub, subject, payload, body);
    d->referral = NULL;
    return true;
}

void client_publish_now(struct client *c, const struct codec_client_pub *pub, slice payload,
                        struct body *body)
{
    count(c, 1, payload.len);
    const struct share *share = account_share(c->principal.account);
    slice subject = pub->subject;
    if (!admit(c, share, &subject))
        return;
    const bool has_targets =
        (pub->reply.len > 0 && !can_skip_reply_subject_check(c, share, subject, pub, payload)) ||
        (c->principal.perms != NULL &&
         ((pub->hdr_size > 0 && targets_are_in_headers(slice_first(payload, pub->hdr_size))) ||
          may_be_api_request(c, share, subject)));
    if (!has_targets)
        publish_admitted(c, share, pub, subject, payload, body);
    else if (!check_targets_and_publish(c, share, *pub, subject, payload, body, 0))
        delay_publish(c, pub, subject, payload);
}

/* ---- trains ---- */

static bool allows_trains(struct client *c)
{
    return !c->verbose && !client_checks_each_publish(c) && !client_tracing(c) &&
           codec_client_at_verb(&c->parser);
}

/* A permission to respond counts each message, so it is not enough. */
static inline __attribute__((always_inline)) bool
is_allowed_in_train(struct client *c, const struct share *share, slice subject)
{
    return is_free(c, subject) ||
           (!is_reserved(c, subject) &&
            permissions_publish(c->principal.perms, &c->principal.publish_cache, subject) &&
            (c->principal.perms == NULL || !may_be_api_request(c, share, subject)));
}

static bool has_plain_headers(const struct client *c, const struct codec_client_pub *pub)
{
    const slice hdr = slice_first(pub->payload, pub->hdr_size);
    return delivery_train_allows_headers(c->principal.account, hdr) &&
           (c->principal.perms == NULL || !targets_are_in_headers(hdr));
}

/* Parses the next event, and returns whether it is a whole message that needs no check but of its subject. */
static inline __attribute__((always_inline)) bool next_is_plain(const struct client *c,
                                                                const struct share *share,
                                                                struct codec_client *parser, slice *in,
                                                                struct codec_client_event *ev)
{
    const struct codec_client_pub *pub = &ev->pub;
    return codec_client_next(parser, in, ev) == CODEC_EVENT &&
           (ev->kind == CODEC_CLIENT_PUB || ev->kind == CODEC_CLIENT_HPUB) && pub->payload_complete &&
           client_pub_line_is_plain(c, pub) &&
           (pub->reply.len == 0 || can_skip_reply_subject_check(c, share, pub->subject, pub, pub->payload)) &&
           (pub->hdr_size == 0 || has_plain_headers(c, pub));
}

static enum mapping_kind mapping_of(const struct share *share, slice subject)
{
    return share == NULL || share->mappings == NULL ? MAPPING_KEEPS
                                                    : account_mappings_kind(share->mappings, subject);
}

/* Returns how many of the first `n` messages neither need nor contain a stamp. */
static __attribute__((noinline)) size_t count_unstamped(const struct share *share,
                                                        const struct codec_client_event *events, size_t n,
                                                        slice mapped)
{
    for (size_t i = 0; i < n; i++) {
        const struct codec_client_pub *pub = &events[i].pub;
        if (stamp_applies_to_subject(share, mapped.len > 0 ? mapped : pub->subject) ||
            stamp_is_in_headers(slice_first(pub->payload, pub->hdr_size)))
            return i;
    }
    return n;
}

/* Parses the messages of a train with a copy of the parser, and returns their number. If a subject mapping
 * applies, all messages have the same subject, and *mapped is set to the mapped subject. */
static size_t parse_train_messages(struct client *c, slice in,
                                   struct codec_client_event events[TRAIN_MESSAGES_MAX], slice *mapped)
{
    struct delivery *d = client_delivery(c);
    struct account *a = c->principal.account;
    const struct share *share = account_share(a);
    struct codec_client parser = c->parser;
    if (!next_is_plain(c, share, &parser, &in, &events[0]))
        return 0;
    const slice first = events[0].pub.subject;
    const enum mapping_kind mapping = mapping_of(share, first);
    if (mapping == MAPPING_FIXED)
        *mapped = delivery_map_subject(d, share, first);
    const slice routed = mapping == MAPPING_FIXED ? *mapped : first;
    if (mapping == MAPPING_RANDOM || routed.len == 0 || !is_allowed_in_train(c, share, routed))
        return 0;
    /* Messages to JetStream need a stricter check of their reply subjects. In a train that check sees only
     * the subject before the mapping, so messages that are mapped to JetStream go one by one. */
    if (mapping == MAPPING_FIXED && c->principal.perms != NULL && targets_is_jetstream_subject(routed) &&
        !targets_is_jetstream_subject(first))
        return 0;
    const enum train_scope scope = delivery_train_begin(d, &c->origin, a, routed);
    if (scope == TRAIN_IMPOSSIBLE)
        return 0;
    const bool may_vary = scope == TRAIN_MANY_SUBJECTS && mapping == MAPPING_KEEPS;
    size_t n = 1;
    for (; n < TRAIN_MESSAGES_MAX && next_is_plain(c, share, &parser, &in, &events[n]); n++) {
        const slice subject = events[n].pub.subject;
        if (!bytes_equal(subject, first) &&
            !(may_vary && delivery_train_may_add_subject(d, &c->origin, a, subject) &&
              is_allowed_in_train(c, share, subject) && mapping_of(share, subject) == MAPPING_KEEPS))
            break;
    }
    return stamp_is_enabled_for_account(share) ? count_unstamped(share, events, n, *mapped) : n;
}

__attribute__((flatten)) size_t client_publish_train(struct client *c, slice *in)
{
    struct codec_client_event events[TRAIN_MESSAGES_MAX];
    struct train_item items[TRAIN_MESSAGES_MAX];
    /* Keep a train small, so that an outbox stalls the publisher before the train can overflow it. */
    size_t bytes = 0, room = client_settings(c->host)->max_pending / 16;
    room = room < TRAIN_BYTES_MAX ? room : TRAIN_BYTES_MAX;
    slice mapped = SLICE_EMPTY;
    size_t n = allows_trains(c) ? parse_train_messages(c, slice_first(*in, in->len < room ? in->len : room),
                                                       events, &mapped)
                                : 0;
    if (n == 0)
        return 0;
    /* A copy directly after the parser would make the processor wait for the parser's stores. */
    for (size_t i = 0; i < n; i++) {
        const struct codec_client_pub *pub = &events[i].pub;
        items[i] = (struct train_item){pub->subject,   pub->reply,    pub->payload,
                                       pub->size_text, pub->hdr_text, pub->hdr_size};
        bytes += pub->payload.len;
    }
    for (size_t i = 0; mapped.len > 0 && i < n; i++)
        items[i].subject = mapped;
    size_t used = (size_t)(items[n - 1].payload.ptr - in->ptr) + items[n - 1].payload.len + CRLF_SIZE;
    codec_client_messages_taken(&c->parser, used);
    *in = slice_from(*in, used);
    count(c, n, bytes);
    uint64_t reached = delivery_train_publish(client_delivery(c), &c->origin, c->principal.account,
                                              (struct message_train){items, n});
    for (size_t i = 0; i < n && c->no_responders; i++) {
        if (items[i].reply.len > 0 && (reached >> i & 1) == 0)
            send_no_responders(c, items[i].subject, items[i].reply);
    }
    return n;
}
