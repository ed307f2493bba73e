/* stream.h: the MQTT parts of the stream engine. It implements mqtt_hooks.stream (mqtt/hooks.h).
 *
 *   drain.c      the writes that may exceed a storage limit
 *   replies.c    error replies, and the duplicate windows of MQTT's message IDs
 *   republish.c  the stored copies of republished messages
 *
 * Owner thread: the stream's. Tests: test_mqtt_quotas, test_mqtt_forwarding, test_mqtt_captures */
#ifndef MQTT_STREAM_STREAM_H
#define MQTT_STREAM_STREAM_H

#include "mqtt/hooks.h"

/* The reply subject of a copy has this prefix, a token that names the stream, and the message's sequence. */
#define MQTT_COPIES_REPLY "$MQTT.copies."
/* A stream adds this header when it resends a copy to $MQTT_msgs. It holds the original's timestamp. */
#define MQTT_SINCE "Nmqtt-Since"

/* Handles the PubAck of $MQTT_msgs for the copy of a republished message (see MQTT_COPIES_REPLY). */
void mqtt_copies_on_puback(struct stream *, const struct stream_message *);

/* ---- hooks ---- */

bool mqtt_may_exceed_storage_limit(const struct incoming *);
bool mqtt_drain_may_use_headroom(const struct incoming *);
void mqtt_drain_reset_overdraft(struct stream *);
int64_t mqtt_duplicate_window_for_id(const struct incoming *, slice id);
bool mqtt_count_and_format_refusal(struct stream *, slice reply, const struct js_failure *,
                                   struct codec_out *out);
void mqtt_copies_save_first_uncopied(const struct incoming *);
bool mqtt_republish(const struct incoming *, slice to, const struct store_msg *, uint64_t last,
                    uint64_t mark);
bool mqtt_republish_duplicate(const struct incoming *, uint64_t seq);
int64_t mqtt_copies_resend_unconfirmed(struct stream *, int64_t now);
void mqtt_copies_save_progress_at_close(struct stream *);
void mqtt_copies_free(struct stream *);

#endif
