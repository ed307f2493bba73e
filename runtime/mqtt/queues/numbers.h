/* numbers.h: the number of the last write that was taken from each publisher (struct queue_order).
 *
 * The table belongs to one thread, starts as {.seed = random}, and is freed by table_free_items. A publisher
 * is not remembered on allocation failure, or beyond a million. */
#ifndef MQTT_QUEUES_NUMBERS_H
#define MQTT_QUEUES_NUMBERS_H

#include "base/table.h"
#include "mqtt/queues/wire.h"

#define QUEUE_NUMBERS_SWEEP INT64_C(30000000000) /* ns between two calls of queue_numbers_sweep */

enum queue_number { QUEUE_NUMBER_REPEATED, QUEUE_NUMBER_NEXT, QUEUE_NUMBER_OTHER };

/* Compares a write's number with the last one of its publisher. An unknown publisher gives
 * QUEUE_NUMBER_OTHER. */
enum queue_number queue_numbers_check(const struct table *, const struct queue_order *);
/* Makes the write the last one of its publisher. */
void queue_numbers_note(struct table *, const struct queue_order *);
/* Forgets the publishers without a write since the last call. */
void queue_numbers_sweep(struct table *);

#endif
