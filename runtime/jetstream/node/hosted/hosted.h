/* hosted.h: a stream that runs on this server, and what serves it whether or not it has replicas.
 *
 *   hosted_stream.c      its state and subscriptions      ingest.c       incoming publishes
 *   hosted_source.c      mirrors and sources              quota.c        limits on bytes
 *   hosted_checkpoint.c  ids.db, sched.db, sources.db     redrive.c      redriven messages
 *   plain_data.c         warnings of readable data        dormant.c      what waits for JetStream
 *   hosted_latency.c     the time until an ack
 *
 * Owner thread: the stream's loop, unless a comment names another.
 *
 * Tests: test_cluster_usage, test_mqtt_quotas, test_stream_copies */
#ifndef JETSTREAM_NODE_HOSTED_H
#define JETSTREAM_NODE_HOSTED_H

#include "jetstream/consumer/consumer.h"
#include "jetstream/node/hosted/hosted_stream.h"

/* ==== ingest.c: the ingress of a stream, which queues published messages for the stream's loop.
 *
 * The ingress runs on the publisher's loop and applies backpressure. From a quarter of
 * max_buffered_msgs or max_buffered_size on, it paces the publisher. When the queue is full, it refuses the
 * message with status 429 and logs a warning. */

/* [API loop] Initializes the `ingest` field of a new stream. */
void js_ingest_init(struct hosted_stream *);
/* [stream's loop] Subtracts a message from the queue's size. Call it once for each publish that is consumed.
 */
void js_ingest_dequeued(struct hosted_stream *, const struct internal_msg *);
/* Returns true if the memory limit allows the leader no more proposals in flight. Publishes then stay queued.
 */
bool js_ingest_awaits_commits(const struct hosted_stream *);
/* Records the pacing delay, in ns, that the receivers of a republished message have imposed
 * (delivery/pacing.h). */
void js_ingest_note_republish(struct hosted_stream *, int64_t cost);

/* ==== ingest.c: adds a stream's event to a message trace (docs/spec/jetstream-semantics.md, section 20).
 *
 * A trace is not sent before all of its parts (delivery/msg_trace.h) have ended. The stream's part is queued
 * with the message. */

/* [the loop of the delivery] Ends the part with a "js" event. The caller must not use the part again. */
void js_trace_report(struct hosted_stream *, struct delivery *, struct msg_trace_part *,
                     const struct stream_trace_event *);
/* [stream's loop] Calls stream_publish for a traced message, and returns its result. After true the part has
 * ended. After false the caller keeps the part, and offers the message again later. */
bool js_trace_publish(struct hosted_stream *, struct stream_publish *, struct msg_trace_part *, int64_t now);

/* ==== quota.c: counts the bytes that each account and the whole server store, and enforces their limits.
 *
 * The streams of all shards update atomic counters without a lock, so streams on different loops can together
 * pass a limit slightly. account_usage.h has the rules for an account.
 * A refusal is logged at most every ten seconds. */

/* Returns the callbacks through which the stream's engine reserves and releases bytes. */
struct stream_quota js_quota_of(struct hosted_stream *);
/* Returns true if the stream must pause its writes until the next usage report interval, because this server
 * has used up its share of the account's free storage. */
bool js_quota_must_pause_stream(struct hosted_stream *);
/* Adds the stream's proposed but unstored bytes to the account's usage. Call it after each turn. */
void js_quota_update_bytes_in_flight(struct hosted_stream *);
/* Adds the size of the stream's store to the counters after it was opened (`on`), or subtracts it before it
 * is closed. */
void js_quota_count(struct hosted_stream *, bool on);
/* [any] Returns whether the server's streams of that kind have reached max_file_store or max_memory_store. */
bool js_quota_is_reached(struct js_node *, enum store_kind);
/* An extra replica, which exists only during a move, counts for its server and not for its account. */
void js_quota_set_extra(struct hosted_stream *, bool extra);

/* Implements stream_options.overdraw. */
bool js_quota_overdraw(void *stream, int64_t bytes);
/* Implements stream_options.stage. */
enum js_error js_quota_reserve_batch(void *stream, int64_t bytes);

/* ==== hosted_source.c: connects the engine of a mirror or of sources (source/source.h) to the stream's
 * account.
 *
 * An origin is a stream that this one copies from. The engine runs only on the stream's leader, and the first
 * turn after the stream is ready starts it. It has "settled" when each origin has a consumer for it or has
 * failed to create one; before that, an origin with interest retention may drop messages. A mirror with
 * mirror_direct also serves its origin's direct gets, while it is complete and current.
 *
 * All functions accept a stream that has no mirror or sources. */

/* Starts or runs the engine. The leader calls it at the end of each turn of the stream. */
void hosted_source_turn(struct hosted_stream *, int64_t now);
/* Offers the stream again a message of the origin that the stream could not take earlier. */
void hosted_source_resume(struct hosted_stream *);
/* Extends its subscriptions to the account's current imports, after a reload. */
void hosted_source_reload(struct hosted_stream *);
/* Applies the stream's new configuration. Returns false on allocation failure. */
bool hosted_source_update(struct hosted_stream *, int64_t now);
/* Returns whether the engine has settled, or was configured more than a second ago. After false, the stream
 * gets a turn when the result changes. */
bool hosted_source_is_settled(struct hosted_stream *);
/* Appends the JSON values of `mirror` and `sources` for the stream's info. An absent one stays empty. */
void hosted_source_write(struct hosted_stream *, struct codec_out *mirror, struct codec_out *sources);
/* Makes a follower track the positions of its current sources. Returns false on allocation failure. */
bool hosted_source_track(struct hosted_stream *);
/* Returns whether a get of the stream itself is current, stale or refused. It is not current in a mirror that
 * is not receiving from its origin. */
enum get_freshness hosted_source_freshness(const struct hosted_stream *);
/* Asks the origins to delete this stream's consumers. Call it before closing a stream that is deleted. */
void hosted_source_leave(struct hosted_stream *);
/* Stops the engine. A later hosted_source_turn starts a new one. */
void hosted_source_close(struct hosted_stream *);

/* ==== redrive.c: takes the redriven messages of a stream to its leader.
 *
 * The consumer's leader may not be the stream's. A redriven message therefore travels to the stream's leader
 * on $JSC.REDRIVE.<account>.<stream> in the system account, where no client of the account can publish. Its
 * PubAck returns in the stream's own account. */

/* Subscribes to the stream's redriven messages with `tag` if `leads` is set, and unsubscribes otherwise.
 * Returns false if the subject is invalid. */
bool hosted_redrive_listen(struct hosted_stream *, bool leads, uint32_t tag);
/* Takes a message of that subscription. The result is that of stream_redrive. */
bool hosted_redrive_take(struct hosted_stream *, const struct stream_message *, int64_t now);

/* Sends a message to be stored again. Returns false if the stream has not taken it. */
bool hosted_redrive_send(struct hosted_stream *, const struct consumer_message *, slice reply);

/* ==== hosted_checkpoint.c: reads and writes ids.db, sched.db and sources.db (stream/history.h).
 *
 * The stream's history does not depend on these files. A memory stream writes none, and reads those of the
 * backup that it is restored from. Failures are logged. */

/* Reads a file in the stream's directory. A missing or unreadable one counts as empty. Returns only transient
 * errors, such as a lack of memory. */
enum store_rc hosted_file_read(const struct hosted_stream *, const char *name, uint64_t max,
                               struct byte_buf *);
/* Gives the engine its history, before stream_open. Closes the store after an error. */
enum store_rc hosted_checkpoint_load(struct hosted_stream *, struct store *);
/* Writes the Go server's two files at most every two minutes. Call it at the end of each turn. */
void hosted_checkpoint_turn(struct hosted_stream *, int64_t now);
/* Writes all files, before an open stream closes. */
void hosted_checkpoint_close(struct hosted_stream *);

#endif
