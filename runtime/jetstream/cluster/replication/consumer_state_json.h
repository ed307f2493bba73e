/* consumer_state_json.h: how far a consumer is, as servers tell each other when a backup has brought one:
 *
 *     {"delivered":{"consumer_seq":3,"stream_seq":9},"ack_floor":{...},
 *      "pending":{"7":{"Sequence":2,"Timestamp":1700000000000000000}},"redelivered":{"7":1}}
 *
 * Pure functions, any thread. */
#ifndef JETSTREAM_CLUSTER_CONSUMER_STATE_JSON_H
#define JETSTREAM_CLUSTER_CONSUMER_STATE_JSON_H

#include "store/consumer/consumer_state.h"

#include <midge/json.h>

/* Of a struct consumer_position. */
extern const struct codec_json_table consumer_position_table;

/* false without memory. */
bool consumer_state_put_json(struct codec_json_writer *, const struct consumer_state *);
/* Into an empty state, which stays so when this is false: it is none, or there is no memory. Whether its
 * numbers agree is for consumer_state_check. */
bool consumer_state_read_json(struct consumer_state *, slice json);

#endif
