/* Checks that an update has given a stream or consumer a configuration that a creation would accept, too. It
 * repeats the creation in an empty catalog, so both worlds stay undisturbed. */
#include "jetstream/catalog/catalog.h"
#include "simulations/history/program/program_private.h"

static bool has_no_interest(void *ctx, slice account, slice subject)
{
    (void)ctx;
    (void)account;
    (void)subject;
    return false;
}

/* Leaves out what only an update can lead to: a seal, a former mirror, and more consumers than the limit. */
static struct catalog_stream *create_stream(struct catalog_account *a, const struct json *shown,
                                            struct js_failure *why)
{
    struct catalog_stream *s = NULL;
    struct stream_config config;
    if (!stream_config_read(slice_str(json_show(shown)), true, &config, why))
        return NULL;
    config.mirror_direct &= config.has_mirror;
    config.max_consumers = -1;
    if (!config.sealed)
        (void)catalog_stream_create(a, &config, false, 0, &s, why);
    stream_config_free(&config);
    return s;
}

static void create_consumer(struct catalog_stream *s, const char *name, const struct json *shown,
                            struct js_failure *why)
{
    struct catalog_consumer *made;
    struct consumer_config config;
    if (consumer_config_read(slice_str(json_show(shown)), true, &config, why))
        (void)catalog_consumer_upsert(s, slice_str(name), &config, ACTION_CREATE, false, 0, &made, why);
    consumer_config_free(&config);
}

void creatable_check(struct world *w, const struct json *config)
{
    const char *target = w->run->step.target;
    const struct stream_view *view = world_stream(w, target);
    const bool is_consumer = target[1] != '\0';
    struct js_failure why = {0}, ignored;
    if (w != &w->run->reference) /* The subject's allocations may be set to fail. */
        return;
    struct catalog *catalog = js_meta_new(&(struct catalog_options){.limits.has_tier = true,
                                                                    .max_memory = INT64_MAX,
                                                                    .max_storage = INT64_MAX,
                                                                    .has_interest = has_no_interest});
    catalog_upsert_account(catalog, SLICE_LIT("A"),
                           &(struct catalog_limits){.has = {true}, .tier = {JS_ACCOUNT_UNLIMITED}});
    struct catalog_stream *s = create_stream(catalog_find_account(catalog, SLICE_LIT("A")),
                                             is_consumer ? json_get(view->info, "config") : config, &why);
    if (s != NULL && is_consumer) {
        JSON_EACH (other, view->consumers) {
            if (strcmp(other->key, target + 2) != 0)
                create_consumer(s, other->key, json_get(other, "config"), &ignored);
        }
        create_consumer(s, target + 2, config, &why);
    }
    js_meta_free(catalog);
    if (why.error != JS_OK)
        run_report(w->run, target, "uncreatable", why.text);
}
