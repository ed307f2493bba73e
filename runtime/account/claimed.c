#include "account/claimed.h"

#include "account/account_hashes.h"
#include "account/grants.h"
#include "base/must.h"
#include "identity/stamp_tags.h"
#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>

/* Notes a time at which the accounts must be described again, unless it has passed. */
static void note_next_change(struct claimed_world *w, int64_t time)
{
    if (time > w->now && (w->next == 0 || time < w->next))
        w->next = time;
}

/* ---- limits ---- */

/* Only -1 means "no limit". As in the Go server, a lower number admits nothing. */
static int64_t clamp(int64_t n)
{
    return n < -1 ? 0 : n > INT32_MAX ? INT32_MAX : n;
}

static int64_t positive_or_unlimited(int64_t n)
{
    return n > 0 ? n : -1;
}

/* Returns the account's JetStream limits. With tiered limits these are the R1 tier's, which a standalone
 * server uses. */
static const struct claim_jetstream *jetstream_of(const struct claim_account_limits *l)
{
    static const struct claim_jetstream none = {.memory = 0};
    if (l->tier_count == 0)
        return &l->jetstream;
    for (size_t i = 0; i < l->tier_count; i++) {
        if (slice_eq_str(l->tiers[i].name, "R1"))
            return &l->tiers[i].limits;
    }
    return &none;
}

/* JetStream is enabled if the plain limits or any tier allow memory or disk. */
static bool has_jetstream(const struct claim_account_limits *l)
{
    bool has = l->jetstream.memory != 0 || l->jetstream.disk != 0;
    for (size_t i = 0; i < l->tier_count; i++)
        has = has || l->tiers[i].limits.memory != 0 || l->tiers[i].limits.disk != 0;
    return has;
}

static void convert_limits(const struct account_claims *a, struct account_config *out)
{
    const struct claim_account_limits *l = &a->limits;
    const struct claim_jetstream *js = jetstream_of(l);
    out->limits = (struct account_limits){.connections = clamp(l->connections),
                                          .leafnodes = clamp(l->leafnodes),
                                          .subscriptions = clamp(l->subscriptions),
                                          .payload = clamp(l->payload)};
    out->jetstream = (struct account_jetstream){
        .enabled = has_jetstream(l),
        .max_memory = js->memory,
        .max_storage = js->disk,
        .max_streams = positive_or_unlimited(js->streams),
        .max_consumers = positive_or_unlimited(js->consumers),
        .max_ack_pending = positive_or_unlimited(js->max_ack_pending),
        .memory_max_stream_bytes = positive_or_unlimited(js->memory_max_stream),
        .storage_max_stream_bytes = positive_or_unlimited(js->disk_max_stream),
        .max_bytes_required = js->max_bytes_required,
        .owner_traffic = slice_eq_str(a->cluster_traffic, "owner"),
        .tiered = l->tier_count > 0 ? l : NULL,
    };
}

/* ---- exports ---- */

static enum share_response response_of(slice type)
{
    return slice_eq_str(type, "Stream")    ? SHARE_STREAM
           : slice_eq_str(type, "Chunked") ? SHARE_CHUNKED
                                           : SHARE_SINGLETON;
}

/* Replaces the account-hash placeholders in the subject. Returns an empty slice if one is unresolved. */
static slice resolve_placeholders(const struct claimed_world *w, slice subject, slice own, slice exporter)
{
    const struct hashed_accounts names = {.own = own, .exporter = exporter};
    return account_hashes_resolve(&subject, &names, w->arena) == NULL ? subject : SLICE_EMPTY;
}

static bool convert_exports(struct claimed_world *w, const struct account_claims *a,
                            struct account_config *out)
{
    const struct claim_export *e = a->exports.items;
    struct export_config *to = arena_array(w->arena, a->exports.count, sizeof *to);
    for (size_t i = 0; to != NULL && i < a->exports.count; i++) {
        const slice subject = resolve_placeholders(w, e[i].subject, out->name, SLICE_EMPTY);
        if (subject.len == 0)
            continue;
        to[out->export_count++] = (struct export_config){
            .service = e[i].type == CLAIM_SERVICE,
            .subject = subject,
            .token_position = (int64_t)e[i].token_position,
            .response = response_of(e[i].response_type),
            .threshold = e[i].response_threshold,
            .latency = e[i].has_latency,
            .latency_subject = e[i].latency.results,
            .latency_sampling = (int)e[i].latency.sampling,
            .allow_trace = e[i].allow_trace,
            .activation = e[i].token_required,
        };
    }
    out->exports = to;
    return to != NULL;
}

/* ---- activations ---- */

/* The same choice as share.c makes: the exact export, else the first that covers the subject. */
static const struct claim_export *export_of(const struct claimed_world *w, const struct jwt *exporter,
                                            enum claim_share type, slice subject)
{
    const struct claim_export *e = exporter->account.exports.items, *wider = NULL;
    for (size_t i = 0; i < exporter->account.exports.count; i++) {
        const slice exported = resolve_placeholders(w, e[i].subject, exporter->subject, SLICE_EMPTY);
        if (e[i].type != type || exported.len == 0)
            continue;
        if (slice_eq(exported, subject))
            return &e[i];
        if (wider == NULL && codec_subject_subset(subject, exported))
            wider = &e[i];
    }
    return wider;
}

static bool is_valid_activation(const struct claimed_world *w, const struct jwt *t,
                                const struct jwt *exporter, const struct claim_import *im, slice subject,
                                slice importer)
{
    const int64_t now = w->now;
    const struct claim_signer *signer;
    slice owner = t->activation.issuer_account.len > 0 ? t->activation.issuer_account : t->issuer;
    const struct claim_export *e = export_of(w, exporter, im->type, subject);
    return e != NULL && slice_eq(owner, exporter->subject) &&
           trust_account_key_has_signed(w->trust, exporter, t, &signer) && slice_eq(t->subject, importer) &&
           t->activation.kind == im->type && codec_subject_subset(subject, t->activation.subject) &&
           jwt_time_fault(t, now) == NULL && (t->expires == 0 || t->expires > now) &&
           !login_is_revoked(&e->revocations, importer, t->issued);
}

static bool is_activated(struct claimed_world *w, const struct jwt *importer, size_t i, slice subject)
{
    const struct claim_import *im = (const struct claim_import *)importer->account.imports.items + i;
    const struct jwt *exporter = im->token.len == 0 ? NULL : w->find(w->ctx, im->account);
    const struct jwt *t = exporter == NULL ? NULL : jwt_activation(importer, i);
    bool ok = t != NULL && is_valid_activation(w, t, exporter, im, subject, importer->subject);
    if (t != NULL)
        note_next_change(w, ok ? t->expires : t->not_before);
    return ok;
}

/* ---- imports ---- */

/* Converts one import. The deprecated field im->to is a prefix for a stream import, and the exporter's
 * subject for a service import. */
static void convert_import(const struct claim_import *im, struct import_config *to)
{
    bool service = im->type == CLAIM_SERVICE;
    *to = (struct import_config){.service = service,
                                 .account = im->account,
                                 .subject = im->subject,
                                 .to = im->local_subject,
                                 .share = im->share,
                                 .allow_trace = im->allow_trace};
    if (im->to.len > 0 && service) {
        to->subject = im->to;
        to->to = im->subject;
    } else if (im->to.len > 0) {
        to->prefix = im->to;
    }
}

static bool convert_imports(struct claimed_world *w, const struct jwt *t, struct account_config *out)
{
    const struct claim_import *im = t->account.imports.items;
    size_t count = t->account.imports.count;
    struct import_config *to = arena_array(w->arena, count, sizeof *to);
    for (size_t i = 0; to != NULL && i < count; i++) {
        struct import_config *c = &to[out->import_count];
        convert_import(&im[i], c);
        if (import_resolve_hashes(c, t->subject, w->arena) != NULL)
            continue;
        c->activated = is_activated(w, t, i, c->subject);
        out->import_count++;
    }
    out->imports = to;
    return to != NULL;
}

/* ---- mappings ---- */

/* A subject with an unresolved account-hash placeholder becomes empty, which mapping_check refuses. */
static bool convert_mapping(struct claimed_world *w, slice account, const struct claim_mapping *m,
                            struct mapping_config *to)
{
    const struct claim_target *t = m->targets.items;
    struct mapping_destination *list = arena_array(w->arena, m->targets.count, sizeof *list);
    for (size_t i = 0; list != NULL && i < m->targets.count; i++)
        list[i] = (struct mapping_destination){
            .subject = resolve_placeholders(w, t[i].subject, account, SLICE_EMPTY),
            .weight = t[i].weight == 0 ? 100 : (int)t[i].weight,
            .cluster = t[i].cluster,
        };
    *to = (struct mapping_config){.source = resolve_placeholders(w, m->subject, account, SLICE_EMPTY),
                                  .destinations = list,
                                  .count = m->targets.count};
    return list != NULL;
}

/* Converts the mappings and skips the invalid ones. Returns false on allocation failure. */
static bool convert_mappings(struct claimed_world *w, const struct account_claims *a,
                             struct account_config *out)
{
    char err[MAPPING_ERROR_MAX];
    struct mapping_config *to = arena_array(w->arena, a->mapping_count, sizeof *to);
    if (to == NULL)
        return false;
    for (size_t i = 0; i < a->mapping_count; i++) {
        if (!convert_mapping(w, out->name, &a->mappings[i], &to[out->mapping_count]))
            return false;
        out->mapping_count += mapping_check(&to[out->mapping_count], err, sizeof err);
    }
    out->mappings = to;
    return true;
}

bool claimed_mappings_check(const struct jwt *t, char err[MAPPING_ERROR_MAX])
{
    struct claimed_world w = {.arena = arena_new(0)};
    struct mapping_config m;
    bool ok = w.arena != NULL;
    snprintf(err, MAPPING_ERROR_MAX, "out of memory");
    for (size_t i = 0; ok && i < t->account.mapping_count; i++)
        ok = convert_mapping(&w, t->subject, &t->account.mappings[i], &m) &&
             mapping_check(&m, err, MAPPING_ERROR_MAX);
    arena_free(w.arena);
    return ok;
}

static bool read_stamp_tags(struct claimed_world *w, const struct jwt *t, struct account_config *out)
{
    slice *subjects = arena_array(w->arena, t->tags.count + 1, sizeof *subjects);
    out->stamped = (struct stamped_subjects){.subjects = subjects, .ignores_case = true};
    for (size_t i = 0; subjects != NULL && i < t->tags.count; i++)
        out->stamped.count +=
            stamp_parse_subject_from_jwt_tag(t->tags.items[i], &subjects[out->stamped.count]);
    return subjects != NULL;
}

bool claimed_account(struct claimed_world *w, struct jwt *t, struct account_config *out)
{
    *out = (struct account_config){.name = t->subject, .nkey = t->subject, .claims = t};
    convert_limits(&t->account, out);
    if (!read_stamp_tags(w, t, out))
        return false;
    if (t->account.has_trace && codec_subject_is_destination(t->account.trace.destination)) {
        int64_t sampling = t->account.trace.sampling;
        out->trace_dest = t->account.trace.destination;
        out->trace_sampling = sampling < 1 || sampling > 100 ? 100 : (int)sampling;
    }
    /* The streams and consumers of an expired account go on, so it must not share subjects until its renewal.
     */
    if (t->expires > 0 && t->expires <= w->now)
        return convert_mappings(w, &t->account, out);
    if (t->account.exports.count + t->account.imports.count > 0)
        note_next_change(w, t->expires);
    return convert_exports(w, &t->account, out) && convert_imports(w, t, out) &&
           convert_mappings(w, &t->account, out);
}

/* ---- permissions ---- */

static struct permission_entry entry_of(slice text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] == ' ')
            return (struct permission_entry){slice_first(text, i), slice_from(text, i + 1)};
    }
    return (struct permission_entry){text, SLICE_EMPTY};
}

static struct permission_list list_of(const struct codec_json_strings *texts, struct permission_entry **room)
{
    struct permission_entry *items = *room;
    for (size_t i = 0; i < texts->count; i++)
        items[i] = entry_of(texts->items[i]);
    *room += texts->count;
    return (struct permission_list){items, texts->count};
}

/* Some JWT libraries write an empty allow list for a missing one. As in the Go server, an empty list
 * therefore denies everything only if it is for publishing and there is also a deny rule. */
static struct permission_rules convert_permission_rules(const struct claim_rules *r,
                                                        struct permission_entry **room)
{
    bool any = r->allow.count + r->deny.count > 0;
    return (struct permission_rules){.allow = list_of(&r->allow, room),
                                     .deny = list_of(&r->deny, room),
                                     .restricted = any && r->allow.items != NULL};
}

static size_t count_rules(const struct claim_permissions *p)
{
    return p->publish.allow.count + p->publish.deny.count + p->subscribe.allow.count +
           p->subscribe.deny.count;
}

bool claimed_has_rules(const struct claim_permissions *p)
{
    return count_rules(p) > 0 || p->has_responses;
}

enum callout_role claimed_callout_role(const struct account_claims *a, slice user)
{
    for (size_t i = 0; i < a->callout.users.count; i++) {
        if (slice_eq(a->callout.users.items[i], user))
            return CALLOUT_SERVICE;
    }
    return a->callout.users.count > 0 ? CALLOUT_GUEST : CALLOUT_ELSEWHERE;
}

struct permissions *claimed_permissions(const struct claim_permissions *p, enum callout_role role,
                                        uint64_t seed, bool *none)
{
    *none = !claimed_has_rules(p) && role == CALLOUT_ELSEWHERE;
    if (*none)
        return NULL;
    struct permission_entry *items = must_calloc(count_rules(p) + 1, sizeof *items), *room = items;
    struct permissions_config config = {.seed = seed, .responses = p->has_responses};
    config.publish = convert_permission_rules(&p->publish, &room);
    config.subscribe = convert_permission_rules(&p->subscribe, &room);
    config.subscribe.restricted = false;
    config.max_responses = p->responses.max;
    config.response_ns = p->responses.ttl;
    void *deny = callout_add_deny_entries(&config, role);
    struct permissions *made = permissions_new(&config, NULL);
    free(deny);
    free(items);
    return made;
}

void claimed_mark_grants(struct permissions *p, const struct jwt *user)
{
    for (size_t i = 0; p != NULL && i < user->tags.count; i++) {
        if (slice_eq_str(user->tags.items[i], GRANTS_TAG))
            permissions_mark_grants(p);
    }
}
