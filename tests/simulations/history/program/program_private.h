/* program_private.h: the state of one play of a program (program.h). Single-threaded.
 *
 *    grammar.c     the table of all that programs draw
 *    generate.c    expands that grammar for a seed
 *    play.c        plays each step in both worlds, and waits until they agree
 *    findings.c    decides whether a finding is a failure
 *    world.c       the servers of a world, their health and their replicas
 *    divergence.c  notices a replica that its server replaces
 *    steps.c       the table of verbs, and the steps that are API requests
 *    creatable.c   checks the result of an update by the rules of a creation
 *    messages.c    the steps that publish, fetch and acknowledge
 *    disturb.c     applies events (sim/events.h) to the subject
 *    backup.c      checks a backup that runs during a step
 *    rollback.c    restores the subject from snapshots of its disks
 *    view.c        reads all that a client can see
 *    ledger.c      records each message, and checks that none is lost
 *    removals.c    the rules by which a stream may remove a message
 *    claims.c      records which consumers need a message
 *    compare.c     finds differences, with the table of what is not compared
 *    choices.c     the rules for two results that are both right
 *    exemptions.c  the table of other findings that are not failures
 *    family.c      renews a stream with its copies after an excused difference
 *    totals.c      counts steps, removals and excuses
 *    shrink.c      shortens a failing program */
#ifndef SIM_PROGRAM_PRIVATE_H
#define SIM_PROGRAM_PRIVATE_H

#include "sim/events.h"
#include "simulations/history/program/program.h"

#define MS           INT64_C(1000000)
#define SECOND       INT64_C(1000000000)
#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

#define REPLY_TIMEOUT (4 * SECOND)
#define TICK          (60 * SECOND)
/* A mirror or source finds its origin within this time after a disturbance. */
#define ATTACH_TIMEOUT (25 * SECOND)

/* A stream is named by one of these letters, and comes after the streams that feed it. */
#define STREAM_NAMES "STMGHRD"
enum { STREAMS = sizeof STREAM_NAMES - 1, ALL_STREAMS = (1 << STREAMS) - 1, HELD_MAX = 256, READERS = 8 };

/* ---- grammar.c ---- */

/* A feature is on if any of its rows is drawn. `when` is a list of features that must be on, or with "!" off.
 */
struct feature {
    const char *name;
    unsigned percent; /* of the seeds that meet `when` */
    const char *when;
};

struct production {
    const char *symbol;
    unsigned weight;
    const char *when;
    const char *text;
};

/* Each table ends with a zeroed row. */
extern const struct feature program_features[];
extern const struct production program_grammar[];

/* ---- the state ---- */

/* A line "VERB TARGET WORD JSON". The target is a stream, as in "S", or a consumer, as in "S.C0". */
struct step {
    char verb[16], target[32], word[96];
    const char *body; /* with placeholders */
};

/* The sets of the client's consumers that have to do with a message (claims.c). */
struct claims {
    unsigned owed; /* they have delivered it, or had yet to */
    unsigned acked, terminated;
    bool copied; /* a mirror or source has acknowledged it */
};

/* A message that a stream has acknowledged or listed. Members that end in _in are numbers of steps, or 0. */
struct stored {
    uint64_t seq;
    int64_t time;       /* its timestamp */
    int64_t step_began; /* of the step during which it was stored */
    uint64_t digest;    /* of all its bytes; 0 until it has been read */
    /* The result of message_as_json. Until the message has been read, what was published, or NULL. */
    struct json *shown;
    uint64_t size;       /* without the overhead that ledger_bytes adds */
    bool may_be_renamed; /* it has not been read, and a transform applies to its subject */
    bool may_roll_up;    /* the stream allowed rollups when it stored the message */
    struct claims claims;
    unsigned stored_in, gone_in;
    unsigned requested_in;  /* a delete or purge has selected it */
    const char *removed_by; /* the name of the rule, after ledger_check */
};

/* What a client knows of a stream. */
struct stream_view {
    char name[2];
    bool exists;            /* by the replies to the requests that create and delete it */
    struct json *info;      /* NULL: not read yet */
    struct json *consumers; /* an object with the info of each */
    struct stored *messages, *gone;
    unsigned count, gone_count;
    uint64_t seen_through;         /* its last sequence in the latest view */
    uint64_t last_before;          /* the same when the step began */
    struct json *config_before;    /* when the step began, or NULL */
    struct json *consumers_before; /* an object with their names then, or NULL */
    unsigned redriven_in[READERS]; /* the last step that has redriven each consumer */
    bool reread;                   /* the next view reads every message again */
};

/* A delivery that the client has not settled. */
struct held {
    char consumer[32], reply[160];
    uint64_t seq;
};

struct world {
    struct run *run;
    struct json *settings; /* of the "servers" line; {} in the reference */
    struct sim_server *servers[SITE_SERVERS_MAX];
    struct event_site site;
    unsigned key; /* the number of the encryption key; 0: none */
    struct stream_view streams[STREAMS];
    struct json *request; /* the current step's JSON, with this world's values for its placeholders */
    struct held held[HELD_MAX];
    unsigned held_count;
    struct stored *sent; /* what the client has published in this step */
    unsigned sent_count;
    int64_t disturbed_at; /* mirrors and sources may have lost their origin before this time */
};

struct running_backup {
    const struct stream_view *stream; /* NULL: the next step has no backup */
    struct json *before, *reply;
    int64_t began;
    struct byte_buf archive;
    unsigned chunks; /* the inbox */
    bool whole;
};

/* Requests that follow a failing write, and whose replies must not rest on it (overlap.c). */
struct witnesses {
    bool wanted;
    unsigned backup, delete; /* inboxes */
    uint64_t deleted;        /* the sequence of the repeated delete, and later 0 unless that was not found */
};

struct run {
    struct running_backup backup;
    struct world reference, subject;
    bool comparing;          /* false after a rollback: the subject goes on alone */
    bool counts_as_compared; /* the result has counted this step so */
    unsigned excused;        /* the set of streams that are not compared until they are renewed */
    bool renewing;
    struct step creations[48]; /* the last step that has created each stream and consumer */
    unsigned creation_count;
    unsigned number;         /* of the step, from 1 */
    unsigned rolled_back_in; /* the number of that step, or 0 */
    int64_t copy_ended_at;   /* when a mirror or source was last deleted or changed */
    bool exemptions, ended;
    bool rolled_back; /* in this step, so replicas may diverge */
    struct step step;
    int64_t step_began;
    unsigned attempts; /* counts steps and their repeats, and names batches and inboxes */
    unsigned scope;    /* the set of streams that the step can change; only those are read after it */
    bool has_trouble;  /* `trouble` will be applied during the next step */
    struct event trouble;
    bool overlaps; /* the trouble is a failing write of the stream S, which is under way during the step */
    bool blinds;   /* that write fails at once, and so does the reload of the store */
    bool lags;     /* the trouble is a kill after the step, during which followers lag */
    struct witnesses witnesses;
    uint64_t deleted;      /* if that write is a delete, the sequence of that message */
    struct byte_buf trace; /* a line for each played step, with its remarks; the last line has no end */
    size_t remarks_at;     /* where the remarks of the last line begin */
    FILE *log;
    struct program_result result;
};

struct finding {
    char target[32], details[1024];
};

/* ---- findings.c ---- */
/* Reports a finding that is no difference. It ends the run, and fails it unless it is exempt. */
void run_report(struct run *, const char *target, const char *kind, const char *details);
/* Reports that two arrays of replies differ, or with NULLs that the views do. That fails and ends the run,
 * unless it is excused. */
void run_report_difference(struct run *, const struct finding *, const struct json *expected,
                           const struct json *found);
/* Excuses the streams in which this step can have left a difference that no view shows yet. */
void run_excuse_hidden(struct run *);
/* Adds a remark in brackets to the current line of the trace. */
void run_remark(struct run *, const char *remark);

/* ---- play.c ---- */
/* Plays a step, if it applies. */
void run_step(struct run *, struct step);
/* Starts the servers that an event has left down. */
void run_start_servers(struct run *);
/* Lets time pass in both worlds, until `ns` after the later of their clocks. */
void run_sleep(struct run *, int64_t ns);
/* Waits until the worlds are at rest and agree, and reports it if they do not. */
void run_converge(struct run *);

/* ---- world.c ---- */
/* The world takes over `settings`. */
void world_create(struct world *, struct run *, struct json *settings, uint64_t seed);
void world_destroy(struct world *);
const char *world_name(const struct world *);
int64_t world_now(const struct world *);
void world_sleep(struct world *, int64_t ns);
struct sim_conn *world_conn(struct world *);
/* Returns the view of a target's stream. */
struct stream_view *world_stream(struct world *, const char *target);
/* Returns the latest info of a consumer such as "S.C0", or NULL. */
const struct json *world_consumer(struct world *, const char *target);
bool world_is_whole(const struct world *);
/* Waits until all running servers are healthy, and checks that they list exactly the confirmed streams. The
 * streams named in `uncertain` may have come or gone. */
void world_await_health(struct world *, const char *uncertain);
/* Checks that the replicas of each stream and consumer report the same state. */
void world_check_replicas(struct world *);

/* ---- divergence.c ---- */
/* Returns how many replicas have diverged since the last call. */
unsigned divergence_take_count(void);

/* ---- steps.c and messages.c ---- */
enum verb_trait {
    VERB_CREATES = 1, /* it applies only if its target does not exist; any other verb only if it does */
    VERB_SILENT = 2,  /* it sends no request */
};
struct verb {
    const char *name;
    unsigned traits;
    /* Performs the step with world.request, and appends what the client receives to the array `replies`. */
    void (*perform)(struct world *, const struct step *, struct json *replies);
};
/* Aborts for an unknown name. */
const struct verb *verb_named(const char *name);
/* Performs the current step in one world. The caller frees the replies. */
struct json *verb_perform(struct world *);

void perform_publish(struct world *, const struct step *, struct json *replies);
void perform_fetch(struct world *, const struct step *, struct json *replies);
void perform_ack(struct world *, const struct step *, struct json *replies);
void perform_direct_get(struct world *, const struct step *, struct json *replies);
/* Forgets the deliveries of a consumer, or of all consumers of a stream. */
void forget_deliveries(struct world *, const char *target);

/* ---- creatable.c ---- */
/* Reports a configuration that an update of the step's target has returned, if a creation would refuse it. */
void creatable_check(struct world *, const struct json *config);

/* ---- disturb.c ---- */
/* Plays a step with the verb "event". */
void disturb(struct run *);
/* Applies run.trouble. */
void disturb_begin_trouble(struct run *);
/* Applies one event, and reports its failure. */
void disturb_apply(struct world *, struct event);
/* Ends all events, and waits for health. `uncertain` is passed to world_await_health. */
void disturb_end(struct run *, const char *uncertain);

/* ---- backup.c: call them around a step ---- */
void backup_begin(struct run *);
void backup_end(struct run *);
/* Their parts, for a backup that may fail. The first returns the inbox of the reply, which the download needs
 * in run->backup. The last checks a whole archive after the worlds have converged, and frees the backup. */
unsigned backup_request(struct run *);
void backup_subscribe(struct run *);
void backup_download(struct run *);
void backup_check(struct run *);

/* ---- rollback.c: the event's server starts last ---- */
void roll_back(struct run *, struct event);

/* ---- view.c ---- */
/* What keeps a world from being at rest, from the least to the most serious. */
enum unrest { AT_REST, UNREST_WORKING, UNREST_DETACHED, UNREST_UNAVAILABLE };
/* Reads every stream, consumer and new message. Fills *why for UNREST_UNAVAILABLE. */
enum unrest view_read(struct world *, struct finding *why);
/* Forgets all about a stream except whether it exists. */
void view_forget(struct world *, struct stream_view *);
/* Returns a message as an object with its subject, data and headers. The caller frees it. */
struct json *message_as_json(const char *subject, slice headers, slice data);
/* Does the same for the member "message" of a reply to STREAM.MSG.GET. */
struct json *message_decoded(const struct json *message);

/* ---- ledger.c ---- */
/* Returns the i-th of the stream's `count` messages and its `gone_count` removed ones. */
const struct stored *ledger_entry(const struct stream_view *, unsigned i);
/* Returns what the stream counts for a message of that size. */
uint64_t ledger_bytes(const struct stream_view *, uint64_t size);
/* Notes the state at the start of a step. */
void ledger_begin_step(struct world *);
void ledger_forget(struct world *, struct stream_view *);
/* Records a publish, and returns its number within the step. */
unsigned ledger_sent(struct world *, const char *subject, slice headers, slice data);
void ledger_acknowledged(struct world *, struct stream_view *, uint64_t seq, unsigned sent);
/* These record a request before it is sent. It explains removals during this step, even if it fails. */
void ledger_delete_requested(struct world *, struct stream_view *, uint64_t seq);
void ledger_purge_requested(struct world *, struct stream_view *, const struct json *request);
/* Makes the messages those that the stream's info lists, and reports one that is back. */
void ledger_update(struct world *, struct stream_view *);
/* Records the reply to a get, and reports a message that has changed. */
void ledger_served(struct world *, const struct stream_view *, struct stored *, const struct json *message);
/* Reports a message that is gone although no rule allows that. Call it after all streams have been read. */
void ledger_check(struct world *, struct stream_view *);

/* ---- removals.c ---- */
#define REMOVED_BY_ACK "acks"
/* Returns the name of a rule that allows the removal of one of the stream's `gone` messages, or NULL. */
const char *removal_rule(struct world *, const struct stream_view *, const struct stored *);
/* Returns whether the stream has a limit, rollups or TTLs. */
bool removals_may_evict(const struct stream_view *);

/* ---- claims.c ---- */
enum claim_event { CLAIM_DELIVERY, CLAIM_ACK, CLAIM_TERM, CLAIM_RESET, CLAIM_REDRIVE };
/* Records what the client has got from a consumer such as "S.C0", or is about to send to it. */
void claims_note(struct world *, const char *consumer, enum claim_event, uint64_t seq);
/* Gives the consumers their claims to a message that has just been acknowledged. */
void claims_stored(const struct stream_view *, struct stored *);
/* Updates the claims to a message from the latest info of the consumers. */
void claims_update(struct world *, const struct stream_view *, struct stored *);
/* Returns whether any consumer has yet to finish the message. */
bool claims_is_needed(struct world *, const struct stream_view *, const struct stored *);
/* Returns whether any consumer has finished it: by an ack, a dead letter, or a reset beyond it. */
bool claims_is_finished(struct world *, const struct stream_view *, const struct stored *);
/* Returns whether it is a dead letter whose consumer has been redriven since. */
bool claims_was_redriven(struct world *, const struct stored *);

/* ---- compare.c: each returns true and describes the first difference, if there is one ---- */
bool values_differ(const struct json *expected, const struct json *found, struct finding *);
bool views_differ(const struct world *reference, const struct world *subject, struct finding *);

/* ---- choices.c and exemptions.c ---- */
struct excuse {
    const char *name; /* NULL: there is none */
    bool lasts;       /* the stream differs from now on */
};
/* Returns why both worlds are right. The arguments are those of run_report_difference. */
struct excuse choice_for(struct run *, const char *target, const struct json *expected,
                         const struct json *found);
/* Returns the name of the exemption for a finding in the current step, or NULL. */
const char *exemption_for(struct run *, const char *target, const char *finding);

/* ---- family.c: a set has a bit for each of STREAM_NAMES ---- */
/* Returns the set of a target's stream, which is empty for an unknown name. */
unsigned stream_bit(const char *target);
/* These add the streams that feed a set, or that it feeds, directly or through others. */
unsigned family_origins(const struct world *, unsigned set);
unsigned family_copies(const struct world *, unsigned set);
/* Ends the comparison of the target's stream and its copies until family_renew. */
void family_excuse(struct run *, const char *target);
void family_note_creation(struct run *, const struct step *);
/* Deletes the excused streams in both worlds, and creates them and their consumers again. */
void family_renew(struct run *);

/* ---- totals.c ---- */
/* `name` must outlast the tally. */
void tally_add(struct program_tally *, const char *name, unsigned long count, uint64_t seed);

/* ---- overlap.c ---- */

#define OVERLAP_LASTS (100 * MS)

/* Returns whether a failed fsync is sure to take back a write of the stream. */
bool overlap_is_possible(const struct world *, const struct stream_view *);
/* Starts a write that the trouble's dice select. Its fsync hangs for a moment, and then fails. */
void overlap_begin(struct run *);
/* Takes the replies of the witnesses after the step. */
void overlap_end(struct run *);
/* Checks them after the worlds have converged. */
void overlap_check(struct run *);

/* ---- lag.c: call them around a step ---- */
void lag_begin(struct run *);
void lag_end(struct run *);

#endif
