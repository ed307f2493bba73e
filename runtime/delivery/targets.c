#include "delivery/targets.h"

#include "account/grants.h"
#include "account/mapping.h"
#include "account/reply_prefix.h"
#include "account/share.h"
#include "delivery/api_guard.h"
#include "store/format/hash.h"

#include <midge/headers.h>
#include <midge/json.h>
#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>

#define DEAD_LETTER "Midge-Dead-Letter-"

enum { SUBJECT_MAX = 1024 };

bool targets_refuse(struct targets_check *c, const char *what, slice subject, const char *rule)
{
    char quoted[PERMISSIONS_RULE_TEXT] = "";
    size_t len = subject.len < sizeof quoted ? subject.len : sizeof quoted;
    for (size_t i = 0; i < len; i++) /* A JSON string may have line breaks. */
        quoted[i] = (char)(subject.ptr[i] < ' ' ? '?' : subject.ptr[i]);
    snprintf(c->refusal, sizeof c->refusal, "%s \"%.*s\": %s", what, (int)len, quoted, rule);
    c->target_len = strlen(what) + strnlen(quoted, len) + strlen(" \"\"");
    return false;
}

static bool may_publish(struct targets_check *c, const char *what, slice pattern)
{
    char rule[PERMISSIONS_RULE_TEXT];
    if (pattern.len == 0 ||
        (permissions_publish_all(c->permissions, pattern) && !permissions_reserved_publish(pattern, false)))
        return true;
    return targets_refuse(c, what, pattern,
                          codec_subject_has_wildcard(pattern)
                              ? "the lists do not allow all its subjects"
                              : permissions_rule(c->permissions, true, pattern, SLICE_EMPTY, rule));
}

typedef bool (*target_fn)(struct targets_check *, const char *what, slice pattern);

static bool check_below(struct targets_check *c, target_fn allows, const char *what, slice prefix,
                        const char *rest)
{
    char text[SUBJECT_MAX];
    struct codec_out pattern = codec_out_on(text, sizeof text);
    codec_out_put(&pattern, prefix);
    codec_out_put(&pattern, slice_str(rest));
    return codec_out_ok(&pattern) ? allows(c, what, codec_out_slice(&pattern))
                                  : targets_refuse(c, what, prefix, "too long");
}

/* One message can roll up a whole bucket or object store. Returns false if the pattern leads into one, and a
 * user with grants may not write all of that. */
static bool may_empty_buckets(struct targets_check *c, const char *what, slice pattern)
{
    slice rest = pattern, space, bucket;
    if (!permissions_have_grants(c->permissions) ||
        !(codec_subject_collide(pattern, SLICE_LIT("$KV.*.>")) ||
          codec_subject_collide(pattern, SLICE_LIT("$O.*.>"))) ||
        !codec_subject_token(&rest, &space) || !codec_subject_token(&rest, &bucket) ||
        slice_eq_str(bucket, ">"))
        return true;
    return check_below(c, may_publish, what, slice_first(pattern, space.len + 1 + bucket.len), ".>");
}

static bool overlaps_api(slice pattern)
{
    return codec_subject_collide(pattern, SLICE_LIT("$JS.API.>")) ||
           codec_subject_collide(pattern, SLICE_LIT("$JS.*.API.>"));
}

/* The API would take what a server or a responder sends there for a request, whose targets nobody checks.
 * A bucket would obey the Nats-Rollup header of a stored message that is forwarded to it. */
static bool may_relay_to(struct targets_check *c, const char *what, slice pattern)
{
    if (pattern.len == 0)
        return true;
    bool is_api = overlaps_api(pattern);
    for (size_t i = 0; !is_api && c->share != NULL && i < c->share->service_count; i++) {
        const struct service_import *import = &c->share->services[i];
        is_api = slice_starts(import->subject, SLICE_LIT("$JS.")) && overlaps_api(import->subject) &&
                 codec_subject_collide(pattern, import->local);
    }
    return may_publish(c, what, pattern) && may_empty_buckets(c, "forwarding into", pattern) &&
           (!is_api ||
            targets_refuse(c, what, pattern, "hardening.check_targets keeps it from the JetStream API"));
}

static bool is_servers_inbox(slice subject)
{
    static const char *const prefixes[] = {"_R_.",    "$JSC.R.",    "$JS.S.",     "$JS.M.",        "$JS.ACK.",
                                           "$JS.FC.", "$MQTT.JSA.", "$MQTT.sub.", "$MQTT.deliver."};
    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++) {
        if (slice_starts(subject, slice_str(prefixes[i])))
            return true;
    }
    return false;
}

static bool is_own_inbox(const struct targets_check *c, slice subject)
{
    const bool is_inbox = slice_starts(subject, SLICE_LIT("_INBOX")) ||
                          (permissions_name_reply(c->permissions, subject) && !overlaps_api(subject));
    return (is_inbox && permissions_receive(c->permissions, subject, SLICE_EMPTY)) ||
           (c->is_server && is_servers_inbox(subject));
}

static bool may_receive_on(struct targets_check *c, const char *what, slice subject)
{
    subject = reply_prefix_strip(subject);
    return is_own_inbox(c, subject) || may_relay_to(c, what, subject);
}

/* A subscriber sees a consumer's message under its stored subject, and takes it for a message that has just
 * been published there. So the right to publish to a subject does not let a user with grants consume to it.
 */
static bool may_consume_on(struct targets_check *c, const char *what, slice subject)
{
    subject = reply_prefix_strip(subject);
    return subject.len == 0 || !permissions_have_grants(c->permissions) || is_own_inbox(c, subject) ||
           targets_refuse(c, what, subject,
                          "with grants, a consumer delivers only to the user's inboxes and reply_subjects");
}

/* A leaf node states the stored subject of its own consumers' messages. */
static bool may_show_subject(struct targets_check *c, const struct message *m)
{
    const slice to = reply_prefix_strip(m->subject);
    return m->shown.len == 0 || !permissions_have_grants(c->permissions) ||
           slice_starts(to, SLICE_LIT("_INBOX")) || is_servers_inbox(to) ||
           may_publish(c, "stored subject", m->shown);
}

/* The account's mappings apply to what a responder publishes. */
static bool may_receive_mapped(void *check, slice subject)
{
    return may_receive_on(check, "mapped reply", subject);
}

static bool may_reply_on(struct targets_check *c, slice reply)
{
    if (!may_receive_on(c, "reply", reply))
        return false;
    c->refusal[0] = '\0';
    return reply.len == 0 || c->share == NULL ||
           account_mappings_all(c->share->mappings, reply, may_receive_mapped, c) ||
           (c->refusal[0] == '\0' && targets_refuse(c, "mapped reply", reply, "too long"));
}

/* ---- the bodies of JetStream requests ---- */

/* One struct serves all nested objects of a request. Each object has only some of these members. */
struct subjects {
    slice deliver_subject, src, dest, api, deliver;
};
#define SUBJECT(member) CODEC_JSON_FIELD(struct subjects, member, #member, CODEC_JSON_T_STRING, 0)
static const struct codec_json_field subjects_rows[] = {SUBJECT(deliver_subject), SUBJECT(src), SUBJECT(dest),
                                                        SUBJECT(api), SUBJECT(deliver)};
static const struct codec_json_table subjects_table =
    CODEC_JSON_TABLE("subjects", struct subjects, subjects_rows);

struct origin_stream {
    struct subjects external;
    struct codec_json_array transforms;
    bool has_external;
};
static const struct codec_json_field origin_rows[] = {
    CODEC_JSON_FIELD_OBJECT(struct origin_stream, external, has_external, "external", 0, &subjects_table),
    CODEC_JSON_FIELD_OBJECTS(struct origin_stream, transforms, "subject_transforms", 0, &subjects_table)};
static const struct codec_json_table origin_table =
    CODEC_JSON_TABLE("origin", struct origin_stream, origin_rows);

struct request {
    struct subjects config, republish, transform;
    struct origin_stream mirror;
    struct codec_json_array sources;
    slice deliver_subject; /* The deliver subject of a snapshot request. */
    bool has_config, has_republish, has_transform, has_mirror;
};
static const struct codec_json_field request_rows[] = {
    CODEC_JSON_FIELD_OBJECT(struct request, config, has_config, "config", 0, &subjects_table),
    CODEC_JSON_FIELD_OBJECT(struct request, republish, has_republish, "republish", 0, &subjects_table),
    CODEC_JSON_FIELD_OBJECT(struct request, transform, has_transform, "subject_transform", 0,
                            &subjects_table),
    CODEC_JSON_FIELD_OBJECT(struct request, mirror, has_mirror, "mirror", 0, &origin_table),
    CODEC_JSON_FIELD_OBJECTS(struct request, sources, "sources", 0, &origin_table),
    CODEC_JSON_FIELD(struct request, deliver_subject, "deliver_subject", CODEC_JSON_T_STRING, 0),
};
static const struct codec_json_table request_table =
    CODEC_JSON_TABLE("request", struct request, request_rows);

/* From its first function or reference on, a destination can become any number of tokens. */
static bool check_destination(struct targets_check *c, target_fn allows, const char *what, slice dest)
{
    slice rest = dest, token;
    while (codec_subject_token(&rest, &token)) {
        bool is_reference = token.len > 1 && token.ptr[0] == '$' && token.ptr[1] <= '9';
        if (is_reference || slice_starts(token, SLICE_LIT("{{")))
            return check_below(c, allows, what, slice_first(dest, (size_t)(token.ptr - dest.ptr)), ">");
    }
    return allows(c, what, dest.len > 0 ? dest : SLICE_LIT(">"));
}

/* A transform chooses the subject under which consumers show a message, also to a wildcard subscriber that
 * covers the user's inbox. Without a destination it only filters. */
static bool may_transform(struct targets_check *c, const struct subjects *t)
{
    return !permissions_have_grants(c->permissions) || t->dest.len == 0 || slice_eq(t->src, t->dest) ||
           check_destination(c, may_publish, "transform to", t->dest);
}

static bool may_use_origin(struct targets_check *c, const struct origin_stream *o)
{
    const struct subjects *e = &o->external;
    for (size_t i = 0; i < o->transforms.count; i++) {
        if (!may_transform(c, (const struct subjects *)o->transforms.items + i))
            return false;
    }
    return (e->api.len == 0 || check_below(c, may_publish, "external api", e->api, ".CONSUMER.>")) &&
           (e->deliver.len == 0 || check_below(c, may_relay_to, "external deliver", e->deliver, ".>"));
}

/* An import may give the API any prefix. */
bool targets_is_call(slice subject, const char *name)
{
    return subject.len > 0 && memmem(subject.ptr, subject.len, name, strlen(name)) != NULL;
}

/* Returns whether the request gives one of MQTT's streams a mirror, source or transform. MQTT publishes what
 * its streams hold, so that could reach any topic. */
static bool feeds_mqtt(slice subject, const struct request *r)
{
    return (r->has_transform || r->has_mirror || r->sources.count > 0) &&
           (targets_is_call(subject, ".STREAM.CREATE.$MQTT_") ||
            targets_is_call(subject, ".STREAM.UPDATE.$MQTT_"));
}

bool targets_read_request(struct targets_check *c, const struct message *m,
                          const struct codec_json_table *table, void *out, void **memory)
{
    struct codec_json_error error;
    size_t room = 16 * m->data.len + 1024;
    *memory = malloc(room);
    struct codec_arena arena = codec_arena_on(*memory, *memory == NULL ? 0 : room);
    const struct codec_json_options options = {.arena = &arena, .borrow = true};
    return codec_json_read(table, out, m->data, &options, &error) ||
           targets_refuse(c, "request", m->subject, "its body cannot be read");
}

static bool may_request(struct targets_check *c, const struct message *m)
{
    struct request r = {.has_config = false};
    void *memory;
    bool allowed = targets_read_request(c, m, &request_table, &r, &memory);
    if (allowed && feeds_mqtt(m->subject, &r))
        allowed = targets_refuse(c, "request", m->subject,
                                 "hardening.check_targets: it could publish to any topic");
    allowed = allowed && may_receive_on(c, "deliver_subject", r.config.deliver_subject) &&
              may_consume_on(c, "deliver_subject", r.config.deliver_subject) &&
              may_receive_on(c, "deliver_subject", r.deliver_subject) &&
              (!r.has_republish || check_destination(c, may_relay_to, "republish", r.republish.dest)) &&
              may_transform(c, &r.transform) && may_use_origin(c, &r.mirror);
    for (size_t i = 0; allowed && i < r.sources.count; i++)
        allowed = may_use_origin(c, (const struct origin_stream *)r.sources.items + i);
    free(memory);
    return allowed;
}

static slice header_of(slice hdr, const char *name)
{
    slice value;
    return codec_headers_get(hdr, slice_str(name), &value) ? value : SLICE_EMPTY;
}

static bool may_roll_up(struct targets_check *c, const struct message *m)
{
    const slice rollup = header_of(m->hdr, "Nats-Rollup");
    if (rollup.len == 0 || slice_eq_str(rollup, "sub"))
        return true;
    struct codec_out no_room = codec_out_on(NULL, 0); /* A key's subject needs none. */
    slice domain;
    const slice key = grants_subject_in_domain(m->subject, &domain, &no_room);
    return may_empty_buckets(c, "rollup of", key.len > 0 ? key : m->subject);
}

/* An ack can also request the next message. */
static bool is_pull(const struct message *m)
{
    return targets_is_call(m->subject, ".CONSUMER.MSG.NEXT.") ||
           slice_starts(reply_prefix_strip(m->subject), SLICE_LIT("$JS.ACK."));
}

bool targets_allowed(struct targets_check *c, const struct message *m)
{
    static const char *const calls[] = {".CONSUMER.CREATE.", ".CONSUMER.DURABLE.CREATE.", ".STREAM.CREATE.",
                                        ".STREAM.UPDATE.", ".STREAM.SNAPSHOT."};
    if (permissions_publish_all(c->permissions, SLICE_LIT(">")))
        return true;
    if (!may_reply_on(c, m->reply) || !may_reply_on(c, header_of(m->hdr, TARGETS_RESPONSE_TOPIC)) ||
        !may_publish(c, "schedule target", header_of(m->hdr, "Nats-Schedule-Target")) || !may_roll_up(c, m))
        return false;
    if ((is_pull(m) && !may_consume_on(c, "reply", m->reply)) || !may_show_subject(c, m))
        return false;
    if (targets_is_call(m->subject, ".STREAM.RESTORE."))
        return targets_refuse(c, "request", m->subject,
                              "hardening.check_targets: a backup can name any subject");
    for (size_t i = 0; i < sizeof calls / sizeof calls[0]; i++) {
        if (targets_is_call(m->subject, calls[i]))
            return may_request(c, m);
    }
    return true;
}

bool targets_allow_response_topic(struct targets_check *c, struct delivery *d, struct account *a, slice hdr)
{
    const slice topic = header_of(hdr, TARGETS_RESPONSE_TOPIC);
    return !api_guard_reaches_api(d, a, topic) ||
           targets_refuse(c, "response topic", topic, "it leads to the JetStream API");
}

bool targets_are_in_headers(slice hdr)
{
    return targets_is_dead_letter(hdr) || header_of(hdr, TARGETS_RESPONSE_TOPIC).len > 0;
}

bool targets_is_dead_letter(slice hdr)
{
    return header_of(hdr, DEAD_LETTER "Subject").len > 0;
}

bool targets_is_published_dead_letter(const struct message *m)
{
    return targets_is_dead_letter(m->hdr) && !slice_starts(m->subject, SLICE_LIT("_INBOX")) &&
           !is_servers_inbox(m->subject);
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
    return may_publish(c, "dead letter of", subject) && may_publish(c, "dead letter for", slice_str(redrive));
}
