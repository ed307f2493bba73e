/* source.h: how a stream is filled from other streams: as the mirror of one, or from sources.
 *
 * An engine without I/O. For the mirror or for each source there is an *intake*: it asks the API of the
 * origin for a consumer, takes what that delivers, and stores it. When something is missing or nothing is
 * heard any more, it asks for another one, behind what it has. The facts stand in
 * docs/spec/jetstream-semantics.md 14.
 *
 * What survives. Only who a mirror's origin was (sourcing_mirrored): a mirror goes on behind its last
 * sequence, which is the origin's, and a source behind the last message that names it in Nats-Stream-Source
 * (stream_source_position). After a write that failed they begin anew from there.
 *
 * Flow control. The origin waits with further messages, and with the removal of those that a work queue has
 * given away, until it is answered. That answer waits until all before it is safe (stream_visible).
 *
 * Owner thread: that of the stream; callbacks too, which must not call this again. Times are nanoseconds of
 * the Unix epoch. Slices that go in are copied when they are needed longer. */
#ifndef JETSTREAM_SOURCE_H
#define JETSTREAM_SOURCE_H

#include "jetstream/stream/stream.h"

struct sourcing;

struct sourcing_sink {
    void *ctx;
    /* Publish in the stream's account. false: nobody is there who would take it. */
    bool (*send)(void *ctx, const struct stream_message *);
    /* Subscribe in the stream's account; what comes goes to sourcing_receive with that tag. NULL without
     * memory. */
    void *(*subscribe)(void *ctx, slice subject, uint32_t tag);
    /* What is still on its way may come, with the old tag. */
    void (*unsubscribe)(void *ctx, void *subscription);
    /* Call sourcing_run at that time, in place of what was said before (STORE_TIME_NONE: no more). */
    void (*wake_at)(void *ctx, int64_t at);
    void (*random)(void *ctx, void *buf, size_t len);
    void (*log)(void *ctx, int level, const char *line); /* levels of store_hooks.log */
};

struct sourcing_options {
    struct stream *stream; /* lent for its life, and ready */
    slice account;         /* its name, and the domain of this JetStream (may be empty): lent */
    slice domain;
    slice mirrored; /* which one of the streams of its origin's name a mirror has followed; empty: not known.
                       Lent, too */
    bool at_once; /* the stream is new: its origins are asked without the delay that spreads those of a start
                   */
    struct sourcing_sink sink;
};

/* For a follower, which runs no sourcing: makes the stream track the positions of its configured sources
 * (stream_track_sources). Returns false on allocation failure. */
bool sourcing_track(struct stream *);

/* For the stream's present configuration. NULL without memory. */
struct sourcing *sourcing_new(const struct sourcing_options *, int64_t now);
/* The stream has another configuration: intakes that it still has go on. What is no longer wanted ends, and
 * its durable consumer is removed. false without memory: then it is as if there were no sources. */
bool sourcing_update(struct sourcing *, int64_t now);
/* The stream is deleted: so are the durable consumers that its origins have for it. */
void sourcing_leave(struct sourcing *);
/* Its other consumers are forgotten by their streams when nobody listens any more. */
void sourcing_free(struct sourcing *);

/* The time of wake_at has come, or the stream had a turn. */
void sourcing_run(struct sourcing *, int64_t now);

/* The wall clock has jumped by `step`. Moves every deadline along. */
void sourcing_clock_stepped(struct sourcing *, int64_t step);

struct sourcing_letter {
    uint32_t tag;
    slice subject; /* as the message is stored at its origin */
    slice reply;
    slice hdr;
    slice data;
};
/* false: the stream's store has to fetch something first. Offer the same letter again, before others. */
bool sourcing_receive(struct sourcing *, const struct sourcing_letter *, int64_t now);

/* For the next start: which one of the streams of its origin's name the mirror follows. Empty: not known, or
 * no mirror. Valid until the next call. */
slice sourcing_mirrored(const struct sourcing *);

/* Each origin has given a consumer, or can not now. */
bool sourcing_settled(const struct sourcing *);

/* A mirror that is nearly as far as its origin: it may answer direct gets for it. */
bool sourcing_caught_up(const struct sourcing *);

/* The values of `mirror` and `sources` in the stream's info: an object, or an array. Nothing when it has
 * none. */
void sourcing_mirror_write(struct sourcing *, struct codec_json_writer *, int64_t now);
void sourcing_sources_write(struct sourcing *, struct codec_json_writer *, int64_t now);

#endif
