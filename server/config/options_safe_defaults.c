/* `safe_defaults`: one key that turns on the stricter policies of a release. */
#include "server/config/options_read_private.h"

enum release { RELEASE_0_6_0, RELEASE_0_7_0 };
static const char *const releases[] = {[RELEASE_0_6_0] = "0.6.0", [RELEASE_0_7_0] = "0.7.0"};
#define RELEASE_COUNT countof(releases)

/* The member of struct options must be a bool, and its path must be that of the key. */
#define SETS(release, member) \
    {#member, _Generic(((struct options *)NULL)->member, bool: offsetof(struct options, member)), release}

/* `safe_defaults: RELEASE` turns on the keys of that release and all earlier ones. A published release's rows
 * never change, so add a new key under the next release. docs/security.md lists each key. */
static const struct safe_key {
    const char *path;
    size_t offset;
    enum release since;
} safe_keys[] = {
    SETS(RELEASE_0_6_0, hardening.check_targets),
    SETS(RELEASE_0_6_0, hardening.check_reads),
    SETS(RELEASE_0_6_0, hardening.require_callout_permissions),
    SETS(RELEASE_0_6_0, hardening.match_websocket_tls),
    SETS(RELEASE_0_6_0, hardening.guard_websocket),
    SETS(RELEASE_0_6_0, hardening.discard_unchecked_wills),
    SETS(RELEASE_0_6_0, hardening.limit_consumers),
};
#define KEY_COUNT countof(safe_keys)

/* Returns the i-th key that the value sets, or NULL. */
static const struct safe_key *key_of(slice value, size_t i)
{
    for (size_t release = 0; release < RELEASE_COUNT; release++) {
        for (size_t k = 0; slice_eq_str(value, releases[release]) && k < KEY_COUNT; k++) {
            if (safe_keys[k].since <= release && i-- == 0)
                return &safe_keys[k];
        }
    }
    return NULL;
}

bool opt_read_safe_defaults(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct options *o = into;
    const struct safe_key *key;
    if (e->value->type != CFG_STRING || key_of(e->value->string, 0) == NULL) {
        /* The Go server allows a configuration variable with this name. */
        if (!e->value->used)
            opt_error(r, e->value,
                      "safe_defaults must name a release that this server knows, such as \"%s\", got %s",
                      releases[safe_keys[KEY_COUNT - 1].since], opt_show(r, e->value));
        return true;
    }
    o->safe_defaults = arena_copy(r->arena, e->value->string);
    for (size_t i = 0; (key = key_of(o->safe_defaults, i)) != NULL; i++)
        *(bool *)((char *)o + key->offset) = true;
    return true;
}

const char *options_safe_default(const struct options *o, size_t i, bool *on)
{
    const struct safe_key *key = key_of(o->safe_defaults, i);
    if (key == NULL)
        return NULL;
    *on = *(const bool *)((const char *)o + key->offset);
    return key->path;
}

const char *options_newer_safe_defaults(const struct options *o)
{
    return key_of(o->safe_defaults, KEY_COUNT - 1) != NULL ? NULL : releases[safe_keys[KEY_COUNT - 1].since];
}
