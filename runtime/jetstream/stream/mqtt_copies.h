/* mqtt_copies.h: repeats the copy in $MQTT_msgs of a republished MQTT message for which no publisher waits.
 *
 * Such a message has come from a source, an import or another domain, or in an atomic batch. Before it stores
 * the first one, the leader records FACT_UNCOPIED, the sequence from which copies may be missing. It advances
 * that as $MQTT_msgs confirms them, and erases it after the last. A leader that finds the fact sends the
 * copies of the stored messages from there on again. Their IDs make them duplicates if they had arrived.
 *
 * Owner thread: the stream's. A message that the stream has removed meanwhile gets no further copy.
 *
 * Tests: test_mqtt_forwarding */
#ifndef JETSTREAM_STREAM_MQTT_COPIES_H
#define JETSTREAM_STREAM_MQTT_COPIES_H

#include "jetstream/stream/stream.h"
#include "store/format/seqset.h"

/* The reply subject of a copy has this prefix, a token that names the stream, and the message's sequence. */
#define MQTT_COPIES_REPLY "$MQTT.copies."

/* All zero unless the stream leads. */
struct mqtt_copies {
    bool is_loaded;  /* The fact has been read under this leader, and since the last rollback. */
    uint64_t losses; /* stream_losses at that time */
    uint64_t from;   /* The value that was last recorded or proposed, or 0 if there is no fact. */
    struct seqset unconfirmed;
    /* A *pass* sends the unconfirmed copies from `next` up to `through` again. */
    uint64_t next, through;
    unsigned awaited; /* The confirmations before which the pass continues only at `send_at`. */
    int64_t send_at, record_at;
};

/* Takes a reply on such a subject. */
void stream_confirm_mqtt_copy(struct stream *, const struct stream_message *);

/* ---- for the stream's own files ---- */

struct incoming;
/* [leader] Records the fact if the message will need it. Call it before the message is proposed or stored,
 * and for an atomic batch while its messages are admitted. */
void mqtt_copies_prepare(const struct incoming *);
/* Republishes the new message `m` to `to` once `mark` is durable, with a copy that is repeated until it is
 * confirmed. Returns false, and does nothing, if mqtt_copies_prepare has not covered it. */
bool mqtt_copies_republish(const struct incoming *, slice to, const struct store_msg *m, uint64_t last,
                           uint64_t mark);
/* Repeats copies, and advances the fact. Returns when that is due again, or STORE_TIME_NONE. */
int64_t mqtt_copies_turn(struct stream *, int64_t now);
/* Advances the fact at once, before the stream is closed. */
void mqtt_copies_close(struct stream *);
void mqtt_copies_free(struct mqtt_copies *);

#endif
