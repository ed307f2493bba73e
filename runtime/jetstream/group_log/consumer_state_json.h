/* consumer_state_json.h: a consumer's state as JSON, which servers exchange when they restore a backup.
 *
 *     {"delivered":{"consumer_seq":3,"stream_seq":9},"ack_floor":{...},
 *      "pending":{"7":{"Sequence":2,"Timestamp":1700000000000000000}},"redelivered":{"7":1}}
 *
 * "midge_lasts_through", "midge_skipped_through" and "midge_filters" follow if the state has them. The Go
 * server ignores them.
 *
 * The functions are pure and may be called on any thread. */
#ifndef JETSTREAM_CLUSTER_CONSUMER_STATE_JSON_H
#define JETSTREAM_CLUSTER_CONSUMER_STATE_JSON_H

#include "store/consumer/consumer_state.h"

#include <midge/json.h>

/* The JSON table of struct consumer_position. */
extern const struct codec_json_table consumer_position_table;

/* Writes the state as an object. Returns false on allocation failure. */
bool consumer_state_put_json(struct codec_json_writer *, const struct consumer_state *);
/* Parses into an empty state, which the caller frees with consumer_state_free. Returns false, with nothing
 * to free, if the JSON is invalid or an allocation fails. It does not check that the numbers are
 * consistent; consumer_state_check does. */
bool consumer_state_read_json(struct consumer_state *, slice json);

/* A state that comes from another copy of a stream, such as a backup, is not valid for messages that are
 * newer than that copy's last one. consumer_state_json_limit adds that message's timestamp to a complete JSON
 * object as "midge_until". consumer_state_json_until returns the timestamp, or 0. */
void consumer_state_json_limit(struct codec_out *json, int64_t until);
int64_t consumer_state_json_until(slice json);

#endif
