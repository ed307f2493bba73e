#include "jetstream/api/screen.h"

#include "account/claimed.h"
#include "account/grants.h"
#include "account/mapping.h"
#include "base/log.h"
#include "base/must.h"
#include "delivery/client_info.h"
#include "delivery/import.h"
#include "jetstream/api/api.h"
#include "jetstream/api/request_guard.h"
#include "jetstream/api/requester.h"
#include "jetstream/config/consumer_settings.h"
#include "jetstream/config/document.h"
#include "jetstream/config/fields.h"
#include "jetstream/consumer/unfinished.h"
#include "mqtt/hooks.h"

#include <midge/base64.h>
#include <midge/headers.h>
#include <midge/info.h>
#include <midge/subject.h>
#include <stdlib.h>

#define REFUSED SLICE_LIT("-")
/* NOTHING_ALLOWED or REFUSED replaces a publisher's permissions that a restore request's header cannot carry.
 * REFUSED forbids only the dead-letter subjects of the backup's consumers. This one also forbids their
 * deliver subjects. */
#define NOTHING_ALLOWED \
    SLICE_LIT("[{\"delivers\":2,\"publish\":{\"deny\":[\">\"]},\"subscribe\":{\"deny\":[\">\"]}}]")
/* The maximum size in bytes of the requester's permissions, as JSON, in a restore request's header. They are
 * sent in base64, so parsing the header needs no room in CLIENT_INFO_ROOM to unescape them. */
#define CHECKED_MAX ((size_t)45000)
#define DENIALS_MAX 1000 /* the most bytes of deny entries in the headers of a get or a pull */

static bool all_mapped(struct account *a, slice subject, bool (*fn)(void *ctx, slice subject), void *ctx)
{
    const struct share *share = account_share(a);
    return account_mappings_all(share == NULL ? NULL : share->mappings, subject, fn, ctx);
}

/* ---- permissions ---- */

/* The values of publisher.delivers, which says how the deliver subjects of a backup's consumers are checked
 * against the publisher's permissions. Earlier releases omit that JSON member, which means no check. */
enum { DELIVERS_ANYWHERE, DELIVERS_UNLESS_DENIED, DELIVERS_BY_LISTS };
struct publisher {
    void *memory;
    struct codec_permission publish, subscribe;
    int64_t delivers;
};
static const struct codec_json_field publisher_rows[] = {
    FIELD_FIXED(struct publisher, publish, &codec_permission_table),
    FIELD_FIXED(struct publisher, subscribe, &codec_permission_table),
    FIELD(struct publisher, delivers, CODEC_JSON_T_INT, OMIT)};
static const struct codec_json_table publisher_table =
    CODEC_JSON_TABLE("server.Permissions", struct publisher, publisher_rows);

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

struct request {
    struct delivery *delivery;
    struct origin *from;
    struct account *account;
    const struct message *m;
    const struct delivery_publisher *publisher;
    slice call;           /* the subject's part after "API"; see api_guard_strip_js_api_prefix */
    struct codec_out hdr; /* the headers to add; if empty, the request passes unchanged */
};

static bool contains(slice text, const char *part)
{
    return text.len > 0 && memmem(text.ptr, text.len, part, strlen(part)) != NULL;
}

static void add_request_header(struct request *r, const char *name, slice value)
{
    if (r->hdr.len == 0)
        codec_headers_begin(&r->hdr, 0, SLICE_EMPTY);
    codec_headers_field(&r->hdr, slice_str(name), value);
}

/* Publishes a copy of the request and returns the number of receivers, or 0 on allocation failure. The added
 * headers come first, so they override the publisher's headers of the same names. */
static uint32_t publish_with_added_headers(struct request *r)
{
    const struct message *m = r->m;
    const uint8_t *lf = m->hdr.len == 0 ? NULL : memchr(m->hdr.ptr, '\n', m->hdr.len);
    const slice others = lf == NULL ? SLICE_EMPTY : slice_from(m->hdr, (size_t)(lf - m->hdr.ptr) + 1);
    codec_out_put(&r->hdr, others.len > 0 ? others : SLICE_LIT("\r\n"));
    if (!codec_out_ok(&r->hdr))
        return 0;
    struct message clone = {.subject = m->subject,
                            .reply = m->reply,
                            .hdr = codec_out_slice(&r->hdr),
                            .data = m->data,
                            .share = m->share};
    struct message_sizes sizes;
    message_sizes(&clone, &sizes);
    return delivery_publish(r->delivery, r->from, r->account, &clone);
}

/* Returns what an earlier server recorded, if the request comes over a leaf connection. */
static slice read_leaf_peer_screening_result(const struct request *r)
{
    slice value;
    if (codec_headers_get_unchecked(r->m->hdr, SLICE_LIT(CLIENT_INFO_HEADER), &value))
        return REFUSED; /* it has crossed an import */
    return r->from->from != FROM_CLIENT ? import_checked(r->from, r->m) : SLICE_EMPTY;
}

/* Returns what request_guard.c has parsed from this request, or NULL. */
static const struct targets_reading *find_parsed_body(const struct request *r)
{
    const struct targets_referral *checked = r->delivery->referral;
    return checked != NULL && r->m->data.len > 0 && checked->reading.body == r->m->data.ptr
               ? &checked->reading
               : NULL;
}

/* If the request has midge.* settings, adds a header that tells the API whether the publisher may use their
 * dead-letter subject. */
static void record_dead_letter_permission(struct request *r, enum targets_call_kind kind)
{
    struct targets_reading own;
    const struct targets_reading *read = find_parsed_body(r);
    if (read == NULL && (contains(r->m->data, "midge.") || contains(r->m->data, "\\u00"))) {
        js_guard_parse_request(kind, r->m->data, &own);
        read = &own;
    }
    if (read == NULL || !read->has_settings) {
        if (contains(r->m->hdr, CLIENT_INFO_CHECKED))
            add_request_header(r, CLIENT_INFO_CHECKED, REFUSED);
        return;
    }
    const struct consumer_settings s = {.dead_letter = slice_make(read->dead_letter, read->dead_letter_len),
                                        .keyed = read->is_keyed};
    const slice before = read_leaf_peer_screening_result(r);
    const bool allowed = s.dead_letter.len > 0 && (before.len == 0 || slice_eq(before, s.dead_letter)) &&
                         publisher_may_use(r->publisher, r->account, &s);
    add_request_header(r, CLIENT_INFO_CHECKED, allowed ? s.dead_letter : REFUSED);
    if (!js_api_level_too_high(r->m->hdr))
        add_request_header(r, "Nats-Required-Api-Level", SLICE_LIT(JS_API_LEVEL_MIDGE));
}

/* Returns whether the publisher may publish to the API subject that ends in `call` and `names`. The subject
 * has the API prefix of `domain`, or the request's own prefix if `domain` is empty. */
static bool may_call(const struct request *r, slice domain, const char *call, slice names)
{
    const slice prefix = slice_first(r->m->subject, r->m->subject.len - r->call.len);
    SCOPED_OUT to = domain.len > 0
                        ? js_format("$JS.%.*s.API%s%.*s", LOG_SLICE(domain), call, LOG_SLICE(names))
                        : js_format("%.*s%s%.*s", LOG_SLICE(prefix), call, LOG_SLICE(names));
    return all_mapped(r->account, codec_out_slice(&to), r->publisher->allows, r->publisher->ctx);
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

/* Returns whether the publisher may send a redrive or release request. It must be allowed to pull from the
 * consumer, and to get and delete messages of any stream that the request names. */
static bool may_redrive(const struct request *r)
{
    struct redrive_body b = {};
    bool allowed = r->m->data.len == 0 || r->publisher->permissions == NULL;
    if (r->m->data.len > 0 && js_document_read(&redrive_table, &b, r->m->data, false, &(struct js_failure){}))
        allowed = b.stream.len == 0 || (may_call(r, b.domain, ".STREAM.MSG.GET.", b.stream) &&
                                        may_call(r, b.domain, ".STREAM.MSG.DELETE.", b.stream));
    js_document_free(&redrive_table, &b);
    return allowed && may_call(r, SLICE_EMPTY, ".CONSUMER.MSG.NEXT.",
                               slice_from(r->call, sizeof ".CONSUMER.REDRIVE." - 1));
}

/* Returns the JSON list of permissions in a restore's record, or an empty slice. `room` has CHECKED_MAX
 * bytes. */
static slice read_permissions(slice checked, uint8_t *room)
{
    size_t len, error_at;
    if (slice_starts(checked, SLICE_LIT("[")))
        return checked;
    return checked.len <= CHECKED_MAX / 3 * 4 &&
                   codec_base64_decode(checked, CODEC_BASE64_STD, room, &len, &error_at)
               ? slice_make(room, len)
               : SLICE_EMPTY;
}

static int choose_rule_for_deliver_subjects(const struct request *r)
{
    const struct delivery_publisher *p = r->publisher;
    const slice any = SLICE_LIT("*");
    if (p->ignores_targets || permissions_publish_all(p->permissions, SLICE_LIT(">")))
        return DELIVERS_ANYWHERE;
    return may_call(r, SLICE_EMPTY, ".STREAM.RESTORE.", any) ||
                   (may_call(r, SLICE_EMPTY, ".STREAM.CREATE.", any) &&
                    may_call(r, SLICE_EMPTY, ".STREAM.UPDATE.", any))
               ? DELIVERS_UNLESS_DENIED
               : DELIVERS_BY_LISTS;
}

/* Adds the publisher's permissions to a restore request, as the header CLIENT_INFO_CHECKED. Returns false, to
 * drop the request, if it would cross a service import while that header has a leaf node's restriction of
 * deliver subjects (DELIVERS_BY_LISTS). The import would remove the header. */
static bool screen_restore(struct request *r)
{
    const struct permissions *p = r->publisher->permissions;
    uint8_t *room = must_malloc(codec_base64_size(CHECKED_MAX, CODEC_BASE64_STD));
    const slice recorded = read_leaf_peer_screening_result(r), before = read_permissions(recorded, room),
                own = p == NULL ? SLICE_LIT("{\"publish\":{}}") : permissions_json(p);
    const int delivers = choose_rule_for_deliver_subjects(r);
    const bool loses_record = contains(before, "{\"delivers\":2,") &&
                              targets_is_imported_service(account_share(r->account), r->m->subject);
    SCOPED_OUT list = js_format("[{\"delivers\":%d,%.*s%c%.*s", delivers, LOG_SLICE(slice_from(own, 1)),
                                before.len > 0 ? ',' : ']', LOG_SLICE(slice_from(before, 1)));
    if (list.len > CHECKED_MAX || (recorded.len > 0 && !slice_starts(before, SLICE_LIT("[")))) {
        add_request_header(r, CLIENT_INFO_CHECKED, delivers == DELIVERS_BY_LISTS ? NOTHING_ALLOWED : REFUSED);
    } else {
        codec_base64_encode(codec_out_slice(&list), CODEC_BASE64_STD, room);
        add_request_header(r, CLIENT_INFO_CHECKED,
                           slice_make(room, codec_base64_size(list.len, CODEC_BASE64_STD)));
    }
    if (loses_record)
        log_limited(
            r->delivery->host->log, LOG_ERR,
            "Publish Violation: a restore from a leaf node was dropped - Subject \"%.*s\" "
            "(hardening.check_targets: the consumers of a backup cannot be checked through an import, "
            "so its user needs \"STREAM.RESTORE.*\" under the import's prefix in publish)",
            LOG_SLICE(slice_first(r->m->subject, 256)));
    free(room);
    return !loses_record;
}

bool js_needs_screen(slice subject)
{
    if (!slice_starts(subject, SLICE_LIT("$JS.")))
        return !slice_starts(subject, SLICE_LIT("$KV."));
    const slice call = api_guard_strip_js_api_prefix(subject);
    return call.len > 0 && !slice_starts(call, SLICE_LIT(".DIRECT.GET."));
}

/* Returns whether a client's pull goes over a route, and crosses no import or leaf connection. */
static bool is_pull_for_remote_server(const struct request *r)
{
    const unsigned links = atomic_load_explicit(&r->delivery->host->link_kinds, memory_order_relaxed);
    if ((links & (1u << DELIVERY_ROUTE | 1u << DELIVERY_GATEWAY)) == 0 || r->from->from != FROM_CLIENT ||
        r->from->client == NULL || r->m->reply.len == 0)
        return false;
    const struct sublist_result *match = delivery_match(r->delivery, r->account, r->m->subject);
    bool leaves = false;
    for (uint32_t i = 0; i < match->plain_count; i++) {
        if (delivery_is_sub_on_leaf_node(match->plain[i]))
            return false;
        leaves |= delivery_kind(match->plain[i]) == DELIVERY_ROUTE;
    }
    return leaves && !targets_is_imported_service(account_share(r->account), r->m->subject);
}

bool js_screen_denies_fit_in_headers(const struct permissions *p)
{
    struct codec_out no_room = codec_out_on(NULL, 0);
    permissions_write_subscribe_denies(p, SLICE_EMPTY, &no_room);
    return no_room.len <= DENIALS_MAX;
}

static void add_deny_list_headers(struct request *r)
{
    SCOPED_OUT entries = MUST_OUT;
    permissions_write_subscribe_denies(r->publisher->permissions, SLICE_EMPTY, &entries);
    slice rest = codec_out_slice(&entries);
    while (rest.len > 0) {
        const uint8_t *end = memchr(rest.ptr + 1, ' ', rest.len - 1);
        const size_t len = end != NULL ? (size_t)(end - rest.ptr) : rest.len;
        add_request_header(r, UNFINISHED_DENIED_HEADER, slice_make(rest.ptr + 1, len - 1));
        rest = slice_from(rest, len);
    }
}

/* Adds the client's identity to a pull request that goes to another server. Also adds the subscribe deny list
 * if the pull requests the list of unfinished messages, or could return a denied message. */
static void add_client_headers_to_pull(struct request *r)
{
    const struct delivery_publisher *p = r->publisher;
    const struct imports *imports = r->delivery->host->imports;
    char worker[UNFINISHED_WORKER_MAX];
    slice level;
    if (is_pull_for_remote_server(r) && codec_headers_value_is_valid(imports->server_name))
        add_request_header(r, UNFINISHED_WORKER_HEADER,
                           format_pull_client_header(worker, r->from->client->cid, imports->server_name,
                                                     imports->server_id));
    if (!permissions_have_subscribe_deny(p->permissions))
        return;
    const bool has_data = permissions_have_deny_for_user_data(p->permissions),
               may_be_stored = !slice_starts(r->m->reply, SLICE_LIT("_INBOX"));
    if ((codec_headers_get_unchecked(r->m->hdr, SLICE_LIT(UNFINISHED_LEVEL_HEADER), &level) &&
         slice_eq_str(level, UNFINISHED_LEVEL)) ||
        (p->hides_stored && (has_data || may_be_stored) && js_screen_denies_fit_in_headers(p->permissions)))
        add_deny_list_headers(r);
    if (p->hides_stored && has_data && may_be_stored) /* Consumers cannot check topics, so deny all MQTT. */
        add_request_header(r, UNFINISHED_DENIED_HEADER, SLICE_LIT("$MQTT.>"));
}

/* Adds the subscribe deny list to a message get whose reply this server may be unable to filter: one that a
 * stream may store, or that lacks the stored subject because of `no_hdr`. */
static void add_deny_headers_to_get(struct request *r)
{
    const struct targets_reading *read = find_parsed_body(r);
    if ((!slice_starts(r->m->reply, SLICE_LIT("_INBOX")) || (read != NULL && read->is_bare)) &&
        permissions_have_deny_for_user_data(r->publisher->permissions) &&
        js_screen_denies_fit_in_headers(r->publisher->permissions))
        add_deny_list_headers(r);
}

/* Returns false if the request must be dropped. */
static bool check_request_and_add_headers(struct request *r)
{
#define IS(name) slice_starts(r->call, SLICE_LIT(name))
    const bool pulls = r->call.len == 0 || IS(".CONSUMER.MSG.NEXT."),
               creates = IS(".CONSUMER.CREATE.") || IS(".CONSUMER.DURABLE.CREATE.");
    if ((pulls || creates) && permissions_have_grants(r->publisher->permissions))
        add_request_header(r, GRANTS_HEADER, SLICE_LIT("true"));
    if (pulls)
        add_client_headers_to_pull(r);
    else if (creates || IS(".STREAM.CREATE.") || IS(".STREAM.UPDATE."))
        record_dead_letter_permission(r, creates ? TARGETS_CALL_CONSUMER : TARGETS_CALL_CREATE);
    else if (r->publisher->hides_stored && (IS(".DIRECT.GET.") || IS(".STREAM.MSG.GET.")))
        add_deny_headers_to_get(r);
    else if (IS(".CONSUMER.REDRIVE.") || IS(".CONSUMER.RELEASE."))
        return may_redrive(r);
    return !IS(".STREAM.RESTORE.") || screen_restore(r);
}

bool js_screen(struct delivery *d, struct origin *from, struct account *a, const struct message *m,
               const struct delivery_publisher *p, uint32_t *takers)
{
    *takers = 0;
    if (from->from == FROM_CLIENT && p->permissions != NULL && slice_starts(m->subject, SLICE_LIT("$MQTT.")))
        return mqtt_hooks.queues.forbids(p->permissions, m->subject);
    const slice call = api_guard_strip_js_api_prefix(m->subject);
    /* A request that was imported into the system account was already checked in its own account. */
    if (a->system ||
        (call.len == 0 && !(targets_ack_is_pull(m->data) && slice_starts(m->subject, SLICE_LIT("$JS.ACK.")))))
        return false;
    struct request r = {d, from, a, m, p, call, {.grow = array_grow_out}};
    const bool passes = check_request_and_add_headers(&r), is_marked = r.hdr.len > 0;
    if (passes && is_marked)
        *takers = publish_with_added_headers(&r);
    free(r.hdr.ptr);
    return !passes || is_marked;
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
    SCOPED_OUT checked = js_out();
    js_requester_checked(requester, account, &checked);
    slice value = codec_out_ok(&checked) ? codec_out_slice(&checked) : SLICE_EMPTY;
    return (slice_eq(value, to) && !slice_eq(value, REFUSED)) || refuse(f, to, value);
}

/* Checks a backup's consumer against one publisher's permissions, as request_guard.c does for a new one. */
static bool may_publisher_restore_consumer(struct delivery *d, struct account *a, slice publisher,
                                           const struct consumer_config *c, struct js_failure *f)
{
    const struct consumer_settings s = consumer_settings_of(c);
    struct publisher read = {};
    const bool is_read = js_document_read(&publisher_table, &read, publisher, false, f);
    const struct claim_permissions lists = {.publish = {read.publish.allow, read.publish.deny},
                                            .subscribe = {read.subscribe.allow, read.subscribe.deny}};
    bool is_unrestricted;
    struct permissions *p = claimed_permissions(&lists, CALLOUT_ELSEWHERE, 0, &is_unrestricted);
    struct targets_check check = {.delivery = d,
                                  .principal = &(struct principal){.account = a},
                                  .permissions = p,
                                  .share = account_share(a),
                                  .targets = TARGETS_DEFAULT,
                                  .skips_peers = true};
    const struct delivery_publisher by_lists = {.permissions = p, .allows = may_publish, .ctx = p};
    const bool allowed =
        is_read && (p != NULL || is_unrestricted || js_fail(f, JS_ERR_INSUFFICIENT_RESOURCES)) &&
        (s.dead_letter.len == 0 || publisher_may_use(&by_lists, a, &s) ||
         refuse(f, s.dead_letter, publisher)) &&
        (read.delivers == DELIVERS_ANYWHERE ||
         targets_user_may_deliver_to(&check, "a consumer of the backup delivers to", c->deliver_subject,
                                     c->deliver_group, read.delivers == DELIVERS_UNLESS_DENIED) ||
         js_fail_text(f, JS_ERR_CONSUMER_INVALID_POLICY, "%s", check.refusal));
    permissions_unref(p);
    js_document_free(&publisher_table, &read);
    return allowed;
}

bool js_screen_allows_restore(slice requester, struct delivery *d, struct account *a,
                              const struct consumer_config *c, struct js_failure *f)
{
    const slice to = consumer_settings_of(c).dead_letter;
    if (to.len == 0 && c->deliver_subject.len == 0)
        return true;
    SCOPED_OUT checked = js_out();
    js_requester_checked(requester, a->name, &checked);
    uint8_t *room = must_malloc(CHECKED_MAX);
    bool allowed = codec_out_ok(&checked) || js_fail(f, JS_ERR_INSUFFICIENT_RESOURCES);
    const slice value = allowed ? codec_out_slice(&checked) : SLICE_EMPTY,
                list = read_permissions(value, room);
    struct codec_json json;
    struct codec_json_token token;
    codec_json_init(&json, list);
    enum codec_json_event e = codec_json_next(&json, &token);
    for (slice publisher; allowed && (e = codec_json_next(&json, &token)) == CODEC_JSON_OBJECT &&
                          codec_json_skip(&json, e, &token, &publisher);)
        allowed = may_publisher_restore_consumer(d, a, publisher, c, f);
    /* If the request carries no permissions of its publisher (`list` is empty), a deliver subject is allowed
     * but a dead-letter subject is not. If `list` is invalid, neither is allowed. */
    if (allowed && e != CODEC_JSON_ARRAY_END && (to.len > 0 || list.len > 0))
        allowed = refuse(f, to, value);
    free(room);
    return allowed;
}
