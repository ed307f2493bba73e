#include "jetstream/api/request_guard.h"

#include "base/log.h"
#include "delivery/receivers.h"
#include "jetstream/catalog/captures.h"
#include "jetstream/config/consumer_settings.h"
#include "jetstream/config/document.h"
#include "jetstream/config/effects.h"
#include "jetstream/config/fields.h"
#include "jetstream/config/stream_traits.h"

#include <midge/subject.h>
#include <stdlib.h>

#define READS "hardening.check_reads: "

/* An update that needs more comparisons with the present effects is judged as if it added the rest. */
enum { COMPARISONS_MAX = 1 << 21 };
/* A search follows this many origins, and takes the others for streams that can hold any subject. */
enum { STREAMS_MAX = 32 };

struct judge {
    struct targets_check *check;
    const struct targets_call *call;
    struct catalog *catalog; /* NULL: this server does not know the streams that the request concerns */
    slice account;
    slice stream;     /* the name in the configuration */
    bool administers; /* The user may create and update streams of every name. */
    /* The user has no way to the stream's messages, so it declares the stream for others. A republish would
     * be such a way. */
    bool is_blind, republishes, adds_republish;
    struct stream_config present;
    bool has_asked_catalog;
    size_t comparisons;
    const struct effect *wanted; /* what is_new looks for */
};

enum delivery_capture js_guard_captures(struct delivery_host *h, slice account, slice pattern)
{
    struct catalog *catalog = atomic_load(&h->catalog);
    if (catalog != NULL && catalog_stores_replies(catalog, account, pattern))
        return DELIVERY_CAPTURED;
    return catalog != NULL && catalog_has_account(catalog, account) && h->catalog_is_current != NULL &&
                   atomic_load(h->catalog_is_current)
               ? DELIVERY_NOT_CAPTURED
               : DELIVERY_CAPTURE_UNKNOWN;
}

/* ---- origins ---- */

/* Returns whether the user may publish to all of API + `call` + NAME + `rest` + `filter`, with the origin's
 * name. `api` is empty for the API that gets the request. */
static bool may_call(const struct judge *j, slice api, const char *call, slice name, const char *rest,
                     slice filter)
{
    struct targets_call external = {.prefixes = {api}};
    if (api.len > 0 && api.ptr[api.len - 1] == '.')
        external.prefixes[0].len--;
    const slice parts[] = {slice_str(call), name, slice_str(rest), filter};
    struct codec_out text = js_out();
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
        codec_out_put(&text, parts[i]);
    const bool allowed = codec_out_ok(&text) && targets_may_call(j->check, api.len > 0 ? &external : j->call,
                                                                 codec_out_slice(&text));
    free(text.ptr);
    return allowed;
}

/* Returns whether a deny entry closes a way to read the origin. */
static bool is_fenced_off(const struct judge *j, const struct stream_source *o)
{
    static const char *const ways[][2] = {{"STREAM.MSG.GET", ""},
                                          {"DIRECT.GET", ""},
                                          {"DIRECT.GET", ".>"},
                                          {"CONSUMER.CREATE", ""},
                                          {"CONSUMER.CREATE", ".>"}};
    slice api = o->external.api.len > 0 ? o->external.api : j->call->prefixes[0];
    api = slice_first(api, api.len - (api.len > 0 && api.ptr[api.len - 1] == '.'));
    bool is_denied = false;
    for (size_t i = 0; !is_denied && i < sizeof ways / sizeof ways[0]; i++) {
        struct codec_out way =
            js_format("%.*s.%s.%.*s%s", LOG_SLICE(api), ways[i][0], LOG_SLICE(o->name), ways[i][1]);
        is_denied = !codec_out_ok(&way) ||
                    permissions_find_deny(j->check->permissions, true, codec_out_slice(&way), false).len > 0;
        free(way.ptr);
    }
    return is_denied;
}

/* Copies the configuration of a local origin, which the caller frees. Returns false if it is unknown. */
static bool find_origin(const struct judge *j, const struct stream_source *o, struct stream_config *out)
{
    *out = (struct stream_config){0};
    return j->catalog != NULL && o->external.api.len == 0 &&
           catalog_copy_stream(j->catalog, j->account, o->name, out);
}

/* A mirror or source creates a consumer at its origin, which takes the messages out of a work queue. */
static bool gets_suffice(const struct judge *j, const struct stream_source *o)
{
    struct stream_config origin;
    const bool drains = find_origin(j, o, &origin) && origin.retention == RETENTION_WORKQUEUE;
    stream_config_free(&origin);
    return !drains && !permissions_have_grants(j->check->permissions);
}

/* Returns whether the user may itself read the origin's messages that match the filter. Two of the API calls
 * have their filter in the subject, so permissions can narrow them. */
static bool may_request_messages(const struct judge *j, const struct stream_source *o, slice filter)
{
    const slice api = o->external.api, none = SLICE_EMPTY;
    if (may_call(j, api, ".CONSUMER.CREATE.", o->name, "", none) ||
        may_call(j, api, ".CONSUMER.CREATE.", o->name, ".*", none) ||
        may_call(j, api, ".CONSUMER.DURABLE.CREATE.", o->name, ".*", none) ||
        may_call(j, api, ".CONSUMER.CREATE.", o->name, ".*.", filter))
        return true;
    return (may_call(j, api, ".STREAM.MSG.GET.", o->name, "", none) ||
            may_call(j, api, ".DIRECT.GET.", o->name, "", none) ||
            may_call(j, api, ".DIRECT.GET.", o->name, ".", filter)) &&
           gets_suffice(j, o);
}

/* The search for a denied subject among those that a stream can hold. */
struct holdings {
    const struct judge *judge;
    const char *what;
    slice filter;
    unsigned *streams_left;
};

static bool holds_nothing_denied(const struct holdings *, const struct stream_source *);

/* NOLINTNEXTLINE(misc-no-recursion): STREAMS_MAX bounds it. */
static bool brings_nothing_denied(void *holdings, const struct effect *e)
{
    struct holdings h = *(const struct holdings *)holdings;
    if (!codec_subject_collide(e->subject, h.filter))
        return true;
    h.filter = codec_subject_subset(h.filter, e->subject) ? h.filter : e->subject;
    if (e->kind == EFFECT_READ)
        return e->renames || holds_nothing_denied(&h, e->origin);
    return (e->kind != EFFECT_CAPTURE && e->kind != EFFECT_RENAME) ||
           targets_may_see(h.judge->check, h.what, h.filter, true);
}

/* NOLINTNEXTLINE(misc-no-recursion) */
static bool holds_nothing_denied(const struct holdings *h, const struct stream_source *o)
{
    struct stream_config origin;
    if (*h->streams_left == 0 || !find_origin(h->judge, o, &origin))
        return targets_may_see(h->judge->check, h->what, h->filter, false);
    --*h->streams_left;
    const bool allowed = stream_effects(&origin, brings_nothing_denied, (void *)h);
    stream_config_free(&origin);
    return allowed;
}

/* A deny entry withholds a stored message by its subject. So the user may not get messages without theirs, if
 * the stream can hold a denied one within the filter. */
static bool may_hide_subjects(const struct judge *j, const char *what, const struct stream_source *o,
                              slice filter)
{
    unsigned streams_left = STREAMS_MAX;
    filter = filter.len > 0 ? filter : SLICE_LIT(">");
    return j->check->reads == TARGETS_UNCHECKED ||
           permissions_find_deny(j->check->permissions, false, filter, false).len == 0 ||
           holds_nothing_denied(&(struct holdings){j, what, filter, &streams_left}, o);
}

/* The same for the stream that the request names. A leaf node's deny list does not cover stored messages. */
static bool may_get_bare(const struct judge *j, const char *what, slice filter)
{
    return j->check->leaf_subject.len > 0 ||
           may_hide_subjects(j, what, &(struct stream_source){.name = j->call->stream}, filter);
}

static bool may_copy(const struct judge *j, const struct effect *e)
{
    struct targets_check *c = j->check;
    const struct stream_source *o = e->origin;
    const bool is_exempt = j->administers && c->reads == TARGETS_DEFAULT;
    if (!may_request_messages(j, o, e->subject) && (!is_exempt || is_fenced_off(j, o)))
        return targets_refuse(
            c, e->setting, o->name,
            READS "it needs \"%.*s.CONSUMER.CREATE.%.*s.>\" in publish, and no deny entry for that",
            LOG_SLICE(o->external.api.len > 0 ? o->external.api : j->call->prefixes[0]), LOG_SLICE(o->name));
    /* A user who purges a mirror changes what others get from its origin. */
    if (e->is_mirror && permissions_have_grants(c->permissions) &&
        !may_call(j, o->external.api, ".STREAM.UPDATE.", o->name, "", SLICE_EMPTY))
        return targets_refuse(c, "mirror of", o->name,
                              "with grants, only a user who manages a stream may mirror it");
    return !e->renames || may_hide_subjects(j, "renamed copy of", o, e->subject);
}

/* The user can supply the messages of an external origin or of an existing consumer, and so would choose the
 * replies to the gets of the local stream with that name. */
static bool may_answer(const struct judge *j, const struct effect *e)
{
    const struct stream_source *o = e->origin;
    return (!o->has_external && !o->has_consumer) || slice_eq(o->name, j->stream) ||
           may_call(j, SLICE_EMPTY, ".STREAM.UPDATE.", o->name, "", SLICE_EMPTY) ||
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
    for (size_t i = 0; i < sizeof spaces / sizeof spaces[0]; i++) {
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
        return !e->renames || targets_may_see(j->check, e->setting, e->subject, true);
    return targets_may_read(j->check, e->setting, e->subject, e->renames,
                            j->administers || (j->is_blind && !j->republishes && e->origin == NULL));
}

static bool may_deliver(const struct judge *j, const struct effect *e, bool is_exempt)
{
    struct targets_check *c = j->check;
    if (e->origin != NULL && c->targets == TARGETS_STRICT)
        return targets_may_forward(c, e->setting, e->subject, false);
    return targets_may_deliver(c, e->setting, e->subject, e->queue, is_exempt) &&
           (j->call->kind != TARGETS_CALL_CONSUMER || targets_may_consume_on(c, e->setting, e->subject));
}

/* A republish that keeps the subjects publishes only what its stream has taken. */
static bool may_republish(const struct judge *j, const struct effect *e, bool is_exempt)
{
    return (is_exempt && slice_eq(e->from, e->subject) && slice_eq_str(e->subject, ">") &&
            permissions_find_deny(j->check->permissions, true, e->subject, true).len == 0) ||
           targets_may_forward(j->check, e->setting, e->subject, is_exempt);
}

static enum targets_level level_for(const struct targets_check *c, enum effect_kind kind)
{
    return kind == EFFECT_CAPTURE || kind == EFFECT_READ ? c->reads : c->targets;
}

static bool may_cause(const struct judge *j, const struct effect *e)
{
    struct targets_check *c = j->check;
    const bool is_default = level_for(c, e->kind) == TARGETS_DEFAULT,
               is_exempt = j->administers && is_default;
    const bool has_lists = !permissions_have_grants(c->permissions);
    switch (e->kind) {
    case EFFECT_CAPTURE:
        return may_capture(j, e);
    case EFFECT_READ:
        return may_copy(j, e);
    case EFFECT_CALL:
        /* Where reads are checked, the user must be allowed to request the origin's messages itself. */
        return (is_default &&
                (c->reads != TARGETS_UNCHECKED || may_request_messages(j, e->origin, SLICE_LIT(">")))) ||
               targets_may_publish(c, e->setting, e->subject, is_exempt);
    case EFFECT_ANSWER:
        return may_answer(j, e);
    case EFFECT_RENAME:
        return (has_lists && is_own_subject(j->stream, e->subject)) ||
               targets_may_publish(c, e->setting, e->subject, has_lists && j->administers);
    case EFFECT_PUBLISH:
        return may_republish(j, e, is_exempt);
    case EFFECT_DELIVER:
        return may_deliver(j, e, is_exempt);
    case EFFECT_DEAD_LETTER:
        break;
    }
    return true;
}

static bool is_new(void *judge, const struct effect *present)
{
    struct judge *j = judge;
    return ++j->comparisons <= COMPARISONS_MAX && !effect_includes(present, j->wanted);
}

/* Returns whether the stream or consumer has the effect already. */
static bool is_present(struct judge *j, const struct effect *e)
{
    const struct targets_call *call = j->call;
    if (j->catalog == NULL || (call->kind != TARGETS_CALL_STREAM && call->kind != TARGETS_CALL_CONSUMER))
        return false;
    slice rest = call->rest, consumer;
    if (call->kind == TARGETS_CALL_CONSUMER)
        return codec_subject_token(&rest, &consumer) &&
               catalog_delivers_to(j->catalog, j->account, call->stream, consumer, e->subject);
    if (!j->has_asked_catalog) /* After a failure the copy is empty, and has no effects. */
        (void)catalog_copy_stream(j->catalog, j->account, call->stream, &j->present);
    j->has_asked_catalog = true;
    j->wanted = e;
    return !stream_effects(&j->present, is_new, j) && j->comparisons <= COMPARISONS_MAX;
}

static bool allows(void *judge, const struct effect *e)
{
    struct judge *j = judge;
    const enum targets_level level = level_for(j->check, e->kind);
    const bool opens = e->kind == EFFECT_CAPTURE && j->is_blind && j->adds_republish;
    return level == TARGETS_UNCHECKED || may_cause(j, e) ||
           (level == TARGETS_DEFAULT && !opens && is_present(j, e));
}

/* Returns whether no request that the user may send, under any domain, yields a message of the stream. */
static bool cannot_read_stream(const struct judge *j)
{
    static const char *const calls[] = {"STREAM.MSG.GET",  "STREAM.SNAPSHOT",         "DIRECT.GET",
                                        "CONSUMER.CREATE", "CONSUMER.DURABLE.CREATE", "CONSUMER.MSG.NEXT"};
    const slice prefixes[] = {SLICE_LIT("$JS.API"), SLICE_LIT("$JS.*.API"), j->call->prefixes[0],
                              j->call->prefixes[1]};
    bool can = false;
    for (size_t p = 0; !can && p < sizeof prefixes / sizeof prefixes[0]; p++) {
        for (size_t i = 0; !can && prefixes[p].len > 0 && i < 2 * (sizeof calls / sizeof calls[0]); i++) {
            struct codec_out way = js_format("%.*s.%s.%.*s%s", LOG_SLICE(prefixes[p]), calls[i / 2],
                                             LOG_SLICE(j->call->stream), i % 2 == 0 ? "" : ".>");
            can =
                !codec_out_ok(&way) || permissions_publish_some(j->check->permissions, codec_out_slice(&way));
            free(way.ptr);
        }
    }
    return !can;
}

static bool note_republish(void *judge, const struct effect *e)
{
    struct judge *j = judge;
    j->republishes |= e->kind == EFFECT_PUBLISH;
    j->adds_republish |= e->kind == EFFECT_PUBLISH && !is_present(j, e);
    return true;
}

/* ---- consumers that would finish a withheld message ---- */

/* A consumer on the Go server or 0.6.0 makes no surveys (receivers.h). Without explicit acks it finishes
 * a withheld message, and its stream removes it. So its filters must leave out all that the user is denied.
 */
static bool may_drain(const struct judge *j, const struct consumer_config *c)
{
    static const char what[] = "consumer without explicit acks would lose withheld messages of";
    for (size_t i = 0; i < c->filter_subjects.count; i++) {
        if (!may_get_bare(j, what, c->filter_subjects.items[i]))
            return false;
    }
    return c->filter_subjects.count > 0 || may_get_bare(j, what, c->filter_subject);
}

static bool may_pull(const struct judge *j)
{
    struct consumer_config c;
    if (j->catalog == NULL || !catalog_find_drain(j->catalog, j->account, j->call->stream, j->call->rest, &c))
        return true;
    const bool allowed = may_drain(j, &c);
    consumer_config_free(&c);
    return allowed;
}

/* A user who cannot receive on the deliver subject creates the consumer for others. */
static bool may_be_pushed_to(const struct judge *j, const struct consumer_config *c)
{
    const struct permissions *p = j->check->permissions;
    return j->catalog == NULL || !permissions_deny_reading(p) ||
           !receivers_have_older_member(j->check->delivery) || !codec_subject_is_valid(c->deliver_subject) ||
           !permissions_receive(p, c->deliver_subject, c->deliver_group) ||
           !catalog_would_drain(j->catalog, j->account, j->call->stream, c) || may_drain(j, c);
}

/* ---- requests ---- */

struct consumer_body {
    void *memory;
    struct consumer_config config;
};
static const struct codec_json_field consumer_rows[] = {
    FIELD_FIXED(struct consumer_body, config, &consumer_config_table)};
static const struct codec_json_table consumer_table =
    CODEC_JSON_TABLE("server.CreateConsumerRequest", struct consumer_body, consumer_rows);

struct snapshot_body {
    void *memory;
    slice deliver_subject;
};
static const struct codec_json_field snapshot_rows[] = {
    FIELD(struct snapshot_body, deliver_subject, CODEC_JSON_T_STRING, KEEP)};
static const struct codec_json_table snapshot_table =
    CODEC_JSON_TABLE("server.JSApiStreamSnapshotRequest", struct snapshot_body, snapshot_rows);

struct restore_body {
    struct stream_config config; /* Its `memory` owns the whole body. */
};
static const struct codec_json_field restore_rows[] = {
    FIELD_FIXED(struct restore_body, config, &stream_config_table)};
static const struct codec_json_table restore_table =
    CODEC_JSON_TABLE("server.JSApiStreamRestoreRequest", struct restore_body, restore_rows);

struct get_body {
    void *memory;
    bool no_hdr;
};
static const struct codec_json_field get_rows[] = {FIELD(struct get_body, no_hdr, CODEC_JSON_T_BOOL, KEEP)};
static const struct codec_json_table get_table =
    CODEC_JSON_TABLE("server.JSApiMsgGetRequest", struct get_body, get_rows);

union request_body {
    struct get_body get;
    struct stream_config stream; /* also that of a restore */
    struct consumer_body consumer;
    struct snapshot_body snapshot;
};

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
           (targets_may_read(c, "a backup can capture", SLICE_LIT(">"), true, false) &&
            (may_request_messages(j, &any, SLICE_LIT(">")) ||
             targets_refuse(
                 c, "request", subject,
                 READS
                 "a backup can name any origin, so it needs \"$JS.API.CONSUMER.CREATE.>\" in publish")));
}

static bool allows_body(struct judge *j, union request_body *b, slice subject)
{
    if (j->call->kind == TARGETS_CALL_CONSUMER)
        return consumer_effects(&b->consumer.config, allows, j) && may_be_pushed_to(j, &b->consumer.config) &&
               (consumer_settings_of(&b->consumer.config).dead_letter.len == 0 ||
                may_get_bare(j, "dead letters of", b->consumer.config.filter_subject));
    if (j->call->kind == TARGETS_CALL_GET)
        return !b->get.no_hdr || may_get_bare(j, "no_hdr for", j->call->rest);
    if (j->call->kind == TARGETS_CALL_SNAPSHOT)
        return may_get_bare(j, "backup of", SLICE_EMPTY) &&
               (b->snapshot.deliver_subject.len == 0 || /* A request for a lease delivers nothing. */
                allows(j, &(struct effect){.kind = EFFECT_DELIVER,
                                           .setting = "deliver_subject",
                                           .subject = b->snapshot.deliver_subject}));
    if (b->stream.name.len == 0)
        b->stream.name = j->call->stream;
    j->stream = b->stream.name; /* The API refuses any other name than that of the subject. */
    /* A backup can bring consumers that deliver to the user. */
    j->is_blind = j->call->kind == TARGETS_CALL_STREAM && j->check->reads == TARGETS_DEFAULT &&
                  !j->administers && cannot_read_stream(j);
    if (j->is_blind)
        (void)stream_effects(&b->stream, note_republish, j); /* It never ends the list. */
    return (j->call->kind != TARGETS_CALL_RESTORE || may_restore(j, subject)) &&
           stream_effects(&b->stream, allows, j);
}

bool js_guard_request(struct targets_check *c, const struct targets_call *call, const struct message *m)
{
    static const struct codec_json_table *const tables[] = {[TARGETS_CALL_STREAM] = &stream_config_table,
                                                            [TARGETS_CALL_CONSUMER] = &consumer_table,
                                                            [TARGETS_CALL_SNAPSHOT] = &snapshot_table,
                                                            [TARGETS_CALL_RESTORE] = &restore_table,
                                                            [TARGETS_CALL_GET] = &get_table};
    const struct account *a = c->principal->account;
    const bool is_strict = c->targets == TARGETS_STRICT || c->reads == TARGETS_STRICT;
    struct judge j = {.check = c,
                      .call = call,
                      .catalog = call->is_local ? atomic_load(&c->delivery->host->catalog) : NULL,
                      .account = a->name};
    if (call->kind == TARGETS_CALL_PULL)
        return may_pull(&j);
    /* The system account carries the requests of other accounts, which were judged where they entered. */
    if ((!is_strict && a->system) || (call->kind == TARGETS_CALL_GET && m->data.len == 0))
        return true;
    j.administers = targets_administers(c, call);
    union request_body body;
    struct js_failure why = {0};
    memset(&body, 0, sizeof body);
    /* The API itself refuses an empty body. */
    const bool is_read =
        m->data.len == 0 || js_document_read(tables[call->kind], &body, m->data, false, &why);
    const bool is_no_request = call->is_uncertain && !is_strict && why.error == JS_ERR_INVALID_JSON &&
                               memchr(m->data.ptr, '{', m->data.len) == NULL;
    const bool allowed = is_read ? allows_body(&j, &body, m->subject)
                                 : is_no_request || targets_refuse(c, "request", m->subject,
                                                                   "its body cannot be read: %s", why.text);
    js_document_free(tables[call->kind], &body);
    stream_config_free(&j.present);
    return allowed;
}
