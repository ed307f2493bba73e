/* The subject mappings that give accounts access to JetStream by domain name (docs/spec/fabric.md 5.12). */
#include "server/wiring/jetstream.h"

#include <midge/subject.h>
#include <string.h>

struct mappings {
    const struct mapping_config *list;
    size_t count;
};

static bool is_mapped(const struct mappings *m, slice source)
{
    for (size_t i = 0; i < m->count; i++) {
        if (slice_eq(m->list[i].source, source))
            return true;
    }
    return false;
}

/* Adds the mappings from $JS.<domain>.API subjects to the plain JetStream subjects. With `other` the
 * direction is reversed, so that requests without a domain go to that domain. Returns false on allocation
 * failure. */
static bool add_domain(struct mappings *m, slice domain, bool other, struct arena *arena)
{
    static const char *const views[][2] = {{"INFO", "$JS.API.INFO"},
                                           {"STREAM.>", "$JS.API.STREAM.>"},
                                           {"CONSUMER.>", "$JS.API.CONSUMER.>"},
                                           {"DIRECT.>", "$JS.API.DIRECT.>"},
                                           {"META.>", "$JS.API.META.>"},
                                           {"SERVER.>", "$JS.API.SERVER.>"},
                                           {"ACCOUNT.>", "$JS.API.ACCOUNT.>"},
                                           {"$KV.>", "$KV.>"},
                                           {"$OBJ.>", "$OBJ.>"}};
    enum { VIEWS = countof(views) };
    struct mapping_config *all = arena_array(arena, m->count + VIEWS, sizeof *all);
    struct mapping_destination *to = arena_array(arena, VIEWS, sizeof *to);
    size_t count = m->count;
    if (all == NULL || to == NULL)
        return false;
    if (count > 0)
        memcpy(all, m->list, count * sizeof *all);
    for (size_t i = 0; i < VIEWS; i++) {
        slice far = arena_printf(arena, "$JS.%.*s.API.%s", LOG_SLICE(domain), views[i][0]);
        slice near = slice_str(views[i][1]);
        to[i] = (struct mapping_destination){.subject = other ? far : near, .weight = 100};
        if (!is_mapped(m, other ? near : far))
            all[count++] = (struct mapping_config){other ? near : far, &to[i], 1};
    }
    *m = (struct mappings){all, count};
    return !arena_failed(arena);
}

/* Returns whether $G has JetStream, which it does if the configuration has no accounts besides the system
 * account. */
static bool global_has_jetstream(const struct options *o)
{
    for (size_t i = 0; i < o->account_count; i++) {
        if (!slice_eq(o->accounts[i].name, options_system_account(o)))
            return false;
    }
    return true;
}

/* The domain that default_js_domain gives an account; empty: none. */
static slice default_domain(const struct options *o, slice account)
{
    for (size_t i = 0; i < o->default_domains.count; i++) {
        if (slice_eq(o->default_domains.items[i].key, account))
            return o->default_domains.items[i].value;
    }
    return SLICE_EMPTY;
}

/* Returns whether the account imports the JetStream API from another account. */
static bool imports_jetstream_api(const struct account_config *a)
{
    for (size_t i = 0; a != NULL && i < a->import_count; i++) {
        const struct import_config *im = &a->imports[i];
        if (im->service &&
            codec_subject_matches(im->to.len > 0 ? im->to : im->subject, SLICE_LIT("$JS.API.INFO")))
            return true;
    }
    return false;
}

/* Adds an account's mappings: for its default_js_domain if it has one and lacks JetStream, and otherwise for
 * the server's own domain. `a` is NULL for $G. */
static bool map_account(const struct options *o, const struct account_config *a, bool has_it,
                        struct mappings *m, struct arena *arena)
{
    slice account = a == NULL ? SLICE_LIT(OPTIONS_GLOBAL_ACCOUNT) : a->name;
    slice system = options_system_account(o);
    slice own = o->jetstream.domain, other = has_it ? SLICE_EMPTY : default_domain(o, account);
    if (other.len > 0)
        return add_domain(m, other, true, arena);
    /* Administrators send their domain requests in the system account. */
    bool mapped = has_it || slice_eq(account, system) || !imports_jetstream_api(a);
    return !mapped || !o->jetstream.enabled || own.len == 0 || add_domain(m, own, false, arena);
}

bool jetstream_map_domain(const struct options *o, struct accounts_config *config, struct arena *arena)
{
    struct mappings m = {config->mappings, config->mapping_count};
    if ((!o->jetstream.enabled || o->jetstream.domain.len == 0) && o->default_domains.count == 0)
        return true;
    if (!map_account(o, NULL, o->jetstream.enabled && global_has_jetstream(o), &m, arena))
        return false;
    config->mappings = m.list;
    config->mapping_count = m.count;
    struct account_config *accounts = arena_array(arena, config->account_count + 1, sizeof *accounts);
    if (accounts == NULL)
        return false;
    for (size_t i = 0; i < config->account_count; i++) {
        accounts[i] = config->accounts[i];
        m = (struct mappings){accounts[i].mappings, accounts[i].mapping_count};
        if (!map_account(o, &accounts[i], accounts[i].jetstream.enabled, &m, arena))
            return false;
        accounts[i].mappings = m.list;
        accounts[i].mapping_count = m.count;
    }
    config->accounts = accounts;
    return true;
}
