/* proxies { trusted: [ { key: K } ] } */
#include "identity/nkey_text.h"
#include "server/config/options_read_private.h"
#include <midge/nkeys.h>

static bool set_key(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    slice *key = into;
    if (!opt_string(r, e->value, key))
        return false;
    struct nkey_public read;
    if (!nkey_read_public(*key, &read))
        opt_error(r, e->value, "invalid proxy key %s", opt_quote(r, *key));
    return true;
}

static const struct opt_key entry_keys[] = {
    OPT_KEY("key public_key", OPT_SET("string", set_key), OPT_UNSET("required"),
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE), "The proxy's public nkey."),
};
static const struct opt_block entry_block = {OPT_KEYS("proxies.trusted", entry_keys),
                                             .unknown_before = "unknown field ", .unknown_after = ""};

static bool set_trusted(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct opt_list *trusted = into;
    if (e->value->type != CFG_LIST) {
        opt_error(r, e->value, "expected proxies' trusted field to be an array, got %s",
                  cfg_type_name(e->value->type));
        return true;
    }
    const struct cfg_list *list = e->value->list;
    *trusted = (struct opt_list){.items = arena_array(r->arena, list->count, sizeof *trusted->items)};
    for (size_t i = 0; i < list->count && trusted->items != NULL; i++) {
        const struct cfg_value *v = list->items[i];
        if (v->type != CFG_MAP)
            opt_error(r, v, "expected proxies' trusted entry to be a map/struct, got %s",
                      cfg_type_name(v->type));
        else if (!opt_read_block(r, &entry_block, &trusted->items[trusted->count++], v->map, NULL))
            return false;
    }
    return true;
}

static const struct opt_key keys[] = {
    OPT_KEY("trusted", OPT_BLOCK("list of blocks", set_trusted, entry_block), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "The trusted proxies. Removing one closes the connections that came through it."),
};
const struct opt_block opt_proxies_block = {OPT_KEYS("proxies", keys), .unknown_before = "unknown field ",
                                            .unknown_after = ""};

bool opt_read_proxies(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct options *o = into;
    if (e->value->type != CFG_MAP)
        opt_error(r, e->value, "expected proxies to be a map/struct, got %s", cfg_type_name(e->value->type));
    else
        opt_read_block(r, &opt_proxies_block, &o->proxies, e->value->map, NULL);
    return true;
}
