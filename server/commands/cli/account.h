/* account.h: the parts of `midge account`, which backs up and restores all streams of an account.
 *
 *   account.c          the commands      account_files.c  the directory
 *   account_replace.c  --replace         account_order.c  the order of the streams
 *   account_redrives.c redrives during a backup
 *   account_leases.c   jobs that move during a backup
 *
 * Results live in the current scope, and a failure ends the process (cli.h). */
#ifndef SERVER_CLI_ACCOUNT_H
#define SERVER_CLI_ACCOUNT_H

#include "server/commands/cli/backup.h"

struct account_stream {
    const char *name;
    slice config;
    struct stream_backup backup;
    const char *directory;
    slice record; /* empty in a backup of the `nats` tool */
    slice info;   /* the server's reply; empty if it has no such stream */
    slice lease;  /* The ID of the backup lease on the stream, or empty. */

    /* These belong to account_redrives.c. */
    /* The routes from this stream to the streams that receive its dead letters. */
    struct letter_route *routes;
    slice consumers; /* The infos of the stream's consumers, taken just before its backup. */

    /* These belong to account_order.c. */
    struct order_rule *rules; /* The ordering rules that put this stream before another. */
    /* The numbers of strict and of preferred rules that put a stream which is not yet `taken` before this
     * one. */
    size_t needs, prefers;
    unsigned rank;
    int64_t size; /* Of two streams with one rank, the larger comes first. */
    bool taken;
};

/* The items are sorted by name. */
struct account_streams {
    struct account_stream *items;
    size_t count;
};

void account_sort(struct account_streams);
/* Returns the stream with this name, or NULL. */
struct account_stream *account_find(struct account_streams, slice name);
/* Returns whether --skip names the stream. */
bool account_skips(slice name);

/* ==== account_files.c
 *
 * The `nats` tool takes every entry of the directory for a stream's backup. So there is no manifest. Instead
 * each stream has a *record* with the backup's time and account, the checksums of its files, and the name of
 * the next stream. These names form a ring, which reveals a missing stream. */

/* Fails if the directory is an account's backup or one of its streams, or would be created in one. */
void account_files_refuse_inside(const char *directory);
/* Locks the directory, and asks before an earlier backup is to be replaced. Returns the directory for the new
 * streams. */
const char *account_files_begin(const char *directory);
/* Writes the records of the streams that have a `directory`, and replaces the earlier backup. An interruption
 * leaves one of the two whole. A stream that the new one lacks or does not continue is kept in another
 * directory, with a warning. `began` is a time as JSON. */
void account_files_commit(const char *directory, struct account_streams, slice began);
/* Returns the name of the account that the command acts on, as stored in backups, or an empty slice. */
slice account_files_target_account_name(void);
/* Removes a backup that this process has begun, with its directory. */
void account_files_remove(const char *directory);
/* Returns the backup's streams that are not skipped, after it has checked all but their archives. */
struct account_streams account_files_open(const char *directory);
/* Checks a stream's archive. */
void account_files_check(struct account_stream *);

/* ==== account_replace.c */

/* Deletes the streams that have an `info`, unless a restore is known to fail. Returns whether there were any.
 * The backups in `directory` must be checked. The old streams are kept as replaced.h says. */
bool account_delete_existing(struct account_streams, const char *directory);

/* ==== account_redrives.c
 *
 * A stream is backed up before its dead-letter stream. A job that is redriven between the two is in neither.
 */

/* Records that `dead` takes dead letters of `origin`. */
void account_redrives_watch(struct account_stream *origin, struct account_stream *dead);
/* Call these before and after a stream is leased and saved. The first records how many dead letters were
 * removed so far. The second fails if the backup may lack a message that was redriven meanwhile. */
void account_redrives_before(struct account_stream *);
void account_redrives_after(struct account_streams, const struct account_stream *);

/* ==== account_leases.c */

/* Takes a backup lease on each stream whose backup has not begun, if the server supports leases. Returns
 * NULL, or a stream that got no lease although its consumers may remove messages during the backup. */
const struct account_stream *account_leases_take(struct account_streams);
/* Warns that the backup may lack messages, unless `unleased`, the result of account_leases_take, is NULL. */
void account_leases_warn_if_missing(const struct account_stream *unleased);
/* Call this once the stream is saved. Fails if the lease has lapsed and the backup may lack a message. */
void account_leases_release(struct account_streams, const struct account_stream *);

/* ==== account_order.c */

/* These functions compute the order of the streams. Both need each stream's `config`, and
 * account_order_backup also needs its `info`. */
void account_order_backup(struct account_streams);
void account_order_restore(struct account_streams);
/* Returns whether the stream is a work queue or interest stream, and another stream of the backup mirrors or
 * sources it. That other stream counts only if it exists on the server. */
bool account_is_drained_by_other_stream(struct account_streams, const struct account_stream *);
/* Marks the next stream in the order as taken and returns it, or NULL after the last. In a backup it may wait
 * for a mirror. */
struct account_stream *account_order_next(struct account_streams);

#endif
