#include "jetstream/api/screen.h"

#include "account/grants.h"
#include "account/mapping.h"
#include "account/permissions.h"
#include "account/share.h"
#include "base/log.h"
#include "base/must.h"
#include "delivery/client_info.h"
#include "delivery/delivery.h"
#include "delivery/import.h"
#include "delivery/targets.h"
#include "jetstream/api/api.h"
#include "jetstream/api/requester.h"
#include "jetstream/config/consumer_settings.h"
#include "jetstream/config/document.h"
#include "jetstream/config/fields.h"
#include "jetstream/consumer/unfinished.h"
#include "jetstream/mqtt_queues/wire.h"

#include <midge/base64.h>
#include <midge/headers.h>
#include <midge/subject.h>
#include <stdlib.h>

#define REFUSED SLICE_LIT("-")
/* Like REFUSED, but for a restore it also refuses deliver subjects. */
#define NOTHING_ALLOWED \
    SLICE_LIT("[{\"delivers\":2,\"publish\":{\"deny\":[\">\"]},\"subscribe\":{\"deny\":[\">\"]}}]")
/* The bytes of permissions that a restore carries as JSON. The requester's description must fit
 * CLIENT_INFO_ROOM. */
#define CHECKED_PLAIN_MAX 3000
/* Longer ones are carried in base64, which has no escapes and so needs none of that room. */
#define CHECKED_MAX ((size_t)45000)
#define DENIALS_MAX 1000 /* the bytes of deny entries that a pull for messages carries */

static bool all_mapped(struct account *a, slice subject, bool (*fn)(void *ctx, slice subject), void *ctx)
{
    const struct share *share = account_share(a);
    return account_mappings_all(share == NULL ? NULL : share->mappings, subject, fn, ctx);
}

/* ---- permissions ---- */

struct publish_rules {
    struct codec_json_strings allow, deny;
};
/* How a publisher's permissions judge the deliver subjects of the consumers in its backup. A record without
 * the member, as from an earlier release, leaves them unchecked. */
enum { DELIVERS_ANYWHERE, DELIVERS_UNLESS_DENIED, DELIVERS_BY_LISTS };
struct publisher {
    void *memory;
    struct publish_rules publish, subscribe;
    int64_t delivers;
};
static const struct codec_json_field rules_rows[] = {
    FIELD(struct publish_rules, allow, CODEC_JSON_T_STRINGS, KEEP),
    FIELD(struct publish_rules, deny, CODEC_JSON_T_STRINGS, KEEP)};
static const struct codec_json_table rules_table =
    CODEC_JSON_TABLE("server.SubjectPermission", struct publish_rules, rules_rows);
static const struct codec_json_field publisher_rows[] = {
    FIELD_FIXED(struct publisher, publish, &rules_table),
    FIELD_FIXED(struct publisher, subscribe, &rules_table),
    FIELD(struct publisher, delivers, CODEC_JSON_T_INT, OMIT)};
static const struct codec_json_table publisher_table =
    CODEC_JSON_TABLE("server.Permissions", struct publisher, publisher_rows);

/* Returns NULL for an invalid entry. CHECKED_MAX bounds the lists. */
static struct permissions *compile(const struct publisher *p)
{
    struct permissions_config config = {};
    const struct codec_json_strings *texts[] = {&p->publish.allow, &p->publish.deny, &p->subscribe.allow,
                                                &p->subscribe.deny};
    struct permission_list *lists[] = {&config.publish.allow, &config.publish.deny, &config.subscribe.allow,
                                       &config.subscribe.deny};
    struct permission_entry *entries[4];
    for (size_t i = 0; i < 4; i++) {
        entries[i] = must_calloc(texts[i]->count + 1, sizeof *entries[i]);
        *lists[i] = (struct permission_list){entries[i], texts[i]->count};
        for (size_t k = 0; k < texts[i]->count; k++) {
            const slice text = texts[i]->items[k];
            const uint8_t *blank = memchr(slice_ptr(text), ' ', text.len);
            const size_t len = blank != NULL ? (size_t)(blank - text.ptr) : text.len;
            entries[i][k] = (struct permission_entry){slice_first(text, len), slice_from(text, len + 1)};
        }
    }
    struct permissions *compiled = permissions_new(&config, NULL);
    for (size_t i = 0; i < 4; i++)
        free(entries[i]);
    return compiled;
}

static bool may_publish(void *permissions, slice subject)
{
    return permissions_publish(permissions, NULL, subject);
}

/* Returns whether the publisher may publish to every subject that the dead letters can have. */
static bool publisher_may_use(const struct delivery_publisher *p, struct account *a,
                              const struct consumer_settings *s)
{
    char text[CONSUMER_SETTING_TEXT_MAX];
    struct codec_out pattern = codec_out_on(text, sizeof text);
    if (!s->keyed)
        return all_mapped(a, s->dead_letter, p->allows, p->ctx);
    consumer_settings_put_pattern(s, &pattern);
    return p->allows(p->ctx, s->dead_letter) &&
           permissions_publish_all(p->permissions, codec_out_slice(&pattern));
}

/* ---- screening on the server that receives the request ---- */

/* Returns what follows "$JS.API." or "$JS.<domain>.API.", or nothing. */
static slice api_call(slice subject)
{
    const slice api = SLICE_LIT("API.");
    slice rest = slice_from(subject, sizeof "$JS." - 1);
    const uint8_t *dot = rest.len == 0 ? NULL : memchr(rest.ptr, '.', rest.len);
    if (!slice_starts(subject, SLICE_LIT("$JS.")) || dot == NULL)
        return SLICE_EMPTY;
    slice after_domain = slice_from(rest, (size_t)(dot - rest.ptr) + 1);
    if (slice_starts(after_domain, api))
        return slice_from(after_domain, api.len);
    return slice_starts(rest, api) ? after_domain : SLICE_EMPTY;
}

static bool contains(slice text, const char *part)
{
    size_t len = strlen(part);
    for (size_t at = 0; at + len <= text.len; at++) {
        if (text.ptr[at] == (uint8_t)part[0] && memcmp(text.ptr + at, part, len) == 0)
            return true;
    }
    return false;
}

/* Returns what an earlier server recorded, if the request comes over a leaf connection. */
static slice checked_before(const struct origin *from, const struct message *m)
{
    slice value;
    if (codec_headers_get_unchecked(m->hdr, SLICE_LIT(CLIENT_INFO_HEADER), &value))
        return REFUSED; /* it has crossed an import */
    return from->from != FROM_CLIENT &&
                   codec_headers_get_unchecked(m->hdr, SLICE_LIT(CLIENT_INFO_CHECKED), &value)
               ? value
               : SLICE_EMPTY;
}

/* Returns a clone of the request with the headers that `hdr` has begun. They come first, where they hide any
 * of the same names. The clone is valid only if `hdr` has not failed. */
static struct message with_headers(const struct message *m, struct codec_out *hdr,
                                   struct message_sizes *sizes)
{
    const uint8_t *lf = m->hdr.len == 0 ? NULL : memchr(m->hdr.ptr, '\n', m->hdr.len);
    slice others = lf == NULL ? SLICE_EMPTY : slice_from(m->hdr, (size_t)(lf - m->hdr.ptr) + 1);
    codec_out_put(hdr, others.len > 0 ? others : SLICE_LIT("\r\n"));
    struct message clone = {.subject = m->subject,
                            .reply = m->reply,
                            .hdr = codec_out_ok(hdr) ? codec_out_slice(hdr) : SLICE_EMPTY,
                            .data = m->data,
                            .share = m->share};
    message_sizes(&clone, sizes);
    return clone;
}

/* Publishes the request with the result of its screening. Returns the number of receivers. On allocation
 * failure it publishes nothing. */
static uint32_t publish_screened(struct delivery *d, struct origin *from, struct account *a,
                                 const struct message *m, slice checked, bool needs_midge)
{
    struct codec_out hdr = js_out();
    struct message_sizes sizes;
    codec_headers_begin(&hdr, 0, SLICE_EMPTY);
    codec_headers_field_unchecked(&hdr, SLICE_LIT(CLIENT_INFO_CHECKED), checked);
    if (needs_midge && !js_api_level_too_high(m->hdr))
        codec_headers_field_unchecked(&hdr, SLICE_LIT("Nats-Required-Api-Level"),
                                      SLICE_LIT(JS_API_LEVEL_MIDGE));
    struct message marked = with_headers(m, &hdr, &sizes);
    uint32_t takers = codec_out_ok(&hdr) ? delivery_publish(d, from, a, &marked) : 0;
    free(hdr.ptr);
    return takers;
}

struct create_body {
    void *memory;
    struct consumer_config config;
};
static const struct codec_json_field create_rows[] = {
    FIELD_FIXED(struct create_body, config, &consumer_config_table)};
static const struct codec_json_table create_table =
    CODEC_JSON_TABLE("server.CreateConsumerRequest", struct create_body, create_rows);

struct stream_body {
    void *memory;
    struct codec_json_map metadata;
};
static const struct codec_json_field stream_rows[] = {
    FIELD(struct stream_body, metadata, CODEC_JSON_T_MAP, KEEP)};
static const struct codec_json_table stream_table =
    CODEC_JSON_TABLE("server.StreamConfigRequest", struct stream_body, stream_rows);

/* Screens a request with consumer settings, and returns whether it has published the request itself. `c` has
 * the request's settings, or is NULL if it names none. */
static bool screen_settings(struct delivery *d, struct origin *from, struct account *a,
                            const struct message *m, const struct delivery_publisher *p,
                            const struct consumer_config *c, uint32_t *takers)
{
    const struct consumer_settings s = c != NULL ? consumer_settings_of(c) : (struct consumer_settings){0};
    slice before = checked_before(from, m);
    bool allowed = s.dead_letter.len > 0 && (before.len == 0 || slice_eq(before, s.dead_letter)) &&
                   publisher_may_use(p, a, &s);
    bool screened = c != NULL || contains(m->hdr, CLIENT_INFO_CHECKED);
    if (screened)
        *takers = publish_screened(d, from, a, m, allowed ? s.dead_letter : REFUSED, c != NULL);
    return screened;
}

static bool may_name_settings(slice body)
{
    return contains(body, "midge.") || contains(body, "\\u00");
}

static bool screen_create(struct delivery *d, struct origin *from, struct account *a, const struct message *m,
                          const struct delivery_publisher *p, uint32_t *takers)
{
    struct create_body body = {.memory = NULL};
    struct js_failure ignored; /* The API engine reports a parse error later. */
    bool named = may_name_settings(m->data) &&
                 js_document_read(&create_table, &body, m->data, false, &ignored) &&
                 consumer_settings_named(&body.config);
    bool screened = screen_settings(d, from, a, m, p, named ? &body.config : NULL, takers);
    js_document_free(&create_table, &body);
    return screened;
}

static bool screen_stream(struct delivery *d, struct origin *from, struct account *a, const struct message *m,
                          const struct delivery_publisher *p, uint32_t *takers)
{
    struct stream_body body = {.memory = NULL};
    struct js_failure ignored;
    struct codec_json_pair room[CONSUMER_SETTINGS];
    if (may_name_settings(m->data))
        /* After a parse error `body` stays empty. */
        (void)js_document_read(&stream_table, &body, m->data, false, &ignored);
    const struct consumer_config c =
        consumer_settings_of_stream(&(struct stream_config){.metadata = body.metadata}, room);
    bool screened = screen_settings(d, from, a, m, p, c.metadata.count > 0 ? &c : NULL, takers);
    js_document_free(&stream_table, &body);
    return screened;
}

/* A redrive or a release also needs the permission to pull from the consumer. Without it the request goes to
 * no one, and its client gets "no responders". `names` is the end of the subject, STREAM.CONSUMER. */
static bool may_pull(const struct message *m, slice call, slice names, const struct delivery_publisher *p)
{
    char text[4 * JS_NAME_MAX];
    struct codec_out pull = codec_out_on(text, sizeof text);
    codec_out_put(&pull, slice_first(m->subject, m->subject.len - call.len));
    codec_out_put(&pull, SLICE_LIT("CONSUMER.MSG.NEXT."));
    codec_out_put(&pull, names);
    return codec_out_ok(&pull) && p->allows(p->ctx, codec_out_slice(&pull));
}

struct redrive_body {
    void *memory;
    slice stream, domain;
};
static const struct codec_json_field redrive_rows[] = {
    FIELD(struct redrive_body, stream, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct redrive_body, domain, CODEC_JSON_T_STRING, KEEP)};
static const struct codec_json_table redrive_table =
    CODEC_JSON_TABLE("server.ConsumerRedriveRequest", struct redrive_body, redrive_rows);

/* Returns whether the publisher may call `endpoint` for the stream that the redrive names. `prefix` is the
 * API prefix of the redrive request, and applies if the body names no domain. */
static bool may_call(struct account *a, slice prefix, const char *endpoint, const struct redrive_body *b,
                     const struct delivery_publisher *p)
{
    char text[4 * JS_NAME_MAX];
    struct codec_out to = codec_out_on(text, sizeof text);
    if (b->domain.len > 0) {
        codec_out_put(&to, SLICE_LIT("$JS."));
        codec_out_put(&to, b->domain);
        codec_out_put(&to, SLICE_LIT(".API."));
    } else {
        codec_out_put(&to, prefix);
    }
    codec_out_put(&to, slice_str(endpoint));
    codec_out_put(&to, b->stream);
    return codec_out_ok(&to) && all_mapped(a, codec_out_slice(&to), p->allows, p->ctx);
}

/* A redrive reads and deletes messages of the stream that it names, so its publisher must be allowed both. */
static bool may_use_named_stream(struct account *a, const struct message *m, slice call,
                                 const struct delivery_publisher *p)
{
    struct redrive_body body = {.memory = NULL};
    struct js_failure ignored;
    slice prefix = slice_first(m->subject, m->subject.len - call.len);
    bool allowed = m->data.len == 0 || p->permissions == NULL;
    if (m->data.len > 0 && js_document_read(&redrive_table, &body, m->data, false, &ignored))
        allowed = body.stream.len == 0 || (may_call(a, prefix, "STREAM.MSG.GET.", &body, p) &&
                                           may_call(a, prefix, "STREAM.MSG.DELETE.", &body, p));
    js_document_free(&redrive_table, &body);
    return allowed;
}

/* Returns whether the deny list closes this subject below "$MQTT.". */
static bool forbids_mqtt(const struct permissions *p, slice subject)
{
    if (slice_starts(subject, SLICE_LIT(QUEUES_TOPICS)))
        return permissions_forbids(p, slice_from(subject, sizeof QUEUES_TOPICS - 1));
    if (codec_subject_matches(SLICE_LIT(QUEUES_ADDRESS "*.info"), subject))
        return permissions_forbids(p, SLICE_LIT("$JS.API.CONSUMER.INFO." QUEUES_STREAM ".queue"));
    if (slice_starts(subject, SLICE_LIT(QUEUES_ADDRESS)))
        return permissions_forbids(p, SLICE_LIT("$JS.API.CONSUMER.DELETE." QUEUES_STREAM ".queue"));
    /* Retained and staged messages, wills and deliveries can name any topic in their headers or payload. */
    return permissions_forbids_some(p);
}

/* Appends only the rules that can concern a dead letter. Most long lists name JetStream's own subjects.
 * Leaving those out allows less and never more, provided that the list does not become empty. */
static bool put_publish_rules(struct codec_out *out, slice permissions, int delivers)
{
    struct publisher p = {.memory = NULL};
    struct js_failure ignored;
    bool ok = js_document_read(&publisher_table, &p, permissions, false, &ignored);
    struct codec_json_strings *allow = &p.publish.allow;
    slice *kept = ok ? calloc(allow->count + 1, sizeof *kept) : NULL;
    size_t count = 0;
    for (size_t i = 0; kept != NULL && i < allow->count; i++) {
        if (!slice_starts(allow->items[i], SLICE_LIT("$JS.")))
            kept[count++] = allow->items[i];
    }
    ok = kept != NULL && (count > 0 || allow->count == 0);
    if (ok) {
        slice all = SLICE_LIT(">");
        const struct publisher shown = {.publish = {{.items = kept, .count = count}, p.publish.deny},
                                        .subscribe.deny = {&all, 1},
                                        .delivers = delivers};
        struct codec_json_writer w = codec_json_writer_on(out);
        codec_json_write(&w, &publisher_table, &shown);
    }
    free(kept);
    js_document_free(&publisher_table, &p);
    return ok;
}

/* Returns the JSON list of permissions in a restore's record, or an empty slice. `room` has CHECKED_MAX
 * bytes. */
static slice read_permissions(slice checked, uint8_t *room)
{
    size_t len, error_at;
    if (slice_starts(checked, SLICE_LIT("[")))
        return checked;
    return room != NULL && checked.len <= CHECKED_MAX / 3 * 4 &&
                   codec_base64_decode(checked, CODEC_BASE64_STD, room, &len, &error_at)
               ? slice_make(room, len)
               : SLICE_EMPTY;
}

static bool may_call_all(const struct message *m, slice call, const char *name,
                         const struct delivery_publisher *p)
{
    char text[4 * JS_NAME_MAX];
    struct codec_out all = codec_out_on(text, sizeof text);
    codec_out_put(&all, slice_make(slice_ptr(m->subject), m->subject.len - call.len));
    codec_out_put(&all, slice_str(name));
    return codec_out_ok(&all) && p->allows(p->ctx, codec_out_slice(&all));
}

static int rule_for_deliveries(const struct message *m, const struct delivery_publisher *p)
{
    const slice call = api_call(m->subject);
    if (p->ignores_targets || permissions_publish_all(p->permissions, SLICE_LIT(">")))
        return DELIVERS_ANYWHERE;
    const bool administers =
        may_call_all(m, call, "STREAM.RESTORE.*", p) ||
        (may_call_all(m, call, "STREAM.CREATE.*", p) && may_call_all(m, call, "STREAM.UPDATE.*", p));
    return !administers                               ? DELIVERS_BY_LISTS
           : permissions_forbids_some(p->permissions) ? DELIVERS_UNLESS_DENIED
                                                      : DELIVERS_ANYWHERE;
}

/* Returns whether a leaf node has passed on the restore of a user who is no administrator, and an import then
 * takes it to another account. The record of that user's lists would end there (delivery/targets_calls.c). */
static bool loses_record(struct account *a, const struct message *m, slice record)
{
    return contains(record, "{\"delivers\":2,") && targets_go_to_other_account(account_share(a), m->subject);
}

static uint32_t screen_restore(struct delivery *d, struct origin *from, struct account *a,
                               const struct message *m, const struct delivery_publisher *p)
{
    uint8_t *text = must_malloc(CHECKED_MAX),
            *other = must_malloc(codec_base64_size(CHECKED_MAX, CODEC_BASE64_STD));
    struct codec_out list = codec_out_on(text, CHECKED_MAX);
    slice recorded = checked_before(from, m), before = read_permissions(recorded, other);
    const bool is_refused = loses_record(a, m, before);
    codec_out_byte(&list, '[');
    slice permissions = p->permissions == NULL ? SLICE_LIT("{}") : permissions_json(p->permissions);
    bool written = true;
    const int delivers = rule_for_deliveries(m, p);
    if (permissions.len + before.len + 2 > CHECKED_PLAIN_MAX) {
        written = put_publish_rules(&list, permissions, delivers);
    } else {
        if (delivers != DELIVERS_ANYWHERE)
            codec_out_put(&list,
                          slice_str(delivers == DELIVERS_BY_LISTS ? "{\"delivers\":2," : "{\"delivers\":1,"));
        codec_out_put(&list, slice_from(permissions, delivers != DELIVERS_ANYWHERE));
    }
    codec_out_put(&list, before.len > 0 ? SLICE_LIT(",") : SLICE_LIT("]"));
    codec_out_put(&list, slice_from(before, 1));
    bool known =
        written && codec_out_ok(&list) && (recorded.len == 0 || slice_starts(before, SLICE_LIT("[")));
    slice checked = known                           ? codec_out_slice(&list)
                    : delivers == DELIVERS_BY_LISTS ? NOTHING_ALLOWED
                                                    : REFUSED;
    if (checked.len > CHECKED_PLAIN_MAX) {
        codec_base64_encode(checked, CODEC_BASE64_STD, other);
        checked = slice_make(other, codec_base64_size(checked.len, CODEC_BASE64_STD));
    }
    if (is_refused)
        log_limited(
            d->host->log, LOG_ERR,
            "Publish Violation: a restore from a leaf node was dropped - Subject \"%.*s\" "
            "(hardening.check_targets: the consumers of a backup cannot be checked through an import, "
            "so its user needs \"STREAM.RESTORE.*\" under the import's prefix in publish)",
            LOG_SLICE(slice_first(m->subject, 256)));
    uint32_t takers = is_refused ? 0 : publish_screened(d, from, a, m, checked, false);
    free(text);
    free(other);
    return takers;
}

bool js_needs_screen(slice subject)
{
    if (!slice_starts(subject, SLICE_LIT("$JS.")))
        return !slice_starts(subject, SLICE_LIT("$KV."));
    slice call = api_call(subject);
    return call.len > 0 && !slice_starts(call, SLICE_LIT("DIRECT.GET."));
}

static bool creates_consumer(slice call)
{
    return slice_starts(call, SLICE_LIT("CONSUMER.CREATE.")) ||
           slice_starts(call, SLICE_LIT("CONSUMER.DURABLE.CREATE."));
}

static bool is_pull(const struct message *m, slice call)
{
    return slice_starts(call, SLICE_LIT("CONSUMER.MSG.NEXT.")) ||
           (slice_starts(m->subject, SLICE_LIT("$JS.ACK.")) && slice_starts(m->data, SLICE_LIT("+NXT")));
}

/* Returns whether a client's pull goes to another server of the cluster or supercluster, and stays in its
 * account. */
static bool leaves_server(struct delivery *d, const struct origin *from, struct account *a,
                          const struct message *m)
{
    const unsigned links = atomic_load_explicit(&d->host->link_kinds, memory_order_relaxed);
    if ((links & (1u << DELIVERY_ROUTE | 1u << DELIVERY_GATEWAY)) == 0 || from->from != FROM_CLIENT ||
        from->client == NULL || m->reply.len == 0)
        return false;
    const struct sublist_result *r = delivery_match(d, a, m->subject);
    bool leaves = false;
    for (uint32_t i = 0; i < r->plain_count; i++) {
        if (delivery_is_beyond_leaf(r->plain[i]))
            return false;
        leaves |= delivery_kind(r->plain[i]) == DELIVERY_ROUTE;
    }
    return leaves && !targets_go_to_other_account(account_share(a), m->subject);
}

bool js_screen_tells_denials(const struct permissions *p)
{
    struct codec_out no_room = codec_out_on(NULL, 0);
    permissions_put_denied(p, SLICE_EMPTY, &no_room);
    return no_room.len <= DENIALS_MAX;
}

/* Returns whether the pull gets its publisher's deny entries: it asks for the list of unfinished messages, or
 * for messages that the entries may withhold. */
static bool tells_denials(const struct message *m, const struct delivery_publisher *p)
{
    slice level;
    if (!permissions_deny_reading(p->permissions))
        return false;
    return (m->hdr.len > 0 &&
            codec_headers_get_unchecked(m->hdr, SLICE_LIT(UNFINISHED_LEVEL_HEADER), &level) &&
            slice_eq_str(level, UNFINISHED_LEVEL)) ||
           (p->hides_stored && m->reply.len > 0 &&
            (permissions_deny_data(p->permissions) || !slice_starts(m->reply, SLICE_LIT("_INBOX"))) &&
            js_screen_tells_denials(p->permissions));
}

/* A stream may take a reply subject other than an inbox, and the consumer cannot judge MQTT's topics. */
static void put_denied(struct codec_out *hdr, const struct delivery_publisher *p, slice reply)
{
    struct codec_out entries = js_out();
    permissions_put_denied(p->permissions, SLICE_EMPTY, &entries);
    if (p->hides_stored && permissions_deny_data(p->permissions) && !slice_starts(reply, SLICE_LIT("_INBOX")))
        codec_out_put(&entries, SLICE_LIT(" $MQTT.>"));
    slice rest = codec_out_ok(&entries) ? codec_out_slice(&entries) : SLICE_LIT(" >");
    while (rest.len > 0) {
        const uint8_t *end = memchr(rest.ptr + 1, ' ', rest.len - 1);
        const size_t len = end != NULL ? (size_t)(end - rest.ptr) : rest.len;
        codec_headers_field(hdr, SLICE_LIT(UNFINISHED_DENIED_HEADER), slice_make(rest.ptr + 1, len - 1));
        rest = slice_from(rest, len);
    }
    free(entries.ptr);
}

/* The headers that a pull or a consumer's creation gets. */
struct marks {
    bool granted, worker, denied;
};

/* Publishes the request with those headers, and returns the number of its receivers. */
static uint32_t publish_marked(struct delivery *d, struct origin *from, struct account *a,
                               const struct message *m, const struct delivery_publisher *p,
                               struct marks marks)
{
    char worker[UNFINISHED_WORKER_MAX];
    struct codec_out hdr = js_out();
    struct message_sizes sizes;
    uint32_t takers = 0;
    codec_headers_begin(&hdr, 0, SLICE_EMPTY);
    if (marks.granted)
        codec_headers_field_unchecked(&hdr, SLICE_LIT(GRANTS_HEADER), SLICE_LIT("true"));
    if (marks.worker && codec_headers_value_is_valid(d->host->imports->server_name))
        codec_headers_field_unchecked(&hdr, SLICE_LIT(UNFINISHED_WORKER_HEADER),
                                      unfinished_worker_text(worker, from->client->cid,
                                                             d->host->imports->server_name,
                                                             d->host->imports->server_id));
    if (marks.denied)
        put_denied(&hdr, p, m->reply);
    struct message marked = with_headers(m, &hdr, &sizes);
    if (codec_out_ok(&hdr) &&
        !(creates_consumer(api_call(m->subject)) && screen_create(d, from, a, &marked, p, &takers)))
        takers = delivery_publish(d, from, a, &marked);
    free(hdr.ptr);
    return takers;
}

bool js_screen(struct delivery *d, struct origin *from, struct account *a, const struct message *m,
               const struct delivery_publisher *p, uint32_t *takers)
{
    if (from->from == FROM_CLIENT && p->permissions != NULL &&
        slice_starts(m->subject, SLICE_LIT("$MQTT."))) {
        *takers = 0;
        return forbids_mqtt(p->permissions, m->subject);
    }
    slice call = api_call(m->subject);
    const bool pulls = is_pull(m, call) && !a->system;
    const struct marks marks = {.granted = p->permissions != NULL &&
                                           permissions_have_grants(p->permissions) &&
                                           (pulls || (!a->system && creates_consumer(call))),
                                .worker = pulls && leaves_server(d, from, a, m),
                                .denied = pulls && tells_denials(m, p)};
    if (marks.granted || marks.worker || marks.denied) {
        *takers = publish_marked(d, from, a, m, p, marks);
        return true;
    }
    if (pulls)
        return false;
    if (call.len == 0 || a->system) /* in the system account a request was screened before its import */
        return false;
    if (creates_consumer(call))
        return screen_create(d, from, a, m, p, takers);
    if (slice_starts(call, SLICE_LIT("STREAM.CREATE.")) || slice_starts(call, SLICE_LIT("STREAM.UPDATE.")))
        return screen_stream(d, from, a, m, p, takers);
    if (slice_starts(call, SLICE_LIT("CONSUMER.REDRIVE.")) ||
        slice_starts(call, SLICE_LIT("CONSUMER.RELEASE."))) {
        *takers = 0;
        return !may_pull(m, call, slice_from(call, sizeof "CONSUMER.REDRIVE." - 1), p) ||
               !may_use_named_stream(a, m, call, p);
    }
    if (!slice_starts(call, SLICE_LIT("STREAM.RESTORE.")))
        return false;
    *takers = screen_restore(d, from, a, m, p);
    return true;
}

/* ---- checks on the server that handles the request ---- */

static bool refuse(struct js_failure *f, slice to, slice checked)
{
    return js_fail_text(
        f, JS_ERR_CONSUMER_INVALID_POLICY, "consumer metadata \"midge.dead_letter\": %s \"%.*s\"%s",
        checked.len > 0 ? "the requester has no permission to publish to"
                        : "cannot check the requester's permission to publish to",
        (int)slice_first(to, 256).len, (const char *)to.ptr,
        checked.len > 0 ? "" : ": it must be a NATS client of this account, connected to a midge server");
}

bool js_screen_allows_create(slice requester, slice account, const struct consumer_config *c,
                             struct js_failure *f)
{
    slice to = consumer_settings_of(c).dead_letter;
    if (to.len == 0)
        return true;
    struct codec_out checked = js_out();
    js_requester_checked(requester, account, &checked);
    slice value = codec_out_ok(&checked) ? codec_out_slice(&checked) : SLICE_EMPTY;
    bool allowed = (slice_eq(value, to) && !slice_eq(value, REFUSED)) || refuse(f, to, value);
    free(checked.ptr);
    return allowed;
}

/* A consumer of a backup. */
struct restored {
    struct delivery_host *host;
    struct account *account;
    const struct consumer_config *config;
};

static bool allows_dead_letters(struct permissions *p, int64_t, const struct restored *r)
{
    const struct consumer_settings settings = consumer_settings_of(r->config);
    return publisher_may_use(&(struct delivery_publisher){.permissions = p, .allows = may_publish, .ctx = p},
                             r->account, &settings);
}

static bool allows_deliveries(struct permissions *p, int64_t delivers, const struct restored *r)
{
    const slice to = r->config->deliver_subject;
    return delivers == DELIVERS_ANYWHERE ||
           (delivers == DELIVERS_UNLESS_DENIED ? !permissions_forbids(p, to) : may_publish(p, to)) ||
           (permissions_receive(p, to, SLICE_EMPTY) &&
            (slice_starts(to, SLICE_LIT("_INBOX")) ||
             r->host->captures(r->host, r->account->name, to) != DELIVERY_CAPTURED));
}

/* Returns whether `allows` is true of the permissions of each publisher in a restore's record. */
static bool all_allow(slice list,
                      bool (*allows)(struct permissions *, int64_t delivers, const struct restored *),
                      const struct restored *r)
{
    struct codec_json json;
    struct codec_json_token token;
    enum codec_json_event e = CODEC_JSON_NULL;
    codec_json_init(&json, list);
    bool allowed = codec_json_next(&json, &token) == CODEC_JSON_ARRAY;
    while (allowed && (e = codec_json_next(&json, &token)) == CODEC_JSON_OBJECT) {
        slice text;
        struct publisher p = {.memory = NULL};
        struct js_failure ignored;
        struct permissions *compiled = NULL;
        if (codec_json_skip(&json, e, &token, &text) &&
            js_document_read(&publisher_table, &p, text, false, &ignored))
            compiled = compile(&p);
        allowed = compiled != NULL && allows(compiled, p.delivers, r);
        permissions_unref(compiled);
        js_document_free(&publisher_table, &p);
    }
    return allowed && e == CODEC_JSON_ARRAY_END;
}

bool js_screen_allows_restore(slice requester, struct delivery_host *h, struct account *a,
                              const struct consumer_config *c, struct js_failure *f)
{
    const slice to = consumer_settings_of(c).dead_letter;
    if (to.len == 0 && c->deliver_subject.len == 0)
        return true;
    struct codec_out checked = js_out();
    js_requester_checked(requester, a->name, &checked);
    slice value = codec_out_ok(&checked) ? codec_out_slice(&checked) : SLICE_EMPTY;
    const struct restored r = {h, a, c};
    uint8_t *room = must_malloc(CHECKED_MAX);
    const slice list = read_permissions(value, room);
    bool allowed = to.len == 0 || all_allow(list, allows_dead_letters, &r) || refuse(f, to, value);
    if (allowed && !codec_out_ok(&checked))
        allowed = js_fail(f, JS_ERR_INSUFFICIENT_RESOURCES);
    if (allowed && c->deliver_subject.len > 0 && list.len > 0 && !all_allow(list, allows_deliveries, &r))
        allowed = js_fail_text(f, JS_ERR_CONSUMER_INVALID_POLICY,
                               "hardening.check_targets: a consumer of the backup delivers to \"%.*s\", "
                               "which needs an entry in publish",
                               LOG_SLICE(slice_first(c->deliver_subject, 256)));
    free(room);
    free(checked.ptr);
    return allowed;
}
