/* The notices of -t: each place in a file where midge is stricter than the Go server or an earlier release.
 * A setter adds those that concern one value, and this file those that depend on several keys. */
#include "account/callout.h"
#include "server/config/options_read_private.h"

#include <stdarg.h>

void opt_notice(struct opt_reader *r, const struct cfg_value *at, const char *fmt, ...)
{
    struct opt_notice *n = arena_alloc(r->arena, sizeof *n);
    if (n == NULL)
        return; /* The arena remembers the failure, and the load fails. */
    va_list args;
    va_start(args, fmt);
    const slice parts[] = {slice_str(opt_place(r, at)), arena_vprintf(r->report->arena, fmt, args)};
    va_end(args);
    n->text = arena_concat(r->arena, parts, 2);
    *(r->last_notice != NULL ? &r->last_notice->next : &r->o->notices) = n;
    r->last_notice = n;
}

static void note_callout_defaults(struct opt_reader *r, slice account, const struct permissions_config *p)
{
    if (p != NULL && r->o->callout != NULL && !r->o->hardening.require_callout_permissions)
        opt_notice(r, NULL,
                   "the default permissions of account %s also apply to users of the auth callout: put "
                   "permissions into the JWTs of those that need more",
                   opt_quote(r, account));
}

static void note_logins(struct opt_reader *r)
{
    const struct options *o = r->o;
    note_callout_defaults(r, SLICE_LIT(OPTIONS_GLOBAL_ACCOUNT), o->default_permissions);
    for (size_t i = 0; i < o->account_count; i++)
        note_callout_defaults(r, o->accounts[i].name, o->accounts[i].default_permissions);
}

static void note_listeners(struct opt_reader *r)
{
    const struct options *o = r->o;
    if (o->proxy_protocol && o->proxy_senders.count == 0 && !opt_is_loopback(o->host))
        opt_notice(r, NULL,
                   "proxy_protocol ignores the headers of senders with a public address: list those in "
                   "proxy_protocol_from");
    if (o->prof_port != 0 && o->prof_host.len == 0 && !slice_eq(options_prof_host(o), o->host))
        opt_notice(r, NULL, "prof_port listens only on loopback: set prof_host to reach it from elsewhere");
}

void opt_add_notices(struct opt_reader *r)
{
    note_logins(r);
    note_listeners(r);
}
