/* source_private.h: the state of one upstream of a mirror or a sourcing stream, and the functions that the
 * files of this directory share. Private to it. Everything runs on the stream's thread, and source.h defines
 * the terms. */
#ifndef JETSTREAM_SOURCE_PRIVATE_H
#define JETSTREAM_SOURCE_PRIVATE_H

#include "interest/transform.h"
#include "jetstream/config/document.h"
#include "base/names.h"
#include "jetstream/source/source.h"
#include "jetstream/stream/history.h"

#include <midge/ack.h>

/* A mirror whose last sequence is the value of this metadata key accepts any origin, and goes on after it. */
#define MIRROR_RESUME_KEY "midge.mirror_resume"

enum {
    HASH_LEN = 8,
};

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
    UPSTREAM_SEALED,     /* the stream takes no more messages, and the consumer has been deleted */
};

/* What an upstream knows about the origin's message at its position. */
struct last_copied {
    uint64_t seq;   /* the other fields hold only while this is the upstream's `seq` */
    int64_t ts;     /* the message's timestamp at the origin, or STORE_TIME_NONE */
    int64_t latest; /* no message up to `seq` is newer; STORE_TIME_NONE: unknown */
    int64_t copied; /* The newest timestamp that a copied message is known to have had at the origin. */
    /* `latest` is a time of the origin's clock. Otherwise it is the time at which this stream stored the
     * message. */
    bool by_origin_clock;
    bool has_digest;
    uint64_t digest; /* The hash of the message's subject and payload, if `has_digest`. */
};

/* A source has copied the origin's messages after `start` and through `seq`, and none of them is newer than
 * `latest`. */
struct copied_range {
    uint64_t start, seq;
    int64_t latest;
};

/* The progress of the verification of one attachment (verify.c). */
struct origin_check {
    enum { CHECK_PROBE, CHECK_REREAD, CHECK_DONE } step;
    bool made_durable; /* this check has created a durable consumer on the origin */
    bool probed;       /* the probe has passed */
    bool from_backup;  /* the origin names the backups that it was restored from */
    /* The origin was restored from a backup of the known origin that has all copied messages; see
     * verify_ancestry. */
    bool descends;
    uint64_t shared; /* the last sequence of the backup from which the origin was restored, or 0 */
    bool adjoins;    /* the origin's first newer message is the one after the position */
    bool probe_timed_out;
    /* Whether the server runs that the origin lists now overlap those that it listed before (runs.c). With
     * RUNS_SHARED, the origin's messages are unchanged through sequence `common`. */
    enum { RUNS_UNKNOWN, RUNS_SHARED, RUNS_FOREIGN } runs;
    uint64_t common;
    /* The copied messages of a former origin that a restore has brought back. */
    struct copied_range restored;
    struct copied_range restored_runs; /* Like `restored`, for messages copied after its rollback. */
};

/* A search backward from the stream's end. It finds the last copied message of each upstream whose position
 * lacks the origin's timestamps. */
struct copy_search {
    bool begun;
    bool gap;       /* The search has passed a removed message, which may have been one that it seeks. */
    uint64_t at;    /* the next sequence to read */
    size_t left;    /* The number of messages that may still be read. */
    size_t sought;  /* The number of upstreams whose last copied message has not been found. */
    int64_t latest; /* No message that is still sought was stored later than this. */
};

/* The state of the stream at the time when a source was configured. It decides where that source begins,
 * however late it attaches. */
struct baseline {
    /* If a Go server may have copied from this source without recording its position, this is the timestamp
     * of the stream's last message, at which the source resumes. Otherwise it is 0. */
    int64_t newest;
    bool trimmed; /* The stream had stored messages, and no longer had sequence 1. */
};

/* What an upstream knows about another site that uses its consumer (rival.c). */
struct rival {
    bool is_watched, yields;
    int64_t counts_from; /* Acks before this time do not prove that a rival exists. */
    uint64_t delivered;  /* The lowest delivered consumer sequence seen since `counts_from`, or UINT64_MAX. */
    uint64_t replies;    /* The consumer's lowest count of flow control replies since `counts_from`. */
};

/* How a mirror's messages compare with those that its origin still has (contents.c). */
struct contents {
    uint64_t first;      /* The origin has removed all messages below this sequence. 0 if unknown. */
    bool holds_removed;  /* The mirror holds messages after `first` that the origin has removed. */
    unsigned doubts;     /* The mirror serves direct gets after this many more reports match its counts. */
    bool has_report;     /* The origin has reported its state in a heartbeat. */
    int64_t reported_at; /* The time of the origin's last report. */
};

struct upstream {
    struct sourcing *all;
    uint32_t slot;
    uint16_t generation;                /* counts its subscriptions, and is the lower half of their tags */
    const struct stream_source *config; /* points into all->config */
    struct codec_out name;              /* a source's name for stream_position; empty for a mirror */
    struct transform **transforms;
    size_t transform_count;
    bool wanted; /* during sourcing_update: the new configuration has this upstream */
    /* Other sources name the same stream, so the consumer's name includes the filters. */
    bool shares_origin;
    bool placed; /* The upstream's position is known. */
    /* An update has put this upstream in the place of others of the same origin (handover.c). */
    bool succeeds;
    bool continues;    /* The upstream has started at the position of those predecessors. */
    bool acknowledges; /* The upstream's last consumer took acks. */
    enum upstream_state state;
    int64_t at;

    /* The consumer on the origin. */
    void *answers, *deliveries; /* subscriptions, or NULL */
    uint32_t answer_tag, delivery_tag;
    enum request_level level;
    struct codec_out consumer; /* the consumer's name */
    struct codec_out deliver;  /* its deliver subject */
    /* The subject of the request that deletes the upstream's former consumer, which had another name; or
     * empty. */
    struct codec_out superseded;
    int64_t requested_at; /* time of the last request, or STORE_TIME_NONE */
    unsigned fails;       /* consecutive failures */
    struct rival rival;
    struct contents contents;
    unsigned unanswered; /* consecutive requests that timed out */

    /* Progress. */
    struct baseline baseline; /* Valid until the upstream has attached for the first time. */
    uint64_t seq;             /* the last origin sequence that was stored, proposed or skipped */
    uint64_t start;           /* the lowest sequence after which one of its consumers began, or UINT64_MAX */
    uint64_t delivery;        /* the last consumer sequence */
    uint64_t lag;
    uint64_t missed; /* origin sequences that an unfiltered source has had to pass over */
    bool idle;       /* One of the upstream's consumers has had nothing more to deliver. */
    /* The origin had further messages for this upstream when it last sent or offered one. */
    bool has_backlog;
    bool near;             /* The upstream is close to the origin's last message. */
    bool complete;         /* The upstream was `near`, and has not seen a long backlog since. */
    bool is_beside_origin; /* The origin is on this server or in its cluster. */
    bool origin_absent;    /* The origin's heartbeats, or its reply to the last request, are missing. */
    int64_t last_received; /* time of the last reply, message or heartbeat, or STORE_TIME_NONE */
    int64_t heartbeat;     /* the idle_heartbeat that the origin has reported for the consumer, or 0 */
    /* A silence shorter than this does not make the upstream replace its consumer; see
     * upstream_note_pause. */
    int64_t allowed_pause;
    int64_t attached_at;       /* when it last got its consumer, by the origin's clock */
    int64_t began;             /* when the upstream was created */
    struct codec_out identity; /* The identity of the origin that was last accepted; may be empty. */
    struct codec_out offered;  /* The identity of the origin that replies now; may be empty. */
    struct codec_out runs;     /* The list of the origin's server runs (stream/runs.h); may be empty. */
    uint32_t mark; /* The rollback marker (stream/runs.h) to send in the next consumer request, or 0. */
    struct last_copied last;
    struct origin_check check;
    bool unrecorded; /* The stream's history may lack a change of the upstream's state. */
    bool recreated;  /* the position has gone back, and nothing has been stored since */
    bool unawaited;  /* before `attached_at`, the origin may have dropped messages for lack of its consumer */
    /* The source's opt_start_seq referred to an origin that has been replaced, and no longer applies. */
    bool start_is_spent;
    bool began_at_start; /* The source began at its opt_start_seq, so `start` is one below that. */
    bool is_added;       /* An update added the source, so no stored message was copied by it earlier. */
    bool ignores_probes; /* The origin's last reply came to a request that followed a timed-out probe. */
    const char *full;    /* the limit of this stream that refused the last message, or NULL */
    struct js_failure error;

    /* A flow control reply that waits until sequence `safe` is visible, and the stream_proposal_mark
     * `proposals` is committed. */
    struct codec_out flow_reply;
    uint64_t flow_delivery, flow_seq, safe, proposals;
    struct codec_out stalled; /* the reply subject that heartbeats report as stalled */
    unsigned stalls;
};

struct sourcing {
    struct sourcing_options options;
    struct stream_config *config; /* A clone of the stream's configuration. */
    struct upstream **slots;
    size_t count;
    size_t first_free;      /* no slot below this index is free */
    struct names by_name;   /* name -> upstream */
    uint64_t losses;        /* the last value of stream_losses */
    bool locating;          /* the positions of some upstreams are still being searched */
    int64_t locate_at;      /* The time at which the search is tried again after a failed read. */
    struct names handovers; /* origin -> struct handover */
    bool handing_over;      /* a successor has not caught up yet */
    unsigned deletes;       /* A counter for the tags of the delete requests that await a reply. */
    struct copy_search search;
    struct codec_out hdr[2], path, subject, text;
    struct codec_out account, domain;
    int64_t wake_requested;
};

static inline bool upstream_is_mirror(const struct upstream *in)
{
    return in->name.len == 0;
}

/* Returns the opt_start_seq that applies to the present origin, or 0. */
static inline uint64_t upstream_start_seq(const struct upstream *in)
{
    return in->start_is_spent ? 0 : in->config->opt_start_seq;
}

/* ---- names.c ---- */

/* Appends "STREAM FILTER DESTINATION", the name under which messages refer to their source. */
void source_name(const struct stream_source *, struct codec_out *);
/* Appends the name of the consumer on the origin, JS_MIRROR_<hash> or JS_SRC_<hash>. The source must be part
 * of `config`. */
void source_consumer_name(slice account, slice domain, const struct stream_config *config,
                          const struct stream_source *, bool shares_origin, struct codec_out *);
/* Appends `subject`, with its prefix $JS.API replaced by the source's external API prefix if it has one. */
void source_api_subject(const struct stream_source *, slice subject, struct codec_out *);
/* Takes the text up to the next separator from *rest, and that separator. */
slice source_take_until(slice *rest, char separator);
static inline slice source_take_word(slice *rest)
{
    return source_take_until(rest, ' ');
}
/* Returns the decimal number, or 0. */
int64_t source_parse_number(slice text);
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
/* Appends the subject of the request that deletes the upstream's consumer. Returns false if the user created
 * the consumer, or if a stream of the same name in another deployment is reading from it (rival.c). */
bool upstream_delete_subject(const struct upstream *, const struct stream_config *config, bool shares_origin,
                             struct codec_out *);
/* Sends a delete request on the subject, and does not await its reply. */
void source_send_delete(const struct sourcing *, slice subject);

/* Sends an empty request. Returns the subscription for its reply, or NULL for an invalid subject or tag 0. */
void *source_request(const struct sourcing *, slice subject, uint32_t tag);
/* Returns whether an API reply is a success, or an error that a repetition would get too. */
bool source_reply_is_final(slice reply);

/* ---- record.c ---- */

/* The value of a FACT_ATTACHMENT or FACT_MIRRORING. Its members are those of the upstream. */
struct attachment {
    uint64_t start;
    struct baseline baseline;
    bool acknowledges, continues, start_is_spent, began_at_start, yields;
    /* The name of the stream that owns the consumer, or empty. A backup can be restored under another
     * name. */
    slice stream;
    slice delete_subject; /* The result of upstream_delete_subject, or empty. */
};
struct attachment attachment_of(const struct fact *);
/* Brings the stream's history up to date if the upstream is `unrecorded`. */
void upstream_record(struct upstream *);
/* Sets `origin_absent`, which a mirror records. */
void upstream_set_absent(struct upstream *, bool absent);
/* Reads the upstream's position from the stream. */
void upstream_locate(struct upstream *);

/* ---- superseded.c ---- */

static inline slice superseded_subject(const struct upstream *in)
{
    return codec_out_slice(&in->superseded);
}
/* Schedules the deletion of the upstream's old consumer. Its name depends on upstream.shares_origin, so pass
 * the value that this field had when the consumer was created. */
void superseded_set(struct upstream *, bool shares_origin);
/* Notes the recorded consumer if the upstream now uses another name. */
void superseded_recover(struct upstream *, const struct attachment *);
/* Sends or repeats the request that deletes the superseded consumer. The upstream must be running. */
void superseded_delete(struct upstream *);
void superseded_on_reply(struct upstream *, const struct sourcing_msg *);

/* ---- rival.c ---- */

/* Handles the consumer's info, which the upstream has requested after a refusal. */
void rival_on_info(struct upstream *, const struct sourcing_msg *, int64_t now);
/* Sets the error of an upstream that yields. */
void rival_explain(struct upstream *);

/* ---- contents.c ---- */

/* If the heartbeat reports the origin's state, compares the mirror with that state. Returns false if earlier
 * messages are not applied yet. The caller must then pass the heartbeat again later. */
bool contents_compare_on_heartbeat(struct upstream *, slice hdr, int64_t now);
/* Returns false if the origin's reported state differs from the mirror's, or its reports have stopped. */
bool contents_does_mirror_match_origin(const struct upstream *);

/* ---- runs.c ---- */

/* Adopts the list of server runs that the origin reports now. Compares it with the previous list, and records
 * in the upstream's `check` whether they share a run, and through which sequence the histories agree. */
void runs_adopt_origin_server_runs(struct upstream *, slice offered);
/* Returns whether the lists share a server run. The histories then agree through sequence *common. */
bool runs_find_last_common_seq(slice known, slice offered, uint64_t *common);
/* Returns as many of the origin's newest recorded server runs as fit into RUNS_TEXT_MAX bytes. */
slice runs_get_newest_origin_server_runs(const struct upstream *);
bool runs_list_has_several_entries(slice runs);

/* ---- handover.c ---- */

/* Finds the sources that an update has replaced, and whose successors have not taken over their origin yet
 * because an earlier leader or process has stopped (handover.c). */
void handovers_recover(struct sourcing *);
/* Records an upstream of `config` that an update removes. After false, the caller removes its consumer. */
bool handover_retire(const struct upstream *, const struct stream_config *config);
/* Erases the facts of a removed source. The result is that of stream_record. */
bool source_erase_facts(const struct sourcing *, slice name);
/* Finds the successors at the end of an update. */
void handovers_begin(struct sourcing *, int64_t now);
/* Deletes the old consumers that no successor needs any more, or all of them if `leaving`. */
void handovers_settle(struct sourcing *, bool leaving, int64_t now);
/* Replies to the requests that delete old consumers have tags from DELETE_TAGS on, which no upstream uses.
 * handovers_on_reply handles them. */
#define DELETE_TAGS UINT32_C(0xffff0000)
void handovers_on_reply(struct sourcing *, const struct sourcing_msg *);
/* Passes on the start position of a source that a stream update has replaced by this upstream, if that source
 * never got a consumer. If its opt_start_seq was void, the upstream ignores the same value. */
void handover_inherit(struct upstream *);
/* Reads the old positions again, because the stream has lost messages. */
void handovers_locate(struct sourcing *);
void handovers_free(struct sourcing *);
/* Returns the first sequence that a predecessor had yet to finish and sets its origin's identity, or returns
 * 0.
 */
uint64_t handover_start(const struct upstream *, slice *identity);
/* Returns true if the upstream continues a predecessor that has copied this message. */
bool handover_has_copied(const struct upstream *, const struct codec_ack_reply *, slice subject);

/* ---- receive.c ---- */

/* Handles a message, heartbeat or flow control request. The result is that of sourcing_receive. */
bool upstream_receive(struct upstream *, const struct sourcing_msg *, int64_t now);
/* Sends the waiting flow control reply if all earlier messages are durable. */
void upstream_confirm(struct upstream *);

/* ---- verify.c ---- */

/* Moves the position. `ts` is the origin's timestamp of that message if `exact`, otherwise a later time of
 * the origin's clock or STORE_TIME_NONE. */
void upstream_advance(struct upstream *, uint64_t seq, int64_t ts, bool exact);
/* Returns the times that upstream_advance would set for a message with this timestamp. */
struct origin_times upstream_times_with(const struct upstream *, int64_t ts);
/* Logs the origin's sequences that a source passes over if it goes on at `seq`, which is above its position.
 */
void upstream_note_gap(struct upstream *, uint64_t seq);
/* These fill in `last` of the upstreams that are located and not yet placed. source_search_step returns
 * STORE_MORE or STORE_AGAIN until it has finished, and then STORE_OK. */
void source_search_begin(struct sourcing *);
enum store_rc source_search_step(struct sourcing *, int64_t now);
/* Returns true if MIRROR_RESUME_KEY names the mirror's position. */
bool upstream_is_resumed(const struct upstream *);
/* Returns true if a mirror's configuration copies every message of its origin and keeps it. */
bool source_mirrors_all(const struct stream_config *);
/* Chooses the checks for a new attachment. */
void verify_begin(struct upstream *, int64_t now);
/* A source normally takes the timestamp of its last copied message as an upper bound on the origin's
 * timestamps so far. While the origin's are later, because a clock is or was wrong, each copied message
 * records the bound in this header. */
#define SOURCE_TIME_HEADER "Midge-Source-Time"
/* Returns that bound for the copy of a message with the timestamp `ts`, or STORE_TIME_NONE if it needs none.
 */
int64_t upstream_time_to_record(const struct upstream *, int64_t ts, int64_t now);
/* Converts last.latest to the clock of an origin that replied at `origin_now`. Returns true if it moved. */
bool verify_note_clock(struct upstream *, int64_t origin_now);
/* Each of these checks one observation, and returns false after it has called upstream_diverged.
 * verify_probe: the probe starts after `start`. verify_without_message: the origin lacks the message at the
 * position. verify_message: the consumer has delivered a message. verify_idle: the consumer has nothing more
 * to deliver. `earliest` is the lowest time that the origin's clock is known to have shown since its server
 * started. */
bool verify_probe(struct upstream *, uint64_t start, int64_t earliest, int64_t now);
bool verify_without_message(struct upstream *, int64_t now);
bool verify_message(struct upstream *, const struct codec_ack_reply *, const struct sourcing_msg *,
                    int64_t now);
bool verify_idle(struct upstream *, int64_t now);
/* Returns true if the upstream is a mirror that goes on with any origin. */
bool upstream_takes_any_origin(const struct upstream *);
/* Treats the origin as the known one if it was restored from a backup of the known origin that has all copied
 * messages. `ancestors` has the words IDENTITY LAST_SEQUENCE for each backup that the origin was restored
 * from. */
void verify_ancestry(struct upstream *, slice ancestors, slice runs, slice marks);
/* A restored mirror reports this as its backup's last sequence, so that its own mirrors and sources trust all
 * that they have copied. That is safe, because it refetches the later messages unchanged. */
#define ANCESTOR_OF_MIRROR ((uint64_t)INT64_MAX)
bool upstream_has_other_identity(const struct upstream *);
bool upstream_has_stopped(const struct upstream *);
/* Ends the verification, and accepts the origin and its identity. */
void upstream_accept_origin(struct upstream *);
/* Stops a mirror that has a position, and makes any other upstream begin again. `why` completes the sentence
 * "The origin ...". */
void upstream_diverged(struct upstream *, const char *why, int64_t now);

/* ---- former.c ---- */

/* Records how far a source has copied the origin `identity`, before the source changes origins or rewinds. If
 * the origin's server runs cannot show the rollback, sets `mark` to a random ID for it to store. */
void former_origin_record_copied_range(struct upstream *, slice identity);
/* Erases the source's records of former origins. The result is that of stream_record. */
bool former_origin_erase_records(const struct sourcing *, slice name);
/* Reads the FACT_FORMER of that name. A missing fact reads as empty. */
struct byte_reader former_records(const struct sourcing *, slice name);
/* The origin was restored from a backup, up to sequence `last`, of the stream that `identity` identifies.
 * This loads the sequence ranges that the source has already copied from that stream, for
 * former_origin_was_msg_copied. `runs` and `marks` are the origin's server runs and rollback markers. */
void former_origin_load_copied_ranges(struct upstream *, slice identity, uint64_t last, slice runs,
                                      slice marks);
/* Returns true if the source has copied this message from a former origin. */
bool former_origin_was_msg_copied(const struct upstream *, const struct codec_ack_reply *);

/* ---- info.c ---- */

/* Returns why the upstream copies nothing although it has no error, or NULL. */
const char *upstream_problem(const struct upstream *, int64_t now);

/* ---- source.c ---- */

/* Requests a call of sourcing_run by that time. */
void sourcing_wake(struct sourcing *, int64_t at);
/* Unsubscribes and schedules a new consumer request. `failed` increases the exponential backoff. */
void upstream_retry(struct upstream *, bool failed, int64_t now);
/* Schedules a new consumer request, and until then only replies to flow control requests. */
void upstream_pause(struct upstream *, int64_t now);
/* Like upstream_retry without the usual delay, after the origin has asked for a new consumer. */
void upstream_renew(struct upstream *, int64_t now);
/* Returns three heartbeat intervals of the consumer, or `least` if that is longer. */
int64_t upstream_idle_timeout(const struct upstream *, int64_t least);
/* Records the time since `last_received`, which a delivery, heartbeat or timeout ends. Later pauses may be
 * twice as long, up to two minutes. That allowance shrinks by a second for every four of shorter pauses. */
void upstream_note_pause(struct upstream *, int64_t now);
/* Returns a fresh tag for a subscription. */
uint32_t upstream_tag(struct upstream *);
/* Ends the subscription, if there is one, and sets it to NULL. */
void upstream_unsubscribe(struct upstream *, void **subscription);
void source_log(const struct sourcing *, int level, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));

#endif
