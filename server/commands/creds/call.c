/* Reads the options and operands of a command. */
#include "server/commands/creds/commands_private.h"

#include "identity/check.h"

#include <limits.h>
#include <midge/duration.h>
#include <stdlib.h>

#define GRANT_OPTION(kind, key, flag, value, help) {flag, required_argument, NULL, OPT_GRANT + (kind)},
const struct option creds_options[] = {
    {"dir", required_argument, NULL, 'd'},
    {"help", no_argument, NULL, 'h'},
    {"connections", required_argument, NULL, OPT_CONNECTIONS},
    {"payload", required_argument, NULL, OPT_PAYLOAD},
    {"subscriptions", required_argument, NULL, OPT_SUBSCRIPTIONS},
    {"disk", required_argument, NULL, OPT_DISK},
    {"memory", required_argument, NULL, OPT_MEMORY},
    {"export-stream", required_argument, NULL, OPT_EXPORT_STREAM},
    {"export-service", required_argument, NULL, OPT_EXPORT_SERVICE},
    {"import-stream", required_argument, NULL, OPT_IMPORT_STREAM},
    {"import-service", required_argument, NULL, OPT_IMPORT_SERVICE},
    {"remove-export", required_argument, NULL, OPT_REMOVE_EXPORT},
    {"remove-import", required_argument, NULL, OPT_REMOVE_IMPORT},
    {"private", no_argument, NULL, OPT_PRIVATE},
    {"response-type", required_argument, NULL, OPT_RESPONSE_TYPE},
    {"token", required_argument, NULL, OPT_TOKEN},
    {"allow-responses", optional_argument, NULL, OPT_ALLOW_RESPONSES},
    {"response-ttl", required_argument, NULL, OPT_RESPONSE_TTL},
    {"tag", required_argument, NULL, OPT_TAG},
    {"publish", required_argument, NULL, OPT_PUBLISH},
    {"subscribe", required_argument, NULL, OPT_SUBSCRIBE},
    {"no-publish", required_argument, NULL, OPT_NO_PUBLISH},
    {"no-subscribe", required_argument, NULL, OPT_NO_SUBSCRIBE},
    {"expires", required_argument, NULL, OPT_EXPIRES},
    {"bearer", no_argument, NULL, OPT_BEARER},
    {"resolver", required_argument, NULL, OPT_RESOLVER},
    GRANTS(GRANT_OPTION){0},
};

const char *option_name(int id)
{
    for (size_t i = 0; creds_options[i].name != NULL; i++) {
        if (creds_options[i].val == id)
            return creds_options[i].name;
    }
    return "";
}

void call_refuse_inapplicable_options(const struct call *c, int from, int to)
{
    for (size_t i = 0; i < c->count; i++) {
        if (c->given[i].id < from || c->given[i].id > to)
            die_with(CLI_USAGE, "--%s does not apply to this command", option_name(c->given[i].id));
    }
}

const struct given *call_find_option(const struct call *c, int id)
{
    for (size_t i = c->count; i > 0; i--) {
        if (c->given[i - 1].id == id)
            return &c->given[i - 1];
    }
    return NULL;
}

void call_require_companion_option(const struct call *c, int id, int one, int other)
{
    if (call_find_option(c, id) != NULL && call_find_option(c, one) == NULL &&
        call_find_option(c, other) == NULL)
        die_with(CLI_USAGE, "--%s needs --%s%s%s in the same command", option_name(id), option_name(one),
                 other != 0 ? " or --" : "", option_name(other));
}

const char *call_operand(const struct call *c, int i, const char *what)
{
    if (i >= c->operand_count)
        die_with(CLI_USAGE, "%s is missing: see midge creds --help", what);
    return c->operands[i];
}

slice call_option_as_json_number(const struct given *g)
{
    char *end;
    int64_t n = strtoll(g->value, &end, 10);
    bool bytes = g->id == OPT_PAYLOAD || g->id == OPT_DISK || g->id == OPT_MEMORY;
    bool plain = *end == '\0' && end != g->value;
    if ((!plain && !(bytes && codec_size_read(slice_str(g->value), &n))) || n < -1)
        die_with(CLI_USAGE, "--%s takes a %s, or -1", option_name(g->id),
                 bytes ? "size such as 4096, 64K or 1G" : "number");
    return format("%lld", (long long)n);
}

void check_signed(slice text)
{
    char err[JWT_ERROR_MAX];
    struct check c = {0};
    struct jwt *t = jwt_read(text, err);
    if (t == NULL)
        die("a server would refuse this JWT: %s", err);
    check_jwt(&c, t);
    jwt_unref(t);
    if (c.blocking > 0)
        die("a server would refuse this JWT: %s", c.text);
}
