/* figures.h: a consumer's positions and counts as a struct, for monitoring without JSON. Call the functions
 * on the stream's thread. */
#ifndef JETSTREAM_CONSUMER_FIGURES_H
#define JETSTREAM_CONSUMER_FIGURES_H

#include "jetstream/consumer/consumer.h"

struct consumer_figures {
    struct consumer_position delivered, floor;
    int64_t last_delivery, last_ack; /* Unix time in ns, or STORE_TIME_NONE */
    uint64_t ack_pending, redelivered, waiting, pending;
    uint64_t missed; /* See consumer_missed_message_count. Only a leader sets this and `oldest_waiting`. */
    int64_t oldest_waiting; /* See consumer_oldest_unacked_timestamp. */
    bool is_unread;         /* No client receives the consumer's messages. */
};

/* These return the numbers that consumer_monitor_info_write and consumer_follower_info_write write as JSON.
 */
struct consumer_figures consumer_monitor_figures(struct consumer *, int64_t now);
struct consumer_figures consumer_follower_figures(const struct consumer_config *,
                                                  const struct consumer_state *);
void consumer_write_midge_info(struct codec_json_writer *, struct consumer *);

#endif
