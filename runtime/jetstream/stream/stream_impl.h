/* stream_impl.h: the inside of a stream, shared by its files and by nobody else.
 *
 *   stream.c      life, turns, time               publish.c     which way a message goes
 *   recover.c     what the messages say           rules.c       each check of a message, once
 *   members.c     consumers: who wants what       apply.c       their order, the store, what follows from it
 *   retention.c   what consumers are done with    draft.c       a message that is rewritten
 *   requests.c    purge, delete, get, update      tell.c        the mark, and who waits for it
 */
#ifndef JETSTREAM_STREAM_IMPL_H
#define JETSTREAM_STREAM_IMPL_H

#include "jetstream/config/document.h"
#include "jetstream/config/stream_store.h"
#include "jetstream/stream/headers.h"
#include "jetstream/stream/inflight.h"
#include "jetstream/stream/members.h"
#include "jetstream/stream/msg_ids.h"
#include "jetstream/stream/policy.h"
#include "base/hash.h"
#include "base/long_work.h"
#include "interest/transform.h"
#include "store/schedule_table.h"
#include "store/source_table.h"
#include "jetstream/stream/mark_queue.h"

/* Of subjects; NULL: none. */
struct mappings {
    struct transform *input;
    struct transform *republish;
};

/* Somebody who waits for the store to have fetched something. */
struct fetcher {
    stream_done_fn fn;
    void *ctx;
};

/* An update of a stream without replicas whose new limits are still being enforced. */
struct limit_change {
    bool under_way;
    int64_t began;
    struct store_cursor cursor;
    stream_done_fn done; /* the update's; may be NULL */
    void *ctx;
};

struct policy_state {
    struct limit_change change;
    struct stream_policy current;
    struct store_limits in_store; /* differs from the current limits while the policy is suspended */
    bool ordered;
    bool suspended;
    bool uninformed;
    bool expiry_due;
    bool sweep_owed; /* policy_may_release has refused a removal */
};

/* Long work of which a stream has at most one of a kind. Its cursor is part of the stream. */
struct chore {
    struct long_task task;
    struct stream *stream;
    bool (*step)(struct stream *, size_t budget, int64_t now); /* returns true if more is to do at once */
};
enum { CHORES = 4 };

struct stream {
    struct stream_config config;
    struct stream_options options; /* `config` and slices in it are not ours to use */
    struct codec_out domain;
    struct codec_out account;
    struct codec_out account_hash;
    struct consumer_stream view;
    struct codec_out ack_head; /* {"stream":"S","seq": */
    struct codec_out ack;
    struct store *store;
    struct policy_state policy;
    bool leads;
    bool ended; /* what the store tells is of no interest any more */
    bool ready;
    bool log_may_end; /* while this server is down */

    /* What follows from the messages; each is undone with them. */
    struct msg_ids ids;
    uint64_t ids_through;             /* until ready: a file has told those of all messages up to here */
    struct codec_out last_id;         /* of the last message that was accepted */
    bool last_id_lost;                /* that message is gone, and nothing has recorded its id */
    struct codec_out proposed_id;     /* of the last message in `inflight` */
    uint64_t losses;                  /* how often its end was lost */
    bool rewound;                     /* a write has failed: the store is to be asked anew */
    struct schedule_table *schedules; /* NULL: the stream has none */
    bool schedules_stale;             /* many messages are gone */
    bool schedules_void;              /* what they say was lost: all messages are to be read again */
    bool schedules_scan;              /* messages are being read for them */
    int64_t schedule_at;
    struct source_table *sources;
    struct byte_buf source_names; /* a u32 length before each */

    struct members members;
    struct mark_queue waiting;
    struct inflight inflight;    /* proposed and not yet applied */
    struct atomic_batch *atomic; /* open ones */
    size_t atomic_open;
    size_t staged_bytes;
    struct fast_batch *fast;
    size_t fast_open;
    int64_t fast_at;
    int64_t atomic_at;      /* when the first one may time out */
    struct byte_buf hidden; /* first and last sequence of each batch that is not safe yet */
    struct byte_buf after;  /* what is to go when the batch that is being stored is complete */
    struct long_work work;  /* the chores, direct gets and listings that are under way */
    struct chore chores[CHORES];
    struct purge *purges; /* under way, oldest first */
    bool purging;         /* the store reports what a purge removes: consumers hear of that as a whole */
    struct fetcher *fetchers;
    size_t fetcher_count;
    bool fetched;
    bool in_turn;
    int64_t reserved; /* bytes taken from the quota for the message that is being stored */
    int64_t expire_at;
    struct byte_buf expired; /* what the store has named and markers may be needed for */
    int64_t forget_at;       /* message ids */
    int64_t maintain_at;
    int64_t maintain_every;
    uint64_t maintained; /* mark of the store's writes when that was last looked at */
    int64_t told_wake;
    bool tail_checked;     /* of the steps until ready the first */
    uint64_t recover_from; /* until ready: the next message to look at */

    struct mappings mappings;
    uint64_t mapped;    /* subjects so far */
    int64_t warn_again; /* no warning about republishing or schedules before this time */

    /* For messages that are rewritten on their way, and their copies. */
    struct codec_out copy_subject;
    struct codec_out copy_hdr;
    struct codec_out firing; /* a schedule, and the data of what it makes */
    struct codec_out fired;
    /* The schedule that was last found unreadable. The sequence is 0 if there is none. */
    struct byte_buf unreadable_subject;
    uint64_t unreadable_seq;
    struct codec_out subject;
    struct codec_out hdr[2];
    struct codec_out data;
};

/* ---- tell.c ---- */

/* The mark behind everything that has changed so far; 0 when nobody need wait. */
uint64_t tell_mark(const struct stream *);
/* All three copy what has to wait. Nothing is sent to an empty subject. */
void tell_answer(struct stream *, slice reply, slice payload, uint64_t mark);
void tell_republish(struct stream *, const struct stream_message *, uint64_t mark);
void tell_failure(struct stream *, slice reply, const struct js_failure *, uint64_t mark);
/* To the publisher of a fast batch, whatever the configuration says of answers. */
void tell_flow(struct stream *, slice reply, slice payload, uint64_t mark);
/* To a get: what it tells is not safe yet. */
void tell_get(struct stream *, const struct stream_message *);
/* Whatever the configuration says of answers. */
/* Those whose mark has come. */
void tell_due(struct stream *);

/* ---- a message on its way in ---- */

enum rollup { ROLLUP_NONE, ROLLUP_SUBJECT, ROLLUP_ALL };

struct draft {
    struct stream *s;
    const struct stream_entry *entry;
    int64_t now;
    slice subject; /* behind the stream's transform */
    slice hdr;     /* as it will be stored */
    slice data;
    struct headers headers; /* of hdr */
    bool admitted; /* already checked by a leader or for a batch: only what must hold then is asked */
    const struct inflight *batch; /* while it is admitted: what comes before it in its batch */
    enum rollup rollup;
    int64_t ttl;           /* seconds, as the store takes it */
    slice total;           /* of a counter */
    uint64_t duplicate_of; /* VERDICT_DUPLICATE */
    struct js_failure *why;
    bool checked; /* nothing but the store can refuse it now */
    bool no_interest;
    enum header unmet; /* 10071: what it had expected */
    bool tells_state;  /* the failure tells of the stream's state: it waits for the mark */
};

enum verdict {
    VERDICT_PASS,
    VERDICT_REFUSED,
    VERDICT_DUPLICATE,
    VERDICT_LATER, /* the store has to fetch something first; nothing has changed */
};

/* From its entry: the transformed subject, and headers without what an import has added. false without
 * memory. */
bool draft_begin(struct draft *);
/* Set or remove a header: false without memory (VERDICT_REFUSED is to be told). */
bool draft_set_header(struct draft *, enum header, slice value);
bool draft_remove_header(struct draft *, enum header);

/* ---- rules.c ---- */

enum {
    RULE_ONCE = 1,    /* by the one who takes the message in: with several replicas and in batches that was
                         stream_admit */
    RULE_HEADERS = 2, /* only when it has any */
    RULE_CLIENTS = 4, /* not when it comes from a source, a schedule or the stream itself */
};
struct rule {
    enum verdict (*check)(struct draft *);
    int when;
};
/* The first verdict that is not VERDICT_PASS. */
enum verdict rules_ask(struct draft *, const struct rule *, size_t count);

/* Say why, and VERDICT_REFUSED. */
enum verdict refuse(struct draft *, enum js_error);
enum verdict refuse_text(struct draft *, enum js_error, const char *text);
enum verdict refuse_sequence(struct draft *, enum header said, uint64_t actual); /* 10071 */
enum verdict refuse_no_memory(struct draft *);

enum verdict rule_record_size(struct draft *);
enum verdict rule_sealed(struct draft *);
enum verdict rule_size(struct draft *);
enum verdict rule_header_size(struct draft *);
enum verdict rule_expected_stream(struct draft *);
enum verdict rule_ttl_allowed(struct draft *);
enum verdict rule_expected_subject_seq(struct draft *);
enum verdict rule_expected_last_seq(struct draft *);
enum verdict rule_no_source(struct draft *);
enum verdict rule_duplicate(struct draft *);
enum verdict rule_expected_last_id(struct draft *);
enum verdict rule_rollup(struct draft *);
enum verdict rule_server_room(struct draft *);
enum verdict rule_ttl(struct draft *);
enum verdict rule_increment(struct draft *); /* counter.c */
enum verdict rule_counter(struct draft *);
slice counter_total(const struct draft *);  /* of a message that counts already; empty: it does not */
enum verdict rule_schedule(struct draft *); /* scheduler.c */
enum verdict rule_scheduler(struct draft *);

/* ---- admit.c ---- */

/* May it be proposed? */
enum verdict stream_admit(struct draft *);
/* ... or stored with its batch, behind what that has so far? Then it counts as part of that. */
enum verdict stream_admit_with(struct draft *, struct inflight *batch);
/* Checks that the server has room, and the account has room for `bytes` beside what is proposed and not yet
 * applied. Reserves nothing. */
enum verdict admit_quota(struct draft *, uint64_t bytes);
/* What is asked of each message of a batch when it comes. */
enum verdict batch_check_first(struct draft *);

/* ---- atomic_batch.c ---- */

/* false: VERDICT_LATER. */
bool atomic_publish(struct draft *);
void atomic_batches_expire(struct stream *, int64_t now);
void atomic_batches_drop(struct stream *);
void atomic_batches_clock_stepped(struct stream *, int64_t step);
int64_t batch_timeout(const struct stream *);

/* ---- fast_place.c ---- */

enum fast_operation { FAST_START, FAST_APPEND, FAST_COMMIT, FAST_END, FAST_PING };
/* Of a message in its fast batch. */
struct fast_place {
    bool good; /* false: its reply subject breaks a rule, and nothing else here counts */
    bool gap_ok;
    enum fast_operation op;
    uint16_t flow; /* the most messages between two acks that its publisher wants */
    uint64_t seq;
    slice id;
};
#define FAST_REPLY_MAX 4096
/* Does its reply subject make it part of a fast batch? An import may have hidden it in a header; then it is
 * decoded to `text`. */
bool fast_place_read(const struct stream_message *, char text[FAST_REPLY_MAX], struct fast_place *);

/* ---- fast_batch.c ---- */

/* false: VERDICT_LATER. */
bool fast_publish(struct draft *, const struct fast_place *);
/* With several replicas, a message came back from the log: stored as `seq`, or (0) refused. true: it was part
 * of a fast batch, and its publisher is told all that he is to know. */
bool fast_applied(const struct draft *, uint64_t seq);
/* It never comes back from there: its batch is given up, of which its publisher hears with the next message.
 */
void fast_lost(const struct draft *);
/* Whether this replica leads has changed. A leader tells every publisher how far he has come. */
void fast_batches_lead(struct stream *, int64_t now);
void fast_batches_expire(struct stream *, int64_t now);
void fast_batches_drop(struct stream *);
void fast_batches_clock_stepped(struct stream *, int64_t step);

/* ---- publish.c ---- */

/* The message goes to the log, and counts as on its way until that gives it back. false: not now. */
bool propose_message(const struct draft *, const struct stream_entry *);
/* What a leader has proposed came back from the log. */
void inflight_landed(struct draft *);

/* ---- apply.c ---- */

/* Does an interest stream have no use for the message, by the consumers that this server knows? */
bool draft_is_unwanted(const struct draft *);

/* The PubAck. */
void answer_stored(const struct draft *, uint64_t seq, bool duplicate);
/* Tell whoever traces the message what it has met. */
void trace_met(const struct draft *);

/* Is it one of several replicas? */
static inline bool is_replicated(const struct stream *s)
{
    return s->options.log.propose != NULL;
}

/* These messages are shown when the last of them is safe, and no part of them before. */
void hide_until_safe(struct stream *, uint64_t first, uint64_t last);

/* The bytes that a message takes in a store (semantics 3.1). */
uint64_t message_size(enum store_kind, slice subject, slice hdr, slice data);
/* The last sequence on a subject, or on any that matches a pattern; 0: none. */
enum store_rc stream_last_of(struct stream *, slice subject, uint64_t *last);

/* ---- stream.c ---- */

void stream_log(struct stream *, int level, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* Make up for a failed write before anything else is done. false: the disk does not let us; then nothing may
 * be stored. */
bool stream_mend(struct stream *, int64_t now);
static inline int64_t sooner(int64_t a, int64_t b)
{
    return a == STORE_TIME_NONE || (b != STORE_TIME_NONE && b < a) ? b : a;
}

/* ---- expiry.c ---- */

void on_expired(void *ctx, const struct store_msg *, enum store_expire_why, bool last_of_subject);
bool expire(struct stream *, size_t budget, int64_t now);
/* A message was stored: when may it expire? */
void expiry_stored(struct stream *, int64_t ttl_s, int64_t now);

/* ---- policy.c ---- */

void policy_start(struct stream *);
/* Gives the store the document of a new configuration and, in local mode, its limits. */
enum store_rc policy_configure(struct stream *, const struct stream_config *, slice meta, int64_t now);
/* Calls `done` when the limits of the last policy_configure are enforced and that is durable. */
void policy_after_change(struct stream *, stream_done_fn done, void *ctx);
/* Enforces new limits for a turn. Returns true if more remains. */
bool policy_change_piece(struct stream *, size_t budget, int64_t now);
/* Call when `expire_at` has come. Returns false, and clears `expire_at`, if expiry is left to the log. */
bool policy_expires_by_clock(struct stream *);
/* In local mode, removes what had expired when the leader took a message at `ts`. */
void policy_expire_before(struct stream *, int64_t ts);
/* The leader's decision: is the message unwanted, and does this server know all consumers? */
bool policy_passes_over(const struct draft *);
/* May this replica remove, or propose to remove, a message that none of its consumers needs? */
bool policy_may_release(struct stream *);

/* ---- republish.c ---- */

/* false without memory, or when the configuration was not checked. */
bool mappings_make(struct mappings *, const struct stream_config *);
void mappings_free(struct mappings *);
/* Valid until the next call. */
slice map_input(struct stream *, slice subject);
/* Is a message on this subject copied, and where to? */
bool republish_to(struct stream *, slice subject, int64_t now, slice *to);
/* `last`: the message before it on the same subject; 0: none. */
void republish(struct stream *, slice to, const struct store_msg *, uint64_t last);
/* The headers of a message and what every copy of it says; no empty line yet. */
void headers_of_copy(struct codec_out *, slice stream, const struct store_msg *);
void header_put_number(struct codec_out *, const char *name, uint64_t value);

/* ---- life and time ---- */

void stream_wake(struct stream *, int64_t at);
/* Takes the task's first step, and the others in the next turns. The stream's end cancels it. */
void stream_start_task(struct stream *, struct long_task *, int64_t now);
/* Translates the result of a store call that takes a cursor. */
static inline enum long_step step_result(enum store_rc rc)
{
    return rc == STORE_MORE ? LONG_MORE : rc == STORE_AGAIN ? LONG_WAIT : LONG_DONE;
}
/* Replace the content. false without memory. */
bool out_set(struct codec_out *, slice bytes);

/* ---- requests.c ---- */

/* `why` (may be NULL) gets what the client is told when nothing was there. */
enum store_rc remove_one(struct stream *, uint64_t seq, bool erase, struct js_failure *why, bool *removed);
/* The next piece of the purges under way. true: there is more to do now. */
bool purge_piece(struct stream *, size_t budget, int64_t now);
void purges_free(struct stream *);

/* ---- scheduler.c ---- */

/* Is the message a schedule? Then the stream itself needs it until it has fired, whatever consumers do. */
bool schedule_is_needed(const struct stream *, slice hdr);
/* The same by subject and sequence; true while that is not known yet. */
bool schedule_may_be_needed(const struct stream *, slice subject, uint64_t seq);
void schedules_stored(struct stream *, const struct store_msg *, int64_t now);
/* Begin anew, from a picture of the table (may be empty) and the messages behind it. */
/* Find them in the messages, a piece with each call: STORE_MORE or STORE_AGAIN until all are known. */
enum store_rc schedules_recover(struct stream *, int64_t now);
bool schedules_fire(struct stream *, size_t budget, int64_t now); /* true: there is more to do at once */
void schedules_plan(struct stream *, int64_t now);                /* when to look next */

/* ---- positions.c ---- */

enum store_rc positions_begin(struct stream *);

/* ---- recover.c ---- */

void recover_piece(struct stream *, int64_t now);
/* Drop what is at the end of a batch that has none. */
enum store_rc recover_tail(struct stream *, int64_t now);
/* `last` is the store's last sequence. */
void recover_last_id(struct stream *, uint64_t last);

#endif
