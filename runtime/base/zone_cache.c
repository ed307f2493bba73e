#include "base/zone_cache.h"

#include "base/duration.h"
#include "base/must.h"
#include "base/zone.h"

#include <stdlib.h>

#define RELOAD_NS (60 * NS_PER_SECOND)

struct cached_zone {
    struct zone *zone;
    int64_t loaded; /* monotonic */
    uint8_t name[];
};

int32_t zone_cache_offset(void *zone, int64_t at)
{
    return zone_offset(((const struct cached_zone *)zone)->zone, at);
}

static struct cached_zone *add(struct names *zones, slice name, int64_t now)
{
    struct zone *zone = zone_load(name);
    struct cached_zone *c = zone == NULL ? NULL : must_malloc(sizeof *c + name.len);
    if (c != NULL) {
        *c = (struct cached_zone){.zone = zone, .loaded = now};
        names_put(zones, slice_make(memcpy(c->name, slice_ptr(name), name.len), name.len), c);
        return c;
    }
    zone_free(zone);
    free(c);
    return NULL;
}

/* Keeps the old rules when the file cannot be read, as during an update of the database. */
static void reload(struct cached_zone *c, slice name, int64_t now)
{
    struct zone *zone = zone_load(name);
    c->loaded = now;
    if (zone == NULL)
        return;
    zone_free(c->zone);
    c->zone = zone;
}

struct cached_zone *zone_cache_find(struct names *zones, slice name, int64_t now)
{
    struct cached_zone *c = names_get(zones, name);
    if (c == NULL)
        c = add(zones, name, now);
    else if (now - c->loaded >= RELOAD_NS)
        reload(c, name, now);
    return c;
}

void zone_cache_free(struct names *zones)
{
    for (size_t i = 0; i < zones->count; i++) {
        struct cached_zone *c = zones->items[i].value;
        zone_free(c->zone);
        free(c);
    }
    free(zones->items);
    *zones = (struct names){0};
}
