#include "base/zone.h"
#include "jetstream/node/node_state.h"

#define RELOAD_NS (60 * NS_PER_SECOND)

struct cached_zone {
    struct zone *zone;
    int64_t loaded; /* monotonic */
    uint8_t name[];
};

static int32_t ahead(void *ctx, int64_t at)
{
    return zone_offset(((const struct cached_zone *)ctx)->zone, at);
}

static struct cached_zone *add(struct js_shard *s, slice name)
{
    struct zone *zone = zone_load(name);
    struct cached_zone *c = zone == NULL ? NULL : malloc(sizeof *c + name.len);
    if (c != NULL) {
        *c = (struct cached_zone){.zone = zone, .loaded = s->loop->now};
        if (names_put(&s->zones, slice_make(memcpy(c->name, slice_ptr(name), name.len), name.len), c))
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

bool js_zones_find(void *shard, slice name, struct schedule_zone *out)
{
    struct js_shard *s = shard;
    struct cached_zone *c = names_get(&s->zones, name);
    if (c == NULL)
        c = add(s, name);
    else if (s->loop->now - c->loaded >= RELOAD_NS)
        reload(c, name, s->loop->now);
    *out = (struct schedule_zone){.ahead = ahead, .ctx = c};
    return c != NULL;
}

void js_zones_free(struct js_shard *s)
{
    for (size_t i = 0; i < s->zones.count; i++) {
        struct cached_zone *c = s->zones.items[i].value;
        zone_free(c->zone);
        free(c);
    }
    free(s->zones.items);
    s->zones = (struct names){0};
}
