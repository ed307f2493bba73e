/* Finds the targets in a message, and applies the rules of targets_rules.c to them. */
#include "account/grants.h"
#include "account/reply_prefix.h"
#include "delivery/rehearsal.h"
#include "delivery/stamp_lines.h"
#include "delivery/targets_private.h"
#include "store/format/hash.h"

#include <midge/headers.h>
#include <midge/json.h>
#include <stdio.h>

#define DEAD_LETTER "Midge-Dead-Letter-"
#define SCHEDULE    "Nats-Schedule-"
#define ROLLUP      "Nats-Rollup"

enum { SUBJECT_MAX = 1024 };

static slice header_of(slice hdr, const char *name)
{
    slice value;
    return codec_headers_get_unchecked(hdr, slice_str(name), &value) ? value : SLICE_EMPTY;
}

bool targets_are_in_headers(slice hdr)
{
    for (const uint8_t *end; hdr.len > sizeof ROLLUP && (end = memchr(hdr.ptr, '\n', hdr.len)) != NULL;) {
        hdr = slice_from(hdr, (size_t)(end - hdr.ptr) + 1);
        if (slice_starts(hdr, SLICE_LIT(SCHEDULE)) || slice_starts(hdr, SLICE_LIT(ROLLUP)) ||
            slice_starts(hdr, SLICE_LIT(TARGETS_RESPONSE_TOPIC)) || slice_starts(hdr, SLICE_LIT(DEAD_LETTER)))
            return true;
    }
    return false;
}

/* Sets how strictly the message is checked. The checks cannot be turned off for users with grants or OIDC
 * tokens: the Go server has no such users, so no existing application relies on the looser rules. */
static void set_check_levels(struct targets_check *c, const struct hardening *h)
{
    const bool has_grants = permissions_have_grants(c->permissions),
               has_token = principal_oidc_login(c->principal) != NULL;
    c->targets = h->check_targets || has_grants || (has_token && c->leaf_subject.len == 0) ? TARGETS_STRICT
                 : h->ignore_targets && !has_token                                         ? TARGETS_UNCHECKED
                                                                                           : TARGETS_DEFAULT;
    c->reads = h->check_reads || has_grants    ? TARGETS_STRICT
               : h->ignore_reads && !has_token ? TARGETS_UNCHECKED
                                               : TARGETS_DEFAULT;
    if (permissions_publish_all(c->permissions, SLICE_LIT(">")))
        c->targets = TARGETS_UNCHECKED;
}

/* A leaf node states the stored subject of its own consumers' messages. */
static bool may_leaf_claim_stored_subject(struct targets_check *c, const struct message *m)
{
    const slice to = reply_prefix_strip(m->subject);
    return m->shown.len == 0 || slice_starts(to, SLICE_LIT("_INBOX")) ||
           targets_is_server_reply_subject(to) ||
           targets_user_may_publish_to(c, "stored subject", m->shown, false);
}

static bool may_roll_up(struct targets_check *c, const struct message *m)
{
    const slice rollup = header_of(m->hdr, ROLLUP);
    if (rollup.len == 0 || slice_eq_str(rollup, "sub"))
        return true;
    struct codec_out no_room = codec_out_on(NULL, 0); /* A key's subject needs none. */
    slice domain;
    const slice key = grants_subject_in_domain(m->subject, &domain, &no_room);
    return targets_may_write_whole_bucket(c, "rollup of", key.len > 0 ? key : m->subject);
}

static bool passes_grant_checks(struct targets_check *c, const struct message *m)
{
    return c->targets == TARGETS_UNCHECKED || !permissions_have_grants(c->permissions) ||
           (may_roll_up(c, m) && may_leaf_claim_stored_subject(c, m) &&
            (!targets_is_pull(c, m->subject) || targets_may_receive_deliveries_on(c, "reply", m->reply)));
}

/* A scheduled message can name a source subject, whose last message the server publishes to the target. */
static bool may_use_schedule_subjects(struct targets_check *c, slice hdr)
{
    const slice target = header_of(hdr, SCHEDULE "Target"), source = header_of(hdr, SCHEDULE "Source");
    const bool administers =
        targets_user_is_stream_admin(c, &(struct targets_call){.prefixes = {SLICE_LIT("$JS.API")}});
    /* The schedule's source subject gets the default check even if reads are checked strictly, so that
     * applications that already use schedules keep working. */
    const enum targets_level reads = c->reads;
    c->reads = TARGETS_DEFAULT;
    const bool may_copy = source.len == 0 || reads == TARGETS_UNCHECKED ||
                          targets_user_may_copy_from(c, "schedule source", source, true, administers);
    c->reads = reads;
    return may_copy && (c->targets == TARGETS_UNCHECKED ||
                        targets_user_may_publish_to(c, "schedule target", target,
                                                    administers && c->targets == TARGETS_DEFAULT));
}

static bool are_header_targets_allowed(struct targets_check *c, slice hdr)
{
    const slice topic = header_of(hdr, TARGETS_RESPONSE_TOPIC);
    if (api_guard_reaches_api(c->delivery, c->principal->account, topic))
        return targets_refuse(c, "response topic", topic, "it leads to the JetStream API");
    return targets_user_may_use_reply_subject(c, topic, false) && may_use_schedule_subjects(c, hdr);
}

static bool passes_all_checks(struct targets_check *c, const struct message *m)
{
    if ((targets_are_in_headers(m->hdr) && !are_header_targets_allowed(c, m->hdr)) ||
        !passes_grant_checks(c, m) ||
        ((c->targets != TARGETS_UNCHECKED || c->reads != TARGETS_UNCHECKED) &&
         !targets_is_api_request_allowed(c, m)))
        return false;
    if (targets_reply_is_cached(c->delivery, c->principal, c->share, m->subject, m->reply) ||
        targets_user_may_use_reply_subject(c, m->reply,
                                           targets_is_jetstream_subject(reply_prefix_strip(m->subject))))
        return true;
    c->drops_reply = c->leaf_subject.len > 0 && c->targets == TARGETS_DEFAULT;
    return c->drops_reply;
}

/* For a message that has passed while some checks are turned off, logs what those would have refused. */
static __attribute__((noinline)) void rehearse(const struct targets_check *real, const struct message *m,
                                               const struct hardening *defaults)
{
    struct targets_check c = *real;
    c.can_wait = c.skips_memo = c.drops_reply = false;
    c.skips_peers = true;
    c.referral = NULL;
    set_check_levels(&c, defaults);
    if ((!passes_all_checks(&c, m) || c.drops_reply) && !c.is_not_found && !real->drops_reply)
        rehearsal_log_violation(c.delivery->host, &(struct rehearsal_finding){
                                                      c.principal->account, c.permissions, c.user, c.label,
                                                      c.refusal, c.key, c.refusal + c.target_len});
}

bool targets_allowed(struct targets_check *c, const struct message *m)
{
    struct hardening defaults = *c->hardening;
    defaults.ignore_targets = defaults.ignore_reads = false;
    c->permissions = c->principal->perms;
    c->share = account_share(c->principal->account);
    c->subject = m->subject;
    set_check_levels(c, c->hardening);
    c->skips_memo = c->hardening->ignore_targets || c->hardening->ignore_reads;
    if (!passes_all_checks(c, m))
        return false;
    if (c->skips_memo && c->label != NULL)
        rehearse(c, m, &defaults);
    return true;
}

struct message targets_format_api_error(const struct targets_check *c, uint8_t room[TARGETS_ANSWER_MAX])
{
    char text[TARGETS_REFUSAL_MAX + 64];
    struct codec_out out = codec_out_on(room, TARGETS_ANSWER_MAX);
    snprintf(text, sizeof text, "Permissions Violation: %s", c->refusal);
    if (c->reply_type == NULL) {
        codec_headers_begin(&out, 403, slice_str(text));
        codec_headers_end(&out);
        return (struct message){.hdr = codec_out_slice(&out)};
    }
    struct codec_json_writer w = codec_json_writer_on(&out);
    codec_json_object(&w);
    codec_json_put_string(&w, "type", slice_str(c->reply_type));
    codec_json_key(&w, SLICE_LIT("error"));
    codec_json_object(&w);
    codec_json_put_int(&w, "code", c->is_not_found ? 404 : 403);
    codec_json_put_int(&w, "err_code", c->is_not_found ? 10059 : 10003);
    codec_json_put_string(&w, "description", slice_str(c->is_not_found ? "stream not found" : text));
    codec_json_object_end(&w);
    codec_json_object_end(&w);
    return (struct message){.data = codec_out_slice(&out)};
}

void targets_publish_api_error(const struct targets_check *c, slice reply)
{
    uint8_t room[TARGETS_ANSWER_MAX];
    struct message_sizes sizes;
    if (!slice_starts(reply, SLICE_LIT("_INBOX")) || !permissions_receive(c->permissions, reply, SLICE_EMPTY))
        return;
    struct message answer = targets_format_api_error(c, room);
    answer.subject = reply;
    message_sizes(&answer, &sizes);
    (void)delivery_publish(c->delivery, &(struct origin){.from = FROM_INTERNAL}, c->principal->account,
                           &answer);
    body_drop(answer.body);
}

/* ---- dead letters ---- */

bool targets_is_dead_letter(slice hdr)
{
    return header_of(hdr, DEAD_LETTER "Subject").len > 0;
}

bool targets_is_published_dead_letter(const struct message *m)
{
    return targets_is_dead_letter(m->hdr) && !slice_starts(m->subject, SLICE_LIT("_INBOX")) &&
           !targets_is_server_reply_subject(m->subject);
}

bool targets_mark_dead_letter_unverified(struct message *m, struct unchecked_letter *room)
{
    slice lines = m->hdr;
    (void)stamp_next_header_line(
        &lines); /* The first line is dropped, with any text after a bare LF in it. */
    room->hdr = (struct codec_out){.grow = array_grow_out};
    codec_out_put(&room->hdr, SLICE_LIT("NATS/1.0\r\n" DEAD_LETTER "Unchecked: true\r\n"));
    codec_out_put(&room->hdr, lines);
    if (!codec_out_ok(&room->hdr))
        return false;
    m->hdr = codec_out_slice(&room->hdr);
    m->body = NULL;
    message_sizes(m, &room->sizes);
    return true;
}

bool targets_is_local_dead_letter(const struct message *m, slice account, slice domain)
{
    char hash[8];
    if (!targets_is_published_dead_letter(m))
        return false;
    slice named = header_of(m->hdr, DEAD_LETTER "Domain");
    hash_name8(account, hash);
    return slice_starts(header_of(m->hdr, "Nats-Msg-Id"), slice_make(hash, sizeof hash)) &&
           (named.len == 0 || slice_eq(named, domain));
}

bool targets_allow_dead_letter(struct targets_check *c, slice hdr)
{
    char redrive[SUBJECT_MAX];
    if (!targets_is_dead_letter(hdr))
        return true;
    slice subject = header_of(hdr, DEAD_LETTER "Subject");
    slice stream = header_of(hdr, DEAD_LETTER "Stream"), consumer = header_of(hdr, DEAD_LETTER "Consumer");
    snprintf(redrive, sizeof redrive, "$JS.API.CONSUMER.REDRIVE.%.*s.%.*s", (int)stream.len,
             (const char *)slice_ptr(stream), (int)consumer.len, (const char *)slice_ptr(consumer));
    c->permissions = c->principal->perms;
    return targets_user_may_publish_to(c, "dead letter of", subject, false) &&
           targets_user_may_publish_to(c, "dead letter for", slice_str(redrive), false);
}

bool targets_allow_dead_letter_domain(struct targets_check *c, slice hdr)
{
    char text[SUBJECT_MAX];
    const struct permissions *p = c->principal->perms;
    const slice domain = header_of(hdr, DEAD_LETTER "Domain"), stream = header_of(hdr, DEAD_LETTER "Stream"),
                consumer = header_of(hdr, DEAD_LETTER "Consumer");
    const slice parts[] = {SLICE_LIT("$JS."), domain,  SLICE_LIT(".API.CONSUMER.REDRIVE."), stream,
                           SLICE_LIT("."),    consumer};
    struct codec_out out = codec_out_on(text, sizeof text);
    for (size_t i = 0; i < countof(parts); i++)
        codec_out_put(&out, parts[i]);
    if (!codec_out_ok(&out))
        return targets_refuse(c, "dead letter of domain", domain, "its names are too long");
    const slice redrive = codec_out_slice(&out), api = slice_first(redrive, sizeof "$JS." + domain.len);
    if (domain.len == 0 || permissions_receive(p, redrive, SLICE_EMPTY) ||
        permissions_publish(p, NULL, redrive))
        return true;
    const struct sublist_result *r = delivery_match(c->delivery, c->principal->account, redrive);
    for (uint32_t i = 0; i < r->plain_count; i++) {
        if (delivery_kind(r->plain[i]) >= DELIVERY_ROUTE && slice_starts(sub_subject(r->plain[i]), api))
            return targets_refuse(
                c, "dead letter of domain", domain,
                "another connection serves that domain, so it needs \"%.*sAPI.>\" in subscribe", (int)api.len,
                text);
    }
    return true;
}
