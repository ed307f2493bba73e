/* table.h: an intrusive hash table keyed by byte strings, which grows and shrinks with its contents.
 *
 * A table starts as {.seed = random}. Adding never fails: on allocation failure the chains get longer. An
 * empty table owns no memory. The owner of the table provides any locking. */
#ifndef MQTT_TABLE_H
#define MQTT_TABLE_H

#include <midge/slice.h>

struct mqtt_link {
    struct mqtt_link *next;
    uint64_t hash;
    slice key; /* points into the item */
};

struct mqtt_table {
    struct mqtt_link **buckets; /* NULL: `chain` is the only bucket */
    struct mqtt_link *chain;
    size_t mask, count;
    uint64_t seed;
};

/* The struct that contains `member` at `ptr`, which is not NULL. */
#define MQTT_OWNER(ptr, type, member) ((type *)(void *)((char *)(ptr)-offsetof(type, member)))

void mqtt_table_add(struct mqtt_table *t, struct mqtt_link *item, slice key);
void mqtt_table_remove(struct mqtt_table *t, struct mqtt_link *item);

/* Returns the item with this key, or NULL. An item whose first member is its link needs no cast. */
void *mqtt_table_find(const struct mqtt_table *t, slice key);

/* Returns the item that follows `item`, the first one for NULL, and NULL at the end. Adding or removing an
 * item changes the order. */
void *mqtt_table_after(const struct mqtt_table *t, const struct mqtt_link *item);

/* Empties the table and returns its items, chained by `next`. */
struct mqtt_link *mqtt_table_take_all(struct mqtt_table *t);

#endif
