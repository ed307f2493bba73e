/* source.h: the engine that fills a stream from other streams, as a mirror or from sources.
 *
 * An *origin* is a stream that is read, and its *identity* distinguishes it from a later stream of the
 * same name. The engine has one *upstream* for the mirror or for each source. An upstream requests a push
 * consumer from the origin's API and stores what it delivers. After a gap or missed heartbeats it requests
 * a new consumer, and verifies that the origin still has what was copied (verify.c).
 * See docs/spec/jetstream-semantics.md 14.
 *
 * Persistence. A mirror resumes after its last sequence, which equals the origin's. All else that must
 * survive a restart, an election or a failed write is in the stream's history (stream/history.h).
 *
 * Flow control. The engine replies to a flow control request only after all earlier messages are durable
 * (stream_visible), because the reply lets a work queue origin remove them.
 *
 * The engine has no I/O, and runs only on the stream's leader. All calls and callbacks run on the stream's
 * thread, and a callback must not call the engine. `now` and deadlines are monotonic times. The engine
 * copies the slices that it keeps. It supports at most 65535 upstreams.
 *
 * Tests: test_source_engine, test_restored_origins, client_js_sourcing, client_js_origin */
#ifndef JETSTREAM_SOURCE_H
#define JETSTREAM_SOURCE_H

#include "jetstream/stream/stream.h"

struct sourcing;

/* The callbacks through which the engine emits its effects. All are required. */
struct sourcing_sink {
    void *ctx;
    /* Publishes in the stream's account. Returns false if the subject has no subscriber. */
    bool (*send)(void *ctx, const struct stream_message *);
    /* Subscribes in the stream's account. The owner passes the messages to sourcing_receive with this tag.
     * Returns a handle, or NULL if the subject is invalid. */
    void *(*subscribe)(void *ctx, slice subject, uint32_t tag);
    /* Ends a subscription. Messages that are already queued may still arrive with its tag. */
    void (*unsubscribe)(void *ctx, void *subscription);
    /* Requests a call of sourcing_run at time `at`, and replaces the previous request. */
    void (*wake_at)(void *ctx, int64_t at);
    void (*random)(void *ctx, void *buf, size_t len);
    void (*log)(void *ctx, int level, const char *line); /* levels of store_hooks.log */
};

struct sourcing_options {
    struct stream *stream; /* must be ready; borrowed for the engine's lifetime */
    slice account;         /* the account's name; copied, like the JetStream `domain`, which may be empty */
    slice domain;
    slice cluster;       /* the name of this server's cluster, or empty */
    slice mirrored;      /* the origin's identity if the history lacks it, or empty */
    bool at_once;        /* the stream is new: skip the jitter that spreads the requests at startup */
    bool are_added;      /* An update has just given the stream its first sources. */
    bool scoped_replies; /* reply subjects name the origin and the consumer, so that permissions can too */
    struct sourcing_sink sink;
};

/* After a reload, sets whether the reply subjects of later requests name the origin and the consumer. */
void sourcing_name_origin_in_replies(struct sourcing *, bool on);

/* For a follower, which runs no sourcing: makes the stream track the positions of its configured sources
 * (stream_track_sources). Returns false on allocation failure. */
bool sourcing_track(struct stream *);

/* [any thread] Appends the names of the durable consumers that a stream with this configuration needs on the
 * stream `origin` of its own account and domain. Each name is preceded by its length. */
void sourcing_list_consumers_on_origin(const struct stream_config *, slice account, slice domain,
                                       slice origin, struct byte_buf *names);

/* Creates the engine for the stream's current configuration. Returns NULL on allocation failure. */
struct sourcing *sourcing_new(const struct sourcing_options *, int64_t now);
/* Adopts the stream's new configuration. Unchanged upstreams continue; removed ones end, and their
 * consumers are deleted. Returns false on allocation failure, which may leave the engine without
 * upstreams. */
bool sourcing_update(struct sourcing *, int64_t now);
/* Requests that the origins delete the consumers that this engine created. Call it when the stream is
 * deleted. */
void sourcing_leave(struct sourcing *);
/* Unsubscribes and frees the engine, which may be NULL. Ephemeral consumers on the origins expire by
 * themselves. */
void sourcing_free(struct sourcing *);

/* Handles timeouts, retries and waiting flow control replies. Call it at the time that sink.wake_at
 * requested, and after each turn of the stream. */
void sourcing_run(struct sourcing *, int64_t now);

/* A message that arrived on a subscription of the engine. */
struct sourcing_msg {
    uint32_t tag;
    slice subject; /* the subject under which the origin stores the message */
    slice reply;
    slice hdr;
    slice data;
};
/* Handles a message, and ignores one with an outdated tag. Returns false if the stream cannot take it yet;
 * the caller then offers the same message again, before any other. */
bool sourcing_receive(struct sourcing *, const struct sourcing_msg *, int64_t now);

/* Returns true if every upstream is running or has failed to get a consumer. */
bool sourcing_settled(const struct sourcing *);

/* Whether a mirror may serve direct gets for its origin. It may only if it copies and keeps all the origin's
 * messages, and can identify every message that the origin has since removed. */
enum mirror_service {
    MIRROR_SERVES_NONE,
    MIRROR_SERVES_CURRENT, /* The mirror has nearly caught up with a verified origin in another cluster. */
    MIRROR_SERVES_STALE,   /* The mirror had caught up, and the origin does not reply now. */
};
enum mirror_service sourcing_mirror_service(const struct sourcing *);
/* Returns the sequence below which a mirror's origin is known to have removed all messages, or 0. */
uint64_t sourcing_origin_first_seq(const struct sourcing *);
/* Returns true if the stream is a mirror that has stopped, because its origin has another history. It works
 * on every replica. */
bool sourcing_has_stopped(const struct stream *);
/* Returns true if the stream is a mirror that has copied messages, and whose origin does not reply. It works
 * on every replica. */
bool sourcing_is_cut_off(const struct stream *);

/* Write the JSON values of `mirror` (an object) and `sources` (an array) for the stream's info. Each
 * writes nothing if the stream has none. */
void sourcing_mirror_write(struct sourcing *, struct codec_json_writer *, int64_t now);
void sourcing_sources_write(struct sourcing *, struct codec_json_writer *, int64_t now);

#endif
