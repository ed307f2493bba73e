#include "server/commands/cli/backup_earlier.h"

#include "base/make_path.h"
#include "server/commands/cli/arguments.h"
#include "server/commands/cli/backup.h"
#include "server/commands/cli/files.h"
#include "server/commands/cli/json.h"
#include "store/backup_read.h"

#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define KEPT ".kept"

enum { READ_SIZE = 64 << 10 };

/* ---- comparing ---- */

struct backup_files backup_files_in(const char *directory)
{
    const char *newer = path_in(directory, BACKUP_NEW_ARCHIVE_NAME);
    return (struct backup_files){path_exists(newer) ? newer : path_in(directory, BACKUP_ARCHIVE_NAME),
                                 path_in(directory, BACKUP_METADATA)};
}

static slice metadata_of(struct backup_files files)
{
    return path_exists(files.metadata) ? cli_read_file(files.metadata, BACKUP_METADATA_MAX) : SLICE_EMPTY;
}

static enum store_rc note_consumer(void *names, slice name, slice json)
{
    slice config = json_get(json, "config");
    if (json_get(config, "durable_name").len > 0 && json_get_int(config, "inactive_threshold") == 0 &&
        !json_get_bool(config, "direct") && !json_get_bool(config, "sourcing"))
        json_list_put(names, name, SLICE_LIT("true"));
    return STORE_OK;
}

/* Feeds the reader until *enough is set, or with NULL until the first message. Stops at damage. Frees the
 * reader. Returns whether the archive has the form that lists its consumers and messages. */
static bool read_archive(const char *archive, struct backup_reader *reader, const bool *enough)
{
    static uint8_t bytes[READ_SIZE];
    FILE *f = path_exists(archive) ? fopen(archive, "rbe") : NULL;
    if (f == NULL)
        return false;
    for (size_t n; (enough != NULL ? !*enough : reader->messages == 0) && reader->form != BACKUP_TAR &&
                   (n = fread(bytes, 1, sizeof bytes, f)) > 0 &&
                   backup_reader_feed(reader, slice_make(bytes, n)) == STORE_OK;) {
    }
    fclose(f);
    bool is_listed = reader->form == BACKUP_ARCHIVE;
    backup_reader_free(reader);
    return is_listed;
}

/* Returns an object whose keys are the consumers that never expire. They precede the messages, so only the
 * beginning of the archive is read. A damaged archive has those before the damage. */
static slice non_expiring_consumers(const char *archive)
{
    struct json_list names = json_list_new();
    struct backup_reader reader = {.sink = {.ctx = &names, .consumer = note_consumer}};
    return read_archive(archive, &reader, NULL) ? json_list_end_object(&names) : SLICE_EMPTY;
}

/* Compares the messages of a later archive with the end of an earlier backup. */
struct comparison {
    uint64_t last_seq;
    int64_t last_time;
    bool differs, is_done;
};

static enum store_rc compare_message(void *comparison, const struct store_msg *m)
{
    struct comparison *c = comparison;
    if (m->seq <= c->last_seq) /* Only the nearest message counts, because a clock may have been set back. */
        c->differs = m->seq == c->last_seq ? m->ts != c->last_time : m->ts > c->last_time;
    c->is_done = m->seq >= c->last_seq;
    return STORE_OK;
}

/* Returns whether the archive has a message under a sequence that the earlier state had given to another. */
static bool reuses_sequences(slice earlier, const char *archive)
{
    struct comparison c = {.last_seq = (uint64_t)json_get_int(earlier, "last_seq"),
                           .last_time = json_get_time(earlier, "last_ts")};
    struct backup_reader reader = {.sink = {.ctx = &c, .message = compare_message}};
    return c.last_time > 0 && read_archive(archive, &reader, &c.is_done) && c.differs;
}

/* Returns whether the later state has other messages under the same sequences, or ends earlier. A stream that
 * was created again or set back has such a state. */
static bool has_other_history(slice earlier, slice later)
{
    int64_t last = json_get_int(earlier, "last_seq");
    return json_get_int(later, "last_seq") < last ||
           (json_get_int(later, "messages") > 0 && json_get_int(later, "first_seq") <= last &&
            json_get_time(later, "first_ts") > json_get_time(earlier, "last_ts"));
}

/* Removes the first server run from the list (jetstream/stream/runs.h), and returns its ID. Sets *start to
 * the stream's last sequence when that run began. */
static slice pop_first_server_run(slice *runs, int64_t *start)
{
    const slice id = cli_split(runs, ' ');
    *start = json_get_int(cli_split(runs, ' '), "");
    return id;
}

/* The stream has diverged if `later` lacks the server run that wrote the last message of `earlier`, or shows
 * that run ending before that message. Returns false if either state has no list of runs. */
static bool has_stream_history_diverged(slice earlier, slice later)
{
    slice was = json_get_text(earlier, "midge_runs"), is = json_get_text(later, "midge_runs");
    const int64_t last = json_get_int(earlier, "last_seq");
    int64_t start;
    if (was.len == 0 || is.len == 0)
        return false;
    slice run = pop_first_server_run(&was, &start);
    while (was.len > 0) {
        const slice id = pop_first_server_run(&was, &start);
        run = start < last ? id : run;
    }
    bool has_run = false;
    while (is.len > 0) {
        const slice id = pop_first_server_run(&is, &start);
        if (has_run && start < last)
            return true;
        has_run |= slice_eq(id, run);
    }
    return !has_run;
}

/* Returns whether the stream is empty although it does not empty itself, as queues and streams with a max_age
 * or message TTLs do. */
static bool was_emptied(slice saved)
{
    return json_get_int(saved, "state.messages") == 0 && json_get_int(saved, "config.max_age") == 0 &&
           !json_get_bool(saved, "config.allow_msg_ttl") &&
           slice_eq_str(json_get_text(saved, "config.retention"), "limits");
}

const char *backup_lacks(struct backup_files earlier, struct backup_files later)
{
    slice was = metadata_of(earlier), is = metadata_of(later), name = json_get_text(was, "config.name");
    long long messages = json_get_int(was, "state.messages");
    /* The contents of an MQTT stream come and go with the sessions. */
    bool is_brokers = slice_starts(name, SLICE_LIT("$MQTT_"));
    if (!name_is_token(cli_str(name)))
        return NULL;
    if (!slice_eq(name, json_get_text(is, "config.name")))
        return cli_str(cli_format("stream %.*s", CLI_S(name)));
    if (messages > 0 && (has_other_history(json_get(was, "state"), json_get(is, "state")) ||
                         reuses_sequences(json_get(was, "state"), later.archive)))
        return cli_str(
            cli_format("the %lld messages that stream %.*s had before it was created again or set back",
                       messages, CLI_S(name)));
    /* A mirror's history may diverge without loss, because it fetches the same messages again. */
    if (messages > 0 && json_get(is, "config.mirror").len == 0 &&
        has_stream_history_diverged(json_get(was, "state"), json_get(is, "state")))
        return cli_str(cli_format("proof that stream %.*s was not created again or set back", CLI_S(name)));
    if (messages > 0 && was_emptied(is) && !is_brokers)
        return cli_str(cli_format("all %lld messages of stream %.*s", messages, CLI_S(name)));
    slice listed = is_brokers ? SLICE_EMPTY : non_expiring_consumers(later.archive);
    const struct json_index consumers = json_index_of(listed);
    for (struct json_walk w =
             json_walk_of(listed.len > 0 ? non_expiring_consumers(earlier.archive) : SLICE_EMPTY);
         json_next(&w);) {
        if (json_index_get(&consumers, w.key).len == 0)
            return cli_str(cli_format("consumer %.*s of stream %.*s", CLI_S(w.key), CLI_S(name)));
    }
    return NULL;
}

/* ---- keeping ---- */

/* Moves a backup. Returns false with errno set on failure. */
typedef bool (*mover)(const char *from, const char *to);

static bool move_directory(const char *from, const char *to)
{
    return rename(from, to) == 0;
}

static bool link_file(const char *path, const char *directory)
{
    const char *to = path_in(directory, strrchr(path, '/') + 1);
    return link(path, to) == 0 || rename(path, to) == 0;
}

static bool link_files(const char *from, const char *to)
{
    const struct backup_files files = backup_files_in(from);
    if (mkdir(to, 0700) != 0 || !link_file(files.metadata, to) ||
        (path_exists(files.archive) && !link_file(files.archive, to)))
        return false;
    directory_sync(to);
    return true;
}

/* Moves a stream's backup to `kept`/TIME. Returns its new path, or NULL with errno. */
static const char *keep_in(const char *kept, const char *from, const char *name, mover move)
{
    static time_t began; /* The timestamp for the directory's name, which all streams of one backup share. */
    char stamp[32];
    const char *place;
    began = began != 0 ? began : time(NULL);
    for (time_t when = began;; when++) {
        struct tm utc;
        strftime(stamp, sizeof stamp, "%Y%m%dT%H%M%SZ", gmtime_r(&when, &utc));
        place = path_in(kept, stamp);
        if (access(path_in(place, name), F_OK) != 0)
            break;
    }
    if (!make_path(place, 0700))
        return NULL;
    directory_sync(kept);
    directory_sync(path_in(kept, ".."));
    if (!move(from, path_in(place, name)))
        return NULL;
    directory_sync(place);
    return path_in(place, name);
}

/* Moves the earlier backup to DIRECTORY.kept, and prints a warning. That place is beside the directory,
 * because the `nats` tool takes every entry in the directory for a stream. It is inside only if the directory
 * is a mount point, or this user cannot use its parent. */
static void keep_earlier_backup(const char *directory, const char *from, const char *name, mover move,
                                const char *lacks)
{
    struct stat own, parent;
    char *real = realpath(directory, NULL);
    path_check(real != NULL, "read", directory);
    const char *beside = cli_str(cli_format("%s" KEPT, real)), *above = path_in(real, "..");
    free(real);
    bool fits = stat(directory, &own) == 0 && stat(above, &parent) == 0 && own.st_dev == parent.st_dev &&
                access(above, R_OK) == 0;
    const char *place = fits ? keep_in(beside, from, name, move) : NULL;
    place = place != NULL ? place : keep_in(path_in(directory, KEPT), from, name, move);
    path_check(place != NULL, "keep", from);
    cli_note("warning: the new backup lacks %s, so its earlier backup is kept in %s", lacks, place);
}

void backup_keep_stream_of(const char *directory, const char *stream, const char *lacks)
{
    keep_earlier_backup(directory, path_in(directory, stream), stream, move_directory, lacks);
}

void backup_keep_files_of(const char *directory, const char *lacks)
{
    slice name = json_get_text(metadata_of(backup_files_in(directory)), "config.name");
    keep_earlier_backup(directory, directory, cli_str(name), link_files, lacks);
}
