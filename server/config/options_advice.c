/* Warnings about settings that are valid, but probably not intended. */
#include "fabric/gateway/gateways.h"
#include "fabric/leaf/leaf_nodes.h"
#include "server/config/options_read_private.h"

static bool has_blank_credentials(const struct options *o)
{
    return (o->blank_login || o->password.len > 0) && !options_auth_required(o);
}

bool opt_is_loopback(slice host)
{
    return slice_starts(host, SLICE_LIT("127.")) || slice_eq_str(host, "::1") ||
           slice_eq_str(host, "localhost");
}

static bool refuses_all(const struct options *o)
{
    return o->max_connections == 0;
}

#define BELOW_0(member)                                   \
    static bool below_0_##member(const struct options *o) \
    {                                                     \
        return o->member < 0;                             \
    }
BELOW_0(max_control_line)
BELOW_0(ping_interval_ns)
BELOW_0(ping_max)
BELOW_0(write_deadline_ns)
BELOW_0(auth_timeout_s)

static bool skips_tls_verification(const struct opt_tls *tls)
{
    return tls != NULL && tls->insecure;
}

static bool has_unverified_routes(const struct options *o)
{
    return o->cluster.port != 0 && skips_tls_verification(o->cluster.tls);
}

static bool has_unverified_leafnodes(const struct options *o)
{
    bool any = skips_tls_verification(o->leafnodes.tls);
    for (size_t i = 0; i < o->leafnodes.remote_count; i++)
        any = any || skips_tls_verification(o->leafnodes.remotes[i].tls_block);
    return any && o->leafnodes.port != 0;
}

static bool has_unverified_gateways(const struct options *o)
{
    bool any = skips_tls_verification(o->gateway.tls);
    for (size_t i = 0; i < o->gateway.remote_count; i++)
        any = any || skips_tls_verification(o->gateway.remotes[i].tls_block);
    return any;
}

#define NOT_VERIFIED(whose)                                  \
    "TLS certificate chain and hostname of solicited " whose \
    " will not be verified. DO NOT USE IN PRODUCTION!"

static const char *nth_exposure_advice(const struct options *o, enum opt_urgency urgency, size_t i)
{
    const char *listeners = opt_unguarded_listener_advice(o, urgency);
    if (listeners != NULL && i-- == 0)
        return listeners;
    return opt_hardening_advice(o, urgency, i);
}

const char *options_advice(const struct options *o, size_t i)
{
    static const struct {
        bool (*holds)(const struct options *o);
        const char *text;
    } rules[] = {
        {has_blank_credentials,
         "authorization: the user, password or token is empty, so any client may connect"},
        {refuses_all, "max_connections is not above 0: every client is refused; without it 65536 are served"},
        {below_0_max_control_line, "max_control_line is below 0: 4096 is used"},
        {below_0_ping_interval_ns, "ping_interval is below 0: 2 minutes are used"},
        {below_0_ping_max, "ping_max is below 0: 2 is used"},
        {below_0_write_deadline_ns, "write_deadline is below 0: 10 seconds are used"},
        {below_0_auth_timeout_s, "the timeout of authorization is below 0: 2 seconds are used"},
        {has_unverified_routes, NOT_VERIFIED("routes")},
        {has_unverified_leafnodes, NOT_VERIFIED("leafnodes")},
        {has_unverified_gateways, NOT_VERIFIED("gateways")},
    };
    for (size_t rule = 0; rule < countof(rules); rule++) {
        if (rules[rule].holds(o) && i-- == 0)
            return rules[rule].text;
    }
    const char *name = opt_name_warning(o, &i);
    return name != NULL ? name : nth_exposure_advice(o, OPT_WARNING, i);
}

const char *options_hints(const struct options *o, size_t i)
{
    return nth_exposure_advice(o, OPT_HINT, i);
}
