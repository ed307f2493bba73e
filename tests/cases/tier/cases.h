/* cases.h: what the scripted cases of the tier share. They play on simulated servers what the tier's
 * simulation does not reach. Each case opens the one rig, and closes it. */
#ifndef TIER_CASES_H
#define TIER_CASES_H

#include "sim/cluster_rig.h"
#include "sim/sim_bucket.h"
#include "sim/sim_disk.h"
#include "unit.h"

#define TIER      "tier { url: \"file:///tier\", deletion_grace: \"0s\" }"
#define GRACEFUL  "tier { url: \"file:///tier\", deletion_grace: \"5m\" }"
#define PURGE     "$JS.API.STREAM.PURGE.S"
#define READ_ONLY "\"read_only\":true"
#define KEYS      "\"midge.tier.local_bytes\":\"0\",\"midge.tier.upload_interval\":\"200ms\""
#define TIERED    "\"metadata\":{" KEYS "}"
#define UNTIERED  "\"metadata\":{\"midge.tier.local_bytes\":\"\",\"midge.tier.upload_interval\":\"\"}"
#define STREAM    "{\"name\":\"S\",\"subjects\":[\"s.>\"],"
#define CREATE    "$JS.API.STREAM.CREATE.S"
#define UPDATE    "$JS.API.STREAM.UPDATE.S"
#define INFO      "$JS.API.STREAM.INFO.S"
#define GET       "$JS.API.STREAM.MSG.GET.S"
#define DELETE    "$JS.API.STREAM.DELETE.S"
#define SUCCESS   "\"success\":true"
#define EVICTED   "\"local_bytes\":0,"
#define MISSING   "last checkpoint is missing"
#define WITH(key) STREAM "\"metadata\":{" KEYS ",\"midge.tier." key "}}"
#define TAKE_OVER STREAM "\"metadata\":{" KEYS ",\"midge.tier.take_over\":\"true\"}}"
#define NEED      CU_ASSERT_TRUE_FATAL

extern struct cluster_rig *const r;
extern struct sim_bucket *bucket;

/* Counts the objects of account A. */
unsigned objects(void);
/* Creates the stream S with these further fields. */
bool create(const char *config);
/* Starts the servers, and creates S unless `config` is NULL. */
void open_with(unsigned servers, const char *jetstream, const char *config);
/* Publishes as rig_publish does, and waits until only the tier and its checkpoint have the messages. */
void evict(uint64_t first, uint64_t last, unsigned subjects);
void restart(unsigned server, enum sim_end how);
/* The rig's clients answer no PING meanwhile. */
void wait_minutes(int minutes);
/* Passes the time after a start in which a server deletes nothing, as wait_minutes does. */
void wait_for_objections(void);
/* Returns whether a get through the server finds message 1. */
bool has_first(unsigned server);
/* Returns a configuration that starts with `head` and recovers the stream from its checkpoint. */
const char *recovering(const char *head, const char *under, unsigned last);
/* Publishes on s.0 with one header. Returns whether the reply contains `wanted`. */
bool publish_with(const char *header, const char *wanted);
/* Returns a request to create the consumer with this name and these fields. */
const char *consumer_with(const char *name, const char *fields);
/* Returns the first object whose key contains the text. There must be one. */
struct sim_object *object_with(const char *suffix);

#endif
