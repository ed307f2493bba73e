/* mqtt_slow_sim.h: a slow MQTT subscriber fills a small store, on one server or three, whose queues give way.
 *
 * The slow one has a queue or consumers, or is the member of a group. The seed draws its pace and window, the
 * sizes of the store and the messages, and how soon the store is full. Some seeds add a reconnect, a change
 * of the leader or a crash. A second subscriber keeps up.
 *
 * - Nothing is dropped in the first 30 seconds, and the second subscriber gets every acknowledged message.
 * - The slow one gets its messages in order, ends with the newest, and is never closed.
 * - midge_mqtt_dropped_msgs counts what it misses.
 * - The publisher is closed only after a fault, or if it fills the store within 45 seconds.
 * - The store is empty at the end.
 *
 * In an eighth of the seeds, 120 to 143 being the first, the backlog stays below half of the store, and
 * another stream fills the rest. Nothing may be dropped then.
 *
 * Single-threaded; the seed determines the run. */
#ifndef SIM_MQTT_SLOW_SIM_H
#define SIM_MQTT_SLOW_SIM_H

#include "sim/sim_seeds.h"

/* Runs one seed. Returns the violation, or NULL. */
sim_run_fn mqtt_slow_sim;

#endif
