/* intake.h: one mirror or source, from inside. For source/.
 *
 *     source.c    all intakes of a stream, and their time      ask.c       the consumer at the origin
 *     names.c     what origins and consumers are called        receive.c   what it delivers
 *     info.c      how they are doing
 */
#ifndef JETSTREAM_INTAKE_H
#define JETSTREAM_INTAKE_H

#include "interest/transform.h"
#include "jetstream/config/document.h"
#include "base/names.h"
#include "jetstream/source/source.h"

enum { HASH_LEN = 8 };

/* What the origin's server is asked for; it may be older than this one. */
enum ask_level {
    ASK_IDENTITY = 5, /* tell us when the stream is another one of that name */
    ASK_SOURCING = 4, /* a consumer that works for interest and work queue streams, too */
    ASK_PLAIN = 0,
};

enum intake_state {
    INTAKE_WAITS, /* until `at`, then it asks */
    INTAKE_ASKS,  /* for a consumer; an answer must come until `at` */
    INTAKE_RUNS,  /* looked after at `at` */
};

struct intake {
    struct sourcing *all;
    uint32_t slot;
    uint16_t generation;                /* of its subscriptions: the lower half of their tags */
    const struct stream_source *config; /* in the configuration of `all` */
    struct codec_out name; /* of a source: as stream_source_position knows it; empty: the mirror */
    struct transform **transforms;
    size_t transform_count;
    bool wanted; /* by the configuration that is being taken over */
    /* Other sources name the same stream, so the consumer's name includes the filters. */
    bool shares_origin;
    bool renamed; /* that has changed: the consumer of the old name is deleted once the new one exists */
    bool placed;  /* it is known where it stands */
    enum intake_state state;
    int64_t at;

    /* the consumer */
    void *answers, *deliveries; /* subscriptions, or NULL */
    uint32_t answer_tag, delivery_tag;
    enum ask_level level;
    struct codec_out consumer; /* its name there */
    struct codec_out deliver;  /* where it sends to */
    int64_t asked;             /* when it was last asked for; STORE_TIME_NONE: never */
    unsigned fails;            /* in a row */
    unsigned unanswered;       /* the same for requests that timed out */

    /* how far it is */
    uint64_t seq;      /* of the origin's last message that was dealt with */
    uint64_t delivery; /* of the consumer */
    uint64_t lag;
    bool near;                 /* it has been nearly at the end */
    int64_t heard;             /* STORE_TIME_NONE: never */
    struct codec_out identity; /* of the origin; may be empty */
    /* A mirror that has messages but knew no identity: it reads its last message again and compares. */
    bool unverified;
    bool recreated; /* the origin is another stream of that name: from its beginning */
    struct js_failure error;

    /* flow control: an answer that waits until `safe` is visible */
    struct codec_out flow_reply;
    uint64_t flow_delivery, flow_seq, safe;
    struct codec_out stalled; /* the origin believes that our answers do not reach it: where to */
    unsigned stalls;
};

struct sourcing {
    struct sourcing_options options;
    struct stream_config *config; /* a copy of the stream's */
    struct intake **slots;
    size_t count;
    size_t first_free;    /* no slot below it is free */
    struct names by_name; /* of struct intake */
    uint64_t losses;      /* stream_losses when it was last looked at */
    bool locating;        /* it is not known yet where the intakes are */
    struct codec_out hdr[2], subject, text;
    struct codec_out account, domain;
    int64_t told_wake;
};

static inline bool intake_is_mirror(const struct intake *in)
{
    return in->name.len == 0;
}

/* ---- names.c ---- */

/* "STREAM FILTER DESTINATION", as messages name their source. */
void source_name(const struct stream_source *, struct codec_out *);
/* Of the durable consumer that fills this stream there: JS_MIRROR_hash or JS_SRC_hash. `config` has the
 * source. false without memory. */
bool source_consumer_name(const struct sourcing *, const struct stream_config *config,
                          const struct stream_source *, bool shares_origin, struct codec_out *);
/* A subject of the API, as the origin is reached: `subject` begins with $JS.API. */
void source_api_subject(const struct stream_source *, slice subject, struct codec_out *);
/* 8 random letters and digits. */
void source_random(const struct sourcing *, struct codec_out *);

/* ---- ask.c ---- */

void intake_ask(struct intake *, int64_t now);
void intake_answered(struct intake *, const struct sourcing_letter *, int64_t now);
/* The answer did not come. */
void intake_unanswered(struct intake *, int64_t now);
/* Asks the origin to delete the durable consumer of an intake that ends. `config` has the intake's source. */
void intake_remove_consumer(const struct intake *, const struct stream_config *config);

/* ---- receive.c ---- */

bool intake_receive(struct intake *, const struct sourcing_letter *, int64_t now);
/* Answer flow control when all before it is safe. */
void intake_confirm(struct intake *);

/* ---- source.c ---- */

/* Listen no more, and ask anew: as soon as may be, or later the more often it has failed. */
void intake_retry(struct intake *, bool failed, int64_t now);
/* The next subscription has this tag. */
uint32_t intake_tag(struct intake *);
void intake_deaf(struct intake *, void **subscription);
/* Where it stands, as the stream has it. */
void intake_locate(struct intake *);
void source_log(const struct sourcing *, int level, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));

#endif
