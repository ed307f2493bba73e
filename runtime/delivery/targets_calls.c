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

/* Returns the table's row for the API request with whose name the text begins, or NULL. */
static const struct call_row *find_request_row(slice text, bool with_gets)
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

/* Returns the subject from the first API request name on, such as ".STREAM.CREATE.S", or an empty slice. */
static slice find_request_name(slice subject, bool with_gets)
{
    if (subject.len == 0 || memchr(subject.ptr, 'E', subject.len) == NULL)
        return SLICE_EMPTY;
    for (size_t at = 1; at < subject.len; at++) {
        if (subject.ptr[at] == '.' && find_request_row(slice_from(subject, at), with_gets) != NULL)
            return slice_from(subject, at);
    }
    return SLICE_EMPTY;
}

/* An API request, with the subject on which the API receives it. */
struct found {
    slice call;             /* the end of its subject, such as ".STREAM.CREATE.S" */
    struct codec_out *copy; /* holds `call` if it has passed an import; NULL: the caller needs no text */
    bool with_gets;         /* input: gets and pulls count as API requests too */
    bool is_imported, is_uncertain;
};

static bool is_checked_api_request(void *found, struct account *, slice subject)
{
    struct found *f = found;
    const slice call = api_guard_request_suffix(subject);
    if (find_request_row(call, f->with_gets) == NULL)
        return false;
    if (f->copy != NULL) {
        codec_out_put(f->copy, call);
        f->call = codec_out_slice(f->copy);
    }
    return true;
}

static bool goes_to_leaf(struct delivery *d, struct account *a, slice subject)
{
    bool found = false;
    d->depth++; /* The match of the current message must stay valid. */
    const struct sublist_result *r = delivery_match(d, a, subject);
    for (uint32_t i = 0; !found && i < r->plain_count; i++)
        found = delivery_is_beyond_leaf(r->plain[i]);
    d->depth--;
    return found;
}

/* Returns whether the subject leads to an API request, and fills in *f. If the imports cannot be followed to
 * their end, it returns true with an empty f->call. */
static bool find_api_request(struct delivery *d, struct account *a, slice subject, struct found *f)
{
    const struct share *share = account_share(a);
    subject = reply_prefix_strip(subject);
    const slice call = api_guard_request_suffix(subject);
    if (call.len > 0 && find_request_row(call, f->with_gets) != NULL) {
        f->call = call;
        return true;
    }
    f->is_imported = share != NULL && share_may_match_service_import(share, subject) &&
                     api_guard_can_reach_goal_subject(d, a, subject, is_checked_api_request, f);
    if (f->is_imported)
        return true;
    if (targets_is_jetstream_subject(subject) && (call.len > 0 || targets_is_server_reply_subject(subject)))
        return false;
    f->call = find_request_name(subject, f->with_gets);
    f->is_uncertain = true;
    return f->call.len > 0 && goes_to_leaf(d, a, subject);
}

bool targets_leads_to_api_request(struct delivery *d, const struct principal *p, slice subject)
{
    return find_api_request(d, p->account, subject, &(struct found){.with_gets = p->denies_reading});
}

/* Returns the subject without the call, or an empty slice if a mapping or import has renamed the call. */
static slice prefix_of(slice subject, slice call)
{
    subject = reply_prefix_strip(subject);
    const size_t len = subject.len > call.len ? subject.len - call.len : 0;
    return slice_first(subject, slice_eq(slice_from(subject, len), call) ? len : 0);
}

bool targets_go_to_other_account(const struct share *share, slice subject)
{
    for (size_t i = 0; share != NULL && i < share->service_count; i++) {
        const struct service_import *import = &share->services[i];
        if (!import->exporter->account->system && codec_subject_matches(import->local, subject))
            return true;
    }
    return false;
}

/* The server that restores a backup checks its consumers against a record of the user's lists, and no import
 * carries that record. */
static bool may_restore_through_import(struct targets_check *c, const struct targets_call *call,
                                       const struct message *m)
{
    const bool is_unrecorded = call->is_uncertain
                                   ? memchr(slice_ptr(m->data), '{', m->data.len) != NULL
                                   : targets_go_to_other_account(c->share, reply_prefix_strip(m->subject));
    return c->targets != TARGETS_DEFAULT || !is_unrecorded || targets_user_is_stream_admin(c, call) ||
           targets_refuse(c, "request", m->subject,
                          "hardening.check_targets: the consumers of a backup cannot be checked through an "
                          "import, so it needs \"STREAM.RESTORE.*\" under the import's prefix in publish");
}

static bool judge(struct targets_check *c, const struct message *m, const struct found *f)
{
    const struct call_row *row = find_request_row(f->call, f->with_gets);
    if (row == NULL)
        return targets_refuse(c, "request", m->subject, "its way to the JetStream API is too long");
    const slice prefix = prefix_of(m->subject, f->call);
    /* Grants are written with the local API prefix, but apply in any domain that the user reaches. */
    struct targets_call call = {.kind = row->kind,
                                .prefixes = {prefix, prefix_of(c->leaf_subject, f->call),
                                             permissions_have_grants(c->permissions) ? API : SLICE_EMPTY},
                                .is_local = !f->is_imported && slice_eq(prefix, API),
                                .is_uncertain = f->is_uncertain};
    call.rest = slice_from(f->call, strlen(row->name));
    c->reply_type = row->reply_type;
    codec_subject_token(&call.rest, &call.stream);
    return c->delivery->host->judge_request(c, &call, m) &&
           (call.kind != TARGETS_CALL_RESTORE || may_restore_through_import(c, &call, m));
}

/* The ack subject does not tell the prefix of the consumer's API, so the request counts as a local one. */
static bool authorize_ack_next_as_pull(struct targets_check *c, const struct message *m, slice ack)
{
    enum { SHORT_ACK_TOKENS = 9 }; /* The long form has a domain and an account before the names. */
    struct targets_call call = {.kind = TARGETS_CALL_NEXT, .prefixes = {API}, .is_local = true};
    for (size_t i = codec_subject_scan(ack).tokens > SHORT_ACK_TOKENS ? 5 : 3; i > 0; i--)
        codec_subject_token(&ack, &call.stream);
    codec_subject_token(&ack, &call.rest);
    c->reply_type = NULL;
    return c->delivery->host->judge_request(c, &call, m);
}

bool targets_allow_request(struct targets_check *c, const struct message *m)
{
    SCOPED_OUT copy = MUST_OUT;
    struct found f = {.copy = &copy, .with_gets = c->principal->denies_reading && c->leaf_subject.len == 0};
    const slice subject = reply_prefix_strip(m->subject);
    const bool allowed =
        m->reply.len > 0 && targets_ack_is_pull(m->data) && slice_starts(subject, SLICE_LIT("$JS.ACK."))
            ? authorize_ack_next_as_pull(c, m, subject)
            : !find_api_request(c->delivery, c->principal->account, m->subject, &f) || judge(c, m, &f);
    c->is_answerable = !allowed && m->reply.len > 0;
    return allowed;
}

/* Returns whether `holds` is true of PREFIX + `call`, for one of the request's prefixes. */
static bool is_permitted_under_any_api_prefix(const struct targets_check *c,
                                              const struct targets_call *request, slice call,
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

bool targets_may_call_api(const struct targets_check *c, const struct targets_call *request, slice call)
{
    return is_permitted_under_any_api_prefix(c, request, call, permissions_publish_all);
}

/* Deny entries that protect only some streams do not count, so the user still administers the others. */
static bool is_allowed_for_any_stream_name(const struct permissions *p, slice pattern)
{
    return permissions_publish_allow_covers(p, pattern) && permissions_publish_some(p, pattern);
}

bool targets_user_is_stream_admin(const struct targets_check *c, const struct targets_call *call)
{
    return (is_permitted_under_any_api_prefix(c, call, SLICE_LIT(".STREAM.CREATE.*"),
                                              is_allowed_for_any_stream_name) &&
            is_permitted_under_any_api_prefix(c, call, SLICE_LIT(".STREAM.UPDATE.*"),
                                              is_allowed_for_any_stream_name)) ||
           (call->kind == TARGETS_CALL_RESTORE &&
            is_permitted_under_any_api_prefix(c, call, SLICE_LIT(".STREAM.RESTORE.*"),
                                              is_allowed_for_any_stream_name));
}

static bool is_pull(void *, struct account *, slice subject)
{
    return slice_starts(api_guard_request_suffix(subject), SLICE_LIT(NEXT));
}

/* An ack can also request the next message. */
bool targets_is_pull(const struct targets_check *c, slice subject)
{
    struct account *a = c->principal->account;
    subject = reply_prefix_strip(subject);
    return slice_starts(subject, SLICE_LIT("$JS.ACK.")) ||
           api_guard_can_reach_goal_subject(c->delivery, a, subject, is_pull, NULL) ||
           (memmem(subject.ptr, subject.len, NEXT, sizeof NEXT - 1) != NULL &&
            goes_to_leaf(c->delivery, a, subject));
}
