/* Checks the configured names: an error if a name would cause data loss, and a warning if it works only on a
 * single server. docs/errors.md lists the rules. */
#include "codec/utf8.h"
#include "fabric/fabric.h"
#include "jetstream/directory/account_dirs.h"
#include "mqtt/mqtt.h"
#include "server/config/options_read_private.h"

#include <midge/quote.h>

enum { SHOWN_MAX = 80 }; /* bytes of a name in a message */

static slice quoted(const struct options *o, slice name)
{
    size_t room = 4 * SHOWN_MAX + 2;
    uint8_t *text = arena_alloc(o->arena, room);
    struct codec_out out = codec_out_on(text, text == NULL ? 0 : room);
    codec_quote(&out, slice_first(name, SHOWN_MAX));
    return codec_out_ok(&out) ? codec_out_slice(&out) : SLICE_LIT("\"\"");
}

/* ---- errors ---- */

static bool account_has_store_directory(const struct options *o, const struct account_config *a)
{
    return a->jetstream.enabled ||
           (slice_eq(a->name, o->system_account) && (o->cluster.port != 0 || o->gateway.port != 0));
}

static const char *check_directory(const struct options *o, const struct account_config *a)
{
    if (!account_dir_is_usable(a->name)) {
        slice name = quoted(o, a->name);
        return opt_message(arena_printf(
            o->arena, "account %.*s cannot use JetStream: the store needs its directory for other files",
            OPT_S(name)));
    }
    if (account_dir_is_plain(a->name)) /* Two plain names never share a directory. */
        return NULL;
    for (const struct account_config *b = o->accounts; b < o->accounts + o->account_count; b++) {
        if (b == a || !account_has_store_directory(o, b) || !account_dirs_overlap(a->name, b->name))
            continue;
        slice name = quoted(o, a->name), other = quoted(o, b->name);
        return opt_message(arena_printf(
            o->arena,
            "accounts %.*s and %.*s cannot both use JetStream: they would share a directory of the store",
            OPT_S(name), OPT_S(other)));
    }
    return NULL;
}

static bool has_long_domain(const struct options *o)
{
    bool any = o->jetstream.domain.len > MQTT_DOMAIN_MAX || o->mqtt.js_domain.len > MQTT_DOMAIN_MAX;
    for (size_t i = 0; i < o->default_domains.count; i++)
        any = any || o->default_domains.items[i].value.len > MQTT_DOMAIN_MAX;
    return any;
}

const char *opt_check_names(const struct options *o)
{
    const char *wrong = NULL;
    for (size_t i = 0; o->jetstream.enabled && wrong == NULL && i < o->account_count; i++)
        wrong = account_has_store_directory(o, &o->accounts[i]) ? check_directory(o, &o->accounts[i]) : NULL;
    if (wrong == NULL && o->mqtt.l.port != 0 && has_long_domain(o))
        wrong = opt_message(
            arena_printf(o->arena, "mqtt: a JetStream domain may have at most %d bytes", MQTT_DOMAIN_MAX));
    return wrong;
}

/* ---- warnings ---- */

static bool has_whitespace(slice name)
{
    for (size_t i = 0; i < name.len; i++) {
        if (name.ptr[i] == ' ' || (name.ptr[i] >= '\t' && name.ptr[i] <= '\r'))
            return true;
    }
    return false;
}

/* Returns what keeps the name from working between servers, or NULL. */
static const char *flaw_of(slice name, bool is_account)
{
    if (is_account && has_whitespace(name))
        return "has whitespace";
    if (!utf8_valid(name))
        return "is not UTF-8";
    return name.len > FABRIC_NAME_MAX ? "is longer than 1,023 bytes" : NULL;
}

const char *opt_name_warning(const struct options *o, size_t *skip)
{
    const struct {
        const char *kind;
        slice name;
    } own[] = {{"server", o->server_name},
               {"cluster", o->cluster.name},
               {"gateway", o->gateway.name},
               {"JetStream domain", o->jetstream.domain}};
    const size_t own_count = countof(own);
    for (size_t i = 0; i < own_count + o->account_count; i++) {
        bool is_account = i >= own_count;
        slice name = is_account ? o->accounts[i - own_count].name : own[i].name;
        const char *flaw = flaw_of(name, is_account);
        if (flaw == NULL || (*skip)-- > 0)
            continue;
        name = quoted(o, name);
        return opt_message(arena_printf(
            o->arena, "the name of the %s %.*s %s, so it does not work across routes and gateways",
            is_account ? "account" : own[i].kind, OPT_S(name), flaw));
    }
    return NULL;
}
