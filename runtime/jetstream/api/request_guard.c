#include "jetstream/api/request_guard.h"

#include "base/duration.h"
#include "base/log.h"
#include "delivery/receivers.h"
#include "jetstream/api/bodies.h"
#include "jetstream/api/screen.h"
#include "jetstream/catalog/captures.h"
#include "jetstream/config/consumer_settings.h"
#include "jetstream/config/document.h"
#include "jetstream/config/effects.h"
#include "jetstream/config/get_request.h"
#include "jetstream/config/stream_traits.h"

#include <midge/subject.h>
#include <stdlib.h>

#define READS "hardening.check_reads: "

/* After STEPS_MAX steps, the check of a request stops and assumes that unexamined subjects are denied. */
enum { STEPS_MAX = 1 << 21, STEPS_PER_STREAM = 256 };
enum { ORIGINS_DEEP = 16 }; /* the longest chain of origins that a search follows */
/* The time that a member of a cluster may need to learn of a stream whose creation has been confirmed. */
#define CATALOG_LAG_NS (NS_PER_SECOND / 4)

struct judge {
    struct targets_check *check;
    const struct targets_call *call;
    struct catalog *catalog; /* NULL: this server does not know the streams that the request concerns */
    slice account;
    slice stream;     /* the stream's name in the request's configuration */
    bool administers; /* The user may create and update streams of every name. */
    /* is_blind: the user may not read the stream's messages. has_output: the stream publishes messages, which
     * could reveal them to that user. renames: the stream changes the subjects of messages. */
    bool is_blind, has_output, renames;
    slice opened; /* covers the subjects to which the request adds a republish or transform, or is empty */
    struct stream_config present;
    struct consumer_config consumer; /* the existing consumer that the request names; empty if unknown */
    /* `adds`: the request gives the consumer a new effect. `adds_outlet`: one of those can take messages past
     * the deny lists, which is true of any effect except a delivery to client connections. */
    bool adds, adds_outlet;
    bool misses_stream; /* The catalog lacks a stream that the check has looked for. */
    size_t steps;
    const struct effect *wanted; /* the effect that differs_from_wanted_effect looks for */
};

enum delivery_capture js_guard_find_capturing_stream(struct delivery_host *h, slice account, slice pattern)
{
    struct catalog *catalog = atomic_load(&h->catalog);
    if (catalog != NULL && catalog_would_capture_replies(catalog, account, pattern))
        return DELIVERY_CAPTURED;
    return catalog != NULL && catalog_has_account(catalog, account) && h->catalog_is_current != NULL &&
                   atomic_load(h->catalog_is_current)
               ? DELIVERY_NOT_CAPTURED
               : DELIVERY_CAPTURE_UNKNOWN;
}

/* ---- origins ---- */

static slice origin_api_prefix(const struct judge *j, const struct stream_source *o)
{
    const slice api = o->external.api.len > 0 ? o->external.api : j->call->prefixes[0];
    return slice_first(api, api.len - (api.len > 0 && api.ptr[api.len - 1] == '.'));
}

/* Returns whether the user may publish to <origin's API prefix><call><origin's name><rest><filter>. */
static bool may_call_origin_api(const struct judge *j, const struct stream_source *o, const char *call,
                                const char *rest, slice filter)
{
    const struct targets_call external = {.prefixes = {origin_api_prefix(j, o)}};
    SCOPED_OUT text = js_format("%s%.*s%s%.*s", call, LOG_SLICE(o->name), rest, LOG_SLICE(filter));
    return targets_user_may_call_api(j->check, o->external.api.len > 0 ? &external : j->call,
                                     codec_out_slice(&text));
}

/* Returns whether `holds` is true for any subject <api>.<call>.<stream>, with or without a final ".>". */
static bool any_api_subject_satisfies(const struct judge *j, slice api, const char *const *calls,
                                      slice stream, bool (*holds)(const struct permissions *, slice pattern))
{
    bool found = false;
    for (size_t i = 0; !found && calls[i / 2] != NULL; i++) {
        SCOPED_OUT call = js_format("%.*s.%s.%.*s%s", LOG_SLICE(api), calls[i / 2], LOG_SLICE(stream),
                                    i % 2 == 0 ? "" : ".>");
        found = holds(j->check->permissions, codec_out_slice(&call));
    }
    return found;
}

/* Returns whether the user may send any of `calls`, in any domain, for some stream that `stream` matches. */
static bool may_call_any_api_for_stream(const struct judge *j, const char *const *calls, slice stream)
{
    const slice prefixes[] = {SLICE_LIT("$JS.API"), j->call->prefixes[0], j->call->prefixes[1]};
    bool may = any_api_subject_satisfies(j, SLICE_LIT("$JS.*.API"), calls, stream,
                                         permissions_allow_api_of_some_domain);
    for (size_t i = 0; !may && i < countof(prefixes); i++)
        may = prefixes[i].len > 0 &&
              any_api_subject_satisfies(j, prefixes[i], calls, stream, permissions_may_publish_within);
    return may;
}

static bool has_publish_deny_entry(const struct permissions *p, slice pattern)
{
    return permissions_find_deny(p, true, pattern, false).len > 0;
}

/* Copies the configuration of a local origin, which the caller frees. Returns false if it is unknown. */
static bool copy_origin_config(const struct judge *j, const struct stream_source *o,
                               struct stream_config *out)
{
    *out = (struct stream_config){0};
    return j->catalog != NULL && o->external.api.len == 0 &&
           catalog_copy_stream(j->catalog, j->account, o->name, out);
}

/* Returns whether permission for message gets is enough to mirror or source the origin. It is not enough if
 * the origin is a work queue, because reading removes its messages, or if the user has grants. */
static bool does_get_permission_allow_sourcing(const struct judge *j, const struct stream_source *o)
{
    struct stream_config origin;
    const bool drains = copy_origin_config(j, o, &origin) && origin.retention == RETENTION_WORKQUEUE;
    stream_config_free(&origin);
    return !drains && !permissions_have_grants(j->check->permissions);
}

/* Returns whether the user may itself read the origin's messages that match the filter. Two of the API calls
 * have their filter in the subject, so permissions can narrow them. */
static bool may_read_origin_messages(const struct judge *j, const struct stream_source *o, slice filter)
{
    if (may_call_origin_api(j, o, ".CONSUMER.CREATE.", "", SLICE_EMPTY) ||
        may_call_origin_api(j, o, ".CONSUMER.CREATE.", ".*", SLICE_EMPTY) ||
        may_call_origin_api(j, o, ".CONSUMER.DURABLE.CREATE.", ".*", SLICE_EMPTY) ||
        may_call_origin_api(j, o, ".CONSUMER.CREATE.", ".*.", filter))
        return true;
    return (may_call_origin_api(j, o, ".STREAM.MSG.GET.", "", SLICE_EMPTY) ||
            may_call_origin_api(j, o, ".DIRECT.GET.", "", SLICE_EMPTY) ||
            may_call_origin_api(j, o, ".DIRECT.GET.", ".", filter)) &&
           does_get_permission_allow_sourcing(j, o);
}

/* ---- streams that can hold a denied subject ----
 *
 * A deny entry withholds a message by its subject, when the message reaches the user's connection. Anything
 * else that a request does with the message can lose that subject, alone or together with later requests. So
 * a request for a stream that can hold a denied subject needs filters that leave those subjects out. */

/* A stream in a chain of origins. Its messages that match `within` reach the stream being checked. */
struct holdings {
    struct judge *judge;
    const struct holdings *copy; /* the stream that mirrors or sources this one, or NULL */
    slice name, within;
    const slice *filters;
    size_t count;
    unsigned depth;
    slice *deny; /* receives the deny entry that ends the search */
};

/* Returns the intersection of two overlapping patterns, or `b` if the result is too long for `out`. */
static slice intersect_subject_patterns(slice a, slice b, struct codec_out out)
{
    const slice whole = b;
    for (slice x, y, rest_a = a, rest_b = b;
         codec_subject_token(&rest_a, &x) && codec_subject_token(&rest_b, &y); a = rest_a, b = rest_b) {
        if (out.len > 0)
            codec_out_byte(&out, '.');
        const bool is_open = slice_eq_str(x, ">") || slice_eq_str(y, ">");
        codec_out_put(&out, is_open ? (slice_eq_str(x, ">") ? b : a) : slice_eq_str(x, "*") ? y : x);
        if (is_open)
            break;
    }
    return codec_out_ok(&out) ? codec_out_slice(&out) : whole;
}

static bool filters_exclude_denied_subjects(const struct holdings *h, slice held, bool is_vague)
{
    char room[512];
    const struct permissions *p = h->judge->check->permissions;
    slice deny = permissions_find_deny_for_stored_subjects(p, held, is_vague);
    if (deny.len == 0)
        return true;
    for (size_t i = 0; i < h->count && ++h->judge->steps <= STEPS_MAX; i++) {
        const slice filter = h->filters[i].len > 0 ? h->filters[i] : SLICE_LIT(">");
        deny =
            !codec_subject_collide(filter, held)
                ? SLICE_EMPTY
                : permissions_find_deny_for_stored_subjects(
                      p, intersect_subject_patterns(filter, held, codec_out_on(room, sizeof room)), is_vague);
        if (deny.len > 0)
            break;
    }
    *h->deny = deny.len > 0 || h->judge->steps <= STEPS_MAX
                   ? deny
                   : permissions_find_deny_for_stored_subjects(p, held, is_vague);
    return h->deny->len == 0;
}

static bool origin_stores_no_denied_subject(struct holdings, const struct stream_source *);

/* Returns false if the effect may store a subject that the user is denied. ORIGINS_DEEP bounds the depth. */
static bool effect_avoids_denied_subjects(void *holdings, const struct effect *e)
{
    char room[512];
    struct holdings h = *(const struct holdings *)holdings;
    h.judge->steps++;
    if ((e->kind != EFFECT_CAPTURE && e->kind != EFFECT_READ && e->kind != EFFECT_RENAME) || e->is_renamed ||
        !codec_subject_collide(e->subject, h.within))
        return true;
    h.copy = holdings;
    h.within = intersect_subject_patterns(h.within, e->subject, codec_out_on(room, sizeof room));
    return e->kind == EFFECT_READ ? origin_stores_no_denied_subject(h, e->origin)
                                  : filters_exclude_denied_subjects(&h, h.within, false);
}

/* Returns whether the origin can hold no subject in `h.within` that the user may not read. An origin whose
 * configuration this server lacks is assumed to hold any subject. */
static bool origin_stores_no_denied_subject(struct holdings h, const struct stream_source *o)
{
    struct judge *j = h.judge;
    struct stream_config origin;
    const bool is_local = j->catalog != NULL && o->external.api.len == 0;
    for (const struct holdings *c = h.copy; is_local && c != NULL; c = c->copy) {
        if (slice_eq(c->name, o->name) && codec_subject_subset(h.within, c->within))
            return true; /* The origins form a cycle, and an outer call is already checking this one. */
    }
    h.name = o->name;
    j->steps += STEPS_PER_STREAM;
    if (++h.depth > ORIGINS_DEEP || j->steps > STEPS_MAX || !copy_origin_config(j, o, &origin)) {
        j->misses_stream |= is_local && h.depth <= ORIGINS_DEEP && j->steps <= STEPS_MAX;
        return filters_exclude_denied_subjects(&h, h.within, !stream_kind_is_mqtt(stream_kind_of(o->name)));
    }
    const bool allowed = stream_for_each_effect(&origin, effect_avoids_denied_subjects, &h);
    stream_config_free(&origin);
    return allowed;
}

/* Returns whether the filters exclude all denied subjects that the origin can hold. An empty filter matches
 * everything. Leaf nodes always pass, because their deny lists do not apply to stored messages. */
static bool origin_filters_exclude_denied(struct judge *j, const char *what, const struct stream_source *o,
                                          const slice *filters, size_t count, const char *remedy)
{
    struct targets_check *c = j->check;
    slice deny = SLICE_EMPTY;
    const struct holdings h = {
        .judge = j, .within = SLICE_LIT(">"), .filters = filters, .count = count, .deny = &deny};
    return c->reads == TARGETS_UNCHECKED || c->leaf_subject.len > 0 ||
           !permissions_have_subscribe_deny(c->permissions) || origin_stores_no_denied_subject(h, o) ||
           targets_refuse(c, what, o->name,
                          READS "the stream can hold subjects of the subscribe deny entry \"%.*s\", so %s",
                          LOG_SLICE(deny), remedy);
}

#define NEEDS_FILTER "it needs a filter that leaves them out"
#define NEEDS_USER   "it needs a user without that entry"
#define NEEDS_INBOX  "its reply subject must begin with _INBOX, or be in reply_subjects and enter no stream"

/* Returns whether the filter excludes every subject of the requested stream that the user may not read. */
static bool check_filter_against_deny_list(struct judge *j, const char *what, slice filter,
                                           const char *remedy)
{
    return origin_filters_exclude_denied(j, what, &(struct stream_source){.name = j->call->stream}, &filter,
                                         1, remedy);
}

static bool may_read_consumer_subjects(struct judge *j, const char *what, const struct consumer_config *c,
                                       const char *remedy)
{
    return c->filter_subjects.count == 0
               ? check_filter_against_deny_list(j, what, c->filter_subject, remedy)
               : origin_filters_exclude_denied(j, what, &(struct stream_source){.name = j->call->stream},
                                               c->filter_subjects.items, c->filter_subjects.count, remedy);
}

/* ---- mirrors and sources ---- */

static bool may_mirror_or_source_origin(const struct judge *j, const struct effect *e)
{
    static const char *const reads[] = {"STREAM.MSG.GET", "DIRECT.GET", "CONSUMER.CREATE", NULL};
    struct targets_check *c = j->check;
    const struct stream_source *o = e->origin;
    const bool is_exempt = j->administers && c->reads == TARGETS_DEFAULT;
    if (!may_read_origin_messages(j, o, e->subject) &&
        (!is_exempt ||
         any_api_subject_satisfies(j, origin_api_prefix(j, o), reads, o->name, has_publish_deny_entry)))
        return targets_refuse(
            c, e->setting, o->name,
            READS "it needs \"%.*s.CONSUMER.CREATE.%.*s.>\" in publish, and no deny entry for that",
            LOG_SLICE(origin_api_prefix(j, o)), LOG_SLICE(o->name));
    /* A mirror can serve direct gets for its origin. A user could falsify those replies by purging the
     * mirror, so a user with grants must be allowed to update the origin. */
    if (e->is_mirror && permissions_have_grants(c->permissions) &&
        !may_call_origin_api(j, o, ".STREAM.UPDATE.", "", SLICE_EMPTY))
        return targets_refuse(c, "mirror of", o->name,
                              "with grants, only a user who manages a stream may mirror it");
    return true;
}

/* Checks a mirror that would serve direct gets for the local stream with its origin's name. If the origin is
 * external, or the configuration names the consumer to read from, the user controls the mirror's messages and
 * could forge those replies. */
static bool may_serve_direct_gets(const struct judge *j, const struct effect *e)
{
    const struct stream_source *o = e->origin;
    return (!o->has_external && !o->has_consumer) || slice_eq(o->name, j->stream) ||
           may_call_origin_api(j, &(struct stream_source){.name = o->name}, ".STREAM.UPDATE.", "",
                               SLICE_EMPTY) ||
           targets_refuse(
               j->check, e->setting, o->name,
               "hardening.check_targets: the mirror would reply to the gets of the local stream of "
               "that name, so it needs \"%.*s.STREAM.UPDATE.%.*s\" in publish",
               LOG_SLICE(j->call->prefixes[0]), LOG_SLICE(o->name));
}

/* ---- effects ---- */

/* Returns whether the subject lies in the space that the stream's name gives it, as $KV.b.> for KV_b. */
static bool is_own_subject(slice stream, slice subject)
{
    static const char *const spaces[][2] = {{"KV_", "$KV."}, {"OBJ_", "$O."}};
    for (size_t i = 0; i < countof(spaces); i++) {
        slice bucket = slice_from(stream, strlen(spaces[i][0]));
        slice rest = slice_from(subject, strlen(spaces[i][1])), token;
        if (slice_starts(stream, slice_str(spaces[i][0])) && slice_starts(subject, slice_str(spaces[i][1])))
            return codec_subject_token(&rest, &token) && slice_eq(token, bucket) &&
                   !codec_subject_has_wildcard(token);
    }
    return stream_kind_is_mqtt(stream_kind_of(stream)) && slice_starts(subject, SLICE_LIT("$MQTT."));
}

static bool may_capture(const struct judge *j, const struct effect *e)
{
    if (e->origin == NULL && is_own_subject(j->stream, e->subject))
        return (j->check->leaf_subject.len > 0 && !j->has_output && !j->renames) ||
               targets_deny_list_allows(j->check, e->setting, e->subject, true);
    return targets_user_may_copy_from(j->check, e->setting, e->subject, j->has_output || j->renames,
                                      j->administers || (j->is_blind && !j->has_output && e->origin == NULL));
}

static bool may_deliver(const struct judge *j, const struct effect *e, bool is_exempt)
{
    struct targets_check *c = j->check;
    if (e->origin != NULL && c->targets == TARGETS_STRICT)
        return targets_user_may_forward_to(c, e->setting, e->subject, false);
    return targets_user_may_deliver_to(c, e->setting, e->subject, e->queue, is_exempt) &&
           (j->call->kind != TARGETS_CALL_CONSUMER ||
            targets_may_receive_deliveries_on(c, e->setting, e->subject));
}

/* Returns whether the user may configure this republish. `is_exempt`: a stream admin under the default check,
 * who may republish ">" to ">" if nothing is denied, as that only repeats captured messages. */
static bool may_republish(const struct judge *j, const struct effect *e, bool is_exempt)
{
    return (is_exempt && slice_eq(e->from, e->subject) && slice_eq_str(e->subject, ">") &&
            permissions_find_deny(j->check->permissions, true, e->subject, true).len == 0) ||
           targets_user_may_forward_to(j->check, e->setting, e->subject, is_exempt);
}

static enum targets_level strictness_for_effect_kind(const struct targets_check *c, enum effect_kind kind)
{
    return kind == EFFECT_CAPTURE || kind == EFFECT_READ ? c->reads : c->targets;
}

static bool may_cause_effect(const struct judge *j, const struct effect *e)
{
    struct targets_check *c = j->check;
    const bool is_default = strictness_for_effect_kind(c, e->kind) == TARGETS_DEFAULT,
               is_exempt = j->administers && is_default;
    const bool has_lists = !permissions_have_grants(c->permissions);
    switch (e->kind) {
    case EFFECT_CAPTURE:
        return may_capture(j, e);
    case EFFECT_READ:
        return may_mirror_or_source_origin(j, e);
    case EFFECT_CALL:
        /* The check of EFFECT_READ decides whether the user may read the origin, unless it is off. */
        return (is_default &&
                (c->reads != TARGETS_UNCHECKED || may_read_origin_messages(j, e->origin, SLICE_LIT(">")))) ||
               targets_user_may_publish_to(c, e->setting, e->subject, is_exempt);
    case EFFECT_ANSWER:
        return may_serve_direct_gets(j, e);
    case EFFECT_RENAME:
        return (has_lists && is_own_subject(j->stream, e->subject)) ||
               targets_user_may_publish_to(c, e->setting, e->subject, has_lists && j->administers);
    case EFFECT_PUBLISH:
        return may_republish(j, e, is_exempt);
    case EFFECT_DELIVER:
        return may_deliver(j, e, is_exempt);
    case EFFECT_DEAD_LETTER:
    case EFFECT_KEY:
        break;
    }
    return true;
}

static bool differs_from_wanted_effect(void *judge, const struct effect *present)
{
    struct judge *j = judge;
    return ++j->steps <= STEPS_MAX && !effect_includes(present, j->wanted);
}

static bool stream_has_effect_already(struct judge *j, const struct effect *e)
{
    j->wanted = e;
    return !stream_for_each_effect(&j->present, differs_from_wanted_effect, j) && j->steps <= STEPS_MAX;
}

/* Returns whether the user may configure this effect. Unless checks are strict, the stream may keep an effect
 * it has, except if the update sends those messages somewhere new or it captures denied subjects. */
static bool may_add_or_keep_effect(void *judge, const struct effect *e)
{
    struct judge *j = judge;
    struct targets_check *c = j->check;
    const enum targets_level level = strictness_for_effect_kind(c, e->kind);
    const bool is_input = e->kind == EFFECT_CAPTURE || e->kind == EFFECT_READ;
    if (level != TARGETS_UNCHECKED && !may_cause_effect(j, e) &&
        (level == TARGETS_STRICT ||
         (is_input && j->opened.len > 0 && codec_subject_collide(j->opened, e->subject)) ||
         !stream_has_effect_already(j, e) ||
         (e->kind == EFFECT_CAPTURE && !targets_deny_list_allows(c, e->setting, e->subject, false))))
        return false;
    if (e->kind == EFFECT_READ)
        return origin_filters_exclude_denied(j, "copy of", e->origin, &e->subject, 1, NEEDS_FILTER);
    /* A mirror or source stores whatever arrives on its deliver subject, so that must not be an inbox. */
    return e->kind != EFFECT_DELIVER || e->origin == NULL || c->reads == TARGETS_UNCHECKED ||
           c->leaf_subject.len > 0 || !permissions_have_deny_for_user_data(c->permissions) ||
           !(api_guard_is_inbox(e->subject) || permissions_has_reply_rule_for(c->permissions, e->subject)) ||
           targets_refuse(c, e->setting, e->subject,
                          READS "a user with deny entries may not store its inboxes");
}

static bool record_if_renames_or_publishes(void *judge, const struct effect *e)
{
    struct judge *j = judge;
    if (e->kind != EFFECT_RENAME && e->kind != EFFECT_PUBLISH && e->kind != EFFECT_DEAD_LETTER)
        return true;
    *(e->kind == EFFECT_RENAME ? &j->renames : &j->has_output) = true;
    if (!stream_has_effect_already(j, e))
        j->opened = j->opened.len == 0 && e->from.len > 0 ? e->from : SLICE_LIT(">");
    return true;
}

/* ---- consumers, gets and pulls ---- */

/* Returns whether the subject reaches only client connections, which apply deny lists. Only the user's
 * inboxes and reply_subjects are safe from a stream that is created later. For any other subject the result
 * is false, unless the caller accepts that risk with `may_be_taken_later`. */
static bool reaches_only_clients(struct judge *j, slice subject, bool may_be_taken_later)
{
    struct catalog *catalog = atomic_load(&j->check->delivery->host->catalog);
    return subject.len == 0 || slice_starts(subject, SLICE_LIT("_INBOX")) ||
           ((may_be_taken_later || permissions_reply_subjects_cover(j->check->permissions, subject)) &&
            (catalog == NULL || !catalog_stores_subject(catalog, j->account, subject)) &&
            targets_reach_only_clients(j->check, subject));
}

/* Returns whether the stream will apply the deny list that screen.h adds to a get or pull as a header. A pull
 * by a +NXT ack yields false, because its consumer may be in a domain with unknown servers. */
static bool does_stream_obey_deny_header(const struct judge *j)
{
    return j->catalog != NULL && j->call->kind != TARGETS_CALL_NEXT &&
           js_screen_denies_fit_in_headers(j->check->permissions) &&
           !receivers_has_non_surveying_peer(j->check->delivery);
}

/* Returns whether the reply can reach only client connections, which apply deny lists. It takes into account
 * that the user could create a stream on the reply subject while the get or pull is in flight. */
static bool do_deny_lists_apply_to_reply(struct judge *j, slice reply)
{
    static const char *const changes[] = {"STREAM.CREATE", "STREAM.UPDATE", "STREAM.RESTORE", NULL};
    return reaches_only_clients(j, reply, false) ||
           reaches_only_clients(j, reply,
                                does_stream_obey_deny_header(j) ||
                                    !may_call_any_api_for_stream(j, changes, SLICE_LIT("*")));
}

/* Returns false if the consumer could lose messages that the user's deny list covers. A Go server or midge
 * 0.6.0 delivers them without checking that list (receivers.h), and the user's connection drops them. Without
 * explicit acks they then count as acknowledged, and the stream removes them. */
static bool consumer_keeps_withheld_messages(struct judge *j, const struct consumer_config *c)
{
    return c->ack_policy == CONSUMER_ACK_EXPLICIT || j->catalog == NULL ||
           !catalog_does_stream_remove_on_ack(j->catalog, j->account, j->call->stream) ||
           may_read_consumer_subjects(j, "consumer without explicit acks would lose withheld messages of", c,
                                      NEEDS_FILTER);
}

static bool load_consumer_config(struct judge *j, slice name)
{
    consumer_config_free(&j->consumer);
    return j->catalog != NULL &&
           catalog_copy_consumer(j->catalog, j->account, j->call->stream, name, &j->consumer);
}

/* Returns whether the user may pull from the consumer. It may still hold messages of a former filter, so its
 * present filter is proof enough only if the stream also obeys the deny list in the pull's headers. */
static bool may_pull(struct judge *j, const struct message *m)
{
    struct targets_check *c = j->check;
    if (!permissions_have_subscribe_deny(c->permissions) || c->leaf_subject.len > 0)
        return true;
    if (!do_deny_lists_apply_to_reply(j, m->reply))
        return does_stream_obey_deny_header(j) && load_consumer_config(j, j->call->rest)
                   ? may_read_consumer_subjects(j, "pull from", &j->consumer, NEEDS_INBOX)
                   : check_filter_against_deny_list(j, "pull from", SLICE_EMPTY, NEEDS_INBOX);
    return j->catalog == NULL ||
           !receivers_subject_has_legacy_peer(c->delivery, c->principal->account, m->subject) ||
           !load_consumer_config(j, j->call->rest) || consumer_keeps_withheld_messages(j, &j->consumer);
}

/* Returns whether the user may reach the API subject `call` through a service import. */
static bool may_reach_api_through_import(const struct targets_check *c, slice call)
{
    bool may = false;
    for (size_t i = 0; !may && c->share != NULL && i < c->share->service_count; i++) {
        const struct service_import *import = &c->share->services[i];
        may = !import->exporter->account->system && codec_subject_matches(import->subject, call) &&
              permissions_may_publish_within(c->permissions, import->local);
    }
    return may;
}

/* An ack with "+NXT" also pulls, so the user needs the permission to pull. If the consumer is unknown here,
 * it is enough to have that permission in any domain or through an import. For a leaf node any domain is
 * enough, because it addresses this server's API by a domain. */
static bool may_pull_with_nxt_ack(struct judge *j)
{
    struct targets_check *c = j->check;
    const slice stream = j->call->stream, name = j->call->rest;
    SCOPED_OUT local = js_format("$JS.API.CONSUMER.MSG.NEXT.%.*s.%.*s", LOG_SLICE(stream), LOG_SLICE(name)),
               far = js_format("$JS.*.API.CONSUMER.MSG.NEXT.%.*s.%.*s", LOG_SLICE(stream), LOG_SLICE(name));
    const slice pull = codec_out_slice(&local);
    bool allowed = permissions_publish(c->permissions, NULL, pull);
    if (!allowed) {
        const bool is_here = load_consumer_config(j, name);
        allowed = ((!is_here || c->leaf_subject.len > 0) &&
                   permissions_allow_api_of_some_domain(c->permissions, codec_out_slice(&far))) ||
                  (!is_here && may_reach_api_through_import(c, pull));
    }
    return allowed || targets_refuse(c, "+NXT for", name,
                                     READS "it is a pull, so it needs \"%.*s\" in publish", LOG_SLICE(pull));
}

static bool may_add_consumer_effect(void *judge, const struct effect *e)
{
    struct judge *j = judge;
    j->wanted = e;
    const bool is_added = consumer_for_each_effect(&j->consumer, differs_from_wanted_effect, j);
    j->adds |= is_added;
    j->adds_outlet |= is_added && (e->kind != EFFECT_DELIVER || !reaches_only_clients(j, e->subject, false));
    return (!is_added && j->check->targets != TARGETS_STRICT) || may_add_or_keep_effect(j, e);
}

/* Returns whether the user may create or update the consumer. A consumer may hold pending messages of a
 * former filter. So an update that sends messages anywhere but to client connections is checked against all
 * subjects of the stream, even if this server cannot tell whether the consumer exists. */
static bool may_configure_consumer(struct judge *j, const struct consumer_config *c, bool only_creates)
{
    const struct permissions *p = j->check->permissions;
    slice rest = j->call->rest, name = c->durable_name.len > 0 ? c->durable_name : c->name;
    if (rest.len > 0)
        codec_subject_token(&rest, &name);
    /* The API may add a random suffix to a mirror's or source's consumer name, so it is not looked up. */
    const bool exists = load_consumer_config(j, c->sourcing ? SLICE_EMPTY : name),
               is_unseen = name.len > 0 && (j->catalog == NULL || c->sourcing);
    const bool allowed = consumer_for_each_effect(c, may_add_consumer_effect, j);
    if (!allowed || !permissions_have_subscribe_deny(p))
        return allowed;
    /* A consumer must have a filter that avoids the user's denied subjects. One like a KV watcher is exempt:
     * it has no explicit acks, and delivers only to clients, whose connections apply the deny lists. */
    const bool is_watcher =
        c->ack_policy != CONSUMER_ACK_EXPLICIT && reaches_only_clients(j, c->deliver_subject, false);
    if (!is_watcher && (!exists || j->adds || !consumer_config_same_filters(c, &j->consumer)) &&
        !may_read_consumer_subjects(j, "consumer of", c, NEEDS_FILTER))
        return false;
    if (!is_watcher && !only_creates && (exists || is_unseen) && (j->adds_outlet || c->sourcing) &&
        !check_filter_against_deny_list(
            j, "update of a consumer of", SLICE_EMPTY,
            "delete the consumer, and send the request with the action \"create\""))
        return false;
    /* If the user may not receive on the deliver subject, the consumer is for other users, and this user's
     * deny list cannot make it lose messages. */
    return !receivers_has_non_surveying_peer(j->check->delivery) ||
           !codec_subject_is_valid(c->deliver_subject) ||
           !permissions_receive(p, c->deliver_subject, c->deliver_group) ||
           consumer_keeps_withheld_messages(j, c);
}

/* ---- requests ---- */

union request_body {
    struct get_request get;
    struct stream_config stream;
    struct restore_body restore;
    struct consumer_body consumer;
    struct snapshot_body snapshot;
};
static const struct codec_json_table *const tables[] = {
    [TARGETS_CALL_CREATE] = &stream_config_table,   [TARGETS_CALL_UPDATE] = &stream_config_table,
    [TARGETS_CALL_CONSUMER] = &consumer_body_table, [TARGETS_CALL_SNAPSHOT] = &snapshot_body_table,
    [TARGETS_CALL_RESTORE] = &restore_body_table,   [TARGETS_CALL_DIRECT_GET] = &get_request_table};
static_assert((int)TARGETS_DEAD_LETTER_MAX == CONSUMER_SETTING_TEXT_MAX);

/* Parses the body into *b, which the caller frees. `out`, unless NULL, gets the fields that screen.c uses. */
static bool read_body(enum targets_call_kind kind, slice data, union request_body *b,
                      struct targets_reading *out, struct js_failure *why)
{
    struct codec_json_pair room[CONSUMER_SETTINGS];
    memset(b, 0, sizeof *b);
    /* An empty body passes here, because the API refuses it later. */
    const bool is_read = data.len == 0 || js_document_read(tables[kind], b, data, false, why);
    if (out == NULL)
        return is_read;
    const struct consumer_config c = kind == TARGETS_CALL_CONSUMER ? b->consumer.config
                                     : kind <= TARGETS_CALL_UPDATE
                                         ? consumer_settings_of_stream(&b->stream, room)
                                         : (struct consumer_config){};
    const struct consumer_settings s = consumer_settings_of(&c);
    out->body = data.ptr;
    out->is_bare = kind == TARGETS_CALL_DIRECT_GET && b->get.no_hdr;
    out->has_settings = consumer_settings_named(&c);
    out->is_keyed = s.keyed;
    out->dead_letter_len = s.dead_letter.len;
    memcpy(out->dead_letter, slice_ptr(s.dead_letter), s.dead_letter.len);
    return is_read;
}

void js_guard_parse_request(enum targets_call_kind kind, slice data, struct targets_reading *out)
{
    union request_body body;
    (void)read_body(kind, data, &body, out, &(struct js_failure){}); /* The API reports a parse error. */
    js_document_free(tables[kind], &body);
}

/* The strict checks refuse a restore, because the backup's consumers and messages can name any subject. */
static bool may_restore(const struct judge *j, slice subject)
{
    struct targets_check *c = j->check;
    const struct stream_source any = {.name = SLICE_LIT("*")};
    if (c->targets == TARGETS_STRICT)
        return targets_refuse(c, "request", subject,
                              "hardening.check_targets: a backup can name any subject, so it needs a user "
                              "without a publish list");
    return c->reads != TARGETS_STRICT ||
           (targets_user_may_copy_from(c, "a backup can capture", SLICE_LIT(">"), true, false) &&
            (may_read_origin_messages(j, &any, SLICE_LIT(">")) ||
             targets_refuse(
                 c, "request", subject,
                 READS
                 "a backup can name any origin, so it needs \"$JS.API.CONSUMER.CREATE.>\" in publish")));
}

/* Returns whether the user may give the stream this configuration. An update that changes an effect
 * (config/effects.h) can expose stored messages or hide their subjects, so it must pass the deny list too. */
static bool may_configure_stream(struct judge *j, struct stream_config *next, slice subject)
{
    static const char *const reads[] = {
        "STREAM.MSG.GET",          "STREAM.SNAPSHOT",   "DIRECT.GET", "CONSUMER.CREATE",
        "CONSUMER.DURABLE.CREATE", "CONSUMER.MSG.NEXT", NULL};
    struct targets_check *c = j->check;
    const enum targets_call_kind kind = j->call->kind;
    if (next->name.len == 0)
        next->name = j->call->stream;
    j->stream = next->name; /* The API checks that it equals the name in the subject. */
    const bool exists = kind != TARGETS_CALL_RESTORE && j->catalog != NULL &&
                        catalog_copy_stream(j->catalog, j->account, j->call->stream, &j->present),
               is_same = exists && stream_effects_equal(&j->present, next);
    if (is_same && c->targets != TARGETS_STRICT && c->reads != TARGETS_STRICT)
        return true;
    /* A user who restores a stream counts as able to read it, because the backup's consumers could deliver to
     * that user. */
    j->is_blind = kind != TARGETS_CALL_RESTORE && c->reads == TARGETS_DEFAULT && !j->administers &&
                  !may_call_any_api_for_stream(j, reads, j->call->stream);
    (void)stream_for_each_effect(next, record_if_renames_or_publishes, j); /* The result is always true. */
    if (j->renames && j->opened.len > 0)
        j->opened = SLICE_LIT(">");
    return (kind != TARGETS_CALL_RESTORE || may_restore(j, subject)) &&
           stream_for_each_effect(next, may_add_or_keep_effect, j) &&
           (kind != TARGETS_CALL_UPDATE || is_same ||
            check_filter_against_deny_list(j, "change of the subjects, origins or destinations of",
                                           SLICE_EMPTY, NEEDS_USER));
}

static bool authorize_request_body(struct judge *j, union request_body *b, const struct message *m)
{
    switch (j->call->kind) {
    case TARGETS_CALL_CONSUMER:
        return may_configure_consumer(j, &b->consumer.config, b->consumer.action == ACTION_CREATE);
    case TARGETS_CALL_DIRECT_GET:
        return !b->get.no_hdr || check_filter_against_deny_list(j, "no_hdr for", j->call->rest,
                                                                NEEDS_FILTER " in the request's subject");
    case TARGETS_CALL_SNAPSHOT:
        return check_filter_against_deny_list(j, "backup of", SLICE_EMPTY, NEEDS_USER) &&
               (b->snapshot.deliver_subject.len == 0 || /* A backup lease delivers nothing. */
                may_add_or_keep_effect(j, &(struct effect){.kind = EFFECT_DELIVER,
                                                           .setting = "deliver_subject",
                                                           .subject = b->snapshot.deliver_subject}));
    default:
        return may_configure_stream(
            j, j->call->kind == TARGETS_CALL_RESTORE ? &b->restore.config : &b->stream, m->subject);
    }
}

static bool authorize_api_request(struct judge *j, const struct message *m)
{
    struct targets_check *c = j->check;
    const enum targets_call_kind kind = j->call->kind;
    const bool is_strict = c->targets == TARGETS_STRICT || c->reads == TARGETS_STRICT,
               is_get = kind == TARGETS_CALL_GET || kind == TARGETS_CALL_DIRECT_GET;
    /* Requests that other accounts send into the system account were authorized before the import. */
    if ((!is_strict && c->principal->account->system) ||
        (kind >= TARGETS_CALL_DIRECT_GET && c->reads == TARGETS_UNCHECKED))
        return true;
    if (kind == TARGETS_CALL_PULL || kind == TARGETS_CALL_NEXT)
        return (kind == TARGETS_CALL_PULL || may_pull_with_nxt_ack(j)) && may_pull(j, m);
    if (is_get && !do_deny_lists_apply_to_reply(j, m->reply) &&
        !check_filter_against_deny_list(j, "get from", j->call->rest, NEEDS_INBOX))
        return false;
    if (kind == TARGETS_CALL_GET || (is_get && m->data.len == 0))
        return true;
    j->administers = !is_get && targets_user_is_stream_admin(c, j->call);
    union request_body body;
    struct js_failure why = {0};
    const bool is_read =
        read_body(kind, m->data, &body, c->referral != NULL ? &c->referral->reading : NULL, &why);
    const bool is_no_request = j->call->is_uncertain && !is_strict && why.error == JS_ERR_INVALID_JSON &&
                               memchr(m->data.ptr, '{', m->data.len) == NULL;
    const bool allowed = is_read ? authorize_request_body(j, &body, m)
                                 : is_no_request || targets_refuse(c, "request", m->subject,
                                                                   "its body cannot be read: %s", why.text);
    js_document_free(tables[kind], &body);
    return allowed;
}

/* Delays a request that names a stream missing from the catalog, which may lag. If the request's own stream
 * stays missing, the client gets "stream not found", so that it can create the stream. */
static void handle_stream_not_in_catalog(struct judge *j)
{
    struct targets_check *c = j->check;
    const atomic_bool *is_current = c->delivery->host->catalog_is_current;
    const enum targets_call_kind kind = j->call->kind;
    if (!catalog_has_account(j->catalog, j->account) || catalog_has_unopened_streams(j->catalog))
        return;
    c->must_wait |=
        c->can_wait && is_current != NULL && (c->waited < CATALOG_LAG_NS || !atomic_load(is_current));
    stream_config_free(&j->present);
    c->is_not_found =
        (kind == TARGETS_CALL_UPDATE || kind == TARGETS_CALL_CONSUMER || kind == TARGETS_CALL_SNAPSHOT) &&
        (is_current == NULL || atomic_load(is_current)) &&
        !catalog_copy_stream(j->catalog, j->account, j->call->stream, &j->present);
}

bool js_guard_authorize_request(struct targets_check *c, const struct targets_call *call,
                                const struct message *m)
{
    struct judge j = {.check = c,
                      .call = call,
                      .catalog = call->is_local ? atomic_load(&c->delivery->host->catalog) : NULL,
                      .account = c->principal->account->name};
    const bool allowed = authorize_api_request(&j, m);
    if (!allowed && j.misses_stream)
        handle_stream_not_in_catalog(&j);
    stream_config_free(&j.present);
    consumer_config_free(&j.consumer);
    return allowed;
}
