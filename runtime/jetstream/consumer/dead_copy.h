/* dead_copy.h: the headers of a dead letter, and the reply to it (docs/api.md).
 *
 * Pure functions; any thread. */
#ifndef JETSTREAM_DEAD_COPY_H
#define JETSTREAM_DEAD_COPY_H

#include "store/store.h"

#include <midge/memory.h>

enum {
    DEAD_HOPS_MAX = 16,    /* a message that became a dead letter this often is not copied again */
    DEAD_DETAIL_MAX = 512, /* The most bytes of the client's reason that a dead letter carries. */
    DEAD_ERROR_MAX = 256,
};

enum { LETTERS_STREAM = 1, LETTERS_DOMAIN, LETTERS_SECRET }; /* the keys of REMARK_LETTERS */

enum dead_reason { DEAD_MAX_DELIVER, DEAD_TERMINATED, DEAD_EXPIRED };

struct dead_origin {
    slice account, domain, stream, consumer;
    int64_t created; /* The consumer's creation time. */
    uint64_t nonce;  /* distinguishes the failures of one message; 0 in the marks of midge 0.2.0 */
    uint64_t deliveries;
    enum dead_reason reason;
    slice detail; /* what the client sent after +TERM; any bytes */
    bool omitted; /* The dead letter omits the message's body and headers. */
    slice key;    /* The message's ordering key. A dead letter names it only if `omitted` is set. */
    slice secret; /* The consumer's key for signatures. Without it, a dead letter is not signed. */
};

/* Returns how often the message has been a dead letter, by its own header. */
unsigned dead_copy_hops(slice hdr);

/* Writes the header block of the dead letter. Its Nats-Msg-Id is the same for every attempt, on every
 * replica. The message's own Nats-* headers get a prefix, so that none of them affects the stream that stores
 * the dead letter. */
void dead_copy_headers(struct codec_out *, const struct dead_origin *, const struct store_msg *);

/* What a dead letter says about itself. The slices point into its headers. */
struct dead_letter_view {
    slice consumer, subject, id, key;
    uint64_t seq;
    int64_t ts;
    bool omitted, terminated;
};
/* Returns true if the headers are those of a valid dead letter of the consumer that `origin` names. */
bool dead_copy_read(slice hdr, const struct dead_origin *origin, struct dead_letter_view *);

/* Returns true if the dead letter was signed with the secret of `origin`. The signature covers every field
 * that a redrive uses. Returns false on allocation failure. */
bool dead_copy_is_signed(slice hdr, slice data, const struct dead_origin *origin);
/* Returns true if the dead letter has reached its stream on a path that does not check its publisher: through
 * a source, a stream import, or from a hub (targets_mark_dead_letter_unverified). */
bool dead_copy_has_unverified_publisher(slice hdr);

/* Returns true if the headers name the stream and consumer of `origin`, but another account or domain. */
bool dead_copy_has_other_account_or_domain(slice hdr, const struct dead_origin *origin);

/* Returns true if `text` is empty, equals the dead letter's reason, or occurs in its detail header. */
bool dead_copy_has_reason(slice hdr, slice text);

/* Sets the stream and the consumer that a dead letter names. The slices point into its headers. */
void dead_copy_read_origin(slice hdr, slice *stream, slice *consumer);
/* Returns true if the headers claim to be those of a dead letter. */
bool dead_copy_is_claimed(slice hdr);
/* Returns true if the headers claim to be those of a dead letter of some consumer in this account and domain.
 */
bool dead_copy_is_from(slice hdr, slice account, slice domain);

/* A *redriven* message is a dead letter that was stored in its stream again, for one consumer. Its first
 * header names that consumer. It is a Nats-Stream-Source, because no client can publish one. */
#define DEAD_REDRIVEN "NATS/1.0\r\nNats-Stream-Source: $REDRIVE:"
/* Writes the header block of a redriven message. The original's Nats-* headers keep their prefix. */
void dead_copy_redrive_headers(struct codec_out *, const struct dead_letter_view *, slice hdr);
/* Returns the consumer that a redriven message is for, or an empty slice for any other message. */
slice dead_copy_addressee(slice hdr);
/* While *m is a redriven message, replaces it by the previous match. Returns STORE_NOT_FOUND if there is
 * none, or the store's error. It must run on the store's thread. */
enum store_rc dead_copy_find_last_not_redriven(struct store *, struct store_filter, struct store_msg *m);
/* Returns the timestamp of a redriven message's original, or 0 if its ID does not show one. */
int64_t dead_copy_original_time(slice hdr);
/* Returns the subject that a redriven message is to be stored under, or an empty slice. */
slice dead_copy_redriven_subject(slice hdr);
/* Writes the original's header block from that of a dead letter or a redriven message, or nothing if the
 * original had no headers. */
void dead_copy_original_headers(struct codec_out *, slice hdr);

/* Returns true for a dead letter or a redriven message. The stream must fsync such a message before the
 * PubAck, whatever its sync mode, because the sender then deletes the only other copy. */
bool dead_copy_must_sync_before_ack(slice hdr);

enum dead_reply {
    DEAD_STORED,
    DEAD_REFUSED,     /* `error` says why */
    DEAD_TOO_LARGE,   /* refused for its size; `error` says so */
    DEAD_OVER_QUOTA,  /* refused because the account is full; `error` says so */
    DEAD_NOT_A_PUBACK /* a subscriber that is not a stream has replied */
};
/* Classifies a reply to a dead letter. For a refusal it writes a printable message into `error`. */
enum dead_reply dead_copy_read_reply(slice hdr, slice data, char error[DEAD_ERROR_MAX]);

#endif
