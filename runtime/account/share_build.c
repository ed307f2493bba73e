/* Builds the table of exports and imports from the accounts' configuration. The order is the Go server's:
 * stream exports, service exports, stream imports, service imports. So an import finds every export, and a
 * cycle is reported for the import that closes it. */
#include "account/accounts.h"
#include "account/name_index_private.h"
#include "account/share.h"
#include "base/arena.h"
#include "base/array.h"
#include "base/letter_case.h"
#include "interest/subject_set.h"
#include "base/duration.h"
#include "base/must.h"
#include "base/name_escape.h"
#include "interest/transform.h"
#include <midge/quote.h>
#include <midge/subject.h>
#include <stdlib.h>

enum {
    CYCLE_DEPTH_MAX = 1024, /* accounts that a search for cycles looks into */
    SYSTEM_SERVICES = 5,    /* The number of services that each account may import from the system account. */
    SYSTEM_EXPORTS = 5,
    SHOWN_MAX = 500, /* The most bytes of a name that an error text shows. */
};

struct builder {
    const struct sharing_config *cfg;
    struct sharing *table;
    struct arena *arena;
    struct name_index names; /* of the accounts */
    uint32_t *visited;       /* For each account, the number of the last cycle search that visited it. */
    uint32_t search;
    size_t visited_count;
    bool failed;
};

/* ---- faults ---- */

static const char *quoted(struct builder *b, slice name)
{
    size_t room = 4 * SHOWN_MAX + 3;
    uint8_t *text = arena_alloc(b->arena, room);
    struct codec_out out = codec_out_on(text, text == NULL ? 0 : room - 1);
    codec_quote(&out, slice_first(name, SHOWN_MAX));
    return text != NULL && codec_out_ok(&out) ? (const char *)text : "\"\"";
}

__attribute__((format(printf, 2, 3))) static void fault(struct builder *b, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    slice text = arena_vprintf(b->arena, fmt, args);
    va_end(args);
    b->failed = b->failed || !b->cfg->lenient || text.len == 0;
    b->cfg->fault(b->cfg->ctx, text.len == 0 ? "out of memory" : (const char *)text.ptr);
}

static struct share *find(struct builder *b, slice name)
{
    const struct name_entry *e = name_index_at(&b->names, name);
    return e != NULL ? &b->table->shares[e->at] : NULL;
}

/* ---- exports ---- */

/* Appends the configured importers to the export's approved accounts, and reports those that do not exist.
 * Returns false on allocation failure. */
static bool add_approved_accounts(struct builder *b, struct share_export *e, const struct export_config *c)
{
    slice *names = arena_array(b->arena, e->approved_count + c->account_count, sizeof *names);
    size_t n = e->approved_count;
    e->has_empty_list |= c->accounts != NULL && c->account_count == 0;
    if (c->accounts == NULL || c->account_count == 0 || names == NULL)
        return names != NULL;
    if (n > 0)
        memcpy(names, e->approved, n * sizeof *names);
    for (size_t i = 0; i < c->account_count; i++) {
        const struct share *to = find(b, c->accounts[i]);
        e->closed = e->closed || (to == NULL && b->cfg->lenient);
        if (to == NULL)
            fault(b, "%s account not defined for %s export", quoted(b, c->accounts[i]),
                  c->service ? "service" : "stream");
        else
            names[n++] = to->name;
    }
    e->approved = names;
    e->approved_count = n;
    return true;
}

static bool is_star_at(slice subject, int64_t position)
{
    slice rest = subject, token;
    while (codec_subject_token(&rest, &token)) {
        if (--position == 0)
            return slice_eq_str(token, "*");
    }
    return false;
}

/* Returns the existing export of this subject, or a new slot. A second export of one subject adds to the
 * first. */
static struct share_export *find_or_add_export(struct share_export *list, size_t *count, slice subject)
{
    for (size_t i = 0; i < *count; i++) {
        if (slice_eq(list[i].subject, subject))
            return &list[i];
    }
    return &list[(*count)++];
}

static const char *latency_fault(const struct share *s, const struct share_export *e,
                                 const struct export_config *c)
{
    if (!codec_subject_is_destination(c->latency_subject) || share_service(s, c->latency_subject) != NULL)
        return "invalid publish subject"; /* The latency results must not go to an exported service. */
    return e->response != SHARE_SINGLETON ? "bad service response type" : NULL;
}

static void enable_latency_tracking(struct builder *b, const struct share *s, struct share_export *e,
                                    const struct export_config *c)
{
    const char *why = latency_fault(s, e, c);
    if (b->cfg->system.len == 0) {
        fault(b, "Error adding service latency sampling for %s: system account not setup",
              quoted(b, c->subject));
    } else if (why != NULL) {
        fault(b, "Error adding service latency sampling for %s on subject %s: %s", quoted(b, c->subject),
              quoted(b, c->latency_subject), why);
    } else {
        e->latency = true;
        e->latency_subject = arena_copy(b->arena, c->latency_subject);
        e->latency_sampling = c->latency_sampling;
    }
}

static void add_export(struct builder *b, struct share *s, const struct export_config *c)
{
    struct share_export *e =
        c->service ? find_or_add_export(s->service_exports, &s->service_export_count, c->subject)
                   : find_or_add_export(s->stream_exports, &s->stream_export_count, c->subject);
    e->subject = arena_copy(b->arena, c->subject);
    if (!add_approved_accounts(b, e, c))
        return;
    if (c->token_position != 0 && !is_star_at(c->subject, c->token_position)) {
        fault(b, "Error adding %s export %s: sublist: invalid subject", c->service ? "service" : "stream",
              quoted(b, c->subject));
        e->closed = true;
        return;
    }
    e->activation = e->activation || c->activation;
    if (c->token_position != 0)
        e->token_position = (size_t)c->token_position;
    if (c->response != SHARE_SINGLETON)
        e->response = c->response;
    e->threshold = c->threshold > 0 ? duration_clamp(c->threshold) : SHARE_THRESHOLD_NS;
    e->allow_trace = e->allow_trace || c->allow_trace;
    if (c->latency)
        enable_latency_tracking(b, s, e, c);
}

/* ---- cycles ---- */

static bool visited(const struct builder *b, const struct share *s)
{
    return b->visited[s - b->table->shares] == b->search;
}

static void visit(struct builder *b, const struct share *s)
{
    if (!visited(b, s))
        b->visited_count++;
    b->visited[s - b->table->shares] = b->search;
}

/* Follows the service imports that overlap `local`, starting in account `s`. Returns an error text if they
 * lead back to a visited account or too many accounts were visited, and otherwise NULL. */
static const char *service_cycle(struct builder *b, const struct share *s, slice local)
{
    if (b->visited_count >= CYCLE_DEPTH_MAX)
        return "search cycle depth exhausted";
    for (size_t i = 0; i < s->service_count; i++) {
        const struct service_import *im = &s->services[i];
        if (!codec_subject_collide(local, im->subject))
            continue;
        if (visited(b, im->exporter))
            return "import forms a cycle";
        visit(b, s);
        const char *why =
            service_cycle(b, im->exporter, codec_subject_subset(im->local, local) ? im->local : local);
        if (why != NULL)
            return why;
    }
    return NULL;
}

static bool exports_stream(const struct share *s, slice subject)
{
    for (size_t i = 0; i < s->stream_export_count; i++) {
        if (codec_subject_subset(subject, s->stream_exports[i].subject))
            return true;
    }
    return false;
}

static const char *stream_cycle(struct builder *b, const struct share *s, slice subject)
{
    if (b->visited_count >= CYCLE_DEPTH_MAX)
        return "search cycle depth exhausted";
    if (!exports_stream(s, subject))
        return NULL;
    for (size_t i = 0; i < s->stream_count; i++) {
        const struct stream_import *im = s->streams[i].import;
        if (!codec_subject_collide(subject, im->local))
            continue;
        if (visited(b, s->streams[i].exporter))
            return "import forms a cycle";
        visit(b, s);
        const char *why = stream_cycle(b, s->streams[i].exporter,
                                       codec_subject_subset(im->local, subject) ? im->local : subject);
        if (why != NULL)
            return why;
    }
    return NULL;
}

static void begin_search(struct builder *b, const struct share *importer)
{
    b->search++;
    b->visited_count = 0;
    visit(b, importer);
}

/* ---- imports of streams ---- */

/* The subject mapping of one import. */
struct route {
    slice from, to; /* Both are patterns. `to` starts out as configured, with its wildcard markers. */
    struct transform *transform;
    bool same;
};

/* Creates the transform from r->from to r->to, and turns r->to into a plain pattern. A literal subject and an
 * unchanged pattern need no transform. Returns false on failure. */
static bool map_subjects(struct builder *b, struct route *r, char *err)
{
    bool wild = codec_subject_has_wildcard(r->from);
    r->same = wild && slice_eq(r->from, r->to);
    if (!wild || r->same)
        return true;
    size_t room = r->to.len * 12; /* a `*` becomes `$` and a number */
    uint8_t *text = arena_alloc(b->arena, room);
    struct codec_out out = codec_out_on(text, text == NULL ? 0 : room);
    transform_markers(r->to, &out);
    r->transform = text == NULL ? NULL
                                : transform_new(r->from, codec_out_slice(&out), TRANSFORM_IMPORT, err,
                                                TRANSFORM_ERROR_MAX);
    if (r->transform == NULL)
        return false;
    struct codec_out pattern = codec_out_on(arena_alloc(b->arena, r->to.len), r->to.len);
    transform_pattern(r->to, &pattern);
    r->to = codec_out_slice(&pattern);
    return pattern.ptr != NULL;
}

static struct stream_import *new_stream(const struct route *r, bool allow_trace)
{
    struct stream_import *im = must_calloc(1, sizeof *im + r->from.len + r->to.len);
    memcpy(im->bytes, r->from.ptr, r->from.len);
    memcpy(im->bytes + r->from.len, r->to.ptr, r->to.len);
    atomic_init(&im->refs, 1);
    im->subject = slice_make(im->bytes, r->from.len);
    im->local = slice_make(im->bytes + r->from.len, r->to.len);
    im->transform = r->transform;
    im->same = r->same;
    im->allow_trace = allow_trace;
    return im;
}

static const char *stream_fault(struct builder *b, const struct share *s, const struct share *exporter,
                                const struct import_config *c, slice to)
{
    if (!codec_subject_is_valid(c->subject) ||
        !share_permits(exporter, false, c->subject, s->name, c->activated))
        return "stream import not authorized";
    if (c->prefix.len > 0 && codec_subject_has_wildcard(c->prefix))
        return "stream import prefix can not contain wildcard tokens";
    begin_search(b, s);
    const char *why = stream_cycle(b, exporter, to);
    if (why != NULL)
        return why;
    begin_search(b, s);
    return stream_cycle(b, exporter, c->subject);
}

static bool has_stream(const struct share *s, const struct share *exporter, slice subject)
{
    for (size_t i = 0; i < s->stream_count; i++) {
        if (s->streams[i].exporter == exporter && slice_eq(s->streams[i].import->subject, subject))
            return true;
    }
    return false;
}

static slice local_of_stream(struct builder *b, const struct import_config *c)
{
    if (c->prefix.len == 0)
        return c->to.len > 0 ? c->to : c->subject;
    bool dot = c->prefix.ptr[c->prefix.len - 1] == '.';
    const slice parts[] = {c->prefix, dot ? SLICE_EMPTY : SLICE_LIT("."), c->subject};
    return arena_concat(b->arena, parts, 3);
}

static void add_stream(struct builder *b, struct share *s, const struct import_config *c)
{
    char err[TRANSFORM_ERROR_MAX] = "out of memory";
    const struct share *exporter = find(b, c->account);
    if (exporter == NULL) {
        fault(b, "%s account not defined for stream import", quoted(b, c->account));
        return;
    }
    struct route r = {.from = c->subject, .to = local_of_stream(b, c)};
    const char *why = stream_fault(b, s, exporter, c, r.to);
    if (why == NULL && has_stream(s, exporter, c->subject))
        why = "stream import already exists";
    if (why != NULL) {
        fault(b, "Error adding stream import %s: %s", quoted(b, c->subject), why);
        return;
    }
    slice to = r.to;
    struct stream_import *im = map_subjects(b, &r, err) ? new_stream(&r, c->allow_trace) : NULL;
    if (im == NULL) {
        fault(b,
              "Error adding stream import %s: failed to create mapping transform for stream import subject "
              "from %s to %s: %s",
              quoted(b, c->subject), quoted(b, c->subject), quoted(b, to), err);
        transform_free(r.transform);
        return;
    }
    s->streams[s->stream_count++] = (struct share_stream){im, exporter};
}

/* ---- imports of services ---- */

static struct service_import *find_service(const struct share *s, const struct share *exporter, slice local)
{
    for (size_t i = 0; i < s->service_count; i++) {
        if (s->services[i].exporter == exporter && slice_eq(s->services[i].local, local))
            return &s->services[i];
    }
    return NULL;
}

static const char *service_fault(struct builder *b, const struct share *s, const struct share *exporter,
                                 const struct import_config *c, slice local)
{
    if (!codec_subject_is_valid(c->subject) || !codec_subject_is_valid(local))
        return "sublist: invalid subject";
    if (!share_permits(exporter, true, c->subject, s->name, c->activated))
        return "service import not authorized";
    if (codec_subject_has_wildcard(c->subject)) {
        struct codec_out out = codec_out_on(arena_alloc(b->arena, local.len), local.len);
        transform_pattern(local, &out);
        local = codec_out_slice(&out);
    }
    begin_search(b, s);
    return service_cycle(b, exporter, local);
}

/* Sets the subjects of a service import. The transform is built from the exporter's subject to the local one,
 * and then reversed, because requests travel the other way. */
static bool route_service(struct builder *b, struct service_import *im, slice subject, slice local, char *err)
{
    struct route r = {.from = subject, .to = local};
    if (!map_subjects(b, &r, err))
        return false;
    im->subject = arena_copy(b->arena, subject);
    im->local = arena_copy(b->arena, r.to);
    im->same = r.same;
    if (r.transform != NULL) {
        im->transform = transform_reverse(r.transform, err, TRANSFORM_ERROR_MAX);
        transform_free(r.transform);
        return im->transform != NULL;
    }
    return true;
}

/* Adds a service import. The caller has checked that its subjects are valid and permitted. */
static void add_service(struct builder *b, struct share *s, const struct share *exporter,
                        const struct import_config *c, slice local)
{
    char err[TRANSFORM_ERROR_MAX] = "out of memory";
    const struct service_import *other = find_service(s, exporter, local);
    if (other != NULL) {
        fault(
            b,
            "Error adding service import %s: duplicate service import subject %s, previously used in import "
            "for account %s, subject %s",
            quoted(b, c->subject), quoted(b, local), quoted(b, exporter->name), quoted(b, other->subject));
        return;
    }
    struct service_import *im = &s->services[s->service_count];
    *im = (struct service_import){.importer = s, .exporter = exporter, .share = c->share};
    im->export = share_service(exporter, c->subject);
    if (im->export == NULL) /* Only the system's imports are not checked before; a failed allocation can leave
                               one without a subject. */
        return;
    if (!route_service(b, im, c->subject, local, err))
        fault(b,
              "Error adding service import %s: failed to create mapping transform for service import subject "
              "from %s to %s: %s",
              quoted(b, c->subject), quoted(b, local), quoted(b, c->subject), err);
    else
        s->service_count++;
}

static void import_service(struct builder *b, struct share *s, const struct import_config *c)
{
    const struct share *exporter = find(b, c->account);
    slice local = c->to.len > 0 ? c->to : c->subject;
    if (exporter == NULL) {
        fault(b, "%s account not defined for service import", quoted(b, c->account));
        return;
    }
    const char *why = service_fault(b, s, exporter, c, local);
    if (why != NULL)
        fault(b, "Error adding service import %s: %s", quoted(b, c->subject), why);
    else
        add_service(b, s, exporter, c, local);
    if (local.len > 0)
        s->import_initials |=
            local.ptr[0] == '*' || local.ptr[0] == '>' ? UINT64_MAX : UINT64_C(1) << (local.ptr[0] & 63);
}

/* ---- the system services that every account imports (22.4) ---- */

#define JETSTREAM_API "$JS.API.>"

static void export_system(struct builder *b, struct share *system)
{
    static const struct export_config exports[] = {
        {.service = true,
         .subject = {(const uint8_t *)"$SYS.REQ.ACCOUNT.*.CONNZ", 24},
         .response = SHARE_STREAM,
         .token_position = 4},
        {.service = true,
         .subject = {(const uint8_t *)"$SYS.REQ.ACCOUNT.*.STATZ", 24},
         .response = SHARE_STREAM,
         .token_position = 4},
        {.service = true, .subject = {(const uint8_t *)"$SYS.DEBUG.SUBSCRIBERS", 22}},
        {.service = true, .subject = {(const uint8_t *)"$SYS.REQ.USER.*.INFO", 20}},
        {.service = true, .subject = {(const uint8_t *)JETSTREAM_API, sizeof JETSTREAM_API - 1}},
    };
    _Static_assert(countof(exports) == SYSTEM_EXPORTS, "make_room knows how many");
    /* The last export is the JetStream API. */
    size_t count = b->cfg->jetstream_elsewhere ? SYSTEM_EXPORTS : SYSTEM_EXPORTS - 1;
    for (size_t i = 0; i < count; i++) {
        if (share_service(system, exports[i].subject) == NULL) /* A configured export takes precedence. */
            add_export(b, system, &exports[i]);
    }
}

/* An account without JetStream may import another account's API. The system account must then not also reply
 * that JetStream is not enabled. */
static bool imports_jetstream_api(const struct share *s, const struct account_config *c,
                                  const struct share *system)
{
    for (size_t i = 0; !c->jetstream.enabled && i < s->service_count; i++) {
        if (s->services[i].exporter != system &&
            codec_subject_matches(s->services[i].local, SLICE_LIT("$JS.API.INFO")))
            return true;
    }
    return false;
}

static void import_system(struct builder *b, struct share *s, const struct account_config *config,
                          const struct share *system)
{
    static const struct {
        const char *local, *before, *after;
        bool share;
    } services[] = {
        {"$SYS.REQ.USER.INFO", "$SYS.REQ.USER.", ".INFO", true},
        {"$SYS.REQ.ACCOUNT.PING.CONNZ", "$SYS.REQ.ACCOUNT.", ".CONNZ", false},
        {"$SYS.REQ.SERVER.PING.CONNZ", "$SYS.REQ.ACCOUNT.", ".CONNZ", false},
        {"$SYS.REQ.ACCOUNT.PING.STATZ", "$SYS.REQ.ACCOUNT.", ".STATZ", false},
    };
    size_t count = s == system ? 1 : countof(services);
    struct codec_out out = codec_out_on(arena_alloc(b->arena, 3 * s->name.len), 3 * s->name.len);
    if (out.ptr == NULL)
        return;
    name_put(&out, s->name, NAME_AS_TOKEN);
    slice token = codec_out_slice(&out);
    /* If another account has the escaped name, the replies would be about that account. */
    bool is_own = token.len > 0 && (slice_eq(token, s->name) || find(b, token) == NULL);
    for (size_t i = 0; is_own && i < count; i++) {
        slice local = slice_str(services[i].local);
        const slice parts[] = {slice_str(services[i].before), token, slice_str(services[i].after)};
        struct import_config c = {.subject = arena_concat(b->arena, parts, 3), .share = services[i].share};
        if (find_service(s, system, local) == NULL)
            add_service(b, s, system, &c, local);
    }
    const struct import_config api = {.subject = SLICE_LIT(JETSTREAM_API), .share = true};
    if (b->cfg->jetstream_elsewhere && s != system && find_service(s, system, api.subject) == NULL &&
        !imports_jetstream_api(s, config, system))
        add_service(b, s, system, &api, api.subject);
}

/* ---- building the table ---- */

static void compile_stamp_subjects(struct builder *b, struct share *s, const struct stamped_subjects *list)
{
    s->stamped = list->count > 0 ? subject_set_new() : NULL;
    s->stamps_any_case = list->ignores_case;
    for (size_t i = 0; i < list->count; i++) {
        const slice pattern = arena_copy(b->arena, list->subjects[i]);
        if (list->ignores_case)
            text_to_lower((uint8_t *)(uintptr_t)pattern.ptr, pattern.len);
        /* Only an invalid pattern fails. Its subjects get no stamp, but forged stamps are still removed. */
        (void)subject_set_add(s->stamped, pattern, SLICE_EMPTY);
    }
}

static bool allocate_share(struct builder *b, struct share *s, const struct account_config *c)
{
    size_t services = b->cfg->services && slice_eq(c->name, b->cfg->system) ? SYSTEM_EXPORTS : 0;
    for (size_t i = 0; i < c->export_count; i++)
        services += c->exports[i].service;
    s->name = arena_copy(b->arena, c->name);
    compile_stamp_subjects(b, s, &c->stamped);
    s->trace_dest = arena_copy(b->arena, c->trace_dest);
    s->trace_sampling = c->trace_sampling;
    s->service_exports = arena_array(b->arena, services, sizeof *s->service_exports);
    s->stream_exports = arena_array(b->arena, c->export_count, sizeof *s->stream_exports);
    s->services = arena_array(b->arena, c->import_count + SYSTEM_SERVICES, sizeof *s->services);
    s->streams = arena_array(b->arena, c->import_count + 1, sizeof *s->streams);
    return !arena_failed(b->arena);
}

static void map_account(struct builder *b, struct share *s, const struct account_config *c)
{
    char err[MAPPING_ERROR_MAX];
    if (c->mapping_count == 0)
        return;
    s->mappings = account_mappings_new(c->mappings, c->mapping_count, b->cfg->cluster, err, sizeof err);
    if (s->mappings == NULL)
        fault(b, "Error adding mapping for account %s: %s", quoted(b, c->name), err);
}

static void add_all_exports(struct builder *b, bool service)
{
    for (size_t i = 0; i < b->cfg->count; i++) {
        const struct account_config *c = &b->cfg->accounts[i];
        for (size_t j = 0; j < c->export_count; j++) {
            if (c->exports[j].service == service)
                add_export(b, &b->table->shares[i], &c->exports[j]);
        }
    }
}

static void add_all_imports(struct builder *b, bool service)
{
    for (size_t i = 0; i < b->cfg->count; i++) {
        const struct account_config *c = &b->cfg->accounts[i];
        for (size_t j = 0; j < c->import_count; j++) {
            if (c->imports[j].service != service)
                continue;
            if (service)
                import_service(b, &b->table->shares[i], &c->imports[j]);
            else
                add_stream(b, &b->table->shares[i], &c->imports[j]);
        }
    }
}

static void build(struct builder *b)
{
    struct sharing *t = b->table;
    t->shares = arena_array(b->arena, b->cfg->count, sizeof *t->shares);
    b->visited = arena_array(b->arena, b->cfg->count, sizeof *b->visited);
    if (arena_failed(b->arena))
        return;
    name_index_init(&b->names, b->cfg->count, b->cfg->seed);
    for (; t->count < b->cfg->count; t->count++) {
        if (!allocate_share(b, &t->shares[t->count], &b->cfg->accounts[t->count]))
            return;
        name_index_put(&b->names, t->shares[t->count].name, t->count);
    }
    for (size_t i = 0; i < t->count; i++)
        map_account(b, &t->shares[i], &b->cfg->accounts[i]);
    add_all_exports(b, false);
    add_all_exports(b, true);
    struct share *system = b->cfg->services ? find(b, b->cfg->system) : NULL;
    if (system != NULL)
        export_system(b, system);
    add_all_imports(b, false);
    add_all_imports(b, true);
    for (size_t i = 0; system != NULL && i < t->count; i++)
        import_system(b, &t->shares[i], &b->cfg->accounts[i], system);
}

struct sharing *sharing_new(const struct sharing_config *cfg)
{
    struct builder b = {.cfg = cfg, .table = must_calloc(1, sizeof *b.table), .arena = arena_new(0)};
    if (b.table != NULL)
        b.table->arena = b.arena;
    if (b.table != NULL && b.arena != NULL)
        build(&b);
    bool whole = b.names.entry != NULL && !b.failed && !arena_failed(b.arena);
    name_index_free(&b.names);
    if (whole)
        return b.table;
    if (!b.failed)
        cfg->fault(cfg->ctx, "out of memory");
    if (b.table == NULL)
        arena_free(b.arena);
    sharing_free(b.table);
    return NULL;
}
