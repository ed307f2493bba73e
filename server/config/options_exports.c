/* accounts { A { exports: [ ... ], imports: [ ... ] } } */
#include "server/config/options_exports_private.h"

#include "account/account_hashes.h"
#include <midge/duration.h>

enum item_kind { ITEM_NONE, ITEM_STREAM, ITEM_SERVICE };

/* ---- exports ----------------------------------------------------------------------------------------------
 */

struct export_item {
    struct export_config config;
    enum item_kind kind;
    /* The values of the keys that only a service may have, or NULL. Errors are reported there. */
    const struct cfg_value *response_at, *latency_at, *trace_at;
    bool threshold_seen;
};

static bool only_for_services(struct opt_reader *r, const struct cfg_value *at, const char *what)
{
    if (at != NULL)
        opt_error(r, at, "Detected %s directive on non-service", what);
    return at == NULL;
}

static bool set_export_name(struct opt_reader *r, struct export_item *i, const struct cfg_value *v,
                            enum item_kind kind)
{
    if (v->type != CFG_STRING) {
        opt_error(r, v, "Expected %s name to be string, got %s", kind == ITEM_STREAM ? "stream" : "service",
                  cfg_type_name(v->type));
        return true;
    }
    i->kind = kind;
    i->config.service = kind == ITEM_SERVICE;
    i->config.subject = arena_copy(r->arena, v->string);
    return true;
}

static bool set_export_stream(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct export_item *i = into;
    if (i->kind == ITEM_SERVICE)
        opt_error(r, e->value, "Detected stream \"%s\" but already saw a service", opt_show(r, e->value));
    else if (only_for_services(r, i->response_at, "response") &&
             only_for_services(r, i->latency_at, "latency") &&
             only_for_services(r, i->trace_at, "allow_trace"))
        return set_export_name(r, i, e->value, ITEM_STREAM);
    return true;
}

static bool set_export_service(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct export_item *i = into;
    if (i->kind != ITEM_STREAM)
        return set_export_name(r, i, e->value, ITEM_SERVICE);
    opt_error(r, e->value, "Detected service \"%s\" but already saw a stream", opt_show(r, e->value));
    return true;
}

static bool read_response(slice text, enum share_response *out)
{
    static const struct {
        const char *name;
        enum share_response response;
    } names[] = {
        {"single", SHARE_SINGLETON}, {"singleton", SHARE_SINGLETON}, {"stream", SHARE_STREAM},
        {"chunk", SHARE_CHUNKED},    {"chunked", SHARE_CHUNKED},
    };
    for (size_t i = 0; i < countof(names); i++) {
        if (slice_eq_str(text, names[i].name)) {
            *out = names[i].response;
            return true;
        }
    }
    return false;
}

static bool set_response(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct export_item *i = into;
    const struct cfg_value *v = e->value;
    if (i->response_at != NULL) {
        opt_error(r, v, "Duplicate response type definition");
        return true;
    }
    i->response_at = v;
    if (v->type != CFG_STRING)
        opt_error(r, v, "Expected response type to be string, got %s", cfg_type_name(v->type));
    else if (!read_response(opt_lower(r, v->string), &i->config.response))
        opt_error(r, v, "Unknown response type: %s", opt_quote(r, v->string));
    else if (i->kind == ITEM_STREAM)
        only_for_services(r, v, "response");
    return true;
}

static bool set_threshold(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct export_item *i = into;
    const struct cfg_value *v = e->value;
    static const char expected[] = "Expected response threshold to be a parseable time duration";
    if (i->threshold_seen)
        opt_error(r, v, "Duplicate response threshold detected");
    else if (v->type != CFG_STRING)
        opt_error(r, v, "%s, got %s", expected, cfg_type_name(v->type));
    else if (codec_duration_read(v->string, &i->config.threshold, NULL) != CODEC_DURATION_OK)
        opt_error(r, v, "%s, got %s", expected, opt_quote(r, v->string));
    else if (i->kind == ITEM_STREAM)
        only_for_services(r, v, "response");
    i->threshold_seen = true;
    return true;
}

static bool set_export_accounts(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct export_item *i = into;
    const struct cfg_list *list;
    if (!opt_list(r, e->value, &list))
        return false;
    slice *names = arena_array(r->arena, list->count + 1, sizeof *names);
    if (names == NULL)
        return true;
    for (size_t n = 0; n < list->count; n++) {
        if (!opt_string(r, list->items[n], &names[n]))
            return false;
    }
    if (list->count == 0)
        opt_notice(r, e->value,
                   "an empty list of accounts lets none import the export: remove it to make that public");
    i->config.accounts = names;
    i->config.account_count = list->count;
    return true;
}

/* Reads a percentage, as a number or a text, or "headers", which gives 0. Returns false after it has reported
 * an error. */
static bool read_sampling(struct opt_reader *r, const struct cfg_value *v, int *out)
{
    int64_t n = 0;
    if (v->type == CFG_STRING) {
        slice digits;
        if (slice_eq_str(opt_lower(r, v->string), "headers")) {
            *out = 0;
            return true;
        }
        if (!opt_percent(v->string, &digits, &n)) {
            opt_error(r, v, "Failed to parse latency sample: strconv.Atoi: parsing %s: invalid syntax",
                      opt_quote(r, digits));
            return false;
        }
    } else if (v->type == CFG_INTEGER) {
        n = v->integer;
    } else {
        opt_error(r, v, "Expected latency sample to be a string or map/struct, got %s",
                  cfg_type_name(v->type));
        return false;
    }
    if (n < 1 || n > 100)
        opt_error(r, v, "bad sampling percentage, should be 1-100");
    *out = (int)(n & 127);
    return n >= 1 && n <= 100;
}

enum { LATENCY_SUBJECT, LATENCY_SAMPLING };
static const struct opt_key latency_keys[] = {
    [LATENCY_SUBJECT] = OPT_KEY("subject", OPT_BY_CALLER("subject"), OPT_UNSET("required"), OPT_LIVE,
                                "Subject to which measurements are published."),
    [LATENCY_SAMPLING] =
        OPT_KEY("sampling", OPT_BY_CALLER("percentage or `headers`"), OPT_UNSET("100"), OPT_LIVE,
                "Share of the requests that are measured. `headers` measures those with tracing headers."),
};
static const struct opt_block latency_block = {OPT_KEYS("accounts.NAME.exports.latency", latency_keys),
                                               .exact_case = true};

static bool read_latency(struct opt_reader *r, const struct cfg_value *v, struct export_config *c)
{
    c->latency_sampling = 100;
    if (v->type == CFG_STRING) {
        c->latency_subject = arena_copy(r->arena, v->string);
        return true;
    }
    if (v->type != CFG_MAP) {
        opt_error(r, v, "Expected latency entry to be a map/struct or string, got %s",
                  cfg_type_name(v->type));
        return false;
    }
    const struct cfg_value *sampling = opt_get(v->map, &latency_keys[LATENCY_SAMPLING]);
    const struct cfg_value *subject = opt_get(v->map, &latency_keys[LATENCY_SUBJECT]);
    if (sampling != NULL && !read_sampling(r, sampling, &c->latency_sampling))
        return false;
    if (subject == NULL)
        opt_error(r, v, "Latency subject required, but missing");
    else if (subject->type != CFG_STRING)
        /* The Go server's message has the same mistake. */
        opt_error(r, subject, "Expected latency subject to be a string, got string");
    else
        c->latency_subject = arena_copy(r->arena, subject->string);
    return subject != NULL && subject->type == CFG_STRING;
}

static bool set_latency(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct export_item *i = into;
    i->latency_at = e->value;
    i->config.latency = read_latency(r, e->value, &i->config);
    if (i->config.latency && i->kind == ITEM_STREAM)
        only_for_services(r, e->value, "latency");
    return true;
}

static bool set_export_trace(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct export_item *i = into;
    i->trace_at = e->value;
    if (!opt_bool(r, e->value, &i->config.allow_trace))
        return false;
    if (i->kind == ITEM_STREAM)
        only_for_services(r, e->value, "allow_trace");
    return true;
}

#define OPT_OWNER struct export_item
static const struct opt_key export_keys[] = {
    OPT_KEY("stream", OPT_SET("subject", set_export_stream), OPT_NONE, OPT_LIVE,
            "Messages that other accounts may receive. Set either this or `service`."),
    OPT_KEY("service", OPT_SET("subject", set_export_service), OPT_NONE, OPT_LIVE,
            "Requests that other accounts may send."),
    OPT_KEY("accounts", OPT_SET("list", set_export_accounts), OPT_UNSET("all"), OPT_LIVE,
            "Accounts that may import it."),
    OPT_KEY("account_token_position", OPT_FIELD(OPT_INTEGER, config.token_position), OPT_NONE, OPT_LIVE,
            "Position of a wildcard token that must be the importing account's name."),
    OPT_KEY("response_type response", OPT_SET("string", set_response), OPT_UNSET("`singleton`"), OPT_LIVE,
            "Replies of a service to one request: `singleton`, `stream` or `chunked`."),
    OPT_KEY("response_threshold threshold response_max_time response_time",
            OPT_SET("duration", set_threshold), OPT_UNSET("2m"), OPT_LIVE,
            "Time after which a service's reply is no longer forwarded."),
    OPT_KEY("latency", OPT_BLOCK("subject or block", set_latency, latency_block), OPT_NONE, OPT_LIVE,
            "Publish latency measurements of a service."),
    OPT_KEY("allow_trace", OPT_SET("boolean", set_export_trace), OPT_UNSET("`false`"), OPT_LIVE,
            "Let message traces continue into this service."),
};
#undef OPT_OWNER
const struct opt_block opt_export_block = {OPT_KEYS("accounts.NAME.exports", export_keys),
                                           .unknown_before = "unknown field ", .unknown_after = ""};

/* Returns the list of exports or imports. Reports an error and returns NULL if the value is not a list. */
static const struct cfg_list *read_items(struct opt_reader *r, const struct cfg_value *v, const char *what)
{
    if (v->type == CFG_LIST)
        return v->list;
    opt_error(r, v, "%ss should be an array, got %s", what, cfg_type_name(v->type));
    return NULL;
}

static bool is_item(struct opt_reader *r, const struct cfg_value *v, const char *what)
{
    if (v->type != CFG_MAP)
        opt_error(r, v, "%s Items should be a map with type entry, got %s", what, cfg_type_name(v->type));
    return v->type == CFG_MAP;
}

static bool report_error_if_any(struct opt_reader *r, const struct cfg_value *v, const char *what,
                                const char *error)
{
    if (error != NULL)
        opt_error(r, v, "Error adding %s: %s", what, error);
    return error == NULL;
}

void opt_read_exports(struct opt_reader *r, const struct cfg_value *v, struct account_config *account)
{
    const struct hashed_accounts names = {.own = account->name};
    const struct cfg_list *list = read_items(r, v, "Export");
    struct export_config *exports =
        list == NULL ? NULL : arena_array(r->arena, list->count + 1, sizeof *exports);
    if (exports == NULL)
        return;
    account->exports = exports;
    for (size_t n = 0; n < list->count; n++) {
        struct export_item item = {.kind = ITEM_NONE};
        if (is_item(r, list->items[n], "Export") &&
            opt_read_block(r, &opt_export_block, &item, list->items[n]->map, NULL) &&
            item.kind != ITEM_NONE &&
            report_error_if_any(r, list->items[n], "export",
                                account_hashes_resolve(&item.config.subject, &names, r->arena)))
            exports[account->export_count++] = item.config;
    }
}

/* ---- imports ----------------------------------------------------------------------------------------------
 */

struct import_item {
    struct import_config config;
    enum item_kind kind;
    const struct cfg_value *trace_at;
};

#define OPT_OWNER struct import_config
static const struct opt_key origin_keys[] = {
    OPT_KEY("account", OPT_FIELD(OPT_STRING, account), OPT_UNSET("required"), OPT_LIVE,
            "The exporting account."),
    OPT_KEY("subject", OPT_FIELD(OPT_STRING, subject), OPT_UNSET("required"), OPT_LIVE,
            "The subject in that account."),
};
#undef OPT_OWNER
static const struct opt_block origin_block = {OPT_KEYS("Import sources", origin_keys),
                                              .unknown_before = "unknown field ", .unknown_after = ""};

static void set_origin(struct opt_reader *r, struct import_item *i, const struct cfg_value *v,
                       enum item_kind kind)
{
    struct import_config from = {.service = false};
    if (v->type != CFG_MAP) {
        opt_error(r, v, "%s entry should be an account map, got %s",
                  kind == ITEM_STREAM ? "Stream" : "Service", cfg_type_name(v->type));
        return;
    }
    if (!opt_read_block(r, &origin_block, &from, v->map, NULL) || from.account.len == 0 ||
        from.subject.len == 0) {
        opt_error(r, v, "Expect an account name and a subject");
        return;
    }
    i->kind = kind;
    i->config.service = kind == ITEM_SERVICE;
    i->config.account = from.account;
    i->config.subject = from.subject;
}

static void check_prefix(struct opt_reader *r, const struct import_item *i, const struct cfg_value *at)
{
    if (i->kind == ITEM_STREAM && i->config.prefix.len > 0 && i->config.to.len > 0)
        opt_error(r, at, "Stream import can not have a 'prefix' and a 'to' property");
}

static bool set_import_stream(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct import_item *i = into;
    if (i->kind == ITEM_SERVICE)
        opt_error(r, e->value, "Detected stream but already saw a service");
    else
        set_origin(r, i, e->value, ITEM_STREAM);
    check_prefix(r, i, e->value);
    return true;
}

static bool set_import_service(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct import_item *i = into;
    if (i->kind == ITEM_STREAM)
        opt_error(r, e->value, "Detected service but already saw a stream");
    else if (i->trace_at != NULL)
        opt_error(r, i->trace_at, "Detected allow_trace directive on a non-stream");
    else
        set_origin(r, i, e->value, ITEM_SERVICE);
    return true;
}

static bool set_prefix(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct import_item *i = into;
    bool ok = opt_string(r, e->value, &i->config.prefix);
    check_prefix(r, i, e->value);
    return ok;
}

static bool set_to(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct import_item *i = into;
    bool ok = opt_string(r, e->value, &i->config.to);
    check_prefix(r, i, e->value);
    return ok;
}

static bool set_import_trace(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct import_item *i = into;
    if (i->kind == ITEM_SERVICE) {
        opt_error(r, e->value, "Detected allow_trace directive on a non-stream");
        return true;
    }
    i->trace_at = e->value;
    return opt_bool(r, e->value, &i->config.allow_trace);
}

#define OPT_OWNER struct import_item
static const struct opt_key import_keys[] = {
    OPT_KEY("stream", OPT_BLOCK("block", set_import_stream, origin_block), OPT_NONE, OPT_LIVE,
            "The stream export to import. Set either this or `service`."),
    OPT_KEY("service", OPT_BLOCK("block", set_import_service, origin_block), OPT_NONE, OPT_LIVE,
            "The service export to import."),
    OPT_KEY("to", OPT_SET("subject", set_to), OPT_UNSET("the same subject"), OPT_LIVE,
            "The subject in this account."),
    OPT_KEY("prefix", OPT_SET("subject", set_prefix), OPT_NONE, OPT_LIVE,
            "Prefix for the subjects of an imported stream, instead of `to`."),
    OPT_KEY("share", OPT_FIELD(OPT_BOOL, config.share), OPT_NONE, OPT_LIVE,
            "Give the service details of the requesting client."),
    OPT_KEY("allow_trace", OPT_SET("boolean", set_import_trace), OPT_UNSET("`false`"), OPT_LIVE,
            "Let message traces continue through this stream import."),
};
#undef OPT_OWNER
const struct opt_block opt_import_block = {OPT_KEYS("accounts.NAME.imports", import_keys),
                                           .unknown_before = "unknown field ", .unknown_after = ""};

static slice local_subject(const struct import_config *c)
{
    return c->to.len > 0 ? c->to : c->subject;
}

/* Reports an error and returns false if the account already imports a service from the same account under the
 * same local subject. */
static bool is_new_service(struct opt_reader *r, const struct account_config *account,
                           const struct import_config *c, const struct cfg_value *at)
{
    for (size_t i = 0; c->service && i < account->import_count; i++) {
        const struct import_config *other = &account->imports[i];
        if (!other->service || !slice_eq(other->account, c->account) ||
            !slice_eq(local_subject(other), local_subject(c)))
            continue;
        opt_error(r, at,
                  "Duplicate service import subject %s, previously used in import for account %s, subject %s",
                  opt_quote(r, local_subject(c)), opt_quote(r, other->account), opt_quote(r, other->subject));
        return false;
    }
    return true;
}

void opt_read_imports(struct opt_reader *r, const struct cfg_value *v, struct account_config *account)
{
    const struct cfg_list *list = read_items(r, v, "Import");
    struct import_config *imports =
        list == NULL ? NULL : arena_array(r->arena, list->count + 1, sizeof *imports);
    if (imports == NULL)
        return;
    account->imports = imports;
    for (size_t n = 0; n < list->count; n++) {
        struct import_item item = {.kind = ITEM_NONE};
        if (is_item(r, list->items[n], "Import") &&
            opt_read_block(r, &opt_import_block, &item, list->items[n]->map, NULL) &&
            item.kind != ITEM_NONE &&
            report_error_if_any(r, list->items[n], "import",
                                import_resolve_hashes(&item.config, account->name, r->arena)) &&
            is_new_service(r, account, &item.config, list->items[n]))
            imports[account->import_count++] = item.config;
    }
}

/* ---- checking imports against exports ---- */

struct sharing_check {
    struct opt_reader *reader;
    const struct cfg_value *at;
};

static void on_fault(void *ctx, const char *text)
{
    struct sharing_check *check = ctx;
    opt_error(check->reader, check->at, "%s", text);
}

void opt_check_sharing(struct opt_reader *r, const struct cfg_value *at)
{
    struct sharing_check check = {r, at};
    struct sharing_config config = {
        .accounts = r->o->accounts,
        .count = r->o->account_count,
        .system = r->o->no_system_account ? SLICE_EMPTY : SLICE_LIT(OPTIONS_SYSTEM_ACCOUNT),
        .fault = on_fault,
        .ctx = &check,
    };
    if (r->report->errors.count == 0)
        sharing_free(sharing_new(&config));
}
