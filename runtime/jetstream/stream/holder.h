/* holder.h: lets code other than a consumer keep the messages of an interest stream. The queues of MQTT
 * sessions do that (mqtt/queues/queues.h). A stream has at most one holder. Owner thread: the stream's. */
#ifndef JETSTREAM_STREAM_HOLDER_H
#define JETSTREAM_STREAM_HOLDER_H

#include "jetstream/stream/stream.h"

#define HOLDER_NEW_MESSAGE UINT64_MAX

/* All functions are required. Only `write_state` may call the stream or its store. */
struct stream_holder {
    /* Returns whether the message must be kept. `seq` is HOLDER_NEW_MESSAGE before it is stored. */
    bool (*needs)(struct stream_holder *, uint64_t seq, slice subject);
    /* Returns whether the message may be removed although this consumer needs it. */
    bool (*overrules)(struct stream_holder *, slice consumer, uint64_t seq);
    void (*stored)(struct stream_holder *, uint64_t seq, slice subject);
    /* Sequence 0 stands for a bulk removal. */
    void (*removed)(struct stream_holder *, uint64_t seq, slice subject);
    /* Reports that writes may be lost: the leader has changed, a proposal was dropped or the disk failed. */
    void (*interrupted)(struct stream_holder *);
    /* Adds members to the `state` of the stream's info. */
    void (*write_state)(struct stream_holder *, struct codec_json_writer *);
    uint64_t removal_mark; /* Set by the stream: the store's write position after the last purge or delete. */
};

/* Sets the holder, which the stream borrows, before stream_open. NULL removes it. */
void stream_set_holder(struct stream *, struct stream_holder *);

/* A consumer as this replica knows it. The slices are valid until the consumer changes. */
struct holder_consumer {
    slice name, filter;
    uint64_t delivered;  /* The consumer has delivered or skipped the messages up to this sequence. */
    uint64_t deliveries; /* The number of deliveries, including redeliveries. */
};
/* Gets the consumer that comes `skip` places after the first one whose name is not below `name`. Returns
 * false if there is none. */
bool stream_consumer_from(const struct stream *, slice name, size_t skip, struct holder_consumer *);

/* Returns whether the engine acts as the leader, or as the only replica. */
bool stream_leads(const struct stream *);
/* Starts to remove the messages from this sequence on that are no longer needed. */
void stream_check_interest_from(struct stream *, uint64_t seq);
/* Returns whether retention still has removals to carry out or to propose. */
bool stream_is_releasing(const struct stream *);
/* Returns whether a purge or delete is not durable yet, so that a failure of the disk would undo it. */
bool stream_has_unsynced_removal(const struct stream *);
/* Returns whether a message with this Nats-Msg-Id is durable, and its ID is still known. */
bool stream_has_durable_msg_id(const struct stream *, slice id);
/* The stream keeps its newest N message IDs beyond its duplicate window, where N is lasting_ids(). Returns
 * the last sequence whose ID is not among the newest N/2, or 0. The IDs up to that one are dropped next. */
uint64_t stream_seq_of_ids_dropped_next(const struct stream *);
/* Stores or proposes a message of the holder, whatever the quotas say. Returns false if that failed. */
bool stream_store_own(struct stream *, slice subject, slice data, int64_t now);
/* Removes a message, or proposes that. Returns false if that failed. */
bool stream_remove_own(struct stream *, uint64_t seq);

#endif
