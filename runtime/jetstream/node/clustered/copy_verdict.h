/* copy_verdict.h: decides what becomes of a member's copy of a stream or consumer.
 *
 * copy_judge decides wherever the member compares its directories with the cluster's table of assignments. It
 * is a pure function: copy_evidence.h gathers its input, and the callers act on its result. The first row
 * that applies to a stream decides.
 *
 *   the copy is   and                                                     verdict
 *   not open      its account is closing, or a restore has its name       wait
 *   unreadable    it is assigned here or listed, and has a directory      wait
 *   listed        its meta.inf is damaged or missing                      set aside
 *   not open      its marker files cannot be read                         wait
 *   stored        the table is not current, and this server had no log    wait
 *   listed        it was a replica, or the cluster has deleted it         set aside
 *   listed        the table lacks its name, and its subjects are free     wait; it is offered to the cluster
 *   listed        the table has another copy, which lacks its consumers   wait; those are offered
 *   listed        the table has anything but this copy alone              set aside
 *   any           not assigned; unreplicated, and the volume has changed  set aside
 *   any           not assigned; a tombstone is known in this history      delete
 *   any           not assigned                                            set aside
 *   stored        a rollback has returned it to a group that it has left  set aside
 *   stored        assigned to this server's former name                   wait
 *   any           assigned elsewhere, by a group that has its messages    delete
 *   any           assigned elsewhere                                      set aside
 *   stored        the table is not current, and may be older than it      wait
 *   stored        the table may lack the consumers of its backup          wait
 *   open          it founds a Raft group, and the table is not current    wait
 *   any           a client is about to send its backup                    wait
 *   absent        its restore was interrupted, and it has one replica     offline
 *   any           its restore was interrupted, and no replica has it      offline
 *   any           the only or the newest copy is on another volume        offline
 *
 * A consumer of an open stream is deleted when its assignment is removed. Once the table is current, an
 * unassigned consumer on the disk is set aside, and an unassigned Raft log is deleted.
 *
 * A stored stream is *listed* while it waits for adoption. The table of assignments is *current* once it has
 * caught up with a meta leader. Before that it may be older than the directories, so a stored stream waits
 * instead of being set aside. Unknown evidence never yields a delete.
 *
 * Four removals do not come here, because one event decides each of them:
 *
 *   control/goal.c           A consumer joins another Raft group, whose log replaces its state: delete.
 *   replica/group_member.c   Raft reports that a replica does not match its log: set aside.
 *   control/stream_goal.c    A new stream finds the files of its predecessor in its directory: set aside.
 *   recovery/load.c          A restore takes the name of a stream that could not be recovered: set aside.
 *
 * A single server has no assignments, and never calls copy_judge. The journal (store/journal_fit.h) and the
 * record of the store's owner (directory/owner.h) have verdicts of their own.
 *
 * Any thread may call the functions.
 *
 * Tests: test_copy_verdict */
#ifndef JETSTREAM_NODE_COPY_VERDICT_H
#define JETSTREAM_NODE_COPY_VERDICT_H

#include "jetstream/directory/stream_mark.h"
#include "jetstream/node/core/removal_reason.h"

/* ---- evidence ---- */

enum copy_fact { COPY_UNKNOWN, COPY_NO, COPY_YES };

enum copy_state {
    COPY_ABSENT,     /* No meta.inf describes a stream, or the caller has dealt with the one that does. */
    COPY_UNREADABLE, /* The disk fails to read meta.inf. */
    COPY_STORED,
    COPY_OPEN, /* The stream is hosted. */
};

/* What the table has under the copy's name. The creation time tells streams of one name apart. */
enum copy_assignment {
    COPY_UNASSIGNED,
    COPY_NAME_TAKEN, /* The table has a different stream of that name. */
    COPY_ELSEWHERE,
    COPY_ON_FORMER_NAME,
    COPY_HERE,
};

enum copy_adoption {
    COPY_NOT_LISTED,
    COPY_LISTED,
    COPY_LISTED_OVERLAPS, /* Another stream has its subjects. */
    COPY_LISTED_ADOPTED,  /* The table assigns the stream to this server alone. */
    /* The table assigns the stream elsewhere, and lacks some of the consumers that are stored here. */
    COPY_LISTED_HAS_CONSUMERS,
};

/* Where the assignment says that the stream's only copy is. */
enum copy_holder {
    COPY_SHARED, /* This server need not have a copy, or an operator has confirmed its loss. */
    COPY_HOLDER_UNRECORDED,
    COPY_HOLDER_THIS_SERVER, /* The stream came here with its data, and no volume is recorded yet. */
    COPY_HOLDER_THIS_VOLUME,
    COPY_HOLDER_OTHER_VOLUME,
};

enum copy_backup {
    COPY_NO_BACKUP,
    COPY_BACKUP_EXPECTED,
    COPY_BACKUP_POSSIBLE, /* The assignment is older than this process, so only the marks show a restore. */
    /* This volume is known to be the restore's target, so without a mark file the restore is unfinished. */
    COPY_BACKUP_WAS_DUE,
};

/* How the creation time in a consumer's directory compares with that of a new assignment. */
enum copy_age { COPY_SAME_OR_UNKNOWN, COPY_OLDER, COPY_NEWER };

/* Files that no assignment explains. Only `table` and `consumer.is_listed` are evidence about them. */
enum copy_stray { COPY_NO_STRAY, COPY_STRAY_CONSUMER, COPY_STRAY_LOG };

struct copy_evidence {
    enum copy_stray stray;
    struct {
        bool is_current;
        /* The table comes from a quorum that was rolled back, and its changes are being reported. */
        bool is_rebuilt;
        bool had_log;           /* The meta group had files at the start. */
        bool knew_other_volume; /* This server last ran on another volume, and has not been reviewed since. */
    } table;
    enum copy_state state;
    enum copy_assignment assignment;
    enum copy_fact has_directory;
    bool is_account_closing;
    bool is_restoring;
    /* The stream's marker files could be read, so `marks` is valid. */
    bool knows_marks;
    unsigned marks; /* The MARK_BIT of each marker file that this server has for the assigned stream. */

    enum copy_adoption adoption;

    /* These fields describe a copy that is stored or open. */
    bool was_replica;
    bool has_tombstone;
    bool was_handed_over; /* The previous assignment made this copy a member of a Raft group. */
    bool has_left_group;  /* The assigned group's log was deleted here, and the copy went on without it. */
    /* Whether this copy's limits, policies or Raft groups may differ from those in the assignments. */
    enum copy_fact differs;

    /* These fields describe the assignment. */
    bool is_replicated;
    /* The stream has file storage, and this server starts its Raft group as the only member. */
    bool founds_group;
    enum copy_holder holder;
    enum copy_backup backup;
    bool is_unrestored; /* An election has shown that no replica has the backup's messages. */

    /* The verdict is about a consumer of that stream if `is_judged` is set. */
    struct {
        bool is_judged;
        bool is_assigned;
        bool is_new; /* A client waits for the consumer's creation. */
        bool is_listed;
        /* The consumer has one replica with file storage, and its assignment was replayed from this server's
         * log. */
        bool is_replayed;
        enum copy_fact has_directory;
        enum copy_age stored;
    } consumer;
};

/* ---- verdicts ---- */

enum copy_outcome {
    COPY_RUN,
    COPY_WAIT, /* The files stay, and nothing of that name is opened. */
    COPY_OFFLINE,
    COPY_SET_ASIDE,
    COPY_DELETE,
    COPY_IGNORE, /* Nothing is here to remove, and nothing is to run. */
};

enum copy_reason {
    COPY_AS_ASSIGNED, /* with COPY_RUN and COPY_IGNORE */
    COPY_OBSOLETE,    /* with COPY_SET_ASIDE and COPY_DELETE; `removal` has the details */
    /* The reasons for COPY_WAIT. */
    COPY_AWAITS_ACCOUNT,
    COPY_AWAITS_RESTORE,
    COPY_AWAITS_DISK,
    COPY_AWAITS_MARKS,
    COPY_AWAITS_TABLE,
    COPY_AWAITS_ADOPTION,
    COPY_AWAITS_RENAME,
    COPY_AWAITS_CONSUMERS,
    COPY_AWAITS_BACKUP,
    /* The reasons for COPY_OFFLINE. */
    COPY_MISSING,
    COPY_OUTDATED,
    COPY_UNSEEN, /* The disk cannot tell whether the only copy is here. */
    /* The stream's restore was interrupted, or this volume is a snapshot from before the restore ended. */
    COPY_UNRESTORED,
};

struct copy_verdict {
    enum copy_outcome action;
    enum copy_reason reason;
    enum js_removal_reason removal;
};

struct copy_verdict copy_judge(const struct copy_evidence *);
/* Returns whether an earlier process was to receive the stream's backup, and did not complete the restore.
 * For a replicated stream, the replica itself acts on this result after an election. */
bool copy_lacks_backup(const struct copy_evidence *);

enum { COPY_TEXT_MAX = 640 };
/* Writes the verdict's reason for the log, the health check and the API, and returns `text`. `server` is this
 * server's name, which appears in the advice for an offline stream. */
const char *copy_explain(struct copy_verdict, slice server, char text[COPY_TEXT_MAX]);

#endif
