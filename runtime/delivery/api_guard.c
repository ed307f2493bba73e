#include "delivery/api_guard.h"

#include "account/mapping.h"
#include "account/reply_prefix.h"
#include "base/log.h"
#include "delivery/import_private.h"

#include <midge/subject.h>

enum {
    STEPS_MAX = 256, /* the most subjects that one search visits; a longer search assumes a match */
    LOGGED_MAX = 200 /* bytes of a subject */
};

slice api_guard_strip_js_api_prefix(slice subject)
{
    const slice api = SLICE_LIT(".API."), whole = reply_prefix_strip(subject), rest = slice_from(whole, 3);
    /* The third token of an ack or of flow control is a stream or a domain, which may be named API. */
    if (!slice_starts(whole, SLICE_LIT("$JS.")) || slice_starts(rest, SLICE_LIT(".ACK.")) ||
        slice_starts(rest, SLICE_LIT(".FC.")))
        return SLICE_EMPTY;
    const uint8_t *dot = memchr(rest.ptr + 1, '.', rest.len - 1);
    const slice after = slice_from(rest, dot != NULL ? (size_t)(dot - rest.ptr) : rest.len);
    if (slice_starts(after, api) && !slice_starts(after, SLICE_LIT(".API.$KV.")) &&
        !slice_starts(after, SLICE_LIT(".API.$OBJ.")))
        return slice_from(after, api.len - 1); /* The form $JS.<domain>.API, even for a domain named API. */
    return slice_starts(rest, api) ? after : SLICE_EMPTY;
}

/* ---- where a subject leads ---- */

struct search {
    unsigned budget;
    bool (*is_goal)(void *ctx, struct account *, slice subject);
    void *ctx;
};

/* A subject's arrival in an account. Each takes one level of the loop's scratch memory, as a publish does. */
struct arrival {
    struct delivery *delivery;
    struct account *account;
    const struct import_step *steps;
    struct search *search;
};

static bool finds_no_match_from_subject(struct arrival *, const struct share *, slice subject);

static bool has_passed_export(const struct import_step *s, const struct service_import *im)
{
    while (s != NULL && s->export != im->export)
        s = s->before;
    return s != NULL;
}

/* Follows the subject through `sub` if that is a service import. Returns false if it leads to a subject that
 * search.is_goal accepts, or the search cannot be completed. DELIVERY_DEPTH_MAX bounds the recursion. */
static bool finds_no_match_via_import(const struct arrival *at, const struct sub *sub, slice subject)
{
    struct delivery *d = at->delivery;
    const struct service_import *im = (const struct service_import *)sub->target;
    if (delivery_kind(sub) != DELIVERY_SERVICE_IMPORT ||
        (sub->flags & (IMPORT_SUB_ANSWERS | IMPORT_SUB_MAPPED)) != 0 || has_passed_export(at->steps, im))
        return true;
    const struct import_step step = {im, im->export, at->steps};
    const slice there = import_exporter_subject(im, subject, &d->levels[d->depth].subject);
    return there.len > 0 &&
           finds_no_match_from_subject(&(struct arrival){d, im->exporter->account, &step, at->search},
                                       im->exporter, there);
}

static bool finds_no_match_after_mapping(void *arrival, slice subject)
{
    const struct arrival *at = arrival;
    struct delivery *d = at->delivery;
    struct search *s = at->search;
    if (s->budget == 0 || s->is_goal(s->ctx, at->account, subject))
        return false;
    s->budget--;
    if (d->depth + 1 == DELIVERY_DEPTH_MAX) /* No publish gets further. */
        return true;
    bool stays = true;
    d->depth++;
    const struct sublist_result *r = delivery_match(d, at->account, subject);
    for (uint32_t i = 0; stays && i < r->plain_count; i++)
        stays = finds_no_match_via_import(at, r->plain[i], subject);
    d->depth--;
    return stays;
}

static bool finds_no_match_from_subject(struct arrival *at, const struct share *share, slice subject)
{
    bool is_mapped = share != NULL && share->mappings != NULL &&
                     account_mappings_kind(share->mappings, subject) != MAPPING_KEEPS;
    return is_mapped ? account_mappings_all(share->mappings, subject, finds_no_match_after_mapping, at)
                     : finds_no_match_after_mapping(at, subject);
}

/* Returns true if the first byte shows that neither the API, a mapping nor an import takes the subject. */
static bool is_plainly_local(const struct share *share, slice subject)
{
    if (subject.len == 0 || subject.ptr[0] == '$' || subject.ptr[0] == '*' || subject.ptr[0] == '>' ||
        slice_starts(subject, SLICE_LIT("_GR_.")))
        return false;
    return share == NULL || (share->mappings == NULL && !share_may_match_service_import(share, subject));
}

bool api_guard_first_byte_rules_out_api(const struct account *a, uint8_t initial)
{
    return initial != '_' && is_plainly_local(account_share(a), slice_make(&initial, 1));
}

static bool is_jetstream_api_subject(void *, struct account *, slice subject)
{
    return api_guard_is_call(subject);
}

bool api_guard_follow(struct delivery *d, struct account *a, slice subject)
{
    if (is_plainly_local(account_share(a), subject))
        return false;
    struct search search = {.budget = STEPS_MAX, .is_goal = is_jetstream_api_subject};
    subject = reply_prefix_strip(subject);
    /* The subject itself is checked too, because the server's own replies are not mapped. So a mapping away
     * from the API does not make it safe. */
    return api_guard_is_call(subject) ||
           !finds_no_match_from_subject(&(struct arrival){d, a, NULL, &search}, account_share(a), subject);
}

bool api_guard_import_path_has_match(struct delivery *d, struct account *a, slice subject,
                                     bool (*is_goal)(void *ctx, struct account *, slice subject), void *ctx)
{
    struct search search = {STEPS_MAX, is_goal, ctx};
    return !finds_no_match_after_mapping(&(struct arrival){d, a, NULL, &search}, subject);
}

/* ---- messages that are not requests ---- */

bool api_guard_withhold_call(struct delivery *d, struct account *a, slice subject)
{
    if (!api_guard_is_call(subject))
        return false;
    d->kept_from_api++;
    atomic_fetch_add_explicit(&a->cells[d->slot].withheld, 1, memory_order_relaxed);
    if (d->host->log != NULL)
        log_limited_key(
            d->host->log, LOG_WRN, a->name,
            "Withheld a message on \"%.*s\" in account \"%.*s\": the JetStream API takes no reply, "
            "delivery or republished message",
            LOG_SLICE(slice_first(subject, LOGGED_MAX)), LOG_SLICE(a->name));
    return true;
}

bool api_guard_needs_mark(const struct origin *from, const struct message *m)
{
    static const char *const servers_own[] = {"$NRG.", "$JSC.",      "$SYS.",        "$MQTT.",
                                              "_GR_.", "$JS.EVENT.", "$JS.ACK.$MQTT"};
    /* A consumer's delivery needs no mark, because its ack reply subject identifies it. */
    bool needs = api_guard_is_unrequested(from) && !api_guard_is_inbox(m->subject) &&
                 !slice_starts(m->reply, SLICE_LIT("$JS.ACK."));
    for (size_t i = 0; needs && i < countof(servers_own); i++)
        needs = !slice_starts(m->subject, slice_str(servers_own[i]));
    return needs;
}
