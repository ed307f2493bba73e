#include "mqtt/format/alias.h"

#include "base/hash.h"
#include "base/must.h"
#include <stdlib.h>

/* The lengths of topics that get an alias. A shorter topic saves nothing, and a longer one is too large to
 * keep. */
enum { WORTH_MIN = 4, WORTH_MAX = 512 };

struct mqtt_aliases {
    struct {
        char *text;
        size_t len;
    } slots[MQTT_ALIASES];
};

void mqtt_alias_set(struct mqtt_aliases **table, uint32_t alias, slice text)
{
    if (*table == NULL)
        *table = must_calloc(1, sizeof **table);
    char *copy = must_malloc(text.len), **at = &(*table)->slots[alias - 1].text;
    memcpy(copy, text.ptr, text.len);
    free(*at);
    *at = copy;
    (*table)->slots[alias - 1].len = text.len;
}

slice mqtt_alias_get(const struct mqtt_aliases *table, uint32_t alias)
{
    if (table == NULL || alias == 0 || alias > MQTT_ALIASES || table->slots[alias - 1].text == NULL)
        return SLICE_EMPTY;
    return slice_make(table->slots[alias - 1].text, table->slots[alias - 1].len);
}

uint16_t mqtt_alias_choose(struct mqtt_aliases **table, uint32_t most, slice text, bool *known)
{
    *known = false;
    if (most == 0 || text.len < WORTH_MIN || text.len > WORTH_MAX)
        return 0;
    if (most > MQTT_ALIASES)
        most = MQTT_ALIASES;
    /* Topics with the same hash share an alias, and the latest one holds it. */
    uint16_t alias = (uint16_t)(1 + hash_bytes(text, 0) % most);
    *known = slice_eq(mqtt_alias_get(*table, alias), text);
    if (!*known)
        mqtt_alias_set(table, alias, text);
    return alias;
}

void mqtt_aliases_free(struct mqtt_aliases *table)
{
    for (size_t i = 0; table != NULL && i < MQTT_ALIASES; i++)
        free(table->slots[i].text);
    free(table);
}
