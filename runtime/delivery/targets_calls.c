/* Finds the requests to the JetStream API among a user's messages. */
#include "account/reply_prefix.h"
#include "delivery/targets_private.h"

#include <midge/subject.h>
#include <stdlib.h>

#define API  SLICE_LIT("$JS.API")
#define NEXT ".CONSUMER.MSG.NEXT."

#define TYPE(name) "io.nats.jetstream.api.v1." name "_response"

static const struct call_row {
    const char *name;
    enum targets_call_kind kind;
    const char *reply_type;
} calls[] = {{".DIRECT.GET.", TARGETS_CALL_DIRECT_GET, NULL},
             {NEXT, TARGETS_CALL_PULL, NULL},
             {".STREAM.MSG.GET.", TARGETS_CALL_GET, TYPE("stream_msg_get")},
             {".CONSUMER.CREATE.", TARGETS_CALL_CONSUMER, TYPE("consumer_create")},
             {".CONSUMER.DURABLE.CREATE.", TARGETS_CALL_CONSUMER, TYPE("consumer_create")},
             {".STREAM.CREATE.", TARGETS_CALL_CREATE, TYPE("stream_create")},
             {".STREAM.UPDATE.", TARGETS_CALL_UPDATE, TYPE("stream_update")},
             {".STREAM.SNAPSHOT.", TARGETS_CALL_SNAPSHOT, TYPE("stream_snapshot")},
             {".STREAM.RESTORE.", TARGETS_CALL_RESTORE, TYPE("stream_restore")}};
enum { READING_CALLS = 3 }; /* the number of rows at the start of the table that are gets and pulls */

/* Returns the row for the API request that `text` begins with, such as ".STREAM.CREATE.", or NULL. */
static const struct call_row *find_api_call_table_row(slice text, bool with_gets)
{
    if (!with_gets && !slice_starts(text, SLICE_LIT(".STREAM.")) &&
        (!slice_starts(text, SLICE_LIT(".CONSUMER.")) || slice_starts(text, SLICE_LIT(NEXT))))
        return NULL;
    for (size_t i = with_gets ? 0 : READING_CALLS; i < countof(calls); i++) {
        if (slice_starts(text, slice_str(calls[i].name)))
            return &calls[i];
    }
    return NULL;
}

/* Returns the end of the subject if it names an API request, such as ".STREAM.CREATE.S", or else nothing. */
static slice find_request_name(slice subject, bool with_gets)
{
    if (subject.len == 0 || memchr(subject.ptr, 'E', subject.len) == NULL)
        return SLICE_EMPTY;
    for (size_t at = 1; at < subject.len; at++) {
        if (subject.ptr[at] == '.' && find_api_call_table_row(slice_from(subject, at), with_gets) != NULL)
            return slice_from(subject, at);
    }
    return SLICE_EMPTY;
}

/* The JetStream API request that a subject leads to, as find_api_request reports it. */
struct found {
    slice call;             /* the subject's end as the API sees it, such as ".STREAM.CREATE.S" */
    struct codec_out *copy; /* the buffer for an imported request's `call`; NULL: `call` is not needed */
    bool with_gets;         /* input: gets and pulls count as API requests too */
    bool is_imported, is_uncertain;
};

static bool record_subject_if_api_request(void *found, struct account *, slice subject)
{
    struct found *f = found;
    const slice call = api_guard_strip_js_api_prefix(subject);
    if (find_api_call_table_row(call, f->with_gets) == NULL)
        return false;
    if (f->copy != NULL) {
        codec_out_put(f->copy, call);
        f->call = codec_out_slice(f->copy);
    }
    return true;
}

static bool has_subscriber_on_leaf_node(struct delivery *d, struct account *a, slice subject)
{
    bool found = false;
    d->depth++; /* Keep the current message's sublist result valid. */
    const struct sublist_result *r = delivery_match(d, a, subject);
    for (uint32_t i = 0; !found && i < r->plain_count; i++)
        found = delivery_is_sub_on_leaf_node(r->plain[i]);
    d->depth--;
    return found;
}

/* Returns whether the subject leads to an API request, and fills in *f. If the imports cannot be followed to
 * their end, it returns true with an empty f->call. */
static bool find_api_request(struct delivery *d, struct account *a, slice subject, struct found *f)
{
    const struct share *share = account_share(a);
    subject = reply_prefix_strip(subject);
    const slice call = api_guard_strip_js_api_prefix(subject);
    if (call.len > 0 && find_api_call_table_row(call, f->with_gets) != NULL) {
        f->call = call;
        return true;
    }
    f->is_imported = share != NULL && share_may_match_service_import(share, subject) &&
                     api_guard_import_path_has_match(d, a, subject, record_subject_if_api_request, f);
    if (f->is_imported)
        return true;
    if (targets_is_jetstream_subject(subject) && (call.len > 0 || targets_is_server_reply_subject(subject)))
        return false;
    f->call = find_request_name(subject, f->with_gets);
    f->is_uncertain = true;
    return f->call.len > 0 && has_subscriber_on_leaf_node(d, a, subject);
}

bool targets_does_subject_reach_api(struct delivery *d, const struct principal *p, slice subject)
{
    return find_api_request(d, p->account, subject, &(struct found){.with_gets = p->denies_reading});
}

/* Returns the part of `subject` before the suffix `call`, or an empty slice if it does not end in `call`. */
static slice api_prefix_of_subject(slice subject, slice call)
{
    subject = reply_prefix_strip(subject);
    const size_t len = subject.len > call.len ? subject.len - call.len : 0;
    return slice_first(subject, slice_eq(slice_from(subject, len), call) ? len : 0);
}

bool targets_is_imported_service(const struct share *share, slice subject)
{
    for (size_t i = 0; share != NULL && i < share->service_count; i++) {
        const struct service_import *import = &share->services[i];
        if (!import->exporter->account->system && codec_subject_matches(import->local, subject))
            return true;
    }
    return false;
}

/* A restore checks the backup's consumers against the user's permissions, which an import does not pass on.
 * So by default only a stream admin may restore through an import. */
static bool may_restore_through_import(struct targets_check *c, const struct targets_call *call,
                                       const struct message *m)
{
    const bool is_unrecorded = call->is_uncertain
                                   ? memchr(slice_ptr(m->data), '{', m->data.len) != NULL
                                   : targets_is_imported_service(c->share, reply_prefix_strip(m->subject));
    return c->targets != TARGETS_DEFAULT || !is_unrecorded || targets_user_is_stream_admin(c, call) ||
           targets_refuse(c, "request", m->subject,
                          "hardening.check_targets: the consumers of a backup cannot be checked through an "
                          "import, so it needs \"STREAM.RESTORE.*\" under the import's prefix in publish");
}

static bool authorize_api_request(struct targets_check *c, const struct message *m, const struct found *f)
{
    const struct call_row *row = find_api_call_table_row(f->call, f->with_gets);
    if (row == NULL)
        return targets_refuse(c, "request", m->subject, "its way to the JetStream API is too long");
    const slice prefix = api_prefix_of_subject(m->subject, f->call);
    /* Grants are written with the local API prefix, but apply in any domain that the user reaches. */
    struct targets_call call = {.kind = row->kind,
                                .prefixes = {prefix, api_prefix_of_subject(c->leaf_subject, f->call),
                                             permissions_have_grants(c->permissions) ? API : SLICE_EMPTY},
                                .is_local = !f->is_imported && slice_eq(prefix, API),
                                .is_uncertain = f->is_uncertain};
    call.rest = slice_from(f->call, strlen(row->name));
    c->reply_type = row->reply_type;
    codec_subject_token(&call.rest, &call.stream);
    return c->delivery->host->judge_request(c, &call, m) &&
           (call.kind != TARGETS_CALL_RESTORE || may_restore_through_import(c, &call, m));
}

/* An ack subject does not show the consumer's API prefix, so the pull is checked against "$JS.API". */
static bool may_pull_via_ack_subject(struct targets_check *c, const struct message *m, slice ack)
{
    enum { SHORT_ACK_TOKENS = 9 }; /* The long form has a domain and an account before the names. */
    struct targets_call call = {.kind = TARGETS_CALL_NEXT, .prefixes = {API}, .is_local = true};
    for (size_t i = codec_subject_scan(ack).tokens > SHORT_ACK_TOKENS ? 5 : 3; i > 0; i--)
        codec_subject_token(&ack, &call.stream);
    codec_subject_token(&ack, &call.rest);
    c->reply_type = NULL;
    return c->delivery->host->judge_request(c, &call, m);
}

bool targets_is_api_request_allowed(struct targets_check *c, const struct message *m)
{
    SCOPED_OUT copy = MUST_OUT;
    struct found f = {.copy = &copy, .with_gets = c->principal->denies_reading && c->leaf_subject.len == 0};
    const slice subject = reply_prefix_strip(m->subject);
    const bool allowed =
        m->reply.len > 0 && targets_ack_is_pull(m->data) && slice_starts(subject, SLICE_LIT("$JS.ACK."))
            ? may_pull_via_ack_subject(c, m, subject)
            : !find_api_request(c->delivery, c->principal->account, m->subject, &f) ||
                  authorize_api_request(c, m, &f);
    c->is_answerable = !allowed && m->reply.len > 0;
    return allowed;
}

/* Returns whether `holds` allows the subject PREFIX + `call` for any API prefix in `request`. */
static bool is_allowed_under_any_api_prefix(const struct targets_check *c, const struct targets_call *request,
                                            slice call,
                                            bool (*holds)(const struct permissions *, slice pattern))
{
    bool allowed = false;
    for (size_t i = 0; !allowed && i < countof(request->prefixes); i++) {
        SCOPED_OUT pattern = MUST_JOIN(request->prefixes[i], call);
        allowed = codec_subject_is_valid(codec_out_slice(&pattern)) &&
                  holds(c->permissions, codec_out_slice(&pattern));
    }
    return allowed;
}

bool targets_user_may_call_api(const struct targets_check *c, const struct targets_call *request, slice call)
{
    return is_allowed_under_any_api_prefix(c, request, call, permissions_publish_all);
}

/* A deny entry for only some streams is ignored, because the user still administers the others. */
static bool is_allowed_for_any_stream_name(const struct permissions *p, slice pattern)
{
    return permissions_publish_allow_covers(p, pattern) && permissions_may_publish_within(p, pattern);
}

bool targets_user_is_stream_admin(const struct targets_check *c, const struct targets_call *call)
{
    return (is_allowed_under_any_api_prefix(c, call, SLICE_LIT(".STREAM.CREATE.*"),
                                            is_allowed_for_any_stream_name) &&
            is_allowed_under_any_api_prefix(c, call, SLICE_LIT(".STREAM.UPDATE.*"),
                                            is_allowed_for_any_stream_name)) ||
           (call->kind == TARGETS_CALL_RESTORE &&
            is_allowed_under_any_api_prefix(c, call, SLICE_LIT(".STREAM.RESTORE.*"),
                                            is_allowed_for_any_stream_name));
}

static bool is_pull(void *, struct account *, slice subject)
{
    return slice_starts(api_guard_strip_js_api_prefix(subject), SLICE_LIT(NEXT));
}

/* An ack can also request the next message. */
bool targets_is_pull(const struct targets_check *c, slice subject)
{
    struct account *a = c->principal->account;
    subject = reply_prefix_strip(subject);
    return slice_starts(subject, SLICE_LIT("$JS.ACK.")) ||
           api_guard_import_path_has_match(c->delivery, a, subject, is_pull, NULL) ||
           (memmem(subject.ptr, subject.len, NEXT, sizeof NEXT - 1) != NULL &&
            has_subscriber_on_leaf_node(c->delivery, a, subject));
}
