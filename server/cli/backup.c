/* midge stream backup and restore. A backup is a directory as the `nats` tool writes it: the server's
 * archive, and the stream's configuration and state. The second file is written last, so it marks a complete
 * backup. */
#include "base/make_path.h"
#include "server/cli/api.h"
#include "server/cli/commands.h"
#include "server/cli/json.h"
#include "server/cli/output.h"
#include "store/backup_read.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

/* Every version of the `nats` tool reads ARCHIVE. Newer ones write NEW_ARCHIVE, and refuse a directory that
 * has both. */
#define ARCHIVE     "stream.tar.s2"
#define NEW_ARCHIVE "stream.arc.s2"
#define METADATA    "backup.json"
#define PARTIAL     ".partial"

enum { CHUNK = 128 << 10, METADATA_MAX = 64 << 20, STATUS_DONE = 204 };
/* The server may have to read or write the whole stream before its first or last reply. */
#define PATIENCE (600 * CLI_SECOND)

const struct flag backup_flags[] = {
    {"consumers", FLAG_DENIAL, NULL, "no_consumers",
     "include the consumers (on; --no-consumers turns it off)"},
    {"check", FLAG_SWITCH, NULL, "jsck", "also fail for a damaged message whose loss was accepted"},
    {"progress", FLAG_SWITCH, NULL, NULL, "draw a progress bar on a terminal (on)"},
    {"force f", FLAG_SWITCH, NULL, NULL, "replace a backup in that directory without asking"},
    FLAGS_END,
};

const struct flag restore_flags[] = {
    {"replicas", FLAG_NUMBER, "N", "num_replicas", "servers that keep a copy"},
    {"cluster", FLAG_TEXT, "NAME", "placement.cluster", "place it in this cluster"},
    {"tag tags", FLAG_LIST, "LIST", "placement.tags", "place it on servers with these tags"},
    {"config", FLAG_TEXT, "FILE", NULL, "use this JSON configuration instead of the backup's"},
    {"tier", FLAG_SWITCH, NULL, NULL, "keep the tier's settings (on; --no-tier drops them)"},
    {"progress", FLAG_SWITCH, NULL, NULL, "draw a progress bar on a terminal (on)"},
    FLAGS_END,
};

static const char *path_in(const char *directory, const char *name)
{
    return cli_str(cli_format("%s/%s", directory, name));
}

static void check_io(bool ok, const char *action, const char *path)
{
    if (!ok)
        cli_fail(CLI_FAILED, "cannot %s %s: %s", action, path, strerror(errno));
}

static void show_progress(uint64_t done, uint64_t total)
{
    if (flag_number("progress", 1) != 0)
        output_progress(done, total);
}

/* Keeps other backups out until the returned descriptor is closed. A file system that cannot lock a
 * directory still takes backups. */
static int lock_directory(const char *path)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    check_io(fd >= 0, "open", path);
    if (flock(fd, LOCK_EX | LOCK_NB) == 0)
        return fd;
    if (errno == EWOULDBLOCK)
        cli_fail(CLI_FAILED, "another backup is being written to %s", path);
    cli_note("cannot lock %s against other backups: %s", path, strerror(errno));
    return fd;
}

static void remove_old_file(const char *path)
{
    check_io(unlink(path) == 0 || errno == ENOENT, "replace", path);
}

static FILE *create_file(const char *path)
{
    remove_old_file(path);
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    FILE *f = fd < 0 ? NULL : fdopen(fd, "wb");
    check_io(f != NULL, "create", path);
    return f;
}

static void write_file(FILE *f, slice bytes, const char *path)
{
    check_io(fwrite(slice_ptr(bytes), 1, bytes.len, f) == bytes.len, "write", path);
}

static void finish_file(FILE *f, const char *path)
{
    check_io(fflush(f) == 0 && fsync(fileno(f)) == 0 && fclose(f) == 0, "write", path);
}

static void sync_directory(const char *path)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    check_io(fd >= 0 && fsync(fd) == 0 && close(fd) == 0, "fsync", path);
}

/* Checks the archive that is being transferred. It is static, because a failure ends the process. */
static struct backup_reader reader;

static void begin_check(void)
{
    reader = (struct backup_reader){.form = BACKUP_UNKNOWN};
}

/* An empty chunk is the end. The reader's states stay valid after that. */
static void check_chunk(slice chunk, const char *path)
{
    if ((chunk.len > 0 ? backup_reader_feed(&reader, chunk) : backup_reader_finish(&reader)) != STORE_OK)
        cli_fail(CLI_FAILED, "%s is truncated, damaged or no backup: %s", path, reader.why);
    if (chunk.len == 0)
        backup_reader_free(&reader);
}

/* Writes the chunks until the empty message that ends the transfer. Returns their bytes. */
static uint64_t receive_archive(FILE *f, const char *path, uint64_t expected)
{
    uint64_t bytes = 0;
    begin_check();
    for (bool more = true; more;) {
        struct arena *outer = cli_scope_begin();
        struct nats_message m;
        int64_t deadline =
            connection_deadline() + (bytes == 0 && flag_on("check") ? PATIENCE : 10 * CLI_SECOND);
        if (!connection_next(&m, deadline))
            cli_fail(CLI_NO_REPLY, "the backup has failed: the server has stopped sending");
        if (m.status != 0 && m.status != STATUS_DONE)
            cli_fail(CLI_FAILED, "the backup has failed: %.*s", CLI_S(m.description));
        check_chunk(m.payload, path);
        write_file(f, m.payload, path);
        bytes += m.payload.len;
        more = m.payload.len > 0;
        if (m.reply.len > 0)
            connection_publish(m.reply, SLICE_EMPTY, SLICE_EMPTY, SLICE_EMPTY);
        show_progress(bytes, expected);
        cli_scope_end(outer);
    }
    output_progress_end();
    return bytes;
}

void run_backup(void)
{
    const char *name = operand_name(0, "stream"), *directory = operand(1);
    const char *archive = path_in(directory, ARCHIVE PARTIAL),
               *metadata = path_in(directory, METADATA PARTIAL);
    slice what = cli_format("stream %s", name);
    api_call(what, cli_format("STREAM.INFO.%s", name),
             SLICE_EMPTY); /* a mistyped name creates no directory */
    check_io(make_path(directory, 0700), "create", directory);
    int lock = lock_directory(directory);
    if (access(path_in(directory, METADATA), F_OK) == 0)
        output_confirm("replace the backup in %s", directory);
    FILE *f = create_file(archive);
    slice chunks = cli_format("%.*s.chunks", CLI_S(connection_inbox()));
    connection_subscribe(chunks, NULL);
    slice request = json_set(flags_apply(SLICE_LIT("{}")), "deliver_subject", json_of_text(chunks));
    slice reply = api_call(what, cli_format("STREAM.SNAPSHOT.%s", name), request);
    uint64_t bytes = receive_archive(f, archive, (uint64_t)json_get_int(reply, "state.bytes"));
    finish_file(f, archive);
    f = create_file(metadata);
    write_file(f,
               cli_format("{\"config\":%.*s,\"state\":%.*s}\n", CLI_S(json_get(reply, "config")),
                          CLI_S(json_get(reply, "state"))),
               metadata);
    finish_file(f, metadata);
    remove_old_file(path_in(directory, METADATA));
    check_io(rename(archive, path_in(directory, ARCHIVE)) == 0, "rename", archive);
    remove_old_file(path_in(directory, NEW_ARCHIVE));
    sync_directory(directory);
    check_io(rename(metadata, path_in(directory, METADATA)) == 0, "rename", metadata);
    sync_directory(directory);
    close(lock);
    if (json_get(reply, "state.lost.msgs").len > strlen("[]"))
        fprintf(stderr, "midge: warning: stream %s has lost messages to damage, which the backup lacks\n",
                name);
    /* A stream may still count a damaged message. */
    uint64_t count = reader.messages < reader.state.msgs ? reader.messages : reader.state.msgs;
    output_line("Backed up %lld messages of stream %s to %s (%.*s)",
                reader.form == BACKUP_ARCHIVE ? (long long)count
                                              : (long long)json_get_int(reply, "state.messages"),
                name, directory, CLI_S(output_size((int64_t)bytes)));
}

/* Returns the reply, which is empty for a chunk that was taken. An empty chunk ends the upload. */
static slice send_chunk(slice subject, slice chunk, slice what)
{
    struct nats_message m;
    if (!connection_request(subject, SLICE_EMPTY, chunk, &m,
                            connection_deadline() + (chunk.len == 0 ? PATIENCE : 0)) ||
        m.status != 0)
        cli_fail(CLI_NO_REPLY, "%.*s: the server has given up the restore", CLI_S(what));
    if (m.payload.len > 0 && !json_is_object(m.payload))
        cli_fail(CLI_FAILED, "%.*s: %.*s", CLI_S(what), CLI_S(m.payload));
    return api_check(m.payload, what);
}

/* Removes the members of the object at `path` whose keys begin with `prefix`. */
static slice without_members(slice json, const char *path, slice prefix)
{
    for (struct json_walk w = json_walk_of(json_get(json, path)); json_next(&w);) {
        if (slice_starts(w.key, prefix))
            json = json_set(json, cli_str(cli_format("%s.%.*s", path, CLI_S(w.key))), SLICE_EMPTY);
    }
    return json;
}

static const char *find_archive(const char *directory)
{
    const char *old_path = path_in(directory, ARCHIVE), *new_path = path_in(directory, NEW_ARCHIVE);
    if (access(new_path, F_OK) != 0)
        return old_path;
    if (access(old_path, F_OK) == 0)
        cli_fail(CLI_FAILED,
                 "%s has both " ARCHIVE " and " NEW_ARCHIVE
                 ": move away the one that does not belong to " METADATA,
                 directory);
    return new_path;
}

/* Reads the whole archive, so that a bad one is refused before the server has reserved the stream's name. An
 * archive does not name its stream, but repeats the state that is saved beside it. */
static void check_archive(FILE *f, const char *path, slice state)
{
    uint8_t *chunk = cli_alloc(CHUNK);
    begin_check();
    for (size_t n = 1; n > 0;) {
        n = fread(chunk, 1, CHUNK, f);
        check_io(!ferror(f), "read", path);
        check_chunk(slice_make(chunk, n), path);
    }
    if (reader.form == BACKUP_ARCHIVE && json_get(state, "last_seq").len > 0 &&
        (reader.announced.last != (uint64_t)json_get_int(state, "last_seq") ||
         reader.announced.bytes != (uint64_t)json_get_int(state, "bytes")))
        cli_fail(CLI_FAILED, "%s belongs to another backup than the " METADATA " beside it", path);
    check_io(fseek(f, 0, SEEK_SET) == 0, "read", path);
}

void run_restore(void)
{
    const char *archive = find_archive(operand(0)), *metadata = path_in(operand(0), METADATA);
    struct stat file;
    if (access(metadata, F_OK) != 0)
        cli_fail(CLI_FAILED, "%s has no complete backup: " METADATA " is missing", operand(0));
    slice saved = cli_read_file(metadata, METADATA_MAX);
    slice config = flags_apply(config_from_file(json_get(saved, "config"))),
          name = json_get_text(config, "name");
    if (!json_is_object(saved) || name.len == 0)
        cli_fail(CLI_FAILED, "%s names no stream", metadata);
    FILE *f = fopen(archive, "rbe");
    check_io(f != NULL && fstat(fileno(f), &file) == 0, "read", archive);
    check_archive(f, archive, json_get(saved, "state"));
    slice what = cli_format("stream %.*s", CLI_S(name));
    if (flag_given("tier") && !flag_on("tier"))
        config = without_members(config, "metadata", SLICE_LIT("midge.tier."));
    saved = without_members(saved, "state", SLICE_LIT("midge_")); /* The Go server refuses unknown members. */
    slice request = json_set(json_set(SLICE_LIT("{}"), "config", config), "state", json_get(saved, "state"));
    slice subject = json_get_text(api_call(what, cli_format("STREAM.RESTORE.%.*s", CLI_S(name)), request),
                                  "deliver_subject");
    int32_t most = connection_info()->max_payload;
    size_t size = most > 0 && most < CHUNK ? (size_t)most : CHUNK;
    uint8_t *chunk = cli_alloc(size);
    uint64_t sent = 0;
    for (size_t n; (n = fread(chunk, 1, size, f)) > 0; sent += n) {
        struct arena *outer = cli_scope_begin();
        send_chunk(subject, slice_make(chunk, n), what);
        show_progress(sent, (uint64_t)file.st_size);
        cli_scope_end(outer);
    }
    check_io(!ferror(f) && fclose(f) == 0, "read", archive);
    slice info = send_chunk(subject, SLICE_EMPTY, cli_format("%.*s from %s", CLI_S(what), archive));
    output_progress_end();
    if (json_get(info, "config").len == 0)
        cli_fail(CLI_FAILED, "%.*s: the server has not confirmed the restore", CLI_S(what));
    output_line("Restored stream %.*s with %lld messages", CLI_S(name),
                (long long)json_get_int(info, "state.messages"));
}
