/* source_private.h: the state of one upstream of a mirror or a sourcing stream, and the functions that the
 * files of this directory share. Private to it. Everything runs on the stream's thread, and source.h defines
 * the terms. */
#ifndef JETSTREAM_SOURCE_PRIVATE_H
#define JETSTREAM_SOURCE_PRIVATE_H

#include "interest/transform.h"
#include "jetstream/config/document.h"
#include "base/names.h"
#include "jetstream/source/source.h"

enum { HASH_LEN = 8 };

/* The API level of the consumer request. An upstream lowers it when the origin's server is too old. */
enum request_level {
    LEVEL_IDENTITY = 5, /* the origin also checks that the stream has not been recreated */
    LEVEL_SOURCING = 4, /* the consumer also works on interest streams and work queues */
    LEVEL_PLAIN = 0,
};

enum upstream_state {
    UPSTREAM_WAITING,    /* requests a consumer at `at` */
    UPSTREAM_REQUESTING, /* awaits the reply to that request, which times out at `at` */
    UPSTREAM_RUNNING,    /* receives messages; checks for missed heartbeats at `at` */
};

struct upstream {
    struct sourcing *all;
    uint32_t slot;
    uint16_t generation;                /* counts its subscriptions, and is the lower half of their tags */
    const struct stream_source *config; /* points into all->config */
    struct codec_out name;              /* a source's name for stream_source_position; empty for a mirror */
    struct transform **transforms;
    size_t transform_count;
    bool wanted; /* during sourcing_update: the new configuration has this upstream */
    /* Other sources name the same stream, so the consumer's name includes the filters. */
    bool shares_origin;
    bool renamed; /* `shares_origin` changed: the old consumer is deleted once the new one exists */
    bool placed;  /* its position is known */
    enum upstream_state state;
    int64_t at;

    /* The consumer on the origin. */
    void *answers, *deliveries; /* subscriptions, or NULL */
    uint32_t answer_tag, delivery_tag;
    enum request_level level;
    struct codec_out consumer; /* the consumer's name */
    struct codec_out deliver;  /* its deliver subject */
    int64_t requested_at;      /* time of the last request, or STORE_TIME_NONE */
    unsigned fails;            /* consecutive failures */
    unsigned unanswered;       /* consecutive requests that timed out */

    /* Progress. */
    uint64_t seq;      /* the last origin sequence that was stored, proposed or skipped */
    uint64_t delivery; /* the last consumer sequence */
    uint64_t lag;
    bool near;                 /* it has come within 10 messages of the origin's end */
    int64_t last_received;     /* time of the last reply, message or heartbeat, or STORE_TIME_NONE */
    struct codec_out identity; /* of the origin; may be empty */
    /* A mirror that has messages but knew no identity: it reads its last message again and compares. */
    bool unverified;
    bool recreated; /* the origin was recreated, so it is read from its beginning */
    struct js_failure error;

    /* A flow control reply that waits until sequence `safe` is visible. */
    struct codec_out flow_reply;
    uint64_t flow_delivery, flow_seq, safe;
    struct codec_out stalled; /* the reply subject that heartbeats report as stalled */
    unsigned stalls;
};

struct sourcing {
    struct sourcing_options options;
    struct stream_config *config; /* a copy of the stream's */
    struct upstream **slots;
    size_t count;
    size_t first_free;    /* no slot below this index is free */
    struct names by_name; /* name -> upstream */
    uint64_t losses;      /* the last value of stream_losses */
    bool locating;        /* the positions of some upstreams are still being searched */
    struct codec_out hdr[2], subject, text;
    struct codec_out account, domain;
    int64_t wake_requested;
};

static inline bool upstream_is_mirror(const struct upstream *in)
{
    return in->name.len == 0;
}

/* ---- names.c ---- */

/* Appends "STREAM FILTER DESTINATION", the name under which messages refer to their source. */
void source_name(const struct stream_source *, struct codec_out *);
/* Appends the name of the consumer on the origin, JS_MIRROR_<hash> or JS_SRC_<hash>. The source must be
 * part of `config`. Returns false on allocation failure. */
bool source_consumer_name(const struct sourcing *, const struct stream_config *config,
                          const struct stream_source *, bool shares_origin, struct codec_out *);
/* Appends `subject`, with its prefix $JS.API replaced by the source's external API prefix if it has one. */
void source_api_subject(const struct stream_source *, slice subject, struct codec_out *);
/* Appends 8 random letters and digits. */
void source_random(const struct sourcing *, struct codec_out *);

/* ---- request.c ---- */

/* Requests a consumer from the origin, or resets the one that the configuration names. */
void upstream_request_consumer(struct upstream *, int64_t now);
/* Handles the reply: starts receiving, falls back to a lower API level, or schedules a retry. */
void upstream_on_reply(struct upstream *, const struct sourcing_msg *, int64_t now);
/* Handles the timeout of the request and schedules a retry. */
void upstream_on_timeout(struct upstream *, int64_t now);
/* Requests that the origin delete the consumer of an upstream that ends, unless the user created that
 * consumer. `config` contains the source. */
void upstream_remove_consumer(const struct upstream *, const struct stream_config *config);

/* ---- receive.c ---- */

/* Handles a message, heartbeat or flow control request. The result is that of sourcing_receive. */
bool upstream_receive(struct upstream *, const struct sourcing_msg *, int64_t now);
/* Sends the waiting flow control reply if all earlier messages are durable. */
void upstream_confirm(struct upstream *);

/* ---- source.c ---- */

/* Unsubscribes and schedules a new consumer request. `failed` increases the exponential backoff. */
void upstream_retry(struct upstream *, bool failed, int64_t now);
/* Returns a fresh tag for a subscription. */
uint32_t upstream_tag(struct upstream *);
/* Ends the subscription, if there is one, and sets it to NULL. */
void upstream_unsubscribe(struct upstream *, void **subscription);
/* Reads the upstream's position from the stream. */
void upstream_locate(struct upstream *);
void source_log(const struct sourcing *, int level, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));

#endif
