#include "jetstream/node/clustered/copy_verdict.h"
#include "jetstream/directory/volume.h"

#include <assert.h>
#include <stdio.h>

static const struct copy_verdict run = {.action = COPY_RUN}, ignore = {.action = COPY_IGNORE};

static struct copy_verdict wait_for(enum copy_reason reason)
{
    return (struct copy_verdict){.action = COPY_WAIT, .reason = reason};
}

static struct copy_verdict offline(enum copy_reason reason)
{
    return (struct copy_verdict){.action = COPY_OFFLINE, .reason = reason};
}

/* Returns the verdict for files that must go: they are deleted or set aside, depending on `why`. */
static struct copy_verdict obsolete(enum js_removal_reason why)
{
    return (struct copy_verdict){js_removal_deletes(why) ? COPY_DELETE : COPY_SET_ASIDE, COPY_OBSOLETE, why};
}

static bool has_mark(const struct copy_evidence *e, enum stream_mark kind)
{
    return (e->marks & MARK_BIT(kind)) != 0;
}

/* ---- whether a copy belongs here ---- */

/* Decides about a stored stream that is on this server's list for adoption by the cluster. */
static struct copy_verdict judge_listed(const struct copy_evidence *e)
{
    if (e->was_replica || e->has_tombstone)
        return obsolete(JS_REMOVAL_FORMER_REPLICA);
    if (e->assignment == COPY_UNASSIGNED)
        return e->adoption == COPY_LISTED_OVERLAPS ? obsolete(JS_REMOVAL_SUBJECTS_TAKEN)
                                                   : wait_for(COPY_AWAITS_ADOPTION);
    if (e->assignment == COPY_NAME_TAKEN)
        return obsolete(JS_REMOVAL_NAME_TAKEN);
    if (e->adoption == COPY_LISTED_ADOPTED)
        return run;
    return e->adoption == COPY_LISTED_HAS_CONSUMERS ? wait_for(COPY_AWAITS_ADOPTION)
                                                    : obsolete(JS_REMOVAL_ELSEWHERE);
}

/* Decides about a copy without an assignment. It is set aside rather than deleted if the client's delete
 * happened while another volume was mounted, or in another history, because that client never saw this
 * copy. */
static struct copy_verdict judge_unassigned(const struct copy_evidence *e)
{
    if (!e->was_replica && e->table.knew_other_volume)
        return obsolete(JS_REMOVAL_OTHER_VOLUME);
    if (!e->has_tombstone)
        return obsolete(JS_REMOVAL_UNASSIGNED);
    return obsolete(e->table.is_rebuilt ? JS_REMOVAL_OTHER_HISTORY : JS_REMOVAL_DELETED);
}

/* Decides whether the stream's files belong on this server, according to where the table assigns the
 * stream. */
static struct copy_verdict judge_place(const struct copy_evidence *e)
{
    bool is_stored = e->state == COPY_STORED;
    if (is_stored && e->adoption != COPY_NOT_LISTED)
        return judge_listed(e);
    if (e->assignment == COPY_UNASSIGNED || e->assignment == COPY_NAME_TAKEN)
        return judge_unassigned(e);
    if (is_stored && e->has_left_group)
        return obsolete(JS_REMOVAL_ELSEWHERE);
    if (e->assignment == COPY_ON_FORMER_NAME)
        return wait_for(COPY_AWAITS_RENAME);
    /* A group that was rolled back may lack messages that this copy has. */
    if (e->assignment == COPY_ELSEWHERE)
        return obsolete(e->was_handed_over && !e->table.is_rebuilt ? JS_REMOVAL_REQUESTED
                                                                   : JS_REMOVAL_ELSEWHERE);
    if (e->table.is_current)
        return run;
    /* Opening the stream with an older configuration could drop acknowledged messages. And a Raft group must
     * not be founded yet, because it may have been founded long ago, while this disk was not mounted. */
    return (is_stored ? e->differs != COPY_NO : e->founds_group) ? wait_for(COPY_AWAITS_TABLE) : run;
}

/* Decides about a stream that is on the disk but not open. */
static struct copy_verdict judge_stored(const struct copy_evidence *e)
{
    const struct copy_verdict v = judge_place(e);
    /* A server without a meta log replays the whole history, in which the stream may have been assigned to it
     * and removed again. */
    bool trusts_table = e->table.is_current || e->table.is_rebuilt;
    if (!trusts_table && (!e->table.had_log || v.action == COPY_SET_ASIDE))
        return wait_for(COPY_AWAITS_TABLE);
    return v.action == COPY_RUN && has_mark(e, MARK_CONSUMERS) ? wait_for(COPY_AWAITS_CONSUMERS) : v;
}

/* ---- whether this volume has the stream's data ---- */

/* Decides whether the stream must stay offline, because its only or newest data is not on this volume. */
static struct copy_verdict judge_volume(const struct copy_evidence *e)
{
    bool is_recorded = e->holder != COPY_HOLDER_UNRECORDED || has_mark(e, MARK_AWAY) ||
                       has_mark(e, MARK_HELD) || has_mark(e, MARK_PARTIAL);
    if (e->is_unrestored ||
        (e->state != COPY_OPEN && !e->is_replicated && e->has_directory == COPY_NO && copy_lacks_backup(e)))
        return offline(COPY_UNRESTORED);
    if (e->holder == COPY_SHARED || !is_recorded)
        return run;
    if (e->state != COPY_OPEN && e->has_directory != COPY_YES)
        return offline(e->has_directory == COPY_NO ? COPY_MISSING : COPY_UNSEEN);
    return has_mark(e, MARK_PARTIAL) || e->holder == COPY_HOLDER_OTHER_VOLUME ? offline(COPY_OUTDATED) : run;
}

bool copy_lacks_backup(const struct copy_evidence *e)
{
    if (e->backup < COPY_BACKUP_POSSIBLE || e->is_restoring || !e->knows_marks)
        return false;
    /* The process may have ended before it applied the assignment, or before its marks were durable. */
    bool never_began = e->backup == COPY_BACKUP_WAS_DUE && e->has_directory == COPY_NO &&
                       !has_mark(e, MARK_RESTORED) && !has_mark(e, MARK_AWAY);
    return never_began || has_mark(e, MARK_RECEIVING);
}

/* ---- streams and consumers ---- */

/* Decides about a stream that is open on this server. */
static struct copy_verdict judge_open(const struct copy_evidence *e)
{
    if (e->assignment == COPY_HERE && judge_volume(e).action == COPY_OFFLINE)
        return judge_volume(e);
    const struct copy_verdict v = judge_place(e);
    return v.action == COPY_RUN && e->backup == COPY_BACKUP_EXPECTED ? wait_for(COPY_AWAITS_RESTORE) : v;
}

/* Decides about a stream that is not open on this server, whether or not it has files here. */
static struct copy_verdict judge_closed(const struct copy_evidence *e)
{
    if (e->is_account_closing) /* The stream may still be open. */
        return wait_for(COPY_AWAITS_ACCOUNT);
    if (e->is_restoring)
        return wait_for(COPY_AWAITS_RESTORE);
    /* The directory may be that of another stream, or have consumers that were deleted. */
    bool is_listed = e->adoption != COPY_NOT_LISTED;
    if (e->state == COPY_UNREADABLE && (e->assignment == COPY_HERE || is_listed) &&
        e->has_directory == COPY_YES)
        return wait_for(COPY_AWAITS_DISK);
    /* Files that stayed could later be taken for the cluster's stream of that name. */
    if (e->state == COPY_ABSENT && is_listed && e->has_directory == COPY_YES)
        return e->table.is_current ? obsolete(JS_REMOVAL_UNIDENTIFIED) : wait_for(COPY_AWAITS_TABLE);
    if (!e->knows_marks)
        return wait_for(COPY_AWAITS_MARKS);
    if (e->state == COPY_STORED && judge_stored(e).action != COPY_RUN)
        return judge_stored(e);
    if (e->state != COPY_STORED && e->assignment != COPY_HERE)
        return judge_volume(e).action == COPY_OFFLINE ? judge_volume(e) : ignore;
    if (e->backup == COPY_BACKUP_EXPECTED)
        return wait_for(COPY_AWAITS_BACKUP);
    return judge_volume(e);
}

static struct copy_verdict judge_consumer(const struct copy_evidence *e)
{
    bool is_assigned = e->consumer.is_assigned, is_open = e->state == COPY_OPEN;
    if (is_assigned && !is_open && !e->table.is_current)
        return wait_for(COPY_AWAITS_TABLE);
    if (is_assigned && !is_open && (has_mark(e, MARK_CONSUMERS) || !e->knows_marks))
        return wait_for(e->knows_marks ? COPY_AWAITS_CONSUMERS : COPY_AWAITS_MARKS);
    /* The replayed log may lack the consumer's delete. Created again, it would repeat all its work. */
    if (is_assigned && !e->table.is_current && e->consumer.is_replayed &&
        e->consumer.has_directory == COPY_NO)
        return wait_for(COPY_AWAITS_TABLE);
    /* A new consumer is not held offline. It runs and fails, which undoes its creation. */
    if (!is_open && !e->consumer.is_new && judge_volume(e).action == COPY_OFFLINE)
        return judge_volume(e);
    if (!is_assigned)
        return is_open ? obsolete(JS_REMOVAL_REQUESTED) : ignore;
    if (e->consumer.stored == COPY_SAME_OR_UNKNOWN)
        return run;
    if (e->consumer.is_listed)
        return obsolete(JS_REMOVAL_NAME_TAKEN);
    /* Within one stream, a name is only assigned again after a delete. But a directory with a later time may
     * be ahead of the table, unless a clock has stepped back. */
    return e->consumer.stored == COPY_OLDER || e->table.is_current ? obsolete(JS_REMOVAL_REQUESTED)
                                                                   : wait_for(COPY_AWAITS_TABLE);
}

/* Decides about a stored consumer or Raft log that no assignment explains. */
static struct copy_verdict judge_stray(const struct copy_evidence *e)
{
    if (!e->table.is_current)
        return wait_for(COPY_AWAITS_TABLE);
    if (e->stray == COPY_STRAY_LOG)
        return obsolete(JS_REMOVAL_LEFT_GROUP);
    return e->consumer.is_listed ? wait_for(COPY_AWAITS_ADOPTION) : obsolete(JS_REMOVAL_UNASSIGNED);
}

struct copy_verdict copy_judge(const struct copy_evidence *e)
{
    assert(e->state != COPY_STORED || e->has_directory == COPY_YES);
    assert(e->knows_marks || e->marks == 0);
    if (e->stray != COPY_NO_STRAY)
        return judge_stray(e);
    if (e->consumer.is_judged)
        return judge_consumer(e);
    return e->state == COPY_OPEN ? judge_open(e) : judge_closed(e);
}

/* ---- texts ---- */

const char *copy_explain(struct copy_verdict v, slice server, char text[COPY_TEXT_MAX])
{
    static const char *const texts[] = {
        [COPY_AS_ASSIGNED] = "it is as the cluster has assigned it",
        [COPY_UNRESTORED] = ("its restore was not completed, or this server runs on an earlier snapshot of "
                             "its volume. Mount the newest one, or delete the stream and restore it again"),
        [COPY_AWAITS_ACCOUNT] = "it waits until the streams of its account have closed",
        [COPY_AWAITS_RESTORE] = "it waits for the end of a restore",
        [COPY_AWAITS_DISK] = "it waits until its meta.inf can be read",
        [COPY_AWAITS_MARKS] = "it waits until its marks can be read",
        [COPY_AWAITS_TABLE] = "it waits until this server has the meta leader's assignments",
        [COPY_AWAITS_ADOPTION] = "it waits for the cluster to adopt it",
        [COPY_AWAITS_RENAME] = "it waits to be assigned to this server's new name",
        [COPY_AWAITS_CONSUMERS] = "it waits until the consumers of its backup are assigned",
        [COPY_AWAITS_BACKUP] = "it waits for its backup",
        [COPY_UNSEEN] = "this server has its only copy, and cannot read the directory of its account",
    };
    bool is_missing = v.reason == COPY_MISSING;
    if (is_missing || v.reason == COPY_OUTDATED)
        snprintf(text, COPY_TEXT_MAX,
                 "its %s copy is on another volume or snapshot of server %.*s%s. Mount that, delete the "
                 "stream, or let it %s with `midge cluster begin-again`, or at the next start "
                 "with " VOLUME_LOSS_ADVICE,
                 is_missing ? "only" : "newest", ROOT_TEXT(slice_first(server, 256)),
                 is_missing ? ", or was deleted" : "",
                 is_missing ? "begin again, empty," : "go on from this older one");
    else
        snprintf(text, COPY_TEXT_MAX, "%s",
                 v.reason == COPY_OBSOLETE ? js_removal_text(v.removal) : texts[v.reason]);
    return text;
}
