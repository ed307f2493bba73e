#include "mqtt/table.h"

#include "base/hash.h"
#include <assert.h>
#include <stdlib.h>

enum { CHAIN_MAX = 4 }; /* items that need no buckets */

static struct mqtt_link **bucket_at(struct mqtt_table *t, uint64_t hash)
{
    return t->buckets == NULL ? &t->chain : &t->buckets[hash & t->mask];
}

static struct mqtt_link *first_at(const struct mqtt_table *t, uint64_t hash)
{
    return t->buckets == NULL ? t->chain : t->buckets[hash & t->mask];
}

static void put(struct mqtt_table *t, struct mqtt_link *item)
{
    struct mqtt_link **bucket = bucket_at(t, item->hash);
    item->next = *bucket;
    *bucket = item;
    t->count++;
}

struct mqtt_link *mqtt_table_take_all(struct mqtt_table *t)
{
    struct mqtt_link *all = NULL;
    for (size_t i = 0; i <= t->mask; i++) {
        for (struct mqtt_link *item = first_at(t, i), *next; item != NULL; item = next) {
            next = item->next;
            item->next = all;
            all = item;
        }
    }
    free(t->buckets);
    *t = (struct mqtt_table){.seed = t->seed};
    return all;
}

/* `size` is a power of two. */
static void resize(struct mqtt_table *t, size_t size)
{
    struct mqtt_link **buckets = size == 1 ? NULL : calloc(size, sizeof(struct mqtt_link *));
    if (size > 1 && buckets == NULL)
        return;
    struct mqtt_link *item = mqtt_table_take_all(t);
    t->buckets = buckets;
    t->mask = size - 1;
    for (struct mqtt_link *next; item != NULL; item = next) {
        next = item->next;
        put(t, item);
    }
}

void mqtt_table_add(struct mqtt_table *t, struct mqtt_link *item, slice key)
{
    if (t->count >= CHAIN_MAX && t->count > t->mask)
        resize(t, t->mask == 0 ? 16 : 2 * (t->mask + 1));
    item->key = key;
    item->hash = hash_bytes(key, t->seed);
    put(t, item);
}

void mqtt_table_remove(struct mqtt_table *t, struct mqtt_link *item)
{
    struct mqtt_link **at = bucket_at(t, item->hash);
    for (; *at != item; at = &(*at)->next)
        assert(*at != NULL);
    *at = item->next;
    t->count--;
    if (t->buckets != NULL && t->count <= t->mask / 16)
        resize(t, t->count == 0 ? 1 : (t->mask + 1) / 4);
}

void *mqtt_table_find(const struct mqtt_table *t, slice key)
{
    uint64_t hash = hash_bytes(key, t->seed);
    struct mqtt_link *item = first_at(t, hash);
    while (item != NULL && (item->hash != hash || !slice_eq(item->key, key)))
        item = item->next;
    return item;
}

void *mqtt_table_after(const struct mqtt_table *t, const struct mqtt_link *item)
{
    struct mqtt_link *next = item == NULL ? NULL : item->next;
    for (size_t i = item == NULL ? 0 : ((size_t)item->hash & t->mask) + 1; next == NULL && i <= t->mask; i++)
        next = first_at(t, i);
    return next;
}
