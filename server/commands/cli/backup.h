/* backup.h: writes, checks and restores the backup of one stream.
 *
 * Such a backup is a directory as the `nats` tool writes it: the server's archive, and BACKUP_METADATA with
 * the stream's configuration and state. The second file is written last, so it marks a complete backup. While
 * it replaces an earlier one, it briefly has the suffix BACKUP_PARTIAL, and is valid under that name too.
 * Each function fails with the name of the file or stream at fault. Results live in the current scope
 * (cli.h). */
#ifndef SERVER_CLI_BACKUP_H
#define SERVER_CLI_BACKUP_H

#include "server/commands/cli/cli.h"

/* Every version of the `nats` tool reads the first name. Newer ones write the second, and refuse a directory
 * that has both. */
#define BACKUP_ARCHIVE_NAME     "stream.tar.s2"
#define BACKUP_NEW_ARCHIVE_NAME "stream.arc.s2"
#define BACKUP_METADATA         "backup.json"
#define BACKUP_PARTIAL          ".partial"

/* The time until all servers have reported the room that a delete has freed. */
#define BACKUP_USAGE_DELAY (5 * NS_PER_SECOND)

enum { API_NAME_IN_USE = 10130, BACKUP_METADATA_MAX = 64 << 20 };

struct backup_totals {
    int64_t messages, bytes, last_seq;
    uint32_t archive_crc, metadata_crc;
};

struct stream_backup {
    const char *archive, *metadata; /* paths */
    slice name, config, state;
    struct backup_totals totals;

    /* The caller may set these before backup_check. */
    bool wants_crc;
    uint64_t sought;
    /* Called with the `config` and `state` of each consumer in the archive. */
    void (*on_consumer)(void *ctx, slice json);
    void *ctx;
    /* A restore that begins before this time of cli_now is retried if the server lacks space. */
    int64_t room_expected_until;
    slice cluster; /* the cluster that the restore should try first, or empty */

    /* backup_check sets these, and completes `totals`. */
    int64_t consumer_count, max_ack_pending; /* without the consumers of mirrors and sources */
    /* The timestamp of the message with the sequence `sought`, or 0. */
    int64_t sought_time;
    int64_t time_before; /* The newest timestamp of the messages with sequences below `sought`, or 0. */
    /* The names of the consumers that are listed and never expire, one on each line. */
    struct codec_out consumers;
};

/* Backs a stream up into an existing directory. An earlier backup there is replaced only once the new one is
 * durable, and is set aside if the new one may lack its messages (backup_earlier.h). `lease` is the ID of a
 * backup lease on the stream, or empty. */
struct backup_totals backup_save(slice stream, const char *directory, bool wants_crc, slice lease);
/* Reads the metadata. */
struct stream_backup backup_open(const char *directory);
/* Reads the whole archive, without a server. */
void backup_check(struct stream_backup *);
/* Returns the backup's stream configuration with the changes from the command line. */
slice backup_config(const struct stream_backup *);
/* Returns the body of the request that begins a restore. */
slice backup_request(const struct stream_backup *, slice config);
/* Returns whether a reply says that the account or the server has no room. */
bool backup_lacks_room(slice reply);
/* Creates the stream from a checked backup, and returns its number of messages. With `waits`, it first waits
 * until the server has abandoned an interrupted restore of that name, and at the end until the consumers
 * exist. */
int64_t backup_restore(const struct stream_backup *, slice config, bool waits);
/* Returns whether the server has accepted a restore of this stream that it has not confirmed. The Go server
 * keeps such a stream, with a part of its messages. */
bool backup_is_unfinished(const char *stream);
/* Creates a stream from an archive that fits into one message. */
void backup_restore_bytes(slice config, slice archive, slice what);
/* Returns a consumer of the checked backup that the stream on the server lacks, or an empty slice. */
slice backup_missing_consumer(const struct stream_backup *, slice stream);

#endif
